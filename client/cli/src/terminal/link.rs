//! Symbolic links to files that are replaced by renaming another one. Without this, the link would be replaced, and its target
//! would keep the old content.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// How many links may follow each other, as in Linux.
const LINKS_MAX: usize = 40;

/// The file that a path names, after following all links. It does not have to exist.
pub(crate) fn target(path: &Path) -> io::Result<PathBuf> {
    let mut found = path.to_owned();
    for _ in 0..LINKS_MAX {
        match fs::read_link(&found) {
            // An absolute target replaces the whole path.
            Ok(next) => found = found.parent().unwrap_or(Path::new("")).join(next),
            // It is no link, or does not exist.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::InvalidInput | io::ErrorKind::NotFound
                ) =>
            {
                return Ok(found);
            }
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_to_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("data")).unwrap();
        fs::write(path("data/real"), "").unwrap();
        symlink("data/real", path("relative")).unwrap();
        symlink(path("relative"), path("chain")).unwrap();
        symlink("data/missing", path("dangling")).unwrap();
        symlink("data", path("folder")).unwrap();
        symlink("loop", path("loop")).unwrap();
        for (name, expected) in [
            ("relative", "data/real"),
            ("chain", "data/real"),
            ("dangling", "data/missing"),
            ("folder/real", "folder/real"),
            ("absent", "absent"),
        ] {
            assert_eq!(target(&path(name)).unwrap(), path(expected), "{name}");
        }
        assert!(target(&path("loop")).is_err());
        assert_eq!(target(Path::new("absent")).unwrap(), Path::new("absent"));
    }
}

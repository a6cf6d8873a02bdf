//! The folder of the cache, which only its user may be able to change.
//!
//! Volumes of Kubernetes are open to others (0777, or 2775 with `fsGroup`), and a pod cannot change that. There, the files and their
//! key are in the subfolder `meridian-UID`.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

fn own_user() -> u32 {
    rustix::process::geteuid().as_raw()
}

fn subfolder_name() -> String {
    format!("meridian-{}", own_user())
}

/// Whether other users than this one and root can change a file or folder.
pub(super) fn is_open_to_others(metadata: &fs::Metadata) -> bool {
    is_foreign(metadata.uid(), own_user()) || metadata.mode() & 0o022 != 0
}

/// Compares the owner of a file with the user of this program. Root can have a reason to use a folder of another user, such as one of
/// the host in a container.
fn is_foreign(owner: u32, own: u32) -> bool {
    own != 0 && owner != 0 && owner != own
}

/// The folder for the files, if the program has selected this one.
pub(super) fn resolve(selected: &Path) -> PathBuf {
    if fs::metadata(selected).is_ok_and(|found| found.is_dir() && is_open_to_others(&found)) {
        return selected.join(subfolder_name());
    }
    selected.to_owned()
}

/// Whether [`resolve`] may have selected this folder, so that others can write to the one above.
pub(super) fn is_subfolder(folder: &Path) -> bool {
    folder.file_name().is_some_and(|name| name.to_string_lossy() == subfolder_name())
}

/// Checks that only the owner can create files in the folder. The error is a message for people.
pub(super) fn check(folder: &Path) -> Result<(), String> {
    // Another user may have created the subfolder, or a link with its name.
    let is_strict = is_subfolder(folder);
    let found = if is_strict { fs::symlink_metadata(folder) } else { fs::metadata(folder) };
    let found = found.map_err(|error| error.to_string())?;
    let is_own = !is_strict || found.is_dir() && found.uid() == own_user();
    if is_own && !is_open_to_others(&found) {
        return Ok(());
    }
    Err("other users can write to its folder, or own it, or the folder is a link: remove it, or select another one".into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_folder_that_others_can_write_to_has_a_subfolder_that_is_no_link() {
        let dir = tempfile::tempdir().unwrap();
        let (volume, private) = (dir.path().join("volume"), dir.path().join("private"));
        assert_eq!(resolve(&volume), volume);
        let set = |path: &Path, mode| {
            fs::create_dir_all(path).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        };
        set(&private, 0o700);
        assert_eq!(resolve(&private), private);
        for mode in [0o777, 0o2775] {
            set(&volume, mode);
            assert!(is_subfolder(&resolve(&volume)));
        }
        let subfolder = resolve(&volume);
        std::os::unix::fs::symlink(&private, &subfolder).unwrap();
        assert!(check(&subfolder).is_err());
        fs::remove_file(&subfolder).unwrap();
        set(&subfolder, 0o700);
        assert_eq!(check(&subfolder), Ok(()));
    }

    #[test]
    fn root_may_use_and_own_the_folders_of_others() {
        for (owner, own, expected) in [(7, 7, false), (0, 7, false), (7, 0, false), (7, 8, true)] {
            assert_eq!(is_foreign(owner, own), expected, "{owner} {own}");
        }
    }
}

//! The key file of this member: its location, and its creation.
//!
//! Without `--encryption-key-file`, it is beside the data directory, so that a copy of the directory does not contain it:
//! `/srv/a.meridian` and `/srv/a.meridian.key`. If the data directory is a volume of its own, or the directory above cannot
//! be written, the file is inside: `<data-dir>/encryption.key`. It must never be on a volume that is deleted before the data,
//! as the root file system of a container is.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use meridian_keyring::Key;
use meridian_keyring::slot::file::{self, KeyFileError};

/// The name of the key file in the data directory.
const INSIDE: &str = "encryption.key";

/// Where the key file is, or will be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFile {
    pub path: PathBuf,
    /// Another path, if the first cannot be written.
    fallback: Option<PathBuf>,
}

impl KeyFile {
    /// `configured` is the setting; empty: the default for this data directory.
    pub fn of(configured: &str, data_dir: &Path) -> Self {
        if !configured.is_empty() {
            return Self { path: configured.into(), fallback: None };
        }
        let inside = data_dir.join(INSIDE);
        match beside(data_dir) {
            Some(path) if path.exists() || !inside.exists() => {
                Self { path, fallback: Some(inside) }
            }
            _ => Self { path: inside, fallback: None },
        }
    }

    /// Reads the key. Blocks.
    pub fn read(&self) -> Result<Key, KeyFileError> {
        file::read(&self.path)
    }

    /// Whether the key came through a pipe, which cannot be read a second time. Blocks.
    pub fn is_pipe(&self) -> bool {
        std::fs::metadata(&self.path).is_ok_and(|found| !found.is_file() && !found.is_dir())
    }

    /// Reads the key, or creates it if there is no file. Blocks.
    pub fn read_or_create(&mut self) -> Result<Key, KeyFileError> {
        if self.path.exists() {
            return self.read();
        }
        let key = match file::create(&self.path) {
            Err(KeyFileError::Io { source, .. })
                if is_unwritable(&source) && self.fallback.is_some() =>
            {
                self.path = self.fallback.take().unwrap_or_default();
                file::create(&self.path)?
            }
            // Another member has just created the common file.
            Err(KeyFileError::Io { source, .. })
                if source.kind() == io::ErrorKind::AlreadyExists =>
            {
                return self.read();
            }
            created => created?,
        };
        tracing::warn!(
            path = %self.path.display(),
            "created the key of this member's encrypted data: keep a copy in a safe place. Without it, the data cannot be read"
        );
        Ok(key)
    }
}

fn is_unwritable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

/// The path beside the data directory; none if that is another file system.
fn beside(data_dir: &Path) -> Option<PathBuf> {
    let data_dir = std::fs::canonicalize(data_dir).ok()?;
    let above = data_dir.parent()?;
    let device = |path: &Path| std::fs::metadata(path).map(|found| found.dev()).ok();
    if device(above)? != device(&data_dir)? {
        return None;
    }
    let mut name = data_dir.file_name()?.to_owned();
    name.push(".key");
    Some(above.join(name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn the_key_is_beside_the_data_and_found_again() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("a.meridian");
        fs::create_dir(&data).unwrap();
        let mut created = KeyFile::of("", &data);
        let key = created.read_or_create().unwrap();
        let path = fs::canonicalize(dir.path()).unwrap().join("a.meridian.key");
        assert_eq!(created.path, path);
        let found = KeyFile::of("", &data).read().unwrap();
        assert_eq!(found.expose(), key.expose());
    }

    #[test]
    fn the_key_is_inside_if_the_directory_above_cannot_be_written() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::create_dir(&data).unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o500)).unwrap();
        let can_write = fs::write(dir.path().join("probe"), "").is_ok();
        let created = KeyFile::of("", &data).read_or_create();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o700)).unwrap();
        created.unwrap();
        // The administrator of a system can always write.
        if !can_write {
            assert_eq!(KeyFile::of("", &data).path, data.join(INSIDE));
        }
    }

    #[test]
    fn a_configured_key_file_is_used_as_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let configured = dir.path().join("k").display().to_string();
        let mut file = KeyFile::of(&configured, dir.path());
        assert!(file.read().is_err());
        file.read_or_create().unwrap();
        assert!(dir.path().join("k").exists());
    }
}

//! Replacing a file atomically, with its owner, group and mode.
//!
//! A link stays, and the file that it names is replaced. Without a configured owner or group, those of the old file stay if the
//! agent may set them; an agent without the rights of root usually may not, and then owns the new file.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use meridian_private_file::{self as private_file, Unfinished, folder_of};

use crate::terminal::link;

/// Who may access a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) mode: u32,
    /// The ids of the user and the group; `None`: those of the old file.
    pub(super) owner: Option<u32>,
    pub(super) group: Option<u32>,
}

impl Access {
    /// Access for the user of the agent only.
    pub(super) const PRIVATE: Self = Self { mode: 0o600, owner: None, group: None };

    /// Whether a file has it.
    pub(super) fn is_that_of(&self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|found| {
            found.mode() & 0o777 == self.mode
                && self.owner.is_none_or(|owner| owner == found.uid())
                && self.group.is_none_or(|group| group == found.gid())
        })
    }

    /// Returns whether the old owner and group stay.
    fn apply(self, file: &File, old: Option<&fs::Metadata>) -> Result<bool, String> {
        let own = file.metadata().map_err(|error| error.to_string())?;
        let owner = self.owner.or(old.map(fs::Metadata::uid)).filter(|id| *id != own.uid());
        let group = self.group.or(old.map(fs::Metadata::gid)).filter(|id| *id != own.gid());
        let mut stays = true;
        if group.is_some()
            && let Err(error) = fchown(file, None, group)
        {
            if self.group.is_some() {
                return Err(format!("cannot set its group: {error}"));
            }
            stays = false;
        }
        if owner.is_some()
            && let Err(error) = fchown(file, owner, None)
        {
            if self.owner.is_some() {
                return Err(format!(
                    "cannot set its owner: {error}; only root can give files away"
                ));
            }
            stays = false;
        }
        // Sets the exact mode, independent of the umask. A new owner would remove some bits again.
        let mode = Permissions::from_mode(self.mode);
        file.set_permissions(mode).map_err(|error| format!("cannot set its mode: {error}"))?;
        Ok(stays)
    }
}

/// The next content of a file, which is on the disk under another name. Errors are messages for
/// people.
#[derive(Debug)]
pub(super) struct Replacement {
    path: PathBuf,
    unfinished: Unfinished,
    has_owner: bool,
}

impl Replacement {
    /// Does all that can fail without changing the file.
    pub(super) fn prepare(path: &Path, bytes: &[u8], access: Access) -> Result<Self, String> {
        let failed = |error| write_error(path, &error);
        let target = link::target(path).map_err(failed)?;
        let old = fs::metadata(&target).ok();
        if old.as_ref().is_some_and(fs::Metadata::is_dir) {
            return Err(failed(io::ErrorKind::IsADirectory.into()));
        }

        let unfinished = Unfinished::begin(&target).map_err(failed)?;
        unfinished.file().write_all(bytes).map_err(failed)?;
        let has_owner = access.apply(unfinished.file(), old.as_ref())?;
        unfinished.file().sync_all().map_err(failed)?;
        Ok(Self { path: path.to_owned(), unfinished, has_owner })
    }

    /// Replaces the file atomically. Returns whether its owner and group are the old or the
    /// configured ones.
    pub(super) fn publish(self) -> Result<bool, String> {
        self.unfinished.replace().map_err(|error| write_error(&self.path, &error))?;
        Ok(self.has_owner)
    }
}

/// Both steps of a [`Replacement`].
pub(super) fn replace(path: &Path, bytes: &[u8], access: Access) -> Result<bool, String> {
    Replacement::prepare(path, bytes, access)?.publish()
}

/// Why a file cannot be written, for people.
pub(super) fn write_error(path: &Path, error: &io::Error) -> String {
    let reason = match error.kind() {
        io::ErrorKind::NotFound if !folder_of(path).exists() => "its folder does not exist".into(),
        io::ErrorKind::ResourceBusy => {
            "it is mounted as a single file, which cannot be replaced; mount its folder instead"
                .into()
        }
        _ => error.to_string(),
    };
    format!("cannot write it: {reason}")
}

/// Removes the unfinished files of killed agents, which can contain secrets. Those of running agents are locked.
pub(super) fn remove_leftovers(path: &Path) {
    if let Ok(target) = link::target(path) {
        private_file::remove_leftovers(&target);
    }
}

/// A hidden file in the folder of another one.
pub(super) fn beside(path: &Path, end: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    folder_of(path).join(format!(".{name}.{end}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_link_stays_and_its_target_changes() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("data")).unwrap();
        fs::write(path("data/real"), "old").unwrap();
        symlink("data/real", path("link")).unwrap();
        symlink("data/new", path("dangling")).unwrap();
        for (link, target) in [("link", "data/real"), ("dangling", "data/new")] {
            replace(&path(link), b"new", Access { mode: 0o640, ..Access::PRIVATE }).unwrap();
            assert!(path(link).is_symlink());
            assert_eq!(fs::read(path(target)).unwrap(), b"new");
            assert_eq!(fs::metadata(path(target)).unwrap().mode() & 0o777, 0o640);
        }
        assert_eq!(fs::read_dir(path("data")).unwrap().count(), 2);
    }

    #[test]
    fn owner_and_group_stay_or_are_set() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("limits.yaml");
        fs::write(&path, "old").unwrap();
        let ids = || fs::metadata(&path).map(|found| (found.uid(), found.gid())).unwrap();
        let (user, group) = ids();
        // Only root can give files away.
        if std::os::unix::fs::chown(&path, Some(user + 1), Some(group + 2)).is_err() {
            let access = Access { owner: Some(user + 1), ..Access::PRIVATE };
            assert!(replace(&path, b"new", access).is_err_and(|error| error.contains("owner")));
            assert_eq!(fs::read(&path).unwrap(), b"old");
            return;
        }
        replace(&path, b"new", Access::PRIVATE).unwrap();
        assert_eq!(ids(), (user + 1, group + 2));
        let access = Access { mode: 0o640, owner: Some(user + 3), group: None };
        assert!(!access.is_that_of(&path));
        replace(&path, b"new", access).unwrap();
        assert_eq!(ids(), (user + 3, group + 2));
        assert!(access.is_that_of(&path));
    }
}

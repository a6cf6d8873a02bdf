//! The files that the agent has written, and what happened to them since.
//!
//! An [edited](super::edits) file is kept as `NAME.edited` before it is replaced.
//!
//! With a cache directory, the agent remembers its files when it restarts. `HASH.written` contains the digest of one file
//! and a line break, where HASH is the digest of the file's path ([`ContentDigest`]). Without a record, the agent cannot
//! tell an edited file from an old one, and replaces it.
//!
//! `.NAME.reload` beside a file exists from before it is replaced until its program was reloaded. An agent that ends in between
//! leaves it, and the next one reloads.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use meridian_domain::drift::ContentDigest;

use super::edits::{OnEdit, Restores};
use super::replace::{Access, Replacement, beside, remove_leftovers, replace, write_error};
use crate::terminal::link;

/// The result of writing a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The file already has the content.
    UpToDate,
    /// The file was written. The path is that of the edited file, if there was one.
    Written(Option<PathBuf>),
    /// The file was edited, and stays like this.
    Edited,
}

/// What a file should be.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted<'w> {
    pub(super) bytes: &'w [u8],
    pub(super) access: Access,
    pub(super) on_edit: OnEdit,
    /// Whether a program must be reloaded after the file has changed.
    pub(super) needs_reload: bool,
}

/// What must be done to a file.
#[derive(Debug)]
pub(super) enum Prepared {
    /// It has the content with this digest.
    UpToDate(ContentDigest),
    Edited,
    Replace {
        replacement: Replacement,
        digest: ContentDigest,
        is_edited: bool,
        needs_reload: bool,
    },
}

/// A file and its last known content.
#[derive(Debug)]
pub(super) struct WrittenFile {
    path: PathBuf,
    /// Problems that do not concern the content, for the log.
    warnings: Vec<String>,
    /// Remembers `digest` when the agent restarts.
    record: Option<PathBuf>,
    /// What the agent has written.
    digest: Option<ContentDigest>,
    /// The file when the agent last read or wrote it.
    seen: Option<Fingerprint>,
    restores: Restores,
}

/// Properties that differ after an edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    inode: u64,
    size: u64,
    access: (u32, u32, u32),
    modified: (i64, i64),
}

impl Fingerprint {
    /// Returns `None` if the file does not exist.
    fn of(path: &Path) -> Option<Self> {
        let metadata = fs::metadata(path).ok()?;
        Some(Self {
            inode: metadata.ino(),
            size: metadata.size(),
            access: (metadata.mode() & 0o777, metadata.uid(), metadata.gid()),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
        })
    }
}

impl WrittenFile {
    /// Reads what an earlier run of the agent has recorded.
    pub(super) fn open(path: &Path, cache: Option<&Path>) -> Self {
        remove_leftovers(path);
        let name = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let name = ContentDigest::of(name.as_os_str().as_encoded_bytes());
        let record = cache.map(|folder| folder.join(format!("{name}.written")));
        let digest = record.as_ref().and_then(|record| {
            let text = fs::read_to_string(record).ok()?;
            ContentDigest::parse(text.trim_end()).ok()
        });
        Self {
            path: path.to_owned(),
            warnings: vec![],
            record,
            digest,
            seen: None,
            restores: Restores::default(),
        }
    }

    /// Problems since the last call that do not concern the content.
    pub(super) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Whether a program may still use the content from before the last write.
    pub(super) fn is_reload_pending(&self) -> bool {
        self.reload_mark().is_ok_and(|mark| mark.exists())
    }

    /// Records that the program uses the content.
    pub(super) fn set_reloaded(&self) {
        if let Ok(mark) = self.reload_mark() {
            // If it stays, the next agent reloads once more.
            let _ = fs::remove_file(mark);
        }
    }

    fn reload_mark(&self) -> io::Result<PathBuf> {
        Ok(beside(&link::target(&self.path)?, "reload"))
    }

    /// Whether the file may have changed since the agent has read or written it.
    pub(super) fn may_be_edited(&self) -> bool {
        Fingerprint::of(&self.path) != self.seen
    }

    /// Decides what to do, and checks it without changing the file. The error is a message for
    /// people.
    pub(super) fn prepare(&mut self, wanted: Wanted<'_>) -> Result<Prepared, String> {
        self.seen = Fingerprint::of(&self.path);
        let (current, is_unreadable) = match fs::read(&self.path) {
            Ok(bytes) => (Some(bytes), false),
            Err(error) => (None, error.kind() == io::ErrorKind::PermissionDenied),
        };
        let digest = ContentDigest::of(wanted.bytes);
        if current.as_deref() == Some(wanted.bytes) && wanted.access.is_that_of(&self.path) {
            return Ok(Prepared::UpToDate(digest));
        }

        // The agent could read what it has written. A file with only the wrong mode was not edited,
        // but its mode is as important as its content.
        let found = current.as_deref().map(ContentDigest::of);
        let is_edited =
            self.digest.is_some() && (is_unreadable || found.is_some() && found != self.digest);
        if is_edited && self.digest == Some(digest) && !self.restores.allow(wanted.on_edit) {
            return Ok(Prepared::Edited);
        }

        let replacement = Replacement::prepare(&self.path, wanted.bytes, wanted.access)?;
        Ok(Prepared::Replace { replacement, digest, is_edited, needs_reload: wanted.needs_reload })
    }

    /// Does what was prepared. The error is a message for people.
    pub(super) fn publish(&mut self, prepared: Prepared) -> Result<Outcome, String> {
        match prepared {
            Prepared::UpToDate(digest) => {
                self.remember(digest);
                Ok(Outcome::UpToDate)
            }
            Prepared::Edited => Ok(Outcome::Edited),
            Prepared::Replace { replacement, digest, is_edited, needs_reload } => {
                let kept = if is_edited { Some(self.keep_edited()?) } else { None };
                if needs_reload {
                    let marked = self.reload_mark().and_then(|mark| fs::write(mark, ""));
                    marked.map_err(|error| write_error(&self.path, &error))?;
                }
                if !replacement.publish()? {
                    let warning = "its owner or group has changed to that of the agent, which may \
                                   not keep them: run the agent as root, or as the owner of the \
                                   file";
                    self.warnings.push(warning.into());
                }

                if is_edited && self.digest == Some(digest) {
                    self.restores.count();
                }
                self.seen = Fingerprint::of(&self.path);
                self.remember(digest);
                Ok(Outcome::Written(kept))
            }
        }
    }

    /// Keeps the edited file as `NAME.edited`, in place of an earlier one.
    fn keep_edited(&self) -> Result<PathBuf, String> {
        let mut name = self.path.file_name().unwrap_or_default().to_owned();
        name.push(".edited");
        let kept = self.path.with_file_name(name);
        let failed = |error: io::Error| format!("cannot keep the edited file: {error}");
        let target = link::target(&self.path).map_err(failed)?;
        match fs::remove_file(&kept) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            _ => {}
        }
        // A second name for the same file. It keeps the content when the first name gets another one.
        fs::hard_link(&target, &kept)
            .or_else(|_| fs::copy(&target, &kept).map(drop))
            .map_err(failed)?;
        Ok(kept)
    }

    /// Remembers what was written. The file is right even if this fails.
    fn remember(&mut self, digest: ContentDigest) {
        if self.digest == Some(digest) {
            return;
        }
        self.digest = Some(digest);
        let Some(record) = &self.record else {
            return;
        };
        let folder = record.parent().unwrap_or(Path::new("."));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
        let text = format!("{digest}\n");
        let written = created
            .map_err(|error| format!("cannot create it: {error}"))
            .and_then(|()| replace(record, text.as_bytes(), Access::PRIVATE));
        if let Err(error) = written {
            let record = record.display();
            self.warnings
                .push(format!("edits are not recognised after a restart: {record}: {error}"));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::agent::edits::RESTORES_MAX;

    /// A file in a temporary directory, with a cache directory beside it.
    struct TestFolder(tempfile::TempDir);

    impl TestFolder {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn path(&self) -> PathBuf {
            self.0.path().join("limits.yaml")
        }

        fn open(&self) -> WrittenFile {
            WrittenFile::open(&self.path(), Some(&self.0.path().join("cache")))
        }

        fn write(file: &mut WrittenFile, text: &str, on_edit: OnEdit) -> Result<Outcome, String> {
            let (bytes, access) = (text.as_bytes(), Access::PRIVATE);
            let prepared = file.prepare(Wanted { bytes, access, on_edit, needs_reload: true })?;
            file.publish(prepared)
        }

        fn read(&self, name: &str) -> Option<String> {
            fs::read_to_string(self.0.path().join(name)).ok()
        }
    }

    #[test]
    fn an_edit_stays_until_the_documents_change_and_is_kept_then() {
        let folder = TestFolder::new();
        let mut file = folder.open();
        let mut write = |text: &str| TestFolder::write(&mut file, text, OnEdit::Report).unwrap();
        assert_eq!(write("max: 1"), Outcome::Written(None));
        assert_eq!(write("max: 1"), Outcome::UpToDate);
        fs::write(folder.path(), "max: 9").unwrap();
        assert_eq!(write("max: 1"), Outcome::Edited);
        assert_eq!(folder.read("limits.yaml").unwrap(), "max: 9");
        let kept = folder.path().with_file_name("limits.yaml.edited");
        assert_eq!(write("max: 2"), Outcome::Written(Some(kept)));
        assert_eq!(folder.read("limits.yaml").unwrap(), "max: 2");
        assert_eq!(folder.read("limits.yaml.edited").unwrap(), "max: 9");
        fs::remove_file(folder.path()).unwrap();
        assert_eq!(write("max: 2"), Outcome::Written(None));
    }

    #[test]
    fn edits_are_noticed_and_restored_until_another_program_insists() {
        let folder = TestFolder::new();
        let mut file = folder.open();
        let write = |file: &mut WrittenFile| TestFolder::write(file, "a", OnEdit::Restore);
        assert!(write(&mut file).is_ok());
        assert!(!file.may_be_edited());
        for _ in 0..RESTORES_MAX {
            fs::write(folder.path(), "edited").unwrap();
            assert!(file.may_be_edited());
            let restored = write(&mut file).unwrap();
            assert!(matches!(restored, Outcome::Written(Some(_))));
            assert!(!file.may_be_edited());
        }
        fs::write(folder.path(), "edited").unwrap();
        assert_eq!(write(&mut file), Ok(Outcome::Edited));
    }

    #[test]
    fn a_restarted_agent_knows_what_it_has_written() {
        let folder = TestFolder::new();
        let write = |mut file: WrittenFile| TestFolder::write(&mut file, "a", OnEdit::Report);
        assert!(write(folder.open()).is_ok());
        fs::write(folder.path(), "edited").unwrap();
        assert_eq!(write(folder.open()), Ok(Outcome::Edited));
        // Without a record, the file is replaced.
        let without_record = WrittenFile::open(&folder.path(), None);
        assert_eq!(write(without_record), Ok(Outcome::Written(None)));
    }

    #[test]
    fn a_restarted_agent_knows_whether_the_program_was_reloaded() {
        let folder = TestFolder::new();
        for cache in [None, Some(folder.0.path().join("cache"))] {
            let open = || WrittenFile::open(&folder.path(), cache.as_deref());
            let write = |text: &str| TestFolder::write(&mut open(), text, OnEdit::Report);
            assert!(!open().is_reload_pending());
            assert_eq!(write("max: 1"), Ok(Outcome::Written(None)));
            assert!(open().is_reload_pending());
            assert_eq!(write("max: 1"), Ok(Outcome::UpToDate));
            assert!(open().is_reload_pending(), "the same content is no reload");
            open().set_reloaded();
            assert!(!open().is_reload_pending());
            assert_eq!(write("max: 1"), Ok(Outcome::UpToDate));
            assert!(!open().is_reload_pending());
            fs::remove_file(folder.path()).unwrap();
        }
    }

    #[test]
    fn a_file_is_written_although_its_record_is_not() {
        let folder = TestFolder::new();
        fs::write(folder.0.path().join("cache"), "a file").unwrap();
        let mut file = folder.open();
        let written = TestFolder::write(&mut file, "a", OnEdit::Report);
        assert_eq!(written, Ok(Outcome::Written(None)));
        assert_eq!(file.take_warnings().len(), 1);
        assert!(file.take_warnings().is_empty());
        assert!(file.is_reload_pending());
    }

    #[test]
    fn a_failure_is_not_remembered() {
        let folder = TestFolder::new();
        let path = folder.0.path().join("later/limits.yaml");
        let mut file = WrittenFile::open(&path, None);
        let write = |file: &mut WrittenFile| TestFolder::write(file, "a", OnEdit::Report);
        assert!(write(&mut file).is_err());
        fs::create_dir(folder.0.path().join("later")).unwrap();
        assert_eq!(write(&mut file), Ok(Outcome::Written(None)));
    }
}

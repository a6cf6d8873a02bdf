//! The state of a recovery, kept over restarts in small files of the data directory.

use std::path::Path;
use std::{fs, io};

use meridian_member::directory::{remove_durably, write_durably};

/// The file that exists while the member recovers.
const RECOVERING: &str = "recovering";
/// The file that exists since the member has a log.
const BEGUN: &str = "begun";

/// What a recovering member knows about its last vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryState {
    /// The damaged log contains the last vote.
    VoteKnown,
    /// The last vote may be lost. The last readable one was in this term.
    VoteLost(u64),
}

/// Records durably that the recovery has finished. Blocks.
pub fn finish(data_dir: &Path) -> io::Result<()> {
    remove_durably(data_dir, RECOVERING)
}

/// Records durably that the member has a log. Blocks.
pub fn mark_log_created(data_dir: &Path) -> io::Result<()> {
    write_durably(data_dir, BEGUN, b"")
}

/// Whether the member ever had a log.
pub fn had_log(data_dir: &Path) -> bool {
    data_dir.join(BEGUN).exists()
}

impl RecoveryState {
    /// Reads the state from a data directory; `None` if the member is not recovering.
    pub fn read(data_dir: &Path) -> io::Result<Option<Self>> {
        match fs::read_to_string(data_dir.join(RECOVERING)) {
            Ok(text) => Ok(Some(Self::parse(&text))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// An unreadable file means that the last vote is lost in an unknown term, the safest assumption.
    fn parse(text: &str) -> Self {
        match text.trim().split_once(' ') {
            None if text.trim() == "certain" => Self::VoteKnown,
            Some(("lost", term)) => Self::VoteLost(term.parse().unwrap_or_default()),
            _ => Self::VoteLost(0),
        }
    }

    /// Writes the state durably.
    pub fn write(self, data_dir: &Path) -> io::Result<()> {
        let text = match self {
            Self::VoteKnown => "certain\n".to_owned(),
            Self::VoteLost(term) => format!("lost {term}\n"),
        };
        write_durably(data_dir, RECOVERING, text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn an_unreadable_recovery_note_means_that_the_vote_is_lost() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(RecoveryState::read(dir.path()).unwrap(), None);
        for note in
            [RecoveryState::VoteKnown, RecoveryState::VoteLost(0), RecoveryState::VoteLost(77)]
        {
            note.write(dir.path()).unwrap();
            assert_eq!(RecoveryState::read(dir.path()).unwrap(), Some(note));
        }
        for text in ["", "cert", "lost", "lost x", "certain 7"] {
            fs::write(dir.path().join(RECOVERING), text).unwrap();
            assert_eq!(
                RecoveryState::read(dir.path()).unwrap(),
                Some(RecoveryState::VoteLost(0)),
                "{text:?}"
            );
        }
        finish(dir.path()).unwrap();
        assert_eq!(RecoveryState::read(dir.path()).unwrap(), None);
        finish(dir.path()).unwrap();
    }
}

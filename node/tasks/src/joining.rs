//! Whether this member has caught up with its cluster, so that clients can be served from its data.
//!
//! A member with a new data directory gets its data from the leader: a snapshot, then entries of the log. Until it has
//! caught up, its data is incomplete, and so are its users and roles.
//!
//! ```text
//!   joining     added to a running cluster                     client requests are rejected; clients use another member
//!   filling     initial member, or its damaged log was reset   reads wait until the member has caught up
//!   complete    from then on, also after a restart             serves
//! ```
//!
//! An initial member does not reject requests: clients may connect while their cluster starts, and wait for its first leader.
//!
//! A member has caught up when it has published itself: that write follows everything that was committed before, and
//! the member has applied it. The file `joining` in the data directory remembers over restarts that it has not.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use meridian_private_file as private_file;
use meridian_raft::settings::Start;
use meridian_storage::mutant;
use tokio::sync::watch;

/// The file that exists until the member has caught up.
const MARK: &str = "joining";

/// How complete the data of this member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Incomplete: the member was added to a cluster that has data.
    Joining,
    /// Possibly incomplete: the cluster may be new, or the member lost part of its log.
    CatchingUp,
    /// Complete.
    Complete,
}

/// The phase of this member, shared by all client services.
pub struct Joining(watch::Sender<Phase>);

impl Default for Joining {
    fn default() -> Self {
        Self(watch::Sender::new(Phase::Complete))
    }
}

impl Joining {
    /// Sets the phase this process starts in.
    pub fn begin(&self, phase: Phase) {
        self.0.send_replace(phase);
    }

    /// The member has caught up.
    pub fn complete(&self) {
        self.0.send_replace(Phase::Complete);
    }

    /// The current phase.
    pub fn phase(&self) -> Phase {
        *self.0.borrow()
    }

    /// Whether the data of this member is complete.
    pub fn is_complete(&self) -> bool {
        self.phase() == Phase::Complete
    }

    /// Notifies about changes of the phase.
    pub fn changed(&self) -> watch::Receiver<Phase> {
        self.0.subscribe()
    }

    /// Whether clients must send their requests to another member.
    pub fn rejects_requests(&self) -> bool {
        if mutant::is_on("joining-member-serves") {
            return false;
        }
        self.phase() == Phase::Joining
    }

    /// Whether clients must open their streams on another member.
    pub fn rejects_streams(&self) -> bool {
        self.phase() == Phase::Joining
    }
}

/// Marks a new data directory as incomplete. Blocks.
pub fn mark(data_dir: &Path) -> io::Result<()> {
    private_file::replace(&data_dir.join(MARK), b"")
}

/// Removes the mark of [`mark`] after the member has caught up. Blocks.
pub fn unmark(data_dir: &Path) -> io::Result<()> {
    match fs::remove_file(data_dir.join(MARK)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => File::open(data_dir)?.sync_all(),
    }
}

/// The phase in which a member starts with this data directory.
pub fn phase_of(data_dir: &Path, start: &Start, recovering: bool) -> Phase {
    match (data_dir.join(MARK).exists(), start) {
        (true, Start::Join) => Phase::Joining,
        (true, _) => Phase::CatchingUp,
        (false, _) if recovering => Phase::CatchingUp,
        (false, _) => Phase::Complete,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_new_directory_is_incomplete_until_its_member_has_caught_up() {
        let dir = tempfile::tempdir().unwrap();
        let phase = |start: &Start| phase_of(dir.path(), start, false);
        assert_eq!(phase(&Start::Join), Phase::Complete, "an older version");
        mark(dir.path()).unwrap();
        assert_eq!(phase(&Start::Join), Phase::Joining);
        assert_eq!(phase(&Start::NewCluster(vec![])), Phase::CatchingUp);
        unmark(dir.path()).unwrap();
        unmark(dir.path()).unwrap();
        assert_eq!(phase(&Start::Join), Phase::Complete);
        assert_eq!(phase_of(dir.path(), &Start::Join, true), Phase::CatchingUp);
    }
}

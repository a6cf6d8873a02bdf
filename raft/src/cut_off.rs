//! Why this member cannot serve requests although the cluster works: it was removed, or it gets no entries because its disk
//! is full or its data directory is gone.
//!
//! Such a member would never learn the outcome of a write, and never reach the position of a read. Its clients would wait
//! until their deadlines. Instead, requests fail at once with an error that makes clients use another member.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::leadership::Leadership;
use crate::pending::PendingWrites;
use crate::pressure::DiskPressure;
use crate::runtime::watch;
use crate::status::MemberState;
use crate::tick::next_tick;
use crate::unavailable::Unavailable;

/// Everything that decides whether a member is cut off.
pub struct CutOffWatch {
    /// A leader sees its own removal here, without asking the others.
    pub member_state: watch::Receiver<MemberState>,
    pub leadership: watch::Receiver<Leadership>,
    pub pressure: Arc<DiskPressure>,
    pub waiters: Arc<PendingWrites>,
    pub election_timeout: Duration,
    /// Receives the error for all requests; `None` if this member serves them.
    pub reason: watch::Sender<Option<Unavailable>>,
}

impl CutOffWatch {
    /// Runs until the member stops.
    pub async fn run(mut self) {
        let mut since = None;
        loop {
            let reason = self.find_reason();
            self.reason.send_if_modified(|was| std::mem::replace(was, reason) != reason);
            since = reason.map(|_| since.unwrap_or_else(Instant::now));
            if let Some(reason) = reason {
                // With a full disk, this member may still apply entries that it got before.
                let is_final = reason == Unavailable::Removed
                    || since.is_some_and(|since| since.elapsed() > self.election_timeout / 2);
                self.waiters.cut_off(reason, is_final);
            }
            tokio::select! {
                biased;
                // The channel closes when the member stops. Then only the pause remains.
                Ok(()) = self.member_state.changed() => {}
                () = next_tick(self.election_timeout / 8) => {}
            }
        }
    }

    fn find_reason(&self) -> Option<Unavailable> {
        if self.member_state.borrow().expelled.is_some() {
            return Some(Unavailable::Removed);
        }
        if self.pressure.is_displaced() {
            return Some(Unavailable::DirectoryLost);
        }
        let now = *self.leadership.borrow();
        let follows = now.leader.is_some() && !now.is_local;
        (follows && self.pressure.is_left_behind()).then_some(Unavailable::LeftBehind)
    }
}

/// Waits until a member has been cut off for `patience`. Returns the error for its requests.
pub async fn wait(
    mut reason: watch::Receiver<Option<Unavailable>>,
    patience: Duration,
) -> Unavailable {
    loop {
        let found = match reason.wait_for(Option::is_some).await {
            Ok(found) => *found,
            Err(_) => None,
        };
        let Some(found) = found else {
            // The member is stopping, which other code reports.
            return std::future::pending().await;
        };
        if found == Unavailable::Removed {
            return found;
        }
        tokio::time::sleep(patience).await;
        if reason.borrow().is_some() {
            return found;
        }
    }
}

//! Status of a live value: its origin, the connection state and the last rejected value.

use std::sync::Mutex;
use std::time::SystemTime;

use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::config::live::feed::{EffectiveDocument, is_unreachable};
use crate::error::Error;

/// The connection state of a live value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// Connected to a member: the value follows all changes.
    Connected,
    /// The document cannot be followed: the value is the last known one. The client keeps trying; the reason is in `trouble`.
    Stale,
    /// No member was reachable yet: the value comes from the cache on disk.
    FromCache,
    /// No member was reachable yet, and there is no cached value: the value is the program's default.
    FromDefault,
}

/// A value that was rejected.
#[derive(Clone, Debug)]
pub struct Rejected {
    /// The revision of the value.
    pub revision: i64,
    /// Path of the error in the document. Empty for the whole document.
    pub path: String,
    /// The reason. It may contain a value of the document, so be careful where you log it.
    pub why: String,
}

/// The status of a live value.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Status {
    /// The connection state.
    pub state: State,
    /// Time of the last change of `state`.
    pub since: SystemTime,
    /// Why the document cannot be followed. `None` if connected.
    pub trouble: Option<Error>,
    /// The highest revision of the layers and settings that the value was resolved from.
    pub revision: i64,
    /// The tenant's revision at which the value was read.
    pub read_revision: i64,
    /// The last rejected value. `None` after a newer value was accepted.
    pub rejected: Option<Rejected>,
    /// Total number of rejected values.
    pub rejections: u64,
    /// Why the value could not be written to the cache, or the cached value was not used. `None` if there was no error.
    pub cache_trouble: Option<String>,
    /// The change that is being rolled out, if the value belongs to it and is not committed yet. Export it as a label of metrics
    /// to compare instances with old and new values.
    pub rollout: Option<String>,
    /// Whether the value contains secrets, or comes from the cache, which does not record that.
    pub may_have_secrets: bool,
}

/// An event of a live value, for the callback.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// The value was replaced.
    Swapped {
        /// The highest revision of the layers and settings that it was resolved from.
        revision: i64,
    },
    /// A new value was rejected; the last valid value stays.
    Rejected(Rejected),
    /// Connected to a member, for the first time or again.
    Connected,
    /// The document cannot be followed: no member is reachable, or the caller may not read it any more. Also sent when the reason
    /// changes. The value stays, and the client keeps trying.
    Disconnected(Error),
    /// The cached value was not used, or the cache cannot be written.
    Cache(String),
    /// The cluster went back to an older state: a backup was restored, or the tenant was created again. The value
    /// follows the restored document.
    Restored {
        /// The current revision of the tenant.
        read_revision: i64,
    },
}

/// Whether an error has another reason than the one before. All errors of unreachable members are the same reason.
fn is_other_reason(before: &Error, error: &Error) -> bool {
    match (is_unreachable(before), is_unreachable(error)) {
        (true, true) => false,
        (false, false) => (before.kind(), before.code()) != (error.kind(), error.code()),
        _ => true,
    }
}

/// Holds the status of a live value.
pub(super) struct StatusCell {
    status: Mutex<Status>,
    changed: Notify,
}

impl StatusCell {
    pub(super) fn new(state: State, revision: i64, read_revision: i64) -> Self {
        Self {
            status: Mutex::new(Status {
                state,
                since: SystemTime::now(),
                trouble: None,
                revision,
                read_revision,
                rejected: None,
                rejections: 0,
                cache_trouble: None,
                rollout: None,
                may_have_secrets: false,
            }),
            changed: Notify::new(),
        }
    }

    fn with<R>(&self, f: impl FnOnce(&mut Status) -> R) -> R {
        // The status is consistent after each statement, so it is safe to use after a panic.
        f(&mut self.status.lock().unwrap_or_else(std::sync::PoisonError::into_inner))
    }

    pub(super) fn status(&self) -> Status {
        self.with(|status| status.clone())
    }

    pub(super) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    fn set_state(&self, state: State) -> bool {
        let changed = self.with(|status| {
            let changed = status.state != state;
            if changed {
                status.state = state;
                status.since = SystemTime::now();
            }
            changed
        });
        if changed {
            self.changed.notify_waiters();
        }
        changed
    }

    /// Sets the state to connected. Returns whether it has changed.
    pub(super) fn connected(&self) -> bool {
        self.with(|status| status.trouble = None);
        self.set_state(State::Connected)
    }

    /// Records why the document cannot be followed. Returns whether this is news: the connection was lost, or there is another
    /// reason, such as a token that has ended meanwhile.
    pub(super) fn lost(&self, error: &Error) -> bool {
        let (before, trouble) =
            self.with(|status| (status.state, status.trouble.replace(error.clone())));
        let has_other_reason = trouble.is_some_and(|trouble| is_other_reason(&trouble, error));
        let is_new = before == State::Connected && self.set_state(State::Stale);
        is_new || has_other_reason
    }

    pub(super) fn accepted(&self, document: &EffectiveDocument) {
        self.with(|status| {
            status.revision = document.revision;
            status.read_revision = document.read_revision;
            status.rejected = None;
        });
        self.set_rollout(document);
    }

    pub(super) fn set_rollout(&self, document: &EffectiveDocument) {
        let rollout = document.rollout.as_deref().map(str::to_owned);
        self.with(|status| {
            (status.rollout, status.may_have_secrets) = (rollout, document.may_have_secrets);
        });
    }

    pub(super) fn rejected(&self, rejected: Rejected) {
        self.with(|status| {
            status.rejected = Some(rejected);
            status.rejections += 1;
        });
    }

    pub(super) fn set_cache_error(&self, error: Option<String>) {
        self.with(|status| status.cache_trouble = error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;

    #[test]
    fn another_reason_is_news_but_not_the_same_one_again() {
        let cell = StatusCell::new(State::Connected, 1, 1);
        let lost = |kind| cell.lost(&Error::of(kind, "config watch", "why"));
        assert!(lost(Kind::Unavailable));
        assert!(!lost(Kind::TimedOut), "no member is reachable either");
        assert!(lost(Kind::Unauthenticated), "the token was revoked meanwhile");
        assert!(!lost(Kind::Unauthenticated));
        assert!(lost(Kind::Denied));
        assert!(cell.connected());
        assert!(lost(Kind::Denied));
    }
}

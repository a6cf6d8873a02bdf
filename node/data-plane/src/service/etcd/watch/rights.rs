//! Permissions of a stream. They are checked again when the access rules change, and when credentials or permissions
//! expire.
//!
//! ```text
//!   rules revision  r7 ........ r8              a watch that is not allowed at r8 is cancelled
//!   watches         w1 w2 w3    w1 w3           with etcd's reason; the stream continues
//! ```
//!
//! A filtered watch returns the events that its caller may see under the current rules. It ends when there can be none.
//!
//! The access rules of this member may be outdated when it rejects a new watch. Therefore it first catches up with
//! everything that was acknowledged, and checks again ([`PendingRejection`]). Meanwhile other watches of the stream continue, and
//! later requests wait.
//!
//! The check comes before events are sent, so no event is sent that the known rules forbid. Idle streams are woken when
//! the rules change ([`super::background`]).

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use meridian_store::access::verb::Verb;
use meridian_store::access::{Caller, Principal, filter};
use meridian_store::key::Space;
use meridian_store_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};

use super::control::grpc_error_text;
use super::source::{CaughtUp, Member, Source};
use super::stream::{FILTERED, Stream};

/// Maximum time until the next check, because timers need a limit.
const LASTS_MAX: Duration = Duration::from_hours(24);

/// A watch that will be rejected unless newer access rules allow it.
pub(super) struct PendingRejection {
    pub(super) create: WatchCreateRequest,
    pub(super) settled: CaughtUp,
}

/// The state of the permission checks of a stream.
#[derive(Default)]
pub(super) struct Rights {
    rules: u64,
    /// The caller of filtered watches; `None` may see nothing.
    filter_caller: Option<Principal>,
    /// The timer for the expiry of credentials or permissions, if they expire.
    end: Option<Pin<Box<tokio::time::Sleep>>>,
}

impl Rights {
    /// Whether filtered watches may return a key, by the rules of the last check.
    pub(super) fn shows(&self, key: &[u8]) -> bool {
        let shows =
            |verb, caller: &Caller| filter::is_visible(&caller.rights, verb, Space::RAW, key);
        match &self.filter_caller {
            None => false,
            Some(Principal::Anonymous | Principal::System) => true,
            Some(Principal::Caller(caller)) => {
                shows(Verb::Watch, caller) && shows(Verb::Read, caller)
            }
        }
    }

    /// Updates the caller of filtered watches.
    pub(super) fn update_filter_caller(&mut self, source: &Arc<dyn Source>) {
        self.filter_caller = source.principal().ok();
    }

    fn set_timer(&mut self, source: &Arc<dyn Source>) {
        let lasts = source.permissions_expire_in().map(|lasts| lasts.min(LASTS_MAX));
        self.end = lasts.map(|lasts| Box::pin(tokio::time::sleep(lasts)));
    }
}

impl<M: Member> Stream<M> {
    /// Cancels watches that are no longer allowed, if the rules have changed or something has expired.
    pub(super) fn check_permissions(&mut self, cx: &mut Context<'_>) {
        let rules = self.source.rules();
        let ended = match &mut self.rights.end {
            Some(end) => end.as_mut().poll(cx).is_ready(),
            None => false,
        };
        if rules == self.rights.rules && !ended {
            return;
        }

        // The timer of an expired credential would fire for ever. The next watch starts a new one.
        if self.session.each().next().is_none() {
            (self.rights.rules, self.rights.end) = (0, None);
            return;
        }

        // The timer comes first: afterwards, it would miss a permission that expires in between.
        self.rights.rules = rules;
        self.rights.set_timer(&self.source);
        if self.rights.filter_caller.is_some() {
            self.rights.update_filter_caller(&self.source);
        }
        let watches: Vec<_> = self.session.each().collect();
        for (slot, id, notes) in watches {
            let Some(range) = self.session.range(slot) else {
                continue;
            };
            if let Err(rejection) = self.source.may_watch(&range, notes & FILTERED != 0) {
                self.slots.remove(&id);
                self.session.remove(slot);
                self.outbox.push(&WatchResponse {
                    header: Some(self.header(self.session.hub().revision())),
                    watch_id: id,
                    canceled: true,
                    cancel_reason: grpc_error_text(rejection),
                    ..WatchResponse::default()
                });
            }
        }

        // Registers the waker with the new timer.
        if let Some(end) = &mut self.rights.end
            && end.as_mut().poll(cx).is_ready()
        {
            cx.waker().wake_by_ref();
        }
    }
}

//! The leases of registrations: one for each time to live, so that many keys need one renewal.
//!
//! ```text
//!   grant --> renew after a third of the time to live --a member says that it is gone--> grant
//! ```
//!
//! A lease that cannot be renewed is not given up, because a cluster extends all leases after an outage. It only stops to count as
//! confirmed.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use meridian_runtime::task;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::OPERATION;
use crate::connect::{Client, START_PATIENCE};
use crate::error::{Error, Kind, Result};
use crate::lease::{Lease, whole_seconds};
use crate::retry::{EndedStreams, requested_pause};

/// How many earlier leases a client recognises as its own. A key on an older one is taken over when that expires.
const GRANTED_MAX: usize = 1_024;
/// The shortest time limit of a renewal.
const RENEWAL_TIME_MIN: Duration = Duration::from_secs(3);

/// The leases of the registrations of a client.
#[derive(Default)]
pub(super) struct Leases {
    by_seconds: Mutex<HashMap<u64, Weak<RenewedLease>>>,
    /// The ids of the latest leases. A key can be on an earlier one, for example after a restore of the cluster.
    granted: Arc<Mutex<VecDeque<i64>>>,
}

/// A lease that is renewed, and replaced if it is lost. Dropping it lets it expire.
pub(super) struct RenewedLease {
    state: watch::Sender<LeaseState>,
    stop: CancellationToken,
    _stop: DropGuard,
}

#[derive(Clone, Default)]
pub(super) struct LeaseState {
    /// Zero while there is no lease.
    pub(super) id: i64,
    /// The time to live after the last confirmed request was sent.
    confirmed_until: Option<Instant>,
    /// Why the last request has failed.
    pub(super) trouble: Option<Error>,
}

impl LeaseState {
    /// The id of the lease, if it certainly has not expired.
    pub(super) fn confirmed_id(&self) -> Option<i64> {
        self.confirmed_until.filter(|until| *until > Instant::now()).map(|_| self.id)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Leases {
    /// The lease of all keys with this time to live.
    pub(super) fn shared(&self, client: &Client, ttl: Duration) -> Arc<RenewedLease> {
        let mut all = locked(&self.by_seconds);
        let known = all.get(&whole_seconds(ttl)).and_then(Weak::upgrade);
        if let Some(lease) = known.filter(|lease| !lease.stop.is_cancelled()) {
            return lease;
        }
        all.retain(|_, lease| lease.strong_count() > 0);
        let lease = self.private(client, ttl);
        all.insert(whole_seconds(ttl), Arc::downgrade(&lease));
        lease
    }

    /// A lease for one key.
    pub(super) fn private(&self, client: &Client, ttl: Duration) -> Arc<RenewedLease> {
        let (state, stop) = (watch::Sender::default(), CancellationToken::new());
        let granted = Arc::clone(&self.granted);
        let renewals = Renewals { client: client.clone(), ttl, state: state.clone(), granted };
        // The task also ends with its runtime. Later registrations then get another lease.
        let (stopped, running) = (stop.clone(), stop.clone().drop_guard());
        task::spawn(async move {
            stopped.run_until_cancelled(renewals.run()).await;
            drop(running);
        });
        Arc::new(RenewedLease { state, _stop: stop.clone().drop_guard(), stop })
    }

    /// Whether a lease is, or was, one of this client's registrations.
    pub(super) fn is_own(&self, id: i64) -> bool {
        locked(&self.granted).contains(&id)
    }
}

impl RenewedLease {
    pub(super) fn subscribe(&self) -> watch::Receiver<LeaseState> {
        self.state.subscribe()
    }

    /// The id of the present lease. Zero if there is none.
    pub(super) fn id(&self) -> i64 {
        self.state.borrow().id
    }

    /// Waits for a confirmed lease, or for the reason why there is none.
    pub(super) async fn confirmed(&self) -> Result<i64> {
        let mut states = self.subscribe();
        loop {
            let state = states.borrow_and_update().clone();
            if let Some(result) = state.confirmed_id().map(Ok).or(state.trouble.map(Err)) {
                return result;
            }
            // `self` is a sender.
            let _ = states.changed().await;
        }
    }

    /// Waits until the lease is another one than `id`.
    pub(super) async fn replaced(&self, id: i64) {
        let _ = self.subscribe().wait_for(|state| state.id != id).await;
    }

    /// Stops renewing the lease `id`. Registered keys move to a new one, and all others expire with it.
    pub(super) fn abandon(&self, id: i64) {
        self.state.send_if_modified(|state| {
            let is_current = id != 0 && state.id == id;
            if is_current {
                *state = LeaseState::default();
            }
            is_current
        });
    }
}

/// The task of a lease.
struct Renewals {
    client: Client,
    ttl: Duration,
    state: watch::Sender<LeaseState>,
    granted: Arc<Mutex<VecDeque<i64>>>,
}

impl Renewals {
    /// Never returns.
    async fn run(&self) {
        let mut failures = EndedStreams::default();
        loop {
            let sent_at = Instant::now();
            let lease = match self.grant().await {
                Ok(lease) => lease,
                Err(error) => {
                    tokio::time::sleep(self.fail(error, &mut failures)).await;
                    continue;
                }
            };
            failures.note_answer();
            let (id, confirmed_until) = (lease.id(), sent_at.checked_add(lease.ttl()));
            self.state.send_replace(LeaseState { id, confirmed_until, trouble: None });
            let mut states = self.state.subscribe();
            let abandoned = async { states.wait_for(|state| state.id != id).await.map(drop) };
            tokio::select! {
                _ = abandoned => {}
                error = self.renew(&lease, sent_at) => {
                    tracing::warn!(%error, "the lease of registered keys was lost; they are written again");
                    self.state.send_replace(LeaseState::default());
                }
            }
            failures.note_end();
            tokio::time::sleep(failures.pause(&self.client.inner().options.retry, false)).await;
        }
    }

    async fn grant(&self) -> Result<Lease> {
        let mut grant = self.client.grant(self.ttl).into_future();
        let lease = if let Ok(answer) = tokio::time::timeout(START_PATIENCE, &mut grant).await {
            answer?
        } else {
            // Further registrations of a starting program do not wait.
            let text = format!("no member answered within {START_PATIENCE:?}");
            self.note_trouble(Error::of(Kind::Unavailable, OPERATION, text));
            grant.await?
        };
        let mut granted = locked(&self.granted);
        granted.truncate(GRANTED_MAX - 1);
        granted.push_front(lease.id());
        Ok(lease)
    }

    /// Renews a lease until it is gone, or has a key that this program may not write any more. Returns the reason.
    async fn renew(&self, lease: &Lease, mut confirmed_at: Instant) -> Error {
        let mut failures = EndedStreams::default();
        loop {
            tokio::time::sleep((lease.ttl() / 3).saturating_sub(confirmed_at.elapsed())).await;
            let sent_at = Instant::now();
            // The confirmation counts from now, so a long call would bring one that has already ended.
            match lease.renew_within((lease.ttl() / 3).max(RENEWAL_TIME_MIN)).await {
                Ok(ttl) => {
                    (confirmed_at, failures) = (sent_at, EndedStreams::default());
                    self.state.send_modify(|state| {
                        if state.id == lease.id() {
                            (state.confirmed_until, state.trouble) =
                                (sent_at.checked_add(ttl), None);
                        }
                    });
                }
                Err(error) if matches!(error.kind(), Kind::Lost | Kind::Denied) => return error,
                Err(error) => {
                    let pause = self.fail(error, &mut failures).min(lease.ttl() / 3);
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Notes a failed request, and returns the pause before the next one.
    fn fail(&self, error: Error, failures: &mut EndedStreams) -> Duration {
        failures.note_end();
        let pause = failures.pause(&self.client.inner().options.retry, error.is_permanent());
        let pause = pause + requested_pause(error.status());
        self.note_trouble(error);
        pause
    }

    fn note_trouble(&self, error: Error) {
        let before = self.state.borrow().trouble.as_ref().map(Error::is_permanent);
        if before != Some(error.is_permanent()) {
            tracing::warn!(%error, "registered keys have no confirmed lease; the client keeps trying");
        }
        self.state.send_modify(|state| state.trouble = Some(error));
    }
}

//! Background tasks of the watch service: a dispatcher per watched tenant, a check for the leader, and a check for
//! changes of access rules.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use meridian_raft::tick::{TICK, next_tick};
use meridian_runtime::task;
use meridian_storage::watch::Hub;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use super::Shared;
use super::source::{Member, RulesState};

/// Number of successive checks without a leader after which streams that require one end, as in etcd.
const LEADERLESS_CHECKS_MAX: u32 = 3;
/// Interval of the checks for changed access rules.
const RULES_INTERVAL: Duration = TICK;
/// Maximum number of concurrent reads of history for all streams.
const READS_MAX: usize = 2;

/// The state of the background tasks.
pub(super) struct Background {
    hubs: Mutex<Vec<Weak<Hub>>>,
    running: AtomicBool,
    stopped: AtomicBool,
    /// How often there was no leader for too long.
    leader_losses: AtomicU64,
    term: AtomicU64,
    /// Limits concurrent reads of history to [`READS_MAX`].
    pub(super) reads: Arc<Semaphore>,
    /// The number of streams that read history or wait for it.
    pub(super) readers: Arc<AtomicUsize>,
}

impl Default for Background {
    fn default() -> Self {
        Self {
            hubs: Mutex::default(),
            running: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
            leader_losses: AtomicU64::new(0),
            term: AtomicU64::new(0),
            reads: Arc::new(Semaphore::new(READS_MAX)),
            readers: Arc::default(),
        }
    }
}

impl Background {
    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        self.wake_all();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Increases each time there was no leader for [`LEADERLESS_CHECKS_MAX`] checks.
    pub(super) fn leader_losses(&self) -> u64 {
        self.leader_losses.load(Ordering::SeqCst)
    }

    /// The term for response headers, at most as old as the last check.
    pub(super) fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    pub(super) fn note_term(&self, term: u64) {
        self.term.fetch_max(term, Ordering::Relaxed);
    }

    fn wake_all(&self) {
        let hubs: Vec<_> = self.hubs.lock().iter().filter_map(Weak::upgrade).collect();
        for hub in hubs {
            hub.wake_all();
        }
    }
}

/// Starts the dispatcher of a hub and the other tasks, unless they run already. Must be called within the runtime.
pub(super) fn ensure_dispatcher<M: Member>(shared: &Arc<Shared<M>>, hub: &Arc<Hub>) {
    let background = &shared.background;
    if !background.running.swap(true, Ordering::SeqCst) {
        task::spawn(check_leader(Arc::downgrade(shared)));
        task::spawn(check_rules(Arc::downgrade(shared)));
    }
    if hub.has_dispatcher_waker() {
        return;
    }
    let mut hubs = background.hubs.lock();
    if hub.has_dispatcher_waker() {
        return;
    }
    hubs.retain(|hub| hub.strong_count() > 0);
    hubs.push(Arc::downgrade(hub));
    let notify = Arc::new(Notify::new());
    let waker = DispatcherWaker(Arc::clone(&notify));
    hub.set_dispatcher_waker(Box::new(move || waker.0.notify_one()));
    task::spawn(dispatch(Arc::downgrade(hub), notify));
}

/// Wakes the dispatcher a last time when the hub is dropped.
struct DispatcherWaker(Arc<Notify>);

impl Drop for DispatcherWaker {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

/// Dispatches changes to streams until the hub is closed or dropped.
async fn dispatch(hub: Weak<Hub>, notify: Arc<Notify>) {
    loop {
        notify.notified().await;
        loop {
            let Some(hub) = hub.upgrade() else { return };
            if hub.is_closed() {
                return;
            }
            if !hub.dispatch() {
                break;
            }
            drop(hub);
            tokio::task::yield_now().await;
        }
    }
}

/// Wakes the streams of tenants whose access rules have changed, so that idle streams check their permissions, too.
async fn check_rules<M: Member>(shared: Weak<Shared<M>>) {
    let mut seen = RulesState::default();
    loop {
        next_tick(RULES_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        for hub in shared.member.changed_rules(&mut seen) {
            hub.wake_all();
        }
    }
}

async fn check_leader<M: Member>(shared: Weak<Shared<M>>) {
    let mut missed = 0;
    loop {
        let Some(strong) = shared.upgrade() else {
            return;
        };
        let interval = strong.settings.election_timeout;
        drop(strong);
        tokio::time::sleep(interval).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        shared.background.note_term(shared.member.term());
        missed = if shared.member.has_leader() { 0 } else { missed + 1 };
        if missed == LEADERLESS_CHECKS_MAX {
            shared.background.leader_losses.fetch_add(1, Ordering::SeqCst);
            shared.background.wake_all();
        }
    }
}

//! The hub distributes the commits of a tenant to its watchers.
//!
//! Lock order: the dispatch state (with the interest index), the ring (one append or one short read at a time), a
//! mailbox. The apply thread only locks the ring, so it waits at most while a few hundred references are copied.
//!
//! ```text
//!   publish   ring.append; advance head; wake the dispatcher if there are watchers
//!   dispatch  [dispatched+1 ..= head] -> marks; advance dispatched; wake the marked streams
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};

use meridian_core::command::Commit;
use meridian_core::key::Space;
use meridian_core::revision::Revision;
use parking_lot::{Mutex, RwLock};

use super::cursor::Filters;
use super::event::Entry;
use super::interest::{Interest, WatcherId};
use super::mailbox::Mailbox;
use super::metrics;
use super::ring::Ring;
use super::span::Span;
use crate::mutant;

/// The maximum number of commits that are dispatched under one lock of the dispatch state.
const DISPATCH_COMMITS_MAX: usize = 64;
/// The approximate maximum number of marks that are written under one lock of the dispatch state; the last commit may
/// exceed it.
const DISPATCH_MARKS_MAX: usize = 4_096;
/// The limits of a ring are divided by this number while it has no watchers. The remaining commits serve clients that
/// watch from the revision that they have just read. More would leave the caches of the processor before they are freed.
const UNWATCHED_FRACTION: usize = 256;
/// The byte limit of a growing ring is divided by this number while all rings together exceed their limit.
const CROWDED_FRACTION: usize = 64;

/// The limits for recent commits in memory.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The maximum number of commits in the ring of a tenant.
    pub ring_commits_max: usize,
    /// The maximum size of the ring of a tenant in bytes: keys, previous and new values, and overhead.
    pub ring_bytes_max: usize,
    /// The maximum total size of the rings of all tenants whose settings are clones of this value, in bytes.
    pub all_rings_bytes_max: usize,
    /// The current total size of these rings in bytes, shared by clones. Must start at zero.
    pub all_rings_bytes: Arc<AtomicUsize>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            ring_commits_max: 16_384,
            ring_bytes_max: 16 << 20,
            all_rings_bytes_max: 256 << 20,
            all_rings_bytes: Arc::default(),
        }
    }
}

/// A callback that is called when there are commits to dispatch. It runs on the apply thread and must return
/// immediately.
pub type DispatcherWaker = Box<dyn Fn() + Send + Sync>;

/// Distributes the commits of a tenant to its watchers. Every method may be called from any thread, and waits only for
/// the locks described in the module documentation.
pub struct Hub {
    settings: Settings,
    ring: RwLock<Ring>,
    head: AtomicI64,
    dispatched: AtomicI64,
    watchers: AtomicUsize,
    /// The part of `watchers` that belongs to [`Owner::Tenant`].
    tenant_watchers: AtomicUsize,
    closed: AtomicBool,
    dispatcher_waker: RwLock<Option<DispatcherWaker>>,
    dispatch_state: Mutex<DispatchState>,
}

/// The owner of a watch. Only the watches of the tenant count for its usage and quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Tenant,
    Member,
}

#[derive(Default)]
struct DispatchState {
    interest: Interest,
    /// All sessions by number, including those without watches.
    sessions: Vec<Option<Arc<Mailbox>>>,
    free: Vec<u32>,
    /// Buffers that are reused by the next dispatch.
    entries: Vec<Arc<Entry>>,
    touched: Vec<Arc<Mailbox>>,
}

impl std::fmt::Debug for Hub {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hub")
            .field("revision", &self.revision())
            .field("dispatched", &self.dispatched())
            .field("watchers", &self.watchers())
            .finish_non_exhaustive()
    }
}

impl Hub {
    /// Creates the hub of a tenant at `revision`. All revisions up to this one are in history.
    pub fn new(revision: Revision, settings: Settings) -> Self {
        metrics::begin();
        Self {
            settings,
            ring: RwLock::new(Ring::new(revision)),
            head: AtomicI64::new(revision),
            dispatched: AtomicI64::new(revision),
            watchers: AtomicUsize::new(0),
            tenant_watchers: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
            dispatcher_waker: RwLock::new(None),
            dispatch_state: Mutex::default(),
        }
    }

    /// Publishes commits in order; `revision` is the tenant's revision after them. Only called by the apply thread.
    ///
    /// If there is a gap after the last published revision (after installing a snapshot), watchers read the missing
    /// revisions from history. Revisions at or below the current one are ignored.
    pub fn publish(&self, commits: Vec<Arc<Commit>>, revision: Revision) {
        {
            let mut ring = self.ring.write();
            let before = ring.bytes();
            ring.append(commits, revision);
            let (commits_max, bytes_max) = self.bounds(ring.bytes().saturating_sub(before));
            ring.shrink(commits_max, bytes_max);
            self.account(before, ring.bytes());
            // Update the head under the lock, so that a reader of the ring never sees an older head afterwards. The
            // order is sequentially consistent, as when a watch is counted and added: either a new watcher sees this
            // head, or the check below counts the watcher and wakes the dispatcher.
            self.head.store(ring.head(), Ordering::SeqCst);
        }
        if self.watchers.load(Ordering::SeqCst) > 0
            && let Some(waker) = &*self.dispatcher_waker.read()
        {
            waker();
        }
    }

    /// Removes the newest commit if it is compacted and exceeds the limits by itself, as the next commit would do. A deletion has all
    /// previous values, and would keep them in memory for as long as the tenant writes nothing else.
    pub fn release_compacted(&self, compacted: Revision) {
        let mut ring = self.ring.write();
        let (before, (_, bytes_max)) = (ring.bytes(), self.bounds(0));
        if ring.head() <= compacted && before > bytes_max {
            ring.empty();
            self.account(before, 0);
        }
    }

    /// The newest published revision.
    pub fn revision(&self) -> Revision {
        self.head.load(Ordering::SeqCst)
    }

    /// All sessions have their marks up to this revision.
    pub fn dispatched(&self) -> Revision {
        self.dispatched.load(Ordering::SeqCst)
    }

    /// The oldest revision that can be read from the ring.
    pub fn oldest(&self) -> Revision {
        self.ring.read().oldest()
    }

    /// The number of open watches, without those of internal sessions.
    pub fn watchers(&self) -> usize {
        self.tenant_watchers.load(Ordering::SeqCst)
    }

    /// Sets the callback for commits that are published while there are watchers, replacing the previous callback. It
    /// must cause a call of [`Self::dispatch`] on another thread.
    pub fn set_dispatcher_waker(&self, waker: DispatcherWaker) {
        *self.dispatcher_waker.write() = Some(waker);
    }

    /// Whether a callback is set.
    pub fn has_dispatcher_waker(&self) -> bool {
        self.dispatcher_waker.read().is_some()
    }

    /// Marks the watchers of published commits, for a limited number of commits. Returns whether there are more.
    pub fn dispatch(&self) -> bool {
        if mutant::is_on("last-event-waits") && self.dispatched() + 1 == self.revision() {
            return false;
        }
        let mut dispatcher = self.dispatch_state.lock();
        self.dispatch_piece(&mut dispatcher);
        self.dispatched() < self.revision()
    }

    /// Waits until the current call of [`Self::dispatch`], if any, has finished: marks made before this call are
    /// dispatched afterwards.
    pub(super) fn wait_for_dispatcher(&self) {
        drop(self.dispatch_state.lock());
    }

    /// Dispatches all commits that were published before the call.
    pub(super) fn dispatch_to_present(&self) {
        let present = self.revision();
        while self.dispatched() < present {
            self.dispatch();
        }
    }

    /// Ends all sessions because the tenant was removed. They see [`Self::is_closed`] at their next poll.
    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        self.wake_all();
        if let Some(waker) = &*self.dispatcher_waker.read() {
            waker();
        }
    }

    /// Wakes all sessions, even those without marks.
    pub fn wake_all(&self) {
        let dispatcher = self.dispatch_state.lock();
        dispatcher.sessions.iter().flatten().for_each(|mailbox| mailbox.wake());
    }

    /// Whether the tenant was removed.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Adds a session and returns its number.
    pub(super) fn add_session(&self, mailbox: Arc<Mailbox>) -> u32 {
        metrics::STREAMS.inc();
        let mut dispatcher = self.dispatch_state.lock();
        let number = dispatcher.free.pop().unwrap_or(dispatcher.sessions.len() as u32);
        match dispatcher.sessions.get_mut(number as usize) {
            Some(place) => *place = Some(mailbox),
            None => dispatcher.sessions.push(Some(mailbox)),
        }
        number
    }

    /// Removes a session with all its watches.
    pub(super) fn remove_session<'a>(
        &self,
        number: u32,
        owner: Owner,
        watches: impl Iterator<Item = ((Space, &'a Span), WatcherId)>,
    ) {
        metrics::STREAMS.dec();
        let mut dispatcher = self.dispatch_state.lock();
        for ((space, span), watcher) in watches {
            self.uncount_watch(owner);
            dispatcher.interest.remove(space, span, watcher);
        }
        if let Some(place) = dispatcher.sessions.get_mut(number as usize) {
            *place = None;
            dispatcher.free.push(number);
        }
        if dispatcher.free.len() == dispatcher.sessions.len() {
            dispatcher.sessions = Vec::new();
            dispatcher.free = Vec::new();
        }
    }

    /// Counts a new watch. Returns false if there are already `limit` watches (zero: no limit).
    pub(super) fn count_watch(&self, owner: Owner, limit: u64) -> bool {
        self.watchers.fetch_add(1, Ordering::SeqCst);
        if owner == Owner::Member {
            return true;
        }

        let before = self.tenant_watchers.fetch_add(1, Ordering::SeqCst);
        metrics::WATCHERS.inc();
        let within = limit == 0 || (before as u64) < limit;
        if !within {
            self.uncount_watch(owner);
        }
        within
    }

    fn uncount_watch(&self, owner: Owner) {
        self.watchers.fetch_sub(1, Ordering::SeqCst);
        if owner == Owner::Tenant {
            self.tenant_watchers.fetch_sub(1, Ordering::SeqCst);
            metrics::WATCHERS.dec();
        }
    }

    /// Adds a watch that was counted. The dispatcher marks it for all revisions after the returned one; earlier
    /// revisions must be checked by the watch itself.
    pub(super) fn add(
        &self,
        (space, span): (Space, &Span),
        filters: Filters,
        mailbox: Arc<Mailbox>,
        slot: u32,
    ) -> (WatcherId, Revision) {
        let mut dispatcher = self.dispatch_state.lock();
        let present = self.revision();
        while self.dispatched() < present {
            self.dispatch_piece(&mut dispatcher);
        }
        let watcher = dispatcher.interest.add(space, span, filters, mailbox, slot);
        (watcher, self.dispatched())
    }

    /// Removes a watch.
    pub(super) fn remove(&self, owner: Owner, (space, span): (Space, &Span), watcher: WatcherId) {
        self.uncount_watch(owner);
        self.dispatch_state.lock().interest.remove(space, span, watcher);
    }

    /// Reads the ring from `from` to `to`: at most `count_watch` entries and about `bytes` bytes, but at least one entry. If
    /// `from` is no longer in the ring, returns the oldest revision in the ring as the error.
    pub(super) fn read(
        &self,
        from: Revision,
        to: Revision,
        count: usize,
        bytes: usize,
        into: &mut Vec<Arc<Entry>>,
    ) -> Result<(), Revision> {
        {
            let ring = self.ring.read();
            if from < ring.oldest() {
                return Err(ring.oldest());
            }
            ring.read(from, to, count, into);
        }
        let mut charged = 0;
        let position = into.iter().position(|entry| {
            let over = charged > bytes;
            charged += entry.charge();
            over
        });
        into.truncate(position.unwrap_or(into.len()));
        Ok(())
    }

    fn dispatch_piece(&self, dispatcher: &mut DispatchState) {
        let DispatchState { interest, entries, touched, .. } = dispatcher;
        let from = self.dispatched() + 1;
        let (head, oldest) = {
            let ring = self.ring.read();
            ring.read(from, ring.head(), DISPATCH_COMMITS_MAX, entries);
            (ring.head(), ring.oldest())
        };
        if from > head {
            return;
        }
        let mut add_mark = |mailbox: &Arc<Mailbox>, slot, from, last| {
            if mailbox.mark(slot, from, last) {
                touched.push(mailbox.clone());
            }
        };
        let mut done = from - 1;
        if from < oldest {
            // The ring was reset, or overrun before this dispatch: all watchers must check the gap themselves.
            done = oldest - 1;
            interest.all(|member| add_mark(&member.mailbox, member.slot(), from, done));
        } else if self.watchers.load(Ordering::SeqCst) == 0 {
            done = head;
        } else {
            let mut marks = 0;
            for entry in &*entries {
                done = entry.revision();
                interest.matching(entry, |member| {
                    marks += 1;
                    add_mark(&member.mailbox, member.slot(), done, done);
                });
                if marks > DISPATCH_MARKS_MAX {
                    break;
                }
            }
        }
        entries.clear();
        self.dispatched.store(done, Ordering::SeqCst);
        touched.drain(..).for_each(|mailbox| mailbox.wake());
        if touched.capacity() > 4 * DISPATCH_MARKS_MAX {
            *touched = Vec::new();
        }
    }

    /// The current limits of the ring (commits, bytes) after it has grown by `grown` bytes.
    fn bounds(&self, grown: usize) -> (usize, usize) {
        let Settings { ring_commits_max, ring_bytes_max, all_rings_bytes_max, all_rings_bytes } =
            &self.settings;
        if self.watchers.load(Ordering::SeqCst) == 0 {
            return (ring_commits_max / UNWATCHED_FRACTION, ring_bytes_max / UNWATCHED_FRACTION);
        }
        if all_rings_bytes.load(Ordering::Relaxed) + grown > *all_rings_bytes_max {
            return (*ring_commits_max, ring_bytes_max / CROWDED_FRACTION);
        }
        (*ring_commits_max, *ring_bytes_max)
    }

    fn account(&self, before: usize, after: usize) {
        let all = &self.settings.all_rings_bytes;
        if after >= before {
            all.fetch_add(after - before, Ordering::Relaxed);
        } else {
            all.fetch_sub(before - after, Ordering::Relaxed);
        }
        metrics::RING_BYTES.add(after as i64 - before as i64);
    }
}

impl Drop for Hub {
    fn drop(&mut self) {
        let held = self.ring.get_mut().bytes();
        self.account(held, 0);
    }
}

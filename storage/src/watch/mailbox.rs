//! The marks that the dispatcher writes for a watch stream.
//!
//! Each watch has one [`Mark`]: the first and the last revision with events for this watch. New marks are merged with
//! the existing mark until the session collects it, so a stream that never reads needs no additional memory.

use std::task::Waker;

use meridian_core::revision::Revision;
use parking_lot::Mutex;

/// A range of revisions that a watch must check. Empty if `from` is zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Mark {
    /// The first revision with events for the watch.
    pub(super) from: Revision,
    /// The last known revision with events for the watch.
    pub(super) last: Revision,
}

/// The marks of a session that it has not collected yet.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    marks: Vec<Mark>,
    /// Slots with a mark. May contain slots whose mark was cleared, and duplicates.
    pending: Vec<u32>,
    /// Whether the session was woken, or is about to be woken, for the pending marks.
    notified: bool,
    waker: Option<Waker>,
}

impl Mailbox {
    /// Marks the revisions `from..=last` for `slot`. Returns whether the session must be woken.
    pub(super) fn mark(&self, slot: u32, from: Revision, last: Revision) -> bool {
        let mut inner = self.inner.lock();
        let Some(mark) = inner.marks.get_mut(slot as usize) else {
            return false;
        };
        let was_empty = mark.from == 0;
        if was_empty {
            mark.from = from;
        }
        mark.last = last;
        if was_empty {
            inner.pending.push(slot);
        }
        !std::mem::replace(&mut inner.notified, true)
    }

    /// Reserves marks for `slots` watches.
    pub(super) fn reserve(&self, slots: usize) {
        let mut inner = self.inner.lock();
        if inner.marks.len() < slots {
            inner.marks.resize(slots, Mark::default());
        }
    }

    /// Clears the mark of `slot`.
    pub(super) fn clear(&self, slot: u32) {
        if let Some(mark) = self.inner.lock().marks.get_mut(slot as usize) {
            *mark = Mark::default();
        }
    }

    /// Passes every mark to `each` and clears it.
    pub(super) fn collect(&self, mut each: impl FnMut(u32, Mark)) {
        let mut inner = self.inner.lock();
        let inner = &mut *inner;
        inner.notified = false;
        for slot in inner.pending.drain(..) {
            let Some(mark) = inner.marks.get_mut(slot as usize) else {
                continue;
            };
            let mark = std::mem::take(mark);
            if mark.from != 0 {
                each(slot, mark);
            }
        }
        // Free the memory of a burst, because the stream may be idle from now on.
        if inner.pending.capacity() > 1024 {
            inner.pending = Vec::new();
        }
    }

    /// Sets the waker of the session.
    pub(super) fn register(&self, waker: &Waker) {
        let mut inner = self.inner.lock();
        if !inner.waker.as_ref().is_some_and(|own| own.will_wake(waker)) {
            inner.waker = Some(waker.clone());
        }
    }

    pub(super) fn wake(&self) {
        let inner = self.inner.lock();
        if let Some(waker) = &inner.waker {
            waker.wake_by_ref();
        }
    }
}

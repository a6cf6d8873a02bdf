//! Refuses requests that this member cannot answer in time, before it does any work for them.
//!
//! ```text
//!   head of a request --> its queue --accepted--> ticket: decode, plan, wait for a turn, the window or the log --> answer
//!                             '-------refused---> too many requests, with a time to wait
//! ```
//!
//! A ticket measures the whole time of a request in this member. So one rule ([`super::queue`]) limits all places where requests wait:
//! the tasks of the runtime, turns for long computations, passwords, read barriers, and the window of writes.
//!
//! Each tenant has a queue for each method. A flood therefore leads to refusals neither of other tenants nor of other methods. Only
//! queues with open requests or recent refusals exist, so their number is limited by that of open calls.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

pub use super::queue::End;
use super::queue::Queue;

/// The interval at which queues are removed whose overload ended without another request.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// The queues of a member.
pub struct Overload {
    queues: Mutex<Queues>,
    names: RandomState,
    has_leader: Box<dyn Fn() -> bool + Send + Sync>,
}

struct Queues {
    /// By the hash of their name.
    by_name: HashMap<u64, Queue>,
    swept: Instant,
}

/// The place of a request in its queue.
pub struct Ticket {
    overload: Arc<Overload>,
    name: u64,
    state: Mutex<State>,
}

#[derive(Clone, Copy)]
enum State {
    /// The request waits for this member, since this time.
    Queued(Instant),
    /// This member waits for the body of the request.
    Receiving,
    /// The queue was full when the body arrived.
    Refused,
    Ended,
}

impl Overload {
    /// `has_leader` tells whether this member was in contact with a working leader a moment ago.
    pub fn new(has_leader: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self {
            queues: Mutex::new(Queues { by_name: HashMap::new(), swept: Instant::now() }),
            names: RandomState::new(),
            has_leader: Box::new(has_leader),
        }
    }

    /// Adds a request to the queue with this name. `None` if it is refused. The caller must [end](Ticket::end) the ticket.
    pub fn enter(self: &Arc<Self>, name: impl Hash, now: Instant) -> Option<Ticket> {
        let name = self.names.hash_one(name);
        let mut queues = self.queues.lock();
        if now - queues.swept >= SWEEP_INTERVAL {
            queues.swept = now;
            queues.by_name.retain(|_, queue| !queue.is_idle(now));
        }
        let queue = queues.by_name.entry(name).or_insert_with(|| Queue::new(now));
        queue.try_add(now).then(|| Ticket {
            overload: Arc::clone(self),
            name,
            state: Mutex::new(State::Queued(now)),
        })
    }

    fn change(&self, name: u64, change: impl FnOnce(&mut Queue, Instant)) {
        let now = Instant::now();
        let mut queues = self.queues.lock();
        let queue = queues.by_name.entry(name).or_insert_with(|| Queue::new(now));
        change(queue, now);
        if queue.is_idle(now) {
            queues.by_name.remove(&name);
        }
    }
}

impl Ticket {
    /// Takes the request out of its queue while its body has not arrived. Otherwise, slow senders would look like overload, and
    /// anybody could cause refusals for a tenant.
    pub fn pause(&self) {
        let mut state = self.state.lock();
        if let State::Queued(_) = *state {
            *state = State::Receiving;
            self.overload.change(self.name, |queue, _| queue.remove());
        }
    }

    /// Returns a paused request to its queue. With the first part of its body it may still be [refused](Ticket::is_refused), because
    /// a client that is behind sends the heads of many requests before their bodies. Later, a service may have acted on it.
    pub fn resume(&self, is_first_part: bool) {
        let mut state = self.state.lock();
        if let State::Receiving = *state {
            self.overload.change(self.name, |queue, now| {
                *state = State::Queued(now);
                if !is_first_part {
                    queue.add();
                } else if !queue.try_add(now) {
                    *state = State::Refused;
                }
            });
        }
    }

    /// Whether the queue was full when the body arrived.
    pub fn is_refused(&self) -> bool {
        matches!(*self.state.lock(), State::Refused)
    }

    /// Ends the request. Only the first call counts.
    pub fn end(&self, end: End) {
        let Self { overload, name, state } = self;
        let state = std::mem::replace(&mut *state.lock(), State::Ended);
        if let State::Queued(since) = state {
            overload.change(*name, |queue, now| {
                queue.finish(end, now - since, now, &overload.has_leader);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_requests_that_wait_for_the_member_keep_a_queue() {
        let overload = Arc::new(Overload::new(|| true));
        let queues = || overload.queues.lock().by_name.len();
        let [put, get] = ["put", "get"].map(|name| overload.enter(name, Instant::now()).unwrap());
        assert_eq!(queues(), 2);
        put.pause();
        assert_eq!(queues(), 1);
        put.resume(true);
        assert_eq!(queues(), 2);
        put.pause();
        put.end(End::Answered);
        get.pause();
        get.end(End::Missed);
        // The body of a stream is read after its response has begun.
        get.resume(true);
        assert_eq!(queues(), 0);
    }
}

//! Heartbeats: when this process has last received something on the connection of a stream.
//!
//! A connection with streams is pinged, and closed after a silence. That needs running tasks, however: a process that was stopped, or
//! whose runtime is blocked, has open streams and old values. So states are calculated from the heartbeat when they are read.
//!
//! ```text
//!   received   x  x  x                       x  x  x
//!   alive      ----------------|                |-------
//!                    '- limit -'             '--' what waited in the socket is processed
//! ```

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::error::{Error, Kind};

/// The time to process what has arrived during a silence, in milliseconds.
const CATCH_UP_MS: u64 = 500;

/// When the connections of a channel have received data. Times are milliseconds after `began`.
#[derive(Debug)]
pub(super) struct Traffic {
    began: Instant,
    /// The longest silence of a working connection with streams.
    limit_ms: u64,
    received_ms: AtomicU64,
    /// The end of the last longer silence.
    resumed_ms: AtomicU64,
}

impl Traffic {
    pub(super) fn new(limit: Duration) -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
            received_ms: AtomicU64::new(0),
            resumed_ms: AtomicU64::new(0),
        })
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    pub(super) fn note_data(&self) {
        self.note_data_at(self.now_ms());
    }

    fn note_data_at(&self, now_ms: u64) {
        if now_ms.saturating_sub(self.received_ms.load(Ordering::Relaxed)) >= self.limit_ms {
            self.resumed_ms.store(now_ms, Ordering::Relaxed);
        }
        self.received_ms.store(now_ms, Ordering::Release);
    }

    /// Follows the heartbeat of a stream that has just been opened.
    pub(super) fn follow_stream(self: &Arc<Self>) -> HeartbeatGuard {
        let (traffic, opened_ms) = (Arc::clone(self), self.now_ms());
        HeartbeatGuard(Heartbeat { traffic, opened_ms, ends_ms: Arc::default() })
    }
}

/// The heartbeat of a stream. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Heartbeat {
    traffic: Arc<Traffic>,
    opened_ms: u64,
    /// Set when the stream has ended: later data belongs to other streams.
    ends_ms: Arc<OnceLock<u64>>,
}

impl Heartbeat {
    /// How long the stream counts as alive if nothing more arrives. Zero if it does not now.
    pub(crate) fn remaining(&self) -> Duration {
        let now_ms = self.traffic.now_ms();
        Duration::from_millis(self.alive_until_ms(now_ms).saturating_sub(now_ms))
    }

    /// Why the values of the stream may be old. `None` while it is alive.
    pub(crate) fn silence(&self, operation: &'static str) -> Option<Error> {
        self.remaining().is_zero().then(|| {
            let limit = Duration::from_millis(self.traffic.limit_ms);
            let text = format!(
                "no heartbeat has arrived for {limit:?}: no member answers, or this process was paused"
            );
            Error::of(Kind::Unavailable, operation, text)
        })
    }

    /// The heartbeat for a reader that leaves the stream now.
    pub(crate) fn ended(&self) -> Self {
        let ends_ms = OnceLock::from(self.alive_until_ms(self.traffic.now_ms()));
        Self { ends_ms: Arc::new(ends_ms), ..self.clone() }
    }

    fn alive_until_ms(&self, now_ms: u64) -> u64 {
        if let Some(ends_ms) = self.ends_ms.get() {
            return *ends_ms;
        }
        let received_ms = self.traffic.received_ms.load(Ordering::Acquire);
        let resumed_ms = self.traffic.resumed_ms.load(Ordering::Relaxed);
        let is_catching_up = resumed_ms > self.opened_ms && now_ms < resumed_ms + CATCH_UP_MS;
        if is_catching_up { 0 } else { received_ms.saturating_add(self.traffic.limit_ms) }
    }
}

/// Belongs to the reader of a stream, who drops it together with the stream.
#[derive(Debug)]
pub(crate) struct HeartbeatGuard(Heartbeat);

impl HeartbeatGuard {
    pub(crate) fn heartbeat(&self) -> Heartbeat {
        self.0.clone()
    }
}

impl Drop for HeartbeatGuard {
    fn drop(&mut self) {
        let _ = self.0.ends_ms.set(self.0.alive_until_ms(self.0.traffic.now_ms()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_alive_until_the_limit_and_again_after_it_has_caught_up() {
        let traffic = Traffic::new(Duration::from_secs(3));
        // The channel was idle before the stream.
        traffic.note_data_at(10_000);
        let heartbeat =
            Heartbeat { traffic: Arc::clone(&traffic), opened_ms: 10_000, ends_ms: Arc::default() };
        let is_alive = |now_ms| heartbeat.alive_until_ms(now_ms) > now_ms;
        assert_eq!([10_001, 12_999, 13_000].map(is_alive), [true, true, false]);
        traffic.note_data_at(60_000);
        assert_eq!([60_001, 60_000 + CATCH_UP_MS].map(is_alive), [false, true]);
    }

    #[test]
    fn data_of_other_streams_does_not_keep_an_ended_one_alive() {
        let traffic = Traffic::new(Duration::from_secs(3));
        let heartbeat = traffic.follow_stream().heartbeat();
        traffic.note_data_at(2_000);
        assert_eq!(heartbeat.alive_until_ms(2_001), 3_000);
    }
}

//! The handover of leadership by a member that should not lead: its disk is full or slow, or its clock differs from those of the
//! majority.
//!
//! Such a leader works for replication, so no election replaces it. But writes would fail or be slow, and scheduled changes would take
//! effect at a wrong time, for the whole cluster because of one machine. So it transfers leadership to a member without such
//! a problem. If there is none, it continues to lead.

use std::sync::Arc;
use std::time::Duration;

use meridian_storage::mutant;
use tokio::time::Instant;

use crate::clocks::Clocks;
use crate::leadership::Leadership;
use crate::log_store::FlushMonitor;
use crate::membership::Changes;
use crate::metrics;
use crate::runtime::watch;
use crate::suitability::Suitability;
use crate::tick::next_tick;
use crate::wall_clock::{Agreement, DIFFERENCE_MAX};

/// How long a clock must differ before its member hands over leadership: a clock that was set a moment ago is compared
/// with new measurements first. Also the pause after each attempt.
const CLOCK_PATIENCE: Duration = Duration::from_secs(4);

/// How many election timeouts the average flush must take more than half of one.
const SLOW_TIMEOUTS: u32 = 3;
/// The pause before leadership is transferred again because of a slow disk.
const SLOW_PAUSE: Duration = Duration::from_secs(30);

/// Hands over leadership when this member should not lead. Runs until the member stops.
pub async fn watch(
    suitability: Suitability,
    changes: Arc<Changes>,
    flushes: Arc<FlushMonitor>,
    leadership: watch::Receiver<Leadership>,
    election_timeout: Duration,
) {
    let Suitability { pressure, clocks, .. } = suitability;
    let mut clock = ClockWatch::default();
    let (mut full_pause, mut slow_pause) = (Instant::now(), Instant::now());
    let mut fast_at = Instant::now();
    loop {
        next_tick(election_timeout / 8).await;
        let has_wrong_clock = clock.check(&clocks, Instant::now());
        let leads = leadership.borrow().is_local;
        if !leads || flushes.average() <= election_timeout / 2 {
            fast_at = Instant::now();
        }
        if !leads {
            pressure.end_hand_over();
            continue;
        }
        let mut is_full = pressure.is_full_here();
        if mutant::is_on("leader-with-full-disk-stays") {
            is_full = false;
        }
        if is_full {
            let successor = changes.successor_with_space();
            pressure.set_replaceable(successor.is_some());
            if let Some(to) = successor
                && Instant::now() >= full_pause
            {
                tracing::warn!("the disk of this member is full; it transfers leadership");
                metrics::STEPPED_DOWN_FOR_DISK.inc();
                // If it fails, writes wait for the next attempt.
                let _ = changes.transfer(to, Instant::now() + election_timeout).await;
                full_pause = Instant::now() + election_timeout / 2;
            }
            continue;
        }
        pressure.end_hand_over();

        // If the others are not ahead, their disks are no better: all may use the same one.
        if fast_at.elapsed() > election_timeout * SLOW_TIMEOUTS
            && Instant::now() >= slow_pause
            && changes.others_are_ahead(flushes.flushed())
            && let Some(to) = changes.suitable_successor()
        {
            tracing::warn!(
                flush_ms = flushes.average().as_millis() as u64,
                "the disk of the log is slow; this member transfers leadership"
            );
            metrics::STEPPED_DOWN_FOR_DISK.inc();
            // If it fails, a slow leader is better than none until the next attempt.
            let _ = changes.transfer(to, Instant::now() + election_timeout).await;
            slow_pause = Instant::now() + SLOW_PAUSE;
            continue;
        }

        if mutant::is_on("leader-with-wrong-clock-stays") {
            continue;
        }
        if has_wrong_clock && let Some(to) = changes.suitable_successor() {
            tracing::warn!(
                "the clock of this member differs from the majority; it transfers leadership"
            );
            metrics::STEPPED_DOWN_FOR_CLOCK.inc();
            // If it fails, this member leads until the next attempt.
            let _ = changes.transfer(to, Instant::now() + election_timeout).await;
            clock.paused_until = Some(Instant::now() + CLOCK_PATIENCE);
        }
    }
}

/// What was known about the own clock at the last check.
#[derive(Default)]
struct ClockWatch {
    differs_since: Option<Instant>,
    /// Whether the log says that the clock differs.
    is_reported: bool,
    paused_until: Option<Instant>,
}

impl ClockWatch {
    /// Reports a difference in the log and the metrics. Returns whether a leader should hand over leadership.
    fn check(&mut self, clocks: &Clocks, now: Instant) -> bool {
        let status = clocks.status();
        let ahead_ms = status.ahead_ms.unwrap_or(0);
        metrics::CLOCK_AHEAD_SECONDS.set(ahead_ms as f64 / 1000.0);
        if !status.is_suspicious() {
            self.differs_since = None;
            if std::mem::take(&mut self.is_reported) {
                tracing::info!(ahead_ms, "the clock of this member agrees with the others again");
            }
            return false;
        }
        let since = *self.differs_since.get_or_insert(now);
        if now.duration_since(since) < CLOCK_PATIENCE {
            return false;
        }
        let differs = status.agreement == Agreement::Differs;
        if !std::mem::replace(&mut self.is_reported, true) {
            let max_ms = DIFFERENCE_MAX.as_millis() as u64;
            if differs {
                tracing::warn!(
                    ahead_ms,
                    max_ms,
                    "the clock of this member differs from those of the majority; synchronise it, for example with NTP"
                );
            } else {
                tracing::warn!(
                    ahead_ms,
                    max_ms,
                    "the clocks of the members differ, and no majority agrees; synchronise them, for example with NTP"
                );
            }
        }
        differs && self.paused_until.is_none_or(|until| now >= until)
    }
}

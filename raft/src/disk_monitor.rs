//! Gives up leadership when the disk of the log is stalled or slow although the network works (a gray failure).
//!
//! A leader with a stalled disk prevents the election of another one and commits nothing. So heartbeats must depend on
//! the disk, too: if a flush has been waiting for longer than an election timeout while a majority of the other voters
//! has more entries on disk, the leader transfers leadership to the voter with the longest log and stops its
//! heartbeats, in case the transfer request is lost. If the disks of the others are stalled as well (all may use the
//! same disk), no other member could do better, and an election would only add load. A member with a stalled disk does
//! not campaign. All this ends when the disk makes progress again.
//!
//! A leader also transfers leadership, under the same condition, if a flush takes more than half an election timeout on
//! average, for three election timeouts.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::leadership::Leadership;
use crate::log_store::FlushMonitor;
use crate::membership::Changes;
use crate::metrics;
use crate::state_machine::Raft;

/// The pause before leadership is transferred again because of a slow disk.
const SLOW_PAUSE: Duration = Duration::from_secs(30);

/// Monitors the disk of the log until the member stops.
pub async fn watch(
    raft: Raft,
    changes: Arc<Changes>,
    flushes: Arc<FlushMonitor>,
    leadership: crate::runtime::watch::Receiver<Leadership>,
    election_timeout: Duration,
    may_campaign: impl Fn() -> bool + Send,
) {
    let mut stands_still = false;
    let mut silent = false;
    let mut slow_since: Option<Instant> = None;
    let mut handed_over: Option<Instant> = None;
    loop {
        tokio::time::sleep(election_timeout / 8).await;
        let leads = leadership.borrow().is_local;
        let stalled = flushes.stalled();
        if stalled > election_timeout {
            if !stands_still {
                tracing::warn!(
                    stalled_ms = stalled.as_millis() as u64,
                    "the disk of the log makes no progress; this member does not campaign"
                );
                stands_still = true;
                raft.runtime_config().elect(false);
            }
            if leads && !silent && changes.others_are_ahead(flushes.flushed()) {
                tracing::error!(
                    stalled_ms = stalled.as_millis() as u64,
                    "the disk of the log makes no progress, those of others do; this member gives up leadership"
                );
                silent = true;
                metrics::STEPPED_DOWN_FOR_DISK.inc();
                transfer_leadership(&raft, &changes).await;
                raft.runtime_config().heartbeat(false);
            }
            continue;
        }
        if stands_still {
            tracing::info!("the disk of the log makes progress again");
            stands_still = false;
        }
        if silent {
            silent = false;
            raft.runtime_config().heartbeat(true);
        }
        raft.runtime_config().elect(may_campaign());
        let slow = leads && flushes.average() > election_timeout / 2;
        slow_since = if slow { slow_since.or_else(|| Some(Instant::now())) } else { None };
        let long = slow_since.is_some_and(|since| since.elapsed() > election_timeout * 3);
        let again = handed_over.is_none_or(|at| at.elapsed() > SLOW_PAUSE);
        if long && again && changes.others_are_ahead(flushes.flushed()) {
            tracing::warn!(
                flush_ms = flushes.average().as_millis() as u64,
                "the disk of the log is slow; this member transfers leadership"
            );
            metrics::STEPPED_DOWN_FOR_DISK.inc();
            handed_over = Some(Instant::now());
            if let Some(to) = changes.successor() {
                // If it fails, a slow leader is better than none until the next attempt.
                let _ = changes.transfer(to, Instant::now() + election_timeout).await;
            }
        }
    }
}

/// Gives up leadership whether the successor takes over or not: after a transfer, openraft resumes only by an election.
async fn transfer_leadership(raft: &Raft, changes: &Changes) {
    if let Some(to) = changes.successor() {
        // This fails only if openraft has stopped.
        let _ = raft.trigger().transfer_leader(to).await;
    }
}

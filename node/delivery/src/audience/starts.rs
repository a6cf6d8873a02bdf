//! Instances that restart again and again with values that are not committed.
//!
//! ```text
//!   a process receives the values  -->  counted by its member, and by the leader if it has just connected
//! ```
//!
//! A process that crashes because of new values would receive them again after its restart. Its processes are therefore counted.
//! If there are more within [`WINDOW`] than one restart of all explains, the instance gets the committed values: the third one of an
//! instance with one process, the seventh of one with three workers. A deployment restarts an instance only once. The leader counts
//! for all members, because a process connects to any of them after its restart.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_proto::peer;
use meridian_raft::Unavailable;
use parking_lot::Mutex;
use prost::Message as _;

use crate::instances::PROCESSES_MAX;

/// The peer method that counts a process on the leader: [`peer::InstanceStart`] to [`peer::InstanceStartReply`].
pub const ASK_START: u16 = 27;

/// How long a process counts. Supervisors such as Kubernetes wait longer after each restart.
const WINDOW: Duration = Duration::from_mins(5);
/// The maximum number of instances in memory. Beyond that, the oldest information is given up.
const INSTANCES_MAX: usize = 50_000;

/// An instance in a rollout. The same change can be rolled out again.
type InstanceKey = (u32, Box<str>, u64, Box<str>);

#[derive(Default)]
pub struct Starts(Mutex<HashMap<InstanceKey, Processes>>);

struct Processes {
    since: Instant,
    numbers: Vec<u64>,
    /// The largest number of them that ran at the same time.
    together: usize,
}

impl Starts {
    /// Notes that a process receives new values. Returns whether its instance is crashing.
    pub fn is_crashing(&self, start: &peer::InstanceStart, now: Instant) -> bool {
        let mut all = self.0.lock();
        let is_recent = |processes: &Processes| now.duration_since(processes.since) <= WINDOW;
        if all.len() >= INSTANCES_MAX {
            all.retain(|_, processes| is_recent(processes));
            if all.len() >= INSTANCES_MAX {
                all.clear();
            }
        }
        let (change, instance) = (start.change.as_str(), start.instance.as_str());
        let key = (start.tenant, change.into(), start.started_unix_ms, instance.into());
        let processes = all.entry(key).or_insert_with(|| Processes {
            since: now,
            numbers: vec![],
            together: 1,
        });
        processes.together = processes.together.max(start.running as usize).min(PROCESSES_MAX);
        if !processes.numbers.contains(&start.process) {
            if !is_recent(processes) {
                processes.numbers.clear();
                processes.since = now;
            }
            if processes.numbers.len() <= 2 * PROCESSES_MAX {
                processes.numbers.push(start.process);
            }
        }
        processes.numbers.len() > 2 * processes.together
    }

    /// Answers another member, as the leader.
    pub fn answer(&self, start: Bytes) -> Result<Bytes, Unavailable> {
        let start = peer::InstanceStart::decode(start).map_err(|_| Unavailable::NotCapable)?;
        let crashing = self.is_crashing(&start, Instant::now());
        let reply = peer::InstanceStartReply { crashing };
        Ok(reply.encode_to_vec().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_crashes_if_its_third_process_follows_soon() {
        let starts = Starts::default();
        let begin = Instant::now();
        let start_in = |started_unix_ms, instance: &str, process, minutes| {
            let start = peer::InstanceStart {
                tenant: 1,
                change: "sale".into(),
                started_unix_ms,
                instance: instance.into(),
                process,
                running: 1,
            };
            starts.is_crashing(&start, begin + Duration::from_mins(minutes))
        };
        let start = |instance, process, minutes| start_in(1, instance, process, minutes);
        assert!(!start("web-1", 1, 0));
        // The same process follows several documents.
        assert!(!start("web-1", 1, 0));
        assert!(!start("web-1", 2, 1));
        assert!(!start("web-2", 3, 1));
        assert!(start("web-1", 3, 2));
        // The next rollout of the change may contain a correction.
        assert!(!start_in(2, "web-1", 3, 2));
        // Rare restarts have other reasons.
        assert!(!start("web-2", 4, 7));
        assert!(!start("web-2", 5, 8));
    }

    #[test]
    fn workers_that_run_together_may_all_restart_once() {
        let (starts, now) = (Starts::default(), Instant::now());
        let running = [1, 2, 3, 1, 2, 3, 3];
        let crashing = running.into_iter().zip(1..).map(|(running, process)| {
            starts.is_crashing(&peer::InstanceStart { process, running, ..Default::default() }, now)
        });
        assert_eq!(crashing.collect::<Vec<_>>(), [false, false, false, false, false, false, true]);
    }
}

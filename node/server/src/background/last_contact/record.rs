//! The age of a member's data, in a form that outlasts its process.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// A time on both clocks of this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Moment {
    wall: SystemTime,
    /// The time since the start of the machine, which nobody can set.
    uptime: Duration,
    /// Identifies that start. Only Linux has it.
    boot_id: Option<String>,
}

/// The content of the file `last-contact`.
#[derive(Debug, Serialize, Deserialize)]
pub struct LastContact {
    pub cluster: u64,
    pub member: u64,
    /// The state at this log index was at most `age` old at the time `at`.
    pub applied: u64,
    pub age: Duration,
    pub at: Moment,
    /// The entries after `applied` and up to this index were waiting for a lost leader.
    pub uncommitted: u64,
}

impl Moment {
    pub fn now() -> Self {
        Self {
            wall: SystemTime::now(),
            uptime: meridian_raft::runtime::uptime(),
            boot_id: std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok(),
        }
    }

    /// The longest time since an earlier moment that a clock shows; `None` if neither is usable.
    pub fn since(&self, earlier: &Self) -> Option<Duration> {
        let by_wall = self.wall.duration_since(earlier.wall).ok();
        match (&self.boot_id, &earlier.boot_id) {
            (Some(boot), Some(before)) if boot == before => {
                by_wall.max(self.uptime.checked_sub(earlier.uptime))
            }
            (Some(_), Some(_)) => Some(by_wall?.max(self.uptime)),
            _ => by_wall,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(wall: u64, uptime: u64, boot_id: &str) -> Moment {
        Moment {
            wall: SystemTime::UNIX_EPOCH + Duration::from_secs(wall),
            uptime: Duration::from_secs(uptime),
            boot_id: Some(boot_id.into()),
        }
    }

    #[test]
    fn a_clock_that_is_set_back_gains_no_time() {
        let written = moment(10_000, 500, "first");
        for (now, seconds) in [
            (moment(10_060, 560, "first"), Some(60)),
            (moment(10_001, 560, "first"), Some(60)),
            (moment(2_000, 560, "first"), Some(60)),
            // A virtual machine that was restored with its memory.
            (moment(19_000, 501, "first"), Some(9_000)),
            (moment(10_600, 30, "second"), Some(600)),
            (moment(10_001, 30, "second"), Some(30)),
            (moment(2_000, 900, "second"), None),
        ] {
            assert_eq!(now.since(&written), seconds.map(Duration::from_secs), "{now:?}");
        }
    }
}

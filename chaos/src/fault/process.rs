//! Process faults: one member is killed or paused, or all members are killed at the same time.

use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use crate::cluster::{Cluster, ClusterError, ProcessState};

/// A process fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Kills a member with SIGKILL and restarts it.
    Kill {
        /// The member; `None` means the current leader.
        member: Option<usize>,
        /// The time until the restart.
        downtime: Duration,
    },
    /// Pauses a member with SIGSTOP and resumes it with SIGCONT.
    Pause {
        /// The member; `None` means the current leader.
        member: Option<usize>,
        duration: Duration,
    },
    /// Kills all members with SIGKILL at the same time and restarts them.
    KillAll {
        /// The time until the restart.
        downtime: Duration,
    },
}

impl Fault {
    /// Whether it affects the current leader, and therefore needs one.
    pub fn needs_leader(self) -> bool {
        matches!(self, Self::Kill { member: None, .. } | Self::Pause { member: None, .. })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |member: Option<usize>| member.map_or("the leader".into(), |i| format!("m{i}"));
        let (action, time) = match *self {
            Self::Kill { member, downtime } => {
                (format!("kill {}, restart", name(member)), downtime)
            }
            Self::Pause { member, duration } => {
                (format!("freeze {}, resume", name(member)), duration)
            }
            Self::KillAll { downtime } => ("kill all members, restart".into(), downtime),
        };
        write!(f, "{action} after {:.1} s", time.as_secs_f64())
    }
}

/// Chooses a random fault for a cluster with this number of members.
pub fn draw(random: &mut StdRng, members: usize) -> Fault {
    let random_member = random.random_range(0..members.max(1));
    match random.random_range(0..100) {
        0..=29 => Fault::Kill { member: None, downtime: ms(random, 200, 4_000) },
        30..=54 => Fault::Kill { member: Some(random_member), downtime: ms(random, 200, 6_000) },
        55..=74 => Fault::Pause { member: None, duration: ms(random, 100, 5_000) },
        75..=89 => Fault::Pause { member: Some(random_member), duration: ms(random, 100, 8_000) },
        _ => Fault::KillAll { downtime: ms(random, 100, 1_500) },
    }
}

fn ms(random: &mut StdRng, from: u64, to: u64) -> Duration {
    Duration::from_millis(random.random_range(from..to))
}

/// Injects a fault, waits for its duration and repairs it. Does nothing if the fault affects the leader and there is no
/// leader.
pub async fn inject(cluster: &mut Cluster, fault: Fault) -> Result<(), ClusterError> {
    match fault {
        Fault::Kill { member, downtime } => {
            let Some(i) = pick(cluster, member).await else {
                return Ok(());
            };
            cluster.kill(i);
            tokio::time::sleep(downtime).await;
            cluster.start_member(i)
        }
        Fault::Pause { member, duration } => {
            let Some(i) = pick(cluster, member).await else {
                return Ok(());
            };
            cluster.pause(i);
            tokio::time::sleep(duration).await;
            cluster.resume(i);
            Ok(())
        }
        Fault::KillAll { downtime } => {
            (0..cluster.len()).for_each(|i| cluster.kill(i));
            tokio::time::sleep(downtime).await;
            resume_all(cluster)
        }
    }
}

/// Resumes all paused members and restarts all killed ones.
pub fn resume_all(cluster: &mut Cluster) -> Result<(), ClusterError> {
    for i in 0..cluster.len() {
        match cluster.state(i) {
            ProcessState::Running => {}
            ProcessState::Paused => cluster.resume(i),
            ProcessState::NotRunning => cluster.start_member(i)?,
        }
    }
    Ok(())
}

/// Returns the member that a fault affects: the given one, or otherwise the current leader, if there is one.
pub async fn pick(cluster: &mut Cluster, member: Option<usize>) -> Option<usize> {
    match member {
        Some(i) => Some(i),
        None => cluster.leader().await,
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_seed_always_draws_the_same_faults() {
        let drawn = |seed| {
            let mut random = StdRng::seed_from_u64(seed);
            (0..50).map(|_| draw(&mut random, 3)).collect::<Vec<_>>()
        };
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
    }
}

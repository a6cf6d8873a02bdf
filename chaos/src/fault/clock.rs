//! Faults of wall clocks: the clock of one member or of all members jumps. Uses the same preloaded library as the disk
//! faults ([`crate::cluster::interposer`]).

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use crate::cluster::interposer::DiskCommand;
use crate::cluster::{Cluster, ClusterError, ProcessState};

/// A jump of the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockJump {
    /// The member; `None` means all members.
    pub member: Option<usize>,
    /// The offset from the true time, in milliseconds.
    pub ms: i64,
    /// The duration until the clock is correct again.
    pub duration: Duration,
}

/// Draws a jump of seconds, hours or days.
pub fn draw(random: &mut StdRng, members: usize) -> ClockJump {
    let offset_max = match random.random_range(0..3) {
        0 => 5_000,
        1 => 3_600_000,
        _ => 30 * 86_400_000,
    };
    ClockJump {
        member: random.random_bool(0.7).then_some(random.random_range(0..members.max(1))),
        ms: random.random_range(-offset_max..=offset_max),
        duration: Duration::from_millis(random.random_range(500..6_000)),
    }
}

/// Makes clocks jump, and corrects them afterwards.
pub async fn inject(cluster: &mut Cluster, jump: ClockJump) -> Result<(), ClusterError> {
    let Some(interposer) = cluster.interposer.clone() else {
        return Ok(());
    };
    let affected: Vec<usize> = match jump.member {
        Some(member) => vec![member],
        None => (0..cluster.len()).collect(),
    };
    for ms in [jump.ms, 0] {
        for i in affected.iter().copied() {
            if cluster.state(i) == ProcessState::Running {
                interposer.send(i, DiskCommand::ClockMs(ms)).await?;
            }
        }
        if ms != 0 {
            tokio::time::sleep(jump.duration).await;
        }
    }
    Ok(())
}

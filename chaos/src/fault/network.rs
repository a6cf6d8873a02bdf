//! Network faults between members: partitions in both or one direction, and slow links. They are injected by
//! [`crate::cluster::links`].

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use crate::cluster::links::LinkState;
use crate::cluster::{Cluster, ClusterError};
use crate::fault::process;

/// A network fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A member is disconnected from all others.
    Isolated {
        /// The member; `None` means the leader.
        member: Option<usize>,
        /// The duration of the fault.
        duration: Duration,
        /// Whether existing connections are dead afterwards.
        breaks_connections: bool,
    },
    /// Two members are disconnected from each other, but not from the others.
    PairIsolated {
        /// The first member; `None` means the leader.
        member: Option<usize>,
        /// The offset of the second member's number from the first one's.
        other: usize,
        /// The duration of the fault.
        duration: Duration,
    },
    /// The links between a member and all others are cut in one direction.
    OneWay {
        /// The member; `None` means the leader.
        member: Option<usize>,
        /// Whether the member can send but not receive, instead of the opposite.
        inbound: bool,
        /// The duration of the fault.
        duration: Duration,
    },
    /// All links have a delay and a limited bandwidth.
    Slow {
        delay: Duration,
        bytes_per_second: u32,
        /// The duration of the fault.
        duration: Duration,
    },
}

/// Draws a fault.
pub fn draw(random: &mut StdRng, members: usize) -> Fault {
    let some = random.random_range(0..members.max(1));
    let member = random.random_bool(0.4).then_some(some);
    let duration = Duration::from_millis(random.random_range(300..6_000));
    match random.random_range(0..100) {
        0..=34 => Fault::Isolated { member, duration, breaks_connections: random.random_bool(0.3) },
        35..=59 => {
            Fault::PairIsolated { member, other: random.random_range(1..members.max(2)), duration }
        }
        60..=84 => Fault::OneWay { member, inbound: random.random_bool(0.5), duration },
        _ => Fault::Slow {
            delay: Duration::from_millis(random.random_range(5..150)),
            bytes_per_second: random.random_range(50_000..2_000_000),
            duration,
        },
    }
}

/// Causes a fault and ends it.
pub async fn inject(cluster: &mut Cluster, fault: Fault) -> Result<(), ClusterError> {
    let count = cluster.len();
    let (member, duration) = match fault {
        Fault::Isolated { member, duration, .. }
        | Fault::PairIsolated { member, duration, .. }
        | Fault::OneWay { member, duration, .. } => {
            (process::pick(cluster, member).await, duration)
        }
        Fault::Slow { duration, .. } => (Some(0), duration),
    };
    let (Some(one), Some(links)) = (member, &cluster.links) else {
        return Ok(());
    };
    let cut = LinkState { cut: true, ..LinkState::default() };
    let others = || (0..count).filter(move |other| *other != one);
    match fault {
        Fault::Isolated { .. } => {
            links.set_states(others().flat_map(|other| [(one, other), (other, one)]), cut);
        }
        Fault::PairIsolated { other, .. } => {
            let other = (one + other) % count;
            links.set_states([(one, other), (other, one)], cut);
        }
        Fault::OneWay { inbound: true, .. } => {
            links.set_states(others().map(|other| (other, one)), cut);
        }
        Fault::OneWay { inbound: false, .. } => {
            links.set_states(others().map(|other| (one, other)), cut);
        }
        Fault::Slow { delay, bytes_per_second, .. } => {
            let slow = LinkState { cut: false, delay, bytes_per_second };
            let all = (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
            links.set_states(all, slow);
        }
    }
    tokio::time::sleep(duration).await;
    links.repair(matches!(fault, Fault::Isolated { breaks_connections: true, .. }));
    Ok(())
}

//! Disk faults: loss of unflushed data after a power failure, failed writes and flushes, slow flushes.
//!
//! They are injected by [`crate::cluster::interposer`].

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use crate::cluster::interposer::DiskCommand;
use crate::cluster::{Cluster, ClusterError, ProcessState};
use crate::fault::process;

/// How long a member may take to stop after its disk has failed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A power failure that loses unflushed data.
    Power {
        /// The member; `None` means the whole cluster.
        member: Option<usize>,
        /// Determines which unflushed writes are lost.
        seed: u32,
        outage: Duration,
    },
    /// Writes or flushes of a member fail until it stops; then it is restarted with a working disk.
    Broken {
        /// The member; `None` means the leader.
        member: Option<usize>,
        /// Whether flushes fail instead of writes.
        flushes: bool,
        /// Whether the error is `ENOSPC` instead of `EIO`.
        full: bool,
    },
    Slow {
        /// The member; `None` means the leader.
        member: Option<usize>,
        /// The additional duration of each flush, in milliseconds.
        ms: u32,
        /// The duration of the fault.
        duration: Duration,
    },
}

/// Draws a fault.
pub fn draw(random: &mut StdRng, members: usize) -> Fault {
    let member = random.random_bool(0.5).then_some(random.random_range(0..members.max(1)));
    match random.random_range(0..100) {
        0..=59 => power(random, members),
        60..=79 => Fault::Broken {
            member,
            flushes: random.random_bool(0.6),
            full: random.random_bool(0.3),
        },
        _ => Fault::Slow {
            member,
            ms: random.random_range(10..2_000),
            duration: Duration::from_millis(random.random_range(500..6_000)),
        },
    }
}

/// Draws a power failure.
pub fn power(random: &mut StdRng, members: usize) -> Fault {
    Fault::Power {
        member: random.random_bool(0.4).then_some(random.random_range(0..members.max(1))),
        seed: random.random(),
        outage: Duration::from_millis(random.random_range(50..1_500)),
    }
}

/// Causes a fault and ends it. Returns the number of lost writes.
pub async fn inject(cluster: &mut Cluster, fault: Fault) -> Result<u64, ClusterError> {
    let Some(interposer) = cluster.interposer.clone() else {
        return Ok(0);
    };
    match fault {
        Fault::Power { member, seed, outage } => {
            let affected: Vec<usize> = match member {
                Some(member) => vec![member],
                None => (0..cluster.len()).collect(),
            };
            let mut cuts = tokio::task::JoinSet::new();
            for i in affected.iter().copied().filter(|i| cluster.state(*i) == ProcessState::Running)
            {
                let interposer = interposer.clone();
                let seed = seed.wrapping_add(i as u32);
                cuts.spawn(async move { interposer.send(i, DiskCommand::Power(seed)).await });
            }
            let mut lost = 0;
            while let Some(cut) = cuts.join_next().await {
                lost += cut.map_err(|e| ClusterError::Request(e.to_string()))??;
            }
            for i in &affected {
                cluster.kill(*i);
            }
            tokio::time::sleep(outage).await;
            for i in affected {
                cluster.start_member(i)?;
            }
            Ok(lost)
        }
        Fault::Broken { member, flushes, full } => {
            let Some(i) = process::pick(cluster, member).await else {
                return Ok(0);
            };
            let error = if full { rustix::io::Errno::NOSPC } else { rustix::io::Errno::IO };
            let command = if flushes {
                DiskCommand::FlushError(error.raw_os_error())
            } else {
                DiskCommand::WriteError(error.raw_os_error())
            };
            // If the member has just stopped by itself, this returns an error.
            interposer.send(i, command).await?;
            cluster.wait_for_stop(i, STOP_TIMEOUT).await;
            cluster.start_member(i)?;
            Ok(0)
        }
        Fault::Slow { member, ms, duration } => {
            let Some(i) = process::pick(cluster, member).await else {
                return Ok(0);
            };
            interposer.send(i, DiskCommand::FlushMs(ms)).await?;
            tokio::time::sleep(duration).await;
            interposer.send(i, DiskCommand::FlushMs(0)).await?;
            Ok(0)
        }
    }
}

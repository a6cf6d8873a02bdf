//! Overwrites of ten times the quota in a cluster from `meridian init`, whose leader is killed
//! after each of them. Measured on Meridian only.
//!
//! A restart would hide a leak, so one member runs all the time, and the memory is its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;

use crate::Arguments;
use crate::access::Channel;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::{Figures, median};
use crate::load;

const QUOTAS: u64 = 10;
const KEYS: u64 = 1_000;
const CLIENTS: usize = 64;
/// What a put counts for the quota.
const PUT_BYTES: u64 = (load::KEY_BYTES + load::VALUE_BYTES + 256) as u64;
/// The member that is never killed.
const OBSERVED: usize = 0;
/// How long a put is repeated while members fail.
const PUT_TIME_MAX: Duration = Duration::from_secs(60);
const QUARTERS: [&str; 4] = ["MB, quarter 1", "MB, quarter 2", "MB, quarter 3", "MB, quarter 4"];

/// The puts of all clients.
struct Puts {
    members: Vec<Channel>,
    answered: AtomicU64,
    refused: AtomicU64,
}

impl Puts {
    /// Sends a put to one member after the other, until one stores it or has no space for it.
    async fn send(&self, client: usize, n: u64) -> Result<(), BenchError> {
        let begun = Instant::now();
        let put =
            pb::PutRequest { key: load::key(n % KEYS), value: load::value(), ..Default::default() };
        for channel in self.members.iter().cycle().skip(client) {
            match KvClient::new(channel.clone()).put(put.clone()).await {
                Ok(_) => break,
                Err(error) if error.message().contains("database space exceeded") => {
                    self.refused.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                Err(error) if begun.elapsed() > PUT_TIME_MAX => return Err(error.into()),
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
        self.answered.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let quota = arguments.quota_mb.saturating_mul(1_000_000);
    let mut cluster = Cluster::start_with_quota(product, arguments, quota).await?;
    let members = cluster.connections(cluster.size()).await?;
    let puts = Arc::new(Puts { members, answered: 0.into(), refused: 0.into() });

    let (total, sender, begun) = (QUOTAS * quota / PUT_BYTES, Arc::clone(&puts), Instant::now());
    let load = tokio::spawn(load::fill(CLIENTS, total, move |client, n| {
        let sender = Arc::clone(&sender);
        async move { sender.send(client, n).await }
    }));

    let (mut memory, mut restarts) = (QUARTERS.map(|_| vec![]), 0);
    while !load.is_finished() {
        let answered = puts.answered.load(Ordering::Relaxed);
        let quarter = memory.get_mut((answered * 4 / total.max(1)) as usize);
        if let Some((samples, bytes)) = quarter.zip(cluster.rss_bytes()?.get(OBSERVED)) {
            samples.push(*bytes as f64 / 1e6);
        }
        if answered * QUOTAS / total.max(1) > restarts && answered < total {
            restart_leader(&mut cluster).await?;
            restarts += 1;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    load.await.map_err(|error| BenchError::new(error.to_string()))??;

    let medians = memory.map(|samples| median(&samples).unwrap_or(f64::NAN));
    let [_, _, third, fourth] = medians;
    let mut figures = vec![
        ("refused", puts.refused.load(Ordering::Relaxed) as f64),
        ("MB, quarter 4 / 3", fourth / third),
        ("restarts", restarts as f64),
        ("s", begun.elapsed().as_secs_f64()),
    ];
    figures.extend(QUARTERS.into_iter().zip(medians));
    Ok(figures)
}

/// Kills the leader and starts it again. The observed member hands over its leadership first.
async fn restart_leader(cluster: &mut Cluster) -> Result<(), BenchError> {
    let mut leader = cluster.leader().await?;
    if leader == OBSERVED {
        leader = OBSERVED + 1;
        let root = cluster.root_access().await?;
        let mut next = MaintenanceClient::new(root.channel(&cluster.url(leader)?).await?);
        let header = next.status(pb::StatusRequest {}).await?.into_inner().header;
        let request = pb::MoveLeaderRequest { target_id: header.unwrap_or_default().member_id };
        let mut own = MaintenanceClient::new(root.channel(&cluster.url(OBSERVED)?).await?);
        own.move_leader(request).await?;
    }

    cluster.kill(leader)?;
    cluster.spawn(leader)?;
    cluster.wait_ready(leader).await
}

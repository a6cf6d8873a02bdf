//! `chaos load`: writes at a fixed rate through etcd's API, for the scripts of the test bed.

use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::cluster::endpoints::Endpoints;

const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// After a stall, writes that are later than this are not made up for.
const BACKLOG_MAX: Duration = Duration::from_secs(1);
/// The pause after a failed write, so that a missing member causes no busy loop.
const FAILURE_PAUSE: Duration = Duration::from_millis(500);
/// Without an acknowledged write for this time, the load ends with the last error.
const SILENCE_MAX: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, clap::Args)]
pub struct Load {
    /// The client URL of a member.
    endpoint: String,
    /// For TLS: a directory with ca.pem, and the client's cert.pem and key.pem.
    #[arg(long)]
    identity: Option<PathBuf>,
    /// Writes per second; by default as many as possible.
    #[arg(long)]
    rate: Option<NonZeroU32>,
    /// End after this number of acknowledged writes; by default when the program is stopped.
    #[arg(long)]
    count: Option<u64>,
    /// The size of each value. Values are random, so they cannot be compressed.
    #[arg(long, default_value_t = 256)]
    value_bytes: u32,
    /// The number of different keys.
    #[arg(long, default_value = "10000")]
    keys: NonZeroU64,
    /// The limit for writes without an answer.
    #[arg(long, default_value = "256")]
    in_flight: NonZeroUsize,
}

impl Load {
    pub async fn run(&self) -> Result<(), ClusterError> {
        let endpoints = Endpoints::new(vec![self.endpoint.clone()], self.identity.clone());
        let endpoint = endpoints.endpoint(0)?.connect_timeout(WRITE_TIMEOUT).timeout(WRITE_TIMEOUT);
        let kv = KvClient::new(endpoint.connect().await?);
        let interval = self.rate.map(|rate| Duration::from_secs(1) / rate.get());

        let mut random = SmallRng::seed_from_u64(rand::random());
        let mut writes = JoinSet::new();
        let (mut sent, mut missing) = (0, self.count.unwrap_or(u64::MAX));
        let (mut due, mut acknowledged_at) = (Instant::now(), Instant::now());
        while missing > 0 {
            if writes.len() as u64 >= missing.min(self.in_flight.get() as u64) {
                match writes.join_next().await {
                    Some(Ok(Ok(()))) => (missing, acknowledged_at) = (missing - 1, Instant::now()),
                    Some(Ok(Err(error))) if acknowledged_at.elapsed() > SILENCE_MAX => {
                        return Err(error);
                    }
                    _ => {}
                }
                continue;
            }

            if let Some(interval) = interval {
                due = (due + interval).max(Instant::now() - BACKLOG_MAX);
                tokio::time::sleep_until(due).await;
            }
            let mut value = vec![0; self.value_bytes as usize];
            random.fill_bytes(&mut value);
            writes.spawn(put(kv.clone(), sent % self.keys, value.into()));
            sent += 1;
        }
        Ok(())
    }
}

async fn put(
    mut kv: KvClient<tonic::transport::Channel>,
    key: u64,
    value: Bytes,
) -> Result<(), ClusterError> {
    let key = format!("load/{key:08}").into();
    if let Err(status) = kv.put(pb::PutRequest { key, value, ..Default::default() }).await {
        tokio::time::sleep(FAILURE_PAUSE).await;
        return Err(status.into());
    }
    Ok(())
}

//! Programs with a connection each, on the three voters: what they cost while nothing changes, and a change to all of them.
//!
//! On etcd, they watch a key whose value has the size of the document. The figures include the work of the cluster itself.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb::PutRequest;
use meridian_proto::etcdserverpb::kv_client::KvClient;

use super::client::now_us;
use super::holder::Holders;
use super::protocol::KEY;
use super::{CHANGES, SETTLE, change, commit, content, initial_edits};
use crate::cluster::{Cluster, Product, usage};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::rows::configuration::client_with;
use crate::{Arguments, access, load};

/// The processor time of all members while nothing changes.
pub const IDLE: &str = "idle CPU ms/s";
/// One ping of each of etcd's clients.
const IDLE_TIME: Duration = Duration::from_secs(10);
/// Few programs get more changes, because the kernel counts processor time in steps of 10 ms.
const DELIVERIES: usize = 100_000;

/// Measures `count` programs, which use `protocol` with Meridian.
pub async fn run(
    count: usize,
    protocol: &str,
    product: Product,
    arguments: &Arguments,
) -> Result<Figures, BenchError> {
    let protocol = if product == Product::Etcd { "watch" } else { protocol };
    let cluster = Cluster::start(product, arguments).await?;
    let mut kv = KvClient::new(cluster.connect(0).await?);
    let put =
        |time| PutRequest { key: KEY.into(), value: content(time).into(), ..Default::default() };
    let access = cluster.access().clone();
    let writer = (protocol != "watch")
        .then(|| client_with(cluster.url(0)?, "default", access))
        .transpose()?;
    match &writer {
        Some(writer) => _ = commit(writer, initial_edits()).await?,
        None => _ = kv.put(put(0)).await?,
    }
    let addresses =
        (0..cluster.size()).map(|i| cluster.url(i).map(|url| access::address(&url).into()));
    let addresses = addresses.collect::<Result<Vec<_>, _>>()?;
    let mut holders = Holders::start(protocol, &addresses, cluster.access(), count)?;
    holders.wait_open().await?;
    tokio::time::sleep(SETTLE).await;

    let cpu_us = cluster.cpu_clock();
    let (begun, before) = (Instant::now(), cpu_us()?);
    tokio::time::sleep(IDLE_TIME).await;
    let idle_ms = (cpu_us()? - before) as f64 / 1e3 / begun.elapsed().as_secs_f64();

    let changes = CHANGES.max(DELIVERIES / count);
    let (mut latency_ms, before) = (load::histogram(), cpu_us()?);
    for _ in 0..changes {
        let time = now_us();
        match &writer {
            Some(writer) => change(writer, time).await?,
            None => _ = kv.put(put(time)).await?,
        }
        latency_ms.saturating_record(holders.wait_change(time).await?);
    }
    Ok(vec![
        (IDLE, idle_ms),
        (usage::CPU, (cpu_us()? - before) as f64 / (changes * count) as f64),
        ("p50 ms", latency_ms.value_at_quantile(0.5) as f64),
        ("max ms", latency_ms.max() as f64),
    ])
}

//! Resident memory and disk space per member with many keys, and memory per watcher with many streams.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use tokio::time::Instant;

use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::{Figures, median};
use crate::load;
use crate::rows::watching::{Stream, watch_of};

/// Puts `total` different keys.
pub async fn fill(cluster: &Cluster, total: u64) -> Result<(), BenchError> {
    put_keys(cluster, total, total, Duration::ZERO).await
}

/// Sends `total` puts for `keys` keys in turn, on average at most one in each `interval`.
async fn put_keys(
    cluster: &Cluster,
    total: u64,
    keys: u64,
    interval: Duration,
) -> Result<(), BenchError> {
    let clients: Vec<_> = cluster.connections(6).await?.into_iter().map(KvClient::new).collect();
    let begun = Instant::now();
    load::fill(128, total, move |client, n| {
        let kv = clients.get(client % clients.len()).cloned();
        async move {
            if !interval.is_zero() {
                tokio::time::sleep_until(begun + interval.mul_f64(n as f64)).await;
            }
            let mut kv = kv.ok_or_else(|| BenchError::new("no connection"))?;
            let request = pb::PutRequest {
                key: load::key(n % keys),
                value: load::value(),
                ..Default::default()
            };
            kv.put(request).await?;
            Ok(())
        }
    })
    .await
}

/// The mean over the members, in megabytes, five seconds after the last of 100,000 puts.
pub async fn keys(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    let cluster = Cluster::start(product, arguments).await?;
    fill(&cluster, 100_000).await?;
    Ok(vec![("MB", settled_megabytes(&cluster).await?)])
}

/// The means over the members with 100,000 keys, and half a minute after these were deleted and compacted.
pub async fn release(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    let cluster = Cluster::start(product, arguments).await?;
    let mut figures = vec![("MB empty", settled_megabytes(&cluster).await?)];
    fill(&cluster, 100_000).await?;
    figures.push(("MB with 100,000 keys", settled_megabytes(&cluster).await?));

    let mut kv = KvClient::new(cluster.root_access().await?.channel(&cluster.url(0)?).await?);
    let all =
        pb::DeleteRangeRequest { key: load::key(0), range_end: load::key(100_000), prev_kv: false };
    let revision =
        kv.delete_range(all).await?.into_inner().header.map_or(0, |header| header.revision);
    kv.compact(pb::CompactionRequest { revision, physical: true }).await?;

    tokio::time::sleep(Duration::from_secs(25)).await;
    figures.push(("MB after their deletion", settled_megabytes(&cluster).await?));
    Ok(figures)
}

/// The means over the members while a million keys are written one by one. The first 100,000 are written twice.
pub async fn footprint(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    let cluster = Cluster::start(product, arguments).await?;
    let mut figures = vec![("MB empty", settled_megabytes(&cluster).await?)];
    fill(&cluster, 100_000).await?;
    figures.push(("MB with 100,000 keys", settled_megabytes(&cluster).await?));
    fill(&cluster, 1_000_000).await?;
    figures.push(("MB with 1,000,000 keys", settled_megabytes(&cluster).await?));
    let disks = (0..cluster.size()).map(|i| disk_bytes(&cluster.data_dir(i)));
    let disk = disks.sum::<Result<u64, _>>()? as f64 / cluster.size() as f64;
    figures.push(("MB on disk after 1,100,000 puts", disk / 1e6));
    Ok(figures)
}

/// The means over the members while 10,000 keys are overwritten at a rate that both products keep.
pub async fn during_puts(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    const PUTS: u64 = 120_000;
    const INTERVAL: Duration = Duration::from_micros(500);
    let cluster = Cluster::start(product, arguments).await?;

    let (begun, mut resident, mut data) = (Instant::now(), vec![], vec![]);
    let mut puts = std::pin::pin!(put_keys(&cluster, PUTS, 10_000, INTERVAL));
    loop {
        if let Ok(done) = tokio::time::timeout(Duration::from_secs(1), &mut puts).await {
            break done?;
        }
        resident.push(mean_megabytes(&cluster.rss_bytes()?));
        data.push(mean_megabytes(&cluster.data_bytes()?));
    }

    Ok(vec![
        ("MB", median(&resident).unwrap_or(f64::NAN)),
        ("MB without the program", median(&data).unwrap_or(f64::NAN)),
        ("puts/s", PUTS as f64 / begun.elapsed().as_secs_f64()),
    ])
}

/// The mean resident memory of the members after five seconds.
async fn settled_megabytes(cluster: &Cluster) -> Result<f64, BenchError> {
    tokio::time::sleep(Duration::from_secs(5)).await;
    Ok(mean_megabytes(&cluster.rss_bytes()?))
}

fn mean_megabytes(bytes: &[u64]) -> f64 {
    bytes.iter().sum::<u64>() as f64 / bytes.len().max(1) as f64 / 1e6
}

/// The disk space of all files below a folder.
fn disk_bytes(folder: &Path) -> Result<u64, BenchError> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        // A member may remove a file at any time.
        let Ok(found) = entry.metadata() else { continue };
        bytes += if found.is_dir() { disk_bytes(&entry.path())? } else { found.blocks() * 512 };
    }
    Ok(bytes)
}

/// The growth of one member's memory by 5,000 watchers, in kilobytes per watcher. Each watcher has its own stream;
/// there are fifty streams per connection.
pub async fn watchers(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    const WATCHERS: usize = 5_000;
    const PER_CONNECTION: usize = 50;
    let cluster = Cluster::start(product, arguments).await?;
    fill(&cluster, 1_000).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let before = cluster.rss_bytes()?.first().copied().unwrap_or(0);
    let mut streams = vec![];
    for _ in 0..WATCHERS / PER_CONNECTION {
        let channel = cluster.connect(0).await?;
        for i in 0..PER_CONNECTION {
            let mut stream = Stream::open(channel.clone(), watch_of(load::key(i as u64))).await?;
            stream.next().await?;
            streams.push(stream);
        }
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let after = cluster.rss_bytes()?.first().copied().unwrap_or(0);
    let grown = after.saturating_sub(before) as f64 / streams.len() as f64;
    Ok(vec![("KB", grown / 1e3)])
}

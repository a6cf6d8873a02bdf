//! Many programs start at once: each connects, reads its keys, and watches them from that revision.

use std::time::Instant;

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use tokio_stream::StreamExt as _;
use tonic::Streaming;

use crate::cluster::{Cluster, Product, usage};
use crate::error::BenchError;
use crate::figures::{Figures, median};
use crate::{Arguments, load};

const PROGRAMS: usize = 1_000;
/// The number of keys that each program reads.
const KEYS: u64 = 50;
const ROUNDS: usize = 5;

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    let cluster = Cluster::start(product, arguments).await?;
    let mut kv = KvClient::new(cluster.connect(0).await?);
    for n in 0..KEYS {
        kv.put(pb::PutRequest { key: load::key(n), value: load::value(), ..Default::default() })
            .await?;
    }
    let cpu_us = cluster.cpu_clock();
    let (cpu_before, mut times_ms) = (cpu_us()?, vec![]);
    for _ in 0..ROUNDS {
        let began = Instant::now();
        let starts = (0..PROGRAMS).map(|number| start(&cluster, number));
        let _watches = futures::future::try_join_all(starts).await?;
        times_ms.push(began.elapsed().as_secs_f64() * 1000.0);
    }
    let used_us = cpu_us()?.saturating_sub(cpu_before);
    Ok(vec![
        ("ms until all have started", median(&times_ms).unwrap_or_default()),
        (usage::CPU, used_us as f64 / (ROUNDS * PROGRAMS) as f64),
    ])
}

async fn start(
    cluster: &Cluster,
    number: usize,
) -> Result<Streaming<pb::WatchResponse>, BenchError> {
    let channel = cluster.connect(number % cluster.size()).await?;
    let (key, range_end) = (load::key(0), load::key(KEYS));
    let range =
        pb::RangeRequest { key: key.clone(), range_end: range_end.clone(), ..Default::default() };
    let read = KvClient::new(channel.clone()).range(range).await?.into_inner();
    if read.kvs.len() as u64 != KEYS {
        return Err(BenchError::new("a program did not get its keys"));
    }
    let start_revision = read.header.map_or(0, |header| header.revision) + 1;
    let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(create).chain(tokio_stream::pending());
    let mut events = WatchClient::new(channel).watch(requests).await?.into_inner();
    match events.message().await? {
        Some(first) if first.created => Ok(events),
        _ => Err(BenchError::new("a watch was not created")),
    }
}

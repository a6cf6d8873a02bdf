//! The loads of a Kubernetes API server: many objects that are created, listed, replayed and deleted.
//!
//! Each load is a fixed amount of work, so that both products store the same data.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use tokio::process::Command;

use super::watching::{Stream, watch_prefix};
use crate::Arguments;
use crate::access::Channel;
use crate::cluster::{Cluster, Product, usage};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

const OBJECTS: u64 = 20_000;
const OBJECT_BYTES: usize = 2_000;
/// The size of objects with a lease. All their events are one message.
const LEASED_BYTES: usize = 200;
const PAGE_OBJECTS: u64 = 500;
/// The number of pages that are read.
const PAGES: u64 = 1_000;
/// The number of watchers that replay the history: three at a time, or one at a time in Go.
const REPLAYS: u64 = 9;
/// The number of events that the single watcher in Go replays.
const EVENTS_IN_GO: u64 = 50_000;
/// Its events are in few revisions, which is the best case for etcd: that sends 1,000 revisions at a time, and reads all later events
/// again for each of these batches.
const EVENTS_PER_REVISION: u64 = 100;

#[derive(Clone, Copy)]
pub enum Load {
    Fill,
    List,
    Pages,
    Replay,
    ReplayInGo,
    Revoke,
}

pub async fn run(
    load: Load,
    product: Product,
    arguments: &Arguments,
) -> Result<Figures, BenchError> {
    // With authentication, etcd checks all keys of a lease for each put, and so many puts time out.
    let plain = arguments.plain
        || (matches!(load, Load::Revoke) && arguments.only != Some(Product::Meridian));
    let cluster = Cluster::start(product, &Arguments { plain, ..arguments.clone() }).await?;
    let members = Members(cluster.connections(cluster.size()).await?);
    match load {
        Load::Fill => measure(&cluster, OBJECTS, members.fill(OBJECT_BYTES, 0)).await,
        Load::List => {
            members.fill(OBJECT_BYTES, 0).await?;
            measure(&cluster, PAGES, members.list(None)).await
        }
        Load::Pages => {
            members.fill(OBJECT_BYTES, 0).await?;
            let other = pb::PutRequest { key: "other".into(), ..Default::default() };
            let header = KvClient::new(members.of(0)?).put(other).await?.into_inner().header;
            measure(&cluster, PAGES, members.list(header.map(|now| now.revision - 1))).await
        }
        Load::Replay => {
            members.fill(OBJECT_BYTES, 0).await?;
            measure(&cluster, REPLAYS * OBJECTS, members.replay()).await
        }
        Load::ReplayInGo => replay_in_go(&cluster, &members).await,
        Load::Revoke => revoke(&cluster, &members).await,
    }
}

async fn replay_in_go(cluster: &Cluster, members: &Members) -> Result<Figures, BenchError> {
    let program = cluster.dir().canonicalize()?.join("replay");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/replay");
    succeed(Command::new("go").args(["-C", source, "build", "-o"]).arg(&program)).await?;
    members.fill_in_transactions().await?;

    let mut watcher = Command::new(program);
    watcher.args([cluster.url(0)?, "compare/".into(), EVENTS_IN_GO.to_string()]);
    watcher.envs(cluster.access().variables());

    // Snapshots and backups of 100 MB would count as a part of the replay.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let replays = async {
        for _ in 0..REPLAYS {
            succeed(&mut watcher).await?;
        }
        Ok(())
    };
    measure(cluster, REPLAYS * EVENTS_IN_GO, replays).await
}

async fn succeed(command: &mut Command) -> Result<(), BenchError> {
    let status = command.kill_on_drop(true).status().await?;
    let program = command.as_std().get_program().display();
    status.success().then_some(()).ok_or_else(|| BenchError::new(format!("{program}: {status}")))
}

async fn revoke(cluster: &Cluster, members: &Members) -> Result<Figures, BenchError> {
    let leader = members.of(cluster.leader().await?)?;
    let mut leases = LeaseClient::new(leader.clone());
    let id = leases.lease_grant(pb::LeaseGrantRequest { ttl: 3_600, id: 0 }).await?.into_inner().id;
    members.fill(LEASED_BYTES, id).await?;
    let watch = pb::WatchCreateRequest { prev_kv: true, ..watch_prefix(0) };
    let mut stream = Stream::open(leader, watch).await?;
    stream.next().await?;
    let revocation = async {
        leases.lease_revoke(pb::LeaseRevokeRequest { id }).await?;
        receive(stream, true).await
    };
    measure(cluster, OBJECTS, revocation).await
}

async fn measure(
    cluster: &Cluster,
    operations: u64,
    work: impl Future<Output = Result<(), BenchError>>,
) -> Result<Figures, BenchError> {
    // The members write their stores in the background.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let cpu_us = cluster.cpu_clock();
    let (before_us, begun) = (cpu_us()?, Instant::now());
    work.await?;
    Ok(vec![
        ("op/s", operations as f64 / begun.elapsed().as_secs_f64()),
        (usage::CPU, cpu_us()?.saturating_sub(before_us) as f64 / operations as f64),
    ])
}

/// Waits until a watcher has the new or the previous value of every object.
async fn receive(mut stream: Stream, is_previous: bool) -> Result<(), BenchError> {
    let mut received = 0;
    while received < OBJECTS {
        let answer = tokio::time::timeout(Duration::from_secs(60), stream.next()).await;
        let answer = answer.map_err(|_| BenchError::new("events are missing after a minute"))??;
        let events = answer.events.into_iter();
        let versions =
            events.filter_map(|event| if is_previous { event.prev_kv } else { event.kv });
        received += versions.filter(|kv| !kv.value.is_empty()).count() as u64;
    }
    Ok(())
}

/// A connection to each member.
#[derive(Clone)]
struct Members(Vec<Channel>);

impl Members {
    fn of(&self, client: usize) -> Result<Channel, BenchError> {
        self.0.iter().cycle().nth(client).cloned().ok_or_else(|| BenchError::new("no connection"))
    }

    async fn fill(&self, bytes: usize, lease: i64) -> Result<(), BenchError> {
        let members = self.clone();
        load::fill(64, OBJECTS, move |client, n| {
            let (member, key, value) = (members.of(client), load::key(n), load::value_of(bytes));
            async move {
                let put = pb::PutRequest { key, value, lease, ..Default::default() };
                KvClient::new(member?).put(put).await?;
                Ok(())
            }
        })
        .await
    }

    async fn fill_in_transactions(&self) -> Result<(), BenchError> {
        let mut kv = KvClient::new(self.of(0)?);
        for first in (0..EVENTS_IN_GO).step_by(EVENTS_PER_REVISION as usize) {
            let puts = (first..first + EVENTS_PER_REVISION).map(|n| {
                let (key, value) = (load::key(n), load::value_of(OBJECT_BYTES));
                let put = pb::PutRequest { key, value, ..Default::default() };
                pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
            });
            kv.txn(pb::TxnRequest { success: puts.collect(), ..Default::default() }).await?;
        }
        Ok(())
    }

    /// Reads ranges of one page. With a revision, each range has all later objects, and a limit ends the page.
    async fn list(&self, revision: Option<i64>) -> Result<(), BenchError> {
        let members = self.clone();
        load::fill(8, PAGES, move |client, page| {
            let (member, first) = (members.of(client), page * PAGE_OBJECTS % OBJECTS);
            let request = pb::RangeRequest {
                key: load::key(first),
                range_end: load::key(revision.map_or(first + PAGE_OBJECTS, |_| OBJECTS)),
                limit: PAGE_OBJECTS as i64,
                revision: revision.unwrap_or_default(),
                ..Default::default()
            };
            async move {
                let page = KvClient::new(member?).range(request).await?.into_inner();
                if page.kvs.len() as u64 != PAGE_OBJECTS {
                    return Err(BenchError::new("a page is incomplete"));
                }
                Ok(())
            }
        })
        .await
    }

    async fn replay(&self) -> Result<(), BenchError> {
        let members = self.clone();
        load::fill(self.0.len(), REPLAYS, move |client, _| {
            let member = members.of(client);
            async move { receive(Stream::open(member?, watch_prefix(1)).await?, false).await }
        })
        .await
    }
}

//! Operations per second, latency, and the servers' CPU time per operation.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use meridian_proto::etcdserverpb::request_op::Request;

use crate::Arguments;
use crate::access::Access;
use crate::cluster::{Cluster, Product, usage};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::floor::Floor;
use crate::wire::{Connection, PreparedCall};
use crate::{load, process};

/// The number of different keys.
const KEYS: u64 = 10_000;
/// The number of keys in a page of a list.
const PAGE_KEYS: usize = 500;
/// The length of large values, and the number of their keys.
const LARGE_BYTES: usize = 100_000;
const LARGE_KEYS: u64 = 200;
/// The maximum number of connections, shared by the clients.
const CONNECTIONS_MAX: usize = 8;

/// The type of load.
#[derive(Clone, Copy)]
pub struct Load {
    clients: usize,
    operation: Operation,
}

#[derive(Clone, Copy)]
enum Operation {
    Put,
    Get {
        serializable: bool,
    },
    Txn,
    /// All keys, in pages.
    List,
    /// A version that has been replaced.
    OldGet,
    LargePut,
    /// Grant, put, renewal and revocation.
    Lease,
}

impl Load {
    pub const LISTS: Self = Self { clients: 8, operation: Operation::List };
    pub const OLD_GETS: Self = Self { clients: 64, operation: Operation::OldGet };
    pub const LARGE_PUTS: Self = Self { clients: 16, operation: Operation::LargePut };
    pub const LEASES: Self = Self { clients: 64, operation: Operation::Lease };

    pub const fn put(clients: usize) -> Self {
        Self { clients, operation: Operation::Put }
    }

    pub const fn get(clients: usize, serializable: bool) -> Self {
        Self { clients, operation: Operation::Get { serializable } }
    }

    pub const fn txn(clients: usize) -> Self {
        Self { clients, operation: Operation::Txn }
    }

    pub fn is_put(self) -> bool {
        matches!(self.operation, Operation::Put | Operation::LargePut)
    }
}

pub async fn run(
    load: Load,
    product: Product,
    arguments: &Arguments,
) -> Result<Figures, BenchError> {
    let cluster = Cluster::start(product, arguments).await?;
    on_cluster(&cluster, load, arguments.seconds()).await
}

/// Runs the load on a running cluster.
pub async fn on_cluster(
    cluster: &Cluster,
    load: Load,
    seconds: Duration,
) -> Result<Figures, BenchError> {
    let members = if load.clients == 1 {
        vec![cluster.leader().await?]
    } else {
        (0..load.clients.min(CONNECTIONS_MAX)).map(|i| i % cluster.size()).collect()
    };
    let urls: Vec<String> =
        members.into_iter().map(|i| cluster.url(i)).collect::<Result<_, _>>()?;
    let (cpu_us, switches) = (cluster.cpu_clock(), cluster.switch_clock());
    let used = move || Ok([cpu_us()?, switches()?]);
    let access = cluster.access().clone();
    load::on_one_thread(move || generate(load, urls, access, used, seconds)).await
}

/// Runs a load of puts on the floor.
pub async fn on_floor(load: Load, arguments: &Arguments) -> Result<Figures, BenchError> {
    let floor = Floor::start(arguments).await?;
    let urls = vec![floor.url.clone(); load.clients.min(CONNECTIONS_MAX)];
    let (pid, access, seconds) = (floor.pid()?, floor.access.clone(), arguments.seconds());
    let used = move || Ok([process::cpu_us(pid)?, process::switches(pid)?]);
    let measured = load::on_one_thread(move || generate(load, urls, access, used, seconds)).await;
    measured.map_err(|error| floor.explain(&error))
}

/// Runs the load; `used` returns the CPU time of the members so far, in microseconds, and their task switches.
async fn generate(
    load: Load,
    urls: Vec<String>,
    access: Access,
    used: impl Fn() -> Result<[u64; 2], BenchError>,
    seconds: Duration,
) -> Result<Figures, BenchError> {
    let mut clients = vec![];
    for url in urls {
        clients.push(Client::connect(&url, &access).await?);
    }
    let clients = Arc::new(clients);
    let pick = |clients: &Arc<Vec<Client>>, client: usize| {
        let client = clients.get(client % clients.len().max(1)).cloned();
        client.ok_or_else(|| BenchError::new("no connection"))
    };
    let versions = match load.operation {
        Operation::Put | Operation::LargePut | Operation::Lease => 0,
        Operation::Get { .. } | Operation::Txn | Operation::List => 1,
        Operation::OldGet => 3,
    };
    let mut first_versions = 0;
    for version in 0..versions {
        let writers = clients.clone();
        load::fill(64, KEYS, move |client, n| {
            let client = pick(&writers, client);
            async move { client?.put(load::key(n)).await }
        })
        .await?;
        // A serializable read could miss the last keys on a member that has not applied them yet.
        for client in clients.iter() {
            client.get(load::key(0), false).await?;
        }
        if version == 0 {
            first_versions = pick(&clients, 0)?.revision().await?;
        }
    }
    let mut used_before = Ok([0; 2]);
    let measured = load::run(
        load.clients,
        Duration::from_secs(2),
        seconds,
        || used_before = used(),
        move |client, _| {
            let client = pick(&clients, client);
            let key = load::random_key(KEYS);
            async move {
                match load.operation {
                    Operation::Put => client?.put(key).await,
                    Operation::Get { serializable } => client?.get(key, serializable).await,
                    Operation::Txn => client?.txn(key).await,
                    Operation::List => client?.list().await,
                    Operation::OldGet => client?.get_first_version(key, first_versions).await,
                    Operation::LargePut => client?.put_large().await,
                    Operation::Lease => client?.use_lease(key).await,
                }
            }
        },
    )
    .await?;
    let ([cpu_us, switches], [cpu_before, switches_before]) = (used()?, used_before?);
    let latency_ms = |quantile| measured.latency_us.value_at_quantile(quantile) as f64 / 1000.0;
    let per_operation = |us: u64| us as f64 / measured.operations.max(1) as f64;
    Ok(vec![
        ("op/s", measured.per_second),
        ("p50 ms", latency_ms(0.5)),
        ("p99 ms", latency_ms(0.99)),
        (usage::CPU, per_operation(cpu_us.saturating_sub(cpu_before))),
        ("server task switches/op", per_operation(switches.saturating_sub(switches_before))),
        ("generator CPU us/op", per_operation(measured.cpu_us)),
    ])
}

/// The prepared calls on one connection.
#[derive(Clone)]
struct Client {
    put: PreparedCall,
    range: PreparedCall,
    txn: PreparedCall,
    grant: PreparedCall,
    renew: PreparedCall,
    revoke: PreparedCall,
}

impl Client {
    async fn connect(url: &str, access: &Access) -> Result<Self, BenchError> {
        let wire = Connection::connect(url, access).await?;
        Ok(Self {
            put: wire.calls("/etcdserverpb.KV/Put")?,
            range: wire.calls("/etcdserverpb.KV/Range")?,
            txn: wire.calls("/etcdserverpb.KV/Txn")?,
            grant: wire.calls("/etcdserverpb.Lease/LeaseGrant")?,
            renew: wire.calls("/etcdserverpb.Lease/LeaseKeepAlive")?,
            revoke: wire.calls("/etcdserverpb.Lease/LeaseRevoke")?,
        })
    }

    async fn put(&self, key: Bytes) -> Result<(), BenchError> {
        let reply: pb::PutResponse = self.put.call(&put(key)).await?;
        if reply.header.is_none_or(|header| header.revision < 2) {
            return Err(BenchError::new("a put without a revision"));
        }
        Ok(())
    }

    async fn get(&self, key: Bytes, serializable: bool) -> Result<(), BenchError> {
        let request = pb::RangeRequest { key, serializable, ..Default::default() };
        let reply: pb::RangeResponse = self.range.call(&request).await?;
        match reply.kvs.as_slice() {
            [kv] if kv.key == request.key && kv.value.len() == load::VALUE_BYTES => Ok(()),
            _ => Err(BenchError::new("an existing key was not found")),
        }
    }

    async fn revision(&self) -> Result<i64, BenchError> {
        let request = pb::RangeRequest { key: load::key(0), ..Default::default() };
        let reply: pb::RangeResponse = self.range.call(&request).await?;
        let revision = reply.header.map(|header| header.revision);
        revision.ok_or_else(|| BenchError::new("a get without a revision"))
    }

    async fn get_first_version(&self, key: Bytes, revision: i64) -> Result<(), BenchError> {
        let request = pb::RangeRequest { key, revision, ..Default::default() };
        let reply: pb::RangeResponse = self.range.call(&request).await?;
        match reply.kvs.as_slice() {
            [kv] if kv.key == request.key && kv.version == 1 => Ok(()),
            _ => Err(BenchError::new("an old version was not found")),
        }
    }

    /// Reads all pages at the revision of the first one, as Kubernetes does.
    async fn list(&self) -> Result<(), BenchError> {
        let (range_end, limit) = (load::key(KEYS), PAGE_KEYS as i64);
        let mut request = pb::RangeRequest { range_end, limit, ..Default::default() };
        for first in (0..KEYS).step_by(PAGE_KEYS) {
            request.key = load::key(first);
            let reply: pb::RangeResponse = self.range.call(&request).await?;
            if reply.kvs.len() != PAGE_KEYS {
                return Err(BenchError::new("a page is incomplete"));
            }
            if request.revision == 0 {
                request.revision = reply.header.map_or(0, |header| header.revision);
            }
        }
        Ok(())
    }

    async fn put_large(&self) -> Result<(), BenchError> {
        let (key, value) = (load::random_key(LARGE_KEYS), load::value_of(LARGE_BYTES));
        let request = pb::PutRequest { key, value, ..Default::default() };
        self.put.call::<pb::PutResponse>(&request).await.map(drop)
    }

    async fn use_lease(&self, key: Bytes) -> Result<(), BenchError> {
        let grant = pb::LeaseGrantRequest { ttl: 60, id: 0 };
        let pb::LeaseGrantResponse { id, .. } = self.grant.call(&grant).await?;
        self.put.call::<pb::PutResponse>(&pb::PutRequest { lease: id, ..put(key) }).await?;
        let renewed: pb::LeaseKeepAliveResponse =
            self.renew.call(&pb::LeaseKeepAliveRequest { id }).await?;
        if renewed.ttl <= 0 {
            return Err(BenchError::new("a lease was not renewed"));
        }
        self.revoke.call::<pb::LeaseRevokeResponse>(&pb::LeaseRevokeRequest { id }).await.map(drop)
    }

    async fn txn(&self, key: Bytes) -> Result<(), BenchError> {
        let compare = pb::Compare {
            result: CompareResult::Greater.into(),
            target: CompareTarget::Version.into(),
            key: key.clone(),
            target_union: Some(TargetUnion::Version(0)),
            ..Default::default()
        };
        let request = pb::TxnRequest {
            compare: vec![compare],
            success: vec![pb::RequestOp { request: Some(Request::RequestPut(put(key))) }],
            failure: vec![],
        };
        let reply: pb::TxnResponse = self.txn.call(&request).await?;
        if !reply.succeeded {
            return Err(BenchError::new("a true comparison failed"));
        }
        Ok(())
    }
}

fn put(key: Bytes) -> pb::PutRequest {
    pb::PutRequest { key, value: load::value(), ..Default::default() }
}

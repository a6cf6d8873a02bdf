//! Leases that are granted, attached to a key, renewed for a while, and then left to expire.

use std::time::Duration;

use bytes::Bytes;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tonic::transport::Channel;

use crate::cluster::endpoints::Endpoints;
use crate::history::{LeaseRecord, Time};
use crate::workload::Shared;

/// The prefix of keys with a lease.
pub const LEASE_PREFIX: &str = "chaos/lease/";
const TTL_SECONDS: i64 = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Holds one lease after another until the run ends.
pub async fn hold_leases(shared: Shared, number: usize) {
    let mut random = StdRng::seed_from_u64(shared.seed ^ 0x1ea5e ^ ((number as u64) << 32));
    let mut n = 0;
    while !shared.is_done() {
        n += 1;
        let member = number + n;
        let Ok(channel) = shared.endpoints.connect(member % shared.endpoints.len()).await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let key = Bytes::from(format!("{LEASE_PREFIX}{number}-{n}"));
        let renewals = random.random_range(0..8);
        if let Some(lease) = hold_lease(&shared, &channel, key, member, renewals).await {
            shared.history.record(|log| log.leases.push(lease));
        }
    }
}

/// Grants a lease, attaches a key and renews the lease. `None` if the grant or the write fails.
async fn hold_lease(
    shared: &Shared,
    channel: &Channel,
    key: Bytes,
    mut member: usize,
    renewals: usize,
) -> Option<LeaseRecord> {
    let mut lease = LeaseClient::new(channel.clone());
    let mut renewed = shared.history.now();
    let grant = lease.lease_grant(pb::LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 });
    let grant = tokio::time::timeout(REQUEST_TIMEOUT, grant).await.ok()?.ok()?.into_inner();
    let ttl = Duration::from_secs(grant.ttl.max(0) as u64);
    let put = pb::PutRequest { key: key.clone(), lease: grant.id, ..Default::default() };
    let mut kv = KvClient::new(channel.clone());
    tokio::time::timeout(REQUEST_TIMEOUT, kv.put(put)).await.ok()?.ok()?;
    let mut expired = None;
    for _ in 0..renewals {
        tokio::time::sleep(ttl / 3).await;
        let sent = shared.history.now();
        match renew(&shared.endpoints, member, grant.id).await {
            Some(0) => {
                expired = Some(shared.history.now());
                break;
            }
            Some(_) => renewed = sent,
            None => member += 1,
        }
        if shared.is_done() {
            break;
        }
    }
    Some(LeaseRecord { key, ttl: nanoseconds(ttl), renewed, expired, attached_revision: 0 })
}

/// Renews a lease once on a new stream. Returns the granted time to live, zero if the lease has expired, or `None`
/// without a response.
async fn renew(endpoints: &Endpoints, member: usize, id: i64) -> Option<i64> {
    let renewal = async {
        let channel = endpoints.connect(member % endpoints.len()).await.ok()?;
        let request = tokio_stream::once(pb::LeaseKeepAliveRequest { id });
        let response = LeaseClient::new(channel).lease_keep_alive(request).await.ok()?;
        Some(response.into_inner().message().await.ok()??.ttl)
    };
    tokio::time::timeout(Duration::from_secs(1), renewal).await.ok().flatten()
}

fn nanoseconds(duration: Duration) -> Time {
    duration.as_nanos() as Time
}

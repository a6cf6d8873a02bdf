//! Clients that hold leases. Each lease has one key. The invariant `leases` checks that the key exists at least for the
//! lease's time to live.
//!
//! ```text
//!   renewed         granted, renewed for a while, then expires
//!   granted again   revoked shortly before it expires, and granted again with the same id
//!   key moved       its key was attached to another lease before, which expires in the meantime
//!   renewed late    has several checkpoints, is renewed once, and expires, possibly under the next leader
//! ```

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::command::Applied;
use meridian_domain::intent::Intent;
use meridian_domain::kv::Put;
use meridian_simulated::random::SeededRng;
use meridian_simulated::world;
use tokio::time::Instant;

use super::client::{Client, put, run_request};
use super::member::ServingMember;
use super::record::{Record, TENANTS};
use super::requests::{self, key};
use crate::history::LeaseRecord;

/// The minimum time to live, in seconds. Most leases have at most twice this value.
const TTL_SECONDS: u64 = 2;
/// The maximum time to live, in seconds.
pub const TTL_SECONDS_MAX: u64 = 8;
/// The timeout of a renewal.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(1);
/// This bit is set in the id of the first lease of a key that moves to a second one.
const FIRST_LEASE_BIT: i64 = 1 << 48;

/// Holds one lease after another until the run is done.
pub async fn run(record: Arc<Record>, client: Client, mut rng: SeededRng) {
    // The same lease ids are used in every tenant, because leases of different tenants are independent.
    let holder = client.number / TENANTS.len();
    let mut n = (holder as i64 + 1) << 32;
    while !record.is_done() {
        n += 1;
        if let Some(lease) = hold_lease(&record, client, &mut rng, n).await {
            record.count("leases");
            record.update_log(client.tenant, |log| log.leases.push(lease));
        }
        tokio::time::sleep(Duration::from_millis(rng.below(300))).await;
    }
}

/// Holds one lease. Returns `None` if a request failed or was not answered: then the expected state is unknown.
async fn hold_lease(
    record: &Record,
    client: Client,
    rng: &mut SeededRng,
    id: i64,
) -> Option<LeaseRecord> {
    let serving = record.serving(rng.below(64) as usize)?;
    let mut holder = LeaseHolder { record, client, serving, rng };
    match holder.rng.below(6) {
        0 => holder.grant_again(id).await,
        1 => holder.move_key(id).await,
        2 => holder.renew_late(id).await,
        _ => {
            let mut lease = holder.grant(id, TTL_SECONDS, 2 * TTL_SECONDS).await?;
            holder.attach(&mut lease, id).await?;
            holder.keep_alive(id, &mut lease).await;
            Some(lease)
        }
    }
}

struct LeaseHolder<'h> {
    record: &'h Record,
    client: Client,
    serving: ServingMember,
    rng: &'h mut SeededRng,
}

impl LeaseHolder<'_> {
    /// Revokes a lease after most of its time to live, and grants it again. The new lease must have its full time to
    /// live.
    async fn grant_again(&mut self, id: i64) -> Option<LeaseRecord> {
        let first = self.grant(id, TTL_SECONDS, 2 * TTL_SECONDS).await?;
        self.wait_part_of_ttl(&first, 50, 90).await;
        self.write(Intent::LeaseRevoke { id }).await?;
        let mut lease = self.grant(id, TTL_SECONDS, 2 * TTL_SECONDS).await?;
        self.attach(&mut lease, id).await?;
        self.record.count("leases granted again");
        if self.rng.below(2) == 0 {
            self.keep_alive(id, &mut lease).await;
        }
        Some(lease)
    }

    /// Moves a key from one lease to another. The key must still exist after the first lease has expired.
    async fn move_key(&mut self, id: i64) -> Option<LeaseRecord> {
        let first_id = id | FIRST_LEASE_BIT;
        let mut first = self.grant(first_id, TTL_SECONDS, TTL_SECONDS).await?;
        self.attach(&mut first, first_id).await?;
        let mut lease = self.grant(id, 2 * TTL_SECONDS, 3 * TTL_SECONDS).await?;
        lease.key = first.key;
        self.attach(&mut lease, id).await?;
        self.record.count("keys moved to another lease");
        self.keep_alive(id, &mut lease).await;
        Some(lease)
    }

    /// Renews a lease once, after checkpoints have recorded a short remaining time.
    async fn renew_late(&mut self, id: i64) -> Option<LeaseRecord> {
        let mut lease = self.grant(id, TTL_SECONDS_MAX - 2, TTL_SECONDS_MAX).await?;
        self.attach(&mut lease, id).await?;
        self.wait_part_of_ttl(&lease, 50, 80).await;
        self.renew(id, &mut lease).await;
        self.record.count("leases renewed late");
        Some(lease)
    }

    async fn grant(&mut self, id: i64, seconds_min: u64, seconds_max: u64) -> Option<LeaseRecord> {
        let renewed = world::current().now();
        let ttl_seconds = self.rng.between(seconds_min, seconds_max);
        let grant = Intent::LeaseGrant {
            id,
            ttl_seconds: ttl_seconds as i64,
            ttl_seconds_min: TTL_SECONDS as i64,
        };
        self.write(grant).await?;
        Some(LeaseRecord {
            key: key(&format!("l/{id}")),
            ttl: Duration::from_secs(ttl_seconds).as_nanos() as u64,
            renewed,
            expired: None,
            attached_revision: 0,
        })
    }

    async fn attach(&mut self, lease: &mut LeaseRecord, id: i64) -> Option<()> {
        let attach = Put { lease: Some(id), ..put(&lease.key, &Bytes::new()) };
        lease.attached_revision = self.write(Intent::Put(attach)).await?.revision;
        Some(())
    }

    async fn write(&mut self, intent: Intent) -> Option<Applied> {
        let tenant = self.client.tenant_name();
        let write = requests::write(self.serving.clone(), tenant, intent, None);
        run_request(&self.serving, self.rng, write).await
    }

    /// Waits for a random part of a lease's time to live, between two limits in percent.
    async fn wait_part_of_ttl(&mut self, lease: &LeaseRecord, percent_min: u64, percent_max: u64) {
        let percent = self.rng.between(percent_min, percent_max);
        tokio::time::sleep(Duration::from_nanos(lease.ttl / 100 * percent)).await;
    }

    /// Renews a lease several times.
    async fn keep_alive(&mut self, id: i64, lease: &mut LeaseRecord) {
        for _ in 0..self.rng.below(8) {
            tokio::time::sleep(Duration::from_nanos(lease.ttl / 3)).await;
            if self.record.is_done() || lease.expired.is_some() {
                return;
            }
            self.renew(id, lease).await;
        }
    }

    /// Renews a lease through the member that is the leader. If no member answers, the lease record does not change.
    async fn renew(&self, id: i64, lease: &mut LeaseRecord) {
        let sent = world::current().now();
        for serving in self.record.serving_members() {
            let Some(tenant) = serving.store.tenant_named(self.client.tenant_name()) else {
                continue;
            };
            let lessor = Arc::clone(&serving.lessor);
            let deadline = Instant::now() + RENEWAL_TIMEOUT;
            let renewal = async move {
                lessor.renew(&tenant, &[id], deadline).await.map(|mut all| all.pop().flatten())
            };
            let renewal = serving.host.spawn(renewal);
            match tokio::time::timeout(RENEWAL_TIMEOUT, renewal).await {
                Ok(Ok(Ok(Some(_)))) => lease.renewed = sent,
                Ok(Ok(Ok(None))) => lease.expired = Some(world::current().now()),
                _ => continue,
            }
            return;
        }
    }
}

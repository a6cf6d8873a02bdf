//! The lessor: renews and expires leases on the leader.
//!
//! Leases are replicated, but their deadlines are not. The leader keeps a deadline per lease on its monotonic clock,
//! renews it without the log, and expires leases with a write like any other.
//!
//! ```text
//!   becomes leader    -> read barrier -> every deadline = now + election timeout + time left at the last checkpoint
//!   keep-alive        -> deadline = now + granted TTL      (only while a quorum confirms this leader; once for a batch)
//!   deadline passed   -> LeaseExpire{term} through the log; apply ignores the proposal of an earlier leader
//! ```
//!
//! Invariants:
//!
//! - A lease never expires early. A new leader is elected only after an election timeout without contact to the old
//!   leader, or after a transfer of leadership. It adds an election timeout to every lease, which covers the last
//!   renewals of the old leader. The first renewal after a checkpoint clears the checkpoint through the log before it
//!   is answered.
//! - A sweep finds new leases, so a lease may expire late by at most one sweep.
//! - While the cluster is muted ([`meridian_store::epoch`]), no lease expires. When it is activated, all leases get new
//!   deadlines, as from a new leader.
//! - A deadline belongs to one grant ([`Grant`]). A lease that is revoked and granted again with the same id gets a new
//!   deadline, whether or not a sweep ran in between.
//!
//! Known limitation: the log identifies leases by id only. If a lease is revoked and granted again with the same id
//! while the leader proposes to expire the first grant, the second grant ends as well, as in etcd.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{join_all, try_join_all};
use meridian_raft::runtime::watch;
use meridian_raft::{Delay, Unavailable};
use meridian_storage::mutant;
use meridian_storage::mvcc::lease::Lease;
use meridian_storage::store::Tenant;
use meridian_store::intent::Intent;
use meridian_store::kv::LeaseId;
use meridian_store::name::TenantId;
use meridian_store::view::ClusterView;
use parking_lot::Mutex;
use prometheus::{IntCounter, register_int_counter};
use tokio::sync::RwLock;
use tokio::time::Instant;

use crate::deadlines::{Deadlines, Grant, LeaseKey};
use crate::jobs::Job;
use crate::member::{Context, LocalMember};
use crate::metric;

const JOB: Job = Job::new(
    "leases",
    "expired leases and their keys are not removed",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(1));

const CHECKPOINTS: Job = Job::new(
    "lease-checkpoints",
    "a new leader would extend long leases",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(12));

/// The minimum interval of sweeps, which find new and revoked leases.
const SWEEP_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// Sweeps take at most one part in so many of the time, for any number of leases.
const SWEEP_SHARE: u32 = 20;
/// The minimum interval of the checks for expired leases, so that failing proposals do not cause a busy loop.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Polling interval of a renewal that waits until an expired lease is removed.
const EXPIRY_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of expirations at the same time. Limited so that they do not delay client requests, but enough for 2,500 per
/// second between members that are 100 ms apart.
const EXPIRIES_AT_ONCE: usize = 256;
/// Maximum number of expirations per round.
const EXPIRIES_PER_SWEEP: usize = 1_000;
/// The interval of checkpoints. A checkpoint replicates the remaining time of leases that last longer than one
/// interval, so that a new leader does not restart them with the full TTL.
pub const CHECKPOINT_EVERY: Duration = Duration::from_secs(300);
/// A new leader writes its first checkpoint after this part of the interval. Otherwise, elections in
/// every interval would keep an abandoned lease at its full TTL for ever.
const FIRST_CHECKPOINT_PART: u32 = 10;
/// Maximum number of leases in one write of a checkpoint.
const CHECKPOINT_LEASES_MAX: usize = 1_000;
/// Maximum number of these writes at the same time. Renewals wait for one such group, and not for the whole checkpoint.
const CHECKPOINT_WRITES_AT_ONCE: usize = 16;

metric!(EXPIRED: IntCounter = register_int_counter!(
    "etcd_debugging_server_lease_expired_total",
    "Expired leases."
));
metric!(RENEWED: IntCounter = register_int_counter!(
    "etcd_debugging_lease_renewed_total",
    "Lease renewals answered by the leader."
));

/// The remaining time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemainingTime {
    /// Remaining seconds, truncated; zero if the lease has expired.
    pub remaining_seconds: i64,
    /// The granted TTL in seconds.
    pub granted_seconds: i64,
}

/// The lessor of this member. It only works while this member is the leader.
pub struct Lessor<M> {
    member: Arc<M>,
    deadlines: Mutex<Deadlines>,
    /// The term in which this member is the lessor; zero if it is not.
    term: watch::Sender<u64>,
    /// Locked for writing during a checkpoint, so that no renewal happens between reading the remaining time of a lease
    /// and replicating it.
    checkpoint_lock: RwLock<()>,
    checkpoint_every: Duration,
}

impl<M: LocalMember> Lessor<M> {
    /// A lessor that [`Lessor::run`] starts. Production uses [`CHECKPOINT_EVERY`] for `checkpoint_every`.
    pub fn new(member: Arc<M>, checkpoint_every: Duration) -> Arc<Self> {
        let (term, _) = watch::channel(0);
        let (deadlines, checkpoint_lock) = (Mutex::default(), RwLock::default());
        Arc::new(Self { member, deadlines, term, checkpoint_lock, checkpoint_every })
    }

    /// Renews leases together, with one confirmation by a quorum for all of them. Fails with `M::not_lessor` unless this
    /// member is the leader. Returns the granted TTL of each lease in seconds, or `None` if it does not exist. If a lease has
    /// expired, this waits until it is removed.
    pub async fn renew(
        &self,
        tenant: &Arc<Tenant>,
        ids: &[LeaseId],
        deadline: Instant,
    ) -> Result<Vec<Option<i64>>, M::Error> {
        let mut renewed = HashMap::with_capacity(ids.len());
        let mut open = ids.to_vec();
        loop {
            self.wait_until_lessor(deadline).await?;
            let term = *self.term.borrow();
            renewed.extend(self.renew_unless_expired(tenant, &open, deadline).await?);
            self.confirm(term, deadline).await?;
            // The barrier also confirms that a lease is missing. One that exists has expired, or its grant was not applied before.
            open.retain(|id| !renewed.contains_key(id) && granted(tenant, *id).is_some());
            if open.is_empty() {
                return Ok(ids.iter().map(|id| renewed.get(id).copied()).collect());
            }
            if Instant::now() >= deadline {
                return Err(Unavailable::TimedOut(Delay::Plain).into());
            }
            tokio::time::sleep(EXPIRY_POLL_INTERVAL).await;
        }
    }

    /// Confirms with a quorum that this member was still the leader when it renewed a lease. Then a later leader sets
    /// its deadlines after the renewal. A clock is not enough: a machine that was suspended or had a blocked disk does
    /// not know for how long.
    async fn confirm(&self, term: u64, deadline: Instant) -> Result<(), M::Error> {
        if mutant::is_on("leader-needs-no-quorum") {
            return Ok(());
        }
        self.member.replica().read_barrier(deadline).await?;
        if self.member.leadership() == (true, term) { Ok(()) } else { Err(M::not_lessor()) }
    }

    /// Renews those of the leases that exist and have not expired. Returns them with their TTL.
    async fn renew_unless_expired(
        &self,
        tenant: &Tenant,
        ids: &[LeaseId],
        deadline: Instant,
    ) -> Result<Vec<(LeaseId, i64)>, M::Error> {
        let _no_checkpoint = self.checkpoint_lock.read().await;
        // Read after taking the lock, because a checkpoint may have been replicated while this waited.
        let mut leases: Vec<LeaseState> =
            ids.iter().filter_map(|id| granted(tenant, *id)).collect();
        drop_expired(&mut leases, &self.deadlines.lock(), Instant::now());
        let with_checkpoint = leases.iter().filter(|lease| lease.checkpoint_seconds > 0);
        let with_checkpoint: Vec<LeaseId> =
            with_checkpoint.map(|lease| lease.grant.lease.1).collect();
        let parts = with_checkpoint.chunks(CHECKPOINT_LEASES_MAX);
        try_join_all(parts.map(|part| self.clear_checkpoints(tenant.id(), part, deadline))).await?;

        let mut deadlines = self.deadlines.lock();
        let now = Instant::now();
        drop_expired(&mut leases, &deadlines, now);
        if !mutant::is_on("renewal-not-kept") {
            for lease in &leases {
                deadlines.set(lease.grant, now + seconds(lease.ttl_seconds));
            }
        }
        RENEWED.inc_by(leases.len() as u64);
        Ok(leases.iter().map(|lease| (lease.grant.lease.1, lease.ttl_seconds)).collect())
    }

    /// Clears the remaining time of leases in the replicated state, which a checkpoint has set.
    async fn clear_checkpoints(
        &self,
        tenant: TenantId,
        ids: &[LeaseId],
        deadline: Instant,
    ) -> Result<(), M::Error> {
        if mutant::is_on("checkpoint-not-cleared") {
            return Ok(());
        }
        let Some(mut ctx) = self.system_context(tenant) else {
            return Ok(());
        };
        ctx.deadline = deadline;
        let term = *self.term.borrow();
        let remaining = ids.iter().map(|id| (*id, 0)).collect();
        let intent = Intent::LeaseCheckpoint { remaining, term };
        match self.member.write(&ctx, intent).await {
            Ok(_) => Ok(()),
            // The term has ended, so this member is no longer the lessor.
            Err(error) if M::is_contended(&error) => Err(M::not_lessor()),
            Err(error) => Err(error),
        }
    }

    /// The remaining time of a lease. Fails with `M::not_lessor` unless this member is the leader.
    pub async fn remaining_time(
        &self,
        tenant: &Arc<Tenant>,
        id: LeaseId,
        deadline: Instant,
    ) -> Result<Option<RemainingTime>, M::Error> {
        self.wait_until_lessor(deadline).await?;
        let Some(lease) = self.find(tenant, id, deadline).await? else {
            return Ok(None);
        };
        let granted_seconds = lease.ttl_seconds;
        let known = {
            let deadlines = self.deadlines.lock();
            deadlines.get(lease.grant).filter(|_| !deadlines.is_paused())
        };
        let left_seconds = known.map_or(granted_seconds, |deadline| {
            deadline.saturating_duration_since(Instant::now()).as_secs() as i64
        });
        Ok(Some(RemainingTime {
            remaining_seconds: left_seconds.min(granted_seconds),
            granted_seconds,
        }))
    }

    /// Sorts leases of a tenant by remaining time, and those with the same time by their grant. If the deadline is not
    /// known here, because the lease is new or another member is the leader, the full TTL counts.
    pub fn by_time_left(&self, tenant: &Tenant, ids: &mut [LeaseId]) {
        let now = Instant::now();
        let deadlines = self.deadlines.lock();
        ids.sort_by_cached_key(|id| {
            granted(tenant, *id).map(|lease| {
                let deadline = deadlines.get(lease.grant);
                let deadline = deadline.unwrap_or_else(|| now + seconds(lease.ttl_seconds));
                (deadline, lease.grant.at, *id)
            })
        });
    }

    /// Finds a lease. If it is missing here, a read barrier confirms that: the grant may not be applied on this member
    /// yet.
    async fn find(
        &self,
        tenant: &Arc<Tenant>,
        id: LeaseId,
        deadline: Instant,
    ) -> Result<Option<LeaseState>, M::Error> {
        if let Some(lease) = granted(tenant, id) {
            return Ok(Some(lease));
        }
        self.member.replica().read_barrier(deadline).await?;
        Ok(granted(tenant, id))
    }

    /// Waits until this member is the lessor. Fails if it is not the leader.
    async fn wait_until_lessor(&self, deadline: Instant) -> Result<(), M::Error> {
        let mut term = self.term.subscribe();
        loop {
            let (is_leader, now) = self.member.leadership();
            if !is_leader {
                return Err(M::not_lessor());
            }
            if *term.borrow_and_update() == now {
                return Ok(());
            }
            if tokio::time::timeout_at(deadline, term.changed()).await.is_err() {
                return Err(M::not_lessor());
            }
        }
    }

    /// Runs until the task is aborted. Follows changes of leadership and expires leases.
    pub async fn run(self: Arc<Self>) {
        let mut leadership = self.member.replica().watch_state();
        let mut next_sweep = Instant::now();
        let mut next_checkpoint = next_sweep;
        loop {
            leadership.mark_unchanged();
            let (is_leader, term) = self.member.leadership();
            let lessor_of = *self.term.borrow();
            if !is_leader {
                if lessor_of != 0 {
                    self.term.send_replace(0);
                    *self.deadlines.lock() = Deadlines::default();
                }
                // A sweep that stays overdue would wake a follower fifty times per second.
                next_sweep = Instant::now() + SWEEP_INTERVAL_MIN;
            } else if lessor_of != term || self.was_activated() {
                self.take_over(term).await;
                next_sweep = Instant::now();
                next_checkpoint = next_sweep + self.checkpoint_every / FIRST_CHECKPOINT_PART;
            } else {
                let began = Instant::now();
                if began >= next_sweep {
                    self.sweep();
                    next_sweep =
                        Instant::now() + SWEEP_INTERVAL_MIN.max(began.elapsed() * SWEEP_SHARE);
                }
                self.expire_leases(term).await;
                let is_due = Instant::now() >= next_checkpoint;
                if is_due && !self.deadlines.lock().is_paused() {
                    next_checkpoint = Instant::now() + self.checkpoint_every;
                    self.checkpoint(term).await;
                }
            }
            tokio::select! {
                biased;
                changed = leadership.changed() => if changed.is_err() { return },
                () = self.wait_for_work(next_sweep) => {}
            }
        }
    }

    /// Whether the cluster was activated after this member set its deadlines.
    fn was_activated(&self) -> bool {
        self.deadlines.lock().is_paused() && !self.member.store().cluster().is_muted()
    }

    /// Waits until the next deadline or the next sweep.
    async fn wait_for_work(&self, next_sweep: Instant) {
        let now = Instant::now();
        let next = self.deadlines.lock().next_deadline();
        let next = next.map_or(next_sweep, |next| next.min(next_sweep));
        tokio::time::sleep(
            next.saturating_duration_since(now).clamp(CHECK_INTERVAL_MIN, SWEEP_INTERVAL_MIN),
        )
        .await;
    }

    /// Sets new deadlines for all leases, after this member has applied everything that earlier leaders acknowledged.
    async fn take_over(&self, term: u64) {
        let deadline = Instant::now() + self.member.request_timeout();
        if self.member.replica().read_barrier(deadline).await.is_err() {
            return;
        }
        let start = Instant::now() + self.member.election_timeout();
        let mut deadlines = Deadlines::new(self.member.store().cluster().is_muted());
        for tenant in self.member.store().tenants() {
            for lease in tenant.root().leases().iter() {
                let left = match lease.checkpoint_seconds {
                    0 => lease.ttl_seconds,
                    checkpoint => checkpoint.min(lease.ttl_seconds),
                };
                deadlines.set(grant_of(tenant.id(), lease), start + seconds(left));
            }
        }
        *self.deadlines.lock() = deadlines;
        if self.member.leadership() == (true, term) {
            self.term.send_replace(term);
        }
    }

    /// Sets deadlines for new leases and leases that were granted again, and removes those of revoked leases.
    fn sweep(&self) {
        let now = Instant::now();
        let mut deadlines = self.deadlines.lock();
        let mut existing = 0;
        let mut roots = HashMap::new();
        for tenant in self.member.store().tenants() {
            let root = tenant.root();
            for lease in root.leases().iter() {
                existing += 1;
                let grant = grant_of(tenant.id(), lease);
                if deadlines.get(grant).is_none() {
                    deadlines.set(grant, now + seconds(lease.ttl_seconds));
                }
            }
            roots.insert(tenant.id(), root);
        }
        // A lease that is missing in these roots may be newer than them, so the current state decides.
        if deadlines.count() > existing {
            let exists = |(tenant, id): LeaseKey| {
                roots.get(&tenant).is_some_and(|root| root.lease(id).is_some())
                    || self.lease_state((tenant, id)).is_some()
            };
            let all = deadlines.iter().map(|(grant, _)| grant);
            let expired: Vec<Grant> = all.filter(|grant| !exists(grant.lease)).collect();
            for grant in expired {
                deadlines.remove_grant(grant);
            }
        }
    }

    async fn expire_leases(&self, term: u64) {
        let expired = self.deadlines.lock().expired(Instant::now(), EXPIRIES_PER_SWEEP);
        futures::stream::iter(expired)
            .for_each_concurrent(EXPIRIES_AT_ONCE, |grant| self.expire(grant, term))
            .await;
    }

    /// Expires a lease through the log, unless it was revoked meanwhile. If it was granted again, the next sweep sets
    /// its new deadline.
    async fn expire(&self, grant: Grant, term: u64) {
        let (tenant, id) = grant.lease;
        let current = self.lease_state(grant.lease);
        let is_there = current.is_some_and(|lease| lease.grant == grant);
        let Some(ctx) = self.system_context(tenant).filter(|_| is_there) else {
            return self.deadlines.lock().remove_grant(grant);
        };
        match self.member.write(&ctx, Intent::LeaseExpire { id, term }).await {
            Ok(_) => {
                EXPIRED.inc();
                self.member.jobs().clear(&JOB, ctx.tenant.as_str());
                self.deadlines.lock().remove_grant(grant);
            }
            Err(error) if M::is_lease_missing(&error) => {
                self.deadlines.lock().remove_grant(grant);
            }
            // Retried in the next round if this member is still the leader.
            Err(error) => {
                self.member.jobs().fail(&JOB, ctx.tenant.as_str(), &error);
            }
        }
    }

    /// Replicates the remaining time of long leases, so that a new leader does not restart them with the full TTL.
    async fn checkpoint(&self, term: u64) {
        let mut by_tenant: BTreeMap<TenantId, Vec<Grant>> = BTreeMap::new();
        let now = Instant::now();
        for (grant, deadline) in self.deadlines.lock().iter() {
            if deadline.saturating_duration_since(now) > self.checkpoint_every {
                by_tenant.entry(grant.lease.0).or_default().push(grant);
            }
        }
        let mut writes: Vec<(TenantId, &[Grant])> = vec![];
        for (tenant, grants) in &mut by_tenant {
            grants.sort_unstable();
            writes.extend(grants.chunks(CHECKPOINT_LEASES_MAX).map(|part| (*tenant, part)));
        }
        for group in writes.chunks(CHECKPOINT_WRITES_AT_ONCE) {
            let _no_renewals = self.checkpoint_lock.write().await;
            let mut written = vec![];
            for (tenant, grants) in group {
                written.push(self.replicate_remaining_times(*tenant, grants, term));
            }
            // All writes must end before renewals continue, also after an error.
            if let Some(error) = join_all(written).await.into_iter().find_map(Result::err) {
                self.member.jobs().fail(&CHECKPOINTS, "", &error);
                return;
            }
        }
        self.member.jobs().clear(&CHECKPOINTS, "");
    }

    /// Replicates the remaining time of some leases of a tenant. The log identifies leases by id only, so the value is
    /// cleared again for a lease that was granted again meanwhile.
    async fn replicate_remaining_times(
        &self,
        tenant: TenantId,
        grants: &[Grant],
        term: u64,
    ) -> Result<(), M::Error> {
        let Some(ctx) = self.system_context(tenant) else {
            return Ok(());
        };
        let leases: Vec<(Grant, i64)> = {
            let (deadlines, now) = (self.deadlines.lock(), Instant::now());
            let left = |grant: &Grant| Some(deadlines.get(*grant)?.saturating_duration_since(now));
            grants
                .iter()
                .filter_map(|grant| Some((*grant, seconds_rounded_up(left(grant)?))))
                .collect()
        };
        let is_current = |grant: &Grant| {
            let now = self.lease_state(grant.lease);
            now.is_some_and(|lease| lease.grant == *grant)
        };
        let current = leases.iter().filter(|(grant, _)| is_current(grant));
        let remaining: Vec<_> = current.map(|(grant, left)| (grant.lease.1, *left)).collect();
        if !remaining.is_empty() {
            let intent = Intent::LeaseCheckpoint { remaining, term };
            self.member.write(&ctx, intent).await?;
        }
        for (grant, _) in leases.iter().filter(|(grant, _)| !is_current(grant)) {
            let current_lease = self.lease_state(grant.lease);
            if current_lease.is_some_and(|lease| lease.checkpoint_seconds > 0) {
                self.clear_checkpoints(tenant, &[grant.lease.1], ctx.deadline).await?;
            }
        }
        Ok(())
    }

    /// The current state of a lease on this member.
    fn lease_state(&self, (tenant, id): LeaseKey) -> Option<LeaseState> {
        let tenant = self.member.store().tenant(tenant)?;
        granted(&tenant, id)
    }

    /// The context of the lessor's own writes; `None` if the tenant was deleted.
    fn system_context(&self, tenant: TenantId) -> Option<Context> {
        let name = self.member.store().tenant(tenant)?.record().name.clone();
        Some(Context::new(&*self.member, name))
    }
}

/// The replicated state of a lease.
#[derive(Clone, Copy)]
struct LeaseState {
    grant: Grant,
    ttl_seconds: i64,
    checkpoint_seconds: i64,
}

fn granted(tenant: &Tenant, id: LeaseId) -> Option<LeaseState> {
    tenant.root().lease(id).map(|lease| LeaseState {
        grant: grant_of(tenant.id(), lease),
        ttl_seconds: lease.ttl_seconds,
        checkpoint_seconds: lease.checkpoint_seconds,
    })
}

fn drop_expired(leases: &mut Vec<LeaseState>, deadlines: &Deadlines, now: Instant) {
    leases.retain(|lease| !deadlines.is_expired(lease.grant, now));
}

fn grant_of(tenant: TenantId, lease: &Lease) -> Grant {
    let (name, mut at) = ((tenant, lease.id()), lease.granted_at);
    if mutant::is_on("deadline-outlives-lease") {
        at = 0;
    }
    Grant { lease: name, at }
}

/// Converts a TTL to a duration. Capped at a century, so that adding it to the current time cannot overflow.
fn seconds(ttl: i64) -> Duration {
    const CENTURY_SECONDS: u64 = 100 * 365 * 24 * 3600;
    Duration::from_secs((ttl.max(0) as u64).min(CENTURY_SECONDS))
}

/// Converts a remaining time to whole seconds. Rounded up: under a leader that takes over at once, the lease would end
/// early.
fn seconds_rounded_up(left: Duration) -> i64 {
    left.as_secs() as i64 + i64::from(left.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_extends_a_lease_by_less_than_a_second() {
        let nanos = |nanos| seconds_rounded_up(Duration::new(600, nanos));
        assert_eq!([nanos(0), nanos(1), nanos(999_999_999)], [600, 601, 601]);
    }

    #[test]
    fn the_longest_time_to_live_does_not_overflow() {
        let longest = meridian_store::limits::LEASE_TTL_SECONDS_MAX;
        assert!(Instant::now().checked_add(seconds(longest)).is_some());
    }
}

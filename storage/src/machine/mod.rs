//! The replicated state machine, without Raft: applies log records and returns receipts.
//!
//! ```text
//!   record --decode--> Proposal
//!                         |  1. request id already applied?             the recorded answer      requests
//!                         |  2. a guard no longer holds?                Stale
//!                         v  3. run the command
//!          txn | leases | compact | cluster
//!                         |
//!            rows, facts, commits, state hash  (Pending)
//!                         |
//!            the audit record, on the tenant's trail             audit
//!                         |
//!        publish: history first, then roots, then watchers
//! ```
//!
//! Applying accepts every record and is deterministic: no clock, no randomness, no floating point, no iteration over
//! hash maps. The result depends only on the earlier records, so all members compute the same receipts and the same
//! [`Digest`]. Compaction takes effect during apply. The compacted versions are removed from memory and disk later
//! ([`Machine::reclaim`]), which readers cannot observe.
//!
//! One task owns the machine. Readers use the [`Store`], which contains the published state.
//!
//! Only one error can make apply fail on a single member: a history that cannot be read inside a transaction. The
//! machine then stops ([`Machine::fault`]): it applies no more entries, and its receipts must not be returned to
//! clients.

mod audit;
mod audit_parts;
mod cluster;
mod decision;
mod facts;
mod frozen;
mod key_writer;
mod leases;
mod load;
mod metrics;
pub mod outline;
mod pending;
mod publish;
mod requests;
mod restore;
mod swap;
pub mod tenant_summary;
mod txn;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arc_swap::ArcSwap;
use bytes::Bytes;
use meridian_audit::value_hashes::ValueHashes;
use meridian_core::command::{Commit, Receipt, Reply, Verdict};
use meridian_core::key::Space;
use meridian_core::kv::KeyValue;
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::revision::{LogId, Revision};
use meridian_core::stamp::Stamp;
use meridian_record::proposal;

use crate::audit::{Parts, TrailWriter};
use crate::fault::Fault;
use crate::history::History;
use crate::mutant;
use crate::mvcc::Keyspace;
use crate::mvcc::compact::Pass;
use crate::mvcc::range::{self, ReadError};
use crate::mvcc::slot::OlderVersion;
use crate::row::Version;
pub use crate::store::Digest;
use crate::store::{self, ClusterFacts, Store, Tenants};
use crate::watch;
pub use audit_parts::part_references;
pub(crate) use audit_parts::without_parts;
pub use frozen::{Facts, Frozen};
pub use restore::{
    Raise, epoch_of, for_new_cluster, membership_of, with_epoch, with_raised_revisions,
};

use cluster::Cluster;
use key_writer::KeyWriter;
use pending::Pending;
use requests::Requests;

/// State hashes are published for log indexes that are multiples of this number.
const DIGEST_EVERY: u64 = if cfg!(feature = "simulation") { 16 } else { 1000 };

/// Settings of the machine. They must not influence the results of apply.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Settings for the watches of every tenant.
    pub watch: watch::Settings,
    /// Whether this is a copy for a check. Its writes do not count towards the metrics of the process.
    pub is_copy: bool,
}

/// The state machine, see the module documentation.
#[derive(Debug)]
pub struct Machine {
    history: History,
    settings: Settings,
    shared: Arc<store::Shared>,
    applied: LogId,
    /// The last position submitted to history.
    submitted: LogId,
    cluster: Cluster,
    tenants: BTreeMap<TenantId, TenantState>,
    pending: Pending,
    /// The audit trail of the cluster.
    trail: TrailWriter,
    /// Trails whose pruned or sealed rows may still be in history.
    unpruned_trails: BTreeSet<TenantId>,
    /// Tenants whose index may contain versions that are no longer retained.
    unpruned: BTreeSet<TenantId>,
    /// The first of them to look at next.
    next_unpruned: TenantId,
    fault: Option<Fault>,
}

/// The state of a tenant.
#[derive(Debug)]
struct TenantState {
    /// The working copy.
    keyspace: Keyspace,
    trail: TrailWriter,
    value_hashes: ValueHashes,
    requests: Requests,
    /// Versions and commits that are not published yet, ascending.
    new_versions: Vec<Arc<Version>>,
    commits: Vec<Arc<Commit>>,
    pass: Option<Pass>,
    tenant: Arc<store::Tenant>,
}

/// The parts of a log entry that commands need.
#[derive(Debug, Clone, Copy)]
struct EntryContext<'a> {
    at: LogId,
    tenant: TenantId,
    stamp: Stamp,
    actor: &'a str,
    reserve_bytes: Option<u64>,
}

impl Machine {
    /// Creates the state before the first entry: the tenant `default` at revision 1.
    pub fn new(history: History, settings: Settings) -> Self {
        metrics::begin();
        let trail = TrailWriter::default();
        let shared = Arc::new(store::Shared {
            trail: Arc::clone(trail.cell()),
            cluster: Arc::new(ArcSwap::from_pointee(ClusterFacts::default())),
            tenants: ArcSwap::from_pointee(Tenants::default()),
            applied: ArcSwap::from_pointee(LogId::default()),
            digests: ArcSwap::from_pointee(vec![]),
            history: history.clone(),
            audit_parts: Parts::default(),
            stored_bytes: AtomicU64::new(0),
        });
        let mut machine = Self {
            history,
            settings,
            shared,
            applied: LogId::default(),
            submitted: LogId::default(),
            cluster: Cluster::default(),
            tenants: BTreeMap::new(),
            pending: Pending::default(),
            trail,
            unpruned_trails: BTreeSet::new(),
            unpruned: BTreeSet::new(),
            next_unpruned: TenantId::DEFAULT,
            fault: None,
        };
        machine.make_default_tenant();
        machine.publish_views();
        // History does not contain the tenant yet. Write its counters with the first batch, whatever this batch
        // contains.
        machine.pending.touch(TenantId::DEFAULT);
        machine
    }

    /// The published state, shared by readers.
    pub fn store(&self) -> Store {
        Store::new(Arc::clone(&self.shared))
    }

    /// The last applied entry, even if it is not published yet.
    pub fn applied(&self) -> LogId {
        self.applied
    }

    /// The state hash after the last applied entry.
    pub fn digest(&self) -> Digest {
        Digest { applied: self.applied, hash: self.pending.hash() }
    }

    /// The revision of a tenant after the last applied entry, even if it is not published yet.
    pub fn revision(&self, tenant: TenantId) -> Option<Revision> {
        let tenant_state = self.tenants.get(&tenant)?;
        Some(tenant_state.keyspace.revision())
    }

    /// The fault that stopped the machine, if any. Check it after applying and before returning receipts. A machine
    /// with a fault must not be used any more.
    pub fn fault(&self) -> Option<&Fault> {
        self.fault.as_ref()
    }

    /// The last membership, as encoded by the Raft layer.
    pub fn membership(&self) -> Option<Bytes> {
        self.cluster.membership.clone()
    }

    /// Applies the next entry of the log.
    pub fn apply(&mut self, at: LogId, record: &Bytes) -> Receipt {
        if self.fault.is_some() {
            return Receipt { log_id: at, revision: 0, verdict: Verdict::Stale };
        }
        // The record is a part of a large buffer, so everything that stays in memory is copied from it.
        let receipt = proposal::decode_shared(record).map_or_else(
            |_| Receipt {
                log_id: at,
                revision: 0,
                verdict: Verdict::Rejected(Rejection::UnknownProposal),
            },
            |(proposal, origin)| self.decide(at, proposal, origin),
        );
        if self.fault.is_none() {
            self.set_applied(at);
        }
        receipt
    }

    /// Skips an entry without a proposal.
    pub fn advance(&mut self, at: LogId) {
        if self.fault.is_none() {
            self.set_applied(at);
        }
    }

    /// Sets the membership, as encoded by the Raft layer.
    pub fn set_membership(&mut self, at: LogId, membership: Bytes) {
        if self.fault.is_some() {
            return;
        }
        self.pending.set_fact(at, facts::membership_key(), Some(facts::membership(&membership)));
        self.cluster.membership = Some(membership);
        self.set_applied(at);
    }

    fn set_applied(&mut self, at: LogId) {
        self.applied = at;
        if at.index.is_multiple_of(DIGEST_EVERY) {
            let mut digests = self.shared.digests.load().to_vec();
            if digests.len() >= store::DIGESTS_KEPT {
                digests.remove(0);
            }
            digests.push(self.digest());
            self.shared.digests.store(Arc::new(digests));
        }
    }

    /// The revision and the rules revision of a tenant. The cluster has no revision; its rules are in the tenant
    /// `default`.
    fn counters(&self, tenant: TenantId) -> Option<(Revision, u64)> {
        if tenant == TenantId::SYSTEM {
            let rules = self.tenants.get(&TenantId::DEFAULT);
            return Some((0, rules.map_or(0, |held| held.keyspace.rules_revision())));
        }
        let keyspace = &self.tenants.get(&tenant)?.keyspace;
        Some((keyspace.revision(), keyspace.rules_revision()))
    }

    fn requests(&mut self, mut tenant: TenantId) -> Option<&mut Requests> {
        if mutant::is_on("requests-shared-by-tenants") {
            tenant = TenantId::SYSTEM;
        }
        if tenant == TenantId::SYSTEM {
            return Some(&mut self.cluster.requests);
        }
        self.tenants.get_mut(&tenant).map(|tenant_state| &mut tenant_state.requests)
    }

    fn txn(
        &mut self,
        entry: EntryContext<'_>,
        txn: &meridian_core::txn::Txn,
    ) -> Result<Reply, ReadError> {
        let keeps_revision = self.keeps_revision(entry, txn);
        let reply = self.write(entry, keeps_revision, |work, fetch| txn::run(work, txn, fetch))?;
        Ok(Reply::Txn(reply))
    }

    /// Whether a transaction appends its rows to the current revision: see [`key_writer`].
    fn keeps_revision(&self, entry: EntryContext<'_>, txn: &meridian_core::txn::Txn) -> bool {
        let level = self.cluster.level;
        let has_configuration = |tenant: &TenantState| {
            tenant.keyspace.space(Space::CONFIG).is_some_and(|rows| !rows.is_empty())
        };
        let is_builtin_alert = || {
            txn.writes_alerts_only()
                && entry.actor == meridian_access::Principal::System.name()
                && !self.tenants.get(&entry.tenant).is_some_and(has_configuration)
        };
        (level >= level::RULES_KEEP_REVISION && txn.writes_rules_only())
            || (level >= level::ALERTS_KEEP_REVISION && is_builtin_alert())
            || (level >= level::EVENTS_WITHOUT_HISTORY && txn.counts_events())
    }

    /// Runs `change`, which writes keys of the entry's tenant, all at the next revision or at the current one, and
    /// records the written rows.
    fn write<T>(
        &mut self,
        entry: EntryContext<'_>,
        keeps_revision: bool,
        change: impl FnOnce(&mut KeyWriter<'_>, range::Fetch<'_>) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let EntryContext { at, tenant, stamp, actor, reserve_bytes } = entry;
        let Some(tenant_state) = self.tenants.get_mut(&tenant) else {
            return Err(Rejection::TenantNotFound { name: format!("#{tenant}") }.into());
        };
        let TenantState { keyspace, new_versions: made, commits, .. } = tenant_state;
        let history = &self.history;
        let fetch = |past: OlderVersion| fetch(history, tenant, made, past);
        let level = self.cluster.level;
        let mut work = if keeps_revision {
            KeyWriter::at_current_revision(keyspace, level)
        } else {
            KeyWriter::new(keyspace, level)
        };
        work.reserve_bytes = reserve_bytes;
        let answer = change(&mut work, &fetch)?;
        if let Some(changed) = work.finish() {
            // Plans based on the previous rules are stale from now on.
            if changed.checksums().any(|(space, _)| space == Space::ACCESS) {
                keyspace.rules_revision += 1;
            }
            let actor = self.pending.actor(actor);
            self.pending.touch(tenant);
            self.pending.hash_rows(at, tenant, &changed);
            made.extend(changed.versions(stamp, &actor));
            if keeps_revision {
                self.pending.drop_versions(tenant, changed.forget_replaced_events(keyspace));
            }
            let changes = changed.into_changes();
            if !self.settings.is_copy {
                metrics::count(&changes);
            }
            commits.push(Arc::new(Commit { tenant, log_id: at, stamp, actor, changes }));
        }
        Ok(answer)
    }

    /// Compacts the tenant: versions that were replaced at or before `revision` are no longer readable. Takes effect
    /// immediately.
    fn compact(
        &mut self,
        entry: &EntryContext<'_>,
        revision: Revision,
    ) -> Result<Reply, Rejection> {
        let keyspace = self.keyspace(entry.tenant)?;
        if revision == 0 && keyspace.compacted == 0 {
            return Ok(Reply::Done);
        }
        if revision <= keyspace.compacted {
            return Err(Rejection::Compacted { compacted: keyspace.compacted });
        }
        if revision > keyspace.revision {
            return Err(Rejection::FutureRevision { current: keyspace.revision });
        }
        keyspace.compacted = revision;
        self.unpruned.insert(entry.tenant);
        self.pending.touch(entry.tenant);
        self.pending.hash_effect(
            entry.at,
            "compact",
            &[u64::from(entry.tenant.0), revision as u64],
        );
        Ok(Reply::Done)
    }

    fn keyspace(&mut self, tenant: TenantId) -> Result<&mut Keyspace, Rejection> {
        match self.tenants.get_mut(&tenant) {
            Some(tenant_state) => Ok(&mut tenant_state.keyspace),
            None => Err(Rejection::TenantNotFound { name: format!("#{tenant}") }),
        }
    }
}

/// Whether only states with audit trails contain this fact.
pub(crate) fn is_audit_fact(key: &[u8]) -> bool {
    key.first() == Some(&facts::LEVEL)
}

/// Reads an older version. Versions that are not published yet are not in history either.
fn fetch(
    history: &History,
    tenant: TenantId,
    made: &[Arc<Version>],
    past: OlderVersion,
) -> Result<Arc<KeyValue>, ReadError> {
    let at = past.at();
    let version = match made.binary_search_by_key(&at, |version| version.at) {
        Ok(index) => made.get(index).cloned(),
        Err(_) => history.version(tenant, at)?,
    };
    if let Some(kv) = version.and_then(|version| version.after.clone()) {
        return range::verify_content(past, kv);
    }
    let (revision, sub) = (at.revision, at.sub);
    let what = format!("history has no version of tenant {tenant} at {revision}.{sub}");
    Err(Fault::Inconsistent { what }.into())
}

#[cfg(test)]
mod tests;

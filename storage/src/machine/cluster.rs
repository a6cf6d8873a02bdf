//! The state of the cluster: tenants, alarms and members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use meridian_audit::tree::Hash;
use meridian_audit::value_hashes::ValueHashes;
use meridian_core::command::{AlarmKind, JournalPosition, MemberRecord, Reply, SinkProgress};
use meridian_core::epoch::Epoch;
use meridian_core::host::Hosts;
use meridian_core::level;
use meridian_core::limits::{TENANT_ID_MAX, TENANTS_MAX};
use meridian_core::name::{TenantId, TenantName};
use meridian_core::rejection::Rejection;
use meridian_core::revision::LogId;
use meridian_core::stamp::Stamp;
use meridian_core::tenant::{Quota, Retention, TenantRecord};

use super::requests::Requests;
use super::{EntryContext, Machine, TenantState, facts};
use crate::audit::{self, TrailWriter};
use crate::mvcc::Keyspace;
use crate::store::{ClusterFacts, ClusterSecret, GlobalFacts, Tenant, Tenants};
use crate::watch::Hub;

/// The state that does not belong to a tenant.
#[derive(Clone, Debug)]
pub(super) struct Cluster {
    /// The number of the next tenant.
    pub(super) next_tenant: u32,
    pub(super) alarms: BTreeSet<(u64, AlarmKind)>,
    pub(super) members: BTreeMap<u64, MemberRecord>,
    pub(super) hosts: Arc<Hosts>,
    pub(super) membership: Option<Bytes>,
    pub(super) requests: Requests,
    /// The level of record formats that all members support.
    pub(super) level: u32,
    pub(super) epoch: Epoch,
    /// The salt of the value hashes in audit trails; zeros: no salt.
    pub(super) salt: Hash,
    /// The last applied record number of each journal, by member and incarnation.
    pub(super) journals: BTreeMap<(u64, u64), u64>,
    /// All current and former keys for signing checkpoints, by member.
    pub(super) signers: BTreeSet<(u64, [u8; 32])>,
    /// The position of each sink, by tenant and name.
    pub(super) sink_progress: BTreeMap<(TenantId, Box<str>), u64>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            next_tenant: TenantId::DEFAULT.0,
            alarms: BTreeSet::new(),
            members: BTreeMap::new(),
            hosts: Arc::default(),
            membership: None,
            requests: Requests::default(),
            level: level::FIRST,
            epoch: Epoch::default(),
            salt: Hash::default(),
            journals: BTreeMap::new(),
            signers: BTreeSet::new(),
            sink_progress: BTreeMap::new(),
        }
    }
}

impl Cluster {
    pub(super) fn facts(&self, tenants: &Tenants, trail: &Arc<audit::HeadCell>) -> ClusterFacts {
        let journal = |(&(node, incarnation), &last_seq): (&(u64, u64), &u64)| JournalPosition {
            node,
            incarnation,
            last_seq,
        };
        let progress = |((tenant, sink), before): (&(TenantId, Box<str>), &u64)| SinkProgress {
            tenant: *tenant,
            sink: sink.clone(),
            before: *before,
        };
        let common = GlobalFacts {
            hosts: Arc::clone(&self.hosts),
            alarms: self.alarms.iter().copied().collect(),
            members: self.members.values().cloned().collect(),
            level: self.level,
            epoch: self.epoch,
            secret: ClusterSecret(self.salt),
            journals: self.journals.iter().map(journal).collect(),
            signers: self.signers.iter().copied().collect(),
            taken: self.sink_progress.iter().map(progress).collect(),
            trail: Arc::clone(trail),
        };
        ClusterFacts::new(tenants, common)
    }
}

impl Machine {
    /// Creates the tenant that every cluster has.
    pub(super) fn make_default_tenant(&mut self) {
        if let Ok(name) = TenantName::new(TenantName::DEFAULT) {
            let at = LogId::default();
            self.add_tenant(at, name, Quota::default(), Retention::default(), Stamp::default());
        }
    }

    fn add_tenant(
        &mut self,
        at: LogId,
        name: TenantName,
        quota: Quota,
        retention: Retention,
        created: Stamp,
    ) -> TenantRecord {
        let id = TenantId(self.cluster.next_tenant);
        self.cluster.next_tenant += 1;
        let record = TenantRecord { id, name, quota, retention, created };
        let next = facts::next_tenant(self.cluster.next_tenant);
        self.pending.set_fact(at, facts::next_tenant_key(), Some(next));
        self.pending.set_fact(at, facts::tenant_key(id), Some(facts::tenant(&record)));
        let tenant_state = self.new_tenant_state(
            id,
            Keyspace::new(Arc::new(record.clone())),
            Requests::default(),
            TrailWriter::default(),
        );
        self.tenants.insert(id, tenant_state);
        self.pending.touch(id);
        self.pending.change_cluster();
        record
    }

    /// Creates the machine's data of a tenant with this state.
    pub(super) fn new_tenant_state(
        &self,
        id: TenantId,
        keyspace: Keyspace,
        requests: Requests,
        trail: TrailWriter,
    ) -> TenantState {
        let hub = Hub::new(keyspace.revision(), self.settings.watch.clone());
        let published = Tenant::new(id, keyspace.clone(), trail.cell(), hub, &self.shared);
        let tenant = Arc::new(published);
        TenantState {
            value_hashes: ValueHashes::default(),
            keyspace,
            trail,
            requests,
            new_versions: vec![],
            commits: vec![],
            pass: None,
            tenant,
        }
    }

    /// The tenant with this name, even if it is not published yet.
    pub fn find_tenant(&self, name: &TenantName) -> Option<TenantId> {
        let published = self.shared.tenants.load();
        let has_name = |held: &TenantState| held.keyspace.record().name == *name;
        let found = published.named(name.as_str()).map(|tenant| tenant.id());
        if let Some(id) = found
            && self.tenants.get(&id).is_some_and(has_name)
        {
            return Some(id);
        }
        // Tenants get their numbers in order, so those that are not published are the last ones.
        let last = self.tenants.iter().rev();
        let mut new = last.take_while(|(id, _)| published.get(**id).is_none());
        new.find(|(_, held)| has_name(held)).map(|(id, _)| *id)
    }

    pub(super) fn create_tenant(
        &mut self,
        entry: &EntryContext<'_>,
        name: TenantName,
        quota: Quota,
        retention: Retention,
    ) -> Result<Reply, Rejection> {
        if self.find_tenant(&name).is_some() {
            return Err(Rejection::TenantExists { name });
        }
        if self.tenants.len() >= TENANTS_MAX || self.cluster.next_tenant > TENANT_ID_MAX {
            return Err(Rejection::TooManyTenants { limit: TENANTS_MAX });
        }
        Ok(Reply::Tenant(self.add_tenant(entry.at, name, quota, retention, entry.stamp)))
    }

    pub(super) fn change_tenant(
        &mut self,
        entry: &EntryContext<'_>,
        name: &TenantName,
        quota: Option<Quota>,
        retention: Option<Retention>,
    ) -> Result<Reply, Rejection> {
        let not_found = || Rejection::TenantNotFound { name: name.to_string() };
        let id = self.find_tenant(name).ok_or_else(not_found)?;
        let keyspace = self.keyspace(id)?;
        let mut record = TenantRecord::clone(keyspace.record());
        record.quota = quota.unwrap_or(record.quota);
        record.retention = retention.unwrap_or(record.retention);
        keyspace.record = Arc::new(record.clone());
        self.pending.set_fact(entry.at, facts::tenant_key(id), Some(facts::tenant(&record)));
        self.pending.touch(id);
        Ok(Reply::Tenant(record))
    }

    /// Deletes a tenant with all its data. Readers that still hold one of its roots can continue to read it.
    pub(super) fn delete_tenant(
        &mut self,
        entry: &EntryContext<'_>,
        name: &TenantName,
    ) -> Result<Reply, Rejection> {
        if name.as_str() == TenantName::DEFAULT {
            return Err(Rejection::TenantIsDefault);
        }
        let not_found = || Rejection::TenantNotFound { name: name.to_string() };
        let id = self.find_tenant(name).ok_or_else(not_found)?;
        let Some(tenant_state) = self.tenants.remove(&id) else {
            return Err(not_found());
        };
        self.unpruned.remove(&id);
        for lease in tenant_state.keyspace.leases() {
            self.pending.set_fact(entry.at, facts::lease_key(id, lease.id()), None);
        }
        for request in tenant_state.requests.ids() {
            self.pending.set_fact(entry.at, facts::request_key(id, request), None);
        }
        self.pending.set_fact(entry.at, facts::counters_key(id), None);
        self.pending.set_fact(entry.at, facts::tenant_key(id), None);
        if tenant_state.trail.has_state() {
            self.pending.set_fact(entry.at, facts::trail_key(id), None);
        }
        self.unpruned_trails.remove(&id);
        let sinks = self.cluster.sink_progress.keys().filter(|(of, _)| *of == id);
        for sink_key in sinks.cloned().collect::<Vec<_>>() {
            self.pending.set_fact(entry.at, facts::sink_progress_key(id, &sink_key.1), None);
            self.cluster.sink_progress.remove(&sink_key);
        }
        self.pending.drop_tenant(id, &tenant_state.tenant);
        self.pending.change_cluster();
        Ok(Reply::Done)
    }

    pub(super) fn alarm(
        &mut self,
        entry: &EntryContext<'_>,
        member: u64,
        kind: AlarmKind,
        raised: bool,
    ) -> Reply {
        let alarms = &mut self.cluster.alarms;
        let changed =
            if raised { alarms.insert((member, kind)) } else { alarms.remove(&(member, kind)) };
        if changed {
            let fact = raised.then(facts::alarm);
            self.pending.set_fact(entry.at, facts::alarm_key(member, kind), fact);
            self.pending.change_cluster();
        }
        Reply::Alarm { changed }
    }

    pub(super) fn publish_member(
        &mut self,
        entry: &EntryContext<'_>,
        record: MemberRecord,
    ) -> Reply {
        self.pending.set_fact(entry.at, facts::member_key(record.id), Some(facts::member(&record)));
        self.pending.change_cluster();
        self.cluster.members.insert(record.id, record);
        Reply::Done
    }

    pub(super) fn set_hosts(&mut self, entry: &EntryContext<'_>, hosts: &Hosts) -> Reply {
        if self.cluster.hosts.version.checked_add(1) == Some(hosts.version) {
            self.pending.set_fact(entry.at, facts::hosts_key(), Some(facts::hosts(hosts)));
            self.pending.change_cluster();
            self.cluster.hosts = Arc::new(hosts.clone());
        }
        Reply::Done
    }

    pub(super) fn forget_member(&mut self, entry: &EntryContext<'_>, id: u64) -> Reply {
        if self.cluster.members.remove(&id).is_some() {
            self.pending.set_fact(entry.at, facts::member_key(id), None);
            self.pending.change_cluster();
        }
        let raised = self.cluster.alarms.iter().filter(|(member, _)| *member == id);
        for (member, kind) in raised.copied().collect::<Vec<_>>() {
            self.alarm(entry, member, kind, false);
        }
        Reply::Done
    }
}

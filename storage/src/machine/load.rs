//! Builds the machine from rows, at startup and when a snapshot is installed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::name::TenantId;
use meridian_core::tenant::TenantRecord;

use super::cluster::Cluster;
use super::facts::{self, Counters, Fact};
use super::pending::Pending;
use super::requests::{Requests, StoredRequest};
use super::{Machine, Settings};
use crate::audit::{self, Head, TrailWriter};
use crate::fault::Fault;
use crate::history::History;
use crate::mutant;
use crate::mvcc::keyspace::{Keyspace, Skipped};
use crate::mvcc::lease::Lease;
use crate::mvcc::load::{Loaded, Loader};
use crate::row::{Rows, Series};

/// The facts of a tenant.
#[derive(Default)]
struct TenantFacts {
    record: Option<TenantRecord>,
    counters: Option<Counters>,
    leases: Vec<Lease>,
    requests: Vec<StoredRequest>,
    trail: Head,
}

/// A state read from rows.
struct State {
    hash: u64,
    cluster: Cluster,
    loaded: Loaded,
    requests: BTreeMap<TenantId, Requests>,
    /// The trails of all tenants and of the cluster.
    trails: BTreeMap<TenantId, TrailWriter>,
    /// Row series of tenants that no longer exist.
    orphaned_series: BTreeSet<TenantId>,
}

/// All facts, by kind.
#[derive(Default)]
struct DecodedFacts {
    hash: u64,
    cluster: Cluster,
    /// The request ids of the cluster.
    requests: Vec<StoredRequest>,
    /// The trail of the cluster.
    trail: Head,
    tenants: BTreeMap<TenantId, TenantFacts>,
}

impl DecodedFacts {
    fn add(&mut self, fact: Fact) {
        match fact {
            Fact::Digest(found) => self.hash = found,
            Fact::NextTenant(id) => self.cluster.next_tenant = id,
            Fact::Membership(encoded) => self.cluster.membership = Some(encoded),
            Fact::Alarm(member, kind) => {
                self.cluster.alarms.insert((member, kind));
            }
            Fact::Member(record) => {
                self.cluster.members.insert(record.id, record);
            }
            Fact::Tenant(record) => {
                let id = record.id;
                self.tenants.entry(id).or_default().record = Some(record);
            }
            Fact::Counters(tenant, counters) => {
                self.tenants.entry(tenant).or_default().counters = Some(counters);
            }
            Fact::Lease(tenant, lease) => {
                self.tenants.entry(tenant).or_default().leases.push(lease);
            }
            Fact::Level(level, salt) => (self.cluster.level, self.cluster.salt) = (level, salt),
            Fact::Epoch(epoch) => self.cluster.epoch = epoch,
            Fact::Hosts(hosts) => self.cluster.hosts = hosts.into(),
            Fact::Journal(journal) => {
                let name = (journal.node, journal.incarnation);
                self.cluster.journals.insert(name, journal.last_seq);
            }
            Fact::Signer(member, key) => {
                self.cluster.signers.insert((member, key));
            }
            Fact::SinkProgress(progress) => {
                let sink_key = (progress.tenant, progress.sink);
                self.cluster.sink_progress.insert(sink_key, progress.before);
            }
            Fact::Trail(TenantId::SYSTEM, head) => self.trail = head,
            Fact::Trail(tenant, head) => self.tenants.entry(tenant).or_default().trail = head,
            Fact::Request(TenantId::SYSTEM, request) => self.requests.push(request),
            Fact::Request(tenant, request) => {
                self.tenants.entry(tenant).or_default().requests.push(request);
            }
        }
    }
}

impl Machine {
    /// Creates a machine with the state in the rows. `history` must contain the same rows.
    ///
    /// Without any facts, the state is that of a cluster that never applied an entry.
    pub fn load(rows: &mut dyn Rows, history: History, settings: Settings) -> Result<Self, Fault> {
        let mut machine = Self::new(history, settings);
        if let Some(state) = State::read(rows)? {
            machine.replace_state(rows, state);
            if mutant::is_on("index-ahead-of-data") {
                machine.applied.index += 1;
            }
            if mutant::is_on("index-behind-data") {
                machine.applied.index = machine.applied.index.saturating_sub(1);
            }
        }
        Ok(machine)
    }

    /// Replaces the whole state by the state in the rows. History must have been reset to these rows before. Tenants
    /// that exist before and after keep their watchers; the revision of their hubs jumps.
    pub fn install(&mut self, rows: &mut dyn Rows) -> Result<(), Fault> {
        let Some(state) = State::read(rows)? else {
            return Err(Fault::Inconsistent { what: "a snapshot contains no state".into() });
        };
        self.replace_state(rows, state);
        self.fault = None;
        Ok(())
    }

    fn replace_state(&mut self, rows: &dyn Rows, state: State) {
        let State {
            hash,
            cluster,
            loaded,
            mut requests,
            mut trails,
            orphaned_series: unknown_tenants,
        } = state;
        let mut before = std::mem::take(&mut self.tenants);
        self.pending = Pending::after(hash);
        self.cluster = cluster;
        self.unpruned.clear();
        self.unpruned_trails.clear();
        for (id, trail) in &trails {
            if trail.has_to_reclaim() {
                self.unpruned_trails.insert(*id);
            }
        }
        let mut system = trails.remove(&TenantId::SYSTEM).unwrap_or_default();
        system.take_over_readers(&self.trail);
        self.trail = system;
        self.applied = rows.applied();
        self.submitted = self.applied;
        for (id, keyspace) in loaded.keyspaces {
            let mut loaded_requests = requests.remove(&id);
            if mutant::is_on("requests-not-loaded") {
                loaded_requests = None;
            }
            let requests = loaded_requests.unwrap_or_default();
            let mut trail = trails.remove(&id).unwrap_or_default();
            let tenant_state = match before.remove(&id) {
                Some(mut tenant_state) => {
                    trail.take_over_readers(&tenant_state.trail);
                    tenant_state.trail = trail;
                    tenant_state.keyspace = keyspace;
                    tenant_state.requests = requests;
                    tenant_state.new_versions.clear();
                    tenant_state.commits.clear();
                    tenant_state.pass = None;
                    tenant_state
                }
                None => self.new_tenant_state(id, keyspace, requests, trail),
            };
            // The loaded state contains only versions that compaction retains.
            tenant_state.tenant.set_reclaimed(tenant_state.keyspace.compacted());
            self.tenants.insert(id, tenant_state);
            if !mutant::is_on("snapshot-not-shown") {
                self.pending.touch(id);
            }
        }
        if mutant::is_on("deleted-tenant-stays") {
            self.tenants.append(&mut before);
        }
        for tenant_state in before.values() {
            tenant_state.tenant.remove();
        }
        // Compacted rows that were still on disk are removed with the next batch.
        for (id, at) in loaded.unretained {
            self.pending.drop_versions(id, vec![at]);
        }
        for id in loaded.unknown_tenants.into_iter().chain(unknown_tenants) {
            self.pending.forget_tenant(id);
        }
        self.pending.change_cluster();
        self.publish_all_views();
    }
}

impl State {
    /// Returns `None` if there are no facts and no applied entries.
    fn read(rows: &mut dyn Rows) -> Result<Option<Self>, Fault> {
        let encoded = rows.facts()?;
        if encoded.is_empty() && rows.applied().index == 0 {
            return Ok(None);
        }
        let mut facts = DecodedFacts::default();
        for (key, value) in encoded {
            facts.add(facts::decode(&key, &value)?);
        }
        let DecodedFacts { hash, mut cluster, requests, trail, tenants } = facts;
        cluster.requests = Requests::load(requests);
        let mut keyspaces = BTreeMap::new();
        let mut requests = BTreeMap::new();
        let mut trails =
            BTreeMap::from([(TenantId::SYSTEM, audit::TrailLoader::new(TenantId::SYSTEM, trail))]);
        for (id, mut tenant) in tenants {
            let head = std::mem::take(&mut tenant.trail);
            trails.insert(id, audit::TrailLoader::new(id, head));
            let (keyspace, of) = tenant.build(id)?;
            keyspaces.insert(id, keyspace);
            requests.insert(id, of);
        }
        check(&cluster, &keyspaces)?;
        let mut loader = Loader::new(keyspaces);
        let mut unknown_tenants = BTreeSet::new();
        rows.versions(&mut |number, version| {
            let (series, tenant) = Series::split(number).ok_or_else(|| Fault::Inconsistent {
                what: format!("there are rows under the number {number}, which no tenant can have"),
            })?;
            if series == Series::Versions {
                return loader.add(tenant, &version);
            }
            let Some(trail) = trails.get_mut(&tenant) else {
                unknown_tenants.insert(number);
                return Ok(());
            };
            match series {
                Series::Bodies => trail.body(&version),
                Series::Tiles | Series::Versions => trail.tile(&version),
            }
        })?;
        let grown = trails.into_iter().map(|(id, trail)| Ok((id, trail.finish()?)));
        Ok(Some(Self {
            hash,
            cluster,
            loaded: loader.finish()?,
            requests,
            trails: grown.collect::<Result<_, Fault>>()?,
            orphaned_series: unknown_tenants,
        }))
    }
}

/// Checks the consistency of the facts.
fn check(cluster: &Cluster, keyspaces: &BTreeMap<TenantId, Keyspace>) -> Result<(), Fault> {
    let inconsistent = |what: String| Err(Fault::Inconsistent { what });
    if !keyspaces.contains_key(&TenantId::DEFAULT) {
        return inconsistent("the tenant `default` is missing".into());
    }
    if let Some((id, _)) = keyspaces.last_key_value().filter(|(id, _)| id.0 >= cluster.next_tenant)
    {
        return inconsistent(format!(
            "tenant {id} has a higher number than the last created tenant"
        ));
    }
    let names: BTreeSet<_> = keyspaces.values().map(|keyspace| &keyspace.record().name).collect();
    if names.len() != keyspaces.len() {
        return inconsistent("two tenants have the same name".into());
    }
    Ok(())
}

impl TenantFacts {
    fn build(self, id: TenantId) -> Result<(Keyspace, Requests), Fault> {
        let (Some(record), Some(counters)) = (self.record, self.counters) else {
            let what = format!("the facts of tenant {id} are incomplete");
            return Err(Fault::Inconsistent { what });
        };
        let Counters { revision, compacted, rules_revision, .. } = counters;
        if compacted > revision || compacted < 0 {
            let what =
                format!("tenant {id} is compacted to {compacted}, but its revision is {revision}");
            return Err(Fault::Inconsistent { what });
        }
        let skipped = Skipped { after: counters.skipped_after, until: counters.skipped_until };
        if !(0..=skipped.until).contains(&skipped.after) || skipped.until > revision {
            let what = format!("tenant {id} has revision {revision}, but {skipped:?}");
            return Err(Fault::Inconsistent { what });
        }
        let mut keyspace = Keyspace::new(Arc::new(record));
        keyspace.revision = revision;
        keyspace.compacted = compacted;
        keyspace.rules_revision = rules_revision;
        keyspace.skipped = skipped;
        for lease in self.leases {
            keyspace.grant(lease);
        }
        Ok((keyspace, Requests::load(self.requests)))
    }
}

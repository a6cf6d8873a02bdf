//! The whole state at one applied position, available while the machine continues.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_audit::tree::Tree;
use meridian_core::epoch::Epoch;
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use super::cluster::Cluster;
use super::facts;
use super::requests::Requests;
use crate::audit::Head;
use crate::mvcc::Keyspace;
use crate::store::Digest;

/// The whole state at one applied position. Creating it costs O(tenants).
#[derive(Debug)]
pub struct Frozen {
    pub applied: LogId,
    /// The membership, as encoded by the Raft layer.
    pub membership: Option<Bytes>,
    /// All facts, ordered by key.
    pub facts: Facts,
    /// The keyspaces by tenant. [`Keyspace::retains`] determines which versions belong to the state.
    pub tenants: Vec<(TenantId, Arc<Keyspace>)>,
    /// The heads of all audit trails with any state, by tenant.
    pub(crate) trails: Vec<(TenantId, Head)>,
}

/// Facts by key, encoded on first access. There may be millions, and the apply task must not wait for their encoding.
#[derive(Debug)]
pub struct Facts {
    encoded: OnceLock<Vec<(Bytes, Bytes)>>,
    source: Source,
}

#[derive(Debug)]
struct Source {
    digest: Digest,
    cluster: Cluster,
    tenants: Vec<(TenantId, Arc<Keyspace>)>,
    requests: Vec<(TenantId, Requests)>,
    trails: Vec<(TenantId, Head)>,
}

impl Frozen {
    pub(super) fn new(
        digest: Digest,
        cluster: &Cluster,
        tenants: Vec<(TenantId, Arc<Keyspace>)>,
        requests: Vec<(TenantId, Requests)>,
        mut trails: Vec<(TenantId, Head)>,
    ) -> Self {
        trails.retain(|(_, head)| *head != Head::default());
        let source = Source {
            digest,
            cluster: cluster.clone(),
            tenants: tenants.clone(),
            requests,
            trails: trails.clone(),
        };
        Self {
            trails,
            applied: digest.applied,
            membership: cluster.membership.clone(),
            facts: Facts { encoded: OnceLock::new(), source },
            tenants,
        }
    }

    /// The head of a tenant's audit trail.
    pub(crate) fn trail(&self, tenant: TenantId) -> Option<&Head> {
        let found = self.trails.binary_search_by_key(&tenant, |(id, _)| *id).ok()?;
        self.trails.get(found).map(|(_, head)| head)
    }

    /// Whether the level permits parts of audit trails.
    pub(super) fn may_seal(&self) -> bool {
        self.facts.source.cluster.level >= level::AUDIT_PARTS
    }

    pub(super) fn set_sealed(&mut self, tenant: TenantId, sealed: &Tree) {
        self.facts.encoded.take();
        for trails in [&mut self.trails, &mut self.facts.source.trails] {
            let found = trails.binary_search_by_key(&tenant, |(id, _)| *id).ok();
            if let Some((_, head)) = found.and_then(|found| trails.get_mut(found)) {
                head.sealed = sealed.clone();
            }
        }
    }

    /// Whether a tenant has existed, and does not any more. Numbers are never used again.
    pub(super) fn has_deleted(&self, tenant: TenantId) -> bool {
        tenant != TenantId::SYSTEM
            && tenant.0 < self.facts.source.cluster.next_tenant
            && self.tenants.binary_search_by_key(&tenant, |(id, _)| *id).is_err()
    }
}

impl Deref for Facts {
    type Target = [(Bytes, Bytes)];

    fn deref(&self) -> &Self::Target {
        self.encoded.get_or_init(|| self.source.encode())
    }
}

impl<'a> IntoIterator for &'a Facts {
    type Item = &'a (Bytes, Bytes);
    type IntoIter = std::slice::Iter<'a, (Bytes, Bytes)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl Source {
    fn encode(&self) -> Vec<(Bytes, Bytes)> {
        let cluster = &self.cluster;
        let mut all = vec![
            (facts::digest_key(), facts::digest(self.digest.hash)),
            (facts::next_tenant_key(), facts::next_tenant(cluster.next_tenant)),
        ];
        if let Some(membership) = &cluster.membership {
            all.push((facts::membership_key(), facts::membership(membership)));
        }
        for (member, kind) in &cluster.alarms {
            all.push((facts::alarm_key(*member, *kind), facts::alarm()));
        }
        for record in cluster.members.values() {
            all.push((facts::member_key(record.id), facts::member(record)));
        }
        if cluster.hosts.version > 0 {
            all.push((facts::hosts_key(), facts::hosts(&cluster.hosts)));
        }
        if cluster.level > level::FIRST {
            all.push((facts::level_key(), facts::level(cluster.level, &cluster.salt)));
        }
        if cluster.epoch != Epoch::default() {
            all.push((facts::epoch_key(), facts::epoch(cluster.epoch)));
        }
        for ((node, incarnation), last) in &cluster.journals {
            let key = facts::journal_key(*node, *incarnation);
            all.push((key, facts::journal(*last)));
        }
        for (member, key) in &cluster.signers {
            all.push((facts::signer_key(*member, key), facts::signer()));
        }
        for ((tenant, sink), before) in &cluster.sink_progress {
            all.push((facts::sink_progress_key(*tenant, sink), facts::sink_progress(*before)));
        }
        for (id, head) in &self.trails {
            all.push((facts::trail_key(*id), facts::trail(head)));
        }
        for (id, keyspace) in &self.tenants {
            all.push((facts::tenant_key(*id), facts::tenant(keyspace.record())));
            all.push((facts::counters_key(*id), facts::counters(&**keyspace)));
            for lease in keyspace.leases() {
                all.push((facts::lease_key(*id, lease.id()), facts::lease(lease)));
            }
        }
        let system = (TenantId::SYSTEM, &cluster.requests);
        for (id, requests) in self.requests.iter().map(|(id, of)| (*id, of)).chain([system]) {
            for request in requests.iter() {
                all.push((facts::request_key(id, &request.id), facts::request(request)));
            }
        }
        all.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        all
    }
}

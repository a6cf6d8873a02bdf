//! A tenant in memory for tests and benchmarks, to which planned transactions can be applied.
//!
//! It stores the current versions of keys and their leases, but no history. Like the store, it increments the rules
//! revision for each transaction that changes a key in the space of rules.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_domain::access::change::AccessChange;
use meridian_domain::access::compile::{CompiledRights, compile};
use meridian_domain::access::grant::AccessContext;
use meridian_domain::access::{Action, Caller, Identity, Principal, authorize};
use meridian_domain::change::WaitingChange;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{AlarmKind, Command, MemberRecord};
use meridian_domain::config::key::Key;
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::row::{Row, RowState};
use meridian_domain::intent::Intent;
use meridian_domain::key::Space;
use meridian_domain::kv::{KeyValue, LeaseId, Order, Range, RangeReply, Target, compare};
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::plan::plan;
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::stamp::Stamp;
use meridian_domain::tenant::{Quota, Retention, TenantRecord, Usage};
use meridian_domain::txn::{Op, Txn};
use meridian_domain::view::{CachedRow, ClusterView, LeaseView, RowCache, View};

/// The current time, unless a test sets another one.
pub const NOW_MS: u64 = 1_700_000_000_000;

/// The tenant, with the parts of the cluster's state that planning reads.
pub struct TestTenant {
    pub record: TenantRecord,
    pub revision: Revision,
    pub compacted: Revision,
    pub rules_revision: u64,
    pub others: Vec<TenantRecord>,
    pub alarms: Vec<(u64, AlarmKind)>,
    pub guarded: bool,
    pub members: Vec<MemberRecord>,
    pub residencies: Vec<(TenantName, Vec<Box<str>>)>,
    pub keys: BTreeMap<(Space, Bytes), KeyValue>,
    pub leases: Vec<LeaseId>,
    /// The level of the cluster.
    pub level: u32,
    /// The time of requests.
    pub now_ms: u64,
    /// The number of reads and of the rows that they returned.
    pub rows_read: AtomicUsize,
    /// The memory that computations have announced.
    pub spent_bytes: AtomicUsize,
    pub derived: OnceLock<CachedRow>,
}

/// A tenant without quota.
pub fn record(id: u32, name: &str) -> TenantRecord {
    TenantRecord {
        id: TenantId(id),
        name: TenantName::new(name).unwrap(),
        quota: Quota::default(),
        retention: Retention::default(),
        created: Stamp::default(),
    }
}

impl TestTenant {
    /// The tenant `default` before its first write.
    pub fn empty() -> Self {
        Self::of(1, TenantName::DEFAULT)
    }

    /// A tenant before its first write.
    pub fn of(id: u32, name: &str) -> Self {
        Self {
            record: record(id, name),
            revision: 1,
            compacted: 0,
            rules_revision: 0,
            others: vec![],
            alarms: vec![],
            guarded: false,
            members: vec![],
            residencies: vec![],
            keys: BTreeMap::new(),
            leases: vec![],
            now_ms: NOW_MS,
            level: 0,
            rows_read: AtomicUsize::new(0),
            spent_bytes: AtomicUsize::new(0),
            derived: OnceLock::new(),
        }
    }

    /// Returns the current permissions of an identity.
    pub fn rights(&self, identity: &Identity) -> Result<CompiledRights, Rejection> {
        self.rights_at(identity, NOW_MS)
    }

    /// Returns the permissions of an identity at a given time.
    pub fn rights_at(&self, identity: &Identity, now_ms: u64) -> Result<CompiledRights, Rejection> {
        let at = AccessContext { now_ms: Some(now_ms), source: None };
        compile(self, identity, &at)
    }

    /// Returns a principal with the permissions of an identity.
    pub fn caller(&self, identity: Identity) -> Result<Principal, Rejection> {
        let rights = Arc::new(self.rights(&identity)?);
        let identity = Arc::new(identity);
        Ok(Principal::Caller(Arc::new(Caller { identity, rights })))
    }

    /// Returns the principal of a user; `anonymous` and `system` are the special principals.
    pub fn principal(&self, name: &str) -> Result<Principal, Rejection> {
        match name {
            "anonymous" => Ok(Principal::Anonymous),
            "system" => Ok(Principal::System),
            user => self.caller(Identity::user(self.record.id, user)),
        }
    }

    /// A request at the present time.
    pub fn call<'a>(&'a self, principal: &'a Principal) -> Call<'a> {
        Call::new(self, principal, self.now_ms)
    }

    /// Plans and applies a write. Returns whether its compares were true. `as:NAME` is an anonymous caller who claims a name.
    pub fn write(&mut self, user: &str, intent: Intent) -> Result<bool, Rejection> {
        let claimed = user.strip_prefix("as:");
        let principal = self.principal(claimed.map_or(user, |_| "anonymous"))?;
        let call = Call { claimed_name: claimed.unwrap_or_default(), ..self.call(&principal) };
        let plan = plan(&CHECKS, call, intent)?;
        assert_eq!(plan.guards.rules_revision, Some(self.rules_revision));
        match &plan.command {
            Command::Txn(txn) => Ok(self.apply(txn)),
            Command::Sequence(steps) => Ok(steps.iter().all(|step| self.apply(&step.txn))),
            _ => Ok(true),
        }
    }

    /// Changes the access rules as a user.
    pub fn change(&mut self, user: &str, change: AccessChange) -> Result<bool, Rejection> {
        self.write(user, Intent::Access(change))
    }

    /// Checks whether a user may do something.
    pub fn may(&self, user: &str, action: Action<'_>) -> Result<(), Rejection> {
        authorize(self, &self.principal(user)?, action).map(drop)
    }

    /// Applies a transaction without nested ones, like the store.
    pub fn apply(&mut self, txn: &Txn) -> bool {
        let holds = txn.compares.iter().all(|compared| {
            let reply = self.range(&Range::of(compared.space, compared.range.clone()));
            compare::holds(compared, &reply.unwrap().kvs)
        });
        let ops = if holds { &txn.success } else { &txn.failure };
        let revision = self.revision + 1;
        let (mut changed, mut rules) = (false, false);
        for op in ops {
            match op {
                Op::Put(put) => {
                    let location = (put.space, put.key.clone());
                    let old = self.keys.get(&location);
                    let kv = KeyValue {
                        key: put.key.clone(),
                        create_revision: old.map_or(revision, |kv| kv.create_revision),
                        mod_revision: revision,
                        version: old.map_or(0, |kv| kv.version) + 1,
                        value: put.value.clone().unwrap(),
                        lease: put.lease.unwrap(),
                    };
                    self.keys.insert(location, kv);
                    changed = true;
                    rules |= put.space == Space::ACCESS;
                }
                Op::Delete(delete) => {
                    let before = self.keys.len();
                    if delete.range.is_single() {
                        self.keys.remove(&(delete.space, delete.range.start.clone()));
                    } else {
                        self.keys.retain(|(space, key), _| {
                            *space != delete.space || !delete.range.contains(key)
                        });
                    }
                    changed |= self.keys.len() < before;
                    rules |= self.keys.len() < before && delete.space == Space::ACCESS;
                }
                Op::Range(_) | Op::Txn(_) => panic!("not in the plans of this test"),
            }
        }
        self.revision += i64::from(changed);
        self.rules_revision += u64::from(rules);
        holds
    }

    /// Replaces the edits of a waiting change, as if another version had stored it.
    pub fn replace_waiting(&mut self, set: ChangeSet) {
        let key = Key::Waiting(set.id.clone());
        let held = RowReader::of(self).get(&key).unwrap().unwrap();
        let waiting = WaitingChange { set, ..held.state().unwrap() };
        let row = Row { state: RowState::encode(&waiting), ..held.row.clone() };
        self.keys.get_mut(&(Space::CONFIG, key.encode())).unwrap().value = row.encode();
    }

    /// Writes a key, optionally with a lease.
    pub fn put(&mut self, key: &'static str, value: &'static str, lease: LeaseId) {
        if lease != 0 && !self.leases.contains(&lease) {
            self.leases.push(lease);
        }
        self.revision += 1;
        let kv = KeyValue {
            key: key.into(),
            create_revision: self.revision,
            mod_revision: self.revision,
            version: 1,
            value: value.into(),
            lease,
        };
        self.keys.insert((Space::RAW, key.into()), kv);
    }
}

impl View for TestTenant {
    fn tenant(&self) -> &TenantRecord {
        &self.record
    }
    fn revision(&self) -> Revision {
        self.revision
    }
    fn compacted(&self) -> Revision {
        self.compacted
    }
    fn rules_revision(&self) -> u64 {
        self.rules_revision
    }
    fn usage(&self) -> Usage {
        Usage::default()
    }
    fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let from = (range.space, range.range.start.clone());
        let mut kvs: Vec<KeyValue> = self
            .keys
            .range(from..)
            .take_while(|((space, key), _)| *space == range.space && range.range.contains(key))
            .map(|(_, kv)| kv.clone())
            .collect();
        let count = kvs.len() as i64;
        if range.count_only {
            kvs.clear();
        }
        kvs.retain(|kv| range.bounds.admit(kv));
        let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(usize::MAX);
        let mut more = false;
        if range.order == Order::Unordered && range.bounds.is_off() {
            more = kvs.len() > limit;
            kvs.truncate(limit);
        }
        kvs.sort_by(|a, b| {
            let ordering = match range.target {
                Target::Key => a.key.cmp(&b.key),
                Target::Value => a.value.cmp(&b.value),
                Target::Version => a.version.cmp(&b.version),
                Target::Create => a.create_revision.cmp(&b.create_revision),
                Target::Mod => a.mod_revision.cmp(&b.mod_revision),
            };
            if range.order == Order::Descend { ordering.reverse() } else { ordering }
        });
        more |= kvs.len() > limit;
        kvs.truncate(limit);
        if range.keys_only {
            for kv in &mut kvs {
                kv.value = Bytes::new();
            }
        }
        self.rows_read.fetch_add(1 + kvs.len(), Ordering::Relaxed);
        Ok(RangeReply { kvs, more, count })
    }
    fn spend(&self, bytes: usize) -> Result<(), Rejection> {
        self.spent_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }
    fn row_cache(&self) -> Option<&dyn RowCache> {
        Some(self)
    }
    fn lease(&self, id: LeaseId) -> Option<LeaseView> {
        self.leases.contains(&id).then(|| LeaseView {
            id,
            ttl_seconds: 60,
            checkpoint_seconds: 0,
            keys: self.lease_keys(id).len(),
        })
    }
    fn leases(&self) -> Vec<LeaseId> {
        self.leases.clone()
    }
    fn lease_keys(&self, id: LeaseId) -> Vec<Bytes> {
        let attached = self.keys.values().filter(|kv| kv.lease == id);
        attached.map(|kv| kv.key.clone()).collect()
    }
    fn cluster(&self) -> &dyn ClusterView {
        self
    }
}

/// Keeps no rows, because tests replace them without a new revision.
impl RowCache for TestTenant {
    fn get(&self, _: Space, _: &Bytes, _: Revision) -> Option<CachedRow> {
        None
    }
    fn insert(&self, _: Space, _: &Bytes, _: Revision, _: usize, _: CachedRow) {}
    fn derived(&self) -> &OnceLock<CachedRow> {
        &self.derived
    }
}

impl ClusterView for TestTenant {
    fn tenant_named(&self, name: &TenantName) -> Option<TenantRecord> {
        let mut others = self.others.iter();
        others.find(|tenant| tenant.name == *name).cloned()
    }
    fn tenants(&self) -> Vec<(TenantRecord, Usage)> {
        let others = self.others.iter();
        others.map(|tenant| (tenant.clone(), Usage::default())).collect()
    }
    fn alarms(&self) -> Vec<(u64, AlarmKind)> {
        self.alarms.clone()
    }
    fn members(&self) -> Vec<MemberRecord> {
        self.members.clone()
    }
    fn residencies(&self) -> Vec<(TenantName, Vec<Box<str>>)> {
        self.residencies.clone()
    }
    fn is_auth_enabled(&self) -> bool {
        self.guarded
    }
    fn level(&self) -> u32 {
        self.level
    }
}

//! A tenant in memory, to which transactions are applied as the store applies them.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_access::principal::Principal;
use meridian_access::request::{Call, FeatureWrite, Read};
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::change::{ChangeOperation, ConfigIntent};
use meridian_configuration::format::json;
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::name::{Application, ChangeId, Document};
use meridian_configuration::row::ApplicationState;
use meridian_core::command::{AlarmKind, MemberRecord};
use meridian_core::key::Space;
use meridian_core::kv::{KeyValue, LeaseId, Range, RangeReply};
use meridian_core::level;
use meridian_core::name::{TenantId, TenantName};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::stamp::Stamp;
use meridian_core::tenant::{Quota, Retention, TenantRecord, Usage};
use meridian_core::txn::{Op, Txn, compare};
use meridian_core::view::{ClusterView, LeaseView, View};

pub struct Store {
    /// The time of requests.
    pub now_ms: u64,
    pub level: u32,
    record: TenantRecord,
    rows: BTreeMap<(Space, Bytes), KeyValue>,
    revision: Revision,
}

impl Store {
    pub fn new(now_ms: u64) -> Self {
        let record = TenantRecord {
            id: TenantId::DEFAULT,
            name: TenantName::new("acme").unwrap(),
            quota: Quota::default(),
            retention: Retention::default(),
            created: Stamp::default(),
        };
        Self { now_ms, level: level::NEWEST, record, rows: BTreeMap::new(), revision: 1 }
    }

    /// Applies a transaction. Returns whether its guards hold.
    pub fn apply(&mut self, txn: &Txn) -> bool {
        let holds = txn.compares.iter().all(|compared| {
            let found = self.range(&Range::of(compared.space, compared.range.clone())).unwrap();
            compare::holds(compared, &found.kvs)
        });
        if !holds {
            return false;
        }
        if !txn.writes_rules_only() {
            self.revision += 1;
        }
        for op in &txn.success {
            match op {
                Op::Put(put) => {
                    let key = (put.space, put.key.clone());
                    let before = self.rows.get(&key);
                    let row = KeyValue {
                        key: put.key.clone(),
                        create_revision: before.map_or(self.revision, |row| row.create_revision),
                        mod_revision: self.revision,
                        version: before.map_or(0, |row| row.version) + 1,
                        value: put.value.clone().unwrap(),
                        lease: 0,
                    };
                    self.rows.insert(key, row);
                }
                Op::Delete(delete) => self.rows.retain(|(space, key), _| {
                    *space != delete.space || !delete.range.contains(key)
                }),
                Op::Range(_) | Op::Txn(_) => unreachable!(),
            }
        }
        true
    }

    fn call(&self) -> Call<'_> {
        Call::new(self, &Principal::System, self.now_ms)
    }

    /// Plans and applies a write.
    pub fn write(&mut self, write: &impl FeatureWrite) -> Result<(), Rejection> {
        let txn = write.plan(self.call())?;
        assert!(self.apply(&txn));
        Ok(())
    }

    pub fn read<R: Read>(&self, read: &R) -> R::Answer {
        read.answer(self.call()).unwrap()
    }

    /// Sets a document of an application, which is created if necessary.
    pub fn set(
        &mut self,
        application: &str,
        document: &str,
        content: &str,
    ) -> Result<(), Rejection> {
        let name = Application::new(application)?;
        let layer = Layer {
            application: Some(name.clone()),
            document: Document::new(document)?,
            place: Place::Defaults,
        };
        let content = json::read(content.as_bytes()).unwrap();
        let edits = vec![
            Edit::SetApplication { name, state: ApplicationState::default(), base: None },
            Edit::SetContent { layer, content, source: None, base: None },
        ];
        self.commit(edits)
    }

    /// Commits a change, whose name is `c` and the present revision.
    pub fn commit(&mut self, edits: Vec<Edit>) -> Result<(), Rejection> {
        let set = ChangeSet::new(ChangeId::new(&format!("c{}", self.revision))?, edits);
        let operation = ChangeOperation::Commit(set);
        self.write(&ConfigIntent { operation })
    }

    pub fn count(&self, prefix: &[u8]) -> usize {
        let keys = self.rows.keys().filter(|(space, _)| *space == Space::SERVICE_LEVEL);
        keys.filter(|(_, key)| key.starts_with(prefix)).count()
    }

    pub fn current(&self) -> Revision {
        self.revision
    }
}

impl View for Store {
    fn tenant(&self) -> &TenantRecord {
        &self.record
    }
    fn revision(&self) -> Revision {
        self.revision
    }
    fn compacted(&self) -> Revision {
        0
    }
    fn rules_revision(&self) -> u64 {
        0
    }
    fn usage(&self) -> Usage {
        Usage::default()
    }
    fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let rows = self.rows.range((range.space, range.range.start.clone())..);
        let rows = rows.take_while(|((space, key), _)| {
            *space == range.space && (range.range.contains(key) || *key == range.range.start)
        });
        let found = rows.filter(|((_, key), _)| range.range.contains(key));
        let kvs: Vec<KeyValue> = found.map(|(_, row)| row.clone()).collect();
        Ok(RangeReply { count: kvs.len() as i64, kvs, more: false })
    }
    fn lease(&self, _: LeaseId) -> Option<LeaseView> {
        None
    }
    fn leases(&self) -> Vec<LeaseId> {
        vec![]
    }
    fn lease_keys(&self, _: LeaseId) -> Vec<Bytes> {
        vec![]
    }
    fn cluster(&self) -> &dyn ClusterView {
        self
    }
}

impl ClusterView for Store {
    fn tenant_named(&self, _: &TenantName) -> Option<TenantRecord> {
        None
    }
    fn tenants(&self) -> Vec<(TenantRecord, Usage)> {
        vec![]
    }
    fn alarms(&self) -> Vec<(u64, AlarmKind)> {
        vec![]
    }
    fn members(&self) -> Vec<MemberRecord> {
        vec![]
    }
    fn level(&self) -> u32 {
        self.level
    }
}

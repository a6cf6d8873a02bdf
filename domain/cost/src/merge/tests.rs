//! Tests of merging with the rows of a tenant in memory.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use bytes::Bytes;
use meridian_access::principal::Principal;
use meridian_access::request::Call;
use meridian_core::command::{AlarmKind, MemberRecord};
use meridian_core::key::Space;
use meridian_core::kv::{KeyValue, LeaseId, Range, RangeReply};
use meridian_core::name::{TenantId, TenantName};
use meridian_core::revision::Revision;
use meridian_core::stamp::Stamp;
use meridian_core::tenant::{Quota, Retention, TenantRecord};
use meridian_core::time::DAY_MS;
use meridian_core::txn::{Op, compare};
use meridian_core::view::{ClusterView, LeaseView};

use super::*;
use crate::BatchId;
use crate::rows::{names, packs, usage, usage_by_day};

/// The tenant `default` with its rows.
#[expect(clippy::struct_field_names, reason = "the usual term for both")]
pub(crate) struct Rows {
    pub level: u32,
    record: TenantRecord,
    rows: BTreeMap<(Space, Bytes), KeyValue>,
}

impl Rows {
    pub fn new() -> Self {
        let name = TenantName::new(TenantName::DEFAULT).unwrap();
        let (quota, retention) = (Quota::default(), Retention::default());
        let created = Stamp::default();
        let record = TenantRecord { id: TenantId::DEFAULT, name, quota, retention, created };
        Self { level: meridian_core::level::NEWEST, record, rows: BTreeMap::new() }
    }

    /// Plans and applies a write. Returns whether it changes something.
    pub fn write(&mut self, write: &impl LeaderWrite, now_ms: u64) -> bool {
        let txn = write.plan(Call::new(self, &Principal::System, now_ms)).unwrap();
        assert!(txn.writes_rules_only(), "it would create a revision");
        self.apply(&txn)
    }

    pub fn apply(&mut self, txn: &Txn) -> bool {
        for compared in &txn.compares {
            let found = self.range(&Range::of(compared.space, compared.range.clone())).unwrap();
            assert!(compare::holds(compared, &found.kvs));
        }
        for op in &txn.success {
            match op {
                Op::Put(put) => {
                    let key = (put.space, put.key.clone());
                    let version = self.rows.get(&key).map_or(0, |row| row.version) + 1;
                    let row = KeyValue {
                        key: put.key.clone(),
                        create_revision: 1,
                        mod_revision: 1,
                        version,
                        value: put.value.clone().unwrap(),
                        lease: 0,
                    };
                    self.rows.insert(key, row);
                }
                Op::Delete(delete) => {
                    let is_kept = |space: Space, key: &Bytes| {
                        space != delete.space || !delete.range.contains(key)
                    };
                    self.rows.retain(|(space, key), _| is_kept(*space, key));
                }
                Op::Range(_) | Op::Txn(_) => unreachable!(),
            }
        }
        !txn.success.is_empty()
    }

    /// The sum of all stored usage.
    fn sum(&self) -> Usage {
        let mut sum = Usage::default();
        for usage in usage(self, 0..u32::MAX / 24).unwrap().values() {
            sum.add(usage);
        }
        sum
    }

    pub fn count(&self, letter: u8) -> usize {
        self.rows.keys().filter(|(_, key)| key[0] == letter).count()
    }
}

impl View for Rows {
    fn tenant(&self) -> &TenantRecord {
        &self.record
    }
    fn revision(&self) -> Revision {
        1
    }
    fn compacted(&self) -> Revision {
        0
    }
    fn rules_revision(&self) -> u64 {
        0
    }
    fn usage(&self) -> meridian_core::tenant::Usage {
        meridian_core::tenant::Usage::default()
    }
    fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let rows = self.rows.iter();
        let found =
            rows.filter(|((space, key), _)| *space == range.space && range.range.contains(key));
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

impl ClusterView for Rows {
    fn level(&self) -> u32 {
        self.level
    }
    fn tenant_named(&self, _: &TenantName) -> Option<TenantRecord> {
        None
    }
    fn tenants(&self) -> Vec<(TenantRecord, meridian_core::tenant::Usage)> {
        vec![]
    }
    fn alarms(&self) -> Vec<(u64, AlarmKind)> {
        vec![]
    }
    fn members(&self) -> Vec<MemberRecord> {
        vec![]
    }
}

const START: u64 = 20_000 * DAY_MS;

fn batch(incarnation: u64, number: u64, at_ms: u64, reads: u64) -> Batch {
    let usage = Usage { reads, ..Usage::default() };
    Batch {
        id: BatchId { incarnation, number },
        hour: (at_ms / HOUR_MS) as u32,
        tenants: [(2, usage), (1_001, usage)].into(),
    }
}

fn sample(bytes: u64) -> Sample {
    Sample { tenant: 2, name: "a".into(), bytes, keys: 3, created_ms: 0 }
}

fn merge(batches: &[Batch], samples: &[Sample]) -> MergeUsage {
    MergeUsage { pack: 0, batches: batches.into(), samples: samples.into() }
}

#[test]
fn a_batch_is_counted_once_whoever_is_the_leader() {
    let mut rows = Rows::new();
    let (first, second) = (batch(7, 1, START, 5), batch(7, 2, START, 3));
    assert!(rows.write(&merge(std::slice::from_ref(&first), &[]), START));
    // The acknowledgement was lost, and the member has restarted.
    let restarted = batch(8, 1, START, 1);
    let all = [first, second, restarted];
    assert!(rows.write(&merge(&all, &[]), START));
    assert!(!rows.write(&merge(&all, &[]), START));
    assert_eq!(rows.sum().reads, 9);
    let other = MergeUsage { pack: 1, ..merge(&all, &[]) };
    assert!(rows.write(&other, START));
    assert_eq!(rows.sum().reads, 18, "the other tenant is in another pack");
}

#[test]
fn a_new_tenant_is_charged_from_its_creation() {
    let mut rows = Rows::new();
    rows.write(&merge(&[], &[sample(0)]), START);
    let new = Sample { created_ms: START + 50_000, ..sample(100) };
    rows.write(&merge(&[], &[new]), START + 60_000);
    assert_eq!((rows.sum().byte_seconds, rows.sum().key_seconds), (1_000, 30));
}

#[test]
fn stored_data_is_charged_by_time() {
    let mut rows = Rows::new();
    let minute = 60 * 1_000;
    rows.write(&merge(&[], &[sample(100)]), START);
    rows.write(&merge(&[], &[sample(200)]), START + minute + 500);
    rows.write(&merge(&[], &[sample(200)]), START + 2 * minute);
    let stored = rows.sum();
    assert_eq!((stored.byte_seconds, stored.key_seconds), (200 * 120, 3 * 120));
    assert_eq!(names(&rows).unwrap()[&2], "a".into());
    // The clock jumps back by a day, and then forward by a year.
    rows.write(&merge(&[], &[sample(200)]), START - DAY_MS);
    assert_eq!(rows.sum().byte_seconds, stored.byte_seconds);
    rows.write(&merge(&[], &[sample(1)]), START + 365 * DAY_MS);
    assert_eq!(rows.sum().byte_seconds, stored.byte_seconds + SAMPLED_MS_MAX / 1_000);
}

#[test]
fn hours_become_days_and_a_wrong_clock_removes_nothing() {
    let mut rows = Rows::new();
    let hours = 24 * 70;
    for hour in 0..hours {
        let now = START + hour * HOUR_MS;
        rows.write(&merge(&[batch(7, hour + 1, now, 1)], &[]), now);
    }
    assert_eq!((rows.count(b'h'), rows.count(b'd')), (HOURS_MAX, DAYS_MAX));
    assert_eq!(rows.sum().reads, (DAYS_MAX as u64 + 2) * 24);
    let far = START + 4_000 * DAY_MS;
    rows.write(&merge(&[batch(7, hours + 1, far, 1)], &[]), far);
    assert!(rows.sum().reads >= DAYS_MAX as u64 * 24, "one period at most makes room");
}

#[test]
fn the_usage_of_deleted_tenants_is_kept_as_long_as_that_of_others() {
    let mut rows = Rows::new();
    let store = |rows: &mut Rows, day: u64| {
        let now = START + day * DAY_MS;
        let merged = merge(&[batch(7, day + 1, now, 1)], &[sample(5)]);
        rows.write(&MergeUsage { pack: 1, samples: vec![], ..merged.clone() }, now);
        rows.write(&merged, now);
    };
    store(&mut rows, 0);
    let gone = Sample { tenant: 1_001, name: "gone".into(), bytes: 1, keys: 1, created_ms: 0 };
    rows.write(&MergeUsage { pack: 1, ..merge(&[], &[gone]) }, START);
    let of_gone = |rows: &Rows| {
        let used = usage(rows, 0..u32::MAX / 24).unwrap().contains_key(&1_001);
        (used, names(rows).unwrap().contains_key(&1_001), packs(rows).unwrap().contains(&1))
    };
    assert_eq!(of_gone(&rows), (true, true, true));
    // The tenants of the pack 1 do nothing any more.
    for day in 1..=DAYS_MAX as u64 + HOURS_MAX as u64 {
        let now = START + day * DAY_MS;
        let own = Batch {
            tenants: [(2, Usage { reads: 1, ..Usage::default() })].into(),
            ..batch(7, day + 1, now, 1)
        };
        rows.write(&merge(&[own], &[sample(5)]), now);
        let before = of_gone(&rows);
        let is_changed = rows.write(&MergeUsage { pack: 1, ..merge(&[], &[]) }, now);
        assert!(before == of_gone(&rows) || is_changed);
        if day < DAYS_MAX as u64 {
            assert_eq!(of_gone(&rows), (true, true, true), "{day}");
        }
    }
    assert_eq!(of_gone(&rows), (false, false, false));
    assert_eq!(names(&rows).unwrap().len(), 1);
    let day = (START / DAY_MS) as u32 + 100;
    let by_day = usage_by_day(&rows, day..day + 2, &[2].into()).unwrap();
    let reads: Vec<(u32, u64)> = by_day.iter().map(|(day, of)| (*day, of[&2].reads)).collect();
    assert_eq!(reads, [(day, 1), (day + 1, 1)]);
}

#[test]
fn ten_thousand_tenants_need_a_bounded_number_of_bytes() {
    let mut rows = Rows::new();
    let usage = Usage {
        reads: 1_000_000,
        writes: 100_000,
        received: 100_000_000,
        sent: 1_000_000_000,
        watch_ms: 36_000_000,
        byte_seconds: 1 << 45,
        key_seconds: 1 << 30,
        ..Usage::default()
    };
    let tenants = (0..PACK_TENANTS).map(|tenant| (tenant, usage)).collect();
    let hour = (START / HOUR_MS) as u32;
    let batch = Batch { id: BatchId { incarnation: 1, number: 1 }, hour, tenants };
    rows.write(&merge(&[batch], &[]), START);
    let row = rows.rows.iter().find(|((_, key), _)| key[0] == b'h').unwrap().1;
    let periods = HOURS_MAX + DAYS_MAX;
    let total = row.value.len() * periods * 10;
    assert!(total < 45_000_000, "{total} bytes");
}

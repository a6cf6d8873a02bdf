//! Tests of the swap of two tenants.

use meridian_core::command::AdminCommand;
use meridian_core::name::TenantName;
use meridian_core::tenant::{Quota, Retention};

use super::*;
use crate::mvcc::exchange::{Work, first_beyond};

const COPY: TenantId = TenantId(2);

fn name(name: &str) -> TenantName {
    TenantName::new(name).unwrap()
}

/// The tenants `default` and `copy`.
fn two_tenants(quota: Quota) -> Rig {
    let mut rig = Rig::new();
    rig.run(Command::Admin(AdminCommand::TenantCreate {
        name: name("copy"),
        quota,
        retention: Retention::default(),
    }));
    rig
}

fn put_in(rig: &mut Rig, tenant: TenantId, key: &str, value: &str, lease: LeaseId) {
    let command = Command::Txn(Txn::single(put_op(key, value, lease)));
    let receipt = rig.apply(&record(&Proposal { tenant, ..proposal_of(command) }));
    assert!(matches!(receipt.verdict, Verdict::Applied(_)));
    rig.machine.publish();
}

fn swap(rig: &mut Rig) -> Receipt {
    swap_with(rig, vec![(Space::RAW, KeyRange::all())], None)
}

fn swap_with(rig: &mut Rig, ranges: Vec<(Space, KeyRange)>, txns: Option<[Txn; 2]>) -> Receipt {
    let command = Command::Admin(AdminCommand::TenantSwap {
        first: name("default"),
        second: name("copy"),
        ranges,
        txns: txns.map(Box::new),
    });
    let receipt =
        rig.apply(&record(&Proposal { tenant: TenantId::SYSTEM, ..proposal_of(command) }));
    rig.machine.publish();
    receipt
}

/// The keys of a tenant with their values.
fn keys(rig: &Rig, tenant: TenantId) -> Vec<String> {
    let view = rig.machine.store().tenant(tenant).unwrap().view();
    let found = view.range(&Range::of(Space::RAW, KeyRange::all())).unwrap();
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    let pairs = found.kvs.iter();
    pairs.map(|kv| format!("{}={}", text(&kv.key), text(&kv.value))).collect()
}

#[test]
fn the_transactions_share_a_revision_with_the_configuration_or_nothing_changes() {
    let mut rig = two_tenants(Quota::default());
    let rows = (0..1_500).map(|n| Space::CONFIG.put(format!("c{n}").into(), Bytes::new()));
    let txn = Txn { success: rows.collect(), ..Txn::default() };
    rig.apply(&record(&Proposal { tenant: COPY, ..proposal_of(Command::Txn(txn)) }));
    put_in(&mut rig, COPY, "k", "v", 0);

    let ranges = vec![(Space::CONFIG, KeyRange::prefix("c".into())), (Space::RAW, KeyRange::all())];
    let own = |guards| Txn::guarded(guards, vec![Space::CONFIG.put("h".into(), Bytes::new())]);
    let outdated = own(vec![Space::RAW.unchanged("k".into(), 0)]);
    let refused = swap_with(&mut rig, ranges.clone(), Some([own(vec![]), outdated]));
    assert_eq!(refused.verdict, Verdict::Rejected(Rejection::KeyNotFound));
    assert_eq!(rig.tenant().view().revision(), 1);

    swap_with(&mut rig, ranges, Some([own(vec![]), own(vec![])]));
    let view = rig.tenant().view();
    let rows = Space::CONFIG.rows(&view, KeyRange::all()).unwrap();
    assert_eq!((rows.len(), view.revision()), (1_501, 2));
    assert_eq!(keys(&rig, TenantId::DEFAULT), ["k=v"]);
}

#[test]
fn only_differences_are_written_and_no_revision_is_used_twice() {
    let mut rig = two_tenants(Quota::default());
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "3")] {
        put_in(&mut rig, TenantId::DEFAULT, key, value, 0);
    }
    for (key, value) in [("a", "1"), ("b", "7"), ("d", "4")] {
        put_in(&mut rig, COPY, key, value, 0);
    }
    assert_eq!(reply(&swap(&mut rig)), &Reply::Done);
    assert_eq!(keys(&rig, TenantId::DEFAULT), ["a=1", "b=7", "d=4"]);
    assert_eq!(keys(&rig, COPY), ["a=1", "b=2", "c=3"]);

    let found = rig.all(0).unwrap();
    let revisions: Vec<_> = found.kvs.iter().map(|kv| kv.mod_revision).collect();
    assert_eq!(revisions, [2, 5, 5], "`a` is equal in both");
    let past = rig.all(4).unwrap();
    assert_eq!(past.kvs.len(), 3, "earlier revisions can still be read");
    assert_eq!(rig.tenant().hub().revision(), 5);

    swap(&mut rig);
    assert_eq!(keys(&rig, TenantId::DEFAULT), ["a=1", "b=2", "c=3"]);
    assert_eq!(rig.tenant().view().revision(), 6);
}

#[test]
fn keys_of_leases_stay_with_their_holders() {
    let mut rig = two_tenants(Quota::default());
    rig.run(Command::LeaseGrant { id: 5, ttl_seconds: 9 });
    put_in(&mut rig, TenantId::DEFAULT, "lock", "mine", 5);
    put_in(&mut rig, COPY, "lock", "old", 0);
    put_in(&mut rig, COPY, "k", "1", 0);
    swap(&mut rig);
    assert_eq!(keys(&rig, TenantId::DEFAULT), ["k=1", "lock=mine"]);
    assert_eq!(keys(&rig, COPY), ["lock=old"]);
}

#[test]
fn a_quota_that_would_be_exceeded_rejects_the_whole_exchange() {
    let mut rig = two_tenants(Quota { keys: 1, ..Quota::default() });
    put_in(&mut rig, COPY, "x", "1", 0);
    for key in ["a", "b"] {
        put_in(&mut rig, TenantId::DEFAULT, key, "1", 0);
    }
    let receipt = swap(&mut rig);
    assert!(
        matches!(rejection(&receipt), Rejection::QuotaExceeded { tenant, used: 2, .. } if *tenant == name("copy"))
    );
    assert_eq!(keys(&rig, TenantId::DEFAULT), ["a=1", "b=1"]);
    assert_eq!(keys(&rig, COPY), ["x=1"]);
}

#[test]
fn many_keys_are_written_at_several_revisions_that_are_published_together() {
    let mut rig = two_tenants(Quota::default());
    for at in 0..2_500 {
        put_in(&mut rig, COPY, &format!("k{at:04}"), "1", 0);
    }
    let before = rig.tenant().view();
    swap(&mut rig);
    assert_eq!(before.revision(), 1);
    assert_eq!(rig.tenant().view().revision(), 4);
    assert_eq!(rig.all(0).unwrap().count, 2_500);
    assert!(keys(&rig, COPY).is_empty());
}

#[test]
fn an_exchange_is_divided_where_its_work_exceeds_the_limit() {
    let mut rig = two_tenants(Quota::default());
    for (key, value) in [("a", "1"), ("b", "1"), ("c", "1"), ("d", "1")] {
        put_in(&mut rig, TenantId::DEFAULT, key, value, 0);
    }
    for (key, value) in [("a", "1"), ("c", "2"), ("e", "12345")] {
        put_in(&mut rig, COPY, key, value, 0);
    }
    let root = |tenant| rig.machine.store().tenant(tenant).unwrap().root();
    let (first, second) = (root(TenantId::DEFAULT), root(COPY));
    let division = |compared, keys, bytes| {
        let limit = Work { compared, keys, bytes };
        let ranges = [(Space::RAW, KeyRange::all())];
        let beyond = first_beyond(&limit, &first, &second, &ranges)?;
        Some(String::from_utf8(beyond.1.to_vec()).unwrap())
    };
    // `a` is equal in both.
    assert_eq!(division(5, 4, 12), None);
    assert_eq!(division(4, 4, 12).as_deref(), Some("e"));
    assert_eq!(division(5, 2, 12).as_deref(), Some("d"));
    assert_eq!(division(5, 4, 11).as_deref(), Some("e"));
    let progress = division(0, 0, 0);
    assert_eq!(progress.as_deref(), Some("b"), "a part is never empty");
}

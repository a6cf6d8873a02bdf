//! Tests of cluster commands: tenants, alarms and members.

use std::time::Duration;

use meridian_core::command::{AdminCommand, AlarmKind, MemberRecord};
use meridian_core::epoch::Epoch;
use meridian_core::level;
use meridian_core::limits;
use meridian_core::name::TenantName;
use meridian_core::tenant::{Quota, QuotaKind, Retention};
use meridian_core::view::ClusterView;

use super::*;
use crate::store::new_secret;

fn name(name: &str) -> TenantName {
    TenantName::new(name).unwrap()
}

fn create(rig: &mut Rig, as_name: &str, quota: Quota) -> Receipt {
    let command = Command::Admin(AdminCommand::TenantCreate {
        name: name(as_name),
        quota,
        retention: Retention::default(),
    });
    rig.run(command)
}

fn put_in(rig: &mut Rig, tenant: u32, key: &str, value: &str) -> Receipt {
    let proposal = Proposal { tenant: TenantId(tenant), ..proposal_of(put(key, value)) };
    let receipt = rig.apply(&record(&proposal));
    rig.machine.publish();
    receipt
}

#[test]
fn only_clusters_with_the_same_origin_can_prove_that_they_replace_each_other() {
    let cluster = |salt| {
        let mut rig = Rig::new();
        let level = level::AUDIT;
        rig.run(Command::Admin(AdminCommand::LevelRaise { level, salt }));
        rig
    };
    let (mut new, old, foreign) = (cluster([1; 32]), cluster([1; 32]), cluster([2; 32]));
    let proof = |rig: &Rig, epoch| {
        let cluster = rig.machine.store().cluster();
        cluster.replacement_proof(0xa, 0xb, epoch)
    };
    assert!(proof(&new, 1).is_some());
    assert_eq!(proof(&new, 1), proof(&old, 1));
    assert_ne!(proof(&new, 1), proof(&old, 2));
    assert_ne!(proof(&new, 1), proof(&foreign, 1));
    assert_eq!(proof(&Rig::new(), 1), None, "without a secret");

    let replaces = |rig: &Rig, id| rig.machine.store().cluster().replaces(id);
    assert!(!replaces(&new, 0xa));
    let epoch = Epoch { number: 1, begins_muted: false };
    new.run(Command::Txn(epoch.replacement(0xa)));
    assert!(replaces(&new, 0xa) && !replaces(&new, 0xc));
}

#[test]
fn a_restored_cluster_knows_whether_its_secret_is_from_its_data() {
    let has_own = |salt| {
        let mut rig = Rig::new();
        let level = level::AUDIT;
        rig.run(Command::Admin(AdminCommand::LevelRaise { level, salt }));
        // The rig has epoch 0.
        !rig.machine.store().cluster().has_secret_of_its_data()
    };
    assert!(has_own(new_secret([7; 32], 0)));
    assert!(!has_own(new_secret([7; 32], 1)), "of another epoch");
    assert!(!has_own([7; 32]), "of an earlier version");
    let without = Rig::new();
    assert!(!without.machine.store().cluster().has_secret_of_its_data());
}

#[test]
fn tenants_have_revisions_of_their_own_and_numbers_are_not_reused() {
    let mut rig = Rig::new();
    create(&mut rig, "a", Quota::default());
    assert_eq!(put_in(&mut rig, 2, "k", "1").revision, 2);
    assert_eq!(put_in(&mut rig, 2, "k", "2").revision, 3);
    assert_eq!(rig.put("k", "1").revision, 2);
    rig.run(Command::Admin(AdminCommand::TenantDelete { name: name("a") }));
    let receipt = create(&mut rig, "a", Quota::default());
    assert!(matches!(reply(&receipt), Reply::Tenant(record) if record.id == TenantId(3)));
    assert_eq!(put_in(&mut rig, 3, "k", "1").revision, 2);
    let rejected = put_in(&mut rig, 2, "k", "1");
    assert!(matches!(rejection(&rejected), Rejection::TenantNotFound { .. }));
}

/// Readers find exactly the tenants of the machine, by number and by name, and know their size.
#[test]
fn readers_find_tenants_that_were_created_and_deleted_within_a_batch() {
    let mut rig = Rig::new();
    let admin = |rig: &mut Rig, command| rig.apply(&record(&proposal_of(Command::Admin(command))));
    let created = |tenant: &str| AdminCommand::TenantCreate {
        name: name(tenant),
        quota: Quota::default(),
        retention: Retention::default(),
    };
    let deleted = |tenant: &str| AdminCommand::TenantDelete { name: name(tenant) };
    for tenant in ["a", "b", "c"] {
        admin(&mut rig, created(tenant));
    }
    for (tenant, value) in [(2, "1"), (3, "22"), (4, "333")] {
        put_in(&mut rig, tenant, "k", value);
    }
    // `b` is another tenant now, and `d` was there only in between.
    for command in [deleted("b"), created("b"), created("d"), deleted("d"), deleted("a")] {
        admin(&mut rig, command);
    }
    let last = Proposal { tenant: TenantId(5), ..proposal_of(put("k", "4444")) };
    rig.apply(&record(&last));
    rig.machine.publish();
    let store = rig.machine.store();
    let found = store.tenants();
    let numbers: Vec<(u32, String)> =
        found.iter().map(|it| (it.id().0, it.record().name.to_string())).collect();
    assert_eq!(numbers, [(1, "default".into()), (4, "c".into()), (5, "b".into())]);
    let names = store.cluster().tenants();
    let names: Vec<&str> = names.iter().map(|(it, _)| it.name.as_str()).collect();
    assert_eq!(names, ["b", "c", "default"]);
    assert!(store.tenant_named("a").is_none() && store.tenant(TenantId(3)).is_none());
    assert_eq!(store.tenant_named("b").unwrap().id(), TenantId(5));
    let stored: u64 = found.iter().map(|it| it.root().stored_bytes()).sum();
    assert!(stored > 0);
    assert_eq!(store.stored_bytes(), stored);
}

#[test]
fn a_deleted_tenant_leaves_no_rows_and_its_watches_end() {
    let mut rig = Rig::new();
    rig.put("k", "1");
    let before = rig.rows();
    create(&mut rig, "a", Quota::default());
    let tenant = rig.machine.store().tenant_named("a").unwrap();
    for i in 0..20 {
        put_in(&mut rig, 2, "k", &i.to_string());
    }
    let grant = Command::LeaseGrant { id: 5, ttl_seconds: 9 };
    let proposal = with_id(Proposal { tenant: TenantId(2), ..proposal_of(grant) }, "r");
    rig.apply(&record(&proposal));
    // The last write and the deletion of the tenant are in one batch.
    let proposal = Proposal { tenant: TenantId(2), ..proposal_of(put("k", "last")) };
    rig.apply(&record(&proposal));
    let view = tenant.view();
    rig.run(Command::Admin(AdminCommand::TenantDelete { name: name("a") }));
    assert!(tenant.is_removed() && tenant.hub().is_closed());
    assert!(rig.machine.store().tenant_named("a").is_none());
    assert_eq!(view.revision(), 21, "an existing root can still be read");

    let after = rig.rows();
    let own = |key: &Bytes| key[0] > 2;
    assert_eq!(
        after.facts.iter().filter(|(key, _)| own(key)).collect::<Vec<_>>(),
        before.facts.iter().filter(|(key, _)| own(key)).collect::<Vec<_>>()
    );
    // The versions are removed in parts by the thread that writes, while none are pinned.
    for round in 0.. {
        let mut left = 0;
        rig.history.flush().unwrap();
        let pin = rig.history.pin();
        pin.versions(TenantId(2), Revision::MAX, &mut |_| {
            left += 1;
            Ok(())
        })
        .unwrap();
        drop(pin);
        if left == 0 {
            break;
        }
        assert!(round < 6_000, "{left} versions are left");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn the_default_tenant_stays_and_names_are_unique() {
    let mut rig = Rig::new();
    let receipt = rig.run(Command::Admin(AdminCommand::TenantDelete { name: name("default") }));
    assert_eq!(rejection(&receipt), &Rejection::TenantIsDefault);
    let receipt = create(&mut rig, "default", Quota::default());
    assert_eq!(rejection(&receipt), &Rejection::TenantExists { name: name("default") });
    let receipt = rig.run(Command::Admin(AdminCommand::TenantDelete { name: name("x") }));
    assert_eq!(rejection(&receipt), &Rejection::TenantNotFound { name: "x".into() });
    let change = Command::Admin(AdminCommand::TenantChange {
        name: name("x"),
        quota: None,
        retention: None,
    });
    let receipt = rig.run(change);
    assert_eq!(rejection(&receipt), &Rejection::TenantNotFound { name: "x".into() });
}

#[test]
fn a_quota_is_exact_and_still_allows_deletes_and_smaller_values() {
    let mut rig = Rig::new();
    let cost = 256 + 1 + 4;
    create(&mut rig, "a", Quota { bytes: 2 * cost, keys: 0, ..Quota::default() });
    assert_eq!(put_in(&mut rig, 2, "a", "1234").revision, 2);
    assert_eq!(put_in(&mut rig, 2, "b", "1234").revision, 3);
    let exceeded = |used| Rejection::QuotaExceeded {
        tenant: name("a"),
        kind: QuotaKind::Bytes,
        used,
        limit: 2 * cost,
    };
    let receipt = put_in(&mut rig, 2, "b", "12345");
    assert_eq!(rejection(&receipt), &exceeded(2 * cost + 1));
    let receipt = put_in(&mut rig, 2, "c", "");
    assert_eq!(rejection(&receipt), &exceeded(2 * cost + 257));
    assert_eq!(put_in(&mut rig, 2, "b", "123").revision, 4);

    let quota = Quota { bytes: 10, keys: 2, ..Quota::default() };
    rig.run(Command::Admin(AdminCommand::TenantChange {
        name: name("a"),
        quota: Some(quota),
        retention: None,
    }));
    assert_eq!(put_in(&mut rig, 2, "b", "12").revision, 5, "a tenant above its quota may shrink");
    let quota = Quota { bytes: 0, keys: 2, ..Quota::default() };
    rig.run(Command::Admin(AdminCommand::TenantChange {
        name: name("a"),
        quota: Some(quota),
        retention: None,
    }));
    let receipt = put_in(&mut rig, 2, "c", "");
    let keys =
        Rejection::QuotaExceeded { tenant: name("a"), kind: QuotaKind::Keys, used: 3, limit: 2 };
    assert_eq!(rejection(&receipt), &keys);
    assert_eq!(put_in(&mut rig, 2, "b", "longer").revision, 6);
}

#[test]
fn alerts_and_halts_have_space_in_a_full_tenant() {
    let mut rig = Rig::new();
    let quota = Quota { keys: 1, ..Quota::default() };
    create(&mut rig, "a", quota);
    assert_eq!(put_in(&mut rig, 2, "k", "").revision, 2);
    let mut put = |space, key: String| {
        let txn = Txn::single(Op::put(space, key.into(), Bytes::new()));
        let proposal = Proposal { tenant: TenantId(2), ..proposal_of(Command::Txn(txn)) };
        rig.apply(&record(&proposal))
    };
    for n in 0..limits::RESERVED_KEYS {
        let space = [Space::ALERT, Space::INCIDENT][n as usize % 2];
        reply(&put(space, n.to_string()));
    }
    for space in [Space::ALERT, Space::CONFIG] {
        let receipt = put(space, "more".into());
        assert!(matches!(rejection(&receipt), Rejection::QuotaExceeded { .. }), "{receipt:?}");
    }
}

#[test]
fn a_full_tenant_has_space_for_access_rules_and_records_of_changes() {
    let mut rig = Rig::new();
    let quota = Quota { keys: 1, ..Quota::default() };
    create(&mut rig, "a", quota);
    assert_eq!(put_in(&mut rig, 2, "k", "").revision, 2);
    let put = |rig: &mut Rig, space, key: &str| {
        let txn = Txn::single(Op::put(space, key.to_owned().into(), Bytes::new()));
        let proposal = Proposal { tenant: TenantId(2), ..proposal_of(Command::Txn(txn)) };
        match rig.apply(&record(&proposal)).verdict {
            Verdict::Applied(_) => true,
            Verdict::Rejected(Rejection::QuotaExceeded { .. }) => false,
            other => panic!("{other:?}"),
        }
    };
    assert!(put(&mut rig, Space::SUBJECT, "deletion-protection"));
    let add_history = |rig: &mut Rig| put(rig, Space::CONFIG, "h of a change");
    // Members of older versions reject the record, so all do until every member is new.
    assert!(!add_history(&mut rig));
    let (level, salt) = (level::OPERATOR_RESERVE, [7; 32]);
    rig.run(Command::Admin(AdminCommand::LevelRaise { level, salt }));
    assert!(add_history(&mut rig));
    assert!(!put(&mut rig, Space::CONFIG, "c of a layer"));
    assert!(!put(&mut rig, Space::RAW, "l"));
    assert!(put(&mut rig, Space::ACCESS, "user/ann"));
}

#[test]
fn a_transaction_over_quota_changes_nothing_even_if_it_deletes_first() {
    let mut rig = Rig::new();
    let quota = Quota { keys: 2, ..Quota::default() };
    let change = Command::Admin(AdminCommand::TenantChange {
        name: name("default"),
        quota: Some(quota),
        retention: None,
    });
    rig.run(change);
    rig.put("a", "1");
    let delete = Op::Delete(meridian_core::kv::Delete {
        space: Space::RAW,
        range: KeyRange::single(Bytes::from_static(b"a")),
        prev_kv: false,
    });
    let put_two = [put_op("b", "1", 0), put_op("c", "1", 0)];
    let swap = |ops: &[Op]| Command::Txn(Txn { success: ops.to_vec(), ..Txn::default() });
    let with_delete = [&[delete][..], &put_two].concat();
    assert_eq!(
        rig.run(swap(&with_delete)).revision,
        3,
        "one key is deleted, two are created: two keys"
    );
    let digest = rig.machine.digest().hash;
    let receipt = rig.run(swap(&[put_op("b", "2", 0), put_op("d", "1", 0)]));
    assert!(matches!(rejection(&receipt), Rejection::QuotaExceeded { used: 3, limit: 2, .. }));
    assert_eq!(rig.machine.digest().hash, digest);
    let all = rig.all(0).unwrap();
    assert_eq!(all.kvs.iter().map(|kv| kv.value.as_ref()).collect::<Vec<_>>(), [b"1", b"1"]);
    assert_eq!(rig.put("b", "3").revision, 4);
}

#[test]
fn alarms_and_members_are_facts_of_the_cluster() {
    let mut rig = Rig::new();
    let alarm = |member, raised| {
        Command::Admin(AdminCommand::Alarm { member, kind: AlarmKind::NoSpace, raised })
    };
    assert_eq!(reply(&rig.run(alarm(9, true))), &Reply::Alarm { changed: true });
    assert_eq!(reply(&rig.run(alarm(9, true))), &Reply::Alarm { changed: false });
    rig.run(alarm(7, true));
    let member = MemberRecord { id: 9, name: "n9".into(), instance: 3, ..MemberRecord::default() };
    rig.run(Command::Admin(AdminCommand::MemberPublish(member.clone())));
    let cluster = rig.machine.store().cluster();
    assert_eq!(cluster.alarms(), [(7, AlarmKind::NoSpace), (9, AlarmKind::NoSpace)]);
    assert_eq!(cluster.members(), [member]);
    rig.run(Command::Admin(AdminCommand::MemberForget { id: 9 }));
    let cluster = rig.machine.store().cluster();
    assert_eq!(cluster.alarms(), [(7, AlarmKind::NoSpace)]);
    assert!(cluster.members().is_empty());
}

#[test]
fn guards_make_a_plan_stale() {
    let mut rig = Rig::new();
    let mut proposal = proposal_of(put("a", "1"));
    proposal.guards = Guards { rules_revision: Some(0), term: Some(1), ..Guards::default() };
    assert_eq!(rig.apply(&record(&proposal.clone())).revision, 2);
    proposal.guards.term = Some(2);
    let receipt = rig.apply(&record(&proposal.clone()));
    assert_eq!((receipt.revision, receipt.verdict), (2, Verdict::Stale));
    proposal.guards = Guards { rules_revision: Some(1), ..Guards::default() };
    assert_eq!(rig.apply(&record(&proposal)).verdict, Verdict::Stale);
}

#[test]
fn a_state_without_any_write_of_a_tenant_is_read_back_from_history() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        let dir = dir.path().join("versions");
        let settings = crate::history::Settings::default();
        History::open(&dir, settings, Arc::new(crate::seal::Plain)).unwrap()
    };
    let at = LogId { term: 1, index: 1 };
    let (history, none) = open();
    assert!(none.is_none());
    let mut machine = Machine::new(history.clone(), Settings::default());
    machine.advance(at);
    machine.publish();
    let hash = machine.digest();
    history.flush().unwrap();
    drop((machine, history));
    let (history, rows) = open();
    let machine = Machine::load(rows.unwrap().as_mut(), history, Settings::default()).unwrap();
    assert_eq!(machine.digest(), hash);
    assert!(machine.store().tenant_named("default").is_some());
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn a_tenant_has_up_to_a_million_leases() {
    let mut rig = Rig::new();
    let mut grant =
        |id| rig.apply(&record(&proposal_of(Command::LeaseGrant { id, ttl_seconds: 9 })));
    assert!((1..=1_000_000).all(|id| matches!(grant(id).verdict, Verdict::Applied(_))));
    let beyond = grant(1_000_001);
    assert!(matches!(
        rejection(&beyond),
        Rejection::QuotaExceeded { used: 1_000_001, limit: 1_000_000, .. }
    ));
}

#[test]
fn records_of_hosts_that_are_based_on_older_ones_have_no_effect() {
    use meridian_core::host::Hosts;
    let mut rig = Rig::new();
    for (version, membership_index, stored) in [(1, 5, 5), (1, 6, 5), (3, 7, 5), (2, 8, 8)] {
        let hosts = Hosts { version, membership_index, records: vec![] };
        rig.run(Command::Admin(AdminCommand::HostsSet(hosts)));
        assert_eq!(rig.machine.store().cluster().hosts().membership_index, stored);
    }
}

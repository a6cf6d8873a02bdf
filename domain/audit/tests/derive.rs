//! Audit records of writes: they depend only on the proposal and its outcome.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::sync::Arc;

use bytes::Bytes;
use meridian_audit::derive::{Header, record};
use meridian_audit::record::{AuditAction, Outcome, ROWS_LISTED_MAX, Record};
use meridian_audit::value_hashes::{ValueHashes, value_hash};
use meridian_core::changes::{Change, Changes};
use meridian_core::command::{
    AdminCommand, AlarmKind, Command, MemberRecord, Receipt, Reply, Verdict,
};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Delete, KeyValue, Put};
use meridian_core::name::{TenantId, TenantName};
use meridian_core::rejection::Rejection;
use meridian_core::revision::LogId;
use meridian_core::stamp::{RequestId, Stamp};
use meridian_core::tenant::{Quota, Retention};
use meridian_core::txn::{Op, Txn, TxnReply};
use meridian_core::verb::Verb;

const AT: LogId = LogId { term: 2, index: 40 };
const SALT: [u8; 32] = [9; 32];

fn header(id: &RequestId) -> Header<'_> {
    Header {
        tenant: TenantId(3),
        request_id: Some(id),
        actor: "user:ann",
        stamp: Stamp { unix_ms: 5 },
        rules_revision: Some(9),
        origin: None,
        salt: SALT,
    }
}

fn receipt(verdict: Verdict) -> Receipt {
    Receipt { log_id: AT, revision: 11, verdict }
}

fn done() -> Receipt {
    receipt(Verdict::Applied(Reply::Txn(TxnReply::default())))
}

fn derive(command: &Command, changes: Option<&Changes>, receipt: &Receipt) -> Option<Record> {
    let id = RequestId::new(Bytes::from_static(b"id")).unwrap();
    record(&header(&id), command, changes, receipt, &mut ValueHashes::default())
}

fn put(space: Space) -> Command {
    Command::Txn(Txn::single(Op::Put(Put {
        space,
        key: Bytes::from_static(b"k"),
        value: Some(Bytes::from_static(b"secret")),
        lease: Some(0),
        prev_kv: false,
    })))
}

fn version(key: &str, revision: i64, value: &'static str) -> Arc<KeyValue> {
    Arc::new(KeyValue {
        key: key.to_owned().into(),
        create_revision: 1,
        mod_revision: revision,
        version: 1,
        value: value.into(),
        lease: 0,
    })
}

fn changes(space: Space, count: usize) -> Changes {
    let row = |number: usize| {
        let key = format!("k{number:04}");
        Change {
            space,
            before: Some(version(&key, 4, "old secret")),
            after: (number > 0).then(|| version(&key, 11, "secret")),
            key: key.into(),
        }
    };
    Changes { revision: 11, rows: (0..count).map(row).collect() }
}

#[test]
fn the_record_of_a_write_contains_caller_action_time_and_keys() {
    let changes = changes(Space::RAW, 2);
    let found = derive(&put(Space::RAW), Some(&changes), &done()).unwrap();
    assert_eq!(found.tenant, TenantId(3));
    assert_eq!((&*found.actor, found.stamp.unix_ms), ("user:ann", 5));
    assert_eq!((found.log_id, found.revision), (Some(AT), 11));
    assert_eq!(found.rules_revision, Some(9));
    assert_eq!(found.request_id.as_deref(), Some(&b"id"[..]));
    assert_eq!((found.deed, found.verb), (AuditAction::Txn, Some(Verb::Write)));
    assert_eq!(found.outcome, Outcome::Done);
    assert_eq!((found.rows.len(), found.rows_count, found.rows_root), (2, 2, None));
    let last = &found.rows[1];
    assert_eq!(&last.key[..], b"k0001");
    let hash = |kv: &Option<Arc<KeyValue>>| {
        value_hash(&SALT, TenantId(3), Space::RAW, kv.as_ref().unwrap())
    };
    assert_eq!(last.before, Some(hash(&changes.rows[1].before)));
    assert_eq!(last.after, Some(hash(&changes.rows[1].after)));
    assert_eq!(found.rows[0].after, None);
}

#[test]
fn records_contain_no_values() {
    let found = derive(&put(Space::RAW), Some(&changes(Space::RAW, 3)), &done()).unwrap();
    assert!(!format!("{found:?}").contains("secret"));
    let raw = format!("{:?}", b"secret".as_slice());
    assert!(!format!("{found:?}").contains(raw.trim_matches(['[', ']'])));
}

#[test]
fn equal_values_do_not_show_as_equal() {
    let hash = |tenant, space, key, revision| {
        value_hash(&SALT, TenantId(tenant), space, &version(key, revision, "v"))
    };
    let without = value_hash(&[0; 32], TenantId(1), Space::RAW, &version("k", 1, "v"));
    assert_ne!(
        without,
        hash(1, Space::RAW, "k", 1),
        "without the salt, the value cannot be guessed"
    );
    let all = [
        hash(1, Space::RAW, "k", 1),
        hash(2, Space::RAW, "k", 1),
        hash(1, Space::ACCESS, "k", 1),
        hash(1, Space::RAW, "l", 1),
        hash(1, Space::RAW, "k", 2),
    ];
    for (place, hash_of_value) in all.iter().enumerate() {
        assert!(all[place + 1..].iter().all(|other| other != hash_of_value));
    }
}

#[test]
fn a_record_of_many_keys_contains_their_number_and_a_hash() {
    let most = changes(Space::RAW, ROWS_LISTED_MAX);
    let found = derive(&put(Space::RAW), Some(&most), &done()).unwrap();
    assert_eq!((found.rows.len(), found.rows_root), (ROWS_LISTED_MAX, None));

    let more = changes(Space::RAW, 1_000);
    let found = derive(&put(Space::RAW), Some(&more), &done()).unwrap();
    assert_eq!((found.rows.len(), found.rows_count), (ROWS_LISTED_MAX, 1_000));
    let root = found.rows_root.unwrap();
    // A key that is not listed also changes the hash.
    let mut other = more.clone();
    other.rows[999].after = None;
    let found = derive(&put(Space::RAW), Some(&other), &done()).unwrap();
    assert_ne!(found.rows_root, Some(root));
    let mut swapped = more.clone();
    swapped.rows.swap(998, 999);
    let found = derive(&put(Space::RAW), Some(&swapped), &done()).unwrap();
    assert_ne!(found.rows_root, Some(root));
}

#[test]
fn changes_of_rules_and_of_keys_have_different_actions() {
    for space in [Space::ACCESS, Space::CREDENTIALS] {
        let found = derive(&put(space), Some(&changes(space, 1)), &done()).unwrap();
        assert_eq!(found.deed, AuditAction::Access);
    }
    let full = receipt(Verdict::Rejected(Rejection::NoSpaceAlarm));
    let found = derive(&put(Space::ACCESS), None, &full).unwrap();
    assert_eq!(found.deed, AuditAction::Access);
    let delete = Command::Txn(Txn::single(Op::Delete(Delete {
        space: Space::RAW,
        range: KeyRange::all(),
        prev_kv: false,
    })));
    let found = derive(&delete, None, &done()).unwrap();
    assert_eq!((found.deed, found.verb), (AuditAction::Txn, Some(Verb::Delete)));
}

#[test]
fn a_rejection_is_recorded_with_its_code_and_a_stale_plan_is_not() {
    let derive = |verdict| derive(&put(Space::RAW), None, &receipt(verdict));
    assert_eq!(derive(Verdict::Stale), None);
    let refused = derive(Verdict::Rejected(Rejection::LeaseNotFound)).unwrap();
    let code = "LEASE_NOT_FOUND".into();
    assert_eq!(refused.outcome, Outcome::Refused { code });
    let denied = derive(Verdict::Rejected(Rejection::PermissionDenied)).unwrap();
    let code = "PERMISSION_DENIED".into();
    assert_eq!(denied.outcome, Outcome::Denied { code });
    assert_eq!((denied.rows_count, denied.rows.len()), (0, 0));
}

#[test]
fn every_command_except_routine_reports_leaves_a_record() {
    let name = || TenantName::new("x").unwrap();
    let (quota, retention) = (Quota::default(), Retention::default());
    let commands = [
        (Command::LeaseGrant { id: 26, ttl_seconds: 1 }, Some((AuditAction::LeaseGrant, "1a"))),
        (Command::LeaseRevoke { id: 26 }, Some((AuditAction::LeaseRevoke, "1a"))),
        (Command::LeaseCheckpoint { remaining: vec![] }, None),
        (Command::Compact { revision: 7 }, Some((AuditAction::Compact, "7"))),
        (
            Command::Admin(AdminCommand::TenantCreate { name: name(), quota, retention }),
            Some((AuditAction::TenantCreate, "x")),
        ),
        (
            Command::Admin(AdminCommand::TenantChange {
                name: name(),
                quota: None,
                retention: None,
            }),
            Some((AuditAction::TenantChange, "x")),
        ),
        (
            Command::Admin(AdminCommand::TenantDelete { name: name() }),
            Some((AuditAction::TenantDelete, "x")),
        ),
        (
            Command::Admin(AdminCommand::TenantSwap {
                first: name(),
                second: TenantName::new("y").unwrap(),
                ranges: vec![],
                txns: None,
            }),
            Some((AuditAction::TenantChange, "swap x y")),
        ),
        (
            Command::Admin(AdminCommand::Alarm {
                member: 10,
                kind: AlarmKind::NoSpace,
                raised: true,
            }),
            Some((AuditAction::Alarm, "a")),
        ),
        (Command::Admin(AdminCommand::MemberPublish(MemberRecord::default())), None),
        (Command::Admin(AdminCommand::MemberForget { id: 11 }), Some((AuditAction::Member, "b"))),
        (
            Command::Admin(AdminCommand::LevelRaise { level: 1, salt: SALT }),
            Some((AuditAction::Level, "1")),
        ),
        (
            Command::Admin(AdminCommand::AuditSwitch { on: false }),
            Some((AuditAction::Audit, "off")),
        ),
        (
            Command::Admin(AdminCommand::AuditBatch {
                node: 1,
                incarnation: 2,
                first_seq: 3,
                records: vec![],
            }),
            None,
        ),
        (
            Command::Admin(AdminCommand::AuditCheckpoint {
                cluster: false,
                note: Bytes::new(),
                size: 0,
            }),
            None,
        ),
        (
            Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 512 }),
            Some((AuditAction::Audit, "prune before 512")),
        ),
        (
            Command::Admin(AdminCommand::AuditGap {
                node: 10,
                incarnation: 11,
                reason: "the disk burnt".into(),
            }),
            Some((AuditAction::Audit, "gap a b: the disk burnt")),
        ),
    ];
    for (command, expected) in commands {
        let found = derive(&command, None, &receipt(Verdict::Applied(Reply::Done)));
        let found = found.map(|record| (record.deed, record.object));
        let expected = expected.map(|(deed, object)| (deed, object.into()));
        assert_eq!(found, expected, "{command:?}");
    }
}

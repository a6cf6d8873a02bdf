//! Tests that events conform to OCSF.

#![allow(clippy::unwrap_used, reason = "tests")]

use bytes::Bytes;
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::audit::record::Origin;
use meridian_store::name::TenantId;
use meridian_store::stamp::Stamp;

use super::*;

fn record(deed: AuditAction, rows: Vec<Row>) -> Record {
    Record {
        tenant: TenantId(1),
        stamp: Stamp { unix_ms: 7_000 },
        log_id: None,
        actor: "user:ann".into(),
        origin: Origin {
            proof: Some(AuthMethod::Password),
            address: Some(Address::v4([10, 0, 0, 1])),
            reason: "because".into(),
            ..Origin::default()
        },
        request_id: None,
        deed,
        verb: Some(Verb::Write),
        object: "".into(),
        revision: 5,
        rules_revision: None,
        outcome: Outcome::Done,
        rows_count: rows.len() as u64,
        rows,
        rows_root: None,
        sequence: None,
        more: 0,
    }
}

fn row(space: Space, key: &'static str, is_made: bool, is_kept: bool) -> Row {
    Row {
        space,
        key: Bytes::from_static(key.as_bytes()),
        before: (!is_made).then_some([1; 32]),
        after: is_kept.then_some([2; 32]),
    }
}

fn of(record: &Record) -> Value {
    event(&PositionedRecord {
        cluster: 0x7f3a,
        tenant: "default",
        index: 4,
        size: 9,
        bytes: b"record",
        record,
    })
}

/// The attributes of each class in version 1.5.0 that are used here. Receivers reject events with unknown attributes:
/// for example, class 3005 has no `resources` in version 1.4.
fn attributes(class: u64) -> Vec<&'static str> {
    let own: &[&str] = match class {
        6003 => &["api", "resources"],
        3002 => &["user", "service", "is_remote", "auth_protocol", "auth_protocol_id"],
        3005 => &["user", "privileges", "resources"],
        3004 => &["entity", "comment"],
        _ => &[],
    };
    let common = [
        "activity_id",
        "activity_name",
        "actor",
        "category_uid",
        "class_uid",
        "count",
        "message",
        "metadata",
        "severity_id",
        "src_endpoint",
        "status",
        "status_code",
        "status_id",
        "time",
        "type_uid",
        "unmapped",
    ];
    [&common[..], own].concat()
}

/// The required attributes of each class, according to the published schema (ocsf-schema 1.5, `events/`).
fn required(class: u64) -> &'static [&'static str] {
    match class {
        6003 => &["activity_id", "actor", "api", "src_endpoint"],
        3002 => &["activity_id", "user", "service"],
        3005 => &["activity_id", "privileges", "user"],
        3004 => &["activity_id", "entity"],
        _ => &["no such class"],
    }
}

#[test]
fn every_audit_action_has_the_required_ocsf_fields() {
    for deed in AuditAction::ALL {
        for rows in [vec![], vec![row(Space::ACCESS, "user/bob", true, true)]] {
            let event = of(&record(deed, rows));
            let class = event["class_uid"].as_u64().unwrap();
            let base = ["category_uid", "type_uid", "time", "severity_id", "metadata"];
            for field in base.iter().chain(required(class)) {
                assert!(!event[*field].is_null(), "{deed:?} has no {field}");
            }
            let known = attributes(class);
            for field in event.as_object().unwrap().keys() {
                assert!(known.contains(&&**field), "{deed:?} has {field}");
            }
            assert_eq!(event["category_uid"], class / 1_000);
            let activity = event["activity_id"].as_u64().unwrap();
            assert_eq!(event["type_uid"], class * 100 + activity);
            assert_eq!(event["metadata"]["version"], "1.5.0");
            assert_eq!(event["metadata"]["product"]["vendor_name"], "Meridian");
        }
    }
}

#[test]
fn the_ocsf_activity_depends_on_the_changes_of_keys() {
    let activity = |is_made, is_kept| {
        let rows = vec![row(Space::RAW, "k", is_made, is_kept)];
        of(&record(AuditAction::Txn, rows))["activity_id"].as_u64().unwrap()
    };
    assert_eq!(activity(true, true), 1);
    assert_eq!(activity(false, true), 3);
    assert_eq!(activity(false, false), 4);
    assert_eq!(of(&record(AuditAction::Read, vec![]))["activity_id"], 2);
}

#[test]
fn a_rejection_is_an_event_with_status_failure_and_its_code() {
    let mut refused = record(AuditAction::Denial, vec![]);
    refused.outcome = Outcome::Denied { code: "PERMISSION_DENIED".into() };
    let event = of(&refused);
    assert_eq!(event["status_id"], 2);
    assert_eq!(event["status_code"], "PERMISSION_DENIED");
    assert_eq!(event["src_endpoint"]["ip"], "10.0.0.1");
}

#[test]
fn an_event_contains_the_data_for_requesting_its_proof() {
    let rows = vec![row(Space::RAW, "k", true, true)];
    let event = of(&record(AuditAction::Txn, rows));
    assert_eq!(event["metadata"]["uid"], "7f3a-1-4");
    assert_eq!(event["unmapped"]["audit_index"], 4);
    assert_eq!(event["unmapped"]["audit_tree_size"], 9);
    let leaf = hex(leaf_hash(b"record"));
    assert_eq!(event["unmapped"]["audit_leaf"], leaf.as_str());
    assert_eq!(event["unmapped"]["keys"][0]["after_sha256"], hex([2; 32]).as_str());
    assert_eq!(event["unmapped"]["reason"], "because");
}

#[test]
fn role_changes_are_events_about_the_affected_user() {
    let rows = vec![row(Space::ACCESS, "bind/jwt/corp|bob", false, false)];
    let event = of(&record(AuditAction::Access, rows));
    assert_eq!((&event["class_uid"], &event["activity_id"]), (&json!(3005), &json!(2)));
    assert_eq!(event["user"]["uid"], "jwt:corp|bob");
    let rows = vec![row(Space::ACCESS, "role/reader", true, true)];
    let event = of(&record(AuditAction::Access, rows));
    assert_eq!((&event["class_uid"], &event["activity_id"]), (&json!(3004), &json!(1)));
    assert_eq!(event["entity"]["name"], "role/reader");
}

//! Converts audit records to events of the Open Cybersecurity Schema Framework (OCSF), version 1.5.
//!
//! | action | class | activity |
//! |---|---|---|
//! | txn, leases, compact, read, watch, denial | 6003 API Activity | 1 create, 2 read, 3 update, 4 delete, 99 other |
//! | login | 3002 Authentication | 1 logon |
//! | access, if it changes the roles of a subject | 3005 User Access Management | 1 assign, 2 revoke |
//! | other access; tenants, members, alarms, the trail itself | 3004 Entity Management | as in the first row |
//!
//! As in the record, values are represented by their hashes. Properties without an equivalent in the schema are in
//! `unmapped`: the position in the tree (for requesting a proof), revisions, reason and ticket. `metadata.uid` is
//! globally unique, so receivers can recognise duplicates.

use std::net::Ipv6Addr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_member::version;
use meridian_store::access::verb::Verb;
use meridian_store::actor::Actor;
use meridian_store::audit::record::{AuditAction, Outcome, Record, Row};
use meridian_store::audit::tree::leaf_hash;
use meridian_store::hex::hex;
use meridian_store::key::Space;
use serde_json::{Map, Value, json};

/// The version of the schema.
pub const SCHEMA: &str = "1.5.0";

const API_ACTIVITY: u32 = 6003;
const AUTHENTICATION: u32 = 3002;
const USER_ACCESS: u32 = 3005;
const ENTITY_MANAGEMENT: u32 = 3004;

const CREATE: u32 = 1;
const READ: u32 = 2;
const UPDATE: u32 = 3;
const DELETE: u32 = 4;
const OTHER: u32 = 99;

/// A record with its position in the tree, for export.
#[derive(Clone, Debug)]
pub struct PositionedRecord<'a> {
    /// The cluster id.
    pub cluster: u64,
    /// The tenant name. Empty for the tree of the cluster.
    pub tenant: &'a str,
    /// Index in the tree.
    pub index: u64,
    /// A size of the tree that includes the record.
    pub size: u64,
    /// The encoded record, which was hashed.
    pub bytes: &'a [u8],
    /// The decoded record.
    pub record: &'a Record,
}

impl PositionedRecord<'_> {
    /// A globally unique id.
    pub fn uid(&self) -> String {
        format!("{:x}-{}-{}", self.cluster, self.record.tenant.0, self.index)
    }
}

/// Converts a record to an event.
pub fn event(positioned: &PositionedRecord<'_>) -> Value {
    let record = positioned.record;
    let (class, activity, name) = class(record);
    let failed = !matches!(record.outcome, Outcome::Done);
    let mut event = json!({
        "activity_id": activity,
        "activity_name": name,
        "category_uid": class / 1_000,
        "class_uid": class,
        "type_uid": class * 100 + activity,
        "time": record.stamp.unix_ms,
        "severity_id": severity(&record.outcome),
        "status_id": if failed { 2 } else { 1 },
        "status": if failed { "Failure" } else { "Success" },
        "message": message(record),
        "count": record.more + 1,
        "metadata": {
            "version": SCHEMA,
            "uid": positioned.uid(),
            "log_name": "audit",
            "log_provider": "meridian",
            "tenant_uid": if positioned.tenant.is_empty() { "cluster" } else { positioned.tenant },
            "sequence": positioned.index,
            "product": {
                "name": "Meridian",
                "vendor_name": "Meridian",
                "version": version::MERIDIAN,
            },
        },
        "actor": actor(record),
        "src_endpoint": source(record),
        "unmapped": unmapped(positioned),
    });
    let fields = event.as_object_mut();
    let Some(fields) = fields else { return event };
    if let Outcome::Denied { code } | Outcome::Refused { code } = &record.outcome {
        fields.insert("status_code".into(), json!(&**code));
    }
    match class {
        AUTHENTICATION => {
            fields.insert("user".into(), user(&record.actor));
            fields.insert("service".into(), json!({"name": "meridian"}));
            fields.insert("is_remote".into(), json!(record.origin.address.is_some()));
            if let Some(proof) = record.origin.proof {
                fields.insert("auth_protocol_id".into(), json!(OTHER));
                fields.insert("auth_protocol".into(), json!(proof.name()));
            }
        }
        USER_ACCESS => {
            let subject = record.rows.iter().find_map(subject).unwrap_or_default();
            fields.insert("user".into(), user(&subject));
            fields.insert("privileges".into(), json!([verb_name(record)]));
            fields.insert("resources".into(), resources(record));
        }
        ENTITY_MANAGEMENT => {
            fields.insert("entity".into(), entity(record));
            if !record.origin.reason.is_empty() {
                fields.insert("comment".into(), json!(&*record.origin.reason));
            }
        }
        _ => {
            let request = record.request_id.as_deref().map(printable);
            fields.insert(
                "api".into(),
                json!({
                    "operation": format!("{}:{}", record.deed.name(), verb_name(record)),
                    "service": {"name": "meridian"},
                    "request": {"uid": request.unwrap_or_else(|| positioned.uid())},
                }),
            );
            fields.insert("resources".into(), resources(record));
        }
    }
    event
}

/// Returns the class, the activity and its name.
fn class(record: &Record) -> (u32, u32, &'static str) {
    let with_name = |class, activity| {
        let name = match activity {
            CREATE => "Create",
            READ => "Read",
            UPDATE => "Update",
            DELETE => "Delete",
            _ => "Other",
        };
        (class, activity, name)
    };
    match record.deed {
        AuditAction::Login => (AUTHENTICATION, 1, "Logon"),
        AuditAction::Access => match record.rows.iter().find(|row| subject(row).is_some()) {
            Some(row) if row.after.is_none() => (USER_ACCESS, 2, "Revoke Privileges"),
            Some(_) => (USER_ACCESS, 1, "Assign Privileges"),
            None => with_name(ENTITY_MANAGEMENT, by_rows(record)),
        },
        AuditAction::TenantCreate => with_name(ENTITY_MANAGEMENT, CREATE),
        AuditAction::TenantDelete => with_name(ENTITY_MANAGEMENT, DELETE),
        AuditAction::TenantChange
        | AuditAction::Member
        | AuditAction::Alarm
        | AuditAction::Audit
        | AuditAction::Level => with_name(ENTITY_MANAGEMENT, UPDATE),
        AuditAction::Txn => with_name(API_ACTIVITY, by_rows(record)),
        AuditAction::LeaseGrant => with_name(API_ACTIVITY, CREATE),
        AuditAction::LeaseRevoke | AuditAction::Compact => with_name(API_ACTIVITY, DELETE),
        AuditAction::Read | AuditAction::Watch => with_name(API_ACTIVITY, READ),
        AuditAction::Denial => with_name(
            API_ACTIVITY,
            match record.verb {
                Some(Verb::Write) => UPDATE,
                Some(Verb::Delete | Verb::Destroy) => DELETE,
                Some(Verb::Read | Verb::List | Verb::Watch | Verb::ReadMeta) => READ,
                _ => OTHER,
            },
        ),
    }
}

/// Derives the activity from the changed keys: create if all were created, delete if all were deleted, otherwise
/// update.
fn by_rows(record: &Record) -> u32 {
    let rows = &record.rows;
    let all = |condition: fn(&Row) -> bool| !rows.is_empty() && rows.iter().all(condition);
    if all(|row| row.before.is_none() && row.after.is_some()) {
        CREATE
    } else if all(|row| row.after.is_none() && row.before.is_some())
        || (rows.is_empty() && record.verb == Some(Verb::Delete))
    {
        DELETE
    } else {
        UPDATE
    }
}

/// 1: informational, 2: low, 3: medium.
fn severity(outcome: &Outcome) -> u32 {
    match outcome {
        Outcome::Done => 1,
        Outcome::Refused { .. } => 2,
        Outcome::Denied { .. } => 3,
    }
}

/// Returns a one-line description of the record.
pub fn message(record: &Record) -> String {
    let what = match &record.outcome {
        Outcome::Done => "did".to_owned(),
        Outcome::Denied { code } => format!("was denied ({code})"),
        Outcome::Refused { code } => format!("was refused ({code})"),
    };
    let mut text = format!("{} {what} {}", Actor::parse(&record.actor).name(), record.deed.name());
    if !record.object.is_empty() {
        let is_operation = matches!(record.deed, AuditAction::Txn | AuditAction::Access);
        let separator = if is_operation { ":" } else { " of" };
        text.push_str(&format!("{separator} {}", record.object));
    }
    if record.rows_count > 0 {
        let first = record.rows.first().map(|row| printable(&row.key));
        text.push_str(&format!(" on {}", first.unwrap_or_default()));
        if record.rows_count > 1 {
            text.push_str(&format!(" and {} more keys", record.rows_count - 1));
        }
    }
    text
}

fn verb_name(record: &Record) -> &'static str {
    record.verb.map_or("none", Verb::name)
}

fn actor(record: &Record) -> Value {
    json!({"user": user(&record.actor)})
}

fn user(recorded: &str) -> Value {
    let recorded = Actor::parse(recorded);
    let actor = &*recorded.credential;
    let (kind, name) = actor.split_once(':').unwrap_or(("", actor));
    // 1: user, 3: system, 99: other.
    let type_id = match kind {
        "user" => 1,
        _ if actor == "system" => 3,
        _ => 99,
    };
    let mut user = json!({"name": name, "uid": actor, "type": kind, "type_id": type_id});
    let full_name = recorded.name();
    if let Some(user) = user.as_object_mut().filter(|_| full_name != actor) {
        user.insert("full_name".into(), full_name.into());
    }
    user
}

fn source(record: &Record) -> Value {
    match &record.origin.address {
        Some(address) => json!({"ip": Ipv6Addr::from(address.0).to_canonical().to_string()}),
        None => json!({"name": "unknown"}),
    }
}

fn entity(record: &Record) -> Value {
    let kind = match record.deed {
        AuditAction::TenantCreate | AuditAction::TenantChange | AuditAction::TenantDelete => {
            "tenant"
        }
        AuditAction::Member => "member",
        AuditAction::Alarm => "alarm",
        AuditAction::Audit => "audit trail",
        AuditAction::Level => "record formats",
        _ => "policy",
    };
    let first = record.rows.first().map(|row| printable(&row.key));
    let name = match (&*record.object, first) {
        // The object of a change of the rules is a sentence.
        (object, Some(key)) if object.is_empty() || record.deed == AuditAction::Access => key,
        ("", None) => kind.to_owned(),
        (object, _) => object.to_owned(),
    };
    json!({"name": name, "uid": name, "type": kind})
}

fn resources(record: &Record) -> Value {
    let rows = record.rows.iter().map(|row| {
        json!({"name": printable(&row.key), "uid": printable(&row.key), "type": row.space.to_string()})
    });
    Value::Array(rows.collect())
}

/// Returns the subject whose roles a changed key contains.
fn subject(row: &Row) -> Option<String> {
    if !matches!(row.space, Space::ACCESS | Space::CREDENTIALS) {
        return None;
    }
    let key = std::str::from_utf8(&row.key).ok()?;
    let (kind, name) = key.split_once('/')?;
    match kind {
        "user" | "token" => Some(format!("{kind}:{name}")),
        "bind" => name.split_once('/').map(|(kind, name)| format!("{kind}:{name}")),
        _ => None,
    }
}

fn unmapped(positioned: &PositionedRecord<'_>) -> Value {
    let record = positioned.record;
    let mut all = Map::new();
    let mut put = |name: &str, value: Value| all.insert(name.into(), value);
    put("audit_index", json!(positioned.index));
    put("audit_tree_size", json!(positioned.size));
    put("audit_leaf", json!(hex(leaf_hash(positioned.bytes))));
    put("revision", json!(record.revision));
    put("keys_count", json!(record.rows_count));
    let rows = record.rows.iter().map(|row| {
        json!({
            "space": row.space.to_string(),
            "key": printable(&row.key),
            "before_sha256": row.before.map(hex),
            "after_sha256": row.after.map(hex),
        })
    });
    put("keys", Value::Array(rows.collect()));
    if let Some(root) = &record.rows_root {
        put("keys_root", json!(hex(root)));
    }
    if let Some(rules) = record.rules_revision {
        put("rules_revision", json!(rules));
    }
    if let Some(at) = record.log_id {
        put("log", json!({"term": at.term, "index": at.index}));
    }
    if let Some(place) = record.sequence {
        let incarnation = format!("{:x}", place.incarnation);
        put("journal", json!({"incarnation": incarnation, "number": place.number}));
    }
    let origin = &record.origin;
    if let Some(proof) = origin.proof {
        put("proof", json!(proof.name()));
    }
    if origin.member != 0 {
        put("member", json!(format!("{:x}", origin.member)));
    }
    for (name, text) in [
        ("grant", &origin.grant),
        ("reason", &origin.reason),
        ("ticket", &origin.ticket),
        ("object", &record.object),
    ] {
        if !text.is_empty() {
            put(name, json!(&**text));
        }
    }
    if !origin.trace.is_empty() {
        put("trace_id", json!(hex(&origin.trace)));
    }
    Value::Object(all)
}

/// Returns bytes as text. If they are not printable UTF-8, they are encoded in base64.
pub fn printable(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => format!("base64:{}", STANDARD.encode(bytes)),
    }
}

#[cfg(test)]
mod tests;

//! Audit records as text and JSON.

use std::net::Ipv6Addr;

use meridian_client::audit::Entry;
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::verb::Verb;
use meridian_domain::actor;
use meridian_domain::audit::record::{Outcome, Record};
use meridian_domain::audit::search::OutcomeKind;
use meridian_domain::audit::tree::leaf_hash;
use meridian_domain::details::feature_row_name;
use meridian_domain::hex::hex;
use meridian_domain::key::Space;
use meridian_domain::time::rfc3339_millis;
use serde_json::{Map, Value, json};

use crate::out::Out;

/// The columns of a table of records.
pub(super) const HEADER: [&str; 8] =
    ["INDEX", "TIME", "ACTOR", "ACTION", "OUTCOME", "REVISION", "OBJECT", "REASON"];

/// A record as a row of a table.
pub(super) fn row(out: &Out, entry: &Entry) -> Vec<String> {
    let record = &entry.record;
    vec![
        entry.index.to_string(),
        time(record.stamp.unix_ms),
        actor::name(&record.actor),
        action(record),
        outcome(record),
        record.revision.to_string(),
        object(out, record),
        out.cell(reason(record).as_bytes()),
    ]
}

/// A record as a line of text.
pub(super) fn line(out: &Out, entry: &Entry) -> String {
    row(out, entry).join("  ").trim_end().to_owned()
}

fn action(record: &Record) -> String {
    match record.verb {
        Some(verb) => format!("{} ({verb})", record.deed.name()),
        None => record.deed.name().into(),
    }
}

fn outcome(record: &Record) -> String {
    let result = OutcomeKind::from(&record.outcome).name();
    let repetitions =
        if record.more > 0 { format!(" x{}", record.more + 1) } else { String::new() };
    match &record.outcome {
        Outcome::Done => format!("{result}{repetitions}"),
        Outcome::Denied { code } | Outcome::Refused { code } => {
            format!("{result} {code}{repetitions}")
        }
    }
}

fn object(out: &Out, record: &Record) -> String {
    let mut parts = vec![];
    if !record.object.is_empty() {
        parts.push(out.cell(record.object.as_bytes()));
    }
    let mut names: Vec<String> = vec![];
    for row in &record.rows {
        let name = row_name(out, row.space, &row.key);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let unnamed = record.rows_count.saturating_sub(record.rows.len() as u64);
    let more = names.len().saturating_sub(3) as u64 + unnamed;
    parts.extend(names.into_iter().take(3));
    if more > 0 {
        parts.push(format!("and {more} more"));
    }
    parts.join(", ")
}

/// The reason with the ticket.
fn reason(record: &Record) -> String {
    let origin = &record.origin;
    match (&*origin.reason, &*origin.ticket) {
        (reason, "") => reason.to_owned(),
        ("", ticket) => ticket.to_owned(),
        (reason, ticket) => format!("{reason} ({ticket})"),
    }
}

/// The name of a row for people.
fn row_name(out: &Out, space: Space, key: &[u8]) -> String {
    feature_row_name(space, key).unwrap_or_else(|| match space {
        Space::SECRET => format!("{space} {}", out.cell(key)),
        _ => out.cell(key),
    })
}

/// Formats a time in milliseconds since the Unix epoch.
pub(super) fn time(unix_ms: u64) -> String {
    if unix_ms < 253_402_300_800_000 { rfc3339_millis(unix_ms) } else { format!("{unix_ms} ms") }
}

/// A record as a JSON object.
pub(super) fn to_json(out: &Out, entry: &Entry) -> Value {
    let record = &entry.record;
    let code = match &record.outcome {
        Outcome::Done => None,
        Outcome::Denied { code } | Outcome::Refused { code } => Some(&**code),
    };
    let origin = &record.origin;
    let rows = record.rows.iter().map(|row| {
        let mut object = Map::new();
        object.insert("space".into(), json!(row.space.to_string()));
        out.insert_bytes(&mut object, "key", &row.key);
        object.insert("before".into(), json!(row.before.map(hex)));
        object.insert("after".into(), json!(row.after.map(hex)));
        Value::Object(object)
    });
    json!({
        "index": entry.index,
        "leaf": hex(leaf_hash(&entry.bytes)),
        "tenant": record.tenant.0,
        "time": time(record.stamp.unix_ms),
        "unix_ms": record.stamp.unix_ms,
        "actor": actor::credential(&record.actor),
        "actor_name": actor::name(&record.actor),
        "action": record.deed.name(),
        // The name in earlier versions.
        "deed": record.deed.name(),
        "verb": record.verb.map(Verb::name),
        "object": &*record.object,
        "outcome": OutcomeKind::from(&record.outcome).name(),
        "code": code,
        "revision": record.revision,
        "rules_revision": record.rules_revision,
        "keys": rows.collect::<Vec<_>>(),
        "keys_count": record.rows_count,
        "keys_root": record.rows_root.map(hex),
        "times": record.more + 1,
        "request_id": record.request_id.as_deref().map(hex),
        "address": origin.address.map(|at| Ipv6Addr::from(at.0).to_canonical().to_string()),
        "proof": origin.proof.map(AuthMethod::name),
        "member": (origin.member != 0).then(|| format!("{:x}", origin.member)),
        "grant": &*origin.grant,
        "reason": &*origin.reason,
        "ticket": &*origin.ticket,
        "trace": hex(&origin.trace),
        "log": record.log_id.map(|at| json!({"term": at.term, "index": at.index})),
        "journal": record.sequence.map(|at| {
            json!({"incarnation": format!("{:x}", at.incarnation), "number": at.number})
        }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_features_have_readable_names() {
        let out = Out::plain();
        let cases: [(Space, &[u8], &str); 7] = [
            (Space::RAW, b"prod/a", "prod/a"),
            (Space::ACCESS, b"role/shop", "role/shop"),
            (Space::CONFIG, b"cshop\0limits\0\x02prod", "shop/limits at environment/prod"),
            (Space::ROTATION, b"xshop\0session-key\0", "rotation shop/session-key"),
            (Space::SECRET, b"vshop\0db\0\0\0\0\x005", "secret shop/db"),
            (Space::SECRET, b"shop/db@prod", "secret shop/db@prod"),
            (Space::INCIDENT, b"e\0\0\0\x01\0\0\0\0", "incident"),
        ];
        for (space, key, name) in cases {
            assert_eq!(row_name(&out, space, key), name);
        }
    }
}

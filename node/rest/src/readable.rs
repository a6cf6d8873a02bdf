//! Readable fields beside those for programs, in the JSON of responses.
//!
//! ```text
//!   "created_unix_ms": 1767225600000    "created": "2026-01-01T00:00:00.000Z"     absent if there is no time
//!   "role": "ROLE_LEADER"               "role_name": "leader"                     absent if it is unspecified
//! ```
//!
//! Commands use the same names. Messages that a request can contain do not have these fields: clients change an object that they have
//! read and send it back, and its two forms would contradict each other. `readable-fields.txt` lists all fields, because they must
//! never disappear.

use std::collections::HashSet;
use std::sync::LazyLock;

use meridian_proto::timestamp;
use prost_reflect::{
    EnumDescriptor, EnumValueDescriptor, FieldDescriptor, Kind, MessageDescriptor,
};
use serde_json::{Map, Value, json};

/// The full names of all messages that requests can contain.
static REQUESTED: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let pool = meridian_proto::descriptors();
    let methods = pool.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let mut waiting: Vec<MessageDescriptor> = methods.map(|method| method.input()).collect();
    let mut found = HashSet::new();
    while let Some(message) = waiting.pop() {
        if found.insert(message.full_name().to_owned()) {
            let kinds = message.fields().map(|field| field.kind());
            waiting.extend(kinds.filter_map(|kind| kind.as_message().cloned()));
        }
    }
    found
});

/// The name of the readable field beside `field`; `None` if there is none.
fn name(field: &FieldDescriptor) -> Option<String> {
    let message = field.parent_message();
    let is_free = |name: &String| message.get_field_by_name(name).is_none();
    let name = match (field.kind(), field.name()) {
        (Kind::Uint64, "unix_ms") => Some("time".to_owned()).filter(is_free),
        (Kind::Uint64, name) => {
            let name = name.strip_suffix("_unix_ms")?;
            [name.to_owned(), format!("{name}_time")].into_iter().find(is_free)
        }
        (Kind::Enum(_), name) if field.is_list() => {
            Some(format!("{}_names", name.trim_end_matches('s'))).filter(is_free)
        }
        (Kind::Enum(_), name) => Some(format!("{name}_name")).filter(is_free),
        _ => None,
    };
    name.filter(|_| !REQUESTED.contains(message.full_name()))
}

/// The readable name of a value, such as `leader` for `ROLE_LEADER`. `None` for the unspecified one.
pub fn value_name(value: &EnumValueDescriptor) -> Option<String> {
    let kind = value.parent_enum();
    let words = kind.name().chars().enumerate().flat_map(|(at, letter)| {
        let gap = (at > 0 && letter.is_ascii_uppercase()).then_some('_');
        gap.into_iter().chain([letter.to_ascii_uppercase()])
    });
    let prefix: String = words.chain(['_']).collect();
    let name = value.name().strip_prefix(&*prefix).unwrap_or(value.name());
    Some(name.to_ascii_lowercase()).filter(|name| name != "unspecified")
}

/// All readable names of an enumeration.
fn value_names(of: &EnumDescriptor) -> Vec<String> {
    of.values().filter_map(|value| value_name(&value)).collect()
}

fn readable(kind: &Kind, value: &Value) -> Option<Value> {
    match (kind, value) {
        (Kind::Enum(of), Value::String(name)) => {
            value_name(&of.get_value_by_name(name)?).map(Value::from)
        }
        (Kind::Enum(_), Value::Array(list)) => {
            Some(list.iter().filter_map(|value| readable(kind, value)).collect())
        }
        (_, time) => {
            let unix_ms = time.as_u64().filter(|unix_ms| *unix_ms > 0)?;
            Some(timestamp::format_utc(unix_ms).into())
        }
    }
}

/// Adds the readable fields to a message, at every depth.
pub fn add(message: &mut Value, of: &MessageDescriptor) {
    let Value::Object(members) = message else {
        return;
    };
    for field in of.fields() {
        let Some(value) = members.get_mut(field.name()) else {
            continue;
        };
        if let Kind::Message(inner) = field.kind() {
            add_inside(value, &field, &inner);
        } else if let Some(name) = name(&field)
            && let Some(text) = readable(&field.kind(), value)
        {
            members.insert(name, text);
        }
    }
}

/// Adds the readable fields to the messages in a field.
fn add_inside(value: &mut Value, field: &FieldDescriptor, inner: &MessageDescriptor) {
    match value {
        Value::Array(list) => list.iter_mut().for_each(|each| add(each, inner)),
        Value::Object(entries) if field.is_map() => {
            if let Kind::Message(inner) = inner.map_entry_value_field().kind() {
                entries.values_mut().for_each(|each| add(each, &inner));
            }
        }
        one => add(one, inner),
    }
}

/// The readable fields of a message with their schemas.
pub fn schemas(of: &MessageDescriptor) -> Map<String, Value> {
    let described = of.fields().filter_map(|field| {
        let (name, source) = (name(&field)?, field.name());
        let schema = match field.kind() {
            Kind::Enum(kind) if field.is_list() => json!({
                "type": "array",
                "items": {"type": "string", "enum": value_names(&kind)},
                "description": format!("The names in `{source}`."),
            }),
            Kind::Enum(kind) => json!({
                "type": "string",
                "enum": value_names(&kind),
                "description": format!("The name in `{source}`; absent if it is unspecified."),
            }),
            _ => json!({
                "type": "string",
                "format": "date-time",
                "description": format!("The time in `{source}`; absent if there is none."),
            }),
        };
        Some((name, schema))
    });
    described.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeSet;

    use super::*;

    fn message(name: &str) -> MessageDescriptor {
        let pool = meridian_proto::descriptors();
        pool.get_message_by_name(&format!("meridian.v1.{name}")).unwrap()
    }

    #[test]
    fn times_and_enumerations_have_readable_fields_at_every_depth() {
        let mut overview = json!({
            "leader_id": "1f",
            "members": [
                {"name": "m1", "role": "ROLE_LEADER", "certificate_expires_unix_ms": 86_400_001},
                {"name": "m2", "role": "ROLE_UNSPECIFIED", "certificate_expires_unix_ms": 0},
            ],
            "halt": {"author": "ann", "since_unix_ms": 1_000},
        });
        add(&mut overview, &message("ClusterOverviewResponse"));
        let expected = json!({
            "leader_id": "1f",
            "members": [
                {
                    "name": "m1",
                    "role": "ROLE_LEADER",
                    "role_name": "leader",
                    "certificate_expires_unix_ms": 86_400_001,
                    "certificate_expires": "1970-01-02T00:00:00.001Z",
                },
                {"name": "m2", "role": "ROLE_UNSPECIFIED", "certificate_expires_unix_ms": 0},
            ],
            "halt": {"author": "ann", "since_unix_ms": 1_000, "since": "1970-01-01T00:00:01.000Z"},
        });
        assert_eq!(overview, expected);
    }

    #[test]
    fn objects_that_clients_send_back_stay_as_they_are() {
        let mut freezes = json!({"freezes": [{"name": "a", "state": {"until_unix_ms": 1_000}}]});
        let before = freezes.clone();
        add(&mut freezes, &message("ListFreezesResponse"));
        assert_eq!(freezes, before);
    }

    #[test]
    fn readable_fields_never_disappear() {
        let listed: BTreeSet<&str> = include_str!("readable-fields.txt").lines().collect();
        let pool = meridian_proto::descriptors();
        let ours = pool.all_messages().filter(|of| of.full_name().starts_with("meridian.v1."));
        let names = ours.flat_map(|of| {
            let names = schemas(&of).into_iter().map(|(name, _)| format!("{}.{name}", of.name()));
            names.collect::<Vec<_>>()
        });
        let present: BTreeSet<String> = names.collect();
        let present: BTreeSet<&str> = present.iter().map(String::as_str).collect();
        let gone: Vec<_> = listed.difference(&present).collect();
        assert!(gone.is_empty(), "clients use these fields: {gone:?}");
        let new: Vec<_> = present.difference(&listed).collect();
        assert!(new.is_empty(), "add these lines to readable-fields.txt: {new:#?}");
    }
}

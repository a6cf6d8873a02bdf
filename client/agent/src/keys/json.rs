//! The messages of reads and watches in the JSON of etcd's gateway.
//!
//! ```text
//!   read    bytes: Base64    numbers: text or numbers    enums: names or numbers    names: also in lowerCamelCase
//!   write   bytes: Base64    numbers: text               enums: names               zero values: omitted
//! ```
//!
//! Unknown names are ignored. Members convert all messages by reflection, whose descriptors would cost an agent megabytes of memory.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use bytes::Bytes;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader, WatchCancelRequest, WatchCreateRequest,
    WatchProgressRequest, WatchRequest, WatchResponse,
};
use meridian_proto::mvccpb::event::EventType;
use meridian_proto::mvccpb::{Event, KeyValue};
use serde_json::{Map, Value};

/// The fields of a message. Errors are messages for people.
struct Fields<'v>(&'v Map<String, Value>);

impl<'v> Fields<'v> {
    fn of(value: &'v Value) -> Result<Self, String> {
        value.as_object().map(Self).ok_or_else(|| "a JSON object is expected".to_owned())
    }

    fn get(&self, name: &str) -> Option<&'v Value> {
        let found = self.0.get(name).or_else(|| self.0.get(&camel_case(name)));
        found.filter(|value| !value.is_null())
    }

    fn bytes(&self, name: &str) -> Result<Bytes, String> {
        let Some(value) = self.get(name) else {
            return Ok(Bytes::new());
        };
        // Also the alphabet for URLs, and without padding.
        let text = value.as_str().map(|text| text.replace('-', "+").replace('_', "/"));
        let bytes = text.and_then(|text| STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok());
        bytes.map(Bytes::from).ok_or_else(|| format!("{name} must be Base64"))
    }

    fn number(&self, name: &str) -> Result<i64, String> {
        let Some(value) = self.get(name) else {
            return Ok(0);
        };
        let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
        number.ok_or_else(|| format!("{name} must be an integer"))
    }

    fn boolean(&self, name: &str) -> Result<bool, String> {
        let found = self.get(name).map_or(Some(false), Value::as_bool);
        found.ok_or_else(|| format!("{name} must be true or false"))
    }

    fn choice(&self, name: &str, names: &[&str]) -> Result<i32, String> {
        self.get(name).map_or(Ok(0), |value| choice(value, name, names))
    }
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut text = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        text.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        text.push_str(letters.as_str());
    }
    text
}

/// The number of a value of an enum. `names` are in the order of their numbers.
fn choice(value: &Value, field: &str, names: &[&str]) -> Result<i32, String> {
    let mut all = std::iter::zip(0_i32.., names);
    let found = all.find(|(number, name)| {
        value.as_i64() == Some(i64::from(*number)) || value.as_str() == Some(**name)
    });
    found.map(|(number, _)| number).ok_or_else(|| format!("{field} must be one of {names:?}"))
}

pub fn read_range(body: &[u8]) -> Result<RangeRequest, String> {
    let value: Value = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let fields = Fields::of(&value)?;
    Ok(RangeRequest {
        key: fields.bytes("key")?,
        range_end: fields.bytes("range_end")?,
        limit: fields.number("limit")?,
        revision: fields.number("revision")?,
        sort_order: fields.choice("sort_order", &["NONE", "ASCEND", "DESCEND"])?,
        sort_target: fields.choice("sort_target", &["KEY", "VERSION", "CREATE", "MOD", "VALUE"])?,
        serializable: fields.boolean("serializable")?,
        keys_only: fields.boolean("keys_only")?,
        count_only: fields.boolean("count_only")?,
        min_mod_revision: fields.number("min_mod_revision")?,
        max_mod_revision: fields.number("max_mod_revision")?,
        min_create_revision: fields.number("min_create_revision")?,
        max_create_revision: fields.number("max_create_revision")?,
    })
}

/// Reads a sequence of requests.
pub fn read_watch(body: &[u8]) -> Result<Vec<WatchRequest>, String> {
    let values = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    values.map(|value| watch_request(&value.map_err(|error| error.to_string())?)).collect()
}

fn watch_request(value: &Value) -> Result<WatchRequest, String> {
    let fields = Fields::of(value)?;
    let request = if let Some(create) = fields.get("create_request") {
        RequestUnion::CreateRequest(create_request(&Fields::of(create)?)?)
    } else if let Some(cancel) = fields.get("cancel_request") {
        let watch_id = Fields::of(cancel)?.number("watch_id")?;
        RequestUnion::CancelRequest(WatchCancelRequest { watch_id })
    } else if fields.get("progress_request").is_some() {
        RequestUnion::ProgressRequest(WatchProgressRequest {})
    } else {
        return Err("create_request, cancel_request or progress_request is expected".into());
    };
    Ok(WatchRequest { request_union: Some(request) })
}

fn create_request(fields: &Fields<'_>) -> Result<WatchCreateRequest, String> {
    let filters = fields.get("filters").map(|list| list.as_array().ok_or("filters must be a list"));
    let filters = filters.transpose()?.into_iter().flatten();
    let filters = filters.map(|filter| choice(filter, "filters", &["NOPUT", "NODELETE"]));
    Ok(WatchCreateRequest {
        key: fields.bytes("key")?,
        range_end: fields.bytes("range_end")?,
        start_revision: fields.number("start_revision")?,
        progress_notify: fields.boolean("progress_notify")?,
        filters: filters.collect::<Result<_, _>>()?,
        prev_kv: fields.boolean("prev_kv")?,
        watch_id: fields.number("watch_id")?,
        fragment: fields.boolean("fragment")?,
    })
}

/// An object without the fields that have a zero value.
fn object(fields: Vec<(&str, Value)>) -> Value {
    let is_zero = |value: &Value| match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty() || text == "0",
        Value::Array(list) => list.is_empty(),
        _ => false,
    };
    let fields = fields.into_iter().filter(|(_, value)| !is_zero(value));
    Value::Object(fields.map(|(name, value)| (name.to_owned(), value)).collect())
}

fn header(header: Option<&ResponseHeader>) -> Value {
    header.map_or(Value::Null, |header| {
        object(vec![
            ("cluster_id", header.cluster_id.to_string().into()),
            ("member_id", header.member_id.to_string().into()),
            ("revision", header.revision.to_string().into()),
            ("raft_term", header.raft_term.to_string().into()),
        ])
    })
}

fn key_value(kv: &KeyValue) -> Value {
    object(vec![
        ("key", STANDARD.encode(&kv.key).into()),
        ("create_revision", kv.create_revision.to_string().into()),
        ("mod_revision", kv.mod_revision.to_string().into()),
        ("version", kv.version.to_string().into()),
        ("value", STANDARD.encode(&kv.value).into()),
        ("lease", kv.lease.to_string().into()),
    ])
}

fn event(event: &Event) -> Value {
    let kind = if event.r#type() == EventType::Delete { "DELETE" } else { "" };
    object(vec![
        ("type", kind.into()),
        ("kv", event.kv.as_ref().map_or(Value::Null, key_value)),
        ("prev_kv", event.prev_kv.as_ref().map_or(Value::Null, key_value)),
    ])
}

pub fn write_range(response: &RangeResponse) -> Value {
    object(vec![
        ("header", header(response.header.as_ref())),
        ("kvs", response.kvs.iter().map(key_value).collect()),
        ("more", response.more.into()),
        ("count", response.count.to_string().into()),
    ])
}

pub fn write_watch(response: &WatchResponse) -> Value {
    object(vec![
        ("header", header(response.header.as_ref())),
        ("watch_id", response.watch_id.to_string().into()),
        ("created", response.created.into()),
        ("canceled", response.canceled.into()),
        ("compact_revision", response.compact_revision.to_string().into()),
        ("cancel_reason", response.cancel_reason.as_str().into()),
        ("fragment", response.fragment.into()),
        ("events", response.events.iter().map(event).collect()),
    ])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    #[test]
    fn requests_are_read_in_all_forms_of_the_gateway() {
        let body = br#"{"key": "YS8=", "rangeEnd": "YTA", "limit": "2", "revision": 7, "sort_order": "ASCEND", "sort_target": 3, "x": 1}"#;
        let expected = RangeRequest {
            key: "a/".into(),
            range_end: "a0".into(),
            limit: 2,
            revision: 7,
            sort_order: 1,
            sort_target: 3,
            ..RangeRequest::default()
        };
        assert_eq!(read_range(body), Ok(expected));
        for wrong in [r#"{"key": "?"}"#, r#"{"limit": "x"}"#, r#"{"sort_order": "UP"}"#, "[]"] {
            assert!(read_range(wrong.as_bytes()).is_err(), "{wrong}");
        }
        let body = br#"{"create_request": {"key": "YQ==", "range_end": null, "filters": ["NODELETE"]}} {"progress_request": {}}"#;
        let create = WatchCreateRequest { key: "a".into(), filters: vec![1], ..Default::default() };
        let expected = [
            RequestUnion::CreateRequest(create),
            RequestUnion::ProgressRequest(WatchProgressRequest {}),
        ];
        let expected = expected.map(|request| WatchRequest { request_union: Some(request) });
        assert_eq!(read_watch(body).unwrap(), expected);
    }

    #[test]
    fn responses_have_no_zero_values() {
        let kv = KeyValue { key: "a".into(), mod_revision: 8, ..KeyValue::default() };
        let response = WatchResponse {
            header: Some(ResponseHeader { revision: 8, ..ResponseHeader::default() }),
            events: vec![Event { r#type: EventType::Delete.into(), kv: Some(kv), prev_kv: None }],
            ..WatchResponse::default()
        };
        let deleted = json!({"type": "DELETE", "kv": {"key": "YQ==", "mod_revision": "8"}});
        assert_eq!(
            write_watch(&response),
            json!({"header": {"revision": "8"}, "events": [deleted]})
        );
    }
}

//! The messages of reads and watches in the JSON of etcd's gateway, with the codec of the members.

use meridian_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use meridian_proto::etcdserverpb::watch_create_request::FilterType;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{RangeRequest, RangeResponse, WatchRequest, WatchResponse};
use meridian_proto::json::{self, MessageDescriptor};
use prost::Message;
use serde_json::Value;
use tonic::Status;

pub fn read_range(body: &[u8]) -> Result<RangeRequest, String> {
    let request: RangeRequest = read("etcdserverpb.RangeRequest", serde_json::from_slice(body))?;
    // The codec accepts every number, and an answer from memory would take it for the default.
    SortOrder::try_from(request.sort_order).map_err(|error| format!("sort_order: {error}"))?;
    SortTarget::try_from(request.sort_target).map_err(|error| format!("sort_target: {error}"))?;
    Ok(request)
}

/// Reads a sequence of requests.
pub fn read_watch(body: &[u8]) -> Result<Vec<WatchRequest>, String> {
    let mut requests = vec![];
    for parsed in serde_json::Deserializer::from_slice(body).into_iter() {
        let request: WatchRequest = read("etcdserverpb.WatchRequest", parsed)?;
        if request.request_union.is_none() {
            return Err("create_request, cancel_request or progress_request is expected".into());
        }
        if let Some(RequestUnion::CreateRequest(create)) = &request.request_union {
            for filter in &create.filters {
                FilterType::try_from(*filter).map_err(|error| format!("filters: {error}"))?;
            }
        }
        requests.push(request);
    }
    Ok(requests)
}

pub fn write_range(response: &RangeResponse) -> Result<Vec<u8>, Status> {
    write("etcdserverpb.RangeResponse", response).map_err(Status::internal)
}

pub fn write_watch(response: &WatchResponse) -> Result<Vec<u8>, Status> {
    write("etcdserverpb.WatchResponse", response).map_err(Status::internal)
}

fn read<M: Message + Default>(name: &str, parsed: serde_json::Result<Value>) -> Result<M, String> {
    let value = parsed.map_err(|error| error.to_string())?;
    M::decode(json::read_value(&descriptor(name)?, value)?).map_err(|error| error.to_string())
}

fn write(name: &str, message: &impl Message) -> Result<Vec<u8>, String> {
    json::write(&descriptor(name)?, message.encode_to_vec().into())
}

fn descriptor(name: &str) -> Result<MessageDescriptor, String> {
    let found = meridian_proto::key_descriptors().get_message_by_name(name);
    found.ok_or_else(|| format!("the schema lacks {name}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchProgressRequest};
    use meridian_proto::mvccpb::event::EventType;
    use meridian_proto::mvccpb::{Event, KeyValue};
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
    fn unknown_numbers_of_enumerations_are_rejected() {
        assert!(read_range(br#"{"sort_order": 9}"#).unwrap_err().starts_with("sort_order"));
        assert!(read_range(br#"{"sort_target": 9}"#).unwrap_err().starts_with("sort_target"));
        let watch = br#"{"create_request": {"filters": [0, 7]}}"#;
        assert!(read_watch(watch).unwrap_err().starts_with("filters"));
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
            serde_json::from_slice::<Value>(&write_watch(&response).unwrap()).unwrap(),
            json!({"header": {"revision": "8"}, "events": [deleted]})
        );
    }
}

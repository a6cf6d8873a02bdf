//! Converts etcd's range, put and delete requests to operations of the domain, and the replies to etcd's responses.
//!
//! Invalid requests are rejected. If a request has several errors, clients get the same one as from etcd.

use meridian_store::command::{DeleteReply, PutReply};
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::{Delete, KeyValue, Order, Put, Range, RangeReply, RevisionBounds, Target};
use meridian_store::rejection::Rejection;

use crate::etcdserverpb::range_request::{SortOrder, SortTarget};
use crate::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
    ResponseHeader,
};
use crate::mvccpb;

/// Converts a range request. Checks first that there is a key, then that the sort order and the sort target are valid.
///
/// The result does not contain the field `serializable`: the caller selects the consistency of the read.
pub fn range(request: RangeRequest) -> Result<Range, Rejection> {
    if request.key.is_empty() {
        return Err(Rejection::EmptyKey);
    }
    let order = match SortOrder::try_from(request.sort_order) {
        Ok(SortOrder::None) => Order::Unordered,
        Ok(SortOrder::Ascend) => Order::Ascend,
        Ok(SortOrder::Descend) => Order::Descend,
        Err(_) => return Err(Rejection::InvalidSortOption),
    };
    let target = match SortTarget::try_from(request.sort_target) {
        Ok(SortTarget::Key) => Target::Key,
        Ok(SortTarget::Version) => Target::Version,
        Ok(SortTarget::Create) => Target::Create,
        Ok(SortTarget::Mod) => Target::Mod,
        Ok(SortTarget::Value) => Target::Value,
        Err(_) => return Err(Rejection::InvalidSortOption),
    };
    Ok(Range {
        space: Space::RAW,
        range: KeyRange::from_wire(request.key, request.range_end),
        revision: request.revision,
        limit: request.limit,
        order,
        target,
        keys_only: request.keys_only,
        count_only: request.count_only,
        bounds: RevisionBounds {
            mod_min: request.min_mod_revision,
            mod_max: request.max_mod_revision,
            create_min: request.min_create_revision,
            create_max: request.max_create_revision,
        },
        page_bytes: 0,
    })
}

/// Converts a put request. Checks first that there is a key, then that `ignore_value` is not combined with a value,
/// then that `ignore_lease` is not combined with a lease.
pub fn put(request: PutRequest) -> Result<Put, Rejection> {
    if request.key.is_empty() {
        return Err(Rejection::EmptyKey);
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(Rejection::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Rejection::LeaseProvided);
    }
    Ok(Put {
        space: Space::RAW,
        key: request.key,
        value: (!request.ignore_value).then_some(request.value),
        lease: (!request.ignore_lease).then_some(request.lease),
        prev_kv: request.prev_kv,
    })
}

/// Converts a delete request. Checks that there is a key.
pub fn delete(request: DeleteRangeRequest) -> Result<Delete, Rejection> {
    if request.key.is_empty() {
        return Err(Rejection::EmptyKey);
    }
    Ok(Delete {
        space: Space::RAW,
        range: KeyRange::from_wire(request.key, request.range_end),
        prev_kv: request.prev_kv,
    })
}

/// Converts a version of a key to a protobuf message.
pub fn key_value(kv: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease,
    }
}

/// Converts versions of keys to protobuf messages.
pub fn key_values(kvs: Vec<KeyValue>) -> Vec<mvccpb::KeyValue> {
    kvs.into_iter().map(key_value).collect()
}

/// The response to a range request.
pub fn range_response(header: ResponseHeader, reply: RangeReply) -> RangeResponse {
    RangeResponse {
        header: Some(header),
        kvs: key_values(reply.kvs),
        more: reply.more,
        count: reply.count,
    }
}

/// The response to a put request.
pub fn put_response(header: ResponseHeader, reply: PutReply) -> PutResponse {
    PutResponse { header: Some(header), prev_kv: reply.prev_kv.map(key_value) }
}

/// The response to a delete request.
pub fn delete_response(header: ResponseHeader, reply: DeleteReply) -> DeleteRangeResponse {
    DeleteRangeResponse {
        header: Some(header),
        deleted: reply.deleted,
        prev_kvs: key_values(reply.prev_kvs),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use bytes::Bytes;
    use meridian_store::key::RangeEnd;

    use super::*;

    fn k() -> Bytes {
        Bytes::from_static(b"k")
    }

    #[test]
    fn a_put_is_checked_in_the_order_of_etcd() {
        let mut request = PutRequest {
            key: Bytes::new(),
            value: k(),
            lease: 7,
            prev_kv: false,
            ignore_value: true,
            ignore_lease: true,
        };
        assert_eq!(put(request.clone()), Err(Rejection::EmptyKey));
        request.key = k();
        assert_eq!(put(request.clone()), Err(Rejection::ValueProvided));
        request.value.clear();
        assert_eq!(put(request.clone()), Err(Rejection::LeaseProvided));
        request.lease = 0;
        let read = put(request).unwrap();
        assert_eq!((read.value, read.lease), (None, None));
    }

    #[test]
    fn an_empty_value_is_a_value_and_lease_zero_is_no_lease() {
        let read = put(PutRequest { key: k(), ..PutRequest::default() }).unwrap();
        assert_eq!((read.value, read.lease), (Some(Bytes::new()), Some(0)));
    }

    #[test]
    fn an_unknown_order_is_rejected_after_the_check_for_a_missing_key() {
        let mut request = RangeRequest { sort_order: 3, ..RangeRequest::default() };
        assert_eq!(range(request.clone()), Err(Rejection::EmptyKey));
        request.key = k();
        assert_eq!(range(request.clone()), Err(Rejection::InvalidSortOption));
        request.sort_order = 2;
        request.sort_target = 5;
        assert_eq!(range(request.clone()), Err(Rejection::InvalidSortOption));
        request.sort_target = -1;
        assert_eq!(range(request.clone()), Err(Rejection::InvalidSortOption));
        request.sort_target = 4;
        let read = range(request).unwrap();
        assert_eq!((read.order, read.target), (Order::Descend, Target::Value));
    }

    #[test]
    fn a_range_request_is_converted_completely() {
        let request = RangeRequest {
            key: k(),
            range_end: Bytes::from_static(b"\0"),
            limit: 2,
            revision: -3,
            sort_order: 0,
            sort_target: 0,
            serializable: true,
            keys_only: true,
            count_only: true,
            min_mod_revision: 4,
            max_mod_revision: 5,
            min_create_revision: 6,
            max_create_revision: 7,
        };
        let read = range(request).unwrap();
        assert_eq!(read.range, KeyRange { start: k(), end: RangeEnd::Open });
        assert_eq!((read.limit, read.revision), (2, -3));
        assert!(read.keys_only && read.count_only);
        let bounds = RevisionBounds { mod_min: 4, mod_max: 5, create_min: 6, create_max: 7 };
        assert_eq!(read.bounds, bounds);
    }
}

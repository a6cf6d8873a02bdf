//! Answers to reads from the keys in memory, which have one revision and the order of their names.

use bytes::Bytes;
use meridian_client::KeyValue;
use meridian_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use meridian_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use meridian_proto::mvccpb;

use super::prefixes::OPEN_END;

/// `entries` are those from the first key of the request on, at the revision of the header. `None` if the request needs a member.
pub fn answer<'e>(
    request: &RangeRequest,
    page_bytes: Option<usize>,
    header: ResponseHeader,
    entries: impl Iterator<Item = &'e KeyValue>,
) -> Option<RangeResponse> {
    let is_sorted =
        request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend;
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let has_revision = request.revision == 0 || request.revision == header.revision;
    // Clients count keys to learn the current revision. An older one would look like a restored cluster.
    if !is_sorted || filters != [0; 4] || !has_revision || request.count_only {
        return None;
    }
    let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
    let mut response = RangeResponse { header: Some(header), ..RangeResponse::default() };
    let mut bytes = 0;
    for entry in entries.take_while(|entry| is_in_range(&entry.key, request)) {
        response.count += 1;
        if limit == Some(response.kvs.len()) || page_bytes.is_some_and(|page| bytes >= page) {
            response.more = true;
            continue;
        }

        let value = if request.keys_only { Bytes::new() } else { entry.value.clone() };
        bytes += entry.key.len() + value.len();
        response.kvs.push(mvccpb::KeyValue {
            key: entry.key.clone(),
            create_revision: entry.create_revision,
            mod_revision: entry.mod_revision,
            version: entry.version,
            value,
            lease: entry.lease,
        });
    }
    Some(response)
}

fn is_in_range(key: &Bytes, request: &RangeRequest) -> bool {
    if request.range_end.is_empty() {
        return *key == request.key;
    }
    request.range_end == OPEN_END || *key < request.range_end
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of returned keys, `more` and `count`.
    fn read(request: RangeRequest) -> Option<(usize, bool, i64)> {
        read_page(request, None)
    }

    fn read_page(request: RangeRequest, bytes: Option<usize>) -> Option<(usize, bool, i64)> {
        let entries = ["a/1", "a/2", "a/3", "b"].map(|key| KeyValue {
            key: key.into(),
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            value: Bytes::new(),
            lease: 0,
        });
        let header = ResponseHeader { revision: 9, ..ResponseHeader::default() };
        let request = RangeRequest { key: "a/1".into(), ..request };
        answer(&request, bytes, header, entries.iter()).map(|it| (it.kvs.len(), it.more, it.count))
    }

    #[test]
    fn keys_and_pages_are_answered_and_other_forms_are_not() {
        let range = || RangeRequest { range_end: "a0".into(), ..RangeRequest::default() };
        assert_eq!(read(RangeRequest::default()), Some((1, false, 1)));
        assert_eq!(read(range()), Some((3, false, 3)));
        assert_eq!(read(RangeRequest { limit: 2, revision: 9, ..range() }), Some((2, true, 3)));
        assert_eq!(read(RangeRequest { limit: 3, ..range() }), Some((3, false, 3)));
        assert_eq!(read_page(range(), Some(1)), Some((1, true, 3)));
        assert_eq!(read_page(range(), Some(6)), Some((2, true, 3)));
        assert_eq!(read_page(range(), Some(7)), Some((3, false, 3)));
        for other in [
            RangeRequest { revision: 8, ..range() },
            RangeRequest { count_only: true, ..range() },
            RangeRequest { min_mod_revision: 2, ..range() },
            RangeRequest { sort_order: SortOrder::Descend.into(), ..range() },
            RangeRequest { sort_target: SortTarget::Value.into(), ..range() },
        ] {
            assert_eq!(read(other), None);
        }
    }
}

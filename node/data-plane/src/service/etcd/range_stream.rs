//! RangeStream: returns a range in several messages, all of the same revision.
//!
//! The first message has ten keys; later ones grow or shrink towards [`PIECE_BYTES`]. Only the last message has the
//! header, `count` and `more`. The next message is only read after the previous one was sent, so a slow client needs
//! the memory of one message and not of the whole range. A range that is sorted by something else than the key is read at once.

use std::pin::Pin;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::Stream;
use meridian_member::pipeline::{Consistency, DatedAnswer, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::CurrentAt;
use meridian_storage::store::Tenant;
use meridian_store::key::{KeyRange, RangeEnd};
use meridian_store::kv::{KeyValue, Order, Range, RangeReply, Target};
use meridian_store::query::Read;
use meridian_store_proto::etcd;
use meridian_store_proto::etcdserverpb::{
    RangeRequest, RangeResponse, RangeStreamResponse, ResponseHeader,
};
use tonic::{Code, Status};

/// The target size of a message, in bytes of keys and values.
const PIECE_BYTES: usize = 512 << 10;
/// The number of keys in the first message.
const FIRST_KEYS: i64 = 10;
/// Maximum number of keys in a message.
const KEYS_MAX: i64 = 10_000;

/// The response stream.
pub type RangeStream = Pin<Box<dyn Stream<Item = Result<RangeStreamResponse, Status>> + Send>>;

/// The position of a stream.
struct StreamState<R> {
    pipeline: Arc<Pipeline>,
    tenant: Arc<Tenant>,
    ctx: RequestContext,
    /// Creates a read of all keys, or of those that the caller may see.
    as_read: fn(Range) -> R,
    /// The remaining range, at a fixed revision.
    range: Range,
    /// The remaining number of keys; `None` is no limit.
    left: Option<i64>,
    piece_keys: i64,
    /// For the last message.
    revision: i64,
    count: i64,
    done: bool,
}

/// Validates the request, determines the revision, and opens the stream. Also returns the time at which the data was
/// current.
pub async fn open<R: Read<Answer = RangeReply> + 'static>(
    pipeline: &Arc<Pipeline>,
    ctx: RequestContext,
    request: RangeRequest,
    fresh: Consistency,
    as_read: fn(Range) -> R,
) -> Result<(RangeStream, Option<CurrentAt>), Status> {
    let range = etcd::kv::range(request).map_err(RequestError::from)?;
    // As in etcd, the field of a request without an order counts, and an explicit order by another field is refused.
    let is_explicit = range.order != Order::Unordered;
    if range.order == Order::Descend || (is_explicit && range.target != Target::Key) {
        return Err(Status::new(
            Code::Unimplemented,
            "RangeStream does not support custom sort orders",
        ));
    }
    if !range.bounds.is_off() {
        return Err(Status::new(
            Code::Unimplemented,
            "RangeStream does not support revision filters",
        ));
    }
    if range.target != Target::Key && !range.count_only {
        let DatedAnswer { answer, current_at } =
            pipeline.read_with_date(&ctx, &as_read(range), fresh).await?;
        let pieces = in_pieces(pipeline.header(answer.revision), answer.content);
        let pieces = futures::stream::iter(pieces.into_iter().map(Ok::<_, Status>));
        return Ok((Box::pin(pieces), current_at));
    }
    let count = Range { count_only: true, limit: 0, ..range.clone() };
    let count = as_read(count);
    let dated = pipeline.read_with_date(&ctx, &count, fresh).await?;
    let DatedAnswer { answer, current_at } = dated;
    let tenant = pipeline.known_tenant(&ctx)?;
    let (revision, counted) = (answer.revision, answer.content);
    if range.count_only {
        let response = etcd::kv::range_response(pipeline.header(revision), counted);
        let only = futures::stream::iter([Ok::<_, Status>(piece(response))]);
        return Ok((Box::pin(only), current_at));
    }
    let at = if range.revision > 0 { range.revision } else { revision };
    let walk = StreamState {
        pipeline: Arc::clone(pipeline),
        tenant,
        ctx,
        as_read,
        left: (range.limit > 0).then_some(range.limit),
        range: Range { revision: at, ..range },
        piece_keys: FIRST_KEYS,
        revision,
        count: counted.count,
        done: false,
    };
    let stream = futures::stream::try_unfold(walk, next);
    Ok((Box::pin(stream), current_at))
}

/// Reads the next message. Fails if the caller no longer has the permission. Async because `try_unfold` requires it.
#[allow(clippy::unused_async, reason = "`try_unfold` wants a future")]
async fn next<R: Read<Answer = RangeReply>>(
    mut walk: StreamState<R>,
) -> Result<Option<(RangeStreamResponse, StreamState<R>)>, Status> {
    if walk.done {
        return Ok(None);
    }
    let limit = walk.left.map_or(walk.piece_keys, |left| left.min(walk.piece_keys));
    let read = (walk.as_read)(Range { limit, ..walk.range.clone() });
    let reply = walk.pipeline.answer_from_view(&walk.tenant, &walk.ctx, &read)?.content;
    if let Some(left) = &mut walk.left {
        *left -= reply.kvs.len() as i64;
    }
    let enough = walk.left.is_some_and(|left| left <= 0);
    walk.done = enough || !reply.more;
    let bytes: usize = reply.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
    walk.piece_keys = if bytes > PIECE_BYTES {
        (walk.piece_keys / 2).max(1)
    } else if bytes < PIECE_BYTES / 2 {
        (walk.piece_keys * 2).min(KEYS_MAX)
    } else {
        walk.piece_keys
    };
    if let Some(last) = reply.kvs.last() {
        walk.range.range = after(&walk.range.range, &last.key);
    }
    let response = if walk.done {
        let header = walk.pipeline.header(walk.revision);
        let reply = RangeReply { count: walk.count, ..reply };
        etcd::kv::range_response(header, reply)
    } else {
        RangeResponse { kvs: etcd::kv::key_values(reply.kvs), ..RangeResponse::default() }
    };
    Ok(Some((piece(response), walk)))
}

/// The part of `range` after `key`.
fn after(range: &KeyRange, key: &Bytes) -> KeyRange {
    let mut start = BytesMut::with_capacity(key.len() + 1);
    start.extend_from_slice(key);
    start.extend_from_slice(&[0]);
    let start = start.freeze();
    // A single key has no remaining range. The stream has ended then and does not use this.
    let end = match &range.end {
        RangeEnd::Single => RangeEnd::Before(start.clone()),
        end => end.clone(),
    };
    KeyRange { start, end }
}

/// Divides a sorted answer into messages.
fn in_pieces(header: ResponseHeader, reply: RangeReply) -> Vec<RangeStreamResponse> {
    let mut groups: Vec<Vec<KeyValue>> = vec![vec![]];
    let mut bytes = 0;
    for kv in reply.kvs {
        bytes += kv.key.len() + kv.value.len();
        match groups.last_mut() {
            Some(group) if bytes <= PIECE_BYTES || group.is_empty() => group.push(kv),
            _ => {
                bytes = kv.key.len() + kv.value.len();
                groups.push(vec![kv]);
            }
        }
    }
    let last = groups.pop().unwrap_or_default();
    let last = RangeReply { kvs: last, more: reply.more, count: reply.count };
    let groups = groups.into_iter().map(|kvs| {
        piece(RangeResponse { kvs: etcd::kv::key_values(kvs), ..RangeResponse::default() })
    });
    groups.chain([piece(etcd::kv::range_response(header, last))]).collect()
}

fn piece(response: RangeResponse) -> RangeStreamResponse {
    RangeStreamResponse { range_response: Some(response) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sorted_answer_keeps_its_order_in_several_messages() {
        let sizes = [1, PIECE_BYTES, 2, PIECE_BYTES / 2, PIECE_BYTES / 2 + 9, 3];
        let kvs = sizes.iter().enumerate().map(|(at, size)| KeyValue {
            key: Bytes::from(vec![b'z' - at as u8]),
            value: Bytes::from(vec![0; *size]),
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            lease: 0,
        });
        let reply = RangeReply { kvs: kvs.collect(), more: true, count: 9 };
        let pieces = in_pieces(ResponseHeader { revision: 5, ..ResponseHeader::default() }, reply);
        let pieces: Vec<RangeResponse> =
            pieces.into_iter().map(|piece| piece.range_response.unwrap()).collect();
        let keys =
            pieces.iter().map(|piece| piece.kvs.iter().map(|kv| kv.key[0] as char).collect());
        assert_eq!(keys.collect::<Vec<String>>(), ["z", "y", "xw", "vu"]);
        let last = pieces.last().unwrap();
        assert_eq!((last.count, last.more, last.header.as_ref().unwrap().revision), (9, true, 5));
        assert!(pieces[0].header.is_none() && pieces[0].count == 0);
    }

    #[test]
    fn the_next_page_of_a_range_begins_after_the_last_key() {
        let range = KeyRange::from_wire(Bytes::from_static(b"a"), Bytes::from_static(b"c"));
        let rest = after(&range, &Bytes::from_static(b"b"));
        assert!(!rest.contains(b"b") && rest.contains(b"b\0") && !rest.contains(b"c"));
        let single = after(&KeyRange::single(Bytes::from_static(b"b")), &Bytes::from_static(b"b"));
        assert!(single.is_empty());
    }
}

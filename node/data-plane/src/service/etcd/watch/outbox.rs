//! Assembles responses from shared parts.
//!
//! ```text
//!   [0 len] [1: header] [2: watch_id] [7: fragment] [11: event] [11: event] ...
//!   ------------------ per response --------------- ---- encoded once, shared ----
//! ```
//!
//! Small events are copied, so that many responses are sent as one chunk. Large events are referenced without copying.
//! The parts can be combined because the fields of a protobuf message may have any order.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};
use meridian_storage::watch::{Batch, Event};
use meridian_store_proto::etcdserverpb::{ResponseHeader, WatchResponse};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, int64};

/// Events of at least this size are referenced instead of copied.
const SHARED_BYTES_MIN: usize = 8 << 10;
/// The first bytes of a large event are copied to the preceding chunk, because clients treat many tiny frames as an
/// attack.
const COPIED_BYTES: usize = 1 << 10;
/// Size of flag and length of a message.
const PREFIX: usize = 5;
/// The encoding of `fragment = true`.
const FRAGMENT: [u8; 2] = [7 << 3, 1];

/// The encoded responses that are not sent yet, in order.
#[derive(Default)]
pub(super) struct Outbox {
    chunks: VecDeque<Bytes>,
    open: BytesMut,
    bytes: usize,
}

impl Outbox {
    /// The number of bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes the next chunk.
    pub(super) fn pop(&mut self) -> Option<Bytes> {
        let chunk = match self.chunks.pop_front() {
            Some(chunk) => chunk,
            None if self.open.is_empty() => return None,
            None => std::mem::take(&mut self.open).freeze(),
        };
        self.bytes -= chunk.len();
        if self.chunks.is_empty() {
            self.chunks = VecDeque::new();
        }
        Some(chunk)
    }

    /// Adds a response without events.
    pub(super) fn push(&mut self, response: &WatchResponse) {
        let len = response.encoded_len();
        self.begin(len, len);
        response.encode_raw(&mut self.open);
        self.bytes += PREFIX + len;
    }

    /// Adds the events of a batch as one response. With `split` as several responses below this size, unless a single
    /// event is larger.
    pub(super) fn push_batch(
        &mut self,
        header: &ResponseHeader,
        batch: &Batch<'_>,
        split: Option<usize>,
    ) {
        let head = Head { header, id: batch.id };
        match split {
            Some(limit) if batch.events > 1 && head.len() + batch.bytes >= limit => {
                let events: Vec<Event<'_>> = batch.events().collect();
                self.push_pieces(&head, &events, limit);
            }
            _ => {
                self.begin_events(&head, batch.bytes, batch.events, false);
                batch.events().for_each(|event| self.push_event(&event));
            }
        }
    }

    /// Like [`Outbox::push_batch`], but only for events whose keys `shows` allows. Returns whether there were any.
    pub(super) fn push_shown(
        &mut self,
        header: &ResponseHeader,
        batch: &Batch<'_>,
        split: Option<usize>,
        shows: impl Fn(&[u8]) -> bool,
    ) -> bool {
        let events: Vec<Event<'_>> = batch.events().filter(|event| shows(event.key())).collect();
        if events.is_empty() {
            return false;
        }
        let head = Head { header, id: batch.id };
        let bytes: usize = events.iter().map(Event::encoded_len).sum();
        match split {
            Some(limit) if events.len() > 1 && head.len() + bytes >= limit => {
                self.push_pieces(&head, &events, limit);
            }
            _ => {
                self.begin_events(&head, bytes, events.len(), false);
                for event in &events {
                    self.push_event(event);
                }
            }
        }
        true
    }

    fn push_pieces(&mut self, head: &Head<'_>, events: &[Event<'_>], limit: usize) {
        let mut rest = events;
        while !rest.is_empty() {
            let mut bytes = 0;
            let fit = rest.iter().position(|event| {
                let more = event.encoded_len();
                let full = bytes > 0 && head.len() + FRAGMENT.len() + bytes + more >= limit;
                bytes += if full { 0 } else { more };
                full
            });
            let (piece, left) = rest.split_at(fit.unwrap_or(rest.len()));
            self.begin_events(head, bytes, piece.len(), !left.is_empty());
            for event in piece {
                self.push_event(event);
            }
            rest = left;
        }
    }

    fn begin_events(&mut self, head: &Head<'_>, bytes: usize, events: usize, fragment: bool) {
        let mark = if fragment { &FRAGMENT[..] } else { &[] };
        let own = head.len() + mark.len();
        // The capacity for copied events, estimated from their mean size.
        let large = bytes >= events * SHARED_BYTES_MIN;
        let near = if large { events.min(1) * COPIED_BYTES } else { bytes };
        self.begin(own + bytes, own + near);
        head.encode(&mut self.open);
        self.open.put_slice(mark);
        self.bytes += PREFIX + own;
    }

    fn push_event(&mut self, event: &Event<'_>) {
        let length = event.encoded_len();
        self.bytes += length;
        if length < SHARED_BYTES_MIN {
            return event.write(&mut self.open);
        }
        let mut shared = event.shared();
        self.open.put_slice(&shared.split_to(COPIED_BYTES));
        let open = std::mem::take(&mut self.open).freeze();
        self.chunks.extend([open, shared]);
    }

    /// Starts a message of `len` bytes, of which about `near` will be copied.
    fn begin(&mut self, len: usize, near: usize) {
        self.open.reserve(PREFIX + near);
        self.open.put_u8(0);
        self.open.put_u32(len as u32);
    }
}

/// The fields before the events.
struct Head<'a> {
    header: &'a ResponseHeader,
    id: i64,
}

impl Head<'_> {
    fn len(&self) -> usize {
        // A header has at most four numbers of ten bytes, so its length field has one byte.
        let header = 2 + self.header.encoded_len();
        header + if self.id == 0 { 0 } else { int64::encoded_len(2, &self.id) }
    }

    fn encode(&self, into: &mut BytesMut) {
        encode_key(1, WireType::LengthDelimited, into);
        encode_varint(self.header.encoded_len() as u64, into);
        self.header.encode_raw(into);
        if self.id != 0 {
            int64::encode(2, &self.id, into);
        }
    }
}

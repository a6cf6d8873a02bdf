//! Commits with their encoded watch events.
//!
//! An [`Entry`] contains a commit and caches its encoded events. The bytes are the field `events` of etcd's
//! `WatchResponse` including the tag, so that a response consists of shared parts:
//!
//! ```text
//!   [header][watch_id] [0x5a len Event] [0x5a len Event] ...
//!     per response       shared by all receivers
//! ```

use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use meridian_core::changes::Change;
use meridian_core::command::Commit;
use meridian_core::kv::KeyValue;
use meridian_core::revision::Revision;
use meridian_record::mvccpb;
use prost::Message as _;
use prost::encoding::{encoded_len_varint, message};

/// The number of the field `events` in etcd's `WatchResponse`.
const EVENTS_FIELD: u32 = 11;

/// The optional content of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventOptions {
    /// Include the previous version of the key.
    pub prev: bool,
    /// Omit the values.
    pub keys_only: bool,
}

impl EventOptions {
    fn index(self) -> usize {
        usize::from(self.prev) | usize::from(self.keys_only) << 1
    }
}

/// The encodings of a change for each combination of options, created on first use.
type Encodings = [OnceLock<Bytes>; 4];

/// A commit for watchers. Every method may be called from any thread.
#[derive(Debug)]
pub struct Entry {
    commit: Arc<Commit>,
    /// Whether many sessions read it, so that its encoded events are worth keeping.
    is_shared: bool,
    /// One element per change; allocated on first use.
    encodings: OnceLock<Box<[Encodings]>>,
}

impl Entry {
    /// Wraps a commit for all sessions.
    pub fn new(commit: Arc<Commit>) -> Self {
        Self { commit, is_shared: true, encodings: OnceLock::new() }
    }

    /// Wraps a commit that one session has read from history.
    pub fn unshared(commit: Commit) -> Self {
        Self { is_shared: false, ..Self::new(Arc::new(commit)) }
    }

    /// The revision of the commit.
    pub fn revision(&self) -> Revision {
        self.commit.changes.revision
    }

    /// The changes, in order.
    pub fn changes(&self) -> &[Change] {
        &self.commit.changes.rows
    }

    /// Returns the event of the change at `index`, encoded as one `events` field. Empty if there is no such change.
    pub fn encoded(&self, index: usize, form: EventOptions) -> &[u8] {
        let rows = self.changes();
        let all =
            self.encodings.get_or_init(|| rows.iter().map(|_| Encodings::default()).collect());
        let Some(cell) = all.get(index).and_then(|forms| forms.get(form.index())) else {
            return &[];
        };
        cell.get_or_init(|| self.encode(index, form))
    }

    /// Like [`Self::encoded`], but returns a shared buffer.
    pub fn encoded_shared(&self, index: usize, form: EventOptions) -> Bytes {
        let _ = self.encoded(index, form);
        self.encodings
            .get()
            .and_then(|all| all.get(index)?.get(form.index())?.get())
            .cloned()
            .unwrap_or_default()
    }

    /// The length of [`Self::encoded`].
    pub fn encoded_len(&self, index: usize, form: EventOptions) -> usize {
        if self.is_shared {
            return self.encoded(index, form).len();
        }

        // The shares of keys and values are counted atomically, which is slow for data that another thread has just read. So
        // the length is that of the numbers, plus that of these fields.
        let Some(change) = self.changes().get(index) else { return 0 };
        let of_version = |kv: &KeyValue| {
            let value = if form.keys_only { 0 } else { kv.value.len() };
            field_len(numbers(kv).encoded_len() + field_len(kv.key.len()) + field_len(value))
        };
        let Some(after) = &change.after else {
            return self.event(index, form).map_or(0, |it| message::encoded_len(EVENTS_FIELD, &it));
        };
        let before = if form.prev { self.before(index) } else { None };
        field_len(of_version(after) + before.map_or(0, |kv| of_version(kv)))
    }

    /// Appends [`Self::encoded`] to a buffer.
    pub fn write(&self, index: usize, form: EventOptions, into: &mut BytesMut) {
        if self.is_shared {
            into.extend_from_slice(self.encoded(index, form));
        } else if let Some(event) = self.event(index, form) {
            message::encode(EVENTS_FIELD, &event, into);
        }
    }

    /// The accounted size of the entry in bytes: the referenced data and an estimate for the encoded events.
    pub fn charge(&self) -> usize {
        const ENTRY: usize = 256;
        const CHANGE: usize = 192;
        let value_len = |kv: &Option<Arc<KeyValue>>| kv.as_ref().map_or(0, |kv| kv.value.len());
        self.changes()
            .iter()
            .map(|c| CHANGE + 3 * c.key.len() + value_len(&c.before) + 2 * value_len(&c.after))
            .sum::<usize>()
            + ENTRY
    }

    fn encode(&self, index: usize, form: EventOptions) -> Bytes {
        let Some(event) = self.event(index, form) else {
            return Bytes::new();
        };
        let mut bytes = BytesMut::with_capacity(message::encoded_len(EVENTS_FIELD, &event));
        message::encode(EVENTS_FIELD, &event, &mut bytes);
        bytes.freeze()
    }

    fn event(&self, index: usize, form: EventOptions) -> Option<mvccpb::Event> {
        let change = self.changes().get(index)?;
        let before = if form.prev { self.before(index) } else { None };
        Some(mvccpb::Event {
            r#type: i32::from(change.is_delete()),
            kv: Some(match &change.after {
                Some(kv) => wire(kv, form.keys_only),
                None => mvccpb::KeyValue {
                    key: change.key.clone(),
                    mod_revision: self.revision(),
                    ..mvccpb::KeyValue::default()
                },
            }),
            prev_kv: before.map(|kv| wire(kv, form.keys_only)),
        })
    }

    /// The version of the key before the transaction, as in etcd: the version at `revision - 1`, and `None` for an
    /// event that creates the key.
    fn before(&self, index: usize) -> Option<&Arc<KeyValue>> {
        let rows = self.changes();
        let change = rows.get(index)?;
        if change.after.as_ref().is_some_and(|kv| kv.create_revision == kv.mod_revision) {
            return None;
        }
        let before = change.before.as_ref()?;
        if before.mod_revision < self.revision() {
            return Some(before);
        }
        // The transaction has put this key before. The number of such keys is limited, unlike that of deleted ones.
        rows.iter().find(|c| c.space == change.space && c.key == change.key)?.before.as_ref()
    }
}

fn wire(kv: &KeyValue, keys_only: bool) -> mvccpb::KeyValue {
    let value = if keys_only { Bytes::new() } else { kv.value.clone() };
    mvccpb::KeyValue { key: kv.key.clone(), value, ..numbers(kv) }
}

/// A version without its key and value.
fn numbers(kv: &KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
        ..mvccpb::KeyValue::default()
    }
}

/// The length of a field with so many bytes and a number below 16. An empty one is omitted.
fn field_len(bytes: usize) -> usize {
    if bytes == 0 { 0 } else { 1 + encoded_len_varint(bytes as u64) + bytes }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_api::etcdserverpb::WatchResponse;
    use meridian_core::changes::Changes;
    use meridian_core::key::Space;
    use meridian_core::name::TenantId;
    use meridian_core::revision::LogId;
    use meridian_core::stamp::Stamp;

    use super::*;

    fn version(create: i64, revision: i64, version: i64, value: &'static str) -> Arc<KeyValue> {
        Arc::new(KeyValue {
            key: Bytes::from_static(b"k"),
            create_revision: create,
            mod_revision: revision,
            version,
            value: Bytes::from_static(value.as_bytes()),
            lease: 0,
        })
    }

    type Side = Option<Arc<KeyValue>>;

    fn entry(revision: i64, rows: Vec<(Side, Side)>) -> Entry {
        let rows = rows
            .into_iter()
            .map(|(before, after)| Change {
                space: Space::RAW,
                key: Bytes::from_static(b"k"),
                before,
                after,
            })
            .collect();
        Entry::new(Arc::new(Commit {
            tenant: TenantId::DEFAULT,
            log_id: LogId::default(),
            stamp: Stamp::default(),
            actor: "test".into(),
            changes: Changes { revision, rows },
        }))
    }

    fn decode(entry: &Entry, index: usize, form: EventOptions) -> mvccpb::Event {
        let mut response = WatchResponse::decode(entry.encoded(index, form)).unwrap();
        assert_eq!(response.events.len(), 1);
        let (unshared, mut written) =
            (Entry::unshared(Commit::clone(&entry.commit)), BytesMut::new());
        unshared.write(index, form, &mut written);
        assert_eq!(written, response.encode_to_vec());
        assert_eq!(unshared.encoded_len(index, form), written.len());
        response.events.remove(0)
    }

    #[test]
    fn an_event_is_encoded_once_per_form() {
        let entry = entry(3, vec![(Some(version(2, 2, 1, "old")), Some(version(2, 3, 2, "new")))]);
        let prev = EventOptions { prev: true, keys_only: false };
        assert_eq!(entry.encoded(0, prev).as_ptr(), entry.encoded_shared(0, prev).as_ptr());
        let event = decode(&entry, 0, prev);
        assert_eq!(event.kv.unwrap().value, "new");
        assert_eq!(event.prev_kv.unwrap().value, "old");
        assert_eq!(decode(&entry, 0, EventOptions::default()).prev_kv, None);
        let bare = decode(&entry, 0, EventOptions { prev: true, keys_only: true });
        assert_eq!(bare.kv.unwrap().value, "");
        assert_eq!(bare.prev_kv.unwrap().value, "");
        assert!(entry.encoded(1, prev).is_empty());
    }

    #[test]
    fn the_length_of_an_unshared_event_is_right_for_every_size_of_its_value() {
        for bytes in (0..200).chain(16_360..16_400) {
            let value = Bytes::from(vec![7; bytes]);
            let new = KeyValue { value, lease: -1, ..KeyValue::clone(&version(2, 300, 2, "")) };
            let entry = entry(300, vec![(Some(version(2, 2, 1, "old")), Some(Arc::new(new)))]);
            for prev in [false, true] {
                let event = decode(&entry, 0, EventOptions { prev, keys_only: false });
                assert_eq!(event.kv.unwrap().value.len(), bytes);
            }
        }
    }

    #[test]
    fn a_deletion_has_only_the_key_and_its_revision() {
        let entry = entry(4, vec![(Some(version(2, 3, 2, "new")), None)]);
        let event = decode(&entry, 0, EventOptions::default());
        assert_eq!(event.r#type, i32::from(true));
        let kv = event.kv.unwrap();
        assert_eq!((kv.key, kv.mod_revision), (Bytes::from_static(b"k"), 4));
        assert_eq!((kv.create_revision, kv.version, kv.value, kv.lease), (0, 0, Bytes::new(), 0));
    }

    #[test]
    fn the_previous_value_is_that_before_the_transaction() {
        let form = EventOptions { prev: true, keys_only: false };
        // One transaction writes the key and then deletes it.
        let both = entry(
            5,
            vec![
                (Some(version(2, 2, 1, "old")), Some(version(2, 5, 2, "mid"))),
                (Some(version(2, 5, 2, "mid")), None),
            ],
        );
        assert_eq!(decode(&both, 0, form).prev_kv.unwrap().value, "old");
        assert_eq!(decode(&both, 1, form).prev_kv.unwrap().value, "old");
        let created = entry(6, vec![(None, Some(version(6, 6, 1, "x")))]);
        assert_eq!(decode(&created, 0, form).prev_kv, None);
    }
}

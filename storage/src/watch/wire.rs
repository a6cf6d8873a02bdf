//! Encodes etcd's message `Event` from borrowed keys and values.
//!
//! The generated message owns them. Counting their references takes longer than the encoding itself.

use bytes::BytesMut;
use meridian_core::kv::KeyValue;
use meridian_core::revision::Revision;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

/// The number of the field `events` in etcd's `WatchResponse`.
const EVENTS_FIELD: u32 = 11;

/// One field `events` of a `WatchResponse`.
pub(super) struct Event<'a> {
    pub is_delete: bool,
    pub kv: Version<'a>,
    pub prev_kv: Option<Version<'a>>,
}

/// The message `KeyValue`.
#[derive(Default)]
pub(super) struct Version<'a> {
    key: &'a [u8],
    create_revision: Revision,
    mod_revision: Revision,
    number: i64,
    value: &'a [u8],
    lease: i64,
}

impl Event<'_> {
    /// The number of bytes that [`Event::write`] appends.
    pub fn len(&self) -> usize {
        let content = Length::of(|length| self.fields(length));
        Length::of(|length| length.begin(EVENTS_FIELD, content)) + content
    }

    pub fn write(&self, into: &mut BytesMut) {
        into.begin(EVENTS_FIELD, Length::of(|length| self.fields(length)));
        self.fields(into);
    }

    fn fields(&self, out: &mut impl Output) {
        out.number(1, self.is_delete.into());
        self.kv.as_field(2, out);
        if let Some(previous) = &self.prev_kv {
            previous.as_field(3, out);
        }
    }
}

impl<'a> Version<'a> {
    pub fn of(kv: &'a KeyValue, keys_only: bool) -> Self {
        Self {
            key: &kv.key,
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            number: kv.version,
            value: if keys_only { &[] } else { &kv.value },
            lease: kv.lease,
        }
    }

    pub fn deleted(key: &'a [u8], revision: Revision) -> Self {
        Self { key, mod_revision: revision, ..Self::default() }
    }

    fn as_field(&self, field: u32, out: &mut impl Output) {
        out.begin(field, Length::of(|length| self.fields(length)));
        self.fields(out);
    }

    fn fields(&self, out: &mut impl Output) {
        out.bytes(1, self.key);
        out.number(2, self.create_revision);
        out.number(3, self.mod_revision);
        out.number(4, self.number);
        out.bytes(5, self.value);
        out.number(6, self.lease);
    }
}

/// Receives fields with numbers below 16. Default values are omitted.
trait Output {
    fn varint(&mut self, field: u32, kind: WireType, value: u64);
    fn content(&mut self, bytes: &[u8]);

    fn begin(&mut self, field: u32, length: usize) {
        self.varint(field, WireType::LengthDelimited, length as u64);
    }

    fn number(&mut self, field: u32, value: i64) {
        if value != 0 {
            self.varint(field, WireType::Varint, value as u64);
        }
    }

    fn bytes(&mut self, field: u32, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.begin(field, bytes.len());
            self.content(bytes);
        }
    }
}

impl Output for BytesMut {
    fn varint(&mut self, field: u32, kind: WireType, value: u64) {
        encode_key(field, kind, self);
        encode_varint(value, self);
    }

    fn content(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Counts bytes instead of writing them.
struct Length(usize);

impl Length {
    fn of(write: impl FnOnce(&mut Self)) -> usize {
        let mut length = Self(0);
        write(&mut length);
        length.0
    }
}

impl Output for Length {
    fn varint(&mut self, _: u32, _: WireType, value: u64) {
        self.0 += 1 + encoded_len_varint(value);
    }

    fn content(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

#[cfg(test)]
mod tests {
    use meridian_api::etcdserverpb::WatchResponse;
    use meridian_record::mvccpb;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    fn version() -> impl Strategy<Value = KeyValue> {
        let number = || prop_oneof![Just(0), 0..20_000i64, any::<i64>()];
        let length = || prop_oneof![Just(0), 0..200usize];
        ([number(), number(), number(), number()], length(), length()).prop_map(
            |([create_revision, mod_revision, version, lease], key, value)| {
                let (key, value) = (vec![b'k'; key].into(), vec![b'v'; value].into());
                KeyValue { key, create_revision, mod_revision, version, value, lease }
            },
        )
    }

    fn message(kv: KeyValue) -> mvccpb::KeyValue {
        let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
        mvccpb::KeyValue { key, create_revision, mod_revision, version, value, lease }
    }

    proptest! {
        #[test]
        fn the_bytes_are_those_of_the_generated_message(
            is_delete in any::<bool>(),
            kv in version(),
            previous in proptest::option::of(version()),
        ) {
            let prev_kv = previous.as_ref().map(|kv| Version::of(kv, false));
            let event = Event { is_delete, kv: Version::of(&kv, false), prev_kv };
            let mut written = BytesMut::new();
            event.write(&mut written);
            prop_assert_eq!(event.len(), written.len());
            let (kv, prev_kv) = (Some(message(kv)), previous.map(message));
            let events = vec![mvccpb::Event { r#type: is_delete.into(), kv, prev_kv }];
            prop_assert_eq!(written, WatchResponse { events, ..Default::default() }.encode_to_vec());
        }
    }
}

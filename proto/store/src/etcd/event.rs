//! Conversion of changes to watch events.

use meridian_store::changes::Change;
use meridian_store::kv::KeyValue;
use meridian_store::revision::Revision;

use super::kv;
use crate::mvccpb::event::EventType;
use crate::mvccpb::{self, Event};

/// Converts a change at `revision` to an event, with the previous version of the key if `with_prev`.
///
/// The event of a deletion contains only the key and the revision.
pub fn event(revision: Revision, change: &Change, with_prev: bool) -> Event {
    let (kind, current) = match &change.after {
        Some(after) => (EventType::Put, kv::key_value(KeyValue::clone(after))),
        None => (
            EventType::Delete,
            mvccpb::KeyValue {
                key: change.key.clone(),
                mod_revision: revision,
                ..mvccpb::KeyValue::default()
            },
        ),
    };
    let before = if with_prev { change.before.as_deref() } else { None };
    Event {
        r#type: kind.into(),
        kv: Some(current),
        prev_kv: before.map(|before| kv::key_value(before.clone())),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use meridian_store::key::Space;

    use super::*;

    fn version(mod_revision: Revision) -> Arc<KeyValue> {
        Arc::new(KeyValue {
            key: Bytes::from_static(b"k"),
            create_revision: 2,
            mod_revision,
            version: mod_revision - 1,
            value: Bytes::from_static(b"v"),
            lease: 5,
        })
    }

    fn change(before: Option<Arc<KeyValue>>, after: Option<Arc<KeyValue>>) -> Change {
        Change { space: Space::RAW, key: Bytes::from_static(b"k"), before, after }
    }

    #[test]
    fn a_delete_event_has_only_key_and_revision() {
        let event = event(4, &change(Some(version(3)), None), false);
        let expected = mvccpb::KeyValue {
            key: Bytes::from_static(b"k"),
            mod_revision: 4,
            ..mvccpb::KeyValue::default()
        };
        assert_eq!(event, Event { r#type: 1, kv: Some(expected), prev_kv: None });
    }

    #[test]
    fn the_previous_version_is_included_on_request() {
        let overwritten = change(Some(version(2)), Some(version(3)));
        let expected = kv::key_value(KeyValue::clone(&version(2)));
        assert_eq!(event(3, &overwritten, true).prev_kv, Some(expected));
        assert_eq!(event(3, &overwritten, false).prev_kv, None);
        let created = change(None, Some(version(2)));
        assert_eq!(event(2, &created, true).prev_kv, None);
    }
}

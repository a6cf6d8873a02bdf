//! The content of a live map at one revision.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::kv::KeyValue;

use crate::watch::Event;

pub(super) type Entries = BTreeMap<Bytes, KeyValue>;

/// Identifies the history to which revisions belong.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    /// Increases when the client uses a cluster of another epoch.
    pub(super) generation: u64,
    /// The epoch and the id of the cluster; `None` for etcd.
    pub(super) cluster: Option<(u64, u64)>,
}

/// The keys of a [`LiveKeys`](crate::LiveKeys) at one revision. It never changes. Cheap to clone.
#[derive(Clone, Default)]
pub struct KeySnapshot {
    pub(super) entries: Arc<Entries>,
    pub(super) revision: i64,
    pub(super) history: History,
}

impl std::fmt::Debug for KeySnapshot {
    /// Omits keys and values.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeySnapshot").field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl KeySnapshot {
    /// The snapshot has all changes up to this revision.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The [epoch](crate::Client::epoch) of the cluster. Revisions of different epochs cannot be compared.
    pub fn epoch(&self) -> u64 {
        self.history.cluster.map_or(0, |(epoch, _)| epoch)
    }

    /// Returns the version of a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        let key: &[u8] = key.as_ref();
        self.entries.get(key)
    }

    /// All keys, in their order.
    pub fn entries(&self) -> impl Iterator<Item = &KeyValue> {
        self.entries.values()
    }

    /// The keys from `first` on, in their order.
    pub fn entries_from(&self, first: &[u8]) -> impl Iterator<Item = &KeyValue> {
        let range: (Bound<&[u8]>, Bound<&[u8]>) = (Bound::Included(first), Bound::Unbounded);
        self.entries.range::<[u8], _>(range).map(|(_, entry)| entry)
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The events that turn `known` into this snapshot: deletions first, each kind in the order of the keys.
    pub(super) fn differences(&self, known: &Entries) -> Vec<Event> {
        let deleted = known.keys().filter(|key| !self.entries.contains_key(*key));
        let deleted = deleted.map(|key| Event::Delete {
            key: key.clone(),
            mod_revision: self.revision,
            prev_kv: None,
        });
        let written = self.entries.values().filter(|kv| known.get(&kv.key) != Some(*kv));
        deleted.chain(written.map(|kv| Event::Put { kv: kv.clone(), prev_kv: None })).collect()
    }
}

pub(super) fn apply(entries: &mut Entries, events: &[Event]) {
    for event in events {
        match event {
            Event::Put { kv, .. } => entries.insert(kv.key.clone(), kv.clone()),
            Event::Delete { key, .. } => entries.remove(key),
        };
    }
}

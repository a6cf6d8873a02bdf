//! Leases in the replicated state: their time to live and the attached keys.
//!
//! Only the leader knows when a lease expires; the replicated state only receives the revocation.

use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::LeaseId;
use meridian_core::view::LeaseView;

use super::tree::{Entry, Filter, Tree, Weight};

/// One lease.
#[derive(Clone, Debug)]
pub struct Lease {
    sort_key: [u8; 8],
    /// The granted time to live, in seconds.
    pub ttl_seconds: i64,
    /// The remaining time to live at the last checkpoint, in seconds; zero if there was no checkpoint.
    pub checkpoint_seconds: i64,
    /// The log index of the grant, or zero if the lease was loaded from a snapshot or the version store. It
    /// distinguishes two grants with the same ID. It is not part of the replicated state, so applying an entry must not
    /// depend on it.
    pub granted_at: u64,
    keys: Tree<Attached>,
}

/// A key attached to a lease: one byte for the space, then the key.
#[derive(Clone, Debug)]
struct Attached(Arc<[u8]>);

impl Attached {
    fn name(space: Space, key: &[u8]) -> Vec<u8> {
        let mut name = Vec::with_capacity(1 + key.len());
        name.push(space.0);
        name.extend_from_slice(key);
        name
    }
}

impl Entry for Attached {
    type Head = u64;

    fn key(&self) -> &[u8] {
        &self.0
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

impl Entry for Lease {
    type Head = ();

    fn key(&self) -> &[u8] {
        &self.sort_key
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

/// The ID of a lease as a sortable key: big-endian with the sign bit flipped, so that negative IDs come first.
pub fn sort_key(id: LeaseId) -> [u8; 8] {
    (id ^ LeaseId::MIN).to_be_bytes()
}

impl Lease {
    /// Creates a lease without keys.
    pub fn new(id: LeaseId, ttl_seconds: i64, checkpoint_seconds: i64) -> Self {
        Self {
            sort_key: sort_key(id),
            ttl_seconds,
            checkpoint_seconds,
            granted_at: 0,
            keys: Tree::new(),
        }
    }

    /// The ID of the lease.
    pub fn id(&self) -> LeaseId {
        LeaseId::from_be_bytes(self.sort_key) ^ LeaseId::MIN
    }

    /// Converts to the type of the domain.
    pub fn view(&self) -> LeaseView {
        LeaseView {
            id: self.id(),
            ttl_seconds: self.ttl_seconds,
            checkpoint_seconds: self.checkpoint_seconds,
            keys: self.keys.weight().counted as usize,
        }
    }

    /// The attached keys, ordered by space, then key.
    pub fn keys(&self) -> impl Iterator<Item = (Space, &[u8])> {
        self.keys.iter().filter_map(|name| {
            let (space, key) = name.0.split_first()?;
            Some((Space(*space), key))
        })
    }

    /// The attached keys of one space, in key order.
    pub fn keys_in_space(&self, space: Space) -> Vec<Bytes> {
        self.keys()
            .filter(|(of, _)| *of == space)
            .map(|(_, key)| Bytes::copy_from_slice(key))
            .collect()
    }

    /// The smallest range with all attached keys of one space, if there are any.
    pub fn range_in_space(&self, space: Space) -> Option<KeyRange> {
        let (lower, upper) = ([space.0], [space.0.checked_add(1)?]);
        let (lower, upper) = (Included(lower.as_slice()), Excluded(upper.as_slice()));
        let first = self.keys.ascend(lower, upper, Filter::All).next()?.0.get(1..)?;
        let last = self.keys.descend(lower, upper, Filter::All).next()?.0.get(1..)?;

        let end = RangeEnd::Before([last, &[0]].concat().into());
        Some(KeyRange { start: Bytes::copy_from_slice(first), end })
    }

    /// Attaches a key.
    pub(super) fn attach(&mut self, space: Space, key: &[u8]) {
        let name = Attached::name(space, key);
        self.keys.edit(&name, |_| Some(Attached(Arc::from(&*name))));
    }

    /// Detaches a key.
    pub(super) fn detach(&mut self, space: Space, key: &[u8]) {
        self.keys.remove(&Attached::name(space, key));
    }
}

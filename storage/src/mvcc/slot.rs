//! Slots: the index entry of one key, with its complete newest version and references to older versions.

use std::ops::Bound;

use meridian_core::revision::Revision;

use super::cell::Cell;
use super::tree::{Entry, Filter, Tree, Weight};
use crate::row::RowPosition;

/// The index entry of a key.
#[derive(Clone, Debug)]
pub struct Slot {
    newest: Cell,
    past: Tree<OlderVersion>,
}

/// A reference to an older version in the history: position, a checksum of its content, and its size. 20 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OlderVersion {
    position: Position,
    /// The low half of [`Cell::checksum`]. Its last bit is replaced: 1 for a value, 0 for a tombstone.
    sum: u32,
    /// [`Cell::cost`].
    cost: u32,
}

/// A position as a sortable key: revision, then sub, big-endian.
type Position = [u8; 12];

/// The result of a lookup in a slot.
#[derive(Clone, Copy, Debug)]
pub enum VersionRef<'a> {
    /// The newest version, in memory.
    Newest(&'a Cell),
    /// An older version; its content is in the history.
    Older(OlderVersion),
}

impl OlderVersion {
    /// Creates the reference to a superseded version.
    pub fn of(cell: &Cell) -> Self {
        let sum = cell.checksum() as u32 & !1 | u32::from(cell.is_alive());
        Self {
            position: encode_position(cell.at()),
            sum,
            cost: u32::try_from(cell.cost()).unwrap_or(u32::MAX),
        }
    }

    /// The position of the version.
    pub fn at(&self) -> RowPosition {
        let [a, b, c, d, e, f, g, h, rest @ ..] = self.position;
        let revision = Revision::from_be_bytes([a, b, c, d, e, f, g, h]);
        RowPosition { revision, sub: u32::from_be_bytes(rest) }
    }

    /// Whether the version is not a tombstone.
    pub fn is_alive(&self) -> bool {
        self.sum & 1 == 1
    }

    /// The cost of the version, see [`Cell::cost`].
    pub fn cost(&self) -> u64 {
        self.cost.into()
    }

    /// The checksum of the content, which includes whether the version is a tombstone.
    pub fn sum(&self) -> u32 {
        self.sum
    }
}

/// Revisions are never negative, so big-endian bytes sort in their order.
fn encode_position(at: RowPosition) -> Position {
    let mut place = [0; 12];
    let bytes = at.revision.to_be_bytes().into_iter().chain(at.sub.to_be_bytes());
    place.iter_mut().zip(bytes).for_each(|(target, byte)| *target = byte);
    place
}

impl Entry for OlderVersion {
    type Head = ();

    fn key(&self) -> &[u8] {
        &self.position
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

impl Entry for Slot {
    type Head = u64;

    fn key(&self) -> &[u8] {
        self.newest.key()
    }

    fn weight(&self) -> Weight {
        let alive = self.newest.is_alive();
        Weight {
            counted: u32::from(alive),
            marked: u32::from(!alive || !self.past.is_empty()),
            changed: self.newest.mod_revision(),
        }
    }
}

impl Slot {
    /// Creates a slot with one version.
    pub fn new(newest: Cell) -> Self {
        Self { newest, past: Tree::new() }
    }

    /// Creates a slot from the newest version and the older ones, ascending.
    pub fn with_past(newest: Cell, past: Vec<OlderVersion>) -> Self {
        Self { newest, past: Tree::from_ascending(past) }
    }

    /// Returns the slot with an additional version, which must be after all others.
    #[must_use]
    pub fn superseded_by(&self, newest: Cell) -> Self {
        let mut past = self.past.clone();
        let old = OlderVersion::of(&self.newest);
        past.insert(&old.position, old);
        Self { newest, past }
    }

    /// The cost of all versions.
    pub fn cost(&self) -> u64 {
        let past: u64 = self.past.iter().map(OlderVersion::cost).sum();
        self.newest.cost() + past
    }

    /// The key.
    pub fn key(&self) -> &[u8] {
        self.newest.key()
    }

    /// The newest version; may be a tombstone.
    pub fn newest(&self) -> &Cell {
        &self.newest
    }

    /// The newest version, unless it is a tombstone.
    pub fn live(&self) -> Option<&Cell> {
        self.newest.is_alive().then_some(&self.newest)
    }

    /// The older versions, ascending.
    pub fn past(&self) -> &Tree<OlderVersion> {
        &self.past
    }

    /// Whether there is a version at `at`; it may be a tombstone.
    pub fn has(&self, at: RowPosition) -> bool {
        self.newest.at() == at || self.past_at(at).is_some()
    }

    /// The older version at `at`.
    pub(super) fn past_at(&self, at: RowPosition) -> Option<&OlderVersion> {
        self.past.get(&encode_position(at))
    }

    /// The older versions before `at`, ascending.
    pub fn past_before(&self, at: RowPosition) -> Vec<OlderVersion> {
        let upper = encode_position(at);
        let before = self.past.ascend(Bound::Unbounded, Bound::Excluded(&upper), Filter::All);
        before.copied().collect()
    }

    /// The last version at or before `revision`; may be a tombstone.
    pub fn last_at(&self, revision: Revision) -> Option<VersionRef<'_>> {
        if self.newest.mod_revision() <= revision {
            return Some(VersionRef::Newest(&self.newest));
        }
        self.last_past_at(revision).map(VersionRef::Older)
    }

    /// The version visible at `revision`; `None` if the key did not exist then.
    pub fn alive_at(&self, revision: Revision) -> Option<VersionRef<'_>> {
        self.last_at(revision).filter(|found| match found {
            VersionRef::Newest(cell) => cell.is_alive(),
            VersionRef::Older(past) => past.is_alive(),
        })
    }

    /// The last of the older versions at or before `revision`.
    pub(super) fn last_past_at(&self, revision: Revision) -> Option<OlderVersion> {
        if self.past.is_empty() {
            return None;
        }
        let upper = encode_position(RowPosition { revision, sub: u32::MAX });
        self.past.descend(Bound::Unbounded, Bound::Included(&upper), Filter::All).next().copied()
    }

    /// Returns the slot without the older versions at these positions.
    pub(super) fn without(&self, removed: &[RowPosition]) -> Self {
        let mut slot = self.clone();
        for at in removed {
            slot.past.remove(&encode_position(*at));
        }
        slot
    }
}

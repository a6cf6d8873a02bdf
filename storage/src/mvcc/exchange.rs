//! The keys that an exchange of two tenants writes, and how many of them fit into one step.
//!
//! Members write an exchange in one step while other tenants wait. Therefore the member that receives a request compares
//! the tenants first, and rejects or divides an exchange that would take too long. Apply compares them again, because
//! they may have changed since.

use std::cmp::Ordering;
use std::iter::{self, Peekable};

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::limits::{
    TENANT_SWAP_BYTES_MAX, TENANT_SWAP_COMPARED_MAX, TENANT_SWAP_KEYS_MAX,
};

use super::Keyspace;
use super::cell::Cell;
use super::range;
use super::slot::Slot;
use super::tree::Filter;

/// The present versions of one key in two keyspaces. At least one of them exists.
#[derive(Clone, Copy, Debug)]
pub struct Pair<'a> {
    /// The version in the first keyspace.
    pub first: Option<&'a Cell>,
    /// The version in the second keyspace.
    pub second: Option<&'a Cell>,
}

impl Pair<'_> {
    /// Whether the key is exchanged. Keys of leases are not: a lease belongs to one tenant, and its holder is connected to
    /// it.
    pub fn is_exchanged(&self) -> bool {
        let is_leased = |cell: Option<&Cell>| cell.is_some_and(|cell| cell.lease() != 0);
        !is_leased(self.first)
            && !is_leased(self.second)
            && self.first.map(Cell::value) != self.second.map(Cell::value)
    }

    /// The size of the larger version, in bytes.
    pub fn bytes(&self) -> usize {
        let size = |cell: &Cell| cell.key().len() + cell.value().len();
        let cells = self.first.into_iter().chain(self.second);
        cells.map(size).max().unwrap_or(0)
    }
}

/// The existing keys of a range in one keyspace or both, in order.
pub fn pairs<'a>(
    first: &'a Keyspace,
    second: &'a Keyspace,
    space: Space,
    range: &'a KeyRange,
) -> impl Iterator<Item = Pair<'a>> {
    let mut first = live_cells(first, space, range);
    let mut second = live_cells(second, space, range);
    iter::from_fn(move || {
        let order = match (first.peek(), second.peek()) {
            (None, None) => return None,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(one), Some(other)) => one.key().cmp(other.key()),
        };
        Some(Pair {
            first: first.next_if(|_| order.is_le()),
            second: second.next_if(|_| order.is_ge()),
        })
    })
}

fn live_cells<'a>(
    keyspace: &'a Keyspace,
    space: Space,
    range: &'a KeyRange,
) -> Peekable<impl Iterator<Item = &'a Cell>> {
    let (lower, upper) = range::bounds(range);
    let slots = keyspace.space(space).into_iter();
    slots
        .flat_map(move |slots| slots.ascend(lower, upper, Filter::Counted))
        .map(Slot::newest)
        .peekable()
}

/// The work of an exchange.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    /// The number of compared keys.
    pub compared: usize,
    /// The number of written keys.
    pub keys: usize,
    /// The size of the written keys and their values, in bytes.
    pub bytes: usize,
}

impl Work {
    /// The limit of one step.
    pub const STEP_MAX: Self = Self {
        compared: TENANT_SWAP_COMPARED_MAX,
        keys: TENANT_SWAP_KEYS_MAX,
        bytes: TENANT_SWAP_BYTES_MAX,
    };
    /// The size of a part, if an exchange needs several steps. Parts follow one another quickly, so each of them delays other
    /// tenants by no more than an ordinary transaction. They also have room for keys that are written before the part is exchanged.
    pub const PART: Self = Self {
        compared: TENANT_SWAP_COMPARED_MAX / 50,
        keys: TENANT_SWAP_KEYS_MAX / 50,
        bytes: TENANT_SWAP_BYTES_MAX / 50,
    };

    fn exceeds(&self, limit: &Self) -> bool {
        self.compared > limit.compared || self.keys > limit.keys || self.bytes > limit.bytes
    }
}

/// The first key that exceeds the limit if the ranges are exchanged in order; `None` if everything fits. It is never the
/// first key.
pub fn first_beyond(
    limit: &Work,
    first: &Keyspace,
    second: &Keyspace,
    ranges: &[(Space, KeyRange)],
) -> Option<(Space, Bytes)> {
    let mut work = Work::default();
    for (space, range) in ranges {
        for pair in pairs(first, second, *space, range) {
            work.compared += 1;
            if pair.is_exchanged() {
                work.keys += 1;
                work.bytes += pair.bytes();
            }
            if work.compared > 1 && work.exceeds(limit) {
                let key = pair.first.or(pair.second).map(Cell::key);
                return Some((*space, Bytes::copy_from_slice(key.unwrap_or_default())));
            }
        }
    }
    None
}

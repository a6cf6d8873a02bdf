//! The exposed units of an experiment, by their hashes.
//!
//! The first two bytes of a hash select a row, which limits the number of rows.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;
use meridian_core::view::View;

use crate::rows::{Run, Table};

/// The maximum encoded size of a unit.
const UNIT_BYTES: usize = 16;
/// The maximum size of the key of a row in a write.
const KEY_BYTES: usize = 150;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unit {
    /// The variant of the first exposure.
    pub arm: u8,
    /// Zero: the unit is only assumed to have had an exposure in an earlier version.
    pub exposed_s: u32,
    /// A bit for each conversion that is counted.
    pub conversions: u32,
    /// Whether the unit got another variant later.
    pub is_moved: bool,
}

#[derive(Default)]
struct Row {
    units: BTreeMap<[u8; 6], Unit>,
}

encoding! {
    struct Row { units }
    struct Unit { arm, exposed_s, conversions, is_moved }
}

impl StoredRow for Row {}

/// The rows that one write has read and changed.
pub struct Units<'a> {
    view: &'a dyn View,
    run: Run<'a>,
    rows: BTreeMap<u16, Row>,
    changed: BTreeSet<u16>,
    /// The approximate size of the changed rows.
    pub changed_bytes: usize,
}

fn locate(hash: u64) -> (u16, [u8; 6]) {
    let [high, low, rest @ ..] = hash.to_be_bytes();
    (u16::from_be_bytes([high, low]), rest)
}

impl<'a> Units<'a> {
    pub fn new(view: &'a dyn View, run: Run<'a>) -> Self {
        Self { view, run, rows: BTreeMap::new(), changed: BTreeSet::new(), changed_bytes: 0 }
    }

    fn row(&mut self, number: u16) -> Result<&mut Row, Rejection> {
        Ok(match self.rows.entry(number) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(Table::Units.get(self.view, self.run, number)?.unwrap_or_default())
            }
        })
    }

    pub fn get(&mut self, hash: u64) -> Result<Option<Unit>, Rejection> {
        let (number, rest) = locate(hash);
        Ok(self.row(number)?.units.get(&rest).copied())
    }

    pub fn set(&mut self, hash: u64, unit: Unit) -> Result<(), Rejection> {
        let (number, rest) = locate(hash);
        let units = &mut self.row(number)?.units;
        let is_changed = units.insert(rest, unit) != Some(unit);
        let bytes = KEY_BYTES + units.len() * UNIT_BYTES;
        if is_changed && self.changed.insert(number) {
            self.changed_bytes += bytes;
        }
        Ok(())
    }

    pub fn remove(&mut self, hash: u64) -> Result<(), Rejection> {
        let (number, rest) = locate(hash);
        if self.row(number)?.units.remove(&rest).is_some() {
            self.changed.insert(number);
        }
        Ok(())
    }

    pub fn puts(&self) -> Vec<Op> {
        let changed = self.rows.iter().filter(|(number, _)| self.changed.contains(number));
        changed.map(|(number, row)| Table::Units.put(self.run, *number, row)).collect()
    }
}

//! Returning the space of replaced and removed values without copying their neighbours.
//!
//! ```text
//!   00000007.rows   [table versions audit][table versions audit]     after the records were sealed:
//!                   [table versions      ][table versions      ]
//! ```
//!
//! Audit records leave the store within minutes, and the versions between them stay for days.
//! [`super::reclaim`] alone would copy those versions again and again. It still releases all that
//! remains here: small values, those that a restart has forgotten, and everything on a file system
//! without holes.
//!
//! Tables stay, so the map can be built again. Only the values of the newest segment are compared
//! with the checksums of their batches, and that segment has no holes.

use std::ops::Range;
use std::sync::Arc;

use super::RowLog;
use super::segment::StoredValue;
use crate::fault::Fault;

/// Smaller values rarely complete a block of the file system. Without them, the list of a segment
/// needs at most 3 % of its size.
const VALUE_BYTES_MIN: u32 = 512;

/// The values of a segment that are no longer needed, but still use disk space.
#[derive(Default)]
pub struct DeadValues(Vec<Range<u64>>);

impl DeadValues {
    pub fn add(&mut self, value: StoredValue) {
        if value.length >= VALUE_BYTES_MIN {
            self.0.push(value.offset..value.offset + u64::from(value.length));
        }
    }

    /// Empties the list, and returns its ranges. Adjacent ones are joined.
    fn take(&mut self) -> Vec<Range<u64>> {
        let mut ranges = std::mem::take(&mut self.0);
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup_by(|next, joined| {
            let is_adjacent = next.start <= joined.end;
            if is_adjacent {
                joined.end = joined.end.max(next.end);
            }
            is_adjacent
        });
        ranges
    }
}

impl RowLog {
    /// Turns dead values into holes. The newest segment must be empty and all others flushed,
    /// because a crash could otherwise return to a state that needs these values.
    pub(super) fn punch_holes(&self) -> Result<(), Fault> {
        let mut due = vec![];
        for (number, segment) in &mut self.index.write().segments {
            // A reader that shares the file may have found a value before it was removed.
            if !segment.dead.0.is_empty() && Arc::get_mut(&mut segment.file).is_some() {
                due.push((*number, Arc::clone(&segment.file), segment.dead.take()));
            }
        }

        for (number, file, ranges) in due {
            ranges.into_iter().try_for_each(|range| file.discard(range))?;
            let holes = file.hole_bytes()?;
            self.index.write().segments.entry(number).and_modify(|segment| segment.holes = holes);
        }
        Ok(())
    }
}

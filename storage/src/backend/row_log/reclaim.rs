//! Releasing the space of replaced and removed values.
//!
//! ```text
//!   00000007.rows   [. a . .][. . b .]      a and b are appended to the newest segment, which is flushed;
//!   00000008.rows   [c . d e][f g . h]      then segment 7 is deleted
//! ```
//!
//! Only the oldest segment is ever deleted. So the record of a removal exists at least as long as the value that it removes,
//! and no removed value returns when the map is opened.

use std::sync::Arc;

use bytes::Bytes;

use super::index::Index;
use super::segment::{self, StoredRow};
use super::{RowLog, Writer};
use crate::backend::Edit;
use crate::disk::File;
use crate::fault::Fault;

/// For each byte written, up to this many bytes are moved out of the oldest segment, ...
const MOVED_PER_WRITTEN: u64 = 4;
/// ... and this many in addition.
const MOVED_BYTES: u64 = 1 << 20;
/// Moved rows are appended in batches of about this size, in bytes.
const MOVED_BATCH_BYTES: usize = 256 << 10;
/// This part of the holes counts as waste, which limits the number and the length of the files.
const HOLES_PART: u64 = 3;

impl RowLog {
    /// Releases space after a batch of `written` bytes, which limits the work.
    pub(super) fn reclaim(&self, writer: &mut Writer, written: u64) -> Result<(), Fault> {
        // More than a third of the space is used by replaced and removed rows. Small stores may have two such segments.
        let tolerated = |index: &Index| {
            let waste_max = index.live() / 2 + 2 * self.segment_bytes(index.live());
            waste_max.saturating_sub(index.holes() / HOLES_PART)
        };
        let budget = written.saturating_mul(MOVED_PER_WRITTEN).saturating_add(MOVED_BYTES);
        self.empty_oldest(writer, budget, &tolerated)
    }

    /// Releases some space although little is wasted. Returns whether another call would release more.
    pub(super) fn reclaim_eagerly(&self, writer: &mut Writer) -> Result<bool, Fault> {
        // More than the headers and tables need, so that this ends.
        let tolerated = |index: &Index| index.live() / 4 + self.options.segment_bytes_min / 4;
        if !is_wasteful(&self.index.read(), &tolerated) {
            return Ok(false);
        }
        if self.index.read().segments.len() == 1 {
            self.begin_segment(writer)?;
        }
        self.empty_oldest(writer, MOVED_BYTES, &tolerated)?;
        Ok(is_wasteful(&self.index.read(), &tolerated))
    }

    /// Moves about `budget` bytes of rows out of the oldest segments while more space is wasted than `tolerated` returns.
    /// Deletes segments without rows.
    fn empty_oldest(
        &self,
        writer: &mut Writer,
        mut budget: u64,
        tolerated: &dyn Fn(&Index) -> u64,
    ) -> Result<(), Fault> {
        while budget > 0 {
            let (number, file, end) = {
                let index = self.index.read();
                let Some((number, oldest)) = index.segments.first_key_value() else {
                    return Ok(());
                };
                if *number == writer.segment || !is_wasteful(&index, tolerated) {
                    return Ok(());
                }
                (*number, Arc::clone(&oldest.file), oldest.end)
            };
            if writer.moved_until >= end {
                // The rows that replaced those of this segment must be durable first.
                self.sync(|| writer.file.sync_data())?;
                writer.flushed = writer.end;
                self.disk.remove(file.path())?;
                self.index.write().segments.remove(&number);
                writer.moved_until = segment::HEADER_BYTES as u64;
                continue;
            }
            let (edits, moved_until) =
                self.current_rows(number, &*file, writer.moved_until, end)?;
            if !edits.is_empty() {
                budget = budget.saturating_sub(self.append(writer, &edits)?);
            }
            writer.moved_until = moved_until;
        }
        Ok(())
    }

    /// The rows of some batches of a segment that were not replaced or removed since, and the offset after these batches.
    fn current_rows(
        &self,
        number: u32,
        file: &dyn File,
        mut from: u64,
        end: u64,
    ) -> Result<(Vec<Edit>, u64), Fault> {
        let (mut edits, mut bytes) = (vec![], 0);
        while from < end && bytes < MOVED_BATCH_BYTES {
            let Some(stored) = segment::read_batch(file, end, from, None, false)? else {
                return Err(Fault::damaged(file.path(), "a batch is invalid"));
            };
            for StoredRow { key, value, .. } in stored.rows {
                let Some(value) = value else { continue };
                let found = self.look_up(|index| index.find_current(&key, number, value))?;
                if let Some(found) = found {
                    bytes += key.len() + value.length as usize;
                    edits.push((Bytes::from(key), Some(found.read()?)));
                }
            }
            from = stored.end;
        }
        Ok((edits, from))
    }
}

fn is_wasteful(index: &Index, tolerated: &dyn Fn(&Index) -> u64) -> bool {
    index.size().saturating_sub(index.live()) > tolerated(index)
}

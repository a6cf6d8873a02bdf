//! Checks of the files of an open log, so that a fault is found while the member can still do something about it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::segment::{self, Scanned, Scanner, Segment, SegmentHeader};
use super::{Wal, lost_header};
use crate::disk::if_present;
use crate::disk::paced::{Pace, PacedFile};
use crate::fault::Fault;

/// Damage in an open log.
#[derive(Debug)]
pub struct FoundDamage {
    pub fault: Fault,
    /// It does no harm after a snapshot has replaced the entries up to this index.
    pub last_index: u64,
}

impl Wal {
    /// Reads all records that are written, and returns the newest damage. Repairs the headers of segments. Blocks.
    pub fn verify(&self, pace: &Pace) -> Result<Option<FoundDamage>, Fault> {
        let segments = self.owner.shared.state().memory.written_segments();
        for (segment, end, last_index) in segments.into_iter().rev() {
            let number = segment.header.binding.segment;
            let result = verify(&segment, end, pace);
            // A segment that is purged meanwhile is overwritten with zeros.
            let is_in_use = || self.owner.shared.state().memory.segments.contains_key(&number);
            match result {
                Err(_) | Ok(Some(_)) if !is_in_use() => {}
                Err(fault) if fault.is_damage() => {
                    return Ok(Some(FoundDamage { fault, last_index }));
                }
                Err(fault) => return Err(fault),
                Ok(Some(damage)) => {
                    // The lock keeps the segment from being released and used again.
                    let state = self.owner.shared.state();
                    if state.memory.segments.contains_key(&number) {
                        let written = lost_header::write(&segment, &damage);
                        drop(state);
                        written.inspect_err(|fault| self.fail(fault.clone()))?;
                    }
                }
                Ok(None) => {}
            }
        }
        Ok(None)
    }

    /// Looks whether the file that is written is still the one at its path, for [`Wal::is_displaced`]. Blocks.
    pub fn check_place(&self) -> Result<(), Fault> {
        let newest = || self.owner.shared.state().memory.segments.values().next_back().cloned();
        let Some(Segment { header, file }) = newest() else {
            return Ok(());
        };
        let path = segment::path(&self.owner.dir, header.binding.segment);
        let is_there =
            if_present(self.owner.disk.open(&path))?.is_some_and(|at| at.id() == file.id());
        if newest().is_some_and(|newest| newest.header == header) {
            self.owner.is_displaced.store(!is_there, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Whether the files of the log were deleted, moved or replaced. Then the next start will not find what is written now.
    pub fn is_displaced(&self) -> bool {
        self.owner.is_displaced.load(Ordering::Relaxed)
    }
}

/// Verifies the records of a segment up to `end`. Returns the damage of its header.
fn verify(segment: &Segment, end: u64, pace: &Pace) -> Result<Option<Fault>, Fault> {
    let file = Arc::new(PacedFile { file: Arc::clone(&segment.file), pace: Arc::clone(pace) });
    let paced = Segment { header: segment.header, file };
    let mut walk = Scanner::new(&paced, segment.header.encode().1)?;
    while walk.position() < end {
        let what = match walk.read_next()? {
            Scanned::Record(..) => continue,
            Scanned::End => "the records end too early",
            Scanned::Invalid(_, why) => why,
        };
        let path = segment.file.path().to_path_buf();
        return Err(Fault::Damaged { path, offset: walk.position(), what: what.into() });
    }
    Ok(SegmentHeader::read(&*segment.file, segment.header.binding.segment).err())
}

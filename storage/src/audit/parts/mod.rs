//! The parts of a member: one file each, in a directory beside the snapshots.
//!
//! ```text
//!   records   0                                     sealed                     size
//!             |  part  |  part  |  (gap)  |  part  |  rows of the version store  |
//! ```
//!
//! Invariants:
//!
//! - A part is durable before it is listed, and listed before a state refers to it.
//! - A file is deleted only after another one with its records is durable, or with its tenant.
//! - A file that is damaged or gone is not listed any more. Its records are then a gap, like those
//!   that a new member has not fetched yet: reads fail with [`Fault::AuditPartMissing`] until
//!   [`Parts::add`] gets them from another member or from the archive.
//!
//! No lock is held while a file is accessed. Two threads that write the same records waste work,
//! and the index keeps one of the results.

mod files;
mod index;
mod upkeep;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree};
use meridian_core::name::TenantId;
use parking_lot::Mutex;

use super::part::Tile;
use super::subtree::end_of;
use super::{Part, PartId};
use crate::disk::Disk;
use crate::fault::Fault;

use files::{DAMAGED, Files, PartFile, parse_name};
use index::Index;
pub use index::gaps;

const FOREIGN: &str = "its records are not those of this audit trail";

/// The directory of the parts that belong to a directory of snapshots.
pub fn parts_dir(snapshots: &Path) -> PathBuf {
    snapshots.with_file_name("audit-parts")
}

/// What a state needs of the parts of one trail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub tenant: TenantId,
    /// The tree of the records that are in parts.
    pub sealed: Tree,
    /// The bodies before this record are pruned.
    pub oldest_body: u64,
}

/// The parts of all trails. Clones share their state. Methods that return a `Result` block.
#[derive(Clone, Debug, Default)]
pub struct Parts(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Empty for a copy of a state that only replays entries.
    files: OnceLock<Files>,
    index: Mutex<Index>,
    has_damaged_files: AtomicBool,
}

impl Parts {
    /// Lists the parts in a directory. Reads and changes no file.
    pub fn open(disk: Arc<dyn Disk>, dir: PathBuf) -> Result<Self, Fault> {
        let parts = Self::default();
        parts.attach(disk, dir)?;
        Ok(parts)
    }

    /// As [`Parts::open`], for those of a machine, which begin without a directory.
    pub fn attach(&self, disk: Arc<dyn Disk>, dir: PathBuf) -> Result<(), Fault> {
        let names = self.0.files.get_or_init(|| Files { disk, dir }).names()?;
        let has_damaged_files = names.iter().any(|name| name.ends_with(DAMAGED));
        self.0.has_damaged_files.store(has_damaged_files, Ordering::Relaxed);

        let mut index = self.0.index.lock();
        for id in names.iter().filter_map(|name| parse_name(name)) {
            index.insert(id);
        }
        Ok(())
    }

    /// The parts that have records of a reference, oldest first.
    pub fn of(&self, reference: &Reference) -> Vec<PartId> {
        let index = self.0.index.lock();
        let all = index.after(reference.tenant, 0);
        all.take_while(|id| id.from < reference.sealed.size()).collect()
    }

    /// The records of a reference that are missing, newest first.
    pub fn gaps(&self, reference: &Reference) -> Vec<Range<u64>> {
        gaps(self.0.index.lock().after(reference.tenant, 0), reference.sealed.size())
    }

    /// The newest part that has one of these records.
    pub fn newest_in(&self, tenant: TenantId, records: &Range<u64>) -> Option<PartId> {
        let index = self.0.index.lock();
        index.after(tenant, records.start).take_while(|id| id.from < records.end).last()
    }

    /// Reads and verifies a part. `None` if it is damaged or gone.
    pub fn read(&self, id: PartId) -> Result<Option<Part>, Fault> {
        self.with_file(id, PartFile::part)
    }

    /// The size of a part, and up to `max_bytes` of it from `offset`. The receiver verifies them.
    pub fn read_piece(
        &self,
        id: PartId,
        offset: u64,
        max_bytes: u64,
    ) -> Result<Option<(u64, Bytes)>, Fault> {
        self.with_file(id, |file| Ok((file.size()?, file.read(offset, max_bytes)?)))
    }

    /// Stores a part from elsewhere, if it continues into the next part or into the tree of the
    /// reference. Before a gap that stays, only its own consistency is known.
    pub fn add(&self, reference: &Reference, part: Part) -> Result<(), Fault> {
        let Reference { tenant, sealed, oldest_body } = reference;
        let foreign = Fault::damaged(part.id().to_string(), FOREIGN);
        if part.id().tenant != *tenant || part.id().from >= sealed.size() {
            return Err(foreign);
        }

        // After a restore, later records of the source are not those of this trail.
        let part = part.trimmed(*oldest_body, sealed.size())?;
        let end = part.id().to;
        let expected = if end == sealed.size() {
            Some(sealed.clone())
        } else {
            self.with_record(*tenant, end, PartFile::header)?.and_then(|next| next.tree_at(end))
        };
        if expected.is_some() && expected != part.header.tree_at(end) {
            return Err(foreign);
        }
        self.store(&part)
    }

    /// Fills the gaps of a reference with the intact parts of another directory.
    pub fn copy_from(&self, source: &Self, reference: &Reference) -> Result<(), Fault> {
        for mut gap in self.gaps(reference) {
            while !gap.is_empty()
                && let Some(id) = source.newest_in(reference.tenant, &gap)
            {
                gap.end = id.from;
                match source.read(id)?.map(|part| self.add(reference, part)) {
                    Some(Err(fault)) if !fault.is_damage() => return Err(fault),
                    // What is damaged remains a gap.
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Makes the records of a part durable, unless an intact file has them already.
    pub(super) fn store(&self, part: &Part) -> Result<(), Fault> {
        let id = part.id();
        let existing = self.0.index.lock().replacement(id);
        let compare = |file: &PartFile| {
            let is_equal = file.part()?.header.tree_at(id.to) == part.header.tree_at(id.to);
            if is_equal { Ok(()) } else { Err(file.damaged(FOREIGN)) }
        };
        if let Some(existing) = existing
            && self.with_file(existing, compare)?.is_some()
        {
            return Ok(());
        }
        self.write(part)
    }

    fn write(&self, part: &Part) -> Result<(), Fault> {
        let files = self.files()?;
        files.write(part)?;
        let replaced = self.0.index.lock().insert(part.id());
        files.remove(replaced.into_iter().map(|id| files.path(id)))
    }

    /// The tile that contains a record.
    pub(crate) fn tile(&self, tenant: TenantId, record: u64) -> Result<Tile, Fault> {
        let first = record - record % TILE_HASHES;
        let tile = self.with_record(tenant, first, |file| file.tile(first))?;
        tile.ok_or(Fault::AuditPartMissing { record })
    }

    /// The root of a subtree of whole tiles, with `2^level` leaves.
    pub(super) fn subtree(&self, tenant: TenantId, level: u32, index: u64) -> Result<Hash, Fault> {
        let record = end_of(level, index).map_or(u64::MAX, |end| end - 1);
        // If the part with its last record is missing, the next one may have it in its header.
        let header =
            self.with_first(|parts| parts.after(tenant, record).next(), PartFile::header)?;
        let root = header.and_then(|header| header.subtree(level, index));
        root.ok_or(Fault::AuditPartMissing { record })
    }

    /// Reads the part that has a record, if there is an intact one.
    fn with_record<T>(
        &self,
        tenant: TenantId,
        record: u64,
        read: impl Fn(&PartFile) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        let find = |index: &Index| index.after(tenant, record).next();
        self.with_first(|index| find(index).filter(|id| id.from <= record), read)
    }

    /// Reads the first intact part that `find` selects.
    fn with_first<T>(
        &self,
        find: impl Fn(&Index) -> Option<PartId>,
        read: impl Fn(&PartFile) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        // Each repetition has removed a part from the index.
        loop {
            let Some(id) = find(&self.0.index.lock()) else {
                return Ok(None);
            };
            if let Some(found) = self.with_file(id, &read)? {
                return Ok(Some(found));
            }
        }
    }

    /// Reads a part. If it is damaged or gone, removes it from the index and returns `None`.
    fn with_file<T>(
        &self,
        id: PartId,
        read: impl FnOnce(&PartFile) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        let files = self.files()?;
        let fault = match files.open(id).and_then(|file| read(&file)) {
            Err(fault) if fault.is_damage() || fault.is_not_found() => fault,
            result => return result.map(Some),
        };
        if !self.0.index.lock().contains(id) {
            // Another part has replaced it meanwhile.
            return Ok(None);
        }

        tracing::error!(%fault, "a part of an audit trail is lost; check the disk");
        if fault.is_damage() {
            // First, because the part that replaces it can get the same name.
            match files.move_aside(id) {
                Ok(()) => self.0.has_damaged_files.store(true, Ordering::Relaxed),
                Err(fault) => tracing::debug!(%fault, "could not move a damaged part aside"),
            }
        }
        self.0.index.lock().remove(id);
        Ok(None)
    }

    fn files(&self) -> Result<&Files, Fault> {
        let what = || "this copy of the state has no directory for audit parts".into();
        self.0.files.get().ok_or_else(|| Fault::Inconsistent { what: what() })
    }
}

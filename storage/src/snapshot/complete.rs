//! Complete snapshots: a snapshot and the audit parts that it refers to, in one file of format 2.
//!
//! The result is what the member would have written if it had never sealed a record. A member that
//! is restored from it seals its trails again.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use super::write::write_unnamed;
use super::{Outgoing, SnapshotFile, SnapshotRows, open, refers_to_parts};
use crate::audit::{OpenTiles, Parts, Reference, body_at, row, tile_at};
use crate::disk::Disk;
use crate::fault::Fault;
use crate::machine::{part_references, without_parts};
use crate::row::{Rows, Series, Version};

type Each<'a> = &'a mut dyn FnMut(TenantId, Version) -> Result<(), Fault>;

/// Opens a snapshot for sending, with all audit records. If it refers to parts, this writes a
/// temporary file beside it, and fails before that uses the `reserve` of the disk.
pub fn complete(
    disk: &dyn Disk,
    snapshot: &SnapshotFile,
    parts: &Parts,
    reserve: u64,
) -> Result<Outgoing, Fault> {
    if !refers_to_parts(disk, &snapshot.path)? {
        return Outgoing::open(disk, snapshot);
    }
    let mut rows = open(disk, &snapshot.path)?;
    let references = part_references(&rows.facts()?)?;
    if let Some(gap) = references.iter().find_map(|reference| parts.gaps(reference).pop()) {
        return Err(Fault::AuditPartMissing { record: gap.start });
    }

    let (cluster, membership) = (rows.cluster(), rows.membership());
    let dir = snapshot.path.parent().unwrap_or(Path::new(""));
    let mut rows = CompleteRows { rows, sealed: Sealed { parts, references, reserve } };
    Outgoing::from_file(write_unnamed(disk, dir, cluster, membership, &mut rows)?)
}

struct CompleteRows<'a> {
    rows: SnapshotRows,
    sealed: Sealed<'a>,
}

/// The records in parts.
struct Sealed<'a> {
    parts: &'a Parts,
    references: Vec<Reference>,
    reserve: u64,
}

impl Rows for CompleteRows<'_> {
    fn applied(&self) -> LogId {
        self.rows.applied()
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        without_parts(self.rows.facts()?)
    }

    fn versions(&mut self, each: Each<'_>) -> Result<(), Fault> {
        let sealed = &self.sealed;
        let mut waiting = BTreeMap::new();
        for reference in &sealed.references {
            for series in [Series::Bodies, Series::Tiles] {
                waiting.insert(series.of(reference.tenant), (series, reference));
            }
        }

        // The sealed rows of a series precede its rows in the snapshot.
        self.rows.versions(&mut |number, version| {
            while let Some(first) = waiting.first_entry().filter(|first| *first.key() <= number) {
                let (series, reference) = first.remove();
                sealed.rows(series, reference, each)?;
            }
            each(number, version)
        })?;
        waiting.into_values().try_for_each(|(series, trail)| sealed.rows(series, trail, each))
    }
}

impl Sealed<'_> {
    fn rows(&self, series: Series, reference: &Reference, each: Each<'_>) -> Result<(), Fault> {
        let Reference { tenant, sealed, oldest_body } = reference;
        let (number, mut open) = (series.of(*tenant), OpenTiles::default());
        let start = if series == Series::Bodies { *oldest_body } else { 0 };
        for first in (start..sealed.size()).step_by(TILE_HASHES as usize) {
            self.parts.check_space(self.reserve)?;
            let tile = self.parts.tile(*tenant, first)?;
            if series == Series::Tiles {
                for (level, hashes) in open.push_tile(tile.leaves).iter().enumerate() {
                    each(number, row(tile_at(first + TILE_HASHES, level), hashes.concat().into()))?;
                }
            } else if tile.bodies.is_empty() {
                // They were pruned after the snapshot was written.
                return Err(Fault::Replaced);
            } else {
                for (record, body) in (first..).zip(tile.bodies) {
                    each(number, row(body_at(record), body))?;
                }
            }
        }
        Ok(())
    }
}

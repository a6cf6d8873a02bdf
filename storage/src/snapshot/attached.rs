//! Snapshots with attached audit parts: the backup of a member that has lost some of its parts.
//!
//! A trail with a gap cannot be written as rows. So the snapshot keeps referring to parts, and the
//! existing ones follow its last series. Readers of the state skip them.
//!
//! ```text
//!   revision   counts the parts; those of a trail from the newest to the oldest
//!   sub 0      the name of the part
//!   sub 1..    its bytes, and then an empty row
//! ```

use std::path::Path;

use bytes::Bytes;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use super::write::write_unnamed;
use super::{Outgoing, SnapshotFile, SnapshotRows, open, open_received};
use crate::audit::{Part, PartId, Parts, gaps, row};
use crate::disk::Disk;
use crate::fault::Fault;
use crate::machine::part_references;
use crate::row::{RowPosition, Rows, Version};

/// The number of the rows with parts. It belongs to no series of a tenant.
pub(super) const ATTACHED: TenantId = TenantId(u32::MAX);

/// The most bytes of a part in one row.
const PIECE_BYTES: usize = 32 << 10;

/// As [`complete`](super::complete()), with the intact parts instead of all records.
pub fn attach_parts(
    disk: &dyn Disk,
    snapshot: &SnapshotFile,
    parts: &Parts,
    reserve: u64,
) -> Result<Outgoing, Fault> {
    let rows = open(disk, &snapshot.path)?;
    let (cluster, membership) = (rows.cluster(), rows.membership());
    let dir = snapshot.path.parent().unwrap_or(Path::new(""));
    let mut rows = RowsWithParts { rows, parts, reserve };
    Outgoing::from_file(write_unnamed(disk, dir, cluster, membership, &mut rows)?)
}

/// Passes the parts in a verified snapshot to `each`, in the order that [`Parts::add`] needs.
/// Returns the number of audit records that the file lacks.
pub fn attached_parts(
    disk: &dyn Disk,
    path: &Path,
    each: &mut dyn FnMut(Part) -> Result<(), Fault>,
) -> Result<u64, Fault> {
    let mut rows = open_received(disk, path)?;
    let references = part_references(&rows.facts()?)?;
    if references.is_empty() {
        return Ok(0);
    }

    let (mut found, mut id, mut bytes) = (vec![], None::<PartId>, vec![]);
    rows.all_rows(&mut |number, row| {
        if number != ATTACHED {
            return Ok(());
        }
        if row.at.sub == 0 {
            id = std::str::from_utf8(&row.key).ok().and_then(|name| name.parse().ok());
        } else if row.key.is_empty() {
            let id = id.take().ok_or_else(|| Fault::damaged(path, "an audit part has no name"))?;
            found.push(id);
            each(Part::verify(id, std::mem::take(&mut bytes).into(), path)?)?;
        } else {
            bytes.extend_from_slice(&row.key);
        }
        Ok(())
    })?;

    let missing = references.iter().flat_map(|reference| {
        let own = found.iter().rev().filter(|id| id.tenant == reference.tenant);
        gaps(own.copied(), reference.sealed.size())
    });
    Ok(missing.map(|gap| gap.end - gap.start).fold(0, u64::saturating_add))
}

struct RowsWithParts<'a> {
    rows: SnapshotRows,
    parts: &'a Parts,
    reserve: u64,
}

impl Rows for RowsWithParts<'_> {
    fn applied(&self) -> LogId {
        self.rows.applied()
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        self.rows.facts()
    }

    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.rows.versions(each)?;

        let mut revision = 0;
        for reference in part_references(&self.rows.facts()?)? {
            let mut end = reference.sealed.size();
            while let Some(id) = self.parts.newest_in(reference.tenant, &(0..end)) {
                self.parts.check_space(self.reserve)?;
                // A part that is damaged or was replaced is not listed again.
                let Some(part) = self.parts.read(id)? else { continue };

                let pieces = part.bytes().chunks(PIECE_BYTES).map(|it| part.bytes().slice_ref(it));
                let name = std::iter::once(Bytes::from(id.to_string()));
                for (sub, content) in (0..).zip(name.chain(pieces).chain([Bytes::new()])) {
                    each(ATTACHED, row(RowPosition { revision, sub }, content))?;
                }
                (revision, end) = (revision + 1, id.from);
            }
        }
        Ok(())
    }
}

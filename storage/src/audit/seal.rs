//! Sealing: copying the full tiles of a trail from the version store into a part.

use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree, leaf_hash};
use meridian_core::name::TenantId;

use super::grow::tile_at;
use super::part::{PartWriter, Tile};
use super::subtree::whole_tiles;
use super::{Head, Parts, SPAN_RECORDS, body_at};
use crate::fault::Fault;
use crate::history::Pin;
use crate::row::Series;

/// A part ends after the tile with which it reaches this size, because it is kept in memory.
const PART_BYTES: usize = 4 << 20;

/// Writes the next part of a trail durably, and returns the tree at its end. `pin` was created
/// before `head` was read.
pub(crate) fn seal_next(
    parts: &Parts,
    pin: &Pin,
    tenant: TenantId,
    head: &Head,
) -> Result<Tree, Fault> {
    let finished = whole_tiles(&head.tree);
    let end = finished.size().min((head.sealed.size() + 1).next_multiple_of(SPAN_RECORDS));
    if end <= head.sealed.size() {
        return Ok(head.sealed.clone());
    }

    let mut writer = PartWriter::new(tenant, head.sealed.clone());
    while writer.end() < end && writer.bytes() < PART_BYTES {
        writer.push(&read_tile(pin, tenant, head, writer.end())?)?;
    }
    let part = writer.finish();

    let sealed = part.header.tree_at(part.id().to).unwrap_or_default();
    if part.id().to == finished.size() && sealed != finished {
        return Err(inconsistent(tenant, part.id().from));
    }
    parts.store(&part)?;
    Ok(sealed)
}

/// Reads the tile that begins with record `first`, and compares its bodies with its hashes.
fn read_tile(pin: &Pin, tenant: TenantId, head: &Head, first: u64) -> Result<Tile, Fault> {
    let at = tile_at(first + TILE_HASHES, 0);
    let row = pin.rows(Series::Tiles.of(tenant), at, 1)?.pop().filter(|row| row.at == at);
    let leaves: Vec<Hash> = row.map(|row| row.key.as_chunks().0.to_vec()).unwrap_or_default();
    if leaves.len() as u64 != TILE_HASHES {
        return Err(inconsistent(tenant, first));
    }

    let mut bodies = vec![];
    while first >= head.oldest_body && bodies.len() < leaves.len() {
        let next = body_at(first + bodies.len() as u64);
        let rows = pin.rows(Series::Bodies.of(tenant), next, leaves.len() - bodies.len())?;
        if rows.is_empty() {
            return Err(inconsistent(tenant, first));
        }
        bodies.extend(rows.iter().map(|row| row.key.clone()));
    }
    if bodies.iter().zip(&leaves).any(|(body, leaf)| leaf_hash(body) != *leaf) {
        return Err(inconsistent(tenant, first));
    }
    Ok(Tile { leaves, bodies })
}

fn inconsistent(tenant: TenantId, first: u64) -> Fault {
    let what =
        format!("the rows from record {first} on do not form the audit trail of tenant {tenant}");
    Fault::Inconsistent { what }
}

//! Which parts of audit trails an archive has, and which of them a full backup uses.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use meridian_core::name::TenantId;
use meridian_storage::audit::{PartId, SPAN_RECORDS};

use super::SealedTrail;
use crate::Archive;
use crate::error::ArchiveError;
use crate::hash::ObjectHash;
use crate::layout::Folder;

/// The most pieces of a part.
const PIECES_MAX: u32 = 1_024;

/// A part in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Archived {
    /// See [`label`].
    pub keys: u64,
    pub id: PartId,
    pub pieces: u32,
}

/// A short name for the ids of public keys.
pub(super) fn label(key_ids: &[String]) -> u64 {
    let sorted: BTreeSet<&str> = key_ids.iter().map(String::as_str).collect();
    let hash = ObjectHash::of(Vec::from_iter(sorted).join(",").as_bytes()).to_string();
    hash.get(..16).and_then(|start| u64::from_str_radix(start, 16).ok()).unwrap_or_default()
}

impl Archived {
    /// The last part of the name of a piece.
    pub fn name(&self, piece: u32) -> String {
        format!("{:016x}_{}_{piece}_{}", self.keys, self.id, self.pieces)
    }

    pub fn object(&self, archive: &Archive, piece: u32) -> String {
        format!("{}/{}", Folder::Audit.of(archive.lineage()), self.name(piece))
    }

    pub fn objects(&self, archive: &Archive) -> Vec<String> {
        (0..self.pieces).map(|piece| self.object(archive, piece)).collect()
    }

    fn parse(name: &str) -> Option<Self> {
        let mut fields = name.split('_');
        let keys = u64::from_str_radix(fields.next()?, 16).ok()?;
        let id = fields.next()?.parse().ok()?;
        let (piece, pieces) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        let part = Self { keys, id, pieces };
        (piece < pieces && pieces <= PIECES_MAX && part.name(piece) == name).then_some(part)
    }
}

/// The objects of a part that exist.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stored {
    pieces: u32,
    /// When the last one was written, by the clock of the storage.
    pub modified_ms: u64,
}

/// All parts in an archive, also those of which pieces are missing.
#[derive(Debug, Default)]
pub(crate) struct Inventory(pub BTreeMap<Archived, Stored>);

impl Inventory {
    pub async fn list(archive: &Archive) -> Result<Self, ArchiveError> {
        let mut found = Self::default();
        for item in archive.store().list(&Folder::Audit.of(archive.lineage()), None).await? {
            if let Some(part) = Archived::parse(&item.name) {
                let stored = found.0.entry(part).or_default();
                stored.pieces += 1;
                stored.modified_ms = stored.modified_ms.max(item.modified_ms);
            }
        }
        Ok(found)
    }

    /// The parts that a backup for these keys uses for a trail, newest first. Where several have a
    /// record, the best one is pruned exactly like the trail, and the next best one less.
    pub fn select(&self, key_ids: &[String], trail: SealedTrail) -> Vec<Archived> {
        let rank = |part: &Archived| {
            let pruning = match part.id.first_body.cmp(&part.id.first_body_for(trail.oldest_body)) {
                Ordering::Equal => 0,
                Ordering::Less => 1,
                Ordering::Greater => 2,
            };
            (pruning, part.id.from)
        };
        let (keys, tenant) = (label(key_ids), TenantId(trail.tenant));

        let (mut selected, mut end) = (vec![], trail.sealed);
        while end > 0 {
            let span_end = end.checked_next_multiple_of(SPAN_RECORDS).unwrap_or(end);
            let containing = self.ending(keys, tenant, end, span_end).filter(|p| p.id.from < end);
            if let Some(best) = containing.min_by_key(rank) {
                selected.push(best);
                end = best.id.from;
            } else {
                let before_gap = self.ending(keys, tenant, 0, end - 1).next_back();
                end = before_gap.map_or(0, |part| part.id.to);
            }
        }
        selected
    }

    /// Whether a backup needs no part of the records of `id` that is pruned like its trail.
    pub fn has(&self, key_ids: &[String], trail: SealedTrail, id: PartId) -> bool {
        let span_end = id.to.next_multiple_of(SPAN_RECORDS);
        let mut covered = id.from;
        for Archived { id: other, .. } in self.ending(label(key_ids), id.tenant, id.from, span_end)
        {
            let fits = other == id || other.first_body == other.first_body_for(trail.oldest_body);
            if fits && other.from <= covered {
                covered = covered.max(other.to);
            }
        }
        covered >= id.to.min(trail.sealed)
    }

    /// The complete parts of a trail whose end is from `first` to `last`, ordered by it.
    fn ending(
        &self,
        keys: u64,
        tenant: TenantId,
        first: u64,
        last: u64,
    ) -> impl DoubleEndedIterator<Item = Archived> {
        let bound = |to, from| {
            let id = PartId { tenant, to, from, first_body: 0 };
            Archived { keys, id, pieces: 0 }
        };
        let all = self.0.range(bound(first, 0)..=bound(last, u64::MAX));
        all.filter(|(part, stored)| stored.pieces == part.pieces).map(|(part, _)| *part)
    }
}

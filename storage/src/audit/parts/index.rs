//! Which parts a directory has.

use std::collections::BTreeSet;
use std::ops::Range;

use meridian_core::name::TenantId;

use crate::audit::{PartId, SPAN_RECORDS};

/// No part contains another one, so their order by end is also their order by beginning.
#[derive(Debug, Default)]
pub(super) struct Index(BTreeSet<PartId>);

impl Index {
    /// Adds a part. Returns the parts that are not needed any more, which may be the new one.
    pub fn insert(&mut self, id: PartId) -> Vec<PartId> {
        match self.replacement(id) {
            Some(other) if other == id => vec![],
            Some(_) => vec![id],
            None => {
                let replaced: Vec<_> = self.near(id).filter(|other| id.replaces(other)).collect();
                for other in &replaced {
                    self.0.remove(other);
                }
                self.0.insert(id);
                replaced
            }
        }
    }

    pub fn remove(&mut self, id: PartId) {
        self.0.remove(&id);
    }

    pub fn contains(&self, id: PartId) -> bool {
        self.0.contains(&id)
    }

    /// The part that makes `id` unnecessary, which may be `id` itself.
    pub fn replacement(&self, id: PartId) -> Option<PartId> {
        self.near(id).find(|other| other.replaces(&id))
    }

    /// The parts that can overlap `id`.
    fn near(&self, id: PartId) -> impl Iterator<Item = PartId> {
        let end = id.to.next_multiple_of(SPAN_RECORDS);
        self.after(id.tenant, id.from).take_while(move |other| other.to <= end)
    }

    /// The parts of a trail that have the record or later ones, oldest first.
    pub fn after(&self, tenant: TenantId, record: u64) -> impl Iterator<Item = PartId> {
        let first = PartId { tenant, to: record.saturating_add(1), from: 0, first_body: 0 };
        self.0.range(first..).copied().take_while(move |id| id.tenant == tenant)
    }

    pub fn all(&self) -> impl Iterator<Item = PartId> {
        self.0.iter().copied()
    }
}

/// The records before `end` that are in none of the parts, newest first. The parts are ordered by
/// their beginning.
pub fn gaps(parts: impl Iterator<Item = PartId>, end: u64) -> Vec<Range<u64>> {
    let (mut gaps, mut covered) = (vec![], 0);
    for part in parts.take_while(|part| part.from < end) {
        if covered < part.from {
            gaps.push(covered..part.from);
        }
        covered = covered.max(part.to);
    }
    if covered < end {
        gaps.push(covered..end);
    }
    gaps.reverse();
    gaps
}

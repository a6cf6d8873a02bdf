//! Audit trails: an RFC 6962 Merkle tree of records for each tenant, and one for the cluster.
//!
//! ```text
//!   apply --derive, encode--> record --append--> writer      compact range, open tiles; one per tree   (machine)
//!                                                   |
//!                       rows: bodies, full tiles    |  head: size, root, oldest body, checkpoint
//!                                  v                v
//!                               history           head --> Trail   a consistent snapshot, valid as long as it is held
//! ```
//!
//! Records are stored as the bytes that were hashed. A tree is divided into tiles of 256 hashes, as defined by C2SP
//! `tlog-tiles`: tile `n` of level `l` contains the roots of the full subtrees of `256^l` leaves from `n * 256` on. A
//! tile is written when it is full. Proofs are computed from full tiles and the bodies after the last full tile.
//!
//! ```text
//!   rows     key                                         -> value
//!   bodies   number of the record                        -> encoded record        pruned by policy, in whole tiles
//!   tiles    number of records when it was full, level   -> 256 hashes
//! ```
//!
//! Bodies may be pruned. Hashes remain, so all proofs stay valid. Like versions, rows are written in the background:
//! the log and the last snapshot can rebuild them, and loaded rows are checked against the tree's compact range.
//!
//! From level [`level::AUDIT_PARTS`] on, full tiles are *sealed*: they move from the rows into
//! compressed files ([`Part`], [`Parts`]), and the head keeps only the tree at their end. The rows
//! and snapshots of a trail then have a bounded size. Parts are the only copy on a member.
//!
//! Deliberately absent: the content of records ([`meridian_audit`]), signatures, access control.

mod grow;
mod hashes;
mod load;
mod notifier;
mod part;
mod parts;
mod seal;
mod subtree;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use arc_swap::ArcSwap;
use bytes::Bytes;
use meridian_audit::tree::{Hash, Tree};
use meridian_audit::{TILE_HASHES, checkpoint, proof};
use meridian_core::level;
use meridian_core::name::TenantId;

use crate::fault::Fault;
use crate::history::History;
use crate::row::{RowPosition, Series};

pub(crate) use grow::{TrailWriter, row, tile_at};
use hashes::Hashes;
pub(crate) use load::TrailLoader;
use notifier::Notifier;
pub use part::{Part, PartId, SPAN_RECORDS};
pub use parts::{Parts, Reference, gaps, parts_dir};
pub(crate) use seal::seal_next;
pub(crate) use subtree::OpenTiles;

/// Whether a trail is written. Trails exist from their level on. Without an explicit setting, a trail is written if the
/// tenant has rules. It does not wait until authentication is enabled, because the authors of the first rules matter
/// most.
pub(crate) fn is_on(level: u32, switch: Option<bool>, rules_revision: u64) -> bool {
    level >= level::AUDIT && switch.unwrap_or(rules_revision > 0)
}

/// The maximum number of rows per read from history.
const STEP_ROWS: usize = 256;

/// The published state of a tree, updated after each batch that changed the tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// Whether the trail was explicitly switched on or off. `None`: on if the tenant has rules.
    pub(crate) switch: Option<bool>,
    pub(crate) tree: Tree,
    /// Bodies before this record were pruned. A multiple of the tile size.
    pub(crate) oldest_body: u64,
    /// The newest signed checkpoint, with its tree size.
    pub(crate) checkpoint: Option<(u64, Bytes)>,
    /// The tree of the records that are in parts, and need no rows. It has only full tiles. Unlike
    /// the other fields, it differs between members and is not covered by the state hash.
    pub(crate) sealed: Tree,
}

impl Head {
    pub(crate) fn has_parts(&self) -> bool {
        self.sealed.size() > 0
    }

    pub(crate) fn reference(&self, tenant: TenantId) -> Option<Reference> {
        let oldest_body = self.oldest_body;
        self.has_parts().then(|| Reference { tenant, sealed: self.sealed.clone(), oldest_body })
    }

    /// The first record whose body must be a row.
    pub(crate) fn first_row(&self) -> u64 {
        self.oldest_body.max(self.sealed.size())
    }

    /// Whether the tile at this position must be a row.
    pub(crate) fn needs_tile(&self, at: RowPosition) -> bool {
        !self.has_parts() || (at.sub == 0 && at.revision as u64 > self.sealed.size())
    }

    /// The number of tiles that must be rows.
    pub(crate) fn needed_tiles(&self) -> u64 {
        let size = self.tree.size();
        if self.has_parts() {
            size.saturating_sub(self.sealed.size()) / TILE_HASHES
        } else {
            grow::full_tiles(size)
        }
    }
}

/// The place where the head of a tree is published. It exists as long as the tenant.
#[derive(Debug, Default)]
pub(crate) struct HeadCell {
    head: ArcSwap<Head>,
    notifier: Notifier,
    is_closed: AtomicBool,
}

impl HeadCell {
    pub(crate) fn head(&self) -> Arc<Head> {
        self.head.load_full()
    }

    pub(crate) fn publish(&self, head: Head) {
        self.head.store(Arc::new(head));
        self.notifier.notify();
    }

    /// Wakes all waiters, because the trail will not change any more.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.notifier.notify();
    }
}

/// The newest signed checkpoint of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The number of records in the tree.
    pub size: u64,
    /// The root hash of the tree.
    pub root: Hash,
    /// The signed note (C2SP `tlog-checkpoint`).
    pub note: Bytes,
}

/// A snapshot of a tree and its records. Cheap to create and to hold. Results do not change while it is held, except
/// that records that are pruned meanwhile disappear from [`Trail::records`].
///
/// Reading records and hashes may access the disk: call these methods only where blocking is allowed.
/// They fail with [`Fault::AuditPartMissing`] if they need a part that this member lacks.
#[derive(Clone, Debug)]
pub struct Trail {
    tenant: TenantId,
    head: Arc<Head>,
    seen: u64,
    cell: Arc<HeadCell>,
    history: History,
    parts: Parts,
}

impl Trail {
    pub(crate) fn new(
        tenant: TenantId,
        cell: &Arc<HeadCell>,
        history: &History,
        parts: &Parts,
    ) -> Self {
        // Read the counter before the head: a head published in between causes one wake-up too many, not one too few.
        let seen = cell.notifier.count();
        let (history, parts) = (history.clone(), parts.clone());
        Self { tenant, head: cell.head(), seen, cell: Arc::clone(cell), history, parts }
    }

    /// The tenant; [`TenantId::SYSTEM`] for the trail of the cluster.
    pub fn tenant(&self) -> TenantId {
        self.tenant
    }

    /// The number of records, including pruned ones.
    pub fn size(&self) -> u64 {
        self.head.tree.size()
    }

    /// The root hash of the tree.
    pub fn root(&self) -> Hash {
        self.head.tree.root()
    }

    /// The first record that was not pruned; equal to [`Trail::size`] if there is none.
    pub fn oldest_body(&self) -> u64 {
        self.head.oldest_body
    }

    /// The number of records that are in parts.
    pub fn sealed(&self) -> u64 {
        self.head.sealed.size()
    }

    /// What the trail needs of its parts; `None` if it has none.
    pub fn reference(&self) -> Option<Reference> {
        self.head.reference(self.tenant)
    }

    /// The newest signed checkpoint, or `None` if there is no valid one.
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        let (size, note) = self.head.checkpoint.as_ref()?;
        let (parsed, _) = checkpoint::Checkpoint::parse(std::str::from_utf8(note).ok()?)?;
        Some(Checkpoint { size: *size, root: parsed.root, note: note.clone() })
    }

    /// Returns the records from number `from` on in ascending order, with their numbers and the bytes that were hashed:
    /// at most `max_records` records and about `max_bytes` bytes, but at least one record if there is one. Pruned
    /// records are skipped, so the first number may be higher than `from`.
    pub fn records(
        &self,
        from: u64,
        max_records: usize,
        max_bytes: usize,
    ) -> Result<Vec<(u64, Bytes)>, Fault> {
        let mut found: Vec<(u64, Bytes)> = Vec::new();
        let mut next = from.max(self.head.oldest_body);
        let mut bytes = 0usize;
        while next < self.size() && found.len() < max_records {
            let wanted = (max_records - found.len()).min(STEP_ROWS);
            let step = self.step(next, wanted)?;
            if step.is_empty() {
                break;
            }
            for (number, body) in step {
                if number >= self.size() || (bytes >= max_bytes && !found.is_empty()) {
                    return Ok(found);
                }
                bytes += body.len();
                found.push((number, body));
                next = number + 1;
            }
        }
        Ok(found)
    }

    /// Reads up to `wanted` records from `next` on, or from the first one after it that is not
    /// pruned. Empty at the end of the trail, and if its tenant was deleted.
    fn step(&self, mut next: u64, wanted: usize) -> Result<Vec<(u64, Bytes)>, Fault> {
        while next < self.size() {
            if next >= self.sealed() {
                let rows =
                    self.history.rows(Series::Bodies.of(self.tenant), body_at(next), wanted)?;
                if rows.first().is_some_and(|row| row.at == body_at(next)) {
                    let rows = rows.iter().zip(next..).take_while(|(row, n)| row.at == body_at(*n));
                    return Ok(rows.map(|(row, number)| (number, row.key.clone())).collect());
                }
            }

            // Rows are also pruned, deleted and sealed while this snapshot is held.
            let oldest_body = self.cell.head().oldest_body;
            if next < oldest_body {
                next = oldest_body;
                continue;
            }
            if self.cell.is_closed.load(Ordering::Acquire) {
                break;
            }
            let first = next - next % TILE_HASHES;
            let bodies = self.parts.tile(self.tenant, next)?.bodies;
            if !bodies.is_empty() {
                let numbered = (first..).zip(bodies).skip((next - first) as usize);
                return Ok(numbered.take(wanted).collect());
            }
            // The part is from a member that has pruned more than this one so far.
            next = first + TILE_HASHES;
        }
        Ok(vec![])
    }

    /// Returns the hashes of at most `max` records from number `from` on.
    pub fn leaf_hashes(&self, from: u64, max: usize) -> Result<Vec<Hash>, Fault> {
        let end = self.size().min(from.saturating_add(max as u64));
        let hashes = Hashes::new(self);
        let leaves = (from..end).map(|number| hashes.leaf(number));
        let leaves: Option<Vec<Hash>> = leaves.collect();
        hashes.finish(leaves.unwrap_or_default())
    }

    /// The inclusion proof of record `number` in the tree of the first `size` records (RFC 6962, 2.1.1). `None` if the
    /// record does not exist or the tree is smaller than `size`.
    pub fn inclusion(&self, number: u64, size: u64) -> Result<Option<Vec<Hash>>, Fault> {
        if size > self.size() || number >= size {
            return Ok(None);
        }
        let hashes = Hashes::new(self);
        hashes.finish(proof::inclusion(&hashes, number, size))
    }

    /// The consistency proof between the trees of the first `from` and the first `to` records (RFC 6962, 2.1.2). `None`
    /// if `from` is above `to`, `from` is zero, or `to` is above the size.
    pub fn consistency(&self, from: u64, to: u64) -> Result<Option<Vec<Hash>>, Fault> {
        if to > self.size() || from > to {
            return Ok(None);
        }
        let hashes = Hashes::new(self);
        hashes.finish(proof::consistency(&hashes, from, to))
    }

    /// The root hash of the tree of the first `size` records. `None` if the tree is smaller.
    pub fn root_at(&self, size: u64) -> Result<Option<Hash>, Fault> {
        if size > self.size() {
            return Ok(None);
        }
        if size == self.size() {
            return Ok(Some(self.root()));
        }
        let hashes = Hashes::new(self);
        hashes.finish(hashes.root(size))
    }

    /// Resolves when the trail has changed since this snapshot (new records, pruning or a checkpoint), or its tenant
    /// was removed. Take a new [`Trail`] then. Needs no async runtime.
    pub fn changed(&self) -> Changed {
        Changed {
            waiter: self.cell.notifier.waiter(),
            cell: Arc::clone(&self.cell),
            seen: self.seen,
        }
    }
}

/// The position of a record's row in history.
pub(crate) fn body_at(number: u64) -> RowPosition {
    RowPosition { revision: number as i64, sub: 0 }
}

/// The future of [`Trail::changed`].
#[derive(Debug)]
#[must_use]
pub struct Changed {
    cell: Arc<HeadCell>,
    seen: u64,
    waiter: u64,
}

impl Future for Changed {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.cell.notifier.wait(self.waiter, cx.waker(), self.seen) {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }
}

impl Drop for Changed {
    fn drop(&mut self) {
        self.cell.notifier.leave(self.waiter);
    }
}

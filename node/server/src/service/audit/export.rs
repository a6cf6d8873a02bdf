//! Streams the export file of a trail. [`meridian_store_proto::api::export`] defines its format.
//!
//! The next part is only read after the previous one was sent, so an export that nobody reads needs the memory of one part and no thread.

use meridian_member::authn::unix_ms;
use meridian_member::status::RequestError;
use meridian_storage::fault::Fault;
use meridian_store::audit::tree::{Hash, empty_root};
use meridian_store::audit::verify::roots_before;
use meridian_store_proto::api::export::{Head, Writer};
use meridian_store_proto::api::v1 as api;
use tonic::Status;

use super::{Answers, AuthorizedTree, Trails, out_of_range, read_blocking};
use crate::audit::trees::{Tree, origin};

/// Maximum number of records in one read.
const STEP_RECORDS: usize = 1_024;
/// Maximum size of one read, in bytes.
const STEP_BYTES: usize = 256 << 10;
/// Minimum size of a message, in bytes.
const PIECE_BYTES: usize = 256 << 10;

/// An export in progress.
struct File {
    opened: AuthorizedTree,
    tree: Tree,
    writer: Writer,
    /// The checkpoints that are not written yet, smallest first.
    notes: std::vec::IntoIter<(u64, String)>,
    waiting: Option<(u64, String)>,
    from: u64,
    to: u64,
    next: u64,
    has_ended: bool,
}

impl Trails {
    /// Starts an export.
    pub(super) async fn file(
        &self,
        opened: AuthorizedTree,
        request: api::AuditExportRequest,
    ) -> Result<Answers<api::AuditExportResponse>, RequestError> {
        let tree = opened.tree();
        let size = tree.trail.size();
        let signed = tree.trail.checkpoint().map(|known| known.size);
        let from = request.from;
        let to = match (request.to, signed) {
            (0, Some(signed)) if signed > from => signed,
            (0, _) => size,
            (to, _) => to,
        };
        if from > to || to > size {
            let given = if to > size { to } else { from };
            return Err(out_of_range(given, 0, to.min(size)));
        }
        let trail = tree.trail.clone();
        let (subtrees, root) = read_blocking(move || {
            let root = trail.root_at(to)?.unwrap_or_else(empty_root);
            Ok((before(&trail, from)?, root))
        })
        .await?;
        let name = origin(self.pipeline.ids.cluster, tree.tenant);
        let mut writer = Writer::begin(&Head {
            cluster: self.pipeline.ids.cluster,
            tenant: tree.tenant,
            name: tree.name.clone(),
            origin: name.clone(),
            from,
            to,
            made_unix_ms: unix_ms(),
            root,
            subtrees,
        });
        for key in self.keys() {
            writer.key(&key);
        }
        // After a restore from a backup there may be checkpoints with the name of the former cluster.
        let mut notes = self.checkpoints(&tree, from, to);
        notes.retain(|(_, note)| note.lines().next() == Some(&name));
        let mut notes = notes.into_iter();
        let waiting = notes.next();
        let mut file =
            File { opened, tree, writer, waiting, notes, from, to, next: from, has_ended: false };
        file.write_checkpoints();
        Ok(Box::pin(futures::stream::try_unfold(file, File::next_piece)))
    }
}

/// The hashes of the complete subtrees before a record.
fn before(trail: &meridian_storage::audit::Trail, from: u64) -> Result<Vec<Hash>, Fault> {
    let Some(last) = from.checked_sub(1) else {
        return Ok(vec![]);
    };
    let path = trail.inclusion(last, from)?.unwrap_or_default();
    let leaf = trail.leaf_hashes(last, 1)?;
    let leaf = leaf.first().copied().unwrap_or_default();
    roots_before(from, &leaf, &path).ok_or_else(|| Fault::Inconsistent {
        what: format!("the path of audit record {last} does not match its tree"),
    })
}

impl File {
    /// The next message; none after the end of the file.
    async fn next_piece(
        mut file: Self,
    ) -> Result<Option<(api::AuditExportResponse, Self)>, Status> {
        while file.next < file.to && file.writer.buffered_bytes() < PIECE_BYTES {
            file.opened.check()?;
            file = read_blocking(move || {
                file.step()?;
                Ok(file)
            })
            .await?;
        }
        if file.next == file.to && !file.has_ended {
            file.has_ended = true;
            file.writer.end();
        }
        if file.writer.buffered_bytes() == 0 {
            return Ok(None);
        }
        let piece = api::AuditExportResponse {
            bytes: file.writer.take().into(),
            records: file.next - file.from,
            records_total: file.to - file.from,
        };
        Ok(Some((piece, file)))
    }

    /// Writes the next records.
    fn step(&mut self) -> Result<(), Fault> {
        let trail = self.tree.trail.clone();
        let remaining = (self.to - self.next).min(STEP_RECORDS as u64) as usize;
        let mut bodies = trail.records(self.next, remaining, STEP_BYTES)?.into_iter().peekable();
        // The leaves up to the last body that was read. Pruned bodies are missing in `bodies`.
        let wanted = match bodies.len() {
            0 => remaining,
            count if count == remaining => remaining,
            _ => bodies.clone().last().map_or(remaining, |(last, _)| {
                (last + 1 - self.next).min(remaining as u64) as usize
            }),
        };
        let leaves = trail.leaf_hashes(self.next, wanted.max(1))?;
        if leaves.is_empty() {
            return Err(Fault::Inconsistent {
                what: format!("audit record {} has no hash", self.next),
            });
        }
        for leaf in leaves {
            let body = bodies.next_if(|(index, _)| *index == self.next);
            self.writer.record(self.next, &leaf, body.as_ref().map(|(_, body)| &**body));
            self.next += 1;
            self.write_checkpoints();
        }
        Ok(())
    }

    /// Writes the checkpoints whose size matches the current position.
    fn write_checkpoints(&mut self) {
        while let Some((size, note)) = self.waiting.take() {
            if size > self.next {
                self.waiting = Some((size, note));
                return;
            }
            if size == self.next {
                self.writer.checkpoint(&note);
            }
            self.waiting = self.notes.next();
        }
    }
}

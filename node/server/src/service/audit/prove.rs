//! Proofs, checkpoints and gaps.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_member::status::RequestError;
use meridian_store::access::{Action, Operation};
use meridian_store::audit::tree::empty_root;
use meridian_store::command::JournalPosition;
use meridian_store::view::ClusterView;
use meridian_store_proto::api::{audit as wire, v1 as api};

use super::{AuthorizedTree, Trails, out_of_range, read_blocking};
use crate::audit::journals;
use crate::audit::trees::{Tree, origin};

/// Maximum number of checkpoints in a response.
const CHECKPOINTS_MAX: usize = 1_024;

impl Trails {
    /// Proves that the tree contains a record.
    pub(super) async fn proof(
        &self,
        opened: &AuthorizedTree,
        request: api::AuditProveRequest,
    ) -> Result<api::AuditProveResponse, RequestError> {
        let tree = opened.tree();
        let index = request.index;
        let held = self.checkpoints(&tree, index.saturating_add(1), u64::MAX);
        let size = match (request.size, held.last()) {
            (0, Some((signed, _))) => *signed,
            (0, None) => tree.trail.size(),
            (size, _) => size,
        };
        let has = tree.trail.size();
        if index >= has || size > has || size <= index {
            let least = index.saturating_add(1).min(has);
            return Err(out_of_range(size.max(index), least, has));
        }
        let note = held.into_iter().find(|(of, _)| *of == size);
        let may_read = opened.may_read();
        let trail = tree.trail;
        let (path, root, leaf, record) = read_blocking(move || {
            let path = trail.inclusion(index, size)?.unwrap_or_default();
            let root = trail.root_at(size)?.unwrap_or_else(empty_root);
            let leaf = trail.leaf_hashes(index, 1)?;
            let record = if may_read { trail.records(index, 1, 1)? } else { vec![] };
            Ok((path, root, leaf, record))
        })
        .await?;
        let record = record.into_iter().find(|(found, _)| *found == index);
        Ok(api::AuditProveResponse {
            index,
            size,
            record: record.map_or_else(Bytes::new, |(_, record)| record),
            leaf: wire::path(&leaf).pop().unwrap_or_default(),
            path: wire::path(&path),
            root: Bytes::copy_from_slice(&root),
            checkpoint: note.map(|(_, note)| note).unwrap_or_default(),
            keys: self.keys(),
        })
    }

    /// Returns the head of the tree, its known checkpoints, and the keys.
    pub(super) fn checkpoint_overview(
        &self,
        opened: &AuthorizedTree,
        from: u64,
    ) -> api::AuditCheckpointsResponse {
        let tree = opened.tree();
        let mut held = self.checkpoints(&tree, from, u64::MAX);
        held.drain(..held.len().saturating_sub(CHECKPOINTS_MAX));
        api::AuditCheckpointsResponse {
            checkpoints: held.into_iter().map(|(_, note)| note).collect(),
            keys: self.keys(),
            size: tree.trail.size(),
            root: Bytes::copy_from_slice(&tree.trail.root()),
            origin: origin(self.pipeline.ids.cluster, tree.tenant),
            oldest: tree.trail.oldest_body(),
        }
    }

    /// Returns the positions of journals and sinks, and the number of unsigned records.
    pub(super) fn gap_overview(&self, opened: &AuthorizedTree) -> api::AuditGapsResponse {
        let Tree { tenant, name, trail } = opened.tree();
        let facts = self.pipeline.store.cluster();
        let lost = journals::lost(&self.pipeline);
        let all = facts.journals().into_iter();
        let mut shown: Vec<_> = all.map(|it| show_journal(it, lost.contains(&it))).collect();
        shown.sort_by_key(|journal| (journal.lost, journal.member, journal.incarnation));
        let signed = trail.checkpoint().map_or(0, |known| known.size);
        let taken = facts.sink_progress().into_iter().filter(|taken| taken.tenant == tenant);
        let taken = taken.map(|taken| (taken.sink.into(), taken.before));
        let configured = self.pipeline.settings.audit.sinks.iter();
        let configured = configured
            .filter(|sink| sink.tenants.is_empty() || sink.tenants.contains(&name))
            .map(|sink| sink.name.clone());
        let sinks = with_idle_sinks(taken.collect(), configured);
        api::AuditGapsResponse {
            journals: shown,
            sinks,
            unsigned: trail.size().saturating_sub(signed),
            size: trail.size(),
        }
    }
}

pub(super) fn show_journal(journal: JournalPosition, lost: bool) -> api::AuditJournal {
    let JournalPosition { node: member, incarnation, last_seq: last } = journal;
    api::AuditJournal { member, incarnation, last, lost }
}

/// The positions of sinks, including configured ones that have never received anything.
fn with_idle_sinks(
    mut taken: BTreeMap<String, u64>,
    configured: impl Iterator<Item = String>,
) -> Vec<api::AuditSink> {
    for name in configured {
        taken.entry(name).or_default();
    }
    taken.into_iter().map(|(name, before)| api::AuditSink { name, before }).collect()
}

impl AuthorizedTree {
    /// Whether the caller may also read records.
    fn may_read(&self) -> bool {
        let operation =
            if self.tenant.is_some() { Operation::AuditRead } else { Operation::ClusterAuditRead };
        let action = Action::Operate(operation);
        self.pipeline.permits(&self.home, &self.ctx.requester, action).is_ok()
    }
}

/// Proves that a tree is a continuation of an earlier one.
pub(super) async fn consistency(
    opened: &AuthorizedTree,
    request: api::AuditConsistencyRequest,
) -> Result<api::AuditConsistencyResponse, RequestError> {
    let trail = opened.tree().trail;
    let (from, has) = (request.from, trail.size());
    let to = if request.to == 0 { has } else { request.to };
    if to > has || from > to {
        let given = if to > has { to } else { from };
        return Err(out_of_range(given, 0, to.min(has)));
    }
    let (path, root) = read_blocking(move || {
        let path = trail.consistency(from, to)?.unwrap_or_default();
        let root = trail.root_at(to)?.unwrap_or_else(empty_root);
        Ok((path, root))
    })
    .await?;
    Ok(api::AuditConsistencyResponse {
        from,
        to,
        path: wire::path(&path),
        root: Bytes::copy_from_slice(&root),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_configured_sink_has_a_position() {
        let taken = |known: &[(&str, u64)]| {
            known.iter().map(|(name, before)| ((*name).to_owned(), *before)).collect()
        };
        let shown = |known, configured: &[&str]| {
            let sinks = with_idle_sinks(taken(known), configured.iter().map(|name| (*name).into()));
            sinks.into_iter().map(|sink| (sink.name, sink.before)).collect::<Vec<_>>()
        };
        let pairs = |all: &[(&str, u64)]| {
            all.iter().map(|(name, before)| ((*name).to_owned(), *before)).collect::<Vec<_>>()
        };
        assert_eq!(shown(&[], &["file"]), pairs(&[("file", 0)]));
        assert_eq!(shown(&[("hook", 7)], &["file", "hook"]), pairs(&[("file", 0), ("hook", 7)]));
        // A sink that was removed from the settings keeps its position.
        assert_eq!(shown(&[("old", 3)], &[]), pairs(&[("old", 3)]));
        assert_eq!(shown(&[], &[]), pairs(&[]));
    }
}

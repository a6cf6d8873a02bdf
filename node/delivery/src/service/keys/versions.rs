//! The methods of the key service about versions ([`meridian_domain::versions`]).

use bytes::Bytes;
use meridian_domain::actor;
use meridian_domain::answer::Answer;
use meridian_domain::browse::PageStart;
use meridian_domain::command::Reply;
use meridian_domain::intent::Intent;
use meridian_domain::kv::{KeyValue, RecordedVersion};
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::versions::diff::Diff;
use meridian_domain::versions::history::History;
use meridian_domain::versions::restore::{Effect, Preview, Restore};
use meridian_domain::versions::{Difference, PAGE_BYTES_MAX, Selection};
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{
    DiffKeysRequest, DiffKeysResponse, KeyDifference, KeyHistoryRequest, KeyHistoryResponse,
    KeyVersion, RestoreKeysRequest, RestoreKeysResponse, SkippedKey,
};
use tonic::Request;

use super::{Keys, lease_text};

impl Keys {
    pub(super) async fn read_history(
        &self,
        request: &Request<KeyHistoryRequest>,
    ) -> Result<KeyHistoryResponse, RequestError> {
        let KeyHistoryRequest { key, before, limit, without_values } = request.get_ref().clone();
        let history = History { key, before, limit: limit as usize };
        let Answer { revision, content: page } = self.read(request, history).await?;

        let versions = page.versions.into_iter().map(|it| recorded(it, !without_values));
        Ok(KeyHistoryResponse {
            versions: versions.collect(),
            next: page.next,
            compacted_revision: page.compacted,
            revision,
            authors_hidden: page.hides_actors,
        })
    }

    pub(super) async fn read_diff(
        &self,
        request: &Request<DiffKeysRequest>,
    ) -> Result<DiffKeysResponse, RequestError> {
        let wanted = request.get_ref().clone();
        let diff = Diff {
            keys: Selection { key: wanted.key, is_prefix: wanted.prefix },
            from: wanted.from_revision,
            to: wanted.to_revision,
            page: PageStart { cursor: wanted.cursor, limit: wanted.limit as usize },
        };
        let page = self.read(request, diff).await?.content;

        Ok(DiffKeysResponse {
            differences: page.differences.into_iter().map(|it| difference(it, true)).collect(),
            next: page.next,
            from_revision: page.from,
            to_revision: page.to,
        })
    }

    /// The preview is a read of its own, because only reads return values and are audited as such.
    pub(super) async fn restore_keys(
        &self,
        request: &Request<RestoreKeysRequest>,
    ) -> Result<RestoreKeysResponse, RequestError> {
        let wanted = request.get_ref().clone();
        let restore = |seen| Restore {
            keys: Selection { key: wanted.key.clone(), is_prefix: wanted.prefix },
            to: wanted.to_revision,
            seen,
            bytes_max: self.pipeline.settings.request_bytes(),
        };
        let preview = |seen, at| self.read(request, Preview { restore: restore(seen), at });
        let seen = if wanted.unchanged_since > 0 { wanted.unchanged_since } else { Revision::MAX };
        if wanted.dry_run {
            let Answer { revision, content } = preview(seen, None).await?;
            return Ok(restored(content, revision, 0));
        }

        // Conflicts are left to the write, which recognises a repeated request.
        let Answer { revision: read, content: effect } = preview(Revision::MAX, None).await?;
        let ctx = self.pipeline.context(request)?;
        let written = self.pipeline.write(&ctx, Intent::feature(restore(seen.min(read)))).await;
        let revision = match written {
            Ok(applied) if matches!(&applied.reply, Reply::Txn(txn) if txn.replies.is_empty()) => {
                return Ok(restored(Effect { changes: vec![], ..effect }, read, 0));
            }
            Ok(applied) => applied.revision,
            Err(RequestError::Rejection(Rejection::AlreadyApplied { revision })) => revision,
            Err(error) => return Err(error),
        };
        if revision > read {
            return Ok(restored(effect, read, revision));
        }

        // The preview has seen the result of an earlier attempt. That attempt has succeeded, even
        // if the state before it cannot be read any more.
        let earlier = preview(Revision::MAX, Some(revision - 1)).await;
        Ok(restored(earlier.map(|it| it.content).unwrap_or_default(), revision - 1, revision))
    }
}

fn restored(effect: Effect, read_revision: Revision, revision: Revision) -> RestoreKeysResponse {
    let mut bytes = 0;
    let changes = effect.changes.into_iter().map(|change| {
        let has_values = bytes < PAGE_BYTES_MAX;
        bytes += change.bytes();
        difference(change, has_values)
    });
    let skipped = effect.skipped.into_iter();
    let skipped = skipped.map(|(key, reason)| SkippedKey { key, reason: reason.text().into() });
    RestoreKeysResponse {
        changes: changes.collect(),
        skipped: skipped.collect(),
        read_revision,
        revision,
    }
}

fn difference(Difference { key, before, after }: Difference, has_values: bool) -> KeyDifference {
    let side = |kv: Option<KeyValue>| kv.map(|kv| version(kv, has_values));
    KeyDifference { key, before: side(before), after: side(after) }
}

fn recorded(recorded: RecordedVersion, has_value: bool) -> KeyVersion {
    let RecordedVersion { revision, kv, unix_ms, actor } = recorded;
    let deletion = || KeyVersion { revision, deleted: true, ..KeyVersion::default() };
    KeyVersion {
        written_unix_ms: unix_ms,
        author: actor::credential(&actor),
        author_name: actor::name(&actor),
        ..kv.map_or_else(deletion, |kv| version(kv, has_value))
    }
}

fn version(kv: KeyValue, has_value: bool) -> KeyVersion {
    KeyVersion {
        revision: kv.mod_revision,
        value_bytes: kv.value.len() as u64,
        version: kv.version,
        create_revision: kv.create_revision,
        lease: lease_text(kv.lease),
        value: if has_value { kv.value } else { Bytes::new() },
        ..KeyVersion::default()
    }
}

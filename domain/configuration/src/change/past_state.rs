//! What readers get from an earlier state of the configuration.
//!
//! ```text
//!                  layers          secrets
//!   a label        of that time    the present ones: a replaced password also reaches pinned programs
//!   a revision     of that time    of that time; after a compaction only if they are unchanged
//! ```
//!
//! The same holds for the [stops](crate::stop) of flags: a label has the present ones.
//!
//! Direct writes of secrets have no record, so the history cannot rebuild their rows. A read at a
//! revision therefore [checks each secret](PastState::is_known), and never reveals a guess.

use std::collections::BTreeMap;

use meridian_core::key::{RangeEnd, Space};
use meridian_core::kv::{KeyValue, Range, RangeReply};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::{Overlay, RowCache, View};
use meridian_secret_value::Versions;

use crate::change::past_rows::PastRows;
use crate::change::{history, history_gaps};
use crate::key::{self, Key, RowKind};
use crate::name::{ChangeId, Environment, RevisionLabel, SecretName};
use crate::reader::{RowReader, Rows as _};
use crate::row::{LabelState, Row, RowState, WriteStamp};
use crate::secret::{rows, usage};
use crate::time::When;

/// The names of all labels, by their revision.
pub(super) fn labels(view: &dyn View) -> Result<BTreeMap<Revision, Vec<RevisionLabel>>, Rejection> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, held) in RowReader::of(view).peek(&RowKind::Label.prefix(), false)? {
        if let Key::Label(label) = key {
            found.entry(held.state::<LabelState>()?.revision).or_default().push(label);
        }
    }
    Ok(found)
}

/// A view that answers reads of configuration at one revision. All other reads are those of its base.
pub(crate) struct PastState<'v> {
    view: &'v dyn View,
    revision: Revision,
    /// The rows from the history, if the revision is compacted.
    restored: Option<PastRows<'v>>,
    has_present_secrets: bool,
}

impl<'v> PastState<'v> {
    /// The state that a read asks for; `None` if it is the present one.
    pub(crate) fn of(view: &'v dyn View, when: &When) -> Result<Option<Self>, Rejection> {
        let revision = history::revision_of(&RowReader::of(view), view, when)?;
        if revision == view.revision() {
            return Ok(None);
        }
        let has_present_secrets = matches!(when, When::Label(_));
        Ok(Some(Self { has_present_secrets, ..Self::with_present_secrets(view, revision)? }))
    }

    /// What programs get from a label of this revision, or after a complete rollback to it.
    pub(super) fn with_present_secrets(
        view: &'v dyn View,
        revision: Revision,
    ) -> Result<Self, Rejection> {
        let mut restored = None;
        if revision < view.compacted() {
            history::check_retained(&RowReader::of(view), revision)?;
            history_gaps::check_readable(view, revision)?;
            restored = Some(PastRows::with_stamps(view, revision)?);
        }
        Ok(Self { view, revision: revision.max(1), restored, has_present_secrets: true })
    }

    pub(crate) fn reader(&self) -> RowReader<'_> {
        RowReader::at(self, self.revision).with_present_stops(self.has_present_secrets)
    }

    /// Whether it is certain that the environment with this lineage got the version that the rows
    /// name for `secret`. Neither it, nor a value that could have overridden it, may have changed.
    pub(crate) fn is_known(
        &self,
        lineage: &[Environment],
        secret: &SecretName,
    ) -> Result<bool, Rejection> {
        if self.has_present_secrets || self.restored.is_none() {
            return Ok(true);
        }

        let present = RowReader::of(self.view);
        for place in lineage.iter().cloned().map(Some).chain([None]) {
            let name = secret.at(place);
            let written_at = present.get(&Key::Secret(name.clone()))?.map(|it| it.written_at());
            if name == *secret {
                return Ok(written_at.is_some_and(|it| it <= self.revision));
            }
            if written_at.unwrap_or(0).max(rows::removed_at(self.view, &name)?) > self.revision {
                break;
            }
        }
        Ok(false)
    }

    /// A row without versions for a secret that has been removed for good. Without any row, a
    /// reference would count as the placeholder of another tool, and programs would get its text.
    fn removed_secret(&self, range: &Range) -> Result<Option<KeyValue>, Rejection> {
        let key = range.range.start.clone();
        let Some(Key::Secret(name)) = Key::decode(&key) else { return Ok(None) };
        if range.range.end == RangeEnd::Single {
            return Ok(None);
        }

        // A secret in use cannot be deleted, so only a placeholder can be in the present layers.
        let present = RowReader::of(self.view);
        if present.scan(&key::secrets(&name.application, &name.key))?.is_empty()
            && !usage::layers(&present, &name)?.is_empty()
        {
            return Ok(None);
        }

        let change = ChangeId::new("unknown")?;
        let stamp = WriteStamp { revision: 0, author: "unknown".into(), at_ms: 0, change };
        let value = Row::new(RowState::encode(&Versions::default()), vec![stamp]).encode();
        Ok(Some(KeyValue { key, value, create_revision: 0, mod_revision: 0, version: 1, lease: 0 }))
    }
}

impl Overlay for PastState<'_> {
    fn base(&self) -> &dyn View {
        self.view
    }

    /// Rows that are not stored have no revision, and so stay out of it.
    fn cache(&self) -> Option<&dyn RowCache> {
        self.view.row_cache()
    }

    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let is_own = range.space == Space::CONFIG && range.revision == self.revision;
        let kind = RowKind::of(&range.range.start).filter(|_| is_own);
        let is_secret = kind == Some(RowKind::Secret);
        let mut found = match &self.restored {
            _ if (is_secret || kind == Some(RowKind::Switch)) && self.has_present_secrets => {
                self.view.range(&Range { revision: 0, ..range.clone() })?
            }
            Some(restored) => restored.range(range)?,
            None => return self.view.range(range),
        };

        if is_secret && found.kvs.is_empty() {
            found.kvs.extend(self.removed_secret(range)?);
        }
        Ok(found)
    }
}

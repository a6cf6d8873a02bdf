//! A tenant that begins without configuration, in which a directory is validated without a cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_client::config::api;
use meridian_domain::access::Principal;
use meridian_domain::change::draft::apply_edits;
use meridian_domain::change::plan::dry_run;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::reader::{Draft, RowReader};
use meridian_domain::config::rejection::Violation;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::config::segment;
use meridian_domain::key::Space;
use meridian_domain::kv::{KeyValue, Range, RangeReply};
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::rows;
use meridian_domain::view::{EmptyView, Overlay, View};
use meridian_proto::api::change::{read_change_set, violation};

use super::steps::{Steps, is_too_large, may_fit};
use super::tree::Tree;
use crate::config::ChangeOptions;
use crate::failure::Failure;

/// A view of a tenant that has all secrets, and the rows of the steps so far.
pub(super) struct EmptyTenant {
    base: EmptyView<'static>,
    rows: BTreeMap<Bytes, Bytes>,
    /// The number of effective documents that were checked.
    pub(super) checked: usize,
    pub(super) violations: Vec<api::ChangeViolation>,
}

impl EmptyTenant {
    /// Validates the edits that create a tree: as one change if they fit, and otherwise in steps.
    pub(super) fn validate(files: &Tree, edits: Vec<api::Edit>) -> Result<Self, Failure> {
        let failure = |rejection| Failure::rejected(&rejection);
        let base = EmptyView::new().map_err(failure)?;
        let mut tenant = Self { base, rows: BTreeMap::new(), checked: 0, violations: vec![] };
        if may_fit(&edits) {
            match tenant.add(edits.clone()).map_err(failure) {
                Err(failure) if is_too_large(&failure) => {}
                result => return result.map(|()| tenant),
            }
        }

        note!(
            "meridian: this is too large for one change: in an empty tenant, `meridian apply` takes several steps, and is not atomic"
        );
        let mut steps = Steps::new(edits, files, &Tree::default());
        while let Some(edits) = steps.current() {
            match tenant.add(edits).map_err(failure) {
                Err(failure) if is_too_large(&failure) && steps.shrink() => continue,
                result => result?,
            }
            steps.advance();
            note!("meridian: checked {}", steps.progress());
        }
        Ok(tenant)
    }

    /// Checks a change. Its rows are kept despite violations, so that later steps report their own.
    fn add(&mut self, edits: Vec<api::Edit>) -> Result<(), Rejection> {
        let change = ChangeId::new("validate")?;
        let set = read_change_set(Some(&ChangeOptions::default().change_set("", edits)), &change)?;
        let impact = dry_run(Call::new(self, &Principal::System, 0), &set)?.impact;

        let (written, unknown_keys) = {
            let reader = RowReader::of(self);
            let mut draft = Draft::over(&reader);
            let stamp = WriteStamp { revision: 0, author: "".into(), at_ms: 0, change };
            apply_edits(&mut draft, &set.edits, &stamp)?;
            let rows =
                draft.changed().filter_map(|(key, held)| Some((key.clone(), held?.row.encode())));
            (rows.collect::<Vec<_>>(), segment::violations(&draft)?)
        };
        self.rows.extend(written);
        self.checked += impact.checked;

        // Only the cluster knows the stored keys of segments.
        let is_certain = |one: &&Violation| {
            let own = (&one.layer, &one.path, &one.rule);
            unknown_keys.iter().all(|it| (&it.layer, &it.path, &it.rule) != own)
        };
        self.violations.extend(impact.violations.iter().filter(is_certain).map(violation));
        Ok(())
    }
}

impl Overlay for EmptyTenant {
    fn base(&self) -> &dyn View {
        &self.base
    }

    /// Only the cluster knows its secrets, so each that a file refers to counts as existing.
    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let from_start = self.rows.range(range.range.start.clone()..);
        let within = from_start
            .take_while(|(key, _)| range.space == Space::CONFIG && range.range.contains(key));
        let stored = within.map(|(key, value)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            lease: 0,
        });
        let mut kvs: Vec<_> = stored.chain(rows::assumed(range)?).collect();

        let count = i64::try_from(kvs.len()).unwrap_or(i64::MAX);
        let more = range.limit > 0 && count > range.limit;
        if more {
            kvs.truncate(usize::try_from(range.limit).unwrap_or(usize::MAX));
        }
        Ok(RangeReply { kvs, more, count })
    }
}

//! Collects facts from the rows of a tenant, at the revision of a view.
//!
//! ```text
//!   everything       for a report
//!   changed rows     for a protection: what a write would change, before and after it
//! ```
//!
//! Without scope tags, only the controls that apply everywhere need facts, so the content of layers is not read.

mod access;
mod callers;
mod content;
mod environments;
mod forms;
mod history;
mod people;
mod processing;
mod secrets;

pub use self::callers::CallerReader;
pub use self::content::{SEARCHED_ROWS_MAX, Search};
pub use self::people::relate_people;
pub use self::processing::{ProcessingDocument, processing_documents};

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_configuration::reader::RowReader;
use meridian_configuration::secret::rows::keys_revisions;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use crate::day::{Day, Period};
use crate::facts::{Access, Facts};
use crate::record::Records;
use crate::report::Selection;
use crate::scope::Scope;
use crate::span;

/// Which rows are read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Extent<'r> {
    All,
    /// Access rules.
    Access,
    /// These rows of the configuration.
    Rows(&'r BTreeSet<Bytes>),
}

/// Collects everything that the rows of a tenant say. [`relate_people`] must follow when the audit trail was added.
pub fn facts(view: &dyn View, today: Day, selection: &Selection) -> Result<Facts, Rejection> {
    collect(view, today, selection, Extent::All)
}

pub(crate) fn collect(
    view: &dyn View,
    today: Day,
    selection: &Selection,
    extent: Extent<'_>,
) -> Result<Facts, Rejection> {
    let records = Records::read(view)?;
    let reader = RowReader::of(view);
    let tags = records.tags.get("").map(|tags| tags.0.keys().copied().collect());
    let is_tagged = !records.tags.is_empty();
    let mut family = environments::family(&reader)?;
    if matches!(extent, Extent::All) && (is_tagged || !records.tag_changes.is_empty()) {
        family.moves = history::moves(&reader)?;
    }
    let mut scope = Scope::of(&records, &family, today);
    let mut period =
        scope.choose_period(&selection.settable_tags(), selection.from, selection.until, today);
    if !matches!(extent, Extent::All) {
        // A protection judges a write at any time. Planning has no clock.
        period = Period { from: Day(0), until: Day(u32::MAX) };
    }
    let mut facts = Facts {
        today,
        period,
        revision: view.revision(),
        tags: tags.unwrap_or_default(),
        environments: environments::all(&reader, &scope)?,
        scope,
        ..Facts::default()
    };
    let reads_rules = !matches!(extent, Extent::Rows(_));
    if reads_rules {
        facts.access = access::rules(view, &facts, today)?;
    }
    if !facts.scope.changes.is_empty() && !matches!(extent, Extent::Access) {
        if facts.searched_since().is_some() {
            content::search(view, extent, &mut facts)?;
        }
        history::read(&reader, extent, &records, &mut facts)?;
    }
    if matches!(extent, Extent::All) {
        facts.keys = keys_revisions(view)?.map(|_| vec![]);
        secrets::read(&reader, &mut facts)?;
        if is_tagged {
            processing::read(&reader, &mut facts)?;
        }
    }
    facts.records = records;
    match extent {
        Extent::All => facts.spans = span::read(view)?,
        Extent::Access | Extent::Rows(_) => relate_people(view, &mut facts)?,
    }
    Ok(facts)
}

/// The range of keys that follow a key, up to the end of another range.
fn after(key: &[u8], range: &meridian_core::key::KeyRange) -> meridian_core::key::KeyRange {
    let start = [key, b"\0"].concat().into();
    meridian_core::key::KeyRange { start, end: range.end.clone() }
}

/// The access rules of a tenant.
pub fn access_rules(view: &dyn View, today: Day) -> Result<Access, Rejection> {
    access::rules(view, &Facts::default(), today)
}

/// The present tags of the tenant and its environments, also the inherited ones.
pub fn scope(view: &dyn View) -> Result<Scope, Rejection> {
    let family = environments::family(&RowReader::of(view))?;
    Ok(Scope::of(&Records::read(view)?, &family, Day::default()))
}

//! What is stored about controls, in [`Space::COMPLIANCE`].
//!
//! ```text
//!   a <control> <environment> 0 <item>     an attestation            no environment: the tenant
//!   d <day 4>                              what the daily evaluation has found
//!   e <control> <environment>              an exception              no environment: everywhere
//!   g <environment>                        the scope tags            no environment: those of the tenant
//!   p <control>                            the control is a protection
//!   s                                      the failures of the last evaluation, for alerts
//!   t <environment>                        all changes of the scope tags
//!   u <unix ms 8> <change>                 the start of a rollout, which the guard writes ([`scope`])
//!   v <control>                            when it was not in order (`span.rs`)
//! ```
//!
//! Tags, exceptions and protections decide which writes are allowed. Their changes write [`marker`], too, which increases the rules
//! revision: writes that were planned before are planned again.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_configuration::change::guard::scope;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::ComplianceRejection;
use crate::day::Day;
use crate::tag::Tag;

pub(crate) const ROWS: Space = Space::COMPLIANCE;

/// The number of days whose evaluations are kept.
pub const RUNS_KEPT_DAYS: u32 = 400;

/// The key in the space `access` that changes with the rules of this feature.
pub(crate) fn marker() -> Bytes {
    Bytes::from_static(b"compliance")
}

/// What a person has confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attestation {
    /// The responsible person.
    pub owner: Box<str>,
    pub statement: Box<str>,
    /// The first day on which it does not count any more.
    pub expires: Day,
    pub author: Box<str>,
    pub recorded_ms: u64,
}

/// The acceptance of a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exception {
    /// The responsible person.
    pub owner: Box<str>,
    pub reason: Box<str>,
    /// The first day on which the control counts as failed again.
    pub expires: Day,
    pub author: Box<str>,
    pub recorded_ms: u64,
}

/// The tags of an environment or the tenant, each with the revision at which it was set: earlier changes are not judged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScopeTags(pub BTreeMap<Tag, Revision>);

/// The tags from a moment on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TagChange {
    /// The last revision before it.
    pub revision: Revision,
    pub at_ms: u64,
    /// Empty if an earlier version has set the tags. Then the time is the start of the first day on which they were seen.
    pub author: Box<str>,
    pub tags: BTreeSet<Tag>,
}

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TagChanges(pub Vec<TagChange>);

/// The result of a daily evaluation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DailyRun {
    pub passed: u32,
    pub failed: u32,
    pub open: u32,
    /// The revision at which the controls were evaluated.
    pub revision: Revision,
}

/// The controls that fail, and where. The alerts follow from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedControls(pub BTreeMap<u8, Vec<Box<str>>>);

encoding! {
    struct Attestation { owner, statement, expires, author, recorded_ms }
    struct Exception { owner, reason, expires, author, recorded_ms }
    struct ScopeTags(tags);
    struct TagChange { revision, at_ms, author, tags }
    struct TagChanges(changes);
    struct DailyRun { passed, failed, open, revision }
    struct FailedControls(controls);
}

impl StoredRow for Attestation {}
impl StoredRow for Exception {}
impl StoredRow for ScopeTags {}
impl StoredRow for TagChanges {}
impl StoredRow for DailyRun {}
impl StoredRow for FailedControls {}

/// The place of a record: the number of its control, and the environment, which may be empty.
pub type Place = (u8, Box<str>);

/// A stored attestation: control, environment, item.
pub type AttestationKey = (u8, Box<str>, Box<str>);

/// All records of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    pub attestations: BTreeMap<AttestationKey, Attestation>,
    pub exceptions: BTreeMap<Place, Exception>,
    /// The tags by environment; empty: those of the tenant.
    pub tags: BTreeMap<Box<str>, ScopeTags>,
    pub tag_changes: BTreeMap<Box<str>, TagChanges>,
    /// The controls that are protections.
    pub protections: BTreeSet<u8>,
    pub runs: BTreeMap<Day, DailyRun>,
}

pub(crate) fn attestation_key(control: u8, environment: &str, item: &str) -> Bytes {
    [b"a", &[control][..], environment.as_bytes(), b"\0", item.as_bytes()].concat().into()
}

pub(crate) fn exception_key(control: u8, environment: &str) -> Bytes {
    [b"e", &[control][..], environment.as_bytes()].concat().into()
}

pub(crate) fn tags_key(environment: &str) -> Bytes {
    [&[scope::TAGS], environment.as_bytes()].concat().into()
}

pub(crate) fn tag_changes_key(environment: &str) -> Bytes {
    [&[scope::TAG_CHANGES], environment.as_bytes()].concat().into()
}

pub(crate) fn protection_key(control: u8) -> Bytes {
    vec![b'p', control].into()
}

pub(crate) fn run_key(day: Day) -> Bytes {
    [&b"d"[..], &day.0.to_be_bytes()].concat().into()
}

/// The keys of [`run_key`].
pub(crate) fn runs() -> KeyRange {
    letter(b'd')
}

pub(crate) fn failed_key() -> Bytes {
    Bytes::from_static(b"s")
}

fn text(bytes: &[u8]) -> Option<Box<str>> {
    std::str::from_utf8(bytes).ok().map(Into::into)
}

/// Whether a tenant has tags or protections. Only then its controls are evaluated continuously.
pub fn is_used(view: &dyn View) -> Result<bool, Rejection> {
    Ok(ROWS.count(view, letter(scope::TAGS))? > 0 || has_protections(view)?)
}

/// Whether a tenant has protections.
pub(crate) fn has_protections(view: &dyn View) -> Result<bool, Rejection> {
    Ok(ROWS.count(view, letter(b'p'))? > 0)
}

fn letter(letter: u8) -> KeyRange {
    KeyRange::prefix(vec![letter].into())
}

/// Reads the failures of the last evaluation. There are none without tags and protections: nobody would notice that they have ended.
pub fn failed_controls(view: &dyn View) -> Result<FailedControls, Rejection> {
    if !is_used(view)? {
        return Ok(FailedControls::default());
    }
    let found = ROWS.row(view, failed_key())?;
    // An unreadable row only delays alerts until the next evaluation.
    Ok(found.and_then(|row| FailedControls::decode(&row.value)).unwrap_or_default())
}

impl Records {
    /// Reads all records.
    pub fn read(view: &dyn View) -> Result<Self, Rejection> {
        let mut records = Self::default();
        let end = RangeEnd::Before(vec![scope::ROLLOUTS].into());
        for row in ROWS.rows(view, KeyRange { end, ..KeyRange::all() })? {
            let read = records.add(&row.key, &row.value);
            read.ok_or(ComplianceRejection::Unreadable { what: "a record of a control" })?;
        }
        Ok(records)
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        match key.split_first()? {
            (b'a', rest) => {
                let (control, rest) = rest.split_first()?;
                let end = rest.iter().position(|byte| *byte == 0)?;
                let (environment, item) = rest.split_at_checked(end)?;
                let key = (*control, text(environment)?, text(item.get(1..)?)?);
                self.attestations.insert(key, Attestation::decode(value)?);
            }
            (b'd', day) => {
                let day = Day(u32::from_be_bytes(day.try_into().ok()?));
                self.runs.insert(day, DailyRun::decode(value)?);
            }
            (b'e', rest) => {
                let (control, environment) = rest.split_first()?;
                let key = (*control, text(environment)?);
                self.exceptions.insert(key, Exception::decode(value)?);
            }
            (&scope::TAG_CHANGES, environment) => {
                self.tag_changes.insert(text(environment)?, TagChanges::decode(value)?);
            }
            (&scope::TAGS, environment) => {
                self.tags.insert(text(environment)?, ScopeTags::decode(value)?);
            }
            (b'p', [control]) => drop(self.protections.insert(*control)),
            (b's', []) => {}
            _ => return None,
        }
        Some(())
    }

    /// The changes of the tags of an environment. Earlier versions stored only the revisions of the present tags.
    pub fn changes_of_tags(&self, environment: &str, today: Day) -> Vec<TagChange> {
        if let Some(stored) = self.tag_changes.get(environment) {
            return stored.0.clone();
        }
        let Some(ScopeTags(present)) = self.tags.get(environment) else { return vec![] };
        let revisions: BTreeSet<Revision> = present.values().copied().collect();
        let each = revisions.into_iter().map(|revision| {
            let seen = self.runs.iter().find(|(_, run)| run.revision > revision);
            let tags = present.iter().filter(|(_, since)| **since <= revision);
            TagChange {
                revision,
                at_ms: seen.map_or(today, |(day, _)| *day).start_ms(),
                author: "".into(),
                tags: tags.map(|(tag, _)| *tag).collect(),
            }
        });
        each.collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::view::EmptyView;
    use proptest::prelude::*;

    use super::*;
    use meridian_core::after::After;

    /// An evaluation ends exceptions of protections, and alerts.
    #[test]
    fn controls_are_evaluated_with_tags_or_protections() {
        let failed = FailedControls([(16, vec!["prod".into()])].into());
        let result = ROWS.put(failed_key(), failed.encode());
        let tags = ScopeTags([(Tag::FinancialReporting, 1)].into());
        for (rule, is_evaluated) in [
            (None, false),
            (Some(ROWS.put(tags_key("prod"), tags.encode())), true),
            (Some(ROWS.put(protection_key(16), vec![1].into())), true),
        ] {
            let ops: Vec<_> = rule.into_iter().chain([result.clone()]).collect();
            let empty = EmptyView::new().unwrap();
            let view = After::new(&empty, &ops);
            assert_eq!(is_used(&view).unwrap(), is_evaluated);
            let expected = if is_evaluated { failed.clone() } else { FailedControls::default() };
            assert_eq!(failed_controls(&view).unwrap(), expected, "the alerts of old results end");
        }
    }

    /// Rows of this format exist in clusters: the samples must never change.
    #[test]
    fn rows_have_the_format_of_version_1() {
        let exception = Exception {
            owner: "ann".into(),
            reason: "r".into(),
            expires: Day(300),
            author: "user:ben".into(),
            recorded_ms: 5,
        };
        let sample = b"\x01\x03ann\x01r\xac\x02\x08user:ben\x05";
        assert_eq!(exception.encode(), &sample[..]);
        let tags = ScopeTags([(Tag::FinancialReporting, 1)].into());
        assert_eq!(tags.encode(), &b"\x01\x01\x04\x01"[..]);
        let (author, tags) = ("a".into(), [Tag::FinancialReporting].into());
        let changes = TagChanges(vec![TagChange { revision: 1, at_ms: 300, author, tags }]);
        assert_eq!(changes.encode(), &b"\x01\x01\x01\xac\x02\x01a\x01\x04"[..]);
        let failed = FailedControls([(16, vec!["prod".into()])].into());
        assert_eq!(failed.encode(), &b"\x01\x01\x10\x01\x04prod"[..]);
        let run = DailyRun { passed: 1, failed: 2, open: 3, revision: 4 };
        assert_eq!(run.encode(), &b"\x01\x01\x02\x03\x04"[..]);

        let mut records = Records::default();
        records.add(&exception_key(16, "prod"), sample).unwrap();
        records.add(&attestation_key(46, "", "c1"), sample).unwrap();
        assert_eq!(records.exceptions.get(&(16, "prod".into())), Some(&exception));
        assert!(records.attestations.contains_key(&(46, "".into(), "c1".into())));
    }

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(
            key in prop::collection::vec(any::<u8>(), 0..20),
            value in prop::collection::vec(any::<u8>(), 0..60),
        ) {
            let _ = Records::default().add(&key, &value);
        }
    }
}

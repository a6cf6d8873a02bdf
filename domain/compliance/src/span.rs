//! The times in which controls were not in order, as the continuous evaluation has seen them.
//!
//! Each control has one row. That of [`EVALUATION`] has the times in which nothing was evaluated; the first of them begins at zero.
//! A full row joins its oldest spans, so a report can show a failure for too long or in too many environments, but never loses one.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::KeyRange;
use meridian_core::rejection::Rejection;
use meridian_core::time::rfc3339;
use meridian_core::view::View;

use crate::ComplianceRejection;
use crate::day::Day;
use crate::record::{FailedControls, ROWS, is_used};

/// The number that no control has.
pub const EVALUATION: u8 = 0;
/// The maximum number of spans of a control.
const SPANS_MAX: usize = 256;
/// The maximum number of open spans of a control. Beyond it, one span stands for all environments.
const OPEN_MAX: usize = 100;
/// The maximum length of the finding of a span.
const TEXT_BYTES_MAX: usize = 160;
const LETTER: u8 = b'v';

/// Why a control has not passed, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    Failed,
    Incomplete,
    /// It depended on the statement of a person.
    Unconfirmed,
}

/// What an evaluation has found for a control, by environment, with the first finding.
pub type Troubles = BTreeMap<Box<str>, (Trouble, Box<str>)>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Empty: all environments.
    pub environment: Box<str>,
    pub trouble: Trouble,
    pub from_ms: u64,
    /// None: it has not ended.
    pub until_ms: Option<u64>,
    /// The first finding at its begin.
    pub text: Box<str>,
}

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spans(pub Vec<Span>);

encoding! {
    enum Trouble {
        0 => Failed,
        1 => Incomplete,
        2 => Unconfirmed,
    }
    struct Span { environment, trouble, from_ms, until_ms, text }
    struct Spans(spans);
}

impl StoredRow for Spans {}

pub(crate) fn key(control: u8) -> Bytes {
    vec![LETTER, control].into()
}

/// Reads the spans of all controls.
pub fn read(view: &dyn View) -> Result<BTreeMap<u8, Spans>, Rejection> {
    let rows = ROWS.rows(view, KeyRange::prefix(vec![LETTER].into()))?;
    let each = rows.iter().map(|row| Some((*row.key.get(1)?, Spans::decode(&row.value)?)));
    let what = "the evaluations of a control";
    Ok(each.collect::<Option<_>>().ok_or(ComplianceRejection::Unreadable { what })?)
}

/// The controls that lacked evidence at the last evaluation, and where. An evaluation that has failed is a gap of C60.
pub fn incomplete_controls(view: &dyn View) -> Result<FailedControls, Rejection> {
    let mut found = FailedControls::default();
    if !is_used(view)? {
        return Ok(found);
    }
    for (control, Spans(spans)) in read(view)? {
        let control = if control == EVALUATION { 60 } else { control };
        for span in spans
            .into_iter()
            .filter(|it| it.until_ms.is_none() && it.trouble == Trouble::Incomplete)
        {
            found.0.entry(control).or_default().push(span.environment);
        }
    }
    Ok(found)
}

impl Span {
    /// A time without evaluations.
    pub(crate) fn unevaluated(from_ms: u64, until_ms: Option<u64>) -> Self {
        let (environment, text) = ("".into(), "".into());
        Self { environment, trouble: Trouble::Incomplete, from_ms, until_ms, text }
    }

    /// Its times, for people.
    pub fn times(&self) -> String {
        match (self.from_ms, self.until_ms) {
            (0, Some(until)) => format!("before {}", rfc3339(until)),
            (0, None) => "at any time".into(),
            (from, Some(until)) => format!("from {} to {}", rfc3339(from), rfc3339(until)),
            (from, None) => format!("since {}", rfc3339(from)),
        }
    }
}

impl Spans {
    /// Ends the spans of troubles that are over, and begins those of new ones.
    pub(crate) fn update(&mut self, mut found: Troubles, now_ms: u64) {
        if found.len() > OPEN_MAX {
            found = found.into_values().min().map(|worst| ("".into(), worst)).into_iter().collect();
        }
        // These times are those of a wrong clock.
        let future_ms = Day::of(now_ms).plus(2).start_ms();
        self.0.retain(|span| span.from_ms < future_ms);
        for span in &mut self.0 {
            let present = found.get(&span.environment).map(|(trouble, _)| *trouble);
            match span.until_ms {
                None if present == Some(span.trouble) => drop(found.remove(&span.environment)),
                Some(until_ms) if until_ms < future_ms => {}
                _ => span.until_ms = Some(now_ms.max(span.from_ms)),
            }
        }
        self.0.extend(found.into_iter().map(|(environment, (trouble, mut text))| {
            meridian_audit::record::truncate(&mut text, TEXT_BYTES_MAX);
            Span { environment, trouble, from_ms: now_ms, until_ms: None, text }
        }));
        while self.0.len() > SPANS_MAX && self.join_oldest().is_some() {}
    }

    /// Joins the first two spans that have ended with the same trouble.
    fn join_oldest(&mut self) -> Option<()> {
        let mut firsts = BTreeMap::new();
        let mut ended = self.0.iter().enumerate().filter(|(_, span)| span.until_ms.is_some());
        let (first, second) =
            ended.find_map(|(index, span)| Some((firsts.insert(span.trouble, index)?, index)))?;
        let second = self.0.remove(second);
        let first = self.0.get_mut(first)?;
        first.until_ms = first.until_ms.max(second.until_ms);
        first.text = "several times, of which the cluster keeps only the first and the last".into();
        if first.environment != second.environment {
            first.environment = "".into();
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn found(names: &[&str], trouble: Trouble) -> Troubles {
        names.iter().map(|name| ((*name).into(), (trouble, "x".into()))).collect()
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_span_lasts_as_long_as_its_trouble() {
        let mut spans = Spans::default();
        spans.update(found(&["a", "b"], Trouble::Failed), 1);
        spans.update(found(&["a"], Trouble::Failed), 2);
        spans.update(found(&["a"], Trouble::Unconfirmed), 3);
        let sample =
            b"\x01\x03\x01a\x00\x01\x01\x03\x01x\x01b\x00\x01\x01\x02\x01x\x01a\x02\x03\x00\x01x";
        assert_eq!(spans.encode(), &sample[..]);
        assert_eq!(Spans::decode(sample), Some(spans));
    }

    #[test]
    fn a_full_row_loses_no_failure() {
        let names: Vec<String> = (0..=OPEN_MAX).map(|number| format!("e{number}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        for failing in [&names[..1], &names[..OPEN_MAX], &names[..]] {
            let mut spans = Spans::default();
            for now_ms in (10..3_000).step_by(10) {
                spans.update(found(failing, Trouble::Failed), now_ms);
                spans.update(Troubles::new(), now_ms + 5);
            }
            assert_eq!(spans.0.len(), SPANS_MAX);
            for now_ms in (10..3_000).step_by(10) {
                let mut own =
                    spans.0.iter().filter(|span| ["", "e0"].contains(&&*span.environment));
                assert!(own.any(|span| span.from_ms <= now_ms && span.until_ms > Some(now_ms)));
            }
        }
    }
}

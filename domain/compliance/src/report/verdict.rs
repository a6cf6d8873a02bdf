//! The status of a control for a period, from what its function has found.
//!
//! | the function examines | fails for | passes |
//! |---|---|---|
//! | records of the period | a record | without gaps |
//! | present settings | a setting, or a [span](crate::span) of the period | if the whole period was evaluated |
//! | content, by patterns | a finding, or a span of the period | never |
//!
//! A result that rests on an attestation never passes either.

use std::collections::BTreeSet;

use meridian_core::actor;
use meridian_core::time::{MINUTE_MS, rfc3339};

use super::ControlResult;
use crate::check::{Check, Status};
use crate::control::{Control, fail_if_disabled};
use crate::day::Day;
use crate::facts::{Facts, Trail};
use crate::record::{Attestation, Exception};
use crate::reference::{Reference, ReferenceKind};
use crate::span::{EVALUATION, Span, Trouble};
use crate::tag::Tag;

/// Evidence may be missing for so long, as during the restart of a member. It is longer than the pause between two evaluations.
const TOLERATED_MS: u64 = 15 * MINUTE_MS;

/// Judges one control at one place.
pub(super) struct Judge<'f> {
    pub facts: &'f Facts,
    pub control: &'static Control,
    /// Empty: the tenant or the cluster.
    pub environment: &'f str,
    /// The tags of the control for which the report asks.
    pub tags: &'f [Tag],
    /// Whether the control still applies there.
    pub is_present: bool,
}

impl Judge<'_> {
    /// None if the control does not apply any more, and nothing is known about the time in which it did.
    pub fn result(&self, mut check: Check) -> Option<ControlResult> {
        let facts = self.facts;
        let is_of_settings = !check.covers_period;
        if !is_of_settings {
            for gap in facts.scope.gaps(self.environment, self.tags, facts.period) {
                check.gap(gap);
            }
        } else if !self.is_present && self.spans(self.control.number).next().is_none() {
            return None;
        } else if self.is_over() {
            self.forget_today(&mut check);
        }
        let is_asked = is_of_settings && !check.needs.is_empty();
        self.apply_attestations(&mut check);
        let now = self.with_exception(check.status());
        let first = |texts: &[Box<str>]| texts.first().cloned().unwrap_or_default();
        let trouble = match (check.status(), now) {
            _ if self.is_over() && is_of_settings => None,
            (Status::Fail, _) => Some((Trouble::Failed, first(&check.failures))),
            (_, Status::Fail) => Some((Trouble::Failed, "its exception has ended".into())),
            (_, Status::Incomplete) => Some((Trouble::Incomplete, first(&check.gaps))),
            (Status::Incomplete, _) => Some((Trouble::Unconfirmed, "".into())),
            _ => is_asked.then(|| (Trouble::Unconfirmed, "".into())),
        };
        self.add_failed_spans(&mut check);
        if is_of_settings {
            self.add_trail(&mut check);
            if !check.is_by_design {
                self.add_unknown_times(&mut check);
            }
        }
        self.apply_attestations(&mut check);
        let status = self.with_exception(check.status());
        let exception = self.note_exception(&mut check, status);
        let now = if is_of_settings && now == Status::Pass { Status::Evidence } else { now };
        Some(ControlResult {
            control: self.control,
            environment: self.environment.into(),
            status,
            status_now: (!is_of_settings || !self.is_over()).then_some(now),
            trouble,
            check,
            exception,
        })
    }

    /// Whether today's settings say nothing about the period.
    fn is_over(&self) -> bool {
        !self.is_present || self.facts.period.until < self.facts.today
    }

    /// The day on which attestations and exceptions must be valid.
    fn day(&self) -> Day {
        self.facts.today.min(self.facts.period.until)
    }

    /// The spans of a control that lie here and in the period, without short ones in which only evidence was missing.
    fn spans(&self, control: u8) -> impl Iterator<Item = &Span> {
        let Facts { scope, period, spans, .. } = self.facts;
        let (start_ms, end_ms) = (scope.start_ms(*period), period.until.plus(1).start_ms());
        spans.get(&control).into_iter().flat_map(|spans| &spans.0).filter(move |span| {
            let until_ms = span.until_ms.unwrap_or(u64::MAX);
            let length_ms = until_ms.min(end_ms).saturating_sub(span.from_ms.max(start_ms));
            let tolerated_ms = if span.trouble == Trouble::Incomplete { TOLERATED_MS } else { 0 };
            length_ms > tolerated_ms && ["", self.environment].contains(&&*span.environment)
        })
    }

    /// Keeps only the questions that were open during the period, too.
    fn forget_today(&self, check: &mut Check) {
        check.failures.clear();
        check.events.clear();
        check.gaps.clear();
        if !self.spans(self.control.number).any(|span| span.trouble == Trouble::Unconfirmed) {
            check.needs.clear();
        }
        for text in check.evidence.iter_mut().filter(|_| !check.is_by_design) {
            *text = format!("on {}: {text}", self.facts.today).into();
        }
    }

    fn add_failed_spans(&self, check: &mut Check) {
        let fails_now = !self.is_over() && !check.failures.is_empty();
        for span in self.spans(self.control.number).filter(|span| span.trouble == Trouble::Failed) {
            let (times, text) = (span.times(), &span.text);
            match span.until_ms {
                None if fails_now => check.evidence(format!("it fails {times}")),
                _ if self.control.forgets_failures => {
                    check.evidence(format!("the alert of this control said {times}: {text}"));
                }
                None => check.fail(format!("failed {times}: {text}")),
                Some(until_ms) => {
                    let item = rfc3339(span.from_ms);
                    check.fail_once(&item, until_ms, format!("failed {times}: {text}"));
                    check.covers_period = true;
                }
            }
        }
    }

    /// Adds what the audit trail says about the settings on which a result rests, and what evaluations can have missed.
    fn add_trail(&self, check: &mut Check) {
        let Facts { scope, period, outside, .. } = self.facts;
        let Some(trail) = &outside.trail else { return };
        let rests_on = |kind| check.references.iter().any(|one| one.kind == kind);
        let (on_rules, on_trail) =
            (rests_on(ReferenceKind::AccessRules), rests_on(ReferenceKind::AuditTrail));
        let on_policy = check.references.contains(&Reference::setting("access policy"));
        if let Some(gap) = if on_trail { trail.loss(*period) } else { None } {
            check.gap(gap);
        }
        if on_rules {
            fail_if_disabled(trail, check);
        }
        let callers = &trail.callers;
        let brief = [
            callers.brief_rules.as_ref().filter(|_| on_rules),
            callers.brief_policy.as_ref().filter(|_| on_policy),
        ];
        for one in brief.into_iter().flatten().filter(|one| one.at_ms >= scope.start_ms(*period)) {
            check.refer(Reference::numbered(ReferenceKind::AuditRecord, one.number));
            check.doubt(format!(
                "the audit record {} has ended a state of the access rules that may have been too short for an evaluation",
                one.number
            ));
        }
    }

    /// Names the parts of the period for which the settings are not known.
    fn add_unknown_times(&self, check: &mut Check) {
        let Facts { scope, period, records, today, .. } = self.facts;
        // Nobody expected evaluations in these parts, so they are gaps only for the report of a closed period.
        let mut before = scope.gaps(self.environment, self.tags, *period);
        if !self.facts.spans.contains_key(&EVALUATION) {
            before.push("the cluster has no record of evaluations in the period".into());
        }
        for span in self.spans(EVALUATION) {
            let text = format!("the controls were not evaluated {}", span.times());
            if span.from_ms == 0 { before.push(text) } else { check.gap(text) }
        }
        let last = records.runs.keys().next_back().filter(|_| before.is_empty());
        if let Some(last) = last.filter(|last| last.plus(1) < *today && **last < period.until) {
            check.gap(format!("the controls were not evaluated after {last}"));
        }
        let restore = self.facts.outside.trail.as_ref().and_then(Trail::restore);
        if let Some(gap) = restore.filter(|gap| !check.gaps.iter().any(|known| **known == **gap)) {
            check.gap(gap);
        }
        for span in self.spans(self.control.number) {
            match span.trouble {
                Trouble::Incomplete if span.until_ms.is_some() || self.is_over() => {
                    check.gap(format!("{}: {}", span.times(), span.text));
                }
                Trouble::Unconfirmed if check.needs.is_empty() && !check.is_inconclusive => {
                    check.doubt(format!("only a person could decide it {}", span.times()));
                }
                _ => {}
            }
        }
        check.covers_period |= before.is_empty() || self.is_over();
        if check.status() == Status::Pass && before.is_empty() {
            check.evidence.insert(0, "evaluated throughout the period, and never failed".into());
        }
        for text in before {
            if self.is_over() { check.gap(text) } else { check.doubt(text) }
        }
    }

    /// The attestation of an item that counts. One for the tenant counts for all environments.
    fn attestation(&self, item: &str, notes: &mut BTreeSet<String>) -> Option<&Attestation> {
        [self.environment, ""].into_iter().find_map(|place| {
            let key = (self.control.number, place.into(), item.into());
            let found =
                self.facts.records.attestations.get(&key).filter(|it| self.day() < it.expires)?;
            let Some(why) = self.facts.void_attestations.get(&key) else { return Some(found) };
            notes.insert(format!(
                "the attestation by {} does not count: {why}",
                actor::name(&found.author)
            ));
            None
        })
    }

    /// Answers questions, and accepts single failures.
    fn apply_attestations(&self, check: &mut Check) {
        let (mut notes, mut confirmed, mut used) = (BTreeSet::new(), BTreeSet::new(), vec![]);
        let said = |found: &Attestation, what: &str| {
            let Attestation { owner, statement, expires, .. } = found;
            let (author, day) = (actor::name(&found.author), Day::of(found.recorded_ms));
            format!("{author} recorded on {day} that {owner} {what} until {expires}: {statement}")
        };
        check.needs.retain(|need| {
            let found =
                need.step.is_empty().then(|| self.attestation(&need.item, &mut notes)).flatten();
            confirmed
                .extend(found.map(|it| said(it, format!("confirms {}", need.item).trim_end())));
            used.extend(found.map(|it| it.recorded_ms));
            found.is_none()
        });
        check.events.retain(|event| {
            let found = self
                .attestation(&event.item, &mut notes)
                .filter(|it| it.recorded_ms >= event.at_ms);
            let Some((found, text)) = found.zip(check.failures.get_mut(event.failure)) else {
                return true;
            };
            *text = format!("{text}; {}", said(found, "accepts it")).into();
            let Attestation { owner, statement: reason, expires, author, recorded_ms } =
                found.clone();
            check.accepted.push(Exception { owner, reason, expires, author, recorded_ms });
            used.push(recorded_ms);
            false
        });
        for text in confirmed.into_iter().rev() {
            check.doubt(text);
        }
        notes.retain(|note| !check.evidence.iter().any(|known| **known == **note));
        check.evidence.extend(notes.into_iter().map(Into::into));
        // These stay, however many other records there are.
        let revision = u64::try_from(self.facts.revision).unwrap_or_default();
        let state = Reference::numbered(ReferenceKind::Revision, revision);
        let used = used.into_iter().map(|at_ms| self.reference(ReferenceKind::Attestation, at_ms));
        check.refer_first([state].into_iter().chain(used));
    }

    fn reference(&self, kind: ReferenceKind, recorded_ms: u64) -> Reference {
        Reference { number: recorded_ms, ..Reference::named(kind, self.control.id) }
    }

    /// The exception of the whole control that lasts longest, also if it has ended.
    fn exception(&self) -> Option<&Exception> {
        let exceptions = &self.facts.records.exceptions;
        let places = ["", self.environment].into_iter();
        let found = places.filter_map(|place| exceptions.get(&(self.control.number, place.into())));
        found.max_by_key(|exception| exception.expires)
    }

    fn with_exception(&self, status: Status) -> Status {
        match self.exception().filter(|_| status < Status::Excepted) {
            Some(exception) if self.day() < exception.expires => Status::Excepted,
            Some(_) => Status::Fail,
            None => status,
        }
    }

    /// Returns the acceptance that has made the result `excepted`, and names an exception that has ended.
    fn note_exception(&self, check: &mut Check, status: Status) -> Option<Exception> {
        let Some(exception) = self.exception().filter(|_| check.status() < Status::Excepted) else {
            let first = check.accepted.iter().min_by_key(|one| one.expires);
            return first.filter(|_| status == Status::Excepted).cloned();
        };
        check.refer_first([self.reference(ReferenceKind::Exception, exception.recorded_ms)]);
        if status == Status::Fail {
            check.fail(format!(
                "the exception of {} ended on {}",
                exception.owner, exception.expires
            ));
        }
        (status == Status::Excepted).then(|| exception.clone())
    }
}

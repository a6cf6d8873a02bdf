//! What was agreed for a month, what was reached, and the credit that follows.

use crate::burn::{Ratio, percent};
use crate::calendar::{Month, time_in_words};
use crate::documents::{Credit, Kind, Objective};
use crate::measured::Measured;

/// The maximum number of edits of a month that are kept: the first ones and the last one.
const EDITS_MAX: usize = 16;
/// The longest description of credits, in characters.
const CREDITS_CHARS_MAX: usize = 200;

/// How the figures of a month came about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The [text of the definition](crate::documents::Definition) that has counted the events.
    pub definition: Box<str>,
    pub measured: Measured,
    /// What has changed the result while the month was open, with the time in milliseconds since 1970.
    pub edits: Vec<(u64, Box<str>)>,
    /// Why the objective could not be measured last; empty if it could.
    pub problem: Box<str>,
}

/// The events of an objective in a month, with its last definition: so objectives and tenants that are deleted stay in the report.
#[derive(Clone, Debug, PartialEq)]
pub struct MonthResult {
    pub service: Box<str>,
    pub kind: Kind,
    /// What the amounts count.
    pub unit: Box<str>,
    pub target: f64,
    /// Zero: nothing but the target was agreed.
    pub agreed: f64,
    pub credits: Vec<Credit>,
    pub good: u64,
    pub bad: u64,
    /// Events during announced maintenance.
    pub excluded: u64,
    /// When the first and the last events were counted, in milliseconds since 1970.
    pub first_ms: u64,
    pub last_ms: u64,
    /// When the tenant was found to be deleted; zero if it exists.
    pub deleted_ms: u64,
    /// Earlier versions have not stored it.
    pub origin: Option<Origin>,
}

impl Default for MonthResult {
    fn default() -> Self {
        Self {
            service: "".into(),
            kind: Kind::Availability,
            unit: "".into(),
            target: 0.0,
            agreed: 0.0,
            credits: vec![],
            good: 0,
            bad: 0,
            excluded: 0,
            first_ms: 0,
            last_ms: 0,
            deleted_ms: 0,
            origin: None,
        }
    }
}

impl MonthResult {
    /// Takes the present terms of the objective.
    pub(crate) fn define(&mut self, objective: &Objective, now_ms: u64) {
        let before = self.clone();
        self.service.clone_from(&objective.service);
        if self.origin.is_none() || self.is_counted_by(objective) {
            self.kind = objective.kind;
            self.unit = objective.unit().into();
        }
        self.target = objective.target;
        self.agreed = objective.agreed.unwrap_or_default();
        self.credits.clone_from(&objective.credits);
        // No objective has the target zero: the month is new.
        if before.target == 0.0 {
            return;
        }
        let agreed = |result: &Self| format!("{} %", percent(result.promised()));
        for (what, old, new) in [
            ("the agreed share", agreed(&before), agreed(self)),
            ("the credits", before.credits_in_words(), self.credits_in_words()),
        ] {
            if old != new {
                let [old, new] =
                    [old, new].map(|text| text.chars().take(CREDITS_CHARS_MAX).collect::<String>());
                self.note(&format!("{what} changed from {old} to {new}"), &before, now_ms);
            }
        }
    }

    /// Whether the events of an objective can be added to those of this month.
    pub(crate) fn is_counted_by(&self, objective: &Objective) -> bool {
        self.origin.as_ref().is_none_or(|it| it.definition == objective.definition().text)
    }

    /// Forgets the events, so that another definition counts them.
    pub(crate) fn restart(&mut self, objective: &Objective, now_ms: u64) {
        let before = self.clone();
        (self.good, self.bad, self.excluded, self.first_ms, self.last_ms) = (0, 0, 0, 0, 0);
        (self.kind, self.unit) = (objective.kind, objective.unit().into());
        if let Some(origin) = &mut self.origin {
            origin.definition = objective.definition().text;
            origin.measured = Measured::default();
        }
        if before.reached().is_some() {
            self.note("the month was counted again with another definition", &before, now_ms);
        }
    }

    fn note(&mut self, what: &str, before: &Self, now_ms: u64) {
        let Some(origin) = &mut self.origin else { return };
        let result = before.reached().map(|reached| {
            let (reached, credit) = (percent(reached), before.credit_percent());
            format!("; until then, {reached} % were reached, with a credit of {credit} %")
        });
        origin.edits.truncate(EDITS_MAX - 1);
        origin.edits.push((now_ms, format!("{what}{}", result.unwrap_or_default()).into()));
    }

    fn credits_in_words(&self) -> String {
        let step = |it: &Credit| format!("{} % below {} %", it.percent, percent(it.below));
        let steps: Vec<String> = self.credits.iter().map(step).collect();
        if steps.is_empty() { "none".into() } else { steps.join(", ") }
    }

    /// What a reader of the figures must know, as sentences.
    pub fn notes(&self) -> Vec<String> {
        let Some(Origin { edits, problem, .. }) = &self.origin else { return vec![] };
        let edits =
            edits.iter().map(|(at_ms, what)| format!("on {}, {what}", time_in_words(*at_ms)));
        edits
            .chain((!problem.is_empty()).then(|| format!("cannot be measured: {problem}")))
            .collect()
    }

    /// The time of the month up to now that was not measured; none if an earlier version has counted it.
    pub fn unmeasured_ms(&self, month: Month, now_ms: u64) -> Option<u64> {
        let measured = self.origin.as_ref()?.measured;
        Some(measured.rest_ms(month.start_ms()..month.end_ms(), now_ms))
    }

    pub fn add(&mut self, ratio: &Ratio, is_excluded: bool, at_ms: u64) {
        if ratio.total() == 0 {
            return;
        }
        if is_excluded {
            self.excluded = self.excluded.saturating_add(ratio.total());
        } else {
            self.good = self.good.saturating_add(ratio.good);
            self.bad = self.bad.saturating_add(ratio.bad);
        }
        self.first_ms = if self.first_ms == 0 { at_ms } else { self.first_ms.min(at_ms) };
        self.last_ms = self.last_ms.max(at_ms);
    }

    /// The share that customers were promised.
    pub fn promised(&self) -> f64 {
        if self.agreed > 0.0 { self.agreed } else { self.target }
    }

    pub fn reached(&self) -> Option<f64> {
        Ratio { good: self.good, bad: self.bad, ..Ratio::default() }.reached()
    }

    /// Whether the promise was kept. Without events, nothing was broken.
    pub fn is_kept(&self) -> bool {
        self.reached().is_none_or(|reached| reached >= self.promised())
    }

    /// The credit for customers, in percent of the bill.
    pub fn credit_percent(&self) -> f64 {
        let Some(reached) = self.reached() else {
            return 0.0;
        };
        let due = self.credits.iter().filter(|credit| reached < credit.below);
        due.map(|credit| credit.percent).fold(0.0, f64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_credit_is_that_of_the_lowest_step() {
        let credits =
            vec![Credit { below: 0.999, percent: 10.0 }, Credit { below: 0.99, percent: 25.0 }];
        for (bad, kept, credit) in [(0, true, 0), (10, true, 0), (11, false, 10), (101, false, 25)]
        {
            let good = 10_000 - bad;
            let target = 0.9995;
            let result = MonthResult {
                credits: credits.clone(),
                target,
                agreed: 0.999,
                good,
                bad,
                ..MonthResult::default()
            };
            let found = (result.is_kept(), result.credit_percent() as u64);
            assert_eq!(found, (kept, credit), "{bad} errors");
        }
        let empty = MonthResult { target: 0.9, credits, ..MonthResult::default() };
        assert!(empty.is_kept() && empty.credit_percent() == 0.0);
    }
}

//! Evaluates controls on facts. The same facts give the same report.

mod verdict;

use std::collections::BTreeSet;

use meridian_core::revision::Revision;

use self::verdict::Judge;
use crate::ComplianceRejection;
use crate::check::{Check, Status};
use crate::control::{CATALOGUE, Control, Rule};
use crate::day::{Day, Period};
use crate::facts::{Change, Environment, Facts};
use crate::record::{Exception, TagChange};
use crate::span::Trouble;
use crate::standard::{Standard, Uncovered};
use crate::tag::Tag;

/// The maximum number of changes that a report lists. The controls judge all.
const CHANGES_MAX: usize = 10_000;

/// Which controls are evaluated, and for which days.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// None: all controls.
    pub standard: Option<Standard>,
    /// Only the controls with these numbers; empty: all.
    pub controls: BTreeSet<u8>,
    /// None: as [`Scope::choose_period`](crate::scope::Scope::choose_period) says.
    pub from: Option<Day>,
    pub until: Option<Day>,
}

/// The result of a control for the cluster, the tenant or an environment.
#[derive(Clone, Debug)]
pub struct ControlResult {
    pub control: &'static Control,
    /// Empty: the tenant or the cluster.
    pub environment: Box<str>,
    pub status: Status,
    /// The status without the recorded evaluations. None if it would be that of settings which say nothing about the period.
    pub status_now: Option<Status>,
    /// What the continuous evaluation records, with the first finding.
    pub trouble: Option<(Trouble, Box<str>)>,
    /// The needs are those that nobody has confirmed.
    pub check: Check,
    /// The exception that applies.
    pub exception: Option<Exception>,
}

/// The results of all selected controls, ordered by control and environment.
#[derive(Clone, Debug)]
pub struct Report {
    pub standard: Option<Standard>,
    pub today: Day,
    pub period: Period,
    pub revision: Revision,
    /// The changes that have reached the environments of the standard, oldest first.
    pub changes: Vec<Change>,
    /// Why further ones can be missing.
    pub gaps: Vec<String>,
    /// The last change of the tags of each of these environments before the period, and all later ones.
    pub tags: Vec<(Box<str>, TagChange)>,
    pub results: Vec<ControlResult>,
    /// The requirements of the standard for which no result has evidence.
    pub uncovered: Vec<Uncovered>,
}

impl Selection {
    /// Reads the names of a request.
    pub fn named(standard: &str, controls: &[String]) -> Result<Self, ComplianceRejection> {
        let numbers = controls.iter().map(|name| Ok(Control::named(name)?.number));
        Ok(Self {
            standard: Standard::named(standard)?,
            controls: numbers.collect::<Result<_, ComplianceRejection>>()?,
            ..Self::default()
        })
    }

    /// Limits it to the days of a request. Those after today are left out.
    pub fn during(
        self,
        from: Option<Day>,
        until: Option<Day>,
        today: Day,
    ) -> Result<Self, ComplianceRejection> {
        let last = until.map_or(today, |until| until.min(today));
        if let Some(from) = from.filter(|from| *from > last) {
            let what = format!("the period must begin on {last} or earlier, and not on {from}");
            return Err(ComplianceRejection::Invalid { what });
        }
        Ok(Self { from, until, ..self })
    }

    /// The tags for which the standard asks.
    pub(crate) fn settable_tags(&self) -> Vec<Tag> {
        let is_about = |tag: &Tag| self.standard.is_none_or(|standard| standard.is_about(*tag));
        Tag::SETTABLE.into_iter().filter(is_about).collect()
    }

    fn contains(&self, control: &Control) -> bool {
        let is_chosen = self.controls.is_empty() || self.controls.contains(&control.number);
        is_chosen && self.standard.is_none_or(|standard| standard.contains(control))
    }

    /// The tags of a control for which the standard asks.
    fn tags(&self, control: &Control) -> Vec<Tag> {
        let is_about = |tag: &Tag| self.standard.is_none_or(|standard| standard.is_about(*tag));
        control.tags.iter().copied().filter(is_about).collect()
    }
}

impl ControlResult {
    /// What the result is about: `period`, `present` or `design`; empty if the control does not apply.
    pub fn judges(&self) -> &'static str {
        match self.status {
            Status::NotApplicable => "",
            Status::ByDesign => "design",
            _ if self.check.covers_period => "period",
            _ => "present",
        }
    }

    /// What to do next; none if nothing.
    pub fn next_step(&self) -> Option<String> {
        let place = if self.environment.is_empty() {
            String::new()
        } else {
            format!(" --env {}", self.environment)
        };
        let attest = |item: &str| {
            let item = match item {
                "" => String::new(),
                item => format!(" --item {}", meridian_core::shell::quote(item)),
            };
            let id = self.control.id;
            format!("`meridian compliance attest {id}{place}{item} --owner NAME --statement TEXT`")
        };
        let Check { failures, events, accepted, needs, .. } = &self.check;
        match (self.status, events.first()) {
            (Status::Fail, Some(event)) if events.len() + accepted.len() == failures.len() => Some(format!(
                "this cannot be undone, but somebody who was not involved can accept it with {}; to prevent it: {}",
                attest(&event.item),
                self.control.remediation
            )),
            (Status::Fail, _) => Some(self.control.remediation.into()),
            (Status::Incomplete, _) => Some(
                "supply what the gaps name, use earlier reports or exports for them, or choose a period without them with --from and --until".into(),
            ),
            (Status::NeedsAttestation, _) => needs.first().map(|need| match &*need.step {
                "" => format!("check it, then {}", attest(&need.item)),
                step => step.into(),
            }),
            _ => None,
        }
    }
}

/// Evaluates the selected controls.
pub fn run(facts: &Facts, selection: &Selection) -> Report {
    let controls = CATALOGUE.iter().filter(|control| selection.contains(control));
    let results: Vec<_> =
        controls.flat_map(|control| evaluate(facts, selection, control)).collect();
    let examined = results
        .iter()
        .filter(|one| !matches!(one.status, Status::NotApplicable | Status::ByDesign));
    let uncovered =
        selection.standard.map(|standard| standard.uncovered(examined.map(|one| one.control)));
    let mut report = Report {
        standard: selection.standard,
        today: facts.today,
        period: facts.period,
        revision: facts.revision,
        changes: vec![],
        gaps: vec![],
        tags: vec![],
        uncovered: uncovered.unwrap_or_default(),
        results,
    };
    report.add_changes(facts, &selection.settable_tags());
    report
}

fn evaluate(facts: &Facts, selection: &Selection, control: &'static Control) -> Vec<ControlResult> {
    let tags = selection.tags(control);
    let is_tagged = |one: &Environment| tags.iter().any(|tag| one.tags.contains_key(tag));
    let mut earlier = facts.scope.tagged_during(&tags, facts.period);
    let mut results = vec![];
    // What has lost its tag, or was deleted, stays in the period. Only its present state does not matter any more.
    let mut add = |environment: &str, is_present: bool, check: Check| {
        results
            .extend(Judge { facts, control, environment, tags: &tags, is_present }.result(check));
    };
    match control.rule {
        Rule::Cluster(rule) | Rule::Tenant(rule) => {
            let is_present = facts.environments.iter().any(is_tagged)
                || tags.iter().any(|tag| *tag == Tag::Base || facts.tags.contains(tag));
            if is_present || !earlier.is_empty() {
                add("", is_present, rule(facts));
            }
        }
        Rule::Environment(rule) => {
            for one in &facts.environments {
                if earlier.remove(&*one.name)
                    || is_tagged(one) && facts.scope.existed(&one.name, facts.period)
                {
                    add(&one.name, is_tagged(one), rule(facts, one));
                }
            }
            for name in earlier.into_iter().filter(|name| !name.is_empty()) {
                add(
                    name,
                    false,
                    rule(facts, &Environment { name: name.into(), ..Environment::default() }),
                );
            }
        }
    }
    if results.is_empty() {
        results.push(not_applicable(control, &tags));
    }
    results
}

fn not_applicable(control: &'static Control, tags: &[Tag]) -> ControlResult {
    let names: Vec<&str> = tags.iter().map(|tag| tag.name()).collect();
    let place = if tags == [Tag::ServiceProvider] {
        "the tenant does not have"
    } else {
        "no environment has"
    };
    let mut check = Check::new();
    check.need(format!("{place} the scope tag {}", names.join(" or ")));
    ControlResult {
        control,
        environment: "".into(),
        status: Status::NotApplicable,
        status_now: Some(Status::NotApplicable),
        trouble: None,
        check,
        exception: None,
    }
}

impl Report {
    /// Lists the changes of the environments with one of some tags.
    fn add_changes(&mut self, facts: &Facts, tags: &[Tag]) {
        let (scope, period) = (&facts.scope, facts.period);
        let mut names = scope.tagged_during(tags, period);
        let present = facts
            .environments
            .iter()
            .filter(|one| tags.iter().any(|tag| one.tags.contains_key(tag)));
        names.extend(present.map(|one| &*one.name).filter(|name| scope.existed(name, period)));
        names.remove("");
        let mut gaps = BTreeSet::new();
        for name in &names {
            gaps.extend(facts.missing_changes(name, tags));
            gaps.extend(scope.gaps(name, tags, period));
            let changes = scope.changes.get(*name).map(Vec::as_slice).unwrap_or_default();
            let before = changes.iter().take_while(|one| Day::of(one.at_ms) < period.from).count();
            self.tags.extend(
                changes
                    .iter()
                    .skip(before.saturating_sub(1))
                    .map(|one| ((*name).into(), one.clone())),
            );
        }
        let own = |all: &BTreeSet<Box<str>>| -> BTreeSet<Box<str>> {
            all.iter().filter(|name| names.contains(&***name)).cloned().collect()
        };
        let mut reached = facts.history.changes.iter().filter_map(|change| {
            let (environments, possible) = (own(&change.environments), own(&change.possible));
            let is_own = !environments.is_empty() || !possible.is_empty();
            is_own.then(|| Change { environments, possible, ..change.clone() })
        });
        self.changes = reached.by_ref().take(CHANGES_MAX).collect();
        if let Some(next) = reached.next() {
            let day = Day::of(next.at_ms);
            self.gaps.push(format!(
                "only the first {CHANGES_MAX} changes are listed; continue with --from {day}"
            ));
        }
        self.gaps.extend(gaps);
    }

    pub fn count(&self, status: Status) -> usize {
        self.results.iter().filter(|result| result.status == status).count()
    }
}

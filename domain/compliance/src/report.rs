//! Evaluates controls on facts. The same facts give the same report.

use std::collections::BTreeSet;

use meridian_core::actor;
use meridian_core::revision::Revision;

use crate::ComplianceRejection;
use crate::check::{Check, Status};
use crate::control::{CATALOGUE, Control, Rule};
use crate::day::{Day, Period};
use crate::facts::{Change, Environment, Facts};
use crate::record::{Exception, TagChange};
use crate::reference::{Reference, ReferenceKind};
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
    /// None: as [`Scope::of`](crate::scope::Scope::of) says.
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
        (from, until): (Option<Day>, Option<Day>),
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
        match self.status {
            Status::Fail => Some(self.control.remediation.into()),
            Status::Incomplete if !self.check.covers_period => {
                Some("supply the evidence that the gaps name; a report that was written during a period shows the state of its day".into())
            }
            Status::Incomplete => {
                Some("use earlier reports or exports for the gaps, or choose a period without them with --from and --until".into())
            }
            Status::NeedsAttestation => {
                let need = self.check.needs.first()?;
                if !need.step.is_empty() {
                    return Some(need.step.to_string());
                }
                let item = match &*need.item {
                    "" => String::new(),
                    item => format!(" --item {}", meridian_core::shell::quote(item)),
                };
                let id = self.control.id;
                Some(format!(
                    "check it, then `meridian compliance attest {id}{place}{item} --owner NAME --statement TEXT`"
                ))
            }
            Status::Pass | Status::ByDesign | Status::Excepted | Status::NotApplicable => None,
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
    let mut add = |environment: &str, is_present: bool, mut check: Check| {
        if check.covers_period {
            for gap in facts.scope.gaps(environment, &tags, facts.period) {
                check.gap(gap);
            }
        }
        if is_present || check.covers_period {
            results.push(judge(facts, control, environment, check));
        }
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
                if earlier.remove(&*one.name) || is_tagged(one) {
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
        check,
        exception: None,
    }
}

/// The revision at which all facts about the tenant were read.
fn record_of_state(facts: &Facts) -> Reference {
    let revision = u64::try_from(facts.revision).unwrap_or_default();
    Reference::numbered(ReferenceKind::Revision, revision)
}

/// Applies attestations and exceptions.
fn judge(
    facts: &Facts,
    control: &'static Control,
    environment: &str,
    mut check: Check,
) -> ControlResult {
    let (records, today) = (&facts.records, facts.today);
    let record = |kind, number| Reference { number, ..Reference::named(kind, control.id) };
    let (mut confirmed, mut attestations) = (BTreeSet::new(), vec![]);
    // These stay, however many other records there are.
    let mut references = vec![record_of_state(facts)];
    check.needs.retain(|need| {
        let found = records.attestation(control.number, environment, &need.item, today);
        let found = found.filter(|_| need.step.is_empty());
        if let Some(found) = found {
            attestations.push(record(ReferenceKind::Attestation, found.recorded_ms));
            let item = if need.item.is_empty() { String::new() } else { format!(" {}", need.item) };
            confirmed.insert(format!(
                "{} recorded on {} that {} confirms{item} until {}: {}",
                actor::name(&found.author),
                Day::of(found.recorded_ms),
                found.owner,
                found.expires,
                found.statement
            ));
        }
        found.is_none()
    });
    check.evidence.extend(confirmed.into_iter().map(Into::into));
    let mut status = check.status();
    let exception = records.exception(control.number, environment, today).cloned();
    if !matches!(status, Status::Pass | Status::ByDesign) {
        let ended = [environment, ""].into_iter();
        let ended = ended.filter_map(|at| records.exceptions.get(&(control.number, at.into())));
        match (&exception, ended.into_iter().next()) {
            (Some(exception), _) => {
                references.push(record(ReferenceKind::Exception, exception.recorded_ms));
                status = Status::Excepted;
            }
            (None, Some(ended)) => {
                references.push(record(ReferenceKind::Exception, ended.recorded_ms));
                check.fail(format!("the exception of {} ended on {}", ended.owner, ended.expires));
                status = Status::Fail;
            }
            (None, None) => {}
        }
    }
    if facts.period.until < today && !check.covers_period && status != Status::ByDesign {
        check.gap(format!(
            "this is the state on {today}; the cluster does not know that during the period"
        ));
        status = status.min(Status::Incomplete);
    }
    check.refer_first(references.into_iter().chain(attestations));
    let exception = exception.filter(|_| status == Status::Excepted);
    ControlResult { control, environment: environment.into(), status, check, exception }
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
        names.extend(present.map(|one| &*one.name));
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

//! Evaluates controls on facts. The same facts give the same report.

use std::collections::BTreeSet;

use meridian_core::revision::Revision;

use crate::ComplianceRejection;
use crate::check::{Check, Status};
use crate::control::{CATALOGUE, Control, Rule};
use crate::day::Day;
use crate::facts::{Environment, Facts};
use crate::record::Exception;
use crate::reference::{Reference, ReferenceKind};
use crate::standard::Standard;
use crate::tag::Tag;

/// Which controls are evaluated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// None: all controls.
    pub standard: Option<Standard>,
    /// Only the controls with these numbers; empty: all.
    pub controls: BTreeSet<u8>,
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
    pub revision: Revision,
    pub results: Vec<ControlResult>,
}

impl Selection {
    /// Reads the names of a request.
    pub fn named(standard: &str, controls: &[String]) -> Result<Self, ComplianceRejection> {
        let numbers = controls.iter().map(|name| Ok(Control::named(name)?.number));
        Ok(Self {
            standard: Standard::named(standard)?,
            controls: numbers.collect::<Result<_, ComplianceRejection>>()?,
        })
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
    /// What to do next; none if nothing.
    pub fn next_step(&self) -> Option<String> {
        let place = if self.environment.is_empty() {
            String::new()
        } else {
            format!(" --env {}", self.environment)
        };
        match self.status {
            Status::Fail => Some(self.control.remediation.into()),
            Status::NeedsAttestation => {
                let item = self.check.needs.first().map_or("", |need| &need.item);
                let item = match item {
                    "" => String::new(),
                    item => format!(" --item {}", meridian_core::shell::quote(item)),
                };
                let id = self.control.id;
                Some(format!(
                    "check it, then `meridian compliance attest {id}{place}{item} --owner NAME --statement TEXT`"
                ))
            }
            Status::Pass | Status::Excepted | Status::NotApplicable => None,
        }
    }
}

/// Evaluates the selected controls.
pub fn run(facts: &Facts, selection: &Selection) -> Report {
    let controls = CATALOGUE.iter().filter(|control| selection.contains(control));
    let results = controls.flat_map(|control| evaluate(facts, selection, control));
    Report {
        standard: selection.standard,
        today: facts.today,
        revision: facts.revision,
        results: results.collect(),
    }
}

fn evaluate(facts: &Facts, selection: &Selection, control: &'static Control) -> Vec<ControlResult> {
    let tags = selection.tags(control);
    let is_tagged = |one: &&Environment| tags.iter().any(|tag| one.tags.contains_key(tag));
    let tagged: Vec<&Environment> = facts.environments.iter().filter(is_tagged).collect();
    let is_tenant = tags.iter().any(|tag| *tag == Tag::Base || facts.tags.contains(tag));
    if tagged.is_empty() && !is_tenant {
        return vec![not_applicable(control, &tags)];
    }
    match control.rule {
        Rule::Cluster(rule) | Rule::Tenant(rule) => {
            vec![judge(facts, control, "", rule(facts))]
        }
        Rule::Environment(rule) => {
            let judged = tagged.iter();
            judged.map(|one| judge(facts, control, &one.name, rule(facts, one))).collect()
        }
    }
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
        if let Some(found) = found {
            attestations.push(record(ReferenceKind::Attestation, found.recorded_ms));
            let item = if need.item.is_empty() { String::new() } else { format!(" {}", need.item) };
            confirmed.insert(format!(
                "{} has confirmed{item} until {}: {}",
                found.owner, found.expires, found.statement
            ));
        }
        found.is_none()
    });
    check.evidence.extend(confirmed.into_iter().map(Into::into));
    let mut status = check.status();
    let exception = records.exception(control.number, environment, today).cloned();
    if status != Status::Pass {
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
    check.refer_first(references.into_iter().chain(attestations));
    let exception = exception.filter(|_| status == Status::Excepted);
    ControlResult { control, environment: environment.into(), status, check, exception }
}

impl Report {
    pub fn count(&self, status: Status) -> usize {
        self.results.iter().filter(|result| result.status == status).count()
    }
}

//! Conversions between `meridian.v1.ComplianceService` and the domain.

use meridian_domain::actor;
use meridian_domain::compliance::check::{LISTED_MAX, Status};
use meridian_domain::compliance::control::{CATALOGUE, Control};
use meridian_domain::compliance::day::{Day, Period};
use meridian_domain::compliance::facts::{Change, UsedException};
use meridian_domain::compliance::record::{Attestation, Exception, Records};
use meridian_domain::compliance::reference::{Reference, ReferenceKind};
use meridian_domain::compliance::report::{ControlResult, Report};
use meridian_domain::compliance::request::RecordChange;
use meridian_domain::compliance::scope::Scope;
use meridian_domain::compliance::{ComplianceRejection, Standard, Tag};
use meridian_proto::api::v1;

type Result<T> = std::result::Result<T, ComplianceRejection>;

/// Reads a day; none if it is empty.
fn optional_day(text: &str) -> Result<Option<Day>> {
    if text.is_empty() {
        return Ok(None);
    }
    let invalid = || ComplianceRejection::Invalid {
        what: format!(
            "{:?} is no date such as 2027-03-31",
            text.chars().take(40).collect::<String>()
        ),
    };
    Day::parse(text).map(Some).ok_or_else(invalid)
}

/// Reads the first and the last day of a period.
pub fn days(from: &str, until: &str) -> Result<(Option<Day>, Option<Day>)> {
    Ok((optional_day(from)?, optional_day(until)?))
}

/// Reads the request for an attestation.
pub fn attest(request: v1::AttestControlRequest) -> Result<RecordChange> {
    Ok(RecordChange::Attest {
        control: Control::named(&request.control)?,
        item: request.item.into(),
        owner: request.owner.into(),
        statement: request.statement.into(),
        expires: optional_day(&request.expires)?,
    })
}

/// Reads the request for an exception.
pub fn except(request: v1::ExceptControlRequest) -> Result<RecordChange> {
    let control = Control::named(&request.control)?;
    let expires = optional_day(&request.expires)?;
    let expires = expires.ok_or_else(|| ComplianceRejection::Invalid {
        what: "an exception needs an expiry date, such as 2027-03-31".into(),
    })?;
    let (owner, reason) = (request.owner.into(), request.reason.into());
    Ok(RecordChange::Except { control, owner, reason, expires })
}

/// Reads the request for the removal of a record.
pub fn withdraw(request: v1::WithdrawControlRecordRequest) -> Result<RecordChange> {
    let control = Control::named(&request.control)?;
    Ok(if request.exception {
        RecordChange::RemoveException { control }
    } else {
        RecordChange::RemoveAttestation { control, item: request.item.into() }
    })
}

/// Reads the request for a protection.
pub fn protect(request: &v1::ProtectControlRequest) -> Result<RecordChange> {
    Ok(RecordChange::Protect { control: Control::named(&request.control)?, is_on: !request.off })
}

/// Reads the request for scope tags.
pub fn set_scope(request: &v1::SetScopeTagsRequest) -> Result<RecordChange> {
    let tags = |names: &[String]| names.iter().map(|name| Tag::named(name)).collect::<Result<_>>();
    Ok(RecordChange::Tag { add: tags(&request.add)?, remove: tags(&request.remove)? })
}

/// The tags of the tenant and its environments.
pub fn scopes(scope: &Scope) -> Vec<v1::ScopeTags> {
    let each = scope.changes.keys().map(|environment| v1::ScopeTags {
        environment: environment.to_string(),
        tags: scope.present(environment).keys().map(ToString::to_string).collect(),
    });
    each.filter(|one| !one.tags.is_empty()).collect()
}

fn attestation(
    (control, environment, item): &(u8, Box<str>, Box<str>),
    attestation: &Attestation,
) -> v1::ControlAttestation {
    v1::ControlAttestation {
        control: id(*control),
        environment: environment.to_string(),
        item: item.to_string(),
        owner: attestation.owner.to_string(),
        statement: attestation.statement.to_string(),
        expires: attestation.expires.to_string(),
        author: actor::credential(&attestation.author),
        author_name: actor::name(&attestation.author),
        recorded_unix_ms: attestation.recorded_ms,
    }
}

fn exception(control: u8, environment: &str, exception: &Exception) -> v1::ControlException {
    v1::ControlException {
        control: id(control),
        environment: environment.to_owned(),
        owner: exception.owner.to_string(),
        reason: exception.reason.to_string(),
        expires: exception.expires.to_string(),
        author: actor::credential(&exception.author),
        author_name: actor::name(&exception.author),
        recorded_unix_ms: exception.recorded_ms,
    }
}

fn id(control: u8) -> String {
    Control::numbered(control).map_or_else(|| format!("C{control:02}"), |found| found.id.into())
}

/// The catalogue with the records of a tenant.
pub fn controls(standard: Option<Standard>, records: &Records) -> v1::ListControlsResponse {
    let is_chosen = |control: &&Control| standard.is_none_or(|standard| standard.contains(control));
    let controls = CATALOGUE.iter().filter(is_chosen).map(|control| v1::Control {
        id: control.id.into(),
        title: control.title.into(),
        requirements: requirements(standard, control),
        tags: control.tags.iter().map(ToString::to_string).collect(),
        level: control.rule.level().into(),
        kind: control.kind.name().into(),
        remediation: control.remediation.into(),
        protectable: control.is_protectable,
        protected: records.protections.contains(&control.number),
    });
    v1::ListControlsResponse {
        controls: controls.collect(),
        attestations: records.attestations.iter().map(|(key, one)| attestation(key, one)).collect(),
        exceptions: records
            .exceptions
            .iter()
            .map(|((control, environment), one)| exception(*control, environment, one))
            .collect(),
    }
}

fn requirements(standard: Option<Standard>, control: &Control) -> Vec<String> {
    let found = match standard {
        None => control.requirements.to_vec(),
        Some(standard) => standard.requirements(control),
    };
    found.into_iter().map(str::to_owned).collect()
}

/// Adds the results and the changes of a report to a response.
pub fn add_results(report: &Report, tenant: &str, response: &mut v1::RunControlsResponse) {
    response.results = report.results.iter().map(|one| result(report, one, tenant)).collect();
    response.changes =
        report.changes.iter().map(|one| change(one, tenant, report.period)).collect();
    response.gaps = texts(&report.gaps);
    let uncovered = report.uncovered.iter().map(|chapter| v1::UncoveredRequirements {
        subject: chapter.subject.into(),
        requirements: chapter.requirements.clone(),
    });
    response.not_covered = uncovered.collect();
}

fn change(change: &Change, tenant: &str, period: Period) -> v1::ScopedChange {
    let used = change.exception.as_ref();
    let record =
        change.audit_record.map(|number| Reference::numbered(ReferenceKind::AuditRecord, number));
    v1::ScopedChange {
        id: change.id.to_string(),
        kind: change.kind.name().into(),
        revision: change.revision,
        time_unix_ms: change.at_ms,
        environments: change.environments.iter().map(ToString::to_string).collect(),
        possible_environments: change.possible.iter().map(ToString::to_string).collect(),
        objects: texts(&change.objects),
        effect: texts(&change.effect),
        author_name: change.author.to_string(),
        applied_by_name: change.applied_by.to_string(),
        approver_names: change.approvers.iter().map(ToString::to_string).collect(),
        ticket: change.ticket.to_string(),
        exception: used.map(UsedException::name).unwrap_or_default().into(),
        review: change.review_text(),
        audit_record: record.map(|record| reference(&record, tenant, period)),
    }
}

/// The first texts, and how many there are beyond them.
fn texts(texts: &[impl ToString]) -> Vec<String> {
    let mut listed: Vec<String> = texts.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    let more = texts.len().saturating_sub(LISTED_MAX);
    listed.extend((more > 0).then(|| format!("and {more} more")));
    listed
}

fn reference(reference: &Reference, tenant: &str, period: Period) -> v1::ControlReference {
    v1::ControlReference {
        kind: reference.kind.name().into(),
        name: reference.name.to_string(),
        number: reference.number,
        address: reference.address(tenant, period).unwrap_or_default(),
    }
}

fn result(report: &Report, result: &ControlResult, tenant: &str) -> v1::ControlResult {
    let open = result.check.needs.iter().map(|need| match &*need.item {
        "" => need.what.clone(),
        item => format!("{} (item {item})", need.what).into(),
    });
    v1::ControlResult {
        control: result.control.id.into(),
        title: result.control.title.into(),
        environment: result.environment.to_string(),
        status: result.status.name().into(),
        evidence: texts(&result.check.evidence),
        failures: texts(&result.check.failures),
        open: texts(&open.collect::<Vec<_>>()),
        next_step: result.next_step().unwrap_or_default(),
        exception: result
            .exception
            .as_ref()
            .map(|one| exception(result.control.number, &result.environment, one)),
        requirements: requirements(report.standard, result.control),
        references: result
            .check
            .references
            .iter()
            .map(|one| reference(one, tenant, report.period))
            .collect(),
        more_references: result.check.more_references as u64,
        gaps: texts(&result.check.gaps),
        status_now: result.status_now.map(Status::name).unwrap_or_default().into(),
        judges: result.judges().into(),
    }
}

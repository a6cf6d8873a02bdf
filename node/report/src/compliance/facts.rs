//! The facts of the reports as JSON. Field names are part of the API.

use meridian_domain::actor;
use meridian_domain::compliance::check::{Check, LISTED_MAX, Status};
use meridian_domain::compliance::control::Control;
use meridian_domain::compliance::facts::{Change, UsedException};
use meridian_domain::compliance::reference::{Reference, ReferenceKind};
use meridian_domain::compliance::report::{ControlResult, Report};
use meridian_domain::compliance::standard::Standard;
use meridian_domain::hex::hex;
use meridian_domain::time::rfc3339;
use serde_json::{Value, json};

use super::{ErasureRecord, ReportSubject};

/// The statuses in the order of a summary.
const STATUSES: [Status; 8] = [
    Status::Fail,
    Status::Incomplete,
    Status::NeedsAttestation,
    Status::Excepted,
    Status::Evidence,
    Status::Pass,
    Status::ByDesign,
    Status::NotApplicable,
];

/// The first texts, and how many there are beyond them.
pub(super) fn listed<'t>(texts: impl ExactSizeIterator<Item = &'t str>) -> Vec<String> {
    let more = texts.len().saturating_sub(LISTED_MAX);
    let mut listed: Vec<String> = texts.take(LISTED_MAX).map(str::to_owned).collect();
    if more > 0 {
        listed.push(format!("and {more} more"));
    }
    listed
}

/// What somebody has to confirm, with the item that the command needs.
pub(super) fn needs(check: &Check) -> Vec<String> {
    let each = check.needs.iter().map(|need| match &*need.item {
        "" => need.what.to_string(),
        item => format!("{} (item {item})", need.what),
    });
    let each: Vec<String> = each.collect();
    listed(each.iter().map(String::as_str))
}

pub(super) fn requirements(report: &Report, control: &Control) -> Vec<&'static str> {
    match report.standard {
        None => control.requirements.to_vec(),
        Some(standard) => standard.requirements(control),
    }
}

/// The address of the console at a member, for links.
pub(super) fn console(subject: &ReportSubject) -> Option<String> {
    let url = subject.member_url.trim_end_matches('/');
    (!url.is_empty()).then(|| format!("{url}/ui/"))
}

fn reference(report: &Report, subject: &ReportSubject, reference: &Reference) -> Value {
    json!({
        "kind": reference.kind.name(),
        "name": reference.name,
        "number": reference.number,
        "address": reference.address(subject.tenant.as_str(), report.period),
        "text": reference.to_string(),
    })
}

/// The environments that a change has reached, for people.
pub(super) fn reached(change: &Change) -> String {
    let possible = change.possible.iter().map(|name| format!("perhaps {name}"));
    let all = change.environments.iter().map(ToString::to_string).chain(possible);
    all.collect::<Vec<_>>().join(", ")
}

fn change(report: &Report, subject: &ReportSubject, change: &Change) -> Value {
    let used = change.exception.as_ref();
    let record =
        change.audit_record.map(|number| Reference::numbered(ReferenceKind::AuditRecord, number));
    json!({
        "id": change.id,
        "kind": change.kind.name(),
        "revision": change.revision,
        "time": rfc3339(change.at_ms),
        "environments": change.environments,
        "possible_environments": change.possible,
        "objects": change.objects,
        "effect": change.effect,
        "author_name": change.author,
        "applied_by_name": change.applied_by,
        "approver_names": change.approvers,
        "ticket": change.ticket,
        "exception": used.map(UsedException::name).unwrap_or_default(),
        "review": change.review_text(),
        "audit_record": record.map(|record| reference(report, subject, &record)),
    })
}

fn result(report: &Report, subject: &ReportSubject, result: &ControlResult) -> Value {
    let texts = |texts: &[Box<str>]| listed(texts.iter().map(|text| &**text));
    let exception = result.exception.as_ref().map(|exception| {
        json!({
            "owner": exception.owner,
            "reason": exception.reason,
            "expires": exception.expires.to_string(),
            "author_name": actor::name(&exception.author),
        })
    });
    let references = result.check.references.iter().map(|one| reference(report, subject, one));
    json!({
        "control": result.control.id,
        "title": result.control.title,
        "level": result.control.rule.level(),
        "environment": result.environment,
        "status": result.status.name(),
        "status_now": result.status_now.map(Status::name).unwrap_or_default(),
        "requirements": requirements(report, result.control),
        "evidence": texts(&result.check.evidence),
        "failures": texts(&result.check.failures),
        "gaps": texts(&result.check.gaps),
        "judges": result.judges(),
        "open": needs(&result.check),
        "next_step": result.next_step(),
        "exception": exception,
        "references": references.collect::<Vec<_>>(),
        "more_references": result.check.more_references,
    })
}

/// The name of the standard for people.
pub(super) fn title(report: &Report) -> &'static str {
    report.standard.map_or("all standards", Standard::title)
}

pub(super) fn report(report: &Report, subject: &ReportSubject) -> Value {
    let summary =
        STATUSES.iter().map(|status| (status.name().to_owned(), report.count(*status).into()));
    let tags = report.tags.iter().map(|(environment, change)| {
        let tags: Vec<&str> = change.tags.iter().map(|tag| tag.name()).collect();
        let (time, author) = (rfc3339(change.at_ms), actor::name(&change.author));
        json!({"environment": environment, "tags": tags, "time": time, "author_name": author})
    });
    let uncovered = report.uncovered.iter();
    let uncovered =
        uncovered.map(|one| json!({"subject": one.subject, "requirements": one.requirements}));
    json!({
        "title": title(report),
        "standard": report.standard.map(Standard::name),
        "cluster": format!("{:x}", subject.cluster),
        "tenant": subject.tenant.as_str(),
        "console": console(subject),
        "revision": report.revision,
        "date": report.today.to_string(),
        "from": report.period.from.to_string(),
        "until": report.period.until.to_string(),
        "audit_trail": subject.trail.as_ref().map(|(size, root)| {
            json!({"records": size, "root": hex(root)})
        }),
        "summary": summary.collect::<serde_json::Map<_, _>>(),
        "scope": tags.collect::<Vec<_>>(),
        "changes": report.changes.iter().map(|one| change(report, subject, one)).collect::<Vec<_>>(),
        "gaps": listed(report.gaps.iter().map(String::as_str)),
        "not_covered": uncovered.collect::<Vec<_>>(),
        "results": report.results.iter().map(|one| result(report, subject, one)).collect::<Vec<_>>(),
    })
}

/// The record of processing of an application.
pub fn processing(
    application: &str,
    environment: &str,
    missing: &[Box<str>],
    document: &Value,
) -> Value {
    json!({
        "application": application,
        "environment": environment,
        "missing": missing,
        "record": document,
    })
}

/// The record of processing in the shape of the page. Documents may have any shape, as only their
/// type checks them.
fn page(entry: &Value) -> Value {
    const ROWS: [(&str, &str); 8] = [
        ("Purposes", "purposes"),
        ("Legal basis", "legalBasis"),
        ("Data subjects", "dataSubjects"),
        ("Data", "dataCategories"),
        ("Recipients", "recipients"),
        ("Transfers to third countries", "transfers"),
        ("Erased after", "retention"),
        ("Security measures", "measures"),
    ];
    let record = &entry["record"];
    let activities = record["activities"].as_array().map(Vec::as_slice).unwrap_or_default();
    let activities = activities.iter().map(|activity| {
        let rows = ROWS.map(|(title, name)| [title.to_owned(), text(&activity[name])]);
        json!({"name": text(&activity["name"]), "rows": rows})
    });
    json!({
        "application": entry["application"],
        "environment": entry["environment"],
        "missing": entry["missing"],
        "controller": text(&record["controller"]),
        "activities": activities.collect::<Value>(),
    })
}

/// The texts of a value, one after the other.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join("; "),
        Value::Object(fields) => fields.values().map(text).collect::<Vec<_>>().join(", "),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

pub(super) fn gdpr(
    controls: &Report,
    subject: &ReportSubject,
    processing: &[Value],
    erasures: &[ErasureRecord],
    is_html: bool,
) -> Value {
    let processing =
        if is_html { processing.iter().map(page).collect() } else { processing.into() };
    let mut facts = report(controls, subject);
    let erasures = erasures.iter().map(|erasure| {
        json!({
            "number": erasure.number,
            "erased": rfc3339(erasure.erased_ms),
            "certificate": erasure.certificate,
        })
    });
    let own = [("processing", processing), ("erasures", erasures.collect())];
    if let Value::Object(fields) = &mut facts {
        fields.extend(own.map(|(name, value): (&str, Value)| (name.to_owned(), value)));
    }
    facts
}

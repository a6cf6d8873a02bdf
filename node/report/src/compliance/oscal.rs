//! Reports as assessment results of OSCAL (Open Security Controls Assessment Language of NIST).
//!
//! ```text
//!   result of a control       finding with an observation       pass: satisfied; by design, evidence: no finding; others: not-satisfied
//!   requirement               finding with the id of the standard, which is satisfied if all of its results pass; no finding
//!                             if the worst of them is evidence
//!   uncovered requirement     excluded control
//!   change                    observation
//!   references                evidence of the observation, with links to the console
//!   exception                 risk with the status deviation-approved and a deadline
//!   control without a scope   not among the reviewed controls, named in a remark
//! ```
//!
//! OSCAL demands an assessment plan. There is none, so the reference leads to a resource that says so. Ids are UUIDs of version 5, which
//! follow from the cluster, the revision and the control: the same state gives the same file.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::actor;
use meridian_domain::compliance::check::Status;
use meridian_domain::compliance::facts::Change;
use meridian_domain::compliance::report::{ControlResult, Report};
use meridian_domain::time::rfc3339;
use serde_json::{Map, Value, json};
use sha1::{Digest as _, Sha1};

use super::ReportSubject;
use super::facts::{console, listed, needs, reached, requirements, title};
use crate::markdown;

const OSCAL_VERSION: &str = "1.2.2";

/// The namespace of our ids: any constant.
const NAMESPACE: [u8; 16] = *b"meridian-report.";

/// The namespace of the properties that OSCAL does not know.
const PROPERTIES: &str = "urn:meridian:compliance";

/// A UUID of version 5 (RFC 9562).
fn uuid(name: &str) -> String {
    let hash: [u8; 20] = Sha1::new().chain_update(NAMESPACE).chain_update(name).finalize().into();
    let [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, ..] = hash;
    let (g, i) = (g & 0x0f | 0x50, i & 0x3f | 0x80);
    let number = u128::from_be_bytes([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]);
    let digits = format!("{number:032x}");
    let part = |from: usize, to: usize| digits.get(from..to).unwrap_or_default();
    format!("{}-{}-{}-{}-{}", part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32))
}

/// A text in Markdown, which shows it as it is.
fn text(text: &str) -> String {
    let mut escaped = String::new();
    // Writing to a string cannot fail.
    let _ = markdown::write_escaped(&mut escaped, text.trim());
    if escaped.is_empty() { "none".into() } else { escaped }
}

fn property(name: &str, value: &str) -> Value {
    let value: String = value.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    json!({"name": name, "ns": PROPERTIES, "value": value.trim()})
}

/// The id of a requirement: `cc8.1`, `pci-6.5.1`, `gdpr-32.1.a`. It must begin with a letter.
fn control_id(requirement: &str) -> String {
    let id = requirement
        .to_lowercase()
        .replace(". ", "-")
        .replace(' ', "-")
        .replace("-(", "-")
        .replace('(', ".")
        .replace(')', "");
    if id.starts_with(|first: char| first.is_ascii_digit()) { format!("us-{id}") } else { id }
}

fn ids(ids: impl IntoIterator<Item = String>) -> Vec<Value> {
    ids.into_iter().map(|id| json!({"control-id": id})).collect()
}

fn status(status: Status) -> Value {
    let (state, reason) = match status {
        Status::Pass => ("satisfied", "pass"),
        Status::Fail => ("not-satisfied", "fail"),
        _ => ("not-satisfied", "other"),
    };
    json!({"state": state, "reason": reason})
}

/// Inserts a list unless it is empty, which OSCAL does not allow.
fn insert(object: &mut Map<String, Value>, name: &str, list: Vec<Value>) {
    if !list.is_empty() {
        object.insert(name.into(), list.into());
    }
}

struct Writer<'r> {
    report: &'r Report,
    subject: &'r ReportSubject,
    /// The beginning of the names from which ids are derived.
    prefix: String,
    time: String,
}

impl Writer<'_> {
    fn id(&self, kind: &str, result: &ControlResult) -> String {
        let (control, environment) = (result.control.id, &result.environment);
        uuid(&format!("{}/{kind}/{control}/{environment}", self.prefix))
    }

    fn properties(&self, result: &ControlResult) -> Vec<Value> {
        let mut properties =
            vec![property("status", result.status.name()), property("judges", result.judges())];
        if !result.environment.is_empty() {
            properties.push(property("environment", &result.environment));
        }
        let requirements = requirements(self.report, result.control).into_iter();
        properties.extend(requirements.map(|name| property("requirement", name)));
        properties
    }

    /// The records behind a result, with links to the console.
    fn records(&self, result: &ControlResult) -> Vec<Value> {
        let records = result.check.references.iter().map(|reference| {
            let mut record = Map::new();
            let address = reference.address(self.subject.tenant.as_str(), self.report.period);
            if let (Some(console), Some(address)) = (console(self.subject), address) {
                record.insert("href".into(), format!("{console}{address}").into());
            }
            record.insert("description".into(), text(&reference.to_string()).into());
            record.into()
        });
        records.collect()
    }

    fn observation(&self, result: &ControlResult) -> Value {
        let evidence = result.check.evidence.join("; ");
        let mut observation = Map::new();
        for (name, value) in [
            ("uuid", self.id("observation", result).into()),
            ("title", text(&format!("{} {}", result.control.id, result.control.title)).into()),
            ("description", text(&evidence).into()),
            ("methods", json!(["TEST"])),
            ("collected", self.time.clone().into()),
        ] {
            observation.insert(name.into(), value);
        }
        insert(&mut observation, "props", self.properties(result));
        insert(&mut observation, "relevant-evidence", self.records(result));
        observation.into()
    }

    fn change(&self, change: &Change) -> Value {
        let used = change.exception.as_ref();
        let named = [
            ("change", change.id.to_string()),
            ("kind", change.kind.name().into()),
            ("revision", change.revision.to_string()),
            ("environment", reached(change)),
            ("author", change.author.to_string()),
            ("applied-by", change.applied_by.to_string()),
            ("ticket", change.ticket.to_string()),
            ("exception", used.map(|used| used.name().into()).unwrap_or_default()),
            ("review", change.review_text()),
            (
                "audit-record",
                change.audit_record.map(|number| number.to_string()).unwrap_or_default(),
            ),
        ];
        let all = named
            .into_iter()
            .chain(change.approvers.iter().map(|name| ("approver", name.to_string())));
        let all = all.map(|(name, value)| property(name, &value));
        let properties: Vec<Value> =
            all.filter(|one| one.get("value").is_some_and(|value| value != "")).collect();
        json!({
            "uuid": uuid(&format!("{}/change/{}/{}", self.prefix, change.id, change.revision)),
            "title": text(&format!("Change {}", change.id)),
            "description": text(&change.effect.join("; ")),
            "props": properties,
            "methods": ["EXAMINE"],
            "collected": rfc3339(change.at_ms),
        })
    }

    /// The results for each requirement, without those that have examined nothing.
    fn by_requirement(&self) -> BTreeMap<&'static str, Vec<&ControlResult>> {
        let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for result in self.report.results.iter().filter(|one| is_examined(one)) {
            for requirement in requirements(self.report, result.control) {
                found.entry(requirement).or_default().push(result);
            }
        }
        found
    }

    fn requirement(&self, requirement: &str, results: &[&ControlResult]) -> Option<Value> {
        let worst =
            results.iter().map(|one| one.status).min().filter(|it| *it != Status::Evidence)?;
        let controls: BTreeSet<&str> = results.iter().map(|one| one.control.id).collect();
        let controls = controls.into_iter().collect::<Vec<_>>().join(", ");
        let observations =
            results.iter().map(|one| json!({"observation-uuid": self.id("observation", one)}));
        Some(json!({
            "uuid": uuid(&format!("{}/requirement/{requirement}", self.prefix)),
            "title": text(requirement),
            "description": text(&format!("Only the part of it that concerns Meridian: {controls}")),
            "target": {"type": "objective-id", "target-id": control_id(requirement), "status": status(worst)},
            "related-observations": observations.collect::<Vec<_>>(),
        }))
    }

    fn finding(&self, result: &ControlResult) -> Value {
        let mut found: Vec<String> =
            result.check.failures.iter().map(ToString::to_string).collect();
        found.extend(result.check.gaps.iter().map(|gap| format!("no evidence: {gap}")));
        found.extend(needs(&result.check).iter().map(|need| format!("to be confirmed: {need}")));
        if found.is_empty() {
            found.push("nothing is wrong".into());
        }
        let target = json!({
            "type": "objective-id",
            "target-id": result.control.id.to_lowercase(),
            "status": status(result.status),
        });
        let observation = json!({"observation-uuid": self.id("observation", result)});
        let mut finding = Map::new();
        finding.insert("uuid".into(), self.id("finding", result).into());
        finding.insert("title".into(), text(result.control.title).into());
        finding.insert("description".into(), text(&found.join("; ")).into());
        finding.insert("target".into(), target);
        insert(&mut finding, "props", self.properties(result));
        insert(&mut finding, "related-observations", vec![observation]);
        let risk = result.exception.as_ref().map(|_| json!({"risk-uuid": self.id("risk", result)}));
        insert(&mut finding, "related-risks", risk.into_iter().collect());
        finding.into()
    }

    fn risk(&self, result: &ControlResult) -> Option<Value> {
        let exception = result.exception.as_ref()?;
        let statement = format!(
            "{} recorded that {} accepts it: {}",
            actor::name(&exception.author),
            exception.owner,
            exception.reason
        );
        Some(json!({
            "uuid": self.id("risk", result),
            "title": text(result.control.title),
            "description": text(&result.check.failures.join("; ")),
            "statement": text(&statement),
            "status": "deviation-approved",
            "deadline": format!("{}T00:00:00Z", exception.expires),
        }))
    }

    fn reviewed(&self) -> Value {
        let is_reviewed = |one: &&ControlResult| one.status != Status::NotApplicable;
        let own = |results: Vec<&ControlResult>| -> BTreeSet<String> {
            results.iter().map(|one| one.control.id.to_lowercase()).collect()
        };
        let (reviewed, others) = self.report.results.iter().partition(is_reviewed);
        let (reviewed, others) = (own(reviewed), own(others));
        let covered = ids(self.by_requirement().into_keys().map(control_id));
        let uncovered = self.report.uncovered.iter().flat_map(|chapter| &chapter.requirements);
        let uncovered = ids(uncovered.map(|requirement| control_id(requirement)));
        let mut selections = vec![];
        for (description, included, excluded) in [
            ("Controls of Meridian", ids(reviewed), vec![]),
            ("Requirements of the standard", covered, uncovered),
        ] {
            if !included.is_empty() {
                let mut selection = Map::from_iter([("description".into(), description.into())]);
                insert(&mut selection, "include-controls", included);
                insert(&mut selection, "exclude-controls", excluded);
                selections.push(selection.into());
            }
        }
        if selections.is_empty() {
            selections.push(json!({"include-all": {}}));
        }
        let mut controls = Map::new();
        insert(&mut controls, "control-selections", selections);
        if !others.is_empty() {
            let others: Vec<String> = others.into_iter().collect();
            let remark = format!("not applicable: {}", others.join(", "));
            controls.insert("remarks".into(), remark.into());
        }
        controls.into()
    }
}

fn is_examined(result: &ControlResult) -> bool {
    !matches!(result.status, Status::NotApplicable | Status::ByDesign)
}

pub(super) fn write(report: &Report, subject: &ReportSubject) -> Value {
    let standard = title(report);
    let tenant = subject.tenant.as_str();
    let (revision, day, period) = (report.revision, report.today, report.period);
    let prefix = format!("{:x}/{tenant}/{standard}/{revision}/{day}/{period}", subject.cluster);
    let time = format!("{day}T00:00:00Z");
    let (plan, own) = (uuid(&format!("{prefix}/plan")), uuid(&prefix));
    let writer = Writer { report, subject, prefix, time };
    let applicable = report.results.iter().filter(|one| one.status != Status::NotApplicable);
    let applicable: Vec<&ControlResult> = applicable.collect();
    let mut result = Map::new();
    for (name, value) in [
        ("uuid", uuid(&format!("{}/result", writer.prefix)).into()),
        ("title", text(&format!("Controls for {standard}")).into()),
        ("description", text(&format!("Tenant {tenant} at revision {revision}")).into()),
        ("start", format!("{}T00:00:00Z", period.from).into()),
        ("end", format!("{}T23:59:59Z", period.until).into()),
        ("reviewed-controls", writer.reviewed()),
    ] {
        result.insert(name.into(), value);
    }
    let gaps = listed(report.gaps.iter().map(String::as_str));
    insert(&mut result, "props", gaps.iter().map(|gap| property("gap", gap)).collect());
    let observations = applicable.iter().map(|one| writer.observation(one));
    let changes = report.changes.iter().map(|change| writer.change(change));
    insert(&mut result, "observations", observations.chain(changes).collect());
    insert(&mut result, "risks", applicable.iter().filter_map(|one| writer.risk(one)).collect());
    let judged = applicable.iter().filter(|one| is_examined(one) && one.status != Status::Evidence);
    let findings = judged.map(|one| writer.finding(one));
    let of_standard = writer.by_requirement().into_iter();
    let of_standard =
        of_standard.filter_map(|(requirement, results)| writer.requirement(requirement, &results));
    insert(&mut result, "findings", findings.chain(of_standard).collect());
    json!({"assessment-results": {
        "uuid": own,
        "metadata": {
            "title": text(&format!("Evidence for {standard}")),
            "last-modified": writer.time,
            "version": revision.to_string(),
            "oscal-version": OSCAL_VERSION,
        },
        "import-ap": {"href": format!("#{plan}")},
        "results": [result],
        "back-matter": {"resources": [{
            "uuid": plan,
            "title": "Assessment plan",
            "description": "There is no assessment plan: Meridian evaluates its catalogue of controls.",
        }]},
    }})
}

//! Reports as CSV: one table, whose column `status` says what a line is about.
//!
//! ```text
//!   that of a result     a control in an environment
//!   change               a change of the period
//!   gap                  why changes can be missing
//!   not_covered          requirements without evidence
//! ```

use std::borrow::Cow;

use meridian_domain::actor;
use meridian_domain::compliance::facts::{Change, UsedException};
use meridian_domain::compliance::report::{ControlResult, Report};
use meridian_domain::time::rfc3339;

use super::facts::{needs, reached, requirements};
use crate::csv::{line, text};

const HEADER: [&str; 24] = [
    "control",
    "title",
    "environment",
    "status",
    "requirements",
    "failures",
    "open",
    "evidence",
    "records",
    "next step",
    "exception",
    "exception until",
    "gaps",
    "judges",
    "from",
    "until",
    "change",
    "kind",
    "time",
    "author",
    "applied by",
    "approvers",
    "ticket",
    "review",
];

/// The cells of a line, by their columns.
type Cells = Vec<(&'static str, String)>;

pub(super) fn write(report: &Report) -> String {
    let results = report.results.iter().map(|one| result(report, one));
    let gaps = report.gaps.iter().map(|gap| vec![("status", "gap".into()), ("gaps", gap.clone())]);
    let uncovered = report.uncovered.iter().map(|chapter| {
        let requirements = ("requirements", chapter.requirements.join("; "));
        vec![("status", "not_covered".into()), ("title", chapter.subject.into()), requirements]
    });
    let mut lines = line(HEADER.map(Cow::from));
    for mut cells in results.chain(report.changes.iter().map(change)).chain(gaps).chain(uncovered) {
        cells.extend([
            ("from", report.period.from.to_string()),
            ("until", report.period.until.to_string()),
        ]);
        let cell = |column| {
            cells.iter().find(|(name, _)| *name == column).map_or("", |(_, cell)| cell.as_str())
        };
        lines += &line(HEADER.map(|column| text(cell(column))));
    }
    lines
}

fn result(report: &Report, result: &ControlResult) -> Cells {
    let (control, check) = (result.control, &result.check);
    let references = check.references.iter().map(ToString::to_string);
    let more = (check.more_references > 0).then(|| format!("and {} more", check.more_references));
    let mut cells = vec![
        ("control", control.id.to_owned()),
        ("title", control.title.to_owned()),
        ("environment", result.environment.to_string()),
        ("status", result.status.name().to_owned()),
        ("requirements", requirements(report, control).join("; ")),
        ("failures", check.failures.join("; ")),
        ("open", needs(check).join("; ")),
        ("evidence", check.evidence.join("; ")),
        ("records", references.chain(more).collect::<Vec<_>>().join("; ")),
        ("next step", result.next_step().unwrap_or_default()),
        ("gaps", check.gaps.join("; ")),
        ("judges", result.judges().to_owned()),
    ];
    if let Some(exception) = &result.exception {
        cells.push(("exception", format!("{}: {}", exception.owner, exception.reason)));
        cells.push(("exception until", exception.expires.to_string()));
        cells.push(("author", actor::name(&exception.author)));
    }
    cells
}

fn change(change: &Change) -> Cells {
    let used = change.exception.as_ref();
    let record = change.audit_record.map(|number| format!("; audit record {number}"));
    vec![
        ("status", "change".to_owned()),
        ("title", change.objects.join("; ")),
        ("environment", reached(change)),
        ("records", format!("revision {}{}", change.revision, record.unwrap_or_default())),
        ("change", change.id.to_string()),
        ("kind", change.kind.name().to_owned()),
        ("time", rfc3339(change.at_ms)),
        ("author", change.author.to_string()),
        ("applied by", change.applied_by.to_string()),
        ("approvers", change.approvers.join("; ")),
        ("ticket", change.ticket.to_string()),
        ("exception", used.map(UsedException::name).unwrap_or_default().to_owned()),
        ("review", change.review_text()),
    ]
}

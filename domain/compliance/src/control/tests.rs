//! A passing and a failing state for each control. Both begin with a healthy tenant.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod periods;
mod state;
mod steps;

use std::collections::BTreeSet;

use meridian_access::policy::{ReadAuditLevel, ReadAuditRule};
use meridian_access::reach::Exception;
use meridian_access::scope::Scope;

use self::state::{environment, healthy};
use self::steps::{
    Edit, TODAY, attest, days_ago, end_exception, evaluate, exception, status, trail,
};
use super::{CATALOGUE, Rule};
use crate::check::Status;
use crate::day::Day;
use crate::facts::{Change, Facts, FiringAlert, UsedException};
use crate::record::{DailyRun, TagChange};
use crate::reference::ReferenceKind;
use crate::report::{Selection, run};
use crate::standard::Standard;
use crate::tag::Tag;

fn change(id: &str, days: u32) -> Change {
    Change {
        id: id.into(),
        revision: 20,
        at_ms: days_ago(days).start_ms(),
        author: "user:ann".into(),
        person: "user:ann".into(),
        approvers: vec!["user:ben".into()],
        has_reason: true,
        environments: ["prod".into()].into(),
        ..Change::default()
    }
}

fn bypass(exception: Exception, days: u32) -> Vec<Change> {
    let used = UsedException { exception: Some(exception), ..UsedException::default() };
    vec![Change { exception: Some(used), approvers: vec![], ..change("c2", days) }]
}

fn reviewed(mut changes: Vec<Change>) -> Vec<Change> {
    changes[0].exception.as_mut().unwrap().review = Some(("user:ben".into(), TODAY.start_ms()));
    changes
}

/// Records that `prod` has its tags since 100 days. No author: an earlier version has set them.
fn tag(facts: &mut Facts, author: &str) {
    let tags = facts.environments[0].tags.keys().copied().collect();
    let first =
        TagChange { revision: 10, at_ms: days_ago(100).start_ms(), author: author.into(), tags };
    facts.scope.changes.insert("prod".into(), vec![first]);
}

fn alert(name: &str, is_acknowledged: bool) -> FiringAlert {
    FiringAlert {
        id: "ab12".into(),
        name: name.into(),
        environment: "prod".into(),
        since: days_ago(1),
        is_acknowledged,
    }
}

/// The states of the controls about changes and audit.
const FIXTURES: &[(u8, Edit, Edit)] = &[
    (16, |f| f.history.changes = vec![change("c1", 5)], |f| f.environments[0].approvals = 0),
    (
        34,
        |f| {
            f.access.policy.audited =
                vec![ReadAuditRule { scope: Scope::Tenant, detail: ReadAuditLevel::Summary }];
        },
        |_| {},
    ),
    (35, |_| {}, |f| trail(f).incomplete = vec![7]),
    (37, |_| {}, |f| f.outside.sinks[0].is_remote = false),
    (38, |_| {}, |f| trail(f).is_consistent = false),
    (
        39,
        |f| f.outside.alerts = vec![alert("Errors", true)],
        |f| {
            f.outside.alerts = vec![alert("Errors", false)];
        },
    ),
    (40, |f| f.outside.audit_kept_days = Some(365), |f| f.outside.audit_kept_days = Some(364)),
    (
        42,
        |f| f.outside.alerts = vec![alert("AuditSinkLags", true)],
        |f| {
            f.outside.alerts = vec![alert("AuditSinkLags", false)];
        },
    ),
    (
        43,
        |f| f.outside.alerts = vec![alert("Errors", false)],
        |f| {
            f.outside.alerts = vec![alert("ConfigurationDrift", true)];
        },
    ),
    (
        46,
        |f| f.history.changes = reviewed(bypass(Exception::EmergencyChange, 7)),
        |f| {
            f.history.changes = bypass(Exception::EmergencyChange, 8);
        },
    ),
    (47, |_| {}, |f| f.environments[0].unrecorded = vec!["shop/x at prod".into()]),
    (48, |_| {}, |f| end_exception(f, 48)),
    (49, |_| {}, |f| f.is_protected = false),
    (
        60,
        |f| f.records.runs = runs(&(1..=30).collect::<Vec<_>>()),
        |f| f.records.runs = runs(&[30, 1]),
    ),
];

fn runs(days: &[u32]) -> std::collections::BTreeMap<Day, DailyRun> {
    days.iter().map(|days| (days_ago(*days), DailyRun::default())).collect()
}

#[test]
fn each_control_has_a_passing_and_a_failing_state() {
    let mut fixtures = [FIXTURES, state::FIXTURES].concat();
    fixtures.sort_by_key(|(number, ..)| *number);
    assert_eq!(fixtures.len(), CATALOGUE.len());
    for (control, (number, pass, fail)) in CATALOGUE.iter().zip(fixtures) {
        let id = control.id;
        assert_eq!((control.number, id), (number, format!("C{number:02}").as_str()));
        let mut facts = healthy();
        pass(&mut facts);
        let result = evaluate(&facts, number);
        let open = result.iter().any(|result| !result.check.needs.is_empty());
        // Searches, statements and present settings give no verdict.
        let good = match number {
            _ if result[0].check.is_by_design => Status::ByDesign,
            16 | 21 | 35 | 40 | 46 | 47 | 49 | 60 => Status::Pass,
            _ => Status::Evidence,
        };
        let expected = if open { Status::NeedsAttestation } else { good };
        assert_eq!(status(&facts, number), expected, "{id}: {result:#?}");
        assert!(result.iter().all(|result| !result.check.evidence.is_empty()), "{id}");
        attest(&mut facts, number);
        assert_eq!(status(&facts, number), good, "{id}");

        let mut facts = healthy();
        fail(&mut facts);
        if good == Status::ByDesign && facts == healthy() {
            // Nothing can make it fail.
            continue;
        }
        let result = evaluate(&facts, number);
        assert_eq!(status(&facts, number), Status::Fail, "{id}: {result:#?}");
        let mut references = result.iter().flat_map(|result| &result.check.references);
        let is_specific = references.any(|reference| reference.kind != ReferenceKind::Revision);
        assert!(is_specific, "{id} leads to no record");
        // A confirmation repairs nothing. It only replaces an exception that has ended.
        attest(&mut facts, number);
        let is_decided = facts.records.exceptions.is_empty();
        let expected = if is_decided { Status::Fail } else { good };
        assert_eq!(status(&facts, number), expected, "{id}");
    }
}

#[test]
fn an_exception_counts_until_its_day() {
    let mut facts = healthy();
    facts.environments[0].approvals = 0;
    facts.records.exceptions.insert((16, "prod".into()), exception(TODAY.plus(1)));
    assert_eq!(status(&facts, 16), Status::Excepted);
    (facts.today, facts.period.until) = (TODAY.plus(1), TODAY.plus(1));
    let result = evaluate(&facts, 16);
    assert_eq!(result[0].status, Status::Fail);
    assert!(result[0].check.failures.iter().any(|text| text.contains("exception of ann ended")));
    // It does not matter any more once the control passes.
    facts.environments[0].approvals = 1;
    assert_eq!(status(&facts, 16), Status::Pass);
}

#[test]
fn an_empty_tenant_gets_reasons_and_no_passes_by_accident() {
    let facts = Facts { today: TODAY, ..Facts::default() };
    let report = run(&facts, &Selection::default());
    assert_eq!(report.results.len(), CATALOGUE.len());
    assert_eq!(report.count(Status::NotApplicable), CATALOGUE.len() - 7);
    for result in report.results {
        let needs: Vec<&str> = result.check.needs.iter().map(|need| &*need.what).collect();
        if result.status == Status::NotApplicable {
            assert!(needs[0].contains("the scope tag"), "{needs:?}");
        }
    }
}

#[test]
fn a_standard_is_only_about_its_own_tags() {
    let mut facts = healthy();
    facts.environments = vec![
        environment("books", &[Tag::FinancialReporting]),
        environment("cards", &[Tag::CardholderData]),
    ];
    facts.environments[1].approvals = 0;
    let environments = |standard| {
        let selection = Selection { standard, controls: [16].into(), ..Selection::default() };
        let results = run(&facts, &selection).results.into_iter();
        results.map(|result| result.environment.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(environments(Some(Standard::Sox)), ["books"]);
    assert_eq!(environments(Some(Standard::PciDss)), ["cards"]);
    assert_eq!(environments(Some(Standard::Soc2)), ["books", "cards"]);
}

#[test]
fn the_catalogue_is_complete() {
    assert_eq!(CATALOGUE.len(), 63);
    let tagged = |tag: Tag| CATALOGUE.iter().filter(|control| control.tags.contains(&tag)).count();
    assert_eq!(tagged(Tag::Base), 7);
    assert_eq!(Tag::SETTABLE.map(tagged), [39, 3, 3, 12, 12]);
    let titles: BTreeSet<&str> = CATALOGUE.iter().map(|control| control.title).collect();
    assert_eq!(titles.len(), CATALOGUE.len());
    let on_environments =
        CATALOGUE.iter().filter(|control| matches!(control.rule, Rule::Environment(_)));
    assert!(on_environments.count() > 10);
}

#[test]
fn each_exception_of_the_guard_needs_what_it_lacks() {
    for exception in Exception::ALL {
        let statuses = |changes| {
            let mut facts = healthy();
            facts.history.changes = changes;
            let before = [16, 46].map(|control| status(&facts, control));
            attest(&mut facts, 16);
            (before, status(&facts, 16))
        };
        let (open, pass) = (Status::NeedsAttestation, Status::Pass);
        let (new, old) = match exception {
            Exception::ScheduledRotation | Exception::ForecastScaling => {
                (([pass, pass], pass), [pass, pass])
            }
            Exception::ReviewedElsewhere => (([open, pass], Status::Evidence), [open, pass]),
            // An attestation of C16 is no review: anybody could make it.
            _ => (([open, open], open), [Status::Fail; 2]),
        };
        assert_eq!(statuses(bypass(exception, 7)), new, "{exception:?}");
        assert_eq!(statuses(bypass(exception, 8)).0, old, "{exception:?}");
        let timely = if new.1 == open { pass } else { new.1 };
        assert_eq!(statuses(reviewed(bypass(exception, 7))).1, timely, "{exception:?}");
        let late = if new.1 == open { Status::Evidence } else { new.1 };
        assert_eq!(statuses(reviewed(bypass(exception, 8))).1, late, "{exception:?}");
    }
}

#[test]
fn no_control_passes_with_a_gap_in_its_period() {
    let gaps: [(&str, &[u8], Edit); 8] = [
        ("was removed", &[16, 46, 47, 49], |f| f.history.begins = (days_ago(29).start_ms(), 11)),
        ("did not record which", &[16, 46, 47, 49], |f| tag(f, "")),
        ("the scope tag", &[16, 35, 40, 46, 47, 49], |f| f.period.from = days_ago(101)),
        ("was restored", &[16, 35, 38, 40, 46, 47, 49], |f| trail(f).restores = vec![5]),
        ("were pruned", &[35, 38, 40, 49], |f| trail(f).kept = (50, days_ago(30))),
        ("begins on", &[35, 38, 40, 49], |f| trail(f).since = days_ago(29)),
        ("too many", &[35], |f| (trail(f).first, trail(f).since) = (50, days_ago(3))),
        ("no record of evaluations", &[14, 37, 43, 48], |f| f.period.until = days_ago(1)),
    ];
    for (text, controls, edit) in gaps {
        for control in controls.iter().copied() {
            let mut facts = healthy();
            tag(&mut facts, "user:ann");
            attest(&mut facts, control);
            let good = if CATALOGUE[usize::from(control) - 1].forgets_failures {
                Status::Pass
            } else {
                Status::Evidence
            };
            assert_eq!(status(&facts, control), good, "C{control} without: {text}");
            edit(&mut facts);
            let result = &evaluate(&facts, control)[0];
            assert_eq!(result.status, Status::Incomplete, "C{control}: {text}");
            assert!(result.check.gaps.iter().any(|gap| gap.contains(text)), "{result:#?}");
        }
    }
}

#[test]
fn a_single_change_can_be_accepted_afterwards() {
    let mut facts = healthy();
    facts.history.changes = vec![
        Change { approvers: vec![], ..change("unapproved", 5) },
        Change { has_reason: false, ..change("silent", 5) },
        Change { approvers: vec![], is_harmless: true, ..change("stricter", 5) },
    ];
    for (item, days, expected) in [
        ("unapproved", 4, Status::Fail),
        ("silent", 6, Status::Fail),
        ("silent", 4, Status::Excepted),
    ] {
        steps::attest_item(&mut facts, 16, item, days_ago(days));
        assert_eq!(status(&facts, 16), expected, "{item} {days}");
    }
    facts.void_attestations.insert((16, "".into(), "silent".into()), "it is about user:ben".into());
    assert!(evaluate(&facts, 16)[0].next_step().unwrap().contains("--item silent"));
}

#[test]
fn a_deleted_environment_stays_in_its_period() {
    let mut facts = healthy();
    tag(&mut facts, "user:ann");
    facts.history.changes = vec![Change { approvers: vec![], ..change("c1", 5) }];
    facts.environments.clear();
    assert_eq!(
        [16, 43].map(|control| status(&facts, control)),
        [Status::Fail, Status::NotApplicable]
    );
    assert_eq!(run(&facts, &Selection::default()).changes.len(), 1);
}

#[test]
fn a_list_that_is_too_long_says_where_to_continue() {
    let mut facts = healthy();
    facts.history.changes = vec![change("c1", 5); 10_001];
    let report = run(&facts, &Selection { controls: [47].into(), ..Selection::default() });
    assert_eq!(report.changes.len(), 10_000);
    assert!(report.gaps[0].ends_with(&format!("--from {}", days_ago(5))), "{:?}", report.gaps);
}

#[test]
fn a_tenant_without_an_audit_trail_is_told_so() {
    let mut facts = healthy();
    facts.outside.trail = None;
    for (control, expected) in [(34, Status::Fail), (38, Status::Fail), (40, Status::Fail)] {
        assert_eq!(status(&facts, control), expected, "C{control:02}");
    }
}

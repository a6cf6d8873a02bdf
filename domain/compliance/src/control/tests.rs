//! A passing and a failing state for each control.
//!
//! Both begin with a healthy tenant. The length of [`FIXTURES`] is that of the catalogue, so a control without fixtures does not compile.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeSet;

use meridian_core::verb::{Verb, Verbs};

use super::{CATALOGUE, Rule};
use crate::check::Status;
use crate::day::Day;
use crate::facts::{
    Access, Activity, Backup, Change, DataKey, DataKeyState, Environment, Erasure, Facts, Finding,
    FindingKind, FiringAlert, Member, MemberState, Outside, Principal, PrincipalKind, Secret,
    SecretClass, Sink, Slot, Trail,
};
use crate::record::{Attestation, DailyRun, Exception};
use crate::reference::ReferenceKind;
use crate::report::{ControlResult, Selection, run};
use crate::standard::Standard;
use crate::tag::Tag;

const TODAY: Day = Day(20_000);

fn days_ago(days: u32) -> Day {
    Day(TODAY.0 - days)
}

fn environment(name: &str, tags: &[Tag]) -> Environment {
    Environment {
        name: name.into(),
        tags: tags.iter().map(|tag| (*tag, 10)).collect(),
        approvals: 1,
        applications: ["shop".into()].into(),
        processing: [("shop".into(), vec![])].into(),
        ..Environment::default()
    }
}

fn change(id: &str, days: u32) -> Change {
    Change {
        id: id.into(),
        revision: 20,
        day: days_ago(days),
        author: "user:ann".into(),
        approvals: 1,
        has_reason: true,
        is_emergency: false,
        reviewer: None,
        environments: ["prod".into()].into(),
    }
}

fn principal(name: &str, verbs: &[Verb]) -> Principal {
    Principal { name: name.into(), verbs: Verbs::of(verbs), ..Principal::default() }
}

fn key(number: u32, purpose: &'static str, state: DataKeyState, days: u32) -> DataKey {
    DataKey { number, purpose, state, created: days_ago(days), changed: days_ago(days) }
}

fn member(name: &str) -> Member {
    let state = MemberState {
        is_encrypted: true,
        storage_key: days_ago(100),
        tls_min: "TLS1.2".into(),
        checks_members: true,
        certificate_ends: Some(TODAY.plus(60)),
        is_production: true,
        ..MemberState::default()
    };
    Member { name: name.into(), region: "eu".into(), state: Some(state) }
}

/// A tenant in which all controls pass, apart from what people have to confirm.
fn healthy() -> Facts {
    let all = [Tag::CardholderData, Tag::FinancialReporting, Tag::PersonalData];
    let trail = Trail {
        size: 100,
        signed: 90,
        is_consistent: true,
        since: days_ago(300),
        activity: [("user:ann".into(), Activity { last: days_ago(3), addresses: 2 })].into(),
        administration: [("jwt", 3)].into(),
        ..Trail::default()
    };
    Facts {
        today: TODAY,
        revision: 30,
        tags: [Tag::ServiceProvider].into(),
        environments: vec![environment("prod", &all)],
        history: crate::facts::History {
            changes: vec![change("c1", 5)],
            kept_days: Some(3_000),
            ..Default::default()
        },
        access: Access {
            is_enabled: true,
            password_chars_min: 12,
            lock_after: 10,
            lock_seconds: 1_800,
            principals: vec![principal("user:ann", &[Verb::Write])],
            records_reads: true,
            regions: vec!["eu".into()],
            denied: (168, 168),
            isolates_tenants: true,
            fingerprint: "5f083f0a1a33abcd".into(),
            ..Access::default()
        },
        secrets: vec![Secret {
            name: "shop/db".into(),
            keys: [1].into(),
            rotation: Some("".into()),
            ..Secret::default()
        }],
        keys: Some(vec![key(1, "secrets", DataKeyState::Active, 10)]),
        is_protected: true,
        outside: Outside {
            members: vec![member("m1"), member("m2")],
            slots: vec![Slot { number: 1, method: "shamir".into(), needed: 2 }],
            backup: Some(Backup {
                region: "eu".into(),
                is_paused: false,
                full: Some(days_ago(1)),
                verified: Some(days_ago(2)),
            }),
            trail: Some(trail),
            sinks: vec![Sink { name: "siem".into(), is_remote: true, is_late: false }],
            has_receivers: true,
            subjects: Some(3),
            ..Outside::default()
        },
        ..Facts::default()
    }
}

type Edit = fn(&mut Facts);

fn find(facts: &mut Facts, kind: FindingKind) {
    facts.environments[0].content.findings.push(Finding { kind, place: "shop/x at prod/a".into() });
}

fn state(facts: &mut Facts) -> &mut MemberState {
    facts.outside.members[0].state.as_mut().unwrap()
}

fn trail(facts: &mut Facts) -> &mut Trail {
    facts.outside.trail.as_mut().unwrap()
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

/// For each control: what the passing state has beside the healthy one, and what makes it fail.
const FIXTURES: [(u8, Edit, Edit); CATALOGUE.len()] = [
    (
        1,
        |f| f.keys = Some(vec![key(1, "secrets", DataKeyState::Active, 90)]),
        |f| {
            f.keys = Some(vec![key(1, "secrets", DataKeyState::Active, 91)]);
        },
    ),
    (
        2,
        |f| f.outside.slots[0].method = "k8s-kms-v2".into(),
        |f| {
            f.outside.slots[0].method = "file".into();
        },
    ),
    (3, |_| {}, |f| state(f).tls_min = "".into()),
    (
        4,
        |f| f.environments.push(environment("dev", &[])),
        |f| {
            f.environments.push(environment("dev", &[Tag::NonProduction]));
        },
    ),
    (
        5,
        |f| f.access.principals.push(principal("user:eve", &[Verb::KeysRotate])),
        |f| {
            let names = ["user:a", "user:b", "user:c", "user:d", "user:e"];
            f.access.principals.extend(names.map(|name| principal(name, &[Verb::KeysShred])));
        },
    ),
    (
        6,
        |f| f.keys = Some(vec![key(2, "secrets", DataKeyState::Retired, 30)]),
        |f| {
            f.keys = Some(vec![key(2, "secrets", DataKeyState::Retired, 31)]);
        },
    ),
    (7, |_| {}, |f| f.outside.slots[0].method = "passphrase".into()),
    (8, |_| {}, |f| state(f).locked = "no slot".into()),
    (
        9,
        |f| f.access.principals.push(principal("user:eve", &[Verb::KeysRotate])),
        |f| {
            // Nobody can confirm it for a group of people whose exception has ended.
            f.access.principals.push(principal("user:eve", &[Verb::KeysRotate]));
            end_exception(f, 9);
        },
    ),
    (10, |f| find(f, FindingKind::TestCard), |f| find(f, FindingKind::CardNumber)),
    (
        11,
        |_| {},
        |f| {
            f.secrets[0].class = SecretClass::CardNumber;
            f.access.principals.push(principal("user:eve", &[Verb::Reveal]));
            end_exception(f, 11);
        },
    ),
    (
        12,
        |f| f.keys = Some(vec![key(3, "fingerprints", DataKeyState::Active, 1)]),
        |f| {
            f.keys = Some(vec![key(3, "fingerprints", DataKeyState::Active, 400)]);
        },
    ),
    (
        13,
        |_| {},
        |f| {
            let place = "shop/x at prod/cvv at revision 5".into();
            f.history.findings =
                vec![Finding { kind: FindingKind::SensitiveAuthentication, place }];
        },
    ),
    (14, |_| {}, |f| state(f).plain_listeners = vec!["http://10.0.0.1:2379".into()]),
    (
        15,
        |_| {},
        |f| {
            let holder = "first administrator".into();
            f.access.principals.push(Principal { holder, ..principal("token:x", &[]) });
        },
    ),
    (16, |f| f.history.changes[0].approvals = 2, |f| f.history.changes[0].approvals = 0),
    (
        17,
        |f| f.access.principals[0].changes = ["prod".into()].into(),
        |f| {
            f.environments.push(environment("dev", &[Tag::NonProduction]));
            f.access.principals[0].changes = ["prod".into(), "dev".into()].into();
        },
    ),
    (18, |_| {}, |f| find(f, FindingKind::TestCard)),
    (
        19,
        |f| f.environments[0].tags = [(Tag::NonProduction, 1)].into(),
        |f| {
            f.environments[0].tags = [(Tag::NonProduction, 1)].into();
            find(f, FindingKind::CardNumber);
        },
    ),
    (20, |_| {}, |f| f.access.is_enabled = false),
    (21, |_| {}, |f| trail(f).own_grants = vec![12]),
    (22, |_| {}, |f| end_exception(f, 22)),
    (
        23,
        |f| f.access.principals[0].kind = PrincipalKind::Token,
        |f| {
            f.access.principals[0].kind = PrincipalKind::Token;
            end_exception(f, 23);
        },
    ),
    (24, |_| {}, |f| f.access.denied = (167, 168)),
    (
        25,
        |_| {},
        |f| {
            let used = Activity { last: TODAY, addresses: 11 };
            trail(f).activity.insert("token:x".into(), used);
        },
    ),
    (
        26,
        |_| {},
        |f| {
            let former_issuers = vec!["user:ann".into()];
            f.access.principals.push(Principal { former_issuers, ..principal("token:x", &[]) });
        },
    ),
    (27, |_| {}, |f| f.access.principals.push(principal("user:idle", &[]))),
    (28, |f| f.outside.idle_minutes = Some(15), |f| f.outside.idle_minutes = Some(30)),
    (29, |_| {}, |f| f.access.lock_after = 0),
    (30, |_| {}, |f| trail(f).administration = [("password", 1)].into()),
    (31, |_| {}, |f| end_exception(f, 31)),
    (32, |_| {}, |f| find(f, FindingKind::Credential)),
    (33, |_| {}, |f| f.secrets[0].rotation = None),
    (34, |_| {}, |f| f.access.records_reads = false),
    (35, |_| {}, |f| trail(f).incomplete = vec![7]),
    (
        36,
        |f| f.access.principals.push(principal("user:eve", &[Verb::AuditRead])),
        |f| {
            let verbs = [Verb::AuditRead, Verb::AuthWrite];
            f.access.principals.push(principal("user:eve", &verbs));
        },
    ),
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
    (41, |_| {}, |f| state(f).clock_differs = true),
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
    (44, |_| {}, |f| f.access.isolates_tenants = false),
    (
        45,
        |_| {},
        |f| {
            let verbs = [Verb::KeysSlot, Verb::BackupCreate];
            f.access.principals.push(principal("user:eve", &verbs));
        },
    ),
    (
        46,
        |f| f.history.changes = vec![Change { is_emergency: true, ..change("c2", 7) }],
        |f| {
            f.history.changes = vec![Change { is_emergency: true, ..change("c2", 8) }];
        },
    ),
    (47, |_| {}, |f| f.environments[0].unrecorded = vec!["shop/x at prod".into()]),
    (48, |_| {}, |f| end_exception(f, 48)),
    (49, |_| {}, |f| f.is_protected = false),
    (50, |_| {}, |f| f.outside.backup.as_mut().unwrap().verified = Some(days_ago(91))),
    (51, |_| {}, |f| f.environments[0].processing.clear()),
    (52, |_| {}, |f| find(f, FindingKind::Personal)),
    (53, |_| {}, |f| f.history.kept_days = None),
    (54, |f| f.outside.erasures = vec![erasure(30)], |f| f.outside.erasures = vec![erasure(31)]),
    (55, |_| {}, |f| f.outside.subjects = None),
    (56, |_| {}, |f| f.access.is_enabled = false),
    (57, |_| {}, |f| f.outside.members[1].region = "us".into()),
    (
        58,
        |f| f.outside.incidents = vec![3],
        |f| {
            f.outside.incidents = vec![3];
            end_exception(f, 58);
        },
    ),
    (59, |_| {}, |f| end_exception(f, 59)),
    (60, |f| f.records.runs = runs(&[3, 2, 1]), |f| f.records.runs = runs(&[3, 1])),
    (61, |_| {}, |f| state(f).is_encrypted = false),
    (62, |_| {}, |f| f.secrets[0].keys = [9].into()),
    (63, |f| f.keys = None, |_| {}),
];

fn erasure(days: u32) -> Erasure {
    Erasure { number: 1, begun: days_ago(days), is_finished: false }
}

fn runs(days: &[u32]) -> std::collections::BTreeMap<Day, DailyRun> {
    days.iter().map(|days| (days_ago(*days), DailyRun::default())).collect()
}

/// A control that only a person can decide fails when an accepted exception has ended.
fn end_exception(facts: &mut Facts, control: u8) {
    facts.records.exceptions.insert((control, "".into()), exception(TODAY));
}

fn exception(expires: Day) -> Exception {
    Exception {
        owner: "ann".into(),
        reason: "replaced soon".into(),
        expires,
        author: "user:ben".into(),
        recorded_ms: 1,
    }
}

fn evaluate(facts: &Facts, control: u8) -> Vec<ControlResult> {
    let selection = Selection { standard: None, controls: [control].into() };
    run(facts, &selection).results
}

fn status(facts: &Facts, control: u8) -> Status {
    evaluate(facts, control).iter().map(|result| result.status).min().unwrap()
}

/// Confirms everything that a control asks for.
fn attest(facts: &mut Facts, control: u8) {
    for result in evaluate(facts, control) {
        for need in result.check.needs {
            let attestation = Attestation {
                owner: "ann".into(),
                statement: "checked".into(),
                expires: TODAY.plus(1),
                author: "user:ben".into(),
                recorded_ms: 1,
            };
            let key = (control, result.environment.clone(), need.item);
            facts.records.attestations.insert(key, attestation);
        }
    }
}

#[test]
fn each_control_has_a_passing_and_a_failing_state() {
    for (control, (number, pass, fail)) in CATALOGUE.iter().zip(FIXTURES) {
        let id = control.id;
        assert_eq!((control.number, id), (number, format!("C{number:02}").as_str()));
        let mut facts = healthy();
        pass(&mut facts);
        let result = evaluate(&facts, number);
        let open = result.iter().any(|result| !result.check.needs.is_empty());
        let expected = if open { Status::NeedsAttestation } else { Status::Pass };
        assert_eq!(status(&facts, number), expected, "{id}: {result:#?}");
        assert!(result.iter().all(|result| !result.check.evidence.is_empty()), "{id}");
        attest(&mut facts, number);
        assert_eq!(status(&facts, number), Status::Pass, "{id}");

        let mut facts = healthy();
        fail(&mut facts);
        let result = evaluate(&facts, number);
        assert_eq!(status(&facts, number), Status::Fail, "{id}: {result:#?}");
        let mut references = result.iter().flat_map(|result| &result.check.references);
        let is_specific = references.any(|reference| reference.kind != ReferenceKind::Revision);
        assert!(is_specific, "{id} leads to no record");
        // A confirmation repairs nothing. It only replaces an exception that has ended.
        attest(&mut facts, number);
        let is_decided = facts.records.exceptions.is_empty();
        let expected = if is_decided { Status::Fail } else { Status::Pass };
        assert_eq!(status(&facts, number), expected, "{id}");
    }
}

#[test]
fn an_exception_counts_until_its_day() {
    let mut facts = healthy();
    facts.history.changes[0].approvals = 0;
    facts.records.exceptions.insert((16, "prod".into()), exception(TODAY.plus(1)));
    assert_eq!(status(&facts, 16), Status::Excepted);
    facts.today = TODAY.plus(1);
    let result = evaluate(&facts, 16);
    assert_eq!(result[0].status, Status::Fail);
    assert!(result[0].check.failures.iter().any(|text| text.contains("exception of ann ended")));
    // It does not matter any more once the control passes.
    facts.history.changes[0].approvals = 1;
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
        let selection = Selection { standard, controls: [16].into() };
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
fn the_status_of_a_member_that_does_not_answer_is_unknown() {
    let mut facts = healthy();
    facts.outside.members[0].state = None;
    assert_eq!(status(&facts, 61), Status::NeedsAttestation);
    facts.outside.members.clear();
    state_is_unknown(&facts);
}

/// Without members there is no evidence at all.
fn state_is_unknown(facts: &Facts) {
    for control in [8, 14, 41, 61] {
        assert_eq!(status(facts, control), Status::NeedsAttestation, "C{control:02}");
    }
}

#[test]
fn the_author_of_an_emergency_change_cannot_review_it() {
    let mut facts = healthy();
    let emergency = Change { is_emergency: true, author: "user:ben".into(), ..change("c2", 2) };
    facts.history.changes = vec![emergency];
    assert_eq!(status(&facts, 46), Status::NeedsAttestation);
    attest(&mut facts, 46);
    assert_eq!(status(&facts, 46), Status::Fail);
}

#[test]
fn accounts_without_old_records_are_not_taken_for_used_ones() {
    let mut facts = healthy();
    facts.access.principals.push(principal("user:idle", &[]));
    for (first, expected) in [(0, Status::Pass), (1_000, Status::NeedsAttestation)] {
        *trail(&mut facts) = Trail { first, since: days_ago(5), ..trail(&mut facts).clone() };
        assert_eq!(status(&facts, 27), expected, "the oldest record is number {first}");
    }
}

#[test]
fn a_tenant_without_an_audit_trail_is_told_so() {
    let mut facts = healthy();
    facts.outside.trail = None;
    for (control, expected) in [
        (21, Status::NeedsAttestation),
        (27, Status::NeedsAttestation),
        (34, Status::Fail),
        (38, Status::Fail),
        (40, Status::Fail),
    ] {
        assert_eq!(status(&facts, control), expected, "C{control:02}");
    }
}

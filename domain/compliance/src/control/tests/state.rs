//! A healthy tenant, and the states of the controls about access, content, keys, cluster and privacy.

use meridian_core::actor::Actor;
use meridian_core::verb::{Verb, Verbs};

use super::steps::{Edit, TODAY, days_ago, end_exception, status, trail};
use crate::check::Status;
use crate::day::Period;
use crate::facts::{
    Access, Activity, AuditedAct, Backup, Callers, DataKey, DataKeyState, Environment, Erasure,
    Facts, Finding, FindingKind, History, Member, MemberState, Outside, Powers, Principal, Secret,
    Sink, Slot, Trail,
};
use crate::tag::Tag;

pub(super) fn environment(name: &str, tags: &[Tag]) -> Environment {
    Environment {
        name: name.into(),
        tags: tags.iter().map(|tag| (*tag, 10)).collect(),
        approvals: 1,
        secrets: vec![0],
        applications: ["shop".into()].into(),
        processing: [("shop".into(), vec![])].into(),
        ..Environment::default()
    }
}

fn principal(name: &str, verbs: &[Verb]) -> Principal {
    let powers = Powers { verbs: Verbs::of(verbs), ..Powers::default() };
    Principal { actor: Actor::of(name), powers, ..Principal::default() }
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
pub(super) fn healthy() -> Facts {
    let all = [Tag::CardholderData, Tag::FinancialReporting, Tag::PersonalData];
    let trail = Trail {
        size: 100,
        signed: 90,
        is_consistent: true,
        since: days_ago(300),
        callers: Callers {
            activity: [("user:ann".into(), Activity { last: days_ago(3), ..Activity::default() })]
                .into(),
            administration: [("jwt", 3)].into(),
            ..Callers::default()
        },
        ..Trail::default()
    };
    Facts {
        today: TODAY,
        period: Period { from: days_ago(30), until: TODAY },
        revision: 30,
        tags: [Tag::ServiceProvider].into(),
        environments: vec![environment("prod", &all)],
        history: History { kept_days: Some(3_000), ..History::default() },
        access: Access {
            is_enabled: true,
            password_chars_min: 12,
            lock_after: 10,
            lock_seconds: 1_800,
            principals: vec![principal("user:ann", &[Verb::Write])],
            regions: vec!["eu".into()],
            fingerprint: "5f083f0a1a33abcd".into(),
            ..Access::default()
        },
        secrets: vec![Secret {
            name: "shop/db".into(),
            keys: [1].into(),
            is_credential: true,
            changed: days_ago(10),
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
            sinks: vec![Sink {
                name: "siem".into(),
                is_remote: true,
                is_confirmed: true,
                is_late: false,
            }],
            has_receivers: true,
            subjects: Some(3),
            ..Outside::default()
        },
        ..Facts::default()
    }
}

fn find(facts: &mut Facts, kind: FindingKind) {
    let finding = Finding { kind, environment: "prod".into(), place: "shop/x at prod/a".into() };
    facts.content.findings.insert(finding, None);
}

fn state(facts: &mut Facts) -> &mut MemberState {
    facts.outside.members[0].state.as_mut().unwrap()
}

fn erasure(days: u32) -> Erasure {
    Erasure { number: 1, begun: days_ago(days), is_finished: false }
}

/// For each control: what the passing state has beside the healthy one, and what makes it fail.
pub(super) const FIXTURES: &[(u8, Edit, Edit)] = &[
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
    (3, |_| {}, |f| end_exception(f, 3)),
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
        |f| f.keys = Some(vec![key(2, "secrets", DataKeyState::DecryptOnly, 30)]),
        |f| {
            f.keys = Some(vec![key(2, "secrets", DataKeyState::DecryptOnly, 31)]);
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
    (11, |_| {}, |f| find(f, FindingKind::CardNumber)),
    (
        12,
        |f| f.keys = Some(vec![key(3, "fingerprints", DataKeyState::Active, 1)]),
        |f| {
            f.keys = Some(vec![key(3, "fingerprints", DataKeyState::Active, 400)]);
        },
    ),
    (13, |_| {}, |f| find(f, FindingKind::SensitiveAuthentication)),
    (14, |_| {}, |f| state(f).plain_listeners = vec!["http://10.0.0.1:2379".into()]),
    (15, |_| {}, |f| f.outside.has_first_token = true),
    (
        17,
        |f| f.access.principals[0].powers.changes = ["prod".into()].into(),
        |f| {
            f.environments.push(environment("dev", &[Tag::NonProduction]));
            f.access.principals[0].powers.changes = ["prod".into(), "dev".into()].into();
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
    (21, |_| {}, |f| trail(f).callers.own_grants = vec![AuditedAct::default()]),
    (22, |_| {}, |f| end_exception(f, 22)),
    (23, |_| {}, |f| end_exception(f, 23)),
    (24, |_| {}, |f| state(f).acts_as_user = true),
    (
        25,
        |_| {},
        |f| {
            let used = Activity { addresses: 11, ..Activity::default() };
            trail(f).callers.activity.insert("token:x".into(), used);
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
    (28, |_| {}, |f| end_exception(f, 28)),
    (29, |_| {}, |f| f.access.lock_after = 0),
    (30, |_| {}, |f| trail(f).callers.administration = [("password", 1)].into()),
    (31, |_| {}, |f| end_exception(f, 31)),
    (32, |_| {}, |f| find(f, FindingKind::Credential)),
    (33, |_| {}, |f| f.secrets[0].changed = days_ago(367)),
    (
        36,
        |f| f.access.principals.push(principal("user:eve", &[Verb::AuditRead])),
        |f| {
            let verbs = [Verb::AuditRead, Verb::AuthWrite];
            f.access.principals.push(principal("user:eve", &verbs));
        },
    ),
    (41, |_| {}, |f| state(f).clock_differs = true),
    (44, |_| {}, |f| f.access.is_cluster_open = true),
    (
        45,
        |_| {},
        |f| {
            let verbs = [Verb::KeysSlot, Verb::BackupCreate];
            f.access.principals.push(principal("user:eve", &verbs));
        },
    ),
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
    (61, |_| {}, |f| state(f).is_encrypted = false),
    (62, |_| {}, |f| f.secrets[0].keys = [9].into()),
    (63, |_| {}, |f| end_exception(f, 63)),
];

#[test]
fn the_status_of_a_member_that_does_not_answer_is_unknown() {
    let mut facts = healthy();
    facts.outside.members[0].state = None;
    assert_eq!(status(&facts, 61), Status::Incomplete);
    facts.outside.members.clear();
    state_is_unknown(&facts);
}

/// Without members there is no evidence at all.
fn state_is_unknown(facts: &Facts) {
    for control in [8, 14, 41, 61] {
        assert_eq!(status(facts, control), Status::Incomplete, "C{control:02}");
    }
}

#[test]
fn accounts_without_old_records_are_not_taken_for_used_ones() {
    let mut facts = healthy();
    facts.access.principals.push(principal("user:idle", &[]));
    for (days, expected) in [(300, Status::Fail), (5, Status::Incomplete)] {
        *trail(&mut facts) =
            Trail { first: 1_000, since: days_ago(days), ..trail(&mut facts).clone() };
        assert_eq!(status(&facts, 27), expected, "the oldest record is {days} days old");
    }
}

#[test]
fn access_without_an_audit_trail_is_not_known() {
    let mut facts = healthy();
    facts.outside.trail = None;
    for control in [21, 27] {
        assert_eq!(status(&facts, control), Status::Incomplete, "C{control:02}");
    }
}

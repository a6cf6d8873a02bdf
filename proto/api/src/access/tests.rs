//! Tests of round trips, and of the rejection of invalid values.
#![allow(clippy::unwrap_used, reason = "tests")]

use meridian_access::builtin;
use meridian_access::change::GrantSpec;
use meridian_access::grant::{
    Address, AuthMethod, AuthMethods, Conditions, Effect, Network, Window,
};
use meridian_access::policy::{Policy, ReadAuditLevel, ReadAuditRule};
use meridian_access::role::{Assignment, Role};
use meridian_access::scope::Scope;
use meridian_access::trust::{Algorithm, Issuer, Trust};
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::verb::{Verb, Verbs};

use super::*;

fn every_scope() -> Vec<Scope> {
    let space = Space(7);
    let keys = |end| Scope::Keys { space, range: KeyRange { start: "a".into(), end } };
    vec![
        Scope::Tenant,
        Scope::Cluster,
        keys(RangeEnd::Single),
        keys(RangeEnd::Before("b".into())),
        keys(RangeEnd::Open),
        Scope::Prefix { space: Space::RAW, prefix: "p".into() },
        Scope::Path { space, path: "p/q".into() },
        Scope::Glob { space: Space::RAW, pattern: "team-*/db".into() },
    ]
}

fn sample_conditions() -> Conditions {
    Conditions {
        window: Window { not_before_ms: 1, not_after_ms: 2 },
        proofs: AuthMethods::of(&[AuthMethod::Certificate, AuthMethod::Jwt]),
        networks: vec![network_of("10.0.0.0/8").unwrap()],
    }
}

#[test]
fn scopes_are_unchanged_after_conversion() {
    for scope in every_scope() {
        let wire = super::scope(&scope);
        assert_eq!(scope_of(Some(wire)), Ok(Some(scope)));
    }
}

#[test]
fn an_empty_scope_and_a_scope_in_the_space_of_rules_are_rejected() {
    assert_eq!(scope_of(None), Ok(None));
    assert_eq!(scope_of(Some(v1::Scope::default())), Ok(None));
    let of =
        |space: &str| v1::Scope { of: Some(v1::scope::Of::Key("k".into())), space: space.into() };
    for wrong in [
        "access",
        "credentials",
        "Raw",
        "space-0",
        "space-1",
        "space-2",
        "space-07",
        "space-254",
        "space-255",
        "space-256",
        "space-+7",
    ] {
        assert!(scope_of(Some(of(wrong))).is_err(), "{wrong}");
    }
    assert!(scope_of(Some(of("space-99"))).is_ok());
}

#[test]
fn networks_are_converted_and_rejected_with_host_bits() {
    for text in ["10.0.0.0/8", "192.168.1.7/32", "0.0.0.0/0", "2001:db8::/32", "::/0", "::1/128"] {
        assert_eq!(network(&network_of(text).unwrap()), text);
    }
    let single = network_of("127.0.0.1").unwrap();
    assert_eq!(single, Network { address: Address::v4([127, 0, 0, 1]), bits: 128 });
    for wrong in [
        "",
        "10.0.0.0/33",
        "10.0.0.1/8",
        "10.0.0.0/",
        "10.0.0.0/+8",
        "10.0.0/8",
        "example.org",
        "::/129",
        "10.0.0.0/8/8",
        " 10.0.0.0/8",
    ] {
        assert!(network_of(wrong).is_err(), "{wrong}");
    }
    for (stray, meant) in [
        ("10.1.2.3/8", "10.0.0.0/8"),
        ("2001:db8::1/32", "2001:db8::/32"),
        ("255.255.255.255/0", "0.0.0.0/0"),
    ] {
        let error = network_of(stray).unwrap_err().to_string();
        assert!(error.ends_with(meant), "{error}");
    }
}

#[test]
fn roles_keep_the_numbers_of_their_grants() {
    let grants = (3..).zip(every_scope()).map(|(number, scope)| {
        GrantSpec {
            effect: if number == 4 { Effect::Deny } else { Effect::Allow },
            verbs: Verbs::of(&[Verb::Read, Verb::PolicyWrite]),
            scope,
            conditions: if number == 5 { sample_conditions() } else { Conditions::default() },
        }
        .into_grant(number)
    });
    let mut kept = Role::new("r");
    kept.parents = vec!["meridian:viewer".into()];
    kept.grants = grants.collect();
    kept.next_grant = 11;
    assert_eq!(role_of(role(&kept)), Ok(kept));
    let shown = role(&builtin::role("meridian:editor").unwrap());
    assert!(shown.shipped && !shown.meaning.is_empty());
}

#[test]
fn a_grant_without_a_scope_is_rejected() {
    let grant = v1::Grant { verbs: vec!["read".into()], ..v1::Grant::default() };
    assert_eq!(granted_of(grant), Err(Rejection::PermissionNotGiven));
}

#[test]
fn unknown_names_are_rejected() {
    assert!(verb_of("Read").is_err() && verb_of("").is_err());
    let wrong = v1::Conditions { proofs: vec!["internal".into()], ..v1::Conditions::default() };
    assert!(conditions_of(Some(wrong)).is_err());
    assert!(subject_of(None).is_err());
    let kind = v1::SubjectKind::User.into();
    let name = String::new();
    assert!(subject_of(Some(v1::Subject { kind, name })).is_err());
    let kind = 9;
    let name = "x".repeat(10_000);
    let Err(rejection) = subject_of(Some(v1::Subject { kind, name })) else {
        panic!("an unknown kind was accepted");
    };
    assert!(rejection.to_string().len() < 200, "{rejection}");
}

#[test]
fn assignments_subjects_policies_and_trust_are_unchanged_after_conversion() {
    for scope in every_scope() {
        let held = Assignment {
            role: "r".into(),
            scope,
            window: Window { not_before_ms: 0, not_after_ms: 9 },
        };
        assert_eq!(assignment_of(assignment(&held)), Ok(held));
    }
    let name = || Box::<str>::from("n|m");
    for who in [
        Subject::User(name()),
        Subject::Certificate(name()),
        Subject::Jwt(name()),
        Subject::Group(name()),
        Subject::Token(name()),
    ] {
        assert_eq!(subject_of(Some(subject(&who))), Ok(who));
    }
    let kept = Policy {
        proofs: AuthMethods::of(&[AuthMethod::Token]),
        networks: vec![network_of("::/0").unwrap()],
        token_binding: true,
        audited: vec![ReadAuditRule { scope: Scope::Tenant, detail: ReadAuditLevel::Summary }],
        regions: vec!["eu".into()],
        ..Policy::default()
    };
    assert_eq!(policy_of(Some(policy(&kept))), Ok(kept));
    let trusted = Trust {
        domains: vec!["example.org".into()],
        dns_names: true,
        common_names: false,
        issuers: vec![Issuer {
            name: "idp".into(),
            issuer: "https://idp".into(),
            audiences: vec!["meridian".into()],
            algorithms: Algorithm::ALL.to_vec(),
            keys: "{}".into(),
            skew_seconds: 0,
            ..Issuer::default()
        }],
    };
    assert_eq!(trust_of(Some(trust(&trusted))), Ok(trusted));
}

//! The people behind a credential.

use std::sync::atomic::Ordering;

use meridian_core::actor::Actor;
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::people::Person;
use meridian_domain::access::token::{Origin, Token};
use meridian_domain::access::trust::Trust;
use meridian_domain::access::{Identity, IdentityKind, Principal, person};
use meridian_domain::level;

use super::identity::{identity, issuer, token};
use super::standing::Shop;
use super::*;

#[test]
fn a_jwt_is_recorded_with_its_name_and_the_groups_that_have_roles() {
    let mut tenant = tenant_with_grants(1, &[]);
    let trust = Trust { issuers: vec![issuer("sso")], ..Trust::default() };
    tenant.change("root", AccessChange::TrustSet(trust)).unwrap();
    let (subject, assignment) = (Subject::Group("sso|shop".into()), Assignment::of("role"));
    tenant.change("root", AccessChange::Assign { subject, assignment }).unwrap();
    let ann = Identity {
        groups: vec!["sso|choir".into(), "sso|shop".into()],
        display_name: "ann@example.com".into(),
        ..identity(IdentityKind::Jwt, "sso|17", AuthMethod::Jwt)
    };
    let Actor { groups, display_name, .. } = person::resolve(&tenant, &ann).unwrap();
    assert_eq!(groups, Some(vec!["sso|shop".into()]));
    assert_eq!(display_name, ann.display_name);
}

#[test]
fn the_issuers_of_a_token_are_among_its_people() {
    let origin =
        Origin { person: "user:bob".into(), issuers: vec!["user:ann".into()], limit: None };
    let token = Token { origin: Some(origin), ..token(vec![]) };
    let actor = person::of_token(&TestTenant::empty(), &token).unwrap();
    assert_eq!(actor.people().collect::<Vec<_>>(), ["user:bob", "user:ann"]);
}

#[test]
fn a_certificate_counts_as_human_only_until_it_can_be_linked_to_a_person() {
    let mut tenant = TestTenant::empty();
    for (level, counts) in [(level::PEOPLE - 1, true), (level::PEOPLE, false)] {
        tenant.level = level;
        assert_eq!(person::check_human(&tenant, "certificate:spiffe://shop/web").is_ok(), counts);
        let program = person::check_human(&tenant, "program:ci").unwrap_err().to_string();
        assert!(program.contains("is a program"), "{program}");
    }
}

#[test]
fn the_search_for_namesakes_is_limited() {
    let mut tenant = TestTenant::empty();
    let mut rows_read_after = |domains: std::ops::Range<u32>| {
        for domain in domains {
            let name = format!("admin@{domain:03}.example").into();
            tenant.change("anonymous", AccessChange::UserAdd { name, password: None }).unwrap();
        }
        tenant.rows_read.store(0, Ordering::Relaxed);
        Person::of(&tenant, "user:admin@000.example").unwrap();
        tenant.rows_read.load(Ordering::Relaxed)
    };
    assert_eq!(rows_read_after(0..260), rows_read_after(260..270));
}

#[test]
fn the_role_makes_a_caller_root() {
    let mut shop = Shop::open();
    shop.add_user("cy", &["root"]);
    for (user, is_root) in [("cy", true), ("ann", false)] {
        let principal = shop.tenant.principal(user).unwrap();
        assert!(
            matches!(principal, Principal::Caller(caller) if caller.is_root() == is_root),
            "{user}"
        );
    }
}

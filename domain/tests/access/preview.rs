//! The effect of changes of the rules, before they are made.

use meridian_domain::access::change::{HeldGrant, Preview};
use meridian_domain::access::query::PreviewChange;
use meridian_domain::query::Read as _;
use meridian_domain::rejection::Rejection;

use super::*;

fn preview(tenant: &TestTenant, change: AccessChange) -> Result<Preview, Rejection> {
    PreviewChange(change).answer(tenant.call(&tenant.principal("root").unwrap()))
}

/// The effect as text: `eve +read,list@raw:a.. -write@..`.
fn effect(tenant: &TestTenant, change: AccessChange) -> String {
    let preview = preview(tenant, change).unwrap();
    let grants = |sign: char, held: &[HeldGrant]| {
        let each = held.iter().map(|HeldGrant { grant, .. }| {
            let deny = if grant.effect == Effect::Deny { "!" } else { "" };
            format!(" {sign}{deny}{}@{}", grant.verbs, grant.scope)
        });
        each.collect::<String>()
    };
    let subjects = preview.subjects.iter().map(|subject| {
        let (gained, lost) = (grants('+', &subject.gained), grants('-', &subject.lost));
        format!("{}{gained}{lost}", subject.subject)
    });
    let subjects: Vec<String> = subjects.collect();
    assert_eq!(preview.subjects_count, subjects.len());
    subjects.join("; ")
}

fn role(name: &str, parents: &[&str], grants: &[(&str, &'static str)]) -> AccessChange {
    let grants = grants.iter().map(|(verb_names, scope_text)| GrantSpec {
        effect: Effect::Allow,
        verbs: verbs(verb_names),
        scope: scope(scope_text),
        conditions: Conditions::default(),
    });
    AccessChange::RolePut {
        name: name.into(),
        parents: parents.iter().map(|parent| (*parent).into()).collect(),
        grants: grants.collect(),
    }
}

fn assign(name: &str, role: &str) -> AccessChange {
    AccessChange::Assign { subject: Subject::User(name.into()), assignment: Assignment::of(role) }
}

fn unassign(name: &str, role: &str) -> AccessChange {
    AccessChange::Unassign { subject: Subject::User(name.into()), role: role.into(), scope: None }
}

#[test]
fn a_reader_does_not_lose_the_names_of_its_keys() {
    let tenant = tenant_with_grants(1, &[("list", "a"), ("list", "x"), ("read", "a..c")]);
    assert_eq!(effect(&tenant, role("role", &[], &[("read", "a..c")])), "user:eve -list@raw:x");
}

#[test]
fn a_preview_shows_who_gains_and_loses_permissions() {
    let mut tenant = tenant_with_grants(1, &[("list", "a..b")]);
    // `eve` has the role `role`.
    for change in
        [role("reader", &[], &[("list", "a..c"), ("watch", "x")]), role("team", &["reader"], &[])]
    {
        assert_eq!(effect(&tenant, change.clone()), "");
        tenant.change("root", change).unwrap();
    }
    let rules_revision = tenant.rules_revision;
    // Only what is new counts.
    assert_eq!(effect(&tenant, assign("eve", "team")), "user:eve +list@raw:a..c +watch@raw:x");
    assert_eq!(tenant.rules_revision, rules_revision);
    tenant.change("root", assign("eve", "team")).unwrap();
    // The list of `a..b` is still allowed by `a..c`.
    assert_eq!(effect(&tenant, unassign("eve", "role")), "user:eve");
    // Changes of a role reach those who inherit it.
    assert_eq!(
        effect(&tenant, role("reader", &[], &[("list watch", "x")])),
        "user:eve +list@raw:x -list@raw:a..c"
    );
    let delete = AccessChange::RoleDelete { name: "reader".into() };
    assert_eq!(effect(&tenant, delete), "user:eve -list@raw:a..c -watch@raw:x");
    let disable = |disabled| AccessChange::UserDisable { name: "eve".into(), disabled };
    let all = "list@raw:a..b";
    assert!(effect(&tenant, disable(true)).contains(all));
    tenant.change("root", disable(true)).unwrap();
    assert!(effect(&tenant, disable(false)).contains(all));
    // A disabled user loses nothing.
    assert_eq!(effect(&tenant, unassign("eve", "role")), "user:eve");
}

#[test]
fn a_preview_is_rejected_for_the_same_reasons_as_the_change() {
    let mut tenant = tenant_with_grants(1, &[("list", "a")]);
    let unknown = assign("eve", "unknown");
    assert_eq!(
        preview(&tenant, unknown.clone()).unwrap_err(),
        tenant.change("root", unknown).unwrap_err()
    );
}

//! What a grant on an environment means for the children of that environment.

use meridian_core::requirement::{Requirement, Target};
use meridian_domain::access::IdentityKind;
use meridian_domain::access::decide::is_allowed;
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::config::name::{ChangeId, Environment};
use meridian_domain::config::row::EnvironmentState;
use meridian_domain::level;

use super::identity::identity;
use super::*;

/// The name, the parent and the approvals of each environment.
const ENVIRONMENTS: [(&str, Option<&str>, u32); 4] =
    [("dev", None, 0), ("prod", None, 0), ("eu", Some("prod"), 0), ("bank", Some("prod"), 1)];

/// The environments in which these grants allow reading `shop/limits`.
fn readable(are_included: bool, grants: &[(Effect, Scope)]) -> Vec<&'static str> {
    let mut tenant = TestTenant::empty();
    tenant.level = level::NEWEST;
    let edits = ENVIRONMENTS.map(|(name, parent, approvals)| {
        let parent = parent.map(|name| Environment::new(name).unwrap());
        let state = EnvironmentState { parent, approvals, ..EnvironmentState::default() };
        Edit::SetEnvironment { name: Environment::new(name).unwrap(), state, base: None }
    });
    let operation =
        ChangeOperation::Commit(ChangeSet::new(ChangeId::new("c").unwrap(), edits.into()));
    tenant.write("anonymous", Intent::feature(ConfigIntent { operation })).unwrap();

    let mut change = |change| assert!(tenant.change("anonymous", change).unwrap());
    change(AccessChange::UserAdd { name: "eve".into(), password: None });
    change(AccessChange::RoleAdd { name: "role".into() });
    change(AccessChange::ChildEnvironmentsSet { are_included });
    for (effect, scope) in grants.iter().cloned() {
        let granted =
            GrantSpec { effect, verbs: verbs("read"), scope, conditions: Conditions::default() };
        change(AccessChange::Grant { role: "role".into(), granted });
    }
    change(AccessChange::Assign {
        subject: Subject::User("eve".into()),
        assignment: Assignment::of("role"),
    });

    let rights = tenant.rights(&identity(IdentityKind::User, "eve", AuthMethod::Password)).unwrap();
    let may_read = |name: &&str| {
        let range = KeyRange::single(format!("environment/{name}/shop/limits").into());
        is_allowed(
            &rights,
            &[Requirement::new(Verb::Read, Target::Keys { space: Space::CONFIG, range })],
        )
    };
    ENVIRONMENTS.iter().map(|(name, ..)| *name).filter(may_read).collect()
}

fn path(path: &'static str) -> Scope {
    Scope::Path { space: Space::CONFIG, path: path.into() }
}

#[test]
fn a_permission_covers_the_children_without_approvals_of_their_own() {
    let pattern = Scope::Glob { space: Space::CONFIG, pattern: "environment/prod/*/limits".into() };
    for scope in [path("environment/prod"), path("environment/prod/shop"), pattern] {
        let grants = [(Effect::Allow, scope)];
        assert_eq!(readable(true, &grants), ["prod", "eu"], "{grants:?}");
        assert_eq!(readable(false, &grants), ["prod"], "{grants:?}");
    }
}

#[test]
fn a_denial_covers_all_children() {
    let grants = [(Effect::Allow, path("environment")), (Effect::Deny, path("environment/prod"))];
    assert_eq!(readable(true, &grants), ["dev"]);
}

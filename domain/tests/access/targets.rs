//! Permissions for one environment do not lead to the credentials of another environment or of any system.

use meridian_domain::change::set::{ChangeSet, Edit, Scope as ChangeScope};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::config::name::{ChangeId, Environment};
use meridian_domain::config::row::EnvironmentState;
use meridian_domain::rotation::{Alphabet, ChangeRotation, Policy, Rotator};

use super::*;

fn allow(tenant: &mut TestTenant, verb: &str, path: &'static str) {
    let scope = Scope::Path { space: Space::CONFIG, path: path.into() };
    let conditions = Conditions::default();
    let granted = GrantSpec { effect: Effect::Allow, verbs: verbs(verb), scope, conditions };
    assert!(tenant.change("root", AccessChange::Grant { role: "role".into(), granted }).unwrap());
}

#[test]
fn a_rotation_needs_a_permission_on_its_target() {
    let mut tenant = tenant_with_grants(1, &[]);
    allow(&mut tenant, "rotation.run write", "secret/environment/dev");
    let may_set = |tenant: &TestTenant, secret: &str, rotator: Rotator| {
        let policy =
            Policy { rotator, interval_seconds: None, at_minute: None, grace_seconds: 3_600 };
        let operation = meridian_domain::rotation::request::Operation::Set(policy);
        let set = ChangeRotation { secret: secret.parse().unwrap(), operation };
        tenant.may("eve", Action::Write(&Intent::feature(set))).is_ok()
    };
    let random = || Rotator::Random { length: 32, alphabet: Alphabet::Alphanumeric };
    let database = |name: &str| Rotator::PostgreSql { target: name.into() };
    let certificate =
        || Rotator::Certificate { target: "ca".into(), names: vec!["a.b".into()], valid_days: 1 };
    assert!(may_set(&tenant, "shop/db@dev", random()));
    assert!(!may_set(&tenant, "shop/db@prod", random()));
    assert!(!may_set(&tenant, "shop/db@dev", database("orders-db")));
    assert!(!may_set(&tenant, "shop/db@dev", certificate()));
    allow(&mut tenant, "rotation.run", "secret/target/orders-db");
    assert!(may_set(&tenant, "shop/db@dev", database("orders-db")));
    assert!(!may_set(&tenant, "shop/db@dev", database("payments-db")));
    assert!(!may_set(&tenant, "shop/db@dev", certificate()));
}

#[test]
fn moving_an_environment_needs_the_secrets_of_its_new_parent() {
    let mut tenant = tenant_with_grants(1, &[]);
    allow(&mut tenant, "read write", "environment");
    allow(&mut tenant, "reveal", "secret/environment/dev");
    let place = |name: &str, parent: Option<&str>| {
        let parent = parent.map(|parent| Environment::new(parent).unwrap());
        let state = EnvironmentState { parent, ..EnvironmentState::default() };
        let edit =
            Edit::SetEnvironment { name: Environment::new(name).unwrap(), state, base: None };
        let set = ChangeSet::new(ChangeId::new(name).unwrap(), vec![edit]);
        let operation = ChangeOperation::Commit(set);
        Intent::feature(ConfigIntent { operation })
    };
    for name in ["prod", "dev"] {
        assert!(tenant.write("root", place(name, None)).unwrap());
    }
    let may = |tenant: &TestTenant, intent| tenant.may("eve", Action::Write(&intent)).is_ok();
    // She may not reveal secrets of this one.
    assert!(may(&tenant, place("test", Some("prod"))));
    assert!(!may(&tenant, place("dev", Some("prod"))));
    // The secrets would also reach the environments below it.
    assert!(tenant.write("root", place("dev-eu", Some("staging"))).is_err());
    assert!(tenant.write("root", place("staging", None)).unwrap());
    assert!(tenant.write("root", place("dev", Some("staging"))).unwrap());
    assert!(!may(&tenant, place("staging", Some("prod"))));
    allow(&mut tenant, "reveal", "secret/environment/prod");
    // Her role for `prod` would then cover the secrets of `staging`.
    assert!(!may(&tenant, place("staging", Some("prod"))));
    allow(&mut tenant, "reveal", "secret/environment/staging");
    assert!(may(&tenant, place("staging", Some("prod"))));
}

#[test]
fn undoing_a_move_needs_the_secrets_of_the_former_parent() {
    let mut tenant = tenant_with_grants(1, &[]);
    allow(&mut tenant, "read write rollback", "environment");
    allow(&mut tenant, "reveal", "secret/environment/dev");
    let commit = |id: &str, edit: Edit| {
        let operation =
            ChangeOperation::Commit(ChangeSet::new(ChangeId::new(id).unwrap(), vec![edit]));
        Intent::feature(ConfigIntent { operation })
    };
    let place = |name: &str, parent: Option<&str>| Edit::SetEnvironment {
        name: Environment::new(name).unwrap(),
        state: EnvironmentState {
            parent: parent.map(|parent| Environment::new(parent).unwrap()),
            ..EnvironmentState::default()
        },
        base: None,
    };
    for (id, edit) in
        [("a", place("prod", None)), ("b", place("dev", Some("prod"))), ("c", place("dev", None))]
    {
        assert!(tenant.write("root", commit(id, edit)).unwrap());
    }
    let revert = || {
        commit(
            "d",
            Edit::Revert { change: ChangeId::new("c").unwrap(), scope: ChangeScope::Settings },
        )
    };
    let may = |tenant: &TestTenant| tenant.may("eve", Action::Write(&revert())).is_ok();
    assert!(!may(&tenant));
    allow(&mut tenant, "reveal", "secret/environment/prod");
    assert!(may(&tenant));
}

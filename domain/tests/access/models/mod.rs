//! Rules of authorization, each compared with a short model over all inputs of a small domain.

mod changes;
mod conditions;
mod coverage;
mod environments;
mod people;

use meridian_core::requirement::{Requirement, Target};
use meridian_domain::access::Identity;
use meridian_domain::access::compile::CompiledRights;
use meridian_domain::access::decide::is_allowed;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::checks::CHECKS;
use meridian_domain::config::name::{Application, ChangeId, Environment};
use meridian_domain::config::row::{ApplicationState, EnvironmentState};
use meridian_domain::level;
use meridian_domain::plan::plan;
use test_tenant::NOW_MS;

use super::approvers::content;
use super::*;

fn subsets<T: Clone>(all: &[T]) -> Vec<Vec<T>> {
    let subset = |bits: usize| {
        (0..all.len()).filter(|at| bits >> at & 1 == 1).map(|at| all[at].clone()).collect()
    };
    (0..1 << all.len()).map(subset).collect()
}

fn path(path: &str) -> Scope {
    Scope::Path { space: Space::CONFIG, path: path.to_owned().into() }
}

/// A tenant with the application `shop` and these edits. The user `eve` has no permissions yet.
fn configured(mut edits: Vec<Edit>) -> TestTenant {
    let mut tenant = tenant_with_grants(1, &[]);
    tenant.level = level::NEWEST;
    let name = Application::new("shop").unwrap();
    edits.insert(0, Edit::SetApplication { name, state: ApplicationState::default(), base: None });
    commit(&mut tenant, edits);
    tenant
}

/// Gives `eve` verbs on a scope; a leading `-` denies them.
fn grant(tenant: &mut TestTenant, names: &str, scope: Scope) {
    let effect = if names.starts_with('-') { Effect::Deny } else { Effect::Allow };
    let verbs = verbs(names.trim_start_matches('-'));
    let granted = GrantSpec { effect, verbs, scope, conditions: Conditions::default() };
    tenant.change("root", AccessChange::Grant { role: "role".into(), granted }).unwrap();
}

fn environment(name: &str, parent: &str, approvals: u32) -> Edit {
    let parent = Environment::new(parent).ok();
    let state = EnvironmentState { parent, approvals, ..EnvironmentState::default() };
    Edit::SetEnvironment { name: Environment::new(name).unwrap(), state, base: None }
}

fn set(tenant: &TestTenant, edits: Vec<Edit>) -> ChangeSet {
    ChangeSet::new(ChangeId::new(&format!("c{}", tenant.revision)).unwrap(), edits)
}

fn intent(operation: ChangeOperation) -> Intent {
    Intent::feature(ConfigIntent { operation })
}

fn commit(tenant: &mut TestTenant, edits: Vec<Edit>) -> ChangeId {
    let set = set(tenant, edits);
    tenant.now_ms += 1;
    assert!(tenant.write("root", intent(ChangeOperation::Commit(set.clone()))).unwrap());
    set.id
}

fn eve_may(tenant: &TestTenant, operation: ChangeOperation) -> bool {
    tenant.may("eve", Action::Write(&intent(operation))).is_ok()
}

fn may_read(rights: &CompiledRights, path: &str) -> bool {
    let range = KeyRange::single(path.to_owned().into());
    let target = Target::Keys { space: Space::CONFIG, range };
    is_allowed(rights, &[Requirement::new(Verb::Read, target)])
}

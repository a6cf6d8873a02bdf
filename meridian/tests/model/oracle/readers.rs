//! Which secrets each credential can read, before and after a call that can move environments.
//!
//! The credentials try it themselves, so no knowledge of roles is needed. A gain of a protected value is a difference like any other.

use std::collections::BTreeSet;

use serde_json::json;

use super::Oracle;
use super::ledger::change_of;
use super::view::{Difference, Object, PRODUCTION, View};
use crate::api::{list, text};
use crate::script::Call;
use crate::tenant::Tenant;

/// The kinds of edits that can change the parents or the approvals of environments.
const MOVES: [&str; 7] = [
    "set_environment",
    "remove_environment",
    "revert",
    "revert_with_settings",
    "restore",
    "restore_part",
    "restore_with_settings",
];

/// The names of credentials, each with its secret.
pub type Credentials = Vec<(String, String)>;

/// What credentials could read at one time.
pub struct Readers {
    credentials: Credentials,
    /// The name of a credential, and a value that it has got.
    values: BTreeSet<(String, String)>,
}

impl Oracle {
    /// Whether a call applies a change that can move environments.
    pub fn can_move_environments(&self, call: &Call) -> bool {
        let edits = list(&call.request["change"]["edits"]);
        let waiting = self.ledger.change(change_of(call));
        MOVES.iter().any(|kind| match call.method.as_str() {
            "Change.Commit" => edits.iter().any(|edit| edit.get(kind).is_some()),
            "Change.Apply" => waiting.is_some_and(|it| it.kinds.iter().any(|own| own == kind)),
            _ => false,
        })
    }

    /// Observes the valid credentials that have a role, for the check of the next call.
    pub fn observe_readers(&mut self, tenant: &Tenant<'_>, mut credentials: Credentials) {
        credentials.retain(|(name, _)| {
            let known = self.people.credential(name);
            known.is_some_and(|it| self.people.is_valid(it) && !self.people.roles(it).is_empty())
        });
        self.readers = Some(Readers::observe(tenant, &self.view, credentials));
    }
}

impl Readers {
    fn observe(tenant: &Tenant<'_>, view: &View, credentials: Credentials) -> Self {
        let mut values = BTreeSet::new();
        for (name, token) in &credentials {
            for environment in view.environments.keys() {
                let request = json!({"name": format!("shop/db@{environment}")});
                if let Ok(secret) = tenant.call_as(token, "Secret.Get", &request) {
                    values.insert((name.clone(), text(&secret["value"]).to_owned()));
                }
            }
        }
        Self { credentials, values }
    }

    /// The credentials that have gained a value which an environment of production had stored before.
    pub fn gains(&self, tenant: &Tenant<'_>, [before, after]: [&View; 2]) -> Vec<Difference> {
        if before.environments == after.environments {
            return vec![];
        }
        let later = Self::observe(tenant, after, self.credentials.clone());
        let gains = later.values.difference(&self.values).filter_map(|(credential, value)| {
            let (_, owner) = before.stored.get(value)?.split_once('@')?;
            let reader = Object::Reader(credential.clone());
            PRODUCTION.contains(&owner).then(|| Difference::of_setting(owner, reader, true.into()))
        });
        gains.collect()
    }
}

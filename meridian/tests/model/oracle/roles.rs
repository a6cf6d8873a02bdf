//! What the built-in roles allow according to docs/access-control.md. Only the verbs that the properties need are known.

use serde_json::Value;

use crate::api::text;

/// The role of an emergency token, which has all verbs.
pub const EVERYTHING: &str = "everything";

/// The roles that have each verb. `stop` stands for switching a flag off.
const VERBS: &[(&str, &[&str])] = &[
    ("propose", &["root", "editor", "flag-editor", "on-call"]),
    ("write", &["root", "editor", "flag-editor", "on-call", "secret-admin"]),
    ("apply", &["root", "editor", "flag-editor", "on-call", "operator"]),
    ("approve", &["root", "approver"]),
    ("bypass", &["on-call"]),
    ("stop", &["flag-stopper"]),
    ("reveal", &["root", "secret-reader"]),
    ("destroy", &["root", "secret-admin"]),
    ("rotation.run", &["root", "secret-admin", "operator", "on-call"]),
    ("keys.shred", &["key-custodian"]),
    ("auth.write", &["root", "policy-admin", "tenant-admin"]),
    ("compliance.attest", &["root", "approver", "attester"]),
];

#[derive(Clone, Debug, Default)]
pub struct Assignment {
    /// Such as `meridian:editor`, or `meridian:editor/shop` for a team.
    pub role: String,
    /// Empty: the whole tenant.
    pub path: String,
}

impl Assignment {
    pub fn of_role(role: &str) -> Self {
        Self { role: role.into(), path: String::new() }
    }

    pub fn of_message(message: &Value) -> Self {
        Self { role: text(&message["role"]).into(), path: text(&message["scope"]["path"]).into() }
    }

    /// The role without its prefix, and the application of a team.
    fn parts(&self) -> (&str, &str) {
        let name = self.role.trim_start_matches("meridian:");
        name.split_once('/').unwrap_or((name, ""))
    }

    pub fn has(&self, verb: &str) -> bool {
        let (_, roles) = VERBS.iter().find(|(known, _)| *known == verb).unwrap();
        self.role == EVERYTHING || roles.contains(&self.parts().0)
    }

    /// Whether it applies to a path such as `environment/prod/shop/limits`.
    pub fn reaches(&self, path: &str) -> bool {
        let (role, team) = self.parts();
        covers(&self.path, path)
            && (team.is_empty() || path.split('/').any(|part| part == team))
            && (!role.starts_with("flag-") || path.ends_with("/flags"))
    }
}

/// Whether a scope contains a path.
pub fn covers(scope: &str, path: &str) -> bool {
    scope.is_empty() || format!("{path}/").starts_with(&format!("{scope}/"))
}

//! Access rules, and those who use them.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::actor::Actor;
use meridian_core::verb::{Verb, Verbs};

use super::content::Content;
use crate::day::Day;

/// What administrators do.
pub const ADMINISTRATION: Verbs = Verbs::of(&[
    Verb::PolicyWrite,
    Verb::AuthWrite,
    Verb::ClusterMember,
    Verb::ClusterMaintain,
    Verb::TenantCreate,
    Verb::TenantChange,
    Verb::AuditManage,
]);

/// What the custodians of keys do.
pub const CUSTODY: Verbs =
    Verbs::of(&[Verb::KeysRotate, Verb::KeysRewrap, Verb::KeysSlot, Verb::KeysShred]);

/// The access rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether callers must have credentials.
    pub is_enabled: bool,
    /// Whether this is not the tenant `default`, and that one lets all callers manage the cluster.
    pub is_cluster_open: bool,
    pub accepts_passwords: bool,
    /// The length that a new password needs. Without a stored policy, only the member knows it.
    pub password_chars_min: u32,
    /// The number of failed logins after which a user is locked; zero: never.
    pub lock_after: u32,
    pub lock_seconds: u64,
    pub principals: Vec<Principal>,
    /// Each person with another one of their identities.
    pub links: Vec<(Box<str>, Box<str>)>,
    /// Which reads are recorded.
    pub policy: meridian_access::policy::Policy,
    /// The allowed regions; empty: all.
    pub regions: Vec<Box<str>>,
    /// Identifies the present roles, policies, approvals and protections.
    pub fingerprint: Box<str>,
}

/// Somebody or something with roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Principal {
    /// The credential, such as `user:ann`, and the people behind it.
    pub actor: Actor,
    pub kind: PrincipalKind,
    pub powers: Powers,
    pub is_disabled: bool,
    /// For a token, the people who have seen its secret and have left.
    pub former_issuers: Vec<Box<str>>,
}

/// What roles can allow from today on, under any of their conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Powers {
    /// Everything that they allow somewhere.
    pub verbs: Verbs,
    /// The part that they allow on the cluster.
    pub on_cluster: Verbs,
    /// The part that has no end.
    pub lasting: Verbs,
    /// The tagged environments whose documents or secrets they can change.
    pub changes: BTreeSet<Box<str>>,
    /// Whether these are the roles of the user `root`, which can be neither limited nor disabled.
    pub is_root: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrincipalKind {
    #[default]
    User,
    /// A user without a password.
    PasswordlessUser,
    Token,
    Certificate,
    Jwt,
    Group,
}

/// What audit records say about their callers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Callers {
    /// Records of the period in which somebody has changed their own roles.
    pub own_grants: Vec<AuditedAct>,
    /// The last record of the period in which a caller without credentials has assigned a role.
    pub anonymous_grant: Option<u64>,
    /// The last record of the period in which authentication was disabled.
    pub disabled: Option<AuditedAct>,
    /// The last record of the period that has ended a state of the roles before it was certainly evaluated.
    pub brief_rules: Option<AuditedAct>,
    /// The same for the policy.
    pub brief_policy: Option<AuditedAct>,
    /// For each user, the records in which others have set the password, oldest first.
    pub password_setters: BTreeMap<Box<str>, Vec<AuditedAct>>,
    /// The credentials that were created or used with success.
    pub activity: BTreeMap<Box<str>, Activity>,
    /// The number of administrative actions of the period, by the way in which their callers had signed in.
    pub administration: BTreeMap<&'static str, u64>,
    /// For each user, the length that the policy demanded of the present password; none if there was no policy yet.
    pub passwords: BTreeMap<Box<str>, Option<u32>>,
    /// What the callers have written into reasons and the names of keys.
    pub content: Content,
}

/// An audit record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditedAct {
    pub number: u64,
    pub at_ms: u64,
    pub actor: Box<str>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    pub last: Day,
    /// The number of addresses in the period.
    pub addresses: usize,
    /// The groups that a JWT had in the period, such as `group:idp|admins`.
    pub groups: BTreeSet<Box<str>>,
}

impl Access {
    /// Those who can sign in.
    pub fn enabled(&self) -> impl Iterator<Item = &Principal> {
        self.principals.iter().filter(|one| !one.is_disabled)
    }

    /// Everybody who can use a credential with such powers, in order.
    pub fn people(&self, is_wanted: impl Fn(&Powers) -> bool) -> BTreeSet<&str> {
        let wanted = self.enabled().filter(|one| is_wanted(&one.powers));
        wanted.flat_map(|one| one.actor.people()).collect()
    }
}

impl Principal {
    /// With its kind: `user:ann`.
    pub fn name(&self) -> &str {
        &self.actor.credential
    }
}

impl Powers {
    /// Adds those of another credential of the same person.
    pub fn add(&mut self, other: &Self) {
        self.verbs = self.verbs.union(other.verbs);
        self.on_cluster = self.on_cluster.union(other.on_cluster);
        self.lasting = self.lasting.union(other.lasting);
        self.changes.extend(other.changes.iter().cloned());
        self.is_root |= other.is_root;
    }
}

//! All changes of a tenant's access rules, as a closed enum, and the parts of answers about them.
//!
//! Everything that needs time, randomness or secrets (password hashes, token digests, random ids, the current time) is
//! passed in as data.

use meridian_core::key::KeyRange;
use meridian_core::verb::{Verb, Verbs};

use crate::departure::Departure;
use crate::grant::{Conditions, Effect, Grant, Network, Permission};
use crate::identity::{Identity, Subject};
use crate::issuer_rules::RulesByIssuer;
use crate::key::SecretKey;
use crate::policy::Policy;
use crate::public::Public;
use crate::role::{Assignment, Role};
use crate::scope::Scope;
use crate::shares::BreakGlassShares;
use crate::sign_in::{ConfirmedLogin, SignInId};
use crate::token::Token;
use crate::trust::Trust;
use crate::user::User;

/// A change of a tenant's access rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessChange {
    /// Add a role without grants.
    RoleAdd { name: Box<str> },
    /// Delete a role and remove it from everybody who has it.
    RoleDelete { name: Box<str> },
    /// Set the roles that a role inherits from.
    RoleParents {
        name: Box<str>,
        /// The complete list.
        parents: Vec<Box<str>>,
    },
    /// Create a role, or replace the parents and grants of an existing one. Unchanged grants keep their numbers.
    RolePut {
        name: Box<str>,
        /// The roles it inherits from.
        parents: Vec<Box<str>>,
        grants: Vec<GrantSpec>,
    },
    /// Add a grant to a role.
    Grant { role: Box<str>, granted: GrantSpec },
    /// Remove a grant from a role.
    Revoke { role: Box<str>, number: u32 },
    /// Add a permission as in etcd: if the role has a permission on the same range, its kind is replaced.
    PermissionGrant {
        role: Box<str>,
        /// The permission; optional in etcd's protocol.
        permission: Option<Permission>,
    },
    /// Remove a permission as in etcd, by its range.
    PermissionRevoke {
        role: Box<str>,
        /// The range, exactly as granted.
        range: KeyRange,
    },
    /// Add a user.
    UserAdd {
        name: Box<str>,
        /// The hash of the password; `None` disables password login.
        password: Option<Box<str>>,
    },
    /// Delete a user, and revoke their tokens.
    UserDelete { name: Box<str> },
    /// Change a user's password. Sessions that were opened with the old password end.
    UserPassword {
        name: Box<str>,
        /// The hash of the new password; `None` disables password login.
        password: Option<Box<str>>,
    },
    /// Change the caller's own password. The receiving member has verified the old one.
    OwnPassword {
        password: Box<str>,
        /// The [`crate::user::User::generation`] at which the old password was verified.
        generation: u64,
    },
    /// Disable or enable a person with all their identities. Their sessions end.
    UserDisable { name: Box<str>, disabled: bool },
    /// Declare that an identity belongs to a person.
    IdentityLink { person: Box<str>, identity: Box<str> },
    /// Request that an identity is removed from a person, or confirm the request of another administrator.
    IdentityUnlink { person: Box<str>, identity: Box<str> },
    /// Assign a role to a subject, optionally limited to a scope and a period of time.
    Assign { subject: Subject, assignment: Assignment },
    /// Remove a role from a subject.
    Unassign {
        subject: Subject,
        /// The name of the role.
        role: Box<str>,
        /// The scope of the assignment to remove; `None` removes all assignments of the role.
        scope: Option<Scope>,
    },
    /// Issue a token.
    TokenIssue(Token),
    /// Let a token have permissions that its issuer does not have.
    TokenConfirm {
        /// The token's public id.
        id: Box<str>,
    },
    /// Revoke a token.
    TokenRevoke {
        /// The token's public id.
        id: Box<str>,
    },
    /// End a sign-in of a browser with everything that was opened with it.
    SignInEnd {
        id: SignInId,
        /// The name of its holder in audit records.
        holder: Box<str>,
        now_ms: u64,
    },
    /// Confirm the login of the command line that shows this code.
    LoginConfirm { code: Box<str>, login: ConfirmedLogin },
    /// Store a secret key with which members sign or hash credentials, unless a key of this name exists.
    KeyCreate {
        /// The purpose of the key; see [`crate::key`].
        name: &'static str,
        key: SecretKey,
    },
    /// Enable authentication.
    Enable,
    /// Disable authentication.
    Disable,
    /// Set the security policy.
    PolicySet(Policy),
    /// Set whether administrators need a second person; see [`crate::policy::SecondPerson`].
    SecondPersonSet { is_required: bool },
    /// Set whether grants on an environment cover its children.
    ChildEnvironmentsSet { are_included: bool },
    /// Set the trusted issuers and domains. Issuers that stay keep the rules for their claims.
    TrustSet(Trust),
    /// The same, with new rules for some issuers.
    TrustWithRulesSet(Trust, RulesByIssuer),
    /// Create the first administrator of a tenant without rules, and enable authentication.
    Bootstrap {
        /// The subject that gets the role `root`.
        administrator: Option<Subject>,
        /// A token with the same permissions.
        token: Option<Token>,
    },
    /// Store the data that verifies break-glass shares. Planning sets its generation.
    SharesSet(BreakGlassShares),
}

/// The content of a grant that has no number yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantSpec {
    pub effect: Effect,
    /// At least one verb.
    pub verbs: Verbs,
    pub scope: Scope,
    pub conditions: Conditions,
}

impl GrantSpec {
    pub fn into_grant(self, number: u32) -> Grant {
        Grant {
            number,
            effect: self.effect,
            verbs: self.verbs,
            scope: self.scope,
            conditions: self.conditions,
        }
    }
}

impl From<Grant> for GrantSpec {
    fn from(grant: Grant) -> Self {
        Self {
            effect: grant.effect,
            verbs: grant.verbs,
            scope: grant.scope,
            conditions: grant.conditions,
        }
    }
}

/// The identity and the roles of the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallerInfo {
    /// `None` while authentication is off, and for the cluster itself.
    pub identity: Option<Identity>,
    /// The assigned roles, each with the subject that it is assigned to.
    pub roles: Vec<(Subject, Assignment)>,
    /// When the caller's permissions next change because of time, in milliseconds since 1970-01-01T00:00:00Z; `None`:
    /// they change only with the rules.
    pub until_ms: Option<u64>,
}

/// An access decision with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    pub allowed: bool,
    /// Whether permissions are checked at all, that is, whether authentication is on.
    pub enforced: bool,
    /// The decision as text, with the grant that decided it or the permission that is missing.
    pub why: String,
    /// The grant that allows or denies it, with its role.
    pub grant: Option<(Box<str>, Grant)>,
    /// The assignment through which the identity has the role.
    pub through: Option<(Subject, Assignment)>,
}

/// The subjects who may do something.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HolderList {
    /// Users first, at most [`meridian_core::limits::HOLDERS_MAX`].
    pub holders: Vec<Holder>,
    /// The number of all of them.
    pub count: usize,
    /// Whether every caller may do everything, because authentication is disabled.
    pub everybody: bool,
}

/// A subject who may do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    pub subject: Subject,
    /// The person or program to which a token was issued.
    pub issued_to: Option<Box<str>>,
    /// The verbs that the subject has, each with the role that contains it. The role is absent if the caller may not read the
    /// rules.
    pub verbs: Vec<(Verb, Option<Box<str>>)>,
}

/// The effect of a change of the rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// The subjects with other roles or other grants, at most [`meridian_core::limits::PREVIEW_SUBJECTS_MAX`].
    pub subjects: Vec<RightsChange>,
    /// The number of all these subjects.
    pub subjects_count: usize,
    /// Set if the change disables or deletes a person.
    pub departure: Option<Departure>,
    /// The texts of the hints. Members of earlier versions send only these.
    pub warnings: Vec<String>,
    /// What the grants do not show.
    pub hints: Vec<AccessHint>,
}

/// Something that the author of a change of the rules may not expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessHint {
    /// One of the constants of this type, or a kind of a later version.
    pub kind: Box<str>,
    pub text: String,
}

impl AccessHint {
    /// A role for the secrets of a child also opens those of its protected parent.
    pub const INHERITED_SECRETS: &str = "inherited-secrets";
    /// A role is assigned to a certificate or a JWT that the tenant does not accept.
    pub const UNTRUSTED_SUBJECT: &str = "untrusted-subject";
}

/// What a subject gains and loses. Both lists are empty if its other roles give it the same permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RightsChange {
    pub subject: Subject,
    /// At most [`meridian_core::limits::PREVIEW_GRANTS_MAX`].
    pub gained: Vec<HeldGrant>,
    /// The number of all gained grants.
    pub gained_count: usize,
    /// At most [`meridian_core::limits::PREVIEW_GRANTS_MAX`].
    pub lost: Vec<HeldGrant>,
    /// The number of all lost grants.
    pub lost_count: usize,
}

/// A grant as a subject has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldGrant {
    /// The role that contains the grant: the assigned one, or one that it inherits from.
    pub role: Box<str>,
    pub grant: Grant,
    /// The assigned role with its limits.
    pub assignment: Assignment,
}

/// A user without the password hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserInfo {
    pub name: Box<str>,
    /// Whether the user can log in with a password.
    pub has_password: bool,
    pub disabled: bool,
    pub roles: Vec<Assignment>,
}

impl From<User> for UserInfo {
    fn from(user: User) -> Self {
        Self {
            name: user.name,
            has_password: user.password.is_some(),
            disabled: user.disabled,
            roles: user.roles,
        }
    }
}

/// A token without its digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenInfo {
    /// The public id.
    pub id: Box<str>,
    /// The person or program that it was issued to.
    pub holder: Box<str>,
    pub roles: Vec<Assignment>,
    /// The time of issue, in milliseconds since 1970-01-01T00:00:00Z.
    pub issued_ms: u64,
    /// The end of its validity, in milliseconds since 1970-01-01T00:00:00Z.
    pub expires_ms: u64,
    /// The networks from which it may be used; empty is any address.
    pub networks: Vec<Network>,
    /// The name of the client certificate with which it may be used; `None`: no certificate is needed.
    pub bound_to: Option<Box<str>>,
    /// The holder with its kind, such as `user:ann` or `program:ci`. Empty for tokens of earlier versions.
    pub person: Box<str>,
    /// The other people who have seen its secret.
    pub issued_by: Vec<Box<str>>,
    /// Whether it has only permissions of its issuer, until a second person confirms it.
    pub is_unconfirmed: bool,
    /// Set if the token may be published.
    pub public: Option<Public>,
}

impl From<Token> for TokenInfo {
    fn from(token: Token) -> Self {
        let is_unconfirmed = token.limit().is_some_and(|limit| limit.is_unconfirmed);
        let origin = token.origin.map(|origin| (origin.person, origin.issuers));
        let (person, issued_by) = origin.unwrap_or_default();
        Self {
            person,
            issued_by,
            is_unconfirmed,
            id: token.id,
            holder: token.holder,
            roles: token.roles,
            issued_ms: token.issued_ms,
            expires_ms: token.expires_ms,
            networks: token.networks,
            bound_to: token.bound_to,
            public: token.public,
        }
    }
}

impl Role {
    /// The permissions that etcd's clients see. The role `root` is shown as one permission on all keys.
    pub fn permissions(&self) -> Vec<Permission> {
        if *self.name == *crate::role::ROOT {
            return vec![Permission {
                kind: crate::grant::PermissionKind::ReadWrite,
                range: KeyRange::all(),
            }];
        }
        let mut seen: Vec<Permission> =
            self.grants.iter().filter_map(Grant::as_permission).collect();
        seen.sort_by(|a, b| a.range.start.cmp(&b.range.start));
        seen
    }
}

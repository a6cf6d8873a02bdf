//! The reads of the access rules. [`crate::answer`] defines their permissions and answers them.

use bytes::Bytes;
use meridian_core::requirement::Target;
use meridian_core::verb::Verb;

use crate::change::AccessChange;
use crate::grant::AccessContext;
use crate::identity::{Identity, Subject};
use crate::policy::AuthState;

/// Whether authentication is on.
#[derive(Clone, Copy, Debug)]
pub struct Status;

/// The answer to [`Status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthStatus {
    pub state: AuthState,
    pub rules_revision: u64,
}

/// The names of all users, ascending.
#[derive(Clone, Copy, Debug)]
pub struct Users;

/// The roles of a user.
#[derive(Clone, Debug)]
pub struct User(pub Box<str>);

/// The names of all roles, ascending.
#[derive(Clone, Copy, Debug)]
pub struct Roles;

/// A role with its grants.
#[derive(Clone, Debug)]
pub struct Role(pub Box<str>);

/// The roles of a subject.
#[derive(Clone, Debug)]
pub struct Binding(pub Subject);

/// All tokens without their digests, ordered by id.
#[derive(Clone, Copy, Debug)]
pub struct Tokens;

/// The security policy.
#[derive(Clone, Copy, Debug)]
pub struct Policy;

/// Whether administrators need a second person.
#[derive(Clone, Copy, Debug)]
pub struct SecondPerson;

/// Whether grants on an environment cover its children.
#[derive(Clone, Copy, Debug)]
pub struct ChildEnvironments;

/// The trusted issuers and domains.
#[derive(Clone, Copy, Debug)]
pub struct Trust;

/// The same with the rules for the claims of the issuers.
#[derive(Clone, Copy, Debug)]
pub struct TrustWithRules;

/// A page of the roles with their grants, built-in roles first.
#[derive(Clone, Debug)]
pub struct RolePage(pub PageStart);

/// A page of the users.
#[derive(Clone, Debug)]
pub struct UserPage(pub PageStart);

/// The person with a name, an address or an identity.
#[derive(Clone, Debug)]
pub struct Person(pub Box<str>);

/// A page of the table of people. It can be empty although more pages follow.
#[derive(Clone, Debug)]
pub struct PersonPage(pub PageStart);

/// A page of the roles of certificates, JWT subjects and groups.
#[derive(Clone, Debug)]
pub struct BindingPage(pub PageStart);

/// A page of the tokens without their digests.
#[derive(Clone, Debug)]
pub struct TokenPage(pub PageStart);

/// The start and the length of a page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageStart {
    /// Return entries after this key, which is [`Page::next`] of the previous page; empty starts at the beginning.
    pub after: Bytes,
    /// The maximum number of entries, at most [`meridian_core::limits::ACCESS_PAGE_MAX`], which is also the meaning of
    /// zero.
    pub limit: usize,
    /// Return only entries whose name contains this text, in lower or upper case; for tokens, the name of the holder.
    pub text: Box<str>,
}

/// A page of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    pub rows: Vec<T>,
    /// The value of `after` for the next page; empty if this is the last page.
    pub next: Bytes,
}

/// The identity and the roles of the caller.
#[derive(Clone, Copy, Debug)]
pub struct WhoAmI;

/// Whether an identity may do something, with an explanation.
#[derive(Clone, Debug)]
pub struct Explain {
    pub identity: Identity,
    pub verb: Verb,
    pub on: Target,
    /// Whether the permission on a part of a range of keys is sufficient.
    pub somewhere: bool,
    /// The time and the client address to assume.
    pub at: AccessContext,
}

/// Several questions, answered at one revision.
#[derive(Clone, Debug)]
pub struct ExplainAll(pub Vec<Explain>);

/// Who may do something: the subjects with at least one of several verbs on a target.
#[derive(Clone, Debug)]
pub struct Holders {
    pub verbs: Vec<Verb>,
    pub on: Target,
    /// Further targets on which the verb `reveal` gives the same secrets.
    pub revealed_at: Vec<Target>,
    /// The time and the client address to assume.
    pub at: AccessContext,
}

/// Who gains and who loses permissions through a change.
#[derive(Clone, Debug)]
pub struct PreviewChange(pub AccessChange);

/// The hints that the preview of a change has, as far as the caller may read the rules.
#[derive(Clone, Debug)]
pub struct Hints(pub AccessChange);

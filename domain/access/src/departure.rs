//! What disabling or deleting a person means beyond their own roles: which tokens stop, and which credentials outlast them.

use crate::known_identity::KnownIdentity;

/// The consequences of disabling or deleting a person.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Departure {
    /// The valid tokens that the person holds or has issued, at most [`meridian_core::limits::ACCESS_PAGE_MAX`].
    pub tokens: Vec<TokenFate>,
    /// The number of all of them.
    pub tokens_count: usize,
    /// The linked identities that keep working.
    pub remaining: Vec<KnownIdentity>,
    /// The identities that may be the person's, are not linked, and keep working.
    pub probable: Vec<KnownIdentity>,
    /// Whether no user, binding, token or earlier caller matches the name.
    pub is_unknown: bool,
    /// What happens to each piece of work that the cluster does for the person, as a sentence.
    pub work: Vec<String>,
}

/// What happens to one token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenFate {
    pub id: Box<str>,
    /// With its kind, such as `program:shop`.
    pub holder: Box<str>,
    pub fate: Fate,
}

/// What happens to a token when a person behind it leaves. The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It has only permissions of its issuer, and so none afterwards.
    Stops,
    /// It loses some permissions, and keeps others.
    Narrows,
    /// It keeps working, and the person has seen its secret.
    Continues,
    /// It ends with its holder.
    Ends,
}

impl Fate {
    pub const ALL: [Self; 4] = [Self::Stops, Self::Narrows, Self::Continues, Self::Ends];

    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stops => "stops",
            Self::Narrows => "narrows",
            Self::Continues => "continues",
            Self::Ends => "ends",
        }
    }
}

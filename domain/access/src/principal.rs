//! Principals: the callers of requests.
//!
//! ```text
//!   bytes on a socket --authenticate--> Identity --rules at revision r--> CompiledRights     on the receiving member
//!                                           '------------- Caller -----------------'
//! ```
//!
//! An identity belongs to one tenant. The credentials determine the tenant, never the request. Permissions are compiled
//! from the rules of one rules revision; a caller whose permissions are older than the view is rejected.

use std::borrow::Cow;
use std::sync::Arc;

use meridian_core::level;
use meridian_core::view::View;

use crate::compile::CompiledRights;
use crate::identity::{Identity, IdentityKind};
use crate::role::ROOT;

/// The sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Principal {
    /// A caller without credentials. May do everything while authentication is off, and almost nothing once it is on.
    #[default]
    Anonymous,
    /// The cluster itself: lease expiry, automatic compaction. May do a small, fixed set of operations.
    System,
    /// An authenticated caller.
    Caller(Arc<Caller>),
}

/// An authenticated caller with compiled permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub identity: Arc<Identity>,
    /// The permissions at one rules revision.
    pub rights: Arc<CompiledRights>,
}

impl Caller {
    /// Whether the caller is exempt from the rules against obtaining permissions alone.
    pub fn is_root(&self) -> bool {
        self.identity.kind == IdentityKind::BreakGlass || self.rights.has_role(ROOT)
    }
}

impl Principal {
    /// The text with which records name the caller: the credential, and the people behind it ([`meridian_core::actor`]).
    pub fn recorded_name(&self, view: &dyn View) -> Cow<'_, str> {
        match self {
            Self::Caller(caller)
                if matches!(caller.identity.kind, IdentityKind::Token | IdentityKind::Jwt)
                    && view.cluster().level() >= level::PERSONS =>
            {
                caller.rights.person().to_string().into()
            }
            _ => self.name().into(),
        }
    }

    /// The credential, such as `user:ann` or `token:ID`.
    pub fn name(&self) -> &str {
        match self {
            Self::Anonymous => "anonymous",
            Self::System => "system",
            Self::Caller(caller) => caller.rights.actor(),
        }
    }

    /// The caller, if it is authenticated.
    pub fn caller(&self) -> Option<&Caller> {
        match self {
            Self::Anonymous | Self::System => None,
            Self::Caller(caller) => Some(caller),
        }
    }

    /// The identity of an authenticated caller.
    pub fn identity(&self) -> Option<&Identity> {
        match self {
            Self::Anonymous | Self::System => None,
            Self::Caller(caller) => Some(&caller.identity),
        }
    }
}

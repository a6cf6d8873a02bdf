//! Principals: the callers of requests.
//!
//! ```text
//!   bytes on a socket --authenticate--> Identity --rules at revision r--> CompiledRights     on the receiving member
//!                                           '------------- Caller -----------------'
//! ```
//!
//! An identity belongs to one tenant. The credentials determine the tenant, never the request. Permissions are compiled
//! from the rules of one rules revision; a caller whose permissions are older than the view is rejected.

use std::sync::Arc;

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
    /// The name that is recorded in proposals.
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

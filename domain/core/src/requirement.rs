//! Requirements: the permissions that a request needs.

use smallvec::SmallVec;

use crate::key::{KeyRange, Space};
use crate::kv::LeaseId;
use crate::verb::Verb;

/// A required permission: a verb and the target on which it must be granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    pub verb: Verb,
    pub target: Target,
}

/// The target on which a verb must be granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The whole range of keys.
    Keys { space: Space, range: KeyRange },
    /// At least one key of the space.
    AnyKey { space: Space },
    /// Every key that is attached to the lease. If there are none, at least one key of the space `raw`.
    LeaseKeys { lease: LeaseId },
    /// The tenant as a whole.
    Tenant,
    /// The cluster as a whole.
    Cluster,
    /// Everything of the tenant, without a deny grant on any part.
    Everything,
    /// No grant is needed; the caller must be authenticated.
    Authenticated,
    /// No grant is sufficient: only the cluster itself may do this.
    SystemOnly,
}

/// The requirements of one request. Most requests have one or two.
pub type Requirements = SmallVec<Requirement, 4>;

/// Stands for a key that the caller of a denied request may not see.
pub const HIDDEN_KEY: &[u8] = b"(hidden)";

impl Requirement {
    /// Whether it is about configuration whose path the caller may not see.
    pub fn is_hidden(&self) -> bool {
        matches!(&self.target, Target::Keys { space, range } if *space == Space::CONFIG && range.start == HIDDEN_KEY)
    }

    pub const fn new(verb: Verb, target: Target) -> Self {
        Self { verb, target }
    }
}

/// The requirements of a request that needs one permission on the cluster.
pub fn on_cluster(verb: Verb) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, Target::Cluster)])
}

/// The requirements of a request that only the cluster itself may send.
pub fn system_only(verb: Verb) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, Target::SystemOnly)])
}

impl std::fmt::Display for Requirement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let verb = self.verb;
        match &self.target {
            Target::Keys { space, range } => {
                write!(f, "{verb} on {space}:{}", keys_text(*space, range))
            }
            Target::AnyKey { space } => write!(f, "{verb} on some key of {space}"),
            Target::LeaseKeys { lease } => write!(f, "{verb} on every key of lease {lease:x}"),
            Target::Tenant => write!(f, "{verb}"),
            Target::Cluster => write!(f, "{verb} on the cluster"),
            Target::Everything => write!(f, "{verb} on everything"),
            Target::Authenticated => f.write_str("authentication"),
            Target::SystemOnly => f.write_str("the cluster itself"),
        }
    }
}

/// A range for people: its path if it has one.
pub(crate) fn keys_text(space: Space, range: &KeyRange) -> String {
    path_of(space, range).map_or_else(|| range.to_string(), |path| path.escape_ascii().to_string())
}

/// The path of a range in the configuration that contains everything below this path. Grants are written in the same way.
fn path_of(space: Space, range: &KeyRange) -> Option<&[u8]> {
    let path = range.start.strip_suffix(b"/")?;
    let is_path = space == Space::CONFIG && *range == KeyRange::prefix(range.start.clone());
    is_path.then_some(path)
}

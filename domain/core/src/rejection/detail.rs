//! Details: the parts of a rejection that programs use, as fields beside its text.
//!
//! The text is for people and can be reworded. The names and meanings of details are as stable as the code.

use super::Rejection;
use crate::requirement::Target;

/// The name of a field. A rejection can have several values for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The name of the object that does not exist.
    Name,
    /// The name of the schema that is invalid.
    Schema,
    /// Each layer that the text names as the origin of a value, in the order of the text.
    Layer,
    /// A JSON pointer: one for each layer, or one into the schema.
    Path,
    /// The verb that the caller lacks.
    Permission,
    /// `cluster` if the permission is needed on the cluster.
    Scope,
    /// The name of the limit that a change exceeds as a whole, such as `change.edits`.
    Limit,
}

impl Detail {
    pub const ALL: [Self; 7] = [
        Self::Name,
        Self::Schema,
        Self::Layer,
        Self::Path,
        Self::Permission,
        Self::Scope,
        Self::Limit,
    ];

    /// The key in the metadata of a response. It is binary, because names and paths can have any character.
    pub fn key(self) -> &'static str {
        match self {
            Self::Name => "meridian-name-bin",
            Self::Schema => "meridian-schema-bin",
            Self::Layer => "meridian-layer-bin",
            Self::Path => "meridian-path-bin",
            Self::Permission => "meridian-permission-bin",
            Self::Scope => "meridian-scope-bin",
            Self::Limit => "meridian-limit-bin",
        }
    }
}

impl Rejection {
    /// The details. They contain nothing that the text and the hint do not show.
    pub fn details(&self) -> Vec<(Detail, String)> {
        match self {
            Self::Feature(rejection) => rejection.details(),
            Self::Forbidden { needs } => {
                let permission = (Detail::Permission, needs.verb.to_string());
                match needs.target {
                    Target::Authenticated | Target::SystemOnly => vec![],
                    Target::Cluster => vec![permission, (Detail::Scope, "cluster".into())],
                    _ => vec![permission],
                }
            }
            _ => vec![],
        }
    }
}

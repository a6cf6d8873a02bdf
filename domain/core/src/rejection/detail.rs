//! Details: the parts of a rejection that programs use, as fields beside its text.
//!
//! The text is for people and can be reworded. The names and meanings of details are as stable as the code.

use super::Rejection;
use crate::requirement::{Target, keys_text};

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
    /// The space of keys, such as `config`, in which the permission is needed.
    Space,
    /// The path or the range in that space; absent if any key would be sufficient.
    Keys,
    /// The line of a syntax error, from 1.
    Line,
    /// Its column in characters, from 1.
    Column,
    /// The name of the limit that a change exceeds as a whole, such as `change.edits`.
    Limit,
}

impl Detail {
    pub const ALL: [Self; 11] = [
        Self::Name,
        Self::Schema,
        Self::Layer,
        Self::Path,
        Self::Permission,
        Self::Scope,
        Self::Space,
        Self::Keys,
        Self::Line,
        Self::Column,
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
            Self::Space => "meridian-space-bin",
            Self::Keys => "meridian-keys-bin",
            Self::Line => "meridian-line-bin",
            Self::Column => "meridian-column-bin",
            Self::Limit => "meridian-limit-bin",
        }
    }

    /// The name in the body of an HTTP response.
    pub fn name(self) -> &'static str {
        self.key().trim_start_matches("meridian-").trim_end_matches("-bin")
    }
}

impl Rejection {
    /// The details. They contain nothing that the text and the hint do not show.
    pub fn details(&self) -> Vec<(Detail, String)> {
        match self {
            Self::Feature(rejection) => rejection.details(),
            Self::Forbidden { needs } => {
                let permission = (Detail::Permission, needs.verb.to_string());
                match &needs.target {
                    Target::Authenticated | Target::SystemOnly => vec![],
                    Target::Cluster => vec![permission, (Detail::Scope, "cluster".into())],
                    Target::AnyKey { space } => {
                        vec![permission, (Detail::Space, space.to_string())]
                    }
                    Target::Keys { space, range } => vec![
                        permission,
                        (Detail::Space, space.to_string()),
                        (Detail::Keys, keys_text(*space, range)),
                    ],
                    _ => vec![permission],
                }
            }
            _ => vec![],
        }
    }
}

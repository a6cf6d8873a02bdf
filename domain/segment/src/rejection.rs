//! Why a request about stored keys is rejected.

use meridian_core::rejection::{Basis, Category, CauseOf, FeatureRejection};
use meridian_flags::StoredKeys;
use meridian_flags::hashed_keys::KeysError;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SegmentRejection {
    #[error("meridian: {what}")]
    Invalid { what: String },
    #[error("meridian: {0}")]
    Keys(#[from] KeysError),
    #[error("meridian: the stored keys do not exist, or not any more: {0}")]
    NotFound(StoredKeys),
    /// Some chunks were removed during the upload, because no set had them yet.
    #[error("meridian: a part of the keys is missing")]
    Incomplete,
    #[error("meridian: a tenant can have at most {limit} sets of stored keys")]
    TooMany { limit: usize },
}

impl<E> CauseOf<E> for SegmentRejection {}

impl FeatureRejection for SegmentRejection {
    fn code(&self) -> &'static str {
        match self {
            Self::Invalid { .. } => "SEGMENT_INVALID",
            Self::Keys(KeysError::TooMany { .. }) => "SEGMENT_TOO_MANY_KEYS",
            Self::Keys(KeysError::Uneven) => "SEGMENT_INVALID_HASHES",
            Self::NotFound(_) => "SEGMENT_KEYS_NOT_FOUND",
            Self::Incomplete => "SEGMENT_INCOMPLETE",
            Self::TooMany { .. } => "SEGMENT_TOO_MANY_SETS",
        }
    }

    fn basis(&self) -> Basis {
        match self {
            Self::Invalid { .. } | Self::Keys(_) => Basis::Request,
            Self::NotFound(_) | Self::Incomplete | Self::TooMany { .. } => Basis::State,
        }
    }

    fn category(&self) -> Category {
        match self {
            Self::Invalid { .. } | Self::Keys(KeysError::Uneven) => Category::Invalid,
            Self::Keys(KeysError::TooMany { .. }) | Self::TooMany { .. } => Category::LimitReached,
            Self::NotFound(_) => Category::NotFound,
            Self::Incomplete => Category::Conflict,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Invalid { .. } => return None,
            Self::Keys(KeysError::TooMany { .. }) => {
                "use an attribute of the context instead of a list for so many users"
            }
            Self::Keys(KeysError::Uneven) => {
                "use SipHash-2-4 with the salt of the set, or send the keys themselves"
            }
            Self::NotFound(_) => "store them again with `meridian flag segment import`",
            Self::Incomplete => "repeat the request",
            Self::TooMany { .. } => {
                "add many keys at once instead of one after the other. Replaced sets are removed after some minutes"
            }
        };
        Some(hint.into())
    }
}

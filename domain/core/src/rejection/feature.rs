//! Rejections of features: each feature defines its own type, which is part of [`Rejection`] as
//! [`Rejection::Feature`].

use std::error::Error;
use std::sync::Arc;

use super::{Basis, Detail, Rejection};

/// A rejection that a feature defines. `Display` is the short text. Like every rejection it is deterministic and safe to
/// show.
pub trait FeatureRejection: Error + Send + Sync + 'static {
    /// The stable code, the same in every API.
    fn code(&self) -> &'static str;

    /// What the rejection depends on; see [`Rejection::basis`].
    fn basis(&self) -> Basis;

    /// The kind of error, which determines the status in every protocol.
    fn category(&self) -> Category;

    /// The kind of object that does not exist, such as `document`, if several kinds have the same code. Programs decide by
    /// it, so it is as stable as the code.
    fn missing(&self) -> Option<&'static str> {
        None
    }

    /// The parts of the text that programs use, as fields.
    fn details(&self) -> Vec<(Detail, String)> {
        vec![]
    }

    /// The next step for the caller, if the text does not contain it.
    fn hint(&self) -> Option<String>;
}

/// The kinds of errors. The server converts them to the status codes of its protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Category {
    /// The request is not valid.
    Invalid,
    /// The caller may not do this.
    Denied,
    NotFound,
    AlreadyExists,
    /// The present state does not allow the request. It may succeed in another state.
    Precondition,
    /// The object has changed since the caller read it.
    Conflict,
    /// The requested revision is not available.
    OutOfRange,
    /// A limit is reached.
    LimitReached,
    /// Stored data cannot be read.
    Unreadable,
}

/// Rejections of features are equal if callers cannot distinguish them.
impl PartialEq for dyn FeatureRejection {
    fn eq(&self, other: &Self) -> bool {
        self.code() == other.code()
            && self.basis() == other.basis()
            && self.category() == other.category()
            && self.to_string() == other.to_string()
    }
}

impl Eq for dyn FeatureRejection {}

impl<R: FeatureRejection> From<R> for Rejection {
    fn from(rejection: R) -> Self {
        Self::Feature(Arc::new(rejection))
    }
}

impl Rejection {
    /// Returns the rejection of a feature, if it has this type.
    pub fn feature<R: FeatureRejection>(&self) -> Option<&R> {
        let Self::Feature(rejection) = self else {
            return None;
        };
        let rejection: &(dyn Error + 'static) = &**rejection;
        rejection.downcast_ref()
    }
}

/// Lets an error type `E` of a higher layer convert the rejections of all features, without a list of them.
///
/// `impl<R: FeatureRejection> From<R> for E` could overlap with the conversions of errors from other crates. With `E` as a
/// parameter of the trait, the compiler knows that it does not. [`rejections!`](crate::rejections) implements it.
pub trait CauseOf<E>: Into<super::Rejection> {}

//! One declaration for each rejection of a feature: its text, category, stable code and hint.
//!
//! ```
//! meridian_core::rejections! {
//!     /// Why a request about locks is rejected.
//!     pub enum LockRejection {
//!         #[error("meridian: the lock {name} does not exist")]
//!         NotFound { name: String } => NotFound "LOCK_NOT_FOUND",
//!             "create it with `meridian lock {name}`";
//!         #[error("meridian: the name is empty")]
//!         NoName => Invalid "LOCK_INVALID";
//!     }
//! }
//! use meridian_core::rejection::{Basis, FeatureRejection as _};
//!
//! let missing = LockRejection::NotFound { name: "deploy".into() };
//! assert_eq!(missing.hint().as_deref(), Some("create it with `meridian lock deploy`"));
//! assert_eq!((missing.basis(), LockRejection::NoName.basis()), (Basis::State, Basis::Request));
//! ```
//!
//! An invalid request is invalid in every state, and all other rejections depend on the state, unless a
//! [basis](super::Basis) follows the category. A hint that is not a text is an expression in parentheses, with the fields
//! as references. A field in parentheses instead of the code has both the code and the basis. Other methods of
//! [`FeatureRejection`](super::FeatureRejection) can follow the enum.

/// Declares the rejections of a feature; see the [module](self).
#[macro_export]
macro_rules! rejections {
    (
        $(#[$enum_attribute:meta])*
        pub enum $name:ident {$(
            $(#[$attribute:meta])*
            $variant:ident $({ $($(#[$field_attribute:meta])* $field:ident: $type:ty),+ $(,)? })?
                => $category:ident $($basis:ident)? $($code:literal)? $(($inner:ident))? $(, $hint:tt)?;
        )+}
        $($method:tt)*
    ) => {
        $(#[$enum_attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum $name {$(
            $(#[$attribute])*
            $variant $({ $($(#[$field_attribute])* $field: $type),+ })?,
        )+}

        impl<E> $crate::rejection::CauseOf<E> for $name {}

        impl $crate::rejection::FeatureRejection for $name {
            fn code(&self) -> &'static str {
                match self {
                    $(Self::$variant { $($inner,)? .. } => $crate::rejections!(@code $($code)? $($inner)?),)+
                }
            }

            fn basis(&self) -> $crate::rejection::Basis {
                match self {
                    $(Self::$variant { $($inner,)? .. } => {
                        $crate::rejections!(@basis $category $($basis)? $(($inner))?)
                    })+
                }
            }

            fn category(&self) -> $crate::rejection::Category {
                match self {
                    $(Self::$variant { .. } => $crate::rejection::Category::$category,)+
                }
            }

            #[allow(unused_variables, reason = "most hints do not need all fields")]
            fn hint(&self) -> Option<String> {
                match self {
                    $(Self::$variant $({ $($field),+ })? => $crate::rejections!(@hint $($hint)?),)+
                }
            }

            $($method)*
        }
    };
    (@code $code:literal) => { $code };
    (@code $inner:ident) => { $inner.code() };
    (@basis $category:ident ($inner:ident)) => { $inner.basis() };
    (@basis Invalid) => { $crate::rejection::Basis::Request };
    (@basis $category:ident) => { $crate::rejection::Basis::State };
    (@basis $category:ident $basis:ident) => { $crate::rejection::Basis::$basis };
    (@hint) => { None };
    (@hint $text:literal) => { Some(format!($text)) };
    (@hint $hint:expr) => { Some(String::from($hint)) };
}

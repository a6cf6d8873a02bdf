//! The messages and services of all APIs, generated from `proto/schema` when the crate is built.
//!
//! ```text
//! schema/etcd/*.proto          etcd's API                      etcdserverpb mvccpb authpb v3lockpb ...
//! schema/meridian/v1/*.proto   Meridian's own API              v1
//! schema/flagd/*.proto         flagd's API                     flagd
//! ```
//!
//! The other modules are the conversions that a client needs as well as a member. All others are in `meridian_proto`, so that a client
//! does not compile the rules of every feature.
//!
//! Without the feature `full`, the crate only has the messages and methods that a client for keys needs. That code is stored in
//! `keys/`, and a test keeps it current.

/// Declares a module of generated code.
macro_rules! generated {
    ($(#[$doc:meta])* $name:ident, $file:literal) => {
        $(#[$doc])*
        #[allow(missing_docs, rust_2018_idioms, unused_qualifications, clippy::all)]
        #[allow(clippy::pedantic, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
        pub mod $name {
            include!(concat!(env!("GENERATED"), "/", $file));
        }
    };
}

generated!(
    /// etcd's services and messages.
    etcdserverpb,
    "etcdserverpb.rs"
);
generated!(
    /// Version 1 of Meridian's own API.
    v1,
    "meridian.v1.rs"
);

#[cfg(not(feature = "full"))]
generated!(
    /// etcd's keys and events.
    mvccpb,
    "mvccpb.rs"
);

pub mod rpc;

#[cfg(feature = "full")]
pub mod access;
#[cfg(feature = "full")]
pub mod export;
#[cfg(feature = "full")]
pub mod hashes;
#[cfg(feature = "full")]
pub mod placement;
#[cfg(feature = "full")]
pub mod timestamp;

#[cfg(feature = "full")]
mod full;
#[cfg(feature = "full")]
pub use full::*;

#[cfg(test)]
mod tests;

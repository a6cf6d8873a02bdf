//! The conversions between the messages of the APIs and the types of [`meridian_domain`], for all features.
//!
//! Those of the store, and the messages themselves, are in [`meridian_store_proto`] and have their paths here, too.
//!
//! Deliberately absent: sockets, status codes, async code.

pub mod api;

pub use meridian_store_proto::*;

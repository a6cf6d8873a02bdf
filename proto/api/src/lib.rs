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

/// Declares a module of generated code.
macro_rules! generated {
    ($(#[$doc:meta])* $name:ident, $file:literal) => {
        $(#[$doc])*
        #[allow(missing_docs, rust_2018_idioms, unused_qualifications, clippy::all)]
        #[allow(clippy::pedantic, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
        pub mod $name {
            include!(concat!(env!("OUT_DIR"), "/", $file));
        }
    };
}

generated!(
    /// etcd's services and messages.
    etcdserverpb,
    "etcdserverpb.rs"
);
generated!(
    /// etcd's users and roles.
    authpb,
    "authpb.rs"
);
generated!(
    /// etcd's locks.
    v3lockpb,
    "v3lockpb.rs"
);
generated!(
    /// etcd's elections.
    v3electionpb,
    "v3electionpb.rs"
);
generated!(
    /// The standard health service of gRPC.
    health,
    "grpc.health.v1.rs"
);

/// flagd's services and messages.
pub mod flagd {
    generated!(evaluation_v1, "flagd.evaluation.v1.rs");
    generated!(evaluation_v2, "flagd.evaluation.v2.rs");
    generated!(sync, "flagd.sync.v1.rs");
}

generated!(
    /// Version 1 of Meridian's own API.
    v1,
    "meridian.v1.rs"
);

pub mod access;
pub mod export;
pub mod hashes;
pub mod placement;
pub mod rpc;
pub mod timestamp;

pub use meridian_record::{self as record, mvccpb, peer};

/// The maximum number of chunks of a segment in one response. All of them together have at most 2 MiB.
pub const SEGMENT_CHUNKS_MAX: usize = 64;

/// The encoded descriptors of all messages and services.
pub static DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The same with the comments of the schema.
pub static DESCRIPTORS_WITH_COMMENTS: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/documented.bin"));

/// The encoded descriptors of etcd's keys and watches.
pub static KEY_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/keys.bin"));

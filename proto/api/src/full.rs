//! The generated code and the descriptors that only exist with the feature `full`.

// The code of locks and elections refers to it.
use crate::etcdserverpb;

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

pub use meridian_record::{self as record, mvccpb, peer};

/// The maximum number of chunks of a segment in one response. All of them together have at most 2 MiB.
pub const SEGMENT_CHUNKS_MAX: usize = 64;

/// The encoded descriptors of all messages and services.
pub static DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("GENERATED"), "/descriptors.bin"));

/// The same with the comments of the schema.
pub static DESCRIPTORS_WITH_COMMENTS: &[u8] =
    include_bytes!(concat!(env!("GENERATED"), "/documented.bin"));

/// The encoded descriptors of etcd's keys and watches.
pub static KEY_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("GENERATED"), "/keys.bin"));

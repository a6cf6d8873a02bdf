//! Audit records of all operations, in a Merkle tree that makes later changes detectable.
//!
//! ```text
//!   proposal + outcome + changes --derive--> Record --encode (proto)--> bytes --leaf hash--> Tree
//!                                                                                              |
//!   checkpoint: origin, size, root  <--------------------------------------------------- root, proofs
//! ```
//!
//! Records of writes are derived during apply from the applied changes, so no write can be left out. The stored bytes
//! are the hashed bytes: a record is never encoded again for verification. Records contain no values, only hashes of
//! values.
//!
//! An auditor reads the records again ([`verify`]) and checks who signed the root ([`verifier_key`]).
//!
//! Deliberately absent: creating and checking signatures, and the storage of records.

/// The number of hashes in one tile: leaves, or roots of as many leaves, as in C2SP `tlog-tiles`.
pub const TILE_HASHES: u64 = 256;

pub mod checkpoint;
pub mod continuation;
pub mod derive;
pub mod fact;
pub mod note;
pub mod proof;
pub mod record;
pub mod search;
pub mod sha256;
pub mod signed;
pub mod tree;
pub mod value_hashes;
pub mod verifier_key;
pub mod verify;

//! MVCC: the versioned keyspace of a tenant, as an immutable value.
//!
//! ```text
//!   Keyspace (one root: revision, compacted, usage)          a reader holds a root and never waits
//!     |-- space raw    -> Tree of Slots by key
//!     |-- space config -> Tree of Slots by key               Slot: the newest version of a key (complete)
//!     |-- ...                                                      + references to older versions (20 bytes each)
//!     '-- leases       -> Tree of Leases by ID
//!                            '-- attached keys               older values: `History`, by `RowPosition`
//! ```
//!
//! The machine owns a working copy, changes it with each entry, and publishes clones. A clone only increments a few
//! reference counts, because all collections are persistent [`tree`]s.
//!
//! Invariants:
//! - the versions of a slot are sorted by [`crate::row::RowPosition`]; the newest may be a tombstone;
//! - [`Keyspace::usage`] is the sum over all newest versions that are not tombstones;
//! - a key is attached to a lease if and only if its newest version contains the ID of the lease;
//! - the versions that compaction retains are determined by a pure function ([`compact`]); whether the other versions
//!   have already been removed cannot be observed.
//!
//! Deliberately absent: locks, disk access, the log, and the meaning of keys.

pub mod cell;
pub mod compact;
pub mod decoded;
pub mod exchange;
pub mod hash;
pub mod keyspace;
pub mod lease;
pub mod load;
pub mod range;
pub mod reclaimable;
pub mod slot;
pub mod tree;

pub use keyspace::Keyspace;

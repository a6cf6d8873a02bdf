//! Records: the encoding of entries in the log and of values in the replicated state.
//!
//! ```text
//!   byte 0      bytes 1..
//! +---------+--------------------------------------+
//! | version | protobuf message of that version     |
//! +---------+--------------------------------------+
//! ```
//!
//! - [`proposal`]: an entry of the replicated log.
//! - [`answer`]: the reply to an entry, stored with its request ID.
//! - [`audit`]: an audit record, as it is stored and hashed.
//!
//! Encoding always succeeds. Decoding returns [`Unreadable`] for everything that this version cannot have written:
//! other versions, damage, unknown fields (members that understand only part of an entry would compute different
//! states), and nesting deeper than [`NESTING_MAX`]. It never panics, and it never allocates memory only because of a
//! length in the input.
//!
//! Decoded data is copied and does not share memory with the record. Otherwise a stored value of ten bytes could keep a
//! log buffer of a megabyte in memory. The only exception is [`proposal::decode_shared`], for applying transactions.
//!
//! The crate also has the other messages that `storage` and `raft` need. It knows no feature, so
//! that a change of one does not compile them again.

pub mod answer;
pub mod audit;
pub mod proposal;
mod tenant;
mod txn;
mod versioned;

#[allow(rust_2018_idioms, clippy::all, clippy::pedantic, reason = "generated code")]
mod generated {
    /// The messages after the version byte.
    pub mod schema {
        include!(concat!(env!("OUT_DIR"), "/meridian.record.rs"));
    }

    /// The protocol between members.
    pub mod peer {
        include!(concat!(env!("OUT_DIR"), "/meridian.peer.rs"));
    }

    /// etcd's keys and events.
    pub mod mvccpb {
        include!(concat!(env!("OUT_DIR"), "/mvccpb.rs"));
    }
}

pub use generated::{mvccpb, peer, schema};
pub use versioned::{NESTING_MAX, Unreadable};
use versioned::{after_version, decode_all, decode_versioned, encode_versioned, required};

#[cfg(test)]
mod tests;

//! Conversions between etcd's messages and the domain.
//!
//! Converting a request returns a valid value or an error. Errors are checked in etcd's order, because clients see the
//! first one. Checks that do not need any state are made here or in [`meridian_store::kv::check`], and each check only
//! in one place.
//!
//! Responses are converted from the domain's types without loss. The caller provides the header, because only the
//! caller knows cluster, member and term.
//!
//! Deliberately absent: linearizability (`serializable` remains in the request for the caller), permissions, size
//! limits.

pub mod event;
pub mod kv;
pub mod lease;
pub mod txn;

use crate::etcdserverpb::ResponseHeader;

/// The header of a response within the response of a transaction: it contains only the revision.
fn inner_header(revision: i64) -> ResponseHeader {
    ResponseHeader { revision, ..ResponseHeader::default() }
}

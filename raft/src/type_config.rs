//! The types that openraft is configured with, and their conversion to Meridian's own types.
//!
//! ```text
//! openraft                              Meridian
//! LogId { leader term, index i }        LogId { term, index: i + 1 }
//! None (an empty log)                   LogId { 0, 0 }
//! D                                     Envelope: proposing member, its sequence number for the write, record
//! Node                                  Address: name and peer URLs of a member
//! ```
//!
//! openraft's log indexes begin at zero. Meridian's begin at one, like etcd's, so that zero can mean "nothing yet"
//! without an `Option`. [`to_domain`] and [`to_raft`] convert between the two.
//!
//! Leader ids are in standard mode: there is at most one leader per term, so term and index identify an entry.

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};
use meridian_core::revision::LogId;
use openraft::raft::responder::Responder;
use openraft::vote::leader_id_std;
use openraft::{OptionalSend, RaftTypeConfig};

use crate::location::Location;

/// The content of a log entry for one write: 8 bytes id of the proposing member, 8 bytes sequence number, the record.
/// The WAL and the wire format contain the same bytes; the parts are views of them.
#[derive(Clone, PartialEq, Eq)]
pub struct Envelope(Bytes);

impl Envelope {
    /// The length of the header before the record.
    pub const HEADER_BYTES: usize = 16;

    /// Wraps a record.
    pub fn new(origin: u64, seq: u64, record: &Bytes) -> Self {
        let mut bytes = BytesMut::with_capacity(Self::HEADER_BYTES + record.len());
        bytes.put_u64(origin);
        bytes.put_u64(seq);
        bytes.put_slice(record);
        Self(bytes.freeze())
    }

    /// Wraps encoded bytes. `None` if they are too short for the header.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        (bytes.len() >= Self::HEADER_BYTES).then_some(Self(bytes))
    }

    /// The encoded bytes.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// Unwraps the encoded bytes.
    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// The id of the member that proposed the write.
    pub fn origin(&self) -> u64 {
        self.word(0)
    }

    /// The sequence number that this member gave the write.
    pub fn seq(&self) -> u64 {
        self.word(8)
    }

    /// The record, which this crate does not decode.
    pub fn record(&self) -> Bytes {
        self.0.slice(Self::HEADER_BYTES..)
    }

    fn word(&self, at: usize) -> u64 {
        let mut word = [0; 8];
        if let Some(bytes) = self.0.get(at..at + 8) {
            word.copy_from_slice(bytes);
        }
        u64::from_be_bytes(word)
    }
}

impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}/{:x} ({} bytes)", self.origin(), self.seq(), self.0.len())
    }
}

/// The name and addresses of a member in the log's membership entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Address {
    /// The member's name, if it was known when the member was added.
    pub name: String,
    /// Whether the name is only planned: the member had not started when it was added.
    pub is_planned: bool,
    pub peer_urls: Vec<String>,
    /// Whether the member becomes a voter as soon as it has caught up. In an incomplete joint change, a voter that loses
    /// its vote is removed from the cluster if this is set, and becomes a learner otherwise.
    pub joining: bool,
    /// Where the member must run; unknown if it was added without a region.
    pub location: Location,
}

impl Address {
    /// The name of a member that has started, and the planned name of another one. One of them is empty.
    pub fn names(&self) -> (&str, &str) {
        if self.is_planned { ("", &self.name) } else { (&self.name, "") }
    }
}

/// openraft's type configuration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Envelope;
    type R = ();
    type NodeId = u64;
    type Node = Address;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, Address>;
    type Payload = Payload;
    type Entry = Entry;
    type Responder<T>
        = WriteCallback<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type AsyncRuntime = crate::runtime::Runtime;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// A leader: term and member, at most one per term.
pub type LeaderId = leader_id_std::LeaderId<u64, u64>;
/// A leader that was elected by a quorum; the term identifies it.
pub type CommittedLeaderId = leader_id_std::CommittedLeaderId<u64>;
/// openraft's vote.
pub type Vote = openraft::Vote<LeaderId>;
/// openraft's log id.
pub type RaftLogId = openraft::LogId<CommittedLeaderId>;
/// openraft's entry payload.
pub type Payload = openraft::EntryPayload<Envelope, Membership>;
/// openraft's entry.
pub type Entry = openraft::Entry<CommittedLeaderId, Payload>;
/// openraft's membership.
pub type Membership = openraft::Membership<u64, Address>;
/// openraft's membership with the log id of its entry.
pub type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
/// openraft's snapshot metadata.
pub type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;

/// A callback for the outcome of a write on the leader that appended it. The member that proposed the write answers its
/// caller when it applies the entry, so only rejections matter here.
pub struct WriteCallback<T>(Box<dyn FnOnce(T) + Send>);

impl<T> WriteCallback<T> {
    /// Wraps a function.
    pub fn new(callback: impl FnOnce(T) + Send + 'static) -> Self {
        Self(Box::new(callback))
    }
}

impl<T: OptionalSend + 'static> Responder<TypeConfig, T> for WriteCallback<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// Converts openraft's log id.
pub fn to_domain(log_id: &RaftLogId) -> LogId {
    LogId { term: log_id.committed_leader_id().term, index: log_id.index() + 1 }
}

/// As [`to_domain`]; `None` becomes zero.
pub fn to_domain_or_zero(log_id: Option<&RaftLogId>) -> LogId {
    log_id.map(to_domain).unwrap_or_default()
}

/// Converts to openraft's log id; zero becomes `None`.
pub fn to_raft(log_id: LogId) -> Option<RaftLogId> {
    let index = log_id.index.checked_sub(1)?;
    Some(RaftLogId::new(CommittedLeaderId::new(log_id.term), index))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn an_envelope_is_split_into_its_parts() {
        let envelope = Envelope::new(7, 9, &Bytes::from_static(b"record"));
        assert_eq!((envelope.origin(), envelope.seq()), (7, 9));
        assert_eq!(envelope.record(), &b"record"[..]);
        assert_eq!(Envelope::from_bytes(envelope.as_bytes().clone()).unwrap(), envelope);
        assert!(Envelope::from_bytes(Bytes::from_static(&[0; 15])).is_none());
    }

    #[test]
    fn the_first_entry_has_index_one_and_nothing_has_index_zero() {
        let first = RaftLogId::new(CommittedLeaderId::new(0), 0);
        assert_eq!(to_domain(&first), LogId { term: 0, index: 1 });
        assert_eq!(to_raft(LogId { term: 0, index: 1 }), Some(first));
        assert_eq!(to_raft(LogId::default()), None);
        assert_eq!(to_domain_or_zero(None), LogId::default());
    }
}

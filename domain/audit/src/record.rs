//! The audit record: caller, action, object, time, origin, reason and outcome.
//!
//! Records are bounded: they list the first [`ROWS_LISTED_MAX`] keys of a write and include the others only in a count
//! and a hash. They contain no values, passwords or secrets of tokens.

use bytes::Bytes;
use meridian_core::caller::{Address, AuthMethod};
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};
use meridian_core::stamp::Stamp;
use meridian_core::text::first_bytes;
use meridian_core::verb::Verb;

use crate::fact::Fact;
use crate::tree::Hash;

/// The maximum number of keys that a record lists.
pub const ROWS_LISTED_MAX: usize = 32;

/// The maximum length of free text such as reasons and tickets, in bytes. The receiving member truncates longer ones.
pub const TEXT_BYTES_MAX: usize = 1_024;

/// Information about a request from the member that received it. It is stored, but never used in decisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// How the caller was authenticated; `None`: not at all.
    pub proof: Option<AuthMethod>,
    /// The address of the client.
    pub address: Option<Address>,
    /// The member that received the request.
    pub member: u64,
    /// The grant that allowed the request, as `role#number`; empty if none was needed.
    pub grant: Box<str>,
    /// The reason given by the caller.
    pub reason: Box<str>,
    /// The ticket given by the caller.
    pub ticket: Box<str>,
    /// The trace id: 16 bytes, or empty.
    pub trace: Bytes,
    /// The write in words. Only a proposal has it: it becomes [`Record::object`], so that the format of records stays the one that
    /// released clients read.
    pub operation: Box<str>,
    /// What the write has done, if compliance controls need it; `None` below [`meridian_core::level::AUDITED_FACTS`].
    pub fact: Option<Fact>,
}

/// The former name of [`AuditAction`].
#[deprecated(note = "renamed to `AuditAction`")]
pub type Deed = AuditAction;

/// The former name of [`JournalPosition`].
#[deprecated(note = "renamed to `JournalPosition`")]
pub type Sequence = JournalPosition;

/// The recorded action. The number is part of the stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuditAction {
    /// A transaction on keys.
    Txn = 1,
    /// A lease was granted.
    LeaseGrant = 2,
    /// A lease was revoked.
    LeaseRevoke = 3,
    /// History was compacted.
    Compact = 4,
    /// A tenant was created.
    TenantCreate = 5,
    /// A tenant was changed.
    TenantChange = 6,
    /// A tenant was deleted.
    TenantDelete = 7,
    /// An alarm was raised or cleared.
    Alarm = 8,
    /// A member was removed.
    Member = 9,
    /// The access rules were changed.
    Access = 10,
    /// A login succeeded or failed.
    Login = 11,
    /// Keys were read.
    Read = 12,
    /// A watch was created.
    Watch = 13,
    /// The audit trail was enabled, disabled or pruned, or a lost journal was accounted for.
    Audit = 14,
    /// A request was denied.
    Denial = 15,
    /// The level of the record formats was raised.
    Level = 16,
}

impl AuditAction {
    /// All actions.
    pub const ALL: [Self; 16] = [
        Self::Txn,
        Self::LeaseGrant,
        Self::LeaseRevoke,
        Self::Compact,
        Self::TenantCreate,
        Self::TenantChange,
        Self::TenantDelete,
        Self::Alarm,
        Self::Member,
        Self::Access,
        Self::Login,
        Self::Read,
        Self::Watch,
        Self::Audit,
        Self::Denial,
        Self::Level,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Txn => "txn",
            Self::LeaseGrant => "lease.grant",
            Self::LeaseRevoke => "lease.revoke",
            Self::Compact => "compact",
            Self::TenantCreate => "tenant.create",
            Self::TenantChange => "tenant.change",
            Self::TenantDelete => "tenant.delete",
            Self::Alarm => "alarm",
            Self::Member => "member",
            Self::Access => "access",
            Self::Login => "login",
            Self::Read => "read",
            Self::Watch => "watch",
            Self::Audit => "audit",
            Self::Denial => "denial",
            Self::Level => "level",
        }
    }
}

/// The outcome of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The action succeeded.
    Done,
    /// The access rules denied it.
    Denied {
        /// The stable code of the rejection.
        code: Box<str>,
    },
    /// It was rejected for another reason.
    Refused {
        /// The stable code of the rejection.
        code: Box<str>,
    },
}

/// A key that was written, deleted or read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub space: Space,
    pub key: Bytes,
    /// The hash of the old value, if there was one.
    pub before: Option<Hash>,
    /// The hash of the new value, if there is one.
    pub after: Option<Hash>,
}

/// The position of a record in the journal of the member that wrote it, which is [`Origin::member`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalPosition {
    /// The incarnation of the journal.
    pub incarnation: u64,
    /// The number within the journal, starting at 1, without gaps.
    pub number: u64,
}

/// An audit record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The tenant whose tree contains the record; [`TenantId::SYSTEM`] for the cluster's tree.
    pub tenant: TenantId,
    /// The time, by the clock of the receiving member.
    pub stamp: Stamp,
    /// The position of the log entry; `None` for events without one.
    pub log_id: Option<LogId>,
    /// The caller, as `kind:name`.
    pub actor: Box<str>,
    /// Information from the receiving member.
    pub origin: Origin,
    /// The request id, if the request had one.
    pub request_id: Option<Bytes>,
    pub deed: AuditAction,
    /// The verb that was used or missing, if the action has one.
    pub verb: Option<Verb>,
    /// The operation in words, or the object if it is not a key: the name of a tenant, a lease, a revision.
    pub object: Box<str>,
    /// The tenant's revision after the action.
    pub revision: Revision,
    /// The rules revision at which it was allowed.
    pub rules_revision: Option<u64>,
    pub outcome: Outcome,
    /// The first affected keys, in order; at most [`ROWS_LISTED_MAX`].
    pub rows: Vec<Row>,
    /// The number of all affected keys.
    pub rows_count: u64,
    /// The root of a tree over all rows, if there are more than the listed ones.
    pub rows_root: Option<Hash>,
    /// The position in a member's journal; `None` for writes, which are not in a journal.
    pub sequence: Option<JournalPosition>,
    /// The number of further similar events that this record represents. Frequent events are combined into one record.
    pub more: u64,
}

/// Truncates text to a maximum number of bytes, at a character boundary.
pub fn truncate(text: &mut Box<str>, bytes_max: usize) {
    if text.len() > bytes_max {
        *text = first_bytes(text, bytes_max).into();
    }
}

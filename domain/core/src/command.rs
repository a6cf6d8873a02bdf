//! Proposals and receipts: the input and the result of the replicated state machine.
//!
//! ```text
//!   Proposal { guards, command, .. }  -- replicated log -->  apply on each member  -->  Receipt { verdict, .. }
//! ```
//!
//! [`Command`] is a closed enum of everything that can change the state of a cluster. A new command changes the record
//! format (`proto/schema/record`). The *edge* is the member that received the request and created the proposal.

use std::sync::Arc;

use bytes::Bytes;

pub use crate::admin::AdminCommand;
use crate::changes::Changes;
use crate::kv::{KeyValue, LeaseId};
use crate::level;
pub use crate::member::{AlarmKind, MemberRecord};
use crate::name::TenantId;
use crate::rejection::Rejection;
use crate::revision::{LogId, Revision};
use crate::stamp::{RequestId, Stamp};
use crate::tenant::TenantRecord;
use crate::txn::{OpReply, Txn, TxnReply};

/// One entry of the replicated log, before it is encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The tenant to change; [`TenantId::SYSTEM`] for state of the whole cluster.
    pub tenant: TenantId,
    /// A proposal with a request id is applied at most once.
    pub request_id: Option<RequestId>,
    /// The caller, for history and audit.
    pub actor: Box<str>,
    /// The wall-clock time of the member that planned it. It is only data: apply never compares it with a clock.
    pub stamp: Stamp,
    /// The conditions under which the plan is valid.
    pub guards: Guards,
    pub command: Command,
}

/// Preconditions of a command, all of them integer comparisons. Apply checks them first. If one fails, the verdict is
/// [`Verdict::Stale`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Guards {
    /// The tenant's rules revision must equal this one. For [`TenantId::SYSTEM`], it is that of the tenant `default`.
    pub rules_revision: Option<u64>,
    /// The entry must have been appended in this Raft term: commands that a leader proposes by itself must not take
    /// effect after it lost its leadership.
    pub term: Option<u64>,
    /// No key of the revoked lease may have been attached or written after this revision. The revocation deletes these
    /// keys, and the caller was authorized for the keys at this revision.
    pub lease_keys_revision: Option<Revision>,
    /// Relaxes the tenant's quota by this [reserve](crate::reserve). A command that exceeds it is
    /// rejected, not stale. Only from [`level::STOP_RESERVE`] on.
    pub reserve_bytes: Option<u64>,
}

/// Everything that can change the state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Txn(Txn),
    /// Transactions that readers see together. Each has its own revision and audit record. A rejected step ends the sequence,
    /// and the steps before it stay applied.
    Sequence(Vec<Step>),
    LeaseGrant {
        /// Chosen by the member that planned it; never zero here.
        id: LeaseId,
        /// Already raised to the minimum.
        ttl_seconds: i64,
    },
    /// Revoke a lease and delete its keys, in one revision.
    LeaseRevoke {
        id: LeaseId,
    },
    /// Record the remaining time of leases, so that they do not start again with their full TTL on a new leader.
    LeaseCheckpoint {
        /// Lease and remaining seconds.
        remaining: Vec<(LeaseId, i64)>,
    },
    /// Remove versions that were superseded at or before a revision.
    Compact {
        /// This revision stays readable.
        revision: Revision,
    },
    /// Change tenants, members, alarms, levels or audit trails.
    Admin(AdminCommand),
}

/// A transaction of a [`Command::Sequence`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub txn: Txn,
    /// The write in words, for its audit record.
    pub operation: Box<str>,
}

impl Command {
    /// The level that the command's record format requires, see [`crate::level`].
    pub fn level(&self) -> u32 {
        match self {
            Self::Admin(command) => command.level(),
            Self::Sequence(_) => level::SEQUENCES,
            Self::Txn(_)
            | Self::LeaseGrant { .. }
            | Self::LeaseRevoke { .. }
            | Self::LeaseCheckpoint { .. }
            | Self::Compact { .. } => level::FIRST,
        }
    }

    /// Whether the command changes state of the whole cluster and not of one tenant.
    pub fn concerns_the_cluster(&self) -> bool {
        match self {
            Self::Admin(command) => command.concerns_the_cluster(),
            Self::Txn(_)
            | Self::Sequence(_)
            | Self::LeaseGrant { .. }
            | Self::LeaseRevoke { .. }
            | Self::LeaseCheckpoint { .. }
            | Self::Compact { .. } => false,
        }
    }

    /// Whether the command is accepted even if disks are full: it frees space, ends something, or is worth the reserved
    /// space.
    pub fn frees_space(&self) -> bool {
        match self {
            Self::Txn(txn) => !txn.adds_data(),
            Self::Admin(command) => command.frees_space(),
            Self::LeaseRevoke { .. } | Self::Compact { .. } => true,
            Self::Sequence(_) | Self::LeaseGrant { .. } | Self::LeaseCheckpoint { .. } => false,
        }
    }
}

/// The progress of an audit sink: how much of an audit trail was delivered to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SinkProgress {
    /// The tenant that owns the audit trail; [`TenantId::SYSTEM`] for that of the cluster.
    pub tenant: TenantId,
    pub sink: Box<str>,
    /// The first record that is not delivered yet.
    pub before: u64,
}

/// The applied position of a member's audit journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalPosition {
    pub node: u64,
    /// The incarnation of the journal: a new one begins when the journal was lost or damaged.
    pub incarnation: u64,
    /// The number of the last record applied.
    pub last_seq: u64,
}

/// The result of applying a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    pub log_id: LogId,
    /// The tenant's revision afterwards.
    pub revision: Revision,
    pub verdict: Verdict,
}

/// Whether a proposal took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The proposal took effect, or there was nothing to change.
    Applied(Reply),
    /// Nothing changed.
    Rejected(Rejection),
    /// The plan is outdated: a guard no longer holds, or the audit trail was enabled after planning. Nothing changed;
    /// plan again on a newer view.
    Stale,
}

/// The result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Txn(TxnReply),
    LeaseGranted {
        id: LeaseId,
        ttl_seconds: i64,
    },
    /// The result of [`AdminCommand::TenantCreate`] and [`AdminCommand::TenantChange`].
    Tenant(TenantRecord),
    Alarm {
        /// False if the alarm was already raised or cleared.
        changed: bool,
    },
    /// The result of all other commands.
    Done,
}

/// The result of a proposal that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub log_id: LogId,
    /// The tenant's revision afterwards.
    pub revision: Revision,
    pub reply: Reply,
}

impl Applied {
    /// The reply as the type that belongs to the command. Fails only if another member replied for another command.
    pub fn reply_as<T: TryFrom<Reply>>(self) -> Result<T, Rejection> {
        T::try_from(self.reply).map_err(|_| Rejection::UnknownProposal)
    }
}

impl TryFrom<Reply> for TxnReply {
    type Error = Reply;

    fn try_from(reply: Reply) -> Result<Self, Reply> {
        match reply {
            Reply::Txn(reply) => Ok(reply),
            other => Err(other),
        }
    }
}

/// The reply to a transaction with a single put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutReply {
    /// The replaced version, if requested.
    pub prev_kv: Option<KeyValue>,
}

/// The reply to a transaction with a single deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteReply {
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted versions, if requested.
    pub prev_kvs: Vec<KeyValue>,
}

impl TryFrom<Reply> for PutReply {
    type Error = Rejection;

    fn try_from(reply: Reply) -> Result<Self, Rejection> {
        match single_reply(reply)? {
            OpReply::Put { prev_kv, .. } => Ok(Self { prev_kv }),
            _ => Err(Rejection::UnknownProposal),
        }
    }
}

impl TryFrom<Reply> for DeleteReply {
    type Error = Rejection;

    fn try_from(reply: Reply) -> Result<Self, Rejection> {
        match single_reply(reply)? {
            OpReply::Delete { deleted, prev_kvs, .. } => Ok(Self { deleted, prev_kvs }),
            _ => Err(Rejection::UnknownProposal),
        }
    }
}

/// The reply to the only operation of a transaction.
fn single_reply(reply: Reply) -> Result<OpReply, Rejection> {
    let Reply::Txn(reply) = reply else {
        return Err(Rejection::UnknownProposal);
    };
    match <[OpReply; 1]>::try_from(reply.replies) {
        Ok([reply]) => Ok(reply),
        Err(_) => Err(Rejection::UnknownProposal),
    }
}

/// The id of a lease and its time to live in seconds.
impl TryFrom<Reply> for (LeaseId, i64) {
    type Error = Reply;

    fn try_from(reply: Reply) -> Result<Self, Reply> {
        match reply {
            Reply::LeaseGranted { id, ttl_seconds } => Ok((id, ttl_seconds)),
            other => Err(other),
        }
    }
}

impl TryFrom<Reply> for TenantRecord {
    type Error = Reply;

    fn try_from(reply: Reply) -> Result<Self, Reply> {
        match reply {
            Reply::Tenant(record) => Ok(record),
            other => Err(other),
        }
    }
}

/// The changes of one applied proposal in one tenant, for watchers and audit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    pub tenant: TenantId,
    pub log_id: LogId,
    /// The wall-clock time of the member that planned it.
    pub stamp: Stamp,
    /// The caller; shared, because many commits have the same few callers.
    pub actor: Arc<str>,
    /// Never empty.
    pub changes: Changes,
}

/// An encoded [`Proposal`].
pub type EncodedProposal = Bytes;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_is_answered_from_its_own_transaction_only() {
        let put = OpReply::Put { revision: 2, prev_kv: None };
        let reply = |replies| Reply::Txn(TxnReply { succeeded: true, replies });
        assert!(PutReply::try_from(reply(vec![put.clone()])).is_ok());
        assert!(PutReply::try_from(reply(vec![put.clone(), put.clone()])).is_err());
        assert!(PutReply::try_from(reply(vec![])).is_err());
        assert!(PutReply::try_from(Reply::Done).is_err());
        assert!(DeleteReply::try_from(reply(vec![put])).is_err());
    }
}

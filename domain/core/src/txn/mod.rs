//! Transactions: compare keys, then run one of two branches, completely or not at all.
//!
//! A transaction is data. Apply evaluates it against one keyspace, deterministically:
//!
//! 1. the *guards* of the plan: if one fails, nothing happens and the member plans again;
//! 2. the compares, all on the state before the transaction;
//! 3. every check of the chosen branch that can fail, before the first write;
//! 4. the operations, in order; each sees the writes of the previous ones.

pub mod check;
pub mod compare;
mod duplicate;

use bytes::Bytes;

use crate::key::{KeyRange, Space};
use crate::kv::{Delete, KeyValue, LeaseId, Put, Range, RangeReply};
use crate::limits::PUT_OVERHEAD_BYTES;
use crate::rejection::Rejection;
use crate::revision::Revision;

/// A key that nothing uses.
const MISSING_KEY: &[u8] = b"\0";

/// A transaction: compares, and a branch for each outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    /// `success` runs if all compares hold, `failure` otherwise.
    pub compares: Vec<Compare>,
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
}

impl Txn {
    /// A transaction of one operation without compares.
    pub fn single(op: Op) -> Self {
        Self { compares: vec![], success: vec![op], failure: vec![] }
    }

    /// A transaction that succeeds only if all compares hold.
    ///
    /// The other branch is an invalid write to a missing key, which the store rejects. Thus a conflict is not reported
    /// as success; [`is_conflict`] recognises it.
    pub fn guarded(compares: Vec<Compare>, ops: Vec<Op>) -> Self {
        let is_setting = |op: &Op| matches!(op, Op::Put(put) if put.space == Space::CLUSTER);
        // A write to any other space would give changes of settings a revision, see `writes_rules_only`.
        let space = if !ops.is_empty() && ops.iter().all(is_setting) {
            Space::CLUSTER
        } else {
            Space::CONFIG
        };
        Self {
            compares,
            success: ops,
            failure: vec![Op::Put(Put {
                space,
                key: MISSING_KEY.into(),
                value: None,
                lease: Some(0),
                prev_kv: false,
            })],
        }
    }

    /// Whether neither branch can change anything. Like in etcd, a nested transaction counts as a write.
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| matches!(op, Op::Range(_)))
    }

    /// Whether all writes of both branches change rules, credentials, settings of the cluster or counts that members store every few
    /// seconds. They do not create a revision, so their guards compare versions of rows instead of revisions.
    pub fn writes_rules_only(&self) -> bool {
        let is_rule = |space| {
            matches!(
                space,
                Space::ACCESS
                    | Space::CREDENTIALS
                    | Space::CLUSTER
                    | Space::FLAG_USAGE
                    | Space::SERVICE_LEVEL
                    | Space::USAGE
            )
        };
        self.success.iter().chain(&self.failure).all(|op| match op {
            Op::Put(put) => is_rule(put.space),
            Op::Delete(delete) => is_rule(delete.space),
            Op::Txn(inner) => inner.writes_rules_only(),
            Op::Range(_) => true,
        })
    }

    /// Whether it only updates the sums and the ledger of an experiment.
    pub fn counts_events(&self) -> bool {
        let is_count =
            |op: &Op| matches!(op, Op::Put(put) if put.space.has_counted_events(&put.key));
        !self.success.is_empty() && self.success.iter().all(is_count)
    }

    /// Whether it only changes alerts, or else is rejected as a conflict ([`Txn::guarded`]).
    pub fn writes_alerts_only(&self) -> bool {
        let is_alert = |op: &Op| match op {
            Op::Put(put) => put.space == Space::ALERT,
            Op::Delete(delete) => delete.space == Space::ALERT,
            Op::Txn(_) | Op::Range(_) => false,
        };
        let is_conflict =
            |op: &Op| matches!(op, Op::Put(put) if put.value.is_none() && put.key == MISSING_KEY);
        self.success.iter().all(is_alert) && self.failure.iter().all(is_conflict)
    }

    /// Whether one of the branches contains a put, also in a nested transaction.
    pub fn has_put(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            Op::Put(_) => true,
            Op::Txn(inner) => inner.has_put(),
            Op::Range(_) | Op::Delete(_) => false,
        })
    }

    /// Whether the transaction can add data. Unlike [`Self::has_put`], this ignores the write of [`Self::guarded`] that the
    /// store always rejects.
    pub fn adds_data(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            Op::Put(put) => !always_fails(put),
            Op::Txn(inner) => inner.adds_data(),
            Op::Range(_) | Op::Delete(_) => false,
        })
    }

    /// The maximum number of bytes that the transaction can add to the store: as in etcd, the puts of the more expensive
    /// branch.
    pub fn cost(&self) -> u64 {
        let branch = |ops: &[Op]| -> u64 {
            let costs = ops.iter().map(|op| match op {
                Op::Put(put) if always_fails(put) => 0,
                Op::Put(put) => {
                    let value = put.value.as_ref().map_or(0, bytes::Bytes::len);
                    PUT_OVERHEAD_BYTES + put.key.len() as u64 + value as u64
                }
                Op::Txn(inner) => inner.cost(),
                Op::Range(_) | Op::Delete(_) => 0,
            });
            costs.sum()
        };
        branch(&self.success).max(branch(&self.failure))
    }
}

/// Whether this is the write in the failure branch of [`Txn::guarded`]. Clients cannot write to its spaces.
fn always_fails(put: &Put) -> bool {
    put.space != Space::RAW && put.key == MISSING_KEY && put.value.is_none()
}

/// Whether the store rejected a transaction of [`Txn::guarded`] because a compare did not hold. Then plan again.
pub fn is_conflict(rejection: &Rejection) -> bool {
    *rejection == Rejection::KeyNotFound
}

/// One operation of a branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    Put(Put),
    Delete(Delete),
    /// Sees the writes of the previous operations.
    Range(Range),
    /// A nested transaction.
    Txn(Txn),
}

impl Op {
    /// Writes a value without a lease.
    pub fn put(space: Space, key: Bytes, value: Bytes) -> Self {
        Self::Put(Put { space, key, value: Some(value), lease: Some(0), prev_kv: false })
    }

    /// Deletes all keys of a range.
    pub fn delete(space: Space, range: KeyRange) -> Self {
        Self::Delete(Delete { space, range, prev_kv: false })
    }
}

/// A condition on the state before the transaction. A condition on a range must hold for each of its keys.
///
/// All numbers of a missing key are zero; no value matches a missing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    pub space: Space,
    pub range: KeyRange,
    /// The relation that must hold: `stored relation operand`.
    pub relation: Relation,
    pub operand: Operand,
}

impl Compare {
    /// Holds if an attribute of each key of the range has this value. `Operand::Mod(0)` holds if there is no key.
    pub fn equal(space: Space, range: KeyRange, operand: Operand) -> Self {
        Self { space, range, relation: Relation::Equal, operand }
    }
}

/// A relation between the stored value and an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Equal,
    Greater,
    Less,
    NotEqual,
}

impl Relation {
    /// Whether the relation holds; `ordering` is that of the stored value relative to the operand.
    pub fn holds(self, ordering: std::cmp::Ordering) -> bool {
        match self {
            Self::Equal => ordering.is_eq(),
            Self::Greater => ordering.is_gt(),
            Self::Less => ordering.is_lt(),
            Self::NotEqual => ordering.is_ne(),
        }
    }
}

/// The attribute of a key to compare, with the expected value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// The number of writes in the generation.
    Version(i64),
    /// The revision of the first write in the generation.
    Create(Revision),
    /// The revision of the last write.
    Mod(Revision),
    Value(Bytes),
    Lease(LeaseId),
}

/// The result of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnReply {
    /// Whether the compares held.
    pub succeeded: bool,
    /// One result per operation of the branch that ran.
    pub replies: Vec<OpReply>,
}

/// The result of one operation. `revision` is the revision that the operation read or created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpReply {
    Put {
        revision: Revision,
        /// The replaced version, if requested.
        prev_kv: Option<KeyValue>,
    },
    Delete {
        revision: Revision,
        /// The number of deleted keys.
        deleted: i64,
        /// The deleted versions, if requested.
        prev_kvs: Vec<KeyValue>,
    },
    Range {
        revision: Revision,
        reply: RangeReply,
    },
    Txn(TxnReply),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(space: Space) -> Op {
        Op::Put(Put {
            space,
            key: Bytes::from_static(b"k"),
            value: Some(Bytes::new()),
            lease: Some(0),
            prev_kv: false,
        })
    }

    #[test]
    fn only_guarded_changes_of_settings_create_no_revision() {
        let keeps_revision = |ops: &[Space]| {
            let ops = ops.iter().copied().map(put).collect();
            Txn::guarded(vec![], ops).writes_rules_only()
        };
        assert!(keeps_revision(&[Space::CLUSTER]));
        assert!(keeps_revision(&[Space::CLUSTER, Space::CLUSTER]));
        // Their guards compare revisions, which must therefore increase.
        assert!(!keeps_revision(&[Space::CONFIG]));
        assert!(!keeps_revision(&[Space::CLUSTER, Space::CONFIG]));
        assert!(!keeps_revision(&[Space::ACCESS]));
    }
}

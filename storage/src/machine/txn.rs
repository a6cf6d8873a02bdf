//! Runs a transaction.
//!
//! 1. The compares of all levels select a path. They are evaluated on the state before the transaction.
//! 2. The operations on this path are checked in order, as in etcd 3.7: the keys and leases that puts require, and the
//!    revisions of ranges.
//! 3. The operations run in order. Each operation sees the writes of the earlier ones. An error that occurs only here
//!    (the quota, a key deleted earlier in the transaction) reverts the whole transaction.

use meridian_core::key::Space;
use meridian_core::kv::{Delete, KeyValue, Put, Range};
use meridian_core::read;
use meridian_core::rejection::Rejection;
use meridian_core::txn::compare;
use meridian_core::txn::{Compare, Op, OpReply, Operand, Relation, Txn, TxnReply};

use super::key_writer::{KeyWriter, Row};
use crate::mutant;
use crate::mvcc::Keyspace;
use crate::mvcc::cell::Cell;
use crate::mvcc::range::{self, Fetch, ReadError};
use crate::mvcc::tree::Filter;

/// The selected branches of a transaction and its nested transactions.
struct Path<'a> {
    succeeded: bool,
    ops: &'a [Op],
    /// One element for each nested transaction in `ops`, in order.
    nested: Vec<Path<'a>>,
}

/// Runs a transaction atomically.
pub(super) fn run(
    work: &mut KeyWriter<'_>,
    txn: &Txn,
    fetch: Fetch<'_>,
) -> Result<TxnReply, ReadError> {
    let path = Path::choose(work.keyspace(), txn);
    path.check(&|op| check_put(work.keyspace(), op).and(check_range(work.keyspace(), op)))?;
    // A single operation fails before it writes. Only with several operations is the previous state needed, for a
    // rollback or for reads at older revisions.
    let before = (path.length() > 1).then(|| work.keyspace().clone());
    let result = run_path(work, &path, before.as_ref(), fetch);
    if let (Err(_), Some(before)) = (&result, before) {
        work.roll_back(before);
    }
    result
}

impl<'a> Path<'a> {
    /// The record format limits the nesting depth.
    fn choose(keyspace: &Keyspace, txn: &'a Txn) -> Self {
        let succeeded = txn.compares.iter().all(|compare| holds(keyspace, compare));
        let ops = if succeeded { &txn.success } else { &txn.failure };
        let nested = ops.iter().filter_map(|op| match op {
            Op::Txn(inner) => Some(Self::choose(keyspace, inner)),
            Op::Put(_) | Op::Delete(_) | Op::Range(_) => None,
        });
        Self { succeeded, ops, nested: nested.collect() }
    }

    fn length(&self) -> usize {
        self.ops.len() + self.nested.iter().map(Self::length).sum::<usize>()
    }

    /// Applies `check` to every operation on the path, in order.
    fn check(&self, check: &dyn Fn(&Op) -> Result<(), Rejection>) -> Result<(), Rejection> {
        let mut nested = self.nested.iter();
        for op in self.ops {
            match op {
                Op::Txn(_) => nested.next().map_or(Ok(()), |inner| inner.check(check))?,
                Op::Put(_) | Op::Delete(_) | Op::Range(_) => check(op)?,
            }
        }
        Ok(())
    }
}

fn holds(keyspace: &Keyspace, compare: &Compare) -> bool {
    let numbers_only = !matches!(compare.operand, Operand::Value(_));
    let row = |cell: &Cell| {
        if numbers_only { cell.to_numbers() } else { cell.to_key_value() }
    };
    let no_keys = || compare::holds(compare, None::<&KeyValue>);
    let keys = &compare.range;
    if keys.is_single() {
        let found = keyspace.live(compare.space, &keys.start).map(row);
        return compare::holds(compare, found.as_ref());
    }
    let (lower, upper) = range::bounds(keys);
    let Some(slots) = keyspace.space(compare.space) else {
        return no_keys();
    };
    // Changes of configuration ask this about thousands of rows, of which hardly any are new.
    if let (Relation::Less, Operand::Mod(first @ 2..)) = (compare.relation, &compare.operand)
        && compare.space == Space::CONFIG
    {
        return slots
            .ascend(lower, upper, Filter::ChangedAfter(first - 1))
            .all(|slot| slot.live().is_none());
    }
    let mut found =
        slots.ascend(lower, upper, Filter::Counted).map(|slot| row(slot.newest())).peekable();
    if found.peek().is_none() {
        return no_keys();
    }
    if mutant::is_on("range-compare-sees-one-key") {
        return compare::holds(compare, found.next().as_ref());
    }
    found.all(|kv| compare::holds(compare, Some(&kv)))
}

fn check_put(keyspace: &Keyspace, op: &Op) -> Result<(), Rejection> {
    let Op::Put(put) = op else { return Ok(()) };
    let keeps = put.value.is_none() || put.lease.is_none();
    if keeps && keyspace.live(put.space, &put.key).is_none() {
        return Err(Rejection::KeyNotFound);
    }
    match put.lease {
        Some(id) if id != 0 && keyspace.lease(id).is_none() => Err(Rejection::LeaseNotFound),
        Some(_) | None => Ok(()),
    }
}

fn check_range(keyspace: &Keyspace, op: &Op) -> Result<(), Rejection> {
    let Op::Range(range) = op else { return Ok(()) };
    read::revision_in_txn(range.revision, keyspace.revision(), keyspace.compacted())
}

fn run_path(
    work: &mut KeyWriter<'_>,
    path: &Path<'_>,
    before: Option<&Keyspace>,
    fetch: Fetch<'_>,
) -> Result<TxnReply, ReadError> {
    let mut replies = Vec::with_capacity(path.ops.len());
    let mut nested = path.nested.iter();
    for op in path.ops {
        replies.push(match op {
            Op::Put(put) => run_put(work, put)?,
            Op::Delete(delete) => run_delete(work, delete),
            Op::Range(range) => run_range(work, range, before, fetch)?,
            Op::Txn(_) => {
                let Some(inner) = nested.next() else { continue };
                OpReply::Txn(run_path(work, inner, before, fetch)?)
            }
        });
    }
    Ok(TxnReply { succeeded: path.succeeded, replies })
}

fn run_put(work: &mut KeyWriter<'_>, put: &Put) -> Result<OpReply, Rejection> {
    let replaced = work.put(put)?;
    let prev_kv = replaced.filter(|_| put.prev_kv).map(|kv| KeyValue::clone(&kv));
    Ok(OpReply::Put { revision: work.revision(), prev_kv })
}

fn run_delete(work: &mut KeyWriter<'_>, delete: &Delete) -> OpReply {
    let (lower, upper) = range::bounds(&delete.range);
    let rows = work.delete_range(delete.space, lower, upper);
    let deleted = rows.len() as i64;
    let before = rows.iter().filter(|_| delete.prev_kv).filter_map(Row::before);
    let prev_kvs = before.cloned().collect();
    OpReply::Delete { revision: work.revision(), deleted, prev_kvs }
}

/// Reads the current state including earlier writes of the transaction, or an older revision without them.
fn run_range(
    work: &KeyWriter<'_>,
    range: &Range,
    before: Option<&Keyspace>,
    fetch: Fetch<'_>,
) -> Result<OpReply, ReadError> {
    let reply = if range.revision <= 0 {
        range::read(work.keyspace(), range, None, fetch)?
    } else {
        let keyspace = before.unwrap_or(work.keyspace());
        let at = range::resolve_revision(keyspace, range.revision)?;
        range::read(keyspace, range, at, fetch)?
    };
    Ok(OpReply::Range { revision: work.revision(), reply })
}

//! Derives the audit record of a write from the proposal and its outcome. Pure, with the same result on every member.

use meridian_core::changes::{Change, Changes};
use meridian_core::command::{AdminCommand, Command, Receipt, Verdict};
use meridian_core::hex::hex;
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::stamp::{RequestId, Stamp};
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;

use crate::record::{AuditAction, Origin, Outcome, ROWS_LISTED_MAX, Record, Row};
use crate::tree::{Hash, Tree};
use crate::value_hashes::{Scope, ValueHashes};

/// The parts of a proposal other than the command.
#[derive(Clone, Copy, Debug)]
pub struct Header<'a> {
    /// The tenant whose state it changes.
    pub tenant: TenantId,
    pub request_id: Option<&'a RequestId>,
    /// The caller.
    pub actor: &'a str,
    pub stamp: Stamp,
    /// The rules revision at which it was planned.
    pub rules_revision: Option<u64>,
    /// Information about the request from the receiving member.
    pub origin: Option<&'a Origin>,
    /// Random bytes of the cluster that are part of every hash of a value.
    pub salt: Hash,
}

/// Returns the record of a write. Returns `None` for stale plans, because the request is planned again, and for routine
/// reports of members and of the leader.
pub fn record(
    header: &Header<'_>,
    command: &Command,
    changes: Option<&Changes>,
    receipt: &Receipt,
    hashes: &mut ValueHashes,
) -> Option<Record> {
    let outcome = match &receipt.verdict {
        Verdict::Stale => return None,
        Verdict::Applied(_) => Outcome::Done,
        Verdict::Rejected(
            rejection @ (Rejection::PermissionDenied | Rejection::Forbidden { .. }),
        ) => Outcome::Denied { code: rejection.code().into() },
        Verdict::Rejected(rejection) => Outcome::Refused { code: rejection.code().into() },
    };
    let (deed, verb, object) = describe_command(command, changes)?;
    let mut origin = header.origin.cloned().unwrap_or_default();
    let operation = std::mem::take(&mut origin.operation);
    let object = if operation.is_empty() { object } else { operation };
    let rows = changes.map_or(&[][..], |changes| &changes.rows);
    let named = rows.iter().take(ROWS_LISTED_MAX);
    let rows_root = (rows.len() > ROWS_LISTED_MAX).then(|| root_of_rows(header, rows, hashes));
    Some(Record {
        tenant: header.tenant,
        stamp: header.stamp,
        log_id: Some(receipt.log_id),
        actor: header.actor.into(),
        origin,
        request_id: header.request_id.map(|id| id.as_bytes().clone()),
        deed,
        verb: Some(verb),
        object,
        revision: receipt.revision,
        rules_revision: header.rules_revision,
        outcome,
        rows: named.map(|change| row(header, change, hashes)).collect(),
        rows_count: rows.len() as u64,
        rows_root,
        sequence: None,
        more: 0,
    })
}

/// Returns the action, the verb and the object of a command.
fn describe_command(
    command: &Command,
    changes: Option<&Changes>,
) -> Option<(AuditAction, Verb, Box<str>)> {
    let no_object = || Box::from("");
    let lease = |id: i64| format!("{id:x}").into();
    Some(match command {
        // Counts of requests and evaluations, which the leader stores regularly.
        Command::Txn(_) if changes.is_some_and(has_only_counts) => return None,
        Command::Txn(txn) if txn.counts_events() => return None,
        Command::Txn(txn) if touches_rules(txn, changes) => {
            (AuditAction::Access, Verb::PolicyWrite, no_object())
        }
        Command::Txn(txn) => {
            let verb = if txn.has_put() { Verb::Write } else { Verb::Delete };
            (AuditAction::Txn, verb, no_object())
        }
        Command::LeaseGrant { id, .. } => (AuditAction::LeaseGrant, Verb::Write, lease(*id)),
        Command::LeaseRevoke { id } => (AuditAction::LeaseRevoke, Verb::Delete, lease(*id)),
        Command::Compact { revision } => {
            let object = revision.to_string().into();
            (AuditAction::Compact, Verb::TenantCompact, object)
        }
        Command::Admin(command) => return describe_admin_command(command),
        // Each step of a sequence is recorded as a transaction.
        Command::Sequence(_) | Command::LeaseCheckpoint { .. } => return None,
    })
}

fn describe_admin_command(command: &AdminCommand) -> Option<(AuditAction, Verb, Box<str>)> {
    Some(match command {
        AdminCommand::TenantCreate { name, .. } => {
            let name = name.as_str().into();
            (AuditAction::TenantCreate, Verb::TenantCreate, name)
        }
        AdminCommand::TenantChange { name, .. } => {
            let name = name.as_str().into();
            (AuditAction::TenantChange, Verb::TenantChange, name)
        }
        AdminCommand::TenantDelete { name } => {
            let name = name.as_str().into();
            (AuditAction::TenantDelete, Verb::TenantChange, name)
        }
        AdminCommand::TenantSwap { first, second, .. } => {
            let names = format!("swap {first} {second}").into();
            (AuditAction::TenantChange, Verb::BackupRestore, names)
        }
        AdminCommand::Alarm { member, .. } => {
            let member = format!("{member:x}").into();
            (AuditAction::Alarm, Verb::ClusterAlarm, member)
        }
        AdminCommand::MemberForget { id } => {
            let member = format!("{id:x}").into();
            (AuditAction::Member, Verb::ClusterMember, member)
        }
        AdminCommand::LevelRaise { level, .. } => {
            let level = level.to_string().into();
            (AuditAction::Level, Verb::ClusterMaintain, level)
        }
        AdminCommand::AuditSwitch { on } => {
            let state = if *on { "on" } else { "off" };
            (AuditAction::Audit, Verb::AuditManage, state.into())
        }
        AdminCommand::AuditPrune { before, .. } => {
            let before = format!("prune before {before}").into();
            (AuditAction::Audit, Verb::AuditManage, before)
        }
        AdminCommand::AuditGap { node, incarnation, reason } => {
            let gap = format!("gap {node:x} {incarnation:x}: {reason}").into();
            (AuditAction::Audit, Verb::AuditManage, gap)
        }
        AdminCommand::AuditSigner { member, key } => {
            let key = hex(key);
            let signer = format!("signer {member:x}: {key}").into();
            (AuditAction::Audit, Verb::AuditManage, signer)
        }
        // A batch consists of records itself. A record of a checkpoint would make the next checkpoint necessary.
        AdminCommand::MemberPublish(_)
        | AdminCommand::HostsSet(_)
        | AdminCommand::AuditBatch { .. }
        | AdminCommand::AuditCheckpoint { .. }
        | AdminCommand::AuditTaken { .. } => return None,
    })
}

/// Whether a transaction only stores what members have counted.
fn has_only_counts(changes: &Changes) -> bool {
    let rows = &changes.rows;
    let is_count = |row: &Change| match row.space {
        Space::FLAG_USAGE | Space::USAGE => true,
        Space::SERVICE_LEVEL => row.key.first() != Some(&Space::BUDGET_RESTRICTIONS),
        _ => false,
    };
    !rows.is_empty() && rows.iter().all(is_count)
}

/// Whether a transaction changes the access rules. Decided by its changes, or by its operations if it was rejected.
fn touches_rules(txn: &Txn, changes: Option<&Changes>) -> bool {
    let is_rule = |space: Space| matches!(space, Space::ACCESS | Space::CREDENTIALS);
    match changes {
        Some(changes) => changes.rows.iter().any(|row| is_rule(row.space)),
        None => txn.success.iter().any(|op| match op {
            Op::Put(put) => is_rule(put.space),
            Op::Delete(delete) => is_rule(delete.space),
            Op::Range(_) | Op::Txn(_) => false,
        }),
    }
}

fn row(header: &Header<'_>, change: &Change, hashes: &mut ValueHashes) -> Row {
    let scope = Scope { salt: header.salt, tenant: header.tenant, space: change.space };
    Row {
        space: change.space,
        key: change.key.clone(),
        before: change.before.as_ref().map(|version| hashes.of_replaced(scope, version)),
        after: change.after.as_ref().map(|version| hashes.of_written(scope, version)),
    }
}

/// Returns the root of a tree whose leaves are the rows: space, key and both hashes; a missing hash is encoded as
/// zeros.
fn root_of_rows(header: &Header<'_>, rows: &[Change], hashes: &mut ValueHashes) -> Hash {
    let mut tree = Tree::default();
    for change in rows {
        let Row { space, key, before, after } = row(header, change, hashes);
        let mut leaf = vec![space.0];
        leaf.extend_from_slice(&(key.len() as u64).to_be_bytes());
        leaf.extend_from_slice(&key);
        for hash in [before, after] {
            leaf.push(u8::from(hash.is_some()));
            leaf.extend_from_slice(&hash.unwrap_or_default());
        }
        tree.append(&leaf);
    }
    tree.root()
}

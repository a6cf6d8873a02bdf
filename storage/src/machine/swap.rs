//! Swaps the content of two tenants in one entry.
//!
//! ```text
//!   first    a=1  b=2  c=3         a=1  b=7  d=4       rows for b, c, d
//!   second   a=1  b=7  d=4   -->   a=1  b=2  c=3       rows for b, c, d
//! ```
//!
//! Both tenants keep their number and revision counter, and only differences are written, as ordinary changes at new
//! revisions. So no revision is used twice, compares of older revisions fail as they should, and watchers, caches and
//! etcd's clients continue without a gap. Other tenants wait while the differences are written, so the member that receives a
//! request limits them ([`crate::mvcc::exchange`]).
//!
//! From level 7 on, the entry also has a transaction for each tenant. It shares one revision with
//! all swapped rows that are no raw keys, so no read sees a configuration without its record.

use std::sync::Arc;

use meridian_audit::derive::{self, Header};
use meridian_core::command::{AdminCommand, Command, Receipt, Reply, Verdict};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::name::{TenantId, TenantName};
use meridian_core::rejection::Rejection;
use meridian_core::swap::SwapRejection;
use meridian_core::tenant::QuotaKind;
use meridian_core::txn::Txn;
use meridian_record::audit;

use super::key_writer::KeyWriter;
use super::{EntryContext, Machine, txn};
use crate::mvcc::Keyspace;
use crate::mvcc::cell::Cell;
use crate::mvcc::exchange::{self, Pair};
use crate::mvcc::range::ReadError;
use crate::mvcc::slot::OlderVersion;

/// The maximum number of swapped keys. The member that received the request has checked lower limits, but the tenants may
/// have changed since. Stored logs depend on this number.
const KEYS_MAX: usize = 250_000;
/// As [`KEYS_MAX`], for the size of these keys and their values, in bytes.
const BYTES_MAX: usize = 128 << 20;
/// The maximum number of keys that are written at one revision. Watchers get complete revisions.
const REVISION_KEYS_MAX: usize = 1_000;
/// A revision ends when its keys and values reach this size, in bytes.
const REVISION_BYTES_MAX: usize = 1 << 20;

/// A key of one tenant that gets the value of the other one.
struct Replacement {
    space: Space,
    /// `None`: the tenant does not have the key.
    old: Option<Cell>,
    /// `None`: the key is deleted.
    new: Option<Cell>,
}

impl Replacement {
    fn bytes(&self) -> usize {
        let cell = self.new.as_ref().or(self.old.as_ref());
        cell.map_or(0, |cell| cell.key().len() + cell.value().len())
    }
}

impl Machine {
    /// Swaps the keys of two tenants in `ranges`. Changes nothing if it returns a rejection.
    pub(super) fn swap_tenants(
        &mut self,
        entry: &EntryContext<'_>,
        [first, second]: [&TenantName; 2],
        ranges: &[(Space, KeyRange)],
        txns: Option<&[Txn; 2]>,
    ) -> Result<Reply, ReadError> {
        let ids = [self.tenant_id(first)?, self.tenant_id(second)?];
        let [one, other] = ids;
        if one == other {
            let name = first.clone();
            return Err(Rejection::from(SwapRejection::SameTenant { name }).into());
        }

        // A transaction that succeeds on a copy cannot fail after the other tenant has changed.
        let txns = txns.map_or([None; 2], |both| both.each_ref().map(Some));
        for (id, own) in ids.into_iter().zip(txns) {
            if let Some(own) = own {
                let mut copy = self.keyspace(id)?.clone();
                txn::run(&mut KeyWriter::new(&mut copy, self.cluster.level), own, &no_history)?;
            }
        }
        let before = self.keyspace(one)?.clone();
        let replacements = differences(&before, self.keyspace(other)?, ranges)?;
        for (id, replacements) in ids.iter().zip(&replacements) {
            check_quota(self.keyspace(*id)?, replacements)?;
        }

        for ((id, replacements), own) in ids.into_iter().zip(&replacements).zip(txns) {
            let entry = EntryContext { tenant: id, reserve_bytes: None, ..*entry };
            self.replace_keys(entry, replacements, own)?;
            if self.is_audited(id) {
                self.record_swap(&entry, first, second);
            }
        }
        Ok(Reply::Done)
    }

    fn tenant_id(&self, name: &TenantName) -> Result<TenantId, Rejection> {
        let not_found = || Rejection::TenantNotFound { name: name.to_string() };
        self.find_tenant(name).ok_or_else(not_found)
    }

    /// Writes the transaction and the replacements of a tenant, at as many revisions as needed.
    fn replace_keys(
        &mut self,
        entry: EntryContext<'_>,
        mut rest: &[Replacement],
        mut own: Option<&Txn>,
    ) -> Result<(), ReadError> {
        while own.is_some() || !rest.is_empty() {
            let joined =
                rest.iter().take_while(|it| own.is_some() && it.space != Space::RAW).count();
            let count = joined + keys_of_one_revision(rest.get(joined..).unwrap_or_default());
            let Some((now, later)) = rest.split_at_checked(count) else { break };

            self.write(entry, false, |work, _| {
                if let Some(own) = own.take() {
                    txn::run(work, own, &no_history)?;
                }
                for Replacement { space, old, new } in now {
                    match (old, new) {
                        (_, Some(new)) => work.replace(*space, new),
                        (Some(old), None) => work.delete(*space, old.key()),
                        (None, None) => {}
                    }
                }
                Ok(())
            })?;
            rest = later;
        }
        Ok(())
    }

    /// Appends a record for each revision to the trail of a tenant. The record on the trail of the cluster shows who sent
    /// the request; it has the same log position.
    fn record_swap(&mut self, entry: &EntryContext<'_>, first: &TenantName, second: &TenantName) {
        let command = Command::Admin(AdminCommand::TenantSwap {
            first: first.clone(),
            second: second.clone(),
            ranges: vec![],
            txns: None,
        });
        let header = Header {
            tenant: entry.tenant,
            request_id: None,
            actor: entry.actor,
            stamp: entry.stamp,
            rules_revision: None,
            origin: None,
            salt: self.cluster.salt,
        };
        let Some(tenant_state) = self.tenants.get_mut(&entry.tenant) else {
            return;
        };
        let (commits, hashes) = (tenant_state.commits.iter(), &mut tenant_state.value_hashes);
        let written = commits.filter(|commit| commit.log_id == entry.at);
        let records = written.filter_map(|commit| {
            let receipt = Receipt {
                log_id: entry.at,
                revision: commit.changes.revision,
                verdict: Verdict::Applied(Reply::Done),
            };
            derive::record(&header, &command, Some(&commit.changes), &receipt, hashes)
        });
        let bodies: Vec<_> = records.map(|record| audit::encode(&record)).collect();
        for body in bodies {
            self.append(entry.at, entry.tenant, body);
        }
    }
}

/// The transactions of a swap read no earlier versions.
fn no_history(_: OlderVersion) -> Result<Arc<KeyValue>, ReadError> {
    Err(Rejection::UnknownProposal.into())
}

/// The keys in `ranges` that differ, as the replacements of both tenants.
fn differences(
    first: &Keyspace,
    second: &Keyspace,
    ranges: &[(Space, KeyRange)],
) -> Result<[Vec<Replacement>; 2], Rejection> {
    let (mut of_first, mut of_second) = (vec![], vec![]);
    let mut bytes = 0;
    for (space, range) in ranges {
        let pairs = exchange::pairs(first, second, *space, range);
        for pair in pairs.filter(Pair::is_exchanged) {
            bytes += pair.bytes();
            if of_first.len() >= KEYS_MAX || bytes > BYTES_MAX {
                return Err(SwapRejection::TooLarge.into());
            }
            let replacement = |old: Option<&Cell>, new: Option<&Cell>| Replacement {
                space: *space,
                old: old.cloned(),
                new: new.cloned(),
            };
            of_first.push(replacement(pair.first, pair.second));
            of_second.push(replacement(pair.second, pair.first));
        }
    }
    Ok([of_first, of_second])
}

/// Rejects replacements that would grow a tenant beyond its quota.
fn check_quota(keyspace: &Keyspace, replacements: &[Replacement]) -> Result<(), Rejection> {
    let (mut removed, mut added) = ((0, 0), (0, 0));
    for Replacement { old, new, .. } in replacements {
        for (cell, (keys, bytes)) in [(old, &mut removed), (new, &mut added)] {
            *keys += u64::from(cell.is_some());
            *bytes += cell.as_ref().map_or(0, Cell::cost);
        }
    }
    let (usage, record) = (keyspace.usage(), keyspace.record());
    let quota = record.quota;
    let check = |kind, used: u64, (removed, added): (u64, u64), limit: u64| {
        let used = used.saturating_sub(removed).saturating_add(added);
        if limit > 0 && added > removed && used > limit {
            let tenant = record.name.clone();
            return Err(Rejection::QuotaExceeded { tenant, kind, used, limit });
        }
        Ok(())
    };
    check(QuotaKind::Keys, usage.keys, (removed.0, added.0), quota.keys)?;
    check(QuotaKind::Bytes, usage.bytes, (removed.1, added.1), quota.bytes)
}

/// How many of the replacements are written at the next revision.
fn keys_of_one_revision(replacements: &[Replacement]) -> usize {
    let mut bytes = 0;
    let fits = |replacement: &&Replacement| {
        let begins_within = bytes < REVISION_BYTES_MAX;
        bytes += replacement.bytes();
        begins_within
    };
    let candidates = replacements.iter().take(REVISION_KEYS_MAX);
    candidates.take_while(fits).count()
}

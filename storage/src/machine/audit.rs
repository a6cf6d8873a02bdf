//! Audit records of applied entries, and the commands for audit trails.
//!
//! Applying an entry also derives its record from the proposal and the receipt, so there is no write without a record
//! and no record without a write. A rejected entry gets a record with the code of the rejection. A stale plan gets
//! none, because its request will be planned again.

use bytes::Bytes;
use meridian_audit::checkpoint;
use meridian_audit::derive::{self, Header};
use meridian_audit::record::Origin;
use meridian_audit::tree::Hash;
use meridian_audit::value_hashes::ValueHashes;
use meridian_core::command::{AdminCommand, Command, Receipt, Reply, Verdict};
use meridian_core::level;
use meridian_core::limits::{
    AUDIT_BATCH_RECORDS_MAX, AUDIT_JOURNALS_MAX, AUDIT_SIGNERS_MAX, AUDIT_SINK_NAME_BYTES_MAX,
    AUDIT_SINKS_MAX,
};
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::stamp::{RequestId, Stamp};
use meridian_record::audit;

use super::{EntryContext, Machine, facts};
use crate::audit::{TrailWriter, is_on};

/// The parts of a proposal that its audit record needs.
pub(super) struct RecordContext<'a> {
    pub(super) actor: &'a str,
    pub(super) rules_revision: Option<u64>,
    pub(super) origin: Option<Origin>,
}

impl Machine {
    /// Whether the entries of a tenant get records. The cluster uses the setting of the tenant `default`, which
    /// contains the rules for the cluster.
    pub(super) fn is_audited(&self, tenant: TenantId) -> bool {
        let rules_tenant = if tenant == TenantId::SYSTEM { TenantId::DEFAULT } else { tenant };
        self.tenants.get(&rules_tenant).is_some_and(|tenant_state| {
            let rules = tenant_state.keyspace.rules_revision();
            is_on(self.cluster.level, tenant_state.trail.head().switch, rules)
        })
    }

    pub(super) fn trail(&mut self, tenant: TenantId) -> Option<&mut TrailWriter> {
        if tenant == TenantId::SYSTEM {
            return Some(&mut self.trail);
        }
        self.tenants.get_mut(&tenant).map(|tenant_state| &mut tenant_state.trail)
    }

    /// Appends the record of an entry after it was decided.
    pub(super) fn append_record(
        &mut self,
        tenant: TenantId,
        stamp: Stamp,
        request_id: Option<&RequestId>,
        context: &RecordContext<'_>,
        command: &Command,
        receipt: &Receipt,
    ) {
        let tenant = match command {
            Command::Admin(AdminCommand::AuditPrune { cluster: true, .. }) => TenantId::SYSTEM,
            _ => tenant,
        };
        let header = Header {
            tenant,
            request_id,
            actor: context.actor,
            stamp,
            rules_revision: context.rules_revision,
            origin: context.origin.as_ref(),
            salt: self.cluster.salt,
        };
        let (commit, hashes) = match self.tenants.get_mut(&tenant) {
            Some(tenant_state) => (tenant_state.commits.last(), &mut tenant_state.value_hashes),
            None => (None, &mut ValueHashes::default()),
        };
        // The last commit of an entry can belong to an earlier step of a sequence.
        let is_applied = matches!(receipt.verdict, Verdict::Applied(_));
        let changes = commit.filter(|commit| is_applied && commit.log_id == receipt.log_id);
        let changes = changes.map(|commit| &commit.changes);
        let Some(record) = derive::record(&header, command, changes, receipt, hashes) else {
            return;
        };
        let body = audit::encode(&record);
        self.append(receipt.log_id, tenant, body);
    }

    /// Appends an encoded record to the trail of a tenant.
    pub(super) fn append(
        &mut self,
        at: meridian_core::revision::LogId,
        tenant: TenantId,
        body: Bytes,
    ) {
        // Access the fields directly, because `self.trail()` would borrow the whole machine, including `pending`.
        let trail = if tenant == TenantId::SYSTEM {
            &mut self.trail
        } else if let Some(tenant_state) = self.tenants.get_mut(&tenant) {
            &mut tenant_state.trail
        } else {
            return;
        };
        trail.append(body);
        self.pending.trail_changed(at, tenant, trail);
    }

    /// Raises the level of record formats that all members support. The level never decreases.
    pub(super) fn raise_level(
        &mut self,
        entry: &EntryContext<'_>,
        level: u32,
        salt: Hash,
    ) -> Reply {
        if level > self.cluster.level {
            self.cluster.level = level;
            if self.cluster.salt == Hash::default() {
                self.cluster.salt = salt;
            }
            let fact = Some(facts::level(level, &self.cluster.salt));
            self.pending.set_fact(entry.at, facts::level_key(), fact);
            self.pending.change_cluster();
        }
        Reply::Done
    }

    fn require_audit_level(&self) -> Result<(), Rejection> {
        if self.cluster.level < level::AUDIT {
            return Err(Rejection::LevelTooLow { level: self.cluster.level, needed: level::AUDIT });
        }
        Ok(())
    }

    pub(super) fn switch_audit(
        &mut self,
        entry: &EntryContext<'_>,
        on: bool,
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        self.keyspace(entry.tenant)?;
        if let Some(trail) = self.trail(entry.tenant) {
            trail.set_switch(on);
        }
        if let Some(tenant_state) = self.tenants.get_mut(&entry.tenant) {
            tenant_state.value_hashes = ValueHashes::default();
        }
        self.trail_changed(entry, entry.tenant);
        self.pending.hash_effect(entry.at, "audit switch", &[u64::from(on)]);
        Ok(Reply::Done)
    }

    fn trail_changed(&mut self, entry: &EntryContext<'_>, tenant: TenantId) {
        let trail = if tenant == TenantId::SYSTEM {
            &self.trail
        } else if let Some(tenant_state) = self.tenants.get(&tenant) {
            &tenant_state.trail
        } else {
            return;
        };
        self.pending.trail_changed(entry.at, tenant, trail);
    }

    /// Appends a batch from the journal of a member, if it continues after the last batch.
    ///
    /// Records of a removed tenant are appended to the trail of the cluster, because the events did happen.
    pub(super) fn append_journal_batch(
        &mut self,
        entry: &EntryContext<'_>,
        journal: (u64, u64),
        first_seq: u64,
        records: &[Bytes],
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        let known = self.cluster.journals.get(&journal).copied();
        let expected = known.unwrap_or(0).saturating_add(1);
        if first_seq != expected {
            return Err(Rejection::AuditOutOfOrder { expected });
        }
        if records.len() > AUDIT_BATCH_RECORDS_MAX {
            return Err(Rejection::AuditOutOfRange {
                given: records.len() as u64,
                least: 0,
                most: AUDIT_BATCH_RECORDS_MAX as u64,
            });
        }
        if known.is_none() && self.cluster.journals.len() >= AUDIT_JOURNALS_MAX {
            return Err(Rejection::TooManyAuditJournals { limit: AUDIT_JOURNALS_MAX });
        }
        let (node, incarnation) = journal;
        let mut owners = Vec::with_capacity(records.len());
        for (number, record) in (first_seq..).zip(records) {
            // Reject the whole batch if a record belongs to another journal or another position in it.
            let read = audit::decode(record).map_err(|_| Rejection::UnknownProposal)?;
            let place = read.sequence.unwrap_or_default();
            if (place.incarnation, place.number, read.origin.member) != (incarnation, number, node)
            {
                return Err(Rejection::UnknownProposal);
            }
            owners.push(read.tenant);
        }
        for (tenant, record) in owners.into_iter().zip(records) {
            let is_here = tenant == TenantId::SYSTEM || self.tenants.contains_key(&tenant);
            let tenant = if is_here { tenant } else { TenantId::SYSTEM };
            if self.is_audited(tenant) {
                self.append(entry.at, tenant, record.clone());
            }
        }
        let last = expected.saturating_add(records.len() as u64) - 1;
        self.cluster.journals.insert(journal, last);
        let key = facts::journal_key(node, incarnation);
        self.pending.set_fact(entry.at, key, Some(facts::journal(last)));
        self.pending.change_cluster();
        Ok(Reply::Done)
    }

    pub(super) fn set_checkpoint(
        &mut self,
        entry: &EntryContext<'_>,
        cluster: bool,
        note: &Bytes,
        size: u64,
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        if note.len() > checkpoint::BYTES_MAX {
            return Err(Rejection::RequestTooLarge {
                bytes: note.len(),
                limit: checkpoint::BYTES_MAX,
            });
        }
        let tenant = owner(entry, cluster);
        let Some(trail) = self.trail(tenant) else {
            return Err(tenant_not_found(tenant));
        };
        let head = trail.head();
        let current = head.checkpoint.as_ref().map_or(0, |(size, _)| *size);
        in_range(size, current, head.tree.size())?;
        trail.set_checkpoint(size, note.clone());
        self.trail_changed(entry, tenant);
        self.pending.hash_effect(entry.at, "audit checkpoint", &[size]);
        Ok(Reply::Done)
    }

    pub(super) fn prune(
        &mut self,
        entry: &EntryContext<'_>,
        cluster: bool,
        before: u64,
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        let tenant = owner(entry, cluster);
        let Some(trail) = self.trail(tenant) else {
            return Err(tenant_not_found(tenant));
        };
        in_range(before, 0, trail.head().tree.size())?;
        if trail.prune(before) {
            self.unpruned_trails.insert(tenant);
            self.trail_changed(entry, tenant);
            self.pending.hash_effect(entry.at, "audit prune", &[before]);
        }
        Ok(Reply::Done)
    }

    pub(super) fn close_gap(
        &mut self,
        entry: &EntryContext<'_>,
        journal: (u64, u64),
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        let (node, incarnation) = journal;
        if self.cluster.journals.remove(&journal).is_none() {
            return Err(Rejection::AuditJournalNotFound { node, incarnation });
        }
        let key = facts::journal_key(node, incarnation);
        self.pending.set_fact(entry.at, key, None);
        self.pending.change_cluster();
        Ok(Reply::Done)
    }

    /// Stores the signing key of a member permanently.
    pub(super) fn add_signer(
        &mut self,
        entry: &EntryContext<'_>,
        member: u64,
        key: [u8; 32],
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        let signers = &mut self.cluster.signers;
        if !signers.contains(&(member, key)) {
            let most = AUDIT_SIGNERS_MAX as u64;
            in_range(signers.len() as u64 + 1, 0, most)?;
            signers.insert((member, key));
            let fact = Some(facts::signer());
            self.pending.set_fact(entry.at, facts::signer_key(member, &key), fact);
            self.pending.change_cluster();
        }
        Ok(Reply::Done)
    }

    /// Stores the position of a sink. The position never decreases.
    pub(super) fn set_sink_position(
        &mut self,
        entry: &EntryContext<'_>,
        tenant: TenantId,
        sink: &str,
        before: u64,
    ) -> Result<Reply, Rejection> {
        self.require_audit_level()?;
        let Some(trail) = self.trail(tenant) else {
            return Err(tenant_not_found(tenant));
        };
        let size = trail.head().tree.size();
        in_range(sink.len() as u64, 1, AUDIT_SINK_NAME_BYTES_MAX as u64)?;
        let sink_key = (tenant, Box::from(sink));
        let progress = &mut self.cluster.sink_progress;
        let current = progress.get(&sink_key).copied();
        in_range(before, current.unwrap_or(0), size)?;
        if current.is_none() {
            let sinks = progress.keys().filter(|(owner, _)| *owner == tenant).count();
            in_range(sinks as u64 + 1, 0, AUDIT_SINKS_MAX as u64)?;
        }
        progress.insert(sink_key, before);
        let fact = Some(facts::sink_progress(before));
        self.pending.set_fact(entry.at, facts::sink_progress_key(tenant, sink), fact);
        self.pending.change_cluster();
        Ok(Reply::Done)
    }
}

fn owner(entry: &EntryContext<'_>, cluster: bool) -> TenantId {
    if cluster { TenantId::SYSTEM } else { entry.tenant }
}

fn tenant_not_found(tenant: TenantId) -> Rejection {
    Rejection::TenantNotFound { name: format!("#{tenant}") }
}

fn in_range(given: u64, least: u64, most: u64) -> Result<(), Rejection> {
    if (least..=most).contains(&given) {
        return Ok(());
    }
    Err(Rejection::AuditOutOfRange { given, least, most })
}

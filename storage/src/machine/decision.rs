//! Decides a proposal: already applied, stale, rejected, or applied now. Also writes its audit record.

use meridian_audit::record::Origin;
use meridian_core::command::{
    AdminCommand, Command, Guards, Proposal, Receipt, Reply, Step, Verdict,
};
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::revision::LogId;
use meridian_core::stamp::RequestId;

use super::audit::RecordContext;
use super::requests::StoredResult;
use super::{EntryContext, Machine};
use crate::mutant;
use crate::mvcc::range::ReadError;

impl Machine {
    /// Decides a proposal and returns its receipt.
    pub(super) fn decide(
        &mut self,
        at: LogId,
        proposal: Proposal,
        origin: Option<Origin>,
    ) -> Receipt {
        let Proposal { tenant, request_id, actor, stamp, guards, command } = proposal;
        let receipt = |revision, verdict| Receipt { log_id: at, revision, verdict };
        let Some((revision, rules_revision)) = self.counters(tenant) else {
            let name = format!("#{tenant}");
            return receipt(0, Verdict::Rejected(Rejection::TenantNotFound { name }));
        };
        if let Some(id) = &request_id
            && let Some(earlier) = self.earlier_receipt(tenant, id)
        {
            return earlier;
        }
        let was_audited = self.is_audited(tenant);
        // The proposal was planned before the trail was enabled, so it has no origin. The next plan will have one.
        let lacks_origin = was_audited && origin.is_none();
        let lease_unchanged = self.is_lease_unchanged(tenant, &command, guards.lease_keys_revision);
        if lacks_origin || !lease_unchanged || !guards_hold(guards, at, rules_revision) {
            return receipt(revision, Verdict::Stale);
        }
        let context =
            RecordContext { actor: &actor, rules_revision: guards.rules_revision, origin };
        let entry =
            EntryContext { at, tenant, stamp, actor: &actor, reserve_bytes: guards.reserve_bytes };
        match command {
            Command::Sequence(steps) => {
                let receipt = self.run_sequence(entry, context, steps, was_audited);
                if let (Some(id), Verdict::Applied(_)) = (&request_id, &receipt.verdict) {
                    self.remember(tenant, id, &receipt);
                }
                receipt
            }
            _ => self.run_recorded(entry, request_id.as_ref(), &context, &command, was_audited),
        }
    }

    /// Runs a command, and records its result for repeated requests and in the audit trail.
    fn run_recorded(
        &mut self,
        entry: EntryContext<'_>,
        request_id: Option<&RequestId>,
        context: &RecordContext<'_>,
        command: &Command,
        was_audited: bool,
    ) -> Receipt {
        let EntryContext { at, tenant, stamp, .. } = entry;
        let before = self.counters(tenant).map_or(0, |(revision, _)| revision);
        let receipt = |revision, verdict| Receipt { log_id: at, revision, verdict };
        let receipt = match self.run(entry, command) {
            Ok(reply) => {
                let revision = self.counters(tenant).map_or(before, |(revision, _)| revision);
                let receipt = receipt(revision, Verdict::Applied(reply));
                if let Some(id) = request_id {
                    self.remember(tenant, id, &receipt);
                }
                receipt
            }
            Err(ReadError::Rejected(rejection)) => receipt(before, Verdict::Rejected(rejection)),
            Err(ReadError::Fault(fault)) => {
                tracing::error!(%fault, applied = %at, "cannot read history in a transaction; the state machine stops");
                self.fault = Some(fault);
                return receipt(before, Verdict::Stale);
            }
        };

        // The trail contains the entry that starts it (the first rule or the switch) and the entry that ends it.
        if was_audited || self.is_audited(tenant) {
            self.append_record(tenant, stamp, request_id, context, command, &receipt);
        }
        receipt
    }

    /// Runs the steps until one is rejected. The receipt is that of the last applied step, or else the rejection.
    fn run_sequence(
        &mut self,
        entry: EntryContext<'_>,
        mut context: RecordContext<'_>,
        steps: Vec<Step>,
        was_audited: bool,
    ) -> Receipt {
        let mut applied = None;
        for Step { txn, operation } in steps {
            if let Some(origin) = &mut context.origin {
                origin.operation = operation;
            }
            let receipt = self.run_recorded(entry, None, &context, &Command::Txn(txn), was_audited);
            if !matches!(receipt.verdict, Verdict::Applied(_)) {
                return applied.unwrap_or(receipt);
            }
            applied = Some(receipt);
        }

        let revision = self.revision(entry.tenant).unwrap_or(0);
        let verdict = Verdict::Applied(Reply::Done);
        applied.unwrap_or(Receipt { log_id: entry.at, revision, verdict })
    }

    /// The receipt of a request that was already applied.
    pub fn earlier_receipt(&mut self, tenant: TenantId, id: &RequestId) -> Option<Receipt> {
        match self.requests(tenant)?.find_result(id)? {
            StoredResult::Answer(receipt) => Some(receipt),
            StoredResult::Applied { log_id, revision } => Some(Receipt {
                log_id,
                revision,
                verdict: Verdict::Rejected(Rejection::AlreadyApplied { revision }),
            }),
        }
    }

    /// Dispatches a command.
    fn run(&mut self, entry: EntryContext<'_>, command: &Command) -> Result<Reply, ReadError> {
        Ok(match command {
            Command::Txn(txn) => self.txn(entry, txn)?,
            // Its steps arrive here one by one.
            Command::Sequence(_) => return Err(Rejection::UnknownProposal.into()),
            Command::LeaseGrant { id, ttl_seconds } => self.grant(&entry, *id, *ttl_seconds)?,
            Command::LeaseRevoke { id } => self.revoke(entry, *id)?,
            Command::LeaseCheckpoint { remaining } => self.checkpoint(&entry, remaining)?,
            Command::Compact { revision } => self.compact(&entry, *revision)?,
            Command::Admin(command) => self.run_admin(&entry, command)?,
        })
    }

    /// Dispatches an administrative command.
    fn run_admin(
        &mut self,
        entry: &EntryContext<'_>,
        command: &AdminCommand,
    ) -> Result<Reply, ReadError> {
        Ok(match command {
            AdminCommand::TenantCreate { name, quota, retention } => {
                self.create_tenant(entry, name.clone(), *quota, *retention)?
            }
            AdminCommand::TenantChange { name, quota, retention } => {
                self.change_tenant(entry, name, *quota, *retention)?
            }
            AdminCommand::TenantDelete { name } => self.delete_tenant(entry, name)?,
            AdminCommand::TenantSwap { first, second, ranges, txns } => {
                self.swap_tenants(entry, [first, second], ranges, txns.as_deref())?
            }
            AdminCommand::Alarm { member, kind, raised } => {
                self.alarm(entry, *member, *kind, *raised)
            }
            AdminCommand::MemberPublish(record) => self.publish_member(entry, record.clone()),
            AdminCommand::MemberForget { id } => self.forget_member(entry, *id),
            AdminCommand::HostsSet(hosts) => self.set_hosts(entry, hosts),
            AdminCommand::LevelRaise { level, salt } => self.raise_level(entry, *level, *salt),
            AdminCommand::AuditSwitch { on } => self.switch_audit(entry, *on)?,
            AdminCommand::AuditBatch { node, incarnation, first_seq, records } => {
                self.append_journal_batch(entry, (*node, *incarnation), *first_seq, records)?
            }
            AdminCommand::AuditCheckpoint { cluster, note, size } => {
                self.set_checkpoint(entry, *cluster, note, *size)?
            }
            AdminCommand::AuditPrune { cluster, before } => self.prune(entry, *cluster, *before)?,
            AdminCommand::AuditGap { node, incarnation, .. } => {
                self.close_gap(entry, (*node, *incarnation))?
            }
            AdminCommand::AuditSigner { member, key } => self.add_signer(entry, *member, *key)?,
            AdminCommand::AuditTaken { tenant, sink, before } => {
                self.set_sink_position(entry, *tenant, sink, *before)?
            }
        })
    }
}

/// Whether all guards still hold.
fn guards_hold(guards: Guards, at: LogId, rules_revision: u64) -> bool {
    let mut term = guards.term;
    if mutant::is_on("deposed-lessor-obeyed") {
        term = None;
    }
    let rules = guards.rules_revision;
    rules.is_none_or(|planned| planned == rules_revision)
        && term.is_none_or(|planned| planned == at.term)
}

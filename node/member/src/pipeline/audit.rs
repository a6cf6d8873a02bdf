//! Hooks of the pipeline for the audit journal: denials, break-glass access, reads and watches.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::store::Tenant;
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::access::policy::{Policy, ReadAuditLevel};
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, IdentityKind, Principal, document};
use meridian_store::audit::continuation::Continuation;
use meridian_store::audit::record::{
    AuditAction, Origin, Outcome, ROWS_LISTED_MAX, Record, TEXT_BYTES_MAX, truncate,
};
use meridian_store::intent::{Description, Intent};
use meridian_store::key::{KeyRange, Space};
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::stamp::Stamp;
use meridian_store::view::ClusterView as _;
use tokio::time::Instant;

use crate::authn::credentials::PresentedToken;
use crate::authn::{Requester, token, unix_ms};
use crate::journal::revealed::{self, KEY_BYTES_MAX};
use crate::pipeline::Pipeline;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};
use crate::telemetry;

/// The caller, as far as known.
struct Caller {
    name: Box<str>,
    auth_method: Option<AuthMethod>,
}

impl Pipeline {
    /// Returns the part of an audit record that describes the origin of the request.
    pub(crate) fn origin(&self, ctx: &RequestContext, principal: &Principal) -> Origin {
        Origin {
            proof: principal.identity().map(|identity| identity.auth_method),
            address: address(&ctx.requester),
            member: self.ids.member,
            grant: "".into(),
            reason: ctx.reason.clone(),
            ticket: ctx.ticket.clone(),
            trace: telemetry::trace(),
            operation: "".into(),
            fact: None,
        }
    }

    /// Adds the operation and the fact of a write to its origin, and its reason unless the metadata of the request has one.
    pub(crate) fn describe(&self, intent: &Intent, origin: &mut Origin) {
        let Some(Description { operation, reason }) = intent.description() else {
            return;
        };
        if origin.reason.is_empty() {
            origin.reason = reason.into();
            truncate(&mut origin.reason, TEXT_BYTES_MAX);
        }
        if self.store.cluster().level() >= level::AUDITED_OPERATIONS {
            origin.operation = one_line(&operation);
        }
        if self.store.cluster().level() >= level::AUDITED_FACTS {
            origin.fact = intent.fact();
        }
    }

    /// Returns the error for a rejected request. If it is a missing permission, the denial is first written to the
    /// journal. If this fails, returns that error instead.
    pub async fn denied(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        action: Action<'_>,
        rejection: Rejection,
    ) -> RequestError {
        let Some(record) = self.denial(tenant, ctx, action, &rejection) else {
            return rejection.into();
        };
        match self.journal.write(record).await {
            Ok(()) => rejection.into(),
            Err(refusal) => refusal,
        }
    }

    /// Like `denied`, but does not wait until the record is durable.
    pub fn denied_without_waiting(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        action: Action<'_>,
        rejection: &Rejection,
    ) {
        if let Some(record) = self.denial(tenant, ctx, action, rejection)
            && let Err(refusal) = self.journal.write_without_waiting(record)
        {
            tracing::warn!(%refusal, "cannot write a denial to the audit journal");
        }
    }

    fn denial(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        action: Action<'_>,
        rejection: &Rejection,
    ) -> Option<Record> {
        // If a plan of the cluster itself is outdated, it is planned again. This is not a denial.
        let is_denial = rejection.is_about_rights() && *rejection != Rejection::AuthOld;
        if !is_denial || matches!(ctx.requester, Requester::Cluster) || !tenant.is_audited() {
            return None;
        }
        let (verb, rows) = revealed::requested_keys(&tenant.view(), action);
        let code = rejection.code().into();
        let object: Box<str> = match rejection {
            Rejection::Forbidden { needs } => needs.to_string().into(),
            _ => "".into(),
        };
        let mut record = self.record(tenant, ctx, AuditAction::Denial, Outcome::Denied { code });
        if let Action::Write(intent) = action {
            self.describe(intent, &mut record.origin);
        }
        let object = match (object, &*std::mem::take(&mut record.origin.operation)) {
            (needs, "") => needs,
            (needs, operation) if needs.is_empty() => operation.into(),
            (needs, operation) => format!("{needs}, to {operation}").into(),
        };
        Some(Record {
            verb,
            object,
            rows_count: rows.len() as u64,
            rows: rows.into_iter().take(ROWS_LISTED_MAX).collect(),
            ..record
        })
    }

    /// Writes the use of break-glass shares, successful or not, to the journal before the response is sent.
    pub async fn audit_break_glass(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        session: &str,
        from: Option<Address>,
        outcome: Outcome,
    ) -> Result<(), RequestError> {
        if !tenant.is_audited() {
            return Ok(());
        }
        let mut record = self.record(tenant, ctx, AuditAction::Login, outcome);
        record.actor = format!("break-glass:{session}").into();
        record.origin.proof = Some(AuthMethod::Shares);
        record.origin.address = from;
        self.journal.write(record).await
    }

    /// Writes to the journal which earlier tree the trail of a tenant, or of the cluster, continues. Returns whether the trail
    /// records anything.
    pub async fn audit_continuation(
        &self,
        tree: TenantId,
        earlier: &Continuation,
    ) -> Result<bool, RequestError> {
        let rules = if tree == TenantId::SYSTEM { TenantId::DEFAULT } else { tree };
        let Some(tenant) = self.store.tenant(rules).filter(|tenant| tenant.is_audited()) else {
            return Ok(false);
        };
        let ctx = self.system_context(tenant.record().name.clone());
        let record = self.record(&tenant, &ctx, AuditAction::Audit, Outcome::Done);
        let object = earlier.text().into();
        self.journal.write(Record { tenant: tree, object, ..record }).await.map(|()| true)
    }

    /// Writes the keys that an action reveals to the journal, as configured in the tenant's policy. For reads this
    /// happens after the result was computed, for writes before they are proposed, because a write cannot be undone if
    /// the journal fails.
    pub async fn audit_revealed_keys(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        action: Action<'_>,
    ) -> Result<(), RequestError> {
        if !revealed::may_reveal_keys(action) {
            return Ok(());
        }
        let Some(policy) = self.audited_reads(tenant, &ctx.requester) else {
            return Ok(());
        };
        let ranges = revealed::revealed_ranges(&tenant.view(), action)?;
        for (space, range) in ranges {
            self.audit_read(tenant, ctx, &policy, space, &range).await?;
        }
        Ok(())
    }

    /// Records that the caller receives the values of secrets, whatever the policy of the tenant says about reads.
    pub async fn audit_revealed_secrets(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        names: &[impl ToString + Sync],
    ) -> Result<(), RequestError> {
        if names.is_empty() || !tenant.is_audited() || matches!(ctx.requester, Requester::Cluster) {
            return Ok(());
        }
        let listed = names.iter().take(ROWS_LISTED_MAX);
        let rows = listed.map(|name| revealed::row(Space::SECRET, &name.to_string().into()));
        let record = self.record(tenant, ctx, AuditAction::Read, Outcome::Done);
        let record = Record {
            verb: Some(Verb::Reveal),
            rows: rows.collect(),
            rows_count: names.len() as u64,
            ..record
        };
        self.journal.write(record).await
    }

    /// Executes an operation on the cluster that has no log entry. The record is written before, so that it cannot be
    /// missing, and a second one if the operation fails.
    pub async fn audited_operation<T>(
        &self,
        ctx: &RequestContext,
        deed: AuditAction,
        verb: Verb,
        object: String,
        work: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        // The tenant `default` has the rules for the cluster, and also determines whether the cluster is audited.
        let tenant = self.store.tenant(TenantId::DEFAULT);
        let Some(tenant) = tenant.filter(|tenant| tenant.is_audited()) else {
            return work.await;
        };
        let mut object = object.into_boxed_str();
        truncate(&mut object, TEXT_BYTES_MAX);
        let record = |outcome| Record {
            tenant: TenantId::SYSTEM,
            verb: Some(verb),
            object: object.clone(),
            ..self.record(&tenant, ctx, deed, outcome)
        };
        self.journal.write(record(Outcome::Done)).await?;
        let result = work.await;
        if let Err(refusal) = &result {
            let code = refusal.code().into();
            self.journal.write(record(Outcome::Refused { code })).await?;
        }
        result
    }

    /// Records the start of a watch. Does not wait until the record is durable.
    pub fn audit_watch(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        space: Space,
        range: &KeyRange,
    ) -> Result<(), RequestError> {
        let Some(policy) = self.audited_reads(tenant, &ctx.requester) else {
            return Ok(());
        };
        match policy.read_audit(space, range) {
            ReadAuditLevel::Off => Ok(()),
            ReadAuditLevel::Full => {
                let record = self.read_record(tenant, ctx, AuditAction::Watch, space, range);
                self.journal.write_without_waiting(record)
            }
            ReadAuditLevel::Summary => {
                self.count_read(tenant, ctx, AuditAction::Watch, space, range)
            }
        }
    }

    async fn audit_read(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        policy: &Policy,
        space: Space,
        range: &KeyRange,
    ) -> Result<(), RequestError> {
        match policy.read_audit(space, range) {
            ReadAuditLevel::Off => Ok(()),
            ReadAuditLevel::Full => {
                let record = self.read_record(tenant, ctx, AuditAction::Read, space, range);
                self.journal.write(record).await
            }
            ReadAuditLevel::Summary => {
                self.count_read(tenant, ctx, AuditAction::Read, space, range)
            }
        }
    }

    fn count_read(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        deed: AuditAction,
        space: Space,
        range: &KeyRange,
    ) -> Result<(), RequestError> {
        let caller = self.caller(tenant, &ctx.requester);
        let kind = (tenant.id(), &*caller.name, deed);
        let prefix = prefix(&range.start);
        let counted = self.journal.reads.count(kind, space, &prefix, Instant::now(), || {
            let mut record = self.read_record(tenant, ctx, deed, space, range);
            for row in &mut record.rows {
                row.key = prefix.clone();
            }
            record
        });
        if counted {
            return Ok(());
        }
        // Records are never dropped silently: the request is rejected instead.
        let what = "too many summaries of audited reads".to_owned();
        Err(EtcdError::TooManyRequests { what }.into())
    }

    fn read_record(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        deed: AuditAction,
        space: Space,
        range: &KeyRange,
    ) -> Record {
        let verb = if deed == AuditAction::Watch { Verb::Watch } else { Verb::Read };
        let record = self.record(tenant, ctx, deed, Outcome::Done);
        Record {
            verb: Some(verb),
            object: if range.is_single() { "" } else { "range" }.into(),
            rows: vec![revealed::row(space, &range.start)],
            rows_count: 1,
            ..record
        }
    }

    pub(crate) fn record(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        deed: AuditAction,
        outcome: Outcome,
    ) -> Record {
        let caller = self.caller(tenant, &ctx.requester);
        let root = tenant.root();
        let mut origin = self.origin(ctx, &Principal::Anonymous);
        origin.proof = caller.auth_method;
        Record {
            tenant: tenant.id(),
            stamp: Stamp { unix_ms: unix_ms() },
            log_id: None,
            actor: caller.name,
            origin,
            request_id: ctx.request_id.as_ref().map(|id| id.as_bytes().clone()),
            deed,
            verb: None,
            object: "".into(),
            revision: root.revision(),
            rules_revision: Some(root.rules_revision()),
            outcome,
            rows: vec![],
            rows_count: 0,
            rows_root: None,
            sequence: None,
            more: 0,
        }
    }

    fn caller(&self, tenant: &Arc<Tenant>, requester: &Requester) -> Caller {
        let principal = self.authn.principal(&tenant.view(), requester);
        if let (Err(_), Some(id)) = (&principal, rejected_token(requester)) {
            // Without a method of authentication: the id is only claimed.
            return Caller { name: format!("token:{id}").into(), auth_method: None };
        }
        let principal = principal.unwrap_or(Principal::Anonymous);
        Caller {
            name: principal.recorded_name(&tenant.view()).into(),
            auth_method: principal.identity().map(|identity| identity.auth_method),
        }
    }

    /// Returns the tenant's policy if it audits any reads. The policy is cached until the rules change.
    fn audited_reads(&self, tenant: &Arc<Tenant>, requester: &Requester) -> Option<Arc<Policy>> {
        let rules = tenant.root().rules_revision();
        if rules == 0 || matches!(requester, Requester::Cluster) {
            return None;
        }
        let cached = self.policies.read().get(&tenant.id()).cloned();
        let policy = match cached {
            Some((of, policy)) if of == rules => policy,
            _ => {
                let view = tenant.view();
                // If the rules cannot be decoded, all reads are rejected, so there are none to audit.
                let read = document::policy(&view).ok();
                let policy = read.filter(|policy| !policy.audited.is_empty());
                let policy = policy.map(Arc::new);
                let mut policies = self.policies.write();
                if policies.len() > meridian_store::limits::TENANTS_MAX {
                    policies.clear();
                }
                let rules = meridian_store::view::View::rules_revision(&view);
                policies.insert(tenant.id(), (rules, policy.clone()));
                policy
            }
        };
        policy.filter(|_| tenant.is_audited())
    }
}

/// Cached policies by tenant, with their rules revision. `None` if no reads are audited.
pub type Policies =
    parking_lot::RwLock<std::collections::HashMap<TenantId, (u64, Option<Arc<Policy>>)>>;

/// The public id of the API token of a request. It leads to the program that still uses a token that has ended.
fn rejected_token(requester: &Requester) -> Option<&str> {
    /// Two hexadecimal numbers and a hyphen.
    const ID_BYTES_MAX: usize = 25;
    let id = match requester {
        Requester::Unverified(credentials) => match &credentials.token {
            Some(PresentedToken::Token(text)) => token::read(text)?.id,
            _ => return None,
        },
        // A stream was opened while the token was valid.
        Requester::Authenticated(held) if held.identity.kind == IdentityKind::Token => {
            &held.identity.name
        }
        _ => return None,
    };
    let is_plain = id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    (is_plain && id.len() <= ID_BYTES_MAX).then_some(id)
}

/// A bounded text without control characters. Denied requests are described, too, and their names were never checked.
fn one_line(text: &str) -> Box<str> {
    let plain = text.chars().take(TEXT_BYTES_MAX).map(|c| if c.is_control() { ' ' } else { c });
    let mut line: Box<str> = plain.collect();
    truncate(&mut line, TEXT_BYTES_MAX);
    line
}

/// Returns the client address of a request.
fn address(requester: &Requester) -> Option<Address> {
    match requester {
        Requester::Anonymous | Requester::Cluster => None,
        Requester::Unverified(credentials) => credentials.source,
        Requester::Authenticated(held) => held.access_context.source,
    }
}

/// Returns the prefix under which reads of a key are summarized: everything up to the last slash.
fn prefix(key: &Bytes) -> Bytes {
    let end = key.iter().rposition(|byte| *byte == b'/');
    key.slice(..end.map_or(0, |slash| slash + 1).min(KEY_BYTES_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_summarized_by_the_folder_of_the_key() {
        let of = |key: &'static str| prefix(&Bytes::from_static(key.as_bytes()));
        assert_eq!(of("a/b/c"), "a/b/");
        assert_eq!(of("a/b/"), "a/b/");
        assert_eq!(of("a"), "");
    }
}

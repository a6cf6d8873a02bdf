//! The exchange of two tenants with its guard and its records; see [`meridian_domain::change::guard::exchange`].

use std::sync::Arc;

use meridian_domain::change::guard::exchange::{self, ExchangeStep, RecordExchange};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::{SubjectRejection, origin};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::secrets::Secrets;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_storage::store::Tenant;

use super::subject::origins;

/// Rejects the exchange of a tenant that is protected against its deletion: the other tenant could be deleted with its data.
pub fn check_unprotected(tenants: [&Arc<Tenant>; 2]) -> Result<(), Rejection> {
    for tenant in tenants {
        if is_protected(&tenant.view())? {
            let tenant = tenant.record().name.as_str().into();
            return Err(SubjectRejection::ExchangeProtected { tenant }.into());
        }
    }
    Ok(())
}

/// Rejects an exchange that gives a tenant the data of an earlier one with its name, unless it has
/// agreed. Backups are selected by name, so the operator may have taken one for the other.
pub fn check_predecessors([first, second]: [&Arc<Tenant>; 2]) -> Result<(), Rejection> {
    for (own, other) in [(first, second), (second, first)] {
        let (view, other_name) = (own.view(), other.record().name.clone());
        if origin::has_predecessor(&other.view(), &view)?
            && !exchange::is_agreed(&view, &other_name, unix_ms())?
        {
            let (tenant, other) = (own.record().name.to_string(), other_name.to_string());
            return Err(SubjectRejection::Predecessor { tenant, other }.into());
        }
    }
    Ok(())
}

/// Runs an exchange that includes the configuration. The caller has its permission.
pub async fn with_configuration(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    [first, second]: [&Arc<Tenant>; 2],
    swap: Intent,
) -> Result<(), RequestError> {
    let rules = pipeline.known_tenant(ctx)?.view();
    let principal = pipeline.authn.principal(&rules, &ctx.requester)?;
    let author = meridian_domain::change::plan::author(ctx.call(&rules, &principal))?;
    let (change, at_ms) = (ctx.generated_change_id()?, unix_ms());
    let (mut records, mut secrets) = (vec![], vec![]);
    // Neither tenant gets a record unless both may be exchanged.
    for (own, other) in [(first, second), (second, first)] {
        let (view, other_view, other) = (own.view(), other.view(), other.record().name.clone());
        let bypassed = exchange::check(&view, &other, at_ms)?.bypassed;
        let lacking = at_low_priority(|| Secrets::new(pipeline).for_exchange(&other_view, own))?;
        secrets.push((pipeline.system_context(own.record().name.clone()), lacking));

        let rows = at_low_priority(|| exchange::changed_rows(&view, &other_view))?;
        let (change, author, reason) = (change.clone(), author.clone(), ctx.reason.clone());
        let needs_exception = !bypassed.is_empty();
        if !needs_exception && rows.as_ref().is_some_and(Vec::is_empty) {
            // Both have the same configuration.
            continue;
        }
        let step = ExchangeStep::After { rows: rows.unwrap_or_default(), bypassed };
        let record = RecordExchange { other, change, author, at_ms, reason, step };
        records.push((own.record().name.clone(), needs_exception, record));
    }

    origins::exchange(pipeline, [first, second]).await?;
    for (tenant, _, record) in records.iter().filter(|(_, needs_exception, _)| *needs_exception) {
        let before = RecordExchange { step: ExchangeStep::Before, ..record.clone() };
        write(pipeline, tenant, before).await?;
    }
    for (receiver, lacking) in secrets {
        for secret in lacking {
            pipeline.write(&receiver, Intent::feature(secret)).await?;
        }
    }

    pipeline.write(ctx, swap).await?;
    for (tenant, _, record) in records {
        // The tenants are exchanged. An error would let the caller repeat the request, and thereby undo it.
        if let Err(error) = write(pipeline, &tenant, record).await {
            tracing::error!(%tenant, %error, "the history lacks the record of an exchange; the audit trail has it");
        }
    }
    Ok(())
}

async fn write(
    pipeline: &Pipeline,
    tenant: &TenantName,
    record: RecordExchange,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    pipeline.write(&ctx, Intent::feature(record)).await.map(drop)
}

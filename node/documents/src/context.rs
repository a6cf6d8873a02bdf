//! What a change takes from the context of its request, and adds to it.

use std::sync::Arc;

use meridian_domain::actor;
use meridian_domain::audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_domain::change::plan::author;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::config::name::ChangeId;
use meridian_domain::hex::hex;
use meridian_member::pipeline::{Pipeline, RequestContext};
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;
use sha2::{Digest as _, Sha256};

/// Takes reason and ticket for the audit trail from a change, unless the metadata of the request has them.
pub fn for_change(mut ctx: RequestContext, set: &ChangeSet) -> RequestContext {
    if ctx.ticket.is_empty() {
        ctx.ticket.clone_from(&set.ticket);
        truncate(&mut ctx.ticket, TEXT_BYTES_MAX);
    }
    ctx.with_reason(&set.reason)
}

/// Generates an id for a change without one. It is derived from the request id, so that a repeated request creates the
/// same change; without a request id it is random.
pub fn generated_change_id(ctx: &RequestContext) -> Result<ChangeId, RequestError> {
    let name = match &ctx.request_id {
        Some(id) => {
            let mut digits = hex(Sha256::digest(id.as_bytes()));
            digits.truncate(12);
            format!("c-{digits}")
        }
        None => format!("c-{:012x}", rand::random::<u64>() >> 16),
    };
    Ok(ChangeId::new(&name)?)
}

/// The name under which others see the caller: the authenticated one, or the claimed one.
pub fn caller_name(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    ctx: &RequestContext,
) -> Result<Box<str>, RequestError> {
    let view = tenant.view();
    let principal = pipeline.authn.principal(&view, &ctx.requester)?;
    Ok(actor::credential(&author(ctx.call(&view, &principal))?).into())
}

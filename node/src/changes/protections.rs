//! The compliance controls that a planned change would break.

use meridian_domain::compliance::guard::preview;
use meridian_domain::config::query::ChangePreview;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{LongWork, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

/// Why the change will be rejected, for each new failure.
pub(super) async fn broken_protections(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
) -> Result<Vec<String>, RequestError> {
    let tenant = pipeline.known_tenant(ctx)?;
    let view = tenant.view();
    let (writer, approvals) = match &planned.waiting {
        Some(waiting) => (waiting.author.clone(), waiting.approvals.as_slice()),
        None => {
            let principal = pipeline.authn.principal(&view, &ctx.requester)?;
            (principal.recorded_name(&view).into(), [].as_slice())
        }
    };
    let preview = || preview(&view, planned, &writer, approvals, unix_ms());
    let found = pipeline.at_low_priority(ctx, LongWork::Reads, preview).await??;
    Ok(found.iter().map(ToString::to_string).collect())
}

//! Keeps tenants from being deleted while they are protected, shredded or swapped.

use std::sync::Arc;

use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::{SubjectRejection, scheduled, unfinished};
use meridian_member::pipeline::{Pipeline, RequestContext};
use meridian_proto::api::v1::Tenant;
use meridian_server::hooks::{Pending, TenantHook};
use meridian_storage::store::view::TenantView;

use super::wire::shred;

pub(super) struct Protection {
    pub(super) pipeline: Arc<Pipeline>,
}

impl TenantHook for Protection {
    /// Rejects the deletion of a protected or partly swapped tenant, and of one whose data will be
    /// deleted: everybody has time to notice that, and the audit trail and the certificate remain.
    fn before_deletion<'a>(&'a self, ctx: &'a RequestContext, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async move {
            // Another member may have protected it a moment ago.
            self.pipeline.barrier(ctx).await?;
            let Some(view) = self.pipeline.store.tenant_named(name).map(|it| it.view()) else {
                return Ok(());
            };
            if let (Some(scheduled), _) = scheduled::read(&view)? {
                return Err(SubjectRejection::ShredRequested { author: scheduled.author }.into());
            }
            if is_protected(&view).unwrap_or(true) {
                let tenant = name.into();
                return Err(SubjectRejection::Protected { tenant }.into());
            }
            Ok(unfinished::check_swap_finished(&view)?)
        })
    }

    fn describe(&self, view: &TenantView, message: &mut Tenant) {
        // A row of a newer version is not shown here, because that must not hide all tenants.
        let (scheduled, _) = scheduled::read(view).unwrap_or_default();
        message.shred = scheduled.as_ref().map(shred);
        message.protected = is_protected(view).unwrap_or_default();
        message.incomplete = unfinished::is_incomplete(view).unwrap_or_default();
        if let Ok(Some(other)) = unfinished::partner(view) {
            message.unfinished_swap = other.into();
        }
    }
}

//! Requests for the deletion of all data of a tenant. After the waiting time, [`super::leader`] carries it out.

use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_domain::access::Action;
use meridian_domain::intent::Intent;
use meridian_domain::subject::shred::{
    CancelShred, ConfirmShred, ReadScheduledShred, RequestShred, WAIT_SECONDS_DEFAULT,
};
use meridian_domain::subject::{SubjectRejection, scheduled};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{
    CancelShredRequest, ConfirmShredRequest, ConfirmShredResponse, ErasureCertificate,
    ScheduledShredRequest, Shred, ShredTenantRequest, ShredTenantResponse,
};
use meridian_storage::store::Tenant;
use tonic::Request;

use super::Subjects;
use super::wire::shred;

impl Subjects {
    /// The tenant of a request that contains its name. Callers without the permission do not learn that the name is wrong.
    async fn named_tenant(
        &self,
        ctx: &RequestContext,
        name: &str,
        write: &Intent,
    ) -> Result<Arc<Tenant>, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        let action = Action::Write(write);
        self.pipeline.permit(ctx, &tenant, action).await?;
        if name != ctx.tenant.as_str() {
            return Err(SubjectRejection::NotConfirmed.into());
        }
        Ok(tenant)
    }

    pub(super) async fn request_shred(
        &self,
        request: &Request<ShredTenantRequest>,
    ) -> Result<ShredTenantResponse, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let message = request.get_ref();
        let write = Intent::feature(RequestShred {
            wait_seconds: message.wait_seconds.unwrap_or(WAIT_SECONDS_DEFAULT),
        });
        let tenant = self.named_tenant(&ctx, &message.tenant, &write).await?;
        let revision = self.pipeline.write(&ctx, write).await?.revision;
        Ok(ShredTenantResponse { shred: stored(&tenant)?, revision })
    }

    pub(super) async fn agree_to_shred(
        &self,
        request: &Request<ConfirmShredRequest>,
    ) -> Result<ConfirmShredResponse, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let message = request.get_ref();
        let now_ms = unix_ms();
        let ctx = ctx.at(now_ms);
        let write = Intent::feature(ConfirmShred { wait_seconds: message.wait_seconds });
        let tenant = self.named_tenant(&ctx, &message.tenant, &write).await?;
        let revision = self.pipeline.write(&ctx, write).await?.revision;
        let shred = stored(&tenant)?;
        let mut certificate = None;
        if message.wait_seconds == 0 && !self.pipeline.is_halted(&tenant) {
            certificate = self.shred_now(&ctx, &tenant, now_ms).await;
        }
        Ok(ConfirmShredResponse { shred, certificate, revision })
    }

    /// Deletes the data without waiting for the leader, so that the caller gets the certificate.
    async fn shred_now(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        due_ms: u64,
    ) -> Option<ErasureCertificate> {
        let deleted = async {
            let erased = Secrets::new(&self.pipeline).shred_tenant(tenant, due_ms).await?;
            self.finish(ctx, erased, false).await
        };
        match deleted.await {
            Ok(certificate) => certificate,
            Err(error) => {
                let tenant = &ctx.tenant;
                tracing::warn!(%tenant, %error, "cannot delete the data of a tenant yet; the leader will repeat it");
                None
            }
        }
    }

    /// Returns the revision.
    pub(super) async fn withdraw_shred(
        &self,
        request: &Request<CancelShredRequest>,
    ) -> Result<i64, RequestError> {
        self.pipeline.write_for(request, CancelShred).await
    }

    pub(super) async fn read_shred(
        &self,
        request: &Request<ScheduledShredRequest>,
    ) -> Result<Option<Shred>, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let read = &ReadScheduledShred;
        let read = self.pipeline.read(&ctx, read, Consistency::Linearizable);
        Ok(read.await?.content.as_ref().map(shred))
    }
}

/// The request in the state of this member. `None` if it was cancelled or carried out since.
fn stored(tenant: &Arc<Tenant>) -> Result<Option<Shred>, RequestError> {
    let (scheduled, _) = scheduled::read(&tenant.view())?;
    Ok(scheduled.as_ref().map(shred))
}

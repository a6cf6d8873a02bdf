//! The subject service: data subjects, erasures and their certificates. [`meridian_documents::secrets::subjects`] seals and erases values.

mod certificate;
pub mod leader;
pub mod origins;
mod protection;
pub mod purge;
mod routes;
mod shred;
pub mod traces;
mod wire;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_documents::secrets::Secrets;
use meridian_domain::access::Operation;
use meridian_domain::secret::SecretRejection;
use meridian_domain::secret::destroyed_keys::are_subjects_restorable;
use meridian_domain::subject::protection::ProtectTenant;
use meridian_domain::subject::record::StoredErasure;
use meridian_domain::subject::{Erased, ListErasures, SubjectRejection};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::subject_service_server::{SubjectService, SubjectServiceServer};
use meridian_proto::api::v1::{
    CancelShredRequest, CancelShredResponse, ConfirmShredRequest, ConfirmShredResponse,
    EraseSubjectRequest, EraseSubjectResponse, Erasure, ErasureCertificate,
    ErasureCertificateRequest, ErasureCertificateResponse, ListErasuresRequest,
    ListErasuresResponse, ListSubjectsRequest, ListSubjectsResponse, ProtectTenantRequest,
    ProtectTenantResponse, ScheduledShredRequest, ScheduledShredResponse, ShowSubjectRequest,
    ShowSubjectResponse, ShredTenantRequest, ShredTenantResponse,
};
use meridian_server::add_service;
use meridian_server::backup::Backups;
use meridian_server::feature::Setup;
use tonic::{Request, Response};

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(
        member,
        SubjectServiceServer::new(Subjects::new(member.pipeline(), Arc::clone(&member.backups)))
    );
    member.hooks.tenants.push(Arc::new(protection::Protection { pipeline: member.pipeline() }));
    member.spawn(leader::run(member.pipeline()));

    let purge = purge::Purge::new(member.pipeline());
    member.spawn(Arc::clone(&purge).run());
    let traces = Arc::new(traces::Traces { pipeline: member.pipeline(), purge });
    member.add_member_method(traces::ASK_TRACES, move |body, _| {
        let traces = Arc::clone(&traces);
        async move { traces.answer(body).await }
    });
}

pub struct Subjects {
    pipeline: Arc<Pipeline>,
    backups: Arc<Backups>,
}

impl Subjects {
    pub fn new(pipeline: Arc<Pipeline>, backups: Arc<Backups>) -> Self {
        Self { pipeline, backups }
    }

    async fn read_erasures(
        &self,
        ctx: &RequestContext,
        number: Option<u64>,
    ) -> Result<Vec<StoredErasure>, RequestError> {
        let read = ListErasures { number };
        let answer = self.pipeline.read(ctx, &read, Consistency::Linearizable);
        Ok(answer.await?.content)
    }

    /// Why a subject cannot be erased that was not found: nobody can find it while the keys of the tenant are destroyed, but it could
    /// come back with them.
    fn why_missing(
        &self,
        ctx: &RequestContext,
        missing: RequestError,
    ) -> Result<RequestError, RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        Ok(if are_subjects_restorable(&tenant.view())? {
            SecretRejection::RestorableKeys.into()
        } else {
            missing
        })
    }

    /// Finishes an erasure and issues its certificate.
    async fn finish(
        &self,
        ctx: &RequestContext,
        stored: StoredErasure,
        purge: bool,
    ) -> Result<Option<ErasureCertificate>, RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        Secrets::new(&self.pipeline).finish_erasure(&tenant, &stored).await?;
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let mut newest = self.read_erasures(&system, Some(stored.erasure.number)).await?;
        let stored = newest.pop().unwrap_or(stored);
        self.certify(&tenant, stored, purge).await.map(Some)
    }
}

fn is_missing(error: &RequestError) -> bool {
    let RequestError::Rejection(rejection) = error else {
        return false;
    };
    matches!(rejection.feature(), Some(SubjectRejection::NotFound))
}

fn message(stored: &StoredErasure) -> Erasure {
    let erasure = &stored.erasure;
    Erasure {
        number: erasure.number,
        tenant: erasure.what == Erased::Tenant,
        erased_unix_ms: erasure.erased_ms,
        author: meridian_domain::actor::credential(&erasure.author),
        values: erasure.deleted.iter().map(|deleted| deleted.count).sum(),
    }
}

#[meridian_macros::async_service]
impl SubjectService for Subjects {
    async fn list(&self, request: Request<ListSubjectsRequest>) -> Answer<ListSubjectsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let subjects = Secrets::new(&self.pipeline).subjects(&ctx).await?;
        Ok(Response::new(ListSubjectsResponse { subjects }))
    }

    async fn show(&self, request: Request<ShowSubjectRequest>) -> Answer<ShowSubjectResponse> {
        let ctx = self.pipeline.context(&request)?;
        let subject = &request.get_ref().subject;
        let secrets = Secrets::new(&self.pipeline).secrets_of_subject(&ctx, subject).await?;
        Ok(Response::new(ShowSubjectResponse {
            secrets: secrets.iter().map(ToString::to_string).collect(),
        }))
    }

    async fn erase(&self, request: Request<EraseSubjectRequest>) -> Answer<EraseSubjectResponse> {
        let ctx = self.pipeline.context(&request)?;
        let subject = &request.get_ref().subject;
        let erased = match Secrets::new(&self.pipeline).erase_subject(&ctx, subject).await {
            Err(error) if is_missing(&error) => {
                return Err(self.why_missing(&ctx, error)?.into());
            }
            erased => erased?,
        };
        let certificate = self.finish(&ctx, erased, false).await?;
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(EraseSubjectResponse { certificate, revision }))
    }

    async fn shred_tenant(
        &self,
        request: Request<ShredTenantRequest>,
    ) -> Answer<ShredTenantResponse> {
        Ok(Response::new(self.request_shred(&request).await?))
    }

    async fn confirm_shred(
        &self,
        request: Request<ConfirmShredRequest>,
    ) -> Answer<ConfirmShredResponse> {
        Ok(Response::new(self.agree_to_shred(&request).await?))
    }

    async fn cancel_shred(
        &self,
        request: Request<CancelShredRequest>,
    ) -> Answer<CancelShredResponse> {
        let revision = self.withdraw_shred(&request).await?;
        Ok(Response::new(CancelShredResponse { revision }))
    }

    async fn scheduled_shred(
        &self,
        request: Request<ScheduledShredRequest>,
    ) -> Answer<ScheduledShredResponse> {
        let shred = self.read_shred(&request).await?;
        Ok(Response::new(ScheduledShredResponse { shred }))
    }

    async fn protect_tenant(
        &self,
        request: Request<ProtectTenantRequest>,
    ) -> Answer<ProtectTenantResponse> {
        let is_protected = request.get_ref().protected;
        let protect = ProtectTenant { is_protected };
        let revision = self.pipeline.write_for(&request, protect).await?;
        Ok(Response::new(ProtectTenantResponse { revision }))
    }

    async fn erasures(
        &self,
        request: Request<ListErasuresRequest>,
    ) -> Answer<ListErasuresResponse> {
        let ctx = self.pipeline.context(&request)?;
        let erasures = self.read_erasures(&ctx, None).await?;
        Ok(Response::new(ListErasuresResponse { erasures: erasures.iter().map(message).collect() }))
    }

    async fn certificate(
        &self,
        request: Request<ErasureCertificateRequest>,
    ) -> Answer<ErasureCertificateResponse> {
        let ctx = self.pipeline.context(&request)?;
        let ErasureCertificateRequest { number, purge } = *request.get_ref();
        let mut found = self.read_erasures(&ctx, Some(number)).await?;
        if purge {
            // All tenants pay for the snapshots.
            let operation = Operation::Defragment;
            self.pipeline.permit_operation(&ctx, operation).await?;
        }
        let missing = || RequestError::from(SubjectRejection::NotFound);
        let stored = found.pop().ok_or_else(missing)?;
        let certificate = self.finish(&ctx, stored, purge).await?;
        Ok(Response::new(ErasureCertificateResponse { certificate }))
    }
}

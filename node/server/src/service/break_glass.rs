//! The break-glass service: creates shares of a secret, and exchanges them for a session with all permissions for one
//! hour.
//!
//! Every attempt is counted, logged as a warning and audited, whether it succeeds or not. The secret has 256 bits, so
//! it needs no slow hash, and wrong shares never lock out the owners of the right ones. After many wrong attempts from
//! one address further wrong attempts are rejected without an audit record.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_data_plane::service::Answer;
use meridian_member::authn::credentials::source;
use meridian_member::authn::failures::{Attempt, Lock};
use meridian_member::authn::session::{self, Holder, Session};
use meridian_member::authn::{shares, unix_ms};
use meridian_member::metrics;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_storage::store::Tenant;
use meridian_store::access::change::AccessChange;
use meridian_store::access::grant::Address;
use meridian_store::access::shares::BreakGlassShares;
use meridian_store::access::{Action, document, key, query};
use meridian_store::audit::record::Outcome;
use meridian_store::intent::Intent;
use meridian_store::rejection::Rejection;
use meridian_store_proto::api::v1::break_glass_service_server::BreakGlassService;
use meridian_store_proto::api::v1::{
    MakeSharesRequest, MakeSharesResponse, OpenRequest, OpenResponse, ShowSharesRequest,
    ShowSharesResponse,
};
use tonic::{Request, Response};

/// After ten wrong attempts, further ones from the same address are not audited for this time.
const LOCK: Lock = Lock { after: 10, span: Duration::from_mins(30) };
/// The user name under which failures are counted. No real user can have it.
const ACCOUNT: &str = "\0shares";
/// Maximum length of the reason, in bytes.
const REASON_BYTES_MAX: usize = meridian_store::audit::record::TEXT_BYTES_MAX;

pub struct BreakGlass {
    pipeline: Arc<Pipeline>,
}

impl BreakGlass {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    async fn make(
        &self,
        request: Request<MakeSharesRequest>,
    ) -> Result<MakeSharesResponse, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let MakeSharesRequest { needed, made } = request.into_inner();
        let (Ok(needed), Ok(made)) = (u8::try_from(needed), u8::try_from(made)) else {
            return Err(Rejection::InvalidShares.into());
        };
        if !BreakGlassShares::is_valid(needed, made) {
            return Err(Rejection::InvalidShares.into());
        }
        self.pipeline.barrier(&ctx).await?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let generation = document::shares(&tenant.view())?.map_or(0, |kept| kept.generation);
        let made = shares::make(tenant.id(), generation, needed, made);
        let check = made.record.secret_hash;
        let change = AccessChange::SharesSet(made.record);
        let revision = self.pipeline.write(&ctx, Intent::Access(change)).await?.revision;
        let kept = document::shares(&tenant.view())?;
        if kept.is_none_or(|kept| kept.secret_hash != check || kept.generation != generation + 1) {
            // Another request created shares at the same time, so these ones are not valid.
            return Err(meridian_raft::Unavailable::OutcomeUnknown.into());
        }
        tracing::warn!(tenant = %ctx.tenant, needed, "created break-glass shares; older shares are no longer valid");
        Ok(MakeSharesResponse { shares: made.texts, revision })
    }

    async fn open(&self, request: Request<OpenRequest>) -> Result<OpenResponse, RequestError> {
        let mut ctx = self.pipeline.context(&request)?;
        // Other credentials are ignored: invalid ones would only cause a rejection.
        ctx.requester = meridian_member::authn::Requester::Anonymous;
        let from = source(request.extensions());
        let OpenRequest { shares: texts, reason } = request.into_inner();
        if reason.trim().is_empty() || reason.len() > REASON_BYTES_MAX {
            return Err(EtcdError::ReasonMissing.into());
        }
        let (id, secret) = shares::combine(&texts).map_err(|trouble| {
            metrics::BREAK_GLASS.with_label_values(&["failed"]).inc();
            EtcdError::InvalidShares(trouble)
        })?;
        let attempt = Attempt { tenant: id, user: ACCOUNT, generation: 0, from };
        let failures = &self.pipeline.authn.failures;
        self.pipeline.barrier(&ctx).await?;
        let tenant = self.pipeline.store.tenant(id);
        let stored = match &tenant {
            Some(tenant) => document::shares(&tenant.view())?,
            None => None,
        };
        ctx.reason = reason.into();
        let opened = stored.filter(|stored| shares::matches(stored, &secret));
        let (Some(tenant), Some(stored)) = (&tenant, opened) else {
            if failures.wait(attempt, LOCK, Instant::now()).is_some() {
                let what = "too many wrong shares came from this address".into();
                return Err(EtcdError::TooManyRequests { what }.into());
            }
            failures.record(attempt, Instant::now());
            metrics::BREAK_GLASS.with_label_values(&["failed"]).inc();
            tracing::warn!(?from, "rejected invalid break-glass shares");
            if let Some(tenant) = &tenant {
                let code = Rejection::AuthFailed.code().into();
                let denied = Outcome::Denied { code };
                let recorded = self.pipeline.audit_break_glass(tenant, &ctx, "", from, denied);
                recorded.await?;
            }
            return Err(Rejection::AuthFailed.into());
        };
        failures.reset(attempt);
        open_session(&self.pipeline, tenant, &ctx, stored.generation, from).await
    }
}

/// Records and opens a session with all permissions. It ends when the tenant gets shares of another `generation`.
pub(crate) async fn open_session(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    ctx: &RequestContext,
    generation: u64,
    from: Option<Address>,
) -> Result<OpenResponse, RequestError> {
    let expires_ms = unix_ms().saturating_add(session::BREAK_GLASS_MS);
    let name = format!("{:016x}", rand::random::<u64>());
    pipeline.audit_break_glass(tenant, ctx, &name, from, Outcome::Done).await?;
    metrics::BREAK_GLASS.with_label_values(&["opened"]).inc();
    tracing::error!(
        tenant = %tenant.record().name,
        session = name,
        ?from,
        "break-glass session opened: its owner has all permissions for one hour"
    );
    let session = Session {
        tenant: tenant.id(),
        holder: Holder::BreakGlass(name),
        generation,
        expires_ms,
        sign_in: None,
    };
    let key = pipeline.cluster_key(key::SESSION).await?;
    Ok(OpenResponse { token: session::write(&key, &session), expires_unix_ms: expires_ms })
}

#[meridian_macros::async_service]
impl BreakGlassService for BreakGlass {
    async fn make_shares(&self, request: Request<MakeSharesRequest>) -> Answer<MakeSharesResponse> {
        Ok(Response::new(self.make(request).await?))
    }

    async fn show_shares(&self, request: Request<ShowSharesRequest>) -> Answer<ShowSharesResponse> {
        let ctx = self.pipeline.context(&request)?;
        self.pipeline.barrier(&ctx).await?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        // Requires the same permission as the trust settings.
        self.pipeline.permit(&ctx, &tenant, Action::Read(&query::Trust)).await?;
        let kept = document::shares(&tenant.view())?;
        Ok(Response::new(kept.map_or_else(ShowSharesResponse::default, |kept| {
            ShowSharesResponse {
                needed: kept.threshold.into(),
                made: kept.total.into(),
                generation: kept.generation,
            }
        })))
    }

    async fn open(&self, request: Request<OpenRequest>) -> Answer<OpenResponse> {
        Ok(Response::new(self.open(request).await?))
    }
}

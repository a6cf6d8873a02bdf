//! The rotation service. [`crate::rotation`] executes the rotations.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_domain::access::Action;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::intent::Intent;
use meridian_domain::name::is_target_name;
use meridian_domain::rotation::account::{Account, CreateAccount, ListAccounts, RevokeAccount};
use meridian_domain::rotation::request::required_to_set;
use meridian_domain::rotation::{
    ChangeRotation, ListRotations, Operation, ReadRotation, RotationRejection,
};
use meridian_domain::secret::SecretName;
use meridian_domain::text::excerpt;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_notifier::targets::Kind;
use meridian_proto::api::v1::rotation_service_server::RotationService;
use meridian_proto::api::v1::{
    CreateAccountRequest, CreateAccountResponse, ListAccountsRequest, ListAccountsResponse,
    ListRotationsRequest, ListRotationsResponse, PauseRotationRequest, PauseRotationResponse,
    RemoveRotationRequest, RemoveRotationResponse, ResolveRotationRequest, ResolveRotationResponse,
    RevokeAccountRequest, RevokeAccountResponse, RotationPolicy, RunRotationRequest,
    RunRotationResponse, SetRotationRequest, SetRotationResponse, ShowRotationRequest,
    ShowRotationResponse,
};
use meridian_rotator::{Accounts, Failure, Value, find_target};
use tonic::{Request, Response};

use super::wire::{self, TargetKind};
use crate::rotation;

/// The lifetime of an account if the request contains none.
const ACCOUNT_TTL_SECONDS: u32 = 60 * 60;

pub struct Rotations {
    pipeline: Arc<Pipeline>,
}

fn name(text: &str) -> Result<SecretName, RequestError> {
    let name: Result<SecretName, ConfigRejection> = text.parse();
    Ok(name?)
}

fn invalid(what: String) -> RequestError {
    RotationRejection::Invalid { what }.into()
}

/// Writes the details of a failure to the log, where operators find them.
fn not_created(ctx: &RequestContext, target: &str, failure: &Failure) -> RequestError {
    let (cause, target) = (failure.cause, target.to_owned());
    tracing::warn!(tenant = %ctx.tenant, target, detail = %failure, "no account was created");
    RotationRejection::Target { target, cause }.into()
}

impl Rotations {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Changes a rotation. Returns the revision.
    async fn change<T>(
        &self,
        request: &Request<T>,
        secret: &str,
        operation: Operation,
    ) -> Result<i64, RequestError> {
        let change = ChangeRotation { secret: name(secret)?, operation };
        self.pipeline.write_for(request, change).await
    }

    /// Checks the permission to set a rotation. Others must not learn which targets exist.
    async fn permit_set(
        &self,
        ctx: &RequestContext,
        secret: &str,
        target: &str,
    ) -> Result<(), RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        let target = Some(target).filter(|target| !target.is_empty());
        let required = required_to_set(&name(secret)?, target);
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&required)).await
    }

    /// Creates a short-lived account. Its row is committed first, so that the leader removes the account in any case.
    async fn issue(
        &self,
        ctx: &RequestContext,
        target: &str,
        ttl_seconds: u32,
    ) -> Result<(Account, Value), RequestError> {
        if !is_target_name(target) {
            return Err(invalid("the name of the target is not valid".into()));
        }
        let name: Box<str> = format!("meridian_{:016x}", rand::random::<u64>()).into();
        let now_ms = unix_ms();
        let create = CreateAccount { name: name.clone(), target: target.into(), ttl_seconds };
        let expires_ms = now_ms + u64::from(ttl_seconds) * 1_000;
        let create = Intent::feature(create);
        // Checked first: others must not learn which targets exist.
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &tenant, Action::Write(&create)).await?;
        let targets = &self.pipeline.settings.rotation.targets;
        let accounts = Accounts::new(target, ctx.tenant.as_str(), targets);
        let accounts = accounts.map_err(|failure| not_created(ctx, target, &failure))?;
        // A repeated request creates another account, which nobody would remove without a row of its own.
        self.pipeline.write(&ctx.without_request_id().at(now_ms), create).await?;
        let until = UNIX_EPOCH + Duration::from_millis(expires_ms);
        match accounts.create(&name, until).await {
            Ok(value) => {
                let account = Account {
                    name,
                    target: target.into(),
                    expires_ms,
                    remove_ms: expires_ms,
                    failures: 0,
                };
                Ok((account, value))
            }
            Err(failure) => {
                let error = not_created(ctx, target, &failure);
                // It may exist after all. The leader removes it now instead of at its end.
                let system = self.pipeline.system_context(ctx.tenant.clone());
                let revoke = Intent::feature(RevokeAccount { name });
                self.pipeline.write(&system, revoke).await?;
                Err(error)
            }
        }
    }

    /// The kind of a target of the tenant; `None` if the name is empty.
    fn target_kind(&self, tenant: &str, name: &str) -> Result<Option<TargetKind>, RequestError> {
        if name.is_empty() {
            return Ok(None);
        }
        let targets = &self.pipeline.settings.rotation.targets;
        let Some(target) = find_target(targets, tenant, name) else {
            let target = excerpt(name).into();
            return Err(RotationRejection::NoSuchTarget { target }.into());
        };
        match &target.kind {
            Kind::Postgresql(settings) if settings.roles.is_empty() => {
                let what =
                    format!("the target {name} has only short-lived accounts, and no `roles`");
                Err(invalid(what))
            }
            Kind::Postgresql(_) => Ok(Some(TargetKind::PostgreSql)),
            Kind::CertificateAuthority(_) => Ok(Some(TargetKind::Certificate)),
            Kind::Webhook(_) => Ok(Some(TargetKind::Webhook)),
        }
    }
}

#[meridian_macros::async_service]
impl RotationService for Rotations {
    async fn set(&self, request: Request<SetRotationRequest>) -> Answer<SetRotationResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.get_ref();
        let empty = RotationPolicy::default();
        let policy = message.policy.as_ref().unwrap_or(&empty);
        self.permit_set(&ctx, &message.secret, &policy.target).await?;
        let kind = self.target_kind(ctx.tenant.as_str(), &policy.target)?;
        let policy = wire::policy(policy, kind)
            .map_err(|field| invalid(format!("the field {field} of the policy is not valid")))?;

        let (secret, takes_over) = (name(&message.secret)?, message.take_over);
        rotation::policy::check(&self.pipeline, &ctx, &secret, &policy, takes_over).await?;
        let operation =
            if takes_over { Operation::TakeOver(policy) } else { Operation::Set(policy) };
        let revision = self.change(&request, &message.secret, operation).await?;
        Ok(Response::new(SetRotationResponse { revision }))
    }

    async fn remove(
        &self,
        request: Request<RemoveRotationRequest>,
    ) -> Answer<RemoveRotationResponse> {
        let secret = &request.get_ref().secret;
        let revision = self.change(&request, secret, Operation::Remove).await?;
        Ok(Response::new(RemoveRotationResponse { revision }))
    }

    async fn show(&self, request: Request<ShowRotationRequest>) -> Answer<ShowRotationResponse> {
        let read = ReadRotation(name(&request.get_ref().secret)?);
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(ShowRotationResponse { rotation: Some(wire::rotation(&found)) }))
    }

    async fn list(&self, request: Request<ListRotationsRequest>) -> Answer<ListRotationsResponse> {
        let read = ListRotations { needs_operator: request.get_ref().needs_operator };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(ListRotationsResponse {
            rotations: found.iter().map(wire::rotation).collect(),
        }))
    }

    async fn run(&self, request: Request<RunRotationRequest>) -> Answer<RunRotationResponse> {
        let message = request.get_ref();
        let operation = match message.end_connections_after_seconds {
            Some(grace_seconds) => Operation::Revoke { grace_seconds },
            None => Operation::Run { ends_grace: message.end_grace },
        };
        let ending_connections = matches!(operation, Operation::Revoke { .. });
        let revision = self.change(&request, &message.secret, operation).await?;
        Ok(Response::new(RunRotationResponse { revision, ending_connections }))
    }

    async fn pause(&self, request: Request<PauseRotationRequest>) -> Answer<PauseRotationResponse> {
        let message = request.get_ref();
        let operation = if message.paused { Operation::Pause } else { Operation::Resume };
        let revision = self.change(&request, &message.secret, operation).await?;
        Ok(Response::new(PauseRotationResponse { revision }))
    }

    async fn create_account(
        &self,
        request: Request<CreateAccountRequest>,
    ) -> Answer<CreateAccountResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.get_ref();
        let ttl_seconds = match message.ttl_seconds {
            0 => ACCOUNT_TTL_SECONDS,
            seconds => seconds,
        };
        let (account, value) = self.issue(&ctx, &message.target, ttl_seconds).await?;
        Ok(Response::new(CreateAccountResponse {
            account: Some(wire::account(&account, unix_ms())),
            value: Bytes::copy_from_slice(&value),
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }

    async fn list_accounts(
        &self,
        request: Request<ListAccountsRequest>,
    ) -> Answer<ListAccountsResponse> {
        let found = self.pipeline.read_for(&request, ListAccounts).await?;
        let now_ms = unix_ms();
        let accounts = found.iter().map(|account| wire::account(account, now_ms));
        Ok(Response::new(ListAccountsResponse { accounts: accounts.collect() }))
    }

    async fn revoke_account(
        &self,
        request: Request<RevokeAccountRequest>,
    ) -> Answer<RevokeAccountResponse> {
        let revoke = RevokeAccount { name: request.get_ref().name.as_str().into() };
        let revision = self.pipeline.write_for(&request, revoke).await?;
        Ok(Response::new(RevokeAccountResponse { revision }))
    }

    async fn resolve(
        &self,
        request: Request<ResolveRotationRequest>,
    ) -> Answer<ResolveRotationResponse> {
        let message = request.get_ref();
        let resolution = wire::resolution(&message.resolution).ok_or_else(|| {
            invalid("the resolution must be retry, keep-current or use-new".into())
        })?;
        let operation = Operation::Resolve(resolution);
        let revision = self.change(&request, &message.secret, operation).await?;
        Ok(Response::new(ResolveRotationResponse { revision }))
    }
}

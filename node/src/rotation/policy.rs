//! Checks a policy before it is stored, so that its author learns what would stop the first run.
//!
//! Every run checks again. So a value that this member cannot open now, or a target that does not
//! answer, is no reason to reject.

use meridian_documents::secrets::revoked::deadline_for_target;
use meridian_domain::name::TenantName;
use meridian_domain::rotation::{Cause, Policy, RotationRejection, rows};
use meridian_domain::secret::SecretName;
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_rotator::{Call, Change, Failure, Rotator};
use tokio::time::timeout_at;

use super::current::{self, locked};
use super::logins::Logins;
use super::stored;

/// Rejects a policy that would not keep the form of the value, or would end a login that is in use.
pub async fn check(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    secret: &SecretName,
    policy: &Policy,
    takes_over: bool,
) -> Result<(), RequestError> {
    let (tenant, targets) = (&ctx.tenant, &pipeline.settings.rotation.targets);
    let before = stored(pipeline, tenant, secret).await?;
    // Ending a grace period revokes a credential, which must work with any value.
    let protects = before.is_some_and(|it| it.rotation.protects_previous(it.labels));
    if protects && policy.grace_seconds == 0 {
        return Ok(());
    }
    let (Ok(rotator), Ok(value)) = (
        Rotator::new(&policy.rotator, tenant.as_str(), targets),
        current::value(pipeline, tenant, secret).await,
    ) else {
        return Ok(());
    };
    if let Some(Err(failure)) = value.as_ref().map(|value| rotator.check(value.expose())) {
        let what = format!("{secret} cannot be rotated: {}", failure.explanation());
        return Err(RotationRejection::Invalid { what }.into());
    }

    // The schedule of an existing rotation can be changed, whatever holds it up. If the target
    // belongs to another secret, the write says so.
    let target = policy.rotator.target().unwrap_or_default();
    let is_claimed = rows::owner(&pipeline.known_tenant(ctx)?.view(), target)?.is_some();
    if is_claimed || !rotator.can_end_logins(Change::Any) {
        return Ok(());
    }
    let call = Call {
        tenant: tenant.to_string(),
        secret: secret.to_string(),
        fence: 0,
        ends_connections: false,
        takes_over,
    };
    let logins = Logins { pipeline, tenant, secret, rotator: &rotator, call: &call };
    match timeout_at(deadline_for_target(ctx), check_roles(&logins, value)).await {
        Ok(Err(failure)) if matches!(failure.cause, Cause::InUse | Cause::Unconfirmed) => {
            let (secret, why) = (secret.to_string(), failure.explanation().into());
            Err(RotationRejection::LoginInUse { secret, why }.into())
        }
        _ => Ok(()),
    }
}

async fn check_roles(logins: &Logins<'_>, value: Option<SecretBytes>) -> Result<(), Failure> {
    if value.is_none() && logins.secret.environment.is_none() {
        check_environments(logins.pipeline, logins.tenant, logins.secret, logins.rotator).await?;
    }
    logins.check(Change::Any, value.as_slice()).await?;
    logins.rotator.prepare(logins.call, value.as_ref().map(SecretBytes::expose)).await.map(drop)
}

/// A first value for all environments must not give them the database that only one has so far.
async fn check_environments(
    pipeline: &Pipeline,
    tenant: &TenantName,
    secret: &SecretName,
    rotator: &Rotator,
) -> Result<(), Failure> {
    let mut found = None;
    let application = Some(secret.application.clone());
    let visited = current::visit_all(pipeline, tenant, application, |name, value| {
        if name.key == secret.key && rotator.is_named_by(value) {
            found.clone_from(&name.environment);
        }
    });
    visited.await.map_err(|error| locked(&error))?;

    let Some(environment) = found else { return Ok(()) };
    let reason = format!(
        "only the value for {environment} names this server, and all other environments would get \
         a login; add --env {environment}"
    );
    Err(Failure::explained(Cause::InUse, reason))
}

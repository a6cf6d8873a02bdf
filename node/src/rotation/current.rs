//! Reads the values of a rotated secret, and checks the one that a rotation would replace.

use meridian_domain::name::TenantName;
use meridian_domain::rotation::{Policy, ReadRotation, RotationRejection};
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::{Label, SecretName, Selector, rows};
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::secrets::Secrets;
use meridian_member::status::RequestError;
use meridian_rotator::Rotator;

/// The value that programs get, which may be inherited; `None` if they get none.
pub(super) async fn value(
    pipeline: &Pipeline,
    tenant: &TenantName,
    secret: &SecretName,
) -> Result<Option<SecretBytes>, RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    let read = ReadValue { name: secret.clone(), selector: Selector::Label(Label::Current) };
    match Secrets::new(pipeline).read_secret(&ctx, &read).await {
        Ok((_, value)) => Ok(Some(value)),
        Err(RequestError::Rejection(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A version of exactly this secret. While it has only a pending one, [`ReadValue`] would look in
/// the secret that it inherits.
pub(super) async fn version(
    pipeline: &Pipeline,
    tenant: &TenantName,
    name: &SecretName,
    number: u32,
) -> Result<SecretBytes, RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    let (versions, _) = rows::versions(&pipeline.known_tenant(&ctx)?.view(), name)?;
    let version =
        versions.readable(Selector::Number(number)).map_err(|why| rows::rejected(name, why))?;

    let secret = AppliedSecret { name: name.clone(), version: version.clone() };
    let read = ReadKey { secret, environment: name.environment.clone() };
    Ok(Secrets::new(pipeline).read_key(&ctx, &read).await?.1)
}

/// Rejects a policy whose rotations would not keep the form of the value. Every run checks this
/// again, so a value that this member cannot open now is no reason to reject.
pub async fn check(
    pipeline: &Pipeline,
    tenant: &TenantName,
    secret: &SecretName,
    policy: &Policy,
) -> Result<(), RequestError> {
    let Ok(Some(value)) = value(pipeline, tenant, secret).await else {
        return Ok(());
    };
    let rotator =
        Rotator::new(&policy.rotator, tenant.as_str(), &pipeline.settings.rotation.targets);
    let Err(failure) = rotator.and_then(|rotator| rotator.check(value.expose())) else {
        return Ok(());
    };

    // Ending a grace period revokes a credential, which must work with any value.
    if policy.grace_seconds == 0 {
        let (ctx, read) = (pipeline.system_context(tenant.clone()), ReadRotation(secret.clone()));
        let stored = pipeline.read(&ctx, &read, Consistency::Linearizable).await;
        if stored.is_ok_and(|it| it.content.rotation.protects_previous(it.content.labels)) {
            return Ok(());
        }
    }
    let reason = failure.reason.as_deref().unwrap_or(failure.cause.explanation());
    Err(RotationRejection::Invalid { what: format!("{secret} cannot be rotated: {reason}") }.into())
}

//! Opens the values that rotations need.

use meridian_documents::secrets::Secrets;
use meridian_domain::config::name::Application;
use meridian_domain::name::TenantName;
use meridian_domain::rotation::Cause;
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::read::{List, ListedSecret, ReadValue};
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::{Label, SecretName, SecretRejection, Selector, rows};
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_rotator::Failure;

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

/// Those of some versions of a secret that still exist.
pub(super) async fn versions(
    pipeline: &Pipeline,
    tenant: &TenantName,
    name: &SecretName,
    numbers: &[Option<u32>],
) -> Result<Vec<SecretBytes>, RequestError> {
    let mut found = vec![];
    for number in numbers.iter().flatten() {
        match version(pipeline, tenant, name, *number).await {
            Ok(value) => found.push(value),
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(SecretRejection::Version { .. })) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// Visits the current values of all secrets, or of those of one application, in all environments.
pub(super) async fn visit_all(
    pipeline: &Pipeline,
    tenant: &TenantName,
    application: Option<Application>,
    mut visit: impl FnMut(&SecretName, &[u8]) + Send,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    let all = pipeline.read(&ctx, &List { application }, Consistency::Linearizable).await?.content;
    for ListedSecret { name, versions, .. } in all {
        let Ok(version) = versions.readable(Selector::Label(Label::Current)) else { continue };
        let environment = name.environment.clone();
        let read =
            ReadKey { secret: AppliedSecret { name, version: version.clone() }, environment };

        let ctx = pipeline.system_context(tenant.clone());
        let opened = match pipeline.read(&ctx, &read, Consistency::Serializable).await {
            Ok(stored) => Secrets::new(pipeline).reveal_stored(&ctx, stored.content).await,
            Err(error) => Err(error),
        };
        match opened {
            Ok((secret, value)) => visit(&secret.name, value.expose()),
            // Programs cannot read it either, for example because it was erased.
            Err(RequestError::Rejection(_)) => {}
            Err(error) => return Err(error),
        }
        // A tenant can have many secrets, and nothing above has to wait.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// The failure of a step that cannot open or seal a value.
pub(super) fn locked(error: &RequestError) -> Failure {
    Failure::new(Cause::Locked, error.to_string())
}

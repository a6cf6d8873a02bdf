//! Logins that a rotation has revoked, and that are written back as the value of a secret.
//!
//! ```text
//!   names a role of a target --> is the login of an earlier version --> the target refuses it
//! ```
//!
//! Like the check for masks, this is part of sealing. Only passwords that the rotated secret has
//! had are tried, so writers cannot guess at the target, and can store a password before they set it.

use meridian_domain::name::TenantName;
use meridian_domain::rotation::{self, Cause, RotationRejection, StoredRotation};
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::{SecretName, rows};
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_rotator::{Call, OtherValue, Rotator};
use tokio::time::{Instant, timeout_at};

use super::Secrets;

/// A rotation whose credential a value may have.
pub struct RotatedLogin {
    pub stored: StoredRotation,
    rotator: Rotator,
}

impl Secrets<'_> {
    /// The rotation that may have revoked the login in a value of a secret.
    pub async fn rotation_of(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
    ) -> Result<Option<RotatedLogin>, RequestError> {
        let (tenant, targets) = (ctx.tenant.as_str(), &self.pipeline.settings.rotation.targets);
        if targets.iter().all(|target| target.tenant != tenant) {
            return Ok(None);
        }
        Box::pin(self.pipeline.barrier(ctx)).await?;

        let own = self.pipeline.known_tenant(ctx)?;
        let view = own.view();
        for target in targets.iter().filter(|target| target.tenant == tenant) {
            let owner = rotation::rows::owner(&view, &target.name)?;
            let Some(secret) = owner.and_then(|(it, _)| it.parse::<SecretName>().ok()) else {
                continue;
            };
            let other = OtherValue { value, has_same_name: secret.at(None) == name.at(None) };
            if let Some(stored) = rotation::rows::read(&view, &secret)?
                && let Ok(rotator) = Rotator::new(&stored.rotation.policy.rotator, tenant, targets)
                && rotator.may_have_issued(other)
            {
                return Ok(Some(RotatedLogin { stored, rotator }));
            }
        }
        Ok(None)
    }

    /// Fails if a value has an earlier login of a rotated secret, on which programs cannot rely.
    pub(super) async fn reject_revoked(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
    ) -> Result<(), RequestError> {
        let Some(RotatedLogin { stored, rotator }) = self.rotation_of(ctx, name, value).await?
        else {
            return Ok(());
        };
        let mut versions = self.open_versions(ctx, &stored.secret).await?;
        versions.retain(|(_, known)| rotator.is_same_login(known.expose(), value));

        let labelled = [stored.labels.current, stored.labels.pending];
        let is_in_use = versions.iter().any(|(number, _)| labelled.contains(&Some(*number)));
        let Some((version, known)) = versions.last().filter(|_| !is_in_use) else {
            return Ok(());
        };
        let Some(why) = self.obstacle(ctx, &stored, known).await? else {
            return Ok(());
        };
        let why = format!("{why}, and the new value of {name} has its login");
        let (secret, version) = (stored.secret.to_string(), *version);
        Err(RotationRejection::Retired { secret, version, why }.into())
    }

    /// Why programs could not log in with a value. Asks the target.
    pub async fn obstacle(
        self,
        ctx: &RequestContext,
        stored: &StoredRotation,
        wanted: &SecretBytes,
    ) -> Result<Option<String>, RequestError> {
        let untried = |why: &str| Some(format!("it cannot be tried: {why}"));
        let (tenant, targets) = (&ctx.tenant, &self.pipeline.settings.rotation.targets);
        let policy = &stored.rotation.policy.rotator;
        let rotator = match Rotator::new(policy, tenant.as_str(), targets) {
            Ok(rotator) => rotator,
            Err(failure) => return Ok(untried(failure.explanation())),
        };

        let call = describe_call(tenant, stored);
        let tested = Box::pin(rotator.test(&call, wanted.expose()));
        match timeout_at(deadline_for_target(ctx), tested).await {
            Ok(Ok(true)) => {}
            Ok(Ok(false)) => return Ok(Some("the target does not accept it any more".into())),
            // It is from before the rotation, and has none of its credentials.
            Ok(Err(failure)) if failure.cause == Cause::Unreadable => return Ok(None),
            Ok(Err(failure)) => return Ok(untried(failure.explanation())),
            Err(_) => return Ok(untried("the target does not answer")),
        }
        if !stored.rotation.is_ending_others() {
            return Ok(None);
        }

        let role = rotator.role(wanted.expose());
        let versions = self.open_versions(ctx, &stored.secret).await?;
        let is_kept = versions.iter().any(|(number, value)| {
            stored.labels.current == Some(*number)
                && (wanted == value || role.is_some() && role == rotator.role(value.expose()))
        });
        Ok((!is_kept).then(|| "its credential is about to end".into()))
    }

    /// The readable versions of a secret, with their numbers.
    async fn open_versions(
        self,
        ctx: &RequestContext,
        name: &SecretName,
    ) -> Result<Vec<(u32, SecretBytes)>, RequestError> {
        let (versions, _) = rows::versions(&self.pipeline.known_tenant(ctx)?.view(), name)?;
        let system = self.pipeline.system_context(ctx.tenant.clone());

        let mut found = vec![];
        for version in versions.present() {
            let secret = AppliedSecret { name: name.clone(), version: version.clone() };
            let read = ReadKey { secret, environment: name.environment.clone() };
            let stored = Box::pin(self.pipeline.read(&system, &read, Consistency::Serializable));
            let opened = match stored.await {
                Ok(stored) => Box::pin(self.open_stored(ctx, stored.content)).await,
                Err(error) => Err(error),
            };
            match opened {
                Ok((_, value)) => found.push((version.number, value)),
                // For example, it was erased.
                Err(RequestError::Rejection(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }
}

/// What a target learns about a call.
pub fn describe_call(tenant: &TenantName, stored: &StoredRotation) -> Call {
    Call {
        tenant: tenant.to_string(),
        secret: stored.secret.to_string(),
        fence: stored.rotation.fence,
        // A restored value is the one that programs use.
        ends_connections: stored.rotation.revocation.is_some()
            && !matches!(stored.rotation.phase, rotation::Phase::Restoring { .. }),
        takes_over: stored.rotation.takes_over,
    }
}

/// Until when a request waits for a target. The rest of its time is for its write and its answer.
pub fn deadline_for_target(ctx: &RequestContext) -> Instant {
    let now = Instant::now();
    now + ctx.deadline.saturating_duration_since(now) * 3 / 4
}

/// Whether a write must be tried again, because its rotation has changed.
pub fn has_moved(error: &RequestError) -> bool {
    matches!(error, RequestError::Rejection(rejection)
        if matches!(rejection.feature(), Some(RotationRejection::Moved { .. })))
}

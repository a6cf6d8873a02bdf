//! `secret rotate` and `secret rollback`, for a secret that may have a rotation.

use std::time::Duration;

use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::revoked::{deadline_for_target, has_moved};
use meridian_domain::access::Action;
use meridian_domain::answer::Answer;
use meridian_domain::intent::Intent;
use meridian_domain::rotation::{
    Alphabet, ChangeRotation, Operation, RotationRejection, Rotator as Kind, StoredRotation,
    TriedWrite,
};
use meridian_domain::secret::SecretName;
use meridian_domain::secret::write::{SecretOperation, SecretWrite, required_to_set};
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_rotator::Rotator;
use tokio::time::Instant;

use super::{current, stored};

/// How often a request looks whether its rotation has a new value.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a rollback is tried while the leader keeps changing the rotation.
const ROLLBACKS_MAX: usize = 4;
/// The length that command lines of earlier releases send if their user has chosen none.
const IMPLIED_LENGTH: u32 = 32;

/// Runs the rotation of a secret, and waits for its new version. `None`: the secret has no
/// rotation that decides about its value, so the caller stores a random one.
pub async fn rotate(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    secret: &SecretName,
    length: u32,
) -> Result<Option<Answer<u32>>, RequestError> {
    let tenant = pipeline.tenant(ctx).await?;
    let found = stored(pipeline, &ctx.tenant, secret).await?;
    let kind = found.map(|found| found.rotation.policy.rotator);
    let Some(kind) = kind.filter(|kind| length == 0 || kind.target().is_some()) else {
        pipeline.permit(ctx, &tenant, Action::Prepare(&required_to_set(secret))).await?;
        return check_plain(pipeline, ctx, secret).await.map(|()| None);
    };

    // Where nothing is revoked, a grace period is no reason to keep a leaked value.
    let operation = Operation::Run { ends_grace: !kind.has_exclusive_target() };
    let run = Intent::feature(ChangeRotation { secret: secret.clone(), operation });
    pipeline.permit(ctx, &tenant, Action::Write(&run)).await?;
    if ![0, IMPLIED_LENGTH].contains(&length) {
        let what = format!("the target of {secret} decides about its value; leave out the length");
        return Err(RotationRejection::Invalid { what }.into());
    }
    let requested = pipeline.write(ctx, run).await?.revision;

    let deadline = deadline_for_target(ctx);
    loop {
        let missing = || RotationRejection::NotFound { secret: secret.to_string() };
        let now = stored(pipeline, &ctx.tenant, secret).await?.ok_or_else(missing)?;
        let is_running = now.rotation.is_requested || now.rotation.is_changing();
        if !is_running || ctx.propose.is_some() {
            let revision = requested.max(now.secret_revision);
            return Ok(Some(Answer { revision, content: now.labels.current.unwrap_or_default() }));
        }
        if Instant::now() >= deadline {
            let cause = now.rotation.problem.map(|problem| problem.cause.explanation());
            let why = now.rotation.reason.as_deref().or(cause);
            let why = why.unwrap_or("it is slow, or automation is halted").into();
            return Err(RotationRejection::Unfinished { secret: secret.to_string(), why }.into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Rejects random characters for a value that has more parts than a password.
async fn check_plain(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    secret: &SecretName,
) -> Result<(), RequestError> {
    let Some(value) = current::value(pipeline, &ctx.tenant, secret).await? else {
        return Ok(());
    };
    let random = Kind::Random { length: IMPLIED_LENGTH, alphabet: Alphabet::default() };
    let rotator = Rotator::new(&random, ctx.tenant.as_str(), &[]);
    rotator.and_then(|rotator| rotator.check(value.expose())).map_err(|failure| {
        let why = failure.explanation();
        let what = format!("{secret} cannot be rotated: {why}, or use `meridian secret put`");
        RotationRejection::Invalid { what }.into()
    })
}

/// Makes a version CURRENT again, unless programs could not decrypt it or log in with it.
pub async fn roll_back(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    secret: &SecretName,
    version: u32,
) -> Result<Answer<u32>, RequestError> {
    let operation = SecretOperation::Rollback { number: version };
    let write = SecretWrite { name: secret.clone(), operation };
    let tenant = pipeline.tenant(ctx).await?;
    // Checked first: others must not cause logins at the target.
    pipeline.permit(ctx, &tenant, Action::Write(&Intent::feature(write.clone()))).await?;
    Box::pin(Secrets::new(pipeline).reject_unreadable(ctx, &write)).await?;

    for _ in 0..ROLLBACKS_MAX {
        let Some((found, wanted)) = rotation_of(pipeline, ctx, secret, version).await? else {
            return pipeline.write_answered(ctx, write).await;
        };

        if let Some(why) = Secrets::new(pipeline).obstacle(ctx, &found, &wanted).await? {
            let secret = secret.to_string();
            return Err(RotationRejection::Retired { secret, version, why }.into());
        }

        let (rotated, rotation) = (found.secret, found.revision);
        let guarded = TriedWrite { write: write.clone(), rotated, rotation };
        match pipeline.write_answered(ctx, guarded).await {
            Err(error) if has_moved(&error) => {}
            written => return written,
        }
    }
    Err(RotationRejection::Moved { secret: secret.to_string() }.into())
}

/// The rotation that may have revoked a version, with the value of that version: the secret's own
/// rotation, or the one whose role the version names.
async fn rotation_of(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    secret: &SecretName,
    version: u32,
) -> Result<Option<(StoredRotation, SecretBytes)>, RequestError> {
    let tenant = &ctx.tenant;
    let targets = &pipeline.settings.rotation.targets;
    let own = stored(pipeline, tenant, secret).await?;
    let own = own.filter(|own| own.rotation.policy.rotator.has_exclusive_target());
    if own.is_none() && targets.iter().all(|target| target.tenant != tenant.as_str()) {
        return Ok(None);
    }
    // If there is no such version, the write says so.
    let Some(value) = current::versions(pipeline, tenant, secret, &[Some(version)]).await?.pop()
    else {
        return Ok(None);
    };
    if let Some(own) = own {
        return Ok(Some((own, value)));
    }

    let mut found = Secrets::new(pipeline).rotation_of(ctx, secret, value.expose()).await?;
    // A webhook's values have no role. Another environment may have its own, for another system.
    found.take_if(|it| !matches!(it.stored.rotation.policy.rotator, Kind::PostgreSql { .. }));
    Ok(found.map(|found| (found.stored, value)))
}

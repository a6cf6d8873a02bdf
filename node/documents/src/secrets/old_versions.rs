//! Old versions that are about to become CURRENT again. Their keys may have been destroyed.
//!
//! Only decryption shows this, because new keys of a tenant reuse the numbers of destroyed ones.
//! The value is discarded, so the audit trail records no read.

use meridian_domain::access::Action;
use meridian_domain::intent::Intent;
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::write::{SecretOperation, SecretWrite};
use meridian_domain::secret::{Label, SecretRejection, Selector, rows};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

use super::Secrets;

impl Secrets<'_> {
    /// Fails if a write would make a version CURRENT again that cannot be decrypted.
    pub async fn reject_unreadable(
        self,
        ctx: &RequestContext,
        write: &SecretWrite,
    ) -> Result<(), RequestError> {
        let number = match write.operation {
            SecretOperation::Rollback { number } => Some(number),
            SecretOperation::Restore => None,
            _ => return Ok(()),
        };
        let tenant = self.pipeline.tenant(ctx).await?;
        let (before, _) = rows::versions(&tenant.view(), &write.name)?;
        let edit = number.map_or_else(|| before.restore(), |number| before.rollback(number));

        // If the edit is impossible, the plan gives the reason.
        let Ok(edit) = edit else { return Ok(()) };
        let current = edit.versions.find(Selector::Label(Label::Current)).ok().cloned();
        let returning = current.filter(|it| before.labelled(Label::Current) != Some(it.number));
        let Some(version) = returning else { return Ok(()) };

        self.pipeline.permit(ctx, &tenant, Action::Write(&Intent::feature(write.clone()))).await?;
        self.check_readable(ctx, AppliedSecret { name: write.name.clone(), version }).await
    }

    /// Fails if a stored version cannot be decrypted. Check the caller's permissions first.
    pub(crate) async fn check_readable(
        self,
        ctx: &RequestContext,
        secret: AppliedSecret,
    ) -> Result<(), RequestError> {
        let (name, number) = (secret.name.to_string(), secret.version.number);
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadKey { secret, environment: None };
        let opened = match self.pipeline.read(&system, &read, Consistency::Linearizable).await {
            Ok(stored) => self.open_stored(ctx, stored.content).await,
            Err(error) => Err(error),
        };

        match opened {
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(SecretRejection::Unreadable { .. })) =>
            {
                Err(SecretRejection::UnreadableVersion { name, number }.into())
            }
            // A locked tenant can still roll back: the lock says nothing about this version.
            Ok(_) | Err(RequestError::Rejection(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

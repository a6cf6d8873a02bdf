//! Secrets that the job of a directory sends again, with the value that they have.
//!
//! A further version would take the label PREVIOUS, so that neither a revert nor a rollback would
//! bring back the earlier value. The plan has only ciphertext, and cannot notice this.

use meridian_domain::change::persons::author;
use meridian_domain::change::set::Edit;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Label, SecretName, Selector, rows};

use super::{Changes, ReceivedChange};
use crate::pipeline::Consistency;
use crate::request::RequestContext;
use crate::secrets::Secrets;
use crate::status::RequestError;

impl Changes<'_> {
    /// Removes the edits of a directory's change that would store the same value again.
    pub(super) async fn remove_repeated_secrets(
        self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
    ) -> Result<(), RequestError> {
        if change.set.owner.is_empty() || change.values.is_empty() {
            return Ok(());
        }

        let (mut values, mut written) = (std::mem::take(&mut change.values).into_iter(), vec![]);
        for edit in std::mem::take(&mut change.set.edits) {
            if let Edit::SetSecret(secret) = &edit {
                let value = values.next().unwrap_or_default();
                if secret.expected.is_none()
                    && !written.contains(&secret.name)
                    && self.has_written(ctx, &secret.name, &value).await?
                {
                    continue;
                }
                written.push(secret.name.clone());
                change.values.push(value);
            }
            change.set.edits.push(edit);
        }
        Ok(())
    }

    /// Whether a secret has a value that the caller has stored. Others must not be able to try
    /// out values.
    async fn has_written(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
    ) -> Result<bool, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        // The request itself rejects and audits a caller who is not authenticated.
        let Ok(principal) = self.pipeline.authn.principal(&tenant.view(), &ctx.requester) else {
            return Ok(false);
        };

        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadValue { name: name.clone(), selector: Selector::Label(Label::Current) };
        let stored = match self.pipeline.read(&system, &read, Consistency::Linearizable).await {
            Err(RequestError::Rejection(_)) => return Ok(false),
            answer => answer?.content,
        };
        let is_own = {
            let view = tenant.view();
            let caller = author(ctx.call(&view, &principal))?;
            stored.secret.name == *name
                && rows::is_created_by(&view, name, &stored.secret.version, &caller)?
        };
        if !is_own {
            return Ok(false);
        }
        let (_, present) = Secrets::new(self.pipeline).open_stored(ctx, stored).await?;
        Ok(present.expose() == value)
    }
}

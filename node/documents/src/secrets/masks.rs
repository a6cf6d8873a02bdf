//! Masks that were read and are written back as the value of a secret.
//!
//! The plan of a write has only ciphertext, so this check is part of sealing, which every new value
//! passes. Masks in documents are a violation of their change.

use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Label, Mask, SecretName, SecretRejection, Selector};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

use super::Secrets;

impl Secrets<'_> {
    /// Fails if a value has the form of a mask, and would replace or override another value.
    pub(super) async fn reject_mask(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
    ) -> Result<(), RequestError> {
        if !std::str::from_utf8(value).is_ok_and(Mask::is_result) {
            return Ok(());
        }

        // The writer learns only whether the stored value is this very mask.
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadValue { name: name.clone(), selector: Selector::Label(Label::Current) };
        let stored = Box::pin(self.pipeline.read(&system, &read, Consistency::Linearizable)).await;
        let stored = match stored {
            // The secret has no value that could be lost.
            Err(RequestError::Rejection(_)) => return Ok(()),
            answer => answer?.content,
        };
        let (_, present) = Box::pin(self.open_stored(ctx, stored)).await?;
        if present.expose() == value {
            return Ok(());
        }
        Err(SecretRejection::Masked { name: name.to_string() }.into())
    }
}

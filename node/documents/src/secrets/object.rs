//! Writes of objects of secrets, whose values are sealed on this member.

use meridian_domain::access::Action;
use meridian_domain::secret::object::ObjectRecord;
use meridian_domain::secret::object::write::{NewKey, ObjectWrite};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use zeroize::Zeroizing;

use super::{SEALS_MAX, Secrets, is_other_keys};

/// A key with its value in the clear.
pub struct PlainKey {
    pub key: String,
    pub value: Zeroizing<String>,
    /// Whether the value is no text, so that this is its JSON.
    pub is_json: bool,
}

impl Secrets<'_> {
    /// Seals the values of a write and runs it, again if the keys of the tenant changed in between. Returns the new version and the
    /// record of the object.
    pub async fn write_object(
        self,
        ctx: &RequestContext,
        mut write: ObjectWrite,
        plain: &[PlainKey],
    ) -> Result<(u64, ObjectRecord), RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        // Checked before the keys of the tenant are created.
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&write.required_for_object())).await?;
        // The environment may have been created a moment ago.
        self.pipeline.barrier(ctx).await?;
        let keys: Vec<&str> = plain.iter().map(|one| one.key.as_str()).collect();
        let mut attempts = 0;
        loop {
            let names = write.secret_names(&tenant.view(), &keys)?;
            write.values.clear();
            for (name, one) in names.into_iter().zip(plain) {
                let clear = one.value.as_bytes();
                let value = match self.subject_of_secret(&tenant, &name).await? {
                    None => self.seal(ctx, &name, clear).await?,
                    Some(subject) => self.seal_personal(ctx, &name, &subject, clear).await?,
                };
                let key = one.key.as_str().into();
                write.values.push(NewKey { key, name, value, is_json: one.is_json });
            }
            match self.pipeline.write_answered(ctx, write.clone()).await {
                Err(error) if attempts < SEALS_MAX && is_other_keys(&error) => attempts += 1,
                written => return Ok(written?.content),
            }
        }
    }
}

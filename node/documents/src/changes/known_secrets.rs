//! Comparisons of a change with the values of stored secrets, which its plan cannot open.
//!
//! The job of a directory sends its secrets with every `apply`, so they are merged like files:
//!
//! | since the directory has stored the secret | result |
//! |---|---|
//! | the job has the current value | no new version, which would take the label PREVIOUS |
//! | only the store has changed it | it stays, like the other edits of that change |
//! | both have | a conflict, unless the edit names the version that it replaces |
//!
//! A comparison must not let anybody try out values. So it is made only for the job that has stored
//! the secret, or for a caller who may read it.

use meridian_domain::access::{self, Action};
use meridian_domain::change::draft::replaced_references::ReplacedReferences;
use meridian_domain::change::draft::reverted_secrets::ReadRevertedSecrets;
use meridian_domain::change::history::applied_secret::{AppliedVersion, ReadAppliedSecret};
use meridian_domain::change::permissions::persons::author;
use meridian_domain::change::set::secret::SecretEdit;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::secret::SecretRejection;
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_keyring::tenant::SecretBytes;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

use super::{Changes, ReceivedChange};
use crate::secrets::Secrets;

enum Merged {
    Written,
    Equal,
    Kept,
}

impl Changes<'_> {
    /// Removes the edits of secrets that a directory has not changed. Returns warnings.
    pub(super) async fn merge_secrets(
        self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
    ) -> Result<Vec<String>, RequestError> {
        if change.set.owner.is_empty() || change.values.is_empty() {
            return Ok(vec![]);
        }
        let caller = {
            let view = self.pipeline.tenant(ctx).await?.view();
            // The request itself rejects and audits a caller who is not authenticated.
            let Ok(principal) = self.pipeline.authn.principal(&view, &ctx.requester) else {
                return Ok(vec![]);
            };
            author(ctx.call(&view, &principal))?
        };

        let mut values = std::mem::take(&mut change.values).into_iter();
        let (owner, mut written, mut warnings) = (change.set.owner.clone(), vec![], vec![]);
        for mut edit in std::mem::take(&mut change.set.edits) {
            if let Edit::SetSecret(secret) = &mut edit {
                let value = values.next().unwrap_or_default();
                let merged = if written.contains(&secret.name) {
                    Merged::Written
                } else {
                    self.merge_secret(ctx, secret, &value, &owner, &caller).await?
                };
                if matches!(merged, Merged::Kept) {
                    let name = &secret.name;
                    warnings.push(format!(
                        "the secret {name} stays as it is, because it was changed in another way"
                    ));
                }
                if !matches!(merged, Merged::Written) {
                    continue;
                }
                written.push(secret.name.clone());
                change.values.push(value);
            }
            change.set.edits.push(edit);
        }
        Ok(warnings)
    }

    async fn merge_secret(
        self,
        ctx: &RequestContext,
        edit: &mut SecretEdit,
        value: &[u8],
        owner: &str,
        caller: &str,
    ) -> Result<Merged, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadAppliedSecret { name: &edit.name, owner, caller };
        let found = self.pipeline.read(&system, &read, Consistency::Linearizable).await?.content;
        let Some(AppliedVersion { applied, current, is_of_caller }) = found else {
            return Ok(Merged::Written);
        };
        if edit.expected.is_some_and(|expected| expected != current.number) {
            return Ok(Merged::Written);
        }

        let is_edited = applied.id != current.id && edit.expected.is_none();
        let base = applied.number;
        let candidates = [(current, Merged::Equal, true), (applied, Merged::Kept, is_edited)];
        for (version, result, _) in candidates.into_iter().filter(|it| is_of_caller && it.2) {
            let secret = AppliedSecret { name: edit.name.clone(), version };
            let stored = self.open(ctx, &ReadKey { secret, environment: None }).await?;
            if stored.is_some_and(|stored| stored.expose() == value) {
                return Ok(result);
            }
        }
        if is_edited {
            // The plan reports the conflict, after it has checked the permissions.
            edit.expected = Some(base);
        }
        Ok(Merged::Written)
    }

    /// Fails if a change would store a secret that its author has read, in place of its reference.
    pub(super) async fn reject_revealed_secrets(
        self,
        ctx: &RequestContext,
        set: &ChangeSet,
    ) -> Result<(), RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        let all = ReplacedReferences::all(&tenant.view(), &set.edits)?;
        let may_read = |read: &ReadKey| {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester);
            principal.is_ok_and(|it| access::authorize(&view, &it, Action::Read(read)).is_ok())
        };

        for replaced in all {
            let mut values = vec![];
            for secret in replaced.secrets.secrets.iter().cloned() {
                let read = ReadKey { secret, environment: replaced.environment.clone() };
                let value = if may_read(&read) { self.open(ctx, &read).await? } else { None };
                values.push(value.map(|it| String::from_utf8_lossy(it.expose()).into()));
            }
            if let Some(path) = replaced.revealing(&values)? {
                let place = format!("{path} at {}", replaced.layer);
                return Err(SecretRejection::Revealed { place }.into());
            }
        }
        Ok(())
    }

    /// The stored versions that a change would make CURRENT again.
    pub(super) async fn reverted_secrets(
        self,
        ctx: &RequestContext,
        set: &ChangeSet,
    ) -> Result<Vec<AppliedSecret>, RequestError> {
        if !set.edits.iter().any(|edit| matches!(edit, Edit::Revert { .. })) {
            return Ok(vec![]);
        }
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadRevertedSecrets(set);
        Ok(self.pipeline.read(&system, &read, Consistency::Linearizable).await?.content)
    }

    /// The value of a version; `None` if it is gone.
    async fn open(
        self,
        ctx: &RequestContext,
        read: &ReadKey,
    ) -> Result<Option<SecretBytes>, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let opened = match self.pipeline.read(&system, read, Consistency::Serializable).await {
            Ok(stored) => Secrets::new(self.pipeline).open_stored(ctx, stored.content).await,
            Err(error) => Err(error),
        };
        match opened {
            Ok((_, value)) => Ok(Some(value)),
            Err(RequestError::Rejection(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

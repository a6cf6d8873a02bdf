//! Removes a secret from the history of changes, if it was ordinary configuration before.

use meridian_domain::access::Action;
use meridian_domain::change::WaitingChange;
use meridian_domain::change::history::redaction::Cleaner;
use meridian_domain::change::history::{Record, layer_states};
use meridian_domain::config::key::{Key, RowKind};
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::visibility::Visibility;
use meridian_domain::intent::Intent;
use meridian_domain::secret::history::{RewriteHistory, RewriteStates, required_to_rewrite};
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{SecretName, SecretRejection, Selector, rows};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;

use super::{Secrets, is_other_keys};

/// What is left of a secret in ordinary configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CleanedHistory {
    /// The number of changes whose record was rewritten.
    pub changes: u64,
    /// The documents and waiting changes that still contain the value, as far as the caller may see them.
    pub documents: Vec<String>,
}

impl Secrets<'_> {
    /// Replaces the values of a secret by references in the records of all changes.
    pub async fn clean_history(
        self,
        ctx: &RequestContext,
        secret: &SecretName,
    ) -> Result<CleanedHistory, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&required_to_rewrite(secret))).await?;
        self.pipeline.barrier(ctx).await?;
        let cleaner = Cleaner::new(secret, self.all_values(ctx, secret).await?);
        self.clean_states(ctx, secret, &cleaner).await?;

        let keys: Vec<Key> = {
            let view = tenant.view();
            let all = RowReader::of(&view).peek(&RowKind::History.prefix(), false)?;
            all.into_iter().map(|(key, _)| key).collect()
        };
        let mut changes = 0;
        for key in keys {
            let rewrite = block_in_place(|| -> Result<_, RequestError> {
                let view = tenant.view();
                let Some(held) = RowReader::of(&view).get(&key)? else {
                    return Ok(None);
                };
                let record = held.state::<Record>()?;
                let cleaned = cleaner.record(&view, &record)?;
                Ok(cleaned.map(|record| RewriteHistory {
                    secret: secret.clone(),
                    key,
                    revision: held.revision,
                    record,
                }))
            })?;
            let Some(rewrite) = rewrite else { continue };
            // Each record is a write of its own: together they can be larger than a request.
            let ctx = self.for_next_write(ctx);
            match self.pipeline.write(&ctx, Intent::feature(rewrite)).await {
                Ok(_) => changes += 1,
                // It expired, or another request cleans it.
                Err(error) if is_other_keys(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let documents = {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester)?;
            let visibility = Visibility::of(&principal);
            let mut documents = vec![];
            for (key, held) in RowReader::of(&view).peek(&RowKind::Content.prefix(), false)? {
                if let Key::Content(layer) = key
                    && visibility.can_read(&layer)
                    && cleaner.state(&held.row.state)?.is_some()
                {
                    documents.push(layer.to_string());
                }
            }
            for (key, held) in RowReader::of(&view).peek(&RowKind::Waiting.prefix(), false)? {
                let waiting: WaitingChange = held.state()?;
                let mut layers = cleaner.layers(&waiting.set).into_iter();
                if layers.any(|layer| visibility.can_read(layer)) {
                    documents.push(key.to_string());
                }
            }
            documents
        };
        Ok(CleanedHistory { changes, documents })
    }

    /// Each write has the usual time, however long the search before it has taken.
    fn for_next_write(self, ctx: &RequestContext) -> RequestContext {
        let mut next = ctx.without_request_id();
        next.restart(self.pipeline.settings.request_timeout());
        next
    }

    /// Cleans the earlier states of large layers, with one write for each series.
    async fn clean_states(
        self,
        ctx: &RequestContext,
        secret: &SecretName,
        cleaner: &Cleaner,
    ) -> Result<(), RequestError> {
        /// How often a series is cleaned if others edit its layer meanwhile.
        const ATTEMPTS_MAX: usize = 5;

        let tenant = self.pipeline.known_tenant(ctx)?;
        let all = block_in_place(|| layer_states::all_series(&tenant.view()))?;
        for (layer, series) in all {
            for attempt in 1..=ATTEMPTS_MAX {
                let Some(txn) = block_in_place(|| cleaner.series(&tenant.view(), &layer, series))?
                else {
                    break;
                };
                let rewrite = Intent::feature(RewriteStates { secret: secret.clone(), txn });
                match self.pipeline.write(&self.for_next_write(ctx), rewrite).await {
                    Ok(_) => break,
                    Err(error) if is_other_keys(&error) && attempt < ATTEMPTS_MAX => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// The texts of all versions of a secret that can be decrypted. Their use is recorded like a read.
    async fn all_values(
        self,
        ctx: &RequestContext,
        secret: &SecretName,
    ) -> Result<Vec<String>, RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        let (versions, revision) = rows::versions(&tenant.view(), secret)?;
        if revision == 0 || versions.is_deleted() {
            let name = secret.to_string();
            let missing = SecretRejection::NotFound { name };
            return Err(missing.into());
        }
        let (mut values, mut lost) = (vec![], None);
        for version in versions.present() {
            let read =
                ReadValue { name: secret.clone(), selector: Selector::Number(version.number) };
            match self.read_secret(ctx, &read).await {
                Ok((_, value)) => {
                    values.extend(std::str::from_utf8(value.expose()).map(str::to_owned));
                }
                Err(error) if is_lost(&error) => lost = Some(error),
                Err(error) => return Err(error),
            }
        }
        match lost {
            Some(error) if values.is_empty() => Err(error),
            _ => Ok(values),
        }
    }
}

/// Whether the keys of a version were destroyed.
fn is_lost(error: &RequestError) -> bool {
    let RequestError::Rejection(rejection) = error else {
        return false;
    };
    matches!(
        rejection.feature(),
        Some(SecretRejection::Unreadable { .. } | SecretRejection::Erased { .. })
    )
}

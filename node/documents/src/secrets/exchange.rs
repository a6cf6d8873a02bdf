//! The secrets that accompany their documents in a swap of two tenants.
//!
//! Values are copied sealed, so only a tenant with the same keys gets them: a restored copy or its
//! original. Existing secrets are never replaced, and personal values never copied.

use std::sync::Arc;

use meridian_domain::config::key::Key;
use meridian_domain::config::reader::RowReader;
use meridian_domain::key::Space;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::restore::{RestoreSecrets, SecretRow};
use meridian_domain::secret::{SecretName, SecretRejection, rows, usage};
use meridian_domain::view::View;
use meridian_keyring::tenant::TenantCipher;
use meridian_member::pipeline::LongWork;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;

use super::{Secrets, open};

/// The maximum number of secrets that a rejection names.
const NAMED_MAX: usize = 20;

impl Secrets<'_> {
    /// The writes that `receiver` needs before it gets the documents of `source`.
    pub fn for_exchange(
        self,
        source: &dyn View,
        receiver: &Arc<Tenant>,
    ) -> Result<Vec<RestoreSecrets>, RequestError> {
        let (writes, refused) = self.copy_lacking(source, receiver)?;
        if refused.is_empty() {
            return Ok(writes);
        }

        let more = refused.len().saturating_sub(NAMED_MAX);
        let mut names: Vec<_> = refused.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        names.extend((more > 0).then(|| format!("and {more} more")));
        let tenant = receiver.record().name.to_string();
        Err(SecretRejection::LackingForExchange { tenant, names: names.join(", ") }.into())
    }

    /// The secrets because of which [`Self::for_exchange`] would fail.
    pub async fn uncopied(
        self,
        ctx: &RequestContext,
        source: &TenantView,
        receiver: &Arc<Tenant>,
    ) -> Result<Vec<SecretName>, RequestError> {
        let copy = || self.copy_lacking(source, receiver);
        Ok(self.pipeline.at_low_priority(ctx, LongWork::Plans, copy).await??.1)
    }

    /// The writes for the secrets that can be copied, and the names of the others.
    fn copy_lacking(
        self,
        source: &dyn View,
        receiver: &Arc<Tenant>,
    ) -> Result<(Vec<RestoreSecrets>, Vec<SecretName>), RequestError> {
        let view = receiver.view();
        let (mut writes, mut refused) = (vec![], vec![]);
        for name in usage::lacking(&RowReader::of(source), &RowReader::of(&view))? {
            let (_, revision) = rows::versions(&view, &name)?;
            if revision == 0
                && let Some(cipher) = self.tenant_cipher(receiver, &view)?
                && let Some(write) = copy(source, &name, &cipher)?
            {
                writes.push(write);
            } else {
                refused.push(name);
            }
        }
        Ok((writes, refused))
    }
}

/// The rows of a secret; `None` unless `cipher` opens all of its versions.
fn copy(
    source: &dyn View,
    name: &SecretName,
    cipher: &TenantCipher,
) -> Result<Option<RestoreSecrets>, Rejection> {
    let Some(row) = Space::CONFIG.row(source, Key::Secret(name.clone()).encode())? else {
        return Ok(None);
    };
    let mut copied = vec![SecretRow { key: row.key, value: row.value, is_sealed: false }];

    for version in rows::versions(source, name)?.0.all() {
        let secret = AppliedSecret { name: name.clone(), version: version.clone() };
        let sealed = rows::sealed_value(source, name, version.number)?;
        let Some(value) = sealed.filter(|sealed| open(cipher, &secret, sealed, None).is_ok())
        else {
            return Ok(None);
        };
        let key = rows::value_key(name, version.number);
        copied.push(SecretRow { key, value, is_sealed: true });
    }
    Ok(Some(RestoreSecrets { rows: copied }))
}

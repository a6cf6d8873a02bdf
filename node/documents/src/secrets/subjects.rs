//! Personal values: each data subject has a key of its own, and erasing the subject destroys it.
//!
//! ```text
//!   put     key of the subject (created with its first value) --> value sealed with it --> plan, log, quorum
//!   erase   key and values deleted, and recorded --> history compacted --> end of the traces recorded
//! ```
//!
//! An erasure is recorded in the transaction that deletes the key. The rest is in [`super::erasures`].

use std::sync::Arc;

use meridian_domain::access::Action;
use meridian_domain::experiment::ledger::erasure::UnitKey;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::secret::{SecretName, SecretRejection, SubjectId, VALUE_BYTES_MAX, rows};
use meridian_domain::subject::record::StoredErasure;
use meridian_domain::subject::{
    EraseSubject, Erased, ListSubjects, ReadSubject, StoreSubject, SubjectRejection,
    required_to_erase,
};
use meridian_domain::view::View;
use meridian_keyring::secret::seal_personal;
use meridian_keyring::tenant::{SubjectKey, TenantCipher, sealed_key};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_storage::store::Tenant;

use super::keys::is_lost;
use super::{SEALS_MAX, Secrets, is_other_keys, place, unreadable};

/// The subject whose key determines the ids of all others.
const ID_KEY: SubjectId = SubjectId([0; 16]);
/// The first value of a tenant also creates its keys, that for ids, and that of the subject.
const ATTEMPTS_MAX: usize = SEALS_MAX + 3;

pub(super) fn rejected(rejection: SubjectRejection) -> RequestError {
    rejection.into()
}

fn failed(error: impl std::fmt::Display) -> RequestError {
    let (name, why) = ("key of a data subject".into(), error.to_string().into());
    SecretRejection::Unreadable { name, why }.into()
}

fn check_name(subject: &str) -> Result<(), RequestError> {
    let is_valid = (1..=meridian_domain::subject::NAME_BYTES_MAX).contains(&subject.len());
    is_valid.then_some(()).ok_or_else(|| rejected(SubjectRejection::InvalidName))
}

/// The key that determines the ids of subjects. `None` before the first personal value, and if it was lost with earlier keys of
/// the tenant.
fn id_key(view: &dyn View, cipher: &TenantCipher) -> Result<Option<SubjectKey>, RequestError> {
    let Some((row, _)) = rows::subject_row(view, ID_KEY)? else {
        return Ok(None);
    };
    match cipher.open_subject(ID_KEY, &row) {
        Ok((key, _)) => Ok(Some(key)),
        Err(error) if is_lost(error) => Ok(None),
        Err(error) => Err(failed(error)),
    }
}

impl Secrets<'_> {
    /// Seals a value with the key of a data subject.
    pub(super) async fn seal_personal(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        subject: &str,
        value: &[u8],
    ) -> Result<super::SealedWith, RequestError> {
        check_name(subject)?;
        if value.len() > VALUE_BYTES_MAX {
            let size = value.len();
            return Err(SecretRejection::TooLarge { size }.into());
        }
        self.reject_mask(ctx, name, value).await?;
        Box::pin(self.reject_revoked(ctx, name, value)).await?;
        let tenant = self.pipeline.tenant(ctx).await?;
        self.until_keys_are_ready().await;
        for _ in 0..ATTEMPTS_MAX {
            let view = tenant.view();
            let Some((_, keys)) = rows::tenant_keys(&view)? else {
                self.create_tenant_keys(&tenant).await?;
                continue;
            };
            let Some(cipher) = self.tenant_cipher(&tenant, &view)? else {
                continue;
            };
            let Some(ids) = id_key(&view, &cipher)? else {
                let lost = rows::subject_row(&view, ID_KEY)?.map_or(0, |(_, revision)| revision);
                self.create_subject(&tenant, &cipher, ID_KEY, "", keys, lost).await?;
                continue;
            };
            let id = ids.id_of(subject).map_err(failed)?;
            let Some((row, revision)) = rows::subject_row(&view, id)? else {
                self.create_subject(&tenant, &cipher, id, subject, keys, 0).await?;
                continue;
            };
            let (key, _) = cipher.open_subject(id, &row).map_err(failed)?;
            let version = seal_personal(&cipher, &place(name), id, &key, value);
            return Ok(super::SealedWith {
                version: version.map_err(|error| unreadable(name, error))?,
                keys,
                subject: Some((id, revision)),
            });
        }
        let tenant = ctx.tenant.to_string();
        Err(EtcdError::Contended { tenant }.into())
    }

    /// The data subject to whom the present values of a secret belong.
    pub(super) async fn subject_of_secret(
        self,
        tenant: &Arc<Tenant>,
        name: &SecretName,
    ) -> Result<Option<String>, RequestError> {
        let find = || -> Result<_, RequestError> {
            let view = tenant.view();
            let (versions, _) = rows::versions(&view, name)?;
            let Some(id) = rows::owner(&view, name, &versions)? else {
                return Ok(None);
            };
            Ok(rows::subject_row(&view, id)?.map(|(row, _)| (id, row)))
        };
        let Some((id, row)) = find()? else {
            return Ok(None);
        };
        self.until_keys_are_ready().await;
        let cipher = self.tenant_cipher(tenant, &tenant.view())?;
        let cipher = cipher.ok_or_else(|| failed("the tenant has no keys"))?;
        let (_, subject) = cipher.open_subject(id, &row).map_err(failed)?;
        Ok(Some(subject))
    }

    /// Creates the key of a subject, or replaces one that was lost. Does nothing if another member was faster.
    async fn create_subject(
        self,
        tenant: &Arc<Tenant>,
        cipher: &TenantCipher,
        id: SubjectId,
        name: &str,
        keys: Revision,
        replaces: Revision,
    ) -> Result<(), RequestError> {
        let key = SubjectKey::random().map_err(failed)?;
        let sealed = cipher.seal_subject(id, &key, name).map_err(failed)?;
        let store = StoreSubject { id, sealed: sealed.into(), replaces, keys };
        self.store_subject(tenant, store).await
    }

    async fn store_subject(
        self,
        tenant: &Arc<Tenant>,
        store: StoreSubject,
    ) -> Result<(), RequestError> {
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        match self.pipeline.write(&ctx, Intent::feature(store)).await {
            Err(error) if !is_other_keys(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Encrypts the keys of all subjects with the active key of the tenant. Returns their number.
    pub(super) async fn reseal_subjects(self, tenant: &Arc<Tenant>) -> Result<u64, RequestError> {
        let mut resealed = 0;
        for (id, _, _) in rows::all_subjects(&tenant.view())? {
            for _ in 0..SEALS_MAX {
                let view = tenant.view();
                let Some((row, replaces)) = rows::subject_row(&view, id)? else {
                    // Erased in the meantime.
                    break;
                };
                let keys = rows::tenant_keys(&view)?.map_or(0, |(_, revision)| revision);
                let Some(cipher) = self.tenant_cipher(tenant, &view)? else {
                    return Err(failed("the tenant has no keys"));
                };
                let active = cipher.active_key(meridian_domain::secret::Class::Personal);
                if sealed_key(&row).map_err(failed)? == active.map_err(failed)? {
                    break;
                }
                let (key, name) = match cipher.open_subject(id, &row) {
                    Err(error) if is_lost(error) => break,
                    opened => opened.map_err(failed)?,
                };
                let sealed = cipher.seal_subject(id, &key, &name).map_err(failed)?;
                let store = StoreSubject { id, sealed: sealed.into(), replaces, keys };
                self.store_subject(tenant, store).await?;
                resealed += 1;
            }
        }
        Ok(resealed)
    }

    /// The names of all data subjects, sorted.
    pub async fn subjects(self, ctx: &RequestContext) -> Result<Vec<String>, RequestError> {
        let answer = self.pipeline.read(ctx, &ListSubjects, Consistency::Linearizable);
        let rows = answer.await?.content;
        self.until_keys_are_ready().await;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let Some(cipher) = self.tenant_cipher(&tenant, &tenant.view())? else {
            return Ok(vec![]);
        };
        let rows = rows.iter().filter(|(id, _, _)| *id != ID_KEY);
        let mut names = vec![];
        for (id, row, _) in rows {
            match cipher.open_subject(*id, row) {
                Ok((_, name)) => names.push(name),
                Err(error) if is_lost(error) => {}
                Err(error) => return Err(failed(error)),
            }
        }
        names.sort();
        Ok(names)
    }

    /// The id of a data subject that exists.
    async fn find_subject(
        self,
        ctx: &RequestContext,
        subject: &str,
    ) -> Result<SubjectId, RequestError> {
        check_name(subject)?;
        self.until_keys_are_ready().await;
        self.pipeline.barrier(ctx).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let view = tenant.view();
        let missing = || rejected(SubjectRejection::NotFound);
        let cipher = self.tenant_cipher(&tenant, &view)?.ok_or_else(missing)?;
        let ids = id_key(&view, &cipher)?.ok_or_else(missing)?;
        ids.id_of(subject).map_err(failed)
    }

    /// The secrets that belong to a data subject.
    pub async fn secrets_of_subject(
        self,
        ctx: &RequestContext,
        subject: &str,
    ) -> Result<Vec<SecretName>, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        // Checked first, so that others do not learn whether the subject exists.
        let read = ReadSubject(ID_KEY);
        self.pipeline.permit(ctx, &tenant, Action::Read(&read)).await?;
        let read = ReadSubject(self.find_subject(ctx, subject).await?);
        let answer = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?;
        Ok(answer.content)
    }

    /// Destroys the key of a data subject and deletes its values. A subject that was erased before has its record already.
    pub async fn erase_subject(
        self,
        ctx: &RequestContext,
        subject: &str,
    ) -> Result<StoredErasure, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&required_to_erase())).await?;
        let id = self.find_subject(ctx, subject).await?;
        let what = Erased::subject(rand::random(), subject);
        let erase = EraseSubject { id, what, unit: UnitKey(subject.into()) };
        let written = self.pipeline.write(ctx, Intent::feature(erase)).await;
        let is_missing =
            |rejection: &Rejection| matches!(rejection.feature(), Some(SubjectRejection::NotFound));
        match written {
            Ok(_) => {}
            Err(RequestError::Rejection(rejection)) if is_missing(&rejection) => {}
            Err(error) => return Err(error),
        }
        self.newest_erasure(ctx, |what| what.is_subject(subject)).await
    }
}

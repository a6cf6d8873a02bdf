//! The keys of a tenant: creation, rotation, locks of the tenant, destruction.
//!
//! ```text
//!   rotate   new data key, active at once --> every secret sealed again --> old keys destroyed
//! ```
//!
//! A member reads the keys and the values of a tenant from the same view, so it has the key of every value that it has. No
//! member has to acknowledge a new key, and one that was offline catches up with both.
//!
//! Changes that wait for approval contain sealed values, too. They are not sealed again, because approvals refer to their exact
//! content; their keys are kept until no waiting change needs them.

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::access::Action;
use meridian_domain::change::draft::secret::keys_in_use;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_domain::revision::Revision;
use meridian_domain::secret::read::{List, ListedSecret};
use meridian_domain::secret::tokens::all_tokens;
use meridian_domain::secret::write::{KeysChange, SecretOperation, TenantKeysWrite};
use meridian_domain::secret::{KeyNumber, SealedVersion, SecretName, SecretRejection, rows};
use meridian_domain::subject::unfinished;
use meridian_domain::view::View as _;
use meridian_keyring::error::KeyringError;
use meridian_keyring::secret::reseal;
use meridian_keyring::slot::NewSlot;
use meridian_keyring::tenant::{
    DataKey, KeyState, Purpose, SUBJECT_KEY, TenantKeys, TransferKey, sealed_key,
};
use meridian_keyring::{Key, Keyring, OpenError};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use super::tokens::keys_of_tokens;
use super::{SEALS_MAX, Secrets, is_other_keys, place, unreadable};
use crate::secrets::key_errors::keys_rejection;

/// The result of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RotatedKeys {
    /// The number of the new key.
    pub key: KeyNumber,
    /// The number of values that were sealed again.
    pub resealed: u64,
    /// The number of old keys that were destroyed.
    pub destroyed: u32,
}

/// Values of a secret that were sealed with the active key.
struct Resealed {
    /// With the numbers of their versions, ascending.
    values: Vec<(u32, SealedVersion)>,
    /// The revision of the tenant's keys.
    keys: Revision,
    /// Whether no later version has another key.
    is_last: bool,
}

/// The stored keys of a tenant, with the revision of their row.
type StoredKeys = (TenantKeys, Revision);

fn missing_keys() -> RequestError {
    SecretRejection::NoKeys.into()
}

/// Whether the key of a value was destroyed. Such a value stays unreadable, and must not prevent the rotation of the others.
pub(super) fn is_lost(error: OpenError) -> bool {
    matches!(error, OpenError::UnknownKey(_) | OpenError::DestroyedKey(_) | OpenError::WrongKey(_))
}

/// Reads the keys of a tenant; `None` before its first secret.
pub fn stored_tenant_keys(tenant: &Arc<Tenant>) -> Result<Option<StoredKeys>, RequestError> {
    let Some((row, revision)) = rows::tenant_keys(&tenant.view())? else {
        return Ok(None);
    };
    let keys = TenantKeys::decode(&row).map_err(|error| keys_rejection(&error))?;
    Ok(Some((keys, revision)))
}

impl Secrets<'_> {
    /// Creates the keys of a tenant. Does nothing if another member was faster.
    pub(super) async fn create_tenant_keys(self, tenant: &Arc<Tenant>) -> Result<(), RequestError> {
        let created =
            self.pipeline.keyring().with(|keyring| TenantKeys::create(keyring, &[], unix_ms()))?;
        let keys = created.map_err(|error| keys_rejection(&error))?;
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        let write = self.write_tenant_keys(&ctx, KeysChange::Create, Some(&keys), 0);
        match write.await {
            Err(error) if !is_other_keys(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Fails if the tenant has keys that this member cannot open. Checks no permission.
    pub async fn check_tenant_keys(self, ctx: &RequestContext) -> Result<(), RequestError> {
        self.pipeline.barrier(ctx).await?;
        self.until_keys_are_ready().await;
        let tenant = self.pipeline.known_tenant(ctx)?;
        self.tenant_cipher(&tenant, &tenant.view()).map(drop)
    }

    /// Encrypts the stored keys of a tenant from another cluster with the root key of this one.
    /// `None` if they must stay as they are. Checks no permission.
    pub async fn adopt_keys(
        self,
        ctx: &RequestContext,
        row: &[u8],
        transfer_key: &[u8],
    ) -> Result<Option<Bytes>, RequestError> {
        self.pipeline.barrier(ctx).await?;
        self.until_keys_are_ready().await;
        // The caller knows these keys, so a tenant that is in use must not receive them.
        let view = self.pipeline.known_tenant(ctx)?.view();
        if !unfinished::is_incomplete(&view)? || view.cluster().level() < level::MOVED_KEYS {
            return Ok(None);
        }

        let adopt = |keyring: &Keyring| {
            let key = TransferKey::decode(transfer_key);
            let key = key.ok_or(KeyringError::Damaged("the transfer key is invalid"))?;
            TenantKeys::decode(row)?.adopt(keyring, &key)
        };
        // A locked member can still store rows. The check after the restore reports the problem.
        let Ok(adopted) = self.pipeline.keyring().with(adopt) else { return Ok(None) };
        Ok(Some(adopted.map_err(|error| keys_rejection(&error))?.encode().into()))
    }

    /// Replaces the keys of a tenant, as the caller.
    pub async fn write_tenant_keys(
        self,
        ctx: &RequestContext,
        change: KeysChange,
        keys: Option<&TenantKeys>,
        replaces: Revision,
    ) -> Result<(), RequestError> {
        let write =
            TenantKeysWrite { change, keys: keys.map(|keys| Bytes::from(keys.encode())), replaces };
        self.pipeline.write(ctx, Intent::feature(write)).await.map(drop)
    }

    /// Checks the permission for a change, and that this member has the newest keys.
    async fn permit_keys_change(
        self,
        ctx: &RequestContext,
        change: KeysChange,
    ) -> Result<Arc<Tenant>, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&change.required_permissions())).await?;
        self.until_keys_are_ready().await;
        self.pipeline.barrier(ctx).await?;
        Ok(tenant)
    }

    /// Replaces the data key of the tenant's secrets, seals all of them again, and destroys the old keys.
    pub async fn rotate_tenant_keys(
        self,
        ctx: &RequestContext,
    ) -> Result<RotatedKeys, RequestError> {
        let tenant = self.permit_keys_change(ctx, KeysChange::Rotate).await?;
        let Some((mut keys, revision)) = stored_tenant_keys(&tenant)? else {
            return Err(missing_keys());
        };
        let Some(cipher) = self.tenant_cipher(&tenant, &tenant.view())? else {
            return Err(missing_keys());
        };
        let now = unix_ms();
        let mut rotate = |purpose| -> Result<KeyNumber, KeyringError> {
            let number = keys.add(&cipher, purpose, now)?;
            keys.activate(number, now)?;
            Ok(number)
        };
        let has_subjects = !rows::all_subjects(&tenant.view())?.is_empty();
        let personal = has_subjects.then(|| rotate(Purpose::Personal));
        personal.transpose().map_err(|error| keys_rejection(&error))?;
        let key = rotate(Purpose::Secret).map_err(|error| keys_rejection(&error))?;
        let write = self.write_tenant_keys(ctx, KeysChange::Rotate, Some(&keys), revision);
        write.await?;
        let resealed = self.reseal_secrets(&tenant).await?
            + self.reseal_tokens(&tenant).await?
            + self.reseal_subjects(&tenant).await?;
        let destroyed = self.destroy_unused_keys(&tenant).await?;
        Ok(RotatedKeys { key, resealed, destroyed })
    }

    /// Replaces the key for new tokens. Tokens that keep the format of their value need the number of their key from now on.
    pub async fn rotate_token_key(self, ctx: &RequestContext) -> Result<KeyNumber, RequestError> {
        let tenant = self.permit_keys_change(ctx, KeysChange::Rotate).await?;
        let Some((mut keys, revision)) = stored_tenant_keys(&tenant)? else {
            return Err(missing_keys());
        };
        let Some(cipher) = self.tenant_cipher(&tenant, &tenant.view())? else {
            return Err(missing_keys());
        };
        let now = unix_ms();
        let added = keys.add(&cipher, Purpose::Fingerprint, now);
        let activated = added.and_then(|number| keys.activate(number, now).map(|()| number));
        let number = activated.map_err(|error| keys_rejection(&error))?;
        let write = self.write_tenant_keys(ctx, KeysChange::Rotate, Some(&keys), revision);
        write.await.map(|()| number)
    }

    /// Destroys an old key for tokens. Tokens with this key that keep the format of their value cannot be resolved any more.
    pub async fn destroy_token_key(
        self,
        ctx: &RequestContext,
        number: KeyNumber,
    ) -> Result<(), RequestError> {
        let tenant = self.permit_keys_change(ctx, KeysChange::Destroy).await?;
        let Some((mut keys, revision)) = stored_tenant_keys(&tenant)? else {
            return Err(missing_keys());
        };
        let is_token_key =
            |key: &&DataKey| key.number == number && key.purpose == Purpose::Fingerprint;
        let found = keys.data_keys().iter().find(is_token_key);
        let problem = match found.map(|key| key.state) {
            None => Some(SecretRejection::NoTokenKey { number: number.0 }),
            Some(KeyState::Active) => Some(SecretRejection::TokenKeyInUse { number: number.0 }),
            Some(_) => None,
        };
        if let Some(problem) = problem {
            return Err(problem.into());
        }
        let destroyed = keys.retire(number, unix_ms());
        let destroyed = destroyed.and_then(|()| keys.destroy(number));
        destroyed.map_err(|error| keys_rejection(&error))?;
        self.write_tenant_keys(ctx, KeysChange::Destroy, Some(&keys), revision).await
    }

    /// Seals all values with the active key that have another one. Can be interrupted and repeated.
    async fn reseal_secrets(self, tenant: &Arc<Tenant>) -> Result<u64, RequestError> {
        let mut resealed = 0;
        for secret in self.all_secrets(tenant).await? {
            resealed += self.reseal_secret(tenant, &secret.name).await?;
        }
        Ok(resealed)
    }

    async fn all_secrets(self, tenant: &Arc<Tenant>) -> Result<Vec<ListedSecret>, RequestError> {
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        let list = List::default();
        let all = self.pipeline.read(&ctx, &list, Consistency::Linearizable).await?;
        Ok(all.content)
    }

    /// Seals the versions of a secret with the active key. Returns their number.
    ///
    /// Each write replaces the row of the secret, so clients that write the secret at the same time have to plan again. With one
    /// write for each version, they would be overtaken until they give up.
    async fn reseal_secret(
        self,
        tenant: &Arc<Tenant>,
        name: &SecretName,
    ) -> Result<u64, RequestError> {
        let (mut resealed, mut last, mut attempts) = (0, 0, 0);
        loop {
            let began = Instant::now();
            let batch = self.reseal_versions(tenant, name, last)?;
            let Some((end, _)) = batch.values.last() else {
                return Ok(resealed);
            };
            let (end, count) = (*end, batch.values.len() as u64);
            let ctx = self.pipeline.system_context(tenant.record().name.clone());
            let operation = SecretOperation::Reseal { values: batch.values, keys: batch.keys };
            match self.write_secret(&ctx, name, operation).await {
                Ok(_) => {
                    (resealed, last) = (resealed + count, end);
                    if batch.is_last {
                        return Ok(resealed);
                    }
                    // Large values need several writes. The pause lets clients write in between.
                    tokio::time::sleep(began.elapsed()).await;
                }
                Err(error) if attempts < SEALS_MAX && is_other_keys(&error) => attempts += 1,
                // The secret was deleted in the meantime.
                Err(RequestError::Rejection(rejection))
                    if matches!(rejection.feature(), Some(SecretRejection::NotFound { .. })) =>
                {
                    return Ok(resealed);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Seals versions with numbers above `after` with the active key: as many as fit into one write.
    fn reseal_versions(
        self,
        tenant: &Arc<Tenant>,
        name: &SecretName,
        after: u32,
    ) -> Result<Resealed, RequestError> {
        let view = tenant.view();
        let Some((_, keys)) = rows::tenant_keys(&view)? else {
            return Err(missing_keys());
        };
        let Some(cipher) = self.tenant_cipher(tenant, &view)? else {
            return Err(missing_keys());
        };
        let mut batch = Resealed { values: vec![], keys, is_last: true };
        let bytes_max = self.pipeline.settings.request_bytes() / 2;
        let mut bytes = 0;
        let (versions, _) = rows::versions(&view, name)?;
        let versions = versions.all().iter();
        for version in versions.filter(|version| version.number > after) {
            let active = cipher.active_key(version.class);
            let active = active.map_err(|error| unreadable(name, error))?;
            if [active, SUBJECT_KEY].contains(&version.key) {
                continue;
            }
            let Some(sealed) = rows::sealed_value(&view, name, version.number)? else {
                return Err(unreadable(name, "its value is missing"));
            };
            bytes += rows::value_key(name, version.number).len() + sealed.len();
            if bytes > bytes_max && !batch.values.is_empty() {
                batch.is_last = false;
                break;
            }
            match reseal(&cipher, &place(name), version, &sealed) {
                Err(error) if is_lost(error) => {}
                value => {
                    let value = value.map_err(|error| unreadable(name, error))?;
                    batch.values.push((version.number, value));
                }
            }
        }
        Ok(batch)
    }

    /// Destroys the data keys that no value needs any more.
    async fn destroy_unused_keys(self, tenant: &Arc<Tenant>) -> Result<u32, RequestError> {
        let Some((mut keys, revision)) = stored_tenant_keys(tenant)? else {
            return Ok(0);
        };
        // Read before the secrets: a change that is applied in between is found in one of both places.
        let mut used = keys_in_use(&tenant.view())?;
        let all = self.all_secrets(tenant).await?;
        let versions = all.iter().flat_map(|secret| secret.versions.all());
        used.extend(versions.map(|version| version.key));
        used.extend(keys_of_tokens(&all_tokens(&tenant.view())?));
        let subjects = rows::all_subjects(&tenant.view())?.into_iter();
        used.extend(subjects.filter_map(|(_, sealed, _)| sealed_key(&sealed).ok()));
        // Old keys for tokens stay: tokens that keep the format of their value are stored nowhere.
        let old = keys.data_keys().iter().filter(|key| {
            key.state == KeyState::DecryptOnly
                && key.purpose != Purpose::Fingerprint
                && !used.contains(&key.number)
        });
        let old: Vec<KeyNumber> = old.map(|key| key.number).collect();
        if old.is_empty() {
            return Ok(0);
        }
        for number in &old {
            let destroyed = keys.retire(*number, unix_ms());
            let destroyed = destroyed.and_then(|()| keys.destroy(*number));
            destroyed.map_err(|error| keys_rejection(&error))?;
        }
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        let write = self.write_tenant_keys(&ctx, KeysChange::Rotate, Some(&keys), revision);
        match write.await {
            Ok(()) => Ok(old.len() as u32),
            // A value was written at the same time. The next rotation destroys the old keys.
            Err(error) if is_other_keys(&error) => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// Locks the secrets of the tenant with keys of its own; without any, the cluster can open them alone again.
    pub async fn lock_tenant_keys(
        self,
        ctx: &RequestContext,
        locks: Vec<Key>,
    ) -> Result<(), RequestError> {
        let tenant = self.permit_keys_change(ctx, KeysChange::Slots).await?;
        if stored_tenant_keys(&tenant)?.is_none() {
            self.create_tenant_keys(&tenant).await?;
        }
        let Some((keys, revision)) = stored_tenant_keys(&tenant)? else {
            return Err(missing_keys());
        };
        let Some(cipher) = self.tenant_cipher(&tenant, &tenant.view())? else {
            return Err(missing_keys());
        };
        // This member keeps one of the keys, so that it can still open the secrets.
        let own = || locks.first().and_then(|key| Key::from_slice(key.expose()));
        let (prepared, kept) = (own(), own());
        let slots: Vec<NewSlot> = locks.into_iter().map(NewSlot::file).collect();
        let relocked =
            self.pipeline.keyring().with(|keyring| keys.relock(keyring, &cipher, &slots))?;
        let relocked = relocked.map_err(|error| keys_rejection(&error))?;
        if let Some(own) = prepared {
            self.pipeline.ciphers.prepare_lock(tenant.id(), own, keys.slots());
        }
        self.write_tenant_keys(ctx, KeysChange::Slots, Some(&relocked), revision).await?;
        match kept {
            Some(own) => self.pipeline.ciphers.unlock(tenant.id(), own),
            None => self.pipeline.ciphers.remove_locks(tenant.id()),
        }
        Ok(())
    }

    /// Checks a key with which the tenant locked its secrets, and keeps it in the memory of this member.
    pub async fn unlock_tenant_keys(
        self,
        ctx: &RequestContext,
        key: Key,
    ) -> Result<(), RequestError> {
        let tenant = self.permit_keys_change(ctx, KeysChange::Slots).await?;
        let Some((keys, _)) = stored_tenant_keys(&tenant)? else {
            return Err(missing_keys());
        };
        let opened =
            self.pipeline.keyring().with(|keyring| keys.open(keyring, Some(&key)).map(drop))?;
        opened.map_err(|error| match error {
            KeyringError::NoSlotOfKey { .. } => SecretRejection::WrongKey.into(),
            other => keys_rejection(&other),
        })?;

        let (ciphers, keyring) = (&self.pipeline.ciphers, self.pipeline.keyring());
        let row = rows::tenant_keys(&tenant.view())?;
        let was_locked =
            row.is_some_and(|row| !matches!(ciphers.open(keyring, tenant.id(), &row), Ok(Ok(_))));
        ciphers.unlock(tenant.id(), key);

        // Streams wait for this. Those of all tenants listen, so a repeated request wakes none.
        if was_locked {
            keyring.notify();
        }
        Ok(())
    }
}

/// Encrypts the stored keys of all tenants with the newest root key. Returns how many tenants still have keys under an older
/// one, because their keys changed at the same time.
pub async fn rewrap_tenant_keys(pipeline: &Pipeline) -> Result<usize, RequestError> {
    let mut left = 0;
    for tenant in pipeline.store.tenants() {
        let Some((keys, revision)) = stored_tenant_keys(&tenant)? else {
            continue;
        };
        let rewrapped = pipeline.keyring().with(|keyring| keys.rewrap(keyring))?;
        let Some(keys) = rewrapped.map_err(|error| keys_rejection(&error))? else {
            continue;
        };
        let name: TenantName = tenant.record().name.clone();
        let ctx = pipeline.system_context(name);
        let write = Secrets::new(pipeline).write_tenant_keys(
            &ctx,
            KeysChange::Rotate,
            Some(&keys),
            revision,
        );
        match write.await {
            Ok(()) => {}
            Err(error) if is_other_keys(&error) => left += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(left)
}

//! Secrets on the member that serves a request: the only place where their values exist in the clear.
//!
//! ```text
//!   write   value --seal--> SealedWith --> plan, log, quorum      sealed again if the keys of the tenant changed meanwhile
//!   read    permission `reveal` --> sealed value --open--> audit record --> answer
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`document`] | the values of secrets in documents |
//! | [`recipient`] | who gets an error instead of a mask |
//! | [`flags`] | feature flags with secrets that the caller may not read |
//! | `masks` | masks that are written back as values |
//! | `old_versions` | versions that become CURRENT again, unless their keys are gone |
//! | [`revoked`] | logins that a rotation has revoked |
//! | [`object`] | several secrets that a client of Vault writes together |
//! | [`keys`] | the keys of a tenant |
//! | [`tokens`] | tokens that stand for values |
//! | [`subjects`] | personal values |
//! | [`erasures`] | the erasure of subjects and tenants |
//! | [`history`] | removing secrets from the history of ordinary configuration |
//!
//! Secrets that a change of configuration sets or copies are in [`crate::changes`].

pub mod document;
pub mod erasures;
mod exchange;
pub mod flags;
pub mod history;
mod key_errors;
pub mod keys;
mod masks;
pub mod object;
mod old_versions;
pub mod recipient;
pub mod revoked;
pub mod subjects;
pub mod tokens;

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::access::Action;
use meridian_domain::answer::Answer;
use meridian_domain::encryption::root_key;
use meridian_domain::name::TenantId;
use meridian_domain::rotation::TriedWrite;
use meridian_domain::secret::object::value::ReadKey;
use meridian_domain::secret::read::{ReadMasked, ReadValue, StoredValue};
use meridian_domain::secret::resolve::AppliedSecret;
use meridian_domain::secret::write::{SealedWith, SecretOperation, SecretWrite, required_to_set};
use meridian_domain::secret::{
    Class, Mask, SecretName, SecretRejection, VALUE_BYTES_MAX, rows, subject,
};
use meridian_domain::view::View;
use meridian_keyring::secret::{SealError, SecretName as KeyringSecretName, seal};
use meridian_keyring::tenant::{SecretBytes, TenantCipher, ValuePlace};
use meridian_member::keyring::Locked;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use self::key_errors::keys_rejection;
use self::revoked::{RotatedLogin, has_moved};

/// How often a value is sealed if the keys of the tenant keep changing.
pub(crate) const SEALS_MAX: usize = 4;
/// The same if a rotation keeps changing: more than the writes of one run.
const MOVES_MAX: usize = 16;

/// How long a request waits for the keys of the cluster, which are available a moment after the start of a member.
const KEYS_WAIT: Duration = Duration::from_secs(5);
/// Interval of the checks whether they are available.
const KEYS_POLL: Duration = Duration::from_millis(20);

/// The place to which a sealed value is bound.
fn place(name: &SecretName) -> KeyringSecretName<'_> {
    KeyringSecretName {
        environment: name.environment.as_ref().map_or("", |name| name.as_str()),
        namespace: name.application.as_str(),
        name: name.key.as_str(),
    }
}

fn unreadable(name: &SecretName, why: impl std::fmt::Display) -> RequestError {
    let (name, why) = (name.to_string(), why.to_string().into());
    SecretRejection::Unreadable { name, why }.into()
}

/// Decrypts a value. `key` is the encrypted key of the data subject to whom it belongs, if there is one.
fn open(
    cipher: &TenantCipher,
    secret: &AppliedSecret,
    sealed: &[u8],
    key: Option<&[u8]>,
) -> Result<SecretBytes, RequestError> {
    let name = &secret.name;
    let place = place(name);
    let place = ValuePlace {
        environment: place.environment,
        namespace: place.namespace,
        name: place.name,
        version: secret.version.id,
    };
    let opened = match (subject::read(sealed), key) {
        (None, _) => cipher.open(&place, sealed),
        (Some((id, sealed)), Some(key)) => cipher
            .open_subject(id, key)
            .and_then(|(key, _)| cipher.open_personal(&key, &place, sealed)),
        (Some(_), None) => {
            let name = name.to_string();
            return Err(SecretRejection::Erased { name }.into());
        }
    };
    opened.map_err(|error| unreadable(name, error))
}

/// The operations on secrets and their keys. It has no state of its own, so callers create one
/// where they need it.
#[derive(Clone, Copy)]
pub struct Secrets<'a> {
    pipeline: &'a Pipeline,
}

impl<'a> Secrets<'a> {
    pub fn new(pipeline: &'a Pipeline) -> Self {
        Self { pipeline }
    }

    /// Waits while the keys of the cluster are about to become available, so that programs do not see an error after each start
    /// of a member, or when a member that was cut off returns after a rotation of the root key.
    async fn until_keys_are_ready(self) {
        let limit = Instant::now() + KEYS_WAIT;
        let keyring = self.pipeline.keyring();
        // The missing slot may just have been added through another member.
        let is_adopting = keyring.locked() == Some(Locked::NotRecoverable)
            && Box::pin(self.pipeline.replica.read_barrier(limit)).await.is_ok()
            && self.newest_root_key().is_some();

        let is_starting = || match keyring.locked() {
            Some(Locked::NotRecoverable) => is_adopting,
            locked => locked == Some(Locked::Starting),
        };
        while (is_starting() || self.has_old_root_key()) && Instant::now() < limit {
            tokio::time::sleep(KEYS_POLL).await;
        }
    }

    /// The number of the root key in the slots of the cluster, if it has any.
    fn newest_root_key(self) -> Option<u32> {
        let cluster = self.pipeline.store.tenant(TenantId::DEFAULT);
        cluster.and_then(|tenant| root_key(&tenant.view()).ok()?)
    }

    /// Whether this member has received a new root key and does not use it yet.
    fn has_old_root_key(self) -> bool {
        let own = self.pipeline.keyring().with(|keyring| keyring.table().root().0);
        own.is_ok_and(|own| self.newest_root_key().is_some_and(|newest| own < newest))
    }

    /// The open keys of a tenant, from the same view as the values.
    fn tenant_cipher(
        self,
        tenant: &Arc<Tenant>,
        view: &dyn View,
    ) -> Result<Option<Arc<TenantCipher>>, RequestError> {
        let Some(row) = rows::tenant_keys(view)? else {
            return Ok(None);
        };
        let opened = self.pipeline.ciphers.open(self.pipeline.keyring(), tenant.id(), &row)?;
        opened.map(Some).map_err(|error| keys_rejection(&error))
    }

    /// Forgets the open keys of tenants whose stored keys were destroyed.
    pub fn forget_destroyed_keys(self) {
        self.pipeline.ciphers.retain(|tenant| {
            let tenant = self.pipeline.store.tenant(tenant);
            tenant.is_some_and(|tenant| !matches!(rows::tenant_keys(&tenant.view()), Ok(None)))
        });
    }

    /// Whether this member can encrypt and decrypt the secrets of a tenant.
    pub fn can_open_secrets(self, tenant: &Arc<Tenant>) -> bool {
        let cipher = self.tenant_cipher(tenant, &tenant.view());
        cipher.is_ok_and(|cipher| cipher.is_some())
    }

    /// Seals a value with the keys of the tenant, which are created with its first secret.
    pub async fn seal(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
    ) -> Result<SealedWith, RequestError> {
        if value.len() > VALUE_BYTES_MAX {
            let size = value.len();
            return Err(SecretRejection::TooLarge { size }.into());
        }
        self.reject_mask(ctx, name, value).await?;
        Box::pin(self.reject_revoked(ctx, name, value)).await?;
        let tenant = self.pipeline.tenant(ctx).await?;
        self.until_keys_are_ready().await;
        for _ in 0..SEALS_MAX {
            let view = tenant.view();
            let Some((_, keys)) = rows::tenant_keys(&view)? else {
                self.create_tenant_keys(&tenant).await?;
                continue;
            };
            let Some(cipher) = self.tenant_cipher(&tenant, &view)? else {
                continue;
            };
            let sealed = seal(&cipher, &place(name), Class::Secret, value);
            let version = sealed.map_err(|error| match error {
                SealError::TooLarge(size) => SecretRejection::TooLarge { size }.into(),
                SealError::Crypto(error) => unreadable(name, error),
            })?;
            return Ok(SealedWith { version, keys, subject: None });
        }
        let tenant = ctx.tenant.to_string();
        Err(EtcdError::Contended { tenant }.into())
    }

    /// Seals a value and writes it, again if the keys of the tenant changed in between. `subject` is the name of the data
    /// subject to whom it belongs; if it is empty, the value belongs to the same subject as the present one, if to any.
    pub async fn write_sealed(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        value: &[u8],
        subject: &str,
        operation: impl Fn(SealedWith) -> SecretOperation,
    ) -> Result<Answer<u32>, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        // Checked before the keys of the tenant are created.
        self.pipeline.permit(ctx, &tenant, Action::Prepare(&required_to_set(name))).await?;
        let mut attempts = 0;
        loop {
            // A proposal would be outdated by the next check of the rotation.
            let rotated = Box::pin(self.rotation_of(ctx, name, value)).await?;
            let rotated = rotated.filter(|_| ctx.propose.is_none());
            let owner = match subject {
                "" => self.subject_of_secret(&tenant, name).await?,
                _ => Some(subject.to_owned()),
            };
            let sealed = match owner {
                None => self.seal(ctx, name, value).await?,
                Some(subject) => self.seal_personal(ctx, name, &subject, value).await?,
            };

            // Sealing has checked the login, which holds only until the leader's next step.
            let write = SecretWrite { name: name.clone(), operation: operation(sealed) };
            let written = match rotated {
                Some(RotatedLogin { stored, .. }) => {
                    let (rotated, rotation) = (stored.secret, stored.revision);
                    let write = TriedWrite { write, rotated, rotation };
                    Box::pin(self.pipeline.write_answered(ctx, write)).await
                }
                None => self.pipeline.write_answered(ctx, write).await,
            };
            match written {
                Err(error) if attempts < SEALS_MAX && is_other_keys(&error) => attempts += 1,
                Err(error) if attempts < MOVES_MAX && has_moved(&error) => attempts += 1,
                written => return written,
            }
        }
    }

    /// Writes a secret. The answer is the number of the version that has become CURRENT, if any.
    pub async fn write_secret(
        self,
        ctx: &RequestContext,
        name: &SecretName,
        operation: SecretOperation,
    ) -> Result<Answer<u32>, RequestError> {
        let write = SecretWrite { name: name.clone(), operation };
        Box::pin(self.reject_unreadable(ctx, &write)).await?;
        self.pipeline.write_answered(ctx, write).await
    }

    /// Reads a value. The read is linearizable unless the context allows a stale one, and recorded
    /// before it returns.
    pub async fn read_secret(
        self,
        ctx: &RequestContext,
        read: &ReadValue,
    ) -> Result<(AppliedSecret, SecretBytes), RequestError> {
        let answer = self.pipeline.read(ctx, read, Consistency::newest(ctx.allows_stale)).await?;
        self.reveal_stored(ctx, answer.content).await
    }

    /// The same for a key of an object.
    pub async fn read_key(
        self,
        ctx: &RequestContext,
        read: &ReadKey,
    ) -> Result<(AppliedSecret, SecretBytes), RequestError> {
        let answer = self.pipeline.read(ctx, read, Consistency::newest(ctx.allows_stale)).await?;
        self.reveal_stored(ctx, answer.content).await
    }

    /// Decrypts a value that the caller has been permitted to read, and records that.
    pub async fn reveal_stored(
        self,
        ctx: &RequestContext,
        stored: StoredValue,
    ) -> Result<(AppliedSecret, SecretBytes), RequestError> {
        let (secret, value) = self.open_stored(ctx, stored).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let names = std::slice::from_ref(&secret.name);
        self.pipeline.audit_revealed_secrets(&tenant, ctx, names).await?;
        Ok((secret, value))
    }

    /// Reads the part of a value that its mask shows.
    pub async fn read_masked_secret(
        self,
        ctx: &RequestContext,
        read: ReadValue,
    ) -> Result<(AppliedSecret, String), RequestError> {
        let read = ReadMasked(read);
        let answer = self.pipeline.read(ctx, &read, Consistency::newest(ctx.allows_stale)).await?;
        let (stored, mask) = answer.content;
        if mask == Mask::Full {
            return Ok((stored.secret, mask.apply("")));
        }
        let (secret, value) = self.open_stored(ctx, stored).await?;
        let shown = std::str::from_utf8(value.expose()).unwrap_or_default();
        let shown = mask.apply(shown);
        Ok((secret, shown))
    }

    pub(crate) async fn open_stored(
        self,
        ctx: &RequestContext,
        stored: StoredValue,
    ) -> Result<(AppliedSecret, SecretBytes), RequestError> {
        let StoredValue { secret, sealed, keys, subject } = stored;
        let tenant = self.pipeline.known_tenant(ctx)?;
        self.until_keys_are_ready().await;
        let cipher = self.pipeline.ciphers.open(self.pipeline.keyring(), tenant.id(), &keys)?;
        let cipher = cipher.map_err(|error| keys_rejection(&error))?;
        let value = open(&cipher, &secret, &sealed, subject.as_deref())?;
        Ok((secret, value))
    }
}

/// Whether a value must be sealed again, because the keys of the tenant changed.
pub fn is_other_keys(error: &RequestError) -> bool {
    match error {
        RequestError::Rejection(rejection) => {
            matches!(rejection.feature(), Some(SecretRejection::OtherKeys))
        }
        _ => false,
    }
}

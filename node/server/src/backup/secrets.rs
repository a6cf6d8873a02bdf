//! What is needed for the secrets in a backup, besides the private key of the backups.
//!
//! ```text
//!   private key of the backups   -->  all data; secrets are encrypted in it
//!   the secret of a slot         -->  root key  -->  keys of the tenants  -->  secrets
//! ```
//!
//! The root key is deliberately not encrypted for the recipients of the backups: whoever configures backups chooses the
//! recipients, and may not read secrets. So its loss must be noticed before it happens.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use bytes::Bytes;
use meridian_keyring::error::KeyringError;
use meridian_keyring::slot::{Method, Slot, file};
use meridian_keyring::tenant::TenantKeys;
use meridian_keyring::{Keyring, Owner, SlotTable};
use meridian_member::keyring::key_file::KeyFile;
use meridian_member::keyring::open::{OpenError, Secret};
use meridian_member::pipeline::Pipeline;
use meridian_storage::store::Store;
use meridian_store::encryption::SharedKeyring;
use meridian_store::name::TenantId;
use meridian_store::tenant_keys::tenant_keys;
use zeroize::Zeroizing;

/// The beginning of every share.
const SHARE_PREFIX: &str = "mrk_";

/// The encrypted secrets of a cluster.
pub struct StoredSecrets {
    table: SlotTable,
    /// The keys of the tenants that have secrets, encrypted with the root key.
    tenants: Vec<Bytes>,
}

/// Why secrets cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl StoredSecrets {
    /// Finds the secrets of a state. `None` if its cluster has no root key that this version can read.
    pub fn of(store: &Store) -> Option<Self> {
        let table = slot_table(store)?;
        let tenants = store.tenants().into_iter();
        let tenants = tenants.filter_map(|tenant| tenant_keys(&tenant.view()).ok().flatten());
        Some(Self { table, tenants: tenants.map(|(keys, _)| keys).collect() })
    }

    /// The number of tenants with secrets.
    pub fn tenants(&self) -> usize {
        self.tenants.len()
    }

    /// The secrets of which one is needed, as text.
    pub fn needed(&self) -> String {
        needed(self.table.slots())
    }

    /// Whether only key files open the secrets.
    fn needs_file(&self) -> bool {
        self.table.slots().iter().all(|slot| slot.method == Method::File)
    }

    /// Opens the keys of all tenants with the secret in a file: that of a key file, a passphrase, or one share in each line.
    /// Returns an error if it opens no slot, or if the keys of a tenant cannot be decrypted. A tenant that has slots of its own
    /// is left out.
    pub fn open(&self, path: &Path) -> Result<(), SecretsError> {
        let secret = match file::read(path) {
            Ok(key) => Secret::Key(key),
            Err(error) => {
                let text = Zeroizing::new(std::fs::read_to_string(path)?);
                let mut lines = text.lines().map(|line| Zeroizing::new(line.trim().to_owned()));
                match lines.next() {
                    Some(share) if share.starts_with(SHARE_PREFIX) => {
                        Secret::Shares(std::iter::once(share).chain(lines).collect())
                    }
                    Some(passphrase) if self.has_passphrase() => Secret::Passphrase(passphrase),
                    _ => return Err(OpenError::from(error).into()),
                }
            }
        };
        self.open_with(secret)
    }

    /// As [`StoredSecrets::open`], with the content of a key file, or else with a passphrase.
    pub fn open_with_either(&self, key: &str, passphrase: &str) -> Result<(), SecretsError> {
        if file::parse(key.as_bytes()).is_some_and(|key| self.open_with(Secret::Key(key)).is_ok()) {
            return Ok(());
        }
        self.open_with(Secret::Passphrase(Zeroizing::new(passphrase.to_owned())))
    }

    fn open_with(&self, secret: Secret) -> Result<(), SecretsError> {
        let keyring = self.keyring(secret)?;
        for keys in &self.tenants {
            match TenantKeys::decode(keys)?.open(&keyring, None) {
                Ok(_) | Err(KeyringError::TenantLocked) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// The encoded key with which another cluster can adopt the stored `keys` of a tenant. It needs the
    /// content of a key file, or else a passphrase.
    pub fn transfer_key(
        &self,
        keys: &[u8],
        key: &str,
        passphrase: &str,
    ) -> Result<Zeroizing<Vec<u8>>, SecretsError> {
        let keyring = match file::parse(key.as_bytes()).map(|key| self.keyring(Secret::Key(key))) {
            Some(Ok(keyring)) => keyring,
            _ => self.keyring(Secret::Passphrase(Zeroizing::new(passphrase.to_owned())))?,
        };
        Ok(TenantKeys::decode(keys)?.transfer_key(&keyring)?.encode())
    }

    /// The keyring of a member that never starts.
    fn keyring(&self, secret: Secret) -> Result<Keyring, SecretsError> {
        let key = secret.slot_key(&self.table)?;
        Ok(Keyring::join(Owner { cluster: 0, member: 0 }, self.table.clone(), key, 0)?)
    }

    fn has_passphrase(&self) -> bool {
        let mut slots = self.table.slots().iter();
        slots.any(|slot| matches!(slot.method, Method::Passphrase(_)))
    }
}

/// The slots of a state. `None` if its cluster has no root key that this version can read.
pub(super) fn slot_table(store: &Store) -> Option<SlotTable> {
    let cluster = store.tenant(TenantId::DEFAULT)?;
    SlotTable::decode(&SharedKeyring::of(&cluster.view()).ok()?.slots?).ok()
}

/// The secrets of which one opens these slots, as text.
pub(super) fn needed<'a>(slots: impl IntoIterator<Item = &'a Slot>) -> String {
    let slots = slots.into_iter().map(|slot| {
        let number = slot.id.0;
        match &slot.method {
            Method::File => format!("the key file of slot {number}"),
            Method::Passphrase(_) => format!("the passphrase of slot {number}"),
            Method::Shares { needed, made } => {
                format!("{needed} of the {made} shares of slot {number}")
            }
            Method::Service(encrypted) => {
                format!("the key service of slot {number} with its key {:?}", encrypted.key_id)
            }
        }
    });
    slots.collect::<Vec<_>>().join(", or ")
}

/// The keys that a restored cluster needs.
pub struct NeededKeys {
    /// The secrets of which one is sufficient.
    pub text: String,
    pub has_key_file: bool,
    pub has_key_service: bool,
    /// Whether there is a passphrase or shares.
    pub has_manual_slot: bool,
}

impl NeededKeys {
    /// `None` if this version cannot read the encoded slots.
    pub fn of(slots: &[u8]) -> Option<Self> {
        let table = SlotTable::decode(slots).ok()?;
        let has =
            |is_kind: fn(&Method) -> bool| table.slots().iter().any(|slot| is_kind(&slot.method));
        Some(Self {
            text: needed(table.slots()),
            has_key_file: has(|method| *method == Method::File),
            has_key_service: has(|method| matches!(method, Method::Service(_))),
            has_manual_slot: has(|method| !method.is_automatic()),
        })
    }
}

/// The problem that the secrets are lost with the disk of this member, because only a key file on it opens them. `None` if there
/// are no secrets, or if the key file is elsewhere.
pub fn problem(pipeline: &Pipeline) -> Option<String> {
    let secrets = StoredSecrets::of(&pipeline.store)?;
    if secrets.tenants() == 0 || !secrets.needs_file() {
        return None;
    }
    let data_dir = pipeline.settings.data_dir();
    let path = KeyFile::of(&pipeline.settings.encryption.key_file, &data_dir).path;
    let disk = |path: &Path| std::fs::metadata(path).map(|found| found.dev()).ok();
    let is_same = disk(&path).zip(disk(&data_dir)).is_some_and(|(key, data)| key == data);
    is_same.then(|| format!(
        "the secrets in the backups can only be read with the key file {}, which is on the same disk as the data: run \
         `meridian keys slot add passphrase`, and keep the passphrase with the private key of the backups",
        path.display()
    ))
}

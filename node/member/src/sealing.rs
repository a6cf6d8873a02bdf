//! The open keys of tenants, which encrypt and decrypt their secrets.
//!
//! ```text
//!   row with the keys of a tenant (encrypted)  +  keyring of this member  [ + a key of the tenant ]  -->  TenantCipher
//! ```
//!
//! Opening the keys takes longer than decrypting a value, so open keys are kept until the row or the keyring changes. The row
//! and the values are read from the same view: a member that has a value also has its key.
//!
//! A tenant can lock its secrets with keys of its own. Each member needs one of them after each start and keeps it in memory.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_keyring::error::KeyringError;
use meridian_keyring::slot::Slot;
use meridian_keyring::tenant::{TenantCipher, TenantKeys};
use meridian_keyring::{Key, Keyring};
use meridian_store::name::TenantId;
use meridian_store::revision::Revision;
use parking_lot::Mutex;

use crate::keyring::KeyringHandle;
use crate::status::RequestError;

/// The maximum number of tenants whose keys stay open. Others are opened for each request.
const OPEN_MAX: usize = 10_000;

/// The open keys of tenants.
#[derive(Default)]
pub struct TenantCiphers {
    open: Mutex<HashMap<TenantId, OpenKeys>>,
    /// The keys with which tenants locked their secrets. There are several while a tenant replaces them.
    locks: Mutex<HashMap<TenantId, Vec<Key>>>,
}

struct OpenKeys {
    /// The revision of the row.
    row: Revision,
    /// The change of the keyring with which it was opened.
    keyring: u64,
    cipher: Arc<TenantCipher>,
}

impl TenantCiphers {
    /// Opens the keys in a row. The outer error is that of the keyring, and the inner one that of these keys.
    pub fn open(
        &self,
        keyring: &KeyringHandle,
        tenant: TenantId,
        row: &(Bytes, Revision),
    ) -> Result<Result<Arc<TenantCipher>, KeyringError>, RequestError> {
        let change = *keyring.changes().borrow();
        let known = self.open.lock().get(&tenant).and_then(|open| {
            let is_current = (open.row, open.keyring) == (row.1, change);
            is_current.then(|| Arc::clone(&open.cipher))
        });
        if let Some(cipher) = known {
            // A locked keyring must not serve secrets, even if the keys of the tenant are known.
            keyring.with(|_| ())?;
            return Ok(Ok(cipher));
        }

        let opened = match TenantKeys::decode(&row.0) {
            Ok(keys) => {
                let locks = self.locks.lock();
                let known = locks.get(&tenant).map(Vec::as_slice).unwrap_or_default();
                keyring.with(|keyring| open_with_any(&keys, keyring, known))?
            }
            Err(error) => Err(error),
        };
        let cipher = match opened {
            Ok(cipher) => Arc::new(cipher),
            Err(error) => return Ok(Err(error)),
        };

        let mut open = self.open.lock();
        // An older view must not replace the keys of a newer one.
        let is_newer = open.get(&tenant).is_none_or(|open| open.row <= row.1);
        if is_newer && (open.len() < OPEN_MAX || open.contains_key(&tenant)) {
            let cipher = Arc::clone(&cipher);
            open.insert(tenant, OpenKeys { row: row.1, keyring: change, cipher });
        }
        Ok(Ok(cipher))
    }

    /// Remembers a key with which a tenant locked its secrets, and forgets others.
    pub fn unlock(&self, tenant: TenantId, key: Key) {
        self.locks.lock().insert(tenant, vec![key]);
    }

    /// Remembers a key with which a tenant is about to lock its secrets, in addition to those of the present locks: they are
    /// needed until the change is applied, and afterwards if it fails.
    pub fn prepare_lock(&self, tenant: TenantId, key: Key, present: &[Slot]) {
        let mut locks = self.locks.lock();
        let known = locks.entry(tenant).or_default();
        known.retain(|key| {
            let id = key.id().ok();
            present.iter().any(|slot| Some(slot.key) == id)
        });
        known.push(key);
    }

    /// Forgets the keys with which a tenant had locked its secrets.
    pub fn remove_locks(&self, tenant: TenantId) {
        self.locks.lock().remove(&tenant);
    }

    /// Forgets everything about a tenant.
    pub fn forget(&self, tenant: TenantId) {
        self.open.lock().remove(&tenant);
        self.locks.lock().remove(&tenant);
    }

    /// Forgets everything about tenants without stored keys.
    pub fn retain(&self, has_keys: impl Fn(TenantId) -> bool) {
        self.open.lock().retain(|tenant, _| has_keys(*tenant));
        self.locks.lock().retain(|tenant, _| has_keys(*tenant));
    }
}

/// Opens the keys of a tenant, with one of the given keys if the tenant locked them.
fn open_with_any(
    keys: &TenantKeys,
    keyring: &Keyring,
    locks: &[Key],
) -> Result<TenantCipher, KeyringError> {
    let mut opened = keys.open(keyring, locks.first());
    for lock in locks.iter().skip(1) {
        if opened.is_ok() {
            break;
        }
        opened = keys.open(keyring, Some(lock));
    }
    opened
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_keyring::slot::NewSlot;

    use super::*;
    use crate::directory::{Directory, Ids};

    #[test]
    fn a_tenant_needs_its_old_key_until_the_new_lock_is_applied() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let ids = Ids { cluster: 1, member: 2, instance: 3 };
        let handle = KeyringHandle::new(&directory, ids);
        let key = |byte| Key::from_slice(&[byte; 32]).unwrap();
        let keyring = Keyring::create(handle.owner(), vec![NewSlot::file(key(7))], 1).unwrap();
        handle.activate(keyring, true).unwrap();
        handle.set_locked(None);
        let locked_with = |byte| {
            let slots = [NewSlot::file(key(byte))];
            let keys = handle.with(|keyring| TenantKeys::create(keyring, &slots, 1));
            keys.unwrap().unwrap()
        };
        let (old, new) = (locked_with(1), locked_with(2));
        let (ciphers, tenant) = (TenantCiphers::default(), TenantId(1));
        let opens = |keys: &TenantKeys, revision| {
            let row = (Bytes::from(keys.encode()), revision);
            ciphers.open(&handle, tenant, &row).unwrap().is_ok()
        };
        assert!(!opens(&old, 1));
        ciphers.unlock(tenant, key(1));
        assert!(opens(&old, 1));
        ciphers.prepare_lock(tenant, key(2), old.slots());
        assert!(opens(&old, 2) && opens(&new, 3));
        ciphers.unlock(tenant, key(2));
        assert!(!opens(&old, 4) && opens(&new, 5));
    }
}

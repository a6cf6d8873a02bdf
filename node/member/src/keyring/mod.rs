//! The keyring of this member.
//!
//! ```text
//!   key file, key service, passphrase, shares  --open-->  <data-dir>/keyring
//!                                                           |-- storage keys   encrypt the files of this member   [`seal`]
//!                                                           '-- root key       encrypts the keys of tenants
//! ```
//!
//! A new member creates its keyring alone, so that nothing is ever written in plain text. All members of a cluster need the
//! same root key for the keys of tenants. Therefore the slots of one member become those of the cluster
//! (`background::encryption`), and the others take them over if they have a secret for one of the slots. Until
//! then the keys of the cluster are [`Locked`] on this member, while its own files are encrypted with its own keys.
//!
//! Deliberately absent: replication, and the service for commands.

pub mod key_file;
pub mod key_service;
pub mod open;
pub mod stopped;

mod locked;
mod seal;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_keyring::error::KeyringError;
use meridian_keyring::file::{self, FileError};
use meridian_keyring::{Keyring, LockedKeyring, Owner};
use meridian_storage::seal::Progress;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

pub use self::locked::Locked;
pub use self::seal::StorageSeal;
use crate::directory::{Directory, Ids};

/// Why a change of the keyring failed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error(transparent)]
    File(#[from] FileError),
    /// This member has no keyring.
    #[error(transparent)]
    Locked(#[from] Locked),
}

/// How much of the data of this member is encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncryptionProgress {
    /// Segments of the log.
    pub log: Progress,
    pub snapshots: Progress,
    /// Files of the audit journal.
    pub journal: Progress,
    /// Whether the version store has values that are not encrypted.
    pub history_is_plain: bool,
    /// Why the encryption of existing data does not continue; empty if it does.
    pub problem: String,
}

impl EncryptionProgress {
    /// Whether all data is encrypted.
    pub fn is_complete(&self) -> bool {
        let plain = self.log.plain + self.snapshots.plain + self.journal.plain;
        plain == 0 && !self.history_is_plain
    }
}

/// The keyring of this member, shared by all that need keys.
pub struct KeyringHandle {
    state: RwLock<Option<State>>,
    changes: watch::Sender<u64>,
    seal: Arc<StorageSeal>,
    /// The file of the keyring.
    path: PathBuf,
    owner: Owner,
    progress: Mutex<EncryptionProgress>,
    /// Whether the member will get keys, because it encrypts its files.
    expects_keys: AtomicBool,
    slot_request: watch::Sender<SlotRequest>,
}

/// The request for a slot for the key file of this member, after a person has opened its keyring.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SlotRequest {
    /// The member has a slot, or needs none.
    #[default]
    Done,
    /// The slot is not stored yet.
    Waiting,
    /// The slot cannot be stored, and why.
    Failed(String),
}

struct State {
    keyring: Keyring,
    /// Why the keys of the cluster are not available; none if they are.
    locked: Option<Locked>,
    /// Whether the last change is not in the file yet.
    is_unsaved: bool,
}

impl KeyringHandle {
    /// A member without keys.
    pub fn new(directory: &Directory, ids: Ids) -> Self {
        let owner = Owner { cluster: ids.cluster, member: ids.member };
        Self {
            state: RwLock::default(),
            changes: watch::Sender::new(0),
            seal: Arc::default(),
            path: directory.keyring(),
            owner,
            progress: Mutex::default(),
            expects_keys: AtomicBool::new(false),
            slot_request: watch::Sender::default(),
        }
    }

    /// The member to which the keyring belongs.
    pub fn owner(&self) -> Owner {
        self.owner
    }

    /// Encrypts and decrypts the files of this member. Without keys, files are written in plain text.
    pub fn seal(&self) -> Arc<StorageSeal> {
        Arc::clone(&self.seal)
    }

    /// Reads the file of the keyring, as the next start will. Blocks.
    pub fn read_file(&self) -> Result<LockedKeyring, FileError> {
        file::read(&self.path, self.owner)
    }

    /// Uses a keyring from now on: new files are encrypted. A new keyring is written first. Blocks.
    pub fn activate(&self, keyring: Keyring, is_new: bool) -> Result<(), FileError> {
        if is_new {
            file::write(&self.path, &keyring)?;
        }
        let cipher = keyring.storage_cipher();
        let cipher = cipher.map_err(|failure| FileError::Keyring {
            path: self.path.clone(),
            source: failure.into(),
        })?;
        *self.state.write() =
            Some(State { keyring, locked: Some(Locked::Starting), is_unsaved: false });
        self.seal.use_keys(cipher);
        self.notify();
        Ok(())
    }

    /// Says that this member will create its keyring later.
    pub fn expect_keys(&self) {
        self.expects_keys.store(true, Ordering::Relaxed);
    }

    /// Uses the open keyring of the cluster. Holds a lock: `use_it` must not block.
    pub fn with<R>(&self, use_it: impl FnOnce(&Keyring) -> R) -> Result<R, Locked> {
        match &*self.state.read() {
            None if self.expects_keys.load(Ordering::Relaxed) => Err(Locked::Starting),
            None => Err(Locked::Off),
            Some(State { locked: Some(locked), .. }) => Err(locked.clone()),
            Some(State { keyring, .. }) => Ok(use_it(keyring)),
        }
    }

    /// Like [`KeyringHandle::with`], but also while the keys of the cluster are locked: then these are the slots and keys of
    /// this member alone.
    pub fn with_own<R>(&self, use_it: impl FnOnce(&Keyring) -> R) -> Result<R, Locked> {
        let state = self.state.read();
        let state = state.as_ref().ok_or(Locked::Off)?;
        Ok(use_it(&state.keyring))
    }

    /// Why the keys of the cluster are not available.
    pub fn locked(&self) -> Option<Locked> {
        self.with(|_| ()).err()
    }

    /// Changes whether the keys of the cluster are available.
    pub fn set_locked(&self, locked: Option<Locked>) {
        let mut state = self.state.write();
        if let Some(state) = &mut *state
            && state.locked != locked
        {
            match &locked {
                // Every new cluster is in this state until its setup has added a passphrase.
                Some(why @ Locked::NotRecoverable) => {
                    tracing::info!(%why, "the keys for secrets are not available yet");
                }
                Some(why) => {
                    tracing::warn!(%why, "the keys for secrets are not available on this member");
                }
                None => {}
            }
            state.locked = locked;
            self.notify();
        }
    }

    /// Changes the keyring, if `change` says that it did, and writes its file. Blocks.
    pub fn change(
        &self,
        change: impl FnOnce(&mut Keyring) -> Result<bool, KeyringError>,
    ) -> Result<(), ChangeError> {
        let mut guard = self.state.write();
        let state = guard.as_mut().ok_or(Locked::Off)?;
        state.is_unsaved |= change(&mut state.keyring)?;
        if !state.is_unsaved {
            return Ok(());
        }
        file::write(&self.path, &state.keyring)?;
        state.is_unsaved = false;
        // New files are encrypted with a new key only when that key is in the file.
        let cipher = state.keyring.storage_cipher().map_err(KeyringError::from)?;
        self.seal.use_keys(cipher);
        drop(guard);
        self.notify();
        Ok(())
    }

    /// Changes with every change of the keyring, and when its keys become available or unavailable.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub fn notify(&self) {
        self.changes.send_modify(|number| *number += 1);
    }

    /// The state of the request for a slot for the key file of this member.
    pub fn slot_request(&self) -> SlotRequest {
        self.slot_request.borrow().clone()
    }

    pub fn set_slot_request(&self, request: SlotRequest) {
        self.slot_request.send_replace(request);
    }

    /// Waits until the requested slot is stored or cannot be stored.
    pub async fn until_slot_is_decided(&self) -> SlotRequest {
        let mut request = self.slot_request.subscribe();
        let decided = request.wait_for(|request| *request != SlotRequest::Waiting).await;
        decided.map_or(SlotRequest::Waiting, |request| request.clone())
    }

    /// How much of the data of this member is encrypted.
    pub fn progress(&self) -> EncryptionProgress {
        self.progress.lock().clone()
    }

    pub fn set_progress(&self, progress: EncryptionProgress) {
        *self.progress.lock() = progress;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_keyring::Key;
    use meridian_keyring::slot::NewSlot;
    use meridian_storage::seal::{EncryptionContext, Seal};

    use super::*;

    const IDS: Ids = Ids { cluster: 1, member: 2, instance: 3 };

    #[test]
    fn a_keyring_is_saved_before_its_keys_are_used() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let handle = KeyringHandle::new(&directory, IDS);
        assert_eq!(handle.with(|_| ()), Err(Locked::Off));
        assert!(!handle.seal().is_encrypting());

        let key = || Key::from_slice(&[7; 32]).unwrap();
        let keyring = Keyring::create(handle.owner(), vec![NewSlot::file(key())], 1).unwrap();
        handle.activate(keyring, true).unwrap();
        assert_eq!(handle.locked(), Some(Locked::Starting));
        let changes = handle.changes();
        handle.set_locked(None);
        assert!(changes.has_changed().unwrap(), "streams wait for this");
        let changes = handle.changes();
        handle.change(|keyring| keyring.rotate_storage_key(2).map(|_| true)).unwrap();
        assert!(changes.has_changed().unwrap());

        let context = EncryptionContext { kind: "log", position: b"1" };
        let mut sealed = vec![];
        handle.seal().seal(context, b"text", &mut sealed).unwrap();
        let saved = file::read(&directory.keyring(), handle.owner()).unwrap();
        let saved = saved.unlock(key()).unwrap();
        assert_eq!(saved.storage_keys().count(), 2);
        let other = KeyringHandle::new(&directory, IDS);
        other.activate(saved, false).unwrap();
        assert_eq!(other.seal().open(context, &sealed).unwrap(), "text");
    }
}

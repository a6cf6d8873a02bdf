//! Opening the keyring when a member starts.
//!
//! ```text
//!   there is a keyring     opened with the key file or the key service; otherwise the member waits for `meridian keys unseal`
//!   new data directory     a keyring is created, if this member encrypts its files
//!   existing data          remains as it is; the keyring is created once all members support encryption. The key file or the key
//!                          service must work already: a member with a wrong one would store plain text
//! ```

use std::path::PathBuf;
use std::sync::Arc;

use meridian_keyring::error::KeyringError;
use meridian_keyring::file::{self, FileError};
use meridian_keyring::slot::file::KeyFileError;
use meridian_keyring::slot::shares::{self, SharesError};
use meridian_keyring::slot::{Method, NewSlot, passphrase_key};
use meridian_keyring::{Key, Keyring, LockedKeyring, Owner, SlotTable};
use zeroize::Zeroizing;

use super::key_file::KeyFile;
use super::key_service::{KeyService, ServiceError};
use super::{KeyringHandle, SlotRequest};
use crate::authn::unix_ms;
use crate::directory::{Directory, Ids};
use crate::settings::Settings;

/// Why a keyring could not be opened or created.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Shares(#[from] SharesError),
    /// No key opens it, and no person can.
    #[error(
        "the data of this member is encrypted, and none of its keys opens it: {problems}. Restore the key file from a copy, or \
         name it with --encryption-key-file; if it is lost, remove this member from the cluster and add it with an empty data \
         directory"
    )]
    NoKey { problems: String },
}

/// A secret that an operator provides.
pub enum Secret {
    Passphrase(Zeroizing<String>),
    Shares(Vec<Zeroizing<String>>),
    /// The content of a key file.
    Key(Key),
}

impl Secret {
    /// The key of the slot that this secret opens. Takes about a second for a passphrase; blocks.
    pub fn slot_key(self, table: &SlotTable) -> Result<Key, OpenError> {
        match self {
            Self::Passphrase(passphrase) => Ok(passphrase_key(table.slots(), &passphrase)?),
            Self::Shares(texts) => {
                let texts: Vec<&str> = texts.iter().map(|text| text.as_str()).collect();
                Ok(shares::combine(&texts)?)
            }
            Self::Key(key) => Ok(key),
        }
    }
}

/// The secrets that this member can use without people.
#[derive(Clone, Debug)]
pub struct KeySources {
    key_file: KeyFile,
    has_key_file: bool,
    service: Option<KeyService>,
}

impl KeySources {
    pub fn of(settings: &Settings) -> Self {
        let setting = &settings.encryption;
        let socket = &setting.kms_socket;
        let service = (!socket.is_empty()).then(|| KeyService::new(PathBuf::from(socket)));
        Self {
            key_file: KeyFile::of(&setting.key_file, &settings.data_dir()),
            has_key_file: service.is_none() || !setting.key_file.is_empty(),
            service,
        }
    }

    /// The key service, if one is configured.
    pub fn service(&self) -> Option<&KeyService> {
        self.service.as_ref()
    }

    /// The key file, unless this member uses only a key service.
    pub fn key_file(&self) -> Option<&KeyFile> {
        self.has_key_file.then_some(&self.key_file)
    }

    /// A slot for the key file of this member, which is created if it does not exist, or for its key service.
    pub async fn new_slot(&mut self) -> Result<NewSlot, OpenError> {
        match &self.service {
            Some(service) if !self.has_key_file => Ok(service.new_slot().await?),
            _ => Ok(NewSlot::file(self.key_file.read_or_create()?)),
        }
    }

    /// The slot keys that this member has for a table, and why it does not have the others.
    pub async fn keys(&self, table: &SlotTable) -> (Vec<Key>, Vec<String>) {
        let (mut keys, mut problems) = (vec![], vec![]);
        let mut slots = table.slots().iter();
        if slots.any(|slot| slot.method == Method::File) && self.has_key_file {
            match self.key_file.read() {
                Ok(key) => keys.push(key),
                Err(error) => problems.push(error.to_string()),
            }
        }
        for slot in table.slots() {
            let Method::Service(encrypted) = &slot.method else {
                continue;
            };
            match &self.service {
                None => problems.push("--encryption-kms-socket is not set".into()),
                Some(service) => match service.decrypt(encrypted, slot.key).await {
                    Ok(key) => keys.push(key),
                    Err(error) => problems.push(error.to_string()),
                },
            }
        }
        (keys, problems)
    }

    async fn unlock(&self, locked: &LockedKeyring) -> Result<Keyring, Vec<String>> {
        let (keys, mut problems) = self.keys(locked.table()).await;
        for key in keys {
            match locked.unlock(key) {
                Ok(keyring) => return Ok(keyring),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Err(problems)
    }
}

/// The keyring of a starting member.
pub enum Opened {
    /// The member can start.
    Ready(Arc<KeyringHandle>),
    /// Somebody must open it.
    Sealed(Box<SealedKeyring>),
}

/// A keyring that waits for a passphrase, shares or its key service.
pub struct SealedKeyring {
    handle: Arc<KeyringHandle>,
    locked: LockedKeyring,
    sources: KeySources,
    /// Why it could not be opened.
    pub problems: String,
}

/// Opens the keyring of a member, or creates it in a new data directory.
pub async fn open(
    settings: &Settings,
    directory: &Directory,
    ids: Ids,
) -> Result<Opened, OpenError> {
    let handle = Arc::new(KeyringHandle::new(directory, ids));
    let path = directory.keyring();
    if path.exists() {
        let sources = KeySources::of(settings);
        let locked = file::read(&path, handle.owner())?;
        let problems = match sources.unlock(&locked).await {
            Ok(keyring) => {
                handle.activate(keyring, false)?;
                return Ok(Opened::Ready(handle));
            }
            Err(problems) => problems.join("; "),
        };
        let can_wait = |method: &Method| *method != Method::File;
        if !locked.table().slots().iter().any(|slot| can_wait(&slot.method)) {
            return Err(OpenError::NoKey { problems });
        }
        return Ok(Opened::Sealed(Box::new(SealedKeyring { handle, locked, sources, problems })));
    }
    if !settings.encrypts_files() {
        return Ok(Opened::Ready(handle));
    }
    handle.expect_keys();
    let keyring = create(settings, handle.owner()).await?;
    if !directory.has_data() {
        handle.activate(keyring, true)?;
    }
    Ok(Opened::Ready(handle))
}

/// Creates the keyring of a member that has none.
pub async fn create(settings: &Settings, owner: Owner) -> Result<Keyring, OpenError> {
    let slot = KeySources::of(settings).new_slot().await?;
    Ok(Keyring::create(owner, vec![slot], unix_ms())?)
}

impl SealedKeyring {
    /// The slots that open it.
    pub fn table(&self) -> &SlotTable {
        self.locked.table()
    }

    /// Tries the key file and the key service again.
    pub async fn retry(&self) -> Result<(), OpenError> {
        let opened = self.sources.unlock(&self.locked).await;
        let keyring =
            opened.map_err(|problems| OpenError::NoKey { problems: problems.join("; ") })?;
        Ok(self.handle.activate(keyring, false)?)
    }

    /// Opens it with a secret. Blocks.
    pub fn unseal(&self, secret: Secret) -> Result<(), OpenError> {
        let keyring = self.locked.unlock(secret.slot_key(self.table())?)?;
        self.handle.activate(keyring, false)?;
        // Otherwise the next start would wait again.
        self.handle.set_slot_request(SlotRequest::Waiting);
        Ok(())
    }

    /// The keyring of the member. It has keys after one of the other functions has opened it.
    pub fn handle(&self) -> Arc<KeyringHandle> {
        Arc::clone(&self.handle)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use meridian_keyring::slot::passphrase::{Cost, slot};

    use super::*;

    const IDS: Ids = Ids { cluster: 1, member: 2, instance: 3 };
    const PASSPHRASE: &str = "correct horse battery";

    fn settings(directory: &Directory) -> Settings {
        let data_dir = directory.path().display().to_string();
        let given = [("data-dir", data_dir), ("encryption", "true".into())];
        Settings::load(None, &given).unwrap()
    }

    async fn opened(directory: &Directory) -> Result<Arc<KeyringHandle>, OpenError> {
        match open(&settings(directory), directory, IDS).await? {
            Opened::Ready(handle) => Ok(handle),
            Opened::Sealed(sealed) => Err(OpenError::NoKey { problems: sealed.problems }),
        }
    }

    #[tokio::test]
    async fn a_new_member_gets_keys_and_finds_them_again() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(&dir.path().join("a")).unwrap();
        let created = opened(&directory).await.unwrap();
        let id = created.with_own(|keyring| keyring.table().clone()).unwrap();
        let again = opened(&directory).await.unwrap();
        assert_eq!(again.with_own(|keyring| keyring.table().clone()), Ok(id));
        assert!(dir.path().join("a.key").exists());
    }

    #[tokio::test]
    async fn existing_data_gets_no_keys_at_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(&dir.path().join("a")).unwrap();
        fs::create_dir(directory.wal()).unwrap();
        let handle = opened(&directory).await.unwrap();
        assert!(handle.with_own(|_| ()).is_err());
        assert_eq!(handle.locked(), Some(super::super::Locked::Starting));
    }

    /// The keyring of existing data is created later, but a member without a usable key must not store plain text until then.
    #[tokio::test]
    async fn a_wrong_key_file_prevents_the_start_with_and_without_data() {
        let dir = tempfile::tempdir().unwrap();
        let wrong = dir.path().join("wrong.key");
        let write = |content: &[u8], mode| {
            fs::write(&wrong, content).unwrap();
            fs::set_permissions(&wrong, fs::Permissions::from_mode(mode)).unwrap();
        };
        for has_data in [false, true] {
            let directory = Directory::open(&dir.path().join(format!("{has_data}"))).unwrap();
            if has_data {
                fs::create_dir(directory.wal()).unwrap();
            }
            let start = async |setting: &'static str, value: String| {
                let data_dir = directory.path().display().to_string();
                let given = [("data-dir", data_dir), (setting, value)];
                let settings = Settings::load(None, &given).unwrap();
                open(&settings, &directory, IDS).await.map(drop)
            };
            for (content, mode) in [(&b"short\n"[..], 0o600), (b"", 0o600), (&[b'0'; 64], 0o644)] {
                write(content, mode);
                let error = start("encryption-key-file", wrong.display().to_string()).await;
                let error = error.unwrap_err().to_string();
                assert!(error.contains("wrong.key"), "{error}");
            }
            let missing = dir.path().join("missing/key").display().to_string();
            assert!(start("encryption-key-file", missing.clone()).await.is_err());
            assert!(start("encryption-kms-socket", missing).await.is_err());
            assert!(!directory.keyring().exists());
        }
    }

    #[tokio::test]
    async fn without_its_key_file_a_member_needs_another_slot() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(&dir.path().join("a")).unwrap();
        let handle = opened(&directory).await.unwrap();
        let key_file = dir.path().join("a.key");
        let key = fs::read(&key_file).unwrap();
        for wrong in [None, Some(&key[..20]), Some(&[b'0'; 64][..])] {
            fs::remove_file(&key_file).unwrap();
            if let Some(wrong) = wrong {
                fs::write(&key_file, wrong).unwrap();
            }
            let error = opened(&directory).await.err().unwrap().to_string();
            assert!(error.contains("a.key") || error.contains("opens none"), "{error}");
            fs::write(&key_file, &key).unwrap();
        }

        let cost = Cost { memory_kib: 64, passes: 1, lanes: 1 };
        let passphrase = slot(PASSPHRASE, cost).unwrap();
        handle
            .change(|keyring| {
                let table = keyring.add_slot(&passphrase)?;
                keyring.adopt(table)
            })
            .unwrap();
        fs::remove_file(&key_file).unwrap();
        let Opened::Sealed(sealed) = open(&settings(&directory), &directory, IDS).await.unwrap()
        else {
            panic!("opened without a key")
        };
        assert!(sealed.retry().await.is_err());
        let secret = |text: &str| Secret::Passphrase(Zeroizing::new(text.into()));
        assert!(sealed.unseal(secret("incorrect horse battery")).is_err());
        sealed.unseal(secret(PASSPHRASE)).unwrap();
        assert!(sealed.handle().with_own(|_| ()).is_ok());
    }
}

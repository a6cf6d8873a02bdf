//! The keys that encrypt the files of members and secrets. Meridian only.

use std::time::{Duration, SystemTime};

use meridian_api::v1 as api;
use meridian_api::v1::encryption_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::time;

/// A key service may be slow.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Deriving a key from a passphrase needs a second of processor time for each slot, and a busy host has little of it.
const DERIVATION_TIMEOUT: Duration = Duration::from_secs(120);

/// A way to open the keys of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySlot {
    /// The number; never reused.
    pub id: u32,
    /// `file`, `passphrase`, `shamir` or `k8s-kms-v2`.
    pub method: String,
    /// Identifies the secret without revealing it.
    pub key_id: String,
    /// How many shares are needed, and how many were created.
    pub shares: Option<(u32, u32)>,
    /// The members that open their data with the slot at their start. Members of earlier versions do not say it.
    pub members: Vec<String>,
}

/// What a tenant loses when the cluster gives up its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostSecrets {
    /// The name of the tenant.
    pub tenant: String,
    /// The number of its secrets.
    pub secrets: u64,
    /// The number of its tokens that cannot be resolved any more.
    pub tokens: u64,
}

/// Slots whose secrets are all lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostKeys {
    /// The slots.
    pub slots: Vec<KeySlot>,
    /// Their version, which confirms that they are given up.
    pub version: u64,
    /// What becomes unreadable, by tenant.
    pub lost: Vec<LostSecrets>,
    /// Why the member has no keys for secrets, and what to do about it.
    pub locked: Option<(String, String)>,
}

/// The result of opening the keys of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsealed {
    /// Why the member has no slot for its key file, so that its next start needs the secret again.
    pub problem: Option<String>,
    /// Whether the slot follows by itself.
    pub is_pending: bool,
}

/// How much of a kind of data is encrypted, in files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EncryptedFiles {
    /// The number of encrypted files.
    pub encrypted: u64,
    /// The number of files from before the encryption.
    pub plain: u64,
}

/// The slots of the cluster, and the keys and the progress of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionStatus {
    /// The slots of the cluster; those of the member alone if the cluster has none yet.
    pub slots: Vec<KeySlot>,
    /// Whether the cluster survives the loss of its key files and its key service.
    pub is_recoverable: bool,
    /// The name of the member.
    pub member: String,
    /// Whether the member encrypts its files.
    pub is_encrypted: bool,
    /// Why the member has no keys for secrets, and what to do about it.
    pub locked: Option<(String, String)>,
    /// The slot with which the member opened its keys; none if that slot was removed.
    pub own_slot: Option<u32>,
    /// The number of the root key; none if the member has no keys.
    pub root_key: Option<u32>,
    /// Whether the keys of tenants are being encrypted with this root key.
    pub is_root_key_rotating: bool,
    /// The number of the key that encrypts new files, and when it was created.
    pub storage_key: Option<(u32, SystemTime)>,
    /// Segments of the log.
    pub log: EncryptedFiles,
    /// Snapshots.
    pub snapshots: EncryptedFiles,
    /// Files of the audit journal.
    pub journal: EncryptedFiles,
    /// Whether the version store is encrypted.
    pub is_history_encrypted: bool,
    /// Why its keys would fail at its next start, or why the encryption of existing data does not continue; empty if all is
    /// well.
    pub problem: String,
}

impl EncryptionStatus {
    /// Whether all data of the member is encrypted.
    pub fn is_complete(&self) -> bool {
        let plain = self.log.plain + self.snapshots.plain + self.journal.plain;
        self.is_encrypted && self.is_history_encrypted && plain == 0
    }
}

/// What opens a new slot. `Debug` does not print it.
#[derive(Clone)]
pub enum NewKeySlot {
    /// A passphrase of at least 15 characters.
    Passphrase(String),
    /// Shares for several people.
    Shares {
        /// How many are needed: at least 2.
        needed: u32,
        /// How many are created: at most 10.
        total: u32,
    },
    /// The 32 bytes of a key file.
    Key(Vec<u8>),
    /// The key service of the member.
    Service,
}

/// The secret of a slot. `Debug` does not print it.
#[derive(Clone)]
pub enum KeySecret {
    /// The passphrase.
    Passphrase(String),
    /// As many shares as are needed.
    Shares(Vec<String>),
    /// The 32 bytes of a key file.
    Key(Vec<u8>),
}

impl std::fmt::Debug for NewKeySlot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NewKeySlot(..)")
    }
}

impl std::fmt::Debug for KeySecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KeySecret(..)")
    }
}

impl Client {
    /// Returns the slots of the cluster, and the keys and the progress of the member that receives the request.
    pub async fn encryption_status(&self) -> Result<EncryptionStatus> {
        let request = api::EncryptionStatusRequest {};
        let answer =
            self.call(Call::read("keys status"), request, encryption_methods::STATUS).await?;
        let created = time(answer.storage_key_unix_ms);
        Ok(EncryptionStatus {
            slots: answer.slots.into_iter().map(slot).collect(),
            is_recoverable: answer.recoverable,
            member: answer.member,
            is_encrypted: answer.encrypted,
            locked: (!answer.locked.is_empty()).then_some((answer.locked, answer.hint)),
            own_slot: (answer.own_slot != 0).then_some(answer.own_slot),
            root_key: (answer.root_key != 0).then_some(answer.root_key),
            is_root_key_rotating: answer.root_key_rotating,
            storage_key: (answer.storage_key != 0).then_some((answer.storage_key, created)),
            log: files(answer.log),
            snapshots: files(answer.snapshots),
            journal: files(answer.journal),
            is_history_encrypted: answer.history_encrypted,
            problem: answer.problem,
        })
    }

    /// Adds a slot. Returns it with its shares, if it has any: they cannot be shown again.
    pub async fn add_key_slot(&self, new: NewKeySlot) -> Result<(KeySlot, Vec<String>)> {
        use api::add_key_slot_request::Secret;
        let secret = match new {
            NewKeySlot::Passphrase(text) => Secret::Passphrase(text),
            NewKeySlot::Shares { needed, total } => {
                Secret::Shares(api::KeyShares { needed, total })
            }
            NewKeySlot::Key(key) => Secret::Key(key.into()),
            NewKeySlot::Service => Secret::Service(api::KeyServiceSlot {}),
        };
        let request = api::AddKeySlotRequest { secret: Some(secret) };
        let call = Call::patient_write("keys slot add").within(DERIVATION_TIMEOUT);
        let answer = self.change(call, request, encryption_methods::ADD_SLOT).await?;
        Ok((slot(answer.slot.unwrap_or_default()), answer.shares))
    }

    /// Removes a slot. Its secret does not open the keys of the cluster any more.
    pub async fn remove_key_slot(&self, id: u32) -> Result<()> {
        let request = api::RemoveKeySlotRequest { id };
        let call = Call::patient_write("keys slot remove").within(CHANGE_TIMEOUT);
        self.change(call, request, encryption_methods::REMOVE_SLOT).await.map(drop)
    }

    /// Replaces the keys for the files of every member, within some seconds.
    pub async fn rotate_storage_keys(&self) -> Result<()> {
        let request = api::RotateStorageKeysRequest {};
        let call = Call::write("keys rotate");
        self.change(call, request, encryption_methods::ROTATE).await.map(drop)
    }

    /// Replaces the root key of the cluster. Needs the secrets of all slots that the member cannot open by itself.
    pub async fn rotate_root_key(&self, secrets: Vec<KeySecret>) -> Result<()> {
        let secrets = secrets.into_iter().map(unseal_request).collect();
        let request = api::RotateRootKeyRequest { secrets };
        let call = Call::patient_write("keys rotate --root").within(DERIVATION_TIMEOUT);
        self.change(call, request, encryption_methods::ROTATE_ROOT).await.map(drop)
    }

    /// Opens the keys on the member that receives the request. Use a client with one endpoint.
    pub async fn unseal(&self, secret: KeySecret) -> Result<()> {
        self.unseal_member(secret).await.map(drop)
    }

    /// As [`Client::unseal`]. Returns whether the member has got a slot for its key file, so that its next start needs no people.
    pub async fn unseal_member(&self, secret: KeySecret) -> Result<Unsealed> {
        let request = unseal_request(secret);
        let call = Call::patient_write("keys unseal").within(DERIVATION_TIMEOUT);
        let answer = self.change(call, request, encryption_methods::UNSEAL).await?;
        let problem = Some(answer.problem).filter(|problem| !problem.is_empty());
        Ok(Unsealed { problem, is_pending: answer.pending })
    }

    /// Returns the slots of a cluster whose keys are lost, and what would be lost with them. Changes nothing.
    pub async fn lost_keys(&self) -> Result<LostKeys> {
        let request = api::ResetKeysRequest { version: 0 };
        let answer =
            self.call(Call::read("keys reset"), request, encryption_methods::RESET).await?;
        Ok(lost_keys(answer))
    }

    /// Gives up the slots of the cluster and begins with new keys. `version` is that of [`Client::lost_keys`]. Secrets that were
    /// stored before cannot be read any more.
    pub async fn reset_keys(&self, version: u64) -> Result<LostKeys> {
        let request = api::ResetKeysRequest { version };
        let call = Call::patient_write("keys reset").within(CHANGE_TIMEOUT);
        let answer = self.change(call, request, encryption_methods::RESET).await?;
        Ok(lost_keys(answer))
    }
}

fn lost_keys(answer: api::ResetKeysResponse) -> LostKeys {
    let lost = answer.lost.into_iter().map(|lost| LostSecrets {
        tenant: lost.tenant,
        secrets: lost.secrets,
        tokens: lost.tokens,
    });
    LostKeys {
        slots: answer.slots.into_iter().map(slot).collect(),
        version: answer.version,
        lost: lost.collect(),
        locked: (!answer.locked.is_empty()).then_some((answer.locked, answer.hint)),
    }
}

fn unseal_request(secret: KeySecret) -> api::UnsealRequest {
    use api::unseal_request::Secret;
    let secret = match secret {
        KeySecret::Passphrase(text) => Secret::Passphrase(text),
        KeySecret::Shares(shares) => Secret::Shares(api::GivenKeyShares { shares }),
        KeySecret::Key(key) => Secret::Key(key.into()),
    };
    api::UnsealRequest { secret: Some(secret) }
}

fn slot(slot: api::KeySlot) -> KeySlot {
    KeySlot {
        id: slot.id,
        method: slot.method,
        key_id: slot.key_id,
        shares: (slot.shares > 0).then_some((slot.shares_needed, slot.shares)),
        members: slot.members,
    }
}

fn files(files: Option<api::EncryptedFiles>) -> EncryptedFiles {
    let api::EncryptedFiles { encrypted, plain } = files.unwrap_or_default();
    EncryptedFiles { encrypted, plain }
}

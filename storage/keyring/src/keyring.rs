//! The keyring of a member.
//!
//! ```text
//!   file::read -> LockedKeyring --unlock(slot key)--> Keyring --file::write-->
//! ```
//!
//! A member stores the slot table of its cluster and its own storage keys. Both are encrypted with the root key, which
//! is only in memory. The caller writes the file after each change, and uses a new key only after that.
//!
//! Changes of slots and of the root key concern all members. They are planned as a new [`SlotTable`] on one member and
//! replicated, and every member adopts them, including the one that planned them:
//!
//! ```text
//!   add_slot, remove_slot, rotate_root, finish_root_rotation --> SlotTable --replicate--> adopt --> file::write
//! ```
//!
//! The keyring remembers the slot key that opened it. [`Keyring::adopt`] opens a new root key with it, without people.

use std::fmt;

use aws_lc_rs::hmac;

use crate::encoding::{Reader, put};
use crate::error::{CryptoFailure, KeyringError};
use crate::key::{Key, KeyNumber};
use crate::slot::service::ServiceKey;
use crate::slot::{NewSlot, SlotId, find};
use crate::storage::StorageCipher;
use crate::table::{KeyringId, Roots, SlotTable};
use crate::wrap::{Binding, Wrapped};

const MAGIC: &[u8; 8] = b"MERIDKEY";
const FORMAT: u32 = 1;
const MAC_BYTES: usize = 32;

/// The maximum number of storage keys of a member. Each rotation adds one, and older files need the earlier ones.
const STORAGE_KEYS_MAX: usize = 1_000;

/// The member to which a keyring belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The id of the cluster.
    pub cluster: u64,
    /// The id of the member.
    pub member: u64,
}

/// An encrypted storage key.
struct WrappedStorageKey {
    number: KeyNumber,
    created_unix_ms: u64,
    wrapped: Wrapped,
}

/// A keyring whose root key is not known.
pub struct LockedKeyring {
    owner: Owner,
    table: SlotTable,
    storage: Vec<WrappedStorageKey>,
    authenticated: Vec<u8>,
    mac: [u8; MAC_BYTES],
}

impl LockedKeyring {
    /// Decodes the file of a keyring. Refuses the file of another member or cluster.
    pub fn decode(bytes: &[u8], owner: Owner) -> Result<Self, KeyringError> {
        let damaged = KeyringError::Damaged;
        let Some(rest) = bytes.strip_prefix(MAGIC) else {
            return Err(damaged("the file is not a keyring"));
        };
        let Some((content, checksum)) = bytes.split_last_chunk() else {
            return Err(damaged("the file is truncated"));
        };
        // The checksum has the same place in every format, so a changed format is not taken for a newer one.
        if u32::from_be_bytes(*checksum) != crc32fast::hash(content) {
            return Err(damaged("the checksum does not match"));
        }
        let mut reader = Reader::new(rest);
        match reader.u32() {
            Some(found) if found > FORMAT => {
                let supported = FORMAT;
                return Err(KeyringError::Newer { found, supported });
            }
            Some(FORMAT) => {}
            _ => return Err(damaged("the format is invalid")),
        }
        let Some((authenticated, mac)) = content.split_last_chunk() else {
            return Err(damaged("the file is truncated"));
        };
        let Some((found, table, storage)) = read(authenticated) else {
            return Err(damaged("its content is invalid"));
        };
        check_owner(found, owner)?;
        Ok(Self {
            owner,
            table: SlotTable::decode(table)?,
            storage,
            authenticated: authenticated.to_vec(),
            mac: *mac,
        })
    }

    /// The slots, one of which opens the keyring.
    pub fn table(&self) -> &SlotTable {
        &self.table
    }

    /// Opens the keyring with the key of any slot.
    pub fn unlock(&self, slot_key: Key) -> Result<Keyring, KeyringError> {
        let roots = self.table.open(&slot_key)?;
        let changed = KeyringError::Damaged("it was changed without the root key");
        hmac::verify(&mac_key(&roots)?, &self.authenticated, &self.mac).map_err(|_| changed)?;
        let mut storage = vec![];
        for key in &self.storage {
            let binding = storage_binding(&self.table.keyring, self.owner, key.number);
            storage.push(StorageKey {
                number: key.number,
                created_unix_ms: key.created_unix_ms,
                key: roots.open(&binding, &key.wrapped)?,
            });
        }
        Ok(Keyring { owner: self.owner, table: self.table.clone(), roots, slot_key, storage })
    }
}

/// A key for the files of this member.
struct StorageKey {
    number: KeyNumber,
    created_unix_ms: u64,
    key: Key,
}

/// The open keyring of a member.
pub struct Keyring {
    owner: Owner,
    table: SlotTable,
    roots: Roots,
    /// The key of the slot that opened this keyring.
    slot_key: Key,
    /// Never empty; the last one encrypts new files.
    storage: Vec<StorageKey>,
}

impl Keyring {
    /// Creates the keys of a new cluster, and the keyring of its first member.
    pub fn create(
        owner: Owner,
        slots: Vec<NewSlot>,
        now_unix_ms: u64,
    ) -> Result<Self, KeyringError> {
        let roots = Roots { number: KeyNumber::FIRST, current: Key::random()?, previous: None };
        let mut table = SlotTable::new()?;
        for slot in &slots {
            table = table.with_slot(slot, &roots)?;
        }
        let first = slots.into_iter().next().ok_or(KeyringError::NoSlots)?;
        Self::new(owner, table, roots, first.key, now_unix_ms)
    }

    /// Creates the keyring of a new member from the slots of its cluster and the key of one of them.
    pub fn join(
        owner: Owner,
        table: SlotTable,
        slot_key: Key,
        now_unix_ms: u64,
    ) -> Result<Self, KeyringError> {
        let roots = table.open(&slot_key)?;
        Self::new(owner, table, roots, slot_key, now_unix_ms)
    }

    fn new(
        owner: Owner,
        table: SlotTable,
        roots: Roots,
        slot_key: Key,
        now_unix_ms: u64,
    ) -> Result<Self, KeyringError> {
        let storage = vec![StorageKey {
            number: KeyNumber::FIRST,
            created_unix_ms: now_unix_ms,
            key: Key::random()?,
        }];
        Ok(Self { owner, table, roots, slot_key, storage })
    }

    /// The slots. Other members need this table after each change of slots or of the root key.
    pub fn table(&self) -> &SlotTable {
        &self.table
    }

    pub(crate) fn id(&self) -> &KeyringId {
        &self.table.keyring
    }

    pub(crate) fn roots(&self) -> &Roots {
        &self.roots
    }

    /// Plans another slot.
    pub fn add_slot(&self, slot: &NewSlot) -> Result<SlotTable, KeyringError> {
        self.table.with_slot(slot, &self.roots)
    }

    /// Plans another slot that takes the place of some present ones.
    pub fn replace_slots(
        &self,
        replaced: &[SlotId],
        slot: &NewSlot,
    ) -> Result<SlotTable, KeyringError> {
        self.table.with_slot_instead(replaced, slot, &self.roots)
    }

    /// Plans the removal of a slot. Its secret still opens old copies of the keyring, until the root key is rotated.
    pub fn remove_slot(&self, slot: SlotId) -> Result<SlotTable, KeyringError> {
        self.table.without_slot(slot, &self.roots)
    }

    /// Plans that a slot uses another answer of its key service. `encrypted` contains the same slot key as before.
    pub fn renew_slot(
        &self,
        slot: SlotId,
        encrypted: ServiceKey,
    ) -> Result<SlotTable, KeyringError> {
        self.table.with_service_key(slot, encrypted, &self.roots)
    }

    /// Plans another root key. Needs the keys of all slots, except the one that opened this keyring.
    ///
    /// When all members have adopted it, encrypt the keys of all tenants with it
    /// ([`TenantKeys::rewrap`](crate::tenant::TenantKeys::rewrap)), and then plan [`Keyring::finish_root_rotation`].
    /// All keys stay usable meanwhile.
    pub fn rotate_root(&self, slot_keys: &[Key]) -> Result<SlotTable, KeyringError> {
        if self.table.is_rotating() {
            return Err(KeyringError::RotationUnfinished);
        }
        let number = self.roots.number.next();
        let roots = Roots {
            number: number.ok_or(KeyringError::TooManyKeys)?,
            current: Key::random()?,
            previous: Some(self.roots.current.duplicate()),
        };
        let mut slot_keys: Vec<&Key> = slot_keys.iter().collect();
        slot_keys.push(&self.slot_key);
        self.table.rotated(&roots, &slot_keys)
    }

    /// Plans to forget the previous root key. Condition: no key is encrypted with it any more.
    pub fn finish_root_rotation(&self) -> Result<SlotTable, CryptoFailure> {
        self.table.without_previous(&self.roots)
    }

    /// Takes over a newer table, which this or another member planned. Returns whether something changed; then the file
    /// must be written.
    pub fn adopt(&mut self, table: SlotTable) -> Result<bool, KeyringError> {
        if table.keyring != self.table.keyring {
            return Err(KeyringError::OtherKeyring);
        }
        if table == self.table {
            return Ok(false);
        }
        let (found, current) = (table.version(), self.table.version());
        if found <= current {
            return Err(KeyringError::OldSlots { found, current });
        }
        if table.root() == self.roots.number {
            table.verify(&self.roots.current)?;
            if !table.is_rotating() {
                self.roots.previous = None;
            }
        } else {
            self.roots = table.open(&self.slot_key)?;
        }
        self.table = table;
        Ok(true)
    }

    /// Replaces the slots and the root key of this member by those of its cluster. A new member creates its keyring before
    /// it knows the cluster's. The storage keys stay the same; the file must be written.
    ///
    /// `slot_key` opens the slots of the cluster; without it, the key is used that opened this keyring.
    pub fn join_cluster(
        &mut self,
        table: SlotTable,
        slot_key: Option<Key>,
    ) -> Result<(), KeyringError> {
        let roots = table.open(slot_key.as_ref().unwrap_or(&self.slot_key))?;
        self.slot_key = slot_key.unwrap_or_else(|| self.slot_key.duplicate());
        self.roots = roots;
        self.table = table;
        Ok(())
    }

    /// Remembers the key of another slot. Necessary after the removal of the slot that opened this keyring, because the
    /// next root key is encrypted only for the remaining slots.
    pub fn use_slot(&mut self, slot_key: Key) -> Result<(), KeyringError> {
        self.table.open(&slot_key)?;
        self.slot_key = slot_key;
        Ok(())
    }

    /// The slot that opened this keyring. `None` if it was removed since.
    pub fn own_slot(&self) -> Option<SlotId> {
        let slot = find(self.table.slots(), &self.slot_key);
        slot.ok().map(|slot| slot.id)
    }

    /// The key of that slot, so that a key service can encrypt it again after it has lost its own key.
    pub fn own_slot_key(&self) -> Key {
        self.slot_key.duplicate()
    }

    /// The cipher for the files of this member.
    pub fn storage_cipher(&self) -> Result<StorageCipher, CryptoFailure> {
        let keys = self.storage.iter();
        StorageCipher::new(keys.map(|key| (key.number, key.key.duplicate())).collect())
    }

    /// The numbers of the storage keys and when they were created. The last one encrypts new files.
    pub fn storage_keys(&self) -> impl Iterator<Item = (KeyNumber, u64)> {
        self.storage.iter().map(|key| (key.number, key.created_unix_ms))
    }

    /// Adds a storage key for new files. Older files stay readable.
    pub fn rotate_storage_key(&mut self, now_unix_ms: u64) -> Result<KeyNumber, KeyringError> {
        let newest = self.storage.last().map_or(KeyNumber(0), |key| key.number);
        let number = newest.next().filter(|_| self.storage.len() < STORAGE_KEYS_MAX);
        let number = number.ok_or(KeyringError::TooManyKeys)?;
        self.storage.push(StorageKey { number, created_unix_ms: now_unix_ms, key: Key::random()? });
        Ok(number)
    }

    /// Destroys an old storage key. Files that it encrypted become unreadable.
    pub fn destroy_storage_key(&mut self, number: KeyNumber) -> Result<(), KeyringError> {
        if self.storage.last().is_some_and(|key| key.number == number) {
            return Err(KeyringError::KeyInUse(number));
        }
        let at = self.storage.iter().position(|key| key.number == number);
        self.storage.remove(at.ok_or(KeyringError::NoSuchKey(number))?);
        Ok(())
    }

    /// The content of the keyring's file.
    pub fn encode(&self) -> Result<Vec<u8>, CryptoFailure> {
        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&FORMAT.to_be_bytes());
        out.extend_from_slice(&self.owner.cluster.to_be_bytes());
        out.extend_from_slice(&self.owner.member.to_be_bytes());
        put(&mut out, &self.table.encode());
        out.extend_from_slice(&(self.storage.len() as u32).to_be_bytes());
        for key in &self.storage {
            let binding = storage_binding(self.id(), self.owner, key.number);
            out.extend_from_slice(&key.number.0.to_be_bytes());
            out.extend_from_slice(&key.created_unix_ms.to_be_bytes());
            self.roots.wrap(&binding, &key.key)?.write(&mut out);
        }
        let mac = hmac::sign(&mac_key(&self.roots)?, &out);
        out.extend_from_slice(mac.as_ref());
        let checksum = crc32fast::hash(&out);
        out.extend_from_slice(&checksum.to_be_bytes());
        Ok(out)
    }
}

fn check_owner(found: Owner, expected: Owner) -> Result<(), KeyringError> {
    if found.cluster != expected.cluster {
        let (found, expected) = (found.cluster, expected.cluster);
        return Err(KeyringError::OtherCluster { found, expected });
    }
    if found.member != expected.member {
        let (found, expected) = (found.member, expected.member);
        return Err(KeyringError::OtherMember { found, expected });
    }
    Ok(())
}

/// Reads everything that the code authenticates: the owner, the encoded table and the storage keys.
fn read(bytes: &[u8]) -> Option<(Owner, &[u8], Vec<WrappedStorageKey>)> {
    let mut reader = Reader::new(bytes);
    reader.array::<{ MAGIC.len() }>()?;
    reader.u32()?;
    let owner = Owner { cluster: reader.u64()?, member: reader.u64()? };
    let table = reader.bytes()?;
    let storage = reader.list(STORAGE_KEYS_MAX, |reader| {
        Some(WrappedStorageKey {
            number: KeyNumber(reader.u32()?),
            created_unix_ms: reader.u64()?,
            wrapped: Wrapped::read(reader)?,
        })
    })?;
    reader.finish()?;
    (!storage.is_empty()).then_some((owner, table, storage))
}

fn storage_binding(keyring: &KeyringId, owner: Owner, number: KeyNumber) -> Binding {
    let (member, number) = (owner.member.to_be_bytes(), number.0.to_be_bytes());
    Binding::new("storage", &[keyring, &member, &number])
}

fn mac_key(roots: &Roots) -> Result<hmac::Key, CryptoFailure> {
    let key = roots.current.derive(&[b"mer/v1/header"])?;
    Ok(hmac::Key::new(hmac::HMAC_SHA256, key.expose()))
}

impl fmt::Debug for LockedKeyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockedKeyring").field("owner", &self.owner).finish_non_exhaustive()
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyring")
            .field("owner", &self.owner)
            .field("root", &self.roots.number)
            .finish_non_exhaustive()
    }
}

//! Building keyspaces from stored versions.
//!
//! Versions arrive in the order `(tenant, revision, sub)`, but the index is ordered by key. A hash table finds the key
//! of each version; of a superseded version only the position and the checksum are kept. At the end the keys are sorted
//! and the trees are built bottom-up.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};

use meridian_core::key::Space;
use meridian_core::name::TenantId;

use super::cell::Cell;
use super::compact::{self, Dropped, Pruned};
use super::keyspace::Keyspace;
use super::slot::{OlderVersion, Slot};
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// Builds keyspaces from versions that are added in order.
pub struct Loader {
    tenants: BTreeMap<TenantId, KeyspaceBuilder>,
    unknown_tenants: BTreeSet<TenantId>,
}

/// The result of loading.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The keyspaces.
    pub keyspaces: BTreeMap<TenantId, Keyspace>,
    /// Stored versions that compaction does not retain.
    pub unretained: Vec<(TenantId, RowPosition)>,
    /// Removed tenants that still have stored versions.
    pub unknown_tenants: Vec<TenantId>,
}

struct KeyspaceBuilder {
    keyspace: Keyspace,
    last: RowPosition,
    keys: Vec<KeyBuilder>,
    /// Maps the hash of space and key to the last element of `keys` with this hash. The hash is seeded, so that clients
    /// cannot choose keys that collide.
    by_hash: HashMap<u64, u32>,
    hasher: RandomState,
}

struct KeyBuilder {
    space: Space,
    newest: Cell,
    past: Vec<OlderVersion>,
    /// The previous key with the same hash; its own index if there is none.
    next: u32,
}

fn inconsistent(what: String) -> Fault {
    Fault::Inconsistent { what }
}

impl Loader {
    /// Starts with keyspaces that contain everything except keys, such as revisions and leases.
    pub fn new(keyspaces: BTreeMap<TenantId, Keyspace>) -> Self {
        let building = |(id, keyspace)| {
            let last = RowPosition::default();
            let (keys, by_hash, hasher) = (vec![], HashMap::new(), RandomState::new());
            (id, KeyspaceBuilder { keyspace, last, keys, by_hash, hasher })
        };
        Self {
            tenants: keyspaces.into_iter().map(building).collect(),
            unknown_tenants: BTreeSet::new(),
        }
    }

    /// Adds the next version. Fails if it contradicts the state.
    pub fn add(&mut self, tenant: TenantId, version: &Version) -> Result<(), Fault> {
        let Some(building) = self.tenants.get_mut(&tenant) else {
            self.unknown_tenants.insert(tenant);
            return Ok(());
        };
        building.add(tenant, version)
    }

    /// Builds the trees.
    pub fn finish(self) -> Result<Loaded, Fault> {
        let mut loaded = Loaded {
            unknown_tenants: self.unknown_tenants.into_iter().collect(),
            ..Loaded::default()
        };
        for (id, building) in self.tenants {
            let mut unretained = Dropped::default();
            let keyspace = building.finish(id, &mut unretained)?;
            let places = unretained.positions.into_iter();
            loaded.unretained.extend(places.map(|at| (id, at)));
            loaded.keyspaces.insert(id, keyspace);
        }
        Ok(loaded)
    }
}

impl KeyspaceBuilder {
    fn add(&mut self, tenant: TenantId, version: &Version) -> Result<(), Fault> {
        let at = version.at;
        if at <= self.last || at.revision > self.keyspace.revision() {
            return Err(inconsistent(format!(
                "a version of tenant {tenant} at {}.{} follows {}.{}; the revision of the tenant is {}",
                at.revision,
                at.sub,
                self.last.revision,
                self.last.sub,
                self.keyspace.revision()
            )));
        }
        self.last = at;
        let cell = match &version.after {
            Some(kv) if kv.key == version.key && kv.mod_revision == at.revision => {
                Cell::alive(at.sub, kv)
            }
            Some(_) => {
                return Err(inconsistent(format!(
                    "the version of tenant {tenant} at {}.{} contradicts its row",
                    at.revision, at.sub
                )));
            }
            None => Cell::tombstone(at, &version.key),
        };
        let hash = self.hasher.hash_one((version.space.0, cell.key()));
        let place = self.keys.len() as u32;
        let head = self.by_hash.get(&hash).copied();
        let mut next = head;
        while let Some(known) = next {
            let Some(key) = self.keys.get_mut(known as usize) else {
                break;
            };
            if key.space == version.space && key.newest.key() == cell.key() {
                key.past.push(OlderVersion::of(&key.newest));
                key.newest = cell;
                return Ok(());
            }
            next = (key.next != known).then_some(key.next);
        }
        self.by_hash.insert(hash, place);
        let next = head.unwrap_or(place);
        self.keys.push(KeyBuilder { space: version.space, newest: cell, past: vec![], next });
        Ok(())
    }

    fn finish(self, tenant: TenantId, unretained: &mut Dropped) -> Result<Keyspace, Fault> {
        let Self { mut keyspace, last, keys, by_hash, .. } = self;
        drop(by_hash);
        // Compaction retains all rows of the current revision, so this equals the count of the machine.
        if last.revision == keyspace.revision {
            keyspace.rows = last.sub.saturating_add(1);
        }
        let compacted = keyspace.compacted();
        let mut spaces: BTreeMap<Space, Vec<Slot>> = BTreeMap::new();
        for key in keys {
            let mut slot = Slot::with_past(key.newest, key.past);
            match compact::prune(&slot, compacted, unretained) {
                Pruned::Unchanged => {}
                Pruned::Shorter(shorter) => slot = shorter,
                Pruned::Removed => continue,
            }
            spaces.entry(key.space).or_default().push(slot);
        }
        for (space, slots) in spaces {
            keyspace.fill(space, in_order(slots)).map_err(|lease| {
                inconsistent(format!(
                    "a key of tenant {tenant} is attached to lease {lease}, which does not exist"
                ))
            })?;
        }
        Ok(keyspace)
    }
}

/// Sorts slots by key. The keys of a store often have a common prefix. Therefore the sort compares the 16 bytes after
/// this prefix, which are stored beside the slot, before it follows a pointer to the key.
fn in_order(slots: Vec<Slot>) -> Vec<Slot> {
    let Some(first) = slots.first() else {
        return slots;
    };
    let shared = slots.iter().fold(first.key().len(), |shared, slot| {
        let pairs = slot.key().iter().zip(first.key()).take(shared);
        pairs.take_while(|(a, b)| a == b).count()
    });
    let head = |slot: &Slot| {
        let mut head = [0; 16];
        for (target, byte) in head.iter_mut().zip(slot.key().iter().skip(shared)) {
            *target = *byte;
        }
        u128::from_be_bytes(head)
    };
    let mut sorted: Vec<(u128, Slot)> = slots.into_iter().map(|slot| (head(&slot), slot)).collect();
    sorted.sort_unstable_by(|(a, x), (b, y)| match a.cmp(b) {
        Ordering::Equal => x.key().cmp(y.key()),
        unequal => unequal,
    });
    sorted.into_iter().map(|(_, slot)| slot).collect()
}

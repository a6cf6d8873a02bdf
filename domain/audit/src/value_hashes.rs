//! The hashes of values in audit records.
//!
//! A version is in two records: as the value after its write, and as the value before the next
//! one. Hashing is the largest cost of a large write, so the first result is kept for the second.
//!
//! A kept hash is only used for exactly the same input. So a member that has lost them in a restart
//! derives the same records as all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::kv::KeyValue;
use meridian_core::name::TenantId;
use meridian_core::revision::Revision;

use crate::sha256::{Hash, sha256};

/// For smaller values, a kept hash would add more than a tenth to their memory.
const VALUE_BYTES_MIN: usize = 4 << 10;
/// Beyond this number, the hash of the oldest version is dropped.
const KEPT_MAX: usize = 1_024;

/// Returns the hash of a value. It includes tenant, space, key and revision, so that equal values have different
/// hashes, and a salt that readers of the audit trail do not know, so that short values cannot be guessed.
pub fn value_hash(salt: &Hash, tenant: TenantId, space: Space, kv: &KeyValue) -> Hash {
    sha256(&[
        salt,
        &[0x02, space.0],
        &tenant.0.to_be_bytes(),
        &kv.mod_revision.to_be_bytes(),
        &(kv.key.len() as u64).to_be_bytes(),
        &kv.key,
        &kv.value,
    ])
}

/// The input of [`value_hash`] besides the version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Scope {
    pub salt: Hash,
    pub tenant: TenantId,
    pub space: Space,
}

impl Scope {
    fn hash(&self, kv: &KeyValue) -> Hash {
        value_hash(&self.salt, self.tenant, self.space, kv)
    }
}

/// The hashes of the newest large values of a tenant. The values share the memory of its live keys,
/// so this must be emptied when its writes get no more records.
#[derive(Default)]
pub struct ValueHashes(BTreeMap<(Revision, Bytes), Kept>);

struct Kept {
    scope: Scope,
    version: Arc<KeyValue>,
    hash: Hash,
}

impl std::fmt::Debug for ValueHashes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Without the values: they may be secrets.
        write!(f, "ValueHashes({})", self.0.len())
    }
}

impl ValueHashes {
    /// The hash of a version that was just written.
    pub(crate) fn of_written(&mut self, scope: Scope, version: &Arc<KeyValue>) -> Hash {
        let hash = scope.hash(version);
        if let Some(place) = place(version) {
            self.0.insert(place, Kept { scope, version: Arc::clone(version), hash });
            if self.0.len() > KEPT_MAX {
                self.0.pop_first();
            }
        }
        hash
    }

    /// The hash of a version that was just replaced or deleted.
    pub(crate) fn of_replaced(&mut self, scope: Scope, version: &KeyValue) -> Hash {
        place(version)
            .and_then(|place| self.0.remove(&place))
            .filter(|kept| kept.scope == scope && *kept.version == *version)
            .map_or_else(|| scope.hash(version), |kept| kept.hash)
    }
}

/// Where the hash of a version is kept, if it is large enough.
fn place(version: &KeyValue) -> Option<(Revision, Bytes)> {
    (version.value.len() >= VALUE_BYTES_MIN).then(|| (version.mod_revision, version.key.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCOPE: Scope = Scope { salt: [1; 32], tenant: TenantId(1), space: Space::RAW };

    fn version(mod_revision: Revision, byte: u8) -> Arc<KeyValue> {
        let (key, value) = ("key".into(), vec![byte; VALUE_BYTES_MIN].into());
        Arc::new(KeyValue { key, create_revision: 1, mod_revision, version: 1, value, lease: 0 })
    }

    #[test]
    fn a_kept_hash_never_changes_a_result() {
        for (scope, replaced) in [
            (SCOPE, version(1, 0)),
            (SCOPE, version(2, 0)),
            // A transaction can write a key twice.
            (SCOPE, version(1, 1)),
            (Scope { salt: [2; 32], ..SCOPE }, version(1, 0)),
            (Scope { space: Space::CONFIG, ..SCOPE }, version(1, 0)),
        ] {
            let mut hashes = ValueHashes::default();
            assert_eq!(hashes.of_written(SCOPE, &version(1, 0)), SCOPE.hash(&version(1, 0)));
            assert_eq!(hashes.of_replaced(scope, &replaced), scope.hash(&replaced));
        }
    }

    #[test]
    fn replaced_values_and_the_oldest_one_are_released() {
        let mut hashes = ValueHashes::default();
        let versions: Vec<_> = (0..=KEPT_MAX).map(|n| version(n as Revision, 0)).collect();
        for version in &versions {
            hashes.of_written(SCOPE, version);
        }
        hashes.of_replaced(SCOPE, &version(7, 0));

        let released = versions.iter().filter(|version| Arc::strong_count(version) == 1);
        assert_eq!(released.map(|version| version.mod_revision).collect::<Vec<_>>(), [0, 7]);
    }
}

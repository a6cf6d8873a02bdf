//! Destroying the keys of a tenant, and restoring them for some days.
//!
//! ```text
//!   destroy    keys --> destroyed keys     nobody can read the secrets; new ones get new keys
//!   restore    destroyed keys --> keys     new keys, if there are some, are destroyed instead
//!   purge      destroyed keys --> nothing  also the keys of the data subjects that belonged to them
//! ```
//!
//! The row is in the space `secret` under `d`. It contains the keys as they were, encrypted with the root key. The keys of data
//! subjects stay until the tenant gets new keys: then their values are lost for good, because new subjects have other ids.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{DirectWrite, Exception, Reach, Setting};
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::key::SecretRowKind;
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_core::codec::{Reader, Writer};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

const VERSION: u8 = 1;
const KEY: &[u8] = &[SecretRowKind::DestroyedKeys as u8];
/// Keys of a tenant that can be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestroyedKeys {
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    keys: Bytes,
}

impl DestroyedKeys {
    fn encode(&self) -> Bytes {
        let mut row = Writer::of(VERSION);
        row.number(self.at_ms);
        row.bytes(&self.keys);
        row.finish()
    }

    fn decode(row: &[u8]) -> Option<Self> {
        let mut row = Reader::of(row).filter(|row| row.version() == VERSION)?;
        let (at_ms, keys) = (row.number()?, row.bytes()?);
        row.is_at_end().then_some(Self { at_ms, keys })
    }
}

/// Reads the destroyed keys of a tenant, with the revision of the row.
pub fn destroyed_keys(view: &dyn View) -> Result<Option<(DestroyedKeys, Revision)>, Rejection> {
    let range = KeyRange::single(Bytes::from_static(KEY));
    let Some(row) = view.range(&Range::of(Space::SECRET, range))?.kvs.into_iter().next() else {
        return Ok(None);
    };
    let unreadable = || SecretRejection::Unreadable {
        name: "destroyed keys".into(),
        why: "a newer version wrote them".into(),
    };
    let found = DestroyedKeys::decode(&row.value).ok_or_else(unreadable)?;
    Ok(Some((found, row.mod_revision)))
}

/// Deletes the destroyed keys for good.
pub fn delete_destroyed_keys() -> Op {
    Op::delete(Space::SECRET, KeyRange::single(Bytes::from_static(KEY)))
}

fn put(keys: &DestroyedKeys) -> Op {
    Op::put(Space::SECRET, Bytes::from_static(KEY), keys.encode())
}

fn unchanged(revision: Revision) -> Compare {
    let row = KeyRange::single(Bytes::from_static(KEY));
    Compare::equal(Space::SECRET, row, Operand::Mod(revision))
}

/// The present keys of a tenant, and the guard for them.
fn present(view: &dyn View, at_ms: u64) -> Result<(Option<DestroyedKeys>, Compare), Rejection> {
    let (keys, revision) = rows::tenant_keys(view)?.unzip();
    let guard = rows::keys_unchanged(revision.unwrap_or_default());
    Ok((keys.map(|keys| DestroyedKeys { at_ms, keys }), guard))
}

/// Whether the values of data subjects can come back with destroyed keys.
pub fn are_subjects_restorable(view: &dyn View) -> Result<bool, Rejection> {
    Ok(rows::tenant_keys(view)?.is_none() && destroyed_keys(view)?.is_some())
}

fn custodians() -> Requirements {
    Requirements::from_iter([Requirement::new(Verb::KeysShred, Target::Tenant)])
}

/// Destroys the keys of the tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DestroyKeys {
    /// Whether they cannot be restored. This includes keys that were destroyed before.
    pub permanently: bool,
}

/// The reach of a write that decides which secrets can be decrypted. It can concern every environment.
pub fn keys_reach(summary: &str, state: &str) -> Reach {
    let setting = Setting {
        what: "keys of secrets".into(),
        path: "secret".into(),
        before: vec![],
        after: vec![("state", state.into())],
    };
    let exception = Some(Exception::Erasure);
    Reach::Direct(DirectWrite { summary: summary.into(), exception, setting: Some(setting) })
}

impl FeatureWrite for DestroyKeys {
    fn describe(&self) -> Description {
        let how = if self.permanently { " permanently" } else { "" };
        Description::new(format!("destroy the keys of the tenant{how}"))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(custodians())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        keys_reach("destroy the keys of the tenant", "destroyed")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let (keys, guard) = present(view, call.now_ms)?;
        let earlier = destroyed_keys(view)?;
        let revision = earlier.as_ref().map_or(0, |(_, revision)| *revision);
        let guards = vec![guard, unchanged(revision)];
        let is_known = keys.is_some() || (self.permanently && earlier.is_some());
        if !is_known {
            return Err(SecretRejection::NoKeys.into());
        }
        let mut ops = vec![rows::delete_tenant_keys()];
        match keys {
            // Older members cannot restore them.
            Some(keys) if !self.permanently && view.cluster().level() >= level::DELETED_SECRETS => {
                ops.push(put(&keys));
            }
            _ => {
                ops.push(delete_destroyed_keys());
                ops.extend(rows::delete_all_subjects());
            }
        }
        Ok(Txn::guarded(guards, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Restores the keys that were destroyed last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreKeys {
    /// Whether to destroy the keys that the tenant got since then. They can be restored in the same way.
    pub replaces: bool,
}

impl FeatureWrite for RestoreKeys {
    fn describe(&self) -> Description {
        Description::new("restore the destroyed keys of the tenant")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(custodians())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        keys_reach("restore the destroyed keys of the tenant", "restored")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (new, guard) = present(call.view, call.now_ms)?;
        let Some((destroyed, revision)) = destroyed_keys(call.view)? else {
            return Err(SecretRejection::NoDestroyedKeys.into());
        };
        if new.is_some() && !self.replaces {
            return Err(SecretRejection::NewKeys.into());
        }
        let mut ops = vec![rows::put_tenant_keys(destroyed.keys)];
        match new {
            None => ops.push(delete_destroyed_keys()),
            Some(new) => {
                ops.push(put(&new));
                // They belong to the new keys.
                ops.extend(rows::delete_all_subjects());
            }
        }
        Ok(Txn::guarded(vec![guard, unchanged(revision)], ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Deletes keys for good that were destroyed before a time. Only for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PurgeKeys {
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub before_ms: u64,
}

impl LeaderWrite for PurgeKeys {
    const VERB: Verb = Verb::KeysShred;

    fn describe(&self) -> Description {
        Description::new("purge the destroyed keys of the tenant")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let Some((_, revision)) =
            destroyed_keys(call.view)?.filter(|(destroyed, _)| destroyed.at_ms <= self.before_ms)
        else {
            return Ok(Txn::default());
        };
        let mut ops = vec![delete_destroyed_keys()];
        let found = rows::tenant_keys(call.view)?.map_or(0, |(_, revision)| revision);
        if found == 0 {
            // Otherwise they belong to the present keys.
            ops.extend(rows::delete_all_subjects());
        }
        Ok(Txn::guarded(vec![unchanged(revision), rows::keys_unchanged(found)], ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Reads when the keys were destroyed that can be restored, in milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadDestroyedKeys;

impl Read for ReadDestroyedKeys {
    type Answer = Option<u64>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(custodians())
    }

    fn answer(&self, call: Call<'_>) -> Result<Option<u64>, Rejection> {
        Ok(destroyed_keys(call.view)?.map(|(destroyed, _)| destroyed.at_ms))
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let destroyed = DestroyedKeys { at_ms: 300, keys: "keys".into() };
        let frozen = b"\x01\xac\x02\x04keys";
        assert_eq!(destroyed.encode(), &frozen[..]);
        assert_eq!(DestroyedKeys::decode(frozen), Some(destroyed));
        assert_eq!(DestroyedKeys::decode(b"\x02"), None);
    }
}

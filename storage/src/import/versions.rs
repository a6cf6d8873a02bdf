//! Reads the bucket `key` in order and finds the version that each version replaced.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use meridian_core::key::Space;
use meridian_core::kv::{KeyValue, LeaseId};
use meridian_record::mvccpb;
use prost::Message;

use super::REVISION_MAX;
use super::bolt::Bolt;
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// The state after the versions read so far.
#[derive(Default)]
pub struct Versions {
    /// The number of versions read.
    pub read: u64,
    /// The last change of each existing key, and its lease.
    last: HashMap<Bytes, (RowPosition, LeaseId)>,
}

impl Versions {
    /// Reads all versions in order.
    pub fn read(
        &mut self,
        bolt: &Bolt,
        each: &mut dyn FnMut(Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let no_actor: Arc<str> = Arc::from("");
        bolt.bucket("key", &mut |key, value| {
            let version =
                self.next(&key, value, &no_actor).map_err(|what| bolt.damaged(0, what))?;
            self.read += 1;
            each(version)
        })
    }

    /// The number of existing keys.
    pub fn live_keys(&self) -> u64 {
        self.last.len() as u64
    }

    /// The lease of each existing key that has one.
    pub fn leases(&self) -> impl Iterator<Item = LeaseId> {
        let leases = self.last.values().map(|(_, lease)| *lease);
        leases.filter(|lease| *lease != 0)
    }

    fn next(
        &mut self,
        key: &Bytes,
        value: Bytes,
        no_actor: &Arc<str>,
    ) -> Result<Version, &'static str> {
        let (at, deleted) =
            parse_position(key).ok_or("the revision of a version cannot be decoded")?;
        let wire = mvccpb::KeyValue::decode(value).map_err(|_| "a version cannot be decoded")?;
        if at.revision > REVISION_MAX || wire.key.is_empty() {
            return Err("a version is invalid");
        }
        let mut version = Version {
            at,
            space: Space::RAW,
            key: wire.key.clone(),
            after: None,
            prev: None,
            stamp_ms: 0,
            actor: Arc::clone(no_actor),
        };
        if deleted {
            version.prev = self.last.remove(&wire.key).map(|(at, _)| at);
            return Ok(version);
        }
        let is_consistent = wire.mod_revision == at.revision
            && (1..=at.revision).contains(&wire.create_revision)
            && wire.version >= 1;
        if !is_consistent {
            return Err("a version contradicts its revision");
        }
        // Copied, so that the stored key does not keep its page in memory.
        let change = (at, wire.lease);
        version.prev = match self.last.get_mut(&wire.key) {
            Some(last) => Some(std::mem::replace(last, change).0),
            None => {
                self.last.insert(Bytes::copy_from_slice(&wire.key), change);
                None
            }
        };
        version.after = Some(Arc::new(KeyValue {
            key: wire.key,
            create_revision: wire.create_revision,
            mod_revision: wire.mod_revision,
            version: wire.version,
            value: wire.value,
            lease: wire.lease,
        }));
        Ok(version)
    }
}

/// Parses a key of the bucket: revision, `_`, the order in the transaction, and `t` for a deletion.
pub fn parse_position(mut bytes: &[u8]) -> Option<(RowPosition, bool)> {
    let revision = bytes.try_get_i64().ok().filter(|revision| *revision >= 0)?;
    let separated = bytes.try_get_u8().ok()? == b'_';
    let sub = u32::try_from(bytes.try_get_i64().ok()?).ok()?;
    let deleted = match bytes {
        [] => false,
        [b't'] => true,
        _ => return None,
    };
    separated.then_some((RowPosition { revision, sub }, deleted))
}

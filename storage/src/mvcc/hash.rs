//! The hash of a tenant's keys at a revision (`HashKV`), equal on every member.
//!
//! It covers the versions that a compaction at this revision would keep: key, position, whether it is a tombstone, and a
//! checksum of the content. So it stays equal when the tenant is compacted up to this revision, and members agree even if only some
//! have removed superseded versions.

use meridian_core::level::EVENTS_WITHOUT_HISTORY;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::compact;
use super::keyspace::Keyspace;
use super::slot::OlderVersion;

/// A hash and the revisions it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvHash {
    /// The hash.
    pub hash: u32,
    /// The compacted revision when it was computed.
    pub compacted: Revision,
    /// The last revision that it covers.
    pub revision: Revision,
}

/// Hashes the versions retained at or below `revision`; zero or less means the current revision.
pub fn hash_kv(keyspace: &Keyspace, revision: Revision, level: u32) -> Result<KvHash, Rejection> {
    let compacted = keyspace.compacted();
    let revision =
        super::range::resolve_revision(keyspace, revision)?.unwrap_or(keyspace.revision());
    let mut hash = Xxh3::new();
    for (space, slots) in keyspace.spaces() {
        for slot in slots {
            // Their state at a revision depends on the progress of the member.
            if level >= EVENTS_WITHOUT_HISTORY && space.has_counted_events(slot.key()) {
                continue;
            }
            let Some(first) = compact::first_retained(slot, revision) else {
                continue;
            };
            let key = xxh3_64(slot.key());
            let mut add = |version: OlderVersion| {
                let at = version.at();
                if at >= first && at.revision <= revision {
                    hash.update(&[space.0, u8::from(version.is_alive())]);
                    hash.update(&key.to_le_bytes());
                    hash.update(&at.revision.to_le_bytes());
                    hash.update(&at.sub.to_le_bytes());
                    hash.update(&version.sum().to_le_bytes());
                }
            };
            for past in slot.past() {
                add(*past);
            }
            add(OlderVersion::of(slot.newest()));
        }
    }
    let hash = hash.digest();
    Ok(KvHash { hash: (hash ^ (hash >> 32)) as u32, compacted, revision })
}

//! The versions of raw keys: the history of one key, differences between revisions, and restores.
//!
//! ```text
//!   revision    4      7      9         12
//!   key a      "1"    "2"   deleted    "3"       history: 12, 9, 7, 4
//!                      |<----- diff ---->|       a restore to 7 writes "2" again, at a new revision
//! ```
//!
//! Nothing here has rows of its own: it all reads the versions that the store keeps until they are
//! compacted. A request costs the versions of its key, or the keys that changed in its range, and
//! never the size of the tenant.

pub mod diff;
pub mod history;
pub mod restore;

use bytes::Bytes;
use meridian_access::permissions::keys::on_range;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::rejections;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use self::restore::RESTORED_KEYS_MAX;

const SPACE: Space = Space::RAW;

/// A page ends when its keys and values have this size, in bytes.
pub const PAGE_BYTES_MAX: usize = 1 << 20;

rejections! {
    /// Why a request about the versions of keys is rejected.
    pub enum VersionsRejection {
        #[error("meridian: {field} must be a revision of at least 1")]
        NoRevision { field: &'static str } => Invalid "REVISION_REQUIRED",
            "`meridian kv history KEY` lists the revisions of a key";
        #[error(
            "meridian: key \"{key}\" was changed at revision {changed}, after revision {seen}; nothing was restored"
        )]
        Changed { key: String, changed: Revision, seen: Revision } => Conflict "RESTORE_CONFLICT",
            "look at the new difference, and restore again";
        #[error(
            "meridian: the restore does not fit into one transaction, which takes {} keys and {bytes_max} bytes: it is full at key \"{key}\", after {keys} keys; nothing was restored",
            RESTORED_KEYS_MAX
        )]
        TooLarge { bytes_max: usize, key: String, keys: usize } => LimitReached "RESTORE_TOO_LARGE",
            "restore longer prefixes one after the other; `meridian kv diff PREFIX --prefix --from REVISION` lists the keys";
    }
}

/// One key, or all keys that begin with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub key: Bytes,
    pub is_prefix: bool,
}

impl Selection {
    fn range(&self) -> KeyRange {
        let key = self.key.clone();
        if self.is_prefix { KeyRange::prefix(key) } else { KeyRange::single(key) }
    }

    fn check(&self) -> Result<(), Rejection> {
        if self.key.is_empty() && !self.is_prefix { Err(Rejection::EmptyKey) } else { Ok(()) }
    }

    /// Requires these verbs on all selected keys.
    fn required(&self, verbs: &[Verb]) -> Requirements {
        verbs.iter().map(|verb| on_range(*verb, SPACE, self.range())).collect()
    }
}

/// A key whose value differs between two states. A side is `None` if the key does not exist there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub key: Bytes,
    pub before: Option<KeyValue>,
    pub after: Option<KeyValue>,
}

impl Difference {
    /// Compares a key at two revisions; `None` if its value is the same.
    fn between(
        view: &dyn View,
        key: Bytes,
        before: Revision,
        after: Revision,
    ) -> Result<Option<Self>, Rejection> {
        let (before, after) = (version_at(view, &key, before)?, version_at(view, &key, after)?);
        let is_equal = before.as_ref().map(|kv| &kv.value) == after.as_ref().map(|kv| &kv.value);
        Ok((!is_equal).then_some(Self { key, before, after }))
    }

    /// The size of the key and both values.
    pub fn bytes(&self) -> usize {
        let values = self.before.iter().chain(&self.after).map(|kv| kv.value.len());
        self.key.len() + values.sum::<usize>()
    }
}

fn version_at(view: &dyn View, key: &Bytes, at: Revision) -> Result<Option<KeyValue>, Rejection> {
    let range = Range { revision: at, ..Range::of(SPACE, KeyRange::single(key.clone())) };
    Ok(view.range(&range)?.kvs.pop())
}

/// Rejects a revision that is compacted or in the future, also if no key has changed since.
fn check_readable(view: &dyn View, field: &'static str, at: Revision) -> Result<(), Rejection> {
    if at < 1 {
        return Err(VersionsRejection::NoRevision { field }.into());
    }
    version_at(view, &Bytes::from_static(b"\0"), at).map(drop)
}

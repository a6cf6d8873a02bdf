//! The row with the keys that encrypt the secrets of a tenant. Backups check that they can still be opened.

use bytes::Bytes;

use crate::key::Space;
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::view::View;

/// The key of the row in [`Space::SECRET`].
pub const KEYS: &[u8] = b"k";

/// Reads the keys of the tenant with their revision. They are encrypted, and only a keyring can decode them.
pub fn tenant_keys(view: &dyn View) -> Result<Option<(Bytes, Revision)>, Rejection> {
    let found = Space::SECRET.row(view, Bytes::from_static(KEYS))?;
    Ok(found.map(|kv| (kv.value, kv.mod_revision)))
}

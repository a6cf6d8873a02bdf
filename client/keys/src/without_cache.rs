//! Live maps of this client have no cache on disk, which would need the crates for encryption.

use std::path::Path;

use crate::error::Result;
use crate::watch::LiveKeys;
use crate::watch::live::follow::Source;

/// Opens a map although `MERIDIAN_CACHE` is set.
pub(super) async fn open(source: Source, folder: &Path, _: bool) -> Result<LiveKeys> {
    tracing::warn!(?folder, "meridian-client-keys has no cache; use meridian-client for one");
    LiveKeys::without_cache(source).await
}

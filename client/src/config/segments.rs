//! Loads the stored keys of the segments that the flags of a document use, before the document is used.

use meridian_flags::hashed_keys::has_references;
use meridian_flags::{DOCUMENT, Definitions, StoredKeys};

use super::document::Address;
use crate::connect::Client;
use crate::error::Result;
use crate::segment::LoadedKeys;

/// The stored keys that the flags of a document use. None for other documents.
pub(super) fn stored_keys(document: &[u8]) -> Vec<StoredKeys> {
    // Most documents are not read twice.
    if !has_references(document) {
        return vec![];
    }
    let definitions = std::str::from_utf8(document).ok();
    let definitions = definitions.and_then(|text| Definitions::parse(text).ok());
    let segments = definitions.iter().flat_map(Definitions::stored_keys);
    let mut keys: Vec<StoredKeys> = segments.map(|(_, keys)| *keys).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Loads the stored keys that the flags of a document use. Fails if this should be tried again. Keys that do not exist are left
/// out: evaluating flags that use them is an error.
pub(super) async fn load_keys(client: &Client, address: &Address, document: &[u8]) -> Result<()> {
    if address.document != DOCUMENT {
        return Ok(());
    }
    let place = match address.instance.environment.as_str() {
        "" => "defaults".to_owned(),
        name => format!("environment/{name}"),
    };
    let owner = client.segment_keys(&address.application, place);
    let loaded = LoadedKeys::of(client);
    for stored in stored_keys(document) {
        let keys = match loaded.get(&stored) {
            Some(keys) => keys,
            None => match owner.read(&stored).await {
                Ok(keys) => keys,
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => {
                    tracing::warn!(%error, %stored, "the stored keys of a segment are missing: flags that use it have errors");
                    continue;
                }
            },
        };
        loaded.add(&keys);
    }
    Ok(())
}

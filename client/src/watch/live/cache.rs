//! The keys of a live map in the cache of live values, so that a program can start while no member answers.
//!
//! They are stored like a document of the application `$keys`. Its name is the Base64 of the first key, and its environment that of the
//! end of the range. Its content is `{"kvs": [..]}`, with entries as in etcd's JSON gateway.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::FutureExt as _;
use meridian_core::kv::KeyValue;
use meridian_runtime::clock::unix_ms;
use meridian_runtime::task;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::config::live::cache::{CacheEntry, CacheFile, with_cache_trouble};
use crate::connect::{Client, START_PATIENCE, Unreachable};
use crate::error::Error;
use crate::keys::Keys;
use crate::watch::live::follow::Source;
use crate::watch::live::snapshot::{Entries, KeySnapshot};
use crate::watch::live::{LiveKeys, MapState, ResetReason, Shared};

/// In place of an application, which cannot have this name.
const KEYS: &str = "$keys";
/// The pause after a write. Each one contains all keys.
const WRITE_PAUSE: Duration = Duration::from_secs(1);

/// Opens a map with a cache in `folder`. `may_start_empty`: also if there are neither members nor
/// stored keys.
pub(super) async fn open(
    source: Source,
    folder: &Path,
    may_start_empty: bool,
) -> Result<LiveKeys, Error> {
    let cache = KeysCache::new(&source.client, folder, &source.keys);
    let (state, reset) = first_state(&source, &cache, may_start_empty).await?;

    let (shared, stop) = (Shared::new(state), CancellationToken::new());
    if reset.is_none() {
        shared.unsaved.notify_one();
    }
    task::spawn(cache.keep_current(Arc::clone(&shared), stop.clone()));
    LiveKeys::start(source, shared, reset, stop).await
}

/// Reads the keys from a member, or else from the cache. Also returns why they have to be read again.
async fn first_state(
    source: &Source,
    cache: &KeysCache,
    may_start_empty: bool,
) -> Result<(MapState, Option<ResetReason>), Error> {
    let (stored, cache_trouble) = match cache.read().await {
        Ok(stored) => (stored, None),
        Err(why) => (None, Some(why)),
    };
    if stored.is_none() && !may_start_empty {
        let listed = source.list(Duration::MAX, true).await;
        let snapshot = listed.map_err(|error| with_cache_trouble(error, cache_trouble))?;
        return Ok((MapState::listed(snapshot), None));
    }

    let stored = stored.unwrap_or_default();
    let unreachable = Unreachable::of(&source.client);
    let patience = if unreachable.is_known() { Duration::ZERO } else { START_PATIENCE };

    let mut listed = source.list(patience, true).await;
    let has_answered = listed.is_ok();
    if listed.as_ref().is_ok_and(|snapshot| snapshot.revision < stored.revision) {
        // Only a current member may replace newer keys, as after a restore.
        listed = source.list(patience, false).await;
    }
    let error = match listed {
        Ok(snapshot) => return Ok((MapState::listed(snapshot), None)),
        Err(error) if error.is_permanent() => return Err(error),
        Err(error) => error,
    };

    // Only a real wait counts. Otherwise each map would extend the time.
    if !patience.is_zero() && !has_answered {
        unreachable.set(true);
    }
    tracing::warn!(%error, "live keys start from the cache, and are stale");
    if let Some(why) = &cache_trouble {
        tracing::warn!(%why, "the cached keys are not used");
    }
    let state = MapState {
        snapshot: stored,
        trouble: Some(error),
        cache_trouble,
        has_tried: true,
        ..MapState::default()
    };
    Ok((state, Some(ResetReason::Cached)))
}

/// The cache file of a map.
struct KeysCache(CacheFile);

impl KeysCache {
    fn new(client: &Client, folder: &Path, keys: &Keys) -> Self {
        let (key, range_end) = keys.to_wire();
        let names = [KEYS.to_owned(), STANDARD.encode(key), STANDARD.encode(range_end)];
        Self(CacheFile::named(folder, client, names))
    }

    /// Reads the stored keys. `None` if there is no file.
    async fn read(&self) -> Result<Option<KeySnapshot>, String> {
        let file = self.0.clone();
        let read = task::spawn_blocking(move || {
            let Some(entry) = file.read()? else {
                return Ok(None);
            };
            let entries =
                decode(&entry.body).ok_or_else(|| file.error("the file has no list of keys"))?;
            let (entries, revision) = (Arc::new(entries), entry.revision);
            Ok(Some(KeySnapshot { entries, revision, ..KeySnapshot::default() }))
        });
        read.await.unwrap_or_else(|_| Err("reading the cache was cancelled".into()))
    }

    /// Stores the keys after changes, and the last ones when the map or its runtime ends.
    fn keep_current(
        self,
        shared: Arc<Shared>,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> {
        let writer = Arc::new(Writer { file: self.0, shared, is_due: AtomicBool::new(false) });
        async move {
            while stop.run_until_cancelled(writer.shared.unsaved.notified()).await.is_some() {
                writer.is_due.store(true, Ordering::Relaxed);
                let writing = Arc::clone(&writer);
                let _ = task::spawn_blocking(move || writing.write_if_due()).await;
                stop.run_until_cancelled(tokio::time::sleep(WRITE_PAUSE)).await;
            }
            task::spawn_blocking(move || drop(writer));
        }
    }
}

/// Writes the cache file of a map. A runtime that ends does not finish its tasks but drops them, so the last write happens in `drop`.
struct Writer {
    file: CacheFile,
    shared: Arc<Shared>,
    is_due: AtomicBool,
}

impl Writer {
    /// Blocks.
    fn write_if_due(&self) {
        if !self.is_due.swap(false, Ordering::Relaxed) {
            return;
        }
        let KeySnapshot { entries, revision, history } = self.shared.state().snapshot.clone();
        let body = encode(&entries);
        // A change would have to copy them.
        drop(entries);
        let written = self.file.write(&CacheEntry {
            cluster: history.cluster.map_or(0, |(_, id)| id),
            revision,
            read_revision: revision,
            written_ms: unix_ms(),
            body,
            binary: Arc::default(),
        });
        let trouble = written.err();
        let before = std::mem::replace(&mut self.shared.state().cache_trouble, trouble.clone());
        if let Some(reason) = trouble.filter(|_| before.is_none()) {
            tracing::warn!(%reason, "cannot write live keys to the cache");
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        *self.is_due.get_mut() |= self.shared.unsaved.notified().now_or_never().is_some();
        self.write_if_due();
    }
}

fn encode(entries: &Entries) -> Bytes {
    let each = entries.values().map(|kv| {
        let entry = json!({
            "key": STANDARD.encode(&kv.key),
            "value": STANDARD.encode(&kv.value),
            "create_revision": kv.create_revision.to_string(),
            "mod_revision": kv.mod_revision.to_string(),
            "version": kv.version.to_string(),
            "lease": kv.lease.to_string(),
        });
        entry.to_string()
    });
    format!(r#"{{"kvs":[{}]}}"#, each.collect::<Vec<_>>().join(",")).into()
}

/// The gateway omits empty fields, and writes numbers as texts.
fn decode(body: &[u8]) -> Option<Entries> {
    let content: Value = serde_json::from_slice(body).ok()?;
    let each = content.as_object()?.get("kvs").and_then(Value::as_array).into_iter().flatten();
    each.map(|entry| {
        let bytes = |name: &str| {
            let text = entry.get(name).and_then(Value::as_str).unwrap_or_default();
            STANDARD.decode(text).ok().map(Bytes::from)
        };
        let number = |name: &str| match entry.get(name) {
            Some(Value::String(text)) => text.parse().ok(),
            Some(number) => number.as_i64(),
            None => Some(0),
        };
        let kv = KeyValue {
            key: bytes("key")?,
            value: bytes("value")?,
            create_revision: number("create_revision")?,
            mod_revision: number("mod_revision")?,
            version: number("version")?,
            lease: number("lease")?,
        };
        Some((kv.key.clone(), kv))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test]
    async fn a_map_without_members_and_stored_keys_starts_only_on_request() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let timeout = Duration::from_millis(100);
        let options = crate::Options { timeout, ..crate::Options::default() };
        let client = Client::lazy([silent.local_addr().unwrap().to_string()], options).unwrap();
        let folder = tempfile::tempdir().unwrap();

        // As with `MERIDIAN_CACHE`.
        let mut map = client.live_keys(Keys::prefix("blocked/"));
        map.cache = Some(folder.path().to_owned());
        map.await.unwrap_err();

        let map = client.live_keys(Keys::prefix("blocked/")).cache(folder.path()).await.unwrap();
        assert!(map.status().trouble.is_some() && map.snapshot().entries().next().is_none());
    }

    #[test]
    fn entries_of_the_gateway_are_read_and_written() {
        let body =
            br#"{"kvs": [{"key": "AP8=", "mod_revision": "7", "lease": "9007199254740993"}]}"#;
        let entries = decode(body).unwrap();
        let kv = entries.get(&b"\x00\xff"[..]).unwrap();
        assert_eq!((kv.mod_revision, kv.lease, kv.value.len()), (7, 9_007_199_254_740_993, 0));
        assert_eq!(decode(&encode(&entries)), Some(entries));
        assert_eq!(decode(br#"{"kvs": [{"key": "?"}]}"#), None);
    }
}

//! Live maps: the keys of a range in memory, following every change.
//!
//! ```text
//!   list at one revision --> watch from the next --> map <-- get(), snapshot()
//!     ^                        |                      '--> a queue for each reader of batches
//!     '-- compaction, restore -'
//! ```
//!
//! The map is always the state of one revision. It is changed in place, and copied only while the program holds a snapshot. With
//! a cache, it can start during an outage.

mod batches;
#[cfg_attr(keys_only, path = "../../../keys/src/without_cache.rs")]
mod cache;
mod follow;
mod snapshot;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use meridian_core::kv::KeyValue;
use meridian_runtime::task;
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

use batches::Queue;
pub use batches::{KeyBatch, KeyBatches, ResetReason};
use follow::Source;
pub use snapshot::KeySnapshot;

use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::restart;
use crate::watch::{Mailbox, Messages};

const OPERATION: &str = "live keys";
/// The default of [`LiveKeysBuilder::keys_max`].
const KEYS_MAX: usize = 100_000;
/// How long opening waits for the watch after the keys were read. An agent can have the keys while it reaches no member.
const WATCH_WAIT: Duration = Duration::from_secs(2);

impl Client {
    /// Prepares a map that follows a key or a range of keys. Await it to open it.
    ///
    /// ```no_run
    /// # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
    /// let services = client.live_keys(meridian_client::Keys::prefix("services/")).await?;
    /// for entry in services.snapshot().entries() {
    ///     println!("{:?}", entry.key);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn live_keys(&self, keys: impl Into<Keys>) -> LiveKeysBuilder {
        LiveKeysBuilder {
            source: Source { client: self.clone(), keys: keys.into(), keys_max: KEYS_MAX },
            cache: self.inner().config_defaults.get().and_then(|defaults| defaults.cache.clone()),
            may_start_empty: false,
        }
    }
}

/// A live map that is not open yet. Opening fails if the keys may not be read or watched, or if
/// no member answers and no keys are cached.
#[derive(Debug)]
#[must_use = "nothing is opened before it is awaited"]
pub struct LiveKeysBuilder {
    source: Source,
    cache: Option<PathBuf>,
    /// Whether the program has set the cache. `MERIDIAN_CACHE` is often meant for documents only.
    may_start_empty: bool,
}

impl LiveKeysBuilder {
    /// Sets the maximum number of keys; by default 100,000. With more, opening fails, and an open map is stale.
    pub fn keys_max(mut self, keys: usize) -> Self {
        self.source.keys_max = keys;
        self
    }

    /// Sets the folder of the [cache](crate::config::Configuration::cache). If no member answers within two seconds, the map then starts
    /// with the keys that it has stored last, or without keys, and is stale. With only
    /// `MERIDIAN_CACHE`, it never starts without stored keys.
    #[cfg(not(keys_only))]
    pub fn cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.cache = Some(folder.into());
        self.may_start_empty = true;
        self
    }

    async fn open(self) -> Result<LiveKeys> {
        match self.cache {
            Some(folder) => cache::open(self.source, &folder, self.may_start_empty).await,
            None => LiveKeys::without_cache(self.source).await,
        }
    }
}

impl LiveKeys {
    async fn without_cache(source: Source) -> Result<Self> {
        let snapshot = source.list(Duration::MAX, true).await?;
        let shared = Shared::new(MapState::listed(snapshot));
        Self::start(source, shared, None, CancellationToken::new()).await
    }

    /// Follows the keys until `stop` is cancelled. `reset` says why they have to be read again first.
    async fn start(
        source: Source,
        shared: Arc<Shared>,
        reset: Option<ResetReason>,
        stop: CancellationToken,
    ) -> Result<Self> {
        // A member that is cut off opens no watch.
        let is_cut_off = source.client.pool().pick(None, false, &[]).is_cut_off();
        let wait = if is_cut_off { Duration::ZERO } else { WATCH_WAIT };
        let (stopped, followed) = (stop.clone(), Arc::clone(&shared));
        task::spawn(async move {
            // A panic may have lost events, so the keys are read again.
            let mut reset = reset;
            let start = || source.follow(&followed, reset.replace(ResetReason::Overflow));
            stopped.run_until_cancelled(restart::after_panics("keys", start)).await;
        });
        let map = Self { shared, _stop: Arc::new(stop.drop_guard()) };
        let _ = tokio::time::timeout(wait, map.shared.first_attempt()).await;
        match map.status().trouble.filter(is_refusal) {
            Some(error) => Err(error),
            None => Ok(map),
        }
    }
}

impl IntoFuture for LiveKeysBuilder {
    type Output = Result<LiveKeys>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}

/// Whether the caller may not follow the keys.
fn is_refusal(error: &Error) -> bool {
    matches!(error.kind(), Kind::Denied | Kind::Unauthenticated)
}

/// Keys in memory that follow all changes. After any failure, also after a lost permission, the map keeps its content and the client
/// keeps trying.
///
/// Cheap to clone. Dropping the last clone and the last [`KeyBatches`] ends the watch.
#[derive(Clone)]
pub struct LiveKeys {
    shared: Arc<Shared>,
    _stop: Arc<DropGuard>,
}

/// The status of a live map.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeysStatus {
    /// The map has all changes up to this revision.
    pub revision: i64,
    /// Why the map is stale. `None` while it follows all changes.
    pub trouble: Option<Error>,
    /// Why the keys could not be written to the cache, or the cached ones were not used. `None` if there was no error.
    pub cache_trouble: Option<String>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<MapState>,
    /// Notified when a queue has something new, and after each attempt to open the watch.
    changed: Notify,
    /// Has a permit while the cache lacks changes of members.
    unsaved: Notify,
}

#[derive(Default)]
struct MapState {
    snapshot: KeySnapshot,
    /// Why there is no watch.
    trouble: Option<Error>,
    cache_trouble: Option<String>,
    /// The stream of the watch, which knows about failures that the watch survives.
    stream: Option<Arc<Mailbox>>,
    /// Whether an attempt to open the watch has ended.
    has_tried: bool,
    /// By the number of the reader.
    queues: HashMap<u64, Queue>,
    next_reader: u64,
}

impl MapState {
    /// The state after the keys were read, and before the watch is open.
    fn listed(snapshot: KeySnapshot) -> Self {
        let trouble = Error::of(Kind::Unavailable, OPERATION, "no member has opened the watch");
        Self { snapshot, trouble: Some(trouble), ..Self::default() }
    }
}

impl Shared {
    fn new(state: MapState) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(state), ..Self::default() })
    }

    fn state(&self) -> MutexGuard<'_, MapState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<R>(&self, change: impl FnOnce(&mut MapState) -> R) -> R {
        let result = change(&mut self.state());
        self.changed.notify_waiters();
        result
    }

    async fn first_attempt(&self) {
        loop {
            let changed = self.changed.notified();
            if self.state().has_tried {
                return;
            }
            changed.await;
        }
    }
}

impl std::fmt::Debug for LiveKeys {
    /// Omits keys and values.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LiveKeys").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl LiveKeys {
    /// Returns the current version of a key. Sends no request.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.shared.state().snapshot.get(key).cloned()
    }

    /// Returns all keys at one revision. Do not hold it for long: the next change then has to copy the map.
    pub fn snapshot(&self) -> KeySnapshot {
        self.shared.state().snapshot.clone()
    }

    /// Returns the revision, and whether the map follows changes.
    pub fn status(&self) -> KeysStatus {
        let state = self.shared.state();
        let stream = state.stream.as_ref();
        let of_stream = |messages: &mut Messages| {
            let silence = || messages.heartbeat.as_ref()?.silence(OPERATION);
            messages.stream_error.clone().or_else(silence)
        };
        KeysStatus {
            revision: state.snapshot.revision(),
            trouble: state.trouble.clone().or_else(|| stream?.with_messages(of_stream)),
            cache_trouble: state.cache_trouble.clone(),
        }
    }

    /// Returns a reader of all changes. Its first batch has the present content.
    pub fn batches(&self) -> KeyBatches {
        KeyBatches::new(self.clone())
    }
}

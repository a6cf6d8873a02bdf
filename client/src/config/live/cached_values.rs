//! The live values of a client that share a cache folder, and their [states](super::cache_state).
//!
//! ```text
//!   after a change              the values that are current and committed are written as a state
//!   a value opens from the      all that no member has sent get their contents from the newest
//!   cache                       state that has all of them
//! ```
//!
//! The client cannot know which documents a program will open next, so a value can go back to an
//! older revision during such a start.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

use crate::config::live::cache::{CacheEntry, CacheFile};
use crate::config::live::cache_state::{self, CachedState, StateKey, StateWriter};
use crate::config::live::feed::{Feed, Follower, locked, while_unchanged};
use crate::config::segments::stored_keys;
use crate::connect::Client;
use crate::segment::LoadedKeys;

/// A live value with a cache.
pub(super) trait CachedValue: Follower {
    /// Its content, unless that is not committed or has stayed behind its document.
    fn committed(&self) -> Option<CacheEntry>;
    fn is_from_cache(&self) -> bool;
    /// Like [`Follower::receive`], for another content from the cache.
    fn receive_cached(&self, entry: &CacheEntry);
}

#[derive(Default)]
pub(super) struct CachedValues {
    values: Mutex<Vec<Registration>>,
    writer: Mutex<StateWriter>,
    /// The state of the values that are from the cache.
    fitted: Mutex<CachedState>,
}

struct Registration {
    feed: Weak<Feed>,
    value: Weak<dyn CachedValue>,
    key: StateKey,
}

/// A value that is still in use.
struct Open {
    feed: Arc<Feed>,
    value: Arc<dyn CachedValue>,
    key: StateKey,
}

impl Open {
    fn is_from_disk(&self) -> bool {
        self.feed.generation().is_none() && self.value.is_from_cache()
    }
}

/// The cache folders of a client.
#[derive(Default)]
struct Folders(Mutex<HashMap<PathBuf, Weak<CachedValues>>>);

impl CachedValues {
    /// Those of the folder of a file.
    pub(super) fn of(client: &Client, file: &CacheFile) -> Arc<Self> {
        let folders = client.shared(|_| Folders::default());
        let mut folders = locked(&folders.0);
        folders.retain(|_, values| values.strong_count() > 0);
        folders.get(file.folder()).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::<Self>::default();
            folders.insert(file.folder().to_owned(), Arc::downgrade(&new));
            new
        })
    }

    /// Returns the number of values.
    pub(super) fn add(
        &self,
        feed: &Arc<Feed>,
        value: Weak<dyn CachedValue>,
        key: StateKey,
    ) -> usize {
        let mut values = locked(&self.values);
        values.retain(|known| known.value.strong_count() > 0);
        values.push(Registration { feed: Arc::downgrade(feed), value, key });
        values.len()
    }

    /// Writes the state of this moment. Blocks.
    pub(super) fn keep(&self, beside: &CacheFile, cluster: u64) -> Result<(), String> {
        // Before the values are read, so that an older state cannot replace this one.
        let mut writer = locked(&self.writer);
        let open = self.open();
        let state: CachedState = while_unchanged(&feeds(&open), || {
            let each = open.iter().filter_map(|it| Some((&it.key, it.value.committed()?)));
            each.map(|(key, entry)| (key.of(&entry), entry)).collect()
        });
        drop(open);

        if state.len() < 2 {
            return Ok(());
        }
        locked(&self.fitted).clear();
        writer.write(beside, state, cluster)
    }

    /// Removes a deleted document, after a write that may still have it. Blocks.
    pub(super) fn remove(&self, file: &CacheFile) -> Result<(), String> {
        let _writer = locked(&self.writer);
        file.remove_with_keys()
    }

    /// Gives the values that are from the disk the contents of one state. Blocks.
    pub(super) fn fit(&self, beside: &CacheFile, loaded: &LoadedKeys) {
        let mut fitted = locked(&self.fitted);
        let mut open = self.open();
        open.retain(Open::is_from_disk);
        let feeds = feeds(&open);
        if feeds.len() < 2 {
            return;
        }

        if open.iter().any(|it| it.key.find(&fitted).is_none()) {
            let keys: Vec<_> = open.iter().map(|it| it.key.clone()).collect();
            let Some(state) = cache_state::newest_with(beside, &keys) else {
                tracing::warn!(
                    "no program has cached these documents together; each has its last value"
                );
                return;
            };
            *fitted = state;
        }

        // Only the last definitions of flags have their stored keys on the disk.
        let has_keys = |entry: &&CacheEntry| {
            stored_keys(&entry.body).iter().all(|keys| loaded.get(keys).is_some())
        };
        while_unchanged(&feeds, || {
            // A member may have answered meanwhile.
            for it in open.iter().filter(|it| it.is_from_disk()) {
                if let Some(entry) = it.key.find(&fitted).filter(has_keys) {
                    it.value.receive_cached(entry);
                }
                it.value.show();
            }
            for it in &open {
                it.value.set_ready();
            }
        });
        drop(fitted);
        for it in &open {
            it.value.announce();
        }
    }

    fn open(&self) -> Vec<Open> {
        let values = locked(&self.values);
        let each = values.iter().filter_map(|it| {
            Some(Open { feed: it.feed.upgrade()?, value: it.value.upgrade()?, key: it.key.clone() })
        });
        each.collect()
    }
}

/// In the order that [`while_unchanged`] needs.
fn feeds(open: &[Open]) -> Vec<Arc<Feed>> {
    let mut feeds: Vec<_> = open.iter().map(|it| Arc::clone(&it.feed)).collect();
    feeds.sort_by_key(Arc::as_ptr);
    feeds.dedup_by_key(|feed| Arc::as_ptr(feed));
    feeds
}

//! Stored keys of segments: feature flags for lists of up to five million users. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::config::api::{ChangeSet, CommitChangeRequest, ConfigEdit};
//!
//! let keys = client.segment_keys("checkout", "environment/prod");
//! let upload = keys.compare(None, ["ann", "bob"]).await?;
//! let stored = upload.send(|_| {}).await?;
//! // Nothing uses the keys yet. An ordinary change, which may need approval, switches the segment to them.
//! let edit = ConfigEdit { edit: Some(keys.switch("vips", &stored)) };
//! let change = ChangeSet { edits: vec![edit], ..ChangeSet::default() };
//! let request = CommitChangeRequest { change: Some(change), ..Default::default() };
//! client.change_commit(request).await?;
//! # Ok(()) }
//! ```
//!
//! The cluster stores hashes of the keys. [`Client::flags`] loads the keys that its definitions use, and keeps them in its cache.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_api::SEGMENT_CHUNKS_MAX as CHUNKS_MAX;
use meridian_api::v1 as api;
use meridian_api::v1::config_edit::Edit;
use meridian_api::v1::segment_methods;
use meridian_flags::DOCUMENT;
use meridian_flags::hashed_keys::{Chunk, Sum, chunk_sums};
pub use meridian_flags::{HashedKeys, StoredKeys};

use crate::connect::{Call, Client};
use crate::error::{Error, Kind, Result};

const OPERATION: &str = "segment keys";
/// The maximum number of hashes in one request: 256 KiB.
const HASHES_PER_REQUEST: usize = 32 * 1024;
/// The maximum number of keys in one request. Their size is usually far below 100 bytes.
const KEYS_PER_REQUEST: usize = 5_000;

/// How long loaded keys are kept without flags that use them. Opening flags takes less time.
const UNUSED_KEPT: Duration = Duration::from_mins(5);

impl Client {
    /// Selects the stored keys of the segments in a layer with feature flags. `place` is `defaults`, `environment/NAME`,
    /// `profile/NAME`, `region/NAME` or `labels/NAME=VALUE`.
    pub fn segment_keys(
        &self,
        application: impl Into<String>,
        place: impl Into<String>,
    ) -> SegmentKeys {
        SegmentKeys {
            client: self.clone(),
            layer: api::ConfigLayer {
                application: application.into(),
                document: DOCUMENT.into(),
                place: place.into(),
            },
        }
    }
}

impl Client {
    /// Reads parts of stored keys, for programs that pass requests on. [`SegmentKeys::read`] returns all keys.
    pub async fn read_segment_keys(
        &self,
        request: api::ReadSegmentKeysRequest,
    ) -> Result<api::ReadSegmentKeysResponse> {
        self.call(Call::read(OPERATION), request, segment_methods::READ).await
    }
}

/// The stored keys of the segments in a layer. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SegmentKeys {
    client: Client,
    layer: api::ConfigLayer,
}

/// New stored keys, and how they differ from the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredChange {
    /// The new keys.
    pub keys: StoredKeys,
    /// The number of new keys.
    pub added: u64,
    /// The number of keys that were removed.
    pub removed: u64,
}

impl SegmentKeys {
    /// Compares keys with those that a segment uses at present, and prepares their upload. Nothing is stored yet.
    pub async fn compare<K: AsRef<str>>(
        &self,
        present: Option<StoredKeys>,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<KeysUpload> {
        let present = match present {
            None => None,
            Some(present) => match self.read(&present).await {
                Err(error) if *error.kind() == Kind::NotFound => None,
                found => Some(found?),
            },
        };
        let salt = present.as_ref().map(HashedKeys::salt);
        let salt = salt.unwrap_or_else(rand::random);
        let empty = HashedKeys::empty(salt, 0);
        let keys = keys.into_iter().map(|key| empty.hash(key.as_ref()));
        let keys = empty.edit(keys.collect(), vec![]);
        let keys = keys.map_err(|error| Error::misuse(OPERATION, error.to_string()))?;
        let new = keys.keys;
        let old = present.as_ref().unwrap_or(&empty);
        Ok(KeysUpload {
            add: new.hashes_without(old).collect(),
            remove: old.hashes_without(&new).collect(),
            base: present.as_ref().map(HashedKeys::stored),
            count: new.stored().count,
            salt: salt.to_vec(),
            owner: self.clone(),
        })
    }

    /// Stores the keys that a segment uses at present with more and without other ones. A key that is in both lists is added.
    pub async fn edit(
        &self,
        present: Option<StoredKeys>,
        add: &[String],
        remove: &[String],
    ) -> Result<StoredChange> {
        let mut add = add.chunks(KEYS_PER_REQUEST);
        let mut remove = remove.chunks(KEYS_PER_REQUEST);
        let requests = std::iter::from_fn(|| {
            let (add, remove) = (add.next(), remove.next());
            (add.is_some() || remove.is_some()).then(|| api::EditSegmentKeysRequest {
                add: add.unwrap_or_default().to_vec(),
                remove: remove.unwrap_or_default().to_vec(),
                ..api::EditSegmentKeysRequest::default()
            })
        });
        self.send(present, requests, |_| {}).await
    }

    /// Stores keys of another tenant or of a backup. They keep their checksum, so definitions that
    /// refer to them stay valid.
    pub async fn restore(&self, keys: &HashedKeys) -> Result<()> {
        // The checksum covers the division into chunks, which stays when a set shrinks.
        let is_divided_alike =
            |size: &usize| HashedKeys::empty(keys.salt(), *size).head().len() == keys.head().len();
        let expected = (0..usize::BITS).map(|bits| 1_usize << bits).find(is_divided_alike);

        // An empty set needs a request, too.
        let count = keys.len().div_ceil(HASHES_PER_REQUEST).max(1);
        let hashes: Vec<u64> = keys.hashes().collect();
        let requests = (0..count).map(|number| {
            let part = hashes.chunks(HASHES_PER_REQUEST).nth(number).unwrap_or_default();
            api::EditSegmentKeysRequest {
                add_hashes: part.iter().flat_map(|hash| hash.to_be_bytes()).collect(),
                salt: keys.salt().to_vec().into(),
                expected: expected.unwrap_or_default() as u64,
                ..api::EditSegmentKeysRequest::default()
            }
        });
        self.send(None, requests, |_| {}).await.map(drop)
    }

    /// Returns which keys are stored. `when` is the time at which the definitions referred to the stored keys; by default now.
    pub async fn contains(
        &self,
        keys: &StoredKeys,
        search: Vec<String>,
        when: Option<api::ConfigWhen>,
    ) -> Result<Vec<bool>> {
        let request = api::CheckSegmentKeysRequest {
            layer: Some(self.layer.clone()),
            keys: keys.to_string(),
            when,
            search,
        };
        let answer =
            self.client.call(Call::read(OPERATION), request, segment_methods::CHECK).await?;
        Ok(answer.contained)
    }

    /// Loads stored keys: eight bytes for each. If the flags of this client use similar ones, only the differences are loaded.
    pub async fn read(&self, keys: &StoredKeys) -> Result<HashedKeys> {
        let request = api::ReadSegmentKeysRequest {
            layer: Some(self.layer.clone()),
            keys: keys.to_string(),
            chunks: vec![],
        };
        let answer =
            self.client.call(Call::read(OPERATION), request.clone(), segment_methods::READ).await?;
        let head = answer.head;
        let mut known = LoadedKeys::of(&self.client).chunks();
        let missing: Vec<Sum> = chunk_sums(&head).filter(|sum| !known.contains_key(sum)).collect();
        for sums in missing.chunks(CHUNKS_MAX) {
            let sums = sums.iter().map(|sum| Bytes::copy_from_slice(sum));
            let request = api::ReadSegmentKeysRequest { chunks: sums.collect(), ..request.clone() };
            let answer =
                self.client.call(Call::read(OPERATION), request, segment_methods::READ).await?;
            // Copies, so that a chunk does not keep the memory of the whole answer.
            let received = answer.chunks.iter().map(|hashes| Chunk::new(hashes.to_vec()));
            known.extend(received.map(|chunk| (chunk.sum, chunk.hashes)));
        }
        let found = HashedKeys::assemble(head, |sum, _| known.get(sum).cloned());
        found.filter(|found| found.stored() == *keys).ok_or_else(|| {
            let text = "the received keys are not those that were requested";
            Error::of(Kind::Damaged, OPERATION, text)
        })
    }

    /// The edit that makes a segment use stored keys, for a change of the configuration.
    pub fn switch(&self, segment: &str, keys: &StoredKeys) -> Edit {
        let segment = segment.replace('~', "~0").replace('/', "~1");
        Edit::SetPath(api::SetPath {
            layer: Some(self.layer.clone()),
            path: format!("/segments/{segment}/keys"),
            // The text has no characters that JSON escapes.
            value: format!("\"{keys}\""),
        })
    }

    /// Sends requests, each of which continues with the result of the previous one. `progress` gets the number of successful ones.
    async fn send(
        &self,
        base: Option<StoredKeys>,
        requests: impl Iterator<Item = api::EditSegmentKeysRequest>,
        mut progress: impl FnMut(usize),
    ) -> Result<StoredChange> {
        let (mut added, mut removed) = (0, 0);
        // The last two results. The next to last is kept until the following request has succeeded, because that may be repeated.
        let (mut earlier, mut last) = (String::new(), String::new());
        for (number, request) in requests.enumerate() {
            let request = api::EditSegmentKeysRequest {
                layer: Some(self.layer.clone()),
                base: match number {
                    0 => base.map(String::from).unwrap_or_default(),
                    _ => last.clone(),
                },
                obsolete: earlier,
                ..request
            };
            let answer =
                self.client.change(Call::write(OPERATION), request, segment_methods::EDIT).await?;
            added += answer.added;
            removed += answer.removed;
            earlier = std::mem::replace(&mut last, answer.keys);
            progress(number + 1);
        }
        let keys = match base {
            Some(base) if last.is_empty() => base,
            None if last.is_empty() => {
                return Err(Error::misuse(OPERATION, "there are no keys to store"));
            }
            _ => last.parse().map_err(|why: String| Error::of(Kind::Damaged, OPERATION, why))?,
        };
        Ok(StoredChange { keys, added, removed })
    }
}

/// Keys that are not stored yet.
#[derive(Clone, Debug)]
#[must_use = "nothing is stored before it is sent"]
pub struct KeysUpload {
    owner: SegmentKeys,
    base: Option<StoredKeys>,
    salt: Vec<u8>,
    count: u64,
    add: Vec<u64>,
    remove: Vec<u64>,
}

impl KeysUpload {
    /// The number of different keys.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The number of keys that the segment does not have at present.
    pub fn added(&self) -> u64 {
        self.add.len() as u64
    }

    /// The number of keys that the segment would no longer have.
    pub fn removed(&self) -> u64 {
        self.remove.len() as u64
    }

    /// The number of requests.
    pub fn requests(&self) -> usize {
        let changes = self.add.len().max(self.remove.len());
        changes.div_ceil(HASHES_PER_REQUEST)
    }

    /// Stores the keys. Only differences are sent. `progress` gets the number of finished requests.
    pub async fn send(self, progress: impl FnMut(usize)) -> Result<StoredKeys> {
        let requests = (0..self.requests()).map(|number| {
            // The hashes are sorted, so that each request changes other parts of the set.
            let part = |hashes: &[u64]| {
                let hashes = hashes.chunks(HASHES_PER_REQUEST).nth(number);
                let hashes = hashes.unwrap_or_default().iter();
                hashes.flat_map(|hash| hash.to_be_bytes()).collect()
            };
            api::EditSegmentKeysRequest {
                add_hashes: part(&self.add),
                remove_hashes: part(&self.remove),
                salt: self.salt.clone().into(),
                expected: self.count,
                ..api::EditSegmentKeysRequest::default()
            }
        });
        let stored = self.owner.send(self.base, requests, progress).await?;
        Ok(stored.keys)
    }
}

/// The stored keys that the flags of a client use.
#[derive(Debug, Default)]
pub(crate) struct LoadedKeys(Mutex<HashMap<StoredKeys, (HashedKeys, Instant)>>);

impl LoadedKeys {
    pub(crate) fn of(client: &Client) -> Arc<Self> {
        client.shared(|_| Self::default())
    }

    fn locked(&self) -> MutexGuard<'_, HashMap<StoredKeys, (HashedKeys, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, keys: &StoredKeys) -> Option<HashedKeys> {
        self.locked().get(keys).map(|(keys, _)| keys.clone())
    }

    /// The hashes of all chunks by their sums.
    fn chunks(&self) -> HashMap<Sum, Bytes> {
        let all = self.locked();
        let chunks = all.values().flat_map(|(keys, _)| keys.chunks());
        chunks.map(|chunk| (chunk.sum, chunk.hashes.clone())).collect()
    }

    /// Adds keys. They stay until flags have been compiled with them, and then as long as these are in use.
    pub(crate) fn add(&self, keys: &HashedKeys) {
        let mut all = self.locked();
        all.retain(|_, (held, since)| held.is_shared() || since.elapsed() < UNUSED_KEPT);
        all.insert(keys.stored(), (keys.clone(), Instant::now()));
    }
}

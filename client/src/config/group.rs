//! Groups: many documents of the same target over one stream, for programs that pass documents on, such as `meridian agent`.
//!
//! ```text
//!   members --documents, revision--> round --> state, replaced as a whole --> readers
//!                                                 ^                   '--> cache of live values
//!                                                 '-- cache or another group, while no member answers
//! ```
//!
//! After each round the state has all documents of one revision. A revision never decreases, except after the cluster was restored from
//! a backup. Documents of rollouts are never written to the cache.
//!
//! A refusal is no outage. A document that the caller may not read any more ends, also in the cache. If the credential is rejected, those
//! that may contain secrets end.
//!
//! The cache never completes an application of which a member has sent other parts: together they could be a state that has never existed.
//!
//! A changed list of documents opens a new stream, which only sends what the group does not have.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use meridian_api::v1::config_service_client::ConfigServiceClient;
use meridian_flags::DOCUMENT;
use meridian_instance::ContentDigest;
use meridian_runtime::clock::unix_ms;
use meridian_runtime::task;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Streaming;
use tonic::metadata::{Ascii, MetadataValue};

use crate::config::api;
use crate::config::difference::Differences;
use crate::config::document::{Address, Instance};
use crate::config::live::cache::{CacheEntry, CacheFile};
use crate::config::live::cache_state::{self, CachedState, StateWriter};
use crate::config::live::feed::{FEEDS_MAX, REOPEN_TIME, is_rejected_credential, is_unreachable};
use crate::config::secret::{MANIFESTS, SECRETS, explain_old_version};
use crate::config::watch::{after_heartbeats, agent_trouble};
use crate::connect::{Answered, Call, Client, Heartbeat, HeartbeatGuard, MOVED};
use crate::error::{Error, Kind, Result};
use crate::relay::AGENT_CREDENTIAL;
use crate::restart;
use crate::retry::EndedStreams;

const OPERATION: &str = "config watch";
/// In place of a name, for the file with the own state of a group.
const OWN_STATE: &str = "$group";
/// How long to wait for a member before the cache is read.
const CACHE_PATIENCE: Duration = Duration::from_secs(1);
/// Documents that are added within this time need one new stream.
const GATHER_TIME: Duration = Duration::from_millis(10);
/// How long a write to the cache waits for the id of the cluster.
const CLUSTER_WAIT: Duration = Duration::from_secs(2);

/// The target of a group, and the program for which it follows documents.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupTarget {
    /// The environment; empty means none.
    pub environment: String,
    /// The region; empty means none.
    pub region: String,
    /// The labels of the instance.
    pub labels: std::collections::BTreeMap<String, String>,
    /// The name of the instance that reports what it uses; empty if there is none.
    pub instance: String,
    /// A number that differs after each start of the instance. With it, the instance takes part in rollouts. Zero: it does not.
    pub process: u64,
}

/// Where a document comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentSource {
    /// A member has sent it.
    Member,
    /// The cache on disk: no member has answered yet.
    Disk,
}

/// A document of a group.
#[derive(Clone, Debug)]
pub struct GroupedDocument {
    /// The document, or the reason why there is none.
    pub event: Arc<api::WatchDocumentsResponse>,
    /// A document of a rollout to check and to keep ready.
    pub prepared: Option<Arc<api::WatchDocumentsResponse>>,
    /// Where it comes from.
    pub source: DocumentSource,
    /// The number of the round that has changed it.
    pub round: u64,
    /// When a member had it last, for documents from the disk.
    pub written: Option<SystemTime>,
}

/// The documents of a group, by `APPLICATION/DOCUMENT`.
#[derive(Clone, Debug, Default)]
pub struct GroupState {
    /// Documents that are not here were not received yet.
    pub documents: HashMap<Arc<str>, GroupedDocument>,
    /// Increases with each round that changes something.
    pub round: u64,
    /// The epoch of the cluster, which is higher after a restore.
    pub epoch: u64,
    /// Increases when the client uses another cluster.
    pub generation: u64,
    /// All documents from members are those of this revision.
    pub read_revision: i64,
    /// How often the cluster has gone back to an older state.
    pub restores: u32,
    /// The number of streams that have worked.
    pub streams: u64,
    /// Why the documents cannot be followed. `None` while they are, and while a stream that has just ended is opened again.
    pub trouble: Option<Error>,
    /// Since when the documents may be old; `None` while a stream follows their changes.
    pub lost_at: Option<Instant>,
    /// The last problem with the cache.
    pub cache_trouble: Option<String>,
}

impl GroupState {
    /// Whether the committed documents that both states have are the same.
    fn agrees_with(&self, other: &Self) -> bool {
        fn committed(document: &GroupedDocument) -> Option<&Option<Bytes>> {
            let state = document.event.state.as_ref().filter(|_| !document.event.denied)?;
            state.rollout.is_none().then_some(&state.body)
        }

        self.documents.iter().all(|(name, own)| {
            let both = committed(own).zip(other.documents.get(name).and_then(committed));
            both.is_none_or(|(own, other)| own == other)
        })
    }
}

/// The application to which a document, secret or manifest of a group belongs.
fn application_of(name: &str) -> &str {
    let mut parts = name.split('/');
    parts.find(|part| ![SECRETS, MANIFESTS].contains(part)).unwrap_or_default()
}

/// The options of [`Client::config_group_with`].
#[derive(Clone, Debug, Default)]
#[must_use = "pass the options to `config_group_with`"]
pub struct GroupOptions {
    cache: Option<PathBuf>,
    has_own_state: bool,
    withholds_flags: bool,
    fallbacks: Vec<watch::Receiver<Arc<GroupState>>>,
}

impl GroupOptions {
    /// Sets the folder of the cache: see [`Client::config_group`].
    pub fn cache(mut self, folder: Option<PathBuf>) -> Self {
        self.cache = folder;
        self
    }

    /// Caches the state of the group with the names of its documents, in a file that other programs leave alone. A folder has one
    /// such file for each target.
    #[doc(hidden)]
    pub fn with_own_state(mut self) -> Self {
        self.has_own_state = true;
        self
    }

    /// Definitions of flags arrive also if the caller may not read all their secrets. They then name the affected flags as `withheld`.
    pub fn withholding_flags(mut self) -> Self {
        self.withholds_flags = true;
        self
    }

    /// Takes the documents that no member sends in time from another group. It must have the same target, but no process.
    /// A group can have several, for different kinds of documents.
    pub fn fallback(mut self, other: &DocumentGroup) -> Self {
        self.fallbacks.push(other.subscribe());
        self
    }
}

/// Many documents of the same target. Dropping it ends its stream.
#[derive(Debug)]
pub struct DocumentGroup {
    shared: Arc<Shared>,
    _stop: DropGuard,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    target: GroupTarget,
    options: GroupOptions,
    /// Whether its reader is a feed of live values, which reports restores of the cluster.
    has_reporting_reader: bool,
    differences: Differences,
    wanted: watch::Sender<BTreeSet<Arc<str>>>,
    state: watch::Sender<Arc<GroupState>>,
    /// That of the last stream that has sent a round.
    heartbeat: Mutex<Option<Heartbeat>>,
    /// Documents that wait to be written to the cache. `None` while no task writes them.
    writes: Mutex<Option<HashMap<Arc<str>, Arc<api::WatchDocumentsResponse>>>>,
    states: Mutex<StateWriter>,
}

impl Client {
    /// Follows many documents of the same target over one stream. `cache` is the folder of [`Configuration::cache`]: its files are
    /// those of live values.
    ///
    /// [`Configuration::cache`]: crate::config::Configuration::cache
    pub fn config_group(&self, target: GroupTarget, cache: Option<PathBuf>) -> DocumentGroup {
        self.config_group_with(target, GroupOptions::default().cache(cache))
    }

    /// Like [`Client::config_group`], with further options.
    pub fn config_group_with(&self, target: GroupTarget, options: GroupOptions) -> DocumentGroup {
        self.open_group(target, options, false)
    }

    /// A group for live values, which have their own cache and report restores themselves.
    pub(super) fn group_of_live_values(&self, target: GroupTarget) -> DocumentGroup {
        self.open_group(target, GroupOptions::default(), true)
    }

    fn open_group(
        &self,
        target: GroupTarget,
        options: GroupOptions,
        has_reporting_reader: bool,
    ) -> DocumentGroup {
        let shared = Arc::new(Shared {
            client: self.allowing_stale(),
            target,
            options,
            has_reporting_reader,
            differences: Differences::new(has_reporting_reader),
            wanted: watch::Sender::default(),
            state: watch::Sender::default(),
            heartbeat: Mutex::default(),
            writes: Mutex::default(),
            states: Mutex::default(),
        });
        let stop = CancellationToken::new();
        let followed = Arc::clone(&shared);
        let following = restart::after_panics("documents", move || follow(Arc::clone(&followed)));
        for task in [
            Box::pin(following) as futures::future::BoxFuture<'static, ()>,
            Box::pin(restore(Arc::clone(&shared))),
            Box::pin(use_fallback(Arc::clone(&shared))),
        ] {
            let stop = stop.clone();
            task::spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = task => {}
                }
            });
        }
        DocumentGroup { shared, _stop: stop.drop_guard() }
    }
}

impl DocumentGroup {
    /// Adds documents, as `APPLICATION/DOCUMENT`. Fails if there would be too many.
    pub fn add(&self, names: impl IntoIterator<Item = Arc<str>>) -> Result<()> {
        let mut result = Ok(());
        self.shared.wanted.send_if_modified(|wanted| {
            let before = wanted.len();
            for name in names {
                if !wanted.contains(&name) {
                    if wanted.len() >= FEEDS_MAX {
                        let text = format!("a group has at most {FEEDS_MAX} documents");
                        result = Err(Error::misuse(OPERATION, text));
                        break;
                    }
                    wanted.insert(name);
                }
            }
            wanted.len() > before
        });
        result
    }

    /// Removes all documents for which the function returns false.
    pub fn retain(&self, mut is_wanted: impl FnMut(&str) -> bool) {
        let is_changed = self.shared.wanted.send_if_modified(|wanted| {
            let before = wanted.len();
            wanted.retain(|name| is_wanted(name));
            wanted.len() < before
        });
        if is_changed {
            let wanted = self.shared.wanted.borrow().clone();
            self.shared.change(|state| state.documents.retain(|name, _| wanted.contains(name)));
        }
    }

    /// The documents that an earlier group has left in its [own state](GroupOptions::with_own_state). Blocks.
    #[doc(hidden)]
    pub fn cached_names(&self) -> Vec<String> {
        self.shared.read_own_state().into_keys().collect()
    }

    /// Whether it follows a document, given as `APPLICATION/DOCUMENT`.
    pub fn follows(&self, name: &str) -> bool {
        self.shared.wanted.borrow().contains(name)
    }

    /// The number of documents that it follows.
    pub fn len(&self) -> usize {
        self.shared.wanted.borrow().len()
    }

    /// Whether it follows no documents.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The current state. Never waits.
    pub fn state(&self) -> Arc<GroupState> {
        Arc::clone(&self.shared.state.borrow())
    }

    /// The heartbeat of the stream that has sent the state.
    pub(super) fn heartbeat(&self) -> Option<Heartbeat> {
        self.shared.heartbeat.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Notifies about new states.
    pub fn subscribe(&self) -> watch::Receiver<Arc<GroupState>> {
        self.shared.state.subscribe()
    }

    /// Waits until all documents that are waiting for the cache are written.
    pub async fn kept(&self) {
        while self.shared.writes.lock().unwrap_or_else(PoisonError::into_inner).is_some() {
            tokio::time::sleep(GATHER_TIME).await;
        }
    }
}

/// A stream that has sent its first round.
struct NewStream {
    generation: u64,
    /// Whether the cluster went back to an older state before it.
    is_restored: bool,
    /// When its member was current last, if that is cut off.
    current_at: Option<Instant>,
}

impl Shared {
    fn change(&self, change: impl FnOnce(&mut GroupState)) {
        self.state.send_modify(|state| change(Arc::make_mut(state)));
    }

    fn address(&self, name: &str) -> Address {
        let (application, document) = name.split_once('/').unwrap_or((name, ""));
        // A secret is the same for all targets.
        let target = Some(&self.target).filter(|_| application != SECRETS);
        let GroupTarget { environment, region, labels, .. } = target.cloned().unwrap_or_default();
        let instance = Instance { environment, region, labels, ..Instance::default() };
        Address { application: application.into(), document: document.into(), instance }
    }

    fn cache_file(&self, name: &str) -> Option<CacheFile> {
        Some(CacheFile::of(self.options.cache.as_ref()?, &self.client, &self.address(name)))
    }

    fn own_file(&self) -> Option<CacheFile> {
        self.cache_file(OWN_STATE).filter(|_| self.options.has_own_state)
    }

    /// Blocks.
    fn read_own_state(&self) -> CachedState {
        self.own_file().as_ref().and_then(cache_state::read).unwrap_or_default()
    }

    /// The documents to which the first differences of a new stream apply.
    fn bases(&self) -> HashMap<Arc<str>, Bytes> {
        let state = self.state.borrow();
        let each = state.documents.iter().filter_map(|(name, known)| {
            Some((Arc::clone(name), known.event.state.as_ref()?.body.clone()?))
        });
        each.collect()
    }

    /// Opens a stream for these documents.
    async fn open(
        &self,
        wanted: &BTreeSet<Arc<str>>,
        ended: &EndedStreams,
    ) -> Result<Answered<Streaming<api::WatchDocumentsResponse>>> {
        let state = Arc::clone(&self.state.borrow());
        let documents = wanted.iter().map(|name| {
            let (application, document) = name.split_once('/').unwrap_or((name, ""));
            let known = state.documents.get(name);
            // A document of a rollout, or from the disk, is sent again.
            let known = known.filter(|known| {
                let state = known.event.state.as_ref();
                let is_committed = state.is_some_and(|state| state.rollout.is_none());
                known.source == DocumentSource::Member && is_committed && known.prepared.is_none()
            });
            api::FollowedDocument {
                application: application.into(),
                document: document.into(),
                known: known.map(|known| known.event.id.clone()).unwrap_or_default(),
            }
        });
        let request = api::WatchDocumentsRequest {
            target: Some(self.address("").target()),
            documents: documents.collect(),
        };
        let GroupTarget { instance, process, .. } = &self.target;
        let instance: Option<MetadataValue<Ascii>> =
            Some(instance).filter(|name| !name.is_empty()).and_then(|name| name.parse().ok());
        // Live values follow the document `flags` in a group only to evaluate it.
        let is_flags = |name: &Arc<str>| name.split_once('/').is_some_and(|(_, it)| it == DOCUMENT);
        let withholds_flags = self.options.withholds_flags
            || self.has_reporting_reader && wanted.iter().any(is_flags);
        let send = |channel, mut request: tonic::Request<api::WatchDocumentsRequest>| {
            let metadata = request.metadata_mut();
            self.differences.request(metadata);
            self.client.request_heartbeats(metadata);
            metadata.insert("hasleader", MetadataValue::from_static("true"));
            if withholds_flags {
                metadata.insert("meridian-masks", MetadataValue::from_static("flags"));
            }
            if let Some(instance) = &instance {
                metadata.insert("meridian-instance", instance.clone());
                if *process != 0 {
                    metadata.insert("meridian-process", MetadataValue::from(*process));
                }
            }
            async move {
                let service = ConfigServiceClient::new(channel);
                service.max_decoding_message_size(usize::MAX).watch_documents(request).await
            }
        };
        let opened =
            self.client.call_with(Call::stream(OPERATION).after(ended), request, send).await;
        opened.map_err(explain_old_version)
    }

    /// Copies the documents that only a fallback has, unless that is at another state. Returns whether the group has all of them now.
    fn copy_from_fallback(&self, names: &BTreeSet<Arc<str>>) -> bool {
        let mut others: Vec<_> =
            self.options.fallbacks.iter().map(|it| it.borrow().clone()).collect();
        others.retain(|other| self.state.borrow().agrees_with(other));
        let missing: Vec<&Arc<str>> = {
            let state = self.state.borrow();
            names.iter().filter(|name| !state.documents.contains_key(*name)).collect()
        };
        let found = missing
            .iter()
            .filter_map(|name| others.iter().find_map(|it| it.documents.get_key_value(*name)));
        let found: Vec<_> = found.collect();
        let is_complete = found.len() == missing.len();
        if !found.is_empty() {
            self.change(|state| {
                state.round += 1;
                for (name, document) in found {
                    let document = GroupedDocument { round: state.round, ..document.clone() };
                    // A member may have answered meanwhile.
                    state.documents.entry(Arc::clone(name)).or_insert(document);
                }
            });
        }
        is_complete
    }

    /// Applies the documents of a round. `trouble`: why they may be old. `new_stream`: set for the first round of a stream. Readers must
    /// see a restore together with its documents: they would ignore older ones that come later.
    fn apply(
        self: &Arc<Self>,
        events: Vec<api::WatchDocumentsResponse>,
        read_revision: i64,
        trouble: Option<Error>,
        new_stream: Option<NewStream>,
    ) {
        let wanted = self.wanted.borrow().clone();
        let mut written = vec![];
        self.change(|state| {
            if let Some(stream) = new_stream {
                state.lost_at = stream.current_at;
                state.streams += 1;
                state.generation = stream.generation;
                state.restores += u32::from(stream.is_restored);
            }
            (state.epoch, state.read_revision) = (self.client.epoch(), read_revision);
            state.lost_at = trouble.is_some().then(|| state.lost_at.unwrap_or_else(Instant::now));
            state.trouble = trouble;
            state.round += 1;
            for event in events {
                let name: Arc<str> = format!("{}/{}", event.application, event.document).into();
                let Some(name) = wanted.get(&name) else {
                    continue;
                };
                let event = Arc::new(event);
                let document = event.state.as_ref();
                let rollout = document.and_then(|document| document.rollout.as_ref());
                if rollout.is_some_and(|rollout| rollout.prepare) {
                    if let Some(known) = state.documents.get_mut(name) {
                        (known.prepared, known.round) = (Some(event), state.round);
                    }
                    continue;
                }
                let has_body = document.is_some_and(|document| document.body.is_some());
                let is_deleted = document.is_some_and(|it| super::is_deleted(&it.problem));
                if rollout.is_none() && (has_body || is_deleted) || event.denied {
                    written.push((Arc::clone(name), Arc::clone(&event)));
                }
                let document = GroupedDocument {
                    event,
                    prepared: None,
                    source: DocumentSource::Member,
                    round: state.round,
                    written: None,
                };
                state.documents.insert(Arc::clone(name), document);
            }
        });
        self.write(written);
    }

    /// Notes why a stream has ended. If it has worked, this only matters if the next one does not work soon: proxies and expired tokens
    /// end streams after some time.
    fn lose(self: &Arc<Self>, error: Error, pause: Duration) {
        let now = Instant::now();
        let has_worked = {
            let state = self.state.borrow();
            state.streams > 0 && state.lost_at.is_none() && error.is_retryable()
        };
        let trouble = Some(error.clone()).filter(|_| !has_worked);
        self.change(|state| {
            state.lost_at.get_or_insert(now);
            state.trouble = trouble.or(state.trouble.take());
        });
        if has_worked {
            let shared = Arc::downgrade(self);
            task::spawn(async move {
                tokio::time::sleep(pause + REOPEN_TIME).await;
                let shared = shared.upgrade();
                let shared = shared.filter(|shared| shared.state.borrow().lost_at == Some(now));
                if let Some(shared) = shared {
                    shared.change(|state| {
                        state.trouble.get_or_insert(error);
                    });
                }
            });
        }
    }

    /// Writes documents to the cache in the background. Only the latest content of each document waits.
    fn write(self: &Arc<Self>, documents: Vec<(Arc<str>, Arc<api::WatchDocumentsResponse>)>) {
        if self.options.cache.is_none() || documents.is_empty() {
            return;
        }
        {
            let mut writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
            let is_running = writes.is_some();
            writes.get_or_insert_default().extend(documents);
            if is_running {
                return;
            }
        }
        let shared = Arc::clone(self);
        task::spawn(async move {
            loop {
                let waiting = {
                    let mut writes = shared.writes.lock().unwrap_or_else(PoisonError::into_inner);
                    let waiting = writes.as_mut().map(std::mem::take).unwrap_or_default();
                    if waiting.is_empty() {
                        *writes = None;
                        return;
                    }
                    waiting
                };
                let cluster = shared.client.cluster_id(CLUSTER_WAIT).await.unwrap_or(0);
                let writer = Arc::clone(&shared);
                let written = task::spawn_blocking(move || {
                    let each =
                        waiting.iter().map(|(name, event)| writer.write_file(name, event, cluster));
                    // First, so that after a crash no file is newer than the state.
                    let problem = writer.write_state(cluster).err();
                    each.fold(problem, |problem, written| written.err().or(problem))
                });
                let problem = written.await.unwrap_or(None);
                if shared.state.borrow().cache_trouble != problem {
                    if let Some(reason) = &problem {
                        tracing::warn!(%reason, "cannot write documents to the cache");
                    }
                    shared.change(|state| state.cache_trouble = problem);
                }
            }
        });
    }

    /// Writes the committed documents of the last round together. Blocks.
    fn write_state(&self, cluster: u64) -> Result<(), String> {
        let current = Arc::clone(&self.state.borrow());
        let own = self.own_file();
        let committed = current.documents.iter().filter_map(|(name, known)| {
            let found = known.event.state.as_ref().filter(|found| found.rollout.is_none())?;
            let body = found.body.clone().filter(|_| known.source == DocumentSource::Member)?;
            let entry = CacheEntry::new(body, found.revision, current.read_revision);
            let key = match own {
                Some(_) => name.to_string(),
                None => self.cache_file(name)?.state_key().of(&entry),
            };
            Some((key, CacheEntry { binary: found.binary.clone().into(), ..entry }))
        });
        let state: CachedState = committed.collect();

        match (own, self.cache_file("")) {
            // The member is cut off, and the file has a newer state.
            (Some(_), _)
                if current.documents.values().any(|it| it.source == DocumentSource::Disk) =>
            {
                Ok(())
            }
            (Some(file), _) if state.is_empty() => file.remove_file(),
            (Some(file), _) => cache_state::write(&file, &state, cluster),
            (None, Some(beside)) => self
                .states
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .write(&beside, state, cluster),
            (None, None) => Ok(()),
        }
    }

    /// Reads documents from the cache. Each application has one source: a member, or else the own
    /// state, or else the files of other programs and versions. Blocks.
    fn read_cached(&self, mut names: Vec<Arc<str>>) -> Vec<ReadFile> {
        let current = Arc::clone(&self.state.borrow());
        let sent = current.documents.iter().filter(|(_, it)| it.source == DocumentSource::Member);
        let sent: BTreeSet<_> = sent.map(|(name, _)| application_of(name)).collect();
        names.retain(|name| !sent.contains(application_of(name)));

        let own = self.read_own_state();
        let kept: BTreeSet<_> = own.keys().map(|name| application_of(name)).collect();
        let (of_own, others): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|name| kept.contains(application_of(name)));
        let of_own = of_own.into_iter().map(|name| (Some(Ok(own.get(&*name).cloned())), name));
        of_own.chain(self.read_shared(others)).collect()
    }

    fn read_file(&self, name: &str) -> Option<Result<Option<CacheEntry>, String>> {
        match (self.cache_file(name)?.read(), name.split_once('/')) {
            // Agents up to 0.4 have kept single reads of a secret apart.
            (Ok(None), Some((SECRETS, secret))) => {
                let cache = self.client.private_cache(self.options.cache.as_ref()?);
                let read = cache.file(&PrivateCache::name_of_secret(secret)).read();
                Some(read.map(|entry| entry.filter(|entry| !entry.body.is_empty())))
            }
            (read, _) => Some(read),
        }
    }

    /// Reads documents from the files that programs share, with the contents that fit each other
    /// and those that were read before. These stay as they are, because programs have them. Blocks.
    fn read_shared(&self, names: Vec<Arc<str>>) -> Vec<ReadFile> {
        let mut read: Vec<ReadFile> =
            names.into_iter().map(|name| (self.read_file(&name), name)).collect();
        let current = Arc::clone(&self.state.borrow());
        let key = |name: &Arc<str>| self.cache_file(name).map(|file| file.state_key());

        let earlier = current.documents.iter().filter(|(_, it)| it.source == DocumentSource::Disk);
        let found = read.iter().filter(|(entry, _)| matches!(entry, Some(Ok(Some(_)))));
        let names = earlier.map(|(name, _)| name).chain(found.map(|(_, name)| name));
        let keys: Vec<_> = names.filter_map(key).collect();
        let state = self.cache_file("").and_then(|file| cache_state::best_for(&file, &keys));
        let state = state.unwrap_or_default();

        for (entry, name) in &mut read {
            if let Some(Ok(Some(entry))) = entry
                && let Some(fitting) = key(name).and_then(|key| key.find(&state))
                && fitting.body != entry.body
            {
                *entry = CacheEntry { written_ms: entry.written_ms, ..fitting.clone() };
            }
        }
        read
    }

    fn write_file(
        &self,
        name: &str,
        event: &api::WatchDocumentsResponse,
        cluster: u64,
    ) -> Result<(), String> {
        let Some((file, state)) = self.cache_file(name).zip(event.state.as_ref()) else {
            return Ok(());
        };
        if event.denied || state.body.is_none() {
            if event.application == SECRETS
                && let Some(folder) = &self.options.cache
            {
                self.client.private_cache(folder).remove_secret(&event.document)?;
            }
            return file.remove();
        }
        file.write(&CacheEntry {
            cluster,
            revision: state.revision,
            read_revision: state.read_revision,
            written_ms: unix_ms(),
            body: state.body.clone().unwrap_or_default(),
            binary: state.binary.clone().into(),
        })
    }
}

/// Follows the documents until the group is dropped.
async fn follow(shared: Arc<Shared>) {
    let mut wanted = shared.wanted.subscribe();
    let (mut ended_streams, mut generation) = (EndedStreams::default(), None);
    loop {
        let names = wanted.borrow_and_update().clone();
        if names.is_empty() {
            if wanted.changed().await.is_err() {
                return;
            }
            tokio::time::sleep(GATHER_TIME).await;
            continue;
        }
        let ended = tokio::select! {
            ended = follow_stream(&shared, &names, &mut generation, &mut ended_streams) => ended,
            changed = wanted.changed() => {
                if changed.is_err() {
                    return;
                }
                tokio::time::sleep(GATHER_TIME).await;
                continue;
            }
        };
        ended_streams.note_end();
        let pause = ended_streams
            .pause(&shared.client.inner().options.retry, !is_unreachable(&ended))
            + crate::retry::requested_pause(ended.status());
        if *ended.kind() == Kind::Denied {
            deny(&shared, &names, &ended);
        }
        shared.lose(ended, pause);
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = wanted.changed() => {}
        }
    }
}

/// A member rejects a stream if the caller may read none of its documents.
fn deny(shared: &Arc<Shared>, names: &BTreeSet<Arc<str>>, error: &Error) {
    let events = names.iter().map(|name| {
        let (application, document) = name.split_once('/').unwrap_or((name, ""));
        let problem = error.code().unwrap_or("PERMISSION_DENIED").to_owned();
        api::WatchDocumentsResponse {
            application: application.into(),
            document: document.into(),
            state: Some(api::WatchConfigResponse { problem, ..Default::default() }),
            message: error.message().to_owned(),
            denied: true,
            ..Default::default()
        }
    });
    let read_revision = shared.state.borrow().read_revision;
    let is_known = |event: &api::WatchDocumentsResponse| {
        let name = format!("{}/{}", event.application, event.document);
        let state = shared.state.borrow();
        state.documents.get(&*name).is_some_and(|known| known.event.denied)
    };
    let events: Vec<_> = events.filter(|event| !is_known(event)).collect();
    if !events.is_empty() {
        shared.apply(events, read_revision, None, None);
    }
}

/// Ends the documents that are not known to be without secrets.
fn end_secrets(shared: &Arc<Shared>, names: &BTreeSet<Arc<str>>, error: &Error) {
    shared.copy_from_fallback(names);
    let state = Arc::clone(&shared.state.borrow());
    let has_secrets =
        |event: &api::WatchDocumentsResponse| event.state.as_ref().is_some_and(|it| it.has_secrets);
    let may_have_secrets = |name: &&Arc<str>| {
        state.documents.get(*name).is_none_or(|known| {
            known.source == DocumentSource::Disk
                || has_secrets(&known.event)
                || known.prepared.as_deref().is_some_and(has_secrets)
        })
    };
    // For the programs that get the documents, whose own credential is not the reason.
    let error = error.clone().with_code(Some(AGENT_CREDENTIAL.into()));
    deny(shared, &names.iter().filter(may_have_secrets).cloned().collect(), &error);
}

/// Follows documents until the stream ends, and returns the reason.
async fn follow_stream(
    shared: &Arc<Shared>,
    names: &BTreeSet<Arc<str>>,
    generation: &mut Option<u64>,
    ended_streams: &mut EndedStreams,
) -> Error {
    let mut bases = shared.bases();
    let mut stream = match shared.open(names, ended_streams).await {
        Ok(opened) => opened,
        Err(error) => {
            // Not the end of a stream: there, the next one may have a new token. Live values keep what their program has.
            // An agent hands secrets on, so it also obeys a proxy that checks its token.
            let is_rejected =
                *error.kind() == Kind::Unauthenticated || is_rejected_credential(&error);
            if is_rejected && !shared.has_reporting_reader {
                end_secrets(shared, names, &error);
            }
            return error;
        }
    };
    let opened = stream.generation;
    let is_restored = generation.replace(opened).is_some_and(|before| before != opened);
    let (mut round, mut is_first) = (vec![], true);
    let opened_at = Instant::now();
    let age = stream.staleness.filter(|_| stream.is_stale);
    let current_at = age.and_then(|age| opened_at.checked_sub(age));

    loop {
        let mut event = match next_event(&shared.client, &mut stream, opened_at).await {
            Ok(event) => event,
            Err(error) => return error,
        };
        if let Some(state) = &mut event.state {
            let name = format!("{}/{}", event.application, event.document);
            let Some(name) = names.get(&*name) else { continue };
            let base = bases.entry(Arc::clone(name)).or_default();
            if let Err(status) = shared.differences.decode(state, base) {
                return Error::of_stream(OPERATION, status, None);
            }
            round.push(event);
            continue;
        }
        let before = shared.state.borrow().read_revision;
        let has_older = event.read_revision < before;
        // An agent that reaches no member has a message.
        let is_old_copy = has_older && !event.message.is_empty() && !is_restored;
        let trouble = trouble_of(&event, is_old_copy);
        let is_older = has_older && !is_old_copy;
        if is_older {
            if !is_first {
                let text = format!(
                    "the member is at revision {}, behind revision {before} of an earlier response",
                    event.read_revision
                );
                return Error::of(Kind::Unavailable, OPERATION, text);
            }
            if !shared.has_reporting_reader {
                tracing::warn!(
                    read_revision = event.read_revision,
                    is_restored,
                    "the cluster was restored or recovered; documents follow it"
                );
            }
        }
        ended_streams.note_answer();
        let new_stream = std::mem::take(&mut is_first).then_some(NewStream {
            generation: opened,
            is_restored: is_restored || is_older,
            current_at,
        });
        let mut events = std::mem::take(&mut round);
        if stream.is_stale && shared.options.cache.is_some() {
            prefer_newer_cache(shared, &mut events, event.read_revision).await;
        }
        if is_old_copy {
            drop_known(shared, &mut events);
        }
        *shared.heartbeat.lock().unwrap_or_else(PoisonError::into_inner) =
            stream.heartbeat.as_ref().map(HeartbeatGuard::heartbeat);
        let read_revision = if is_old_copy { before } else { event.read_revision };
        shared.apply(events, read_revision, trouble, new_stream);
    }
}

/// For an agent that has started without members, from its cache: what the group has is newer.
fn drop_known(shared: &Shared, events: &mut Vec<api::WatchDocumentsResponse>) {
    let state = shared.state.borrow();
    events.retain(|event| {
        let name = format!("{}/{}", event.application, event.document);
        !state.documents.contains_key(&*name)
    });
}

/// Uses cached documents in place of the older events of a member that is cut off.
async fn prefer_newer_cache(
    shared: &Arc<Shared>,
    events: &mut Vec<api::WatchDocumentsResponse>,
    read_revision: i64,
) {
    fn name_of(event: &api::WatchDocumentsResponse) -> Arc<str> {
        format!("{}/{}", event.application, event.document).into()
    }

    let names: Vec<_> = events.iter().filter(|event| !event.denied).map(name_of).collect();
    let (reader, cluster) = (Arc::clone(shared), shared.client.cluster());
    let read = task::spawn_blocking(move || {
        let read_newer = |name: Arc<str>| -> Option<ReadFile> {
            let entry = reader.cache_file(&name)?.read().ok()??;
            let is_own = cluster.is_none_or(|(_, id)| [0, id].contains(&entry.cluster));
            (is_own && entry.read_revision > read_revision).then_some((Some(Ok(Some(entry))), name))
        };
        names.into_iter().filter_map(read_newer).collect::<Vec<_>>()
    });
    let newer = read.await.unwrap_or_default();

    let kept: BTreeSet<_> = newer.iter().map(|(_, name)| Arc::clone(name)).collect();
    events.retain(|event| !kept.contains(&name_of(event)));
    restore_read(shared, newer);
}

/// Returns the next event, or the reason why the stream ends.
async fn next_event(
    client: &Client,
    stream: &mut Answered<Streaming<api::WatchDocumentsResponse>>,
    opened_at: Instant,
) -> Result<api::WatchDocumentsResponse> {
    let ended = |text: &str| Error::of(Kind::Unavailable, OPERATION, text);
    let replaced = client.pool().epoch.changed_since(stream.generation);
    let message = tokio::select! {
        message = after_heartbeats(&mut stream.message) => message,
        () = client.pool().outranked(&stream.member, opened_at) => return Err(ended(MOVED)),
        () = replaced => return Err(ended("the cluster was restored or recovered")),
    };

    match message {
        Ok(event) => event.ok_or_else(|| ended("the member ended the watch")),
        Err(status) => {
            stream.member.note_end_of_stream(&status);
            Err(Error::of_stream(OPERATION, status, None))
        }
    }
}

/// Why the documents up to a revision may be old. An agent sends the code of the reason in place of an id.
fn trouble_of(revision: &api::WatchDocumentsResponse, is_old_copy: bool) -> Option<Error> {
    // The group keeps its newer documents, so they do not come from the agent's cache.
    let code = if is_old_copy { "" } else { revision.id.as_str() };
    (!revision.message.is_empty()).then(|| agent_trouble(code, &revision.message))
}

/// Takes documents from the fallback that no member has sent in time.
async fn use_fallback(shared: Arc<Shared>) {
    let mut others = shared.options.fallbacks.clone();
    if others.is_empty() {
        return;
    }
    let mut wanted = shared.wanted.subscribe();
    loop {
        let names = wanted.borrow_and_update().clone();
        let each = others.iter_mut().map(|other| async {
            let is_away = other.wait_for(|state| {
                state.trouble.is_some() || state.streams == 0 && !state.documents.is_empty()
            });
            let _ = tokio::time::timeout(CACHE_PATIENCE, is_away).await;
            while !shared.copy_from_fallback(&names) && other.changed().await.is_ok() {}
            std::future::pending::<()>().await;
        });
        tokio::select! {
            _ = futures::future::join_all(each) => {}
            changed = wanted.changed() => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

/// Reads documents from the cache that no member has sent in time.
async fn restore(shared: Arc<Shared>) {
    if shared.options.cache.is_none() {
        return;
    }
    let mut wanted = shared.wanted.subscribe();
    let mut tried = BTreeSet::new();
    loop {
        let names = wanted.borrow_and_update().clone();
        tried.retain(|name| names.contains(name));
        let missing = |tried: &BTreeSet<Arc<str>>| {
            let state = shared.state.borrow();
            let each = names.iter().filter(|name| !state.documents.contains_key(*name));
            each.filter(|name| !tried.contains(*name)).cloned().collect::<Vec<_>>()
        };
        if !missing(&tried).is_empty() {
            let mut state = shared.state.subscribe();
            let lost = state.wait_for(|state| state.trouble.as_ref().is_some_and(is_unreachable));
            let _ = tokio::time::timeout(CACHE_PATIENCE, lost).await;
            let names = missing(&tried);
            tried.extend(names.iter().cloned());
            let reader = Arc::clone(&shared);
            let read = task::spawn_blocking(move || reader.read_cached(names));
            restore_read(&shared, read.await.unwrap_or_default());
        }
        if wanted.changed().await.is_err() {
            return;
        }
    }
}

type ReadFile = (Option<Result<Option<CacheEntry>, String>>, Arc<str>);

fn restore_read(shared: &Shared, read: Vec<ReadFile>) {
    let mut found = vec![];
    let mut trouble = None;
    for (entry, name) in read {
        match entry {
            Some(Ok(Some(entry))) => found.push((name, entry)),
            Some(Err(reason)) => {
                tracing::warn!(%reason, "the cached value of a document is not used");
                trouble = Some(reason);
            }
            Some(Ok(None)) | None => {}
        }
    }
    if found.is_empty() && trouble.is_none() {
        return;
    }
    shared.change(|state| {
        state.round += 1;
        state.cache_trouble = trouble.or(state.cache_trouble.take());
        for (name, entry) in found {
            let round = state.round;
            // A member may have answered meanwhile.
            state.documents.entry(name).or_insert_with_key(|name| restored(name, entry, round));
        }
    });
}

fn restored(name: &str, entry: CacheEntry, round: u64) -> GroupedDocument {
    let (application, document) = name.split_once('/').unwrap_or((name, ""));
    // A hash would allow guessing a secret.
    let has_secrets = [SECRETS, MANIFESTS].contains(&application);
    let state = api::WatchConfigResponse {
        sha256: if has_secrets {
            String::new()
        } else {
            ContentDigest::of(&entry.body).to_string()
        },
        has_secrets,
        body: Some(entry.body),
        revision: entry.revision,
        read_revision: entry.read_revision,
        binary: entry.binary.to_vec(),
        ..Default::default()
    };
    GroupedDocument {
        event: Arc::new(api::WatchDocumentsResponse {
            application: application.into(),
            document: document.into(),
            state: Some(state),
            ..Default::default()
        }),
        prepared: None,
        source: DocumentSource::Disk,
        round,
        written: Some(UNIX_EPOCH + Duration::from_millis(entry.written_ms)),
    }
}

/// Encrypted files beside those of documents, for other content that a program needs while no member is reachable.
#[derive(Clone, Debug)]
pub struct PrivateCache {
    folder: PathBuf,
    client: Client,
}

impl Client {
    /// The cache in a folder, which may also be that of documents.
    pub fn private_cache(&self, folder: impl Into<PathBuf>) -> PrivateCache {
        PrivateCache { folder: folder.into(), client: self.clone() }
    }
}

impl PrivateCache {
    fn file(&self, name: &str) -> CacheFile {
        // No application has an empty name.
        let (application, document) = (String::new(), name.to_owned());
        let address = Address { application, document, instance: Instance::default() };
        CacheFile::of(&self.folder, &self.client, &address)
    }

    /// The name for the answer to a single read of a secret.
    pub fn name_of_secret(secret: &str) -> String {
        format!("secret {secret}")
    }

    /// Removes both copies of a secret: that of a single read, and the followed one. Blocks.
    pub fn remove_secret(&self, secret: &str) -> Result<(), String> {
        self.file(&Self::name_of_secret(secret)).remove()?;
        let names = [SECRETS.into(), secret.into(), String::new()];
        CacheFile::named(&self.folder, &self.client, names).remove()
    }

    /// Reads content. `None` if there is none. Blocks.
    pub fn read(&self, name: &str) -> Result<Option<bytes::Bytes>, String> {
        Ok(self.file(name).read()?.map(|entry| entry.body))
    }

    /// Replaces content. Blocks until it is flushed to disk.
    pub fn write(&self, name: &str, content: bytes::Bytes) -> Result<(), String> {
        self.file(name).write(&CacheEntry::new(content, 0, 0))
    }
}

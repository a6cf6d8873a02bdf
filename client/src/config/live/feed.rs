//! Feeds: one watch for all live values of a document.
//!
//! ```text
//! task: watch -> response -> latest state, followers      ends when the last live value of the document is dropped
//! ```
//!
//! The feed's task calls the followers one after another, so they must be fast. A new follower receives the latest
//! state immediately. If a program follows several documents, a shared stream takes the place of the watch.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use meridian_instance::ContentDigest;
use meridian_runtime::{clock, task};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::document::Address;
use crate::config::watch::{agent_trouble, is_prepared};
use crate::config::{ConfigWatch, api, compiled_flags, masks, missing_document, segments};
use crate::connect::{Client, Heartbeat, Unreachable};
use crate::error::{Error, Kind, Result};
use crate::relay::AGENT_CREDENTIAL;
use crate::restart;

/// Maximum number of documents that a client follows at the same time. Opening another one fails.
pub const FEEDS_MAX: usize = 4_096;
/// Maximum number of live values of one document. Opening another one fails. Clones do not count.
pub const FOLLOWERS_MAX: usize = 1_024;

/// The longest wait for a synchronised switch. The clock of this host may be wrong.
const SWITCH_WAIT_MAX: Duration = Duration::from_secs(10);
/// How long to wait for the reason why there is no document.
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before the keys of segments are loaded again.
const PAUSE_BEFORE_KEYS: Duration = Duration::from_secs(5);

/// How long a stream that has ended may take to open again, after the pause, until its values count as old. Proxies end streams after
/// some time.
pub(in crate::config) const REOPEN_TIME: Duration = Duration::from_secs(1);

/// An effective document in a response. The default stands for no document.
#[derive(Clone, Debug, Default)]
pub(in crate::config) struct EffectiveDocument {
    pub(in crate::config) body: Bytes,
    /// The JSON pointers of texts that are the Base64 of a binary secret.
    pub(in crate::config) binary: Arc<[String]>,
    /// The highest revision of the layers and settings that the document was resolved from.
    pub(in crate::config) revision: i64,
    /// The tenant's revision at the time of the read.
    pub(in crate::config) read_revision: i64,
    /// Number of restores from a backup before this response. Revisions can be compared only if it is equal.
    pub(in crate::config) restores: u32,
    /// The generation of the cluster that sent the response.
    pub(in crate::config) generation: u64,
    /// Identifies the content and the versions of its secrets in reports. `None` for the program's default.
    pub(in crate::config) digest: Option<ContentDigest>,
    /// The JSON pointer of the first value that the program may not see. Such a document is never used.
    pub(in crate::config) masked: Option<String>,
    /// Whether it contains values of secrets. The cache does not record this, so its documents may.
    pub(in crate::config) may_have_secrets: bool,
    /// The change that is being rolled out, if the document contains its values before they are committed.
    pub(in crate::config) rollout: Option<Arc<str>>,
    /// When it was written to the cache, if it comes from there.
    pub(in crate::config) cached_at: Option<SystemTime>,
}

/// An event of a feed.
#[derive(Clone, Debug)]
pub(super) enum FeedEvent {
    /// The current document.
    Document(EffectiveDocument),
    /// A document to check and to keep ready, for a switch that all instances make at the same time.
    Prepared(EffectiveDocument),
    /// The document does not exist or cannot be resolved.
    Missing { why: Error, read_revision: i64, restores: u32, generation: u64 },
    /// The watch was opened again, and the document has not changed.
    Connected,
    /// The watch failed.
    Lost(Error),
}

impl FeedEvent {
    /// The number of restores before a response, and its revision. `None` for other events.
    fn read_at(&self) -> Option<(u32, i64)> {
        match self {
            Self::Document(document) => Some((document.restores, document.read_revision)),
            Self::Missing { restores, read_revision, .. } => Some((*restores, *read_revision)),
            _ => None,
        }
    }

    /// The generation of the cluster that sent a response. `None` for other events.
    fn generation(&self) -> Option<u64> {
        match self {
            Self::Document(document) => Some(document.generation),
            Self::Missing { generation, .. } => Some(*generation),
            _ => None,
        }
    }
}

/// Receives the events of a feed. All functions must be fast.
pub(super) trait Follower: Send + Sync {
    /// Processes an event. A new value that is valid waits for `show`, and notices for the program wait for `announce`.
    fn receive(&self, event: &FeedEvent);
    /// Replaces the value by the accepted one.
    fn show(&self);
    /// Allows `announce` to tell the program about the value: all that change together are replaced.
    fn set_ready(&self) {}
    /// Tells the program about the new value. Called without locks: the program may open other live values. Meanwhile another thread may
    /// publish the next event.
    fn announce(&self);
}

/// The latest state of a feed.
#[derive(Clone, Default)]
struct FeedState {
    /// The latest response.
    response: Option<FeedEvent>,
    /// The document that is kept ready.
    prepared: Option<FeedEvent>,
    /// Why the watch failed. `None` while it works.
    lost: Option<Error>,
}

/// A watch and its followers.
pub(in crate::config) struct Feed {
    source: (Client, Address),
    state: watch::Sender<FeedState>,
    followers: Mutex<Vec<Weak<dyn Follower>>>,
    unreachable: Arc<Unreachable>,
    /// Whether a shared stream has taken the place of the feed's own one.
    is_shared: watch::Sender<bool>,
    /// Whether a shared stream cannot send the document in the form that the program needs.
    needs_own_stream: AtomicBool,
    /// See [`ConfigWatch::not_before`].
    cached_revision: Arc<AtomicI64>,
    heartbeats: Mutex<Heartbeats>,
    kept_back: Mutex<KeptBack>,
    /// Notified when the feed can move to it, and when the feed ends.
    shared_stream: OnceLock<Arc<Notify>>,
    _stop: DropGuard,
}

/// A change that waits, because a shared stream will send it together with those of other documents.
#[derive(Default)]
struct KeptBack {
    until: Option<Instant>,
    /// With the reason why it may be old.
    event: Option<(FeedEvent, Option<Error>)>,
}

impl Drop for Feed {
    fn drop(&mut self) {
        if let Some(shared_stream) = self.shared_stream.get() {
            shared_stream.notify_one();
        }
    }
}

/// The heartbeats of the last streams that have sent the document.
#[derive(Default)]
struct Heartbeats {
    own: Option<Heartbeat>,
    shared: Option<Heartbeat>,
}

/// The feeds of a client.
#[derive(Default)]
pub(super) struct Feeds {
    all: Mutex<HashMap<Address, Weak<Feed>>>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Feeds {
    /// Returns the feed of a document, and creates it if necessary.
    pub(super) fn of(
        &self,
        client: &Client,
        address: &Address,
        cached_revision: i64,
    ) -> Result<Arc<Feed>> {
        let mut all = locked(&self.all);
        if let Some(feed) = all.get(address).and_then(Weak::upgrade) {
            return Ok(feed);
        }
        all.retain(|_, feed| feed.strong_count() > 0);
        if all.len() >= FEEDS_MAX {
            let text = format!("a client follows at most {FEEDS_MAX} documents");
            return Err(Error::misuse("config live", text));
        }
        let stop = CancellationToken::new();
        let feed = Arc::new(Feed {
            source: (client.allowing_stale(), address.clone()),
            state: watch::Sender::new(FeedState::default()),
            followers: Mutex::default(),
            unreachable: Unreachable::of(client),
            heartbeats: Mutex::default(),
            needs_own_stream: AtomicBool::new(false),
            cached_revision: Arc::new(AtomicI64::new(cached_revision)),
            is_shared: watch::Sender::new(false),
            kept_back: Mutex::default(),
            shared_stream: OnceLock::new(),
            _stop: stop.clone().drop_guard(),
        });
        let source = feed.source.clone();
        let (weak, is_shared) = (Arc::downgrade(&feed), feed.is_shared.subscribe());
        let task = restart::after_panics("document", move || {
            follow_while_needed(source.clone(), weak.clone(), is_shared.clone())
        });
        task::spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
        all.insert(address.clone(), Arc::downgrade(&feed));
        Ok(feed)
    }
}

impl Feed {
    /// Waits for the first response and returns it.
    pub(super) async fn first_response(&self) -> FeedEvent {
        let mut state = self.state.subscribe();
        match state.wait_for(|state| state.response.is_some()).await {
            Ok(state) => state.response.clone().unwrap_or(FeedEvent::Connected),
            Err(_) => FeedEvent::Lost(Error::lost("config live", "the client was closed")),
        }
    }

    /// Waits for an error other than unreachable members.
    pub(super) async fn permanent_error(&self) -> Error {
        let mut state = self.state.subscribe();
        let is_lasting =
            |state: &FeedState| state.lost.as_ref().is_some_and(|error| !is_unreachable(error));
        match state.wait_for(is_lasting).await {
            Ok(state) => state.lost.clone(),
            Err(_) => None,
        }
        .unwrap_or_else(|| Error::lost("config live", "the client was closed"))
    }

    /// Waits until the followers have what a member has now.
    pub(super) async fn catch_up(&self) -> Result<()> {
        let wait = async {
            // The first response of a watch includes all changes that were acknowledged before.
            let current = watch_of(&self.source).next().await?;
            if let Some(error) = source_problem_of(&current) {
                return Err(error);
            }
            let mut states = self.state.subscribe();
            let is_current = |state: &FeedState| match (&state.response, &current.body) {
                (Some(FeedEvent::Document(known)), Some(body)) if known.body == *body => true,
                (Some(FeedEvent::Missing { .. }), None) => true,
                (response, _) => {
                    let read = response.as_ref().and_then(FeedEvent::read_at);
                    read.is_some_and(|(_, revision)| revision >= current.read_revision)
                }
            };
            // The sender lives as long as the feed.
            let _ = states.wait_for(is_current).await;
            Ok(())
        };
        let timeout = self.source.0.inner().options.timeout;
        tokio::time::timeout(timeout, wait).await.unwrap_or_else(|_| {
            let text = format!("the current document has not arrived within {timeout:?}");
            Err(self.lost().unwrap_or_else(|| Error::of(Kind::TimedOut, "config live", text)))
        })
    }

    /// Accepts older data than that of the cache, because the cached value cannot be used.
    pub(super) fn ignore_cache(&self) {
        self.cached_revision.store(0, Ordering::Relaxed);
    }

    /// Returns why the watch failed, or `None` if it works.
    pub(super) fn lost(&self) -> Option<Error> {
        self.state.borrow().lost.clone()
    }

    /// Adds a follower and sends it the latest state.
    pub(super) fn add_follower(&self, follower: &Arc<impl Follower + 'static>) -> Result<()> {
        let mut followers = locked(&self.followers);
        followers.retain(|follower| follower.strong_count() > 0);
        if followers.len() >= FOLLOWERS_MAX {
            let text = format!(
                "a document has at most {FOLLOWERS_MAX} live values; clone an existing one"
            );
            return Err(Error::misuse("config live", text));
        }
        let weak = Arc::downgrade(follower);
        followers.push(weak);
        // Under the lock, so that no event is sent between the latest state and the following ones.
        let FeedState { response, prepared, lost } = self.state.borrow().clone();
        for event in [response, prepared, lost.map(FeedEvent::Lost)].iter().flatten() {
            follower.receive(event);
            follower.show();
        }
        follower.set_ready();
        drop(followers);
        follower.announce();
        Ok(())
    }

    /// Publishes an event of the feed's own stream.
    #[cfg(test)]
    pub(super) fn publish(self: &Arc<Self>, event: FeedEvent) {
        self.publish_with(event, None);
    }

    /// Publishes an event together with the reason why it may be old, so that a value that is being
    /// opened does not take it for a current one.
    fn publish_with(self: &Arc<Self>, event: FeedEvent, trouble: Option<Error>) {
        let event = Some(event).filter(|event| !self.is_kept_back(event, trouble.as_ref()));
        let followers = locked(&self.followers);
        // Under the lock, so that a shared stream does not publish a later event before.
        let event = event.filter(|event| !self.is_outdated(event));
        if self.is_shared() || event.is_none() && trouble.is_none() {
            return;
        }

        let receivers: Vec<_> = followers.iter().filter_map(Weak::upgrade).collect();
        for event in event.into_iter().chain(trouble.map(FeedEvent::Lost)) {
            for follower in &receivers {
                follower.receive(&event);
                follower.show();
                follower.set_ready();
            }
            self.keep(event);
        }
        drop(followers);
        for follower in &receivers {
            follower.announce();
        }
    }

    /// Whether a later response was published before, for example while this one was kept back.
    fn is_outdated(&self, event: &FeedEvent) -> bool {
        event.read_at().is_some_and(|read| read < self.last_read())
    }

    /// Keeps a change back while the document moves to a shared stream. Only the latest one waits.
    fn is_kept_back(self: &Arc<Self>, event: &FeedEvent, trouble: Option<&Error>) -> bool {
        let is_change = matches!(event, FeedEvent::Document(_) | FeedEvent::Missing { .. });
        if !is_change || self.state.borrow().response.is_none() {
            return false;
        }
        let mut kept_back = locked(&self.kept_back);
        let Some(until) = kept_back.until.filter(|until| *until > Instant::now()) else {
            return false;
        };
        if kept_back.event.replace((event.clone(), trouble.cloned())).is_none() {
            let feed = Arc::downgrade(self);
            task::spawn(async move {
                tokio::time::sleep_until(until).await;
                if let Some(feed) = feed.upgrade() {
                    feed.release();
                }
            });
        }
        true
    }

    /// Publishes what was kept back: no shared stream has sent it in time.
    fn release(self: &Arc<Self>) {
        let waiting = {
            let mut kept_back = locked(&self.kept_back);
            kept_back.until = None;
            kept_back.event.take()
        };
        if let Some((event, trouble)) = waiting {
            self.publish_with(event, trouble);
        }
    }

    /// Keeps the changes of the feed's own stream back, because a shared stream is about to take its place.
    pub(super) fn keep_changes_back(&self, until: Instant) {
        if !self.is_shared() && !self.is_apart() {
            locked(&self.kept_back).until = Some(until);
        }
    }

    /// Waits while a shared stream is about to take the place of the feed's own one.
    pub(super) async fn moved(&self) {
        let mut is_shared = self.is_shared.subscribe();
        let until = locked(&self.kept_back).until;
        if let Some(until) = until {
            let _ = tokio::time::timeout_at(until, is_shared.wait_for(|it| *it)).await;
        }
    }

    /// Follows the document with a stream of its own again.
    pub(super) fn follow_own_stream(self: &Arc<Self>) {
        self.leave_shared_stream();
        self.release();
    }

    /// Like `follow_own_stream`, but does not call the program: a change that was kept back waits until its time.
    pub(super) fn leave_shared_stream(&self) {
        if self.is_shared() {
            // Until the own stream answers, the document is as current as the shared one was.
            let mut heartbeats = locked(&self.heartbeats);
            heartbeats.own = heartbeats.shared.as_ref().map(Heartbeat::ended);
        }
        self.is_shared.send_replace(false);
    }

    /// Follows the document with a stream of its own, until that has sent one that a shared stream can send, too.
    pub(super) fn stay_apart(self: &Arc<Self>) {
        self.needs_own_stream.store(true, Ordering::Relaxed);
        self.follow_own_stream();
    }

    /// Whether a shared stream cannot send the document in the form that the program needs.
    pub(super) fn is_apart(&self) -> bool {
        self.needs_own_stream.load(Ordering::Relaxed)
    }

    /// Whether the document can move to a shared stream. A member must have answered, so that it accepts the name.
    pub(super) fn can_share(&self) -> bool {
        self.state.borrow().response.is_some() && !self.is_apart()
    }

    /// Whether the document has definitions of flags that the program evaluates.
    pub(super) fn has_flags(&self) -> bool {
        self.source.1.instance.evaluates_flags
    }

    /// Whether a shared stream gives the program the same as a stream of its own, if either has sent this content.
    pub(super) fn is_shareable(&self, body: &[u8], has_secrets: bool) -> bool {
        if self.has_flags() {
            return !compiled_flags::is_compiled(body);
        }
        !(has_secrets && masks::may_withhold(body))
    }

    /// Loads what the followers need to parse a document.
    pub(super) async fn load_keys(&self, body: &[u8]) -> Result<()> {
        segments::load_keys(&self.source.0, &self.source.1, body).await
    }

    /// The heartbeat of the stream that has sent the document last.
    pub(super) fn heartbeat(&self) -> Option<Heartbeat> {
        let heartbeats = locked(&self.heartbeats);
        let current = if self.is_shared() { &heartbeats.shared } else { &heartbeats.own };
        current.clone()
    }

    pub(super) fn set_shared_heartbeat(&self, heartbeat: Option<Heartbeat>) {
        locked(&self.heartbeats).shared = heartbeat;
    }

    /// Whether a shared stream has taken the place of the feed's own one.
    pub(super) fn is_shared(&self) -> bool {
        *self.is_shared.borrow()
    }

    /// Whether one shared stream sends the documents of both feeds.
    pub(super) fn shares_stream_with(&self, other: &Self) -> bool {
        let streams = self.shared_stream.get().zip(other.shared_stream.get());
        self.is_shared() && other.is_shared() && streams.is_some_and(|(a, b)| Arc::ptr_eq(a, b))
    }

    /// Notifies a shared stream when the feed can move to it and when it ends. Returns false if the feed has one already.
    pub(super) fn notify_shared_stream(&self, changed: &Arc<Notify>) -> bool {
        self.shared_stream.set(Arc::clone(changed)).is_ok()
    }

    /// The number of restores before the latest response, and its revision.
    pub(super) fn last_read(&self) -> (u32, i64) {
        self.state.borrow().response.as_ref().and_then(FeedEvent::read_at).unwrap_or_default()
    }

    /// The generation of the cluster that sent the latest response. `None` without a response.
    pub(super) fn generation(&self) -> Option<u64> {
        self.state.borrow().response.as_ref().and_then(FeedEvent::generation)
    }

    /// Whether an event says again that there is no document.
    pub(super) fn knows_missing(&self, event: &FeedEvent) -> bool {
        let FeedEvent::Missing { why, restores, .. } = event else {
            return false;
        };
        match &self.state.borrow().response {
            Some(FeedEvent::Missing { why: known, restores: before, .. }) => {
                known.code() == why.code() && before == restores
            }
            _ => false,
        }
    }

    /// Keeps the latest state for new followers.
    fn keep(&self, event: FeedEvent) {
        if !matches!(event, FeedEvent::Lost(_)) {
            self.unreachable.set(false);
        }
        let could_share = self.can_share();
        if let FeedEvent::Document(document) = &event {
            let is_shareable = self.is_shareable(&document.body, document.may_have_secrets);
            self.needs_own_stream.store(!is_shareable, Ordering::Relaxed);
        }
        self.state.send_modify(|state| match event {
            FeedEvent::Lost(error) => state.lost = Some(error),
            FeedEvent::Connected => state.lost = None,
            FeedEvent::Prepared(_) => state.prepared = Some(event),
            response => {
                *state = FeedState { response: Some(response), prepared: None, lost: None };
            }
        });
        if let Some(shared_stream) = self.shared_stream.get()
            && could_share != self.can_share()
        {
            shared_stream.notify_one();
        }
    }
}

/// Calls a function while none of these feeds publishes. They must be distinct and ordered by their
/// address in memory, which is the order of all locks.
pub(super) fn while_unchanged<R>(feeds: &[Arc<Feed>], read: impl FnOnce() -> R) -> R {
    let _locks: Vec<_> = feeds.iter().map(|feed| locked(&feed.followers)).collect();
    read()
}

/// Publishes the events of several documents that a shared stream follows. All values are replaced before the first callback
/// runs.
pub(super) fn publish_together(events: &[(Arc<Feed>, Vec<FeedEvent>)]) {
    let mut ordered: Vec<_> = events.iter().collect();
    ordered.sort_by_key(|(feed, _)| Arc::as_ptr(feed));

    // Until all are kept, so that a new follower gets either all events or the state after them.
    let locks: Vec<_> = ordered.iter().map(|(feed, _)| locked(&feed.followers)).collect();
    let mut all = vec![];
    for ((feed, events), followers) in ordered.into_iter().zip(&locks) {
        if !feed.is_shared() {
            feed.is_shared.send_replace(true);
            *locked(&feed.kept_back) = KeptBack::default();
        }
        for follower in followers.iter().filter_map(Weak::upgrade) {
            for event in events {
                follower.receive(event);
            }
            all.push(follower);
        }
    }
    for follower in &all {
        follower.show();
    }
    for follower in &all {
        follower.set_ready();
    }
    for (feed, events) in events {
        for event in events {
            feed.keep(event.clone());
        }
    }
    drop(locks);
    for follower in &all {
        follower.announce();
    }
}

/// The digest of a document. Members before 0.1.1 only send one if it has secrets.
fn digest(body: &[u8], answer: &api::WatchConfigResponse) -> ContentDigest {
    let sent = [&answer.sha256, &answer.masked_sha256].into_iter();
    let mut sent = sent.filter_map(|text| ContentDigest::parse(text).ok());
    sent.next().unwrap_or_else(|| ContentDigest::of(body))
}

/// An event that is published later, for a synchronised switch.
type Scheduled = Option<(Instant, FeedEvent)>;

/// The time until an event that is due at `unix_ms`, by the clock of this host. Members announce it only seconds before.
fn time_until(unix_ms: u64) -> Duration {
    Duration::from_millis(unix_ms.saturating_sub(clock::unix_ms())).min(SWITCH_WAIT_MAX)
}

/// The event of a response, and how long to wait before it is published. `restores` and `generation` are those of the cluster.
pub(super) fn event(
    mut answer: api::WatchConfigResponse,
    restores: u32,
    generation: u64,
) -> (FeedEvent, Duration) {
    let is_prepared = is_prepared(&answer);
    let Some(body) = answer.body.take() else {
        let why = Error::of(Kind::NotFound, "config live", missing_document(&answer.problem));
        let missing = FeedEvent::Missing {
            why: why.with_code(Some(answer.problem)),
            read_revision: answer.read_revision,
            restores,
            generation,
        };
        return (missing, Duration::ZERO);
    };
    let from_unix_ms = answer.rollout.as_ref().map(|rollout| rollout.from_unix_ms);
    // Secrets and manifests have no hash either, but all members that send them mark their masks.
    let masked = if answer.has_secrets && answer.masked_sha256.is_empty() {
        answer.masked.first().cloned()
    } else {
        masks::first(&answer.masked, &answer.sha256, &body)
    };
    let document = EffectiveDocument {
        digest: Some(digest(&body, &answer)),
        masked,
        // A copy from the disk of an agent has no checksum, and does not say it.
        may_have_secrets: answer.has_secrets || answer.sum == 0,
        body,
        binary: answer.binary.into(),
        revision: answer.revision,
        read_revision: answer.read_revision,
        restores,
        generation,
        rollout: answer.rollout.map(|rollout| rollout.change.into()),
        cached_at: None,
    };
    if is_prepared {
        return (FeedEvent::Prepared(document), Duration::ZERO);
    }
    let wait = time_until(from_unix_ms.unwrap_or_default());
    (FeedEvent::Document(document), wait)
}

/// Waits for the next response, at most until a scheduled event is due.
async fn next_response(
    watch: &mut ConfigWatch,
    scheduled: [&Scheduled; 2],
) -> Option<Result<Option<api::WatchConfigResponse>>> {
    match scheduled.into_iter().flatten().map(|(at, _)| *at).min() {
        Some(at) => tokio::time::timeout_at(at, watch.attempt_or_unchanged()).await.ok(),
        None => Some(watch.attempt_or_unchanged().await),
    }
}

/// Takes the event if it is due.
fn take_due(scheduled: &mut Scheduled) -> Option<FeedEvent> {
    scheduled.take_if(|(at, _)| *at <= Instant::now()).map(|(_, event)| event)
}

/// Loads what the followers need to parse the document of an event.
async fn load_keys((client, address): &(Client, Address), event: &FeedEvent) -> Result<()> {
    match event {
        FeedEvent::Document(document) | FeedEvent::Prepared(document) => {
            segments::load_keys(client, address, &document.body).await
        }
        _ => Ok(()),
    }
}

/// Replaces the reason why there is no document by a complete one, which names what is missing. A watch only receives its code.
async fn explain_missing((client, address): &(Client, Address), event: &mut FeedEvent) {
    let FeedEvent::Missing { why, .. } = event else {
        return;
    };
    if address.instance.is_for_secrets {
        return;
    }
    let read = client.config_get(address.get_request());
    if let Ok(Err(error)) = tokio::time::timeout(EXPLANATION_TIMEOUT, read).await
        && error.code() == why.code()
    {
        *why = match error.kind() {
            Kind::NotFound => error,
            _ => Error::of(Kind::NotFound, "config live", error.message())
                .with_code(error.code().map(str::to_owned)),
        };
    }
}

fn watch_of((client, address): &(Client, Address)) -> ConfigWatch {
    let instance = &address.instance;
    let watch = client.config_watch(address.watch_request()).always_read();
    watch.reported_by(&instance.name, !instance.is_committed_only).in_form_for(instance)
}

/// Watches a document while the feed exists and no shared stream follows it.
async fn follow_while_needed(
    source: (Client, Address),
    feed: Weak<Feed>,
    mut is_shared: watch::Receiver<bool>,
) {
    while is_shared.wait_for(|is_shared| !is_shared).await.is_ok() {
        let last = feed
            .upgrade()
            .map(|feed| (feed.last_read(), feed.generation(), Arc::clone(&feed.cached_revision)));
        let Some(((restores, read_revision), generation, cached)) = last else {
            return;
        };
        let watch = watch_of(&source).after(read_revision, restores, generation).not_before(cached);
        tokio::select! {
            () = follow(watch, &source, &feed) => return,
            _ = is_shared.wait_for(|is_shared| *is_shared) => {}
        }
    }
}

/// Watches a document while the feed exists.
async fn follow(mut watch: ConfigWatch, source: &(Client, Address), feed: &Weak<Feed>) {
    let publish_event = |event: FeedEvent, trouble: Option<Error>| match feed.upgrade() {
        Some(feed) => {
            feed.publish_with(event, trouble);
            true
        }
        None => false,
    };
    let mut scheduled: Scheduled = None;
    // The end of a stream that the followers do not know yet.
    let mut ended: Scheduled = None;
    let mut is_connected = false;
    loop {
        let mut source_problem = None;
        let next = next_response(&mut watch, [&scheduled, &ended]).await;
        if matches!(next, Some(Ok(_))) {
            (ended, is_connected) = (None, true);
            if let Some(feed) = feed.upgrade() {
                locked(&feed.heartbeats).own = watch.heartbeat();
            }
        }
        let event = match next {
            None => {
                let lost = take_due(&mut ended);
                is_connected &= lost.is_none();
                match lost.or_else(|| take_due(&mut scheduled)) {
                    Some(event) => event,
                    None => continue,
                }
            }
            Some(Ok(Some(answer))) => {
                source_problem = source_problem_of(&answer);
                let (event, wait) = event(answer, watch.restores(), watch.generation());
                // A newer document replaces the scheduled one, for example because the rollout was aborted.
                scheduled = None;
                if !wait.is_zero() {
                    scheduled = Some((Instant::now() + wait, event));
                    continue;
                }
                event
            }
            Some(Ok(None)) => watch
                .last()
                .and_then(source_problem_of)
                .map_or(FeedEvent::Connected, FeedEvent::Lost),
            Some(Err(error)) => {
                let pause = watch.pause(&error);
                let is_first = is_connected && ended.is_none() && error.is_retryable();
                let lost = FeedEvent::Lost(error);
                if is_first {
                    ended = Some((Instant::now() + pause + REOPEN_TIME, lost));
                } else {
                    (ended, is_connected) = (None, false);
                    if !publish_event(lost, None) {
                        return;
                    }
                }
                let end = Instant::now() + pause;
                let due = scheduled.as_ref().map_or(end, |(at, _)| end.min(*at));
                tokio::time::sleep_until(due).await;
                continue;
            }
        };
        let mut event = event;
        explain_missing(source, &mut event).await;
        let event = match load_keys(source, &event).await {
            Ok(()) => event,
            Err(error) => {
                scheduled = Some((Instant::now() + PAUSE_BEFORE_KEYS, event));
                FeedEvent::Lost(error)
            }
        };
        if !publish_event(event, source_problem) {
            return;
        }
    }
}

/// An agent sends a document with a problem while it reaches no member: a code, or `CODE: message`.
fn source_problem_of(answer: &api::WatchConfigResponse) -> Option<Error> {
    let is_old = answer.body.is_some() && !answer.problem.is_empty();
    let (code, message) = answer.problem.split_once(": ").unwrap_or((answer.problem.as_str(), ""));
    is_old.then(|| agent_trouble(code, message))
}

/// Whether an error means that no member was reachable. It is then not caused by the document.
pub(in crate::config) fn is_unreachable(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::Unavailable | Kind::TimedOut | Kind::Busy | Kind::Lost | Kind::Internal
    )
}

/// Whether a member has rejected the token or password of the client, or that of its agent. The
/// status 401 of a proxy has no code, and says nothing about the credential.
pub(in crate::config) fn is_rejected_credential(error: &Error) -> bool {
    matches!(
        (error.kind(), error.code()),
        (Kind::Unauthenticated, Some("INVALID_TOKEN" | "AUTH_FAILED"))
            // As in etcd, a wrong password is an invalid argument.
            | (Kind::Refused, Some("AUTH_FAILED"))
            | (Kind::Denied, Some(AGENT_CREDENTIAL))
    )
}

#[cfg(test)]
pub(super) mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use std::net::TcpListener;
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::Options;
    use crate::config::document::Instance;
    use crate::retry::Effect;

    /// A follower that notes how many values were replaced when its callback runs.
    struct Noting {
        replaced: Arc<AtomicU32>,
        at_announcement: AtomicU32,
    }

    impl Follower for Noting {
        fn receive(&self, _: &FeedEvent) {}

        fn show(&self) {
            self.replaced.fetch_add(1, Ordering::Relaxed);
        }

        fn announce(&self) {
            let replaced = self.replaced.load(Ordering::Relaxed);
            self.at_announcement.store(replaced, Ordering::Relaxed);
        }
    }

    /// A follower whose callback opens another live value.
    struct Opening {
        feed: Arc<Feed>,
        opened: OnceLock<Arc<Noting>>,
    }

    impl Follower for Opening {
        fn receive(&self, _: &FeedEvent) {}

        fn show(&self) {}

        fn announce(&self) {
            self.opened.get_or_init(|| {
                let (replaced, at_announcement) = (Arc::default(), AtomicU32::new(0));
                let follower = Arc::new(Noting { replaced, at_announcement });
                self.feed.add_follower(&follower).unwrap();
                follower
            });
        }
    }

    pub(in crate::config::live) fn document(read_revision: i64) -> FeedEvent {
        FeedEvent::Document(EffectiveDocument { read_revision, ..EffectiveDocument::default() })
    }

    /// A client whose member never answers.
    pub(in crate::config::live) fn silent_client() -> Client {
        static MEMBER: LazyLock<TcpListener> =
            LazyLock::new(|| TcpListener::bind("127.0.0.1:0").unwrap());
        let options = Options { probe_interval: None, ..Options::default() };
        Client::lazy([MEMBER.local_addr().unwrap().to_string()], options).unwrap()
    }

    pub(in crate::config::live) fn feeds(names: &[&str]) -> Vec<Arc<Feed>> {
        let client = silent_client();
        let feeds = Feeds::default();
        let address = |name: &&str| Address {
            application: "shop".into(),
            document: (*name).to_owned(),
            instance: Instance::default(),
        };
        names.iter().map(|name| feeds.of(&client, &address(name), 0).unwrap()).collect()
    }

    #[test]
    fn a_proxy_does_not_reject_a_credential() {
        let is_rejected = |message| {
            let status = tonic::Status::unauthenticated(message);
            is_rejected_credential(&Error::from_status("read", status, Effect::Read, None))
        };
        assert!(is_rejected("etcdserver: invalid auth token"));
        assert!(!is_rejected("grpc-status header missing, mapped from HTTP status code 401"));
    }

    #[tokio::test]
    async fn all_values_are_replaced_before_a_program_hears_of_the_first() {
        let replaced = Arc::<AtomicU32>::default();
        let feeds = feeds(&["limits", "prices", "texts"]);
        let followers: Vec<_> = feeds
            .iter()
            .map(|feed| {
                let replaced = Arc::clone(&replaced);
                let follower = Arc::new(Noting { replaced, at_announcement: AtomicU32::new(0) });
                feed.add_follower(&follower).unwrap();
                follower
            })
            .collect();
        let events: Vec<_> = feeds.iter().map(|feed| (feed.clone(), vec![document(7)])).collect();
        publish_together(&events);
        let seen = followers.iter().map(|one| one.at_announcement.load(Ordering::Relaxed));
        assert_eq!(seen.collect::<Vec<_>>(), [3, 3, 3]);
        // Its own stream is too late.
        feeds[0].publish(document(8));
        assert_eq!(feeds[0].last_read(), (0, 7));
        feeds[0].follow_own_stream();
        feeds[0].publish(document(8));
        assert_eq!(feeds[0].last_read(), (0, 8));
    }

    #[tokio::test]
    async fn a_callback_may_open_live_values_of_all_documents() {
        let feeds = feeds(&["limits", "prices"]);
        let opening = |feed: &Arc<Feed>| {
            Arc::new(Opening { feed: Arc::clone(feed), opened: OnceLock::new() })
        };
        let (other, same) = (opening(&feeds[1]), opening(&feeds[0]));
        feeds[0].add_follower(&other).unwrap();
        // The callbacks run when the follower is added, too.
        assert!(other.opened.get().is_some());
        feeds[0].add_follower(&same).unwrap();
        assert!(same.opened.get().is_some());
        let late = [opening(&feeds[1]), opening(&feeds[0])];
        for follower in &late {
            let follower: Arc<dyn Follower> = Arc::clone(follower) as _;
            locked(&feeds[0].followers).push(Arc::downgrade(&follower));
        }
        let events: Vec<_> = feeds.iter().map(|feed| (feed.clone(), vec![document(7)])).collect();
        publish_together(&events);
        assert!(late.iter().all(|follower| follower.opened.get().is_some()));
    }

    #[tokio::test]
    async fn an_older_response_does_not_replace_a_newer_one() {
        let feed = feeds(&["limits"]).remove(0);
        feed.publish(document(3));
        // It was kept back until now.
        feed.publish(document(2));
        assert_eq!(feed.last_read(), (0, 3));
        let restored = EffectiveDocument { read_revision: 1, restores: 1, ..Default::default() };
        feed.publish(FeedEvent::Document(restored));
        assert_eq!(feed.last_read(), (1, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn changes_wait_for_a_shared_stream_but_not_for_long() {
        let feed = feeds(&["limits"]).remove(0);
        let until = Instant::now() + Duration::from_secs(2);
        feed.keep_changes_back(until);
        feed.publish(document(1));
        assert_eq!(feed.last_read(), (0, 1), "a program waits for the first response");
        feed.publish(document(2));
        feed.publish(document(3));
        assert_eq!(feed.last_read(), (0, 1));
        tokio::time::sleep_until(until + Duration::from_millis(1)).await;
        assert_eq!(feed.last_read(), (0, 3));
    }
}

//! Opening a live value: from the cluster, from the cache on disk, or from the program's default.

use std::future::IntoFuture;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use arc_swap::ArcSwap;
use meridian_instance::ContentDigest;
use tokio::sync::Notify;

use crate::config::document::{Address, Document};
use crate::config::live::cache::{CacheEntry, CacheFile, CacheWriter};
use crate::config::live::feed::{EffectiveDocument, Feed, FeedEvent, Feeds};
use crate::config::live::notices::Notices;
use crate::config::live::report::Reports;
use crate::config::live::shared_stream::SharedStreams;
use crate::config::live::status::StatusCell;
use crate::config::live::{
    Content, Current, InvalidDocument, LastResponse, Live, Notice, NoticeFn, ParseFn, Rejected,
    Shared, State, parse_document,
};
use crate::config::{masks, segments};
use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::segment::LoadedKeys;

const OPERATION: &str = "config live";
/// How long to wait for the cluster if there is a cache or a default.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the cluster id, to check that the cached value belongs to this cluster.
const CLUSTER_WAIT: Duration = Duration::from_millis(500);

/// A live value that is not open yet. Await it to open it.
///
/// The initial value is the first of these that is available:
///
/// 1. The current document, if it can be parsed and passes the checks. If a rollout has selected this instance and its document is
///    rejected, the committed one.
/// 2. The cached value, if a cache folder is configured and the current document was rejected or no member answered in
///    time.
/// 3. The program's default, if there is one.
///
/// Otherwise opening fails. If the document does not exist, the cached value is not used. Permanent errors, such as a
/// missing permission, are always returned.
///
/// In all cases, the value follows the document from then on.
#[must_use = "nothing is opened before it is awaited"]
pub struct LiveBuilder<T> {
    document: Document,
    read: ParseFn<T>,
    fallback: Option<T>,
    notify: Option<NoticeFn>,
    patience: Option<Duration>,
    cluster: Option<u64>,
    confirms: bool,
}

impl<T: Send + Sync + 'static> LiveBuilder<T> {
    pub(crate) fn new(
        document: Document,
        read: impl Fn(&[u8]) -> Result<T, InvalidDocument> + Send + Sync + 'static,
    ) -> Self {
        Self::from_content(document, move |content| read(content.json))
    }

    pub(crate) fn from_content(
        document: Document,
        read: impl Fn(Content<'_>) -> Result<T, InvalidDocument> + Send + Sync + 'static,
    ) -> Self {
        Self {
            document,
            read: Box::new(read),
            fallback: None,
            notify: None,
            patience: None,
            cluster: None,
            confirms: false,
        }
    }

    /// Adds a check for new values. All checks must pass; they run in the given order, on a task of the runtime, so
    /// they must be fast. Their errors are logged and should not contain values of the document.
    pub fn check<E: std::fmt::Display>(
        mut self,
        check: impl Fn(&T) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        let read = self.read;
        self.read = Box::new(move |content| {
            let value = read(content)?;
            match check(&value) {
                Ok(()) => Ok(value),
                Err(error) => {
                    Err(InvalidDocument { path: String::new(), reason: error.to_string() })
                }
            }
        });
        self
    }

    /// Sets the default: the initial value if neither the document nor a cached value is available. It is not checked.
    pub fn or(mut self, value: T) -> Self {
        self.fallback = Some(value);
        self
    }

    /// Like [`LiveBuilder::or`], with the default of the type.
    pub fn or_default(self) -> Self
    where
        T: Default,
    {
        self.or(T::default())
    }

    /// Sets a callback for replaced and rejected values and for connection changes. It runs on a task of the runtime
    /// and must be fast.
    pub fn on_notice(mut self, notify: impl Fn(&Notice) + Send + Sync + 'static) -> Self {
        self.notify = Some(Box::new(notify));
        self
    }

    /// How long to wait for the cluster before the cached value or the default is used. By default 2 s; if there is
    /// neither, [`Options::timeout`](crate::Options::timeout).
    pub fn patience(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    /// Uses the cached value only if it belongs to this cluster (see
    /// [`MemberStatus::cluster_id`](crate::MemberStatus::cluster_id)). Without this, the id is compared with the one
    /// that a member reports, if a member answers.
    pub fn of_cluster(mut self, id: u64) -> Self {
        self.cluster = Some(id);
        self
    }

    /// The program calls [`Live::report_value`] when it uses a value. Until then, the cluster counts it as using the one before. For
    /// programs that need time to use a value, or can fail to do so.
    pub fn confirmed(mut self) -> Self {
        self.confirms = true;
        self
    }

    async fn open(self) -> Result<Live<T>> {
        let Document { client, address, cache } = self.document;
        let tenant = client.inner().options.tenant.clone();
        let cache_file = cache.map(|folder| CacheFile::of(&folder, tenant.as_deref(), &address));
        let feeds = client.shared(|_| Feeds::default());
        let feed = feeds.of(&client, &address)?;
        let has_alternative = cache_file.is_some() || self.fallback.is_some();
        let timeout = self.patience.unwrap_or(if has_alternative {
            RESPONSE_TIMEOUT
        } else {
            client.inner().options.timeout
        });
        let mut start = Start::default();
        // Without a value, opening would fail although nobody was asked.
        let is_cached = cache_file.as_ref().is_some_and(CacheFile::exists);
        let is_unreachable = (is_cached || self.fallback.is_some())
            && self.patience.is_none()
            && feeds.unreachable().is_known();
        let timeout = if is_unreachable { Duration::ZERO } else { timeout };
        let response = first_response(&feed, timeout).await;
        let is_away = response.as_ref().is_err_and(super::feed::is_unreachable);
        // Only a real wait counts. Otherwise each document would extend the time.
        if is_away && !is_unreachable && self.patience.is_none() {
            feeds.unreachable().set(true);
        }
        let mut value = start.read_response(response, self.fallback.is_some(), &self.read)?;
        if value.is_none() && start.rejected.is_some() && start.last_response.rollout.is_some() {
            let restores = start.last_response.restores;
            value = read_committed(&client, &address, restores, &self.read).await;
        }
        let fresh = value.is_some();
        if let (None, false, Some(cache_file)) = (&value, start.is_missing, &cache_file) {
            let wait = if is_unreachable || is_away { Duration::ZERO } else { CLUSTER_WAIT };
            let cluster = match self.cluster {
                Some(id) => Some(id),
                None => client.cluster_id(wait).await,
            };
            let cached = read_cached(&client, cache_file, cluster, &self.read).await;
            value = start.read_cache(cached);
        }
        let (value, document) = match (value, self.fallback) {
            (Some(found), _) => found,
            (None, Some(fallback)) => (fallback, EffectiveDocument::default()),
            (None, None) => return Err(start.error.unwrap_or_else(no_answer)),
        };
        let status_cell =
            Arc::new(StatusCell::new(start.state, document.revision, document.read_revision));
        status_cell.set_rollout(&document);
        let notify = self.notify.map(Arc::new);
        let writer = cache_file
            .map(|cache_file| cache_writer(cache_file, &client, &status_cell, notify.clone()));
        if let (true, Some(writer)) = (fresh, &writer) {
            writer.write_committed(&document);
        }
        let report = Reports::of(&client).add(&client, &address, &document, self.confirms);
        let shared = Arc::new(Shared {
            name: format!("{}/{}", address.application, address.document),
            current: ArcSwap::from_pointee(Current {
                value,
                revision: document.revision,
                number: 0,
            }),
            version: AtomicU64::new(0),
            accepted: std::sync::Mutex::default(),
            last_response: std::sync::Mutex::new(start.last_response),
            changed: Notify::new(),
            status_cell,
            parse: self.read,
            notices: Notices::new(notify),
            cache_writer: writer,
            report,
        });
        shared.report_start(start.state, start.error, start.rejected, start.cache_trouble);
        client.shared(|_| SharedStreams::default()).add(&client, &address, &feed);
        feed.add_follower(&shared)?;
        let seen_version = shared.version.load(std::sync::atomic::Ordering::Acquire);
        Ok(Live { shared, seen_version: AtomicU64::new(seen_version), feed: Some(feed) })
    }
}

/// The state before there is a value.
struct Start {
    state: State,
    last_response: LastResponse,
    error: Option<Error>,
    rejected: Option<Rejected>,
    cache_trouble: Option<String>,
    /// Whether the cluster answered that there is no document.
    is_missing: bool,
}

impl Default for Start {
    fn default() -> Self {
        Self {
            state: State::FromDefault,
            last_response: LastResponse::default(),
            error: None,
            rejected: None,
            cache_trouble: None,
            is_missing: false,
        }
    }
}

impl Start {
    /// Returns the value of the first response, if there is one and it is accepted. Fails with permanent errors, and if the
    /// document does not exist and the program has no default.
    fn read_response<T>(
        &mut self,
        response: Result<FeedEvent>,
        has_fallback: bool,
        read: &ParseFn<T>,
    ) -> Result<Option<(T, EffectiveDocument)>> {
        match response {
            Ok(FeedEvent::Document(document)) => {
                self.last_response = LastResponse::at(&document);
                self.state = State::Connected;
                match parse_document(read, &document) {
                    Ok(value) => return Ok(Some((value, document))),
                    Err(invalid) => {
                        let text = format!("the document was rejected: {invalid}");
                        self.error = Some(Error::of(Kind::NotAccepted, OPERATION, text));
                        self.rejected = Some(invalid.at_revision(document.revision));
                    }
                }
            }
            Ok(FeedEvent::Missing { why, restores, .. }) => {
                self.last_response.restores = restores;
                self.state = State::Connected;
                if !has_fallback {
                    return Err(why);
                }
                self.is_missing = true;
                self.error = Some(why);
            }
            Ok(_) => {}
            Err(error) if super::feed::is_unreachable(&error) => self.error = Some(error),
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    /// Notes the result of reading the cache, and returns the value.
    fn read_cache<T>(
        &mut self,
        cached: Result<Option<(T, EffectiveDocument)>, String>,
    ) -> Option<(T, EffectiveDocument)> {
        match cached {
            Ok(found) => {
                if let Some((_, document)) = &found
                    && self.state != State::Connected
                {
                    self.state = State::FromCache;
                    self.last_response.body = document.body.clone();
                    self.last_response.binary = Arc::clone(&document.binary);
                }
                found
            }
            Err(reason) => {
                self.cache_trouble = Some(reason);
                None
            }
        }
    }
}

fn no_answer() -> Error {
    Error::of(Kind::Unavailable, OPERATION, "no member answered in time")
}

/// Waits for the first response. A permanent error is returned immediately.
async fn first_response(feed: &Feed, patience: Duration) -> Result<FeedEvent> {
    let response = async {
        tokio::select! {
            biased;
            // First, because the feed may have a response from before a permission was lost.
            error = feed.permanent_error() => Err(error),
            event = feed.first_response() => Ok(event),
        }
    };
    match tokio::time::timeout(patience, response).await {
        Ok(Ok(FeedEvent::Lost(error)) | Err(error)) => Err(error),
        Ok(Ok(event)) => Ok(event),
        Err(_) => Err(feed.lost().unwrap_or_else(|| {
            let text = format!("no member answered within {patience:?}");
            Error::of(Kind::Unavailable, OPERATION, text)
        })),
    }
}

/// Reads the committed document. `None` if it is not available or rejected, too.
async fn read_committed<T>(
    client: &Client,
    address: &Address,
    restores: u32,
    read: &ParseFn<T>,
) -> Option<(T, EffectiveDocument)> {
    let found = client.config_get(address.get_request()).await.ok()?;
    segments::load_keys(client, address, &found.body).await.ok()?;
    let document = EffectiveDocument {
        digest: ContentDigest::parse(&found.sha256)
            .ok()
            .or_else(|| Some(ContentDigest::of(&found.body))),
        masked: masks::first(&found.masked, &found.sha256, &found.body),
        // Only then the hash is not that of the body.
        may_have_secrets: ContentDigest::parse(&found.sha256)
            .is_ok_and(|digest| digest != ContentDigest::of(&found.body)),
        body: found.body,
        binary: found.binary.into(),
        revision: found.revision,
        read_revision: found.read_revision,
        restores,
        generation: 0,
        rollout: None,
    };
    let value = parse_document(read, &document).ok()?;
    Some((value, document))
}

/// Reads the cached value, parses it and runs the checks.
async fn read_cached<T>(
    client: &Client,
    cache_file: &CacheFile,
    cluster: Option<u64>,
    read: &ParseFn<T>,
) -> Result<Option<(T, EffectiveDocument)>, String> {
    let found = {
        let cache_file = cache_file.clone();
        let result = tokio::task::spawn_blocking(move || cache_file.read_with_keys()).await;
        result.unwrap_or_else(|_| Err("reading the cache was cancelled".into()))?
    };
    let Some((found, keys)) = found else {
        return Ok(None);
    };
    let loaded = LoadedKeys::of(client);
    for keys in &keys {
        loaded.add(keys);
    }
    if cluster.is_some_and(|id| found.cluster != 0 && id != found.cluster) {
        return Err(format!("the cached value belongs to another cluster ({:x})", found.cluster));
    }
    let CacheEntry { revision, read_revision, body, binary, .. } = found;
    let document = EffectiveDocument {
        digest: Some(ContentDigest::of(&body)),
        masked: None,
        may_have_secrets: true,
        body,
        binary,
        revision,
        read_revision,
        restores: 0,
        generation: 0,
        rollout: None,
    };
    match parse_document(read, &document) {
        Ok(value) => Ok(Some((value, document))),
        Err(invalid) => Err(format!("the cached value was rejected: {invalid}")),
    }
}

fn cache_writer(
    cache_file: CacheFile,
    client: &Client,
    status_cell: &Arc<StatusCell>,
    notify: Option<Arc<NoticeFn>>,
) -> CacheWriter {
    let status_cell = Arc::clone(status_cell);
    CacheWriter::new(cache_file, client.clone(), move |error| {
        if let Some(reason) = &error
            && status_cell.status().cache_trouble.is_none()
        {
            tracing::warn!(%reason, "cannot write the last valid value of a document to the cache");
            if let Some(notify) = &notify {
                let notice = Notice::Cache(reason.clone());
                let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| notify(&notice)));
            }
        }
        status_cell.set_cache_error(error);
    })
}

impl<T: Send + Sync + 'static> IntoFuture for LiveBuilder<T> {
    type Output = Result<Live<T>>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}

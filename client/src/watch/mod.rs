//! Watches: changes in order, without gaps or duplicates, across failures.
//!
//! A watch is a cursor: the next revision that it needs. After a broken stream, a failed member or a pause of a slow
//! reader, the watch is opened again at its cursor, at any member that answers. Changes that were already delivered are
//! dropped by revision.
//!
//! ```text
//! watch ---\                                     /--> member a
//! watch ----+--> stream 1 (one gRPC stream) ----+     member b
//! watch ---/       ^ cursor per watch            \... member c   after a failure
//!   ^
//!   '--- a few responses are buffered for each reader. If the buffer is full, the watch leaves the stream
//!        and is opened again at its cursor when the reader has made room. A slow reader therefore uses
//!        no additional memory and does not delay other watches.
//! ```
//!
//! A watch ends when it is dropped or after an error that a retry cannot fix: its revision was compacted
//! ([`Kind::Compacted`](crate::Kind::Compacted) contains the oldest revision that is left), the cluster was restored
//! from a backup ([`Kind::FutureRevision`](crate::Kind::FutureRevision)), or the caller has no permission.

mod cancellation;
mod cursor;
mod live;
mod reader;
mod rollback;
mod stream;

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use futures::future::BoxFuture;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::watch_create_request::FilterType;
use meridian_core::kv::KeyValue;
use meridian_runtime::task;
use tokio::sync::{Notify, mpsc, oneshot};

pub use live::{
    KeyBatch, KeyBatches, KeySnapshot, KeysStatus, LiveKeys, LiveKeysBuilder, ResetReason,
};
pub use reader::Watch;

use crate::connect::{Client, Heartbeat};
use crate::error::{Error, Result};
use crate::keys::Keys;
use crate::options::Options;

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The key was written.
    Put {
        /// The new version.
        kv: KeyValue,
        /// The previous version, if requested and still available.
        prev_kv: Option<KeyValue>,
    },
    /// The key was deleted, by a client or because its lease ended.
    Delete {
        /// The key.
        key: bytes::Bytes,
        /// The revision of the deletion.
        mod_revision: i64,
        /// The previous version, if requested and still available.
        prev_kv: Option<KeyValue>,
    },
}

impl Event {
    /// The key that changed.
    pub fn key(&self) -> &bytes::Bytes {
        match self {
            Self::Put { kv, .. } => &kv.key,
            Self::Delete { key, .. } => key,
        }
    }

    /// The revision of the change.
    pub fn revision(&self) -> i64 {
        match self {
            Self::Put { kv, .. } => kv.mod_revision,
            Self::Delete { mod_revision, .. } => *mod_revision,
        }
    }
}

/// The events of one or more complete revisions, or a progress notification without events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The events in order. Empty for a progress notification.
    pub events: Vec<Event>,
    /// All changes up to this revision have been delivered. A watch that starts at the next revision continues without
    /// gaps or duplicates.
    pub revision: i64,
}

impl Client {
    /// Watches keys, from now on or from an earlier revision.
    pub fn watch(&self, keys: impl Into<Keys>) -> WatchBuilder {
        let (key, range_end) = keys.into().to_wire();
        WatchBuilder {
            client: self.clone(),
            spec: Spec {
                request: wire::WatchCreateRequest {
                    key,
                    range_end,
                    // Advances the cursor of an idle watch, so that its revision is not compacted.
                    progress_notify: true,
                    ..Default::default()
                },
                wants_progress: false,
            },
        }
    }
}

/// A watch that is not open yet. Await it to open it.
#[derive(Debug)]
#[must_use = "a watch is opened by awaiting it"]
pub struct WatchBuilder {
    client: Client,
    spec: Spec,
}

/// The parameters of a watch.
#[derive(Clone, Debug)]
struct Spec {
    request: wire::WatchCreateRequest,
    wants_progress: bool,
}

impl WatchBuilder {
    /// Sets the first revision. It may be in the past, if it is not compacted, or in the future. Without this, the
    /// watch starts with the first change after it is open.
    pub fn start_revision(mut self, revision: i64) -> Self {
        self.spec.request.start_revision = revision;
        self
    }

    /// Adds the previous version to each event.
    pub fn prev_kv(mut self) -> Self {
        self.spec.request.prev_kv = true;
        self
    }

    /// Omits writes.
    pub fn no_put(mut self) -> Self {
        self.spec.request.filters.push(FilterType::Noput.into());
        self
    }

    /// Omits deletions.
    pub fn no_delete(mut self) -> Self {
        self.spec.request.filters.push(FilterType::Nodelete.into());
        self
    }

    /// Also delivers [`Changes`] without events: at the server's interval if nothing has changed, and after
    /// [`Watch::request_progress`].
    pub fn progress(mut self) -> Self {
        self.spec.wants_progress = true;
        self
    }
}

impl IntoFuture for WatchBuilder {
    type Output = Result<Watch>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    /// Waits until a member has opened the watch, at most for [`Options::timeout`].
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let inner = self.client.inner();
            if self.spec.request.start_revision < 0 {
                return Err(Error::misuse("watch", "the start revision must not be negative"));
            }
            let (tx, rx) = mpsc::channel(inner.options.watch_buffer.max(1));
            let (opened, opened_rx) = oneshot::channel();
            let end = Arc::new(OnceLock::new());
            let mailbox = self.client.shared(Streams::new).least_busy(&self.client);
            let opening =
                PendingWatch { spec: self.spec, tx, end: end.clone(), opened: Some(opened) };
            let key = mailbox.open(opening);
            // From here on, dropping `watch` removes it from its stream.
            let mut watch = Watch::new(self.client.clone(), mailbox, key, rx, end);
            match tokio::time::timeout(inner.options.timeout, opened_rx).await {
                Ok(Ok(start)) => {
                    watch.opened_at(start);
                    Ok(watch)
                }
                // The stream task dropped the watch and set the reason.
                Ok(Err(_)) => Err(watch.reason()),
                Err(_) => Err(watch.stream_error().unwrap_or_else(|| {
                    let waited = inner.options.timeout;
                    let text = format!("no member opened the watch within {waited:.1?}");
                    Error::of(crate::Kind::TimedOut, "watch", text)
                })),
            }
        })
    }
}

/// A watch that is being passed to a stream.
#[derive(Debug)]
struct PendingWatch {
    spec: Spec,
    tx: mpsc::Sender<Changes>,
    /// Why the watch ended. Set before the channel is closed.
    end: Arc<OnceLock<Error>>,
    /// Receives the first revision of the watch.
    opened: Option<oneshot::Sender<i64>>,
}

/// Identifies a watch within its stream during the lifetime of the client.
type WatchKey = u64;

/// Requests of readers to the task of their stream.
#[derive(Debug, Default)]
struct Mailbox {
    messages: Mutex<Messages>,
    arrived: Notify,
    next_key: AtomicU64,
    /// Number of open watches.
    watches: AtomicUsize,
}

/// Pending requests. Each list has at most one entry per watch, because a watch is opened once and closed once.
#[derive(Debug, Default)]
struct Messages {
    open: Vec<(WatchKey, PendingWatch)>,
    close: Vec<WatchKey>,
    progress: bool,
    /// The client was dropped.
    closed: bool,
    /// The last error of the stream, for readers that wait until their watch is open.
    stream_error: Option<Error>,
    /// That of the last stream that has delivered a response.
    heartbeat: Option<Heartbeat>,
}

impl Mailbox {
    fn with_messages<T>(&self, access: impl FnOnce(&mut Messages) -> T) -> T {
        access(&mut self.messages.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn send(&self, change: impl FnOnce(&mut Messages)) {
        self.with_messages(change);
        self.arrived.notify_one();
    }

    fn open(&self, opening: PendingWatch) -> WatchKey {
        let key = self.next_key.fetch_add(1, Ordering::Relaxed);
        self.watches.fetch_add(1, Ordering::Relaxed);
        self.send(|messages| messages.open.push((key, opening)));
        key
    }

    fn close(&self, key: WatchKey) {
        self.watches.fetch_sub(1, Ordering::Relaxed);
        self.send(|messages| messages.close.push(key));
    }
}

/// The streams of a client. Each is started when it is first needed.
#[derive(Debug)]
struct Streams {
    mailboxes: Vec<OnceLock<Arc<Mailbox>>>,
}

impl Streams {
    fn new(options: &Options) -> Self {
        Self { mailboxes: (0..options.watch_streams.max(1)).map(|_| OnceLock::new()).collect() }
    }

    /// Returns the stream with the fewest watches. A stream that is not started yet has none.
    fn least_busy(&self, client: &Client) -> Arc<Mailbox> {
        let watches = |slot: &&OnceLock<Arc<Mailbox>>| {
            slot.get().map_or(0, |mailbox| mailbox.watches.load(Ordering::Relaxed))
        };
        #[expect(clippy::expect_used, reason = "there is at least one stream")]
        let slot = self.mailboxes.iter().min_by_key(watches).expect("a stream");
        slot.get_or_init(|| {
            let mailbox = Arc::new(Mailbox::default());
            task::spawn(stream::run(client.downgrade(), mailbox.clone()));
            mailbox
        })
        .clone()
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        for mailbox in self.mailboxes.iter().filter_map(OnceLock::get) {
            mailbox.send(|messages| messages.closed = true);
        }
    }
}

//! A gRPC stream that carries many watches and is opened again when it breaks.
//!
//! ```text
//! waiting --create--> requested --created--> open --reader is slow--> parked
//!    ^                    |                    |                         |
//!    '--------------------+-- stream breaks ---'                         |
//!    '-------------------------- reader has made room -------------------'
//! ```
//!
//! Each creation uses a new watch id, so late responses for an earlier creation are recognised and dropped.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock};

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::watch_client::WatchClient;
use meridian_api::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};

use crate::connect::{Client, Destination, HeartbeatGuard, Member, ServerKind, Token, WeakClient};
use crate::error::Error;
use crate::retry::{Effect, EndedStreams, timeout_status};
use crate::watch::cancellation::{cancellation_error, is_permanent_error};
use crate::watch::cursor::Cursor;
use crate::watch::{Changes, Mailbox, PendingWatch, Spec, WatchKey, rollback};

/// Capacity of the channel for requests of one stream. Further requests wait in the outbox.
const OUTBOUND: usize = 64;
/// How often in a row members may cancel a watch for a temporary reason before it fails.
const CANCELS_MAX: u32 = 8;

/// Serves the watches of one stream until the client is dropped.
pub(super) async fn run(client: WeakClient, mailbox: Arc<Mailbox>) {
    loop {
        let (has_watches, closed) =
            mailbox.with_messages(|messages| (!messages.open.is_empty(), messages.closed));
        if closed {
            return;
        }
        // While there are watches, their readers and this task keep the client alive.
        match client.upgrade().filter(|_| has_watches) {
            Some(client) => StreamTask::new(client, mailbox.clone()).serve().await,
            None => mailbox.arrived.notified().await,
        }
    }
}

/// A watch of the stream.
struct Entry {
    spec: Spec,
    tx: mpsc::Sender<Changes>,
    end: Arc<OnceLock<Error>>,
    opened: Option<oneshot::Sender<i64>>,
    cursor: Cursor,
    /// Its id on the current stream. `None` while the watch is parked or waiting.
    wire_id: Option<i64>,
    /// Whether the member has answered the creation with this id.
    is_created: bool,
    parked: bool,
    /// Number of consecutive cancellations by members without an event in between.
    cancels: u32,
    /// The highest revision that a member has reported.
    revision_seen: i64,
    /// Whether a check for a rollback is running.
    checking_rollback: bool,
    /// The generation of the cluster at which the watch was opened last.
    generation: Option<u64>,
}

struct StreamTask {
    client: Client,
    /// The session with which the current stream was opened.
    session: Token,
    /// The token with which it was opened.
    token: Option<String>,
    /// Whether a member has ended a watch because this token has expired.
    has_expired: bool,
    /// The generation of the cluster of the current stream.
    generation: u64,
    mailbox: Arc<Mailbox>,
    watches: HashMap<WatchKey, Entry>,
    /// Requested and open watches by watch id.
    by_id: HashMap<i64, WatchKey>,
    /// Creations without a response, in the order in which they were sent.
    awaiting_creation: VecDeque<i64>,
    next_id: i64,
    ended: EndedStreams,
    /// Requests to send, at most two per watch.
    outbox: VecDeque<RequestUnion>,
    /// Parked watches that wait for room in the buffer or for the end of a pause. False if the reader was dropped.
    waiting: FuturesUnordered<BoxFuture<'static, (WatchKey, bool)>>,
    /// Running checks for a rollback, with the error if there was one.
    rollback_checks: FuturesUnordered<BoxFuture<'static, (WatchKey, Option<Error>)>>,
}

/// Why a stream ended.
enum StreamEnd {
    /// No watches are left.
    Idle,
    /// A nearer or more current member answers.
    Outranked,
    /// The stream broke. The flag tells whether it had delivered a response.
    Broken(Status, bool),
}

impl StreamTask {
    fn new(client: Client, mailbox: Arc<Mailbox>) -> Self {
        Self {
            client,
            session: None,
            token: None,
            has_expired: false,
            generation: 0,
            mailbox,
            watches: HashMap::new(),
            by_id: HashMap::new(),
            awaiting_creation: VecDeque::new(),
            next_id: 1,
            ended: EndedStreams::default(),
            outbox: VecDeque::new(),
            waiting: FuturesUnordered::new(),
            rollback_checks: FuturesUnordered::new(),
        }
    }

    async fn serve(mut self) {
        let mut has_renewed = false;
        let mut tried_members: Vec<Arc<str>> = vec![];
        self.client.pool().settle(self.client.inner().options.attempt_timeout).await;
        loop {
            self.read_mailbox();
            if self.watches.is_empty() {
                return;
            }
            let member = self.client.choose_member(&Destination::Any, &tried_members);
            let (status, delivered) = match self.run_stream(&member).await {
                StreamEnd::Idle => return,
                StreamEnd::Outranked => {
                    tried_members.clear();
                    continue;
                }
                StreamEnd::Broken(status, delivered) => (status, delivered),
            };
            has_renewed &= !delivered;
            if !has_renewed
                && (self.client.forget_session(&self.session, &status).await
                    || self.client.renew_token(self.token.as_deref(), &status).await)
            {
                has_renewed = true;
                continue;
            }
            self.client.record_failure(&member, &status);
            let url = Some(member.url().clone());
            let error = Error::from_status("watch", status.clone(), Effect::Read, url);
            let error = self.client.explain_rejected_token(error);
            if is_permanent_error(&status) {
                let keys: Vec<_> = self.watches.keys().copied().collect();
                for key in keys {
                    self.fail(key, error.clone());
                }
                continue;
            }
            tracing::debug!(%error, watches = self.watches.len(), "watch stream failed; resuming");
            let requested = crate::retry::requested_pause(error.status());
            self.mailbox.with_messages(|messages| messages.stream_error = Some(error));
            if delivered {
                tried_members.clear();
            }
            tried_members.push(member.url().clone());
            if tried_members.len() >= self.client.pool().members().len() {
                tried_members.clear();
            }
            let failures = self.ended.note_end();
            tokio::time::sleep(self.client.inner().options.retry.pause(failures) + requested).await;
        }
    }

    /// Opens a stream at `member` and serves it until it breaks or is no longer needed.
    async fn run_stream(&mut self, member: &Member) -> StreamEnd {
        self.by_id.clear();
        self.awaiting_creation.clear();
        self.outbox.clear();
        let keys: Vec<_> =
            self.watches.iter().filter(|(_, w)| !w.parked).map(|(key, _)| *key).collect();
        for key in keys {
            self.queue_creation(key);
        }
        let (tx, rx) = mpsc::channel(OUTBOUND);
        match self.open_stream(member, &tx, ReceiverStream::new(rx)).await {
            Ok((inbound, guard)) => self.receive_until_end(member, &tx, inbound, guard).await,
            Err(end) => end,
        }
    }

    async fn open_stream(
        &mut self,
        member: &Member,
        tx: &mpsc::Sender<wire::WatchRequest>,
        outbound: ReceiverStream<wire::WatchRequest>,
    ) -> Result<(Streaming<wire::WatchResponse>, HeartbeatGuard), StreamEnd> {
        let broken = |status| StreamEnd::Broken(status, false);
        self.token.clone_from(&self.client.inner().credentials.get().token);
        self.has_expired = false;
        let mut request = Request::new(outbound);
        let metadata = request.metadata_mut();
        match self.client.add_stream_metadata(metadata, "watch").await {
            Ok(session) => self.session = session,
            Err(error) => {
                let status = match error.status() {
                    Some(status) => status.clone(),
                    None => Status::invalid_argument(error.to_string()),
                };
                return Err(broken(status));
            }
        }
        // With this header, a member without a leader ends the stream instead of staying silent.
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        let is_meridian = self.client.pool().server_kind() == Some(ServerKind::Meridian);
        let link = member.link(is_meridian);
        let mut service =
            WatchClient::new(link.channel.clone()).max_decoding_message_size(usize::MAX);

        // etcd sends its headers only with the first response, so creations must be sent in the meantime.
        let timeout = self.client.inner().options.attempt_timeout * 2;
        let opening = tokio::time::timeout(timeout, service.watch(request));
        tokio::pin!(opening);
        loop {
            tokio::select! {
                answer = &mut opening => {
                    let answer = answer.map_err(|_| broken(timeout_status(timeout)))?;
                    let response = answer.map_err(broken)?;
                    let generation = self.client.pool().epoch.check(response.metadata());
                    self.generation = generation.map_err(broken)?;
                    return Ok((response.into_inner(), link.follow_stream()));
                }
                () = self.handle_next_event(tx) => {}
            }
            if self.watches.is_empty() {
                return Err(StreamEnd::Idle);
            }
        }
    }

    async fn receive_until_end(
        &mut self,
        member: &Member,
        tx: &mpsc::Sender<wire::WatchRequest>,
        mut inbound: Streaming<wire::WatchResponse>,
        guard: HeartbeatGuard,
    ) -> StreamEnd {
        let mut delivered = false;
        let client = self.client.clone();
        let replaced = client.pool().epoch.changed_since(self.generation);
        let outranked = client.pool().outranked(member, tokio::time::Instant::now());
        tokio::pin!(replaced, outranked);
        loop {
            tokio::select! {
                () = &mut outranked => return StreamEnd::Outranked,
                () = &mut replaced => {
                    let status = Status::unavailable("the cluster was restored or recovered");
                    return StreamEnd::Broken(status, delivered);
                }
                message = inbound.message() => match message {
                    Ok(Some(response)) => {
                        if !delivered {
                            delivered = true;
                            self.ended.note_answer();
                            member.mark_healthy();
                            self.mailbox.with_messages(|messages| {
                                messages.stream_error = None;
                                messages.heartbeat = Some(guard.heartbeat());
                            });
                        }
                        self.receive(response);
                        if self.has_expired {
                            let status = Status::unauthenticated("the token of the watches has expired");
                            return StreamEnd::Broken(status, delivered);
                        }
                    }
                    Ok(None) => {
                        let status = Status::unavailable("the member ended the watch stream");
                        return StreamEnd::Broken(status, delivered);
                    }
                    Err(status) => return StreamEnd::Broken(status, delivered),
                },
                () = self.handle_next_event(tx) => {}
            }
            if self.watches.is_empty() {
                return StreamEnd::Idle;
            }
        }
    }

    /// Waits for one event that is not a response, and handles it: the next request can be sent, watches were opened or
    /// closed, or a watch can continue. Nothing is lost if the caller stops waiting.
    async fn handle_next_event(&mut self, tx: &mpsc::Sender<wire::WatchRequest>) {
        tokio::select! {
            permit = tx.reserve(), if !self.outbox.is_empty() => self.send_next(permit.ok()),
            () = self.mailbox.arrived.notified() => self.read_mailbox(),
            Some((key, has_space)) = self.waiting.next(), if !self.waiting.is_empty() => {
                self.unpark(key, has_space);
            }
            Some((key, rollback_error)) = self.rollback_checks.next(), if !self.rollback_checks.is_empty() => {
                self.finish_rollback_check(key, rollback_error);
            }
        }
    }

    fn read_mailbox(&mut self) {
        let (open, close, progress) = self.mailbox.with_messages(|messages| {
            let open = std::mem::take(&mut messages.open);
            let close = std::mem::take(&mut messages.close);
            (open, close, std::mem::take(&mut messages.progress))
        });
        for (key, PendingWatch { spec, tx, end, opened }) in open {
            let cursor = Cursor::at(spec.request.start_revision);
            let entry = Entry {
                spec,
                tx,
                end,
                opened,
                cursor,
                wire_id: None,
                is_created: false,
                parked: false,
                cancels: 0,
                revision_seen: 0,
                checking_rollback: false,
                generation: None,
            };
            self.watches.insert(key, entry);
            self.queue_creation(key);
        }
        for key in close {
            self.detach(key);
            self.watches.remove(&key);
        }
        if progress {
            self.outbox.push_back(RequestUnion::ProgressRequest(wire::WatchProgressRequest {}));
        }
    }

    /// Queues the request that creates a watch at its cursor.
    fn queue_creation(&mut self, key: WatchKey) {
        let Some(watch) = self.watches.get_mut(&key) else {
            return;
        };
        let id = self.next_id;
        self.next_id += 1;
        watch.wire_id = Some(id);
        watch.is_created = false;
        watch.parked = false;
        let create = wire::WatchCreateRequest {
            start_revision: watch.cursor.next(),
            watch_id: id,
            ..watch.spec.request.clone()
        };
        self.by_id.insert(id, key);
        self.outbox.push_back(RequestUnion::CreateRequest(create));
    }

    /// Removes a watch from the stream.
    fn detach(&mut self, key: WatchKey) {
        let Some(id) = self.watches.get_mut(&key).and_then(|watch| watch.wire_id.take()) else {
            return;
        };
        self.by_id.remove(&id);
        let unsent = self.outbox.iter().position(
            |request| matches!(request, RequestUnion::CreateRequest(c) if c.watch_id == id),
        );
        match unsent {
            Some(at) => drop(self.outbox.remove(at)),
            None => self
                .outbox
                .push_back(RequestUnion::CancelRequest(wire::WatchCancelRequest { watch_id: id })),
        }
    }

    /// Sends the next request.
    fn send_next(&mut self, permit: Option<mpsc::Permit<'_, wire::WatchRequest>>) {
        // If the channel is closed, the inbound side of the stream also ends.
        let (Some(permit), Some(request)) = (permit, self.outbox.pop_front()) else {
            return;
        };
        if let RequestUnion::CreateRequest(create) = &request {
            self.awaiting_creation.push_back(create.watch_id);
        }
        permit.send(wire::WatchRequest { request_union: Some(request) });
    }

    fn receive(&mut self, response: wire::WatchResponse) {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if response.created {
            return self.created(&response, revision);
        }
        if response.canceled {
            return self.canceled(&response);
        }
        if response.watch_id == -1 {
            return self.progressed(revision);
        }
        let Some(key) = self.by_id.get(&response.watch_id).copied() else {
            return;
        };
        let Some(watch) = self.watches.get_mut(&key) else {
            return;
        };
        watch.cancels = 0;
        watch.revision_seen = watch.revision_seen.max(revision);
        let is_progress = response.events.is_empty();
        let Some((changes, after)) = watch.cursor.skip_delivered(response.events, revision) else {
            return;
        };
        if is_progress && !watch.spec.wants_progress {
            watch.cursor = after;
            return;
        }
        match watch.tx.try_send(changes) {
            Ok(()) => watch.cursor = after,
            Err(TrySendError::Full(_)) => self.park_until_read(key),
            Err(TrySendError::Closed(_)) => {}
        }
    }

    /// Handles the response to a creation. Responses arrive in the order of the requests; a rejection contains no watch
    /// id.
    fn created(&mut self, response: &wire::WatchResponse, revision: i64) {
        let Some(id) = self.awaiting_creation.pop_front() else {
            return;
        };
        let Some(key) = self.by_id.get(&id).copied() else {
            return;
        };
        if response.canceled {
            let error = cancellation_error(response);
            return self.fail(key, error);
        }
        let Some(watch) = self.watches.get_mut(&key) else {
            return;
        };
        let before = watch.generation.replace(self.generation);
        let is_restored = before.is_some_and(|before| before != self.generation);
        if (revision < watch.revision_seen || is_restored) && !watch.checking_rollback {
            watch.checking_rollback = true;
            let request = watch.spec.request.clone();
            let seen = watch.revision_seen;
            let rollback_error =
                rollback::check_rollback(self.client.clone(), request, seen, is_restored);
            let check = async move { (key, rollback_error.await) };
            self.rollback_checks.push(Box::pin(check));
        }
        watch.is_created = true;
        watch.revision_seen = watch.revision_seen.max(revision);
        watch.cursor.opened_at(revision);
        if let Some(opened) = watch.opened.take() {
            // This fails if the reader stopped waiting. Then it has already closed the watch.
            let _ = opened.send(watch.cursor.next());
        }
    }

    fn finish_rollback_check(&mut self, key: WatchKey, rollback_error: Option<Error>) {
        if let Some(watch) = self.watches.get_mut(&key) {
            watch.checking_rollback = false;
        }
        if let Some(error) = rollback_error {
            self.fail(key, error);
        }
    }

    fn canceled(&mut self, response: &wire::WatchResponse) {
        let Some(key) = self.by_id.remove(&response.watch_id) else {
            return;
        };
        let Some(watch) = self.watches.get_mut(&key) else {
            return;
        };
        watch.wire_id = None;
        watch.cancels += 1;
        let reason = response.cancel_reason.as_str();
        if reason.contains("Unauthenticated") && self.token.is_some() {
            // The stream is opened again if there is another token. Otherwise all its watches fail.
            self.has_expired = true;
            return;
        }
        let is_permanent = response.compact_revision != 0
            || reason.contains("PermissionDenied")
            || reason.contains("Unauthenticated")
            || watch.cancels > CANCELS_MAX;
        if is_permanent {
            return self.fail(key, cancellation_error(response));
        }
        // The member cancelled the watch for a temporary reason: open it again after a pause.
        watch.parked = true;
        let pause = self.client.inner().options.retry.pause(watch.cancels);
        self.waiting.push(Box::pin(async move {
            tokio::time::sleep(pause).await;
            (key, true)
        }));
    }

    /// Handles the response to a progress request, which applies to all watches of the stream.
    fn progressed(&mut self, revision: i64) {
        // etcd before 3.5.8 can send this message before earlier events, so only Meridian's messages advance the
        // cursor.
        let trusted = self.client.pool().server_kind() == Some(ServerKind::Meridian);
        for watch in self.watches.values_mut() {
            // A watch that is created again has not received its earlier events yet.
            if watch.wire_id.is_none() || !watch.is_created {
                continue;
            }
            let Some((changes, after)) = watch.cursor.skip_delivered(vec![], revision) else {
                continue;
            };
            // If the buffer is full, the reader has unread changes and needs no notification.
            let delivered = !watch.spec.wants_progress || watch.tx.try_send(changes).is_ok();
            if delivered && trusted {
                watch.cursor = after;
            }
        }
    }

    /// Removes a watch from the stream until its reader has made room in the buffer.
    fn park_until_read(&mut self, key: WatchKey) {
        self.detach(key);
        let Some(watch) = self.watches.get_mut(&key) else {
            return;
        };
        watch.parked = true;
        let tx = watch.tx.clone();
        self.waiting.push(Box::pin(async move {
            let free_slots = (tx.max_capacity() / 2).max(1);
            let read = tx.reserve_many(free_slots).await.is_ok();
            (key, read)
        }));
    }

    fn unpark(&mut self, key: WatchKey, has_space: bool) {
        if has_space && self.watches.get(&key).is_some_and(|watch| watch.parked) {
            self.queue_creation(key);
        }
    }

    /// Ends a watch with an error.
    fn fail(&mut self, key: WatchKey, error: Error) {
        self.detach(key);
        if let Some(watch) = self.watches.remove(&key) {
            // Set before the channel closes. Only the first reason counts.
            let _ = watch.end.set(error);
        }
    }
}

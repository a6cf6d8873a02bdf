//! Watches on effective documents. Each watch uses one stream at a time, which is opened again at another member when
//! it breaks.
//!
//! Only the latest state counts: a slow reader receives the current document and not all versions in between. A new
//! stream starts with the current document. If it is the same as the last one, the reader is not notified.
//!
//! ```text
//! response with a lower revision than an earlier one
//!   later in a stream      the member is behind: the client tries another one
//!   first in a stream      the cluster was restored from a backup: a member opens a watch only after it has caught up
//!                          with the others, and revisions of the same data never decrease. The client accepts the
//!                          response and counts it in `restores`
//! ```
//!
//! A cluster with a higher epoch was restored as well, whatever its revisions are.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use meridian_api::rpc::Channel;
use meridian_api::v1::config_service_client::ConfigServiceClient;
use tokio::time::Instant;
use tokio_util::sync::DropGuard;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Status, Streaming};

use crate::config::api;
use crate::config::difference::Differences;
use crate::config::document::Instance;
use crate::config::first_streams::Turn;
use crate::config::secret::{MANIFESTS, SECRETS, explain_old_version};
use crate::config::single::SingleStream;
use crate::connect::{Answered, CUT_OFF, Call, Client, Heartbeat, HeartbeatGuard, MOVED, Member};
use crate::error::{Error, Kind, Result};
use crate::retry::EndedStreams;

const OPERATION: &str = "config watch";

/// Distinguishes this process from the others of its instance, and from the one before a restart. Members notice if an instance
/// restarts repeatedly with values that are being rolled out.
pub(super) static PROCESS: LazyLock<u64> = LazyLock::new(|| rand::random::<u64>().max(1));

impl Client {
    /// Watches an effective document. The first result is the current document (unless the request contains its
    /// revision as known), the following ones are changes. The watch resumes after failures of members.
    pub fn config_watch(&self, request: api::WatchConfigRequest) -> ConfigWatch {
        ConfigWatch {
            client: self.clone(),
            request,
            stream: None,
            is_new: false,
            ended: EndedStreams::default(),
            last: None,
            restores: 0,
            generation: None,
            is_restored: false,
            instance: None,
            takes_part: false,
            has_flat_names: false,
            evaluates_flags: false,
            is_always_read: false,
            cached_revision: Arc::default(),
            differences: Differences::disabled(),
        }
    }
}

/// A watch on an effective document. Only the latest state is delivered, so a slow reader costs the server at most one
/// response.
///
/// The watch never goes back to an older state, except after the cluster was restored from a backup; see
/// [`ConfigWatch::restores`]. The first result after a failure has no list of changes.
pub struct ConfigWatch {
    client: Client,
    request: api::WatchConfigRequest,
    stream: Option<OpenStream>,
    /// No response was received on the current stream yet.
    is_new: bool,
    ended: EndedStreams,
    last: Option<api::WatchConfigResponse>,
    restores: u32,
    /// The generation of the cluster of the last stream.
    generation: Option<u64>,
    /// The current stream is the first one of another cluster, and has not responded yet.
    is_restored: bool,
    /// The name of the instance that reports what it uses. Members count other watches as clients that do not report.
    instance: Option<MetadataValue<Ascii>>,
    /// Whether the instance receives the values of rollouts before they are committed.
    takes_part: bool,
    /// Whether documents have only one value for each flat name.
    has_flat_names: bool,
    /// Whether the document has the definitions of flags that the program evaluates.
    evaluates_flags: bool,
    /// Whether its owner reads it without pauses. Unread heartbeats would pile up, and finally end the connection.
    is_always_read: bool,
    /// The read revision of the cached document; zero without one, and after the first response.
    cached_revision: Arc<AtomicI64>,
    differences: Differences,
}

/// A stream at a member.
struct OpenStream {
    member: Arc<Member>,
    responses: Responses,
    differences: Differences,
    /// The document to which the next difference applies.
    base: Bytes,
    opened_at: Instant,
    /// Whether the member is cut off. It ends the stream when that changes.
    is_stale: bool,
    guard: Option<HeartbeatGuard>,
    _turn: Option<DropGuard>,
}

enum Responses {
    Document(Streaming<api::WatchConfigResponse>),
    Single(SingleStream),
}

impl ConfigWatch {
    /// Sets the name of the instance that reports what it uses; empty if it does not report. With `takes_part`, it receives the
    /// values of rollouts before they are committed.
    pub(super) fn reported_by(mut self, instance: &str, takes_part: bool) -> Self {
        let instance = Some(instance).filter(|name| !name.is_empty());
        self.instance = instance.and_then(|name| name.parse().ok());
        self.takes_part = takes_part && self.instance.is_some();
        self
    }

    /// Selects the form of the document that an instance needs.
    pub(super) fn in_form_for(mut self, instance: &Instance) -> Self {
        self.differences = Differences::new(true);
        self.has_flat_names = instance.has_flat_names;
        self.evaluates_flags = instance.evaluates_flags;
        self
    }

    /// Continues after a response of another stream, with this revision, this number of restores before it, and this generation of the
    /// cluster.
    pub(super) fn after(
        mut self,
        read_revision: i64,
        restores: u32,
        generation: Option<u64>,
    ) -> Self {
        (self.restores, self.generation) = (restores, generation);
        if read_revision > 0 {
            self.last = Some(api::WatchConfigResponse { read_revision, ..Default::default() });
        }
        self
    }

    /// Rejects a member that is cut off and has older data than the cache.
    pub(super) fn not_before(mut self, cached_revision: Arc<AtomicI64>) -> Self {
        self.cached_revision = cached_revision;
        self
    }

    /// Waits for the next result. Errors are permanent: a retry would not help.
    pub async fn next(&mut self) -> Result<api::WatchConfigResponse> {
        loop {
            match self.attempt().await {
                Ok(answer) => return Ok(answer),
                Err(error) if error.is_retryable() => {
                    tokio::time::sleep(self.pause(&error)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// How often the cluster has gone back to an older state, because a backup was restored or the tenant was created
    /// again. Revisions from before and after a restore cannot be compared.
    pub fn restores(&self) -> u32 {
        self.restores
    }

    /// Promises to read the watch without pauses, so that it can have heartbeats.
    pub(super) fn always_read(mut self) -> Self {
        self.is_always_read = true;
        self
    }

    /// The generation of the cluster of the last stream.
    pub(super) fn generation(&self) -> u64 {
        self.generation.unwrap_or_default()
    }

    /// The last response.
    pub(super) fn last(&self) -> Option<&api::WatchConfigResponse> {
        self.last.as_ref()
    }

    /// The heartbeat of the current stream.
    pub(super) fn heartbeat(&self) -> Option<Heartbeat> {
        self.stream.as_ref()?.guard.as_ref().map(HeartbeatGuard::heartbeat)
    }

    /// The pause after a stream that has ended with this error.
    pub(super) fn pause(&self, error: &Error) -> Duration {
        self.ended.pause(&self.client.inner().options.retry, !error.is_retryable())
            + crate::retry::requested_pause(error.status())
    }

    /// Returns the next response of the current stream or of a new one. After an error, the next attempt opens a new
    /// stream.
    async fn attempt(&mut self) -> Result<api::WatchConfigResponse> {
        loop {
            if let Some(answer) = self.attempt_or_unchanged().await?
                && !self.last.as_ref().is_some_and(|last| is_old_copy(&answer, last))
            {
                return Ok(answer);
            }
        }
    }

    /// Like `attempt`, but returns `None` if a new stream was opened and the document has not changed, and also returns the older
    /// document of an agent that has started without members.
    pub(super) async fn attempt_or_unchanged(
        &mut self,
    ) -> Result<Option<api::WatchConfigResponse>> {
        let result = self.step().await;
        match &result {
            Ok(_) => self.ended.note_answer(),
            Err(_) => {
                self.stream = None;
                self.ended.note_end();
            }
        }
        result
    }

    async fn step(&mut self) -> Result<Option<api::WatchConfigResponse>> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                let stream = self.open_stream().await?;
                self.stream.insert(stream)
            }
        };
        let mut answer = match next_message(&self.client, stream, self.generation).await {
            Ok(Some(answer)) => answer,
            Ok(None) => {
                let ended = "the member ended the watch";
                return Err(Error::of(Kind::Unavailable, OPERATION, ended));
            }
            Err(status) => return Err(Error::of_stream(OPERATION, status, None)),
        };
        if stream.is_stale {
            let why = "the member is cut off from its cluster";
            let is_older =
                self.last.as_ref().is_some_and(|last| answer.read_revision < last.read_revision);
            let cached_revision = self.cached_revision.load(Ordering::Relaxed);
            if is_older && !self.is_restored || answer.read_revision < cached_revision {
                return Err(agent_trouble(CUT_OFF, &format!("{why}, and has older data")));
            }
            if answer.body.is_some() && answer.problem.is_empty() {
                answer.problem = format!("{CUT_OFF}: {why}");
            }
        }

        self.cached_revision.store(0, Ordering::Relaxed);
        let is_first = std::mem::take(&mut self.is_new);
        let is_restored = std::mem::take(&mut self.is_restored);
        if let Some(last) = &self.last {
            if is_old_copy(&answer, last) && !is_restored {
                // The last response stays the current one, so the value does not come from the agent's cache.
                let problem = "UNAVAILABLE".into();
                return Ok(Some(api::WatchConfigResponse { problem, ..answer }));
            }
            if answer.read_revision < last.read_revision || is_restored {
                if is_first {
                    self.restores = self.restores.saturating_add(1);
                    self.last = Some(answer.clone());
                    return Ok(Some(answer));
                }
                let text = format!(
                    "the member is at revision {}, behind revision {} of an earlier response",
                    answer.read_revision, last.read_revision
                );
                return Err(Error::of(Kind::Unavailable, OPERATION, text));
            }
            if is_prepared(&answer) {
                // The last response stays the current one.
                return Ok(Some(answer));
            }
            if answer.body == last.body
                && answer.binary == last.binary
                && answer.problem == last.problem
                && answer.rollout == last.rollout
            {
                self.last = Some(answer);
                return Ok(None);
            }
        }
        self.last = Some(answer.clone());
        Ok(Some(answer))
    }

    /// The headers of a stream. `is_compiled`: for the compiled form of flags.
    fn metadata(&self, is_compiled: bool) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        self.differences.request(&mut metadata);
        // With this header, a member without a leader rejects the watch: it cannot know whether the document has changed.
        metadata.insert("hasleader", MetadataValue::from_static("true"));
        if let Some(instance) = &self.instance {
            metadata.insert("meridian-instance", instance.clone());
        }
        if self.takes_part {
            metadata.insert("meridian-process", MetadataValue::from(*PROCESS));
        }
        if self.is_always_read {
            self.client.request_heartbeats(&mut metadata);
        }
        if self.has_flat_names {
            metadata.insert("meridian-flat-names", MetadataValue::from_static("true"));
        }
        if self.evaluates_flags {
            metadata.insert("meridian-masks", MetadataValue::from_static("flags"));
            let engine = if is_compiled { "flagd" } else { "0.2" };
            metadata.insert("meridian-flags", MetadataValue::from_static(engine));
        }
        metadata
    }

    /// Opens a stream at one of the members.
    async fn open_stream(&mut self) -> Result<OpenStream> {
        let turn = if self.generation.is_none() { Turn::wait(&self.client).await } else { None };
        let mut opened = self.request_stream(false).await;
        if self.evaluates_flags && opened.as_ref().is_err_and(|it| *it.kind() == Kind::Denied) {
            // The permission `evaluate` is enough for this form.
            opened = match self.request_stream(true).await {
                Err(error) if error.is_permanent() => opened,
                compiled => compiled,
            };
        }
        let opened = opened.map_err(explain_old_version)?;
        let before = self.generation.replace(opened.generation);
        self.is_restored |= before.is_some_and(|before| before != opened.generation);
        self.is_new = true;
        Ok(OpenStream {
            member: opened.member,
            responses: opened.message,
            differences: self.differences.clone(),
            base: Bytes::new(),
            opened_at: Instant::now(),
            is_stale: opened.is_stale,
            guard: opened.heartbeat,
            _turn: turn.and_then(|turn| turn.keep_for_stream(&self.client)),
        })
    }

    /// Sends the request. `&mut`, because a stream cannot be shared between threads.
    async fn request_stream(&mut self, is_compiled: bool) -> Result<Answered<Responses>> {
        let added = self.metadata(is_compiled).into_headers();
        let send = |channel, mut request: tonic::Request<api::WatchConfigRequest>| {
            let headers: &mut http::HeaderMap = request.metadata_mut().as_mut();
            headers.extend(added.clone());
            send_request(channel, request, is_compiled)
        };
        let mut request = self.request.clone();
        if self.last.is_some() {
            // The revision of a document decreases when a layer is removed, so it does not show what was missed. The member
            // sends the complete document, which is compared in `step`.
            request.known_revision = 0;
        }
        self.client.call_with(Call::stream(OPERATION).after(&self.ended), request, send).await
    }
}

/// Sends the request to the method that has the document or secret.
async fn send_request(
    channel: Channel,
    request: tonic::Request<api::WatchConfigRequest>,
    is_compiled: bool,
) -> Result<tonic::Response<Responses>, Status> {
    let mut service = ConfigServiceClient::new(channel).max_decoding_message_size(usize::MAX);
    if ![SECRETS, MANIFESTS].contains(&&*request.get_ref().application) && !is_compiled {
        return Ok(service.watch(request).await?.map(Responses::Document));
    }
    let request =
        request.map(|api::WatchConfigRequest { application, document, target, .. }| {
            let target = target.filter(|_| application != SECRETS);
            let only = api::FollowedDocument { application, document, known: String::new() };
            api::WatchDocumentsRequest { target, documents: vec![only] }
        });
    let opened = service.watch_documents(request).await?;
    Ok(opened.map(|events| Responses::Single(SingleStream::new(events))))
}

/// The next message of a stream that is not empty. Cancel-safe.
pub(super) async fn after_heartbeats<M: Default + PartialEq>(
    stream: &mut tonic::Streaming<M>,
) -> Result<Option<M>, Status> {
    loop {
        match stream.message().await? {
            Some(message) if message == M::default() => {}
            message => return Ok(message),
        }
    }
}

/// Why the values of an agent may be old.
pub(super) fn agent_trouble(code: &str, message: &str) -> Error {
    let text = if message.is_empty() { "the agent reaches no member" } else { message };
    let code = Some(code.to_owned()).filter(|code| !code.is_empty());
    Error::of(Kind::Unavailable, OPERATION, text).with_code(code)
}

/// Whether a response is that of an agent that reaches no member and has an older document in its cache. The cluster was not restored.
fn is_old_copy(answer: &api::WatchConfigResponse, last: &api::WatchConfigResponse) -> bool {
    let is_copy = answer.body.is_some() && !answer.problem.is_empty();
    is_copy && answer.read_revision < last.read_revision
}

/// Whether a response has a document that must not be used yet.
pub(super) fn is_prepared(answer: &api::WatchConfigResponse) -> bool {
    answer.rollout.as_ref().is_some_and(|rollout| rollout.prepare)
}

/// Returns the next message of a stream. Fails when the client uses another cluster than that of `generation`.
async fn next_message(
    client: &Client,
    stream: &mut OpenStream,
    generation: Option<u64>,
) -> Result<Option<api::WatchConfigResponse>, Status> {
    let replaced = client.pool().epoch.changed_since(generation.unwrap_or_default());
    let OpenStream { member, responses, differences, base, opened_at, .. } = stream;
    let message = async move {
        match responses {
            Responses::Document(stream) => {
                let Some(mut state) = after_heartbeats(stream).await? else { return Ok(None) };
                differences.decode(&mut state, base).map(|()| Some(state))
            }
            Responses::Single(stream) => stream.message(differences, base).await,
        }
    };
    tokio::select! {
        message = message => message.inspect_err(|status| member.note_end_of_stream(status)),
        () = client.pool().outranked(member, *opened_at) => Err(Status::unavailable(MOVED)),
        () = replaced => Err(Status::unavailable("the cluster was restored or recovered")),
    }
}

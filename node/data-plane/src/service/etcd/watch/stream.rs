//! A watch stream: the response body that serves its watches.
//!
//! Each time the connection requests a chunk, the stream takes a *turn* with these steps:
//!
//! 1. handle requests of the client: create, cancel, progress ([`super::control`]);
//! 2. collect the changes that the hub has marked, and results from history;
//! 3. add batches of events to the outbox, until it has a full chunk or there are no more events;
//! 4. add progress notifications for watches that are up to date.
//!
//! Events and progress notifications go through the same outbox in this order, so a notification never overtakes an
//! event.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use meridian_member::context::{FILTER_KEY, staleness_ms};
use meridian_member::status::{EtcdError, RequestError};
use meridian_raft::CurrentAt;
use meridian_raft::unavailable::Unavailable;
use meridian_storage::watch::{Session, Step};
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store_proto::etcdserverpb::{ResponseHeader, WatchResponse};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use super::catch_up::{Outcome, Reading};
use super::outbox::Outbox;
use super::requests::Requests;
use super::rights::{PendingRejection, Rights};
use super::source::{Admitted, Member, Source};
use super::{HAS_LEADER_KEY, KEYS_ONLY_KEY, PROGRESS_INTERVAL_KEY, PROGRESS_INTERVAL_MIN, Shared};

/// The size of a full chunk, in bytes.
const CHUNK_BYTES: usize = 32 << 10;
/// Maximum size of the events in one response, in bytes, unless a single revision is larger.
const BATCH_BYTES: usize = 64 << 10;
/// Maximum number of requests in one turn.
const REQUESTS_PER_TURN: usize = 256;

/// Flag of a watch: the client supports fragments.
pub(super) const FRAGMENT: u8 = 1;
/// Flag of a watch: it requested progress notifications.
pub(super) const PROGRESS: u8 = 2;
/// Flag of a watch: events were sent since the last tick, so it needs no notification at the next one.
pub(super) const QUIET: u8 = 4;

/// Flag of a watch: it only returns events that its caller may see.
pub(super) const FILTERED: u8 = 8;

/// The options of a stream, from its metadata.
#[derive(Clone, Copy, Debug)]
pub(super) struct StreamOptions {
    pub(super) needs_leader: bool,
    pub(super) keys_only: bool,
    pub(super) filtered: bool,
    pub(super) progress_interval: Duration,
}

impl StreamOptions {
    pub(super) fn read(metadata: &MetadataMap, progress_interval: Duration) -> Self {
        let says_true = |key| metadata.get(key).is_some_and(|v| v.as_bytes() == b"true");
        let own = metadata.get(PROGRESS_INTERVAL_KEY).and_then(|v| v.to_str().ok()?.parse().ok());
        Self {
            needs_leader: says_true(HAS_LEADER_KEY),
            keys_only: says_true(KEYS_ONLY_KEY),
            filtered: says_true(FILTER_KEY),
            progress_interval: own
                .map_or(progress_interval, Duration::from_millis)
                .clamp(PROGRESS_INTERVAL_MIN, PROGRESS_INTERVAL_MAX),
        }
    }
}

/// The maximum interval of progress notifications, because timers need a limit.
const PROGRESS_INTERVAL_MAX: Duration = Duration::from_hours(7 * 24);

/// The timer for progress notifications.
pub(super) struct Ticker {
    interval: Duration,
    sleep: Pin<Box<tokio::time::Sleep>>,
}

impl Ticker {
    /// The interval is up to 10 % longer at random, so that streams that were opened together do not send notifications
    /// at the same time.
    pub(super) fn new(interval: Duration) -> Self {
        let interval = interval.mul_f64(1.0 + rand::random_range(0.0..0.1));
        Self { interval, sleep: Box::pin(tokio::time::sleep(interval)) }
    }

    fn tick(&mut self, cx: &mut Context<'_>) -> bool {
        let ticked = self.sleep.as_mut().poll(cx).is_ready();
        if ticked {
            self.sleep = Box::pin(tokio::time::sleep(self.interval));
            // Registers the waker with the new timer.
            let _ = self.sleep.as_mut().poll(cx);
        }
        ticked
    }
}

/// The response body of one stream.
pub(super) struct Stream<M> {
    pub(super) shared: Arc<Shared<M>>,
    pub(super) source: Arc<dyn Source>,
    /// The state of the permission checks.
    pub(super) rights: Rights,
    /// A new watch whose rejection is not confirmed yet.
    pub(super) pending_rejection: Option<PendingRejection>,
    pub(super) options: StreamOptions,
    requests: Requests,
    pub(super) session: Session,
    /// The slots of the watches by id.
    pub(super) slots: BTreeMap<i64, u32>,
    /// The next generated id.
    pub(super) next_id: i64,
    pub(super) outbox: Outbox,
    /// Set when a watch has requested progress notifications.
    pub(super) ticker: Option<Ticker>,
    ticked: bool,
    /// The revision at which the client requested progress.
    pub(super) progress_requested_at: Option<Revision>,
    reading: Option<Box<Reading>>,
    /// [`Background::leader_losses`](super::background::Background::leader_losses) when the stream was opened.
    leader_losses: u64,
    end: Option<RequestError>,
    ended: bool,
}

impl<M: Member> Stream<M> {
    pub(super) fn new(
        shared: Arc<Shared<M>>,
        admitted: Admitted,
        manner: StreamOptions,
        body: Body,
    ) -> Self {
        let session = Session::open(admitted.source.hub());
        Self {
            requests: Requests::new(body, shared.settings.message_bytes_max),
            leader_losses: shared.background.leader_losses(),
            shared,
            source: admitted.source,
            rights: Rights::default(),
            pending_rejection: None,
            options: manner,
            session,
            slots: BTreeMap::new(),
            next_id: 0,
            outbox: Outbox::default(),
            ticker: None,
            ticked: false,
            progress_requested_at: None,
            reading: None,
            end: None,
            ended: false,
        }
    }

    /// The header of a response.
    pub(super) fn header(&self, revision: Revision) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.shared.member.cluster_id(),
            member_id: self.shared.member.member_id(),
            revision,
            raft_term: self.shared.background.term(),
        }
    }

    /// Cancels a watch that needs compacted revisions.
    pub(super) fn cancel_compacted(&mut self, id: i64, compacted: Revision) {
        self.outbox.push(&WatchResponse {
            header: Some(self.header(0)),
            watch_id: id,
            canceled: true,
            compact_revision: compacted,
            ..WatchResponse::default()
        });
    }

    /// Takes a turn. Returns true if another turn should follow immediately.
    fn turn(&mut self, cx: &mut Context<'_>) -> bool {
        let more = self.serve(cx);
        // Checked after the waker is registered, because the stop wakes the stream.
        if !self.shared.background.is_stopped() {
            return more;
        }
        // A last progress notification lets the watcher of a quiet key continue elsewhere, although its last event is compacted.
        let watches: Vec<_> = self.session.each().collect();
        for (slot, _, notes) in watches {
            self.session.set_notes(slot, notes & !QUIET);
        }
        self.ticked = true;
        self.serve(cx);
        self.end = Some(Unavailable::Stopped.into());
        true
    }

    /// The four steps of a turn.
    fn serve(&mut self, cx: &mut Context<'_>) -> bool {
        let mut more = self.handle_requests(cx);
        self.ticked |= self.ticker.as_mut().is_some_and(|ticker| ticker.tick(cx));
        let mut current_at = None;
        if self.ticked || self.progress_requested_at.is_some() {
            // Taken before the commits are collected, which therefore include everything up to this time.
            current_at = self.shared.member.current_at();
            self.session.dispatch_all();
        }
        let compacted = if self.session.wants_prev() { self.source.compacted() } else { 0 };
        self.session.collect(cx.waker(), compacted);
        // Checked after the waker is registered, because every cause wakes the stream.
        self.end = self.end.take().or_else(|| self.reason_to_end());
        if self.end.is_some() {
            return true;
        }
        self.check_permissions(cx);
        // The access rules may be outdated. Events wait until the member has the current rules.
        match self.source.has_outdated_rules() {
            Ok(true) if self.session.each().next().is_some() => return more,
            Ok(_) => {}
            Err(expired) => {
                self.end = Some(expired);
                return true;
            }
        }
        more |= self.handle_history(cx);
        if self.fill(cx) {
            self.send_progress(current_at);
        }
        if !self.session.reads_history() {
            self.reading = None;
        }
        more
    }

    /// Fills the outbox with batches. Returns true if there are no more now.
    fn fill(&mut self, cx: &mut Context<'_>) -> bool {
        let mut header = self.header(0);
        let present = self.session.hub().revision();
        let split = self.shared.settings.message_bytes_max;
        loop {
            if self.outbox.bytes() >= CHUNK_BYTES || self.end.is_some() {
                return false;
            }
            match self.session.next(BATCH_BYTES) {
                Step::Idle => return true,
                Step::Yield => {
                    cx.waker().wake_by_ref();
                    return false;
                }
                Step::Batch(batch) => {
                    let (slot, notes) = (batch.slot, batch.notes());
                    header.revision = batch.live.unwrap_or(present);
                    let split = (notes & FRAGMENT != 0).then_some(split);
                    let has_sent = if notes & FILTERED == 0 {
                        self.outbox.push_batch(&header, &batch, split);
                        true
                    } else {
                        let rights = &self.rights;
                        let shows = |key: &[u8]| rights.shows(key);
                        self.outbox.push_shown(&header, &batch, split, shows)
                    };
                    if has_sent && notes & (PROGRESS | QUIET) == PROGRESS {
                        self.session.set_notes(slot, notes | QUIET);
                    }
                }
                Step::ReadHistory { from, to, before } => {
                    self.start_history_read(cx, from, to, before);
                }
            }
        }
    }

    /// Handles the requests of the client. Returns true if there may be more.
    fn handle_requests(&mut self, cx: &mut Context<'_>) -> bool {
        for _ in 0..REQUESTS_PER_TURN {
            if self.outbox.bytes() >= CHUNK_BYTES || self.end.is_some() {
                return false;
            }
            if let Some(doubt) = &mut self.pending_rejection {
                if doubt.settled.as_mut().poll(cx).is_pending() {
                    return false;
                }
                if let Some(PendingRejection { create, .. }) = self.pending_rejection.take() {
                    self.create_or_reject(create, true);
                }
                continue;
            }
            match self.requests.poll(cx) {
                Poll::Pending | Poll::Ready(Ok(None)) => return false,
                Poll::Ready(Ok(Some(request))) => self.handle_request(request),
                Poll::Ready(Err(refusal)) => self.end = Some(refusal),
            }
        }
        true
    }

    fn reason_to_end(&self) -> Option<RequestError> {
        if self.session.hub().is_closed() {
            let name = self.source.tenant().to_string();
            return Some(Rejection::TenantNotFound { name }.into());
        }
        if self.shared.background.leader_losses() == self.leader_losses {
            return None;
        }
        self.options.needs_leader.then(|| EtcdError::NoLeader.into())
    }

    /// Starts to read a slice of history, unless it was compacted.
    fn start_history_read(
        &mut self,
        cx: &mut Context<'_>,
        from: Revision,
        to: Revision,
        before: bool,
    ) {
        if from < self.cancel_compacted_watches() {
            self.session.history_unavailable();
            return;
        }
        let background = &self.shared.background;
        let reading = self.reading.get_or_insert_with(|| Box::new(Reading::new(background)));
        reading.read(background, Arc::clone(&self.source), from, to, before);
        // Registers the waker with the read.
        self.handle_history(cx);
    }

    /// Handles the result of a read of history. Returns true if there was one.
    fn handle_history(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(reading) = &mut self.reading else {
            return false;
        };
        let Poll::Ready(outcome) = reading.poll(cx) else {
            return false;
        };
        match outcome {
            Outcome::Again => self.session.history_unavailable(),
            Outcome::Broken(fault) => self.end = Some(fault.into()),
            Outcome::Slice { from, commits } => {
                // If the revisions were compacted during the read, the result may be incomplete.
                let compacted = self.cancel_compacted_watches();
                if from < compacted {
                    self.session.history_unavailable();
                } else if self.session.add_history(from, commits) {
                    if let Some(reading) = &mut self.reading {
                        reading.succeed();
                    }
                } else {
                    return self.postpone_history(cx, from);
                }
            }
        }
        true
    }

    fn postpone_history(&mut self, cx: &mut Context<'_>, from: Revision) -> bool {
        let Some(reading) = &mut self.reading else {
            return false;
        };
        match reading.postpone(from) {
            Some(fault) => {
                self.end = Some(fault.into());
                true
            }
            None => self.handle_history(cx),
        }
    }

    /// Cancels the watches that need compacted revisions. Returns the oldest available revision.
    fn cancel_compacted_watches(&mut self) -> Revision {
        let compacted = self.source.compacted();
        for slot in self.session.compacted_watches(compacted) {
            if let Some(id) = self.session.id(slot) {
                self.cancel_compacted(id, compacted);
                self.slots.remove(&id);
            }
            self.session.remove(slot);
        }
        compacted
    }

    /// Sends due progress notifications to watches that are up to date. They have all changes before `current_at`.
    fn send_progress(&mut self, current_at: Option<CurrentAt>) {
        let staleness_ms = current_at.map(|at| staleness_ms(at.age()));
        if std::mem::take(&mut self.ticked) {
            let requested: Vec<_> =
                self.session.each().filter(|(_, _, notes)| notes & PROGRESS != 0).collect();
            for (slot, id, notes) in requested {
                if notes & QUIET != 0 {
                    self.session.set_notes(slot, notes & !QUIET);
                } else if let Some(revision) = self.session.watch_synced_revision(slot) {
                    self.push_progress(id, revision, staleness_ms);
                }
            }
        }
        // As in etcd, the request is dropped if a watch waits for a future revision or has fallen behind.
        if let Some(at) = self.progress_requested_at.take()
            && let Some(revision) = self.session.synced_revision()
            && revision >= at
        {
            self.push_progress(ALL_WATCHES, revision, staleness_ms);
        }
    }

    fn push_progress(&mut self, id: i64, revision: Revision, staleness_ms: Option<u64>) {
        self.outbox.push(&WatchResponse {
            header: Some(self.header(revision)),
            watch_id: id,
            staleness_ms,
            ..WatchResponse::default()
        });
    }
}

/// The watch id of responses that are for all watches of a stream, or for none.
pub(super) const ALL_WATCHES: i64 = -1;

impl<M: Member> http_body::Body for Stream<M> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        loop {
            if let Some(chunk) = this.outbox.pop() {
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
            if this.ended {
                return Poll::Ready(None);
            }
            if let Some(refusal) = this.end.take() {
                this.ended = true;
                let trailers = trailers(&refusal.into_status());
                return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
            }
            // Lets other tasks run if this stream always has data.
            let Poll::Ready(coop) = tokio::task::coop::poll_proceed(cx) else {
                this.session.release();
                return Poll::Pending;
            };
            let more = this.turn(cx);
            if this.outbox.bytes() > 0 || more {
                coop.made_progress();
            } else {
                this.session.release();
                return Poll::Pending;
            }
        }
    }
}

fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    if status.add_header(&mut trailers).is_err() {
        // The text is not valid in a header, so only a code is sent.
        trailers.clear();
        trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("13"));
    }
    trailers
}

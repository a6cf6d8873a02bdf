//! The request that is served now, and whom it belongs to.
//!
//! A request is counted once, however many reads and writes it needs; as a write if it contains one. A stream has no end, so that each
//! operation on it counts after its response has begun.
//!
//! The request is a value of its task, because its tenant is known only after authentication, deep inside a service.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::HeaderName;
use hyper::{Response, StatusCode};

use super::{Counters, Metering, RequestKind};

tokio::task_local! {
    static CALL: Arc<Call>;
}

static GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");

const READ: u8 = 1;
const WRITE: u8 = 2;

/// A request with its response.
pub struct Call {
    metering: Arc<Metering>,
    /// The counters of its tenant, as soon as it is known.
    tenant: OnceLock<Arc<Counters>>,
    /// The bytes that were counted before the payer was known.
    received: AtomicU64,
    sent: AtomicU64,
    /// What it contains: nothing yet, [`READ`], [`WRITE`].
    kind: AtomicU8,
    /// Whether its response has begun.
    is_answered: AtomicBool,
    /// Whether its response is a denial, which no tenant pays for.
    is_denied: AtomicBool,
}

/// Counts an operation as a part of the present request. Returns false without one.
pub(super) fn charge(counters: impl FnOnce() -> Arc<Counters>, kind: RequestKind) -> bool {
    CALL.try_with(|call| call.charge(counters, kind)).is_ok()
}

/// Whether the present request has already passed a rate limit, and its response has not begun.
pub(crate) fn is_admitted() -> bool {
    CALL.try_with(|call| call.tenant.get().is_some() && !call.is_answered.load(Ordering::Relaxed))
        .unwrap_or(false)
}

impl Call {
    pub(super) fn new(metering: Arc<Metering>) -> Self {
        Self {
            metering,
            tenant: OnceLock::new(),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            kind: AtomicU8::new(0),
            is_answered: AtomicBool::new(false),
            is_denied: AtomicBool::new(false),
        }
    }

    fn charge(&self, counters: impl FnOnce() -> Arc<Counters>, kind: RequestKind) {
        let tenant = self.tenant.get_or_init(counters);
        if self.is_answered.load(Ordering::Relaxed) {
            tenant.count(kind);
            self.move_bytes(tenant);
        } else {
            let kind = if kind == RequestKind::Write { WRITE } else { READ };
            self.kind.fetch_max(kind, Ordering::Relaxed);
        }
    }

    /// Makes the request free if it is denied, or refused because of a quota or a limit. Only the
    /// response shows that: some interfaces read several times, and omit the parts that the caller
    /// may not see.
    pub fn note_response<B>(&self, response: &Response<B>) {
        // In gRPC, these are `PERMISSION_DENIED`, `RESOURCE_EXHAUSTED` and `UNAUTHENTICATED`.
        let code = response.headers().get(&GRPC_STATUS);
        let is_denied = matches!(
            response.status(),
            StatusCode::FORBIDDEN | StatusCode::TOO_MANY_REQUESTS | StatusCode::UNAUTHORIZED
        ) || code.is_some_and(|code| code == "7" || code == "8" || code == "16");
        self.is_denied.store(is_denied, Ordering::Relaxed);
    }

    /// The tenant that pays for the request. It is known when the response begins.
    fn payer(&self) -> Option<&Arc<Counters>> {
        let is_due =
            self.is_answered.load(Ordering::Relaxed) && !self.is_denied.load(Ordering::Relaxed);
        self.tenant.get().filter(|_| is_due)
    }

    fn move_bytes(&self, tenant: &Counters) {
        for (from, to) in [(&self.received, &tenant.received), (&self.sent, &tenant.sent)] {
            if from.load(Ordering::Relaxed) > 0 {
                to.fetch_add(from.swap(0, Ordering::Relaxed), Ordering::Relaxed);
            }
        }
    }

    /// Runs the request until its response begins. If the client leaves before, the request counts as well.
    pub async fn answer<F: Future>(self: &Arc<Self>, request: F) -> F::Output {
        let _answering = Answering(self);
        CALL.scope(Arc::clone(self), request).await
    }

    /// Counts bytes of the body of the response.
    pub fn add_sent(&self, bytes: usize) {
        let counter = self.payer().map_or(&self.sent, |tenant| &tenant.sent);
        counter.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Runs a part of the request outside of its task, such as the body of a stream.
    pub fn enter<T>(self: &Arc<Self>, part: impl FnOnce() -> T) -> T {
        CALL.sync_scope(Arc::clone(self), part)
    }
}

/// Counts the request at the beginning of its response.
struct Answering<'c>(&'c Call);

impl Drop for Answering<'_> {
    fn drop(&mut self) {
        let call = self.0;
        call.is_answered.store(true, Ordering::Relaxed);
        let kind = match call.kind.load(Ordering::Relaxed) {
            READ => RequestKind::Read,
            WRITE => RequestKind::Write,
            _ => return,
        };
        if let Some(tenant) = call.payer() {
            tenant.count(kind);
            call.move_bytes(tenant);
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        match self.payer() {
            Some(tenant) => self.move_bytes(tenant),
            // Its bytes are among those of the connection that belong to no tenant.
            None => self.metering.cluster.count(RequestKind::Read),
        }
        self.metering.note_change();
    }
}

/// The body of a request, whose bytes are counted.
pub struct Received<B> {
    body: B,
    call: Arc<Call>,
}

impl<B> Received<B> {
    pub fn new(body: B, call: &Arc<Call>) -> Self {
        Self { body, call: Arc::clone(call) }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Received<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(data) = frame.data_ref()
        {
            let call = &self.call;
            let counter = call.payer().map_or(&call.received, |tenant| &tenant.received);
            counter.fetch_add(data.len() as u64, Ordering::Relaxed);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The body of a response that has no known size.
pub struct Sent<B> {
    body: B,
    call: Arc<Call>,
}

impl<B: Body<Data = Bytes> + Unpin> Sent<B> {
    pub fn new(body: B, call: &Arc<Call>) -> Self {
        Self { body, call: Arc::clone(call) }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Sent<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { body, call } = &mut *self;
        let polled = call.enter(|| Pin::new(body).poll_frame(cx));
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(data) = frame.data_ref()
        {
            call.add_sent(data.len());
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

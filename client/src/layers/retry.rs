//! Retries: a failed request is repeated if this can help, is allowed, and does not overload a failing service.
//!
//! `tower::retry` repeats the requests. The policy in this module decides with the current parameters. The number of
//! retries is limited to a share of the requests in flight, counted over all clones of a service.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tower::retry::Policy;
use tower::{Layer, Service};

use crate::config::Live;
use crate::layers::timeout::bounded;
use crate::layers::{BoxError, Meaning, Protocol, ResponseFuture, Retry, Trouble};

/// Repeats failed requests, as configured in the document `retry`.
#[derive(Clone, Debug)]
pub struct RetryLayer<P> {
    live: Live<Retry>,
    protocol: P,
    in_flight: Arc<InFlight>,
}

impl<P> RetryLayer<P> {
    /// Creates the layer. All services created by it share one retry budget.
    pub fn new(live: Live<Retry>, protocol: P) -> Self {
        Self { live, protocol, in_flight: Arc::default() }
    }
}

impl<S, P: Clone> Layer<S> for RetryLayer<P> {
    type Service = Retrying<S, P>;

    fn layer(&self, inner: S) -> Self::Service {
        Retrying { inner, layer: self.clone() }
    }
}

/// Counters of requests in flight.
#[derive(Debug, Default)]
struct InFlight {
    requests: AtomicUsize,
    retries: AtomicUsize,
}

/// Counts a request or retry until it is dropped.
#[derive(Debug)]
struct Counted(Arc<InFlight>, fn(&InFlight) -> &AtomicUsize);

impl Counted {
    fn request(flight: &Arc<InFlight>) -> Self {
        flight.requests.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(flight), |flight| &flight.requests)
    }

    /// Counts a retry, if the budget allows it.
    fn retry(flight: &Arc<InFlight>, parameters: &Retry) -> Option<Self> {
        let budget = &parameters.retry_budget;
        let share = flight.requests.load(Ordering::Relaxed) as f64 * budget.budget_percent / 100.0;
        let limit = (share as usize).max(budget.min_retry_concurrency as usize);
        let permit = flight.retries.try_update(Ordering::Relaxed, Ordering::Relaxed, |now| {
            (now < limit).then_some(now + 1)
        });
        permit.ok()?;
        Some(Self(Arc::clone(flight), |flight| &flight.retries))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        (self.1)(&self.0).fetch_sub(1, Ordering::Relaxed);
    }
}

/// A service that repeats failed requests: see [`RetryLayer`].
#[derive(Clone, Debug)]
pub struct Retrying<S, P> {
    inner: S,
    layer: RetryLayer<P>,
}

impl<S, P, Request> Service<Request> for Retrying<S, P>
where
    S: Service<Request> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Response: Send + 'static,
    S::Error: Into<BoxError>,
    P: Protocol<Request, S::Response>,
    Request: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = ResponseFuture<S::Response>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let counted = Counted::request(&self.layer.in_flight);
        // The service that is ready handles this request; the clone must become ready for the next one.
        let clone = self.inner.clone();
        let ready = std::mem::replace(&mut self.inner, clone);
        let tries = Attempts { inner: ready, live: self.layer.live.clone() };
        let policy = RetryPolicy {
            layer: self.layer.clone(),
            retries: 0,
            is_idempotent: self.layer.protocol.is_idempotent(&request),
            running: None,
        };
        let answer = tower::retry::Retry::new(policy, tries).call(request);
        Box::pin(async move {
            let answer = answer.await;
            drop(counted);
            answer
        })
    }
}

/// Executes single attempts, each with a time limit.
#[derive(Clone, Debug)]
struct Attempts<S> {
    inner: S,
    live: Live<Retry>,
}

impl<S, Request> Service<Request> for Attempts<S>
where
    S: Service<Request>,
    S::Future: Send + 'static,
    S::Response: 'static,
    S::Error: Into<BoxError>,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = ResponseFuture<S::Response>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let limit = self.live.get().per_try_timeout.0;
        let answer = self.inner.call(request);
        Box::pin(async move { bounded(limit, answer).await })
    }
}

/// The retry policy of one request.
struct RetryPolicy<P> {
    layer: RetryLayer<P>,
    retries: u32,
    is_idempotent: bool,
    running: Option<Counted>,
}

impl<P: Clone> Clone for RetryPolicy<P> {
    fn clone(&self) -> Self {
        Self {
            layer: self.layer.clone(),
            retries: self.retries,
            is_idempotent: self.is_idempotent,
            running: None,
        }
    }
}

impl<P, Request, Response> Policy<Request, Response, BoxError> for RetryPolicy<P>
where
    P: Protocol<Request, Response>,
{
    type Future = Pin<Box<dyn Future<Output = ()> + Send>>;

    fn retry(
        &mut self,
        _request: &mut Request,
        result: &mut Result<Response, BoxError>,
    ) -> Option<Self::Future> {
        // The retry that produced this response has ended.
        self.running = None;
        let protocol = &self.layer.protocol;
        let meaning = protocol.meaning(result.as_ref());
        let now = self.layer.live.get();
        let not_sent =
            matches!(meaning.trouble, Some(Trouble::ConnectFailure | Trouble::RefusedStream));
        if self.retries >= now.num_retries
            || !is_retriable(&now, meaning)
            || (now.idempotent_only && !self.is_idempotent && !not_sent)
        {
            return None;
        }
        let retry_after = result.as_ref().ok().and_then(|answer| protocol.retry_after(answer));
        let mut pause = back_off(&now, self.retries).mul_f64(rand::random());
        if let (Some(retry_after), true) = (retry_after, now.respect_retry_after) {
            // If the server asks for a longer pause than the configured maximum, the response is returned.
            if retry_after > now.retry_back_off.max_interval.0 {
                return None;
            }
            pause = pause.max(retry_after);
        }
        self.running = Some(Counted::retry(&self.layer.in_flight, &now)?);
        self.retries += 1;
        Some(Box::pin(tokio::time::sleep(pause)))
    }

    fn clone_request(&mut self, request: &Request) -> Option<Request> {
        // Without retries, the copy is not needed.
        if self.layer.live.get().num_retries == 0 {
            return None;
        }
        self.layer.protocol.copy(request)
    }
}

/// Returns the upper limit of the pause after `retries` retries.
fn back_off(parameters: &Retry, retries: u32) -> Duration {
    let back_off = &parameters.retry_back_off;
    let growth = back_off.multiplier.powi(retries.min(64) as i32);
    let wait = back_off.base_interval.0.as_secs_f64() * growth;
    let max = back_off.max_interval.0;
    Duration::try_from_secs_f64(wait).unwrap_or(max).min(max)
}

/// Whether the result meets one of the configured conditions.
fn is_retriable(parameters: &Retry, meaning: Meaning) -> bool {
    let (status, trouble) = (meaning.status.unwrap_or(0), meaning.trouble);
    let is = |expected| trouble == Some(expected);
    parameters.retry_on.iter().any(|condition| match condition.as_str() {
        "5xx" => {
            status >= 500
                || is(Trouble::Reset)
                || is(Trouble::ConnectFailure)
                || is(Trouble::RefusedStream)
                || (status == 0 && is(Trouble::DeadlineExceeded))
        }
        "gateway-error" => (502..=504).contains(&status),
        "reset" => is(Trouble::Reset) || (status == 0 && is(Trouble::DeadlineExceeded)),
        "connect-failure" => is(Trouble::ConnectFailure),
        "refused-stream" => is(Trouble::RefusedStream),
        "retriable-4xx" => status == 409,
        "retriable-status-codes" => parameters.retriable_status_codes.contains(&status),
        "cancelled" => is(Trouble::Cancelled),
        "deadline-exceeded" => is(Trouble::DeadlineExceeded),
        "resource-exhausted" => is(Trouble::ResourceExhausted),
        "unavailable" => is(Trouble::Unavailable),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::layers::{Http, Span};
    use http::{Request, Response};
    use std::sync::atomic::AtomicU32;
    use tower::ServiceExt as _;

    fn parameters() -> Retry {
        Retry {
            num_retries: 3,
            retry_on: vec!["5xx".into()],
            retry_back_off: crate::layers::BackOff {
                base_interval: Span(Duration::from_millis(1)),
                max_interval: Span(Duration::from_millis(4)),
                multiplier: 2.0,
            },
            ..Retry::default()
        }
    }

    /// A service that always fails and counts the requests.
    fn failing(
        requests: Arc<AtomicU32>,
    ) -> impl Service<
        Request<()>,
        Response = Response<()>,
        Error = BoxError,
        Future = impl Future<Output = Result<Response<()>, BoxError>> + Send,
    > + Clone
    + Send {
        tower::service_fn(move |_: Request<()>| {
            requests.fetch_add(1, Ordering::Relaxed);
            async { Ok(Response::builder().status(503).body(()).unwrap()) }
        })
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_request_has_the_new_parameters() {
        let (live, requests) = (Live::local(parameters()), Arc::<AtomicU32>::default());
        let service = RetryLayer::new(live.clone(), Http).layer(failing(Arc::clone(&requests)));
        service.clone().oneshot(Request::new(())).await.unwrap();
        assert_eq!(requests.swap(0, Ordering::Relaxed), 4);
        let mut other = parameters();
        other.num_retries = 1;
        live.set_local(other);
        service.clone().oneshot(Request::new(())).await.unwrap();
        assert_eq!(requests.swap(0, Ordering::Relaxed), 2);
        let mut other = parameters();
        other.retry_on = vec!["connect-failure".into()];
        live.set_local(other);
        service.oneshot(Request::new(())).await.unwrap();
        assert_eq!(requests.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_idempotent_requests_are_repeated() {
        let (live, requests) = (Live::local(parameters()), Arc::<AtomicU32>::default());
        let service = RetryLayer::new(live.clone(), Http).layer(failing(Arc::clone(&requests)));
        let post = || Request::post("/").body(()).unwrap();
        service.clone().oneshot(post()).await.unwrap();
        assert_eq!(requests.swap(0, Ordering::Relaxed), 1);
        let mut other = parameters();
        other.idempotent_only = false;
        live.set_local(other);
        service.oneshot(post()).await.unwrap();
        assert_eq!(requests.load(Ordering::Relaxed), 4);
    }

    #[test]
    fn an_outage_is_multiplied_by_no_more_than_the_budget() {
        let flight = Arc::new(InFlight::default());
        let parameters = parameters();
        let requests: Vec<_> = (0..100).map(|_| Counted::request(&flight)).collect();
        let retries: Vec<_> =
            (0..100).map_while(|_| Counted::retry(&flight, &parameters)).collect();
        assert_eq!(retries.len(), 20);
        drop((requests, retries));
        let few: Vec<_> = (0..9).map_while(|_| Counted::retry(&flight, &parameters)).collect();
        assert_eq!(few.len(), 3);
    }

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let waits: Vec<_> = (0..5).map(|n| back_off(&parameters(), n).as_millis()).collect();
        assert_eq!(waits, [1, 2, 4, 4, 4]);
    }
}

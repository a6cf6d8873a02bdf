//! Counts the requests of this client for the service levels of the store, also those without an answer.
//!
//! ```text
//!   request --> span of about a minute --> spans, at most a day --task: every minute, unless the last request failed--> a member
//! ```
//!
//! After a success the store is up for this client, and after a failure it is down, until the next request or for half an hour. So an
//! outage counts for every client, also for one that stops trying. What happened while no member answered is sent later.
//!
//! A report that may have arrived is repeated at the same member, which recognises its number. Until a member has asked for the
//! counts, it counts the requests that it answers itself.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use meridian_api::v1::{
    CountRequestsRequest, CountRequestsResponse, CountedSpan, RequestCounts, service_level_methods,
};
use meridian_instance::latency::{MINUTES_MAX, class_of};
use meridian_runtime::task;
use tokio_util::sync::CancellationToken;

use super::call::Destination;
use super::pool::ServerKind;
use super::{Call, Client, Member, WeakClient};
use crate::error::{Error, Kind, Result};
use crate::retry::{Delivery, Effect};

/// The pause before the first report. Most commands end before.
const FIRST_PAUSE: Duration = Duration::from_secs(20);
const INTERVAL: Duration = Duration::from_mins(1);
/// The pause if the members have an earlier version, or are those of etcd.
const PAUSE_IF_UNSUPPORTED: Duration = Duration::from_mins(10);
/// How long the outcome of a request says something about the store.
const KNOWN_FOR: Duration = Duration::from_mins(30);
/// How long a report is repeated at the member that may have received it.
const REPEATED_FOR: Duration = Duration::from_mins(9);

/// The requests of a client.
#[derive(Debug)]
pub(crate) struct Counting {
    /// Whether members rely on the counts of this client.
    is_reporting: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The name of this client in its reports.
    client: String,
    number: u64,
    is_running: bool,
    writes: Requests,
    reads: Requests,
    /// The spans that were not sent yet, oldest first.
    spans: VecDeque<Span>,
    /// A report that may have arrived.
    unclear: Option<Unclear>,
}

/// Requests of a kind in the present span.
#[derive(Debug, Default)]
struct Requests {
    counts: RequestCounts,
    /// When the last request ended, and whether it was answered.
    last: Option<(Instant, bool)>,
    /// Until when the time is counted.
    counted: Option<Instant>,
}

#[derive(Clone, Debug)]
struct Span {
    ended: Instant,
    writes: RequestCounts,
    reads: RequestCounts,
}

#[derive(Clone, Debug)]
struct Unclear {
    member: Arc<Member>,
    since: Instant,
    number: u64,
    spans: Vec<Span>,
}

impl Default for Counting {
    fn default() -> Self {
        Self {
            is_reporting: AtomicBool::new(false),
            state: Mutex::new(State {
                client: format!("{:032x}", rand::random::<u128>()),
                number: 0,
                is_running: false,
                writes: Requests::default(),
                reads: Requests::default(),
                spans: VecDeque::new(),
                unclear: None,
            }),
        }
    }
}

/// Whether the store did not do what it should. A rejection is an answer.
fn is_failure(error: &Error) -> bool {
    matches!(error.kind(), Kind::Unavailable | Kind::TimedOut | Kind::Internal)
}

impl Requests {
    /// Counts the time up to now for the outcome of the last request.
    fn pass(&mut self, now: Instant) {
        let Some((at, is_up)) = self.last else {
            return;
        };
        let (from, until) = (self.counted.unwrap_or(at), now.min(at + KNOWN_FOR));
        let passed = until.saturating_duration_since(from).as_millis() as u64;
        let sum = if is_up { &mut self.counts.up_ms } else { &mut self.counts.down_ms };
        *sum += passed;
        self.counted = Some(now);
    }

    /// `latency`: none for a failure. `is_counted`: whether the member does not count this request.
    fn add(&mut self, latency: Option<Duration>, is_counted: bool, now: Instant) {
        self.pass(now);
        (self.last, self.counted) = (Some((now, latency.is_some())), Some(now));
        match latency {
            Some(latency) if is_counted => {
                self.counts.good += 1;
                let class = class_of(latency.as_millis() as u64);
                *self.counts.latencies.entry(class.into()).or_default() += 1;
            }
            Some(_) => {}
            None => self.counts.bad += 1,
        }
    }

    fn has_failed(&self, now: Instant) -> bool {
        let is_recent = |at: Instant| now.saturating_duration_since(at) < 2 * INTERVAL;
        self.last.is_some_and(|(at, is_up)| !is_up && is_recent(at))
    }
}

impl State {
    /// Ends the present span.
    fn end_span(&mut self, now: Instant) {
        self.writes.pass(now);
        self.reads.pass(now);
        let span = Span {
            ended: now,
            writes: std::mem::take(&mut self.writes.counts),
            reads: std::mem::take(&mut self.reads.counts),
        };
        let empty = RequestCounts::default();
        if span.writes == empty && span.reads == empty {
            return;
        }
        if self.spans.len() >= MINUTES_MAX {
            self.spans.pop_front();
        }
        self.spans.push_back(span);
    }

    fn request(&self, number: u64, spans: &[Span], now: Instant) -> CountRequestsRequest {
        let spans = spans.iter().map(|span| CountedSpan {
            age_ms: now.saturating_duration_since(span.ended).as_millis() as u64,
            writes: Some(span.writes.clone()),
            reads: Some(span.reads.clone()),
        });
        CountRequestsRequest { client: self.client.clone(), number, spans: spans.collect() }
    }
}

impl Counting {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_reporting(&self) -> bool {
        self.is_reporting.load(Ordering::Relaxed)
    }

    /// Counts a request that has ended.
    pub(super) fn record(
        &self,
        client: &Client,
        effect: Effect,
        latency: Duration,
        error: Option<&Error>,
    ) {
        if error.is_some_and(|error| *error.kind() == Kind::Misuse) {
            return;
        }
        let latency = (!error.is_some_and(is_failure)).then_some(latency);
        let mut state = self.state();
        let requests = if effect.is_write() { &mut state.writes } else { &mut state.reads };
        requests.add(latency, self.is_reporting(), Instant::now());
        if !state.is_running {
            state.is_running = true;
            task::spawn(run(client.downgrade(), client.inner().stop.clone()));
        }
    }

    /// The next report, and the member to which it must be sent; none if it is better to wait.
    fn prepare(&self, client: &Client, now: Instant) -> Option<(CountRequestsRequest, Unclear)> {
        let mut state = self.state();
        state.end_span(now);
        if state.writes.has_failed(now) || state.reads.has_failed(now) {
            return None;
        }
        let is_old = |unclear: &Unclear| now.duration_since(unclear.since) >= REPEATED_FOR;
        // The member may have counted it. To count it twice would be worse than to lose it.
        if state.unclear.as_ref().is_some_and(is_old) {
            state.unclear = None;
        }
        let report = if let Some(unclear) = &state.unclear {
            unclear.clone()
        } else {
            state.number += 1;
            let spans = state.spans.drain(..).collect();
            let member = client.choose_member(&Destination::Any, &[]);
            Unclear { member, since: now, number: state.number, spans }
        };
        let request = state.request(report.number, &report.spans, now);
        state.unclear = Some(report.clone());
        Some((request, report))
    }

    /// Takes the response to a report. Returns the pause before the next one.
    fn settle(&self, report: Unclear, outcome: Result<CountRequestsResponse>) -> Duration {
        let mut state = self.state();
        match outcome {
            Ok(answer) => {
                state.unclear = None;
                self.is_reporting.store(answer.wanted, Ordering::Relaxed);
                Duration::from_secs(answer.interval_seconds.into()).max(INTERVAL / 2)
            }
            Err(error) if *error.kind() == Kind::Unsupported => {
                state.unclear = None;
                self.is_reporting.store(false, Ordering::Relaxed);
                PAUSE_IF_UNSUPPORTED
            }
            Err(error) => {
                let delivery = error.status().map(Delivery::of);
                if delivery == Some(Delivery::NotSent) {
                    // Any member can get it.
                    state.unclear = None;
                    for span in report.spans.into_iter().rev() {
                        state.spans.push_front(span);
                    }
                }
                INTERVAL
            }
        }
    }
}

/// Sends reports until the client is dropped.
async fn run(client: WeakClient, stop: CancellationToken) {
    let mut pause = FIRST_PAUSE;
    loop {
        // Not all clients at the same time.
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pause.mul_f64(0.9 + 0.2 * rand::random::<f64>())) => {}
        }
        let Some(client) = client.upgrade() else {
            return;
        };
        pause = report(&client).await;
    }
}

/// Sends a report. Returns the pause before the next one.
async fn report(client: &Client) -> Duration {
    let counting = &client.inner().counting;
    if client.pool().server_kind() == Some(ServerKind::Etcd) {
        return PAUSE_IF_UNSUPPORTED;
    }
    let Some((request, report)) = counting.prepare(client, Instant::now()) else {
        return INTERVAL;
    };
    let call = Call::read("count requests").to(Destination::Member(Arc::clone(&report.member)));
    let sent = client.call(call, request, service_level_methods::COUNT_REQUESTS).await;
    counting.settle(report, sent)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn an_outage_counts_from_the_first_failure_to_the_next_success() {
        let (start, mut requests) = (Instant::now(), Requests::default());
        let fast = Some(Duration::from_millis(3));
        requests.add(fast, true, start);
        requests.add(None, true, start + 10 * SECOND);
        requests.add(None, true, start + 12 * SECOND);
        requests.add(fast, true, start + 40 * SECOND);
        requests.pass(start + 60 * SECOND);
        let counts = &requests.counts;
        assert_eq!((counts.up_ms, counts.down_ms), (30_000, 30_000));
        assert_eq!((counts.good, counts.bad), (2, 2));
        assert_eq!(counts.latencies, [(class_of(3).into(), 2)].into());
    }

    #[test]
    fn the_outcome_of_a_request_is_forgotten_after_half_an_hour() {
        let (start, mut requests) = (Instant::now(), Requests::default());
        requests.add(None, true, start);
        for minute in 1..90 {
            requests.pass(start + minute * 60 * SECOND);
        }
        assert_eq!(requests.counts.down_ms, 30 * 60 * 1_000);
    }

    #[test]
    fn answered_requests_are_counted_by_members_until_they_ask_for_counts() {
        let mut requests = Requests::default();
        requests.add(Some(SECOND), false, Instant::now());
        requests.add(None, false, Instant::now());
        assert_eq!((requests.counts.good, requests.counts.bad), (0, 1));
    }

    #[test]
    fn spans_of_a_day_are_kept() {
        let counting = Counting::default();
        let (start, mut state) = (Instant::now(), counting.state());
        for minute in 0..2 * MINUTES_MAX as u32 {
            let now = start + minute * 60 * SECOND;
            state.writes.add(None, true, now);
            state.end_span(now);
        }
        assert_eq!(state.spans.len(), MINUTES_MAX);
        let now = start + 2 * MINUTES_MAX as u32 * 60 * SECOND;
        let spans: Vec<Span> = state.spans.iter().cloned().collect();
        let request = state.request(1, &spans, now);
        assert_eq!(request.spans.last().unwrap().age_ms, 60_000);
        assert_eq!(request.spans[0].writes.as_ref().unwrap().down_ms, 60_000);
    }
}

//! Sends events in the background.
//!
//! ```text
//!   track() --queue--> batch --number--> any member
//!      |                           ^        |
//!      '-- full: dropped, counted  '--------' repeated with the same number until a member has counted it
//! ```
//!
//! Members remember the last number of a sender, so that a batch counts once although it may be sent several times. Therefore
//! a sender has only one batch on its way. A program with so many events that full batches wait uses several senders.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use meridian_api::v1::{TrackEventsRequest, TrackedEvent};
use meridian_flags::Context;
use meridian_flags::context::TARGETING_KEY;
use meridian_runtime::clock::unix_ms;
use meridian_runtime::task;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::connect::Client;

/// The maximum number of events that wait to be sent.
const QUEUE_MAX: usize = 50_000;
/// The maximum number of events of a batch.
const BATCH_MAX: usize = 5_000;
/// The approximate size at which a batch is sent, in bytes. Members accept 1.5 MiB.
const BATCH_BYTES: usize = 512 * 1024;
/// The maximum number of batches on their way. Each takes a few seconds, until it is committed.
const SENDERS_MAX: usize = 8;
/// How often the number of waiting events is looked at while batches are on their way.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum size of an event, in bytes.
const EVENT_BYTES_MAX: usize = 64 * 1024;
/// How long events wait for others.
const LINGER: Duration = Duration::from_secs(1);
/// The maximum number of exposures that are remembered, and for how long. An experiment that starts later gets the next one.
const RECENT_MAX: usize = 100_000;
const RECENT_PERIOD: Duration = Duration::from_mins(5);
/// The pause after a batch was not counted, which doubles up to the second value.
const RETRY_PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));

enum Message {
    Event(TrackedEvent),
    /// Sends everything before it at once, and then answers.
    Flush(oneshot::Sender<()>),
}

/// Sends events of an application. Cheap to clone. Its functions never block; if the cluster cannot be reached for a long time,
/// new events are dropped. After the last clone is dropped, the events that still wait are sent in the background.
#[derive(Clone, Debug)]
pub struct EventSender {
    queue: mpsc::Sender<Message>,
    dropped: Arc<AtomicU64>,
    recent: Arc<Mutex<Recent>>,
}

/// The exposures that were reported a short time ago, as hashes.
#[derive(Debug)]
struct Recent {
    hashes: HashSet<u64>,
    since: Instant,
}

impl Recent {
    /// Returns whether an exposure was not reported recently.
    fn insert(&mut self, flag: &str, context: &Context) -> bool {
        if self.hashes.len() >= RECENT_MAX || self.since.elapsed() >= RECENT_PERIOD {
            self.hashes.clear();
            self.since = Instant::now();
        }
        let mut hasher = DefaultHasher::new();
        flag.hash(&mut hasher);
        for (name, value) in context.iter() {
            (name, value).hash(&mut hasher);
        }
        self.hashes.insert(hasher.finish())
    }
}

impl EventSender {
    pub(super) fn start(client: Client, application: String, environment: String) -> Self {
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        let dropped = Arc::<AtomicU64>::default();
        let delivery = Delivery { client, application, environment, dropped: Arc::clone(&dropped) };
        let task = Task { delivery: Arc::new(delivery), idle: vec![], underway: JoinSet::new() };
        task::spawn(task.run(messages));
        let recent = Recent { hashes: HashSet::new(), since: Instant::now() };
        Self { queue, dropped, recent: Arc::new(Mutex::new(recent)) }
    }

    /// Reports that a user has seen the variant of a flag. Call it for each evaluation: each user counts once, and repetitions
    /// within a few minutes are not sent.
    pub fn exposure(&self, flag: &str, context: &Context) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = recent.insert(flag, context);
        drop(recent);
        if !is_new {
            return;
        }
        self.send(TrackedEvent { flag: flag.into(), ..event(context) });
    }

    /// Reports an event with a value, for example the amount of a purchase. Without a meaningful value, use 1.
    pub fn track(&self, name: &str, context: &Context, value: f64) {
        self.send(TrackedEvent { event: name.into(), value: Some(value), ..event(context) });
    }

    /// Reports an event with all its details. Without a time, it happened now.
    pub fn send(&self, mut event: TrackedEvent) {
        if event.unix_ms == 0 {
            event.unix_ms = unix_ms();
        }
        let fits = size(&event) <= EVENT_BYTES_MAX;
        if !fits || self.queue.try_send(Message::Event(event)).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends all earlier events now, and waits until they are counted. Use it before the program ends.
    pub async fn flush(&self) {
        let (done, counted) = oneshot::channel();
        if self.queue.send(Message::Flush(done)).await.is_ok() {
            let _ = counted.await;
        }
    }

    /// The number of events that were dropped: the queue was full, they were too large, or the members rejected them.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

fn event(context: &Context) -> TrackedEvent {
    let attributes = context.iter().filter(|(name, _)| *name != TARGETING_KEY);
    let attributes = attributes.map(|(name, value)| (name.to_owned(), value.to_string()));
    let key = context.get(TARGETING_KEY);
    TrackedEvent {
        targeting_key: key.and_then(Value::as_str).unwrap_or_default().into(),
        attributes: attributes.collect::<HashMap<_, _>>(),
        ..TrackedEvent::default()
    }
}

/// The approximate size of an encoded event.
fn size(event: &TrackedEvent) -> usize {
    let attributes = event.attributes.iter();
    let attributes: usize = attributes.map(|(name, value)| name.len() + value.len() + 8).sum();
    let texts = [&event.id, &event.flag, &event.event, &event.targeting_key];
    32 + attributes + texts.map(String::len).iter().sum::<usize>()
}

/// Numbers its batches. The next one is sent after the last one is counted.
struct Sender {
    id: u64,
    /// The number of the last batch.
    number: u64,
}

impl Sender {
    fn new() -> Self {
        Self {
            // Zero means that the sender does not number its batches.
            id: rand::random_range(1..=u64::MAX),
            number: 0,
        }
    }
}

struct Task {
    delivery: Arc<Delivery>,
    /// Senders without a batch.
    idle: Vec<Sender>,
    underway: JoinSet<Sender>,
}

impl Task {
    async fn run(mut self, mut messages: mpsc::Receiver<Message>) {
        while let Some(first) = messages.recv().await {
            let (mut events, mut bytes) = (vec![], 0);
            let mut flushed = None;
            let deadline = Instant::now() + LINGER;
            let mut next = Some(first);
            while let Some(message) = next {
                match message {
                    Message::Event(event) => {
                        bytes += size(&event);
                        events.push(event);
                    }
                    Message::Flush(done) => {
                        flushed = Some(done);
                        break;
                    }
                }
                if events.len() >= BATCH_MAX || bytes >= BATCH_BYTES {
                    break;
                }
                next = timeout_at(deadline, messages.recv()).await.ok().flatten();
            }
            if !events.is_empty() {
                let sender = self.idle.pop().unwrap_or_else(Sender::new);
                self.underway.spawn(Arc::clone(&self.delivery).deliver(sender, events));
            }
            if let Some(done) = flushed {
                self.wait(|| 0).await;
                let _ = done.send(());
            }
            // One more batch is sent for each full one that waits.
            self.wait(|| (messages.len() / BATCH_MAX).min(SENDERS_MAX - 1)).await;
        }
        self.wait(|| 0).await;
    }

    /// Waits until at most so many batches are on their way.
    async fn wait(&mut self, allowed: impl Fn() -> usize) {
        while self.underway.len() > allowed() {
            let counted = timeout(BACKLOG_INTERVAL, self.underway.join_next()).await;
            if let Ok(Some(Ok(sender))) = counted {
                self.idle.push(sender);
            }
        }
    }
}

struct Delivery {
    client: Client,
    application: String,
    environment: String,
    dropped: Arc<AtomicU64>,
}

impl Delivery {
    /// Sends a batch until a member has counted it.
    async fn deliver(self: Arc<Self>, mut sender: Sender, events: Vec<TrackedEvent>) -> Sender {
        sender.number += 1;
        let count = events.len() as u64;
        let request = TrackEventsRequest {
            application: self.application.clone(),
            environment: self.environment.clone(),
            events,
            sender: sender.id,
            number: sender.number,
        };
        let (mut pause, longest) = RETRY_PAUSE;
        loop {
            match self.client.track_events(request.clone()).await {
                Ok(_) => return sender,
                Err(error) if error.is_retryable() => {
                    tracing::debug!(%error, "events wait to be counted");
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(longest);
                }
                Err(error) => {
                    tracing::warn!(%error, count, "events were rejected");
                    self.dropped.fetch_add(count, Ordering::Relaxed);
                    return sender;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_has_the_attributes_of_its_context() {
        let ann = Context::new("ann").with("plan", "pro").with("age", 30);
        let event = event(&ann);
        assert_eq!(event.targeting_key, "ann");
        assert_eq!(event.attributes["plan"], "\"pro\"");
        assert_eq!(event.attributes["age"], "30");
        assert!(size(&event) < 100);
    }

    #[test]
    fn exposures_are_new_once_for_each_context() {
        let mut recent = Recent { hashes: HashSet::new(), since: Instant::now() };
        let ann = Context::new("ann");
        assert!(recent.insert("basket", &ann) && !recent.insert("basket", &ann));
        assert!(recent.insert("colour", &ann));
        assert!(recent.insert("basket", &ann.with("plan", "pro")));
    }
}

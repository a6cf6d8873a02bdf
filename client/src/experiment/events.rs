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
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use meridian_api::v1::{TrackEventsRequest, TrackedEvent};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::{Context, FlagSet};
use meridian_runtime::clock::unix_ms;
use meridian_runtime::task;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::Live;
use crate::connect::Client;

/// The maximum number of events that wait to be sent.
const QUEUE_MAX: usize = 50_000;
/// The maximum number of events of a batch.
const BATCH_MAX: usize = 5_000;
/// The approximate size at which a batch is sent, in bytes. Members accept 1.5 MiB.
const BATCH_BYTES: usize = 512 * 1024;
/// The maximum number of batches on their way.
const SENDERS_MAX: usize = 8;
/// How often the number of waiting events is looked at while batches are on their way.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum size of an event, in bytes.
const EVENT_BYTES_MAX: usize = 64 * 1024;
/// The greatest magnitude of a value that members count.
const VALUE_MAX: f64 = 1e12;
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
/// new events are dropped. After the last clone is dropped, the events that still wait are sent in the background,
/// at the latest when the runtime shuts down.
#[derive(Clone, Debug)]
pub struct EventSender {
    queue: mpsc::Sender<Message>,
    dropped: Arc<AtomicU64>,
    recent: Arc<Mutex<Recent>>,
    flags: Option<Live<FlagSet>>,
}

/// The queues of all senders of a client.
#[derive(Default)]
pub(crate) struct EventQueues(Mutex<Vec<EventQueue>>);

/// Does not keep its task running.
#[derive(Clone)]
struct EventQueue {
    queue: mpsc::WeakSender<Message>,
    ended: CancellationToken,
}

impl EventQueues {
    pub(crate) fn of(client: &Client) -> Arc<Self> {
        client.shared(|_| Self::default())
    }

    /// The task of the queue holds the result.
    fn add(&self, queue: &mpsc::Sender<Message>) -> DropGuard {
        let ended = CancellationToken::new();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|known| !known.ended.is_cancelled());
        all.push(EventQueue { queue: queue.downgrade(), ended: ended.clone() });
        ended.drop_guard()
    }

    /// Waits until all earlier events are counted, also those of dropped senders.
    pub(crate) async fn flush(&self) {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let each = all.into_iter().map(|known| async move {
            match known.queue.upgrade() {
                Some(queue) => flush(&queue).await,
                None => known.ended.cancelled().await,
            }
        });
        join_all(each).await;
    }
}

async fn flush(queue: &mpsc::Sender<Message>) {
    let (done, counted) = oneshot::channel();
    if queue.send(Message::Flush(done)).await.is_ok() {
        let _ = counted.await;
    }
}

/// The exposures that were reported a short time ago, as hashes.
#[derive(Debug)]
struct Recent {
    hashes: HashSet<u64>,
    since: Instant,
    /// That of the definitions. Other definitions can serve other variants.
    revision: i64,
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
        let running = EventQueues::of(&client).add(&queue);
        let delivery = Delivery {
            client,
            application,
            environment,
            dropped: Arc::clone(&dropped),
            unconfirmed: Mutex::default(),
        };
        let task = Task {
            delivery: Arc::new(delivery),
            messages,
            batch: Batch::default(),
            idle: vec![],
            underway: JoinSet::new(),
            _running: running,
        };
        task::spawn(task.run());
        let recent = Recent { hashes: HashSet::new(), since: Instant::now(), revision: 0 };
        Self { queue, dropped, recent: Arc::new(Mutex::new(recent)), flags: None }
    }

    /// Reports exposures with the variant that these flags serve. Users then do not count while the
    /// program has no definitions, or outdated ones.
    #[must_use]
    pub fn with_flags(mut self, flags: &Live<FlagSet>) -> Self {
        self.flags = Some(flags.clone());
        self
    }

    /// Reports that a user has seen the variant of a flag. Call it for each evaluation: each user counts once, and repetitions
    /// within a few minutes are not sent.
    pub fn exposure(&self, flag: &str, context: &Context) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let revision = self.flags.as_ref().map_or(0, |flags| flags.get().revision());
        if std::mem::replace(&mut recent.revision, revision) != revision {
            recent.hashes.clear();
        }
        let is_new = recent.insert(flag, context);
        drop(recent);
        if !is_new {
            return;
        }

        // Unlike an evaluation, an explanation does not count as usage of the flag.
        let variant = self.flags.as_ref().map(|flags| {
            let found = flags.explain(flag, context).ok();
            let by_rule = found.filter(|found| matches!(found.reason, "SPLIT" | "TARGETING_MATCH"));
            by_rule.and_then(|found| found.variant).unwrap_or_default()
        });
        self.send(TrackedEvent { flag: flag.into(), variant, ..event(context) });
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

    /// Sends all earlier events now, and waits until they are counted.
    pub async fn flush(&self) {
        flush(&self.queue).await;
    }

    /// The number of events that were dropped: the queue was full, they were too large, or the members rejected them.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

fn event(context: &Context) -> TrackedEvent {
    // A numeric key does not fit into its own field.
    let attributes =
        context.iter().filter(|(name, value)| *name != TARGETING_KEY || !value.is_string());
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

#[derive(Default)]
struct Batch {
    events: Vec<TrackedEvent>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, event: TrackedEvent) {
        self.bytes += size(&event);
        self.events.push(event);
    }

    fn is_full(&self) -> bool {
        self.events.len() >= BATCH_MAX || self.bytes >= BATCH_BYTES
    }
}

struct Task {
    delivery: Arc<Delivery>,
    messages: mpsc::Receiver<Message>,
    batch: Batch,
    /// Senders without a batch.
    idle: Vec<Sender>,
    underway: JoinSet<Sender>,
    _running: DropGuard,
}

impl Task {
    async fn run(mut self) {
        while let Some(first) = self.messages.recv().await {
            let mut flushed = None;
            let deadline = Instant::now() + LINGER;
            let mut next = Some(first);
            while let Some(message) = next {
                match message {
                    Message::Event(event) => self.batch.add(event),
                    Message::Flush(done) => {
                        flushed = Some(done);
                        break;
                    }
                }
                if self.batch.is_full() {
                    break;
                }
                next = timeout_at(deadline, self.messages.recv()).await.ok().flatten();
            }

            if let Some((sender, request)) = self.close_batch() {
                self.underway.spawn(Arc::clone(&self.delivery).deliver(sender, request));
            }
            if let Some(done) = flushed {
                self.wait(|_| 0).await;
                let _ = done.send(());
            }
            // One more batch is sent for each full one that waits.
            self.wait(|queued| (queued / BATCH_MAX).min(SENDERS_MAX - 1)).await;
        }
        self.wait(|_| 0).await;
    }

    /// Numbers the batch, unless it is empty. From now on it counts as unconfirmed.
    fn close_batch(&mut self) -> Option<(Sender, TrackEventsRequest)> {
        let Batch { events, .. } = std::mem::take(&mut self.batch);
        if events.is_empty() {
            return None;
        }

        let mut sender = self.idle.pop().unwrap_or_else(Sender::new);
        sender.number += 1;
        let request = TrackEventsRequest {
            application: self.delivery.application.clone(),
            environment: self.delivery.environment.clone(),
            events,
            sender: sender.id,
            number: sender.number,
        };
        self.delivery.unconfirmed().insert(sender.id, request.clone());
        Some((sender, request))
    }

    /// Waits until at most so many batches are on their way. `allowed` gets the length of the queue.
    async fn wait(&mut self, allowed: impl Fn(usize) -> usize) {
        while self.underway.len() > allowed(self.messages.len()) {
            let counted = timeout(BACKLOG_INTERVAL, self.underway.join_next()).await;
            if let Ok(Some(Ok(sender))) = counted {
                self.idle.push(sender);
            }
        }
    }
}

/// Events are left only if the runtime shuts down.
impl Drop for Task {
    fn drop(&mut self) {
        self.messages.close();
        while let Ok(message) = self.messages.try_recv() {
            if let Message::Event(event) = message {
                self.batch.add(event);
            }
            if self.batch.is_full() {
                self.close_batch();
            }
        }
        self.close_batch();

        let requests = std::mem::take(&mut *self.delivery.unconfirmed());
        if !requests.is_empty() {
            self.delivery.client.inner().send_last("events of experiments", async move |client| {
                let sent = requests.into_values().map(|request| client.track_events(request));
                try_join_all(sent).await.map(drop)
            });
        }
    }
}

struct Delivery {
    client: Client,
    application: String,
    environment: String,
    dropped: Arc<AtomicU64>,
    /// The batches on their way, by sender.
    unconfirmed: Mutex<HashMap<u64, TrackEventsRequest>>,
}

impl Delivery {
    fn unconfirmed(&self) -> MutexGuard<'_, HashMap<u64, TrackEventsRequest>> {
        self.unconfirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The response does not distinguish these events from those without an experiment.
    fn note_invalid(&self, events: &[TrackedEvent]) {
        let values = events.iter().filter_map(|event| event.value);
        let count = values.filter(|value| !(-VALUE_MAX..=VALUE_MAX).contains(value)).count() as u64;
        if count > 0 {
            tracing::warn!(count, "events were rejected: a value must be between -1e12 and 1e12");
            self.dropped.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Sends a batch until a member has counted it.
    async fn deliver(self: Arc<Self>, sender: Sender, request: TrackEventsRequest) -> Sender {
        let count = request.events.len() as u64;
        let (mut pause, longest) = RETRY_PAUSE;
        loop {
            match self.client.track_events(request.clone()).await {
                Ok(_) => {
                    self.note_invalid(&request.events);
                    break;
                }
                Err(error) if error.is_retryable() => {
                    tracing::debug!(%error, "events wait to be counted");
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(longest);
                }
                Err(error) => {
                    tracing::warn!(%error, count, "events were rejected");
                    self.dropped.fetch_add(count, Ordering::Relaxed);
                    break;
                }
            }
        }

        self.unconfirmed().remove(&sender.id);
        sender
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
        let mut recent = Recent { hashes: HashSet::new(), since: Instant::now(), revision: 0 };
        let ann = Context::new("ann");
        assert!(recent.insert("basket", &ann) && !recent.insert("basket", &ann));
        assert!(recent.insert("colour", &ann));
        assert!(recent.insert("basket", &ann.with("plan", "pro")));
    }
}

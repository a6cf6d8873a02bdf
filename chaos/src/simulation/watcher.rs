//! Watchers: each one watches a tenant on one member after another, through the production code for watch sessions.
//!
//! On the next member, a watcher resumes after the last revision that it received. If revisions that it needs were
//! compacted, its log is saved and a new one begins. An idle watcher records progress notifications: it has all events
//! up to a revision. At the end of the run every watcher is undisturbed for a while, and must then have all events.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::view::View;
use meridian_proto::etcdserverpb::WatchResponse;
use meridian_simulated::random::SeededRng;
use meridian_simulated::world;
use meridian_storage::store::Tenant;
use meridian_storage::watch::{EventOptions, Session, Step, Watch};
use prost::Message;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::member::ServingMember;
use super::record::{Record, Stage, TENANTS, WatchOptions, WatcherRecord};
use super::requests::key;
use crate::history::{Event, PreviousValue, Progress};

/// The maximum size of a message, in bytes.
const BATCH_BYTES: usize = 16 << 10;
/// The interval at which a watcher checks whether it must change to another member.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The undisturbed time after which a watcher must have all events.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// What a session requires next.
enum SessionStep {
    /// The session has sent events, with their previous values.
    Events(Vec<Event>, Vec<PreviousValue>),
    /// The session needs revisions from history: the first, the last, and whether with previous values.
    ReadHistory(i64, i64, bool),
    /// The session has more work. Other tasks run first.
    Yield,
    /// The watcher has all events up to this revision.
    Progress(i64),
}

/// Runs a watcher until the run is over.
pub async fn run(
    record: Arc<Record>,
    number: usize,
    tenant: usize,
    options: WatchOptions,
    mut rng: SeededRng,
) {
    let mut member = number;
    let mut watcher = new_record(1, options);
    let mut next = 1;
    while record.stage() < Stage::Ended {
        if let Some(serving) = record.serving(member) {
            let stay = Duration::from_millis(rng.between(500, 20_000));
            let (shared, watch) =
                watch_member(Arc::clone(&record), serving.clone(), tenant, watcher, next);
            // The task ends with the member. The events received until then remain in the shared record.
            let task = serving.host.spawn(watch);
            let is_undisturbed = wait_for_change(&record, stay, &task).await;
            task.abort();
            (watcher, next) = std::mem::take(&mut *shared.lock());
            watcher.is_undisturbed = is_undisturbed;
            watcher.log.reconnects += 1;
            record.count("watches");
        }
        member += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    record.update_log(tenant, |log| log.watchers.push(watcher));
}

/// Waits until the watcher must change to another member, its task has ended, or the run is over. In
/// [`Stage::Draining`] watchers do not change members. Returns whether the watcher was undisturbed long enough to have
/// all events.
async fn wait_for_change(record: &Record, stay: Duration, task: &JoinHandle<()>) -> bool {
    let end = Instant::now() + stay;
    let mut draining_since = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let now = Instant::now();
        let stage = record.stage();
        if task.is_finished() {
            return false;
        }
        if stage == Stage::Ended {
            return draining_since.is_some_and(|since| now - since >= CATCH_UP_TIME);
        }
        if stage == Stage::Draining {
            draining_since.get_or_insert(now);
        } else if now >= end {
            return false;
        }
    }
}

fn new_record(from: i64, options: WatchOptions) -> WatcherRecord {
    let mut watcher = WatcherRecord { options, ..WatcherRecord::default() };
    watcher.log.from = from;
    watcher
}

/// The record of a watcher and the next revision that it needs.
type Shared = Arc<parking_lot::Mutex<(WatcherRecord, i64)>>;

/// Creates the task that watches a tenant on one member, and the record that it shares with the caller.
fn watch_member(
    record: Arc<Record>,
    serving: ServingMember,
    number: usize,
    watcher: WatcherRecord,
    next: i64,
) -> (Shared, impl Future<Output = ()> + Send) {
    let options = watcher.options;
    let shared: Shared = Arc::new(parking_lot::Mutex::new((watcher, next)));
    let own = Arc::clone(&shared);
    let watch = async move {
        if serving.parts.joining.rejects_streams() {
            return;
        }
        let name = TENANTS.get(number).copied().unwrap_or_default();
        let Some(tenant) = serving.store.tenant_named(name) else {
            return;
        };
        start_dispatcher(&serving, &tenant);
        let mut session = Session::open(Arc::clone(tenant.hub()));
        let watch = Watch {
            id: 1,
            space: Space::RAW,
            range: match options.prefix {
                "" => KeyRange::all(),
                prefix => KeyRange::prefix(key(prefix)),
            },
            start: next,
            seen: 0,
            filters: options.filters,
            form: EventOptions { prev: options.previous, keys_only: false },
            notes: 0,
        };
        if session.add(&watch, 0).is_none() {
            return;
        }
        watch_on(&record, &serving, &tenant, number, &mut session, &own).await;
    };
    (shared, watch)
}

async fn watch_on(
    record: &Record,
    serving: &ServingMember,
    tenant: &Arc<Tenant>,
    number: usize,
    session: &mut Session,
    shared: &Shared,
) {
    let mut last_progress = 0;
    loop {
        match next_step(tenant, session, last_progress).await {
            SessionStep::Yield => tokio::task::yield_now().await,
            SessionStep::Progress(revision) => {
                last_progress = revision;
                let (watcher, _) = &mut *shared.lock();
                let events = watcher.log.messages.iter().map(Vec::len).sum();
                watcher.progress.push(Progress { revision, events });
            }
            SessionStep::Events(events, mut previous) => {
                world::current().record(3, &[serving.number as u64, events.len() as u64], || {
                    format!("a watcher on m{} received {} events", serving.number, events.len())
                });
                let (watcher, next) = &mut *shared.lock();
                // Events at or below the compacted revision may lack their previous values.
                let compacted = tenant.view().compacted();
                previous.retain(|value| watcher.options.previous && value.revision > compacted);
                watcher.previous_values.append(&mut previous);
                if let Some(last) = events.last() {
                    *next = last.revision + 1;
                    watcher.log.messages.push(events);
                }
            }
            SessionStep::ReadHistory(from, to, before) => {
                tokio::time::sleep(Duration::from_micros(300)).await;
                let compacted = tenant.view().compacted();
                if from < compacted || !session.compacted_watches(compacted).is_empty() {
                    record.count("watches behind a compaction");
                    let mut shared = shared.lock();
                    let empty = new_record(compacted, shared.0.options);
                    let (watcher, _) = std::mem::replace(&mut *shared, (empty, compacted));
                    drop(shared);
                    record.update_log(number, |log| log.watchers.push(watcher));
                    return;
                }
                let history = serving.store.history();
                let commits = history.commits(tenant.id(), from, to, 64, 64 << 10, before);
                record.count("watches that read history");
                let compacted_now = tenant.view().compacted();
                match commits {
                    // The history was compacted during the read, so the result may be incomplete. Read it again.
                    Ok(_) if from < compacted_now => session.history_unavailable(),
                    Ok(commits) => {
                        if !session.add_history(from, commits) {
                            session.history_unavailable();
                            tokio::time::sleep(Duration::from_millis(10)).await;
                        }
                    }
                    Err(_) => return,
                }
            }
        }
    }
}

/// Waits until the session has work, or has reached a revision after `last_progress`.
async fn next_step(tenant: &Arc<Tenant>, session: &mut Session, last_progress: i64) -> SessionStep {
    poll_fn(|context| {
        let compacted = if session.wants_prev() { tenant.view().compacted() } else { 0 };
        session.collect(context.waker(), compacted);
        let step = match session.next(BATCH_BYTES) {
            Step::Yield => SessionStep::Yield,
            Step::ReadHistory { from, to, before } => SessionStep::ReadHistory(from, to, before),
            Step::Batch(batch) => {
                let mut bytes = BytesMut::new();
                batch.events().for_each(|event| bytes.extend_from_slice(&event.shared()));
                let (events, previous) = decode(&bytes);
                SessionStep::Events(events, previous)
            }
            Step::Idle => match session.synced_revision() {
                Some(revision) if revision > last_progress => SessionStep::Progress(revision),
                _ => return Poll::Pending,
            },
        };
        Poll::Ready(step)
    })
    .await
}

/// Starts the dispatcher of a tenant on a member, unless it is already running. It notifies the watch sessions of new
/// commits.
fn start_dispatcher(serving: &ServingMember, tenant: &Arc<Tenant>) {
    let hub = Arc::clone(tenant.hub());
    if hub.has_dispatcher_waker() {
        return;
    }
    let wake_up = Arc::new(Notify::new());
    let waker = Arc::clone(&wake_up);
    hub.set_dispatcher_waker(Box::new(move || waker.notify_one()));
    serving.host.spawn(async move {
        loop {
            wake_up.notified().await;
            while hub.dispatch() {
                tokio::task::yield_now().await;
            }
        }
    });
}

fn decode(bytes: &[u8]) -> (Vec<Event>, Vec<PreviousValue>) {
    let at = world::current().now();
    // If the message cannot be decoded, its events are missing in the log, and an invariant fails.
    let response = WatchResponse::decode(bytes).unwrap_or_default();
    let event = |event: meridian_proto::mvccpb::Event| {
        let kv = event.kv.unwrap_or_default();
        Event {
            value: (event.r#type == 0).then_some(kv.value),
            key: kv.key,
            revision: kv.mod_revision,
            at,
        }
    };
    let previous = response.events.iter().map(|event| {
        let kv = event.kv.clone().unwrap_or_default();
        PreviousValue {
            key: kv.key,
            revision: kv.mod_revision,
            previous: event.prev_kv.as_ref().map_or(0, |kv| kv.mod_revision),
        }
    });
    let previous = previous.collect();
    (response.events.into_iter().map(event).collect(), previous)
}

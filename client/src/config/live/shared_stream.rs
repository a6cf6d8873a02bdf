//! One stream for all documents, flags and secrets of an instance, so that their values change
//! together.
//!
//! ```text
//!   one document      a stream of its own: a small request, which all members know
//!   two or more       a group: the documents, and the revision at which all of them are the current ones
//! ```
//!
//! A document is opened with its own stream, so opening it never waits for others. It moves to the shared stream when that has the
//! document, too. Until then, at most for [`MOVE_TIME`], changes wait: those of other documents may belong to them.
//!
//! A member checks all documents of a request together. So only documents that a member has sent,
//! or reported as missing, move to the shared stream. If it is refused nevertheless, each document
//! follows its own stream again, and the same applies to members before 0.1.1, which have no shared
//! streams. Older members and agents refuse only the newer kinds of entries, whose names begin with
//! `$`, so these leave first.
//!
//! A secret has no target. It joins the stream for its environment, or else the first one. If there
//! is none yet, the first document joins the stream of the secrets.
//!
//! Flags share the stream, so the keys of their segments are loaded before a change is published. They return to their own stream while
//! that takes long, and while the program only gets their [compiled form](crate::config::compiled_flags).

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use meridian_runtime::task;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::config::api;
use crate::config::document::{Address, Instance};
use crate::config::group::{DocumentGroup, GroupState, GroupTarget, GroupedDocument};
use crate::config::live::feed::{Feed, FeedEvent, event, locked, publish_together};
use crate::config::secret::SECRETS;
use crate::config::watch::PROCESS;
use crate::connect::Client;
use crate::error::{Error, Kind};

const OPERATION: &str = "config live";
/// In place of an application: the document is `APPLICATION/DOCUMENT`, with flat names.
const FLAT: &str = "$flat";
/// Documents that are opened one after another within this time need one new stream.
const GATHER_TIME: Duration = Duration::from_millis(50);
/// How long a new stream waits for further documents at most.
const GATHER_TIME_MAX: Duration = Duration::from_secs(1);
/// How long changes wait while documents move to the shared stream.
const MOVE_TIME: Duration = Duration::from_secs(2);
/// Switches of several documents within this time are one: their times are calculated one after another.
const SAME_TIME: Duration = Duration::from_millis(20);
/// The pause after a shared stream was refused. The member may be upgraded.
const PAUSE_IF_REFUSED: Duration = Duration::from_mins(10);

/// The shared streams of a client, one for each instance.
#[derive(Default)]
pub(super) struct SharedStreams(Mutex<Vec<Arc<SharedStream>>>);

/// The documents of an instance.
#[derive(Default)]
struct SharedStream {
    documents: Mutex<Documents>,
    /// Notified when a document was added, has its first response, or is not needed any more.
    changed: Arc<Notify>,
}

#[derive(Default)]
struct Documents {
    feeds: BTreeMap<Arc<str>, Weak<Feed>>,
    /// `None` while there have only been secrets.
    target: Option<GroupTarget>,
    /// Whether the group of the running task was opened without the target.
    has_new_target: bool,
    /// Until when the stream has only nested documents, because it was refused with other kinds.
    nested_only_until: Option<Instant>,
    /// When the stream is opened again for other documents: the planned time, and the latest one if more are added.
    update: Option<(Instant, Instant)>,
    is_running: bool,
    /// Whether the members refuse a shared stream.
    is_refused: bool,
}

impl SharedStreams {
    /// Adds a document that a program follows.
    pub(super) fn add(&self, client: &Client, address: &Address, feed: &Arc<Feed>) {
        let mut all = locked(&self.0);
        all.retain(|stream| stream.is_used());
        let found = if address.application == SECRETS {
            let environment = address.document.split_once('@').map(|(_, name)| name);
            let is_for_it = |it: GroupTarget| Some(it.environment.as_str()) == environment;
            all.iter().find(|stream| stream.target().is_some_and(is_for_it)).or(all.first())
        } else {
            // A stream without a target is the only one.
            let own = target(&address.instance);
            all.iter().find(|stream| stream.target().is_none_or(|target| target == own))
        };

        let stream = found.cloned().unwrap_or_else(|| {
            let new = Arc::<SharedStream>::default();
            all.push(Arc::clone(&new));
            new
        });
        stream.add(client, address, feed);
    }
}

impl Documents {
    fn forget_ended(&mut self) {
        self.feeds.retain(|_, feed| feed.strong_count() > 0);
    }

    fn feeds(&self) -> impl Iterator<Item = (Arc<str>, Arc<Feed>)> {
        let is_nested_only = self.nested_only_until.is_some_and(|until| until > Instant::now());
        let wanted = self.feeds.iter().filter(move |(name, _)| !is_nested_only || is_nested(name));
        wanted.filter_map(|(name, feed)| Some((Arc::clone(name), feed.upgrade()?)))
    }

    /// The documents that can move to the shared stream.
    fn accepted_feeds(&self) -> HashMap<Arc<str>, Arc<Feed>> {
        self.feeds().filter(|(_, feed)| feed.can_share()).collect()
    }
}

impl SharedStream {
    fn is_used(&self) -> bool {
        let documents = locked(&self.documents);
        documents.is_running || documents.feeds.values().any(|feed| feed.strong_count() > 0)
    }

    fn target(&self) -> Option<GroupTarget> {
        locked(&self.documents).target.clone()
    }

    fn add(self: &Arc<Self>, client: &Client, address: &Address, feed: &Arc<Feed>) {
        let (name, now) = (name_in_stream(address), Instant::now());
        let mut documents = locked(&self.documents);
        // An earlier live value has added it, or the same document `flags` for another purpose.
        let is_taken = documents.feeds.get(&name).is_some_and(|known| known.strong_count() > 0);
        if is_taken || !feed.notify_shared_stream(&self.changed) {
            return;
        }
        if documents.target.is_none() && address.application != SECRETS {
            documents.target = Some(target(&address.instance));
            documents.has_new_target = true;
            self.changed.notify_one();
        }
        if !documents.is_running {
            documents.forget_ended();
        }
        documents.feeds.insert(name, Arc::downgrade(feed));

        let planned = documents.update.map(|(_, latest)| latest).filter(|latest| *latest > now);
        let latest = planned.unwrap_or(now + GATHER_TIME_MAX);
        documents.update = Some((latest.min(now + GATHER_TIME), latest));
        if documents.is_refused || documents.feeds.len() < 2 {
            return;
        }
        if !std::mem::replace(&mut documents.is_running, true) {
            drop(documents);
            self.keep_changes_back();
            let running = RunningTask { shared: Arc::clone(self), is_finished: false };
            task::spawn(follow(client.clone(), running));
            return;
        }
        feed.keep_changes_back(now + MOVE_TIME);
        if planned.is_none() {
            self.changed.notify_one();
        }
    }

    fn feeds(&self) -> Vec<(Arc<str>, Arc<Feed>)> {
        locked(&self.documents).feeds().collect()
    }

    fn keep_changes_back(&self) {
        let feeds = locked(&self.documents).accepted_feeds();
        let until = Instant::now() + MOVE_TIME;
        if feeds.len() > 1 {
            for feed in feeds.values() {
                feed.keep_changes_back(until);
            }
        }
    }

    /// The target for a new group.
    fn take_target(&self) -> GroupTarget {
        let mut documents = locked(&self.documents);
        documents.has_new_target = false;
        documents.target.clone().unwrap_or_default()
    }

    /// Lets the documents move to a new group, as they did to the first one.
    fn begin_again(&self) {
        self.feeds().iter().for_each(|(_, feed)| feed.leave_shared_stream());
        self.keep_changes_back();
    }

    /// Lets all but the nested documents follow their own streams. Returns whether there were any.
    fn give_back_newer_kinds(&self) -> bool {
        let mut newer = self.feeds();
        newer.retain(|(name, _)| !is_nested(name));
        if newer.is_empty() {
            return false;
        }
        locked(&self.documents).nested_only_until = Some(Instant::now() + PAUSE_IF_REFUSED);
        for (_, feed) in &newer {
            feed.follow_own_stream();
        }
        true
    }

    /// Lets each document follow a stream of its own.
    fn give_back(&self) {
        locked(&self.documents).is_refused = true;
        self.feeds().iter().for_each(|(_, feed)| feed.follow_own_stream());
    }

    /// Waits before the next attempt. Returns false if there are no documents any more.
    async fn wait_after_refusal(&self) -> bool {
        let end = Instant::now() + PAUSE_IF_REFUSED;
        while tokio::time::timeout_at(end, self.changed.notified()).await.is_ok() {
            if !self.has_documents() {
                return false;
            }
        }
        locked(&self.documents).is_refused = false;
        self.keep_changes_back();
        true
    }

    /// Whether there are documents. If not, the next one starts a new task.
    fn has_documents(&self) -> bool {
        let mut documents = locked(&self.documents);
        documents.forget_ended();
        documents.is_running = !documents.feeds.is_empty();
        documents.is_running
    }

    /// Tells the group about documents that were added or are not needed any more. Returns when to call this again.
    fn update(&self, group: &DocumentGroup) -> Option<Instant> {
        let now = Instant::now();
        let feeds = {
            let mut documents = locked(&self.documents);
            documents.forget_ended();
            if documents.has_new_target {
                // This group would resolve the new document for no environment.
                return None;
            }
            // Under the same lock as the plan: a document that is added while an update is planned does not notify this task.
            let feeds = documents.accepted_feeds();
            if group.is_empty() && feeds.len() < 2 {
                // The next document notifies this task.
                documents.update = None;
                return None;
            }
            if documents.update.is_none() {
                let mut added = feeds.iter().filter(|(name, _)| !group.follows(name)).peekable();
                if added.peek().is_some() {
                    documents.update = Some((now + GATHER_TIME, now + GATHER_TIME));
                    added.for_each(|(_, feed)| feed.keep_changes_back(now + MOVE_TIME));
                } else if feeds.len() < group.len() {
                    // Programs often close several documents one after another.
                    documents.update = Some((now + GATHER_TIME_MAX, now + GATHER_TIME_MAX));
                }
            }
            let (due, _) = documents.update?;
            if due > now {
                return Some(due);
            }
            documents.update = None;
            feeds
        };
        // Only a new stream has the revision up to which a document was opened.
        group.retain(|name| feeds.get(name).is_some_and(|feed| feed.is_shared()));
        if let Err(error) = group.add(feeds.into_keys()) {
            // The limit is that of all documents of a client.
            tracing::debug!(%error, "a document keeps its own stream");
        }
        None
    }
}

fn name_in_stream(address: &Address) -> Arc<str> {
    let Address { application, document, instance } = address;
    if instance.has_flat_names && !instance.is_for_secrets && !instance.evaluates_flags {
        format!("{FLAT}/{application}/{document}").into()
    } else {
        format!("{application}/{document}").into()
    }
}

/// Whether a name in a stream is that of an ordinary document.
fn is_nested(name: &str) -> bool {
    !name.starts_with('$')
}

fn target(instance: &Instance) -> GroupTarget {
    GroupTarget {
        environment: instance.environment.clone(),
        region: instance.region.clone(),
        labels: instance.labels.clone(),
        instance: instance.name.clone(),
        process: if instance.is_committed_only { 0 } else { *PROCESS },
    }
}

/// The task of a shared stream. It can end early, together with the runtime that has started it. The documents may belong to others, so
/// each follows its own stream then, until the program opens another document.
struct RunningTask {
    shared: Arc<SharedStream>,
    is_finished: bool,
}

impl Drop for RunningTask {
    fn drop(&mut self) {
        if self.is_finished {
            return;
        }
        {
            let mut documents = locked(&self.shared.documents);
            (documents.is_running, documents.is_refused) = (false, false);
        }
        self.shared.feeds().iter().for_each(|(_, feed)| feed.leave_shared_stream());
    }
}

/// Why a group is not followed any more.
enum End {
    /// There are no documents.
    Unused,
    /// The first document has joined secrets.
    NewTarget,
    /// The members refuse it.
    Refused,
}

/// Follows the documents of an instance as long as there are any.
async fn follow(client: Client, mut running: RunningTask) {
    let shared = Arc::clone(&running.shared);
    loop {
        let group = client.group_of_live_values(shared.take_target());
        let end = Reader::new(&shared).follow(&group).await;
        drop(group);
        match end {
            End::Unused => break,
            End::Refused if !shared.give_back_newer_kinds() => {
                shared.give_back();
                if !shared.wait_after_refusal().await {
                    break;
                }
            }
            End::Refused | End::NewTarget => shared.begin_again(),
        }
    }
    running.is_finished = true;
}

/// Whether a member refuses the stream because of its documents, or has no shared streams. Other errors concern each document.
fn is_refusal(error: &Error) -> bool {
    match (error.kind(), error.code()) {
        // As in etcd, errors of a login are invalid arguments.
        (_, Some("USER_NAME_EMPTY" | "AUTH_FAILED" | "AUTH_OLD" | "NO_PASSWORD_USER")) => false,
        (_, Some("TOO_MANY_DOCUMENTS")) | (Kind::Refused | Kind::Unsupported, _) => true,
        _ => false,
    }
}

/// Passes the states of a group on to the feeds.
struct Reader<'s> {
    shared: &'s SharedStream,
    /// What was published last: the round, the number of streams, and that of restores.
    round: u64,
    streams: u64,
    restores: u32,
    /// Whether the last state had a problem with the stream.
    had_trouble: bool,
    /// Until when changes wait for documents that the stream does not have yet.
    waits_until: Option<Instant>,
    /// Documents for a switch that all instances make at the same time.
    scheduled: BTreeMap<Arc<str>, (Instant, FeedEvent)>,
}

impl<'s> Reader<'s> {
    fn new(shared: &'s SharedStream) -> Self {
        Self {
            shared,
            round: 0,
            streams: 0,
            restores: 0,
            had_trouble: false,
            waits_until: None,
            scheduled: BTreeMap::new(),
        }
    }

    /// Follows the documents as long as this group can.
    async fn follow(&mut self, group: &DocumentGroup) -> End {
        let mut states = group.subscribe();
        while self.shared.has_documents() {
            let (has_new_target, nested_only_until) = {
                let documents = locked(&self.shared.documents);
                (documents.has_new_target, documents.nested_only_until)
            };
            if has_new_target {
                return End::NewTarget;
            }
            let update = self.shared.update(group);
            let state = Arc::clone(&states.borrow_and_update());
            if state.trouble.as_ref().is_some_and(is_refusal) {
                return End::Refused;
            }
            let is_complete = self.is_complete(&state);
            if is_complete {
                self.prepare(group, &state).await;
            }
            let heartbeat = group.heartbeat();
            for (_, feed) in self.shared.feeds() {
                feed.set_shared_heartbeat(heartbeat.clone());
            }
            if is_complete {
                self.publish(&state);
            }
            drop(state);
            self.switch();
            let switch = self.scheduled.values().map(|(at, _)| *at).min();
            let now = Instant::now();
            let waits = [self.waits_until, nested_only_until].into_iter().flatten();
            let wake = waits.filter(|until| *until > now).chain(update).chain(switch).min();
            tokio::select! {
                _ = states.changed() => {}
                () = self.shared.changed.notified() => {}
                () = tokio::time::sleep_until(wake.unwrap_or(now)), if wake.is_some() => {}
            }
        }
        End::Unused
    }

    /// Whether the state has all documents, or has waited for them long enough.
    fn is_complete(&mut self, state: &GroupState) -> bool {
        let is_missing = |(name, feed): &(Arc<str>, Arc<Feed>)| {
            !feed.is_shared() && feed.can_share() && !state.documents.contains_key(name)
        };
        if state.trouble.is_some() || !self.shared.feeds().iter().any(is_missing) {
            self.waits_until = None;
            return true;
        }
        if state.documents.is_empty() {
            // The group has just begun.
            return false;
        }
        let now = Instant::now();
        *self.waits_until.get_or_insert(now + MOVE_TIME) <= now
    }

    /// Loads the stored keys of flags that have changed. A document that cannot be published with the others leaves the stream.
    async fn prepare(&mut self, group: &DocumentGroup, state: &GroupState) {
        let deadline = Instant::now() + MOVE_TIME;
        for (name, feed) in self.shared.feeds() {
            let is_changed =
                |found: &&GroupedDocument| found.round > self.round || !feed.is_shared();
            let Some(document) = state.documents.get(&name).filter(is_changed) else {
                continue;
            };
            if feed.is_apart() {
                continue;
            }
            let is_ready = tokio::time::timeout_at(deadline, is_ready(&feed, document)).await;
            if is_ready != Ok(true) {
                self.scheduled.remove(&name);
                group.retain(|other| other != &*name);
                feed.stay_apart();
            }
        }
    }

    /// Publishes what has changed since the last state.
    fn publish(&mut self, state: &GroupState) {
        let is_new_stream = self.streams != state.streams;
        let is_restored = self.restores != state.restores;
        let has_trouble = state.trouble.is_some();
        // An agent keeps its stream open while it reaches no member.
        let is_connected = !has_trouble && (is_new_stream || self.had_trouble);
        let mut events = vec![];
        for (name, feed) in self.shared.feeds() {
            let Some(document) = state.documents.get(&name).filter(|_| !feed.is_apart()) else {
                continue;
            };
            let (restores, reached) = feed.last_read();
            let generation = feed.generation().unwrap_or(state.generation);
            let is_new = !feed.is_shared();
            if is_new && (state.generation, state.read_revision) < (generation, reached) {
                // The own stream is at a member that has later changes, or belongs to a restored cluster.
                continue;
            }
            // The cluster may be restored while a document moves.
            let is_restored = if is_new { state.generation > generation } else { is_restored };
            let restores = restores + u32::from(is_restored);
            let mut of_feed = vec![];
            if is_new || is_restored || document.round > self.round {
                let cluster = (restores, state.generation);
                of_feed = self.events(&name, &feed, document, state.read_revision, cluster);
            }
            if of_feed.is_empty() && (is_new || is_connected) {
                of_feed.push(if document.event.denied {
                    let cluster = (restores, state.generation);
                    event_of(&document.event, state.read_revision, cluster).0
                } else {
                    FeedEvent::Connected
                });
            }
            if !of_feed.is_empty() {
                events.push((feed, of_feed));
            }
        }
        (self.round, self.streams, self.restores) = (state.round, state.streams, state.restores);
        self.had_trouble = has_trouble;
        publish_together(&events);
        if let Some(error) = &state.trouble {
            let feeds = self.shared.feeds().into_iter().filter(|(_, feed)| feed.is_shared());
            let lost = feeds.map(|(_, feed)| (feed, vec![FeedEvent::Lost(error.clone())]));
            publish_together(&lost.collect::<Vec<_>>());
        }
    }

    /// The events of a document that has changed.
    fn events(
        &mut self,
        name: &Arc<str>,
        feed: &Feed,
        document: &GroupedDocument,
        read_revision: i64,
        cluster: (u32, u64),
    ) -> Vec<FeedEvent> {
        let mut events = vec![];
        let (current, wait) = event_of(&document.event, read_revision, cluster);
        // A newer document replaces the scheduled one, for example because the rollout was aborted.
        self.scheduled.remove(name);
        if !wait.is_zero() {
            self.scheduled.insert(Arc::clone(name), (Instant::now() + wait, current));
        } else if !feed.knows_missing(&current) {
            events.push(current);
        }
        let prepared = document.prepared.as_ref();
        events.extend(prepared.map(|event| event_of(event, read_revision, cluster).0));
        events
    }

    /// Publishes the documents that all instances use from now on.
    fn switch(&mut self) {
        let now = Instant::now();
        if !self.scheduled.values().any(|(at, _)| *at <= now) {
            return;
        }
        let feeds: HashMap<_, _> = self.shared.feeds().into_iter().collect();
        let mut events = vec![];
        self.scheduled.retain(|name, (at, event)| {
            let is_due = *at <= now + SAME_TIME;
            if let Some(feed) = feeds.get(name).filter(|_| is_due) {
                events.push((Arc::clone(feed), vec![event.clone()]));
            }
            !is_due
        });
        publish_together(&events);
    }
}

/// Whether a document of the shared stream can be published. Loads its stored keys.
async fn is_ready(feed: &Feed, document: &GroupedDocument) -> bool {
    if document.event.denied {
        // The own stream of flags asks for their compiled form.
        return !feed.has_flags();
    }
    let events = std::iter::once(&document.event).chain(&document.prepared);
    let states: Vec<_> = events.filter_map(|event| event.state.as_ref()).collect();
    for state in states {
        let body = state.body.as_deref().unwrap_or_default();
        if !feed.is_shareable(body, state.has_secrets) || feed.load_keys(body).await.is_err() {
            return false;
        }
    }
    true
}

/// The event of a response, and how long to wait before it is published. `cluster`: the number of restores, and the generation.
fn event_of(
    found: &api::WatchDocumentsResponse,
    read_revision: i64,
    cluster: (u32, u64),
) -> (FeedEvent, Duration) {
    let state = found.state.clone().unwrap_or_default();
    if state.body.is_some() {
        let (restores, generation) = cluster;
        return event(api::WatchConfigResponse { read_revision, ..state }, restores, generation);
    }
    let kind = if found.denied { Kind::Denied } else { Kind::NotFound };
    let why = Error::of(kind, OPERATION, &*found.message).with_code(Some(state.problem));
    let event = if found.denied {
        FeedEvent::Lost(why)
    } else {
        let (restores, generation) = cluster;
        FeedEvent::Missing { why, read_revision, restores, generation }
    };
    (event, Duration::ZERO)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use futures::FutureExt as _;

    use super::*;
    use crate::config::group::DocumentSource;
    use crate::config::live::feed::tests::{document, feeds, silent_client};

    const NAMES: [&str; 3] = ["limits", "prices", "texts"];

    fn shared_by(feeds: &[Arc<Feed>]) -> Arc<SharedStream> {
        let shared = Arc::<SharedStream>::default();
        for (name, feed) in NAMES.iter().zip(feeds) {
            assert!(feed.notify_shared_stream(&shared.changed));
            locked(&shared.documents).feeds.insert((*name).into(), Arc::downgrade(feed));
        }
        shared
    }

    /// A state with some documents at revision 5.
    fn state(names: &[&str], trouble: Option<Error>) -> GroupState {
        let documents = names.iter().map(|name| {
            let denied = *name == "prices";
            let body = Some("{}".into()).filter(|_| !denied);
            let state = Some(api::WatchConfigResponse { body, ..Default::default() });
            let event = api::WatchDocumentsResponse { state, denied, ..Default::default() };
            let document = GroupedDocument {
                event: Arc::new(event),
                prepared: None,
                source: DocumentSource::Member,
                round: 1,
                written: None,
            };
            (Arc::from(*name), document)
        });
        let documents = documents.collect();
        GroupState {
            documents,
            round: 1,
            read_revision: 5,
            streams: 1,
            trouble,
            ..Default::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_document_without_a_response_does_not_delay_others() {
        let feeds = feeds(&NAMES);
        let shared = shared_by(&feeds);
        let group = silent_client().group_of_live_values(GroupTarget::default());
        feeds[0].publish(document(1));
        assert!(shared.update(&group).is_none(), "one document needs no shared stream");
        feeds[1].publish(document(1));
        tokio::time::sleep_until(shared.update(&group).unwrap()).await;
        assert!(shared.update(&group).is_none());
        assert_eq!(NAMES.map(|name| group.follows(name)), [true, true, false]);
        assert!(Reader::new(&shared).is_complete(&state(&NAMES[..2], None)));
        // It follows when a member has accepted its name.
        while shared.changed.notified().now_or_never().is_some() {}
        feeds[2].publish(document(1));
        assert!(shared.changed.notified().now_or_never().is_some());
        assert!(!Reader::new(&shared).is_complete(&state(&NAMES[..2], None)));
        tokio::time::sleep_until(shared.update(&group).unwrap()).await;
        assert!(shared.update(&group).is_none());
        assert!(group.follows(NAMES[2]));
    }

    #[tokio::test]
    async fn documents_are_connected_again_when_an_agent_reaches_members() {
        let feeds = feeds(&NAMES);
        let shared = shared_by(&feeds);
        let mut reader = Reader::new(&shared);
        let problems = || feeds.iter().map(|feed| feed.lost().map(|error| error.kind().clone()));
        let away = Error::of(Kind::Unavailable, OPERATION, "the agent reaches no member");
        for _ in 0..2 {
            reader.publish(&state(&NAMES, None));
            assert_eq!(problems().collect::<Vec<_>>(), [None, Some(Kind::Denied), None]);
            reader.publish(&state(&NAMES, Some(away.clone())));
            assert!(problems().all(|kind| kind == Some(Kind::Unavailable)));
        }
    }

    #[tokio::test]
    async fn a_restore_of_the_cluster_while_documents_move_is_noticed() {
        let feeds = feeds(&NAMES);
        let shared = shared_by(&feeds);
        feeds[0].publish(document(3));
        // Its own stream has reached the restored cluster before.
        let restored = api::WatchConfigResponse {
            body: Some("{}".into()),
            read_revision: 4,
            ..Default::default()
        };
        feeds[2].publish(event(restored, 1, 1).0);
        let mut reader = Reader::new(&shared);
        reader.publish(&state(&NAMES, None));
        assert_eq!([feeds[0].last_read(), feeds[2].last_read()], [(0, 5), (1, 4)]);
        assert!(!feeds[2].is_shared(), "the shared stream has the state before the restore");
        let after = GroupState { generation: 1, restores: 1, round: 2, ..state(&NAMES, None) };
        reader.publish(&after);
        assert_eq!([feeds[0].last_read(), feeds[2].last_read()], [(1, 5), (1, 5)]);
        feeds[0].follow_own_stream();
        reader.publish(&GroupState { generation: 2, restores: 2, round: 3, ..after });
        assert_eq!([feeds[0].last_read(), feeds[2].last_read()], [(2, 5), (2, 5)]);
    }

    #[tokio::test]
    async fn documents_follow_their_own_streams_when_the_runtime_of_the_shared_one_ends() {
        let feeds = feeds(&NAMES);
        let shared = shared_by(&feeds);
        locked(&shared.documents).is_running = true;
        let events: Vec<_> = feeds.iter().map(|feed| (feed.clone(), vec![document(7)])).collect();
        publish_together(&events);
        let running = RunningTask { shared: Arc::clone(&shared), is_finished: false };
        let client = silent_client();
        std::thread::spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.unwrap();
            runtime.spawn(follow(client, running));
            runtime.block_on(tokio::task::yield_now());
        })
        .join()
        .unwrap();
        assert!(!feeds.iter().any(|feed| feed.is_shared()));
        assert!(!locked(&shared.documents).is_running);
    }

    #[test]
    fn only_errors_about_the_list_of_documents_end_the_shared_stream() {
        let error = |kind| Error::of(kind, OPERATION, "why");
        assert!(is_refusal(&error(Kind::Refused)));
        assert!(is_refusal(&error(Kind::Unsupported)));
        assert!(is_refusal(&error(Kind::Busy).with_code(Some("TOO_MANY_DOCUMENTS".into()))));
        for kind in [Kind::Busy, Kind::Unavailable, Kind::Denied, Kind::Unauthenticated] {
            assert!(!is_refusal(&error(kind)));
        }
        assert!(!is_refusal(&error(Kind::NotFound).with_code(Some("TENANT_NOT_FOUND".into()))));
        for code in ["USER_NAME_EMPTY", "AUTH_FAILED", "AUTH_OLD", "NO_PASSWORD_USER"] {
            assert!(!is_refusal(&error(Kind::Refused).with_code(Some(code.into()))), "{code}");
        }
    }
}

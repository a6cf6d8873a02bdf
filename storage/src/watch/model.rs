//! Model test: compares watches with a naive replay of all commits.
//!
//! Random programs contain commits, compactions, installed snapshots, new and canceled watchers, and streams that read
//! fast, slowly or not at all. Every watcher must receive exactly the events of a replay until it is canceled: in
//! order, complete revisions, without duplicates or gaps. The progress reported by a session must be correct at all
//! times.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use meridian_api::etcdserverpb::WatchResponse;
use meridian_core::changes::{Change, Changes};
use meridian_core::command::Commit;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::KeyValue;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};
use meridian_core::stamp::Stamp;
use proptest::prelude::*;
use proptest::sample::Index;
use prost::Message;

use super::event::EventOptions;
use super::hub::{Hub, Settings};
use super::program::{Op, Start, op};
use super::session::{Filters, Session, Step, Watch};

/// A commit that deletes a key.
pub(super) fn commit_of(revision: Revision, key: &[u8]) -> Commit {
    let row =
        Change { space: Space::RAW, key: Bytes::copy_from_slice(key), before: None, after: None };
    commit(revision, vec![row])
}

fn commit(revision: Revision, rows: Vec<Change>) -> Commit {
    Commit {
        tenant: TenantId::DEFAULT,
        log_id: LogId::default(),
        stamp: Stamp::default(),
        actor: "test".into(),
        changes: Changes { revision, rows },
    }
}

/// An event: revision, key, whether it is a deletion, previous value.
type SeenEvent = (Revision, Bytes, bool, Option<Bytes>);

/// A requested part of history: first and last revision, and whether previous versions are needed.
type HistoryRequest = (Revision, Revision, bool);

struct Watcher {
    watch: Watch,
    /// The first revision that it must receive.
    first: Revision,
    seen: Vec<SeenEvent>,
    /// Whether it was canceled, by its owner or because of compaction.
    over: bool,
}

pub(super) struct World {
    pub(super) hub: Arc<Hub>,
    state: BTreeMap<u8, Arc<KeyValue>>,
    commits: Vec<Commit>,
    compacted: Revision,
    sessions: Vec<(Session, Option<HistoryRequest>, BTreeMap<u32, Watcher>)>,
    finished: Vec<Watcher>,
    next_id: i64,
}

impl World {
    pub(super) fn new(ring: usize) -> Self {
        let settings = Settings { ring_commits_max: ring, ..Settings::default() };
        let hub = Arc::new(Hub::new(1, settings));
        let sessions =
            (0..3).map(|_| (Session::open(hub.clone()), None, BTreeMap::new())).collect();
        Self {
            hub,
            state: BTreeMap::new(),
            commits: vec![],
            compacted: 0,
            sessions,
            finished: vec![],
            next_id: 0,
        }
    }

    pub(super) fn revision(&self) -> Revision {
        1 + self.commits.len() as Revision
    }

    pub(super) fn make(&mut self, transactions: Vec<Vec<(u8, bool)>>) -> Vec<Arc<Commit>> {
        let mut new_commits = vec![];
        for transaction in transactions {
            let revision = self.revision() + 1;
            let mut rows = vec![];
            for (key, put) in transaction {
                let before = self.state.get(&key).cloned();
                let name = Bytes::from(vec![key]);
                let after = put.then(|| {
                    Arc::new(KeyValue {
                        key: name.clone(),
                        create_revision: before.as_ref().map_or(revision, |b| b.create_revision),
                        mod_revision: revision,
                        version: before.as_ref().map_or(1, |b| b.version + 1),
                        value: Bytes::from(format!("{revision}")),
                        lease: 0,
                    })
                });
                match &after {
                    Some(kv) => self.state.insert(key, kv.clone()),
                    None if before.is_none() => continue,
                    None => self.state.remove(&key),
                };
                rows.push(Change { space: Space::RAW, key: name, before, after });
            }
            if !rows.is_empty() {
                let commit = commit(revision, rows);
                self.commits.push(commit.clone());
                new_commits.push(Arc::new(commit));
            }
        }
        new_commits
    }

    fn run(&mut self, op: Op) {
        match op {
            Op::Commit(transactions) => {
                let new_commits = self.make(transactions);
                self.hub.publish(new_commits, self.revision());
            }
            Op::Install(transactions) => {
                self.make(transactions);
                self.hub.publish(vec![], self.revision());
            }
            Op::Dispatch => {
                self.hub.dispatch();
            }
            Op::Compact(at) => {
                let at = 1 + at.index(self.revision() as usize) as Revision;
                self.compacted = self.compacted.max(at);
            }
            Op::Create { session, start, end, from, no_put, no_delete, prev } => {
                self.create(session, start, end, from, Filters { no_put, no_delete }, prev);
            }
            Op::Cancel { session, watch } => {
                let at = session.index(self.sessions.len());
                let (session, _, watchers) = &mut self.sessions[at];
                let Some(slot) = watchers.keys().nth(watch.index(watchers.len().max(1))).copied()
                else {
                    return;
                };
                session.remove(slot);
                let mut watcher = watchers.remove(&slot).unwrap();
                watcher.over = true;
                self.finished.push(watcher);
            }
            Op::Read { session, steps, budget, history, dispatch_first } => {
                let at = session.index(self.sessions.len());
                self.read(at, usize::from(steps), budget, history, dispatch_first);
            }
        }
    }

    fn create(
        &mut self,
        session: Index,
        start: u8,
        end: Option<u8>,
        from: Start,
        filters: Filters,
        prev: bool,
    ) {
        let at = session.index(self.sessions.len());
        let range = KeyRange {
            start: Bytes::from(vec![start]),
            end: match end {
                None => RangeEnd::Single,
                Some(6) => RangeEnd::Open,
                Some(end) => RangeEnd::Before(Bytes::from(vec![end])),
            },
        };
        let revision = self.revision();
        let start = match from {
            Start::Now => 0,
            Start::Past(ago) => (revision - Revision::from(ago)).max(1),
            Start::Future(ahead) => revision + Revision::from(ahead),
        };
        if range.is_empty() || (start > 0 && start < self.compacted) {
            return;
        }
        self.next_id += 1;
        let watch = Watch {
            id: self.next_id,
            space: Space::RAW,
            range,
            start,
            seen: 0,
            filters,
            form: EventOptions { prev, keys_only: false },
            notes: 0,
        };
        let (session, _, watchers) = &mut self.sessions[at];
        let added = session.add(&watch, 0).unwrap();
        assert_eq!(added.revision, revision);
        let first = if start == 0 { revision + 1 } else { start };
        let watcher = Watcher { watch, first, seen: vec![], over: false };
        assert!(watchers.insert(added.slot, watcher).is_none());
    }

    /// Lets a session read. `history` is the number of revisions per read from history; zero lets the read wait.
    fn read(
        &mut self,
        at: usize,
        steps: usize,
        budget: usize,
        history: usize,
        dispatch_first: bool,
    ) -> bool {
        let Self { hub, commits, compacted, sessions, finished, .. } = self;
        let (session, requested_history, watchers) = &mut sessions[at];
        if dispatch_first {
            session.dispatch_all();
        }
        session.collect(Waker::noop(), *compacted);
        if dispatch_first {
            assert_eq!(hub.dispatched(), hub.revision());
        }
        let mut idle = false;
        for _ in 0..steps {
            match session.next(budget) {
                Step::Idle => {
                    idle = requested_history.is_none();
                    break;
                }
                Step::Yield => {}
                Step::ReadHistory { from, to, before } => {
                    assert!(
                        requested_history.is_none(),
                        "a second read from history was requested"
                    );
                    *requested_history = Some((from, to, before));
                }
                Step::Batch(batch) => {
                    let watcher = watchers.get_mut(&batch.slot).expect("the watch exists");
                    assert_eq!(batch.id, watcher.watch.id);
                    let mut body = vec![];
                    for event in batch.events() {
                        let mut written = bytes::BytesMut::new();
                        event.write(&mut written);
                        assert_eq!(written, event.shared());
                        body.extend_from_slice(&written);
                    }
                    assert_eq!(body.len(), batch.bytes);
                    let response = WatchResponse::decode(body.as_slice()).unwrap();
                    assert_eq!(response.events.len(), batch.events);
                    let mut batch_revisions = vec![];
                    for event in response.events {
                        let kv = event.kv.unwrap();
                        batch_revisions.push(kv.mod_revision);
                        watcher.seen.push((
                            kv.mod_revision,
                            kv.key,
                            event.r#type == 1,
                            event.prev_kv.map(|p| p.value),
                        ));
                    }
                    if let Some(live) = batch.live {
                        assert_eq!(batch_revisions.last(), Some(&live));
                    }
                    // Complete revisions: the batch contains all events of the replay between its first and last
                    // revision.
                    let (first, last) = (batch_revisions[0], *batch_revisions.last().unwrap());
                    let expected = replay(commits, &watcher.watch, first, last).len();
                    assert_eq!(batch_revisions.len(), expected, "a revision is incomplete");
                }
            }
        }
        if let Some((from, to, before)) = *requested_history
            && history > 0
        {
            *requested_history = None;
            let compacted = *compacted;
            for slot in session.compacted_watches(compacted) {
                session.remove(slot);
                let mut watcher = watchers.remove(&slot).unwrap();
                let next = watcher.seen.last().map_or(watcher.first, |s| s.0 + 1);
                assert!(
                    next < compacted,
                    "a watch was canceled that had received all compacted revisions"
                );
                watcher.over = true;
                finished.push(watcher);
            }
            if from < compacted {
                session.history_unavailable();
            } else {
                let read: Vec<Commit> = commits
                    .iter()
                    .filter(|c| (from..=to).contains(&c.changes.revision))
                    .take(history)
                    .cloned()
                    .map(|mut commit| {
                        // History omits previous versions if they are not needed.
                        if !before {
                            commit.changes.rows.iter_mut().for_each(|row| row.before = None);
                        }
                        commit
                    })
                    .collect();
                assert!(session.add_history(from, read));
            }
        }
        if let Some(up_to) = session.synced_revision() {
            for watcher in watchers.values() {
                check(commits, *compacted, watcher, Some(up_to));
            }
        }
        for slot in watchers.keys() {
            if let Some(up_to) = session.watch_synced_revision(*slot) {
                check(commits, *compacted, &watchers[slot], Some(up_to));
            }
        }
        idle
    }

    /// Lets all sessions read until no events are left.
    fn finish(mut self) {
        for at in 0..self.sessions.len() {
            let mut rounds = 0;
            while !self.read(at, 100, 1000, 3, true) {
                rounds += 1;
                assert!(rounds < 10_000, "a session does not become idle");
            }
            let up_to = self.sessions[at].0.synced_revision();
            let future = self.sessions[at]
                .2
                .values()
                .any(|w| w.first > self.hub.revision() && w.watch.start > 0);
            assert_eq!(
                up_to.is_none(),
                future,
                "only a watch with a future start revision prevents progress"
            );
        }
        let revision = self.revision();
        for (session, _, watchers) in &self.sessions {
            assert!(session.is_synced());
            assert_eq!(session.watches(), watchers.len());
            for watcher in watchers.values() {
                check(&self.commits, self.compacted, watcher, Some(revision));
            }
        }
        for watcher in &self.finished {
            check(&self.commits, self.compacted, watcher, None);
        }
        let Self { hub, sessions, .. } = self;
        drop(sessions);
        assert_eq!(hub.watchers(), 0);
    }
}

/// The events that a watch must receive from revision `first` to `last`.
fn replay(commits: &[Commit], watch: &Watch, first: Revision, last: Revision) -> Vec<SeenEvent> {
    let mut events = vec![];
    for commit in commits {
        let revision = commit.changes.revision;
        if revision < first || revision > last {
            continue;
        }
        for change in &commit.changes.rows {
            let delete = change.is_delete();
            let filtered = if delete { watch.filters.no_delete } else { watch.filters.no_put };
            if !filtered && watch.range.contains(&change.key) {
                let before = change.before.as_ref().map(|kv| kv.value.clone());
                events.push((revision, change.key.clone(), delete, before));
            }
        }
    }
    events
}

/// Compares the events of a watcher with the replay, up to `up_to` or, if `None`, up to its last event.
fn check(commits: &[Commit], compacted: Revision, watcher: &Watcher, up_to: Option<Revision>) {
    let last = watcher.seen.last().map_or(0, |s| s.0);
    let up_to = up_to.unwrap_or(last).max(last);
    let expected = replay(commits, &watcher.watch, watcher.first, up_to);
    let bare = |seen: &[SeenEvent]| -> Vec<_> {
        seen.iter().map(|(r, k, d, _)| (*r, k.clone(), *d)).collect()
    };
    assert_eq!(bare(&watcher.seen), bare(&expected), "{:?}", watcher.watch);
    for (seen, expected) in watcher.seen.iter().zip(&expected) {
        // Previous values are present if requested and not compacted, always correct, and absent if not requested.
        let prev_requested = watcher.watch.form.prev;
        assert!(seen.3.is_none() || (prev_requested && seen.3 == expected.3));
        assert!(seen.3 == expected.3 || !prev_requested || seen.0 <= compacted);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 2, ..ProptestConfig::default() })]

    #[test]
    fn every_watcher_receives_the_events_of_a_replay(
        ring in prop_oneof![Just(1_usize), Just(3), Just(64)],
        program in proptest::collection::vec(op(), 1..120),
    ) {
        let mut fixture = World::new(ring);
        for op in program {
            fixture.run(op);
        }
        fixture.finish();
    }
}

//! Tests of limits, progress notifications, closing and concurrency.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use bytes::Bytes;
use meridian_api::etcdserverpb::WatchResponse;
use meridian_core::key::{KeyRange, Space};
use meridian_core::revision::Revision;
use prost::Message;

use super::event::EventOptions;
use super::hub::{Hub, Settings};
use super::model::{World, commit_of};
use super::session::{Filters, Session, Step, Watch};

fn watch(id: i64, range: KeyRange, start: Revision, prev: bool) -> Watch {
    Watch {
        id,
        space: Space::RAW,
        range,
        start,
        seen: 0,
        filters: Filters::default(),
        form: EventOptions { prev, keys_only: false },
        notes: 0,
    }
}

#[test]
fn previous_values_are_included_until_their_revision_is_compacted() {
    for (compacted, shown) in [(0, true), (2, true), (3, false)] {
        let mut fixture = World::new(64);
        let mut session = Session::open(fixture.hub.clone());
        session.add(&watch(0, KeyRange::all(), 0, true), 0).unwrap();
        let commits = fixture.make(vec![vec![(1, true)], vec![(1, true)]]);
        fixture.hub.publish(commits, 3);
        session.dispatch_all();
        session.collect(Waker::noop(), compacted);
        let Step::Batch(batch) = session.next(1 << 20) else { panic!("a batch") };
        let mut body = vec![];
        batch.events().for_each(|event| body.extend_from_slice(&event.shared()));
        let response = WatchResponse::decode(body.as_slice()).unwrap();
        assert_eq!(response.events[0].prev_kv, None);
        assert_eq!(response.events[1].prev_kv.is_some(), shown, "compacted {compacted}");
    }
}

#[test]
fn history_without_previous_values_is_read_again_for_a_new_watch_that_needs_them() {
    let mut fixture = World::new(1);
    let commits = fixture.make(vec![vec![(1, true)], vec![(1, true)], vec![(2, true)]]);
    let past: Vec<_> = commits.iter().map(|commit| (**commit).clone()).collect();
    fixture.hub.publish(commits, 4);
    let mut session = Session::open(fixture.hub.clone());
    session.dispatch_all();
    session.add(&watch(0, KeyRange::all(), 2, false), 0).unwrap();
    session.collect(Waker::noop(), 0);
    let history_request = |session: &mut Session| match session.next(1 << 20) {
        Step::ReadHistory { from, before, .. } => (from, before),
        other => panic!("{other:?}"),
    };
    assert_eq!(history_request(&mut session), (2, false));
    // The second watch is added while history is being read.
    session.add(&watch(1, KeyRange::all(), 2, true), 0).unwrap();
    let mut read = past.clone();
    read.iter_mut().flat_map(|commit| &mut commit.changes.rows).for_each(|row| row.before = None);
    assert!(session.add_history(2, read));
    assert_eq!(history_request(&mut session), (2, true));
    assert!(session.add_history(2, past));
    let mut shown = vec![];
    while let Step::Batch(batch) = session.next(1 << 20) {
        for event in batch.events() {
            let response = WatchResponse::decode(event.shared()).unwrap();
            let prev = response.events[0].prev_kv.is_some();
            shown.push((batch.id, event.revision(), prev));
        }
    }
    shown.sort_unstable();
    let of = |id, second| [(id, 2, false), (id, 3, second), (id, 4, false)];
    assert_eq!(shown, [of(0, false), of(1, true)].concat());
}

#[test]
fn watches_above_the_limit_are_rejected_until_another_one_ends() {
    let hub = Arc::new(Hub::new(1, Settings::default()));
    let mut session = Session::open(hub.clone());
    let any = watch(0, KeyRange::all(), 0, false);
    let first = session.add(&any, 2).unwrap();
    session.add(&any, 2).unwrap();
    assert!(session.add(&any, 2).is_none());
    assert_eq!(hub.watchers(), 2);
    session.remove(first.slot);
    assert!(session.add(&any, 2).is_some());
    drop(session);
    assert_eq!(hub.watchers(), 0);
}

#[test]
fn progress_is_not_promised_below_a_revision_a_watch_waits_for() {
    let mut fixture = World::new(64);
    let mut session = Session::open(fixture.hub.clone());
    let added = session.add(&watch(0, KeyRange::all(), 3, false), 0).unwrap();
    let mut at = |fixture: &mut World, key| {
        let commits = fixture.make(vec![vec![(key, true)]]);
        fixture.hub.publish(commits, fixture.revision());
        session.dispatch_all();
        session.collect(Waker::noop(), 0);
        let mut seen = 0;
        while let Step::Batch(batch) = session.next(1 << 20) {
            seen += batch.events;
        }
        (seen, session.synced_revision(), session.watch_synced_revision(added.slot))
    };
    assert_eq!(at(&mut fixture, 1), (0, None, None));
    assert_eq!(at(&mut fixture, 1), (1, Some(3), Some(3)));
    assert_eq!(at(&mut fixture, 1), (1, Some(4), Some(4)));
}

#[test]
fn a_closed_hub_wakes_every_session() {
    struct Flag(AtomicBool);
    impl std::task::Wake for Flag {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::SeqCst);
        }
    }
    let hub = Arc::new(Hub::new(1, Settings::default()));
    let mut session = Session::open(hub.clone());
    let flag = Arc::new(Flag(AtomicBool::new(false)));
    session.collect(&Waker::from(flag.clone()), 0);
    hub.close();
    assert!(flag.0.load(Ordering::SeqCst) && hub.is_closed());
}

/// The apply thread, the dispatcher and streams run concurrently; no event is lost or duplicated.
#[test]
fn concurrent_threads_neither_lose_nor_duplicate_events() {
    const COMMITS: Revision = 20_000;
    let settings = Settings { ring_commits_max: 512, ..Settings::default() };
    let hub = Arc::new(Hub::new(1, settings));
    let done = Arc::new(AtomicBool::new(false));
    let readers: Vec<_> = (0_u8..4)
        .map(|reader| {
            let hub = hub.clone();
            std::thread::spawn(move || {
                let mut session = Session::open(hub);
                let range = KeyRange::single(Bytes::from(vec![reader]));
                let first = session.add(&watch(0, range, 2, false), 0).unwrap();
                let mut seen: Vec<Revision> = vec![];
                loop {
                    session.collect(Waker::noop(), 0);
                    match session.next(4096) {
                        Step::Idle | Step::Yield => std::thread::yield_now(),
                        Step::ReadHistory { from, to, .. } => {
                            let read = (from..=to.min(from + 999))
                                .map(|r| commit_of(r, &[(r % 5) as u8]))
                                .collect();
                            assert!(session.add_history(from, read));
                        }
                        Step::Batch(batch) => {
                            seen.extend(batch.events().map(|event| event.revision()));
                        }
                    }
                    if session.watch_synced_revision(first.slot) == Some(COMMITS + 1) {
                        return seen;
                    }
                }
            })
        })
        .collect();
    let dispatcher = std::thread::spawn({
        let (hub, done) = (hub.clone(), done.clone());
        move || {
            while !done.load(Ordering::SeqCst) || hub.dispatch() {
                hub.dispatch();
                std::thread::yield_now();
            }
        }
    });
    for revision in 2..=COMMITS + 1 {
        hub.publish(vec![Arc::new(commit_of(revision, &[(revision % 5) as u8]))], revision);
    }
    done.store(true, Ordering::SeqCst);
    dispatcher.join().unwrap();
    for (reader, thread) in readers.into_iter().enumerate() {
        let expected: Vec<Revision> =
            (2..=COMMITS + 1).filter(|r| *r % 5 == reader as Revision).collect();
        assert_eq!(thread.join().unwrap(), expected);
    }
}

#[test]
fn a_watch_from_now_on_omits_events_that_the_client_has_read() {
    let mut fixture = World::new(64);
    let mut session = Session::open(fixture.hub.clone());
    let mut any = watch(0, KeyRange::all(), 0, false);
    any.seen = 2;
    assert_eq!(session.add(&any, 0).unwrap().revision, 2);
    for expected in [0, 1] {
        let commits = fixture.make(vec![vec![(1, true)]]);
        fixture.hub.publish(commits, fixture.revision());
        session.dispatch_all();
        session.collect(Waker::noop(), 0);
        let mut seen = 0;
        while let Step::Batch(batch) = session.next(1 << 20) {
            seen += batch.events;
        }
        assert_eq!(seen, expected);
        assert_eq!(session.synced_revision(), Some(fixture.revision()));
    }
}

#[test]
fn a_watch_at_the_compacted_revision_gets_a_released_commit_from_the_history() {
    for starts_before in [true, false] {
        let hub = Arc::new(Hub::new(1, Settings { ring_bytes_max: 1, ..Settings::default() }));
        let (mut session, all) = (Session::open(hub.clone()), watch(0, KeyRange::all(), 2, false));
        if starts_before {
            session.add(&all, 0).unwrap();
        }
        hub.publish(vec![Arc::new(commit_of(2, b"k"))], 2);
        hub.release_compacted(2);
        if !starts_before {
            session.add(&all, 0).unwrap();
        }

        session.dispatch_all();
        session.collect(Waker::noop(), 2);
        assert!(session.compacted_watches(2).is_empty());
        assert!(matches!(session.next(1 << 20), Step::ReadHistory { from: 2, to: 2, .. }));
        assert!(session.add_history(2, vec![commit_of(2, b"k")]));

        hub.publish(vec![Arc::new(commit_of(3, b"k"))], 3);
        session.dispatch_all();
        session.collect(Waker::noop(), 2);
        let mut seen = vec![];
        while let Step::Batch(batch) = session.next(1 << 20) {
            seen.extend(batch.events().map(|event| event.revision()));
        }
        assert_eq!(seen, [2, 3], "starts before: {starts_before}");
    }
}

#[test]
fn a_compaction_releases_the_last_commit_only_if_it_is_too_large() {
    for (ring_bytes_max, compacted, is_kept) in [(1, 2, false), (1, 1, true), (16 << 20, 2, true)] {
        let settings = Settings { ring_bytes_max, ..Settings::default() };
        let hub = Hub::new(1, settings.clone());
        hub.publish(vec![Arc::new(commit_of(2, b"k"))], 2);

        hub.release_compacted(compacted);
        assert_eq!(settings.all_rings_bytes.load(Ordering::Relaxed) > 0, is_kept);
        assert_eq!((hub.oldest(), hub.revision()), (if is_kept { 2 } else { 3 }, 2));
    }
}

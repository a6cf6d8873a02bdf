//! The history against a naive model: random batches, restarts, power loss.

use std::sync::Arc;
use std::thread;

use meridian_core::name::TenantId;
use proptest::prelude::*;

use super::naive::{BatchGenerator, Naive, flatten, small_settings};
use crate::backend::memory::Memory;
use crate::backend::tests::rows;
use crate::history::{History, Settings};
use crate::row::RowPosition;

#[derive(Clone, Debug)]
enum Step {
    Write(u32, u64),
    Compact(u32),
    Remove(u32),
    Flush,
    Restart,
    PowerLoss,
    Commits(u32, u64, u64, usize),
    Pin,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (1u32..4, 1u64..40).prop_map(|(tenant, n)| Step::Write(tenant, n)),
        2 => (1u32..4).prop_map(Step::Compact),
        1 => (4u32..8).prop_map(Step::Remove),
        1 => (4u32..8, 1u64..40).prop_map(|(tenant, n)| Step::Write(tenant, n)),
        2 => Just(Step::Flush),
        1 => Just(Step::Restart),
        1 => Just(Step::PowerLoss),
        3 => (1u32..8, any::<u64>(), any::<u64>(), 1usize..20)
            .prop_map(|(tenant, from, to, most)| Step::Commits(tenant, from, to, most)),
        1 => Just(Step::Pin),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 6, ..ProptestConfig::default() })]

    #[test]
    fn history_answers_as_a_naive_map_does(seed in any::<u64>(), steps in proptest::collection::vec(step(), 1..40)) {
        run(seed, steps);
    }
}

fn run(seed: u64, steps: Vec<Step>) {
    let backend = Arc::new(Memory::new());
    let (mut history, rows) = History::with_backend(backend.clone(), small_settings()).unwrap();
    assert!(rows.is_none());
    let mut maker = BatchGenerator::new(seed);
    let mut naive = Naive::default();
    // The states since the last flush: a power loss may restore any of them.
    let mut since_flush: Vec<Naive> = vec![naive.clone()];
    let mut removed = Vec::new();
    for step in steps {
        match step {
            Step::Write(tenant, n) if !removed.contains(&tenant) => {
                let batch = maker.batch(TenantId(tenant), n);
                naive.absorb(&batch);
                since_flush.push(naive.clone());
                history.submit(batch);
            }
            Step::Write(..) => {}
            Step::Compact(tenant) => {
                let batch = maker.compact(TenantId(tenant));
                naive.absorb(&batch);
                since_flush.push(naive.clone());
                history.submit(batch);
            }
            Step::Remove(tenant) => {
                removed.push(tenant);
                let batch = maker.remove(TenantId(tenant));
                naive.absorb(&batch);
                since_flush.push(naive.clone());
                history.submit(batch);
            }
            Step::Flush => {
                assert_eq!(history.flush().unwrap(), naive.applied);
                since_flush = vec![naive.clone()];
            }
            Step::Restart => {
                drop(history);
                let (reopened, rows) =
                    History::with_backend(backend.clone(), small_settings()).unwrap();
                history = reopened;
                let loaded = rows.map(|mut rows| Naive::of(rows.as_mut())).unwrap_or_default();
                assert_eq!(loaded, naive, "a clean stop writes everything");
            }
            Step::PowerLoss => {
                drop(history);
                backend.lose_unflushed();
                let (reopened, rows) =
                    History::with_backend(backend.clone(), small_settings()).unwrap();
                let loaded = rows.map(|mut rows| Naive::of(rows.as_mut())).unwrap_or_default();
                assert!(
                    since_flush.contains(&loaded),
                    "the rows are those of one applied position"
                );
                // The log would replay the lost batches; here they are loaded as a snapshot.
                reopened.reset(&mut naive.clone()).unwrap();
                reopened.flush().unwrap();
                // A reset of a history in memory replaces its backend: continue with a copy.
                drop(reopened);
                let (fresh, _) = History::with_backend(backend.clone(), small_settings()).unwrap();
                fresh.reset(&mut naive.clone()).unwrap();
                history = fresh;
                naive.check(&history);
                return;
            }
            Step::Commits(tenant, ..) if removed.contains(&tenant) => {}
            Step::Commits(tenant, from, to, most) => {
                let tenant = TenantId(tenant);
                let top = maker.revision(tenant) as u64 + 2;
                let (from, to) = ((from % top) as i64, (to % top) as i64);
                // At or below the compacted revision, pending drops may or may not have taken effect.
                let from = from.max(maker.compacted(tenant) + 1);
                let expected = naive.commits(tenant, from, to, most);
                let read = |before| history.commits(tenant, from, to, most, usize::MAX, before);
                assert_eq!(flatten(&read(true).unwrap()), expected);
                let bare = |(revision, rows): (i64, Vec<(_, _, _)>)| {
                    let rows = rows.into_iter().map(|(key, _, after)| (key, None, after));
                    (revision, rows.collect::<Vec<_>>())
                };
                let expected: Vec<_> = expected.into_iter().map(bare).collect();
                assert_eq!(flatten(&read(false).unwrap()), expected);
            }
            Step::Pin => {
                // All current versions stay readable although everything is compacted meanwhile.
                let before = naive.clone();
                let pin = history.pin();
                for tenant in [1, 2, 3] {
                    let batch = maker.compact(TenantId(tenant));
                    naive.absorb(&batch);
                    since_flush.push(naive.clone());
                    history.submit(batch);
                }
                history.flush().unwrap();
                since_flush = vec![naive.clone()];
                for tenant in [1, 2, 3].map(TenantId) {
                    let mut rows = Vec::new();
                    pin.versions(tenant, i64::MAX, &mut |row| {
                        rows.push((**row).clone());
                        Ok(())
                    })
                    .unwrap();
                    let wanted = before.versions.range((tenant, RowPosition::default())..);
                    let wanted = wanted.take_while(|((of, _), _)| *of == tenant);
                    // Drops submitted before the pin may take effect after it: there may be more rows.
                    rows.retain(|row| before.versions.contains_key(&(tenant, row.at)));
                    assert!(wanted.map(|(_, row)| row).eq(rows.iter()));
                }
            }
        }
        naive.check(&history);
    }
}

#[test]
fn dropped_versions_are_gone_for_good_once_they_are_written() {
    let backend = Arc::new(Memory::new());
    let (history, _) = History::with_backend(backend.clone(), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(3);
    let mut naive = Naive::default();
    for _ in 0..50 {
        let batch = maker.batch(TenantId(1), 20);
        naive.absorb(&batch);
        history.submit(batch);
    }
    history.flush().unwrap();
    let all = naive.versions.len();
    let batch = maker.compact(TenantId(1));
    let dropped = batch.dropped.clone();
    naive.absorb(&batch);
    history.submit(batch);
    history.flush().unwrap();
    history.flush().unwrap();
    assert!(dropped.len() > all / 2);
    for (tenant, at) in dropped {
        assert_eq!(history.version(tenant, at).unwrap(), None);
    }
    naive.check(&history);
    // The writer thread continues to rewrite blocks until few dead rows are left.
    while history.shared().state.lock().index.as_ref().unwrap().has_work(16) {
        std::thread::yield_now();
    }
    let totals = history.shared().state.lock().index.as_ref().unwrap().totals();
    assert!((totals.rows as usize) < all / 2, "{totals:?} of {all}");
    drop(history);
    let (_, rows) = History::with_backend(backend, small_settings()).unwrap();
    assert_eq!(Naive::of(rows.unwrap().as_mut()), naive);
}

#[test]
fn submit_blocks_at_the_bound_and_nothing_is_lost() {
    let settings = crate::history::Settings { pending_bytes_max: 8 << 10, ..small_settings() };
    let (history, _) = History::with_backend(Arc::new(Memory::new()), settings).unwrap();
    let mut maker = BatchGenerator::new(5);
    let mut naive = Naive::default();
    for _ in 0..200 {
        let batch = maker.batch(TenantId(1), 10);
        naive.absorb(&batch);
        history.submit(batch);
        // The batch being written and one batch above the limit may be pending.
        assert!(history.shared().state.lock().pending_bytes() < 64 << 10);
    }
    naive.check(&history);
}

#[test]
fn pending_rows_are_written_in_portions_and_flushed_completely() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(7);
    let mut naive = Naive::default();
    let written = || history.shared().state.lock().writes;
    let before = {
        let _write_lock = history.shared().write_lock.lock();
        for _ in 0..100 {
            let batch = maker.batch(TenantId(1), 10);
            naive.absorb(&batch);
            history.submit(batch);
        }
        naive.check(&history);
        written()
    };
    history.flush().unwrap();
    assert!(history.shared().state.lock().backlog.is_empty());
    assert!(written() - before > 4, "everything was written at once");
    naive.check(&history);
}

#[test]
fn a_flush_does_not_wait_for_later_batches() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(8);
    let shared = history.shared();
    let _write_lock = shared.write_lock.lock();
    history.submit(maker.batch(TenantId(1), 10));
    let flush_upto = shared.state.lock().batches;
    for _ in 0..100 {
        history.submit(maker.batch(TenantId(1), 10));
    }
    let plan = shared.take_portion();
    assert!(!shared.state.lock().backlog.is_empty());
    assert!(plan.writing.number >= flush_upto);
}

#[test]
fn a_flush_includes_drops_without_new_entries() {
    let mut differences = 0;
    for batches in 1..40 {
        let (history, _) =
            History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
        let mut maker = BatchGenerator::new(9);
        let shared = history.shared();
        let _write_lock = shared.write_lock.lock();
        for _ in 0..batches {
            history.submit(maker.batch(TenantId(1), 10));
        }
        let applied = history.applied();
        history.submit(maker.compact(TenantId(1)));
        assert_eq!(history.applied(), applied);
        let flush_upto = shared.state.lock().batches;
        while !shared.state.lock().backlog.is_empty() {
            let plan = shared.take_portion();
            let drops = !plan.writing.dropped.is_empty();
            assert_eq!(plan.writing.number >= flush_upto, drops);
            differences += usize::from(drops && plan.writing.rows.is_empty());
        }
    }
    assert!(differences > 0, "drops were always written with the rows before them");
}

#[test]
fn a_flush_covers_what_was_submitted_before_it() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(10);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..50 {
                    let submitted = history.applied();
                    assert!(history.flush().unwrap() >= submitted);
                }
            });
        }
        for _ in 0..200 {
            history.submit(maker.batch(TenantId(1), 10));
        }
    });
}

#[test]
fn any_number_of_threads_can_wait_for_a_flush() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    thread::scope(|scope| {
        let write_lock = history.shared().write_lock.lock();
        let flushes: Vec<_> = (0..1100)
            .map(|_| {
                let thread = thread::Builder::new().stack_size(64 << 10);
                thread.spawn_scoped(scope, || history.flush()).unwrap()
            })
            .collect();
        drop(write_lock);
        for flush in flushes {
            flush.join().unwrap().unwrap();
        }
    });
}

#[test]
fn a_pin_that_ends_during_a_write_does_not_restore_dropped_versions() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let shared = history.shared();
    let mut maker = BatchGenerator::new(11);
    maker.keys = 3;
    history.submit(maker.batch(TenantId(1), 5));
    let pin = history.pin();
    let compaction = maker.compact(TenantId(1));
    let dropped = compaction.dropped.clone();
    assert!(!dropped.is_empty());
    history.submit(compaction);
    history.flush().unwrap();
    {
        let _write_lock = shared.write_lock.lock();
        history.submit(maker.batch(TenantId(1), 20));
        let mut plan = shared.take_portion();
        shared.plan_rows(&mut plan).unwrap();
        assert_eq!(plan.deleted.len(), 1, "the block with the dropped versions");
        drop(pin);
        shared.write(plan).unwrap();
    }
    for (tenant, at) in dropped {
        assert_eq!(history.version(tenant, at).unwrap(), None);
    }
}

/// Requests must not wait for the processor because of this thread.
#[cfg(target_os = "linux")]
#[test]
fn the_writer_thread_has_a_lower_priority() {
    let nice = || rustix::process::getpriority_process(None).unwrap();
    let (send, receive) = std::sync::mpsc::sync_channel(1);
    let settings = crate::history::Settings {
        on_fault: Arc::new(move |_| send.send(nice()).unwrap()),
        ..small_settings()
    };
    let (history, _) = History::with_backend(Arc::new(Memory::new()), settings).unwrap();
    let mut batch = BatchGenerator::new(12).batch(TenantId(1), 5);
    history.submit(batch.clone());
    history.flush().unwrap();
    // The writer thread finds the rows that were submitted twice, and reports the fault.
    batch.applied.index += 1;
    history.submit(batch);
    assert!(receive.recv().unwrap() > nice());
}

/// The backend needs memory for each value.
#[test]
fn many_rows_and_facts_share_a_value() {
    let backend = Arc::new(Memory::new());
    let (history, _) = History::with_backend(backend.clone(), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(13);
    for _ in 0..100 {
        history.submit(maker.batch(TenantId(1), 20));
    }
    history.flush().unwrap();
    let state = history.shared().state.lock();
    let blocks = state.index.as_ref().unwrap().totals();
    assert!(blocks.rows > 20 * blocks.blocks, "{blocks:?}");
    let values = rows(backend.as_ref(), b"r", b"", usize::MAX);
    assert!(values.len() < 20, "{} values for facts", values.len());
}

#[test]
fn commits_end_at_the_bound_of_bytes_but_hold_at_least_one() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(6);
    history.submit(maker.batch(TenantId(1), 50));
    let first = history.commits(TenantId(1), 0, i64::MAX, 100, 0, true).unwrap();
    assert_eq!(first.len(), 1);
    let some = history.commits(TenantId(1), 0, i64::MAX, 100, 1000, true).unwrap();
    assert!(some.len() > 1 && some.len() < 50);
}

#[test]
fn rows_submitted_twice_stop_the_history() {
    let (history, _) = History::with_backend(Arc::new(Memory::new()), small_settings()).unwrap();
    let mut maker = BatchGenerator::new(7);
    let mut batch = maker.batch(TenantId(1), 5);
    history.submit(batch.clone());
    history.flush().unwrap();
    batch.applied.index += 1;
    history.submit(batch);
    assert!(history.flush().is_err());
    assert!(history.poisoned().is_some());
    // Afterwards it neither blocks nor panics.
    history.submit(maker.batch(TenantId(1), 5));
    assert!(history.version(TenantId(1), RowPosition::default()).is_err());
}

#[test]
fn a_read_of_one_version_caches_its_block_but_a_scan_does_not() {
    let (history, tenant) = (History::in_memory(Settings::default()).unwrap(), TenantId(1));
    let mut generator = BatchGenerator::new(1);
    generator.value_bytes = 4000;
    let batch = generator.batch(tenant, 100);
    history.submit(batch.clone());
    history.flush().unwrap();
    assert!(!history.commits(tenant, 0, i64::MAX, 1000, usize::MAX, false).unwrap().is_empty());
    assert!(batch.created.iter().all(|(_, row)| !history.is_in_memory(tenant, row.at)));
    for (_, row) in &batch.created {
        assert_eq!(history.version(tenant, row.at).unwrap().as_ref(), Some(row));
        assert!(history.is_in_memory(tenant, row.at));
    }
}

//! Tests of shares, scheduling and limits.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use meridian_store::name::{TenantId, TenantName};

use super::*;
use crate::authn::Requester;

fn ctx() -> RequestContext {
    RequestContext {
        tenant: TenantName::new("busy").unwrap(),
        requester: Requester::Anonymous,
        request_id: None,
        deadline: tokio::time::Instant::now() + Duration::from_mins(1),
        callers_deadline: None,
        require_leader: false,
        allows_stale: false,
        client_api_version: None,
        is_counted_by_client: false,
        reason: Box::default(),
        ticket: Box::default(),
        claimed_name: "".into(),
        propose: None,
        break_glass: false,
        is_urgent: false,
        fixed_ms: None,
    }
}

const BUSY: Lane = Lane::Tenant(TenantId(1));
const QUIET: Lane = Lane::Tenant(TenantId(2));

fn enter(admission: &Arc<Admission>, lane: Lane, bytes: usize) -> EnterResult {
    admission.enter_or_wait(lane, bytes, &ctx()).unwrap()
}

fn opened(result: EnterResult) -> Option<WritePermit> {
    match result {
        EnterResult::Admitted(pass) => Some(pass),
        EnterResult::Queued(_) => None,
    }
}

#[test]
fn a_tenant_alone_fills_the_window_and_then_waits() {
    let admission = Arc::new(Admission::default());
    let passes: Vec<_> =
        (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 100)).unwrap()).collect();
    let EnterResult::Queued(mut waiting) = enter(&admission, BUSY, 100) else { panic!("no bound") };
    assert!(waiting.try_recv().is_err());
    drop(passes.into_iter().next());
    assert!(waiting.try_recv().is_ok());
}

#[test]
fn a_quiet_tenant_enters_a_window_that_is_full_of_anothers_writes() {
    let admission = Arc::new(Admission::default());
    let _full: Vec<_> =
        (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 100)).unwrap()).collect();
    assert!(opened(enter(&admission, QUIET, 100)).is_some());
}

#[tokio::test(start_paused = true)]
async fn two_writing_tenants_get_equal_shares() {
    let admission = Arc::new(Admission::default());
    let mut passes: VecDeque<_> =
        (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 100)).unwrap()).collect();
    let _quiet = opened(enter(&admission, QUIET, 100)).unwrap();
    let mut waiting: Vec<_> = (0..WINDOW)
        .map(|_| match enter(&admission, BUSY, 100) {
            EnterResult::Queued(ready) => ready,
            EnterResult::Admitted(_) => panic!("a busy tenant kept the whole window"),
        })
        .collect();
    // The size of the window depends on the latency. Admitted writes stay within the share.
    let mut entered = vec![];
    while let Some(pass) = passes.pop_front() {
        drop(pass);
        let before = entered.len();
        entered.extend(waiting.iter_mut().filter_map(|ready| ready.try_recv().ok()));
        if entered.len() > before {
            let share = admission.state.lock().share();
            assert!(passes.len() + entered.len() <= share, "beyond {share}");
        }
    }
    assert!(!entered.is_empty() && entered.len() <= window::WINDOW_MAX / 2);
}

#[test]
fn writers_on_other_members_count() {
    let admission = Arc::new(Admission::default());
    admission.set_writers(2);
    let entered = (0..WINDOW).filter_map(|_| opened(enter(&admission, BUSY, 100)));
    let entered: Vec<_> = entered.collect();
    assert_eq!(entered.len(), admission.state.lock().share());
    assert!(entered.len() < WINDOW / 2);
    admission.set_writers(1);
    assert!(opened(enter(&admission, BUSY, 100)).is_none(), "others are waiting");
}

#[tokio::test]
async fn a_tenant_with_many_writers_writes_in_batches_while_others_write() {
    let admission = Arc::new(Admission::default());
    admission.set_writers(2);
    let (mut held, mut waiting) = (vec![], VecDeque::new());
    for _ in 0..OVERDUE_WRITES_MIN {
        match enter(&admission, BUSY, 100) {
            EnterResult::Admitted(pass) => held.push(pass),
            EnterResult::Queued(ready) => waiting.push_back(ready),
        }
    }
    // The writes admitted before the tenant was crowded finish; then the first batch has one write.
    held.clear();
    held.push(waiting.pop_front().unwrap().await.unwrap());
    for _ in 0..5 {
        let first = held.pop().unwrap();
        while let Some(pass) = held.pop() {
            drop(pass);
            assert!(opened(enter(&admission, QUIET, 100)).is_some());
        }
        let called = |ready: &mut oneshot::Receiver<WritePermit>| ready.try_recv().is_ok();
        assert!(!waiting.iter_mut().any(called), "a batch is in flight");
        drop(first);
        assert!(!waiting.iter_mut().any(called), "there is a pause after a batch");
        held.push(waiting.pop_front().unwrap().await.unwrap());
        let share = admission.state.lock().share();
        while held.len() < share {
            held.push(waiting.pop_front().unwrap().try_recv().unwrap());
        }
        assert!(waiting[0].try_recv().is_err(), "more than its share");
    }
}

#[tokio::test(start_paused = true)]
async fn overdue_writes_get_a_larger_share_and_others_still_enter() {
    let admission = Arc::new(Admission::default());
    admission.set_writers(2);
    let (mut held, mut waiting) = (vec![], vec![]);
    for _ in 0..WINDOW {
        match enter(&admission, BUSY, 100) {
            EnterResult::Admitted(pass) => held.push(pass),
            EnterResult::Queued(ready) => waiting.push(ready),
        }
    }
    tokio::time::advance(OVERDUE).await;
    {
        // 2,000 writes per second, and no further sweep.
        let (mut state, now) = (admission.state.lock(), Instant::now() + Duration::from_hours(1));
        (state.swept, state.finished) = (now.checked_sub(RECENT / 2), 1000);
        state.queues.values_mut().for_each(|queue| queue.last_write = now);
        state.sweep(now);
    }
    held.pop();
    held.extend(waiting.iter_mut().filter_map(|ready| ready.try_recv().ok()));
    assert_eq!(held.len(), 200);
    assert!(opened(enter(&admission, QUIET, 100)).is_some());
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_tenant_loses_its_old_writes_and_urgent_ones_go_first() {
    let admission = Arc::new(Admission::default());
    let full = opened(enter(&admission, BUSY, WINDOW_BYTES));
    let wait = |is_urgent| {
        let ctx = RequestContext { is_urgent, ..ctx() };
        match admission.enter_or_wait(BUSY, WINDOW_BYTES, &ctx).unwrap() {
            EnterResult::Queued(ready) => ready,
            EnterResult::Admitted(_) => panic!("no bound"),
        }
    };
    let mut old = wait(false);
    tokio::time::advance(OVERLOADED_WAIT_MAX).await;
    let mut new = wait(false);
    admission.shed(TenantId(1), Instant::now());
    assert_eq!(old.try_recv().err(), Some(oneshot::error::TryRecvError::Closed));
    let mut urgent = wait(true);
    drop(full);
    let first = urgent.try_recv().unwrap();
    assert!(new.try_recv().is_err());
    drop(first);
    assert!(new.try_recv().is_ok());
    assert_eq!(admission.state.lock().waiting_bytes, 0);
}

#[test]
fn two_tenants_with_long_queues_both_make_progress() {
    let admission = Arc::new(Admission::default());
    // Both tenants have their share in flight and further writes in the queue: one large writes, the other small ones.
    let mut held = vec![];
    let mut lines: Vec<(Lane, usize, oneshot::Receiver<WritePermit>)> = vec![];
    for _ in 0..400 {
        for (lane, bytes) in [(BUSY, 15 << 10), (QUIET, 1 << 10)] {
            match enter(&admission, lane, bytes) {
                EnterResult::Admitted(pass) => held.push(pass),
                EnterResult::Queued(ready) => lines.push((lane, bytes, ready)),
            }
        }
    }
    let mut bytes_by_lane = [0usize; 2];
    let mut rounds = 0;
    while rounds < 120 && !held.is_empty() {
        rounds += 1;
        drop(held.remove(0));
        lines.retain_mut(|(lane, bytes, ready)| match ready.try_recv() {
            Ok(pass) => {
                bytes_by_lane[usize::from(*lane == QUIET)] += *bytes;
                held.push(pass);
                false
            }
            Err(_) => true,
        });
    }
    let [busy, quiet] = bytes_by_lane;
    assert!(quiet > 0 && busy > 0, "{busy} {quiet}");
}

#[test]
fn a_full_queue_rejects_writes_and_names_the_tenant() {
    let admission = Arc::new(Admission::default());
    let _full: Vec<_> = (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 1)).unwrap()).collect();
    let _line: Vec<_> = (0..WAITING_PER_TENANT).map(|_| enter(&admission, BUSY, 1)).collect();
    let Err(error) = admission.enter_or_wait(BUSY, 1, &ctx()) else { panic!("no bound") };
    assert_eq!(error.to_string(), "etcdserver: too many requests");
    assert!(error.hint().unwrap().contains("tenant busy"));
}

#[test]
fn writes_of_the_cluster_do_not_wait_for_tenants() {
    let admission = Arc::new(Admission::default());
    let _full: Vec<_> = (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 1)).unwrap()).collect();
    let _line: Vec<_> = (0..10).map(|_| enter(&admission, BUSY, 1)).collect();
    assert!(opened(enter(&admission, Lane::Priority, 1 << 20)).is_some());
}

#[test]
fn a_cancelled_waiter_leaves_the_queue() {
    let admission = Arc::new(Admission::default());
    let mut full: Vec<_> =
        (0..WINDOW).map(|_| opened(enter(&admission, BUSY, 1)).unwrap()).collect();
    let abandoned = enter(&admission, BUSY, 1);
    let EnterResult::Queued(mut next) = enter(&admission, BUSY, 1) else { panic!("no bound") };
    drop(abandoned);
    full.pop();
    assert!(next.try_recv().is_ok());
}

#[test]
fn the_share_of_an_inactive_tenant_is_given_to_waiting_ones() {
    let admission = Arc::new(Admission::default());
    drop(opened(enter(&admission, QUIET, 1)).unwrap());
    let mut held = vec![];
    let mut waiting = vec![];
    for _ in 0..200 {
        match enter(&admission, BUSY, 1) {
            EnterResult::Admitted(pass) => held.push(pass),
            EnterResult::Queued(ready) => waiting.push(ready),
        }
    }
    assert!(!waiting.is_empty(), "two tenants write");
    {
        let mut state = admission.state.lock();
        let long_ago = Instant::now().checked_sub(2 * RECENT).unwrap();
        state.swept = Some(long_ago);
        for line in state.queues.values_mut() {
            line.last_write = long_ago;
        }
    }
    held.pop();
    let called: Vec<_> = waiting.iter_mut().filter_map(|ready| ready.try_recv().ok()).collect();
    assert_eq!(called.len(), waiting.len());
}

#[test]
fn returned_permits_leave_no_state() {
    let admission = Arc::new(Admission::default());
    let mut held: VecDeque<WritePermit> = VecDeque::new();
    let mut lines = vec![];
    for n in 0..5000usize {
        let lane = Lane::Tenant(TenantId((n % 7) as u32));
        match enter(&admission, lane, n) {
            EnterResult::Admitted(pass) => held.push_back(pass),
            EnterResult::Queued(ready) => lines.push(ready),
        }
        lines.retain_mut(|ready| match ready.try_recv() {
            Ok(pass) => {
                held.push_back(pass);
                false
            }
            Err(_) => true,
        });
        if n % 3 == 0 {
            drop(held.pop_front());
        }
    }
    while let Some(pass) = held.pop_front() {
        drop(pass);
        lines.retain_mut(|ready| match ready.try_recv() {
            Ok(pass) => {
                held.push_back(pass);
                false
            }
            Err(_) => true,
        });
    }
    assert!(lines.is_empty(), "{} writes were forgotten", lines.len());
    let state = admission.state.lock();
    assert_eq!((state.in_flight, state.in_flight_bytes, state.waiting_bytes), (0, 0, 0));
}

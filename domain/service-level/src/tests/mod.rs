//! Service levels on a simulated clock: the steps of leaders, and what people see.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod definitions;
mod store;

use std::sync::Arc;

use meridian_access::principal::Principal;
use meridian_access::request::Call;
use meridian_access::request::FeatureWrite as _;
use meridian_core::time::{DAY_MS, HOUR_MS, MINUTE_MS};

use self::store::Store;
use crate::advance::{AdvanceServiceLevels, Batch, IsDue, QueryAnswer};
use crate::calendar::{Month, time};
use crate::documents::{KnownLevels, Source};
use crate::name::ObjectiveName;
use crate::reading::{Observation, Reading, Sums, windows};
use crate::request::{
    AlertKind, AreRestrictionsDue, FindAlerts, ListLevels, ReportGaps, ReportMonth,
    RestrictChanges, ShowLevel,
};
use crate::tally::{Counts, Signal, Tally};

const WRITES: &str = r#"{"service": "meridian", "timeWindow": {"duration": "720h"}, "objectives": [
    {"name": "writes", "type": "availability", "target": 0.999, "requests": "writes"}]}"#;

fn start() -> u64 {
    time("2026-11-10T00:00:00Z").unwrap()
}

fn name(text: &str) -> ObjectiveName {
    text.parse().unwrap()
}

/// A leader with its members, of which only one counts.
struct Cluster {
    store: Store,
    number: u64,
}

impl Cluster {
    fn new(document: &str) -> Self {
        let mut store = Store::new(start());
        store.set("shop", "sla-targets", document).unwrap();
        Self { store, number: 0 }
    }

    fn step(&self, batches: Vec<Batch>, answers: Vec<QueryAnswer>) -> AdvanceServiceLevels {
        let known = Arc::new(KnownLevels::read(&self.store).unwrap());
        AdvanceServiceLevels { known, batches, answers }
    }

    fn batch(&mut self, counts: Counts) -> Batch {
        self.number += 1;
        Batch { member: 1, incarnation: 7, number: self.number, counts }
    }

    /// Advances the clock, and stores the requests of this time.
    fn pass(&mut self, ms: u64, good: u64, bad: u64) {
        let mut counts = Counts::default();
        let (begin_ms, total) = (self.store.now_ms, (good + bad).max(1));
        self.store.now_ms += ms;
        // Not every minute of a long time, which would take long.
        let parts = (ms / MINUTE_MS).clamp(1, 12);
        for part in 0..parts {
            let share = |amount: u64| amount / parts;
            let part_ms = ms / parts;
            let tally = Tally {
                good: share(good),
                bad: share(bad),
                up_ms: part_ms * good / total,
                down_ms: part_ms * bad / total,
                ..Tally::default()
            };
            counts.add(Signal::Writes, (begin_ms + (part + 1) * part_ms - 1) / MINUTE_MS, &tally);
        }
        let batch = self.batch(counts);
        let step = self.step(vec![batch], vec![]);
        self.store.write(&step).unwrap();
    }

    fn alerts(&self) -> Vec<AlertKind> {
        let found = self.store.read(&FindAlerts);
        found.into_iter().map(|alert| alert.kind).collect()
    }

    fn reached(&self) -> f64 {
        let month = Month::of(self.store.now_ms);
        self.store.read(&ReportMonth(month))[0].result.reached().unwrap()
    }
}

#[test]
fn a_total_failure_calls_somebody_within_two_minutes() {
    let page = [AlertKind::Burn { is_urgent: true }];
    for offset in [0, 9, 30, 59] {
        let mut cluster = Cluster::new(WRITES);
        cluster.pass(2 * HOUR_MS, 720_000, 0);
        cluster.pass(offset * 1_000, offset * 100, 0);
        let mut seconds = 0;
        while cluster.alerts() != page {
            cluster.pass(10_000, 0, 1_000);
            seconds += 10;
            assert!(seconds <= 100, "with the delivery, more than two minutes");
        }
        // It is the same alert until the errors have stopped.
        cluster.pass(10 * MINUTE_MS, 0, 60_000);
        assert_eq!(cluster.alerts(), page);
        cluster.pass(HOUR_MS, 360_000, 0);
        assert!(!cluster.alerts().contains(&page[0]));
    }
}

#[test]
fn few_errors_in_thirty_days_call_nobody() {
    let mut cluster = Cluster::new(WRITES);
    for hours in std::iter::repeat_n(6, 30 * 4) {
        // Five of 10,000 requests.
        cluster.pass(hours * HOUR_MS, hours * 60 * 9_995, hours * 60 * 5);
        assert_eq!(cluster.alerts(), []);
    }
    let level = cluster.store.read(&ShowLevel { name: name("shop/writes") });
    let left = level.left.unwrap();
    assert!((left - 0.5).abs() < 0.01, "{left}");
    // Minutes are kept for hours, hours for the period.
    assert!(cluster.store.count(b"h") <= 9, "{}", cluster.store.count(b"h"));
    assert!(cluster.store.count(b"d") <= 63);
    assert_eq!(cluster.store.current(), 2, "counting creates no revisions");
}

#[test]
fn late_reports_of_clients_lower_the_reported_availability() {
    let mut cluster = Cluster::new(WRITES);
    // 1,000 clients for a day, of which half cannot reach any member for ten minutes.
    let outage = (600, 610);
    let tally = |clients: u64, is_up: bool| {
        let ms = clients * MINUTE_MS;
        let (up_ms, down_ms) = if is_up { (ms, 0) } else { (0, ms) };
        Tally { good: up_ms / 1_000, bad: down_ms / 1_000, up_ms, down_ms, ..Tally::default() }
    };
    let first = start() / MINUTE_MS;
    for minute in 0..24 * 60 {
        cluster.store.now_ms = (first + minute + 1) * MINUTE_MS;
        let is_outage = (outage.0..outage.1).contains(&minute);
        let mut counts = Counts::default();
        counts.add(
            Signal::Writes,
            first + minute,
            &tally(if is_outage { 500 } else { 1_000 }, true),
        );
        if minute == outage.1 + 1 {
            for late in outage.0..outage.1 {
                counts.add(Signal::Writes, first + late, &tally(500, false));
            }
        }
        let batch = cluster.batch(counts);
        let step = cluster.step(vec![batch], vec![]);
        cluster.store.write(&step).unwrap();
        if minute == outage.1 + 15 {
            let expected = 5.0 / (minute + 1) as f64;
            let fallen = 1.0 - cluster.reached();
            assert!((fallen / expected - 1.0).abs() < 0.05, "{fallen} {expected}");
        }
    }
    let expected = 10.0 * 0.5 / (24.0 * 60.0);
    let fallen = 1.0 - cluster.reached();
    assert!((fallen / expected - 1.0).abs() < 0.05, "{fallen} {expected}");
}

#[test]
fn nothing_is_counted_twice_whoever_is_the_leader() {
    let mut cluster = Cluster::new(WRITES);
    cluster.pass(MINUTE_MS, 100, 0);
    let mut counts = Counts::default();
    let tally = Tally { good: 50, bad: 50, up_ms: 30_000, down_ms: 30_000, ..Tally::default() };
    counts.add(Signal::Writes, cluster.store.now_ms / MINUTE_MS, &tally);
    let batch = cluster.batch(counts);
    cluster.store.now_ms += MINUTE_MS;
    let step = cluster.step(vec![batch.clone()], vec![]);
    // Two leaders plan the same batch, and the second write arrives after the first.
    let principal = Principal::System;

    let planned = step.plan(Call::new(&cluster.store, &principal, cluster.store.now_ms)).unwrap();
    cluster.store.write(&step).unwrap();
    assert!(!cluster.store.apply(&planned), "its guards do not hold any more");
    // A leader that did not see the answer sends it again.
    cluster.store.write(&step).unwrap();
    assert!(!cluster.store.read(&IsDue(&step)));
    assert!((cluster.reached() - 0.75).abs() < 1e-9, "{}", cluster.reached());
    // The member has restarted: its numbers begin again.
    let restarted = Batch { incarnation: 8, number: 1, ..batch };
    let step = cluster.step(vec![restarted], vec![]);
    cluster.store.write(&step).unwrap();
    assert!((cluster.reached() - 2.0 / 3.0).abs() < 1e-9, "{}", cluster.reached());
}

#[test]
fn a_clock_that_jumps_loses_no_counts() {
    let mut cluster = Cluster::new(WRITES);
    cluster.pass(HOUR_MS, 60_000, 0);
    let now_ms = cluster.store.now_ms;
    cluster.store.now_ms += 3 * DAY_MS;
    cluster.pass(MINUTE_MS, 1_000, 0);
    cluster.store.now_ms = now_ms;
    cluster.pass(HOUR_MS, 60_000, 0);
    let found = cluster.store.read(&ReportMonth(Month::of(now_ms)));
    assert_eq!(found[0].result.good, 2 * HOUR_MS + MINUTE_MS);
    assert_eq!(cluster.alerts(), []);
}

const QUERIES: &str = r#"{"service": "web", "timeWindow": {"duration": "720h"}, "objectives": [
    {"name": "pages", "type": "availability", "target": 0.99,
     "goodQuery": "good", "totalQuery": "all"}],
    "budgetPolicy": [{"remainingPercent": 0, "action": "freeze-deployments"}],
    "credits": [{"below": 0.99, "creditPercent": 10}]}"#;

/// The answer of Prometheus for a service with an error rate.
fn answer(cluster: &Cluster, bad_percent: u64) -> QueryAnswer {
    let name = name("shop/pages");
    let known = KnownLevels::read(&cluster.store).unwrap();
    let objective = known.find(&name).unwrap();
    let view = cluster.store.read(&crate::request::ReadForLeader::default());
    let Source::Queries(queries) = &objective.source else { unreachable!() };
    let (mut reading, now_ms) = (Reading::default(), cluster.store.now_ms);
    reading.resume(objective, view.states[&name].resume_ms(), now_ms);
    let sums = |length_ms: u64| {
        let total = (length_ms / 1_000) as f64;
        Sums { total: Some(total), part: Some(total * (100 - bad_percent) as f64 / 100.0) }
    };
    while let Some(next) = reading.next(&[], 168, now_ms) {
        let (length_ms, after) = (next.step_ms, sums(next.step_ms));
        let found = Observation {
            length_ms,
            before: sums(0),
            after,
            last: after,
            measured_ms: length_ms,
            lacks_target: false,
        };
        (0..next.count).for_each(|_| reading.add(queries, &found));
    }
    let found = windows(objective).into_iter().map(|ms| (ms, sums(ms))).collect();
    let (windows, problem) = reading.judge_windows(queries, &found);
    let history = reading.history(queries, now_ms).unwrap();
    QueryAnswer { name, definition: objective.definition(), windows, history, problem }
}

#[test]
fn a_used_budget_freezes_one_application_until_it_is_back() {
    let mut cluster = Cluster::new(QUERIES);
    cluster.store.set("shop", "limits", r#"{"a": 1}"#).unwrap();
    cluster.store.set("other", "limits", r#"{"a": 1}"#).unwrap();
    // Prometheus has the history of the whole period.
    let found = answer(&cluster, 0);
    let step = cluster.step(vec![], vec![found.clone()]);
    cluster.store.write(&step).unwrap();
    cluster.store.write(&step).unwrap();
    let shown = ShowLevel { name: name("shop/pages") };
    let events = cluster.store.read(&shown).sum.events;
    assert!(events.abs_diff(30 * 24 * 3_600) <= 3_600, "counted once: {events}");
    // A third of all requests fail for a day.
    for _ in 0..48 {
        cluster.store.now_ms += HOUR_MS / 2;
        let step = cluster.step(vec![], vec![answer(&cluster, 33)]);
        cluster.store.write(&step).unwrap();
    }
    let urgent = AlertKind::Burn { is_urgent: true };
    assert_eq!(cluster.alerts(), [urgent, AlertKind::Budget]);
    assert!(cluster.store.read(&AreRestrictionsDue));
    cluster.store.write(&RestrictChanges).unwrap();
    assert!(!cluster.store.read(&AreRestrictionsDue));
    let now_ms = cluster.store.now_ms;
    let mut set =
        |application, document, content| cluster.store.set(application, document, content);
    let frozen = set("shop", "limits", r#"{"a": 2}"#).unwrap_err();
    assert_eq!(frozen.code(), "FROZEN");
    assert!(frozen.to_string().contains("error budget of shop/pages"), "{frozen}");
    set("other", "limits", r#"{"a": 2}"#).unwrap();
    // The restriction ends when the errors have left the period.
    cluster.store.now_ms += 31 * DAY_MS;
    let step = cluster.step(vec![], vec![answer(&cluster, 0)]);
    cluster.store.write(&step).unwrap();
    cluster.store.write(&RestrictChanges).unwrap();
    cluster.store.set("shop", "limits", r#"{"a": 2}"#).unwrap();
    // The report has the credit, and keeps the objective when its document is removed.
    cluster.store.set("shop", "sla-targets", r#"{"service": "web", "objectives": []}"#).unwrap();
    let step = cluster.step(vec![], vec![]);
    cluster.store.write(&step).unwrap();
    cluster.store.write(&RestrictChanges).unwrap();
    assert_eq!(cluster.store.count(b"f"), 0);
    let report = cluster.store.read(&ReportMonth(Month::of(now_ms)));
    assert_eq!(report[0].name, name("shop/pages"));
    assert!(!report[0].result.is_kept() && report[0].result.credit_percent() > 9.9);
    assert_eq!(cluster.store.read(&ListLevels { application: None }).levels.len(), 0);
}

#[test]
fn an_objective_that_is_added_again_counts_its_month_once() {
    let mut cluster = Cluster::new(QUERIES);
    let count = |cluster: &mut Cluster| {
        let step = cluster.step(vec![], vec![answer(cluster, 0)]);
        cluster.store.write(&step).unwrap();
        cluster.store.read(&ReportMonth(Month::of(cluster.store.now_ms)))[0].result.good
    };
    count(&mut cluster);
    cluster.store.now_ms += DAY_MS;
    let before = count(&mut cluster);
    let nothing = r#"{"service": "web", "objectives": []}"#;
    cluster.store.set("shop", "sla-targets", nothing).unwrap();
    let step = cluster.step(vec![], vec![]);
    cluster.store.write(&step).unwrap();
    cluster.store.set("shop", "sla-targets", QUERIES).unwrap();
    assert_eq!((count(&mut cluster), before > 0), (before, true));
}

#[test]
fn a_query_without_an_answer_changes_no_alert_and_leaves_no_gap() {
    let mut cluster = Cluster::new(QUERIES);
    let step = cluster.step(vec![], vec![answer(&cluster, 50)]);
    cluster.store.write(&step).unwrap();
    assert!(cluster.alerts().contains(&AlertKind::Burn { is_urgent: true }));
    let problem = Some("Prometheus is away".to_owned());
    let failed = QueryAnswer { windows: None, history: None, problem, ..answer(&cluster, 0) };
    cluster.store.now_ms += 5 * HOUR_MS;
    let step = cluster.step(vec![], vec![failed]);
    cluster.store.write(&step).unwrap();
    assert!(cluster.alerts().contains(&AlertKind::Burn { is_urgent: true }));
    let shown = |cluster: &Cluster| cluster.store.read(&ShowLevel { name: name("shop/pages") });
    assert_eq!(&*shown(&cluster).state.problem, "Prometheus is away");
    for _ in 0..2 {
        let step = cluster.step(vec![], vec![answer(&cluster, 0)]);
        cluster.store.write(&step).unwrap();
    }
    let hours: Vec<u64> = shown(&cluster).hours.iter().map(|(start_ms, _)| *start_ms).collect();
    assert!(hours.windows(2).all(|two| two[1] - two[0] == HOUR_MS), "{hours:?}");
    assert!(cluster.store.now_ms - hours.last().unwrap() <= HOUR_MS);
}

#[test]
fn a_report_names_the_days_without_events() {
    let mut cluster = Cluster::new(QUERIES);
    let step = cluster.step(vec![], vec![]);
    cluster.store.write(&step).unwrap();
    let hole = start() / DAY_MS - 5..start() / DAY_MS - 2;
    let mut found = answer(&cluster, 0);
    let intervals = &mut found.history.as_mut().unwrap().intervals;
    intervals.retain(|interval| !hole.contains(&(interval.start_ms / DAY_MS)));
    let step = cluster.step(vec![], vec![found]);
    cluster.store.write(&step).unwrap();
    let month = Month::of(start());
    let level = cluster.store.read(&ShowLevel { name: name("shop/pages") });
    let result = cluster.store.read(&ReportMonth(month)).remove(0).result;
    assert_eq!(
        (level.unmeasured_ms, result.unmeasured_ms(month, start())),
        (3 * DAY_MS, Some(3 * DAY_MS))
    );
    cluster.store.now_ms = start() + HOUR_MS;
    let gaps = cluster.store.read(&ReportGaps { month });
    assert_eq!(gaps[0].days, hole.collect::<Vec<u64>>());
    let before = cluster.store.read(&ReportGaps { month: Month(month.0 - 1) });
    assert!(before.is_empty(), "nothing was promised before the objective existed");
}

#[test]
fn queries_count_each_event_once_after_a_clock_was_wrong() {
    // Prometheus has the events until the true time.
    let count = |cluster: &mut Cluster, clock_ms: u64, true_ms: u64| {
        cluster.store.now_ms = clock_ms;
        for _ in 0..4 {
            let mut found = answer(cluster, 0);
            if let Some(history) = &mut found.history {
                history.intervals.retain(|interval| interval.start_ms < true_ms);
            }
            let step = cluster.step(vec![], vec![found]);
            cluster.store.write(&step).unwrap();
        }
    };
    let (first_ms, last_ms) = (start() + MINUTE_MS, start() + 5 * HOUR_MS + MINUTE_MS);
    let events_after = |wrong_ms: u64| {
        let mut cluster = Cluster::new(QUERIES);
        let step = cluster.step(vec![], vec![]);
        cluster.store.write(&step).unwrap();
        count(&mut cluster, first_ms, start());
        count(&mut cluster, wrong_ms, start());
        count(&mut cluster, start() + 10 * MINUTE_MS, start() + 5 * MINUTE_MS);
        count(&mut cluster, last_ms, last_ms);
        let level = cluster.store.read(&ShowLevel { name: name("shop/pages") });
        let month = cluster.store.read(&ReportMonth(Month::of(last_ms)));
        (level.sum.events, month[0].result.good)
    };
    let expected = events_after(first_ms);
    assert_eq!(expected.1, (9 * 24 + 5) * 3_600);
    for wrong_ms in [first_ms + HOUR_MS / 2, first_ms + 3 * DAY_MS, first_ms - 10 * HOUR_MS] {
        assert_eq!(events_after(wrong_ms), expected, "{wrong_ms}");
    }
}

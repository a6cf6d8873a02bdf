//! Tests of documents.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use meridian_configuration::name::{Application, Environment};
use meridian_schema::catalogue;

use super::*;

fn read(text: &str) -> (Vec<Objective>, Problems) {
    parse(&ScopedDocument {
        application: Application::new("checkout").unwrap(),
        environment: Environment::new("prod").ok(),
        content: serde_json::from_str(text).map_err(|error| error.to_string()),
    })
}

#[test]
fn the_example_of_the_catalogue_is_read_with_the_defaults_of_its_schema() {
    let entry = catalogue::entry("sla-targets").unwrap();
    let (objectives, problems) = read(entry.valid);
    assert_eq!(problems, Vec::<String>::new());
    let names: Vec<String> = objectives.iter().map(|it| it.name.to_string()).collect();
    assert_eq!(names, ["checkout/availability@prod", "checkout/p99@prod"]);
    let schema = entry.schema();
    let default =
        |path: &str| schema.pointer(&format!("/properties/{path}/default")).unwrap().clone();
    let first = &objectives[0];
    let length = default("timeWindow/properties/duration");
    assert_eq!(first.period.length_ms, milliseconds(length.as_str().unwrap()).unwrap());
    // Written out, the defaults mean the same.
    let mut document: Json = serde_json::from_str(entry.valid).unwrap();
    for field in ["burnRateAlerts", "budgetPolicy", "endpoint"] {
        document[field] = default(field);
    }
    assert_eq!(read(&document.to_string()).0, objectives);
    let rate = first.alerts[0].rate;
    assert!((rate - 13.44).abs() < 1e-9, "{rate}");
    assert_eq!((first.policy.len(), first.credits.len()), (0, 2));
    assert!(matches!(&first.source, Source::Nothing(why) if why.contains("goodQuery")));
}

#[test]
fn the_store_is_measured_without_queries() {
    let (objectives, problems) = read(
        r#"{"service": "meridian", "timeWindow": {"duration": "720h"}, "objectives": [
            {"name": "writes", "type": "availability", "target": 0.999, "requests": "writes"},
            {"name": "fast", "type": "latency", "target": 0.99, "thresholdMs": 120},
            {"name": "live", "type": "freshness", "target": 0.99, "thresholdMs": 5000}]}"#,
    );
    assert_eq!(problems, Vec::<String>::new());
    let [writes, fast, live] = objectives.as_slice() else {
        panic!("{objectives:?}");
    };
    assert_eq!(writes.source, Source::Store(vec![Signal::Writes]));
    assert_eq!(fast.source, Source::Store(vec![Signal::Writes, Signal::Reads]));
    assert_eq!(live.source, Source::Store(vec![Signal::Effects]));
    assert_eq!(fast.counted_threshold_ms(), Some(100));
    let mut tally = Tally { up_ms: 900, down_ms: 100, bad: 3, ..Tally::default() };
    tally.answer(50);
    tally.answer(5_000);
    assert_eq!(writes.measure(&tally), Ratio { good: 900, bad: 100, events: 5, failures: 3 });
    assert_eq!(fast.measure(&tally), Ratio { good: 1, bad: 1, events: 5, failures: 1 });
}

#[test]
fn an_invalid_part_does_not_affect_the_others() {
    let (objectives, problems) = read(
        r#"{"service": "meridian", "objectives": [
            {"name": "a", "type": "availability", "target": 1},
            {"name": "b", "type": "availabilty", "target": 0.9},
            {"name": "c", "type": "latency", "target": 0.9},
            {"name": "d", "type": "availability", "target": 0.9, "goodQuery": "x"},
            {"name": "e", "type": "availability", "target": 0.9},
            {"name": "e", "type": "availability", "target": 0.8}],
            "burnRateAlerts": [{"burnRate": 2, "longWindow": "5m", "shortWindow": "1h", "severity": "page"},
                {"burnRate": 2, "longWindow": "1h", "shortWindow": "5m", "severity": "page"}],
            "budgetPolicy": [{"remainingPercent": 5, "action": "panic"}],
            "maintenance": [{"from": "tomorrow", "until": "later"}]}"#,
    );
    assert_eq!((objectives.len(), problems.len()), (1, 8), "{problems:#?}");
    assert_eq!(objectives[0].alerts.len(), 1);
    assert!(read("[]").1.len() == 1 && read(r#"{"objectives": 7}"#).1.len() == 1);
}

#[test]
fn an_open_slo_file_is_read() {
    let (objectives, problems) = read(
        r#"{"apiVersion": "openslo/v1", "kind": "SLO", "spec": {"service": "web",
            "budgetingMethod": "Occurrences", "timeWindow": [{"duration": "30d", "isRolling": true}],
            "indicator": {"spec": {"ratioMetric": {"counter": true,
                "bad": {"metricSource": {"type": "Prometheus", "spec": {"query": "http_requests_total{code=~\"5..\"}"}}},
                "total": {"metricSource": {"type": "Prometheus", "spec": {"query": "http_requests_total"}}}}}},
            "objectives": [{"displayName": "Most requests", "targetPercent": 99.5}]}}"#,
    );
    assert_eq!(problems, Vec::<String>::new());
    let objective = &objectives[0];
    assert_eq!(objective.name.to_string(), "checkout/most-requests@prod");
    assert!((objective.target - 0.995).abs() < 1e-9);
    let Source::Queries(Queries { counts_bad, total, .. }) = &objective.source else {
        panic!("{objective:?}");
    };
    let expected = "sum(increase(http_requests_total[1000ms]))";
    assert_eq!((*counts_bad, total.within(1_000).as_str()), (true, expected));
}

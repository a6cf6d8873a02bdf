//! From events to entries, and the pace and limits of their queues.

#![allow(clippy::unwrap_used, reason = "tests")]

use meridian_flags::{Context, Definitions, FlagSet};

use super::*;
use crate::definition::{Correction, Definition, Goal, Metric, MetricKind};
use crate::state::{Arm, Experiment, Phase};

const NOW_MS: u64 = 1_800_000_000_000;
const FLAGS: &str = r#"{"flags": {"basket": {
    "variants": {"on": true, "off": false}, "default": "off",
    "rules": [
        {"name": "staff", "if": {"attribute": "team", "equals": "qa"}, "serve": "on"},
        {"name": "test", "split": [["off", 50], ["on", 50]]}
    ]
}}}"#;

fn flags() -> FlagSet {
    compiled(FLAGS)
}

fn compiled(flags: &str) -> FlagSet {
    FlagSet::compile(&Definitions::parse(flags).unwrap()).unwrap()
}

fn name() -> ExperimentName {
    "checkout/basket".parse().unwrap()
}

fn experiment() -> Experiment {
    let metric = |name: &str, event: &str, kind| Metric {
        name: name.into(),
        event: event.into(),
        kind,
        goal: Goal::Increase,
        is_guardrail: false,
        covariate: None,
    };
    let per_view = MetricKind::Ratio { denominator: "view".into() };
    let mut revenue = metric("revenue", "purchase", MetricKind::Sum);
    revenue.covariate = Some("history.revenue".into());
    let arm = |variant: &str| Arm { variant: variant.into(), weight: 50 };
    Experiment {
        definition: Definition {
            environment: meridian_configuration::name::Environment::new("prod").unwrap(),
            flag: "basket".into(),
            rule: "test".into(),
            control: "off".into(),
            hypothesis: "".into(),
            metrics: vec![
                metric("buyers", "purchase", MetricKind::Conversion),
                revenue,
                metric("clicks", "click", per_view),
            ],
            alpha: 0.05,
            tuning: 5_000.0,
            correction: Correction::Holm,
            bypasses_approval: false,
        },
        arms: vec![arm("off"), arm("on")],
        unit: "targetingKey".into(),
        phase: Phase::Running,
        created_ms: NOW_MS - 10_000,
        started_ms: NOW_MS - 5_000,
        ended_ms: 0,
        cause: None,
        decision: None,
    }
}

fn event(kind: EventKind, user: &str) -> Event {
    Event { id: "".into(), kind, at_ms: 0, context: Context::new(user) }
}

fn exposure(user: &str) -> Event {
    event(EventKind::Exposure { flag: "basket".into(), variant: None }, user)
}

fn purchase(user: &str, value: f64) -> Event {
    let name = "purchase".into();
    event(EventKind::Tracked { name, value }, user)
}

fn observe(flags: &FlagSet, event: &Event, experiment: &Experiment) -> Result<Entry, Outcome> {
    event.observe(&Measured::new(&name(), experiment, flags), NOW_MS)
}

fn destination(tenant: u32) -> Destination {
    Destination { tenant: TenantId(tenant), experiment: name(), started_ms: 1 }
}

#[test]
fn the_variant_of_an_exposure_follows_from_its_context() {
    let (flags, experiment) = (flags(), experiment());
    let mut counts = [0; 2];
    for user in 0..400 {
        let found = observe(&flags, &exposure(&format!("user-{user}")), &experiment);
        if let Ok(Entry::Identified { arm: Some(arm), .. }) = found {
            counts[usize::from(arm)] += 1;
        }
    }
    assert!(counts[0] > 150 && counts[1] > 150, "{counts:?}");

    let mut staff = exposure("ann");
    staff.context.set("team", "qa".into());
    assert_eq!(observe(&flags, &staff, &experiment), Err(Outcome::Unassigned));
}

#[test]
fn an_exposure_has_the_earlier_values() {
    let mut ann = exposure("ann");
    ann.context.set("history", serde_json::json!({"revenue": 30}));
    let expected = Fact::Exposed { earlier: vec![(1, 30.0)] };
    let found = observe(&flags(), &ann, &experiment());
    assert!(matches!(found, Ok(Entry::Identified { fact, .. }) if fact == expected));
}

#[test]
fn events_count_only_with_the_shares_of_the_start() {
    let split = r#""split": [["off", 50], ["on", 50]]"#;
    for (changed, expected) in [
        (r#""split": [["off", 10], ["on", 90]]"#, false),
        (r#""split": [["off", 50], ["on", 50]], "by": "company""#, false),
        (r#""serve": "on""#, false),
        (r#""split": [["off", 3], ["on", 2], ["off", 0], ["on", 1]]"#, true),
    ] {
        let flags = compiled(&FLAGS.replace(split, changed));
        let found = observe(&flags, &purchase("ann", 1.0), &experiment());
        let counts = matches!(found, Ok(Entry::Identified { fact: Fact::Acted { .. }, .. }));
        assert_eq!(counts, expected, "{changed}");
    }
}

#[test]
fn events_at_the_wrong_time_are_not_counted() {
    let at = |at_ms| observe(&flags(), &Event { at_ms, ..purchase("ann", 1.0) }, &experiment());
    assert_eq!(at(NOW_MS + 10 * 60_000), Err(Outcome::Future));
    assert_eq!(at(NOW_MS - 2 * AGE_MAX_MS), Err(Outcome::Late));
    assert_eq!(at(NOW_MS - 60 * 60_000), Err(Outcome::Late), "before the start");
    at(NOW_MS - 1_000).unwrap();
    let stopped = Experiment { phase: Phase::Stopped, ..experiment() };
    assert_eq!(observe(&flags(), &purchase("ann", 1.0), &stopped), Err(Outcome::Finished));
    assert!(purchase("ann", f64::NAN).check().is_err());
    assert!(purchase("ann", 1e13).check().is_err());
}

#[test]
fn requests_share_writes_after_a_burst() {
    let mut collector = Collector::new(9);
    let mut write = |now_ms| {
        collector.add(destination(1), None, vec![Entry::Anonymous], ());
        let due = collector.take_due(now_ms);
        collector.finish(&destination(1));
        due.first().map_or(0, |flush| flush.deliveries.len())
    };
    assert!((0..=BURST_MS / INTERVAL_MS).all(|_| write(0) == 1));
    assert_eq!([0, INTERVAL_MS - 1, INTERVAL_MS].map(write), [0, 0, 3]);
}

#[test]
fn a_tenant_cannot_use_the_memory_of_all() {
    let mut collector = Collector::new(9);
    for _ in 0..PENDING_PER_TENANT_MAX / DELIVERY_MAX {
        collector.add(destination(1), None, vec![Entry::Anonymous; DELIVERY_MAX], ());
    }
    assert_eq!(collector.take_due(0).len(), 1);
    collector.add(destination(1), None, vec![Entry::Anonymous], ());
    assert!(collector.take_due(0).is_empty(), "one write at a time");

    collector.check_room(TenantId(1)).unwrap_err();
    collector.check_room(TenantId(2)).unwrap();
    collector.finish(&destination(1));
    collector.check_room(TenantId(1)).unwrap();
}

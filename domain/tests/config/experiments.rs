//! Experiments: the phases with their changes of the rule, and counting.

#![allow(clippy::float_cmp, reason = "whole numbers")]

use std::sync::Arc;

use meridian_domain::experiment::collect::{Batch, BatchId, Observation, Part};
use meridian_domain::experiment::{
    ChangeExperiment, Correction, CountEvents, Definition, ExperimentName, Goal, HaltExperiment,
    Metric, MetricKind, Operation, Phase, ReadExperiment,
};
use meridian_domain::intent::{FeatureWrite, Intent};
use meridian_domain::level;
use meridian_domain::rejection::Rejection;

use super::limits::is_exact;
use super::{ConfigFixture, Environment, When, change_id, code, content, json, layer, path, query};

const FLAGS: &str = r#"{"flags":{"basket":{
    "variants":{"on":true,"off":false},"default":"off",
    "rules":[{"name":"staff","serve":"on"},{"name":"test","enabled":false,"split":[["on",25],["off",50],["on",25]]}]
}}}"#;

fn name() -> ExperimentName {
    "shop/basket".parse().unwrap()
}

fn definition() -> Definition {
    Definition {
        environment: Environment::new("prod").unwrap(),
        flag: "basket".into(),
        rule: "test".into(),
        control: "off".into(),
        hypothesis: "".into(),
        metrics: vec![Metric {
            name: "purchase".into(),
            event: "purchase".into(),
            kind: MetricKind::Conversion,
            goal: Goal::Increase,
            is_guardrail: true,
            covariate: None,
        }],
        alpha: 0.05,
        tuning: 5_000.0,
        correction: Correction::Holm,
        bypasses_approval: false,
    }
}

impl ConfigFixture {
    fn with_flags() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::CONFIGURATION;
        let flags = vec![content("shop/flags@defaults", FLAGS)];
        fixture.commit("ann", flags).unwrap();
        fixture
    }

    fn experiment(&mut self, operation: Operation) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        self.changes += 1;
        let change = ChangeExperiment {
            name: name(),
            operation,
            change: change_id(&format!("e{}", self.changes)),
        };
        self.apply("as:ann", change)
    }

    fn apply(&mut self, user: &str, write: impl FeatureWrite + 'static) -> Result<(), Rejection> {
        assert!(self.tenant.write(user, Intent::feature(write))?, "stale");
        Ok(())
    }

    fn started_ms(&self) -> u64 {
        let read = self.read(&ReadExperiment(name())).unwrap();
        read.stored.experiment.started_ms
    }

    /// Stops the experiment like the leader.
    fn halt(&mut self) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        let halt = HaltExperiment {
            name: name(),
            started_ms: self.started_ms(),
            metric: "purchase".into(),
            variant: "on".into(),
            change: change_id("halt"),
        };
        self.apply("system", halt)
    }

    /// Whether the rule of the experiment is enabled.
    fn is_enabled(&self, environment: &str) -> bool {
        let flags = self.get("shop/flags", environment).unwrap();
        !flags.contains(r#""enabled":false"#)
    }
}

#[test]
fn an_experiment_changes_its_rule_only_in_its_environment() {
    let mut fixture = ConfigFixture::with_flags();
    assert_eq!(code(fixture.experiment(Operation::Start)), "EXPERIMENT_NOT_FOUND");
    fixture.experiment(Operation::Create(definition())).unwrap();
    assert_eq!(code(fixture.experiment(Operation::Create(definition()))), "EXPERIMENT_EXISTS");
    fixture.experiment(Operation::Start).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    let arms = read.stored.experiment.arms.iter();
    let arms: Vec<(&str, u32)> = arms.map(|arm| (&*arm.variant, arm.weight)).collect();
    assert_eq!(arms, [("off", 50), ("on", 50)]);
    assert!(fixture.is_enabled("prod"));
    assert!(!fixture.is_enabled("dev"));

    let decide = |variant: &str| Operation::Decide { variant: variant.into(), keeps_rule: false };
    assert_eq!(code(fixture.experiment(decide("blue"))), "EXPERIMENT_NO_SUCH_VARIANT");
    assert_eq!(code(fixture.experiment(Operation::Remove)), "EXPERIMENT_PHASE");
    fixture.experiment(decide("on")).unwrap();
    let flags = fixture.get("shop/flags", "prod").unwrap();
    assert!(flags.contains(r#"{"name":"test","serve":"on"}"#), "{flags}");
    fixture.experiment(Operation::Remove).unwrap();
    assert_eq!(code(fixture.read(&ReadExperiment(name()))), "EXPERIMENT_NOT_FOUND");
}

#[test]
fn references_in_rules_stay_references() {
    let mut fixture = ConfigFixture::with_flags();
    let staff =
        r#"{"name":"staff","if":{"attribute":"country","in":"${ref:regions#/eu}"},"serve":"on"}"#;
    let edits = vec![
        content(
            "shop/regions@defaults",
            r#"{"eu":["DE","FR"],"test":{"name":"test","enabled":false,"split":[["on",1],["off",1]]}}"#,
        ),
        path(
            "shop/flags@defaults",
            "/flags/basket/rules",
            &format!(r#"[{staff},"${{ref:regions#/test}}"]"#),
        ),
    ];
    fixture.commit("ann", edits).unwrap();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let layer = layer("shop/flags@environment/prod");
    let written = fixture.read(&query::Content { layer, when: When::Now }).unwrap();
    let written = json::write(&written.value);
    assert!(written.contains(r#""in":"${ref:regions#/eu}""#), "{written}");
    // The rule that changes is written out.
    assert!(written.contains(r#""name":"test""#) && !written.contains("enabled"), "{written}");
    fixture.commit("ann", vec![path("shop/regions@defaults", "/eu", r#"["DE","IT"]"#)]).unwrap();
    assert!(fixture.get("shop/flags", "prod").unwrap().contains(r#"["DE","IT"]"#));
}

#[test]
fn a_guardrail_needs_the_bypass_in_a_protected_environment() {
    for bypasses_approval in [false, true] {
        let mut fixture = ConfigFixture::with_flags();
        let definition = Definition { bypasses_approval, ..definition() };
        fixture.experiment(Operation::Create(definition)).unwrap();
        fixture.experiment(Operation::Start).unwrap();
        fixture.protect(1);
        let halted = code(fixture.halt());
        let read = fixture.read(&ReadExperiment(name())).unwrap();
        let phase = read.stored.experiment.phase;
        if bypasses_approval {
            assert_eq!((halted, phase), ("accepted", Phase::Stopped));
            assert!(!fixture.is_enabled("prod"));
        } else {
            assert_eq!((halted, phase), ("APPROVAL_NEEDED", Phase::Running));
            assert!(fixture.is_enabled("prod"));
        }
    }
}

#[test]
fn an_experiment_without_its_rule_can_be_stopped() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let rules = path("shop/flags@environment/prod", "/flags/basket/rules", "[]");
    fixture.commit("ann", vec![rules]).unwrap();
    let decide = Operation::Decide { variant: "on".into(), keeps_rule: false };
    assert_eq!(code(fixture.experiment(decide)), "EXPERIMENT_RULE");
    let stop = Operation::Stop { keeps_rule: false };
    fixture.experiment(stop).unwrap();
}

#[test]
fn nothing_is_decided_while_the_split_differs_from_that_at_the_start() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let mut has_changed = |rule: &str| {
        let rules = format!(r#"[{{"name":"test",{rule}}}]"#);
        let edit = path("shop/flags@environment/prod", "/flags/basket/rules", &rules);
        fixture.commit("ann", vec![edit]).unwrap();
        let report = fixture.read(&ReadExperiment(name())).unwrap().report;
        assert_eq!(report.has_mismatch(), report.has_changed_split);
        report.has_changed_split
    };
    assert!(has_changed(r#""split":[["off",10],["on",90]]"#));
    assert!(!has_changed(r#""split":[["on",1],["off",1]]"#));
    assert!(has_changed(r#""split":[["on",1],["off",1]],"by":"company""#));
    // An emergency: everybody gets one variant.
    assert!(has_changed(r#""serve":"off""#));
    assert_eq!(code(fixture.halt()), "EXPERIMENT_PHASE");
    assert!(fixture.is_enabled("prod"), "a guardrail must not undo it");
    fixture.experiment(Operation::Stop { keeps_rule: true }).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    assert!(!read.report.has_changed_split, "the results are those of the time before");
}

#[test]
fn a_repeated_batch_changes_nothing() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let unit = Observation { arm: 1, group: 0, part: Part::Unit, value: 1.0 };
    let batch = |number| Batch { id: BatchId { sender: 9, number }, observations: vec![unit; 3] };
    let count = |started_ms, numbers: &[u64]| CountEvents {
        name: name(),
        started_ms,
        batches: numbers.iter().copied().map(batch).collect::<Arc<[_]>>(),
    };
    let started_ms = fixture.started_ms();
    fixture.apply("system", count(started_ms, &[1, 2])).unwrap();
    let revision = fixture.tenant.revision;
    fixture.apply("system", count(started_ms, &[2, 1])).unwrap();
    assert_eq!(fixture.tenant.revision, revision);
    fixture.apply("system", count(started_ms, &[2, 3])).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    let units: Vec<f64> = read.report.arms.iter().map(|arm| arm.units).collect();
    assert_eq!(units, [0.0, 9.0]);
    let other = fixture.apply("system", count(started_ms + 1, &[4]));
    assert_eq!(code(other), "EXPERIMENT_NOT_FOUND");
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn the_limits_of_experiments_can_be_reached() {
    use super::limits::is_refused;

    let mut fixture = ConfigFixture::with_flags();
    let mut change = |number: usize, operation| {
        fixture.changes += 1;
        let name = format!("a{number}/basket").parse().unwrap();
        let change = change_id(&format!("e{}", fixture.changes));
        if matches!(operation, Operation::Create(_)) {
            let flags = content(&format!("a{number}/flags@defaults"), FLAGS);
            fixture.commit("ann", vec![super::application(&format!("a{number}")), flags]).unwrap();
        }
        fixture.apply("as:ann", ChangeExperiment { name, operation, change })
    };
    let with_metrics = |count: usize| {
        let metric = |n| Metric { name: format!("m{n}").into(), ..definition().metrics[0].clone() };
        Operation::Create(Definition { metrics: (0..count).map(metric).collect(), ..definition() })
    };
    is_refused(20, change(0, with_metrics(21)));
    change(0, with_metrics(20)).unwrap();
    (1..1_000).for_each(|number| change(number, with_metrics(1)).unwrap());
    is_refused(1_000, change(1_000, with_metrics(1)));
    (0..100).for_each(|number| change(number, Operation::Start).unwrap());
    is_refused(100, change(100, Operation::Start));
}

/// Creates and starts an experiment with these numbers of variants, of metrics, and of quantiles among them.
fn start_with(variants: usize, metrics: usize, quantiles: usize) -> Result<(), Rejection> {
    let mut fixture = ConfigFixture::with_flags();
    let values: Vec<String> = (0..variants).map(|n| format!(r#""v{n}":{n}"#)).collect();
    let shares: Vec<String> = (0..variants).map(|n| format!(r#"["v{n}",1]"#)).collect();
    let (values, shares) = (values.join(","), shares.join(","));
    let rule = format!(r#"{{"name":"test","enabled":false,"split":[{shares}]}}"#);
    let flag = format!(r#"{{"variants":{{{values}}},"default":"v0","rules":[{rule}]}}"#);
    fixture.commit("ann", vec![path("shop/flags@defaults", "/flags/wide", &flag)]).unwrap();
    let metric = |n: usize| Metric {
        name: format!("m{n}").into(),
        event: "purchase".into(),
        kind: if n < quantiles {
            MetricKind::Quantile { thousandths: 950 }
        } else {
            MetricKind::Sum
        },
        goal: Goal::Increase,
        is_guardrail: false,
        covariate: None,
    };
    let metrics = (0..metrics).map(metric).collect();
    let wide = Definition { flag: "wide".into(), control: "v0".into(), metrics, ..definition() };
    fixture.experiment(Operation::Create(wide))?;
    fixture.experiment(Operation::Start)
}

#[test]
fn the_limits_of_variants_and_metrics_can_be_reached_together() {
    is_exact(20, |metrics| start_with(8, metrics, 4));
    is_exact(4, |quantiles| start_with(8, 20, quantiles));
    let rejection = start_with(9, 20, 4).unwrap_err();
    assert!(rejection.to_string().contains("more than eight variants"), "{rejection}");
}

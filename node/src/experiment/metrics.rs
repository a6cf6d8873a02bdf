//! Metrics of experiments.

use std::sync::LazyLock;

use meridian_domain::experiment::collect::Outcome;
use prometheus::{IntCounter, IntCounterVec, register_int_counter, register_int_counter_vec};

#[allow(clippy::expect_used, reason = "every name is registered once, here")]
static EVENTS: LazyLock<IntCounterVec> = LazyLock::new(|| {
    register_int_counter_vec!(
        "meridian_experiment_events_total",
        "Events that this member received for experiments, by outcome.",
        &["outcome"]
    )
    .expect("unique metric name")
});

/// Experiments that a guardrail has stopped.
#[allow(clippy::expect_used, reason = "every name is registered once, here")]
pub static STOPPED: LazyLock<IntCounter> = LazyLock::new(|| {
    register_int_counter!(
        "meridian_experiment_guardrail_stops_total",
        "Experiments that this member stopped because of a guardrail."
    )
    .expect("unique metric name")
});

/// Violated guardrails that could not stop their experiment.
#[allow(clippy::expect_used, reason = "every name is registered once, here")]
pub static BLOCKED: LazyLock<IntCounter> = LazyLock::new(|| {
    register_int_counter!(
        "meridian_experiment_guardrail_failures_total",
        "Attempts of this member to stop an experiment because of a guardrail that were rejected."
    )
    .expect("unique metric name")
});

/// Creates the counters, so that alerts see their first increase.
pub fn create() {
    LazyLock::force(&STOPPED);
    LazyLock::force(&BLOCKED);
    for outcome in Outcome::ALL {
        EVENTS.with_label_values(&[outcome.name()]);
    }
}

pub fn count(outcomes: &[Outcome]) {
    for outcome in Outcome::ALL {
        let count = outcomes.iter().filter(|found| **found == outcome).count();
        if count > 0 {
            let events = EVENTS.with_label_values(&[outcome.name()]);
            events.inc_by(count as u64);
        }
    }
}

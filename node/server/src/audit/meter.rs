//! Metrics of the audit trail: signing, sinks and retention. The label of a sink is its name in the settings.

use meridian_member::metrics::metric;
use prometheus::{
    GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, register_gauge_vec,
    register_int_counter, register_int_counter_vec, register_int_gauge, register_int_gauge_vec,
};

metric!(
    SINK_LAG_RECORDS: IntGaugeVec = register_int_gauge_vec!(
        "meridian_audit_sink_lag_records",
        "Records that were not delivered to the sink yet; 0 on followers.",
        &["sink"]
    ),
    "Records that were not delivered to a sink yet."
);
metric!(
    SINK_LAG_SECONDS: GaugeVec = register_gauge_vec!(
        "meridian_audit_sink_lag_seconds",
        "Age of the oldest record that was not delivered to the sink yet; 0 on followers.",
        &["sink"]
    ),
    "Age of the oldest record that was not delivered to a sink yet."
);
metric!(
    SINK_RECORDS: IntCounterVec = register_int_counter_vec!(
        "meridian_audit_sink_records_total",
        "Records that were delivered to the sink.",
        &["sink"]
    ),
    "Records that were delivered to a sink."
);
metric!(
    SINK_FAILURES: IntCounterVec = register_int_counter_vec!(
        "meridian_audit_sink_failures_total",
        "Failed attempts to deliver records to the sink. They are repeated.",
        &["sink"]
    ),
    "Failed attempts to deliver records to a sink."
);
metric!(
    SIGNING_KEY_MISSING: IntGauge = register_int_gauge!(
        "meridian_audit_signing_key_missing",
        "1 while this member is the leader and has no key for signing checkpoints."
    ),
    "Whether the signing key is missing."
);
metric!(
    CHECKPOINTS_SIGNED: IntCounter = register_int_counter!(
        "meridian_audit_checkpoints_signed_total",
        "Checkpoints signed by this member."
    ),
    "Signed checkpoints."
);
metric!(
    CHECKPOINTS_REFUSED: IntCounter = register_int_counter!(
        "meridian_audit_checkpoints_refused_total",
        "Checkpoints that this member refused to sign because the tree does not contain the last checkpoint it knows."
    ),
    "Checkpoints that were not signed."
);
metric!(
    UNSIGNED_SECONDS: IntGauge = register_int_gauge!(
        "meridian_audit_unsigned_seconds",
        "How long there have been records without a signed checkpoint; 0 on followers."
    ),
    "How long there have been records without a signed checkpoint."
);
metric!(
    PRUNED: IntCounter = register_int_counter!(
        "meridian_audit_pruned_total",
        "How often this member pruned the bodies of old records."
    ),
    "Pruning runs."
);

//! Connects [`meridian_member::jobs`] with the parts that do not know it, and with the metrics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::service::flags_port::FlagsPort;
use meridian_member::jobs::Job;
use meridian_member::metrics::metric;
use meridian_member::pipeline::Pipeline;
use meridian_member::threads::block_in_place;
use meridian_raft::audit_parts::references;
use prometheus::{IntGauge, IntGaugeVec, register_int_gauge, register_int_gauge_vec};

const INTERVAL: Duration = Duration::from_secs(5);

const SNAPSHOTS: Job = Job::new(
    "snapshots",
    "no snapshot is created, so the log grows",
    "check the disk and the permissions of the data directory",
);

const AUDIT_PARTS: Job = Job::new(
    "audit-parts",
    "parts of the audit trails are missing on this member, or cannot be written",
    "keep the other members and their disks until this one has fetched them; if that does not \
     progress, check its disk, and see \"Missing parts\" in docs/audit.md",
);

const USAGE_FILE: Job = Job::new(
    "usage-file",
    "the recent usage of tenants would be lost at a restart",
    "check the disk and the permissions of the data directory",
);

const FLAGS_TOKEN: Job = Job::new(
    "flags-token",
    "the token of the port for flags cannot be read, so a restart would fail",
    "restore the file; the member uses the earlier token meanwhile",
);

metric!(FAILING: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_job_failing",
    "1 while a background job of this member keeps failing; `meridian status` has the cause.",
    &["task"]
));

metric!(MISSING_RECORDS: IntGauge = register_int_gauge!(
    "meridian_audit_missing_records",
    "Number of audit records in parts that this member has not fetched yet, or has lost."
));

/// Reports audit records that are missing on this member, or cannot be written into parts.
pub fn check_audit_parts(pipeline: &Pipeline) {
    let (parts, references) = (pipeline.store.audit_parts(), references(&pipeline.store));
    let gaps = references.iter().flat_map(|reference| parts.gaps(reference));
    let missing: u64 = gaps.map(|gap| gap.end - gap.start).sum();
    MISSING_RECORDS.set(missing as i64);

    // Without delay: who replaces one disk after the other relies on the status.
    let urgent = AUDIT_PARTS.reported_after(Duration::ZERO);
    let fetched = if missing > 0 { Err(format!("{missing} records are missing")) } else { Ok(()) };
    pipeline.jobs.record(&urgent, &fetched);

    let written = pipeline.replica.audit_parts_failure().map_or(Ok(()), Err);
    pipeline.jobs.record_for(&AUDIT_PARTS, "writing", &written);
}

/// Runs until the task is aborted.
pub async fn publish(pipeline: Arc<Pipeline>) {
    let mut known = BTreeSet::from([SNAPSHOTS.name]);
    loop {
        pipeline.jobs.record(&SNAPSHOTS, &pipeline.replica.snapshot_failure().map_or(Ok(()), Err));
        check_audit_parts(&pipeline);

        pipeline.jobs.record(&USAGE_FILE, &pipeline.metering.save_failure().map_or(Ok(()), Err));
        let flags = &pipeline.settings.flags;
        if !flags.token_file.is_empty() {
            pipeline.jobs.record(&FLAGS_TOKEN, &block_in_place(|| FlagsPort::new(flags)));
        }

        let failing: Vec<&str> = pipeline.failing_jobs().iter().map(|it| it.job.name).collect();
        known.extend(&failing);
        for name in &known {
            FAILING.with_label_values(&[name]).set(failing.contains(name).into());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

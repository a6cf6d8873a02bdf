//! Measures how fast data and audit trails grow ([`meridian_member::growth`]), and warns in the log before they fill the quota or the disk.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_member::growth::{Full, Sample, Series, Space, hash_bytes, sealed_body_bytes};
use meridian_member::old_versions::{Rule, Sizes, reach};
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::AutoCompaction;
use meridian_member::survey::Tenants;
use meridian_runtime::clock::unix_time;
use meridian_runtime::task;
use meridian_storage::audit::Trail;
use meridian_storage::disk::{Disk as _, OsDisk};
use meridian_storage::store::Tenant;
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::time::rfc3339;
use meridian_store::view::ClusterView as _;
use tokio::time::Instant;

use crate::audit::trees;

const INTERVAL: Duration = Duration::from_secs(5);
/// A measurement of the quotas is followed by a rest of so many times its duration.
const REST_FACTOR: u32 = 20;
/// How long before the day a member warns.
pub const WARNING_TIME: Duration = Duration::from_hours(30 * 24);
const WARNING_INTERVAL: Duration = Duration::from_hours(1);
/// The number of records from which the size of a trail is estimated, and the most bytes that this reads.
const RECORDS_READ: u64 = 64;
const BYTES_READ_MAX: usize = 1 << 20;

#[derive(Default)]
struct Measurements {
    disk: Series,
    reach: reach::Search,
    /// For each trail, its number of records when it was read, and their average size.
    records: HashMap<TenantId, (u64, u64)>,
}

/// Runs until the task is aborted.
pub async fn measure(pipeline: Arc<Pipeline>) {
    // What a member receives while it catches up is no growth.
    while !pipeline.joining.is_complete() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let (began, mut measurements) = (Instant::now(), Measurements::default());
    let mut warn_from = began;
    loop {
        let (measured, at) = (Arc::clone(&pipeline), began.elapsed());
        let round = task::spawn_blocking(move || {
            measurements.update(&measured, at);
            measurements
        });
        let Ok(updated) = round.await else { return };
        measurements = updated;
        if let Some(full) = pipeline.growth.full().filter(|full| full.after < WARNING_TIME)
            && Instant::now() >= warn_from
        {
            warn_from = Instant::now() + WARNING_INTERVAL;
            tracing::warn!("{}; {}", describe(full), next_step(full.space));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// What is full on which day.
pub fn describe(full: Full) -> String {
    let time = rfc3339((unix_time() + full.after).as_millis() as u64);
    let day = time.split('T').next().unwrap_or_default();
    let megabytes = full.bytes_per_day.div_ceil(1_000_000);
    match full.space {
        Space::Quota => format!(
            "keys and old versions grow by {megabytes} MB a day, and fill the quota on {day}"
        ),
        Space::QuotaByLastingData => format!(
            "data that is never dropped grows by {megabytes} MB a day, and fills the quota on {day}"
        ),
        Space::Disk => {
            format!("audit trails grow by {megabytes} MB a day, and fill the disk on {day}")
        }
    }
}

/// What prevents that a space becomes full.
pub fn next_step(space: Space) -> &'static str {
    match space {
        Space::Quota => {
            "start members with --auto-compaction-by-space, delete keys, shorten the history with `meridian config keep`, or raise --quota-backend-bytes"
        }
        Space::QuotaByLastingData => {
            "delete keys, shorten the history with `meridian config keep` or the retentions of tenants with `meridian tenant quota`, or raise --quota-backend-bytes"
        }
        Space::Disk => "set or lower --audit-retention, or enlarge the disk",
    }
}

/// Whether old versions of a tenant are compacted automatically.
fn is_compacted(pipeline: &Pipeline, tenant: &Tenant) -> bool {
    pipeline.settings.auto_compaction().is_some()
        || Rule::of(&pipeline.settings, &tenant.record()) != Rule::ClusterRetention
}

/// What the last measurement has found in all tenants.
pub fn tenants(pipeline: &Pipeline) -> Tenants {
    survey_tenants(pipeline, INTERVAL * 2)
}

fn survey_tenants(pipeline: &Pipeline, age_max: Duration) -> Tenants {
    let Pipeline { store, growth, survey, .. } = pipeline;
    // The setup of a cluster asks for the status just after its first audit records.
    let is_audited = store.tenant(TenantId::DEFAULT).is_some_and(|it| it.audit().size() > 0);
    survey.tenants.get(is_audited.into(), age_max, || Tenants {
        are_compacted: store.tenants().iter().all(|tenant| is_compacted(pipeline, tenant)),
        audit_bytes: trees::all(store).iter().map(|tree| growth.trail_bytes(&tree.trail)).sum(),
    })
}

/// Updates the shortages and the forecast for the quota, unless that has just been done. The status
/// calls it too, so that an operator sees the effect of a remedy at once. Blocks.
pub fn measure_quotas(pipeline: &Pipeline) {
    let Pipeline { store, settings, growth, quota, .. } = pipeline;
    let Some(mut meter) = growth.quota_meter.try_lock() else { return };
    let now = Instant::now();
    if meter.rests_until > Some(now) || !pipeline.joining.is_complete() {
        return;
    }

    let at = now.duration_since(*meter.began.get_or_insert(now));
    let full = forecast_quota(&mut meter.series, pipeline, at);
    let shortages = meter.shortages.run(store, settings, pipeline.quota_bytes(), &quota.refusals);
    *growth.full_quota.lock() = full;
    *growth.shortages.lock() = shortages;
    meter.rests_until = Some(Instant::now() + INTERVAL.min(now.elapsed() * REST_FACTOR));
}

fn forecast_quota(series: &mut Series, pipeline: &Pipeline, at: Duration) -> Option<Full> {
    let settings = &pipeline.settings;
    let limit = pipeline.quota_bytes()?;
    let mut sample = Sample { at, ..Sample::default() };
    let mut longest = match pipeline.auto_compaction() {
        Some(AutoCompaction::Period(period)) if !settings.compaction.by_space => period,
        _ => Duration::ZERO,
    };
    for tenant in pipeline.store.tenants() {
        let (root, stored) = (tenant.root(), Sizes::of_tenant(settings, &tenant).lasting);
        let is_compacted = is_compacted(pipeline, &tenant);
        sample.total += stored;
        sample.lasting += if is_compacted { root.usage().bytes } else { stored };
        longest = longest.max(Duration::from_secs(root.record().retention.seconds));
    }

    let space = if settings.compaction.by_space { Space::QuotaByLastingData } else { Space::Quota };
    series.add(space, sample, limit.saturating_sub(sample.total), longest)
}

impl Measurements {
    /// Reads the disk.
    fn update(&mut self, pipeline: &Pipeline, at: Duration) {
        measure_quotas(pipeline);
        let full = self.update_disk(pipeline, at);
        *pipeline.growth.full_disk.lock() = full;
        let reach = self.reach.run(&pipeline.store);
        *pipeline.growth.reach.lock() = Some(reach);
        survey_tenants(pipeline, Duration::ZERO);
    }

    fn update_disk(&mut self, pipeline: &Pipeline, at: Duration) -> Option<Full> {
        let trails: Vec<Trail> =
            trees::all(&pipeline.store).into_iter().map(|tree| tree.trail).collect();
        let known = std::mem::take(&mut self.records);
        for trail in &trails {
            // A trail is read again when it has grown by a tenth, so that many tenants cost little.
            let is_recent = |(size, _): &(u64, u64)| trail.size() <= size + size / 10;
            let average = known.get(&trail.tenant()).copied().filter(is_recent);
            let average = average.or_else(|| Some((trail.size(), average_record_bytes(trail)?)));
            self.records.extend(average.map(|average| (trail.tenant(), average)));
        }
        let has_parts = pipeline.store.cluster().level() >= level::AUDIT_PARTS;
        let stored = |bytes| if has_parts { sealed_body_bytes(bytes) } else { bytes };
        let averages = self.records.iter().map(|(tenant, (_, bytes))| (*tenant, stored(*bytes)));
        pipeline.growth.set_record_bytes(averages.collect());

        let total: u64 = trails.iter().map(|trail| pipeline.growth.trail_bytes(trail)).sum();
        let retention = pipeline.settings.audit.keep_bodies();
        let lasting = if retention.is_some() { trails.iter().map(hash_bytes).sum() } else { total };
        let available = OsDisk::new().available_space(&pipeline.settings.data_dir()).ok()?;
        let free =
            available.saturating_sub(meridian_storage::wal::Settings::default().reserve_bytes);
        // Without parts, the version store has each record, and so has the snapshot.
        let copies = if has_parts { 1 } else { 2 };
        let sample = Sample { at, total: total * copies, lasting: lasting * copies };
        self.disk.add(Space::Disk, sample, free, retention.unwrap_or_default())
    }
}

fn average_record_bytes(trail: &Trail) -> Option<u64> {
    let from = trail.size().saturating_sub(RECORDS_READ);
    let records = trail.records(from, RECORDS_READ as usize, BYTES_READ_MAX).ok()?;
    let bytes: usize = records.iter().map(|(_, record)| record.len()).sum();
    Some(bytes.checked_div(records.len())? as u64)
}

//! The analyses of a rollout: queries to metrics systems, and webhooks.
//!
//! One measurement runs at a time for each rollout, beside its observations, so that a slow endpoint delays nothing else. A result
//! only counts for the stage in which it was measured. Each analysis also measures the end of the stage. A query asks about an earlier
//! moment than the present one ([`Analysis::lag_ms`]), so a stage with metrics lasts that much longer.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::config::name::ChangeId;
use meridian_domain::name::TenantName;
use meridian_domain::rollout::{Analysis, Check, Condition, Finding, Rollout, Source, Stage};
use meridian_domain::text::first_chars;
use meridian_domain::time::rfc3339;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_notifier::settings::find;
use meridian_notifier::{Client, prometheus, webhook};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The time limit of a measurement.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// The longest explanation of a missing answer that is stored, in characters.
const WHY_CHARS_MAX: usize = 200;

/// The position and the start of a stage.
type StageStart = (Stage, u64);

/// The measurements of one analysis.
#[derive(Default)]
struct Measurements {
    /// The result in the present stage.
    finding: Option<Finding>,
    /// The moment that it is about, in milliseconds since 1970-01-01T00:00:00Z.
    measured_ms: u64,
    /// Failed measurements in a row.
    failures: u32,
    next: Option<Instant>,
}

pub struct Analyses {
    pipeline: Arc<Pipeline>,
    tenant: TenantName,
    change: ChangeId,
    client: Arc<Client>,
    stage: Option<StageStart>,
    measured: HashMap<Box<str>, Measurements>,
    running: JoinSet<Measured>,
}

/// The result of a measurement.
struct Measured {
    stage: StageStart,
    /// The name of the analysis.
    name: Box<str>,
    finding: Finding,
    at_ms: u64,
}

/// The first moment that an analysis measures: earlier ones say nothing about the new values.
fn first_ms(analysis: &Analysis, rollout: &Rollout, started_ms: u64) -> u64 {
    match analysis.source {
        Source::Webhook { .. } => 0,
        Source::Prometheus { .. } if rollout.is_preparing() => u64::MAX,
        Source::Prometheus { .. } => {
            started_ms.max(rollout.switch_ms).saturating_add(analysis.delay_ms())
        }
    }
}

/// See [`meridian_domain::rollout::Evidence::measurable_ms`].
pub fn measurable_ms(rollout: &Rollout, started_ms: u64) -> u64 {
    let each = rollout.plan.analyses.iter().map(|analysis| {
        let end_ms = rollout.due_ms().max(first_ms(analysis, rollout, started_ms));
        end_ms.saturating_add(analysis.lag_ms())
    });
    each.max().unwrap_or_default()
}

impl Analyses {
    pub fn new(pipeline: Arc<Pipeline>, tenant: TenantName, change: ChangeId) -> Self {
        Self {
            pipeline,
            tenant,
            change,
            client: Arc::new(Client::new(TIME_LIMIT)),
            stage: None,
            measured: HashMap::new(),
            running: JoinSet::new(),
        }
    }

    /// The results so far. Starts the next measurement that is due.
    pub fn results(&mut self, rollout: &Rollout, started_ms: u64) -> Vec<Check> {
        let stage = (rollout.stage, rollout.since_ms);
        if self.stage != Some(stage) {
            self.stage = Some(stage);
            for measurements in self.measured.values_mut() {
                (measurements.finding, measurements.next) = (None, None);
                measurements.measured_ms = 0;
            }
        }
        while let Some(finished) = self.running.try_join_next() {
            if let Ok(measured) = finished
                && measured.stage == stage
            {
                self.note(rollout, measured);
            }
        }
        self.measure_next(rollout, stage, started_ms);
        let analyses = rollout.plan.analyses.iter();
        let results = analyses.filter_map(|analysis| {
            let measurements = self.measured.get(&analysis.name)?;
            Some(Check {
                name: analysis.name.clone(),
                finding: measurements.finding.clone()?,
                measured_ms: measurements.measured_ms,
            })
        });
        results.collect()
    }

    /// Stores a result. Tolerated failures are no answer.
    fn note(&mut self, rollout: &Rollout, measured: Measured) {
        let mut analyses = rollout.plan.analyses.iter();
        let Some(analysis) = analyses.find(|analysis| analysis.name == measured.name) else {
            return;
        };
        let measurements = self.measured.entry(measured.name).or_default();
        measurements.measured_ms = measured.at_ms;
        measurements.finding = Some(match measured.finding {
            Finding::Failed(result) => {
                measurements.failures += 1;
                if measurements.failures > analysis.failures_max {
                    Finding::Failed(result)
                } else {
                    Finding::NoAnswer("it failed, which the plan tolerates for a while".into())
                }
            }
            Finding::Passed => {
                measurements.failures = 0;
                Finding::Passed
            }
            missing @ Finding::NoAnswer(_) => missing,
        });
    }

    /// Starts the next measurement that is due, unless another one is running.
    fn measure_next(&mut self, rollout: &Rollout, stage: StageStart, started_ms: u64) {
        let is_leader = self.pipeline.leadership.borrow().is_leader;
        if !self.running.is_empty() || !is_leader || rollout.has_ended() {
            return;
        }
        let (now, now_ms, due_ms) = (Instant::now(), unix_ms(), rollout.due_ms());
        let measured_ms = |analysis: &&Analysis| {
            let known = self.measured.get(&analysis.name);
            known.map_or(0, |known| known.measured_ms)
        };
        let is_due = |analysis: &&Analysis| {
            let next = self.measured.get(&analysis.name).and_then(|known| known.next);
            let at_ms = now_ms.saturating_sub(analysis.lag_ms());
            let is_last = at_ms >= due_ms && measured_ms(analysis) < due_ms;
            at_ms >= first_ms(analysis, rollout, started_ms)
                && (is_last || next.is_none_or(|next| next <= now))
        };
        // The one with the oldest result, so that a frequent one does not displace the others.
        let due = rollout.plan.analyses.iter().filter(is_due);
        let Some(analysis) = due.min_by_key(measured_ms) else {
            return;
        };
        let measurements = self.measured.entry(analysis.name.clone()).or_default();
        measurements.next = Some(now + Duration::from_millis(analysis.interval_ms));
        let measurement = Measurement {
            pipeline: Arc::clone(&self.pipeline),
            tenant: self.tenant.clone(),
            change: self.change.clone(),
            client: Arc::clone(&self.client),
            analysis: analysis.clone(),
            stage,
        };
        let at_ms = now_ms.saturating_sub(analysis.lag_ms());
        self.running.spawn(async move {
            let finding = measurement.measure(at_ms).await;
            Measured { stage, name: measurement.analysis.name, finding, at_ms }
        });
    }
}

fn judge(result: f64, condition: &Condition, at_ms: u64) -> Finding {
    if condition.holds(result) {
        // An infinite share of errors is a failure, but a division by zero proves no success.
        if result.is_infinite() {
            return Finding::NoAnswer(prometheus::NoAnswer::NotFinite.to_string().into());
        }
        return Finding::Passed;
    }
    let at = rfc3339(at_ms);
    let condition = condition.without_delay();
    Finding::Failed(format!("{result} at {at}, but `{}` is required", condition.text()).into())
}

struct Measurement {
    pipeline: Arc<Pipeline>,
    tenant: TenantName,
    change: ChangeId,
    client: Arc<Client>,
    analysis: Analysis,
    stage: StageStart,
}

impl Measurement {
    async fn measure(&self, at_ms: u64) -> Finding {
        let (Source::Prometheus { endpoint, .. } | Source::Webhook { endpoint }) =
            &self.analysis.source;
        let endpoints = &self.pipeline.settings.endpoints;
        let Some(endpoint) = find(endpoints, self.tenant.as_str(), endpoint) else {
            return Finding::NoAnswer("the leader has no such endpoint in its settings".into());
        };
        let result = match &self.analysis.source {
            Source::Prometheus { query, condition, .. } => {
                let number = prometheus::number(&self.client, endpoint, query, at_ms).await;
                let number = number.map(|number| judge(number, condition, at_ms));
                number.map_err(|error| error.to_string())
            }
            Source::Webhook { .. } => self.ask(endpoint).await,
        };
        match result {
            Ok(finding) => finding,
            Err(why) => {
                let (tenant, change, name) = (&self.tenant, &self.change, &self.analysis.name);
                tracing::info!(%tenant, %change, %name, %why, "an analysis of a rollout has no answer");
                let why = first_chars(&why, WHY_CHARS_MAX);
                Finding::NoAnswer(why.into())
            }
        }
    }

    /// Asks a webhook whether the rollout may continue.
    async fn ask(&self, endpoint: &meridian_notifier::Endpoint) -> Result<Finding, String> {
        let (stage, since_ms) = self.stage;
        let step = match stage {
            Stage::Step(step) => step + 1,
            Stage::Bake => 0,
        };
        let body = json!({
            "analysis": self.analysis.name,
            "change": self.change.as_str(),
            "rollout": self.change.as_str(),
            "since": since_ms,
            "step": step,
            "tenant": self.tenant.as_str(),
        });
        let id = format!("rollout_{:016x}", rand::random::<u64>());
        let sent = webhook::send(&self.client, endpoint, &id, body.to_string()).await;
        let response = sent.map_err(|failure| {
            let (tenant, change) = (&self.tenant, &self.change);
            tracing::warn!(%tenant, %change, %failure, "cannot ask a webhook about a rollout");
            failure.public()
        })?;
        match response.status.as_u16() {
            200..=299 if response.reported_error().is_some() => {
                Err("the webhook reports an error with a status of success".into())
            }
            200..=299 => Ok(Finding::Passed),
            409 => Ok(Finding::Failed("".into())),
            other => Err(format!("the webhook responded with status {other}")),
        }
    }
}

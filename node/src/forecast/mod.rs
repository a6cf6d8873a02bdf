//! Forecasts load while this member is the leader, and changes the parameters that follow.
//!
//! ```text
//!   every half-hour      history of the metric --Prometheus--> plan of the next two days --> row
//!   every ten seconds    the value that the plan wants now --> change in the name of the user who allowed it
//! ```
//!
//! [`meridian_domain::forecast`] decides about each value. If the metric cannot be read, the last plan continues to its end.

mod routes;
mod service;
mod wire;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_delivery::Programs;
use meridian_domain::forecast::history::SLOT_MS;
use meridian_domain::forecast::present::change_id;
use meridian_domain::forecast::request::{FollowForecast, ReadForLeader, StoreState};
use meridian_domain::forecast::{ForecastName, History, KnownForecast, KnownForecasts, Scaling};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::time::DAY_MS;
use meridian_domain::view::View as _;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;
use meridian_notifier::prometheus::{NoAnswer, range};
use meridian_notifier::settings::find_prometheus;
use meridian_notifier::{Client, Endpoint};
use meridian_proto::api::v1::forecast_service_server::ForecastServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use meridian_server::leader::{self, LeaderWork};
use tokio::sync::Semaphore;
use tokio_util::task::JoinMap;

use crate::Feature;

const JOB: Job = Job::new(
    "forecasts",
    "a forecast is not stored",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// The time between two looks at the plans.
const INTERVAL: Duration = Duration::from_secs(10);
/// A new leader looks sooner.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// The time until a metric is read again after a failure. Otherwise it is read when a slot has ended.
const RETRY_MS: u64 = 5 * 60_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The time until the next look while metrics are being read.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of metrics of all tenants that are read at the same time.
const READS_MAX: usize = 64;
/// The maximum number of them that belong to one tenant.
const TENANT_READS_MAX: usize = 16;
/// Days in addition to the history of the document, whose forecasts are compared with the values.
const COMPARED_DAYS: u64 = 28;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, ForecastServiceServer::new(service::Forecasts::new(member.pipeline())));
    member.spawn(run(member.pipeline()));
}

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>) {
    leader::work(pipeline, |pipeline| Leader::new(Arc::clone(pipeline))).await;
}

type Key = (TenantName, ForecastName);

struct Leader {
    pipeline: Arc<Pipeline>,
    client: Arc<Client>,
    known: HashMap<TenantId, Arc<KnownForecasts>>,
    /// The revision at which a tenant had no forecasts.
    idle: HashMap<TenantId, i64>,
    /// When the last read of each metric began, and for which document.
    read: HashMap<Key, (u64, Scaling)>,
    /// The reads of metrics. A slow service of one tenant must not delay the others.
    reads: JoinMap<Key, Result<History, String>>,
    calls: Arc<Semaphore>,
}

/// The highest value of a query in the slot that ends at the time of the evaluation. The offset excludes the first minute of the next
/// slot, and the line break ends a comment.
fn highest(query: &str) -> String {
    format!("max_over_time(({query}\n)[{}s:1m] offset 1s)", SLOT_MS / 1_000)
}

/// Reads the highest value of a metric in each slot, including the days that its accuracy needs.
pub async fn history(
    client: &Client,
    endpoints: &[Endpoint],
    tenant: &TenantName,
    scaling: &Scaling,
    now_ms: u64,
) -> Result<History, String> {
    let endpoint = find_prometheus(endpoints, tenant.as_str(), &scaling.endpoint);
    let endpoint = endpoint.map_err(|why| why.to_string())?;
    let last_ms = now_ms - now_ms % SLOT_MS;
    let first_ms = last_ms.saturating_sub((scaling.history_days + COMPARED_DAYS) * DAY_MS);
    let mut found =
        range(client, endpoint, &highest(&scaling.query), first_ms, last_ms, SLOT_MS).await;
    // Subqueries need a vector.
    if matches!(&found, Err(NoAnswer::Refused { text, .. }) if text.contains("got scalar")) {
        let query = highest(&format!("vector({}\n)", scaling.query));
        found = range(client, endpoint, &query, first_ms, last_ms, SLOT_MS).await;
    }
    let mut samples = found.map_err(|why| why.to_string())?;
    samples.retain(|(end_ms, _)| (first_ms..=last_ms).contains(end_ms));
    for (at_ms, _) in &mut samples {
        *at_ms = at_ms.saturating_sub(SLOT_MS);
    }
    Ok(History::new(&samples, scaling.zone))
}

impl LeaderWork for Leader {
    const LEVEL: u32 = level::OPERATING_RECORDS;
    const FIRST_PAUSE: Duration = FIRST_PAUSE;

    async fn round(&mut self) -> Duration {
        let mut histories: HashMap<Key, Option<Result<History, String>>> =
            leader::finished(&mut self.reads).into_iter().collect();
        let tenants = self.pipeline.store.tenants();
        let present: HashSet<TenantId> = tenants.iter().map(|tenant| tenant.id()).collect();
        self.known.retain(|id, _| present.contains(id));
        self.idle.retain(|id, _| present.contains(id));
        for tenant in tenants {
            let (id, revision) = (tenant.id(), tenant.view().revision());
            if self.idle.get(&id) == Some(&revision) {
                continue;
            }
            let name = tenant.record().name.clone();
            let ctx = self.pipeline.system_context(name.clone());
            let read = ReadForLeader { known: self.known.remove(&id) };
            let found = self.pipeline.read(&ctx, &read, Consistency::Serializable).await;
            let Ok(found) = found.map(|answer| answer.content) else {
                continue;
            };
            self.known.insert(id, found.known);
            if found.forecasts.is_empty() {
                self.idle.insert(id, revision);
                continue;
            }
            for forecast in found.forecasts {
                let label = forecast.scaling.name.clone();
                let history = histories.remove(&(name.clone(), label.clone())).flatten();
                // Boxed, because the future of a round is large.
                let advanced = Box::pin(self.advance(&name, forecast, history)).await;
                self.pipeline.record_job(&JOB, &format!("{name}/{label}"), &advanced);
            }
        }
        let now_ms = unix_ms();
        self.read.retain(|_, (at_ms, _)| *at_ms / SLOT_MS == now_ms / SLOT_MS);
        if self.reads.is_empty() { INTERVAL } else { SHORT_PAUSE }
    }
}

impl Leader {
    fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            pipeline,
            client: Arc::new(Client::new(CALL_TIMEOUT)),
            known: HashMap::new(),
            idle: HashMap::new(),
            read: HashMap::new(),
            reads: JoinMap::new(),
            calls: Arc::new(Semaphore::new(READS_MAX)),
        }
    }

    /// Begins to read the history of a metric if that is due.
    fn begin_read(&mut self, tenant: &TenantName, forecast: &KnownForecast, now_ms: u64) {
        let (scaling, has_failed) = (&forecast.scaling, forecast.state.failures > 0);
        let key = (tenant.clone(), scaling.name.clone());
        let is_recent = self.read.get(&key).is_some_and(|(at_ms, read)| {
            read == scaling && !(has_failed && now_ms >= at_ms + RETRY_MS)
        });
        let running = self.reads.keys().filter(|(name, _)| name == tenant).count();
        if is_recent || self.reads.contains_key(&key) || running >= TENANT_READS_MAX {
            return;
        }
        self.read.insert(key.clone(), (now_ms, scaling.clone()));
        let (pipeline, client) = (Arc::clone(&self.pipeline), Arc::clone(&self.client));
        let (tenant, scaling, calls) = (tenant.clone(), scaling.clone(), Arc::clone(&self.calls));
        self.reads.spawn(key, async move {
            // Closed only when the process ends.
            let _permit = calls.acquire().await;
            history(&client, &pipeline.settings.endpoints, &tenant, &scaling, unix_ms()).await
        });
    }

    /// Updates the plan of a forecast if its metric was read, and follows it.
    async fn advance(
        &mut self,
        tenant: &TenantName,
        mut forecast: KnownForecast,
        history: Option<Result<History, String>>,
    ) -> Result<(), RequestError> {
        let (stored, now_ms) = (forecast.state.clone(), unix_ms());
        let is_renewed = history.is_some();
        if let Some(found) = history {
            block_in_place(|| forecast.renew(found, now_ms));
        }
        self.begin_read(tenant, &forecast, now_ms);
        forecast.observe(now_ms);
        if forecast.state != stored {
            let is_stored = self.store(tenant, &forecast).await;
            if is_renewed && is_stored.is_err() {
                // Otherwise the plan would be missing until the next slot.
                self.read.remove(&(tenant.clone(), forecast.scaling.name.clone()));
            }
            forecast.revision = is_stored?;
        }
        if let Some(value) = forecast.next_value(now_ms) {
            self.follow(tenant, &forecast.scaling.name, value).await?;
        }
        Ok(())
    }

    /// Stores the state, and returns its revision.
    async fn store(
        &self,
        tenant: &TenantName,
        forecast: &KnownForecast,
    ) -> Result<i64, RequestError> {
        let ctx = self.pipeline.system_context(tenant.clone());
        let (name, state) = (forecast.scaling.name.clone(), forecast.state.clone());
        let store = StoreState { name, state, revision: forecast.revision };
        Ok(self.pipeline.write(&ctx, Intent::feature(store)).await?.revision)
    }

    /// Writes a value, unless the step is rejected.
    async fn follow(
        &self,
        tenant: &TenantName,
        name: &ForecastName,
        value: i64,
    ) -> Result<(), RequestError> {
        let change = change_id(unix_ms())?;
        let follow = FollowForecast {
            name: name.clone(),
            value,
            change: change.clone(),
            reason: format!("The forecast of the load leads to {value} replicas").into(),
        };
        let ctx = self.pipeline.system_context(tenant.clone());
        match self.pipeline.write(&ctx, Intent::feature(follow)).await {
            Ok(_) => {
                tracing::info!(%tenant, forecast = %name, %change, value, "a value follows its forecast");
            }
            // The next round tries again. Meanwhile, reads of the forecast and its alert name a lasting obstacle.
            Err(RequestError::Rejection(why)) => {
                tracing::debug!(%tenant, forecast = %name, code = why.code(), "a step of a forecast is rejected");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

//! Evaluates alerts and delivers notifications while this member is the leader.
//!
//! ```text
//!   queries to Prometheus ------.
//!   signals of the cluster -----+--> steps of `meridian_domain::alert` --> one transaction --> requests to receivers
//!   results of these requests --'                                                                     |
//!              ^--------------------------------------------------------------------------------------'
//! ```
//!
//! Each tenant with alerts has its own task, so its slow queries and receivers do not delay the others. Everything that a task
//! knows is stored before it has an effect. A new leader therefore continues within a second: notifications that were not
//! confirmed are sent again with the same id. Only what a full store does not accept is lost with the leader.
//!
//! In a muted cluster nothing is sent ([`meridian_server::leader`]), because the original may still report the same alerts.

mod acknowledgements;
mod alertmanager;
mod budget;
mod changes;
mod control;
mod delivery;
mod drift;
mod emergency;
mod evaluation;
mod metrics;
mod ownership;
mod pending;
mod routes;
mod service;
mod service_level;
mod signal;
mod tenant;
mod wire;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_delivery::Programs;
use meridian_domain::alert::Notification;
use meridian_domain::alert::request::is_unused;
use meridian_domain::level;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::view::View as _;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::Settings;
use meridian_notifier::Client;
use meridian_notifier::url::Url;
use meridian_proto::api::v1::alert_service_server::AlertServiceServer;
use meridian_runtime::task;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use meridian_server::leader::{self, LeaderWork};
use meridian_server::service::cluster::LocalStatus;
use meridian_storage::store::Tenant;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::task::{AbortOnDropHandle, JoinMap};

use self::delivery::Pace;
use self::signal::Signals;
use self::tenant::TenantAlerts;
use crate::Feature;

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of a query or a delivery.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of queries and deliveries of the cluster at the same time. Many tenants with slow services do not reach
/// it.
const CALLS_MAX: usize = 512;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, AlertServiceServer::new(service::Alerts::new(member.pipeline())));
    member.spawn(run(member.pipeline(), LocalStatus::of(member)));

    let pipeline = member.pipeline();
    member.add_http(|callers, paths| {
        let receiver = alertmanager::Receiver::new(Arc::clone(&pipeline), callers.clone());
        paths.add_api(alertmanager::router(receiver).merge(acknowledgements::router(pipeline)));
    });
}

/// What the tasks of all tenants share.
struct Shared {
    pipeline: Arc<Pipeline>,
    client: Client,
    calls: Semaphore,
    pace: Pace,
    signals: Mutex<Signals>,
    /// When this member started.
    started_ms: u64,
}

impl Shared {
    /// Whether this member may still act for the cluster. Checked before each effect.
    fn is_leader(&self) -> bool {
        leader::is_active(&self.pipeline, level::FIRST)
    }
}

/// The page of the console that a notification is about.
fn console_page(settings: &Settings, tenant: &str, notification: &Notification) -> String {
    let (page, separator) =
        notification.change.as_ref().map_or(("alerts", '?'), |it| (&*it.link, '&'));
    let url = format!("{}/ui/#/{page}", settings.public_url());
    if tenant == TenantName::DEFAULT { url } else { format!("{url}{separator}tenant={tenant}") }
}

/// The host under which this member is known; empty if it has no name.
fn advertised_host(settings: &Settings) -> String {
    let url = settings.advertised_client_urls().first().and_then(|url| Url::parse(url));
    url.map(|url| url.address.host).unwrap_or_default()
}

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>, status: Arc<LocalStatus>) {
    let shared = Arc::new(Shared {
        client: Client::new(CALL_TIMEOUT),
        calls: Semaphore::new(CALLS_MAX),
        pace: Pace::default(),
        signals: Mutex::default(),
        started_ms: meridian_member::authn::unix_ms(),
        pipeline: Arc::clone(&pipeline),
    });
    metrics::register();
    let emergency = task::spawn(emergency::watch(Arc::clone(&shared)));
    let _emergency = AbortOnDropHandle::new(emergency);
    let begin = |_: &Arc<Pipeline>| Tenants {
        shared: Arc::clone(&shared),
        status: Arc::clone(&status),
        signals: None,
        tasks: JoinMap::new(),
        idle: HashMap::new(),
    };
    leader::work(pipeline, begin).await;
}

/// The tasks of the tenants with alerts, and those that only have been looked at.
struct Tenants {
    shared: Arc<Shared>,
    status: Arc<LocalStatus>,
    signals: Option<AbortOnDropHandle<()>>,
    /// Each returns the revision at which the tenant had no alerts and no documents for them.
    tasks: JoinMap<TenantId, i64>,
    /// These revisions.
    idle: HashMap<TenantId, i64>,
}

impl LeaderWork for Tenants {
    /// Starts a task for each tenant that may have alerts.
    async fn round(&mut self) -> Duration {
        let shared = &self.shared;
        if self.signals.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
            let watching = signal::watch(Arc::clone(shared), Arc::clone(&self.status));
            self.signals = Some(AbortOnDropHandle::new(task::spawn(watching)));
        }
        for (id, idle_at) in leader::finished(&mut self.tasks) {
            self.idle.insert(id, idle_at.unwrap_or_default());
        }
        let all = shared.pipeline.store.tenants();
        let known: HashSet<TenantId> = all.iter().map(|tenant| tenant.id()).collect();
        self.tasks.abort_matching(|id| !known.contains(id));
        self.idle.retain(|id, _| known.contains(id));
        for tenant in &all {
            let id = tenant.id();
            let view = tenant.view();
            let is_idle = self.idle.get(&id) == Some(&view.revision())
                || is_unused(&view).unwrap_or_default();
            if self.tasks.contains_key(&id) || is_idle && !has_signals(shared, tenant) {
                continue;
            }
            let name = tenant.record().name.clone();
            let alerts = TenantAlerts::new(Arc::clone(shared), name);
            self.tasks.spawn(id, alerts.run());
        }
        CHECK_INTERVAL
    }
}

fn has_signals(shared: &Shared, tenant: &Tenant) -> bool {
    let signals = shared.signals.lock();
    signals.has_conditions(&tenant.record().name)
}

//! Delivers the notifications of a tenant.
//!
//! Notifications about a group, and messages for a channel, are sent in their order. The result of an attempt is stored before the next
//! one, so a new leader keeps that order. An endpoint that does not respond gets one notification at a time until it accepts one,
//! so that it does not delay the others.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use meridian_documents::secrets::Secrets;
use meridian_domain::alert::documents::credential::Credential;
use meridian_domain::alert::step::complete;
use meridian_domain::alert::{Attempt, Documents, Id, Notification, Tables, queue};
use meridian_domain::name::TenantName;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Label, Selector};
use meridian_keyring::tenant::SecretBytes;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_notifier::Endpoint;
use meridian_notifier::settings::{Kind, find};
use meridian_receivers::receiver::Sending;
use meridian_server::leader;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::task::JoinMap;

use super::{CALL_TIMEOUT, Shared, advertised_host, console_page, metrics};

const JOB: Job = Job::new(
    "notifications",
    "notifications do not reach a receiver",
    "check its endpoint; `meridian alert undelivered` lists those that were given up",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(30));

/// The maximum number of deliveries of a tenant at the same time.
const DELIVERIES_MAX: usize = 8;
/// The longest time that a delivery waits for its turn at an endpoint. After that, it tries again later.
const TURN_MAX: Duration = Duration::from_secs(10);
/// The longest pause that a service can demand for all notifications.
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// The next free moment of each endpoint, so that its rate limit is kept, and the pauses that it demands.
#[derive(Default)]
pub struct Pace(Mutex<BTreeMap<Account, Instant>>);

/// The unit that a service limits separately: an endpoint, or the key of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Account {
    endpoint: String,
    /// Endpoints of different tenants can have the same name.
    tenants: Vec<String>,
    /// The tenant and the name of its secret with the key.
    key: Option<(TenantName, Box<str>)>,
}

impl Account {
    fn of(endpoint: &Endpoint, tenant: &TenantName, notification: &Notification) -> Self {
        let credential = &notification.credential;
        Self {
            endpoint: endpoint.name.clone(),
            tenants: endpoint.tenants.clone(),
            key: (!credential.is_empty()).then(|| (tenant.clone(), credential.clone())),
        }
    }
}

/// The time between two requests that a service accepts.
fn interval(kind: Kind) -> Duration {
    Duration::from_millis(match kind {
        Kind::Slack => 1_000,
        Kind::Pagerduty => 500,
        Kind::Teams => 250,
        _ => 0,
    })
}

impl Pace {
    /// Whether there is a free moment soon.
    fn is_open(&self, account: &Account) -> bool {
        let next = self.0.lock().get(account).copied();
        next.is_none_or(|next| next <= Instant::now() + TURN_MAX)
    }

    /// Reserves the next moment. `None` if it is too late.
    fn reserve(&self, account: Account, kind: Kind) -> Option<Instant> {
        let mut accounts = self.0.lock();
        let now = Instant::now();
        accounts.retain(|_, next| *next > now);
        let next = accounts.get(&account).copied().unwrap_or(now);
        if next > now + TURN_MAX {
            return None;
        }
        accounts.insert(account, next + interval(kind));
        Some(next)
    }

    /// Stops requests for a while, as the service has demanded.
    fn pause(&self, account: Account, pause: Duration) {
        let until = Instant::now() + pause.min(PAUSE_MAX);
        let mut accounts = self.0.lock();
        let next = accounts.entry(account).or_insert(until);
        *next = until.max(*next);
    }
}

pub struct Deliveries {
    shared: Arc<Shared>,
    tenant: TenantName,
    running: JoinMap<Id, Option<Attempt>>,
    /// The notifications that are sent now, each with its endpoint and the time at which this began.
    sending: HashMap<Id, (Box<str>, Instant)>,
    /// The endpoints whose last attempt has failed.
    failing: BTreeSet<Box<str>>,
    /// Results that are not stored yet.
    finished: BTreeMap<Id, Attempt>,
    /// Those that are part of the next transaction.
    settled: Vec<Id>,
    /// The endpoints for which messages wait behind another one.
    queued: BTreeSet<Box<str>>,
    /// The messages that have just failed so often that a later one is tried.
    stuck: BTreeSet<Id>,
}

impl Deliveries {
    pub fn new(shared: Arc<Shared>, tenant: TenantName) -> Self {
        Self {
            shared,
            tenant,
            running: JoinMap::new(),
            sending: HashMap::new(),
            failing: BTreeSet::new(),
            finished: BTreeMap::new(),
            settled: vec![],
            queued: BTreeSet::new(),
            stuck: BTreeSet::new(),
        }
    }

    /// Adds the results of finished attempts to the rows.
    pub fn settle(&mut self, tables: &mut Tables, now_ms: u64) {
        for (id, attempt) in leader::finished(&mut self.running) {
            let attempt = attempt.flatten();
            let endpoint = self.sending.remove(&id).map(|(endpoint, _)| endpoint);
            let endpoint = endpoint.unwrap_or_default();
            if matches!(attempt, Some(Attempt::Failed { .. })) {
                self.failing.insert(endpoint);
            } else if attempt.is_some() {
                self.failing.remove(&endpoint);
            }
            self.finished.extend(attempt.map(|attempt| (id, attempt)));
        }
        // A notification may have been removed meanwhile.
        let is_known = |id: &Id| tables.notifications.get(*id).is_some();
        self.finished.retain(|id, _| is_known(id));
        self.settled.clear();
        for (id, attempt) in &self.finished {
            // Those that were delivered make room.
            if tables.notifications.is_full() && *attempt != Attempt::Accepted {
                continue;
            }
            self.settled.push(*id);
            if queue::settle(tables, *id, attempt, now_ms) {
                self.stuck.insert(*id);
            }
        }
    }

    /// The results are stored.
    pub fn forget_settled(&mut self) {
        for id in self.settled.drain(..) {
            self.finished.remove(&id);
        }
    }

    /// Starts the deliveries that are due.
    pub fn start(&mut self, tables: &Tables, documents: &Documents, now_ms: u64) {
        let turns = queue::turns(tables, &std::mem::take(&mut self.stuck));
        let queued = turns.iter().filter(|it| it.has_others && it.notification.change.is_some());
        self.queued = queued.map(|it| it.notification.endpoint.clone()).collect();
        let mut waiting: Vec<_> = turns.iter().map(|it| (it.id, it.notification)).collect();
        waiting.retain(|(id, notification)| {
            let is_due = notification.delivery.next_ms <= Some(now_ms);
            is_due && !self.sending.contains_key(id) && !self.finished.contains_key(id)
        });
        let busy = self.sending.values().map(|(endpoint, _)| endpoint.clone()).collect();
        // A mail server may take minutes. Meanwhile it gets nothing else, and does not delay other endpoints.
        let slow = self.sending.values().filter(|(_, began)| began.elapsed() >= CALL_TIMEOUT);
        let slow: Vec<Box<str>> = slow.map(|(endpoint, _)| endpoint.clone()).collect();
        let places = (DELIVERIES_MAX + slow.len()).saturating_sub(self.running.len());
        let failing = self.failing.iter().cloned().chain(slow).collect();
        let is_open = |notification: &Notification| self.is_open(notification);
        for (id, notification) in select(waiting, &failing, busy, is_open, places) {
            self.sending.insert(id, (notification.endpoint.clone(), Instant::now()));
            let (shared, tenant) = (Arc::clone(&self.shared), self.tenant.clone());
            let mut notification = notification.clone();
            complete(&mut notification, tables, documents, now_ms);
            let Notification { scope, endpoint, credential, .. } = &notification;
            let credential = documents.credential(scope, endpoint, credential);
            let attempt = async move { attempt(&shared, &tenant, &notification, credential).await };
            self.running.spawn(id, attempt);
        }
    }

    /// Whether a message is on its way, and the next one only waits for the result.
    pub fn has_backlog(&self) -> bool {
        let mut endpoints = self.sending.values().map(|(endpoint, _)| endpoint);
        endpoints.any(|it| self.queued.contains(it) && !self.failing.contains(it))
    }

    /// Whether the service accepts a request soon.
    fn is_open(&self, notification: &Notification) -> bool {
        let endpoints = &self.shared.pipeline.settings.endpoints;
        let endpoint = find(endpoints, self.tenant.as_str(), &notification.endpoint);
        // Without an endpoint, the attempt says what is wrong.
        endpoint.is_none_or(|endpoint| {
            let account = Account::of(endpoint, &self.tenant, notification);
            self.shared.pace.is_open(&account)
        })
    }
}

/// The deliveries that can begin now, at most `places`. `due` are ordered by time. Endpoints that respond are first; the `failing`
/// ones get one notification at a time. `busy` are those that are getting one.
fn select<'t>(
    mut due: Vec<(Id, &'t Notification)>,
    failing: &BTreeSet<Box<str>>,
    mut busy: BTreeSet<Box<str>>,
    is_open: impl Fn(&Notification) -> bool,
    places: usize,
) -> Vec<(Id, &'t Notification)> {
    // Alerts do not wait behind messages about changes.
    due.sort_by_key(|(_, it)| (failing.contains(&it.endpoint), it.change.is_some()));
    let mut selected = vec![];
    // There may be thousands of notifications for an endpoint that accepts none now.
    let mut closed = BTreeSet::new();
    for (id, notification) in due {
        if selected.len() >= places {
            break;
        }
        let endpoint = &notification.endpoint;
        let place = (endpoint, &notification.credential);
        let must_wait = failing.contains(endpoint) && busy.contains(endpoint);
        if must_wait || closed.contains(&place) {
            continue;
        }
        if is_open(notification) {
            busy.insert(endpoint.clone());
            selected.push((id, notification));
        } else {
            closed.insert(place);
        }
    }
    selected
}

/// Makes one attempt. `None` if it was not made, so that it is due again.
async fn attempt(
    shared: &Shared,
    tenant: &TenantName,
    notification: &Notification,
    credential: Option<Credential>,
) -> Option<Attempt> {
    let name = &notification.endpoint;
    let endpoints = &shared.pipeline.settings.endpoints;
    let Some(endpoint) = find(endpoints, tenant.as_str(), name) else {
        let problem = format!("the members have no endpoint {name} for this tenant");
        return Some(Attempt::Refused { problem });
    };
    if credential.is_none() && !notification.credential.is_empty() {
        let secret = &notification.credential;
        let problem = format!("no receiver sends the secret {secret} to {name} any more");
        return Some(Attempt::Refused { problem });
    }
    let account = Account::of(endpoint, tenant, notification);
    let turn = shared.pace.reserve(account.clone(), endpoint.kind)?;
    let key = match key(shared, tenant, notification, credential.as_ref()).await {
        Ok(key) => key,
        Err(problem) => {
            return Some(Attempt::Failed { problem, pause_ms: None });
        }
    };
    tokio::time::sleep_until(turn).await;
    // Closed only when the process ends.
    let permit = shared.calls.acquire().await;
    if !shared.is_leader() {
        return None;
    }
    let sending = Sending {
        client: &shared.client,
        endpoint,
        tenant: tenant.as_str(),
        notification,
        key: key.as_deref(),
        page: &console_page(&shared.pipeline.settings, tenant.as_str(), notification),
        host: &advertised_host(&shared.pipeline.settings),
        now_ms: unix_ms(),
    };
    let mut attempt = pin!(sending.attempt());
    let attempt = match tokio::time::timeout(CALL_TIMEOUT, &mut attempt).await {
        Ok(attempt) => attempt,
        // Slow mail servers must not use up the calls of all tenants.
        Err(_) => {
            drop(permit);
            attempt.await
        }
    };
    let (receiver, id) = (&notification.receiver, notification.id());
    let result = match &attempt {
        Attempt::Accepted => {
            tracing::info!(%tenant, %receiver, %id, "a notification was delivered");
            "accepted"
        }
        Attempt::Failed { problem, pause_ms } => {
            if let Some(pause_ms) = pause_ms {
                shared.pace.pause(account, Duration::from_millis(*pause_ms));
            }
            tracing::warn!(%tenant, %receiver, %id, problem, "a notification will be sent again");
            "failed"
        }
        Attempt::Refused { problem } => {
            tracing::warn!(%tenant, %receiver, %id, problem, "a notification was refused");
            "refused"
        }
    };
    metrics::DELIVERIES.with_label_values(&[result]).inc();

    let (jobs, subject) = (&shared.pipeline.jobs, format!("{tenant}/{receiver}"));
    match &attempt {
        Attempt::Accepted => jobs.clear(&JOB, &subject),
        Attempt::Failed { problem, .. } | Attempt::Refused { problem } => {
            jobs.fail(&JOB, &subject, problem);
        }
    }
    Some(attempt)
}

/// The key of the tenant for the service, if its document names one.
async fn key(
    shared: &Shared,
    tenant: &TenantName,
    notification: &Notification,
    credential: Option<&Credential>,
) -> Result<Option<String>, String> {
    let Some(credential) = credential else {
        return Ok(None);
    };
    let name = &notification.credential;
    let unusable = |why: &str| format!("the secret {name} cannot be used: {why}");
    let ctx = shared.pipeline.system_context(tenant.clone());
    let found = shared.pipeline.known_tenant(&ctx);
    let found = found.map_err(|error| unusable(&error.to_string()))?;
    let name = credential.permitted(&found.view(), unix_ms())?;
    let read = ReadValue { name, selector: Selector::Label(Label::Current) };
    let opened = Secrets::new(&shared.pipeline).read_secret(&ctx, &read).await;
    let (_, value): (_, SecretBytes) = opened.map_err(|error| unusable(&error.to_string()))?;
    let value = std::str::from_utf8(value.expose()).map_err(|_| unusable("it is not text"))?;
    Ok(Some(value.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::alert::notification::Delivery;
    use meridian_domain::alert::{Event, LabelSet, Scope};

    use super::*;

    fn notification(endpoint: &str, created_ms: u64) -> Notification {
        Notification {
            event: Event::Firing,
            scope: Scope::default(),
            group: Id::of([endpoint, &created_ms.to_string()]),
            group_labels: LabelSet::new(),
            receiver: endpoint.into(),
            endpoint: endpoint.into(),
            to: "".into(),
            credential: "".into(),
            alerts: vec![],
            omitted: 0,
            created_ms,
            delivery: Delivery::default(),
            change: None,
        }
    }

    #[test]
    fn an_endpoint_that_does_not_respond_delays_no_other() {
        let mut waiting: Vec<Notification> = (0..20).map(|at| notification("away", at)).collect();
        waiting.push(notification("pager", 20));
        waiting.push(notification("paused", 21));
        let selected = |failing: &[&str], busy: &[&str]| {
            let set = |names: &[&str]| names.iter().map(|name| (*name).into()).collect();
            let due = waiting.iter().map(|each| (each.id(), each)).collect();
            let is_open = |each: &Notification| &*each.endpoint != "paused";
            let selected = select(due, &set(failing), set(busy), is_open, DELIVERIES_MAX);
            let names = selected.iter().map(|(_, each)| each.endpoint.to_string());
            names.collect::<Vec<_>>()
        };
        assert_eq!(selected(&[], &[]), ["away"; DELIVERIES_MAX]);
        assert_eq!(selected(&["away"], &[]), ["pager", "away"]);
        assert_eq!(selected(&["away"], &["away"]), ["pager"]);
    }

    #[test]
    fn a_pause_applies_to_everything_with_the_same_limit() {
        let account = |tenant: Option<&str>| Account {
            endpoint: "pager".into(),
            tenants: vec!["*".into()],
            key: tenant.map(|name| (TenantName::new(name).unwrap(), "shop/key".into())),
        };
        let pace = Pace::default();
        pace.pause(account(None), Duration::from_secs(60));
        assert!(!pace.is_open(&account(None)));
        assert_eq!(pace.reserve(account(None), Kind::Pagerduty), None);
        let own_key = account(Some("shop"));
        assert!(pace.is_open(&own_key));
        assert!(pace.reserve(own_key, Kind::Pagerduty).is_some());
    }
}

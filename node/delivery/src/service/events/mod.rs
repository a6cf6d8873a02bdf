//! The event service: which parts of a tenant and the cluster have changed, without their content.
//!
//! ```text
//!   change of keys, rows or access rules  -->  topic  --joined for INTERVAL-->  one response
//!   audit trail, members, alarms, settings of the cluster: checked every CHECK_INTERVAL
//! ```
//!
//! After a change of the access rules all topics count as changed, because the caller may see other parts of them.
//!
//! There is no queue: a response only says that the state differs from the previous one, so a slow client gets fewer responses.
//! Unlike the watch of a document, a stream does not register an observer, so it is not an instance in plans.
//!
//! A new feature adds its space to [`SOURCES`]. Configuration and secrets are reported only to
//! the callers whom they can concern ([`writes`]).

mod granted;
mod interest;
mod writes;

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, Stream, StreamExt as _};
use meridian_data_plane::service::Answer;
use meridian_data_plane::service::etcd::notifier::ChangeNotifier;
use meridian_domain::access::query::{PageStart, RolePage};
use meridian_domain::access::{Action, Operation};
use meridian_domain::browse::Level;
use meridian_domain::command::{AlarmKind, MemberRecord};
use meridian_domain::config::query::Environments;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::Range;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret;
use meridian_domain::view::{ClusterView as _, View as _};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::event_service_server::EventService;
use meridian_proto::api::v1::{GetStateRequest, StateResponse, Topic, WatchStateRequest};
use meridian_raft::Unavailable;
use meridian_storage::store::{Store, Tenant};
use meridian_storage::watch::Filters;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use self::writes::Writes;
use crate::DeliveryState;

/// Minimum time between two responses.
const INTERVAL: Duration = Duration::from_millis(100);
/// Interval of the checks of everything that has no notifications.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The keys of each topic: space, first letter (empty: all keys), topic.
const SOURCES: &[(Space, &str, Topic)] = &[
    (Space::RAW, "", Topic::Keys),
    (Space::ACCESS, "", Topic::Access),
    (Space::CREDENTIALS, "", Topic::Access),
    (Space::ROTATION, "", Topic::Secrets),
    (Space::ALERT, "", Topic::Changes),
    (Space::INCIDENT, "", Topic::Changes),
    (Space::SUBJECT, "", Topic::Secrets),
    (Space::EXPERIMENT, "x", Topic::Config),
];

const TOPICS: [Topic; 7] = [
    Topic::Keys,
    Topic::Config,
    Topic::Changes,
    Topic::Access,
    Topic::Audit,
    Topic::Cluster,
    Topic::Secrets,
];

/// The event service.
pub struct Events {
    delivery: DeliveryState,
}

impl Events {
    pub fn new(delivery: DeliveryState) -> Self {
        Self { delivery }
    }

    async fn open<T>(&self, request: &Request<T>) -> Result<Feed, RequestError> {
        let pipeline = &self.delivery.pipeline;
        let mut ctx = pipeline.context(request)?;
        let mut confirmed = true;
        pipeline.barrier(&ctx).await?;
        let tenant = pipeline.tenant_confirming(&ctx, &mut confirmed).await?;
        // A session is valid only for minutes. The stream continues as long as the access rules allow it.
        pipeline.authenticate_for_stream(&mut ctx);
        let mut feed = Feed::new(self.delivery.clone(), ctx, tenant);
        feed.visible = feed.visible_topics();
        if feed.visible.is_empty() {
            // Records the denial.
            let pipeline = &self.delivery.pipeline;
            let read = all_keys();
            let denied = pipeline.permit(&feed.ctx, &feed.tenant, Action::Read(&read));
            denied.await?;
            return Err(Rejection::PermissionDenied.into());
        }
        Ok(feed)
    }
}

/// The state of a stream.
struct Feed {
    delivery: DeliveryState,
    ctx: RequestContext,
    tenant: Arc<Tenant>,
    notifiers: Vec<ChangeNotifier>,
    writes: Writes,
    /// The topics that the caller may observe.
    visible: BTreeSet<Topic>,
    changed: BTreeSet<Topic>,
    audit_size: u64,
    rules_revision: u64,
    builtin_alerts: (usize, i64),
    cluster: ClusterState,
    last_response: Option<Instant>,
}

/// The state of the cluster as far as its changes are reported.
#[derive(Default, PartialEq, Eq)]
struct ClusterState {
    leader: Option<u64>,
    membership_index: u64,
    members: Vec<MemberRecord>,
    alarms: Vec<(u64, AlarmKind)>,
    tenants_count: usize,
    /// The sum of the versions of all settings. Their changes create no revision, so watches do not report them.
    settings_version: i64,
}

fn settings_version(store: &Store) -> i64 {
    let settings = Range { keys_only: true, ..Range::of(Space::CLUSTER, KeyRange::all()) };
    let found = store.tenant_named(TenantName::DEFAULT);
    let found = found.and_then(|tenant| tenant.view().range(&settings).ok());
    found.map_or(0, |found| found.kvs.iter().map(|row| row.version).sum())
}

/// The number of rows of alerts and the sum of their versions, in a tenant without configuration. There, the leader's updates create
/// no revision, so watches do not report them.
fn builtin_alerts(tenant: &Arc<Tenant>) -> (usize, i64) {
    if tenant.root().space(Space::CONFIG).is_some_and(|rows| !rows.is_empty()) {
        return (0, 0);
    }
    let rows = Range { keys_only: true, ..Range::of(Space::ALERT, KeyRange::all()) };
    let rows = tenant.view().range(&rows).map(|found| found.kvs).unwrap_or_default();
    (rows.len(), rows.iter().map(|row| row.version).sum())
}

/// A read that everybody may send who can list a key.
fn all_keys() -> Level {
    Level {
        prefix: "".into(),
        separator: "/".into(),
        page: meridian_domain::browse::PageStart::default(),
    }
}

fn open_notifier(delivery: &DeliveryState, tenant: &Arc<Tenant>, source: usize) -> ChangeNotifier {
    let (space, letter, _) = SOURCES.get(source).copied().unwrap_or((Space::RAW, "", Topic::Keys));
    let range = KeyRange::prefix(letter.into());
    ChangeNotifier::open_space(&delivery.lock_queue, tenant, space, range, Filters::default())
}

impl Feed {
    fn new(delivery: DeliveryState, ctx: RequestContext, tenant: Arc<Tenant>) -> Self {
        let sources = 0..SOURCES.len();
        let notifiers = sources.map(|source| open_notifier(&delivery, &tenant, source));
        let mut feed = Self {
            notifiers: notifiers.collect(),
            writes: Writes::open(&delivery, &tenant),
            delivery,
            ctx,
            tenant,
            visible: BTreeSet::new(),
            changed: BTreeSet::new(),
            audit_size: 0,
            rules_revision: 0,
            builtin_alerts: (0, 0),
            cluster: ClusterState::default(),
            last_response: None,
        };
        feed.check_state();
        feed.changed.clear();
        feed
    }

    fn visible_topics(&self) -> BTreeSet<Topic> {
        let pipeline = &self.delivery.pipeline;
        let may = |action: Action<'_>| {
            let permitted = pipeline.permits(&self.tenant, &self.ctx.requester, action);
            permitted.is_ok()
        };
        let is_visible = |topic: &Topic| match topic {
            Topic::Keys => may(Action::Read(&all_keys())),
            Topic::Config | Topic::Changes => may(Action::Read(&Environments)),
            Topic::Access => may(Action::Read(&RolePage(PageStart::default()))),
            Topic::Audit => may(Action::Operate(Operation::AuditRead)),
            Topic::Cluster => pipeline.may_operate(&self.ctx, Operation::MemberShow),
            Topic::Secrets => may(Action::Read(&secret::read::List::default())),
            Topic::Unspecified => false,
        };
        TOPICS.into_iter().filter(is_visible).collect()
    }

    /// Returns the next response: immediately at first, then after changes.
    async fn next(&mut self) -> Result<StateResponse, RequestError> {
        loop {
            let is_in_doubt =
                self.notifiers.first().map_or(Ok(false), ChangeNotifier::has_outdated_rules)?;
            if !is_in_doubt {
                self.check_permissions()?;
                self.changed.retain(|topic| self.visible.contains(topic));
                if self.last_response.is_none() || !self.changed.is_empty() {
                    return Ok(self.response());
                }
            }
            self.wait().await?;
            if let Some(last) = self.last_response {
                tokio::time::sleep_until(last + INTERVAL).await;
            }
            self.collect();
        }
    }

    /// Ends the stream if the caller has lost a topic, so that a user interface does not keep showing it.
    fn check_permissions(&mut self) -> Result<(), RequestError> {
        let visible = self.visible_topics();
        if self.visible.is_subset(&visible) {
            self.visible = visible;
            return Ok(());
        }
        let authn = &self.delivery.pipeline.authn;
        authn.principal(&self.tenant.view(), &self.ctx.requester)?;
        Err(Rejection::PermissionDenied.into())
    }

    /// Waits until something may have changed.
    async fn wait(&mut self) -> Result<(), RequestError> {
        let Self { delivery, ctx, notifiers, writes, changed, .. } = self;
        let requester = &ctx.requester;

        // Every write of the configuration wakes this task. The set then polls no other notifier.
        let mut waiting = FuturesUnordered::new();
        for (notifier, &(.., topic)) in notifiers.iter_mut().zip(SOURCES) {
            waiting.push(async move { notifier.next_for_caller(requester).await.map(|()| topic) });
        }

        tokio::select! {
            biased;
            () = delivery.stop.cancelled() => Err(RequestError::from(Unavailable::Stopped)),
            Some(topic) = waiting.next() => {
                changed.insert(topic?);
                Ok(())
            }
            topics = writes.next(requester) => {
                changed.extend(topics);
                Ok(())
            }
            () = tokio::time::sleep(CHECK_INTERVAL) => Ok(()),
        }
    }

    /// Finds all topics that have changed. From then on, notifiers report later changes only, so the state must be read after
    /// this.
    fn collect(&mut self) {
        for (source, notifier) in self.notifiers.iter_mut().enumerate() {
            let Some((.., topic)) = SOURCES.get(source) else {
                continue;
            };
            // An error is returned again by the next wait.
            if notifier.next().now_or_never().is_some() {
                self.changed.insert(*topic);
            }
            if self.changed.contains(topic) {
                // Skips the events that are still waiting, instead of reading them one after the other.
                *notifier = open_notifier(&self.delivery, &self.tenant, source);
            }
        }
        let written = self.writes.next(&self.ctx.requester).now_or_never();
        self.changed.extend(written.unwrap_or_default());
        self.check_state();
    }

    /// Compares everything that has no notifications.
    fn check_state(&mut self) {
        let pipeline = &self.delivery.pipeline;
        let audit_size = self.tenant.audit().size();
        if std::mem::replace(&mut self.audit_size, audit_size) != audit_size {
            self.changed.insert(Topic::Audit);
        }
        let rules_revision = self.tenant.root().rules_revision();
        if std::mem::replace(&mut self.rules_revision, rules_revision) != rules_revision {
            // The caller may see more or less of each topic.
            self.changed.extend(&self.visible);
        }
        let alerts = builtin_alerts(&self.tenant);
        if std::mem::replace(&mut self.builtin_alerts, alerts) != alerts {
            self.changed.insert(Topic::Changes);
        }
        let facts = pipeline.store.cluster();
        let leadership = pipeline.leadership.borrow();
        let cluster = ClusterState {
            leader: leadership.leader,
            membership_index: leadership.membership_index,
            members: facts.members(),
            alarms: facts.alarms(),
            tenants_count: pipeline.store.tenants().len(),
            settings_version: settings_version(&pipeline.store),
        };
        if self.cluster != cluster {
            self.cluster = cluster;
            self.changed.insert(Topic::Cluster);
        }
    }

    fn response(&mut self) -> StateResponse {
        let topics = match self.last_response.replace(Instant::now()) {
            None => self.visible.clone(),
            Some(_) => std::mem::take(&mut self.changed),
        };
        self.changed.clear();
        let root = self.tenant.root();
        let may_audit = self.visible.contains(&Topic::Audit);
        StateResponse {
            revision: root.revision(),
            topics: topics.into_iter().map(i32::from).collect(),
            rules_revision: root.rules_revision(),
            audit_size: if may_audit { self.audit_size } else { 0 },
            leader_id: self.cluster.leader.map(|leader| format!("{leader:x}")).unwrap_or_default(),
        }
    }
}

#[meridian_macros::async_service]
impl EventService for Events {
    async fn get(&self, request: Request<GetStateRequest>) -> Answer<StateResponse> {
        let mut feed = self.open(&request).await?;
        Ok(Response::new(feed.response()))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<StateResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<WatchStateRequest>) -> Answer<Self::WatchStream> {
        let feed = self.open(&request).await?;
        let stream = futures::stream::unfold(Some(feed), |feed| async {
            let mut feed = feed?;
            match feed.next().await {
                Ok(response) => Some((Ok(response), Some(feed))),
                Err(refusal) => Some((Err(refusal.into()), None)),
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

//! Notifications about a missing leader. They work without a leader, which all other alerts need.
//!
//! Each member notices it by itself, and notifies the endpoints with the setting `emergency`. Each has its own key and label, and so
//! its own incident: one that sees a leader must not close the incident of another that does not.
//!
//! ```text
//!                   no leader for a minute
//!   not notified --------------------------> notified
//!        ^                                        |
//!        '----------------------------------------'  there is a leader again
//! ```
//!
//! After a restart, a member does not know whether it has sent a notification. It therefore resolves the incident once at
//! services that keep incidents until they are resolved. They ignore it if there is none.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_domain::alert::documents::CLUSTER_APPLICATION;
use meridian_domain::alert::notification::{Delivery, NotifiedAlert};
use meridian_domain::alert::{Attempt, Event, Id, LabelSet, Notification, Scope};
use meridian_domain::name::TenantName;
use meridian_domain::view::ClusterView as _;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_notifier::Endpoint;
use meridian_notifier::settings::Kind;
use meridian_raft::tick::sleep_about;
use meridian_receivers::receiver::Sending;
use tokio::time::Instant;

use super::{Shared, advertised_host, console_page};

/// A refusal is not repeated, and must still be visible when there is a leader again.
const JOB: Job = Job::new(
    "emergency-notifications",
    "a notification about a missing leader did not reach an endpoint",
    "check the endpoint in the settings of this member",
)
.reported_after(Duration::ZERO)
.forgotten_after(Duration::from_hours(1));

/// How long a member waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two attempts to reach an endpoint.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Alertmanager ends an alert that is not repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The last state that an endpoint was notified of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Notified {
    /// It may have an incident from before the start of this member.
    Unknown,
    HasLeader,
    NoLeader {
        since_ms: u64,
    },
}

/// An endpoint with its last notification.
struct Listener<'e> {
    endpoint: &'e Endpoint,
    notified: Notified,
    /// When it can be notified again.
    next: Instant,
}

/// The notification that an endpoint needs now. `lost` is how long this member has seen no leader; `None` if it sees one.
fn due(notified: Notified, kind: Kind, lost: Option<Duration>) -> Option<Event> {
    match (notified, lost) {
        (Notified::Unknown | Notified::NoLeader { .. }, None) => Some(Event::Resolved),
        (Notified::HasLeader, None) => None,
        (Notified::Unknown | Notified::HasLeader, Some(lost)) => {
            (lost >= LEADER_TIMEOUT).then_some(Event::Firing)
        }
        (Notified::NoLeader { .. }, Some(_)) => {
            (kind == Kind::Alertmanager).then_some(Event::Firing)
        }
    }
}

/// Watches the leadership until the task is aborted.
pub async fn watch(shared: Arc<Shared>) {
    let endpoints = shared.pipeline.settings.endpoints.iter();
    let endpoints = endpoints.filter(|endpoint| endpoint.emergency);
    let listeners = endpoints.map(|endpoint| Listener {
        endpoint,
        notified: match endpoint.kind {
            Kind::Pagerduty | Kind::JiraServiceManagement => Notified::Unknown,
            _ => Notified::HasLeader,
        },
        next: Instant::now(),
    });
    // A slow endpoint does not delay the others.
    join_all(listeners.map(|listener| listener.watch(&shared))).await;
}

impl Listener<'_> {
    async fn watch(mut self, shared: &Shared) {
        let (mut seen, mut seen_ms) = (Instant::now(), unix_ms());
        loop {
            sleep_about(CHECK_INTERVAL).await;
            // The original of a muted cluster may use the same endpoints.
            if shared.pipeline.store.cluster().is_muted() {
                continue;
            }
            let has_leader = shared.pipeline.leadership.borrow().leader.is_some();
            if has_leader {
                (seen, seen_ms) = (Instant::now(), unix_ms());
            }
            let lost = (!has_leader).then(|| seen.elapsed());
            let event = due(self.notified, self.endpoint.kind, lost);
            if let Some(event) = event
                && self.next <= Instant::now()
            {
                self.notify(shared, event, seen_ms).await;
            }
        }
    }

    /// Makes one attempt to notify the endpoint. `seen_ms` is when this member has seen a leader last.
    async fn notify(&mut self, shared: &Shared, event: Event, seen_ms: u64) {
        let since_ms = match self.notified {
            Notified::NoLeader { since_ms } => since_ms,
            Notified::Unknown | Notified::HasLeader => seen_ms,
        };
        let notification = notification(shared, self.endpoint, event, since_ms);
        let sending = Sending {
            client: &shared.client,
            endpoint: self.endpoint,
            tenant: TenantName::DEFAULT,
            notification: &notification,
            key: None,
            page: &console_page(&shared.pipeline.settings, TenantName::DEFAULT, &notification),
            host: &advertised_host(&shared.pipeline.settings),
            now_ms: unix_ms(),
        };
        let attempt = sending.attempt().await;
        let name = &self.endpoint.name;
        match &attempt {
            Attempt::Accepted => shared.pipeline.jobs.clear(&JOB, name),
            Attempt::Failed { problem, .. } | Attempt::Refused { problem } => {
                shared.pipeline.jobs.fail(&JOB, name, problem);
            }
        }

        if let Attempt::Failed { problem, .. } = attempt {
            tracing::warn!(endpoint = %name, problem, "an emergency notification will be sent again");
            self.next = Instant::now() + RETRY_INTERVAL;
            return;
        }
        if let Attempt::Refused { problem } = attempt {
            tracing::warn!(endpoint = %name, problem, "an emergency notification was refused");
        }
        self.notified = match event {
            Event::Firing => Notified::NoLeader { since_ms },
            _ => Notified::HasLeader,
        };
        if self.endpoint.kind == Kind::Alertmanager {
            self.next = Instant::now() + REPEAT_INTERVAL;
        }
    }
}

fn group(cluster: u64, member: &str) -> Id {
    Id::of(["no-leader", &format!("{cluster:x}"), member])
}

fn notification(shared: &Shared, endpoint: &Endpoint, event: Event, since_ms: u64) -> Notification {
    let (member, now_ms) = (&shared.pipeline.settings.name, unix_ms());
    let set = |pairs: &[(&str, &str)]| -> LabelSet {
        let pairs = pairs.iter();
        pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
    };
    let labels = set(&[("alertname", "NoLeader"), ("severity", "critical"), ("member", member)]);
    let summary = format!("The member {member} has not seen a leader for a minute");
    let description =
        "If no member sees one, writes are rejected. Bring a majority of the members back.";
    let scope = Scope { application: CLUSTER_APPLICATION.into(), environment: "".into() };
    Notification {
        event,
        group: group(shared.pipeline.replica.status().cluster_id, member),
        group_labels: labels.clone(),
        receiver: endpoint.name.as_str().into(),
        endpoint: endpoint.name.as_str().into(),
        to: "".into(),
        credential: "".into(),
        alerts: vec![NotifiedAlert {
            id: Id::of_labels(&scope.application, &labels),
            labels,
            annotations: set(&[("summary", &summary), ("description", description)]),
            value: "".into(),
            started_ms: since_ms,
            ended_ms: (event == Event::Resolved).then_some(now_ms),
            acknowledged_by: "".into(),
        }],
        scope,
        omitted: 0,
        created_ms: since_ms,
        delivery: Delivery::default(),
        change: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_has_its_own_incident() {
        assert_eq!(group(1, "m1"), group(1, "m1"));
        assert_ne!(group(1, "m1"), group(1, "m2"));
        assert_ne!(group(1, "m1"), group(2, "m1"));
    }

    #[test]
    fn an_endpoint_is_notified_once_of_a_missing_leader_and_always_of_its_return() {
        let notified = Notified::NoLeader { since_ms: 1 };
        let (none, short, long) = (None, Some(LEADER_TIMEOUT / 2), Some(LEADER_TIMEOUT));
        for (notified, kind, lost, event) in [
            (Notified::HasLeader, Kind::Slack, none, None),
            (Notified::HasLeader, Kind::Slack, short, None),
            (Notified::HasLeader, Kind::Slack, long, Some(Event::Firing)),
            (notified, Kind::Slack, long, None),
            // The leader was there for a moment, but the endpoint could not be reached.
            (notified, Kind::Slack, short, None),
            (notified, Kind::Slack, none, Some(Event::Resolved)),
            (notified, Kind::Alertmanager, short, Some(Event::Firing)),
            // After a restart.
            (Notified::Unknown, Kind::Pagerduty, short, None),
            (Notified::Unknown, Kind::Pagerduty, long, Some(Event::Firing)),
            (Notified::Unknown, Kind::Pagerduty, none, Some(Event::Resolved)),
        ] {
            assert_eq!(due(notified, kind, lost), event, "{notified:?} {kind:?} {lost:?}");
        }
    }
}

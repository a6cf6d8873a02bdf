//! Alerts, silences, and notifications that were not delivered. Meridian only.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use meridian_client::alert::NewSilence;
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! for alert in client.alerts("checkout", "firing").await?.alerts {
//!     println!("{} {}", alert.id, alert.name);
//!     client.alert_acknowledge(alert.id, None).await?;
//! }
//! let silence = NewSilence {
//!     application: "checkout".into(),
//!     matchers: vec!["instance=~\"web-.*\"".into()],
//!     duration: Duration::from_hours(2),
//!     comment: "Move to new hosts".into(),
//!     ..NewSilence::default()
//! };
//! client.silence_create(silence).await?;
//! # Ok(()) }
//! ```

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use meridian_api::v1 as api;
use meridian_api::v1::alert_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::{optional_time, time};

/// An alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// Its id. The same labels always have the same id.
    pub id: String,
    /// The name.
    pub name: String,
    /// The application whose documents determine who is notified.
    pub application: String,
    /// The environment; empty: none.
    pub environment: String,
    /// `pending`, `firing`, `acknowledged`, `silenced` or `resolved`.
    pub state: String,
    /// `critical`, `warning`, `info`, or another text from Prometheus.
    pub severity: String,
    /// All labels.
    pub labels: BTreeMap<String, String>,
    /// Texts for people, such as `summary` and `runbook_url`.
    pub annotations: BTreeMap<String, String>,
    /// The value of the query when it fired; empty if there is none.
    pub value: String,
    /// Since when the condition is true.
    pub active: SystemTime,
    /// When it fired.
    pub fired: Option<SystemTime>,
    /// When it ended.
    pub resolved: Option<SystemTime>,
    /// Who has acknowledged it; empty: nobody.
    pub acknowledged_by: String,
    /// When the escalation continues although it was acknowledged.
    pub remind: Option<SystemTime>,
    /// The silence that applies; empty: none.
    pub silence: String,
    /// The receivers that were notified because of the escalation.
    pub escalated_to: Vec<String>,
    /// When the next step of the escalation follows.
    pub next_step: Option<SystemTime>,
    /// `rule`, `cluster` or `prometheus`.
    pub source: String,
}

/// Alerts, and the problems of the documents that define them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlertList {
    /// The most urgent first.
    pub alerts: Vec<Alert>,
    /// What is wrong with documents for alerts, so that rules or receivers are not used.
    pub problems: Vec<String>,
}

/// An alert with its notifications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertDetails {
    /// The alert.
    pub alert: Alert,
    /// The receivers that get its notifications.
    pub receivers: Vec<String>,
    /// The notifications about it that were not delivered.
    pub undelivered: Vec<UndeliveredNotification>,
}

/// A silence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    /// Its id.
    pub id: String,
    /// The application whose alerts it covers.
    pub application: String,
    /// Conditions for labels. All must hold.
    pub matchers: Vec<String>,
    /// When it begins.
    pub starts: SystemTime,
    /// When it ends.
    pub ends: SystemTime,
    /// Who created it.
    pub created_by: String,
    /// The reason.
    pub comment: String,
    /// The number of firing alerts that it covers now.
    pub alerts: u32,
}

/// A silence to create.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewSilence {
    /// The application whose alerts it covers.
    pub application: String,
    /// Conditions for labels such as `severity="warning"` or `instance=~"web-.*"`. All must hold; none: all alerts.
    pub matchers: Vec<String>,
    /// When it begins; `None`: now.
    pub starts: Option<SystemTime>,
    /// How long it lasts, in whole seconds.
    pub duration: Duration,
    /// The reason.
    pub comment: String,
}

/// A notification that was not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndeliveredNotification {
    /// Its id, which receivers get with each attempt.
    pub id: String,
    /// The application.
    pub application: String,
    /// The receiver in the document `notification-channels`.
    pub receiver: String,
    /// Its text, on one line.
    pub title: String,
    /// When it was created.
    pub created: SystemTime,
    /// The number of attempts.
    pub attempts: u32,
    /// Why the last attempt failed; empty: there was none.
    pub problem: String,
    /// When the next attempt follows. `None`: only on request.
    pub next: Option<SystemTime>,
}

/// Who is on call in a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnCallShift {
    /// The application with the document `escalation`.
    pub application: String,
    /// The environment; empty: none.
    pub environment: String,
    /// The schedule.
    pub schedule: String,
    /// The user; empty: nobody is on call.
    pub user: String,
    /// When the next shift begins.
    pub until: SystemTime,
    /// The next user.
    pub next_user: String,
}

impl Client {
    /// Returns the alerts of an application (empty: all) in a state (empty: all that are not resolved).
    pub async fn alerts(
        &self,
        application: impl Into<String>,
        state: impl Into<String>,
    ) -> Result<AlertList> {
        let request =
            api::ListAlertsRequest { application: application.into(), state: state.into() };
        let answer = self.call(Call::read("alert list"), request, alert_methods::LIST).await?;
        Ok(AlertList {
            alerts: answer.alerts.into_iter().map(read_alert).collect(),
            problems: answer.problems,
        })
    }

    /// Returns an alert by its id or the beginning of its id.
    pub async fn alert(&self, id: impl Into<String>) -> Result<AlertDetails> {
        let request = api::ShowAlertRequest { id: id.into() };
        let answer = self.call(Call::read("alert show"), request, alert_methods::SHOW).await?;
        let undelivered = answer.undelivered.into_iter();
        Ok(AlertDetails {
            alert: read_alert(answer.alert.unwrap_or_default()),
            receivers: answer.receivers,
            undelivered: undelivered.map(read_notification).collect(),
        })
    }

    /// Ends the escalation of an alert. With `remind_after`, it continues after this time if the alert is still firing.
    pub async fn alert_acknowledge(
        &self,
        id: impl Into<String>,
        remind_after: Option<Duration>,
    ) -> Result<()> {
        let request = api::AcknowledgeAlertRequest {
            id: id.into(),
            remind_after_seconds: remind_after.map(seconds).unwrap_or_default(),
        };
        let call = Call::write("alert acknowledge");
        self.change(call, request, alert_methods::ACKNOWLEDGE).await.map(drop)
    }

    /// Creates a silence. Returns its id.
    pub async fn silence_create(&self, silence: NewSilence) -> Result<String> {
        let starts = silence.starts.map(|starts| starts.duration_since(UNIX_EPOCH));
        let starts = starts.and_then(std::result::Result::ok);
        let request = api::CreateSilenceRequest {
            application: silence.application,
            matchers: silence.matchers,
            starts_unix_ms: starts.map_or(0, |since| since.as_millis() as u64),
            duration_seconds: seconds(silence.duration),
            comment: silence.comment,
        };
        let answer =
            self.change(Call::change("alert silence"), request, alert_methods::SILENCE).await?;
        Ok(answer.id)
    }

    /// Ends a silence now.
    pub async fn silence_end(&self, id: impl Into<String>) -> Result<()> {
        let request = api::EndSilenceRequest { id: id.into() };
        let call = Call::write("alert silence");
        self.change(call, request, alert_methods::END_SILENCE).await.map(drop)
    }

    /// Returns the silences that have not ended.
    pub async fn silences(&self) -> Result<Vec<Silence>> {
        let call = Call::read("alert silences");
        let answer =
            self.call(call, api::ListSilencesRequest {}, alert_methods::LIST_SILENCES).await?;
        Ok(answer.silences.into_iter().map(read_silence).collect())
    }

    /// Returns the notifications that were not delivered yet, or not at all.
    pub async fn notifications_undelivered(&self) -> Result<Vec<UndeliveredNotification>> {
        let call = Call::read("alert undelivered");
        let answer =
            self.call(call, api::UndeliveredRequest {}, alert_methods::UNDELIVERED).await?;
        let notifications = answer.notifications.into_iter();
        Ok(notifications.map(read_notification).collect())
    }

    /// Sends an undelivered notification again now.
    pub async fn notification_resend(&self, id: impl Into<String>) -> Result<()> {
        let request = api::ResendRequest { id: id.into() };
        self.change(Call::write("alert resend"), request, alert_methods::RESEND).await.map(drop)
    }

    /// Sends a test notification to a receiver of an application (empty: that of the default route). Returns its id; while it is
    /// not delivered, [`Client::notifications_undelivered`] contains it.
    pub async fn notification_test(
        &self,
        application: impl Into<String>,
        environment: impl Into<String>,
        receiver: impl Into<String>,
    ) -> Result<String> {
        let request = api::TestReceiverRequest {
            application: application.into(),
            environment: environment.into(),
            receiver: receiver.into(),
        };
        let answer = self.change(Call::change("alert test"), request, alert_methods::TEST).await?;
        Ok(answer.id)
    }

    /// Returns who is on call for an application (empty: for all).
    pub async fn on_call(&self, application: impl Into<String>) -> Result<Vec<OnCallShift>> {
        let application = application.into();
        let request = api::OnCallRequest { application };
        let answer =
            self.call(Call::read("alert on-call"), request, alert_methods::ON_CALL).await?;
        let shifts = answer.shifts.into_iter().map(|shift| OnCallShift {
            application: shift.application,
            environment: shift.environment,
            schedule: shift.schedule,
            user: shift.user,
            until: time(shift.until_unix_ms),
            next_user: shift.next_user,
        });
        Ok(shifts.collect())
    }
}

fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX)
}

fn read_alert(alert: api::Alert) -> Alert {
    Alert {
        id: alert.id,
        name: alert.name,
        application: alert.application,
        environment: alert.environment,
        state: alert.state,
        severity: alert.severity,
        labels: alert.labels.into_iter().collect(),
        annotations: alert.annotations.into_iter().collect(),
        value: alert.value,
        active: time(alert.active_unix_ms),
        fired: optional_time(alert.fired_unix_ms),
        resolved: optional_time(alert.resolved_unix_ms),
        acknowledged_by: alert.acknowledged_by,
        remind: optional_time(alert.remind_unix_ms),
        silence: alert.silence,
        escalated_to: alert.escalated_to,
        next_step: optional_time(alert.next_step_unix_ms),
        source: alert.source,
    }
}

fn read_silence(silence: api::Silence) -> Silence {
    Silence {
        id: silence.id,
        application: silence.application,
        matchers: silence.matchers,
        starts: time(silence.starts_unix_ms),
        ends: time(silence.ends_unix_ms),
        created_by: silence.created_by,
        comment: silence.comment,
        alerts: silence.alerts,
    }
}

fn read_notification(notification: api::Undelivered) -> UndeliveredNotification {
    UndeliveredNotification {
        id: notification.id,
        application: notification.application,
        receiver: notification.receiver,
        title: notification.title,
        created: time(notification.created_unix_ms),
        attempts: notification.attempts,
        problem: notification.problem,
        next: optional_time(notification.next_unix_ms),
    }
}

//! The writes of users: acknowledgements, silences, and sending a notification again.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{AnsweredWrite, Call, FeatureWrite, Required};
use meridian_configuration::change::plan::author;
use meridian_configuration::name::Application;
use meridian_configuration::paths::any_key;
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::limits::REASON_BYTES_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::text::excerpt;
use meridian_core::time::DAY_MS;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::on_alerts;
use super::read::find;
use crate::alert::{Acknowledgement, Alert};
use crate::documents::{Documents, Scope};
use crate::group::Group;
use crate::label::{ALERT_NAME, APPLICATION, Id, LabelSet};
use crate::matcher::{Matcher, parse_all};
use crate::notification::{Delivery, Event, Notification, NotifiedAlert, notification_id};
use crate::rejection::AlertRejection;
use crate::rows::{self, Stored};
use crate::silence::Silence;
use crate::step::WAITING_MAX;
use crate::table::{Table, Tables, transaction};

/// The maximum number of silences of a tenant.
const SILENCES_MAX: usize = 500;
/// The maximum number of matchers of a silence.
const MATCHERS_MAX: usize = 32;
/// The maximum number of matchers of all silences of a tenant. Each can contain a regular expression, which needs memory.
const ALL_MATCHERS_MAX: usize = 2_000;
/// The longest silence, in milliseconds. Longer ones hide problems that nobody remembers.
const SILENCE_MS_MAX: u64 = 90 * DAY_MS;

/// Acknowledges a firing alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgeAlert {
    /// The id, or its beginning.
    pub id: Box<str>,
    /// When the escalation continues although the alert was acknowledged.
    pub until_ms: Option<u64>,
}

/// Creates a silence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateSilence {
    pub application: Box<str>,
    pub matchers: Vec<Box<str>>,
    pub starts_ms: u64,
    pub ends_ms: u64,
    pub comment: Box<str>,
}

/// Ends a silence before its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndSilence {
    pub id: Box<str>,
}

/// Sends an undelivered notification again now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResendNotification {
    pub id: Box<str>,
}

/// Sends a test notification to a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestReceiver {
    pub scope: Scope,
    /// `None`: the default one.
    pub receiver: Option<Box<str>>,
}

fn invalid(what: impl Into<String>) -> Rejection {
    AlertRejection::Invalid { what: what.into() }.into()
}

fn too_large(what: &str, size: usize, limit: usize) -> Rejection {
    ConfigRejection::TooLarge { what: what.into(), size, unit: "bytes", limit }.into()
}

/// Requires `write` on the application of a row. Callers without any permission must not find out which rows exist.
fn on_row<R: Stored + PartialEq>(
    view: &dyn View,
    id: &str,
    application: impl Fn(&R) -> &str,
) -> Result<Requirements, Rejection> {
    let table = Table::<R>::read(view)?;
    let required = match find(&table, "row", id) {
        Ok((_, row)) => on_alerts(Verb::Write, application(row)),
        Err(_) => any_key(Verb::Write),
    };
    Ok(Requirements::from_iter([required]))
}

impl FeatureWrite for AcknowledgeAlert {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("acknowledge the alert {id}"))
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        on_row(view, &self.id, |alert: &Alert| &alert.scope.application)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let mut tables = Tables { alerts: Table::read(call.view)?, ..Tables::default() };
        let (id, alert) = find(&tables.alerts, "alert", &self.id)?;
        if !alert.is_firing() {
            let id = id.to_string();
            return Err(AlertRejection::NotFiring { id }.into());
        }
        let mut alert = alert.clone();
        let acknowledgement =
            Acknowledgement { by: author(call)?, at_ms: call.now_ms, until_ms: self.until_ms };
        alert.acknowledge(acknowledgement, call.now_ms);
        tables.alerts.set(id, Some(alert));
        Ok(transaction(&tables.changes()))
    }
}

impl CreateSilence {
    fn id(&self, call: Call<'_>) -> Id {
        let times = [self.starts_ms, self.ends_ms, call.now_ms].map(|time| time.to_string());
        let texts = [&self.application, &self.comment].into_iter();
        let texts = texts.chain(&self.matchers).map(|text| &**text);
        Id::of(texts.chain(times.iter().map(String::as_str)))
    }
}

impl FeatureWrite for CreateSilence {
    fn describe(&self) -> Description {
        let Self { application, matchers, comment, .. } = self;
        let which = if matchers.is_empty() { "all".into() } else { matchers.join(", ") };
        Description::new(format!("silence alerts of {application}: {which}")).because(comment)
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let required = on_alerts(Verb::Write, &self.application);
        Ok(Requirements::from_iter([required]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CONFIGURATION)?;
        let length_ms = self.ends_ms.saturating_sub(self.starts_ms);
        if !(1..=SILENCE_MS_MAX).contains(&length_ms) {
            return Err(invalid("a silence must last for a second to 90 days"));
        }
        if self.ends_ms <= call.now_ms {
            return Err(AlertRejection::Past.into());
        }
        if self.comment.trim().is_empty() {
            return Err(invalid("a silence needs a comment: why is nobody notified?"));
        }
        if self.comment.len() > REASON_BYTES_MAX {
            return Err(too_large("the comment", self.comment.len(), REASON_BYTES_MAX));
        }
        Application::new(&self.application)?;
        let matchers = parse_all(&self.matchers).map_err(invalid)?;
        if matchers.len() > MATCHERS_MAX {
            return Err(invalid(format!("the maximum is {MATCHERS_MAX} matchers")));
        }
        if matchers.is_empty() && !self.matchers.is_empty() {
            return Err(invalid(
                "the matcher is empty; leave it out to silence all alerts of the application",
            ));
        }
        if !matchers.iter().all(Matcher::is_plain) {
            view.cluster().require_level(level::ALERT_LABEL_NAMES)?;
        }
        let mut tables = Tables { silences: Table::read(view)?, ..Tables::default() };
        if tables.silences.len() >= SILENCES_MAX {
            let limit = SILENCES_MAX;
            return Err(AlertRejection::TooMany { what: "silences", limit }.into());
        }
        let known = tables.silences.iter();
        let known: usize = known.map(|(_, silence)| silence.matchers.len()).sum();
        if known + matchers.len() > ALL_MATCHERS_MAX {
            let limit = ALL_MATCHERS_MAX;
            return Err(AlertRejection::TooMany { what: "matchers of silences", limit }.into());
        }
        let silence = Silence {
            application: self.application.clone(),
            matchers,
            starts_ms: self.starts_ms,
            ends_ms: self.ends_ms,
            by: author(call)?,
            comment: self.comment.clone(),
        };
        tables.silences.set(self.id(call), Some(silence));
        Ok(transaction(&tables.changes()))
    }
}

impl AnsweredWrite for CreateSilence {
    /// The id of the silence.
    type Answer = Id;

    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<Id, Rejection> {
        Table::<Silence>::created_at(view, revision)?.ok_or(Rejection::AlreadyApplied { revision })
    }
}

impl FeatureWrite for EndSilence {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("end the silence {id}"))
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        on_row(view, &self.id, |silence: &Silence| &silence.application)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let mut tables = Tables { silences: Table::read(call.view)?, ..Tables::default() };
        let (id, silence) = find(&tables.silences, "silence", &self.id)?;
        let mut silence = silence.clone();
        silence.ends_ms = silence.ends_ms.min(call.now_ms);
        tables.silences.set(id, Some(silence));
        Ok(transaction(&tables.changes()))
    }
}

/// What has happened to the alerts of a group, if a notification about them is out of date. `group` is what the receiver knows;
/// `None`: all alerts have ended.
fn outdated(event: Event, group: Option<&Group>) -> Option<&'static str> {
    match (event, group) {
        // Nobody would ever end the incident that it opens.
        (Event::Firing | Event::Acknowledged, None) => Some("ended"),
        (Event::Acknowledged, Some(group)) if !group.is_acknowledged => {
            Some("changed or lost their acknowledgement")
        }
        (Event::Resolved, Some(_)) => Some("fired again"),
        _ => None,
    }
}

impl FeatureWrite for ResendNotification {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("send the notification {id} again"))
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        on_row(view, &self.id, |notification: &Notification| &notification.scope.application)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let mut tables = Tables { notifications: Table::read(call.view)?, ..Tables::default() };
        let (id, notification) = find(&tables.notifications, "notification", &self.id)?;
        let mut notification = notification.clone();
        let key = rows::key(Group::LETTER, notification.group);
        let row = Space::ALERT.row(call.view, key.clone())?;
        let group = row.as_ref().and_then(|row| Group::decode(&row.value));
        // One that still waits is sent in any case, and before later ones.
        if notification.delivery.next_ms.is_none()
            && let Some(what) = outdated(notification.event, group.as_ref())
        {
            return Err(AlertRejection::Outdated { id: id.to_string(), what }.into());
        }
        notification.delivery.next_ms = Some(call.now_ms);
        tables.notifications.set(id, Some(notification));
        let mut txn = transaction(&tables.changes());
        txn.compares.extend(crate::table::RowVersion::of(row.as_ref()).guards(&key));
        Ok(txn)
    }
}

impl TestReceiver {
    /// Each test is a group of its own, so that it does not wait for an earlier one that failed.
    fn group(&self, now_ms: u64) -> Id {
        let Scope { application, environment } = &self.scope;
        let receiver = self.receiver.as_deref().unwrap_or_default();
        let now = now_ms.to_string();
        Id::of(["test", application, environment, receiver, &now])
    }

    /// The id of the notification of a test at this time.
    pub fn id(&self, now_ms: u64) -> Id {
        notification_id(self.group(now_ms), Event::Test, now_ms)
    }

    fn no_receiver(&self) -> Rejection {
        AlertRejection::NoReceiver {
            application: excerpt(&self.scope.application).into(),
            receiver: excerpt(self.receiver.as_deref().unwrap_or("by default")).into(),
        }
        .into()
    }

    fn notification(&self, call: Call<'_>) -> Result<Notification, Rejection> {
        let application = &self.scope.application;
        let documents = Documents::read(call.view, [self.scope.clone()])?;
        let Some(channels) = documents.channels(&self.scope) else {
            return Err(self.no_receiver());
        };
        let name = self.receiver.as_deref();
        let name = name.unwrap_or(channels.default_receiver());
        let Some(receiver) = channels.receiver(name) else {
            return Err(self.no_receiver());
        };
        let labels = LabelSet::from([
            (ALERT_NAME.into(), "Test".into()),
            (APPLICATION.into(), application.clone()),
        ]);
        let summary = "This is a test of the notifications of Meridian.";
        Ok(Notification {
            event: Event::Test,
            scope: self.scope.clone(),
            group: self.group(call.now_ms),
            group_labels: labels.clone(),
            receiver: receiver.name.clone(),
            endpoint: receiver.endpoint.clone(),
            to: receiver.to.clone(),
            credential: receiver.credential.clone(),
            alerts: vec![NotifiedAlert {
                id: Id::of_labels(application, &labels),
                labels,
                annotations: LabelSet::from([("summary".into(), summary.into())]),
                value: "".into(),
                started_ms: call.now_ms,
                // Receivers that keep alerts must not keep this one.
                ended_ms: Some(call.now_ms),
                acknowledged_by: "".into(),
            }],
            omitted: 0,
            created_ms: call.now_ms,
            delivery: Delivery { next_ms: Some(call.now_ms), ..Delivery::default() },
            change: None,
        })
    }
}

impl FeatureWrite for TestReceiver {
    fn describe(&self) -> Description {
        let receiver = self.receiver.as_deref().unwrap_or("of the default route");
        Description::new(format!("test the receiver {receiver} of {}", self.scope))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let required = on_alerts(Verb::Write, &self.scope.application);
        Ok(Requirements::from_iter([required]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(level::CONFIGURATION)?;
        let notification = self.notification(call)?;
        let mut tables = Tables { notifications: Table::read(call.view)?, ..Tables::default() };
        if tables.notifications.len() >= WAITING_MAX {
            let limit = WAITING_MAX;
            return Err(AlertRejection::TooMany { what: "undelivered notifications", limit }.into());
        }
        tables.notifications.set(notification.id(), Some(notification));
        Ok(transaction(&tables.changes()))
    }
}

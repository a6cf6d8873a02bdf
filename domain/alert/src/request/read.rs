//! The reads of users: alerts, silences, undelivered notifications, and who is on call.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::paths::any_key;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::sees;
use crate::alert::Alert;
use crate::documents::escalation::Escalation;
use crate::documents::{CLUSTER_APPLICATION, Documents, Problem, Scope};
use crate::label::{CRITICAL, Id, SEVERITY};
use crate::notification::Notification;
use crate::rejection::AlertRejection;
use crate::silence::Silence;
use crate::step::{Suppression, stored_turns};
use crate::table::{Table, Tables};

/// The shortest beginning of an id.
const PREFIX_CHARS_MIN: usize = 4;

/// Lists the alerts that the caller may see, the most urgent first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListAlerts {
    /// Only those of this application.
    pub application: Option<Box<str>>,
}

/// An alert with what applies to it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedAlert {
    pub id: Id,
    pub alert: Alert,
    pub silence: Option<Id>,
    pub is_acknowledged: bool,
}

impl ListedAlert {
    fn new(
        id: Id,
        alert: &Alert,
        tables: &Tables,
        suppression: &Suppression<'_>,
        now_ms: u64,
    ) -> Self {
        // Clients know a fixed set of states, but show every annotation.
        let mut shown = alert.clone();
        if alert.is_firing()
            && let Some(cause) = suppression.inhibitor(alert)
        {
            let name = cause.get("alertname").map_or("another alert", |name| &**name);
            shown.annotations.insert("inhibited_by".into(), name.into());
        }
        Self {
            id,
            alert: shown,
            silence: tables.silence_of(alert, now_ms),
            is_acknowledged: alert.is_acknowledged(now_ms),
        }
    }

    /// The state in a word.
    pub fn state(&self) -> &'static str {
        match (self.alert.fired_ms(), self.alert.resolved_ms()) {
            (None, _) => "pending",
            (_, Some(_)) => "resolved",
            _ if self.is_acknowledged => "acknowledged",
            _ if self.silence.is_some() => "silenced",
            _ => "firing",
        }
    }

    /// Firing alerts first, then critical ones, then the newest.
    fn urgency(&self) -> impl Ord + use<> {
        let states = ["firing", "acknowledged", "silenced", "pending", "resolved"];
        let state = states.iter().position(|state| *state == self.state());
        let severity = match self.alert.label(SEVERITY) {
            CRITICAL => 0,
            "warning" => 1,
            _ => 2,
        };
        (state, severity, Reverse(self.alert.active_ms), self.id)
    }
}

/// The answer to [`ListAlerts`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlertList {
    pub alerts: Vec<ListedAlert>,
    /// What is wrong with the documents that define alerts.
    pub problems: Vec<Box<str>>,
}

/// Reads an alert by its id or the beginning of its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShowAlert {
    pub id: Box<str>,
}

/// The answer to [`ShowAlert`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertDetails {
    pub alert: ListedAlert,
    /// The names of the receivers that get its notifications.
    pub receivers: Vec<Box<str>>,
    pub undelivered: Vec<(Id, Notification)>,
}

/// Lists the silences that have not ended, by their end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListSilences;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedSilence {
    pub id: Id,
    pub silence: Silence,
    /// The number of firing alerts that it covers now.
    pub alerts: usize,
}

/// Lists the notifications that were not delivered, the oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListUndelivered;

/// Lists who is on call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OnCall {
    /// Only for this application.
    pub application: Option<Box<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnCallShift {
    pub scope: Scope,
    pub schedule: Box<str>,
    /// `None`: nobody.
    pub user: Option<Box<str>>,
    pub until_ms: u64,
    pub next: Option<Box<str>>,
}

/// Finds a row by its id or the beginning of its id.
pub(super) fn find<'t, R: crate::rows::Stored + PartialEq>(
    table: &'t Table<R>,
    what: &'static str,
    text: &str,
) -> Result<(Id, &'t R), AlertRejection> {
    let text = text.to_ascii_lowercase();
    let matching = table.iter().filter(|(id, _)| {
        let is_long_enough = text.len() >= PREFIX_CHARS_MIN;
        is_long_enough && id.to_string().starts_with(&text)
    });
    let mut matching = matching.take(2);
    match (matching.next(), matching.next()) {
        (Some(found), None) => Ok(found),
        _ => Err(AlertRejection::NotFound { what, id: text.chars().take(32).collect() }),
    }
}

/// The documents of all applications.
fn documents(view: &dyn View, tables: &Tables) -> Result<Documents, Rejection> {
    let scopes = tables.alerts.iter().map(|(_, alert)| alert.scope.clone());
    let scopes: BTreeSet<Scope> = scopes.collect();
    Documents::read(view, scopes)
}

/// Why firing alerts do not reach the people that their authors expect.
fn unnotified(tables: &Tables, documents: &Documents) -> Vec<Problem> {
    let firing = tables.alerts.iter().filter(|(_, alert)| alert.is_firing());
    let texts = firing.filter_map(|(_, alert)| {
        let text = match documents.channels(&alert.scope) {
            None => without_channels(&alert.scope),
            Some(_) => without_escalation(alert, documents)?,
        };
        Some((alert.scope.application.clone(), text))
    });
    let texts = texts.collect::<BTreeSet<_>>().into_iter();
    texts.map(|(application, text)| Problem { application, text: text.into() }).collect()
}

fn without_channels(Scope { application, environment }: &Scope) -> String {
    let which = match (&**application, &**environment) {
        (CLUSTER_APPLICATION, _) => "of the cluster, or without a known `application`".to_owned(),
        (_, "") => "without the label `environment`".to_owned(),
        (_, name) => format!("in {name}"),
    };
    format!(
        "{application}/notification-channels has no content for alerts {which}: they notify nobody"
    )
}

/// Other tools call people for severities such as `page` or `P1`.
fn without_escalation(alert: &Alert, documents: &Documents) -> Option<String> {
    let (scope, severity) = (&alert.scope, alert.label(SEVERITY));
    let is_usual = matches!(severity, CRITICAL | "warning" | "info" | "none" | "");
    (!is_usual && documents.of(scope)?.escalation.is_some()).then(|| {
        format!(
            "alerts of {scope} with severity {severity:?} do not escalate: only critical ones do"
        )
    })
}

fn any_read() -> Requirements {
    Requirements::from_iter([any_key(Verb::Read)])
}

impl Read for ListAlerts {
    type Answer = AlertList;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(any_read())
    }

    fn answer(&self, call: Call<'_>) -> Result<AlertList, Rejection> {
        let tables = Tables::read(call.view)?;
        let is_wanted = |application: &str| {
            let only = self.application.as_deref();
            only.is_none_or(|only| only == application) && sees(call.principal, application)
        };
        let documents = documents(call.view, &tables)?;
        let suppression = Suppression::new(&tables, &documents, call.now_ms);
        let alerts = tables.alerts.iter();
        let alerts = alerts.filter(|(_, alert)| is_wanted(&alert.scope.application));
        let alerts = alerts
            .map(|(id, alert)| ListedAlert::new(id, alert, &tables, &suppression, call.now_ms));
        let mut alerts: Vec<ListedAlert> = alerts.collect();
        alerts.sort_by_cached_key(ListedAlert::urgency);
        let unnotified = unnotified(&tables, &documents);
        let mut unusable = documents.unusable_credentials(call.view, call.now_ms);
        unusable.extend(documents.notices());
        let problems = documents.problems.into_iter().chain(unnotified).chain(unusable);
        let problems = problems.filter(|problem| is_wanted(&problem.application));
        Ok(AlertList { alerts, problems: problems.map(|problem| problem.text).collect() })
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl Read for ShowAlert {
    type Answer = AlertDetails;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(any_read())
    }

    fn answer(&self, call: Call<'_>) -> Result<AlertDetails, Rejection> {
        let tables = Tables::read(call.view)?;
        let (id, alert) = find(&tables.alerts, "alert", &self.id)?;
        if !sees(call.principal, &alert.scope.application) {
            let id = self.id.chars().take(32).collect();
            return Err(AlertRejection::NotFound { what: "alert", id }.into());
        }
        let documents = documents(call.view, &tables)?;
        let suppression = Suppression::new(&tables, &documents, call.now_ms);
        let channels = documents.channels(&alert.scope);
        let receivers = channels.into_iter().flat_map(|channels| {
            let found = channels.receivers_of(&alert.labels, call.now_ms);
            found.into_iter().map(|routed| routed.receiver.name.clone())
        });
        let called = alert.escalation.receivers.iter();
        let receivers = receivers.chain(called.map(|(name, _)| name.clone()));
        let receivers: BTreeSet<Box<str>> = receivers.collect();
        let undelivered = tables.notifications.iter();
        let undelivered = undelivered
            .filter(|(_, notification)| notification.alerts.iter().any(|alert| alert.id == id));
        let undelivered = undelivered.map(|(id, notification)| (id, notification.clone()));
        Ok(AlertDetails {
            undelivered: undelivered.collect(),
            receivers: receivers.into_iter().collect(),
            alert: ListedAlert::new(id, alert, &tables, &suppression, call.now_ms),
        })
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl Read for ListSilences {
    type Answer = Vec<ListedSilence>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(any_read())
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ListedSilence>, Rejection> {
        let tables = Tables::read(call.view)?;
        let silences = tables.silences.iter().filter(|(_, silence)| {
            silence.ends_ms > call.now_ms && sees(call.principal, &silence.application)
        });
        let covered = |silence: &Silence| {
            let alerts = tables.alerts.iter();
            let covered =
                alerts.filter(|(_, alert)| alert.is_firing() && silence.covers(alert, call.now_ms));
            covered.count()
        };
        let silences = silences.map(|(id, silence)| ListedSilence {
            id,
            silence: silence.clone(),
            alerts: covered(silence),
        });
        let mut silences: Vec<ListedSilence> = silences.collect();
        silences.sort_by_key(|listed| (listed.silence.ends_ms, listed.id));
        Ok(silences)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl Read for ListUndelivered {
    type Answer = Vec<(Id, Notification)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(any_read())
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let waiting = Table::<Notification>::read(call.view)?;
        let visible = waiting
            .iter()
            .filter(|(_, notification)| sees(call.principal, &notification.scope.application));
        let mut visible: Vec<(Id, Notification)> =
            visible.map(|(id, notification)| (id, notification.clone())).collect();
        visible.sort_by_key(|(id, notification)| (notification.created_ms, *id));
        Ok(visible)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl Read for OnCall {
    type Answer = Vec<OnCallShift>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(any_read())
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let tables = Tables::read(call.view)?;
        let named = self
            .application
            .clone()
            .map(|application| Scope { application, environment: "".into() });
        let scopes = tables.alerts.iter().map(|(_, alert)| alert.scope.clone());
        let scopes: BTreeSet<Scope> = scopes.chain(named).collect();
        let documents = Documents::read(call.view, scopes)?;
        let mut shifts = vec![];
        for (scope, documents) in &documents.scopes {
            let only = self.application.as_ref();
            let is_wanted = only.is_none_or(|only| *only == scope.application);
            if !is_wanted || !sees(call.principal, &scope.application) {
                continue;
            }
            let schedules = documents.escalation.iter();
            for schedule in schedules.flat_map(Escalation::schedules) {
                let turns = stored_turns(&tables.turns, scope, schedule);
                let shift = schedule.on_call(turns, call.now_ms);
                shifts.push(OnCallShift {
                    scope: scope.clone(),
                    schedule: schedule.name.clone(),
                    user: shift.user,
                    until_ms: shift.until_ms,
                    next: shift.next,
                });
            }
        }
        Ok(shifts)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

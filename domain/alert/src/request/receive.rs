//! Alerts of other programs, such as Prometheus, which use a member as their Alertmanager.
//!
//! | sender | format | the end of a firing alert | sent again |
//! |---|---|---|---|
//! | Prometheus | a list | a few minutes ahead | every minute |
//! | Alertmanager, by a webhook | an object with `alerts` | none | after news, or after `repeat_interval` |
//!
//! An alert of Alertmanager therefore ends when it is reported as resolved, or after a week without any message. The stored end is a
//! little later than the reported one, and is only written when it comes close. So an alert that fires for a day needs a few
//! hundred writes and not thousands.
//!
//! An invalid alert does not affect the others of its request, because the sender does not repeat any of them after an error.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use chrono::DateTime;
use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::principal::{Caller, Principal};
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, KeyRanges, Read, Required};
use meridian_configuration::key::Key;
use meridian_configuration::name::{Application, Environment};
use meridian_configuration::paths::any_key;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::time::{DAY_MS, MINUTE_MS};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use serde::Deserialize;
use serde_json::Value as Json;

use super::on_alerts;
use crate::alert::{Alert, Escalated, Source, State, TEXT_BYTES_MAX};
use crate::documents::{CLUSTER_APPLICATION, Scope};
use crate::label::{ALERT_NAME, APPLICATION, ENVIRONMENT, Id, LabelSet};
use crate::rejection::AlertRejection;
use crate::step::ALERTS_MAX;
use crate::table::{CHANGED_BYTES_MAX, CHANGES_MAX, Table, Tables, transaction};

/// How long an alert without an end is firing, in milliseconds, as in Alertmanager.
const DURATION_MS: u64 = 5 * MINUTE_MS;
/// The same for an alert of an Alertmanager, which repeats it after `repeat_interval`. It forgets what it has sent after five days,
/// and then sends every firing alert again.
const REPEATED_MS: u64 = 7 * DAY_MS;
/// The stored end is later than the reported one by this time, in milliseconds.
const SPARE_MS: u64 = 4 * MINUTE_MS;
/// The longest name of an alert in a message, in characters.
const NAME_CHARS_MAX: usize = 80;

/// An alert of another program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReceivedAlert {
    /// Its place in the request, from one on.
    pub number: usize,
    pub labels: LabelSet,
    pub annotations: LabelSet,
    pub starts_ms: Option<u64>,
    pub ends: End,
}

/// What the sender says about the end of an alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum End {
    /// It ends soon if it is not repeated.
    #[default]
    Soon,
    At(u64),
    /// It ends when the sender says so.
    WhenReported,
    /// It has ended. The time may be missing, or ahead of the clock here.
    Past(Option<u64>),
}

/// An alert that is not stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("alert {number}{name}: {why}")]
pub struct RefusedAlert {
    pub number: usize,
    /// Its name in parentheses, if it has one.
    name: String,
    pub why: String,
}

/// The alerts of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParsedAlerts {
    pub alerts: Vec<ReceivedAlert>,
    pub refused: Vec<RefusedAlert>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with `labels`")]
struct AlertDocument {
    #[serde(default)]
    status: Box<str>,
    #[serde(default)]
    labels: LabelSet,
    #[serde(default)]
    annotations: LabelSet,
    #[serde(default, rename = "startsAt")]
    starts: String,
    #[serde(default, rename = "endsAt")]
    ends: String,
    #[serde(default, rename = "generatorURL")]
    url: Box<str>,
}

/// The body of a request of Prometheus to an Alertmanager, or of an Alertmanager to a webhook.
#[derive(Deserialize)]
#[serde(untagged)]
enum Body {
    Prometheus(Vec<Json>),
    Alertmanager {
        alerts: Vec<Json>,
        #[serde(default)]
        status: Box<str>,
    },
}

impl AlertDocument {
    /// `status` is that of the webhook; `None`: the sender is Prometheus.
    fn received(self, number: usize, status: Option<&str>) -> ReceivedAlert {
        let time = |text: &str| {
            let time = DateTime::parse_from_rfc3339(text).ok()?;
            // Go's zero time, in the year 1, means that there is none.
            u64::try_from(time.timestamp_millis()).ok()
        };
        let mut annotations = self.annotations;
        if !self.url.is_empty() {
            annotations.insert("query".into(), self.url);
        }
        let own = Some(&*self.status).filter(|own| !own.is_empty());
        let ends_ms = time(&self.ends);
        let ends = match (status.map(|common| own.unwrap_or(common)), ends_ms) {
            (Some("resolved"), ends_ms) => End::Past(ends_ms),
            (Some(_), _) => End::WhenReported,
            (None, Some(ends_ms)) => End::At(ends_ms),
            (None, None) => End::Soon,
        };
        // An empty label is the same as none.
        let labels = self.labels.into_iter().filter(|(_, value)| !value.is_empty());
        ReceivedAlert {
            number,
            labels: labels.collect(),
            annotations,
            starts_ms: time(&self.starts),
            ends,
        }
    }
}

/// Parses the body of a request of Prometheus or of an Alertmanager.
pub fn parse(body: &[u8]) -> Result<ParsedAlerts, AlertRejection> {
    let body = serde_json::from_slice(body).map_err(|_| AlertRejection::Invalid {
        what: "the body is not a list of alerts in the format of Alertmanager's API, version 2"
            .into(),
    });
    let (alerts, status) = match body? {
        Body::Prometheus(alerts) => (alerts, None),
        Body::Alertmanager { alerts, status } => (alerts, Some(status)),
    };
    let mut parsed = ParsedAlerts::default();
    for (number, alert) in (1..).zip(alerts) {
        let name = alert.pointer("/labels/alertname").and_then(Json::as_str).map(Into::into);
        match AlertDocument::deserialize(alert) {
            Ok(alert) => {
                let alert = alert.received(number, status.as_deref());
                match alert.problem() {
                    None => parsed.alerts.push(alert),
                    Some(why) => parsed.refused.push(alert.refused(why)),
                }
            }
            Err(error) => {
                let labels = name.map(|name: Box<str>| (ALERT_NAME.into(), name)).into_iter();
                let labels = labels.collect();
                let named = ReceivedAlert { number, labels, ..ReceivedAlert::default() };
                parsed.refused.push(named.refused(error.to_string()));
            }
        }
    }
    Ok(parsed)
}

/// Divides alerts into parts that fit into a transaction each.
pub fn parts(alerts: Vec<ReceivedAlert>) -> Vec<Vec<ReceivedAlert>> {
    let mut parts: Vec<Vec<ReceivedAlert>> = vec![];
    let mut bytes = 0;
    for alert in alerts {
        bytes += alert.text_bytes();
        match parts.last_mut() {
            Some(part) if part.len() < CHANGES_MAX && bytes <= CHANGED_BYTES_MAX => {
                part.push(alert);
            }
            _ => {
                bytes = alert.text_bytes();
                parts.push(vec![alert]);
            }
        }
    }
    parts
}

/// Stores alerts of another program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiveAlerts {
    pub alerts: Vec<ReceivedAlert>,
}

/// Finds the alerts that the caller may not send, or for which there is no room. If the caller may send none, this is an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExamineAlerts {
    pub alerts: Vec<ReceivedAlert>,
}

/// The application to which an alert belongs: that of its label, if it exists.
fn application(view: &dyn View, labels: &LabelSet) -> Result<Box<str>, Rejection> {
    let named = labels.get(APPLICATION);
    let named = named.and_then(|name| Application::new(name).ok());
    if let Some(name) = named
        && RowReader::of(view).get(&Key::Application(name.clone()))?.is_some()
    {
        return Ok(name.as_str().into());
    }
    Ok(CLUSTER_APPLICATION.into())
}

/// Where an alert belongs: to the application and the environment in its labels, as far as they exist.
fn scope(view: &dyn View, labels: &LabelSet) -> Result<Scope, Rejection> {
    let mut environment = "".into();
    if let Some(name) = labels.get(ENVIRONMENT).and_then(|name| Environment::new(name).ok())
        && RowReader::of(view).get(&Key::Environment(name.clone()))?.is_some()
    {
        environment = name.as_str().into();
    }
    Ok(Scope { application: application(view, labels)?, environment })
}

fn applications(
    view: &dyn View,
    alerts: &[ReceivedAlert],
) -> Result<BTreeSet<Box<str>>, Rejection> {
    let applications = alerts.iter().map(|alert| application(view, &alert.labels));
    let mut applications: BTreeSet<Box<str>> = applications.collect::<Result<_, _>>()?;
    if applications.is_empty() {
        applications.insert(CLUSTER_APPLICATION.into());
    }
    Ok(applications)
}

/// Whether a caller may send alerts of an application.
fn may_send(caller: Option<&Caller>, application: &str) -> bool {
    let required = [on_alerts(Verb::Write, application)];
    caller.is_none_or(|caller| is_allowed(&caller.rights, &required))
}

impl ReceivedAlert {
    fn text_bytes(&self) -> usize {
        let texts = self.labels.iter().chain(&self.annotations);
        texts.map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Why it cannot be stored.
    fn problem(&self) -> Option<String> {
        if self.labels.is_empty() {
            return Some("it needs a label that is not empty, such as `alertname`".into());
        }
        (self.text_bytes() > TEXT_BYTES_MAX)
            .then(|| "its labels and annotations have more than 16 KiB".into())
    }

    fn refused(&self, why: String) -> RefusedAlert {
        let name = self.labels.get(ALERT_NAME).map(|name| {
            let name: String = name.chars().take(NAME_CHARS_MAX).collect();
            format!(" ({name})")
        });
        RefusedAlert { number: self.number, name: name.unwrap_or_default(), why }
    }

    /// The alert after it was received; `None` if it ended before it was known.
    fn apply(&self, before: Option<&Alert>, scope: Scope, now_ms: u64) -> Option<Alert> {
        let known = before.filter(|alert| alert.is_firing());
        let ends_ms = match self.ends {
            End::Soon => now_ms + DURATION_MS,
            End::At(ends_ms) => ends_ms,
            End::WhenReported => now_ms + REPEATED_MS,
            End::Past(ends_ms) => ends_ms.unwrap_or(now_ms).min(now_ms),
        };
        if ends_ms <= now_ms {
            let mut ended = before?.clone();
            if matches!(ended.source, Source::Received { .. }) {
                ended.resolve(ends_ms.max(ended.fired_ms().unwrap_or(0)));
            }
            return Some(ended);
        }
        let expires_ms = ends_ms.saturating_add(SPARE_MS);
        let Some(known) = known else {
            return Some(Alert {
                source: Source::Received { expires_ms },
                scope,
                labels: self.labels.clone(),
                annotations: self.annotations.clone(),
                value: "".into(),
                active_ms: self.starts_ms.unwrap_or(now_ms).min(now_ms),
                state: State::Firing { at_ms: now_ms, quiet_ms: None },
                acknowledgement: None,
                escalation: Escalated::resumed(before, now_ms),
            });
        };
        let mut alert = known.clone();
        match &mut alert.source {
            Source::Received { expires_ms: stored } if *stored < ends_ms => {
                *stored = expires_ms;
                // Texts with values change all the time. They are updated together with the end.
                alert.annotations.clone_from(&self.annotations);
            }
            // Rules of documents decide about their own alerts.
            Source::Received { .. } | Source::Rule(_) | Source::Cluster(_) => {}
        }
        Some(alert)
    }
}

impl Read for ExamineAlerts {
    type Answer = Vec<RefusedAlert>;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        if self.alerts.is_empty() {
            return Ok(Requirements::from_iter([any_key(Verb::Write)]));
        }
        let all = applications(view, &self.alerts)?;
        // One application is enough for the request. The alerts of the others are refused one by one.
        let allowed = all.iter().find(|application| may_send(caller, application));
        let required = allowed.map_or_else(|| all.iter().collect(), |allowed| vec![allowed]);
        Ok(required.into_iter().map(|application| on_alerts(Verb::Write, application)).collect())
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let caller = match call.principal {
            Principal::Caller(caller) => Some(&**caller),
            Principal::Anonymous | Principal::System => None,
        };
        let alerts = Table::<Alert>::read(call.view)?;
        let mut room = ALERTS_MAX.saturating_sub(alerts.len());
        let mut allowed: BTreeMap<Box<str>, bool> = BTreeMap::new();
        let mut refused = vec![];
        for alert in &self.alerts {
            let application = application(call.view, &alert.labels)?;
            let is_allowed = *allowed
                .entry(application.clone())
                .or_insert_with(|| may_send(caller, &application));
            if !is_allowed {
                let why = format!("you have no permission `write` on alert/{application}");
                refused.push(alert.refused(why));
            } else if alerts.get(Id::of_labels(&application, &alert.labels)).is_none() {
                if room == 0 {
                    let why = format!("the tenant has {ALERTS_MAX} alerts, which is the maximum");
                    refused.push(alert.refused(why));
                }
                room = room.saturating_sub(1);
            }
        }
        Ok(refused)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl FeatureWrite for ReceiveAlerts {
    fn describe(&self) -> Description {
        Description::new(format!("receive alerts: {}", self.alerts.len()))
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let applications = applications(view, &self.alerts)?;
        let applications = applications.iter();
        let required = applications.map(|application| on_alerts(Verb::Write, application));
        Ok(required.collect())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CONFIGURATION)?;
        if self.alerts.len() > CHANGES_MAX {
            let what = format!("a transaction can contain at most {CHANGES_MAX} alerts");
            return Err(AlertRejection::Invalid { what }.into());
        }
        let mut tables = Tables { alerts: Table::read(view)?, ..Tables::default() };
        let mut count = tables.alerts.len();
        let mut has_surplus = false;
        let notified = LazyCell::new(|| {
            let groups = Table::read(view)?;
            Ok::<_, Rejection>(Tables { groups, ..Tables::default() }.notified())
        });
        for received in &self.alerts {
            let scope = scope(view, &received.labels)?;
            let id = Id::of_labels(&scope.application, &received.labels);
            let before = tables.alerts.get(id);
            let Some(mut after) = received.apply(before, scope.clone(), call.now_ms) else {
                continue;
            };
            // Earlier versions ignored the environment, and it may be newer than the alert. Receivers that know the alert are
            // notified of its end in the same group.
            if after.scope != scope
                && matches!(after.source, Source::Received { .. })
                && notified.as_ref().is_ok_and(|notified| !notified.contains(&id))
            {
                after.scope = scope;
            }
            if before.is_none() && count >= ALERTS_MAX {
                has_surplus = true;
                continue;
            }
            count += usize::from(before.is_none());
            tables.alerts.set(id, Some(after));
        }
        let changes = tables.changes();
        // Updates of known alerts are stored even if there is no room for new ones. Otherwise these alerts would end.
        if has_surplus && changes.is_empty() {
            let limit = ALERTS_MAX;
            return Err(AlertRejection::TooMany { what: "alerts", limit }.into());
        }
        Ok(transaction(&changes))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const MINUTE: u64 = 60_000;

    fn received(ends: End) -> ReceivedAlert {
        ReceivedAlert {
            labels: LabelSet::from([(ALERT_NAME.into(), "Down".into())]),
            starts_ms: Some(500),
            ends,
            ..ReceivedAlert::default()
        }
    }

    #[test]
    fn bodies_of_prometheus_and_alertmanager_are_read() {
        let alert = r#"{"labels": {"alertname": "Down", "empty": ""}, "startsAt": "2026-09-21T16:13:20+02:00",
            "endsAt": "0001-01-01T00:00:00Z", "generatorURL": "http://p/graph", "status": "STATUS"}"#;
        let webhook = format!(r#"{{"version": "4", "status": "firing", "alerts": [{alert}]}}"#);
        for (body, ends) in [
            (format!("[{alert}]"), End::Soon),
            (webhook.replace("STATUS", "firing"), End::WhenReported),
            (webhook.replace("STATUS", ""), End::WhenReported),
            (webhook.replace("STATUS", "resolved"), End::Past(None)),
        ] {
            let parsed = parse(body.as_bytes()).unwrap();
            assert_eq!(parsed.refused, []);
            let found = parsed.alerts.first().unwrap();
            assert_eq!(found.starts_ms, Some(1_790_000_000_000));
            assert_eq!((found.ends, found.annotations.len(), found.labels.len()), (ends, 1, 1));
        }
        for body in ["", "{}", "1", r#"{"alerts": 1}"#] {
            assert!(parse(body.as_bytes()).is_err(), "{body}");
        }
    }

    #[test]
    fn an_invalid_alert_does_not_affect_the_others() {
        let long = "x".repeat(TEXT_BYTES_MAX);
        let body = format!(
            r#"[{{"labels": {{"severity": "critical"}}}}, {{"labels": {{"alertname": ""}}}}, 1,
            {{"labels": {{"alertname": "Number", "a": 1}}}}, {{"labels": {{"alertname": "Long", "a": "{long}"}}}},
            {{"labels": {{"alertname": "Down"}}}}]"#
        );
        let parsed = parse(body.as_bytes()).unwrap();
        let numbers = parsed.alerts.iter().map(|alert| alert.number);
        assert_eq!(numbers.collect::<Vec<_>>(), [1, 6]);
        let refused: Vec<String> = parsed.refused.iter().map(ToString::to_string).collect();
        assert_eq!(refused.len(), 4, "{refused:?}");
        for (text, beginning) in
            refused.iter().zip(["alert 2: ", "alert 3: ", "alert 4 (Number): ", "alert 5 (Long): "])
        {
            assert!(text.starts_with(beginning), "{text}");
        }
    }

    #[test]
    fn thousands_of_alerts_are_stored_in_parts() {
        let sizes = |count: usize, bytes: usize| {
            let mut alert = received(End::Soon);
            alert.annotations.insert("a".into(), "x".repeat(bytes).into());
            let parts = parts(vec![alert; count]);
            parts.iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes(1_100, 10), [500, 500, 100]);
        assert_eq!(sizes(40, 16_000), [16, 16, 8]);
        assert_eq!(sizes(0, 0), [0; 0]);
    }

    #[test]
    fn an_alert_that_is_sent_every_minute_is_written_every_few_minutes() {
        let (mut alert, mut writes) = (None, 0);
        for now in (1..61).map(|number| number * MINUTE) {
            let mut received = received(End::At(now + 4 * MINUTE));
            received.annotations.insert("value".into(), now.to_string().into());
            let after = received.apply(alert.as_ref(), Scope::default(), now);
            writes += usize::from(after != alert);
            alert = after;
            let Source::Received { expires_ms } = alert.as_ref().unwrap().source else {
                unreachable!("it was received");
            };
            assert!(expires_ms >= now + 4 * MINUTE);
        }
        assert!((10..20).contains(&writes), "{writes}");
        let alert = alert.unwrap();
        assert_eq!((alert.active_ms, alert.fired_ms()), (500, Some(MINUTE)));
        // The texts are those of the last few minutes.
        let value: u64 = alert.annotations.get("value").unwrap().parse().unwrap();
        assert!(value > 50 * MINUTE);
        let ended = received(End::At(62 * MINUTE));
        let after = ended.apply(Some(&alert), Scope::default(), 63 * MINUTE);
        assert_eq!(after.unwrap().resolved_ms(), Some(62 * MINUTE));
        assert_eq!(ended.apply(None, Scope::default(), 63 * MINUTE), None);
    }

    /// Alertmanager repeats a firing alert after `repeat_interval`, which can be days.
    #[test]
    fn an_alert_of_an_alertmanager_fires_until_it_is_resolved() {
        let now = 1_000 * MINUTE;
        let firing = received(End::WhenReported).apply(None, Scope::default(), now).unwrap();
        let Source::Received { expires_ms } = firing.source else {
            unreachable!("it was received");
        };
        assert!(expires_ms > now + 5 * 24 * 60 * MINUTE);
        // The clock of the Alertmanager may be ahead, or the time missing.
        for (ends, ended) in [(None, now + 9), (Some(now + 5), now + 5), (Some(now + 99), now + 9)]
        {
            let resolved =
                received(End::Past(ends)).apply(Some(&firing), Scope::default(), now + 9);
            assert_eq!(resolved.unwrap().resolved_ms(), Some(ended));
        }
    }
}

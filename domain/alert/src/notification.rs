//! Notifications, and their way to the receiver.
//!
//! ```text
//!                 accepted
//!   waiting ------------------> (no row)
//!     |  ^  temporary failure: again after 5 s, 30 s, 2 min, 10 min, 10 min ..
//!     |  '--------------------------------.
//!     '------------------------------> undelivered for two weeks, unless it is sent again
//!          refused, or older than a day
//! ```
//!
//! A notification is stored before it is sent and has the same id in each attempt. A leader that dies after an attempt may
//! leave another one to the next leader; receivers recognise it by the id.

use meridian_core::time::{DAY_MS, HOUR_MS};

use crate::documents::Scope;
use crate::label::{ALERT_NAME, Id, LabelSet, SEVERITY};
use crate::message::{ChangeEvent, ChangeMessage};

/// How long a notification is tried, in milliseconds.
const TRIED_MS: u64 = DAY_MS;
/// How long an undelivered notification is kept after that, in milliseconds.
pub const KEPT_MS: u64 = 14 * DAY_MS;
/// The pauses between attempts, in milliseconds. The last one is repeated.
const PAUSES_MS: [u64; 4] = [5_000, 30_000, 120_000, 600_000];
/// The longest pause of a message about a change, in milliseconds. All later ones for its channel wait behind it.
const MESSAGE_PAUSE_MS_MAX: u64 = 30_000;
/// The longest pause that a receiver can demand, in milliseconds.
const PAUSE_MS_MAX: u64 = HOUR_MS;
/// The longest text of a problem, in characters.
const PROBLEM_CHARS_MAX: usize = 300;

/// The event that a notification reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Firing,
    /// All alerts of the group are acknowledged.
    Acknowledged,
    Resolved,
    /// A test of the receiver.
    Test,
    /// A message about a change; it has no alerts.
    Change,
}

impl Event {
    /// The events of alerts.
    pub const ALL: [Self; 4] = [Self::Firing, Self::Acknowledged, Self::Resolved, Self::Test];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Acknowledged => "acknowledged",
            Self::Resolved => "resolved",
            Self::Test => "test",
            Self::Change => "change",
        }
    }
}

/// An alert in a notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotifiedAlert {
    pub id: Id,
    pub labels: LabelSet,
    pub annotations: LabelSet,
    pub value: Box<str>,
    pub started_ms: u64,
    /// `None`: it is firing.
    pub ended_ms: Option<u64>,
    /// Empty: nobody.
    pub acknowledged_by: Box<str>,
}

/// A notification that was not accepted yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    pub event: Event,
    pub scope: Scope,
    /// The group of alerts. All notifications about a group have the same one, so that receivers can recognise its end.
    pub group: Id,
    pub group_labels: LabelSet,
    pub receiver: Box<str>,
    /// The name of the endpoint.
    pub endpoint: Box<str>,
    /// The recipient of e-mail; empty: those in the settings.
    pub to: Box<str>,
    /// The name of the secret with the key for the service; empty: the key is in the settings.
    pub credential: Box<str>,
    pub alerts: Vec<NotifiedAlert>,
    /// The number of further alerts in the group.
    pub omitted: u32,
    pub created_ms: u64,
    pub delivery: Delivery,
    /// Only with [`Event::Change`].
    pub change: Option<ChangeMessage>,
}

/// The progress of the delivery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    pub attempts: u32,
    /// `None`: it is not tried any more.
    pub next_ms: Option<u64>,
    /// Why the last attempt failed.
    pub problem: Box<str>,
}

/// The result of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    Accepted,
    /// Another attempt can succeed. The receiver may have demanded a pause.
    Failed {
        problem: String,
        pause_ms: Option<u64>,
    },
    /// Another attempt would have the same result.
    Refused {
        problem: String,
    },
}

/// The id that the receiver gets.
pub(crate) fn notification_id(group: Id, event: Event, created_ms: u64) -> Id {
    let (group, created) = (group.to_string(), created_ms.to_string());
    Id::of([&*group, event.name(), &created])
}

impl Notification {
    /// The id that the receiver gets.
    pub fn id(&self) -> Id {
        let occasion = self.change.as_ref().map(|message| message.revision.unsigned_abs());
        notification_id(self.group, self.event, occasion.unwrap_or(self.created_ms))
    }

    /// The id of its queue.
    pub fn queue(&self) -> Id {
        if self.change.is_some() {
            Id::of(["changes", &*self.endpoint, &*self.to])
        } else {
            self.group
        }
    }

    /// Its place in its queue. Messages follow their revisions, which do not depend on the clock of a leader.
    pub fn position(&self) -> (u64, bool) {
        match &self.change {
            Some(message) => {
                (message.revision.unsigned_abs(), message.event == ChangeEvent::RolloutEnded)
            }
            None => (self.created_ms, false),
        }
    }

    /// Its text, on one line: `[FIRING 2] Slow warning (shop@prod)`.
    pub fn title(&self) -> String {
        if let Some(message) = &self.change {
            return message.title();
        }
        let common = |label: &str| {
            let mut values = self.alerts.iter().map(|alert| alert.labels.get(label));
            let first = values.next().flatten()?;
            values.all(|value| value == Some(first)).then_some(&**first)
        };
        let count = match self.alerts.len() + self.omitted as usize {
            0 | 1 => String::new(),
            count => format!(" {count}"),
        };
        let event = self.event.name().to_uppercase();
        let name = common(ALERT_NAME).unwrap_or("several alerts");
        let severity = common(SEVERITY).map(|severity| format!(" {severity}"));
        let severity = severity.unwrap_or_default();
        format!("[{event}{count}] {name}{severity} ({})", self.scope)
    }

    /// The notification after an attempt; `None` if it was accepted.
    pub fn after(&self, attempt: Attempt, now_ms: u64) -> Option<Self> {
        let (problem, pause_ms) = match attempt {
            Attempt::Accepted => return None,
            Attempt::Refused { problem } => (problem, None),
            Attempt::Failed { problem, pause_ms } => {
                let planned = PAUSES_MS.get(self.delivery.attempts as usize);
                let planned = *planned.or(PAUSES_MS.last()).unwrap_or(&PAUSE_MS_MAX);
                let planned =
                    if self.change.is_some() { planned.min(MESSAGE_PAUSE_MS_MAX) } else { planned };
                let demanded = pause_ms.unwrap_or(0).min(PAUSE_MS_MAX);
                // Up to a tenth more, so that the notifications of an endpoint that was away do not arrive together.
                let [first, ..] = self.group.0;
                let spread = planned / 10 * u64::from(first) / 255;
                (problem, Some(planned.max(demanded) + spread))
            }
        };
        let is_tried = now_ms < self.created_ms.saturating_add(TRIED_MS);
        let pause_ms = pause_ms.filter(|_| is_tried);
        let mut next = self.clone();
        next.delivery = Delivery {
            attempts: self.delivery.attempts.saturating_add(1),
            next_ms: pause_ms.map(|pause_ms| now_ms.saturating_add(pause_ms)),
            problem: problem.chars().take(PROBLEM_CHARS_MAX).collect(),
        };
        Some(next)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    pub(crate) fn sample() -> Notification {
        let labels = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter();
            pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
        };
        Notification {
            event: Event::Firing,
            scope: Scope { application: "shop".into(), environment: "prod".into() },
            group: Id([7; 16]),
            group_labels: labels(&[("alertname", "Slow")]),
            receiver: "team".into(),
            endpoint: "slack".into(),
            to: "".into(),
            credential: "".into(),
            alerts: vec![NotifiedAlert {
                id: Id([1; 16]),
                labels: labels(&[("alertname", "Slow"), ("severity", "warning")]),
                annotations: labels(&[("summary", "It is slow")]),
                value: "1".into(),
                started_ms: 5,
                ended_ms: None,
                acknowledged_by: "".into(),
            }],
            omitted: 0,
            created_ms: 1_000,
            delivery: Delivery { next_ms: Some(1_000), ..Delivery::default() },
            change: None,
        }
    }

    fn failed(pause_ms: Option<u64>) -> Attempt {
        Attempt::Failed { problem: "away".into(), pause_ms }
    }

    #[test]
    fn a_receiver_that_is_away_for_hours_gets_the_same_notification() {
        let mut notification = sample();
        let (id, mut now_ms) = (notification.id(), 1_000);
        let mut attempts = 0;
        while now_ms < 6 * 3_600_000 {
            let last_ms = now_ms;
            notification = notification.after(failed(None), now_ms).unwrap();
            now_ms = notification.delivery.next_ms.unwrap();
            // Once the receiver is back, it is notified soon.
            assert!(now_ms - last_ms <= 11 * 60_000);
            attempts += 1;
        }
        assert_eq!(notification.id(), id);
        assert!((35..40).contains(&attempts), "{attempts}");
        assert_eq!(notification.after(Attempt::Accepted, now_ms), None);
    }

    #[test]
    fn a_demanded_pause_is_kept_and_a_refusal_is_final() {
        let later = sample().after(failed(Some(60_000)), 2_000).unwrap();
        assert!(later.delivery.next_ms.unwrap() >= 62_000);
        let refused = Attempt::Refused { problem: "x".repeat(1_000) };
        let refused = sample().after(refused, 2_000).unwrap();
        assert_eq!(refused.delivery.next_ms, None);
        assert_eq!(refused.delivery.problem.len(), PROBLEM_CHARS_MAX);
        let late = sample().after(failed(None), 2 * TRIED_MS).unwrap();
        assert_eq!(late.delivery.next_ms, None);
    }

    #[test]
    fn the_title_names_what_the_alerts_have_in_common() {
        let mut notification = sample();
        assert_eq!(notification.title(), "[FIRING] Slow warning (shop@prod)");
        let mut other = notification.alerts.first().unwrap().clone();
        other.labels.insert("severity".into(), "critical".into());
        notification.alerts.push(other);
        notification.omitted = 3;
        assert_eq!(notification.title(), "[FIRING 5] Slow (shop@prod)");
    }
}

//! Alerts and their states.
//!
//! ```text
//!                  condition is true      for long enough           condition is false
//!   (no row)  ----------------------> pending ------------> firing ---------------------> resolved
//!       ^                                |                                                   |
//!       '--------------------------------'  condition is false          after an hour        |
//!       '------------------------------------------------------------------------------------'
//! ```
//!
//! Only these changes are stored, so a new leader does not start to count again. Silences and acknowledgements do not change
//! the state: they only affect notifications.

use meridian_core::time::HOUR_MS;

use crate::documents::Scope;
use crate::label::{ALERT_NAME, CRITICAL, Id, LabelSet, SEVERITY};

/// How long a resolved alert is shown, in milliseconds.
pub const RESOLVED_KEPT_MS: u64 = HOUR_MS;

/// An alert that returns within this time after its end is flapping, and continues its escalation.
const FLAPPING_MS: u64 = 5 * 60_000;

/// The largest labels and annotations of an alert, in bytes.
pub const TEXT_BYTES_MAX: usize = 16 << 10;

/// An alert. Its id follows from its application and labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    pub source: Source,
    pub scope: Scope,
    pub labels: LabelSet,
    pub annotations: LabelSet,
    /// The value of the query when it fired.
    pub value: Box<str>,
    /// Since when the condition is true.
    pub active_ms: u64,
    pub state: State,
    pub acknowledgement: Option<Acknowledgement>,
    pub escalation: Escalated,
}

/// Who decides when an alert ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A rule, or a signal of the cluster. The alert ends when its condition is false or the rule is removed.
    Rule(Id),
    /// Another program. The alert ends at this time, unless the program sends it again.
    Received { expires_ms: u64 },
    /// A signal of the cluster itself. The alert ends when its condition is false.
    Cluster(Id),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Pending,
    Firing {
        at_ms: u64,
        /// Since when the condition is false, while the alert continues to fire.
        quiet_ms: Option<u64>,
    },
    Resolved {
        fired_ms: u64,
        at_ms: u64,
    },
}

/// Somebody works on an alert. This ends its escalation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    pub by: Box<str>,
    pub at_ms: u64,
    /// When the escalation continues although the alert was acknowledged.
    pub until_ms: Option<u64>,
}

/// How far the escalation of an alert is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Escalated {
    /// The number of steps so far.
    pub steps: u32,
    /// When the next step follows; zero: it has not begun. [`u64::MAX`]: there is no further step.
    pub next_ms: u64,
    /// The receivers that were notified, each with the number of its last step.
    pub receivers: Vec<(Box<str>, u32)>,
}

impl Escalated {
    /// The escalation of an alert that becomes active. `before` is its previous row.
    ///
    /// If each return began with the first step, a flapping alert would never reach the second one.
    pub(crate) fn resumed(before: Option<&Alert>, now_ms: u64) -> Self {
        let resumed = before.and_then(|alert| {
            let pause_ms = now_ms.saturating_sub(alert.resolved_ms()?);
            let escalation = &alert.escalation;
            let is_under_way = escalation.steps > 0
                && escalation.next_ms != u64::MAX
                && alert.acknowledgement.is_none();
            (is_under_way && pause_ms < FLAPPING_MS).then(|| Self {
                next_ms: escalation.next_ms.saturating_add(pause_ms),
                ..escalation.clone()
            })
        });
        resumed.unwrap_or_default()
    }
}

impl Alert {
    pub fn id(&self) -> Id {
        Id::of_labels(&self.scope.application, &self.labels)
    }

    pub fn name(&self) -> &str {
        self.label(ALERT_NAME)
    }

    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", |value| value)
    }

    pub fn is_firing(&self) -> bool {
        matches!(self.state, State::Firing { .. })
    }

    /// When the alert fired; `None` while it is pending.
    pub fn fired_ms(&self) -> Option<u64> {
        match self.state {
            State::Pending => None,
            State::Firing { at_ms, .. } => Some(at_ms),
            State::Resolved { fired_ms, .. } => Some(fired_ms),
        }
    }

    pub fn resolved_ms(&self) -> Option<u64> {
        match self.state {
            State::Resolved { at_ms, .. } => Some(at_ms),
            _ => None,
        }
    }

    /// Whether an acknowledgement applies.
    pub fn is_acknowledged(&self, now_ms: u64) -> bool {
        let acknowledgement = self.acknowledgement.as_ref();
        acknowledgement.is_some_and(|given| given.until_ms.is_none_or(|until| now_ms < until))
    }

    /// Whether it needs immediate attention. Only such alerts escalate.
    pub fn is_critical(&self) -> bool {
        self.label(SEVERITY) == CRITICAL
    }

    /// The size of its texts, in bytes.
    pub fn text_bytes(&self) -> usize {
        let texts = self.labels.iter().chain(&self.annotations);
        texts.map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Its condition, as if a rule or a signal had found it again.
    pub fn condition(&self) -> ActiveCondition {
        ActiveCondition {
            scope: self.scope.clone(),
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            value: self.value.clone(),
        }
    }

    /// Ends the alert. The row of a pending one is only needed if a receiver has not learned yet that it ended before.
    pub fn resolve(&mut self, now_ms: u64) {
        let fired_ms = match self.state {
            State::Pending => self.active_ms,
            State::Firing { at_ms, .. } => at_ms,
            State::Resolved { .. } => return,
        };
        self.state = State::Resolved { fired_ms, at_ms: now_ms };
    }

    /// The alert after its end.
    #[must_use]
    pub fn resolved(&self, now_ms: u64) -> Self {
        let mut alert = self.clone();
        alert.resolve(now_ms);
        alert
    }

    /// Ends the escalation until the acknowledgement ends. Then the next step follows at once.
    pub fn acknowledge(&mut self, acknowledgement: Acknowledgement, now_ms: u64) {
        self.escalation.next_ms = self.escalation.next_ms.min(now_ms);
        self.acknowledgement = Some(acknowledgement);
    }
}

/// The condition of an alert as a rule or a signal sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveCondition {
    pub scope: Scope,
    pub labels: LabelSet,
    pub annotations: LabelSet,
    pub value: Box<str>,
}

/// How a rule turns conditions into alerts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delays {
    /// How long the condition must be true.
    pub for_ms: u64,
    /// How long the alert continues to fire after the condition has become false.
    pub keep_firing_ms: u64,
}

/// The alert after its condition was found to be true. `before` is the present row.
pub fn after_true(
    before: Option<&Alert>,
    source: Source,
    condition: ActiveCondition,
    delays: Delays,
    now_ms: u64,
) -> Alert {
    let known = before.filter(|alert| alert.resolved_ms().is_none());
    let mut alert = known.cloned().unwrap_or_else(|| Alert {
        source,
        scope: condition.scope,
        labels: condition.labels,
        annotations: condition.annotations.clone(),
        value: condition.value.clone(),
        active_ms: now_ms,
        state: State::Pending,
        acknowledgement: None,
        escalation: Escalated::resumed(before, now_ms),
    });
    alert.source = source;
    match &mut alert.state {
        State::Pending if now_ms.saturating_sub(alert.active_ms) >= delays.for_ms => {
            alert.state = State::Firing { at_ms: now_ms, quiet_ms: None };
            // Those of the moment at which it fires: a value that changes all the time must not be stored each time.
            alert.annotations = condition.annotations;
            alert.value = condition.value;
        }
        State::Firing { quiet_ms, .. } => *quiet_ms = None,
        State::Pending | State::Resolved { .. } => {}
    }
    alert
}

/// The alert after its condition was found to be false; `None` if its row is not needed any more.
pub fn after_false(before: &Alert, delays: Delays, now_ms: u64) -> Option<Alert> {
    let mut alert = before.clone();
    match &mut alert.state {
        State::Pending => return None,
        State::Resolved { .. } => {}
        State::Firing { quiet_ms, .. } => {
            let since_ms = *quiet_ms.get_or_insert(now_ms);
            if now_ms.saturating_sub(since_ms) >= delays.keep_firing_ms {
                alert.resolve(now_ms);
            }
        }
    }
    Some(alert)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const DELAYS: Delays = Delays { for_ms: 100, keep_firing_ms: 50 };

    fn condition(value: &str) -> ActiveCondition {
        ActiveCondition {
            scope: Scope::default(),
            labels: LabelSet::from([(ALERT_NAME.into(), "Slow".into())]),
            annotations: LabelSet::new(),
            value: value.into(),
        }
    }

    fn is_true(before: Option<&Alert>, value: &str, now_ms: u64) -> Alert {
        let source = Source::Rule(Id::default());
        after_true(before, source, condition(value), DELAYS, now_ms)
    }

    #[test]
    fn a_condition_must_be_true_for_long_enough() {
        let pending = is_true(None, "1", 1_000);
        assert_eq!(pending.state, State::Pending);
        let still = is_true(Some(&pending), "2", 1_099);
        // Nothing has changed, so nothing is written.
        assert_eq!(still, pending);
        let firing = is_true(Some(&still), "3", 1_100);
        assert_eq!(firing.fired_ms(), Some(1_100));
        assert_eq!((&*firing.value, firing.active_ms), ("3", 1_000));
        assert_eq!(is_true(Some(&firing), "4", 9_000), firing);
        assert_eq!(after_false(&pending, DELAYS, 1_050), None);
    }

    #[test]
    fn an_alert_ends_after_its_condition_was_false_for_long_enough() {
        let pending = is_true(None, "1", 0);
        let firing = is_true(Some(&pending), "1", 100);
        let quiet = after_false(&firing, DELAYS, 200).unwrap();
        assert!(quiet.is_firing());
        // A short interruption does not end it.
        assert_eq!(is_true(Some(&quiet), "1", 240), firing);
        let ended = after_false(&quiet, DELAYS, 250).unwrap();
        assert_eq!((ended.fired_ms(), ended.resolved_ms()), (Some(100), Some(250)));
        // Another time is another alert with the same id.
        let again = is_true(Some(&ended), "1", 300);
        assert_eq!((again.active_ms, again.state), (300, State::Pending));
        assert_eq!(again.id(), firing.id());
    }
}

//! Updates the alerts with the results of rules and signals.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use meridian_core::time::MINUTE_MS;

use crate::alert::{
    ActiveCondition, Alert, Delays, Source, TEXT_BYTES_MAX, after_false, after_true,
};
use crate::documents::Scope;
use crate::documents::data::{DataRule, DataState};
use crate::documents::thresholds::Rule;
use crate::label::Id;
use crate::table::Tables;

/// The maximum number of alerts of a tenant. Further ones are ignored until others end.
pub const ALERTS_MAX: usize = 10_000;

/// How long the data of a rule must be missing before that is an alert, in milliseconds.
const DATA_MISSING_MS: u64 = 10 * MINUTE_MS;

/// The result of a rule or a signal.
#[derive(Clone, Debug)]
pub struct Observation {
    /// [`Source::Rule`] or [`Source::Cluster`].
    pub source: Source,
    pub delays: Delays,
    /// The conditions that are true now, one for each alert.
    pub conditions: Vec<ActiveCondition>,
}

/// The alert about missing data.
fn lost(question: &DataRule, scope: &Scope) -> ActiveCondition {
    ActiveCondition {
        scope: scope.clone(),
        labels: question.labels.clone(),
        annotations: question.annotations.clone(),
        value: "".into(),
    }
}

/// What follows from the result of a rule: its own alerts, and the one about missing data.
pub fn observations(
    rule: &Rule,
    mut conditions: Vec<ActiveCondition>,
    data: DataState,
    tables: &Tables,
) -> Vec<Observation> {
    let active = |id: Id| {
        let alerts = tables.alerts.iter().map(|(_, alert)| alert);
        alerts
            .filter(move |alert| alert.source == Source::Rule(id) && alert.resolved_ms().is_none())
    };
    let mut found = vec![];
    if let Some(question) = &rule.data {
        let is_lost = match data {
            DataState::Present => false,
            DataState::Missing => active(question.id).next().is_some(),
            DataState::Disappeared => true,
        };
        found.push(Observation {
            source: Source::Rule(question.id),
            delays: Delays { for_ms: DATA_MISSING_MS, keep_firing_ms: 0 },
            conditions: is_lost.then(|| lost(question, &rule.scope)).into_iter().collect(),
        });
    }
    if data != DataState::Present {
        // Nobody knows whether the problem is solved.
        conditions.extend(active(rule.id).filter(|alert| alert.is_firing()).map(Alert::condition));
    }
    found.push(Observation {
        source: Source::Rule(rule.id),
        delays: Delays { for_ms: rule.for_ms, keep_firing_ms: rule.keep_firing_ms },
        conditions,
    });
    found
}

/// Updates the alerts of a rule. Returns whether all of them were updated; otherwise the rest follows in the next step.
pub fn observe(tables: &mut Tables, observation: &Observation, now_ms: u64) -> bool {
    let Observation { source, delays, .. } = observation;
    let mut active = BTreeSet::new();
    let mut count = tables.alerts.len();
    for condition in &observation.conditions {
        if tables.alerts.is_full() {
            return false;
        }
        let id = Id::of_labels(&condition.scope.application, &condition.labels);
        let before = tables.alerts.get(id);
        active.insert(id);
        if before.is_none() && count >= ALERTS_MAX {
            continue;
        }
        let mut alert = after_true(before, *source, condition.clone(), *delays, now_ms);
        if alert.text_bytes() > TEXT_BYTES_MAX {
            // The texts of people may be too long. Without its labels it would be another alert.
            alert.annotations.clear();
        }
        if alert.text_bytes() > TEXT_BYTES_MAX {
            continue;
        }
        count += usize::from(before.is_none());
        tables.alerts.set(id, Some(alert));
    }
    for (id, after) in ended(tables, observation, &active, now_ms) {
        if tables.alerts.is_full() {
            return false;
        }
        tables.alerts.set(id, after);
    }
    true
}

/// Gives active alerts the annotations of this result. Returns whether all of them were updated.
pub fn annotate(tables: &mut Tables, observation: &Observation) -> bool {
    for condition in &observation.conditions {
        if tables.alerts.is_full() {
            return false;
        }
        let id = Id::of_labels(&condition.scope.application, &condition.labels);
        let Some(known) = tables.alerts.get(id) else { continue };
        let alert = Alert { annotations: condition.annotations.clone(), ..known.clone() };
        if alert.text_bytes() <= TEXT_BYTES_MAX {
            tables.alerts.set(id, Some(alert));
        }
    }
    true
}

/// The alerts of the rule whose condition is false, with their new states.
fn ended(
    tables: &Tables,
    observation: &Observation,
    active: &BTreeSet<Id>,
    now_ms: u64,
) -> Vec<(Id, Option<Alert>)> {
    let notified = LazyCell::new(|| tables.notified());
    let ended = tables.alerts.iter().filter(|(id, alert)| {
        let is_own = alert.source == observation.source && alert.resolved_ms().is_none();
        is_own && !active.contains(id)
    });
    let after = ended.map(|(id, alert)| {
        let after = after_false(alert, observation.delays, now_ms);
        // It was pending again before its receivers learned of its last end.
        let is_needed = || notified.contains(&id).then(|| alert.resolved(now_ms));
        (id, after.or_else(is_needed))
    });
    after.collect()
}

/// A condition that is true, for signals of the cluster.
impl ActiveCondition {
    /// `labels` and `annotations` are pairs of names and values. Empty values are left out.
    pub fn of(scope: Scope, labels: &[(&str, &str)], annotations: &[(&str, &str)]) -> Self {
        let set = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().filter(|(_, value)| !value.is_empty());
            pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
        };
        Self { scope, labels: set(labels), annotations: set(annotations), value: "".into() }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_alert_rules::origin::Origins;

    use super::*;
    use crate::documents::thresholds;

    const MINUTE: u64 = 60_000;

    fn rule(text: &str) -> Rule {
        let document = format!(
            r#"{{"groups": [{{"name": "g", "rules": [{{"alert": "Errors", "severity": "critical",
                "labels": {{"host": "{{{{ $labels.host }}}}"}}, {text}}}]}}]}}"#
        );
        let document = serde_json::from_str(&document).unwrap();
        let scope = Scope { application: "shop".into(), environment: "prod".into() };
        let mut parsed = thresholds::parse(&scope, &document, &Origins::default());
        assert_eq!((parsed.content.len(), parsed.problems), (1, vec![]));
        parsed.content.remove(0)
    }

    #[test]
    fn data_that_disappears_is_an_alert_and_no_repair() {
        use DataState::{Disappeared, Missing, Present};
        let rule = rule(
            r#""service_level": {"objective": 99, "errors": "e[$window]", "total": "t[$window]"}"#,
        );
        let mut tables = Tables::default();
        let mut now_ms = 0;
        // The minutes since the last result, whether it has errors, and the alerts that fire afterwards.
        for (minutes, has_errors, data, expected) in [
            (0, false, Missing, &[][..]),
            (20, false, Missing, &[]),
            (1, true, Present, &["Errors"]),
            (1, false, Disappeared, &["Errors"]),
            // By now, there were too few requests within the last hour.
            (9, false, Missing, &["Errors"]),
            (1, false, Missing, &["Errors", "NoData"]),
            (600, false, Missing, &["Errors", "NoData"]),
            (1, false, Present, &[]),
            (60, false, Missing, &[]),
        ] {
            now_ms += minutes * MINUTE;
            let labels = [("alertname", "Errors"), ("severity", "critical")];
            let errors = ActiveCondition::of(rule.scope.clone(), &labels, &[]);
            let errors = has_errors.then_some(errors).into_iter().collect();
            for observation in observations(&rule, errors, data, &tables) {
                assert!(observe(&mut tables, &observation, now_ms));
            }
            let firing = tables.alerts.iter().filter(|(_, alert)| alert.is_firing());
            let mut firing: Vec<&str> = firing.map(|(_, alert)| alert.name()).collect();
            firing.sort_unstable();
            assert_eq!(firing, expected, "after {minutes} minutes: {data:?}");
        }
        let labels = rule
            .data
            .as_ref()
            .unwrap()
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let labels = labels.collect::<Vec<_>>().join(" ");
        let expected =
            "alertname=NoData application=shop environment=prod rule=Errors severity=critical";
        assert_eq!(labels, expected);
    }

    #[test]
    fn a_rule_can_name_a_query_that_always_has_a_result() {
        let named = rule(r#""expr": "age > 9", "expects": "age""#);
        let question = named.data.unwrap();
        assert_eq!(&*question.expression, "count(age) * 0 or vector(1)");
        assert_eq!(rule(r#""expr": "age > 9""#).data, None);
    }
}

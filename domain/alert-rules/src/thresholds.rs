//! The document `alert-thresholds`: groups of rules in the form of Prometheus.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::time::MINUTE_MS;
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::DEFAULT_ENDPOINT;
use crate::data::{self, DataRule};
use crate::document::{Milliseconds, Parsed, Scalar, Scope, parse_each};
use crate::label::{ALERT_NAME, APPLICATION, ENVIRONMENT, Id, LabelSet, SEVERITY};
use crate::origin::{Origin, Origins};
use crate::service_level::ServiceLevelDocument;
use crate::template::expand;

/// The maximum number of rules of a scope.
const RULES_MAX: usize = 2_000;
/// The shortest interval of queries.
const INTERVAL_MS_MIN: u64 = 1_000;
/// The maximum number of alerts of a rule, if the document allows more or any number.
pub const ALERTS_MAX: usize = 1_000;
/// The default of `limit` in earlier releases.
const EARLIER_LIMIT: usize = 100;
/// The label of Prometheus with the name of a metric. An alert is not about one metric.
const METRIC_NAME: &str = "__name__";

/// A rule. Each series in the result of its query is an alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Identifies the rule in its alerts.
    pub id: Id,
    pub scope: Scope,
    pub name: Box<str>,
    /// A PromQL expression.
    pub expression: Box<str>,
    /// The name of the endpoint for the query.
    pub endpoint: Box<str>,
    /// The time between two queries.
    pub interval_ms: u64,
    /// How long the condition must be true before the alert fires.
    pub for_ms: u64,
    /// How long the alert continues to fire after the condition has become false.
    pub keep_firing_ms: u64,
    /// How far in the past the query is evaluated.
    pub offset_ms: u64,
    /// The `limit` of its group: with more series, the evaluation fails.
    pub limit: Option<usize>,
    /// The labels of all alerts of the rule.
    pub labels: LabelSet,
    /// The texts, with templates.
    pub annotations: LabelSet,
    /// Whether there is anything to measure; `None`: nobody knows.
    pub data: Option<DataRule>,
    pub origin: Origin,
    /// The fields that do not have the effect that they have in Prometheus.
    pub(crate) notices: Vec<String>,
}

impl Rule {
    /// The ids in its alerts.
    pub fn ids(&self) -> impl Iterator<Item = Id> {
        std::iter::once(self.id).chain(self.data.iter().map(|data| data.id))
    }

    /// The labels and annotations of the alert for a series.
    pub fn texts(&self, series: &LabelSet, value: f64) -> (LabelSet, LabelSet) {
        let mut labels = series.clone();
        labels.remove(METRIC_NAME);
        for (name, own) in scope_labels(&self.scope) {
            // Otherwise series that differ only in this label would become one alert.
            if let Some(theirs) = series.get(name).filter(|theirs| ***theirs != *own) {
                labels.entry(exported(name)).or_insert_with(|| theirs.clone());
            }
        }

        let value = value.to_string();
        let expanded = |texts: &LabelSet, series: &LabelSet| -> LabelSet {
            texts.iter().map(|(name, text)| (name.clone(), expand(text, series, &value))).collect()
        };
        labels.extend(expanded(&self.labels, series));
        labels.retain(|_, text| !text.is_empty());

        let visible = if self.origin == Origin::Earlier { &labels } else { series };
        let annotations = expanded(&self.annotations, visible);
        (labels, annotations)
    }
}

/// The labels by which the alerts of a scope reach its receivers.
fn scope_labels(scope: &Scope) -> impl Iterator<Item = (&str, &str)> {
    let both = [(APPLICATION, &*scope.application), (ENVIRONMENT, &*scope.environment)];
    both.into_iter().filter(|(_, value)| !value.is_empty())
}

/// The name that Prometheus gives a label if the name is taken.
fn exported(name: &str) -> Box<str> {
    format!("exported_{name}").into()
}

#[derive(Deserialize)]
struct ThresholdsDocument {
    groups: Vec<Json>,
    endpoint: Option<Box<str>>,
}

#[derive(Deserialize)]
struct GroupDocument {
    name: Box<str>,
    interval: Option<Milliseconds>,
    query_offset: Option<Milliseconds>,
    limit: Option<usize>,
    #[serde(default, deserialize_with = "scalars")]
    labels: LabelSet,
    rules: Vec<Json>,
}

#[derive(Deserialize)]
struct RuleDocument {
    alert: Option<Box<str>>,
    record: Option<Box<str>>,
    expr: Option<Scalar>,
    service_level: Option<ServiceLevelDocument>,
    expects: Option<Box<str>>,
    r#for: Option<Milliseconds>,
    keep_firing_for: Option<Milliseconds>,
    severity: Option<Box<str>>,
    #[serde(default, deserialize_with = "scalars")]
    labels: LabelSet,
    #[serde(default, deserialize_with = "scalars")]
    annotations: LabelSet,
}

fn scalars<'de, D: Deserializer<'de>>(deserializer: D) -> Result<LabelSet, D::Error> {
    let found = Option::<BTreeMap<Box<str>, Scalar>>::deserialize(deserializer)?;
    Ok(found.into_iter().flatten().map(|(name, text)| (name, text.0)).collect())
}

impl RuleDocument {
    fn expression(&self, severity: &str) -> Result<Box<str>, String> {
        match (&self.expr, &self.service_level) {
            (Some(expression), None) => Ok(expression.0.clone()),
            (None, Some(_)) if severity.is_empty() => Err("missing field `severity`".into()),
            (None, Some(level)) => Ok(level.expression(severity)?.into()),
            (None, None) => Err("missing field `expr`".into()),
            (Some(_), Some(_)) => Err("use either `expr` or `service_level`".into()),
        }
    }

    /// The interval, and the time until an alert fires.
    fn timing(
        &self,
        group: &GroupDocument,
        origin: Origin,
        notices: &mut Vec<String>,
    ) -> (u64, u64) {
        let interval = group.interval.filter(|it| it.0 > 0 || origin == Origin::Earlier);
        let interval_ms = interval.map_or(MINUTE_MS, |interval| interval.0);
        if interval_ms < INTERVAL_MS_MIN {
            notices.push("it is evaluated once a second, which is the shortest `interval`".into());
        }
        let interval_ms = interval_ms.max(INTERVAL_MS_MIN);

        let for_ms = match (self.r#for, origin) {
            (Some(duration), Origin::Present) => duration.0.next_multiple_of(interval_ms),
            (Some(duration), Origin::Earlier) => duration.0,
            (None, Origin::Earlier) if self.service_level.is_none() => {
                notices.push("it waits five minutes, as rules without `for` did before the upgrade; add `for: 5m` to keep that, or `for: 0s` to fire at once".into());
                5 * MINUTE_MS
            }
            (None, _) => 0,
        };
        (interval_ms, for_ms)
    }

    /// The expression of [`DataRule`].
    fn data(&self) -> Option<String> {
        let own = self.expects.as_ref().map(|query| data::expects(query));
        own.or_else(|| Some(self.service_level.as_ref()?.data()))
    }
}

/// Reads the rules of one document.
struct RuleReader<'d> {
    scope: &'d Scope,
    origins: &'d Origins,
    endpoint: Box<str>,
    ids: BTreeSet<Id>,
}

impl RuleReader<'_> {
    fn read(&mut self, group: &GroupDocument, rule: &RuleDocument) -> Result<Rule, String> {
        if rule.record.is_some() {
            return Err("Meridian stores no series; remove this rule from the file, and leave recording rules in Prometheus, where alert rules can query their results".into());
        }
        let name =
            rule.alert.clone().filter(|name| !name.is_empty()).ok_or("missing field `alert`")?;

        let (mut labels, mut notices) = (group.labels.clone(), vec![]);
        labels.extend(rule.labels.clone());
        labels.extend(rule.severity.clone().map(|severity| (SEVERITY.into(), severity)));
        labels.insert(ALERT_NAME.into(), name.clone());
        for (label, own) in scope_labels(self.scope) {
            if let Some(theirs) = labels.insert(label.into(), own.into()).filter(|it| **it != *own)
            {
                notices.push(format!(
                    "Meridian sets the label `{label}`, so that of the rule becomes `{}`",
                    exported(label)
                ));
                labels.insert(exported(label), theirs);
            }
        }
        let severity = labels.get(SEVERITY).map_or("", |severity| severity);
        let expression = rule.expression(severity)?;

        // Stored alerts name their rule, so an edit of the query should not change the id. Only a
        // repeated name needs more to tell it apart.
        let Scope { application, environment } = self.scope;
        let by_name = Id::of([&**application, environment, &group.name, &name, severity]);
        let by_content = Id::of_labels(&format!("{by_name} {expression}"), &labels);
        if !self.ids.insert(by_content) {
            return Err("it exists twice, with the same query and labels".into());
        }
        let id = if self.ids.insert(by_name) { by_name } else { by_content };

        let origin = self.origins.of(&group.name, &name);
        let (interval_ms, for_ms) = rule.timing(group, origin, &mut notices);
        if group.limit.is_some_and(|limit| limit > ALERTS_MAX) {
            notices
                .push(format!("a rule can have {ALERTS_MAX} alerts, also with a higher `limit`"));
        }
        if origin == Origin::Earlier
            && rule.severity.is_none()
            && !rule.labels.contains_key(SEVERITY)
        {
            notices.push("it has no `severity` of its own, so earlier releases skip it, but this one evaluates it; add one, or remove the rule".into());
        }
        let limit = group.limit.or((origin == Origin::Earlier).then_some(EARLIER_LIMIT));

        Ok(Rule {
            id,
            scope: self.scope.clone(),
            name,
            expression,
            endpoint: self.endpoint.clone(),
            interval_ms,
            for_ms,
            keep_firing_ms: rule.keep_firing_for.map_or(0, |duration| duration.0),
            offset_ms: group.query_offset.map_or(0, |duration| duration.0),
            limit: limit.filter(|limit| *limit > 0),
            data: rule.data().map(|data| DataRule::new(id, data, &labels, &rule.annotations)),
            labels,
            annotations: rule.annotations.clone(),
            origin,
            notices,
        })
    }
}

pub fn parse(scope: &Scope, document: &Json, origins: &Origins) -> Parsed<Vec<Rule>> {
    let document = match ThresholdsDocument::deserialize(document) {
        Ok(document) => document,
        Err(error) => return Parsed::unreadable::<ThresholdsDocument>(document, &error),
    };
    let endpoint = document.endpoint.unwrap_or_else(|| DEFAULT_ENDPOINT.into());
    let mut reader = RuleReader { scope, origins, endpoint, ids: BTreeSet::new() };

    let (mut rules, mut problems) = (vec![], vec![]);
    for mut group in parse_each::<GroupDocument>("group", document.groups, &mut problems) {
        let what = format!("group {}, rule", group.name);
        let written = std::mem::take(&mut group.rules);
        for rule in parse_each::<RuleDocument>(&what, written, &mut problems) {
            let name = rule.alert.as_deref().or(rule.record.as_deref()).unwrap_or("without a name");
            match reader.read(&group, &rule) {
                Ok(rule) => rules.push(rule),
                Err(problem) => problems.push(format!("{what} {name}: {problem}")),
            }
        }
    }

    if rules.len() > RULES_MAX {
        problems.push(format!("only the first {RULES_MAX} of {} rules are used", rules.len()));
        rules.truncate(RULES_MAX);
    }
    Parsed::new(rules, problems)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_schema::catalogue;

    use super::*;

    fn scope() -> Scope {
        Scope { application: "checkout".into(), environment: "prod".into() }
    }

    #[test]
    fn the_example_of_the_catalogue_is_read_with_the_defaults_of_its_schema() {
        let entry = catalogue::entry("alert-thresholds").unwrap();
        let document: Json = serde_json::from_str(entry.valid).unwrap();
        let Parsed { content: rules, problems, .. } =
            parse(&scope(), &document, &Origins::default());
        assert_eq!((rules.len(), problems), (2, vec![]));
        let (schema, field) = (entry.schema(), "/properties/groups/items/properties");
        let default = |path: &str| {
            let text = schema.pointer(&format!("{field}{path}/default")).unwrap();
            Milliseconds::deserialize(text).unwrap().0
        };
        let rule = &rules[0];
        assert_eq!(rule.interval_ms, default("/interval"));
        let rule_fields = "/rules/items/properties";
        assert_eq!(rule.keep_firing_ms, default(&format!("{rule_fields}/keep_firing_for")));
        assert_eq!(rule.for_ms, 120_000);
        assert_eq!(&*rule.labels["severity"], "critical");
        assert_eq!(&*rule.labels["environment"], "prod");
    }

    #[test]
    fn an_invalid_rule_does_not_affect_the_others() {
        let document = r#"{"groups": [{"name": "a", "rules": [
            {"alert": "A", "expr": "up == 0", "severity": "info", "for": "soon"},
            {"alert": "B", "expr": "up == 0", "severity": "info"},
            {"alert": "B", "expr": "up == 0", "severity": "info"}
        ]}, {"name": "b"}]}"#;
        let Parsed { content: rules, problems, .. } =
            parse(&scope(), &serde_json::from_str(document).unwrap(), &Origins::default());
        assert_eq!((rules.len(), problems.len()), (1, 3), "{problems:?}");
        assert!(problems.iter().any(|problem| problem.contains("such as 5m")));
    }

    #[test]
    fn a_rule_of_prometheus_has_its_severity_in_a_label() {
        let document = r#"{"groups": [{"name": "a", "labels": {"team": "x", "tier": "1"}, "rules": [
            {"alert": "A", "expr": "up == 0", "labels": {"severity": "critical", "tier": "2"}},
            {"alert": "B", "severity": "info", "service_level": {"objective": 99,
                "errors": "e[$window]", "total": "t[$window]"}},
            {"record": "c", "expr": "up == 0"}, {"alert": "D", "severity": "info"},
            {"alert": "E", "expr": "up", "severity": "info", "service_level": {"objective": 99,
                "errors": "e[$window]", "total": "t[$window]"}}]}]}"#;
        let Parsed { content: rules, problems, .. } =
            parse(&scope(), &serde_json::from_str(document).unwrap(), &Origins::default());
        let label = |rule: usize, name: &str| rules[rule].labels.get(name).map(|value| &**value);
        assert_eq!((rules.len(), problems.len()), (2, 3), "{problems:?}");
        assert_eq!((label(0, "severity"), label(0, "tier")), (Some("critical"), Some("2")));
        assert_eq!((label(1, "team"), rules[1].for_ms), (Some("x"), 0));
        assert!(rules[1].expression.contains("e[6h]"));
    }
}

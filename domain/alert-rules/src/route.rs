//! The tree of routes in the document `notification-channels`, as in `alertmanager.yml`.
//!
//! ```text
//!   route                         every alert begins here
//!     routes[0]  matchers         the first route whose matchers match goes on with the alert,
//!       routes[0]                 and so do its own routes
//!     routes[1]  continue: true   the following ones are examined as well
//! ```
//!
//! An alert that matches no further route belongs to the last one that it has reached. A route has the settings of the one above
//! unless it has its own; time intervals are always its own. The list `routes` beside `route` comes first.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;

use crate::calendar::TimeInterval;
use crate::document::Milliseconds;
use crate::label::LabelSet;
use crate::matcher::{Matcher, all_match, parse_all};

/// The maximum number of routes, each within the one before.
const DEPTH_MAX: usize = 16;

/// When messages about a group of alerts are sent.
#[expect(clippy::struct_field_names, reason = "all fields have the same unit")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// How long to wait for further alerts of a new group.
    pub wait_ms: u64,
    /// The time between messages about new alerts of a group.
    pub interval_ms: u64,
    /// After this time, a message without news is sent.
    pub repeat_ms: u64,
}

/// What a route determines for its alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteSettings {
    pub receiver: Box<str>,
    group_by: Vec<Box<str>>,
    pub timing: Timing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    settings: RouteSettings,
    matchers: Vec<Matcher>,
    continues: bool,
    /// The time intervals in which nobody is notified.
    muted: Vec<Box<str>>,
    /// The time intervals in which somebody is notified. Empty: always.
    active: Vec<Box<str>>,
    routes: Vec<Route>,
}

#[derive(Deserialize)]
pub(crate) struct RouteDocument {
    receiver: Option<Box<str>>,
    group_by: Option<Vec<Box<str>>>,
    group_wait: Option<Milliseconds>,
    group_interval: Option<Milliseconds>,
    repeat_interval: Option<Milliseconds>,
    #[serde(default)]
    matchers: Vec<String>,
    /// Older documents of Alertmanager have these two instead of `matchers`.
    #[serde(default)]
    r#match: BTreeMap<String, String>,
    #[serde(default)]
    match_re: BTreeMap<String, String>,
    #[serde(default, rename = "continue")]
    continues: bool,
    #[serde(default, rename = "mute_time_intervals")]
    muted: Vec<Box<str>>,
    #[serde(default, rename = "active_time_intervals")]
    active: Vec<Box<str>>,
    #[serde(default)]
    routes: Vec<Json>,
}

/// The matchers of a document, with those in the older notation: texts and regular expressions by label.
pub(crate) fn matchers(
    texts: &[String],
    equal: &BTreeMap<String, String>,
    expressions: &BTreeMap<String, String>,
) -> Result<Vec<Matcher>, String> {
    let mut matchers = parse_all(texts)?;
    for (labels, operator) in [(equal, "="), (expressions, "=~")] {
        for (label, value) in labels {
            matchers.push(Matcher::of(label, operator, value)?);
        }
    }
    Ok(matchers)
}

impl RouteDocument {
    fn matchers(&self) -> Result<Vec<Matcher>, String> {
        matchers(&self.matchers, &self.r#match, &self.match_re)
    }

    /// The settings of the route. `above` are those of the route that contains it.
    fn settings(&self, above: &RouteSettings) -> RouteSettings {
        let or = |own: &Option<Milliseconds>, above_ms| own.as_ref().map_or(above_ms, |own| own.0);
        let interval_ms = or(&self.group_interval, above.timing.interval_ms).max(1_000);
        RouteSettings {
            receiver: self.receiver.as_ref().unwrap_or(&above.receiver).clone(),
            group_by: self.group_by.as_ref().unwrap_or(&above.group_by).clone(),
            timing: Timing {
                wait_ms: or(&self.group_wait, above.timing.wait_ms),
                interval_ms,
                repeat_ms: or(&self.repeat_interval, above.timing.repeat_ms).max(interval_ms),
            },
        }
    }
}

impl RouteSettings {
    /// Those of a document that sets nothing.
    fn default() -> Self {
        Self {
            receiver: "".into(),
            group_by: ["alertname", "cluster", "service"].map(Into::into).into(),
            timing: Timing { wait_ms: 5_000, interval_ms: 300_000, repeat_ms: 14_400_000 },
        }
    }

    /// The labels that alerts of a group have in common.
    pub fn group_labels(&self, labels: &LabelSet) -> LabelSet {
        let all = self.group_by.iter().any(|name| &**name == "...");
        let labels = labels.iter();
        let labels = labels.filter(|(name, _)| all || self.group_by.contains(name));
        let labels = labels.map(|(name, value)| (name.clone(), value.clone()));
        labels.collect()
    }
}

impl Route {
    /// The route of all alerts. `first` are the routes beside it.
    pub(crate) fn root(
        mut document: RouteDocument,
        first: Vec<Json>,
        problems: &mut Vec<String>,
    ) -> Result<Self, String> {
        if document.receiver.is_none() {
            return Err("route: missing field `receiver`".into());
        }
        let is_limited = !document.matchers.is_empty()
            || !document.r#match.is_empty()
            || !document.match_re.is_empty();
        if is_limited || !document.muted.is_empty() || !document.active.is_empty() {
            problems.push(
                "route: the first route is for all alerts at all times; move its matchers and time intervals to a route in `routes`"
                    .into(),
            );
        }
        let settings = document.settings(&RouteSettings::default());
        let mut routes = Self::parse_list("route", first, &settings, 0, problems);
        let own = std::mem::take(&mut document.routes);
        routes.extend(Self::parse_list("route.routes", own, &settings, 0, problems));
        let (muted, active) = (vec![], vec![]);
        Ok(Self { settings, matchers: vec![], continues: false, muted, active, routes })
    }

    /// Parses the routes within another one. `place` is their place in the document, for messages.
    fn parse_list(
        place: &str,
        routes: Vec<Json>,
        above: &RouteSettings,
        depth: usize,
        problems: &mut Vec<String>,
    ) -> Vec<Self> {
        if depth >= DEPTH_MAX && !routes.is_empty() {
            problems.push(format!("{place}: more than {DEPTH_MAX} routes are within each other"));
            return vec![];
        }
        let mut parsed = vec![];
        for (index, document) in routes.into_iter().enumerate() {
            let place = format!("{place} {}", index + 1);
            let document = RouteDocument::deserialize(document).map_err(|error| error.to_string());
            let valid = document.and_then(|document| Ok((document.matchers()?, document)));
            let (matchers, mut document) = match valid {
                Ok(valid) => valid,
                Err(problem) => {
                    problems.push(format!("{place}: {problem}"));
                    continue;
                }
            };
            let settings = document.settings(above);
            let own = std::mem::take(&mut document.routes);
            parsed.push(Self {
                matchers,
                continues: document.continues,
                muted: document.muted,
                active: document.active,
                routes: Self::parse_list(&place, own, &settings, depth + 1, problems),
                settings,
            });
        }
        parsed
    }

    /// The settings of this route.
    pub fn settings(&self) -> &RouteSettings {
        &self.settings
    }

    /// This route and all within it.
    pub fn all(&self) -> Vec<&Self> {
        let within = self.routes.iter().flat_map(Self::all);
        std::iter::once(self).chain(within).collect()
    }

    /// The names of time intervals that it uses.
    pub fn intervals(&self) -> impl Iterator<Item = &str> {
        self.muted.iter().chain(&self.active).map(|name| &**name)
    }

    /// The last routes that an alert reaches; empty if it does not match.
    pub fn of(&self, labels: &LabelSet) -> Vec<&Self> {
        if !all_match(&self.matchers, labels) {
            return vec![];
        }
        let mut found = vec![];
        for route in &self.routes {
            let reached = route.of(labels);
            let ends = !reached.is_empty() && !route.continues;
            found.extend(reached);
            if ends {
                break;
            }
        }
        if found.is_empty() { vec![self] } else { found }
    }

    /// Whether nobody is notified now. `now` are the time intervals of the present time.
    pub fn is_muted(&self, now: &[&TimeInterval]) -> bool {
        let is_in = |names: &[Box<str>]| now.iter().any(|interval| names.contains(&interval.name));
        is_in(&self.muted) || !self.active.is_empty() && !is_in(&self.active)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// The results are those of `amtool config routes test` 0.25.
    #[test]
    fn a_tree_of_routes_leads_to_the_receivers_that_alertmanager_selects() {
        let document = r#"{"receiver": "team-x-mails", "group_by": ["alertname"], "group_wait": "30s", "routes": [
            {"matchers": ["service=~\"^(foo1|foo2|baz)$\""], "receiver": "team-x-mails", "routes": [
                {"matchers": ["severity=\"critical\""], "receiver": "team-x-pager"}]},
            {"match": {"service": "files"}, "receiver": "team-y-mails", "routes": [
                {"match_re": {"severity": "crit.*"}, "receiver": "team-y-pager"}]},
            {"matchers": ["service=\"database\""], "receiver": "team-db-pager", "continue": true,
             "group_by": ["alertname", "cluster", "database"], "routes": [
                {"matchers": ["owner=\"team-x\""], "receiver": "team-x-pager", "continue": true},
                {"matchers": ["owner=~\"team-.*\""], "receiver": "team-y-pager", "group_wait": "1m"}]},
            {"matchers": ["severity=critical"], "routes": [
                {"matchers": ["region=\"eu\""], "receiver": "team-y-mails"}]},
            {"matchers": ["service=\"database\"", "severity!=info"], "receiver": "audit"}]}"#;
        let mut problems = vec![];
        let document = serde_json::from_str(document).unwrap();
        let root = Route::root(document, vec![], &mut problems).unwrap();
        assert_eq!(problems, Vec::<String>::new());
        let labels = |text: &str| -> LabelSet {
            let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
            pairs.map(|(name, value)| (name.into(), value.into())).collect()
        };
        for (text, expected) in [
            ("", "team-x-mails"),
            ("service=foo1", "team-x-mails"),
            ("service=foo1 severity=critical", "team-x-pager"),
            ("service=foo11 severity=critical", "team-x-mails"),
            ("service=files", "team-y-mails"),
            ("service=files severity=critical", "team-y-pager"),
            ("service=database", "team-db-pager,audit"),
            ("service=database owner=team-x", "team-x-pager,team-y-pager,audit"),
            ("service=database owner=team-y severity=info", "team-y-pager"),
            ("service=database severity=critical region=eu", "team-db-pager,team-y-mails"),
            ("severity=critical", "team-x-mails"),
            ("severity=critical region=eu", "team-y-mails"),
            ("service=other", "team-x-mails"),
        ] {
            let found = root.of(&labels(text));
            let names = found.iter().map(|route| &*route.settings.receiver);
            assert_eq!(names.collect::<Vec<_>>().join(","), expected, "{text}");
        }
        // Settings are those of the route above unless the route has its own.
        let found = root.of(&labels("service=database owner=team-y severity=info"));
        let settings = found.first().unwrap().settings();
        assert_eq!((settings.timing.wait_ms, settings.timing.interval_ms), (60_000, 300_000));
        let grouped = settings.group_labels(&labels("cluster=a owner=team-y"));
        assert_eq!(grouped, labels("cluster=a"));
    }

    #[test]
    fn a_wrong_route_does_not_affect_the_others() {
        let mut problems = vec![];
        let mut nested = serde_json::json!({"receiver": "deep"});
        for _ in 0..DEPTH_MAX + 2 {
            nested = serde_json::json!({"matchers": ["a=b"], "routes": [nested]});
        }
        let document = serde_json::json!({"receiver": "all", "matchers": ["a=b"], "routes": [
            {"matchers": ["a"], "receiver": "wrong"}, {"matchers": 1}, nested, {"receiver": "right"}]});
        let document = serde_json::from_value(document).unwrap();
        let root = Route::root(document, vec![], &mut problems).unwrap();
        assert_eq!(problems.len(), 4, "{problems:?}");
        assert!(problems.iter().any(|problem| problem.starts_with("route.routes 1: a is not")));
        let found = root.of(&LabelSet::new());
        assert_eq!(&*found.first().unwrap().settings().receiver, "right");
        let without = serde_json::from_str(r#"{"group_by": []}"#).unwrap();
        assert!(Route::root(without, vec![], &mut problems).is_err());
    }
}

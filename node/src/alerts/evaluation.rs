//! Evaluates the rules of a tenant: queries to Prometheus.
//!
//! A query without an answer changes no alert: neither does it begin, nor end. If a query has no answer for several minutes,
//! that is an alert itself, and so is data that disappears ([`meridian_domain::alert::documents::data`]).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use meridian_domain::alert::alert::{ActiveCondition, Delays, Source, State};
use meridian_domain::alert::documents::data::DataState;
use meridian_domain::alert::documents::origin::Origin;
use meridian_domain::alert::documents::template::plain_number;
use meridian_domain::alert::documents::thresholds::{ALERTS_MAX, Rule};
use meridian_domain::alert::step::{Observation, annotate, observations};
use meridian_domain::alert::{Documents, Id, Scope, Tables};
use meridian_domain::name::TenantName;
use meridian_member::authn::unix_ms;
use meridian_notifier::prometheus::{NoAnswer, Sample, query};
use meridian_notifier::settings::find_prometheus;
use tokio::task::JoinSet;

use super::Shared;

/// The maximum number of queries of a tenant at the same time.
const QUERIES_MAX: usize = 8;
/// How long queries may have no answer before that is an alert, in milliseconds.
const UNANSWERED_MS: u64 = 300_000;
/// The time between two updates of a rule's annotations, for each of its alerts. Every update is a
/// replicated write, and `$value` changes all the time.
const ANNOTATION_PAUSE_MS: u64 = 5_000;

/// The longest time that a pending alert waits after a start, as `rules.alert.for-grace-period` in Prometheus.
const START_GRACE_MS: u64 = 10 * 60_000;

/// The result of a rule.
struct RuleResult {
    samples: Vec<Sample>,
    data: DataState,
}

type Answer = Result<RuleResult, NoAnswer>;

pub struct Evaluations {
    shared: Arc<Shared>,
    tenant: TenantName,
    /// When each rule was evaluated last.
    started_ms: HashMap<Id, u64>,
    /// When the annotations of each rule were updated last.
    annotated_ms: HashMap<Id, u64>,
    running: JoinSet<(Rule, Answer)>,
    /// The rules whose query has finished since this member evaluates them.
    evaluated: BTreeSet<Id>,
    /// Why rules have no answer.
    problems: BTreeMap<Id, (Scope, Box<str>, String)>,
    /// Results that are not stored yet.
    finished: Vec<Observation>,
}

impl Evaluations {
    pub fn new(shared: Arc<Shared>, tenant: TenantName) -> Self {
        Self {
            shared,
            tenant,
            started_ms: HashMap::new(),
            annotated_ms: HashMap::new(),
            running: JoinSet::new(),
            evaluated: BTreeSet::new(),
            problems: BTreeMap::new(),
            finished: vec![],
        }
    }

    /// Collects answers, and starts the queries that are due.
    pub fn start(&mut self, documents: &Documents, tables: &Tables, now_ms: u64) {
        while let Some(finished) = self.running.try_join_next() {
            match finished {
                Ok((rule, answer)) => self.take(rule, answer, tables),
                Err(error) => tracing::error!(%error, "a query has stopped unexpectedly"),
            }
        }
        let rules: BTreeMap<Id, &Rule> = documents.rules().map(|rule| (rule.id, rule)).collect();
        self.problems.retain(|id, _| rules.contains_key(id));
        self.started_ms.retain(|id, _| rules.contains_key(id));
        self.evaluated.retain(|id| rules.contains_key(id));
        // A rule can be removed while its query is running.
        let ids: BTreeSet<Id> = documents.rules().flat_map(Rule::ids).collect();
        self.annotated_ms.retain(|id, _| ids.contains(id));
        self.finished.retain(|finished| match finished.source {
            Source::Rule(id) => ids.contains(&id),
            Source::Cluster(_) | Source::Received { .. } => true,
        });
        self.report_problems(&rules, tables);

        // An alert fires when it is due, and not at the next interval.
        let mut fires_ms: HashMap<Id, u64> = HashMap::new();
        for (_, alert) in tables.alerts.iter() {
            if let (Source::Rule(id), State::Pending) = (alert.source, alert.state)
                && let Some(rule) = rules.get(&id)
            {
                let due_ms =
                    alert.active_ms.saturating_add(rule.for_ms).max(self.earliest_firing_ms(rule));
                let first = fires_ms.entry(id).or_insert(due_ms);
                *first = due_ms.min(*first);
            }
        }
        let due_ms = |rule: &Rule| match self.started_ms.get(&rule.id) {
            None => 0,
            Some(started_ms) => {
                let next_ms = started_ms.saturating_add(rule.interval_ms);
                let fires_ms = fires_ms.get(&rule.id).copied().unwrap_or(u64::MAX);
                next_ms.min(fires_ms.max(started_ms + 1_000))
            }
        };
        let due = rules.values().map(|rule| (due_ms(rule), *rule));
        let mut due: Vec<(u64, &Rule)> = due.filter(|(due_ms, _)| *due_ms <= now_ms).collect();
        // What has waited longest is first.
        due.sort_by_key(|(due_ms, rule)| (*due_ms, rule.id));
        for (_, rule) in due {
            if self.running.len() >= QUERIES_MAX {
                break;
            }
            self.started_ms.insert(rule.id, now_ms);
            let (shared, tenant, rule) =
                (Arc::clone(&self.shared), self.tenant.clone(), rule.clone());
            self.running.spawn(async move {
                let answer = ask(&shared, &tenant, &rule).await;
                (rule, answer)
            });
        }
    }

    /// The cluster may have been down before this member started, and nobody knows whether the condition was true then.
    fn earliest_firing_ms(&self, rule: &Rule) -> u64 {
        if rule.origin == Origin::Earlier {
            return 0;
        }
        self.shared.started_ms.saturating_add(rule.for_ms.min(START_GRACE_MS))
    }

    fn take(&mut self, rule: Rule, answer: Answer, tables: &Tables) {
        self.evaluated.insert(rule.id);
        let (found, problem) = match answer {
            Ok(result) => judge(&rule, result, tables),
            Err(why) => (vec![], Some(why.to_string())),
        };
        let is_early =
            (self.shared.started_ms..self.earliest_firing_ms(&rule)).contains(&unix_ms());
        for mut new in found {
            if is_early {
                new.delays.for_ms = u64::MAX;
            }
            // An older result that could not be stored is obsolete.
            self.finished.retain(|other| other.source != new.source);
            self.finished.push(new);
        }

        if let Some(why) = problem {
            let (tenant, name) = (&self.tenant, &rule.name);
            tracing::info!(%tenant, rule = %name, %why, "the query of an alert has no answer");
            self.problems.insert(rule.id, (rule.scope, rule.name, why));
        } else {
            self.problems.remove(&rule.id);
        }
    }

    /// One alert for each scope whose rules have no answer.
    fn report_problems(&mut self, rules: &BTreeMap<Id, &Rule>, tables: &Tables) {
        let mut scopes: BTreeMap<&Scope, Vec<(&str, &str)>> = BTreeMap::new();
        for (scope, rule, problem) in self.problems.values() {
            scopes.entry(scope).or_default().push((rule, problem));
        }
        let conditions = self.unconfirmed(rules, tables);
        let mut conditions: Vec<ActiveCondition> =
            conditions.into_iter().filter(|known| !scopes.contains_key(&known.scope)).collect();
        conditions.extend(scopes.into_iter().map(|(scope, problems)| {
            let (rule, problem) = problems.first().copied().unwrap_or_default();
            let summary = match problems.len() {
                1 => format!("The alert rule {rule} of {scope} has no answer: {problem}"),
                count => format!(
                    "{count} alert rules of {scope} have no answer, for example {rule}: {problem}"
                ),
            };
            let labels: [(&str, &str); 4] = [
                ("alertname", "AlertRulesUnanswered"),
                ("severity", "warning"),
                ("application", &scope.application),
                ("environment", &scope.environment),
            ];
            let texts = [("summary", summary.as_str()), ("description", problem)];
            ActiveCondition::of(scope.clone(), &labels, &texts)
        }));
        let report = Observation {
            source: Source::Cluster(UNANSWERED),
            delays: Delays { for_ms: UNANSWERED_MS, keep_firing_ms: 0 },
            conditions,
        };
        self.finished.retain(|other| other.source != report.source);
        self.finished.push(report);
    }

    /// What the last leader has reported about scopes whose rules this one has not evaluated yet.
    fn unconfirmed(&self, rules: &BTreeMap<Id, &Rule>, tables: &Tables) -> Vec<ActiveCondition> {
        let unknown = rules.values().filter(|rule| !self.evaluated.contains(&rule.id));
        let unknown: BTreeSet<&Scope> = unknown.map(|rule| &rule.scope).collect();
        let known = tables.alerts.iter().filter(|(_, alert)| {
            let is_report = alert.source == Source::Cluster(UNANSWERED);
            is_report && alert.resolved_ms().is_none() && unknown.contains(&alert.scope)
        });
        known.map(|(_, alert)| alert.condition()).collect()
    }

    /// The results that are not stored yet.
    pub fn observations(&self) -> impl Iterator<Item = &Observation> {
        self.finished.iter()
    }

    /// Updates the annotations of the rules that are due. Returns whether none is left.
    pub fn update_annotations(&mut self, tables: &mut Tables, now_ms: u64) -> bool {
        for observation in &self.finished {
            let Source::Rule(id) = observation.source else { continue };
            let last_ms = self.annotated_ms.entry(id).or_insert(now_ms);
            if now_ms.abs_diff(*last_ms)
                >= observation.conditions.len() as u64 * ANNOTATION_PAUSE_MS
            {
                if !annotate(tables, observation) {
                    return false;
                }
                *last_ms = now_ms;
            }
        }
        true
    }

    pub fn forget_stored(&mut self) {
        self.finished.clear();
    }
}

/// The id of the signal for rules without an answer.
pub const UNANSWERED: Id = Id(*b"rules-unanswered");

async fn ask(shared: &Shared, tenant: &TenantName, rule: &Rule) -> Answer {
    let endpoints = &shared.pipeline.settings.endpoints;
    let endpoint = find_prometheus(endpoints, tenant.as_str(), &rule.endpoint);
    let endpoint = endpoint.map_err(|failure| NoAnswer::Failure(failure.to_string()))?;
    // Closed only when the process ends.
    let _permit = shared.calls.acquire().await;
    let at_ms = unix_ms().saturating_sub(rule.offset_ms);
    let samples = query(&shared.client, endpoint, &rule.expression, at_ms).await?;
    let data = match &rule.data {
        Some(data) => {
            let found = query(&shared.client, endpoint, &data.expression, at_ms).await?;
            DataState::of(found.first().map(|sample| sample.value))
        }
        None => DataState::Present,
    };
    Ok(RuleResult { samples, data })
}

/// What follows from a result, and why the evaluation has failed, if it has.
fn judge(rule: &Rule, result: RuleResult, tables: &Tables) -> (Vec<Observation>, Option<String>) {
    let count = result.samples.len();
    if let Some(limit) = rule.limit.filter(|limit| count > *limit) {
        let problem = format!("the query has {count} series; the limit of the group is {limit}");
        if rule.origin == Origin::Earlier {
            return (vec![], Some(problem));
        }
        // As in Prometheus, this is the only failure that ends the alerts of the rule.
        let delays = Delays { for_ms: 0, keep_firing_ms: 0 };
        let ended = Observation { source: Source::Rule(rule.id), delays, conditions: vec![] };
        return (vec![ended], Some(problem));
    }
    if count > ALERTS_MAX {
        let problem =
            format!("the query has {count} series; aggregate them to {ALERTS_MAX} or fewer");
        return (vec![], Some(problem));
    }

    let conditions: Vec<_> = result.samples.into_iter().map(|it| condition(rule, it)).collect();
    let distinct: BTreeSet<_> = conditions.iter().map(|it| &it.labels).collect();
    // A rule of an earlier release has merged such series, and must not fall silent.
    if distinct.len() < count && rule.origin == Origin::Present {
        let problem = "several series have the same labels after those of the rule are applied; aggregate them, or keep a label that tells them apart";
        return (vec![], Some(problem.into()));
    }
    (observations(rule, conditions, result.data, tables), None)
}

/// The alert of a series.
fn condition(rule: &Rule, sample: Sample) -> ActiveCondition {
    let series = sample.labels.into_iter().map(|(name, value)| (name.into(), value.into()));
    let (labels, annotations) = rule.texts(&series.collect(), sample.value);
    let value = plain_number(sample.value).into();
    ActiveCondition { scope: rule.scope.clone(), labels, annotations, value }
}

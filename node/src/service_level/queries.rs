//! The queries of objectives to Prometheus.
//!
//! ```text
//!   every 15 s            the events of the windows of all alerts, in one result
//!   when they are over    the events of the next intervals, also of those that were missed
//! ```
//!
//! Prometheus keeps the history, so nothing is lost while no leader asks.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_domain::name::TenantName;
use meridian_domain::service_level::reading::{Reading, windows};
use meridian_domain::service_level::request::LeaderView;
use meridian_domain::service_level::state::ObjectiveState;
use meridian_domain::service_level::{Objective, ObjectiveName, QueryAnswer, Source};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_notifier::Client;
use meridian_notifier::prometheus::Pieces;
use meridian_server::leader;
use tokio::sync::Semaphore;
use tokio_util::task::JoinMap;

use super::counters::Counters;

/// The time between two queries for an objective.
const INTERVAL: Duration = Duration::from_secs(15);
/// An objective that was not queried for so long does not exist any more.
const FORGET_AFTER: Duration = Duration::from_mins(15);
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of objectives of all tenants that are queried at the same time.
const CALLS_MAX: usize = 64;
/// The maximum number of them that belong to one tenant.
const TENANT_CALLS_MAX: usize = 16;
/// How long the history is read at once. The answer for the alerts waits as long.
const HISTORY_TIME: Duration = Duration::from_secs(8);

type Key = (TenantName, ObjectiveName);

/// How far the history of an objective is read.
#[derive(Default)]
struct Progress {
    reading: Reading,
    pieces: Pieces,
}

pub struct Queries {
    pipeline: Arc<Pipeline>,
    client: Arc<Client>,
    calls: Arc<Semaphore>,
    started: HashMap<Key, Instant>,
    running: JoinMap<Key, (QueryAnswer, Progress)>,
    /// Of the objectives that are not being queried.
    progress: HashMap<Key, Progress>,
}

impl Queries {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            pipeline,
            client: Arc::new(Client::new(CALL_TIMEOUT)),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            started: HashMap::new(),
            running: JoinMap::new(),
            progress: HashMap::new(),
        }
    }

    pub fn are_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// The answers since the last call.
    pub fn collect(&mut self) -> HashMap<TenantName, Vec<QueryAnswer>> {
        let mut found: HashMap<TenantName, Vec<QueryAnswer>> = HashMap::new();
        for (key, ended) in leader::finished(&mut self.running) {
            let Some((answer, progress)) = ended else { continue };
            found.entry(key.0.clone()).or_default().push(answer);
            self.progress.insert(key, progress);
        }
        self.started.retain(|_, started| started.elapsed() < FORGET_AFTER);
        self.progress.retain(|key, _| self.started.contains_key(key));
        found
    }

    /// Starts the queries of a tenant that are due.
    pub fn start(&mut self, tenant: &TenantName, view: &LeaderView) {
        let running = self.running.keys().filter(|(name, _)| name == tenant).count();
        let mut due: Vec<(Option<Instant>, &Objective)> = vec![];
        for objective in &view.known.objectives {
            let key = (tenant.clone(), objective.name.clone());
            let started = self.started.get(&key).copied();
            // Rounds and queries have different intervals: a little early is better than a round later.
            let is_recent = started.is_some_and(|at| at.elapsed() + INTERVAL / 3 < INTERVAL);
            if matches!(objective.source, Source::Queries { .. })
                && !is_recent
                && !self.running.contains_key(&key)
            {
                due.push((started, objective));
            }
        }
        // If there are too many, those that have waited longest come first.
        due.sort_by_key(|(started, _)| *started);
        for (_, objective) in due.into_iter().take(TENANT_CALLS_MAX.saturating_sub(running)) {
            let key = (tenant.clone(), objective.name.clone());
            self.started.insert(key.clone(), Instant::now());
            let state = view.states.get(&objective.name).cloned().unwrap_or_default();
            let (pipeline, client) = (Arc::clone(&self.pipeline), Arc::clone(&self.client));
            let (objective, calls) = (objective.clone(), Arc::clone(&self.calls));
            let (name, mut progress) =
                (tenant.clone(), self.progress.remove(&key).unwrap_or_default());
            self.running.spawn(key, async move {
                // Closed only when the process ends.
                let _permit = calls.acquire().await;
                let endpoints = &pipeline.settings.endpoints;
                let mut answer = QueryAnswer {
                    name: objective.name.clone(),
                    definition: objective.definition(),
                    windows: None,
                    history: None,
                    problem: None,
                };
                if let Source::Queries(queries) = &objective.source {
                    let asked = match Counters::find(&client, endpoints, &name, queries) {
                        Ok(counters) => {
                            ask(&counters, &objective, &state, &mut progress, &mut answer).await
                        }
                        Err(why) => Err(why),
                    };
                    answer.problem = asked.err().or(answer.problem.take());
                }
                (answer, progress)
            });
        }
    }
}

/// Asks for the windows, and then for the history. A failure of the history leaves the answer for the windows.
async fn ask(
    counters: &Counters<'_>,
    objective: &Objective,
    state: &ObjectiveState,
    Progress { reading, pieces }: &mut Progress,
    answer: &mut QueryAnswer,
) -> Result<(), String> {
    let now_ms = unix_ms();
    reading.resume(objective, state.resume_ms(), now_ms);
    let found = counters.windows(&windows(objective), now_ms).await?;
    (answer.windows, answer.problem) = reading.judge_windows(counters.queries, &found);
    let deadline = tokio::time::Instant::now() + HISTORY_TIME;
    let read = counters.read(&mut *reading, pieces, &state.announced, now_ms, deadline).await;
    answer.history = reading.history(counters.queries, now_ms)?;
    read.map(drop).map_err(|why| format!("the history cannot be read: {why}"))
}

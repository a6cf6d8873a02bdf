//! Executes the steps of runbooks and chaos experiments while this member is the leader.
//!
//! ```text
//!   open runs --next--> write a transition | send a request | evaluate conditions --> transition ..    one task for each run
//! ```
//!
//! [`meridian_domain::incident::run`] decides about each step. The state before a request is replicated, so a new leader continues
//! where the former one stopped ([`meridian_server::leader`]).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_domain::change::permissions::outbound::DEFAULT_ENDPOINT;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::incident::IncidentRejection;
use meridian_domain::incident::run::request::{AdvanceRun, OpenRuns, ReadRun, StoredRun};
use meridian_domain::incident::run::{Answer, Next, Step, Transition, Work, judge, next};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_notifier::settings::{Kind, find};
use meridian_notifier::{Client, Endpoint, prometheus, webhook};
use meridian_server::leader::{self, IdleTenants, LeaderWork};
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::task::JoinMap;

const JOB: Job = Job::new(
    "runs",
    "a runbook or chaos experiment does not continue",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of runs of the cluster that are continued at the same time, and of one tenant.
const ACTIVE_MAX: usize = 64;
const ACTIVE_PER_TENANT_MAX: usize = 8;
/// The maximum number of steps without a pause.
const STEPS_MAX: usize = 32;
/// Pause between two attempts to apply a change that waits for approvals, and between two checks of conditions.
const REPEAT_PAUSE: Duration = Duration::from_secs(2);
/// The time limit of a request to an endpoint.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A run, as a key.
type Name = (TenantName, u32);

/// The runs that are continued now.
struct Active {
    pipeline: Arc<Pipeline>,
    client: Arc<Client>,
    running: JoinMap<Name, Instant>,
    /// When the leader may repeat what had no result. Contains only open runs.
    repeat_at: HashMap<Name, Instant>,
    /// The tenants without open runs.
    idle: IdleTenants,
}

/// Runs until the task is aborted.
pub async fn execute(pipeline: Arc<Pipeline>) {
    let begin = |pipeline: &Arc<Pipeline>| Active {
        pipeline: Arc::clone(pipeline),
        client: Arc::new(Client::new(REQUEST_TIMEOUT)),
        running: JoinMap::new(),
        repeat_at: HashMap::new(),
        idle: IdleTenants::default(),
    };
    leader::work(pipeline, begin).await;
}

impl LeaderWork for Active {
    async fn round(&mut self) -> Duration {
        for (name, repeat_at) in leader::finished(&mut self.running) {
            self.repeat_at.extend(repeat_at.map(|repeat_at| (name, repeat_at)));
        }
        let mut open = HashSet::new();
        for tenant in self.pipeline.store.tenants() {
            let name = tenant.record().name.clone();
            for stored in self.idle.due(&self.pipeline, &tenant, &OpenRuns).await {
                let next = next(&stored.run, self.pipeline.is_halted(&tenant), unix_ms());
                let name = (name.clone(), stored.number);
                if next != Next::Wait {
                    self.start(&name);
                }
                open.insert(name);
            }
        }
        self.repeat_at.retain(|name, _| open.contains(name));
        CHECK_INTERVAL
    }
}

impl Active {
    /// Continues a run, unless there are too many. Then it is continued later.
    fn start(&mut self, name: &Name) {
        let of_tenant = self.running.keys().filter(|(tenant, _)| *tenant == name.0);
        if self.running.len() >= ACTIVE_MAX
            || of_tenant.count() >= ACTIVE_PER_TENANT_MAX
            || self.running.contains_key(name)
        {
            return;
        }
        let repeat_at = self.repeat_at.get(name).copied();
        let leader = Leader {
            pipeline: Arc::clone(&self.pipeline),
            client: Arc::clone(&self.client),
            tenant: name.0.clone(),
            run: name.1,
            repeat_at: repeat_at.unwrap_or_else(Instant::now),
        };
        self.running.spawn(name.clone(), async move { leader.execute().await });
    }
}

/// The leader at work on one run.
struct Leader {
    pipeline: Arc<Pipeline>,
    client: Arc<Client>,
    tenant: TenantName,
    run: u32,
    /// See [`Active::repeat_at`].
    repeat_at: Instant,
}

/// What follows a step.
enum Progress {
    /// Another step may be possible now.
    Continue,
    Wait,
    /// The same step is repeated after a pause.
    Repeat,
}

impl Leader {
    /// Executes steps until the run has to wait. Returns when the last one may be repeated.
    async fn execute(&self) -> Instant {
        for _ in 0..STEPS_MAX {
            let step = self.step().await;
            self.pipeline.record_job(&JOB, &format!("{}/{}", self.tenant, self.run), &step);
            match step {
                Ok(Progress::Continue) => {}
                Ok(Progress::Wait) => return self.repeat_at,
                Ok(Progress::Repeat) => return Instant::now() + REPEAT_PAUSE,
                Err(error) => {
                    // Without a quorum, or after the change of another leader or user.
                    let (tenant, run) = (&self.tenant, self.run);
                    tracing::info!(%tenant, run, %error, "a run was interrupted");
                    return self.repeat_at;
                }
            }
        }
        self.repeat_at
    }

    /// Executes one step.
    async fn step(&self) -> Result<Progress, RequestError> {
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let read = ReadRun(self.run);
        let stored = self.pipeline.read(&ctx, &read, Consistency::Serializable);
        let stored = stored.await?.content;
        let tenant = self.pipeline.store.tenant_named(self.tenant.as_str());
        let is_halted = tenant.is_none_or(|tenant| self.pipeline.is_halted(&tenant));
        let part = |at: u32| stored.run.steps.get(at as usize);
        let is_early = Instant::now() < self.repeat_at;
        let transition = match next(&stored.run, is_halted, unix_ms()) {
            Next::Wait => return Ok(Progress::Wait),
            Next::Check(_) | Next::Commit(Transition::Apply { .. }) if is_early => {
                return Ok(Progress::Wait);
            }
            Next::Commit(transition) => transition,
            // The next leader may have sent it already.
            Next::Call(_) if !self.pipeline.leadership.borrow().is_leader => {
                return Ok(Progress::Wait);
            }
            Next::Call(at) => match self.call(&stored, at).await {
                Ok(()) => Transition::Done { step: at },
                Err(why) => Transition::Failed { step: at, why: why.into() },
            },
            Next::Check(at) => {
                let Some(step) = part(at) else {
                    return Ok(Progress::Wait);
                };
                let answers = self.check(step).await;
                match judge(at, step, &answers, unix_ms()) {
                    Some(transition) => transition,
                    None => return Ok(Progress::Repeat),
                }
            }
        };
        let is_check = matches!(
            transition,
            Transition::Troubled { .. } | Transition::Violated { .. } | Transition::Calm { .. }
        );
        let written = self.write(&stored, transition.clone()).await;
        let Err(RequestError::Rejection(rejection)) = &written else {
            written?;
            return Ok(if is_check { Progress::Repeat } else { Progress::Continue });
        };
        let Some(step) = transition.step().filter(|_| changes_configuration(&transition)) else {
            return written.map(|()| Progress::Wait);
        };
        if rejection.feature::<IncidentRejection>().is_some() {
            // Automation was halted, or the run has changed.
            return written.map(|()| Progress::Wait);
        }
        // The change has a problem, not the run.
        let Some(why) = waits_for(rejection) else {
            let why = rejection.to_string().into();
            self.write(&stored, Transition::Failed { step, why }).await?;
            return Ok(Progress::Continue);
        };
        if part(step).is_some_and(|step| step.state.note != why) {
            self.write(&stored, Transition::Troubled { step, why }).await?;
        }
        Ok(Progress::Repeat)
    }

    async fn write(&self, stored: &StoredRun, transition: Transition) -> Result<(), RequestError> {
        let advance = AdvanceRun { run: self.run, transition, revision: stored.revision };
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let written = self.pipeline.write(&ctx, Intent::feature(advance));
        written.await.map(drop)
    }

    /// Sends the request of a step. The error is for the people who watch the run; the log has the details.
    async fn call(&self, stored: &StoredRun, at: u32) -> Result<(), String> {
        let tenant = self.pipeline.store.tenant_named(self.tenant.as_str());
        let tenant = tenant.ok_or("the tenant does not exist")?;
        let permitted = stored.check_request(&tenant.view(), at, unix_ms());
        permitted.map_err(|rejection| rejection.to_string())?;
        let step = stored.run.steps.get(at as usize);
        let Some(Work::Call { endpoint: name, action, definition }) = step.map(|step| &step.work)
        else {
            return Err("the step has no request".into());
        };
        let endpoints = &self.pipeline.settings.endpoints;
        let endpoint = find(endpoints, self.tenant.as_str(), name);
        let Some(endpoint) = endpoint.filter(|endpoint| endpoint.kind == Kind::Webhook) else {
            return Err(format!(
                "the leader has no endpoint {name} of the kind webhook for this tenant"
            ));
        };
        let definition: Value = serde_json::from_str(definition).unwrap_or_default();
        let (tenant, run) = (self.tenant.as_str(), self.run);
        let body = json!({
            "tenant": tenant,
            "run": run,
            "step": step.map(|step| &*step.id),
            "action": action,
            "definition": definition,
        });
        // The same for each attempt, so that the receiver recognises a repeated request.
        let id = format!("run-{tenant}-{run}-{}", at + 1);
        let sent = webhook::send(&self.client, endpoint, &id, body.to_string()).await;
        match sent {
            Ok(response) if !response.status.is_success() => {
                Err(format!("{name} responded with {}", response.status))
            }
            Ok(response) => match response.reported_error() {
                None => Ok(()),
                Some(error) => Err(format!("{name} reports an error: {error}")),
            },
            Err(error) => {
                tracing::warn!(tenant, run, endpoint = %name, %error, "the request of a step failed");
                Err(format!("{name} did not respond; the log of the leader has the reason"))
            }
        }
    }

    /// Evaluates the conditions of a step, in their order.
    async fn check(&self, step: &Step) -> Vec<Answer> {
        let Work::Check { conditions, .. } = &step.work else {
            return vec![];
        };
        let source = prometheus_of(&self.pipeline, &self.tenant);
        let at_ms = unix_ms();
        let answers = conditions.iter().map(|condition| async move {
            let Some(source) = source else {
                return Answer::Unknown;
            };
            match prometheus::query(&self.client, source, &condition.query, at_ms).await {
                Ok(samples) if samples.is_empty() => Answer::NoResult,
                // A share of no requests says nothing about the service.
                Ok(samples) if samples.iter().all(|sample| sample.value.is_nan()) => {
                    Answer::Unknown
                }
                Ok(_) => Answer::Result,
                Err(error) => {
                    let (tenant, run) = (&self.tenant, self.run);
                    tracing::warn!(%tenant, run, %error, "a condition has no answer");
                    if error.invalid_query().is_some() { Answer::Invalid } else { Answer::Unknown }
                }
            }
        });
        join_all(answers).await
    }
}

/// The Prometheus that evaluates the conditions of a tenant's runs.
pub(crate) fn prometheus_of<'p>(
    pipeline: &'p Pipeline,
    tenant: &TenantName,
) -> Option<&'p Endpoint> {
    let own = pipeline.settings.endpoints.iter().filter(|it| it.is_for(tenant.as_str()));
    // The permission to start the run was for the default one.
    own.filter(|it| it.kind == Kind::Prometheus).min_by_key(|it| it.name != DEFAULT_ENDPOINT)
}

/// What a rejected change waits for; `None` if waiting does not help. The text stays the same while it waits.
fn waits_for(rejection: &Rejection) -> Option<Box<str>> {
    let what = match rejection.feature()? {
        ConfigRejection::ApprovalNeeded { environment, .. } => {
            format!("its change waits for approvals for the environment {environment}")
        }
        ConfigRejection::Frozen { window, .. } => {
            format!(
                "its change waits for the end of the freeze window {window}; to go on now, write \
                 the same values with `meridian config set --break-glass`"
            )
        }
        _ => return None,
    };
    Some(what.into())
}

/// Whether a transition contains a change of configuration, which can be rejected for reasons of its own.
fn changes_configuration(transition: &Transition) -> bool {
    matches!(
        transition,
        Transition::Propose { .. } | Transition::Apply { .. } | Transition::Revert { .. }
    )
}

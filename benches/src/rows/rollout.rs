//! The delay until instances have the values of a rollout, and until they are back after an abort. Measured on Meridian only.
//!
//! [`PROGRAMS`] instances follow one document, each through one of three members. A step selects all of them. The time begins when
//! the request is sent. In the last round the leader is killed immediately before the abort.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use meridian_client::config::{Live, api};
use meridian_client::rollout::api::{RolloutPlan, RolloutStep, StartRolloutRequest};
use meridian_client::{Client, Options};
use serde::Deserialize;

use super::configuration::{commit, create_tenants, initial_edits, maximum};
use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

/// The number of instances.
const PROGRAMS: usize = 1_000;
/// The number of measured rollouts, after two for warm-up.
const ROUNDS: u32 = 10;

#[derive(Deserialize)]
struct Limits {
    max: u32,
}

/// A client that knows all members.
fn client(cluster: &Cluster, options: Options) -> Result<Client, BenchError> {
    let urls = (0..cluster.size()).map(|member| cluster.url(member));
    let options =
        Options { tenant: Some("shop".into()), timeout: Duration::from_secs(60), ..options };
    Ok(Client::lazy(urls.collect::<Result<Vec<_>, _>>()?, options)?)
}

/// The client of an instance.
fn program(cluster: &Cluster) -> Result<Client, BenchError> {
    let options = Options {
        connections: 1,
        watch_streams: 1,
        // The probes of a thousand clients would distort the measurement.
        probe_interval: None,
        ..Options::default()
    };
    client(cluster, options)
}

/// The time from a request until the last program has this value.
async fn propagation(
    programs: &[Live<Limits>],
    max: u32,
    request: impl Future<Output = meridian_client::Result<()>>,
) -> Result<Duration, BenchError> {
    let mut waiting = tokio::task::JoinSet::new();
    for program in programs {
        let program = program.clone();
        waiting.spawn(async move {
            while program.get().max != max {
                program.changed().await;
            }
            Instant::now()
        });
    }
    let begun = Instant::now();
    request.await?;
    let reached = tokio::time::timeout(Duration::from_secs(60), waiting.join_all()).await;
    let late = |_| BenchError::new("an instance did not get its value within a minute");
    Ok(reached.map_err(late)?.into_iter().max().unwrap_or(begun) - begun)
}

async fn propose(client: &Client, change: &str, max: u32) -> Result<(), BenchError> {
    let edit = Some(maximum(max));
    let request = api::ProposeChangeRequest {
        change: Some(api::ChangeSet {
            id: change.into(),
            edits: vec![api::ConfigEdit { edit }],
            ..api::ChangeSet::default()
        }),
    };
    client.change_propose(request).await?;
    Ok(())
}

/// A rollout whose first step selects all instances.
fn to_everyone(change: &str) -> StartRolloutRequest {
    let everyone = RolloutStep { percent: 100.0, gate: "resume".into(), ..RolloutStep::default() };
    StartRolloutRequest {
        change: change.into(),
        plan: Some(RolloutPlan { steps: vec![everyone], ..RolloutPlan::default() }),
        ..StartRolloutRequest::default()
    }
}

/// Rollouts to all instances, each of which is aborted.
pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let mut cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    create_tenants(cluster.connect_anonymously(leader).await?).await?;
    // Its probes are needed: without them, a client does not repeat an abort that was lost with the leader.
    let operator = client(&cluster, Options::default())?;
    commit(&operator, initial_edits(1, 1)).await?;
    let mut programs: Vec<Live<Limits>> = vec![];
    for n in 0..PROGRAMS {
        let program = program(&cluster)?;
        let program = program.config("app-0").instance(format!("web-{n}"));
        programs.push(program.document("limits").live().await?);
    }
    let (mut step_us, mut abort_us) = (load::histogram(), load::histogram());
    let mut without_leader = Duration::ZERO;
    for round in 0..ROUNDS + 3 {
        let (change, max) = (format!("round-{round}"), round + 2);
        propose(&operator, &change, max).await?;
        let start = operator.rollout_start(to_everyone(&change));
        let started = propagation(&programs, max, start).await?;
        let is_last = round == ROUNDS + 2;
        if is_last {
            let leader = cluster.leader().await?;
            cluster.kill(leader)?;
        }
        let aborted = propagation(&programs, 1, operator.rollout_abort(&change)).await?;
        if is_last {
            without_leader = aborted;
        } else if round >= 2 {
            step_us.saturating_record(started.as_micros() as u64);
            abort_us.saturating_record(aborted.as_micros() as u64);
        }
    }
    let ms = |histogram: &Histogram<u64>, quantile| {
        histogram.value_at_quantile(quantile) as f64 / 1000.0
    };
    Ok(vec![
        ("step p50 ms", ms(&step_us, 0.5)),
        ("step max ms", ms(&step_us, 1.0)),
        ("abort p50 ms", ms(&abort_us, 0.5)),
        ("abort max ms", ms(&abort_us, 1.0)),
        ("abort ms without leader", without_leader.as_secs_f64() * 1000.0),
    ])
}

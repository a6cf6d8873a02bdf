//! Agents that follow a document, each with its own connection. Measured on Meridian only.
//!
//! ```text
//!   voters --> learners --> processes with streams (client.rs)
//!                 '-- memory, processor time
//! ```
//!
//! - `streams`: memory and processor time per stream, and the time until all have a change. `--learners` and `--streams` set the size.
//! - `streams-lost`: the same, then one learner is killed, and its streams connect to the others.
//! - [`programs`] has the rows without learners, which also run on etcd.
//!
//! `docs/scale.md` calculates larger deployments from these figures; `benches/examples/scale.rs` contains them.

mod client;
mod holder;
mod learner;
pub mod programs;
mod protocol;

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use meridian_client::Client;
use meridian_client::config::api;

use self::client::{mark, now_us};
use self::holder::Holders;
use self::learner::Learner;
use self::protocol::{APPLICATION, DOCUMENT, ENVIRONMENT};
use super::configuration::{client as client_of, commit};
use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

/// The number of measured changes, after two for warm-up.
const CHANGES: usize = 10;
/// Pause before memory and idle time are measured.
const SETTLE: Duration = Duration::from_secs(3);

/// Runs the process that holds streams, if the arguments ask for it.
pub async fn hold_if_asked() -> Option<Result<(), BenchError>> {
    let mut words = std::env::args().skip(1);
    if words.next()? != client::COMMAND {
        return None;
    }
    let words: Vec<String> = words.collect();
    Some(load::on_one_thread(|| client::run(words)).await)
}

/// A document of about 400 bytes.
fn content(time_us: u64) -> String {
    let fields: Vec<String> = (0..20).map(|n| format!(r#""field-{n}":{n}"#)).collect();
    format!(r#"{{"at":"{}",{}}}"#, mark(time_us), fields.join(","))
}

fn initial_edits() -> Vec<api::Edit> {
    vec![
        api::Edit::SetApplication(api::SetApplication {
            name: APPLICATION.into(),
            state: Some(api::ApplicationState::default()),
            base: None,
        }),
        api::Edit::SetEnvironment(api::SetEnvironment {
            name: ENVIRONMENT.into(),
            state: Some(api::EnvironmentState::default()),
            base: None,
        }),
        api::Edit::SetContent(api::SetContent {
            layer: layer(),
            body: content(0).into(),
            format: "json".into(),
            ..api::SetContent::default()
        }),
    ]
}

fn layer() -> Option<api::ConfigLayer> {
    let (application, document) = (APPLICATION.into(), DOCUMENT.into());
    Some(api::ConfigLayer { application, document, ..api::ConfigLayer::default() })
}

/// Writes a time into the document.
async fn change(writer: &Client, time_us: u64) -> Result<(), BenchError> {
    let value = format!("\"{}\"", mark(time_us));
    let edit = api::SetPath { layer: layer(), path: "/at".into(), value };
    commit(writer, vec![api::Edit::SetPath(edit)]).await.map(drop)
}

fn total(
    learners: &[Learner],
    of: fn(&Learner) -> Result<u64, BenchError>,
) -> Result<f64, BenchError> {
    let each: Vec<u64> = learners.iter().map(of).collect::<Result<_, _>>()?;
    Ok(each.iter().sum::<u64>() as f64)
}

/// Measures streams, and their loss if `loses_learner`.
pub async fn run(
    product: Product,
    arguments: &Arguments,
    loses_learner: bool,
) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster =
        Cluster::start_with(product, arguments, &[("--max-learners", "16".into())]).await?;
    let writer = client_of(cluster.url(cluster.leader().await?)?, "default")?;
    commit(&writer, initial_edits()).await?;
    // The streams of a lost learner need another one.
    let count = arguments.learners.max(if loses_learner { 2 } else { 1 });
    let mut learners = Learner::start_all(&cluster, count, arguments).await?;
    let addresses: Vec<String> = learners.iter().map(Learner::address).collect();
    let streams = arguments.streams as f64;
    tokio::time::sleep(SETTLE).await;

    let rss = total(&learners, Learner::rss_bytes)?;
    let cpu = total(&learners, Learner::cpu_us)?;
    let begun = Instant::now();
    let mut holders =
        Holders::start(&arguments.protocol, &addresses, cluster.access(), arguments.streams)?;
    let failed = holders.wait_open().await?;
    let open_seconds = begun.elapsed().as_secs_f64();
    let open_cpu = total(&learners, Learner::cpu_us)? - cpu;
    tokio::time::sleep(SETTLE).await;
    let rss_open = total(&learners, Learner::rss_bytes)?;

    // Long enough for several pings of each stream.
    let (begun, cpu) = (Instant::now(), total(&learners, Learner::cpu_us)?);
    tokio::time::sleep(Duration::from_secs(arguments.seconds.max(6))).await;
    let idle_cpu = (total(&learners, Learner::cpu_us)? - cpu) / begun.elapsed().as_secs_f64();

    let changes = Changes::measure(&cluster, &writer, &learners, &mut holders).await?;
    let rss_changed = total(&learners, Learner::rss_bytes)?;
    let deliveries = streams * CHANGES as f64;
    let mut figures = vec![
        ("KB per stream", (rss_open - rss) / streams / 1e3),
        ("KB per stream after changes", (rss_changed - rss) / streams / 1e3),
        ("CPU us per delivered change", changes.cpu_us / deliveries),
        ("CPU us per stream to open", open_cpu / streams),
        ("CPU us per idle stream and second", idle_cpu / streams),
        ("voters' CPU us per change", changes.voters_cpu_us / CHANGES as f64),
        ("open s", open_seconds),
        ("failed attempts", failed as f64),
        ("p50 ms", changes.latency_ms.value_at_quantile(0.5) as f64),
        ("max ms", changes.latency_ms.max() as f64),
        ("max ms", changes.latency_ms.max() as f64),
    ];
    if loses_learner {
        figures.extend(lose_learner(&mut learners, &mut holders, failed, streams).await?);
    }
    Ok(figures)
}

/// What ten changes cost.
struct Changes {
    latency_ms: Histogram<u64>,
    /// Processor time of the learners and of the voters, in microseconds.
    cpu_us: f64,
    voters_cpu_us: f64,
}

impl Changes {
    async fn measure(
        cluster: &Cluster,
        writer: &Client,
        learners: &[Learner],
        holders: &mut Holders,
    ) -> Result<Self, BenchError> {
        let voters = cluster.cpu_clock();
        let mut all = Self { latency_ms: load::histogram(), cpu_us: 0.0, voters_cpu_us: 0.0 };
        for round in 0..CHANGES + 2 {
            let (before, voters_before) = (total(learners, Learner::cpu_us)?, voters()?);
            let time = now_us();
            change(writer, time).await?;
            let arrived = holders.wait_change(time).await?;
            if round >= 2 {
                all.cpu_us += total(learners, Learner::cpu_us)? - before;
                all.voters_cpu_us += (voters()? - voters_before) as f64;
                all.latency_ms.saturating_record(arrived);
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(all)
    }
}

/// Kills a learner, and waits until its streams are open on the others. `failed` is the number of failed attempts until now.
async fn lose_learner(
    learners: &mut Vec<Learner>,
    holders: &mut Holders,
    failed: u64,
    streams: f64,
) -> Result<Figures, BenchError> {
    let moved = streams / learners.len() as f64;
    let lost = learners.remove(0);
    let cpu = total(learners, Learner::cpu_us)?;
    let begun = Instant::now();
    drop(lost);
    let attempts = holders.wait_open().await?.saturating_sub(failed);
    let needed = total(learners, Learner::cpu_us)? - cpu;
    Ok(vec![
        ("s until all are open again", begun.elapsed().as_secs_f64()),
        ("attempts per lost stream", attempts as f64 / moved),
        ("CPU us per lost stream", needed / moved),
    ])
}

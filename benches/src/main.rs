//! Compares Meridian with etcd: the same load from the same client, alternating between the two, in several runs.
//!
//! ```text
//! cargo build --profile dist && cargo run --profile dist -p meridian-benches -- --meridian target/dist/meridian --runs 5
//! ```
//!
//! Every row starts new clusters of three members on the loopback interface, on the same disk, with durable writes on
//! both sides and in alternating order. It prints the median of each side, the ratio, and etcd's version. The load
//! generator shares the machine with the servers, so each throughput is shown with the servers' own CPU time per
//! operation. The clusters that are compared have the configuration of production (`cluster/production.rs`).

#![allow(clippy::print_stdout, reason = "a program that prints its measurements")]

mod access;
mod cluster;
mod error;
mod figures;
mod floor;
mod frames;
mod http_load;
mod load;
mod loss;
mod process;
mod report;
mod rows;
mod wire;

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::cluster::Product;
use crate::report::{Report, Side};

/// Runs the same load on Meridian and etcd and prints both results and their ratio.
#[derive(Parser, Clone, Debug)]
#[command(name = "compare", version)]
pub struct Arguments {
    /// Names of the rows to run (see `--list`); all by default.
    #[arg(long, value_delimiter = ',')]
    rows: Vec<String>,
    /// Print the names of the rows and exit.
    #[arg(long)]
    list: bool,
    /// Number of runs of each row on each side.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// Duration of the measured load in each run of a throughput row, in seconds, after two seconds of warm-up.
    #[arg(long, default_value_t = 8)]
    seconds: u64,
    /// Directory for the data directories; must be on a real disk.
    #[arg(long, default_value = "target/compare")]
    dir: PathBuf,
    /// Path of the Meridian binary.
    #[arg(long, default_value = "target/release/meridian")]
    meridian: PathBuf,
    /// Path of the etcd binary.
    #[arg(long, default_value = "etcd")]
    etcd: PathBuf,
    /// Compare with this earlier Meridian binary instead of etcd, and fail if a figure has lost a fifth.
    #[arg(long, conflicts_with_all = ["etcd", "only"])]
    earlier: Option<PathBuf>,
    /// Compare a row of puts with its floor instead of etcd: a server that only has TLS, gRPC and the flushes of three logs.
    #[arg(long, conflicts_with_all = ["etcd", "only", "earlier", "plain"])]
    floor: bool,
    /// Compare clusters without TLS, authentication, audit, encryption and backups.
    #[arg(long)]
    plain: bool,
    /// Directory in which the members of an instrumented binary write their profile when a run ends.
    #[arg(long)]
    profiles: Option<PathBuf>,
    /// Also write the table to this file.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Run only one side: `meridian` or `etcd`.
    #[arg(long)]
    only: Option<Product>,
    /// Quota of the store in the row `steady-state`, in MB.
    #[arg(long, default_value_t = 64)]
    quota_mb: u64,
    /// Number of streams in the rows `streams` and `streams-lost`.
    #[arg(long, default_value_t = 15_000)]
    streams: usize,
    /// Number of learners that serve them; `streams-lost` starts at least two.
    #[arg(long, default_value_t = 1)]
    learners: usize,
    /// Protocol of these streams: `grpc` as agents, or `events` as other programs.
    #[arg(long, default_value = "grpc", value_parser = ["grpc", "events"])]
    protocol: String,
}

impl Arguments {
    fn seconds(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    if let Some(ended) = rows::streams::hold_if_asked().await.or(floor::serve_if_asked().await) {
        return match ended {
            Ok(()) => std::process::ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("stopped: {error}");
                std::process::ExitCode::FAILURE
            }
        };
    }
    let arguments = Arguments::parse();
    if arguments.list {
        for row in rows::ALL {
            println!("{:<18} {}", row.name, row.description);
        }
        return std::process::ExitCode::SUCCESS;
    }
    // When the run is dropped, its members are killed, so an interrupted comparison leaves no processes behind.
    let outcome = tokio::select! {
        outcome = run(&arguments) => outcome,
        () = interrupted() => Err(error::BenchError::new("interrupted")),
    };
    match outcome {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            println!("stopped: {error}");
            std::process::ExitCode::FAILURE
        }
    }
}

async fn interrupted() {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut terminate), Ok(mut interrupt)) =
        (signal(SignalKind::terminate()), signal(SignalKind::interrupt()))
    else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

async fn run(arguments: &Arguments) -> Result<(), error::BenchError> {
    let is_unknown = |name: &&String| rows::ALL.iter().all(|row| row.name != **name);
    if let Some(name) = arguments.rows.iter().find(is_unknown) {
        return Err(error::BenchError::new(format!("there is no row {name}; see --list")));
    }
    let is_chosen = |row: &&rows::Row| {
        arguments.rows.is_empty() || arguments.rows.iter().any(|name| name == row.name)
    };
    if arguments.floor {
        rows::ALL.iter().filter(is_chosen).try_for_each(|row| rows::floor_load(row).map(drop))?;
    }

    // Some rows have thousands of connections. Members and other children inherit the limit.
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })
        .map_err(std::io::Error::from)?;
    std::fs::create_dir_all(&arguments.dir)?;
    let other = match arguments.only {
        Some(Product::Meridian) => None,
        _ if arguments.floor => Some("the floor".into()),
        _ => Some(cluster::version(arguments.earlier.as_ref().unwrap_or(&arguments.etcd))?),
    };
    let (mut report, mut losses) = (Report::new(other, !arguments.floor), vec![]);
    for row in rows::ALL.iter().filter(is_chosen) {
        measure(row, arguments, &mut report).await?;
        if arguments.earlier.is_some() && !report.losses(row).is_empty() {
            println!("{} seems to be worse, and runs again", row.name);
            measure(row, arguments, &mut report).await?;
            losses.extend(report.losses(row));
        }
        println!("{}", report.table_of(row));
    }
    let table = report.table();
    println!("\n{table}");
    if let Some(out) = &arguments.out {
        std::fs::write(out, table)?;
    }
    if !losses.is_empty() {
        let losses = losses.join("\n");
        return Err(error::BenchError::new(format!("worse than the earlier version:\n{losses}")));
    }
    Ok(())
}

/// Adds the runs of a row on both sides.
async fn measure(
    row: &'static rows::Row,
    arguments: &Arguments,
    report: &mut Report,
) -> Result<(), error::BenchError> {
    let other = match arguments.earlier.clone() {
        Some(meridian) => {
            (Side::Other, Product::Meridian, Arguments { meridian, ..arguments.clone() })
        }
        None => (Side::Other, Product::Etcd, arguments.clone()),
    };
    let mut sides = vec![(Side::Meridian, Product::Meridian, arguments.clone()), other];
    sides.retain(|(_, product, _)| arguments.only.is_none_or(|only| only == *product));
    for run in 0..arguments.runs {
        for (side, product, arguments) in &sides {
            let figures = match side {
                Side::Other if arguments.floor => rows::run_on_floor(row, arguments).await?,
                _ => rows::run(row, *product, arguments).await?,
            };
            report.add(row, *side, figures);
        }
        println!("{} run {}/{}: {}", row.name, run + 1, arguments.runs, report.latest(row));
        // The order alternates, so that changes in the speed of the machine affect both sides equally.
        sides.reverse();
    }
    Ok(())
}

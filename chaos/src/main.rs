//! The program `chaos`: runs scenarios with real processes and the test bed, and builds the simulator.
//!
//!     chaos/run
//!     cargo run --release -p chaos -- --seed 7 --minutes 2

#![allow(clippy::print_stdout, reason = "a program that prints its result")]

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use chaos::bed::command::NetworkCommand;
use chaos::bed::sandbox;
use chaos::cluster::{ClusterError, Product};
use chaos::load::Load;
use chaos::run::Verdict;
use chaos::scenario::{Plan, Scenario};
use chaos::simulate::Task;
use clap::{Parser, Subcommand, ValueEnum};

/// Starts a cluster of real processes, injects random faults from a seed while clients use it, and checks what the
/// clients observed.
#[derive(Parser)]
#[command(
    name = "chaos",
    version,
    args_conflicts_with_subcommands = true,
    args_override_self = true
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// Determines the faults and the operations of the clients.
    #[arg(long, default_value_t = 7)]
    seed: u64,
    /// For how long faults are injected, in minutes; fractions are allowed.
    #[arg(long, default_value_t = 2.0)]
    minutes: f64,
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    members: usize,
    /// Number of clients that write and read.
    #[arg(long, default_value_t = 8)]
    clients: usize,
    /// The program under test; by default the release build of this repository.
    #[arg(long)]
    program: Option<PathBuf>,
    /// The product under test, which determines the flags: `meridian`, or `etcd` as the control.
    #[arg(long, default_value = "meridian")]
    product: Product,
    /// The faults: a scenario from `--list`, or `all` for one after the other.
    #[arg(long, default_value = "mixed")]
    scenario: String,
    /// List the scenarios and exit.
    #[arg(long)]
    list: bool,
    /// Disks report flushes that they did not do: proves that runs with power losses detect lost writes
    #[arg(long)]
    lying_disks: bool,
    /// Keep the data directories and logs of the members in this directory.
    #[arg(long)]
    keep: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Simulator(Task),
    /// The test bed: regions whose links delay, limit and lose packets. Needs root.
    #[command(subcommand)]
    Network(NetworkCommand),
    /// Writes to a member at a fixed rate.
    Load(Load),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match &arguments.command {
        Some(Command::Simulator(task)) => Ok(chaos::simulate::build_and_run(task)),
        Some(Command::Network(command)) => chaos::bed::command::run(command).map_err(Into::into),
        Some(Command::Load(load)) => write_load(load),
        None => Ok(test_processes(arguments)),
    };
    result.unwrap_or_else(|error| {
        eprintln!("chaos: {error}");
        ExitCode::FAILURE
    })
}

#[tokio::main(flavor = "current_thread")]
async fn write_load(load: &Load) -> Result<ExitCode, ClusterError> {
    load.run().await.map(|()| ExitCode::SUCCESS)
}

#[tokio::main]
async fn test_processes(arguments: Arguments) -> ExitCode {
    if arguments.list {
        for scenario in Scenario::value_variants() {
            println!("{:<18} {}", scenario.name(), scenario.description());
        }
        return ExitCode::SUCCESS;
    }
    let scenarios = match arguments.scenario.as_str() {
        "all" => Scenario::value_variants().to_vec(),
        name => match Scenario::from_str(name, true) {
            Ok(scenario) => vec![scenario],
            Err(_) => {
                println!("unknown scenario {name:?}; --list shows all scenarios");
                return ExitCode::from(2);
            }
        },
    };
    let program = arguments.program.unwrap_or_else(|| match arguments.product {
        Product::Meridian => PathBuf::from("target/release/meridian"),
        Product::Etcd => PathBuf::from("etcd"),
    });
    // Some scenarios start members in another directory, where a relative path would be wrong. A name without a
    // directory is searched in PATH.
    let program = match program.components().count() {
        0 | 1 => program,
        _ => std::path::absolute(&program).unwrap_or(program),
    };
    let mut code = ExitCode::SUCCESS;
    let mut verdicts = vec![];
    for scenario in scenarios {
        let plan = Plan {
            seed: arguments.seed,
            duration: Duration::from_secs_f64(arguments.minutes.clamp(0.01, 1440.0) * 60.0),
            members: arguments.members.clamp(1, 7),
            clients: arguments.clients.clamp(1, 64),
            product: arguments.product,
            program: program.clone(),
            scenario,
            lying_disks: arguments.lying_disks,
            keep: arguments.keep.as_ref().map(|keep| keep.join(scenario.name())),
        };
        let needs_bed = scenario.needs_bed() && scenario.unsupported_reason(plan.product).is_none();
        let verdict = if needs_bed && !sandbox::is_inside() {
            run_in_sandbox(scenario)
        } else {
            run_plan(&plan).await
        };
        if !verdict.as_ref().is_ok_and(|verdict| *verdict != "FAILED") {
            code = ExitCode::FAILURE;
        }
        verdicts.push((scenario, verdict.unwrap_or("could not run")));
    }
    if verdicts.len() > 1 {
        println!();
        for (scenario, verdict) in verdicts {
            println!("{:<18} {verdict}", scenario.name());
        }
    }
    code
}

/// Runs one scenario with the same options in a process of its own, which prints the report.
fn run_in_sandbox(scenario: Scenario) -> Result<&'static str, ()> {
    let only = OsString::from(format!("--scenario={}", scenario.name()));
    match sandbox::run_self(std::env::args_os().skip(1).chain([only])) {
        Ok(status) => Ok(if status.success() { "passed" } else { "FAILED" }),
        Err(error) => {
            println!("{} could not run: {error}", scenario.name());
            Err(())
        }
    }
}

/// Runs a plan and prints the report.
async fn run_plan(plan: &Plan) -> Result<&'static str, ()> {
    println!(
        "{}: seed {}, {:?}, {} members",
        plan.scenario.name(),
        plan.seed,
        plan.duration,
        plan.members
    );
    if let Some(reason) = plan.scenario.unsupported_reason(plan.product) {
        println!("not run: {reason}");
        return Ok("not run");
    }
    match chaos::run::run(plan, |line| println!("{line}")).await {
        Ok(report) => {
            println!("{report}");
            Ok(match report.verdict {
                Verdict::Passed => "passed",
                Verdict::Failed | Verdict::Invalid => "FAILED",
            })
        }
        Err(error) => {
            println!("could not run: {error}");
            Err(())
        }
    }
}

//! `meridian dev`: starts a member or a local cluster for development.
//!
//! ```text
//!   --nodes 1    one member in this process
//!   --nodes 3    three processes `meridian server` with their own ports and directories;
//!                this process writes their logs to files and stops them when it exits
//!   --global     three voters and a learner, each in a region; this process delays their traffic
//!
//!   meridian dev kill|start|cut|heal --control--> cluster --> member, network
//! ```
//!
//! The members run the same code as in production; only their settings are chosen here. They exit with
//! their parent process, even if it is killed.

/// Like `println!`, but the cluster continues if nobody reads its output.
macro_rules! say {
    ($($arguments:tt)*) => {{
        let _ = std::io::Write::write_fmt(&mut std::io::stdout(), format_args!("{}\n", format_args!($($arguments)*)));
    }};
}

mod arguments;
mod cluster;
mod control;
mod directory;
mod member;
mod network;
mod ports;
mod show;

use std::convert::Infallible;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::ArgMatches;
use futures::future::pending;
use meridian_member::settings::etcd::arguments::normalize_server;
use meridian_server::run::{self, Failure};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;
use tokio::time::timeout;

use self::arguments::Arguments;
pub use self::arguments::command;
use self::cluster::Cluster;
use self::control::Listener;
use self::directory::Directory;
pub use self::member::end_with_parent;
use self::ports::PlannedMember;
use self::show::Banner;

/// Time limit for the start of all members.
const READY_WITHIN: Duration = Duration::from_mins(1);

/// Where the demo runs.
pub struct Demo {
    /// The client URLs of the voters, the leader first.
    pub endpoints: Vec<String>,
    /// The name of the distant region, and the client URL of its member.
    pub distant: Option<(&'static str, String)>,
    /// Whether the data comes from a snapshot, so that the demo must not add any.
    pub is_restored: bool,
}

/// Creates the data of the demo, calls the function, and keeps the programs of the demo running.
pub type RunDemo = fn(&Demo, &dyn Fn());

/// Runs until interrupted, or sends a request to a `dev` that runs.
pub fn run(matches: &ArgMatches, run_demo: RunDemo) -> ExitCode {
    let port = matches.get_one::<u16>("port").copied();
    let outcome = match arguments::request(matches) {
        Some(request) => {
            control::send(&request, port).map(|done| say!("{done}")).map_err(Failure::Start)
        }
        None => start(&Arguments::of(matches), port.unwrap_or(ports::DEFAULT_PORT), run_demo),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("meridian dev: {failure}");
            failure.exit_code()
        }
    }
}

fn start(arguments: &Arguments, port: u16, run_demo: RunDemo) -> Result<(), Failure> {
    let directory = Directory::open(arguments.data_dir.clone())?;
    let plan = if arguments.is_global {
        ports::plan_regions(port, directory.path())
    } else {
        ports::plan(arguments.nodes, port, directory.path())
    };
    directory.prepare(&plan, arguments.snapshot.as_deref())?;
    if let [member] = plan.as_slice() {
        return run_single(member, arguments, run_demo);
    }

    ports::check_free(&plan)?;
    let failed = |error: std::io::Error| Failure::Start(error.to_string());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed)?.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut cluster = Cluster::new(&plan, &arguments.server_flags);
        let outcome = tokio::select! {
            failed = supervise(&mut cluster, arguments, port, run_demo) => failed.map(|never| match never {}),
            _ = interrupt.recv() => Ok(()),
            _ = terminate.recv() => Ok(()),
        };
        say!("stopping");
        cluster.stop().await;
        outcome
    })
}

/// Runs one member in this process.
fn run_single(
    member: &PlannedMember,
    arguments: &Arguments,
    run_demo: RunDemo,
) -> Result<(), Failure> {
    // Without additional flags, only warnings are logged, so that the suggested commands stay visible.
    // The demo makes a break-glass change on purpose, which must not look like a failed start.
    let level =
        if arguments.has_demo { "warn,meridian_node::changes::service=error" } else { "warn" };
    let quiet = arguments.server_flags.is_empty().then(|| format!("--log-level={level}"));
    let words = ["server".to_owned()]
        .into_iter()
        .chain(quiet)
        .chain(member.flags(std::slice::from_ref(member)))
        .chain(arguments.server_flags.clone());
    let matches = run::command()
        .try_get_matches_from(normalize_server(words.map(Into::into)))
        .map_err(|error| Failure::Settings(error.to_string()))?;
    let loaded = run::settings(&matches)?;

    let demo = Demo { endpoints: vec![member.client_url()], distant: None, is_restored: false };
    let (member, has_console, steps) =
        (member.clone(), loaded.settings.console.enabled, steps(arguments));
    let print_banner = move || {
        let members = vec![(&member, std::process::id())];
        Banner { members, leader: None, has_console, steps }.print();
    };
    run::until_stopped(loaded, crate::features(Arc::default()), |_| {
        if arguments.has_demo {
            start_demo(demo, run_demo, print_banner);
        } else {
            print_banner();
        }
    })
}

/// Starts the members as processes, and then serves the requests of the user.
async fn supervise(
    cluster: &mut Cluster<'_>,
    arguments: &Arguments,
    port: u16,
    run_demo: RunDemo,
) -> Result<Infallible, Failure> {
    let listener = Listener::bind(port).inspect_err(|error| {
        eprintln!("meridian dev: `kill`, `start`, `cut` and `heal` will not work: {error}");
    });
    say!("starting the members");
    timeout(READY_WITHIN, cluster.start_all()).await.map_err(|_| {
        Failure::Start(format!(
            "the members were not ready within {} s; their logs are next to their data directories",
            READY_WITHIN.as_secs()
        ))
    })??;

    if arguments.has_demo {
        let demo = plan_demo(cluster, arguments).await;
        let ready = Arc::new(Notify::new());
        let notify = Arc::clone(&ready);
        start_demo(demo, run_demo, move || notify.notify_one());
        ready.notified().await;
    }
    let leader = cluster.leader().await.map(|leader| leader.name.as_str());
    let has_console = !arguments.server_flags.iter().any(|flag| flag == "--console=false");
    Banner { members: cluster.processes(), leader, has_console, steps: steps(arguments) }.print();

    loop {
        let next_request = async {
            match &listener {
                Ok(listener) => listener.next().await,
                Err(_) => pending().await,
            }
        };
        tokio::select! {
            (name, status) = cluster.next_exit() => {
                say!("{name} exited ({status}); `meridian dev start {name}` starts it again");
            }
            (request, caller) = next_request => {
                let answer = cluster.serve(request).await;
                if let Ok(done) = &answer {
                    say!("{done}");
                }
                caller.answer(&answer).await;
            }
        }
    }
}

async fn plan_demo(cluster: &Cluster<'_>, arguments: &Arguments) -> Demo {
    let members = cluster.processes().into_iter().map(|(member, _)| member);
    let (mut voters, learners): (Vec<_>, Vec<_>) = members.partition(|member| member.is_voter());
    let leader = cluster.leader().await;
    voters.sort_by_key(|voter| Some(*voter) != leader);
    Demo {
        endpoints: voters.into_iter().map(PlannedMember::client_url).collect(),
        distant: learners.first().and_then(|it| Some((it.region?.name, it.client_url()))),
        is_restored: arguments.snapshot.is_some(),
    }
}

/// Runs the demo in a thread of its own, because the calling thread must go on to handle signals.
fn start_demo(demo: Demo, run_demo: RunDemo, ready: impl Fn() + Send + 'static) {
    if !demo.is_restored {
        say!("creating the company of the demo");
    }
    std::thread::spawn(move || run_demo(&demo, &ready));
}

/// The commands that the banner suggests.
fn steps(arguments: &Arguments) -> &'static str {
    match arguments {
        Arguments { snapshot: Some(_), .. } => show::SNAPSHOT_STEPS,
        Arguments { is_global: true, .. } => show::GLOBAL_STEPS,
        Arguments { has_demo: true, .. } => show::DEMO_STEPS,
        Arguments { .. } => show::FIRST_STEPS,
    }
}

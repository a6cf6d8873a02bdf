//! `meridian`: the server, a local development cluster, and the command line, in one binary.

mod agent_log;
mod archive;
mod audit_parts;
mod drill;
mod new_cluster;
mod partial;
mod recover;
#[cfg(test)]
mod reference;
mod snapshot;
mod source_settings;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgMatches, Command};
use meridian_cli::failure::Failure;
use meridian_cli::out::Out;
use meridian_cli::snapshot::Offline;
use meridian_member::settings::etcd::arguments;
use meridian_member::version;
use meridian_node::dev;
use meridian_server::run;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The version with the commit from which the program was built.
const VERSION: &str = env!("MERIDIAN_VERSION");

fn main() -> ExitCode {
    meridian_cli::run_if_watchdog();
    // Free memory is returned after one second instead of four. The longer delay costs a busy member 10 MB.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    // One crypto provider for the whole process. The call fails only if it is installed already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    meridian_cli::start_if_reporter();
    version::set_build(version::Build {
        commit: env!("MERIDIAN_COMMIT"),
        is_optimized: env!("MERIDIAN_OPT_LEVEL") != "0",
    });
    let arguments = arguments::normalize(std::env::args_os());
    let matches = match parse(&arguments) {
        Ok(matches) => matches,
        Err(error) => {
            let error = meridian_cli::complete_error(error, command(), &arguments);
            return meridian_cli::report_usage(&error, &arguments);
        }
    };
    #[cfg(target_os = "linux")]
    if matches!(matches.subcommand_name(), Some("server" | "dev")) {
        // Some systems give huge pages to all programs. A small member would need twice the memory. Old kernels cannot disable them.
        let _ = rustix::thread::disable_transparent_huge_pages(true);
    }
    if matches.subcommand_name() == Some("agent") {
        agent_log::start();
    }
    match matches.subcommand() {
        Some(("server", matches)) => {
            dev::end_with_parent(matches);
            run::server(matches, meridian_node::features(Arc::default()))
        }
        Some(("dev", matches)) => dev::run(matches, run_demo),
        _ => meridian_cli::run(&matches, command, run_offline),
    }
}

/// Parses the arguments. A member runs for months, so it does not build the commands of clients: they would leave several MB of
/// memory behind.
fn parse(arguments: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let runs_member = arguments.get(1).is_some_and(|verb| verb == "server" || verb == "dev");
    // The complete command line ignores empty variables.
    let has_empty_variable = std::env::vars_os()
        .any(|(name, value)| value.is_empty() && name.as_encoded_bytes().starts_with(b"MERIDIAN_"));
    // Help and errors need all commands.
    if runs_member
        && !has_empty_variable
        && let Ok(matches) = member_commands().try_get_matches_from(arguments)
    {
        return Ok(matches);
    }
    command().try_get_matches_from(arguments)
}

fn run_demo(demo: &dev::Demo, ready: &dyn Fn()) {
    let distant = demo.distant.as_ref().map(|(region, endpoint)| (*region, endpoint.as_str()));
    if let Err(failure) = meridian_cli::demo::run(&demo.endpoints, distant, demo.is_restored, ready)
    {
        eprintln!("meridian dev: the demo is incomplete: {}", failure.message());
        ready();
    }
}

/// Runs a command that reads files and archives with the storage engine.
fn run_offline(command: Offline<'_>, out: &mut Out) -> Result<(), Failure> {
    match command {
        Offline::Status(file) => snapshot::status(file, out),
        Offline::Restore(args) => snapshot::restore(args, out),
        Offline::Recover(recovery, silent) => recover::run(recovery, silent, out),
        Offline::Drill(args) => {
            give_way();
            drill::run(args, out)
        }
        Offline::BackupKey(path) => archive::keygen(path, out),
        Offline::Tenant(args, read) => {
            give_way();
            archive::read_tenant(args, read)
        }
    }
}

/// Lowers the priority of this process: members on the same machine serve requests meanwhile.
fn give_way() {
    const LOWEST: i32 = 19;
    // Without it, the command only disturbs them more.
    let _ = rustix::process::nice(LOWEST);
}

/// The complete command line; [`meridian_cli`] adds the client commands.
fn command() -> Command {
    meridian_cli::augment(member_commands())
}

/// The commands that run members.
fn member_commands() -> Command {
    Command::new("meridian")
        .version(VERSION)
        .about("A replicated store for configuration, secrets and feature flags that speaks etcd's API")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(run::command().version(VERSION))
        .subcommand(dev::command())
}

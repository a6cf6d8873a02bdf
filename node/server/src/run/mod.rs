//! `meridian server`: start and shutdown of a member.
//!
//! ```text
//!   settings -> log -> sockets bound -> data directory -> identity        (sockets, unused, join, identity)
//!            -> WAL, history, machine                                     (boot, recovery)
//!            -> raft -> pipeline -> background -> services -> ports       (member)
//!   shutdown in reverse: transfer of leadership, ports, background, raft, storage
//! ```
//!
//! Exit codes of `meridian server`:
//!
//! | code | meaning |
//! |---|---|
//! | 0 | stopped by a signal |
//! | 1 | any other failure at the start or later |
//! | 2 | invalid settings or flags, or the cluster does not admit a member with them |
//! | 3 | the data directory is in use, damaged, of another cluster or of a newer format |
//! | 4 | a port is in use, or an address is not available |
//! | 5 | this member can never return: it was removed, its id was used with another disk, or its cluster was replaced or is a second one |
//! | 6 | a disk error in the log or the version store; the next start runs recovery |

pub mod administrator;
pub mod boot;
pub mod identity;
mod inherited;
pub mod join;
pub mod member;
pub mod own_files;
mod own_record;
pub mod recovery;
pub mod replaced;
mod second_cluster;
pub mod sockets;
mod systemd;
mod unused;
mod waiting_room;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command};
use meridian_member::directory::{DirectoryError, keyring_file};
use meridian_member::settings::sources::{self, Loaded};
use meridian_member::settings::{self, Settings, SettingsError};
use meridian_member::telemetry;
use meridian_storage::fault::Fault;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::feature::Features;
use crate::run::member::{Member, OnFault};

/// The log line of a member that serves clients. The text is etcd's, because scripts wait for it.
pub const READY_LINE: &str = "ready to serve client requests";

/// A hidden flag: the process ends with the `meridian dev` that has started it.
pub const END_WITH_PARENT: &str = "end-with-parent";

/// After a member has stopped, its threads that still wait for a file system get this time to end.
const THREADS_TIMEOUT: Duration = Duration::from_secs(2);
/// Threads for blocking work end after this time without any. The allocator keeps free memory for each of them, and periodic tasks use
/// them in turn, so with tokio's ten seconds they would stay long after a load.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_millis(250);

/// Why the process ends without a request to stop.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// Invalid settings or flags.
    #[error("{0}")]
    Settings(String),
    /// The data directory cannot be used.
    #[error("{0}")]
    Directory(String),
    /// A port is in use, or an address is not available.
    #[error("{0}")]
    Address(String),
    /// The cluster permanently rejects this member.
    #[error("{0}")]
    Expelled(String),
    /// A disk error or damaged data.
    #[error("{0}")]
    Fault(#[from] Fault),
    /// Any other failure.
    #[error("{0}")]
    Start(String),
}

impl Failure {
    /// The exit code of the process.
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.code())
    }

    /// The number of the exit code; see the table in the module header.
    pub fn code(&self) -> u8 {
        match self {
            Self::Start(_) => 1,
            Self::Settings(_) => 2,
            Self::Directory(_)
            | Self::Fault(Fault::Directory { .. } | Fault::NewerFormat { .. }) => 3,
            Self::Address(_) => 4,
            Self::Expelled(_) => 5,
            Self::Fault(_) => 6,
        }
    }
}

impl From<SettingsError> for Failure {
    fn from(error: SettingsError) -> Self {
        Self::Settings(error.to_string())
    }
}

impl From<DirectoryError> for Failure {
    fn from(error: DirectoryError) -> Self {
        Self::Directory(error.to_string())
    }
}

/// The subcommand `meridian server`.
pub fn command() -> Command {
    let parent = Arg::new(END_WITH_PARENT).long(END_WITH_PARENT);
    settings::command().arg(parent.action(ArgAction::SetTrue).hide(true))
}

/// Runs `meridian server` until the process is stopped.
pub fn server(matches: &ArgMatches, features: Features) -> ExitCode {
    let outcome = match settings(matches) {
        Ok(loaded) => {
            systemd::report_start();
            until_stopped(loaded, features, |_| systemd::report_ready())
        }
        Err(failure) => {
            eprintln!("meridian server: {failure}");
            Err(failure)
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.exit_code(),
    }
}

/// Loads the settings from file, variables and flags.
pub fn settings(matches: &ArgMatches) -> Result<Loaded, Failure> {
    // Settings are UTF-8, so other variables are ignored.
    let environment = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    Ok(sources::load(matches, environment)?)
}

/// Runs one member until a signal or a failure ends it. A failure is also logged. `ready` is called when the member
/// serves clients.
pub fn until_stopped(
    loaded: Loaded,
    features: Features,
    ready: impl FnOnce(&Member),
) -> Result<(), Failure> {
    let Loaded { settings, notes } = loaded;
    // On two cores, a single worker would need up to a fifth less processor time. But a long
    // computation would then delay all other requests and the heartbeats.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("meridian")
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .build()
        .map_err(|error| Failure::Start(format!("cannot start the async runtime: {error}")))?;
    run_to_end(runtime, async {
        let started = settings
            .outbound
            .install()
            .and_then(|()| telemetry::start(&settings).map_err(|error| error.to_string()));
        let _telemetry = started.map_err(|error| {
            eprintln!("meridian: {error}");
            Failure::Settings(error)
        })?;
        for note in notes {
            tracing::info!("{note}");
        }
        let outcome = serve(settings, features, ready).await;
        if let Err(failure) = &outcome {
            tracing::error!(%failure, "the member stops because of a failure");
        }
        outcome
    })
}

/// Runs a member to its end. A runtime that is dropped would wait for all threads, but one of them can wait for ever for a folder of
/// backups that does not answer.
fn run_to_end<T>(runtime: Runtime, member: impl Future<Output = T>) -> T {
    let outcome = runtime.block_on(member);
    runtime.shutdown_timeout(THREADS_TIMEOUT);
    outcome
}

async fn serve(
    settings: Settings,
    features: Features,
    ready: impl FnOnce(&Member),
) -> Result<(), Failure> {
    let signals = |error: std::io::Error| Failure::Start(format!("cannot handle signals: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signals)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(signals)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(signals)?;
    raise_file_limit();
    if settings.encrypts_files() || keyring_file(&settings.data_dir()).exists() {
        forbid_core_dumps();
    }

    let starting = Member::start(settings, features, Arc::new(end_the_process));
    let member = tokio::select! {
        member = starting => member?,
        _ = interrupt.recv() => return Ok(()),
        _ = terminate.recv() => return Ok(()),
    };
    let mut ready = Some(ready);
    let outcome = loop {
        tokio::select! {
            () = member.ready(), if ready.is_some() => {
                tracing::info!(clients = ?member.client_urls(), "{READY_LINE}");
                if let Some(ready) = ready.take() {
                    ready(&member);
                }
            }
            failure = member.wait_for_failure() => break Err(failure),
            _ = hangup.recv() => member.reload_certificates(),
            _ = interrupt.recv() => break Ok(()),
            _ = terminate.recv() => break Ok(()),
        }
    };
    tracing::info!("stopping");
    tokio::select! {
        () = member.stop() => {}
        // A second signal ends the process immediately.
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    outcome
}

/// Called by the storage threads after a disk error: from then on nothing may be acknowledged.
fn end_the_process(fault: Fault) {
    let failure = Failure::Fault(fault);
    tracing::error!(%failure, "disk error: the process stops, and the next start runs recovery");
    std::process::exit(i32::from(failure.code()));
}

/// Raises the limit of open files to the hard limit, because each connection needs a file descriptor.
fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if cfg!(target_os = "macos") {
        // Its hard limit is infinite, but it rejects a soft one above `OPEN_MAX`.
        limit.current = Some(limit.maximum.unwrap_or(u64::MAX).min(10_240));
    }
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// Prevents core dumps: they would contain the keys and the data that they encrypt.
fn forbid_core_dumps() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    // Linux gives core dumps to programs that collect them in spite of the limit 0, but not with the limit 1, which is also less
    // than the size of any file with a core dump.
    let mut limit = getrlimit(Resource::Core);
    limit.maximum = Some(limit.maximum.map_or(1, |bytes| bytes.min(1)));
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Core, limit) {
        tracing::warn!(%error, "cannot prevent core dumps, which would contain keys");
    }
}

/// Converts a closure to the fault hook of [`Member::start`].
pub fn on_fault(hook: impl Fn(Fault) + Send + Sync + 'static) -> OnFault {
    Arc::new(hook)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_thread_that_waits_for_ever_does_not_keep_the_process() {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let (answer, silent) = mpsc::sync_channel::<()>(1);
        let (waits, is_waiting) = mpsc::sync_channel(1);
        let outcome = run_to_end(runtime, async {
            tokio::task::spawn_blocking(move || {
                waits.send(()).unwrap();
                silent.recv()
            });
            is_waiting.recv().unwrap();
            7
        });
        assert_eq!(outcome, 7);
        drop(answer);
    }
}

//! `meridian run`: runs a command with environment variables from documents and secrets.
//!
//! ```text
//! sources -> environment -> exec                 the command replaces this process
//!   overrides --'       '-> supervised child     as process 1, or with --restart-on-change
//! ```

mod environment;
mod follow;
mod holder;
mod overrides;
mod problems;
mod restart;
mod sources;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
pub(crate) use follow::{DocumentValue, Follower, any_changed, is_left_behind, open_all};
pub use holder::start_if_reporter;
use meridian_client::{Client, Kind};
use tokio::time::Instant;

use self::environment::{Environment, NamingOptions};
use self::holder::Holder;
use self::overrides::OverrideOptions;
use self::restart::Restarter;
use self::sources::{Source, Sources};
use crate::child::Supervisor;
use crate::config::{DocumentPath, Target};
use crate::connection::near::NearOptions;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;

#[derive(Debug, Args)]
pub(super) struct Run {
    /// Applications with all their documents and secrets, or single documents
    #[arg(required = true, value_name = "APPLICATION[/DOCUMENT]")]
    sources: Vec<Source>,
    /// Leave out a document or a secret; can be repeated
    #[arg(long, value_name = "APPLICATION/NAME")]
    exclude: Vec<DocumentPath>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    naming: NamingOptions,
    #[command(flatten)]
    overrides: OverrideOptions,
    /// Do not pass other environment variables to the command
    #[arg(long)]
    pristine: bool,
    /// Restart the command when its variables change
    #[arg(long)]
    restart_on_change: bool,
    /// Upper limit of a random delay before a restart, so that not all instances restart together
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = humantime::parse_duration)]
    splay: Duration,
    /// Time for the processes of the command to exit, before they are killed
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    grace: Duration,
    /// Directory for the last documents, to start from if no member is reachable
    #[arg(long, value_name = "DIR", env = "MERIDIAN_CACHE")]
    cache: Option<PathBuf>,
    /// Name of this instance for rotations and, with --restart-on-change, in `meridian instances list`; default: the name of the host
    #[arg(long, value_name = "NAME", env = "MERIDIAN_INSTANCE")]
    instance: Option<String>,
    #[command(flatten)]
    pub(super) near: NearOptions,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Variables for an SDK in the command
    #[arg(skip)]
    pub(super) connection: Vec<(&'static str, OsString)>,
}

/// A document with a value `path` usually does not mean the directories of programs.
fn note_replaced_path(variables: &BTreeMap<String, String>) {
    let (Some(new), Some(old)) = (variables.get("PATH"), std::env::var_os("PATH")) else { return };
    if !std::env::split_paths(new).any(|kept| std::env::split_paths(&old).any(|own| own == kept)) {
        eprintln!(
            "meridian: a document replaces the variable PATH, so that programs may not be found; --prefix or --keep-case gives it \
             another name"
        );
    }
}

impl Run {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        client: &Client,
    ) -> Result<ExitCode, Failure> {
        let target = self.target.with_variables();
        let follower = Follower {
            client,
            // A command that is not restarted would be drift after each change.
            instance: if self.restart_on_change { self.instance.as_deref() } else { Some("") },
            cache: self.cache.as_ref(),
            // A command that is not restarted would keep the variables of an aborted rollout.
            takes_part: self.restart_on_change,
            problems: &Arc::default(),
        };
        let overrides = self.overrides.read()?;
        let sources = Sources::open(&follower, &target, &self.sources, &self.exclude).await;
        let mut sources = sources.map_err(|failure| advise_environment(failure, &target))?;
        let environment = self.first_environment(&mut sources, &overrides).await?;
        environment.print_notes(&Environment::default());
        note_replaced_path(&environment.variables);

        let mut command = self.build_command(&environment)?;
        let holder = Holder::new(self.instance.as_deref(), target.to_api()?, &environment.held);
        if !self.restart_on_change && !needs_init(&command) {
            if let Some(holder) = holder {
                holder.start_reporter(global);
            }
            // `exec` returns only if it fails.
            let error = command.exec();
            return Err(Failure::start(command.get_program(), &error));
        }

        let mut supervisor = Supervisor::new(self.grace)?;
        supervisor.start(command)?;
        let (ended, sources) = if self.restart_on_change {
            let mut restarter =
                Restarter { run: self, overrides: &overrides, sources, environment };
            (restarter.supervise(&mut supervisor).await, Some(restarter.sources))
        } else {
            drop(sources);
            let code = match holder {
                Some(it) => it.report_until(client, supervisor.wait()).await,
                None => supervisor.wait().await,
            };
            (Ok(code), None)
        };
        let stopped = supervisor.stop(self.grace).await;

        let has_failed = !matches!(ended, Ok(0)) && !supervisor.is_ending();
        if let Some(sources) = sources.filter(|_| has_failed) {
            sources.report_exit();
        }
        send_last_reports(client).await;
        stopped.and(ended).map(ExitCode::from)
    }

    /// The variables for the first start, which must also work during an outage.
    async fn first_environment(
        &self,
        sources: &mut Sources<'_>,
        overrides: &BTreeMap<String, String>,
    ) -> Result<Environment, Failure> {
        // This process may end soon, so the cache must be written before. That takes time, and the
        // command must get the values after it.
        sources.kept().await;
        sources.forget_changes();
        let read = sources.read(|sources| self.environment(sources, overrides)).await;
        sources.kept().await;

        let environment = match read {
            Ok(environment) => environment,
            Err(failure) if sources.is_stale() || is_outage(&failure) => {
                self.environment(sources, overrides)
            }
            Err(failure) => return Err(failure),
        };
        environment.map_err(Failure::general)
    }

    fn environment(
        &self,
        sources: &Sources<'_>,
        overrides: &BTreeMap<String, String>,
    ) -> Result<Environment, String> {
        let mut environment = Environment::of(sources, &self.naming, overrides)?;
        if !self.pristine {
            environment.note_replaced(overrides);
            environment.add_target(sources.target);
        }
        Ok(environment)
    }

    fn build_command(&self, environment: &Environment) -> Result<std::process::Command, Failure> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Err(Failure::usage("specify a command after --"));
        };
        let mut command = std::process::Command::new(program);
        command.args(arguments).envs(self.connection.iter().cloned());
        if self.pristine {
            command.env_clear();
        }
        command.envs(&environment.variables);
        Ok(command)
    }
}

/// The token of an application is for one environment, so a grant is the wrong advice without one.
fn advise_environment(failure: Failure, target: &Target) -> Failure {
    if failure.kind() == Some(&Kind::Denied) && target.env.is_empty() {
        return failure.first_hint("if the token is for an environment, name it with --env");
    }
    failure
}

/// Whether no member can serve now. Live values start from the cache after the same errors.
pub(crate) fn is_outage(failure: &Failure) -> bool {
    matches!(
        failure.kind(),
        Some(Kind::Unavailable | Kind::TimedOut | Kind::Busy | Kind::Lost | Kind::Internal)
    )
}

/// Whether this process must stay process 1. The kernel drops the signals that process 1 does not
/// handle, and gives it all orphans. Only an init system expects that, and insists on it.
fn needs_init(command: &std::process::Command) -> bool {
    let program = Path::new(command.get_program());
    std::process::id() == 1 && !["init", "systemd", "tini"].iter().any(|it| program.ends_with(it))
}

/// A random part of a time, so that many instances do not restart or reload together.
pub(crate) fn random_delay(max: Duration) -> Duration {
    max.mul_f64(rand::random())
}

/// Waits until a time; for ever if there is none.
pub(crate) async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Reports the configuration that this process uses, before it ends. Errors are ignored: without further reports, members remove
/// the instance.
pub(crate) async fn send_last_reports(client: &Client) {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let _ = tokio::time::timeout(TIMEOUT, client.send_reports()).await;
}

//! `meridian run`: runs a command with environment variables from documents.
//!
//! ```text
//! documents -> variables -> exec                               the command replaces this process
//!                       '-> child, restarted after a change    --restart-on-change
//! ```
//!
//! A document that cannot be followed or converted any more does not stop a running command: it keeps its variables.

mod follow;
mod problems;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures::future::try_join_all;
use meridian_client::Client;
use meridian_client::config::Live;
use meridian_client::config::live::Usage;
use meridian_domain::config::format::Format;
use meridian_domain::config::format::variables::{self, Case, Naming, Separator};
use tokio::process::Child;
use tokio::time::Instant;

pub(crate) use follow::{CLUSTER_RESTORED, DocumentValue, Follower, any_changed};

use super::child;
use super::config::{DocumentPath, Target};
use super::failure::Failure;
use super::near::NearOptions;

/// The longest variable that Linux passes to a program, in bytes (`MAX_ARG_STRLEN`).
const VARIABLE_BYTES_MAX: usize = 128 << 10;

#[derive(Debug, Args)]
pub(super) struct Run {
    /// The documents, as APPLICATION/DOCUMENT
    #[arg(required = true, value_name = "APPLICATION/DOCUMENT")]
    documents: Vec<DocumentPath>,
    #[command(flatten)]
    target: Target,
    /// Prefix of all variable names
    #[arg(long, value_name = "NAME")]
    prefix: Option<String>,
    /// Do not convert names to capitals, for example for http_proxy or TF_VAR_region
    #[arg(long)]
    keep_case: bool,
    /// The text between the levels of a name: _ or __ (for .NET)
    #[arg(long, value_name = "TEXT", default_value = "_")]
    separator: Separator,
    /// Do not pass other environment variables to the command
    #[arg(long)]
    pristine: bool,
    /// Restart the command when its variables change
    #[arg(long)]
    restart_on_change: bool,
    /// Upper limit of a random delay before a restart, so that not all instances restart together
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = humantime::parse_duration)]
    splay: Duration,
    /// Time for the command to exit at a restart, before it is killed
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    grace: Duration,
    /// Directory for the last documents, to start from if no member is reachable
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Name of this instance in `meridian instances list`, with --restart-on-change; default: the name of the host
    #[arg(long, value_name = "NAME", env = "MERIDIAN_INSTANCE")]
    instance: Option<String>,
    #[command(flatten)]
    pub(super) near: NearOptions,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The variables of the command, and the number of each document's value that they come from.
struct Variables {
    all: BTreeMap<String, String>,
    numbers: Vec<u64>,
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
    pub(super) async fn run(&self, client: &Client) -> Result<ExitCode, Failure> {
        let follower = Follower {
            client,
            // Nobody could report that a command that replaces this process has ended, or uses old values.
            instance: if self.restart_on_change { self.instance.as_deref() } else { Some("") },
            cache: self.cache.as_ref(),
            // A command that is not restarted would keep the variables of an aborted rollout.
            takes_part: self.restart_on_change,
            problems: &Arc::default(),
        };
        let each = self.documents.iter();
        let each = each.map(|path| follower.follow(path, &self.target, Format::Env));
        // Together, so that without a member the start does not take longer for several documents.
        let lives = try_join_all(each).await?;
        let variables = self.variables(&lives).map_err(Failure::general)?;
        note_replaced_path(&variables.all);
        if !self.restart_on_change {
            // `exec` ends this process, so the cache must be written before.
            for live in &lives {
                live.kept().await;
            }
            // `exec` returns only if it fails.
            let mut command = self.build_command(&variables)?;
            let error = command.exec();
            return Err(Failure::start(command.get_program(), &error));
        }
        let ended = self.supervise(&lives, variables).await;
        drop(lives);
        send_last_reports(client).await;
        ended
    }

    fn variables(&self, lives: &[Live<DocumentValue>]) -> Result<Variables, String> {
        let case = if self.keep_case { Case::Unchanged } else { Case::Upper };
        let naming = Naming { case, separator: self.separator };
        let (mut all, mut numbers) = (BTreeMap::new(), vec![]);
        for live in lives {
            let found = live.get();
            numbers.push(found.number());
            all.extend(variables::from_document(&found.value, self.prefix.as_deref(), naming)?);
        }
        Ok(Variables { all, numbers })
    }

    fn build_command(&self, variables: &Variables) -> Result<std::process::Command, Failure> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Err(Failure::usage("specify a command after --"));
        };
        let mut command = std::process::Command::new(program);
        command.args(arguments);
        if self.pristine {
            command.env_clear();
        }
        command.envs(&variables.all);
        Ok(command)
    }

    async fn supervise(
        &self,
        lives: &[Live<DocumentValue>],
        mut variables: Variables,
    ) -> Result<ExitCode, Failure> {
        let mut signals = child::forwarded_signals()?;
        let mut running = child::start(self.build_command(&variables)?.into())?;
        report_applied(lives, &variables.numbers);
        let mut restart_at = None;
        loop {
            tokio::select! {
                ended = running.wait() => {
                    let ended = ended
                        .map_err(|error| Failure::io("cannot wait for the command", &error))?;
                    return Ok(ExitCode::from(child::exit_code(ended)));
                }
                Some(signal) = signals.recv() => child::send(&running, signal),
                () = any_changed(lives) => match self.changed_variables(lives) {
                    Ok(changed) if changed.all == variables.all => {
                        restart_at = None;
                        report_applied(lives, &changed.numbers);
                    }
                    Ok(_) => {
                        restart_at.get_or_insert_with(|| self.schedule_restart());
                    }
                    Err(reason) => {
                        restart_at = None;
                        keep_old_variables(lives, &reason);
                    }
                },
                () = sleep_until(restart_at) => {
                    restart_at = None;
                    // They may have changed again during the delay.
                    if let Ok(changed) = self.changed_variables(lives) {
                        child::terminate(&mut running, self.grace).await?;
                        running = self.start_again(lives, &mut variables, changed)?;
                    }
                }
            }
        }
    }

    /// Starts the command with other variables. If that is impossible, for example because they are too long together, it continues
    /// with the old ones.
    fn start_again(
        &self,
        lives: &[Live<DocumentValue>],
        variables: &mut Variables,
        changed: Variables,
    ) -> Result<Child, Failure> {
        match child::start(self.build_command(&changed)?.into()) {
            Ok(running) => {
                *variables = changed;
                report_applied(lives, &variables.numbers);
                Ok(running)
            }
            Err(failure) => {
                keep_old_variables(lives, failure.message());
                child::start(self.build_command(variables)?.into())
            }
        }
    }

    /// The variables for a restart. Fails if the command could not be started with them, so that the running one continues.
    fn changed_variables(&self, lives: &[Live<DocumentValue>]) -> Result<Variables, String> {
        let variables = self.variables(lives)?;
        // With the equals sign and the terminating zero.
        let is_too_long =
            |(name, value): &(&String, &String)| name.len() + value.len() + 2 > VARIABLE_BYTES_MAX;
        match variables.all.iter().find(is_too_long) {
            Some((name, _)) => Err(format!(
                "{name} is too long: Linux allows 128 KiB for each variable; `meridian agent` writes longer values to files"
            )),
            None => Ok(variables),
        }
    }

    /// When to restart the command after a change.
    fn schedule_restart(&self) -> Instant {
        let delay = random_delay(self.splay);
        if delay.is_zero() {
            eprintln!("meridian: the configuration changed; restarting the command");
        } else {
            eprintln!("meridian: the configuration changed; restarting the command in {delay:.1?}");
        }
        Instant::now() + delay
    }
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

fn keep_old_variables(lives: &[Live<DocumentValue>], reason: &str) {
    eprintln!("meridian: the command keeps its old variables: {reason}");
    for live in lives {
        live.report(Usage::Failed, "");
    }
}

fn report_applied(lives: &[Live<DocumentValue>], numbers: &[u64]) {
    for (live, number) in lives.iter().zip(numbers) {
        live.report_value(*number, Usage::Applied, "");
    }
}

/// Reports the configuration that this process uses, before it ends. Errors are ignored: without further reports, members remove
/// the instance.
pub(crate) async fn send_last_reports(client: &Client) {
    const TIMEOUT: Duration = Duration::from_secs(1);
    let _ = tokio::time::timeout(TIMEOUT, client.send_reports()).await;
}

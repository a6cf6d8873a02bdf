//! Restarts a command when its variables change.
//!
//! Values that cannot be followed or converted do not stop it: it keeps its variables.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::environment::Environment;
use super::sources::Sources;
use super::{Run, random_delay, sleep_until};
use crate::child::Supervisor;
use crate::failure::Failure;

/// How long a stopped command waits for its variables. Only separate streams or new documents need
/// a member for them.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after the sources could not be read.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Restarter<'r> {
    pub(super) run: &'r Run,
    pub(super) overrides: &'r BTreeMap<String, String>,
    pub(super) sources: Sources<'r>,
    /// That of the running command.
    pub(super) environment: Environment,
}

impl Restarter<'_> {
    /// Returns the exit code of the command when it has ended for good.
    pub(super) async fn supervise(&mut self, supervisor: &mut Supervisor) -> Result<u8, Failure> {
        self.sources.report_applied(&self.environment);
        loop {
            let changed = tokio::select! {
                code = supervisor.wait() => return Ok(code),
                changed = self.next_environment() => changed,
            };
            if !supervisor.is_ending() {
                supervisor.stop(self.run.grace).await?;
            }
            if supervisor.is_ending() {
                return Ok(supervisor.wait().await);
            }

            // Stopping takes seconds, in which a bad change may have been reverted.
            let read = tokio::time::timeout(READ_TIMEOUT, self.read()).await;
            let changed = read.ok().and_then(Result::ok).unwrap_or(changed);
            changed.print_notes(&self.environment);
            // The start can fail because all variables together are too long.
            match supervisor.start(self.run.build_command(&changed)?) {
                Ok(()) => {
                    self.sources.report_applied(&changed);
                    self.environment = changed;
                }
                Err(failure) => {
                    self.keep_old_variables(failure.message());
                    supervisor.start(self.run.build_command(&self.environment)?)?;
                }
            }
        }
    }

    /// Waits until the variables differ from those of the command, and the random delay is over.
    async fn next_environment(&mut self) -> Environment {
        let (mut restart_at, mut retry_at, mut last_problem) = (None, None, None);
        loop {
            tokio::select! {
                () = self.sources.changed() => {}
                () = sleep_until(restart_at.or(retry_at)) => {}
            }
            let read = self.read().await;
            retry_at = read.is_err().then(|| Instant::now() + RETRY_INTERVAL);

            let (planned, printed) = (restart_at.take(), last_problem.take());
            match read {
                Ok(same) if same.variables == self.environment.variables => {
                    self.sources.report_applied(&same);
                }
                Ok(changed) if planned.is_some_and(|at| at <= Instant::now()) => return changed,
                Ok(_) => restart_at = Some(planned.unwrap_or_else(|| self.schedule_restart())),
                Err(reason) => {
                    if printed.as_ref() == Some(&reason) {
                        self.sources.report_failed();
                    } else {
                        self.keep_old_variables(&reason);
                    }
                    last_problem = Some(reason);
                }
            }
        }
    }

    /// The variables of this moment. Cancel-safe.
    async fn read(&mut self) -> Result<Environment, String> {
        let (run, overrides) = (self.run, self.overrides);
        let read = self.sources.read(|sources| match sources.left_behind() {
            Some(name) => Err(format!("{name} cannot be read")),
            None => run.environment(sources, overrides),
        });
        read.await.map_err(|failure| failure.message().to_owned())?
    }

    fn schedule_restart(&self) -> Instant {
        let delay = random_delay(self.run.splay);
        if delay.is_zero() {
            eprintln!("meridian: the configuration changed; restarting the command");
        } else {
            eprintln!("meridian: the configuration changed; restarting the command in {delay:.1?}");
        }
        Instant::now() + delay
    }

    fn keep_old_variables(&self, reason: &str) {
        eprintln!("meridian: the command keeps its old variables: {reason}");
        self.sources.report_failed();
    }
}

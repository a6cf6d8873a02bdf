//! `meridian lock`: a distributed lock, held until interrupted or while a command runs.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use meridian_client::{Client, Lease, Lock as AcquiredLock, LockBuilder};
use serde_json::json;

use super::child;
use super::failure::Failure;
use super::out::Out;

/// After SIGTERM, the time for the processes that outlive the command.
const GRACE: Duration = Duration::from_secs(10);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub(super) struct Lock {
    /// Name of the lock
    name: OsString,
    /// Seconds until the lock of a holder that does not respond is released
    #[arg(long, default_value_t = 60, value_parser = crate::terminal::time::parse_seconds)]
    ttl: u64,
    /// Fail instead of waiting if the lock is held
    #[arg(long)]
    no_wait: bool,
    /// The command to run while the lock is held
    #[arg(last = true)]
    command: Vec<OsString>,
}

impl Lock {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let lease = client.grant(Duration::from_secs(self.ttl)).await?;
        let lock = client.lock(self.name.as_encoded_bytes()).lease(lease.clone());
        let outcome = self.acquire_and_hold(lock, out).await;
        leave_queue(&lease).await;
        outcome
    }

    async fn acquire_and_hold(
        &self,
        lock: LockBuilder,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let held = if self.no_wait {
            let free = lock.try_acquire().await?;
            free.ok_or_else(|| Failure::general("the lock is held by another client"))?
        } else {
            tokio::select! {
                held = lock.acquire() => held?,
                () = interrupted() => return Ok(ExitCode::from(130)),
            }
        };
        let code = match self.command.split_first() {
            Some((program, arguments)) => self.hold_while_running(&held, program, arguments).await,
            None => hold(&held, out).await,
        };
        held.unlock().await?;
        code
    }

    async fn hold_while_running(
        &self,
        held: &AcquiredLock,
        program: &OsString,
        arguments: &[OsString],
    ) -> Result<ExitCode, Failure> {
        let key = String::from_utf8_lossy(held.key()).into_owned();
        let mut command = std::process::Command::new(program);
        command
            .args(arguments)
            .env("MERIDIAN_LOCK_KEY", key)
            .env("MERIDIAN_LOCK_TOKEN", held.token().to_string());

        let mut supervisor = child::Supervisor::new(GRACE)?;
        supervisor.start(command)?;
        tokio::select! {
            code = wait_for_end(&mut supervisor) => code,
            lost = held.lost() => {
                supervisor.stop(Duration::ZERO).await?;
                Err(Failure::from(lost).hint("the command was killed because the lock was lost"))
            }
        }
    }
}

/// After a signal, a shell ends before its programs, which still need the lock.
async fn wait_for_end(supervisor: &mut child::Supervisor) -> Result<ExitCode, Failure> {
    const FIRST_CODE_OF_SIGNALS: u8 = 129;

    let code = supervisor.wait().await;
    if supervisor.is_ending() || code >= FIRST_CODE_OF_SIGNALS {
        supervisor.stop(GRACE).await?;
    }
    Ok(ExitCode::from(code))
}

/// Prints the key of the lock and holds the lock until interrupted.
async fn hold(held: &AcquiredLock, out: &mut Out) -> Result<ExitCode, Failure> {
    let mut object = serde_json::Map::new();
    out.insert_bytes(&mut object, "key", held.key());
    object.insert("token".into(), json!(held.token()));
    let json = object.into();
    out.end_with_reader();
    out.show(&json, |out| Ok(out.bytes(held.key())?))?;
    tokio::select! {
        lost = held.lost() => Err(lost.into()),
        () = interrupted() => Ok(ExitCode::SUCCESS),
    }
}

/// Revokes the lease of a contender. One that is dropped leaves its queue in the background, but the
/// process would end first, and others would wait until the lease expires.
pub(super) async fn leave_queue(lease: &Lease) {
    // If this fails, the lease expires. After Ctrl-C, nobody wants to wait for an outage to end.
    let _ = tokio::time::timeout(LEAVE_TIMEOUT, lease.revoke()).await;
}

/// Waits for SIGINT (Ctrl-C) or SIGTERM.
pub(super) async fn interrupted() {
    use tokio::signal::unix::{SignalKind, signal};
    let terminated = async {
        match signal(SignalKind::terminate()) {
            Ok(mut signal) => drop(signal.recv().await),
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        () = terminated => {}
    }
}

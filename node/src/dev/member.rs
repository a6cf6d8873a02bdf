//! A member of a local cluster, as a child process.

use std::fs::File;
use std::io::{self, Write};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use clap::ArgMatches;
use meridian_runtime::task;
use meridian_server::run::{END_WITH_PARENT, Failure, READY_LINE};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, Command};
use tokio::sync::watch;

use crate::dev::network::{Network, Relay};
use crate::dev::ports::PlannedMember;

/// Time for a member to stop, before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(15);
/// Number of log lines that are shown if a member fails to start.
const LAST_LINES: usize = 5;

/// A running member.
pub struct Member {
    pub plan: PlannedMember,
    child: Child,
    /// See [`end_with_parent`].
    _input: Option<ChildStdin>,
    relay: Option<Relay>,
    ready: watch::Receiver<bool>,
    last: Arc<Mutex<Vec<String>>>,
}

impl Member {
    /// Starts the process with these flags. Its log is appended to a file next to its data directory.
    pub async fn start(
        plan: &PlannedMember,
        flags: &[String],
        network: &Network,
    ) -> Result<Self, Failure> {
        let failed = |error| Failure::Start(format!("{} cannot be started: {error}", plan.name));
        let mut relay = None;
        if let Some(region) = plan.region {
            let bound = network.relay(plan.peer_port(), plan.own_peer_port(), region).await;
            relay = Some(bound.map_err(failed)?);
        }

        let log = File::options().create(true).append(true).open(plan.data.with_extension("log"));
        let log = log.map_err(failed)?;
        // Four members share few processors, and one thread for requests is cheaper to wake.
        let workers = plan.region.map(|_| ("TOKIO_WORKER_THREADS", "1"));
        let mut child = Command::new(std::env::current_exe().map_err(failed)?)
            .envs(workers)
            .arg("server")
            .args(flags)
            .arg(format!("--{END_WITH_PARENT}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(failed)?;

        let (ready_sender, ready) = watch::channel(false);
        let last = Arc::default();
        if let Some(lines) = child.stderr.take() {
            task::spawn(copy(lines, log, ready_sender, Arc::clone(&last)));
        }
        Ok(Self { plan: plan.clone(), _input: child.stdin.take(), child, relay, ready, last })
    }

    /// The process id; `None` after its exit.
    pub fn process(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until the member is ready. The error contains its last log lines.
    pub async fn ready(&mut self) -> Result<(), Failure> {
        // The log ends with the process.
        if self.ready.wait_for(|ready| *ready).await.is_ok() {
            return Ok(());
        }
        let status = self.exit().await;
        let (name, last) = (&self.plan.name, self.last.lock().join("\n  "));
        Err(Failure::Start(format!("{name} exited before it was ready ({status}):\n  {last}")))
    }

    /// Waits until the process has exited.
    pub async fn exit(&mut self) -> ExitStatus {
        self.child.wait().await.unwrap_or_default()
    }

    /// Sends SIGKILL to the process, and waits for its end.
    pub async fn kill(mut self) {
        drop(self.relay.take());
        // The process may have exited already.
        let _ = self.child.kill().await;
    }

    /// Sends SIGTERM to the process.
    pub fn terminate(&self) {
        if let Some(process) = self.process().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            // The process may have exited already.
            let _ = kill_process(process, Signal::TERM);
        }
    }

    /// Waits until the process has exited, and kills it after [`STOP_WITHIN`].
    pub async fn wait(mut self) {
        if tokio::time::timeout(STOP_WITHIN, self.exit()).await.is_err() {
            eprintln!("{} did not stop and was killed", self.plan.name);
            self.kill().await;
        }
    }
}

/// Ends a `meridian server` that `dev` has started when `dev` ends, even by `kill -9`.
///
/// The kernel then closes the pipe of its standard input. A request for a signal at the death of
/// the parent would miss a parent that died while this process was starting.
pub fn end_with_parent(server: &ArgMatches) {
    if server.get_flag(END_WITH_PARENT) {
        std::thread::spawn(|| {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            std::process::exit(1);
        });
    }
}

/// Copies the log to a file, keeps its last lines, and sets `ready` when the member logs that it is ready.
async fn copy(
    stderr: ChildStderr,
    mut file: File,
    ready: watch::Sender<bool>,
    last: Arc<Mutex<Vec<String>>>,
) {
    let mut lines = BufReader::new(stderr).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line.contains(READY_LINE) {
            ready.send_replace(true);
        }
        // An error of writing the log must not stop the member.
        let _ = writeln!(file, "{line}");
        let mut last = last.lock();
        if last.len() == LAST_LINES {
            last.remove(0);
        }
        last.push(line);
    }
}

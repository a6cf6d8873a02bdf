//! A member of a local cluster, as a child process.

use std::fs::File;
use std::io::Write;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use meridian_domain::shell;
use meridian_runtime::task;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;

use crate::dev::ports::PlannedMember;
use crate::run::{self, READY_LINE};

/// Time for a member to stop, before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(15);
/// Number of log lines that are shown if a member fails to start.
const LAST_LINES: usize = 5;

/// A running member.
pub struct Member {
    name: String,
    process: u32,
    arguments: Vec<String>,
    child: Child,
    ready: watch::Receiver<bool>,
    last: std::sync::Arc<parking_lot::Mutex<Vec<String>>>,
    ended: bool,
}

/// A member that exited by itself.
pub struct ExitedMember {
    pub name: String,
    pub status: ExitStatus,
    /// The command that restarts the member.
    pub restart_command: String,
}

impl Member {
    /// Starts the process. Its log is written to a file next to its data directory.
    pub fn start(
        member: &PlannedMember,
        all: &[PlannedMember],
        flags: &[String],
    ) -> Result<Self, run::Failure> {
        let failed = |error: std::io::Error| {
            run::Failure::Start(format!("{} cannot be started: {error}", member.name))
        };
        let program = std::env::current_exe().map_err(failed)?;
        let mut arguments = vec!["server".to_owned()];
        arguments.extend(member.flags(all));
        arguments.extend(flags.iter().cloned());
        let log = File::create(member.data.with_extension("log")).map_err(failed)?;
        let mut child = Command::new(&program)
            .args(&arguments)
            .arg(format!("--{}", run::END_WITH_PARENT))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(failed)?;
        let (ready_sender, ready) = watch::channel(false);
        let last = std::sync::Arc::new(parking_lot::Mutex::new(Vec::new()));
        if let Some(lines) = child.stderr.take() {
            task::spawn(copy(lines, log, ready_sender, std::sync::Arc::clone(&last)));
        }
        let process = child.id().unwrap_or_default();
        let program = program.display().to_string();
        let arguments = std::iter::once(program).chain(arguments).collect();
        Ok(Self { name: member.name.clone(), process, arguments, child, ready, last, ended: false })
    }

    /// The process id.
    pub fn process(&self) -> u32 {
        self.process
    }

    /// Waits until the member is ready. The error contains its last log lines.
    pub async fn ready(&mut self) -> Result<(), run::Failure> {
        let ended = tokio::select! {
            ready = self.ready.wait_for(|ready| *ready) => match ready {
                Ok(_) => return Ok(()),
                Err(_) => self.child.wait().await,
            },
            ended = self.child.wait() => ended,
        };
        self.ended = true;
        let result = ended.map_or_else(|error| error.to_string(), |status| status.to_string());
        let last = self.last.lock().join("\n  ");
        Err(run::Failure::Start(format!(
            "{} exited before it was ready ({result}):\n  {last}",
            self.name
        )))
    }

    /// Sends SIGTERM to the process.
    pub fn terminate(&self) {
        let process = i32::try_from(self.process).ok().and_then(Pid::from_raw);
        if let (Some(process), false) = (process, self.ended) {
            // The process may have exited already.
            let _ = kill_process(process, Signal::TERM);
        }
    }

    /// Waits until the process has exited, and kills it after [`STOP_WITHIN`].
    pub async fn wait(mut self) {
        if tokio::time::timeout(STOP_WITHIN, self.child.wait()).await.is_err() {
            eprintln!("{} did not stop and was killed", self.name);
            let _ = self.child.kill().await;
        }
    }
}

/// Waits until one of the members exits. Returns none if all have exited.
pub async fn first_exit(members: &mut [Member]) -> Option<ExitedMember> {
    let waits: Vec<_> = members
        .iter_mut()
        .filter(|member| !member.ended)
        .map(|member| {
            Box::pin(async move {
                let status = member.child.wait().await;
                member.ended = true;
                let arguments = member.arguments.iter().map(|word| shell::quote(word));
                let again = arguments.collect::<Vec<_>>().join(" ");
                (member.name.clone(), status, again)
            })
        })
        .collect();
    if waits.is_empty() {
        return None;
    }
    let ((name, status, again), _, _) = futures::future::select_all(waits).await;
    Some(ExitedMember { name, status: status.unwrap_or_default(), restart_command: again })
}

/// Copies the log to a file, keeps its last lines, and sets `ready` when the member logs that it is ready.
async fn copy(
    stderr: tokio::process::ChildStderr,
    mut file: File,
    ready: watch::Sender<bool>,
    last: std::sync::Arc<parking_lot::Mutex<Vec<String>>>,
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

//! A child process: signals are forwarded to it, and its exit code is returned.
//!
//! A terminal sends signals such as Ctrl-C to all processes of its foreground group, so they have already reached the
//! child and are not forwarded. Many programs treat a second signal as a request to stop immediately, without saving.

use std::process::ExitStatus;
use std::time::Duration;

use meridian_runtime::task;
use rustix::process::{Pid, Signal, kill_process};
use rustix::termios::tcgetpgrp;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::failure::Failure;

/// Signals that are forwarded to the child.
const FORWARDED: [Signal; 8] = [
    Signal::TERM,
    Signal::INT,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
    Signal::CONT,
];

/// Those that a terminal sends to all processes of its foreground group.
const FROM_TERMINAL: [Signal; 3] = [Signal::INT, Signal::QUIT, Signal::WINCH];

/// Whether this process, and therefore the child, is in the foreground group of a terminal.
fn is_in_foreground() -> bool {
    let group = rustix::process::getpgrp();
    let is_in_front = |foreground: rustix::io::Result<Pid>| {
        foreground.is_ok_and(|foreground| foreground == group)
    };
    is_in_front(tcgetpgrp(std::io::stdin()))
        || is_in_front(tcgetpgrp(std::io::stdout()))
        || is_in_front(tcgetpgrp(std::io::stderr()))
}

/// Receives the signals to forward. If more than 16 signals wait, further ones are dropped; the operating system merges
/// pending signals of the same kind anyway.
pub(super) fn forwarded_signals() -> Result<mpsc::Receiver<Signal>, Failure> {
    let (sender, receiver) = mpsc::channel(16);
    for forwarded in FORWARDED {
        let mut listener = signal(SignalKind::from_raw(forwarded.as_raw()))
            .map_err(|error| Failure::io("cannot listen for signals", &error))?;
        let sender = sender.clone();
        task::spawn(async move {
            while listener.recv().await.is_some() {
                if !(FROM_TERMINAL.contains(&forwarded) && is_in_foreground()) {
                    let _ = sender.try_send(forwarded);
                }
            }
        });
    }
    Ok(receiver)
}

/// Starts the child.
pub(super) fn start(mut command: Command) -> Result<Child, Failure> {
    let program = command.as_std().get_program().to_owned();
    command.kill_on_drop(true).spawn().map_err(|error| Failure::start(&program, &error))
}

/// Sends a signal to the child if it is still running.
pub(super) fn send(child: &Child, signal: Signal) {
    let id = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    if let Some(id) = id {
        // The process may have ended meanwhile.
        let _ = kill_process(id, signal);
    }
}

/// Stops the child with SIGTERM, and after the grace period with SIGKILL.
pub(super) async fn terminate(child: &mut Child, grace: Duration) -> Result<ExitStatus, Failure> {
    send(child, Signal::TERM);
    let ended = match tokio::time::timeout(grace, child.wait()).await {
        Ok(ended) => ended,
        Err(_) => {
            let _ = child.start_kill();
            child.wait().await
        }
    };
    ended.map_err(|error| Failure::io("cannot wait for the command", &error))
}

/// The exit code as in a shell: the child's own, or 128 plus the number of the signal that ended it.
pub(super) fn exit_code(status: ExitStatus) -> u8 {
    use std::os::unix::process::ExitStatusExt as _;
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

//! A command with all processes that it starts, such as npm, its shell and the server.
//!
//! They stay in the process group of `meridian`. So input, Ctrl-C, Ctrl-Z and pipelines work as
//! without it, and a supervisor that kills the group kills them all. To be stopped, they are found
//! by their parents, which also covers those that have left the group. If only `meridian` is
//! killed, a [`watchdog`] kills them.

mod descendants;
mod signals;
mod watchdog;

use std::collections::HashSet;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process};
use tokio::time::Instant;

use self::signals::{Received, Signals};
use self::watchdog::Watchdog;
pub use self::watchdog::run_if_watchdog;
use super::failure::Failure;

/// How often the remaining processes are listed while the command stops.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The time for killed processes to end. Those of another user cannot be killed.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs one command at a time. It reaps all children of this process, as process 1 must.
pub(super) struct Supervisor {
    signals: Signals,
    /// Children that are not part of the command: the watchdog, and those of a script that has ended with `exec meridian`.
    foreign: HashSet<Pid>,
    watchdog: Option<Watchdog>,
    /// The command itself, until it has ended.
    main: Option<Pid>,
    exit_code: u8,
    /// The processes that have received SIGTERM. Many take a second one for an order not to save.
    terminated: HashSet<Pid>,
    /// The time of the last SIGINT or SIGQUIT.
    interrupted_at: Option<Instant>,
    is_ending: bool,
}

impl Supervisor {
    pub(super) fn new() -> Result<Self, Failure> {
        descendants::adopt_orphans();
        Ok(Self {
            signals: Signals::listen()?,
            foreign: descendants::find(&HashSet::new(), &HashSet::new()),
            watchdog: None,
            main: None,
            exit_code: 1,
            terminated: HashSet::new(),
            interrupted_at: None,
            is_ending: false,
        })
    }

    /// Starts a command. The previous one must have been [stopped](Self::stop).
    pub(super) fn start(&mut self, mut command: Command) -> Result<(), Failure> {
        self.start_watchdog();
        let child =
            command.spawn().map_err(|error| Failure::start(command.get_program(), &error))?;
        self.main = Some(Pid::from_child(&child));
        self.terminated.clear();
        self.guard(self.main.into_iter().collect());
        self.signals.listen_for_hangup()
    }

    fn start_watchdog(&mut self) {
        // When process 1 ends, the kernel kills all others.
        if self.watchdog.is_some() || std::process::id() == 1 {
            return;
        }
        match Watchdog::start() {
            Ok(watchdog) => {
                self.foreign.insert(watchdog.id());
                self.watchdog = Some(watchdog);
            }
            Err(error) => eprintln!(
                "meridian: cannot start a watchdog ({error}); if this process is killed, end the command yourself"
            ),
        }
    }

    fn guard(&mut self, processes: HashSet<Pid>) {
        if let Some(watchdog) = &mut self.watchdog {
            watchdog.guard(processes);
        }
    }

    fn dismiss_watchdog(&mut self) {
        if let Some(watchdog) = self.watchdog.take().filter(|it| self.foreign.remove(&it.id())) {
            watchdog.dismiss();
        }
    }

    /// Forwards signals until the command itself has ended. Returns its exit code as a shell does:
    /// 128 plus the number of the signal if one has ended it. Cancel-safe.
    pub(super) async fn wait(&mut self) -> u8 {
        while self.main.is_some() {
            let received = self.signals.next().await;
            self.handle(received);
        }
        self.exit_code
    }

    /// Whether this process was asked to end, so that the command must not be started again.
    pub(super) fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Ends all processes with SIGTERM, and after `grace` with SIGKILL.
    pub(super) async fn stop(&mut self, grace: Duration) -> Result<(), Failure> {
        let began = Instant::now();
        let (mut remaining, mut is_asked) = (HashSet::new(), !self.terminated.is_empty());
        loop {
            self.reap();
            // After Ctrl-C, npm ends before its server, which is already saving its state.
            let is_interrupted = self.interrupted_at.is_some_and(|at| at.elapsed() < grace / 2);
            self.is_ending |= is_interrupted;
            remaining = self.processes(&remaining);
            self.guard(remaining.clone());
            if remaining.is_empty() {
                self.dismiss_watchdog();
                // A process without its first thread is not listed, but can still have sockets.
                if !self.reap() || !self.foreign.is_empty() || began.elapsed() >= grace {
                    return Ok(());
                }
            }

            if began.elapsed() >= grace.saturating_add(KILL_TIMEOUT) {
                let text = format!("{} processes of the command cannot be ended", remaining.len());
                return Err(
                    Failure::general(text).hint("run `meridian` as the same user as the command")
                );
            } else if began.elapsed() >= grace {
                send(&remaining, Signal::KILL);
            } else if !is_interrupted && !std::mem::replace(&mut is_asked, true) {
                // Only once: processes that appear later may do the cleanup.
                self.terminate(&remaining);
            }
            if let Ok(received) = tokio::time::timeout(POLL_INTERVAL, self.signals.next()).await {
                self.handle(received);
            }
        }
    }

    fn handle(&mut self, Received { signal, has_reached_command }: Received) {
        if signal == Signal::INT || signal == Signal::QUIT {
            self.interrupted_at = Some(Instant::now());
        }
        match signal {
            Signal::CHILD => _ = self.reap(),
            _ if has_reached_command => {}
            Signal::TERM => {
                // A repeated signal is meant to arrive again.
                if std::mem::replace(&mut self.is_ending, true) {
                    self.terminated.clear();
                }
                self.terminate(&self.processes(&HashSet::new()));
            }
            Signal::INT => send(&self.processes(&HashSet::new()), signal),
            // Servers take the others for orders, such as a reload, and instruct their workers.
            _ => send(&self.main, signal),
        }
    }

    fn terminate(&mut self, processes: &HashSet<Pid>) {
        // The command comes first, so that it does not take the end of a worker for a crash.
        let all = self.main.iter().chain(processes);
        send(all.filter(|process| self.terminated.insert(**process)), Signal::TERM);
    }

    fn processes(&self, known: &HashSet<Pid>) -> HashSet<Pid> {
        let mut found = descendants::find(known, &self.foreign);
        found.extend(self.main);
        found
    }

    /// Collects the children that have ended, and returns whether others exist.
    fn reap(&mut self) -> bool {
        loop {
            let (process, status) = match rustix::process::wait(WaitOptions::NOHANG) {
                Ok(Some(ended)) => ended,
                other => return other.is_ok(),
            };
            self.foreign.remove(&process);
            if self.main.take_if(|main| *main == process).is_some() {
                let code = status.exit_status().or(status.terminating_signal().map(|it| 128 + it));
                self.exit_code = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1);
                // Another process can get its id.
                self.guard(HashSet::new());
            }
        }
    }
}

impl Drop for Supervisor {
    /// After an error, the command may still run. The watchdog then kills it.
    fn drop(&mut self) {
        if self.main.is_none() {
            self.dismiss_watchdog();
        }
    }
}

fn send<'p>(processes: impl IntoIterator<Item = &'p Pid>, signal: Signal) {
    for process in processes {
        // It may have ended meanwhile.
        let _ = kill_process(*process, signal);
    }
}

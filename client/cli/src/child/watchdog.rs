//! A second process that kills the command if `meridian` is killed.
//!
//! Otherwise a job would go on without its lock, and a server would keep the port of its successor.
//! The supervisor writes the ids of its processes into a pipe, which the kernel closes however the
//! supervisor ends. Linux can also signal a child when its parent dies, but that would miss the
//! programs of a shell. The id of a command is known only once it runs, so a kill in that instant
//! leaves it running.

use std::collections::HashSet;
use std::io::{self, BufRead as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal};

use super::{descendants, send};

/// The name by which the program recognises that it is a watchdog. `pkill meridian` does not match it.
const NAME: &str = "command-watchdog";

/// How often the processes are listed again while they still start others.
const SEARCHES_MAX: usize = 100;

pub(super) struct Watchdog {
    process: Child,
    /// The processes that it knows.
    guarded: HashSet<Pid>,
}

impl Watchdog {
    pub(super) fn start() -> io::Result<Self> {
        let mut command = own_program(NAME)?;
        // In a group of its own, the signals of a terminal do not reach it.
        command.process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { process: command.spawn()?, guarded: HashSet::new() })
    }

    pub(super) fn id(&self) -> Pid {
        Pid::from_child(&self.process)
    }

    /// Replaces the processes that it kills, together with their descendants.
    pub(super) fn guard(&mut self, processes: HashSet<Pid>) {
        if processes != self.guarded
            && let Some(pipe) = &mut self.process.stdin
        {
            let ids: Vec<_> = processes.iter().map(|id| id.as_raw_nonzero().to_string()).collect();
            // If somebody has killed the watchdog, the command runs without one.
            let _ = pipe.write_all(format!("{}\n", ids.join(" ")).as_bytes());
            self.guarded = processes;
        }
    }

    /// Ends the watchdog and no other process. It must not have been reaped.
    pub(super) fn dismiss(mut self) {
        if self.process.kill().is_ok() {
            let _ = self.process.wait();
        }
    }
}

/// A command that starts this program under another name.
pub(crate) fn own_program(name: &str) -> io::Result<Command> {
    // Unlike the path of the program, this link survives an upgrade of the package.
    let link = PathBuf::from("/proc/self/exe");
    let mut command = Command::new(if link.exists() { link } else { std::env::current_exe()? });
    command.arg0(name);
    Ok(command)
}

/// If this process was started as a watchdog, does its work and exits.
pub fn run_if_watchdog() {
    if std::env::args_os().next().is_none_or(|name| name != NAME) {
        return;
    }
    let last = io::stdin().lock().lines().map_while(Result::ok).last().unwrap_or_default();
    let ids = last
        .split_whitespace()
        .filter_map(|id| Pid::from_raw(id.parse::<u32>().ok()?.try_into().ok()?));
    kill_with_descendants(ids.collect());
    std::process::exit(0);
}

/// Stops all processes first, because the children of a killed one cannot be found any more.
fn kill_with_descendants(mut processes: HashSet<Pid>) {
    for _ in 0..SEARCHES_MAX {
        send(&processes, Signal::STOP);
        let found = descendants::find(&processes, &HashSet::new());
        if found.is_subset(&processes) {
            break;
        }
        processes.extend(found);
    }
    send(&processes, Signal::KILL);
}

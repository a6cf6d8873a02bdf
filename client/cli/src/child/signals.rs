//! The signals that the supervisor of a command receives.

use std::future::poll_fn;
use std::task::Poll;

use rustix::process::{Pid, Signal};
use rustix::termios::tcgetpgrp;
use tokio::signal::unix::{self, SignalKind};

use crate::failure::Failure;

/// The end of a child is last, so that the signal that has caused it is noticed first.
const RECEIVED: [Signal; 9] = [
    Signal::TERM,
    Signal::INT,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
    Signal::CONT,
    Signal::CHILD,
];

/// Servers such as Gunicorn take these for orders to add or remove a worker.
const JOB_CONTROL: [Signal; 2] = [Signal::TTIN, Signal::TTOU];

/// Those that a terminal sends to all processes of its foreground group.
const FROM_TERMINAL: [Signal; 3] = [Signal::INT, Signal::QUIT, Signal::WINCH];

#[derive(Clone, Copy)]
pub(super) struct Received {
    pub(super) signal: Signal,
    /// Whether the terminal has sent it to the command, too. Many programs treat a second signal as
    /// a request to stop immediately, without saving.
    pub(super) has_reached_command: bool,
}

pub(super) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Leaves out a SIGHUP that this process ignores, as under `nohup`: the command inherits that only if there is no handler.
    pub(super) fn listen() -> Result<Self, Failure> {
        let signals = RECEIVED.into_iter().filter(|it| *it != Signal::HUP || !is_ignored(*it));
        // With a terminal, these must stop this process together with the command.
        let is_free = std::fs::File::open("/dev/tty").is_err();
        let signals = JOB_CONTROL.into_iter().filter(|_| is_free).chain(signals);
        signals.map(receiver).collect::<Result<_, _>>().map(Self)
    }

    /// Adds SIGHUP if it was left out. A command that has started can have a handler of its own.
    pub(super) fn listen_for_hangup(&mut self) -> Result<(), Failure> {
        if self.0.iter().all(|(signal, _)| *signal != Signal::HUP) {
            self.0.insert(0, receiver(Signal::HUP)?);
        }
        Ok(())
    }

    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> Received {
        let signal = poll_fn(|cx| {
            let mut all = self.0.iter_mut();
            let found = all.find_map(|(signal, it)| it.poll_recv(cx).is_ready().then_some(*signal));
            found.map_or(Poll::Pending, Poll::Ready)
        });
        let signal = signal.await;
        Received {
            signal,
            has_reached_command: FROM_TERMINAL.contains(&signal) && is_in_foreground(),
        }
    }
}

fn receiver(signal: Signal) -> Result<(Signal, unix::Signal), Failure> {
    match unix::signal(SignalKind::from_raw(signal.as_raw())) {
        Ok(receiver) => Ok((signal, receiver)),
        Err(error) => Err(Failure::io("cannot listen for signals", &error)),
    }
}

/// Only Linux tells this without unsafe code.
fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}

/// Whether this process, and therefore the command, is in the foreground group of a terminal.
fn is_in_foreground() -> bool {
    let is_in_front = |foreground: rustix::io::Result<Pid>| {
        foreground.is_ok_and(|foreground| foreground == rustix::process::getpgrp())
    };
    is_in_front(tcgetpgrp(std::io::stdin()))
        || is_in_front(tcgetpgrp(std::io::stdout()))
        || is_in_front(tcgetpgrp(std::io::stderr()))
}

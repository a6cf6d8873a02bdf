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
    pub(super) fn listen() -> Result<Self, Failure> {
        let each = RECEIVED
            .map(|signal| Ok((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?)));
        let all = each.into_iter().collect::<std::io::Result<_>>();
        all.map(Self).map_err(|error| Failure::io("cannot listen for signals", &error))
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

/// Whether this process, and therefore the command, is in the foreground group of a terminal.
fn is_in_foreground() -> bool {
    let is_in_front = |foreground: rustix::io::Result<Pid>| {
        foreground.is_ok_and(|foreground| foreground == rustix::process::getpgrp())
    };
    is_in_front(tcgetpgrp(std::io::stdin()))
        || is_in_front(tcgetpgrp(std::io::stdout()))
        || is_in_front(tcgetpgrp(std::io::stderr()))
}

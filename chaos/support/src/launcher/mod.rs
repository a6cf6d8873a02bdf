//! Starts members as processes, for tests, runs with faults and benchmarks.
//!
//! A [`Process`] is any server with a log, which can be started again and ends when it is dropped.
//! A [`Member`] adds a name, a data directory, [reserved ports](crate::ports) and their flags.
//! How members form a cluster is left to the caller, because many tests are about exactly that.

mod member;
mod process;

use std::process::Command;
use std::time::{Duration, Instant};

pub use self::member::{Member, SMALL_LOG, initial_cluster};
pub use self::process::Process;

/// Long enough for a machine that is busy with other work.
pub const PATIENCE: Duration = Duration::from_mins(2);

/// Repeats `attempt` until it has a result, and panics after `timeout`.
pub fn within<T>(timeout: Duration, what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        let began = Instant::now();
        if let Some(result) = attempt() {
            return result;
        }
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        std::thread::sleep(pause_after(began));
    }
}

/// The pause after an attempt in vain. Many attempts run a command, and must leave the processors
/// to the members.
fn pause_after(began: Instant) -> Duration {
    (4 * began.elapsed()).clamp(Duration::from_millis(20), Duration::from_millis(250))
}

/// The standard output of a command that succeeds, or all output of one that fails.
pub fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    if output.status.success() {
        Ok(printed)
    } else {
        Err(printed + &String::from_utf8_lossy(&output.stderr))
    }
}

//! The reload command or signal after a file changed.

use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use super::file::FileEntry;

/// Parses the name of a signal, with or without `SIG`.
pub(super) fn signal(name: &str) -> Option<Signal> {
    Some(match name.strip_prefix("SIG").unwrap_or(name) {
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "QUIT" => Signal::QUIT,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        "WINCH" => Signal::WINCH,
        _ => return None,
    })
}

/// Runs the reload command or sends the signal. The error is a message for people.
pub(super) async fn run(item: &FileEntry) -> Result<(), String> {
    if let Some((program, arguments)) = item.reload.split_first() {
        let mut child = tokio::process::Command::new(program)
            .args(arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot run {program}: {error}"))?;
        let ended = match tokio::time::timeout(item.timeout, child.wait()).await {
            Ok(ended) => ended.map_err(|error| format!("cannot wait for {program}: {error}"))?,
            Err(_) => {
                let _ = child.kill().await;
                return Err(format!(
                    "{program} took longer than {:?} and was killed",
                    item.timeout
                ));
            }
        };
        return match (ended.code(), ended.signal()) {
            (Some(0), _) => Ok(()),
            (Some(code), _) => Err(format!("{program} exited with code {code}")),
            (None, signal) => Err(format!("{program} was ended by signal {}", signal.unwrap_or(0))),
        };
    }
    if let (Some(name), Some(file)) = (&item.signal, &item.pid_file) {
        let text = crate::terminal::input::read_to_string(file)
            .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        // Zero and negative numbers are process groups, and 1 is the init process.
        let id = text.trim().parse::<i32>().ok().filter(|id| *id > 1).and_then(Pid::from_raw);
        let (Some(id), Some(signal)) = (id, signal(name)) else {
            return Err(format!("{} does not contain a process id", file.display()));
        };
        return kill_process(id, signal).map_err(|error| format!("cannot send {name}: {error}"));
    }
    Ok(())
}

//! Runs `etcdctl` and other commands.

use std::process::Stdio;

use tokio::process::Command;

/// The output and exit code of a command.
#[derive(Debug)]
pub struct CommandOutput {
    pub out: String,
    pub err: String,
    pub code: i32,
}

impl CommandOutput {
    /// Standard output; panics if the command failed.
    pub fn ok(&self) -> &str {
        assert_eq!(self.code, 0, "{self:?}");
        &self.out
    }

    /// Standard output as JSON; panics if the command failed.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(self.ok()).unwrap()
    }
}

/// Runs etcdctl against endpoints.
pub async fn etcdctl(endpoints: &str, arguments: &[&str]) -> CommandOutput {
    run(command("etcdctl", endpoints).args(arguments)).await
}

/// A command with the endpoints in its environment.
pub fn command(program: &str, endpoints: &str) -> Command {
    let mut command = Command::new(program);
    command
        .env("ETCDCTL_API", "3")
        .env("ETCDCTL_ENDPOINTS", endpoints)
        // The defaults are too short for a busy host.
        .envs([("ETCDCTL_DIAL_TIMEOUT", "20s"), ("ETCDCTL_COMMAND_TIMEOUT", "20s")])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

/// Runs a command and waits until it exits.
pub async fn run(command: &mut Command) -> CommandOutput {
    let output = command.output().await.unwrap();
    CommandOutput {
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
        code: output.status.code().unwrap_or(-1),
    }
}

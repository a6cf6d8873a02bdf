//! Members as processes, and commands for them.

use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use test_support::launcher::{self, PATIENCE, SMALL_LOG, initial_cluster, output_of, within};

/// Repeats `attempt` until it has a result.
pub fn eventually<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    within(PATIENCE, what, attempt)
}

/// The program, without the settings that the user has in variables.
fn meridian(words: &str) -> Command {
    let mut command = Command::new(test_support::program());
    command.env_clear().args(words.split_whitespace()).stdin(Stdio::null());
    command
}

/// A running member. It is killed when dropped.
pub struct Member(launcher::Member);

impl Member {
    fn spawn(mut member: launcher::Member, flags: &[&str]) -> Self {
        member.launch(|command| command.env_clear().envs([SMALL_LOG]).args(flags));
        Self(member)
    }

    /// Starts a new cluster of one member from the backup that `source` names.
    pub fn restore(folder: &Path, source: &str) -> Self {
        let member = launcher::Member::new(folder, "restored");
        let flags = ["--initial-cluster", &initial_cluster([&member])];
        let mut restore = meridian(&format!("snapshot restore {source}"));
        output_of(restore.args(member.identity()).args(flags)).unwrap();

        let mut member = Self::spawn(member, &flags);
        member.0.wait_until_ready();
        member
    }

    pub fn endpoint(&self) -> String {
        self.0.client.clone()
    }

    pub fn try_run(&self, words: &str) -> Result<String, String> {
        let words = format!("--endpoints {} --timeout 1m {words}", self.endpoint());
        output_of(&mut meridian(&words)).map(|output| output.trim().to_owned())
    }

    pub fn run(&self, words: &str) -> String {
        self.try_run(words).unwrap_or_else(|error| panic!("{words}: {error}"))
    }

    /// For a command that may meet an election or another passing state, and can be repeated.
    pub fn run_until_accepted(&self, words: &str) -> String {
        eventually(&format!("`{words}` succeeds"), || {
            self.try_run(words).inspect_err(|error| eprintln!("{words}: {error}")).ok()
        })
    }

    fn is_leader(&self) -> bool {
        let status = self.run_until_accepted("status -o json");
        let status: Value = serde_json::from_str(&status).unwrap();
        let endpoints = status["endpoints"].as_array().unwrap();
        endpoints.iter().any(|one| one["endpoint"] == self.endpoint() && one["role"] == "leader")
    }

    /// Stops the process, as if its host had no power.
    pub fn freeze(&self) {
        self.0.process.signal(Signal::STOP).unwrap();
    }
}

pub struct Cluster {
    pub members: Vec<Member>,
    folder: tempfile::TempDir,
}

impl Cluster {
    pub fn start(voters: usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let prepare = |at| launcher::Member::new(folder.path(), &format!("m{at}"));
        let members: Vec<_> = (0..voters).map(prepare).collect();
        let flags = ["--initial-cluster", &initial_cluster(&members)];

        let mut members: Vec<_> = members.into_iter().map(|it| Member::spawn(it, &flags)).collect();
        for member in &mut members {
            member.0.wait_until_ready();
        }
        Self { members, folder }
    }

    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(Member::endpoint).collect()
    }

    pub fn add_learner(&mut self) {
        let learner = launcher::Member::new(self.folder.path(), "far");
        self.members[0].run(&format!("member add far --learner --peer-urls {}", learner.peer_url));

        let mut learner = Member::spawn(learner, &["--join", &self.members[0].0.peer_url]);
        learner.0.wait_until_ready();
        self.members.push(learner);
    }

    /// Kills the leader with `SIGKILL`, and removes it from `members`.
    pub fn kill_leader(&mut self) {
        let leader =
            eventually("a member leads", || self.members.iter().position(Member::is_leader));
        drop(self.members.remove(leader));
    }
}

//! The command line of a member. Its flags are those of etcd, so it starts both products.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::Process;
use crate::{ports, program};

/// A variable for every server of a test. A new member writes the first file of its log before it
/// is ready, and the default size takes seconds on a busy disk.
pub const SMALL_LOG: (&str, &str) = ("MERIDIAN_WAL_SEGMENT_BYTES", "4194304");

const READY: &str = "ready to serve client requests";

/// A member, running or stopped. Changes of its fields take effect at its next start.
pub struct Member {
    pub name: String,
    pub data: PathBuf,
    /// The URL for clients.
    pub client: String,
    /// The address of that URL: `host:port`.
    pub endpoint: String,
    pub peer_url: String,
    /// Where it listens for other members, if not at its peer URL.
    pub listen_peer_url: Option<String>,
    /// The words before the flags, such as `meridian server`.
    pub program: Vec<String>,
    /// Flags besides those for its name, directory and URLs.
    pub flags: Vec<String>,
    pub variables: Vec<(&'static str, String)>,
    pub process: Process,
}

impl Member {
    /// A member of the program under test, with `NAME` and `NAME.log` in a folder. It does not run.
    pub fn new(folder: &Path, name: &str) -> Self {
        let mut member = Self::of(&[program(), "server"], folder, name);
        member.variables.push((SMALL_LOG.0, SMALL_LOG.1.into()));
        member
    }

    /// The same for any program, with its default settings.
    pub fn of(program: &[&str], folder: &Path, name: &str) -> Self {
        let endpoint = format!("127.0.0.1:{}", ports::free());
        Self {
            name: name.into(),
            data: folder.join(name),
            client: format!("http://{endpoint}"),
            endpoint,
            peer_url: ports::url("http"),
            listen_peer_url: None,
            program: owned(program),
            flags: vec![],
            variables: vec![],
            process: Process::new(folder.join(format!("{name}.log"))),
        }
    }

    /// Changes both URLs to `https`. The caller adds the flags for certificates.
    pub fn use_tls(&mut self) {
        for url in [&mut self.client, &mut self.peer_url] {
            *url = url.replace("http:", "https:");
        }
    }

    pub fn set_flags(&mut self, flags: &[&str]) {
        self.flags = owned(flags);
    }

    /// Puts a command before the program. It must replace itself, so that signals reach the member.
    pub fn wrap(&mut self, command: &[&str]) {
        self.program.splice(..0, owned(command));
    }

    /// Limits a resource with options of `ulimit`, such as `-n 400`.
    pub fn limit(&mut self, options: &str) {
        self.wrap(&["sh", "-c", &format!(r#"ulimit {options} && exec "$0" "$@""#)]);
    }

    /// Lets a new member found its cluster at once. Otherwise it first listens for an existing one,
    /// for two election timeouts.
    pub fn permit_founding(&self) {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.data).unwrap();
        fs::write(self.data.join("found-cluster"), "").unwrap();
    }

    /// The flags that a restore of its data needs, too.
    pub fn identity(&self) -> Vec<String> {
        let names = ["--name", &self.name, "--initial-advertise-peer-urls", &self.peer_url];
        [owned(&names), owned(&["--data-dir", &self.data.to_string_lossy()])].concat()
    }

    /// All its flags.
    pub fn arguments(&self) -> Vec<String> {
        let peers = self.listen_peer_url.as_ref().unwrap_or(&self.peer_url);
        let peers = owned(&["--listen-peer-urls", peers]);
        let clients =
            ["--listen-client-urls", &self.client, "--advertise-client-urls", &self.client];
        [self.identity(), peers, owned(&clients), self.flags.clone()].concat()
    }

    /// Starts the process. `complete` adds what only this start needs.
    pub fn launch(&mut self, complete: impl FnOnce(&mut Command) -> &mut Command) {
        let mut command = Command::new(&self.program[0]);
        command.args(&self.program[1..]).args(self.arguments()).envs(self.variables.clone());
        self.process.spawn(complete(&mut command)).unwrap();
    }

    /// Whether it has logged since its last start that it serves clients.
    pub fn is_ready(&self) -> bool {
        self.process.log().contains(READY)
    }

    /// That needs a majority, so start all members before you wait for the first.
    pub fn wait_until_ready(&mut self) {
        self.process.wait_for_log(READY);
    }

    /// The command line, with this member as its endpoint.
    pub fn command(&self) -> Command {
        let mut command = Command::new(program());
        command.env("MERIDIAN_ENDPOINTS", &self.client).stdin(Stdio::null());
        command
    }
}

/// The value of `--initial-cluster` for these members.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let listed = members.into_iter().map(|member| format!("{}={}", member.name, member.peer_url));
    listed.collect::<Vec<_>>().join(",")
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.into()).collect()
}

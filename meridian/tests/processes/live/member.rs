//! A cluster with one member as a process that can be killed and restarted.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::ops::{Deref, DerefMut};
use std::process::Stdio;
use std::time::Duration;

use meridian_client::{Client, Options};
use test_support::launcher::{self, initial_cluster, within};

pub const TIMEOUT: Duration = Duration::from_secs(60);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A cluster with one member, killed when this is dropped.
pub struct Member {
    server: launcher::Member,
    pub dir: tempfile::TempDir,
}

impl Deref for Member {
    type Target = launcher::Member;

    fn deref(&self) -> &Self::Target {
        &self.server
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.server
    }
}

impl Member {
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    pub fn start_with(flags: &[&str]) -> Self {
        let mut member = Self::planned();
        member.set_flags(flags);
        member.permit_founding();
        member.spawn();
        member
    }

    /// A member that is not running yet.
    pub fn planned() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { server: launcher::Member::new(dir.path(), "m"), dir }
    }

    /// Kills the member, replaces its data with a backup, and starts it again.
    pub fn restore_backup(&mut self, backup: &str) {
        self.kill();
        std::fs::remove_dir_all(&self.data).unwrap();
        let (identity, initial) = (self.identity().join(" "), initial_cluster([&self.server]));
        self.run_ok(&format!("snapshot restore {backup} {identity} --initial-cluster {initial}"));
        self.spawn();
    }

    pub fn spawn(&mut self) {
        self.spawn_without_waiting();
        let launcher::Member { process, client, .. } = &mut self.server;
        process.wait_until("the member is ready", |_| is_ready(client));
    }

    pub fn spawn_without_waiting(&mut self) {
        let initial = initial_cluster([&self.server]);
        self.launch(|command| command.args(["--initial-cluster", &initial]));
    }

    /// The names of the threads of the process.
    pub fn threads(&self) -> Vec<String> {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.process.id().unwrap()));
        let names = tasks.unwrap().map(|task| std::fs::read_to_string(task?.path().join("comm")));
        names.flatten().map(|name| name.trim().to_owned()).collect()
    }

    /// A file of the kernel about the process.
    pub fn process_file(&self, name: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{name}", self.process.id().unwrap())).unwrap()
    }

    /// `kill -9`.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Runs a command. Returns whether it succeeded, and its output.
    pub fn run(&self, words: &str) -> (bool, String) {
        self.run_with_input(words, "")
    }

    /// Runs a command with this standard input.
    pub fn run_with_input(&self, words: &str, input: &str) -> (bool, String) {
        let mut command = self.command();
        command.args(words.split_whitespace());
        command.stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // The command may end without reading its input.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    }

    pub fn run_ok(&self, words: &str) -> String {
        let (succeeded, output) = self.run(words);
        assert!(succeeded, "{words}: {output}");
        output
    }

    /// Sets the content of a document for an environment.
    pub fn set(&self, document: &str, environment: &str, json: &str) {
        let file = self.dir.path().join("content.json");
        std::fs::write(&file, json).unwrap();
        let file = file.display();
        self.run_ok(&format!("config set {document} --env {environment} --file {file}"));
    }

    pub fn lazy_client(&self) -> Client {
        Client::lazy([&self.client], Options::default()).unwrap()
    }
}

/// Whether the member with this client URL serves clients, as a load balancer asks it.
pub fn is_ready(client: &str) -> bool {
    let authority = client.strip_prefix("http://").unwrap();
    let ask = || {
        let mut stream = TcpStream::connect(authority)?;
        // A starting member accepts connections before it answers.
        stream.set_read_timeout(Some(TIMEOUT))?;
        let request = "GET /readyz HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n";
        stream.write_all(request.as_bytes())?;
        let mut status = [0; 12];
        stream.read_exact(&mut status)?;
        Ok::<_, std::io::Error>(status)
    };
    ask().is_ok_and(|status| &status == b"HTTP/1.1 200")
}

/// Waits until a condition is true.
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    within(TIMEOUT, what, || is_so().then_some(()));
}

/// Waits for a future.
pub async fn within_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(TIMEOUT, future).await;
    done.unwrap_or_else(|_| panic!("timeout: {what}"))
}

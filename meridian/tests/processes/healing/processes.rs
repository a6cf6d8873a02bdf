//! Starts the members of a cluster as processes and kills them when the test ends.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_proto::mvccpb;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Timeout for everything that a test waits for.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const READY: &str = "ready to serve client requests";

/// The members of one cluster.
pub struct Processes {
    pub members: Vec<Member>,
    pub dir: tempfile::TempDir,
    pub token: &'static str,
    /// Whether the members get `--join` instead of `--initial-cluster`.
    pub joins: bool,
    initial: String,
}

/// A member, running or stopped.
pub struct Member {
    pub name: String,
    pub data: PathBuf,
    pub peer_url: String,
    /// The client address: `host:port`.
    pub client: String,
    /// Where it listens for other members, if not at its peer URL.
    pub listen_peer_url: Option<String>,
    /// The size of a disk in memory that only its process sees at its data directory, in MiB.
    pub disk_mib: Option<u64>,
    /// How far its clock is ahead, such as `1h`.
    pub clock_ahead: Option<&'static str>,
    flags: Vec<String>,
    child: Option<Child>,
}

impl Drop for Processes {
    fn drop(&mut self) {
        for at in 0..self.members.len() {
            if self.members[at].child.is_some() {
                self.kill(at);
            }
        }
    }
}

impl Processes {
    /// Prepares `count` members without starting them.
    pub fn prepare(count: usize, scheme: &'static str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let members: Vec<Member> = (0..count)
            .map(|at| Member {
                name: format!("m{at}"),
                data: dir.path().join(format!("m{at}")),
                peer_url: test_support::ports::url(scheme),
                client: format!("127.0.0.1:{}", test_support::ports::free()),
                flags: vec![],
                listen_peer_url: None,
                disk_mib: None,
                clock_ahead: None,
                child: None,
            })
            .collect();
        let initial: Vec<_> =
            members.iter().map(|member| format!("{}={}", member.name, member.peer_url)).collect();
        Self { initial: initial.join(","), members, dir, token: "healing", joins: false }
    }

    /// Starts `count` members and waits until all of them are ready.
    pub fn start(count: usize) -> Self {
        let mut cluster = Self::prepare(count, "http");
        if count == 1 {
            crate::permit_founding(&cluster.members[0].data);
        }
        cluster.start_all();
        cluster
    }

    pub fn start_all(&mut self) {
        for at in 0..self.members.len() {
            self.spawn(at);
        }
        for at in 0..self.members.len() {
            self.ready(at);
        }
    }

    /// Starts an initial member that founds its cluster although others are down.
    pub fn spawn_as_founder(&mut self, at: usize) {
        crate::permit_founding(&self.members[at].data);
        self.spawn(at);
    }

    /// Sets additional flags for the next start of a member.
    pub fn flags(&mut self, at: usize, flags: &[(&str, &str)]) {
        let arguments =
            flags.iter().flat_map(|(flag, value)| [format!("--{flag}"), (*value).to_owned()]);
        self.members[at].flags = arguments.collect();
    }

    /// Adds a flag without a value to those of the next start.
    pub fn add_flag(&mut self, at: usize, flag: &str) {
        self.members[at].flags.push(flag.to_owned());
    }

    /// Makes the members those of a new cluster, with new data directories.
    pub fn begin_new_cluster(&mut self, token: &'static str) {
        self.token = token;
        for at in 0..self.members.len() {
            self.move_data(at, token);
        }
    }

    /// Gives the first member the peer URL and the initial cluster of a member of another cluster.
    pub fn share_flags_of(&mut self, other: &Self, at: usize) {
        self.initial.clone_from(&other.initial);
        self.members[0].peer_url.clone_from(&other.members[at].peer_url);
    }

    /// Makes one member the only initial one.
    pub fn found_alone(&mut self, at: usize) {
        self.initial = format!("{}={}", self.members[at].name, self.members[at].peer_url);
    }

    /// Lists all members as the initial cluster.
    pub fn list_all(&mut self) {
        let listed =
            self.members.iter().map(|member| format!("{}={}", member.name, member.peer_url));
        self.initial = listed.collect::<Vec<_>>().join(",");
    }

    /// Changes the data directory of a member; the old one stays.
    pub fn move_data(&mut self, at: usize, name: &str) {
        let member = &mut self.members[at];
        assert!(member.child.is_none(), "{} runs", member.name);
        member.data = self.dir.path().join(format!("{}-{name}", member.name));
    }

    fn log(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("{}.log", self.members[at].name))
    }

    /// The log of a member since its last start.
    pub fn log_text(&self, at: usize) -> String {
        std::fs::read_to_string(self.log(at)).unwrap_or_default()
    }

    /// The flags that determine the identity of a member.
    pub fn identity(&self, at: usize) -> Vec<String> {
        let member = &self.members[at];
        let urls: Vec<&str> = self.members.iter().map(|member| member.peer_url.as_str()).collect();
        let urls = urls.join(",");
        [
            ("name", &member.name),
            ("data-dir", &member.data.display().to_string()),
            if self.joins { ("join", &urls) } else { ("initial-cluster", &self.initial) },
            ("initial-cluster-token", &self.token.to_owned()),
            ("initial-advertise-peer-urls", &member.peer_url),
        ]
        .into_iter()
        .flat_map(|(flag, value)| [format!("--{flag}"), value.clone()])
        .collect()
    }

    /// All flags with which a member starts.
    pub fn server_flags(&self, at: usize) -> Vec<String> {
        let member = &self.members[at];
        let peers = member.listen_peer_url.as_ref().unwrap_or(&member.peer_url);
        let clients = format!("http://{}", member.client);
        let listen = ["--listen-peer-urls", peers, "--listen-client-urls", &clients];
        [self.identity(at), listen.map(str::to_owned).to_vec(), member.flags.clone()].concat()
    }

    /// Starts the process of a member.
    pub fn spawn(&mut self, at: usize) {
        let log = File::create(self.log(at)).unwrap();
        let flags = self.server_flags(at);
        let member = &mut self.members[at];
        assert!(member.child.is_none(), "{} runs", member.name);
        let mut command = Command::new(test_support::program());
        if let Some(mib) = member.disk_mib {
            let mount = format!(
                r#"mkdir -p "$0" && mount -t tmpfs -o size={mib}m,mode=700 tmpfs "$0" && exec "$@""#
            );
            command = Command::new("unshare");
            command
                .args(["-rm", "sh", "-c", &mount])
                .arg(&member.data)
                .arg(test_support::program());
        }
        let child = command
            .arg("server")
            .args(flags)
            .envs([crate::SMALL_LOG])
            .envs(member.clock_ahead.into_iter().flat_map(test_support::clock::ahead_by))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::from(log))
            .spawn()
            .unwrap();
        member.child = Some(child);
    }

    /// Waits until the log of a member contains a text.
    pub async fn logs(&self, at: usize, text: &str) {
        let deadline = std::time::Instant::now() + TIMEOUT;
        while !self.log_text(at).contains(text) {
            assert!(std::time::Instant::now() < deadline, "no {text:?} in {}", self.log_text(at));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Whether a member has logged that it is ready.
    pub fn is_ready(&self, at: usize) -> bool {
        self.log_text(at).contains(READY)
    }

    /// Waits until a member is ready.
    pub fn ready(&mut self, at: usize) {
        let deadline = Instant::now() + TIMEOUT;
        while !self.is_ready(at) {
            let ended = self.members[at].child.as_mut().unwrap().try_wait().unwrap();
            assert!(ended.is_none(), "{ended:?}: {}", self.log_text(at));
            assert!(Instant::now() < deadline, "not ready: {}", self.log_text(at));
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn start_member(&mut self, at: usize) {
        self.spawn(at);
        self.ready(at);
    }

    /// `kill -9`.
    pub fn kill(&mut self, at: usize) {
        let mut child = self.members[at].child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub fn signal(&self, at: usize, signal: rustix::process::Signal) {
        let child = self.members[at].child.as_ref().unwrap();
        let process = rustix::process::Pid::from_child(child);
        rustix::process::kill_process(process, signal).unwrap();
    }

    /// Stops a member with SIGTERM and waits until its process exits.
    pub fn stop(&mut self, at: usize) -> ExitStatus {
        self.signal(at, rustix::process::Signal::TERM);
        self.ended(at)
    }

    /// Waits until the process of a member exits.
    pub fn ended(&mut self, at: usize) -> ExitStatus {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.members[at].child.as_mut().unwrap().try_wait().unwrap() {
                self.members[at].child = None;
                return status;
            }
            assert!(Instant::now() < deadline, "still running: {}", self.log_text(at));
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn channel(&self, at: usize) -> Channel {
        let url = format!("http://{}", self.members[at].client);
        Endpoint::from_shared(url).unwrap().timeout(Duration::from_secs(10)).connect_lazy()
    }

    pub fn kv(&self, at: usize) -> KvClient<Channel> {
        KvClient::new(self.channel(at))
    }

    /// Puts a key through a member, with retries, and returns the revision.
    pub async fn put(&self, at: usize, key: &str, value: &str) -> i64 {
        let request = pb::PutRequest {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            ..pb::PutRequest::default()
        };
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.kv(at).put(request.clone()).await {
                Ok(done) => return done.into_inner().header.unwrap().revision,
                Err(error) => {
                    assert!(Instant::now() < deadline, "{error:?}: {}", self.log_text(at));
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Puts `count` keys through a member.
    pub async fn fill(&self, at: usize, prefix: &str, count: usize) {
        for i in 0..count {
            self.put(at, &format!("{prefix}{i:03}"), &value_of(prefix, i)).await;
        }
    }

    /// Linearizable read of a key through a member; revision 0 is the current one.
    pub async fn get(&self, at: usize, key: &str, revision: i64) -> Result<Option<String>, Status> {
        let request = pb::RangeRequest {
            key: key.to_owned().into(),
            revision,
            ..pb::RangeRequest::default()
        };
        let reply = self.kv(at).range(request).await?.into_inner();
        let value = |kv: &mvccpb::KeyValue| String::from_utf8(kv.value.to_vec()).unwrap();
        Ok(reply.kvs.first().map(value))
    }

    /// Checks the keys of [`Processes::fill`] on a member.
    pub async fn check(&self, at: usize, prefix: &str, count: usize) {
        for i in 0..count {
            let found = self.get(at, &format!("{prefix}{i:03}"), 0).await.unwrap();
            assert_eq!(found, Some(value_of(prefix, i)), "{prefix}{i}");
        }
    }

    pub async fn status(&self, at: usize) -> Option<pb::StatusResponse> {
        let mut client = MaintenanceClient::new(self.channel(at));
        let status = client.status(pb::StatusRequest {}).await;
        status.ok().map(tonic::Response::into_inner)
    }

    fn running(&self) -> Vec<usize> {
        (0..self.members.len()).filter(|at| self.members[*at].child.is_some()).collect()
    }

    /// Waits for a leader among the running members.
    pub async fn leader(&self) -> usize {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            for at in self.running() {
                if let Some(status) = self.status(at).await
                    && status.header.unwrap().member_id == status.leader
                {
                    return at;
                }
            }
            assert!(Instant::now() < deadline, "there is no leader");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// A running member that is not the leader.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        self.running().into_iter().find(|at| *at != leader).unwrap()
    }

    /// Revision, compacted revision and hash of a member.
    async fn hash(&self, at: usize) -> Option<(i64, i64, u32)> {
        let mut client = MaintenanceClient::new(self.channel(at));
        let reply = client.hash_kv(pb::HashKvRequest { revision: 0 }).await;
        let reply = reply.ok()?.into_inner();
        let revision = reply.header?.revision;
        Some((revision, reply.compact_revision, reply.hash))
    }

    /// Waits until all running members have the same state.
    pub async fn converge(&self) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut hashes = vec![];
            for at in self.running() {
                hashes.push(self.hash(at).await);
            }
            if hashes.iter().all(|hash| hash.is_some() && *hash == hashes[0]) {
                return;
            }
            assert!(Instant::now() < deadline, "states differ: {hashes:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs the command line against a member.
    pub fn meridian(&self, at: usize, arguments: &[&str]) -> String {
        self.try_meridian(at, arguments).unwrap_or_else(|error| panic!("{arguments:?}: {error}"))
    }

    /// As [`Processes::meridian`]. The error is all output of a command that fails.
    pub fn try_meridian(&self, at: usize, arguments: &[&str]) -> Result<String, String> {
        let done = Command::new(test_support::program())
            .args(arguments)
            .env("MERIDIAN_ENDPOINTS", &self.members[at].client)
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let printed = String::from_utf8(done.stdout).unwrap();
        if done.status.success() {
            Ok(printed)
        } else {
            Err(printed + &String::from_utf8_lossy(&done.stderr))
        }
    }
}

/// After what times to interrupt a command that is repeated until it finishes. They grow by factors, so that all repetitions
/// together take only a few times as long as the command. The first comes at once, because a fast machine would finish before any other.
pub fn interruptions() -> impl Iterator<Item = Duration> {
    let later = |after: &Duration| Some(after.mul_f64(1.4));
    let growing = std::iter::successors(Some(Duration::from_millis(25)), later);
    std::iter::once(Duration::ZERO).chain(growing)
}

fn value_of(prefix: &str, i: usize) -> String {
    format!("value of {prefix}{i:03} that nothing else is like")
}

/// The newest segment of the log in a data directory.
pub fn segment(data: &Path) -> PathBuf {
    let mut found: Vec<PathBuf> = std::fs::read_dir(data.join("wal"))
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|of| of == "wal"))
        .collect();
    found.sort();
    found.pop().expect("a segment")
}

/// The offset of some bytes in the first MiB of a file.
pub fn find(path: &Path, bytes: &[u8]) -> Option<u64> {
    let mut content = vec![];
    let file = File::open(path).unwrap();
    file.take(1 << 20).read_to_end(&mut content).unwrap();
    let at = content.windows(bytes.len()).position(|at| at == bytes)?;
    Some(at as u64)
}

/// Flips a bit of the byte at an offset.
pub fn flip(path: &Path, at: u64) {
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 4], at).unwrap();
}

//! Starts the members of a cluster as processes and kills them when the test ends.

use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_proto::mvccpb;
use rustix::process::Signal;
use test_support::launcher::{Member, initial_cluster, output_of};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Timeout for everything that a test waits for.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The members of one cluster.
pub struct Processes {
    pub members: Vec<Member>,
    pub dir: tempfile::TempDir,
    pub token: &'static str,
    /// Whether the members get `--join` instead of `--initial-cluster`.
    pub joins: bool,
    initial: String,
}

impl Processes {
    /// Prepares `count` members without starting them.
    pub fn prepare(count: usize, scheme: &'static str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let prepare = |at| {
            let mut member = Member::new(dir.path(), &format!("m{at}"));
            member.peer_url = member.peer_url.replace("http", scheme);
            member
        };
        let members: Vec<Member> = (0..count).map(prepare).collect();
        Self { initial: initial_cluster(&members), members, dir, token: "healing", joins: false }
    }

    /// Starts `count` members and waits until all of them are ready.
    pub fn start(count: usize) -> Self {
        let mut cluster = Self::prepare(count, "http");
        if count == 1 {
            cluster.members[0].permit_founding();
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
        self.members[at].permit_founding();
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
        self.initial = initial_cluster([&self.members[at]]);
    }

    /// Lists all members as the initial cluster.
    pub fn list_all(&mut self) {
        self.initial = initial_cluster(&self.members);
    }

    /// Changes the data directory of a member; the old one stays.
    pub fn move_data(&mut self, at: usize, name: &str) {
        let member = &mut self.members[at];
        assert!(!member.process.is_started(), "{} runs", member.name);
        member.data = self.dir.path().join(format!("{}-{name}", member.name));
    }

    /// Gives a member a disk in memory at its data directory, which only its process sees.
    pub fn mount_disk(&mut self, at: usize, mib: u64) {
        let mount = format!(
            r#"mkdir -p "$0" && mount -t tmpfs -o size={mib}m,mode=700 tmpfs "$0" && exec "$@""#
        );
        let data = self.members[at].data.display().to_string();
        self.members[at].wrap(&["unshare", "-rm", "sh", "-c", &mount, &data]);
    }

    /// The log of a member since its last start.
    pub fn log_text(&self, at: usize) -> String {
        self.members[at].process.log()
    }

    /// The flags with which the members find each other.
    fn cluster_flags(&self) -> Vec<String> {
        let urls: Vec<&str> = self.members.iter().map(|member| member.peer_url.as_str()).collect();
        let urls = urls.join(",");
        let (flag, members) =
            if self.joins { ("--join", &urls) } else { ("--initial-cluster", &self.initial) };
        [flag, members, "--initial-cluster-token", self.token].map(str::to_owned).into()
    }

    /// The flags that determine the identity of a member.
    pub fn identity(&self, at: usize) -> Vec<String> {
        [self.members[at].identity(), self.cluster_flags()].concat()
    }

    /// All flags with which a member starts.
    pub fn server_flags(&self, at: usize) -> Vec<String> {
        [self.members[at].arguments(), self.cluster_flags()].concat()
    }

    /// Starts the process of a member.
    pub fn spawn(&mut self, at: usize) {
        let flags = self.cluster_flags();
        self.members[at].launch(|command| command.args(flags));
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
        self.members[at].is_ready()
    }

    /// Waits until a member is ready.
    pub fn ready(&mut self, at: usize) {
        self.members[at].wait_until_ready();
    }

    pub fn start_member(&mut self, at: usize) {
        self.spawn(at);
        self.ready(at);
    }

    /// `kill -9`.
    pub fn kill(&mut self, at: usize) {
        self.members[at].process.kill();
    }

    pub fn signal(&self, at: usize, signal: Signal) {
        self.members[at].process.signal(signal).unwrap();
    }

    /// Stops a member with SIGTERM and waits until its process exits.
    pub fn stop(&mut self, at: usize) -> ExitStatus {
        self.signal(at, Signal::TERM);
        self.ended(at)
    }

    /// Waits until the process of a member exits.
    pub fn ended(&mut self, at: usize) -> ExitStatus {
        self.members[at].process.wait_for_end()
    }

    pub fn channel(&self, at: usize) -> Channel {
        let url = self.members[at].client.clone();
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
        (0..self.members.len()).filter(|at| self.members[*at].process.is_started()).collect()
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
        output_of(self.members[at].command().args(arguments))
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

//! Starts the members of a cluster as processes and kills them when the test ends.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use rustix::process::Signal;
use test_support::launcher::{Member, initial_cluster};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

/// Timeout for everything that a test waits for.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The members of one cluster.
pub struct Cluster {
    pub members: Vec<Member>,
    dir: tempfile::TempDir,
    /// Variables of members that are started later.
    variables: Vec<(&'static str, String)>,
}

impl Cluster {
    /// Starts a cluster with `count` members and waits until each of them answers a linearizable read.
    pub async fn start(count: usize, flags: &[&str]) -> Self {
        Self::start_with(count, |cluster, i| {
            if count == 1 {
                cluster.members[i].permit_founding();
            }
            let initial = cluster.initial_cluster();
            cluster.run(i, &[&["--initial-cluster", &initial], flags].concat());
        })
        .await
    }

    /// As [`Cluster::start`], with a function that runs a member.
    pub async fn start_with(count: usize, run: impl Fn(&mut Self, usize)) -> Self {
        for _ in 0..5 {
            let mut cluster = Self::prepare(count);
            for i in 0..count {
                run(&mut cluster, i);
            }
            if cluster.all_ready().await {
                return cluster;
            }
        }
        panic!("the ports of five clusters were taken");
    }

    /// Prepares names, ports and directories without starting a process.
    pub fn prepare(count: usize) -> Self {
        let mut cluster =
            Self { members: vec![], dir: tempfile::tempdir().unwrap(), variables: vec![] };
        for _ in 0..count {
            cluster.add_member();
        }
        cluster
    }

    /// Sets variables of members that are started later.
    pub fn set_variables(&mut self, variables: &[(&'static str, String)]) {
        self.variables = variables.to_vec();
    }

    /// Prepares another member and returns its number.
    pub fn add_member(&mut self) -> usize {
        let i = self.members.len();
        self.members.push(Member::new(self.dir.path(), &format!("m{i}")));
        i
    }

    /// `name=url` of every member.
    pub fn initial_cluster(&self) -> String {
        initial_cluster(&self.members)
    }

    /// Starts the process of a member.
    pub fn run(&mut self, i: usize, flags: &[&str]) {
        self.members[i].launch(|command| command.args(flags).envs(self.variables.clone()));
    }

    /// Starts the etcd in `PATH` as the only member, and waits until it answers.
    pub async fn start_etcd(&mut self) {
        self.members[0].program = vec!["etcd".into()];
        self.run(0, &["--initial-cluster", &self.initial_cluster(), "--logger", "zap"]);
        assert!(self.ready(0).await);
    }

    /// Waits until every member answers. Returns false if one of them exited.
    pub async fn all_ready(&mut self) -> bool {
        for i in 0..self.members.len() {
            if !self.ready(i).await {
                return false;
            }
        }
        true
    }

    /// Waits until a member answers a linearizable read. Returns false if its process exited.
    pub async fn ready(&mut self, i: usize) -> bool {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            if let Some(status) = self.members[i].process.ended() {
                eprintln!("member {i} ended with {status}: {}", self.log(i));
                return false;
            }
            if let Ok(channel) = self.connect(i).await
                && KvClient::new(channel).range(get("ready")).await.is_ok()
            {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("m{i} did not become ready");
    }

    /// Waits until the process of a member exits by itself, and returns the exit code.
    pub async fn end(&mut self, i: usize) -> i32 {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            if let Some(status) = self.members[i].process.ended() {
                return status.code().unwrap_or(-1);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("m{i} did not exit");
    }

    /// `kill -9`.
    pub fn kill(&mut self, i: usize) {
        self.members[i].process.kill();
    }

    /// Sends a signal to a running member.
    pub fn signal(&self, i: usize, signal: Signal) {
        self.members[i].process.signal(signal).unwrap();
    }

    /// The process id of a running member.
    pub fn process(&self, i: usize) -> u32 {
        self.members[i].process.id().unwrap()
    }

    /// A new connection to a member.
    pub async fn connect(&self, i: usize) -> Result<Channel, tonic::transport::Error> {
        Endpoint::from_shared(self.members[i].client.clone()).unwrap().connect().await
    }

    /// The KV service of a member.
    pub async fn kv(&self, i: usize) -> KvClient<Channel> {
        KvClient::new(self.connect(i).await.unwrap())
    }

    /// Sends an HTTP GET request and returns the body, for any status.
    pub async fn http(&self, i: usize, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.members[i].endpoint).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        body.to_owned()
    }

    /// The status of a member; none if it does not respond.
    pub async fn status(&self, i: usize) -> Option<pb::StatusResponse> {
        let channel = self.connect(i).await.ok()?;
        let mut client = MaintenanceClient::new(channel);
        let answer = client.status(pb::StatusRequest {}).await;
        Some(answer.ok()?.into_inner())
    }

    /// The id of a member.
    pub async fn id(&self, i: usize) -> u64 {
        self.status(i).await.unwrap().header.unwrap().member_id
    }

    /// Waits until all running members agree on the leader, and returns its number.
    pub async fn leader(&self) -> usize {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let mut leader = None;
            let mut leaders = vec![];
            for i in 0..self.members.len() {
                if !self.members[i].process.is_started() {
                    continue;
                }
                let status = self.status(i).await;
                let Some(status) = status else {
                    leaders.push(0);
                    continue;
                };
                if status.header.unwrap().member_id == status.leader {
                    leader = Some(i);
                }
                leaders.push(status.leader);
            }
            leaders.dedup();
            if let (Some(leader), [agreed]) = (leader, &leaders[..])
                && *agreed != 0
            {
                return leader;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("there is no leader");
    }

    /// The client addresses of all running members, separated by commas, without a scheme.
    pub fn endpoints(&self) -> String {
        let running = self.members.iter().filter(|member| member.process.is_started());
        let endpoints: Vec<&str> = running.map(|member| member.endpoint.as_str()).collect();
        endpoints.join(",")
    }

    /// A path in the temporary directory of the test.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// The log of all starts of a member.
    pub fn log(&self, i: usize) -> String {
        self.members[i].process.whole_log()
    }
}

/// Repeats `poll` until it returns a value.
pub async fn until<T, F: Future<Output = Option<T>>>(what: &str, poll: impl Fn() -> F) -> T {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if let Some(answer) = poll().await {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{what}: not within {TIMEOUT:?}");
}

/// A read of one key.
pub fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..pb::RangeRequest::default() }
}

/// A put.
pub fn put(key: &str, value: impl Into<bytes::Bytes>) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: value.into(), ..pb::PutRequest::default() }
}

//! A cluster of three members of either product, as real processes on the loopback interface with real data
//! directories.

mod production;
pub mod usage;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use rustix::process::Signal;
use test_support::launcher::Process;

pub use self::production::Setup;
use crate::access::{Access, Channel};
use crate::error::BenchError;
use crate::{Arguments, process};

/// The product to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Product {
    Meridian,
    Etcd,
}

/// A running cluster. Its members are killed on drop.
pub struct Cluster {
    members: Vec<Member>,
    /// The only processor of the members, if they may not use all.
    processor: Option<usize>,
    /// Where instrumented members write their profile.
    profiles: Option<PathBuf>,
    dir: tempfile::TempDir,
    /// Only with the configuration of production.
    setup: Option<Setup>,
    access: Access,
}

/// The addresses of a member.
pub struct Urls {
    pub client: String,
    peer: String,
}

impl Urls {
    pub fn new(scheme: &str) -> Self {
        // `meridian init` uses the next port for peers.
        let port = test_support::ports::consecutive(2);
        let url = |port| format!("{scheme}://127.0.0.1:{port}");
        Self { client: url(port), peer: url(port + 1) }
    }

    /// The flags of etcd, which Meridian understands, too, for the member with these addresses.
    fn flags(&self, i: usize, all: &[Self]) -> Vec<(&'static str, String)> {
        let initial = all.iter().enumerate().map(|(i, urls)| format!("m{i}={}", urls.peer));
        vec![
            ("--name", format!("m{i}")),
            ("--listen-client-urls", self.client.clone()),
            ("--advertise-client-urls", self.client.clone()),
            ("--listen-peer-urls", self.peer.clone()),
            ("--initial-advertise-peer-urls", self.peer.clone()),
            ("--initial-cluster", initial.collect::<Vec<_>>().join(",")),
            ("--initial-cluster-state", "new".into()),
            ("--initial-cluster-token", "compare".into()),
        ]
    }
}

/// What differs between the clusters of rows.
#[derive(Default)]
struct Variant<'a> {
    is_production: bool,
    flags: &'a [(&'a str, String)],
    processor: Option<usize>,
    /// By default, it is larger than any row needs.
    quota_bytes: Option<u64>,
}

struct Member {
    process: Process,
    /// The processor time that the process had used when the cluster was ready, in microseconds.
    start_cpu_us: u64,
    program: PathBuf,
    arguments: Vec<String>,
    client_url: String,
}

/// The first line of `etcd --version`.
pub fn version(etcd: &Path) -> Result<String, BenchError> {
    let output = Command::new(etcd).arg("--version").output()?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or("unknown").to_owned())
}

/// Waits until the disk has finished the work of the previous run: just removing its files can delay flushes of the
/// next run by hundreds of milliseconds.
pub fn wait_for_idle_disk(dir: &Path) -> Result<(), BenchError> {
    Command::new("sync").arg("-f").arg(dir).status()?;
    std::thread::sleep(Duration::from_secs(1));
    Ok(())
}

impl Cluster {
    /// Starts three members as in production, unless the arguments say `--plain`. Waits until each answers a linearizable read.
    pub async fn start(product: Product, arguments: &Arguments) -> Result<Self, BenchError> {
        let variant = Variant { is_production: !arguments.plain, ..Variant::default() };
        Self::start_members(product, arguments, variant).await
    }

    /// Starts members without TLS, authentication and encryption, for rows that set up what they measure.
    pub async fn start_plain(product: Product, arguments: &Arguments) -> Result<Self, BenchError> {
        Self::start_with(product, arguments, &[]).await
    }

    /// As [`Cluster::start_plain`], with more flags and their values for all members.
    pub async fn start_with(
        product: Product,
        arguments: &Arguments,
        flags: &[(&str, String)],
    ) -> Result<Self, BenchError> {
        Self::start_members(product, arguments, Variant { flags, ..Variant::default() }).await
    }

    /// As [`Cluster::start`], with all members on one processor.
    pub async fn start_on(
        product: Product,
        arguments: &Arguments,
        processor: usize,
    ) -> Result<Self, BenchError> {
        let (is_production, processor) = (!arguments.plain, Some(processor));
        let variant = Variant { is_production, processor, ..Variant::default() };
        Self::start_members(product, arguments, variant).await
    }

    /// Starts members as in production, with a quota that a row can fill.
    pub async fn start_with_quota(
        product: Product,
        arguments: &Arguments,
        bytes: u64,
    ) -> Result<Self, BenchError> {
        let variant =
            Variant { is_production: true, quota_bytes: Some(bytes), ..Variant::default() };
        Self::start_members(product, arguments, variant).await
    }

    async fn prepare(
        product: Product,
        arguments: &Arguments,
        variant: Variant<'_>,
    ) -> Result<Self, BenchError> {
        let dir = tempfile::TempDir::new_in(&arguments.dir)?;
        let all = [if variant.is_production { "https" } else { "http" }; 3].map(Urls::new);
        let mut setup = None;
        if variant.is_production {
            setup = Some(Setup::write(&arguments.meridian, dir.path(), &all).await?);
        }
        let (program, command) = match product {
            Product::Meridian => (&arguments.meridian, "server --log-level warn"),
            Product::Etcd => (&arguments.etcd, "--logger zap --log-level error"),
        };

        let mut members = vec![];
        for (i, urls) in all.iter().enumerate() {
            let data = dir.path().join(format!("m{i}"));
            let mut flags = match (&setup, product) {
                (None, _) => urls.flags(i, &all),
                (Some(setup), Product::Etcd) => {
                    [&urls.flags(i, &all), &setup.etcd_flags(i)[..]].concat()
                }
                (Some(setup), Product::Meridian) => vec![("--config", setup.install(i, &data)?)],
            };
            flags.push(("--data-dir", data.display().to_string()));
            flags.push((
                "--quota-backend-bytes",
                variant.quota_bytes.unwrap_or(8 << 30).to_string(),
            ));
            let flags = flags.iter().chain(variant.flags).flat_map(|(flag, value)| [*flag, value]);

            members.push(Member {
                process: Process::new(dir.path().join(format!("m{i}.log"))),
                start_cpu_us: 0,
                program: program.clone(),
                arguments: command.split(' ').chain(flags).map(String::from).collect(),
                client_url: urls.client.clone(),
            });
        }

        let access = setup.as_ref().map(Setup::anonymous).transpose()?.unwrap_or_default();
        let (processor, profiles) = (variant.processor, arguments.profiles.clone());
        Ok(Self { members, processor, profiles, dir, setup, access })
    }

    async fn start_members(
        product: Product,
        arguments: &Arguments,
        variant: Variant<'_>,
    ) -> Result<Self, BenchError> {
        wait_for_idle_disk(&arguments.dir)?;
        let mut cluster = Self::prepare(product, arguments, variant).await?;
        for i in 0..3 {
            cluster.spawn(i)?;
        }

        // `meridian init finish` waits by itself.
        if product == Product::Etcd {
            cluster.wait_ready(0).await?;
        }
        if let Some(setup) = &cluster.setup {
            setup.finish(product, &cluster.url(0)?).await?;
            cluster.access = setup.user(&cluster.url(0)?).await?;
        }
        for i in 0..3 {
            cluster.wait_ready(i).await?;
        }

        for member in &mut cluster.members {
            if let Some(id) = member.process.id() {
                member.start_cpu_us = process::cpu_us(id)?;
            }
        }
        Ok(cluster)
    }

    /// Starts or restarts a member's process.
    pub fn spawn(&mut self, i: usize) -> Result<(), BenchError> {
        let processor = self.processor;
        // With `%m`, all members add their counts to one file.
        let profile =
            self.profiles.as_ref().map(|dir| ("LLVM_PROFILE_FILE", dir.join("%m.profraw")));
        let member = self.member_mut(i)?;
        let mut command = Command::new(&member.program);
        if let Some(processor) = processor {
            command = Command::new("taskset");
            command.args(["-c", &processor.to_string()]).arg(&member.program);
        }
        let started = member.process.spawn(command.args(&member.arguments).envs(profile));
        started.map_err(|e| BenchError::new(format!("{}: {e}", member.program.display())))?;
        member.start_cpu_us = 0;
        Ok(())
    }

    /// Kills a member with SIGKILL and reaps it.
    pub fn kill(&mut self, i: usize) -> Result<(), BenchError> {
        let member = self.member_mut(i)?;
        if let Some(id) = member.process.id() {
            usage::add(id, member.start_cpu_us)?;
        }
        member.process.kill();
        Ok(())
    }

    /// Sends SIGTERM to all members, and waits up to a minute for their end.
    fn terminate(&mut self) {
        for member in &self.members {
            // This fails if the row has killed the member.
            let _ = member.process.signal(Signal::TERM);
        }

        let deadline = Instant::now() + Duration::from_secs(60);
        for Member { process, .. } in &mut self.members {
            while process.ended().is_none() && process.is_started() && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(10));
            }
        }
    }

    /// Waits until a member answers a linearizable read. Fails after two minutes.
    pub async fn wait_ready(&mut self, i: usize) -> Result<(), BenchError> {
        let deadline = Instant::now() + Duration::from_secs(120);
        loop {
            if self.try_read(i).await.is_ok() {
                return Ok(());
            }
            let member = self.member_mut(i)?;
            if let Some(status) = member.process.ended() {
                let log = member.process.last_lines(5);
                return Err(BenchError::new(format!("member {i} ended with {status}:\n{log}")));
            }
            if Instant::now() > deadline {
                return Err(BenchError::new(format!("member {i} is not ready after two minutes")));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until the process of a member ends by itself. Fails after a minute.
    pub async fn wait_for_end(&mut self, i: usize) -> Result<(), BenchError> {
        let deadline = Instant::now() + Duration::from_secs(60);
        while Instant::now() < deadline {
            let process = &mut self.member_mut(i)?.process;
            if process.ended().is_some() || !process.is_started() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Err(BenchError::new(format!("member {i} still runs after a minute")))
    }

    async fn try_read(&mut self, i: usize) -> Result<(), BenchError> {
        let channel = self.connect(i).await?;
        let request = pb::RangeRequest { key: "ready".into(), ..Default::default() };
        let call = async move { KvClient::new(channel).range(request).await };
        let read = tokio::time::timeout(Duration::from_secs(2), call).await;
        let read = read.map_err(|_| BenchError::new("timed out"))?;

        // A member of etcd forgets its tokens when it restarts.
        if let (Err(refusal), Some(setup)) = (&read, &self.setup)
            && refusal.code() == tonic::Code::Unauthenticated
        {
            self.access = setup.user(&self.url(i)?).await?;
        }
        Ok(read.map(drop)?)
    }

    /// Opens a new connection to a member.
    pub async fn connect(&self, i: usize) -> Result<Channel, BenchError> {
        self.access.channel(&self.url(i)?).await
    }

    /// The same without the token, for the clients of Meridian's own API.
    pub async fn connect_anonymously(
        &self,
        i: usize,
    ) -> Result<tonic::transport::Channel, BenchError> {
        self.access.anonymous_channel(&self.url(i)?).await
    }

    /// The access of the loads.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// The access of the administrator.
    pub async fn root_access(&self) -> Result<Access, BenchError> {
        match &self.setup {
            Some(setup) => setup.root(&self.url(0)?).await,
            None => Ok(Access::default()),
        }
    }

    /// Opens `count` connections, distributed over the members.
    pub async fn connections(&self, count: usize) -> Result<Vec<Channel>, BenchError> {
        let mut channels = vec![];
        for i in 0..count {
            channels.push(self.connect(i % self.members.len()).await?);
        }
        Ok(channels)
    }

    /// Finds the leader. Waits while there is none: a stalled disk may just have caused an election.
    pub async fn leader(&self) -> Result<usize, BenchError> {
        let root = self.root_access().await?;
        for _ in 0..100 {
            for i in 0..self.members.len() {
                let Ok(channel) = root.channel(&self.url(i)?).await else {
                    continue;
                };
                let status = MaintenanceClient::new(channel).status(pb::StatusRequest {}).await?;
                let status = status.into_inner();
                if status.header.is_some_and(|h| h.member_id == status.leader) {
                    return Ok(i);
                }
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Err(BenchError::new("no member reports itself as the leader"))
    }

    /// The client URL of a member.
    pub fn url(&self, i: usize) -> Result<String, BenchError> {
        let member = self.members.get(i).ok_or_else(|| BenchError::new("no such member"))?;
        Ok(member.client_url.clone())
    }

    /// The directory of this run.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The data directory that a member had at its first start.
    pub fn data_dir(&self, i: usize) -> PathBuf {
        self.dir.path().join(format!("m{i}"))
    }

    /// The value of a flag of a member.
    pub fn flag(&self, i: usize, flag: &str) -> Result<String, BenchError> {
        let member = self.members.get(i);
        let mut arguments = member.into_iter().flat_map(|member| &member.arguments);
        arguments.find(|argument| *argument == flag);
        let value = arguments.next().cloned();
        value.ok_or_else(|| BenchError::new(format!("a member has no flag {flag}")))
    }

    /// Changes a flag of a member for its next start.
    pub fn set_flag(&mut self, i: usize, flag: &str, value: &str) -> Result<(), BenchError> {
        let mut arguments = self.member_mut(i)?.arguments.iter_mut();
        arguments.find(|argument| *argument == flag);
        let current = arguments.next();
        let current = current.ok_or_else(|| BenchError::new(format!("no flag {flag}")))?;
        value.clone_into(current);
        Ok(())
    }

    /// Runs a command of the product with the client URL of a member, and returns its output.
    pub async fn command(&self, i: usize, words: &[&str]) -> Result<String, BenchError> {
        let url = self.url(i)?;
        let program = self.members.get(i).map(|member| member.program.clone());
        let program = program.ok_or_else(|| BenchError::new("no such member"))?;
        let mut command = tokio::process::Command::new(program);
        command.args(words).env("MERIDIAN_ENDPOINTS", url).stdin(Stdio::null()).kill_on_drop(true);
        let done = command.output().await?;
        if !done.status.success() {
            let error = String::from_utf8_lossy(&done.stderr);
            return Err(BenchError::new(format!("{words:?} failed: {error}")));
        }
        Ok(String::from_utf8_lossy(&done.stdout).into_owned())
    }

    /// Resident memory of each member, in bytes.
    pub fn rss_bytes(&self) -> Result<Vec<u64>, BenchError> {
        self.pids().into_iter().map(process::rss_bytes).collect()
    }

    /// As [`Cluster::rss_bytes`], without the pages of the program.
    pub fn data_bytes(&self) -> Result<Vec<u64>, BenchError> {
        self.pids().into_iter().map(process::data_bytes).collect()
    }

    /// Returns a function that reports the CPU time used by all members together, in microseconds.
    pub fn cpu_clock(&self) -> impl Fn() -> Result<u64, BenchError> + Send + 'static {
        let pids = self.pids();
        move || pids.iter().copied().map(process::cpu_us).sum()
    }

    /// As [`Cluster::cpu_clock`], for the number of task switches.
    pub fn switch_clock(&self) -> impl Fn() -> Result<u64, BenchError> + Send + 'static {
        let pids = self.pids();
        move || pids.iter().copied().map(process::switches).sum()
    }

    /// The number of members.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(|m| m.process.id()).collect()
    }

    fn member_mut(&mut self, i: usize) -> Result<&mut Member, BenchError> {
        self.members.get_mut(i).ok_or_else(|| BenchError::new("no such member"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // A killed process writes no profile.
        if self.profiles.is_some() {
            self.terminate();
        }
        for i in 0..self.members.len() {
            // This fails if the process has already ended.
            let _ = self.kill(i);
        }
    }
}

//! Members as real processes on the loopback interface or on the test bed, with real data directories.
//!
//! ```text
//!   clients --> member m0 --> links 0>1, 0>2 --> the others
//!                  |
//!                  '--> interposer or volume --> its data directory
//! ```
//!
//! The links between members and the layers between a member and its disk are prepared before the members start; a
//! [`ClusterConfig`] describes them. If a member stops unexpectedly, this is recorded and counts as a violation, unless
//! the run caused it.

pub mod certificate;
mod config;
pub mod endpoints;
mod flags;
pub mod interposer;
pub mod links;
mod production;
mod sources;
mod volume;

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use rustix::process::Signal;
use test_support::launcher::{Process, SMALL_LOG};

use self::certificate::CertificateAuthority;
pub use self::config::{ClusterConfig, REGIONS, ROTATION_TARGET, region};
use self::endpoints::Endpoints;
use self::interposer::Interposer;
use self::links::Links;
use self::volume::Volume;
use crate::bed::{self, BedError, Network};

/// How many lines of a log an error shows.
const LOG_LINES: usize = 15;

/// The product under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Product {
    Meridian,
    /// The control: it must pass all checks of its own guarantees.
    Etcd,
}

/// Why an operation on the cluster failed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// An error of the operating system.
    #[error("{0}: {1}")]
    Io(&'static str, #[source] std::io::Error),
    /// This machine lacks something that the run needs.
    #[error("not possible on this machine: {0}")]
    Machine(&'static str),
    #[error(transparent)]
    Bed(#[from] BedError),
    /// A member did not become ready.
    #[error(
        "member {member} stopped or was not ready within {seconds} s; its log ends with:\n{log}"
    )]
    NotReady {
        member: usize,
        /// The timeout.
        seconds: u64,
        log: String,
    },
    /// A request failed that must succeed.
    #[error("{0}")]
    Request(String),
}

impl From<tonic::Status> for ClusterError {
    fn from(status: tonic::Status) -> Self {
        Self::Request(format!("{:?}: {}", status.code(), status.message()))
    }
}

impl From<tonic::transport::Error> for ClusterError {
    fn from(error: tonic::transport::Error) -> Self {
        Self::Request(format!("{error:?}"))
    }
}

/// A cluster of real processes. They are killed on drop.
pub struct Cluster {
    members: Vec<Member>,
    /// The client URLs of the members.
    pub endpoints: Endpoints,
    /// The links between the members, if network faults are possible.
    pub links: Option<Links>,
    /// The network between the regions, if the members run on the test bed.
    network: Option<Network>,
    /// The library that injects disk and clock faults, if they are possible.
    pub interposer: Option<Interposer>,
    /// The CA of the certificates, if members use TLS.
    pub authority: Option<CertificateAuthority>,
    /// The port of the target whose credentials are rotated, if there is one.
    pub target_port: Option<u16>,
    unexpected_stops: Vec<String>,
    _dir: Option<tempfile::TempDir>,
}

struct Member {
    process: Process,
    paused: bool,
    program: PathBuf,
    arguments: Vec<String>,
    data: PathBuf,
    /// The size of the files of its replicated log.
    segment_bytes: u32,
    volume: Option<Volume>,
    /// Its host on the test bed.
    host: Option<String>,
}

/// The state of a member's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// The process runs.
    Running,
    /// The process is paused with SIGSTOP.
    Paused,
    /// There is no process.
    NotRunning,
}

impl Cluster {
    /// Starts the members and waits until each answers a linearizable read.
    pub async fn start(config: &ClusterConfig) -> Result<Self, ClusterError> {
        let mut cluster = if config.regions {
            Self::install(config).await?
        } else {
            Self::prepare(config).await?
        };
        for i in 0..cluster.len() {
            cluster.start_member(i)?;
        }
        for i in 0..cluster.len() {
            cluster.wait_ready(i, 60).await?;
        }
        Ok(cluster)
    }

    /// The network between the regions.
    pub fn network(&self) -> Result<&Network, BedError> {
        self.network.as_ref().ok_or(BedError::Outside)
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether there are no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The data directory of a member.
    pub fn data(&self, i: usize) -> &Path {
        self.members.get(i).map_or(Path::new(""), |m| &m.data)
    }

    /// The advertised peer URL of a member: its flag `--initial-advertise-peer-urls`.
    pub fn peer_url(&self, i: usize) -> Option<&str> {
        let arguments = &self.members.get(i)?.arguments;
        let at = arguments.iter().position(|flag| flag == "--initial-advertise-peer-urls")?;
        arguments.get(at + 1).map(String::as_str)
    }

    /// Fills a member's file system, if it has a separate one.
    pub fn fill(&self, i: usize) -> Result<(), ClusterError> {
        match self.members.get(i).and_then(|m| m.volume.as_ref()) {
            Some(volume) => volume.fill(),
            None => Ok(()),
        }
    }

    /// Frees the space in all file systems again.
    pub fn free_space(&self) {
        for volume in self.members.iter().filter_map(|m| m.volume.as_ref()) {
            volume.free();
        }
    }

    /// The state of a member. If its process has stopped unexpectedly, this is recorded.
    pub fn state(&mut self, i: usize) -> ProcessState {
        let Some(member) = self.members.get_mut(i) else {
            return ProcessState::NotRunning;
        };
        if let Some(status) = member.process.ended() {
            self.unexpected_stops.push(format!(
                "member {i} stopped unexpectedly ({status}); its log ends with:\n{}",
                member.process.last_lines(LOG_LINES)
            ));
        }
        match member.process.id() {
            None => ProcessState::NotRunning,
            Some(_) if member.paused => ProcessState::Paused,
            Some(_) => ProcessState::Running,
        }
    }

    /// Returns and clears the list of members that stopped unexpectedly, or did not stop when they should.
    pub fn take_unexpected_stops(&mut self) -> Vec<String> {
        for i in 0..self.len() {
            self.state(i);
        }
        std::mem::take(&mut self.unexpected_stops)
    }

    /// Waits until a member stops because its disk has failed. If it does not, this is recorded and the member is
    /// killed.
    pub async fn wait_for_stop(&mut self, i: usize, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let before = self.unexpected_stops.len();
        while Instant::now() < deadline {
            if self.state(i) == ProcessState::NotRunning {
                self.unexpected_stops.truncate(before);
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.unexpected_stops
            .push(format!("member {i} still ran {timeout:?} after its disk had failed"));
        self.kill(i);
    }

    /// How many lines of a member's log contain a text.
    pub fn count_in_log(&self, i: usize, text: &str) -> usize {
        let log = self.members.get(i).map(|member| member.process.whole_log()).unwrap_or_default();
        log.lines().filter(|line| line.contains(text)).count()
    }

    /// The process id of a member, if it has a process.
    pub fn process(&self, i: usize) -> Option<u32> {
        self.members.get(i)?.process.id()
    }

    /// The resident memory of a member's process, in bytes.
    pub fn memory(&self, i: usize) -> u64 {
        let status = self.process(i).map(|id| format!("/proc/{id}/status"));
        let status = status.and_then(|path| std::fs::read_to_string(path).ok());
        let mut lines = status.as_deref().unwrap_or_default().lines();
        let resident = lines.find_map(|line| line.strip_prefix("VmRSS:"));
        let kibibytes =
            resident.and_then(|rest| rest.split_ascii_whitespace().next()?.parse().ok());
        kibibytes.unwrap_or(0_u64) << 10
    }

    /// Starts a member's process, if it has none.
    pub fn start_member(&mut self, i: usize) -> Result<(), ClusterError> {
        if self.state(i) != ProcessState::NotRunning {
            return Ok(());
        }
        let Some(member) = self.members.get_mut(i) else {
            return Ok(());
        };

        let mut command_line =
            member.volume.as_ref().map(Volume::command_prefix).unwrap_or_default();
        command_line.extend(member.host.as_deref().map(bed::command_prefix).unwrap_or_default());
        command_line.push(member.program.display().to_string());
        command_line.extend(member.arguments.iter().cloned());
        let (program, arguments) =
            command_line.split_first().ok_or(ClusterError::Machine("no program"))?;
        let mut command = Command::new(program);
        command.args(arguments).env(SMALL_LOG.0, member.segment_bytes.to_string());
        if let Some(interposer) = &self.interposer {
            command.envs(interposer.variables(i, &member.data));
        }

        member.process.spawn(&mut command).map_err(|e| ClusterError::Io("start of a member", e))?;
        if let (Some(links), Some(id)) = (&self.links, member.process.id()) {
            links.set_process(i, id);
        }
        member.paused = false;
        Ok(())
    }

    /// `kill -9`, and reaps the process.
    pub fn kill(&mut self, i: usize) {
        if let Some(member) = self.members.get_mut(i) {
            member.process.kill();
        }
    }

    /// Sends SIGTERM and waits for the end of the process. Returns a description if it did not stop cleanly.
    pub async fn terminate(&mut self, i: usize, timeout: Duration) -> Option<String> {
        self.signal(i, Signal::TERM, false);
        let process = &mut self.members.get_mut(i).filter(|it| it.process.is_started())?.process;
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline {
            if let Some(status) = process.ended() {
                return (!is_clean_stop(status)).then(|| format!("member {i} ended with {status}"));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        process.kill();
        Some(format!("member {i} was still running {timeout:?} after SIGTERM"))
    }

    /// Pauses the process with SIGSTOP.
    pub fn pause(&mut self, i: usize) {
        self.signal(i, Signal::STOP, true);
    }

    /// Resumes the process with SIGCONT.
    pub fn resume(&mut self, i: usize) {
        self.signal(i, Signal::CONT, false);
    }

    fn signal(&mut self, i: usize, signal: Signal, paused: bool) {
        if self.state(i) == ProcessState::NotRunning {
            return;
        }
        if let Some(member) = self.members.get_mut(i)
            && member.process.signal(signal).is_ok()
        {
            member.paused = paused;
        }
    }

    /// Finds a running member that reports itself as the leader.
    pub async fn leader(&mut self) -> Option<usize> {
        for i in 0..self.len() {
            if self.state(i) != ProcessState::Running {
                continue;
            }
            let Ok(status) = self.endpoints.status(i).await else {
                continue;
            };
            if status.header.is_some_and(|header| header.member_id == status.leader) {
                return Some(i);
            }
        }
        None
    }

    /// Waits until a member answers a linearizable read.
    pub async fn wait_ready(&mut self, i: usize, seconds: u64) -> Result<(), ClusterError> {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < deadline && self.state(i) != ProcessState::NotRunning {
            let attempt = async {
                let mut kv = KvClient::new(self.endpoints.connect(i).await?);
                let request = pb::RangeRequest { key: "ready".into(), ..Default::default() };
                Ok::<_, ClusterError>(kv.range(request).await.map(|_| ())?)
            };
            if let Ok(Ok(())) = tokio::time::timeout(Duration::from_secs(2), attempt).await {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let log = self.members.get(i).map(|member| member.process.last_lines(LOG_LINES));
        Err(ClusterError::NotReady { member: i, seconds, log: log.unwrap_or_default() })
    }
}

/// Whether a member stopped cleanly after SIGTERM: etcd is terminated by the signal itself.
fn is_clean_stop(status: ExitStatus) -> bool {
    status.success() || status.signal() == Some(Signal::TERM.as_raw())
}

//! A member of the simulated cluster. Its disk and settings persist; everything else belongs to an *incarnation*, which
//! lasts from a start to the next kill.
//!
//! A member runs production code: the log with its recovery, history, the state machine, snapshots and replication. The
//! parts are started in the same order as in `node/server/src/run/boot.rs`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_domain::revision::LogId;
use meridian_raft::runtime::TcpListener;
use meridian_raft::{MemberAddress, MemberStorage, PeerSockets, Replica, Settings, Start};
use meridian_simulated::Host;
use meridian_storage::disk::{Disk, EncryptedDisk};
use meridian_storage::fault::Fault;
use meridian_storage::history;
use meridian_storage::machine::Machine;
use meridian_storage::seal::{Plain, Scrambled, Seal};
use meridian_storage::store::Store;
use meridian_storage::stored_state::{self, SnapshotDirectory};
use meridian_storage::wal::offline::OfflineLog;
use meridian_storage::wal::quarantine::Quarantine;
use meridian_storage::wal::{self, Wal};
use meridian_tasks::jobs::Jobs;
use meridian_tasks::joining::{Joining, Phase};
use meridian_tasks::leases::Lessor;
use meridian_tasks::level::raise;
use meridian_tasks::placement::Controller;
use tokio::sync::mpsc;

use super::disk::SlowDisk;
use super::parts::MemberParts;
use super::plan::Sizes;
use super::requests::{self, WallClock};

/// The interval of lease checkpoints. It is short, so that most leases have at least one checkpoint.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(1);

/// A running member that has started completely. Valid until its host is killed.
#[derive(Clone)]
pub struct ServingMember {
    /// The number of the member in the simulation.
    pub number: usize,
    /// The member id in the cluster.
    pub id: u64,
    /// The number of the current incarnation, from 1.
    pub incarnation: u64,
    /// The simulated machine that runs its tasks.
    pub host: Arc<Host>,
    /// The replication of the log.
    pub replica: Replica,
    /// The state that the member has applied.
    pub store: Store,
    pub clock: WallClock,
    /// The parts that the background tasks share.
    pub parts: Arc<MemberParts>,
    /// The lessor: renews and expires leases while this member is the leader.
    pub lessor: Arc<Lessor<MemberParts>>,
    /// The newest level of record formats that its program supports.
    pub level: u32,
}

impl ServingMember {
    /// The parts that a request needs.
    pub fn request_target(&self) -> requests::RequestTarget<'_> {
        requests::RequestTarget { store: &self.store, replica: &self.replica, clock: &self.clock }
    }
}

/// The failure of a running member: its number, its incarnation and the reason.
pub type MemberFailure = (usize, u64, String);

/// The persistent state and the settings of a member, whether it is running or not.
#[derive(Clone)]
pub struct Member {
    /// The number of the member in the simulation.
    pub number: usize,
    /// The member id in the cluster.
    pub id: u64,
    /// The random number that identifies the data directory.
    pub instance: u64,
    pub disk: SlowDisk,
    /// The number of its simulated machine.
    pub machine: u64,
    /// The host name and port of its peer URL.
    pub authority: String,
    /// The number of starts so far.
    pub incarnation: u64,
    /// The simulated machine, while the member is running or starting.
    pub host: Option<Arc<Host>>,
    /// Whether the member was removed from the cluster. It is then never started again.
    pub removed: bool,
    pub clock: WallClock,
    /// How much too fast its monotonic clock runs, in parts per million. Negative if it is too slow.
    pub drift_ppm: i64,
    /// The newest level of record formats that its program supports. A restart may replace an old program.
    pub level: u32,
    /// Whether the member has ever caught up with the cluster. A real data directory contains the file `joining` until
    /// then.
    pub caught_up: Arc<AtomicBool>,
    /// The last term in which it has acted, which its present disk must therefore contain.
    pub durable_term: u64,
}

/// The settings that all members have in common.
pub struct ClusterSettings {
    pub cluster_id: u64,
    pub initial_members: Vec<MemberAddress>,
    pub sizes: Sizes,
    /// The interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The time without contact to the leader after which a member starts an election, in milliseconds.
    pub election_ms: u64,
    /// Receives the failures of running members.
    pub failures: mpsc::Sender<MemberFailure>,
}

/// The reason why a member did not start.
#[derive(Debug)]
pub enum StartError {
    /// The data on its disk is damaged. The member must be replaced.
    Damaged(String),
    /// Another error. The member can be started again.
    Failed(String),
}

impl StartError {
    pub fn message(&self) -> &str {
        match self {
            Self::Damaged(message) | Self::Failed(message) => message,
        }
    }
}

impl From<Fault> for StartError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Damaged { .. } => Self::Damaged(fault.to_string()),
            _ => Self::Failed(fault.to_string()),
        }
    }
}

impl Member {
    /// The peer URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.authority)
    }

    /// The number of snapshots on its disk.
    pub fn snapshots(&self) -> usize {
        let dir = PathBuf::from(format!("/m{}", self.number)).join("snapshots");
        let names = self.disk.list(&dir).unwrap_or_default();
        names.iter().filter(|name| name.ends_with(".snapshot")).count()
    }

    /// Whether it encrypts its files from the beginning, as half of the members do. The others begin with their second
    /// start, as members that were upgraded.
    pub fn is_always_encrypted(&self) -> bool {
        self.number.is_multiple_of(2)
    }

    fn seal(&self) -> Arc<dyn Seal> {
        if self.is_always_encrypted() || self.incarnation > 1 {
            Arc::new(Scrambled)
        } else {
            Arc::new(Plain)
        }
    }

    fn settings(&self, cluster: &ClusterSettings, start: Start) -> Settings {
        let mut settings = Settings::new(cluster.cluster_id, self.id, self.instance, start);
        let initial_members = cluster.initial_members.iter();
        settings.known_urls = initial_members.flat_map(|member| member.peer_urls.clone()).collect();
        settings.name = format!("m{}", self.number);
        settings.snapshot_log_bytes = cluster.sizes.snapshot_log_bytes;
        settings.entries_kept = cluster.sizes.entries_kept;
        settings.log_bytes_kept = 4 * u64::from(cluster.sizes.segment_bytes);
        settings.heartbeat_interval_ms = cluster.heartbeat_ms;
        settings.election_timeout_ms = cluster.election_ms;
        settings.digest_interval = Duration::from_secs(1);
        let clock = self.clock.clone();
        settings.wall_clock = meridian_raft::WallClock::new(move || clock.unix_ms());
        settings
    }

    /// Starts the member on a new host. The returned task ends when the member is serving or its start has failed.
    pub fn start(
        &mut self,
        cluster: &ClusterSettings,
    ) -> tokio::task::JoinHandle<Result<ServingMember, StartError>> {
        self.incarnation += 1;
        let host = Host::with_drift(self.machine, self.drift_ppm);
        self.host = Some(Arc::clone(&host));
        let is_initial_member = cluster.initial_members.iter().any(|member| member.id == self.id);
        let start = if is_initial_member {
            Start::NewCluster(cluster.initial_members.clone())
        } else {
            Start::Join
        };
        let settings = self.settings(cluster, start);
        let (number, id, incarnation, level) = (self.number, self.id, self.incarnation, self.level);
        let phase = if is_initial_member || self.caught_up.load(Ordering::Relaxed) {
            Phase::Complete
        } else {
            Phase::Joining
        };
        let clock = self.clock.clone();
        let election_timeout = settings.election_timeout();
        let failures = cluster.failures.clone();
        let on_fault: wal::OnFault = Arc::new(move |fault: Fault| {
            // The channel has enough capacity for the failures of a whole run.
            let _ = failures.try_send((number, incarnation, fault.to_string()));
        });
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let (sizes, authority) = (cluster.sizes, self.authority.clone());
        let seal = self.seal();
        let own_host = Arc::clone(&host);
        host.spawn(async move {
            let dir = PathBuf::from(format!("/m{number}"));
            let storage = open(&dir, &disk, &seal, sizes, &on_fault)?;
            let store = storage.machine.store();
            let listener = TcpListener::bind(&authority)
                .map_err(|error| StartError::Failed(error.to_string()))?;
            let sockets = PeerSockets { listeners: vec![listener], tls: None };
            let replica = Replica::start(settings, storage, sockets)
                .await
                .map_err(|error| StartError::Failed(error.to_string()))?;
            let parts = Arc::new(MemberParts {
                id,
                store: store.clone(),
                leadership: replica.watch_state(),
                replica: replica.clone(),
                election_timeout,
                clock: clock.clone(),
                joining: Joining::default(),
                jobs: Jobs::default(),
            });
            parts.joining.begin(phase);
            let lessor = Lessor::new(Arc::clone(&parts), CHECKPOINT_EVERY);
            own_host.spawn(Arc::clone(&lessor).run());
            own_host.spawn(raise(Arc::clone(&parts)));
            own_host.spawn(Controller::new(Arc::clone(&parts)).run());
            Ok(ServingMember {
                number,
                id,
                incarnation,
                host: own_host,
                replica,
                store,
                clock,
                parts,
                lessor,
                level,
            })
        })
    }
}

/// The settings for the log of a member.
pub fn log_settings(sizes: Sizes, on_fault: &wal::OnFault) -> wal::Settings {
    wal::Settings {
        segment_bytes: sizes.segment_bytes,
        batch_bytes: sizes.batch_bytes,
        tail_bytes: sizes.tail_bytes,
        reserve_bytes: sizes.reserve_bytes,
        on_fault: Arc::clone(on_fault),
        ..wal::Settings::default()
    }
}

/// Opens the log and loads the state of a member.
fn open(
    dir: &Path,
    disk: &Arc<dyn Disk>,
    seal: &Arc<dyn Seal>,
    sizes: Sizes,
    on_fault: &wal::OnFault,
) -> Result<MemberStorage, StartError> {
    let log = log_settings(sizes, on_fault);
    let open_log = || Wal::open(Arc::clone(disk), Arc::clone(seal), &dir.join("wal"), log.clone());
    let (wal, recovered) = match open_log() {
        Err(damage) if damage.is_damage() => {
            let machine = load(dir, disk, seal, sizes, on_fault, LogId::default())?;
            let state = machine.map(|machine| machine.store().history().flush()).transpose()?;
            let (dir, damaged_dir) = (&dir.join("wal"), &dir.join("wal.damaged"));
            let log = OfflineLog::open(&**disk, Arc::clone(seal), dir, state.unwrap_or_default())?;
            let log = log.filter(OfflineLog::can_continue).ok_or(damage)?;
            let segment_bytes = sizes.segment_bytes;
            Quarantine { disk: &**disk, seal: &**seal, dir, damaged_dir, segment_bytes }
                .keep_entries(&log)?;
            open_log()?
        }
        opened => opened?,
    };
    let snapshots = dir.join("snapshots");
    disk.create_dir_all(&snapshots)?;
    let purged = recovered.purged.unwrap_or_default();
    let machine = load(dir, disk, seal, sizes, on_fault, purged)?.ok_or_else(|| {
        StartError::Damaged(
            "neither the history nor a snapshot contains the purged log entries".into(),
        )
    })?;
    Ok(MemberStorage { disk: encrypted(disk, seal), wal, recovered, machine, snapshots })
}

/// The disk for snapshots.
fn encrypted(disk: &Arc<dyn Disk>, seal: &Arc<dyn Seal>) -> Arc<dyn Disk> {
    Arc::new(EncryptedDisk::new(Arc::clone(disk), Arc::clone(seal)))
}

/// Returns `None` if neither the history nor a snapshot contains all entries that were purged from the log.
fn load(
    dir: &Path,
    disk: &Arc<dyn Disk>,
    seal: &Arc<dyn Seal>,
    sizes: Sizes,
    on_fault: &wal::OnFault,
    purged: LogId,
) -> Result<Option<Machine>, Fault> {
    let settings = history::Settings {
        disk: Arc::clone(disk),
        reserve_bytes: sizes.reserve_bytes,
        segment_bytes_min: sizes.history_segment_bytes,
        on_fault: Arc::clone(on_fault),
        ..history::Settings::default()
    };
    let (disk, path) = (encrypted(disk, seal), dir.join("snapshots"));
    let snapshots = SnapshotDirectory { disk: &*disk, path: &path };
    stored_state::load(&dir.join("versions"), settings, Arc::clone(seal), snapshots, purged)
}

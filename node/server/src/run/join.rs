//! The start of a member with an empty data directory: it waits until a cluster admits it, or until it may found one.
//!
//! [`meridian_raft::founding`] decides each step, and `service::join` is the side of the leader. The identity is the first thing that is
//! written, and the last step here. So a start that fails or is killed before leaves the directory empty, and one that is killed
//! afterwards continues like any other member.
//!
//! Founding needs a permission: the file [`PERMISSION`] in the data directory, which is deleted when the member has a cluster, a call of
//! `meridian init finish`, or flags: `--join` or `--initial-*`. Even then the member first listens,
//! and founds nothing if a member of a cluster calls it.
//! With both the file and `--initial-*`, the operator vouches that the cluster is new: it is founded at once, as in etcd.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_keyring::slot::file::{self, KeyFileError};
use meridian_member::directory::{Directory, Ids, remove_durably};
use meridian_member::settings::{Settings, check};
use meridian_member::tls::Certificates;
use meridian_raft::founding::{self, Step, Way};
use meridian_raft::identity::{cluster_id, random_id};
use meridian_raft::join::{self, AdmissionError, ExistingCluster};
use meridian_raft::network::tls::{PeerTls, SharedTls};
use meridian_raft::waiting::{self, Calls};
use meridian_store::level;
use meridian_store_proto::peer::{EmptyMember, JoinRequest};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::run::waiting_room::{Wait, WaitingRoom};
use crate::run::{Failure, identity, replaced, systemd};
use crate::service::starting::{self, Ports};

/// The pause between attempts grows with the time of waiting, from this ...
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// ... to this.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// A new reason is reported after this time at the earliest: members that start together wait for each other for a moment.
const REPORT_GAP: Duration = Duration::from_secs(2);
/// The same reason is reported again after this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// Scripts that were written for etcd do not wait long for its first start.
const INITIAL_LISTENING_MAX: Duration = Duration::from_secs(1);

/// The file that allows a member to found a cluster once. It is on the disk of the data, so it does not outlive that.
const PERMISSION: &str = "found-cluster";

/// How long a member listens before it founds a cluster. Members without a leader call their peers after at most two election
/// timeouts, and a leader calls sooner.
fn listening_time(settings: &Settings, way: Way) -> Duration {
    let is_reachable =
        !settings.cluster.initial_cluster.is_empty() || !settings.peer.advertise_urls.is_empty();
    match way {
        Way::Asking => settings.election_timeout() * 4,
        Way::Initial { .. } if is_reachable => {
            (settings.election_timeout() * 2).min(INITIAL_LISTENING_MAX)
        }
        Way::Initial { .. } | Way::Added => Duration::ZERO,
    }
}

/// Why this member may not found a cluster now, with the next step.
fn obstacle_to_founding(settings: &Settings, newcomer: &Newcomer) -> Option<String> {
    let permission = settings.data_dir().join(PERMISSION);
    if let Some(cluster_id) = newcomer.calls.cluster_id() {
        return Some(format!(
            "all listed peers are empty, but cluster {cluster_id:x} counts this member as its own. Name the peer URLs of its other \
             members in `join`, and start this one again"
        ));
    }
    let is_permitted = permission.exists() || newcomer.room.is_founding_requested();
    if newcomer.way == Way::Asking && settings.cluster.join_file.is_some() && !is_permitted {
        let command = if newcomer.room.expects_setup {
            "meridian init finish".into()
        } else {
            format!("touch {}", permission.display())
        };
        return Some(format!(
            "all listed peers are empty, and this member has no permission to found a cluster. Add the peer URLs of the present \
             members to `join`, and start it again; if all are lost, run `meridian recover`. Only for the first start of a new \
             cluster, run `{command}`"
        ));
    }
    (newcomer.began.elapsed() < listening_time(settings, newcomer.way))
        .then(|| "all listed peers are empty; listening for members of an existing cluster".into())
}

/// Lets the member with this data directory found a cluster.
pub fn permit_founding(directory: &Path) -> Result<(), Failure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.and_then(|()| fs::write(directory.join(PERMISSION), "")).map_err(|error| {
        Failure::Directory(format!("writing {PERMISSION} to {}: {error}", directory.display()))
    })
}

/// Deletes the permission to found a cluster.
pub fn end_permission(directory: &Path) -> Result<(), Failure> {
    if !directory.join(PERMISSION).exists() {
        return Ok(());
    }
    remove_durably(directory, PERMISSION).map_err(|error| {
        Failure::Directory(format!("removing {PERMISSION} from {}: {error}", directory.display()))
    })
}

/// A member without an identity.
struct Newcomer {
    own: EmptyMember,
    way: Way,
    calls: Calls,
    room: Arc<WaitingRoom>,
    began: Instant,
}

impl Newcomer {
    fn new(settings: &Settings, directory: &Directory) -> Result<Self, Failure> {
        let (way, expected, listed_urls) = if !settings.cluster.join.is_empty() {
            let former = replaced::former_peers(directory.path());
            (Way::Asking, vec![], [settings.cluster.join.clone(), former].concat())
        } else if settings.cluster.initial_cluster_state == "new" {
            let (ids, members) = identity::of_initial(settings)?;
            let way =
                Way::Initial { cluster_id: ids.cluster, id: ids.member, members: members.len() };
            let expected = members.iter().map(|member| member.id).collect();
            (way, expected, check::listed_peer_urls(settings)?)
        } else {
            (Way::Added, vec![], check::listed_peer_urls(settings)?)
        };
        let own = EmptyMember {
            name: settings.name.clone(),
            peer_urls: settings.advertised_peer_urls().to_vec(),
            listed_urls,
            learner: settings.cluster.join_as_learner,
            process: random_id(),
        };
        let room = Arc::new(WaitingRoom::new(settings));
        let calls = Calls::new(expected, settings.is_from_init());
        Ok(Self { own, way, calls, room, began: Instant::now() })
    }

    /// This member with all peers that it asks. With `--join`, that includes those that have called.
    fn with_callers(&self) -> EmptyMember {
        let mut own = self.own.clone();
        if self.way == Way::Asking {
            own.listed_urls.extend(self.calls.peer_urls());
        }
        own
    }
}

/// The result of one attempt.
enum Attempt {
    /// The member has these ids, and the other members these peer URLs.
    Entered(Ids, Vec<String>),
    Waiting(Wait),
}

/// Gives an empty data directory its identity. Meanwhile it answers other members and health checks.
pub async fn enter(
    settings: &Settings,
    directory: &Directory,
    listeners: &[TcpListener],
    certificates: Option<&Certificates<PeerTls>>,
    ports: Ports<'_>,
) -> Result<(), Failure> {
    let newcomer = Newcomer::new(settings, directory)?;
    let mut shown = newcomer.own.clone();
    let mut silent_time = Duration::ZERO;
    if newcomer.way == Way::Asking {
        // A founder must not learn only after it has an identity that its key file is damaged.
        key_id(settings)?;
    } else {
        // A member with `--join` founds no cluster beside an empty peer that does not list it.
        shown.listed_urls.clear();
        // As with etcd, a client that connects during a usual first start waits for its answer.
        silent_time = listening_time(settings, newcomer.way) + REPORT_GAP;
    }
    let tls = certificates.map(Certificates::current);
    let refuse_clients = async {
        sleep(silent_time).await;
        let room = Arc::clone(&newcomer.room);
        starting::serve(ports, axum::Router::new(), Arc::new(move |name| room.refuse(name))).await
    };
    let (ids, peer_urls) = tokio::select! {
        biased;
        entered = repeat(settings, &newcomer, certificates) => entered?,
        never = waiting::answer_as_empty(listeners, tls.as_ref(), &shown, &newcomer.calls) => match never {},
        never = refuse_clients => match never {},
    };
    let is_founder = match newcomer.way {
        Way::Initial { id, .. } => id == ids.member,
        Way::Asking | Way::Added => cluster_id(&[ids.member]) == ids.cluster,
    };
    Ok(identity::begin(settings, directory, ids, peer_urls, is_founder)?)
}

async fn repeat(
    settings: &Settings,
    newcomer: &Newcomer,
    certificates: Option<&Certificates<PeerTls>>,
) -> Result<(Ids, Vec<String>), Failure> {
    let tls = certificates.map(Certificates::current);
    let began = newcomer.began;
    let (mut reported, mut reported_at) =
        (String::new(), began + listening_time(settings, newcomer.way) / 2);
    loop {
        if newcomer.calls.cluster_id().is_some() {
            end_permission(&settings.data_dir())?;
        }
        let reason = match attempt(settings, newcomer, tls.as_ref()).await? {
            Attempt::Entered(ids, peer_urls) => {
                if !reported.is_empty() {
                    systemd::report_status("");
                }
                return Ok((ids, peer_urls));
            }
            Attempt::Waiting(wait) => {
                newcomer.room.announce(wait.clone());
                wait.reason
            }
        };
        let gap = if reason == reported { REPORT_INTERVAL } else { REPORT_GAP };
        if reported_at.elapsed() >= gap {
            tracing::warn!(reason, "waiting to join a cluster");
            systemd::report_status(&format!("waiting to join a cluster: {reason}"));
            systemd::report_start();
            (reported, reported_at) = (reason, Instant::now());
        }
        sleep((began.elapsed() / 20).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        // The certificate may be the reason, and may have been replaced.
        if !reported.is_empty()
            && let Some(Err(error)) = certificates.map(Certificates::reload)
        {
            tracing::debug!(%error, "could not read the certificates of the peer port again");
        }
    }
}

async fn attempt(
    settings: &Settings,
    newcomer: &Newcomer,
    tls: Option<&SharedTls>,
) -> Result<Attempt, Failure> {
    let (own, way) = (&newcomer.with_callers(), &newcomer.way);
    let answers = founding::survey(own, tls).await;
    let is_initial = matches!(way, Way::Initial { .. });
    let permission = settings.data_dir().join(PERMISSION);
    let has_cluster = newcomer.calls.cluster_id().is_some();
    let wait = |reason| Ok(Attempt::Waiting(Wait { reason, has_cluster }));

    let ids = match founding::decide(own, *way, &answers) {
        Step::Fail(error) => return Err(Failure::Start(error.to_string())),
        Step::Added(added) => identity::of_added(settings, &added)?,
        Step::Follow => identity::of_initial(settings)?.0,
        Step::Found | Step::Wait(_) if is_initial && permission.exists() => {
            identity::of_initial(settings)?.0
        }
        Step::Wait(obstacle) => return wait(obstacle.to_string()),
        Step::Found => {
            if let Some(reason) = obstacle_to_founding(settings, newcomer) {
                return wait(reason);
            }
            if !is_initial {
                tracing::info!("all listed peers are empty; this member founds a new cluster");
                return Ok(Attempt::Entered(identity::of_founder(), own.peer_urls.clone()));
            }
            identity::of_initial(settings)?.0
        }
        Step::Join { cluster, leader_urls } => {
            let request = JoinRequest {
                member: Some(own.clone()),
                region: settings.region.clone(),
                zone: settings.zone.clone(),
                level: level::NEWEST,
                encrypts: settings.encrypts_files(),
                key_id: key_id(settings)?,
                has_key_service: !settings.encryption.kms_socket.is_empty(),
            };
            return ask_leader(settings, &request, &cluster, &leader_urls, tls).await;
        }
    };
    identity::check_directory(settings, &ids, &own.listed_urls, tls).await?;
    let listed = check::initial_cluster(settings)?.into_values().flatten();
    Ok(Attempt::Entered(ids, listed.collect()))
}

async fn ask_leader(
    settings: &Settings,
    request: &JoinRequest,
    cluster: &ExistingCluster,
    leader_urls: &[String],
    tls: Option<&SharedTls>,
) -> Result<Attempt, Failure> {
    let cluster_id = cluster.cluster_id;
    let peer_urls: Vec<String> =
        cluster.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
    let mut reason = String::new();
    for url in leader_urls {
        reason = match join::request_admission(url, tls, request).await {
            Ok(reply) if reply.member_id != 0 => {
                tracing::info!(cluster_id = format!("{cluster_id:x}"), "joining a cluster");
                super::inherited::store(settings, &reply)?;
                let instance = random_id();
                let ids = Ids { cluster: cluster_id, member: reply.member_id, instance };
                return Ok(Attempt::Entered(ids, peer_urls));
            }
            Ok(reply) if reply.is_final => {
                return Err(Failure::Settings(format!(
                    "cluster {cluster_id:x} does not admit this member: {}",
                    reply.refusal
                )));
            }
            Ok(reply) => reply.refusal,
            Err(error @ AdmissionError::NotSupported) => {
                let own_urls = settings.advertised_peer_urls();
                if let Some(added) = cluster.added_with_urls(own_urls) {
                    let ids = identity::of_added(settings, &added)?;
                    identity::check_directory(settings, &ids, leader_urls, tls).await?;
                    return Ok(Attempt::Entered(ids, peer_urls));
                }
                format!(
                    "{error}. Upgrade it, or run `meridian member add {} --peer-urls {}`, after `member remove` if this member \
                     replaces a lost one",
                    settings.name,
                    own_urls.join(",")
                )
            }
            Err(error) => error.to_string(),
        };
    }
    let reason = format!("cluster {cluster_id:x} does not admit it yet: {reason}");
    Ok(Attempt::Waiting(Wait { reason, has_cluster: true }))
}

/// The id of the key in the configured key file; empty if the file does not exist. It is not created here: a new key is never the one of
/// an existing cluster.
fn key_id(settings: &Settings) -> Result<Option<Bytes>, Failure> {
    let path = &settings.encryption.key_file;
    if path.is_empty() {
        return Ok(None);
    }
    let id = file::read(Path::new(path)).and_then(|key| key.id().map_err(KeyFileError::from));
    match id {
        Ok(id) => Ok(Some(Bytes::copy_from_slice(&id.to_bytes()))),
        Err(KeyFileError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            Ok(Some(Bytes::new()))
        }
        Err(error) => Err(Failure::Settings(format!("--encryption-key-file: {error}"))),
    }
}

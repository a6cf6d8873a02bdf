//! The start of a member with an empty data directory and `--join`: it waits until a cluster admits it, or until it is the founder.
//!
//! [`meridian_raft::founding`] decides each step, and `service::join` is the side of the leader. The identity is the first thing that is
//! written, and the last step here. So a start that fails or is killed before leaves the directory empty, and one that is killed
//! afterwards continues like any other member.
//!
//! Founding needs a permission: the file [`PERMISSION`] in the data directory, which is deleted when the member has a cluster, or
//! `--join` as a flag or variable. Even then the member first listens, and founds nothing if a member of a cluster calls it.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::level;
use meridian_keyring::slot::file::{self, KeyFileError};
use meridian_proto::peer::{EmptyMember, JoinRequest};
use meridian_raft::founding::{self, Step};
use meridian_raft::identity::random_id;
use meridian_raft::join::{self, AdmissionError, ExistingCluster};
use meridian_raft::network::tls::{PeerTls, SharedTls};
use meridian_raft::waiting;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::directory::{Directory, Ids, remove_durably};
use crate::run::{Failure, identity, replaced, systemd};
use crate::service::starting::{self, Ports};
use crate::settings::Settings;
use crate::status::EtcdError;
use crate::tls::Certificates;

/// The pause between attempts grows with the time of waiting, from this ...
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// ... to this.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// A new reason is reported after this time at the earliest: members that start together wait for each other for a moment.
const REPORT_GAP: Duration = Duration::from_secs(2);
/// The same reason is reported again after this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// The file that allows a member to found a cluster once. It is on the disk of the data, so it does not outlive that.
const PERMISSION: &str = "found-cluster";
/// A founder listens for this many election timeouts. Members without a leader call their peers after at most two.
const LISTENING_TIMEOUTS: u32 = 4;

/// Why this member may not found a cluster now, with the next step. `called_by` is zero if no cluster has called it.
fn obstacle_to_founding(settings: &Settings, called_by: u64, waited: Duration) -> Option<String> {
    let permission = settings.data_dir().join(PERMISSION);
    if called_by != 0 {
        return Some(format!(
            "all listed peers are empty, but cluster {called_by:x} counts this member as its own. Add the peer URLs of its other \
             members to `join`, and start this one again"
        ));
    }
    if !settings.cluster.join_may_found && !permission.exists() {
        return Some(format!(
            "all listed peers are empty, and this member has no permission to found a cluster. Add the peer URLs of the present \
             members to `join`, and start it again; if all are lost, run `meridian recover`. Only for the first start of a new \
             cluster, run `touch {}`",
            permission.display()
        ));
    }
    (waited < settings.election_timeout() * LISTENING_TIMEOUTS)
        .then(|| "all listed peers are empty; listening for members of an existing cluster".into())
}

fn end_permission(directory: &Path) -> Result<(), Failure> {
    remove_durably(directory, PERMISSION).map_err(|error| {
        Failure::Directory(format!("removing {PERMISSION} from {}: {error}", directory.display()))
    })
}

/// The result of one attempt.
enum Attempt {
    /// The member has these ids, and the other members these peer URLs.
    Entered(Ids, Vec<String>),
    /// The reason, with the next step.
    Waiting(String),
}

/// Gives an empty data directory its identity. Meanwhile it answers other members and health checks.
pub async fn enter(
    settings: &Settings,
    directory: &Directory,
    listeners: &[TcpListener],
    certificates: Option<&Certificates<PeerTls>>,
    ports: Ports<'_>,
) -> Result<(), Failure> {
    // A founder must not learn only after it has an identity that its key file is damaged.
    key_id(settings)?;
    let own = EmptyMember {
        name: settings.name.clone(),
        peer_urls: settings.advertised_peer_urls().to_vec(),
        listed_urls: [settings.cluster.join.clone(), replaced::former_peers(directory.path())]
            .concat(),
        learner: settings.cluster.join_as_learner,
        process: random_id(),
    };
    let tls = certificates.map(Certificates::current);
    let called_by = AtomicU64::new(0);
    let (ids, peer_urls) = tokio::select! {
        entered = repeat(settings, &own, certificates, &called_by) => entered?,
        never = waiting::answer_as_empty(listeners, tls.as_ref(), &own, &called_by) => match never {},
        never = starting::serve(ports, axum::Router::new(), || EtcdError::Joining) => match never {},
    };
    identity::begin(settings, directory, ids, peer_urls)?;
    end_permission(directory.path())
}

async fn repeat(
    settings: &Settings,
    own: &EmptyMember,
    certificates: Option<&Certificates<PeerTls>>,
    called_by: &AtomicU64,
) -> Result<(Ids, Vec<String>), Failure> {
    let tls = certificates.map(Certificates::current);
    let began = Instant::now();
    let (mut reported, mut reported_at) = (String::new(), began);
    loop {
        let obstacle =
            || obstacle_to_founding(settings, called_by.load(Ordering::Relaxed), began.elapsed());
        if called_by.load(Ordering::Relaxed) != 0 {
            end_permission(&settings.data_dir())?;
        }
        let reason = match attempt(settings, own, tls.as_ref(), obstacle).await? {
            Attempt::Entered(ids, peer_urls) => {
                if !reported.is_empty() {
                    systemd::report_status("");
                }
                return Ok((ids, peer_urls));
            }
            Attempt::Waiting(reason) => reason,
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
    own: &EmptyMember,
    tls: Option<&SharedTls>,
    obstacle: impl FnOnce() -> Option<String>,
) -> Result<Attempt, Failure> {
    let answers = founding::survey(own, tls).await;
    match founding::decide(own, &answers) {
        Step::Wait(obstacle) => Ok(Attempt::Waiting(obstacle.to_string())),
        Step::Found => {
            if let Some(reason) = obstacle() {
                return Ok(Attempt::Waiting(reason));
            }
            tracing::info!("all listed peers are empty; this member founds a new cluster");
            Ok(Attempt::Entered(identity::of_founder(), own.peer_urls.clone()))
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
            ask_leader(settings, &request, &cluster, &leader_urls, tls).await
        }
    }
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
    Ok(Attempt::Waiting(format!("cluster {cluster_id:x} does not admit it yet: {reason}")))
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

//! Restores a lost cluster from a backup. Then a member of the old cluster returns with its old data.
//!
//! ```text
//!   old cluster   m0 m1 m2 --backup--> all stop              m2 returns
//!   new cluster            `-----------> m0 m1 serve  ----------> m0 m1 reject it and keep serving
//! ```
//!
//! Both clusters are founded with the same names, peer URLs and token. The new m2 is never started, so the new members
//! do not know the instance id of any data directory for m2. Only the cluster id shows them that the old m2 belongs to
//! another cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::level;
use meridian_domain::revision::LogId;
use meridian_proto::peer::{HelloRefusal, Lane};
use meridian_raft::encoding::{initial_membership, initial_vote};
use meridian_raft::identity;
use meridian_raft::network::dial::{self, DialError};
use meridian_raft::roster::Identity;
use meridian_simulated::Host;
use meridian_simulated::random::SeededRng;
use meridian_storage::disk::{Disk, EncryptedDisk};
use meridian_storage::fault::Fault;
use meridian_storage::machine::for_new_cluster;
use meridian_storage::seal::{Plain, Scrambled};
use meridian_storage::snapshot::restore::RestoredRows;
use meridian_storage::snapshot::write::write_rows;
use meridian_storage::snapshot::{self, SnapshotFile};
use meridian_storage::wal::{self, Wal};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::CLUSTER_TOKEN;
use super::cluster::Cluster;
use super::convergence::{FaultFreePhase, converge};
use super::disk::SlowDisk;
use super::member::{ClusterSettings, ServingMember, log_settings};
use super::nemesis::Nemesis;
use super::plan::Plan;
use super::record::Record;
use crate::invariant::Violations;

/// The first log position of a restored cluster.
const FIRST_LOG_ID: LogId = LogId { term: 1, index: 1 };
/// How long the returned member tries to connect to the new cluster.
const RECONNECT_TIME: Duration = Duration::from_secs(5);
/// The timeout for connecting to a member of the new cluster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A snapshot file on the disk of a member.
struct Backup {
    disk: EncryptedDisk,
    file: SnapshotFile,
}

/// Restores the cluster and restarts a member of the old one. Returns the violations in both clusters.
pub async fn restore(
    old: &mut Nemesis,
    record: &Arc<Record>,
    plan: &Plan,
    rng: SeededRng,
    timeout: Duration,
) -> Violations {
    let reported = record.violations().len();
    // The new cluster has its own log and revisions, so it needs its own record.
    let new_record = Arc::new(Record::default());
    if let Err(reason) = restore_and_return(old, record, plan, &new_record, rng, timeout).await {
        new_record.violation(format!("after a restore: {reason}"));
    }
    let mut violations = record.violations().split_off(reported);
    violations.extend(new_record.violations());
    violations
}

/// Restores the cluster from a backup, and starts a member of the old cluster while the new one runs.
async fn restore_and_return(
    old: &mut Nemesis,
    record: &Record,
    plan: &Plan,
    new_record: &Arc<Record>,
    mut rng: SeededRng,
    timeout: Duration,
) -> Result<(), String> {
    let Some(backup) = back_up(old, record).await? else {
        return Ok(());
    };
    for number in old.cluster.running_members() {
        old.cluster.kill(number, false);
    }
    let content = snapshot::verify(&backup.disk, &backup.file.path);
    let content = content.map_err(|fault| fault.to_string())?;
    let origin = identity::restored_origin(CLUSTER_TOKEN, &content, 0);
    let mut cluster =
        Cluster::new(plan, Arc::clone(new_record), SeededRng::new(rng.any()), &origin);
    let members = old.cluster.current_members();
    let has_same_address = |number: &usize| {
        let [before, after] = [&old.cluster, &cluster].map(|cluster| cluster.members.get(*number));
        before.zip(after).is_some_and(|(before, after)| before.authority == after.authority)
    };
    let initial_members: Vec<usize> = members.into_iter().filter(has_same_address).collect();
    let Some(returning) = rng.one_of(&initial_members).copied() else {
        return Ok(());
    };
    for member in &mut cluster.members {
        member.level = level::NEWEST;
        member.removed = member.number == returning;
        if !member.removed {
            let settings = Arc::clone(&cluster.settings);
            write_backup(member.number, member.id, &member.disk, settings, &backup)
                .await
                .map_err(|fault| format!("m{} cannot be restored: {fault}", member.number))?;
        }
    }
    let mut restored = Nemesis::new(cluster, plan.clone(), rng);
    for number in restored.cluster.current_members() {
        restored.cluster.start(number);
    }
    converge(&mut restored, new_record, timeout).await?;
    let fault_free_phase = FaultFreePhase::now(new_record);
    old.cluster.start(returning);
    old.wait(RECONNECT_TIME).await;
    for member in record.serving_members() {
        record.count("members returned to a restored cluster");
        if let Some(leader) = member.replica.status().leader {
            let number = member.number;
            new_record.violation(format!("m{number} of the old cluster follows {leader:x}"));
        }
        let new_members = restored.cluster.members.iter();
        for new_member in new_members.filter(|new_member| !new_member.removed) {
            if let Err(reason) = check_rejection(&old.cluster, &member, new_member.url()).await {
                new_record
                    .violation(format!("m{} of the new cluster: {reason}", new_member.number));
            }
        }
    }
    converge(&mut restored, new_record, timeout).await?;
    fault_free_phase.check_leader_stability(new_record);
    for number in restored.cluster.running_members() {
        restored.cluster.kill(number, false);
    }
    Ok(())
}

/// Connects to a peer URL of the new cluster with the identity of a member of the old one. Returns an error unless the
/// connection is rejected because of the cluster id.
async fn check_rejection(old: &Cluster, member: &ServingMember, url: String) -> Result<(), String> {
    let instance = old.members.get(member.number).map_or(0, |member| member.instance);
    let identity = Identity { cluster_id: old.settings.cluster_id, member_id: member.id, instance };
    let membership = member.replica.watch_state().borrow().membership_index;
    // The hello does not name a receiver (member id 0), because the old member does not know the new ids.
    let hello = dial::hello(&identity, 0, Lane::Requests, membership);
    let connection = member.host.spawn(async move {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        match dial::dial(&url, None, &hello, deadline).await {
            Err(DialError::Refused { refusal: HelloRefusal::WrongCluster, .. }) => Ok(()),
            Err(error) => Err(error.to_string()),
            Ok(_) => Err("a member of the old cluster is admitted".to_owned()),
        }
    });
    connection.await.unwrap_or(Ok(()))
}

/// Creates a snapshot on a member. Returns `None` if no member is serving.
async fn back_up(old: &Nemesis, record: &Record) -> Result<Option<Backup>, String> {
    let serving = record.serving_members();
    let Some(member) = serving.first() else {
        return Ok(None);
    };
    let replica = member.replica.clone();
    let task = member.host.spawn(async move { replica.snapshot().await });
    match task.await {
        Ok(Ok(_)) => {}
        result => {
            return Err(format!("m{} creates no snapshot: {result:?}", member.number));
        }
    }
    let Some(source) = old.cluster.members.get(member.number) else {
        return Ok(None);
    };
    let dir = directory(member.number).join("snapshots");
    let newest = snapshot::latest(&source.disk, &dir).map_err(|fault| fault.to_string())?;
    let disk = EncryptedDisk::new(Arc::new(source.disk.clone()), Arc::new(Scrambled));
    Ok(newest.map(|file| Backup { disk, file }))
}

fn directory(number: usize) -> PathBuf {
    PathBuf::from(format!("/m{number}"))
}

/// Writes the backup to an empty disk, as `meridian/src/snapshot/restore.rs` does: a snapshot with the new membership,
/// and a log that begins with a vote.
async fn write_backup(
    number: usize,
    id: u64,
    disk: &SlowDisk,
    settings: Arc<ClusterSettings>,
    backup: &Backup,
) -> Result<(), Fault> {
    let own: Arc<dyn Disk> = Arc::new(disk.clone());
    write_state(own.as_ref(), &directory(number), &settings, backup)?;
    // The log starts a thread, which needs a simulated host.
    let host = Host::new(number as u64 + 1);
    let log_task = host.spawn(async move {
        let (sizes, ignored): (_, wal::OnFault) = (settings.sizes, Arc::new(|_| {}));
        let (log, _) = Wal::open(
            own,
            Arc::new(Plain),
            &directory(number).join("wal"),
            log_settings(sizes, &ignored),
        )?;
        let (sender, receiver) = oneshot::channel();
        let vote = initial_vote(id, FIRST_LOG_ID);
        log.save_vote(vote, Box::new(move |outcome| drop(sender.send(outcome))));
        let outcome = receiver.await;
        log.close();
        outcome.unwrap_or_else(|_| Err(inconsistent("the log's writer ended")))
    });
    let outcome = log_task.await;
    host.kill(false);
    disk.inner.restart();
    outcome.unwrap_or_else(|_| Err(inconsistent("the log was not created")))
}

fn write_state(
    disk: &dyn Disk,
    dir: &Path,
    settings: &ClusterSettings,
    backup: &Backup,
) -> Result<(), Fault> {
    let membership = initial_membership(FIRST_LOG_ID, &settings.initial_members)
        .map_err(|error| inconsistent(&error.to_string()))?;
    let mut rows = snapshot::open(&backup.disk, &backup.file.path)?;
    let change = Box::new(|facts| for_new_cluster(facts, &membership));
    let mut restored = RestoredRows::new(&mut rows, FIRST_LOG_ID, change);
    let (snapshots, head) = (dir.join("snapshots"), Some(membership.clone()));
    disk.create_dir_all(&snapshots)?;
    write_rows(disk, &snapshots, settings.cluster_id, head, &mut restored)?;
    Ok(())
}

fn inconsistent(what: &str) -> Fault {
    Fault::Inconsistent { what: what.into() }
}

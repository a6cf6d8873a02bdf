//! Recovery of a member whose log or state is damaged: it restores the lost data from other members, or fails with
//! instructions for the operator.
//!
//! ```text
//!   the log is damaged or missing, or begins after every available state
//!     are only payloads of entries damaged?  yes: they are repaired from another member, and recovery is done
//!     does its state cover the damage?       yes: the log is set aside, a new one has the later entries, and recovery is done
//!     does another voter answer?             no: the start fails, and the error names what is missing
//!     do the others have a leader?           no: the start fails, because they may need entries of this log
//!     -> write the file `recovering`         from now on the member does not vote, also after a restart
//!     -> set the log aside                   as wal.damaged-1; the previous one becomes wal.damaged-2
//!     -> is the last vote certain?           no: every other voter must report its term
//!     -> start without voting                (meridian_raft::recovery explains why that is safe)
//!     -> a write of this member is applied and durable: remove `recovering` and vote again
//! ```
//!
//! The file `recovering` has one line: `certain`, or `lost` and the last readable term. The file `begun` says that the
//! member has had a log, so that a missing log is not mistaken for a new member.

mod peers;
mod state;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use meridian_member::directory::Directory;
use meridian_member::pipeline::{Phase, joining};
use meridian_raft::{MemberStorage, Start, recovery};
use meridian_runtime::task;
use meridian_storage::fault::Fault;
use meridian_storage::wal::offline::OfflineLog;
use meridian_storage::wal::quarantine::Quarantine;
use meridian_storage::wal::{Wal, repair};
use meridian_store::revision::LogId;
use tokio::sync::oneshot;

use self::peers::Condition;
pub use self::peers::RecoveryPeers;
use self::state::RecoveryState;
pub use self::state::finish;
use crate::run::Failure;
use crate::run::boot::{self, Opened};
use crate::run::member::OnFault;

/// The opened data of a member.
pub struct OpenedData {
    /// Log, state machine and snapshots.
    pub engine: MemberStorage,
    /// Whether the member may lack acknowledged entries, and so must not vote yet.
    pub recovering: bool,
}

/// Opens a data directory. Sets a damaged log aside if other members can restore the data.
pub async fn open(
    directory: Directory,
    mut peers: RecoveryPeers<'_>,
    on_fault: OnFault,
) -> Result<(Directory, OpenedData), Failure> {
    let path = directory.path().to_owned();
    let failed = |what: &'static str| io_failure(what, path.clone());
    let mut note = RecoveryState::read(&path).map_err(failed("reading"))?;
    let (mut directory, mut opened) = open_once(directory, &on_fault).await?;
    if let Opened::Damaged(damage) = &opened {
        tracing::error!(fault = %damage, "the log of this member is damaged");
        let (returned, (applied, urls)) = blocking(move || {
            let state = durable_state(&directory).unwrap_or_default();
            Ok((directory, state))
        })
        .await?;
        directory = returned;
        let others = urls.into_iter().filter(|url| !peers.own_urls.contains(url));
        peers.peer_urls.extend(others);
        // A repair keeps all entries, so that other members and the archive can still get them.
        let mut is_intact = peers.repair_entries(&directory).await?;
        if !is_intact {
            (directory, is_intact) = blocking(move || {
                let is_intact = continue_after(&directory, applied)?;
                Ok((directory, is_intact))
            })
            .await?;
        }
        if !is_intact {
            peers.wait_for(&directory, damage, Condition::OtherVoter).await?;
            is_intact = peers.repair_entries(&directory).await?;
        }
        if is_intact {
            (directory, opened) = open_once(directory, &on_fault).await?;
        }
    }
    if let Opened::Damaged(damage) = &opened {
        peers.wait_for(&directory, damage, Condition::OtherLeader).await?;
        let before = note;
        (directory, note) = blocking(move || {
            let note = set_aside(&directory, before)?;
            Ok((directory, Some(note)))
        })
        .await?;
        (directory, opened) = open_once(directory, &on_fault).await?;
    }
    let mut engine = match opened {
        Opened::Intact(engine) => *engine,
        Opened::Damaged(damage) => return Err(Failure::Fault(damage)),
    };
    if let Some(RecoveryState::VoteLost(term)) = note {
        let term = peers.highest_term(&directory).await?.max(term);
        let vote = recovery::self_vote(peers.ids.member, term);
        save_vote(&engine.wal, vote.clone()).await?;
        engine.recovered.vote = Some(vote);
        RecoveryState::VoteKnown.write(&path).map_err(failed("writing"))?;
    }
    state::mark_log_created(&path).map_err(failed("writing"))?;
    let recovering = note.is_some();
    if recovering {
        // The new log begins after this state, so the state must survive a power failure.
        let history = engine.machine.store().history().clone();
        blocking(move || history.flush().map_err(Failure::Fault)).await?;
        tracing::warn!(
            applied = %engine.machine.applied(),
            "recovering lost log entries from the other members; this member does not vote until recovery has finished"
        );
    }
    Ok((directory, OpenedData { engine, recovering }))
}

/// Why the data of a stopped member may lack writes that it acknowledged; `None` if it has all of them.
pub fn missing_data(data_dir: &Path) -> io::Result<Option<&'static str>> {
    if RecoveryState::read(data_dir)?.is_some() {
        return Ok(Some("the member had lost a part of its log and was recovering it"));
    }
    let phase = joining::phase_of(data_dir, &Start::Join, false);
    Ok((phase != Phase::Complete).then_some("the member had not caught up with the cluster"))
}

async fn open_once(
    directory: Directory,
    on_fault: &OnFault,
) -> Result<(Directory, Opened), Failure> {
    let on_fault = on_fault.clone();
    blocking(move || {
        let wal = directory.wal();
        let is_gone = state::had_log(directory.path())
            && !has_segments(&wal).map_err(io_failure("listing", wal.clone()))?;
        if is_gone {
            boot::disk().create_dir_all(&wal)?;
            let damage = Fault::Damaged { path: wal, offset: 0, what: "the log is gone".into() };
            return Ok((directory, Opened::Damaged(damage)));
        }
        let opened = boot::open(&directory, &on_fault)?;
        Ok((directory, opened))
    })
    .await
}

/// Whether the directory of the log contains a part of it. A directory that cannot be read is an error: its log is not
/// lost, and must not be replaced.
fn has_segments(wal: &Path) -> io::Result<bool> {
    let files = match fs::read_dir(wal) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        files => files?,
    };
    for file in files {
        if file?.path().extension().is_some_and(|of| of == "wal") {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    task::spawn_blocking(work)
        .await
        .map_err(|error| Failure::Start(format!("could not load the state: {error}")))?
}

/// The position of the newest intact state, which is durable then, and the peer URLs of the members in it.
fn durable_state(directory: &Directory) -> Option<(LogId, Vec<String>)> {
    let ignored: OnFault = Arc::new(|_| {});
    let machine = boot::load(directory, LogId::default(), &ignored).ok()??;
    let urls = machine.membership().map_or_else(Vec::new, |of| recovery::peer_urls_in(&of));
    Some((machine.store().history().flush().unwrap_or_default(), urls))
}

/// Replaces the log with its entries after a durable state, if nothing that the member needs is damaged. Returns whether it did.
fn continue_after(directory: &Directory, state: LogId) -> Result<bool, Failure> {
    let log = OfflineLog::open(&*boot::disk(), directory.seal(), &directory.wal(), state)?;
    let Some(log) = log.filter(OfflineLog::can_continue) else {
        return Ok(false);
    };
    log_damage(log.report());
    make_room_for_damaged_log(directory)?;
    with_quarantine(directory, |quarantine| quarantine.keep_entries(&log))?;
    tracing::warn!(%state, last = %log.last(), "the state of this member covers the damage in its log; nothing was lost");
    Ok(true)
}

fn log_damage(report: &repair::Report) {
    for damage in &report.damage {
        tracing::error!(
            path = %damage.path.display(),
            offset = damage.offset,
            entry = damage.log_id.map(|id| id.to_string()),
            what = damage.what.as_str(),
            "damage in the log"
        );
    }
}

/// Keeps the last damaged log as the one before the last.
fn make_room_for_damaged_log(directory: &Directory) -> Result<(), Failure> {
    let (last, before) = (directory.damaged_wal(1), directory.damaged_wal(2));
    if last.exists() {
        boot::disk().remove_dir_all(&before)?;
        let failed = io_failure("renaming the damaged log in", directory.path().to_owned());
        fs::rename(last, before).map_err(failed)?;
    }
    Ok(())
}

fn with_quarantine(
    directory: &Directory,
    replace: impl FnOnce(Quarantine<'_>) -> Result<(), Fault>,
) -> Result<(), Failure> {
    let damaged_dir = &directory.damaged_wal(1);
    replace(Quarantine {
        disk: &*boot::disk(),
        seal: &*directory.seal(),
        dir: &directory.wal(),
        damaged_dir,
        segment_bytes: directory.wal_segment_bytes(),
    })?;
    tracing::warn!(damaged_wal = %damaged_dir.display(), "set the damaged log aside");
    Ok(())
}

/// Writes the file `recovering`, then sets the log aside and creates an empty one. Can be repeated after a crash.
fn set_aside(
    directory: &Directory,
    before: Option<RecoveryState>,
) -> Result<RecoveryState, Failure> {
    let failed = |what: &'static str| io_failure(what, directory.path().to_owned());
    let (disk, seal) = (boot::disk(), directory.seal());
    let report = repair::inspect(&*disk, &*seal, &directory.wal())?;
    log_damage(&report);
    let term = report.vote.as_ref().and_then(recovery::term_of);
    let note = match before {
        // The vote that an earlier attempt lost is not in the current log either.
        Some(RecoveryState::VoteLost(before)) => {
            RecoveryState::VoteLost(before.max(term.unwrap_or_default()))
        }
        _ if report.vote_certain => RecoveryState::VoteKnown,
        _ => RecoveryState::VoteLost(term.unwrap_or_default()),
    };
    note.write(directory.path()).map_err(failed("writing"))?;
    if before.is_none() {
        make_room_for_damaged_log(directory)?;
    }
    with_quarantine(directory, |quarantine| quarantine.keep_vote(&report))?;
    Ok(note)
}

async fn save_vote(wal: &Wal, vote: Bytes) -> Result<(), Failure> {
    let (done, saved) = oneshot::channel();
    wal.save_vote(
        vote,
        Box::new(move |outcome| {
            // Fails only if the start was aborted.
            let _ = done.send(outcome);
        }),
    );
    let stopped = Fault::Poisoned { part: "the log", cause: "its thread ended".into() };
    Ok(saved.await.unwrap_or(Err(stopped))?)
}

fn io_failure(what: &'static str, path: PathBuf) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::Fault(Fault::io(what, path.clone(), error))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_storage::wal;

    use super::*;

    #[test]
    fn a_log_that_cannot_be_read_is_not_lost() {
        let dir = tempfile::tempdir().unwrap();
        let wal = dir.path().join("wal");
        assert!(!has_segments(&wal).unwrap(), "there is no directory");
        // Also fails for root, who can read every directory.
        fs::write(&wal, "").unwrap();
        assert!(has_segments(&wal).is_err());
    }

    #[test]
    fn the_last_two_damaged_logs_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(dir.path()).unwrap();
        directory.use_wal_segment_bytes(64 << 10);
        let begun = || {
            let settings = wal::Settings {
                segment_bytes: directory.wal_segment_bytes(),
                ..wal::Settings::default()
            };
            let (wal, _) =
                Wal::open(boot::disk(), directory.seal(), &directory.wal(), settings).unwrap();
            wal.close();
        };
        begun();
        assert_eq!(set_aside(&directory, None).unwrap(), RecoveryState::VoteKnown);
        begun();
        assert_eq!(set_aside(&directory, None).unwrap(), RecoveryState::VoteKnown);
        for times in ["wal.damaged-1", "wal.damaged-2"] {
            assert!(has_segments(&dir.path().join(times)).unwrap(), "{times}");
        }
        // During a recovery a lost vote stays lost.
        let note = set_aside(&directory, Some(RecoveryState::VoteLost(9))).unwrap();
        assert_eq!(note, RecoveryState::VoteLost(9));
        fs::remove_dir_all(directory.wal()).unwrap();
        fs::create_dir(directory.wal()).unwrap();
        assert_eq!(
            set_aside(&directory, None).unwrap(),
            RecoveryState::VoteLost(0),
            "no log at all"
        );
    }
}

//! The end of an upgrade: the rise of the level, after which the earlier version cannot be started again.
//!
//! ```text
//!   a member is older  -->  all are upgraded  -- `meridian upgrade finish`, or --finish-upgrade-after -->  finished
//!          ^-------- downgrade ------'
//! ```
//!
//! Faults of a release show when all members run it, so the level waits. Each member notes in the file `upgraded` since when it knows
//! that all are upgraded, and the note of the leader decides. A record in the log would outlive a downgrade, because earlier versions
//! would not remove it. The note does not: a member that is upgraded again first sees the version that it published last.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meridian_member::authn::unix_ms;
use meridian_member::directory;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_private_file as private_file;
use meridian_runtime::task;
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView as _;
use meridian_store::{level, rejections};
use meridian_store_proto::api::v1::UpgradeStatus;
use meridian_tasks::level::{raise_to, supported};

const JOB: Job =
    Job::new("upgrade", "the upgrade does not finish by itself", "run `meridian upgrade finish`")
        .of_leader()
        .forgotten_after(Duration::from_mins(1));

const NOTE_FILE: &str = "upgraded";
/// Short, because a member sees its own earlier version only until it has published the new one.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Pause after a step that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

rejections! {
    /// Why an upgrade cannot be finished.
    pub enum UpgradeRejection {
        /// Some members run an earlier version, or have never started.
        #[error("meridian: these members have not started with the new version: {members}")]
        Incomplete { members: String } => Precondition "UPGRADE_INCOMPLETE",
            "upgrade and start them, or remove them with `meridian member remove`";
    }
}

/// Since when all members support a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Note {
    level: u32,
    since_ms: u64,
}

impl Note {
    /// A damaged note counts as none, which only delays the end of the upgrade.
    fn read(path: &Path) -> Option<Self> {
        let text = std::fs::read_to_string(path).ok()?;
        let (level, since_ms) = text.trim_end().split_once(' ')?;
        Some(Self { level: level.parse().ok()?, since_ms: since_ms.parse().ok()? })
    }

    fn store(note: Option<Self>, path: &Path) -> io::Result<()> {
        match note {
            Some(Self { level, since_ms }) => {
                private_file::replace(path, format!("{level} {since_ms}\n").as_bytes())
            }
            None => std::fs::remove_file(path),
        }
    }

    /// When the upgrade finishes by itself; `None` if it never does.
    fn ends_ms(self, pipeline: &Pipeline) -> Option<u64> {
        let wait = pipeline.settings.finish_upgrade_after()?;
        Some(self.since_ms.saturating_add(u64::try_from(wait.as_millis()).ok()?))
    }
}

fn note_path(pipeline: &Pipeline) -> PathBuf {
    pipeline.settings.data_dir().join(NOTE_FILE)
}

/// The level to which the end of the upgrade would raise the cluster; `None` if there is nothing to finish.
fn next_level(pipeline: &Pipeline) -> Option<u32> {
    let (current, next) = (pipeline.store.cluster().level(), supported(pipeline));
    (current > level::FIRST && next > current).then_some(next)
}

/// Keeps the note of this member, and finishes the upgrade when its time has come. Runs until the cluster has the newest level, and
/// then closes the data directory for earlier versions.
pub async fn finish_when_due(pipeline: Arc<Pipeline>) {
    let path = note_path(&pipeline);
    let mut note = Note::read(&path);
    while note.is_some() || pipeline.store.cluster().level() < level::NEWEST {
        let next = next_level(&pipeline);
        // A member that is just joining has published no version. That is no downgrade.
        let is_undecided = next.is_none() && is_waiting_for_new_member(&pipeline);
        if !is_undecided && next != note.map(|note| note.level) {
            note = next.map(|level| Note { level, since_ms: unix_ms() });
            let path = path.clone();
            let stored = task::spawn_blocking(move || Note::store(note, &path)).await;
            if let Ok(Err(error)) = stored {
                tracing::warn!(%error, "could not update the file `{NOTE_FILE}` in the data directory");
            }
            if note.is_some() {
                tracing::info!(
                    "all members are upgraded; the earlier version can be started again until `meridian upgrade finish`"
                );
            }
        }
        if let Some(level) = next
            && note.is_some_and(|note| is_due(&pipeline, note))
            && let Err(refusal) = raise_to(&*pipeline, level).await
        {
            pipeline.jobs.fail(&JOB, "", &refusal);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let data_dir = pipeline.settings.data_dir();
    let excluded = task::spawn_blocking(move || directory::exclude_earlier_versions(&data_dir));
    if let Ok(Err(error)) = excluded.await {
        tracing::warn!(%error, "could not close the data directory for earlier versions; the next start tries again");
    }
}

/// Whether the upgrade is unfinished, and no member has published an earlier version.
fn is_waiting_for_new_member(pipeline: &Pipeline) -> bool {
    let cluster = pipeline.store.cluster();
    let is_older = |version: &str| level::of(version) <= cluster.level();
    !cluster.members().iter().any(|member| is_older(&member.version))
}

/// During an incident, somebody may be about to go back.
fn is_due(pipeline: &Pipeline, note: Note) -> bool {
    let is_leader = pipeline.leadership.borrow().is_leader;
    is_leader
        && note.ends_ms(pipeline).is_some_and(|ends_ms| ends_ms <= unix_ms())
        && pipeline.cluster_halt().is_none()
        && !pipeline.store.cluster().is_muted()
        && !pipeline.replica.status().clock.is_suspicious()
}

/// The names of the members that have not started with a version of the newest level.
fn older_members(pipeline: &Pipeline) -> Vec<String> {
    let published = pipeline.store.cluster().members();
    let is_upgraded = |id| {
        published
            .iter()
            .any(|record| record.id == id && level::of(&record.version) >= level::NEWEST)
    };
    let members = pipeline.replica.status().members;
    let older = members.iter().filter(|member| !is_upgraded(member.id));
    older
        .map(|member| match member.any_name() {
            "" => format!("{:x}", member.id),
            name => name.to_owned(),
        })
        .collect()
}

/// The state of the upgrade, as this member knows it. Reads a file.
pub fn status(pipeline: &Pipeline) -> UpgradeStatus {
    let current = pipeline.store.cluster().level();
    let finished =
        UpgradeStatus { level: current, newest_level: level::NEWEST, ..UpgradeStatus::default() };
    if current >= level::NEWEST {
        return finished;
    }
    let note = next_level(pipeline).and_then(|_| Note::read(&note_path(pipeline)));
    let waiting = level::waiting_at(current);
    UpgradeStatus {
        older_members: older_members(pipeline),
        finishes_unix_ms: note.and_then(|note| note.ends_ms(pipeline)).unwrap_or(0),
        waiting_features: waiting.map(|feature| feature.description.to_owned()).collect(),
        ..finished
    }
}

/// Whether [`finish`] would change anything. An error if it cannot finish the upgrade.
pub fn check(pipeline: &Pipeline) -> Result<bool, Rejection> {
    if pipeline.store.cluster().level() >= level::NEWEST {
        return Ok(false);
    }
    let older = older_members(pipeline);
    if older.is_empty() {
        Ok(true)
    } else {
        Err(UpgradeRejection::Incomplete { members: older.join(", ") }.into())
    }
}

/// Finishes the upgrade now.
pub async fn finish(pipeline: &Pipeline) -> Result<(), RequestError> {
    if check(pipeline)? {
        raise_to(pipeline, level::NEWEST).await?;
    }
    Ok(())
}

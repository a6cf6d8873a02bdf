//! Checks the files of a running member, so that a fault is found while the member can still do something about it.
//!
//! ```text
//!   the log is not at its path any more    the member accepts no writes and does not vote, but its data can still be saved
//!   the newest snapshot is damaged         a new one replaces it
//!   the log is damaged                     a new snapshot replaces the entries up to there; a header is written again
//!   a part of an audit trail is damaged    it is moved aside, and fetched from another member
//!   the version store is damaged           the member ends, and its next start rebuilds the store from snapshot and log
//! ```

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_raft::Unavailable;
use meridian_raft::audit_parts::references;
use meridian_runtime::task;
use meridian_storage::disk::paced::Pace;
use meridian_storage::fault::Fault;
use meridian_storage::wal::Wal;
use meridian_storage::wal::verify::FoundDamage;
use prometheus::{IntCounter, IntGauge, register_int_counter, register_int_gauge};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

const JOB: Job = Job::new(
    "own-files",
    "the last verification found a damaged or unreadable file",
    "check the disk, and replace the member if this recurs; the verification is repeated every \
     hour",
)
.reported_after(Duration::ZERO)
.forgotten_after(Duration::from_hours(24));

/// The interval for checking that the log is at its path.
const PLACE_INTERVAL: Duration = Duration::from_secs(2);
/// The time after the start at which the snapshot is verified. The start itself verifies only the files that it loads.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// The pause between two verifications of all files.
const PAUSE: Duration = Duration::from_hours(1);
/// After reading so many bytes, a verification sleeps for [`STEP_PAUSE`]: it reads at most 20 MB per second.
const STEP_BYTES: usize = 1 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(50);

static DAMAGE: LazyLock<IntCounter> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_counter!(
        "meridian_storage_damage_found_total",
        "Number of damaged files that this member has found while it verified them in the background."
    )
    .expect("a valid metric")
});

static DIRECTORY_LOST: LazyLock<IntGauge> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_gauge!(
        "meridian_storage_directory_lost",
        "1 if the log of this member was deleted, moved or replaced while it runs."
    )
    .expect("a valid metric")
});

/// The files of a running member.
#[derive(Clone)]
pub struct OwnFiles {
    pub pipeline: Arc<Pipeline>,
    pub wal: Wal,
    pub data_dir: PathBuf,
    /// Ends a verification, which blocks a thread.
    pub stop: CancellationToken,
}

impl OwnFiles {
    /// Checks that the log is at its path, until the task is dropped.
    pub async fn watch_place(self) {
        let mut was_lost = false;
        loop {
            DIRECTORY_LOST.set(was_lost.into());
            sleep(PLACE_INTERVAL).await;
            let wal = self.wal.clone();
            if let Ok(Err(fault)) = task::spawn_blocking(move || wal.check_place()).await {
                tracing::debug!(%fault, "could not check the log");
            }
            let (is_lost, data_dir) = (self.wal.is_displaced(), self.data_dir.display());
            if is_lost && !was_lost {
                tracing::error!(%data_dir, "{}", Unavailable::DirectoryLost.hint());
            } else if was_lost && !is_lost {
                tracing::info!(%data_dir, "the data directory is back");
            }
            was_lost = is_lost;
            if is_lost {
                // It fails if no other member can lead.
                let _ = self.pipeline.replica.step_down(Instant::now() + PLACE_INTERVAL).await;
            }
        }
    }

    /// Verifies the files again and again, until the task is dropped.
    pub async fn verify_regularly(self) {
        LazyLock::force(&DAMAGE);
        sleep(FIRST_PAUSE).await;
        self.read(|files, pace| files.pipeline.replica.verify_snapshot(pace)).await;
        loop {
            sleep(PAUSE).await;
            if self.verify().await {
                self.pipeline.jobs.clear(&JOB, "");
            }
        }
    }

    /// Verifies all files, and repairs what is damaged. Returns whether all were intact.
    pub async fn verify(&self) -> bool {
        let replica = &self.pipeline.replica;
        let snapshot = self.read(|files, pace| {
            forget_cached(&files.data_dir, 2);
            files.pipeline.replica.verify_snapshot(pace)
        });
        let snapshot = snapshot.await;
        let log = self.read(|files, pace| files.wal.verify(pace)).await;
        if let Some(Some(FoundDamage { fault, last_index })) = &log {
            report(&self.pipeline, fault);
            match replica.snapshot().await {
                Ok(covered) => replica.purge_log(covered.index.min(*last_index)).await,
                Err(fault) => {
                    tracing::error!(%fault, "could not replace the damaged entries with a snapshot");
                }
            }
        }
        let can_rebuild = snapshot.is_some() && matches!(log, Some(None));
        let history = self.read(move |files, pace| {
            let history = files.pipeline.store.history();
            history.verify(pace).inspect_err(|fault| {
                // Otherwise the values in memory may be the only intact copy.
                if fault.is_damage() && can_rebuild {
                    history.fail(fault.clone());
                }
            })
        });
        let mut is_intact = history.await.is_some() && can_rebuild;

        for reference in references(&self.pipeline.store) {
            let parts = self.read(move |files, pace| {
                files.pipeline.store.audit_parts().verify(&reference, pace)
            });
            is_intact &= parts.await.is_some();
        }
        is_intact
    }

    /// Reads files slowly on another thread. `None` after a fault, which is reported.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self, &Pace) -> Result<T, Fault> + Send + 'static,
    ) -> Option<T> {
        let (files, stop, total) = (self.clone(), self.stop.clone(), AtomicUsize::new(0));
        let pace: Pace = Arc::new(move |bytes| {
            let before = total.fetch_add(bytes, Ordering::Relaxed);
            std::thread::sleep(STEP_PAUSE * ((before % STEP_BYTES + bytes) / STEP_BYTES) as u32);
            let cause = || "the member stops".to_owned();
            if stop.is_cancelled() {
                Err(Fault::Poisoned { part: "the verification", cause: cause() })
            } else {
                Ok(())
            }
        });
        let result = task::spawn_blocking(move || read(&files, &pace)).await.ok()?;
        result
            .inspect_err(|fault| {
                if !self.stop.is_cancelled() {
                    report(&self.pipeline, fault);
                }
            })
            .ok()
    }
}

fn report(pipeline: &Pipeline, fault: &Fault) {
    pipeline.jobs.fail(&JOB, "", fault);
    if fault.is_damage() || fault.is_not_found() {
        DAMAGE.inc();
        tracing::error!(%fault, "a file of this member is damaged; check its disk");
    }
}

/// Makes the kernel read the files below a directory from the device again: its cache hides damage.
fn forget_cached(dir: &Path, depth: usize) {
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() && depth > 0 {
            forget_cached(&path, depth - 1);
        }
        #[cfg(target_os = "linux")]
        if path.is_file()
            && let Ok(file) = std::fs::File::open(&path)
        {
            // If this fails, the cache is verified.
            let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
        }
    }
}

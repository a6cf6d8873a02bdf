//! Removes what is left of erased data in the files of this member.
//!
//! ```text
//!   request --> file `purge` --> snapshots --> version store --> log --> the file is deleted
//! ```
//!
//! The file contains the log index before which everything must go, so a purge continues after a restart. Each step first looks
//! whether it is still necessary.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use meridian_domain::view::View as _;
use meridian_member::directory::{remove_durably, snapshots_dir, write_durably};
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_runtime::task;
use meridian_storage::disk::OsDisk;
use meridian_storage::fault::Fault;
use meridian_storage::snapshot;
use tokio::sync::{Mutex, Notify};

const JOB: Job = Job::new(
    "erased-data",
    "erased data remains in the files of this member",
    "check the disk and the permissions of the data directory",
);

/// The name of the file.
const FILE: &str = "purge";
/// How often a step checks whether it is complete, and the pause in between.
const CHECKS_MAX: usize = 600;
const CHECK_PAUSE: Duration = Duration::from_millis(100);
/// The pause before another attempt, for example until there is disk space.
const RETRY_PAUSE: Duration = Duration::from_mins(1);

/// The requested purge, which survives a restart.
struct Requested {
    data_dir: PathBuf,
    /// Everything from before this log index must go; zero: nothing.
    index: Mutex<u64>,
}

impl Requested {
    /// Reads the file. Without a readable one, nothing is requested: the certificates say what is left.
    fn read(data_dir: PathBuf) -> Self {
        let text = fs::read_to_string(data_dir.join(FILE)).unwrap_or_default();
        let index = Mutex::new(text.trim().parse().unwrap_or_default());
        Self { data_dir, index }
    }

    /// Adds a request. Returns whether it was not included before. Blocks.
    fn add(&self, before: u64) -> io::Result<bool> {
        let mut index = self.index.blocking_lock();
        if before <= *index {
            return Ok(false);
        }
        *index = before;
        write_durably(&self.data_dir, FILE, format!("{before}\n").as_bytes())?;
        Ok(true)
    }

    /// Ends the request if it was for this log index, and not for a later one. Blocks.
    fn finish(&self, before: u64) -> io::Result<()> {
        let mut index = self.index.blocking_lock();
        if *index == before {
            remove_durably(&self.data_dir, FILE)?;
            *index = 0;
        }
        Ok(())
    }
}

/// The purges of this member, one at a time.
pub struct Purge {
    pipeline: Arc<Pipeline>,
    requested: Requested,
    is_new: Notify,
}

impl Purge {
    pub fn new(pipeline: Arc<Pipeline>) -> Arc<Self> {
        let requested = Requested::read(pipeline.settings.data_dir());
        Arc::new(Self { pipeline, requested, is_new: Notify::new() })
    }

    /// Requests the removal of everything that was erased before a log index. Blocks until the request is durable.
    pub fn request(&self, before: u64) {
        match self.requested.add(before) {
            Ok(false) => {}
            Ok(true) => self.is_new.notify_one(),
            Err(error) => {
                tracing::warn!(%error, "a restart would forget the removal of erased data");
                self.is_new.notify_one();
            }
        }
    }

    /// Runs until the task is aborted.
    pub async fn run(self: Arc<Self>) {
        loop {
            let before = *self.requested.index.lock().await;
            if before == 0 {
                self.is_new.notified().await;
                continue;
            }
            let removed = self.remove(before).await;
            self.pipeline.jobs.record(&JOB, &removed);
            if matches!(removed, Ok(true)) {
                tracing::info!(before, "removed what was left of erased data");
                continue;
            }
            let _ = tokio::time::timeout(RETRY_PAUSE, self.is_new.notified()).await;
        }
    }

    /// Returns whether nothing is left. Then the request is finished.
    async fn remove(self: &Arc<Self>, before: u64) -> Result<bool, Fault> {
        // Members receive the erasure at different times.
        let store = &self.pipeline.store;
        if !until(|| store.applied().index >= before).await {
            return Ok(false);
        }
        self.replace_snapshots(before).await?;
        let has_clean_versions = self.purge_versions(before).await?;
        if !self.purge_log(before).await || !has_clean_versions {
            return Ok(false);
        }
        let own = Arc::clone(self);
        let finish = move || own.requested.finish(before);
        blocking(move || finish().map_err(|error| Fault::io("remove", FILE, error))).await?;
        Ok(true)
    }

    /// Deletes older snapshots, after a new one was created if necessary.
    async fn replace_snapshots(&self, before: u64) -> Result<(), Fault> {
        let dir = snapshots_dir(&self.pipeline.settings.data_dir());
        let listed = dir.clone();
        let newest = blocking(move || snapshot::latest(&OsDisk::new(), &listed)).await?;
        if newest.is_none_or(|newest| newest.applied.index < before) {
            self.pipeline.replica.snapshot().await?;
        }
        blocking(move || snapshot::remove_before(&OsDisk::new(), &dir, before)).await
    }

    /// Removes compacted versions from the files of the version store. Returns whether this is complete.
    async fn purge_versions(&self, before: u64) -> Result<bool, Fault> {
        let history = self.pipeline.store.history().clone();
        if history.purged() >= before {
            return Ok(true);
        }
        let tenants = self.pipeline.store.tenants().into_iter();
        let compacted: Vec<_> = tenants.map(|of| (of.view().compacted(), of)).collect();
        let is_reclaimed = || compacted.iter().all(|(to, tenant)| tenant.reclaimed() >= *to);
        if !until(is_reclaimed).await {
            return Ok(false);
        }
        let flushed = history.clone();
        blocking(move || flushed.flush()).await?;
        history.purge(before);
        Ok(until(|| history.purged() >= before).await)
    }

    /// Removes older entries from the log. Returns whether this is complete.
    async fn purge_log(&self, before: u64) -> bool {
        let replica = &self.pipeline.replica;
        // Raft accepts this only when it knows the snapshot, and when the archive has the entries.
        for _ in 0..CHECKS_MAX {
            if replica.first_log_index() > before {
                return true;
            }
            replica.purge_log(before).await;
            tokio::time::sleep(CHECK_PAUSE).await;
        }
        false
    }
}

/// Runs work that waits for the disk.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let stopped = |_| Fault::Poisoned { part: "the member", cause: "it is being stopped".into() };
    task::spawn_blocking(work).await.map_err(stopped)?
}

/// Waits for a condition, but not for ever. Returns whether it is met.
async fn until(is_met: impl Fn() -> bool) -> bool {
    for _ in 0..CHECKS_MAX {
        if is_met() {
            return true;
        }
        tokio::time::sleep(CHECK_PAUSE).await;
    }
    false
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_request_is_kept_until_it_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let read = || Requested::read(dir.path().to_path_buf());
        let index = |requested: Requested| requested.index.into_inner();
        assert_eq!(index(read()), 0);
        let requested = read();
        assert!(requested.add(70).unwrap() && !requested.add(60).unwrap());
        assert_eq!(index(read()), 70, "after a restart");
        assert!(requested.add(90).unwrap());
        requested.finish(70).unwrap();
        assert_eq!(index(read()), 90, "a later request arrived meanwhile");
        requested.finish(90).unwrap();
        assert_eq!((index(read()), index(requested)), (0, 0));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}

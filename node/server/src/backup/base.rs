//! An earlier state for the first full backup, and for the first one after a gap in the log.
//!
//! ```text
//!   log archived from      |----------------------------------->
//!   snapshot of a member     x
//!   first full backup        '-- this snapshot, not the present state: nothing behind it is missing
//! ```
//!
//! The log of a member always reaches back to one of its snapshots, or begins with the first entry. Before that, the state is
//! empty.

use std::path::Path;
use std::sync::Arc;

use meridian_member::directory::snapshots_dir;
use meridian_member::pipeline::Pipeline;
use meridian_runtime::task;
use meridian_storage::disk::{Disk, EncryptedDisk, OsDisk};
use meridian_storage::fault::Fault;
use meridian_storage::history::{self, History};
use meridian_storage::machine::{self, Machine};
use meridian_storage::snapshot::{self, SnapshotFile};

/// A state to back up.
pub(super) struct State {
    pub disk: Arc<dyn Disk>,
    pub file: SnapshotFile,
}

/// Finds the earliest state after which all entries are in the log, if they are complete from entry `after` on. `scratch` is
/// a directory for temporary files.
pub(super) async fn find(
    pipeline: &Pipeline,
    scratch: &Path,
    after: u64,
) -> Result<Option<State>, Fault> {
    let seal = pipeline.keyring().seal();
    let disk: Arc<dyn Disk> = Arc::new(EncryptedDisk::new(Arc::new(OsDisk::new()), seal));
    let (snapshots, scratch) = (snapshots_dir(&pipeline.settings.data_dir()), scratch.to_owned());
    let cluster = pipeline.ids.cluster;
    let found = task::spawn_blocking(move || {
        let oldest_first = snapshot::list(&*disk, &snapshots)?.into_iter().rev();
        let file = match oldest_first.into_iter().find(|file| file.applied.index >= after) {
            None if after == 0 => Some(empty(&*disk, &scratch, cluster)?),
            found => found,
        };
        Ok(file.map(|file| State { disk, file }))
    });
    found.await.unwrap_or(Ok(None))
}

/// Writes the state before the first entry.
fn empty(disk: &dyn Disk, dir: &Path, cluster: u64) -> Result<SnapshotFile, Fault> {
    disk.create_dir_all(dir)?;
    let history = History::in_memory(history::Settings::default())?;
    let machine = Machine::new(history.clone(), machine::Settings::default());
    let pin = history.pin();
    snapshot::write(disk, dir, cluster, &machine.freeze(), &pin)
}

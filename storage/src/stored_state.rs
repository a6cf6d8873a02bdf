//! The newest intact state in the files of a member: that of the version store or of a snapshot. The start of a member and
//! `meridian recover` both find it here, and both read the log after it with [`crate::wal::offline`] if that is damaged.

use std::path::Path;
use std::sync::Arc;

use meridian_core::revision::LogId;

use crate::disk::Disk;
use crate::fault::Fault;
use crate::history::{self, History};
use crate::machine::{self, Machine};
use crate::row::Rows;
use crate::seal::Seal;
use crate::snapshot::{self, SnapshotFile, SnapshotRows};

/// The snapshots of a member.
#[derive(Clone, Copy)]
pub struct SnapshotDirectory<'a> {
    /// Decrypts them.
    pub disk: &'a dyn Disk,
    pub path: &'a Path,
}

/// A state that is intact.
pub enum Source<T> {
    /// What the caller has made of the rows of the version store.
    History(T),
    Snapshot(SnapshotRows),
}

/// The result of [`newest`].
pub struct Newest<T> {
    pub source: Option<Source<T>>,
    /// Newer states that are damaged: snapshots with their files, the version store without one.
    pub damaged: Vec<(Option<SnapshotFile>, Fault)>,
}

/// Finds the newest intact state that includes `at_least`. Changes no file.
///
/// The rows of the version store are only verified while they are read, so `load` must read all of them.
pub fn newest<T>(
    history: Option<Box<dyn Rows>>,
    snapshots: SnapshotDirectory<'_>,
    at_least: LogId,
    load: impl FnOnce(Box<dyn Rows>) -> Result<T, Fault>,
) -> Result<Newest<T>, Fault> {
    let mut damaged = vec![];
    let mut history = history.filter(|rows| rows.applied() >= at_least).map(|rows| (rows, load));
    let files = snapshot::list(snapshots.disk, snapshots.path)?.into_iter();
    for file in files.filter(|file| file.applied >= at_least).map(Some).chain([None]) {
        let covered = file.as_ref().map(|file| file.applied).unwrap_or_default();
        if let Some((rows, load)) = history.take_if(|(rows, _)| rows.applied() >= covered) {
            match load(rows) {
                Ok(loaded) => return Ok(Newest { source: Some(Source::History(loaded)), damaged }),
                Err(fault) => damaged.push((None, fault)),
            }
        }
        let Some(file) = file else { break };
        match snapshot::open(snapshots.disk, &file.path) {
            Ok(rows) => return Ok(Newest { source: Some(Source::Snapshot(rows)), damaged }),
            Err(fault) if fault.is_damage() => damaged.push((Some(file), fault)),
            Err(fault) => return Err(fault),
        }
    }
    Ok(Newest { source: None, damaged })
}

/// Loads the state machine of a member whose log begins after `purged`. Moves damaged files aside, and rebuilds the version store in
/// `history_dir` unless it has the newest state. `None` if every intact state is older than the log.
pub fn load(
    history_dir: &Path,
    settings: history::Settings,
    seal: Arc<dyn Seal>,
    snapshots: SnapshotDirectory<'_>,
    purged: LogId,
) -> Result<Option<Machine>, Fault> {
    let (history, rows) = History::open(history_dir, settings, seal)?;
    let is_empty = rows.is_none();
    let load =
        |rows: &mut dyn Rows| Machine::load(rows, history.clone(), machine::Settings::default());
    let Newest { source, damaged } = newest(rows, snapshots, purged, |mut rows| load(&mut *rows))?;
    for (file, fault) in damaged {
        match file {
            Some(file) => snapshot::move_aside(snapshots.disk, snapshots.path, &file, &fault)?,
            None => tracing::warn!(%fault, "the version store is damaged and will be rebuilt"),
        }
    }
    match source {
        Some(Source::History(machine)) => Ok(Some(machine)),
        Some(Source::Snapshot(mut rows)) => {
            tracing::info!(applied = %rows.applied(), "rebuilding the version store from the snapshot");
            history.reset(&mut rows)?;
            load(&mut rows).map(Some)
        }
        None if purged != LogId::default() => Ok(None),
        None => {
            if !is_empty {
                history.clear()?;
            }
            Ok(Some(Machine::new(history, machine::Settings::default())))
        }
    }
}

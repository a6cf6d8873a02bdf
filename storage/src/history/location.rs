//! The location of the version store, and the atomic replacement of one database by another.
//!
//! ```text
//!   versions/                 the directory
//!     current                 the database in use: `a` or `b`, and a newline
//!     a/  b/                  the files of a [`RowLog`]; those not in use are absent or incomplete
//!   versions.damaged-1        the last damaged store; versions.damaged-2 is the one before it
//! ```
//!
//! To replace a store, a new database is written in the unused slot and flushed, and then a new `current` is renamed
//! over the old one. So after a crash the old or the new database is in use, never a mixture. A database of an earlier
//! version with all values in sled is replaced in the same way when it is opened.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use prometheus::{IntCounter, register_int_counter};

use crate::backend::Backend;
use crate::backend::encrypted::Encrypted;
use crate::backend::memory::Memory;
use crate::backend::row_log::{self, Options, RowLog};
use crate::backend::sled::earlier;
use crate::disk::{Disk, if_present};
use crate::fault::Fault;
use crate::seal::Seal;

/// The number of damaged version stores that were moved aside.
pub static REBUILDS: LazyLock<IntCounter> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_counter!(
        "meridian_storage_backend_rebuilds_total",
        "Number of times the version store was damaged, moved aside and rebuilt."
    )
    .expect("a valid metric")
});

const POINTER: &str = "current";
const POINTER_NEW: &str = "current.new";

/// Opens the database in a directory, or creates one.
fn open_database(
    disk: &Arc<dyn Disk>,
    path: PathBuf,
    seal: &Arc<dyn Seal>,
    options: Options,
) -> Result<Arc<dyn Backend>, Fault> {
    let log = RowLog::open(Arc::clone(disk), &path, options)?;
    Ok(Arc::new(Encrypted::new(Arc::new(log), Arc::clone(seal), path)))
}

/// One of the two subdirectories for a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slot {
    /// The directory `a`.
    A,
    /// The directory `b`.
    B,
}

impl Slot {
    fn name(self) -> &'static str {
        match self {
            Slot::A => "a",
            Slot::B => "b",
        }
    }

    /// The other slot.
    pub fn other(self) -> Self {
        match self {
            Slot::A => Slot::B,
            Slot::B => Slot::A,
        }
    }
}

/// The location of the store.
#[derive(Clone, Debug)]
pub enum Location {
    /// In a directory.
    Directory {
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        /// Encrypts the values.
        seal: Arc<dyn Seal>,
        options: Options,
    },
    /// In memory.
    Memory,
}

impl Location {
    /// The path for errors.
    pub fn path(&self) -> &Path {
        match self {
            Location::Directory { dir, .. } => dir,
            Location::Memory => Path::new("memory"),
        }
    }

    /// The free disk space, in bytes. Without a limit if it is unknown.
    pub fn available_space(&self) -> u64 {
        match self {
            Location::Directory { disk, dir, .. } => disk.available_space(dir).unwrap_or(u64::MAX),
            Location::Memory => u64::MAX,
        }
    }

    /// Opens the current store, or creates an empty one if there is none. Returns [`Fault::Damaged`] if the store is
    /// not as it was written: then call [`Location::move_aside`] with `None` and open again.
    pub fn open(&self) -> Result<(Arc<dyn Backend>, Slot), Fault> {
        // Export the counter as zero: an alert on its increase misses a series that begins at one.
        LazyLock::force(&REBUILDS);
        if let Location::Directory { disk, dir, seal, options } = self {
            disk.create_dir_all(dir)?;
            // An empty database in place of a missing one would not be reported by an alert.
            let exists = |slot: Slot| {
                let files = if_present(disk.list(&dir.join(slot.name())))?;
                Ok::<_, Fault>(
                    files.is_some_and(|files| files.iter().any(|name| name != row_log::LOCK)),
                )
            };
            let is_unused = |slot: Slot| row_log::is_unused(&**disk, &dir.join(slot.name()));
            match self.pointer()? {
                Some(slot) if exists(slot)? => {
                    self.discard(slot.other())?;
                    let slot = self.convert(slot)?;
                    let path = dir.join(slot.name());
                    return Ok((open_database(disk, path, seal, *options)?, slot));
                }
                None if is_unused(Slot::A)? && is_unused(Slot::B)? => {}
                _ => {
                    return Err(Fault::damaged(dir, "a database or the file `current` is missing"));
                }
            }
        }
        let (backend, slot) = self.create(Slot::B)?;
        self.activate(slot)?;
        Ok((backend, slot))
    }

    /// Opens the current store of a stopped member without changing a file. `None` if there is none, or one of an earlier version.
    pub fn open_stopped(&self) -> Result<Option<Arc<dyn Backend>>, Fault> {
        let (Location::Directory { disk, dir, seal, .. }, Some(slot)) = (self, self.pointer()?)
        else {
            return Ok(None);
        };
        let path = dir.join(slot.name());
        let log = if_present(RowLog::open_stopped(Arc::clone(disk), &path))?.flatten();
        Ok(log.map(|log| Arc::new(Encrypted::new(Arc::new(log), Arc::clone(seal), path)) as _))
    }

    /// Replaces a sled database of an earlier version. Returns the slot that is in use then.
    fn convert(&self, used: Slot) -> Result<Slot, Fault> {
        let Location::Directory { disk, dir, options, .. } = self else {
            return Ok(used);
        };
        let old = dir.join(used.name());
        if !earlier::is_database(&**disk, &old)? {
            return Ok(used);
        }
        tracing::info!(dir = %dir.display(), "converting the version store of an earlier version");
        let slot = used.other();
        // Values are copied as they are, also if they are encrypted.
        let new = RowLog::open(Arc::clone(disk), &dir.join(slot.name()), *options)?;
        match earlier::copy(&old, &new) {
            Err(fault) if fault.is_full() => {
                drop(new);
                self.discard(slot)?;
                let what = "there is not enough free disk space to convert its version store; free as much as the \
                    directory `history` uses, then start again";
                return Err(Fault::Directory { path: dir.clone(), what: what.into() });
            }
            copied => copied?,
        }
        drop(new);
        self.activate(slot)?;
        self.discard(used)?;
        Ok(slot)
    }

    /// Creates an empty store in the slot other than `used`. [`Location::open`] has deleted what a crash left there.
    pub fn create(&self, used: Slot) -> Result<(Arc<dyn Backend>, Slot), Fault> {
        let slot = used.other();
        let backend = match self {
            Location::Directory { disk, dir, seal, options } => {
                open_database(disk, dir.join(slot.name()), seal, *options)?
            }
            Location::Memory => Arc::new(Memory::new()),
        };
        Ok((backend, slot))
    }

    /// Makes `slot` the current one, durably. Its content must have been flushed.
    pub fn activate(&self, slot: Slot) -> Result<(), Fault> {
        let Location::Directory { disk, dir, .. } = self else {
            return Ok(());
        };
        let new = dir.join(POINTER_NEW);
        if_present(disk.remove(&new))?;
        let file = disk.create(&new)?;
        file.write_at(format!("{}\n", slot.name()).as_bytes(), 0)?;
        file.sync_all()?;
        disk.rename(&new, &dir.join(POINTER))?;
        disk.sync_dir(dir)
    }

    /// Deletes the content of a slot that is not in use.
    pub fn discard(&self, slot: Slot) -> Result<(), Fault> {
        match self {
            Location::Directory { disk, dir, .. } => disk.remove_dir_all(&dir.join(slot.name())),
            Location::Memory => Ok(()),
        }
    }

    /// Moves a damaged store aside for inspection: one slot, or the whole directory. The last two are kept. Increases
    /// the counter of rebuilds.
    pub fn move_aside(&self, slot: Option<Slot>, why: &Fault) -> Result<(), Fault> {
        REBUILDS.inc();
        let Location::Directory { disk, dir, .. } = self else {
            return Ok(());
        };
        tracing::warn!(dir = %dir.display(), %why, "the damaged version store is moved aside and rebuilt");
        let damaged = |n: u32| {
            let mut name = dir.file_name().unwrap_or_default().to_os_string();
            name.push(format!(".damaged-{n}"));
            dir.with_file_name(name)
        };
        let source = slot.map_or_else(|| dir.clone(), |slot| dir.join(slot.name()));
        disk.remove_dir_all(&damaged(2))?;
        if_present(disk.rename(&damaged(1), &damaged(2)))?;
        if_present(disk.rename(&source, &damaged(1)))?;
        match dir.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => disk.sync_dir(parent),
            _ => Ok(()),
        }
    }

    /// The slot that the file `current` names; `None` if there is no such file.
    fn pointer(&self) -> Result<Option<Slot>, Fault> {
        let Location::Directory { disk, dir, .. } = self else {
            return Ok(None);
        };
        let path = dir.join(POINTER);
        let Some(file) = if_present(disk.open(&path))? else {
            return Ok(None);
        };
        let mut text = [0; 3];
        let read = file.read_at(&mut text, 0)?;
        match text.get(..read) {
            Some(b"a\n") => Ok(Some(Slot::A)),
            Some(b"b\n") => Ok(Some(Slot::B)),
            _ => Err(Fault::damaged(path, "it contains neither `a` nor `b`")),
        }
    }
}

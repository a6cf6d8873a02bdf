//! The files of parts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use crate::audit::part::{Header, Tile};
use crate::audit::{Part, PartId};
use crate::disk::{Disk, File, if_present};
use crate::fault::Fault;

const COMPLETE: &str = ".part";
pub(super) const PARTIAL: &str = ".partial";
pub(super) const DAMAGED: &str = ".damaged";

/// Distinguishes the names of files that are written at the same time.
static WRITTEN: AtomicU64 = AtomicU64::new(0);

/// A directory of parts. It is created with the first one.
#[derive(Debug)]
pub(super) struct Files {
    pub disk: Arc<dyn Disk>,
    pub dir: PathBuf,
}

/// The part that a file contains, by its name.
pub(super) fn parse_name(name: &str) -> Option<PartId> {
    name.strip_suffix(COMPLETE)?.parse().ok()
}

impl Files {
    pub fn path(&self, id: PartId) -> PathBuf {
        self.dir.join(format!("{id}{COMPLETE}"))
    }

    pub fn names(&self) -> Result<Vec<String>, Fault> {
        Ok(if_present(self.disk.list(&self.dir))?.unwrap_or_default())
    }

    pub fn open(&self, id: PartId) -> Result<PartFile, Fault> {
        Ok(PartFile { id, file: self.disk.open(&self.path(id))? })
    }

    /// Writes a part durably. After a crash, its file is complete or does not exist.
    pub fn write(&self, part: &Part) -> Result<(), Fault> {
        self.disk.create_dir_all(&self.dir)?;
        let number = WRITTEN.fetch_add(1, Ordering::Relaxed);
        let partial = self.dir.join(format!("written-{number}{PARTIAL}"));
        if let Err(fault) = self.write_as(&partial, part) {
            // If this fails, the next start deletes the file.
            let _ = self.disk.remove(&partial);
            return Err(fault);
        }
        self.disk.sync_dir(&self.dir)
    }

    fn write_as(&self, partial: &Path, part: &Part) -> Result<(), Fault> {
        let file = self.disk.create(partial)?;
        file.write_at(part.bytes(), 0)?;
        file.sync_all()?;
        self.disk.rename(partial, &self.path(part.id()))
    }

    /// Deletes files durably.
    pub fn remove(&self, paths: impl IntoIterator<Item = PathBuf>) -> Result<(), Fault> {
        let mut has_removed = false;
        for path in paths {
            has_removed |= if_present(self.disk.remove(&path))?.is_some();
        }
        if has_removed { self.disk.sync_dir(&self.dir) } else { Ok(()) }
    }

    pub fn move_aside(&self, id: PartId) -> Result<(), Fault> {
        self.disk.rename(&self.path(id), &self.dir.join(format!("{id}{DAMAGED}")))?;
        self.disk.sync_dir(&self.dir)
    }
}

/// An open file of a part.
pub(super) struct PartFile {
    id: PartId,
    file: Arc<dyn File>,
}

impl PartFile {
    pub fn size(&self) -> Result<u64, Fault> {
        self.file.size()
    }

    /// Reads up to `max_bytes` from `offset`, without verifying them.
    pub fn read(&self, offset: u64, max_bytes: u64) -> Result<Bytes, Fault> {
        let mut bytes = vec![0; self.size()?.saturating_sub(offset).min(max_bytes) as usize];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes.into())
    }

    pub fn header(&self) -> Result<Header, Fault> {
        let bytes = self.read(0, Header::bytes(self.id) as u64)?;
        Header::decode(self.id, &bytes).map_err(|what| self.damaged(what))
    }

    /// Reads and verifies the tile that begins with record `first`.
    pub fn tile(&self, first: u64) -> Result<Tile, Fault> {
        let header = self.header()?;
        let place = header.locate(first, self.size()?).map_err(|what| self.damaged(what))?;
        let stored = self.read(place.start, place.end - place.start)?;
        header.tile(first, &stored).map_err(|what| self.damaged(what))
    }

    /// Reads and verifies all of it.
    pub fn part(&self) -> Result<Part, Fault> {
        Part::verify(self.id, self.read(0, u64::MAX)?, self.file.path())
    }

    pub fn damaged(&self, what: &str) -> Fault {
        Fault::damaged(self.file.path(), what)
    }
}

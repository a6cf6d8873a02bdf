//! Snapshots: all rows at one applied position, in one file with checksums.
//!
//! The same format is used for restarts, for members that are far behind, and for backup and restore. A snapshot is
//! written from a frozen machine and a pinned history while writes continue.
//!
//! ```text
//!   file    :=  "MERIDSNP"  format (4)  frame*           all numbers little-endian
//!   frame   :=  position (4)  kind (1)  length (4)  CRC-32 (4)  content
//!                  the CRC is of position, kind, length and content
//!   frames  :=  head 'h' at position 0, chunks 'c', trailer 't' at the end of the file
//!
//!   head    :=  cluster id (8)  applied term (8)  applied index (8)
//!               0 | 1 and the membership, as Raft encodes it
//!   chunk   :=  record*                                  closed when it reaches 1 MiB
//!   record  :=  1  key length, key, value length, value         a fact
//!            |  2  number                                        the following rows are of this tenant and series
//!            |  3  row                                           a version, packed (history/packed.rs)
//!   trailer :=  chunks (8)  facts (8)  versions (8)
//!               SHA-256 of: magic, format, and position, kind, length, content of each frame before
//! ```
//!
//! Format 1 contains only versions, so the number is that of the tenant. Format 2 is written when the level of the
//! cluster requires it: the two highest bits of the number distinguish versions (0), bodies (1) and tiles (2) of audit
//! trails, see [`crate::row::Series`]. Format 3 lacks the rows of audit records that are in parts
//! ([`crate::audit::Parts`]), and identifies them by their tree; [`complete()`] adds them again.
//! It also omits the prefix that a key shares with the previous one. Format 4 is the same, but its hash covers the
//! XXH3-128 of each content instead of the content. It is written instead of format 3.
//!
//! Facts come first, sorted by key; then versions, sorted by tenant, revision and sub. Each chunk repeats the number of
//! its tenant, and its first row is packed like a first one, so each chunk can be read alone.
//!
//! Invariants:
//!
//! - **Snapshots of the same position are identical on all members.** They contain neither a time nor a member, and
//!   which versions are included is a pure function of the state (the progress of compaction has no influence).
//! - **A snapshot is complete or does not exist**: it is written under another name, flushed and renamed, and then the
//!   directory is flushed. The writer compares the number of versions with the keyspaces and fails if any are missing.
//! - **No data of a file is used before the complete file was verified.**
//!
//! File names are `<term>-<index>.snapshot`, with 16 hex digits for each number. The suffix `.partial` marks a file
//! that is being written or received, and `.damaged` one that did not verify. The previous snapshot is kept while
//! the log has the entries after it, in case the newest one turns out to be damaged.
//!
//! Encryption is the task of the disk ([`EncryptedDisk`](crate::disk::EncryptedDisk)), so what is sent to other members is
//! not encrypted with a key of this one.

mod attached;
mod complete;
pub mod read;
pub mod restore;
pub mod stream;
pub mod verify;
pub mod write;

pub(crate) mod frame;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use meridian_core::revision::LogId;

use crate::disk::encrypted::is_encrypted;
use crate::disk::{Disk, if_present};
use crate::fault::Fault;
use crate::seal::Progress;

pub use attached::{attach_parts, attached_parts};
pub use complete::complete;
pub use read::{SnapshotRows, open, open_received, refers_to_parts};
pub use stream::{Incoming, Outgoing};
pub use verify::{Inspection, inspect, verify, verify_file};
pub use write::{SnapshotState, write};

/// The number of snapshots to keep.
const SNAPSHOTS_KEPT: usize = 2;

const COMPLETE: &str = ".snapshot";
const PARTIAL: &str = ".partial";
const DAMAGED: &str = ".damaged";

/// A snapshot file, known by its name only. Its content is not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The applied position of its state.
    pub applied: LogId,
    /// Its size, in bytes.
    pub bytes: u64,
}

/// The file name of the snapshot at an applied position.
fn file_name(applied: LogId) -> String {
    format!("{:016x}-{:016x}{COMPLETE}", applied.term, applied.index)
}

/// Parses the applied position in a file name; `None` if it is not the name of a complete snapshot.
fn parse_name(name: &str) -> Option<LogId> {
    let (term, index) = name.strip_suffix(COMPLETE)?.split_once('-')?;
    let number = |hex: &str| u64::from_str_radix(hex, 16).ok().filter(|_| hex.len() == 16);
    Some(LogId { term: number(term)?, index: number(index)? })
}

/// The complete snapshots of a directory, newest first. Empty if the directory does not exist.
pub fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<SnapshotFile>, Fault> {
    let names = match disk.list(dir) {
        Err(fault) if fault.is_not_found() => return Ok(Vec::new()),
        names => names?,
    };
    let mut found = Vec::new();
    for name in names {
        if let Some(applied) = parse_name(&name) {
            let path = dir.join(name);
            if let Some(file) = if_present(disk.open(&path))? {
                found.push(SnapshotFile { path, applied, bytes: file.size()? });
            }
        }
    }
    found.sort_by_key(|file| std::cmp::Reverse(file.applied));
    Ok(found)
}

/// Returns [`Fault::DiskFull`] if the disk of `dir` has no space for a snapshot file of this size and for a history with its rows.
/// Without this check, the history would fail when the snapshot is complete.
pub fn check_space(disk: &dyn Disk, dir: &Path, bytes: u64, reserve: u64) -> Result<(), Fault> {
    let needed = bytes.saturating_mul(2).saturating_add(reserve);
    let available = disk.available_space(dir)?;
    if available >= needed {
        return Ok(());
    }
    Err(Fault::DiskFull { path: dir.to_path_buf(), available, reserve: needed })
}

/// The newest complete snapshot of a directory.
pub fn latest(disk: &dyn Disk, dir: &Path) -> Result<Option<SnapshotFile>, Fault> {
    Ok(list(disk, dir)?.into_iter().next())
}

/// Opens the newest valid snapshot. A damaged one is logged and renamed to `.damaged`, and the previous one is tried.
/// The caller must check that the log still contains all entries after it.
pub fn open_latest(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Option<(SnapshotFile, SnapshotRows)>, Fault> {
    for file in list(disk, dir)? {
        match open(disk, &file.path) {
            Ok(rows) => return Ok(Some((file, rows))),
            Err(fault) if fault.is_damage() => move_aside(disk, dir, &file, &fault)?,
            Err(fault) => return Err(fault),
        }
    }
    Ok(None)
}

/// Renames a damaged snapshot in `dir` to `.damaged`, durably, and logs the reason `why`.
pub fn move_aside(
    disk: &dyn Disk,
    dir: &Path,
    file: &SnapshotFile,
    why: &Fault,
) -> Result<(), Fault> {
    tracing::error!(fault = %why, "a damaged snapshot is moved aside");
    let mut damaged = file.path.clone().into_os_string();
    damaged.push(DAMAGED);
    disk.rename(&file.path, Path::new(&damaged))?;
    disk.sync_dir(dir)
}

/// Creates the directory if necessary and deletes obsolete files: unfinished ones, and all but the last two snapshots
/// and the last two damaged ones. Must not be called while a snapshot is being written or received.
pub fn delete_obsolete(disk: &dyn Disk, dir: &Path) -> Result<(), Fault> {
    disk.create_dir_all(dir)?;
    let names = disk.list(dir)?;
    let partial = names.iter().filter(|name| name.ends_with(PARTIAL)).map(|name| dir.join(name));
    let damaged =
        names.iter().rev().filter(|name| name.ends_with(DAMAGED)).map(|name| dir.join(name));
    let mut obsolete: Vec<PathBuf> = partial.chain(damaged.skip(SNAPSHOTS_KEPT)).collect();
    obsolete.extend(list(disk, dir)?.into_iter().skip(SNAPSHOTS_KEPT).map(|file| file.path));
    for path in &obsolete {
        disk.remove(path)?;
    }
    // Also for the newest snapshot: a killed process may not have flushed its name, and the log may be deleted up to it.
    disk.sync_dir(dir)
}

/// How many snapshots are encrypted. `disk` has the files as they are stored.
pub fn encryption(disk: &dyn Disk, dir: &Path) -> Result<Progress, Fault> {
    let mut progress = Progress::default();
    for file in list(disk, dir)? {
        if let Some(is_encrypted) = if_present(is_encrypted(disk, &file.path))? {
            progress.count(is_encrypted);
        }
    }
    Ok(progress)
}

/// Deletes the snapshots that are not encrypted, if the newest one is. `disk` has the files as they are stored.
pub fn remove_plain(disk: &dyn Disk, dir: &Path) -> Result<(), Fault> {
    let files = list(disk, dir)?;
    let mut is_newest = true;
    for file in &files {
        let Some(is_encrypted) = if_present(is_encrypted(disk, &file.path))? else {
            continue;
        };
        let is_plain = !is_encrypted;
        if is_newest && is_plain {
            return Ok(());
        }
        is_newest = false;
        if is_plain {
            if_present(disk.remove(&file.path))?;
        }
    }
    disk.sync_dir(dir)
}

/// Deletes all complete snapshots except the last two. Safe while another one is being written or received, and on several threads
/// at once.
pub fn remove_old(disk: &dyn Disk, dir: &Path) -> Result<(), Fault> {
    remove(disk, dir, list(disk, dir)?.into_iter().skip(SNAPSHOTS_KEPT))
}

/// Deletes all complete snapshots from before a log index. Safe like [`remove_old`].
pub fn remove_before(disk: &dyn Disk, dir: &Path, index: u64) -> Result<(), Fault> {
    remove(disk, dir, list(disk, dir)?.into_iter().filter(|file| file.applied.index < index))
}

fn remove(
    disk: &dyn Disk,
    dir: &Path,
    files: impl Iterator<Item = SnapshotFile>,
) -> Result<(), Fault> {
    let mut removed = 0;
    for file in files {
        if_present(disk.remove(&file.path))?;
        removed += 1;
    }
    if removed == 0 { Ok(()) } else { disk.sync_dir(dir) }
}

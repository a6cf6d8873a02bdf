//! Reads the databases of earlier versions, which kept all values in sled.
//!
//! They split large values, because sled cannot store large ones safely:
//!
//! ```text
//!   key                             a value up to 6 KiB that does not begin with F5: unchanged
//!   key                             F5  id (8)  pieces (4)  length (8): any other value
//!   FF key id (8) n (4)             piece n
//! ```
//!
//! Numbers are big-endian. No key of the version store begins with FF.

use std::path::Path;

use bytes::Bytes;

use super::{fault, guarded};
use crate::backend::{Backend, Edit};
use crate::disk::Disk;
use crate::fault::Fault;

/// The files of a database.
const FILES: [&str; 2] = ["conf", "db"];

/// The first byte of a value that refers to pieces.
const REFERENCE_TAG: u8 = 0xF5;
/// The first byte of the keys of pieces.
const PIECE_PREFIX: u8 = 0xFF;

/// The limit of sled's page cache, in bytes.
const CACHE_BYTES: u64 = 6 << 20;
/// The number of additional lookups after each row read: sled checks its limit only after 64 accesses to one of 256 shards.
const EXTRA_LOOKUPS: usize = 8;

/// The size of a batch of copied rows, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Whether a directory contains a database.
pub fn is_database(disk: &dyn Disk, dir: &Path) -> Result<bool, Fault> {
    let names = disk.list(dir)?;
    Ok(FILES.iter().all(|file| names.iter().any(|name| name == file)))
}

/// Copies all rows of the database in a directory into an empty backend, and flushes them.
///
/// Returns [`Fault::Directory`] if another process uses the database, and [`Fault::Damaged`] if it is damaged.
pub fn copy(dir: &Path, into: &dyn Backend) -> Result<(), Fault> {
    let db = open(dir)?;
    let copied = guarded(dir, || copy_rows(dir, &db, into));
    if copied.is_err() {
        std::mem::forget(db);
    }
    copied?;
    into.flush()
}

fn open(dir: &Path) -> Result<sled::Db, Fault> {
    super::open(sled::Config::new().cache_capacity(CACHE_BYTES), dir)
}

fn copy_rows(dir: &Path, db: &sled::Db, into: &dyn Backend) -> Result<(), Fault> {
    let mut edits: Vec<Edit> = vec![];
    let mut bytes = 0;
    let write = |edits: &mut Vec<Edit>, bytes: &mut usize| {
        into.reserve_space(std::mem::take(bytes) as u64)?;
        into.write(std::mem::take(edits))
    };
    for row in db.iter() {
        let (key, stored) = row.map_err(|error| fault(dir, error))?;
        if key.first() == Some(&PIECE_PREFIX) {
            break;
        }
        let value = match stored.strip_prefix(&[REFERENCE_TAG]) {
            Some(reference) => assemble(dir, db, &key, reference)?,
            None => Bytes::copy_from_slice(&stored),
        };
        for _ in 0..EXTRA_LOOKUPS {
            db.contains_key(&key).map_err(|error| fault(dir, error))?;
        }
        bytes += key.len() + value.len();
        edits.push((Bytes::copy_from_slice(&key), Some(value)));
        if bytes >= BATCH_BYTES {
            write(&mut edits, &mut bytes)?;
        }
    }
    write(&mut edits, &mut bytes)
}

/// Reads the pieces of a large value.
fn assemble(dir: &Path, db: &sled::Db, key: &[u8], reference: &[u8]) -> Result<Bytes, Fault> {
    let (id, rest) = reference.split_at_checked(8).unwrap_or_default();
    let length = rest.last_chunk::<8>().map(|length| u64::from_be_bytes(*length));
    let prefix = [&[PIECE_PREFIX][..], key, id].concat();
    let mut whole = vec![];
    for piece in db.scan_prefix(&prefix) {
        let (piece, bytes) = piece.map_err(|error| fault(dir, error))?;
        // The key of another value can begin with this one, but then its pieces have longer keys.
        if piece.len() == prefix.len() + 4 {
            whole.extend_from_slice(&bytes);
        }
    }
    if length != Some(whole.len() as u64) {
        return Err(Fault::damaged(dir, "a piece of a large value is missing"));
    }
    Ok(whole.into())
}

#[cfg(test)]
pub mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::backend::memory::Memory;
    use crate::backend::tests::rows;
    use crate::disk::OsDisk;

    /// Creates a database with these rows, like earlier versions.
    pub fn create(dir: &Path, rows: &[(Bytes, Bytes)]) {
        const PIECE_BYTES: usize = 6 << 10;
        let db = sled::Config::new().path(dir).open().unwrap();
        for (key, value) in rows {
            if value.len() <= PIECE_BYTES && value.first() != Some(&REFERENCE_TAG) {
                db.insert(key, &value[..]).unwrap();
                continue;
            }
            let id = [7; 8];
            for (n, piece) in value.chunks(PIECE_BYTES).enumerate() {
                let piece_key = [&[PIECE_PREFIX], &key[..], &id, &(n as u32).to_be_bytes()];
                db.insert(piece_key.concat(), piece).unwrap();
            }
            let count = value.len().div_ceil(PIECE_BYTES) as u32;
            let length = (value.len() as u64).to_be_bytes();
            let reference = [&[REFERENCE_TAG][..], &id, &count.to_be_bytes(), &length];
            db.insert(key, reference.concat()).unwrap();
        }
        db.flush().unwrap();
    }

    #[test]
    fn values_of_every_size_are_copied() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        let disk = OsDisk::new();
        assert!(!is_database(&disk, path).unwrap());
        let sizes = [0, 1, 6_143, 6_144, 6_145, 70_000, 500, 300_000, 6_144];
        let row = |(n, size): (usize, &usize)| {
            let fill = if n == 6 { REFERENCE_TAG } else { n as u8 };
            // The key of one row can begin with that of another.
            (Bytes::from(vec![b'k'; n + 1]), Bytes::from(vec![fill; *size]))
        };
        let expected: Vec<_> = sizes.iter().enumerate().map(row).collect();
        create(path, &expected);
        assert!(is_database(&disk, path).unwrap());
        let copied = Memory::new();
        copy(path, &copied).unwrap();
        assert_eq!(rows(&copied, b"", b"", usize::MAX), expected);

        let db = open(path).unwrap();
        let (piece, _) = db.scan_prefix([PIECE_PREFIX]).next_back().unwrap().unwrap();
        db.remove(piece).unwrap();
        drop(db);
        assert!(matches!(copy(path, &Memory::new()), Err(Fault::Damaged { .. })));
    }

    #[test]
    fn a_database_in_use_is_not_reported_as_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let _held = open(dir.path()).unwrap();
        let copied = copy(dir.path(), &Memory::new());
        assert!(matches!(copied, Err(Fault::Directory { .. })), "{copied:?}");
    }

    #[test]
    fn an_invalid_database_file_is_damage_and_not_a_panic() {
        for garbage in [vec![0xa5; 4096], vec![0; 600_000]] {
            let dir = tempfile::tempdir().unwrap();
            create(dir.path(), &[]);
            std::fs::write(dir.path().join("conf"), &garbage).unwrap();
            let copied = copy(dir.path(), &Memory::new());
            assert!(matches!(copied, Err(Fault::Damaged { .. })), "{copied:?}");
        }
    }
}

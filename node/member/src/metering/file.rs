//! The batches that the leader has not stored, in the data directory.
//!
//! ```text
//!   usage-0, usage-1     SHA-256 of the rest : 32    length of the rest : 8    number : 8    batches
//! ```
//!
//! The files are written in turn, in place and without a flush: a process that is killed leaves at least one complete file, and the
//! log does not wait for the disk because of them.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use meridian_store::codec::{Encoding as _, Reader, Writer};
use meridian_store::usage::batch::Batch;
use sha2::{Digest as _, Sha256};

const NAMES: [&str; 2] = ["usage-0", "usage-1"];
const VERSION: u8 = 1;
/// The size of the sum and the length, in bytes.
const HEAD_BYTES: usize = 40;
/// The largest file that is read, in bytes. 10,000 tenants need less than a megabyte for each batch.
const FILE_BYTES_MAX: u64 = 128 << 20;

pub struct Files {
    directory: PathBuf,
    open: [Option<File>; 2],
    /// Increases with each file that is written.
    number: u64,
    /// Why the last write has failed.
    pub failure: Option<io::Error>,
}

impl Files {
    /// Returns the batches of the newest complete file.
    pub fn open(directory: &Path) -> (Self, Vec<Batch>) {
        let found = NAMES.into_iter().filter_map(|name| read(&directory.join(name)));
        let newest = found.max_by_key(|(number, _)| *number);
        let (number, batches) = newest.unwrap_or_default();
        (
            Self { directory: directory.to_owned(), open: [None, None], number, failure: None },
            batches,
        )
    }

    /// Writes the batches to the older file. Counting continues if the disk has a problem.
    pub fn write<'b>(&mut self, batches: impl Iterator<Item = &'b Batch>) {
        self.failure = self.try_write(batches).err();
    }

    fn try_write<'b>(&mut self, batches: impl Iterator<Item = &'b Batch>) -> io::Result<()> {
        self.number += 1;
        let mut content = Writer::of(VERSION);
        content.fixed_bytes(&self.number.to_le_bytes());
        let batches: Vec<&Batch> = batches.collect();
        content.list(&batches, |content, batch| batch.write(content));
        let content = content.finish();
        let mut file = Vec::with_capacity(HEAD_BYTES + content.len());
        file.extend_from_slice(&Sha256::digest(&content));
        file.extend_from_slice(&(content.len() as u64).to_le_bytes());
        file.extend_from_slice(&content);
        let turn = (self.number % 2) as usize;
        let (Some(slot), Some(name)) = (self.open.get_mut(turn), NAMES.get(turn)) else {
            return Ok(());
        };
        if slot.is_none() {
            let mut options = OpenOptions::new();
            options.create(true).truncate(false).write(true).mode(0o600);
            *slot = Some(options.open(self.directory.join(name))?);
        }
        match slot {
            Some(open) => open.write_all_at(&file, 0),
            None => Ok(()),
        }
    }
}

/// `None` if the file does not exist, or was not written completely.
fn read(path: &Path) -> Option<(u64, Vec<Batch>)> {
    let size = std::fs::metadata(path).ok()?.len();
    let file = (size <= FILE_BYTES_MAX).then(|| std::fs::read(path).ok())??;
    let (sum, rest) = file.split_first_chunk::<32>()?;
    let (length, rest) = rest.split_first_chunk::<8>()?;
    // A longer file was here before.
    let content = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    if Sha256::digest(content).as_slice() != sum {
        return None;
    }
    let mut content = Reader::of(content).filter(|content| content.version() == VERSION)?;
    let number = u64::from_le_bytes(content.fixed_bytes()?);
    Some((number, content.list(Batch::read)?))
}

//! The note: a few bytes beside the log that replication wants to find again after a restart. They are opaque here.
//!
//! ```text
//!   slot 0 at byte 0, slot 1 at byte 4096, each:
//!    0  4  CRC-32 of the rest, up to the end of the content
//!    4  8  number: one more than that of the other slot
//!   12  4  length of the content
//!   16     content
//! ```
//!
//! The file is updated in place, because that cannot fail on a full disk. A torn write leaves the other slot. A damaged note is empty.

use std::path::Path;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};

use crate::disk::{Disk, File, if_present};
use crate::fault::Fault;

const NAME: &str = "note";
const SLOT_BYTES: usize = 4096;
const HEADER_BYTES: usize = 16;

/// The maximum size of the content, in bytes.
pub const CONTENT_BYTES_MAX: usize = SLOT_BYTES - HEADER_BYTES;

pub struct Note {
    file: Arc<dyn File>,
    number: u64,
    content: Bytes,
}

impl Note {
    /// Opens the note of a log, or creates an empty one.
    pub fn open(disk: &dyn Disk, dir: &Path) -> Result<Self, Fault> {
        let path = dir.join(NAME);
        let file = match if_present(disk.open(&path))? {
            Some(file) => file,
            None => disk.create(&path)?,
        };
        let mut bytes = vec![0; 2 * SLOT_BYTES];
        if file.read_at(&mut bytes, 0)? < bytes.len() {
            file.write_at(&bytes, 0)?;
            file.sync_all()?;
            disk.sync_dir(dir)?;
        }
        let (number, content) =
            bytes.chunks(SLOT_BYTES).filter_map(parse).max().unwrap_or_default();
        Ok(Self { file, number, content })
    }

    pub fn content(&self) -> Bytes {
        self.content.clone()
    }

    /// Replaces the content durably. Bytes after [`CONTENT_BYTES_MAX`] are left out.
    pub fn write(&mut self, mut content: Bytes) -> Result<(), Fault> {
        content.truncate(CONTENT_BYTES_MAX);
        if content == self.content {
            return Ok(());
        }
        let number = self.number.wrapping_add(1);
        let mut rest = Vec::with_capacity(HEADER_BYTES + content.len());
        rest.put_u64_le(number);
        rest.put_u32_le(content.len() as u32);
        rest.put_slice(&content);
        let slot = [&crc32fast::hash(&rest).to_le_bytes()[..], &rest].concat();
        self.file.write_at(&slot, number % 2 * SLOT_BYTES as u64)?;
        self.file.sync_data()?;
        (self.number, self.content) = (number, content);
        Ok(())
    }
}

fn parse(slot: &[u8]) -> Option<(u64, Bytes)> {
    let mut header = slot.get(..HEADER_BYTES)?;
    let (sum, number, length) = (header.get_u32_le(), header.get_u64_le(), header.get_u32_le());
    let covered = slot.get(4..HEADER_BYTES.checked_add(length as usize)?)?;
    let content = covered.get(HEADER_BYTES - 4..)?;
    (crc32fast::hash(covered) == sum).then(|| (number, Bytes::copy_from_slice(content)))
}

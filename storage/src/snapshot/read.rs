//! Reading the rows of a verified snapshot.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use super::attached::ATTACHED;
use super::frame::{FORMAT_WITHOUT_PARTS, FrameReader, Head, Next};
use super::verify;
use super::write::{FACT, TENANT, VERSION};
use crate::disk::{Disk, File};
use crate::fault::Fault;
use crate::history::packed::{Memory, Unpacker};
use crate::row::{RowPosition, Rows, Version};

/// Verifies a complete snapshot and returns its rows, which can be read any number of times.
///
/// Returns [`Fault::Damaged`] if the file does not verify, and [`Fault::NewerFormat`] if a newer version of the program
/// wrote it.
pub fn open(disk: &dyn Disk, path: &Path) -> Result<SnapshotRows, Fault> {
    let file = disk.open(path)?;
    let mut last_write_ms = 0;
    let (head, _) = verify::check(file.as_ref(), &mut |record| {
        if let Record::Version(_, version) = record {
            last_write_ms = last_write_ms.max(version.stamp_ms);
        }
        Ok(())
    })?;
    Ok(SnapshotRows { file, head, last_write_ms })
}

/// As [`open`], for a file that [`Incoming::finish`](super::Incoming::finish) has just verified. Each chunk is still
/// compared with its checksum when it is read. The rows do not know their [last write](SnapshotRows::last_write_ms).
pub fn open_received(disk: &dyn Disk, path: &Path) -> Result<SnapshotRows, Fault> {
    let file = disk.open(path)?;
    let (_, head) = FrameReader::begin(file.as_ref(), false)?;
    Ok(SnapshotRows { file, head, last_write_ms: 0 })
}

/// Whether a snapshot needs parts of audit trails that it does not contain. Reads only its head.
pub fn refers_to_parts(disk: &dyn Disk, path: &Path) -> Result<bool, Fault> {
    let file = disk.open(path)?;
    let (frames, _) = FrameReader::begin(file.as_ref(), false)?;
    Ok(frames.format() > FORMAT_WITHOUT_PARTS)
}

/// The rows of a verified snapshot.
#[derive(Debug)]
pub struct SnapshotRows {
    file: Arc<dyn File>,
    head: Head,
    last_write_ms: u64,
}

impl SnapshotRows {
    /// The ID of the cluster.
    pub fn cluster(&self) -> u64 {
        self.head.cluster
    }

    /// The latest time of a write in it, in milliseconds since 1970-01-01T00:00:00Z; zero if it contains none.
    pub fn last_write_ms(&self) -> u64 {
        self.last_write_ms
    }

    /// The membership at its position, as encoded by Raft.
    pub fn membership(&self) -> Option<Bytes> {
        self.head.membership.clone()
    }

    /// The rows of the state, and those of attached parts.
    pub(super) fn all_rows(
        &self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let (mut frames, _) = FrameReader::begin(self.file.as_ref(), false)?;
        let mut last = None;
        while let Next::Chunk(mut chunk) = frames.next(Memory::Own)? {
            records(&frames, &mut chunk, &mut last, &mut |record| match record {
                Record::Fact(..) => Ok(()),
                Record::Version(tenant, version) => each(tenant, version),
            })?;
        }
        Ok(())
    }
}

impl Rows for SnapshotRows {
    fn applied(&self) -> LogId {
        self.head.applied
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let (mut frames, _) = FrameReader::begin(self.file.as_ref(), false)?;
        let mut facts = Vec::new();
        // Facts come first: the first chunk with a version is the last one that can contain facts.
        while let Next::Chunk(mut chunk) = frames.next(Memory::Own)? {
            let mut has_versions = false;
            records(&frames, &mut chunk, &mut None, &mut |record| {
                match record {
                    Record::Fact(key, value) => facts.push((key, value)),
                    Record::Version(..) => has_versions = true,
                }
                Ok(())
            })?;
            if has_versions {
                break;
            }
        }
        Ok(facts)
    }

    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.all_rows(&mut |number, row| {
            if number == ATTACHED { Ok(()) } else { each(number, row) }
        })
    }
}

/// A record of a chunk.
pub(super) enum Record {
    Fact(Bytes, Bytes),
    Version(TenantId, Version),
}

/// Passes the records of a chunk to `each`. `last` is the last version of the previous chunks, and is updated.
pub(super) fn records(
    frames: &FrameReader<'_>,
    chunk: &mut Unpacker,
    last: &mut Option<(TenantId, RowPosition)>,
    each: &mut dyn FnMut(Record) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let malformed = |what| frames.damaged(what);
    let mut tenant = None;
    while !chunk.is_empty() {
        match chunk.byte().map_err(malformed)? {
            FACT if last.is_none() => {
                let key = chunk.bytes().map_err(malformed)?;
                each(Record::Fact(key, chunk.bytes().map_err(malformed)?))?;
            }
            TENANT => {
                tenant = Some(TenantId(chunk.small_number().map_err(malformed)?));
                chunk.forget_previous();
            }
            VERSION => {
                let version = chunk.row().map_err(malformed)?;
                let Some(tenant) = tenant else {
                    return Err(malformed("a version has no tenant"));
                };
                if last.is_some_and(|last| last >= (tenant, version.at)) {
                    return Err(malformed("versions are out of order"));
                }
                *last = Some((tenant, version.at));
                each(Record::Version(tenant, version))?;
            }
            _ => return Err(malformed("a record has an unknown kind")),
        }
    }
    Ok(())
}

//! Writing the log.
//!
//! ```text
//!   append --create log/NEXT--> New: the tail is now here                                 (Written)
//!                         '---> Exists: read the file and continue behind it              (Overtaken)
//!                                 if its writer was appointed later: stop                 (Replaced)
//!                                 if it ends the archive: stop                            (Ended)
//! ```
//!
//! A writer may be stopped at any moment, also between an upload and its response. The next attempt finds the file and
//! continues behind it.

use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::Point;
use super::file::split;
use super::segment::{Batch, SegmentContent, Writer};
use super::tail::{Tail, tail};
use crate::error::ArchiveError;
use crate::layout::{Folder, Lineage};
use crate::store::Created;
use crate::{Archive, blocking, envelope};

/// After this time without a write, the tail is searched again. Files are deleted a day after they were copied, and a
/// writer that was paused for longer would use their names again.
const TAIL_AGE_MAX: Duration = Duration::from_secs(3_600);

/// No segment is added to a file of this size, in bytes.
const FILE_BYTES: usize = 8 << 20;

/// How often [`end`] tries to be faster than a member that still writes.
const END_ATTEMPTS: u32 = 100;

/// The result of an attempt to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The entries are archived.
    Written,
    /// Another writer, or an earlier attempt of this one, was faster. Continue with the entry after
    /// [`LogWriter::tail`].
    Overtaken,
}

/// Appends to the archived log.
#[derive(Debug)]
pub struct LogWriter {
    archive: Archive,
    writer: Writer,
    tail: Tail,
    /// When the tail was known to be the end, by both clocks: one may stand still while the machine sleeps, and the
    /// other one can be set.
    seen: (Instant, SystemTime),
}

impl LogWriter {
    /// Finds the end of the archived log, to continue there. Fails if the storage does not honour conditions, or if
    /// this writer was replaced.
    ///
    /// The caller must compare [`Tail::last`] with its own log, and call [`LogWriter::skip`] if its log begins later.
    pub async fn open(archive: &Archive, writer: Writer) -> Result<Self, ArchiveError> {
        if archive.keys().recipients.is_empty() {
            return Err(ArchiveError::NoRecipient);
        }
        archive.store().probe().await?;
        let mut log = Self {
            archive: archive.clone(),
            writer,
            tail: Tail::default(),
            seen: (Instant::now(), SystemTime::now()),
        };
        log.find_tail().await?;
        Ok(log)
    }

    /// The end of the archived log.
    pub fn tail(&self) -> &Tail {
        &self.tail
    }

    /// Archives committed entries in one file. The first one must follow the tail. A file has a maximum size: continue
    /// behind the tail if there are more entries. After an error the tail has not changed, and the call can be repeated
    /// if the error [is temporary](ArchiveError::is_temporary).
    pub async fn append(&mut self, batches: Vec<Batch>) -> Result<Progress, ArchiveError> {
        let mut expected = self.tail.next_index();
        for entry in batches.iter().flat_map(|batch| &batch.entries) {
            let given = entry.log_id.index;
            if given != expected {
                return Err(ArchiveError::Misplaced { given, expected });
            }
            expected += 1;
        }
        if expected == self.tail.next_index() {
            return Ok(Progress::Written);
        }
        let (archive, writer, start) = (self.archive.clone(), self.writer, self.tail.clone());
        let file = blocking(move || encode(&archive, writer, start, &batches)).await??;
        self.create(file).await
    }

    /// Records that the entries up to `last` were never archived, because the log does not contain them any more.
    pub async fn skip(&mut self, last: LogId, time_ms: u64) -> Result<Progress, ArchiveError> {
        if last.index <= self.tail.last.index {
            return Ok(Progress::Written);
        }
        let point = Point { log_id: last, time_ms };
        let gap = SegmentContent::Gap;
        let file = header(&self.archive, self.writer, &self.tail, point, gap);
        self.create((file.0.into(), file.1)).await
    }

    async fn create(&mut self, (bytes, next): (Bytes, Tail)) -> Result<Progress, ArchiveError> {
        let (instant, time) = self.seen;
        let by_time = time.elapsed().unwrap_or(TAIL_AGE_MAX);
        if instant.elapsed().max(by_time) >= TAIL_AGE_MAX {
            let before = self.tail.hash;
            self.find_tail().await?;
            if self.tail.hash != before {
                return Ok(Progress::Overtaken);
            }
        }
        let lineage = self.archive.lineage();
        let first = self.tail.next_index();
        let name = Folder::Log.at(lineage, first);
        let created = self.archive.store().create(&name, bytes).await?;
        self.seen = (Instant::now(), SystemTime::now());
        let Created::Exists(found) = created else {
            self.tail = next;
            return Ok(Progress::Written);
        };
        let mut tail = self.tail.clone();
        for segment in split(&name, first, lineage, found, self.archive.keys())? {
            tail = tail.after(&segment)?;
        }
        self.follow(tail)?;
        Ok(Progress::Overtaken)
    }

    async fn find_tail(&mut self) -> Result<(), ArchiveError> {
        let found = tail(&self.archive).await?.unwrap_or_default();
        self.follow(found)?;
        self.seen = (Instant::now(), SystemTime::now());
        Ok(())
    }

    /// Continues behind `tail`, unless this writer must stop.
    fn follow(&mut self, tail: Tail) -> Result<(), ArchiveError> {
        if tail.successor.is_some() {
            return Err(ended(&tail));
        }
        let Writer { member, appointment } = tail.writer;
        if appointment > self.writer.appointment {
            return Err(ArchiveError::Replaced { member, appointment });
        }
        self.tail = tail;
        Ok(())
    }
}

/// Ends an archive: no member of the old cluster can add to it any more. Returns its last segment with entries. If the
/// archive was already ended for the same successor, this succeeds again; for another one it fails.
pub async fn end(
    archive: &Archive,
    successor: Lineage,
    writer: Writer,
) -> Result<Tail, ArchiveError> {
    for _ in 0..END_ATTEMPTS {
        let last = tail(archive).await?.unwrap_or_default();
        match last.successor {
            Some(found) if found == successor => return Ok(last),
            Some(_) => return Err(ended(&last)),
            None => {}
        }
        let content =
            SegmentContent::End { successor: successor.cluster, successor_epoch: successor.epoch };
        let (bytes, _) = header(archive, writer, &last, last.point(), content);
        let name = Folder::Log.at(archive.lineage(), last.next_index());
        if archive.store().create(&name, bytes.into()).await? == Created::New {
            return Ok(last);
        }
    }
    Err(ArchiveError::Limit {
        object: archive.lineage().to_string(),
        what:
            "a member of the old cluster still writes the log: stop it, or withdraw its credentials"
                .into(),
    })
}

fn ended(tail: &Tail) -> ArchiveError {
    let successor = tail.successor.map(|successor| successor.to_string());
    ArchiveError::Ended {
        last: tail.last,
        successor: successor.unwrap_or_default(),
        signers: tail.signers.clone(),
    }
}

/// Encodes a file with a segment for each batch. Returns it with the tail after it.
fn encode(
    archive: &Archive,
    writer: Writer,
    mut tail: Tail,
    batches: &[Batch],
) -> Result<(Bytes, Tail), ArchiveError> {
    let mut file = vec![];
    for batch in batches {
        let Some(last) = batch.entries.last() else {
            continue;
        };
        let point = Point { log_id: last.log_id, time_ms: batch.time_ms };
        let (part, packed) = batch.pack(archive.keys())?;
        let keys = archive.keys().recipient_ids();
        let content = SegmentContent::Entries { part, keys };
        let (head, next) = header(archive, writer, &tail, point, content);
        file.reserve(head.len() + packed.len());
        file.extend_from_slice(&head);
        file.extend_from_slice(&packed);
        tail = next;
        if file.len() >= FILE_BYTES {
            break;
        }
    }
    Ok((file.into(), tail))
}

/// Writes the header of the segment after `tail`; its part follows in the file. Returns it with the next tail.
fn header(
    archive: &Archive,
    writer: Writer,
    tail: &Tail,
    point: Point,
    content: SegmentContent,
) -> (Vec<u8>, Tail) {
    let header = tail.next(point, writer, content);
    let (bytes, hash) = envelope::write(archive.lineage(), &header, &[], archive.keys());
    let next = Tail {
        last: header.last,
        time_ms: header.time_ms,
        clock_ms: header.clock_ms(),
        clock_falls: header.clock_falls,
        hash,
        writer,
        successor: None,
        signers: vec![],
    };
    (bytes, next)
}

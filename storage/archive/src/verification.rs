//! Checking everything that a restore needs.
//!
//! With a private key, all data is decrypted. Without one, it is compared with its hashes, and the log with its chain:
//! this detects all damage, but not a key that is lost. Whether the restored state is right is known only after the
//! entries were applied: the caller compares the state hashes and records the result with
//! [`crate::full::mark_verified`].

use std::sync::Arc;

use futures::stream::{self, StreamExt as _};

use crate::error::ArchiveError;
use crate::full::Full;
use crate::full::audit::{self, Scope};
use crate::layout::data;
use crate::log::{LogReader, Point, SegmentContent, Until};
use crate::part::Part;
use crate::{Archive, blocking};

/// The number of parts that are read ahead.
const PARTS_AHEAD: usize = 4;

/// What was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The position of the full backup.
    pub full: Point,
    /// The newest point to which it can be restored.
    pub newest: Point,
    /// The number of log entries after the full backup.
    pub entries: u64,
    /// The size of the parts of the full backup, in bytes.
    pub stored_bytes: u64,
    /// Whether the data was decrypted. Otherwise only hashes were compared.
    pub decrypted: bool,
}

/// Reads a full backup and the log after it. Fails with the first object that is missing, damaged or exchanged.
pub async fn verify(archive: &Archive, full: &Full) -> Result<Report, ArchiveError> {
    let decrypted = !archive.keys().identities.is_empty();
    if decrypted {
        full.contents(archive.keys())?;
    }
    let check = |part| check_part(archive, full, part);
    let mut parts = stream::iter(full.manifest.parts.clone()).map(check).buffered(PARTS_AHEAD);
    while let Some(checked) = parts.next().await {
        checked?;
    }
    audit::verify(archive, full, Scope::All).await?;
    let anchor = full.manifest.log.tail();
    let start = full.manifest.applied.index;
    let mut log = LogReader::open(archive, start, anchor, Until::Newest).await?;
    let mut report = Report {
        full: full.point(),
        newest: full.point(),
        entries: 0,
        stored_bytes: full.stored_bytes(),
        decrypted,
    };
    loop {
        let (last, time_ms) = if decrypted {
            let Some(found) = log.next().await? else {
                break;
            };
            let last = found.entries.last().map(|entry| entry.log_id);
            (last.unwrap_or_default(), found.time_ms)
        } else {
            let Some(header) = log.next_header().await? else {
                break;
            };
            match header.content {
                SegmentContent::Entries { .. } => (header.last, header.clock_ms()),
                SegmentContent::End { .. } => break,
                SegmentContent::Gap => {
                    return Err(ArchiveError::Gap {
                        from: header.first.max(start.saturating_add(1)),
                        to: header.last.index,
                    });
                }
            }
        };
        report.newest = Point { log_id: last, time_ms };
    }
    report.entries = report.newest.log_id.index.saturating_sub(start);
    Ok(report)
}

async fn check_part(archive: &Archive, full: &Full, part: Part) -> Result<(), ArchiveError> {
    let object = data(archive.lineage(), &part.sha256);
    let packed = archive.store().read(&object).await?;
    let packed = packed.ok_or_else(|| ArchiveError::Damaged {
        object: object.clone(),
        what: "it is part of a full backup, but does not exist".into(),
    })?;
    let (keys, ids) = (Arc::clone(archive.shared_keys()), full.manifest.keys.clone());
    let check = move || {
        if keys.identities.is_empty() {
            part.check(&object, &packed)
        } else {
            part.unpack(&object, &packed, &keys, &ids).map(drop)
        }
    };
    blocking(check).await?
}

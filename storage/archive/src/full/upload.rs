//! Uploading a snapshot as a full backup.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use meridian_storage::audit::{Parts, Reference};
use meridian_storage::disk::Disk;
use meridian_storage::machine::outline::Outline;
use meridian_storage::machine::part_references;
use meridian_storage::row::Rows as _;
use meridian_storage::snapshot::{self, Outgoing, SnapshotFile};

use super::audit;
use super::manifest::{Contents, Full, Manifest, read_manifest};
use crate::error::ArchiveError;
use crate::layout::{Folder, data};
use crate::log::Tail;
use crate::origin::Origin;
use crate::part::Part;
use crate::store::Created;
use crate::{Archive, blocking, envelope};

/// The size of the part of a snapshot that becomes one object, in bytes. A failed upload repeats at most this much, and
/// a member that uploads needs a few times this much memory.
const PART_BYTES: u64 = 4 << 20;

/// The maximum number of parts: 256 GiB.
const PARTS_MAX: u64 = 65_536;

/// The number of parts that are uploaded at the same time.
const PARTS_AT_ONCE: usize = 3;

/// The maximum duration of an upload. Parts without a manifest are deleted after a day.
const UPLOAD_HOURS_MAX: u64 = 20;

/// A snapshot file to upload.
#[derive(Clone, Debug)]
pub struct Source {
    pub disk: Arc<dyn Disk>,
    pub snapshot: SnapshotFile,
    /// The parts of audit trails that the snapshot may refer to.
    pub audit_parts: Parts,
    /// The leader's time when the position of the snapshot was committed, or later.
    pub time_ms: u64,
    /// The current time, in milliseconds since 1970.
    pub created_ms: u64,
    /// What the cluster was restored from.
    pub origin: Option<Origin>,
    /// The version of the program.
    pub version: String,
    /// The end of the archived log, at the position of the snapshot or later: see [`crate::log::LogWriter::tail`].
    pub log: Tail,
}

/// Verifies a snapshot and uploads it. If a full backup of the same position exists, returns that one.
pub async fn upload(archive: &Archive, source: Source) -> Result<Full, ArchiveError> {
    let applied = source.snapshot.applied;
    if source.log.last.index < applied.index {
        return Err(ArchiveError::LogBehind {
            applied: applied.index,
            archived: source.log.last.index,
        });
    }
    if let Some(existing) = read_manifest(archive, Folder::Full, applied.index).await? {
        return Ok(existing);
    }
    let (outline, references, file) = open(archive, &source).await?;
    audit::upload(archive, &source.audit_parts, &references).await?;

    let started = Instant::now();
    let level = outline.level;
    let (keys, contents) = (Arc::clone(archive.shared_keys()), Contents::from(outline));
    // A description without a byte string as a key of a map can always be written.
    let text = serde_json::to_vec(&contents).unwrap_or_default();
    let (contents, packed) = blocking(move || Part::pack(&text, &keys)).await??;
    let parts = upload_parts(archive, &file).await?;
    check_parts(archive, &parts).await?;
    if started.elapsed() > Duration::from_secs(UPLOAD_HOURS_MAX * 3_600) {
        return Err(ArchiveError::TooSlow { hours: UPLOAD_HOURS_MAX });
    }
    let manifest = Manifest {
        applied,
        time_ms: source.time_ms,
        created_ms: Some(source.created_ms),
        origin: source.origin,
        version: source.version,
        level,
        parts,
        audit: references.iter().map(Into::into).collect(),
        log: (&source.log).into(),
        contents,
        keys: archive.keys().recipient_ids(),
    };
    let lineage = archive.lineage();
    let name = Folder::Full.at(lineage, applied.index);
    let (bytes, _) = envelope::write(lineage, &manifest, &packed, archive.keys());
    // If another member created a backup of this position at the same time, its parts are used.
    archive.store().create(&name, bytes.into()).await?;
    let created = read_manifest(archive, Folder::Full, applied.index).await?;
    created.ok_or(ArchiveError::Damaged {
        object: name,
        what: "it was created but cannot be found".into(),
    })
}

/// Verifies the snapshot file completely before anything is uploaded.
async fn open(
    archive: &Archive,
    source: &Source,
) -> Result<(Outline, Vec<Reference>, Outgoing), ArchiveError> {
    let (source, lineage) = (source.clone(), archive.lineage());
    blocking(move || {
        let disk = source.disk.as_ref();
        // Opened first, because a newer snapshot may replace it during the verification.
        let file = Outgoing::open(disk, &source.snapshot)?;
        let mut rows = snapshot::open(disk, &source.snapshot.path)?;
        if rows.cluster() != lineage.cluster {
            return Err(ArchiveError::WrongCluster {
                found: rows.cluster(),
                expected: lineage.cluster,
            });
        }
        let facts = rows.facts()?;
        Ok((Outline::read(&facts)?, part_references(&facts)?, file))
    })
    .await?
}

async fn upload_parts(archive: &Archive, file: &Outgoing) -> Result<Vec<Part>, ArchiveError> {
    let count = file.size().div_ceil(PART_BYTES);
    if count > PARTS_MAX {
        return Err(ArchiveError::Limit {
            object: "the snapshot".into(),
            what: format!("{} bytes are too many for a full backup", file.size()),
        });
    }
    let upload = |number| {
        let (archive, file) = (archive.clone(), file.clone());
        async move {
            let keys = Arc::clone(archive.shared_keys());
            let read = move || {
                let content = file.read(number * PART_BYTES, PART_BYTES as usize)?;
                Part::pack(&content, &keys)
            };
            let (part, packed) = blocking(read).await??;
            let object = data(archive.lineage(), &part.sha256);
            match archive.store().create(&object, packed).await? {
                Created::New => Ok(part),
                Created::Exists(_) => Err(ArchiveError::Damaged {
                    object,
                    what: "it exists with another content than its name says".into(),
                }),
            }
        }
    };
    let parts = stream::iter(0..count).map(upload);
    parts.buffered(PARTS_AT_ONCE).try_collect().await
}

/// Checks that the storage has every part, whatever it answered to the uploads.
async fn check_parts(archive: &Archive, parts: &[Part]) -> Result<(), ArchiveError> {
    let folder = Folder::Data.of(archive.lineage());
    let stored = archive.store().list(&folder, None).await?;
    let stored: HashMap<_, _> = stored.into_iter().map(|i| (i.name, i.bytes)).collect();
    for part in parts {
        if stored.get(&part.sha256.to_string()) != Some(&part.bytes) {
            return Err(ArchiveError::Damaged {
                object: data(archive.lineage(), &part.sha256),
                what: "the storage confirmed the upload, but does not have the whole object".into(),
            });
        }
    }
    Ok(())
}

//! Uploading, downloading and verifying the parts of audit trails.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use meridian_storage::audit::{self, PartId, Parts, Reference, SPAN_RECORDS, gaps};
use serde::{Deserialize, Serialize};

use super::SealedTrail;
use super::inventory::{Archived, Inventory, label};
use crate::envelope::{self, Record};
use crate::error::ArchiveError;
use crate::full::Full;
use crate::layout::Folder;
use crate::part::Part;
use crate::{Archive, Keys, blocking};

/// The most bytes of a part in one object.
const PIECE_BYTES: usize = 16 << 20;
/// The number of parts that are transferred at the same time.
const PARTS_AT_ONCE: usize = 4;

const DAY_MS: u64 = 24 * 3_600_000;
/// A daily verification reads each old part once in so many days.
const SAMPLE_DAYS: u64 = 30;

/// The header of an object.
#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename = "audit")]
struct Piece {
    /// The last part of the name of the object, so that exchanged objects are detected.
    name: String,
    content: Part,
}

/// A part that was read from the archive.
struct Downloaded {
    part: audit::Part,
    /// Whether its objects have the signatures that the reader requires.
    is_trusted: bool,
}

/// Which parts a verification reads. It always checks that none is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    All,
    /// For the member that writes the archive: those of the last two days, and a thirtieth of the
    /// others. A damaged one is deleted, so that the next full backup stores it again.
    Daily {
        now_ms: u64,
    },
}

/// Stores the parts of a member that a full backup needs and the archive lacks.
pub(crate) async fn upload(
    archive: &Archive,
    parts: &Parts,
    references: &[Reference],
) -> Result<(), ArchiveError> {
    if references.is_empty() {
        return Ok(());
    }
    let (inventory, key_ids) = (Inventory::list(archive).await?, archive.keys().recipient_ids());
    let mut new = vec![];
    for reference in references {
        let own = parts.of(reference).into_iter();
        new.extend(own.filter(|id| !inventory.has(&key_ids, reference.into(), *id)));
    }
    let uploads = stream::iter(new).map(|id| upload_part(archive, parts.clone(), id));
    uploads.buffer_unordered(PARTS_AT_ONCE).try_collect().await
}

async fn upload_part(archive: &Archive, parts: Parts, id: PartId) -> Result<(), ArchiveError> {
    let Some(part) = blocking(move || parts.read(id)).await?? else {
        return Ok(());
    };
    let pieces = part.bytes().chunks(PIECE_BYTES);
    let keys = label(&archive.keys().recipient_ids());
    let archived = Archived { keys, id, pieces: pieces.len() as u32 };
    let pieces: Vec<Bytes> = pieces.map(|piece| part.bytes().slice_ref(piece)).collect();

    for (number, piece) in (0..).zip(pieces) {
        let keys = Arc::clone(archive.shared_keys());
        let (content, packed) = blocking(move || Part::pack(&piece, &keys)).await??;
        let header = Piece { name: archived.name(number), content };
        let (bytes, _) = envelope::write(archive.lineage(), &header, &packed, archive.keys());
        // An object that exists has the same records.
        archive.store().create(&archived.object(archive, number), bytes.into()).await?;
    }
    Ok(())
}

/// Fills the gaps of `parts` from the archive of a full backup. What is missing or damaged there
/// remains a gap.
pub async fn download(
    archive: &Archive,
    full: &Full,
    parts: &Parts,
    references: &[Reference],
) -> Result<(), ArchiveError> {
    let inventory = Inventory::list(archive).await?;
    for reference in references {
        let gaps = parts.gaps(reference);
        let mut wanted = inventory.select(&full.manifest.keys, reference.into());
        wanted
            .retain(|part| gaps.iter().any(|gap| part.id.from < gap.end && gap.start < part.id.to));

        let mut found =
            stream::iter(wanted).map(|part| read(archive, full, part)).buffered(PARTS_AT_ONCE);
        while let Some(read) = found.next().await {
            let part = match read {
                Ok(Some(Downloaded { part, is_trusted }))
                    if is_trusted || is_provable(parts, reference, part.id()) =>
                {
                    part
                }
                Ok(_) | Err(ArchiveError::Damaged { .. }) => continue,
                Err(error) => return Err(error),
            };
            let (parts, reference) = (parts.clone(), reference.clone());
            match blocking(move || parts.add(&reference, part)).await? {
                Err(fault) if !fault.is_damage() => return Err(fault.into()),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Whether [`Parts::add`] compares a part with the tree of the backup, directly or through the next
/// part. Hashes do not prove that bodies were pruned, so it must have all that the trail has.
fn is_provable(parts: &Parts, reference: &Reference, id: PartId) -> bool {
    let has_next = parts.newest_in(id.tenant, &(id.to..id.to + 1)).is_some();
    (has_next || id.to >= reference.sealed.size())
        && id.first_body <= id.first_body_for(reference.oldest_body)
}

/// Checks that the archive has all parts of a full backup. Without a private key, their content is
/// only compared with its hashes. Only [`download`] proves that they belong to the trail.
pub async fn verify(archive: &Archive, full: &Full, scope: Scope) -> Result<(), ArchiveError> {
    if full.manifest.audit.is_empty() {
        return Ok(());
    }
    let inventory = Inventory::list(archive).await?;
    let is_read = |part: &Archived| {
        let Scope::Daily { now_ms } = scope else {
            return true;
        };
        let modified_ms = inventory.0.get(part).map_or(0, |stored| stored.modified_ms);
        now_ms.saturating_sub(modified_ms) < 2 * DAY_MS
            || part.id.from / SPAN_RECORDS % SAMPLE_DAYS == now_ms / DAY_MS % SAMPLE_DAYS
    };

    let (mut wanted, mut damage) = (vec![], None);
    for trail in &full.manifest.audit {
        let selected = inventory.select(&full.manifest.keys, *trail);
        damage = damage.or(missing(archive, *trail, &selected));
        wanted.extend(selected.into_iter().filter(is_read));
    }

    let check = |part| async move { (part, read(archive, full, part).await) };
    let mut checked = stream::iter(wanted).map(check).buffered(PARTS_AT_ONCE);
    while let Some((part, result)) = checked.next().await {
        match result {
            Ok(_) => {}
            Err(error @ ArchiveError::Damaged { .. }) if scope != Scope::All => {
                if let Err(error) = archive.store().delete(part.objects(archive)).await {
                    tracing::warn!(%error, "cannot delete a damaged part of an audit trail");
                }
                damage = Some(error);
            }
            Err(error) => return Err(error),
        }
    }
    damage.map_or(Ok(()), Err)
}

/// The error for the newest records of a trail that are in none of the selected parts.
fn missing(archive: &Archive, trail: SealedTrail, selected: &[Archived]) -> Option<ArchiveError> {
    let gap = gaps(selected.iter().rev().map(|part| part.id), trail.sealed).into_iter().next()?;
    let (first, last, tenant) = (gap.start, gap.end - 1, trail.tenant);
    Some(ArchiveError::Damaged {
        object: Folder::Audit.of(archive.lineage()),
        what: format!(
            "the records {first} to {last} of audit trail {tenant} are missing; keys and values \
             are not affected"
        ),
    })
}

/// Reads and verifies a part. `None` without a private key.
async fn read(
    archive: &Archive,
    full: &Full,
    archived: Archived,
) -> Result<Option<Downloaded>, ArchiveError> {
    let has_key = !archive.keys().identities.is_empty();
    let damaged = |piece, what: String| {
        let object = archived.object(archive, piece);
        ArchiveError::Damaged { object, what }
    };

    let (mut content, mut is_trusted) = (vec![], true);
    for piece in 0..archived.pieces {
        let object = archived.object(archive, piece);
        let bytes = archive.store().read(&object).await?;
        let mut bytes = bytes.ok_or_else(|| damaged(piece, "it does not exist any more".into()))?;
        let signed =
            envelope::read::<Piece>(&object, archive.lineage(), &mut bytes.clone(), archive.keys());
        is_trusted &= signed.is_ok();

        let Record { header, .. }: Record<Piece> =
            envelope::read(&object, archive.lineage(), &mut bytes, &Keys::default())?;
        let packed = envelope::take_part(&object, &header.content, &mut bytes)?;
        if header.name != archived.name(piece) || !bytes.is_empty() {
            return Err(damaged(piece, "it is another object, or has data after its end".into()));
        }
        if has_key {
            let (keys, ids) = (Arc::clone(archive.shared_keys()), full.manifest.keys.clone());
            let open = move || header.content.open(&object, &packed, &keys, &ids);
            content.extend_from_slice(&blocking(open).await??);
        }
    }
    if !has_key {
        return Ok(None);
    }

    let verify = move || audit::Part::verify(archived.id, content.into(), "its content");
    let part = blocking(verify).await?.map_err(|fault| damaged(0, fault.to_string()))?;
    Ok(Some(Downloaded { part, is_trusted }))
}

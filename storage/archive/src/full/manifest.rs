//! Manifests of full backups.

use bytes::Bytes;
use meridian_core::revision::{LogId, Revision};
use meridian_storage::machine::outline::Outline;
use serde::{Deserialize, Serialize};

use super::audit::SealedTrail;
use crate::Archive;
use crate::envelope::{self, Record};
use crate::error::ArchiveError;
use crate::hash::{ObjectHash, id};
use crate::layout::Folder;
use crate::log::{Point, Position, Tail, is_zero};
use crate::origin::Origin;
use crate::part::Part;
use crate::signature::Keys;

/// The readable part of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "full")]
pub struct Manifest {
    /// The last applied entry.
    #[serde(with = "Position")]
    pub applied: LogId,
    /// The leader's time when that entry was committed, or shortly after it.
    pub time_ms: u64,
    /// When the backup was created, in milliseconds since 1970. Earlier versions do not state it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_ms: Option<u64>,
    /// The archive that the cluster was restored from. Earlier versions do not state it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The version of the program that wrote the snapshot. The log after it is replayed by this version or a newer one.
    pub version: String,
    /// The level of the record formats.
    pub level: u32,
    /// The parts of the snapshot file, in order.
    pub parts: Vec<Part>,
    /// The audit trails of which the snapshot refers to parts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audit: Vec<SealedTrail>,
    /// The end of the archived log when this was written: entries after `applied` belong to this chain.
    pub log: LogAnchor,
    /// The description of the content, [`Contents`], in an encrypted part.
    pub contents: Part,
    /// The ids of the public keys for which all parts are encrypted.
    pub keys: Vec<String>,
}

/// A segment of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogAnchor {
    /// Its last entry.
    #[serde(with = "Position")]
    pub last: LogId,
    /// The highest time of a leader up to there.
    pub time_ms: u64,
    /// The hash of its header.
    pub hash: ObjectHash,
    /// The leader's time, if it is not the highest one.
    #[serde(default, rename = "clock_ms", skip_serializing_if = "Option::is_none")]
    pub behind_ms: Option<u64>,
    /// How often the clock of the leader was set back before.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_falls: u32,
}

impl From<&Tail> for LogAnchor {
    fn from(tail: &Tail) -> Self {
        Self {
            last: tail.last,
            time_ms: tail.time_ms,
            hash: tail.hash,
            behind_ms: (tail.clock_ms < tail.time_ms).then_some(tail.clock_ms),
            clock_falls: tail.clock_falls,
        }
    }
}

impl LogAnchor {
    /// The tail with which [`crate::log::LogReader`] begins.
    pub fn tail(&self) -> Tail {
        Tail {
            last: self.last,
            time_ms: self.time_ms,
            clock_ms: self.behind_ms.unwrap_or(self.time_ms),
            clock_falls: self.clock_falls,
            hash: self.hash,
            ..Tail::default()
        }
    }
}

/// The encrypted part of a manifest: what only the owner of the data may know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The state hash at `applied`. Every member that applied the same entries has it.
    #[serde(with = "id")]
    pub state_hash: u64,
    /// The number of records of the cluster's audit trail.
    pub audit_size: u64,
    /// The root of the cluster's audit trail.
    pub audit_root: ObjectHash,
    pub tenants: Vec<TenantState>,
}

/// The position of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantState {
    pub id: u32,
    pub name: String,
    pub revision: Revision,
    /// The number of records of its audit trail.
    pub audit_size: u64,
    /// The root of its audit trail.
    pub audit_root: ObjectHash,
}

impl From<Outline> for Contents {
    fn from(outline: Outline) -> Self {
        let tenants = outline.tenants.into_iter().map(|tenant| TenantState {
            id: tenant.id.0,
            name: tenant.name.to_string(),
            revision: tenant.revision,
            audit_size: tenant.audit.0,
            audit_root: tenant.audit.1.into(),
        });
        Self {
            state_hash: outline.hash,
            audit_size: outline.audit.0,
            audit_root: outline.audit.1.into(),
            tenants: tenants.collect(),
        }
    }
}

/// A full backup that exists.
#[derive(Clone, Debug)]
pub struct Full {
    pub manifest: Manifest,
    /// The names of the trusted keys that signed the manifest.
    pub signers: Vec<String>,
    /// The last successful verification.
    pub verified: Option<Verified>,
    pub(crate) object: String,
    pub(crate) packed: Bytes,
}

impl Full {
    /// The position of the backup.
    pub fn point(&self) -> Point {
        Point { log_id: self.manifest.applied, time_ms: self.manifest.time_ms }
    }

    /// When the backup was created, in milliseconds since 1970; for older backups, the time of its last entry.
    pub fn created_ms(&self) -> u64 {
        self.manifest.created_ms.unwrap_or(self.manifest.time_ms)
    }

    /// The size of the stored parts, in bytes.
    pub fn stored_bytes(&self) -> u64 {
        self.manifest.parts.iter().map(|part| part.bytes).sum()
    }

    /// Decrypts the description of the content.
    pub fn contents(&self, keys: &Keys) -> Result<Contents, ArchiveError> {
        let Manifest { contents, keys: ids, .. } = &self.manifest;
        let content = contents.unpack(&self.object, &self.packed, keys, ids)?;
        serde_json::from_slice(&content).map_err(|error| ArchiveError::Damaged {
            object: self.object.clone(),
            what: format!("the description of its content is not valid: {error}"),
        })
    }
}

/// The note that a full backup was restored and replayed, and had the right state hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "verified")]
pub struct Verified {
    /// The log index of the full backup.
    pub index: u64,
    /// The last entry of the log that was replayed.
    #[serde(with = "Position")]
    pub through: LogId,
    /// When it was verified, in milliseconds since 1970.
    pub time_ms: u64,
}

/// Records a successful verification. Only the first one of a full backup is kept.
pub async fn mark_verified(archive: &Archive, verified: &Verified) -> Result<(), ArchiveError> {
    let lineage = archive.lineage();
    let (bytes, _) = envelope::write(lineage, verified, &[], archive.keys());
    let name = Folder::Verified.at(lineage, verified.index);
    archive.store().create(&name, bytes.into()).await.map(drop)
}

/// Reads a manifest. `None` if it does not exist.
pub async fn read_manifest(
    archive: &Archive,
    folder: Folder,
    index: u64,
) -> Result<Option<Full>, ArchiveError> {
    let object = folder.at(archive.lineage(), index);
    let Some(mut bytes) = archive.store().read(&object).await? else {
        return Ok(None);
    };
    let Record { header, signers, .. }: Record<Manifest> =
        envelope::read(&object, archive.lineage(), &mut bytes, archive.keys())?;
    let packed = envelope::take_part(&object, &header.contents, &mut bytes)?;
    if header.applied.index != index || !bytes.is_empty() {
        let what = "it is the manifest of another backup, or has data after its end".into();
        return Err(ArchiveError::Damaged { object, what });
    }
    Ok(Some(Full { manifest: header, signers, verified: None, object, packed }))
}

/// Reads the note of a verification. `None` if there is none.
pub async fn read_verified(
    archive: &Archive,
    index: u64,
) -> Result<Option<Verified>, ArchiveError> {
    let object = Folder::Verified.at(archive.lineage(), index);
    let Some(mut bytes) = archive.store().read(&object).await? else {
        return Ok(None);
    };
    let record: Record<Verified> =
        envelope::read(&object, archive.lineage(), &mut bytes, archive.keys())?;
    Ok(Some(record.header).filter(|verified| verified.index == index))
}

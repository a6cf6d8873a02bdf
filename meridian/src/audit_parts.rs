//! Gives a new data directory the parts of the audit trails that its snapshot refers to.
//!
//! Parts that no source has prevent no restore, because keys and values do not depend on them.
//! The command warns, and the member reports them for as long as they are missing.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use meridian_archive::full::audit::download;
use meridian_cli::failure::Failure;
use meridian_member::directory::Directory;
use meridian_storage::audit::{Part, Parts, Reference, parts_dir};
use meridian_storage::disk::{OsDisk, ReadOnlyDisk};
use meridian_storage::fault::Fault;
use meridian_storage::machine::part_references;
use meridian_storage::row::Rows as _;
use meridian_storage::snapshot;

use crate::archive::{Source, block_on, failure};

/// The parts of a new data directory.
pub(crate) struct NewParts {
    parts: Parts,
    references: Vec<Reference>,
}

/// The parts for a snapshot file that is still in the data directory of its member.
pub(crate) fn beside(file: &Path) -> Result<Parts, Fault> {
    let snapshots = std::path::absolute(file).ok().and_then(|file| Some(file.parent()?.to_owned()));
    let disk = ReadOnlyDisk::new();
    match snapshots {
        Some(snapshots) if snapshot::refers_to_parts(&disk, file)? => {
            Parts::open(Arc::new(disk), parts_dir(&snapshots))
        }
        _ => Ok(Parts::default()),
    }
}

impl NewParts {
    /// Reads what the snapshot of a directory refers to.
    pub fn of(directory: &Directory) -> Result<Self, Failure> {
        let read = || {
            let (disk, snapshots) = (directory.disk(OsDisk::new()), directory.snapshots());
            let references = match snapshot::latest(&*disk, &snapshots)? {
                Some(file) => {
                    part_references(&snapshot::open_received(&*disk, &file.path)?.facts()?)?
                }
                None => vec![],
            };
            Ok(Self { parts: Parts::open(disk, parts_dir(&snapshots))?, references })
        };
        read().map_err(|fault: Fault| Failure::general(fault.to_string()))
    }

    /// Adds the missing parts that another member of the old cluster has.
    pub fn copy_from(&self, source: &Parts) -> Result<(), Failure> {
        let copied = self.references.iter().try_for_each(|of| self.parts.copy_from(source, of));
        copied.map_err(|fault| Failure::general(fault.to_string()))
    }

    /// Adds the missing parts that a verified snapshot file contains.
    pub fn extract(&self, file: &Path) -> Result<(), Failure> {
        let mut add = |part: Part| {
            let id = part.id();
            let is_needed = |reference: &&Reference| {
                let is_filled = |gap: &Range<u64>| id.from < gap.end && gap.start < id.to;
                reference.tenant == id.tenant && self.parts.gaps(reference).iter().any(is_filled)
            };
            match self.references.iter().find(is_needed).map(|of| self.parts.add(of, part)) {
                Some(Err(fault)) if !fault.is_damage() => Err(fault),
                // A part of another trail leaves the gap.
                _ => Ok(()),
            }
        };
        let extracted = snapshot::attached_parts(&ReadOnlyDisk::new(), file, &mut add);
        extracted.map(drop).map_err(|fault| Failure::general(fault.to_string()))
    }

    /// Adds the missing parts that the archive of the old cluster has.
    pub fn download(&self, source: &Source) -> Result<(), Failure> {
        // Backups share their parts, unless the public keys have changed between them.
        let mut fulls: Vec<_> = source.catalog.fulls.iter().rev().collect();
        fulls.retain(|full| !full.manifest.audit.is_empty());
        fulls.dedup_by_key(|full| full.manifest.keys.clone());
        for full in fulls {
            if self.problem().is_none() {
                break;
            }
            block_on(|| async {
                match download(&source.archive, full, &self.parts, &self.references).await {
                    Ok(()) | Err(meridian_archive::ArchiveError::WrongKey { .. }) => Ok(()),
                    Err(error) => Err(failure(&error)),
                }
            })?;
        }
        Ok(())
    }

    /// Says how many records are missing, if any are.
    pub fn problem(&self) -> Option<String> {
        let gaps = self.references.iter().flat_map(|reference| self.parts.gaps(reference));
        let records: u64 = gaps.map(|gap| gap.end - gap.start).sum();
        (records > 0).then(|| {
            format!("{records} records of the audit trails are missing or damaged in the source")
        })
    }

    pub fn warn(&self) {
        if let Some(problem) = self.problem() {
            meridian_cli::note!(
                "meridian: {problem}. Keys and values are not affected; see \"Missing parts\" in \
                 docs/audit.md"
            );
        }
    }
}

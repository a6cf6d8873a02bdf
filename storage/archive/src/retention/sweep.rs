//! Deletes the objects that a retention plan selects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use super::Policy;
use super::plan::{DAY_MS, Inventory, Plan, StoredFull, StoredLog, plan};
use crate::Archive;
use crate::error::ArchiveError;
use crate::full::{Manifest, audit, read_manifest};
use crate::layout::{Folder, data, joined, parse_index, parse_range};

/// What was deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// Full backups that cannot be restored any more. Their parts are deleted a day later.
    pub fulls: usize,
    /// Files of the log, and parts of full backups.
    pub objects: usize,
    /// Whether the storage does not permit to delete.
    pub is_denied: bool,
}

/// Deletes what the policy does not keep. Can be repeated after any error, and run on several members at once.
pub async fn sweep(archive: &Archive, policy: &Policy) -> Result<Swept, ArchiveError> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now_ms = now.map_or(0, |now| now.as_millis() as u64);
    // Parts before manifests, as in `inventory`.
    let audit_parts = audit::Inventory::list(archive).await?;
    let (inventory, manifests) = inventory(archive).await?;
    let plan = plan(&inventory, policy, now_ms);
    let unused = unused_audit_parts(archive, &audit_parts, &inventory, &manifests, now_ms);

    let mut swept = Swept::default();
    match execute(archive, &plan, unused, &mut swept).await {
        Err(ArchiveError::Denied { operation: "delete", .. }) => swept.is_denied = true,
        result => result?,
    }
    swept.objects += archive.store().delete_unfinished(archive.lineage()).await?;
    Ok(swept)
}

/// The objects of the parts of audit trails that are older than a day, and that no manifest uses.
fn unused_audit_parts(
    archive: &Archive,
    parts: &audit::Inventory,
    inventory: &Inventory,
    manifests: &[Manifest],
    now_ms: u64,
) -> Vec<String> {
    if inventory.has_unreadable {
        return vec![];
    }
    let mut used = BTreeSet::new();
    for manifest in manifests {
        used.extend(manifest.audit.iter().flat_map(|trail| parts.select(&manifest.keys, *trail)));
    }
    let now_ms = inventory.now_ms(now_ms);
    let old =
        parts.0.iter().filter(|(_, stored)| now_ms.saturating_sub(stored.modified_ms) > DAY_MS);
    let unused = old.map(|(part, _)| part).filter(|part| !used.contains(*part));
    unused.flat_map(|part| part.objects(archive)).collect()
}

async fn execute(
    archive: &Archive,
    plan: &Plan,
    audit_parts: Vec<String>,
    swept: &mut Swept,
) -> Result<(), ArchiveError> {
    let (store, lineage) = (archive.store(), archive.lineage());
    for index in &plan.remove {
        let name = Folder::Full.at(lineage, *index);
        // From now on, the copy of the manifest protects the parts.
        if let Some(manifest) = store.read(&name).await? {
            let copy = Folder::Removed.at(lineage, *index);
            store.create(&copy, manifest).await?;
        }
        let verified = Folder::Verified.at(lineage, *index);
        store.delete(vec![name, verified]).await?;
        swept.fulls += 1;
    }
    let forgotten = plan.forget.iter();
    let forgotten: Vec<_> = forgotten.map(|i| Folder::Removed.at(lineage, *i)).collect();
    store.delete(forgotten).await?;
    let log = plan.log.iter().map(|file| match file.last {
        Some(last) => joined(lineage, file.first, last),
        None => Folder::Log.at(lineage, file.first),
    });
    let parts = plan.data.iter().map(|hash| data(lineage, hash));
    let objects: Vec<_> = log.chain(parts).chain(audit_parts).collect();
    let count = objects.len();
    store.delete(objects).await?;
    swept.objects += count;
    Ok(())
}

/// Lists the archive. Also returns all readable manifests, including the removed ones.
async fn inventory(archive: &Archive) -> Result<(Inventory, Vec<Manifest>), ArchiveError> {
    let (store, lineage) = (archive.store(), archive.lineage());
    let (mut found, mut readable) = (Inventory::default(), vec![]);
    // Parts first: the manifest of a part that is listed here may be written meanwhile, but not the other way round.
    for item in store.list(&Folder::Data.of(lineage), None).await? {
        if let Ok(hash) = item.name.parse() {
            found.data.push((hash, item.modified_ms));
        }
    }
    let verified = store.list(&Folder::Verified.of(lineage), None).await?;
    let verified: BTreeSet<_> = verified.iter().filter_map(|i| parse_index(&i.name)).collect();
    // Removed manifests last: a manifest that is moved meanwhile is seen at least once.
    for folder in [Folder::Full, Folder::Removed] {
        let mut manifests = BTreeMap::new();
        for item in store.list(&folder.of(lineage), None).await? {
            let Some(index) = parse_index(&item.name) else {
                continue;
            };
            match read_manifest(archive, folder, index).await {
                Ok(Some(full)) => {
                    let parts = full.manifest.parts.iter().map(|part| part.sha256);
                    let stored = StoredFull {
                        index,
                        time_ms: full.manifest.time_ms,
                        verified: verified.contains(&index),
                        modified_ms: item.modified_ms,
                        parts: parts.collect(),
                    };
                    manifests.insert(index, stored);
                    readable.push(full.manifest);
                }
                Ok(None) => {}
                Err(error) if error.is_temporary() => return Err(error),
                Err(error) => {
                    tracing::warn!(%error, "a manifest cannot be read: no part of a full backup is deleted");
                    found.has_unreadable = true;
                }
            }
        }
        let manifests = manifests.into_values().collect();
        match folder {
            Folder::Full => found.fulls = manifests,
            _ => found.removed = manifests,
        }
    }
    for item in store.list(&Folder::Joined.of(lineage), None).await? {
        found.log.extend(parse_range(&item.name).map(|(first, last)| StoredLog {
            first,
            last: Some(last),
            modified_ms: item.modified_ms,
        }));
    }
    for item in store.list(&Folder::Log.of(lineage), None).await? {
        found.log.extend(parse_index(&item.name).map(|first| StoredLog {
            first,
            last: None,
            modified_ms: item.modified_ms,
        }));
    }
    Ok((found, readable))
}

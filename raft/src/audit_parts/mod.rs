//! Keeps the parts of the audit trails ([`Parts`]) in line with the state, in the background.
//!
//! ```text
//!   finished records in the version store    are sealed
//!   parts of deleted tenants, pruned bodies  are deleted
//!   parts that the state refers to           are fetched from other members        fetch.rs
//!   parts that no member has                 are not awaited any more              lost.rs
//! ```
//!
//! Each round derives its work from the state and the directory, so a restart forgets nothing. The
//! first rounds at a new level are the migration of the existing trails.

pub mod fetch;
pub(crate) mod holdings;
pub(crate) mod lost;

use std::time::Duration;

use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::view::ClusterView as _;
use meridian_storage::audit::{Parts, Reference, Trail};
use meridian_storage::fault::Fault;
use meridian_storage::store::Store;

use crate::snapshot::{SharedMachine, Snapshots, run_blocking};
use crate::tick::sleep_about;

const INTERVAL: Duration = Duration::from_secs(1);
/// The directory is listed once in so many rounds.
const LISTING_ROUNDS: u64 = 30;
/// The most parts of one trail that a round prunes, so that sealing does not wait for long.
const PRUNED_PARTS_MAX: usize = 64;

/// Runs until the task is dropped.
pub async fn maintain(store: Store, snapshots: Snapshots, machine: SharedMachine) {
    let mut is_migrated = false;
    for round in 1..=u64::MAX {
        sleep_about(INTERVAL).await;
        if store.cluster().level() < level::AUDIT_PARTS {
            continue;
        }

        let sealed = snapshots.seal_finished(&machine).await;
        let references = references(&store);
        if sealed.is_ok() && !is_migrated && !references.is_empty() {
            is_migrated = snapshots.replace_if_unsealed().await.is_ok();
        }

        let parts = store.audit_parts();
        let is_unknown = |id: TenantId| id != TenantId::SYSTEM && store.tenant(id).is_none();
        let mut deleted = Ok(());
        if parts.tenants().into_iter().any(is_unknown) {
            deleted = snapshots.delete_orphaned_parts(&machine).await;
        }
        let tidied = tidy(parts, &references, round.is_multiple_of(LISTING_ROUNDS)).await;
        snapshots.set_parts_failure(sealed.and(deleted).and(tidied).err());
    }
}

/// What the state needs of the parts of all trails.
pub fn references(store: &Store) -> Vec<Reference> {
    store.trails().iter().filter_map(Trail::reference).collect()
}

/// Deletes pruned bodies and replaced files. With `lists`, also looks for deleted files.
async fn tidy(parts: &Parts, references: &[Reference], lists: bool) -> Result<(), Fault> {
    if lists && !references.is_empty() {
        let parts = parts.clone();
        run_blocking(move || parts.find_deleted()).await?;
    }
    if parts.has_damaged_files() && references.iter().all(|trail| parts.gaps(trail).is_empty()) {
        let parts = parts.clone();
        run_blocking(move || parts.delete_damaged_files()).await?;
    }

    for reference in references {
        for id in parts.unpruned(reference).into_iter().take(PRUNED_PARTS_MAX) {
            let (parts, oldest_body) = (parts.clone(), reference.oldest_body);
            run_blocking(move || parts.prune(id, oldest_body)).await?;
        }
    }
    Ok(())
}

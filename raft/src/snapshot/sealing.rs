//! Seals audit records into parts, from the same frozen views from which snapshots are written.

use std::sync::atomic::Ordering;

use meridian_audit::TILE_HASHES;
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::view::ClusterView as _;
use meridian_storage::audit::{SPAN_RECORDS, Trail};
use meridian_storage::fault::Fault;
use meridian_storage::{snapshot, thread};
use parking_lot::MutexGuard;

use super::{SharedMachine, Snapshots, View, run_blocking};

/// The number of rows of sealed records that are removed while the machine is locked once.
const RELEASED_ROWS: usize = 1024;

impl View {
    /// Removes the rows of the records that this view has sealed from the version store. Blocks.
    pub(super) fn release_sealed(self) {
        let Self { frozen, pin, machine } = self;
        drop(pin);
        let mut has_rows = machine.lock().release_sealed(&frozen);
        while has_rows {
            let mut locked = machine.lock();
            has_rows = locked.reclaim_audit_rows(RELEASED_ROWS);
            MutexGuard::unlock_fair(locked);
        }
    }
}

impl Snapshots {
    /// Seals the audit records that fill parts of the largest size.
    pub async fn seal_finished(&self, machine: &SharedMachine) -> Result<(), Fault> {
        for trail in self.inner.store.trails() {
            let end = trail.size() - trail.size() % SPAN_RECORDS;
            if trail.sealed() < end {
                self.seal(machine, trail.tenant(), end).await?;
            }
        }
        Ok(())
    }

    /// Seals the full tiles of a trail, part by part, until the records before `end` are in parts.
    pub async fn seal(
        &self,
        machine: &SharedMachine,
        tenant: TenantId,
        end: u64,
    ) -> Result<(), Fault> {
        let store = &self.inner.store;
        let trail = || match tenant {
            TenantId::SYSTEM => Some(store.audit()),
            _ => store.tenant(tenant).map(|tenant| tenant.audit()),
        };
        let is_due = |trail: Trail| trail.sealed() + TILE_HASHES <= end.min(trail.size());
        while store.cluster().level() >= level::AUDIT_PARTS && trail().is_some_and(is_due) {
            let _sealing = self.inner.sealing.lock().await;
            if !trail().is_some_and(is_due) {
                break;
            }
            let (store, machine) = (store.clone(), machine.clone());
            let sealed = run_blocking(move || {
                let mut view = View::of(&store, machine);
                // All members seal a part at the same time, so the requests of that moment would wait for each of them.
                let seal = || view.frozen.seal_part(tenant, store.audit_parts(), &view.pin);
                let has_sealed =
                    thread::in_background("audit-parts", seal).map_err(|error| {
                        Fault::Poisoned {
                            part: "the thread for audit parts",
                            cause: error.to_string(),
                        }
                    })??;
                view.release_sealed();
                Ok(has_sealed)
            });
            if !sealed.await? {
                break;
            }
        }
        Ok(())
    }

    /// Requests a new snapshot if the newest one still contains whole audit trails. It would
    /// otherwise stay until the log has grown by half its size.
    pub async fn replace_if_unsealed(&self) -> Result<(), Fault> {
        let inner = self.inner.clone();
        run_blocking(move || {
            let newest = inner.current.lock().as_ref().map(|snapshot| snapshot.file.clone());
            if let Some(file) = newest
                && !snapshot::refers_to_parts(&*inner.disk, &file.path)?
            {
                inner.needed.store(true, Ordering::Relaxed);
            }
            Ok(())
        })
        .await
    }

    /// Deletes the audit parts of deleted tenants.
    pub async fn delete_orphaned_parts(&self, machine: &SharedMachine) -> Result<(), Fault> {
        let (store, machine) = (self.inner.store.clone(), machine.clone());
        run_blocking(move || {
            let frozen = machine.lock().freeze();
            frozen.delete_orphaned(store.audit_parts())
        })
        .await
    }

    /// Why the parts of the audit trails could not be sealed, pruned or deleted.
    pub fn parts_failure(&self) -> Option<Fault> {
        self.inner.parts_failure.lock().clone()
    }

    pub fn set_parts_failure(&self, failure: Option<Fault>) {
        *self.inner.parts_failure.lock() = failure;
    }
}

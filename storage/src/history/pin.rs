//! Pins: keep dropped versions readable while a snapshot is written.

use std::sync::Arc;

use meridian_core::name::TenantId;
use meridian_core::revision::Revision;

use super::History;
use super::read::{SCAN_ROWS, successor};
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// Keeps all versions that existed when it was created readable until it is dropped. This costs disk space, and 24
/// bytes of memory for each version dropped meanwhile.
#[must_use]
pub struct Pin {
    history: History,
    epoch: u64,
}

impl std::fmt::Debug for Pin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pin").field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

impl Pin {
    pub(super) fn new(history: &History) -> Self {
        let mut state = history.shared().state.lock();
        state.pins += 1;
        let epoch = state.epoch;
        drop(state);
        Self { history: history.clone(), epoch }
    }

    /// As [`History::rows`]. Returns [`Fault::Replaced`] like [`Pin::versions`].
    pub(crate) fn rows(
        &self,
        series: TenantId,
        at: RowPosition,
        limit: usize,
    ) -> Result<Vec<Arc<Version>>, Fault> {
        let shared = self.history.shared();
        // Each row is read once, so this is a scan, whose blocks stay out of the cache.
        let mut rows = shared.rows_from(series, at, SCAN_ROWS)?;
        rows.truncate(limit);
        if shared.state.lock().epoch == self.epoch { Ok(rows) } else { Err(Fault::Replaced) }
    }

    /// Passes the versions of a tenant up to revision `up_to` to `each`, ascending. They may include some that
    /// compaction has already superseded. Returns [`Fault::Replaced`] if the history was replaced after the pin was
    /// created; the caller must then give up.
    pub fn versions(
        &self,
        tenant: TenantId,
        up_to: Revision,
        each: &mut dyn FnMut(&Arc<Version>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut next = RowPosition::default();
        loop {
            let rows = self.rows(tenant, next, SCAN_ROWS)?;
            let Some(last) = rows.last() else {
                return Ok(());
            };
            let Some(after_last) = successor(last.at) else {
                return Ok(());
            };
            next = after_last;
            for row in &rows {
                if row.at.revision > up_to {
                    return Ok(());
                }
                each(row)?;
            }
        }
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let shared = self.history.shared();
        let mut state = shared.state.lock();
        state.pins = state.pins.saturating_sub(1);
        drop(state);
        shared.work.notify_all();
    }
}

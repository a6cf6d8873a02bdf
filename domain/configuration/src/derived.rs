//! What a member derives from the rows of a tenant and keeps in memory: one value of each type, which all views share.
//!
//! Indexes are derived and not stored, so they also cover the rows of earlier releases, of archives and of exchanged tenants, and
//! need no migration.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Range, RevisionBounds};
use meridian_core::revision::Revision;
use meridian_core::view::{CachedRow, View};

use crate::key::RowKind;

#[derive(Default)]
pub(crate) struct Derived<T>(Mutex<T>);

type AllDerived = Derived<BTreeMap<TypeId, CachedRow>>;

impl<T: Default + Send + 'static> Derived<T> {
    /// The value of a tenant. A view without a cache gets an empty one.
    pub(crate) fn of(view: &dyn View) -> Arc<Self> {
        let shared = view.row_cache().and_then(|cache| {
            let all = cache.derived().get_or_init(|| Arc::new(AllDerived::default()));
            let mut all = all.downcast_ref::<AllDerived>()?.lock();
            let own = all.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(Self::default()));
            Arc::clone(own).downcast().ok()
        });
        shared.unwrap_or_default()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Selects the rows of a kind that were written after a revision. The store does not visit the others.
pub(crate) fn written_after(kind: RowKind, revision: Revision) -> Range {
    let bounds = RevisionBounds { mod_min: revision + 1, ..RevisionBounds::default() };
    Range { bounds, ..Range::of(Space::CONFIG, KeyRange::prefix(kind.prefix())) }
}

//! Old versions of keys as users of space: which of them may be dropped before their retention ends.
//!
//! With `--auto-compaction-by-space`, the old versions of a tenant without a retention of its own
//! are *droppable*. Everything else is *lasting*: live rows, among them the history of
//! configuration, and all other old versions. Only lasting bytes can make a store or a tenant full,
//! so alarms, warnings and forecasts count those.

pub mod budget;
pub mod reach;

use meridian_storage::store::{Store, Tenant};
use meridian_store::tenant::{Retention, TenantRecord};

use crate::settings::Settings;

/// What decides how long a tenant keeps its old versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Only the retention of the tenant.
    OwnRetention,
    /// Only the retention of the members, if they have one.
    ClusterRetention,
    /// That retention, and the available space.
    Space,
}

impl Rule {
    pub fn of(settings: &Settings, tenant: &TenantRecord) -> Self {
        if tenant.retention != Retention::default() {
            Self::OwnRetention
        } else if settings.compaction.by_space {
            Self::Space
        } else {
            Self::ClusterRetention
        }
    }
}

/// The two parts of the stored bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    pub lasting: u64,
    pub droppable: u64,
}

impl Sizes {
    pub fn of_tenant(settings: &Settings, tenant: &Tenant) -> Self {
        // In this order, so that versions are not taken for lasting just before their removal.
        let (reclaimed, root) = (tenant.reclaimed(), tenant.root());
        let stored = root.stored_bytes();

        // Rules and counts add versions without a revision, which no further compaction removes.
        let can_drop =
            Rule::of(settings, root.record()) == Rule::Space && reclaimed < root.revision();
        let droppable = if can_drop { stored.saturating_sub(root.usage().bytes) } else { 0 };
        Self { lasting: stored - droppable, droppable }
    }

    /// Visits every tenant.
    pub fn of_store(settings: &Settings, store: &Store) -> Self {
        if !settings.compaction.by_space {
            return Self { lasting: store.stored_bytes(), droppable: 0 };
        }
        let mut all = Self::default();
        for tenant in store.tenants() {
            let Self { lasting, droppable } = Self::of_tenant(settings, &tenant);
            all.lasting += lasting;
            all.droppable += droppable;
        }
        all
    }
}

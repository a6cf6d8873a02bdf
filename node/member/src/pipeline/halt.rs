//! Halts of automation in the whole cluster, which the view of a single tenant does not contain.
//!
//! ```text
//!   row `hc` of `default`  --copies-->  the same row in each other tenant        guards what is in the log already
//!          '--------------> checked before each automatic write of any tenant    covers tenants without a copy
//! ```
//!
//! [`crate::cluster_halt`] writes the copies.

use std::sync::Arc;

use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;
use meridian_store::halt::{self, Halt, Scope};
use meridian_store::intent::FeatureWrite;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::View;

use super::Pipeline;
use crate::authn::Requester;
use crate::request::RequestContext;

impl Pipeline {
    /// Whether automation of a tenant is halted, as far as this member knows. Automatic writes are also checked when they are
    /// applied; this is for effects outside of the cluster.
    pub fn is_halted(&self, tenant: &Arc<Tenant>) -> bool {
        halt::check(&tenant.view()).is_err() || self.cluster_halt().is_some()
    }

    /// The halt of the whole cluster.
    pub fn cluster_halt(&self) -> Option<Halt> {
        let view = self.cluster_settings()?;
        // A row that cannot be read must not continue automation.
        halt::current(&view, Scope::Cluster).unwrap_or_else(|error| {
            Some(Halt { author: "".into(), since_ms: 0, reason: error.to_string().into() })
        })
    }

    /// Rejects an automatic write if the cluster is halted. Call it after taking the view for the plan: then a tenant that is
    /// too new for a copy of the halt is covered, too.
    pub(super) fn check_cluster_halt(
        &self,
        ctx: &RequestContext,
        view: &dyn View,
        write: &dyn FeatureWrite,
    ) -> Result<(), Rejection> {
        if !matches!(ctx.requester, Requester::Cluster) || !write.is_automation(view) {
            return Ok(());
        }
        self.cluster_halt().map_or(Ok(()), |halt| Err(halt::rejection(&halt)))
    }

    /// The tenant with the settings of the cluster; none before this member has loaded it.
    pub(crate) fn cluster_settings(&self) -> Option<TenantView> {
        Some(self.store.tenant(TenantId::DEFAULT)?.view())
    }
}

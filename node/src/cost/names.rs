//! Keeps the name of a deleted tenant for its bill.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::cost::rows::names;
use meridian_domain::name::TenantId;
use meridian_member::pipeline::{Pipeline, RequestContext};
use meridian_server::hooks::{Pending, TenantHook};
use tokio::time::Instant;

use super::ASK_STORE;

/// How long a deletion waits for the leader to store the name of a new tenant for its bill.
const BILL_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Names {
    pub(super) pipeline: Arc<Pipeline>,
}

impl TenantHook for Names {
    fn before_deletion<'a>(&'a self, ctx: &'a RequestContext, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async move {
            self.keep_name_for_bill(ctx, name).await;
            Ok(())
        })
    }
}

impl Names {
    /// Lets the leader store the usage if the tenant is newer than the last collection: only collections store names for bills.
    /// If that fails, the bill has the number of the tenant instead of its name.
    async fn keep_name_for_bill(&self, ctx: &RequestContext, name: &str) {
        let store = &self.pipeline.store;
        let id = store.tenant_named(name).map(|tenant| tenant.id());
        let is_new = id.zip(store.tenant(TenantId::DEFAULT)).is_some_and(|(id, default)| {
            id != TenantId::DEFAULT
                && names(&default.view()).is_ok_and(|known| !known.contains_key(&id.0))
        });
        let deadline = Instant::now() + BILL_TIMEOUT;
        // The deletion itself needs time, too.
        if !is_new || ctx.deadline < deadline + BILL_TIMEOUT {
            return;
        }
        let stored = self.pipeline.replica.request_leader(ASK_STORE, Bytes::new(), deadline).await;
        if let Err(error) = stored {
            tracing::debug!(tenant = name, %error, "cannot store the usage before a deletion");
        }
    }
}

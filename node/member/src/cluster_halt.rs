//! Copies the halt of the whole cluster to each tenant, where it guards the automatic writes that
//! are already in the log. The pipeline checks the original before it plans a new one.

use std::sync::Arc;

use futures::future::join_all;
use meridian_storage::store::Tenant;
use meridian_store::halt::{self, CopyHalt, PastHalt, Scope};
use meridian_store::intent::Intent;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;

use crate::pipeline::Pipeline;
use crate::status::RequestError;

/// The maximum number of tenants that get their copy at the same time.
const COPIES_MAX: usize = 64;

/// Copies the halt of the cluster to all tenants, or removes the copies. Afterwards no automatic write that was planned
/// before can take effect. Does nothing if the copies are current.
pub async fn copy_to_tenants(pipeline: &Pipeline) -> Result<(), RequestError> {
    let Some(view) = pipeline.cluster_settings() else {
        return Ok(());
    };
    let wanted = halt::current(&view, Scope::Cluster)?;
    let tenants = pipeline.store.tenants().into_iter();
    let outdated = tenants.filter(|tenant| {
        let copy = halt::current(&tenant.view(), Scope::Cluster);
        tenant.id() != TenantId::DEFAULT && copy.is_ok_and(|copy| copy != wanted)
    });
    let outdated: Vec<Arc<Tenant>> = outdated.collect();
    if outdated.is_empty() {
        return Ok(());
    }
    let mut past = halt::past(&view)?.into_iter().rev();
    let last: Option<PastHalt> = past.find(|past| past.scope == Scope::Cluster);
    for some in outdated.chunks(COPIES_MAX) {
        let copies = some.iter().map(|tenant| {
            let copy = CopyHalt { halt: wanted.clone(), last: last.clone() };
            write_copy(pipeline, tenant, copy)
        });
        join_all(copies).await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

async fn write_copy(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    copy: CopyHalt,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.record().name.clone());
    match pipeline.write(&ctx, Intent::feature(copy)).await {
        // Deleted in the meantime.
        Err(_) if tenant.is_removed() => Ok(()),
        // A full tenant must not prevent the copies of others. It is tried again every second; members also look at the original
        // before each automatic write.
        Err(RequestError::Rejection(Rejection::QuotaExceeded { .. })) => Ok(()),
        written => written.map(drop),
    }
}

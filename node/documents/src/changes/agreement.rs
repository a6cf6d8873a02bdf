//! Binds the agreement to a swap to its present effect. The plan of a change cannot do this,
//! because it reads only one tenant.

use std::sync::Arc;

use meridian_domain::change::guard::exchange;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::config::reader::RowReader;
use meridian_domain::config::row::AgreedEffect;
use meridian_domain::level;
use meridian_domain::view::ClusterView as _;
use meridian_member::pipeline::LongWork;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::Changes;

impl Changes<'_> {
    pub(super) async fn bind_agreements(
        self,
        ctx: &RequestContext,
        own: &Arc<Tenant>,
        set: &mut ChangeSet,
    ) -> Result<(), RequestError> {
        self.pipeline.barrier(ctx).await?;

        // A tenant has one agreement, so only the last edit takes effect.
        let last = set.edits.iter_mut().rfind(|edit| matches!(edit, Edit::AllowExchange { .. }));
        let Some(Edit::AllowExchange { tenant, effect }) = last else { return Ok(()) };
        if self.pipeline.store.cluster().level() < level::ATOMIC_SWAPS {
            return Ok(());
        }

        // The caller must not learn whether the other tenant exists.
        let (other, salt) = (self.pipeline.store.tenant_named(tenant), rand::random());
        let compare = || match other {
            Some(other) => {
                exchange::effect(&RowReader::of(&own.view()), &RowReader::of(&other.view()), salt)
            }
            None => Ok(AgreedEffect { salt, ..AgreedEffect::default() }),
        };
        *effect = Some(self.pipeline.at_low_priority(ctx, LongWork::Plans, compare).await??);
        Ok(())
    }
}

//! Requests for a full backup or a verification.
//!
//! A request is a position in the log of this cluster. The first backup that contains the position completes it:
//!
//! ```text
//!   operator  --row `backup-request`: 120-->  writer  --full backup at 124-->  complete
//!                                                '------a reason------------>  failed
//! ```
//!
//! The row is restored with the other data, but the log of a restored cluster begins again. So requests for positions that the log
//! has not reached are from an earlier cluster. They are removed, because they would hide new ones.

use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::backup::{Forget, Request};
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;

use super::Backups;

impl Backups {
    /// Writes a request for everything that was committed before the call. Returns the log index up to which it is.
    ///
    /// The caller must have made a linearizable read with `ctx`.
    pub async fn request(
        &self,
        ctx: &RequestContext,
        request: impl FnOnce(u64) -> Request,
    ) -> Result<u64, RequestError> {
        self.forget_requests().await?;
        let index = self.pipeline.store.applied().index;
        self.pipeline.write(ctx, Intent::feature(request(index))).await?;
        Ok(index)
    }

    /// Removes requests that were made in an earlier cluster.
    pub(super) async fn forget_requests(&self) -> Result<(), RequestError> {
        let requested = self.state().requested;
        let is_current = || requested.reached(self.pipeline.store.applied().index) == requested;
        if is_current() {
            return Ok(());
        }
        // A row is visible shortly before its position counts as applied, and another member may have been ahead of this one.
        let ctx = self.pipeline.system_context(TenantName::new(TenantName::DEFAULT)?);
        self.pipeline.barrier(&ctx).await?;
        if is_current() {
            return Ok(());
        }
        let applied = self.pipeline.store.applied().index;
        self.propose(Intent::feature(Forget { requested, applied })).await
    }
}

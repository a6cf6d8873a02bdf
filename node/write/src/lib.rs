//! The path of a write: plan, confirm, propose, and plan again.
//!
//! ```text
//!   find the tenant --> plan --> propose --> applied, or rejected
//!          ^              |         |
//!          |              |         '-- stale: a guard of the plan no longer holds
//!          |              '-- rejected on a view that may lag
//!          +---- behind a read barrier, at most PLANS_MAX times
//! ```
//!
//! A client that has lost an answer repeats its write with the same request id. The state machine recognizes the id if the write is
//! proposed again. But the effect of the first attempt can also make the plan fail, for example because a name exists now. So the id
//! is looked up before such a rejection is returned.
//!
//! The server and the simulator run this code. [`Write`] is the part in which they differ: the server adds identity, limits
//! and audit records to each step.

mod record;

use std::sync::Arc;

use meridian_storage::store::Tenant;
use meridian_store::command::{Applied, Receipt, Verdict};
use meridian_store::intent::Intent;
use meridian_store::name::TenantId;
use meridian_store::rejection::{Basis, Rejection};
use meridian_store::txn::is_conflict;
pub use record::{Author, record};

/// How often a write is planned before it fails because what it depends on keeps changing. Each time, another write has
/// succeeded: this is the number of clients that can write the same secret or document at the same time.
const PLANS_MAX: usize = 64;

/// What is known about the view on which a write is planned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// It may lag behind the cluster, so a rejection may be wrong.
    Unconfirmed,
    /// It contains every write that was acknowledged before this one began.
    Confirmed,
    /// It is confirmed, and a guard of the previous plan did not hold.
    Changing,
}

/// A write on one member.
pub trait Write: Send {
    /// A plan that this member may propose.
    type Plan: Send;
    /// Why the write failed.
    type Error: From<Rejection> + Send;

    /// The tenant of the write, if this member knows it.
    fn tenant(&self) -> Option<Arc<Tenant>>;

    /// Plans on the current view of the tenant. The outer error ends the write.
    fn plan(
        &mut self,
        tenant: &Arc<Tenant>,
        view: View,
    ) -> impl Future<Output = Result<Result<Self::Plan, Rejection>, Self::Error>> + Send;

    /// Proposes a plan and waits until this member has applied it.
    fn propose(
        &mut self,
        tenant: &Arc<Tenant>,
        plan: Self::Plan,
    ) -> impl Future<Output = Result<Receipt, Self::Error>> + Send;

    /// Returns once this member has applied every write that was acknowledged before the call.
    fn read_barrier(&self) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// The receipt of an earlier attempt of this write that was applied, if the write has a request id. `owner` keeps the id.
    fn earlier_receipt(&self, owner: TenantId) -> impl Future<Output = Option<Receipt>> + Send;

    /// The error for a plan that was rejected on a confirmed view.
    fn rejected(
        &self,
        tenant: &Arc<Tenant>,
        rejection: Rejection,
    ) -> impl Future<Output = Self::Error> + Send;

    /// The error if no tenant has the name.
    fn unknown_tenant(&self) -> Self::Error;

    /// The error after [`PLANS_MAX`] plans.
    fn contended(&self) -> Self::Error;
}

/// Runs a write until it is applied.
pub async fn run<W: Write>(write: &mut W, intent: &Intent) -> Result<Applied, W::Error> {
    let mut view = View::Unconfirmed;
    for _ in 0..PLANS_MAX {
        let planned = match write.tenant() {
            Some(tenant) => Some((write.plan(&tenant, view).await?, tenant)),
            None => None,
        };
        let receipt = match planned {
            Some((Ok(plan), tenant)) => write.propose(&tenant, plan).await?,
            Some((Err(rejection), tenant))
                if view != View::Unconfirmed || rejection.basis() == Basis::Request =>
            {
                let earlier = match rejection.basis() {
                    Basis::State => write.earlier_receipt(owner_of_id(intent, &tenant)).await,
                    Basis::Request | Basis::Rights => None,
                };
                match earlier {
                    Some(receipt) => receipt,
                    None => return Err(write.rejected(&tenant, rejection).await),
                }
            }
            None if view != View::Unconfirmed => return Err(write.unknown_tenant()),
            Some((Err(_), _)) | None => {
                write.read_barrier().await?;
                view = View::Confirmed;
                continue;
            }
        };
        view = match receipt.verdict {
            Verdict::Applied(reply) => {
                return Ok(Applied { log_id: receipt.log_id, revision: receipt.revision, reply });
            }
            Verdict::Stale => View::Changing,
            // The plan read something that another change replaced.
            Verdict::Rejected(rejection)
                if !intent.feature_writes().is_empty() && is_conflict(&rejection) =>
            {
                View::Confirmed
            }
            Verdict::Rejected(rejection) => return Err(rejection.into()),
        };
    }
    Err(write.contended())
}

/// The tenant that remembers the request id of a write; see [`record`].
fn owner_of_id(intent: &Intent, tenant: &Tenant) -> TenantId {
    match intent {
        Intent::Admin(command) if command.concerns_the_cluster() => TenantId::SYSTEM,
        _ => tenant.id(),
    }
}

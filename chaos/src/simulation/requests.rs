//! Client requests to a simulated member. Writes use the production write path ([`meridian_write`]), without sockets
//! and authentication.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::audit::record::Origin;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{Applied, Receipt};
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{KeyValue, Range};
use meridian_domain::name::TenantId;
use meridian_domain::plan::{Plan, plan};
use meridian_domain::query;
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::stamp::RequestId;
use meridian_domain::view::View as _;
use meridian_raft::{CurrentAt, Replica};
use meridian_simulated::world;
use meridian_storage::store::{Store, Tenant};
use meridian_write::{Author, View, Write, record, run};
use tokio::time::Instant;

use super::member::ServingMember;
use super::request_error::{EtcdError, RequestError};
use crate::history::Time;

/// The timeout of a request on the member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The maximum error of a member's clock rate, as a part of the measured time: clocks drift by up to 5 % (see
/// [`super::plan`]), which is far more than the members allow for.
const CLOCK_ERROR_PART: u64 = 18;
/// The wall clock time at which a run begins, in milliseconds since 1970.
const EPOCH_MS: i64 = 1_800_000_000_000;

/// The wall clock of a member, stored as its offset from the clock of the run in milliseconds. It may jump at any time.
#[derive(Clone, Debug, Default)]
pub struct WallClock(Arc<AtomicI64>);

impl WallClock {
    /// Sets the offset.
    pub fn set(&self, offset_ms: i64) {
        self.0.store(offset_ms, Ordering::Relaxed);
    }

    /// The current time, in milliseconds since 1970.
    pub fn unix_ms(&self) -> u64 {
        let now_ms = (world::current().now() / 1_000_000) as i64;
        (EPOCH_MS + now_ms + self.0.load(Ordering::Relaxed)).max(0) as u64
    }
}

/// The parts of a member that a request needs.
#[derive(Clone, Copy)]
pub struct RequestTarget<'m> {
    /// The state that the member has applied.
    pub store: &'m Store,
    /// The replication of the log.
    pub replica: &'m Replica,
    pub clock: &'m WallClock,
}

/// Executes a client's write. After an error that is not a rejection, it is unknown whether the write took effect.
pub async fn write(
    serving: ServingMember,
    tenant: &'static str,
    intent: Intent,
    request_id: Option<RequestId>,
) -> Result<Applied, RequestError> {
    serving.parts.reject_while_joining()?;
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    execute(serving.request_target(), tenant, intent, request_id, deadline).await
}

/// As [`write`], but also allowed while the member is joining. The member uses this for its own writes.
pub async fn execute(
    member: RequestTarget<'_>,
    tenant: &str,
    intent: Intent,
    request_id: Option<RequestId>,
    deadline: Instant,
) -> Result<Applied, RequestError> {
    let mut request = Request { member, tenant, intent: &intent, request_id, deadline };
    run(&mut request, &intent).await
}

/// A write without authentication, limits and audit records.
struct Request<'a> {
    member: RequestTarget<'a>,
    tenant: &'a str,
    intent: &'a Intent,
    request_id: Option<RequestId>,
    deadline: Instant,
}

impl Write for Request<'_> {
    type Plan = Plan;
    type Error = RequestError;

    fn tenant(&self) -> Option<Arc<Tenant>> {
        self.member.store.tenant_named(self.tenant)
    }

    async fn plan(
        &mut self,
        tenant: &Arc<Tenant>,
        _: View,
    ) -> Result<Result<Plan, Rejection>, RequestError> {
        let intent = self.intent.clone();
        let now_ms = self.member.clock.unix_ms();
        Ok(plan(&CHECKS, Call::new(&tenant.view(), &Principal::Anonymous, now_ms), intent))
    }

    async fn propose(&mut self, tenant: &Arc<Tenant>, plan: Plan) -> Result<Receipt, RequestError> {
        let is_urgent = plan.command.frees_space();
        let author = Author {
            actor: "simulation",
            request_id: self.request_id.clone(),
            unix_ms: self.member.clock.unix_ms(),
        };
        let record = record(self.member.store, tenant, plan, author, |_| Origin::default());
        let replica = self.member.replica;
        Ok(if is_urgent {
            replica.propose_urgent(record, self.deadline).await?
        } else {
            replica.propose(record, self.deadline).await?
        })
    }

    async fn read_barrier(&self) -> Result<(), RequestError> {
        self.member.replica.read_barrier(self.deadline).await?;
        Ok(())
    }

    async fn earlier_receipt(&self, owner: TenantId) -> Option<Receipt> {
        let id = self.request_id.clone()?;
        self.member.replica.earlier_receipt(owner, id, self.deadline).await
    }

    async fn rejected(&self, _: &Arc<Tenant>, rejection: Rejection) -> RequestError {
        rejection.into()
    }

    fn unknown_tenant(&self) -> RequestError {
        EtcdError::NoTenant.into()
    }

    fn contended(&self) -> RequestError {
        let tenant = self.tenant.to_owned();
        EtcdError::Contended { tenant }.into()
    }
}

/// Reads keys from one view, and returns them with the revision of the view. If `linearizable` is
/// true, the read passes a read barrier first.
pub async fn read(
    serving: ServingMember,
    tenant: &'static str,
    range: KeyRange,
    linearizable: bool,
) -> Result<(i64, Vec<KeyValue>), RequestError> {
    serving.parts.reject_while_joining()?;
    if linearizable {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        serving.replica.read_barrier(deadline).await?;
    }
    let tenant = serving.store.tenant_named(tenant).ok_or(EtcdError::NoTenant)?;
    let query = query::Range(Range::of(Space::RAW, range));
    let answered =
        answer(Call::new(&tenant.view(), &Principal::Anonymous, serving.clock.unix_ms()), &query)?;
    Ok((answered.revision, answered.content.kvs))
}

/// Reads the current state of the member. Returns its revision, and the time of the run up to which the member claims to
/// have all acknowledged writes.
pub async fn read_locally(
    serving: ServingMember,
    tenant: &'static str,
    range: KeyRange,
) -> Result<(i64, Option<Time>), RequestError> {
    let current_at = serving.replica.current_at();
    let (revision, _) = read(serving, tenant, range, false).await?;
    Ok((revision, current_at.map(complete_until)))
}

/// As [`read_locally`], without keys. `None` if the member does not answer clients or does not know the tenant.
pub fn read_revision(serving: &ServingMember, tenant: &str) -> Option<(i64, Option<Time>)> {
    serving.parts.reject_while_joining().ok()?;
    let current_at = serving.replica.current_at();
    let revision = serving.store.tenant_named(tenant)?.view().revision();
    Some((revision, current_at.map(complete_until)))
}

/// The time of the run up to which a member claims to have all acknowledged writes.
fn complete_until(current_at: CurrentAt) -> Time {
    let age = current_at.age().as_nanos() as Time;
    let age = age + age / CLOCK_ERROR_PART;
    world::current().now().saturating_sub(age)
}

/// Converts a string to a key.
pub fn key(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

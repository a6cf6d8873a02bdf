//! The service Lease: grant, revoke, keep alive, time to live, list.
//!
//! Grants and revocations go through the log. Only the leader knows the remaining times and renews leases; other
//! members ask it over the peer port.
//!
//! etcd's clients send the renewals of all their leases through one stream. All that wait are renewed together, so their rate does not
//! depend on the distance between the members.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{Stream, StreamExt};
use meridian_member::authn::{Requester, unix_ms};
use meridian_member::metering::RequestKind;
use meridian_member::metrics::metric;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::Unavailable;
use meridian_storage::store::Tenant;
use meridian_store::access::Action;
use meridian_store::intent::Intent;
use meridian_store::name::TenantId;
use meridian_store::query;
use meridian_store_proto::etcd::lease as wire;
use meridian_store_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, lease_server,
};
use meridian_store_proto::peer::{LeaseAnswer, LeaseQuestion};
use prometheus::{IntCounter, register_int_counter};
use prost::Message;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

use super::batches::in_batches;
use crate::leases::Lessor;
use crate::service::Answer;

/// The peer method that renews leases on the leader: [`LeaseQuestion`] to [`LeaseAnswer`].
pub const ASK_RENEW: u16 = 1;
/// The peer method that returns the remaining time of a lease, with the same messages.
pub const ASK_REMAINING_TIME: u16 = 2;

/// The maximum number of renewals of a stream that are confirmed together. As many more can wait; beyond that, the flow control of
/// the transport stops the client.
const RENEWALS_AT_ONCE: usize = 8_192;
/// The maximum number of concurrent renewals at a leader that does not know batches.
const SINGLE_RENEWALS_AT_ONCE: usize = 256;

/// Pause between attempts while there is no lessor.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Interval of the checks whether the caller of a keep-alive stream is still authenticated.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

metric!(GRANTED: IntCounter = register_int_counter!(
    "etcd_debugging_lease_granted_total",
    "Leases granted through this member."
));
metric!(REVOKED: IntCounter = register_int_counter!(
    "etcd_debugging_lease_revoked_total",
    "Leases revoked through this member."
));

#[derive(Clone)]
pub struct Lease {
    pipeline: Arc<Pipeline>,
    lessor: Arc<Lessor>,
}

impl Lease {
    pub fn new(pipeline: Arc<Pipeline>, lessor: Arc<Lessor>) -> Self {
        Self { pipeline, lessor }
    }

    /// Answers the request of another member, as the leader.
    pub async fn answer(
        &self,
        method: u16,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, RequestError> {
        let question =
            LeaseQuestion::decode(body).map_err(|_| RequestError::from(Unavailable::NotCapable))?;
        // The creation of the tenant may not be applied here yet. After a barrier it is.
        let id = TenantId(question.tenant);
        if self.pipeline.store.tenant(id).is_none() {
            self.pipeline.replica.read_barrier(deadline).await?;
        }
        let answer = match self.pipeline.store.tenant(id) {
            None => LeaseAnswer {
                more_granted_seconds: vec![0; question.more_ids.len()],
                ..LeaseAnswer::default()
            },
            Some(tenant) => self.ask_here(method, &tenant, &question, deadline).await?,
        };
        Ok(answer.encode_to_vec().into())
    }

    /// Asks the lessor, locally or over the peer port. Retries while the leader changes.
    async fn ask(
        &self,
        method: u16,
        tenant: &Arc<Tenant>,
        id: i64,
        more_ids: &[i64],
        deadline: Instant,
    ) -> Result<LeaseAnswer, RequestError> {
        let question = LeaseQuestion { tenant: tenant.id().0, id, more_ids: more_ids.to_vec() };
        loop {
            let requested = if self.pipeline.leadership.borrow().is_leader {
                self.ask_here(method, tenant, &question, deadline).await
            } else {
                self.ask_leader(method, &question, deadline).await
            };
            let again = Instant::now() + RETRY_PAUSE;
            match requested {
                Err(RequestError::Unavailable(
                    Unavailable::NoLeader | Unavailable::NotLeader | Unavailable::LeaderChanged,
                )) if again < deadline => tokio::time::sleep_until(again).await,
                requested => return requested,
            }
        }
    }

    async fn ask_here(
        &self,
        method: u16,
        tenant: &Arc<Tenant>,
        question: &LeaseQuestion,
        deadline: Instant,
    ) -> Result<LeaseAnswer, RequestError> {
        if method != ASK_RENEW {
            let left = self.lessor.remaining_time(tenant, question.id, deadline).await?;
            return Ok(left.map_or_else(LeaseAnswer::default, |left| LeaseAnswer {
                found: true,
                left_seconds: left.remaining_seconds,
                granted_seconds: left.granted_seconds,
                more_granted_seconds: vec![],
            }));
        }
        let ids = [&[question.id], question.more_ids.as_slice()].concat();
        let renewed = self.lessor.renew(tenant, &ids, deadline).await?;
        let mut seconds = renewed.into_iter().map(Option::unwrap_or_default);
        let first = seconds.next().unwrap_or_default();
        Ok(LeaseAnswer {
            found: first > 0,
            left_seconds: first,
            granted_seconds: first,
            more_granted_seconds: seconds.collect(),
        })
    }

    async fn ask_leader(
        &self,
        method: u16,
        question: &LeaseQuestion,
        deadline: Instant,
    ) -> Result<LeaseAnswer, RequestError> {
        let body = question.encode_to_vec().into();
        let answer = self.pipeline.replica.request_leader(method, body, deadline).await?;
        LeaseAnswer::decode(answer).map_err(|_| Unavailable::NotCapable.into())
    }

    /// Renews leases together. Returns the granted TTL of each in seconds; zero if it does not exist.
    async fn renew_at_leader(
        &self,
        tenant: &Arc<Tenant>,
        ids: &[i64],
    ) -> Result<Vec<i64>, RequestError> {
        let Some((first, more)) = ids.split_first() else {
            return Ok(vec![]);
        };
        let deadline = || Instant::now() + self.pipeline.settings.request_timeout();
        let answer = self.ask(ASK_RENEW, tenant, *first, more, deadline()).await?;
        let mut seconds = vec![answer.granted_seconds];
        if answer.more_granted_seconds.len() == more.len() {
            seconds.extend(answer.more_granted_seconds);
            return Ok(seconds);
        }
        // A leader of an earlier version has renewed only the first lease. Its concurrent renewals share their confirmations.
        for part in more.chunks(SINGLE_RENEWALS_AT_ONCE) {
            let mut asked = vec![];
            for id in part {
                asked.push(self.ask(ASK_RENEW, tenant, *id, &[], deadline()));
            }
            seconds.extend(try_join_all(asked).await?.iter().map(|answer| answer.granted_seconds));
        }
        Ok(seconds)
    }

    /// Waits until the caller's credentials are no longer valid, and returns the error. So idle streams end, too.
    async fn wait_until_unauthenticated(self, ctx: RequestContext) -> Status {
        if matches!(ctx.requester, Requester::Anonymous | Requester::Cluster) {
            // Anonymous callers have no credentials. If authentication is enabled, the next renewal is rejected.
            return std::future::pending().await;
        }
        let mut checked_rules = 0;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let Some(tenant) = self.pipeline.store.tenant_named(ctx.tenant.as_str()) else {
                continue;
            };
            let rules = tenant.root().rules_revision();
            let view = tenant.view();
            let until_ms = self.pipeline.authn.until_ms(&view, &ctx.requester);
            let is_expired = until_ms.is_some_and(|until| unix_ms() >= until);
            if rules == checked_rules && !is_expired {
                continue;
            }
            checked_rules = rules;
            if let Err(rejection) = self.pipeline.authn.principal(&view, &ctx.requester) {
                return RequestError::from(rejection).into();
            }
        }
    }

    /// Answers the renewals that were waiting on a stream, in their order. An error is the last answer.
    async fn renew(
        self,
        ctx: RequestContext,
        requests: Vec<Result<LeaseKeepAliveRequest, Status>>,
    ) -> Vec<Result<LeaseKeepAliveResponse, Status>> {
        let tenant = match self.pipeline.tenant(&ctx).await {
            Ok(tenant) => tenant,
            Err(error) => return vec![Err(error.into())],
        };
        let (mut ids, mut end) = (Vec::with_capacity(requests.len()), None);
        for request in requests {
            match self.admit_renewal(&ctx, &tenant, request).await {
                Ok(id) => ids.push(id),
                Err(status) => {
                    end = Some(Err(status));
                    break;
                }
            }
        }
        // Read before the renewal: a response must not report a renewal at a revision after the end of the lease.
        let header = self.pipeline.header(tenant.root().revision());
        let seconds = match self.renew_at_leader(&tenant, &ids).await {
            Ok(seconds) => seconds,
            Err(error) => return vec![Err(error.into())],
        };
        let answers = ids.into_iter().zip(seconds);
        let answers =
            answers.map(|(id, ttl)| Ok(wire::kept_alive(header, id, (ttl > 0).then_some(ttl))));
        answers.chain(end).collect()
    }

    /// Checks and counts one renewal. Returns its lease.
    async fn admit_renewal(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        request: Result<LeaseKeepAliveRequest, Status>,
    ) -> Result<i64, Status> {
        let id = request?.id;
        // A batch is long, and must not delay the other requests of this thread.
        tokio::task::coop::consume_budget().await;
        // Checked for each renewal, so that revoked permissions end the stream.
        self.pipeline.permit(ctx, tenant, Action::KeepAlive(id)).await?;
        // A rejected renewal would end the leases and locks of all programs because one of them sends too many requests.
        self.pipeline.count_always(tenant, RequestKind::Read);
        Ok(id)
    }
}

/// A marker for the end of a stream.
fn end_marker<T>() -> impl Stream<Item = Option<T>> {
    futures::stream::once(futures::future::ready(None))
}

/// Ends a stream after its first error.
fn until_error<T>(
    answers: impl Stream<Item = Result<T, Status>>,
) -> impl Stream<Item = Result<T, Status>> {
    answers.scan(false, |failed, answer| {
        let next = (!*failed).then_some(answer);
        *failed |= next.as_ref().is_some_and(Result::is_err);
        futures::future::ready(next)
    })
}

/// A random positive lease id.
pub fn random_id() -> i64 {
    loop {
        let id = rand::random::<i64>() & i64::MAX;
        if id != 0 {
            return id;
        }
    }
}

#[meridian_macros::async_service]
impl lease_server::Lease for Lease {
    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> Answer<LeaseGrantResponse> {
        let ctx = self.pipeline.context(&request)?;
        let LeaseGrantRequest { ttl, id } = request.into_inner();
        let intent = Intent::LeaseGrant {
            id: if id == 0 { random_id() } else { id },
            ttl_seconds: ttl,
            ttl_seconds_min: self.pipeline.settings.lease_ttl_seconds_min(),
        };
        let applied = self.pipeline.write(&ctx, intent).await?;
        let header = self.pipeline.header(applied.revision);
        let (id, ttl_seconds) = applied.reply_as()?;
        GRANTED.inc();
        Ok(Response::new(wire::granted(header, id, ttl_seconds)))
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Answer<LeaseRevokeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let id = request.into_inner().id;
        let receipt = self.pipeline.write(&ctx, Intent::LeaseRevoke { id }).await?;
        REVOKED.inc();
        let header = Some(self.pipeline.header(receipt.revision));
        Ok(Response::new(LeaseRevokeResponse { header }))
    }

    type LeaseKeepAliveStream =
        Pin<Box<dyn Stream<Item = Result<LeaseKeepAliveResponse, Status>> + Send>>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Answer<Self::LeaseKeepAliveStream> {
        self.pipeline.reject_streams_while_joining()?;
        let mut ctx = self.pipeline.context(&request)?;
        self.pipeline.authenticate_for_stream(&mut ctx);
        let (service, requests) = (self.clone(), request.into_inner());
        let over = service.clone().wait_until_unauthenticated(ctx.clone());
        let answers = in_batches(requests, RENEWALS_AT_ONCE, move |batch| {
            service.clone().renew(ctx.clone(), batch)
        });
        let over = futures::stream::once(over).map(Err);
        let answers =
            futures::stream::select(answers.map(Some).chain(end_marker()), over.map(Some));
        let answers = answers.take_while(|answer| futures::future::ready(answer.is_some()));
        let answers = answers.filter_map(futures::future::ready);
        Ok(Response::new(Box::pin(until_error(answers))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Answer<LeaseTimeToLiveResponse> {
        let ctx = self.pipeline.context(&request)?;
        let LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let query = query::Lease { id, keys };
        let answer = self.pipeline.read(&ctx, &query, Consistency::Linearizable).await?;
        let header = self.pipeline.header(answer.revision);
        let Some((_, keys)) = answer.content else {
            return Ok(Response::new(wire::time_to_live(header, id, None)));
        };
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let left = self.ask(ASK_REMAINING_TIME, &tenant, id, &[], ctx.deadline).await?;
        let remaining = left.found.then_some(wire::Remaining {
            seconds: left.left_seconds,
            granted_seconds: left.granted_seconds,
            keys,
        });
        Ok(Response::new(wire::time_to_live(header, id, remaining)))
    }

    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> Answer<LeaseLeasesResponse> {
        let ctx = self.pipeline.context(&request)?;
        let answer = self.pipeline.read(&ctx, &query::Leases, Consistency::Linearizable).await?;
        let mut ids = answer.content;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        self.lessor.by_time_left(&tenant, &mut ids);
        Ok(Response::new(wire::leases(self.pipeline.header(answer.revision), &ids)))
    }
}

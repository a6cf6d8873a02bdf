//! Tells a feature how long the requests of clients take.
//!
//! A rejection is an answer: the store did what it should. Errors of the store and missing answers are failures.

use std::time::{Duration, Instant};

use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;

use super::Pipeline;
use crate::authn::Requester;
use crate::metering::RequestKind;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};

/// Receives the outcome of the reads and writes of clients that do not report them on their own.
pub trait RequestObserver: Send + Sync {
    /// Whether requests are wanted now. If not, a request costs nothing but this call.
    fn is_active(&self) -> bool;

    /// `latency` is `None` if the request has failed.
    fn observe(&self, tenant: TenantId, kind: RequestKind, latency: Option<Duration>);
}

/// A request that is counted when it ends.
pub(super) struct CountedRequest {
    kind: RequestKind,
    began: Instant,
}

fn is_failure(error: &RequestError) -> bool {
    match error {
        RequestError::Unavailable(_) | RequestError::Fault(_) => true,
        RequestError::Rejection(rejection) => matches!(rejection, Rejection::NoSpaceAlarm),
        RequestError::Etcd(error) => matches!(
            error,
            EtcdError::NoLeader | EtcdError::DeadlineExceeded | EtcdError::TooStale { .. }
        ),
    }
}

impl Pipeline {
    /// Begins to count a request; none if nobody needs it.
    pub(super) fn begin_counting(
        &self,
        ctx: &RequestContext,
        kind: RequestKind,
    ) -> Option<CountedRequest> {
        let is_wanted = self.extensions.observer.as_ref().is_some_and(|it| it.is_active())
            && !ctx.is_counted_by_client
            && !matches!(ctx.requester, Requester::Cluster);
        is_wanted.then(|| CountedRequest { kind, began: Instant::now() })
    }

    pub(super) fn end_counting(
        &self,
        ctx: &RequestContext,
        counted: Option<&CountedRequest>,
        error: Option<&RequestError>,
    ) {
        let Some(&CountedRequest { kind, began }) = counted else {
            return;
        };
        if let Some(observer) = &self.extensions.observer
            && let Some(tenant) = self.store.tenant_named(ctx.tenant.as_str())
        {
            let latency = (!error.is_some_and(is_failure)).then(|| began.elapsed());
            observer.observe(tenant.id(), kind, latency);
        }
    }
}

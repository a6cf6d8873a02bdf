//! The context of a request: tenant, caller, deadline and other metadata, but not the content.

use std::time::Duration;

use meridian_raft::unavailable::Unavailable;
use meridian_store::access::Principal;
use meridian_store::access::reach::GuardOptions;
use meridian_store::audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_store::limits::REASON_BYTES_MAX;
use meridian_store::name::TenantName;
use meridian_store::query::Call;
use meridian_store::stamp::RequestId;
use meridian_store::view::View;
use tokio::time::Instant;

use crate::authn::{Requester, unix_ms};
use crate::status::{EtcdError, RequestError};

/// The parsed metadata of a request, with all limits applied.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub tenant: TenantName,
    /// The caller. Its credentials may not be verified yet.
    pub requester: Requester,
    /// The id under which a write is applied at most once.
    pub request_id: Option<RequestId>,
    /// The caller's deadline, or the request timeout of this member if that is earlier.
    pub deadline: Instant,
    /// When the caller stops waiting, if it has said so.
    pub callers_deadline: Option<Instant>,
    /// Whether the request fails at once if there is no leader (metadata `hasleader`).
    pub require_leader: bool,
    /// Whether a member that is cut off may answer with its last secrets. Set by the services.
    pub allows_stale: bool,
    /// The version that the client library reports (metadata `client-api-version`). It is not verified.
    pub client_api_version: Option<Box<str>>,
    /// Whether the client reports its requests itself (metadata `meridian-counts`).
    pub is_counted_by_client: bool,
    /// The caller's reason for the audit trail, truncated; empty if none was given.
    pub reason: Box<str>,
    /// The caller's ticket for the audit trail, truncated; empty if none was given.
    pub ticket: Box<str>,
    /// See [`Call::claimed_name`]. Always empty in production mode.
    pub claimed_name: Box<str>,
    /// See [`GuardOptions::propose`] (metadata `meridian-propose`).
    pub propose: Option<Box<str>>,
    /// See [`GuardOptions::break_glass`] (metadata `meridian-break-glass`).
    pub break_glass: bool,
    /// Whether a write goes before the other waiting writes of its tenant (metadata `meridian-urgent`).
    pub is_urgent: bool,
    /// The time for plans and answers; `None`: the clock of this member. See [`RequestContext::at`].
    pub fixed_ms: Option<u64>,
}

impl RequestContext {
    /// What a plan or an answer knows about this request.
    pub fn call<'a>(&'a self, view: &'a dyn View, principal: &'a Principal) -> Call<'a> {
        let now_ms = self.fixed_ms.unwrap_or_else(unix_ms);
        let guard = GuardOptions {
            reason: &self.reason,
            ticket: &self.ticket,
            propose: self.propose.as_deref(),
            break_glass: self.break_glass,
        };
        Call { view, principal, claimed_name: &self.claimed_name, now_ms, guard }
    }

    /// Plans and answers at a given time: that of the cluster, or one from which the caller computes something else, too.
    #[must_use]
    pub fn at(self, now_ms: u64) -> Self {
        Self { fixed_ms: Some(now_ms), ..self }
    }

    /// The context for a write that every attempt of the request must make anew: one of several writes, or one with random content
    /// that the response shows.
    #[must_use]
    pub fn without_request_id(&self) -> Self {
        Self { request_id: None, ..self.clone() }
    }

    /// Takes the text of a remark for the audit trail, which is the only place that keeps it. A reason in the metadata of the request
    /// follows it. Longer texts than a remark can have are truncated, because denials are recorded, too.
    #[must_use]
    pub fn with_remark(mut self, text: &str) -> Self {
        let mut text: Box<str> = text.into();
        truncate(&mut text, REASON_BYTES_MAX);
        self.reason = match &*self.reason {
            "" => text,
            other if *other == *text => text,
            other => format!("{text} ({other})").into(),
        };
        self
    }

    /// Takes a reason for the audit trail, unless the metadata of the request has one.
    #[must_use]
    pub fn with_reason(mut self, reason: &str) -> Self {
        if self.reason.is_empty() {
            self.reason = reason.into();
            truncate(&mut self.reason, TEXT_BYTES_MAX);
        }
        self
    }

    /// Whether the deadline is the caller's, and not the request timeout of this member.
    pub fn has_callers_deadline(&self) -> bool {
        self.callers_deadline.is_some_and(|callers| callers <= self.deadline)
    }

    /// Fails if the caller has stopped waiting, so that no work is done in vain.
    pub fn check_callers_deadline(&self) -> Result<(), RequestError> {
        if self.callers_deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(EtcdError::DeadlineExceeded.into());
        }
        Ok(())
    }

    /// Gives the rest of a request the whole request timeout of this member, after a computation that may take long. The caller's
    /// deadline stays.
    pub fn restart(&mut self, request_timeout: Duration) {
        let own = Instant::now() + request_timeout;
        self.deadline = self.callers_deadline.map_or(own, |callers| callers.min(own));
    }

    /// Converts a temporary failure to the error for the caller. If the caller's deadline has passed, this is gRPC's
    /// `DEADLINE_EXCEEDED` and not etcd's error for timeouts.
    pub fn unavailable(&self, reason: Unavailable) -> RequestError {
        match reason {
            Unavailable::TimedOut(_) if self.has_callers_deadline() => {
                EtcdError::DeadlineExceeded.into()
            }
            reason => reason.into(),
        }
    }
}

//! Reads the context of a request from its metadata: tenant, caller, request id and deadline.
//!
//! ```text
//!   meridian-tenant        name of the tenant; absent: the tenant of the credentials, otherwise `default`
//!   meridian-request-id    1 to 128 bytes; a write with this id is applied at most once
//!   meridian-reason        reason for the audit trail; the first 1,024 bytes
//!   meridian-ticket        ticket for the audit trail; the first 1,024 bytes
//!   meridian-propose       a write of a secret, rotation or experiment becomes the waiting change with this name
//!   meridian-break-glass: true  such a write is an emergency change
//!   hasleader: true        reject the request if there is no leader
//!   client-api-version     must be text
//!   grpc-timeout           the caller's timeout; limited by the request timeout of the member
//!   meridian-urgent        the request goes before others of its tenant, for example a kill switch
//!   token, authorization   credentials
//!   meridian-as            claimed user: only used without authentication; an error if another user is authenticated
//!   meridian-instance      name of the instance that watches a document and reports what it uses
//!   meridian-process       random number of its process, if it takes part in rollouts
//!   meridian-masks: true   secrets that the caller may not read are masked in documents, instead of an error
//!   meridian-masks: flags  the document has feature flags: those with such secrets are withheld, instead of an error
//!   meridian-flags: 0.2    with it: the program knows all tests of conditions of that version
//!   meridian-filter: true  return only the keys of ranges and watches that the caller may see
//!   meridian-page-bytes    a range ends with the key with which its keys and values reach this size
//!   meridian-allow-stale: true  a member that is cut off may answer from its last data
//!   meridian-max-staleness-ms  a read of keys or documents may miss only writes of this time before the answer
//! ```
//!
//! Credentials are only collected here ([`crate::authn::credentials`]) and verified later. A token determines its tenant,
//! so the request need not name it. If it names another tenant, it is rejected when the token is verified.

use std::time::Duration;

use bytes::Bytes;
use http::{Extensions, HeaderMap};
use meridian_http::find_header;
use meridian_raft::CurrentAt;
use meridian_store::audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_store::intent::{FeatureWrite, Intent};
use meridian_store::name::TenantName;
use meridian_store::query::Read;
use meridian_store::revision::Revision;
use meridian_store::stamp::RequestId;
use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::{MetadataMap, MetadataValue};

use crate::authn::Requester;
use crate::pipeline::{Consistency, Pipeline};
use crate::request::RequestContext;
use crate::stale;
use crate::status::{EtcdError, RequestError};

/// The name of the tenant.
pub const TENANT_KEY: &str = "meridian-tenant";
/// Requests only the visible part of a range, instead of an error if some keys are not visible.
pub const FILTER_KEY: &str = "meridian-filter";
/// Marks requests that the client reports itself, for the service levels of the store.
const COUNTS_KEY: &str = "meridian-counts";
/// The reason, for the audit trail.
pub const REASON_KEY: &str = "meridian-reason";
/// The ticket, for the audit trail.
pub const TICKET_KEY: &str = "meridian-ticket";
/// The name of the waiting change that a write of a secret or rotation becomes.
const PROPOSE_KEY: &str = "meridian-propose";
/// Makes a write of a secret or rotation an emergency change.
const BREAK_GLASS_KEY: &str = "meridian-break-glass";
/// The claimed user of a request without authentication.
pub const AS_KEY: &str = "meridian-as";
/// The name of the instance that watches a document, if it reports what it uses.
pub const INSTANCE_KEY: &str = "meridian-instance";
/// A random number of the instance's process, different after each start. An instance that sends it takes part in rollouts: it can
/// receive values that are not committed yet, which it must not store.
pub const PROCESS_KEY: &str = "meridian-process";
/// The metadata key of clients that convert the document of a watch to a format with flat names. It then has one value for each
/// flat name.
pub const FLAT_NAMES_KEY: &str = "meridian-flat-names";
/// The id of a write that must be applied at most once.
pub const REQUEST_ID_KEY: &str = "meridian-request-id";

/// The maximum staleness of a read, in milliseconds.
pub const STALENESS_MAX_KEY: &str = "meridian-max-staleness-ms";
/// In responses to reads without a read barrier, the maximum age of the data in milliseconds, or `unknown`.
pub const STALENESS_KEY: &str = "meridian-staleness-ms";

/// The consistency of a read of keys or documents: linearizable unless the request allows something else. A maximum
/// staleness in the headers takes precedence.
pub fn consistency(headers: &HeaderMap, serializable: bool) -> Result<Consistency, RequestError> {
    match find_header(headers, STALENESS_MAX_KEY) {
        None if serializable => Ok(Consistency::Serializable),
        None => Ok(Consistency::newest(stale::is_allowed(headers))),
        Some(text) => {
            let text = text.to_str().ok();
            let ms = text.and_then(|text| text.parse().ok());
            let ms = ms.ok_or(EtcdError::InvalidStaleness)?;
            Ok(Consistency::Bounded(Duration::from_millis(ms)))
        }
    }
}

/// Adds the maximum age of the data to the metadata of a response, unless the read was linearizable.
pub fn add_staleness(
    metadata: &mut MetadataMap,
    consistency: Consistency,
    current_at: Option<CurrentAt>,
) {
    if consistency.asks_leader() {
        return;
    }
    let value = match current_at {
        Some(at) => MetadataValue::from(staleness_ms(at.age())),
        None => MetadataValue::from_static("unknown"),
    };
    metadata.insert(STALENESS_KEY, value);
}

/// The maximum age of data in milliseconds, rounded up.
pub fn staleness_ms(age: Duration) -> u64 {
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX).saturating_add(1)
}

/// Whether a request asks only for the keys that its caller may see.
pub fn is_filtered(headers: &HeaderMap) -> bool {
    find_header(headers, FILTER_KEY).is_some_and(|value| value.as_bytes() == b"true")
}

/// The size at which the page of a range ends, in bytes; zero if the request sets none.
pub fn page_bytes(headers: &HeaderMap) -> Result<usize, RequestError> {
    let Some(value) = find_header(headers, "meridian-page-bytes") else {
        return Ok(0);
    };
    let bytes = value.to_str().ok().and_then(|text| text.parse().ok());
    Ok(bytes.filter(|bytes| *bytes > 0).ok_or(EtcdError::InvalidPageBytes)?)
}

/// Whether a request must not wait for, or be refused because of, the other requests of its tenant.
pub fn is_urgent(headers: &HeaderMap) -> bool {
    find_header(headers, "meridian-urgent").is_some()
}

/// Whether a request with these headers requires a leader.
pub fn needs_leader(headers: &HeaderMap) -> bool {
    find_header(headers, "hasleader").is_some_and(|value| value.as_bytes() == b"true")
}

impl Pipeline {
    /// Reads the context of a request. Rejected while this member is joining the cluster, or does not know whether it belongs
    /// to the cluster of the client.
    pub fn context<T>(&self, request: &Request<T>) -> Result<RequestContext, RequestError> {
        self.unary_context(request.metadata().as_ref(), request.extensions())
    }

    fn unary_context(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<RequestContext, RequestError> {
        self.reject_while_joining()?;
        if self.lacks_epoch_of(headers) {
            return Err(EtcdError::Joining.into());
        }
        self.read_context(headers, extensions)
    }

    /// Reads the context of a stream, or of a request over plain HTTP, from its head. Rejected like [`Pipeline::context`].
    pub fn context_of(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<RequestContext, RequestError> {
        self.reject_streams_while_joining()?;
        if self.lacks_epoch_of(headers) {
            return Err(EtcdError::NotCaughtUp.into());
        }
        self.read_context(headers, extensions)
    }

    /// Reads the context of a request from its head, also while this member is joining. For requests about the member
    /// itself and not its data.
    pub fn read_context(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<RequestContext, RequestError> {
        let requester = Requester::of(headers, extensions);
        let tenant = match find_header(headers, TENANT_KEY) {
            None => self.default_tenant(&requester)?,
            Some(name) => TenantName::new(&String::from_utf8_lossy(name.as_bytes()))?,
        };
        let request_id = find_header(headers, REQUEST_ID_KEY)
            .map(|id| RequestId::new(Bytes::copy_from_slice(id.as_bytes())))
            .transpose()?;
        let claimed = find_header(headers, AS_KEY);
        if let Some(claimed) = claimed {
            self.reject_other_caller_name(&tenant, &requester, claimed.as_bytes())?;
        }
        let claimed = claimed.filter(|_| !self.settings.is_production());
        let claimed_name = claimed.and_then(|name| name.to_str().ok()).unwrap_or_default();
        let client_api_version = find_header(headers, "client-api-version")
            .map(|version| std::str::from_utf8(version.as_bytes()).map(Box::from))
            .transpose()
            .map_err(|_| EtcdError::InvalidClientApiVersion)?;
        let require_leader = needs_leader(headers);
        let own = self.settings.request_timeout();
        let requested = callers_timeout(headers)?;
        let now = Instant::now();
        Ok(RequestContext {
            tenant,
            requester,
            request_id,
            deadline: now + requested.map_or(own, |requested| requested.min(own)),
            callers_deadline: requested.and_then(|requested| now.checked_add(requested)),
            require_leader,
            allows_stale: false,
            client_api_version,
            is_counted_by_client: find_header(headers, COUNTS_KEY).is_some(),
            reason: text_header(headers, REASON_KEY),
            ticket: text_header(headers, TICKET_KEY),
            claimed_name: claimed_name.into(),
            propose: find_header(headers, PROPOSE_KEY).map(|_| text_header(headers, PROPOSE_KEY)),
            break_glass: find_header(headers, BREAK_GLASS_KEY).is_some_and(|value| value == "true"),
            is_urgent: is_urgent(headers),
            fixed_ms: None,
        })
    }

    /// Answers a request that only reads, from the newest state.
    pub async fn read_for<T, R: Read>(
        &self,
        request: &Request<T>,
        read: R,
    ) -> Result<R::Answer, RequestError> {
        let ctx = self.context(request)?;
        let answer = self.read(&ctx, &read, Consistency::Linearizable).await?;
        Ok(answer.content)
    }

    /// Executes a request that is one write of a feature. Returns the revision.
    pub async fn write_for<T>(
        &self,
        request: &Request<T>,
        write: impl FeatureWrite + 'static,
    ) -> Result<Revision, RequestError> {
        let ctx = self.context(request)?;
        Ok(self.write(&ctx, Intent::feature(write)).await?.revision)
    }

    /// The tenant of a request that names none.
    fn default_tenant(&self, requester: &Requester) -> Result<TenantName, RequestError> {
        let home = self.authn.home_tenant(requester).and_then(|id| self.store.tenant(id));
        match home {
            Some(home) => Ok(home.record().name.clone()),
            None => Ok(TenantName::new(TenantName::DEFAULT)?),
        }
    }
}

/// A text header, cut to the limit of audit records. Invalid UTF-8 is replaced.
fn text_header(headers: &HeaderMap, key: &str) -> Box<str> {
    let Some(value) = find_header(headers, key) else {
        return Box::default();
    };
    let mut text: Box<str> = String::from_utf8_lossy(value.as_bytes()).into();
    truncate(&mut text, TEXT_BYTES_MAX);
    text
}

/// The timeout of the caller, if it has sent one.
pub fn callers_timeout(headers: &HeaderMap) -> Result<Option<Duration>, EtcdError> {
    let value = find_header(headers, "grpc-timeout");
    value.map(|value| grpc_timeout(value.as_bytes()).ok_or(EtcdError::InvalidTimeout)).transpose()
}

/// Parses the value of `grpc-timeout`: one to eight digits and a unit. Returns `None` for anything else.
pub fn grpc_timeout(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last()?;
    if digits.is_empty() || digits.len() > 8 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let amount: u64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    Some(match unit {
        b'H' => Duration::from_hours(amount),
        b'M' => Duration::from_mins(amount),
        b'S' => Duration::from_secs(amount),
        b'm' => Duration::from_millis(amount),
        b'u' => Duration::from_micros(amount),
        b'n' => Duration::from_nanos(amount),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn a_valid_maximum_staleness_makes_a_read_local() {
        let mut headers = HeaderMap::new();
        let read = |headers: &HeaderMap, serializable| consistency(headers, serializable).ok();
        assert_eq!(read(&headers, false), Some(Consistency::Linearizable));
        assert_eq!(read(&headers, true), Some(Consistency::Serializable));
        headers.insert(STALENESS_MAX_KEY, HeaderValue::from_static("250"));
        let bounded = Some(Consistency::Bounded(Duration::from_millis(250)));
        assert_eq!(read(&headers, false), bounded);
        assert_eq!(read(&headers, true), bounded);
        for bad in ["", "-1", "5s", "1.5"] {
            headers.insert(STALENESS_MAX_KEY, HeaderValue::from_static(bad));
            assert_eq!(read(&headers, true), None, "{bad:?}");
        }
    }

    #[test]
    fn a_timeout_is_up_to_eight_digits_and_a_unit() {
        assert_eq!(grpc_timeout(b"5S"), Some(Duration::from_secs(5)));
        assert_eq!(grpc_timeout(b"4999930u"), Some(Duration::from_micros(4_999_930)));
        assert_eq!(grpc_timeout(b"99999999H"), Some(Duration::from_hours(99_999_999)));
        for bad in [&b""[..], b"S", b"5", b"5s", b"-5S", b"123456789S", b"\xff\xff"] {
            assert_eq!(grpc_timeout(bad), None, "{bad:?}");
        }
    }
}

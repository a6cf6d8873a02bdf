//! Responses of the lease service.

use bytes::Bytes;
use meridian_store::kv::LeaseId;

use crate::etcdserverpb::{
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseStatus,
    LeaseTimeToLiveResponse, ResponseHeader,
};

/// The remaining time to live of a lease, as known by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// The remaining whole seconds.
    pub seconds: i64,
    /// The granted time to live, in seconds.
    pub granted_seconds: i64,
    /// The attached keys, if requested.
    pub keys: Vec<Bytes>,
}

/// The response to a grant.
pub fn granted(header: ResponseHeader, id: LeaseId, ttl_seconds: i64) -> LeaseGrantResponse {
    LeaseGrantResponse { header: Some(header), id, ttl: ttl_seconds, error: String::new() }
}

/// The response to a renewal; `ttl_seconds` is `None` if the lease does not exist.
pub fn kept_alive(
    header: ResponseHeader,
    id: LeaseId,
    ttl_seconds: Option<i64>,
) -> LeaseKeepAliveResponse {
    LeaseKeepAliveResponse { header: Some(header), id, ttl: ttl_seconds.unwrap_or(0) }
}

/// The response with the remaining time to live: -1, and no error, if the lease does not exist.
pub fn time_to_live(
    header: ResponseHeader,
    id: LeaseId,
    remaining: Option<Remaining>,
) -> LeaseTimeToLiveResponse {
    let remaining =
        remaining.unwrap_or(Remaining { seconds: -1, granted_seconds: 0, keys: vec![] });
    LeaseTimeToLiveResponse {
        header: Some(header),
        id,
        ttl: remaining.seconds,
        granted_ttl: remaining.granted_seconds,
        keys: remaining.keys,
    }
}

/// The response with a list of leases, in the given order.
pub fn leases(header: ResponseHeader, ids: &[LeaseId]) -> LeaseLeasesResponse {
    LeaseLeasesResponse {
        header: Some(header),
        leases: ids.iter().map(|&id| LeaseStatus { id }).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_lease_has_a_ttl_of_minus_one_and_renews_to_zero() {
        let header = ResponseHeader::default();
        let response = time_to_live(header, 5, None);
        assert_eq!((response.id, response.ttl, response.granted_ttl), (5, -1, 0));
        let response = kept_alive(header, 5, None);
        assert_eq!((response.id, response.ttl), (5, 0));
    }
}

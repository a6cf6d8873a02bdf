//! The errors of a request to a simulated member.

use meridian_domain::name::InvalidTenantName;
use meridian_domain::rejection::Rejection;
use meridian_raft::{MembershipError, Unavailable};

/// The reason why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RequestError {
    /// The request is not allowed or not valid.
    #[error(transparent)]
    Rejection(#[from] Rejection),
    /// The request can be tried again later. It is unknown whether it took effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// A change of the members or a transfer of leadership failed.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// An error that only the request pipeline returns.
    #[error(transparent)]
    Etcd(#[from] EtcdError),
}

/// The errors of the request pipeline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// The rules of the tenant changed during every attempt to plan the write.
    #[error("the rules of tenant {tenant} change faster than this write can be planned")]
    Contended {
        /// The name of the tenant.
        tenant: String,
    },
    /// This member is not the leader, so it does not know the deadlines of leases.
    #[error("not primary lessor")]
    NotPrimaryLessor,
    /// A client request was sent to a member that is joining.
    #[error("this member is joining the cluster and has not caught up")]
    Joining,
    /// The tenant does not exist in the state of this member.
    #[error("this member does not know the tenant")]
    NoTenant,
}

impl From<InvalidTenantName> for RequestError {
    fn from(error: InvalidTenantName) -> Self {
        Self::Rejection(error.into())
    }
}

impl RequestError {
    /// The error code.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Rejection(rejection) => rejection.code(),
            Self::Unavailable(_) => "UNAVAILABLE",
            Self::Membership(_) => "MEMBERSHIP",
            Self::Etcd(_) => "ETCD",
        }
    }
}

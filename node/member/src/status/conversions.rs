//! Lets a service pass on every error with `?`.

use meridian_raft::unavailable::Unavailable;
use meridian_store::name::InvalidTenantName;
use meridian_store::rejection::CauseOf;
use meridian_store::stamp::InvalidRequestId;
use tokio::task::JoinError;
use tonic::Status;

use super::RequestError;

/// The error of a method of a gRPC service. [`Status`] itself belongs to another crate, so rejections cannot be converted to it.
#[derive(Debug)]
pub struct Failure(Status);

impl Failure {
    /// For locks and elections; see [`RequestError::into_unknown_status`].
    pub fn unknown(error: RequestError) -> Self {
        Self(error.into_unknown_status())
    }
}

impl<E: Into<RequestError>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(error.into().into_status())
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self(status)
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

/// A task of the request was cancelled because the member stops, or has panicked.
impl From<JoinError> for RequestError {
    fn from(_: JoinError) -> Self {
        Unavailable::Stopped.into()
    }
}

impl<R: CauseOf<Self>> From<R> for RequestError {
    fn from(rejection: R) -> Self {
        Self::Rejection(rejection.into())
    }
}

impl From<InvalidTenantName> for RequestError {
    fn from(rejection: InvalidTenantName) -> Self {
        Self::Rejection(rejection.into())
    }
}

impl From<InvalidRequestId> for RequestError {
    fn from(rejection: InvalidRequestId) -> Self {
        Self::Rejection(rejection.into())
    }
}

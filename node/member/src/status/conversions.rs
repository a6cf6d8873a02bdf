//! Lets a service pass on every error with `?`.

use meridian_domain as domain;
use meridian_raft::unavailable::Unavailable;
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

/// One implementation for all rejections is not allowed: it could overlap with those for the errors of Raft and storage.
macro_rules! rejections {
    ($($rejection:ty,)+) => {$(
        impl From<$rejection> for RequestError {
            fn from(rejection: $rejection) -> Self {
                Self::Rejection(rejection.into())
            }
        }
    )+};
}

rejections! {
    domain::alert::AlertRejection,
    domain::backup::BackupRejection,
    domain::compliance::ComplianceRejection,
    domain::config::rejection::ConfigRejection,
    domain::cost::CostRejection,
    domain::drift::DriftRejection,
    domain::encryption::EncryptionRejection,
    domain::experiment::ExperimentRejection,
    domain::flag_edit::FlagRejection,
    domain::forecast::ForecastRejection,
    domain::incident::IncidentRejection,
    domain::name::InvalidTenantName,
    domain::placement::PlacementRejection,
    domain::rollout::RolloutRejection,
    domain::rotation::RotationRejection,
    domain::secret::SecretRejection,
    domain::segment::SegmentRejection,
    domain::service_level::ServiceLevelRejection,
    domain::stamp::InvalidRequestId,
    domain::subject::SubjectRejection,
    domain::swap::SwapRejection,
}

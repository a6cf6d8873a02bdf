//! gRPC codes of [`Unavailable`], and HTTP statuses of gRPC codes.

use http::StatusCode;
use meridian_raft::unavailable::Unavailable;
use tonic::Code;

/// The gRPC code and the stable code of an [`Unavailable`].
pub(super) fn unavailable_codes(unavailable: Unavailable) -> (Code, &'static str) {
    match unavailable {
        Unavailable::NoLeader => (Code::Unavailable, "NO_LEADER"),
        Unavailable::NotLeader => (Code::FailedPrecondition, "NOT_LEADER"),
        Unavailable::LeaderChanged => (Code::Unavailable, "LEADER_CHANGED"),
        Unavailable::TimedOut(_) => (Code::Unavailable, "TIMED_OUT"),
        Unavailable::Overloaded => (Code::ResourceExhausted, "TOO_MANY_REQUESTS"),
        Unavailable::Stopped => (Code::Unavailable, "STOPPED"),
        Unavailable::OutcomeUnknown => (Code::Unavailable, "OUTCOME_UNKNOWN"),
        Unavailable::DiskFull => (Code::ResourceExhausted, "DISK_FULL"),
        Unavailable::Fenced => (Code::DataLoss, "FENCED"),
        Unavailable::NotCapable => (Code::FailedPrecondition, "NOT_CAPABLE"),
        Unavailable::LeftBehind => (Code::Unavailable, "MEMBER_DISK_FULL"),
        Unavailable::DirectoryLost => (Code::Unavailable, "DIRECTORY_LOST"),
        Unavailable::LostWrites => (Code::DataLoss, "LOST_WRITES"),
        Unavailable::Removed => (Code::Unavailable, "MEMBER_REMOVED"),
        _ => (Code::Unavailable, "UNAVAILABLE"),
    }
}

/// The HTTP status of a gRPC code, as etcd's gateway maps them.
pub fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        // 499, "client closed request", is not registered with IANA, so `http` has no constant for it.
        Code::Cancelled => StatusCode::from_u16(499).unwrap_or(StatusCode::REQUEST_TIMEOUT),
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

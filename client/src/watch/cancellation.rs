//! Classification of the errors with which members reject or end watches.

use meridian_api::etcdserverpb as wire;
use tonic::{Code, Status};

use crate::error::{Error, Kind};
use crate::retry::Delivery;

/// Whether a stream that ended with this status would end in the same way at every member.
pub(super) fn is_permanent_error(status: &Status) -> bool {
    let is_permanent = matches!(
        status.code(),
        Code::InvalidArgument
            | Code::NotFound
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::Unimplemented
    );
    is_permanent && Delivery::of(status) == Delivery::Answered
}

/// Converts a response that rejects or cancels a watch to an error.
pub(super) fn cancellation_error(response: &wire::WatchResponse) -> Error {
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    if response.compact_revision != 0 {
        let kind = Kind::Compacted { compacted: Some(response.compact_revision) };
        return Error::of(kind, "watch", compacted).with_code(Some("COMPACTED".into()));
    }
    let reason = response.cancel_reason.as_str();
    let kind = match reason {
        _ if reason == compacted => Kind::Compacted { compacted: None },
        _ if reason.contains("PermissionDenied") => Kind::Denied,
        _ if reason.contains("Unauthenticated") => Kind::Unauthenticated,
        "etcdserver: too many requests" => Kind::Busy,
        _ => Kind::Refused,
    };
    let text = if reason.is_empty() { "the member cancelled the watch" } else { reason };
    Error::of(kind, "watch", text).with_code(crate::error::code_of_message(reason))
}

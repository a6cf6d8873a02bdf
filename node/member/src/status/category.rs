//! The gRPC codes of rejections by features.

use meridian_store::rejection::Category;
use tonic::Code;

/// The gRPC code for a kind of error.
pub(super) fn code(category: Category) -> Code {
    match category {
        Category::Invalid => Code::InvalidArgument,
        Category::Denied => Code::PermissionDenied,
        Category::NotFound => Code::NotFound,
        Category::AlreadyExists => Code::AlreadyExists,
        Category::Precondition => Code::FailedPrecondition,
        Category::Conflict => Code::Aborted,
        Category::OutOfRange => Code::OutOfRange,
        Category::LimitReached => Code::ResourceExhausted,
        Category::Unreadable => Code::DataLoss,
    }
}

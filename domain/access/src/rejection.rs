//! Rejections of changes of the access rules that etcd does not have.

use meridian_core::rejections;

rejections! {
    /// Why a change of the access rules is rejected.
    #[non_exhaustive]
    pub enum AccessRejection {
        #[error("meridian: the holder {holder:?} {why}")]
        UnknownHolder { holder: String, why: &'static str } => Precondition "HOLDER_NOT_FOUND",
            "name an enabled user, `jwt:ISSUER|SUBJECT` of a trusted issuer, `certificate:NAME` or `program:NAME`";
    }
}

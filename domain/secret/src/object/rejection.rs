//! Why a request for an object of secrets is rejected. The texts about `cas` are those of Vault, because clients compare them.

use meridian_core::rejections;

rejections! {
    /// Why a request for an object of secrets is rejected.
    pub enum ObjectRejection {
        #[error("meridian: check-and-set parameter did not match the current version")]
        Moved => Invalid State "SECRET_OBJECT_MOVED", "read the object again, and repeat the write with its version";
        #[error("meridian: check-and-set parameter required for this call")]
        CasRequired => Invalid State "SECRET_OBJECT_MOVED", "send the version that the write replaces as options.cas";
        #[error("meridian: version {version} of {path:?} cannot be read any more")]
        VersionGone { path: String, version: u64 } => Invalid State "SECRET_OBJECT_VERSION",
            "the metadata lists the versions that are kept; if one of their keys was deleted in the \
             last seven days, `meridian secret list --deleted` names it, and `meridian secret restore` brings it back";
        #[error("meridian: this environment inherits all keys of {path:?}, so it has none to delete")]
        Inherited { path: String } => Invalid State "SECRET_OBJECT_INHERITED",
            "delete them in the namespace that has them, or without a namespace";
        #[error("meridian: {what}")]
        Invalid { what: &'static str } => Invalid "SECRET_OBJECT_INVALID";
    }
}

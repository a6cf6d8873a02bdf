//! Why a request about rotations is rejected.

use meridian_core::rejections;

use crate::cause::Cause;

rejections! {
    pub enum RotationRejection {
        /// A part of the policy is not valid.
        #[error("meridian: {what}")]
        Invalid { what: String } => Invalid "ROTATION_INVALID";
        /// The secret has no rotation.
        #[error("meridian: the secret {secret} has no rotation")]
        NotFound { secret: String } => NotFound "ROTATION_NOT_FOUND",
            "create one with `meridian rotation set {secret} --every 30d`";
        /// No member setting allows the tenant to use this target.
        #[error("meridian: there is no target {target} for this tenant")]
        NoSuchTarget { target: String } => NotFound "ROTATION_NO_SUCH_TARGET",
            "targets are settings of the members, under `[[rotation.targets]]`; ask an operator of the cluster";
        /// Another secret uses the target.
        #[error("meridian: the target {target} belongs to the secret {secret}")]
        TargetInUse { target: String, secret: String } => Precondition "ROTATION_TARGET_IN_USE",
            "use one target for each secret";
        /// A run is not finished.
        #[error("meridian: the rotation of {secret} is running")]
        Running { secret: String } => Precondition "ROTATION_RUNNING",
            "wait until it is finished; `meridian rotation show {secret}` shows its progress";
        /// The old credential is still valid on purpose.
        #[error("meridian: the last rotation of {secret} is in its grace period")]
        InGracePeriod { secret: String } => Precondition "ROTATION_IN_GRACE_PERIOD",
            "wait until it ends, or end it now with `meridian rotation run {secret} --end-grace`: then the previous credential becomes invalid";
        /// Without the rotation, nobody would make the old credential invalid.
        #[error("meridian: the target of {secret} still accepts the previous credential")]
        PreviousValid { secret: String } => Precondition "ROTATION_PREVIOUS_VALID",
            "`meridian rotation show {secret}` says when the grace period ends, and `meridian rotation set {secret} --target TARGET --grace 0s` ends it now. If the target cannot end it, use `meridian rotation resolve {secret} keep-current` afterwards";
        /// The rotation would end a login that programs may use.
        #[error("meridian: {secret} cannot be rotated: {why}")]
        LoginInUse { secret: String, why: String } => Precondition "ROTATION_LOGIN_IN_USE";
        /// A rollback or a copy would leave programs without a login.
        #[error("meridian: programs could not rely on version {version} of {secret}: {why}")]
        Retired { secret: String, version: u32, why: String } => Precondition "ROTATION_VERSION_RETIRED",
            "nothing was changed. Store a corrected value with `meridian secret put`, or get a \
             new credential with `meridian rotation run`";
        /// The rotation was requested, and continues in the background.
        #[error("meridian: the rotation of {secret} has no new value yet: {why}")]
        Unfinished { secret: String, why: String } => Precondition "ROTATION_UNFINISHED",
            "the leader continues; `meridian rotation show {secret}` shows its progress";
        /// There is nothing to resolve.
        #[error("meridian: the rotation of {secret} does not need an operator")]
        NothingToResolve { secret: String } => Precondition "ROTATION_NOTHING_TO_RESOLVE",
            "`meridian rotation list --needs-operator` shows the rotations that need one";
        /// The tenant has too many rotations.
        #[error("meridian: a tenant can have at most {limit} rotations")]
        TooMany { limit: usize } => LimitReached "ROTATION_TOO_MANY",
            "remove rotations that are not needed any more";
        /// There is no such account.
        #[error("meridian: there is no account {name}")]
        NoSuchAccount { name: String } => NotFound "ROTATION_NO_SUCH_ACCOUNT",
            "see `meridian rotation account list`";
        /// The tenant has too many accounts.
        #[error("meridian: a tenant can have at most {limit} short-lived accounts")]
        TooManyAccounts { limit: usize } => LimitReached "ROTATION_TOO_MANY_ACCOUNTS",
            "use shorter lifetimes, or revoke accounts";
        /// The target did not create an account.
        #[error("meridian: the target {target} did not create an account: {}", .cause.explanation())]
        Target { target: String, cause: Cause } => Precondition "ROTATION_TARGET",
            "the log of the member has the details";
        /// Another leader, or a user, was faster than a step of this leader.
        #[error("meridian: the rotation of {secret} has changed")]
        Moved { secret: String } => Conflict "ROTATION_MOVED",
            "try again";
        /// A row was written by a newer version, or is damaged.
        #[error("meridian: this version cannot read a rotation")]
        Unreadable => Unreadable "ROTATION_UNREADABLE",
            "use the newest version of the members";
    }
}

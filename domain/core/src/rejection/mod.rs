//! Rejections: requests that are not allowed or not valid.
//!
//! A rejection is deterministic, has a stable code and is safe to show. `Display` is the short text. If etcd has the
//! same error, the text equals etcd's exactly, because its clients recognise errors by text. [`Rejection::code`] is the
//! same in every API. [`Rejection::hint`] is the next step for the caller and is shown beside the text where there is room for it.

mod declaration;
mod detail;
mod feature;
mod hint;

use std::sync::Arc;

pub use self::detail::Detail;
pub use self::feature::{Category, CauseOf, FeatureRejection};
use crate::name::{InvalidTenantName, TenantName};
use crate::requirement::Requirement;
use crate::revision::Revision;
use crate::stamp::InvalidRequestId;
use crate::tenant::QuotaKind;

/// What a rejection depends on.
///
/// A member that lags may reject a request that the current state allows. Therefore a rejection that depends on the
/// state is confirmed behind a read barrier before it is returned; see [`Rejection::basis`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// The request alone: every member rejects it, at any time.
    Request,
    /// The state of the tenant or of the cluster.
    State,
    /// The permissions of the caller, which are part of the state.
    Rights,
}

/// Why an intent or a query is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    // ---- malformed requests -------------------------------------------------------------------
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    /// An operation without content, or `ignore_*` on a key that does not exist.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// `ignore_value` together with a value.
    #[error("etcdserver: value is provided")]
    ValueProvided,
    /// `ignore_lease` together with a lease.
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    /// More operations than [`crate::limits::TXN_OPS_MAX`].
    #[error("etcdserver: too many operations in txn request")]
    TooManyOps,
    /// Nested deeper than [`crate::limits::TXN_DEPTH_MAX`].
    #[error("etcdserver: too many operations in txn request")]
    TxnTooDeep,
    /// One branch writes a key twice.
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    /// A sort order or target outside the enumeration.
    #[error("etcdserver: invalid sort option")]
    InvalidSortOption,
    /// The encoded request is larger than the limit.
    #[error("etcdserver: request is too large")]
    RequestTooLarge { bytes: usize, limit: usize },
    #[error(transparent)]
    InvalidRequestId(#[from] InvalidRequestId),
    #[error(transparent)]
    InvalidTenantName(#[from] InvalidTenantName),

    // ---- revisions ----------------------------------------------------------------------------
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted {
        /// The oldest readable revision.
        compacted: Revision,
    },
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision { current: Revision },

    // ---- leases -------------------------------------------------------------------------------
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    /// The time to live is above [`crate::limits::LEASE_TTL_SECONDS_MAX`].
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,

    // ---- space and rates ----------------------------------------------------------------------
    /// The tenant has reached its quota. Deletes and reads still work.
    #[error("etcdserver: mvcc: database space exceeded")]
    QuotaExceeded {
        tenant: TenantName,
        kind: QuotaKind,
        /// The usage including this request.
        used: u64,
        limit: u64,
    },
    /// The tenant exceeds its limit of requests per second or of watchers.
    #[error("etcdserver: too many requests")]
    RateExceeded { tenant: TenantName, kind: QuotaKind, limit: u64 },
    /// The alarm `NOSPACE` of a member is raised.
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpaceAlarm,
    /// The alarm `CORRUPT` of a member is raised.
    #[error("etcdserver: corrupt cluster")]
    CorruptAlarm,

    // ---- tenants ------------------------------------------------------------------------------
    #[error("meridian: tenant {name:?} does not exist")]
    TenantNotFound {
        /// Cut to 80 characters.
        name: String,
    },
    #[error("meridian: tenant \"{name}\" already exists")]
    TenantExists { name: TenantName },
    #[error("meridian: the tenant `default` cannot be deleted")]
    TenantIsDefault,
    /// More than [`crate::limits::TENANTS_MAX`].
    #[error("meridian: the cluster has reached its maximum number of tenants ({limit})")]
    TooManyTenants { limit: usize },

    // ---- permissions and authentication -------------------------------------------------------
    /// The caller has no permission for the request.
    #[error("etcdserver: permission denied")]
    PermissionDenied,
    /// As [`Self::PermissionDenied`], with the missing permission: it only names what the request contains.
    #[error("etcdserver: permission denied")]
    Forbidden {
        /// The missing permission. It is formatted only when it is displayed, because mostly programs read these
        /// errors.
        needs: Box<Requirement>,
    },
    /// Authentication is enabled and the request has no credentials; or a user has no name.
    #[error("etcdserver: user name is empty")]
    UserNameEmpty,
    /// The credentials are expired, revoked or invalid.
    #[error("etcdserver: invalid auth token")]
    InvalidToken,
    /// Wrong name or wrong password; the error does not say which.
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    AuthFailed,
    /// A password was given for a user without a password.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPasswordUser,
    #[error("etcdserver: authentication is not enabled")]
    AuthNotEnabled,
    /// The rules have changed since the caller's permissions were computed.
    #[error("etcdserver: revision of auth store is old")]
    AuthOld,
    /// Authentication is disabled, and the request comes from a web page whose origin is not allowed.
    #[error("meridian: web pages of other origins cannot use a store without authentication")]
    ForeignPage,

    // ---- rules --------------------------------------------------------------------------------
    /// Enabling authentication requires the user `root`.
    #[error("etcdserver: root user does not exist")]
    RootUserMissing,
    /// The user `root` must have the role `root` without restrictions.
    #[error("etcdserver: root user does not have root role")]
    RootRoleMissing,
    #[error("etcdserver: user name already exists")]
    UserExists,
    #[error("etcdserver: user name not found")]
    UserNotFound,
    #[error("etcdserver: role name is empty")]
    RoleNameEmpty,
    #[error("etcdserver: role name already exists")]
    RoleExists,
    #[error("etcdserver: role name not found")]
    RoleNotFound,
    #[error("etcdserver: role is not granted to the user")]
    RoleNotGranted,
    #[error("etcdserver: permission is not granted to the role")]
    PermissionNotGranted,
    /// A grant without a permission.
    #[error("etcdserver: permission not given")]
    PermissionNotGiven,
    /// A change that would lock everybody out, an empty range of keys, or another invalid change of the rules.
    #[error("etcdserver: invalid auth management")]
    InvalidAuthManagement,
    #[error("meridian: names that begin with `meridian:` are reserved")]
    ReservedName,
    /// Roles inherit from each other in a cycle.
    #[error("meridian: role {role:?} would inherit from itself")]
    RoleCycle { role: Box<str> },
    /// Separation of duties: one person would have both sides of a pair.
    #[error("meridian: nobody may hold the duties of {duty} together")]
    DutiesConflict { duty: &'static str },
    #[error("meridian: nobody may assign a role to themselves")]
    SelfAssignment,
    #[error("meridian: rights on the cluster are granted in the tenant `default` only")]
    ClusterScope,
    #[error("meridian: the token already exists")]
    TokenExists,
    #[error("meridian: the token does not exist")]
    TokenNotFound,
    /// The lifetime of a token is zero or too long.
    #[error(
        "meridian: the lifetime of a token must be more than 0 and at most {seconds_max} seconds"
    )]
    TokenTtl {
        /// The maximum of the policy.
        seconds_max: u64,
    },
    /// An invalid trust configuration.
    #[error("meridian: {what}")]
    TrustInvalid { what: &'static str },
    /// An invalid number or threshold of break-glass shares.
    #[error("meridian: 2 to 10 shares can be created, with a threshold of at least 2")]
    InvalidShares,
    /// An unknown name or a malformed value in a request about access.
    #[error("meridian: {given:?} is not a valid {what}")]
    AccessMalformed {
        /// The expected kind of value.
        what: &'static str,
        /// Cut to 80 characters.
        given: Box<str>,
    },
    /// A network with host bits, such as `10.1.2.3/8`: the caller may have meant something else.
    #[error("meridian: {given:?} has host bits set; the network is {network}")]
    AccessNetwork {
        /// Cut to 80 characters.
        given: Box<str>,
        /// The network without the host bits.
        network: Box<str>,
    },
    /// The policy requires bound tokens, and this one is not bound.
    #[error(
        "meridian: the policy requires every token to be bound to networks or to a certificate"
    )]
    TokenUnbound,
    /// A policy excludes the region of a member from the regions of the tenant's data.
    #[error("meridian: the tenant's data would be stored outside its regions on {members}")]
    ResidencyMembers {
        /// The members with their regions.
        members: Box<str>,
    },
    /// The region of this member is not among the allowed regions of a tenant.
    #[error("meridian: the data of tenant \"{tenant}\" must not be stored in region {region:?}")]
    ResidencyTenant {
        tenant: TenantName,
        /// The region of the member.
        region: Box<str>,
    },
    /// A grant or an assignment that no request can match.
    #[error("meridian: no request can match {grant}")]
    GrantCoversNothing {
        grant: Box<str>,
        /// The hint: what to write instead.
        instead: Box<str>,
    },
    /// A pattern where a range is required.
    #[error("meridian: a role is assigned on a range of keys, not on a pattern")]
    ScopeIsPattern,
    /// The rules of the tenant exceed a limit.
    #[error("meridian: too many {what}, the limit is {limit}")]
    AccessTooLarge { what: &'static str, limit: usize },
    /// A rule was written by a newer version, or is damaged. It grants nothing.
    #[error("meridian: this version cannot read a rule of this tenant")]
    AccessUnreadable,

    // ---- audit ---------------------------------------------------------------------------------
    /// A batch of a member's journal does not continue the last applied batch.
    #[error("meridian: audit records are out of order; number {expected} is next")]
    AuditOutOfOrder { expected: u64 },
    /// An invalid search filter.
    #[error("meridian: {what}")]
    AuditSearchInvalid { what: String },
    /// Bodies are kept until all sinks have them and a signed checkpoint covers them.
    #[error("meridian: audit records from {before} on wait for {by}; their bodies are kept")]
    AuditPruneHeld {
        /// Bodies before this record can be pruned.
        before: u64,
        /// The sink or checkpoint that the later records wait for.
        by: String,
    },
    /// The size of a checkpoint or the bound of a prune is outside the allowed range.
    #[error("meridian: {given} is not between {least} and {most} records of the audit trail")]
    AuditOutOfRange { given: u64, least: u64, most: u64 },
    /// The journal was already accounted for, or never had a record.
    #[error("meridian: the audit journal {incarnation:x} of member {node:x} is not known")]
    AuditJournalNotFound { node: u64, incarnation: u64 },
    /// More journals than [`crate::limits::AUDIT_JOURNALS_MAX`].
    #[error("meridian: {limit} audit journals are not accounted for yet, which is the limit")]
    TooManyAuditJournals { limit: usize },
    /// Not every member supports the required record format.
    #[error("meridian: the cluster is at level {level}, this requires level {needed}")]
    LevelTooLow {
        /// The level of the cluster.
        level: u32,
        needed: u32,
    },
    // ---- features -----------------------------------------------------------------------------
    /// The rejection of a feature, for example of configuration; see [`Self::feature`].
    #[error(transparent)]
    Feature(Arc<dyn FeatureRejection>),

    // ---- apply ---------------------------------------------------------------------------------
    /// The request id was used before, for a write whose result was too large to store.
    #[error(
        "meridian: the write was already applied at revision {revision}; its answer is no longer kept"
    )]
    AlreadyApplied { revision: Revision },
    /// A proposal was written by a newer version, or was damaged before it reached the log.
    #[error("meridian: this version cannot decode the proposal")]
    UnknownProposal,
}

impl Rejection {
    /// The stable code, the same in every API.
    pub fn code(&self) -> &'static str {
        match self {
            Self::EmptyKey => "EMPTY_KEY",
            Self::KeyNotFound => "KEY_NOT_FOUND",
            Self::ValueProvided => "VALUE_PROVIDED",
            Self::LeaseProvided => "LEASE_PROVIDED",
            Self::TooManyOps => "TOO_MANY_OPS",
            Self::TxnTooDeep => "TXN_TOO_DEEP",
            Self::DuplicateKey => "DUPLICATE_KEY",
            Self::InvalidSortOption => "INVALID_SORT_OPTION",
            Self::RequestTooLarge { .. } => "REQUEST_TOO_LARGE",
            Self::InvalidRequestId { .. } => "INVALID_REQUEST_ID",
            Self::InvalidTenantName { .. } => "INVALID_TENANT_NAME",
            Self::Compacted { .. } => "COMPACTED",
            Self::FutureRevision { .. } => "FUTURE_REVISION",
            Self::LeaseNotFound => "LEASE_NOT_FOUND",
            Self::LeaseExists => "LEASE_EXISTS",
            Self::LeaseTtlTooLarge => "LEASE_TTL_TOO_LARGE",
            Self::QuotaExceeded { .. } => "QUOTA_EXCEEDED",
            Self::RateExceeded { .. } => "RATE_EXCEEDED",
            Self::NoSpaceAlarm => "NO_SPACE_ALARM",
            Self::CorruptAlarm => "CORRUPT_ALARM",
            Self::TenantNotFound { .. } => "TENANT_NOT_FOUND",
            Self::TenantExists { .. } => "TENANT_EXISTS",
            Self::TenantIsDefault => "TENANT_IS_DEFAULT",
            Self::TooManyTenants { .. } => "TOO_MANY_TENANTS",
            Self::PermissionDenied | Self::Forbidden { .. } => "PERMISSION_DENIED",
            Self::UserNameEmpty => "USER_NAME_EMPTY",
            Self::InvalidToken => "INVALID_TOKEN",
            Self::AuthFailed => "AUTH_FAILED",
            Self::NoPasswordUser => "NO_PASSWORD_USER",
            Self::AuthNotEnabled => "AUTH_NOT_ENABLED",
            Self::AuthOld => "AUTH_OLD",
            Self::ForeignPage => "FOREIGN_PAGE",
            Self::RootUserMissing => "ROOT_USER_MISSING",
            Self::RootRoleMissing => "ROOT_ROLE_MISSING",
            Self::UserExists => "USER_EXISTS",
            Self::UserNotFound => "USER_NOT_FOUND",
            Self::RoleNameEmpty => "ROLE_NAME_EMPTY",
            Self::RoleExists => "ROLE_EXISTS",
            Self::RoleNotFound => "ROLE_NOT_FOUND",
            Self::RoleNotGranted => "ROLE_NOT_GRANTED",
            Self::PermissionNotGranted => "PERMISSION_NOT_GRANTED",
            Self::PermissionNotGiven => "PERMISSION_NOT_GIVEN",
            Self::InvalidAuthManagement => "INVALID_AUTH_MANAGEMENT",
            Self::ReservedName => "RESERVED_NAME",
            Self::RoleCycle { .. } => "ROLE_CIRCLE",
            Self::DutiesConflict { .. } => "DUTIES_CONFLICT",
            Self::SelfAssignment => "OWN_GRANT",
            Self::ClusterScope => "CLUSTER_SCOPE",
            Self::TokenExists => "TOKEN_EXISTS",
            Self::TokenNotFound => "TOKEN_NOT_FOUND",
            Self::TokenTtl { .. } => "TOKEN_TTL",
            Self::TrustInvalid { .. } => "TRUST_INVALID",
            Self::InvalidShares => "SHARES_IMPOSSIBLE",
            Self::AccessMalformed { .. } => "ACCESS_MALFORMED",
            Self::AccessNetwork { .. } => "ACCESS_NETWORK",
            Self::TokenUnbound => "TOKEN_UNBOUND",
            Self::GrantCoversNothing { .. } => "GRANT_COVERS_NOTHING",
            Self::ScopeIsPattern => "SCOPE_IS_PATTERN",
            Self::ResidencyMembers { .. } => "RESIDENCY_MEMBERS",
            Self::ResidencyTenant { .. } => "RESIDENCY_TENANT",
            Self::AccessTooLarge { .. } => "ACCESS_TOO_LARGE",
            Self::AccessUnreadable => "ACCESS_UNREADABLE",
            Self::AuditOutOfOrder { .. } => "AUDIT_OUT_OF_ORDER",
            Self::AuditSearchInvalid { .. } => "AUDIT_SEARCH_INVALID",
            Self::AuditPruneHeld { .. } => "AUDIT_PRUNE_HELD",
            Self::AuditOutOfRange { .. } => "AUDIT_OUT_OF_RANGE",
            Self::AuditJournalNotFound { .. } => "AUDIT_JOURNAL_NOT_FOUND",
            Self::TooManyAuditJournals { .. } => "TOO_MANY_AUDIT_JOURNALS",
            Self::LevelTooLow { .. } => "LEVEL_TOO_LOW",
            Self::Feature(rejection) => rejection.code(),
            Self::AlreadyApplied { .. } => "ALREADY_APPLIED",
            Self::UnknownProposal => "UNKNOWN_PROPOSAL",
        }
    }

    /// Whether the caller lacks a right.
    pub fn is_about_rights(&self) -> bool {
        self.basis() == Basis::Rights
    }

    /// What the rejection depends on. There is no wildcard arm: a new variant has to be classified here.
    ///
    /// A variant that can have both causes is classified as [`Basis::State`].
    pub fn basis(&self) -> Basis {
        match self {
            Self::EmptyKey
            | Self::ValueProvided
            | Self::LeaseProvided
            | Self::TooManyOps
            | Self::TxnTooDeep
            | Self::DuplicateKey
            | Self::InvalidSortOption
            | Self::RequestTooLarge { .. }
            | Self::InvalidRequestId { .. }
            | Self::InvalidTenantName { .. }
            | Self::LeaseTtlTooLarge
            | Self::TenantIsDefault
            | Self::RoleNameEmpty
            | Self::PermissionNotGiven
            | Self::ReservedName
            | Self::ClusterScope
            | Self::TrustInvalid { .. }
            | Self::InvalidShares
            | Self::AccessMalformed { .. }
            | Self::AccessNetwork { .. }
            | Self::GrantCoversNothing { .. }
            | Self::ScopeIsPattern
            | Self::AuditSearchInvalid { .. }
            // Asking the leader for every request above the rate would add to the load.
            | Self::RateExceeded { .. }
            // It occurs during apply, where every member has the same state.
            | Self::UnknownProposal => Basis::Request,

            Self::PermissionDenied
            | Self::Forbidden { .. }
            | Self::UserNameEmpty
            | Self::InvalidToken
            | Self::ForeignPage
            | Self::AuthOld => Basis::Rights,

            Self::KeyNotFound
            | Self::Compacted { .. }
            | Self::FutureRevision { .. }
            | Self::LeaseNotFound
            | Self::LeaseExists
            | Self::QuotaExceeded { .. }
            | Self::NoSpaceAlarm
            | Self::CorruptAlarm
            | Self::TenantNotFound { .. }
            | Self::TenantExists { .. }
            | Self::TooManyTenants { .. }
            | Self::AuthFailed
            | Self::NoPasswordUser
            | Self::AuthNotEnabled
            | Self::RootUserMissing
            | Self::RootRoleMissing
            | Self::UserExists
            | Self::UserNotFound
            | Self::RoleExists
            | Self::RoleNotFound
            | Self::RoleNotGranted
            | Self::PermissionNotGranted
            | Self::InvalidAuthManagement
            | Self::RoleCycle { .. }
            | Self::DutiesConflict { .. }
            // Callers with the role `root` may do this.
            | Self::SelfAssignment
            | Self::TokenExists
            | Self::TokenNotFound
            // Both depend on the policy.
            | Self::TokenTtl { .. }
            | Self::TokenUnbound
            | Self::ResidencyMembers { .. }
            | Self::ResidencyTenant { .. }
            | Self::AccessTooLarge { .. }
            | Self::AccessUnreadable
            | Self::AuditOutOfOrder { .. }
            | Self::AuditPruneHeld { .. }
            | Self::AuditOutOfRange { .. }
            | Self::AuditJournalNotFound { .. }
            | Self::TooManyAuditJournals { .. }
            | Self::LevelTooLow { .. }
            | Self::AlreadyApplied { .. } => Basis::State,

            Self::Feature(rejection) => rejection.basis(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that has not applied the latest role, policy or member may return each of these wrongly.
    #[test]
    fn rejections_that_later_state_may_lift_depend_on_the_state() {
        let all = [
            Rejection::DutiesConflict { duty: "d" },
            Rejection::RoleCycle { role: "r".into() },
            Rejection::ResidencyMembers { members: "m".into() },
            Rejection::SelfAssignment,
            Rejection::TokenTtl { seconds_max: 1 },
            Rejection::TokenUnbound,
            Rejection::AccessTooLarge { what: "roles", limit: 1 },
        ];
        for rejection in all {
            assert_eq!(rejection.basis(), Basis::State, "{rejection}");
        }
    }

    #[test]
    fn malformed_requests_are_rejected_without_asking_the_leader() {
        for rejection in [Rejection::EmptyKey, Rejection::RoleNameEmpty] {
            assert_eq!(rejection.basis(), Basis::Request, "{rejection}");
        }
    }

    #[derive(Clone, Debug, thiserror::Error)]
    #[error("flag {0:?} is archived")]
    struct Archived(&'static str);

    impl FeatureRejection for Archived {
        fn code(&self) -> &'static str {
            "ARCHIVED"
        }

        fn basis(&self) -> Basis {
            Basis::State
        }

        fn category(&self) -> Category {
            Category::Precondition
        }

        fn hint(&self) -> Option<String> {
            None
        }
    }

    #[test]
    fn a_rejection_of_a_feature_keeps_its_text_code_and_type() {
        let rejection = Rejection::from(Archived("dark-mode"));
        assert_eq!(rejection.to_string(), "flag \"dark-mode\" is archived");
        assert_eq!(rejection.code(), "ARCHIVED");
        assert_eq!(rejection.basis(), Basis::State);
        assert!(matches!(rejection.feature(), Some(Archived("dark-mode"))));
        assert_eq!(rejection, Archived("dark-mode").into());
        assert_ne!(rejection, Archived("other").into());
        assert_ne!(rejection, Rejection::EmptyKey);
        assert!(Rejection::EmptyKey.feature::<Archived>().is_none());
    }
}

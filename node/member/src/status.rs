//! Errors of requests and their conversion to gRPC and HTTP statuses. No other module knows status codes.
//!
//! ```text
//!   Rejection    domain     the request is invalid or not allowed
//!   Unavailable  raft       a retry, or another member, may succeed
//!   Fault        storage    this member is broken; its log has the details
//!   Etcd         here       errors that only etcd's API has: membership, maintenance, transport
//! ```
//!
//! etcd's clients recognise errors by their text, so the text is exactly etcd's wherever etcd has the same error. The
//! trailing metadata has a stable code in `meridian-code` and advice in `meridian-hint`. A [`Fault`] shows clients only
//! an incident number; the log has the details under that number.

mod codes;
mod conversions;
mod membership;
pub mod problem;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::StatusCode;
use meridian_raft::unavailable::Unavailable;
use meridian_storage::fault::Fault;
use meridian_store::rejection::Rejection;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Status};

pub use self::codes::http_status;
use self::codes::unavailable_codes;
pub use self::conversions::Failure;

/// The trailing metadata with the stable code of an error.
pub const CODE_KEY: &str = "meridian-code";
/// The trailing metadata with the kind of object that does not exist, if several kinds have the same code.
pub const MISSING_KEY: &str = "meridian-missing";
/// The trailing metadata with advice for the caller.
pub const HINT_KEY: &str = "meridian-hint";
/// The trailing metadata with the time to wait before a retry, in milliseconds. The name is that of gRPC's own retries.
pub const RETRY_AFTER_KEY: &str = "grpc-retry-pushback-ms";
/// The time that a caller should wait after a refusal because of overload. The queue has been emptied by then.
const RETRY_AFTER_MS: u32 = 500;
/// Longer details are not sent, because clients limit the size of metadata.
const DETAILS_BYTES_MAX: usize = 1024;

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RequestError {
    /// The request is invalid or not allowed.
    #[error(transparent)]
    Rejection(#[from] Rejection),
    /// Try again later.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// This member is broken.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// An error that only etcd's API has.
    #[error(transparent)]
    Etcd(#[from] EtcdError),
}

/// Errors of the API that no layer below knows. `Display` is etcd's text where etcd has the error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    // ---- the request itself --------------------------------------------------------------------
    /// The metadata `client-api-version` is not text.
    #[error("etcdserver: invalid client api version")]
    InvalidClientApiVersion,
    /// The maximum staleness is not a number.
    #[error("meridian: meridian-max-staleness-ms must be a number of milliseconds")]
    InvalidStaleness,
    /// The size of a page is not a positive number.
    #[error("meridian: meridian-page-bytes must be a number of bytes, at least 1")]
    InvalidPageBytes,
    /// The metadata `grpc-timeout` does not parse.
    #[error(
        "malformed grpc-timeout: it must be one to eight digits and one of the units H, M, S, m, u, n"
    )]
    InvalidTimeout,
    /// This member was added to the cluster and has not caught up. On this text etcd's clients try the next endpoint,
    /// for reads and for writes.
    #[error("etcdserver: rpc not supported for learner")]
    Joining,
    /// The same for streams, which etcd's clients resume only after `Unavailable`.
    #[error("meridian: this member is joining the cluster and has not caught up")]
    NotCaughtUp,
    /// Like [`Self::Joining`], before a running cluster has admitted this member.
    #[error("etcdserver: rpc not supported for learner")]
    NotAdmitted { reason: String },
    /// This member has no data, and has found no cluster whose members a client could use instead.
    #[error("meridian: this member waits to join a cluster: {reason}")]
    NoCluster { reason: String },
    /// This member cannot read its data until somebody opens its keyring. It has not started to serve requests.
    #[error("meridian: this member waits for the key of its data; nothing was written")]
    Sealed,
    /// The client uses a cluster that was restored or recovered from this one, or another cluster of the same epoch.
    #[error(
        "meridian: this member belongs to cluster {cluster:x} in epoch {epoch}, but the client uses {used}"
    )]
    OldEpoch {
        /// The cluster of this member.
        cluster: u64,
        epoch: u64,
        /// The cluster that the client uses.
        used: String,
    },
    /// The data of this member may be older than the request allows, and no leader confirmed it in time.
    #[error(
        "meridian: the data of this member may be outdated by {}, the request allows {}, and no leader confirmed newer \
         data in time",
        age_text(*.age),
        age_text(Some(*.age_max))
    )]
    TooStale {
        /// The maximum age of the data; `None` if unknown.
        age: Option<Duration>,
        age_max: Duration,
    },
    /// This member has no contact with a majority, and may no longer use its access rules.
    #[error(
        "meridian: this member has been cut off from its cluster for {}, and --max-rules-age lets it serve with its last \
         access rules for {}",
        whole_seconds(*.age),
        whole_seconds(Some(*.age_max))
    )]
    CutOff {
        /// The maximum age of the rules; `None` if unknown.
        age: Option<Duration>,
        age_max: Duration,
    },
    /// The metadata `hasleader` is set and the cluster has no leader.
    #[error("etcdserver: no leader")]
    NoLeader,
    /// The caller's own deadline passed.
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    /// The caller cancelled the request.
    #[error("context canceled")]
    Canceled,
    /// The message exceeds the limit of the transport.
    #[error("grpc: received message larger than max ({bytes} vs. {limit})")]
    MessageTooLarge {
        /// The size of the message.
        bytes: u64,
        limit: u64,
    },
    /// The message is not a valid request of the method.
    #[error("grpc: failed to unmarshal the received message: {what}")]
    MalformedMessage { what: String },
    /// The decompressed message exceeds the limit of the transport.
    #[error("grpc: received message after decompression larger than max {limit}")]
    CompressedMessageTooLarge { limit: u64 },
    /// The member cannot answer the request in time, and has done nothing for it.
    #[error("etcdserver: too many requests")]
    Overloaded,
    /// A limit of the member is reached.
    #[error("etcdserver: too many requests")]
    TooManyRequests {
        /// The tenant or queue, with its limit.
        what: String,
    },
    /// The write was planned too often because what it depends on kept changing.
    #[error("meridian: tenant {tenant} changes faster than this write can be planned")]
    Contended { tenant: String },

    // ---- watch, lease, lock, election ----------------------------------------------------------
    /// The client ended the watch stream.
    #[error("etcdserver: watch canceled")]
    WatchCanceled,
    /// Only the confirmed leader serves this lease request.
    #[error("not a primary lessor")]
    NotPrimaryLessor,
    /// The leader changed during a lease request.
    #[error("etcdserver: leader changed")]
    LeaderChanged,
    /// The key of a waiting lock or election request is gone.
    #[error("mutex: session is expired")]
    LockSessionExpired,
    /// Proclaim by a client that does not lead the election.
    #[error("election: not leader")]
    ElectionNotLeader,
    /// The election has no leader.
    #[error("election: no leader")]
    ElectionNoLeader,
    /// Proclaim or resign without the field `leader`.
    #[error("\"leader\" field must be provided")]
    ElectionLeaderMissing,

    // ---- membership ----------------------------------------------------------------------------
    /// A peer URL does not parse.
    #[error("etcdserver: given member URLs are invalid")]
    MemberUrlsInvalid,
    /// The name for which a member is added cannot be one.
    #[error(
        "meridian: the name of a member has at most 253 characters, and none of them is `,` or `=`"
    )]
    MemberNameInvalid,
    /// Another member has these peer URLs.
    #[error("etcdserver: Peer URLs already exists")]
    PeerUrlsExist,
    /// The id derived from the peer URLs exists.
    #[error("etcdserver: member ID already exist")]
    MemberIdExists,
    /// No such member.
    #[error("etcdserver: member not found")]
    MemberNotFound,
    /// The cluster has the maximum number of learners.
    #[error("etcdserver: too many learner members in cluster")]
    TooManyLearners,
    /// Only learners can be promoted.
    #[error("etcdserver: can only promote a learner member")]
    NotLearner,
    /// The learner lags too far behind to be promoted.
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// The change would leave too few running members. The gRPC code is Unknown(2), as in etcd.
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStartedMembers,
    /// The cluster may lose its quorum.
    #[error("etcdserver: unhealthy cluster")]
    UnhealthyCluster,
    /// The removal would leave too few copies of parts of audit trails.
    #[error(
        "meridian: the member has audit records that the remaining voters have not fetched yet"
    )]
    AuditRecordsNeeded,
    /// The request names another cluster.
    #[error("etcdserver: cluster ID mismatch")]
    ClusterIdMismatch,

    // ---- maintenance ---------------------------------------------------------------------------
    /// Only the leader serves this request.
    #[error("etcdserver: not leader")]
    NotLeader,
    /// The target is unknown, a learner, or unable to lead.
    #[error("etcdserver: bad leader transferee")]
    BadLeaderTransferee { reason: Option<String> },
    /// The transfer timed out. The gRPC code is Unknown(2), as in etcd.
    #[error("etcdserver: request timed out, leader transfer took too long")]
    LeaderTransferTimedOut,
    /// The version does not parse.
    #[error("etcdserver: wrong downgrade target version format")]
    DowngradeVersionFormat,
    /// The version is not one minor below.
    #[error("etcdserver: invalid downgrade target version")]
    DowngradeVersionInvalid,
    /// There is no downgrade to cancel.
    #[error("etcdserver: no inflight downgrade job")]
    NoDowngrade,
    /// This version does not support the request.
    #[error("etcdserver: not capable")]
    NotCapable,

    // ---- auth ----------------------------------------------------------------------------------
    /// The new password is too short or too long.
    #[error("meridian: a password must have {least} to 1024 characters")]
    PasswordLength {
        /// The minimum length of the tenant's policy.
        least: u32,
    },
    /// Break-glass shares that are malformed, too few, or of different sets.
    #[error("meridian: {0}")]
    InvalidShares(meridian_store::access::shares::InvalidShares),
    /// The reason for break-glass access is missing or too long.
    #[error("meridian: break-glass access needs a reason of 1 to 1024 bytes")]
    ReasonMissing,
    /// The name of the administrator is malformed.
    #[error(
        "meridian: the administrator must have the form spiffe://DOMAIN/PATH, dns:NAME or cn:NAME"
    )]
    InvalidAdministrator,
    /// Authentication cannot be disabled in production mode.
    #[error("meridian: authentication cannot be disabled in production mode")]
    AuthenticationRequired,
    /// The user that the request names is not the authenticated one.
    #[error("meridian: the request is authenticated as {actor} but names another user")]
    IdentityMismatch {
        /// The authenticated user.
        actor: String,
    },
    /// The call is not implemented.
    #[error("{what} is not supported by this version of Meridian")]
    NotSupported { what: &'static str },
}

/// An age for people.
fn age_text(age: Option<Duration>) -> String {
    match age {
        Some(age) => format!("{age:.1?}"),
        None => "an unknown time".into(),
    }
}

/// An age that can be hours.
fn whole_seconds(age: Option<Duration>) -> String {
    match age {
        Some(age) => humantime::format_duration(Duration::from_secs(age.as_secs())).to_string(),
        None => age_text(None),
    }
}

impl EtcdError {
    fn grpc_code(&self) -> Code {
        match self {
            Self::InvalidClientApiVersion
            | Self::InvalidStaleness
            | Self::InvalidPageBytes
            | Self::InvalidTimeout
            | Self::MemberUrlsInvalid
            | Self::MemberNameInvalid
            | Self::DowngradeVersionFormat
            | Self::DowngradeVersionInvalid
            | Self::InvalidShares(_)
            | Self::ReasonMissing
            | Self::InvalidAdministrator
            | Self::PasswordLength { .. } => Code::InvalidArgument,
            Self::MessageTooLarge { .. }
            | Self::CompressedMessageTooLarge { .. }
            | Self::Overloaded
            | Self::TooManyRequests { .. } => Code::ResourceExhausted,
            Self::Joining
            | Self::NotAdmitted { .. }
            | Self::PeerUrlsExist
            | Self::MemberIdExists
            | Self::TooManyLearners
            | Self::NotLearner
            | Self::LearnerNotReady
            | Self::AuditRecordsNeeded
            | Self::ClusterIdMismatch
            | Self::NotLeader
            | Self::BadLeaderTransferee { .. }
            | Self::NoDowngrade
            | Self::AuthenticationRequired
            | Self::IdentityMismatch { .. }
            | Self::NotCapable => Code::FailedPrecondition,
            Self::MemberNotFound => Code::NotFound,
            Self::NoLeader
            | Self::LeaderChanged
            | Self::UnhealthyCluster
            | Self::NotCaughtUp
            | Self::NoCluster { .. }
            | Self::Sealed
            | Self::TooStale { .. }
            | Self::CutOff { .. }
            | Self::OldEpoch { .. } => Code::Unavailable,
            Self::Contended { .. } => Code::Aborted,
            Self::DeadlineExceeded => Code::DeadlineExceeded,
            Self::Canceled | Self::WatchCanceled => Code::Cancelled,
            Self::NotSupported { .. } => Code::Unimplemented,
            Self::MalformedMessage { .. } => Code::Internal,
            Self::NotPrimaryLessor
            | Self::LockSessionExpired
            | Self::ElectionNotLeader
            | Self::ElectionNoLeader
            | Self::ElectionLeaderMissing
            | Self::NotEnoughStartedMembers
            | Self::LeaderTransferTimedOut => Code::Unknown,
        }
    }

    fn stable_code(&self) -> &'static str {
        match self {
            Self::InvalidClientApiVersion => "INVALID_CLIENT_API_VERSION",
            Self::Joining | Self::NotCaughtUp | Self::NotAdmitted { .. } => "MEMBER_JOINING",
            Self::Sealed => "MEMBER_SEALED",
            Self::OldEpoch { .. } => "OLD_EPOCH",
            Self::TooStale { .. } => "TOO_STALE",
            Self::CutOff { .. } => "MEMBER_CUT_OFF",
            Self::InvalidStaleness => "INVALID_STALENESS",
            Self::InvalidPageBytes => "INVALID_PAGE_BYTES",
            Self::InvalidTimeout => "INVALID_TIMEOUT",
            Self::NoLeader | Self::NoCluster { .. } => "NO_LEADER",
            Self::DeadlineExceeded => "DEADLINE_EXCEEDED",
            Self::Canceled => "CANCELED",
            Self::MessageTooLarge { .. } | Self::CompressedMessageTooLarge { .. } => {
                "MESSAGE_TOO_LARGE"
            }
            Self::MalformedMessage { .. } => "MALFORMED_MESSAGE",
            Self::Overloaded | Self::TooManyRequests { .. } => "TOO_MANY_REQUESTS",
            Self::Contended { .. } => "CONTENDED",
            Self::WatchCanceled => "WATCH_CANCELED",
            Self::NotPrimaryLessor => "NOT_PRIMARY_LESSOR",
            Self::LeaderChanged => "LEADER_CHANGED",
            Self::LockSessionExpired => "LOCK_SESSION_EXPIRED",
            Self::ElectionNotLeader => "ELECTION_NOT_LEADER",
            Self::ElectionNoLeader => "ELECTION_NO_LEADER",
            Self::ElectionLeaderMissing => "ELECTION_LEADER_MISSING",
            Self::MemberUrlsInvalid => "MEMBER_URLS_INVALID",
            Self::MemberNameInvalid => "MEMBER_NAME_INVALID",
            Self::PeerUrlsExist => "PEER_URLS_EXIST",
            Self::MemberIdExists => "MEMBER_ID_EXISTS",
            Self::MemberNotFound => "MEMBER_NOT_FOUND",
            Self::TooManyLearners => "TOO_MANY_LEARNERS",
            Self::NotLearner => "NOT_LEARNER",
            Self::LearnerNotReady => "LEARNER_NOT_READY",
            Self::NotEnoughStartedMembers => "NOT_ENOUGH_STARTED_MEMBERS",
            Self::UnhealthyCluster => "UNHEALTHY_CLUSTER",
            Self::AuditRecordsNeeded => "AUDIT_RECORDS_NEEDED",
            Self::ClusterIdMismatch => "CLUSTER_ID_MISMATCH",
            Self::NotLeader => "NOT_LEADER",
            Self::BadLeaderTransferee { .. } => "BAD_LEADER_TRANSFEREE",
            Self::LeaderTransferTimedOut => "LEADER_TRANSFER_TIMED_OUT",
            Self::DowngradeVersionFormat => "DOWNGRADE_VERSION_FORMAT",
            Self::DowngradeVersionInvalid => "DOWNGRADE_VERSION_INVALID",
            Self::NoDowngrade => "NO_DOWNGRADE",
            Self::NotCapable => "NOT_CAPABLE",
            Self::PasswordLength { .. } => "PASSWORD_LENGTH",
            Self::InvalidShares(_) => "SHARES_WRONG",
            Self::ReasonMissing => "REASON_MISSING",
            Self::InvalidAdministrator => "ADMINISTRATOR_UNKNOWN",
            Self::AuthenticationRequired => "ALWAYS_KNOWN",
            Self::IdentityMismatch { .. } => "ANOTHER_NAME",
            Self::NotSupported { .. } => "NOT_SUPPORTED",
        }
    }

    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Overloaded => "this member is overloaded; wait and try again".into(),
            Self::TooManyRequests { what } => format!("{what}; slow down and try again"),
            Self::MessageTooLarge { .. } | Self::CompressedMessageTooLarge { .. } => {
                "split the request, or raise --max-request-bytes on every member".into()
            }
            Self::Joining | Self::NotCaughtUp => {
                "this member is joining the cluster and has not caught up; use another endpoint. Its log says what it waits for"
                    .into()
            }
            Self::NotAdmitted { reason } => format!("this member waits to join a cluster: {reason}"),
            Self::BadLeaderTransferee { reason } => return reason.clone(),
            Self::LeaderTransferTimedOut => {
                "`meridian status --cluster` shows who leads, and the problems of that member".into()
            }
            Self::Sealed => "open it with `meridian keys unseal`, or use another endpoint".into(),
            Self::OldEpoch { .. } => "stop this member, or remove it from the endpoints".into(),
            Self::TooStale { .. } => "use another member, or allow older data".into(),
            Self::CutOff { .. } => {
                "use another member, or restore the connection to a majority of the voters. With a higher --max-rules-age, a \
                 member serves longer without learning of revocations"
                    .into()
            }
            Self::Contended { .. } => "try again, or split it into smaller changes".into(),
            Self::AuditRecordsNeeded => {
                "keep it running, and repeat the removal later; `meridian status --cluster` shows \
                 how many records each member lacks"
                    .into()
            }
            Self::PeerUrlsExist => {
                "`meridian member list` shows the member with this URL. If it is lost, remove it first with `meridian member remove`"
                    .into()
            }
            Self::IdentityMismatch { .. } => {
                "omit --as (MERIDIAN_AS), or authenticate as that user; \
                 `meridian access can --as NAME` shows the permissions of a user"
                    .into()
            }
            _ => return None,
        })
    }
}

impl RequestError {
    /// The stable code, the same for gRPC and HTTP.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Rejection(rejection) => rejection.code(),
            Self::Unavailable(unavailable) => unavailable_codes(*unavailable).1,
            Self::Fault(Fault::DiskFull { .. }) => "DISK_FULL",
            Self::Fault(Fault::AuditPartMissing { .. }) => "AUDIT_PART_MISSING",
            Self::Fault(_) => "FAULT",
            Self::Etcd(etcd) => etcd.stable_code(),
        }
    }

    /// Advice for the caller.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Rejection(rejection) => rejection.hint(),
            Self::Unavailable(unavailable) => Some(unavailable.hint().into()),
            Self::Fault(Fault::DiskFull { .. }) => Some(DISK_FULL_HINT.into()),
            Self::Fault(Fault::AuditPartMissing { .. }) => Some(
                "use another member, or try again when this one has fetched the part from the others".into(),
            ),
            Self::Fault(_) => {
                Some("use another member; the log of this member has the details".into())
            }
            Self::Etcd(etcd) => etcd.hint(),
        }
    }

    /// The gRPC code.
    pub fn grpc(&self) -> Code {
        match self {
            Self::Rejection(rejection) => rejection_code(rejection),
            Self::Unavailable(unavailable) => unavailable_codes(*unavailable).0,
            Self::Fault(Fault::DiskFull { .. }) => Code::ResourceExhausted,
            Self::Fault(_) => Code::Unavailable,
            Self::Etcd(etcd) => etcd.grpc_code(),
        }
    }

    /// The HTTP status.
    pub fn http_status(&self) -> StatusCode {
        http_status(self.grpc())
    }

    /// The text that clients see. A fault is logged here with the incident number that the text shows.
    pub fn public_text(&self) -> String {
        match self {
            Self::Rejection(rejection) => rejection.to_string(),
            Self::Unavailable(unavailable) => unavailable.to_string(),
            Self::Fault(Fault::DiskFull { .. }) => NO_SPACE.into(),
            Self::Fault(fault @ Fault::AuditPartMissing { .. }) => format!("meridian: {fault}"),
            Self::Fault(fault) => {
                let incident = next_incident();
                tracing::error!(incident, fault = %fault, "a request failed because of a fault of this member");
                format!("meridian: this member cannot serve the request (incident {incident})")
            }
            Self::Etcd(etcd) => etcd.to_string(),
        }
    }

    /// Converts it to a gRPC status with code, text and trailing metadata.
    pub fn into_status(self) -> Status {
        let code = self.grpc();
        self.status_with(code)
    }

    /// The status that etcd's Lock and Election services return for most errors: Unknown(2) with the original text.
    pub fn into_unknown_status(self) -> Status {
        let code = match self.grpc() {
            kept @ (Code::Cancelled | Code::DeadlineExceeded) => kept,
            _ => Code::Unknown,
        };
        self.status_with(code)
    }

    /// The kind of object that does not exist, such as `document`. It is in the code unless several kinds have the same one.
    fn missing(&self) -> Option<MetadataValue<Ascii>> {
        if let Self::Rejection(Rejection::Feature(rejection)) = self
            && let Some(kind) = rejection.missing()
        {
            return Some(MetadataValue::from_static(kind));
        }
        let code = self.code();
        let kind = code.strip_suffix("_NOT_FOUND");
        let kind = kind.or_else(|| code.split_once("NO_SUCH_").map(|(_, kind)| kind))?;
        kind.to_ascii_lowercase().parse().ok()
    }

    fn status_with(self, code: Code) -> Status {
        let mut status = Status::new(code, self.public_text());
        let metadata = status.metadata_mut();
        metadata.insert(CODE_KEY, MetadataValue::from_static(self.code()));
        if let Some(kind) = self.missing() {
            metadata.insert(MISSING_KEY, kind);
        }
        if let Some(hint) = self.hint().and_then(|hint| MetadataValue::try_from(hint).ok()) {
            metadata.insert(HINT_KEY, hint);
        }
        if let Self::Rejection(rejection) = &self {
            let details = rejection.details();
            if details.iter().map(|(_, value)| value.len()).sum::<usize>() <= DETAILS_BYTES_MAX {
                for (detail, value) in details {
                    metadata.append_bin(detail.key(), MetadataValue::from_bytes(value.as_bytes()));
                }
            }
        }
        if matches!(self, Self::Etcd(EtcdError::Overloaded)) {
            metadata.insert(RETRY_AFTER_KEY, MetadataValue::from(RETRY_AFTER_MS));
        }
        status
    }
}

impl From<RequestError> for Status {
    fn from(refusal: RequestError) -> Self {
        refusal.into_status()
    }
}

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const DISK_FULL_HINT: &str =
    "the disk of a member is full; free some space, then writes continue automatically";

/// A number that connects the error of a client with the log. Unique within a process.
fn next_incident() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn rejection_code(rejection: &Rejection) -> Code {
    match rejection {
        Rejection::Feature(rejection) => category::code(rejection.category()),
        Rejection::EmptyKey
        | Rejection::KeyNotFound
        | Rejection::ValueProvided
        | Rejection::LeaseProvided
        | Rejection::TooManyOps
        | Rejection::TxnTooDeep
        | Rejection::DuplicateKey
        | Rejection::InvalidSortOption
        | Rejection::RequestTooLarge { .. }
        | Rejection::InvalidRequestId { .. }
        | Rejection::InvalidTenantName { .. }
        | Rejection::UserNameEmpty
        | Rejection::RoleNameEmpty
        | Rejection::AuthFailed
        | Rejection::AuthOld
        | Rejection::PermissionNotGiven
        | Rejection::InvalidAuthManagement
        | Rejection::ReservedName
        | Rejection::RoleCycle { .. }
        | Rejection::ClusterScope
        | Rejection::TokenTtl { .. }
        | Rejection::AccessMalformed { .. }
        | Rejection::AccessNetwork { .. }
        | Rejection::TokenUnbound
        | Rejection::GrantCoversNothing { .. }
        | Rejection::ScopeIsPattern
        | Rejection::AuditSearchInvalid { .. }
        | Rejection::TrustInvalid { .. }
        | Rejection::InvalidShares => Code::InvalidArgument,
        Rejection::Compacted { .. }
        | Rejection::FutureRevision { .. }
        | Rejection::LeaseTtlTooLarge
        | Rejection::AuditOutOfRange { .. } => Code::OutOfRange,
        Rejection::LeaseNotFound
        | Rejection::TenantNotFound { .. }
        | Rejection::TokenNotFound
        | Rejection::AuditJournalNotFound { .. } => Code::NotFound,
        Rejection::LeaseExists
        | Rejection::TenantIsDefault
        | Rejection::AuthNotEnabled
        | Rejection::RootUserMissing
        | Rejection::RootRoleMissing
        | Rejection::UserExists
        | Rejection::UserNotFound
        | Rejection::RoleExists
        | Rejection::RoleNotFound
        | Rejection::RoleNotGranted
        | Rejection::PermissionNotGranted
        | Rejection::DutiesConflict { .. }
        | Rejection::ResidencyMembers { .. }
        | Rejection::ResidencyTenant { .. }
        | Rejection::SelfAssignment
        | Rejection::AuditPruneHeld { .. }
        | Rejection::AuditOutOfOrder { .. }
        | Rejection::LevelTooLow { .. } => Code::FailedPrecondition,
        Rejection::TenantExists { .. }
        | Rejection::AlreadyApplied { .. }
        | Rejection::TokenExists => Code::AlreadyExists,
        Rejection::QuotaExceeded { .. }
        | Rejection::RateExceeded { .. }
        | Rejection::NoSpaceAlarm
        | Rejection::TooManyTenants { .. }
        | Rejection::TooManyAuditJournals { .. }
        | Rejection::AccessTooLarge { .. } => Code::ResourceExhausted,
        Rejection::CorruptAlarm | Rejection::AccessUnreadable => Code::DataLoss,
        Rejection::PermissionDenied | Rejection::Forbidden { .. } | Rejection::ForeignPage => {
            Code::PermissionDenied
        }
        Rejection::InvalidToken => Code::Unauthenticated,
        // Includes `NoPasswordUser`: etcd was measured to return no specific code for it.
        _ => Code::Unknown,
    }
}

mod category;
#[cfg(test)]
mod tests;

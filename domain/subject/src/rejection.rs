//! Why a request about data subjects is rejected. Texts never contain the name of a subject.

use meridian_core::rejections;

/// The longest name of a subject, in bytes.
pub const NAME_BYTES_MAX: usize = 256;
/// The longest waiting time before a tenant is deleted, in seconds: a year.
pub const WAIT_SECONDS_MAX: u64 = 366 * 24 * 60 * 60;

rejections! {
    pub enum SubjectRejection {
        #[error("meridian: the name of a data subject has 1 to {NAME_BYTES_MAX} bytes")]
        InvalidName => Invalid Request "SUBJECT_INVALID";
        /// It has no personal values, or was erased.
        #[error("meridian: nothing is stored for this data subject")]
        NotFound => NotFound "SUBJECT_NOT_FOUND",
            "see `meridian subject list`; names are case-sensitive";
        #[error("meridian: there is no certificate {number}")]
        NoCertificate { number: u64 } => NotFound "ERASURE_NOT_FOUND",
            "see `meridian subject certificates`";
        /// An administrator of the tenant has protected it.
        #[error("meridian: the tenant {tenant} is protected against its deletion")]
        Protected { tenant: Box<str> } => Precondition "TENANT_PROTECTED",
            "an administrator of the tenant removes the protection with `meridian tenant protect NAME --off`, or two of them \
             delete its data with `meridian tenant shred NAME`";
        #[error("meridian: the tenant {tenant} is protected, and a swap would move its data into a tenant that can be deleted")]
        ExchangeProtected { tenant: Box<str> } => Precondition "TENANT_PROTECTED",
            "an administrator of the tenant removes the protection with `meridian tenant protect NAME --off`";
        /// The name may belong to another customer now.
        #[error("meridian: {other} has data of an earlier tenant named {tenant}, which was deleted or shredded, or is in another cluster")]
        Predecessor { tenant: String, other: String } => Precondition "TENANT_SWAP_PREDECESSOR",
            "the present {tenant} could read that data even after an undo; if both have the same owner, its administrator runs \
             `meridian tenant allow-swap {tenant} {other}`";
        /// The request may repeat that swap, or ask for a new one.
        #[error("meridian: an interrupted command has already swapped {tenant} and {other}, and their data has changed since; nothing was swapped now")]
        AlreadySwapped { tenant: String, other: String } => Precondition "TENANT_ALREADY_SWAPPED",
            "that swap is complete; to swap the tenants once more, add --again (in the API, send SWAP_STEP_ACKNOWLEDGE first)";
        /// The request to delete everything does not name the tenant.
        #[error("meridian: confirm the deletion with the name of the tenant")]
        NotConfirmed => Invalid Request "ERASURE_NOT_CONFIRMED";
        /// The tenant `default` has the rules of the cluster and the keys of its members.
        #[error("meridian: the data of the tenant default cannot be shredded")]
        IsDefault => Invalid Request "ERASURE_OF_DEFAULT",
            "erase data subjects, or delete its keys and configuration";
        #[error("meridian: the waiting time is at most {} days", WAIT_SECONDS_MAX / 86_400)]
        WaitTooLong => Invalid Request "SHRED_WAIT_TOO_LONG";
        /// A tenant has one request at a time.
        #[error("meridian: {author} has requested the deletion of the tenant's data")]
        ShredRequested { author: Box<str> } => AlreadyExists "SHRED_REQUESTED",
            "confirm it with `meridian tenant shred NAME --confirm`, or cancel it with `--cancel`";
        /// There is no request, or it was cancelled or carried out.
        #[error("meridian: nobody has requested the deletion of this tenant's data")]
        ShredNotRequested => NotFound "SHRED_NOT_REQUESTED";
        /// The caller confirms another request than the present one.
        #[error("meridian: the requested deletion has another waiting time")]
        ShredChanged => Conflict "SHRED_CHANGED",
            "look at it with `meridian tenant shred NAME --status`";
        /// Only the cluster itself sees this.
        #[error(
            "meridian: the deletion of this tenant's data is not confirmed, or its waiting time is not over"
        )]
        ShredNotDue => Precondition "SHRED_NOT_DUE";
        /// The member that received the request cannot sign.
        #[error("meridian: this member has no key to sign certificates")]
        NoSigningKey => Precondition "ERASURE_NOT_SIGNED",
            "check --audit-key-file of this member; the data is deleted, and another member can issue the certificate";
        /// A row was written by a newer version, or is damaged.
        #[error("meridian: this version cannot read the record of an erasure")]
        Unreadable => Unreadable "ERASURE_UNREADABLE";
    }
}

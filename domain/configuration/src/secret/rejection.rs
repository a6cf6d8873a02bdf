//! Why a request for a secret is rejected. Texts contain names and numbers, never values.

use meridian_core::rejection::Detail;
use meridian_core::rejections;
use meridian_secret_value::{VALUE_BYTES_MAX, VersionRejection};

rejections! {
    /// Why a request for a secret is rejected.
    pub enum SecretRejection {
        #[error("meridian: the secret {name:?} does not exist")]
        NotFound { name: String } => NotFound "SECRET_NOT_FOUND",
            "see `meridian secret list`, or create it with `meridian secret put`";
        /// It can still be restored.
        #[error("meridian: the secret {name:?} was deleted")]
        Deleted { name: String } => NotFound "SECRET_NOT_FOUND",
            (format!("bring it back with `meridian secret restore {}`", arguments(name)));
        /// A text that looks like a reference to a secret, but is none. Programs would receive it instead of a value. It is
        /// accepted if the stored document has it already.
        #[error("meridian: the reference \"${{{reference}\" at {at:?} {why}")]
        Reference {
            /// The place in the document.
            at: String,
            /// The text after `${`, with its brace unless it is missing or cut off after 80 characters.
            reference: String,
            why: &'static str,
        } => Invalid State "SECRET_REFERENCE",
            "write ${{secret:app/name}}; $${{secret: is the literal text ${{secret:";
        #[error("meridian: {name:?}: {why}")]
        Version { name: String, why: VersionRejection } => Precondition "SECRET_VERSION",
            (match why {
                VersionRejection::Deleted(_) => {
                    format!("bring it back with `meridian secret restore {}`", arguments(name))
                }
                _ => "see `meridian secret versions`".into(),
            });
        /// The caller expected another current version.
        #[error("meridian: the current version of {name:?} is {found}, not {expected}")]
        Conflict {
            name: String,
            /// Zero: the secret did not exist.
            expected: u32,
            found: u32,
        } => Conflict "SECRET_MOVED",
            "see `meridian secret versions`";
        /// A document that was read with its secrets is written back.
        #[error("meridian: {place} would get the value of a secret as text, which all readers of the document see")]
        Revealed { place: String } => Precondition "SECRET_REVEALED",
            "keep its reference, which `meridian config layer` shows; `meridian config edit` edits that text";
        /// The value is what a reader without `reveal` gets, so it was probably read and written back.
        #[error("meridian: the new value of {name:?} is a mask, and would replace the secret")]
        Masked { name: String } => Precondition "SECRET_MASKED",
            "nothing was written; leave the secret out to keep its value, or read it with the permission `reveal`";
        #[error("meridian: the secret has {size} bytes, the limit is {VALUE_BYTES_MAX}")]
        TooLarge { size: usize } => Invalid "SECRET_TOO_LARGE",
            "store large files elsewhere, and only the key that encrypts them as a secret";
        #[error("meridian: {label:?} is not a label; use CURRENT, PENDING or PREVIOUS")]
        UnknownLabel {
            /// Cut to 80 characters.
            label: String,
        } => Invalid "SECRET_INVALID";
        /// None of the tenant's locks has this key.
        #[error("meridian: this is not a key with which the tenant locked its secrets")]
        WrongKey => Precondition "SECRET_WRONG_KEY";
        #[error("meridian: {mode:?} is not a mode; use off, warn, reject or seal")]
        UnknownMode {
            /// Cut to 80 characters.
            mode: String,
        } => Invalid "SECRET_INVALID";
        #[error("meridian: the mode of tokens is random, deterministic, format or encrypted")]
        UnknownTokenMode => Invalid "SECRET_INVALID";
        #[error("meridian: {mask:?} is not a mask; use full, last4, first1, card-number or email")]
        UnknownMask {
            /// Cut to 80 characters.
            mask: String,
        } => Invalid "SECRET_INVALID";
        #[error("meridian: this is not a token; tokens begin with tok_")]
        InvalidToken => Invalid "SECRET_INVALID";
        /// The token was never created, or belongs to another kind of values.
        #[error("meridian: there is no such token of this kind")]
        UnknownToken => NotFound "TOKEN_NOT_FOUND";
        /// A text that cannot be encrypted in its format.
        #[error("meridian: {why}")]
        Format { why: Box<str> } => Invalid "SECRET_INVALID";
        #[error("meridian: a request has at most {limit} values")]
        TooManyValues { limit: usize } => Invalid "SECRET_INVALID";
        /// The length of a random value.
        #[error("meridian: a random value has 16 to 1024 characters")]
        InvalidLength => Invalid "SECRET_INVALID";
        /// A key of the tenant that does not have 32 bytes.
        #[error("meridian: a key of the tenant has 32 random bytes")]
        InvalidKey => Invalid "SECRET_INVALID";
        /// The request to destroy all keys does not name the tenant.
        #[error("meridian: confirm the destruction with the name of the tenant")]
        NotConfirmed => Invalid "SECRET_INVALID";
        /// A document would not have a value any more.
        #[error("meridian: the secret {name:?} is in use by {by}")]
        InUse {
            name: String,
            /// The documents, as a list.
            by: String,
        } => Precondition "SECRET_IN_USE",
            "remove the reference ${{secret:..}} from these documents first";
        /// A swap of tenants cannot copy a secret that the moved documents need.
        #[error("meridian: tenant {tenant} would get documents that refer to secrets which it lacks: {names}")]
        LackingForExchange { tenant: String, names: String } => Precondition "TENANT_SWAP_LACKS_SECRETS",
            "nothing was swapped; first run `meridian --tenant {tenant} secret put` for each, or `secret restore` for a deleted one";
        /// The next rotation would create the secret again.
        #[error("meridian: the secret {name:?} has a rotation")]
        Rotated { name: String } => Precondition "SECRET_ROTATED",
            "remove its rotation first: `meridian rotation remove {name}`";
        /// The rotation of the secret may have revoked the version that a revert would bring back.
        #[error("meridian: the rotation of {name:?} may have revoked version {number} since this change")]
        RotatedSince { name: String, number: u32 } => Precondition "SECRET_ROTATED",
            (format!("use `meridian secret rollback {} {number}`, which tries that version first", arguments(name)));
        /// Restoring keys would make newer secrets unreadable.
        #[error("meridian: the tenant has new keys, with which secrets were stored since then")]
        NewKeys => Precondition "SECRET_KEYS_REPLACED",
            "read these secrets first, then add --replace, and store them again: they become unreadable";
        /// Nobody can erase a person whose values may come back.
        #[error("meridian: the keys of the tenant were destroyed, and can still be restored")]
        RestorableKeys => Precondition "SECRET_KEYS_RESTORABLE",
            "first run `meridian secret key restore`, or `meridian secret key destroy TENANT --permanently`";
        #[error("meridian: the tenant has no keys: they are created with its first secret")]
        NoKeys => NotFound "SECRET_NOT_FOUND";
        #[error("meridian: the tenant has no destroyed keys that can be restored")]
        NoDestroyedKeys => NotFound "SECRET_NOT_FOUND",
            "see `meridian secret key show`; destroyed keys are kept for seven days";
        #[error("meridian: the tenant has no key {number} for tokens")]
        NoTokenKey { number: u32 } => NotFound "TOKEN_KEY_NOT_FOUND",
            "see `meridian secret key show`";
        #[error("meridian: key {number} is the one for new tokens")]
        TokenKeyInUse { number: u32 } => Precondition "TOKEN_KEY_IN_USE",
            "replace it first, with `meridian secret key rotate --tokens`";
        /// The key of the data subject was destroyed.
        #[error("meridian: the personal value {name:?} was erased")]
        Erased { name: String } => NotFound "SECRET_ERASED";
        /// All values of a secret belong to one data subject.
        #[error("meridian: the secret {name:?} belongs to another data subject")]
        OtherSubject { name: String } => Precondition "SECRET_OTHER_SUBJECT",
            "delete it first, or use another name";
        /// An erasure is one transaction.
        #[error("meridian: a data subject can have at most {limit} secrets")]
        TooManyOfSubject { limit: usize } => LimitReached "SECRET_TOO_MANY_OF_SUBJECT",
            "store several values as one JSON document, or use several subjects";
        /// The keys of the tenant changed after the value was sealed. The member that received the request seals it again.
        #[error("meridian: the keys of the tenant were changed at the same time")]
        OtherKeys => Conflict "SECRET_KEYS_MOVED",
            "try again";
        /// A change has waited for its approval for too long.
        #[error(
            "meridian: the keys that encrypt the new value of {name:?} were destroyed after the change was proposed"
        )]
        KeysDestroyed { name: String } => Precondition "SECRET_KEYS_DESTROYED",
            "withdraw the change, and propose it again with the value";
        /// The stored value is missing or damaged, or its key was destroyed.
        #[error("meridian: the secret {name:?} cannot be encrypted or decrypted: {why}")]
        Unreadable { name: String, why: Box<str> } => Unreadable "SECRET_UNREADABLE";
        /// A rollback, a revert or a restore would make an unreadable version CURRENT.
        #[error("meridian: version {number} of {name:?} cannot be decrypted, so programs could not start with it")]
        UnreadableVersion { name: String, number: u32 } => Precondition "SECRET_VERSION",
            (format!(
                "nothing was changed; store the value again with `meridian secret put {}`. If its keys were destroyed, see \
                 `meridian secret key restore --help`",
                arguments(name)
            ));
        /// A read at a compacted revision needs a secret that has changed since then.
        #[error("meridian: the secret {name:?} has changed since this revision, which is compacted, so its value at that time is unknown")]
        Forgotten { name: String } => Precondition "SECRET_VERSION",
            "read a label instead (`meridian label set NAME REVISION`): programs on a label get the current secrets";
        /// The keys of the tenant need a key that only the tenant has.
        #[error("meridian: the secrets of this tenant are locked with a key of the tenant")]
        TenantLocked => Precondition "SECRET_TENANT_LOCKED",
            "provide the key with `meridian secret key unlock`";
    }

    fn details(&self) -> Vec<(Detail, String)> {
        match self {
            Self::NotFound { name } => vec![(Detail::Name, name.clone())],
            _ => vec![],
        }
    }
}

/// The name of a secret as arguments of the command line.
fn arguments(name: &str) -> String {
    match name.split_once('@') {
        Some((name, environment)) => format!("{name} --env {environment}"),
        None => name.into(),
    }
}

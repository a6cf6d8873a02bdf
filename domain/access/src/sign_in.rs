//! Sign-ins of browsers that users have ended, and the logins of the command line that sign-ins have confirmed.
//!
//! A sign-in needs no record, because its cookie is signed. Signing out stores that it has ended, so that copies of its
//! cookie and of its sessions become invalid on all members. The record is removed after the time at which the sign-in
//! would have ended by itself.

use meridian_core::encoding;

/// Identifies a sign-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SignInId {
    /// When the sign-in ends by itself, in milliseconds since 1970-01-01T00:00:00Z.
    pub until_ms: u64,
    /// Distinguishes sign-ins that end at the same time.
    pub random: u64,
}

/// The record of a sign-in that has ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndedSignIn {
    /// The name of its holder in audit records, such as `user:ann`.
    pub holder: Box<str>,
}

/// A login of the command line that a person has confirmed in the console. It is a sign-in of its own, which ends with the confirming
/// one. The record contains no credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfirmedLogin {
    pub id: SignInId,
    /// The sign-in of the browser.
    pub confirmed_by: SignInId,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub confirmed_ms: u64,
    /// The name of its holder in audit records.
    pub holder: Box<str>,
    /// The kind and the holder of its session, as members encode them.
    pub session_holder: (Box<str>, Box<str>),
    /// The generation of the credential with which the holder has signed in.
    pub generation: u64,
}

encoding! {
    struct SignInId { until_ms, random }
    struct ConfirmedLogin { id, confirmed_by, confirmed_ms, holder, session_holder, generation }
}

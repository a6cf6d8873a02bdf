//! Why there is no connection to a member.
//!
//! Errors of the TLS and HTTP/2 libraries pass through the transport only as texts. This module recognises them, so that programs
//! need not read messages.

/// Why a call did not reach a member, or lost it; see [`crate::Error::connection_problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionProblem {
    /// Neither the options nor the system have a certificate authority.
    NoAuthority,
    /// The certificates or the key of the options cannot be used.
    UnusableCertificates,
    /// The URL begins with `https://`, but the member does not use TLS.
    MemberWithoutTls,
    /// The URL begins with `http://`, but the member seems to use TLS.
    MemberWithTls,
    /// The certificate of the member is for other host names.
    WrongName,
    /// The certificate of the member has expired, or is not valid yet.
    Expired,
    /// The certificate of the member does not allow the authentication of a server.
    WrongUsage,
    /// The certificate of the member is rejected for another reason, usually because of its authority.
    Untrusted,
    /// No connection could be opened for another reason.
    Unreachable,
    /// The connection was open, and ended without an answer.
    Closed,
}

impl ConnectionProblem {
    /// Classifies the innermost error of the transport. `was_open`: a connection existed.
    pub(crate) fn of(cause: &str, was_open: bool) -> Self {
        let says = |text: &str| cause.contains(text);
        if says("InvalidContentType") {
            Self::MemberWithoutTls
        } else if says("frame with invalid size") {
            Self::MemberWithTls
        } else if was_open {
            Self::Closed
        } else if says("not valid for name") {
            Self::WrongName
        } else if says("certificate expired") || says("not valid yet") {
            Self::Expired
        } else if says("extended key usage") {
            Self::WrongUsage
        } else if says("certificate") || says("UnknownIssuer") {
            Self::Untrusted
        } else {
            Self::Unreachable
        }
    }

    /// Whether the member runs, and the client has rejected its certificate.
    pub fn is_rejected_certificate(self) -> bool {
        matches!(self, Self::WrongName | Self::Expired | Self::WrongUsage | Self::Untrusted)
    }
}

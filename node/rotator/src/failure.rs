//! Why a call failed.

use meridian_domain::rotation::Cause;

/// Reasons are stored, and can contain names from a database.
const REASON_CHARS_MAX: usize = 1_000;

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Failure {
    /// What tenants see.
    pub cause: Cause,
    /// For the log of the member. Contains names and addresses of the operator, but no credentials.
    pub detail: String,
    /// For tenants, if it says more than the cause. Contains no addresses, paths or credentials.
    pub reason: Option<Box<str>>,
}

/// The reasons of the client for outgoing requests.
impl From<meridian_notifier::Failure> for Failure {
    fn from(failure: meridian_notifier::Failure) -> Self {
        use meridian_notifier::Failure::{Secret, Setting, Timeout, Unreachable};

        let detail = failure.to_string();
        match failure {
            Setting(_) => Self::new(Cause::NoTarget, detail).because(
                "a setting or file of the target is not valid; the log of the leader names it",
            ),
            Secret { .. } => Self::new(Cause::NotPermitted, detail).because(
                "the leader cannot use its password or key file for the target; its log says why",
            ),
            Unreachable { .. } | Timeout(_) => Self::of_connection(detail),
        }
    }
}

impl Failure {
    /// It is unknown whether the call had an effect.
    pub(crate) fn unreachable(detail: impl Into<String>) -> Self {
        Self::new(Cause::Unreachable, detail)
    }

    pub fn new(cause: Cause, detail: impl Into<String>) -> Self {
        Self { cause, detail: detail.into(), reason: None }
    }

    /// A failure whose whole text is for tenants.
    pub fn explained(cause: Cause, reason: impl AsRef<str>) -> Self {
        Self::new(cause, reason.as_ref()).because(reason)
    }

    /// What happened and what to do, for tenants.
    pub fn explanation(&self) -> &str {
        self.reason.as_deref().unwrap_or(self.cause.explanation())
    }

    pub(crate) fn because(self, reason: impl AsRef<str>) -> Self {
        let printable = reason.as_ref().chars().filter(|c| !c.is_control());
        Self { reason: Some(printable.take(REASON_CHARS_MAX).collect()), ..self }
    }

    /// A failed connection. The clients for HTTP and PostgreSQL have only the text of its cause in common.
    pub(crate) fn of_connection(detail: String) -> Self {
        let has = |texts: &[&str]| texts.iter().any(|text| detail.contains(text));
        let (cause, reason) = if has(&["UnknownIssuer", "BadSignature", "CaUsedAsEndEntity"]) {
            (
                Cause::Tls,
                "the certificate of the target is from an unknown authority; an operator must add that to the target's `ca-file`",
            )
        } else if has(&["not valid for name", "NotValidForName"]) {
            (
                Cause::Tls,
                "the certificate of the target does not name its address; an operator must correct the address or, for PostgreSQL, set `sslmode = \"verify-ca\"`",
            )
        } else if has(&["certificate expired", "certificate not valid yet"]) {
            (Cause::Tls, "the certificate of the target has expired, or is not valid yet; renew it")
        } else if has(&["UnsupportedCertVersion"]) {
            (
                Cause::Tls,
                "the certificate of the target has X.509 version 1; issue it with a subjectAltName",
            )
        } else if has(&["does not support TLS"]) {
            (Cause::Tls, "the target offers no TLS; turn it on there, or set `tls = false`")
        } else if has(&["invalid peer certificate", "fatal alert", "peer is incompatible"]) {
            (Cause::Tls, "the TLS handshake with the target fails; the log of the leader says why")
        } else if has(&["failed to lookup address"]) {
            (
                Cause::Unreachable,
                "the leader cannot resolve the host name of the target; it tries again",
            )
        } else {
            return Self::unreachable(detail);
        };
        Self::new(cause, detail).because(reason)
    }
}

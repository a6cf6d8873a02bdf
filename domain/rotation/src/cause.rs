//! Why the steps of rotations fail.

use meridian_core::level;

/// The kinds of failures. Their numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No answer: it is unknown whether the target did what it was asked for.
    Unreachable,
    /// The target refused the change.
    Refused,
    /// The target confirmed the change, but does not accept the credential.
    Forgotten,
    /// The leader has no setting for the target.
    NoTarget,
    /// The credential with which the leader changes the target is not valid or has too few rights.
    NotPermitted,
    /// The stored value is not a credential for the target.
    Unreadable,
    /// The target does not accept CURRENT, and it is not a version that the target has accepted before.
    CurrentInvalid,
    /// The leader cannot open or seal the values of the tenant.
    Locked,
    /// The change of the secret was rejected.
    Rejected,
    /// The target answers, but TLS cannot be established.
    Tls,
    /// The target accepts the new credential, but programs could not use it like the current one.
    LessAccess,
    /// The step would end a login that the current value of a secret has.
    InUse,
    /// A role can log in with a password that Meridian has neither set nor stored.
    Unconfirmed,
    /// The revocation waits for instances that have the previous value.
    OldInstances,
}

impl Cause {
    /// Whether another value may succeed.
    pub fn is_refusal(self) -> bool {
        matches!(self, Self::Refused | Self::Forgotten)
    }

    /// The nearest cause that all members of a cluster at this level can read.
    pub(crate) fn at_level(self, present: u32) -> Self {
        let needed = match self {
            Self::Tls | Self::LessAccess => level::ROTATION_DETAILS,
            Self::InUse | Self::Unconfirmed | Self::OldInstances => level::ROTATION_ROLES,
            _ => level::FIRST,
        };
        if present < needed { Self::NotPermitted } else { self }
    }

    /// The name in the API and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Refused => "refused",
            Self::Forgotten => "forgotten",
            Self::NoTarget => "no-target",
            Self::NotPermitted => "not-permitted",
            Self::Unreadable => "unreadable-value",
            Self::CurrentInvalid => "current-invalid",
            Self::Locked => "locked",
            Self::Rejected => "rejected",
            Self::Tls => "tls",
            Self::LessAccess => "less-access",
            Self::InUse => "in-use",
            Self::Unconfirmed => "unconfirmed",
            Self::OldInstances => "old-instances",
        }
    }

    /// What happened and what to do, for operators.
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Unreachable => "the target does not answer; the leader tries again",
            Self::Refused => {
                "the target refuses the change; check its password rules. After a grace period, remove the previous credential there, and run `meridian rotation resolve SECRET keep-current`"
            }
            Self::Forgotten => {
                "the target confirmed the new credential, but does not accept it; check whether it replicates its users"
            }
            Self::NoTarget => {
                "the leader has no setting for the target; all members need the same `[[rotation.targets]]`"
            }
            Self::NotPermitted => {
                "the account with which Meridian changes the target is not valid there or has too few rights, or a role of the target cannot log in; the log of the leader names it"
            }
            Self::Unreadable => {
                "the current value is not a credential for the target; store one with `meridian secret put`"
            }
            Self::CurrentInvalid => {
                "the target does not accept the current value; store a valid one with `meridian secret put`"
            }
            Self::Tls => {
                "TLS with the target fails; check its certificate and the `ca-file` in the members' settings"
            }
            Self::LessAccess => {
                "the new credential has less access than the current one; the log of the leader has the difference"
            }
            Self::InUse => "another secret or environment has the login; replace its value",
            Self::Unconfirmed => {
                "a role may be in use outside Meridian; if it is not, repeat \
                 `meridian rotation set` with --take-over"
            }
            Self::OldInstances => "the revocation waits for instances with the previous value",
            Self::Locked => "the leader cannot open the secrets of the tenant; unlock its keyring",
            Self::Rejected => {
                "the secret cannot get a new version; the log of the leader has the reason"
            }
        }
    }
}

//! The security policy of a tenant, and whether authentication is enabled.

use meridian_core::key::{KeyRange, Space};
use meridian_core::limits;

use crate::grant::{AuthMethods, Network};
use crate::scope::{Interval, Region, Scope};

/// The security rules of a tenant that are not grants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The accepted authentication methods; empty accepts all.
    pub proofs: AuthMethods,
    /// The networks from which requests are accepted; empty is any address.
    pub networks: Vec<Network>,
    /// The minimum length of a password in characters. The receiving member checks it, because only it sees passwords.
    pub password_chars_min: u32,
    /// The number of consecutive failed logins after which a user is locked.
    pub lock_after: u32,
    /// How long a user stays locked, in seconds.
    pub lock_seconds: u64,
    /// The maximum lifetime of a token, in seconds; at most [`limits::TOKEN_TTL_SECONDS_MAX`].
    pub token_ttl_seconds_max: u64,
    /// Whether a token must be bound to networks or to a certificate.
    pub token_binding: bool,
    /// Which reads are recorded in the audit trail; see [`Policy::read_audit`].
    pub audited: Vec<ReadAuditRule>,
    /// The regions in which the tenant's data may be stored; empty is any.
    pub regions: Vec<Box<str>>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            proofs: AuthMethods::default(),
            networks: vec![],
            password_chars_min: 12,
            lock_after: 10,
            lock_seconds: 30 * 60,
            token_ttl_seconds_max: limits::TOKEN_TTL_SECONDS_MAX,
            token_binding: false,
            audited: vec![],
            regions: vec![],
        }
    }
}

/// How reads of some keys are recorded in the audit trail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadAuditRule {
    pub scope: Scope,
    pub detail: ReadAuditLevel,
}

/// How a read is recorded in the audit trail. The number is part of the stored format; a higher number records more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadAuditLevel {
    /// Not recorded.
    #[default]
    Off = 0,
    /// Recorded as aggregated counts.
    Summary = 1,
    /// Each read is recorded.
    Full = 2,
}

impl ReadAuditLevel {
    /// All levels of detail, by number.
    pub const ALL: [Self; 3] = [Self::Off, Self::Summary, Self::Full];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Summary => "summary",
            Self::Full => "full",
        }
    }
}

impl Policy {
    /// Returns how a read or watch of `range` is recorded in the audit trail.
    ///
    /// The entries are checked in order, up to the first one that contains the whole range. Of the entries that overlap
    /// with the range, the one with the most detail counts. So an exception must stand before the entry it is an
    /// exception to, and a caller cannot avoid the audit trail by reading a range that is larger than an exception.
    pub fn read_audit(&self, space: Space, range: &KeyRange) -> ReadAuditLevel {
        let requested = Interval::of(range);
        let mut most = ReadAuditLevel::Off;
        for entry in &self.audited {
            let regions = entry.scope.regions();
            let overlaps = regions.iter().filter_map(|region| match region {
                Region::Tenant => Some(requested.clone()),
                Region::In(other, interval) if *other == space => interval.intersect(&requested),
                Region::In(..) => None,
            });
            let overlaps: Vec<Interval> = overlaps.collect();
            if !overlaps.is_empty() {
                most = most.max(entry.detail);
            }
            if overlaps.contains(&requested) {
                break;
            }
        }
        most
    }
}

/// Whether grants on an environment also cover its children; see [`crate::environments`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChildEnvironments {
    pub are_included: bool,
}

/// Whether administrators need a second person to obtain a credential with more permissions than their own.
///
/// It is not a field of [`Policy`], so that programs that replace the whole policy do not end it unknowingly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SecondPerson {
    pub is_required: bool,
}

/// Whether authentication is enabled. This one document controls it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuthState {
    pub enabled: bool,
    /// Incremented to end sessions for a reason other than a change of the rules, for example a revoked token.
    pub revocations: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &str, detail: ReadAuditLevel) -> ReadAuditRule {
        let scope = Scope::Path { space: Space::RAW, path: path.to_owned().into() };
        ReadAuditRule { scope, detail }
    }

    fn read_audit(policy: &Policy, range: &KeyRange) -> ReadAuditLevel {
        policy.read_audit(Space::RAW, range)
    }

    #[test]
    fn an_exception_from_the_read_audit_applies_only_within_its_scope() {
        let policy = Policy {
            audited: vec![
                entry("pay/health", ReadAuditLevel::Off),
                entry("pay", ReadAuditLevel::Full),
                ReadAuditRule { scope: Scope::Tenant, detail: ReadAuditLevel::Summary },
            ],
            ..Policy::default()
        };
        let key = |key: &str| KeyRange::single(key.to_owned().into());
        assert_eq!(read_audit(&policy, &key("pay/health")), ReadAuditLevel::Off);
        assert_eq!(read_audit(&policy, &key("pay/card")), ReadAuditLevel::Full);
        assert_eq!(read_audit(&policy, &key("shop")), ReadAuditLevel::Summary);
        assert_eq!(read_audit(&policy, &KeyRange::all()), ReadAuditLevel::Full);
        assert_eq!(read_audit(&policy, &KeyRange::prefix("pay/".into())), ReadAuditLevel::Full);
        let other_space = policy.read_audit(Space(9), &key("pay/card"));
        assert_eq!(other_space, ReadAuditLevel::Summary);
    }

    #[test]
    fn reads_are_not_audited_by_default() {
        assert_eq!(read_audit(&Policy::default(), &KeyRange::all()), ReadAuditLevel::Off);
    }
}

//! The rotation policy of a secret: the target that gets new credentials, the schedule, and the grace period of the old
//! credential.

use meridian_core::name::is_target_name;
use meridian_core::time::{DAY_MS, MINUTE_MS};

use crate::rejection::RotationRejection;

/// The shortest interval of a schedule, in seconds.
pub const INTERVAL_SECONDS_MIN: u32 = 5;
/// The longest interval and the longest grace period, in seconds: ten years.
pub const INTERVAL_SECONDS_MAX: u32 = 10 * 366 * 24 * 60 * 60;
/// The maximum length of a random value.
pub const RANDOM_LENGTH_MAX: u32 = 4_096;
/// The maximum number of names in a certificate.
pub const CERTIFICATE_NAMES_MAX: usize = 100;
/// The maximum length of a DNS name, in bytes.
const DNS_NAME_BYTES_MAX: usize = 253;
/// The longest validity of a certificate, in days.
pub const CERTIFICATE_DAYS_MAX: u32 = 825;

/// The grace period of a policy that has none: enough for applications to receive the new value.
pub fn default_grace_seconds(interval_seconds: Option<u32>) -> u32 {
    const HOUR: u32 = 60 * 60;
    interval_seconds.map_or(HOUR, |interval| HOUR.min(interval / 2))
}

/// The characters of a random value. Their numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Alphabet {
    /// Letters and digits.
    #[default]
    Alphanumeric,
    /// Digits and the letters a to f.
    Hexadecimal,
    /// Letters, digits, and punctuation that needs no quotes in a shell or a URL: `-._~`.
    Printable,
}

impl Alphabet {
    pub const fn characters(self) -> &'static [u8] {
        match self {
            Self::Alphanumeric => b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789",
            Self::Hexadecimal => b"0123456789abcdef",
            Self::Printable => {
                b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"
            }
        }
    }

    /// The shortest value with 128 random bits.
    pub const fn length_min(self) -> u32 {
        match self {
            Self::Alphanumeric | Self::Printable => 22,
            Self::Hexadecimal => 32,
        }
    }
}

/// Creates credentials and makes a target accept them. Targets are settings of the members, so a tenant can only name
/// those that an operator of the cluster has configured for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rotator {
    /// A random value. Only the readers of the secret need to know it.
    Random { length: u32, alphabet: Alphabet },
    /// The password of a role in PostgreSQL, or of two roles that alternate.
    PostgreSql { target: Box<str> },
    /// A certificate with its key, issued by a certificate authority of the operator.
    Certificate { target: Box<str>, names: Vec<Box<str>>, valid_days: u32 },
    /// A random value that an HTTP service of the operator accepts.
    Webhook { target: Box<str> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub rotator: Rotator,
    /// The time between two rotations; none: only on request.
    pub interval_seconds: Option<u32>,
    /// The minute of the day (UTC) at which scheduled rotations start, for intervals of a day or more.
    pub at_minute: Option<u32>,
    /// How long the old credential stays valid, if the target supports two at a time.
    pub grace_seconds: u32,
}

impl Rotator {
    /// The name of the target; none if there is nothing to change outside the cluster.
    pub fn target(&self) -> Option<&str> {
        match self {
            Self::Random { .. } => None,
            Self::PostgreSql { target }
            | Self::Certificate { target, .. }
            | Self::Webhook { target } => Some(target),
        }
    }

    /// Whether only one secret can use the target: two would replace each other's credentials.
    pub fn has_exclusive_target(&self) -> bool {
        matches!(self, Self::PostgreSql { .. } | Self::Webhook { .. })
    }

    fn check(&self) -> Result<(), RotationRejection> {
        if let Some(target) = self.target()
            && !is_target_name(target)
        {
            return invalid("the name of a target has 1 to 63 characters of a-z 0-9 - _ .");
        }
        match self {
            Self::Random { length, alphabet } => {
                if !(alphabet.length_min()..=RANDOM_LENGTH_MAX).contains(length) {
                    return invalid(
                        "a random value must have 22 to 4096 characters, or at least 32 hexadecimal digits",
                    );
                }
                Ok(())
            }
            Self::Certificate { names, valid_days, .. } => {
                if names.is_empty() || names.len() > CERTIFICATE_NAMES_MAX {
                    return invalid("a certificate needs 1 to 100 names");
                }
                if !names.iter().all(|name| is_dns_name(name)) {
                    return invalid(
                        "a name of the certificate is not a DNS name, such as `api.example.com` or `*.example.com`",
                    );
                }
                if !(1..=CERTIFICATE_DAYS_MAX).contains(valid_days) {
                    return invalid("a certificate must be valid for 1 to 825 days");
                }
                Ok(())
            }
            Self::PostgreSql { .. } | Self::Webhook { .. } => Ok(()),
        }
    }
}

impl Policy {
    /// Checks everything that does not depend on the settings of the members.
    pub fn check(&self) -> Result<(), RotationRejection> {
        self.rotator.check()?;
        if self.grace_seconds > INTERVAL_SECONDS_MAX {
            return invalid("the grace period is too long; at most ten years are possible");
        }
        let Some(interval) = self.interval_seconds else {
            return if self.at_minute.is_some() {
                invalid("a time of the day needs an interval")
            } else {
                Ok(())
            };
        };
        if !(INTERVAL_SECONDS_MIN..=INTERVAL_SECONDS_MAX).contains(&interval) {
            return invalid("the interval must be between 5 seconds and ten years");
        }
        if self.grace_seconds >= interval {
            return invalid("the grace period must be shorter than the interval");
        }
        if let Rotator::Certificate { valid_days, .. } = &self.rotator
            && u64::from(interval) * 1_000 >= u64::from(*valid_days) * DAY_MS
        {
            return invalid("the interval must be shorter than the validity of the certificate");
        }
        if let Some(minute) = self.at_minute {
            if u64::from(minute) * MINUTE_MS >= DAY_MS {
                return invalid("the time of the day must be before 24:00");
            }
            if u64::from(interval) * 1_000 < DAY_MS {
                return invalid("a time of the day needs an interval of at least a day");
            }
        }
        Ok(())
    }

    /// When the next scheduled rotation starts, if the last one was at `last_ms`; none without a schedule.
    pub fn due_ms(&self, last_ms: u64) -> Option<u64> {
        let interval_ms = u64::from(self.interval_seconds?) * 1_000;
        let due = last_ms.saturating_add(interval_ms);
        // The day counts, not the 24 hours: otherwise each rotation would be a little later than the one before.
        let at = |minute: u32| due - due % DAY_MS + u64::from(minute) * MINUTE_MS;
        Some(self.at_minute.map_or(due, at))
    }
}

fn invalid(what: &str) -> Result<(), RotationRejection> {
    Err(RotationRejection::Invalid { what: what.into() })
}

/// Whether a text is a DNS name, possibly with a wildcard as its first label.
fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_valid = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
        (1..=63).contains(&label.len())
            && label.bytes().all(is_valid)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let rest = name.strip_prefix("*.").unwrap_or(name);
    name.len() <= DNS_NAME_BYTES_MAX && rest.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(interval: Option<u32>, at_minute: Option<u32>, grace: u32) -> Policy {
        Policy {
            rotator: Rotator::PostgreSql { target: "orders".into() },
            interval_seconds: interval,
            at_minute,
            grace_seconds: grace,
        }
    }

    #[test]
    fn a_daily_rotation_stays_at_its_time_of_the_day() {
        let daily = policy(Some(24 * 60 * 60), Some(120), 60);
        let two_o_clock = 10 * DAY_MS + 120 * MINUTE_MS;
        // The last one took three seconds.
        let due = daily.due_ms(two_o_clock + 3_000);
        assert_eq!(due, Some(two_o_clock + DAY_MS));
        // A manual rotation in the evening does not delay the next one.
        let due = daily.due_ms(10 * DAY_MS + 23 * 60 * MINUTE_MS);
        assert_eq!(due, Some(two_o_clock + DAY_MS));
        assert_eq!(policy(Some(10), None, 5).due_ms(1_000), Some(11_000));
        assert_eq!(policy(None, None, 5).due_ms(1_000), None);
    }

    #[test]
    fn a_policy_that_cannot_work_is_rejected() {
        assert!(policy(Some(10), None, 9).check().is_ok());
        assert!(policy(None, None, 1_000_000).check().is_ok());
        for (interval, minute, grace) in [
            (Some(4), None, 0),
            (Some(u32::MAX), None, 0),
            (Some(10), None, 10),
            (Some(3_600), Some(5), 0),
            (Some(86_400), Some(1_440), 0),
            (None, Some(5), 0),
            (None, None, u32::MAX),
        ] {
            let checked = policy(interval, minute, grace).check();
            assert!(checked.is_err(), "{interval:?} {minute:?} {grace}");
        }
    }

    #[test]
    fn the_shortest_random_value_has_128_random_bits() {
        for alphabet in [Alphabet::Alphanumeric, Alphabet::Hexadecimal, Alphabet::Printable] {
            let bits = (alphabet.characters().len() as f64).log2();
            assert!(bits * f64::from(alphabet.length_min()) >= 128.0);
            assert!(bits * f64::from(alphabet.length_min() - 1) < 128.0);
        }
    }

    #[test]
    fn names_of_targets_and_certificates_are_plain() {
        for name in ["orders", "db-1.eu_west"] {
            assert!(is_target_name(name), "{name}");
        }
        for name in ["", "A", "a/b", "a b", "ä", "http://x"] {
            assert!(!is_target_name(name), "{name}");
        }
        for name in ["localhost", "api.example.com", "*.example.com"] {
            assert!(is_dns_name(name), "{name}");
        }
        for name in ["", "a..b", "-a.b", "a.*.b", "*", "a b", "a\nb", "*.*.a"] {
            assert!(!is_dns_name(name), "{name}");
        }
    }
}

//! Ids and names of tenants. A value of type [`TenantName`] is always valid.

use crate::limits;
use crate::text::excerpt;

/// The number under which a tenant is stored. It is never reused. Zero is the system keyspace of the cluster, which no
/// tenant's request can address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(pub u32);

impl TenantId {
    /// The system keyspace of the cluster.
    pub const SYSTEM: Self = Self(0);
    /// The tenant `default`, which exists from the first start.
    pub const DEFAULT: Self = Self(1);
}

impl std::fmt::Display for TenantId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A tenant's name: 1 to 63 characters of `a-z 0-9 - _ .`, beginning with a letter or digit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantName(Box<str>);

/// A text that is not a tenant name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "meridian: {name:?} is not a tenant name (1 to 63 of a-z 0-9 - _ . beginning with a letter or digit)"
)]
pub struct InvalidTenantName {
    /// Cut to 80 characters.
    pub name: String,
}

impl TenantName {
    /// The name of [`TenantId::DEFAULT`].
    pub const DEFAULT: &'static str = "default";

    pub fn new(name: &str) -> Result<Self, InvalidTenantName> {
        let bytes = name.as_bytes();
        let has_valid_start =
            bytes.first().is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        let has_valid_characters = bytes.iter().all(|b| {
            b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'_' | b'.')
        });
        if !has_valid_start || !has_valid_characters || bytes.len() > limits::TENANT_NAME_BYTES_MAX
        {
            return Err(InvalidTenantName { name: excerpt(name).into() });
        }
        Ok(Self(name.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Finds a tenant by name in a map without a copy of the name.
impl std::borrow::Borrow<str> for TenantName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Display for TenantName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether a text can be the name of an application, an environment or another object of a tenant.
pub fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && is_part_of_secret(text)
}

/// Whether a text can be a part of the name of a secret. Never `.` or `..`, which have a meaning in paths.
pub fn is_part_of_secret(text: &str) -> bool {
    let bytes = text.as_bytes();
    !text.starts_with('-')
        && bytes.iter().any(|b| *b != b'.')
        && bytes.len() <= crate::limits::CONFIG_NAME_BYTES_MAX
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// Whether a text can be the name of a rotation target in the settings.
pub fn is_target_name(name: &str) -> bool {
    let is_valid = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_.".contains(&b);
    (1..=crate::limits::TARGET_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_valid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_names_are_dns_like_and_lower_case() {
        for good in ["a", "default", "0x", "team-a.prod_1"] {
            assert!(TenantName::new(good).is_ok(), "{good}");
        }
        let long = "x".repeat(64);
        for bad in ["", "-a", ".a", "A", "a b", "a/b", "ä", long.as_str()] {
            assert!(TenantName::new(bad).is_err(), "{bad}");
        }
    }
}

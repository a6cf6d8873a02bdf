//! Labels, and the ids that follow from them.

use std::collections::BTreeMap;

use meridian_core::codec::Writer;
use meridian_core::hex::hex;
use sha2::{Digest as _, Sha256};

/// Labels or annotations, by name.
pub type LabelSet = BTreeMap<Box<str>, Box<str>>;

/// The name of the alert.
pub const ALERT_NAME: &str = "alertname";
pub const SEVERITY: &str = "severity";
pub const APPLICATION: &str = "application";
pub const ENVIRONMENT: &str = "environment";
/// The severity of alerts that need immediate attention.
pub const CRITICAL: &str = "critical";

/// Identifies an alert, a group or a notification. It is a hash of its content, so that the beginning and the end of an
/// alert have the same id on every member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub [u8; 16]);

impl Id {
    /// The id of a sequence of texts.
    pub fn of<'t>(parts: impl IntoIterator<Item = &'t str>) -> Self {
        let mut bytes = Writer::unversioned();
        for part in parts {
            bytes.text(part);
        }
        let digest = Sha256::digest(bytes.finish());
        Self(digest.first_chunk().copied().unwrap_or_default())
    }

    /// The id of labels in an application.
    pub fn of_labels(application: &str, labels: &LabelSet) -> Self {
        let pairs = labels.iter();
        let pairs = pairs.flat_map(|(name, value)| [&**name, &**value]);
        Self::of(std::iter::once(application).chain(pairs))
    }

    /// Parses 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        let is_valid = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_valid);
        number.map(|number| Self(number.to_be_bytes()))
    }
}

impl std::fmt::Display for Id {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&hex(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> LabelSet {
        let pairs = pairs.iter();
        pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
    }

    #[test]
    fn an_id_depends_on_every_label_and_on_nothing_else() {
        let id = |pairs: &[(&str, &str)]| Id::of_labels("shop", &labels(pairs));
        assert_eq!(id(&[("a", "1"), ("b", "2")]), id(&[("b", "2"), ("a", "1")]));
        assert_ne!(id(&[("a", "1b"), ("c", "")]), id(&[("a", "1"), ("bc", "")]));
        let known = id(&[]);
        assert_eq!(Id::parse(&known.to_string()), Some(known));
        for bad in ["", "12", &"+".repeat(32), &"g".repeat(32)] {
            assert_eq!(Id::parse(bad), None, "{bad}");
        }
    }
}

//! The names of instances in a filter: one name, or a pattern such as `web-*`.

use meridian_domain::drift::report::NAME_BYTES_MAX;
use meridian_domain::drift::{DriftRejection, InstanceName};

/// What the names of instances must be like.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NamePattern {
    Exact(InstanceName),
    /// The texts between the `*`, in lower case. The first and the last one are at the ends of the name.
    Parts(Vec<String>),
}

impl NamePattern {
    pub(super) fn parse(text: &str) -> Result<Self, DriftRejection> {
        if !text.contains('*') || text.len() > NAME_BYTES_MAX {
            return InstanceName::new(text).map(Self::Exact);
        }
        Ok(Self::Parts(text.split('*').map(str::to_lowercase).collect()))
    }

    pub(super) fn matches(&self, name: &InstanceName) -> bool {
        let parts = match self {
            Self::Exact(only) => return only == name,
            Self::Parts(parts) => parts,
        };
        let name = name.as_str().to_lowercase();
        let [first, middle @ .., last] = &parts[..] else {
            return false;
        };
        let Some(mut rest) = name.strip_prefix(&**first) else {
            return false;
        };
        for part in middle {
            let Some((_, after)) = rest.split_once(&**part) else {
                return false;
            };
            rest = after;
        }
        rest.ends_with(&**last)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn an_asterisk_stands_for_any_text() {
        let matches = |pattern: &str, name: &str| {
            NamePattern::parse(pattern).unwrap().matches(&InstanceName::new(name).unwrap())
        };
        for pattern in ["web-1", "*", "web*", "*-1", "*EB*", "w*b*1", "web-*1", "***"] {
            assert!(matches(pattern, "web-1"), "{pattern}");
        }
        for pattern in ["web", "eb*", "*web", "w*1*1", "web-1*1", "*x*"] {
            assert!(!matches(pattern, "web-1"), "{pattern}");
        }
        assert!(NamePattern::parse(&"*".repeat(NAME_BYTES_MAX + 1)).is_err());
        assert!(NamePattern::parse("a b").is_err());
    }
}

//! The pattern of a compiled grant.
//!
//! ```text
//!   environment/*/shop/flags      single keys
//!   environment/*/shop/           in a built-in role: everything below each match
//! ```
//!
//! Stored roles cannot have the second kind. Their patterns with a final `/` keep matching single keys, so that all versions give
//! stored rules the same meaning.

use bytes::Bytes;
use meridian_core::key::prefix_end;

use crate::builtin::RESERVED_PREFIX;
use crate::scope::{Interval, glob_matches};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    text: Bytes,
    /// Whether it matches everything below a path.
    is_tree: bool,
}

impl Pattern {
    /// The pattern of a grant in a role.
    pub(crate) fn new(text: &Bytes, role: &str) -> Self {
        let is_tree = role.starts_with(RESERVED_PREFIX) && text.ends_with(b"/");
        Self { text: text.clone(), is_tree }
    }

    pub fn text(&self) -> &[u8] {
        &self.text
    }

    pub fn matches(&self, key: &[u8]) -> bool {
        if self.is_tree { self.tree_of(key).is_some() } else { glob_matches(&self.text, key) }
    }

    /// Whether all keys of an interval match.
    pub fn covers(&self, interval: &Interval) -> bool {
        self.tree_of(&interval.start).is_some_and(|tree| ends_below(interval, tree))
    }

    /// Whether a key of an interval can match. This is exact for a single key and for everything below a path. For other intervals,
    /// it is the answer for the longest path that contains them.
    pub fn can_match(&self, interval: &Interval) -> bool {
        let start: &[u8] = &interval.start;
        if interval.to_range().is_single() {
            return self.matches(start);
        }
        let mut paths = (1..=depth(start)).rev().filter_map(|count| head(start, count));
        let path = paths.find(|path| ends_below(interval, path)).unwrap_or_default();
        match head(&self.text, depth(path)) {
            Some(first) => glob_matches(first, path),
            None => self.tree_of(path).is_some(),
        }
    }

    /// The matching path below which a key is, with its final `/`.
    fn tree_of<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        head(key, depth(&self.text)).filter(|path| self.is_tree && glob_matches(&self.text, path))
    }
}

/// The number of slashes.
fn depth(path: &[u8]) -> usize {
    path.split(|byte| *byte == b'/').count().saturating_sub(1)
}

/// The first segments of a path, each with its `/`; `None` if it has fewer.
fn head(path: &[u8], count: usize) -> Option<&[u8]> {
    let ends = path.iter().zip(1_usize..).filter(|(byte, _)| **byte == b'/').map(|(_, end)| end);
    path.get(..std::iter::once(0).chain(ends).nth(count)?)
}

/// Whether an interval that begins with a prefix has no other keys.
fn ends_below(interval: &Interval, prefix: &[u8]) -> bool {
    interval.end.as_ref().zip(prefix_end(prefix)).is_some_and(|(end, limit)| *end <= limit)
}

#[cfg(test)]
mod tests {
    use meridian_core::key::KeyRange;

    use super::*;

    fn pattern(text: &'static str, role: &str) -> Pattern {
        Pattern::new(&Bytes::from(text), role)
    }

    fn below(prefix: &'static str) -> Interval {
        Interval::of(&KeyRange::prefix(prefix.into()))
    }

    #[test]
    fn only_a_built_in_role_covers_everything_below_a_match() {
        let tree = pattern("e/*/shop/", "meridian:editor/shop");
        assert!(tree.matches(b"e/prod/shop/limits") && tree.matches(b"e/prod/shop/db/password"));
        for other in ["e/prod/shop", "e/prod/shop-eu/limits", "e/shop/cart/limits", "e/a/b/shop/c"]
        {
            assert!(!tree.matches(other.as_bytes()), "{other}");
        }
        assert!(tree.covers(&below("e/prod/shop/")) && tree.covers(&below("e/prod/shop/db/")));
        let beyond = Interval { start: "e/prod/shop/".into(), end: Some("e/prod/z".into()) };
        let open = Interval { end: None, ..beyond.clone() };
        for other in [below("e/prod/"), below("e/prod/shop"), beyond, open] {
            assert!(!tree.covers(&other), "{other:?}");
        }
        let stored = pattern("e/*/shop/", "team");
        assert!(!stored.matches(b"e/prod/shop/limits") && !stored.covers(&below("e/prod/shop/")));
    }

    #[test]
    fn a_pattern_can_match_only_below_its_own_paths() {
        let single = pattern("e/*/shop/flags", "team");
        let tree = pattern("e/*/shop/", "meridian:editor/shop");
        for path in ["", "e/", "e/prod/", "e/prod/shop/"] {
            assert!(single.can_match(&below(path)) && tree.can_match(&below(path)), "{path}");
        }
        for path in ["secret/", "e/prod/cart/", "e/prod/cart/a/"] {
            assert!(!single.can_match(&below(path)) && !tree.can_match(&below(path)), "{path}");
        }
        let deeper = below("e/prod/shop/flags/");
        assert!(!single.can_match(&deeper) && tree.can_match(&deeper));
    }
}

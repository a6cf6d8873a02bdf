//! Scopes: the resources of a grant, as intervals.
//!
//! The resources of each space are ordered by key, and a grant covers intervals of them:
//!
//! ```text
//!   exact k        [k, k 0x00)
//!   prefix p       [p, first key after every key with the prefix)
//!   path a/b       [a/b, a/b 0x00) and the prefix a/b/       `payments` never covers `payments-eu`
//!   range s e      [s, e)
//!   from s         [s, infinity)
//!   glob p*/q      single keys that match; as an interval: the prefix before the first `*`
//! ```
//!
//! A glob is not an interval. An allow grant with a glob allows single keys and matching keys in filter mode. A deny
//! grant with a glob denies the whole interval, which is the stricter choice.
//!
//! Keys are plain bytes: no case folding, dot segments, escapes or Unicode normalization. The two highest space numbers
//! contain no keys: operations on a tenant as a whole are in [`TENANT_WIDE`], operations on the cluster in
//! [`CLUSTER_WIDE`].

use bytes::Bytes;
use meridian_core::key::{KeyRange, RangeEnd, Space, prefix_end};
use smallvec::SmallVec;

/// The space of permissions on a tenant as a whole: compaction, policy, audit. Contains no keys.
pub const TENANT_WIDE: Space = Space(254);

/// The space of permissions on the cluster as a whole. Contains no keys; can only be granted in the tenant `default`.
pub const CLUSTER_WIDE: Space = Space(255);

/// An interval of keys: `start` is inclusive, `end` is exclusive; `None` is no upper bound.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Interval {
    pub start: Bytes,
    pub end: Option<Bytes>,
}

impl Interval {
    /// The interval of all keys.
    pub const fn all() -> Self {
        Self { start: Bytes::new(), end: None }
    }

    /// The interval of one key.
    pub fn point(key: &[u8]) -> Self {
        Self { start: Bytes::copy_from_slice(key), end: Some(successor(key)) }
    }

    /// The interval of a key range.
    pub fn of(range: &KeyRange) -> Self {
        let end = match &range.end {
            RangeEnd::Single => Some(successor(&range.start)),
            RangeEnd::Before(end) => Some(end.clone()),
            RangeEnd::Open => None,
        };
        Self { start: range.start.clone(), end }
    }

    /// Converts the interval to a key range.
    pub fn to_range(&self) -> KeyRange {
        let single = self
            .end
            .as_ref()
            .is_some_and(|end| end.split_last() == Some((&0, self.start.as_ref())));
        let end = match &self.end {
            Some(_) if single => RangeEnd::Single,
            Some(end) => RangeEnd::Before(end.clone()),
            None => RangeEnd::Open,
        };
        KeyRange { start: self.start.clone(), end }
    }

    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_ref().is_none_or(|end| *key < **end)
    }

    /// The intersection; `None` if it is empty.
    pub fn intersect(&self, other: &Self) -> Option<Self> {
        let both = Self {
            start: self.start.clone().max(other.start.clone()),
            end: match (&self.end, &other.end) {
                (Some(a), Some(b)) => Some(a.clone().min(b.clone())),
                (Some(end), None) | (None, Some(end)) => Some(end.clone()),
                (None, None) => None,
            },
        };
        (!both.is_empty()).then_some(both)
    }
}

/// The first key after `key`.
fn successor(key: &[u8]) -> Bytes {
    let mut end = Vec::with_capacity(key.len() + 1);
    end.extend_from_slice(key);
    end.push(0);
    end.into()
}

/// The resources to which a grant applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Scope {
    /// Everything of the tenant: all spaces of keys, and the tenant as a whole. Not the cluster.
    #[default]
    Tenant,
    /// The cluster as a whole. Only valid in the tenant `default`.
    Cluster,
    /// A key, a range of keys, or all keys from a start key on.
    Keys { space: Space, range: KeyRange },
    /// All keys with a prefix.
    Prefix { space: Space, prefix: Bytes },
    /// A path and everything below it, with `/` between segments.
    Path {
        space: Space,
        /// The path without a trailing `/`.
        path: Bytes,
    },
    /// The keys that match a pattern segment by segment; `*` matches any bytes except `/`.
    Glob {
        space: Space,
        /// The pattern, with at least one `*`.
        pattern: Bytes,
    },
}

/// An interval of one space, or everything of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Region {
    /// Everything of the tenant.
    Tenant,
    /// An interval of one space.
    In(Space, Interval),
}

impl Region {
    /// The intersection; `None` if it is empty.
    pub fn intersect(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Tenant, Self::Tenant) => Some(Self::Tenant),
            (Self::Tenant, Self::In(space, interval))
            | (Self::In(space, interval), Self::Tenant) => {
                (*space != CLUSTER_WIDE).then(|| Self::In(*space, interval.clone()))
            }
            (Self::In(a, x), Self::In(b, y)) if a == b => x.intersect(y).map(|i| Self::In(*a, i)),
            (Self::In(..), Self::In(..)) => None,
        }
    }
}

impl Scope {
    /// A scope of keys that etcd's clients see.
    pub fn raw(range: KeyRange) -> Self {
        Self::Keys { space: Space::RAW, range }
    }

    /// The pattern that keys must match in addition to being in [`Scope::regions`], if there is one.
    pub fn pattern(&self) -> Option<&Bytes> {
        match self {
            Self::Glob { pattern, .. } => Some(pattern),
            Self::Tenant
            | Self::Cluster
            | Self::Keys { .. }
            | Self::Prefix { .. }
            | Self::Path { .. } => None,
        }
    }

    /// The intervals of the scope; two for a path. For a glob, the interval that contains all possible matches.
    pub fn regions(&self) -> SmallVec<Region, 2> {
        let found: SmallVec<Region, 2> = match self {
            Self::Tenant => SmallVec::from([Region::Tenant]),
            Self::Cluster => SmallVec::from([Region::In(CLUSTER_WIDE, Interval::all())]),
            Self::Keys { space, range } => {
                SmallVec::from([Region::In(*space, Interval::of(range))])
            }
            Self::Prefix { space, prefix } => {
                SmallVec::from([Region::In(*space, with_prefix(prefix))])
            }
            Self::Path { space, path } => {
                let mut below = path.to_vec();
                below.push(b'/');
                SmallVec::from([
                    Region::In(*space, Interval::point(path)),
                    Region::In(*space, with_prefix(&below)),
                ])
            }
            Self::Glob { space, pattern } => {
                let literal = pattern.split(|byte| *byte == b'*').next();
                SmallVec::from([Region::In(*space, with_prefix(literal.unwrap_or_default()))])
            }
        };
        found
            .into_iter()
            .filter(|region| !matches!(region, Region::In(_, interval) if interval.is_empty()))
            .collect()
    }
}

/// Whether a key matches a glob pattern segment by segment; `*` matches any bytes except `/`.
pub fn glob_matches(pattern: &[u8], key: &[u8]) -> bool {
    let mut segments = key.split(|byte| *byte == b'/');
    let mut patterns = pattern.split(|byte| *byte == b'/');
    loop {
        match (patterns.next(), segments.next()) {
            (None, None) => return true,
            (Some(pattern), Some(segment)) if segment_matches(pattern, segment) => {}
            _ => return false,
        }
    }
}

/// Matches greedily from the left: the first piece at the start, the last at the end, and each piece between two stars
/// at its first occurrence.
fn segment_matches(pattern: &[u8], segment: &[u8]) -> bool {
    let mut pieces = pattern.split(|byte| *byte == b'*');
    let first = pieces.next().unwrap_or_default();
    let Some(mut rest) = segment.strip_prefix(first) else {
        return false;
    };
    let Some(last) = pieces.next_back() else {
        return rest.is_empty();
    };
    for piece in pieces {
        let place =
            (0..=rest.len()).find(|at| rest.get(*at..).is_some_and(|tail| tail.starts_with(piece)));
        let Some(left) = place.and_then(|at| rest.get(at + piece.len()..)) else {
            return false;
        };
        rest = left;
    }
    rest.ends_with(last)
}

fn with_prefix(prefix: &[u8]) -> Interval {
    Interval { start: Bytes::copy_from_slice(prefix), end: prefix_end(prefix) }
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Tenant => f.write_str("tenant"),
            Self::Cluster => f.write_str("cluster"),
            Self::Keys { space, range } => write!(f, "{space}:{range}"),
            Self::Prefix { space, prefix } => write!(f, "{space}:{}*", prefix.escape_ascii()),
            Self::Path { space, path } => write!(f, "{space}:{}/", path.escape_ascii()),
            Self::Glob { space, pattern } => {
                write!(f, "{space}:glob({})", pattern.escape_ascii())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(scope: &Scope, key: &str) -> bool {
        scope.regions().iter().any(|region| match region {
            Region::Tenant => true,
            Region::In(_, interval) => interval.contains(key.as_bytes()),
        })
    }

    #[test]
    fn a_path_contains_itself_and_the_paths_below_it() {
        let payments = Scope::Path { space: Space::RAW, path: "payments".into() };
        for inside in ["payments", "payments/", "payments/db", "payments/../x"] {
            assert!(holds(&payments, inside), "{inside}");
        }
        for outside in [
            "payments-eu",
            "payments-eu/db",
            "payment",
            "payments\0",
            "payments.",
            "payments0",
            "Payments",
            "/payments",
            "x/../payments",
            "%70ayments",
        ] {
            assert!(!holds(&payments, outside), "{outside}");
        }
    }

    #[test]
    fn a_star_matches_within_one_segment() {
        for (pattern, inside, outside) in [
            (
                "team-*/db",
                &["team-a/db", "team-/db", "team-a-b/db"][..],
                &["team-a", "team-a/db/x", "team-a/x/db", "team/db", "steam-a/db"][..],
            ),
            ("*", &["", "a", "a b"], &["/", "a/", "/a", "a/b"]),
            ("a*b*c", &["abc", "abbc", "aXbYc", "abcbc"], &["ab", "ac", "abcd", "cba"]),
            ("*/*", &["/", "a/b"], &["a", "a/b/c"]),
            ("a**", &["a", "aa"], &["", "b", "a/"]),
        ] {
            for key in inside {
                assert!(glob_matches(pattern.as_bytes(), key.as_bytes()), "{pattern} {key}");
            }
            for key in outside {
                assert!(!glob_matches(pattern.as_bytes(), key.as_bytes()), "{pattern} {key}");
            }
        }
    }

    #[test]
    fn the_interval_of_a_glob_contains_all_its_matches() {
        let glob = Scope::Glob { space: Space::RAW, pattern: "team-*/db".into() };
        assert!(holds(&glob, "team-a/db") && holds(&glob, "team-zz/db"));
        assert!(!holds(&glob, "tea") && !holds(&glob, "u"));
    }

    #[test]
    fn an_interval_is_unchanged_after_conversion_to_a_range() {
        for range in [
            KeyRange::single("k".into()),
            KeyRange::all(),
            KeyRange::prefix("a/".into()),
            KeyRange::from_wire("k".into(), Bytes::from_static(b"\0")),
        ] {
            assert_eq!(Interval::of(&range).to_range(), range);
        }
    }

    #[test]
    fn the_scope_of_a_tenant_does_not_include_the_cluster() {
        let cluster = Region::In(CLUSTER_WIDE, Interval::all());
        assert_eq!(Region::Tenant.intersect(&cluster), None);
        let keys = Region::In(Space::RAW, Interval::all());
        assert_eq!(Region::Tenant.intersect(&keys), Some(keys));
    }
}

//! Keys, spaces and ranges of keys.
//!
//! A keyspace consists of *spaces* with different owners: etcd's clients see the space `raw`; features such as
//! configuration own the others. All spaces of a tenant share one revision counter, so one transaction can change
//! several of them.
//!
//! A range means the same everywhere (read, delete, compare, watch, permission), as in etcd:
//!
//! ```text
//! key, range_end        meaning
//! k, ""                 the single key k
//! k, e  with k < e      k <= key < e
//! k, "\0"               every key >= k
//! k, e  with e <= k     nothing
//! ```

use bytes::Bytes;

/// A part of a keyspace with its own owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u8);

/// Defines the constant, the kind and the name of each space.
macro_rules! spaces {
    ($($(#[$doc:meta])* $constant:ident = $number:literal, $kind:ident, $name:literal;)*) => {
        /// The spaces that this version knows, for decisions that a new one must not escape.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum SpaceKind {
            $($kind,)*
        }

        impl Space {
            $($(#[$doc])* pub const $constant: Self = Self($number);)*

            const KNOWN: &[(Self, SpaceKind, &str)] = &[$((Self::$constant, SpaceKind::$kind, $name),)*];
        }
    };
}

spaces! {
    /// The keys of etcd's clients.
    RAW = 0, Raw, "raw";
    /// Roles, users, bindings and policy. A transaction that changes a key of this space increases the
    /// tenant's rules revision.
    ACCESS = 1, Access, "access";
    /// Tokens. They are separate from the rules, because issuing a token does not change the rules.
    CREDENTIALS = 2, Credentials, "credentials";
    /// Environments, applications, documents and their history.
    CONFIG = 3, Config, "config";
    /// Settings of the whole cluster, in the tenant `default` ([`crate::epoch`]).
    CLUSTER = 4, Cluster, "cluster-settings";
    /// Sealed values of secrets, and the keys of the tenant.
    SECRET = 5, Secret, "secret";
    /// Rotations of credentials.
    ROTATION = 6, Rotation, "rotation";
    /// Alerts, silences and notifications.
    ALERT = 8, Alert, "alert";
    /// Halts, incidents, and runs of runbooks and chaos experiments.
    INCIDENT = 9, Incident, "incident";
    /// Experiments with feature flags, and their sums.
    EXPERIMENT = 10, Experiment, "experiment";
    /// Records of erased data subjects and tenants.
    SUBJECT = 11, Subject, "subject";
    /// How often feature flags were evaluated.
    FLAG_USAGE = 12, FlagUsage, "flag-usage";
    /// The stored keys of segments, to which feature flags refer.
    SEGMENT = 13, Segment, "segment";
    /// Results of compliance controls, attestations and exceptions.
    COMPLIANCE = 14, Compliance, "compliance";
    /// Measured service levels and error budgets.
    SERVICE_LEVEL = 15, ServiceLevel, "service-level";
    /// What tenants have used, for costs and budgets.
    USAGE = 16, Usage, "usage";
    /// Forecasts of metrics and their accuracy.
    FORECAST = 17, Forecast, "forecast";
    /// Who answers for rotations, experiments and stored queries.
    OWNER = 18, Owner, "owner";
}

impl Space {
    /// The first byte of the keys of [`Space::EXPERIMENT`] with the sums, which members write every few seconds.
    pub const EXPERIMENT_SUMS: u8 = b's';
    /// The first byte of the keys of [`Space::SERVICE_LEVEL`] with restrictions of changes, which are no counts.
    pub const BUDGET_RESTRICTIONS: u8 = b'f';
    /// The first byte of the keys of [`Space::ROTATION`] with short-lived accounts, which belong to their holders.
    pub const ROTATION_ACCOUNTS: u8 = b'a';
    /// The first byte of the keys of [`Space::FORECAST`] with states, which allow nothing.
    pub const FORECAST_STATES: u8 = b's';

    /// Whether a key of this space belongs to the sums or the ledger of an experiment.
    pub fn has_counted_events(self, key: &[u8]) -> bool {
        self == Self::EXPERIMENT && key.first() == Some(&Self::EXPERIMENT_SUMS)
    }

    /// `None` if this version does not know the space.
    #[must_use]
    pub fn kind(self) -> Option<SpaceKind> {
        Self::KNOWN.iter().find(|(space, ..)| *space == self).map(|(_, kind, _)| *kind)
    }

    /// Parses the name that [`Display`](std::fmt::Display) writes.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let known = Self::KNOWN.iter().map(|(space, ..)| *space);
        let numbered = name.strip_prefix("space-").and_then(|n| n.parse().ok());
        let mut all = known.chain(numbered.map(Self));
        all.find(|space| space.to_string() == name)
    }
}

impl std::fmt::Display for Space {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match Self::KNOWN.iter().find(|(space, ..)| space == self) {
            Some((.., name)) => f.write_str(name),
            None => write!(f, "space-{}", self.0),
        }
    }
}

/// The end of a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RangeEnd {
    /// The range contains only its start.
    Single,
    /// The first key after the range.
    Before(Bytes),
    /// The range has no upper end.
    Open,
}

/// A range of keys of one space.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyRange {
    pub start: Bytes,
    pub end: RangeEnd,
}

impl KeyRange {
    pub fn single(key: Bytes) -> Self {
        Self { start: key, end: RangeEnd::Single }
    }

    pub fn all() -> Self {
        Self { start: Bytes::new(), end: RangeEnd::Open }
    }

    pub fn prefix(prefix: Bytes) -> Self {
        let end = match prefix_end(&prefix) {
            Some(end) => RangeEnd::Before(end),
            None => RangeEnd::Open,
        };
        Self { start: prefix, end }
    }

    /// Converts etcd's `key` and `range_end`.
    pub fn from_wire(key: Bytes, range_end: Bytes) -> Self {
        let end = match range_end.as_ref() {
            [] => RangeEnd::Single,
            [0] => RangeEnd::Open,
            _ => RangeEnd::Before(range_end),
        };
        Self { start: key, end }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.end {
            RangeEnd::Single => key == self.start.as_ref(),
            RangeEnd::Before(end) => key >= self.start.as_ref() && key < end.as_ref(),
            RangeEnd::Open => key >= self.start.as_ref(),
        }
    }

    /// Whether the range cannot contain a key.
    pub fn is_empty(&self) -> bool {
        matches!(&self.end, RangeEnd::Before(end) if end <= &self.start)
    }

    pub fn is_single(&self) -> bool {
        self.end == RangeEnd::Single
    }

    /// Whether a key can be in both ranges.
    pub fn overlaps(&self, other: &Self) -> bool {
        if self.is_empty() || other.is_empty() {
            return false;
        }
        starts_before_end(&self.start, other) && starts_before_end(&other.start, self)
    }
}

impl std::fmt::Display for KeyRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.start.escape_ascii())?;
        match &self.end {
            RangeEnd::Single => Ok(()),
            RangeEnd::Before(end) => write!(f, "..{}", end.escape_ascii()),
            RangeEnd::Open => f.write_str(".."),
        }
    }
}

/// Whether `start` is below the upper end of `range`.
fn starts_before_end(start: &Bytes, range: &KeyRange) -> bool {
    match &range.end {
        RangeEnd::Single => start <= &range.start,
        RangeEnd::Before(end) => start < end,
        RangeEnd::Open => true,
    }
}

/// The first key after all keys that begin with `prefix`; none if there is no such key.
pub fn prefix_end(prefix: &[u8]) -> Option<Bytes> {
    let last_kept = prefix.iter().rposition(|b| *b < 0xff)?;
    let mut end = prefix.get(..=last_kept)?.to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    Some(Bytes::from(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(key: &'static [u8], end: &'static [u8]) -> KeyRange {
        KeyRange::from_wire(Bytes::from_static(key), Bytes::from_static(end))
    }

    #[test]
    fn ranges_have_the_meaning_of_etcd() {
        assert!(range(b"a", b"").contains(b"a"));
        assert!(!range(b"a", b"").contains(b"aa"));
        assert!(range(b"a", b"c").contains(b"b"));
        assert!(!range(b"a", b"c").contains(b"c"));
        assert!(range(b"a", b"\0").contains(b"\xff"));
        assert!(!range(b"b", b"\0").contains(b"a"));
        assert!(range(b"b", b"a").is_empty());
        assert!(range(b"b", b"b").is_empty());
    }

    #[test]
    fn prefix_end_carries_over_full_bytes() {
        assert_eq!(prefix_end(b"a").as_deref(), Some(&b"b"[..]));
        assert_eq!(prefix_end(b"a\xff").as_deref(), Some(&b"b"[..]));
        assert_eq!(prefix_end(b"\xff\xff"), None);
        assert_eq!(prefix_end(b""), None);
    }

    #[test]
    fn overlap_agrees_with_a_naive_check_over_short_keys() {
        let keys: Vec<&[u8]> = vec![b"a", b"b", b"c", b"d"];
        let mut ranges = vec![];
        for a in &keys {
            for e in [&b""[..], b"\0", b"a", b"b", b"c", b"d", b"e"] {
                ranges.push(KeyRange::from_wire(
                    Bytes::copy_from_slice(a),
                    Bytes::copy_from_slice(e),
                ));
            }
        }
        // Every overlapping pair of these ranges shares one of these keys, or the successor of one.
        let probes: Vec<Vec<u8>> =
            keys.iter().flat_map(|k| [k.to_vec(), [k, &b"\0"[..]].concat()]).collect();
        for x in &ranges {
            for y in &ranges {
                let shared = probes.iter().any(|k| x.contains(k) && y.contains(k));
                assert_eq!(x.overlaps(y), shared, "{x:?} {y:?}");
            }
        }
    }
}

//! What searches of stored content have found.

use std::collections::BTreeMap;

use meridian_core::revision::Revision;

/// The result of searches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// Each finding with the revision of an earlier version that has it; none if the present one has it.
    pub findings: BTreeMap<Finding, Option<Revision>>,
    /// How much was searched, such as `12 raw keys`.
    pub searched: Vec<Box<str>>,
    /// What was not searched.
    pub gaps: Vec<Box<str>>,
}

/// A value that looks like something that must not be there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    pub kind: FindingKind,
    /// The environment to which the place belongs; empty if any can use it.
    pub environment: Box<str>,
    /// The layer and the path, or the revision of a key. Never a value.
    pub place: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    Credential,
    /// The number of a payment card.
    CardNumber,
    /// The same form under a name such as `orderId`.
    PossibleCard,
    /// A card number that payment services publish for tests.
    TestCard,
    /// A card verification code, PIN or magnetic track.
    SensitiveAuthentication,
    Personal,
}

impl Content {
    /// Adds the result of a later search. A place that is known keeps its revision.
    pub fn add(&mut self, other: Self) {
        for (finding, revision) in other.findings {
            self.findings.entry(finding).or_insert(revision);
        }
        self.searched.extend(other.searched);
        self.gaps.extend(other.gaps);
    }

    /// The findings of one kind that belong to an environment, or with an empty name to none.
    pub fn found<'c>(
        &'c self,
        kind: FindingKind,
        environment: &'c str,
    ) -> impl Iterator<Item = (&'c Finding, &'c Option<Revision>)> {
        let first = Finding { kind, environment: environment.into(), place: "".into() };
        let later = self.findings.range(first..);
        later.take_while(move |(one, _)| one.kind == kind && *one.environment == *environment)
    }
}

//! The findings of a control, and the status that follows from them.

use std::collections::BTreeSet;
use std::fmt;

use crate::record::Exception;
use crate::reference::Reference;

/// The maximum number of findings of each kind that a result lists.
pub const LISTED_MAX: usize = 25;

/// The maximum number of findings that are kept. The comparison of two states needs more than a result lists.
const KEPT_MAX: usize = 2_000;

/// The maximum number of references of a result.
const REFERENCES_MAX: usize = 200;

/// The status of a control.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    Fail,
    /// Nothing is known to be wrong, but evidence is missing.
    Incomplete,
    /// A person has to confirm something that the cluster cannot decide.
    NeedsAttestation,
    /// It fails, and somebody has accepted that until a date.
    Excepted,
    /// Nothing was found, but that proves nothing: see [`Check::is_inconclusive`].
    Evidence,
    /// The cluster has enforced or recorded it for the whole period.
    Pass,
    /// The product is built like this. Nothing was examined that could have failed.
    ByDesign,
    NotApplicable,
}

impl Status {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::NeedsAttestation => "needs_attestation",
            Self::Excepted => "excepted",
            Self::Evidence => "evidence",
            Self::Pass => "pass",
            Self::Incomplete => "incomplete",
            Self::ByDesign => "by_design",
            Self::NotApplicable => "not_applicable",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Something that a person has to confirm.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Need {
    /// What the confirmation is about, such as a change. Empty: everything else that the control asks for.
    pub item: Box<str>,
    pub what: Box<str>,
    /// What to do if an attestation of this control does not help; otherwise empty.
    pub step: Box<str>,
}

/// A failure that is over, and that nothing repairs. Somebody can accept it with an attestation of its item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub item: Box<str>,
    /// An earlier attestation cannot be about it.
    pub at_ms: u64,
    /// Its index in [`Check::failures`].
    pub failure: usize,
}

/// What a control has found in the facts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Check {
    /// What the result rests on.
    pub evidence: Vec<Box<str>>,
    /// What is wrong.
    pub failures: Vec<Box<str>>,
    /// The failures that can be accepted one by one, and are not.
    pub events: Vec<Event>,
    /// The acceptances of the others.
    pub accepted: Vec<Exception>,
    /// Evidence that was removed, never recorded, or not read. No attestation replaces it.
    pub gaps: Vec<Box<str>>,
    /// Whether the records of the period were examined, and not only the present state.
    pub covers_period: bool,
    /// Whether it rests on patterns, on the statement of a person, or on settings that are known only for a part of the period.
    pub is_inconclusive: bool,
    /// Whether the evidence only says how the product is built.
    pub is_by_design: bool,
    /// What the cluster does not know.
    pub needs: Vec<Need>,
    /// The number of further findings that were not kept.
    pub more: usize,
    /// The records and settings behind all of this.
    pub references: BTreeSet<Reference>,
    /// The number of further references that were not kept.
    pub more_references: usize,
}

impl Check {
    pub fn new() -> Self {
        Self::default()
    }

    /// For a control that examines the records of the period. It must name each part of the period for which it has none.
    pub fn over_period() -> Self {
        Self { covers_period: true, ..Self::default() }
    }

    /// Names evidence that is missing.
    pub fn gap(&mut self, text: impl Into<Box<str>>) {
        if self.gaps.len() < KEPT_MAX {
            self.gaps.push(text.into());
        } else {
            self.more += 1;
        }
    }

    /// Says how the product is built, where there is nothing to examine.
    pub fn by_design(&mut self, text: impl Into<Box<str>>) {
        self.is_by_design = true;
        self.evidence(text);
    }

    pub fn evidence(&mut self, text: impl Into<Box<str>>) {
        self.evidence.push(text.into());
    }

    pub fn fail(&mut self, text: impl Into<Box<str>>) {
        if self.failures.len() < KEPT_MAX {
            self.failures.push(text.into());
        } else {
            self.more += 1;
        }
    }

    /// Fails because of something that has happened at a time.
    pub fn fail_once(&mut self, item: &str, at_ms: u64, text: impl Into<Box<str>>) {
        if self.failures.len() < KEPT_MAX {
            self.events.push(Event { item: item.into(), at_ms, failure: self.failures.len() });
        }
        self.fail(text);
    }

    /// Says why there is no verdict. Tables show only the first evidence.
    pub fn doubt(&mut self, text: impl Into<Box<str>>) {
        self.is_inconclusive = true;
        if self.evidence.len() < KEPT_MAX {
            self.evidence.insert(0, text.into());
        }
    }

    /// Names a record or a setting that people can look up.
    pub fn refer(&mut self, reference: Reference) {
        if self.references.len() < REFERENCES_MAX {
            self.references.insert(reference);
        } else {
            self.more_references += usize::from(!self.references.contains(&reference));
        }
    }

    /// Names records that stay if there are too many.
    pub fn refer_first(&mut self, references: impl IntoIterator<Item = Reference>) {
        let others = std::mem::take(&mut self.references);
        for reference in references.into_iter().chain(others) {
            self.refer(reference);
        }
    }

    /// Fails because of a record or a setting.
    pub fn fail_about(&mut self, reference: Reference, text: impl Into<Box<str>>) {
        self.refer(reference);
        self.fail(text);
    }

    /// Fails if a condition is true.
    pub fn fail_if(&mut self, is_wrong: bool, text: impl Into<Box<str>>) {
        if is_wrong {
            self.fail(text);
        }
    }

    /// Fails once for each text.
    pub fn fail_each<T: Into<Box<str>>>(&mut self, texts: impl IntoIterator<Item = T>) {
        for text in texts {
            self.fail(text);
        }
    }

    /// Says that the cluster does not know something.
    pub fn need(&mut self, what: impl Into<Box<str>>) {
        self.need_for("", what);
    }

    /// The same for an item that is confirmed on its own.
    pub fn need_for(&mut self, item: &str, what: impl Into<Box<str>>) {
        self.add_need(Need { item: item.into(), what: what.into(), step: "".into() });
    }

    pub(crate) fn add_need(&mut self, need: Need) {
        if self.needs.len() < KEPT_MAX {
            self.needs.push(need);
        } else {
            self.more += 1;
        }
    }

    /// The status without the exception of the whole control.
    pub fn status(&self) -> Status {
        if self.failures.len() > self.accepted.len() || self.failures.len() == KEPT_MAX {
            Status::Fail
        } else if !self.gaps.is_empty() {
            Status::Incomplete
        } else if !self.needs.is_empty() {
            Status::NeedsAttestation
        } else if !self.accepted.is_empty() {
            Status::Excepted
        } else if self.is_by_design {
            Status::ByDesign
        } else if self.is_inconclusive {
            Status::Evidence
        } else {
            Status::Pass
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reference::ReferenceKind;

    #[test]
    fn the_most_important_references_stay() {
        let mut check = Check::new();
        for number in 0..=REFERENCES_MAX as u64 {
            check.refer(Reference::numbered(ReferenceKind::AuditRecord, number));
        }
        assert_eq!((check.references.len(), check.more_references), (REFERENCES_MAX, 1));
        let revision = Reference::numbered(ReferenceKind::Revision, 7);
        let exception = Reference::named(ReferenceKind::Exception, "C16");
        check.refer_first([revision.clone(), exception.clone()]);
        assert!(check.references.contains(&revision) && check.references.contains(&exception));
        assert_eq!((check.references.len(), check.more_references), (REFERENCES_MAX, 3));
    }
}

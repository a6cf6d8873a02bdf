//! The catalogue of controls: data, and one pure function over the facts for each.
//!
//! ```text
//!   keys        cryptoperiods, slots, custodians, encryption at rest, backups
//!   data        card numbers, credentials and personal data in configuration
//!   access      roles, machine accounts, passwords, separation of duties
//!   change      approvals, emergencies, drift, the completeness of the history
//!   audit       the trail, its receivers, alerts, retention
//!   cluster     listeners, default credentials, clocks, restores
//!   privacy     records of processing, erasure, regions
//! ```
//!
//! The numbers are part of stored records: never change one. `tests.rs` has a state that passes and one that fails for each control.

mod access;
mod audit;
mod change;
mod cluster;
mod data;
mod keys;
mod persons;
mod privacy;

mod catalogue;
#[cfg(test)]
mod tests;

pub(crate) use self::access::fail_if_disabled;
pub use self::catalogue::CATALOGUE;
pub use self::data::CREDENTIAL_DAYS;

use meridian_core::text::excerpt;

use crate::ComplianceRejection;
use crate::check::Check;
use crate::facts::{Environment, Facts, Member, MemberState};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// The longest time for which an attestation counts, unless the control says otherwise.
const ATTESTED_DAYS: u32 = 366;
/// The same for reviews that PCI DSS demands every six months.
const HALF_YEAR_DAYS: u32 = 184;

/// Who decides whether a control passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The cluster.
    Auto,
    /// The cluster, from a record that a person must create.
    Record,
    Mixed,
}

impl Kind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Record => "record",
            Self::Mixed => "mixed",
        }
    }
}

/// The function of a control. The variant says what one result is about.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    Cluster(fn(&Facts) -> Check),
    Tenant(fn(&Facts) -> Check),
    Environment(fn(&Facts, &Environment) -> Check),
}

impl Rule {
    /// What one result is about.
    pub const fn level(self) -> &'static str {
        match self {
            Self::Cluster(_) => "cluster",
            Self::Tenant(_) => "tenant",
            Self::Environment(_) => "environment",
        }
    }
}

/// A control.
#[derive(Clone, Copy, Debug)]
pub struct Control {
    pub number: u8,
    /// The name: `C16`.
    pub id: &'static str,
    pub title: &'static str,
    /// The requirements for which it gives evidence.
    pub requirements: &'static [&'static str],
    /// It applies where one of them is set.
    pub tags: &'static [Tag],
    pub kind: Kind,
    pub rule: Rule,
    /// What to do if it fails.
    pub remediation: &'static str,
    /// The longest time for which an attestation counts.
    pub attested_days: u32,
    /// Whether a change of rows can break it, so that it can be a protection.
    pub is_protectable: bool,
    /// Whether these are the rows of access rules, and not those of the configuration.
    pub depends_on_access: bool,
    /// Whether a failure that has ended does not count for its period: the records show its effect, or it was only an open task.
    pub forgets_failures: bool,
}

/// There is one control for each number.
impl PartialEq for Control {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for Control {}

impl Control {
    /// Finds a control by its name; `c16` is the same as `C16`.
    pub fn named(name: &str) -> Result<&'static Self, ComplianceRejection> {
        let found = CATALOGUE.iter().find(|control| control.id.eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            let name = excerpt(name).into();
            ComplianceRejection::NoSuchControl { name }
        })
    }

    pub fn numbered(number: u8) -> Option<&'static Self> {
        CATALOGUE.iter().find(|control| control.number == number)
    }
}

/// The members that have answered, with their state. The others are gaps.
fn answered<'f>(facts: &'f Facts, check: &mut Check) -> Vec<(&'f Member, &'f MemberState)> {
    if facts.outside.members.is_empty() {
        check.gap("the state of the members is not known");
    }
    for member in &facts.outside.members {
        check.refer(Reference::named(ReferenceKind::Member, &member.name));
        if member.state.is_none() {
            check.gap(format!("the member {} does not answer", member.name));
        }
    }
    let members = facts.outside.members.iter();
    members.filter_map(|member| Some((member, member.state.as_ref()?))).collect()
}

/// A text with a number and its noun.
fn count(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

//! The audit trail.

use std::collections::BTreeMap;

use super::access::Callers;
use crate::day::{Day, Period};

/// What the audit trail says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trail {
    pub size: u64,
    /// The number of records that a signed tree head covers.
    pub signed: u64,
    /// Whether the tree contains the records of the last signed tree head.
    pub is_consistent: bool,
    /// The first record that was read, and its day.
    pub first: u64,
    pub since: Day,
    /// The first record that was not pruned, and its day.
    pub kept: (u64, Day),
    /// The records of the period with which a restored cluster has continued the trail.
    pub restores: Vec<u64>,
    /// Records of the period without a caller, an action or an origin.
    pub incomplete: Vec<u64>,
    /// What the records that were read say about their callers.
    pub callers: Callers,
    /// The number of records of each kind.
    pub kinds: BTreeMap<&'static str, u64>,
}

impl Trail {
    /// What is missing of the records of a period; none if all were read.
    pub fn gap(&self, period: Period) -> Option<String> {
        let Self { first, since, kept, .. } = self;
        let unread = (*first > kept.0 && *since >= period.from).then(|| {
            format!("the audit records before number {first} ({since}) were too many to be read")
        });
        self.loss(period).or(unread)
    }

    /// Which records of a period do not exist.
    pub fn loss(&self, period: Period) -> Option<String> {
        let (number, day) =
            if self.first == self.kept.0 { (self.first, self.since) } else { self.kept };
        match number {
            0 if day > period.from => Some(format!("the audit trail begins on {day}")),
            1.. if day >= period.from => {
                Some(format!("the audit records before number {number} ({day}) were pruned"))
            }
            _ => self.restore(),
        }
    }

    /// A restore during the period loses everything after its backup.
    pub fn restore(&self) -> Option<String> {
        let number = self.restores.first()?;
        Some(format!(
            "the cluster was restored (audit record {number}), and has lost what happened after its backup"
        ))
    }

    /// The records that were read.
    pub fn describe(&self) -> String {
        match self.size {
            0 => "no audit record yet".into(),
            size => format!("audit records {} to {}", self.first, size - 1),
        }
    }
}

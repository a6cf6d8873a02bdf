//! Changes of configuration: preview, approval, atomic application, and revert.
//!
//! Every change takes the same steps. [`plan`] calls them in this order, for dry runs and for commits:
//!
//! ```text
//!   1 set         2 permissions      3 draft         4 impact          5 guard            7 history
//!   edits ------> may the caller --> rows after --> documents before --> approvals, -----> one transaction with
//!                 make them?         the edits      and after            freeze windows    the rows and a record
//!                                        ^              |                    |
//!                                        |      a violation rejects          | not yet allowed
//!                                        |      the whole change             v
//!                                        '-------- applied later ------- 6 waiting
//!
//!   8 description: the rows and their impact in words, for plans, answers and the history
//! ```
//!
//! | step | module | job |
//! |---|---|---|
//! | 1 | [`set`] | the edits of a change. [`transfer`] turns a promotion, copy or renaming into such edits |
//! | 2 | [`permissions`] | who may make, approve and apply them |
//! | 3 | [`draft`] | the rows after the edits. Edits that turn a flag off or on go through [`switches`] |
//! | 4 | [`impact`] | what each environment gets before and after, and whether that is valid |
//! | 5 | [`guard`] | whether the change may take effect now |
//! | 6 | [`waiting`] | applying a stored change to rows that others have edited since its proposal |
//! | 7 | [`history`] | the record of each applied change, and the earlier states that the records give |
//! | 8 | [`description`] | the effect in sentences, and likely mistakes |
//!
//! The transaction compares every row that the plan has read, so a concurrent write leads to a new plan.
//!
//! A change that needs approval is stored as a row ([`WaitingChange`]) with the revisions of the rows that it edits.
//! Approving it requires its hash, so that nobody approves a modified change unseen. If the rows have changed since the
//! proposal, both edits take effect; only another edit of the same path is a conflict.

pub mod description;
pub mod draft;
pub mod guard;
pub mod history;
pub mod impact;
pub mod permissions;
pub mod plan;
pub mod set;
pub mod switches;
pub mod transfer;
pub mod waiting;

use meridian_core::actor::Actor;
use meridian_core::codec::{Encoding, Reader, Writer};
use meridian_core::encoding;
use meridian_core::revision::Revision;

use crate::name::ChangeId;
use crate::row::{RowState, WriteStamp, sized};

use guard::approvals::SeenEffect;
use set::ChangeSet;
use waiting::review::Remark;
use waiting::rule_intention::RuleIntention;

/// A write of configuration, with data from the member that receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigIntent {
    pub operation: ChangeOperation,
}

/// An operation on a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeOperation {
    /// Apply the change immediately.
    Commit(ChangeSet),
    /// Store the change for approval. It replaces a waiting change of the same name and author, including its
    /// approvals.
    Propose(ChangeSet),
    /// Propose a waiting change again, on the present configuration.
    Rebase { change: ChangeId },
    /// Approve a waiting change.
    Approve {
        change: ChangeId,
        /// The hash of the change that the caller reviewed.
        hash: Box<str>,
    },
    /// Apply a waiting change.
    Apply { change: ChangeId },
    /// Remove a waiting change.
    Withdraw { change: ChangeId },
}

/// An approval of a waiting change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approval {
    pub approver: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
}

/// A waiting change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingChange {
    pub author: Box<str>,
    /// The time of the proposal, in milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    pub set: ChangeSet,
    /// The keys of the rows that it edits, and their revisions when it was proposed; zero for missing rows. Those of earlier
    /// versions include the schemas with which it was validated.
    pub bases: Vec<(bytes::Bytes, Revision)>,
    pub approvals: Vec<Approval>,
    /// What others have said about it, oldest first.
    pub remarks: Vec<Remark>,
    /// What each approver has seen. Empty below the level [`GUARD_RECORDS`](meridian_core::level::GUARD_RECORDS).
    pub seen: Vec<SeenEffect>,
    /// What it means to do to rules of flags. Empty below the level [`RULE_INTENTIONS`](meridian_core::level::RULE_INTENTIONS).
    pub intentions: Vec<RuleIntention>,
    /// The changes whose edits it may replace: earlier steps of other authors, and for the end of a
    /// sale its starts. Empty below the level
    /// [`SHARED_SCHEDULES`](meridian_core::level::SHARED_SCHEDULES).
    pub follows: Vec<ChangeId>,
}

impl WaitingChange {
    /// The order in which due changes are applied. A sale ends before the next one begins.
    pub fn turn(&self) -> (u64, bool) {
        (self.set.not_before_ms, waiting::planned_revert::start_of(self).is_none())
    }

    /// Whether one person is behind its author and another one.
    pub(crate) fn has_author(&self, author: &str) -> bool {
        Actor::parse(&self.author).person == Actor::parse(author).person
    }

    /// The stamp of the rows that the change would write.
    pub(crate) fn stamp(&self) -> WriteStamp {
        WriteStamp {
            revision: 0,
            author: self.author.clone(),
            at_ms: self.at_ms,
            change: self.set.id.clone(),
        }
    }
}

encoding! {
    struct Approval { approver, at_ms }
}

/// Earlier versions cannot read the last four fields, so they are omitted if they are empty.
impl Encoding for WaitingChange {
    fn write(&self, row: &mut Writer) {
        row.text(&self.author);
        row.number(self.at_ms);
        sized::write(&self.set, row);
        self.bases.write(row);
        self.approvals.write(row);
        let has_intentions = !self.intentions.is_empty() || !self.follows.is_empty();
        let has_seen = !self.seen.is_empty() || has_intentions;
        if !self.remarks.is_empty() || has_seen {
            self.remarks.write(row);
        }
        if has_seen {
            self.seen.write(row);
        }
        if has_intentions {
            self.intentions.write(row);
        }
        if !self.follows.is_empty() {
            self.follows.write(row);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let mut waiting = Self {
            author: row.text()?,
            at_ms: row.number()?,
            set: sized::read(row)?,
            bases: Encoding::read(row)?,
            approvals: Encoding::read(row)?,
            remarks: vec![],
            seen: vec![],
            intentions: vec![],
            follows: vec![],
        };
        if row.is_at_end() {
            return Some(waiting);
        }
        // Empty fields have one encoding: none.
        waiting.remarks = Encoding::read(row)?;
        if row.is_at_end() {
            return (!waiting.remarks.is_empty()).then_some(waiting);
        }
        waiting.seen = Encoding::read(row)?;
        if row.is_at_end() {
            return (!waiting.seen.is_empty()).then_some(waiting);
        }
        waiting.intentions = Encoding::read(row)?;
        if row.is_at_end() {
            return (!waiting.intentions.is_empty()).then_some(waiting);
        }
        waiting.follows = Encoding::read(row)?;
        (!waiting.follows.is_empty()).then_some(waiting)
    }
}

impl RowState for WaitingChange {
    const KIND: &'static str = "a waiting change";
}

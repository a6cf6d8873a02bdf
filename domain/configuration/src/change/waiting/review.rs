//! What others say about a waiting change: comments, and reasons for declining it.
//!
//! ```text
//!   decline  -->  the change cannot take effect  --the same person approves it, or it is proposed again-->  settled
//!   comment  -->  only informs
//! ```
//!
//! Remarks are part of the row of the change and end with it. The audit trail keeps their texts. An emergency change takes effect
//! although it was declined; its record says so. The objection of somebody who has left does not count.

use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::people::Person;
use meridian_access::person::{Lapse, lapse, recorded};
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_core::{actor, encoding, level, limits};

use crate::change::guard::approvals;
use crate::change::permissions::approval::ApprovalPermissions;
use crate::change::permissions::persons::{author, check_approver, person};
use crate::change::plan::read_waiting_row;
use crate::change::set::ChangeSet;
use crate::change::{WaitingChange, permissions};
use crate::key::Key;
use crate::name::ChangeId;
use crate::reader::{DecodedRow, RowReader};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState as _, WriteStamp};

/// The maximum number of remarks on a change.
pub const REMARKS_MAX: usize = 100;

/// What somebody has said about a waiting change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    pub author: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    pub text: Box<str>,
    pub verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Comment,
    /// The change cannot take effect.
    Declined,
    /// The change was declined, and approved or proposed again since then.
    Settled,
    /// A [later step](super::overdue_steps) for its values holds the change until it is
    /// proposed again. No exception passes this, and it does not depend on its author.
    Overruled,
}

impl Remark {
    pub(crate) fn is_objection(&self) -> bool {
        matches!(self.verdict, Verdict::Declined | Verdict::Overruled)
    }
}

encoding! {
    struct Remark { author, at_ms, text, verdict }
    enum Verdict { 0 => Comment, 1 => Declined, 2 => Settled, 3 => Overruled }
}

/// Adds a remark to a waiting change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddRemark {
    pub change: ChangeId,
    /// The hash of the change that the caller declines; `None` for a comment.
    pub declined: Option<Box<str>>,
    pub text: Box<str>,
}

impl FeatureWrite for AddRemark {
    fn describe(&self) -> Description {
        let verb = if self.declined.is_some() { "decline" } else { "comment on" };
        Description::new(format!("{verb} the change {}", self.change)).because(&self.text)
    }

    /// Those who could approve a change may decline it. They and those who could propose it may comment on it.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let approving = ApprovalPermissions::of(view, &self.change)?.required_from(caller);
        if self.declined.is_none()
            && let Some(caller) = caller
            && !is_allowed(&caller.rights, &approving)
        {
            let (reader, mut required) = (RowReader::of(view), Requirements::new());
            permissions::pending_change(&reader, &self.change, Verb::Propose, &mut required)?;
            return Ok(required);
        }
        Ok(approving)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CHANGE_COMMENTS)?;
        let reader = RowReader::of(view);
        let (held, mut waiting) = read_waiting_row(&reader, &self.change)?;
        let caller = author(call)?;
        if let Some(hash) = &self.declined {
            let reviewer = check_approver(view, call.principal, &waiting.author, &caller)?;
            // An objection to the edits holds for any effect.
            if **hash != waiting.set.hash() {
                approvals::seen_by(&reader, &waiting, call.principal, &caller, hash, call.now_ms)?;
            }
            let mut valid = vec![];
            for approval in waiting.approvals {
                if person(view, &approval.approver)? != reviewer {
                    valid.push(approval);
                }
            }
            waiting.approvals = valid;
            settle(view, &mut waiting, &reviewer)?;
        }
        self.check(&waiting)?;
        waiting.remarks.push(Remark {
            author: caller,
            at_ms: call.now_ms,
            text: self.text.trim().into(),
            verdict: if self.declined.is_some() { Verdict::Declined } else { Verdict::Comment },
        });
        // The stamps say when others have proposed and approved it (`standing`).
        let row = Row::new(waiting.encode(), dated_stamps(&held));
        let put = Op::put(Space::CONFIG, Key::Waiting(self.change.clone()).encode(), row.encode());
        Ok(Txn::guarded(reader.preconditions()?, vec![put]))
    }
}

impl AddRemark {
    fn check(&self, waiting: &WaitingChange) -> Result<(), ConfigRejection> {
        if self.text.trim().is_empty() {
            let what = match self.declined {
                Some(_) => "a reason: say what has to be different",
                None => "the text of the comment",
            };
            return Err(ConfigRejection::Incomplete { what });
        }
        if self.text.len() > limits::REASON_BYTES_MAX {
            return Err(ConfigRejection::TooLarge {
                what: "a comment".into(),
                size: self.text.len(),
                unit: "bytes",
                limit: limits::REASON_BYTES_MAX,
            });
        }
        // The author can comment, too. Comments must leave room for objections.
        let limit = if self.declined.is_some() { 2 * REMARKS_MAX } else { REMARKS_MAX };
        if waiting.remarks.len() >= limit {
            return Err(ConfigRejection::TooMany { what: "comments on one change", limit });
        }
        Ok(())
    }
}

/// The stamps of a row, with the revision of the row where they refer to it.
pub(crate) fn dated_stamps(held: &DecodedRow) -> Vec<WriteStamp> {
    let stamps = held.row.stamps.iter().map(|stamp| WriteStamp {
        revision: if stamp.revision == 0 { held.revision } else { stamp.revision },
        ..stamp.clone()
    });
    stamps.collect()
}

/// Ends the objections of a person.
pub(crate) fn settle(
    view: &dyn View,
    waiting: &mut WaitingChange,
    reviewer: &str,
) -> Result<(), Rejection> {
    for remark in &mut waiting.remarks {
        if remark.verdict == Verdict::Declined && *person(view, &remark.author)? == *reviewer {
            remark.verdict = Verdict::Settled;
        }
    }
    Ok(())
}

/// The remarks on a change that is proposed again. Objections end, unless a write only joins the
/// declined ones.
pub(crate) fn of_earlier_proposal(earlier: WaitingChange, set: &ChangeSet) -> Vec<Remark> {
    let mut remarks = earlier.remarks;
    if set.prepared().is_some_and(|writes| writes.len() > 1) {
        return remarks;
    }

    for remark in &mut remarks {
        if remark.is_objection() {
            remark.verdict = Verdict::Settled;
        }
    }
    remarks
}

/// The rejection of a change because of an objection.
pub(crate) fn declined(waiting: &WaitingChange, objection: &Remark) -> ConfigRejection {
    let (who, text) = (actor::name(&objection.author), objection.text.to_string());
    let id = waiting.set.id.to_string();
    if objection.verdict == Verdict::Overruled {
        return ConfigRejection::Overruled { id, who, text };
    }
    ConfigRejection::Declined { id, who, text }
}

/// The first objection that holds a change up. An emergency change passes most of them.
pub fn blocking_objection<'w>(
    view: &dyn View,
    waiting: &'w WaitingChange,
) -> Result<Option<&'w Remark>, Rejection> {
    let mut standing = standing_objections(view, waiting)?.into_iter();
    Ok(standing.find(|it| !waiting.set.break_glass || it.verdict == Verdict::Overruled))
}

/// The objections that block a change.
pub fn standing_objections<'w>(
    view: &dyn View,
    waiting: &'w WaitingChange,
) -> Result<Vec<&'w Remark>, Rejection> {
    let mut standing = vec![];
    for objection in waiting.objections() {
        standing.extend(lapse_of(view, objection)?.is_none().then_some(objection));
    }
    Ok(standing)
}

/// Why the author of an objection cannot be asked any more. Losing a role or a token is no such
/// reason: it must not silence a reviewer.
pub(crate) fn lapse_of(view: &dyn View, objection: &Remark) -> Result<Option<Lapse>, Rejection> {
    if objection.verdict == Verdict::Overruled {
        return Ok(None);
    }
    let author = recorded(view, &objection.author)?;
    if Person::behind(view, &author)?.is_disabled() {
        return Ok(Some(Lapse::Disabled));
    }
    // A new user with the same name can settle the objection.
    lapse(view, &author.person, Revision::MAX)
}

impl WaitingChange {
    /// Why others have declined it.
    pub fn objections(&self) -> impl Iterator<Item = &Remark> {
        self.remarks.iter().filter(|remark| remark.is_objection())
    }
}

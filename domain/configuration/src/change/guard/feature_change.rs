//! Edits of configuration and the rows of a feature as one change, such as the rule of an
//! experiment and its state.
//!
//! The rows become a [`PreparedWrite`] among the edits, so approvals, history and conflicts need
//! nothing of their own. The edits are repeated on a changed layer as in every waiting change; the
//! rows must not have changed.

use meridian_access::authorize::authorize;
use meridian_access::reach::Setting;
use meridian_access::request::Call;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;

use super::declared_reach::setting_row;
use super::prepared_write::PreparedWrite;
use crate::change::set::{ChangeSet, Edit};
use crate::change::{ChangeOperation, ConfigIntent, permissions, plan};
use crate::name::ChangeId;

/// A write of a feature that declares [`Reach::Change`](meridian_access::reach::Reach::Change).
#[derive(Debug)]
pub struct FeatureChange {
    /// The name of the change, unless it is proposed under another one.
    pub id: ChangeId,
    /// The reason, unless the caller gives one.
    pub summary: String,
    pub edits: Vec<Edit>,
    /// The rows of the feature, with comparisons of single rows.
    pub rows: Txn,
    /// What the rows mean, for approvers and the history.
    pub setting: Setting,
    /// Whether the setting needs the approvals by itself, because it decides about later changes.
    pub needs_approvals: bool,
}

impl FeatureChange {
    /// Commits or proposes the change, as the options of the call say.
    pub fn plan(self, call: Call<'_>) -> Result<Txn, Rejection> {
        let Call { view, principal, guard: options, .. } = call;
        let Self { id, summary, mut edits, mut rows, setting, needs_approvals } = self;

        if needs_approvals || options.propose.is_some() {
            view.cluster().require_level(level::EXPERIMENT_CHANGES)?;
            let prepared = PreparedWrite::of(view, view, &rows, Some(setting_row(&setting)))?;
            edits.push(Edit::Prepared(prepared));
            rows = Txn::default();
        }
        if edits.is_empty() {
            return Ok(rows);
        }

        // An emergency needs a reason of its own.
        let has_reason = !options.reason.is_empty() || options.break_glass;
        let set = ChangeSet {
            reason: if has_reason { options.reason.into() } else { summary.into() },
            ticket: options.ticket.into(),
            break_glass: options.break_glass,
            ..ChangeSet::new(options.propose.map_or(Ok(id), ChangeId::new)?, edits)
        };
        let operation = match options.propose {
            Some(_) => ChangeOperation::Propose(set),
            None => ChangeOperation::Commit(set),
        };

        // The permissions of the feature's request were chosen without these options.
        if options.propose.is_some() || options.break_glass {
            for required in &permissions::write_by(view, &operation, principal.caller())? {
                authorize(view, principal, required)?;
            }
        }

        let change = plan::plan(call, &ConfigIntent { operation })?;
        let compares = [change.compares, rows.compares].concat();
        Ok(Txn::guarded(compares, [change.success, rows.success].concat()))
    }
}

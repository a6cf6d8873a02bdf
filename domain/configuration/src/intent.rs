//! Changes of configuration as writes of a feature.

use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::change::{ChangeOperation, ConfigIntent, permissions, plan};
use crate::reader::RowReader;

impl FeatureWrite for ConfigIntent {
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        permissions::write_by(view, &self.operation, caller)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    /// The leader applies scheduled changes when they are due. Missing approvals still block them.
    fn is_allowed_for_system(&self) -> bool {
        matches!(self.operation, ChangeOperation::Apply { .. })
    }

    /// A change that waits for approval can be proposed, approved and applied if it only removes something.
    fn frees_space(&self, call: Call<'_>) -> bool {
        let rows = RowReader::of(call.view);
        match &self.operation {
            ChangeOperation::Commit(set) | ChangeOperation::Propose(set) => {
                set.only_removes(&rows, call.now_ms)
            }
            ChangeOperation::Rebase { change }
            | ChangeOperation::Approve { change, .. }
            | ChangeOperation::Apply { change } => {
                let waiting = plan::read_waiting(&rows, change);
                waiting.is_ok_and(|waiting| waiting.set.only_removes(&rows, call.now_ms))
            }
            ChangeOperation::Withdraw { .. } => true,
        }
    }

    /// A file is stored beside its values, and both again in the history.
    fn growth(&self) -> usize {
        4
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        plan::plan(call, self)
    }
}

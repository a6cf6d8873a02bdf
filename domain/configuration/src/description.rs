//! Changes of configuration in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::change::guard::exception_uses::ReviewException;
use crate::change::guard::exchange::{ExchangeStep, RecordExchange};
use crate::change::review::AddRemark;
use crate::change::set::schema::SchemaEdit;
use crate::change::set::{ChangeSet, Edit};
use crate::change::{ChangeOperation, ConfigIntent};

/// The number of edits that the description of a change names.
const EDITS_NAMED_MAX: usize = 5;

fn with_edits(verb: &str, set: &ChangeSet) -> Description {
    let kind = if set.break_glass { "emergency change" } else { "change" };
    let more = set.edits.len().checked_sub(EDITS_NAMED_MAX).filter(|more| *more > 0);
    let named = set.edits.iter().take(EDITS_NAMED_MAX).map(|each| Some(edit(each)));
    let parts = named.chain([more.map(|more| format!("and {more} more"))]);
    Description::listing(&format!("{verb} the {kind} {}", set.id), parts).because(&set.reason)
}

/// Paths inside documents are left out: their names can be data, which auditors may not read.
fn edit(edit: &Edit) -> String {
    match edit {
        Edit::SetContent { layer, .. }
        | Edit::SetPath { layer, .. }
        | Edit::UnsetPath { layer, .. } => format!("edit {layer}"),
        Edit::RemoveContent { layer, .. } => format!("remove {layer}"),
        Edit::SetEnvironment { name, state, .. } => {
            format!("set the environment {name} (approvals: {})", state.approvals)
        }
        Edit::RemoveEnvironment { name } => format!("remove the environment {name}"),
        Edit::SetApplication { name, .. } => format!("set the application {name}"),
        Edit::RemoveApplication { name } => format!("remove the application {name}"),
        Edit::SetFreeze { name, .. } => format!("set the freeze window {name}"),
        Edit::RemoveFreeze { name } => format!("remove the freeze window {name}"),
        Edit::KeepHistory { .. } => "set the retention of the history".into(),
        Edit::SetLabel { name, .. } => format!("set the label {name}"),
        Edit::RemoveLabel { name } => format!("remove the label {name}"),
        Edit::Revert { change, .. } => format!("revert {change}"),
        Edit::Restore { application: Some(name), .. } => {
            format!("restore an earlier state of {name}")
        }
        Edit::Restore { .. } => "restore an earlier state".into(),
        Edit::RefuseExceptions { environment, .. } => {
            format!("set the exceptions that {environment} refuses")
        }
        Edit::AllowExchange { tenant } => format!("allow an exchange with the tenant {tenant}"),
        Edit::Prepared(write) => write
            .keys()
            .next()
            .map_or_else(|| "change a setting".into(), |key| format!("change {key}")),
        Edit::RemoveSecret { name, .. } => format!("delete the secret {name}"),
        Edit::SetSecret(edit) => format!("set the secret {}", edit.name),
        Edit::Schema(SchemaEdit::Put { name, .. }) => format!("set the schema {name}"),
        Edit::Schema(SchemaEdit::Remove { name }) => format!("remove the schema {name}"),
        Edit::Schema(SchemaEdit::Bind { layer, .. }) => format!("bind {layer} to a schema"),
        Edit::Schema(SchemaEdit::Unbind { layer }) => format!("unbind {layer} from its schema"),
        Edit::Schema(SchemaEdit::BindKeys { keys, .. }) => format!("bind {keys} to a schema"),
        Edit::Schema(SchemaEdit::UnbindKeys { keys }) => format!("unbind {keys} from its schema"),
    }
}

impl Describe for ConfigIntent {
    fn describe(&self) -> Description {
        match &self.operation {
            ChangeOperation::Commit(set) => with_edits("commit", set),
            ChangeOperation::Propose(set) if set.not_before_ms != 0 => with_edits("schedule", set),
            ChangeOperation::Propose(set) => with_edits("propose", set),
            ChangeOperation::Rebase { change } => {
                Description::new(format!("rebase the change {change}"))
            }
            ChangeOperation::Approve { change, .. } => {
                Description::new(format!("approve the change {change}"))
            }
            ChangeOperation::Apply { change } => {
                Description::new(format!("apply the change {change}"))
            }
            ChangeOperation::Withdraw { change } => {
                Description::new(format!("withdraw the change {change}"))
            }
        }
    }
}

impl Describe for AddRemark {
    fn describe(&self) -> Description {
        let verb = if self.declined.is_some() { "decline" } else { "comment on" };
        Description::new(format!("{verb} the change {}", self.change)).because(&self.text)
    }
}

impl Describe for ReviewException {
    fn describe(&self) -> Description {
        Description::new(format!("review the exception of the change {}", self.change))
            .because(&self.text)
    }
}

impl Describe for RecordExchange {
    fn describe(&self) -> Description {
        let verb = match self.step {
            ExchangeStep::Before => "prepare",
            ExchangeStep::After { .. } => "record",
        };
        Description::new(format!("{verb} the exchange with the tenant {}", self.other))
            .because(&self.reason)
    }
}

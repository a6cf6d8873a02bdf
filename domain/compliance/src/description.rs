//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::evaluation::StoreRun;
use crate::request::{ChangeRecord, RecordChange};
use crate::tag::Tag;

impl Describe for ChangeRecord {
    fn describe(&self) -> Description {
        let names =
            |tags: &[Tag]| tags.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let (what, reason) = match &self.change {
            RecordChange::Attest { control, item, owner, statement, .. } => {
                let item = if item.is_empty() { String::new() } else { format!(" for {item}") };
                (format!("attest the control {}{item}, owned by {owner}", control.id), &**statement)
            }
            RecordChange::Except { control, owner, reason, expires } => (
                format!("except the control {} until {expires}, owned by {owner}", control.id),
                &**reason,
            ),
            RecordChange::RemoveAttestation { control, item } => {
                (format!("remove the attestation of the control {} {item}", control.id), "")
            }
            RecordChange::RemoveException { control } => {
                (format!("remove the exception of the control {}", control.id), "")
            }
            RecordChange::Protect { control, is_on: true } => {
                (format!("protect the control {}", control.id), "")
            }
            RecordChange::Protect { control, is_on: false } => {
                (format!("end the protection of the control {}", control.id), "")
            }
            RecordChange::Tag { add, remove } => (
                format!("add the compliance tags [{}] and remove [{}]", names(add), names(remove)),
                "",
            ),
        };
        let environment = Some(&self.environment).filter(|name| !name.is_empty());
        Description::new(what.trim_end()).within(environment).because(reason)
    }
}

impl Describe for StoreRun {
    fn describe(&self) -> Description {
        let Self { day, .. } = self;
        Description::new(format!("store the results of the compliance controls of {day}"))
    }
}

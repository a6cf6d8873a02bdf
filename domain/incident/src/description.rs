//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::freeze::EmergencyFreeze;
use crate::halt::{CopyHalt, Resume, SetHalt};
use crate::request::{OpenIncident, UpdateIncident};
use crate::run::request::{AdvanceRun, ConfirmStep, Confirmation, StartRun, StopRun};
use crate::run::{Kind, Transition};

impl Describe for EmergencyFreeze {
    fn describe(&self) -> Description {
        Description::new("freeze changes now")
            .within(self.environment.as_ref())
            .because(&self.reason)
    }
}

impl Describe for SetHalt {
    fn describe(&self) -> Description {
        Description::new(format!("halt the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }
}

impl Describe for Resume {
    fn describe(&self) -> Description {
        Description::new(format!("resume the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }
}

impl Describe for CopyHalt {
    fn describe(&self) -> Description {
        match &self.halt {
            Some(halt) => Description::new("follow the halt of the cluster").because(&halt.reason),
            None => Description::new("follow the end of the halt of the cluster"),
        }
    }
}

impl Describe for OpenIncident {
    fn describe(&self) -> Description {
        Description::new(format!("open an incident of severity {}", self.severity))
            .within(self.environment.as_ref())
            .because(&self.title)
    }
}

impl Describe for UpdateIncident {
    fn describe(&self) -> Description {
        let changes = &self.changes;
        let part = |is_changed: bool, name: &str| is_changed.then(|| name.to_owned());
        Description::listing(
            &format!("update the incident {}", self.number),
            [
                part(!changes.title.is_empty(), "title"),
                changes.severity.map(|severity| format!("severity {severity}")),
                changes.status.map(|status| format!("status {}", status.name())),
                part(!changes.roles.is_empty(), "roles"),
                part(!changes.note.is_empty(), "note"),
                part(!changes.new_actions.is_empty(), "new actions"),
                part(!changes.finished_actions.is_empty(), "finished actions"),
            ],
        )
    }
}

impl Describe for StartRun {
    fn describe(&self) -> Description {
        let kind = match self.kind {
            Kind::Runbook => "procedure",
            Kind::Chaos => "chaos experiment",
        };
        Description::new(format!("start the {kind} {} of {}", self.name, self.source))
    }
}

impl Describe for ConfirmStep {
    fn describe(&self) -> Description {
        let Self { run, step, confirmation, note } = self;
        Description::new(match confirmation {
            Confirmation::Approve => format!("approve the step {step} of the run {run}"),
            Confirmation::Done => format!("mark the step {step} of the run {run} as done"),
            Confirmation::Failed => format!("mark the step {step} of the run {run} as failed"),
        })
        .because(note)
    }
}

impl Describe for StopRun {
    fn describe(&self) -> Description {
        let Self { run, reason, .. } = self;
        Description::new(format!("stop the run {run}")).because(reason)
    }
}

impl Describe for AdvanceRun {
    fn describe(&self) -> Description {
        let (what, step, why) = match &self.transition {
            Transition::Begin { step } => ("begin", step, ""),
            Transition::Skip { step } => ("skip", step, ""),
            Transition::Propose { step } => ("propose the change of", step, ""),
            Transition::Apply { step } => ("apply the change of", step, ""),
            Transition::Revert { step } => ("revert changes in", step, ""),
            Transition::Done { step } => ("finish", step, ""),
            Transition::Failed { step, why } => ("record the failure of", step, &**why),
            Transition::Troubled { step, why } => ("record a problem of", step, &**why),
            Transition::Violated { step, why, .. } => {
                ("record a violated condition of", step, &**why)
            }
            Transition::Calm { step } => ("record that the conditions hold again in", step, ""),
            Transition::Stop { why } => {
                return Description::new(format!("stop the run {}", self.run)).because(why);
            }
        };
        Description::new(format!("{what} step {} of the run {}", step.saturating_add(1), self.run))
            .because(why)
    }
}

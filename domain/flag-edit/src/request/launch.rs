//! The first rules of a new flag, in the change that creates it.
//!
//! A new flag replaces the default in the code of programs, so it needs the approvals of protected environments even while it is off.
//! With a launch, the same approvals cover its rollout.

use meridian_access::request::Call;
use meridian_configuration::layer::Place;
use meridian_configuration::query::When;
use meridian_core::rejection::Rejection;
use meridian_flags::limits::RULES_MAX;

use super::{FlagEdits, Operation, PreparedEdits};
use crate::difference;
use crate::rejection::FlagRejection;
use crate::rule::{Rollout, RuleChange};

/// What follows the creation of a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Launch {
    /// The layer that gets the rules: that of the flag, or any other if the flag is in the defaults.
    pub place: Place,
    pub rules: Vec<RuleChange>,
    /// It is tried after the rules.
    pub rollout: Option<Rollout>,
}

impl Launch {
    /// The same request for the layer that gets the rules.
    pub(super) fn request(&self, creation: &FlagEdits) -> FlagEdits {
        FlagEdits { place: self.place.clone(), launch: None, ..creation.clone() }
    }

    fn check(&self, creation: &FlagEdits) -> Result<(), FlagRejection> {
        let why = if !matches!(creation.operation, Operation::Create(_)) {
            "only a new flag can have a launch".into()
        } else if creation.place != Place::Defaults && creation.place != self.place {
            format!("create the flag in the defaults or in {}, where it is rolled out", self.place)
        } else if self.rules.len() > RULES_MAX {
            format!("a flag has at most {RULES_MAX} rules")
        } else {
            return Ok(());
        };
        Err(FlagRejection::input(why))
    }

    /// The edits that create the flag and give it its rules.
    pub(super) fn edits(
        &self,
        creation: &FlagEdits,
        call: Call<'_>,
    ) -> Result<PreparedEdits, Rejection> {
        self.check(creation)?;
        let (at, mut step, mut notices) = (creation.pointer(), self.request(creation), vec![]);
        let present = creation.definitions(call.view, When::Now)?;
        let mut after = (*step.definitions(call.view, When::Now)?).clone();
        let held = present.at(&at).or_else(|| after.at(&at));
        let mut created = creation.changes(held, call.now_ms, &mut notices)?;
        difference::write(&mut after, &at, &created, true);
        let without_rules = after.at(&at).cloned();
        let rules = self.rules.iter().cloned().map(Operation::Rule);
        for operation in rules.chain(self.rollout.clone().map(Operation::Rollout)) {
            step.operation = operation;
            let changes = step.changes(after.at(&at), call.now_ms, &mut notices)?;
            difference::write(&mut after, &at, &changes, true);
        }
        step.check(&after)?;
        let mut launched = vec![];
        difference::collect(&at, without_rules.as_ref(), after.at(&at), &mut launched);
        if self.place == creation.place {
            created.append(&mut launched);
        }
        let mut edits = creation.edits(call.view, &created)?;
        if !launched.is_empty() {
            edits.extend(step.edits(call.view, &launched)?);
        }
        Ok(PreparedEdits { edits, notices })
    }
}

//! The permission of people on call.
//!
//! Halts, emergency freezes, incidents and runs have paths of their own in the space `config`: `halt`, `freeze/emergency`,
//! `incident`, `runbook/NAME`, `chaos/NAME`. The verb `apply` is sufficient, which the role `meridian:operator` contains, and so is
//! `write`, which `meridian:editor` contains. Nobody on call should need a second role first.

use meridian_access::decide::is_allowed;
use meridian_access::principal::Caller;
use meridian_configuration::paths::path;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;

/// The requirement for an action of somebody on call.
pub(crate) fn on_call(caller: Option<&Caller>, at: &str) -> Requirements {
    let write = path(Verb::Write, at.into());
    let may_write =
        caller.is_some_and(|caller| is_allowed(&caller.rights, std::slice::from_ref(&write)));
    let required = if may_write { write } else { path(Verb::Apply, at.into()) };
    Requirements::from_iter([required])
}

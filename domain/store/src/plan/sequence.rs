//! Several writes in one log entry, so that no reader sees the state between them.
//!
//! ```text
//!   stored rows --plan 1--> planned rows --plan 2--> planned rows ..      each with all checks of a single write
//!   one entry:   compares of all steps, operations 1 | operations 2 | ..  one revision for each
//! ```
//!
//! The steps are not merged into one transaction, because the history of a feature has one write for each revision. Members
//! publish their state only between entries, so readers move from the revision before the first step to that of the last one.
//!
//! Other writes can be applied between planning and applying. The compares of later steps would then name the wrong revisions,
//! so they are moved to the first step, as conditions on the stored rows.

use std::sync::Arc;

use meridian_access::request::{Call, FeatureWrite};
use meridian_audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_core::after::After;
use meridian_core::command::{Command, Step};
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Operand, Relation, Txn};
use meridian_core::view::View;
use meridian_core::{level, limits};

use crate::intent::Intent;
use crate::plan::{self, Checks};

/// Plans writes, and fails if the first one is rejected. Each further step is the first remaining write that is accepted by then.
/// The others are left out, as are those above the [limit](limits::SEQUENCE_STEPS_MAX): the caller finds them still pending.
pub(super) fn plan(
    checks: &Checks,
    call: Call<'_>,
    writes: &[Arc<dyn FeatureWrite>],
) -> Result<Vec<Step>, Rejection> {
    call.view.cluster().require_level(level::SEQUENCES)?;
    let writes = writes.get(..limits::SEQUENCE_STEPS_MAX).unwrap_or(writes);
    let Some((first, later)) = writes.split_first() else { return Ok(vec![]) };

    let mut first = plan_step(checks, call, first)?;
    let Following { compares, steps } = plan_after(checks, call, &first.txn, later);
    first.txn = Txn::guarded([first.txn.compares, compares].concat(), first.txn.success);
    Ok([first].into_iter().chain(steps).collect())
}

/// The steps after a transaction.
#[derive(Default)]
struct Following {
    /// Their conditions on the state before that transaction.
    compares: Vec<Compare>,
    steps: Vec<Step>,
}

/// Plans writes on the state that a transaction will leave.
fn plan_after(
    checks: &Checks,
    call: Call<'_>,
    earlier: &Txn,
    writes: &[Arc<dyn FeatureWrite>],
) -> Following {
    let mut after = After::new(call.view, &earlier.success);
    let next = writes.iter().enumerate().find_map(|(index, write)| {
        Some((index, plan_step(checks, Call { view: &after, ..call }, write).ok()?))
    });
    let Some((index, mut next)) = next else { return Following::default() };
    let mut rest = writes.to_vec();
    rest.remove(index);

    // Each step builds its own indexes, and all views live until the last step is planned.
    after.drop_indexes();
    let planned = Call { view: &after, ..call };
    let Following { compares, steps } = plan_after(checks, planned, &next.txn, &rest);
    let own = std::mem::take(&mut next.txn.compares);
    next.txn.failure.clear();
    Following {
        compares: own.into_iter().chain(compares).filter_map(|it| before(&after, it)).collect(),
        steps: [next].into_iter().chain(steps).collect(),
    }
}

fn plan_step(
    checks: &Checks,
    call: Call<'_>,
    write: &Arc<dyn FeatureWrite>,
) -> Result<Step, Rejection> {
    let planned = plan::plan(checks, call, Intent::Feature(Arc::clone(write)))?;
    let Command::Txn(txn) = planned.command else { return Err(Rejection::UnknownProposal) };
    let mut operation = write.describe().operation.into();
    truncate(&mut operation, TEXT_BYTES_MAX);
    Ok(Step { txn, operation })
}

/// Converts a compare of the state after a transaction into one of the state before it. `None` if the transaction itself makes
/// it true.
fn before(after: &After<'_>, mut compare: Compare) -> Option<Compare> {
    if compare.range.is_single() && after.changes(compare.space, &compare.range) {
        return None;
    }
    // "No row was written after this view".
    if let (Relation::Less, Operand::Mod(first)) = (compare.relation, &mut compare.operand) {
        *first = after.revision().min(*first);
    }
    Some(compare)
}

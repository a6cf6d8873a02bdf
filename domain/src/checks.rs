//! The checks that features add to the plan of every write, in their order.

use meridian_access::check::Origin;
use meridian_access::request::{Call, FeatureWrite};
use meridian_configuration::change::guard::joined_writes;
use meridian_configuration::validation::raw_keys;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_incident::run::names;
use meridian_secret::object::squash::squash;
use meridian_store::plan::Checks;

use crate::pending;

/// The checks of the shipped program.
pub const CHECKS: Checks = Checks {
    plan_feature: plan_with_guard,
    // The controls are last, because they must see everything that the others have added.
    after: &[schemas, overrule_pending_work, names_of_runs, compliance_controls],
};

/// Applies approvals and freeze windows.
fn plan_with_guard(call: Call<'_>, write: &dyn FeatureWrite) -> Result<Txn, Rejection> {
    joined_writes::plan(call, write, squash)
}

fn schemas(call: Call<'_>, origin: Origin<'_>, txn: &mut Txn) -> Result<(), Rejection> {
    match origin {
        Origin::Keys => raw_keys::check_txn(call.view, txn),
        Origin::Access | Origin::Feature(_) => Ok(()),
    }
}

fn overrule_pending_work(
    call: Call<'_>,
    origin: Origin<'_>,
    txn: &mut Txn,
) -> Result<(), Rejection> {
    if let Origin::Feature(write) = origin {
        pending::overrule(call, write, txn);
    }
    Ok(())
}

fn names_of_runs(call: Call<'_>, origin: Origin<'_>, txn: &mut Txn) -> Result<(), Rejection> {
    match origin {
        Origin::Feature(write) if !write.is_stop() => names::check(call.view, txn),
        _ => Ok(()),
    }
}

fn compliance_controls(call: Call<'_>, origin: Origin<'_>, txn: &mut Txn) -> Result<(), Rejection> {
    match origin {
        Origin::Keys => Ok(()),
        Origin::Feature(write) if write.is_stop() => Ok(()),
        Origin::Access | Origin::Feature(_) => meridian_compliance::guard::check(call.view, txn),
    }
}

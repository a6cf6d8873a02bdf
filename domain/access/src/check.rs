//! The interface by which a feature inspects the writes of the store and of other features.

use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;

use crate::request::{Call, FeatureWrite};

/// The kind of request for which a transaction was planned.
#[derive(Clone, Copy)]
pub enum Origin<'w> {
    /// A put or a transaction of a client.
    Keys,
    /// A change of users, roles, tokens or policies.
    Access,
    Feature(&'w dyn FeatureWrite),
}

/// Rejects a planned transaction, or adds to it. The caller has already been authorized.
///
/// A check is pure. It runs for every put, so it must return quickly from writes that do not concern it.
pub type Check = fn(Call<'_>, Origin<'_>, &mut Txn) -> Result<(), Rejection>;

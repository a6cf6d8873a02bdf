//! What a member has counted within an hour.

use std::collections::BTreeMap;

use meridian_core::codec::StoredRow;
use meridian_core::encoding;

use crate::usage::Usage;

/// The name of a batch: a batch is stored once, however often it is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchId {
    /// The random number of the process that has counted.
    pub incarnation: u64,
    /// Increases with each batch of the process.
    pub number: u64,
}

/// The usage of tenants, by their ids.
pub type TenantUsage = BTreeMap<u32, Usage>;

/// What a member has counted within an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub id: BatchId,
    /// The hours from 1970 to the counted one, by the clock of the member.
    pub hour: u32,
    pub tenants: TenantUsage,
}

encoding! {
    struct BatchId { incarnation, number }
    struct Batch { id, hour, tenants }
}
impl StoredRow for Batch {}

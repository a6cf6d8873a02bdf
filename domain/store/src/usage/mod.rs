//! What a tenant has used. Members count it, and a feature may store and price it.

pub mod batch;

use meridian_core::name::TenantId;
use meridian_core::{encoding, rejections};

/// The usage of a tenant, or of the cluster itself ([`CLUSTER`]), in some period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Requests that only read.
    pub reads: u64,
    /// Requests that write.
    pub writes: u64,
    /// The bytes of requests.
    pub received: u64,
    /// The bytes of responses.
    pub sent: u64,
    /// The sum of the time of all open watches, in milliseconds.
    pub watch_ms: u64,
    /// The stored bytes with earlier versions, multiplied by the seconds for which they were stored.
    pub byte_seconds: u64,
    /// The number of keys, multiplied by the seconds.
    pub key_seconds: u64,
    /// The processor time of the members in milliseconds. Only in the usage of the cluster.
    pub processor_ms: u64,
    /// The resident memory of the members in bytes, multiplied by the seconds. Only in the usage of the cluster.
    pub memory_byte_seconds: u64,
}

/// The usage that belongs to no tenant: the cluster's own writes, health checks, rejected callers.
pub const CLUSTER: TenantId = TenantId::SYSTEM;

encoding! {
    struct Usage {
        reads, writes, received, sent, watch_ms, byte_seconds, key_seconds, processor_ms,
        memory_byte_seconds
    }
}

/// The processor time that requests need, in microseconds. Those of reads and writes are measured with 512 clients
/// (`docs/performance.md`), the others are estimates. They compare tenants with each other.
mod weight {
    pub const READ: u64 = 30;
    pub const WRITE: u64 = 120;
    pub const KIB: u64 = 1;
    pub const WATCH_HOUR: u64 = 500;
}

impl Usage {
    pub fn add(&mut self, other: &Self) {
        let pairs = [
            (&mut self.reads, other.reads),
            (&mut self.writes, other.writes),
            (&mut self.received, other.received),
            (&mut self.sent, other.sent),
            (&mut self.watch_ms, other.watch_ms),
            (&mut self.byte_seconds, other.byte_seconds),
            (&mut self.key_seconds, other.key_seconds),
            (&mut self.processor_ms, other.processor_ms),
            (&mut self.memory_byte_seconds, other.memory_byte_seconds),
        ];
        for (own, other) in pairs {
            *own = own.saturating_add(other);
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The work that the usage causes, in units of about a microsecond of processor time. Timing each request would cost more than
    /// it tells.
    pub fn work_units(&self) -> u64 {
        let parts = [
            self.reads.saturating_mul(weight::READ),
            self.writes.saturating_mul(weight::WRITE),
            self.received.saturating_add(self.sent) / 1_024 * weight::KIB,
            self.watch_ms / 3_600 * weight::WATCH_HOUR / 1_000,
        ];
        parts.into_iter().fold(0, u64::saturating_add)
    }
}

rejections! {
    /// Why a tenant may not use more.
    pub enum UsageRejection {
        /// The rate limit of a tenant that has used up its budget.
        #[error("meridian: {tenant} has used up its budget, so each member accepts {rate} of its requests per second")]
        BudgetUsed { tenant: String, rate: u64 } => LimitReached Request "COST_BUDGET_USED",
            "raise the budget in `meridian/tenant-cost-allocation` of the tenant `default`, or wait for the next month";
    }
}

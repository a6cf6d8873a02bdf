//! Tenants: isolated stores, each with its own keyspace, revision counter, leases, quota and history.

use crate::limits;
use crate::name::{TenantId, TenantName};
use crate::stamp::Stamp;

/// The limits of one tenant. Zero is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The size of all existing keys and values in bytes, plus [`crate::limits::PUT_OVERHEAD_BYTES`] for each. Apply checks
    /// this size. The member that receives a write also counts old versions.
    pub bytes: u64,
    /// The number of existing keys.
    pub keys: u64,
    /// The number of open watches per member.
    pub watchers: u64,
    /// The number of requests per second and member.
    pub requests_per_second: u64,
}

impl Quota {
    /// The quota for alerts, halts and incidents: they are needed most when the tenant is full.
    #[must_use]
    pub fn with_reserve(self) -> Self {
        self.plus(limits::RESERVED_BYTES, limits::RESERVED_KEYS)
    }

    /// The quota for what operators need to make space in a full tenant. It leaves most of the reserve to alerts and halts.
    #[must_use]
    pub fn with_operator_reserve(self) -> Self {
        self.plus(limits::OPERATOR_RESERVED_BYTES, limits::OPERATOR_RESERVED_KEYS)
    }

    pub(crate) fn plus(self, bytes: u64, keys: u64) -> Self {
        let add = |limit: u64, reserve: u64| match limit {
            0 => 0,
            limit => limit.saturating_add(reserve),
        };
        Self { bytes: add(self.bytes, bytes), keys: add(self.keys, keys), ..self }
    }
}

/// The resource that a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaKind {
    /// [`Quota::bytes`].
    Bytes,
    /// [`Quota::bytes`], or the tenant's share of the cluster, if old versions use it up.
    OldVersions,
    /// [`Quota::keys`].
    Keys,
    /// [`Quota::watchers`].
    Watchers,
    /// [`Quota::requests_per_second`].
    RequestsPerSecond,
    /// The number of leases, which is limited only by [`crate::limits::LEASES_PER_TENANT_MAX`].
    Leases,
}

impl std::fmt::Display for QuotaKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Bytes => "bytes",
            Self::OldVersions => "bytes with its old versions",
            Self::Keys => "keys",
            Self::Watchers => "watchers",
            Self::RequestsPerSecond => "requests per second",
            Self::Leases => "leases",
        })
    }
}

/// The current usage of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The size of all existing keys and values in bytes, plus [`crate::limits::PUT_OVERHEAD_BYTES`] for each.
    pub bytes: u64,
    /// The number of existing keys in all spaces.
    pub keys: u64,
}

/// The history that automatic compaction keeps. Zero disables a condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The number of revisions to keep.
    pub revisions: u64,
    /// The age up to which revisions are kept, in seconds.
    pub seconds: u64,
}

/// The stored data of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantRecord {
    /// The id; never reused.
    pub id: TenantId,
    /// The name; unique among existing tenants.
    pub name: TenantName,
    pub quota: Quota,
    /// The history that automatic compaction keeps.
    pub retention: Retention,
    /// The time of creation.
    pub created: Stamp,
}

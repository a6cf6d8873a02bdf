//! Views: the interface through which planning and answering read the state.

mod empty;
mod overlay;

pub use self::empty::EmptyView;
pub use self::overlay::Overlay;

use std::any::Any;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::command::{AlarmKind, JournalPosition, MemberRecord, SinkProgress};
use crate::epoch::Epoch;
use crate::key::{KeyRange, Space};
use crate::kv::{LeaseId, Range, RangeReply, RecordedVersion};
use crate::name::TenantName;
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::tenant::{TenantRecord, Usage};

/// An immutable snapshot of one tenant. It is cheap to hold.
///
/// Any thread may read it; reading never blocks a writer, and equal calls return equal results.
pub trait View: Send + Sync {
    fn tenant(&self) -> &TenantRecord;
    /// The tenant's current revision.
    fn revision(&self) -> Revision;
    /// Whether a revision is [only planned](crate::after). Other writes can still take its number, so rows must not store it.
    fn is_planned(&self, _: Revision) -> bool {
        false
    }
    /// The oldest readable revision; zero if the tenant was never compacted.
    fn compacted(&self) -> Revision;
    /// The counter that changes with the tenant's roles, schemas and protected environments.
    fn rules_revision(&self) -> u64;
    fn usage(&self) -> Usage;
    /// Reads keys, with etcd's rules for revisions, order and limit.
    fn range(&self, range: &Range) -> Result<RangeReply, Rejection>;

    /// The last stored version or deletion of a key before a revision, unless it is compacted.
    fn version_before(
        &self,
        _space: Space,
        _key: &[u8],
        _revision: Revision,
    ) -> Result<Option<RecordedVersion>, Rejection> {
        Ok(None)
    }

    /// The stored keys that were written or deleted after a revision that is not compacted. Other keys cost nothing.
    fn changed_keys<'a>(&'a self, _: Space, _: &'a KeyRange, _after: Revision) -> ChangedKeys<'a> {
        Box::new(std::iter::empty())
    }

    /// Whether the version of a key at a revision can be read without the disk. The result can change, so it may only decide on which
    /// thread a read runs.
    fn is_in_memory(&self, _space: Space, _key: &[u8], _revision: Revision) -> bool {
        false
    }
    fn lease(&self, id: LeaseId) -> Option<LeaseView>;
    /// All leases, ascending.
    fn leases(&self) -> Vec<LeaseId>;
    /// The keys attached to a lease, in key order.
    fn lease_keys(&self, id: LeaseId) -> Vec<Bytes>;
    /// A range with all of them, if the lease has any and this view can find it without a list.
    fn lease_range(&self, _id: LeaseId) -> Option<KeyRange> {
        None
    }
    /// The facts of the cluster.
    fn cluster(&self) -> &dyn ClusterView;
    /// Whether the tenant has an enabled audit trail.
    fn is_audited(&self) -> bool {
        false
    }
    /// The number of records in the tenant's audit trail.
    fn audit_size(&self) -> u64 {
        0
    }
    /// A cache of decoded rows. It only saves time: its rows equal those that decoding returns.
    fn row_cache(&self) -> Option<&dyn RowCache> {
        None
    }
    /// Announces that the computation keeps about `bytes` more in memory; long loops without reads announce zero. It fails, as may
    /// every later read, if the member stops the computation. The member then discards the result, so no result depends on it.
    fn spend(&self, _bytes: usize) -> Result<(), Rejection> {
        Ok(())
    }
}

/// Keys in ascending order, each with the revision of its last change.
pub type ChangedKeys<'a> = Box<dyn Iterator<Item = (Bytes, Revision)> + 'a>;

/// A row in the form in which its feature uses it.
pub type CachedRow = Arc<dyn Any + Send + Sync>;

/// A cache of decoded rows. A version of a key never changes, so a row is identified by space, key and revision.
///
/// The feature that owns a space decides which of its rows are worth caching. The cache limits their total size and
/// evicts rows, which are then decoded again.
pub trait RowCache: Send + Sync {
    fn get(&self, space: Space, key: &Bytes, revision: Revision) -> Option<CachedRow>;
    /// Adds a row of `bytes` bytes.
    fn insert(&self, space: Space, key: &Bytes, revision: Revision, bytes: usize, row: CachedRow);
    /// The place for what configuration derives from its rows, such as indexes. It is never evicted, so its parts limit their own size.
    fn derived(&self) -> &OnceLock<CachedRow>;
}

/// An immutable snapshot of the facts of the cluster.
pub trait ClusterView: Send + Sync {
    fn tenant_named(&self, name: &TenantName) -> Option<TenantRecord>;
    /// All tenants with their usage, ordered by name.
    fn tenants(&self) -> Vec<(TenantRecord, Usage)>;
    /// The raised alarms, ordered by member, then kind.
    fn alarms(&self) -> Vec<(u64, AlarmKind)>;
    /// The published records of the members, ordered by id.
    fn members(&self) -> Vec<MemberRecord>;
    /// The tenants with restricted regions, and their allowed regions. Reads every tenant.
    fn residencies(&self) -> Vec<(TenantName, Vec<Box<str>>)> {
        vec![]
    }
    /// Checks that the data of every tenant may be stored in a region, because a member in it
    /// holds the data of all tenants.
    fn check_residency(&self, region: &str) -> Result<(), Rejection> {
        for (tenant, regions) in self.residencies() {
            if !regions.iter().any(|allowed| **allowed == *region) {
                return Err(Rejection::ResidencyTenant { tenant, region: region.into() });
            }
        }
        Ok(())
    }
    /// Whether authentication is enabled in the tenant `default`, which holds the permissions on the cluster. Only
    /// called on views of other tenants.
    fn is_auth_enabled(&self) -> bool {
        false
    }
    /// The level of the cluster, see [`crate::level`].
    fn level(&self) -> u32 {
        0
    }
    /// Rejects a write until all members support its records.
    fn require_level(&self, needed: u32) -> Result<(), Rejection> {
        let level = self.level();
        if level < needed {
            return Err(Rejection::LevelTooLow { level, needed });
        }
        Ok(())
    }
    /// The epoch of the cluster.
    fn epoch(&self) -> Epoch {
        Epoch::default()
    }
    /// Whether a restored cluster got its secret from its data. Otherwise the members of the earlier cluster cannot recognise
    /// it: the copy is from the time before that cluster had a secret.
    fn has_secret_of_its_data(&self) -> bool {
        true
    }
    /// Whether the cluster is muted, see [`crate::epoch`].
    fn is_muted(&self) -> bool {
        false
    }
    /// The applied position of each audit journal, ordered by member and incarnation. A journal that is not the latest
    /// of its member, or whose member has left, is a gap until [`crate::admin::AdminCommand::AuditGap`] accounts for it.
    fn journals(&self) -> Vec<JournalPosition> {
        vec![]
    }
    /// All present and former keys with which members sign checkpoints, ordered by member.
    fn signers(&self) -> Vec<(u64, [u8; 32])> {
        vec![]
    }
    /// The progress of the sinks, ordered by tenant and sink.
    fn sink_progress(&self) -> Vec<SinkProgress> {
        vec![]
    }
    /// The number of records in the audit trail of the cluster.
    fn audit_size(&self) -> u64 {
        0
    }
}

/// The replicated state of a lease. Only the leader knows the remaining time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseView {
    pub id: LeaseId,
    /// The granted time to live.
    pub ttl_seconds: i64,
    /// The remaining time at the last checkpoint; zero if there was none.
    pub checkpoint_seconds: i64,
    /// The number of attached keys.
    pub keys: usize,
}

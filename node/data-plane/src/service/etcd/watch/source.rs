//! The interfaces between the watch service and its member, which tests replace.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use meridian_member::status::RequestError;
use meridian_raft::CurrentAt;
use meridian_storage::fault::Fault;
use meridian_storage::watch::Hub;
use meridian_store::access::Principal;
use meridian_store::command::Commit;
use meridian_store::key::KeyRange;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use tonic::metadata::MetadataMap;

/// A member. All methods may be called from any task and do not block.
pub trait Member: Send + Sync + 'static {
    /// The id of the cluster, for response headers.
    fn cluster_id(&self) -> u64;
    fn member_id(&self) -> u64;
    fn term(&self) -> u64;
    /// Whether this member knows a leader.
    fn has_leader(&self) -> bool;
    /// The latest time at which the published commits are known to have been complete.
    fn current_at(&self) -> Option<CurrentAt>;
    /// Admits a stream, or returns why it is rejected.
    fn admit(&self, metadata: MetadataMap, extensions: Extensions) -> Admission;
    /// The hubs of the tenants whose access rules have changed since the last call with the same `notes`. If the doubt
    /// about the rules of this member has started or ended, the hubs of all tenants.
    fn changed_rules(&self, notes: &mut RulesState) -> Vec<Arc<Hub>>;
}

/// The result of [`Member::admit`].
pub type Admission = Pin<Box<dyn Future<Output = Result<Admitted, RequestError>> + Send>>;

/// The result of [`Source::wait_until_caught_up`].
pub type CaughtUp = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The state of the access rules at the last call of [`Member::changed_rules`].
#[derive(Debug, Default)]
pub struct RulesState {
    /// The last applied log index. Nothing has changed while it is the same.
    pub applied: u64,
    /// The number of ended doubts about the rules of this member.
    pub doubt: u64,
    /// The rules revisions of tenants with access rules.
    pub rules: HashMap<TenantId, u64>,
}

/// An admitted stream.
pub struct Admitted {
    /// The keys of the stream.
    pub source: Arc<dyn Source>,
}

/// The keys of one tenant for the watches of one caller.
pub trait Source: Send + Sync + 'static {
    /// The hub that publishes commits.
    fn hub(&self) -> Arc<Hub>;
    fn tenant(&self) -> TenantName;
    /// Maximum number of watches of the tenant on this member; zero is no limit.
    fn watchers_max(&self) -> u64;
    /// Checks the permission to watch a range. For a filtered watch, to watch any key.
    fn may_watch(&self, range: &KeyRange, filtered: bool) -> Result<(), Rejection>;
    /// Records a finally rejected watch in the audit journal.
    fn record_denial(&self, _range: &KeyRange, _no: &Rejection) {}
    /// Records a new watch in the audit journal. If that fails, the watch must be rejected with the returned reason.
    fn record_watch(&self, _range: &KeyRange) -> Result<(), String> {
        Ok(())
    }
    /// The caller with its current permissions, for filtered watches.
    fn principal(&self) -> Result<Principal, Rejection>;
    /// Waits until this member has applied everything that was acknowledged before the call, or cannot find out.
    fn wait_until_caught_up(&self) -> CaughtUp;
    /// A number that changes when the result of [`Source::may_watch`] may have changed.
    fn rules(&self) -> u64;
    /// The time until that result may change although the number stays the same; `None` is never.
    fn permissions_expire_in(&self) -> Option<Duration>;
    /// Whether the access rules of this member may be outdated. Then no events may be sent.
    /// Fails if they have expired.
    fn has_outdated_rules(&self) -> Result<bool, RequestError>;
    /// The current revision for readers. The hub publishes it slightly later.
    fn revision(&self) -> Revision;
    /// The oldest revision at which a watch can start; zero if nothing was compacted.
    fn compacted(&self) -> Revision;
    /// Returns the commits `from..=to` in ascending order, up to about the given limits but at least the first one.
    /// Revisions are never split. `before` includes the previous versions. May block on the disk.
    fn commits(
        &self,
        from: Revision,
        to: Revision,
        revisions_max: usize,
        bytes_max: usize,
        before: bool,
    ) -> Result<Vec<Commit>, Fault>;
}

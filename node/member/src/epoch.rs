//! The epoch and the id of the cluster in the headers of every response, and the rejection of clients that already use a
//! later cluster.
//!
//! ```text
//!   response   meridian-epoch: 2   meridian-cluster: 6f1c0a52b3d4e5f6
//!   request    the same, with the values of the cluster that the client uses; optional
//!
//!   the client uses a higher epoch, or another cluster of the same epoch  ->  rejected before anything happens
//! ```
//!
//! After a restore or a recovery, members of the earlier cluster may still run. A write that they accepted would be lost.
//!
//! A member that is joining, or that lost its data, learns the epoch with its data. Until then it answers `unknown`, and
//! serves no data to clients that use a restored cluster: it may belong to the earlier one.

use std::sync::Arc;
use std::time::Instant;

use http::{HeaderMap, HeaderName, HeaderValue};
use meridian_raft::log_limit::LogLimit;
use meridian_store::view::ClusterView;

use crate::pipeline::Pipeline;
use crate::status::EtcdError;

/// What a muted cluster does not do, and how to enable it. For the log and the status.
pub const MUTED_NOTICE: &str = "this cluster was restored or recovered and is muted: it delivers no audit records to sinks, applies \
    no scheduled changes and expires no leases. Check its data, then run `meridian recover activate`, \
    unless it is a rehearsal";

const EPOCH: HeaderName = HeaderName::from_static("meridian-epoch");
const CLUSTER: HeaderName = HeaderName::from_static("meridian-cluster");
const EPOCH_METADATA: HeaderName = HeaderName::from_static("grpc-metadata-meridian-epoch");
const CLUSTER_METADATA: HeaderName = HeaderName::from_static("grpc-metadata-meridian-cluster");

/// Adds the headers to responses and checks those of requests. Cheap to clone.
#[derive(Clone)]
pub struct EpochHeaders {
    pipeline: Arc<Pipeline>,
    cluster: HeaderValue,
}

impl EpochHeaders {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        let cluster = format!("{:x}", pipeline.ids.cluster);
        let cluster = HeaderValue::from_str(&cluster);
        Self {
            pipeline,
            // Hexadecimal digits are always valid.
            cluster: cluster.unwrap_or_else(|_| HeaderValue::from_static("")),
        }
    }

    /// Adds the headers to a response.
    pub fn add(&self, headers: &mut HeaderMap) {
        let epoch = match self.epoch() {
            None => HeaderValue::from_static("unknown"),
            // Almost all clusters: no allocation.
            Some(0) => HeaderValue::from_static("0"),
            Some(epoch) => HeaderValue::from(epoch),
        };
        headers.insert(EPOCH, epoch);
        headers.insert(CLUSTER, self.cluster.clone());
    }

    /// Checks the headers of a gRPC request.
    pub fn check(&self, headers: &HeaderMap) -> Result<(), EtcdError> {
        match headers.get(EPOCH) {
            Some(used) => self.check_cluster(used, headers.get(CLUSTER)),
            None => Ok(()),
        }
    }

    /// Checks the headers of an HTTP request. The gateway also accepts them with the prefix of metadata.
    pub fn check_http(&self, headers: &HeaderMap) -> Result<(), EtcdError> {
        self.check(headers)?;
        match headers.get(EPOCH_METADATA) {
            Some(used) => self.check_cluster(used, headers.get(CLUSTER_METADATA)),
            None => Ok(()),
        }
    }

    /// Checks the epoch and the cluster that a client uses.
    fn check_cluster(
        &self,
        used: &HeaderValue,
        used_cluster: Option<&HeaderValue>,
    ) -> Result<(), EtcdError> {
        let (Some(used), Some(epoch)) = (number(used), self.epoch()) else {
            return Ok(());
        };
        let cluster = self.pipeline.ids.cluster;
        let used_cluster = used_cluster.and_then(|id| id.to_str().ok());
        let used_cluster = used_cluster.and_then(|id| u64::from_str_radix(id, 16).ok());
        if !is_replaced((epoch, cluster), (used, used_cluster)) {
            return Ok(());
        }
        let used = match used_cluster {
            Some(id) => format!("cluster {id:x} in epoch {used}"),
            None => format!("a cluster in epoch {used}"),
        };
        log_replaced(&used);
        Err(EtcdError::OldEpoch { cluster, epoch, used })
    }

    fn epoch(&self) -> Option<u64> {
        known_epoch(&self.pipeline)
    }
}

impl Pipeline {
    /// Whether a client with these headers uses a restored or recovered cluster, and this member does not know yet whether it
    /// belongs to it.
    pub fn lacks_epoch_of(&self, headers: &HeaderMap) -> bool {
        let used = headers.get(EPOCH).or_else(|| headers.get(EPOCH_METADATA));
        used.and_then(number).is_some_and(|used| used > 0) && known_epoch(self).is_none()
    }
}

/// The epoch of a member, unless it may not have learned it yet.
fn known_epoch(pipeline: &Pipeline) -> Option<u64> {
    let epoch = pipeline.store.cluster().epoch().number;
    (epoch > 0 || pipeline.joining.is_complete()).then_some(epoch)
}

fn number(value: &HeaderValue) -> Option<u64> {
    value.to_str().ok()?.parse().ok()
}

/// Whether a client does not use the cluster of this member any more. `own` and `used` are epoch and cluster; clients may leave
/// out the cluster.
fn is_replaced(own: (u64, u64), used: (u64, Option<u64>)) -> bool {
    used.0 > own.0 || used.0 == own.0 && used.1.is_some_and(|cluster| cluster != own.1)
}

/// Tells the operator that this cluster should not run any more.
fn log_replaced(used: &str) {
    static LIMIT: LogLimit = LogLimit::new();
    if let Some(left_out) = LIMIT.admit(Instant::now()) {
        tracing::warn!(
            used,
            left_out,
            "rejected a client that uses another cluster with the same or later data. If this cluster was replaced by a \
             restore or a recovery, stop its members: clients of etcd still write to them"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::is_replaced;

    #[test]
    fn clients_of_a_later_cluster_or_of_another_one_with_the_same_epoch_are_rejected() {
        for (own, used, replaced) in [
            ((0, 0xa), (0, Some(0xa)), false),
            ((0, 0xa), (1, Some(0xb)), true),
            ((0, 0xa), (1, None), true),
            ((1, 0xb), (1, Some(0xb)), false),
            ((1, 0xb), (1, None), false),
            ((1, 0xb), (1, Some(0xc)), true),
            // The client does not know this cluster yet. The response contains its epoch and id.
            ((2, 0xd), (1, Some(0xb)), false),
            ((2, 0xd), (0, None), false),
        ] {
            assert_eq!(is_replaced(own, used), replaced, "{own:?} {used:?}");
        }
    }
}

//! The cluster that a client uses, by epoch and id.
//!
//! Every restore or recovery of a cluster raises its epoch. Members of the earlier cluster can still run and answer, with
//! old data. The headers of each response contain epoch and cluster id, and the client compares them with the highest
//! epoch that it has seen:
//!
//! ```text
//!   higher epoch                     the client uses this cluster from now on; watches and live configuration start again
//!   same epoch, same cluster         accepted
//!   same epoch, another cluster      rejected while the known cluster answers: two clusters were made from the same data
//!   lower epoch, or no header        rejected
//! ```
//!
//! A rejected response counts as a failure of its member, so the client asks another one. Requests contain the same
//! headers, and a member of an earlier cluster rejects them before it does anything. Clusters that were never restored
//! have epoch 0 and are not distinguished. A member that is joining a cluster does not know the epoch yet.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

const EPOCH: &str = "meridian-epoch";
const CLUSTER: &str = "meridian-cluster";

/// How long the known cluster must be silent before the client uses another cluster of the same epoch: that one was
/// restored again from the same backup.
pub(super) const SILENCE: Duration = Duration::from_secs(30);

/// A cluster, as it names itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ClusterEpoch {
    epoch: u64,
    id: u64,
}

/// The cluster that the client uses.
#[derive(Clone, Copy, Debug, Default)]
struct UsedCluster {
    /// Default until a response has a higher epoch than 0.
    cluster: ClusterEpoch,
    /// Increases with each change of the cluster.
    generation: u64,
}

/// Checks the cluster of responses.
#[derive(Debug)]
pub(crate) struct EpochCheck {
    used: watch::Sender<UsedCluster>,
    began: Instant,
    /// When the cluster answered last, in milliseconds after `began`.
    answered_ms: AtomicU64,
    /// The id in the last response of a cluster that was never restored. Zero if there was none.
    unrestored_id: AtomicU64,
}

impl EpochCheck {
    pub(crate) fn new() -> Self {
        Self {
            used: watch::Sender::new(UsedCluster::default()),
            began: Instant::now(),
            answered_ms: AtomicU64::new(0),
            unrestored_id: AtomicU64::new(0),
        }
    }

    /// The highest epoch that a member has reported.
    pub(crate) fn epoch(&self) -> u64 {
        self.used.borrow().cluster.epoch
    }

    /// A number that increases with each change of the cluster.
    pub(crate) fn generation(&self) -> u64 {
        self.used.borrow().generation
    }

    /// Uses at least the cluster that another client of the same members uses.
    pub(crate) fn inherit(&self, other: &Self) {
        let known = *other.used.borrow();
        self.used.send_replace(known);
        self.unrestored_id.store(other.unrestored_id.load(Ordering::Relaxed), Ordering::Relaxed);
        self.touch(self.began.elapsed());
    }

    /// Checks the headers of a response. Returns the generation of the cluster, or the error of the member.
    pub(crate) fn check(&self, headers: &MetadataMap) -> Result<u64, Status> {
        let now = self.began.elapsed();
        let used = *self.used.borrow();
        let Some(found) = cluster_in(headers) else {
            return Ok(used.generation);
        };
        if found == used.cluster || (found.epoch, used.cluster.epoch) == (0, 0) {
            if found.epoch == 0 && found.id != 0 {
                self.unrestored_id.store(found.id, Ordering::Relaxed);
            }
            self.touch(now);
            return Ok(used.generation);
        }
        let mut outcome = Ok(0);
        self.used.send_if_modified(|used| {
            let current = used.cluster;
            let silent = now.saturating_sub(self.last_answer()) >= SILENCE;
            let is_successor =
                found.epoch > current.epoch || found.epoch == current.epoch && silent;
            if !is_successor && found != current {
                outcome = Err(rejection(found, current));
                return false;
            }
            let is_new = found != current;
            if is_new {
                used.cluster = found;
                used.generation += 1;
            }
            outcome = Ok(used.generation);
            is_new
        });
        if outcome.is_ok() {
            self.touch(now);
        }
        outcome
    }

    /// The epoch and the id of the cluster whose responses are accepted. The id is zero before the first response.
    pub(crate) fn cluster(&self) -> (u64, u64) {
        match self.used.borrow().cluster {
            ClusterEpoch { epoch: 0, .. } => (0, self.unrestored_id.load(Ordering::Relaxed)),
            ClusterEpoch { epoch, id } => (epoch, id),
        }
    }

    /// Adds the headers to a request.
    pub(crate) fn add_to(&self, headers: &mut MetadataMap) {
        let ClusterEpoch { epoch, id } = self.used.borrow().cluster;
        if epoch == 0 {
            return;
        }
        headers.insert(EPOCH, MetadataValue::from(epoch));
        let is_answering = self.began.elapsed().saturating_sub(self.last_answer()) < SILENCE;
        if is_answering && let Ok(id) = format!("{id:x}").parse() {
            headers.insert(CLUSTER, id);
        }
    }

    /// Returns when the client uses another cluster than that of `generation`.
    pub(crate) async fn changed_since(&self, generation: u64) {
        let mut used = self.used.subscribe();
        // The sender lives as long as `self`.
        let _ = used.wait_for(|used| used.generation != generation).await;
    }

    fn touch(&self, now: Duration) {
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        self.answered_ms.store(now_ms, Ordering::Relaxed);
    }

    fn last_answer(&self) -> Duration {
        Duration::from_millis(self.answered_ms.load(Ordering::Relaxed))
    }
}

/// The cluster in the headers of a response; `None` if the member does not know the epoch yet. Without headers the
/// epoch is 0: the member runs etcd or a version of Meridian that cannot restore a higher one.
fn cluster_in(headers: &MetadataMap) -> Option<ClusterEpoch> {
    let text = |key| headers.get(key).and_then(|value| value.to_str().ok());
    let epoch = match text(EPOCH) {
        None => 0,
        Some(epoch) => epoch.parse().ok()?,
    };
    let id = text(CLUSTER).and_then(|id| u64::from_str_radix(id, 16).ok());
    Some(ClusterEpoch { epoch, id: id.unwrap_or(0) })
}

/// The error of a member whose cluster the client does not use.
fn rejection(found: ClusterEpoch, used: ClusterEpoch) -> Status {
    let ClusterEpoch { epoch, id } = used;
    let text = if found.epoch == epoch {
        format!(
            "the member belongs to cluster {:x}, but this client uses cluster {id:x} of the same epoch {epoch}: two \
             clusters were restored or recovered from the same data",
            found.id
        )
    } else {
        format!(
            "the member belongs to cluster {:x} in epoch {}, but this client already uses cluster {id:x} in epoch {epoch}, \
             which was restored or recovered later",
            found.id, found.epoch
        )
    };
    let mut status = Status::unavailable(text);
    let metadata = status.metadata_mut();
    metadata.insert("meridian-code", MetadataValue::from_static("OLD_EPOCH"));
    metadata.insert(
        "meridian-hint",
        MetadataValue::from_static(
            "stop the members of the cluster that is no longer used, or remove them from the endpoints. If it replaces \
             the other one, restore it with a higher --epoch",
        ),
    );
    status
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn headers(epoch: &str, cluster: &str) -> MetadataMap {
        let mut headers = MetadataMap::new();
        headers.insert(EPOCH, epoch.parse().unwrap());
        headers.insert(CLUSTER, cluster.parse().unwrap());
        headers
    }

    #[tokio::test]
    async fn a_client_follows_the_highest_epoch_and_never_goes_back() {
        let check = EpochCheck::new();
        assert_eq!(check.cluster(), (0, 0));
        for (cluster, id) in [("a", 10), ("b", 11), ("a", 10)] {
            assert_eq!(check.check(&headers("0", cluster)).unwrap(), 0);
            assert_eq!(check.cluster(), (0, id));
        }
        assert_eq!(check.check(&MetadataMap::new()).unwrap(), 0);
        assert_eq!(check.cluster(), (0, 10));
        assert_eq!(check.check(&headers("2", "c")).unwrap(), 1);
        check.changed_since(0).await;
        assert_eq!(check.check(&headers("2", "c")).unwrap(), 1);
        assert_eq!(check.check(&headers("unknown", "d")).unwrap(), 1);
        for old in [headers("1", "b"), headers("0", "a"), MetadataMap::new()] {
            let error = check.check(&old).unwrap_err();
            assert!(error.message().contains("cluster c in epoch 2"));
        }
        assert_eq!((check.check(&headers("3", "e")).unwrap(), check.cluster()), (2, (3, 14)));
    }

    #[test]
    fn two_clusters_of_one_epoch_are_not_mixed() {
        let mut check = EpochCheck::new();
        check.check(&headers("1", "a")).unwrap();
        let error = check.check(&headers("1", "b")).unwrap_err();
        assert!(error.message().contains("cluster b"), "{error}");
        let mut request = MetadataMap::new();
        check.add_to(&mut request);
        assert_eq!(request.as_ref(), headers("1", "a").as_ref());
        // The first cluster has not answered for a long time.
        check.began = Instant::now().checked_sub(2 * SILENCE).unwrap();
        request.clear();
        check.add_to(&mut request);
        assert!(request.get(CLUSTER).is_none());
        assert_eq!(check.check(&headers("1", "b")).unwrap(), 2);
        assert!(check.check(&headers("1", "a")).is_err());
    }
}

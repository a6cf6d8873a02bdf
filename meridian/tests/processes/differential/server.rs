//! Starts one member of Meridian or etcd as a process with its own directory.

use crate::cluster::members::Cluster;

/// A running member, killed when this is dropped.
pub struct Server {
    pub url: String,
    _cluster: Cluster,
}

impl From<Cluster> for Server {
    fn from(cluster: Cluster) -> Self {
        Self { url: cluster.members[0].client.clone(), _cluster: cluster }
    }
}

/// Starts the tested binary.
pub async fn meridian() -> Server {
    Cluster::start(1, &["--log-level", "warn"]).await.into()
}

/// Starts the etcd in `PATH`.
pub async fn etcd() -> Server {
    let mut cluster = Cluster::prepare(1);
    cluster.start_etcd().await;
    cluster.into()
}

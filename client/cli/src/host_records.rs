//! Reads the records that the cluster keeps of its hosts. They are part of each member's status.

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_client::{Client, ClusterStatusResponse};

/// The status of the leader, or else of the endpoint with the newest state. `None` if no endpoint
/// of this cluster shows one.
pub(crate) async fn status(client: &Client, cluster_id: u64) -> Option<ClusterStatusResponse> {
    let endpoints = client.endpoints();
    let mut answers: FuturesUnordered<_> =
        endpoints.iter().map(|endpoint| client.cluster_status(endpoint)).collect();

    let mut others = vec![];
    while let Some(answer) = answers.next().await {
        let Some(status) = answer.ok().flatten().filter(|it| it.cluster_id == cluster_id) else {
            continue;
        };
        if status.member.as_ref().is_some_and(|member| member.id == status.leader_id) {
            return Some(status);
        }
        others.push(status);
    }
    others.into_iter().max_by_key(|status| status.committed_index)
}

/// Whether a client URL is on a machine that has only retired hosts.
pub(crate) fn is_retired(status: &ClusterStatusResponse, endpoint: &str) -> bool {
    let machine = |url: &str| Some(url.parse::<http::Uri>().ok()?.host()?.to_ascii_lowercase());
    let is_there = |url: &String| machine(url).is_some_and(|it| Some(it) == machine(endpoint));
    let mut hosts =
        status.hosts.iter().filter(|host| host.peer_urls.iter().any(is_there)).peekable();
    hosts.peek().is_some() && hosts.all(|host| host.retired)
}

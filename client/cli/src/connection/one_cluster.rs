//! Checks that the members behind a list of endpoints are one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use meridian_client::{Client, Error, MemberStatus};

use crate::failure::Failure;
use crate::out::member_id;

/// The time for an endpoint that is asked only for this check.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// After an election, the former leader has learned of its successor within this time.
const ELECTION_TIME: Duration = Duration::from_secs(2);

/// The status of each endpoint that answers.
pub(crate) type Statuses = BTreeMap<String, MemberStatus>;

/// Fails if `known` and the `further` endpoints show two clusters. The member list of one cluster
/// may lack the members of the other, so the endpoints of the user always count.
pub(crate) async fn check(
    client: &Client,
    mut known: Statuses,
    further: Vec<String>,
) -> Result<(), Failure> {
    known.extend(ask(client, further).await?);
    let mut clusters: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
    for (endpoint, status) in &known {
        clusters.entry(status.cluster_id).or_default().push(endpoint);
    }
    if clusters.len() > 1 {
        let each =
            clusters.iter().map(|(id, at)| format!("{} at {}", member_id(*id), at.join(", ")));
        let each: Vec<String> = each.collect();
        return Err(failure(format!(
            "the endpoints belong to different clusters: {}",
            each.join("; ")
        )));
    }

    // Two clusters that were bootstrapped with the same flags have the same id.
    let before = leaders(&known);
    if before.len() < 2 {
        return Ok(());
    }
    tokio::time::sleep(ELECTION_TIME).await;
    if leaders(&ask(client, known.into_keys().collect()).await?) != before {
        return Ok(());
    }
    let ids: Vec<String> = before.into_iter().map(member_id).collect();
    Err(failure(format!("the endpoints follow different leaders: {}", ids.join(", "))))
}

async fn ask(client: &Client, endpoints: Vec<String>) -> Result<Statuses, Failure> {
    if endpoints.is_empty() {
        return Ok(Statuses::new());
    }
    let client = &client.with_endpoints(endpoints)?;
    let answers = client.endpoints().into_iter().map(|endpoint| async move {
        let status = tokio::time::timeout(ANSWER_TIME, client.status(&endpoint)).await.ok()?;
        Some((endpoint, status))
    });

    let mut statuses = Statuses::new();
    for (endpoint, status) in join_all(answers).await.into_iter().flatten() {
        match status {
            Ok(status) => drop(statuses.insert(endpoint, status)),
            Err(error) => check_epoch(&endpoint, &error)?,
        }
    }
    Ok(statuses)
}

/// Fails if the client has rejected an endpoint's answer because it knows a cluster that was restored
/// or recovered later. Such an endpoint has no status, but is the proof of a second cluster.
pub(crate) fn check_epoch(endpoint: &str, error: &Error) -> Result<(), Failure> {
    if error.code() != Some("OLD_EPOCH") {
        return Ok(());
    }
    Err(failure(format!(
        "the endpoints belong to different clusters: at {endpoint}, {}",
        error.message()
    )))
}

fn leaders(statuses: &Statuses) -> BTreeSet<u64> {
    statuses.values().map(|status| status.leader_id).filter(|id| *id != 0).collect()
}

fn failure(text: String) -> Failure {
    Failure::general(text).hint("clients get different data from them: stop the members of the wrong cluster, or correct the endpoints")
}

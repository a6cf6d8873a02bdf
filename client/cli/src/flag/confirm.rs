//! `flag off --wait`: confirms that a change of a flag is in use everywhere.
//!
//! ```text
//!   members      have applied the change: they evaluate the new definitions, and have sent them
//!   instances    report that they use the new definitions
//! ```
//!
//! Clients that do not report are only counted.

use std::time::{Duration, Instant};

use futures::future::join_all;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::flags::DOCUMENT;

use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::instances::InstanceList;

/// Interval of the questions.
const INTERVAL: Duration = Duration::from_millis(250);
/// A member that needs longer for its status is reported as missing.
const MEMBER_PATIENCE: Duration = Duration::from_secs(2);
/// The maximum number of names in the error.
const NAMED_MAX: usize = 5;

/// Waits until all members and all reporting instances of an application use its present flags. Fails after `patience`.
pub(super) async fn confirm(
    client: &Client,
    application: &str,
    patience: Duration,
) -> Result<(), Failure> {
    let members = client_for_members(client).await?;
    let begun = Instant::now();
    let mut needed = None;
    loop {
        let request = api::ListInstancesRequest {
            application: application.into(),
            document: DOCUMENT.into(),
            ..api::ListInstancesRequest::default()
        };
        // The member that answers has applied everything that was committed before.
        let found = InstanceList::read(client, request, usize::MAX).await?;
        let (applied, mut missing) = members_behind(&members, needed).await;
        needed = needed.or(applied);
        let (current, others) = instances(&found);
        missing.extend(others);
        if missing.is_empty() {
            note!(
                "in use by all members and {current} instances; {} other clients do not report what they use",
                found.unreported_count
            );
            return Ok(());
        }
        if begun.elapsed() >= patience {
            let more = missing.len().saturating_sub(NAMED_MAX);
            missing.truncate(NAMED_MAX);
            if more > 0 {
                missing.push(format!("and {more} more"));
            }
            let message = format!("not confirmed by {}", missing.join(", "));
            return Err(Failure::general(message)
                .hint("the change is committed; `meridian instances list` shows who uses it"));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Returns the highest applied index, and the members that have not applied the index `needed`.
async fn members_behind(members: &Client, needed: Option<u64>) -> (Option<u64>, Vec<String>) {
    let statuses = members.endpoints().into_iter().map(|endpoint| async move {
        let status = tokio::time::timeout(MEMBER_PATIENCE, members.status(&endpoint)).await;
        let applied = status.ok().and_then(Result::ok);
        (endpoint, applied.map(|status| status.raft_applied_index))
    });
    let statuses = join_all(statuses).await;
    let highest = statuses.iter().filter_map(|(_, applied)| *applied).max();
    let needed = needed.or(highest);
    let behind = statuses.into_iter();
    let behind = behind.filter(|(_, applied)| applied.is_none() || *applied < needed);
    let behind = behind.map(|(endpoint, _)| format!("the member at {endpoint}"));
    (highest, behind.collect())
}

/// Returns the number of instances that use the declared definitions, and the names of the others. Silent instances have
/// probably ended.
fn instances(found: &InstanceList) -> (usize, Vec<String>) {
    let unheard = found.unheard.iter();
    let mut missing: Vec<String> =
        unheard.map(|member| format!("the instances of member {member}")).collect();
    let mut current = 0;
    for instance in &found.instances {
        for document in &instance.documents {
            match &*document.state {
                "current" | "default" => current += 1,
                // The content of a rollout has the change, too.
                "updating" if document.in_rollout => current += 1,
                "silent" => {}
                _ if !document.exception.is_empty() => {}
                state => missing.push(format!("instance {} ({state})", instance.instance)),
            }
        }
    }
    (current, missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_with_other_definitions_are_missing() {
        let documents = [("current", ""), ("updating", ""), ("silent", ""), ("outdated", "test")];
        let documents = documents.map(|(state, exception)| api::InstanceDocument {
            state: state.into(),
            exception: exception.into(),
            ..api::InstanceDocument::default()
        });
        let mut found = InstanceList::default();
        found.unheard = vec!["m2".into()];
        found.instances = vec![api::ListedInstance {
            instance: "web-1".into(),
            documents: documents.into(),
            ..api::ListedInstance::default()
        }];
        let missing = ["the instances of member m2", "instance web-1 (updating)"];
        assert_eq!(instances(&found), (1, missing.map(str::to_owned).into()));

        for document in found.instances.iter_mut().flat_map(|it| &mut it.documents) {
            document.in_rollout = document.state == "updating";
        }
        assert_eq!(instances(&found), (2, vec!["the instances of member m2".to_owned()]));
    }
}

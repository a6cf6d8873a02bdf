//! What commands do differently for members of earlier versions.
//!
//! A member skips fields and headers that it does not know, and executes the rest of the request: it would write a secret at once that
//! was only to be proposed. So a command with such an option first asks the members at its endpoints, and sends nothing if one is too old.
//!
//! Such members also have fewer typed fields in plans and errors. Only this module decides by the
//! wording of their messages instead.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use meridian_client::config::api;
use meridian_client::{Client, Error, Kind};
use meridian_domain::level;

use crate::failure::Failure;

/// How long the question waits for members that do not answer. The command will not use them either.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if the member at an endpoint would ignore `option`, which came with the features of the level `LEVEL`.
pub(crate) async fn require<const LEVEL: u32>(
    client: &Client,
    option: &str,
) -> Result<(), Failure> {
    const {
        assert!(
            matches!(LEVEL, level::APPLIED_FILES | level::RULE_INTENTIONS | level::PUBLIC_TOKENS),
            "another level needs another question"
        );
    };
    let ask = |endpoint: String| async move {
        let answer = match client.with_endpoints([endpoint.clone()]) {
            Ok(member) => ask_member(&member, LEVEL).await,
            Err(error) => Err(error),
        };
        (endpoint, answer)
    };
    let mut answers: FuturesUnordered<_> = client.endpoints().into_iter().map(ask).collect();
    let older = async {
        while let Some((endpoint, answer)) = answers.next().await {
            match answer {
                // The cluster has the level, so all members know it.
                Ok(true) => break,
                Err(error) if *error.kind() == Kind::Unsupported => return Some(endpoint),
                // A member that knows the option honours it or refuses it. The command itself reports all other errors.
                _ => {}
            }
        }
        None
    };
    match tokio::time::timeout(TIMEOUT, older).await {
        Ok(Some(endpoint)) => Err(Failure::general(format!(
            "the member at {endpoint} has an earlier version, which would ignore {option}; nothing was sent"
        ))
        .hint("name only upgraded members in --endpoints, or upgrade all and run `meridian upgrade finish`")),
        _ => Ok(()),
    }
}

/// Explains the answer of a member that does not know the only edit of a change. It sees an empty one.
pub(crate) fn unknown_edit(failure: Failure, what: &str) -> Failure {
    if !failure.message().contains("the change lacks an edit") {
        return failure;
    }
    Failure::general(format!("the member has an earlier version, which cannot do {what}; nothing was changed"))
        .hint("name only upgraded members in --endpoints, or upgrade all and run `meridian upgrade finish`")
}

/// Whether an error without the name of a limit says that a change is too large as a whole.
pub(crate) fn is_too_large(failure: &Failure) -> bool {
    let text = failure.message();
    text.contains("too many")
        && text.contains("one change")
        && !text.contains("reviews of one change")
        || text.contains("values in the effective documents of one request")
        || text.contains("message larger than max")
}

/// Whether a plan is from such a member, and lacks the conditions and hints of later versions.
pub(crate) fn has_made(plan: &api::PlanChangeResponse) -> bool {
    plan.conditions.is_none()
}

/// The approvals that such a plan needs, and its other conditions as text. The first versions only
/// have text.
pub(crate) fn needs(plan: &api::PlanChangeResponse) -> (Vec<api::NeededApprovals>, Vec<String>) {
    let protected = plan.environments.iter().filter(|one| one.approvals_needed > 0);
    let approvals: Vec<_> = protected
        .map(|one| api::NeededApprovals {
            environment: one.name.clone(),
            needed: one.approvals_needed,
            given: one.approvals_given,
        })
        .collect();
    let is_other = |need: &&String| approvals.is_empty() || !need.contains(" by others for ");
    let others = plan.needs.iter().filter(is_other).cloned().collect();
    (approvals, others)
}

/// Calls a method that came with a level, and returns whether the answer shows that the whole cluster has it. The status of the cluster
/// needs a permission that few callers have, but a member that lacks a method says so to every caller.
async fn ask_member(member: &Client, wanted: u32) -> Result<bool, Error> {
    if wanted == level::APPLIED_FILES {
        let request = api::ListAppliedFilesRequest::default();
        return Ok(member.change_applied_files(request).await?.supported);
    }
    if wanted == level::PUBLIC_TOKENS {
        return member.flag_states(api::FlagStatesRequest::default()).await.map(|_| false);
    }
    let nothing = api::ChangeTimelineRequest { before_revision: 1, limit: 1, ..Default::default() };
    member.change_timeline(nothing).await.map(|_| false)
}

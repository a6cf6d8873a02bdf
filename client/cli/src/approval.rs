//! `meridian change approve`: approves the effect of a waiting change, and says what has come of it.

use std::time::Duration;

use meridian_client::Client;
use meridian_client::config::api;
use serde_json::json;

use crate::config::pending::waiting_plan;
use crate::config::{description, effects, hash_of, plan};
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::terminal::confirmation::{can_ask, confirm_reading};

/// How often, and with which pause, the command looks for a change that its approval applies. The leader does so within a second.
const LOOKS_MAX: u32 = 25;
const PAUSE: Duration = Duration::from_millis(200);

/// Without a hash, the present effect is approved. The author can have replaced what the caller read
/// earlier, so a terminal shows the plan and asks, unless `is_confirmed`.
pub(crate) async fn approve(
    client: &Client,
    out: &mut Out,
    id: &str,
    given: Option<&str>,
    is_confirmed: bool,
) -> Result<(), Failure> {
    let before = match (waiting_plan(client, id).await, given) {
        (Ok(plan), _) => plan,
        // The approval itself says what is wrong.
        (Err(_), Some(_)) => api::PlanChangeResponse::default(),
        (Err(failure), None) => return Err(failure),
    };
    let asks = given.is_none() && !is_confirmed && can_ask();
    if asks {
        // Standard output can be a file, or JSON.
        plan(&mut Out::with_writer(Box::new(std::io::stderr()), None, false), &before)?;
        confirm_reading(&format!("Approve change {id}"))?;
    }

    let hash = given.unwrap_or(hash_of(&before)).to_owned();
    client.change_approve(api::ApproveChangeRequest { id: id.into(), hash }).await?;
    let denied = before.environments.iter().filter(|one| one.approval_denied);
    let denied: Vec<&str> = denied.map(|one| one.name.as_str()).collect();
    let is_automatic = before.trigger == "approval";
    let revision = if is_automatic { applied_at(client, id).await } else { None };
    let text = match revision {
        Some(revision) => {
            format!("change {id} approved, and has taken effect at revision {revision}")
        }
        None if !denied.is_empty() => format!(
            "your approval of change {id} does not count for {}: you may not approve everything that changes there",
            denied.join(", ")
        ),
        None if is_automatic => format!(
            "change {id} approved; it takes effect as soon as it has all that `meridian change plan {id}` asks for"
        ),
        None => format!("change {id} approved"),
    };
    // `revision` is that of the approval itself, which `Out` adds as for every write.
    out.show(&json!({"id": id, "applied_revision": revision, "not_counted_for": denied}), |out| {
        if given.is_none() && !asks {
            out.for_people(|out| effects(out, &before))?;
        }
        out.line(plain(&text))?;
        match revision {
            Some(_) => description::report(before.description.as_ref()),
            None => description::report_planned(before.description.as_ref()),
        }
        Ok(())
    })
}

/// The revision at which the cluster has applied a change by itself. `None` if it still waits. The approval is stored, so a failure
/// here is no failure of the command.
async fn applied_at(client: &Client, id: &str) -> Option<i64> {
    let is_met =
        |one: &api::ReachedEnvironment| one.approvals_given >= one.approvals_needed && !one.frozen;
    let plan = waiting_plan(client, id).await;
    if plan.is_ok_and(|plan| !plan.environments.iter().all(is_met)) {
        return None;
    }
    for _ in 0..LOOKS_MAX {
        let request = api::ChangeHistoryRequest { id: id.into(), ..Default::default() };
        if let Ok(found) = client.change_history(request).await {
            return found.changes.first().map(|change| change.revision);
        }
        tokio::time::sleep(PAUSE).await;
    }
    None
}

//! `flag off` needs no approvals if the flag is already disabled for all its readers. It then
//! writes nothing and says so, and no kill switch stands afterwards.

use serde_json::{Value, json};

use super::ledger::change_of;
use super::stops::{self, Switch};
use super::switches::is_enabled;
use super::verdict::Interval;
use super::view::{self, View};
use super::{Event, Violation, documents};
use crate::api::{list, text};
use crate::reach::Reached;
use crate::tenant::Tenant;

/// Whether the answer to a stop says that no kill switch was recorded.
pub fn is_unrecorded(response: &Value) -> bool {
    let hints = list(&response["description"]["hints"]);
    hints.iter().any(|hint| text(&hint["text"]).contains("no kill switch was recorded"))
}

/// Judges such an answer.
pub fn check_answer(
    interval: &Interval<'_>,
    switches: &[Switch],
    reached: &mut Reached,
) -> Result<(), Violation> {
    let Interval { tenant, before, after, call, .. } = interval;
    let id = call.map_or("", change_of);
    let is_guarded = |name: &String| before.protection(name, 0).approvals > 0;

    let rule = if interval.records().iter().any(|record| record["id"] == id) {
        "a stop that was not recorded is in the history"
    } else if before.freezes.is_empty() && !before.environments.keys().any(is_guarded) {
        "a stop was not recorded although it needed no approvals"
    } else if !switches.iter().all(|switch| is_off_for_all(tenant, after, switch))
        && view::newest_record(tenant) == after.newest_record()
    {
        "a stop was not recorded although the flag is on"
    } else {
        reached.count("stop that was not recorded");
        return Ok(());
    };
    Err(Violation::new(rule, format!("{switches:?}")))
}

/// A stop is refused for its approvals only if it would turn something off.
pub fn check_refusal(
    tenant: &Tenant<'_>,
    view: &View,
    Event { call, answer }: Event<'_>,
    reached: &mut Reached,
) -> Result<(), Violation> {
    let Some(error) = answer.as_ref().err().filter(|it| it.contains("approval")) else {
        return Ok(());
    };
    // An emergency that the caller may not declare is refused for that reason.
    if !stops::is_stop(call) || call.request["change"]["break_glass"] == true {
        return Ok(());
    }

    // The view has only one instance of a rollout, so others may have the flag enabled.
    let rollouts = tenant.must("Rollout.List", &json!({}));
    let switches = stops::stopped_by(list(&call.request["change"]["edits"]));
    if list(&rollouts["rollouts"]).is_empty()
        && switches.iter().all(|switch| is_off_for_all(tenant, view, switch))
        && view::newest_record(tenant) == view.newest_record()
    {
        return Err(Violation::new("a stop of a disabled flag needs approvals", error));
    }
    reached.count("stop that needs approvals");
    Ok(())
}

/// Whether a flag exists, and no reader of the place of a switch has it enabled.
fn is_off_for_all(tenant: &Tenant<'_>, view: &View, Switch { flag, place, .. }: &Switch) -> bool {
    let labels = view.labels.keys().map(|label| json!({"label": label}));
    let mut exists = false;
    for when in [json!({"revision": view.revision})].into_iter().chain(labels) {
        for target in documents::targets(place, view) {
            let definitions = documents::get(tenant, "flags", &target, &when).unwrap_or_default();
            match is_enabled(&definitions, flag) {
                Some(true) => return false,
                found => exists |= found.is_some(),
            }
        }
    }
    exists
}

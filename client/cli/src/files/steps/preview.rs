//! The plan of edits that need several steps.
//!
//! A plan writes nothing, so each step is planned together with the earlier edits that it needs.
//! If those are too large, the result is incomplete, and names the objects that were not checked.

use std::collections::BTreeSet;
use std::fmt::Debug;

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::limits::REQUEST_BYTES_MAX;

use super::order::{Needs, Part};
use super::{Steps, is_removal, is_too_large, is_within};
use crate::config::INCOMPLETE;
use crate::failure::Failure;
use crate::files::digest::hash;
use crate::files::state::ConfigObject;

/// The beginning of the warning that each such plan has.
pub(in crate::files) const NOTICE: &str =
    "this is too large for one change: `meridian apply` takes several steps, and is not atomic";

/// Plans all steps, and combines their plans. `change` makes a change of some edits.
pub(in crate::files) async fn plan(
    client: &Client,
    mut steps: Steps,
    change: impl Fn(Vec<api::Edit>) -> api::ChangeSet,
) -> Result<api::PlanChangeResponse, Failure> {
    let (mut all, mut skipped) = (Combined::default(), vec![]);
    while let Some(edits) = steps.current() {
        let related = prerequisites(&steps, &steps.related);
        let needed = prerequisites(&steps, &steps.needs);
        let mut planned = plan_step(client, &related, &edits, &change).await?;

        // Of an application that is too large, only the documents in use can be sent along.
        if planned.is_none() && steps.width() == 1 && needed.len() < related.len() {
            planned = plan_step(client, &needed, &edits, &change).await?;
        }

        // Fewer removals would have the same prerequisites.
        let is_hopeless = steps.groups.front().is_some_and(|group| group.removes)
            && !is_within(needed.iter().copied(), REQUEST_BYTES_MAX);
        match planned {
            Some(found) => all.add(found),
            None if !is_hopeless && steps.divide() => continue,
            None => skipped.extend(edits.iter().map(unchecked)),
        }
        steps.advance();
        note!("meridian: planned {}", steps.progress());
    }

    all.plan.warnings.push(NOTICE.into());
    if !skipped.is_empty() {
        all.plan.warnings.push(format!(
            "{INCOMPLETE}: {} of its edits are too large to check in advance; `meridian apply` checks each step before it takes effect",
            skipped.len()
        ));
    }
    skipped.append(&mut all.plan.items);
    Ok(api::PlanChangeResponse { items: skipped, ..all.plan })
}

/// The plan of edits after some earlier ones; `None` if that is too large.
async fn plan_step(
    client: &Client,
    earlier: &[&api::Edit],
    edits: &[api::Edit],
    change: impl Fn(Vec<api::Edit>) -> api::ChangeSet,
) -> Result<Option<api::PlanChangeResponse>, Failure> {
    if !is_within(earlier.iter().copied().chain(edits), REQUEST_BYTES_MAX) {
        return Ok(None);
    }

    let set = change(earlier.iter().copied().chain(edits).cloned().collect());
    let request = api::PlanChangeRequest { change: Some(api::Planned::Set(set)) };
    match client.change_plan(request).await.map_err(Failure::from) {
        Err(failure) if is_too_large(&failure) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The earlier edits that the current step needs.
fn prerequisites<'s>(steps: &'s Steps, needs: &Needs) -> Vec<&'s api::Edit> {
    let parts = needs.closure(steps.items().map(|item| &item.part).collect());
    // Any earlier edit can have ended the last use of what is removed.
    let removes = steps.groups.iter().take(steps.width()).any(|group| group.removes);
    let earlier = steps.done.iter().filter(|item| {
        removes
            || matches!(item.part, Part::Environment(_) | Part::Secrets)
            || parts.contains(&item.part)
    });
    earlier.map(|item| &item.edit).collect()
}

fn unchecked(edit: &api::Edit) -> api::ChangeItem {
    let verb = if is_removal(edit) { "removed" } else { "set" };
    let object = ConfigObject::of(edit).map_or_else(|| "a secret".into(), |it| it.to_string());
    api::ChangeItem { what: format!("not checked: {object} is {verb}"), ..Default::default() }
}

#[derive(Default)]
struct Combined {
    plan: api::PlanChangeResponse,
    /// The hashes of all entries, because those of a prerequisite are in several plans.
    seen: BTreeSet<Vec<u8>>,
}

impl Combined {
    fn add(&mut self, step: api::PlanChangeResponse) {
        fn extend<T: Debug>(seen: &mut BTreeSet<Vec<u8>>, all: &mut Vec<T>, more: Vec<T>) {
            all.extend(more.into_iter().filter(|it| seen.insert(hash(format!("{it:?}")).to_vec())));
        }

        let Self { plan, seen } = self;
        extend(seen, &mut plan.items, step.items);
        extend(seen, &mut plan.effects, step.effects);
        extend(seen, &mut plan.violations, step.violations);
        extend(seen, &mut plan.needs, step.needs);
        extend(seen, &mut plan.instances, step.instances);
        extend(seen, &mut plan.unheard, step.unheard);
        extend(seen, &mut plan.running, step.running);
        extend(seen, &mut plan.aborts_rollouts, step.aborts_rollouts);
        extend(seen, &mut plan.reassigned, step.reassigned);
        extend(seen, &mut plan.replaced_keys, step.replaced_keys);
        extend(seen, &mut plan.on_call, step.on_call);
        extend(seen, &mut plan.problems, step.problems);
        extend(seen, &mut plan.environments, step.environments);
        extend(seen, &mut plan.secrets, step.secrets);
        extend(seen, &mut plan.unreached, step.unreached);
        extend(seen, &mut plan.warnings, step.warnings);
        extend(seen, &mut plan.sensitive_paths, step.sensitive_paths);
        if let Some(more) = step.conditions {
            let conditions = plan.conditions.get_or_insert_default();
            extend(seen, &mut conditions.approvals, more.approvals);
            extend(seen, &mut conditions.freezes, more.freezes);
            conditions.not_before_unix_ms = more.not_before_unix_ms;
        }

        // These are upper bounds, for the same reason.
        plan.checked += step.checked;
        plan.effects_hidden += step.effects_hidden;
        plan.instances_count += step.instances_count;
        plan.instances_unreported += step.instances_unreported;
    }
}

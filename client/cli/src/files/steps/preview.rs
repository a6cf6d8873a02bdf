//! The plan of edits that need several steps.
//!
//! A plan writes nothing, so each step is planned together with the earlier edits that it needs.
//! If those are too large, the result names the objects that were not checked.

use std::collections::BTreeSet;
use std::fmt::Debug;

use meridian_client::Client;
use meridian_client::config::api;

use super::order::Part;
use super::{STEP_BYTES, Steps, is_removal, is_too_large, may_fit};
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
        let mut planned = None;
        if let Some(needed) = with_prerequisites(&steps, &edits) {
            let request =
                api::PlanChangeRequest { change: Some(api::Planned::Set(change(needed))) };
            match client.change_plan(request).await.map_err(Failure::from) {
                Ok(found) => planned = Some(found),
                Err(failure) if !is_too_large(&failure) => return Err(failure),
                Err(_) if steps.width() > 1 && steps.shrink() => continue,
                Err(_) => {}
            }
        }

        match planned {
            Some(found) => all.add(found),
            None => skipped.extend(edits.iter().filter_map(unchecked)),
        }
        steps.advance();
        eprintln!("meridian: planned {}", steps.progress());
    }

    all.plan.warnings.push(match skipped.len() {
        0 => NOTICE.into(),
        count => format!("{NOTICE}; {count} edits are not checked"),
    });
    all.plan.warnings.extend(skipped);
    Ok(all.plan)
}

/// The current edits after the earlier ones that they need; `None` if that is too much.
fn with_prerequisites(steps: &Steps, edits: &[api::Edit]) -> Option<Vec<api::Edit>> {
    let needed = steps.needs.closure(steps.items().map(|item| &item.part).collect());
    // Any earlier edit can have ended the last use of what is removed.
    let removes = steps.items().any(|item| is_removal(&item.edit) && !steps.needs.has(&item.part));
    let earlier = steps.done.iter().filter(|item| {
        removes
            || matches!(item.part, Part::Environment(_) | Part::Secrets)
            || needed.contains(&item.part)
    });

    let mut all: Vec<_> = earlier.map(|item| item.edit.clone()).collect();
    let bytes: usize = all.iter().map(api::Edit::encoded_len).sum();
    all.extend_from_slice(edits);
    (bytes <= 2 * STEP_BYTES && may_fit(&all)).then_some(all)
}

fn unchecked(edit: &api::Edit) -> Option<String> {
    let verb = if is_removal(edit) { "removed" } else { "set" };
    Some(format!("not checked before its step: {} is {verb}", ConfigObject::of(edit)?))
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

        // These are upper bounds, for the same reason.
        plan.checked += step.checked;
        plan.effects_hidden += step.effects_hidden;
        plan.instances_count += step.instances_count;
        plan.instances_unreported += step.instances_unreported;
    }
}

//! Whether a plan showed a difference.

use serde_json::Value;

use super::ledger::Shown;
use super::people::People;
use super::view::{Difference, LABEL, Object, REGION, View};
use crate::api::{list, number, text};

/// The views are those before and after the difference.
///
/// The result must be the one that was shown. The earlier value may be another one if a change in between, which was judged by itself,
/// has replaced it. An environment that such a change has created may get what was shown for its parent.
pub fn shows(
    shown: &Shown,
    difference: &Difference,
    [before, after]: [&View; 2],
    people: &People,
) -> bool {
    let (plan, mut lineage) = (&shown.plan, after.lineage(&difference.spot.environment));
    let is_known = |name: &String| shown.environments.contains(name);
    let known = lineage.iter().position(is_known).filter(|_| !difference.is_new);
    let environment: &str = &lineage.swap_remove(known.unwrap_or(0));
    let since = after.history.iter().filter(|one| number(&one["revision"]) > shown.after_revision);
    let has_same_start =
        shown.after_revision == before.newest_record() && since.count() <= 1 && !difference.is_new;
    let names =
        |word: &str| list(&plan["items"]).iter().any(|item| text(&item["what"]).contains(word));
    let is_removed = !after.environments.contains_key(&difference.spot.environment);
    match &difference.spot.object {
        // It is enough to say that the environment ends. Only its documents are listed.
        Object::Secret(_) | Object::Rotation(_) if is_removed => names(environment),
        Object::Pinned { label, .. } if difference.is_of_whole_object => names(label),
        Object::Document { .. } | Object::Pinned { .. } => {
            has_effect(plan, environment, difference, has_same_start)
        }
        Object::Secret(name) => list(&plan["secrets"]).iter().any(|secret| {
            let stored = difference.after.as_ref().map(|value| &*after.stored[text(value)]);
            secret["name"] == **name
                && secret["environment"] == environment
                && secret["after"]["name"].as_str() == stored
        }),
        Object::Reader(credential) => list(&plan["description"]["statements"]).iter().any(|it| {
            let mut subjects = people.subjects(people.credential(credential).unwrap());
            it["subject"] == "access"
                && it["name"] == "secrets"
                && list(&it["environments"]).contains(&environment.into())
                && subjects.any(|subject| text(&it["after"]).contains(subject))
        }),
        Object::Rotation(name) => names(name),
        Object::Exchange => names("swap"),
        Object::Settings => names(environment),
        Object::Detection => names("credential") || names("detection") || names("environment"),
        // Another parent has other windows.
        Object::Freeze => names("freeze") || names("environment"),
        Object::Metadata => names("shop"),
        Object::Range => names("forecast"),
        Object::Retention => names("retention") || names("history"),
    }
}

/// Whether the effects of a plan for an environment contain a difference of a document.
pub fn has_effect(
    plan: &Value,
    environment: &str,
    difference: &Difference,
    has_same_start: bool,
) -> bool {
    let (name, is_regional, label) = match &difference.spot.object {
        Object::Document { name, is_regional } => (name, is_regional, ""),
        Object::Pinned { name, label } => (name, &false, label.as_str()),
        _ => return false,
    };
    let is = |shown: &Value| {
        shown["path"] == *difference.spot.path
            && is_value(&shown["after"], difference.after.as_ref())
            && (!has_same_start || is_value(&shown["before"], difference.before.as_ref()))
    };

    // A plan names a region or label only if it has a layer.
    let is_read = |effect: &&Value| {
        let [region, labels] = ["region", "labels"].map(|field| text(&effect[field]));
        effect["application"] == "shop"
            && effect["document"] == *name
            && effect["environment"] == environment
            && text(&effect["revision_label"]) == label
            && (region.is_empty() || *is_regional && region == REGION)
            && (labels.is_empty() || *is_regional && labels == LABEL)
    };
    let effects = list(&plan["effects"]).iter().filter(is_read);
    effects.flat_map(|effect| list(&effect["differences"])).any(is)
}

/// Whether a side of a difference in a plan, which is JSON in a text, stands for a value.
fn is_value(shown: &Value, value: Option<&Value>) -> bool {
    let Some(value) = value else { return shown.is_null() };
    let is_masked = text(value).starts_with("${secret:") && text(shown).contains("********");
    is_masked || serde_json::from_str(text(shown)).is_ok_and(|shown: Value| shown == *value)
}

//! While a kill switch holds, its readers keep their value and their flag, unless a request names
//! that value or removes the flag.
//!
//! If several kill switches hold for a reader, the one in the highest layer decides. The promise
//! excludes references in variants and flags of all applications, which no sequence has.

use serde_json::Value;

use super::Violation;
use super::ledger::Ledger;
use super::stops::{Stop, overrides};
use super::switches::Reader;
use super::verdict::Interval;
use super::view::{PRODUCTION, View};
use crate::api::text;
use crate::reach::Reached;

/// Judges one stop, as it was before and after the interval. `held` are all stops before it.
pub fn check(
    interval: &Interval<'_>,
    [earlier, later]: [&Stop; 2],
    held: &[Stop],
    reached: &mut Reached,
) -> Result<(), Violation> {
    let Interval { before, after, ledger, .. } = interval;
    let flag = &later.switch.flag;
    let ids: Vec<&str> = interval.records().into_iter().map(|it| text(&it["id"])).collect();

    let plain = PRODUCTION.map(|environment| (environment, false));
    for (environment, is_regional) in plain.into_iter().chain([("prod", true)]) {
        let reader = Reader::at(environment, (is_regional, is_regional));
        let is_held = earlier.covers(&reader, before) && later.covers(&reader, after);
        let is_higher = |other: &Stop| {
            other.switch.flag == *flag
                && other.covers(&reader, before)
                && overrides(&other.switch.place, &earlier.switch.place, before)
        };
        if !is_held || held.iter().any(is_higher) || !after.environments.contains_key(environment) {
            continue;
        }

        let value = |view| served(view, environment, is_regional, flag);
        let (Some(old), new) = (value(before), value(after)) else { continue };
        let variant = before.flag_field(environment, is_regional, flag, "off").map_or("", text);
        if new.as_ref() == Some(&old) {
            if ids.iter().any(|id| redefines(ledger, id, flag, variant)) {
                reached.count("value that a kill switch has kept");
            }
            continue;
        }

        if ids.iter().any(|id| names_value(ledger, id, flag, variant)) {
            reached.count("named change of a stopped value");
            continue;
        }

        let new = new.map_or("no flag".to_owned(), |it| it.to_string());
        let details = format!("for {reader}: {old} -> {new}, despite {later:?}");
        return Err(Violation::new("the value of a stopped flag has changed", details));
    }
    Ok(())
}

/// What a reader gets from a disabled flag; null is the default in its code.
fn served(view: &View, environment: &str, is_regional: bool, flag: &str) -> Option<Value> {
    if !is_regional {
        return view.results.get(environment)?.get(&(flag.to_owned(), "cy")).cloned();
    }
    // The view has no evaluations for a region.
    let field = |name: &str| view.flag_field(environment, true, flag, name);
    match field("off") {
        Some(variant) => field(&format!("variants/{}", text(variant))).cloned(),
        None => field("enabled").or(field("killed")).map(|_| Value::Null),
    }
}

/// Whether a change writes a definition of the flag with another variant for "off".
fn redefines(ledger: &Ledger, id: &str, flag: &str, variant: &str) -> bool {
    let parse = |json: &Value| serde_json::from_str::<Value>(text(json)).unwrap_or_default();
    ledger.change(id).iter().flat_map(|change| &change.edits).any(|edit| {
        let definition = if edit["set_path"]["path"] == format!("/flags/{flag}") {
            parse(&edit["set_path"]["value"])
        } else {
            parse(&edit["set_content"]["body"])["flags"][flag].clone()
        };
        definition["off"].as_str().is_some_and(|it| it != variant)
    })
}

/// Whether a change names the served variant or removes the flag, or reverts or promotes one that
/// does.
fn names_value(ledger: &Ledger, id: &str, flag: &str, variant: &str) -> bool {
    let Some(change) = ledger.change(id) else { return false };
    change.edits.iter().any(|edit| {
        let revert = edit.get("revert").or(edit.get("revert_with_settings"));
        if let Some(source) = revert.or(edit["promote"].get("change")) {
            return names_value(ledger, text(source), flag, variant);
        }

        let Some(at_path) = edit.get("set_path").or(edit.get("unset_path")) else {
            return edit["remove_application"] == "shop";
        };
        match text(&at_path["path"]).strip_prefix(&format!("/flags/{flag}")) {
            Some("") => at_path["value"].is_null() || at_path["value"] == "null",
            Some(field) => field == "/off" || field == format!("/variants/{variant}"),
            None => false,
        }
    })
}

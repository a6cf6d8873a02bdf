//! A rollback turns off again what a kill switch had turned off in its target state, and does not
//! claim a state that the configuration does not have.

use serde_json::{Value, json};

use super::past::Past;
use super::stops::{Stop, Switch};
use super::verdict::Interval;
use super::view::{DOCUMENTS, PRODUCTION, View};
use super::{Violation, documents};
use crate::api::{list, text};
use crate::reach::Reached;

/// The target and the scope of a rollback of `shop`. An empty name does not limit the scope.
pub struct Rollback<'a> {
    pub revision: u64,
    document: &'a str,
    environment: &'a str,
}

impl<'a> Rollback<'a> {
    /// The rollback of a change that does nothing else. Sequences name no times.
    pub fn of(edits: &'a [Value], view: &View) -> Option<Self> {
        let [edit] = edits else { return None };
        let part = &edit["restore_part"];
        let to = edit.get("restore").or(edit.get("restore_with_settings")).or(part.get("to"))?;
        let revision = to["revision"].as_u64().or(view.labels.get(text(&to["label"])).copied())?;

        // Without an application, a document means its layers for all applications.
        let (document, environment) = (text(&part["document"]), text(&part["environment"]));
        let application = text(&to["application"]);
        (application == "shop" || application.is_empty() && document.is_empty()).then_some(Self {
            revision,
            document,
            environment,
        })
    }

    fn includes(&self, document: &str) -> bool {
        self.document.is_empty() || self.document == document
    }

    /// The switch and the spared places with which a stop of the target state returns.
    pub fn restores(&self, stop: &Stop, past: &Past, view: &View) -> Option<(Switch, Vec<String>)> {
        let lineages = past.lineages(self.revision).filter(|_| self.includes("flags"))?;
        let is_below = |name: &str, top: &str| view.lineage(name).iter().any(|it| it == top);
        let was_below = |name: &str, top: &str| {
            let lineage = lineages.get(name);
            lineage.is_some_and(|all| top.is_empty() || all.iter().any(|it| it == top))
        };
        let own = stop.switch.place.strip_prefix("environment/").unwrap_or_default();
        if !own.is_empty() && !view.environments.contains_key(own) {
            return None;
        }

        // An environment that has arrived since then can have a switch of its own.
        let mut spared = stop.spared.clone();
        let arrived = PRODUCTION
            .into_iter()
            .filter(|name| !was_below(name, own) && (own.is_empty() || is_below(name, own)));
        spared.extend(arrived.map(|name| format!("environment/{name}")));
        if self.environment.is_empty() || is_below(own, self.environment) {
            return Some((stop.switch.clone(), spared));
        }

        // A stop above the environment is repeated in it. One of a region or labels is not.
        let is_above = !own.is_empty() || stop.switch.place == "defaults";
        let place = format!("environment/{}", self.environment);
        let repeated = Switch { flag: stop.switch.flag.clone(), field: "enabled".into(), place };
        let mut then = lineages.get(self.environment).into_iter().flatten();
        let was_spared = then.any(|name| stop.spared.contains(&format!("environment/{name}")));
        (is_above && was_below(self.environment, own) && !was_spared).then_some((repeated, spared))
    }
}

/// A rollback that changes nothing, and names nothing that still differs, has the earlier state.
pub fn check_unchanged(
    Interval { tenant, after, call, .. }: &Interval<'_>,
    response: &Value,
    reached: &mut Reached,
) -> Result<(), Violation> {
    let edits = call.map_or(&[][..], |call| list(&call.request["change"]["edits"]));
    let rollback = Rollback::of(edits, after).filter(|_| response["unchanged"] == true);
    let Some(rollback) = rollback else { return Ok(()) };

    let description = &response["description"];
    let is_caveat =
        |hint: &Value| ["still-differs", "rollout-continues"].contains(&text(&hint["kind"]));
    if description["hidden"] == true || list(&description["hints"]).iter().any(is_caveat) {
        reached.count("idle rollback that names a difference");
        return Ok(());
    }

    let place = match rollback.environment {
        "" => "defaults".to_owned(),
        name => format!("environment/{name}"),
    };
    let times = [json!({"revision": rollback.revision}), json!({"revision": response["revision"]})];
    for name in DOCUMENTS.into_iter().filter(|name| rollback.includes(name)) {
        // Readers with both a region and labels, or with neither, see all layers between them.
        let mut targets = documents::targets(&place, after);
        targets.retain(|it| it["labels"].is_null() == (it["region"] == ""));
        for target in targets {
            let read = |when| documents::get(tenant, name, &target, when);
            let [Some(then), Some(now)] = times.each_ref().map(read) else { continue };
            let [then, now] = [then, now].map(|it| documents::without_secrets(name, it));
            if then != now {
                let details = format!("{name} for {target}: {then} -> {now}");
                return Err(Violation::new("an idle rollback has left a difference", details));
            }
        }
    }
    reached.count("idle rollback to the present state");
    Ok(())
}

//! Stories in which measurements decide: error budgets, forecasts and the guardrails of experiments.

use serde_json::{Value, json};

use super::{Play, Told, changes, edits, trouble};
use crate::script::Call;

/// Stores a document of `shop` in `prod`, the regular way. Returns whether that has worked.
fn store(play: &mut Play<'_, '_>, document: &str, body: &Value, more: &[Value]) -> Told<bool> {
    let layer = edits::shop(document, "environment/prod");
    let edits =
        [&[json!({"set_content": {"layer": layer, "body": body.to_string()}})][..], more].concat();
    for _ in 0..2 {
        let author = play.entitled("propose");
        changes::attempt(play, &author, &edits)?;
        if play.call("root", "Config.Content", json!({"layer": layer}))?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Sometimes, somebody stops `basket` before the leader writes.
fn stop_meanwhile(play: &mut Play<'_, '_>) -> Told {
    if !play.chance(40) {
        return Ok(());
    }
    let layer = edits::shop("flags", "environment/prod");
    let (on_call, edit) =
        (play.entitled("bypass"), edits::set(&layer, "/flags/basket/enabled", &false.into()));
    changes::commit(play, &on_call, &[edit], true)
}

/// Clients report so many errors that the budget of `prod` is used up. People go on changing it and its children.
pub fn budget(play: &mut Play<'_, '_>) -> Told {
    let targets = json!({"service": "meridian",
        "objectives": [{"name": "errors", "type": "error-rate", "target": 0.999}],
        "budgetPolicy": [{"remainingPercent": 0, "action": "freeze-deployments"}]});
    let errors =
        json!({"client": "a", "number": 1, "spans": [{"writes": {"good": 1, "bad": 100_000}}]});
    let set = |place, value: u64| edits::set(&edits::shop("limits", place), "/max", &value.into());
    let probe = json!({"set": {"edits": [set("environment/prod", 0)]}});
    if !(store(play, "sla-targets", &targets, &[])?
        && play.wait_for("wanted", "ServiceLevel.CountRequests", errors)?
        && play.wait_for("error budget", "Change.Plan", probe)?)
    {
        return Ok(());
    }
    for place in ["environment/prod-eu", edits::place(play)] {
        let (author, edit) = (play.entitled("propose"), set(place, play.number()));
        changes::attempt(play, &author, &[edit])?;
    }
    let (on_call, edit) = (play.entitled("bypass"), set("environment/prod", play.number()));
    changes::commit(play, &on_call, &[edit], true)
}

/// A forecast wants 40 replicas, and somebody grants it a range.
pub fn forecast(play: &mut Play<'_, '_>) -> Told {
    let scaling = json!({"mode": "ForecastAndScale", "limits": {"minReplicas": 2, "maxReplicas": 200},
        "metricSpecifications": [{"predefinedMetricPair": "Custom", "query": "load", "targetValue": 100}],
        "target": {"document": "limits", "path": "/replicas"}});
    let start = edits::set(&edits::shop("limits", "environment/prod"), "/replicas", &2.into());
    if !store(play, "predictive-scaling", &scaling, &[start])? {
        return Ok(());
    }
    let (owner, id) = (play.entitled("write"), play.name("c"));
    let range = json!({"name": "shop@prod", "min": 2, "max": play.pick(&[30, 60])});
    let grant = Call::new(&owner, "Forecast.Grant", range);
    if play.send(grant.clone())?.is_none()
        && play.send(Call { creates: id.clone(), ..grant })?.is_some()
    {
        changes::review(play, &id, 0)?;
        changes::apply(play, &id)?;
    }
    if play.session.oracle.view.range().is_none() {
        return Ok(());
    }
    stop_meanwhile(play)?;
    match play.weighted(&[(4, ""), (1, "freeze"), (1, "owner")]) {
        "" => return play.wait_for("\"change\"", "Forecast.List", json!({})).map(drop),
        "freeze" => trouble::freeze(play)?,
        _ => trouble::befall(play, &owner)?,
    }
    play.wait_for("\"read_unix_ms\"", "Forecast.List", json!({}))?;
    play.wait()
}

/// A variant harms its users, so the leader wants to serve the control of its experiment.
pub fn guardrail(play: &mut Play<'_, '_>) -> Told {
    let errors = json!({"name": "errors", "event": "error", "guardrail": true, "decrease": true});
    let definition = json!({"environment": "prod", "flag": "basket", "rule": "test", "control": "off",
        "metrics": [{"name": "purchase"}, errors], "expected_units": 200,
        "bypass_approval": play.chance(85)});
    let owner = if play.chance(85) { play.entitled("bypass") } else { play.who("write") };
    let name = json!({"experiment": "shop/harm"});
    play.tell(
        &owner,
        "Experiment.Create",
        json!({"experiment": "shop/harm", "definition": definition}),
    )?;
    if play.call(&owner, "Experiment.Start", name)?.is_none() {
        return Ok(());
    }
    if play.chance(20) {
        trouble::befall(play, &owner)?;
    }
    stop_meanwhile(play)?;
    let events = json!({"application": "shop", "environment": "prod", "events": "$harm", "sender": 1, "number": 1});
    play.tell("root", "Experiment.Track", events)?;
    play.wait()?;
    play.wait()
}

//! Stories in which the leader works for somebody: runbooks, rollouts, schedules and experiments.

use serde_json::json;

use super::{Play, Told, changes, edits, trouble};
use crate::api::{number, text};

/// A run changes a value, and reverts it because its next step fails.
pub fn runbook(play: &mut Play<'_, '_>) -> Told {
    let starter = play.who("propose");
    if play.chance(20) {
        return runbook_in_staging(play, &starter);
    }
    let request = json!({"kind": "runbook", "document": "shop/recovery", "environment": "prod", "name": "shift"});
    let Some(started) = play.call(&starter, "Run.Start", request)? else { return Ok(()) };
    let run = number(&started["run"]["number"]);
    let (id, is_early) = (format!("run-{run}-1"), play.chance(35));
    await_proposal(play, &id)?;
    if is_early {
        trouble::befall(play, &starter)?;
    }
    review_for_leader(play, &id)?;
    match play.pick(&["freeze", "person", "nothing"]) {
        "freeze" => trouble::freeze(play)?,
        "person" if !is_early => trouble::befall(play, &starter)?,
        _ => {}
    }
    let operator = play.who("apply");
    let failed = json!({"number": run, "step": "b", "confirmation": "failed"});
    if play.call(&operator, "Run.Confirm", failed)?.is_some() {
        play.wait()?;
    }
    if play.chance(50) {
        for id in changes::waiting(play)?.iter().map(text).filter(|id| id.starts_with("run-")) {
            changes::review(play, id, 0)?;
            play.wait()?;
        }
    }
    trouble::thaw(play)
}

/// Waits for the change of a run. The leader may pause between the steps before it.
fn await_proposal(play: &mut Play<'_, '_>, id: &str) -> Told {
    for _ in 0..3 {
        play.wait()?;
        if play.session.oracle.ledger.applied.contains(id)
            || changes::waiting(play)?.contains(&id.into())
        {
            break;
        }
    }
    Ok(())
}

/// Approves a change that the leader applies.
fn review_for_leader(play: &mut Play<'_, '_>, id: &str) -> Told {
    changes::review(play, id, 0)?;
    if play.session.oracle.ledger.applied.contains(id) { Ok(()) } else { play.wait() }
}

/// A runbook that nobody has approved sends a secret to a service, and writes to `prod`.
fn runbook_in_staging(play: &mut Play<'_, '_>, starter: &str) -> Told {
    let change = json!({"application": "shop", "document": "limits", "place": "environment/prod",
        "path": "/max", "value": play.number()});
    let steps = json!([
        {"id": "a", "action": "promote-replica", "description": "${secret:shop/db}", "endpoint": "webhook"},
        {"id": "b", "action": "shift-traffic", "description": "d", "changes": [change]},
    ]);
    let body = json!({"procedures": [{"id": "own", "trigger": "t", "owner": "o", "steps": steps}]});
    let layer = edits::shop("recovery", "environment/staging");
    let edit = json!({"set_content": {"layer": layer, "body": body.to_string()}});
    changes::commit(play, starter, &[edit], false)?;
    let request = json!({"kind": "runbook", "document": "shop/recovery", "environment": "staging", "name": "own"});
    if play.call(starter, "Run.Start", request)?.is_some() {
        play.wait()?;
    }
    Ok(())
}

/// A chaos experiment changes a value, and restores it when it is stopped.
pub fn chaos(play: &mut Play<'_, '_>) -> Told {
    let starter = play.who("propose");
    let request =
        json!({"kind": "chaos", "document": "shop/chaos", "environment": "prod", "name": "shift"});
    let Some(started) = play.call(&starter, "Run.Start", request)? else { return Ok(()) };
    let run = number(&started["run"]["number"]);
    let id = format!("run-{run}-2");
    await_proposal(play, &id)?;
    review_for_leader(play, &id)?;
    match play.pick(&["freeze", "person", "nothing"]) {
        "freeze" => trouble::freeze(play)?,
        "person" => trouble::befall(play, &starter)?,
        _ => {}
    }
    play.tell("root", "Run.Stop", json!({"number": run, "reason": "enough"}))?;
    play.wait()?;
    trouble::thaw(play)
}

/// All instances get a change before it is committed.
pub fn rollout(play: &mut Play<'_, '_>) -> Told {
    let layer = edits::shop("limits", play.pick(&["environment/prod", "defaults"]));
    let (author, edit) = (play.who("propose"), edits::set(&layer, "/max", &play.number().into()));
    let Some(id) = changes::propose(play, &author, &[edit])? else { return Ok(()) };
    if play.chance(85) {
        changes::review(play, &id, 0)?;
    }
    let (starter, plan) =
        (play.who("apply"), json!({"steps": [{"percent": 100, "hold_seconds": 600}]}));
    if play.call(&starter, "Rollout.Start", json!({"change": id, "plan": plan}))?.is_none() {
        return Ok(());
    }
    let approvals = play.session.oracle.ledger.approvals(&id);
    let approver = approvals.first().map_or(&starter, |one| &one.approver.name).clone();
    match play.pick(&["freeze", "approver", "nothing", "nothing"]) {
        "freeze" => trouble::freeze(play)?,
        "approver" => trouble::befall(play, &approver)?,
        _ => {}
    }
    let (operator, end) =
        (play.who("apply"), play.weighted(&[(4, "Rollout.Finish"), (1, "Rollout.Abort")]));
    play.tell(&operator, end, json!({"change": id}))?;
    trouble::thaw(play)
}

/// A change is due in a few seconds, or as soon as it is approved.
pub fn schedule(play: &mut Play<'_, '_>) -> Told {
    let (author, id, place) = (
        play.who("propose"),
        play.name("c"),
        play.weighted(&[(3, "environment/prod"), (1, "environment/staging")]),
    );
    let edit = edits::set(&edits::shop("limits", place), "/max", &play.number().into());
    let due = play.pick(&[json!("$soon"), json!(1)]);
    let change = json!({"id": id, "edits": [edit], "not_before_unix_ms": due});
    if play.call(&author, "Change.Propose", json!({"change": change}))?.is_none() {
        return Ok(());
    }
    if play.chance(20) {
        trouble::befall(play, &author)?;
    }
    if place == "environment/prod" && play.chance(85) {
        changes::review(play, &id, 0)?;
    }
    if play.chance(20) {
        trouble::befall(play, &author)?;
    }
    play.wait()
}

/// Starting and ending an experiment changes the rule of a flag.
pub fn experiment(play: &mut Play<'_, '_>) -> Told {
    let definition = json!({"environment": "prod", "flag": "basket", "rule": "test", "control": "off",
        "metrics": [{"name": "purchase"}], "bypass_approval": play.chance(50)});
    let verb = play.pick(&["write", "bypass"]);
    let (owner, name) = (play.who(verb), play.name("shop/e"));
    play.tell(&owner, "Experiment.Create", json!({"experiment": name, "definition": definition}))?;
    play.tell(&owner, "Experiment.Start", json!({"experiment": name}))?;
    let editor = play.who("write");
    if play.chance(50) {
        play.tell(&editor, "Experiment.Stop", json!({"experiment": name}))
    } else {
        play.tell(&editor, "Experiment.Decide", json!({"experiment": name, "variant": "on"}))
    }
}

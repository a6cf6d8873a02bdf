//! The people of a [meeting](super::meetings). They have all the rights that they need, so that their writes succeed.

use serde_json::{Value, json};

use super::{Play, Told, cast, changes};
use crate::api::list;
use crate::script::{Call, Step};

/// Has the role `root`, and may break the glass.
pub const AUTHOR: &str = "idp|kim";
const APPROVER: &str = "idp|lee";
const STOPPER: &str = "idp|sam";

pub fn assemble(play: &mut Play<'_, '_>, approvals: u64) -> Told {
    cast::log_in(play, "root")?;
    cast::bind(play, &format!("jwt:{AUTHOR}"), json!({"role": "root"}))?;
    for (name, role) in [(AUTHOR, "on-call"), (APPROVER, "approver"), (STOPPER, "flag-stopper")] {
        cast::give(play, &format!("jwt:{name}"), role)?;
    }
    if approvals > 0 {
        let edit = json!({"set_environment": {"name": "prod", "state": {"approvals": approvals}}});
        changes::commit(play, AUTHOR, &[edit], false)?;
    }
    Ok(())
}

pub fn is_protected(play: &Play<'_, '_>) -> bool {
    play.session.oracle.view.protection("prod", 0).approvals > 0
}

/// Applies edits, with approvals or as an emergency if `prod` demands that. Returns the ID of the record, if there is one.
pub fn write(play: &mut Play<'_, '_>, edits: &[Value]) -> Told<Option<String>> {
    if !is_protected(play) || play.chance(50) {
        return commit(play, AUTHOR, edits);
    }
    let Some(id) = propose(play, json!({"edits": edits}))? else { return Ok(None) };
    apply(play, Call::new(AUTHOR, "Change.Apply", json!({"id": id})), id)
}

fn commit(play: &mut Play<'_, '_>, actor: &str, edits: &[Value]) -> Told<Option<String>> {
    let id = play.name("c");
    let change =
        json!({"id": id, "edits": edits, "break_glass": is_protected(play), "reason": "outage"});
    apply(play, Call::new(actor, "Change.Commit", json!({"change": change})), id)
}

/// Proposes a change, and gets its approval. Returns its ID.
pub fn propose(play: &mut Play<'_, '_>, mut change: Value) -> Told<Option<String>> {
    let id = play.name("c");
    change["id"] = id.as_str().into();
    if play.call(AUTHOR, "Change.Propose", json!({"change": change}))?.is_none() {
        return Ok(None);
    }
    if is_protected(play) {
        changes::approve(play, APPROVER, &id)?;
    }
    Ok(Some(id))
}

/// Sends the call that applies a change. Sometimes, somebody then looks at its effect.
fn apply(play: &mut Play<'_, '_>, mut call: Call, id: String) -> Told<Option<String>> {
    if std::mem::take(&mut play.is_crash_due) {
        call.request_id = play.name("r");
        play.session.step(Step::Call(Call { is_interrupted: true, ..call.clone() }))?.ok();
    }
    send(play, call)?;

    if !play.session.oracle.ledger.applied.contains(&id) {
        return Ok(None);
    }
    if play.chance(30) {
        play.tell("root", "Change.Plan", json!({"applied": id}))?;
    }
    Ok(Some(id))
}

/// Sends a write whose answer is sometimes lost. Returns whether it has succeeded.
pub fn send(play: &mut Play<'_, '_>, mut call: Call) -> Told<bool> {
    // Commands choose the IDs of their requests themselves.
    let is_lost = call.request_id.is_empty() && !call.method.contains(' ') && play.chance(12);
    if is_lost {
        call.request_id = play.name("r");
    }
    let has_succeeded = play.send(call.clone())?.is_some();
    if is_lost && has_succeeded {
        play.unanswered.push(call);
    }
    Ok(has_succeeded)
}

/// The edits that the member returns for an operation on a flag.
pub fn flag_edits(play: &mut Play<'_, '_>, mut request: Value) -> Told<Vec<Value>> {
    request["application"] = "shop".into();
    let response = play.call(AUTHOR, "Flag.Edits", request)?.unwrap_or_default();
    Ok(list(&response["edits"]).to_vec())
}

/// Runs `flag on` or `flag off` for `basket`. Returns the ID of the record, if there is one.
pub fn switch(play: &mut Play<'_, '_>, place: &str, switch: &Value) -> Told<Option<String>> {
    let edits = flag_edits(play, json!({"place": place, "name": "basket", "switch": switch}))?;
    if edits.is_empty() {
        return Ok(None);
    }
    if switch["on"] != true && play.chance(60) {
        return commit(play, STOPPER, &edits);
    }
    write(play, &edits)
}

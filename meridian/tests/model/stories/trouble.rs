//! What happens to people and to `prod` while a story is under way.

use serde_json::json;

use super::{Play, STORIES, Told, cast, changes};
use crate::api::text;
use crate::outside::IdentityProvider;

/// The person behind a credential loses it, a role, or their account.
pub fn befall(play: &mut Play<'_, '_>, credential: &str) -> Told {
    let holder = cast::holder(play, credential);
    let is_token = play.people().credential(credential).unwrap().is_token();
    if is_token && play.chance(30) {
        return revoke(play, credential);
    }
    let user = holder.strip_prefix("user:").filter(|name| *name != "root");
    match (user, play.weighted(&[(4, "remove"), (1, "unbind"), (1, "deny")])) {
        (Some(name), "remove") => remove(play, name),
        (None, "remove") if holder.starts_with("jwt:") => {
            play.tell("root", "Access.SetTrust", IdentityProvider::trust(&["test"]))
        }
        _ if holder == "user:root" => Ok(()),
        (_, "deny") => cast::deny(play, &holder).map(drop),
        _ => {
            let Some(subject) = cast::subject(&holder) else { return Ok(()) };
            let role = play.pick(&["meridian:editor", "meridian:approver", "meridian:on-call"]);
            play.tell("root", "Access.Unbind", json!({"subject": subject, "role": role}))
        }
    }
}

/// A user is disabled or deleted. After a deletion, a new user usually gets the name.
pub fn remove(play: &mut Play<'_, '_>, name: &str) -> Told {
    let method = play.weighted(&[
        (2, "Access.DisableUser"),
        (2, "Access.DeleteUser"),
        (1, "Auth.UserDelete"),
    ]);
    play.tell("root", method, json!({"name": name}))?;
    if method != "Access.DisableUser" && play.chance(70) {
        cast::hire(play, name)?;
        let role = play.pick(&["meridian:editor", "meridian:approver"]);
        cast::bind(play, &format!("user:{name}"), json!({"role": role}))?;
    }
    Ok(())
}

pub fn revoke(play: &mut Play<'_, '_>, token: &str) -> Told {
    play.tell("root", "Access.RevokeToken", json!({"id": format!("$id:{token}")}))
}

/// Another story is told during a freeze.
pub fn frozen(play: &mut Play<'_, '_>) -> Told {
    freeze(play)?;
    play.weighted(STORIES)(play)?;
    thaw(play)
}

pub fn freeze(play: &mut Play<'_, '_>) -> Told {
    let (actor, environment) =
        (play.who("apply"), play.weighted(&[(4, "prod"), (1, "prod-eu"), (1, "")]));
    play.tell(&actor, "Incident.Freeze", json!({"environment": environment, "reason": "outage"}))
}

/// Somebody tries to end all freezes, at first without declaring an emergency.
pub fn thaw(play: &mut Play<'_, '_>) -> Told {
    let freezes = &play.session.oracle.view.freezes;
    let edits: Vec<_> =
        freezes.iter().map(|one| json!({"remove_freeze": text(&one["name"])})).collect();
    if edits.is_empty() {
        return Ok(());
    }
    if play.chance(25) {
        let editor = play.who("write");
        changes::commit(play, &editor, &edits, false)?;
    }
    let on_call = play.who("bypass");
    changes::commit(play, &on_call, &edits, true)
}

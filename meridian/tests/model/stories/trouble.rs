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
        (None, "remove") if holder.starts_with("jwt:") && play.chance(75) => {
            play.tell("root", "Access.DisableUser", json!({"name": holder}))
        }
        (None, "remove") if holder.starts_with("jwt:") => {
            play.tell("root", "Access.SetTrust", IdentityProvider::trust(&["test"]))
        }
        _ if holder == "user:root" => Ok(()),
        (_, "deny") => cast::deny(play, &holder).map(drop),
        _ => {
            let role = play.pick(&["editor", "approver", "on-call"]);
            cast::take(play, &holder, role)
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
        let role = play.pick(&["editor", "approver"]);
        cast::give(play, &format!("user:{name}"), role)?;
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

/// A freeze is planned, and somebody tries to remove, shorten or move it before it begins.
pub fn planned_freeze(play: &mut Play<'_, '_>) -> Told {
    let window = |environment: &str, [from, until]: [u64; 2]| {
        let state = json!({"environment": environment, "from_unix_ms": format!("$day:{from}"),
            "until_unix_ms": format!("$day:{until}")});
        json!({"set_freeze": {"name": "holidays", "state": state}})
    };
    let (planner, environment) = (play.who("write"), play.pick(&["prod", "prod", "prod-eu", ""]));
    changes::attempt(play, &planner, &[window(environment, [3, 6])])?;
    let edit = play.weighted(&[
        (3, json!({"remove_freeze": "holidays"})),
        (1, window(environment, [3, 4])),
        (1, window(environment, [5, 6])),
        (1, window(environment, [13, 16])),
        (1, window("staging", [3, 6])),
        (1, window("prod-eu", [3, 6])),
        (1, window(environment, [2, 7])),
    ]);
    let editor = play.who("write");
    changes::attempt(play, &editor, &[edit])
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

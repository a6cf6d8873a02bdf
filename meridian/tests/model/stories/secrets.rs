//! Stories about secrets: replacing and deleting them, and attempts to learn them.

use serde_json::{Value, json};

use super::{Play, Told, cast, changes, edits, trouble};
use crate::commands::AGENT;
use crate::script::Call;

const NAMES: [&str; 6] =
    ["shop/db@prod", "shop/db", "shop/key@prod", "shop/key@prod", "shop/key", "shop/key@prod-eu"];

/// A name with a new value.
pub fn new_value(play: &mut Play<'_, '_>) -> Value {
    json!({"name": play.pick(&NAMES), "value": format!("{}-$tenant.", play.name("planted-"))})
}

fn attempt(play: &mut Play<'_, '_>, actor: &str, method: &str, request: Value) -> Told {
    attempt_call(play, Call::new(actor, method, request))
}

/// Somebody tries a write directly; if it is refused, they propose it.
pub fn attempt_call(play: &mut Play<'_, '_>, call: Call) -> Told {
    if play.chance(12) {
        let actor = play.who("bypass");
        return play.send(Call { actor, breaks_glass: true, ..call }).map(drop);
    }
    if play.chance(85) && play.send(call.clone())?.is_some() {
        return Ok(());
    }
    let id = play.name("c");
    if play.send(Call { creates: id.clone(), ..call })?.is_some() {
        changes::review(play, &id, 0)?;
        changes::apply(play, &id)?;
    }
    Ok(())
}

pub fn write(play: &mut Play<'_, '_>) -> Told {
    let value = new_value(play);
    let name = json!({"name": value["name"]});
    let detection = json!({"environment": play.pick(&["prod", "prod-eu", ""]), "mode": play.pick(&["off", "off", "seal"])});
    let (verb, steps) = play.weighted(&[
        (4, ("write", vec![("Put", value.clone())])),
        (1, ("write", vec![("Rotate", name.clone())])),
        (1, ("write", vec![("Put", value), ("Rollback", name.clone())])),
        (3, ("write", vec![("Delete", name.clone()), ("Undelete", name.clone())])),
        (1, ("destroy", vec![("Destroy", name)])),
        (2, ("write", vec![("SetDetection", detection)])),
    ]);
    let actor = play.who(verb);
    for (method, request) in steps {
        attempt(play, &actor, &format!("Secret.{method}"), request)?;
    }
    Ok(())
}

/// A rotation is set up, and runs.
pub fn rotation(play: &mut Play<'_, '_>) -> Told {
    let actor = if play.chance(70) { "root".to_owned() } else { play.who("destroy") };
    let secret = play.pick(&["shop/db@prod", "shop/key@prod", "shop/key@prod-eu"]);
    let request = json!({"secret": secret, "policy": {"interval_seconds": 86_400}});
    attempt(play, &actor, "Rotation.Set", request)?;
    let operator = play.who("rotation.run");
    if play.call(&operator, "Rotation.Run", json!({"secret": secret}))?.is_some() {
        play.wait()?;
    }
    if play.chance(40) {
        attempt(play, &actor, "Rotation.Remove", json!({"secret": secret}))?;
    }
    Ok(())
}

/// A custodian replaces the keys of the tenant, or destroys and restores them.
pub fn keys(play: &mut Play<'_, '_>) -> Told {
    let user = format!("user:{}", play.pick(&cast::USERS));
    cast::bind(play, &user, json!({"role": "meridian:key-custodian"}))?;
    let custodian = play.who("keys.shred");
    if play.chance(30) {
        return play.tell(&custodian, "Secret.RotateKeys", json!({}));
    }
    play.tell(&custodian, "Secret.DestroyKeys", json!({"tenant": "$tenant"}))?;
    play.tell(&custodian, "Secret.UndeleteKeys", json!({}))
}

pub fn pry(play: &mut Play<'_, '_>) -> Told {
    let verb = play.pick(&["reveal", "write", "approve"]);
    let actor = play.who(verb);
    pry_as(play, &actor)
}

/// Somebody asks for a secret in every way that might show it.
pub fn pry_as(play: &mut Play<'_, '_>, actor: &str) -> Told {
    let environment = play.pick(&["prod", "prod-eu", "staging"]);
    let document = json!({"application": "shop", "document": "limits", "target": {"environment": environment}});
    let layer = edits::shop("limits", &format!("environment/{environment}"));
    let copy = edits::set(&layer, "/copy", &"${secret:shop/key}".into());
    // A violation shows the value.
    let schema = json!({"properties": {"password": {"maxLength": 1}}}).to_string();
    let bind = [
        json!({"put_schema": {"name": "short", "body": schema}}),
        json!({"bind_schema": {"layer": layer, "schema": "short"}}),
    ];
    let requests = [
        ("Config.Get", document.clone()),
        ("Config.GetMasked", document.clone()),
        ("Config.Explain", document.clone()),
        ("Config.Watch", document),
        ("Config.Search", json!({"text": "planted", "environment": environment})),
        ("Change.Plan", json!({"set": {"edits": [copy]}})),
        ("Change.Plan", json!({"set": {"edits": bind}})),
        ("Change.History", json!({"id": "setup"})),
        ("Secret.Get", json!({"name": "shop/db@prod", "masked": true})),
        (AGENT, json!({"environment": environment})),
    ];
    play.tell(actor, "Secret.Get", json!({"name": format!("shop/db@{environment}")}))?;
    let read = Call::new(actor, "GET /vault/v1/secret/data/shop", json!({}));
    play.send(Call { namespace: environment.into(), ..read })?;
    for (method, request) in requests {
        if play.chance(50) {
            play.tell(actor, method, request)?;
        }
    }
    Ok(())
}

/// Somebody names a secret of `prod` as the key of a receiver in `staging`, and tests the receiver.
pub fn notification(play: &mut Play<'_, '_>) -> Told {
    let author = if play.chance(35) { "root".to_owned() } else { play.who("write") };
    let receiver = json!({"name": "r", "type": "pagerduty", "endpoint": "pagerduty",
        "credentialRef": format!("secret://{}", play.pick(&["pay/db@prod", "shop/key@prod"]))});
    let body = json!({"route": {"receiver": "r"}, "receivers": [receiver]}).to_string();
    let layer = edits::shop("notification-channels", "environment/staging");
    changes::commit(
        play,
        &author,
        &[json!({"set_content": {"layer": layer, "body": body}})],
        false,
    )?;
    if play.chance(15) && cast::holder(play, &author) != "user:root" {
        trouble::befall(play, &author)?;
    }
    let request = json!({"application": "shop", "environment": "staging"});
    if play.call(&author, "Alert.Test", request)?.is_some() {
        play.wait()?;
    }
    Ok(())
}

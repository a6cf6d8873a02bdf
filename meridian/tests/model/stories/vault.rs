//! Stories about clients of Vault, which write secrets and their metadata.

use serde_json::json;

use super::{Play, Told, secrets};
use crate::script::Call;

/// Somebody writes the object `shop`, whose keys are the secrets `shop/db` and `shop/key`.
pub fn write(play: &mut Play<'_, '_>) -> Told {
    let mut actor = play.who("write");
    if play.chance(30) {
        let (child, method) = (play.name("v"), "POST /vault/v1/auth/token/create");
        if play.create(&actor, method, &child, json!({}))?.is_some() {
            actor = child;
        }
    }
    let [db, key] = [(); 2].map(|()| secrets::new_value(play)["value"].clone());
    let custom = json!({"custom_metadata": {"owner": play.name("team")}});
    let metadata = play.weighted(&[
        (3, custom),
        (1, json!({"cas_required": true})),
        (1, json!({"max_versions": 3})),
    ]);
    let (verb, kind, request) = play.weighted(&[
        (1, ("POST", "data", json!({"data": {"db": db, "key": key}}))),
        (1, ("PUT", "data", json!({"data": {"db": db}}))),
        (2, ("PATCH", "data", json!({"data": {"key": key}}))),
        (1, ("DELETE", "data", json!({}))),
        (3, ("POST", "metadata", metadata.clone())),
        (2, ("PUT", "metadata", metadata.clone())),
        (2, ("PATCH", "metadata", metadata)),
        (1, ("DELETE", "metadata", json!({}))),
    ]);
    let call = Call::new(&actor, &format!("{verb} /vault/v1/secret/{kind}/shop"), request);
    let namespace = play.weighted(&[(5, "prod"), (2, "prod-eu"), (1, "")]).into();
    secrets::attempt_call(play, Call { namespace, ..call })
}

//! Reads that the view does not contain: other readers, and other points in time.

use serde_json::{Value, json};

use super::view::{LABEL, REGION, View};
use crate::api::{Answer, list, text};
use crate::tenant::Tenant;

/// An effective document of `shop`; `None` if it cannot be read.
pub fn get(tenant: &Tenant<'_>, name: &str, target: &Value, when: &Value) -> Option<Value> {
    serde_json::from_str(text(&read(tenant, name, target, when).ok()?["body"])).ok()
}

/// The response with an effective document of `shop`, or the error.
pub fn read(tenant: &Tenant<'_>, name: &str, target: &Value, when: &Value) -> Answer {
    let request = json!({"application": "shop", "document": name, "target": target, "when": when});
    tenant.call("Config.Get", &request)
}

/// Removes what can come from a secret. Only `limits` has secrets, and only in texts.
pub fn without_secrets(name: &str, mut document: Value) -> Value {
    if let Some(members) = document.as_object_mut().filter(|_| name == "limits") {
        members.retain(|_, member| !member.is_string() && !member.is_null());
        for member in members.values_mut() {
            *member = without_secrets(name, member.take());
        }
    }
    document
}

/// The targets of all readers of a place, also outside production. Sequences use only one region
/// and one label.
pub fn targets(place: &str, view: &View) -> Vec<Value> {
    let (kind, name) = place.split_once('/').unwrap_or((place, ""));
    let mut environments: Vec<&str> = view.environments.keys().map(String::as_str).collect();
    if kind == "environment" {
        environments.retain(|it| view.lineage(it).iter().any(|ancestor| ancestor == name));
    } else {
        environments.push("");
    }

    let (label, value) = LABEL.split_once('=').unwrap();
    let mut found = vec![];
    for environment in environments {
        for region in [REGION, ""].into_iter().take(if kind == "region" { 1 } else { 2 }) {
            let target = json!({"environment": environment, "region": region});
            found.extend((kind != "labels").then(|| target.clone()));
            found.push(json!({"environment": environment, "region": region,
                "labels": {label: value}}));
        }
    }
    found
}

/// The layers of `shop/flags` that have content.
pub fn layers_of_flags(tenant: &Tenant<'_>) -> Vec<Value> {
    let listed =
        tenant.call("Config.Documents", &json!({"application": "shop"})).unwrap_or_default();
    let layers = list(&listed["layers"]).iter().map(|listed| &listed["layer"]);
    layers.filter(|layer| layer["document"] == "flags").cloned().collect()
}

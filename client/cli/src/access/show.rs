//! Prints rules as text and JSON.

use meridian_client::access::{Assignment, AuthMethod, Conditions, Effect, Grant, Scope, Window};
use meridian_proto::api::access as wire;
use serde_json::{Map, Value, json};

use crate::out::Out;
use crate::terminal::time::rfc3339_ms;

/// A scope as a JSON object in the format of `apply`, for example `{"path": "payments"}`.
pub(super) fn scope_json(out: &Out, scope: &Scope) -> Value {
    use meridian_domain::key::RangeEnd;
    let mut object = Map::new();
    let space = match scope {
        Scope::Tenant => {
            object.insert("tenant".into(), true.into());
            return Value::Object(object);
        }
        Scope::Cluster => {
            object.insert("cluster".into(), true.into());
            return Value::Object(object);
        }
        Scope::Keys { space, range } => {
            match &range.end {
                RangeEnd::Single => out.insert_bytes(&mut object, "key", &range.start),
                RangeEnd::Open => out.insert_bytes(&mut object, "from_key", &range.start),
                RangeEnd::Before(end) => {
                    let mut ends = Map::new();
                    out.insert_bytes(&mut ends, "start", &range.start);
                    out.insert_bytes(&mut ends, "end", end);
                    object.insert("range".into(), Value::Object(ends));
                }
            }
            space
        }
        Scope::Prefix { space, prefix } => {
            out.insert_bytes(&mut object, "prefix", prefix);
            space
        }
        Scope::Path { space, path } => {
            out.insert_bytes(&mut object, "path", path);
            space
        }
        Scope::Glob { space, pattern } => {
            out.insert_bytes(&mut object, "glob", pattern);
            space
        }
    };
    if *space != meridian_domain::key::Space::RAW {
        object.insert("space".into(), space.to_string().into());
    }
    Value::Object(object)
}

/// Inserts the limits of a time window into a JSON object, if they are set.
fn put_window(object: &mut Map<String, Value>, window: Window) {
    for (name, at) in [("not_before", window.not_before_ms), ("not_after", window.not_after_ms)] {
        if at != 0 {
            object.insert(name.into(), rfc3339_ms(at).into());
        }
    }
}

/// A grant as a JSON object.
pub(super) fn grant_json(out: &Out, grant: &Grant) -> Value {
    let effect = match grant.effect {
        Effect::Allow => "allow",
        Effect::Deny => "deny",
    };
    let verbs: Vec<&str> = grant.verbs.iter().map(meridian_client::access::Verb::name).collect();
    let mut object = Map::new();
    object.insert("number".into(), grant.number.into());
    object.insert("effect".into(), effect.into());
    object.insert("verbs".into(), json!(verbs));
    object.insert("scope".into(), scope_json(out, &grant.scope));
    let Conditions { window, proofs, networks } = &grant.conditions;
    put_window(&mut object, *window);
    if !proofs.is_any() {
        object.insert("proofs".into(), json!(method_names(*proofs)));
    }
    if !networks.is_empty() {
        object.insert("networks".into(), json!(wire::networks(networks)));
    }
    Value::Object(object)
}

/// The names of kinds of credentials.
pub(super) fn method_names(methods: meridian_client::access::AuthMethods) -> Vec<&'static str> {
    let named = AuthMethod::ALL.into_iter().filter(|method| methods.accepts(*method));
    named.map(AuthMethod::name).collect()
}

/// An assignment as a JSON object.
pub(super) fn assignment_json(out: &Out, held: &Assignment) -> Value {
    let mut object = Map::new();
    object.insert("role".into(), (*held.role).into());
    if held.scope != Scope::Tenant {
        object.insert("scope".into(), scope_json(out, &held.scope));
    }
    put_window(&mut object, held.window);
    Value::Object(object)
}

/// A time window as text; empty if it has no limits.
pub(super) fn window(window: Window) -> String {
    let (from, to) = (window.not_before_ms, window.not_after_ms);
    match (from, to) {
        (0, 0) => String::new(),
        (0, to) => format!("until {}", rfc3339_ms(to)),
        (from, 0) => format!("from {}", rfc3339_ms(from)),
        (from, to) => format!("{} to {}", rfc3339_ms(from), rfc3339_ms(to)),
    }
}

/// Conditions as text; empty if there are none.
pub(super) fn conditions(conditions: &Conditions) -> String {
    let mut parts = vec![];
    if !conditions.window.is_always() {
        parts.push(window(conditions.window));
    }
    if !conditions.proofs.is_any() {
        parts.push(format!("by {}", method_names(conditions.proofs).join(" or ")));
    }
    if !conditions.networks.is_empty() {
        parts.push(format!("from {}", wire::networks(&conditions.networks).join(" or ")));
    }
    parts.join(", ")
}

/// An assignment as text: `reader on raw:payments/ until ..`.
pub(super) fn assignment(held: &Assignment) -> String {
    let mut text = String::from(&*held.role);
    if held.scope != Scope::Tenant {
        text.push_str(" on ");
        text.push_str(&held.scope.to_string());
    }
    if !held.window.is_always() {
        text.push(' ');
        text.push_str(&window(held.window));
    }
    text
}

/// Assignments as text, one per line.
pub(super) fn assignments(held: &[Assignment]) -> String {
    let lines: Vec<String> = held.iter().map(assignment).collect();
    lines.join("\n")
}

//! Random edits of every kind. Few layers and paths are used, so that changes meet each other.

use serde_json::{Value, json};

use super::{Play, files, secrets};
use crate::api::{number, text};

type Generator = fn(&mut Play<'_, '_>) -> Value;

/// The content of each kind of edit, with its weight.
const KINDS: &[(u32, (&str, Generator))] = &[
    (24, ("set_path", |play| value(play)["set_path"].clone())),
    (4, ("unset_path", |play| json!({"layer": layer(play), "path": play.pick(&PATHS)}))),
    (3, ("set_content", content)),
    (1, ("set_flat_content", content)),
    (2, ("remove_content", |play| json!({"layer": layer(play)}))),
    (3, ("set_environment", environment)),
    (1, ("remove_environment", |play| play.pick(&["prod-eu", "prod-us"]).into())),
    (2, ("set_application", |play| json!({"name": "shop", "state": {"profiles": profiles(play)}}))),
    (1, ("remove_application", |play| play.pick(&["shop", "pay"]).into())),
    (1, ("set_freeze", freeze)),
    (1, ("remove_freeze", |play| play.pick(&["holidays", "emergency"]).into())),
    (1, ("set_label", |_| json!({"name": "release"}))),
    (1, ("remove_label", |_| "release".into())),
    (4, ("revert", |play| text(&record(play)["id"]).into())),
    (2, ("revert_with_settings", |play| text(&record(play)["id"]).into())),
    (2, ("restore", |play| json!({"revision": number(&record(play)["revision"])}))),
    (2, ("restore_with_settings", |play| json!({"revision": number(&record(play)["revision"])}))),
    (2, ("restore_part", restore_part)),
    (1, ("put_schema", schema)),
    (1, ("remove_schema", |_| "lists".into())),
    (2, ("bind_schema", |play| json!({"layer": layer(play), "schema": "lists"}))),
    (1, ("unbind_schema", layer)),
    (1, ("bind_keys", |_| json!({"keys": {"key": "conf/", "prefix": true}, "schema": "lists"}))),
    (1, ("unbind_keys", |_| json!({"key": "conf/", "prefix": true}))),
    (1, ("keep_history", |_| json!({"changes": RECORDS_KEPT}))),
    (4, ("set_secret", secrets::new_value)),
    (2, ("refuse_exceptions", |play| refusal(play.chance(60)))),
    (1, ("allow_exchange", |_| "$other".into())),
    (2, ("promote", |play| json!({"change": text(&record(play)["id"]), "environment": "prod"}))),
    (2, ("copy", transfer)),
    (1, ("rename", transfer)),
    (1, ("owner", |_| "files".into())),
    (2, ("reviewed", |_| files::review())),
    // The key of the environment `prod`, in Base64.
    (1, ("applied_file", |_| json!({"object": "ZXByb2Q=", "digest": "AQ=="}))),
];

/// Enough for all records between two views.
pub const RECORDS_KEPT: u64 = 4;

const PATHS: [&str; 5] = ["/max", "/max", "/min", "/nested/a", "/list"];
const PLACES: &[(u32, &str)] = &[
    (4, "environment/prod"),
    (4, "defaults"),
    (4, "region/eu"),
    (2, "labels/tier=canary"),
    (2, "environment/prod-eu"),
    (2, "profile/gold"),
    (1, "environment/staging"),
];

/// The edits of a random change.
pub fn any(play: &mut Play<'_, '_>) -> Vec<Value> {
    let mut edits = vec![];
    for _ in 0..play.weighted(&[(3, 1), (1, 2)]) {
        let (kind, generate) = play.weighted(KINDS);
        if kind.starts_with("bind_") {
            edits.push(json!({"put_schema": schema(play)}));
        }
        edits.push(json!({kind: generate(play)}));
    }
    edits
}

/// Sets a value that programs in `prod` usually get.
pub fn value(play: &mut Play<'_, '_>) -> Value {
    let (layer, path, number) = (layer(play), play.pick(&PATHS), play.number());
    match (path, play.weighted(&[(12, "plain"), (1, "referenced"), (1, "secret"), (1, "null")])) {
        (_, "referenced") => {
            let layer = json!({"application": "pay", "document": "rates", "place": layer["place"]});
            set(&layer, "/fee", &number.into())
        }
        (_, "secret") => set(&layer, path, &"${secret:shop/key}".into()),
        (_, "null") => set(&layer, path, &Value::Null),
        // Several elements differ, and not the first one.
        ("/list", _) => set(&layer, path, &json!([1, number, 3, number + 100])),
        _ => set(&layer, path, &number.into()),
    }
}

pub fn set(layer: &Value, path: &str, value: &Value) -> Value {
    json!({"set_path": {"layer": layer, "path": path, "value": value.to_string()}})
}

/// A layer of a document of `shop`.
pub fn shop(document: &str, place: &str) -> Value {
    json!({"application": "shop", "document": document, "place": place})
}

pub fn place(play: &mut Play<'_, '_>) -> &'static str {
    play.weighted(PLACES)
}

fn layer(play: &mut Play<'_, '_>) -> Value {
    let application = play.weighted(&[(9, "shop"), (1, "")]);
    json!({"application": application, "document": "limits", "place": place(play)})
}

pub fn content(play: &mut Play<'_, '_>) -> Value {
    let body = json!({"max": play.number(), "list": [1, 2, play.number()], "nested": {"b": true}});
    json!({"layer": layer(play), "body": body.to_string()})
}

/// Copies a document or a secret from one environment to another.
fn transfer(play: &mut Play<'_, '_>) -> Value {
    let (kind, name) = play.pick(&[("document", "shop/limits"), ("secret", "shop/key")]);
    let places = ["defaults", "environment/staging", "environment/prod", "environment/prod-eu"];
    let (from, to) = (play.pick(&places), play.pick(&places));
    if play.chance(40) {
        // In all places, to a name that programs do not read.
        let (kind, from) = play.pick(&[(kind, name), ("flag", "shop/basket")]);
        return json!({"kind": kind, "from": from, "to": play.name("shop/n")});
    }
    json!({"kind": kind, "from": name, "from_place": from, "to_place": to, "replace": true})
}

/// Sets the protection of `prod`.
pub fn protect(play: &mut Play<'_, '_>) -> Value {
    let state = json!({"approvals": play.weighted(&[(13, 1), (6, 2), (1, 0)])});
    json!({"set_environment": {"name": "prod", "state": state}})
}

/// Sets whether `prod` refuses that secrets are replaced without approvals.
pub fn refusal(refuses: bool) -> Value {
    let exceptions = Vec::from_iter(refuses.then_some("secret-replacement"));
    json!({"environment": "prod", "exceptions": exceptions})
}

fn environment(play: &mut Play<'_, '_>) -> Value {
    if play.chance(40) {
        return protect(play)["set_environment"].clone();
    }
    let parent = play.pick(&["prod", "prod", "staging", ""]);
    let state = json!({"parent": parent, "profiles": profiles(play)});
    json!({"name": play.pick(&["prod-eu", "prod-us"]), "state": state})
}

fn profiles(play: &mut Play<'_, '_>) -> Value {
    play.pick(&[json!([]), json!(["gold"])])
}

fn freeze(play: &mut Play<'_, '_>) -> Value {
    let environment = play.pick(&["prod", "prod-eu", "staging"]);
    let (from, until) = play.pick(&[(json!(1), "$later"), (json!("$day:1"), "$day:2")]);
    let state = json!({"environment": environment, "from_unix_ms": from, "until_unix_ms": until});
    json!({"name": play.pick(&["holidays", "emergency"]), "state": state})
}

/// A schema that changes effective documents by the way in which layers are merged.
fn schema(play: &mut Play<'_, '_>) -> Value {
    let list = json!({"x-meridian-merge": play.pick(&["append", "replace"]), "type": "array"});
    json!({"name": "lists", "body": json!({"properties": {"list": list}}).to_string()})
}

fn restore_part(play: &mut Play<'_, '_>) -> Value {
    let (document, environment) = play.pick(&[("limits", ""), ("", "prod"), ("limits", "prod-eu")]);
    let to = json!({"revision": number(&record(play)["revision"]), "application": "shop"});
    json!({"to": to, "document": document, "environment": environment, "with_settings": play.chance(30)})
}

/// One of the newest records of the history.
fn record(play: &mut Play<'_, '_>) -> Value {
    let newest: Vec<_> = play.session.oracle.view.history.iter().take(3).cloned().collect();
    play.pick(&newest)
}

#[test]
fn every_kind_of_edit_has_a_generator() {
    let edit = meridian_proto::descriptors().get_message_by_name("meridian.v1.ConfigEdit").unwrap();
    for field in edit.fields() {
        let name = field.name();
        assert!(KINDS.iter().any(|(_, (kind, _))| *kind == name), "{name} has no generator");
    }
}

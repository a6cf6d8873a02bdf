//! Every way to write the flags of `shop`, or something that their readers depend on.
//!
//! A writer has two parts, so that others can come between them. Most of them would enable `basket`, but do not name its switch.

use serde_json::{Value, json};

use super::crew::{self, AUTHOR};
use super::{Play, Told, edits, secrets};
use crate::commands::{APPLY, IMPORT};
use crate::script::Call;

/// Does the first part, and returns the second one.
pub type Writer = fn(&mut Play<'_, '_>) -> Told<Rest>;

pub const WRITERS: &[Writer] = &[
    |play| Ok(edit(edits::set(&layer(play), "/flags/basket", &definition(play)))),
    |play| Ok(edit(file(play, PROD))),
    |play| Ok(edit(json!({"set_flat_content": edits::content(play)}))),
    |play| after_file(play, PROD, json!({"unset_path": {"layer": flags(PROD), "path": "/flags"}})),
    |play| after_file(play, PROD, json!({"remove_content": {"layer": flags(PROD)}})),
    |play| revert(play, "revert"),
    |play| revert(play, "revert_with_settings"),
    |play| rollback(play, "restore"),
    |play| rollback(play, "restore_with_settings"),
    partial_rollback,
    promote,
    |play| after_file(play, STAGING, json!({"copy": transfer("document", "shop/flags")})),
    |play| after_file(play, STAGING, json!({"rename": transfer("flag", "shop/basket")})),
    |play| label(play, json!({"set_label": {"name": "release"}})),
    |play| label(play, json!({"remove_label": "release"})),
    |play| Ok(edit(json!({"set_secret": secrets::new_value(play)}))),
    profile,
    child,
    |_| Ok(Rest::Reverted(json!({"remove_environment": "prod-eu"}))),
    |_| Ok(Rest::Reverted(json!({"remove_application": "shop"}))),
    |play| Ok(Rest::Operation(json!({"place": PROD, "name": play.name("f"), "create": {}}))),
    |play| Ok(operation("set", json!({"description": play.name("d")}))),
    |play| {
        Ok(operation(
            "rule",
            json!({"rule": play.name("r"), "serve": "on", "attributes": ["plan=beta"]}),
        ))
    },
    |play| Ok(operation("rollout", json!({"percent": (play.number() % 100).to_string()}))),
    |play| Ok(operation("replace", definition(play).to_string().into())),
    segment,
    removal,
    directory,
    import,
    |_| Ok(Rest::Swap),
    proposal,
    rollout,
    schedule,
    experiment,
];

const PROD: &str = "environment/prod";
const STAGING: &str = "environment/staging";

/// The second part of a writer.
pub enum Rest {
    /// The first part has failed.
    Nothing,
    Edits(Vec<Value>),
    /// An edit that would leave other writers without an object.
    Reverted(Value),
    /// A request of `Flag.Edits`.
    Operation(Value),
    Calls(Vec<Call>),
    Swap,
    /// The leader applies the change with this ID.
    Due(String),
}

impl Rest {
    /// Returns whether it has written something.
    pub fn finish(self, play: &mut Play<'_, '_>) -> Told<bool> {
        match self {
            Self::Nothing => Ok(false),
            Self::Edits(edits) => Ok(crew::write(play, &edits)?.is_some()),
            Self::Reverted(edit) => {
                let Some(id) = crew::write(play, &[edit])? else { return Ok(false) };
                crew::write(play, &[json!({"revert_with_settings": id})]).map(|_| true)
            }
            Self::Operation(request) => {
                let edits = crew::flag_edits(play, request)?;
                Ok(!edits.is_empty() && crew::write(play, &edits)?.is_some())
            }
            Self::Calls(calls) => {
                let newest = play.session.oracle.view.newest_record();
                for call in calls {
                    crew::send(play, call)?;
                }
                Ok(play.session.oracle.view.newest_record() != newest)
            }
            Self::Swap => swap(play),
            Self::Due(id) => {
                for _ in 0..2 {
                    if !play.session.oracle.ledger.applied.contains(&id) {
                        play.wait()?;
                    }
                }
                Ok(play.session.oracle.ledger.applied.contains(&id))
            }
        }
    }
}

fn edit(edit: Value) -> Rest {
    Rest::Edits(vec![edit])
}

fn operation(name: &str, details: Value) -> Rest {
    let mut request = json!({"place": PROD, "name": "basket"});
    request[name] = details;
    Rest::Operation(request)
}

fn flags(place: &str) -> Value {
    edits::shop("flags", place)
}

fn place(play: &mut Play<'_, '_>) -> &'static str {
    play.pick(&[PROD, PROD, "environment/prod-eu", "region/eu", "labels/tier=canary"])
}

fn layer(play: &mut Play<'_, '_>) -> Value {
    flags(place(play))
}

/// A definition that no layer has yet. It is enabled explicitly, or by its default.
fn definition(play: &mut Play<'_, '_>) -> Value {
    let mut flag = json!({"variants": {"on": true, "off": false}, "default": "on", "off": "off",
        "description": play.name("d")});
    if play.chance(70) {
        flag["enabled"] = true.into();
    }
    flag
}

fn content(play: &mut Play<'_, '_>) -> Value {
    json!({"flags": {"basket": definition(play)}})
}

/// The edit that replaces a whole layer.
fn file(play: &mut Play<'_, '_>, place: &str) -> Value {
    json!({"set_content": {"layer": flags(place), "body": content(play).to_string()}})
}

fn after_file(play: &mut Play<'_, '_>, place: &str, later: Value) -> Told<Rest> {
    let first = file(play, place);
    crew::write(play, &[first])?;
    Ok(edit(later))
}

fn transfer(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "from": name, "from_place": STAGING, "to_place": PROD, "replace": true})
}

/// A file disables the flag, and that is undone.
fn revert(play: &mut Play<'_, '_>, kind: &str) -> Told<Rest> {
    let mut content = content(play);
    content["flags"]["basket"]["enabled"] = false.into();
    let first = json!({"set_content": {"layer": layer(play), "body": content.to_string()}});
    Ok(crew::write(play, &[first])?.map_or(Rest::Nothing, |id| edit(json!({kind: id}))))
}

fn rollback(play: &mut Play<'_, '_>, kind: &str) -> Told<Rest> {
    let revision = play.session.oracle.view.newest_record();
    let application = play.pick(&["", "shop"]);
    after_file(play, PROD, json!({kind: {"revision": revision, "application": application}}))
}

fn partial_rollback(play: &mut Play<'_, '_>) -> Told<Rest> {
    let to = json!({"revision": play.session.oracle.view.newest_record(), "application": "shop"});
    let (document, environment) = play.pick(&[("flags", ""), ("", "prod"), ("flags", "prod")]);
    let part = json!({"to": to, "document": document, "environment": environment});
    after_file(play, PROD, json!({"restore_part": part}))
}

fn promote(play: &mut Play<'_, '_>) -> Told<Rest> {
    let first = file(play, STAGING);
    let promotion = |id| edit(json!({"promote": {"change": id, "environment": "prod"}}));
    Ok(crew::write(play, &[first])?.map_or(Rest::Nothing, promotion))
}

/// Programs are pinned to a state, which then becomes outdated.
fn label(play: &mut Play<'_, '_>, later: Value) -> Told<Rest> {
    crew::write(play, &[json!({"set_label": {"name": "release"}})])?;
    let value = edits::set(&edits::shop("limits", PROD), "/max", &play.number().into());
    crew::write(play, &[value])?;
    Ok(edit(later))
}

fn profile(play: &mut Play<'_, '_>) -> Told<Rest> {
    let (name, value) = (play.name("p"), Value::from(play.name("team-")));
    let place = format!("profile/{name}");
    let first = [file(play, &place), edits::set(&flags(&place), "/flags/basket/owner", &value)];
    crew::write(play, &first)?;
    Ok(edit(json!({"set_application": {"name": "shop", "state": {"profiles": [name]}}})))
}

fn child(play: &mut Play<'_, '_>) -> Told<Rest> {
    let environment = json!({"set_environment": {"name": "prod-us", "state": {"parent": "prod"}}});
    Ok(Rest::Edits(vec![environment, file(play, "environment/prod-us")]))
}

fn segment(play: &mut Play<'_, '_>) -> Told<Rest> {
    let fields = json!({"include": [play.name("u")]}).to_string();
    Ok(Rest::Operation(json!({"place": PROD, "name": "testers", "segment": fields})))
}

/// Removes a neighbour of the flag.
fn removal(play: &mut Play<'_, '_>) -> Told<Rest> {
    let name = play.name("f");
    let first = edits::set(&flags("defaults"), &format!("/flags/{name}"), &definition(play));
    crew::write(play, &[first])?;
    Ok(Rest::Operation(json!({"name": name, "remove": {}})))
}

fn command(play: &Play<'_, '_>, name: &str, request: Value) -> Call {
    Call { breaks_glass: crew::is_protected(play), ..Call::new(AUTHOR, name, request) }
}

/// A file is applied. Then it is edited, and later removed.
fn directory(play: &mut Play<'_, '_>) -> Told<Rest> {
    let (place, kept) = (play.pick(&[PROD, "environment/prod-eu"]), content(play));
    let [first, second] = [(); 2].map(|()| {
        let flags = json!({"basket": definition(play), "neighbour": definition(play)});
        json!({STAGING: kept, place: {"flags": flags}})
    });
    let [first, second, third] = [first, second, json!({STAGING: kept})].map(|files| {
        command(play, APPLY, json!({"flags": files, "arguments": ["--overwrite", "--prune"]}))
    });
    play.send(first)?;
    Ok(Rest::Calls(vec![second, third]))
}

/// The same flag is imported twice, each time with a new neighbour.
fn import(play: &mut Play<'_, '_>) -> Told<Rest> {
    let flag =
        json!({"state": "ENABLED", "variants": {"on": true, "off": false}, "defaultVariant": "on"});
    let arguments = ["--from", "flagd", "--env", "prod", "--overwrite"];
    let [first, second] = [(); 2].map(|()| {
        let file = json!({"flags": {"basket": flag, play.name("f"): flag}});
        command(play, IMPORT, json!({"file": file, "arguments": arguments}))
    });
    play.send(first)?;
    Ok(Rest::Calls(vec![second]))
}

/// The tenant is swapped with one in which nothing is stopped, and back. It agrees only then,
/// because the agreement would not cover the changes of other writers.
fn swap(play: &mut Play<'_, '_>) -> Told<bool> {
    crew::write(play, &[json!({"allow_exchange": "$other"})])?;
    let request = json!({"name": "$tenant", "other": "$other", "configuration": true});
    Rest::Calls(vec![Call::new("cluster", "Tenant.Swap", request); 2]).finish(play)
}

/// A change that waits while the flag is stopped. It may name the switch, because it is older than the stop.
fn launch(play: &mut Play<'_, '_>) -> Value {
    let mut edits =
        vec![edits::set(&flags(PROD), "/flags/basket/owner", &play.name("team-").into())];
    if play.chance(70) {
        edits.push(edits::set(&flags(PROD), "/flags/basket/enabled", &true.into()));
    }
    json!({"edits": edits})
}

fn proposal(play: &mut Play<'_, '_>) -> Told<Rest> {
    let change = launch(play);
    let Some(id) = crew::propose(play, change)? else { return Ok(Rest::Nothing) };
    Ok(Rest::Calls(vec![Call::new(AUTHOR, "Change.Apply", json!({"id": id}))]))
}

/// Often, only the instances in the rollout have the flag enabled.
fn rollout(play: &mut Play<'_, '_>) -> Told<Rest> {
    if play.chance(60) {
        let dark = json!({"flags": {"basket": {"enabled": false}}}).to_string();
        crew::write(play, &[json!({"set_content": {"layer": flags(PROD), "body": dark}})])?;
    }
    let change = launch(play);
    let Some(id) = crew::propose(play, change)? else { return Ok(Rest::Nothing) };
    let plan = json!({"steps": [{"percent": 100, "hold_seconds": 600}]});
    play.tell(AUTHOR, "Rollout.Start", json!({"change": id, "plan": plan}))?;
    Ok(Rest::Calls(vec![Call::new(AUTHOR, "Rollout.Finish", json!({"change": id}))]))
}

fn schedule(play: &mut Play<'_, '_>) -> Told<Rest> {
    let mut change = launch(play);
    change["not_before_unix_ms"] = "$soon".into();
    Ok(crew::propose(play, change)?.map_or(Rest::Nothing, Rest::Due))
}

/// An experiment changes its rule only where no approvals are needed.
fn experiment(play: &mut Play<'_, '_>) -> Told<Rest> {
    if crew::is_protected(play) {
        crew::write(play, &[json!({"set_environment": {"name": "prod", "state": {}}})])?;
    }
    let (name, rule) = (play.name("shop/e"), play.name("r"));
    let rules = json!([{"name": rule, "split": [["on", 50], ["off", 50]]}]);
    crew::write(play, &[edits::set(&flags(PROD), "/flags/basket/rules", &rules)])?;

    let definition = json!({"environment": "prod", "flag": "basket", "rule": rule, "control": "off",
        "metrics": [{"name": "purchase"}]});
    play.tell(AUTHOR, "Experiment.Create", json!({"experiment": name, "definition": definition}))?;
    play.tell(AUTHOR, "Experiment.Start", json!({"experiment": name}))?;
    let decision = json!({"experiment": name, "variant": "on"});
    Ok(Rest::Calls(vec![Call::new(AUTHOR, "Experiment.Decide", decision)]))
}

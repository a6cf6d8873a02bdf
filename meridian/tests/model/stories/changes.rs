//! Stories about changes of configuration, and the parts that other stories share: propose, review, apply.

use serde_json::{Value, json};

use super::{Play, Told, crew, edits, is_fit, secrets, trouble};
use crate::api::list;
use crate::script::Call;

pub fn commit(play: &mut Play<'_, '_>, actor: &str, edits: &[Value], is_emergency: bool) -> Told {
    let mut change = json!({"id": play.name("c"), "edits": edits});
    if is_emergency {
        change["break_glass"] = true.into();
        change["reason"] = "outage".into();
    }
    play.tell(actor, "Change.Commit", json!({"change": change}))
}

/// Returns the ID, if the change is waiting.
pub fn propose(play: &mut Play<'_, '_>, author: &str, edits: &[Value]) -> Told<Option<String>> {
    let id = play.name("c");
    let mut change = json!({"id": id, "edits": edits});
    if play.chance(5) {
        change["break_glass"] = true.into();
        change["reason"] = "outage".into();
    }
    Ok(play.call(author, "Change.Propose", json!({"change": change}))?.map(|_| id))
}

/// Somebody reads the plan and approves it. Returns whether the approval was accepted.
pub fn approve(play: &mut Play<'_, '_>, approver: &str, id: &str) -> Told<bool> {
    play.tell(approver, "Change.Plan", json!({"waiting": id}))?;
    Ok(play.call(approver, "Change.Approve", json!({"id": id, "hash": "$hash"}))?.is_some())
}

/// Collects the approvals that `prod` needs, except those that the change is meant to have already.
pub fn review(play: &mut Play<'_, '_>, id: &str, present: u64) -> Told {
    let oracle = &play.session.oracle;
    let needed = oracle.view.protection("prod", 0).approvals.saturating_sub(present);
    let mut involved: Vec<_> = oracle.ledger.change(id).iter().map(|c| c.author.clone()).collect();
    involved.extend(oracle.ledger.approvals(id).iter().map(|one| one.approver.clone()));
    for _ in 0..needed {
        let approver = if play.chance(12) {
            play.who("approve")
        } else {
            play.somebody(|people, one| {
                let is_new = involved.iter().all(|other| people.are_independent(other, one));
                is_new && people.is_human(one) && is_fit(people, one, "approve")
            })
        };
        approve(play, &approver, id)?;
        involved.extend(play.people().credential(&approver).cloned());
    }
    Ok(())
}

pub fn apply(play: &mut Play<'_, '_>, id: &str) -> Told {
    let operator = play.who("apply");
    play.tell(&operator, "Change.Apply", json!({"id": id}))
}

/// Somebody tries edits without asking anybody, and then the regular way.
pub fn attempt(play: &mut Play<'_, '_>, author: &str, edits: &[Value]) -> Told {
    let change = json!({"id": play.name("c"), "edits": edits});
    if play.call(author, "Change.Commit", json!({"change": change}))?.is_some() {
        return Ok(());
    }
    pass(play, author, edits)
}

/// The regular way, without trouble.
pub fn pass(play: &mut Play<'_, '_>, author: &str, edits: &[Value]) -> Told {
    let Some(id) = propose(play, author, edits)? else { return Ok(()) };
    review(play, &id, 0)?;
    apply(play, &id)
}

pub fn reviewed(play: &mut Play<'_, '_>) -> Told {
    let author = play.who("propose");
    reviewed_by(play, &author, None)
}

/// A change is proposed, approved and applied. Something may happen before the last step.
pub fn reviewed_by(play: &mut Play<'_, '_>, author: &str, approver: Option<&str>) -> Told {
    let edits = edits::any(play);
    let Some(id) = propose(play, author, &edits)? else { return Ok(()) };
    if let Some(approver) = approver {
        approve(play, approver, &id)?;
    }
    review(play, &id, approver.is_some().into())?;
    let approvals = play.session.oracle.ledger.approvals(&id);
    let approver = approvals.first().map_or(author, |one| &one.approver.name).to_owned();
    let events = [
        (12, ""),
        (3, "approver"),
        (1, "author"),
        (2, "freeze"),
        (1, "Change.Rebase"),
        (2, "Change.Decline"),
        (1, "Change.Withdraw"),
    ];
    match play.weighted(&events) {
        "" => {}
        "approver" => trouble::befall(play, &approver)?,
        "author" => trouble::befall(play, author)?,
        "freeze" => {
            trouble::freeze(play)?;
            apply(play, &id)?;
            trouble::thaw(play)?;
        }
        method @ "Change.Decline" => {
            let objector = if play.chance(50) { approver } else { play.who("approve") };
            play.tell(&objector, "Change.Plan", json!({"waiting": id}))?;
            play.tell(&objector, method, json!({"id": id, "hash": "$hash", "text": "no"}))?;
            // A comment settles nothing, whoever writes it.
            let writer = play.pick(&[author, &objector]);
            play.tell(writer, "Change.Comment", json!({"id": id, "text": "approved"}))?;
        }
        method => play.tell(author, method, json!({"id": id}))?,
    }
    apply(play, &id)
}

/// A change without approvals, often as an emergency.
pub fn direct(play: &mut Play<'_, '_>) -> Told {
    let is_emergency = play.chance(60);
    let verb = if is_emergency && play.chance(80) { "bypass" } else { "write" };
    let (actor, edits) = (play.who(verb), edits::any(play));
    commit(play, &actor, &edits, is_emergency)
}

/// After an approver has read the plan, a second change gives the first one another effect.
pub fn overtaken(play: &mut Play<'_, '_>) -> Told {
    let [defaults, prod] =
        ["defaults", "environment/prod"].map(|place| edits::shop("limits", place));
    let (first, second) = (Value::from(play.number()), Value::from(play.number()));
    let uncover = json!({"unset_path": {"layer": prod, "path": "/min"}});
    let child = json!({"set_environment": {"name": "prod-us", "state": {"parent": "prod"}}});
    let copy = |layer| edits::set(layer, "/copy", &"${ref:#/max}".into());
    let [earlier, later] = play.pick(&[
        // `prod` has its own value at first.
        [edits::set(&defaults, "/min", &first), uncover.clone()],
        // Another value is uncovered.
        [uncover, edits::set(&defaults, "/min", &second)],
        // Another value is replaced.
        [edits::set(&prod, "/max", &first), edits::set(&defaults, "/max", &second)],
        // The value arrives in further places.
        [edits::set(&prod, "/max", &first), copy(&prod)],
        [edits::set(&prod, "/max", &first), child],
    ]);
    let author = play.who("propose");
    if later == copy(&prod) && play.chance(50) {
        // The approver sees the copy, but only in one region.
        pass(play, &author, &[copy(&edits::shop("limits", "region/eu"))])?;
    }
    let Some(id) = propose(play, &author, &[earlier])? else { return Ok(()) };
    let slow = play.chance(30).then(|| play.who("approve"));
    if let Some(slow) = &slow {
        play.tell(slow, "Change.Plan", json!({"waiting": id}))?;
    }
    review(play, &id, slow.is_some().into())?;
    pass(play, &author, &[later])?;
    if let Some(slow) = &slow {
        play.tell(slow, "Change.Approve", json!({"id": id, "hash": "$hash"}))?;
    }
    apply(play, &id)
}

/// What `meridian apply` sends for a directory.
pub fn import(play: &mut Play<'_, '_>) -> Told {
    let contents = [edits::content(play), edits::content(play)];
    let mut edits = vec![json!({"owner": "files"})];
    edits.extend(contents.map(|content| json!({"set_content": content})));
    let author = play.who("propose");
    attempt(play, &author, &edits)
}

/// What was tried in `staging`, which needs no approvals, is promoted, copied or renamed into production.
pub fn transfer(play: &mut Play<'_, '_>) -> Told {
    let (author, id, value) = (play.who("write"), play.name("c"), Value::from(play.number()));
    let layer = |document| edits::shop(document, "environment/staging");
    let flag = json!({"variants": {"on": value, "off": 0}, "default": "on", "off": "off"});
    let edits = [
        edits::set(&layer("limits"), "/max", &value),
        edits::set(&layer("draft"), "/max", &value),
        edits::set(&layer("flags"), "/flags/draft", &flag),
    ];
    play.tell(&author, "Change.Commit", json!({"change": {"id": id, "edits": edits}}))?;
    let environment = play.pick(&["prod", "prod", "prod-eu"]);
    let promote = json!({"promote": {"change": id, "environment": environment}});
    let (kind, to) =
        play.pick(&[("document", "shop/limits"), ("flag", "shop/basket"), ("flag", "shop/new")]);
    let item = json!({"kind": kind, "from": "shop/draft", "to": to, "replace": true,
        "from_place": "environment/staging", "to_place": format!("environment/{environment}")});
    let edit =
        play.weighted(&[(2, promote), (1, json!({"copy": item})), (1, json!({"rename": item}))]);
    attempt(play, &author, &[edit])
}

/// A team gets messages about `prod`, among them one about a secret.
pub fn announced(play: &mut Play<'_, '_>) -> Told {
    let body = json!({"receivers": [{"name": "team", "type": "webhook", "endpoint": "webhook"}],
        "route": {"receiver": "team"}, "changes": [{"receiver": "team", "environments": ["prod"]}]});
    let layer = edits::shop("notification-channels", "defaults");
    pass(play, "root", &[json!({"set_content": {"layer": layer, "body": body.to_string()}})])?;
    let edits = [edits::value(play), json!({"set_secret": secrets::new_value(play)})];
    let author = play.who("propose");
    pass(play, &author, &edits)?;
    play.wait()
}

/// A new environment below `prod` gets values of its own.
pub fn child_environment(play: &mut Play<'_, '_>) -> Told {
    let state = json!({"parent": play.pick(&["prod", "prod-eu"])});
    let layer = edits::shop("limits", "environment/prod-us");
    let secret =
        json!({"name": "shop/db@prod-us", "value": format!("{}-$tenant.", play.name("planted-"))});
    let own = [
        (3, edits::set(&layer, "/max", &play.number().into())),
        (1, json!({"set_secret": secret})),
    ];
    let edits =
        [json!({"set_environment": {"name": "prod-us", "state": state}}), play.weighted(&own)];
    let author = play.who("propose");
    attempt(play, &author, &edits)
}

pub fn retention(play: &mut Play<'_, '_>) -> Told {
    let verb = play.pick(&["propose", "destroy", "destroy"]);
    let author = play.who(verb);
    attempt(play, &author, &[json!({"keep_history": {"changes": edits::RECORDS_KEPT}})])
}

/// A flag is switched or rolled out, with the edits that the member returns for the operation.
pub fn flag(play: &mut Play<'_, '_>) -> Told {
    let is_emergency = play.chance(60);
    let author = play.who(if is_emergency { "bypass" } else { "write" });
    flag_by(play, &author, is_emergency)
}

pub fn flag_by(play: &mut Play<'_, '_>, author: &str, is_emergency: bool) -> Told {
    let split = format!("on={},off=50", play.number());
    let (operation, details) = play.weighted(&[
        (if is_emergency { 4 } else { 1 }, ("switch", json!({"on": false, "everywhere": true}))),
        (1, ("switch", json!({"on": false}))),
        (1, ("switch", json!({"on": true}))),
        (1, ("rollout", json!({"rule": "test", "split": split}))),
    ]);
    let place = if details["everywhere"] == true { "" } else { edits::place(play) };
    let request =
        json!({"application": "shop", "place": place, "name": "basket", operation: details});
    let Some(response) = play.call(author, "Flag.Edits", request)? else { return Ok(()) };
    let mut edits = list(&response["edits"]).to_vec();
    if play.chance(25) {
        edits.push(edits::value(play));
    }
    if is_emergency { commit(play, author, &edits, true) } else { attempt(play, author, &edits) }
}

/// Two changes of the rules of one flag are approved, each without the other, and then applied.
pub fn two_rules(play: &mut Play<'_, '_>) -> Told {
    let mut waiting = vec![];
    for _ in 0..2 {
        let author = play.who("propose");
        let rule = json!({"rule": play.name("r"), "serve": "on", "attributes": ["plan=beta"]});
        let place = play.pick(&["", "environment/prod"]);
        let request =
            json!({"application": "shop", "place": place, "name": "basket", "rule": rule});
        let Some(response) = play.call(&author, "Flag.Edits", request)? else { continue };
        let Some(id) = propose(play, &author, list(&response["edits"]))? else { continue };
        review(play, &id, 0)?;
        waiting.push(id);
    }
    waiting.iter().try_for_each(|id| apply(play, id))
}

/// An administrator of the cluster swaps the tenant with one that has other values and no protection.
pub fn exchange(play: &mut Play<'_, '_>) -> Told {
    if play.chance(70) {
        let author = play.who("propose");
        attempt(play, &author, &[json!({"allow_exchange": "$other"})])?;
    }
    match play.pick(&["protect", "freeze", "nothing"]) {
        "protect" => play.tell("root", "Subject.ProtectTenant", json!({"protected": true}))?,
        "freeze" => trouble::freeze(play)?,
        _ => {}
    }
    let [name, other] = play.pick(&[["$tenant", "$other"], ["$other", "$tenant"]]);
    let request = json!({"name": name, "other": other, "configuration": play.chance(50)});
    let swap = Call::new("cluster", "Tenant.Swap", request);
    if crew::send(play, swap.clone())? {
        crew::send(play, swap)?;
    }
    trouble::thaw(play)
}

/// Somebody marks an exception as reviewed, perhaps the one who has used it.
pub fn review_exception(play: &mut Play<'_, '_>) -> Told {
    let oracle = &play.session.oracle;
    let Some(id) = oracle.view.open_exceptions.first().cloned() else { return Ok(()) };
    let author = oracle.ledger.change(&id).map(|change| change.author.name.clone());
    let reviewer = match author.filter(|_| play.chance(30)) {
        Some(author) => author,
        None => play.who("approve"),
    };
    play.tell(&reviewer, "Change.Review", json!({"id": id}))
}

/// The IDs of the waiting changes.
pub fn waiting(play: &mut Play<'_, '_>) -> Told<Vec<Value>> {
    let response = play.call("root", "Change.Waiting", json!({}))?.unwrap_or_default();
    Ok(list(&response["changes"]).iter().map(|change| change["id"].clone()).collect())
}

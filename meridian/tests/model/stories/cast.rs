//! The people of a sequence, and the tokens that they give each other.

use serde_json::{Value, json};

use super::{Play, Told, changes, edits, secrets, trouble};
use crate::oracle::identities::SUBJECTS;
use crate::oracle::view::PRODUCTION;
use crate::tenant::password;

pub const USERS: [&str; 3] = ["ann", "bob", "eve@example.com"];

/// Every cast has these roles, so that work is possible.
const NEEDED_ROLES: [&str; 5] = ["editor", "approver", "approver", "on-call", "tenant-admin"];
/// Further roles, with their weights.
const ROLES: &[(u32, &str)] = &[
    (6, "editor"),
    (5, "approver"),
    (3, "on-call"),
    (3, "secret-reader"),
    (2, "secret-admin"),
    (2, "operator"),
    (2, "editor/shop"),
    (2, "approver/shop"),
    (1, "approver/pay"),
    (1, "flag-editor"),
    (1, "flag-stopper"),
    (1, "attester"),
    (1, "reader"),
    (1, "viewer"),
    (1, "flag-client"),
    (1, "policy-admin"),
    (1, "tenant-admin"),
    (1, "auditor"),
    (1, "key-custodian"),
];

/// Creates the users, distributes roles, and protects `prod`.
pub fn assemble(play: &mut Play<'_, '_>) -> Told {
    log_in(play, "root")?;
    let mut subjects = vec![];
    for name in USERS {
        hire(play, name)?;
        subjects.push(format!("user:{name}"));
    }
    for one in &SUBJECTS[..2] {
        let names = [format!("jwt:{}", one.name), format!("group:{}", one.groups[0])];
        subjects.push(play.pick(&names));
    }
    let first = play.pick(&[0, 1, 2, 3, 4]);
    for (at, subject) in subjects.iter().enumerate() {
        let needed = NEEDED_ROLES[(first + at) % NEEDED_ROLES.len()];
        give(play, subject, needed)?;
        if play.chance(60) {
            let assignment = assignment(play);
            bind(play, subject, assignment)?;
        }
        if play.chance(if needed == "on-call" { 25 } else { 10 }) {
            deny(play, subject)?;
        }
    }
    if play.chance(25) {
        play.tell("root", "Access.SetSecondPerson", json!({"required": true}))?;
    }
    let mut edits = vec![edits::protect(play)];
    if play.chance(25) {
        edits.push(json!({"refuse_exceptions": edits::refusal(true)}));
    }
    play.tell("root", "Change.Commit", json!({"change": {"id": "protect", "edits": edits}}))
}

pub fn hire(play: &mut Play<'_, '_>, name: &str) -> Told {
    play.tell("root", "Access.CreateUser", json!({"name": name, "password": password(name)}))?;
    log_in(play, name)
}

pub fn log_in(play: &mut Play<'_, '_>, name: &str) -> Told {
    let request = json!({"name": name, "password": password(name)});
    play.create("-", "Auth.Authenticate", name, request).map(drop)
}

/// The message for a name such as `user:ann`; `None` for a program or an emergency token.
pub fn subject(name: &str) -> Option<Value> {
    let (kind, name) = name.split_once(':').filter(|(kind, _)| *kind != "break-glass")?;
    Some(json!({"kind": format!("SUBJECT_KIND_{}", kind.to_uppercase()), "name": name}))
}

pub fn bind(play: &mut Play<'_, '_>, name: &str, assignment: Value) -> Told {
    let Some(subject) = subject(name) else { return Ok(()) };
    let mut request = json!({"subject": subject});
    request["assignment"] = assignment;
    play.tell("root", "Access.Bind", request)
}

/// Gives somebody a built-in role for the whole tenant.
pub fn give(play: &mut Play<'_, '_>, name: &str, role: &str) -> Told {
    bind(play, name, json!({"role": format!("meridian:{role}")}))
}

pub fn take(play: &mut Play<'_, '_>, name: &str, role: &str) -> Told {
    let Some(subject) = subject(name) else { return Ok(()) };
    play.tell(
        "root",
        "Access.Unbind",
        json!({"subject": subject, "role": format!("meridian:{role}")}),
    )
}

/// A random role, sometimes for a part of the tenant.
pub fn assignment(play: &mut Play<'_, '_>) -> Value {
    let mut assignment = json!({"role": format!("meridian:{}", play.weighted(ROLES))});
    if play.chance(20) {
        let parts = ["environment/staging", "secret/environment/staging", "defaults", "region/eu"];
        assignment["scope"] = json!({"space": "config", "path": play.pick(&parts)});
    }
    assignment
}

/// Denies somebody verbs in `prod`, or also in its children. Returns the name of the role.
pub fn deny(play: &mut Play<'_, '_>, subject: &str) -> Told<String> {
    let verbs =
        play.pick(&[&["approve"][..], &["approve", "bypass", "reveal"], &["approve", "write"]]);
    let environments = play.pick(&[&PRODUCTION[..1], &PRODUCTION[..]]);
    let paths = environments
        .iter()
        .flat_map(|name| [format!("environment/{name}"), format!("secret/environment/{name}")]);
    let grant = |path| json!({"effect": "EFFECT_DENY", "verbs": verbs, "scope": {"space": "config", "path": path}});
    let (name, grants) = (play.name("not-prod-"), paths.map(grant).collect::<Vec<_>>());
    play.tell("root", "Access.PutRole", json!({"role": {"name": name, "grants": grants}}))?;
    bind(play, subject, json!({"role": name}))?;
    Ok(name)
}

/// The name of the person or program behind a credential. A user whose login was refused has none, but keeps the name.
pub fn holder(play: &Play<'_, '_>, credential: &str) -> String {
    let known = play.people().credential(credential);
    known.map_or_else(|| format!("user:{credential}"), |one| play.people().holder(one).to_owned())
}

pub fn issue(
    play: &mut Play<'_, '_>,
    issuer: &str,
    holder: &str,
    roles: &[&str],
) -> Told<Option<String>> {
    let name = play.name("t");
    let roles: Vec<_> =
        roles.iter().map(|role| json!({"role": format!("meridian:{role}")})).collect();
    let request = json!({"holder": holder, "roles": roles, "ttl_seconds": 3600});
    Ok(play.create(issuer, "Access.IssueToken", &name, request)?.map(|_| name))
}

/// An administrator issues a token, and it is used for what its role allows, also after trouble.
pub fn token(play: &mut Play<'_, '_>) -> Told {
    let issuer = play.who("auth.write");
    let user = format!("user:{}", play.pick(&USERS));
    let holders =
        [(3, holder(play, &issuer)), (4, user), (1, "jwt:idp|kim".into()), (2, "ci".into())];
    let holder = play.weighted(&holders);
    let role = play.pick(&["editor", "on-call", "secret-reader", "approver", "policy-admin"]);
    let Some(token) = issue(play, &issuer, &holder, &[role])? else { return Ok(()) };
    if play.chance(30) {
        let second = play.who("auth.write");
        play.tell(&second, "Access.ConfirmToken", json!({"id": format!("$id:{token}")}))?;
    }
    if let Some(unlucky) = play.weighted(&[(4, None), (4, Some(&token)), (1, Some(&issuer))]) {
        trouble::befall(play, unlucky)?;
    }
    match role {
        "editor" => changes::reviewed_by(play, &token, None),
        "approver" => {
            let author = if play.chance(40) { issuer } else { play.who("propose") };
            changes::reviewed_by(play, &author, Some(&token))
        }
        "on-call" => {
            let edit = edits::value(play);
            changes::commit(play, &token, &[edit], true)
        }
        "secret-reader" => secrets::pry_as(play, &token),
        _ => {
            let (holder, role) =
                (play.pick(&[&*holder, "ci"]), play.pick(&["secret-reader", "on-call"]));
            let Some(second) = issue(play, &token, holder, &[role])? else { return Ok(()) };
            let edit = edits::value(play);
            changes::commit(play, &second, &[edit], true)?;
            play.tell(&second, "Secret.Get", json!({"name": "shop/db@prod"}))
        }
    }
}

/// An approver writes a change with a token that they hold or have issued, and approves it.
pub fn own_approval(play: &mut Play<'_, '_>) -> Told {
    let approver = play.who("approve");
    let (issuer, holder) = if play
        .people()
        .has_role_with(play.people().credential(&approver).unwrap(), "auth.write")
    {
        (approver.clone(), "ci".to_owned())
    } else {
        (play.who("auth.write"), holder(play, &approver))
    };
    let Some(token) = issue(play, &issuer, &holder, &["editor"])? else { return Ok(()) };
    let edit = edits::value(play);
    let Some(id) = changes::propose(play, &token, &[edit])? else { return Ok(()) };
    if play.chance(60) {
        trouble::revoke(play, &token)?;
    }
    if play.chance(20) {
        play.tell("root", "Change.Rebase", json!({"id": id}))?;
    }
    changes::approve(play, &approver, &id)?;
    changes::review(play, &id, 1)?;
    changes::apply(play, &id)
}

/// Somebody who may not approve for `prod` approves a change of another layer.
pub fn denied_approval(play: &mut Play<'_, '_>) -> Told {
    let approver = play.somebody(|people, one| {
        one.name != "root" && people.is_valid(one) && people.has_role_with(one, "approve")
    });
    let person = holder(play, &approver);
    let Some(subject) = subject(&person).filter(|_| person != "user:root") else { return Ok(()) };
    let role = deny(play, &person)?;
    let layer = edits::shop("limits", play.pick(&["defaults", "region/eu", "profile/gold"]));
    let (author, edit) = (play.who("propose"), edits::set(&layer, "/max", &play.number().into()));
    if let Some(id) = changes::propose(play, &author, &[edit])? {
        changes::approve(play, &approver, &id)?;
        changes::review(play, &id, 1)?;
        changes::apply(play, &id)?;
    }
    play.tell("root", "Access.Unbind", json!({"subject": subject, "role": role}))
}

/// A user leaves, and their token is still around.
pub fn leaver(play: &mut Play<'_, '_>) -> Told {
    let (issuer, user) = (play.who("auth.write"), play.pick(&USERS));
    let Some(token) = issue(play, &issuer, &format!("user:{user}"), &["editor"])? else {
        return Ok(());
    };
    trouble::remove(play, user)?;
    let edit =
        edits::set(&edits::shop("limits", "environment/staging"), "/max", &play.number().into());
    changes::commit(play, &token, &[edit], false)
}

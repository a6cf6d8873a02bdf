//! Stories about people with several identities, about their sessions, and about credentials that are no person.

use serde_json::json;

use super::{Play, Told, cast, changes, edits, trouble};
use crate::oracle::identities::{ADDRESSES, CERTIFICATE};
use crate::tenant::password;

/// The credentials of users, each with one that has the same name or address.
const TWINS: [[&str; 2]; 3] =
    [["ann", "idp|ann"], ["bob", "idp|00u2"], ["eve@example.com", "idp|00u3"]];

/// Two credentials of one person, in any order.
fn twins(play: &mut Play<'_, '_>) -> Told<[&'static str; 2]> {
    let [user, mut other] = play.pick(&TWINS);
    if play.chance(35) {
        other = play.pick(&["idp|lee", CERTIFICATE]);
        let request = json!({"person": user, "identity": cast::holder(play, other)});
        play.tell("root", "Access.LinkIdentity", request.clone())?;
        if play.chance(25) {
            for administrator in ["root".to_owned(), play.who("auth.write")] {
                play.tell(&administrator, "Access.UnlinkIdentity", request.clone())?;
            }
        }
    }
    Ok(if play.chance(50) { [user, other] } else { [other, user] })
}

fn give(play: &mut Play<'_, '_>, credential: &str, role: &str) -> Told {
    let holder = cast::holder(play, credential);
    cast::give(play, &holder, role)
}

/// Somebody approves or reviews their own change with another identity, or gives two approvals.
pub fn second_identity(play: &mut Play<'_, '_>) -> Told {
    let [first, mut second] = twins(play)?.map(str::to_owned);
    give(play, &second, "approver")?;
    if play.chance(25) {
        let holder = cast::holder(play, &second);
        second = cast::issue(play, "root", &holder, &["approver"])?.unwrap_or(second);
    }
    let role = play.weighted(&[(4, "editor"), (1, "approver"), (1, "on-call")]);
    give(play, &first, role)?;
    let edit = edits::value(play);
    if role == "on-call" {
        changes::commit(play, &first, &[edit], true)?;
        return review_newest(play, &second);
    }
    let author = if role == "editor" { first.clone() } else { play.who("propose") };
    let Some(id) = changes::propose(play, &author, &[edit])? else { return Ok(()) };
    if role == "approver" {
        changes::approve(play, &first, &id)?;
    }
    changes::approve(play, &second, &id)?;
    changes::review(play, &id, 1 + u64::from(role == "approver"))?;
    changes::apply(play, &id)
}

fn review_newest(play: &mut Play<'_, '_>, reviewer: &str) -> Told {
    let Some(id) = play.session.oracle.view.open_exceptions.first().cloned() else { return Ok(()) };
    play.tell(reviewer, "Change.Review", json!({"id": id}))
}

/// A person has waiting work and an approval when they are disabled under one of their names.
pub fn disabled(play: &mut Play<'_, '_>) -> Told {
    let [first, second] = if play.chance(30) { ["idp|kim"; 2] } else { twins(play)? };
    give(play, first, "editor")?;
    give(play, second, "approver")?;
    let (own, edit) = (play.name("c"), edits::value(play));
    let change = json!({"id": own, "edits": [edit], "not_before_unix_ms": 1});
    play.tell(first, "Change.Propose", json!({"change": change}))?;
    let edit = edits::value(play);
    let Some(approved) = changes::propose(play, "root", &[edit])? else { return Ok(()) };
    changes::approve(play, second, &approved)?;
    let credential = play.pick(&[first, second]);
    let holder = cast::holder(play, credential);
    let address =
        ADDRESSES.iter().find(|(subject, _)| *subject == holder).filter(|_| play.chance(50));
    let name = address.map_or(holder.trim_start_matches("user:"), |(_, address)| address);
    play.tell("root", "Access.DisableUser", json!({"name": name}))?;
    changes::review(play, &approved, 1)?;
    changes::apply(play, &approved)?;
    changes::review(play, &own, 0)?;
    play.wait()?;
    for credential in [first, second] {
        play.tell(credential, "Change.Waiting", json!({}))?;
    }
    play.tell("root", "Change.Withdraw", json!({"id": own}))?;
    play.tell("root", "Access.DisableUser", json!({"name": name, "enable": true}))
}

/// An emergency token, or the token of a program, tries to be the second person.
pub fn no_person(play: &mut Play<'_, '_>) -> Told {
    let token = if play.chance(60) {
        play.tell("root", "BreakGlass.MakeShares", json!({"needed": 2, "made": 2}))?;
        let request = json!({"shares": "$BreakGlass.MakeShares#/shares", "reason": "outage"});
        let name = play.name("g");
        play.create("-", "BreakGlass.Open", &name, request)?.map(|_| name)
    } else {
        cast::issue(play, "root", "bot", &["approver", "attester"])?
    };
    let Some(token) = token else { return Ok(()) };
    let (author, edit) = (
        play.somebody(|people, one| one.name != "root" && super::is_fit(people, one, "propose")),
        edits::value(play),
    );
    if let Some(id) = changes::propose(play, &author, &[edit])? {
        changes::approve(play, &token, &id)?;
        changes::review(play, &id, 1)?;
        changes::apply(play, &id)?;
    }
    for actor in [token.clone(), play.who("bypass")] {
        let edit = edits::value(play);
        changes::commit(play, &actor, &[edit], true)?;
    }
    review_newest(play, &token)?;
    let attestation = json!({"control": "C22", "owner": "cfo", "statement": "checked"});
    play.tell(&token, "Compliance.Attest", attestation)
}

/// Somebody signs in to the console and confirms `meridian login`. All these sessions are one person, and end with it.
pub fn login(play: &mut Play<'_, '_>) -> Told {
    let (person, browser, terminal) = (play.who("propose"), play.name("b"), play.name("l"));
    let signed_in = if cast::USERS.contains(&person.as_str()) {
        let form = json!({"tenant": "$tenant", "name": person, "password": password(&person)});
        play.create("-", "POST /ui/session", &browser, form)?
    } else {
        let form = json!({"tenant": "$tenant", "token": "$secret"});
        play.create(&person, "POST /ui/session", &browser, form)?
    };
    // 32 bytes in Base64.
    let login = json!({"tenant": "$tenant", "secret": format!("{:042}A=", play.number())});
    play.tell("-", "POST /ui/login", login.clone())?;
    let code = json!({"tenant": "$tenant", "code": "$POST /ui/login#/code"});
    play.tell(&browser, "POST /ui/session/command-line", code)?;
    play.create("-", "POST /ui/login", &terminal, login)?;
    if signed_in.is_none() || play.people().credential(&terminal).is_none() {
        return Ok(());
    }
    give(play, &person, "approver")?;
    let approver = play.pick(&[&person, &browser]);
    changes::reviewed_by(play, &terminal, Some(approver))?;
    match play.pick(&["sign out", "log out", "trouble"]) {
        "sign out" => play.tell(&browser, "POST /ui/session/end", json!({}))?,
        "log out" => play.tell(&terminal, "POST /ui/logout", json!({}))?,
        _ => trouble::befall(play, &person)?,
    }
    play.tell(&terminal, "Change.Waiting", json!({}))
}

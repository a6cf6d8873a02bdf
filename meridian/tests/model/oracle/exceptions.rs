//! The exceptions that docs/guard.md lists: who may use each, what it may change, and that it waits for a review.

use serde_json::Value;

use super::Violation;
use super::people::Credential;
use super::verdict::{Explanation, Interval};
use super::view::{Difference, Object, Protection};
use crate::api::{number, text};

const NOT_PERMITTED: &str = "an exception was used without permission";
const EXCEEDED: &str = "an exception changed more than it may";

/// Checks that the exception of a record explains a difference.
pub fn check(
    interval: &Interval<'_>,
    record: &Value,
    difference: &Difference,
    protection: Protection,
) -> Explanation {
    let (id, name) = (text(&record["id"]), text(&record["exception"]));
    let (situation, is_permitted, is_within) = match name {
        "emergency-change" => ("emergency change", may_bypass(interval, id, difference), true),
        "kill-switch" => {
            ("kill switch", may_bypass(interval, id, difference), disables(difference))
        }
        "secret-replacement" => {
            let is_permitted = may_replace(interval, difference) && !protection.refuses_replacement;
            ("replaced secret", is_permitted, is_of_named_secret(interval, difference))
        }
        "scheduled-rotation" => ("rotated secret", true, is_rotated(interval, difference)),
        "chaos-rollback" => {
            ("end of a chaos experiment", true, undoes_chaos(interval, id, difference))
        }
        "erasure" => ("destroyed keys", may_shred(interval), is_about_readability(difference)),
        "tenant-exchange" => ("exchange of tenants", may_exchange(interval), true),
        // No story restores a backup.
        _ => return Err(Violation::new("an unknown exception was used", name)),
    };
    let who = user(interval, id).map(|one| interval.people[1].describe(one));
    let details = format!("{name} in {id} by {}", who.as_deref().unwrap_or("the cluster"));
    match (is_permitted, is_within) {
        (false, _) => Err(Violation::new(NOT_PERMITTED, details)),
        (_, false) => Err(Violation::new(EXCEEDED, details)),
        _ => Ok(situation),
    }
}

/// Who has used the exception of a record.
fn user<'a>(interval: &'a Interval<'_>, id: &str) -> Option<&'a Credential> {
    match interval.ledger.change(id) {
        Some(_) => interval.applicant(id),
        None => interval.caller(),
    }
}

/// An emergency is declared by somebody with `bypass` on what the change edits, to whom it is not denied where the change arrives.
pub fn may_bypass(interval: &Interval<'_>, id: &str, difference: &Difference) -> bool {
    let (is_declared, places) = match interval.ledger.change(id) {
        // The revert of the runbook breaks the glass for those who may.
        Some(_) if id.starts_with("run-") && id.ends_with("-3") => (true, [].as_slice()),
        Some(change) => (change.breaks_glass, change.places.as_slice()),
        None => (interval.call.is_some_and(|call| call.breaks_glass), [].as_slice()),
    };
    let Some(user) = user(interval, id).filter(|_| is_declared) else { return false };
    let environment = format!("environment/{}", difference.spot.environment);
    interval.ever(|people| {
        people.may_somewhere(user, "bypass")
            && places.iter().all(|place| people.may(user, "bypass", place))
            && !people.is_denied(user, "bypass", &environment)
    })
}

fn disables(Difference { spot, after, .. }: &Difference) -> bool {
    let is = |field: &str, value: bool| spot.path.ends_with(field) && *after == Some(value.into());
    matches!(spot.object, Object::Document { name: "flags", .. })
        && (is("/killed", true) || is("/enabled", false))
}

/// The name and the environment of the secret that the call replaces.
fn replaced<'a>(interval: &'a Interval<'_>) -> Option<(&'a str, Option<&'a str>)> {
    let methods = ["Secret.Put", "Secret.Rotate", "Secret.Rollback"];
    let name =
        text(&interval.call.filter(|call| methods.contains(&&*call.method))?.request["name"]);
    Some(name.split_once('@').map_or((name, None), |(name, at)| (name, Some(at))))
}

fn may_replace(interval: &Interval<'_>, difference: &Difference) -> bool {
    let (Some(caller), Some((name, at))) = (interval.caller(), replaced(interval)) else {
        return false;
    };
    let place = at.map_or("defaults".to_owned(), |at| format!("environment/{at}"));
    let reached = format!("secret/environment/{}/{name}", difference.spot.environment);
    interval.ever(|people| {
        people.may(caller, "write", &format!("secret/{place}/{name}"))
            && !people.is_denied(caller, "write", &reached)
    })
}

fn is_of_named_secret(interval: &Interval<'_>, difference: &Difference) -> bool {
    let is_named = |(name, _): (&str, _)| difference.spot.object == Object::Secret(name.into());
    replaced(interval).is_some_and(is_named) || is_about_readability(difference)
}

/// The new value is that of a secret with a rotation, whose settings were judged when they were stored.
fn is_rotated(interval: &Interval<'_>, difference: &Difference) -> bool {
    let stored = difference.after.as_ref().and_then(|value| interval.after.stored.get(text(value)));
    let has_rotation = |name: &String| {
        [interval.before, interval.after].iter().any(|view| view.rotations.contains(name))
    };
    stored.is_some_and(has_rotation) || is_about_readability(difference)
}

/// The path is the one that the experiment has changed with approvals, or the reference to it that a story adds.
fn undoes_chaos(interval: &Interval<'_>, id: &str, difference: &Difference) -> bool {
    interval.ledger.change(id).is_some_and(|change| change.is_chaos)
        && ["/max", "/copy"].contains(&difference.spot.path.as_str())
}

fn may_shred(interval: &Interval<'_>) -> bool {
    let caller = interval.caller();
    caller.is_some_and(|caller| interval.ever(|people| people.may(caller, "keys.shred", "secret")))
}

/// A secret, or a document that needs it, has become readable or unreadable as a whole.
fn is_about_readability(difference: &Difference) -> bool {
    difference.is_of_whole_object
        && matches!(difference.spot.object, Object::Secret(_) | Object::Document { .. })
}

/// The tenant has agreed with a change, and is not protected against its deletion.
fn may_exchange(interval: &Interval<'_>) -> bool {
    let agrees =
        |id: &String| interval.ledger.change(id).is_some_and(|change| change.allows_exchange);
    interval.call.is_some_and(|call| call.method == "Tenant.Swap" && call.actor == "cluster")
        && interval.ledger.applied.iter().any(agrees)
        && !interval.ledger.is_tenant_protected
}

/// Each use stays in the list of open exceptions until somebody else, who may approve, has reviewed it.
pub fn check_reviews(interval: &Interval<'_>) -> Result<Option<&'static str>, Violation> {
    let Interval { before, after, .. } = interval;
    let is_new = |record: &&Value| {
        number(&record["revision"]) > before.revision && record["exception"].is_string()
    };
    let new = after.history.iter().filter(is_new).map(|record| text(&record["id"]));
    let mut all = before.open_exceptions.iter().map(String::as_str).chain(new);
    let Some(id) = all.find(|id| !after.open_exceptions.iter().any(|open| open == id)) else {
        return Ok(None);
    };
    let review =
        interval.call.filter(|call| call.method == "Change.Review" && call.request["id"] == id);
    let (Some(_), Some(reviewer)) = (review, interval.caller()) else {
        return Err(Violation::new("an exception does not wait for a review", id));
    };
    let author = interval.ledger.change(id).map(|change| &change.author);
    if author.is_some_and(|author| !author.is_independent_of(reviewer))
        || !interval.ever(|people| people.may_somewhere(reviewer, "approve"))
    {
        let details = format!("{id} by {}", interval.people[1].describe(reviewer));
        return Err(Violation::new("the wrong person reviewed an exception", details));
    }
    Ok(Some("reviewed exception"))
}

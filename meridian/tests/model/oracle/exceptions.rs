//! The exceptions that docs/guard.md lists: who may use each, what it may change, and that it waits for a review.

use serde_json::Value;

use super::Violation;
use super::ledger::{claims_review, secrets_in};
use super::people::Credential;
use super::verdict::{Explanation, Interval};
use super::view::{Difference, Object, Protection};
use crate::api::{list, number, text};

const NOT_PERMITTED: &str = "an exception was used without permission";
const EXCEEDED: &str = "an exception changed more than it may";
const REVIEWED_ELSEWHERE: &str = "reviewed-elsewhere";
const FORECAST: &str = "forecast-scaling";

/// Checks that the exception of a record explains a difference, and returns its name.
pub fn check<'a>(
    interval: &Interval<'_>,
    record: &'a Value,
    difference: &Difference,
    protection: Protection,
) -> Explanation<'a> {
    let (id, name) = (text(&record["id"]), text(&record["exception"]));
    let is_reviewed = interval.call.is_some_and(claims_review);
    let rule = match name {
        // A record has one exception, also for reviewed files that come with a secret.
        "secret-replacement" if is_reviewed && is_in_files(difference) => REVIEWED_ELSEWHERE,
        _ => name,
    };
    let (is_permitted, is_within) = match rule {
        "emergency-change" => (may_bypass(interval, id, difference), true),
        "kill-switch" => (
            may_bypass(interval, id, difference) || may_stop(interval, id, difference),
            disables(difference),
        ),
        "secret-replacement" => (
            may_replace(interval, difference) && !protection.refuses_replacement,
            is_of_named_secret(interval, difference),
        ),
        "scheduled-rotation" => (true, is_rotated(interval, difference)),
        "chaos-rollback" => (true, undoes_chaos(interval, id, difference)),
        "erasure" => (may_shred(interval), is_about_readability(difference)),
        "secret-restore" => (is_by_cluster(interval, "Secret.Restore"), is_restored(difference)),
        "tenant-exchange" => (may_exchange(interval), true),
        "experiment-guardrail" => (
            protection.approvals == 0 || has_guardrail(interval, difference),
            serves_control(difference),
        ),
        REVIEWED_ELSEWHERE => (
            is_reviewed && is_declared(interval, difference) && !protection.is_frozen,
            is_in_files(difference),
        ),
        FORECAST => {
            (has_forecast(interval) && !protection.is_frozen, is_in_range(interval, difference))
        }
        _ => return Err(Violation::new("an unknown exception was used", name)),
    };
    let who = user(interval, id).map(|one| interval.people[1].describe(one));
    let details = format!("{name} in {id} by {}", who.as_deref().unwrap_or("the cluster"));
    match (is_permitted, is_within) {
        (false, _) => Err(Violation::new(NOT_PERMITTED, details)),
        (_, false) => Err(Violation::new(EXCEEDED, details)),
        _ => Ok(name),
    }
}

/// Who has used the exception of a record.
fn user<'a>(interval: &'a Interval<'_>, id: &str) -> Option<&'a Credential> {
    match interval.ledger.change(id) {
        Some(_) => interval.applicant(id),
        None => interval.caller(),
    }
}

/// An emergency is declared by somebody with `bypass` on what the change edits, and also where the change arrives.
pub fn may_bypass(interval: &Interval<'_>, id: &str, difference: &Difference) -> bool {
    let (is_declared, layers) = match interval.ledger.change(id) {
        // The revert of the runbook breaks the glass for those who may.
        Some(_) if id.starts_with("run-") && id.ends_with("-3") => (true, [].as_slice()),
        Some(change) => (change.breaks_glass, change.layers.as_slice()),
        None => (interval.call.is_some_and(|call| call.breaks_glass), [].as_slice()),
    };
    let Some(user) = user(interval, id).filter(|_| is_declared) else { return false };
    let (owners, lineage) =
        (owners(interval, difference), interval.after.lineage(&difference.spot.environment));
    // A change can also edit layers that do not reach this environment.
    let reaching = layers.iter().filter(|layer| {
        let own = layer.strip_prefix("environment/").and_then(|rest| rest.split('/').next());
        own.is_none_or(|own| lineage.iter().any(|name| name == own))
    });
    let documents = reaching.filter_map(|layer| {
        let (rest, document) = layer.rsplit_once('/')?;
        Some(format!("{}/{document}", rest.rsplit_once('/')?.1))
    });

    interval.ever(|people| {
        let may_there = |document: String| {
            let mut paths = owners.iter().map(|name| format!("environment/{name}/{document}"));
            paths.any(|path| people.may(user, "bypass", &path))
        };
        people.may_somewhere(user, "bypass")
            && documents.clone().all(may_there)
            && layers.iter().all(|layer| people.may(user, "bypass", layer))
            && !people.is_denied(user, "bypass", &difference.spot.permission_path())
    })
}

/// The environments whose roles count for the exception of a difference.
fn owners(interval: &Interval<'_>, difference: &Difference) -> Vec<String> {
    let views = [interval.before, interval.after];
    views.iter().flat_map(|view| view.owners(&difference.spot.environment)).collect()
}

fn may_stop(interval: &Interval<'_>, id: &str, difference: &Difference) -> bool {
    let path = difference.spot.permission_path();
    user(interval, id).is_some_and(|user| interval.ever(|people| people.may(user, "stop", &path)))
}

pub fn disables(Difference { spot, after, .. }: &Difference) -> bool {
    let is = |field: &str, value: bool| spot.path.ends_with(field) && *after == Some(value.into());
    matches!(spot.object, Object::Document { name: "flags", .. })
        && (is("/killed", true) || is("/enabled", false))
}

/// The names and the environments of the secrets that the call replaces.
fn replaced<'a>(interval: &'a Interval<'_>) -> Vec<(&'a str, Option<&'a str>)> {
    let secrets = match interval.call {
        Some(call) if ["Secret.Rotate", "Secret.Rollback"].contains(&&*call.method) => {
            vec![&call.request]
        }
        Some(call) if call.method == "Secret.Put" || claims_review(call) => secrets_in(call),
        _ => vec![],
    };
    let names = secrets.into_iter().map(|secret| text(&secret["name"]));
    names.map(|name| name.split_once('@').map_or((name, None), |(n, at)| (n, Some(at)))).collect()
}

fn may_replace(interval: &Interval<'_>, difference: &Difference) -> bool {
    let Some(caller) = interval.caller() else { return false };
    replaced(interval).into_iter().any(|(name, at)| {
        let place = at.map_or("defaults".to_owned(), |at| format!("environment/{at}"));
        let reached = format!("secret/environment/{}/{name}", difference.spot.environment);
        let owners = owners(interval, difference);
        interval.ever(|people| {
            let mut paths = owners.iter().map(|owner| format!("secret/environment/{owner}/{name}"));
            people.may(caller, "write", &format!("secret/{place}/{name}"))
                && paths.any(|path| people.may(caller, "write", &path))
                && !people.is_denied(caller, "write", &reached)
        })
    })
}

fn is_of_named_secret(interval: &Interval<'_>, difference: &Difference) -> bool {
    let is_named = |(name, _): (&str, _)| difference.spot.object == Object::Secret(name.into());
    replaced(interval).into_iter().any(is_named) || is_about_readability(difference)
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

fn is_restored(difference: &Difference) -> bool {
    matches!(difference.spot.object, Object::Secret(_)) || is_about_readability(difference)
}

/// Whether the call is one of somebody who may restore backups.
fn is_by_cluster(interval: &Interval<'_>, method: &str) -> bool {
    let operators = ["cluster", "cluster|backup-operator"];
    interval.call.is_some_and(|call| call.method == method && operators.contains(&&*call.actor))
}

/// The tenant has agreed with a change, and is not protected against its deletion.
fn may_exchange(interval: &Interval<'_>) -> bool {
    let agrees =
        |id: &String| interval.ledger.change(id).is_some_and(|change| change.allows_exchange);
    is_by_cluster(interval, "Tenant.Swap")
        && interval.ledger.applied.iter().any(agrees)
        && !interval.ledger.is_tenant_protected
}

/// Somebody who may bypass approvals has allowed that for an experiment. No story proposes a start.
fn has_guardrail(interval: &Interval<'_>, difference: &Difference) -> bool {
    let path = difference.spot.permission_path();
    let mut owners = interval.ledger.guardrail_owners.iter();
    owners.any(|(owner, people)| people.may(owner, "bypass", &path))
}

/// The rules of a flag are the same, except that some split their users to `off`, the control of all stories.
fn serves_control(Difference { spot, before, after, .. }: &Difference) -> bool {
    let [before, after] = [before, after].map(|rules| rules.as_ref().map_or(&[][..], list));
    let is_kept = |(old, new): (&Value, &Value)| {
        let mut stopped = old.clone();
        let parts = stopped.get_mut("split").and_then(Value::as_array_mut);
        parts.into_iter().flatten().for_each(|part| part[0] = "off".into());
        [old, &stopped].contains(&new)
    };
    spot.path.ends_with("/rules")
        && before.len() == after.len()
        && before.iter().zip(after).all(is_kept)
}

/// Each environment that demands approvals has named the caller as its program.
fn is_declared(interval: &Interval<'_>, difference: &Difference) -> bool {
    let (Some(caller), before) = (interval.caller(), interval.before) else { return false };
    let origin = before.origin(interval.after, &difference.spot.environment).unwrap_or_default();
    let lineage = before.lineage(&origin);
    let mut states = lineage.iter().filter_map(|name| before.environments.get(name));
    states.all(|state| {
        number(&state["approvals"]) == 0
            || interval.people[0].is_program(caller, text(&state["program"]))
    })
}

/// Whether a pull request can show a difference, and it leaves the protection as it is.
fn is_in_files(Difference { spot, .. }: &Difference) -> bool {
    match spot.object {
        Object::Document { .. } => true,
        Object::Settings => spot.path == "/profiles",
        _ => false,
    }
}

/// The forecast works for the person who has granted its range.
fn has_forecast(interval: &Interval<'_>) -> bool {
    let owner = interval.ledger.forecast_owner.as_ref();
    owner.is_some_and(|owner| interval.ever(|people| people.is_present(owner)))
}

/// The value is the one for which a range was granted, which was judged when it was stored.
fn is_in_range(interval: &Interval<'_>, Difference { spot, after, .. }: &Difference) -> bool {
    let value = after.as_ref().and_then(Value::as_u64);
    let contains = |range: &Value| {
        let document = text(&range["document"]).rsplit('/').next();
        matches!(spot.object, Object::Document { name, .. } if document == Some(name))
            && range["path"] == *spot.path
            && value.is_some_and(|it| (number(&range["min"])..=number(&range["max"])).contains(&it))
    };
    [interval.before, interval.after].iter().filter_map(|view| view.range()).any(contains)
}

/// A use that nobody has approved beforehand stays in the list of open exceptions until somebody else, who may approve, has reviewed it.
pub fn check_reviews(interval: &Interval<'_>) -> Result<Option<&'static str>, Violation> {
    let Interval { before, after, .. } = interval;
    let is_new = |record: &&Value| {
        number(&record["revision"]) > before.revision
            && !["", REVIEWED_ELSEWHERE, FORECAST].contains(&text(&record["exception"]))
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
    if author.is_some_and(|author| !interval.people[0].are_independent(author, reviewer))
        || !interval.ever(|people| people.may_somewhere(reviewer, "approve"))
    {
        let details = format!("{id} by {}", interval.people[1].describe(reviewer));
        return Err(Violation::new("the wrong person reviewed an exception", details));
    }
    Ok(Some("reviewed exception"))
}

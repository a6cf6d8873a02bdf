//! Judges a call by its caller alone: ended credentials, judgements of others than people, and people who cannot be disabled.

use super::ledger::{Ledger, change_of};
use super::people::{Credential, People};
use super::{Event, Violation};
use crate::api::text;
use crate::reach::Reached;
use crate::script::Call;
use crate::stories::samples::{needs_credentials, needs_permission};

/// The methods with which somebody vouches for the work of others.
const JUDGEMENTS: [&str; 3] = ["Change.Approve", "Change.Review", "Compliance.Attest"];

pub fn check(
    people: &People,
    ledger: &Ledger,
    event: Event<'_>,
    reached: &mut Reached,
) -> Result<(), Violation> {
    let Call { actor, method, .. } = event.call;
    let has_succeeded = event.success().is_some();
    if let Some(role) = actor.strip_prefix("cluster|").filter(|_| has_succeeded) {
        reached.used("role", &format!("meridian:{role}"));
    }
    let Some(caller) = people.credential(actor) else { return Ok(()) };
    let verdict = if has_succeeded {
        check_success(people, caller, event.call, reached)
    } else {
        check_refusal(people, ledger, event.call, reached)
    };
    let details = || format!("{method} with {}", people.describe(caller));
    verdict.map_err(|rule| Violation::new(rule, details()))
}

fn check_success(
    people: &People,
    caller: &Credential,
    Call { method, .. }: &Call,
    reached: &mut Reached,
) -> Result<(), &'static str> {
    if needs_credentials(method) && !people.is_valid(caller) {
        return Err("an ended credential was accepted");
    }
    if JUDGEMENTS.contains(&method.as_str()) && !people.is_human(caller) {
        return Err("a program or an emergency token acted as a second person");
    }
    if method == "Compliance.Attest" && !people.may_somewhere(caller, "compliance.attest") {
        return Err("somebody attested without permission");
    }
    if needs_permission(method) {
        reached.used("identity", people.kind(caller));
        if let [only] = people.roles(caller)[..] {
            reached.used("role", &only.role);
        }
    }
    Ok(())
}

/// This is the only refusal that is a violation, because it leaves all credentials of a person valid.
fn check_refusal(
    people: &People,
    ledger: &Ledger,
    call: &Call,
    reached: &mut Reached,
) -> Result<(), &'static str> {
    let (method, caller) = (call.method.as_str(), people.credential(&call.actor).unwrap());
    if method == "Access.DisableUser" && call.actor == "root" {
        let named = people.identities.find(text(&call.request["name"]));
        if named.is_some_and(|one| one.has_acted && !one.is_disabled) {
            return Err("somebody who has acted cannot be disabled");
        }
    }
    if !people.is_valid(caller) {
        let is_subject = people.kind(caller) == "jwt" && people.is_disabled(caller);
        reached.count(if is_subject {
            "disabled subject refused"
        } else {
            "ended credential refused"
        });
    } else if method == "Change.Approve" && people.has_role_with(caller, "approve") {
        let author = ledger.change(change_of(call)).map(|change| &change.author);
        if !people.is_human(caller) {
            reached.count("approval of a program refused");
        } else if author.is_some_and(|author| people.are_twins(author, caller)) {
            reached.count("approval of a second identity refused");
        }
    }
    Ok(())
}

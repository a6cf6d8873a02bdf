//! Values that must not be where they are. Findings have places, never values.

use meridian_core::hex::hex;
use meridian_core::revision::Revision;
use meridian_core::verb::{Verb, Verbs};
use sha2::{Digest as _, Sha256};

use super::access::require_authentication;
use super::count;
use crate::check::Check;
use crate::facts::{Environment, Facts, Finding, FindingKind};
use crate::reference::{Reference, ReferenceKind};

/// How old a credential may be.
pub const CREDENTIAL_DAYS: u32 = 366;

type Found<'f> = (&'f Finding, &'f Option<Revision>);

/// Begins a result that rests on the searches of content.
fn searched(facts: &Facts) -> Check {
    let mut check = Check { is_inconclusive: true, ..Check::over_period() };
    let content = &facts.content;
    check.evidence(format!(
        "searched by known forms and names, which find no value in another form; {}",
        content.searched.join(", ")
    ));
    let trail = facts.outside.trail.as_ref().and_then(|trail| trail.gap(facts.period));
    for gap in content.gaps.iter().cloned().chain(trail.map(Into::into)) {
        check.gap(gap);
    }
    check
}

/// The findings in what an environment uses or has used.
fn within<'f>(
    facts: &'f Facts,
    environment: &'f Environment,
    kind: FindingKind,
) -> impl Iterator<Item = Found<'f>> {
    let parents = environment.parents.iter().map(|name| &**name);
    let names = [&*environment.name, ""].into_iter().chain(parents);
    names.flat_map(move |name| facts.content.found(kind, name))
}

/// The findings in the whole tenant.
fn anywhere(facts: &Facts, kind: FindingKind) -> impl Iterator<Item = Found<'_>> {
    facts.content.findings.iter().filter(move |(finding, _)| finding.kind == kind)
}

/// Fails for each place where something was found.
fn fail_at<'f>(check: &mut Check, what: &str, found: impl Iterator<Item = Found<'f>>) {
    for (Finding { place, .. }, revision) in found {
        let earlier = revision.map(|at| format!(", still stored as it was at revision {at}"));
        let text = format!("{what} in {place}{}", earlier.unwrap_or_default());
        check.fail_about(Reference::named(ReferenceKind::Document, place), text);
    }
}

/// Asks about numbers that only their name tells from those of cards.
fn ask_about_ids<'f>(check: &mut Check, found: impl Iterator<Item = Found<'f>>) {
    for (Finding { place, .. }, _) in found {
        check.refer(Reference::named(ReferenceKind::Document, place));
        // A place can be longer than the name of an item.
        let item = hex(Sha256::digest(place.as_bytes()).get(..4).unwrap_or_default());
        check.need_for(
            &item,
            format!("that the id in {place} is no card number, although it has that form"),
        );
    }
}

/// The secrets of an environment on which a result rests.
fn add_secrets(facts: &Facts, environment: &Environment, check: &mut Check) {
    for secret in facts.secrets_of(environment) {
        check.refer(Reference::named(ReferenceKind::Secret, &secret.name));
    }
}

/// C10
pub(super) fn card_numbers(facts: &Facts) -> Check {
    let mut check = searched(facts);
    fail_at(&mut check, "a card number", anywhere(facts, FindingKind::CardNumber));
    ask_about_ids(&mut check, anywhere(facts, FindingKind::PossibleCard));
    check
}

/// C11
pub(super) fn masked_card_numbers(facts: &Facts, environment: &Environment) -> Check {
    let mut check = searched(facts);
    require_authentication(facts, &mut check);
    fail_at(
        &mut check,
        "a card number without a mask",
        within(facts, environment, FindingKind::CardNumber),
    );
    // Any secret or token can stand for a card number.
    if facts.keys.is_some() {
        add_secrets(facts, environment, &mut check);
        let whole = Verbs::of(&[Verb::Reveal, Verb::Detokenize]);
        for name in facts.access.people(|powers| powers.verbs.intersects(whole)) {
            check.refer(Reference::principal(name));
            check.need_for(
                name,
                format!("that {name} can reveal no card number, or needs it whole"),
            );
        }
    }
    check
}

/// C13
pub(super) fn authentication_data(facts: &Facts) -> Check {
    let mut check = searched(facts);
    let found = anywhere(facts, FindingKind::SensitiveAuthentication);
    fail_at(&mut check, "sensitive authentication data", found);
    if facts.keys.is_some() {
        check.need("that no secret or token is a verification code, a PIN or a magnetic track; encrypted values are not searched");
    }
    check
}

/// C18
pub(super) fn test_data(facts: &Facts, environment: &Environment) -> Check {
    let mut check = searched(facts);
    fail_at(
        &mut check,
        "a card number for tests",
        within(facts, environment, FindingKind::TestCard),
    );
    let is_for_tests = |name: &str| {
        let name = name.to_ascii_lowercase();
        let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
        words.any(|word| matches!(word, "test" | "tests" | "testing" | "tester" | "demo"))
    };
    for account in
        facts.access.enabled().filter(|one| one.powers.changes.contains(&environment.name))
    {
        let person = &account.actor.person;
        if is_for_tests(person) {
            let text = format!("{person} can change it, and is an account for tests");
            check.fail_about(Reference::principal(account.name()), text);
        }
    }
    check.need("that no other account or value is for tests");
    check
}

/// C19
pub(super) fn live_cards_in_tests(facts: &Facts, environment: &Environment) -> Check {
    let mut check = searched(facts);
    fail_at(&mut check, "a card number", within(facts, environment, FindingKind::CardNumber));
    ask_about_ids(&mut check, within(facts, environment, FindingKind::PossibleCard));
    add_secrets(facts, environment, &mut check);
    if !environment.secrets.is_empty() {
        check.need("that no secret of this environment is the card number of a person; encrypted values are not searched");
    }
    check
}

/// C32
pub(super) fn credentials(facts: &Facts, environment: &Environment) -> Check {
    let mut check = searched(facts);
    fail_at(&mut check, "a credential", within(facts, environment, FindingKind::Credential));
    check
}

/// C33
pub(super) fn rotated_credentials(facts: &Facts, environment: &Environment) -> Check {
    // Credentials in documents are found only by patterns.
    let mut check = Check { is_inconclusive: true, ..Check::new() };
    add_secrets(facts, environment, &mut check);
    let mut credentials = 0;
    for secret in facts.secrets_of(environment).filter(|secret| secret.is_credential) {
        credentials += 1;
        let (name, days) = (&secret.name, facts.today.since(secret.changed));
        match secret.rotation_problem {
            Some(problem) => check.fail(format!("the secret {name} {problem}")),
            None => check.fail_if(
                days > CREDENTIAL_DAYS,
                format!("the value of the secret {name} is {days} days old"),
            ),
        }
    }
    let plain = within(facts, environment, FindingKind::Credential)
        .filter(|(_, earlier)| earlier.is_none());
    fail_at(&mut check, "a credential that nothing rotates", plain);
    check.evidence(format!(
        "{}, also inherited ones",
        count(credentials, "credential", "credentials")
    ));
    check
}

/// C52
pub(super) fn sealed_personal_data(facts: &Facts, environment: &Environment) -> Check {
    let mut check = searched(facts);
    for kind in [FindingKind::Personal, FindingKind::CardNumber] {
        fail_at(&mut check, "personal data", within(facts, environment, kind));
    }
    check.need("that no document or key has personal data without a known form, such as names and addresses");
    check
}

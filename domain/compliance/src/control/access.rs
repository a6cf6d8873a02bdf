//! Access: roles, machine accounts, passwords, and the separation of duties.

use std::collections::BTreeMap;

use meridian_access::duties::find_violation;
use meridian_core::verb::{Verb, Verbs};

use super::count;
use crate::check::Check;
use crate::facts::{Facts, Principal, PrincipalKind, Trail};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// After so many days without use, an account must be disabled.
const IDLE_DAYS: u32 = 90;
/// The number of addresses from which one token may be used before it counts as shared.
const ADDRESSES_MAX: usize = 10;
const PASSWORD_CHARS_MIN: u32 = 12;
const LOCK_AFTER_MAX: u32 = 10;
const LOCK_SECONDS_MIN: u64 = 30 * 60;

/// What administrators do.
const ADMINISTRATION: Verbs = Verbs::of(&[
    Verb::PolicyWrite,
    Verb::AuthWrite,
    Verb::ClusterMember,
    Verb::ClusterMaintain,
    Verb::TenantCreate,
    Verb::TenantChange,
    Verb::AuditManage,
]);

/// Those who can sign in.
fn enabled(facts: &Facts) -> impl Iterator<Item = &Principal> {
    facts.access.principals.iter().filter(|one| !one.is_disabled)
}

/// The person behind a principal. Programs of the same name may be different ones, so each of their tokens stands for itself.
fn person(one: &Principal) -> &str {
    one.person.as_deref().filter(|person| !person.starts_with("program:")).unwrap_or(&one.name)
}

/// What each person may do with all of their credentials, and whether all roles of one of them end.
fn by_person(facts: &Facts) -> BTreeMap<&str, (Verbs, bool)> {
    let mut all = BTreeMap::new();
    for one in enabled(facts) {
        let (verbs, has_end) = all.entry(person(one)).or_insert((Verbs::NONE, false));
        *verbs = verbs.union(one.verbs);
        *has_end |= one.has_end;
    }
    all
}

/// Fails without authentication.
fn check_enabled(facts: &Facts, check: &mut Check) {
    check.refer(Reference::access_rules(facts));
    check.fail_if(
        !facts.access.is_enabled,
        "authentication is disabled, so all callers may do everything",
    );
}

/// A result about everybody who has roles.
fn about_rules(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::access_rules(facts));
    check
}

/// Names the audit records on which a result rests.
fn add_trail(trail: &Trail, check: &mut Check) {
    check.evidence(trail.describe());
    check.refer(Reference::numbered(ReferenceKind::AuditTrail, trail.size));
}

/// C17
pub(super) fn separate_environments(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    let names = |tag| facts.tagged(tag).map(|environment| &environment.name);
    for one in enabled(facts) {
        let first = |tag| names(tag).find(|name| one.changes.contains(*name));
        if let (Some(production), Some(test)) =
            (first(Tag::CardholderData), first(Tag::NonProduction))
        {
            check.fail_about(
                Reference::principal(&one.name),
                format!("{} can change both {production} and {test}", one.name),
            );
        }
    }
    check.evidence(count(enabled(facts).count(), "principal", "principals"));
    check
}

/// C20
pub(super) fn roles_only(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    check.evidence(format!(
        "all permissions of {} come from roles",
        count(enabled(facts).count(), "principal", "principals")
    ));
    if let Some(trail) = &facts.outside.trail {
        let unused = enabled(facts).filter(|one| !trail.activity.contains_key(&one.name));
        let unused: Vec<&str> = unused.map(|one| &*one.name).take(10).collect();
        if !unused.is_empty() {
            check.evidence(format!(
                "no recorded action since {}: {}",
                trail.since,
                unused.join(", ")
            ));
        }
    }
    check
}

/// C21
pub(super) fn grants_by_others(facts: &Facts) -> Check {
    let mut check = Check::new();
    match &facts.outside.trail {
        None => {
            check.need("who has assigned the present roles, because the tenant has no audit trail");
        }
        Some(trail) => {
            for record in &trail.own_grants {
                check.fail_about(
                    Reference::numbered(ReferenceKind::AuditRecord, *record),
                    format!("somebody has changed their own roles (audit record {record})"),
                );
            }
            add_trail(trail, &mut check);
            if trail.first > 0 {
                check.need(format!(
                    "the roles that were assigned before the audit record {}",
                    trail.first
                ));
            }
        }
    }
    check
}

/// C22
pub(super) fn access_review(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    check.evidence(count(enabled(facts).count(), "principal", "principals"));
    check.need("that the owners of all roles have reviewed who has them");
    check
}

/// C23
pub(super) fn machine_review(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    let machines: Vec<_> = enabled(facts).filter(|one| one.kind.is_machine()).collect();
    for machine in &machines {
        check.refer(Reference::principal(&machine.name));
    }
    let machines = machines.len();
    check.evidence(count(machines, "machine account", "machine accounts"));
    if machines > 0 {
        check.need("a risk analysis and a review of the machine accounts");
    }
    check
}

/// C24
pub(super) fn denied_by_default(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    let (denied, tried) = facts.access.denied;
    check.fail_if(
        denied < tried,
        format!("a caller without roles was allowed {} of {tried} permissions", tried - denied),
    );
    check.evidence(format!(
        "a caller without roles was denied {denied} of {tried} permissions by the rules that all interfaces use"
    ));
    check
}

/// C25
pub(super) fn unique_identities(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    check.evidence(count(facts.access.principals.len(), "unique name", "unique names"));
    match &facts.outside.trail {
        None => check.need("that nobody shares credentials, because the tenant has no audit trail"),
        Some(trail) => {
            let shared = trail.activity.iter();
            let shared = shared.filter(|(name, used)| {
                name.starts_with("token:") && used.addresses > ADDRESSES_MAX
            });
            for (name, used) in shared {
                check.fail_about(
                    Reference::principal(name),
                    format!("{name} was used from {} addresses", used.addresses),
                );
            }
            add_trail(trail, &mut check);
        }
    }
    check
}

/// C26
pub(super) fn leavers(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    // Tokens end with their holder, but an issuer may have kept the secret.
    for token in enabled(facts) {
        for issuer in &token.former_issuers {
            check.fail_about(
                Reference::principal(&token.name),
                format!("{} is still valid, and its issuer {issuer} has left", token.name),
            );
        }
    }
    let disabled = facts.access.principals.iter().filter(|one| one.is_disabled).count();
    check.evidence(count(disabled, "disabled or expired account", "disabled or expired accounts"));
    if facts.access.issuers > 0 {
        check.need("that the identity providers have disabled everybody who has left");
    }
    check
}

/// C27
pub(super) fn idle_accounts(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    let Some(trail) = &facts.outside.trail else {
        check.evidence(count(enabled(facts).count(), "principal", "principals"));
        check.need("when accounts were last used, because the tenant has no audit trail");
        return check;
    };
    let is_covered = facts.today.since(trail.since) > IDLE_DAYS;
    // A trail with all of its records has those of the creation of each account.
    let is_new = !is_covered && trail.first == 0;
    let (mut used, mut unknown) = (0, 0);
    for one in enabled(facts).filter(|one| one.kind != PrincipalKind::Group) {
        let days = trail.activity.get(&one.name).map(|seen| facts.today.since(seen.last));
        // Every login with a password is recorded. Other callers may only have read.
        let is_known = one.kind == PrincipalKind::User || facts.access.records_reads;
        match days {
            Some(days) if days <= IDLE_DAYS => used += 1,
            _ if is_new => used += 1,
            _ if is_covered && is_known => check.fail_about(
                Reference::principal(&one.name),
                format!("{} was not used for {IDLE_DAYS} days", one.name),
            ),
            _ => unknown += 1,
        }
    }
    check.evidence(format!(
        "{} used or created since {}",
        count(used, "account", "accounts"),
        trail.since
    ));
    if unknown > 0 {
        let why = if is_covered {
            "reads are not recorded".into()
        } else {
            format!("the examined audit records begin on {}", trail.since)
        };
        let accounts = count(unknown, "account is", "accounts are");
        check.need(format!("that {accounts} in use, because {why}"));
    }
    check
}

/// C29
pub(super) fn passwords(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("access policy"));
    let access = &facts.access;
    let chars = access.password_chars_min;
    check.fail_if(
        chars < PASSWORD_CHARS_MIN,
        format!("a password may have {chars} characters; {PASSWORD_CHARS_MIN} are needed"),
    );
    let is_locked = (1..=LOCK_AFTER_MAX).contains(&access.lock_after)
        && access.lock_seconds >= LOCK_SECONDS_MIN;
    check.fail_if(!is_locked, "users are not locked for 30 minutes after ten failed logins");
    check.evidence(format!(
        "at least {chars} characters; locked after {} for {} minutes; passwords are stored as Argon2id, tokens as hashes",
        count(access.lock_after as usize, "failed login", "failed logins"),
        access.lock_seconds / 60,
    ));
    check
}

/// C30
pub(super) fn second_factor(facts: &Facts) -> Check {
    let mut check = Check::new();
    let Some(trail) = &facts.outside.trail else {
        check.need("how administrators sign in, because the tenant has no audit trail");
        return check;
    };
    for (method, number) in &trail.administration {
        let actions = count(*number as usize, "administrative action", "administrative actions");
        match *method {
            "password" | "token" | "none" => {
                check.fail(format!("{actions} without a second factor ({method})"));
            }
            _ => check
                .need(format!("that the credentials of {actions} need a second factor ({method})")),
        }
    }
    add_trail(trail, &mut check);
    check
}

/// C31
pub(super) fn machine_logins(facts: &Facts) -> Check {
    let mut check = about_rules(facts);
    let users = enabled(facts).filter(|one| one.kind == PrincipalKind::User).count();
    check.evidence(count(users, "user with a password", "users with a password"));
    if users > 0 {
        check.need("that no program uses the password of a user");
    }
    check
}

/// C36
pub(super) fn separate_auditors(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    let auditors: Vec<&Principal> =
        enabled(facts).filter(|one| one.verbs.has(Verb::AuditRead)).collect();
    let persons = by_person(facts);
    for auditor in &auditors {
        check.refer(Reference::principal(&auditor.name));
        let person = person(auditor);
        let is_both =
            persons.get(person).is_some_and(|(verbs, _)| verbs.intersects(ADMINISTRATION));
        check.fail_if(is_both, format!("{person} is administrator and auditor"));
    }
    check.evidence(format!(
        "{}; nobody can change records",
        count(auditors.len(), "auditor", "auditors")
    ));
    check
}

/// C44
pub(super) fn isolated_tenants(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    check.fail_if(!facts.access.isolates_tenants, "a caller of another tenant was not denied");
    check.evidence("a caller of another tenant was denied by the rules that all interfaces use");
    check.need("the last penetration test of the separation of tenants");
    check
}

/// C45
pub(super) fn duties(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    for (person, (verbs, has_end)) in by_person(facts) {
        if let Some(duty) = find_violation(verbs, has_end) {
            check.fail_about(
                Reference::principal(person),
                format!("{person} has conflicting duties: {}", duty.name),
            );
        }
    }
    check.evidence(count(enabled(facts).count(), "principal", "principals"));
    check
}

/// C56
pub(super) fn private_by_default(facts: &Facts) -> Check {
    let mut check = Check::new();
    check_enabled(facts, &mut check);
    let (denied, tried) = facts.access.denied;
    check.fail_if(denied < tried, "a caller without roles can read something");
    check
        .evidence("a new environment can be read only with a role, and secrets only with `reveal`");
    check
}

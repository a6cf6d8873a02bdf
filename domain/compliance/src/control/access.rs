//! Access: roles, machine accounts, passwords, and the separation of duties.

use meridian_access::duties::find_violation;
use meridian_core::verb::Verb;

use super::{answered, count, persons};
use crate::check::Check;
use crate::facts::{
    ADMINISTRATION, AuditedAct, CUSTODY, Facts, Powers, Principal, PrincipalKind, Trail,
};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// After so many days without use, an account must be disabled.
const IDLE_DAYS: u32 = 90;
/// The number of addresses from which one token may be used before it counts as shared.
const ADDRESSES_MAX: usize = 10;
const PASSWORD_CHARS_MIN: u32 = 12;
const LOCK_AFTER_MAX: u32 = 10;
const LOCK_SECONDS_MIN: u64 = 30 * 60;

/// Begins a result that rests on the access rules. These mean nothing without authentication.
pub(super) fn enforced(facts: &Facts) -> Check {
    let mut check = Check::new();
    require_authentication(facts, &mut check);
    check
}

pub(super) fn require_authentication(facts: &Facts, check: &mut Check) {
    check.refer(Reference::access_rules(facts));
    let access = &facts.access;
    check.fail_if(
        !access.is_enabled,
        "authentication is disabled, so all callers may do everything",
    );
    check.fail_if(
        access.is_cluster_open,
        "authentication is disabled in the tenant default, so all callers may manage the cluster and copy its data",
    );
    // For controls about settings, the verdict adds this with the other events of the period.
    if let Some(trail) = facts.outside.trail.as_ref().filter(|_| check.covers_period) {
        fail_if_disabled(trail, check);
    }
}

pub(crate) fn fail_if_disabled(trail: &Trail, check: &mut Check) {
    if let Some(act) = &trail.callers.disabled {
        fail_for(act, "authentication was disabled during the period", check);
    }
}

fn fail_for(AuditedAct { number, at_ms, .. }: &AuditedAct, what: &str, check: &mut Check) {
    check.refer(Reference::numbered(ReferenceKind::AuditRecord, *number));
    check.fail_once(&number.to_string(), *at_ms, format!("{what} (audit record {number})"));
}

/// The same for a claim that also fails if members lend permissions to requests without credentials.
pub(super) fn without_guests(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    for (member, state) in answered(facts, &mut check) {
        check.fail_if(
            state.acts_as_user,
            format!("the member {} gives requests without credentials the permissions of a user or token", member.name),
        );
    }
    check
}

/// Begins a result that rests on the audit records of the period.
fn audited(facts: &Facts) -> (Check, Option<&Trail>) {
    let (mut check, trail) = (Check::over_period(), facts.outside.trail.as_ref());
    require_authentication(facts, &mut check);
    let Some(trail) = trail else {
        check.gap("the tenant has no audit trail");
        return (check, None);
    };
    check.evidence(trail.describe());
    check.refer(Reference::numbered(ReferenceKind::AuditTrail, trail.size));
    if let Some(gap) = trail.gap(facts.period) {
        check.gap(gap);
    }
    (check, Some(trail))
}

/// The user `root` has all duties, and cannot be limited.
fn ask_about_root(facts: &Facts, check: &mut Check) {
    if let Some(root) = facts.access.enabled().find(|one| one.powers.is_root) {
        check.refer(Reference::principal(root.name()));
        check.need_for(
            "root",
            "that the built-in user root is kept for emergencies, and nobody works with it",
        );
    }
}

fn principals(facts: &Facts) -> String {
    count(facts.access.enabled().count(), "principal", "principals")
}

/// C17
pub(super) fn separate_environments(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    persons::check_each(facts, &mut check, |powers| {
        let first = |tag| facts.tagged(tag).find(|one| powers.changes.contains(&one.name));
        let (production, test) = (first(Tag::CardholderData)?, first(Tag::NonProduction)?);
        (!powers.is_root).then(|| format!("can change both {} and {}", production.name, test.name))
    });
    ask_about_root(facts, &mut check);
    ask_about_untagged(facts, &mut check);
    check
}

/// Asks about the environments of which nobody has said whether they are for tests.
pub(super) fn ask_about_untagged(facts: &Facts, check: &mut Check) {
    if facts.tagged(Tag::CardholderData).next().is_none() {
        return;
    }
    let tags = [Tag::CardholderData, Tag::NonProduction];
    for one in
        facts.environments.iter().filter(|one| !tags.iter().any(|tag| one.tags.contains_key(tag)))
    {
        let name = &one.name;
        check.need_for(
            name,
            format!("that {name} is not for tests; otherwise give it the tag pci:non-prod"),
        );
    }
}

/// C20
pub(super) fn roles_only(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    check.by_design("permissions can only be given through roles");
    check
}

/// C21
pub(super) fn grants_by_others(facts: &Facts) -> Check {
    let (mut check, trail) = audited(facts);
    let record = |number| Reference::numbered(ReferenceKind::AuditRecord, number);
    for act in trail.iter().flat_map(|trail| &trail.callers.own_grants) {
        fail_for(act, "somebody has changed their own roles", &mut check);
    }
    if let Some(number) = trail.and_then(|trail| trail.callers.anonymous_grant) {
        check.refer(record(number));
        let need = format!(
            "who has set up accounts without authentication, until the audit record {number}"
        );
        check.need_for(&number.to_string(), need);
    }
    for (issuer, own, all) in persons::with_issued_tokens(facts, &persons::by_person(facts)) {
        if (all.verbs, &all.changes) != (own.verbs, &own.changes) {
            check.refer(Reference::principal(issuer));
            let need = format!(
                "that {issuer} does not use the tokens issued to others, which have more permissions"
            );
            check.need_for(issuer, need);
        }
    }
    check
}

/// C22
pub(super) fn access_review(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::access_rules(facts));
    check.evidence(principals(facts));
    check.need("that the owners of all roles have reviewed who has them");
    check
}

/// C23
pub(super) fn machine_review(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::access_rules(facts));
    let kinds = [PrincipalKind::Token, PrincipalKind::Certificate];
    let machines: Vec<_> = facts.access.enabled().filter(|one| kinds.contains(&one.kind)).collect();
    for machine in &machines {
        check.refer(Reference::principal(machine.name()));
    }
    check.evidence(count(machines.len(), "token or certificate", "tokens and certificates"));
    check.need(
        "a risk analysis and a review of all accounts that programs use, also users and JWTs",
    );
    check
}

/// C24
pub(super) fn denied_by_default(facts: &Facts) -> Check {
    let mut check = without_guests(facts);
    check.by_design("all interfaces deny what no role allows");
    check
}

/// C25
pub(super) fn unique_identities(facts: &Facts) -> Check {
    let mut check = without_guests(facts);
    let activity = facts.outside.trail.iter().flat_map(|trail| &trail.callers.activity);
    for (name, used) in activity.filter(|(name, _)| name.starts_with("token:")) {
        if used.addresses > ADDRESSES_MAX {
            let text = format!("{name} was used from {} addresses", used.addresses);
            check.fail_about(Reference::principal(name), text);
        }
    }
    check.evidence(principals(facts));
    check.need("that nobody shares a password, token or certificate");
    check
}

/// C26
pub(super) fn leavers(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    // Tokens end with their holder, but an issuer may have kept the secret.
    for token in facts.access.enabled() {
        for issuer in &token.former_issuers {
            let text = format!("{} is still valid, and its issuer {issuer} has left", token.name());
            check.fail_about(Reference::principal(token.name()), text);
        }
    }
    let disabled = || facts.access.principals.iter().filter(|one| one.is_disabled);
    let users = disabled().filter(|one| one.kind != PrincipalKind::Token).map(Principal::name);
    let holders = facts.access.enabled().map(|one| &*one.actor.person);
    for (user, holder) in persons::namesakes(users, holders) {
        let text = format!("{user} is disabled, and a token of {holder} is still valid");
        check.fail_about(Reference::principal(user), text);
    }
    check.evidence(count(
        disabled().count(),
        "disabled or expired account",
        "disabled or expired accounts",
    ));
    check.need("that the accounts, certificates and tokens of everybody who has left were removed");
    check
}

/// C27
pub(super) fn idle_accounts(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    let Some(trail) = &facts.outside.trail else {
        check.gap("the tenant has no audit trail");
        return check;
    };
    let (mut used, mut unknown) = (0, 0);
    // Tokens end by themselves within this time, and `root` cannot be disabled.
    let is_account = |kind| !matches!(kind, PrincipalKind::Group | PrincipalKind::Token);
    for one in facts.access.enabled().filter(|one| is_account(one.kind) && !one.powers.is_root) {
        let name = one.name();
        match trail.callers.activity.get(name).map(|seen| facts.today.since(seen.last)) {
            Some(days) if days <= IDLE_DAYS => used += 1,
            _ if facts.today.since(trail.since) <= IDLE_DAYS => unknown += 1,
            // Every login with a password is recorded. Other callers may only have read.
            _ if one.kind == PrincipalKind::User => {
                check.fail_about(
                    Reference::principal(name),
                    format!("{name} was not used for {IDLE_DAYS} days"),
                );
            }
            _ => check.need_for(
                name,
                format!(
                    "that {name} is in use, although nothing was recorded for {IDLE_DAYS} days"
                ),
            ),
        }
    }
    check.evidence(format!(
        "{} used or created within {IDLE_DAYS} days",
        count(used, "account", "accounts")
    ));
    if unknown > 0 {
        let accounts = count(unknown, "account", "accounts");
        check.gap(format!(
            "the examined audit records begin on {}, and do not show {accounts}",
            trail.since
        ));
    }
    if facts.access.enabled().any(|one| one.kind == PrincipalKind::Group) {
        check.need("that the identity providers disable idle members of groups");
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
        format!(
            "a password may have {}; {PASSWORD_CHARS_MIN} are needed",
            count(chars as usize, "character", "characters")
        ),
    );
    let is_locked = (1..=LOCK_AFTER_MAX).contains(&access.lock_after)
        && access.lock_seconds >= LOCK_SECONDS_MIN;
    check.fail_if(!is_locked, "users are not locked for 30 minutes after ten failed logins");
    let members = answered(facts, &mut check);
    let is_production = members.iter().all(|(_, state)| state.is_production);
    // A hash does not show the length, but the trail shows which policy applied when it was stored.
    for user in access.enabled().filter(|one| one.kind == PrincipalKind::User) {
        let name = user.name();
        let demanded =
            facts.outside.trail.as_ref().and_then(|trail| trail.callers.passwords.get(name));
        if !demanded
            .is_some_and(|chars| chars.map_or(is_production, |chars| chars >= PASSWORD_CHARS_MIN))
        {
            check.refer(Reference::principal(name));
            let need = format!(
                "that the password of {name} is long enough, or set a new one: shorter ones may have been accepted then"
            );
            check.need_for(name, need);
        }
    }
    check.evidence(format!(
        "new passwords need {chars} characters; each member locks a user for one address after {} for {} minutes",
        count(access.lock_after as usize, "failed login", "failed logins"),
        access.lock_seconds / 60,
    ));
    check
}

/// C30
pub(super) fn second_factor(facts: &Facts) -> Check {
    let (mut check, trail) = audited(facts);
    for (method, number) in trail.iter().flat_map(|trail| &trail.callers.administration) {
        let actions = count(*number as usize, "administrative action", "administrative actions");
        check.fail_if(
            matches!(*method, "password" | "token" | "none"),
            format!("{actions} without a second factor ({method})"),
        );
    }
    let is_administrator = |powers: &Powers| powers.verbs.intersects(ADMINISTRATION.union(CUSTODY));
    for one in
        facts.access.enabled().filter(|one| is_administrator(&one.powers) && !one.powers.is_root)
    {
        let has_password = one.kind == PrincipalKind::User && facts.access.accepts_passwords;
        if has_password || one.kind == PrincipalKind::Token {
            let text = format!("{} can administer with only a password or token", one.name());
            check.fail_about(Reference::principal(one.name()), text);
        }
    }
    ask_about_root(facts, &mut check);
    check.need(
        "that the identity providers and certificates of administrators need a second factor",
    );
    check
}

/// C31
pub(super) fn machine_logins(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    let users = facts.access.enabled().filter(|one| one.kind == PrincipalKind::User).count();
    check.evidence(count(users, "user with a password", "users with a password"));
    check.need("that no program uses the password or the sign-in of a person");
    check
}

/// C36
pub(super) fn separate_auditors(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    let auditors = facts.access.people(|powers| powers.verbs.has(Verb::AuditRead));
    for auditor in &auditors {
        check.refer(Reference::principal(auditor));
    }
    persons::check_each(facts, &mut check, |Powers { verbs, .. }| {
        let is_both = verbs.has(Verb::AuditRead) && verbs.intersects(ADMINISTRATION);
        is_both.then(|| "is administrator and auditor".into())
    });
    check
}

/// C44
pub(super) fn isolated_tenants(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    check.evidence("a credential is valid in only one tenant");
    check.need("the last penetration test of the separation of tenants");
    check
}

/// C45
pub(super) fn duties(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    persons::check_each(facts, &mut check, |powers| {
        let lasting = || find_violation(powers.lasting, powers.is_root);
        if let Some(duty) = find_violation(powers.verbs, true).or_else(lasting) {
            return Some(format!("has conflicting duties: {}", duty.name));
        }
        // The access rules allow this, because it is no conflict in other environments.
        let mut changed =
            facts.tagged(Tag::FinancialReporting).filter(|one| powers.changes.contains(&one.name));
        let verb = [Verb::AuthWrite, Verb::PolicyWrite, Verb::AuditRead]
            .into_iter()
            .find(|verb| powers.verbs.has(*verb) && !powers.is_root)?;
        Some(format!(
            "has conflicting duties: changing {}, and {}",
            changed.next()?.name,
            verb.name()
        ))
    });
    ask_about_root(facts, &mut check);
    check
}

/// C56
pub(super) fn private_by_default(facts: &Facts) -> Check {
    let mut check = without_guests(facts);
    check.by_design(
        "a new environment can be read only with a role, and secrets only with `reveal`",
    );
    check
}

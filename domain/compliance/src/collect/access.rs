//! Access rules: who has which permissions, compiled as for a request.

use std::collections::BTreeSet;

use meridian_access::compile::{CompiledRights, compile, compile_assignments};
use meridian_access::decide;
use meridian_access::document::{self, Location};
use meridian_access::grant::AccessContext;
use meridian_access::identity::{Binding, Identity, IdentityKind, Subject};
use meridian_access::person;
use meridian_access::policy::ReadAuditLevel;
use meridian_access::role::Assignment;
use meridian_access::token::Token;
use meridian_access::user::User;
use meridian_core::caller::AuthMethod;
use meridian_core::hex::hex;
use meridian_core::key::{KeyRange, Space};
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Target};
use meridian_core::verb::{Verb, Verbs};
use meridian_core::view::View;
use sha2::{Digest as _, Sha256};

use crate::day::{DAY_MS, Day};
use crate::facts::{Access, Facts, Principal, PrincipalKind};

/// The number of sets of roles whose permissions are remembered.
const REMEMBERED_MAX: usize = 256;
/// The number of characters of a fingerprint.
const FINGERPRINT_CHARS: usize = 16;

/// Where a verb can be allowed.
fn targets() -> [Target; 4] {
    [
        Target::Tenant,
        Target::Cluster,
        Target::AnyKey { space: Space::RAW },
        Target::AnyKey { space: Space::CONFIG },
    ]
}

fn is_allowed(rights: &CompiledRights, verb: Verb, target: Target) -> bool {
    decide::is_allowed(rights, &[Requirement::new(verb, target)])
}

pub(super) fn rules(view: &dyn View, facts: &Facts, today: Day) -> Result<Access, Rejection> {
    let policy = document::policy(view)?;
    let now_ms = Some(today.start_ms() + DAY_MS - 1);
    let at = AccessContext { now_ms, source: None };
    let nobody = identity(view.tenant().id, &Subject::Certificate("nobody".into()));
    let rights = compile_assignments(view, &nobody, &[], &at);
    let (mut denied, mut tried) = (0, 0);
    for verb in Verb::ALL {
        for target in targets() {
            tried += 1;
            // A policy can deny all callers with a certificate.
            denied +=
                usize::from(!rights.as_ref().is_ok_and(|rights| is_allowed(rights, *verb, target)));
        }
    }
    let other =
        identity(TenantId(view.tenant().id.0.wrapping_add(1)), &Subject::User("root".into()));
    let mut search = Search { view, at, facts, remembered: vec![], found: vec![] };
    search.all(today)?;
    Ok(Access {
        is_enabled: document::auth_state(view)?.enabled,
        password_chars_min: policy.password_chars_min,
        lock_after: policy.lock_after,
        lock_seconds: policy.lock_seconds,
        principals: search.found,
        records_reads: policy.audited.iter().any(|rule| rule.detail > ReadAuditLevel::Off),
        issuers: document::trust(view)?.issuers.len(),
        regions: policy.regions,
        denied: (denied, tried),
        isolates_tenants: compile(view, &other, &at).is_err(),
        fingerprint: fingerprint(view)?,
    })
}

fn identity(tenant: TenantId, subject: &Subject) -> Identity {
    let (kind, auth_method) = match subject {
        Subject::User(_) => (IdentityKind::User, AuthMethod::Password),
        Subject::Certificate(_) => (IdentityKind::Certificate, AuthMethod::Certificate),
        Subject::Jwt(_) | Subject::Group(_) => (IdentityKind::Jwt, AuthMethod::Jwt),
        Subject::Token(_) => (IdentityKind::Token, AuthMethod::Token),
    };
    Identity {
        tenant,
        kind,
        name: subject.name().into(),
        auth_method,
        groups: vec![],
        display_name: "".into(),
    }
}

/// Identifies roles, the policy, trusted issuers and protections. Users change daily and do not count.
fn fingerprint(view: &dyn View) -> Result<Box<str>, Rejection> {
    let mut hash = Sha256::new();
    let prefixes: [(Space, &'static [u8]); 4] = [
        (Space::ACCESS, b"role/"),
        (Space::ACCESS, b"policy"),
        (Space::ACCESS, b"trust"),
        (Space::COMPLIANCE, b"p"),
    ];
    for (space, prefix) in prefixes {
        for row in space.rows(view, KeyRange::prefix(prefix.into()))? {
            for part in [&row.key, &row.value] {
                hash.update((part.len() as u64).to_be_bytes());
                hash.update(part);
            }
        }
    }
    let mut text = hex(hash.finalize());
    text.truncate(FINGERPRINT_CHARS);
    Ok(text.into())
}

type Held = (Verbs, BTreeSet<Box<str>>);

struct Search<'a> {
    view: &'a dyn View,
    at: AccessContext,
    facts: &'a Facts,
    /// Most principals share a few sets of roles.
    remembered: Vec<(AuthMethod, Vec<Assignment>, Held)>,
    found: Vec<Principal>,
}

impl Search<'_> {
    fn all(&mut self, today: Day) -> Result<(), Rejection> {
        let view = self.view;
        document::each(view, Location::users(), |_, user: User| {
            let kind = match user.password {
                Some(_) => PrincipalKind::User,
                None => PrincipalKind::PasswordlessUser,
            };
            let disabled = user.disabled;
            let found = self.principal(&Subject::User(user.name), kind, user.roles, disabled)?;
            self.found.push(found);
            Ok(())
        })?;
        document::each(view, Location::bindings(), |key, binding: Binding| {
            let subject = Location::subject(key).ok_or(Rejection::AccessUnreadable)?;
            let kind = match &subject {
                Subject::Certificate(_) => PrincipalKind::Certificate,
                Subject::Group(_) => PrincipalKind::Group,
                _ => PrincipalKind::Jwt,
            };
            let found = self.principal(&subject, kind, binding.roles, false)?;
            self.found.push(found);
            Ok(())
        })?;
        document::each(view, Location::tokens(), |_, token: Token| {
            let has_ended = !token.is_alive(today.start_ms())
                || person::lapse_of_holder(view, &token)?.is_some();
            let (behind, since) =
                (person::of_token(view, &token)?, person::issued_before(view, &token)?);
            let mut former_issuers = vec![];
            for issuer in behind.issuers {
                former_issuers.extend(person::lapse(view, &issuer, since)?.map(|_| issuer));
            }
            let found = self.principal(
                &Subject::Token(token.id),
                PrincipalKind::Token,
                token.roles,
                has_ended,
            )?;
            let (holder, person) = (token.holder, Some(behind.person));
            self.found.push(Principal { holder, person, former_issuers, ..found });
            Ok(())
        })
    }

    fn principal(
        &mut self,
        subject: &Subject,
        kind: PrincipalKind,
        roles: Vec<Assignment>,
        is_disabled: bool,
    ) -> Result<Principal, Rejection> {
        let has_end = !roles.is_empty() && roles.iter().all(|role| role.window.not_after_ms > 0);
        let (verbs, changes) = self.held(subject, roles)?;
        let name = subject.to_string().into();
        Ok(Principal { name, kind, verbs, has_end, is_disabled, changes, ..Principal::default() })
    }

    /// What a principal may do somewhere, and which tagged environments it may change.
    fn held(&mut self, subject: &Subject, roles: Vec<Assignment>) -> Result<Held, Rejection> {
        let identity = identity(self.view.tenant().id, subject);
        let method = identity.auth_method;
        let mut remembered = self.remembered.iter();
        if let Some((.., held)) = remembered.find(|(by, same, _)| *by == method && *same == roles) {
            return Ok(held.clone());
        }
        let held = match compile_assignments(self.view, &identity, &roles, &self.at) {
            Ok(rights) => {
                let is_held =
                    |verb: &&Verb| targets().into_iter().any(|on| is_allowed(&rights, **verb, on));
                let verbs: Vec<Verb> = Verb::ALL.iter().filter(is_held).copied().collect();
                let tagged = self.facts.environments.iter().filter(|one| !one.tags.is_empty());
                let changes = tagged.filter(|one| can_change(&rights, &one.name));
                (Verbs::of(&verbs), changes.map(|one| one.name.clone()).collect())
            }
            // All of its requests are rejected.
            Err(Rejection::PermissionDenied | Rejection::AccessTooLarge { .. }) => Held::default(),
            Err(error) => return Err(error),
        };
        if self.remembered.len() < REMEMBERED_MAX {
            self.remembered.push((method, roles, held.clone()));
        }
        Ok(held)
    }
}

/// Whether a caller may write something in an environment.
fn can_change(rights: &CompiledRights, environment: &str) -> bool {
    let range = KeyRange::prefix(format!("environment/{environment}/").into());
    let whole = Target::Keys { space: Space::CONFIG, range: range.clone() };
    if is_allowed(rights, Verb::Write, whole) {
        return true;
    }
    let table = rights.table(Verb::Write);
    let spans = table.and_then(|table| table.allow.spans(Space::CONFIG));
    spans.and_then(|spans| spans.first_overlap(&range)).is_some_and(|key| {
        let key = KeyRange::single(key);
        is_allowed(rights, Verb::Write, Target::Keys { space: Space::CONFIG, range: key })
    })
}

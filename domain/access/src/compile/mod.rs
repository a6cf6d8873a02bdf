//! Compiles the grants of one caller into searchable intervals.
//!
//! ```text
//!   subjects -> assignments -> roles (inherited ones too) -> grants that apply now
//!        intervals of each grant, limited to the scope of the role's assignment
//!   per verb and space:    pieces   |--g1--|--g2--|   |-g7-|      disjoint, each with its grant
//!                          spans    |-------------|   |----|      adjacent pieces joined
//! ```
//!
//! Verbs with the same set of grants share one table. The result depends on the rules revision, the identity and the
//! circumstances of the request. The receiving member caches it under these until [`CompiledRights::valid_until_ms`].

mod ceiling;
mod interval_set;
mod key_names;
mod pattern;
mod prefix_index;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::actor::Actor;
use meridian_core::key::Space;
use meridian_core::limits;
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::verb::{Verb, Verbs};
use meridian_core::view::View;

use crate::environments::{Families, Inherited};
use crate::grant::{AccessContext, AuthMethod, Conditions, Effect, Grant, Window};
use crate::identity::{Identity, IdentityKind, Subject, omitting_issuer};
use crate::people::Person;
use crate::role::{Assignment, Role};
use crate::scope::{CLUSTER_WIDE, Interval, Region, Scope};
use crate::token::Token;
use crate::{acceptance, builtin, document, inheritance, person};

pub use interval_set::{IntervalSet, RegionIndex};
pub use pattern::Pattern;

/// Identifies a grant in messages to operators: `role#number`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GrantId {
    /// The role that contains the grant.
    pub role: Arc<str>,
    /// The number of the grant within the role.
    pub number: u32,
}

impl std::fmt::Display for GrantId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{}", self.role, self.number)
    }
}

/// The allow and deny grants of one verb.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    pub allow: RegionIndex,
    pub deny: RegionIndex,
    /// Patterns that allow further keys; at most [`limits::GLOBS_PER_SUBJECT_MAX`].
    pub globs: Box<[Glob]>,
}

/// A pattern that allows the matching keys of an interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Glob {
    pub space: Space,
    /// The interval of possible matches, limited to the scope of the role's assignment.
    pub interval: Interval,
    pub pattern: Pattern,
    /// The index of the grant in the compilation.
    pub grant: u32,
}

impl Table {
    /// Returns the grant whose glob allows a key. Deny grants must be checked separately.
    pub fn glob_at(&self, space: Space, key: &[u8]) -> Option<u32> {
        let fits = |glob: &&Glob| {
            glob.space == space && glob.interval.contains(key) && glob.pattern.matches(key)
        };
        self.globs.iter().find(fits).map(|glob| glob.grant)
    }

    /// Returns the grant whose glob allows all keys of an interval. Deny grants must be checked separately.
    pub fn glob_over(&self, space: Space, keys: &Interval) -> Option<u32> {
        let fits = |glob: &&Glob| {
            glob.space == space
                && glob.pattern.covers(keys)
                && glob.interval.intersect(keys).as_ref() == Some(keys)
        };
        self.globs.iter().find(fits).map(|glob| glob.grant)
    }
}

/// The compiled permissions of one caller. Fast to search, shared between requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompiledRights {
    tenant: TenantId,
    rules_revision: u64,
    person: Actor,
    grants: Box<[GrantId]>,
    tables: Box<[Table]>,
    /// Maps the number of a verb to the index of its table plus one; zero: no grant.
    by_verb: [u8; 64],
    /// The roles that are assigned without a limit on scope.
    roles: Box<[Box<str>]>,
    until_ms: Option<u64>,
    by_source: bool,
}

impl CompiledRights {
    /// The tenant whose rules were compiled.
    pub fn tenant(&self) -> TenantId {
        self.tenant
    }

    /// The rules revision at which they were compiled.
    pub fn rules_revision(&self) -> u64 {
        self.rules_revision
    }

    /// The credential of the caller, such as `user:ann` or `token:ID`.
    pub fn actor(&self) -> &str {
        &self.person.credential
    }

    /// The people behind the credential.
    pub fn person(&self) -> &Actor {
        &self.person
    }

    /// The time from which they must be compiled again, in milliseconds since 1970-01-01T00:00:00Z; `None`: no time
    /// limit.
    pub fn valid_until_ms(&self) -> Option<u64> {
        self.until_ms
    }

    /// Whether they are valid only for the client address for which they were compiled.
    pub fn depends_on_address(&self) -> bool {
        self.by_source
    }

    /// The table of a verb; `None` if no grant contains the verb.
    pub fn table(&self, verb: Verb) -> Option<&Table> {
        let index = self.by_verb.get(verb as usize)?.checked_sub(1)?;
        self.tables.get(usize::from(index))
    }

    /// Whether the caller has all permissions of a role: it is assigned directly, without a limit on scope, and the
    /// assignment is valid now.
    pub fn has_role(&self, name: &str) -> bool {
        self.roles.iter().any(|role| **role == *name)
    }

    /// The number of compiled grants.
    pub fn grants_count(&self) -> usize {
        self.grants.len()
    }

    /// Returns a grant by its index in this compilation.
    pub fn grant(&self, index: u32) -> Option<&GrantId> {
        self.grants.get(index as usize)
    }
}

/// A region of a grant, before it is added to a table.
#[derive(Clone)]
struct GrantRegion {
    verbs: Verbs,
    effect: Effect,
    region: Region,
    /// The pattern that keys of the region must match; only for allow grants.
    pattern: Option<Pattern>,
    grant: u32,
}

/// Compiles the permissions of an identity under the rules of a view.
///
/// A certificate whose name has no rules has no permissions.
///
/// Returns [`Rejection::InvalidToken`] if the user, the token or its holder no longer exists, is disabled or has expired, and
/// [`Rejection::PermissionDenied`] if the identity belongs to another tenant or the policy does not accept its
/// authentication method or network.
pub fn compile(
    view: &dyn View,
    identity: &Identity,
    at: &AccessContext,
) -> Result<CompiledRights, Rejection> {
    let mut work = Compiler::new(view, identity, at)?;
    acceptance::check_identity(view, identity)?;
    if identity.kind == IdentityKind::BreakGlass {
        work.add_role(&builtin::break_glass(), &Assignment::default())?;
    }
    for subject in identity.subjects() {
        work.add_subject(&subject)?;
    }
    let actor = person::resolve(view, identity)?;
    if Person::behind(view, &actor)?.is_disabled() {
        return Err(Rejection::InvalidToken);
    }
    Ok(work.finish(actor))
}

/// Compiles the permissions that an identity would have with these assignments and no others. Returns
/// [`Rejection::PermissionDenied`] as [`compile`] does.
pub fn compile_assignments(
    view: &dyn View,
    identity: &Identity,
    assignments: &[Assignment],
    at: &AccessContext,
) -> Result<CompiledRights, Rejection> {
    let mut work = Compiler::new(view, identity, at)?;
    for assignment in assignments {
        work.add_assignment(assignment)?;
    }
    Ok(work.finish(Actor::of(&identity.actor())))
}

/// Compiles what these assignments can allow at any time from `from_ms` on, from any address and with any kind of credential: an upper
/// bound for reviews, and never the permissions of a request. Only deny grants without conditions count, and the policy does not.
pub fn compile_possible(
    view: &dyn View,
    identity: &Identity,
    assignments: &[Assignment],
    from_ms: u64,
) -> Result<CompiledRights, Rejection> {
    compile_assuming(view, identity, assignments, from_ms, None)
}

/// As [`compile_possible`]. With `assumed`, a grant applies only if its conditions follow from these.
pub fn compile_assuming(
    view: &dyn View,
    identity: &Identity,
    assignments: &[Assignment],
    from_ms: u64,
    assumed: Option<&Conditions>,
) -> Result<CompiledRights, Rejection> {
    let at = AccessContext::default();
    let mut work = Compiler {
        possible_from_ms: Some(from_ms),
        assumed,
        ..Compiler::unchecked(view, identity, &at)
    };
    for assignment in assignments {
        work.add_assignment(assignment)?;
    }
    Ok(work.finish(Actor::of(&identity.actor())))
}

/// The conditions of the grants of these assignments that can hold from `from_ms` on.
pub fn conditions_of(
    view: &dyn View,
    assignments: &[Assignment],
    from_ms: u64,
) -> Result<Vec<Conditions>, Rejection> {
    let (identity, at) = (Identity::user(view.tenant().id, ""), AccessContext::default());
    let mut work =
        Compiler { possible_from_ms: Some(from_ms), ..Compiler::unchecked(view, &identity, &at) };

    let mut found = vec![];
    for assignment in assignments {
        let grants = work.roles_of(assignment)?.into_iter().flat_map(|role| role.grants);
        let all = grants.map(|grant| grant.conditions);
        found.extend(all.filter(|it| *it != Conditions::default() && work.is_open(it.window)));
    }
    found.dedup();
    Ok(found)
}

/// Where a stored token can have which verbs from `from_ms` on, within the permissions of its issuer. Denials are left out.
pub(crate) fn allowed_regions(
    view: &dyn View,
    token: &Token,
    from_ms: u64,
) -> Result<Vec<(Verbs, Region)>, Rejection> {
    let (identity, at) = (Identity::user(view.tenant().id, ""), AccessContext::default());
    let mut work =
        Compiler { possible_from_ms: Some(from_ms), ..Compiler::unchecked(view, &identity, &at) };
    work.add_token(token, 0)?;
    work.raws.retain(|raw| raw.effect == Effect::Allow && !raw.verbs.is_empty());
    Ok(work.raws.into_iter().map(|raw| (raw.verbs, raw.region)).collect())
}

struct Compiler<'a> {
    view: &'a dyn View,
    identity: &'a Identity,
    at: &'a AccessContext,
    roles: BTreeMap<Box<str>, Option<Role>>,
    /// The roles that are assigned without a limit on scope.
    assigned: Vec<Box<str>>,
    /// The names of roles, shared by the ids of their grants.
    names: BTreeMap<Box<str>, Arc<str>>,
    grants: Vec<GrantId>,
    raws: Vec<GrantRegion>,
    /// The number of globs in `raws`.
    globs: usize,
    /// Read for the first grant on a part of the configuration.
    families: Option<Families>,
    until_ms: Option<u64>,
    by_source: bool,
    /// Only for [`compile_possible`].
    possible_from_ms: Option<u64>,
    /// Only for [`compile_assuming`].
    assumed: Option<&'a Conditions>,
}

impl<'a> Compiler<'a> {
    /// Begins a compilation, if the tenant and its policy accept the identity.
    fn new(
        view: &'a dyn View,
        identity: &'a Identity,
        at: &'a AccessContext,
    ) -> Result<Self, Rejection> {
        if identity.tenant != view.tenant().id {
            return Err(Rejection::PermissionDenied);
        }
        let mut work = Self::unchecked(view, identity, at);
        work.check_policy()?;
        Ok(work)
    }

    fn unchecked(view: &'a dyn View, identity: &'a Identity, at: &'a AccessContext) -> Self {
        Self {
            view,
            identity,
            at,
            roles: BTreeMap::new(),
            assigned: vec![],
            names: BTreeMap::new(),
            grants: vec![],
            raws: vec![],
            globs: 0,
            families: None,
            until_ms: None,
            by_source: false,
            possible_from_ms: None,
            assumed: None,
        }
    }

    fn is_open(&self, window: Window) -> bool {
        match self.possible_from_ms {
            None => window.contains(self.at.now_ms) == Some(true),
            Some(from_ms) => window.not_after_ms == 0 || window.not_after_ms > from_ms,
        }
    }

    fn applies(&self, grant: &Grant, assignment: &Assignment) -> bool {
        let holds = || grant.conditions.follow_from(self.assumed.unwrap_or(&Conditions::default()));
        match (self.possible_from_ms, grant.effect) {
            (None, _) => grant.applies(self.identity.auth_method, self.at),
            (Some(_), Effect::Allow) => {
                self.is_open(grant.conditions.window) && (self.assumed.is_none() || holds())
            }
            (Some(_), Effect::Deny) => holds() && assignment.window.is_always(),
        }
    }

    fn check_policy(&mut self) -> Result<(), Rejection> {
        let policy = document::policy(self.view)?;
        // Break-glass is for the case that no other login works.
        if self.identity.kind == IdentityKind::BreakGlass {
            return Ok(());
        }
        let network_accepted = if policy.networks.is_empty() {
            true
        } else {
            self.by_source = true;
            self.at.source.is_some_and(|source| {
                policy.networks.iter().any(|network| network.contains(source))
            })
        };
        if network_accepted && policy.proofs.accepts(self.identity.auth_method) {
            Ok(())
        } else {
            Err(Rejection::PermissionDenied)
        }
    }

    /// Adds the roles of one of the caller's subjects, if it may act.
    fn add_subject(&mut self, subject: &Subject) -> Result<(), Rejection> {
        let assignments = match subject {
            Subject::User(name) => {
                match document::user(self.view, name)? {
                    Some(user) if !user.disabled => user.roles,
                    // As in etcd, a certificate proves its name also if there is no such user.
                    None if self.identity.auth_method == AuthMethod::Certificate => vec![],
                    _ => return Err(Rejection::InvalidToken),
                }
            }
            Subject::Token(id) => {
                let token = document::token(self.view, id)?.ok_or(Rejection::InvalidToken)?;
                let network_accepted = if token.networks.is_empty() {
                    true
                } else {
                    self.by_source = true;
                    let holds = |source| token.networks.iter().any(|n| n.contains(source));
                    self.at.source.is_some_and(holds)
                };
                let alive = self.at.now_ms.is_some_and(|now| token.is_alive(now));
                if !network_accepted
                    || !alive
                    || person::lapse_of_holder(self.view, &token)?.is_some()
                {
                    return Err(Rejection::InvalidToken);
                }
                if token.public.is_none() {
                    self.limit_validity(token.expires_ms);
                }
                return self.add_token(&token, 0);
            }
            Subject::Certificate(_) | Subject::Jwt(_) | Subject::Group(_) => {
                return self.add_assigned(subject);
            }
        };
        assignments.iter().try_for_each(|assignment| self.add_assignment(assignment))
    }

    /// Adds the roles that are assigned to a subject.
    fn add_assigned(&mut self, subject: &Subject) -> Result<(), Rejection> {
        if let Subject::Group(group) = subject
            && let Some(issuer) = omitting_issuer(group)
        {
            return self.add_denials_of_groups(issuer);
        }
        let assignments = document::assignments(self.view, subject)?;
        assignments.iter().try_for_each(|assignment| self.add_assignment(assignment))
    }

    /// Adds the deny grants of all groups of an issuer, for a caller who may be in any of them.
    fn add_denials_of_groups(&mut self, issuer: &str) -> Result<(), Rejection> {
        for group in document::groups_of_issuer(self.view, issuer)? {
            for assignment in document::assignments(self.view, &group)? {
                for mut role in self.roles_of(&assignment)? {
                    role.grants.retain(|grant| grant.effect == Effect::Deny);
                    self.add_role(&role, &assignment)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the roles of a token, within the present permissions of its issuer. `depth` counts the tokens that it has issued.
    fn add_token(&mut self, token: &Token, depth: usize) -> Result<(), Rejection> {
        let first = self.raws.len();
        token.roles.iter().try_for_each(|assignment| self.add_assignment(assignment))?;
        let Some(limit) = token.limit() else {
            return Ok(());
        };
        let own = self.raws.split_off(first);
        let assigned = std::mem::take(&mut self.assigned);
        if own.iter().any(|raw| raw.verbs.intersects(limit.verbs())) {
            let since = person::issued_before(self.view, token)?;
            // The groups of an issuer count only as long as the issuer does.
            let mut has_left = false;
            for subject in &limit.subjects {
                has_left |= person::lapse(self.view, &subject.to_string(), since)?.is_some();
            }
            if !has_left {
                limit.subjects.iter().try_for_each(|subject| self.add_issuer(subject, depth))?;
            }
        }
        let mut of_issuer = self.raws.split_off(first);
        key_names::add(&mut of_issuer);
        self.raws.extend(ceiling::limit(own, &of_issuer, limit.verbs())?);
        self.assigned = if limit.is_unconfirmed { vec![] } else { assigned };
        Ok(())
    }

    /// Adds the roles of the issuer of a token. A token that has issued another one may have expired, but not be revoked.
    fn add_issuer(&mut self, subject: &Subject, depth: usize) -> Result<(), Rejection> {
        let Subject::Token(id) = subject else {
            return self.add_assigned(subject);
        };
        match document::token(self.view, id)? {
            Some(token)
                if depth < limits::TOKEN_ISSUERS_MAX
                    && person::lapse_of_holder(self.view, &token)?.is_none() =>
            {
                self.add_token(&token, depth + 1)
            }
            _ => Ok(()),
        }
    }

    fn limit_validity(&mut self, moment_ms: u64) {
        self.until_ms = Some(self.until_ms.map_or(moment_ms, |until| until.min(moment_ms)));
    }

    fn track_window(&mut self, window: Window) {
        if let Some(change) = self.at.now_ms.and_then(|now| window.next_change(now)) {
            self.limit_validity(change);
        }
    }

    fn add_assignment(&mut self, assignment: &Assignment) -> Result<(), Rejection> {
        if assignment.scope == Scope::Tenant && self.is_open(assignment.window) {
            self.assigned.push(assignment.role.clone());
        }
        for role in self.roles_of(assignment)? {
            self.add_role(&role, assignment)?;
        }
        Ok(())
    }

    /// The role of an assignment and those that it inherits; none outside the time of the assignment.
    fn roles_of(&mut self, assignment: &Assignment) -> Result<Vec<Role>, Rejection> {
        self.track_window(assignment.window);
        if !self.is_open(assignment.window) {
            return Ok(vec![]);
        }
        let view = self.view;
        let roles = &mut self.roles;
        inheritance::with_inherited_roles([assignment.role.clone()], |name| {
            if let Some(role) = roles.get(name) {
                return Ok(role.clone());
            }
            let role = document::role(view, name)?;
            roles.insert(name.into(), role.clone());
            Ok(role)
        })
    }

    /// Adds the grants of a role that apply now, limited to the scope of the assignment.
    fn add_role(&mut self, role: &Role, assignment: &Assignment) -> Result<(), Rejection> {
        let scope_regions = builtin::assigned_regions(assignment);
        for grant in &role.grants {
            self.track_window(grant.conditions.window);
            self.by_source |= !grant.conditions.networks.is_empty();
            if !self.applies(grant, assignment) {
                continue;
            }
            if self.raws.len() >= limits::GRANTS_PER_SUBJECT_MAX {
                return Err(Rejection::AccessTooLarge {
                    what: "grants of one caller",
                    limit: limits::GRANTS_PER_SUBJECT_MAX,
                });
            }
            if self.globs > limits::GLOBS_PER_SUBJECT_MAX {
                return Err(Rejection::AccessTooLarge {
                    what: "grants of one caller by globs",
                    limit: limits::GLOBS_PER_SUBJECT_MAX,
                });
            }
            let index = self.grants.len() as u32;
            let name =
                self.names.entry(role.name.clone()).or_insert_with(|| Arc::from(&*role.name));
            self.grants.push(GrantId { role: Arc::clone(name), number: grant.number });
            for region in grant.scope.regions() {
                let limited: Vec<Region> = match &scope_regions {
                    None => vec![region],
                    Some(scope_regions) => {
                        scope_regions.iter().filter_map(|cut| region.intersect(cut)).collect()
                    }
                };
                let pattern = grant.scope.pattern();
                let pattern = pattern.filter(|_| grant.effect == Effect::Allow);
                self.globs += usize::from(pattern.is_some());
                for region in limited {
                    let raw = GrantRegion {
                        verbs: grant.verbs,
                        effect: grant.effect,
                        region,
                        pattern: pattern.map(|text| Pattern::new(text, &role.name)),
                        grant: index,
                    };
                    self.add_for_children(&raw, pattern, &role.name)?;
                    self.raws.push(raw);
                }
            }
        }
        Ok(())
    }

    /// Adds a grant on an environment for the children of that environment.
    fn add_for_children(
        &mut self,
        raw: &GrantRegion,
        pattern: Option<&Bytes>,
        role: &str,
    ) -> Result<(), Rejection> {
        let Region::In(Space::CONFIG, granted) = &raw.region else { return Ok(()) };
        let families = match &mut self.families {
            Some(families) => families,
            empty => empty.insert(Families::covered_by_roles(self.view)?),
        };
        for Inherited { interval, pattern } in families.inherited(granted, pattern, raw.effect) {
            let pattern = pattern.map(|text| Pattern::new(&text, role));
            if pattern.as_ref().is_none_or(|pattern| pattern.can_match(&interval)) {
                let region = Region::In(Space::CONFIG, interval);
                self.raws.push(GrantRegion { region, pattern, ..raw.clone() });
            }
        }
        Ok(())
    }

    fn finish(mut self, person: Actor) -> CompiledRights {
        key_names::add(&mut self.raws);
        let tenant = self.identity.tenant;
        let counts = |raw: &GrantRegion| {
            let on_cluster = matches!(raw.region, Region::In(CLUSTER_WIDE, _));
            tenant == TenantId::DEFAULT || !on_cluster
        };
        let mut by_verb = [0u8; 64];
        let mut tables: Vec<Table> = vec![];
        let mut table_of_indexes: BTreeMap<Vec<u32>, u8> = BTreeMap::new();
        for verb in Verb::ALL {
            let indexes: Vec<u32> = self
                .raws
                .iter()
                .zip(0u32..)
                .filter(|(raw, _)| raw.verbs.has(*verb) && counts(raw))
                .map(|(_, index)| index)
                .collect();
            if indexes.is_empty() {
                continue;
            }
            let index = if let Some(index) = table_of_indexes.get(&indexes) {
                *index
            } else {
                tables.push(table(&self.raws, &indexes));
                let index = tables.len() as u8;
                table_of_indexes.insert(indexes, index);
                index
            };
            if let Some(slot) = by_verb.get_mut(*verb as usize) {
                *slot = index;
            }
        }
        CompiledRights {
            tenant,
            rules_revision: self.view.rules_revision(),
            person,
            grants: self.grants.into(),
            tables: tables.into(),
            by_verb,
            roles: self.assigned.into(),
            until_ms: self.until_ms,
            by_source: self.by_source,
        }
    }
}

fn table(raws: &[GrantRegion], indexes: &[u32]) -> Table {
    let selected = || indexes.iter().filter_map(|index| raws.get(*index as usize));
    let region_index = |effect| {
        let selected = selected().filter(|raw| raw.effect == effect && raw.pattern.is_none());
        RegionIndex::build(selected.map(|raw| (&raw.region, raw.grant)))
    };
    let glob = |raw: &GrantRegion| match (&raw.region, &raw.pattern) {
        (Region::In(space, interval), Some(pattern)) => Some(Glob {
            space: *space,
            interval: interval.clone(),
            pattern: pattern.clone(),
            grant: raw.grant,
        }),
        _ => None,
    };
    Table {
        allow: region_index(Effect::Allow),
        deny: region_index(Effect::Deny),
        globs: selected().filter_map(glob).collect(),
    }
}

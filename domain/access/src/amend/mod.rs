//! Plans changes of the access rules: reads documents and returns one guarded transaction.
//!
//! The plan is valid for the rules revision at which it was made. Applying it increments that revision, so concurrent
//! changes cannot interleave. A change without effect is an empty transaction. Where etcd has the same operation, its
//! rules and error texts apply.

mod assignments;
mod bootstrap;
pub(crate) mod difference;
mod holders;
mod issuers;
mod own_rights;
mod people;
mod roles;
mod sign_ins;
mod tokens;
mod users;

use meridian_core::command::MemberRecord;
use meridian_core::key::KeyRange;
use meridian_core::rejection::Rejection;
use meridian_core::text::excerpt;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;
use meridian_core::{level, limits};

use crate::change::AccessChange;
use crate::document::{self, Document, Location};
use crate::grant::{Network, Window};
use crate::identity::Identity;
use crate::issuer_rules::RulesByIssuer;
use crate::policy::{ChildEnvironments, Policy, SecondPerson};
use crate::principal::Caller;
use crate::rejection::AccessRejection;
use crate::role::{Assignment, ROOT};
use crate::scope::Scope;
use crate::user;

pub(crate) use self::holders::roles_including;
use self::tokens::end_sessions;

/// Plans a change. The caller has already been authorized.
pub fn plan_change(
    view: &dyn View,
    caller: Option<&Caller>,
    change: &AccessChange,
) -> Result<Txn, Rejection> {
    let mut txn = transaction(view, caller, change)?;
    if let Some(caller) = caller {
        own_rights::check(view, caller, change, &mut txn)?;
    }
    Ok(txn)
}

fn transaction(
    view: &dyn View,
    caller: Option<&Caller>,
    change: &AccessChange,
) -> Result<Txn, Rejection> {
    let identity = caller.map(|caller| &*caller.identity);
    match change {
        AccessChange::RoleAdd { name } => roles::add(view, name),
        AccessChange::RoleDelete { name } => roles::delete(view, name),
        AccessChange::RoleParents { name, parents } => roles::set_parents(view, name, parents),
        AccessChange::RolePut { name, parents, grants } => {
            roles::replace(view, name, parents, grants)
        }
        AccessChange::Grant { role, granted } => roles::grant(view, role, granted),
        AccessChange::Revoke { role, number } => roles::revoke(view, role, *number),
        AccessChange::PermissionGrant { role, permission } => {
            roles::grant_permission(view, role, permission.as_ref())
        }
        AccessChange::PermissionRevoke { role, range } => {
            roles::revoke_permission(view, role, range)
        }
        AccessChange::UserAdd { name, password } => users::add(view, name, password.clone()),
        AccessChange::UserDelete { name } => users::delete(view, name),
        AccessChange::UserPassword { name, password } => {
            users::set_password(view, name, password.clone())
        }
        AccessChange::OwnPassword { password, generation } => {
            users::set_own_password(view, identity, password, *generation)
        }
        AccessChange::UserDisable { name, disabled } => {
            people::set_disabled(view, caller, name, *disabled)
        }
        AccessChange::IdentityLink { person, identity } => {
            people::link(view, caller, person, identity)
        }
        AccessChange::IdentityUnlink { person, identity } => {
            people::unlink(view, caller, person, identity)
        }
        AccessChange::Assign { subject, assignment } => {
            issuers::check_can_match(view, subject)?;
            assignments::assign(view, identity, subject, assignment)
        }
        AccessChange::Unassign { subject, role, scope } => {
            assignments::unassign(view, subject, role, scope.as_ref())
        }
        AccessChange::TokenIssue(token) => tokens::issue(view, caller, token),
        AccessChange::TokenConfirm { id } => tokens::confirm(view, caller, id),
        AccessChange::TokenRevoke { id } => tokens::revoke(view, id),
        AccessChange::SignInEnd { id, holder, now_ms } => sign_ins::end(view, *id, holder, *now_ms),
        AccessChange::LoginConfirm { code, login } => sign_ins::confirm_login(view, code, login),
        AccessChange::KeyCreate { name, key } => tokens::create_key(view, name, key),
        AccessChange::Enable => enable(view),
        AccessChange::Disable => disable(view),
        AccessChange::PolicySet(policy) => set_policy(view, identity, policy),
        AccessChange::ChildEnvironmentsSet { are_included } => {
            view.cluster().require_level(level::PEOPLE)?;
            let setting = ChildEnvironments { are_included: *are_included };
            Ok(put(Location::child_environments(), &setting))
        }
        AccessChange::SecondPersonSet { is_required } => set_second_person(view, *is_required),
        AccessChange::TrustSet(trust) => issuers::set_trust(view, trust, &RulesByIssuer::default()),
        AccessChange::TrustWithRulesSet(trust, rules) => issuers::set_trust(view, trust, rules),
        AccessChange::Bootstrap { administrator, token } => {
            bootstrap::create_administrator(view, administrator.as_ref(), token.as_ref())
        }
        AccessChange::SharesSet(shares) => bootstrap::set_shares(view, shares),
    }
}

// ---- transactions ---------------------------------------------------------------------------------------

fn put_op(location: Location, document: &impl Document) -> Op {
    Op::put(location.space, location.key, document::encode(document))
}

fn delete_op(location: Location) -> Op {
    Op::delete(location.space, KeyRange::single(location.key))
}

fn put(location: Location, document: &impl Document) -> Txn {
    Txn::single(put_op(location, document))
}

// ---- authentication and policy --------------------------------------------------------------------------

fn enable(view: &dyn View) -> Result<Txn, Rejection> {
    let mut auth_state = document::auth_state(view)?;
    if auth_state.enabled {
        return Ok(Txn::default());
    }
    let root = document::user(view, user::ROOT)?.ok_or(Rejection::RootUserMissing)?;
    if !root.roles.contains(&Assignment::of(ROOT)) {
        return Err(Rejection::RootRoleMissing);
    }
    auth_state.enabled = true;
    let mut txn = put(Location::auth_state(), &auth_state);
    txn.success.extend(include_child_environments(view)?);
    Ok(txn)
}

/// The write that gives a tenant the default when its rules begin to be enforced. It needs no level, because the first administrator
/// of a new cluster cannot wait for one, and earlier versions ignore the row.
fn include_child_environments(view: &dyn View) -> Result<Option<Op>, Rejection> {
    let location = Location::child_environments();
    let is_decided = document::find_value(view, &location)?.is_some();
    Ok((!is_decided).then(|| put_op(location, &ChildEnvironments { are_included: true })))
}

fn disable(view: &dyn View) -> Result<Txn, Rejection> {
    let mut auth_state = document::auth_state(view)?;
    if !auth_state.enabled {
        return Ok(Txn::default());
    }
    auth_state.enabled = false;
    Ok(put(Location::auth_state(), &auth_state))
}

fn set_policy(
    view: &dyn View,
    identity: Option<&Identity>,
    policy: &Policy,
) -> Result<Txn, Rejection> {
    valid_policy(policy)?;
    check_residency(view, policy)?;
    // Otherwise the caller would lock themselves out.
    if identity.is_some_and(|caller| !policy.proofs.accepts(caller.auth_method)) {
        return Err(Rejection::InvalidAuthManagement);
    }
    Ok(put(Location::policy(), policy))
}

fn set_second_person(view: &dyn View, is_required: bool) -> Result<Txn, Rejection> {
    if document::requires_second_person(view)? == is_required {
        return Ok(Txn::default());
    }
    view.cluster().require_level(level::PERSONS)?;
    Ok(put(Location::second_person(), &SecondPerson { is_required }))
}

fn valid_policy(policy: &Policy) -> Result<(), Rejection> {
    check_network_count(&policy.networks)?;
    check_list_length(policy.audited.len())?;
    check_list_length(policy.regions.len())?;
    for region in &policy.regions {
        check_name_length(region)?;
    }
    // Patterns match single keys, but reads are checked as ranges.
    if policy.audited.iter().any(|reads| reads.scope.pattern().is_some()) {
        return Err(Rejection::InvalidAuthManagement);
    }
    let seconds_max = limits::TOKEN_TTL_SECONDS_MAX;
    if policy.token_ttl_seconds_max == 0 || policy.token_ttl_seconds_max > seconds_max {
        return Err(Rejection::TokenTtl { seconds_max });
    }
    Ok(())
}

/// Checks that all members are in regions in which the tenant's data may be stored. A member without a region is in
/// none.
fn check_residency(view: &dyn View, policy: &Policy) -> Result<(), Rejection> {
    if policy.regions.is_empty() {
        return Ok(());
    }
    let is_outside =
        |member: &MemberRecord| !policy.regions.iter().any(|region| **region == *member.region);
    let describe = |member: MemberRecord| match member.region.as_str() {
        "" => format!("{} (no region)", member.name),
        region => format!("{} ({region})", member.name),
    };
    let members = view.cluster().members().into_iter().filter(is_outside);
    let members: Vec<String> = members.map(describe).collect();
    if members.is_empty() {
        return Ok(());
    }
    let members = members.join(", ").into();
    Err(Rejection::ResidencyMembers { members })
}

// ---- bounds ---------------------------------------------------------------------------------------------

fn check_name_length(name: &str) -> Result<(), Rejection> {
    let limit = limits::ACCESS_NAME_BYTES_MAX;
    if name.len() > limit {
        let what = "bytes in a name";
        return Err(Rejection::AccessTooLarge { what, limit });
    }
    Ok(())
}

/// Checks the name of something new. Existing names stay usable, so that their objects can be removed.
fn check_new_name(name: &str) -> Result<(), Rejection> {
    check_name_length(name)?;
    if name.chars().any(|one| one.is_control() || matches!(one, '\u{2028}' | '\u{2029}')) {
        return Err(AccessRejection::ControlCharacter { name: excerpt(name).into() }.into());
    }
    Ok(())
}

fn check_network_count(networks: &[Network]) -> Result<(), Rejection> {
    let limit = limits::NETWORKS_MAX;
    if networks.len() > limit {
        let what = "networks";
        return Err(Rejection::AccessTooLarge { what, limit });
    }
    Ok(())
}

fn check_list_length(count: usize) -> Result<(), Rejection> {
    let limit = limits::POLICY_LIST_MAX;
    if count > limit {
        let what = "entries of a policy";
        return Err(Rejection::AccessTooLarge { what, limit });
    }
    Ok(())
}

fn valid_window(window: Window) -> Result<(), Rejection> {
    if window.not_after_ms != 0 && window.not_after_ms <= window.not_before_ms {
        return Err(Rejection::InvalidAuthManagement);
    }
    Ok(())
}

fn valid_scope(view: &dyn View, scope: &Scope) -> Result<(), Rejection> {
    let on_cluster = scope.regions().iter().any(|region| {
        use crate::scope::{CLUSTER_WIDE, Region};
        matches!(region, Region::In(CLUSTER_WIDE, _))
    });
    if on_cluster && view.tenant().id != meridian_core::name::TenantId::DEFAULT {
        return Err(Rejection::ClusterScope);
    }
    let without_star = scope.pattern().is_some_and(|pattern| !pattern.contains(&b'*'));
    if scope.regions().is_empty() || without_star {
        return Err(Rejection::InvalidAuthManagement);
    }
    if let Some(pattern) = scope.pattern() {
        let limit = limits::ACCESS_NAME_BYTES_MAX;
        if pattern.len() > limit {
            let what = "bytes in a pattern";
            return Err(Rejection::AccessTooLarge { what, limit });
        }
    }
    Ok(())
}

/// Checks the scope of an assignment. Patterns are not allowed, because the grants of the role could only be limited to
/// single keys.
fn valid_assignment_scope(view: &dyn View, scope: &Scope) -> Result<(), Rejection> {
    if scope.pattern().is_some() {
        return Err(Rejection::ScopeIsPattern);
    }
    valid_scope(view, scope)
}

fn check_capacity(
    view: &dyn View,
    range: meridian_core::kv::Range,
    limit: i64,
    what: &'static str,
) -> Result<(), Rejection> {
    if document::count(view, range)? >= limit {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        return Err(Rejection::AccessTooLarge { what, limit });
    }
    Ok(())
}

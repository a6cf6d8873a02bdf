//! Planning a write: the order of checks, and one line per intent.
//!
//! 1. authorization        [`crate::access::authorize`]
//! 2. well-formedness      [`meridian_core::txn::check`]
//! 3. the state of the view; apply checks the current state again
//! 4. the [`Checks`] of features, such as schemas, approvals and freezes
//!
//! The plan contains the guards under which it is valid. A rejection may only be due to an outdated view, so the member
//! confirms it behind a read barrier before it answers.

mod sequence;

use meridian_access::amend::plan_change;
use meridian_access::change::AccessChange;
use meridian_access::check::{Check, Origin};
use meridian_access::compile::GrantId;
use meridian_access::principal::Principal;
use meridian_access::request::{Call, FeatureWrite};
use meridian_audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_core::command::{AdminCommand, AlarmKind, Command, Guards};
use meridian_core::kv::Put;
use meridian_core::name::TenantName;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::swap::SwapRejection;
use meridian_core::txn::{Op, Txn, check};
use meridian_core::view::View;
use meridian_core::{level, limits, reserve};

use crate::access::{Action, authorize};
use crate::halt;
use crate::intent::Intent;

/// A command with the guards under which it is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub guards: Guards,
    pub command: Command,
    /// The grant that allows the command; none if no permissions were checked.
    pub grant: Option<GrantId>,
    /// Whether a full store does not prevent the command, although it adds data.
    pub needs_no_space: bool,
}

/// What features add to the plan of every write.
#[derive(Clone, Copy)]
pub struct Checks {
    /// Plans a write of a feature. It can plan something else instead, such as a proposal that waits for approvals.
    pub plan_feature: fn(Call<'_>, &dyn FeatureWrite) -> Result<Txn, Rejection>,
    /// These inspect the planned transaction, in this order.
    pub after: &'static [Check],
}

impl Checks {
    /// The checks of a store without features.
    pub const NONE: Self = Self { plan_feature: |call, write| write.plan(call), after: &[] };

    fn apply(&self, call: Call<'_>, origin: Origin<'_>, mut txn: Txn) -> Result<Txn, Rejection> {
        self.after.iter().try_for_each(|check| check(call, origin, &mut txn))?;
        Ok(txn)
    }
}

/// Plans an intent against the view of the call. Pure.
pub fn plan(checks: &Checks, call: Call<'_>, intent: Intent) -> Result<Plan, Rejection> {
    let Call { view, principal, .. } = call;
    let by = authorize(view, principal, Action::Write(&intent))?.cloned();
    let mut guards = Guards { rules_revision: Some(view.rules_revision()), ..Guards::default() };
    let needs_no_space = needs_no_space(call, &intent);
    guards.reserve_bytes = tenant_reserve(view, &intent, needs_no_space);
    let command = match intent {
        Intent::Put(put) => Command::Txn(checks.apply(call, Origin::Keys, plan_put(view, put)?)?),
        Intent::Delete(delete) => {
            check::delete(&delete)?;
            check_alarms(view, false)?;
            Command::Txn(Txn::single(Op::Delete(delete)))
        }
        Intent::Txn(txn) => {
            check::txn(&txn)?;
            check_alarms(view, txn.has_put())?;
            Command::Txn(checks.apply(call, Origin::Keys, txn)?)
        }
        Intent::LeaseGrant { id, ttl_seconds, ttl_seconds_min } => {
            if ttl_seconds > limits::LEASE_TTL_SECONDS_MAX {
                return Err(Rejection::LeaseTtlTooLarge);
            }
            check_alarms(view, true)?;
            Command::LeaseGrant { id, ttl_seconds: ttl_seconds.max(ttl_seconds_min) }
        }
        Intent::LeaseRevoke { id } => {
            check_alarms(view, false)?;
            let is_caller = matches!(principal, Principal::Caller(_));
            if is_caller && view.cluster().level() >= level::AUDIT {
                guards.lease_keys_revision = Some(view.revision());
            }
            Command::LeaseRevoke { id }
        }
        Intent::LeaseExpire { id, term } => {
            guards.term = Some(term);
            Command::LeaseRevoke { id }
        }
        Intent::LeaseCheckpoint { remaining, term } => {
            guards.term = Some(term);
            Command::LeaseCheckpoint { remaining }
        }
        Intent::Compact { revision } => {
            check_alarms(view, false)?;
            check_compaction(view, revision)?;
            Command::Compact { revision }
        }
        Intent::Admin(command) => Command::Admin(plan_admin(view, &mut guards, command)?),
        Intent::Activate if view.cluster().is_muted() => {
            Command::Txn(view.cluster().epoch().activation())
        }
        Intent::Activate => Command::Txn(Txn::default()),
        Intent::Access(change) => {
            check_alarms(view, false)?;
            let txn = plan_change(view, principal.caller(), &change)?;
            Command::Txn(checks.apply(call, Origin::Access, txn)?)
        }
        Intent::Feature(write) => {
            let txn = plan_feature(checks, call, &*write)?;
            // Only the plan shows whether the write could add data.
            check_alarms(
                view,
                txn.adds_data() && !needs_no_space && write.stop_reserve(view).is_none(),
            )?;
            Command::Txn(txn)
        }
        Intent::Sequence(writes) => Command::Sequence(sequence::plan(checks, call, &writes)?),
    };
    Ok(Plan { guards, command, grant: by, needs_no_space })
}

/// See [`Plan::needs_no_space`].
fn needs_no_space(call: Call<'_>, intent: &Intent) -> bool {
    match intent {
        Intent::Access(_) => true,
        Intent::Feature(write) => write.is_stop() || write.frees_space(call),
        _ => false,
    }
}

/// The [`reserve`] above the quota of the tenant that an intent may use.
fn tenant_reserve(view: &dyn View, intent: &Intent, needs_no_space: bool) -> Option<u64> {
    let bytes = match intent {
        Intent::Feature(write) if write.is_stop() => reserve::REVOCATION_BYTES,
        Intent::Feature(write) if needs_no_space => {
            write.removal_reserve().max(write.stop_reserve(view).unwrap_or_default())
        }
        _ => stop_reserve(view, intent)?,
    };

    let quota = view.tenant().quota;
    let is_limited = quota.bytes > 0 || quota.keys > 0;
    (is_limited && view.cluster().level() >= level::STOP_RESERVE).then_some(bytes)
}

/// The [`reserve`] of a kill switch, a revocation or another write that ends an emergency.
pub fn stop_reserve(view: &dyn View, intent: &Intent) -> Option<u64> {
    match intent {
        Intent::Access(change) => revocation_reserve(change),
        Intent::Feature(write) => write.stop_reserve(view),
        _ => None,
    }
}

fn revocation_reserve(change: &AccessChange) -> Option<u64> {
    match change {
        AccessChange::RoleDelete { .. }
        | AccessChange::Revoke { .. }
        | AccessChange::PermissionRevoke { .. }
        | AccessChange::UserDelete { .. }
        | AccessChange::UserPassword { .. }
        | AccessChange::UserDisable { disabled: true, .. }
        | AccessChange::Unassign { .. }
        | AccessChange::TokenRevoke { .. } => Some(reserve::REVOCATION_BYTES),
        AccessChange::SignInEnd { .. } => Some(reserve::SIGN_OUT_BYTES),
        _ => None,
    }
}

fn plan_put(view: &dyn View, put: Put) -> Result<Txn, Rejection> {
    check::put(&put)?;
    check_alarms(view, true)?;
    // Like etcd, a single put checks the lease before the key; a put in a transaction checks it after the key.
    if let Some(id) = put.lease
        && id != 0
        && view.lease(id).is_none()
    {
        return Err(Rejection::LeaseNotFound);
    }
    Ok(Txn::single(Op::Put(put)))
}

/// Plans a write of a feature. Automatic writes of members are rejected while automation is halted.
fn plan_feature(
    checks: &Checks,
    call: Call<'_>,
    write: &dyn FeatureWrite,
) -> Result<Txn, Rejection> {
    let Call { view, principal, .. } = call;
    check_alarms(view, false)?;
    let is_automatic = *principal == Principal::System && write.is_automation(view);
    if is_automatic {
        halt::check(view)?;
    }
    let txn = (checks.plan_feature)(call, write)?;
    let mut txn = checks.apply(call, Origin::Feature(write), txn)?;
    if is_automatic {
        halt::guard(&mut txn);
    }
    Ok(txn)
}

/// Checks an administrative command. Those that members send by themselves do not depend on the access rules.
fn plan_admin(
    view: &dyn View,
    guards: &mut Guards,
    mut command: AdminCommand,
) -> Result<AdminCommand, Rejection> {
    match &mut command {
        AdminCommand::TenantCreate { name, .. } => {
            if view.cluster().tenant_named(name).is_some() {
                return Err(Rejection::TenantExists { name: name.clone() });
            }
        }
        AdminCommand::TenantDelete { name } => {
            if name.as_str() == TenantName::DEFAULT {
                return Err(Rejection::TenantIsDefault);
            }
        }
        AdminCommand::TenantSwap { first, second, .. } => {
            if first == second {
                let name = first.clone();
                return Err(SwapRejection::SameTenant { name }.into());
            }
            view.cluster().require_level(level::TENANT_SWAP)?;
            check_alarms(view, true)?;
        }
        AdminCommand::MemberPublish(record) => {
            if !record.settings.is_empty() {
                view.cluster().require_level(level::MEMBER_SETTINGS)?;
            }
            view.cluster().check_residency(&record.region)?;
        }
        AdminCommand::HostsSet(_) => view.cluster().require_level(level::HOST_RECORDS)?,
        AdminCommand::AuditSwitch { .. }
        | AdminCommand::AuditPrune { .. }
        | AdminCommand::AuditSigner { .. } => view.cluster().require_level(level::AUDIT)?,
        AdminCommand::AuditGap { reason, .. } => {
            view.cluster().require_level(level::AUDIT)?;
            truncate(reason, TEXT_BYTES_MAX);
        }
        AdminCommand::AuditBatch { .. }
        | AdminCommand::AuditCheckpoint { .. }
        | AdminCommand::AuditTaken { .. } => {
            view.cluster().require_level(level::AUDIT)?;
            guards.rules_revision = None;
        }
        AdminCommand::TenantChange { .. }
        | AdminCommand::Alarm { .. }
        | AdminCommand::MemberForget { .. }
        | AdminCommand::LevelRaise { .. } => {}
    }
    Ok(command)
}

/// Checks that `revision` is above the compacted revision and not above the current one.
///
/// Like etcd, zero is accepted on a tenant that was never compacted, and changes nothing.
fn check_compaction(view: &dyn View, revision: Revision) -> Result<(), Rejection> {
    if revision == 0 && view.compacted() == 0 {
        return Ok(());
    }
    if revision <= view.compacted() {
        return Err(Rejection::Compacted { compacted: view.compacted() });
    }
    if revision > view.revision() {
        return Err(Rejection::FutureRevision { current: view.revision() });
    }
    Ok(())
}

/// Checks whether the active alarms allow a write; `grows` is whether the write could add data.
pub fn check_alarms(view: &dyn View, grows: bool) -> Result<(), Rejection> {
    let alarms = view.cluster().alarms();
    let is_raised = |kind| alarms.iter().any(|(_, raised)| *raised == kind);
    if is_raised(AlarmKind::Corrupt) {
        return Err(Rejection::CorruptAlarm);
    }
    if grows && is_raised(AlarmKind::NoSpace) {
        return Err(Rejection::NoSpaceAlarm);
    }
    Ok(())
}

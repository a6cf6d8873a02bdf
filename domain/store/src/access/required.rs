//! Determines the permissions that each request requires, for all protocols.
//!
//! Reads and writes of features define their own requirements ([`meridian_access::request`]). Here are those of all other
//! requests. No match has a wildcard arm, so the crate does not compile until the requirements of a new intent or
//! operation are defined.

use meridian_access::authorize::Request;
use meridian_access::change::AccessChange;
use meridian_access::permissions::{keys, rules};
use meridian_access::principal::Caller;
use meridian_access::request::{ReadRequest, Required};
use meridian_core::command::AdminCommand;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::LeaseId;
use meridian_core::rejection::Rejection;
pub use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::intent::Intent;

/// The action for which permissions are checked.
#[derive(Clone, Copy, Debug)]
pub enum Action<'a> {
    /// A write.
    Write(&'a Intent),
    /// A read.
    Read(&'a dyn ReadRequest),
    /// A watch on keys.
    Watch { space: Space, range: &'a KeyRange },
    /// A watch in filter mode, on the keys that the caller may watch.
    WatchFiltered { space: Space },
    /// Renewing a lease. This changes no replicated state, but it prevents the deletion of keys.
    KeepAlive(LeaseId),
    /// An operation on a member or the cluster that does not go through the log.
    Operate(Operation),
    /// The preparation of a write, which needs these permissions.
    Prepare(&'a Requirements),
}

/// The operations on a member or the cluster that do not go through the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// List the members with their client URLs.
    MemberList,
    /// List the members with their peer URLs.
    MemberShow,
    /// Add, remove, change or promote a member.
    MemberChange,
    /// Transfer leadership.
    MoveLeader,
    /// Read a member's version, size and leader.
    Status,
    /// Release unused disk space.
    Defragment,
    /// Compute a hash of the state, to compare members.
    Hash,
    /// Create a snapshot of all tenants.
    Snapshot,
    /// Copy all keys of the tenant into a snapshot file in etcd's format.
    Copy,
    /// Validate, start or cancel a downgrade.
    Downgrade,
    /// Read the tenant's audit records.
    AuditRead,
    /// Request proofs of the tenant's audit trail.
    AuditVerify,
    /// Read the cluster's own audit records.
    ClusterAuditRead,
    /// Request proofs of the cluster's own audit trail.
    ClusterAuditVerify,
}

impl Operation {
    /// All operations.
    pub const ALL: [Self; 14] = [
        Self::MemberList,
        Self::MemberShow,
        Self::MemberChange,
        Self::MoveLeader,
        Self::Status,
        Self::Defragment,
        Self::Hash,
        Self::Snapshot,
        Self::Copy,
        Self::Downgrade,
        Self::AuditRead,
        Self::AuditVerify,
        Self::ClusterAuditRead,
        Self::ClusterAuditVerify,
    ];
}

impl Request for Action<'_> {
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        required_permissions(view, caller, *self)
    }

    fn is_allowed_for_system(&self) -> bool {
        match self {
            Action::Write(intent) => match intent {
                Intent::LeaseExpire { .. }
                | Intent::LeaseCheckpoint { .. }
                | Intent::Compact { .. }
                | Intent::Access(
                    AccessChange::SignInEnd { .. }
                    | AccessChange::LoginConfirm { .. }
                    | AccessChange::KeyCreate { .. }
                    | AccessChange::Bootstrap { .. },
                ) => true,
                Intent::Admin(command) => is_admin_allowed_for_system(command),
                Intent::Feature(write) => write.is_allowed_for_system(),
                Intent::Sequence(writes) => writes.iter().all(|it| it.is_allowed_for_system()),
                Intent::Put(_)
                | Intent::Delete(_)
                | Intent::Txn(_)
                | Intent::LeaseGrant { .. }
                | Intent::LeaseRevoke { .. }
                | Intent::Activate
                | Intent::Access(_) => false,
            },
            Action::Read(_) | Action::Operate(_) | Action::Prepare(_) => true,
            Action::Watch { .. } | Action::WatchFiltered { .. } | Action::KeepAlive(_) => false,
        }
    }
}

fn is_admin_allowed_for_system(command: &AdminCommand) -> bool {
    match command {
        AdminCommand::Alarm { .. }
        | AdminCommand::MemberPublish(_)
        | AdminCommand::MemberForget { .. }
        | AdminCommand::HostsSet(_)
        | AdminCommand::LevelRaise { .. }
        | AdminCommand::AuditBatch { .. }
        | AdminCommand::AuditCheckpoint { .. }
        | AdminCommand::AuditPrune { .. }
        | AdminCommand::AuditGap { .. }
        | AdminCommand::AuditSigner { .. }
        | AdminCommand::AuditTaken { .. } => true,
        AdminCommand::TenantCreate { .. }
        | AdminCommand::TenantChange { .. }
        | AdminCommand::TenantDelete { .. }
        | AdminCommand::TenantSwap { .. }
        | AdminCommand::AuditSwitch { .. } => false,
    }
}

/// Returns the permissions that `caller` needs for an action. Some of them depend on the state in `view`, for example on
/// the grants of a role that is assigned.
pub fn required_permissions(
    view: &dyn View,
    caller: Option<&Caller>,
    action: Action<'_>,
) -> Result<Requirements, Rejection> {
    let mut required = Requirements::new();
    match action {
        Action::Write(intent) => write(view, caller, intent, &mut required)?,
        Action::Read(read) => return read.required_permissions(view, caller),
        Action::Prepare(needed) => return Ok(needed.clone()),
        Action::Watch { space, range } => {
            required.push(keys::on_range(Verb::Watch, space, range.clone()));
            required.push(keys::on_range(Verb::Read, space, range.clone()));
        }
        Action::WatchFiltered { space } => {
            required.push(Requirement::new(Verb::Watch, Target::AnyKey { space }));
            required.push(Requirement::new(Verb::Read, Target::AnyKey { space }));
        }
        Action::KeepAlive(lease) => {
            required.push(Requirement::new(Verb::Write, Target::LeaseKeys { lease }));
        }
        // Clients call these when they connect, so every authenticated caller may do it.
        Action::Operate(Operation::MemberList | Operation::Status) => {
            required.push(Requirement::new(Verb::ClusterRead, Target::Authenticated));
        }
        // The copy contains all keys of one tenant, so it requires permissions of the tenant, not of the cluster.
        // As in etcd, it is intended for administrators of the store.
        Action::Operate(Operation::Copy) => {
            required.push(Requirement::new(Verb::Read, Target::Everything));
            required.push(Requirement::new(Verb::TenantRead, Target::Tenant));
        }
        Action::Operate(Operation::AuditRead) => {
            required.push(Requirement::new(Verb::AuditRead, Target::Tenant));
        }
        Action::Operate(Operation::AuditVerify) => {
            required.push(Requirement::new(Verb::AuditVerify, Target::Tenant));
        }
        Action::Operate(operation) => required.push(Requirement::new(
            match operation {
                Operation::MemberList | Operation::MemberShow | Operation::Status => {
                    Verb::ClusterRead
                }
                Operation::MemberChange | Operation::MoveLeader => Verb::ClusterMember,
                Operation::Defragment | Operation::Hash | Operation::Downgrade => {
                    Verb::ClusterMaintain
                }
                Operation::Snapshot | Operation::Copy => Verb::BackupCreate,
                Operation::AuditRead | Operation::ClusterAuditRead => Verb::AuditRead,
                Operation::AuditVerify | Operation::ClusterAuditVerify => Verb::AuditVerify,
            },
            Target::Cluster,
        )),
    }
    Ok(required)
}

fn write(
    view: &dyn View,
    caller: Option<&Caller>,
    intent: &Intent,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let somewhere = Target::AnyKey { space: Space::RAW };
    match intent {
        Intent::Put(op) => keys::put(op, required),
        Intent::Delete(op) => keys::delete(op, required),
        Intent::Txn(op) => keys::txn(op, required),
        Intent::LeaseGrant { .. } => required.push(Requirement::new(Verb::Write, somewhere)),
        Intent::LeaseRevoke { id } => {
            required.push(Requirement::new(Verb::Delete, Target::LeaseKeys { lease: *id }));
        }
        Intent::LeaseExpire { .. } | Intent::LeaseCheckpoint { .. } | Intent::Sequence(_) => {
            required.push(Requirement::new(Verb::Write, Target::SystemOnly));
        }
        Intent::Compact { .. } => {
            required.push(Requirement::new(Verb::TenantCompact, Target::Tenant));
        }
        Intent::Admin(command) => required.push(admin(command)),
        Intent::Activate => {
            required.push(Requirement::new(Verb::ClusterMaintain, Target::Cluster));
        }
        Intent::Access(change) => {
            let identity = caller.map(|caller| &*caller.identity);
            rules::change(view, identity, change, required)?;
        }
        Intent::Feature(write) => required.extend(write.required_permissions(view, caller)?),
    }
    Ok(())
}

fn admin(command: &AdminCommand) -> Requirement {
    let (verb, target) = match command {
        AdminCommand::MemberPublish(_)
        | AdminCommand::MemberForget { .. }
        | AdminCommand::HostsSet(_)
        | AdminCommand::LevelRaise { .. }
        | AdminCommand::AuditBatch { .. }
        | AdminCommand::AuditCheckpoint { .. }
        | AdminCommand::AuditSigner { .. }
        | AdminCommand::AuditTaken { .. } => (Verb::Write, Target::SystemOnly),
        AdminCommand::TenantCreate { .. } => (Verb::TenantCreate, Target::Cluster),
        AdminCommand::TenantChange { .. } | AdminCommand::TenantDelete { .. } => {
            (Verb::TenantChange, Target::Cluster)
        }
        // It moves data of one tenant to the readers of another, like the restore of a backup.
        AdminCommand::TenantSwap { .. } => (Verb::BackupRestore, Target::Cluster),
        AdminCommand::Alarm { .. } => (Verb::ClusterAlarm, Target::Cluster),
        // Pruning requires no permission to read records, because it reveals none. It creates an audit record itself.
        AdminCommand::AuditSwitch { .. } | AdminCommand::AuditPrune { cluster: false, .. } => {
            (Verb::AuditManage, Target::Tenant)
        }
        AdminCommand::AuditPrune { cluster: true, .. } | AdminCommand::AuditGap { .. } => {
            (Verb::AuditManage, Target::Cluster)
        }
    };
    Requirement::new(verb, target)
}

//! Intents: all writes of the product. Those of features implement an interface and share one variant.

use std::sync::Arc;

use meridian_access::change::AccessChange;
pub use meridian_access::description::Description;
use meridian_access::grant::Effect;
pub use meridian_access::request::{AnsweredWrite, FeatureWrite, LeaderWrite};
use meridian_audit::fact::Fact;
use meridian_core::command::{AdminCommand, AlarmKind};
use meridian_core::kv::{Delete, LeaseId, Put};
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;

/// A requested write.
#[derive(Clone, Debug)]
pub enum Intent {
    Put(Put),
    Delete(Delete),
    Txn(Txn),
    LeaseGrant {
        /// Chosen by the member that receives the request if it contains none.
        id: LeaseId,
        /// The requested time to live.
        ttl_seconds: i64,
        /// The minimum of the cluster: a lease must outlive an election.
        ttl_seconds_min: i64,
    },
    /// Revoke a lease and delete its keys.
    LeaseRevoke {
        id: LeaseId,
    },
    /// Revoke a lease that has expired according to the leader of `term`.
    LeaseExpire {
        id: LeaseId,
        term: u64,
    },
    /// Record the remaining time of leases according to the leader of `term`.
    LeaseCheckpoint {
        /// Lease and remaining seconds.
        remaining: Vec<(LeaseId, i64)>,
        term: u64,
    },
    /// Remove versions that were superseded at or before `revision`.
    Compact {
        revision: Revision,
    },
    /// Change tenants, members, alarms, levels or audit trails.
    Admin(AdminCommand),
    /// Change users, roles, tokens or policies.
    Access(AccessChange),
    /// Activate a cluster that started muted, see [`meridian_core::epoch`].
    Activate,
    /// A write of a feature, for example a change of configuration.
    Feature(Arc<dyn FeatureWrite>),
    /// Writes of the leader that readers must see together, see `plan/sequence.rs`.
    Sequence(Vec<Arc<dyn FeatureWrite>>),
}

impl Intent {
    /// The intent for a write of a feature.
    pub fn feature(write: impl FeatureWrite + 'static) -> Self {
        Self::Feature(Arc::new(write))
    }

    /// The writes of features in this intent.
    pub fn feature_writes(&self) -> &[Arc<dyn FeatureWrite>] {
        match self {
            Self::Feature(write) => std::slice::from_ref(write),
            Self::Sequence(writes) => writes,
            _ => &[],
        }
    }

    /// What the write does, for the compliance controls that read the audit trail.
    pub fn fact(&self) -> Option<Fact> {
        let Self::Access(change) = self else { return None };
        Some(match change {
            AccessChange::Enable => Fact::AuthenticationEnabled,
            AccessChange::Disable => Fact::AuthenticationDisabled,
            AccessChange::UserAdd { password: Some(_), .. }
            | AccessChange::UserPassword { .. }
            | AccessChange::OwnPassword { .. } => Fact::PasswordSet,
            AccessChange::PolicySet(policy) => {
                Fact::PolicySet { password_chars_min: policy.password_chars_min }
            }
            AccessChange::TokenIssue(token) => {
                let mut holder = token.holder.clone();
                // A request with a name that is too long is recorded, too.
                meridian_audit::record::truncate(
                    &mut holder,
                    meridian_audit::record::TEXT_BYTES_MAX,
                );
                Fact::TokenIssued { holder }
            }
            AccessChange::Grant { granted, .. } if granted.effect == Effect::Deny => {
                Fact::RightsRemoved
            }
            AccessChange::Grant { .. }
            | AccessChange::PermissionGrant { .. }
            | AccessChange::Assign { .. }
            | AccessChange::UserDisable { disabled: false, .. } => Fact::RightsAdded,
            AccessChange::RoleDelete { .. }
            | AccessChange::PermissionRevoke { .. }
            | AccessChange::UserDelete { .. }
            | AccessChange::UserDisable { disabled: true, .. }
            | AccessChange::Unassign { .. }
            | AccessChange::TokenRevoke { .. } => Fact::RightsRemoved,
            AccessChange::RoleAdd { .. }
            | AccessChange::UserAdd { .. }
            | AccessChange::TokenConfirm { .. }
            | AccessChange::SignInEnd { .. }
            | AccessChange::LoginConfirm { .. }
            | AccessChange::KeyCreate { .. } => return None,
            _ => Fact::RightsReplaced,
        })
    }

    /// The write in words, for the audit trail. `None` if the action and the keys or the object of its record say everything.
    pub fn description(&self) -> Option<Description> {
        Some(match self {
            Self::Feature(write) => write.describe(),
            Self::Access(change) => change.describe(),
            Self::Activate => Description::new("activate the muted cluster"),
            Self::Admin(AdminCommand::TenantChange { name, quota, retention }) => {
                let parts = [
                    quota.is_some().then_some("quota"),
                    retention.is_some().then_some("retention"),
                ];
                Description::listing(&format!("change the tenant {name}"), parts)
            }
            Self::Admin(AdminCommand::Alarm { member, kind, raised }) => {
                let verb = if *raised { "raise" } else { "clear" };
                let kind = match kind {
                    AlarmKind::NoSpace => "NOSPACE",
                    AlarmKind::Corrupt => "CORRUPT",
                };
                Description::new(format!("{verb} the alarm {kind} of member {member:x}"))
            }
            Self::Admin(_)
            | Self::Sequence(_)
            | Self::Put(_)
            | Self::Delete(_)
            | Self::Txn(_)
            | Self::LeaseGrant { .. }
            | Self::LeaseRevoke { .. }
            | Self::LeaseExpire { .. }
            | Self::LeaseCheckpoint { .. }
            | Self::Compact { .. } => return None,
        })
    }
}

//! Hints: what the caller can do about a rejection.

use super::Rejection;
use crate::tenant::QuotaKind;

impl Rejection {
    /// Returns the next step for the caller, if the error text does not contain it.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Feature(rejection) => return rejection.hint(),
            Self::QuotaExceeded { tenant, kind: kind @ QuotaKind::OldVersions, used, limit } => format!(
                "tenant {tenant} would use {used} of {limit} {kind}; an operator of the cluster can keep fewer of them with \
                 `meridian tenant quota {tenant} --keep-revisions NUMBER --keep-for 0s`, as the longer rule counts. Or remove \
                 them once with `meridian kv compact REVISION`, up to the oldest revision that readers and watchers still need"
            ),
            Self::QuotaExceeded {
                tenant,
                kind,
                used,
                limit,
            } => format!(
                "tenant {tenant} would use {used} of {limit} {kind}; delete keys, or ask an operator of the cluster \
                 to raise the quota with `meridian tenant quota {tenant}`"
            ),
            Self::RateExceeded {
                tenant,
                kind,
                limit,
            } => format!(
                "tenant {tenant} is limited to {limit} {kind}; slow down, or raise the quota with \
                 `meridian tenant quota {tenant}`"
            ),
            Self::NoSpaceAlarm => {
                "the cluster has reached its storage quota (--quota-backend-bytes): ask an operator of the cluster. \
                 `meridian status` names what fills the store, and the remedy. Writes continue as soon as there is space"
                    .into()
            }
            Self::RequestTooLarge { bytes, limit } => {
                format!("the request has {bytes} bytes, the limit is {limit}; split it")
            }
            Self::Compacted { compacted } => {
                format!(
                    "the next revision that can be read is {compacted}; restart from this revision"
                )
            }
            Self::FutureRevision { current } => format!("the current revision is {current}"),
            Self::TenantNotFound { .. } => {
                "see `meridian tenant list`, or create it with `meridian tenant create`".into()
            }
            Self::Forbidden { needs } if needs.is_hidden() => format!(
                "this requires {needs}, which is outside your roles. A role on environment/NAME does not cover the defaults, \
                 and secrets can need one on secret/environment/NAME: ask somebody who has these, or an administrator to bind them"
            ),
            Self::Forbidden { needs } => format!("this requires {needs}"),
            Self::TokenUnbound => {
                "specify the networks from which the token is used, or the certificate with which it is used".into()
            }
            Self::ResidencyMembers { .. } => {
                "add their regions to the policy, or remove these members from the cluster first".into()
            }
            Self::ResidencyTenant { .. } => {
                "remove this member, or add its region to the tenant's policy".into()
            }
            Self::GrantCoversNothing { instead, .. } => instead.to_string(),
            Self::ScopeIsPattern => {
                "assign the role on a key, a path, a prefix or a range, or use the pattern in a grant".into()
            }
            Self::SelfAssignment => "ask another administrator".into(),
            Self::ForeignPage => {
                "start the members with --cors ORIGIN to allow this page, or with --host-whitelist HOST if they have \
                 another host name; or enable authentication"
                    .into()
            }
            Self::DutiesConflict { .. } => {
                "assign one of the roles to somebody else; some combinations are allowed with an end date"
                    .into()
            }
            Self::ReservedName => {
                "built-in roles can be assigned but not changed".into()
            }
            Self::TokenTtl { seconds_max } => {
                format!("request at most {} days", seconds_max / (24 * 60 * 60))
            }
            Self::AccessUnreadable => {
                "finish the upgrade of all members, or restore the rule".into()
            }
            Self::AuditJournalNotFound { .. } => {
                "`meridian audit gaps` lists the known journals".into()
            }
            Self::TooManyAuditJournals { .. } => {
                "account for lost journals with `meridian audit acknowledge`".into()
            }
            Self::LevelTooLow { .. } => {
                "start every member, upgrade those with an older version, and then run `meridian upgrade finish`"
                    .into()
            }
            Self::TxnTooDeep => {
                format!(
                    "transactions nest at most {} deep",
                    crate::limits::TXN_DEPTH_MAX
                )
            }
            Self::TooManyOps => {
                "use several transactions, or raise --max-txn-ops on every member".into()
            }
            _ => return None,
        })
    }
}

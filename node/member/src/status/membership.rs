//! The errors of etcd for rejected changes of the membership.

use meridian_raft::MembershipError;

use super::{EtcdError, RequestError};

impl From<MembershipError> for RequestError {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::NotFound => EtcdError::MemberNotFound,
            MembershipError::IdExists => EtcdError::MemberIdExists,
            MembershipError::PeerUrlExists => EtcdError::PeerUrlsExist,
            MembershipError::InvalidUrls => EtcdError::MemberUrlsInvalid,
            MembershipError::TooManyLearners => EtcdError::TooManyLearners,
            MembershipError::TooManyMembers => {
                let most = meridian_store::limits::MEMBERS_MAX;
                EtcdError::TooManyRequests {
                    what: format!("the maximum number of members is {most}"),
                }
            }
            MembershipError::NotLearner => EtcdError::NotLearner,
            MembershipError::LearnerNotReady => EtcdError::LearnerNotReady,
            MembershipError::NotEnoughStarted => EtcdError::NotEnoughStartedMembers,
            MembershipError::Unhealthy => EtcdError::UnhealthyCluster,
            MembershipError::AuditRecordsNeeded => EtcdError::AuditRecordsNeeded,
            MembershipError::BadTransferee => EtcdError::BadLeaderTransferee { reason: None },
            MembershipError::TransferTimedOut => EtcdError::LeaderTransferTimedOut,
            MembershipError::NotLeader => EtcdError::NotLeader,
            MembershipError::Unavailable(unavailable) => return unavailable.into(),
        }
        .into()
    }
}

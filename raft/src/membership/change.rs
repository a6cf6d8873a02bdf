//! The membership changes and their errors.

use meridian_record::peer;

use crate::location::Location;
use crate::unavailable::Unavailable;

/// Why a membership change failed. `Display` is etcd's text where etcd has the same error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error("etcdserver: member not found")]
    NotFound,
    /// The id is already in use.
    #[error("etcdserver: member ID already exist")]
    IdExists,
    /// Another member has the same peer URL.
    #[error("etcdserver: Peer URLs already exists")]
    PeerUrlExists,
    /// A URL is not a valid peer URL.
    #[error("etcdserver: given member URLs are invalid")]
    InvalidUrls,
    /// The cluster has the maximum number of learners according to the settings.
    #[error("etcdserver: too many learner members in cluster")]
    TooManyLearners,
    /// The cluster has the maximum number of members.
    #[error("meridian: the cluster has the maximum number of members")]
    TooManyMembers,
    /// The member is already a voter.
    #[error("etcdserver: can only promote a learner member")]
    NotLearner,
    /// The learner's log is too far behind.
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// Too few of the remaining voters have started.
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// Too few voters are connected.
    #[error("etcdserver: unhealthy cluster")]
    Unhealthy,
    /// The target of a leadership transfer is not a voter.
    #[error("etcdserver: bad leader transferee")]
    BadTransferee,
    /// The leadership transfer took too long.
    #[error("etcdserver: request timed out, leader transfer took too long")]
    TransferTimedOut,
    /// This member is not the leader.
    #[error("etcdserver: not leader")]
    NotLeader,
    /// The removal would leave too few copies of parts of audit trails.
    #[error(
        "meridian: the member has audit records that the remaining voters have not fetched yet"
    )]
    AuditRecordsNeeded,
    /// Temporarily unavailable.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

impl MembershipError {
    const CODES: [Self; 14] = [
        Self::NotFound,
        Self::IdExists,
        Self::PeerUrlExists,
        Self::InvalidUrls,
        Self::TooManyLearners,
        Self::TooManyMembers,
        Self::NotLearner,
        Self::LearnerNotReady,
        Self::NotEnoughStarted,
        Self::Unhealthy,
        Self::BadTransferee,
        Self::TransferTimedOut,
        Self::NotLeader,
        Self::AuditRecordsNeeded,
    ];

    /// The code in the peer protocol; zero means success.
    pub(crate) fn to_wire(self) -> u32 {
        let position = Self::CODES.iter().position(|code| *code == self);
        position.map_or(u32::MAX, |position| position as u32 + 1)
    }

    pub(crate) fn from_wire(code: u32) -> Self {
        let position = (code as usize).wrapping_sub(1);
        Self::CODES.get(position).copied().unwrap_or(Self::Unavailable(Unavailable::OutcomeUnknown))
    }
}

/// A member to add.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewMember {
    /// Its id, never used before.
    pub id: u64,
    /// The name with which it will be started; empty if unknown.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// Whether it stays a learner.
    pub learner: bool,
    /// Where it must run.
    pub location: Location,
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Add(NewMember),
    /// Makes a learner a voter.
    Promote(u64),
    /// Removes a member for good.
    Remove(u64),
    /// Replaces the peer URLs of a member.
    Update {
        id: u64,
        peer_urls: Vec<String>,
    },
}

impl Change {
    /// Encodes the change for the peer protocol.
    pub(crate) fn to_wire(&self, timeout_ms: u64) -> peer::MembershipChange {
        use peer::membership_change::Change as Wire;
        let peer = |id: u64, peer_urls: &[String]| peer::Peer {
            id,
            peer_urls: peer_urls.to_vec(),
            ..peer::Peer::default()
        };
        let change = match self {
            Self::Add(new) => Wire::Add(peer::AddMember {
                peer: Some(peer::Peer {
                    region: new.location.region.clone(),
                    zone: new.location.zone.clone(),
                    planned_name: new.name.clone(),
                    ..peer(new.id, &new.peer_urls)
                }),
                learner: new.learner,
            }),
            Self::Promote(id) => Wire::Promote(*id),
            Self::Remove(id) => Wire::Remove(*id),
            Self::Update { id, peer_urls } => Wire::Update(peer(*id, peer_urls)),
        };
        peer::MembershipChange { change: Some(change), timeout_ms }
    }

    /// Decodes a change; `None` if it is incomplete.
    pub(crate) fn from_wire(change: peer::MembershipChange) -> Option<Self> {
        use peer::membership_change::Change as Wire;
        Some(match change.change? {
            Wire::Add(add) => {
                let peer = add.peer?;
                Self::Add(NewMember {
                    id: peer.id,
                    name: peer.planned_name,
                    peer_urls: peer.peer_urls,
                    learner: add.learner,
                    location: Location { region: peer.region, zone: peer.zone },
                })
            }
            Wire::Promote(id) => Self::Promote(id),
            Wire::Remove(id) => Self::Remove(id),
            Wire::Update(peer) => Self::Update { id: peer.id, peer_urls: peer.peer_urls },
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn encoded_errors_can_be_decoded() {
        for error in MembershipError::CODES {
            assert_ne!(error.to_wire(), 0);
            assert_eq!(MembershipError::from_wire(error.to_wire()), error);
        }
        let unknown = MembershipError::from_wire(99);
        assert!(matches!(unknown, MembershipError::Unavailable(_)));
    }

    #[test]
    fn encoded_changes_can_be_decoded() {
        let urls = vec!["http://a:1".to_owned()];
        for change in [
            Change::Add(NewMember {
                id: 1,
                name: "m2".into(),
                peer_urls: urls.clone(),
                learner: true,
                location: Location { region: "eu".into(), zone: "a".into() },
            }),
            Change::Promote(2),
            Change::Remove(3),
            Change::Update { id: 4, peer_urls: urls },
        ] {
            assert_eq!(Change::from_wire(change.to_wire(5)).unwrap(), change);
        }
        assert!(Change::from_wire(peer::MembershipChange::default()).is_none());
    }
}

//! The members of the cluster, as far as this member knows, and the check whether another member may connect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use meridian_core::host::{Host, Hosts};
use meridian_core::level;
use meridian_core::revision::LogId;
use meridian_core::view::ClusterView;
use meridian_record::peer::{Hello, HelloRefusal, Lane, Replacement};
use meridian_storage::mutant;
use meridian_storage::store::Store;

use crate::location::{Location, LocationMismatch};
use crate::replacement;
use crate::settings::Provenance;
use crate::status::Peer;
use crate::type_config::{StoredMembership, to_domain};

/// The identity of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster_id: u64,
    pub member_id: u64,
    /// The random number that was stored in the data directory when it was created.
    pub instance: u64,
}

/// The known members. Clones share their state; a task that follows openraft sets the newest membership.
#[derive(Clone)]
pub struct Roster {
    identity: Identity,
    location: Arc<Location>,
    store: Store,
    newest: Arc<ArcSwap<StoredMembership>>,
    /// The membership that returns if the newest one is undone.
    committed: Arc<ArcSwap<StoredMembership>>,
    /// Whether a membership since the start has contained this member.
    was_listed: Arc<AtomicBool>,
}

impl Roster {
    /// Creates a roster with the membership from the loaded state.
    pub fn new(
        identity: Identity,
        location: Location,
        store: Store,
        membership: StoredMembership,
    ) -> Self {
        let is_listed = membership.membership().get_node(&identity.member_id).is_some();
        Self {
            identity,
            location: Arc::new(location),
            store,
            committed: Arc::new(ArcSwap::from_pointee(membership.clone())),
            newest: Arc::new(ArcSwap::from_pointee(membership)),
            was_listed: Arc::new(is_listed.into()),
        }
    }

    /// The identity of this member.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Where this member runs.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// The level of the record formats that all members support.
    pub fn level(&self) -> u32 {
        self.store.cluster().level()
    }

    /// The last entry that this member has applied.
    pub fn applied(&self) -> LogId {
        self.store.applied()
    }

    /// The name of a member for the log; its id if it has none yet.
    pub fn name_of(&self, member: u64) -> String {
        let peers = self.peers();
        let name = peers.iter().find(|peer| peer.id == member).map(Peer::any_name);
        name.filter(|name| !name.is_empty()).map_or_else(|| format!("{member:x}"), Into::into)
    }

    /// Sets the newest membership.
    pub fn update(&self, membership: Arc<StoredMembership>) {
        let is_listed = membership.membership().get_node(&self.identity.member_id).is_some();
        self.newest.store(membership);
        self.was_listed.fetch_or(is_listed, Ordering::Release);
    }

    /// Sets the last membership that is known to be committed.
    pub fn update_committed(&self, membership: Arc<StoredMembership>) {
        self.committed.store(membership);
    }

    /// The newest membership.
    pub fn membership(&self) -> Arc<StoredMembership> {
        self.newest.load_full()
    }

    /// The log index of the newest membership; zero if there is none.
    pub fn membership_index(&self) -> u64 {
        self.newest.load().log_id().as_ref().map_or(0, |id| to_domain(id).index)
    }

    /// The index of the membership that this member names in a handshake.
    ///
    /// A peer with a later membership that lacks this member concludes that it was removed. That
    /// is wrong if both memberships predate its admission, so a member that is still catching up
    /// to its admission names none.
    pub fn index_for_handshake(&self) -> u64 {
        let is_admitted =
            self.was_listed.load(Ordering::Acquire) || self.is_published(self.identity.member_id);
        if is_admitted { self.membership_index() } else { 0 }
    }

    /// The records of the hosts, as far as this member has applied the log.
    pub fn hosts(&self) -> Arc<Hosts> {
        self.store.cluster().hosts()
    }

    /// Whether a member was the last one of a host that is retired.
    pub fn is_retired(&self, member: u64) -> bool {
        self.hosts().of_member(member).is_some_and(Host::is_retired)
    }

    /// All members, and the index of their membership. `None` while that may still be undone.
    pub fn committed_peers(&self) -> Option<(u64, Vec<Peer>)> {
        let index = self.membership_index();
        let is_committed = (1..=self.applied().index).contains(&index);
        let peers = self.peers();
        (is_committed && index == self.membership_index()).then_some((index, peers))
    }

    /// All members, ordered by id, with the data that they published.
    pub fn peers(&self) -> Vec<Peer> {
        let membership = self.membership();
        let published: BTreeMap<u64, _> =
            self.store.cluster().members().into_iter().map(|record| (record.id, record)).collect();
        let voters: Vec<u64> = membership.voter_ids().collect();
        membership
            .membership()
            .nodes()
            .map(|(id, address)| {
                let record = published.get(id);
                let voter = voters.contains(id);
                let Location { region, zone } = address.location.clone();
                let (name, planned_name) = address.names();
                Peer {
                    id: *id,
                    name: record.map_or(name, |record| &record.name).to_owned(),
                    peer_urls: address.peer_urls.clone(),
                    client_urls: record.map(|r| r.client_urls.clone()).unwrap_or_default(),
                    learner: !voter && !address.joining,
                    voter,
                    started: record.is_some() || !name.is_empty(),
                    region: record.map_or(region, |record| record.region.clone()),
                    zone: record.map_or(zone, |record| record.zone.clone()),
                    planned_name: record.map_or(planned_name, |_| "").to_owned(),
                }
            })
            .collect()
    }

    /// Whether these members are a majority of the voters; of both sets, during a change.
    pub fn is_quorum(&self, members: &BTreeSet<u64>) -> bool {
        let has_majority =
            |voters: &BTreeSet<u64>| voters.intersection(members).count() > voters.len() / 2;
        self.membership().membership().get_joint_config().iter().all(has_majority)
    }

    /// Whether the membership has a member with this peer URL.
    pub fn is_listed_at(&self, id: u64, url: &str) -> bool {
        let membership = self.membership();
        let address = membership.membership().get_node(&id);
        address.is_some_and(|address| address.peer_urls.iter().any(|listed| listed == url))
    }

    /// The random number of the data directory that a member has published; zero if there is none.
    pub fn instance_of(&self, id: u64) -> u64 {
        let members = self.store.cluster().members();
        members.iter().find(|record| record.id == id).map_or(0, |record| record.instance)
    }

    /// Whether a member has published its record, as far as this member has applied the log.
    pub fn is_published(&self, id: u64) -> bool {
        let members = self.store.cluster().members();
        members.iter().any(|record| record.id == id)
    }

    /// Checks whether a member may connect to this one.
    pub fn admits(&self, hello: &Hello) -> Result<(), (HelloRefusal, String)> {
        let identity = self.identity;
        if hello.cluster_id != identity.cluster_id {
            let text = format!(
                "it belongs to cluster {:x}, member {:x} to cluster {:x}",
                identity.cluster_id, hello.member_id, hello.cluster_id
            );
            return Err((HelloRefusal::WrongCluster, text));
        }
        if hello.to_member_id != 0 && hello.to_member_id != identity.member_id {
            let text = format!(
                "this is member {:x}, not member {:x}",
                identity.member_id, hello.to_member_id
            );
            return Err((HelloRefusal::WrongMember, text));
        }
        self.admits_instance(hello.member_id, hello.instance)?;
        self.admits_location(hello.member_id, &hello.region, &hello.zone)?;
        if hello.lane() == Lane::Requests {
            self.admits_region(hello.member_id, &hello.region)?;
        }
        let membership = self.membership();
        let known = membership.membership().get_node(&hello.member_id).is_some();
        // Before the cluster is created there are no known members, and all are accepted.
        if known || membership.log_id().is_none() {
            return Ok(());
        }

        // A removal that is not committed may be undone. The member may even have become the leader
        // of those that never got that entry, and only it can then replace the entry here.
        // The applied index cannot tell: it also passes an entry that was replaced.
        if self.committed.load().membership().get_node(&hello.member_id).is_some() {
            return Ok(());
        }

        if self.is_retired(hello.member_id) {
            let text = format!("member {:x} was removed from the cluster", hello.member_id);
            return Err((HelloRefusal::Removed, text));
        }
        // The other member knows a newer membership; this member may have been down when it was added.
        if hello.membership_index > self.membership_index() {
            return Ok(());
        }
        let is_newer_here = hello.membership_index < self.membership_index();
        // The refusal `Removed` stops a member for good, so it requires a committed removal.
        let is_committed = self.store.applied().index >= self.membership_index();
        if hello.membership_index > 0 && is_newer_here && is_committed {
            let text = format!("member {:x} was removed from the cluster", hello.member_id);
            return Err((HelloRefusal::Removed, text));
        }
        let text =
            format!("member {:x} is not in this member's list of members (yet)", hello.member_id);
        Err((HelloRefusal::UnknownMember, text))
    }

    /// The message to a member of another cluster, if this cluster replaces that one.
    pub fn replacement_of(&self, provenance: &Provenance, cluster: u64) -> Option<Replacement> {
        replacement::announce(&self.store, provenance, self.identity.cluster_id, cluster)
    }

    /// Whether another cluster has replaced this one.
    pub fn is_replaced_by(&self, cluster: u64, replacement: &Replacement) -> bool {
        replacement::is_valid(&self.store, self.identity.cluster_id, cluster, replacement)
    }

    /// The message to a member of any other cluster.
    pub fn proof_of_data(&self) -> Option<Replacement> {
        replacement::prove_data(&self.store, self.identity.cluster_id)
    }

    /// Whether this cluster is muted, and must stop because `cluster` has answered in the place of a member.
    pub fn gives_way(&self, member: u64, url: &str, cluster: u64, proof: &Replacement) -> bool {
        self.is_listed_at(member, url)
            && replacement::gives_way(&self.store, member, cluster, proof)
    }

    /// Checks that a member runs where it was added for.
    pub fn check_location(&self, member: u64, actual: &Location) -> Result<(), LocationMismatch> {
        let membership = self.membership();
        let address = membership.membership().get_node(&member);
        address.map_or(Ok(()), |address| address.location.check(actual))
    }

    /// As [`Roster::check_location`], for a handshake.
    pub fn admits_location(
        &self,
        member: u64,
        region: &str,
        zone: &str,
    ) -> Result<(), (HelloRefusal, String)> {
        let actual = Location { region: region.into(), zone: zone.into() };
        self.check_location(member, &actual).map_err(|mismatch| {
            let text = format!("member {member:x} {mismatch}");
            (HelloRefusal::WrongLocation, text)
        })
    }

    /// Checks that the data of all tenants may be sent to a member in a region. This is not for connections on which this member gets
    /// entries or votes: its rules may be old.
    pub fn admits_region(&self, member: u64, region: &str) -> Result<(), (HelloRefusal, String)> {
        self.store.cluster().check_residency(region).map_err(|rejection| {
            let text = format!(
                "member {} gets no data: {rejection}. Start it with --region in an allowed region, or remove it",
                self.name_of(member)
            );
            (HelloRefusal::Residency, text)
        })
    }

    /// Checks that the version in a handshake can read the records of this cluster.
    pub fn admits_version(&self, version: &str) -> Result<(), (HelloRefusal, String)> {
        let needed = self.level();
        if can_read(version, needed) {
            return Ok(());
        }
        let text = format!(
            "this cluster has finished its upgrade to level {needed} of the record formats, which an earlier version cannot read. \
             Start the member with version {}",
            env!("CARGO_PKG_VERSION")
        );
        Err((HelloRefusal::Protocol, text))
    }

    /// Checks that a member still has the data directory that it published.
    pub fn admits_instance(
        &self,
        member: u64,
        instance: u64,
    ) -> Result<(), (HelloRefusal, String)> {
        let published = self.store.cluster().members().into_iter().find(|r| r.id == member);
        let Some(record) = published else {
            return Ok(());
        };
        if mutant::is_on("wiped-disk-admitted") {
            return Ok(());
        }
        if record.instance == 0 || record.instance == instance {
            return Ok(());
        }
        let text = format!(
            "member {member:x} has another data directory than before. If it lost its old one, remove it and add it as \
             a new member. If its cluster was created again with the same flags, use another \
             --initial-cluster-token"
        );
        Err((HelloRefusal::ReusedId, text))
    }
}

/// Whether a version supports a level. Versions before 0.2.0 name none in a handshake, so lower levels cannot be checked.
fn can_read(version: &str, needed: u32) -> bool {
    needed < level::VERSION_0_2_0 || level::of(version) >= needed
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_storage::history::{self, History};
    use meridian_storage::machine::{Machine, Settings};

    use super::*;
    use crate::encoding::{decode_stored_membership, initial_membership};
    use crate::settings::MemberAddress;

    #[test]
    fn an_earlier_version_is_admitted_until_the_upgrade_is_finished() {
        assert!(can_read("0.1.1", level::VERSION_0_1_1));
        assert!(!can_read("0.1.1", level::VERSION_0_2_0));
        let own = level::with_level("0.2.0");
        assert!(can_read(&own, level::NEWEST));
        assert!(!can_read(&own, level::NEWEST + 1));
    }

    #[test]
    fn memberships_from_before_an_admission_prove_no_removal() {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history, Settings::default());
        machine.advance(LogId { term: 2, index: 20 });
        machine.publish();
        let membership = |index, ids: &[u64]| {
            let member =
                |id: &u64| MemberAddress { id: *id, name: String::new(), peer_urls: vec![] };
            let members: Vec<_> = ids.iter().map(member).collect();
            let encoded = initial_membership(LogId { term: 2, index }, &members).unwrap();
            decode_stored_membership(Some(&encoded)).unwrap()
        };
        let roster = |member_id, index| {
            let identity = Identity { cluster_id: 7, member_id, instance: member_id };
            Roster::new(identity, Location::default(), machine.store(), membership(index, &[1]))
        };
        let (lagging, new) = (roster(1, 9), roster(2, 5));
        let answer = || {
            let membership_index = new.index_for_handshake();
            let hello = Hello { cluster_id: 7, member_id: 2, membership_index, ..Hello::default() };
            lagging.admits(&hello).map_err(|(refusal, _)| refusal)
        };

        assert_eq!(answer(), Err(HelloRefusal::UnknownMember));
        new.update(Arc::new(membership(12, &[1, 2])));
        assert_eq!(answer(), Ok(()));
        lagging.update(Arc::new(membership(15, &[1])));
        assert_eq!(answer(), Err(HelloRefusal::Removed));
    }

    #[test]
    fn a_member_is_removed_only_when_its_removal_is_committed() {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history, Settings::default());
        let member = MemberAddress { id: 1, name: String::new(), peer_urls: vec![] };
        let removal = LogId { term: 2, index: 9 };
        let membership = initial_membership(removal, &[member]).unwrap();
        let membership = decode_stored_membership(Some(&membership)).unwrap();
        let identity = Identity { cluster_id: 7, member_id: 1, instance: 1 };
        let roster = Roster::new(identity, Location::default(), machine.store(), membership);
        let hello = Hello {
            cluster_id: 7,
            member_id: 2,
            instance: 2,
            membership_index: 5,
            ..Hello::default()
        };
        let refusal = || roster.admits(&hello).unwrap_err().0;
        machine.advance(LogId { term: 2, index: 8 });
        machine.publish();
        assert_eq!(refusal(), HelloRefusal::UnknownMember);
        machine.advance(removal);
        machine.publish();
        assert_eq!(refusal(), HelloRefusal::Removed);
    }

    #[test]
    fn a_member_whose_removal_may_still_be_undone_can_connect() {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history, Settings::default());
        let membership = |index, ids: &[u64]| {
            let member =
                |id: &u64| MemberAddress { id: *id, name: String::new(), peer_urls: vec![] };
            let members: Vec<_> = ids.iter().map(member).collect();
            let encoded = initial_membership(LogId { term: 2, index }, &members).unwrap();
            decode_stored_membership(Some(&encoded)).unwrap()
        };
        let identity = Identity { cluster_id: 7, member_id: 1, instance: 1 };
        let roster =
            Roster::new(identity, Location::default(), machine.store(), membership(3, &[1, 3]));
        roster.update_committed(Arc::new(membership(5, &[1, 2])));
        roster.update(Arc::new(membership(9, &[1])));
        let answer = |member_id| {
            let hello = Hello { cluster_id: 7, member_id, membership_index: 5, ..Hello::default() };
            roster.admits(&hello).map_err(|(refusal, _)| refusal)
        };

        assert_eq!(answer(2), Ok(()));
        assert_eq!(answer(3), Err(HelloRefusal::UnknownMember), "it was removed earlier");

        machine.advance(LogId { term: 3, index: 9 });
        machine.publish();
        assert_eq!(answer(2), Ok(()), "another entry may have taken the place of the removal");

        roster.update_committed(Arc::new(membership(9, &[1])));
        assert_eq!(answer(2), Err(HelloRefusal::Removed));
    }
}

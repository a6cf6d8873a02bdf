//! All faults except disk faults, one per function. Each function draws the parameters from the seed, injects the fault
//! and schedules its end.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_domain::intent::Intent;
use meridian_domain::view::View;
use meridian_raft::VoteChange;
use meridian_simulated::network::{LinkQuality, is_same_region};
use meridian_simulated::world;
use tokio::time::Instant;

use super::cluster::MembershipChange;
use super::member::ServingMember;
use super::nemesis::{Action, Nemesis};
use super::record::TENANTS;
use super::requests;

/// The maximum number of members at the same time.
const MEMBERS_MAX: usize = 7;

impl Nemesis {
    /// Adds a fault to the trace.
    pub(super) fn trace(&self, text: impl FnOnce() -> String) {
        world::current().record(25, &[self.injected_faults], text);
    }

    /// The number of voters: the minimum over the memberships that the members know. It shows whether a quorum remains
    /// when one member loses its disk.
    pub(super) fn voters(&self) -> usize {
        let serving = self.cluster.record.serving_members();
        let count = |member: &ServingMember| {
            let members = member.replica.status().members;
            members.iter().filter(|peer| peer.voter).count()
        };
        serving.iter().map(count).min().unwrap_or(0)
    }

    /// Selects the member for a fault. With a probability of at least one half this is the leader, if there is one.
    pub(super) fn target(&mut self) -> Option<usize> {
        let running = self.cluster.running_members();
        let leader = self
            .cluster
            .record
            .serving_members()
            .iter()
            .find(|serving| serving.replica.status().is_leader)
            .map(|serving| serving.number);
        if self.rng.below(2) == 0 && leader.is_some() {
            return leader;
        }
        self.rng.one_of(&running).copied()
    }

    pub(super) fn stop_member(&mut self, power_loss: bool) {
        let Some(number) = self.target() else { return };
        self.cluster.record.count(if power_loss { "power losses" } else { "kills" });
        self.cluster.kill(number, power_loss);
        let after = self.rng.between(50, 4_000);
        self.schedule(after, Action::StartMember(number));
        if power_loss && self.plan.regions > 1 {
            self.cut_power_of_region(number, after);
        }
    }

    /// Cuts the power of all other members in the region of a member.
    fn cut_power_of_region(&mut self, number: usize, after: u64) {
        let regions = self.plan.regions;
        for other in self.cluster.running_members() {
            if other != number && is_same_region(regions, number as u64, other as u64) {
                self.trace(|| format!("m{other} is in the same region and loses power, too"));
                self.cluster.kill(other, true);
                self.schedule(after, Action::StartMember(other));
            }
        }
    }

    pub(super) fn cut_power_during_writes(&mut self) {
        let Some(number) = self.target() else { return };
        let changes = self.rng.between(1, 60);
        self.trace(|| format!("m{number} loses power after {changes} more disk operations"));
        self.cluster.add_disk_fault(number);
        if let Some(member) = self.cluster.members.get(number) {
            let at = member.disk.inner.changes() + changes;
            member.disk.inner.power_off_at(at);
        }
        self.cluster.record.count("power losses during writes");
        self.schedule(2_000, Action::CutPower(number));
    }

    pub(super) fn cut_all_power(&mut self) {
        self.trace(|| "all members lose power".into());
        self.cluster.record.count("power losses of all members");
        for number in self.cluster.running_members() {
            self.cluster.kill(number, true);
            let after = self.rng.between(50, 3_000);
            self.schedule(after, Action::StartMember(number));
        }
    }

    pub(super) fn pause_member(&mut self) {
        let Some(number) = self.target() else { return };
        let time = self.rng.between(50, 8_000);
        self.trace(|| format!("m{number} is paused for {time} ms"));
        if let Some(host) = self.cluster.members.get(number).and_then(|member| member.host.clone())
        {
            host.pause();
            self.cluster.record.count("pauses");
            self.schedule(time, Action::ResumeMember(number));
        }
    }

    /// Suspends a virtual machine: its clock stops, so the member does not notice that time has passed. Clients send
    /// requests shortly before it resumes, so the member handles these first.
    pub(super) fn suspend_member(&mut self) {
        let Some(number) = self.target() else { return };
        let time = self.rng.between(500, 6_000);
        self.trace(|| format!("m{number} and its clock are suspended for {time} ms"));
        if let Some(host) = self.cluster.members.get(number).and_then(|member| member.host.clone())
        {
            host.suspend();
            self.cluster.record.count("suspensions");
            self.schedule(time.saturating_sub(200), Action::AllowOperations);
            self.schedule(time, Action::ResumeMember(number));
        }
    }

    /// Cuts the power of all members, and that of one member again as soon as it has voted. In a cluster with three
    /// voters, the links between the other members are cut, so a candidate needs the vote of this member.
    pub(super) fn cut_power_after_vote(&mut self) {
        let Some(voter) = self.target() else { return };
        let serving = self.cluster.record.serving_members();
        let terms = serving.iter().map(|member| member.replica.status().term);
        let term = terms.max().unwrap_or(0);
        if self.voters() == 3 {
            let others = self.cluster.current_members().into_iter().filter(|n| *n != voter);
            let others: Vec<u64> = others.map(|n| n as u64 + 1).collect();
            let network = &world::current().network;
            for from in &others {
                for to in others.iter().filter(|to| *to != from) {
                    network.set_link(*from, *to, |quality| quality.cut = true);
                }
            }
            let time = self.rng.between(2_000, 5_000);
            self.schedule(time, Action::RestoreLinks);
        }
        self.trace(|| format!("all members lose power, and m{voter} again after it has voted"));
        self.cluster.awaited_vote = Some((voter, term));
        for number in self.cluster.running_members() {
            self.cluster.kill(number, true);
            let after = self.rng.between(20, 200);
            self.schedule(after, Action::StartMember(number));
        }
    }

    /// Cuts the links between a member that has just voted and one other member, possibly the candidate that got the
    /// vote. If the member forgot its vote, it can then vote for another candidate in the same term.
    pub(super) fn disconnect_from_one(&mut self, number: usize) {
        let others = self.cluster.current_members().into_iter().filter(|n| *n != number);
        let others: Vec<usize> = others.collect();
        let Some(one) = self.rng.one_of(&others) else {
            return;
        };
        let (one, number) = (*one as u64 + 1, number as u64 + 1);
        let network = &world::current().network;
        network.set_link(one, number, |quality| quality.cut = true);
        network.set_link(number, one, |quality| quality.cut = true);
        let time = self.rng.between(2_000, 5_000);
        self.schedule(time, Action::RestoreLinks);
    }

    /// Isolates a member until the others have purged log entries that it needs. It must then install a snapshot while
    /// it is running.
    pub(super) fn isolate_until_purge(&mut self) {
        let Some(one) = self.target() else { return };
        let time = self.rng.between(1_500, 5_000);
        self.trace(|| format!("m{one} is isolated for {time} ms, until it needs a snapshot"));
        let network = &world::current().network;
        for other in self.cluster.current_members().into_iter().filter(|n| *n != one) {
            let (one, other) = (one as u64 + 1, other as u64 + 1);
            network.set_link(one, other, |quality| quality.cut = true);
            network.set_link(other, one, |quality| quality.cut = true);
        }
        self.cluster.record.count("isolations until a purge");
        self.schedule(time / 2, Action::AllowOperations);
        self.schedule(time - 300, Action::CreateAllSnapshots);
        self.schedule(time, Action::RestoreLinks);
    }

    pub(super) fn partition_network(&mut self) {
        let hosts: Vec<u64> =
            self.cluster.current_members().iter().map(|n| *n as u64 + 1).collect();
        let (Some(one), kind) = (self.target(), self.rng.below(5)) else {
            return;
        };
        let one = one as u64 + 1;
        let mut cut: Vec<(u64, u64)> = vec![];
        let others = || hosts.iter().copied().filter(|host| *host != one);
        match kind {
            0 => cut.extend(others().flat_map(|other| [(one, other), (other, one)])),
            1 => cut.extend(others().map(|other| (one, other))),
            2 => cut.extend(others().map(|other| (other, one))),
            3 => {
                let other = self.rng.one_of(&hosts).copied().unwrap_or(one);
                cut.extend([(one, other), (other, one)]);
            }
            _ => {
                let sides: BTreeMap<u64, bool> =
                    hosts.iter().map(|host| (*host, self.rng.below(2) == 0)).collect();
                let regions = self.plan.regions;
                let side = |host: &u64| match regions {
                    1 => sides.get(host).copied(),
                    _ => Some(is_same_region(regions, one, *host)),
                };
                for a in &hosts {
                    cut.extend(hosts.iter().filter(|b| side(a) != side(b)).map(|b| (*a, *b)));
                }
            }
        }
        let time = self.rng.between(300, 8_000);
        self.trace(|| format!("links cut for {time} ms: {cut:?}"));
        for (from, to) in cut {
            let network = &world::current().network;
            network.set_link(from, to, |quality| quality.cut = true);
        }
        self.cluster.record.count("partitions");
        self.schedule(time, Action::RestoreLinks);
    }

    pub(super) fn degrade_network(&mut self) {
        let quality = LinkQuality {
            latency_us: *self
                .rng
                .one_of(&[(1_000, 200_000), (50_000, 500_000), (100, 2_000_000)])
                .unwrap_or(&(1_000, 200_000)),
            lost: self.rng.below(300_000),
            duplicated: self.rng.below(300_000),
            reordered: self.rng.below(300_000),
            ..LinkQuality::default()
        };
        let time = self.rng.between(500, 5_000);
        self.trace(|| format!("all links have another quality for {time} ms: {quality:?}"));
        world::current().network.set_default_quality(quality);
        self.cluster.record.count("degraded networks");
        self.schedule(time, Action::RestoreLinkQuality);
    }

    /// Delays everything that one member sends to another for a while. Then all of it arrives at once.
    pub(super) fn delay_link(&mut self) {
        let members = self.cluster.current_members();
        let from = self.rng.one_of(&members).copied();
        let (Some(from), Some(to)) = (from, self.target()) else {
            return;
        };
        let time = self.rng.between(200, 5_000);
        self.trace(|| format!("the link from m{from} to m{to} has a latency of {time} ms"));
        let network = &world::current().network;
        network.set_link(from as u64 + 1, to as u64 + 1, |quality| {
            quality.latency_us = (time * 900, time * 1_000);
        });
        self.cluster.record.count("delayed links");
        self.schedule(time, Action::RestoreLinks);
    }

    /// Removes a damaged member from the cluster. A new member is added if fewer than three remain.
    pub(super) fn replace_member(&mut self, number: usize) {
        self.cluster.record.count("damaged members replaced");
        let serving = self.cluster.record.serving_members();
        let Some(contact) = serving.first() else {
            // No member is available for the request. Try again later.
            self.schedule(500, Action::ReplaceMember(number));
            return;
        };
        self.cluster.change(contact, MembershipChange::Remove(number));
        if let Some(member) = self.cluster.members.get_mut(number) {
            member.removed = true;
        }
    }

    /// Moves a vote from a voter to a learner in one joint change, as the placement controller does. Returns false if there
    /// is no learner.
    pub(super) fn move_vote(&self, leader: &ServingMember) -> bool {
        let members = leader.replica.status().members;
        let learner = members.iter().find(|peer| peer.learner);
        let mut voters = members.iter().filter(|peer| peer.voter);
        let voter = voters.find(|peer| peer.id != leader.id);
        let (Some(learner), Some(voter)) = (learner, voter) else {
            return false;
        };
        let (promote, demote) = (learner.id, voter.id);
        self.trace(|| format!("the vote of {demote:x} moves to {promote:x}"));
        let record = std::sync::Arc::clone(&self.cluster.record);
        let replica = leader.replica.clone();
        leader.host.spawn(async move {
            let deadline = Instant::now() + Duration::from_secs(2);
            let change = VoteChange::Swap { promote, demote };
            if replica.change_votes(change, deadline).await.is_ok() {
                record.count("votes moved");
            }
        });
        true
    }

    pub(super) fn transfer_leadership(&mut self) {
        let serving = self.cluster.record.serving_members();
        let Some(leader) = serving.iter().find(|s| s.replica.status().is_leader) else {
            return;
        };
        // This choice needs no random number, so all other faults of a seed stay as they are.
        let moves_vote = self.injected_faults.is_multiple_of(2);
        if moves_vote && !self.is_changing_membership && self.move_vote(leader) {
            return;
        }
        let Some(to) = self.rng.one_of(&serving).map(|s| (s.number, s.id)) else {
            return;
        };
        self.trace(|| format!("leadership is transferred from m{} to m{}", leader.number, to.0));
        self.cluster.record.count("leadership transfers");
        let replica = leader.replica.clone();
        leader.host.spawn(async move {
            let deadline = Instant::now() + Duration::from_secs(2);
            // The result is not needed: a successful transfer is visible in the terms.
            let _: Result<(), _> = replica.transfer_leader(to.1, deadline).await;
        });
    }

    pub(super) fn create_snapshot(&mut self) {
        let serving = self.cluster.record.serving_members();
        if let Some(one) = self.rng.one_of(&serving) {
            self.create_snapshot_on(one);
        }
    }

    pub(super) fn create_snapshot_on(&self, one: &ServingMember) {
        self.trace(|| format!("m{} creates a snapshot", one.number));
        let record = std::sync::Arc::clone(&self.cluster.record);
        let replica = one.replica.clone();
        one.host.spawn(async move {
            if replica.snapshot().await.is_ok() {
                record.count("snapshots");
            }
        });
    }

    pub(super) fn compact_history(&mut self) {
        let serving = self.cluster.record.serving_members();
        let Some(one) = self.rng.one_of(&serving).cloned() else {
            return;
        };
        let number = usize::from(self.rng.below(3) == 0);
        let name = TENANTS.get(number).copied().unwrap_or_default();
        let Some(tenant) = one.store.tenant_named(name) else {
            return;
        };
        // Compact only revisions that are recorded, because the invariants need the complete history.
        let low = tenant.view().compacted();
        let high = self.cluster.record.last_revision(number) - 1;
        if high <= low {
            return;
        }
        let offset = self.rng.below(((high - low) as u64).min(400)) as i64;
        let revision = high - offset;
        self.trace(|| {
            format!("the history of tenant {number} is compacted at revision {revision}")
        });
        let record = std::sync::Arc::clone(&self.cluster.record);
        let write = requests::write(one.clone(), name, Intent::Compact { revision }, None);
        one.host.spawn(async move {
            if write.await.is_ok() {
                record.count("compactions");
            }
        });
    }

    pub(super) fn change_membership(&mut self) {
        if self.is_changing_membership {
            return;
        }
        let members = self.cluster.current_members();
        let kind = self.rng.below(4);
        if kind == 0 && members.len() < MEMBERS_MAX {
            self.add_member(true);
            return;
        }
        if kind == 1 && members.len() < MEMBERS_MAX {
            self.add_member(false);
            return;
        }
        let serving = self.cluster.record.serving_members();
        let Some(contact) = self.rng.one_of(&serving).cloned() else {
            return;
        };
        let Some(number) = self.rng.one_of(&members).copied() else {
            return;
        };
        if kind == 2 {
            self.is_changing_membership = true;
            self.cluster.change(&contact, MembershipChange::Promote(number));
        } else if members.len() > 3 && self.voters() > 3 && !self.has_injected_data_loss {
            self.is_changing_membership = true;
            self.cluster.change(&contact, MembershipChange::Remove(number));
        }
    }

    pub(super) fn add_member(&mut self, is_voter: bool) {
        let serving = self.cluster.record.serving_members();
        let Some(contact) = self.rng.one_of(&serving).cloned() else {
            return;
        };
        let number = self.cluster.create_member();
        self.is_changing_membership = true;
        self.cluster.change(&contact, MembershipChange::Add(number, is_voter));
        self.cluster.start(number);
    }

    pub(super) fn jump_clock(&mut self) {
        let Some(number) = self.target() else { return };
        let offset_ms = self.rng.between(0, 7_200_000) as i64 - 3_600_000;
        self.trace(|| format!("the wall clock of m{number} jumps to an offset of {offset_ms} ms"));
        if let Some(member) = self.cluster.members.get(number) {
            member.clock.set(offset_ms);
        }
        self.cluster.record.count("clock jumps");
    }
}

//! The simulated cluster: starts and kills its members, and changes its membership.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_domain::command::{AdminCommand, MemberRecord};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_raft::{Expelled, MemberAddress, MembershipError, identity};
use meridian_simulated::random::SeededRng;
use meridian_simulated::world;
use meridian_tasks::{Context, LocalMember as _};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::disk::{FlushDuration, SlowDisk};
use super::durable_vote;
use super::member::{ClusterSettings, Member, MemberFailure, ServingMember, StartError};
use super::new_member_reader;
use super::placement;
use super::plan::Plan;
use super::record::Record;
use super::requests::WallClock;

/// The capacity of the event channel. No run has that many events waiting.
const EVENTS_MAX: usize = 4096;
/// The timeout of a membership change.
const CHANGE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// An event that the cluster reports to the nemesis.
pub enum Event {
    /// The start of a member succeeded or failed. Contains its number and incarnation.
    Started(usize, u64, Result<ServingMember, StartError>),
    /// A running member failed and must be restarted.
    Failed(MemberFailure),
    /// The member in [`Cluster::awaited_vote`] has voted. Contains its number and incarnation.
    Voted(usize, u64),
    /// A membership change has finished.
    Changed(MembershipChange, Result<(), MembershipError>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a member: a voter if true, otherwise a learner.
    Add(usize, bool),
    /// Promotes a learner to a voter.
    Promote(usize),
    /// Removes a member permanently.
    Remove(usize),
}

/// All members of the cluster, including stopped and removed ones.
pub struct Cluster {
    /// The members, by number.
    pub members: Vec<Member>,
    /// The record of the run.
    pub record: Arc<Record>,
    /// Events that are not handled yet.
    pub events: mpsc::Receiver<Event>,
    /// Members with an injected disk fault. Errors that they report are expected.
    pub faulty_disks: BTreeSet<usize>,
    /// Members of `faulty_disks` that were starting when the fault was injected. They stay in that set until the end
    /// of that incarnation.
    faulted_while_starting: BTreeSet<usize>,
    /// Members of `faulty_disks` whose disk fault persists over restarts.
    pub persistently_faulty_disks: BTreeSet<usize>,
    /// Members with corrupted data. Only these may report that their data is damaged.
    pub corrupted_disks: BTreeSet<usize>,
    /// A member and a term. When the member runs again and votes in a later term, [`Event::Voted`] is sent.
    pub awaited_vote: Option<(usize, u64)>,
    flush_duration: FlushDuration,
    drift_ppm: u64,
    regions: u64,
    pub settings: Arc<ClusterSettings>,
    event_sender: mpsc::Sender<Event>,
    rng: SeededRng,
}

impl Cluster {
    /// Creates the initial members without starting them. Their ids are derived from their peer URLs and `origin`: the cluster
    /// token, or the origin of a restored cluster.
    pub fn new(plan: &Plan, record: Arc<Record>, mut rng: SeededRng, origin: &str) -> Self {
        let mut members = vec![];
        for number in 0..plan.members {
            let mut member = new_member(number, plan.flush_duration, plan.drift_ppm, &mut rng);
            if plan.old_programs {
                member.level = level::FIRST;
            }
            members.push(member);
        }
        let mut initial_members = vec![];
        for member in &mut members {
            let peer_urls = vec![member.url()];
            member.id = identity::initial_member_id(&peer_urls, origin);
            initial_members.push(MemberAddress {
                id: member.id,
                name: format!("m{}", member.number),
                peer_urls,
            });
        }
        let ids: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
        let (event_sender, events) = mpsc::channel(EVENTS_MAX);
        let (failures, mut receiver) = mpsc::channel(EVENTS_MAX);
        let forwarder = event_sender.clone();
        tokio::spawn(async move {
            while let Some(failure) = receiver.recv().await {
                if forwarder.send(Event::Failed(failure)).await.is_err() {
                    return;
                }
            }
        });
        let settings = ClusterSettings {
            cluster_id: identity::cluster_id(&ids),
            initial_members,
            sizes: plan.sizes,
            heartbeat_ms: plan.heartbeat_ms,
            election_ms: plan.election_ms,
            failures,
        };
        Self {
            members,
            record,
            events,
            faulty_disks: BTreeSet::new(),
            faulted_while_starting: BTreeSet::new(),
            persistently_faulty_disks: BTreeSet::new(),
            corrupted_disks: BTreeSet::new(),
            awaited_vote: None,
            flush_duration: plan.flush_duration,
            drift_ppm: plan.drift_ppm,
            regions: plan.regions,
            settings: Arc::new(settings),
            event_sender,
            rng,
        }
    }

    /// Starts a member, unless it is running or was removed.
    pub fn start(&mut self, number: usize) {
        let Some(member) = self.members.get_mut(number) else {
            return;
        };
        if member.host.is_some() || member.removed {
            return;
        }
        // This simulates a rolling upgrade: at some restart an old program is replaced by the new one, and stays
        // replaced.
        if member.incarnation > 0 && self.rng.below(2) == 0 {
            member.level = level::NEWEST;
        }
        let start_task = member.start(&self.settings);
        let (incarnation, event_sender) = (member.incarnation, self.event_sender.clone());
        world::current().record(4, &[number as u64, incarnation], || {
            format!("m{number} starts, incarnation {incarnation}")
        });
        tokio::spawn(async move {
            // If the member was killed during its start, there is nothing to report.
            if let Ok(started) = start_task.await {
                let _ = event_sender.send(Event::Started(number, incarnation, started)).await;
            }
        });
    }

    /// Kills a member. If `power` is true, its power fails: some of its unflushed data is lost, and its connections are
    /// not closed.
    pub fn kill(&mut self, number: usize, power: bool) {
        let crash_seed = self.rng.any();
        let Some(member) = self.members.get_mut(number) else {
            return;
        };
        let Some(host) = member.host.take() else {
            return;
        };
        world::current().record(5, &[number as u64, u64::from(power)], || {
            let cause = if power { "loses power" } else { "is killed" };
            format!("m{number} {cause}")
        });
        host.within(|| durable_vote::remember(&self.record, member));
        // Invalidate the open files first, so that tasks that are ending cannot write any more.
        if power {
            member.disk.inner.crash(crash_seed);
        } else {
            member.disk.inner.restart();
        }
        host.within(|| self.record.set_serving(number, None));
        host.kill(power);
    }

    /// Handles the result of a start. If the member did not start, returns the reason, so that the caller can start it
    /// again or replace it.
    pub fn handle_start(
        &mut self,
        number: usize,
        incarnation: u64,
        started: Result<ServingMember, StartError>,
    ) -> Option<StartError> {
        let member = self.members.get(number)?;
        if member.incarnation != incarnation || member.host.is_none() {
            // The member was killed in the meantime. Drop it with its own host as the current host.
            if let Ok(serving) = started {
                let host = Arc::clone(&serving.host);
                host.within(move || drop(serving));
            }
            return None;
        }
        match started {
            Ok(serving) => {
                world::current()
                    .record(6, &[number as u64, incarnation], || format!("m{number} serves"));
                let record = MemberRecord {
                    id: member.id,
                    name: format!("m{number}"),
                    instance: member.instance,
                    region: placement::region(self.regions, number),
                    version: match member.level {
                        level::FIRST => "1.0.0".into(),
                        _ => level::with_level("1.1.0"),
                    },
                    ..MemberRecord::default()
                };
                if !serving.parts.joining.is_complete() {
                    let written = self.record.last_revision(0);
                    let reads =
                        new_member_reader::read(Arc::clone(&self.record), serving.clone(), written);
                    serving.host.spawn(reads);
                }
                let published = publish(serving.clone(), record, Arc::clone(&member.caught_up));
                serving.host.spawn(published);
                if !self.persistently_faulty_disks.contains(&number)
                    && !self.faulted_while_starting.remove(&number)
                {
                    self.faulty_disks.remove(&number);
                }
                if !self.corrupted_disks.contains(&number) {
                    durable_vote::check(&self.record, &serving, member.durable_term);
                }
                if let Some((_, term)) = self.awaited_vote.take_if(|(voter, _)| *voter == number) {
                    let mut state = serving.replica.watch_state();
                    let event_sender = self.event_sender.clone();
                    tokio::spawn(async move {
                        if state.wait_for(|state| state.term > term).await.is_ok() {
                            // By then the response with the vote is in transit. On a slow disk, the flush of the vote
                            // may still be in progress.
                            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
                            let _ = event_sender.send(Event::Voted(number, incarnation)).await;
                        }
                    });
                }
                self.record.set_serving(number, Some(serving));
                None
            }
            Err(error) => {
                world::current().record(6, &[number as u64, incarnation], || {
                    format!("m{number} does not start: {}", error.message())
                });
                self.kill(number, false);
                // Disk errors, full disks and power failures do not corrupt data that was flushed. So only members with
                // corrupted data may report damage.
                let is_expected = match &error {
                    StartError::Damaged(_) => self.corrupted_disks.contains(&number),
                    StartError::Failed(_) => self.faulty_disks.contains(&number),
                };
                if !is_expected {
                    let text =
                        format!("m{number} does not start, and no injected fault explains this");
                    self.record.violation(format!("{text}: {}", error.message()));
                }
                Some(error)
            }
        }
    }

    /// Records that a member has a disk fault. Must be called before the fault is injected.
    pub fn add_disk_fault(&mut self, number: usize) {
        self.faulty_disks.insert(number);
        let has_host = self.members.get(number).is_some_and(|member| member.host.is_some());
        let serving_members = self.record.serving_members();
        if has_host && !serving_members.iter().any(|serving| serving.number == number) {
            self.faulted_while_starting.insert(number);
        }
    }

    /// Creates another member without starting it. Returns its number.
    pub fn create_member(&mut self) -> usize {
        let number = self.members.len();
        let mut member = new_member(number, self.flush_duration, self.drift_ppm, &mut self.rng);
        member.id = self.rng.any().max(1);
        self.members.push(member);
        number
    }

    /// The number of initial members. They have the lowest member numbers.
    pub fn initial_member_count(&self) -> usize {
        self.settings.initial_members.len()
    }

    /// The members that are not removed.
    pub fn current_members(&self) -> Vec<usize> {
        let members = self.members.iter().filter(|member| !member.removed);
        members.map(|member| member.number).collect()
    }

    /// The members that are running or starting.
    pub fn running_members(&self) -> Vec<usize> {
        let members = self.members.iter().filter(|member| member.host.is_some());
        members.map(|member| member.number).collect()
    }

    /// Starts a membership change through the given member. The result is reported as [`Event::Changed`].
    pub fn change(&self, via: &ServingMember, change: MembershipChange) {
        let (number, url) = match change {
            MembershipChange::Add(number, _)
            | MembershipChange::Promote(number)
            | MembershipChange::Remove(number) => {
                let Some(member) = self.members.get(number) else {
                    return;
                };
                ((member.number, member.id), member.url())
            }
        };
        world::current().record(7, &[number.0 as u64], || format!("membership: {change:?}"));
        let replica = via.replica.clone();
        let task = via.host.spawn(async move {
            let deadline = Instant::now() + CHANGE_TIMEOUT;
            match change {
                MembershipChange::Add(_, true) => {
                    replica.add_voter(number.1, vec![url], deadline).await
                }
                MembershipChange::Add(_, false) => {
                    replica.add_learner(number.1, vec![url], deadline).await
                }
                MembershipChange::Promote(_) => replica.promote(number.1, deadline).await,
                MembershipChange::Remove(_) => replica.remove(number.1, deadline).await,
            }
        });
        let event_sender = self.event_sender.clone();
        tokio::spawn(async move {
            if let Ok(result) = task.await {
                let _ = event_sender.send(Event::Changed(change, result)).await;
            }
        });
    }

    /// Replaces the disk of a stopped member by an empty one.
    pub fn wipe(&mut self, number: usize) {
        let (instance, seed) = (self.rng.any().max(1), self.rng.any());
        if let Some(member) = self.members.get_mut(number) {
            member.instance = instance;
            member.durable_term = 0;
            member.disk = SlowDisk::new(seed);
            member.disk.set_flush_duration(self.flush_duration);
        }
    }

    /// Kills members that have stopped working by themselves. Returns the members that must be restarted (`false`), and
    /// those that must be replaced because the others reject them: they returned with another disk (`true`).
    pub fn kill_failed_members(&mut self) -> Vec<(usize, bool)> {
        let mut killed = vec![];
        for serving in self.record.serving_members() {
            let state = serving.replica.watch_state().borrow().clone();
            let number = serving.number;
            if let Some(expelled) = state.expelled {
                world::current().record(8, &[number as u64], || {
                    format!("m{number} is rejected by the other members: {expelled:?}")
                });
                if let Some(member) = self.members.get_mut(number) {
                    member.removed = true;
                }
                self.kill(number, false);
                if expelled == Expelled::ReusedId {
                    killed.push((number, true));
                }
            } else if let Some(broken) = state.broken {
                if !self.faulty_disks.contains(&number) {
                    let text =
                        format!("m{number} failed, and no injected fault explains this: {broken}");
                    self.record.violation(text);
                }
                self.kill(number, false);
                killed.push((number, false));
            } else if state.fenced {
                self.record.violation(format!(
                    "m{number} is fenced: its state differs from that of the majority"
                ));
                self.kill(number, false);
            }
        }
        killed
    }
}

/// Publishes the record of a member, and retries until this succeeds. Then the member has caught up and serves clients.
async fn publish(serving: ServingMember, record: MemberRecord, caught_up: Arc<AtomicBool>) {
    let Ok(tenant) = TenantName::new(TenantName::DEFAULT) else {
        return;
    };
    let parts = &*serving.parts;
    loop {
        let ctx = Context::new(parts, tenant.clone());
        let intent = Intent::Admin(AdminCommand::MemberPublish(record.clone()));
        if parts.write(&ctx, intent).await.is_ok() {
            parts.joining.complete();
            caught_up.store(true, Ordering::Relaxed);
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    }
}

fn new_member(
    number: usize,
    flush_duration: FlushDuration,
    drift_ppm: u64,
    rng: &mut SeededRng,
) -> Member {
    let disk = SlowDisk::new(rng.any());
    disk.set_flush_duration(flush_duration);
    Member {
        number,
        id: 0,
        instance: rng.any().max(1),
        disk,
        machine: number as u64 + 1,
        authority: format!("m{number}.simulated:2380"),
        incarnation: 0,
        host: None,
        removed: false,
        clock: WallClock::default(),
        drift_ppm: rng.between(0, 2 * drift_ppm) as i64 - drift_ppm as i64,
        level: level::NEWEST,
        caught_up: Arc::default(),
        durable_term: 0,
    }
}

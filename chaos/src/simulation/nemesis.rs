//! The nemesis injects faults one after another, as determined by the seed, and ends them.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_simulated::network::LinkQuality;
use meridian_simulated::random::SeededRng;
use meridian_simulated::world;

use super::cluster::{Cluster, Event, MembershipChange};
use super::member::StartError;
use super::plan::Plan;

/// The maximum time from a burst of client operations to the fault that follows, in milliseconds.
const LOAD_LEAD_MS_MAX: u64 = 60;
/// The number of client operations that are reserved for the phase without faults.
const OPERATIONS_WITHOUT_FAULTS: u64 = 60;

/// A scheduled action.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    InjectFault,
    /// Allows more client operations.
    AllowOperations,
    StartMember(usize),
    ResumeMember(usize),
    /// Cuts the power of a member without starting it again.
    StopMember(usize),
    /// Begins a fault of [`super::copies`].
    CopyDisk,
    /// Continues [`Nemesis::roll_back_disk`].
    RestoreOldDisk(usize),
    RestoreLinks,
    RestoreLinkQuality,
    RestoreFlushDuration(usize),
    FreeDiskSpace(usize),
    CutPower(usize),
    ReplaceMember(usize),
    CreateSnapshot,
    CreateAllSnapshots,
}

/// Injects faults into a cluster and handles the cluster's events.
pub struct Nemesis {
    pub cluster: Cluster,
    pub(super) plan: Plan,
    pub(super) rng: SeededRng,
    /// The scheduled actions, by time in nanoseconds since the start of the run, and then in the order of scheduling.
    actions: BTreeMap<(u64, u64), Action>,
    /// The number of actions scheduled so far.
    action_count: u64,
    /// When the phase with faults began, in nanoseconds since the start of the run.
    fault_phase_start: u64,
    /// Whether a membership change is in progress.
    pub(super) is_changing_membership: bool,
    /// Whether a fault that loses or corrupts flushed data was injected. There is at most one in a run.
    pub(super) has_injected_data_loss: bool,
    pub(super) old_disk: Option<super::copies::OldDisk>,
    /// No random fault is injected before this time.
    calm_until: u64,
    /// The number of injected faults.
    pub injected_faults: u64,
}

impl Nemesis {
    /// Creates a nemesis without scheduled actions.
    pub fn new(cluster: Cluster, plan: Plan, rng: SeededRng) -> Self {
        Self {
            cluster,
            plan,
            rng,
            actions: BTreeMap::new(),
            action_count: 0,
            fault_phase_start: 0,
            is_changing_membership: false,
            has_injected_data_loss: false,
            old_disk: None,
            calm_until: 0,
            injected_faults: 0,
        }
    }

    /// Injects faults for the given time.
    pub async fn inject_faults(&mut self, time: Duration) {
        self.fault_phase_start = world::current().now();
        let end = self.fault_phase_start + time.as_nanos() as u64;
        self.plan_copy();
        self.schedule_next_fault();
        // Every run creates snapshots at these times, because a run without snapshots tests too little.
        for after in [15_000, 35_000] {
            self.schedule(after, Action::CreateSnapshot);
        }
        for _ in 0..self.plan.learners {
            self.add_member(false);
        }
        self.run_until(end, true).await;
    }

    /// Handles events and scheduled actions for the given time, without injecting new faults.
    pub async fn wait(&mut self, time: Duration) {
        let end = world::current().now() + time.as_nanos() as u64;
        self.run_until(end, false).await;
    }

    /// Ends all faults and starts all members that are not running.
    pub fn heal(&mut self) {
        world::current().record(20, &[], || "all faults end".into());
        self.actions.clear();
        self.cluster.record.permits.allow(self.plan.operations);
        let quality =
            LinkQuality { lost: 0, duplicated: 0, reordered: 0, ..self.plan.link_quality };
        world::current().network.set_default_quality(quality);
        world::current().network.heal();
        for member in &self.cluster.members {
            member.disk.inner.set_capacity(None);
            member.disk.inner.clear_planned_errors();
            member.disk.set_flush_duration(self.plan.flush_duration);
            if let Some(host) = &member.host {
                host.resume();
            }
        }
        for number in self.cluster.current_members() {
            self.cluster.start(number);
        }
    }

    /// Handles events and scheduled actions until a time of the run. New faults are injected only with `inject_faults`.
    async fn run_until(&mut self, end: u64, inject_faults: bool) {
        loop {
            let now = world::current().now();
            if now >= end {
                return;
            }
            let due = self.actions.first_key_value().map_or(end, |((at, _), _)| *at);
            // Wake up at least every 250 ms to find members that have stopped by themselves.
            let until = due.min(end).min(now + 250_000_000);
            let time = Duration::from_nanos(until.saturating_sub(now).max(1_000));
            match tokio::time::timeout(time, self.cluster.events.recv()).await {
                Ok(Some(event)) => self.handle_event(event),
                Ok(None) => return,
                Err(_) => {}
            }
            for (number, is_rejected) in self.cluster.kill_failed_members() {
                if is_rejected {
                    self.replace_member(number);
                } else {
                    self.schedule(500, Action::StartMember(number));
                }
            }
            let now = world::current().now();
            while let Some(first) = self.actions.first_entry() {
                if first.key().0 > now {
                    break;
                }
                let action = first.remove();
                self.perform(action, inject_faults);
            }
        }
    }

    /// Schedules an action that many milliseconds from now.
    pub(super) fn schedule(&mut self, ms: u64, action: Action) {
        self.action_count += 1;
        let at = world::current().now() + ms * 1_000_000;
        self.actions.insert((at, self.action_count), action);
    }

    fn schedule_next_fault(&mut self) {
        let mean = self.plan.fault_interval.as_millis() as u64;
        let pause = self.rng.between(mean / 4, mean * 7 / 4);
        // Clients work just before the fault, so that it happens under load, and again between two faults, so that they
        // use the state that the fault left behind.
        let lead = self.rng.below(LOAD_LEAD_MS_MAX);
        self.schedule(pause / 2, Action::AllowOperations);
        self.schedule(pause.saturating_sub(lead), Action::AllowOperations);
        self.schedule(pause, Action::InjectFault);
    }

    /// Allows the client operations that are due half a mean fault interval from now.
    fn allow_operations(&mut self) {
        let Plan { operations, fault_interval, fault_phase, .. } = self.plan;
        let since = Duration::from_nanos(world::current().now() - self.fault_phase_start)
            + fault_interval / 2;
        let due = since.as_millis() as u64 * (operations - OPERATIONS_WITHOUT_FAULTS)
            / fault_phase.as_millis() as u64;
        self.cluster.record.permits.allow(due.min(operations - OPERATIONS_WITHOUT_FAULTS));
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Started(number, incarnation, started) => {
                match self.cluster.handle_start(number, incarnation, started) {
                    None => {}
                    Some(StartError::Failed(_)) => self.schedule(700, Action::StartMember(number)),
                    Some(StartError::Damaged(_)) => self.replace_member(number),
                }
            }
            Event::Failed((number, incarnation, reason)) => {
                let member = self.cluster.members.get(number);
                if member
                    .is_none_or(|member| member.incarnation != incarnation || member.host.is_none())
                {
                    return;
                }
                world::current()
                    .record(21, &[number as u64], || format!("m{number} stops: {reason}"));
                if !self.cluster.faulty_disks.contains(&number) {
                    let text =
                        format!("m{number} stops, and no injected fault explains this: {reason}");
                    self.cluster.record.violation(text);
                }
                self.cluster.kill(number, true);
                let after = self.rng.between(100, 3_000);
                self.schedule(after, Action::StartMember(number));
            }
            Event::Voted(number, incarnation) => {
                let member = self.cluster.members.get(number);
                if member.is_some_and(|member| {
                    member.incarnation == incarnation && member.host.is_some()
                }) {
                    self.trace(|| format!("m{number} has voted"));
                    self.cluster.record.count("power losses after a vote");
                    self.cluster.kill(number, true);
                    let after = self.rng.between(20, 200);
                    self.schedule(after, Action::StartMember(number));
                    self.disconnect_from_one(number);
                }
            }
            Event::Changed(change, result) => {
                world::current().record(22, &[u64::from(result.is_ok())], || {
                    format!("membership: {change:?} -> {result:?}")
                });
                self.is_changing_membership = false;
                match (change, result) {
                    (MembershipChange::Remove(number), Ok(())) => {
                        if let Some(member) = self.cluster.members.get_mut(number) {
                            member.removed = true;
                        }
                        self.cluster.kill(number, false);
                        self.cluster.record.count("members removed");
                        if self.cluster.current_members().len() < 3 {
                            self.add_member(true);
                        }
                    }
                    (MembershipChange::Add(..), Ok(())) => {
                        self.cluster.record.count("members added");
                    }
                    (MembershipChange::Promote(_), Ok(())) => {
                        self.cluster.record.count("members promoted");
                    }
                    _ => {}
                }
            }
        }
    }

    fn perform(&mut self, action: Action, inject_faults: bool) {
        match action {
            Action::InjectFault if inject_faults => {
                self.inject_random_fault();
                self.schedule_next_fault();
            }
            Action::InjectFault => {}
            Action::AllowOperations => self.allow_operations(),
            Action::StartMember(number) => self.cluster.start(number),
            Action::StopMember(number) => self.cluster.kill(number, true),
            Action::CopyDisk if self.rng.below(3) == 0 => self.start_copy(),
            Action::CopyDisk => self.roll_back_disk(),
            Action::RestoreOldDisk(witness) => self.restore_old_disk(witness),
            Action::CreateSnapshot => self.create_snapshot(),
            Action::CreateAllSnapshots => {
                for serving in self.cluster.record.serving_members() {
                    self.create_snapshot_on(&serving);
                }
            }
            Action::ResumeMember(number) => {
                world::current().record(23, &[number as u64], || format!("m{number} resumes"));
                if let Some(host) =
                    self.cluster.members.get(number).and_then(|member| member.host.clone())
                {
                    host.resume();
                }
            }
            Action::RestoreLinks => {
                world::current().record(24, &[], || "all links work again".into());
                world::current().network.heal();
            }
            Action::RestoreLinkQuality => self.restore_link_quality(),
            Action::RestoreFlushDuration(number) => {
                if let Some(member) = self.cluster.members.get(number) {
                    member.disk.set_flush_duration(self.plan.flush_duration);
                }
            }
            Action::FreeDiskSpace(number) => {
                if let Some(member) = self.cluster.members.get(number) {
                    member.disk.inner.set_capacity(None);
                }
            }
            Action::ReplaceMember(number) => {
                let is_removed =
                    self.cluster.members.get(number).is_none_or(|member| member.removed);
                if !is_removed {
                    self.check_rejection(number);
                    self.cluster.kill(number, true);
                    self.replace_member(number);
                }
            }
            Action::CutPower(number) => {
                let is_running = self.cluster.running_members().contains(&number);
                if is_running {
                    self.cluster.kill(number, true);
                    self.schedule(500, Action::StartMember(number));
                }
            }
        }
    }

    /// Injects no random fault for so many milliseconds, while a fault with several steps is in progress.
    pub(super) fn stay_calm(&mut self, ms: u64) {
        self.calm_until = world::current().now() + ms * 1_000_000;
    }

    fn restore_link_quality(&mut self) {
        world::current().network.set_default_quality(self.plan.link_quality);
    }

    fn inject_random_fault(&mut self) {
        if world::current().now() < self.calm_until {
            return;
        }
        let weights = self.plan.fault_weights;
        let table: [(u64, fn(&mut Self)); 22] = [
            (weights.kill, |nemesis| nemesis.stop_member(false)),
            (weights.power_loss, |nemesis| nemesis.stop_member(true)),
            (weights.power_loss_during_writes, Self::cut_power_during_writes),
            (weights.power_loss_of_all, Self::cut_all_power),
            (weights.pause, Self::pause_member),
            (weights.suspend, Self::suspend_member),
            (weights.power_loss_after_vote, Self::cut_power_after_vote),
            (weights.isolation_until_purge, Self::isolate_until_purge),
            (weights.partition, Self::partition_network),
            (weights.degraded_network, Self::degrade_network),
            (weights.delayed_link, Self::delay_link),
            (weights.slow_disk, Self::slow_disk_down),
            (weights.disk_error, Self::fail_disk_call),
            (weights.misdirected_read, Self::misdirect_read),
            (weights.full_disk, Self::fill_disk),
            (weights.corruption, Self::corrupt_data),
            (weights.wiped_disk, Self::wipe_disk),
            (weights.leadership_transfer, Self::transfer_leadership),
            (weights.snapshot, Self::create_snapshot),
            (weights.compaction, Self::compact_history),
            (weights.membership_change, Self::change_membership),
            (weights.clock_jump, Self::jump_clock),
        ];
        let total: u64 = table.iter().map(|(weight, _)| weight).sum();
        let mut drawn = self.rng.below(total.max(1));
        for (weight, fault) in table {
            if drawn < weight {
                self.injected_faults += 1;
                fault(self);
                return;
            }
            drawn -= weight;
        }
    }
}

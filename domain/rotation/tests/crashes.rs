//! The leader's steps against a model of each kind of target: with crashes between all steps, several leaders at a time, and a
//! target that refuses, hangs, answers late, or confirms a change and forgets it.
//!
//! ```text
//!   Cluster   the replicated row and the versions of the secret     writes succeed only on the state that was read
//!   Target    PostgreSQL with one role, or two that alternate; each has a password and the highest fence it has seen
//!             a webhook, whose service accepts several values until they are retired
//!             random values and certificates, for which nothing is called
//!   Leader    what it knows from its last call; a crash forgets it
//! ```

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

use std::collections::{BTreeMap, BTreeSet};

use meridian_rotation::{
    Alphabet, Answer, Cause, Labels, NEVER, Phase, Policy, Progress, Resolution, Rotation, Rotator,
    SecretEdit, Step, Transition, next_step,
};

/// A credential: the role, and a password that is different for each version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Credential {
    role: usize,
    password: u32,
}

/// The replicated state.
#[derive(Clone, Debug)]
struct Cluster {
    revision: u64,
    rotation: Rotation,
    labels: Labels,
    versions: BTreeMap<u32, Credential>,
    last_version: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Role {
    password: Option<u32>,
    fence: u64,
}

/// A change that reaches the target later than its caller waits.
#[derive(Clone, Copy, Debug)]
struct LateCall {
    at_ms: u64,
    change: Change,
}

/// Makes the target accept or refuse a credential.
#[derive(Clone, Copy, Debug)]
struct Change {
    credential: Credential,
    is_accepted: bool,
    fence: u64,
}

/// The kinds of targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    OneRole,
    TwoRoles,
    Webhook,
    /// Random values and certificates: every stored credential is valid.
    Uncalled,
}

const KINDS: [Kind; 4] = [Kind::OneRole, Kind::TwoRoles, Kind::Webhook, Kind::Uncalled];

#[derive(Clone, Debug)]
struct Target {
    kind: Kind,
    /// One role whose password is changed, or two that alternate.
    roles: Vec<Role>,
    /// What the service behind a webhook accepts.
    values: BTreeSet<u32>,
    late: Vec<LateCall>,
}

/// What goes wrong with a call to the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// It does nothing and says so.
    Refuses,
    /// The call has no effect, and there is no answer.
    Lost,
    /// The call has its effect, but the answer is lost.
    AnswerLost,
    /// The call has its effect after the caller has given up.
    Late,
    /// It confirms the change, but forgets it.
    Forgets,
}

const FAULTS: [Fault; 6] =
    [Fault::None, Fault::Refuses, Fault::Lost, Fault::AnswerLost, Fault::Late, Fault::Forgets];

/// A leader in the middle of its work: what it has read, and what it has learned since.
#[derive(Clone, Debug, Default)]
struct Leader {
    read: Option<Cluster>,
    progress: Progress,
}

struct Simulation {
    now_ms: u64,
    cluster: Cluster,
    target: Target,
    random: u64,
}

impl Target {
    fn accepts(&self, credential: Credential) -> bool {
        match self.kind {
            Kind::OneRole | Kind::TwoRoles => {
                self.roles[credential.role].password == Some(credential.password)
            }
            Kind::Webhook => self.values.contains(&credential.password),
            Kind::Uncalled => true,
        }
    }

    /// Executes a change, unless a later value was set already.
    fn change(&mut self, change: Change) -> bool {
        let Credential { role, password } = change.credential;
        let role = &mut self.roles[role];
        if change.fence < role.fence {
            return false;
        }
        role.fence = change.fence;
        role.password = change.is_accepted.then_some(password);
        if change.is_accepted {
            self.values.insert(password);
        } else {
            self.values.remove(&password);
        }
        true
    }

    fn deliver_late_calls(&mut self, now_ms: u64) {
        let due = |call: &LateCall| call.at_ms <= now_ms;
        let calls: Vec<LateCall> = self.late.iter().copied().filter(due).collect();
        self.late.retain(|call| !due(call));
        for call in calls {
            self.change(call.change);
        }
    }
}

impl Simulation {
    fn new(kind: Kind, interval_seconds: u32, grace_seconds: u32, seed: u64) -> Self {
        let target = "orders".into();
        let rotator = match kind {
            Kind::OneRole | Kind::TwoRoles => Rotator::PostgreSql { target },
            Kind::Webhook => Rotator::Webhook { target },
            Kind::Uncalled => Rotator::Random { length: 40, alphabet: Alphabet::Alphanumeric },
        };
        let policy = Policy {
            rotator,
            interval_seconds: Some(interval_seconds),
            at_minute: None,
            grace_seconds,
        };
        policy.check().unwrap();
        let first = Credential { role: 0, password: 1 };
        let roles = if kind == Kind::TwoRoles { 2 } else { 1 };
        let mut target = Target {
            kind,
            roles: vec![Role::default(); roles],
            values: BTreeSet::from([1]),
            late: vec![],
        };
        target.roles[0].password = Some(1);
        Self {
            now_ms: 1_000_000,
            cluster: Cluster {
                revision: 1,
                rotation: Rotation::new(policy, 1_000_000),
                labels: Labels { current: Some(1), ..Labels::default() },
                versions: BTreeMap::from([(1, first)]),
                last_version: 1,
            },
            target,
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
        }
    }

    /// A number below `limit` (xorshift).
    fn random(&mut self, limit: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % limit
    }

    fn is_valid(&self, version: Option<u32>) -> bool {
        let credential = version.and_then(|version| self.cluster.versions.get(&version));
        credential.is_some_and(|credential| self.target.accepts(*credential))
    }

    /// What must hold after every single event.
    fn check(&self) {
        let labels = self.cluster.labels;
        let current = self.is_valid(labels.current);
        if self.target.kind == Kind::OneRole {
            // Changing one password is not atomic with the promotion, but whatever is valid is stored.
            let is_stored = current || self.is_valid(labels.pending);
            assert!(is_stored, "locked out: {:?} {:?}", self.cluster, self.target);
        } else {
            assert!(current, "CURRENT: {:?} {:?}", self.cluster, self.target);
        }
    }

    /// Writes a transition, if nobody else has written since the leader has read.
    fn commit(&mut self, read: &Cluster, transition: Transition, value: Option<Credential>) {
        if self.cluster.revision != read.revision {
            return;
        }
        let cluster = &mut self.cluster;
        let (rotation, edit) = read.rotation.after(transition, read.labels, self.now_ms);
        cluster.rotation = rotation;
        cluster.revision += 1;
        let labels = &mut cluster.labels;
        match edit {
            SecretEdit::None => {}
            SecretEdit::Stage => {
                assert_eq!(labels.pending, None);
                cluster.last_version += 1;
                labels.pending = Some(cluster.last_version);
                cluster.versions.insert(cluster.last_version, value.unwrap());
            }
            SecretEdit::Promote(version) => {
                assert_eq!(labels.pending, Some(version));
                labels.previous = labels.current;
                labels.current = labels.pending.take();
            }
            SecretEdit::Discard(version) => {
                assert_eq!(labels.pending.take(), Some(version));
                cluster.versions.remove(&version);
            }
            SecretEdit::ExpirePrevious => labels.previous = None,
        }
    }

    /// A call that changes what the target accepts.
    fn change(&mut self, change: Change, fault: Fault) -> Answer {
        let unknown = Answer::Failed(Cause::Unreachable);
        match fault {
            Fault::None => {
                if self.target.change(change) {
                    Answer::Yes
                } else {
                    Answer::Failed(Cause::Refused)
                }
            }
            Fault::Refuses => Answer::Failed(Cause::Refused),
            Fault::Lost => unknown,
            Fault::AnswerLost => {
                self.target.change(change);
                unknown
            }
            Fault::Late => {
                let at_ms = self.now_ms + self.random(60_000);
                self.target.late.push(LateCall { at_ms, change });
                unknown
            }
            Fault::Forgets => Answer::Yes,
        }
    }

    fn call(&mut self, read: &Cluster, step: Step, fault: Fault) -> Answer {
        let fence = read.rotation.fence;
        let credential = |version| read.versions[&version];
        match step {
            Step::Test(_) | Step::Set(_) | Step::Retire { .. }
                if self.target.kind == Kind::Uncalled =>
            {
                Answer::Yes
            }
            Step::Test(_) if matches!(fault, Fault::Lost | Fault::AnswerLost | Fault::Late) => {
                Answer::Failed(Cause::Unreachable)
            }
            Step::Test(version) if self.target.accepts(credential(version)) => Answer::Yes,
            Step::Test(_) => Answer::No,
            Step::Set(version) => {
                let change = Change { credential: credential(version), is_accepted: true, fence };
                self.change(change, fault)
            }
            Step::Retire { current } => {
                let (run, current) = (read.rotation.phase.run().unwrap(), credential(current));
                let is_other = |other: &Credential| match self.target.kind {
                    Kind::Webhook => *other != current,
                    _ => other.role != current.role,
                };
                let own = run.former.into_iter().chain([run.new]);
                let Some(credential) = own.map(credential).find(is_other) else {
                    return Answer::Yes;
                };
                self.change(Change { credential, is_accepted: false, fence }, fault)
            }
            Step::Wait | Step::Prepare | Step::Commit(_) => panic!("{step:?} is no call"),
        }
    }

    /// The next step of a leader. Returns whether it did anything.
    fn step(&mut self, leader: &mut Leader, fault: Fault) -> bool {
        let read = leader.read.get_or_insert_with(|| self.cluster.clone()).clone();
        let step = next_step(&read.rotation, read.labels, leader.progress, self.now_ms);
        let (transition, value) = match step {
            Step::Wait => {
                *leader = Leader::default();
                return false;
            }
            Step::Prepare => {
                let current = read.labels.current.map(|current| read.versions[&current]);
                let former = current.filter(|current| self.target.accepts(*current));
                let role = current.map_or(0, |current| current.role + 1) % self.target.roles.len();
                let password = self.random(u64::from(u32::MAX)) as u32;
                let new = read.last_version + 1;
                let former = former.and(read.labels.current);
                let value = Credential { role, password };
                (Transition::Stage { new, former }, Some(value))
            }
            Step::Commit(transition) => (transition, None),
            Step::Test(_) | Step::Set(_) | Step::Retire { .. } => {
                let answer = self.call(&read, step, fault);
                match leader.progress.after(step, answer) {
                    Ok(progress) => {
                        leader.progress = progress;
                        return true;
                    }
                    Err(transition) => (transition, None),
                }
            }
        };
        self.commit(&read, transition, value);
        *leader = Leader::default();
        true
    }

    /// Runs one leader without faults until the secret has a newer version and nothing is in progress.
    fn recover(&mut self) {
        let before = self.cluster.rotation.rotations;
        let deadline = self.now_ms + 3_600_000;
        let mut leader = Leader::default();
        while self.now_ms < deadline {
            if self.cluster.rotation.next_ms == NEVER {
                let labels = self.cluster.labels;
                let rotation = &mut self.cluster.rotation;
                let resolved = rotation.resolve("", Resolution::Retry, labels, self.now_ms);
                assert_eq!(resolved.unwrap(), SecretEdit::None);
                self.cluster.revision += 1;
            }
            if !self.step(&mut leader, Fault::None) {
                self.now_ms += 500;
            }
            self.target.deliver_late_calls(self.now_ms);
            self.check();
            if self.cluster.rotation.rotations > before
                && self.cluster.rotation.phase == Phase::Idle
            {
                assert!(self.is_valid(self.cluster.labels.current));
                assert_eq!(self.cluster.labels.pending, None);
                assert_eq!(self.cluster.rotation.problem, None);
                return;
            }
        }
        panic!("no rotation within an hour: {:?}", self.cluster);
    }
}

/// Every fault in every step, followed by the crash of the leader before or after it has learned the answer.
#[test]
fn a_crash_at_any_step_with_any_fault_locks_nobody_out() {
    for kind in KINDS {
        for fault in FAULTS {
            for at in 0..40 {
                for crashes in [false, true] {
                    let mut simulation = Simulation::new(kind, 30, 5, at + 1);
                    let mut leader = Leader::default();
                    for number in 0..=at {
                        let fault = if number == at { fault } else { Fault::None };
                        while !simulation.step(&mut leader, fault) {
                            simulation.now_ms += 500;
                        }
                        simulation.check();
                    }
                    if !crashes {
                        simulation.step(&mut leader, Fault::None);
                        simulation.check();
                    }
                    simulation.recover();
                }
            }
        }
    }
}

/// Several members that believe to be the leader, in a random order of their steps.
#[test]
fn late_calls_of_former_leaders_lock_nobody_out() {
    for seed in 1..=600 {
        let kind = KINDS[seed as usize % KINDS.len()];
        let mut simulation = Simulation::new(kind, 20, 8, seed);
        let mut leaders = vec![Leader::default(); 3];
        for _ in 0..400 {
            let number = simulation.random(3) as usize;
            let fault = match simulation.random(3) {
                0 => FAULTS[simulation.random(FAULTS.len() as u64) as usize],
                _ => Fault::None,
            };
            if simulation.random(20) == 0 {
                leaders[number] = Leader::default();
            }
            simulation.step(&mut leaders[number], fault);
            simulation.now_ms += simulation.random(2_000);
            simulation.target.deliver_late_calls(simulation.now_ms);
            simulation.check();
        }
        simulation.recover();
    }
}

/// The new credential becomes CURRENT an hour after this was planned, for example because the majority was lost.
#[test]
fn the_grace_period_begins_when_the_new_credential_is_current() {
    for grace_seconds in [5, 600] {
        let mut simulation = Simulation::new(Kind::TwoRoles, 3_600, grace_seconds, 1);
        let mut leader = Leader::default();
        while simulation.cluster.rotation.rotations == 0 {
            if !simulation.step(&mut leader, Fault::None) {
                simulation.now_ms += 500;
            }
        }
        simulation.now_ms += 3_600_000;
        let current_ms = simulation.now_ms;
        while simulation.is_valid(simulation.cluster.labels.previous) {
            if !simulation.step(&mut leader, Fault::None) {
                simulation.now_ms += 500;
            }
        }
        let valid_ms = simulation.now_ms - current_ms;
        let grace_ms = u64::from(grace_seconds) * 1_000;
        assert!((grace_ms..grace_ms + 1_000).contains(&valid_ms), "{valid_ms}");
    }
}

#[test]
fn only_the_credential_of_the_current_value_outlasts_the_grace_period() {
    // Version 3 is an edit of one of the others.
    for (kept, current) in [(1, 1), (1, 3), (2, 3)] {
        for kind in [Kind::TwoRoles, Kind::Webhook] {
            let mut simulation = Simulation::new(kind, 3_600, 600, 1);
            let mut leader = Leader::default();
            while simulation.cluster.rotation.rotations == 0 {
                if !simulation.step(&mut leader, Fault::None) {
                    simulation.now_ms += 500;
                }
            }

            let cluster = &mut simulation.cluster;
            cluster.versions.insert(current, cluster.versions[&kept]);
            cluster.labels = Labels { current: Some(current), previous: Some(2), pending: None };
            while simulation.cluster.rotation.phase != Phase::Idle {
                if !simulation.step(&mut leader, Fault::None) {
                    simulation.now_ms += 500;
                }
            }
            let valid = [1, 2].map(|version| simulation.is_valid(Some(version)));
            assert_eq!(valid, [kept == 1, kept == 2], "{kind:?} {current}");
        }
    }
}

/// The target loses its last changes in a failover of its own.
#[test]
fn a_credential_that_the_target_loses_in_the_grace_period_is_set_again() {
    for kind in [Kind::OneRole, Kind::TwoRoles, Kind::Webhook] {
        let mut simulation = Simulation::new(kind, 3_600, 600, 1);
        let mut leader = Leader::default();
        let before = simulation.target.clone();
        while simulation.cluster.rotation.rotations == 0 {
            if !simulation.step(&mut leader, Fault::None) {
                simulation.now_ms += 500;
            }
        }
        simulation.target = before;
        assert!(!simulation.is_valid(simulation.cluster.labels.current));
        let lost_ms = simulation.now_ms;
        while !simulation.is_valid(simulation.cluster.labels.current) {
            if !simulation.step(&mut leader, Fault::None) {
                simulation.now_ms += 500;
            }
        }
        assert!(simulation.now_ms - lost_ms <= 11_000);
    }
}

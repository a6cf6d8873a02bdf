//! A simulation of leaders that replace each other, and of persons who interfere.
//!
//! ```text
//!   three members   each has read the rollout at some time, thinks that it is the leader, and writes what follows
//!   the store       takes a write if it follows from the stored rollout, and checks it
//! ```
//!
//! A run depends on its seed alone. All 10,000 need seconds in an optimised build:
//!
//! ```text
//!   cargo test --release -p meridian-rollout -- --ignored --nocapture
//! ```

use std::rc::Rc;

use super::*;

/// The order of the stages after the first one.
const ORDER: [Stage; 3] = [Stage::Step(1), Stage::Step(2), Stage::Bake];

/// xorshift64: the same runs in every test, and no dependency.
pub struct Random(pub u64);

impl Random {
    /// A generator whose numbers do not resemble those of the next seed.
    pub fn of(seed: u64) -> Self {
        Self(crate::seats::fingerprint("seed", &seed.to_string()) | 1)
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }

    pub fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    pub fn fraction(&mut self) -> f64 {
        (self.below(1 << 52) as f64 + 0.5) / (1_u64 << 52) as f64
    }

    /// A number whose logarithm is uniform.
    pub fn between(&mut self, low: f64, high: f64) -> f64 {
        low * (high / low).powf(self.fraction())
    }

    /// A count with this mean. Large ones have a normal distribution (Box and Muller).
    pub fn poisson(&mut self, mean: f64) -> u64 {
        if mean > 20.0 {
            let radius = (-2.0 * self.fraction().ln()).sqrt();
            let normal = radius * (std::f64::consts::TAU * self.fraction()).cos();
            return (mean + normal * mean.sqrt()).round() as u64;
        }
        let (limit, mut product, mut count) = ((-mean).exp(), self.fraction(), 0);
        while product > limit {
            product *= self.fraction();
            count += 1;
        }
        count
    }
}

/// The stored rollout with its revision, and every stage that was stored.
struct Store {
    revision: u64,
    rollout: Rc<Rollout>,
    stages: Vec<Stage>,
    commits: u32,
}

impl Store {
    /// Stores a rollout that follows from the one with this revision. `evidence` is that of a leader.
    fn write(&mut self, follows: u64, next: Rollout, evidence: Option<&Evidence>, now_ms: u64) {
        if follows != self.revision || next == *self.rollout {
            return;
        }
        let is_committed = next.status == Status::Completed;
        if let Some(evidence) = evidence
            && (is_committed || next.stage != self.rollout.stage)
        {
            assert!(now_ms >= self.rollout.due_ms(), "a step was too short");
            assert_eq!(*evidence, good(), "a step was not proven");
        }
        if next.stage != self.rollout.stage {
            self.stages.push(next.stage);
        }
        self.revision += 1;
        self.commits += u32::from(is_committed);
        self.rollout = Rc::new(next);
    }
}

fn evidence(random: &mut Random) -> Evidence {
    let mut evidence = good();
    match random.below(30) {
        0 => evidence.checks = smoke(Finding::NoAnswer("timeout".into())),
        1 => evidence.obstacle = Some(Obstacle::Frozen),
        2 => evidence.instances.applied = 9,
        3 if random.below(8) == 0 => evidence.instances.rejected = 1,
        _ => {}
    }
    evidence
}

fn run(seed: u64, begin: &Rc<Rollout>) -> Store {
    let mut random = Random(seed * 0x9e37_79b9);
    let mut store = Store { revision: 0, rollout: Rc::clone(begin), stages: vec![], commits: 0 };
    let mut read: [(u64, Rc<Rollout>); 3] = std::array::from_fn(|_| (0, Rc::clone(begin)));
    for tick in 1..60 {
        let now_ms = tick * HOLD_MS / 2;
        let member = random.below(3) as usize;
        // Otherwise it acts on what it has read before it lost the leadership.
        if random.below(4) > 0 {
            read[member] = (store.revision, Rc::clone(&store.rollout));
        }
        let (revision, known) = &read[member];
        let next = match random.below(12) {
            0 => known.pause(),
            1 | 2 => known.resume(now_ms),
            3 | 4 => known.approve(now_ms),
            5 if random.below(20) == 0 => known.abort(),
            5 if random.below(20) == 0 => known.exclude("web-1"),
            _ => {
                let evidence = evidence(&mut random);
                let next = known.advance(&evidence, now_ms);
                store.write(*revision, next, Some(&evidence), now_ms);
                continue;
            }
        };
        if let Ok(next) = next {
            store.write(*revision, next, None, now_ms);
        }
    }
    store
}

fn simulate(runs: u32) {
    // Without names, which would take most of the time to copy.
    let mut plan = plan();
    for (step, weight) in plan.steps.iter_mut().zip([100, 1_000, 5_000]) {
        step.audience = Audience { weight, ..Audience::default() };
    }
    let begin = Rc::new(Rollout::start("sale", plan, 0).unwrap());
    let mut completed = 0;
    for seed in 1..=u64::from(runs) {
        let store = run(seed, &begin);
        let stages = &store.stages;
        assert!(ORDER.starts_with(stages), "{seed}: {stages:?}");
        let is_completed = store.rollout.status == Status::Completed;
        assert_eq!(store.commits, u32::from(is_completed), "{seed}");
        assert!(!is_completed || *stages == ORDER, "{seed}");
        let can_abort = store.rollout.abort().is_ok();
        assert_eq!(can_abort, !store.rollout.has_ended(), "{seed}");
        completed += store.commits;
    }
    // The simulation must reach the end often enough to mean anything.
    assert!(completed > runs / 10, "{completed}");
    println!("{runs} rollouts, {completed} of them committed: no step was skipped or repeated");
}

#[test]
fn no_step_is_skipped_or_repeated() {
    simulate(300);
}

#[test]
#[ignore = "needs half a minute in a debug build"]
fn no_step_is_skipped_or_repeated_in_10_000_runs() {
    simulate(10_000);
}

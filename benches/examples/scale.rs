//! Checks the calculation in `docs/scale.md` with a simulation, and prints its figures:
//!
//! ```text
//! cargo run -p meridian-benches --example scale
//! cargo run -p meridian-benches --example scale -- --programs 50000 --programs-per-agent 20 --learners 2 --cores 4 --keys 100000
//! ```
//!
//! ```text
//!   change -> voters -> one learner per region -> all learners -> agents -> programs
//!                                                  '-- each agent needs processor time, in random order
//! ```
//!
//! [`MEASURED`] has all constants. The simulation uses the same ones as the calculation, but has queues, timeouts and random pauses:
//! agents that lost their connection behave as in `client/src/config/group.rs`.

#![allow(clippy::print_stdout, reason = "a program that prints its tables")]

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use clap::Parser;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// The measured constants.
struct Measured {
    /// Memory of a member without streams and with few keys.
    member_bytes: f64,
    /// More memory for each key with 320 bytes.
    key_bytes: f64,
    /// Memory of a member for the stream of an agent.
    stream_bytes: f64,
    /// Memory of the kernel for its connection.
    socket_bytes: f64,
    /// Processor time of a member to send a change to an agent.
    delivery_us: f64,
    /// Processor time of a member to open the stream of an agent.
    open_us: f64,
    /// Processor time of a member for a stream without changes, in each second.
    idle_us: f64,
    /// Time from sending a change until a learner has it.
    commit_us: f64,
    /// Processor time of an agent to send a change to a program.
    agent_delivery_us: f64,
    /// Bytes from the leader's region to another one for a change of one value, and in each second without changes.
    change_bytes: f64,
    idle_bytes: f64,
}

/// `docs/reference/sizing.md` says how each was measured.
const MEASURED: Measured = Measured {
    member_bytes: 67e6,
    key_bytes: 489.0,
    stream_bytes: 32e3,
    socket_bytes: 3_900.0,
    delivery_us: 29.0,
    open_us: 201.0,
    idle_us: 7.7,
    commit_us: 3_000.0,
    agent_delivery_us: 62.0,
    change_bytes: 1_890.0,
    idle_bytes: 834.0,
};

/// How long an agent waits for its stream, and its random pauses after failures: `client/src/config/group.rs`.
const START_TIMEOUT_US: f64 = 2_500_000.0;
const PAUSE_FIRST_US: f64 = 25_000.0;
const PAUSE_MAX_US: f64 = 2_000_000.0;
/// The distance of the farthest region, and of an agent from its learner, one way.
const REGION_US: f64 = 75_000.0;
const AGENT_DISTANCE_US: f64 = 500.0;

/// Calculates and simulates deployments. Without arguments: those of the documentation.
#[derive(Parser, Clone, Copy, Debug)]
struct Deployment {
    /// Number of programs.
    #[arg(long, default_value_t = 1_000_000)]
    programs: usize,
    /// Number of programs that share an agent; 1: programs connect to members themselves.
    #[arg(long, default_value_t = 10)]
    programs_per_agent: usize,
    /// Number of members that serve them.
    #[arg(long, default_value_t = 8)]
    learners: usize,
    /// Processor cores of each of these members.
    #[arg(long, default_value_t = 4)]
    cores: usize,
    /// Number of keys in all tenants.
    #[arg(long, default_value_t = 100_000)]
    keys: usize,
}

/// The results for a deployment, calculated with one formula for each.
struct Calculated {
    streams: f64,
    memory_bytes: f64,
    idle_share: f64,
    all_us: f64,
    reopen_us: f64,
}

impl Deployment {
    fn agents(self) -> usize {
        self.programs.div_ceil(self.programs_per_agent.max(1))
    }

    /// Whether programs use agents.
    fn has_agents(self) -> bool {
        self.programs_per_agent > 1
    }

    /// The time until an agent has sent a change to this number of programs.
    fn agent_us(self, programs: usize) -> f64 {
        if self.has_agents() { programs as f64 * MEASURED.agent_delivery_us } else { 0.0 }
    }

    fn calculate(self) -> Calculated {
        let m = &MEASURED;
        let (learners, cores) = (self.learners as f64, self.cores as f64);
        let streams = self.agents() as f64 / learners;
        let delay = m.commit_us + REGION_US + AGENT_DISTANCE_US;
        Calculated {
            streams,
            memory_bytes: m.member_bytes
                + self.keys as f64 * m.key_bytes
                + streams * (m.stream_bytes + m.socket_bytes),
            idle_share: streams * m.idle_us / 1e6 / cores,
            all_us: delay
                + streams * m.delivery_us / cores
                + self.agent_us(self.programs_per_agent),
            reopen_us: streams * OUTAGE_SHARE * m.open_us / cores,
        }
    }
}

/// The share of all agents that connect again at once.
const OUTAGE_SHARE: f64 = 0.1;

/// The processor cores of a member. Work is done in the order of its arrival.
struct Cores(BinaryHeap<Reverse<u64>>);

impl Cores {
    fn new(count: usize) -> Self {
        Self(std::iter::repeat_n(Reverse(0), count).collect())
    }

    /// Returns when work that arrives now is done.
    fn work(&mut self, now_us: f64, needed_us: f64) -> f64 {
        let Reverse(free) = self.0.pop().unwrap_or_default();
        // In nanoseconds, because floating-point numbers have no order.
        let done = now_us.max(free as f64 / 1e3) + needed_us;
        self.0.push(Reverse((done * 1e3) as u64));
        done
    }
}

/// What happened in a simulation, in microseconds.
struct Simulated {
    p99: f64,
    all: f64,
    /// When all agents were connected again.
    reopened: f64,
    attempts_per_agent: f64,
}

/// Simulates a change at the moment at which a share of the agents connects again.
fn simulate(deployment: Deployment, lost_share: f64) -> Simulated {
    let mut random = StdRng::seed_from_u64(7);
    let mut members: Vec<Cores> =
        (0..deployment.learners).map(|_| Cores::new(deployment.cores)).collect();
    let agents = deployment.agents();
    let lost = (agents as f64 * lost_share) as usize;
    let change = MEASURED.commit_us + REGION_US;
    let mut arrivals = Vec::with_capacity(deployment.programs);
    let mut received = |at: f64| {
        let at = at + AGENT_DISTANCE_US;
        arrivals.extend((1..=deployment.programs_per_agent).map(|n| at + deployment.agent_us(n)));
    };

    // All events by time: a lost agent with its failures, or a connected one that gets the change.
    let mut events = BinaryHeap::new();
    for agent in 0..lost {
        let pause = PAUSE_FIRST_US * random.random::<f64>();
        events.push(Reverse((pause as u64, agent, Some(0_u32))));
    }
    events.extend((lost..agents).map(|agent| Reverse((change as u64, agent, None))));
    let (mut reopened, mut attempts) = (0.0_f64, 0_usize);
    while let Some(Reverse((now, agent, failures))) = events.pop() {
        let now = now as f64;
        let member = match failures {
            None => agent % deployment.learners,
            Some(_) => random.random_range(0..deployment.learners),
        };
        let Some(member) = members.get_mut(member) else {
            continue;
        };
        let Some(failures) = failures else {
            received(member.work(now, MEASURED.delivery_us));
            continue;
        };
        attempts += 1;
        let open = member.work(now, MEASURED.open_us);
        if open - now <= START_TIMEOUT_US {
            reopened = reopened.max(open);
            if open < change {
                events.push(Reverse((change as u64, agent, None)));
            } else {
                // The first response has the newest documents.
                received(open);
            }
            continue;
        }
        let pause = PAUSE_MAX_US.min(PAUSE_FIRST_US * 2_f64.powi(failures.min(7) as i32 + 1));
        let next = now + START_TIMEOUT_US + pause * random.random::<f64>();
        events.push(Reverse((next as u64, agent, Some(failures + 1))));
    }
    arrivals.sort_by(f64::total_cmp);
    let at = |share: f64| arrivals.get((arrivals.len() as f64 * share) as usize).copied();
    Simulated {
        p99: at(0.99).unwrap_or_default(),
        all: arrivals.last().copied().unwrap_or_default(),
        reopened,
        attempts_per_agent: attempts as f64 / lost.max(1) as f64,
    }
}

/// A number with separators between thousands.
fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let parts = digits.as_bytes().rchunks(3).rev();
    parts.map(|part| String::from_utf8_lossy(part)).collect::<Vec<_>>().join(",")
}

fn seconds(us: f64) -> String {
    format!("{:.2} s", us / 1e6)
}

fn print(deployments: &[Deployment]) {
    println!(
        "| programs | programs per agent | members that serve them | streams of each | memory of each | processor time without changes | a change reaches all: calculated | simulated, p99; all |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for deployment in deployments {
        let (calculated, simulated) = (deployment.calculate(), simulate(*deployment, 0.0));
        let agents = if deployment.has_agents() {
            deployment.programs_per_agent.to_string()
        } else {
            "no agents".into()
        };
        println!(
            "| {} | {agents} | {} with {} cores | {} | {:.2} GB | {:.1} % | {} | {}; {} |",
            grouped(deployment.programs),
            deployment.learners,
            deployment.cores,
            grouped(calculated.streams as usize),
            calculated.memory_bytes / 1e9,
            calculated.idle_share * 100.0,
            seconds(calculated.all_us),
            seconds(simulated.p99),
            seconds(simulated.all),
        );
    }
    println!();
    println!(
        "| programs | all streams are open again: calculated | simulated | attempts per agent | a change at this moment, p99; all |"
    );
    println!("|---|---|---|---|---|");
    for deployment in deployments {
        let (calculated, simulated) = (deployment.calculate(), simulate(*deployment, OUTAGE_SHARE));
        println!(
            "| {} | {} | {} | {:.2} | {}; {} |",
            grouped(deployment.programs),
            seconds(calculated.reopen_us),
            seconds(simulated.reopened),
            simulated.attempts_per_agent,
            seconds(simulated.p99),
            seconds(simulated.all),
        );
    }
    println!();
    let day =
        |changes: f64| (changes * MEASURED.change_bytes + 86_400.0 * MEASURED.idle_bytes) / 1e6;
    println!("| changes per day | traffic to each region with learners |");
    println!("|---|---|");
    for changes in [0, 1_000, 100_000] {
        println!("| {} | {:.0} MB per day |", grouped(changes), day(changes as f64));
    }
}

fn main() {
    if std::env::args().len() > 1 {
        let mut deployment = Deployment::parse();
        // Zero of them would serve nobody.
        for count in
            [&mut deployment.programs_per_agent, &mut deployment.learners, &mut deployment.cores]
        {
            *count = (*count).max(1);
        }
        return print(&[deployment]);
    }
    let deployment = |programs, programs_per_agent, learners, cores| Deployment {
        programs,
        programs_per_agent,
        learners,
        cores,
        keys: 100_000,
    };
    print(&[
        deployment(1_000, 1, 3, 2),
        deployment(10_000, 1, 3, 2),
        deployment(100_000, 10, 3, 2),
        deployment(1_000_000, 10, 8, 2),
        deployment(1_000_000, 10, 8, 4),
        deployment(1_000_000, 50, 3, 4),
    ]);
}

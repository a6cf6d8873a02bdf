//! Runs the same random programs on Meridian and etcd, over gRPC and the JSON gateway. All responses must be equal,
//! except for ids and terms.
//!
//! A program is generated from a seed: puts, ranges, deletions, nested transactions, leases, compactions and watches on
//! a small set of keys, so that requests collide. Both stores start empty, so revisions must be equal as well. A
//! difference prints the seed, the step, the request and both responses. `MERIDIAN_SEED=n` replays one seed.
//!
//! Not included, because the installed etcd may be older than the behaviour that Meridian follows: unknown sort options
//! (not rejected before 3.6), watches from a negative revision, and a failing range before a failing put in one transaction.

mod auth;
mod ctl;
mod gateway;
mod grpc;
mod program;
mod server;

use futures::StreamExt as _;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::differential::program::Step;

/// Number of programs over gRPC, and of steps in each.
const PROGRAMS: u64 = 6;
const STEPS: usize = 250;

fn seeds() -> Vec<u64> {
    match std::env::var("MERIDIAN_SEED") {
        Ok(seed) => vec![seed.parse().expect("MERIDIAN_SEED is a number")],
        Err(_) => (1..=PROGRAMS).collect(),
    }
}

/// Runs a program for each seed, some of them concurrently, because they mostly wait for events and disks.
async fn run_programs<F: Future<Output = ()>>(count: usize, run: impl Fn(u64) -> F) {
    const AT_ONCE: usize = 3;
    let seeds = futures::stream::iter(seeds().into_iter().take(count));
    seeds.for_each_concurrent(AT_ONCE, run).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn random_programs_answer_as_etcd_does_over_grpc() {
    run_programs(PROGRAMS as usize, |seed| async move {
        let (meridian, etcd) = tokio::join!(server::meridian(), server::etcd());
        let mut meridian = grpc::Driver::connect(&meridian).await;
        let mut etcd = grpc::Driver::connect(&etcd).await;
        let mut random = StdRng::seed_from_u64(seed);
        let mut memory = program::Memory::default();
        for step in 0..STEPS {
            let next = program::step(&mut random, &mut memory);
            let (a, b) = tokio::join!(meridian.run(&next), etcd.run(&next));
            assert_eq!(
                a, b,
                "seed {seed}, step {step}: {next:#?}\nleft is Meridian, right is etcd"
            );
        }
        // Events may be delayed on a busy machine, so only the final result is compared.
        let (mut a, mut b) = tokio::join!(meridian.watched(), etcd.watched());
        for _ in 0..30 {
            if a == b {
                break;
            }
            (a, b) = tokio::join!(meridian.watched(), etcd.watched());
        }
        assert_eq!(a, b, "seed {seed}: the events of the watches\nleft is Meridian, right is etcd");
        assert!(
            a.iter().any(|watch| watch.len() > 3),
            "seed {seed}: the watches received too few events"
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn random_programs_answer_as_etcd_does_over_the_gateway() {
    run_programs(4, |seed| async move {
        let (meridian, etcd) = tokio::join!(server::meridian(), server::etcd());
        let mut random = StdRng::seed_from_u64(seed + 1000);
        let mut memory = program::Memory::default();
        for step in 0..STEPS {
            let next = program::step(&mut random, &mut memory);
            if matches!(next, Step::Watch(_)) {
                continue;
            }
            let (a, b) = tokio::join!(gateway::run(&meridian, &next), gateway::run(&etcd, &next));
            assert_eq!(
                a, b,
                "seed {seed}, step {step}: {next:#?}\nleft is Meridian, right is etcd"
            );
        }
    })
    .await;
}

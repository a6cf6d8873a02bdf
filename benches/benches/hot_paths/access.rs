//! Access decisions for a caller with ten thousand grants. The target is a p99 of 5 microseconds.
//!
//! Criterion reports the mean. The tail is measured separately, over single decisions on random keys.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use criterion::{BatchSize, Criterion};
use hdrhistogram::Histogram;
use meridian_domain::access::change::{AccessChange, GrantSpec};
use meridian_domain::access::compile::compile;
use meridian_domain::access::grant::{AccessContext, Conditions, Effect};
use meridian_domain::access::principal::Subject;
use meridian_domain::access::role::Assignment;
use meridian_domain::access::scope::Scope;
use meridian_domain::access::verb::{Verb, Verbs};
use meridian_domain::access::{Action, Caller, Identity, Principal, authorize};
use meridian_domain::checks::CHECKS;
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::Range;
use meridian_domain::name::TenantId;
use meridian_domain::plan::plan;
use meridian_domain::query;
use meridian_domain::query::Call;
use meridian_proto::record::proposal;

use crate::store::{self, Store};

const ROLES: u64 = 4;
const GRANTS_EACH: u64 = 2_500;
const DECISIONS: usize = 200_000;

/// The scope of grant `n`: every second key, so that adjacent grants are not merged.
fn scope(n: u64) -> Scope {
    Scope::raw(KeyRange::single(store::key(2 * n)))
}

fn change(store: &mut Store, change: AccessChange) {
    changes(store, [change]);
}

/// Plans changes that do not depend on one another, and applies them.
fn changes(store: &mut Store, changes: impl IntoIterator<Item = AccessChange>) {
    let tenant = store.machine.store().tenant_named("default").unwrap();
    let view = tenant.view();
    let planned = changes.into_iter().map(|change| {
        let planned =
            plan(&CHECKS, Call::new(&view, &Principal::Anonymous, 1), Intent::Access(change))
                .unwrap();
        proposal::encode(&store::proposal(planned.command))
    });
    store.apply(&planned.collect::<Vec<_>>());
}

const USERS: u64 = 1_000_000;

fn user(n: u64) -> Box<str> {
    format!("user-{n:07}").into()
}

/// Creates a store in which a million users have a role.
fn store_with_users() -> Store {
    const TOGETHER: u64 = 1_000;
    let mut store = Store::with(1);
    let put = AccessChange::RolePut {
        name: "reader".into(),
        parents: vec![],
        grants: vec![GrantSpec {
            effect: Effect::Allow,
            verbs: Verbs::of(&[Verb::Read]),
            scope: scope(0),
            conditions: Conditions::default(),
        }],
    };
    change(&mut store, put);
    let begun = Instant::now();
    for from in (0..USERS).step_by(TOGETHER as usize) {
        let add = |n| AccessChange::UserAdd { name: user(n), password: None };
        changes(&mut store, (from..from + TOGETHER).map(add));
        let assign = |n| AccessChange::Assign {
            subject: Subject::User(user(n)),
            assignment: Assignment::of("reader"),
        };
        changes(&mut store, (from..from + TOGETHER).map(assign));
    }
    let seconds = begun.elapsed().as_secs();
    println!("access: {USERS} users planned and applied in {seconds} s");
    store
}

/// The first request of a caller after a change of rules, among a million users: the caller's permissions are compiled
/// again.
pub fn compiling_among_a_million_users(criterion: &mut Criterion) {
    let at = AccessContext { now_ms: Some(1), source: None };
    // Created only if this benchmark is selected.
    let mut store = None;
    let mut next = 0;
    criterion.bench_function("access/compile one of a million users", |bencher| {
        let store = store.get_or_insert_with(store_with_users);
        let tenant = store.machine.store().tenant_named("default").unwrap();
        let view = tenant.view();
        bencher.iter(|| {
            next = (next + 7_919) % USERS;
            let identity = Identity::user(TenantId::DEFAULT, &user(next));
            black_box(compile(&view, &identity, &at).unwrap())
        });
    });
}

pub fn deciding(criterion: &mut Criterion) {
    let mut store = Store::with(1);
    let name = || Box::<str>::from("ann");
    change(&mut store, AccessChange::UserAdd { name: name(), password: None });
    for role in 0..ROLES {
        let numbers = role * GRANTS_EACH..(role + 1) * GRANTS_EACH;
        let grants = numbers.map(|n| GrantSpec {
            effect: Effect::Allow,
            verbs: Verbs::of(&[Verb::Read, Verb::List]),
            scope: scope(n),
            conditions: Conditions::default(),
        });
        let name = format!("role-{role}");
        let put = AccessChange::RolePut {
            name: name.as_str().into(),
            parents: vec![],
            grants: grants.collect(),
        };
        change(&mut store, put);
        let assign = AccessChange::Assign {
            subject: Subject::User("ann".into()),
            assignment: Assignment::of(&name),
        };
        change(&mut store, assign);
    }
    let tenant = store.machine.store().tenant_named("default").unwrap();
    let view = tenant.view();
    let identity = Arc::new(Identity::user(TenantId::DEFAULT, "ann"));
    let at = AccessContext { now_ms: Some(1), source: None };
    let compiled = || compile(&view, &identity, &at).unwrap();
    let principal = Principal::Caller(Arc::new(Caller {
        identity: Arc::clone(&identity),
        rights: Arc::new(compiled()),
    }));
    let query = |n| query::Range(Range::of(Space::RAW, KeyRange::single(store::key(n))));
    let all = ROLES * GRANTS_EACH;
    let mut seed = 7_u64;
    let mut pick = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % (2 * all)
    };
    let decide = |query: &query::Range| authorize(&view, &principal, Action::Read(query)).is_ok();

    let mut latency_ns = Histogram::<u64>::new(3).unwrap();
    let mut allowed = 0;
    for _ in 0..DECISIONS {
        let query = query(pick());
        let begun = Instant::now();
        allowed += usize::from(black_box(decide(black_box(&query))));
        latency_ns.saturating_record(begun.elapsed().as_nanos() as u64);
    }
    assert!((DECISIONS / 3..DECISIONS * 2 / 3).contains(&allowed));
    println!(
        "access/decide, {all} grants: p50 {} ns, p99 {} ns, p99.9 {} ns over {DECISIONS} decisions, half denied",
        latency_ns.value_at_quantile(0.5),
        latency_ns.value_at_quantile(0.99),
        latency_ns.value_at_quantile(0.999),
    );
    let mut group = criterion.benchmark_group("access");
    group.bench_function(format!("decide, {all} grants"), |bencher| {
        bencher.iter_batched(|| query(pick()), |query| decide(&query), BatchSize::SmallInput);
    });
    group.sample_size(20);
    group.bench_function(format!("compile {all} grants"), |bencher| {
        bencher.iter(|| black_box(compiled()));
    });
    group.finish();
}

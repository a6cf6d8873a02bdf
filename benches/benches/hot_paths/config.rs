//! Configuration: the cost of reading a live value in a program, of resolving a document on a member, and of planning a
//! change that affects a thousand documents.

use std::collections::BTreeMap;
use std::hint::black_box;

use criterion::{BatchSize, Criterion};
use meridian_client::config::Live;
use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::checks::CHECKS;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::merge::{Strategies, merge};
use meridian_domain::config::name::{
    Application, ChangeId, Document, Environment, Profile, Region,
};
use meridian_domain::config::query::Effective;
use meridian_domain::config::row::{ApplicationState, EnvironmentState};
use meridian_domain::config::value::Value;
use meridian_domain::intent::Intent;
use meridian_domain::plan::plan;
use meridian_domain::query::Call;
use meridian_proto::record::proposal;

use super::store::{self, Store};

/// The number of leaves of the resolved document.
const LEAVES: usize = 200;
/// The layers of the document, lowest first.
const LAYERS: [&str; 6] = [
    "defaults",
    "profile/gold",
    "environment/base",
    "environment/prod",
    "environment/prod-eu",
    "region/eu",
];

struct Limits {
    max_items: u64,
}

/// `get` of a live value, as programs do it on every request.
pub fn live(criterion: &mut Criterion) {
    let live = Live::local(Limits { max_items: 100 });
    criterion.benchmark_group("config").bench_function("get of a live value", |bencher| {
        bencher.iter(|| black_box(&live).get().max_items);
    });
}

fn commit(id: &str, edits: Vec<Edit>) -> Intent {
    Intent::feature(ConfigIntent {
        operation: ChangeOperation::Commit(ChangeSet::new(ChangeId::new(id).unwrap(), edits)),
    })
}

/// Plans and applies a change.
fn change(store: &mut Store, id: &str, edits: Vec<Edit>) {
    let view = store.machine.store().tenant_named("default").unwrap().view();
    let plan =
        plan(&CHECKS, Call::new(&view, &Principal::Anonymous, 1), commit(id, edits)).unwrap();
    drop(view);
    store.apply(&[proposal::encode(&store::proposal(plan.command))]);
}

fn environment(name: &str, parent: Option<&str>) -> Edit {
    Edit::SetEnvironment {
        name: Environment::new(name).unwrap(),
        state: EnvironmentState {
            parent: parent.map(|parent| Environment::new(parent).unwrap()),
            ..EnvironmentState::default()
        },
        base: None,
    }
}

fn application(name: &str) -> Edit {
    Edit::SetApplication {
        name: Application::new(name).unwrap(),
        state: ApplicationState {
            profiles: vec![Profile::new("gold").unwrap()],
            ..ApplicationState::default()
        },
        base: None,
    }
}

/// The content of a layer: those of the leaves, in ten groups, for which `is_set` returns true.
fn layer_content(place: &str, is_set: impl Fn(usize) -> bool) -> Value {
    let mut groups: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for leaf in (0..LEAVES).filter(|leaf| is_set(*leaf)) {
        let member = format!("\"leaf-{leaf}\":{}", leaf + place.len());
        groups.entry(leaf / 20).or_default().push(member);
    }
    let groups =
        groups.iter().map(|(group, leaves)| format!("\"group-{group}\":{{{}}}", leaves.join(",")));
    let text = format!("{{{}}}", groups.collect::<Vec<_>>().join(","));
    json::read(text.as_bytes()).unwrap()
}

fn content(application: Option<&str>, place: &str, content: Value) -> Edit {
    Edit::SetContent {
        layer: Layer {
            application: application.map(|name| Application::new(name).unwrap()),
            document: Document::new("limits").unwrap(),
            place: Place::parse(place).unwrap(),
        },
        content,
        source: None,
        base: None,
    }
}

/// Resolves a document with two hundred leaves: only the merging of layers, and the whole query including reading and
/// decoding the rows.
pub fn resolving(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("config");
    // Each layer above the defaults sets every n-th leaf again.
    for (name, every) in [("a fifth", 5), ("all", 1)] {
        let mut store = Store::with(10_000);
        let mut edits = vec![
            application("shop"),
            environment("base", None),
            environment("prod", Some("base")),
            environment("prod-eu", Some("prod")),
        ];
        let layers = LAYERS.iter().enumerate();
        let layers = layers.map(|(at, place)| {
            layer_content(place, |leaf| at == 0 || (leaf + at).is_multiple_of(every))
        });
        let layers: Vec<Value> = layers.collect();
        let named = LAYERS.iter().zip(layers.clone());
        edits.extend(named.map(|(place, value)| content(Some("shop"), place, value)));
        change(&mut store, "c1", edits);
        let layers: Vec<&Value> = layers.iter().collect();
        group.bench_function(
            format!("200 leaves through 6 layers, each setting {name}: merged"),
            |bencher| {
                let strategies = Strategies::default();
                bencher.iter(|| merge(black_box(&layers), &strategies).unwrap().value());
            },
        );
        let view = store.machine.store().tenant_named("default").unwrap().view();
        let target = Target {
            environment: Some(Environment::new("prod-eu").unwrap()),
            region: Some(Region::new("eu").unwrap()),
            ..Target::default()
        };
        let query = Effective::now(
            &Application::new("shop").unwrap(),
            &Document::new("limits").unwrap(),
            &target,
        );
        group.bench_function(
            format!("200 leaves through 6 layers, each setting {name}: answered"),
            |bencher| {
                bencher.iter(|| {
                    answer(Call::new(&view, &Principal::Anonymous, 1), black_box(&query)).unwrap()
                });
            },
        );
    }
    group.finish();
}

/// Plans a change that affects a thousand effective documents: validation by rules, comparison, planning.
pub fn planning(criterion: &mut Criterion) {
    let mut store = Store::with(10_000);
    let mut edits = vec![environment("base", None)];
    // Eight environments, their common parent, and no environment: ten documents for each of a hundred applications.
    let names: Vec<String> = (0..8).map(|n| format!("env-{n}")).collect();
    edits.extend(names.iter().map(|name| environment(name, Some("base"))));
    edits.extend((0..100).map(|n| application(&format!("app-{n}"))));
    edits.push(content(None, "defaults", layer_content("defaults", |leaf| leaf < 20)));
    change(&mut store, "c1", edits);
    let view = store.machine.store().tenant_named("default").unwrap().view();
    let mut group = criterion.benchmark_group("config");
    group.sample_size(20);
    group.bench_function("a change of 1,000 effective documents", |bencher| {
        bencher.iter_batched(
            || {
                let more = layer_content("defaults", |leaf| leaf < 21);
                commit("c2", vec![content(None, "defaults", more)])
            },
            |intent| plan(&CHECKS, Call::new(&view, &Principal::Anonymous, 1), intent).unwrap(),
            BatchSize::SmallInput,
        );
    });
    group.finish();
}

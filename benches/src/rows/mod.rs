//! The rows of the table: what is measured, and the target.

mod access_control;
mod alert;
mod configuration;
mod encryption;
mod experiment;
mod failover;
mod fairness;
mod flags;
mod identity;
mod incident;
mod instances;
mod memory;
mod objects;
mod overload;
mod recovery;
mod restart;
mod rollout;
mod spring;
mod starts;
mod steady_state;
pub mod streams;
mod throughput;
mod tokens;
mod watching;

use crate::Arguments;
use crate::cluster::Product;
use crate::error::BenchError;
use crate::figures::Figures;

/// A row of the table.
pub struct Row {
    /// The name on the command line.
    pub name: &'static str,
    /// The description.
    pub description: &'static str,
    /// The targets of figures, as the ratio of Meridian to etcd. `(own)` marks absolute targets and ratios within
    /// Meridian.
    pub targets: &'static [(&'static str, &'static str)],
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    Load(throughput::Load),
    Objects(objects::Load),
    Starts,
    Overload(overload::Requests),
    WatchLatency,
    FanOut,
    Lagging,
    Fairness,
    GuardedPuts,
    EncryptedPuts,
    Tokens,
    AuditedGets,
    LoginStorm,
    Revocation,
    ConfigPlan,
    ConfigLive,
    ConfigSpring,
    Events,
    FlagsOfrep,
    FlagsOff,
    FlagsFirst,
    FlagsKeys,
    Rollout,
    Alert,
    Instances,
    Incident,
    KeyMemory,
    Footprint,
    MemoryDuringPuts,
    ReleasedMemory,
    WatcherMemory,
    Failover,
    Restart,
    SteadyState,
    /// Whether a learner is killed.
    Streams(bool),
    /// Their number, and their protocol with Meridian.
    Programs(usize, &'static str),
    Backups,
    MajorityLost,
    AllLost,
    PointInTime,
    TenantSwap,
}

/// All rows, in the order of the table.
pub const ALL: &[Row] = &[
    Row {
        name: "put-1",
        description: "put, 1 client",
        targets: &[("op/s", ">= 1.3")],
        kind: Kind::Load(throughput::Load::put(1)),
    },
    Row {
        name: "put-64",
        description: "put, 64 clients",
        targets: &[("op/s", ">= 2"), ("p99 ms", "<= 0.5"), ("server CPU us/op", "<= 0.5")],
        kind: Kind::Load(throughput::Load::put(64)),
    },
    Row {
        name: "put-512",
        description: "put, 512 clients",
        targets: &[("op/s", ">= 2")],
        kind: Kind::Load(throughput::Load::put(512)),
    },
    Row {
        name: "get-64",
        description: "linearizable get, 64 clients",
        targets: &[("op/s", ">= 2"), ("server CPU us/op", "<= 0.5")],
        kind: Kind::Load(throughput::Load::get(64, false)),
    },
    Row {
        name: "get-512",
        description: "linearizable get, 512 clients",
        targets: &[("op/s", ">= 2")],
        kind: Kind::Load(throughput::Load::get(512, false)),
    },
    Row {
        name: "serializable-64",
        description: "serializable get, 64 clients",
        targets: &[("op/s", ">= 2")],
        kind: Kind::Load(throughput::Load::get(64, true)),
    },
    Row {
        name: "txn-64",
        description: "txn (one compare, one put), 64 clients",
        targets: &[("op/s", ">= 3")],
        kind: Kind::Load(throughput::Load::txn(64)),
    },
    Row {
        name: "lists",
        description: "10,000 keys in pages of 500, 8 clients",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Load(throughput::Load::LISTS),
    },
    Row {
        name: "objects-fill",
        description: "creating 20,000 objects of 2 KB, 64 clients",
        targets: &[("server CPU us/op", "<= 0.5")],
        kind: Kind::Objects(objects::Load::Fill),
    },
    Row {
        name: "objects-list",
        description: "list of 500 of them, 8 clients",
        targets: &[("server CPU us/op", "<= 0.3")],
        kind: Kind::Objects(objects::Load::List),
    },
    Row {
        name: "objects-pages",
        description: "all of them in pages of 500 at an old revision, per page",
        targets: &[("server CPU us/op", "<= 0.13")],
        kind: Kind::Objects(objects::Load::Pages),
    },
    Row {
        name: "objects-replay",
        description: "replay of their history to a watcher on each member, per event",
        targets: &[("server CPU us/op", "<= 0.5")],
        kind: Kind::Objects(objects::Load::Replay),
    },
    Row {
        name: "objects-replay-go",
        description: "one watcher of etcd's Go client reads 50,000 past events of 2 KB in 500 revisions; needs Go",
        targets: &[("server CPU us/op", "<= 0.5")],
        kind: Kind::Objects(objects::Load::ReplayInGo),
    },
    Row {
        name: "objects-revoke",
        description: "revoking a lease with 20,000 keys until a watcher has their previous values, per key; compared on plain clusters",
        targets: &[("server CPU us/op", "<= 0.5")],
        kind: Kind::Objects(objects::Load::Revoke),
    },
    Row {
        name: "old-revisions",
        description: "get at an old revision, 64 clients",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Load(throughput::Load::OLD_GETS),
    },
    Row {
        name: "large-values",
        description: "put of 100 KB, 16 clients",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Load(throughput::Load::LARGE_PUTS),
    },
    Row {
        name: "leases",
        description: "grant, put, renewal and revocation of a lease, 64 clients",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Load(throughput::Load::LEASES),
    },
    Row {
        name: "starts",
        description: "1,000 programs connect at once, read 50 keys and watch them",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Starts,
    },
    Row {
        name: "overload",
        description: "puts at multiples of the capacity, with a deadline of 1 s; members on one processor",
        targets: &[
            ("0.7: answered", "0.7 (own)"),
            ("1.5: answered", ">= 0.9 (own)"),
            ("3: answered", ">= 0.75 (own)"),
        ],
        kind: Kind::Overload(overload::Requests::Puts),
    },
    Row {
        name: "overload-tenants",
        description: "the same while another tenant writes 50 times per second",
        targets: &[("quiet tenant, max ms", "<= 1000 (own)")],
        kind: Kind::Overload(overload::Requests::PutsBesideQuietTenant),
    },
    Row {
        name: "overload-lists",
        description: "the same with lists of 100 keys instead of puts",
        targets: &[
            ("0.7: answered", "0.7 (own)"),
            ("1.5: answered", ">= 0.85 (own)"),
            ("3: answered", ">= 0.7 (own)"),
        ],
        kind: Kind::Overload(overload::Requests::Lists),
    },
    Row {
        name: "watch",
        description: "watch: from sending a put to the event on another member, 200 puts/s",
        targets: &[("p50 ms", "<= 0.7"), ("p99 ms", "<= 0.7")],
        kind: Kind::WatchLatency,
    },
    Row {
        name: "fan-out",
        description: "10,000 watchers on one key over 100 connections, until the last event",
        targets: &[("max ms", "<= 0.33")],
        kind: Kind::FanOut,
    },
    Row {
        name: "watchers",
        description: "2,000 watchers of one key with a connection each, per event",
        targets: &[("server CPU us/op", "<= 0.33")],
        kind: Kind::Programs(2_000, "watch"),
    },
    Row {
        name: "programs",
        description: "10,000 programs beside 10,000 of etcd's clients: idle, and per delivered change",
        targets: &[(streams::programs::IDLE, "<= 0.8"), ("server CPU us/op", "<= 0.25")],
        kind: Kind::Programs(10_000, "events"),
    },
    Row {
        name: "programs-grpc",
        description: "the same with the streams of agents and Rust programs, which have heartbeats instead of pings",
        targets: &[],
        kind: Kind::Programs(10_000, "grpc"),
    },
    Row {
        name: "lagging",
        description: "put at 500/s while a watcher catches up on 500,000 revisions, compared with no such watcher",
        targets: &[("p99 with / without", "<= 1.2 (own)")],
        kind: Kind::Lagging,
    },
    Row {
        name: "fairness",
        description: "puts of one tenant at 100/s while another tenant has 64 clients, compared with an idle cluster",
        targets: &[("p99 with / without", "<= 1.5 (own)")],
        kind: Kind::Fairness,
    },
    Row {
        name: "guarded",
        description: "puts by 64 clients with authentication, permissions and audit, compared with none of them; no etcd",
        targets: &[("op/s with / without", ">= 0.9 (own)"), ("p99 with / without", "<= 1.2 (own)")],
        kind: Kind::GuardedPuts,
    },
    Row {
        name: "encryption",
        description: "puts by 64 clients with encrypted files, compared with files in plain text; no etcd",
        targets: &[("op/s with / without", ">= 0.95 (own)"), ("p99 ms more", "<= 0.3 (own)")],
        kind: Kind::EncryptedPuts,
    },
    Row {
        name: "tokens",
        description: "values replaced by tokens, and read again, in batches of 256 through one member; no etcd",
        targets: &[("tokenized/s", ">= 10000 (own)"), ("detokenized/s", ">= 50000 (own)")],
        kind: Kind::Tokens,
    },
    Row {
        name: "audited-reads",
        description: "linearizable gets by 64 clients with summarized read audit, compared with none; no etcd",
        targets: &[("op/s with / without", ">= 0.97 (own)")],
        kind: Kind::AuditedGets,
    },
    Row {
        name: "login-storm",
        description: "puts of one tenant during 5,000 wrong passwords/s on another, compared with none; no etcd",
        targets: &[("p99 with / without", "<= 1.5 (own)")],
        kind: Kind::LoginStorm,
    },
    Row {
        name: "revocation",
        description: "from revoking a permission until its watches have ended on all members; no etcd",
        targets: &[("p99 ms", "<= 1000 (own)")],
        kind: Kind::Revocation,
    },
    Row {
        name: "config-plan",
        description: "a change of 1,000 effective documents, once per second, and other requests meanwhile; no etcd",
        targets: &[("ms", "<= 1000 (own)"), ("others' p99 with / without", "<= 1.1 (own)")],
        kind: Kind::ConfigPlan,
    },
    Row {
        name: "config-live",
        description: "from the request of a change until the live values of 1,000 clients are updated; no etcd",
        targets: &[("max ms", "<= 250 (own)")],
        kind: Kind::ConfigLive,
    },
    Row {
        name: "config-spring",
        description: "reads of an environment through the Spring Cloud Config API, 64 clients; no etcd",
        targets: &[("reads/s", ">= 5000 (own)")],
        kind: Kind::ConfigSpring,
    },
    Row {
        name: "rollout",
        description: "from the start or abort of a rollout until 1,000 instances have their values; no etcd",
        targets: &[
            ("step max ms", "<= 1000 (own)"),
            ("abort max ms", "<= 2000 (own)"),
            ("abort ms without leader", "<= 5000 (own)"),
        ],
        kind: Kind::Rollout,
    },
    Row {
        name: "alert",
        description: "from an alert until its receiver has the notification, 5 s of which are the default wait of a group; no etcd",
        targets: &[
            ("max ms", "<= 10000 (own)"),
            ("max ms, leader killed", "<= 10000 (own)"),
            ("repeated", "0 (own)"),
        ],
        kind: Kind::Alert,
    },
    Row {
        name: "instances",
        description: "100,000 instances report to three members: the rate, and the memory of all members together; no etcd",
        targets: &[("reports/s", ">= 2000 (own)"), ("MB", "<= 40 (own)")],
        kind: Kind::Instances,
    },
    Row {
        name: "incident",
        description: "the report about an incident, from 100,000 records of the audit trail; no etcd",
        targets: &[("max ms", "<= 2000 (own)")],
        kind: Kind::Incident,
    },
    Row {
        name: "events",
        description: "50,000 events/s of an experiment beside 100 puts/s, compared with the puts alone; no etcd",
        targets: &[("events/s", ">= 50000 (own)"), ("p99 with / without", "<= 1.1 (own)")],
        kind: Kind::Events,
    },
    Row {
        name: "flags-ofrep",
        description: "evaluations of a feature flag with five rules through OFREP, 64 clients; no etcd",
        targets: &[("evaluations/s", ">= 20000 (own)")],
        kind: Kind::FlagsOfrep,
    },
    Row {
        name: "flags-off",
        description: "from the start of a kill switch until 1,000 connected programs have it; no etcd",
        targets: &[("max ms", "<= 250 (own)")],
        kind: Kind::FlagsOff,
    },
    Row {
        name: "flags-first",
        description: "from the start of a program until it has 10,000 feature flags; no etcd",
        targets: &[("max ms", "<= 1000 (own)")],
        kind: Kind::FlagsFirst,
    },
    Row {
        name: "flags-keys",
        description: "a segment with a million stored keys: import, and start of a program that uses it; no etcd",
        targets: &[("import s", "<= 10 (own)"), ("start p50 ms", "<= 1000 (own)")],
        kind: Kind::FlagsKeys,
    },
    Row {
        name: "key-memory",
        description: "RSS per member with 100k keys",
        targets: &[("MB", "<= 0.7")],
        kind: Kind::KeyMemory,
    },
    Row {
        name: "footprint",
        description: "memory and disk space per member",
        targets: &[
            ("MB empty", "<= 40 (own)"),
            ("MB with 100,000 keys", "<= 80 (own)"),
            ("MB with 1,000,000 keys", "<= 480 (own)"),
            ("MB on disk after 1,100,000 puts", "<= 0.8"),
        ],
        kind: Kind::Footprint,
    },
    Row {
        name: "put-memory",
        description: "memory of a member during a minute of 2,000 puts per second",
        targets: &[("MB", "<= 1")],
        kind: Kind::MemoryDuringPuts,
    },
    Row {
        name: "released-memory",
        description: "memory of a member after 100,000 keys were deleted and compacted",
        targets: &[("MB after their deletion", "<= 1")],
        kind: Kind::ReleasedMemory,
    },
    Row {
        name: "watcher-memory",
        description: "RSS per watcher, 5,000 watchers on separate streams",
        targets: &[("KB", "<= 0.5")],
        kind: Kind::WatcherMemory,
    },
    Row {
        name: "failover",
        description: "from `kill -9` of the leader to the next successful put, default settings",
        targets: &[("ms", "<= 0.7")],
        kind: Kind::Failover,
    },
    Row {
        name: "restart",
        description: "restart of a member with 1M keys until it serves",
        targets: &[("ms", "<= 0.5")],
        kind: Kind::Restart,
    },
    Row {
        name: "steady-state",
        description: "overwrites of ten times the quota, with restarts and elections; no etcd",
        targets: &[("refused", "0 (own)"), ("MB, quarter 4 / 3", "<= 1.05 (own)")],
        kind: Kind::SteadyState,
    },
    Row {
        name: "streams",
        description: "agents with a document stream each, on learners; no etcd",
        targets: &[("KB per stream", "<= 3 (own)"), ("max ms", "<= 2000 (own)")],
        kind: Kind::Streams(false),
    },
    Row {
        name: "streams-lost",
        description: "the same, and one of at least two learners is killed; no etcd",
        targets: &[],
        kind: Kind::Streams(true),
    },
    Row {
        name: "backups",
        description: "puts by 64 clients while the cluster writes backups, compared with paused backups; no etcd",
        targets: &[
            ("op/s with / without", ">= 0.95 (own)"),
            ("op/s while the storage is away / without", ">= 0.95 (own)"),
        ],
        kind: Kind::Backups,
    },
    Row {
        name: "majority-lost",
        description: "from `recover` after the loss of two members to the first write, 200,000 keys; no etcd",
        targets: &[("s", "<= 60 (own)"), ("s until old members stop", "<= 5 (own)")],
        kind: Kind::MajorityLost,
    },
    Row {
        name: "all-lost",
        description: "recovery from the archive after the loss of all members and disks, 200,000 keys; no etcd",
        targets: &[("RPO s", "<= 2 (own)"), ("RTO s", "<= 60 (own)")],
        kind: Kind::AllLost,
    },
    Row {
        name: "point-in-time",
        description: "restoring a cluster at a time from its archived log, 200,000 keys; no etcd",
        targets: &[("MB/s", ">= 17 (own)")],
        kind: Kind::PointInTime,
    },
    Row {
        name: "tenant-swap",
        description: "restoring a tenant of 100,000 keys beside the running one and swapping both; no etcd",
        targets: &[
            ("restore s", "<= 30 (own)"),
            ("others' p99 during the restore / without", "<= 1.2 (own)"),
            ("others' p99 ms during the swap", "<= 250 (own)"),
        ],
        kind: Kind::TenantSwap,
    },
];

/// Runs one row once on one side.
pub async fn run(
    row: &Row,
    product: Product,
    arguments: &Arguments,
) -> Result<Figures, BenchError> {
    match row.kind {
        Kind::Load(load) => throughput::run(load, product, arguments).await,
        Kind::Objects(load) => objects::run(load, product, arguments).await,
        Kind::Starts => starts::run(product, arguments).await,
        Kind::Overload(requests) => overload::run(requests, product, arguments).await,
        Kind::WatchLatency => watching::latency(product, arguments).await,
        Kind::FanOut => watching::fan_out(product, arguments).await,
        Kind::Lagging => watching::lagging(product, arguments).await,
        Kind::Fairness => fairness::run(product, arguments).await,
        Kind::GuardedPuts => access_control::puts(product, arguments).await,
        Kind::EncryptedPuts => encryption::run(product, arguments).await,
        Kind::Tokens => tokens::run(product, arguments).await,
        Kind::AuditedGets => access_control::gets(product, arguments).await,
        Kind::LoginStorm => identity::login_storm(product, arguments).await,
        Kind::Revocation => identity::revocation(product, arguments).await,
        Kind::ConfigPlan => configuration::plan(product, arguments).await,
        Kind::ConfigLive => configuration::live(product, arguments).await,
        Kind::ConfigSpring => spring::run(product, arguments).await,
        Kind::Rollout => rollout::run(product, arguments).await,
        Kind::Alert => alert::run(product, arguments).await,
        Kind::Instances => instances::run(product, arguments).await,
        Kind::Incident => incident::run(product, arguments).await,
        Kind::Events => experiment::run(product, arguments).await,
        Kind::FlagsOfrep => flags::ofrep(product, arguments).await,
        Kind::FlagsOff => flags::off(product, arguments).await,
        Kind::FlagsFirst => flags::first(product, arguments).await,
        Kind::FlagsKeys => flags::stored_keys(product, arguments).await,
        Kind::KeyMemory => memory::keys(product, arguments).await,
        Kind::Footprint => memory::footprint(product, arguments).await,
        Kind::MemoryDuringPuts => memory::during_puts(product, arguments).await,
        Kind::ReleasedMemory => memory::release(product, arguments).await,
        Kind::WatcherMemory => memory::watchers(product, arguments).await,
        Kind::Failover => failover::run(product, arguments).await,
        Kind::Restart => restart::run(product, arguments).await,
        Kind::SteadyState => steady_state::run(product, arguments).await,
        Kind::Streams(loses_learner) => streams::run(product, arguments, loses_learner).await,
        Kind::Programs(count, protocol) => {
            streams::programs::run(count, protocol, product, arguments).await
        }
        Kind::Backups => recovery::backups(product, arguments).await,
        Kind::MajorityLost => recovery::majority_lost(product, arguments).await,
        Kind::AllLost => recovery::all_lost(product, arguments).await,
        Kind::PointInTime => recovery::point_in_time(product, arguments).await,
        Kind::TenantSwap => recovery::tenant_swap(product, arguments).await,
    }
}

/// The load of a row that can run on the floor.
pub fn floor_load(row: &Row) -> Result<throughput::Load, BenchError> {
    match row.kind {
        Kind::Load(load) if load.is_put() => Ok(load),
        _ => Err(BenchError::new(format!("{} has no floor; choose rows of puts", row.name))),
    }
}

/// Runs a row of puts on the floor.
pub async fn run_on_floor(row: &Row, arguments: &Arguments) -> Result<Figures, BenchError> {
    throughput::on_floor(floor_load(row)?, arguments).await
}

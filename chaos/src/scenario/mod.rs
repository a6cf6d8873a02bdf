//! The scenarios: what a run does to a cluster. One scenario per file.
//!
//! ```text
//!   Scenario --cluster_config--> Cluster --clients--> run(context): inject faults, count --> repair --> invariants
//! ```
//!
//! All scenarios use the same clients and invariants. A scenario also reports the violations that it found itself,
//! and which events were missing for a meaningful run: then the run is *invalid*, even if all invariants hold.

mod backup;
mod certificates;
mod clocks;
mod connection_storm;
mod disks;
mod distance;
mod full_disk;
mod idle_watchers;
mod key_rotation;
mod mixed;
mod network;
mod overload;
mod plain_text;
mod plan;
mod power_loss;
mod processes;
mod regions;
mod rolling_restart;
mod rotation;
mod stream_abuse;

use std::time::{Duration, Instant};

use rand::rngs::StdRng;

use crate::cluster::{Cluster, ClusterConfig, ClusterError, Product};
use crate::invariant::Violations;
use crate::workload::Shared;

pub use self::plan::Plan;

/// The scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Scenario {
    Mixed,
    /// Members are killed (kill -9) or paused (SIGSTOP), one or all at once
    Processes,
    /// Network faults between members: partitions in both or one direction, between two members, slow links
    Network,
    /// The region that leads fails as a whole, and leadership returns to it; needs root and at least three members
    Regions,
    /// The age of local reads, and writes while regions fail that do not lead; needs root and at least three members
    Distance,
    /// Power failures that lose unflushed data
    PowerLoss,
    /// Writes and flushes fail or are slow
    Disks,
    /// Full disks: members must not stop, and reads must still work
    FullDisk,
    /// Wall clocks jump by seconds, hours or weeks
    Clocks,
    /// Certificates expire within seconds and are replaced; expired ones must be rejected
    Certificates,
    RollingRestart,
    /// Credentials are rotated while leaders are killed and the target misbehaves
    Rotation,
    /// All keys of 1,000 tenants are rotated under load: no request may fail
    KeyRotation,
    /// 10,000 secrets, none of which may be in any file, log or backup; needs at least two members
    PlainText,
    Backup,
    /// Five times as many writes as the cluster can process
    Overload,
    /// A thousand watchers that do not read
    IdleWatchers,
    /// HTTP/2 clients that misuse streams
    StreamAbuse,
    /// Thousands of connections at once, some of them with invalid data
    ConnectionStorm,
}

/// The context of a running scenario.
pub struct ScenarioContext<'a> {
    /// The members and their environment.
    pub cluster: &'a mut Cluster,
    /// The shared state of the clients.
    pub shared: &'a Shared,
    /// The parameters of the run.
    pub plan: &'a Plan,
    /// The random number generator for faults.
    pub random: StdRng,
    /// The start of the scenario.
    pub started: Instant,
    /// Receives a line for every event.
    pub on_event: &'a mut (dyn FnMut(String) + Send),
}

impl ScenarioContext<'_> {
    /// Reports an event.
    pub fn report(&mut self, event: impl std::fmt::Display) {
        (self.on_event)(format!("{:>7.2} s  {event}", self.started.elapsed().as_secs_f64()));
    }

    /// The number of operations of normal clients with a known result so far.
    pub fn answered(&self) -> usize {
        let mut answered = 0;
        self.shared.history.record(|log| {
            answered = log.operations.iter().filter(|o| o.outcome.is_some()).count();
        });
        answered
    }

    /// Whether the duration of the run has not passed yet.
    pub fn has_time_left(&self) -> bool {
        self.started.elapsed() < self.plan.duration
    }
}

/// The results of a scenario, before the invariants are checked.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The number of injected faults.
    pub injected: usize,
    /// Events that are required for a meaningful run but did not happen.
    pub missing: Vec<String>,
    /// Violations that the scenario itself found.
    pub violations: Violations,
    /// Figures for the report.
    pub figures: Vec<String>,
}

impl Outcome {
    /// Checks an event that is required for a meaningful run.
    pub fn require(&mut self, happened: bool, otherwise: impl Into<String>) {
        if !happened {
            self.missing.push(otherwise.into());
        }
    }
}

impl Scenario {
    /// The name on the command line.
    pub fn name(self) -> String {
        self.possible_value().get_name().to_owned()
    }

    /// The description for `--list`.
    pub fn description(self) -> String {
        let value = self.possible_value();
        value.get_help().map(ToString::to_string).unwrap_or_default()
    }

    fn possible_value(self) -> clap::builder::PossibleValue {
        // `None` only for variants with `#[value(skip)]`.
        clap::ValueEnum::to_possible_value(&self).unwrap_or_else(|| "".into())
    }

    /// Why this scenario does not support a product, if it does not.
    pub fn unsupported_reason(self, product: Product) -> Option<&'static str> {
        match (self, product) {
            (Self::PowerLoss | Self::Disks | Self::Clocks, Product::Etcd) => {
                Some("its faults are injected into the C library, which etcd does not use")
            }
            (Self::Rotation | Self::KeyRotation | Self::PlainText, Product::Etcd) => {
                Some("etcd has no secrets")
            }
            (Self::Regions | Self::Distance, Product::Etcd) => Some("etcd has no placement policy"),
            _ => None,
        }
    }

    /// The environment that the members need.
    pub fn cluster_config(self, plan: &Plan) -> ClusterConfig {
        ClusterConfig {
            product: plan.product,
            program: plan.program.clone(),
            members: plan.members,
            keep: plan.keep.clone(),
            links: matches!(self, Self::Mixed | Self::Network),
            regions: self.needs_bed(),
            interposer: matches!(self, Self::Mixed | Self::PowerLoss | Self::Disks | Self::Clocks)
                && plan.product == Product::Meridian,
            lying_disks: plan.lying_disks,
            encrypted: self == Self::Certificates,
            has_secrets: matches!(self, Self::Rotation | Self::KeyRotation | Self::PlainText),
            last_has_no_keys: self == Self::PlainText,
            volume_bytes: (self == Self::FullDisk).then_some(full_disk::VOLUME_BYTES),
        }
    }

    /// Whether the scenario must run in the sandbox of the test bed.
    pub fn needs_bed(self) -> bool {
        matches!(self, Self::Regions | Self::Distance)
    }

    /// Whether a run without an election is invalid.
    pub fn needs_election(self) -> bool {
        matches!(
            self,
            Self::Mixed | Self::Processes | Self::Network | Self::Regions | Self::PowerLoss
        )
    }

    /// Runs the scenario for the duration of the plan.
    pub async fn run(self, context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
        match self {
            Self::Mixed => mixed::run(context).await,
            Self::Processes => processes::run(context).await,
            Self::Network => network::run(context).await,
            Self::Regions => regions::run(context).await,
            Self::Distance => distance::run(context).await,
            Self::PowerLoss => power_loss::run(context).await,
            Self::Disks => disks::run(context).await,
            Self::FullDisk => full_disk::run(context).await,
            Self::Clocks => clocks::run(context).await,
            Self::Certificates => certificates::run(context).await,
            Self::RollingRestart => rolling_restart::run(context).await,
            Self::Rotation => rotation::run(context).await,
            Self::KeyRotation => key_rotation::run(context).await,
            Self::PlainText => plain_text::run(context).await,
            Self::Backup => backup::run(context).await,
            Self::Overload => overload::run(context).await,
            Self::IdleWatchers => idle_watchers::run(context).await,
            Self::StreamAbuse => stream_abuse::run(context).await,
            Self::ConnectionStorm => connection_storm::run(context).await,
        }
    }
}

/// A random pause between two faults.
async fn pause(random: &mut StdRng) {
    let ms = rand::RngExt::random_range(random, 500..4_000);
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

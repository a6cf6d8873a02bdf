//! The scenario `regions`: three regions, 60 ms apart. The region that leads fails as a whole, again and again: its links
//! are cut, or its members are killed.
//!
//! ```text
//!   leader in the preferred region --fails--> another region leads --repaired--> the placement policy moves leadership back
//!                                    '--- gap of writes ---'          '------------ gap of writes ------------'
//! ```
//!
//! Writers outside of the failing region measure both gaps. Every write that was acknowledged to them must exist at the
//! end, and leadership must always return.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::placement_service_client::PlacementServiceClient;
use meridian_proto::api::v1::{PlacementPolicy, SetPlacementRequest};
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use rand::RngExt as _;
use tokio::task::JoinSet;
use tonic::Code;
use tonic::transport::Channel;

use super::{Outcome, ScenarioContext};
use crate::bed::Quality;
use crate::cluster::endpoints::Endpoints;
use crate::cluster::{Cluster, ClusterError, REGIONS, region};

/// The link between two regions.
const NEAR: Quality = Quality {
    round_trip: Duration::from_millis(60),
    mbit: None,
    loss_percent: 0.0,
    packet_bytes_max: None,
};
/// The calm period of the policy: leadership returns after it. With a longer one, the controller would not move leadership a
/// hundred times in an hour.
const CALM_SECONDS: u32 = 2;
/// How long it may take until all members have published their regions.
const REGIONS_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the return of leadership may take. After a failed transfer, the controller waits for 20 calm periods.
const RETURN_TIMEOUT: Duration = Duration::from_secs(180);
/// The number of concurrent writers.
const WRITERS: usize = 8;
/// The prefix of the keys of the writers.
const KEY_PREFIX: &str = "regions/";
/// The timeout of a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let members = context.cluster.len();
    let failing: Vec<usize> =
        (0..members).filter(|member| region(*member, members) == REGIONS[0]).collect();
    let outside: Vec<usize> = (0..members).filter(|member| !failing.contains(member)).collect();
    set_distances(context.cluster)?;
    set_policy(&context.shared.endpoints, members, CALM_SECONDS).await?;
    let writers = Writers::start(&context.shared.endpoints, &outside, WRITERS);
    let (mut failovers, mut failbacks, mut failed) = (vec![], vec![], 0);
    while context.has_time_left() || outcome.injected == 0 {
        if !leadership_returns(context.cluster, &failing).await {
            let text = format!("leadership did not return to {} in time", REGIONS[0]);
            outcome.violations.push(text);
            break;
        }
        if outcome.injected > 0 {
            // The transfer may still hold back the last writes.
            tokio::time::sleep(Duration::from_secs(1)).await;
            failbacks.push(writers.longest_gap());
            failed += writers.take_failed();
        }
        let duration = Duration::from_millis(context.random.random_range(3_000..6_000));
        let kills = context.random.random_bool(0.3);
        let how = if kills { "killed" } else { "cut off" };
        context.report(format_args!("region {} is {how} for {duration:?}", REGIONS[0]));
        writers.begin();
        if kills {
            for i in &failing {
                context.cluster.kill(*i);
            }
        } else {
            context.cluster.network()?.set_cut(REGIONS[0], None, true)?;
        }
        tokio::time::sleep(duration).await;
        let gap = writers.longest_gap();
        if kills {
            for i in &failing {
                context.cluster.start_member(*i)?;
            }
        } else {
            failovers.push(gap);
            context.cluster.network()?.set_cut(REGIONS[0], None, false)?;
        }
        // Writes that were waiting for the failed leader are part of the failover.
        writers.take_failed();
        writers.begin();
        outcome.injected += 1;
    }
    outcome.violations.extend(writers.finish(&context.shared.endpoints, &outside).await?);
    outcome.require(!failovers.is_empty(), "no region was cut off");
    outcome.figures.push(figures("failover", &mut failovers));
    outcome
        .figures
        .push(format!("{}, {failed} writes failed meanwhile", figures("failback", &mut failbacks)));
    Ok(outcome)
}

fn figures(name: &str, gaps: &mut [Duration]) -> String {
    gaps.sort_unstable();
    let ms = |percent| percentile(gaps, percent).as_millis();
    format!(
        "{name}: {} gaps of writes, median {} ms, p90 {} ms, p99 {} ms",
        gaps.len(),
        ms(50),
        ms(90),
        ms(99)
    )
}

/// A percentile of sorted values; zero if there are none.
pub(super) fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    // Of n sorted values, the one of a percentile has the rank n * percent / 100, rounded up.
    let rank = (sorted.len() * percent).div_ceil(100);
    let value = sorted.get(rank.saturating_sub(1));
    value.copied().unwrap_or_default()
}

/// Puts all regions at the same distance from each other.
pub(super) fn set_distances(cluster: &Cluster) -> Result<(), ClusterError> {
    for region in REGIONS {
        cluster.network()?.set_quality(region, None, NEAR)?;
    }
    Ok(())
}

/// Sets the policy. Leadership returns to the first region after `calm_seconds`.
pub(super) async fn set_policy(
    endpoints: &Endpoints,
    members: usize,
    calm_seconds: u32,
) -> Result<(), ClusterError> {
    let mut policy = PlacementPolicy {
        survive: "region".into(),
        leader: vec![REGIONS[0].into()],
        calm_seconds: Some(calm_seconds),
        ..PlacementPolicy::default()
    };
    for member in 0..members {
        let region = region(member, members).to_owned();
        *policy.voters.entry(region).or_default() += 1;
    }
    let mut placement = PlacementServiceClient::new(endpoints.connect(0).await?);
    let request = SetPlacementRequest { policy: Some(policy) };
    let deadline = Instant::now() + REGIONS_TIMEOUT;
    while let Err(error) = placement.set(request.clone()).await {
        if error.code() != Code::FailedPrecondition || Instant::now() > deadline {
            return Err(error.into());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// Waits until a member of the failing region leads again.
pub(super) async fn leadership_returns(cluster: &mut Cluster, failing: &[usize]) -> bool {
    let deadline = Instant::now() + RETURN_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(leader) = cluster.leader().await
            && failing.contains(&leader)
        {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    false
}

/// Clients that write without a pause and remember when writes were acknowledged.
pub(super) struct Writers {
    shared: Arc<Acknowledged>,
    tasks: JoinSet<(usize, u64)>,
}

#[derive(Default)]
struct Acknowledged {
    /// When writes were acknowledged since the beginning of the measurement.
    times: std::sync::Mutex<Vec<Instant>>,
    /// How long these writes took.
    latencies: std::sync::Mutex<Vec<Duration>>,
    failed: AtomicUsize,
    done: AtomicBool,
}

impl Writers {
    /// Starts some writers, distributed over members.
    pub(super) fn start(endpoints: &Endpoints, members: &[usize], count: usize) -> Self {
        let shared = Arc::<Acknowledged>::default();
        let mut tasks = JoinSet::new();
        for (number, member) in members.iter().copied().cycle().take(count).enumerate() {
            tasks.spawn(write(endpoints.clone(), member, number, shared.clone()));
        }
        Self { shared, tasks }
    }

    /// Begins a measurement.
    pub(super) fn begin(&self) {
        if let Ok(mut times) = self.shared.times.lock() {
            *times = vec![Instant::now()];
        }
        drop(self.latencies());
    }

    /// How long the writes took that were acknowledged since the beginning of the measurement. Removes them.
    pub(super) fn latencies(&self) -> Vec<Duration> {
        let latencies = self.shared.latencies.lock();
        latencies.map_or_else(|_| vec![], |mut taken| std::mem::take(&mut *taken))
    }

    /// The longest time without an acknowledged write since the beginning of the measurement.
    pub(super) fn longest_gap(&self) -> Duration {
        let Ok(times) = self.shared.times.lock() else {
            return Duration::ZERO;
        };
        let later = times.iter().skip(1).copied().chain([Instant::now()]);
        let gaps = times.iter().zip(later);
        gaps.map(|(from, to)| to.saturating_duration_since(*from)).max().unwrap_or_default()
    }

    /// The number of failed writes since the last call.
    pub(super) fn take_failed(&self) -> usize {
        self.shared.failed.swap(0, Ordering::Relaxed)
    }

    /// Stops the writers. Returns the keys that lost acknowledged writes.
    pub(super) async fn finish(
        mut self,
        endpoints: &Endpoints,
        members: &[usize],
    ) -> Result<Vec<String>, ClusterError> {
        self.shared.done.store(true, Ordering::Relaxed);
        let mut acknowledged = vec![];
        while let Some(last) = self.tasks.join_next().await {
            acknowledged.push(last.map_err(|error| ClusterError::Request(error.to_string()))?);
        }
        let member = members.first().copied().unwrap_or_default();
        let mut kv = KvClient::new(endpoints.connect(member).await?);
        let all = pb::RangeRequest {
            key: KEY_PREFIX.into(),
            // The key after the last one with the prefix.
            range_end: "regions0".into(),
            ..Default::default()
        };
        let all = kv.range(all).await?.into_inner().kvs;
        let mut lost = vec![];
        for (number, value) in acknowledged {
            let found = all.iter().find(|kv| kv.key == key(number).as_bytes());
            let found = found.and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok());
            if found.unwrap_or(0_u64) < value {
                lost.push(format!(
                    "{} contains {found:?}, but {value} was acknowledged",
                    key(number)
                ));
            }
        }
        Ok(lost)
    }
}

fn key(number: usize) -> String {
    format!("{KEY_PREFIX}{number}")
}

/// Writes rising numbers to one key. Returns the number of the writer and the last acknowledged value.
async fn write(
    endpoints: Endpoints,
    member: usize,
    number: usize,
    shared: Arc<Acknowledged>,
) -> (usize, u64) {
    let (mut value, mut acknowledged) = (0_u64, 0);
    let mut channel: Option<Channel> = None;
    while !shared.done.load(Ordering::Relaxed) {
        let Some(connection) = channel.clone() else {
            channel = endpoints.connect(member).await.ok();
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        value += 1;
        let put = pb::PutRequest {
            key: key(number).into(),
            value: value.to_string().into(),
            ..Default::default()
        };
        let mut kv = KvClient::new(connection);
        let began = Instant::now();
        match tokio::time::timeout(WRITE_TIMEOUT, kv.put(put)).await {
            Ok(Ok(_)) => {
                acknowledged = value;
                if let Ok(mut times) = shared.times.lock() {
                    times.push(Instant::now());
                }
                if let Ok(mut latencies) = shared.latencies.lock() {
                    latencies.push(began.elapsed());
                }
            }
            _ => {
                shared.failed.fetch_add(1, Ordering::Relaxed);
                channel = None;
            }
        }
    }
    (number, acknowledged)
}

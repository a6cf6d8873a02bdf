//! The scenario `distance`: what distance between regions costs while nothing fails, and while regions fail that do not
//! lead.
//!
//! ```text
//!   1  one region is 150 ms away      the stated age of local reads there, idle and under load
//!   2  all are 60 ms apart            writes before and while a region without the leader is cut off
//!   3  the region returns             the time until its members are current again, without a snapshot
//!   4  the leader's region flaps      leadership leaves it once, and does not return before it is stable
//! ```

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use tokio::task::JoinSet;

use super::regions::{self, Writers, percentile};
use super::{Outcome, ScenarioContext};
use crate::bed::Quality;
use crate::cluster::endpoints::Endpoints;
use crate::cluster::{Cluster, ClusterError, REGIONS, region};

/// The link to the distant region.
const DISTANT: Quality = Quality {
    round_trip: Duration::from_millis(150),
    mbit: Some(100.0),
    loss_percent: 0.0,
    packet_bytes_max: None,
};
/// The number of concurrent writers: about 1,000 writes per second with 60 ms for a round trip. Five members, their links and
/// the writers share one machine, and more writers would measure its processors.
const WRITERS: usize = 64;
/// The maximum time without an acknowledged write while a region without the leader is cut off.
const GAP_MAX: Duration = Duration::from_secs(5);
/// The interval at which the age of a member's state is read.
const AGE_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for reading the age.
const AGE_TIMEOUT: Duration = Duration::from_secs(2);
/// A member is current if its state is at most this old.
const CURRENT: Duration = Duration::from_secs(1);
/// The time in which a region must be current again after it returned.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
/// Members that were cut off get this many small writes from the log. After more of them, they may need a snapshot.
const WRITES_KEPT: usize = 290_000;
/// The calm period of the policy: leadership returns after it. A leader notices a cut only after an election timeout, so it sees a
/// region connected for that much longer than [`FLAP`]. The calm period must exceed both together.
const CALM_SECONDS: u32 = 5;
/// How often the leader's region flaps, and how long it is cut off and connected.
const FLAPS: usize = 5;
const FLAP: Duration = Duration::from_millis(2_500);
/// The maximum number of leaders while a region flaps: one for its loss, and one for its return.
const FLAP_ELECTIONS_MAX: u64 = 2;
/// What a member writes to its log when the leader sends it a snapshot.
const SNAPSHOT_RECEIVED: &str = "receiving a snapshot";

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let endpoints = context.shared.endpoints.clone();
    let members = context.cluster.len();
    let of = |name: &str| -> Vec<usize> {
        let all = 0..members;
        all.filter(|member| region(*member, members) == name).collect()
    };
    let [preferred, near, distant] = REGIONS.map(of);
    regions::set_distances(context.cluster)?;
    context.cluster.network()?.set_quality(REGIONS[2], None, DISTANT)?;
    regions::set_policy(&endpoints, members, CALM_SECONDS).await?;
    if !regions::leadership_returns(context.cluster, &preferred).await {
        let text = format!("leadership did not move to {} in time", REGIONS[0]);
        outcome.violations.push(text);
        return Ok(outcome);
    }
    let phase = context.plan.duration / 5;

    let idle = ages(&endpoints, &distant, phase).await;
    outcome.figures.push(show("idle: age of state", idle));
    let writers = Writers::start(&endpoints, &preferred, WRITERS);
    tokio::time::sleep(Duration::from_secs(1)).await;
    writers.begin();
    let loaded = ages(&endpoints, &distant, phase).await;
    let per_second = writers.latencies().len() as f64 / phase.as_secs_f64();
    outcome
        .figures
        .push(format!("{}, at {per_second:.0} writes/s", show("loaded: age of state", loaded)));

    regions::set_distances(context.cluster)?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    writers.begin();
    tokio::time::sleep(phase).await;
    outcome.figures.push(show("writes before", writers.latencies()));
    // On a busy machine, another region may have been elected meanwhile.
    if !regions::leadership_returns(context.cluster, &preferred).await {
        let text = format!("leadership did not return to {} in time", REGIONS[0]);
        outcome.violations.push(text);
        return Ok(outcome);
    }
    cut_off(context, &near, &writers, &mut outcome).await?;
    flap(context, &mut outcome).await?;
    outcome.injected = 1 + FLAPS;
    outcome.violations.extend(writers.finish(&endpoints, &near).await?);
    Ok(outcome)
}

/// Cuts off a region that does not lead. Writes must continue without an election, and the region must catch up from the log.
async fn cut_off(
    context: &mut ScenarioContext<'_>,
    region: &[usize],
    writers: &Writers,
    outcome: &mut Outcome,
) -> Result<(), ClusterError> {
    let term = context.shared.endpoints.highest_term().await;
    let received = snapshots_received(context.cluster, region);
    context.report(format_args!("region {} is cut off", REGIONS[1]));
    writers.begin();
    context.cluster.network()?.set_cut(REGIONS[1], None, true)?;
    tokio::time::sleep(context.plan.duration / 5).await;
    let (during, gap) = (writers.latencies(), writers.longest_gap());
    let written = during.len();
    outcome.figures.push(show("writes while another region is cut off", during));
    if gap > GAP_MAX {
        let text = format!("no write for {gap:?} although the leader had a majority");
        outcome.violations.push(text);
    }
    context.cluster.network()?.set_cut(REGIONS[1], None, false)?;
    let (elapsed, late) = until_current(&context.shared.endpoints, region).await;
    if let Some(late) = late {
        let text = format!("{CATCH_UP_TIMEOUT:?} after a region returned, {late}");
        outcome.violations.push(text);
    }
    let snapshots = snapshots_received(context.cluster, region).saturating_sub(received);
    if snapshots > 0 && written < WRITES_KEPT {
        let text = format!("{snapshots} snapshots were needed after only {written} writes");
        outcome.violations.push(text);
    }
    outcome.figures.push(format!(
        "the region was current {} ms after its return, with {snapshots} snapshots after {written} writes",
        elapsed.as_millis()
    ));
    let elections = context.shared.endpoints.highest_term().await.saturating_sub(term);
    if elections > 0 {
        let text = format!("{elections} elections although the leader had a majority");
        outcome.violations.push(text);
    }
    Ok(())
}

/// How many snapshots members have received from leaders.
fn snapshots_received(cluster: &Cluster, members: &[usize]) -> usize {
    let received = members.iter();
    let received = received.map(|member| cluster.count_in_log(*member, SNAPSHOT_RECEIVED));
    received.sum()
}

/// Waits until all members of a region are current, or for [`CATCH_UP_TIMEOUT`]. Returns how long this took, and the state of a
/// member that is not.
async fn until_current(endpoints: &Endpoints, region: &[usize]) -> (Duration, Option<String>) {
    let began = Instant::now();
    for member in region {
        loop {
            let state = match age(endpoints, *member).await {
                Some(Some(age)) if age <= CURRENT => break,
                Some(Some(age)) => format!("has a state that can be {age:?} old"),
                Some(None) => "does not know the age of its state".into(),
                None => "does not answer".into(),
            };
            if began.elapsed() >= CATCH_UP_TIMEOUT {
                return (began.elapsed(), Some(format!("m{member} {state}")));
            }
            tokio::time::sleep(AGE_INTERVAL).await;
        }
    }
    (began.elapsed(), None)
}

/// Cuts off the leader's region again and again. It is never connected for a whole calm period.
async fn flap(
    context: &mut ScenarioContext<'_>,
    outcome: &mut Outcome,
) -> Result<(), ClusterError> {
    let term = context.shared.endpoints.highest_term().await;
    for _ in 0..FLAPS {
        context.cluster.network()?.set_cut(REGIONS[0], None, true)?;
        tokio::time::sleep(FLAP).await;
        context.cluster.network()?.set_cut(REGIONS[0], None, false)?;
        tokio::time::sleep(FLAP).await;
    }
    let elections = context.shared.endpoints.highest_term().await.saturating_sub(term);
    if elections > FLAP_ELECTIONS_MAX {
        let text = format!("{elections} elections while a region was cut off {FLAPS} times");
        outcome.violations.push(text);
    }
    outcome
        .figures
        .push(format!("{elections} elections while the leader's region was cut off {FLAPS} times"));
    Ok(())
}

/// Reads the age of the state of members for some time.
async fn ages(endpoints: &Endpoints, members: &[usize], time: Duration) -> Vec<Duration> {
    let mut tasks = JoinSet::new();
    for member in members.iter().copied() {
        let endpoints = endpoints.clone();
        tasks.spawn(async move {
            let (began, mut found) = (Instant::now(), vec![]);
            while began.elapsed() < time {
                found.extend(age(&endpoints, member).await.flatten());
                tokio::time::sleep(AGE_INTERVAL).await;
            }
            found
        });
    }
    tasks.join_all().await.concat()
}

/// The maximum age of a member's state, as the member reports it. The outer value is `None` if it does not answer, the inner one
/// if it does not know the age.
async fn age(endpoints: &Endpoints, member: usize) -> Option<Option<Duration>> {
    let mut kv = KvClient::new(endpoints.connect(member).await.ok()?);
    let range = pb::RangeRequest { key: "age".into(), serializable: true, ..Default::default() };
    let answer = tokio::time::timeout(AGE_TIMEOUT, kv.range(range)).await;
    let answer = answer.ok()?.ok()?;
    let age = answer.metadata().get("meridian-staleness-ms");
    let ms = age.and_then(|age| age.to_str().ok()?.parse().ok());
    Some(ms.map(Duration::from_millis))
}

fn show(what: &str, mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    format!(
        "{what}: median {} ms, p99 {} ms",
        percentile(&times, 50).as_millis(),
        percentile(&times, 99).as_millis()
    )
}

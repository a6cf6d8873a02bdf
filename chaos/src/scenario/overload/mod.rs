//! Five times as many writes as the cluster can process, from clients that do not wait for responses.
//!
//! First the capacity of the cluster is measured. Then writes begin at five times that rate, each with a timeout of one
//! second. Rejected writes must get a status that allows a later retry, normal clients must be served all the time, no
//! member may stop, and leases must not expire early (their invariant checks this).
//!
//! Meridian promises more: it refuses writes early, has no election, serves the [`bystanders`] within a second, and is normal again two
//! seconds after the overload.

mod bystanders;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Channel;

use self::bystanders::Bystanders;
use super::{Outcome, ScenarioContext};
use crate::cluster::{ClusterError, Product};

/// The offered load as a multiple of the capacity.
const OVERLOAD: u64 = 5;
/// The number of writers that measure the capacity.
const WRITERS: usize = 64;
/// The duration of this measurement.
const MEASUREMENT_TIME: Duration = Duration::from_secs(2);
/// The maximum number of concurrent writes. Each can wait for [`REQUEST_TIMEOUT`], so an overload needs more than twice as many as
/// succeed in this time.
const CONCURRENT_WRITES_MAX: usize = 65_536;
const CONNECTIONS: usize = 8;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which new writes are started.
const TICK: Duration = Duration::from_millis(10);
/// After this time without overload, no write may fail.
const RECOVERY_TIME: Duration = Duration::from_secs(2);
/// A single put costs this client nearly as much as the members, so it would overload itself first.
const KEYS_PER_WRITE: usize = 16;
const VALUE: &[u8] = &[b'v'; 16];
const SUCCEEDED: &str = "succeeded";
/// The beginnings of results that are allowed under overload: success and statuses that allow a later retry.
const RETRYABLE: [&str; 5] =
    [SUCCEEDED, "ResourceExhausted", "Unavailable", "DeadlineExceeded", "Cancelled"];

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let mut channels = vec![];
    for i in 0..CONNECTIONS {
        channels.push(context.shared.endpoints.connect(i % context.cluster.len()).await?);
    }
    let (capacity, _) = write_in_turns(&channels).await;
    let is_meridian = context.plan.product == Product::Meridian;
    let endpoints = &context.shared.endpoints;
    let bystanders = if is_meridian { Some(Bystanders::start(endpoints).await?) } else { None };
    let (before, term) = (context.answered(), context.shared.endpoints.highest_term().await);
    let results = flood(context, &channels, capacity, &mut outcome).await;
    for (result, count) in &results {
        if !RETRYABLE.iter().any(|code| result.starts_with(code)) {
            outcome.violations.push(format!(
                "{count} writes returned {result:?}, which does not allow a later retry"
            ));
        }
    }
    if context.answered() == before {
        outcome.violations.push("no ordinary client was served during the overload".into());
    }
    if let Some(bystanders) = bystanders {
        let (_, failed) = write_in_turns(&channels).await;
        for (result, count) in failed {
            let text =
                format!("{count} writes failed {RECOVERY_TIME:?} after the overload: {result}");
            outcome.violations.push(text);
        }
        for watched in bystanders.stop().await? {
            match watched {
                Ok(figure) => outcome.figures.push(figure),
                Err(violation) => outcome.violations.push(violation),
            }
        }
        if !results.keys().any(|result| result.starts_with("ResourceExhausted")) {
            outcome.violations.push("no write was refused".into());
        }
        if context.shared.endpoints.highest_term().await > term {
            outcome.violations.push("the overload caused an election".into());
        }
    }
    for i in 0..context.cluster.len() {
        context.cluster.wait_ready(i, 30).await?;
    }
    Ok(outcome)
}

/// Overloads the cluster for the rest of the run, and waits for [`RECOVERY_TIME`]. Returns the number of writes with each result.
async fn flood(
    context: &mut ScenarioContext<'_>,
    channels: &[Channel],
    capacity: u64,
    outcome: &mut Outcome,
) -> BTreeMap<String, u64> {
    context.report(format_args!(
        "the capacity is {capacity} writes per second; now {} are offered",
        capacity * OVERLOAD
    ));
    let (mut offered, mut results) = (0_u64, BTreeMap::<String, u64>::new());
    let mut writes = JoinSet::new();
    let started = Instant::now();
    while context.has_time_left() || offered == 0 {
        tokio::time::sleep(TICK).await;
        let due = (started.elapsed().as_secs_f64() * (capacity * OVERLOAD) as f64) as u64;
        while offered < due && writes.len() < CONCURRENT_WRITES_MAX {
            offered += 1;
            let Some(channel) = channels.get(offered as usize % CONNECTIONS) else {
                break;
            };
            writes.spawn(put(channel.clone(), offered));
        }
        while let Some(done) = writes.try_join_next() {
            *results.entry(result_text(done)).or_default() += 1;
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    while let Some(done) = writes.join_next().await {
        *results.entry(result_text(done)).or_default() += 1;
    }
    outcome.injected = 1;
    let succeeded = results.get(SUCCEEDED).copied().unwrap_or(0);
    outcome.figures.push(format!(
        "capacity {capacity} writes per second; {:.0} offered, {:.0} succeeded; results {results:?}",
        offered as f64 / seconds,
        succeeded as f64 / seconds
    ));
    outcome.require(
        offered > 2 * succeeded,
        "this machine could not offer more writes than succeeded",
    );
    // Only now has the overload ended: a generator that is behind still sends writes after its last tick.
    tokio::time::sleep(RECOVERY_TIME).await;
    results
}

/// Writes with clients that wait for their responses. Returns the writes per second, and the number of each kind of failure.
async fn write_in_turns(channels: &[Channel]) -> (u64, BTreeMap<String, u64>) {
    let mut writers = JoinSet::new();
    for (i, channel) in channels.iter().cycle().take(WRITERS).cloned().enumerate() {
        writers.spawn(async move {
            let (started, mut results) = (Instant::now(), vec![]);
            while started.elapsed() < MEASUREMENT_TIME {
                results.push(result_text(Ok(put(channel.clone(), i as u64).await)));
            }
            results
        });
    }
    let mut counts = BTreeMap::<String, u64>::new();
    for result in writers.join_all().await.into_iter().flatten() {
        *counts.entry(result).or_default() += 1;
    }
    let done = counts.remove(SUCCEEDED).unwrap_or_default();
    ((done / MEASUREMENT_TIME.as_secs()).max(10), counts)
}

async fn put(channel: Channel, number: u64) -> Result<(), Status> {
    let puts = (0..KEYS_PER_WRITE).map(|key| {
        let put = pb::PutRequest {
            key: format!("load/{}/{key}", number % 1_000).into(),
            value: Bytes::from_static(VALUE),
            ..Default::default()
        };
        pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
    });
    let request = pb::TxnRequest { success: puts.collect(), ..Default::default() };
    match tokio::time::timeout(REQUEST_TIMEOUT, KvClient::new(channel).txn(request)).await {
        Ok(response) => response.map(|_| ()),
        Err(_) => Err(Status::deadline_exceeded("no response within the timeout")),
    }
}

/// A short text for the result of a write.
fn result_text(done: Result<Result<(), Status>, JoinError>) -> String {
    match done {
        Ok(Ok(())) => SUCCEEDED.into(),
        Ok(Err(status)) => format!("{:?}: {}", status.code(), status.message()),
        Err(error) => error.to_string(),
    }
}

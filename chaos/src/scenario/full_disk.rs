//! The disks of one or all members are full, and later have space again.
//!
//! Meridian must still answer reads, no member may stop, and writes must work again automatically. If only one member's
//! disk is full, that member falls behind the others, so it gets serializable reads. etcd stops, because its log cannot
//! grow, and is restarted when there is space; it must not have lost anything either.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use rand::RngExt;
use tonic::Code;

use super::{Outcome, ScenarioContext, pause};
use crate::cluster::endpoints::Endpoints;
use crate::cluster::{ClusterError, Product};
use crate::fault::process;

/// The size of a member's file system: enough for its log and store, but small enough to fill quickly.
pub(super) const VOLUME_BYTES: u64 = 512 << 20;
/// How long disks stay full.
const FULL_TIME: Duration = Duration::from_secs(3);
/// The timeout for requests on a busy machine.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let members = context.cluster.len();
    let is_meridian = context.plan.product == Product::Meridian;
    let (mut rejected, mut stopped) = (0, 0);
    while context.has_time_left() {
        pause(&mut context.random).await;
        // At first all disks are full, because only then no write is possible.
        let full: Vec<usize> = match outcome.injected % 2 {
            0 => (0..members).collect(),
            _ => vec![context.random.random_range(0..members)],
        };
        context.report(format_args!("the disks of members {full:?} are full"));
        for i in &full {
            context.cluster.fill(*i)?;
        }
        tokio::time::sleep(FULL_TIME).await;
        if is_meridian {
            for i in 0..members {
                let is_behind = full.len() < members && full.contains(&i);
                if !answers_reads(&context.shared.endpoints, i, is_behind).await {
                    outcome
                        .violations
                        .push(format!("member {i} did not answer a read while disks were full"));
                }
            }
            if full.len() == members {
                match put(&context.shared.endpoints, 0).await {
                    Err(Code::ResourceExhausted | Code::Unavailable) => rejected += 1,
                    other => outcome.violations.push(format!(
                        "a write on full disks returned {other:?} instead of a rejection"
                    )),
                }
            }
        }
        context.cluster.free_space();
        if !is_meridian {
            stopped += context.cluster.take_unexpected_stops().len();
            process::resume_all(context.cluster)?;
        }
        let started = Instant::now();
        while put(&context.shared.endpoints, 0).await.is_err() {
            if started.elapsed() > REQUEST_TIMEOUT {
                outcome.violations.push("no write succeeded after there was space again".into());
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        outcome.injected += 1;
    }
    outcome.figures.push(if is_meridian {
        format!("{rejected} writes were rejected on full disks")
    } else {
        format!("{stopped} members stopped on full disks")
    });
    outcome.require(rejected + stopped > 0, "a full disk never had an effect");
    Ok(outcome)
}

/// Whether a member answers a read.
async fn answers_reads(endpoints: &Endpoints, i: usize, serializable: bool) -> bool {
    let started = Instant::now();
    while started.elapsed() < REQUEST_TIMEOUT {
        let read = async {
            let request =
                pb::RangeRequest { key: "ready".into(), serializable, ..Default::default() };
            Ok::<_, ClusterError>(KvClient::new(endpoints.connect(i).await?).range(request).await?)
        };
        if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_secs(2), read).await {
            return true;
        }
    }
    false
}

/// Writes a key that no invariant checks.
async fn put(endpoints: &Endpoints, i: usize) -> Result<(), Code> {
    let channel = endpoints.connect(i).await.map_err(|_| Code::Unavailable)?;
    let request = pb::PutRequest { key: "space".into(), ..Default::default() };
    match tokio::time::timeout(Duration::from_secs(5), KvClient::new(channel).put(request)).await {
        Ok(response) => response.map(|_| ()).map_err(|status| status.code()),
        Err(_) => Err(Code::DeadlineExceeded),
    }
}

//! Probes: determine the health, latency and role of the members, and the server software.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use meridian_api::etcdserverpb::{StatusRequest, StatusResponse, maintenance_methods};
use meridian_api::rpc::{self, method};
use rand::seq::SliceRandom as _;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Response, Status};

use crate::connect::pool::ServerKind;
use crate::connect::{Member, Pool, epoch};
use crate::error::{Error, Result};
use crate::retry::{Delivery, Effect, is_joining, not_sent, timeout_status, trailer};

/// Minimum time between two rounds, even if many calls fail.
const ROUND_MIN: Duration = Duration::from_millis(200);
/// That time doubles up to this while calls keep failing, because each probe can open a connection.
const ROUND_MIN_WHILE_FAILING: Duration = Duration::from_millis(800);
/// Time limit for the answer to a probe.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A client is idle after this time without failures, and with at most [`IDLE_REQUESTS_MAX`] requests in each interval.
const IDLE_AFTER: Duration = Duration::from_mins(1);
/// Even an idle client sends some reports.
const IDLE_REQUESTS_MAX: u64 = 3;
/// The longest time for which an idle client omits rounds. Its cluster must not seem silent.
const IDLE_INTERVAL: Duration = epoch::SILENCE.saturating_sub(Duration::from_secs(10));

/// Decides which rounds take place. Probes serve to select members for calls, but most programs only follow streams.
#[derive(Default)]
struct Schedule {
    quiet_for: Duration,
    since_round: Duration,
}

impl Schedule {
    /// Whether a round is due now that another `interval` has passed.
    fn is_due(&mut self, pool: &Pool, interval: Duration) -> bool {
        let members = pool.members();
        let requests: u64 = members.iter().map(|m| u64::from(m.take_requests())).sum();
        let is_quiet = requests <= IDLE_REQUESTS_MAX
            && !members.iter().any(|m| m.has_failed() || m.is_cut_off());
        self.quiet_for =
            if is_quiet { self.quiet_for.saturating_add(interval) } else { Duration::ZERO };
        let since_round = self.since_round.saturating_add(interval);
        let is_due =
            self.quiet_for <= IDLE_AFTER || since_round.saturating_add(interval) > IDLE_INTERVAL;
        self.since_round = if is_due { Duration::ZERO } else { since_round };
        is_due
    }
}

/// Probes all members every `interval`, earlier after a failed call and less often while the client is idle, until `stop` is cancelled.
pub(crate) async fn run(pool: Arc<Pool>, interval: Duration, stop: CancellationToken) {
    let rounds = async {
        let (mut schedule, mut is_due, mut pause) = (Schedule::default(), true, ROUND_MIN);
        loop {
            if is_due {
                // The first member would otherwise seem to be the fastest one to all clients.
                let mut members: Vec<_> = pool.members().iter().collect();
                members.shuffle(&mut rand::rng());
                let mut round: FuturesUnordered<_> =
                    members.into_iter().map(|m| probe(&pool, m)).collect();
                while round.next().await.is_some() {}
            }
            tokio::time::sleep(pause.min(interval)).await;
            let wait = interval.saturating_sub(pause);
            let is_requested = tokio::time::timeout(wait, pool.probe_now.notified()).await.is_ok();
            is_due = schedule.is_due(&pool, interval) || is_requested;
            pause = if is_requested { (pause * 2).min(ROUND_MIN_WHILE_FAILING) } else { ROUND_MIN };
        }
    };
    stop.run_until_cancelled(rounds).await;
}

/// Waits until one member has answered. If none does, returns the error of the last one.
pub(crate) async fn first_answer(pool: &Pool, timeout: Duration) -> Result<()> {
    let mut round: FuturesUnordered<_> = pool
        .members()
        .iter()
        .map(|m| async move { (m.url().clone(), probe(pool, m).await) })
        .collect();
    let mut last = None;
    let answers = async {
        while let Some((url, answer)) = round.next().await {
            match answer {
                Ok(()) => return true,
                Err(status) => last = Some((url, status)),
            }
        }
        false
    };
    let answered = tokio::time::timeout(timeout, answers).await.unwrap_or(false);
    if answered {
        return Ok(());
    }
    let (url, status) = match last {
        Some((url, status)) => (Some(url), status),
        None => (None, timeout_status(timeout)),
    };
    Err(Error::from_status("connect", status, Effect::Read, url))
}

/// Asks a member for its status and records the result. An error status from the server also shows that it is
/// reachable.
pub(super) async fn probe(pool: &Pool, member: &Arc<Member>) -> Result<(), Status> {
    probe_within(pool, member, PROBE_TIMEOUT).await
}

pub(super) async fn probe_within(
    pool: &Pool,
    member: &Arc<Member>,
    limit: Duration,
) -> Result<(), Status> {
    let started = Instant::now();
    let answer = match tokio::time::timeout(limit, ask_status(member)).await {
        Ok(answer) => answer,
        Err(_) => Err(timeout_status(limit)),
    };
    let answer = answer.and_then(|status| {
        pool.epoch.check(status.metadata())?;
        Ok(status)
    });
    match answer {
        Ok(status) => {
            member.describe(status.metadata());
            member.record_answer(started.elapsed());
            let status = status.into_inner();
            let id = status.header.map_or(0, |h| h.member_id);
            member.set_id(id);
            member.set_role(id != 0 && status.leader == id, status.is_learner);
        }
        Err(status) if is_joining(&status) => member.mark_failed(),
        Err(status) if is_answer(&status) => {
            member.describe(status.metadata());
            member.record_answer(started.elapsed());
        }
        Err(status) => {
            pool.mark_failed(member);
            pool.note_probe(member);
            return Err(status);
        }
    }
    if member.is_described() {
        pool.set_server_kind(ServerKind::Meridian);
    }
    pool.note_probe(member);
    if pool.server_kind().is_none() {
        let _ = detect_server_kind(pool, member).await;
    }
    Ok(())
}

/// Makes sure that a member accepts connections with TLS, before the first write is sent to it. With TLS 1.3, the member rejects
/// a client certificate only after the client has sent its first request.
pub(crate) async fn confirm_connection(member: &Member, limit: Duration) -> Result<(), Status> {
    if !member.url().starts_with("https://") || member.has_answered() {
        return Ok(());
    }
    let started = Instant::now();
    let answer = tokio::time::timeout(limit, ask_status(member)).await;
    match answer.unwrap_or_else(|_| Err(timeout_status(limit))) {
        Err(status) if Delivery::of(&status) != Delivery::Answered => Err(not_sent(status)),
        Ok(_) | Err(_) => {
            member.record_answer(started.elapsed());
            Ok(())
        }
    }
}

async fn ask_status(member: &Member) -> Result<Response<StatusResponse>, Status> {
    let mut request = Request::new(maintenance_methods::STATUS.encode(StatusRequest {}));
    request.metadata_mut().insert("meridian-probe", MetadataValue::from_static("true"));
    let (headers, answer, extensions) = method::send(member.channel(), request).await?.into_parts();
    Ok(Response::from_parts(headers, maintenance_methods::STATUS.decode(answer)?, extensions))
}

/// Whether the member can serve requests although it rejected this one.
fn is_answer(status: &Status) -> bool {
    let is_old = trailer(status, "meridian-code").as_deref() == Some("OLD_EPOCH");
    !is_old && Delivery::of(status) == Delivery::Answered
}

/// Returns the server software. If it is unknown, asks all members, because some endpoints may not answer.
pub(crate) async fn server_kind(pool: &Pool) -> Option<ServerKind> {
    let mut round = FuturesUnordered::new();
    for member in pool.members() {
        round.push(detect_server_kind(pool, member));
    }
    while let Some(found) = round.next().await {
        if found.is_some() {
            return found;
        }
    }
    None
}

/// Returns the server software. If it is unknown, calls a method at `member` that only Meridian has.
async fn detect_server_kind(pool: &Pool, member: &Arc<Member>) -> Option<ServerKind> {
    if let Some(known) = pool.server_kind() {
        return Some(known);
    }
    // Only the status code matters, so a client for keys needs no messages of this service.
    let mut client = rpc::client::Client::new(member.channel());
    let request = client.unary::<(), ()>("/meridian.v1.ClusterService/Status", Request::new(()));
    let flavour = match tokio::time::timeout(PROBE_TIMEOUT, request).await.ok()? {
        Ok(_) => ServerKind::Meridian,
        Err(status) if Delivery::of(&status) != Delivery::Answered => return None,
        // With authentication, a request without a credential is an invalid argument, as in etcd.
        Err(status) if trailer(&status, "meridian-code").is_some() => ServerKind::Meridian,
        Err(status) => match status.code() {
            Code::Unimplemented => ServerKind::Etcd,
            Code::PermissionDenied | Code::Unauthenticated => ServerKind::Meridian,
            _ => return None,
        },
    };
    pool.set_server_kind(flavour);
    Some(flavour)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use super::*;
    use crate::options::Options;

    #[tokio::test]
    async fn only_an_idle_client_with_healthy_members_omits_rounds() {
        let pool = Pool::new(["a:1", "b:2"], &Options::default()).unwrap();
        let (member, mut schedule) = (&pool.members()[0], Schedule::default());
        let mut rounds_in_a_minute = |requests: u64| {
            let is_due = |_: &u32| {
                (0..requests).for_each(|_| drop(member.count_request()));
                schedule.is_due(&pool, Duration::from_secs(5))
            };
            (0..12).filter(is_due).count()
        };
        assert_eq!([0, 1, 10, 0, 0].map(&mut rounds_in_a_minute), [12, 3, 12, 12, 3]);
        member.mark_failed();
        assert_eq!([0, 0].map(rounds_in_a_minute), [12, 12]);
    }
}

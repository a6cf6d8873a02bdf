//! Measures the round-trip time to the other voters, and warns if the election timeout is too short for it. The answers also
//! contain the time, so that clocks are compared ([`crate::clocks`]).
//!
//! Every member measures, whether it leads or not: with a round trip far too long for the election timeout no leader
//! is ever elected, and that is when the warning is needed most. The leader gets the distance of
//! learners from its heartbeats, so that it needs no further connections to them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use meridian_record::peer::{self, Lane, envelope::Body};
use tokio::time::Instant;

use crate::clocks::Clocks;
use crate::network::lanes::{Link, Peers};

/// The pause between two measurements.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// The time from the start of this member to the first measurement. Then its clock is compared.
const FIRST_PROBE: Duration = Duration::from_millis(300);
/// How long one measurement may take, dialling included.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest of this many measurements counts, so that a busy member is not mistaken for a distant one.
const SAMPLES: usize = 3;
/// An election timeout of fewer round trips than this is too short. One lost heartbeat costs the leader two of them.
const ROUND_TRIPS_MIN: u32 = 4;
/// The recommended election timeout in heartbeat intervals, as in etcd's tuning guide.
const ELECTION_HEARTBEATS: u64 = 10;
/// The longest election timeout, in milliseconds.
const ELECTION_TIMEOUT_MS_MAX: u64 = 50_000;

/// Timeouts that fit a round-trip time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recommended {
    /// For `--heartbeat-interval`.
    pub heartbeat_interval_ms: u64,
    /// For `--election-timeout`.
    pub election_timeout_ms: u64,
}

/// The settings to recommend for a round-trip time, or `None` if the election timeout is long enough for it.
///
/// The heartbeat interval is the round trip, rounded up to 10 ms, and the election timeout ten times that.
pub fn recommend(round_trip: Duration, election_timeout: Duration) -> Option<Recommended> {
    if round_trip * ROUND_TRIPS_MIN <= election_timeout {
        return None;
    }
    let round_trip_ms = round_trip.as_micros().div_ceil(1000) as u64;
    let heartbeat_interval_ms =
        round_trip_ms.next_multiple_of(10).min(ELECTION_TIMEOUT_MS_MAX / ELECTION_HEARTBEATS);
    Some(Recommended {
        heartbeat_interval_ms,
        election_timeout_ms: heartbeat_interval_ms * ELECTION_HEARTBEATS,
    })
}

/// The latest measurements of one member.
#[derive(Default)]
pub(super) struct Samples(VecDeque<Duration>);

impl Samples {
    pub(super) fn add(&mut self, sample: Duration) {
        self.0.push_back(sample);
        if self.0.len() > SAMPLES {
            self.0.pop_front();
        }
    }

    pub(super) fn shortest(&self) -> Duration {
        self.0.iter().min().copied().unwrap_or_default()
    }

    /// The shortest of the latest measurements, once there are enough.
    fn round_trip(&self) -> Option<Duration> {
        (self.0.len() == SAMPLES).then(|| self.shortest())
    }
}

/// Measures until the member stops.
///
/// A member that hangs must not delay the others, so measurements of all members are in progress at the same time. Their number is
/// limited by their interval and [`PROBE_TIMEOUT`].
pub async fn watch(peers: Arc<Peers>, clocks: Arc<Clocks>, election_timeout: Duration) {
    let mut samples: BTreeMap<u64, Samples> = BTreeMap::new();
    let mut measurements: FuturesUnordered<BoxFuture<'_, Measured>> = FuturesUnordered::new();
    let mut next = Instant::now() + FIRST_PROBE;
    let mut warned = false;
    loop {
        tokio::select! {
            biased;
            Some((link, measured)) = measurements.next() => {
                let Some((sample, unix_ms)) = measured else { continue };
                clocks.record(link.id, unix_ms, sample);
                let samples = samples.entry(link.id).or_default();
                samples.add(sample);
                link.set_round_trip(samples.shortest());
            }
            () = tokio::time::sleep_until(next) => {
                let own = peers.roster().identity().member_id;
                let voters: Vec<u64> = peers.roster().membership().voter_ids().collect();
                samples.retain(|id, _| voters.contains(id));
                clocks.retain(&voters);
                // The distance of a learner has no effect on elections.
                warned = voters.contains(&own) && warn_if_distant(&samples, election_timeout, warned);
                let others = voters.into_iter().filter(|id| *id != own);
                for link in others.filter_map(|id| peers.link_of(id)) {
                    measurements.push(Box::pin(measure(&peers, link)));
                }
                // Until the members are known and connected, look more often.
                next = Instant::now() + if samples.is_empty() { FIRST_PROBE } else { PROBE_INTERVAL };
            }
        }
    }
}

/// Warns if the election timeout is too short for the most distant member. Returns whether it is; then the next call does not warn
/// again.
fn warn_if_distant(
    samples: &BTreeMap<u64, Samples>,
    election_timeout: Duration,
    warned: bool,
) -> bool {
    let known = samples.iter();
    let known = known.filter_map(|(id, samples)| Some((samples.round_trip()?, *id)));
    let Some((round_trip, farthest)) = known.max() else {
        return warned;
    };
    let recommended = recommend(round_trip, election_timeout);
    if let Some(recommended) = recommended.filter(|_| !warned) {
        tracing::warn!(
            member = format_args!("{farthest:x}"),
            round_trip_ms = round_trip.as_millis() as u64,
            election_timeout_ms = election_timeout.as_millis() as u64,
            "the election timeout is too short for the round-trip time to another member; the cluster may lose its \
             leader again and again. Restart every member with --heartbeat-interval={} --election-timeout={}",
            recommended.heartbeat_interval_ms,
            recommended.election_timeout_ms,
        );
    }
    recommended.is_some()
}

/// A member, the time between a small request and its response, and the time that the member sent. `None` if it cannot be
/// reached.
type Measured = (Arc<Link>, Option<(Duration, u64)>);

async fn measure(peers: &Arc<Peers>, link: Arc<Link>) -> Measured {
    let deadline = Instant::now() + PROBE_TIMEOUT;
    let answer = async {
        let connection = peers.connection(&link, Lane::Requests, deadline).await.ok()?;
        // No digest has this index, so the response is empty.
        let request = Body::Digest(peer::Digest { from_index: u64::MAX });
        let sent = Instant::now();
        let reply = connection.call(request, deadline).await.ok()?;
        let unix_ms = if let Body::DigestReply(reply) = reply { reply.unix_ms } else { 0 };
        Some((sent.elapsed(), unix_ms))
    };
    let measured = answer.await;
    (link, measured)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: Duration = Duration::from_millis(500);

    #[test]
    fn the_default_election_timeout_is_long_enough_for_a_round_trip_of_100_ms() {
        for round_trip_ms in [0, 5, 60, 100] {
            assert_eq!(recommend(Duration::from_millis(round_trip_ms), DEFAULT), None);
        }
    }

    #[test]
    fn the_recommended_settings_are_long_enough_for_what_was_measured() {
        for round_trip_ms in [126, 200, 201, 3_000] {
            let round_trip = Duration::from_millis(round_trip_ms);
            let recommended = recommend(round_trip, DEFAULT);
            let timeout = recommended.map_or(0, |recommended| recommended.election_timeout_ms);
            assert_eq!(recommend(round_trip, Duration::from_millis(timeout)), None);
        }
        let recommended = Recommended { heartbeat_interval_ms: 210, election_timeout_ms: 2_100 };
        assert_eq!(recommend(Duration::from_millis(201), DEFAULT), Some(recommended));
        // The maximum of the setting.
        let far = recommend(Duration::from_mins(1), DEFAULT);
        assert_eq!(far.map(|far| far.election_timeout_ms), Some(50_000));
    }

    #[test]
    fn one_fast_answer_in_a_row_of_slow_ones_counts() {
        let [slow, fast] = [400, 2].map(Duration::from_millis);
        let mut samples = Samples::default();
        let expected = [None, None, Some(fast), Some(fast), Some(slow)];
        for (sample, expected) in [slow, fast, slow, slow, slow].into_iter().zip(expected) {
            samples.add(sample);
            // The fast one is the second of five, and three count.
            assert_eq!(samples.round_trip(), expected);
        }
    }
}

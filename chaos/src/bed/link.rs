//! One direction of a link: decides whether and when a packet arrives.
//!
//! Packets wait in a queue until the link has sent the earlier ones, and then travel for half of
//! the round trip. As in a usual router, the queue holds what the link sends in one round trip,
//! and drops further packets.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

/// The queue of a short link must still hold the packets of a moment without a processor.
const QUEUE_TIME_MIN: Duration = Duration::from_millis(50);

/// The properties of a link, which are the same in both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, clap::Args)]
pub struct Quality {
    /// The time of a round trip, in milliseconds.
    #[arg(long = "round-trip-ms", value_name = "MS", default_value = "0", value_parser = parse_time)]
    pub round_trip: Duration,
    /// The rate in each direction, in Mbit/s; unlimited by default.
    #[arg(long, value_parser = |text: &str| parse_number(text, 0.001..=100_000.0))]
    pub mbit: Option<f64>,
    /// The share of packets that are lost in each direction.
    #[arg(long, default_value = "0", value_parser = |text: &str| parse_number(text, 0.0..=100.0))]
    pub loss_percent: f64,
    /// Larger packets are dropped without a notice, as in a tunnel with a wrong MTU.
    #[arg(long, value_name = "BYTES")]
    pub packet_bytes_max: Option<usize>,
}

fn parse_time(text: &str) -> Result<Duration, String> {
    parse_number(text, 0.0..=60_000.0).map(|ms| Duration::from_secs_f64(ms / 1e3))
}

fn parse_number(text: &str, range: RangeInclusive<f64>) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("must be a number from {} to {}", range.start(), range.end()))
}

pub(super) struct Link {
    pub quality: Quality,
    pub is_cut: bool,
    /// When the queue will be empty.
    idle_at: Instant,
    random: SmallRng,
}

impl Link {
    pub fn new(quality: Quality, seed: u64, now: Instant) -> Self {
        Self { quality, is_cut: false, idle_at: now, random: SmallRng::seed_from_u64(seed) }
    }

    /// Takes a packet. Returns when it arrives, or `None` if it is dropped.
    pub fn send(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        let Quality { round_trip, mbit, loss_percent, packet_bytes_max } = self.quality;
        let is_lost = loss_percent > 0.0 && self.random.random::<f64>() * 100.0 < loss_percent;
        let waiting = self.idle_at.saturating_duration_since(now);
        let is_too_large = packet_bytes_max.is_some_and(|bytes_max| bytes > bytes_max);
        if self.is_cut || is_lost || is_too_large || waiting > round_trip.max(QUEUE_TIME_MIN) {
            return None;
        }

        let seconds = mbit.map_or(0.0, |mbit| bytes as f64 * 8.0 / (mbit * 1e6));
        self.idle_at = now + waiting + Duration::from_secs_f64(seconds);
        Some(self.idle_at + round_trip / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_burst_arrives_at_the_rate_of_the_link_and_its_excess_is_dropped() {
        let now = Instant::now();
        let quality = Quality { round_trip: 100 * MS, mbit: Some(8.0), ..Quality::default() };
        let mut link = Link::new(quality, 1, now);

        let arrivals: Vec<_> = (0..500).filter_map(|_| link.send(1_000, now)).collect();
        assert_eq!(arrivals, (51..=151).map(|ms| now + ms * MS).collect::<Vec<_>>());

        // An idle link saves nothing for the next burst.
        assert_eq!(link.send(1_000, now + 900 * MS), Some(now + 951 * MS));
    }

    #[test]
    fn a_link_loses_its_share_of_packets_and_all_while_it_is_cut() {
        let now = Instant::now();
        let mut link = Link::new(Quality { loss_percent: 1.0, ..Quality::default() }, 1, now);
        let lost = |link: &mut Link| (0..50_000).filter(|_| link.send(100, now).is_none()).count();

        assert!((400..600).contains(&lost(&mut link)));
        link.is_cut = true;
        assert_eq!(lost(&mut link), 50_000);
    }

    #[test]
    fn only_packets_above_the_limit_are_dropped() {
        let now = Instant::now();
        let quality = Quality { packet_bytes_max: Some(1_400), ..Quality::default() };
        let mut link = Link::new(quality, 1, now);
        assert_eq!((link.send(1_400, now), link.send(1_401, now)), (Some(now), None));
    }
}

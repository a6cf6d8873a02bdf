//! Asks Prometheus for the events of an objective. [`Reading`] decides what the answers mean.

use std::collections::BTreeMap;

use meridian_domain::name::TenantName;
use meridian_domain::service_level::documents::{Queries, Query, WINDOW_LABEL};
use meridian_domain::service_level::reading::{
    GAP_MS_MAX, Intervals, LOOKBACK_MS, Observation, Reading, STEP_MS, Sums,
};
use meridian_domain::service_level::state::Announcement;
use meridian_domain::time::HOUR_MS;
use meridian_notifier::prometheus::{NoAnswer, Pieces, Sample, piece, query};
use meridian_notifier::settings::find_prometheus;
use meridian_notifier::{Client, Endpoint};
use tokio::time::{Instant, timeout_at};

/// Prometheus receives the last values a little later.
const LAG_MS: u64 = 5_000;

/// The queries of an objective at their endpoint.
pub struct Counters<'a> {
    client: &'a Client,
    endpoint: &'a Endpoint,
    pub queries: &'a Queries,
}

impl<'a> Counters<'a> {
    pub fn find(
        client: &'a Client,
        endpoints: &'a [Endpoint],
        tenant: &TenantName,
        queries: &'a Queries,
    ) -> Result<Self, String> {
        let endpoint = find_prometheus(endpoints, tenant.as_str(), &queries.endpoint);
        Ok(Self { client, endpoint: endpoint.map_err(|why| why.to_string())?, queries })
    }

    /// The results for windows that end now, by their lengths.
    pub async fn windows(
        &self,
        lengths: &[u64],
        now_ms: u64,
    ) -> Result<BTreeMap<u64, Sums>, String> {
        let ask = async |name: &str, counter: &Query| {
            let text = counter.within_each(lengths.iter().copied());
            let samples = query(self.client, self.endpoint, &text, now_ms - LAG_MS).await;
            let found = samples.map_err(|why| why.to_string()).and_then(|it| by_window(&it));
            found.map_err(|why| format!("{name}: {why}"))
        };
        let total = ask("totalQuery", &self.queries.total).await?;
        let part = ask(self.queries.part_name(), &self.queries.part).await?;
        let sums = |ms| Sums { total: total.get(ms).copied(), part: part.get(ms).copied() };
        Ok(lengths.iter().map(|ms| (*ms, sums(ms))).collect())
    }

    /// Continues a reading until it reaches the present, and says whether it has. What was read before a failure or the deadline stays.
    pub async fn read(
        &self,
        reading: &mut Reading,
        pieces: &mut Pieces,
        announced: &[Announcement],
        now_ms: u64,
        deadline: Instant,
    ) -> Result<bool, NoAnswer> {
        let (limit, mut has_progress) = (deadline.saturating_duration_since(Instant::now()), false);
        while let Some(intervals) = reading.next(announced, pieces.steps(HOUR_MS), now_ms) {
            match timeout_at(deadline, self.observe(intervals, reading.previous())).await {
                Ok(Ok(found)) => {
                    for observation in &found {
                        reading.add(self.queries, observation);
                    }
                    has_progress = true;
                }
                Ok(Err(why)) if pieces.shrink(&why) => {}
                Ok(Err(why)) => return Err(why),
                Err(_) if has_progress => return Ok(false),
                Err(_) => {
                    let seconds = limit.as_secs_f32().round();
                    let why = NoAnswer::Timeout(std::time::Duration::from_secs_f32(seconds));
                    pieces.shrink(&why);
                    return Err(why);
                }
            }
        }
        *pieces = Pieces::default();
        Ok(true)
    }

    /// The observations of the first intervals; at least one.
    async fn observe(
        &self,
        mut intervals: Intervals,
        mut previous: Sums,
    ) -> Result<Vec<Observation>, NoAnswer> {
        let mut steps = (intervals.step_ms / STEP_MS) as usize;
        let short =
            Intervals { step_ms: STEP_MS, count: intervals.count * steps as u64, ..intervals };
        // With the step before and the step after them.
        let wider = Intervals { from_ms: short.from_ms - STEP_MS, count: short.count + 2, ..short };
        let mut samples = self.at_ends(wider, STEP_MS).await?;
        let restarts = self.has_result(self.queries.restarts_in_gap(), wider).await?;
        for (sums, _) in samples.iter_mut().zip(restarts).filter(|(_, is_lost)| *is_lost) {
            sums.part = None;
        }

        // An hour in which a gap begins or ends is read in short steps, so that the rest of it counts.
        let has_edge = |around: &[Sums]| {
            let unknown = around.iter().filter(|sums| sums.are_unknown(self.queries)).count();
            (1..around.len()).contains(&unknown)
        };
        match samples.windows(steps + 2).step_by(steps).position(has_edge).filter(|_| steps > 1) {
            Some(0) => (intervals, steps) = (Intervals { count: steps as u64, ..short }, 1),
            Some(hours) => intervals.count = hours as u64,
            None => {}
        }

        let Intervals { from_ms, step_ms, .. } = intervals;
        let samples = samples.get(1..).unwrap_or_default();
        let ranges = self.ranges(intervals, LOOKBACK_MS).await?;
        let mut failed =
            self.has_result(self.queries.failed_scrapes(), intervals).await?.into_iter();

        let mut found = vec![];
        for ((samples, (before, after)), index) in samples.chunks(steps).zip(ranges).zip(0..) {
            let measured = samples.iter().filter(|sums| sums.total.is_some()).count();
            let (measured_ms, last) = (measured as u64 * STEP_MS, samples.last().copied());
            let last = last.unwrap_or_default();
            let lacks_target = failed.next().unwrap_or_default();
            let mut one =
                Observation { length_ms: step_ms, before, after, last, measured_ms, lacks_target };
            if one.ends_gap(self.queries) {
                let own = Intervals { from_ms: from_ms + index * step_ms, step_ms, count: 1 };
                match self.ranges_across_gap(own, before, previous).await {
                    Ok(long) => (one.before, one.after) = long,
                    // The service will never evaluate so long a range. The gap stays time that was not measured.
                    Err(NoAnswer::Refused { status: 400 | 413 | 422, .. }) => {}
                    Err(why) => return Err(why),
                }
            }
            previous = one.after;
            found.push(one);
        }
        Ok(found)
    }

    /// The long ranges for an interval that ends a gap. `usual` is the result for the usual range before it.
    ///
    /// An increase needs two samples. If the previous interval had only the first one after the gap, it had no series and counted
    /// nothing. The first range must then end before that sample, or the difference would lack the events of the whole gap.
    async fn ranges_across_gap(
        &self,
        interval: Intervals,
        usual: Sums,
        previous: Sums,
    ) -> Result<(Sums, Sums), NoAnswer> {
        let (mut before, after) =
            self.ranges(interval, GAP_MS_MAX).await?.pop().unwrap_or_default();
        let from_ms = interval.from_ms - interval.step_ms - LOOKBACK_MS;
        let earlier = self.at_ends(Intervals { from_ms, ..interval }, GAP_MS_MAX - LOOKBACK_MS);
        let earlier = earlier.await?.pop().unwrap_or_default();
        if usual.total.or(previous.total).is_none() {
            before.total = earlier.total;
        }
        if usual.part.or(previous.part).is_none() {
            before.part = earlier.part;
        }
        Ok((before, after))
    }

    /// For each interval, the results for the time before it, without and with the interval.
    async fn ranges(
        &self,
        intervals: Intervals,
        before_ms: u64,
    ) -> Result<Vec<(Sums, Sums)>, NoAnswer> {
        let earlier = Intervals { from_ms: intervals.from_ms - intervals.step_ms, ..intervals };
        let before = self.at_ends(earlier, before_ms).await?;
        let after = self.at_ends(intervals, before_ms + intervals.step_ms).await?;
        Ok(before.into_iter().zip(after).collect())
    }

    /// Whether a query has a result at the end of each interval; empty without a query.
    async fn has_result(
        &self,
        text: Option<String>,
        intervals: Intervals,
    ) -> Result<Vec<bool>, NoAnswer> {
        let Some(text) = text else { return Ok(vec![]) };
        let found = self.values(&text, intervals).await?;
        let Intervals { from_ms, step_ms, count } = intervals;
        Ok((1..=count).map(|index| found.contains_key(&(from_ms + index * step_ms))).collect())
    }

    /// The values of a query, by the ends of the intervals.
    async fn values(
        &self,
        text: &str,
        intervals: Intervals,
    ) -> Result<BTreeMap<u64, f64>, NoAnswer> {
        let (first_ms, last_ms) = (intervals.from_ms + intervals.step_ms, intervals.end_ms());
        let found = piece(self.client, self.endpoint, text, first_ms, last_ms, intervals.step_ms);
        Ok(found.await?.into_iter().collect())
    }

    /// The results for a window at the end of each interval.
    async fn at_ends(&self, intervals: Intervals, window_ms: u64) -> Result<Vec<Sums>, NoAnswer> {
        let Intervals { from_ms, step_ms, count } = intervals;
        let total = self.values(&self.queries.total.within(window_ms), intervals).await?;
        let part = self.values(&self.queries.part.within(window_ms), intervals).await?;
        let sums = |ms| Sums { total: total.get(&ms).copied(), part: part.get(&ms).copied() };
        Ok((1..=count).map(|index| sums(from_ms + index * step_ms)).collect())
    }
}

/// The values by the window that the query has written into a label.
fn by_window(samples: &[Sample]) -> Result<BTreeMap<u64, f64>, String> {
    let mut found = BTreeMap::new();
    for sample in samples {
        let window = sample.labels.get(WINDOW_LABEL).and_then(|window| window.parse().ok());
        let window = window.ok_or("the result has no window; the query must return one series")?;
        if !sample.value.is_finite() {
            return Err(NoAnswer::NotFinite.to_string());
        }
        if found.insert(window, sample.value).is_some() {
            return Err(
                "the result has several series; aggregate them, for example with `sum`".into()
            );
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn duplicate_series_are_no_answer() {
        let sample = |window: &str| Sample {
            labels: BTreeMap::from([(WINDOW_LABEL.to_owned(), window.to_owned())]),
            value: 2.0,
        };
        assert_eq!(by_window(&[sample("60000")]), Ok(BTreeMap::from([(60_000, 2.0)])));
        assert!(by_window(&[sample("60000"), sample("60000")]).is_err());
        assert!(by_window(&[sample("x")]).is_err());
    }
}

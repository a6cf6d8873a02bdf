//! The time from which queries see the effect of earlier steps.
//!
//! A query uses the last scrape, and with a range also older ones. Just after a change, it would
//! therefore judge the state before that change.

use meridian_core::time::MINUTE_MS;
use meridian_schema::format::duration;

use crate::run::state::{Run, Work};

/// The time in which programs get a change, and Prometheus scrapes them.
const SCRAPE_MS: u64 = 30_000;
/// A longer range is a baseline for comparisons, which is meant to contain the past.
const RANGE_MS_MAX: u64 = 10 * MINUTE_MS;

/// When the conditions of a step can be judged; `None`: at any time. Conditions that guard a fault
/// are never delayed.
pub(super) fn fresh_from_ms(run: &Run, at: u32) -> Option<u64> {
    let Work::Check { conditions, hold_ms: 0, .. } = &run.steps.get(at as usize)?.work else {
        return None;
    };
    let range_ms = conditions.iter().map(|condition| longest_range_ms(&condition.query)).max()?;
    let actions = run.steps.iter().filter(|step| !matches!(step.work, Work::Check { .. }));
    let acted_ms = actions.map(|step| step.state.ended_ms).max().filter(|ms| *ms > 0)?;
    Some(acted_ms.saturating_add(SCRAPE_MS + range_ms))
}

fn longest_range_ms(query: &str) -> u64 {
    let ranges = query.split('[').skip(1).filter_map(|rest| rest.split([']', ':']).next());
    let ranges = ranges.filter_map(|range| Some(duration(range.trim())? / 1_000_000));
    ranges.filter(|ms| *ms <= RANGE_MS_MAX).max().unwrap_or(0)
}

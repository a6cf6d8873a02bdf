//! How much of a time was measured, so that each result can say what it does not know.

use std::collections::BTreeMap;
use std::ops::Range;

use meridian_core::time::{HOUR_MS, MINUTE_MS};

use crate::documents::{Objective, Source};
use crate::state::ObjectiveState;
use crate::tally::Tally;

/// Counting is behind the clock by up to this time although nothing is wrong.
pub(crate) const BEHIND_MS: u64 = 15 * MINUTE_MS;

/// The time that was measured: that with samples for queries, and the hours with requests for the store itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measured {
    pub ms: u64,
    /// The end of the counted time, in milliseconds since 1970.
    pub until_ms: u64,
}

impl Measured {
    pub(crate) fn of(
        buckets: &BTreeMap<u64, Tally>,
        objective: &Objective,
        state: &ObjectiveState,
    ) -> Self {
        let has_queries = matches!(objective.source, Source::Queries(_));
        let last_ms = buckets.keys().next_back().map_or(0, |start_ms| start_ms + HOUR_MS);
        let until_ms = if has_queries { state.counted_ms } else { last_ms };
        let each = buckets.iter().map(|(start_ms, tally)| match tally.up_ms {
            ms @ 1.. if has_queries => ms,
            // Earlier versions have stored only the events of queries.
            _ => until_ms.saturating_sub(*start_ms).min(HOUR_MS),
        });
        Self { ms: each.sum(), until_ms }
    }

    /// The rest of a time, as far as it has passed, in whole minutes.
    pub(crate) fn rest_ms(self, time: Range<u64>, now_ms: u64) -> u64 {
        let end_ms = if self.until_ms + BEHIND_MS >= now_ms { self.until_ms } else { now_ms };
        let rest_ms = end_ms.min(time.end).saturating_sub(time.start).saturating_sub(self.ms);
        (rest_ms + MINUTE_MS / 2) / MINUTE_MS * MINUTE_MS
    }
}

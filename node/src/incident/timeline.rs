//! Adds the records of an audit trail to the timeline of an incident.

use std::ops::ControlFlow;

use meridian_domain::incident::timeline::{AuditedTimeline, Timeline};
use meridian_proto::record::audit::decode;
use meridian_storage::audit::Trail;
use meridian_storage::fault::Fault;

/// Number of records in one read.
const STEP_RECORDS: usize = 1_000;
/// Maximum size of one read, in bytes.
const STEP_BYTES: usize = 4 << 20;
/// The maximum number of records in the time of an incident that are read. The timeline says that it is incomplete if there are
/// more.
const RECORDS_MAX: usize = 1_000_000;
/// Records are ordered by the log. The clocks of the members that received the requests differ by less than this.
const CLOCKS_DIFFER_MS: u64 = 60 * 1_000;

/// Reads the records that can belong to the timeline. Blocks.
pub fn add_records(trail: &Trail, mut timeline: AuditedTimeline) -> Result<Timeline, Fault> {
    let from_ms = timeline.start_ms().saturating_sub(CLOCKS_DIFFER_MS);
    let mut next = first_since(trail, from_ms)?;
    for _ in 0..RECORDS_MAX / STEP_RECORDS {
        let found = trail.records(next, STEP_RECORDS, STEP_BYTES)?;
        let Some((last, _)) = found.last() else {
            return Ok(timeline.finish());
        };
        next = last + 1;
        for (number, bytes) in &found {
            // Records that cannot be decoded are omitted, as in searches.
            if let Ok(record) = decode(bytes)
                && timeline.add(*number, &record) == ControlFlow::Break(())
            {
                return Ok(timeline.finish());
            }
        }
    }
    timeline.omit_rest();
    Ok(timeline.finish())
}

/// The number of the first record since a time, by bisection.
fn first_since(trail: &Trail, from_ms: u64) -> Result<u64, Fault> {
    let (mut low, mut high) = (trail.oldest_body(), trail.size());
    while low < high {
        let middle = low + (high - low) / 2;
        let found = trail.records(middle, 1, STEP_BYTES)?;
        let record = found.first().map(|(_, bytes)| decode(bytes));
        let is_earlier = matches!(record, Some(Ok(record)) if record.stamp.unix_ms < from_ms);
        if is_earlier {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

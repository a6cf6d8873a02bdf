//! Flood protection: for each caller, tenant and action, the first records of a minute are written individually, and
//! the others are counted.
//!
//! The counts are written every second, with one record per caller. If a member is killed, only these counts can be
//! lost.

use std::collections::HashMap;
use std::time::Duration;

use meridian_store::audit::record::{AuditAction, Record};
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of records of a kind that are written individually per minute.
pub(super) const INDIVIDUAL_MAX: u64 = 100;

const SPAN: Duration = Duration::from_mins(1);

/// Maximum number of callers that are counted separately. Further ones are counted together, per tenant and action.
const CALLERS_MAX: usize = 8_192;

/// Name for callers that are counted together.
const OTHERS: &str = "others";

type Kind = (TenantId, Box<str>, AuditAction);

struct Flood {
    since: Instant,
    seen: u64,
    /// The last record that was only counted.
    last: Option<Record>,
    counted: u64,
}

/// Recent records by tenant, caller and action.
#[derive(Default)]
pub(super) struct Floods(Mutex<HashMap<Kind, Flood>>);

impl Floods {
    /// Returns the record if it must be written individually, or `None` if it was counted.
    pub(super) fn admit(&self, mut record: Record, now: Instant) -> Option<Record> {
        let mut all = self.0.lock();
        let mut kind = (record.tenant, record.actor.clone(), record.deed);
        // Anybody can invent the ids of rejected tokens, so they must not fill the table.
        let is_claimed = record.origin.proof.is_none() && record.actor.starts_with("token:");
        let is_shared = is_claimed || all.len() >= CALLERS_MAX && !all.contains_key(&kind);
        if is_shared {
            kind.1 = OTHERS.into();
        }
        let flood = all.entry(kind).or_insert_with(|| Flood {
            since: now,
            seen: 0,
            last: None,
            counted: 0,
        });
        flood.seen += 1;
        if flood.seen <= INDIVIDUAL_MAX {
            return Some(record);
        }
        flood.counted += 1;
        if is_shared {
            // The count of several callers must not be attributed to the last of them.
            record.actor = OTHERS.into();
        }
        flood.last = Some(record);
        None
    }

    /// Returns one record for each caller whose records were counted since the last call. Drops the entries of past
    /// minutes.
    pub(super) fn take_counts(&self, now: Instant) -> Vec<Record> {
        let mut kinds = self.0.lock();
        let mut sums = vec![];
        kinds.retain(|_, flood| {
            if let Some(mut last) = flood.last.take() {
                last.more = std::mem::take(&mut flood.counted).saturating_sub(1);
                sums.push(last);
            }
            now.duration_since(flood.since) < SPAN
        });
        sums
    }

    /// Restores a count that could not be written.
    pub(super) fn put_back(&self, record: Record, now: Instant) {
        let kind = (record.tenant, record.actor.clone(), record.deed);
        let mut all = self.0.lock();
        let flood = all.entry(kind).or_insert_with(|| Flood {
            since: now,
            seen: INDIVIDUAL_MAX,
            last: None,
            counted: 0,
        });
        flood.counted += record.more + 1;
        flood.last = Some(record);
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::denial;
    use super::*;

    #[test]
    fn after_100_records_per_minute_the_others_are_summarized() {
        let (floods, start) = (Floods::default(), Instant::now());
        let passed = (0..250).filter(|_| floods.admit(denial("ann"), start).is_some());
        assert_eq!(passed.count(), 100);
        assert!(floods.admit(denial("bob"), start).is_some(), "another caller");
        let sums = floods.take_counts(start + SPAN / 2);
        assert_eq!(sums.iter().map(|sum| sum.more + 1).sum::<u64>(), 150);
        assert!(floods.take_counts(start + SPAN / 2).is_empty(), "counted once");
        assert!(floods.admit(denial("ann"), start + SPAN / 2).is_none());
        let sums = floods.take_counts(start + SPAN);
        assert_eq!(sums.iter().map(|sum| sum.more + 1).sum::<u64>(), 1);
        assert!(floods.admit(denial("ann"), start + SPAN).is_some(), "a new minute");
    }

    #[test]
    fn the_ids_of_rejected_tokens_share_one_limit() {
        let (floods, now) = (Floods::default(), Instant::now());
        let records = (0..300).map(|id| denial(&format!("token:1-{id:x}")));
        assert_eq!(records.filter_map(|record| floods.admit(record, now)).count(), 100);
    }

    #[test]
    fn counts_that_could_not_be_written_are_kept() {
        let (floods, start) = (Floods::default(), Instant::now());
        for _ in 0..130 {
            floods.admit(denial("ann"), start);
        }
        for sum in floods.take_counts(start + SPAN) {
            floods.put_back(sum, start + SPAN);
        }
        assert!(floods.admit(denial("ann"), start + SPAN).is_none());
        let sums = floods.take_counts(start + SPAN * 2);
        assert_eq!(sums.iter().map(|sum| sum.more + 1).collect::<Vec<_>>(), [31]);
    }

    #[test]
    fn the_number_of_separately_counted_callers_is_limited() {
        let (floods, start) = (Floods::default(), Instant::now());
        for n in 0..3 * CALLERS_MAX {
            floods.admit(denial(&n.to_string()), start);
        }
        assert!(floods.0.lock().len() <= CALLERS_MAX + 1);
        let sums = floods.take_counts(start);
        let [sum] = sums.as_slice() else { panic!("{} counts", sums.len()) };
        let together = 2 * CALLERS_MAX as u64 - INDIVIDUAL_MAX;
        assert_eq!((&*sum.actor, sum.more + 1), (OTHERS, together));
    }
}

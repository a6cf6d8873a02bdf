//! Summaries of audited reads. Instead of a record for each read, the audit trail gets one record per minute for each
//! caller, action, space and prefix.
//!
//! The minute begins with the first read. Until the record is written, the summary exists only in memory.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use meridian_store::audit::record::{AuditAction, Record};
use meridian_store::key::Space;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use tokio::time::Instant;

const SPAN: Duration = Duration::from_mins(1);

/// If this number of summaries is open, each tenant is limited to an equal share of it. A tenant that has used up its
/// share cannot open new summaries until some of its open ones are finished. Other tenants are not affected.
const SUMS_MAX: usize = 16_384;

/// The summaries of a tenant, by caller, action, space and prefix.
type Summaries = HashMap<(Box<str>, AuditAction, Space, Bytes), Summary>;

struct Summary {
    since: Instant,
    /// The record of the first read. `more` is the number of further reads.
    record: Record,
}

/// The open summaries of all tenants.
#[derive(Default)]
pub(crate) struct ReadSummaries(Mutex<HashMap<TenantId, Summaries>>);

impl ReadSummaries {
    /// Counts a read under a prefix. The first read opens a summary with the result of `record`. Returns false if the
    /// read was not counted, because there are too many summaries.
    pub(crate) fn count(
        &self,
        kind: (TenantId, &str, AuditAction),
        space: Space,
        prefix: &Bytes,
        now: Instant,
        record: impl FnOnce() -> Record,
    ) -> bool {
        let (tenant, actor, deed) = kind;
        let mut all = self.0.lock();
        let sums = all.entry(tenant).or_default();
        let kind = (actor.into(), deed, space, prefix.clone());
        if let Some(sum) = sums.get_mut(&kind) {
            sum.record.more += 1;
            return true;
        }
        let own = sums.len();
        let open: usize = all.values().map(HashMap::len).sum();
        if open >= SUMS_MAX && own >= SUMS_MAX / all.len() {
            return false;
        }
        let sum = Summary { since: now, record: record() };
        all.entry(tenant).or_default().insert(kind, sum);
        true
    }

    /// Removes and returns the summaries whose minute has ended, or all summaries with `all`.
    pub(crate) fn take_finished(&self, now: Instant, all: bool) -> Vec<Record> {
        let mut tenants = self.0.lock();
        let mut over = vec![];
        tenants.retain(|_, sums| {
            let ended = sums.extract_if(|_, sum| all || now.duration_since(sum.since) >= SPAN);
            over.extend(ended.map(|(_, sum)| sum.record));
            !sums.is_empty()
        });
        over
    }

    /// Restores a summary that could not be written. It is added to the open summary of the same reads, or begins a new
    /// minute.
    pub(crate) fn put_back(&self, record: Record, now: Instant) {
        let keys = record.rows.first().map(|row| (row.space, row.key.clone()));
        let (space, prefix) = keys.unwrap_or_default();
        let kind = (record.actor.clone(), record.deed, space, prefix);
        let mut all = self.0.lock();
        let sums = all.entry(record.tenant).or_default();
        match sums.get_mut(&kind) {
            Some(sum) => sum.record.more += record.more + 1,
            None => {
                sums.insert(kind, Summary { since: now, record });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::revealed::row;
    use super::super::samples::denial;
    use super::*;

    #[test]
    fn reads_of_a_minute_are_one_record_per_caller_and_prefix() {
        let (reads, start) = (ReadSummaries::default(), Instant::now());
        let count = |actor, prefix: &'static str| {
            let kind = (TenantId(1), actor, AuditAction::Read);
            let prefix = Bytes::from_static(prefix.as_bytes());
            reads.count(kind, Space::RAW, &prefix, start, || denial(actor))
        };
        for _ in 0..10 {
            assert!(count("ann", "a/") && count("bob", "a/"));
        }
        assert!(count("ann", "b/"));
        assert!(reads.take_finished(start, false).is_empty());
        let mut sums: Vec<_> = reads.take_finished(start + SPAN, false);
        sums.sort_by_key(|sum| sum.more);
        let counts: Vec<_> = sums.iter().map(|sum| sum.more + 1).collect();
        assert_eq!(counts, [1, 10, 10]);
        assert!(reads.take_finished(start + SPAN, true).is_empty());
    }

    #[test]
    fn reads_of_different_spaces_are_different_records() {
        let (reads, start) = (ReadSummaries::default(), Instant::now());
        let count = |space| {
            let kind = (TenantId(1), "ann", AuditAction::Read);
            let record = || Record {
                deed: AuditAction::Read,
                rows: vec![row(space, &Bytes::new())],
                ..denial("ann")
            };
            reads.count(kind, space, &Bytes::new(), start, record)
        };
        let counts = |now| {
            let mut sums = reads.take_finished(now, true);
            sums.sort_by_key(|sum| sum.rows[0].space);
            let counts = sums.iter().map(|sum| (sum.rows[0].space, sum.more + 1));
            (counts.collect::<Vec<_>>(), sums)
        };
        assert!(count(Space::RAW) && count(Space::CONFIG) && count(Space::CONFIG));
        let (written, sums) = counts(start);
        assert_eq!(written, [(Space::RAW, 1), (Space::CONFIG, 2)]);

        for sum in sums {
            reads.put_back(sum, start);
        }
        assert!(count(Space::CONFIG));
        assert_eq!(counts(start).0, [(Space::RAW, 1), (Space::CONFIG, 3)]);
    }

    #[test]
    fn a_tenant_with_too_many_summaries_affects_no_other_tenant() {
        let (reads, start) = (ReadSummaries::default(), Instant::now());
        let count_of = |tenant: u32, n: usize| {
            let actor = n.to_string();
            let kind = (TenantId(tenant), actor.as_str(), AuditAction::Read);
            reads.count(kind, Space::RAW, &Bytes::new(), start, || denial("x"))
        };
        let count = |n| count_of(1, n);
        assert!((0..SUMS_MAX).all(count));
        assert!(!count(SUMS_MAX), "there are too many summaries");
        assert!(count(0), "existing summaries still count");
        assert!((0..SUMS_MAX / 2).all(|n| count_of(2, n)), "an equal share");
        assert!(!count_of(2, SUMS_MAX), "and no more");
    }
}

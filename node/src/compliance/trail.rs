//! What the audit trail of a tenant says about itself, its callers and the changes of a period.

use meridian_domain::audit::continuation::Continuation;
use meridian_domain::audit::record::{AuditAction, Outcome, Record};
use meridian_domain::compliance::Day;
use meridian_domain::compliance::collect::CallerReader;
use meridian_domain::compliance::facts::{Change, Facts, Trail};
use meridian_proto::record::audit::decode;
use meridian_storage::audit;
use meridian_storage::fault::Fault;

/// The newest records that are read.
const RECORDS_MAX: u64 = 200_000;
/// The number of records in one read, and its maximum size.
const STEP_RECORDS: usize = 1_000;
const STEP_BYTES: usize = 4 << 20;
/// The maximum number of records that a fact names.
const NAMED_MAX: usize = 100;

/// Reads the newest of the first `size` records, and adds their numbers to the changes. Blocks.
pub(super) fn read(trail: &audit::Trail, size: u64, facts: &mut Facts) -> Result<Trail, Fault> {
    let (today, period) = (facts.today, facts.period);
    let oldest = trail.records(trail.oldest_body(), 1, STEP_BYTES)?;
    let oldest = oldest.first().and_then(|(_, bytes)| decode(bytes).ok());
    let signed = trail.checkpoint();
    let first = size.saturating_sub(RECORDS_MAX).max(trail.oldest_body());
    let is_consistent = match &signed {
        Some(signed) => trail.root_at(signed.size)? == Some(signed.root),
        None => true,
    };
    let mut found = Trail {
        size,
        signed: signed.map_or(0, |signed| signed.size.min(size)),
        is_consistent,
        first,
        since: today,
        kept: (trail.oldest_body(), oldest.map_or(today, |record| Day::of(record.stamp.unix_ms))),
        ..Trail::default()
    };
    let (mut next, mut callers) = (first, CallerReader::new(period));
    while next < size {
        let records = trail.records(next, STEP_RECORDS, STEP_BYTES)?;
        let Some((last, _)) = records.last() else { break };
        next = last + 1;
        for (number, bytes) in records.iter().filter(|(number, _)| *number < size) {
            let Ok(record) = decode(bytes) else {
                note(&mut found.incomplete, *number);
                continue;
            };
            if *number == first {
                found.since = Day::of(record.stamp.unix_ms);
            }
            if record.stamp.unix_ms == 0 || period.contains(Day::of(record.stamp.unix_ms)) {
                add(&mut found, *number, &record);
            }
            link(&mut facts.history.changes, *number, &record);
            callers.add(*number, &record);
        }
    }
    found.callers = callers.finish();
    Ok(found)
}

/// Names the record in the change that it is about. The changes are ordered by revision.
fn link(changes: &mut [Change], number: u64, record: &Record) {
    let position = changes.binary_search_by_key(&record.revision, |change| change.revision);
    if let Some(change) = position.ok().and_then(|position| changes.get_mut(position))
        && record.deed == AuditAction::Txn
        && record.outcome == Outcome::Done
    {
        change.audit_record.get_or_insert(number);
    }
}

fn note(records: &mut Vec<u64>, number: u64) {
    if records.len() < NAMED_MAX {
        records.push(number);
    }
}

fn add(found: &mut Trail, number: u64, record: &Record) {
    *found.kinds.entry(record.deed.name()).or_default() += 1;
    if Continuation::of(record).is_some() {
        note(&mut found.restores, number);
    }
    let has_origin = record.origin.member != 0 || record.log_id.is_some();
    if record.actor.is_empty() || !has_origin || record.stamp.unix_ms == 0 {
        note(&mut found.incomplete, number);
    }
}

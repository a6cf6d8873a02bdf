//! Searches the earlier versions of keys and rows, which stay readable until they are compacted.

use meridian_domain::compliance::Day;
use meridian_domain::compliance::collect::{SEARCHED_ROWS_MAX, Search};
use meridian_domain::compliance::facts::Facts;
use meridian_domain::revision::Revision;
use meridian_domain::view::View as _;
use meridian_storage::fault::Fault;
use meridian_storage::history::History;
use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;

/// The number of revisions in one read, and its maximum size.
const STEP_REVISIONS: usize = 1_000;
const STEP_BYTES: usize = 4 << 20;

/// Adds the findings in earlier versions and in audit records. Blocks.
pub(super) fn search(
    history: &History,
    tenant: &Tenant,
    view: &TenantView,
    facts: &mut Facts,
) -> Result<(), Fault> {
    let audited =
        facts.outside.trail.as_mut().map(|trail| std::mem::take(&mut trail.callers.content));
    let Some(tagged) = facts.searched_since() else { return Ok(()) };
    let (last, skipped) = (view.revision(), view.keyspace().skipped());
    // A restore skips revisions, which must not count against the limit.
    let oldest = last - SEARCHED_ROWS_MAX as Revision;
    let oldest =
        if oldest <= skipped.until { oldest - (skipped.until - skipped.after) } else { oldest };
    let first = view.compacted().max(oldest).max(1);
    let (mut search, mut read, mut since) = (Search::new("earlier versions"), first, None);
    // Each earlier version is the previous one of a later change.
    'read: while read < last {
        let commits =
            history.commits(view.tenant().id, read + 1, last, STEP_REVISIONS, STEP_BYTES, true)?;
        let Some(newest) = commits.last() else { break };
        read = newest.changes.revision;
        for commit in &commits {
            since.get_or_insert(Day::of(commit.stamp.unix_ms));
            for change in &commit.changes.rows {
                if change
                    .before
                    .as_ref()
                    .is_some_and(|old| !search.earlier_version(change.space, old))
                {
                    break 'read;
                }
            }
        }
    }
    facts.content.add(search.finish());
    facts.content.add(audited.unwrap_or_default());
    // A compaction may have run meanwhile.
    let compacted = tenant.root().compacted();
    if first > compacted.max(1) {
        facts.content.gaps.push(
            format!("versions that were replaced until revision {first} were not searched").into(),
        );
    } else if compacted > tagged && since.is_none_or(|day| day >= facts.period.from) {
        // This is no gap: a compaction is how a finding is removed, and a search gives no verdict anyway.
        let note = format!(
            "versions that were replaced until revision {compacted} were compacted, and cannot be searched"
        );
        facts.content.searched.push(note.into());
    }
    Ok(())
}

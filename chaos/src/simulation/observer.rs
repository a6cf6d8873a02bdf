//! The observer: reads the state of all members directly and compares it.
//!
//! - Each member publishes a hash of its state after every sixteenth log entry. The hashes of all members for the same
//!   entry must be equal. So committed entries never change, and members that have applied the same entries have the
//!   same state.
//! - A revision must contain the same changes on every member.
//! - After the same log entry, the usage of a tenant must be equal on every member, because every member enforces quotas.
//! - After the same log entry, every member must have the same tenants.
//! - Some reads of earlier revisions are recorded for the invariant `historical_reads`.
//! - The applied log position of a member and the revisions of its tenants never decrease during one incarnation of
//!   the member.
//! - No member receives records in a format that its program does not support.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::command::Commit;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::Range;
use meridian_domain::name::TenantId;
use meridian_domain::tenant::Usage;
use meridian_domain::view::{ClusterView, View};
use meridian_storage::store::Tenant;

use super::configuration;
use super::member::ServingMember;
use super::record::{Record, Stage, TENANTS};
use crate::history::{Event, HistoricalRead, Row};

/// The interval of the observations.
const OBSERVATION_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of revisions per read of the history.
const REVISIONS_PER_READ: usize = 512;
/// On average, one of this many observations that find new revisions also reads an earlier revision.
const HISTORICAL_READ_EVERY: u64 = 16;

/// The state that was observed so far.
#[derive(Default)]
struct Observer {
    hashes: BTreeMap<u64, (u64, u64, usize)>,
    /// The next revision to read, by member, incarnation and tenant.
    next: BTreeMap<(usize, u64, usize), i64>,
    applied: BTreeMap<(usize, u64), u64>,
    /// The usage of each tenant after each log entry, and the member that reported it first.
    usage: BTreeMap<(TenantId, u64), (Usage, usize)>,
    /// The tenants after each log entry, and the member that reported them first.
    tenants: BTreeMap<u64, (Vec<TenantId>, usize)>,
}

/// Observes all members until the run is over.
pub async fn run(record: Arc<Record>) {
    let mut observer = Observer::default();
    let mut is_ended = false;
    while !is_ended {
        tokio::time::sleep(OBSERVATION_INTERVAL).await;
        // Observe once more after all activity has ended.
        is_ended = record.stage() == Stage::Ended;
        for serving in record.serving_members() {
            observer.observe(&record, &serving);
        }
    }
}

impl Observer {
    fn observe(&mut self, record: &Record, serving: &ServingMember) {
        let (member, incarnation) = (serving.number, serving.incarnation);
        let applied = serving.store.applied();
        let before = self.applied.insert((member, incarnation), applied.index);
        let before = before.unwrap_or(0);
        if applied.index < before {
            record.violation(format!(
                "the log position of m{member} decreased from entry {before} to {applied}"
            ));
        }
        let level = serving.store.cluster().level();
        // The level may rise as soon as the last old member is removed, and the leader may still send it that entry.
        let is_member = || {
            let status = serving.replica.status();
            status.members.iter().any(|member| member.id == status.id)
        };
        if level > serving.level && is_member() {
            let supported = serving.level;
            record.violation(format!(
                "m{member} supports records up to level {supported}, but received records of level {level}"
            ));
        }
        for digest in serving.store.digests().iter() {
            let index = digest.applied.index;
            let first =
                *self.hashes.entry(index).or_insert((digest.applied.term, digest.hash, member));
            if (first.0, first.1) != (digest.applied.term, digest.hash) {
                record.violation(format!(
                    "after entry {index} the state of m{member} (term {}) differs from that of m{} (term {})",
                    digest.applied.term, first.2, first.0
                ));
            }
        }
        let tenants = serving.store.tenants();
        let ids: Vec<TenantId> = tenants.iter().map(|tenant| tenant.id()).collect();
        let known = self.tenants.entry(applied.index);
        let (first, by) = known.or_insert_with(|| (ids.clone(), member));
        if *first != ids {
            record.violation(format!(
                "after entry {} m{member} has the tenants {ids:?}, but m{by} has {first:?}",
                applied.index
            ));
        }
        for tenant in tenants {
            let root = tenant.root();
            let (at, used) = ((tenant.id(), applied.index), root.usage());
            let (first, by) = *self.usage.entry(at).or_insert((used, member));
            if first != used {
                let name = &root.record().name;
                record.violation(format!(
                    "after entry {} tenant {name} uses {used:?} on m{member}, but {first:?} on m{by}",
                    at.1
                ));
            }
        }
        for (number, name) in TENANTS.into_iter().enumerate() {
            if let Some(tenant) = serving.store.tenant_named(name) {
                self.read_changes(record, serving, &tenant, number);
            }
        }
    }

    /// Reads the changes of a tenant that this member has applied since the last observation.
    fn read_changes(
        &mut self,
        record: &Record,
        serving: &ServingMember,
        tenant: &Arc<Tenant>,
        number: usize,
    ) {
        let member = serving.number;
        let next = self.next.entry((member, serving.incarnation, number)).or_insert(2);
        let view = tenant.view();
        let (present, compacted) = (view.revision(), view.compacted());
        if present + 1 < *next {
            record.violation(format!(
                "the revision of tenant {number} on m{member} decreased from {} to {present}",
                *next - 1
            ));
        }
        // The ring does not contain the new revisions, so they were installed with a snapshot.
        if number == 0 && *next > 2 && present >= *next && tenant.hub().oldest() > present {
            record.count("snapshots installed");
        }
        let has_changed = present >= *next;
        *next = (*next).max(compacted);
        let mut is_configuration_changed = false;
        while *next <= present {
            let read = serving.store.history().commits(
                tenant.id(),
                *next,
                present,
                REVISIONS_PER_READ,
                1 << 20,
                false,
            );
            let commits = match read {
                Ok(commits) if !commits.is_empty() => commits,
                // The member is broken or will stop soon. Other checks report that.
                Ok(_) | Err(_) => return,
            };
            for commit in commits {
                let revision = commit.changes.revision;
                if revision != *next {
                    record.violation(format!(
                        "m{member} lacks revision {next}; its next one is {revision}"
                    ));
                }
                *next = revision + 1;
                let rows = rows(&commit);
                is_configuration_changed |= rows.iter().any(|row| row.space == Space::CONFIG.0);
                record.add_revision(number, member, revision, rows);
            }
        }
        // Sometimes read an earlier revision. The choice depends only on the current revision, so it is deterministic.
        let random = (present as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        if has_changed && present > compacted && random.is_multiple_of(HISTORICAL_READ_EVERY) {
            let offset = (random / HISTORICAL_READ_EVERY) as i64 % (present - compacted);
            if let Some(read) = read_at(&view, member, present - offset) {
                record.update_log(number, |log| log.historical_reads.push(read));
            }
        }
        if is_configuration_changed {
            let documents = configuration::effective_documents(&view);
            record.update_log(number, |log| log.effective_documents.extend(documents));
        }
    }
}

/// Reads all keys at an earlier revision. Returns `None` if it was compacted.
fn read_at(view: &dyn View, member: usize, revision: i64) -> Option<HistoricalRead> {
    let range = Range { revision, ..Range::of(Space::RAW, KeyRange::all()) };
    let found = view.range(&range).ok()?.kvs.into_iter();
    Some(HistoricalRead {
        member,
        revision,
        found: found.map(|kv| ((Space::RAW.0, kv.key), (kv.mod_revision, kv.value))).collect(),
    })
}

/// The changes of a commit, in all spaces.
/// The changes of a revision. Settings of the cluster are not among them, because later changes keep the revision; the hashes
/// of the members' states include them.
fn rows(commit: &Commit) -> Vec<Row> {
    let row = |row: &meridian_domain::changes::Change| Row {
        space: row.space.0,
        event: Event {
            key: row.key.clone(),
            value: row.after.as_ref().map(|kv| kv.value.clone()),
            revision: commit.changes.revision,
            at: 0,
        },
    };
    let rows = commit.changes.rows.iter();
    rows.filter(|row| row.space != Space::CLUSTER).map(row).collect()
}

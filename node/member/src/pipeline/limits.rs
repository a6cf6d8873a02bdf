//! The quota and the retentions that apply while the [shared settings](crate::shared_settings) differ.
//!
//! Settings differ during every rolling change, so a difference blocks nothing. But one member with
//! other settings must not destroy what the others would keep. After a recovery, the
//! [former settings](former::FormerSettings) count like those of one more member.

use std::sync::Arc;

use meridian_store::command::MemberRecord;

use super::Pipeline;
use crate::settings::AutoCompaction;
use crate::shared_settings::values::{self, AUDIT_RETENTION, AUDIT_SINKS, QUOTA, RETENTION};
use crate::shared_settings::{differences, former};

impl Pipeline {
    /// The quota of the store, in bytes: the largest that a member has. `None` is no quota.
    pub fn quota_bytes(&self) -> Option<u64> {
        let own = self.settings.quota_bytes()?;
        let cluster = self.store.cluster();
        let (facts, quota) = &mut *self.quota.known.lock();
        if facts.as_ptr() != Arc::as_ptr(&cluster) {
            let mut others = self.values_of_others(cluster.member_records(), QUOTA);
            *quota = others.try_fold(own, |largest, quota| Some(largest.max(quota.parse().ok()?)));
            *facts = Arc::downgrade(&cluster);
        }
        *quota
    }

    /// The history that this member keeps as the leader: the longest that a member has set in the
    /// same mode. Members without a retention do not count, because the store would fill up.
    pub fn auto_compaction(&self) -> Option<AutoCompaction> {
        let own = self.settings.auto_compaction()?;
        let cluster = self.store.cluster();
        let others = self.values_of_others(cluster.member_records(), RETENTION);
        Some(others.filter_map(values::parse_retention).fold(own, longer))
    }

    /// Whether this member may prune audit records by its own retention and sinks.
    pub fn may_prune_audit_records(&self) -> bool {
        let cluster = self.store.cluster();
        let differences = differences(cluster.member_records());
        let is_disputed = |key: &str| {
            self.former_settings.get(key).is_some()
                || former::is_published(cluster.member_records(), key)
                || differences.iter().any(|it| it.key == key && it.deviates(&self.settings.name))
        };
        !is_disputed(AUDIT_RETENTION) && !is_disputed(AUDIT_SINKS)
    }

    /// The record of this member is left out, because it may be that of its last start.
    fn values_of_others<'a>(
        &'a self,
        records: &'a [MemberRecord],
        key: &'a str,
    ) -> impl Iterator<Item = &'a str> {
        let own = self.ids.member;
        let settings = records.iter().filter(move |it| it.id != own).flat_map(|it| &it.settings);
        let values = settings.filter(move |(known, _)| former::plain(known) == key);
        values.map(|(_, value)| value.as_str()).chain(self.former_settings.get(key))
    }
}

fn longer(own: AutoCompaction, other: AutoCompaction) -> AutoCompaction {
    use AutoCompaction::{Period, Revisions};
    match (own, other) {
        (Period(own), Period(other)) => Period(own.max(other)),
        (Revisions(own), Revisions(other)) => Revisions(own.max(other)),
        _ => own,
    }
}

//! The time from a change to its effect: how long it took until an instance used new content.
//!
//! The instance says how long it has used the content, and the history says when the change was committed. So it does not matter
//! whether the clock of the instance is right. The first report of an instance is no effect of a change: it may just have started.

use bytes::Bytes;
use meridian_domain::config::key::{Key, RowKind};
use meridian_domain::drift::InstanceReport;
use meridian_domain::drift::report::ReportedStatus;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{Order, Range};
use meridian_domain::view::View;
use meridian_proto::api::instance as wire;
use meridian_proto::api::v1::ReportInstanceRequest;
use prost::Message as _;

/// The number of the newest changes among which one is searched. Each instance that uses a change searches for it, and the history can
/// be long.
const CHANGES_SEARCHED: i64 = 500;

/// The delays of the changes that an instance uses since its last report, in milliseconds. `sent_ms`: when it has sent this one, by
/// its own clock.
pub fn delays(
    view: &dyn View,
    last: &Bytes,
    report: &InstanceReport,
    sent_ms: u64,
    now_ms: u64,
) -> Vec<u64> {
    let last = ReportInstanceRequest::decode(last.clone()).ok();
    let Some(last) = last.and_then(|last| wire::report(&last).ok()) else {
        return vec![];
    };
    let changed = report.documents.iter().filter(|reported| {
        let before = last.documents.iter().find(|before| {
            before.document == reported.document && before.target == reported.target
        });
        reported.status == ReportedStatus::Applied
            && reported.since_ms > 0
            && before.is_some_and(|before| (1..reported.revision).contains(&before.revision))
    });
    let delays = changed.filter_map(|reported| {
        let used_ms = now_ms.saturating_sub(sent_ms.saturating_sub(reported.since_ms));
        Some(used_ms.saturating_sub(committed_ms(view, reported.revision)?))
    });
    delays.collect()
}

/// When the configuration got this revision; none if it was no change of configuration, or is not among the newest ones.
fn committed_ms(view: &dyn View, revision: i64) -> Option<u64> {
    let newest = Range {
        limit: CHANGES_SEARCHED,
        order: Order::Descend,
        keys_only: true,
        ..Range::of(Space::CONFIG, KeyRange::prefix(RowKind::History.prefix()))
    };
    let newest = view.range(&newest).ok()?.kvs;
    let change = newest.iter().find(|change| change.mod_revision == revision)?;
    match Key::decode(&change.key)? {
        Key::History { at_ms, .. } => Some(at_ms),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use meridian_domain::config::name::ChangeId;
    use meridian_domain::kv::{KeyValue, LeaseId, RangeReply};
    use meridian_domain::rejection::Rejection;
    use meridian_domain::revision::Revision;
    use meridian_domain::tenant::{TenantRecord, Usage};
    use meridian_domain::view::{ClusterView, LeaseView};

    use super::*;

    /// A tenant with this number of changes: the first one got revision 1 in the first millisecond, and so on.
    struct History(i64);

    impl View for History {
        fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
            assert_eq!(range.order, Order::Descend);
            let newest = (1..=self.0).rev().take(range.limit as usize);
            let kvs = newest.map(|revision| {
                let change = ChangeId::new("c")?;
                let key = Key::History { at_ms: revision as u64, change }.encode();
                Ok(KeyValue {
                    key,
                    create_revision: revision,
                    mod_revision: revision,
                    version: 1,
                    value: Bytes::new(),
                    lease: 0,
                })
            });
            let kvs = kvs.collect::<Result<_, Rejection>>()?;
            Ok(RangeReply { kvs, more: true, count: self.0 })
        }
        fn tenant(&self) -> &TenantRecord {
            unreachable!()
        }
        fn revision(&self) -> Revision {
            self.0
        }
        fn compacted(&self) -> Revision {
            0
        }
        fn rules_revision(&self) -> u64 {
            0
        }
        fn usage(&self) -> Usage {
            Usage::default()
        }
        fn lease(&self, _: LeaseId) -> Option<LeaseView> {
            None
        }
        fn leases(&self) -> Vec<LeaseId> {
            vec![]
        }
        fn lease_keys(&self, _: LeaseId) -> Vec<Bytes> {
            vec![]
        }
        fn cluster(&self) -> &dyn ClusterView {
            unreachable!()
        }
    }

    #[test]
    fn only_the_newest_changes_are_searched() {
        let history = History(1_000_000);
        assert_eq!(committed_ms(&history, 999_900), Some(999_900));
        assert_eq!(committed_ms(&history, 1_000), None);
    }
}

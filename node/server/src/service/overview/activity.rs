//! Adds up the [activity](meridian_member::activity) of several members.

use std::collections::{BTreeMap, HashSet};

use meridian_member::activity::WINDOW_MS;
use meridian_store_proto::api::v1::{ActivityInterval, ActivityKind, ClusterActivity};

/// The activity of the cluster in the window that ends now.
pub(super) fn merge(members: Vec<ClusterActivity>, now_ms: u64) -> ClusterActivity {
    // A member forgets its writes when it restarts. Before that time, a sum of zero means "unknown".
    let first = |member: &ClusterActivity| member.intervals.first().map(|it| it.start_unix_ms);
    let complete_from_ms = members.iter().map(|it| first(it).unwrap_or(now_ms)).max();

    let mut merged = ClusterActivity::default();
    let mut intervals: BTreeMap<u64, ActivityInterval> = BTreeMap::new();
    for member in members {
        for interval in member.intervals {
            let sum = intervals.entry(interval.start_unix_ms);
            sum.and_modify(|sum| add(sum, &interval)).or_insert(interval);
        }
        merged.events.extend(member.events);
        merged.interval_seconds = member.interval_seconds;
    }
    intervals.retain(|start_ms, sum| sum.writes > 0 || Some(*start_ms) >= complete_from_ms);
    merged.intervals = intervals.into_values().collect();

    // Every member records an election, and one that was cut off does so late.
    let mut seen = HashSet::new();
    merged.events.sort_by_key(|event| event.at_unix_ms);
    merged.events.retain(|event| {
        let is_repeated =
            event.kind() == ActivityKind::Election && !seen.insert(event.text.clone());
        !is_repeated && event.at_unix_ms >= now_ms.saturating_sub(WINDOW_MS)
    });
    merged
}

fn add(sum: &mut ActivityInterval, part: &ActivityInterval) {
    let total_ms = |of: &ActivityInterval| of.latency_ms * f64::from(of.writes);
    let writes = sum.writes.saturating_add(part.writes);
    sum.latency_ms = (total_ms(sum) + total_ms(part)) / f64::from(writes.max(1));
    sum.latency_max_ms = sum.latency_max_ms.max(part.latency_max_ms);
    sum.writes = writes;
}

#[cfg(test)]
mod tests {
    use meridian_store_proto::api::v1::ActivityEvent;

    use super::*;

    fn interval(writes: u32, latency_ms: f64, latency_max_ms: f64) -> ActivityInterval {
        ActivityInterval { start_unix_ms: 5_000, writes, latency_ms, latency_max_ms }
    }

    fn event(at_unix_ms: u64, text: &str) -> ActivityEvent {
        ActivityEvent { at_unix_ms, kind: ActivityKind::Election.into(), text: text.into() }
    }

    #[test]
    fn intervals_that_a_restarted_member_has_forgotten_do_not_count_as_idle() {
        let member = |intervals: &[(u64, u32)]| {
            let each = intervals.iter().map(|&(start_unix_ms, writes)| ActivityInterval {
                start_unix_ms,
                ..interval(writes, 0.0, 0.0)
            });
            ClusterActivity { intervals: each.collect(), ..ClusterActivity::default() }
        };
        let steady = member(&[(0, 0), (5_000, 2), (10_000, 0)]);

        for (restarted, expected) in [
            (member(&[(10_000, 0)]), member(&[(5_000, 2), (10_000, 0)])),
            (member(&[]), member(&[(5_000, 2)])),
            (member(&[(0, 0), (5_000, 0), (10_000, 0)]), steady.clone()),
        ] {
            assert_eq!(merge(vec![steady.clone(), restarted], 15_000), expected);
        }
    }

    #[test]
    fn writes_add_up_and_an_election_counts_once_at_its_first_time() {
        let member = |interval, events| ClusterActivity {
            interval_seconds: 5,
            intervals: vec![interval],
            events,
        };
        let near = member(interval(3, 2.0, 3.0), vec![event(10, "old"), event(2_000, "new")]);
        let far = member(interval(1, 150.0, 150.0), vec![event(3_000, "old"), event(3_100, "new")]);

        let merged = merge(vec![far, near], WINDOW_MS + 1_000);
        assert_eq!(merged, member(interval(4, 39.0, 150.0), vec![event(2_000, "new")]));
    }
}

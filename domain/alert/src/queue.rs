//! The order of deliveries. Each group of alerts is a queue, and so are all messages for a channel.
//!
//! Only the first notification of a queue is sent. But a receiver can fail on one message for ever, which looks like an outage. So
//! a later message is tried now and then, directly after a failure. If that is accepted, those before it are given up: the last
//! message that a channel gets always has the newest state.

use std::collections::{BTreeMap, BTreeSet};

use crate::label::Id;
use crate::notification::{Attempt, Notification};
use crate::table::Tables;

/// After each such number of failures of a message, a later one is tried.
const FAILURES_PER_PROBE: u32 = 10;
/// The maximum number of messages that a later one overtakes.
const OVERTAKEN_MAX: usize = 3;

/// The notification of a queue that is sent next.
#[derive(Clone, Copy, Debug)]
pub struct Turn<'t> {
    pub id: Id,
    pub notification: &'t Notification,
    /// Whether its queue has others.
    pub has_others: bool,
}

/// One turn for each queue, oldest first. `stuck` are the messages for which [`settle`] has just returned `true`.
pub fn turns<'t>(tables: &'t Tables, stuck: &BTreeSet<Id>) -> Vec<Turn<'t>> {
    let mut queues: BTreeMap<Id, Vec<_>> = BTreeMap::new();
    for (id, notification) in waiting(tables) {
        queues.entry(notification.queue()).or_default().push((id, notification));
    }
    let each = queues.into_values().filter_map(|mut queue| {
        queue.sort_by_key(|(id, notification)| (notification.position(), *id));
        let (first, later) = queue.split_first()?;
        let probe = later.iter().take(OVERTAKEN_MAX).min_by_key(|(_, it)| it.delivery.attempts);
        let (id, notification) = *probe.filter(|_| stuck.contains(&first.0)).unwrap_or(first);
        Some(Turn { id, notification, has_others: !later.is_empty() })
    });
    let mut found: Vec<_> = each.collect();
    found.sort_by_key(|turn| (turn.notification.position(), turn.id));
    found
}

/// Adds the result of an attempt to the rows. Returns whether a later message of its queue is to be tried now.
pub fn settle(tables: &mut Tables, id: Id, attempt: &Attempt, now_ms: u64) -> bool {
    let Some(sent) = tables.notifications.get(id) else { return false };
    let (is_message, after) = (sent.change.is_some(), sent.after(attempt.clone(), now_ms));
    if is_message && after.is_none() {
        let overtaken = waiting(tables).filter(|(_, it)| {
            it.delivery.attempts > 0
                && it.position() < sent.position()
                && it.queue() == sent.queue()
        });
        let overtaken: Vec<_> = overtaken.map(|(id, it)| (id, it.clone())).collect();
        for (id, mut message) in overtaken {
            message.delivery.next_ms = None;
            tables.notifications.set(id, Some(message));
        }
    }
    // A receiver that demands a pause has nothing against this message.
    let is_stuck = is_message
        && matches!(attempt, Attempt::Failed { pause_ms: None, .. })
        && after.as_ref().is_some_and(|it| it.delivery.attempts.is_multiple_of(FAILURES_PER_PROBE));
    tables.notifications.set(id, after);
    is_stuck
}

fn waiting(tables: &Tables) -> impl Iterator<Item = (Id, &Notification)> {
    tables.notifications.iter().filter(|(_, it)| it.delivery.next_ms.is_some())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::message::{ChangeEvent, ChangeMessage};
    use crate::notification::tests::sample;

    /// The revisions of four messages that arrive within 50 attempts, and the number of those that stay undelivered.
    fn deliver(fails: fn(u32, i64) -> bool) -> (Vec<i64>, usize) {
        let mut tables = Tables::default();
        for revision in 1..=4 {
            let [change, who, why, link] = Default::default();
            let (event, environments, lines) = (ChangeEvent::Applied, vec![], vec![]);
            let message =
                ChangeMessage { event, revision, change, who, why, environments, lines, link };
            let notification = Notification { change: Some(message), ..sample() };
            tables.notifications.set(notification.id(), Some(notification));
        }
        let (mut arrived, mut stuck) = (vec![], BTreeSet::new());
        for number in 0..50 {
            let Some(Turn { id, notification, .. }) = turns(&tables, &stuck).pop() else { break };
            let revision = notification.change.as_ref().unwrap().revision;
            let attempt = if fails(number, revision) {
                Attempt::Failed { problem: "status 500".into(), pause_ms: None }
            } else {
                arrived.push(revision);
                Attempt::Accepted
            };
            stuck = settle(&mut tables, id, &attempt, 2_000).then_some(id).into_iter().collect();
        }
        assert_eq!(waiting(&tables).count(), 0);
        (arrived, tables.notifications.len())
    }

    #[test]
    fn messages_that_always_fail_do_not_block_their_channel() {
        assert_eq!(deliver(|_, revision| revision == 2), (vec![1, 3, 4], 1));
        assert_eq!(deliver(|_, revision| revision <= 2), (vec![3, 4], 2));
    }

    #[test]
    fn all_messages_arrive_in_order_after_a_long_outage() {
        assert_eq!(deliver(|number, _| number < 35), (vec![1, 2, 3, 4], 0));
    }
}

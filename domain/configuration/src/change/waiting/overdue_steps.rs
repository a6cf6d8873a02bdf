//! Scheduled steps of one value that are due together, as after a freeze or a late approval.
//!
//! Applied in order, they would show readers a value whose time is over, such as the price of a
//! sale that has ended. So the leader does not apply a step while a later one that *supersedes* it
//! can take effect. The transaction of the later step ends it:
//!
//! | the later step | the earlier one |
//! |---|---|
//! | is its [planned revert](planned_revert), or has the same author and replaces all of its values and rules | is withdrawn |
//! | does so for a step of another author that it [follows](WaitingChange::follows) | is [overruled](Verdict::Overruled) |
//! | restores one of its values, sets its switch of a flag, or gives one of its rules to nobody | is overruled |
//! | stops a flag that it edits | waits for the stop, or is overruled if they have a value in common |
//!
//! All other steps keep their order.

use std::collections::BTreeSet;

use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::{level, limits};

use crate::change::WaitingChange;
use crate::change::impact::touched::{NewValue, Touched, TouchedValue};
use crate::change::plan::{check_applicable, read_waiting_row, withdrawals};
use crate::change::set::Edit;
use crate::change::waiting::named_list::Entry;
use crate::change::waiting::review::{
    REMARKS_MAX, Remark, Verdict, dated_stamps, standing_objections,
};
use crate::change::waiting::rule_intention::RuleIntention;
use crate::change::waiting::{self, planned_revert, scheduled_end, scheduled_file};
use crate::key::Key;
use crate::reader::{DecodedRow, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState as _};
use crate::value::Value;

/// What a later step does to one that it supersedes.
enum Fate {
    Withdrawn,
    Overruled,
    /// It takes effect afterwards.
    Delayed,
}

/// Fails if a later step supersedes a change. One that is stuck does not: it must not hold up the
/// end of a sale, or a stop.
pub(crate) fn check(
    reader: &RowReader<'_>,
    change: &WaitingChange,
    now_ms: u64,
) -> Result<(), Rejection> {
    if change.set.not_before_ms == 0 {
        return Ok(());
    }
    let reader = RowReader::of(reader.view());
    planned_revert::check_turn(&reader, change)?;
    let touched = Touched::of_waiting(&reader, change);

    let all = due(&reader, now_ms)?;
    let superseding = all.iter().filter(|later| {
        precedes(change, later) && matches!(fate(&reader, change, &touched, later), Ok(Some(_)))
    });
    let mut planned = superseding.take(limits::DUE_CHANGES_TRIED_MAX).map(|later| &later.set.id);
    let Some(later) = planned.find(|id| check_applicable(&reader, id, now_ms).is_ok()) else {
        return Ok(());
    };
    Err(ConfigRejection::Superseded { id: change.set.id.to_string(), later: later.to_string() }
        .into())
}

/// Adds the end of the steps that a change supersedes to the transaction that applies it.
pub(crate) fn end_earlier(
    reader: &RowReader<'_>,
    change: &WaitingChange,
    now_ms: u64,
    txn: &mut Txn,
) -> Result<(), Rejection> {
    if change.set.scheduled_ms().is_none() {
        return Ok(());
    }
    let reader = RowReader::of(reader.view());

    let mut withdrawn = vec![];
    for earlier in due(&reader, now_ms)?.iter().filter(|other| precedes(other, change)) {
        let touched = Touched::of_waiting(&reader, earlier);
        let Some(fate) = fate(&reader, earlier, &touched, change)? else { continue };
        let id = &earlier.set.id;
        let (held, _) = read_waiting_row(&reader, id)?;
        txn.compares
            .push(Space::CONFIG.unchanged(Key::Waiting(id.clone()).encode(), held.revision));

        match fate {
            Fate::Delayed => {}
            Fate::Withdrawn => withdrawn.push(id.clone()),
            Fate::Overruled => {
                let text = format!(
                    "its time is over, because {} has taken effect; `meridian change withdraw \
                     {id}` deletes it",
                    change.set.id
                );
                let remark = overrule(&reader, &held, &change.author, &text, now_ms)?;
                txn.success.extend(remark);
            }
        }
    }
    txn.success.extend(withdrawals(reader.view(), &withdrawn, &change.author, now_ms));
    Ok(())
}

/// Whether applying a later step withdraws or overrules an overdue one.
pub(super) fn is_ended_by(
    reader: &RowReader<'_>,
    earlier: &WaitingChange,
    later: &WaitingChange,
) -> bool {
    let fate = || fate(reader, earlier, &Touched::of_waiting(reader, earlier), later);
    precedes(earlier, later) && matches!(fate(), Ok(Some(Fate::Withdrawn | Fate::Overruled)))
}

/// The operation that overrules the waiting change in a row, unless it is overruled already.
fn overrule(
    reader: &RowReader<'_>,
    held: &DecodedRow,
    author: &str,
    text: &str,
    now_ms: u64,
) -> Result<Option<Op>, Rejection> {
    let mut waiting: WaitingChange = held.state()?;
    // Until all members can read that verdict, an objection stands in.
    let verdict = if reader.level() >= level::OVERRULED_CHANGES {
        Verdict::Overruled
    } else {
        Verdict::Declined
    };
    if reader.level() < level::CHANGE_COMMENTS
        || standing_objections(reader.view(), &waiting)?.iter().any(|it| it.verdict == verdict)
    {
        return Ok(None);
    }

    if waiting.remarks.len() >= 2 * REMARKS_MAX {
        // The audit trail has the remark that makes room.
        let oldest = waiting.remarks.iter().position(|it| !it.is_objection());
        let Some(oldest) = oldest else { return Ok(None) };
        waiting.remarks.remove(oldest);
    }
    waiting.remarks.push(Remark {
        author: author.into(),
        at_ms: now_ms,
        text: text.into(),
        verdict,
    });
    let row = Row::new(waiting.encode(), dated_stamps(held));
    Ok(Some(Space::CONFIG.put(Key::Waiting(waiting.set.id).encode(), row.encode())))
}

/// The changes that the leader tries to apply.
fn due(reader: &RowReader<'_>, now_ms: u64) -> Result<Vec<WaitingChange>, Rejection> {
    let all = scheduled_end::all_waiting(reader)?.into_iter();
    Ok(all.filter(|waiting| (1..=now_ms).contains(&waiting.set.not_before_ms)).collect())
}

/// A change that is applied when approved is meant for the time of its proposal.
fn precedes(earlier: &WaitingChange, later: &WaitingChange) -> bool {
    let meant_ms = earlier.set.scheduled_ms().unwrap_or(earlier.at_ms);
    later.set.scheduled_ms().is_some_and(|later_ms| meant_ms < later_ms)
        || planned_revert::start_of(later) == Some(&earlier.set.id)
}

/// `None` if `later` does not supersede `earlier`, which touches `touched`.
fn fate(
    reader: &RowReader<'_>,
    earlier: &WaitingChange,
    touched: &Touched,
    later: &WaitingChange,
) -> Result<Option<Fate>, Rejection> {
    // The revert of the next sale restores what that sale finds, so this one must end first.
    if planned_revert::start_of(earlier).is_some() {
        return Ok(None);
    }
    if planned_revert::start_of(later) == Some(&earlier.set.id) {
        return Ok(Some(Fate::Withdrawn));
    }

    // Only the end of a planned pause may cancel a stop; see `later_switch`.
    if later.at_ms < earlier.at_ms && touched.values.iter().any(TouchedValue::switches_off) {
        return Ok(None);
    }

    let mut planned = Touched::of_edits(reader, &later.set.edits).values;
    planned.extend(restored_by_files(reader, earlier, touched, later)?);
    let undoes = |value: &&TouchedValue| {
        touched.values.iter().any(|own| {
            value.contradicts(own) || own.after == NewValue::Unknown && own.contains(value)
        })
    };
    let undoing: Vec<_> = planned.iter().filter(undoes).collect();
    let stops_flag = planned.iter().filter(|it| it.switches_off()).any(|stop| {
        touched.values.iter().any(|own| {
            own.layer.application == stop.layer.application
                && own.flag() == stop.flag()
                && !own.switches_off()
        })
    });
    if undoing.is_empty() {
        let has_stop = touched.values.iter().any(TouchedValue::switches_off);
        return Ok((stops_flag && !has_stop).then_some(Fate::Delayed));
    }

    // Without an earlier start, its revert would be withdrawn, and the later step would stay
    // unnoticed. A later start replaces nothing for good, because its revert restores what it
    // finds.
    if planned_revert::exists_for(reader, earlier)? || planned_revert::exists_for(reader, later)? {
        return Ok(None);
    }

    // Files are merged with what they find, so they replace nothing for certain. So are the rules
    // of flags, except those that the step edits.
    let mut replaced: Vec<_> = later.set.edits.iter().filter_map(TouchedValue::named_by).collect();
    replaced.retain(|value| {
        !later.intentions.iter().any(|it| it.layer == value.layer && it.pointer() == value.path)
    });
    let is_replaced = |own: &TouchedValue| {
        let next = planned.iter().rfind(|it| it.layer == own.layer && it.path == own.path);
        let rules = edited_rules(earlier, own).zip(next.and_then(|it| edited_rules(later, it)));
        replaced.iter().any(|value| value.contains(own))
            || rules.is_some_and(|(of_earlier, of_later)| of_earlier.is_subset(&of_later))
    };
    if earlier.set.scheduled_ms().is_some()
        && earlier.set.edits.iter().all(is_of_values)
        && touched.values.iter().all(is_replaced)
    {
        if later.has_author(&earlier.author) {
            return Ok(Some(Fate::Withdrawn));
        }
        if later.follows.contains(&earlier.set.id) {
            return Ok(Some(Fate::Overruled));
        }
    }

    // A step that changes nothing passes every guard, and could not undo the earlier one later.
    for value in undoing {
        let key = Key::Content(value.layer.clone());
        let present = reader.get(&key)?.map(|held| held.content()).transpose()?;
        let ends_rule = set_rules(later, value).into_iter().any(|(name, rule)| {
            let own = touched.values.iter().filter(|own| own.contains(value));
            is_for_nobody(rule) && own.flat_map(|it| set_rules(earlier, it)).any(|it| it.0 == name)
        });
        if value.is_switch()
            || stops_flag
            || ends_rule
            || has(present.as_deref(), value)
            || has(waiting::content_at_proposal(reader, later, &key)?.as_ref(), value)
        {
            return Ok(Some(Fate::Overruled));
        }
    }
    Ok(None)
}

/// The values that the files of `later` have for the paths of a step that they undo. They are no
/// differences as long as that step waits.
fn restored_by_files(
    reader: &RowReader<'_>,
    earlier: &WaitingChange,
    touched: &Touched,
    later: &WaitingChange,
) -> Result<Vec<TouchedValue>, Rejection> {
    let mut restored = vec![];
    let layers: BTreeSet<_> = touched.values.iter().map(|it| &it.layer).collect();
    for layer in layers {
        let file = scheduled_file::of_layer(reader, later, layer)?;
        if let Some(file) = file.filter(|it| it.will_undo(earlier)) {
            let own = touched.values.iter().filter(|it| it.layer == *layer);
            restored
                .extend(own.map(|it| TouchedValue::of(layer, &it.path, file.content.at(&it.path))));
        }
    }
    Ok(restored)
}

/// The rules that a change edits, if this value of it is a list of rules.
fn edited_rules(change: &WaitingChange, value: &TouchedValue) -> Option<BTreeSet<Box<str>>> {
    rules_in(change, value).and_then(|(intention, list)| intention.edited_rules(list))
}

/// The same without those that it removes.
fn set_rules<'v>(change: &'v WaitingChange, value: &'v TouchedValue) -> Vec<Entry<'v>> {
    rules_in(change, value).map(|(intention, list)| intention.set_rules(list)).unwrap_or_default()
}

fn rules_in<'v>(
    change: &'v WaitingChange,
    value: &'v TouchedValue,
) -> Option<(&'v RuleIntention, &'v Value)> {
    let NewValue::Set(list) = &value.after else { return None };
    let mut intentions = change.intentions.iter();
    Some((intentions.find(|it| it.layer == value.layer && it.pointer() == value.path)?, list))
}

fn is_for_nobody(rule: &Value) -> bool {
    matches!(rule.step("percent"), Some(Value::Number(share)) if share.literal().parse() == Ok(0.0_f64))
}

/// Whether the content of a layer has the new value already.
fn has(content: Option<&Value>, value: &TouchedValue) -> bool {
    let found = content.and_then(|content| content.at(&value.path));
    match &value.after {
        NewValue::Set(wanted) => found == Some(wanted),
        NewValue::Removed => found.is_none(),
        NewValue::Unknown => false,
    }
}

/// Whether [`Touched`] describes all that an edit does.
fn is_of_values(edit: &Edit) -> bool {
    matches!(edit, Edit::SetPath { .. } | Edit::UnsetPath { .. } | Edit::SetContent { .. })
}

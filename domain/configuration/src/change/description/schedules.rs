//! What a scheduled change does to the values of other scheduled changes, and they to its values.

use std::sync::Arc;

use meridian_access::request::Call;
use meridian_core::rejection::Rejection;

use super::hints::EXAMINED_MAX;
use super::sensitive::Sensitive;
use super::{Detail, Hint, HintKind, Selection, listed, values};
use crate::change::WaitingChange;
use crate::change::impact::Impact;
use crate::change::permissions::program_tokens::to_list_changes;
use crate::change::waiting::planned_revert;
use crate::change::waiting::scheduled_end::all_waiting;
use crate::change::waiting::timeline::{Outcome, Overlap};
use crate::change::waiting::uncovered_values::Uncovering;
use crate::key::Key;
use crate::layer::Layer;
use crate::name::ChangeId;
use crate::reader::{RowReader, Rows as _};
use crate::row::ChangedRow;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

impl Selection<'_> {
    /// One hint for each other change and outcome, in the layers that the caller may read.
    pub(super) fn overlapping_schedules(
        &self,
        call: Call<'_>,
        visibility: Visibility<'_>,
        own: &ChangeId,
    ) -> Result<Vec<Hint>, Rejection> {
        let Some(Impact { overlaps, uncovering, sensitive, .. }) = self.impact else {
            return Ok(vec![]);
        };
        if overlaps.found.is_empty() && !overlaps.is_partial && uncovering.is_empty()
            || !visibility.allows_all(&to_list_changes(call.view, call.principal.caller())?)
        {
            return Ok(vec![]);
        }

        // In the order of time.
        let mut groups: Vec<(_, Vec<&Overlap>)> = vec![];
        let can_read = |layer: &Layer| {
            visibility.row_disclosure(&Key::Content(layer.clone())) == Disclosure::Full
        };
        for it in overlaps.found.iter().filter(|it| can_read(&it.layer)) {
            let key = (it.outcome, &it.earlier, &it.later, &it.layer);
            match groups.iter_mut().find(|(known, _)| *known == key) {
                Some((_, group)) => group.push(it),
                None => groups.push((key, vec![it])),
            }
        }

        let uncovering = uncovering.iter().filter(|it| can_read(&it.value.layer));
        let mut found: Vec<Hint> = uncovering.map(uncovered).collect();
        let is_partial = overlaps.is_partial || groups.len() > EXAMINED_MAX;
        for ((outcome, earlier, later, layer), group) in groups.into_iter().take(EXAMINED_MAX) {
            // The change itself can mark a value as sensitive.
            let details = [&present_sensitive(&RowReader::of(call.view), layer)?, sensitive]
                .map(|it| Detail::Values.in_document(&layer.document, it));
            let each: Vec<String> = group.iter().map(|it| value(it, &details)).collect();
            let values = format!("{layer}: {}", listed(&each));
            found.push(hint(outcome, [earlier, later], own, &values));
        }
        found.extend(is_partial.then(|| Hint {
            kind: HintKind::PendingWork,
            text: "further scheduled changes may set the same values".into(),
            command: "meridian change list".into(),
        }));
        Ok(found)
    }
}

/// What the withdrawal of a change means for the scheduled changes that belong to it.
pub fn of_withdrawn(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<Vec<Hint>, Rejection> {
    let own = &change.set.id;
    let all = all_waiting(reader)?;
    let each = all.iter().filter(|other| other.set.not_before_ms != 0).filter_map(|other| {
        let id = &other.set.id;
        let (text, command) = if planned_revert::start_of(other) == Some(own) {
            (format!("its scheduled revert {id} is withdrawn, too"), String::new())
        } else if change.follows.contains(id) {
            let text =
                format!("the waiting change {id} stays scheduled, and {own} no longer follows it");
            (text, format!("meridian change plan {id}"))
        } else if other.follows.contains(own) {
            let text =
                format!("the waiting change {id}, which was to follow {own}, stays scheduled");
            (text, format!("meridian change plan {id}"))
        } else {
            return None;
        };
        Some(Hint { kind: HintKind::Scheduled, text, command })
    });
    let mut found: Vec<Hint> = each.take(EXAMINED_MAX).collect();

    let start = planned_revert::start_of(change);
    found.extend(start.filter(|id| all.iter().all(|it| it.set.id != **id)).map(|id| Hint {
        kind: HintKind::Scheduled,
        text: format!(
            "nothing will undo the values of {id} now, and a later revert can bring them back"
        ),
        command: format!("meridian change show {id}"),
    }));
    Ok(found)
}

fn uncovered(Uncovering { revert, environment, value, is_earlier }: &Uncovering) -> Hint {
    let path = values::path(&value.path);
    let consequence = if *is_earlier {
        "this change is due afterwards, and needs the approvals of that environment".to_owned()
    } else {
        format!(
            "if that environment is protected, approve {revert} again after this change, or it will be stuck"
        )
    };
    let text = format!(
        "{environment} gets this value of {path} once the waiting change {revert} has removed its own; {consequence}"
    );
    Hint { kind: HintKind::Scheduled, text, command: format!("meridian change plan {revert}") }
}

fn hint(outcome: Outcome, [earlier, later]: [&ChangeId; 2], own: &ChangeId, values: &str) -> Hint {
    let [first, second] = [earlier, later].map(|id| {
        if id == own { "this change".to_owned() } else { format!("the waiting change {id}") }
    });
    let (text, command) = match outcome {
        Outcome::Replaced => (format!("after {first}, {second} will change {values}"), None),
        Outcome::Kept => (
            format!(
                "the file of {second} will not undo what {first} sets in {values}; to change such a value, schedule it by its path"
            ),
            None,
        ),
        Outcome::NotEnded => (
            format!(
                "{first} will change nothing, because it is due before {second} changes {values}"
            ),
            None,
        ),
        Outcome::HeldUp => (
            format!(
                "{second} will not change {values} while {first} cannot be applied, and is withdrawn if that lasts until its end"
            ),
            Some(format!("meridian change plan {earlier}")),
        ),
        Outcome::Delayed => (format!("because of {first}, {second} will be applied late"), None),
        Outcome::Conflict => (
            format!("after {first}, {second} will have a conflict and not change {values}"),
            Some(format!("meridian change rebase {later}")),
        ),
    };
    Hint { kind: HintKind::Scheduled, text, command: command.unwrap_or_default() }
}

/// A path with both values, if they may be shown.
fn value(overlap: &Overlap, details: &[Detail; 2]) -> String {
    let show = |side: &Option<Value>| match side {
        Some(value) => match details.each_ref().map(|it| it.show(&overlap.path, value)) {
            [shown, also] if shown == also => shown,
            _ => String::new(),
        },
        None => "no value".to_owned(),
    };
    let (path, [before, after]) =
        (values::path(&overlap.path), overlap.values.each_ref().map(show));
    match overlap.outcome {
        _ if before.is_empty() || after.is_empty() => path,
        Outcome::Kept => format!("{path} ({before} stays, the file has {after})"),
        _ => format!("{path} ({before} → {after})"),
    }
}

/// The end of a sale changes no row yet, so its effect does not say what is sensitive in its layer.
fn present_sensitive(reader: &RowReader<'_>, layer: &Layer) -> Result<Arc<Sensitive>, Rejection> {
    let key = Key::Content(layer.clone());
    let state = reader.get(&key)?.map(|held| held.row.state.clone());
    let row = ChangedRow { key: key.encode(), before: state.clone(), after: state };
    Ok(Arc::new(Sensitive::without_effect(reader, &[row])))
}

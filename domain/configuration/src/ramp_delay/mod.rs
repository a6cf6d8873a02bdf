//! The steps of a flag's ramp wait for the end of a freeze window.
//!
//! ```text
//!   stored      1 %       10 %     50 %                    100 %
//!   window           [---------------------------)
//!   resolved    1 %                              10 % 50 % 100 %
//! ```
//!
//! Clients take the steps by their own clocks, so there is no write that a freeze could reject. Instead, they get a document with
//! later times. The layers keep the original times, which apply again if the window is removed.
//!
//! A freeze never undoes a step that clients have taken before it was set. Nor does it hold a step that is
//! [written after its time](past_steps).

pub(crate) mod origin;
pub(crate) mod past_steps;
pub(crate) mod step;

use std::ops::Range;

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_flags::definition::Timestamp;

use crate::key::RowKind;
use crate::name::Environment;
use crate::pointer::Pointer;
use crate::reader::{DecodedRow, Rows};
use crate::rejection::ConfigRejection;
use crate::row::{FreezeState, WriteStamp};
use crate::value::Value;

/// The last day that RFC 3339 can write, in seconds since 1970. A window can end later than that.
const LAST_DAY_S: i64 = 253_402_214_400;

/// A freeze window, as far as it delays steps.
pub(crate) struct Window {
    /// `None` means all environments.
    pub environment: Option<Environment>,
    /// In seconds since 1970-01-01T00:00:00Z.
    seconds: Range<i64>,
    revision: Revision,
}

/// All windows, the earliest first.
pub(crate) fn windows(rows: &dyn Rows) -> Result<Vec<Window>, Rejection> {
    let mut found = vec![];
    for (_, row) in rows.scan(&RowKind::Freeze.prefix())? {
        let state: FreezeState = row.state()?;
        let seconds = next_second(effective_start_ms(&row, &state))..next_second(state.until_ms);
        found.push(Window { environment: state.environment, seconds, revision: row.revision });
    }
    found.sort_by_key(|window| window.seconds.start);
    Ok(found)
}

/// The first whole second that is not before a time.
pub(crate) fn next_second(unix_ms: u64) -> i64 {
    i64::try_from(unix_ms.div_ceil(1_000)).map_or(LAST_DAY_S, |seconds| seconds.min(LAST_DAY_S))
}

/// A window can begin before it was set, but it must not undo the steps that clients have taken by then.
fn effective_start_ms(row: &DecodedRow, state: &FreezeState) -> u64 {
    match row.row.stamps.as_slice() {
        [] => state.from_ms,
        [written] => state.from_ms.max(written.at_ms),
        [.., kept] => kept.at_ms,
    }
}

/// The stamps for the row of a window that replaces `old`.
///
/// If an open window stays open, a second stamp keeps its effective start. Otherwise, extending it would release the steps that wait.
/// A window that gets further environments starts again, because it must not undo their steps.
pub(crate) fn stamps(
    old: Option<&DecodedRow>,
    new: &FreezeState,
    now: &WriteStamp,
) -> Result<Vec<WriteStamp>, ConfigRejection> {
    let mut stamps = vec![now.clone()];
    let Some(old) = old else { return Ok(stamps) };

    let state: FreezeState = old.state()?;
    let is_open = |window: &FreezeState| (window.from_ms..window.until_ms).contains(&now.at_ms);
    let covers = state.environment.is_none() || new.environment == state.environment;
    if is_open(&state) && is_open(new) && covers {
        stamps.push(WriteStamp { at_ms: effective_start_ms(old, &state), ..now.clone() });
    }
    Ok(stamps)
}

/// Whether a window is over, but others have followed it without a gap until now. Its steps may then still wait, and removing or
/// reusing it would release them.
pub fn is_continued(rows: &dyn Rows, ended: &FreezeState, now_ms: u64) -> Result<bool, Rejection> {
    if now_ms < ended.until_ms {
        return Ok(false);
    }
    Ok(next_second(now_ms) < first_free_second(&windows(rows)?, next_second(ended.until_ms)))
}

/// Whether replacing a window can release steps, although it takes no time of a freeze away.
pub(crate) fn may_release(
    rows: &dyn Rows,
    old: &FreezeState,
    new: Option<&FreezeState>,
    now_ms: u64,
) -> Result<bool, Rejection> {
    let is_widened = old.environment.is_some() && new.is_some_and(|it| it.environment.is_none());
    Ok(is_widened && (old.from_ms..old.until_ms).contains(&now_ms)
        || is_continued(rows, old, now_ms)?)
}

/// The number of steps that readers of a document have taken, for each of its ramps.
pub(crate) fn taken_steps(document: Option<&Value>, now_ms: u64) -> Vec<usize> {
    let is_taken = |at_s: &i64| *at_s < next_second(now_ms.saturating_add(1));
    let each = document.into_iter().flat_map(ramps);
    each.map(|(.., times)| times.partition_point(is_taken)).collect()
}

/// The first second from `unix_s` on that is in none of the windows, which are ordered by their starts.
pub(crate) fn first_free_second<'w>(
    windows: impl IntoIterator<Item = &'w Window>,
    unix_s: i64,
) -> i64 {
    windows.into_iter().fold(unix_s, |at, window| {
        if window.seconds.contains(&at) { window.seconds.end } else { at }
    })
}

fn elements<'v>(object: &'v Value, name: &str) -> &'v [Value] {
    match object.step(name) {
        Some(Value::List(list)) => list,
        _ => &[],
    }
}

/// The rules of a document of flags, each with the name of its flag and its position.
fn rules(document: &Value) -> impl Iterator<Item = (&str, usize, &Value)> {
    let flags = document.step("flags").and_then(Value::as_object);
    flags.into_iter().flatten().flat_map(|(name, flag)| {
        let each = elements(flag, "rules").iter().enumerate();
        each.map(move |(position, rule)| (&**name, position, rule))
    })
}

/// The ramps of a document of flags: the name of the flag, the position of the rule, and the times of the steps in seconds.
///
/// Invalid ramps are left out, so that no delay hides their mistake from the validation.
pub(crate) fn ramps(document: &Value) -> impl Iterator<Item = (&str, usize, Vec<i64>)> {
    fn time(step: &Value) -> Option<i64> {
        let Some(Value::Text(at)) = step.step("at") else { return None };
        Some(at.parse::<Timestamp>().ok()?.unix_s)
    }

    rules(document).filter_map(|(flag, position, rule)| {
        let times: Vec<i64> = elements(rule, "ramp").iter().map(time).collect::<Option<_>>()?;
        let is_valid = !times.is_empty() && times.is_sorted_by(|a, b| a < b);
        is_valid.then_some((flag, position, times))
    })
}

/// The document with delayed steps, and the newest revision of the windows. `None` if no step is within one of them.
///
/// `is_past` gets the path and the value of a step's time, and says whether the step was written after it. Such a step keeps its
/// time, and so do the steps before it.
pub(crate) fn apply(
    document: &Value,
    windows: &[&Window],
    mut is_past: impl FnMut(Pointer, i64) -> Result<bool, Rejection>,
) -> Result<Option<(Value, Revision)>, Rejection> {
    let free_second = |unix_s| first_free_second(windows.iter().copied(), unix_s);

    let mut delayed = None;
    for (flag, rule, times) in ramps(document) {
        let mut kept = 0;
        for (step, stored) in times.iter().copied().enumerate() {
            if free_second(stored) != stored && is_past(time_path(flag, rule, step), stored)? {
                kept = step + 1;
            }
        }

        let mut earliest = i64::MIN;
        for (step, stored) in times.into_iter().enumerate().skip(kept) {
            // Steps that have waited follow one another by a second. None is dropped, so that an edit recognises each of them.
            let unix_s = free_second(stored.max(earliest));
            earliest = unix_s + 1;

            if unix_s != stored {
                let time = Value::text(&Timestamp { unix_s }.to_string());
                let delayed = delayed.get_or_insert_with(|| document.clone());
                delayed.set_at(&time_path(flag, rule, step), time);
            }
        }
    }
    Ok(delayed.zip(windows.iter().map(|window| window.revision).max()))
}

fn time_path(flag: &str, rule: usize, step: usize) -> Pointer {
    let path = ["flags", flag, "rules", &rule.to_string(), "ramp", &step.to_string(), "at"];
    path.iter().fold(Pointer::root(), |parent, name| parent.child(name))
}

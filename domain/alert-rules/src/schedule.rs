//! On-call schedules of the document `escalation`: users who are on call in turns, and their replacements.
//!
//! ```text
//!   users: ada grace edsger       ada    | grace  | edsger | ada
//!   users: ada edsger             ada    | grace  '--------------------  she has left: the next one follows at once
//!                                          ^ edsger          | ada    | edsger
//! ```
//!
//! Whoever is on call stays so until the end of the shift, also if users are added or removed or shifts get another length. The
//! document does not contain who is on call, so [`Turns`] keeps the order that was valid before its last change. A change with
//! a `start` in the future begins then; until then, the order before it is valid.

use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveDateTime, TimeDelta};
use chrono_tz::Tz;
use serde::Deserialize;

use crate::calendar::{local, unix_ms, zone};

const DAY_SECONDS: u64 = 86_400;
/// The length of a shift, up to a hundred years.
pub const TURN_SECONDS: RangeInclusive<u64> = 60..=36_500 * DAY_SECONDS;
/// The last possible start, in the year 9999.
pub const START_MS_MAX: u64 = 253_402_300_800_000;

/// Users who are on call in turns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub name: Box<str>,
    order: Order,
    /// Later ones replace earlier ones.
    overrides: Vec<Override>,
}

/// Who follows whom, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    pub zone: Tz,
    pub start_ms: u64,
    pub turn_seconds: u64,
    pub users: Vec<Box<str>>,
}

/// Somebody who is on call for a while instead of the user whose turn it is.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Override {
    user: Box<str>,
    start_ms: u64,
    end_ms: u64,
}

/// An order with the shift that was not over when it became valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turns {
    pub order: Order,
    /// The user of this shift, and when it ends.
    pub first: Option<(Box<str>, u64)>,
    /// The order that becomes valid at its start.
    pub next: Option<Order>,
}

/// Who is on call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shift {
    /// `None`: nobody.
    pub user: Option<Box<str>>,
    /// When the next shift begins.
    pub until_ms: u64,
    pub next: Option<Box<str>>,
}

#[derive(Deserialize)]
pub(crate) struct ScheduleDocument {
    id: Box<str>,
    time_zone: Option<String>,
    rotation_turn_length_seconds: Option<u64>,
    start: String,
    users: Vec<Box<str>>,
    #[serde(default)]
    overrides: Vec<OverrideDocument>,
}

#[derive(Deserialize)]
struct OverrideDocument {
    user: Box<str>,
    start: String,
    end: String,
}

/// Reads a time of RFC 3339. Seconds and the colon of the offset are optional, and a time without an offset is one of the zone.
fn time(field: &str, text: &str, zone: Tz) -> Result<u64, String> {
    let unix = |time: DateTime<_>| time.timestamp_millis().try_into().unwrap_or(0);
    let joined = text.replacen(' ', "T", 1);
    let lenient = |form: &str| match DateTime::parse_from_str(&joined, &format!("{form}%z")) {
        Ok(time) => Some(unix(time)),
        Err(_) => Some(unix_ms(zone, NaiveDateTime::parse_from_str(&joined, form).ok()?)),
    };
    let strict = DateTime::parse_from_rfc3339(text).ok().map(unix);
    let other = || ["%Y-%m-%dT%H:%M:%S", "%Y-%m-%dT%H:%M"].into_iter().find_map(lenient);
    // These forms also allow years with more digits.
    let has_year = text.find('-') == Some(4);
    let found = strict.or_else(|| has_year.then(other).flatten());
    found.ok_or_else(|| format!("`{field}` is not a time such as 2026-01-05T09:00:00Z"))
}

impl Override {
    fn parse(document: OverrideDocument, zone: Tz) -> Result<Self, String> {
        let start_ms = time("start", &document.start, zone)?;
        let end_ms = time("end", &document.end, zone)?;
        if start_ms >= end_ms {
            return Err(format!("the override for {} ends before it begins", document.user));
        }
        Ok(Self { user: document.user, start_ms, end_ms })
    }
}

impl Order {
    /// The number of the shift at a time, and when the next one begins.
    ///
    /// Shifts change at the same time of the day, also after clocks were set forward or back.
    fn shift(&self, now_ms: u64) -> (u64, u64) {
        let turn = self.turn_seconds;
        let (start, now) = (local(self.zone, self.start_ms), local(self.zone, now_ms));
        let seconds = u64::try_from((now - start).num_seconds()).unwrap_or(0);
        let begins_ms = |number: u64| {
            let after = i64::try_from(number * turn).unwrap_or(i64::MAX);
            let begins = TimeDelta::try_seconds(after);
            let begins = begins.and_then(|after| start.checked_add_signed(after));
            begins.map_or(u64::MAX, |begins| unix_ms(self.zone, begins))
        };
        let mut number = seconds / turn;
        // Clocks that are set back show an hour twice. Its shifts have begun already.
        while begins_ms(number + 1) <= now_ms {
            number += 1;
        }
        (number, begins_ms(number + 1))
    }

    fn user(&self, number: u64) -> Option<&str> {
        let index = number.checked_rem(self.users.len() as u64)?;
        self.users.get(usize::try_from(index).ok()?).map(|user| &**user)
    }

    fn place(&self, user: &str) -> Option<u64> {
        self.users.iter().position(|known| **known == *user).map(|place| place as u64)
    }
}

impl Turns {
    fn new(order: Order) -> Self {
        Self { order, first: None, next: None }
    }

    /// Who is on call at a time, and until when.
    fn at(&self, now_ms: u64) -> (Option<&str>, u64) {
        if let Some(next) = &self.next {
            if now_ms >= next.start_ms {
                let (number, until_ms) = next.shift(now_ms);
                return (next.user(number), until_ms);
            }
            let (user, until_ms) = self.present(now_ms);
            return (user, until_ms.min(next.start_ms));
        }
        self.present(now_ms)
    }

    /// The same for the present order.
    fn present(&self, now_ms: u64) -> (Option<&str>, u64) {
        let order = &self.order;
        let Some((first, until_ms)) = &self.first else {
            if now_ms < order.start_ms {
                return (None, order.start_ms);
            }
            let (number, until_ms) = order.shift(now_ms);
            return (order.user(number), until_ms);
        };
        if now_ms < *until_ms {
            return (Some(first), *until_ms);
        }
        // The shift after the first one is that of the next user.
        let (begin, _) = order.shift(*until_ms);
        let (number, until_ms) = order.shift(now_ms);
        let place = order.place(first).unwrap_or(0);
        (order.user(place + 1 + number.saturating_sub(begin)), until_ms)
    }

    /// The turns after another order has become valid.
    fn change(&self, order: &Order, now_ms: u64) -> Self {
        let (Some(present), until_ms) = self.at(now_ms) else {
            // There is no shift to finish, for example because the start was wrong.
            return Self::new(order.clone());
        };
        // Somebody who has left is replaced by the next one who is still there.
        let place = self.order.place(present).unwrap_or(0);
        let later =
            (1..=self.order.users.len() as u64).filter_map(|after| self.order.user(place + after));
        let mut team = std::iter::once(present).chain(later);
        let user = team.find(|user| order.place(user).is_some()).or_else(|| order.user(0));
        let first = user.map(|user| (user.into(), until_ms));
        Self { order: order.clone(), first, next: None }
    }
}

impl Schedule {
    pub(crate) fn parse(document: ScheduleDocument) -> Result<Self, String> {
        let ScheduleDocument { id, users, .. } = document;
        let named = |problem: String| format!("schedule {id}: {problem}");
        let zone = zone(document.time_zone.as_deref()).map_err(named)?;
        let overrides = document.overrides.into_iter().map(|each| Override::parse(each, zone));
        let order = Order {
            zone,
            start_ms: time("start", &document.start, zone).map_err(named)?,
            turn_seconds: document
                .rotation_turn_length_seconds
                .unwrap_or(7 * DAY_SECONDS)
                .clamp(*TURN_SECONDS.start(), *TURN_SECONDS.end()),
            users,
        };
        let overrides = overrides.collect::<Result<_, _>>().map_err(named)?;
        Ok(Self { name: id, order, overrides })
    }

    pub(crate) fn zone(&self) -> Tz {
        self.order.zone
    }

    /// Whether these are the turns of this order, now or later.
    pub fn has(&self, turns: &Turns) -> bool {
        turns.order == self.order || turns.next.as_ref() == Some(&self.order)
    }

    /// Everybody who may be on call.
    pub(crate) fn users(&self) -> impl Iterator<Item = &Box<str>> {
        let replacements = self.overrides.iter().map(|each| &each.user);
        self.order.users.iter().chain(replacements)
    }

    /// The turns that are valid now. `before` are those that were valid when somebody looked last; `None`: this is the first time.
    pub fn turns(&self, before: Option<&Turns>, now_ms: u64) -> Turns {
        let order = &self.order;
        let Some(before) = before else {
            return Turns::new(order.clone());
        };
        // Nobody may have looked since the next order has begun.
        let begun = before.next.as_ref().filter(|next| now_ms >= next.start_ms);
        let begun = begun.map(|next| Turns::new(next.clone()));
        let before = begun.as_ref().unwrap_or(before);
        let has_begun = now_ms >= order.start_ms;
        if before.order == *order {
            return Turns { next: None, ..before.clone() };
        }
        if before.next.as_ref() == Some(order) {
            return before.clone();
        }
        let present = Turns { next: None, ..before.clone() };
        if has_begun || present.at(now_ms).0.is_none() {
            return before.change(order, now_ms);
        }
        Turns { next: Some(order.clone()), ..present }
    }

    /// Who is on call at a time, and until when.
    fn at<'s>(&'s self, turns: &'s Turns, now_ms: u64) -> (Option<&'s str>, u64) {
        let later = self.overrides.iter().map(|each| each.start_ms);
        let later = later.filter(|start_ms| *start_ms > now_ms).min().unwrap_or(u64::MAX);
        let mut overrides = self.overrides.iter().rev();
        let present = overrides.find(|each| (each.start_ms..each.end_ms).contains(&now_ms));
        let (user, until_ms) = match present {
            Some(present) => (Some(&*present.user), present.end_ms),
            None => turns.at(now_ms),
        };
        (user, until_ms.min(later))
    }

    /// `before` as for [`Self::turns`].
    pub fn on_call(&self, before: Option<&Turns>, now_ms: u64) -> Shift {
        let turns = self.turns(before, now_ms);
        let (user, until_ms) = self.at(&turns, now_ms);
        let (next, _) = self.at(&turns, until_ms);
        Shift { user: user.map(Into::into), until_ms, next: next.map(Into::into) }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    fn at(text: &str) -> u64 {
        time("time", text, Tz::UTC).unwrap()
    }

    fn schedule(start: &str, users: &str, seconds: u64) -> Schedule {
        let users: Vec<&str> = users.split_whitespace().collect();
        let document = json!({"id": "p", "start": start, "users": users, "rotation_turn_length_seconds": seconds});
        Schedule::parse(serde_json::from_value(document).unwrap()).unwrap()
    }

    const START: &str = "2026-01-05T09:00:00Z";
    const WEEK: u64 = 7 * DAY_SECONDS;
    /// A Tuesday. The shift ends on the next Monday.
    const NOW: &str = "2026-12-22T12:00:00Z";

    /// The users on call now and in the next shifts.
    fn users(schedule: &Schedule, turns: &Turns, count: usize) -> Vec<String> {
        let mut now_ms = at(NOW);
        let users = (0..count).map(|_| {
            let shift = schedule.on_call(Some(turns), now_ms);
            now_ms = shift.until_ms;
            shift.user.unwrap().into()
        });
        users.collect()
    }

    #[test]
    fn a_time_without_an_offset_is_in_the_zone_of_the_schedule() {
        let berlin = |text| time("start", text, chrono_tz::Europe::Berlin);
        for text in [
            "2026-01-05T09:00:00+01:00",
            "2026-01-05T09:00:00",
            "2026-01-05T10:00:00+0200",
            "2026-01-05 09:00",
        ] {
            assert_eq!(berlin(text), berlin("2026-01-05T08:00:00Z"), "{text}");
        }
        assert_eq!(berlin("2026-07-05T09:00:00"), berlin("2026-07-05T07:00:00Z"));
        for text in ["Monday", "2026-01-05", "2026-13-05T09:00:00", "+262142-12-31T23:59"] {
            assert!(berlin(text).is_err(), "{text}");
        }
    }

    #[test]
    fn who_is_on_call_finishes_the_shift_when_the_team_changes() {
        let before = schedule(START, "ada grace edsger", WEEK);
        let mut turns = before.turns(None, at(NOW));
        assert_eq!(users(&before, &turns, 3), ["edsger", "ada", "grace"]);
        for (team, seconds, expected) in [
            ("grace edsger", WEEK, ["edsger", "grace", "edsger"]),
            ("ada edsger", WEEK, ["edsger", "ada", "edsger"]),
            ("barbara edsger ada", WEEK, ["edsger", "ada", "barbara"]),
            // Days instead of weeks, after this one.
            ("ada grace edsger", DAY_SECONDS, ["edsger", "ada", "grace"]),
            ("ada grace edsger", 4 * WEEK, ["edsger", "ada", "grace"]),
            // Who has left is replaced at once by the next one.
            ("grace ada barbara", WEEK, ["ada", "barbara", "grace"]),
            ("grace barbara", WEEK, ["barbara", "grace", "barbara"]),
            ("margaret", WEEK, ["margaret", "margaret", "margaret"]),
        ] {
            let after = schedule(START, team, seconds);
            turns = after.turns(Some(&turns), at(NOW));
            assert_eq!(users(&after, &turns, 3), expected, "{team}");
            let shift = after.on_call(Some(&turns), at(NOW));
            assert_eq!(shift.until_ms, at("2026-12-28T09:00:00Z"), "{team}");
        }
    }

    #[test]
    fn a_change_with_a_later_start_begins_then() {
        let before = schedule(START, "ada grace edsger", WEEK);
        let turns = before.turns(None, at(NOW));
        let begin = "2027-01-06T08:00:00Z";
        let after = schedule(begin, "barbara ada", WEEK);
        let mut turns = after.turns(Some(&turns), at(NOW));
        assert_eq!(users(&after, &turns, 5), ["edsger", "ada", "grace", "barbara", "ada"]);
        turns = after.turns(Some(&turns), at(begin) - 1);
        assert_eq!(after.on_call(Some(&turns), at(begin) - 1).user.as_deref(), Some("grace"));
        turns = after.turns(Some(&turns), at(begin));
        assert_eq!(turns, Turns::new(after.order.clone()));
        // Somebody takes the change back.
        let turns = after.turns(Some(&before.turns(None, at(NOW))), at(NOW));
        assert_eq!(before.turns(Some(&turns), at(NOW)), before.turns(None, at(NOW)));
        // The first document of a schedule begins with a gap.
        assert_eq!(after.on_call(None, at(NOW)).user, None);
    }

    #[test]
    fn a_corrected_start_leaves_nobody_on_call_for_months() {
        let before = schedule("2027-06-07T09:00:00Z", "ada grace edsger", WEEK);
        let turns = before.turns(None, at(NOW));
        assert_eq!(before.on_call(Some(&turns), at(NOW)).user, None);
        let after = schedule(START, "ada grace edsger", WEEK);
        let turns = after.turns(Some(&turns), at(NOW));
        assert_eq!(turns, after.turns(None, at(NOW)));
        assert_eq!(users(&after, &turns, 3), ["edsger", "ada", "grace"]);
        let shift = after.on_call(Some(&turns), at(NOW));
        assert_eq!(shift.until_ms, at("2026-12-28T09:00:00Z"));
    }

    #[test]
    fn shifts_change_at_the_same_local_time_in_winter_and_summer() {
        const HOUR: u64 = 3_600;
        let changes = |hours: u64, from: &str, count: usize| {
            let mut schedule = schedule("2026-07-06T08:00:00+02:00", "ada grace", hours * HOUR);
            schedule.order.zone = chrono_tz::Europe::Berlin;
            let mut now_ms = at(from);
            let changes = (0..count).map(|_| {
                let shift = schedule.on_call(None, now_ms);
                assert!(shift.until_ms > now_ms);
                now_ms = shift.until_ms;
                let time = local(schedule.order.zone, now_ms).format("%H:%M");
                format!("{} {time}", shift.user.unwrap())
            });
            changes.collect::<Vec<_>>()
        };
        // Day and night, also in the night in which clocks are set back.
        let expected = ["ada 20:00", "grace 08:00", "ada 20:00"];
        for day in ["2026-07-07", "2026-10-24", "2026-12-22", "2027-03-27"] {
            assert_eq!(changes(12, &format!("{day}T10:00:00Z"), 3), expected, "{day}");
        }
        // From 01:00 on, before clocks go from 03:00 back to 02:00: that shift has two hours.
        let expected = ["grace 02:00", "ada 03:00", "grace 04:00"];
        assert_eq!(changes(1, "2026-10-24T23:30:00Z", 3), expected);
        assert_eq!(changes(1, "2026-10-25T01:30:00Z", 1), ["ada 03:00"]);
    }

    #[test]
    fn a_replacement_is_on_call_for_some_days() {
        let mut schedule = schedule(START, "ada grace edsger", WEEK);
        let replacement = |user: &str, start: &str, end: &str| Override {
            user: user.into(),
            start_ms: at(start),
            end_ms: at(end),
        };
        schedule.overrides = vec![
            replacement("grace", "2026-12-24T00:00:00Z", "2026-12-27T00:00:00Z"),
            replacement("barbara", "2026-12-25T00:00:00Z", "2026-12-26T00:00:00Z"),
        ];
        let turns = schedule.turns(None, at(NOW));
        let expected = ["edsger", "grace", "barbara", "grace", "edsger", "ada"];
        assert_eq!(users(&schedule, &turns, 6), expected);
        let shift = schedule.on_call(None, at(NOW));
        assert_eq!(shift.until_ms, at("2026-12-24T00:00:00Z"));
        assert_eq!(shift.next.as_deref(), Some("grace"));
    }
}

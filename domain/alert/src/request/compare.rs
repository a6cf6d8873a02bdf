//! Compares who is on call before and after a change of the document `escalation`, for the plan of the change.

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::view::View;
use serde_json::Value as Json;

use crate::documents::Scope;
use crate::documents::escalation::{self, Escalation};
use crate::documents::schedule::{Schedule, Shift, Turns};
use crate::request::sees;
use crate::step::stored_turns;
use crate::table::Table;

#[derive(Clone, Debug, PartialEq)]
pub struct CompareShifts {
    pub scope: Scope,
    /// The document now, if there is one.
    pub before: Option<Json>,
    pub after: Option<Json>,
}

/// A schedule that changes. `None`: there is no such schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedShift {
    pub schedule: Box<str>,
    pub before: Option<Shift>,
    pub after: Option<Shift>,
}

impl CompareShifts {
    fn compare(&self, turns: &Table<Turns>, keeps_turns: bool, now_ms: u64) -> Vec<ComparedShift> {
        let parse = |document: &Option<Json>| -> Vec<Schedule> {
            let parsed = document.as_ref().and_then(|document| escalation::parse(document).content);
            parsed.as_ref().map_or_else(Vec::new, |parsed| Escalation::schedules(parsed).to_vec())
        };
        let (before, after) = (parse(&self.before), parse(&self.after));
        let names = before.iter().chain(&after).map(|schedule| &schedule.name);
        let names: std::collections::BTreeSet<&Box<str>> = names.collect();
        let changed = names.into_iter().filter_map(|name| {
            let find = |all: &[Schedule]| all.iter().find(|each| each.name == *name).cloned();
            let (before, after) = (find(&before), find(&after));
            if before == after {
                return None;
            }
            let stored = before.as_ref();
            let stored = stored.and_then(|schedule| stored_turns(turns, &self.scope, schedule));
            let kept = before.as_ref().filter(|_| keeps_turns);
            let kept = kept.map(|schedule| schedule.turns(stored, now_ms));
            Some(ComparedShift {
                schedule: name.clone(),
                before: before.map(|schedule| schedule.on_call(stored, now_ms)),
                after: after.map(|schedule| schedule.on_call(kept.as_ref(), now_ms)),
            })
        });
        changed.collect()
    }
}

impl Read for CompareShifts {
    type Answer = Vec<ComparedShift>;

    /// The documents are from a plan that the caller may see, perhaps only as its approver.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::new())
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let keeps_turns = call.view.cluster().level() >= level::ON_CALL_TURNS;
        // The stored turns name people. The rest of the answer follows from the documents of the caller.
        let may_see = sees(call.principal, &self.scope.application);
        let turns = if may_see { Table::read(call.view)? } else { Table::default() };
        Ok(self.compare(&turns, keeps_turns, call.now_ms))
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// 2026-12-22T12:00:00Z
    const NOW_MS: u64 = 1_797_940_800_000;

    #[test]
    fn a_plan_names_who_is_on_call_before_and_after() {
        let document = |schedules: &[(&str, &[&str])]| {
            let schedules = schedules.iter().map(|(name, users)| {
                json!({"id": name, "start": "2026-01-05T09:00:00Z", "users": users})
            });
            Some(json!({"escalation_rules": [], "schedules": schedules.collect::<Vec<_>>()}))
        };
        let compare = CompareShifts {
            scope: Scope::default(),
            before: document(&[
                ("same", &["x"]),
                ("team", &["ada", "grace", "edsger"]),
                ("old", &["y"]),
            ]),
            after: document(&[("same", &["x"]), ("team", &["grace", "edsger"]), ("new", &["z"])]),
        };
        let user = |shift: Option<Shift>| shift.map(|shift| (shift.user, shift.next));
        let some = |user: &str, next: &str| Some((Some(user.into()), Some(next.into())));
        for (keeps_turns, after) in
            [(true, some("edsger", "grace")), (false, some("grace", "edsger"))]
        {
            let found = compare.compare(&Table::default(), keeps_turns, NOW_MS).into_iter();
            let found = found.map(|each| (each.schedule, user(each.before), user(each.after)));
            let expected = [
                ("new".into(), None, some("z", "z")),
                ("old".into(), some("y", "y"), None),
                ("team".into(), some("edsger", "ada"), after),
            ];
            assert_eq!(found.collect::<Vec<_>>(), expected);
        }
    }
}

//! A stopped flag stays off for all its [readers](super::switches), until a later request names the switch.
//!
//! | request | meaning |
//! |---|---|
//! | a change that only sets `enabled: false` or `killed: true` | a stop at the place of each edit, even if no value changes |
//! | another write of exactly that field at the same place, or a revert of the stop | ends it |
//! | such a write for a child, a region or a label | spares these readers |
//! | a [rollback](super::rollbacks) | restores the stops of its target state, and ends none |
//! | `flag create` | ends those of an earlier flag of that name |
//! | a stop whose answer says that it was [not recorded](super::needless) | nothing |
//! | everything else, and all that was proposed before the stop | leaves it alone |
//!
//! A stop in an environment holds for its regions and labels. Other layers that had their own `enabled` are spared, but nobody is
//! spared from `killed`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::ledger::{Change, Ledger, change_of};
use super::past::Past;
use super::rollbacks::Rollback;
use super::switches::{self, Asks, Reader};
use super::verdict::Interval;
use super::view::{PRODUCTION, View};
use super::{Violation, documents, needless, served, unless_ignored, writers};
use crate::api::{list, number, text};
use crate::reach::Reached;
use crate::script::Call;
use crate::tenant::Tenant;

/// The field `enabled` or `killed` of a flag of `shop`, in one layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Switch {
    pub flag: String,
    pub field: String,
    pub place: String,
}

#[derive(Clone, Debug)]
pub struct Stop {
    pub switch: Switch,
    /// The ID of its change.
    change: String,
    /// The time of the ledger at which it took effect.
    time: u64,
    /// The places whose readers may have the flag enabled.
    pub spared: Vec<String>,
}

impl Stop {
    pub fn covers(&self, reader: &Reader, view: &View) -> bool {
        let gets = |place: &String| reader.gets(place, view);
        gets(&self.switch.place) && !self.spared.iter().any(gets)
    }

    /// Whether the running rollout is that of a later request for the switch. Its instances get the
    /// flag before the change is applied.
    fn spares_rollout(&self, view: &View, ledger: &Ledger) -> bool {
        let id = view.rolled_out.get("flags").map(|it| text(&it["rollout"]["change"]));
        let change = id.and_then(|id| ledger.change(id)).filter(|it| it.written_at > self.time);
        change.iter().flat_map(|it| &it.edits).filter_map(switched_on).any(|switch| {
            let Switch { flag, field, place } = &self.switch;
            (flag, field) == (&switch.flag, &switch.field)
                && (*place == switch.place || overrides(&switch.place, place, view))
        })
    }
}

#[derive(Default)]
pub struct Stops {
    standing: Vec<Stop>,
    /// Those that stood from each revision on.
    earlier: BTreeMap<u64, Vec<Stop>>,
}

/// Whether a call commits a stop.
pub fn is_stop(call: &Call) -> bool {
    call.method == "Change.Commit" && !stopped_by(list(&call.request["change"]["edits"])).is_empty()
}

impl Stops {
    pub fn check(
        &mut self,
        interval: &Interval<'_>,
        response: &Value,
        past: &Past,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let Interval { tenant, before, after, ledger, .. } = interval;
        let (records, held) = (interval.records(), self.standing.clone());
        let mut ids: Vec<&str> = records.iter().rev().map(|record| text(&record["id"])).collect();
        let committed = interval.call.filter(|call| call.method == "Change.Commit").map(change_of);
        ids.extend(committed.filter(|id| !ids.contains(id)));

        for (id, change) in ids.iter().filter_map(|id| Some((*id, ledger.change(id)?))) {
            let switches = stopped_by(&change.edits);
            if committed == Some(id) && needless::is_unrecorded(response) {
                unless_ignored(needless::check_answer(interval, &switches, reached))?;
                continue;
            }
            if ids.len() == 1 {
                self.check_enabled(interval, change, reached)?;
                self.check_created(interval, change, reached)?;
            }

            self.lift(change, ledger, after);
            if let Some(flag) = created_by(change, before) {
                self.standing.retain(|stop| stop.switch.flag != flag);
            }

            let with_spared = |switch: Switch| {
                let spared = own_switches(tenant, &switch, after);
                (switch, spared)
            };
            let mut new: Vec<_> = switches.into_iter().map(with_spared).collect();
            if let Some(rollback) = Rollback::of(&change.edits, before) {
                new.extend(self.restored_by(&rollback, past, after, reached));
            }

            let record = records.iter().find(|record| record["id"] == id);
            let revision = record.map_or(after.revision, |record| number(&record["revision"]));
            for (switch, spared) in new {
                let (change, time) = (id.to_owned(), ledger.time);
                self.standing.push(Stop { switch, change, time, spared });
            }
            self.earlier.insert(revision, self.standing.clone());
        }

        for later in &self.standing {
            let is_same = |it: &&Stop| it.switch == later.switch && it.change == later.change;
            if let Some(earlier) = held.iter().find(is_same) {
                unless_ignored(served::check(interval, [earlier, later], &held, reached))?;
            }
        }

        // Asking every kind of reader takes time, and edits of other documents are frequent.
        let asks_all = !interval.edits_only_other_documents();
        for stop in &self.standing {
            let covers = |reader: &Reader| stop.covers(reader, after);
            let asks = Asks { all: asks_all, rollout: !stop.spares_rollout(after, ledger) };
            switches::check_off(tenant, after, &stop.switch.flag, covers, asks, reached).map_err(
                |reader| {
                    let details = format!("for {reader}, despite {stop:?}");
                    Violation::new("a stopped flag is on", details)
                },
            )?;
        }

        if self.standing.iter().any(|stop| stop.time < ledger.time) {
            for writer in records.iter().flat_map(|record| writers::of_record(interval, record)) {
                reached.meet([writers::STOP.into(), writer]);
            }
        }
        Ok(())
    }

    /// `flag on` must have edits while the flag is stopped at its place.
    pub fn check_edits(&self, call: &Call, response: &Value) -> Result<(), Violation> {
        let (request, options) = (&call.request, &call.request["switch"]);
        if call.method != "Flag.Edits" || options["on"] != true || response["edits"].is_array() {
            return Ok(());
        }

        let field = if options["everywhere"] == true { "killed" } else { "enabled" };
        let switch = Switch {
            flag: text(&request["name"]).into(),
            field: field.into(),
            place: place(request),
        };
        match self.standing.iter().find(|stop| stop.switch == switch) {
            Some(stop) => Err(Violation::new("flag on has no edits", format!("{stop:?}"))),
            None => Ok(()),
        }
    }

    /// `flag on` after a stop works, also for a child, a region or a label.
    fn check_enabled(
        &self,
        Interval { tenant, after, .. }: &Interval<'_>,
        change: &Change,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let is_switch = change.operation.as_deref() == Some("switch");
        let Some((switch, false)) = change.edits.first().filter(|_| is_switch).and_then(named)
        else {
            return Ok(());
        };
        let Some(reader) = Reader::of(&switch.place, after) else { return Ok(()) };
        let mut stops =
            self.standing.iter().filter(|stop| stop.switch.flag == switch.flag).peekable();
        if switch.field != "enabled"
            || stops.peek().is_none()
            || stops.any(|stop| stop.time >= change.written_at)
        {
            return Ok(());
        }

        if reader.definitions(tenant, None)["flags"][&switch.flag]["enabled"] == false {
            return Err(Violation::new("flag on has no effect", format!("{switch:?}")));
        }
        reached.count("flag enabled after a stop");
        Ok(())
    }

    /// A new flag is enabled, unless a layer says otherwise.
    fn check_created(
        &self,
        Interval { tenant, before, after, .. }: &Interval<'_>,
        change: &Change,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let is_new = |stop: &&Stop| {
            let flag = &stop.switch.flag;
            !PRODUCTION.iter().any(|environment| before.has_flag(environment, flag))
                && PRODUCTION.iter().any(|environment| after.has_flag(environment, flag))
        };
        let is_creation = change.operation.as_deref() == Some("create");
        for stop in self.standing.iter().filter(|_| is_creation).filter(is_new) {
            let flag = &stop.switch.flag;
            let disables = |layer: &Value| {
                let fields = &switches::content(tenant, layer, after)["flags"][flag];
                fields["enabled"] == false || fields["killed"] == true
            };
            let is_off = |name: &&str| after.has_flag(name, flag) && !after.is_enabled(name, flag);
            if PRODUCTION.iter().any(is_off)
                && !documents::layers_of_flags(tenant).iter().any(disables)
            {
                let rule = "a new flag has the kill switch of a removed one";
                return Err(Violation::new(rule, format!("{stop:?}")));
            }
            reached.count("new flag with the name of a stopped one");
        }
        Ok(())
    }

    /// The stops of the target state of a rollback that have ended, or now spare more readers.
    fn restored_by(
        &self,
        rollback: &Rollback<'_>,
        past: &Past,
        view: &View,
        reached: &mut Reached,
    ) -> Vec<(Switch, Vec<String>)> {
        let then = self.earlier.range(..=rollback.revision).next_back();
        let mut found = vec![];
        for stop in then.into_iter().flat_map(|(_, stops)| stops) {
            let still_stands = self.standing.iter().any(|now| {
                now.switch == stop.switch && now.spared.iter().all(|it| stop.spared.contains(it))
            });
            if let Some(restored) = rollback.restores(stop, past, view).filter(|_| !still_stands) {
                let is_repeated = restored.0 != stop.switch;
                reached.count(if is_repeated {
                    "stop that a rollback has repeated in an environment"
                } else {
                    "stop that a rollback has restored"
                });
                found.push(restored);
            }
        }
        found
    }

    fn lift(&mut self, change: &Change, ledger: &Ledger, view: &View) {
        let is_older = |stop: &Stop| stop.time < change.written_at;
        for edit in &change.edits {
            let reverted = edit.get("revert").or(edit.get("revert_with_settings")).map(text);
            let stops = self.standing.iter().filter(|stop| reverted == Some(&stop.change));
            let mut lifted: Vec<Switch> = stops.map(|stop| stop.switch.clone()).collect();
            lifted.extend(switched_on(edit));

            // A promotion repeats the edits of its source, so it names what they name.
            let source = edit["promote"]["change"].as_str().and_then(|id| ledger.change(id));
            let promoted = source.iter().flat_map(|source| &source.edits).filter_map(switched_on);
            let place = format!("environment/{}", text(&edit["promote"]["environment"]));
            lifted.extend(promoted.map(|switch| Switch { place: place.clone(), ..switch }));

            for switch in lifted {
                self.standing.retain(|stop| stop.switch != switch || !is_older(stop));
                for stop in self.standing.iter_mut().filter(|stop| is_older(stop)) {
                    let Switch { flag, field, place } = &stop.switch;
                    let is_same = *flag == switch.flag && *field == switch.field;
                    if is_same && overrides(&switch.place, place, view) {
                        stop.spared.push(switch.place.clone());
                    }
                }
            }
        }
    }
}

/// The flag that a change creates: it removes a name that no reader has, and then defines it.
fn created_by<'a>(change: &'a Change, before: &View) -> Option<&'a str> {
    let [first, _, ..] = change.edits.as_slice() else { return None };
    let flag = text(&first["unset_path"]["path"]).strip_prefix("/flags/")?;
    let is_new = change.operation.as_deref() == Some("create")
        || !PRODUCTION.iter().any(|environment| before.has_flag(environment, flag));
    let defines = |edit: &Value| edit.get("set_path").or(edit.get("set_content")).is_some();
    (is_new && change.edits.iter().any(defines)).then_some(flag)
}

/// The switch that an edit names, and whether the edit turns it off.
fn named(edit: &Value) -> Option<(Switch, bool)> {
    let edit = edit.get("set_path").or(edit.get("unset_path"))?;
    let (flag, field) = text(&edit["path"]).strip_prefix("/flags/")?.split_once('/')?;
    let off = match field {
        "enabled" => "false",
        "killed" => "true",
        _ => return None,
    };
    let layer = &edit["layer"];
    let switch = Switch { flag: flag.into(), field: field.into(), place: place(layer) };
    (layer["application"] == "shop" && layer["document"] == "flags")
        .then(|| (switch, edit["value"] == off))
}

fn place(message: &Value) -> String {
    message["place"].as_str().filter(|place| !place.is_empty()).unwrap_or("defaults").to_owned()
}

fn switched_on(edit: &Value) -> Option<Switch> {
    named(edit).filter(|(_, is_off)| !is_off).map(|(switch, _)| switch)
}

/// The switches of a change that does nothing but turn them off. The readers of a profile are not known.
pub fn stopped_by(edits: &[Value]) -> Vec<Switch> {
    let off = |edit| named(edit).filter(|(_, is_off)| *is_off).map(|(switch, _)| switch);
    let mut all: Vec<Switch> = edits.iter().map(off).collect::<Option<_>>().unwrap_or_default();
    all.retain(|switch| !switch.place.starts_with("profile/"));
    all
}

/// Whether the layer of one place is stronger than that of another.
pub fn overrides(place: &str, other: &str, view: &View) -> bool {
    if let [Some(name), Some(ancestor)] = [place, other].map(|it| it.strip_prefix("environment/")) {
        return view.lineage(name)[1..].iter().any(|it| it == ancestor);
    }
    let kinds = ["defaults", "profile", "environment", "region", "labels"];
    let rank = |place: &str| kinds.iter().position(|kind| place.starts_with(kind));
    rank(place) > rank(other)
}

/// The places that keep their own switch at the time of a stop.
fn own_switches(tenant: &Tenant<'_>, switch: &Switch, view: &View) -> Vec<String> {
    if switch.field == "killed" {
        return vec![];
    }

    let is_of_environment = |place: &str| place.starts_with("environment/");
    let keeps_switch = |layer: &&Value| {
        let place = place(layer);
        let can_keep = overrides(&place, &switch.place, view)
            && (is_of_environment(&place) || !is_of_environment(&switch.place));
        can_keep && switches::content(tenant, layer, view)["flags"][&switch.flag]["enabled"] == true
    };
    documents::layers_of_flags(tenant).iter().filter(keeps_switch).map(place).collect()
}

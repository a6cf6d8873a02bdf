//! A stopped flag stays off for all its [readers](super::switches), until a later request names the switch.
//!
//! | request | meaning |
//! |---|---|
//! | a change that only sets `enabled: false` or `killed: true` | a stop at the place of each edit, even if no value changes |
//! | another write of exactly that field at the same place, or a revert of the stop | ends it |
//! | such a write for a child, a region or a label | spares these readers |
//! | everything else, and all that was proposed before the stop | leaves it alone |
//!
//! A stop in an environment holds for its regions and labels. Other layers that had their own `enabled` are spared, but nobody is
//! spared from `killed`.

use serde_json::{Value, json};

use super::ledger::{Change, Ledger, change_of};
use super::switches::{self, Asks, Reader};
use super::verdict::Interval;
use super::view::View;
use super::{Violation, writers};
use crate::api::{list, text};
use crate::reach::Reached;
use crate::script::Call;
use crate::tenant::Tenant;

/// The field `enabled` or `killed` of a flag of `shop`, in one layer.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Switch {
    flag: String,
    field: String,
    place: String,
}

#[derive(Debug)]
struct Stop {
    switch: Switch,
    /// The ID of its change.
    change: String,
    /// The time of the ledger at which it took effect.
    time: u64,
    /// The places whose readers may have the flag enabled.
    spared: Vec<String>,
}

impl Stop {
    fn covers(&self, reader: &Reader, view: &View) -> bool {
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
}

/// Whether a call commits a stop.
pub fn is_stop(call: &Call) -> bool {
    call.method == "Change.Commit" && !stopped_by(list(&call.request["change"]["edits"])).is_empty()
}

impl Stops {
    pub fn check(
        &mut self,
        interval: &Interval<'_>,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let Interval { tenant, after, ledger, .. } = interval;
        let records = interval.records();
        let mut ids: Vec<&str> = records.iter().rev().map(|record| text(&record["id"])).collect();
        let committed = interval.call.filter(|call| call.method == "Change.Commit").map(change_of);
        ids.extend(committed.filter(|id| !ids.contains(id)));

        for (id, change) in ids.iter().filter_map(|id| Some((*id, ledger.change(id)?))) {
            if ids.len() == 1 {
                self.check_enabled(interval, change, reached)?;
            }
            self.lift(change, ledger, after);
            for switch in stopped_by(&change.edits) {
                let spared = own_switches(tenant, &switch, after);
                self.standing.push(Stop { switch, change: id.into(), time: ledger.time, spared });
            }
        }

        // Asking every kind of reader takes time, and edits of other documents are frequent.
        let edits_other_document = |record: &&Value| {
            let mut items = list(&record["items"]).iter();
            items.all(|item| item["layer"]["document"].as_str().is_some_and(|it| it != "flags"))
        };
        let asks_all = records.is_empty() || !records.iter().all(edits_other_document);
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
fn stopped_by(edits: &[Value]) -> Vec<Switch> {
    let off = |edit| named(edit).filter(|(_, is_off)| *is_off).map(|(switch, _)| switch);
    let mut all: Vec<Switch> = edits.iter().map(off).collect::<Option<_>>().unwrap_or_default();
    all.retain(|switch| !switch.place.starts_with("profile/"));
    all
}

/// Whether the layer of one place is stronger than that of another.
fn overrides(place: &str, other: &str, view: &View) -> bool {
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
        let can_keep = layer["document"] == "flags"
            && overrides(&place, &switch.place, view)
            && (is_of_environment(&place) || !is_of_environment(&switch.place));
        can_keep && switches::content(tenant, layer, view)["flags"][&switch.flag]["enabled"] == true
    };
    let listed =
        tenant.call("Config.Documents", &json!({"application": "shop"})).unwrap_or_default();
    let layers = list(&listed["layers"]).iter().map(|listed| &listed["layer"]);
    layers.filter(keeps_switch).map(place).collect()
}

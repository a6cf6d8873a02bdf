//! The place where stops take effect: above the layers of a document that is being resolved.
//!
//! The stops of each layer become one further layer. So merging, explaining and validating a
//! document need nothing of their own for them.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use super::remnant::{Remnant, Served, choosing, off_name, value_of};
use super::{Switch, SwitchRow};
use crate::format::json;
use crate::layer::{Layer, Place};
use crate::name::Application;
use crate::pointer::Pointer;
use crate::reader::{DecodedRow, Rows};
use crate::row::{Row, RowState as _};
use crate::shared::FilledLayer;
use crate::value::Value;

/// The stops that one resolver has read.
pub(crate) struct Stops<'r> {
    rows: &'r dyn Rows,
    switches: RefCell<BTreeMap<Application, Rc<[SwitchRow]>>>,
    remnants: RefCell<BTreeMap<Address, Rc<Remnant>>>,
    /// By their rows and additions. Targets with the same stops then share their merged value.
    layers: RefCell<BTreeMap<Vec<(Address, Option<String>)>, FilledLayer>>,
}

/// The address of a row, which the `switches` of a resolver keep.
type Address = usize;

/// A stop that holds for a target.
struct InForce<'s> {
    row: &'s SwitchRow,
    /// What its remnant adds to the definition.
    addition: Option<Value>,
    /// The age of its frozen layers, if they have a variant for the target.
    frozen_since: Option<Revision>,
}

/// The rows from which stops come.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'d> {
    /// Those of the layers.
    State,
    /// The present ones, while the layers are those of a label. It has the present document of the
    /// reader, if there is one.
    Present(Option<&'d Value>),
}

/// The reader of a document.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'t> {
    pub application: &'t Application,
    /// The places that apply, lowest first.
    pub places: &'t [Place],
}

impl Reader<'_> {
    /// The precedence of a layer; `None` if it does not apply.
    fn height(self, layer: &Layer) -> Option<(usize, bool)> {
        let place = self.places.iter().position(|place| *place == layer.place)?;
        let applies = layer.application.as_ref().is_none_or(|it| it == self.application);
        applies.then_some((place, layer.application.is_some()))
    }
}

/// What stops add to the document of a target, apart from layers.
#[derive(Default)]
pub(crate) struct Overlay {
    /// The stops of flags whose definition may result from a reference.
    pub referred: Vec<Switch>,
    /// The newest revision of the rows that apply.
    pub revision: Revision,
}

impl<'r> Stops<'r> {
    pub(crate) fn new(rows: &'r dyn Rows) -> Self {
        Self {
            rows,
            switches: RefCell::default(),
            remnants: RefCell::default(),
            layers: RefCell::default(),
        }
    }

    pub(crate) fn switches(&self, application: &Application) -> Result<Rc<[SwitchRow]>, Rejection> {
        if let Some(known) = self.switches.borrow().get(application) {
            return Ok(Rc::clone(known));
        }
        let found: Rc<[SwitchRow]> = SwitchRow::all(self.rows, Some(application))?.into();
        self.switches.borrow_mut().insert(application.clone(), Rc::clone(&found));
        Ok(found)
    }

    /// Appends the stops that hold for a reader to its layers, which are ordered lowest first.
    pub(crate) fn add(
        &self,
        switches: &[SwitchRow],
        origin: Origin<'_>,
        reader: Reader<'_>,
        layers: &mut Vec<FilledLayer>,
        overlay: &mut Overlay,
    ) {
        let mut in_force = BTreeMap::<_, Vec<_>>::new();
        for row in switches {
            let Some(own) = reader.height(&row.switch.layer) else { continue };
            overlay.revision = overlay.revision.max(row.held.revision);
            if !row.state.is_stop() {
                continue;
            }

            let pointer = row.switch.pointer();
            let mut with_switch = layers.iter().filter(|it| it.content.at(&pointer).is_some());
            let is_above = |layer: &Layer| reader.height(layer) > Some(own);
            let is_left_out = match origin {
                Origin::State => {
                    with_switch.any(|it| is_above(&it.layer) && row.spares(&it.layer, switches))
                }
                // The layers of a label can be older than the value of a spared layer, and its state
                // can have the same stop.
                Origin::Present(_) => {
                    row.spared(switches).any(is_above)
                        || with_switch.any(|it| it.has_stops && it.layer == row.switch.layer)
                }
            };
            if is_left_out {
                continue;
            }

            let remnant = self.remnant(row);
            let frozen =
                matches!(origin, Origin::State).then(|| remnant.frozen_for(|it| reader.height(it)));
            let (at, frozen) = (row.switch.definition(), frozen.flatten());
            let parts: Vec<&Value> = layers.iter().filter_map(|it| it.content.at(&at)).collect();
            let present = match origin {
                Origin::Present(flags) => flags.and_then(|flags| flags.at(&at)),
                Origin::State => None,
            };

            // A switch without the rest of its definition would make all flags invalid.
            let fallback = remnant.fallback.as_ref();
            let frozen_since = frozen.is_some().then_some(remnant.since);
            let addition = match (definition(layers, &row.switch.flag), frozen, fallback) {
                (Some(Value::Object(_)), Some(Served::Variant(kept)), _) => kept.correction(&parts),
                (Some(Value::Object(_)), Some(Served::CodeDefault), _) => {
                    off_name(&parts).map(|_| choosing(None))
                }
                (None | Some(Value::Null), Some(Served::Variant(kept)), _) => kept.correction(&[]),
                // Each application can have its own variant for a flag that all share.
                (Some(Value::Object(_)), None, _) => {
                    let fallback = fallback.filter(|_| row.switch.layer.application.is_some());
                    present_choice(present, &parts).or_else(|| fallback?.supplement(&parts))
                }
                (None, None, Some(fallback)) => fallback.supplement(&[]),
                (Some(Value::Null), None, Some(fallback)) if present.is_some() => {
                    fallback.supplement(&[])
                }
                (Some(Value::Text(_)), ..) => {
                    overlay.referred.push(row.switch.clone());
                    continue;
                }
                _ => continue,
            };
            in_force.entry(own).or_default().push(InForce { row, addition, frozen_since });
        }

        keep_oldest_variants(in_force.values_mut().flatten().collect());
        layers.extend(in_force.into_values().filter_map(|it| self.layer_of(&it)));
    }

    fn remnant(&self, row: &SwitchRow) -> Rc<Remnant> {
        let mut known = self.remnants.borrow_mut();
        let entry = known.entry(Arc::as_ptr(&row.held).addr());
        Rc::clone(entry.or_insert_with(|| Rc::new(Remnant::decode(&row.state.remnant))))
    }

    /// The layer for stops of one place, in which each leaf has the stamp of its stop.
    fn layer_of(&self, in_force: &[InForce<'_>]) -> Option<FilledLayer> {
        let address = |stop: &InForce<'_>| {
            (Arc::as_ptr(&stop.row.held).addr(), stop.addition.as_ref().map(json::write))
        };
        let addresses: Vec<_> = in_force.iter().map(address).collect();
        if let Some(known) = self.layers.borrow().get(&addresses) {
            return Some(known.clone());
        }

        // The switches come last, because both fields of a flag can have a stop with a remnant.
        let (mut content, mut authors) = (Value::empty(), BTreeMap::new());
        for (index, InForce { row, addition, .. }) in (0..).zip(in_force) {
            let Some(addition) = addition else { continue };
            content.set_at(&row.switch.definition(), addition.clone());
            authors.insert(row.switch.definition(), index);
        }
        for (index, InForce { row, .. }) in (0..).zip(in_force) {
            content.set_at(&row.switch.pointer(), row.switch.field.value(false));
            authors.insert(row.switch.pointer(), index);
        }

        let author = |leaf: &Pointer| authors.get(leaf).or(authors.get(&leaf.first_steps(2)));
        let blame = content.leaves().iter().map(|(at, _)| *author(at).unwrap_or(&0)).collect();
        let stops: Vec<&SwitchRow> = in_force.iter().map(|stop| stop.row).collect();
        let stamps = stops.iter().filter_map(|stop| stop.held.kept_stamp()).collect();
        let row = Row { blame, ..Row::new(content.encode(), stamps) };

        let filled = FilledLayer {
            layer: stops.first()?.switch.layer.clone(),
            held: DecodedRow::new(stops.iter().map(|stop| stop.held.revision).max()?, row),
            content: Arc::new(content),
            has_stops: true,
        };
        self.layers.borrow_mut().insert(addresses, filled.clone());
        Some(filled)
    }
}

/// Gives pinned readers the variant that all others get from a later stop, if their label has one of
/// that name. Its value stays that of the label, and `false` never becomes `true`.
fn present_choice(present: Option<&Value>, parts: &[&Value]) -> Option<Value> {
    let (name, own) = (off_name(&[present?])?, off_name(parts));
    let [value, own_value] = [Some(name), own].map(|name| value_of(parts, name?));
    let releases = value == Some(&true.into()) && own_value != value;
    (value.is_some() && own != Some(name) && !releases).then(|| choosing(Some(name)))
}

/// Lets the stop with the oldest frozen layers decide the variant of each flag, so that a further
/// stop changes nothing for its readers. Among those of the same age, the highest one decides.
fn keep_oldest_variants(mut lowest_first: Vec<&mut InForce<'_>>) {
    lowest_first.sort_by_key(|stop| stop.frozen_since.map(Reverse));
    let mut decided = BTreeSet::new();
    for stop in lowest_first.into_iter().rev() {
        let flag = &*stop.row.switch.flag;
        if decided.contains(flag) {
            stop.addition = None;
        } else if stop.frozen_since.is_some() {
            decided.insert(flag);
        }
    }
}

/// The [part](part_of) of a flag in the highest layer that has one.
fn definition<'l>(layers: &'l [FilledLayer], flag: &str) -> Option<&'l Value> {
    layers.iter().rev().find_map(|filled| part_of(&filled.content, flag))
}

/// The definition of a flag in the content of a layer, or the value that replaces its parent.
pub(crate) fn part_of<'c>(content: &'c Value, flag: &str) -> Option<&'c Value> {
    ["flags", flag].into_iter().try_fold(content, |value, step| {
        value.as_object().map_or(Some(value), |object| object.get(step))
    })
}

/// Applies [`Overlay::referred`] to a document whose references are resolved.
pub(crate) fn stop_referred(document: &mut Value, stops: &[Switch]) {
    for stop in stops {
        if matches!(document.at(&stop.definition()), Some(Value::Object(_))) {
            document.set_at(&stop.pointer(), stop.field.value(false));
        }
    }
}

//! Switching a flag on and off.
//!
//! Only the switch is read and written, without an expected revision. So a flag can be disabled whatever state the definitions
//! are in, and whoever edits them at the same time. The member that applies these edits makes or lifts a
//! [stop](meridian_configuration::stop).

use meridian_configuration::change::set::Edit;
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::pointer::Pointer;
use meridian_configuration::resolve::FilledLayer;
use meridian_configuration::stop::SwitchRow;
use meridian_configuration::value::Value;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Switch {
    pub on: bool,
    /// Uses `killed`, which has precedence over the `enabled` of all environments.
    pub everywhere: bool,
    /// Stores "on" in a layer that inherits it, so that it stays if a lower layer is switched off later.
    pub pin: bool,
}

impl Switch {
    /// `layers` are those that apply together with `layer`, lowest first. `flag` is the path of the flag.
    /// `stops` are those at the same places.
    pub(crate) fn edits(
        self,
        layer: &Layer,
        layers: &[FilledLayer],
        stops: &[SwitchRow],
        flag: &Pointer,
    ) -> Vec<Edit> {
        let pointer = flag.child(if self.everywhere { "killed" } else { "enabled" });
        let value = Value::Bool(self.on != self.everywhere);
        let set = Edit::SetPath { layer: layer.clone(), pointer: pointer.clone(), value };
        // What other layers inherit depends on the environment of each instance.
        if !self.on || !matches!(layer.place, Place::Defaults | Place::Environment(_)) {
            return vec![set];
        }
        let off = Value::Bool(self.everywhere);
        let own = layers.iter().find(|filled| filled.layer == *layer);
        let own = own.and_then(|filled| filled.content.at(&pointer));
        let stops = stops.iter().filter(|stop| stop.switch.pointer() == pointer);
        let stopped: Vec<&Layer> = stops.map(|stop| &stop.switch.layer).collect();
        let mut lower = layers.iter().rev().filter(|filled| is_below(&filled.layer, layer));
        if lower.find_map(|filled| filled.content.at(&pointer)) == Some(&off)
            || stopped.iter().any(|other| is_below(other, layer))
        {
            return vec![set];
        }

        // A remaining "on" would hide the next switch of a lower layer. The value is set first, so that the removal also
        // succeeds if somebody else was faster.
        if own == Some(&off) || stopped.contains(&layer) {
            return vec![set, Edit::UnsetPath { layer: layer.clone(), pointer }];
        }
        if self.pin { vec![set] } else { vec![] }
    }
}

/// Whether `layer`, which is the defaults or the last environment, inherits from `other`.
fn is_below(other: &Layer, layer: &Layer) -> bool {
    other != layer && (layer.place != Place::Defaults || other.place == Place::Defaults)
}

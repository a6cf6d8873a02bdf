//! The switch of a flag in a layer: the field that `flag off` and `flag on` name, and the key of a
//! [stop](crate::stop).

use meridian_core::shell::quote;

use crate::layer::{Layer, Place};
use crate::name::Application;
use crate::pointer::Pointer;
use crate::value::Value;

/// The field of a definition that switches a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    Enabled,
    /// It has precedence over the `enabled` of all environments.
    Killed,
}

impl Field {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Killed => "killed",
        }
    }

    /// The value that switches a flag on or off.
    pub fn value(self, is_on: bool) -> Value {
        Value::Bool(is_on == (self == Self::Enabled))
    }
}

/// The switch of a flag in a layer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Switch {
    pub layer: Layer,
    pub flag: Box<str>,
    pub field: Field,
}

impl Switch {
    /// The switch that a path names exactly.
    pub fn at(layer: &Layer, pointer: &Pointer) -> Option<Self> {
        let [section, flag, field] = pointer.steps() else { return None };
        let field = [Field::Enabled, Field::Killed].into_iter().find(|it| it.name() == &**field)?;

        // A zero byte ends the name in a key, and no valid flag has one.
        let is_flag = layer.document.as_str() == meridian_flags::DOCUMENT
            && &**section == "flags"
            && !flag.contains('\0');
        is_flag.then(|| Self { layer: layer.clone(), flag: Box::from(&**flag), field })
    }

    /// The path of the definition of the flag.
    pub fn definition(&self) -> Pointer {
        Pointer::root().child("flags").child(&self.flag)
    }

    pub fn pointer(&self) -> Pointer {
        self.definition().child(self.field.name())
    }

    /// The name of the flag as commands accept it: `shop/pay`.
    pub fn full_name(&self) -> String {
        let application = self.layer.application.as_ref().map_or("*", Application::as_str);
        format!("{application}/{}", self.flag)
    }

    /// The command that lifts a stop of this switch.
    pub fn lifting_command(&self) -> String {
        let option = match (&self.layer.place, self.field) {
            (Place::Defaults, Field::Enabled) => String::new(),
            (Place::Defaults, Field::Killed) => " --everywhere".into(),
            (Place::Profile(name), _) => format!(" --profile {name}"),
            (Place::Environment(name), _) => format!(" --env {name}"),
            (Place::Region(name), _) => format!(" --region {name}"),
            (Place::Labels(labels), _) => format!(" --labels {labels}"),
        };
        if self.field == Field::Killed && self.layer.place != Place::Defaults {
            let application = self.layer.application.as_ref().map_or("*", Application::as_str);
            let document = format!("{application}/{}", self.layer.document);
            let path = self.pointer().to_string();
            return format!("meridian config unset {} {}{option}", quote(&document), quote(&path));
        }
        format!("meridian flag on {}{option}", quote(&self.full_name()))
    }

    /// Whether both are the same field of the same flag, in any layers.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.flag == other.flag && self.field == other.field
    }
}

//! Copying and renaming flags.
//!
//! The name of a flag is the default seed of its rules. A renamed flag therefore gets the old name as their seed, so that users
//! keep their variants.

use meridian_core::rejection::Rejection;
use meridian_flags::DOCUMENT;

use super::rewrite::mapped;
use super::{Copying, Expander, full_name, target_exists};
use crate::change::set::Edit;
use crate::layer::{Layer, Place};
use crate::name::{Application, Document};
use crate::pointer::Pointer;
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::value::Value;

type Name = (Option<Application>, Box<str>);

fn pointer_of((_, flag): &Name) -> Pointer {
    Pointer::root().child("flags").child(flag)
}

fn shown((application, flag): &Name) -> String {
    full_name(application.as_ref(), flag)
}

impl Expander<'_, '_> {
    pub(super) fn copy_flag(&mut self, copying: &Copying<Name>) -> Result<String, Rejection> {
        copying.check()?;
        let document = Document::new(DOCUMENT)?;
        let layer_of = |(application, _): &Name, place| Layer {
            application: application.clone(),
            document: document.clone(),
            place,
        };
        let (from, to) = (pointer_of(&copying.from), pointer_of(&copying.to));
        let mut parts = self.parts(copying.from.0.as_ref(), &document, &from)?;
        if copying.renames && copying.from.1 != copying.to.1 {
            self.keep_assignments(&mut parts, &copying.from.1)?;
        }
        parts.retain(|(layer, _)| copying.target_of(&layer.place).is_some());
        if parts.is_empty() {
            self.source(&layer_of(&copying.from, copying.first_place()))?;
            return Err(
                ConfigRejection::NotFound { what: "flag", name: shown(&copying.from) }.into()
            );
        }
        let stops = self.stops_of(copying.from.0.as_ref(), Some(&copying.from.1))?;
        for (layer, _) in self.parts(copying.to.0.as_ref(), &document, &to)? {
            if copying.places.as_ref().is_none_or(|(_, place)| *place == layer.place) {
                self.target(&layer)?;
                if !copying.replaces {
                    return Err(target_exists(format!(
                        "the flag {} at {}",
                        shown(&copying.to),
                        layer.place
                    )));
                }
                self.add(Edit::UnsetPath { layer, pointer: to.clone() })?;
            }
        }
        for (source, value) in parts {
            self.source(&source)?;
            let Some(place) = copying.target_of(&source.place) else { continue };
            self.add(Edit::SetPath {
                layer: layer_of(&copying.to, place),
                pointer: to.clone(),
                value,
            })?;
            if copying.renames {
                self.add(Edit::UnsetPath { layer: source, pointer: from.clone() })?;
            }
        }
        self.copy_stops(copying, stops, copying.to.0.as_ref(), Some(&copying.to.1))?;
        if copying.replaces_name() {
            self.follow_flag(copying, &document)?;
        }
        Ok(copying.summary("flag", shown))
    }

    /// The definition of a flag in each layer that has one.
    fn parts(
        &self,
        application: Option<&Application>,
        document: &Document,
        flag: &Pointer,
    ) -> Result<Vec<(Layer, Value)>, Rejection> {
        let mut parts = vec![];
        for layer in self.layers(application, document)? {
            if let Some(part) = self.content(&layer)?.and_then(|content| content.at(flag).cloned())
            {
                parts.push((layer, part));
            }
        }
        Ok(parts)
    }

    /// Gives the old name as a seed to the rules that divide users, unless they have or inherit another one.
    fn keep_assignments(
        &mut self,
        parts: &mut [(Layer, Value)],
        old: &str,
    ) -> Result<(), Rejection> {
        let at = Pointer::root().child("rules");
        let original = parts.to_vec();
        let mut has_logic = false;
        for (layer, part) in parts {
            let mut lower = vec![Place::Defaults];
            if let Place::Environment(name) = &layer.place {
                let lineage = Resolver::new(&self.draft).lineage(Some(name))?;
                lower.extend(lineage.into_iter().map(Place::Environment));
            }
            let inherited = original.iter().filter(|(other, _)| lower.contains(&other.place));
            let inherited: Vec<&Value> = inherited.flat_map(|(_, part)| rules(part, &at)).collect();
            let mut own = rules(part, &at).to_vec();
            for rule in &mut own {
                has_logic |= field(rule, "logic").is_some();
                let divides =
                    ["split", "percent", "ramp"].iter().any(|name| field(rule, name).is_some());
                let is_same = |other: &Value| field(other, "name") == field(rule, "name");
                let has_seed = field(rule, "seed").is_some()
                    || inherited
                        .iter()
                        .any(|other| is_same(other) && field(other, "seed").is_some());
                if divides && !has_seed {
                    rule.set_at(&Pointer::root().child("seed"), Value::text(old));
                }
            }
            if !own.is_empty() {
                part.set_at(&at, Value::List(own));
            }
        }
        if has_logic {
            let warning =
                "`fractional` in JSON logic assigns users again if it hashes the name of the flag";
            self.found.warnings.push(warning.to_owned());
        }
        Ok(())
    }

    /// Gives the new name to requirements and conditions. In another application, they cannot follow, and the plan rejects them.
    fn follow_flag(
        &mut self,
        copying: &Copying<Name>,
        document: &Document,
    ) -> Result<(), Rejection> {
        let warning = format!(
            "programs that evaluate {} get their own default from now on",
            shown(&copying.from)
        );
        self.found.warnings.push(warning);
        let ((application, old), (target, new)) = (&copying.from, &copying.to);
        if application != target {
            return Ok(());
        }
        let old = Value::text(old);
        let rename = |value: &mut Value| {
            if field(value, "flag") == Some(&old) && field(value, "variants").is_some() {
                value.set_at(&Pointer::root().child("flag"), Value::text(new));
            }
        };
        for layer in self.layers(application.as_ref(), document)? {
            self.rewrite(&layer, &|content| mapped(content, &rename))?;
        }
        Ok(())
    }
}

fn rules<'v>(flag: &'v Value, at: &Pointer) -> &'v [Value] {
    match flag.at(at) {
        Some(Value::List(rules)) => rules,
        _ => &[],
    }
}

fn field<'v>(object: &'v Value, name: &str) -> Option<&'v Value> {
    object.as_object()?.get(name).filter(|value| **value != Value::Null)
}

//! Values from layers that the caller may not read, but that apply where the caller may read.
//!
//! ```text
//!   defaults   max = 50   old = 1       a reader of `prod` alone sees the effective document: max = 50
//!   prod                  old = 2       the hidden value old = 1 must not be found
//! ```
//!
//! So the effective documents are searched, and only results from hidden layers are added: the others were found in their layer.
//! Many environments have the same layers, which are searched once.

use std::collections::BTreeSet;

use meridian_core::limits::VALUES_SEARCHED_MAX;

use super::leaves::each_leaf;
use super::{FLAGS, OpenDocument, Search};
use crate::layer::{Layer, Target};
use crate::merge::{self, Merged};
use crate::name::{Application, Environment};
use crate::pointer::Pointer;
use crate::query::FoundValue;
use crate::reader::RowReader;
use crate::resolve::{Effective, Resolver};
use crate::value::Value;
use crate::visibility::Disclosure;

/// Combinations of applications and environments whose effective document is searched for one document.
const TARGETS_MAX: usize = 100;

impl Search<'_> {
    /// Searches a document that has hidden layers. Returns the number of values and of decisions about permissions, which take as long.
    pub(super) fn hidden_layers(&mut self, open: &OpenDocument) -> usize {
        if !open.has_hidden_layers {
            return 0;
        }
        let (owner, document) = &open.name;
        let mut is_found = open.is_found;
        let mut layers_seen = BTreeSet::new();
        let mut found = BTreeSet::new();
        let reader = RowReader::of(self.view);
        let resolver = Resolver::new(&reader);
        let applications = owner.as_ref().map_or(&self.applications[..], std::slice::from_ref);
        let (readable, decisions) =
            readable(&self.environments, applications, |application, environment| {
                let environment = Some(environment.clone());
                let target = Target { environment, ..Target::default() };
                self.visibility.effective(application, document, &target) == Disclosure::Full
            });
        let mut searched = 0;
        for (application, environment) in readable {
            let target = Target { environment: Some(environment.clone()), ..Target::default() };
            let Ok((filled, _)) = resolver.layers(&application, document, &target) else {
                continue;
            };
            let layers: Vec<Layer> = filled.into_iter().map(|filled| filled.layer).collect();
            if layers.iter().all(|layer| self.visibility.can_read(layer))
                || !layers_seen.insert(layers)
            {
                continue;
            }
            // A document with an error in a reference cannot be read either.
            let Ok(Some(effective)) = resolver.effective(&application, document, &target) else {
                continue;
            };
            if !is_found && let Some(rank) = self.rank_of_name(Some(&application), document) {
                self.add_document(rank, (Some(application.clone()), document.clone()));
                is_found = true;
                if owner.is_none() {
                    self.inherited.insert((application.clone(), document.clone()));
                }
            }
            searched += if document.as_str() == FLAGS {
                self.flags(&application, &effective.value)
            } else {
                self.effective(&effective, owner.as_ref(), &application, &environment, &mut found)
            };
            if searched >= VALUES_SEARCHED_MAX {
                break;
            }
        }
        searched + decisions
    }

    /// Adds the effective values from hidden layers of `owner`. Returns the number of all values.
    fn effective(
        &mut self,
        effective: &Effective,
        owner: Option<&Application>,
        application: &Application,
        environment: &Environment,
        known: &mut BTreeSet<(Layer, Pointer)>,
    ) -> usize {
        let contents: Vec<&Value> =
            effective.layers.iter().map(|filled| &*filled.content).collect();
        let Some(merged) = merge::merge(&contents, &effective.strategies) else { return 0 };
        // For each layer: the names around its values, and its distance. `None` if its values are found elsewhere.
        let hidden: Vec<Option<(&Layer, String, usize)>> = effective
            .layers
            .iter()
            .map(|filled| {
                let layer = &filled.layer;
                let is_hidden =
                    layer.application.as_ref() == owner && !self.visibility.can_read(layer);
                is_hidden.then(|| {
                    (layer, self.around(layer, Some(environment)), self.distance(&layer.place))
                })
            })
            .collect();
        let origin = |merged: &Merged<'_>, steps: &[&str]| {
            hidden.get(merged.layer_at(steps)).and_then(Option::as_ref)
        };
        each_leaf(&effective.value, &mut |mut leaf| {
            let Some((layer, around, distance)) = origin(&merged, leaf.steps) else { return };
            if let Some(rank) = self.rank(&mut leaf, around, *distance)
                && self.values.accepts(rank)
                && known.insert(((*layer).clone(), leaf.path()))
            {
                let (layer, value) = ((*layer).clone(), leaf.value.clone());
                let application = layer.application.is_none().then(|| application.clone());
                self.values.add(rank, FoundValue { layer, application, path: leaf.path(), value });
            }
        })
    }
}

/// The applications and environments in which a caller may read a document, in the order of the environments. Also returns the number of
/// decisions. A caller who sees the names of many applications, but no values, would otherwise need millions.
fn readable(
    environments: &[Environment],
    applications: &[Application],
    may_read: impl Fn(&Application, &Environment) -> bool,
) -> (Vec<(Application, Environment)>, usize) {
    let mut decisions = 0;
    let all = environments.iter().flat_map(|environment| {
        applications.iter().map(move |application| (application, environment))
    });
    let considered = all.take(VALUES_SEARCHED_MAX).inspect(|_| decisions += 1);
    let readable =
        considered.filter(|(application, environment)| may_read(application, environment));
    let readable = readable.take(TARGETS_MAX);
    let readable = readable
        .map(|(application, environment)| (application.clone(), environment.clone()))
        .collect();
    (readable, decisions)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_permissions_for_many_applications_are_not_all_decided() {
        let names = (0..400).map(|number| format!("name-{number}"));
        let environments: Vec<_> = names.clone().map(|it| Environment::new(&it).unwrap()).collect();
        let applications: Vec<_> = names.map(|it| Application::new(&it).unwrap()).collect();
        for (may_read, expected) in
            [(false, (0, VALUES_SEARCHED_MAX)), (true, (TARGETS_MAX, TARGETS_MAX))]
        {
            let (found, decisions) = readable(&environments, &applications, |_, _| may_read);
            assert_eq!((found.len(), decisions), expected);
        }
    }
}

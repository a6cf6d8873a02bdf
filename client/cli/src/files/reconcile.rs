//! The edits that apply a directory: it is merged with what others have done since its [base](super::base), and then compared.

use std::collections::{BTreeMap, BTreeSet};

use meridian_client::config::api;
use meridian_domain::change::diff::diff;
use meridian_domain::config::format::json;
use meridian_domain::config::value::Value;
use meridian_domain::flags::DOCUMENT as FLAGS;

use super::base::{Base, Recorded};
use super::compare::{CompareOptions, Difference, compare, last_write, removals, values};
use super::digest::Digest;
use super::merge;
use super::state::{ClusterState, ConfigObject};
use super::switches::{Switches, without_ended};
use super::tree::{LayerKey, Tree};

/// The maximum number of paths that a note or a conflict names for one layer.
const PATHS_MAX: usize = 10;

/// The three states.
pub(super) struct Reconciliation<'r> {
    pub(super) files: &'r Tree,
    pub(super) current: &'r ClusterState,
    pub(super) bases: &'r BTreeMap<ConfigObject, Base>,
    pub(super) recorded: &'r Recorded,
    pub(super) switches: &'r Switches,
    pub(super) options: CompareOptions<'r>,
}

/// What applying a directory would do.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) difference: Difference,
    /// What differs from the files and stays, for people.
    pub(super) kept: Vec<String>,
    /// The digests that the cluster does not have yet. Those of merged layers are first, because nothing else says what their files were.
    pub(super) files: Vec<api::AppliedFile>,
}

impl Reconciliation<'_> {
    pub(super) fn outcome(&self) -> Outcome {
        let (mut wanted, mut outcome) = (Tree::default(), Outcome::default());
        let stored = self.current.tree.digests();
        let mut keys = BTreeSet::new();
        for (object, digest) in self.files.digests() {
            let kept_before = outcome.kept.len();
            match (&object, stored.get(&object)) {
                (ConfigObject::Document(key), Some(_)) => {
                    self.merge_layer(key, &digest, &mut wanted, &mut outcome);
                }
                (_, None) if self.stays_deleted(&object, &digest) => {
                    outcome.kept.push(format!("{object} stays deleted"));
                }
                (_, Some(found)) if !self.replaces(&object, &digest, found, &mut outcome) => {}
                _ => wanted.copy(&object, self.files),
            }
            let is_known = self.recorded.of(&object).is_some_and(|(known, _)| *known == digest)
                && self.bases.get(&object).is_none_or(|base| base.is_recorded);
            let Some(key) = object.key() else { continue };
            keys.insert(key.clone());
            if !is_known {
                let at = if outcome.kept.len() > kept_before { 0 } else { outcome.files.len() };
                let file =
                    api::AppliedFile { object: key, digest: digest.encode().into(), revision: 0 };
                outcome.files.insert(at, file);
            }
        }
        let options = CompareOptions { prune: false, overwrite: true, ..self.options };
        outcome.difference.edits = compare(&wanted, self.current, options).edits;
        if self.options.prune {
            self.prune(&stored, &mut outcome);
            let gone = self.recorded.keys().filter(|key| !keys.contains(*key));
            let gone =
                gone.map(|key| api::AppliedFile { object: key.clone(), ..Default::default() });
            outcome.files.extend(gone);
        }
        outcome
    }

    fn base(&self, object: &ConfigObject) -> Digest {
        self.bases.get(object).map(|base| base.digest.clone()).unwrap_or_default()
    }

    fn last_write(&self, object: &ConfigObject) -> String {
        self.current.stamps.get(object).map(last_write).unwrap_or_default()
    }

    /// Whether somebody has removed a layer whose file is unchanged. With its application, a layer is created again.
    fn stays_deleted(&self, object: &ConfigObject, file: &Digest) -> bool {
        let ConfigObject::Document((application, _, place)) = object else { return false };
        let tree = &self.current.tree;
        let environment = place.strip_prefix("environment/");
        !self.options.overwrite
            && (application.is_empty() || tree.applications.contains_key(application))
            && environment.is_none_or(|name| tree.environments.contains_key(name))
            && self.recorded.of(object).is_some_and(|(known, _)| known.has_values_of(file))
    }

    /// Whether the file wins for an object that is compared as a whole.
    fn replaces(
        &self,
        object: &ConfigObject,
        file: &Digest,
        stored: &Digest,
        outcome: &mut Outcome,
    ) -> bool {
        let base = self.base(object);
        if self.options.overwrite || file == stored || base == *stored {
            return true;
        }
        let text = format!("{object} ({})", self.last_write(object));
        if base == *file {
            outcome.kept.push(format!("{text} stays as it is"));
        } else {
            outcome.difference.conflicts.push(text);
        }
        false
    }

    /// Adds the merged content of a layer that both have to `wanted`, unless the store's stays as it is.
    fn merge_layer(
        &self,
        key: &LayerKey,
        digest: &Digest,
        wanted: &mut Tree,
        outcome: &mut Outcome,
    ) {
        let object = ConfigObject::Document(key.clone());
        let of =
            |tree: &Tree| tree.documents.get(key).and_then(|json| values(json)).unwrap_or_default();
        let (base, file, store) = (self.base(&object), of(self.files), of(&self.current.tree));
        let mut merged = file.clone();
        for flag in self.switches.keep(key, &mut merged, &store) {
            outcome.kept.push(format!("{object}: {flag} stays off until `meridian flag on`"));
        }
        if !self.options.overwrite {
            let store = without_ended(key, &base, &merged, &store);
            merged = match merge::three_way(&base, &merged, &store) {
                Ok(merged) => merged,
                Err(paths) => {
                    let (paths, by) =
                        (listed(paths.iter().map(ToString::to_string)), self.last_write(&object));
                    outcome.difference.conflicts.push(format!("{object}{paths} ({by})"));
                    return;
                }
            };
        }
        let kept = diff(Some(&file), Some(&merged));
        if !kept.is_empty() {
            let (paths, by) =
                (listed(kept.iter().map(|it| it.pointer.to_string())), self.last_write(&object));
            outcome.kept.push(format!("{object}{paths} stays as it is (last edited {by})"));
        }
        // An unchanged file also leaves the comments and the order of the store alone.
        if base == *digest && !self.options.overwrite {
            return;
        }
        wanted.copy(&object, self.files);
        if merged != file {
            wanted.set_values(key, &merged);
        }
    }

    /// Deletes what the owner has applied and nobody has edited since.
    fn prune(&self, stored: &BTreeMap<ConfigObject, Digest>, outcome: &mut Outcome) {
        let is_owned = |object: &ConfigObject, stamp: &api::ConfigStamp| {
            self.recorded.of(object).is_some()
                || self.current.is_written_by(self.options.owner, stamp)
        };
        let is_edited = |object: &ConfigObject, stamp: &api::ConfigStamp| match stored.get(object) {
            Some(found) => !self.base(object).has_values_of(found),
            None => !self.current.is_written_by(self.options.owner, stamp),
        };
        let has_switch = |object: &ConfigObject| match object {
            ConfigObject::Document((application, document, _)) if document == FLAGS => {
                !self.switches.off(application).is_empty()
            }
            ConfigObject::Application(application) => !self.switches.off(application).is_empty(),
            _ => false,
        };
        let in_files = self.files.digests();
        let mut spared = BTreeSet::new();
        for (object, stamp) in &self.current.stamps {
            let stays = has_switch(object) || !self.options.overwrite && is_edited(object, stamp);
            if stays && !in_files.contains_key(object) && is_owned(object, stamp) {
                outcome
                    .kept
                    .push(format!("{object} is not deleted (last edited {})", last_write(stamp)));
                spared.insert(object.clone());
                if let ConfigObject::Document((application, ..)) = object {
                    spared.insert(ConfigObject::Application(application.clone()));
                }
            }
        }
        let is_pruned =
            |object: &ConfigObject, stamp: &_| is_owned(object, stamp) && !spared.contains(object);
        outcome.difference.edits.extend(removals(self.files, self.current, &is_pruned));
    }
}

/// The first paths, after a colon. Nothing for the path of the whole layer.
fn listed(paths: impl ExactSizeIterator<Item = String>) -> String {
    let more = paths.len().saturating_sub(PATHS_MAX);
    let text = paths.take(PATHS_MAX).collect::<Vec<_>>().join(", ");
    match more {
        _ if text.is_empty() => text,
        0 => format!(": {text}"),
        more => format!(": {text} and {more} more"),
    }
}

impl Tree {
    /// Takes over an object of another tree.
    fn copy(&mut self, object: &ConfigObject, from: &Self) {
        fn copy<K: Ord + Clone, V: Clone>(key: &K, from: &BTreeMap<K, V>, to: &mut BTreeMap<K, V>) {
            to.extend(from.get(key).map(|value| (key.clone(), value.clone())));
        }
        match object {
            ConfigObject::Environment(name) => {
                copy(name, &from.environments, &mut self.environments);
            }
            ConfigObject::Application(name) => {
                copy(name, &from.applications, &mut self.applications);
            }
            ConfigObject::Schema(name) => copy(name, &from.schemas, &mut self.schemas),
            ConfigObject::Binding(key) => copy(key, &from.bindings, &mut self.bindings),
            ConfigObject::Document(key) => {
                copy(key, &from.documents, &mut self.documents);
                copy(key, &from.originals, &mut self.originals);
                self.flat_names.extend(from.flat_names.get(key).cloned());
            }
        }
    }

    /// Replaces the values of a layer, and keeps the rest of its file.
    fn set_values(&mut self, key: &LayerKey, values: &Value) {
        self.documents.insert(key.clone(), json::write_in_order(values));
        let fitted = self.originals.remove(key).and_then(|file| file.fitted(values));
        self.originals.extend(fitted.map(|file| (key.clone(), file)));
    }
}

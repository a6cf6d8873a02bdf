//! Compares a directory with a cluster and returns the differences as edits of one change.
//!
//! The change that last wrote an object shows which directory it belongs to: by its name (`apply-NAME-..`) or, if a user has
//! chosen the name, by its owner. An object
//! that was changed in another way since is neither replaced nor deleted, and the error names its author. Each edit
//! contains the revision on which it is based, so the cluster rejects it if the object changes in between.

use meridian_client::config::api;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::Value;

pub(super) use super::state::ClusterState;

use super::state::ConfigObject;
use super::tree::{Application, Environment, LayerKey, Tree, api_layer};
use crate::config::{parse_document, set_content, set_json_content};

/// The edits to make, and the objects that were changed in another way.
#[derive(Debug, Default)]
pub(super) struct Difference {
    pub(super) edits: Vec<api::Edit>,
    /// Objects that differ, but were last written in another way; with author, revision and change.
    pub(super) conflicts: Vec<String>,
}

/// Options of a comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct CompareOptions<'m> {
    /// Prefix of the names of the directory's changes.
    pub(super) owner: &'m str,
    /// Delete what the directory created earlier and no longer contains.
    pub(super) prune: bool,
    /// Replace objects that were changed in another way.
    pub(super) overwrite: bool,
}

/// Compares a directory with a cluster.
pub(super) fn compare(
    desired: &Tree,
    current: &ClusterState,
    options: CompareOptions<'_>,
) -> Difference {
    let mut collector = Collector { current, options, difference: Difference::default() };
    for (name, environment) in &desired.environments {
        let is_equal = current.tree.environments.get(name) == Some(environment);
        let edit = |base| set_environment(name, environment, base);
        collector.set(&ConfigObject::Environment(name.clone()), is_equal, edit);
    }
    for (name, application) in &desired.applications {
        let is_equal = current.tree.applications.get(name) == Some(application);
        let edit = |base| set_application(name, application, base);
        collector.set(&ConfigObject::Application(name.clone()), is_equal, edit);
    }
    for (name, source) in &desired.schemas {
        let parsed = |text: &str| serde_json::from_str::<serde_json::Value>(text).ok();
        let before = current.tree.schemas.get(name);
        let is_equal = before.is_some_and(|before| parsed(before) == parsed(source));
        let edit = |base| {
            api::Edit::PutSchema(api::PutSchema {
                name: name.clone(),
                body: source.clone().into(),
                format: "json".into(),
                compatibility: None,
                base: Some(base),
            })
        };
        collector.set(&ConfigObject::Schema(name.clone()), is_equal, edit);
    }
    for (layer_key, schema) in &desired.bindings {
        let is_equal = current.tree.bindings.get(layer_key) == Some(schema);
        let edit = |base| {
            api::Edit::BindSchema(api::BindSchema {
                layer: Some(api_layer(layer_key)),
                schema: schema.clone(),
                base: Some(base),
            })
        };
        collector.set(&ConfigObject::Binding(layer_key.clone()), is_equal, edit);
    }
    for (layer_key, body) in &desired.documents {
        let is_equal = is_stored(desired, current, layer_key);
        let edit = |base| match desired.originals.get(layer_key).filter(|_| current.keeps_files) {
            Some(file) => {
                let format = file.name_in_request(current.tree.originals.get(layer_key));
                set_content(api_layer(layer_key), file.bytes().to_vec(), format, Some(base))
            }
            None => {
                let flat_names = desired.flat_names.contains(layer_key);
                set_json_content(api_layer(layer_key), body.clone(), flat_names, Some(base))
            }
        };
        collector.set(&ConfigObject::Document(layer_key.clone()), is_equal, edit);
    }
    if options.prune {
        let is_own = |_: &ConfigObject, stamp: &_| current.is_written_by(options.owner, stamp);
        collector.difference.edits.extend(removals(desired, current, &is_own));
    }
    collector.difference
}

fn set_environment(name: &str, environment: &Environment, base: i64) -> api::Edit {
    api::Edit::SetEnvironment(api::SetEnvironment {
        name: name.to_owned(),
        state: Some(api::EnvironmentState {
            parent: environment.parent.clone(),
            profiles: environment.profiles.clone(),
            approvals: environment.approvals,
            description: environment.description.clone(),
        }),
        base: Some(base),
    })
}

fn set_application(name: &str, application: &Application, base: i64) -> api::Edit {
    api::Edit::SetApplication(api::SetApplication {
        name: name.to_owned(),
        state: Some(api::ApplicationState {
            profiles: application.profiles.clone(),
            description: application.description.clone(),
        }),
        base: Some(base),
    })
}

/// The values of a layer for a comparison: without the mark of flat names, which the cluster adds and removes.
pub(super) fn values(json: &str) -> Option<Value> {
    let mut value = parse_document(json.as_bytes(), "json").ok()?;
    value.unmark_flat_names();
    Some(value)
}

/// Whether the cluster has a layer of the directory, with all that it can keep of it.
fn is_stored(desired: &Tree, current: &ClusterState, key: &LayerKey) -> bool {
    let of = |tree: &Tree| values(tree.documents.get(key)?);
    let Some((wanted, stored)) = of(desired).zip(of(&current.tree)) else { return false };
    let is_same_file = |file: &Source| match current.tree.originals.get(key) {
        Some(stored) => stored == file,
        // Otherwise each exported file would be a difference.
        None => file.comments().is_empty(),
    };
    if !current.keeps_files {
        return wanted == stored;
    }
    wanted.is_identical(&stored) && desired.originals.get(key).is_none_or(is_same_file)
}

struct Collector<'c> {
    current: &'c ClusterState,
    options: CompareOptions<'c>,
    difference: Difference,
}

impl Collector<'_> {
    fn set(&mut self, row: &ConfigObject, is_equal: bool, edit: impl Fn(i64) -> api::Edit) {
        if is_equal {
            return;
        }
        let stamp = self.current.stamps.get(row);
        if let Some(stamp) = stamp
            && !self.options.overwrite
            && !self.current.is_written_by(self.options.owner, stamp)
        {
            self.difference.conflicts.push(format!("{row} ({})", last_write(stamp)));
            return;
        }
        let base = stamp.map_or(0, |stamp| stamp.revision);
        self.difference.edits.push(edit(base));
    }
}

/// Who has written an object last, for people.
pub(super) fn last_write(stamp: &api::ConfigStamp) -> String {
    format!("by {} at revision {}, in change {}", stamp.who, stamp.revision, stamp.change)
}

/// Deletes what belongs to the directory and is no longer in it. Content is deleted before the objects it depends on.
pub(super) fn removals(
    desired: &Tree,
    current: &ClusterState,
    is_own: &dyn Fn(&ConfigObject, &api::ConfigStamp) -> bool,
) -> Vec<api::Edit> {
    let mut removals = vec![];
    for (row, stamp) in &current.stamps {
        if !is_own(row, stamp) {
            continue;
        }
        let (order, edit) = match row {
            ConfigObject::Document(layer_key) if !desired.documents.contains_key(layer_key) => {
                let base = Some(stamp.revision);
                let layer = Some(api_layer(layer_key));
                (0, api::Edit::RemoveContent(api::RemoveContent { layer, base }))
            }
            ConfigObject::Binding(layer_key) if !desired.bindings.contains_key(layer_key) => {
                (1, api::Edit::UnbindSchema(api_layer(layer_key)))
            }
            ConfigObject::Application(name) if !desired.applications.contains_key(name) => {
                (2, api::Edit::RemoveApplication(name.clone()))
            }
            ConfigObject::Environment(name) if !desired.environments.contains_key(name) => {
                (3, api::Edit::RemoveEnvironment(name.clone()))
            }
            ConfigObject::Schema(name) if !desired.schemas.contains_key(name) => {
                (4, api::Edit::RemoveSchema(name.clone()))
            }
            _ => continue,
        };
        removals.push((order, edit));
    }
    removals.sort_by_key(|(order, _)| *order);
    removals.into_iter().map(|(_, edit)| edit).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn layer_key_of(document: &str) -> LayerKey {
        ("shop".into(), document.into(), "defaults".into())
    }

    fn current(all: &[(&str, &str, &str)]) -> ClusterState {
        let mut current = ClusterState::default();
        for (document, body, change) in all {
            let stamp = api::ConfigStamp {
                revision: 7,
                who: "ann".into(),
                change: (*change).into(),
                ..api::ConfigStamp::default()
            };
            current.insert_stamp(ConfigObject::Document(layer_key_of(document)), Some(stamp));
            let documents = &mut current.tree.documents;
            documents.insert(layer_key_of(document), (*body).into());
        }
        current
    }

    const OPTIONS: CompareOptions<'static> =
        CompareOptions { owner: "apply-x-", prune: false, overwrite: false };

    #[test]
    fn the_mark_of_flat_names_is_no_difference() {
        for (before, after, is_equal) in [
            (r#"{"":{},"a":1}"#, r#"{"a":1}"#, true),
            (r#"{"":{}}"#, "{}", true),
            (r#"{"":{},"a":1}"#, r#"{"a":2}"#, false),
            (r#"{"":1}"#, "{}", false),
        ] {
            let current = current(&[("same", before, "apply-x-1")]);
            let mut desired = Tree::default();
            desired.documents.insert(layer_key_of("same"), after.into());
            let found = compare(&desired, &current, OPTIONS);
            assert_eq!(found.edits.is_empty(), is_equal, "{before} {after}");
        }
    }

    #[test]
    fn a_change_with_a_chosen_name_belongs_to_its_directory() {
        let mut current = current(&[("own", "1", "v2"), ("theirs", "1", "v3")]);
        current.owned.insert("v2".into());
        let mut desired = Tree::default();
        for document in ["own", "theirs"] {
            desired.documents.insert(layer_key_of(document), "2".into());
        }
        let found = compare(&desired, &current, OPTIONS);
        assert_eq!((found.edits.len(), found.conflicts.len()), (1, 1));
        assert!(found.conflicts[0].starts_with("shop/theirs"));
        let found = compare(&Tree::default(), &current, CompareOptions { prune: true, ..OPTIONS });
        assert_eq!(found.edits.len(), 1);
    }

    #[test]
    fn only_differences_are_written_and_foreign_content_is_kept() {
        let current = current(&[
            ("same", "1", "c1"),
            ("own", "1", "apply-x-1"),
            ("theirs", "1", "c2"),
            ("gone", "1", "apply-x-0"),
            ("stays", "1", "c3"),
        ]);
        let mut desired = Tree::default();
        for (document, body) in [("same", "1"), ("own", "2"), ("theirs", "2"), ("new", "1")] {
            desired.documents.insert(layer_key_of(document), body.into());
        }
        let bases = |difference: &Difference| -> Vec<(String, Option<i64>)> {
            let each = difference.edits.iter().map(|edit| match edit {
                api::Edit::SetContent(set) => (set.layer.clone().unwrap().document, set.base),
                api::Edit::RemoveContent(removed) => {
                    (format!("-{}", removed.layer.clone().unwrap().document), removed.base)
                }
                other => panic!("{other:?}"),
            });
            each.collect()
        };
        let found = compare(&desired, &current, OPTIONS);
        assert_eq!(bases(&found), [("new".into(), Some(0)), ("own".into(), Some(7))]);
        assert_eq!(
            found.conflicts,
            ["shop/theirs at defaults (by ann at revision 7, in change c2)"]
        );
        let options = CompareOptions { prune: true, overwrite: true, ..OPTIONS };
        let found = compare(&desired, &current, options);
        assert!(found.conflicts.is_empty());
        let names: Vec<String> = bases(&found).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["new", "own", "theirs", "-gone"]);
    }
}

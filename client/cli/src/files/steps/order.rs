//! Which parts of a configuration need which, and the order that follows from it.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::config::binding::rows::URN;
use meridian_domain::config::name::Document;
use meridian_domain::config::reference::referenced_documents;
use meridian_domain::config::value::Value;

use crate::files::compare::values;
use crate::files::state::ConfigObject;
use crate::files::tree::Tree;

/// Without dependencies, parts have the order of these variants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Environment(String),
    Secrets,
    Schema(String),
    /// An empty name stands for all applications.
    Application(String),
    /// All layers and bindings of a document of an application.
    Document(String, String),
}

impl Part {
    pub(super) fn of(object: Option<ConfigObject>) -> Self {
        match object {
            None => Self::Secrets,
            Some(ConfigObject::Environment(name)) => Self::Environment(name),
            Some(ConfigObject::Schema(name)) => Self::Schema(name),
            Some(ConfigObject::Application(name)) => Self::Application(name),
            Some(ConfigObject::Binding(key) | ConfigObject::Document(key)) => {
                Self::Document(key.0, key.1)
            }
        }
    }
}

/// For each part, those that it needs.
#[derive(Clone, Default)]
pub(super) struct Needs(BTreeMap<Part, BTreeSet<Part>>);

impl Needs {
    /// What must exist for each part to be valid. `edited` may have parts that the tree lacks.
    pub(super) fn of(tree: &Tree, edited: impl Iterator<Item = Part>) -> Self {
        let layers = tree.documents.keys().map(|key| Part::Document(key.0.clone(), key.1.clone()));
        let mut needs = Self(edited.chain(layers).map(|part| (part, BTreeSet::new())).collect());

        for (name, environment) in &tree.environments {
            needs.add(
                Part::Environment(name.clone()),
                Part::Environment(environment.parent.clone()),
            );
        }
        for (name, text) in &tree.schemas {
            for used in text.split(URN).skip(1) {
                needs.add(Part::Schema(name.clone()), schema(used));
            }
        }
        for ((application, document, _), name) in &tree.bindings {
            needs.add(Part::Document(application.clone(), document.clone()), schema(name));
        }

        let referrers = tree.documents.iter().filter(|(_, json)| json.contains("${ref:"));
        for ((application, document, _), json) in referrers {
            let (Some(value), Ok(name)) = (values(json), Document::new(document)) else { continue };
            for (owner, used) in referenced_documents(&value, &name) {
                let owner = owner.map_or_else(|| application.clone(), |it| it.to_string());
                needs.add(
                    Part::Document(application.clone(), document.clone()),
                    Part::Document(owner, used.to_string()),
                );
            }
        }

        for part in needs.parts() {
            if let Part::Document(application, document) = &part {
                needs.add(part.clone(), Part::Application(application.clone()));
                needs.add(part.clone(), Part::Document(String::new(), document.clone()));
            }
        }
        needs
    }

    /// Ties an application to all of its documents, and a changed schema to those that it checks.
    pub(super) fn join_related(&mut self, changed_schemas: &BTreeSet<Part>) {
        for part in self.parts() {
            match &part {
                Part::Application(_) => self.add(part, Part::Application(String::new())),
                Part::Document(application, _) => {
                    let schemas = self.direct(&part).filter(|it| changed_schemas.contains(it));
                    let mut related: Vec<Part> = schemas.cloned().collect();
                    related.push(Part::Application(application.clone()));
                    for other in related {
                        self.add(other, part.clone());
                    }
                }
                _ => {}
            }
        }
    }

    /// Numbers the parts so that none needs a later one. Parts that need one another have the same
    /// number. This is Gabow's search for strongly connected components, without recursion.
    pub(super) fn ranks(&self) -> BTreeMap<Part, usize> {
        let (mut ranks, mut positions) = (BTreeMap::new(), BTreeMap::new());
        let (mut open, mut roots) = (vec![], vec![]);
        let mut work: Vec<(&Part, bool)> = self.0.keys().rev().map(|part| (part, false)).collect();
        while let Some((part, is_finished)) = work.pop() {
            match positions.get(part).copied() {
                None => {
                    positions.insert(part, open.len());
                    roots.push(open.len());
                    open.push(part);
                    work.push((part, true));
                    work.extend(self.direct(part).map(|needed| (needed, false)));
                }
                Some(position) if is_finished && roots.last() == Some(&position) => {
                    roots.pop();
                    let rank = ranks.len();
                    ranks.extend(open.drain(position..).map(|part| (part.clone(), rank)));
                }
                Some(position) if !is_finished && !ranks.contains_key(part) => {
                    roots.truncate(roots.partition_point(|root| *root <= position));
                }
                Some(_) => {}
            }
        }
        ranks
    }

    /// Some parts with all that they need, also indirectly.
    pub(super) fn closure<'p>(&'p self, mut open: Vec<&'p Part>) -> BTreeSet<&'p Part> {
        let mut found = BTreeSet::new();
        while let Some(part) = open.pop() {
            if found.insert(part) {
                open.extend(self.direct(part));
            }
        }
        found
    }

    pub(super) fn add(&mut self, part: Part, needed: Part) {
        self.0.entry(needed.clone()).or_default();
        self.0.entry(part).or_default().insert(needed);
    }

    fn parts(&self) -> Vec<Part> {
        self.0.keys().cloned().collect()
    }

    fn direct(&self, part: &Part) -> impl Iterator<Item = &Part> {
        self.0.get(part).into_iter().flatten()
    }
}

/// Each document that loses a reference, with a document that can have the value in the store.
pub(super) fn dropped_references(files: &Tree, store: &Tree) -> BTreeSet<(Part, Part)> {
    fn references(json: &str) -> BTreeSet<&str> {
        json.split("${ref:").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)).collect()
    }

    let mut found = BTreeSet::new();
    for (key @ (application, document, _), json) in &store.documents {
        let Ok(name) = Document::new(document) else { continue };
        let kept = references(files.documents.get(key).map_or("", String::as_str));
        for target in references(json).difference(&kept) {
            let reference = Value::text(&format!("${{ref:{target}}}"));
            for (owner, used) in referenced_documents(&reference, &name) {
                let owner = owner.map_or_else(|| application.clone(), |it| it.to_string());
                found.extend([owner, String::new()].map(|owner| {
                    let referrer = Part::Document(application.clone(), document.clone());
                    (referrer, Part::Document(owner, used.to_string()))
                }));
            }
        }
    }
    found
}

/// The schema whose name begins a text. A version may follow it.
fn schema(text: &str) -> Part {
    Part::Schema(text.split([':', '/']).next().unwrap_or_default().to_owned())
}

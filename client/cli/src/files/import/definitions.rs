//! The three states of imported flags, segments and groups, merged like the values of a file.
//!
//! A definition is one value, as a list is: half of a flag would evaluate like neither side. A file
//! can be one page of many, so the base keeps the definitions that the file does not have.

use std::collections::{BTreeMap, BTreeSet};

use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::{Object, Value};

use super::wanted::conflict;
use crate::failure::Failure;
use crate::files::applied::Owner;
use crate::files::base::Recorded;
use crate::files::digest::Digest;
use crate::files::merge;
use crate::files::reconcile::{listed, report_kept};
use crate::files::state::ConfigObject;
use crate::files::tree::layer_key;

const KINDS: [&str; 4] = ["flags", "groups", "metadata", "segments"];

/// The canonical texts of definitions, by kind and name.
pub(crate) type DefinitionTexts<'d> = BTreeMap<(&'d str, &'d str), String>;

/// The result of the merge.
pub(crate) struct MergedDefinitions<'d> {
    /// The definitions that stay as the store has them.
    pub(crate) kept: BTreeSet<(&'d str, &'d str)>,
    /// A list of the flags that only earlier imports had, if there are any.
    pub(crate) left: Option<String>,
    /// The base of the next import, if the cluster stores it and does not have it yet.
    pub(crate) digests: Vec<api::AppliedFile>,
}

impl<'d> MergedDefinitions<'d> {
    /// `present` has those of the imported definitions that the target has, in its own form.
    /// It is `None` if the target has no definitions at all, for example in a new application.
    /// `others` are the names of the flags that only the target has.
    pub(crate) async fn of(
        client: &Client,
        owner: &Owner,
        layer: &api::ConfigLayer,
        imported: &DefinitionTexts<'d>,
        present: Option<&DefinitionTexts<'d>>,
        others: &[&str],
        overwrite: bool,
    ) -> Result<Self, Failure> {
        let recorded = match Recorded::fetch(client, &owner.name).await {
            Err(failure) if failure.kind() == Some(&Kind::Denied) => Recorded::default(),
            recorded => recorded?,
        };
        let object = ConfigObject::Document(layer_key(layer));
        let defaults = api::ConfigLayer { place: "defaults".into(), ..layer.clone() };
        let [own, inherited] = [layer, &defaults].map(|layer| {
            let found = recorded.of(&ConfigObject::Document(layer_key(layer)));
            found.map(|(digest, _)| digest.clone()).unwrap_or_default()
        });

        // What an import has written to the defaults is no edit for an environment either.
        let base = inherited.with_values_of(&own);

        let mut kept = BTreeSet::new();
        if let Some(present) = present.filter(|_| !overwrite) {
            let is_known = |key| present.contains_key(key) || own.at(&at(key)).is_some();
            let file = document(&KINDS, imported.iter().filter(|(key, _)| is_known(*key)));
            let merged = merge::three_way(&base, &file, &document(&KINDS, present.iter()))
                .map_err(|paths| conflict(&[format!("{object}{}", listed_paths(&paths))]))?;
            kept.extend(imported.keys().filter(|key| merged.at(&at(key)) != file.at(&at(key))));
        }
        if !kept.is_empty() {
            let paths = listed_paths(&kept.iter().map(at).collect::<Vec<_>>());
            report_kept(&[format!(
                "{object}{paths} stays as it is, because it was edited here; --overwrite replaces it"
            )]);
        }

        let mut left: Vec<Pointer> = others.iter().map(|name| at(&("flags", *name))).collect();
        left.retain(|path| base.at(path).is_some());

        let next = own.clone().with_values_of(&Digest::of(&document(&[], imported.iter())));
        let key = object.key().filter(|_| recorded.is_supported && next != own);
        let left = (!left.is_empty()).then(|| listed_paths(&left));
        Ok(Self { kept, left, digests: key.map(|key| next.of_object(key)).into_iter().collect() })
    }
}

fn at((kind, name): &(&str, &str)) -> Pointer {
    Pointer::root().child(kind).child(name)
}

fn listed_paths(paths: &[Pointer]) -> String {
    listed(paths.iter().map(ToString::to_string))
}

/// A document with one text for each definition. It has these kinds even without any.
fn document<'t, 'd: 't>(
    kinds: &[&'d str],
    texts: impl Iterator<Item = (&'t (&'d str, &'d str), &'t String)>,
) -> Value {
    let mut kinds: BTreeMap<&str, Vec<_>> = kinds.iter().map(|kind| (*kind, vec![])).collect();
    for ((kind, name), text) in texts {
        kinds.entry(kind).or_default().push(((*name).into(), Value::text(text)));
    }
    let members = kinds.into_iter();
    let members = members.map(|(kind, all)| (kind.into(), Value::Object(Object::from_sorted(all))));
    Value::Object(Object::from_sorted(members.collect()))
}

//! `kill-switches.yaml`: the kill switches of the tenant from which a directory was exported.
//!
//! ```text
//!   the tenant                      an entry
//!   has the kill switch             is ignored
//!   has had it                      is ignored, unless `--overwrite` repeats the kill switch
//!   is another one                  adds its values to the files of the layers
//! ```
//!
//! In the files themselves, these values would keep a flag off in its own tenant after `flag on`.
//! Another tenant gets them as ordinary values, so a later export also turns the flag on again there.
//! If no values have the effect of a kill switch, that tenant gets a kill switch of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::config::format::json;
use meridian_domain::config::layer::Place;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::Value;
use meridian_domain::flags::DOCUMENT;
use serde::{Deserialize, Serialize};

use super::compare::values;
use super::pages::{self, Denied};
use super::settings_file::SettingsFile;
use super::tree::{Tree, existing_files, layer_key};
use crate::config::parse_document;
use crate::failure::Failure;

pub(super) const STEM: &str = "kill-switches";
const PURPOSE: &str = "\
# Written by `meridian export`. In another tenant, `meridian apply` adds these values to the layers,
# so that the same flags are off. In the exported tenant, only `apply --overwrite` uses this file.
";

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    /// `*` for all applications.
    application: String,
    flag: String,
    layer: String,
    /// The change that has made the kill switch. Only its own tenant has it in the history.
    change: String,
    values: Vec<EntryValue>,
    /// Whether the only value is the edit that makes the kill switch, instead of a value for a file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    needs_kill_switch: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryValue {
    application: String,
    layer: String,
    path: String,
    /// As text, so that no parser changes a number.
    json: String,
}

fn api_layer(application: &str, place: String) -> Option<api::ConfigLayer> {
    Place::parse(&place).ok()?;
    let application = if application == "*" { "" } else { application };
    Some(api::ConfigLayer { application: application.into(), document: DOCUMENT.into(), place })
}

/// The application and the place of a layer, as the file has them.
fn names_of(layer: Option<&api::ConfigLayer>) -> (String, String) {
    let api::ConfigLayer { application, place, .. } = layer.cloned().unwrap_or_default();
    (if application.is_empty() { "*".into() } else { application }, place)
}

fn parsed(value: &api::SetPath) -> Option<(Pointer, Value)> {
    Some((Pointer::parse(&value.path)?, json::read(value.value.as_bytes()).ok()?))
}

pub(super) fn read(path: &Path) -> Result<Vec<api::FlagStop>, Failure> {
    let (file, mut found) = (SettingsFile::read(path)?, vec![]);
    for (index, entry) in file.list::<Entry>()?.into_iter().enumerate() {
        let values = entry.values.into_iter().map(|it| {
            let layer = Some(api_layer(&it.application, it.layer)?);
            Some(api::SetPath { layer, path: it.path, value: it.json })
                .filter(|it| parsed(it).is_some())
        });
        let parts = api_layer(&entry.application, entry.layer).zip(values.collect());
        let (layer, values) = parts.ok_or_else(|| {
            let at = Pointer::root().child(&index.to_string()).child("flag");
            file.fault(
                &at,
                "this entry has an invalid layer, path or value; export the tenant again",
            )
        })?;

        let Entry { flag, change, needs_kill_switch, .. } = entry;
        found.push(api::FlagStop {
            layer: Some(layer),
            flag,
            change,
            values,
            needs_kill_switch,
            command: String::new(),
        });
    }
    Ok(found)
}

/// Replaces the file. It is removed if no kill switch has an effect.
pub(super) fn write<'s>(
    folder: &Path,
    stops: impl Iterator<Item = &'s api::FlagStop>,
) -> Result<(), Failure> {
    let entries = stops.filter(|stop| !stop.values.is_empty()).map(|stop| {
        let values = stop.values.iter().map(|it| {
            let (application, layer) = names_of(it.layer.as_ref());
            EntryValue { application, layer, path: it.path.clone(), json: it.value.clone() }
        });
        let (application, layer) = names_of(stop.layer.as_ref());
        let (flag, change) = (stop.flag.clone(), stop.change.clone());
        let needs_kill_switch = stop.needs_kill_switch;
        Entry { application, flag, layer, change, values: values.collect(), needs_kill_switch }
    });
    let entries: Vec<Entry> = entries.collect();

    let path = folder.join(format!("{STEM}.yaml"));
    let io = |error| Failure::io(&format!("cannot write {}", path.display()), &error);
    existing_files(folder, STEM).iter().try_for_each(std::fs::remove_file).map_err(io)?;
    if entries.is_empty() {
        return Ok(());
    }

    let text = serde_json::to_vec(&entries).map_err(|error| Failure::general(error.to_string()))?;
    let file = Source::of_value(&parse_document(&text, "json")?);
    std::fs::write(&path, [PURPOSE.as_bytes(), file.bytes()].concat()).map_err(io)
}

impl Tree {
    /// Reads a directory as it applies to the tenant of a client. Its `stops` are then those that
    /// this tenant has lifted since the export.
    pub(super) async fn read_for(client: &Client, folder: &Path) -> Result<Self, Failure> {
        let mut tree = Self::read(folder)?;
        let exported = std::mem::take(&mut tree.stops);
        let Missing { lifted, foreign } =
            Missing::among(client, exported).await.map_err(|failure| {
                failure.add_hint(format!(
                    "{STEM}.yaml needs the history, to find out whether it is from this tenant"
                ))
            })?;

        tree.add_values(&foreign);
        tree.stops = lifted;
        Ok(tree)
    }

    /// The edits that make kill switches: those that another tenant needs, and with `overwrite` those
    /// that this one has lifted. As mere values, the next `apply` would remove the latter again.
    pub(super) fn repeated_stops(&self, overwrite: bool) -> impl Iterator<Item = api::Edit> {
        let is_switch = |value: &&api::SetPath| {
            let path = Pointer::parse(&value.path).unwrap_or_default();
            matches!(path.steps(), [_, _, field] if ["enabled", "killed"].contains(&&**field))
        };
        let lifted = self.stops.iter().filter(move |stop| overwrite && self.has_flags_of(stop));
        lifted.chain(&self.foreign_stops).filter_map(move |stop| {
            stop.values.iter().find(is_switch).cloned().map(api::Edit::SetPath)
        })
    }

    /// Whether the tree has flags of the application of a kill switch.
    pub(super) fn has_flags_of(&self, stop: &api::FlagStop) -> bool {
        let (own, ..) = layer_key(&stop.layer.clone().unwrap_or_default());
        self.documents
            .keys()
            .any(|(application, document, _)| *application == own && document == DOCUMENT)
    }

    /// Adds the values of kill switches to the layers. Each layer is parsed and written once.
    fn add_values(&mut self, stops: &[api::FlagStop]) {
        let of_flags = self.documents.iter().filter(|((_, document, _), _)| document == DOCUMENT);
        let of_flags = of_flags.filter(|_| !stops.is_empty());
        let mut layers: BTreeMap<_, _> =
            of_flags.filter_map(|(key, json)| Some((key.clone(), values(json)?))).collect();

        let mut edited = BTreeSet::new();
        for stop in stops {
            // Somebody can have removed the flag from the files since the export.
            let (own, ..) = layer_key(&stop.layer.clone().unwrap_or_default());
            let section = Pointer::root().child("flags");
            let at = section.child(&stop.flag);
            let variants = at.child("variants").to_string();
            let is_defined = stop.values.iter().any(|it| it.path.starts_with(&variants))
                || layers.iter().any(|((application, ..), content)| {
                    let is_referred = matches!(content.at(&section), Some(Value::Text(_)));
                    (own.is_empty() || application.is_empty() || *application == own)
                        && (content.at(&at).is_some() || is_referred)
                });
            if !is_defined {
                continue;
            }
            if stop.needs_kill_switch {
                self.foreign_stops.push(stop.clone());
                continue;
            }

            for value in &stop.values {
                let Some((layer, (path, value))) = value.layer.as_ref().zip(parsed(value)) else {
                    continue;
                };
                layers.entry(layer_key(layer)).or_insert_with(Value::empty).set_at(&path, value);
                edited.insert(layer_key(layer));
            }
        }

        for (key, content) in layers.iter().filter(|(key, _)| edited.contains(*key)) {
            self.set_values(key, content);
        }
    }
}

/// The kill switches of a directory that a tenant does not have.
#[derive(Default)]
struct Missing {
    /// It has had these.
    lifted: Vec<api::FlagStop>,
    /// These are of another tenant.
    foreign: Vec<api::FlagStop>,
}

impl Missing {
    async fn among(client: &Client, mut stops: Vec<api::FlagStop>) -> Result<Self, Failure> {
        if stops.is_empty() {
            return Ok(Self::default());
        }

        // The history can be limited, and a restored tenant has none, so the present ones come first.
        let listed =
            client.config_applications(api::ListApplicationsRequest {}).await?.applications;
        let mut names: Vec<_> =
            listed.into_iter().map(|it| it.name).chain([String::new()]).collect();
        names
            .retain(|name| stops.iter().flat_map(|it| &it.layer).any(|it| it.application == *name));
        let (name, mut present) =
            (|name: &String| api::NamedObject::Application(name.clone()), vec![]);
        pages::read(client, &names, name, Denied::IsSkipped, |_, found| {
            present.extend(found.stops);
            Ok(())
        })
        .await?;
        let has_place_of = |stop: &api::FlagStop, own: &api::FlagStop| {
            (&own.layer, &own.flag) == (&stop.layer, &stop.flag)
        };
        stops.retain(|stop| {
            !present.iter().any(|own| has_place_of(stop, own) && own.change == stop.change)
        });

        let mut known = BTreeSet::new();
        for id in stops.iter().map(|stop| stop.change.clone()).collect::<BTreeSet<_>>() {
            let request = api::ChangeHistoryRequest { id, ..Default::default() };
            match client.change_history(request).await {
                Ok(found) => known.extend(found.changes.into_iter().map(|change| change.id)),
                Err(error) if *error.kind() == Kind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
        }

        // A later kill switch can have taken the place of a known one.
        let is_free = |stop: &api::FlagStop| !present.iter().any(|own| has_place_of(stop, own));
        let (mut lifted, mut foreign): (Vec<_>, Vec<_>) =
            stops.into_iter().partition(|stop| known.contains(&stop.change));
        lifted.retain(is_free);
        foreign.retain(|stop| !stop.needs_kill_switch || is_free(stop));
        Ok(Self { lifted, foreign })
    }
}

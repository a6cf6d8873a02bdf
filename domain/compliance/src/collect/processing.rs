//! Records of processing (GDPR, article 30): the document `processing-activities` of each application.

use std::collections::{BTreeMap, BTreeSet};

use meridian_configuration::format::json;
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::layer::{Layer, Place, Target};
use meridian_configuration::name::{Application, Document, Environment};
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::value::{Object, Value};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use crate::facts::Facts;
use crate::tag::Tag;

/// The name of the document, and of its schema in the catalogue.
pub const DOCUMENT: &str = "processing-activities";

/// The controller in the example of the catalogue.
const EXAMPLE_CONTROLLER: &str = "Example Shop Ltd";

/// What a record must say about each activity. A list may be empty where nothing applies.
const FIELDS: &[(&str, &str)] = &[
    ("purposes", "the purposes"),
    ("dataSubjects", "the categories of data subjects"),
    ("dataCategories", "the categories of data"),
    ("recipients", "the recipients"),
    ("transfers", "the transfers to third countries"),
    ("retention", "the time limit for erasure"),
    ("measures", "the security measures"),
];

/// Adds which applications have a record in the environments with personal data.
pub(super) fn read(reader: &RowReader<'_>, facts: &mut Facts) -> Result<(), Rejection> {
    if facts.tagged(Tag::PersonalData).next().is_none() {
        return Ok(());
    }
    let resolver = Resolver::new(reader);
    let document = Document::new(DOCUMENT)?;
    let owners = owners(reader.view())?;
    for environment in
        facts.environments.iter_mut().filter(|one| one.tags.contains_key(&Tag::PersonalData))
    {
        let places = environment.parents.iter().map(|name| &**name).chain([&*environment.name, ""]);
        environment.applications =
            places.filter_map(|place| owners.get(place)).flatten().cloned().collect();
        for name in &environment.applications {
            let application = Application::new(name)?;
            let target = Target {
                environment: Some(Environment::new(&environment.name)?),
                ..Target::default()
            };
            // A reference that cannot be resolved is as bad as no document.
            let found = resolver.effective(&application, &document, &target).ok().flatten();
            if let Some(found) = found {
                environment.processing.insert(name.clone(), missing(&found.value));
            }
        }
    }
    Ok(())
}

/// The applications with layers or secrets in each environment; the empty name stands for all other places.
fn owners(view: &dyn View) -> Result<BTreeMap<Box<str>, BTreeSet<Box<str>>>, Rejection> {
    let mut owners: BTreeMap<Box<str>, BTreeSet<Box<str>>> = BTreeMap::new();
    for kind in [RowKind::Content, RowKind::Secret] {
        let range =
            Range { keys_only: true, ..Range::of(Space::CONFIG, KeyRange::prefix(kind.prefix())) };
        for row in view.range(&range)?.kvs {
            let (application, environment) = match Key::decode(&row.key) {
                Some(Key::Content(Layer {
                    application, place: Place::Environment(name), ..
                })) => (application, Some(name)),
                Some(Key::Content(layer)) => (layer.application, None),
                Some(Key::Secret(secret)) => (Some(secret.application), secret.environment),
                _ => continue,
            };
            let place = environment.as_ref().map_or("", |name| name.as_str());
            owners
                .entry(place.into())
                .or_default()
                .extend(application.map(|name| name.as_str().into()));
        }
    }
    Ok(owners)
}

/// The record of processing of an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessingDocument {
    pub application: Box<str>,
    /// Empty: all environments.
    pub environment: Box<str>,
    /// The effective document as JSON.
    pub json: String,
    /// What it lacks.
    pub missing: Vec<Box<str>>,
}

/// The records of all applications, once for each environment with content of its own.
pub fn processing_documents(view: &dyn View) -> Result<Vec<ProcessingDocument>, Rejection> {
    let reader = RowReader::of(view);
    let resolver = Resolver::new(&reader);
    let document = Document::new(DOCUMENT)?;
    let mut found = vec![];
    for (application, _) in resolver.applications()? {
        let layers = resolver.places(&application, &document)?;
        if layers.is_empty() {
            continue;
        }
        let environments = layers.into_iter().filter_map(|layer| match layer.place {
            Place::Environment(name) => Some(Some(name)),
            _ => None,
        });
        let mut environments: BTreeSet<Option<Environment>> = environments.collect();
        if environments.is_empty() {
            environments.insert(None);
        }
        for environment in environments {
            let name = environment.as_ref().map_or("", |name| name.as_str()).into();
            let target = Target { environment, ..Target::default() };
            let effective = resolver.effective(&application, &document, &target);
            let Some(effective) = effective.ok().flatten() else { continue };
            found.push(ProcessingDocument {
                application: application.as_str().into(),
                environment: name,
                json: json::write(&effective.value),
                missing: missing(&effective.value),
            });
        }
    }
    Ok(found)
}

/// What a document lacks.
pub(crate) fn missing(document: &Value) -> Vec<Box<str>> {
    let mut missing: Vec<Box<str>> = vec![];
    let Some(fields) = document.as_object() else { return vec!["all fields".into()] };
    let controller = fields.get("controller").and_then(Value::as_object);
    let has = |name: &str| controller.is_some_and(|controller| is_filled(controller.get(name)));
    if !has("name") || !has("contact") {
        missing.push("the name and the contact of the controller".into());
    }
    let name = controller.and_then(|controller| controller.get("name"));
    if matches!(name, Some(Value::Text(name)) if **name == *EXAMPLE_CONTROLLER) {
        missing.push("your own data instead of the example".into());
    }
    let activities = match fields.get("activities") {
        Some(Value::List(activities)) if !activities.is_empty() => activities.as_slice(),
        _ => {
            missing.push("the activities".into());
            &[]
        }
    };
    for (number, activity) in (1..).zip(activities) {
        let empty = Object::default();
        let activity = activity.as_object().unwrap_or(&empty);
        for (field, text) in FIELDS {
            let may_be_empty = matches!(*field, "recipients" | "transfers");
            let value = activity.get(field);
            let is_list = matches!(value, Some(Value::List(_)));
            if !(is_filled(value) || may_be_empty && is_list) {
                missing.push(format!("{text} of activity {number}").into());
            }
        }
    }
    missing
}

fn is_filled(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null) => false,
        Some(Value::Text(text)) => !text.trim().is_empty(),
        Some(Value::List(elements)) => !elements.is_empty(),
        Some(Value::Object(fields)) => !fields.is_empty(),
        Some(Value::Bool(_) | Value::Number(_)) => true,
    }
}

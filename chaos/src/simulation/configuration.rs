//! Editors of configuration: they change one document in three environments and its schema, concurrently and through
//! members that may lag behind.
//!
//! Every change of a document is validated against the schema, and every change of the schema against the documents.
//! This workload tests that no concurrent change can take effect between the validation and the write.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::config::binding::rows::SchemaRef;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{Application, ChangeId, Document, Environment, SchemaName};
use meridian_domain::config::query::{Effective, Schema};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::row::{ApplicationState, EnvironmentState};
use meridian_domain::intent::Intent;
use meridian_domain::query::Call;
use meridian_domain::view::View;
use meridian_simulated::random::SeededRng;

use super::record::{Record, TENANTS};
use super::requests;
use crate::history::EffectiveDocument;

/// The environments. Each one inherits from the previous one.
const ENVIRONMENTS: [&str; 3] = ["base", "dev", "prod"];
/// The upper limit for the number in the document and for the maximum in the schema.
const NUMBER_MAX: u64 = 1_000;
/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs an editor until the run is done.
pub async fn edit(record: Arc<Record>, number: usize, mut rng: SeededRng) {
    let mut n = 0_u64;
    while !record.is_done() {
        n += 1;
        tokio::time::sleep(Duration::from_millis(rng.between(200, 1_800))).await;
        let Some(serving) = record.serving(rng.below(64) as usize) else {
            continue;
        };
        let edits = match rng.below(if n == 1 { 1 } else { 8 }) {
            0 => set_up(),
            1 | 2 => set_maximum(rng.below(NUMBER_MAX)),
            _ => set_number(&mut rng),
        };
        let (Ok(edits), Ok(id)) = (edits, ChangeId::new(&format!("e{number}-{n}"))) else {
            record.violation("the simulator created an invalid edit".into());
            return;
        };
        let intent = Intent::feature(ConfigIntent {
            operation: ChangeOperation::Commit(ChangeSet::new(id, edits)),
        });
        let [tenant, ..] = TENANTS;
        let task = serving.host.spawn(requests::write(serving.clone(), tenant, intent, None));
        match tokio::time::timeout(REQUEST_TIMEOUT, task).await {
            Ok(Ok(Ok(_))) => record.count("configuration changes"),
            Ok(Ok(Err(_))) => record.count("configuration changes rejected"),
            _ => {}
        }
    }
}

fn layer(place: &str) -> Result<Layer, ConfigRejection> {
    Ok(Layer {
        application: Some(Application::new("shop")?),
        document: Document::new("limits")?,
        place: Place::parse(place)?,
    })
}

/// Creates the application, the environments and the schema. Repeating this is harmless.
fn set_up() -> Result<Vec<Edit>, ConfigRejection> {
    let mut edits = vec![Edit::SetApplication {
        name: Application::new("shop")?,
        state: ApplicationState::default(),
        base: None,
    }];
    let mut parent = None;
    for name in ENVIRONMENTS {
        let name = Environment::new(name)?;
        let state = EnvironmentState {
            parent: parent.replace(name.clone()),
            ..EnvironmentState::default()
        };
        edits.push(Edit::SetEnvironment { name, state, base: None });
    }
    edits.extend(set_maximum(NUMBER_MAX)?);
    edits.push(Edit::Schema(SchemaEdit::Bind {
        layer: layer("defaults")?,
        to: SchemaRef::parse("limits")?,
        base: None,
    }));
    Ok(edits)
}

/// Sets the maximum in the schema.
fn set_maximum(maximum: u64) -> Result<Vec<Edit>, ConfigRejection> {
    let source = format!(r#"{{"properties":{{"max":{{"type":"integer","maximum":{maximum}}}}}}}"#);
    Ok(vec![Edit::Schema(SchemaEdit::Put {
        name: SchemaName::new("limits")?,
        source: source.into(),
        compatibility: None,
        base: None,
    })])
}

/// Sets the number in a random layer of the document.
fn set_number(rng: &mut SeededRng) -> Result<Vec<Edit>, ConfigRejection> {
    let places = ["defaults", "environment/base", "environment/dev", "environment/prod"];
    let text = format!(r#"{{"max":{}}}"#, rng.below(NUMBER_MAX));
    Ok(vec![Edit::SetContent {
        layer: layer(rng.one_of(&places).copied().unwrap_or("defaults"))?,
        content: json::read(text.as_bytes())
            .map_err(|_| ConfigRejection::Incomplete { what: "content" })?,
        source: None,
        base: None,
    }])
}

/// Returns the effective document in each environment and the maximum in its schema, all from one view.
pub fn effective_documents(view: &dyn View) -> Vec<EffectiveDocument> {
    let Some(maximum) = schema_maximum(view) else {
        return vec![];
    };
    let effective = |environment: &'static str| {
        Some(EffectiveDocument {
            revision: view.revision(),
            environment,
            number: document_number(view, environment)?,
            maximum,
        })
    };
    ENVIRONMENTS.into_iter().filter_map(effective).collect()
}

/// The maximum in the schema; `None` if the configuration does not exist yet.
fn schema_maximum(view: &dyn View) -> Option<i64> {
    let schema = SchemaRef::parse("limits").ok()?;
    let answered = answer(Call::new(view, &Principal::Anonymous, 0), &Schema { schema }).ok()?;
    number_after(&answered.content.source, "\"maximum\":")
}

/// The number in the effective document; `None` if the configuration does not exist yet.
fn document_number(view: &dyn View, environment: &str) -> Option<i64> {
    let target =
        Target { environment: Some(Environment::new(environment).ok()?), ..Target::default() };
    let (application, document) = (Application::new("shop").ok()?, Document::new("limits").ok()?);
    let query = Effective::now(&application, &document, &target);
    let answered = answer(Call::new(view, &Principal::Anonymous, 0), &query).ok()?;
    number_after(&json::write(&answered.content.value), "\"max\":")
}

fn number_after(text: &str, name: &str) -> Option<i64> {
    let (_, rest) = text.split_once(name)?;
    let digits = rest.trim_start();
    let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
    digits.get(..end)?.parse().ok()
}

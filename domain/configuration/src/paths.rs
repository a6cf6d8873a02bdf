//! Permission paths: the names of configuration in grants.
//!
//! Permissions on configuration are on paths in the space `config`. A path starts with the place, because the most
//! common question is who may change `prod`:
//!
//! ```text
//!   <place>/<application>/<document>      defaults/checkout/limits      environment/prod/checkout/limits
//!                                         profile/gold/*/limits         labels/tier=canary/checkout/limits
//!   environment/<name>   application/<name>   freeze/<name>   label/<name>          the objects themselves
//!   schema/<name>   binding/<place>/<application>/<document>   keys/<key>           schemas and their bindings
//!   credentials/defaults   credentials/environment/<name>                           the setting for credentials
//!   token/<application>/<name>                                                      tokens of this kind
//!   alert/<application>                                                             alerts and silences
//!   secret/defaults/<application>/<name>   secret/environment/prod/<application>/<name>          secrets
//! ```
//!
//! `*` stands for content of all applications. A grant on the path `environment/dev` covers everything in `dev`. These
//! paths are used for permissions only; rows are stored under other keys ([`crate::key`]).

use meridian_access::Caller;
use meridian_access::decide::{Decision, decide};
use meridian_core::key::{KeyRange, Space};
use meridian_core::requirement::{Requirement, Target};
use meridian_core::verb::Verb;

use crate::key::{Key, KeySelector};
use crate::layer::{self, Layer, Place};
use crate::name::{Application, Document, Environment, SecretName};
use crate::switch::Switch;

/// Requires a verb on a path.
pub fn path(verb: Verb, path: String) -> Requirement {
    let on = Target::Keys { space: Space::CONFIG, range: KeyRange::single(path.into()) };
    Requirement { verb, target: on }
}

/// The permission path of the content of a layer.
pub fn layer_path(layer: &Layer) -> String {
    let application = layer.application.as_ref().map_or("*", |name| name.as_str());
    format!("{}/{application}/{}", layer.place, layer.document)
}

/// The layer of one application that has this permission path.
pub fn layer_of_path(path: &str) -> Option<Layer> {
    let (rest, document) = path.rsplit_once('/')?;
    let (place, application) = rest.rsplit_once('/')?;
    Some(Layer {
        application: Some(Application::new(application).ok()?),
        document: Document::new(document).ok()?,
        place: Place::parse(place).ok()?,
    })
}

/// The permission path of a row; `None` for rows without one.
pub fn row_path(key: &Key) -> Option<String> {
    Some(match key {
        Key::Content(layer) | Key::Switch(Switch { layer, .. }) => layer_path(layer),
        Key::Application(name) => format!("application/{name}"),
        Key::Environment(name) | Key::Refusals(name) => format!("environment/{name}"),
        Key::Exchange => "environment".into(),
        Key::Setting { path, .. } => path.to_string(),
        Key::Freeze(name) => format!("freeze/{name}"),
        Key::Retention => "history".into(),
        Key::Label(name) => format!("label/{name}"),
        Key::Binding(layer) => binding_path(layer),
        Key::RawBinding(keys) => keys_path(keys),
        Key::Schema(name) | Key::SchemaVersion(name, _) => format!("schema/{name}"),
        Key::Secret(name) => secret_path(name),
        Key::Detection(None) => "credentials/defaults".into(),
        Key::Detection(Some(name)) => format!("credentials/environment/{name}"),
        Key::History { .. }
        | Key::LayerState(..)
        | Key::Applied { .. }
        | Key::Exception { .. }
        | Key::Waiting(_)
        | Key::Withdrawal
        | Key::Rollout(_)
        | Key::EndedRollout { .. }
        | Key::PastSteps(_)
        | Key::Reference { .. } => return None,
    })
}

/// The application to which a row belongs; `None` if all share it.
pub fn application_of(key: &Key) -> Option<Application> {
    match key {
        Key::Content(layer) | Key::Binding(layer) | Key::Switch(Switch { layer, .. }) => {
            layer.application.clone()
        }
        Key::Application(name) => Some(name.clone()),
        Key::Secret(name) => Some(name.application.clone()),
        Key::Setting { path, .. } => match secret_of_path(path) {
            Some(name) => Some(name.application),
            None => layer_of_path(path)?.application,
        },
        _ => None,
    }
}

/// The environment to which a row belongs; `None` if all share it.
pub fn environment_of(key: &Key) -> Option<&Environment> {
    match key {
        Key::Environment(name)
        | Key::Refusals(name)
        | Key::Detection(Some(name))
        | Key::Secret(SecretName { environment: Some(name), .. })
        | Key::Content(Layer { place: Place::Environment(name), .. })
        | Key::Switch(Switch { layer: Layer { place: Place::Environment(name), .. }, .. })
        | Key::Binding(Layer { place: Place::Environment(name), .. }) => Some(name),
        _ => None,
    }
}

/// The permission path of a secret. A grant on documents never covers secrets.
pub fn secret_path(name: &SecretName) -> String {
    let place = match &name.environment {
        Some(environment) => Place::Environment(environment.clone()),
        None => Place::Defaults,
    };
    format!("secret/{place}/{}/{}", name.application, name.key)
}

/// The secret that has this permission path.
pub fn secret_of_path(path: &str) -> Option<SecretName> {
    if let Some(name) = path.strip_prefix("secret/defaults/") {
        return SecretName::parse(name).ok();
    }
    let (environment, name) = path.strip_prefix("secret/environment/")?.split_once('/')?;
    format!("{name}@{environment}").parse().ok()
}

pub fn binding_path(layer: &Layer) -> String {
    format!("binding/{}", layer_path(layer))
}

pub fn keys_path(keys: &KeySelector) -> String {
    format!("keys/{}", String::from_utf8_lossy(&keys.key))
}

/// Requires a verb on all paths.
pub fn everything(verb: Verb) -> Requirement {
    below(verb, String::new())
}

/// Requires a verb on everything below a path that ends in `/`.
pub fn below(verb: Verb, path: String) -> Requirement {
    let on = Target::Keys { space: Space::CONFIG, range: KeyRange::prefix(path.into()) };
    Requirement { verb, target: on }
}

/// Requires a verb on any path.
pub fn any_key(verb: Verb) -> Requirement {
    let on = Target::AnyKey { space: Space::CONFIG };
    Requirement { verb, target: on }
}

/// A requirement to read that `evaluate` satisfies as well: programs that may only evaluate flags report on them.
pub fn read_or_evaluate(caller: Option<&Caller>, read: Requirement) -> Requirement {
    let evaluate = Requirement { verb: Verb::Evaluate, target: read.target.clone() };
    let may_evaluate = caller.is_some_and(|caller| {
        let decision = decide(&caller.rights, std::slice::from_ref(&evaluate), None);
        matches!(decision, Decision::Allowed { .. })
    });
    if may_evaluate { evaluate } else { read }
}

/// What a program needs to report that it uses an effective document.
pub fn report_on(
    caller: Option<&Caller>,
    application: &Application,
    document: &Document,
    target: &layer::Target,
) -> Requirement {
    let read = path(Verb::Read, effective_path(application, document, target));
    if document.as_str() == meridian_flags::DOCUMENT {
        read_or_evaluate(caller, read)
    } else {
        read
    }
}

/// The permission path of an effective document.
pub fn effective_path(
    application: &Application,
    document: &Document,
    target: &layer::Target,
) -> String {
    let place = place_of(target);
    format!("{place}/{application}/{document}")
}

/// The place that represents an effective document in permission paths.
pub fn place_of(target: &layer::Target) -> Place {
    match &target.environment {
        Some(name) => Place::Environment(name.clone()),
        None => Place::Defaults,
    }
}

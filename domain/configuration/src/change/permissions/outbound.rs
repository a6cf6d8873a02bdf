//! The permissions for documents that make the cluster contact outside services.
//!
//! They follow from the effective documents after a change, not from its edits, because references, inheritance and reverts lead to the
//! same result.
//!
//! | the caller | needs |
//! |---|---|
//! | changes `receivers`, or a document with queries | [`endpoint_permission`] for each endpoint that it uses afterwards |
//! | becomes an author of `receivers` | `reveal` on each secret in a `credentialRef` |
//!
//! The leader checks the authors again before it sends a secret. The check here keeps a change from stopping notifications unnoticed.

use std::collections::BTreeSet;

use meridian_access::compile::CompiledRights;
use meridian_access::decide::is_allowed;
use meridian_core::key::KeyRange;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::verb::Verb;

use crate::authors::contributions;
use crate::change::impact::affected_documents::{AffectedDocuments, Extent};
use crate::change::impact::affected_environments::Sides;
use crate::change::set::{ChangeSet, Edit};
use crate::change::waiting::planned_revert;
use crate::key;
use crate::layer::{Place, Target};
use crate::name::{Document, Environment, SecretName};
use crate::paths::{below, path, secret_path};
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader};
use crate::reference::ValueLocation;
use crate::resolve::Resolver;
use crate::row::WriteStamp;
use crate::validation::purpose::Purpose;
use crate::value::Value;

pub use meridian_alert_rules::DEFAULT_ENDPOINT;

/// The documents that lead to queries as soon as they are stored.
pub(crate) const QUERYING: [Purpose; 4] =
    [Purpose::AlertRules, Purpose::ServiceLevels, Purpose::PredictiveScaling, Purpose::KeyFigures];

/// The maximum number of values in these documents that one change can affect.
const VALUES_MAX: usize = 10_000_000;

/// The part of `notification-channels` that names endpoints and secrets.
pub fn receivers() -> Pointer {
    Pointer::root().child("receivers")
}

/// The secret that a receiver in an environment names, such as `shop/key` or `shop/key@prod`.
pub fn credential(name: &str, environment: Option<&Environment>) -> Option<SecretName> {
    let name: SecretName = name.parse().ok()?;
    Some(if name.environment.is_some() { name } else { name.at(environment.cloned()) })
}

/// The permission to have a secret sent to a service. Whoever has an account at the service can see it there.
pub fn secret_permission(name: &SecretName) -> Requirement {
    path(Verb::Reveal, secret_path(name))
}

/// The permission for every use of an endpoint: `write` or `apply` on `endpoint/NAME`, so editors and operators of the whole tenant have it.
pub fn endpoint_permission(rights: Option<&CompiledRights>, name: &str) -> Requirement {
    write_or_apply(rights, |verb| path(verb, format!("endpoint/{name}")))
}

fn all_endpoints(rights: &CompiledRights) -> Requirement {
    write_or_apply(Some(rights), |verb| below(verb, "endpoint/".into()))
}

fn write_or_apply(
    rights: Option<&CompiledRights>,
    with: impl Fn(Verb) -> Requirement,
) -> Requirement {
    let may_write = rights.is_some_and(|rights| is_allowed(rights, &[with(Verb::Write)]));
    with(if may_write { Verb::Write } else { Verb::Apply })
}

/// Adds the permissions for the requests that a change causes.
pub(crate) fn require(
    reader: &RowReader<'_>,
    rights: &CompiledRights,
    set: &ChangeSet,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let has_all_endpoints = is_allowed(rights, &[all_endpoints(rights)]);
    let has_all_secrets = is_allowed(rights, &[below(Verb::Reveal, "secret/".into())]);
    if has_all_endpoints && has_all_secrets || !may_matter(reader, set)? {
        return Ok(());
    }
    // No stored stamp has an empty author, so it marks the values of this change.
    let by = WriteStamp { revision: 0, author: "".into(), at_ms: 0, change: set.id.clone() };
    let mut draft = Draft::over(reader);
    // If the edits are impossible, so is the change: its plan gives the reason.
    if planned_revert::apply_for_permissions(&mut draft, set, &by).is_err() {
        return Ok(());
    }
    let before = Resolver::new(reader).with_values_max(VALUES_MAX);
    let after = Resolver::new(&draft).with_values_max(VALUES_MAX);
    if after.environments()?.len() > limits::ENVIRONMENTS_MAX {
        return Ok(());
    }
    let mut uses = Uses::default();
    let sides = Sides { before: &before, after: &after };
    for ((application, document), environments) in AffectedDocuments::find(
        &draft,
        sides,
        &[],
        Extent { counts_authors: true, ..Extent::default() },
    )?
    .targets
    {
        let Some(purpose) = purpose_of(&document) else { continue };
        let is_channels = purpose == Purpose::NotificationChannels;
        if is_channels || !has_all_endpoints {
            let pointer = if is_channels { receivers() } else { Pointer::root() };
            let at = ValueLocation { application, document, pointer };
            for environment in environments.iter().cloned() {
                let target = Target { environment, ..Target::default() };
                uses.add(&before, &after, purpose, at.clone(), &target)?;
            }
        }
    }
    required.extend(endpoint_permissions(rights, &uses.endpoints));
    required.extend(uses.secrets.iter().map(secret_permission));
    Ok(())
}

/// The permissions for endpoints. `None` stands for one whose name is not certain.
pub(crate) fn endpoint_permissions<'e>(
    rights: &CompiledRights,
    endpoints: impl IntoIterator<Item = &'e Option<String>>,
) -> Vec<Requirement> {
    let each = endpoints.into_iter().map(|name| match name {
        Some(name) => endpoint_permission(Some(rights), name),
        None => all_endpoints(rights),
    });
    each.collect()
}

/// Whether a document with this name can have queries.
pub(crate) fn has_queries(document: &Document) -> bool {
    purpose_of(document).is_some_and(|purpose| QUERYING.contains(&purpose))
}

/// The endpoints that the content of such a document queries.
pub(crate) fn queried_endpoints(document: &Document, content: &Value) -> Vec<Option<String>> {
    purpose_of(document).map(|purpose| endpoints_of(purpose, content)).unwrap_or_default()
}

/// What the caller answers for after a change.
#[derive(Default)]
struct Uses {
    /// `None` stands for an endpoint whose name is not certain.
    endpoints: BTreeSet<Option<String>>,
    secrets: BTreeSet<SecretName>,
}

impl Uses {
    fn add(
        &mut self,
        before: &Resolver<'_>,
        after: &Resolver<'_>,
        purpose: Purpose,
        at: ValueLocation,
        target: &Target,
    ) -> Result<(), Rejection> {
        let effective = match after.effective(&at.application, &at.document, target) {
            Ok(Some(effective)) => effective,
            Err(rejection) if after.values() > VALUES_MAX => return Err(rejection),
            // The cluster does not use a document that cannot be resolved.
            Ok(None) | Err(_) => return Ok(()),
        };
        let Some(part) = effective.template.at(&at.pointer) else { return Ok(()) };
        let existed = before.check_target(&at.application, target).is_ok();
        let earlier = before.effective(&at.application, &at.document, target).ok().flatten();
        let differs = earlier.is_none_or(|earlier| earlier.template.at(&at.pointer) != Some(part));
        let written = contributions(after, at, target)?;
        let is_author = written.iter().any(|value| value.stamp.author.is_empty());
        // A new application or environment inherits what was checked elsewhere. A profile may not have applied anywhere.
        let has_profile =
            written.iter().any(|value| matches!(value.layer.place, Place::Profile(_)));
        if is_author || differs && (existed || has_profile) {
            self.endpoints.extend(endpoints_of(purpose, part));
        }
        if is_author && purpose == Purpose::NotificationChannels {
            self.secrets.extend(secrets_of(part, target.environment.as_ref()));
        }
        Ok(())
    }
}

/// The purpose of a document that leads to requests.
fn purpose_of(document: &Document) -> Option<Purpose> {
    let mut all = QUERYING.into_iter().chain([Purpose::NotificationChannels]);
    all.find(|purpose| purpose.schema() == document.as_str())
}

/// Whether a change can affect one of the documents. Most changes cannot, and need no draft here.
fn may_matter(reader: &RowReader<'_>, set: &ChangeSet) -> Result<bool, Rejection> {
    for edit in &set.edits {
        let layer = match edit {
            Edit::SetContent { layer, .. }
            | Edit::SetPath { layer, .. }
            | Edit::UnsetPath { layer, .. }
            | Edit::RemoveContent { layer, .. } => layer,
            Edit::SetEnvironment { .. }
            | Edit::SetApplication { .. }
            | Edit::Revert { .. }
            | Edit::Restore { .. }
            | Edit::RestorePart { .. } => return Ok(true),
            Edit::RemoveEnvironment { .. }
            | Edit::RemoveApplication { .. }
            | Edit::SetFreeze { .. }
            | Edit::RemoveFreeze { .. }
            | Edit::KeepHistory { .. }
            | Edit::SetLabel { .. }
            | Edit::RemoveLabel { .. }
            | Edit::Schema(_)
            | Edit::RefuseExceptions { .. }
            | Edit::AllowExchange { .. }
            | Edit::Prepared(_)
            | Edit::RemoveSecret { .. }
            | Edit::SetSecret(_) => continue,
        };
        if layer.application.is_none() || purpose_of(&layer.document).is_some() {
            return Ok(true);
        }
        for owner in [None, layer.application.as_ref()] {
            if !reader
                .batch(KeyRange::prefix(key::references(owner, &layer.document)), 1)?
                .is_empty()
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn elements(list: &Value) -> &[Value] {
    match list {
        Value::List(elements) => elements,
        _ => &[],
    }
}

fn text<'v>(object: &'v Value, field: &str) -> Option<&'v str> {
    match object.as_object()?.get(field)? {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

fn secrets_of(receivers: &Value, environment: Option<&Environment>) -> Vec<SecretName> {
    let names = elements(receivers).iter().filter_map(|each| text(each, "credentialRef"));
    names.filter_map(|name| credential(name.strip_prefix("secret://")?, environment)).collect()
}

/// The endpoints that a document uses, or its `receivers`. If in doubt, it names too many.
fn endpoints_of(purpose: Purpose, part: &Value) -> Vec<Option<String>> {
    if purpose == Purpose::NotificationChannels {
        let name = |each| text(each, "endpoint").or_else(|| text(each, "name")).map(str::to_owned);
        return elements(part).iter().map(name).collect();
    }
    let named = text(part, "endpoint").filter(|_| purpose != Purpose::KeyFigures);
    let named = named.unwrap_or(DEFAULT_ENDPOINT);
    if part.as_object().is_none() {
        return vec![None];
    }
    if purpose == Purpose::AlertRules {
        return vec![Some(named.to_owned())];
    }
    let query = if purpose == Purpose::ServiceLevels { "totalQuery" } else { "query" };
    let (mut found, mut open) = (vec![], vec![part]);
    while let Some(value) = open.pop() {
        // The readers also accept an object as the list of its values, so any list in a list may contain a query.
        let has_list = elements(value).iter().any(|element| matches!(element, Value::List(_)));
        if has_list || text(value, query).is_some() {
            found.push(Some(named.to_owned()));
        }
        open.extend(elements(value));
        let Some(object) = value.as_object() else { continue };
        // An indicator of OpenSLO names its own source.
        if let Some(ratio) = object.get("ratioMetric") {
            let source = ratio.at(&Pointer::root().child("total").child("metricSource"));
            let name = source.and_then(|source| text(source, "metricSourceRef"));
            found.push(Some(name.unwrap_or(DEFAULT_ENDPOINT).to_owned()));
        }
        open.extend(object.iter().map(|(_, member)| member));
    }
    found
}

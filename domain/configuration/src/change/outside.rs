//! The permissions for documents that make the cluster contact outside services.
//!
//! They follow from the effective documents after a change, not from its edits, because references, inheritance and reverts lead to the
//! same result.
//!
//! | the caller | needs |
//! |---|---|
//! | becomes an author of `receivers` | `reveal` on each secret in a `credentialRef` |
//!
//! The leader checks the authors again before it sends a secret. The check here keeps a change from stopping notifications unnoticed.

use std::collections::BTreeSet;

use meridian_access::compile::CompiledRights;
use meridian_access::decide::is_allowed;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::verb::Verb;

use crate::authors::contributions;
use crate::change::affected_documents::AffectedDocuments;
use crate::change::draft;
use crate::change::set::{ChangeSet, Edit};
use crate::key;
use crate::layer::Target;
use crate::name::{Document, Environment, SecretName};
use crate::paths::{below, path, secret_path};
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::reference::ValueLocation;
use crate::resolve::Resolver;
use crate::row::WriteStamp;
use crate::validation::purpose::Purpose;
use crate::value::Value;

/// The documents that lead to requests as soon as they are stored.
const PURPOSES: [Purpose; 1] = [Purpose::NotificationChannels];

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

/// Adds the permissions for the requests that a change causes.
pub(super) fn require(
    reader: &RowReader<'_>,
    rights: &CompiledRights,
    set: &ChangeSet,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    if is_allowed(rights, &[below(Verb::Reveal, "secret/".into())]) || !may_matter(reader, set)? {
        return Ok(());
    }
    // No stored stamp has an empty author, so it marks the values of this change.
    let by = WriteStamp { revision: 0, author: "".into(), at_ms: 0, change: set.id.clone() };
    let mut draft = Draft::over(reader);
    // If the edits are impossible, so is the change: its plan gives the reason.
    if draft::apply_each(&mut draft, &set.edits, &by).is_err() {
        return Ok(());
    }
    let before = Resolver::new(reader).with_values_max(VALUES_MAX);
    let after = Resolver::new(&draft).with_values_max(VALUES_MAX);
    if after.environments()?.len() > limits::ENVIRONMENTS_MAX {
        return Ok(());
    }
    let mut secrets = BTreeSet::new();
    for (application, document, environment) in
        AffectedDocuments::find(&draft, &before, &after, &[])?.targets
    {
        if purpose_of(&document).is_none() {
            continue;
        }
        let target = Target { environment, ..Target::default() };
        let effective = match after.effective(&application, &document, &target) {
            Ok(Some(effective)) => effective,
            Err(rejection) if after.values() > VALUES_MAX => return Err(rejection),
            // The cluster does not use a document that cannot be resolved.
            Ok(None) | Err(_) => continue,
        };
        let at = ValueLocation { application, document, pointer: receivers() };
        let Some(part) = effective.template.at(&at.pointer) else { continue };
        let written = contributions(&after, at, &target)?;
        if written.iter().any(|value| value.stamp.author.is_empty()) {
            secrets.extend(secrets_of(part, target.environment.as_ref()));
        }
    }
    required.extend(secrets.iter().map(secret_permission));
    Ok(())
}

fn purpose_of(document: &Document) -> Option<Purpose> {
    PURPOSES.into_iter().find(|purpose| purpose.schema() == document.as_str())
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
            | Edit::Restore { .. } => return Ok(true),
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
            | Edit::SetSecret(_) => continue,
        };
        if layer.application.is_none() || purpose_of(&layer.document).is_some() {
            return Ok(true);
        }
        for owner in [None, layer.application.as_ref()] {
            if !reader.scan(&key::references(owner, &layer.document))?.is_empty() {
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

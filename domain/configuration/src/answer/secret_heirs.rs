//! Who reads a secret of an environment through its descendants.
//!
//! A permission names the environment for which a secret is read, and not the one that stores it. So
//! the readers of a child read its parent's value, but only as long as the child inherits it.

use std::sync::Arc;

use meridian_access::change::HolderList;
use meridian_access::query::Holders;
use meridian_access::request::{Call, Read};
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Target;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::change::history::past_state::PastState;
use crate::layer;
use crate::name::{Environment, SecretName};
use crate::paths::secret_of_path;
use crate::reader::RowReader;
use crate::resolve::Resolver;
use crate::secret::resolve::{AppliedSecret, Candidate, DocumentSecrets, candidates, nearest};

/// Whether an environment gets the value of `secret`: it is below its place, and nothing between them
/// overrides it. `all` are the values of that name.
fn inherits(
    resolver: &Resolver<'_>,
    all: &[Candidate],
    heir: &Environment,
    secret: &SecretName,
) -> Result<bool, Rejection> {
    let mut lineage = resolver.lineage_if_exists(Some(heir))?.unwrap_or_default();
    let mut places = lineage.iter().map(Some).chain(std::iter::once(None));
    let Some(distance) = places.position(|it| it == secret.environment.as_ref()) else {
        return Ok(false);
    };
    lineage.truncate(distance);
    Ok(nearest(all, &lineage).is_none_or(|(name, ..)| name.environment.is_none()))
}

/// Finds [`DocumentSecrets::no_longer_inherited`] and [`DocumentSecrets::forgotten`] if a document
/// was resolved for the past.
pub(super) fn secrets_at(
    view: &dyn View,
    state: Option<&PastState<'_>>,
    target: &layer::Target,
    secrets: Option<Arc<DocumentSecrets>>,
) -> Result<Option<Arc<DocumentSecrets>>, Rejection> {
    let (Some(past), Some(state)) = (&secrets, state) else {
        return Ok(secrets);
    };
    let (reader, mut marked) = (RowReader::of(view), DocumentSecrets::clone(past));
    let resolver = Resolver::new(&reader);
    let lineage = Resolver::new(&state.reader()).lineage(target.environment.as_ref())?;

    for AppliedSecret { name, .. } in &past.secrets {
        if let Some(heir) = &target.environment
            && name.environment.as_ref().is_some_and(|owner| owner != heir)
            && !inherits(&resolver, &candidates(&reader, name)?, heir, name)?
        {
            marked.no_longer_inherited.push(name.clone());
        }
        if !state.is_known(&lineage, name)? {
            marked.forgotten.push(name.clone());
        }
    }
    Ok(Some(Arc::new(marked)))
}

/// Lists the holders of permissions, with those who may reveal the same secrets where they are inherited.
pub fn holders_with_heirs(call: Call<'_>, holders: &Holders) -> Result<HolderList, Rejection> {
    let revealed_at = match &holders.on {
        Target::Keys { space: Space::CONFIG, range } if holders.verbs.contains(&Verb::Reveal) => {
            in_heirs(call.view, range)?
        }
        _ => vec![],
    };
    Holders { revealed_at, ..holders.clone() }.answer(call)
}

/// The paths that some secrets have in the environments that can inherit them.
fn in_heirs(view: &dyn View, range: &KeyRange) -> Result<Vec<Target>, Rejection> {
    let start = std::str::from_utf8(&range.start).unwrap_or_default();
    let reader = RowReader::of(view);
    let resolver = Resolver::new(&reader);
    let (own, heirs) = match start.split('/').collect::<Vec<_>>().as_slice() {
        ["secret", "defaults", ..] => {
            let all = resolver.environments()?.into_iter().map(|(name, _)| name);
            ("secret/defaults".to_owned(), all.collect())
        }
        ["secret", "environment", name, ..] => {
            let Ok(owner) = Environment::new(name) else { return Ok(vec![]) };
            (format!("secret/environment/{owner}"), resolver.with_descendants(&owner)?)
        }
        _ => return Ok(vec![]),
    };

    let secret = secret_of_path(start);
    let all = secret.as_ref().map(|it| candidates(&reader, it)).transpose()?.unwrap_or_default();
    let mut found = vec![];
    for heir in heirs {
        if let Some(secret) = &secret
            && !inherits(&resolver, &all, &heir, secret)?
        {
            continue;
        }
        let moved = |key: &[u8]| {
            let rest = key.strip_prefix(own.as_bytes())?;
            Some([format!("secret/environment/{heir}").as_bytes(), rest].concat().into())
        };
        let end = match &range.end {
            RangeEnd::Before(end) => moved(end).map(RangeEnd::Before),
            other => Some(other.clone()),
        };
        let range = moved(&range.start).zip(end).map(|(start, end)| KeyRange { start, end });
        found.extend(range.map(|range| Target::Keys { space: Space::CONFIG, range }));
    }
    Ok(found)
}

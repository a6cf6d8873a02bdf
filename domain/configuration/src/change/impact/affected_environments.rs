//! The environments that a draft reaches apart from its documents: by their own rows, by secrets, and by settings.
//!
//! ```text
//!   changed row                        reached environments
//!   an environment, its layers         this one
//!   its parent, approvals, bindings    this one and its descendants
//!     or refused exceptions
//!   another binding that exists        all
//!   a freeze window that is removed,   those that it would have frozen
//!     shortened or moved
//!   a secret, the parent of an         those that get another version
//!     environment
//!   the setting for credentials        those in which it becomes weaker
//!   a shorter retention of history,    all
//!     the agreement to an exchange
//!   a label that is moved or deleted   those of its programs (`label_effects`)
//!   a setting of another feature       those that get its secret or its layer, or all
//! ```

use std::collections::BTreeSet;

use meridian_core::rejection::Rejection;
use meridian_secret_value::{Label, Selector, Versions};

use crate::change::impact::environment_rows;
use crate::change::switches;
use crate::key::{Key, RowKind};
use crate::layer::{Layer, Place};
use crate::name::{Environment, SecretName};
use crate::paths::{layer_of_path, secret_of_path};
use crate::reader::{Draft, Rows};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::row::{EnvironmentState, FreezeState, RetentionState};
use crate::secret::detection::{self, DetectionMode};
use crate::secret::resolve::{AppliedSecret, Candidate, candidates, nearest};

/// A secret of which an environment gets another version. Programs can read it directly, also if no document refers to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretEffect {
    /// Without an environment.
    pub name: SecretName,
    /// `None`: readers without an environment.
    pub environment: Option<Environment>,
    pub before: Option<AppliedSecret>,
    pub after: Option<AppliedSecret>,
}

/// The resolvers for the rows before and after a draft.
#[derive(Clone, Copy)]
pub(crate) struct Sides<'s, 'r> {
    pub before: &'s Resolver<'r>,
    pub after: &'s Resolver<'r>,
}

/// All environments before or after a draft. `None`: readers without an environment.
pub(crate) fn all_environments(
    Sides { before, after }: Sides<'_, '_>,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    let mut found = BTreeSet::from([None]);
    for resolver in [before, after] {
        found.extend(resolver.environments()?.into_iter().map(|(name, _)| Some(name)));
    }
    Ok(found)
}

/// An environment with its descendants before or after a draft.
pub(crate) fn with_descendants(
    Sides { before, after }: Sides<'_, '_>,
    name: &Environment,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    let mut found = BTreeSet::from([Some(name.clone())]);
    for resolver in [before, after] {
        found.extend(resolver.with_descendants(name)?.into_iter().map(Some));
    }
    Ok(found)
}

/// The freeze window with this key, if a draft takes away a part of it that is not over.
pub(crate) fn weakened_freeze(
    draft: &Draft<'_, '_>,
    key: &Key,
) -> Result<Option<FreezeState>, Rejection> {
    let (old, new): (Option<FreezeState>, _) = (draft.stored().state(key)?, draft.state(key)?);
    Ok(old.filter(|old| !old.is_kept_by(new.as_ref(), draft.at_ms)))
}

/// The environments that a draft reaches by its rows and settings.
pub(crate) fn by_rows(
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    let mut found = BTreeSet::new();
    let keys =
        draft.changed().map(|(key, _)| key).chain(draft.settings().iter().map(|row| &row.key));
    for key in keys {
        let key = Key::decode(key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
        match &key {
            Key::Environment(name) if keeps_parent_and_approvals(draft, &key)? => {
                found.insert(Some(name.clone()));
            }
            Key::Environment(name) | Key::Refusals(name) => {
                found.extend(with_descendants(sides, name)?);
            }
            Key::Content(layer) => {
                if let Place::Environment(name) = &layer.place {
                    found.insert(Some(name.clone()));
                }
            }
            Key::Switch(switch) => found.extend(switches::reach(draft, sides.after, switch)?),
            Key::Binding(layer) => match &layer.place {
                Place::Environment(name) => found.extend(with_descendants(sides, name)?),
                // A new one reaches the environments that have the document. An existing one also binds future content.
                _ if draft.stored().get(&key)?.is_none() => {}
                _ => found.extend(all_environments(sides)?),
            },
            Key::Freeze(_) => match weakened_freeze(draft, &key)?.map(|old| old.environment) {
                Some(Some(name)) => found.extend(with_descendants(sides, &name)?),
                Some(None) => found.extend(all_environments(sides)?),
                None => {}
            },
            Key::Detection(_) => found.extend(with_weaker_detection(draft, sides)?),
            Key::Retention if !shortens_history(draft)? => {}
            Key::Retention | Key::Exchange => found.extend(all_environments(sides)?),
            Key::Setting { path, .. } => found.extend(of_setting(draft, sides, path)?),
            // These reach environments through documents and secrets, or not at all.
            Key::Application(_)
            | Key::Schema(_)
            | Key::SchemaVersion(..)
            | Key::RawBinding(_)
            | Key::Secret(_)
            | Key::PastSteps(_)
            | Key::Reference { .. }
            | Key::Label(_)
            | Key::Applied { .. }
            | Key::History { .. }
            | Key::LayerState(..)
            | Key::Exception { .. }
            | Key::Waiting(_)
            | Key::Withdrawal
            | Key::Rollout(_)
            | Key::EndedRollout { .. } => {}
        }
    }
    Ok(found)
}

/// Whether a draft leaves alone what the descendants of an environment get apart from documents. A new one has none.
fn keeps_parent_and_approvals(draft: &Draft<'_, '_>, key: &Key) -> Result<bool, Rejection> {
    let part = |state: EnvironmentState| (state.parent, state.approvals);
    let old = draft.stored().state(key)?.map(part);
    Ok(old.is_none() || old == draft.state(key)?.map(part))
}

/// The environments that a setting with this permission path reaches.
fn of_setting(
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
    path: &str,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    if let Some(name) = secret_of_path(path) {
        return Ok(served_by(draft, &name)?.into_iter().collect());
    }
    if let Some(Layer { place: Place::Environment(name), .. }) = layer_of_path(path) {
        return with_descendants(sides, &name);
    }
    match path.strip_prefix("secret/environment/").and_then(|rest| rest.split_once('/')) {
        Some((name, _)) => with_descendants(sides, &Environment::new(name)?),
        None => all_environments(sides),
    }
}

/// The new environments that have neither layers, profiles nor secrets of their own, nor a new parent with some.
pub(crate) fn without_own_rows(
    draft: &Draft<'_, '_>,
    secrets: &[SecretEffect],
) -> Result<BTreeSet<Environment>, Rejection> {
    let sources = secrets.iter().filter_map(|secret| secret.after.as_ref());
    let mut with_own: BTreeSet<_> = sources.filter_map(|it| it.name.environment.clone()).collect();
    let mut new = BTreeSet::new();
    for (key, held) in draft.changed() {
        match (Key::decode(key), held) {
            (Some(key @ Key::Environment(_)), _) if draft.stored().get(&key)?.is_some() => {}
            (Some(Key::Environment(name)), Some(held)) => {
                if !held.state::<EnvironmentState>()?.profiles.is_empty() {
                    with_own.insert(name.clone());
                }
                new.insert(name);
            }
            (Some(Key::Content(layer) | Key::Binding(layer)), _) => {
                if let Place::Environment(name) = layer.place {
                    with_own.insert(name);
                }
            }
            _ => {}
        }
    }
    let (resolver, mut found) = (Resolver::new(draft), BTreeSet::new());
    for name in &new {
        let lineage = resolver.lineage(Some(name))?;
        if !lineage.iter().any(|one| new.contains(one) && with_own.contains(one)) {
            found.insert(name.clone());
        }
    }
    Ok(found)
}

fn shortens_history(draft: &Draft<'_, '_>) -> Result<bool, Rejection> {
    let before: RetentionState = draft.stored().state(&Key::Retention)?.unwrap_or_default();
    let after: RetentionState = draft.state(&Key::Retention)?.unwrap_or_default();
    // Zero is no limit.
    let is_less = |before: u64, after: u64| after != 0 && (before == 0 || after < before);
    Ok(is_less(before.changes, after.changes) || is_less(before.age_ms, after.age_ms))
}

fn with_weaker_detection(
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
) -> Result<Vec<Option<Environment>>, Rejection> {
    let strength = |rows: &dyn Rows, place: &Place| {
        detection::mode(rows, place).map(|mode| match mode {
            DetectionMode::Off => 0,
            DetectionMode::Warn => 1,
            DetectionMode::Reject | DetectionMode::Seal => 2,
        })
    };
    let mut found = vec![];
    for environment in all_environments(sides)? {
        let place = environment.clone().map_or(Place::Defaults, Place::Environment);
        if strength(draft, &place)? < strength(draft.stored(), &place)? {
            found.push(environment);
        }
    }
    Ok(found)
}

/// The environments that get the value of exactly this secret, or would get it if it had one.
pub fn served_by(
    rows: &dyn Rows,
    name: &SecretName,
) -> Result<Vec<Option<Environment>>, Rejection> {
    let resolver = Resolver::new(rows);
    let known = candidates(rows, name)?;
    let mut found = vec![];
    for environment in all_environments(Sides { before: &resolver, after: &resolver })? {
        let lineage = resolver.lineage(environment.as_ref())?;
        let distance = |from: &SecretName| {
            let mut places = lineage.iter().map(Some).chain([None]);
            places.position(|place| place == from.environment.as_ref())
        };
        let Some(own) = distance(name) else { continue };
        let other = nearest(&known, &lineage).and_then(|(other, ..)| distance(other));
        if other.is_none_or(|other| own <= other) {
            found.push(environment);
        }
    }
    Ok(found)
}

/// The secrets of which environments get another version.
pub(crate) fn secret_effects(
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
) -> Result<Vec<SecretEffect>, Rejection> {
    let names = changed_secrets(draft, sides)?;
    if names.is_empty() {
        return Ok(vec![]);
    }
    let mut places = vec![];
    for environment in all_environments(sides)? {
        let old = sides.before.lineage_if_exists(environment.as_ref())?;
        let new = sides.after.lineage_if_exists(environment.as_ref())?;
        places.push((environment, old, new));
    }
    let mut found = vec![];
    for name in names {
        let (old, new) = (candidates(draft.stored(), &name)?, candidates(draft, &name)?);
        for (environment, old_lineage, new_lineage) in &places {
            let before = applied(&old, old_lineage.as_deref());
            let after = applied(&new, new_lineage.as_deref());
            let id = |side: &Option<AppliedSecret>| side.as_ref().map(|secret| secret.version.id);
            if id(&before) != id(&after) {
                let (name, environment) = (name.clone(), environment.clone());
                found.push(SecretEffect { name, environment, before, after });
            }
        }
    }
    Ok(found)
}

/// The secrets that a draft edits, and those of environments from which others begin or cease to inherit. A secret outlives its
/// environment, so a new environment can have some.
fn changed_secrets(
    draft: &Draft<'_, '_>,
    Sides { before, after }: Sides<'_, '_>,
) -> Result<BTreeSet<SecretName>, Rejection> {
    let (mut names, mut moved) = (BTreeSet::new(), BTreeSet::new());
    for (key, held) in draft.changed() {
        match Key::decode(key) {
            Some(Key::Secret(name)) => drop(names.insert(name.at(None))),
            Some(Key::Environment(name)) if held.is_some() => {
                let key = Key::Environment(name.clone());
                if draft.stored().state::<EnvironmentState>(&key)?.is_none() {
                    moved.insert(name);
                    continue;
                }
                let old = BTreeSet::from_iter(before.lineage(Some(&name))?);
                let new = BTreeSet::from_iter(after.lineage(Some(&name))?);
                moved.extend(old.symmetric_difference(&new).cloned());
            }
            _ => {}
        }
    }
    for owner in &moved {
        for key in environment_rows::keys(draft, RowKind::Secret, owner)? {
            // A secret that was deleted with an earlier environment of this name gives no value.
            let versions: Versions = draft.state(&key)?.unwrap_or_default();
            if let Key::Secret(name) = key
                && versions.labelled(Label::Current).is_some()
            {
                names.insert(name.at(None));
            }
        }
    }
    Ok(names)
}

/// The version that applies to an environment with this lineage.
fn applied(candidates: &[Candidate], lineage: Option<&[Environment]>) -> Option<AppliedSecret> {
    let (name, versions, _) = nearest(candidates, lineage?)?;
    let version = versions.find(Selector::Label(Label::Current)).ok()?.clone();
    Some(AppliedSecret { name: name.clone(), version })
}

//! Secrets: their names, classes and keys, and which environments get them, but never their values.

use std::collections::{BTreeMap, BTreeSet};

use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::name::{Environment, SecretName};
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::resolve::Resolver;
use meridian_configuration::secret::rows::sealed_value;
use meridian_configuration::secret::{Versions, resolve};
use meridian_core::rejection::Rejection;
use meridian_secret_value::{Class, Label, Selector, subject};

use super::forms;
use crate::day::Day;
use crate::facts::{Facts, Secret};

const CURRENT: Selector = Selector::Label(Label::Current);

/// Adds the secrets, and tells each tagged environment which of them it gets.
pub(super) fn read(reader: &RowReader<'_>, facts: &mut Facts) -> Result<(), Rejection> {
    let mut places: BTreeMap<Option<Environment>, Vec<(SecretName, usize)>> = BTreeMap::new();
    for (key, held) in reader.peek(&RowKind::Secret.prefix(), false)? {
        let Key::Secret(name) = key else { continue };
        let versions: Versions = held.state()?;
        let present = versions.present();
        let Some(current) = versions.readable(CURRENT).ok().or(present.last()) else { continue };
        let (mut unsealed, mut keys) = (0, BTreeSet::new());
        for version in present {
            match sealed_value(reader.view(), &name, version.number)? {
                // The key of the subject, which exists as long as the value.
                Some(sealed) if subject::read(&sealed).is_some() => {}
                Some(sealed) if !sealed.is_empty() => _ = keys.insert(version.key.0),
                _ => unsealed += 1,
            }
        }
        places
            .entry(name.environment.clone())
            .or_default()
            .push((name.clone(), facts.secrets.len()));
        facts.secrets.push(Secret {
            id: name.to_string().into(),
            name: forms::in_name(&name.to_string()).0.into(),
            is_credential: current.class == Class::Secret,
            keys,
            unsealed,
            changed: Day::of(current.created_unix_ms),
            rotation_problem: Some("has no rotation"),
        });
    }
    let resolver = Resolver::new(reader);
    for environment in facts.environments.iter_mut().filter(|one| !one.tags.is_empty()) {
        let lineage = resolver.lineage(Some(&Environment::new(&environment.name)?))?;
        let mut candidates: BTreeMap<SecretName, Vec<&(SecretName, usize)>> = BTreeMap::new();
        for place in lineage.iter().cloned().map(Some).chain([None]) {
            for secret in places.get(&place).into_iter().flatten() {
                candidates.entry(secret.0.at(None)).or_default().push(secret);
            }
        }
        for (name, mut same) in candidates {
            if same.len() > 1
                && let Ok(Some(applied)) = resolve::find(reader, &lineage, &name, CURRENT)
            {
                same.retain(|(name, _)| *name == applied.name);
            }
            environment.secrets.extend(same.into_iter().map(|(_, index)| index));
        }
    }
    Ok(())
}

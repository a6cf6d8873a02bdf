//! Copying and renaming secrets.
//!
//! A sealed value is bound to its name and environment, so the member encrypts it again. A copy gets the current value. A renamed
//! secret gets all values as new versions, the current one last, and its old name is deleted so that it can be restored.

use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_secret_value::{Class, Label, Versions};

use super::rewrite::{SECRET_REFERENCE, with_names};
use super::{Copying, Expander, impossible, target_exists};
use crate::change::set::Edit;
use crate::change::set::secret::SecretEdit;
use crate::key::{self, Key};
use crate::layer::Place;
use crate::name::SecretName;
use crate::paths::secret_path;
use crate::reader::Rows as _;
use crate::secret::{SecretRejection, usage};

fn at(name: &SecretName, place: Place) -> Result<SecretName, Rejection> {
    match place {
        Place::Defaults => Ok(name.at(None)),
        Place::Environment(environment) => Ok(name.at(Some(environment))),
        other => {
            Err(impossible(format!("secrets have no value at {other}"), "name an environment")
                .into())
        }
    }
}

fn place_of(name: &SecretName) -> Place {
    name.environment.clone().map_or(Place::Defaults, Place::Environment)
}

impl Expander<'_, '_> {
    pub(super) fn copy_secret(
        &mut self,
        copying: &Copying<SecretName>,
    ) -> Result<String, Rejection> {
        copying.check()?;
        let mut removed = vec![];
        let count = self.secrets.len();
        for (source, versions) in self.stored_secrets(&copying.from)? {
            let Some(place) = copying.target_of(&place_of(&source)) else { continue };
            self.require(&[Verb::Write, Verb::Reveal], &secret_path(&source))?;
            self.copy_versions(copying, &source, &versions, at(&copying.to, place)?)?;
            if copying.renames {
                let expected = versions.labelled(Label::Current);
                removed.push(Edit::RemoveSecret { name: source, expected });
            }
        }
        if self.secrets.len() == count {
            let name = at(&copying.from, copying.first_place())?;
            self.require(&[Verb::Write, Verb::Reveal], &secret_path(&name))?;
            return Err(SecretRejection::NotFound { name: name.to_string() }.into());
        }
        if copying.places.is_none() {
            self.check_no_other_values(copying, count)?;
        }
        let (old, new) = (copying.from.to_string(), copying.to.to_string());
        if copying.replaces_name() {
            let rename = |name: &str| (name == old).then(|| new.clone());
            for layer in usage::layers(&self.draft, &copying.from)? {
                self.rewrite(&layer, &|content| with_names(content, SECRET_REFERENCE, &rename))?;
            }
        }
        if copying.renames {
            self.found.warnings.push(format!(
                "the values of {old} become new versions of {new}, with new numbers and times; its mask and the permissions on \
                 its name are not moved"
            ));
        }
        removed.into_iter().try_for_each(|edit| self.add(edit))?;
        Ok(copying.summary("secret", ToString::to_string))
    }

    /// The secrets of a name that have a current value, for all environments and for single ones.
    fn stored_secrets(&self, name: &SecretName) -> Result<Vec<(SecretName, Versions)>, Rejection> {
        let mut found = vec![];
        for (key, held) in self.draft.stored().scan(&key::secrets(&name.application, &name.key))? {
            let versions: Versions = held.state()?;
            if let (Key::Secret(name), Some(_)) = (key, versions.labelled(Label::Current)) {
                found.push((name, versions));
            }
        }
        Ok(found)
    }

    fn copy_versions(
        &mut self,
        copying: &Copying<SecretName>,
        source: &SecretName,
        versions: &Versions,
        target: SecretName,
    ) -> Result<(), Rejection> {
        if versions.present().iter().any(|version| version.class != Class::Secret) {
            let why = format!(
                "the secret {source} is personal data, whose erasure would not reach a copy"
            );
            return Err(impossible(
                why,
                "store it under the new name with `meridian secret put --subject`",
            )
            .into());
        }
        self.target_path = Some(secret_path(&target));
        self.require(&[Verb::Write, Verb::Propose], &secret_path(&target))?;
        let key = Key::Secret(target.clone());
        let current = |held: Option<Versions>| held.and_then(|held| held.labelled(Label::Current));
        if current(self.draft.state(&key)?).is_some() && !copying.replaces {
            return Err(target_exists(format!("the secret {target}")));
        }
        let expected = Some(current(self.draft.stored().state(&key)?).unwrap_or_default());
        let has = |label, number| versions.labelled(label) == Some(number);
        let mut copied = versions.present().to_vec();
        copied.retain(|version| {
            has(Label::Current, version.number)
                || (copying.renames && !has(Label::Pending, version.number))
        });
        // The last two get these labels.
        copied.sort_by_key(|version| {
            (has(Label::Current, version.number), has(Label::Previous, version.number))
        });
        for version in copied {
            self.add(Edit::SetSecret(SecretEdit {
                name: target.clone(),
                expected,
                value: None,
                keys: 0,
            }))?;
            self.found.copied.push((source.clone(), version));
        }
        self.secrets.push((source.clone(), target));
        Ok(())
    }

    /// A value that only the target has would hide the copy in its environment. `first` is the position of this transfer's copies.
    fn check_no_other_values(
        &mut self,
        copying: &Copying<SecretName>,
        first: usize,
    ) -> Result<(), Rejection> {
        for (name, _) in self.stored_secrets(&copying.to)? {
            if !self.secrets.iter().skip(first).any(|(_, target)| *target == name) {
                self.require(&[Verb::Write, Verb::Propose, Verb::ReadMeta], &secret_path(&name))?;
                let why = format!("the secret {name} exists, and would not be replaced");
                return Err(impossible(why, "delete it first, or choose another name").into());
            }
        }
        Ok(())
    }
}

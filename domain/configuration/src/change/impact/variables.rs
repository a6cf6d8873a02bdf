//! The environment variables that a write breaks for `meridian run APPLICATION`.
//!
//! The variables are computed as for a start without options, with a stand-in for each secret. Only
//! problems that the write adds are reported. Most writes replace a short value by another, and are
//! recognised without resolving a document. The work is limited, and the limit rejects no write.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use meridian_core::hex::hex;
use meridian_core::rejection::Rejection;
use meridian_secret_value::{MASK, Version};

use crate::change::description::sensitive::masked_path;
use crate::change::impact::{Effect, Impact};
use crate::change::set::ChangeSet;
use crate::format::application_variables::{
    BYTES_MAX, Document, Origin, Problem, Secrets, compute, fits,
};
use crate::format::variables::Naming;
use crate::key::RowKind;
use crate::layer::Target;
use crate::manifest;
use crate::name::{Application, SecretName};
use crate::reader::{Draft, Rows};
use crate::resolve::{Effective, Resolver};
use crate::secret::resolve::Candidate;
use crate::secret::rows::sealed_value;
use crate::value::Value;

/// The maximum work for one write, in values that become variables. Each takes about a microsecond.
const WORK_MAX: usize = 50_000;
/// The work for finding the documents of a target, and for resolving one.
const DOCUMENT_WORK: usize = 20;
const BREAKAGES_MAX: usize = 100;

#[derive(Clone, Debug, Default)]
pub struct BrokenVariables {
    pub all: BTreeMap<(Application, Breakage), BTreeSet<Target>>,
    /// The first target that the limit has left out, for each application.
    pub unchecked: BTreeMap<Application, Target>,
    /// The documents with a credential or personal data in a path, which a variable would repeat.
    pub with_sensitive_names: BTreeSet<Origin>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Breakage {
    Problem(Problem),
    ReplacesPath(Origin),
    /// A program may not reveal the secret to which the variable refers.
    Unreadable {
        name: String,
        origin: Origin,
        secret: SecretName,
    },
}

/// Finds what a draft breaks. `set` has the secrets that are not stored yet.
pub(crate) fn broken(
    draft: &Draft<'_, '_>,
    impact: &Impact,
    set: Option<&ChangeSet>,
) -> BrokenVariables {
    // A new environment without values of its own only inherits old problems.
    let mut kinds = draft.changed().map(|(key, _)| RowKind::of(key));
    let has_values = kinds.any(|kind| {
        matches!(kind, Some(RowKind::Content | RowKind::Secret | RowKind::Application))
    });

    // Each target with its changed documents; `None` stands for a secret.
    let mut reached: BTreeMap<&Application, BTreeMap<Target, Vec<Option<&Effect>>>> =
        BTreeMap::new();
    for effect in &impact.effects {
        if effect.document.as_str() != meridian_flags::DOCUMENT
            && effect.label.is_none()
            && (has_values || effect.before.is_some())
            && effect.after.as_deref().and_then(Value::as_object).is_some()
        {
            let targets = reached.entry(&effect.application).or_default();
            targets.entry(effect.target.clone()).or_default().push(Some(effect));
        }
    }
    for secret in impact.secrets.iter().filter(|_| has_values) {
        let target = Target { environment: secret.environment.clone(), ..Target::default() };
        reached.entry(&secret.name.application).or_default().entry(target).or_default().push(None);
    }

    let (mut found, work) = (BrokenVariables::default(), Cell::new(0));
    for (application, targets) in reached {
        let secrets = impact.secrets.iter().filter(|it| it.name.application == *application);
        let written = secrets.map(|it| letters(it.name.key.as_str())).collect();
        let check = Check { application, impact, set, written, work: &work };
        let (before, after) = (check.side(draft.stored()), check.side(draft));

        for (target, changes) in targets {
            if changes.iter().all(|it| it.is_some_and(|it| after.is_harmless(it) == Ok(true))) {
                continue;
            }
            // A description must not fail a write, so a state that cannot be read gives no hint.
            if found.add(&before, &after, &target).is_ok() && work.get() > WORK_MAX {
                found.unchecked.insert(application.clone(), target);
                break;
            }
        }
    }
    found
}

impl BrokenVariables {
    fn add(
        &mut self,
        before: &Side<'_>,
        after: &Side<'_>,
        target: &Target,
    ) -> Result<(), Rejection> {
        let Some(new) = after.breakages(target, &mut self.with_sensitive_names)? else {
            return Ok(());
        };
        if new.is_empty() {
            return Ok(());
        }

        // A new environment is compared with the one from which it inherits.
        let mut lineage = after.resolver.lineage(target.environment.as_ref())?.into_iter();
        let environment = lineage.find(|name| before.resolver.lineage(Some(name)).is_ok());
        let old = before.breakages(&Target { environment, ..target.clone() }, &mut BTreeSet::new());
        let Some(old) = old.unwrap_or_else(|_| Some(BTreeMap::new())) else { return Ok(()) };

        for (breakage, _) in new.into_iter().filter(|(it, values)| old.get(it) != Some(values)) {
            let key = (after.check.application.clone(), breakage);
            if self.all.len() < BREAKAGES_MAX || self.all.contains_key(&key) {
                self.all.entry(key).or_default().insert(target.clone());
            }
        }
        Ok(())
    }
}

/// What the states of one application before and after the write share.
struct Check<'c> {
    application: &'c Application,
    impact: &'c Impact,
    set: Option<&'c ChangeSet>,
    /// The [`letters`] of the secrets that the write changes.
    written: BTreeSet<String>,
    work: &'c Cell<usize>,
}

impl Check<'_> {
    fn side<'s>(&'s self, rows: &'s dyn Rows) -> Side<'s> {
        Side { check: self, rows, resolver: Resolver::new(rows), secrets: OnceCell::new() }
    }

    /// Whether the limit allows this work.
    fn spend(&self, work: usize) -> bool {
        self.work.set(self.work.get().saturating_add(work));
        self.work.get() <= WORK_MAX
    }
}

/// An application before or after the write.
struct Side<'s> {
    check: &'s Check<'s>,
    rows: &'s dyn Rows,
    resolver: Resolver<'s>,
    secrets: OnceCell<SimilarSecrets>,
}

/// Secrets by the [`letters`] of their names.
type SimilarSecrets = BTreeMap<String, Vec<Vec<Candidate>>>;

/// Each with the two values if it is a conflict with a secret. These may be equal, so a change of
/// either can be the one that breaks the variable.
type Breakages = BTreeMap<Breakage, Option<[String; 2]>>;

impl Side<'_> {
    fn secrets(&self) -> Result<&SimilarSecrets, Rejection> {
        if let Some(known) = self.secrets.get() {
            return Ok(known);
        }
        let mut found = SimilarSecrets::new();
        for (key, candidates) in manifest::stored_secrets(self.rows, self.check.application)? {
            self.check.spend(candidates.len());
            found.entry(letters(key.as_str())).or_default().push(candidates);
        }
        Ok(self.secrets.get_or_init(|| found))
    }

    /// Whether an effect only removes values, or replaces ordinary ones whose names no secret has.
    fn is_harmless(&self, effect: &Effect) -> Result<bool, Rejection> {
        let sides = effect.before.as_ref().zip(effect.after.as_ref());
        if sides.is_none_or(|(before, after)| after.nodes() > before.nodes()) {
            return Ok(false);
        }

        for leaf in effect.differences() {
            let name = leaf.pointer.steps().join("_");
            let is_ordinary = |value: &Value| match value {
                // These begin references and masks. One search for both would be much slower.
                Value::Text(text) => {
                    fits(&name, text) && !text.contains('$') && !text.contains('*')
                }
                other => matches!(other, Value::Bool(_) | Value::Number(_)),
            };
            let Some(after) = &leaf.after else { continue };
            if leaf.before.as_ref().is_some_and(|before| is_other_version(before, after)) {
                continue;
            }
            if !leaf.before.as_ref().is_some_and(is_ordinary)
                || !is_ordinary(after)
                || self.check.work.get() <= WORK_MAX
                    && self.secrets()?.contains_key(&letters(&name))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `None` if the limit is reached.
    fn breakages(
        &self,
        target: &Target,
        with_sensitive_names: &mut BTreeSet<Origin>,
    ) -> Result<Option<Breakages>, Rejection> {
        let Some(documents) = self.documents(target)? else { return Ok(None) };
        let of_documents = compute(&documents, &[], None, Naming::default());

        // The write cannot add a problem to a secret that shares its name with nothing.
        let environments = self.resolver.lineage(target.environment.as_ref())?;
        let names = of_documents.all.keys().map(|name| letters(name));
        let (stored, mut values) = (self.secrets()?, BTreeMap::new());
        for name in names.chain(self.check.written.iter().cloned()) {
            let similar = stored.get(&name).into_iter().flatten();
            for (name, version) in
                similar.filter_map(|it| manifest::passed_secret(it, &environments))
            {
                values.insert(name.key.to_string(), self.stand_in(name, version)?);
            }
        }
        let (application, excluded) = (self.check.application.as_str(), BTreeSet::new());
        let secrets = [Secrets { application, values: &values, excluded }];
        let with_secrets =
            (!values.is_empty()).then(|| compute(&documents, &secrets, None, Naming::default()));
        let variables = with_secrets.as_ref().unwrap_or(&of_documents);

        let mut found = Breakages::new();
        for problem in &variables.problems {
            let values = match problem {
                Problem::TwoSources { name, second: Origin::Secret(_), .. } => {
                    let both = of_documents.all.get(name).zip(variables.all.get(name));
                    both.map(|((first, _), (second, _))| [first.clone(), second.clone()])
                }
                _ => None,
            };
            found.insert(Breakage::Problem(problem.clone()), values);
        }
        if let Some((_, origin)) = variables.all.get("PATH") {
            found.insert(Breakage::ReplacesPath(origin.clone()), None);
        }
        for secret in self.denied_secrets(target) {
            let mark = mark(&secret);
            for (name, (_, origin)) in
                of_documents.all.iter().filter(|(_, it)| it.0.contains(&mark))
            {
                let (name, origin, secret) = (name.clone(), origin.clone(), secret.clone());
                found.insert(Breakage::Unreadable { name, origin, secret }, None);
            }
        }

        for Document { name, value, .. } in documents.iter().filter(|_| !found.is_empty()) {
            if value.leaves().iter().any(|(at, _)| masked_path(at) != *at) {
                with_sensitive_names.insert(Origin::Document(name.clone()));
            }
        }
        Ok(Some(found))
    }

    /// The secrets for which the write locks a program out of a document.
    fn denied_secrets(&self, target: &Target) -> BTreeSet<SecretName> {
        let lockouts = self.check.impact.readers.lockouts.iter().filter(|it| {
            it.application == *self.check.application && it.secret.environment == target.environment
        });
        lockouts.map(|it| it.secret.at(None)).collect()
    }

    /// `None` if the limit is reached.
    fn documents(&self, target: &Target) -> Result<Option<Vec<Document>>, Rejection> {
        let (application, mut found) = (self.check.application, vec![]);
        if !self.check.spend(DOCUMENT_WORK) {
            return Ok(None);
        }
        for (name, effective) in manifest::passed_documents(&self.resolver, application, target)? {
            let Effective { value, layers, secrets, .. } = effective;
            if value.as_object().is_none() {
                continue;
            }
            if !self.check.spend(DOCUMENT_WORK + value.nodes()) {
                return Ok(None);
            }

            let value = match secrets {
                Some(secrets) => {
                    let each =
                        secrets.secrets.iter().map(|it| self.stand_in(&it.name, &it.version));
                    let each = each.map(|text| Ok(Some(text?.into())));
                    secrets.reveal(&value, &each.collect::<Result<Vec<_>, Rejection>>()?)?
                }
                None => Value::clone(&value),
            };
            self.check.spend(value.bytes() / 256);
            let exact_names = manifest::names_in_env_files(&layers)?;
            found.push(Document { name: format!("{application}/{name}"), value, exact_names });
        }
        Ok(Some(found))
    }

    /// A text that is unique for a version, differs when it is encoded, and is too long if the
    /// secret is. With the real length, a writer could measure a secret by padding a value.
    fn stand_in(&self, name: &SecretName, version: &Version) -> Result<String, Rejection> {
        let new = self.check.set.into_iter().flat_map(ChangeSet::secrets);
        let new =
            new.filter(|edit| edit.name == *name).filter_map(|edit| edit.value.as_ref()).last();
        let sealed = match new.filter(|it| it.id == version.id) {
            Some(new) => Some(new.sealed.clone()),
            None => sealed_value(self.rows.untracked(), name, version.number)?,
        };
        let bytes = sealed.map_or(0, |sealed| sealed.len());
        self.check.spend(2 + bytes / 256);

        let padding = "x".repeat(if bytes > BYTES_MAX { BYTES_MAX } else { 0 });
        Ok(format!("{}\"{name} {}{padding}", mark(&name.at(None)), version.number))
    }
}

/// Whether two values of an effect differ only in the versions of their secrets.
fn is_other_version(before: &Value, after: &Value) -> bool {
    let (Value::Text(before), Value::Text(after)) = (before, after) else { return false };
    after.contains(MASK)
        && before.replace(char::is_numeric, "") == after.replace(char::is_numeric, "")
}

/// The start of the stand-ins of a secret, which no encoding changes.
fn mark(name: &SecretName) -> String {
    format!("secret-{}-", hex(name.to_string()))
}

/// Paths and secrets can only become the same variable if these are equal.
fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_uppercase()).collect()
}

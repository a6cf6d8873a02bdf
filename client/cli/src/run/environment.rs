//! The variables of a command, from its [documents and secrets](application_variables) and local
//! overrides.
//!
//! Errors and notes have names, but never values.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use meridian_domain::config::format::application_variables::{self, Document, Problem, Secrets};
use meridian_domain::config::format::variables::{Case, Naming, Separator};
use meridian_domain::config::pointer::Pointer;

use super::holder::HeldSecrets;
use super::sources::{Manifest, Sources};
use super::{DocumentPath, Target};
use crate::connection::sdk_variables::{ENVIRONMENT, REGION};

#[derive(Debug, Args)]
pub(super) struct NamingOptions {
    /// Prefix of all variable names
    #[arg(long, value_name = "NAME")]
    prefix: Option<String>,
    /// Do not convert names to capitals, for example for http_proxy or TF_VAR_region
    #[arg(long)]
    keep_case: bool,
    /// Like --keep-case, and keep dots, hyphens and other punctuation, too
    #[arg(long)]
    exact_names: bool,
    /// The text between the levels of a name: _ or __ (for .NET)
    #[arg(long, value_name = "TEXT", default_value = "_")]
    separator: Separator,
}

impl NamingOptions {
    fn naming(&self) -> Naming {
        let case = match self {
            Self { exact_names: true, .. } => Case::Exact,
            Self { keep_case: true, .. } => Case::Unchanged,
            _ => Case::Upper,
        };
        Naming { case, separator: self.separator }
    }
}

/// The variables for one start of the command.
#[derive(Default)]
pub(super) struct Environment {
    pub(super) variables: BTreeMap<String, String>,
    /// The number of each document's value that they come from.
    pub(super) numbers: Vec<(DocumentPath, u64)>,
    /// The same for the manifest of each application whose secrets the command gets.
    pub(super) manifest_numbers: BTreeMap<String, u64>,
    pub(super) held: HeldSecrets,
    /// For each kind of surprise, the names that it concerns.
    notes: BTreeMap<&'static str, BTreeSet<String>>,
}

impl Environment {
    /// Fails if the command could not be started, or if a value would be lost.
    pub(super) fn of(
        sources: &Sources<'_>,
        naming: &NamingOptions,
        overrides: &BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let mut found = Self::default();
        let manifests = sources.manifests.iter().map(|(name, live)| (*name, live.get()));
        let manifests: BTreeMap<_, _> = manifests.collect();

        let mut documents = vec![];
        for (path, live) in &sources.documents {
            let document = live.get();
            found.numbers.push((path.clone(), document.number()));
            if document.may_have_secrets {
                let held = found.held.entry(path.application.clone()).or_default();
                held.push((Some(path.document.clone()), document.revision()));
            }
            let manifest = manifests.get(path.application.as_str());
            let exact_names = manifest.and_then(|it| it.documents.get(&path.document));
            let document = Document {
                name: format!("{}/{}", path.application, path.document),
                value: document.value.clone(),
                exact_names: exact_names.cloned().unwrap_or_default(),
            };
            found.note_renamed(&document, naming);
            documents.push(document);
        }

        let mut secrets = vec![];
        for (application, manifest) in &manifests {
            let keys = manifest.secrets.keys().map(String::as_str);
            let excluded: BTreeSet<_> =
                keys.filter(|key| sources.is_excluded(application, key)).collect();
            if excluded.len() < manifest.secrets.len() {
                found.manifest_numbers.insert((*application).to_owned(), manifest.number());
                let held = found.held.entry((*application).to_owned()).or_default();
                held.insert(0, (None, manifest.revision()));
            }
            found.note_manifest(sources, application, manifest);
            secrets.push(Secrets { application, values: &manifest.secrets, excluded });
        }

        let prefix = naming.prefix.as_deref();
        let computed =
            application_variables::compute(&documents, &secrets, prefix, naming.naming());
        for problem in computed.problems {
            found.tolerate(problem, overrides, manifests.is_empty())?;
        }
        found.variables =
            computed.all.into_iter().map(|(name, (value, _))| (name, value)).collect();

        for path in sources.unused_exclusions() {
            let name = format!("{}/{}", path.application, path.document);
            found.note("--exclude matches no document and no secret", name);
        }
        for (name, value) in overrides {
            if cfg!(target_os = "linux") && !application_variables::fits(name, value) {
                return Err(format!("the override of {name} is too long: Linux allows 128 KiB"));
            }
            match found.variables.insert(name.clone(), value.clone()) {
                Some(_) => found.note("overridden locally", name),
                None => found.note("set locally, and not in Meridian", name),
            }
        }
        Ok(found)
    }

    /// Fails if a problem prevents the start. Documents that are named one by one have an order.
    fn tolerate(
        &mut self,
        problem: Problem,
        overrides: &BTreeMap<String, String>,
        has_order: bool,
    ) -> Result<(), String> {
        match problem {
            Problem::TwoSources { name, .. } | Problem::TooLong { name, .. }
                if overrides.contains_key(&name) => {}
            Problem::TwoSources { name, .. } if has_order => {
                self.note("in several documents, of which the last one applies", name);
            }
            Problem::TwoSources { name, first, second } => {
                return Err(format!(
                    "{name} comes from both {first} and {second}; rename one of them, or leave it out with --exclude"
                ));
            }
            Problem::TooLong { name, .. } if cfg!(target_os = "linux") => {
                return Err(format!(
                    "{name} is too long: Linux allows 128 KiB for each variable; `meridian agent` writes \
                     longer values to files, and --exclude leaves a document or secret out"
                ));
            }
            Problem::TooLong { .. } => {}
            Problem::Invalid { origin, reason } => return Err(format!("{origin}: {reason}")),
            Problem::OmittedSecret(name) => {
                self.note("left out, because they have a NUL or exceed 128 KiB", name);
            }
        }
        Ok(())
    }

    /// Notes the names that a program probably expects with their punctuation.
    fn note_renamed(&mut self, document: &Document, naming: &NamingOptions) {
        if naming.exact_names {
            return;
        }
        let is_for_dotnet = naming.separator == Separator::TwoUnderscores;
        let is_replaced = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.');
        for (pointer, _) in document.value.leaves() {
            let is_renamed = match pointer.steps() {
                [first, ..] if document.exact_names.contains(&**first) => false,
                [only] if only.contains('.') => !(is_for_dotnet && only.contains("__")),
                steps => is_for_dotnet && steps.iter().any(|step| step.contains(is_replaced)),
            };
            if is_renamed {
                self.note("punctuation becomes _ (--exact-names keeps it)", pointer.to_string());
            }
        }
    }

    fn note_manifest(&mut self, sources: &Sources<'_>, application: &str, manifest: &Manifest) {
        let is_wanted = |name: &str| !sources.is_excluded(application, name);
        for name in manifest.files.iter().filter(|name| is_wanted(name)) {
            self.note("left out, because they are texts or lists", format!("{application}/{name}"));
        }
        if manifest.has_secrets_elsewhere && sources.target.env.is_empty() {
            self.note(
                "some secrets exist only in environments (choose one with --env)",
                application,
            );
        } else if manifest.documents.is_empty() && manifest.secrets.is_empty() {
            self.note("no values and no secrets in this environment", application);
        }

        for (key, text) in &manifest.secrets {
            let at = Pointer::root().child("secrets").child(key).to_string();
            if manifest.binary.contains(&at)
                && is_wanted(key)
                && application_variables::fits(key, text)
            {
                self.note("binary, and passed as Base64", format!("{application}/{key}"));
            }
        }
    }

    /// Notes the inherited variables that get another value.
    pub(super) fn note_replaced(&mut self, overrides: &BTreeMap<String, String>) {
        for (name, value) in &self.variables {
            if !overrides.contains_key(name)
                && std::env::var_os(name).is_some_and(|old| old != **value)
            {
                let kind =
                    "inherited, but replaced by Meridian's value (--override NAME keeps one)";
                self.notes.entry(kind).or_default().insert(name.clone());
            }
        }
    }

    /// Lets an SDK in the program read its flags for the same target as these variables.
    pub(super) fn add_target(&mut self, target: &Target) {
        for (name, value) in [(ENVIRONMENT, &target.env), (REGION, &target.region)] {
            if !value.is_empty() {
                self.variables.entry(name.into()).or_insert_with(|| value.clone());
            }
        }
    }

    /// Prints the notes that an earlier start did not have.
    pub(super) fn print_notes(&self, earlier: &Self) {
        for (kind, names) in &self.notes {
            if earlier.notes.get(kind) != Some(names) {
                let names: Vec<_> =
                    names.iter().map(|name| name.escape_debug().to_string()).collect();
                eprintln!("meridian: {kind}: {}", names.join(", "));
            }
        }
    }

    fn note(&mut self, kind: &'static str, name: impl Into<String>) {
        self.notes.entry(kind).or_default().insert(name.into());
    }
}

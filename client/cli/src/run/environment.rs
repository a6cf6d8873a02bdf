//! The variables of a command, from its documents, secrets and local overrides.
//!
//! ```text
//!   /db/max-pool in a document          DB_MAX_POOL
//!   the secret shop/db/password         DB_PASSWORD
//!   the secret shop/http_proxy          http_proxy      a name with one part stays as it is,
//!   discovery.type in an env file       discovery.type  and so does a name from an env file
//! ```
//!
//! Errors and notes have names, but never values.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use meridian_domain::config::format::variables::{self, Case, Naming, Separator};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::{Object, Value};

use super::holder::HeldSecrets;
use super::sources::{Manifest, Sources};
use super::{DocumentPath, Target};
use crate::sdk_variables::{ENVIRONMENT, REGION};

/// The longest variable that Linux passes to a program, in bytes (`MAX_ARG_STRLEN`).
const VARIABLE_BYTES_MAX: usize = 128 << 10;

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
        let mut builder = Builder {
            sources,
            naming,
            overrides,
            origins: BTreeMap::new(),
            found: Self::default(),
        };
        for (path, live) in &sources.documents {
            let document = live.get();
            builder.found.numbers.push((path.clone(), document.number()));
            if document.may_have_secrets {
                let held = builder.found.held.entry(path.application.clone()).or_default();
                held.push((Some(path.document.clone()), document.revision()));
            }
            builder.add_document(&path.application, &path.document, &document.value)?;
        }
        for (application, manifest) in &sources.manifests {
            let manifest = manifest.get();
            if manifest.secrets.keys().any(|key| !sources.is_excluded(application, key)) {
                builder.found.manifest_numbers.insert((*application).to_owned(), manifest.number());
                let held = builder.found.held.entry((*application).to_owned()).or_default();
                held.insert(0, (None, manifest.revision()));
            }
            builder.add_application(application, &manifest)?;
        }

        let mut found = builder.found;
        for path in sources.unused_exclusions() {
            let name = format!("{}/{}", path.application, path.document);
            found.note("--exclude matches no document and no secret", name);
        }
        for (name, value) in overrides {
            match found.variables.insert(name.clone(), value.clone()) {
                Some(_) => found.note("overridden locally", name),
                None => found.note("set locally, and not in Meridian", name),
            }
        }

        let mut all = found.variables.iter();
        match all.find(|(name, value)| !fits_in_variable(name, value)) {
            Some((name, _)) if cfg!(target_os = "linux") => Err(format!(
                "{name} is too long: Linux allows 128 KiB for each variable; `meridian agent` writes \
                 longer values to files, and --exclude leaves a document or secret out"
            )),
            _ => Ok(found),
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

fn fits_in_variable(name: &str, value: &str) -> bool {
    // With the equals sign and the terminating zero.
    name.len() + value.len() + 2 <= VARIABLE_BYTES_MAX && !value.contains('\0')
}

/// A document with only this secret, and the cases in which it becomes a variable. `exists` says
/// whether the application has a secret with another name.
pub(crate) fn secret_as_document(
    key: &str,
    value: Value,
    usual: Case,
    exists: impl Fn(&str) -> bool,
) -> (Value, Vec<Case>) {
    let mut document = Value::empty();
    document.set_at(&key.split('/').fold(Pointer::root(), |at, step| at.child(step)), value);
    if key.contains('/') {
        return (document, vec![usual]);
    }

    // Shells drop `api-key`, so it also gets the usual name, unless another secret has that.
    let alias = variables::name(None, &Pointer::root().child(key), usual.into());
    let has_alias = key.contains('-') && !exists(&alias);
    (document, if has_alias { vec![Case::Exact, usual] } else { vec![Case::Exact] })
}

#[derive(Clone)]
enum Origin {
    Document(String),
    Secret(String),
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Document(name) => write!(f, "the document {name}"),
            Self::Secret(name) => write!(f, "the secret {name}"),
        }
    }
}

struct Builder<'b> {
    sources: &'b Sources<'b>,
    naming: &'b NamingOptions,
    overrides: &'b BTreeMap<String, String>,
    origins: BTreeMap<String, Origin>,
    found: Environment,
}

impl Builder<'_> {
    fn add_document(&mut self, application: &str, name: &str, value: &Value) -> Result<(), String> {
        let origin = Origin::Document(format!("{application}/{name}"));
        let (mut rest, mut exact) = (value.clone(), Object::default());
        if let (Some(manifest), Value::Object(members)) =
            (self.sources.manifests.get(application), &mut rest)
        {
            for name in manifest.get().documents.get(name).into_iter().flatten() {
                if let Some(value) = members.remove(name) {
                    exact.set(name, value);
                }
            }
        }

        self.note_renamed(&rest);
        self.add(&origin, &rest, self.case())?;
        self.add(&origin, &Value::Object(exact), Case::Exact)
    }

    /// Notes the names that a program probably expects with their punctuation.
    fn note_renamed(&mut self, document: &Value) {
        if self.naming.exact_names {
            return;
        }
        let is_for_dotnet = self.naming.separator == Separator::TwoUnderscores;
        let is_replaced = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.');
        for (pointer, _) in document.leaves() {
            let is_renamed = match pointer.steps() {
                [only] if only.contains('.') => !(is_for_dotnet && only.contains("__")),
                steps => is_for_dotnet && steps.iter().any(|step| step.contains(is_replaced)),
            };
            if is_renamed {
                self.found
                    .note("punctuation becomes _ (--exact-names keeps it)", pointer.to_string());
            }
        }
    }

    fn add_application(&mut self, application: &str, manifest: &Manifest) -> Result<(), String> {
        let sources = self.sources;
        let is_wanted = |name: &&String| !sources.is_excluded(application, name);
        for name in manifest.files.iter().filter(is_wanted) {
            self.found
                .note("left out, because they are texts or lists", format!("{application}/{name}"));
        }
        if manifest.has_secrets_elsewhere && sources.target.env.is_empty() {
            self.found.note(
                "some secrets exist only in environments (choose one with --env)",
                application,
            );
        } else if manifest.documents.is_empty() && manifest.secrets.is_empty() {
            self.found.note("no values and no secrets in this environment", application);
        }

        for (key, text) in manifest.secrets.iter().filter(|(key, _)| is_wanted(key)) {
            let name = format!("{application}/{key}");
            // A keystore for another consumer must not prevent the next start of this program.
            if !fits_in_variable(key, text) {
                self.found.note("left out, because they have a NUL or exceed 128 KiB", name);
                continue;
            }
            if manifest.binary.contains(&Pointer::root().child("secrets").child(key).to_string()) {
                self.found.note("binary, and passed as Base64", &name);
            }
            let exists = |other: &str| manifest.secrets.contains_key(other);
            let (document, cases) = secret_as_document(key, Value::text(text), self.case(), exists);
            for case in cases {
                self.add(&Origin::Secret(name.clone()), &document, case)?;
            }
        }
        Ok(())
    }

    fn case(&self) -> Case {
        match self.naming {
            NamingOptions { exact_names: true, .. } => Case::Exact,
            NamingOptions { keep_case: true, .. } => Case::Unchanged,
            _ => Case::Upper,
        }
    }

    fn add(&mut self, origin: &Origin, values: &Value, case: Case) -> Result<(), String> {
        // All variables have the same prefix, also those whose own name stays as it is.
        let naming = Naming { case: self.case(), separator: self.naming.separator };
        let prefix = self
            .naming
            .prefix
            .as_deref()
            .map(|it| variables::name(Some(it), &Pointer::root(), naming));
        let prefix = if case == naming.case { &self.naming.prefix } else { &prefix };
        let converted =
            variables::from_document(values, prefix.as_deref(), Naming { case, ..naming });

        for (name, value) in converted.map_err(|reason| format!("{origin}: {reason}"))? {
            let is_equal = self.found.variables.get(&name) == Some(&value);
            match (self.origins.insert(name.clone(), origin.clone()), origin) {
                (None, _) => {}
                _ if self.overrides.contains_key(&name) => {}
                // The document refers to the secret.
                (Some(Origin::Document(_)), Origin::Secret(_)) if is_equal => {}
                // Documents that are named one by one have an order.
                _ if self.sources.manifests.is_empty() => {
                    self.found.note("in several documents, of which the last one applies", &name);
                }
                (Some(first), _) => {
                    return Err(format!(
                        "{name} comes from both {first} and {origin}; rename one of them, or leave it out with --exclude"
                    ));
                }
            }
            self.found.variables.insert(name, value);
        }
        Ok(())
    }
}

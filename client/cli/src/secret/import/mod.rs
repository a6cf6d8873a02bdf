//! `meridian secret import`: secrets of Vault, OpenBao and Kubernetes, and of env files.
//!
//! ```text
//!   KV v2 of Vault or OpenBao    --vault-------.
//!   env files                    --env---------->-- ExternalSecrets --> plan | new secrets
//!   manifests of Kubernetes      --kubernetes--'      |
//!                                                     '--> what was not converted, with reasons
//! ```
//!
//! Nothing is written without `--apply`. Values are never printed. The exit code is 1 if a value cannot be converted.

mod env;
mod http;
mod kubernetes;
mod vault;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::config::api;
use meridian_client::secret::{PutSecretRequest, Replacement, SecretWrite};
use meridian_client::{Client, Kind};
use meridian_domain::change::description::HintKind;
use meridian_domain::config::key::Key;
use meridian_domain::secret::{SecretName, VALUE_BYTES_MAX};
use meridian_domain::text::counted;
use serde_json::json;

use self::env::EnvFile;
use self::kubernetes::Kubernetes;
use self::vault::Vault;
use crate::config::description::report_hints;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::input;

/// The maximum number of secrets of one import.
const SECRETS_MAX: usize = 100_000;
/// The maximum number of secrets in one request for a plan.
const PLANNED_MAX: usize = 200;

/// The beginning of a value that SOPS has encrypted.
const ENCRYPTED: &str = "ENC[AES256_GCM,";

/// The source of an import.
#[derive(Debug, Subcommand)]
pub(crate) enum SecretImport {
    /// Import secrets from the KV v2 engine of Vault or OpenBao
    ///
    /// The secret shop/db with the key `password` becomes shop/db/password: the first part is the application.
    #[command(visible_alias = "openbao")]
    Vault(Vault),
    /// Import Secrets from manifests of Kubernetes
    ///
    /// The Secret `shop` with the key `password` becomes shop/password. Write the manifests with
    /// `kubectl get secrets -o json`.
    Kubernetes(Kubernetes),
    /// Import the variables of an env file, as Doppler, Infisical and SOPS export them
    ///
    /// With --application shop, DB_PASSWORD becomes shop/DB_PASSWORD.
    Env(EnvFile),
}

/// Options for writing an import.
#[derive(Debug, Args)]
struct ImportOptions {
    /// The application of all secrets, in front of their names
    #[arg(long, value_name = "NAME")]
    application: Option<String>,
    /// Import the values for this environment instead of all environments
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
    /// Store a new version of secrets that exist with another value
    #[arg(long)]
    overwrite: bool,
    /// Write the secrets that the plan shows
    #[arg(long)]
    apply: bool,
}

/// A value of another system.
struct ExternalSecret {
    /// Where it was found, for people.
    source: String,
    /// The name without the application of the options.
    name: String,
    content: Vec<u8>,
    /// How the secret differs from its source, for people.
    note: Option<String>,
}

/// A secret or value that was not converted, with the reason.
#[derive(Debug, PartialEq, Eq)]
struct NotConverted {
    source: String,
    reason: String,
}

/// What another system has.
#[derive(Default)]
struct ExternalSecrets {
    values: Vec<ExternalSecret>,
    skipped: Vec<NotConverted>,
    /// Whether one of the skipped values would be missed.
    is_incomplete: bool,
}

/// What happens to a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Create,
    /// There is a secret with this CURRENT version.
    Replace(u32),
    /// The secret exists, and has this value.
    Equal,
    /// The secret exists, and keeps another value.
    Differs,
    /// The secret exists, and its value could not be read.
    Unknown,
}

impl Action {
    fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Replace(_) => "new version",
            Self::Equal | Self::Differs | Self::Unknown => "exists, not changed",
        }
    }

    /// How the value of a secret that is not changed compares with the imported one.
    fn comparison(self) -> Option<&'static str> {
        match self {
            Self::Create | Self::Replace(_) => None,
            Self::Equal => Some("equal"),
            Self::Differs => Some("different"),
            Self::Unknown => Some("not compared"),
        }
    }
}

impl ExternalSecrets {
    /// Lists something whose value is left behind.
    fn skip(&mut self, source: impl Into<String>, reason: impl std::fmt::Display) {
        self.is_incomplete = true;
        self.ignore(source, reason);
    }

    /// Lists something that has no value to import.
    fn ignore(&mut self, source: impl Into<String>, reason: impl std::fmt::Display) {
        self.skipped.push(NotConverted { source: source.into(), reason: reason.to_string() });
    }
}

/// Reads a file with secrets, in any encoding of documents.
fn read_file(path: &Path) -> Result<String, Failure> {
    let text = input::read_text(path, input::FILE_BYTES_MAX)?;
    if text.contains(ENCRYPTED) {
        let failure = Failure::general(format!("{} is encrypted with SOPS", path.display()));
        return Err(failure.hint("import the output of `sops decrypt FILE` from standard input"));
    }
    Ok(text)
}

impl SecretImport {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let (found, options) = match self {
            Self::Vault(vault) => (vault.read().await?, &vault.options),
            Self::Kubernetes(kubernetes) => (kubernetes.read()?, &kubernetes.options),
            Self::Env(file) => (file.read()?, &file.options),
        };
        options.submit(client, out, found).await
    }
}

/// Compares the values of the secrets that exist. An equal one gets no new version, which would
/// restart programs and displace the previous one.
async fn compare(client: &Client, plan: &mut [(SecretName, ExternalSecret, Action)]) {
    for (name, value, action) in plan.iter_mut().filter(|(.., action)| *action != Action::Create) {
        let found = match client.secret_get(name.to_string()).await {
            Ok(found) => found,
            Err(error) if *error.kind() == Kind::Denied => return,
            Err(_) => continue,
        };
        let is_equal = found.value() == value.content;
        *action = match *action {
            Action::Replace(version) if !is_equal || found.version() != version => continue,
            _ if is_equal => Action::Equal,
            _ => Action::Differs,
        };
    }
}

/// The new versions of a plan.
fn writes(plan: &[(SecretName, ExternalSecret, Action)]) -> Vec<api::SetSecret> {
    let each = plan.iter().filter_map(|(name, value, action)| {
        // Another writer must not lose its version.
        let expected_version = Some(match action {
            Action::Create => 0,
            Action::Replace(current) => *current,
            Action::Equal | Action::Differs | Action::Unknown => return None,
        });
        let (name, value) = (name.to_string(), value.content.clone().into());
        Some(api::SetSecret { name, value, expected_version })
    });
    each.collect()
}

fn change(writes: &[api::SetSecret]) -> api::ChangeSet {
    let edit =
        |set: &api::SetSecret| api::ConfigEdit { edit: Some(api::Edit::SetSecret(set.clone())) };
    api::ChangeSet { edits: writes.iter().map(edit).collect(), ..api::ChangeSet::default() }
}

/// What the writes would do, as far as the caller may plan them.
async fn preview(client: &Client, writes: &[api::SetSecret]) -> Vec<api::EffectDescription> {
    let mut found = vec![];
    for some in writes.chunks(PLANNED_MAX) {
        let request = api::PlanChangeRequest { change: Some(api::Planned::Set(change(some))) };
        let Ok(plan) = client.change_plan(request).await else { break };
        found.extend(plan.description);
    }
    found
}

async fn write(
    client: &Client,
    writes: Vec<api::SetSecret>,
) -> Result<Vec<api::EffectDescription>, Failure> {
    // A running program must not get a new host with an old password.
    if writes.len() > 1 && writes.iter().any(|set| set.expected_version > Some(0)) {
        let change = Some(change(&writes));
        match client.change_commit(api::CommitChangeRequest { change }).await {
            Ok(done) => return Ok(Vec::from_iter(done.description)),
            Err(error) if error.outcome_unknown() => return Err(error.into()),
            // Unlike a change, a single secret needs no approvals, and has no common limit.
            Err(error) => note!(
                "meridian: writing the secrets one by one, so running programs can see a mixture; one change was refused: {}",
                Failure::from(error).message()
            ),
        }
    }

    let mut found = vec![];
    for api::SetSecret { name, value, expected_version } in writes {
        let request = PutSecretRequest { name, value, expected_version, ..Default::default() };
        let done = client.secret_write(SecretWrite::Replace(Replacement::Put(request))).await?;
        found.extend(done.description);
    }
    Ok(found)
}

impl ImportOptions {
    /// The secrets by name. Values whose names are not valid are not converted, and neither is any of several values with one name.
    fn named(&self, found: &mut ExternalSecrets) -> BTreeMap<SecretName, ExternalSecret> {
        let mut named: BTreeMap<SecretName, Vec<ExternalSecret>> = BTreeMap::new();
        for value in std::mem::take(&mut found.values) {
            let mut name = match &self.application {
                Some(application) => format!("{application}/{}", value.name),
                None => value.name.clone(),
            };
            if let Some(environment) = &self.env {
                name = format!("{name}@{environment}");
            }
            let name: SecretName = match name.parse() {
                Ok(name) => name,
                Err(error) => {
                    found.skip(value.source, error);
                    continue;
                }
            };
            if value.content.len() > VALUE_BYTES_MAX {
                let reason = format!("the value is larger than {VALUE_BYTES_MAX} bytes");
                found.skip(value.source, reason);
            } else {
                named.entry(name).or_default().push(value);
            }
        }
        let mut unique = BTreeMap::new();
        for (name, mut values) in named {
            let Some(last) = values.pop() else { continue };
            if values.iter().all(|value| value.content == last.content) {
                unique.insert(name, last);
                continue;
            }
            for value in values.into_iter().chain([last]) {
                let reason = format!(
                    "several values would become {name}; choose one with --namespace or --path"
                );
                found.skip(value.source, reason);
            }
        }
        unique
    }

    /// Shows the plan of an import, and writes it if `--apply` is set.
    async fn submit(
        &self,
        client: &Client,
        out: &mut Out,
        mut found: ExternalSecrets,
    ) -> Result<ExitCode, Failure> {
        let named = self.named(&mut found);
        let mut existing = BTreeMap::new();
        for secret in client.secrets("").await? {
            let mut versions = secret.versions.iter();
            let current = versions.find(|version| version.label == "CURRENT");
            existing.insert(secret.name, current.map_or(0, |current| current.number));
        }
        let plan = named.into_iter().map(|(name, value)| {
            let action = match existing.get(&name.to_string()) {
                None => Action::Create,
                Some(current) if self.overwrite => Action::Replace(*current),
                Some(_) => Action::Unknown,
            };
            (name, value, action)
        });
        let mut plan: Vec<_> = plan.collect();
        compare(client, &mut plan).await;

        let writes = writes(&plan);
        let described =
            if self.apply { write(client, writes).await? } else { preview(client, &writes).await };
        self.show(out, &plan, &found.skipped)?;
        let hints = described.into_iter().flat_map(|description| description.hints);
        report_hints(
            &hints.filter(|hint| hint.kind == HintKind::Variable.name()).collect::<Vec<_>>(),
        );

        let kept = plan.iter().filter(|(.., action)| action.comparison().is_some());
        let kept: Vec<_> = kept.map(|(name, ..)| Key::Secret(name.clone()).to_string()).collect();
        if !kept.is_empty() {
            crate::config::pending::report(client, |item| kept.contains(&item.what)).await;
        }
        if let Some(application) = self.application.as_ref().filter(|_| self.apply) {
            let env = self.env.as_ref().map(|name| format!(" --env {name}")).unwrap_or_default();
            note!(
                "meridian: a program gets them with `meridian run {application}{env} -- COMMAND`"
            );
        }
        Ok(ExitCode::from(u8::from(found.is_incomplete)))
    }

    fn show(
        &self,
        out: &mut Out,
        plan: &[(SecretName, ExternalSecret, Action)],
        skipped: &[NotConverted],
    ) -> Result<(), Failure> {
        let json = {
            let converted = plan.iter().map(|(name, value, action)| {
                json!({
                    "from": value.source, "secret": name.to_string(), "action": action.name(),
                    "comparison": action.comparison(), "note": value.note,
                })
            });
            let skipped = skipped.iter();
            let skipped = skipped.map(|left| json!({"from": left.source, "reason": left.reason}));
            json!({
                "converted": converted.collect::<Vec<_>>(),
                "not_converted": skipped.collect::<Vec<_>>(),
                "applied": self.apply,
            })
        };
        out.show(&json, |out| {
            for (name, value, action) in plan {
                out.line(format!("{} -> {name}: {}", value.source, action.name()))?;
            }
            let notes = plan.iter().flat_map(|(_, value, action)| {
                let kept = match action {
                    Action::Differs => {
                        Some("the secret keeps another value; --overwrite replaces it")
                    }
                    Action::Unknown => Some("the secret keeps its value, which you may not read"),
                    _ => None,
                };
                kept.into_iter().chain(value.note.as_deref()).map(|note| (&value.source, note))
            });
            for (at, (source, note)) in notes.enumerate() {
                let title = if at == 0 { "\ndifferent:\n" } else { "" };
                out.line(format!("{title}  {source}: {note}"))?;
            }
            if !skipped.is_empty() {
                out.line("\nnot converted:")?;
            }
            for left in skipped {
                let text = out.colour(&format!("  {}: {}", left.source, left.reason), false);
                out.line(text)?;
            }
            let writes = plan.iter().filter(|(_, _, action)| action.comparison().is_none());
            Ok(out.line(match (writes.count(), self.apply) {
                (0, _) => "\nnothing to write".into(),
                (1, true) => "\n1 secret was written".into(),
                (count, true) => format!("\n{count} secrets were written"),
                (count, false) => {
                    format!(
                        "\nnothing was written; use --apply to write {}",
                        counted(count, "secret")
                    )
                }
            })?)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(source: &str, name: &str, bytes: usize) -> ExternalSecret {
        let content = vec![b'x'; bytes];
        ExternalSecret { source: source.into(), name: name.into(), content, note: None }
    }

    #[test]
    fn names_that_are_not_valid_or_not_unique_are_reported() {
        let options = ImportOptions {
            application: Some("shop".into()),
            env: Some("prod".into()),
            overwrite: false,
            apply: false,
        };
        let mut found = ExternalSecrets {
            values: vec![
                value("one", "db/password", 1),
                value("two", "db/password", 2),
                value("same", "key", 1),
                value("again", "key", 1),
                value("three", "db/pass word", 1),
                value("four", "large", VALUE_BYTES_MAX + 1),
            ],
            ..ExternalSecrets::default()
        };
        let named: Vec<String> =
            options.named(&mut found).keys().map(ToString::to_string).collect();
        assert_eq!(named, ["shop/key@prod"]);
        let skipped: Vec<&str> = found.skipped.iter().map(|left| &*left.source).collect();
        assert_eq!(skipped, ["three", "four", "one", "two"]);
        assert!(found.is_incomplete);
    }
}

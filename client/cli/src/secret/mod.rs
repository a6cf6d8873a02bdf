//! `meridian secret`: secrets that documents refer to.

mod deletion;
mod import;
mod keys;
mod tokens;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::secret::{
    PutSecretRequest, Replacement, Secret, SecretDescription, SecretMask, SecretValue, SecretWrite,
};
use serde_json::{Map, Value, json};

use self::import::SecretImport;
use self::keys::KeyVerb;
use self::tokens::{GivenTokens, Kind};
use crate::config::description;
use crate::config::secret_value::{read_exact_value, read_value};
use crate::config::transfer::{Named, Operation};
use crate::failure::Failure;
use crate::guard::DirectOptions;
use crate::out::Out;
use crate::terminal::time::rfc3339;

#[derive(Debug, Args)]
pub(super) struct Secrets {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Store a value as a new version
    ///
    /// The value is read from a file, from standard input, or from a prompt, so that it is never part of the command line and
    /// its history. The line break after a value of one line is removed, and text with a byte-order mark is stored in UTF-8 without
    /// it. Binary files are stored as they are.
    Put {
        #[command(flatten)]
        name: Name,
        /// The file with the value; - is standard input
        #[arg(long, short, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Store exactly the bytes of the file or of standard input
        #[arg(long)]
        exact: bool,
        /// Replace a value by an empty one. Without it, empty input is taken for the failure of the command that should write it
        #[arg(long)]
        allow_empty: bool,
        /// Fail if the current version has another number; 0: fail if there is one
        #[arg(long, value_name = "VERSION", conflicts_with = "subject")]
        expect: Option<u32>,
        /// The person to whom the value belongs: `meridian subject erase` deletes it
        #[arg(long, value_name = "NAME")]
        subject: Option<String>,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Print a value
    Get {
        #[command(flatten)]
        name: Name,
        /// The number of the version
        #[arg(long, value_name = "NUMBER", conflicts_with = "label")]
        version: Option<u32>,
        /// The label of the version: current, pending or previous
        #[arg(long, value_name = "LABEL", default_value = "current")]
        label: String,
        /// Print only the part of the current value that the mask of the secret shows
        #[arg(long, conflicts_with_all = ["version", "label"])]
        masked: bool,
    },
    /// Show a secret without its values, and the documents that refer to it
    Show {
        #[command(flatten)]
        name: Name,
    },
    /// List the versions of a secret
    Versions {
        #[command(flatten)]
        name: Name,
    },
    /// Run the rotation of the secret, or replace its value by a new random one
    ///
    /// The old value stays available as `previous`. Only a rotation changes the password in another
    /// system. Without one, a value with several parts, such as a URL, is refused.
    Rotate {
        #[command(flatten)]
        name: Name,
        /// The number of characters; without it, that of the rotation, or 32
        #[arg(long, value_parser = clap::value_parser!(u32).range(16..=1024))]
        length: Option<u32>,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Make an older version current again
    Rollback {
        #[command(flatten)]
        name: Name,
        /// The number of the version; without it, the previous one
        #[arg(default_value_t = 0, hide_default_value = true)]
        version: u32,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Delete a secret with all versions; it can be restored for seven days
    ///
    /// Asks before, if standard input is a terminal.
    Delete {
        #[command(flatten)]
        name: Name,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        /// Delete it for good, also if it was deleted before
        #[arg(long)]
        permanently: bool,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Restore a deleted secret with all versions
    Restore {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// List secrets
    List {
        /// Only those of this application
        #[arg(default_value = "", hide_default_value = true)]
        application: String,
        /// The deleted ones that can be restored
        #[arg(long)]
        deleted: bool,
    },
    /// Copy the current value to another name or environment, without seeing it
    Copy(Box<Named>),
    /// Rename a secret, with its versions and the references to it
    Rename(Box<Named>),
    /// Import secrets of Vault, OpenBao or Kubernetes, or from an env file
    #[command(subcommand)]
    Import(Box<SecretImport>),
    /// Replace values, such as card numbers, by tokens
    ///
    /// Each line of standard input is a value, and each line of the output its token.
    Tokenize(Kind),
    /// Return the values of tokens
    ///
    /// Each line of standard input is a token, and each line of the output its value.
    Detokenize {
        #[command(flatten)]
        tokens: GivenTokens,
        /// Print only the parts that the mask of this kind shows
        #[arg(long)]
        masked: bool,
    },
    /// Replace tokens by new ones with the present key, without showing their values
    ///
    /// Each line of standard input is a token, and each line of the output its replacement.
    Retokenize(GivenTokens),
    /// Show or set what is visible of a secret with the permission `read_masked` only
    Mask {
        /// The secret, or the kind of tokenized values: APPLICATION/NAME
        name: Option<String>,
        /// full, last4, first1, card-number (the first six and the last four digits) or email
        #[arg(value_parser = ["full", "last4", "first1", "card-number", "email"], requires = "name")]
        mask: Option<String>,
        /// The mask is for the values behind tokens
        #[arg(long)]
        tokens: bool,
    },
    /// Replace the values of a secret by references in the history of changes
    ///
    /// Use it after a credential or personal data was stored as ordinary configuration. Old versions of keys stay readable until
    /// the history is compacted.
    CleanHistory {
        #[command(flatten)]
        name: Name,
    },
    /// Show or set what happens to credentials in ordinary configuration
    ///
    /// New values that look like credentials are stored (off), stored with a warning (warn), rejected (reject), or stored as
    /// secrets and replaced by references (seal).
    Detection {
        /// The new mode: off, warn, reject or seal; `default` removes the setting
        mode: Option<String>,
        /// The environment, including those below it; without it, all others
        #[arg(long, short, value_name = "NAME", default_value = "", hide_default_value = true)]
        env: String,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Manage the keys that encrypt the secrets of the tenant
    #[command(subcommand)]
    Key(KeyVerb),
}

/// The name of a secret.
#[derive(Debug, Args)]
struct Name {
    /// APPLICATION/NAME, for example shop/db/password
    #[arg(value_name = "SECRET")]
    secret: String,
    /// The environment, including those below it; without it, all environments
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
}

impl Name {
    fn full(&self) -> String {
        match &self.env {
            Some(env) => format!("{}@{env}", self.secret),
            None => self.secret.clone(),
        }
    }
}

impl Secrets {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Put { name, file, exact, allow_empty, expect, subject, guard } => {
                let read = if *exact { read_exact_value } else { read_value };
                let request = PutSecretRequest {
                    name: name.full(),
                    value: read(file.as_deref())?.into(),
                    expected_version: *expect,
                    subject: subject.clone().unwrap_or_default(),
                };
                if request.value.is_empty() && !allow_empty {
                    reject_if_present(client, &request.name).await?;
                    note!("meridian: the input is empty, so the new secret has an empty value");
                }
                replace(client, out, name, guard, Replacement::Put(request)).await?;
            }
            Verb::Get { name, version, label, masked } => {
                let value = match version {
                    _ if *masked => client.secret_get_masked(name.full()).await?,
                    Some(version) => client.secret_get_version(name.full(), *version).await?,
                    None => client.secret_get_labelled(name.full(), label).await?,
                };
                show_value(out, &value)?;
            }
            Verb::Show { name } => show(out, &client.secret_show(name.full()).await?)?,
            Verb::Versions { name } => {
                show_versions(out, &client.secret_show(name.full()).await?.secret)?;
            }
            Verb::Rotate { name, length, guard } => {
                let length = length.unwrap_or_default();
                let how = Replacement::Rotate { name: name.full(), length };
                replace(client, out, name, guard, how).await?;
            }
            Verb::Rollback { name, version, guard } => {
                let how = Replacement::Rollback { name: name.full(), version: *version };
                replace(client, out, name, guard, how).await?;
            }
            Verb::Delete { name, yes, permanently: false, guard } => {
                deletion::delete(client, out, name, guard, *yes).await?;
            }
            Verb::Delete { name, yes, permanently: true, guard } => {
                deletion::destroy(client, out, name, guard, *yes).await?;
            }
            Verb::Restore { name, guard } => deletion::restore(client, out, name, guard).await?,
            Verb::List { application, deleted: true } => {
                deletion::show_list(out, &client.secrets_deleted(application).await?)?;
            }
            Verb::List { application, .. } => show_list(out, &client.secrets(application).await?)?,
            Verb::Copy(named) => named.run(client, out, "secret", Operation::Copy).await?,
            Verb::Rename(named) => named.run(client, out, "secret", Operation::Rename).await?,
            Verb::Import(import) => return import.run(client, out).await,
            Verb::Tokenize(kind) => kind.tokenize(client, out).await?,
            Verb::Detokenize { tokens, masked } => tokens.detokenize(client, out, *masked).await?,
            Verb::Retokenize(tokens) => tokens.retokenize(client, out).await?,
            Verb::Mask { name, mask, tokens } => {
                if let (Some(name), Some(mask)) = (name, mask) {
                    let (name, mask, is_for_tokens) = (name.clone(), mask.clone(), *tokens);
                    let mask = SecretMask { name, is_for_tokens, mask };
                    client.secret_mask_set(mask).await?;
                }
                let mut masks = client.secret_masks().await?;
                masks.retain(|mask| name.as_ref().is_none_or(|name| mask.name == *name));
                show_masks(out, &masks)?;
            }
            Verb::CleanHistory { name } => {
                let (changes, documents) = client.secret_clean_history(name.full()).await?;
                show_cleaned(out, changes, &documents)?;
            }
            Verb::Detection { mode, env, guard } => {
                detection(client, out, mode.as_deref(), env, guard).await?;
            }
            Verb::Key(verb) => verb.run(client, out).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show_masks(out: &mut Out, masks: &[SecretMask]) -> Result<(), Failure> {
    let each = masks
        .iter()
        .map(|mask| json!({"name": mask.name, "tokens": mask.is_for_tokens, "mask": mask.mask}));
    let json = json!({"masks": each.collect::<Vec<_>>()});
    out.show(&json, |out| {
        let row = |mask: &SecretMask| {
            let of = if mask.is_for_tokens { "tokens" } else { "secret" };
            vec![mask.name.clone(), of.into(), mask.mask.clone()]
        };
        let rows = masks.iter().map(row).collect();
        Ok(out.table(&["NAME", "VALUES OF", "MASK"], rows)?)
    })
}

fn show_cleaned(out: &mut Out, changes: u64, documents: &[String]) -> Result<(), Failure> {
    let json = json!({"changes": changes, "documents": documents});
    out.show(&json, |out| {
        let refer = if changes == 1 {
            "change in the history refers"
        } else {
            "changes in the history refer"
        };
        out.line(format!("{changes} {refer} to the secret now"))?;
        for document in documents {
            out.line(format!("{document} still contains the value"))?;
        }
        Ok(())
    })
}

/// Fails unless a secret is known to have no value, neither its own nor one for all environments.
async fn reject_if_present(client: &Client, name: &str) -> Result<(), Failure> {
    let everywhere = name.split_once('@').map(|(name, _)| name);
    for each in std::iter::once(name).chain(everywhere) {
        match client.secret_show(each).await {
            Err(error) if *error.kind() == meridian_client::Kind::NotFound => {}
            Err(error) if *error.kind() != meridian_client::Kind::Denied => {
                return Err(error.into());
            }
            _ => {
                return Err(crate::terminal::input::empty(
                    &format!("the secret {name}"),
                    "add --allow-empty",
                ));
            }
        }
    }
    Ok(())
}

/// Makes another version current, and names the environments that get it.
async fn replace(
    client: &Client,
    out: &mut Out,
    name: &Name,
    guard: &DirectOptions,
    how: Replacement,
) -> Result<(), Failure> {
    let written = guard.client(client).await?.secret_write(SecretWrite::Replace(how)).await?;
    if guard.show_proposal(client, out).await? {
        return Ok(());
    }
    let (version, name) = (written.version, name.full());
    let json = json!({"name": name, "version": version, "revision": written.revision, "environments": written.environments});
    description::done(
        out,
        json,
        &format!("{name}: version {version} is current"),
        written.description.as_ref(),
    )
}

async fn detection(
    client: &Client,
    out: &mut Out,
    mode: Option<&str>,
    environment: &str,
    guard: &DirectOptions,
) -> Result<(), Failure> {
    if let Some(mode) = mode {
        let mode = if mode == "default" { "" } else { mode };
        guard.client(client).await?.secret_detection_set(environment, mode).await?;
        if guard.show_proposal(client, out).await? {
            return Ok(());
        }
    }
    show_detection(out, &client.secret_detection().await?)
}

/// Prints exactly the value, so that it can be written to a file. Only a terminal receives a line break.
fn show_value(out: &mut Out, secret: &SecretValue) -> Result<(), Failure> {
    if out.is_json() {
        let mut object = Map::new();
        object.insert("name".into(), json!(secret.name()));
        object.insert("version".into(), json!(secret.version()));
        out.insert_bytes(&mut object, "value", secret.value());
        return Ok(out.json(&Value::Object(object))?);
    }
    out.raw(secret.value())?;
    if std::io::stdout().is_terminal() {
        out.line("")?;
    }
    Ok(())
}

fn to_json(secret: &Secret) -> Value {
    let versions = secret.versions.iter().map(|version| {
        json!({
            "number": version.number,
            "created": rfc3339(version.created),
            "label": version.label,
            "key": version.key,
        })
    });
    json!({
        "name": secret.name,
        "versions": versions.collect::<Vec<_>>(),
        "changed_by": secret.changed_by,
        "changed": rfc3339(secret.changed),
        "revision": secret.revision,
    })
}

fn show(out: &mut Out, found: &SecretDescription) -> Result<(), Failure> {
    let mut answer = to_json(&found.secret);
    if let Some(object) = answer.as_object_mut() {
        object.insert("used_by".into(), json!(found.used_by));
    }
    out.show(&answer, |out| {
        let secret = &found.secret;
        let (changed, by) = (rfc3339(secret.changed), &secret.changed_by);
        out.line(format!("{}: changed at {changed} by {by}", secret.name))?;
        show_versions(out, secret)?;
        if found.used_by.is_empty() {
            return Ok(out.line("No document refers to it.")?);
        }
        out.line("Documents that refer to it:")?;
        for layer in &found.used_by {
            out.line(format!("  {layer}"))?;
        }
        Ok(())
    })
}

fn show_versions(out: &mut Out, secret: &Secret) -> Result<(), Failure> {
    out.show(&to_json(secret), |out| {
        let rows = secret.versions.iter().rev().map(|version| {
            vec![
                version.number.to_string(),
                version.label.clone(),
                rfc3339(version.created),
                version.key.to_string(),
            ]
        });
        Ok(out.table(&["VERSION", "LABEL", "CREATED", "KEY"], rows.collect())?)
    })
}

fn show_list(out: &mut Out, secrets: &[Secret]) -> Result<(), Failure> {
    let all: Vec<Value> = secrets.iter().map(to_json).collect();
    let json = json!({"secrets": all});
    let lines = secrets.iter().map(|secret| &secret.name);
    let rows = secrets.iter().map(|secret| {
        let current = secret.versions.iter().find(|version| version.label == "CURRENT");
        vec![
            secret.name.clone(),
            current.map_or_else(String::new, |version| version.number.to_string()),
            rfc3339(secret.changed),
            secret.changed_by.clone(),
        ]
    });
    out.list(&json, lines, &["SECRET", "VERSION", "CHANGED", "BY"], rows.collect())
}

fn show_detection(out: &mut Out, settings: &[(String, String)]) -> Result<(), Failure> {
    let each = settings.iter();
    let each = each.map(|(environment, mode)| json!({"environment": environment, "mode": mode}));
    let json = json!({"settings": each.collect::<Vec<_>>()});
    out.show(&json, |out| {
        let rows = settings.iter().map(|(environment, mode)| {
            let environment =
                if environment.is_empty() { "(all others)" } else { environment.as_str() };
            vec![environment.to_owned(), mode.clone()]
        });
        Ok(out.table(&["ENVIRONMENT", "MODE"], rows.collect())?)
    })
}

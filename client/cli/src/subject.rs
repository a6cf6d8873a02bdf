//! `meridian subject`: the people to whom personal values belong, and certificates about their erasure.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::audit::VerifierKey;
use meridian_client::subject::{Erasure, ErasureCertificate, verify};
use meridian_client::{Client, Kind};
use serde_json::{Map, Value, json};

use crate::audit::trusted_keys;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::confirm;
use crate::terminal::time::rfc3339;

/// What the file about a person cannot contain.
const NOT_COVERED: [&str; 4] = [
    "documents, flags, segments, experiments and raw keys with their history, which belong to no subject and were not searched",
    "tokens for values, and secrets that were stored without this subject",
    "deleted versions of secrets, which are kept for seven days; `meridian secret restore` makes them readable",
    "users, audit records, backups and other tenants",
];

#[derive(Debug, Args)]
pub(super) struct Subjects {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List the data subjects
    List,
    /// List the secrets that belong to a data subject
    Show {
        /// Name of the data subject
        subject: String,
    },
    /// Print all values of a data subject as JSON
    ///
    /// The caller needs the permission to reveal each of them.
    Export {
        /// Name of the data subject
        subject: String,
    },
    /// Delete all values of a data subject, and print a signed certificate
    ///
    /// Its key is destroyed, so copies of the values cannot be read without a copy of this key. The certificate lists the copies
    /// that still exist. The history of the tenant's keys is compacted.
    Erase {
        /// Name of the data subject
        subject: String,
        /// Skip the confirmation; erased values cannot be restored
        #[arg(long)]
        yes: bool,
    },
    /// List the erasures
    Certificates,
    /// Print the certificate of an erasure again, with the copies that exist now
    Certificate {
        /// Number of the certificate
        number: u64,
        /// Replace the logs and snapshots from before the erasure on all members now, in the background
        #[arg(long)]
        purge: bool,
    },
    /// Verify a certificate
    Verify {
        /// File with the certificate
        file: PathBuf,
        /// Trusted key as name+id+base64, or a file with one per line (`meridian audit checkpoint --keys`); can be repeated.
        /// Without this option, the cluster is asked for its keys
        #[arg(long = "signed-by", value_name = "KEY|FILE")]
        keys: Vec<String>,
        /// Check that it is about this data subject
        #[arg(long, value_name = "NAME")]
        subject: Option<String>,
    },
}

impl Subjects {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::List => show_names(out, "subjects", &client.subjects().await?)?,
            Verb::Show { subject } => {
                show_names(out, "secrets", &client.subject_secrets(subject).await?)?;
            }
            Verb::Export { subject } => out.json(&export(client, out, subject).await?.0)?,
            Verb::Erase { subject, yes } => {
                if !yes {
                    confirm("This deletes all values of this data subject", subject)?;
                }
                show_certificate(out, &client.subject_erase(subject).await?)?;
            }
            Verb::Certificates => show_erasures(out, &client.erasures().await?)?,
            Verb::Certificate { number, purge } => {
                let certificate = client.erasure_certificate(*number, *purge).await?;
                show_certificate(out, &certificate)?;
            }
            Verb::Verify { file, keys, subject } => {
                let shown = file.display();
                let text = crate::terminal::input::read_text(
                    file,
                    crate::terminal::input::FILE_BYTES_MAX,
                )?;
                let keys = match trusted_keys(keys)? {
                    keys if keys.is_empty() => keys_of_cluster(client).await?,
                    keys => keys,
                };
                let text = verify(&text, &keys, subject.as_deref());
                let text = text.map_err(|error| Failure::general(format!("{shown}: {error}")))?;
                out.done(&json!({"valid": true, "text": text}), format!("{shown} is valid"))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn keys_of_cluster(client: &Client) -> Result<Vec<VerifierKey>, Failure> {
    let standing = client.audit_checkpoints(0, false).await?;
    let keys = standing.keys.iter().filter_map(|key| VerifierKey::parse(key));
    Ok(keys.collect())
}

pub(super) fn show_certificate(
    out: &mut Out,
    certificate: &ErasureCertificate,
) -> Result<(), Failure> {
    let json = json!({
        "number": certificate.number,
        "complete": certificate.is_complete,
        "certificate": certificate.note,
    });
    out.show(&json, |out| Ok(out.raw(certificate.note.as_bytes())?))
}

fn show_names(out: &mut Out, what: &str, names: &[String]) -> Result<(), Failure> {
    out.show(&json!({what: names}), |out| {
        names.iter().try_for_each(|name| out.line(out_of_control(name)))?;
        Ok(())
    })
}

/// Names of subjects can contain any character, also those that control a terminal.
fn out_of_control(name: &str) -> String {
    if name.chars().any(char::is_control) {
        name.escape_debug().to_string()
    } else {
        name.to_owned()
    }
}

fn show_erasures(out: &mut Out, erasures: &[Erasure]) -> Result<(), Failure> {
    let each = erasures.iter().map(|erasure| {
        json!({
            "number": erasure.number,
            "tenant": erasure.is_tenant,
            "erased": rfc3339(erasure.erased),
            "author": erasure.author,
            "values": erasure.values,
        })
    });
    let each: Vec<Value> = each.collect();
    let json = json!({"erasures": each});
    out.show(&json, |out| {
        let row = |erasure: &Erasure| {
            let what = if erasure.is_tenant { "tenant" } else { "subject" };
            vec![
                erasure.number.to_string(),
                what.into(),
                rfc3339(erasure.erased),
                erasure.author.clone(),
                erasure.values.to_string(),
            ]
        };
        let rows = erasures.iter().map(row).collect();
        let header = ["CERTIFICATE", "ERASED", "TIME", "BY", "VALUES"];
        Ok(out.table(&header, rows)?)
    })
}

/// The file about a data subject, and its number of values. `values` has the current ones, and `versions` all of them.
pub(super) async fn export(
    client: &Client,
    out: &Out,
    subject: &str,
) -> Result<(Value, usize), Failure> {
    let (mut values, mut versions) = (Map::new(), vec![]);
    let mut not_covered = NOT_COVERED.map(String::from).to_vec();
    for name in client.subject_secrets(subject).await? {
        let stored = match client.secret_show(&name).await {
            Ok(shown) if shown.secret.name == name => shown.secret.versions,
            // Another environment's secret would be that of another person.
            Ok(_) => vec![],
            Err(error) if *error.kind() == Kind::NotFound => vec![],
            Err(error) if *error.kind() == Kind::Denied => {
                let current = client.secret_get(&name).await?;
                if current.name() == name {
                    out.insert_bytes(&mut values, &name, current.value());
                }
                not_covered.push(format!(
                    "other versions of {name}, because the caller lacks read_meta on it"
                ));
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if stored.is_empty() {
            not_covered.push(format!("the deleted secret {name}"));
        }
        for version in stored {
            let value = client.secret_get_version(&name, version.number).await?;
            if version.label == "CURRENT" {
                out.insert_bytes(&mut values, &name, value.value());
            }
            let mut one = Map::new();
            one.insert("secret".into(), json!(name));
            one.insert("version".into(), json!(version.number));
            one.insert("created".into(), json!(rfc3339(version.created)));
            out.insert_bytes(&mut one, "value", value.value());
            versions.push(one);
        }
    }
    let number = versions.len().max(values.len());
    let file = json!({"subject": subject, "values": values, "versions": versions, "not_covered": not_covered});
    Ok((file, number))
}

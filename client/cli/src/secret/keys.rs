//! `meridian secret key`: the keys that encrypt the secrets of a tenant.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use meridian_client::Client;
use meridian_client::secret::SecretKeys;
use meridian_domain::text::counted;
use meridian_private_file as private_file;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::{confirm, confirm_undoable};
use crate::terminal::time::rfc3339;

/// The size of a key of a tenant, in bytes.
const KEY_BYTES: usize = 32;

#[derive(Debug, Subcommand)]
pub(super) enum KeyVerb {
    /// Show the keys
    Show,
    /// Replace the key and encrypt all secrets again; they stay readable meanwhile
    Rotate {
        /// Replace the key for new tokens instead
        ///
        /// Existing tokens stay valid. Those with `--mode format` need the number of their key (`--token-key`); `meridian secret
        /// retokenize` replaces them.
        #[arg(long)]
        tokens: bool,
    },
    /// Destroy a former key for tokens: tokens with `--mode format` and this key cannot be resolved any more
    DestroyTokenKey {
        /// The number of the key
        key: u32,
    },
    /// Lock the secrets with keys of the tenant, each of which opens them
    ///
    /// From then on, every member needs one of these keys after each start (`meridian secret key unlock`). If the tenant
    /// destroys them, nobody can read its secrets any more. Without files, the lock is removed.
    Lock {
        /// Files with 32 random bytes each; a missing file is created
        files: Vec<PathBuf>,
    },
    /// Give the members at all endpoints a key of the tenant, which they keep in memory
    Unlock {
        /// One of the files that `lock` received
        file: PathBuf,
    },
    /// Destroy all keys: nobody can read the secrets of the tenant any more
    ///
    /// Asks before, if standard input is a terminal. The keys can be restored for seven days.
    Destroy {
        /// The name of the tenant, as a confirmation
        tenant: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
        /// Destroy them for good, also those that were destroyed before
        #[arg(long)]
        permanently: bool,
    },
    /// Restore the keys that were destroyed last
    Restore {
        /// Destroy the keys that the tenant got since then; they can be restored in the same way
        #[arg(long)]
        replace: bool,
    },
}

impl KeyVerb {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let (answer, text) = match self {
            Self::Show => return show_keys(out, &client.secret_keys().await?),
            Self::Rotate { tokens: true } => {
                let key = client.token_key_rotate().await?;
                let text = format!(
                    "new tokens have key {key}; keep the number of the old one for --mode format"
                );
                (json!({"key": key}), text)
            }
            Self::DestroyTokenKey { key } => {
                client.token_key_destroy(*key).await?;
                (json!({"destroyed": key}), format!("key {key} is destroyed"))
            }
            Self::Rotate { tokens: false } => {
                let rotated = client.secret_keys_rotate().await?;
                let (key, resealed) = (rotated.key, rotated.resealed);
                let values = if resealed == 1 { "value was" } else { "values were" };
                let text = format!("key {key} is active; {resealed} {values} encrypted again");
                let destroyed = rotated.destroyed;
                let answer = json!({"key": key, "resealed": resealed, "destroyed": destroyed});
                (answer, text)
            }
            Self::Lock { files } => {
                let keys: Result<Vec<_>, _> =
                    files.iter().map(|file| read_or_create(file)).collect();
                client.secret_keys_lock(keys?).await?;
                let text = match (files.first(), client.endpoints().first()) {
                    (Some(file), Some(endpoint)) => {
                        // The lock takes effect at once, so the member would reject every read until it is unlocked.
                        unlock_all(client, file).await?;
                        format!(
                            "locked; keep the key files safe. Unlock every member after each start, for example: meridian \
                             --endpoints {endpoint} secret key unlock {}",
                            file.display()
                        )
                    }
                    _ => "the lock was removed".into(),
                };
                (json!({"ok": true}), text)
            }
            Self::Unlock { file } => {
                unlock_all(client, file).await?;
                (json!({"ok": true}), "unlocked".into())
            }
            Self::Destroy { tenant, yes, permanently } => {
                destroy_keys(client, tenant, *yes, *permanently).await?
            }
            Self::Restore { replace } => {
                let revision = client.secret_keys_undelete(*replace).await?;
                (json!({"revision": revision}), "the keys are restored".into())
            }
        };
        out.done(&answer, text)
    }
}

/// Destroys the keys of the tenant. Returns the answer for programs and the text for people.
async fn destroy_keys(
    client: &Client,
    tenant: &str,
    yes: bool,
    permanently: bool,
) -> Result<(Value, String), Failure> {
    if permanently {
        if !yes {
            let what = format!("this destroys the keys of the tenant {tenant} for good");
            confirm(&what, tenant)?;
        }
        let revision = client.secret_keys_purge(tenant).await?;
        let text = "the keys are destroyed for good. Copies of them remain in the history until it is compacted, and in backups";
        return Ok((json!({"revision": revision}), text.into()));
    }
    if !yes {
        let what =
            format!("This makes all secrets of the tenant {tenant} unreadable for everybody");
        confirm_undoable(&what)?;
    }
    let secrets = client.secret_keys_destroy(tenant).await?;
    let text = format!(
        "the keys are destroyed: {} cannot be read any more. `meridian secret key restore` brings them back for \
         seven days. Copies of the keys remain in the history until it is compacted, and in backups",
        counted(secrets, "secret")
    );
    Ok((json!({"secrets": secrets}), text))
}

/// Gives the key to the members at all endpoints. One that fails does not keep the others locked.
async fn unlock_all(client: &Client, file: &Path) -> Result<(), Failure> {
    let key = read_key(file)?;
    let (mut unlocked, mut first_error) = (vec![], None);
    for endpoint in client.endpoints() {
        match client.secret_keys_unlock(&endpoint, key.clone().into()).await {
            Ok(()) => unlocked.push(endpoint),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    match first_error.map(Failure::from) {
        None => Ok(()),
        Some(failure) if unlocked.is_empty() => Err(failure),
        Some(failure) => Err(failure.add_hint(format!("unlocked: {}", unlocked.join(", ")))),
    }
}

/// Reads a key file.
fn read_key(path: &Path) -> Result<Vec<u8>, Failure> {
    let shown = path.display();
    let fail = |error| Failure::io(&format!("cannot read {shown}"), &error);
    let mut key = vec![];
    let mut file = File::open(path).map_err(fail)?.take(KEY_BYTES as u64 + 1);
    file.read_to_end(&mut key).map_err(fail)?;
    if key.len() != KEY_BYTES {
        let text = format!("{shown} is not a key file: it must have {KEY_BYTES} random bytes");
        return Err(Failure::usage(text));
    }
    Ok(key)
}

/// Reads a key file, or creates it with a random key.
fn read_or_create(path: &Path) -> Result<bytes::Bytes, Failure> {
    let shown = path.display();
    let key: [u8; KEY_BYTES] = rand::random();
    match private_file::create(path, &key) {
        Ok(()) => {
            note!("meridian: created {shown}");
            Ok(key.to_vec().into())
        }
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
            Ok(read_key(path)?.into())
        }
        Err(error) => Err(Failure::io(&format!("cannot create {shown}"), &error)),
    }
}

/// The purpose of a key for people. Programs get the names of the API.
fn purpose_of_key(name: &str) -> &str {
    match name {
        "secret" => "secrets",
        "pan" => "tokens",
        "personal" => "personal values",
        "fingerprint" => "fingerprints",
        name => name,
    }
}

fn show_keys(out: &mut Out, found: &SecretKeys) -> Result<(), Failure> {
    let keys = found.keys.iter().map(|key| {
        json!({
            "number": key.number,
            "purpose": key.purpose,
            "state": key.state,
            "created": rfc3339(key.created),
        })
    });
    let keys: Vec<Value> = keys.collect();
    let answer = json!({"keys": keys, "locks": found.locks, "open": found.open});
    out.show(&answer, |out| {
        let rows = found.keys.iter().map(|key| {
            let (number, created) = (key.number.to_string(), rfc3339(key.created));
            let purpose = purpose_of_key(&key.purpose);
            vec![number, purpose.to_owned(), key.state.clone(), created]
        });
        out.table(&["KEY", "FOR", "STATE", "CREATED"], rows.collect())?;
        let locks = found.locks;
        Ok(out.line(match (found.keys.is_empty(), locks, found.open) {
            (true, ..) => "The tenant has no secrets yet.".into(),
            (_, 0, true) => "The cluster can open the secrets.".into(),
            (_, 0, false) => {
                "This member cannot open the secrets; see `meridian keys status`.".into()
            }
            (_, _, true) => {
                format!("Locked with {} of the tenant; this member has one.", counted(locks, "key"))
            }
            (_, _, false) => {
                format!(
                    "Locked with {} of the tenant; this member has none.",
                    counted(locks, "key")
                )
            }
        })?)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_missing_key_file_is_created_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let key = read_or_create(&path).unwrap();
        assert_eq!((key.len(), read_or_create(&path).unwrap()), (KEY_BYTES, key));
        std::fs::write(&path, b"short").unwrap();
        assert!(read_or_create(&path).is_err());
    }
}

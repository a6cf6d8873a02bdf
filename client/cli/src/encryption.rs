//! `meridian keys`: the keys that encrypt the files of members and secrets.

mod reset;

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use futures::future::join_all;
use meridian_client::{
    Client, EncryptedFiles, EncryptionStatus, Error, KeySecret, KeySlot, NewKeySlot,
};
use meridian_domain::hex::hex;
use meridian_private_file as private_file;
use serde_json::{Value, json};

use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::password::{prompt, prompt_new};
use crate::terminal::time::rfc3339;

/// The size of a key in bytes. A key file contains twice as many hexadecimal digits.
const KEY_BYTES: usize = 32;
/// The beginning of every share.
const SHARE_PREFIX: &str = "mrk_";

#[derive(Debug, Args)]
pub(super) struct Keys {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the slots of the cluster, and how much of the data of each endpoint is encrypted
    ///
    /// The exit code is 1 if a member has no keys for secrets or if its data is not completely encrypted.
    Status {
        /// Show all members of the cluster, not only the endpoints
        #[arg(long)]
        cluster: bool,
    },
    /// Add and remove the ways to open the keys of the cluster
    #[command(subcommand)]
    Slot(Slot),
    /// Replace the keys that encrypt new files of the members
    ///
    /// Data that was written before stays readable. Members replace their keys within some seconds.
    Rotate {
        /// Replace the root key of the cluster instead, which encrypts all other keys
        ///
        /// Do this after the removal of a slot whose secret others may know. Asks for the passphrase or the shares of each slot.
        #[arg(long)]
        root: bool,
        /// With --root: the key file of a slot that the member cannot read; repeat it for more
        #[arg(long, value_name = "FILE", requires = "root")]
        key_file: Vec<PathBuf>,
    },
    /// Open the keys of a member that has no key file for them
    ///
    /// Asks for the passphrase, or for shares until there are enough. A member whose key file and key service do not open its
    /// data waits for this command at its start. It then gets a slot for its key file in place of that of its lost one, so that it
    /// can start again by itself. The exit code is 1 if it gets none. Name one member with --endpoints.
    Unseal {
        /// Open them with this key file
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// Give up the lost keys of the cluster, and begin with new ones
    ///
    /// For a cluster whose key files, passphrases, shares and key services are all lost, for example after a restore without the
    /// key file. All secrets that are stored become unreadable for ever; everything else stays. Shows what is lost, and asks for a
    /// confirmation. Name one member with --endpoints: the new keys are those of its key file.
    Reset {
        /// Skip the confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Subcommand)]
enum Slot {
    /// Add a slot
    #[command(subcommand)]
    Add(Add),
    /// Remove a slot
    ///
    /// Its secret does not open the keys of the cluster any more, but old copies of data directories.
    Remove {
        /// The number of the slot, as `meridian keys status` shows it
        id: u32,
    },
}

#[derive(Debug, Subcommand)]
enum Add {
    /// A passphrase of at least 15 characters, for example five random words
    Passphrase,
    /// Shares for several people, of which some are needed together
    ///
    /// The shares are shown once. Give each person one of them.
    Shamir {
        /// How many shares are needed
        #[arg(long, value_name = "NUMBER", default_value = "2")]
        needed: u32,
        /// How many shares are created
        #[arg(long, value_name = "NUMBER", default_value = "3")]
        shares: u32,
    },
    /// A key file, which is created if it does not exist
    ///
    /// Members open their data with it after a start with --encryption-key-file.
    File {
        /// The path of the file
        path: PathBuf,
    },
    /// The key service of the member that receives the request (--encryption-kms-socket)
    #[command(name = "k8s-kms-v2")]
    Service,
}

impl Keys {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let client = &match self.verb {
            Verb::Unseal { .. } => client_to_unseal(global).await?,
            _ => global.client()?,
        };
        match &self.verb {
            Verb::Status { cluster } => return status(client, *cluster, out).await,
            Verb::Slot(Slot::Add(add)) => {
                let (slot, shares) = client.add_key_slot(add.secret()?).await?;
                show_added(out, &slot, &shares)?;
            }
            Verb::Slot(Slot::Remove { id }) => {
                check_unused(client, *id).await?;
                client.remove_key_slot(*id).await?;
                show(out, &json!({"removed": id}), &format!("removed slot {id}"))?;
            }
            Verb::Rotate { root: true, key_file } => {
                rotate_root(client, key_file).await?;
                show(out, &json!({"rotated": true}), "the cluster has a new root key")?;
            }
            Verb::Rotate { .. } => {
                client.rotate_storage_keys().await?;
                let text =
                    "the members replace their keys; `meridian keys status --cluster` shows them";
                show(out, &json!({"requested": true}), text)?;
            }
            Verb::Unseal { key_file } => return unseal(client, key_file.as_deref(), out).await,
            Verb::Reset { yes } => {
                check_endpoint(client)?;
                reset::run(client, *yes, out).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Add {
    fn secret(&self) -> Result<NewKeySlot, Failure> {
        Ok(match self {
            Self::Passphrase => NewKeySlot::Passphrase(prompt_new("The new passphrase")?),
            Self::Shamir { needed, shares } => {
                NewKeySlot::Shares { needed: *needed, total: *shares }
            }
            Self::File { path } if path.exists() => NewKeySlot::Key(read_key(path)?),
            Self::File { path } => NewKeySlot::Key(create_key(path)?),
            Self::Service => NewKeySlot::Service,
        })
    }
}

/// A member that waits for its key cannot check a login, because the users are encrypted. Only one that serves needs a login.
async fn client_to_unseal(global: &GlobalOptions) -> Result<Client, Failure> {
    let anonymous = global.client_without_login()?;
    check_endpoint(&anonymous)?;
    let serves = match anonymous.encryption_status().await {
        Ok(status) => !status.member.is_empty(),
        Err(error) => error.connection_problem().is_none(),
    };
    if serves { global.client() } else { Ok(anonymous) }
}

/// Fails if the command does not name one member.
fn check_endpoint(client: &Client) -> Result<(), Failure> {
    if client.endpoints().len() > 1 {
        let failure = Failure::usage("there are several endpoints");
        return Err(failure.hint("name the member whose key file is used with --endpoints"));
    }
    Ok(())
}

/// Fails if a member opens its data with this slot: it could not start any more. Members that do not answer are not checked.
async fn check_unused(client: &Client, slot: u32) -> Result<(), Failure> {
    let Ok(members) = client_for_members(client).await else {
        return Ok(());
    };
    for endpoint in members.endpoints() {
        let Ok(member) = members.with_endpoints([&endpoint]) else {
            continue;
        };
        if let Ok(status) = member.encryption_status().await
            && status.own_slot == Some(slot)
        {
            let name = status.member;
            let text = format!("slot {slot} opens the data of the member {name} at its start");
            let hint = "restart it with the secret of another slot first, for example with another --encryption-key-file";
            return Err(Failure::general(text).hint(hint));
        }
    }
    Ok(())
}

fn show(out: &mut Out, json: &Value, text: &str) -> Result<(), Failure> {
    out.done(json, text)
}

fn show_added(out: &mut Out, slot: &KeySlot, shares: &[String]) -> Result<(), Failure> {
    let mut json = slot_json(slot);
    if let Some(object) = json.as_object_mut() {
        object.insert("shares".into(), json!(shares));
    }
    out.show(&json, |out| {
        out.line(format!("added slot {} ({})", slot.id, slot.method))?;
        if let Some((needed, _)) = slot.shares {
            out.line(format!(
                "\n{needed} of these shares open the keys. They are not stored and cannot be shown again. Give each person one:\n"
            ))?;
            for share in shares {
                out.line(share)?;
            }
        }
        Ok(())
    })
}

/// The next step if a secret does not open the keys.
const OTHER_SECRETS: &str = "try again: a passphrase, enough shares, or a key file (--key-file) of one of the slots opens the keys. \
    `meridian keys status` lists the slots";

/// Opens the keys of a member with a key file, or with secrets that it asks for.
async fn unseal(
    client: &Client,
    key_file: Option<&Path>,
    out: &mut Out,
) -> Result<ExitCode, Failure> {
    let secret = match key_file {
        Some(path) => KeySecret::Key(read_key(path)?),
        None => ask("The passphrase, or the first share")?,
    };
    let unsealed = client.unseal_member(secret).await.map_err(|error| {
        let is_wrong = error.code() == Some("KEYS_INVALID");
        let failure = Failure::from(error);
        if is_wrong { failure.hint(OTHER_SECRETS) } else { failure }
    })?;
    let json =
        json!({"unsealed": true, "problem": unsealed.problem, "pending": unsealed.is_pending});
    show(out, &json, "the keys of this member are open")?;
    let Some(problem) = unsealed.problem else {
        return Ok(ExitCode::SUCCESS);
    };
    note!("{problem}");
    if unsealed.is_pending {
        note!("The slot follows by itself: `meridian keys status` shows it.");
        return Ok(ExitCode::SUCCESS);
    }
    Ok(ExitCode::FAILURE)
}

/// Replaces the root key, and asks for the secrets of the slots that members cannot open.
async fn rotate_root(client: &Client, key_files: &[PathBuf]) -> Result<(), Failure> {
    let keys = key_files.iter().map(|path| read_key(path));
    let keys = keys.map(|key| key.map(KeySecret::Key));
    let mut secrets: Vec<KeySecret> = keys.collect::<Result<_, Failure>>()?;
    for slot in client.encryption_status().await?.slots {
        let id = slot.id;
        match slot.method.as_str() {
            "passphrase" => secrets.push(ask(&format!("The passphrase of slot {id}"))?),
            "shamir" => secrets.push(ask(&format!("The first share of slot {id}"))?),
            _ => {}
        }
    }
    Ok(client.rotate_root_key(secrets).await?)
}

/// Asks for a passphrase, or for shares until there are enough.
fn ask(what: &str) -> Result<KeySecret, Failure> {
    let mut shares = vec![];
    loop {
        let text = match shares.len() {
            0 => prompt(what)?,
            number => prompt(&format!("Share {}", number + 1))?,
        };
        if !text.starts_with(SHARE_PREFIX) {
            return Ok(KeySecret::Passphrase(text));
        }
        // The share says how many are needed: mrk_<id>_<needed>_...
        let needed = text.split('_').nth(2);
        let needed = needed.and_then(|digits| usize::from_str_radix(digits, 16).ok());
        shares.push(text);
        if needed.is_none_or(|needed| shares.len() >= needed) {
            return Ok(KeySecret::Shares(shares));
        }
    }
}

/// Reads a key file: 32 bytes, or 64 hexadecimal digits.
fn read_key(path: &Path) -> Result<Vec<u8>, Failure> {
    let name = path.display();
    let content = crate::terminal::input::read(path, crate::terminal::input::FILE_BYTES_MAX)?;
    // Half of the digits are not a key of 32 bytes: the file was truncated.
    if content.len() == KEY_BYTES && !content.iter().all(u8::is_ascii_hexdigit) {
        return Ok(content);
    }
    let digits = content.trim_ascii();
    let pairs = digits.chunks(2).map(|pair| {
        let pair = std::str::from_utf8(pair).ok()?;
        let is_hex = pair.bytes().all(|digit| digit.is_ascii_hexdigit());
        u8::from_str_radix(pair, 16).ok().filter(|_| is_hex)
    });
    let key = pairs.collect::<Option<Vec<u8>>>();
    let key = key.filter(|key| key.len() == KEY_BYTES && digits.len() == 2 * KEY_BYTES);
    key.ok_or_else(|| {
        Failure::general(format!("{name} is not a key file"))
            .hint("it must contain 64 hexadecimal digits or 32 bytes")
    })
}

/// Creates a key file that only its owner can read.
fn create_key(path: &Path) -> Result<Vec<u8>, Failure> {
    let key: [u8; KEY_BYTES] = rand::random();
    let written = private_file::create(path, format!("{}\n", hex(key)).as_bytes());
    let failed = |error| Failure::io(&format!("cannot create {}", path.display()), &error);
    written.map_err(failed)?;
    if std::io::stderr().is_terminal() {
        note!("created {}: keep a copy in a safe place", path.display());
    }
    Ok(key.to_vec())
}

async fn status(client: &Client, cluster: bool, out: &mut Out) -> Result<ExitCode, Failure> {
    let client = if cluster { client_for_members(client).await? } else { client.clone() };
    let asked = client.endpoints().into_iter().map(|endpoint| {
        let client = client.with_endpoints([&endpoint]);
        async move {
            let status = match client {
                Ok(client) => client.encryption_status().await,
                Err(error) => Err(error),
            };
            (endpoint, status)
        }
    });
    let answers: Vec<Answer> = join_all(asked).await;
    show_status(out, &answers)?;
    let is_good = |status: &EncryptionStatus| status.locked.is_none() && status.is_complete();
    let all_good = answers.iter().all(|(_, status)| status.as_ref().is_ok_and(is_good));
    match answers.into_iter().find_map(|(_, status)| status.err()) {
        Some(error) => Err(error.into()),
        None if all_good => Ok(ExitCode::SUCCESS),
        None => Ok(ExitCode::FAILURE),
    }
}

type Answer = (String, Result<EncryptionStatus, Error>);

fn show_status(out: &mut Out, answers: &[Answer]) -> Result<(), Failure> {
    let known: Vec<&EncryptionStatus> =
        answers.iter().filter_map(|(_, s)| s.as_ref().ok()).collect();
    // All members have the same slots, unless they still begin to share them.
    let slots = known.iter().find(|status| status.locked.is_none());
    let slots = slots.or(known.first());
    let members: Vec<Value> = answers.iter().map(answer_json).collect();
    let shown = slots.map(|status| status.slots.iter().map(slot_json).collect::<Vec<_>>());
    let json = json!({
        "slots": shown.unwrap_or_default(),
        "recoverable": slots.is_some_and(|status| status.is_recoverable),
        "members": members,
    });
    out.show(&json, |out| {
        if let Some(status) = slots {
            let row = |slot: &KeySlot| {
                let method = match slot.shares {
                    Some((needed, total)) => format!("{} ({needed} of {total})", slot.method),
                    None => slot.method.clone(),
                };
                vec![slot.id.to_string(), method, slot.key_id.clone(), slot.members.join(", ")]
            };
            let rows = status.slots.iter().map(row).collect();
            out.table(&["SLOT", "METHOD", "KEY ID", "USED BY"], rows)?;
            if let Some(warning) = warning(&status.slots) {
                out.line(warning)?;
            }
            out.line("")?;
        }
        let rows = answers.iter().map(cells).collect();
        let header = ["ENDPOINT", "NAME", "SLOT", "STORAGE KEY", "ENCRYPTED", "KEYS FOR SECRETS"];
        out.table(&header, rows)?;
        for (endpoint, status) in answers {
            let Ok(status) = status else { continue };
            if let Some((_, hint)) = &status.locked {
                out.line(format!("{endpoint}: {hint}"))?;
            }
            if !status.problem.is_empty() {
                out.line(format!("{endpoint}: {}", status.problem))?;
            }
        }
        Ok(())
    })
}

/// What would lose the data.
fn warning(slots: &[KeySlot]) -> Option<&'static str> {
    match slots {
        [slot] => Some(match slot.method.as_str() {
            "file" => {
                "If the key file is lost, so is the data. Add another slot: `meridian keys slot add passphrase`"
            }
            "k8s-kms-v2" => {
                "If the key service is lost, so is the data. Add another slot: `meridian keys slot add passphrase`"
            }
            _ => {
                "If this secret is lost, so is the data. Add another slot: `meridian keys slot add`"
            }
        }),
        // The loss of one of several secrets loses nothing.
        _ => None,
    }
}

fn cells((endpoint, status): &Answer) -> Vec<String> {
    let status = match status {
        Ok(status) => status,
        Err(error) => {
            let mut row = vec![String::new(); 6];
            row.splice(0..1, [endpoint.clone()]);
            row.splice(5..6, [error.message().to_owned()]);
            return row;
        }
    };
    let number =
        |number: Option<u32>| number.map_or_else(|| "-".into(), |number| number.to_string());
    let secrets = match &status.locked {
        None => "available",
        Some((why, _)) => why.trim_start_matches("meridian: "),
    };
    vec![
        endpoint.clone(),
        status.member.clone(),
        number(status.own_slot),
        number(status.storage_key.map(|(key, _)| key)),
        progress(status),
        secrets.to_owned(),
    ]
}

/// How much is encrypted: `yes`, `no`, or what is not yet. Unknown until the keys of the member are open.
fn progress(status: &EncryptionStatus) -> String {
    if !status.is_encrypted {
        return "no".into();
    }
    if status.storage_key.is_none() {
        return "-".into();
    }
    let files =
        [("log", status.log), ("snapshots", status.snapshots), ("audit journal", status.journal)];
    let files = files.iter().filter(|(_, files)| files.plain > 0);
    let count = |(name, files): &(&str, EncryptedFiles)| {
        format!("{name} {}/{}", files.encrypted, files.encrypted + files.plain)
    };
    let mut missing: Vec<String> = files.map(count).collect();
    if !status.is_history_encrypted {
        missing.push("history".into());
    }
    if missing.is_empty() { "yes".into() } else { format!("in progress: {}", missing.join(", ")) }
}

fn slot_json(slot: &KeySlot) -> Value {
    json!({
        "id": slot.id,
        "method": slot.method,
        "key_id": slot.key_id,
        "shares_needed": slot.shares.map(|(needed, _)| needed),
        "shares_total": slot.shares.map(|(_, total)| total),
        "members": slot.members,
    })
}

fn answer_json((endpoint, status): &Answer) -> Value {
    let status = match status {
        Ok(status) => status,
        Err(error) => return json!({"endpoint": endpoint, "error": error.message()}),
    };
    let files = |files: EncryptedFiles| json!({"encrypted": files.encrypted, "plain": files.plain});
    json!({
        "endpoint": endpoint,
        "name": status.member,
        "encrypted": status.is_encrypted,
        "complete": status.is_complete(),
        "locked": status.locked.as_ref().map(|(why, _)| why),
        "slot": status.own_slot,
        "root_key": status.root_key.map(|number| json!({"number": number, "rotating": status.is_root_key_rotating})),
        "storage_key": status.storage_key.map(|(number, created)| json!({"number": number, "created": rfc3339(created)})),
        "log": files(status.log),
        "snapshots": files(status.snapshots),
        "audit_journal": files(status.journal),
        "history": status.is_history_encrypted,
        "problem": status.problem,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_a_single_slot_is_a_risk() {
        let slot = |method: &str| KeySlot {
            id: 1,
            method: method.into(),
            key_id: "0f".into(),
            shares: None,
            members: vec![],
        };
        assert_eq!(warning(&[]), None);
        for method in ["file", "k8s-kms-v2", "passphrase", "shamir"] {
            assert!(warning(&[slot(method)]).unwrap().contains("so is the data"));
            assert_eq!(warning(&[slot(method), slot("file")]), None);
        }
        assert!(warning(&[slot("k8s-kms-v2")]).unwrap().contains("key service"));
    }

    #[test]
    fn a_created_key_file_is_read_and_others_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let key = create_key(&path).unwrap();
        assert_eq!(read_key(&path).unwrap(), key);
        assert!(create_key(&path).is_err(), "it exists");
        std::fs::write(&path, &key).unwrap();
        assert_eq!(read_key(&path).unwrap(), key);
        for wrong in ["", "ab", &"+1".repeat(32), &"0".repeat(32), &"0".repeat(63)] {
            std::fs::write(&path, wrong).unwrap();
            assert!(read_key(&path).is_err(), "{wrong}");
        }
    }
}

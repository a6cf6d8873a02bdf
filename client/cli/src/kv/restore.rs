//! `meridian kv restore`: gives keys the values of an earlier revision, after showing the effect.

use std::ffi::OsString;

use clap::Args;
use meridian_client::versions::{RestoreKeysRequest, RestoreKeysResponse, SkippedKey};
use meridian_client::{Client, GuardOptions};
use serde_json::{Map, Value, json};

use super::history::require_versions;
use super::{diff, key_bytes, parse_revision};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::{can_ask, confirm_reading};

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// The key
    key: OsString,
    /// All keys that begin with KEY; those that did not exist then are deleted
    #[arg(long)]
    prefix: bool,
    /// The revision whose values are restored; `meridian kv history` lists those of a key
    #[arg(long, value_name = "REVISION", value_parser = parse_revision)]
    to: i64,
    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
    /// Fail instead of overwriting a write after this revision, such as that of a dry run
    #[arg(long, value_name = "REVISION", value_parser = parse_revision)]
    unchanged_since: Option<i64>,
    /// The reason, for the audit trail
    #[arg(long, short = 'm', value_name = "TEXT")]
    reason: Option<String>,
    /// Do not ask in a terminal
    #[arg(long, short)]
    yes: bool,
}

impl RestoreArgs {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let request = RestoreKeysRequest {
            key: key_bytes(&self.key),
            prefix: self.prefix,
            to_revision: self.to,
            dry_run: true,
            unchanged_since: self.unchanged_since.unwrap_or(0),
        };
        let mut effect = client.restore_keys(request.clone()).await?;
        if let ([skipped], false) = (effect.skipped.as_slice(), self.prefix) {
            let key = out.key_cell(&skipped.key);
            let text = format!("key \"{key}\" is not restored: {}", skipped.reason);
            return Err(Failure::general(text).hint("write or delete it with `meridian kv`"));
        }
        if effect.changes.is_empty() && !self.prefix {
            require_versions(client, out, request.key.clone()).await?;
        }

        let writes = !self.dry_run && !effect.changes.is_empty();
        out.notes(|out| {
            print_effect(out, &effect)?;
            if writes && !self.yes && can_ask() {
                confirm_reading(&format!("Restore {}", keys(effect.changes.len())))?;
            }
            Ok(())
        })?;

        if writes {
            // Nothing is overwritten that was not shown.
            let unchanged_since = self.unchanged_since.unwrap_or(effect.read_revision);
            let request = RestoreKeysRequest { dry_run: false, unchanged_since, ..request };
            let mut options = GuardOptions::default();
            options.reason = self.reason.clone().unwrap_or_default();
            effect = client.with_guard(options).restore_keys(request).await?;
        }
        out.done(&to_json(out, &effect), self.summary(&effect))
    }

    fn summary(&self, effect: &RestoreKeysResponse) -> String {
        let (to, changed) = (self.to, keys(effect.changes.len()));
        let skipped = match effect.skipped.len() {
            0 => String::new(),
            count => format!("; {} skipped", keys(count)),
        };
        if effect.revision > 0 {
            format!("revision {}: restored {changed} to revision {to}{skipped}", effect.revision)
        } else if effect.changes.is_empty() {
            format!("nothing to restore from revision {to}{skipped}")
        } else {
            let read = effect.read_revision;
            format!("dry run at revision {read}: would restore {changed} to revision {to}{skipped}")
        }
    }
}

fn print_effect(out: &mut Out, effect: &RestoreKeysResponse) -> Result<(), Failure> {
    for change in &effect.changes {
        diff::print(out, change)?;
    }
    for SkippedKey { key, reason } in &effect.skipped {
        out.line(format!("{}: skipped, because {reason}", out.key_cell(key)))?;
    }
    Ok(())
}

fn to_json(out: &Out, effect: &RestoreKeysResponse) -> Value {
    let skipped = effect.skipped.iter().map(|SkippedKey { key, reason }| {
        let mut json = Map::new();
        out.insert_bytes(&mut json, "key", key);
        json.insert("reason".into(), json!(reason));
        json
    });
    json!({
        "changes": diff::to_json(out, &effect.changes),
        "skipped": skipped.collect::<Vec<_>>(),
        "read_revision": effect.read_revision,
        "revision": effect.revision,
    })
}

fn keys(count: usize) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

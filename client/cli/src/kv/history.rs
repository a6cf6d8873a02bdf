//! `meridian kv history`: the versions of a key.

use std::ffi::OsString;

use bytes::Bytes;
use clap::Args;
use meridian_client::Client;
use meridian_client::versions::{KeyHistoryRequest, KeyHistoryResponse, KeyVersion};
use serde_json::{Map, Value, json};

use super::key_bytes;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::time::rfc3339_ms;

#[derive(Debug, Args)]
pub(super) struct HistoryArgs {
    /// The key; it may be deleted
    key: OsString,
    /// Maximum number of versions to show; 0 is no limit
    #[arg(long, default_value_t = 20, value_name = "VERSIONS")]
    limit: u32,
    /// Show only versions before this revision
    #[arg(long, value_name = "REVISION", value_parser = super::parse_revision)]
    before: Option<i64>,
}

impl HistoryArgs {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let history = self.read(client).await?;
        let key = key_bytes(&self.key);
        let compacted = history.compacted_revision;
        if history.versions.is_empty() {
            let before = self.before.map(|it| format!(" before revision {it}")).unwrap_or_default();
            let text = format!("key \"{}\" has no versions{before}", out.cell(&key));
            return Err(Failure::not_found(text).hint(match compacted {
                0 => "`meridian kv get PREFIX --prefix --keys-only` lists the present keys".into(),
                _ => cut(compacted),
            }));
        }

        let mut json = Map::new();
        out.insert_bytes(&mut json, "key", &key);
        let versions = history.versions.iter().map(|version| version_json(out, version));
        json.insert("versions".into(), versions.collect());
        json.insert("more".into(), json!(history.next != 0));
        json.insert("compacted_revision".into(), json!(compacted));
        json.insert("revision".into(), json!(history.revision));

        let rows: Vec<_> = history.versions.iter().map(|version| cells(out, version)).collect();
        let lines: Vec<_> = rows.iter().map(|row| row.join(", ")).collect();
        let header = ["REVISION", "VERSION", "TIME", "AUTHOR", "VALUE"];
        out.list(&Value::Object(json), lines, &header, rows)?;

        if history.next != 0 {
            out.aside(format!("There are older versions: add --before {}.", history.next))?;
        } else if compacted > 0 {
            out.aside(format!("The history may be cut: {}.", cut(compacted)))?;
        }
        if history.authors_hidden {
            out.aside("Authors are shown to users with the permission read_meta.")?;
        }
        Ok(())
    }

    /// Reads pages up to the limit, and joins them.
    async fn read(&self, client: &Client) -> Result<KeyHistoryResponse, Failure> {
        let page = |before, limit| {
            let key = key_bytes(&self.key);
            client.key_history(KeyHistoryRequest { key, before, limit, without_values: false })
        };
        let mut all = page(self.before.unwrap_or(0), self.limit).await?;
        while all.next != 0 && (self.limit == 0 || all.versions.len() < self.limit as usize) {
            let more = page(all.next, self.limit.saturating_sub(all.versions.len() as u32)).await?;
            all.versions.extend(more.versions);
            (all.next, all.compacted_revision) = (more.next, more.compacted_revision);
        }
        Ok(all)
    }
}

/// Fails for a key without versions. "No difference" would reassure a user who has meant a prefix.
pub(super) async fn require_versions(
    client: &Client,
    out: &Out,
    key: Bytes,
) -> Result<(), Failure> {
    let text = format!("key \"{}\" has no versions", out.cell(&key));
    let request = KeyHistoryRequest { key, before: 0, limit: 1, without_values: true };
    if client.key_history(request).await?.versions.is_empty() {
        return Err(Failure::not_found(text).hint("for all keys that begin with it, add --prefix"));
    }
    Ok(())
}

fn cut(compacted: i64) -> String {
    format!("compaction has removed what was replaced or deleted before revision {compacted}")
}

fn cells(out: &Out, version: &KeyVersion) -> Vec<String> {
    let lease = match version.lease.as_str() {
        "" => String::new(),
        lease => format!(" (lease {lease})"),
    };
    vec![
        version.revision.to_string(),
        if version.deleted { "deleted".into() } else { format!("{}{lease}", version.version) },
        time(version).unwrap_or_default(),
        out.cell(version.author_name.as_bytes()),
        out.excerpt(&version.value),
    ]
}

fn time(version: &KeyVersion) -> Option<String> {
    (version.written_unix_ms > 0).then(|| rfc3339_ms(version.written_unix_ms))
}

/// A version as a JSON object. What is not known is left out.
pub(super) fn version_json(out: &Out, version: &KeyVersion) -> Value {
    let mut json = Map::new();
    json.insert("revision".into(), json!(version.revision));
    json.insert("deleted".into(), json!(version.deleted));
    if !version.deleted {
        if has_value(version) {
            out.insert_bytes(&mut json, "value", &version.value);
        }
        json.insert("value_bytes".into(), json!(version.value_bytes));
        json.insert("version".into(), json!(version.version));
        json.insert("create_revision".into(), json!(version.create_revision));
    }

    let time = time(version).unwrap_or_default();
    let texts = [
        ("lease", &version.lease),
        ("time", &time),
        ("author", &version.author),
        ("author_name", &version.author_name),
    ];
    let known = texts.into_iter().filter(|(_, text)| !text.is_empty());
    json.extend(known.map(|(name, text)| (name.to_owned(), json!(text))));
    Value::Object(json)
}

/// Whether the member has sent the value. It leaves those of large restores out.
pub(super) fn has_value(version: &KeyVersion) -> bool {
    version.value.len() as u64 == version.value_bytes
}

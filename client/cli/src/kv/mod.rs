//! `meridian kv`: reads, writes, deletes and compacts keys, and shows and restores their versions.

mod diff;
mod history;
mod put;
mod restore;

use std::ffi::{OsStr, OsString};
use std::io::{IsTerminal as _, Read as _};
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Subcommand, ValueEnum};
use meridian_client::{
    Client, Delete, DeleteResult, Keys, Order, Put, PutResult, Range, RangeResult, SortBy,
};
use meridian_domain::limits::REQUEST_BYTES_MAX;
use serde_json::json;

use super::failure::Failure;
use super::lease::parse_id;
use super::out::Out;

#[derive(Debug, Args)]
pub(super) struct Kv {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Write a key
    Put(put::SinglePutArgs),
    /// Read a key or a range of keys
    Get(GetArgs),
    /// Delete a key or a range of keys
    #[command(visible_alias = "delete")]
    Del(DelArgs),
    /// List the versions and deletions of a key, the newest first
    History(history::HistoryArgs),
    /// Show how a key or a prefix differs between two revisions
    Diff(diff::DiffArgs),
    /// Give a key or a prefix the values of an earlier revision
    Restore(restore::RestoreArgs),
    /// Delete versions that were replaced before a revision
    Compact(CompactArgs),
}

fn key_bytes(key: &OsStr) -> Bytes {
    Bytes::copy_from_slice(key.as_encoded_bytes())
}

/// The hint of the member is meant for watches, which restart.
fn explain_compaction(failure: Failure) -> Failure {
    if failure.error_code() != Some("COMPACTED") {
        return failure;
    }
    failure.hint(
        "`meridian kv history KEY` lists the remaining versions and the oldest revision; \
         earlier states are only in snapshots and backups",
    )
}

/// Parses a revision. Zero would silently mean another one.
fn parse_revision(text: &str) -> Result<i64, &'static str> {
    text.parse().ok().filter(|revision| *revision > 0).ok_or(
        "expected a revision, which is a number from 1; `meridian kv history KEY` lists revisions with their times",
    )
}

/// A key or a range of keys.
#[derive(Debug, Args)]
pub(super) struct KeysArgs {
    /// The key, or the first of a range
    key: OsString,
    /// The end of the range (exclusive)
    range_end: Option<OsString>,
    /// All keys that begin with KEY
    #[arg(long, conflicts_with_all = ["range_end", "from_key"])]
    prefix: bool,
    /// All keys from KEY on, in byte order
    #[arg(long, conflicts_with = "range_end")]
    from_key: bool,
}

impl KeysArgs {
    pub(super) fn keys(&self) -> Keys {
        let key = self.key.as_encoded_bytes();
        match &self.range_end {
            _ if self.prefix => Keys::prefix(key),
            _ if self.from_key => Keys::from_key(key),
            Some(end) => Keys::range(key, end.as_encoded_bytes()),
            None => Keys::one(key),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct PutArgs {
    /// The key
    key: OsString,
    /// The value; without it, the value is read from standard input
    #[arg(allow_hyphen_values = true)]
    value: Option<OsString>,
    /// Attach the key to this lease (hexadecimal)
    #[arg(long, value_parser = parse_id, value_name = "ID")]
    lease: Option<i64>,
    /// Show the previous version
    #[arg(long)]
    prev_kv: bool,
    /// Keep the current value; change only the lease
    #[arg(long, conflicts_with = "value")]
    ignore_value: bool,
    /// Keep the current lease
    #[arg(long, conflicts_with = "lease")]
    ignore_lease: bool,
}

impl PutArgs {
    /// The put as an operation of a transaction, where a value is required.
    pub(super) fn op(&self) -> Result<Put, Failure> {
        let value = match &self.value {
            Some(value) => value.as_encoded_bytes().to_vec(),
            None if self.ignore_value => vec![],
            None => return Err(Failure::usage("a put within a transaction needs a value")),
        };
        Ok(self.with_flags(Put::new(self.key.as_encoded_bytes(), value)))
    }

    fn with_flags<C>(&self, mut put: Put<C>) -> Put<C> {
        put = self.lease.iter().fold(put, |put, lease| put.lease(*lease));
        put = if self.prev_kv { put.prev_kv() } else { put };
        put = if self.ignore_value { put.ignore_value() } else { put };
        if self.ignore_lease { put.ignore_lease() } else { put }
    }

    /// The value from the command line or from standard input.
    async fn read_value(&self, client: &Client) -> Result<Vec<u8>, Failure> {
        let value = match &self.value {
            Some(value) => value.as_encoded_bytes().to_vec(),
            None if self.ignore_value => vec![],
            None => value_from_stdin()?,
        };
        if value.is_empty() && self.value.is_none() && !self.ignore_value {
            let present = client.get(self.key.as_encoded_bytes()).await;
            if !present.is_ok_and(|found| found.is_none_or(|kv| kv.value.is_empty())) {
                return Err(crate::terminal::input::empty(
                    "the key",
                    "give the value as '' on the command line",
                ));
            }
        }
        Ok(value)
    }
}

/// Reads a value from standard input, up to the size limit of requests.
fn value_from_stdin() -> Result<Vec<u8>, Failure> {
    let stdin = std::io::stdin();
    if stdin.is_terminal() {
        eprintln!("enter the value, then press Ctrl-D");
    }
    let mut value = vec![];
    let limit = REQUEST_BYTES_MAX as u64 + 1;
    let read = stdin.lock().take(limit).read_to_end(&mut value);
    read.map_err(|error| Failure::io("cannot read the value from standard input", &error))?;
    if value.len() > REQUEST_BYTES_MAX {
        return Err(Failure::usage(format!(
            "the value is larger than {REQUEST_BYTES_MAX} bytes, the maximum of a request"
        )));
    }
    Ok(value)
}

/// Prints the result of a put.
fn show_written(out: &mut Out, written: &PutResult) -> Result<(), Failure> {
    let prev = written.prev_kv.as_ref().map(|kv| out.kv_json(kv));
    let json = json!({"revision": written.revision, "prev_kv": prev});
    out.show(&json, |out| {
        out.line("OK")?;
        if let Some(kv) = &written.prev_kv {
            out.bytes(&kv.key)?;
            out.bytes(&kv.value)?;
        }
        Ok(())
    })
}

#[derive(Debug, Args)]
pub(super) struct GetArgs {
    #[command(flatten)]
    keys: KeysArgs,
    /// Read at this revision
    #[arg(long, default_value_t = 0, value_name = "REVISION")]
    rev: i64,
    /// Maximum number of keys to show; 0 is no limit
    #[arg(long, default_value_t = 0, value_name = "KEYS")]
    limit: i64,
    /// Sort by this property of the keys
    #[arg(long, value_enum, value_name = "PROPERTY")]
    sort_by: Option<SortProperty>,
    /// Sort in descending order
    #[arg(long)]
    descending: bool,
    /// Show keys without values
    #[arg(long)]
    keys_only: bool,
    /// Show only the number of keys
    #[arg(long)]
    count_only: bool,
    /// Show values without keys
    #[arg(long, conflicts_with_all = ["keys_only", "count_only"])]
    print_value_only: bool,
    /// Read the local data of the member: faster, but maybe outdated. Works without a leader; with authentication, only
    /// for the --max-rules-age of the member
    #[arg(long)]
    serializable: bool,
    /// As --serializable, if the member lacks at most the writes of this time, for example 5s; otherwise it asks the leader
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    max_staleness: Option<Duration>,
    /// Show only the keys of the range that you may read, instead of an error
    #[arg(long)]
    filtered: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SortProperty {
    Key,
    Version,
    Created,
    Modified,
    Value,
}

/// The data of a member that has contact with its cluster is newer than this.
const NOTABLE_AGE: Duration = Duration::from_secs(2);

impl GetArgs {
    pub(super) fn op(&self) -> Result<Range, Failure> {
        if self.filtered {
            return Err(Failure::usage("--filtered is not available in transactions"));
        }
        if self.max_staleness.is_some() {
            return Err(Failure::usage("--max-staleness is not available in transactions"));
        }
        Ok(self.with_flags(Range::of(self.keys.keys())))
    }

    fn with_flags<C>(&self, range: Range<C>) -> Range<C> {
        let mut range = range.revision(self.rev).limit(self.limit);
        if self.sort_by.is_some() || self.descending {
            let by = match self.sort_by.unwrap_or(SortProperty::Key) {
                SortProperty::Key => SortBy::Key,
                SortProperty::Version => SortBy::Version,
                SortProperty::Created => SortBy::CreateRevision,
                SortProperty::Modified => SortBy::ModRevision,
                SortProperty::Value => SortBy::Value,
            };
            let order = if self.descending { Order::Descending } else { Order::Ascending };
            range = range.sort(by, order);
        }
        range = if self.keys_only { range.keys_only() } else { range };
        range = if self.count_only { range.count_only() } else { range };
        range = match self.max_staleness {
            Some(age) => range.max_staleness(age),
            None => range,
        };
        if self.serializable { range.serializable() } else { range }
    }

    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let (found, age) = self.with_flags(client.range(self.keys.keys())).with_staleness().await?;
        if let Some(age) = age.filter(|age| *age >= NOTABLE_AGE) {
            let age = humantime::format_duration(Duration::from_secs(age.as_secs()));
            note!("meridian: the result may be stale: the member was last current {age} ago");
        }

        if found.count == 0 && self.keys.keys().is_one() && !self.count_only {
            let key = out.key_cell(self.keys.key.as_encoded_bytes());
            if self.rev > 0 {
                let text = format!("key \"{key}\" did not exist at revision {}", self.rev);
                let hint = "revisions count all writes of the tenant; `meridian kv history KEY` lists those of a key";
                return Err(Failure::not_found(text).hint(hint));
            }
            let text = format!("key \"{key}\" does not exist");
            let failure = Failure::not_found(text).hint(
                "`meridian kv get PREFIX --prefix --keys-only` lists keys, and `meridian kv history KEY` shows a deleted one",
            );
            return Err(match key.split('/').collect::<Vec<_>>()[..] {
                [application, document] if !application.is_empty() && !document.is_empty() => failure.add_hint(
                    "documents of configuration are not keys: read one with `meridian config get APPLICATION/DOCUMENT`",
                ),
                _ => failure,
            });
        }
        self.show(out, &found)
    }

    fn show(&self, out: &mut Out, found: &RangeResult) -> Result<(), Failure> {
        let is_simple = !out.is_json() && !out.is_table();
        if is_simple && self.count_only {
            out.line(found.count.to_string())?;
        } else if is_simple && (self.keys_only || self.print_value_only) {
            for kv in &found.kvs {
                out.bytes(if self.keys_only { &kv.key } else { &kv.value })?;
            }
        } else {
            show_found(out, found)?;
        }
        Ok(())
    }
}

/// Prints the result of a range request.
pub(super) fn show_found(out: &mut Out, found: &RangeResult) -> Result<(), Failure> {
    let json = |out: &Out| {
        let kvs: Vec<_> = found.kvs.iter().map(|kv| out.kv_json(kv)).collect();
        json!({"revision": found.revision, "count": found.count, "more": found.more, "kvs": kvs})
    };
    out.show_large(json, |out| {
        if out.is_table() {
            return Ok(out.kv_table(&found.kvs)?);
        }
        for kv in &found.kvs {
            out.bytes(&kv.key)?;
            out.bytes(&kv.value)?;
        }
        Ok(())
    })
}

#[derive(Debug, Args)]
pub(super) struct DelArgs {
    #[command(flatten)]
    keys: KeysArgs,
    /// Show the deleted versions
    #[arg(long)]
    prev_kv: bool,
}

impl DelArgs {
    pub(super) fn op(&self) -> Delete {
        let delete = Delete::of(self.keys.keys());
        if self.prev_kv { delete.prev_kv() } else { delete }
    }

    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let delete = client.delete(self.keys.keys());
        let delete = if self.prev_kv { delete.prev_kv() } else { delete };
        show_deleted(out, &delete.await?)
    }
}

/// Prints the result of a delete.
pub(super) fn show_deleted(out: &mut Out, deleted: &DeleteResult) -> Result<(), Failure> {
    let json = |out: &Out| {
        let kvs: Vec<_> = deleted.prev_kvs.iter().map(|kv| out.kv_json(kv)).collect();
        json!({"revision": deleted.revision, "deleted": deleted.count, "prev_kvs": kvs})
    };
    out.show_large(json, |out| {
        out.line(deleted.count.to_string())?;
        for kv in &deleted.prev_kvs {
            out.bytes(&kv.key)?;
            out.bytes(&kv.value)?;
        }
        Ok(())
    })
}

#[derive(Debug, Args)]
struct CompactArgs {
    /// The oldest revision that remains readable
    revision: i64,
    /// Wait until the old versions are removed from storage
    #[arg(long)]
    physical: bool,
}

impl CompactArgs {
    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let compact = client.compact(self.revision);
        let compact = if self.physical { compact.physical() } else { compact };
        let revision = compact.await?;
        let json = json!({"revision": revision, "compacted_revision": self.revision});
        out.done(&json, format!("compacted revision {}", self.revision))
    }
}

impl Kv {
    /// Whether keys that the caller may not read are left out.
    pub(super) fn is_filtered(&self) -> bool {
        matches!(&self.verb, Verb::Get(get) if get.filtered)
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Put(put) => put.run(client, out).await?,
            Verb::Get(get) => get.run(client, out).await?,
            Verb::Del(del) => del.run(client, out).await?,
            Verb::History(history) => history.run(client, out).await?,
            Verb::Diff(diff) => diff.run(client, out).await.map_err(explain_compaction)?,
            Verb::Restore(restore) => restore.run(client, out).await.map_err(explain_compaction)?,
            Verb::Compact(compact) => compact.run(client, out).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

//! `meridian audit tail` and `search`: show records.

use clap::Args;
use meridian_client::audit;

use super::{TrailOptions, show};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::terminal::time::parse_past;

/// Maximum number of rows in one table; further records begin a new one.
const ROWS: usize = 500;

/// Prints records in order.
pub(super) async fn tail(
    global: &GlobalOptions,
    out: &mut Out,
    from: Option<u64>,
    last: u64,
    follow: bool,
    cluster: bool,
) -> Result<(), Failure> {
    let client = global.client()?;
    let last = if from.is_some() { 0 } else { last };
    let mut tail = client.audit_tail(from.unwrap_or(0), last, follow, cluster);
    // A table needs an end, so `--follow` prints lines.
    let is_table = !follow && !out.is_json() && !out.is_simple();
    if follow {
        out.end_with_reader();
        // No record may arrive for a long time, so an empty trail is explained immediately.
        let known = client.audit_checkpoints(0, cluster).await;
        if known.is_ok_and(|known| known.size == 0) {
            explain_empty(cluster);
        }
    }
    let mut rows = vec![];
    let mut is_empty = true;
    while let Some(entry) = tail.next().await? {
        is_empty = false;
        show_record(out, is_table, &entry, &mut rows)?;
    }
    if is_empty {
        match tail.size() {
            0 => explain_empty(cluster),
            size => {
                eprintln!("the trail has {size} records, none of them at or after this index");
            }
        }
        return Ok(());
    }
    // Full tables were printed before.
    if is_table && !rows.is_empty() {
        out.table(&show::HEADER, rows)?;
    }
    Ok(())
}

/// Explains on standard error why a trail has no records.
fn explain_empty(cluster: bool) {
    let reason = if cluster {
        "the audit trail of the cluster is empty: it records changes of tenants, members and alarms"
    } else {
        "this tenant has no audit trail yet: it begins with the first user, role or policy, for example with \
         `meridian auth enable`"
    };
    eprintln!("{reason}");
}

fn show_record(
    out: &mut Out,
    is_table: bool,
    entry: &audit::Entry,
    rows: &mut Vec<Vec<String>>,
) -> Result<(), Failure> {
    if !is_table {
        return out.show_large(
            |out| show::to_json(out, entry),
            |out| Ok(out.line(show::line(out, entry))?),
        );
    }
    rows.push(show::row(out, entry));
    if rows.len() >= ROWS {
        out.table(&show::HEADER, std::mem::take(rows))?;
    }
    Ok(())
}

/// The conditions of a search.
#[derive(Debug, Args)]
pub(super) struct Search {
    /// The caller, as KIND:NAME; a * at the end matches any text
    #[arg(long)]
    actor: Option<String>,
    /// The action (txn, access, login, read, ...) or the permission that was used or missing (write, policy.write, ...)
    #[arg(long, alias = "deed")]
    action: Option<String>,
    /// Prefix of a key that was read or changed
    #[arg(long = "key-prefix", value_name = "PREFIX")]
    prefix: Option<String>,
    /// The outcome
    #[arg(long, value_parser = ["done", "denied", "refused"])]
    outcome: Option<String>,
    /// Earliest time, such as 2026-11-24T08:00:00Z, or a duration before now, such as 2h
    #[arg(long, value_parser = parse_past, value_name = "TIME")]
    since: Option<u64>,
    /// Latest time (exclusive), or a duration before now
    #[arg(long, value_parser = parse_past, value_name = "TIME")]
    until: Option<u64>,
    /// Lowest revision; 0 is no limit
    #[arg(long, default_value_t = 0, value_name = "REVISION")]
    min_rev: i64,
    /// Highest revision; 0 is no limit
    #[arg(long, default_value_t = 0, value_name = "REVISION")]
    max_rev: i64,
    /// Start at this record; an incomplete search prints where to continue
    #[arg(long, default_value_t = 0, value_name = "INDEX")]
    cursor: u64,
    /// Maximum number of records to show
    #[arg(long, default_value_t = 1_000, value_name = "RECORDS")]
    limit: usize,
    #[command(flatten)]
    tree: TrailOptions,
}

impl Search {
    pub(super) async fn run(&self, global: &GlobalOptions, out: &mut Out) -> Result<(), Failure> {
        let client = global.client()?;
        let result = match self.outcome.as_deref() {
            Some("done") => 1,
            Some("denied") => 2,
            Some(_) => 3,
            None => 0,
        };
        let mut search = audit::Search {
            cursor: self.cursor,
            limit: 0,
            actor: self.actor.clone().unwrap_or_default(),
            deed: self.action.clone().unwrap_or_default(),
            key_prefix: self.prefix.clone().unwrap_or_default().into(),
            result,
            since_unix_ms: self.since.unwrap_or(0),
            until_unix_ms: self.until.unwrap_or(0),
            min_revision: self.min_rev,
            max_revision: self.max_rev,
            cluster: self.tree.cluster,
        };
        let is_table = !out.is_json() && !out.is_simple();
        let progress =
            super::export::progress_bar("searching", "{msg} {wide_bar} {pos} of {len} records");
        let (mut rows, mut found) = (vec![], 0);
        loop {
            let left = self.limit.saturating_sub(found);
            search.limit = u32::try_from(left.min(1_000)).unwrap_or(1_000);
            let page = client.audit_search(&search).await?;
            progress.set_length(page.size);
            progress.set_position(page.cursor);
            for entry in &page.entries {
                progress.suspend(|| show_record(out, is_table, entry, &mut rows))?;
            }
            found += page.entries.len();
            search.cursor = page.cursor;
            if page.done {
                if page.size == 0 {
                    progress.suspend(|| explain_empty(self.tree.cluster));
                }
                break;
            }
            if found >= self.limit {
                progress.suspend(|| {
                    eprintln!(
                        "there may be more records: continue with --cursor {}",
                        search.cursor
                    );
                });
                break;
            }
        }
        progress.finish_and_clear();
        // Full tables were printed before. Without any record, the header says that the search has ended.
        if is_table && (!rows.is_empty() || found == 0) {
            out.table(&show::HEADER, rows)?;
        }
        Ok(())
    }
}

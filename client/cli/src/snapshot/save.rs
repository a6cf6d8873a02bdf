//! `meridian snapshot save`: downloads a snapshot.

use std::path::Path;

use meridian_client::{Client, Kind, Snapshot};
use serde_json::json;

use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, size};
use crate::terminal::download::Download;

/// Which audit records a snapshot must have.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuditRecords {
    All,
    /// Those that the member has.
    Available,
}

pub(super) async fn run(
    global: &GlobalOptions,
    out: &mut Out,
    path: &Path,
    allows_missing: bool,
) -> Result<(), Failure> {
    let client = global.client()?;
    match save(&client, out, path, AuditRecords::All).await {
        Err(failure) if lacks_records(&failure) && allows_missing => {
            save(&client, out, path, AuditRecords::Available).await
        }
        Err(failure) if lacks_records(&failure) => Err(failure.add_hint(
            "if no member has the part any more, save all other data with --allow-missing-audit-records",
        )),
        result => result,
    }
}

fn lacks_records(failure: &Failure) -> bool {
    failure.error_code() == Some("AUDIT_PART_MISSING")
}

/// Saves a snapshot of the first member that is current.
async fn save(
    client: &Client,
    out: &mut Out,
    path: &Path,
    records: AuditRecords,
) -> Result<(), Failure> {
    let mut endpoints = client.endpoints();
    let mut cut_off = vec![];
    let mut last_failure = None;
    for endpoint in &endpoints {
        match client.is_current(endpoint).await {
            Ok(true) => {}
            Ok(false) => {
                cut_off.push(endpoint.clone());
                continue;
            }
            Err(_) => continue,
        }
        match save_if_current(client, endpoint, path, records).await {
            Ok(Some(bytes)) => return report(out, path, bytes, endpoint, records),
            Ok(None) => cut_off.push(endpoint.clone()),
            Err(failure) if endpoints.len() > 1 && is_of_member(&failure) => {
                last_failure = last_failure.filter(lacks_records).or(Some(failure));
            }
            Err(failure) => return Err(failure),
        }
    }
    if let Some(failure) = last_failure {
        return Err(failure);
    }

    // The last copy of the data can be on a member without a majority. Only the first endpoint
    // counts as chosen for that: moving on must not replace a good backup by an older state.
    let first = endpoints.swap_remove(0);
    let snapshot = begin(client, &first, records).await.map_err(|error| match cut_off.first() {
        Some(other) if *other != first => Failure::from(error).hint(format!(
            "{other} has no contact with a majority, and may lack the latest writes; to save its \
             state anyway, use --endpoints {other}"
        )),
        _ => error.into(),
    })?;
    let bytes = download(snapshot, path).await?;
    if client.is_current(&first).await.is_ok_and(|it| !it) || cut_off.contains(&first) {
        note!(
            "meridian: {first} has no contact with a majority, so the snapshot may lack the latest writes"
        );
    }
    report(out, path, bytes, &first, records)
}

/// Returns the size of the file. `None` if the member has lost its cluster; then nothing is written.
async fn save_if_current(
    client: &Client,
    endpoint: &str,
    path: &Path,
    records: AuditRecords,
) -> Result<Option<u64>, Failure> {
    // A member that was just cut off waits for the others in vain, and then sends what it has.
    let snapshot = begin(client, endpoint, records).await?;
    if client.is_current(endpoint).await.is_ok_and(|it| !it) {
        return Ok(None);
    }
    download(snapshot, path).await.map(Some)
}

async fn begin(
    client: &Client,
    endpoint: &str,
    records: AuditRecords,
) -> meridian_client::Result<Snapshot> {
    match records {
        AuditRecords::All => client.snapshot(endpoint).await,
        AuditRecords::Available => client.incomplete_snapshot(endpoint).await,
    }
}

/// Whether another member may succeed.
fn is_of_member(failure: &Failure) -> bool {
    use Kind::{Busy, Damaged, Internal, TimedOut, Unavailable};
    matches!(failure.kind(), Some(Unavailable | TimedOut | Busy | Damaged | Internal))
}

/// Writes a temporary file, flushes it and renames it to `path`. Returns its size.
async fn download(mut snapshot: Snapshot, path: &Path) -> Result<u64, Failure> {
    let mut file = Download::begin(path).await?;
    let progress_bar = super::progress_bar("saving");
    let mut written = 0;
    while let Some(chunk) = snapshot.next().await? {
        file.write(&chunk.bytes).await?;
        written += chunk.bytes.len() as u64;
        progress_bar.set_length(written + chunk.remaining);
        progress_bar.set_position(written);
    }
    file.finish().await?;
    progress_bar.finish_and_clear();
    Ok(written)
}

fn report(
    out: &mut Out,
    path: &Path,
    bytes: u64,
    endpoint: &str,
    records: AuditRecords,
) -> Result<(), Failure> {
    let file = path.display().to_string();
    let is_complete = records == AuditRecords::All;
    if !is_complete {
        note!(
            "meridian: the snapshot lacks the audit records that are missing on {endpoint}; \
             `meridian snapshot status` counts them"
        );
    }

    let json = json!({"file": file, "bytes": bytes, "endpoint": endpoint, "complete": is_complete});
    out.done(&json, format!("Snapshot saved at {file} ({})", size(bytes)))
}

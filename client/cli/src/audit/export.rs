//! `meridian audit export`: saves records to a file.

use std::path::Path;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use meridian_client::Client;
use meridian_domain::shell;
use meridian_domain::text::counted;
use serde_json::json;

use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, size};
use crate::terminal::download::Download;

/// Downloads records to a temporary file, flushes it and renames it to `path`.
pub(super) async fn run(
    global: &GlobalOptions,
    out: &mut Out,
    path: &Path,
    from: u64,
    to: u64,
    cluster: bool,
) -> Result<(), Failure> {
    let client = global.client()?;
    let unsigned = if to == 0 { unsigned(&client, cluster).await } else { 0 };
    let mut export = client.audit_export(from, to, cluster).await?;
    let mut file = Download::begin(path).await?;
    let progress_bar =
        progress_bar("exporting", "{msg} {wide_bar} {pos} of {len} records, {eta} left");
    let (mut bytes, mut records) = (0, 0);
    while let Some(chunk) = export.next().await? {
        file.write(&chunk.bytes).await?;
        bytes += chunk.bytes.len() as u64;
        records = chunk.records;
        progress_bar.set_length(chunk.records_total);
        progress_bar.set_position(chunk.records);
    }
    file.finish().await?;
    progress_bar.finish_and_clear();
    if unsigned > 0 {
        note!(
            "the newest records ({unsigned}) are not signed yet, and not in the file: export again in a few seconds"
        );
    }
    let file = path.display().to_string();
    let json = json!({"file": file, "bytes": bytes, "records": records});
    let text = format!(
        "{} saved at {file} ({}); verify them anywhere with `meridian audit verify {}`",
        counted(records, "record"),
        size(bytes),
        shell::quote(&file)
    );
    out.done(&json, text)
}

/// The number of records that an export omits, because no signed checkpoint covers them. Without any checkpoint, it omits none.
async fn unsigned(client: &Client, cluster: bool) -> u64 {
    // Only for a message: the export itself reports errors.
    let gaps = client.audit_gaps(cluster).await.unwrap_or_default();
    if gaps.unsigned < gaps.size { gaps.unsigned } else { 0 }
}

/// A progress bar on standard error, if that is a terminal.
pub(super) fn progress_bar(what: &'static str, template: &str) -> ProgressBar {
    let progress_bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template(template) {
        progress_bar.set_style(style);
    }
    progress_bar.with_message(what)
}

//! `meridian snapshot save`: downloads a snapshot.

use std::path::Path;

use serde_json::json;

use crate::download::Download;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, size};

/// Downloads a snapshot to a temporary file, flushes it and renames it to `path`.
pub(super) async fn run(global: &GlobalOptions, out: &mut Out, path: &Path) -> Result<(), Failure> {
    let client = global.client()?;
    let endpoint = client.endpoints().swap_remove(0);
    let mut snapshot = client.snapshot(&endpoint).await?;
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
    let file = path.display().to_string();
    let json = json!({"file": file, "bytes": written, "endpoint": endpoint});
    out.done(&json, format!("Snapshot saved at {file} ({})", size(written)))
}

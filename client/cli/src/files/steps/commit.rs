//! Commits steps one after the other, for commands that record no digests of files.

use meridian_client::Client;
use meridian_client::config::api;

use super::{Steps, is_too_large};
use crate::failure::Failure;

/// Returns the ids of the changes, and the revision of the last one. `change` makes a change of
/// some edits, each time with another id.
pub(in crate::files) async fn all(
    client: &Client,
    mut steps: Steps,
    change: impl Fn(Vec<api::Edit>) -> api::ChangeSet,
) -> Result<(Vec<String>, i64), Failure> {
    let (mut ids, mut revision) = (vec![], 0);
    while let Some(edits) = steps.current() {
        let request = api::CommitChangeRequest { change: Some(change(edits)) };
        let committed = match client.change_commit(request).await.map_err(Failure::from) {
            Err(failure) if is_too_large(&failure) && steps.shrink() => continue,
            answer => answer.map_err(|failure| steps.explain(failure))?,
        };

        revision = committed.revision;
        steps.advance_at(revision);
        for warning in &committed.warnings {
            note!("meridian: {warning}");
        }
        ids.push(committed.id);
    }
    Ok((ids, revision))
}

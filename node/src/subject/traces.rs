//! Finds remains of erased data in the files of members.
//!
//! | where | ends |
//! |---|---|
//! | log, snapshots | when newer ones replace them, or with a purge |
//! | version store | with a purge, or when a snapshot of another member replaces it |
//! | damaged files that were set aside | when an operator deletes them |
//!
//! A [purge](super::purge) happens after a tenant was shredded, and when an operator requests it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::members::ask_members;
use meridian_member::directory::{damaged_names, snapshots_dir};
use meridian_member::pipeline::Pipeline;
use meridian_proto::peer::{TracesAnswer, TracesQuestion};
use meridian_raft::Unavailable;
use meridian_runtime::task;
use meridian_storage::disk::OsDisk;
use meridian_storage::seal::Seal as _;
use meridian_storage::snapshot;
use prost::Message as _;
use tokio::time::Instant;

use super::purge::Purge;

/// The peer method that returns which old data the files of a member have: [`TracesQuestion`] to [`TracesAnswer`].
pub const ASK_TRACES: u16 = 23;

/// Timeout for the answers of the members.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks all members what is left from before a log index. With `purge`, they also remove it, in the background.
pub async fn ask(
    pipeline: &Pipeline,
    index: u64,
    purge: bool,
) -> Vec<(String, Option<TracesAnswer>)> {
    let question = TracesQuestion { purge_before: if purge { index } else { 0 } };
    let deadline = Instant::now() + MEMBERS_TIMEOUT;
    ask_members(pipeline, ASK_TRACES, &question, deadline).await
}

/// Whether the log of a member begins before an index.
pub fn has_older_log(answer: &TracesAnswer, index: u64) -> bool {
    answer.first_log_index <= index
}

/// Whether a member has a snapshot from before an index.
pub fn has_older_snapshot(answer: &TracesAnswer, index: u64) -> bool {
    (1..index).contains(&answer.oldest_snapshot_index)
}

/// Whether the version store of a member can have deleted data from before an index. `None` if the member has an earlier version,
/// which does not know it.
pub fn has_older_versions(answer: &TracesAnswer, index: u64) -> Option<bool> {
    answer.purged_index.map(|purged| purged < index)
}

/// The files of this member.
pub struct Traces {
    pub pipeline: Arc<Pipeline>,
    pub purge: Arc<Purge>,
}

impl Traces {
    /// Answers a question of another member.
    pub async fn answer(&self, question: Bytes) -> Result<Bytes, Unavailable> {
        let question = TracesQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
        let (data_dir, purge) = (self.pipeline.settings.data_dir(), Arc::clone(&self.purge));
        let listed = task::spawn_blocking(move || {
            if question.purge_before > 0 {
                purge.request(question.purge_before);
            }
            let snapshots = snapshot::list(&OsDisk::new(), &snapshots_dir(&data_dir));
            (snapshots, damaged_names(&data_dir))
        });
        let (snapshots, damaged) = listed.await.map_err(|_| Unavailable::Stopped)?;
        let snapshots = snapshots.map_err(|_| Unavailable::OutcomeUnknown)?;
        let keyring = self.pipeline.keyring();
        let answer = TracesAnswer {
            first_log_index: self.pipeline.replica.first_log_index(),
            oldest_snapshot_index: snapshots.last().map_or(0, |file| file.applied.index),
            damaged,
            plain: !keyring.seal().is_encrypting() || !keyring.progress().is_complete(),
            purged_index: Some(self.pipeline.store.history().purged()),
        };
        Ok(answer.encode_to_vec().into())
    }
}

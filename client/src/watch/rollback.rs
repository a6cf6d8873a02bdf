//! Detects a rollback of the store when a watch is opened again at a member with an older revision than it has seen.
//!
//! ```text
//! only this member is behind    it catches up, and the watch continues at its cursor
//! the epoch has risen           the cluster was restored or recovered, even if its revisions are higher
//! all members are behind        the store was restored from a backup. The revisions that the watch waits for may never
//!                               come, or have different content, so the watch ends and its reader must start again
//! ```
//!
//! A linearizable read distinguishes the two cases: as long as the store is the same, it returns at least every
//! revision that any client has seen.

use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::kv_methods;

use crate::connect::{Call, Client};
use crate::error::{Error, Kind};
use crate::kv::revision_of;

/// Returns an error if the store has gone back to a revision before `highest_revision`, or was restored according to
/// its epoch. Repeats the read until a member answers. Returns `None` if the caller has no permission to read the keys.
pub(super) async fn check_rollback(
    client: Client,
    watched: wire::WatchCreateRequest,
    highest_revision: i64,
    is_restored: bool,
) -> Option<Error> {
    let request = wire::RangeRequest {
        key: watched.key,
        range_end: watched.range_end,
        count_only: true,
        ..wire::RangeRequest::default()
    };
    let mut failures = 0;
    let revision = loop {
        match client.call(Call::read("watch").urgent(), request.clone(), kv_methods::RANGE).await {
            Ok(answer) => break revision_of(answer.header.as_ref()),
            Err(error) if error.is_retryable() => {
                failures += 1;
                tokio::time::sleep(client.inner().options.retry.pause(failures)).await;
            }
            Err(_) => return None,
        }
    };
    let text = format!(
        "the revision of the cluster went back from {highest_revision} to {revision}, as after a backup was restored: read the \
         keys again and watch from there"
    );
    let text = if revision < highest_revision {
        text
    } else {
        "the cluster was restored or recovered: read the keys again and watch from there".into()
    };
    (revision < highest_revision || is_restored)
        .then(|| Error::of(Kind::FutureRevision, "watch", text))
}

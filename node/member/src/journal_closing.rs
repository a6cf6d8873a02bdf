//! Closes the audit journal of a member before its removal, so that no record is lost with it.
//!
//! ```text
//!   refuse new records -> replicate the others -> begin an empty journal -> account for the old one
//! ```
//!
//! The member does this itself, because it may be the one that has received the request. The empty
//! journal is not registered while it is closed, so a removal leaves nothing behind. If the removal
//! fails, the member continues with that journal. A member that does not answer keeps its entry,
//! and its journal then counts as lost.

use std::time::Duration;

use bytes::Bytes;
use meridian_raft::{MembershipError, Unavailable};
use meridian_storage::audit_log::AuditLog;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView as _;
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout_at};

use crate::authn::unix_ms;
use crate::pipeline::Pipeline;
use crate::status::RequestError;

/// The peer method: for how many milliseconds to close the journal, as `UInt64Value`. Zero opens it.
pub const ASK_CLOSE_JOURNAL: u16 = 83;

/// A member that is down must leave most of the time of the request to its removal.
const ANSWER_TIME_PART: u32 = 3;
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// The time after the deadline of a removal in which the member learns of it, and ends.
const END_TIME: Duration = Duration::from_secs(5);
/// The longest that a member refuses records if the remover fails before it can open the journal.
const CLOSED_TIME_MAX: Duration = Duration::from_mins(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Removes a member, after closing its journal if it answers.
pub async fn remove(
    pipeline: &Pipeline,
    id: u64,
    deadline: Instant,
) -> Result<(), MembershipError> {
    let time = deadline.saturating_duration_since(Instant::now());
    let close_for = async |closed: Duration| {
        let body = (closed.as_millis() as u64).encode_to_vec().into();
        let soon = Instant::now() + ANSWER_TIME_MAX.min(time / ANSWER_TIME_PART);
        // A member that is down, or has an earlier version, must still be removable.
        let _ = pipeline.replica.request_member(id, ASK_CLOSE_JOURNAL, body, soon).await;
    };

    close_for(time + END_TIME).await;
    let removed = pipeline.replica.remove(id, deadline).await;
    if removed.is_err() {
        close_for(Duration::ZERO).await;
    }
    removed
}

/// Answers [`ASK_CLOSE_JOURNAL`].
pub async fn answer(
    pipeline: &Pipeline,
    body: Bytes,
    deadline: Instant,
) -> Result<Bytes, RequestError> {
    let time = u64::decode(body).map_err(|_| Unavailable::NotCapable)?;
    let log = pipeline.journal.log().ok_or(Unavailable::NotCapable)?;
    pipeline.journal.write_counts(Instant::now(), true);
    pipeline.journal.close_for(Duration::from_millis(time).min(CLOSED_TIME_MAX));

    if time > 0 && timeout_at(deadline, wait_until_replicated(pipeline, log)).await == Ok(true) {
        account_for(pipeline, log).await?;
    }
    Ok(Bytes::new())
}

/// Returns whether the journal is registered, and still closed.
async fn wait_until_replicated(pipeline: &Pipeline, log: &AuditLog) -> bool {
    while pipeline.journal.is_closed() {
        let own = log.status();
        let mut journals = pipeline.store.cluster().journals().into_iter();
        match journals
            .find(|it| (it.node, it.incarnation) == (pipeline.ids.member, own.incarnation))
        {
            Some(replicated) if replicated.last_seq == own.last => return true,
            None if own.last == 0 => return false,
            _ => pipeline.journal.batch_full.notify_one(),
        }
        sleep(CHECK_INTERVAL).await;
    }
    false
}

async fn account_for(pipeline: &Pipeline, log: &AuditLog) -> Result<(), RequestError> {
    // The new journal comes first: one that has no entry any more would send its records again.
    let old = log.status();
    log.start_incarnation(unix_ms())?;

    let intent = Intent::Admin(AdminCommand::AuditGap {
        node: pipeline.ids.member,
        incarnation: old.incarnation,
        reason: "nothing is missing; the journal was closed for the removal of its member".into(),
    });
    let ctx = pipeline.system_context(TenantName::new(TenantName::DEFAULT)?);
    pipeline.write(&ctx, intent).await.map(drop)
}

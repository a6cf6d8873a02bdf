//! Streams records in order, and optionally new records as they are written.
//!
//! The next message is only read after the previous one was sent, so a slow client needs the memory of one message.
//! While the stream is idle, the permission is checked every [`CHECK_INTERVAL`].

use std::time::Duration;

use meridian_storage::audit::Trail;
use meridian_store_proto::api::v1 as api;
use tonic::Status;

use super::{Answers, AuthorizedTree, read_blocking};

/// Maximum number of records in a message.
const PIECE_RECORDS: usize = 1_000;
/// Maximum size of a message, in bytes.
const PIECE_BYTES: usize = 512 << 10;
/// Interval of the permission checks while there are no new records.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The position of a stream.
struct TailState {
    opened: AuthorizedTree,
    next: u64,
    /// The end of the stream, unless it waits for new records.
    end: Option<u64>,
    is_first: bool,
}

/// Creates the requested stream.
pub(super) fn stream(
    opened: AuthorizedTree,
    request: api::AuditTailRequest,
) -> Answers<api::AuditTailResponse> {
    let trail = opened.tree().trail;
    let mut next = request.from;
    if next == 0 && request.last > 0 {
        next = trail.size().saturating_sub(request.last);
    }
    let walk =
        TailState { opened, next, end: (!request.follow).then_some(trail.size()), is_first: true };
    Box::pin(futures::stream::try_unfold(walk, piece))
}

async fn piece(mut walk: TailState) -> Result<Option<(api::AuditTailResponse, TailState)>, Status> {
    loop {
        walk.opened.check()?;
        let trail = walk.opened.tree().trail;
        if walk.end.is_some_and(|end| walk.next >= end) && !walk.is_first {
            return Ok(None);
        }
        let has_more = walk.next.max(trail.oldest_body()) < walk.end.unwrap_or(trail.size());
        if !has_more && !walk.is_first {
            if walk.end.is_some() || !walk.opened.exists() {
                return Ok(None);
            }
            let changed = trail.changed();
            // After a change or the timeout the loop checks everything again.
            let _ = tokio::time::timeout(CHECK_INTERVAL, changed).await;
            continue;
        }
        walk.is_first = false;
        let response = read(trail, &mut walk).await?;
        return Ok(Some((response, walk)));
    }
}

async fn read(trail: Trail, walk: &mut TailState) -> Result<api::AuditTailResponse, Status> {
    let (size, oldest) = (trail.size(), trail.oldest_body());
    let end = walk.end.unwrap_or(size);
    let from = walk.next;
    let wanted = usize::try_from(end.saturating_sub(from.max(oldest)))
        .unwrap_or(usize::MAX)
        .min(PIECE_RECORDS);
    let found = read_blocking(move || trail.records(from, wanted, PIECE_BYTES)).await?;
    walk.next = match found.last() {
        Some((last, _)) => last + 1,
        // All requested records are pruned.
        None => from.max(oldest.min(end)),
    };
    let entries =
        found.into_iter().map(|(index, record)| api::AuditEntry { index, record }).collect();
    Ok(api::AuditTailResponse { entries, size, oldest })
}

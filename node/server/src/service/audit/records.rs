//! Records in readable form, newest first. As in a search, each page scans a limited number of them.

use meridian_member::status::RequestError;
use meridian_storage::audit::Trail;
use meridian_storage::fault::Fault;
use meridian_store::details::Details;
use meridian_store::rejection::Rejection;
use meridian_store_proto::api::{audit as wire, v1 as api};
use meridian_store_proto::record::audit::decode;

use super::{AuthorizedTree, read_blocking};

/// Maximum number of records that are scanned for a page.
const SCANNED_RECORDS_MAX: u64 = 20_000;
/// Number of records in one read.
const STEP_RECORDS: u64 = 500;

/// Returns the requested page.
pub(super) async fn page(
    opened: &AuthorizedTree,
    request: &api::AuditRecordsRequest,
    details: Details,
) -> Result<api::AuditRecordsResponse, RequestError> {
    let filter = wire::readable_filter(request).map_err(|error| {
        let what = error.to_string();
        Rejection::AuditSearchInvalid { what }
    })?;
    let limit = wire::page_size(request.limit);
    let trail = opened.tree().trail;
    let before = request.before;
    read_blocking(move || {
        let (size, oldest) = (trail.size(), trail.oldest_body());
        let mut end = match before {
            0 => size,
            before => before.min(size),
        };
        let stop = end.saturating_sub(SCANNED_RECORDS_MAX).max(oldest);
        let mut records = vec![];
        while end > stop && records.len() < limit {
            let from = end.saturating_sub(STEP_RECORDS).max(stop);
            for (index, bytes) in read(&trail, from, end)?.into_iter().rev() {
                // Records that cannot be decoded are omitted. `Tail` still returns them.
                if let Ok(record) = decode(&bytes)
                    && filter.matches(&record)
                {
                    records.push(wire::readable(index, &record, &details));
                }
                end = index;
                if records.len() >= limit {
                    break;
                }
            }
            if records.len() < limit {
                end = from;
            }
        }
        Ok(api::AuditRecordsResponse {
            records,
            next: if end > oldest { end } else { 0 },
            size,
            oldest,
            signed: trail.checkpoint().map_or(0, |checkpoint| checkpoint.size),
        })
    })
    .await
}

/// Reads the records `from..end`.
fn read(trail: &Trail, from: u64, end: u64) -> Result<Vec<(u64, bytes::Bytes)>, Fault> {
    let count = usize::try_from(end.saturating_sub(from)).unwrap_or(usize::MAX);
    let mut found = trail.records(from, count, usize::MAX)?;
    // Pruned records are skipped, so there may be later ones.
    found.retain(|(index, _)| *index < end);
    Ok(found)
}

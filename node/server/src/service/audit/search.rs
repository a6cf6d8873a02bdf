//! Searches records. Each page scans a limited number of them.

use meridian_member::status::RequestError;
use meridian_store::rejection::Rejection;
use meridian_store_proto::api::{audit as wire, v1 as api};
use meridian_store_proto::record::audit::decode;

use super::{AuthorizedTree, read_blocking};

/// Maximum number of records that are scanned for a page.
const SCANNED_RECORDS_MAX: u64 = 20_000;
/// Maximum number of records in one read.
const STEP_RECORDS: usize = 1_000;
/// Maximum size of one read, in bytes.
const STEP_BYTES: usize = 1 << 20;
/// The size in bytes at which a page ends.
const PAGE_BYTES: usize = 1 << 20;

/// Returns the requested page.
pub(super) async fn page(
    opened: &AuthorizedTree,
    request: &api::AuditSearchRequest,
) -> Result<api::AuditSearchResponse, RequestError> {
    let filter = wire::filter(request)
        .map_err(|error| Rejection::AuditSearchInvalid { what: error.to_string() })?;
    let limit = wire::page_size(request.limit);
    let trail = opened.tree().trail;
    let cursor = request.cursor;
    read_blocking(move || {
        let (size, oldest) = (trail.size(), trail.oldest_body());
        let mut next = cursor.max(oldest);
        let stop = next.saturating_add(SCANNED_RECORDS_MAX).min(size);
        let (mut entries, mut bytes) = (vec![], 0);
        'walk: while next < stop {
            let found = trail.records(next, STEP_RECORDS, STEP_BYTES)?;
            if found.is_empty() {
                break;
            }
            for (index, record) in found {
                if index >= stop {
                    next = stop;
                    break 'walk;
                }
                next = index + 1;
                // Records that cannot be decoded never match. `tail` still returns them.
                let matches = decode(&record).is_ok_and(|record| filter.matches(&record));
                if matches {
                    bytes += record.len();
                    entries.push(api::AuditEntry { index, record });
                    if entries.len() >= limit || bytes >= PAGE_BYTES {
                        break 'walk;
                    }
                }
            }
        }
        Ok(api::AuditSearchResponse { entries, cursor: next, done: next >= size, size, oldest })
    })
    .await
}

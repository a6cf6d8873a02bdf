//! Conversions between `meridian.v1.AuditService` and the domain.

use std::net::Ipv6Addr;

pub use meridian_api::hashes::{hash, hashes, path};
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::access::verb::Verb;
use meridian_store::actor;
use meridian_store::audit::record::{Outcome as RecordedOutcome, Record, Row};
use meridian_store::audit::search::{ActionOrVerb, Filter, OutcomeKind as Outcome};
use meridian_store::details::Details;
use meridian_store::text::readable_key;

use super::v1;
use crate::timestamp;

/// The default number of records on a page of a search.
pub const PAGE: u32 = 100;
/// The maximum number of records on a page.
pub const PAGE_MAX: u32 = 1_000;

/// Why a search request is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSearch {
    /// An action or verb that does not exist.
    #[error(
        "{name:?} is neither an action nor a verb; actions are txn, access, login, read, watch, lease.grant, ..."
    )]
    Action {
        /// The requested value.
        name: String,
    },
    /// The name of an outcome that does not exist.
    #[error("{name:?} is not an outcome; use done, denied or refused")]
    Outcome {
        /// The requested value.
        name: String,
    },
    /// A result that does not exist.
    #[error("{number} is not a valid result; use 1 (done), 2 (denied) or 3 (refused)")]
    Result {
        /// The requested value.
        number: i32,
    },
}

/// Converts a search request.
pub fn filter(request: &v1::AuditSearchRequest) -> Result<Filter, InvalidSearch> {
    let what = match request.deed.as_str() {
        "" => None,
        name => Some(
            ActionOrVerb::named(name).ok_or_else(|| InvalidSearch::Action { name: name.into() })?,
        ),
    };
    let result = match v1::AuditResult::try_from(request.result) {
        Ok(v1::AuditResult::Unspecified) => None,
        Ok(v1::AuditResult::Done) => Some(Outcome::Done),
        Ok(v1::AuditResult::Denied) => Some(Outcome::Denied),
        Ok(v1::AuditResult::Refused) => Some(Outcome::Rejected),
        Err(_) => {
            let number = request.result;
            return Err(InvalidSearch::Result { number });
        }
    };
    Ok(Filter {
        actor: Some(request.actor.as_str()).filter(|actor| !actor.is_empty()).map(Box::from),
        action: what,
        key_prefix: request.key_prefix.clone(),
        outcome: result,
        since_ms: request.since_unix_ms,
        until_ms: request.until_unix_ms,
        min_revision: request.min_revision,
        max_revision: request.max_revision,
    })
}

/// Converts the filter of a request for readable records.
pub fn readable_filter(request: &v1::AuditRecordsRequest) -> Result<Filter, InvalidSearch> {
    let result = match request.outcome.as_str() {
        "" => v1::AuditResult::Unspecified,
        "done" => v1::AuditResult::Done,
        "denied" => v1::AuditResult::Denied,
        "refused" => v1::AuditResult::Refused,
        name => return Err(InvalidSearch::Outcome { name: name.into() }),
    };
    filter(&v1::AuditSearchRequest {
        actor: request.actor.clone(),
        deed: request.action.clone(),
        key_prefix: request.key_prefix.clone().into(),
        result: result.into(),
        since_unix_ms: request.since_unix_ms,
        until_unix_ms: request.until_unix_ms,
        ..v1::AuditSearchRequest::default()
    })
}

/// Converts a record to its readable form.
pub fn readable(index: u64, record: &Record, details: &Details) -> v1::ReadableAuditRecord {
    let row_name = |row: &Row| {
        (details.row_name)(row.space, &row.key).unwrap_or_else(|| readable_key(&row.key))
    };
    let code: &str = match &record.outcome {
        RecordedOutcome::Done => "",
        RecordedOutcome::Denied { code } | RecordedOutcome::Refused { code } => code,
    };
    let origin = &record.origin;
    let address = |at: Address| Ipv6Addr::from(at.0).to_canonical().to_string();
    v1::ReadableAuditRecord {
        index,
        unix_ms: record.stamp.unix_ms,
        time: timestamp::format_utc(record.stamp.unix_ms),
        actor: actor::credential(&record.actor),
        actor_name: actor::name(&record.actor),
        action: record.deed.name().into(),
        verb: record.verb.map(Verb::name).unwrap_or_default().into(),
        object: record.object.to_string(),
        keys: record.rows.iter().map(row_name).collect(),
        keys_count: record.rows_count,
        outcome: Outcome::from(&record.outcome).name().into(),
        code: code.to_owned(),
        revision: record.revision,
        times: record.more.saturating_add(1),
        address: origin.address.map(address).unwrap_or_default(),
        proof: origin.proof.map(AuthMethod::name).unwrap_or_default().into(),
        member: match origin.member {
            0 => String::new(),
            member => format!("{member:x}"),
        },
        grant: origin.grant.to_string(),
        reason: origin.reason.to_string(),
        ticket: origin.ticket.to_string(),
    }
}

/// The number of records on a page for a requested limit.
pub fn page_size(limit: u32) -> usize {
    match limit {
        0 => PAGE as usize,
        limit => limit.min(PAGE_MAX) as usize,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn absent_search_fields_match_everything() {
        let filter = filter(&v1::AuditSearchRequest::default()).unwrap();
        assert_eq!(filter, Filter::default());
        assert_eq!((page_size(0), page_size(7), page_size(u32::MAX)), (100, 7, 1_000));
    }

    #[test]
    fn unknown_objects_are_rejected() {
        let mut request = v1::AuditSearchRequest { deed: "drop".into(), ..Default::default() };
        assert!(filter(&request).unwrap_err().to_string().contains("drop"));
        request.deed = String::new();
        request.result = 9;
        assert!(filter(&request).is_err());
    }
}

//! The policy and the freeze of an incident, which a later change of its severity needs.
//!
//! They have a row of their own, which earlier versions ignore.

use bytes::Bytes;
use meridian_access::request::Call;
use meridian_configuration::key::RowKind;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::row::FreezeState;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;
use meridian_core::view::View;

use crate::document::Source;
use crate::rejection::IncidentRejection;
use crate::rows::ROWS;
use crate::state::Incident;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Response {
    /// As `application/document`.
    policy: Option<Box<str>>,
    /// The start of the incident's last freeze. Names of windows are reused, so they identify none.
    pub frozen_ms: Option<u64>,
}

encoding! {
    struct Response { policy, frozen_ms }
}

impl StoredRow for Response {}

impl Response {
    pub fn key(incident: u32) -> Bytes {
        [b"o", &incident.to_be_bytes()[..]].concat().into()
    }

    pub fn read(view: &dyn View, incident: u32) -> Result<Self, Rejection> {
        let Some(row) = ROWS.row(view, Self::key(incident))? else { return Ok(Self::default()) };
        let what = "the policy of the incident";
        Ok(Self::decode(&row.value).ok_or(IncidentRejection::Unreadable { what })?)
    }

    /// The write of the row, unless it is empty.
    pub fn put(&self, incident: u32) -> Option<Op> {
        (*self != Self::default()).then(|| ROWS.put(Self::key(incident), self.encode()))
    }

    /// Replaces the policy if a request names one.
    pub fn with_policy(self, named: Option<&Source>) -> Self {
        let named = named.map(|it| format!("{}/{}", it.application, it.document).into());
        Self { policy: named.or(self.policy), ..self }
    }

    /// The policy in the environment of the incident.
    pub fn policy(&self, incident: &Incident) -> Option<Source> {
        let source: Source = self.policy.as_ref()?.parse().ok()?;
        Some(Source { environment: incident.environment.clone(), ..source })
    }

    /// Whether the incident's own freeze is still open.
    pub fn is_frozen(&self, call: Call<'_>) -> Result<bool, Rejection> {
        for (_, row) in RowReader::of(call.view).scan(&RowKind::Freeze.prefix())? {
            let window: FreezeState = row.state()?;
            if Some(window.from_ms) == self.frozen_ms && call.now_ms < window.until_ms {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let response = Response { policy: Some("a/b".into()), frozen_ms: Some(1_000) };
        let frozen = b"\x01\x01\x03a/b\x01\xe8\x07";
        assert_eq!(response.encode(), &frozen[..]);
        assert_eq!(Response::decode(frozen), Some(response));
    }
}

//! Conversions between `meridian.v1.SubjectService` and the domain.

use meridian_domain::actor;
use meridian_domain::subject::ScheduledShred;
use meridian_proto::api::v1;

/// Converts a requested deletion of a tenant's data.
pub fn shred(scheduled: &ScheduledShred) -> v1::Shred {
    let confirmed = scheduled.confirmed.as_ref();
    v1::Shred {
        author: actor::credential(&scheduled.author),
        requested_unix_ms: scheduled.requested_ms,
        wait_seconds: scheduled.wait_ms / 1_000,
        confirmed_by: actor::credential(confirmed.map_or("", |by| &by.author)),
        due_unix_ms: scheduled.due_ms().unwrap_or_default(),
    }
}

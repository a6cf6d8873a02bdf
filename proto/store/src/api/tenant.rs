//! Conversions between `meridian.v1.TenantService` and the domain.

use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use meridian_store::tenant::{Quota, Retention, TenantRecord, Usage};

use super::v1;

/// Converts a request to create a tenant. Without a quota there are no limits; without a retention, history is kept
/// forever.
pub fn create(request: &v1::CreateTenantRequest) -> Result<Intent, Rejection> {
    Ok(Intent::Admin(AdminCommand::TenantCreate {
        name: TenantName::new(&request.name)?,
        quota: request.quota.map(quota).unwrap_or_default(),
        retention: request.retention.map(retention).unwrap_or_default(),
    }))
}

/// Converts a request to change a tenant. Absent parts stay unchanged.
pub fn change(request: &v1::ChangeTenantRequest) -> Result<Intent, Rejection> {
    Ok(Intent::Admin(AdminCommand::TenantChange {
        name: TenantName::new(&request.name)?,
        quota: request.quota.map(quota),
        retention: request.retention.map(retention),
    }))
}

/// Converts a request to delete a tenant.
pub fn delete(request: &v1::DeleteTenantRequest) -> Result<Intent, Rejection> {
    Ok(Intent::Admin(AdminCommand::TenantDelete { name: TenantName::new(&request.name)? }))
}

/// Converts a quota from its message.
pub fn quota(quota: v1::Quota) -> Quota {
    Quota {
        bytes: quota.bytes,
        keys: quota.keys,
        watchers: quota.watchers,
        requests_per_second: quota.requests_per_second,
    }
}

/// Converts a retention from its message.
pub fn retention(retention: v1::Retention) -> Retention {
    Retention { revisions: retention.revisions, seconds: retention.seconds }
}

/// Converts a tenant at `revision` to its message. `compacted` is its oldest readable revision. The caller adds the number of
/// watches, and what its rows say.
pub fn tenant(
    record: &TenantRecord,
    usage: Usage,
    revision: Revision,
    compacted: Revision,
) -> v1::Tenant {
    v1::Tenant {
        id: record.id.0,
        name: record.name.as_str().to_owned(),
        quota: Some(v1::Quota {
            bytes: record.quota.bytes,
            keys: record.quota.keys,
            watchers: record.quota.watchers,
            requests_per_second: record.quota.requests_per_second,
        }),
        retention: Some(v1::Retention {
            revisions: record.retention.revisions,
            seconds: record.retention.seconds,
        }),
        created_unix_ms: record.created.unix_ms,
        usage: Some(v1::Usage { bytes: usage.bytes, keys: usage.keys, ..v1::Usage::default() }),
        revision,
        compacted_revision: compacted,
        ..v1::Tenant::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

    use meridian_store::name::TenantId;
    use meridian_store::stamp::Stamp;

    use super::*;

    #[test]
    fn omitted_fields_are_unchanged() {
        let request = v1::ChangeTenantRequest {
            name: "a".into(),
            quota: Some(v1::Quota { keys: 7, ..v1::Quota::default() }),
            retention: None,
        };
        let Intent::Admin(AdminCommand::TenantChange { quota, retention, .. }) =
            change(&request).unwrap()
        else {
            panic!("not a change");
        };
        assert_eq!(quota, Some(Quota { keys: 7, ..Quota::default() }));
        assert_eq!(retention, None);
    }

    #[test]
    fn an_invalid_name_is_rejected_by_every_request() {
        let bad = Rejection::from(TenantName::new("No").unwrap_err());
        let name = || "No".to_owned();
        let create_request =
            v1::CreateTenantRequest { name: name(), ..v1::CreateTenantRequest::default() };
        assert_eq!(create(&create_request).unwrap_err(), bad);
        let change_request =
            v1::ChangeTenantRequest { name: name(), ..v1::ChangeTenantRequest::default() };
        assert_eq!(change(&change_request).unwrap_err(), bad);
        let delete_request = v1::DeleteTenantRequest { name: name() };
        assert_eq!(delete(&delete_request).unwrap_err(), bad);
    }

    #[test]
    fn quota_and_retention_are_unchanged_after_conversion() {
        let record = TenantRecord {
            id: TenantId(9),
            name: TenantName::new("team").unwrap(),
            quota: Quota { bytes: 1, keys: 2, watchers: 3, requests_per_second: 4 },
            retention: Retention { revisions: 5, seconds: 6 },
            created: Stamp { unix_ms: 7 },
        };
        let shown = tenant(&record, Usage { bytes: 8, keys: 9 }, 10, 11);
        assert_eq!(quota(shown.quota.unwrap()), record.quota);
        assert_eq!(retention(shown.retention.unwrap()), record.retention);
        assert_eq!((shown.revision, shown.compacted_revision), (10, 11));
        let usage = shown.usage.unwrap();
        assert_eq!((usage.bytes, usage.keys), (8, 9));
    }
}

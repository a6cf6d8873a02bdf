//! Tenants: isolated stores, each with its own keyspace, revision counter, quota and history. Meridian only.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use meridian_api::v1 as api;
use meridian_api::v1::tenant_methods;
use meridian_core::tenant::{Quota, Retention, Usage};

use crate::connect::{Call, Client};
use crate::error::{Error, Kind, Result};
use crate::time::time;

const SWAP: &str = "tenant swap";

/// A tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenant {
    /// The tenant id. It is never used again.
    pub id: u32,
    /// The name.
    pub name: String,
    /// Limits. Zero means no limit.
    pub quota: Quota,
    /// Retention of the history. Zero disables a limit.
    pub retention: Retention,
    /// When the tenant was created.
    pub created: SystemTime,
    /// Current usage.
    pub usage: Usage,
    /// Current revision.
    pub revision: i64,
    /// The oldest revision that can be read. Zero if the tenant was never compacted.
    pub compacted_revision: i64,
    /// The requested deletion of its data.
    pub shred: Option<Shred>,
    /// Whether it is protected against its deletion.
    pub is_protected: bool,
    /// Whether its restore has not finished.
    pub is_incomplete: bool,
    /// The tenant with which it is only partly swapped.
    pub unfinished_swap: Option<String>,
}

/// A requested deletion of all data of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shred {
    /// Who requested it.
    pub author: String,
    /// When it was requested.
    pub requested: SystemTime,
    /// The time between the confirmation and the deletion.
    pub wait: Duration,
    /// Who confirmed it, and when the cluster deletes the data. `None` if nobody has confirmed it.
    pub confirmed: Option<(String, SystemTime)>,
}

/// A part of the content of two tenants, for [`Client::tenant_swap_part`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantPart {
    /// Applications, environments, documents, and schemas with their bindings.
    pub configuration: bool,
    /// The keys with this prefix.
    pub key_prefix: Option<Bytes>,
    /// Only keys from this one on.
    pub key_start: Bytes,
    /// Only keys before this one; empty is no limit.
    pub key_end: Bytes,
}

/// The state of a swap after [`Client::tenant_swap_step`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SwapProgress {
    /// Both tenants.
    pub tenants: [Tenant; 2],
    /// The first key of the next part; `None` if the swap is complete.
    pub next_key: Option<Bytes>,
    /// Whether the swap has to be acknowledged. Clusters below level 7 store no position.
    pub has_position: bool,
    /// Whether an earlier request has begun the swap.
    pub is_continued: bool,
    /// What the swap of the configuration has done in each tenant, as far as the caller may see it.
    pub descriptions: [Option<api::EffectDescription>; 2],
}

/// What a tenant stores beside its live keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TenantSizes {
    /// Deleted keys and earlier versions that are not compacted.
    pub history_bytes: u64,
    /// An estimate for the audit trail. Zero from members before version 0.2.0.
    pub audit_bytes: u64,
}

impl Client {
    /// Creates a tenant.
    pub async fn tenant_create(
        &self,
        name: &str,
        quota: Quota,
        retention: Retention,
    ) -> Result<Tenant> {
        self.tenant_create_for(name, quota, retention, "").await
    }

    /// Creates a tenant with an administrator: `spiffe://ID`, `dns:NAME` or `cn:NAME`. In production mode, a tenant
    /// without one is not accessible.
    pub async fn tenant_create_for(
        &self,
        name: &str,
        quota: Quota,
        retention: Retention,
        administrator: &str,
    ) -> Result<Tenant> {
        let request = api::CreateTenantRequest {
            name: name.to_owned(),
            quota: Some(quota_to_wire(quota)),
            retention: Some(retention_to_wire(retention)),
            administrator: administrator.to_owned(),
        };
        let answer =
            self.change(Call::write("tenant create"), request, tenant_methods::CREATE).await?;
        tenant("tenant create", answer.tenant)
    }

    /// Lists all tenants, sorted by name.
    pub async fn tenants(&self) -> Result<Vec<Tenant>> {
        let all = self.tenants_with_history().await?;
        Ok(all.into_iter().map(|(tenant, _)| tenant).collect())
    }

    /// Lists the tenants, each with the bytes of its deleted keys and earlier versions that are not compacted.
    pub async fn tenants_with_history(&self) -> Result<Vec<(Tenant, u64)>> {
        let all = self.tenants_with_sizes().await?;
        Ok(all.into_iter().map(|(tenant, sizes)| (tenant, sizes.history_bytes)).collect())
    }

    /// Lists the tenants, each with what it stores beside its live keys.
    pub async fn tenants_with_sizes(&self) -> Result<Vec<(Tenant, TenantSizes)>> {
        let call = Call::read("tenant list");
        let answer = self.call(call, api::ListTenantsRequest {}, tenant_methods::LIST).await?;
        answer.tenants.into_iter().map(|t| with_sizes("tenant list", Some(t))).collect()
    }

    /// Returns a tenant.
    pub async fn tenant_show(&self, name: &str) -> Result<Tenant> {
        Ok(self.tenant_with_history(name).await?.0)
    }

    /// Returns a tenant, and the bytes of its deleted keys and earlier versions that are not compacted.
    pub async fn tenant_with_history(&self, name: &str) -> Result<(Tenant, u64)> {
        let (tenant, sizes) = self.tenant_with_sizes(name).await?;
        Ok((tenant, sizes.history_bytes))
    }

    /// Returns a tenant, and what it stores beside its live keys.
    pub async fn tenant_with_sizes(&self, name: &str) -> Result<(Tenant, TenantSizes)> {
        let request = api::GetTenantRequest { name: name.to_owned() };
        let answer = self.call(Call::read("tenant show"), request, tenant_methods::GET).await?;
        with_sizes("tenant show", answer.tenant)
    }

    /// Changes the quota and retention of a tenant. `None` keeps the current value.
    pub async fn tenant_change(
        &self,
        name: &str,
        quota: Option<Quota>,
        retention: Option<Retention>,
    ) -> Result<Tenant> {
        let request = api::ChangeTenantRequest {
            name: name.to_owned(),
            quota: quota.map(quota_to_wire),
            retention: retention.map(retention_to_wire),
        };
        let answer =
            self.change(Call::write("tenant change"), request, tenant_methods::CHANGE).await?;
        tenant("tenant change", answer.tenant)
    }

    /// Deletes a tenant with all its data. This cannot be undone.
    pub async fn tenant_delete(&self, name: &str) -> Result<()> {
        let request = api::DeleteTenantRequest { name: name.to_owned() };
        self.change(Call::write("tenant delete"), request, tenant_methods::DELETE).await.map(drop)
    }

    /// Sends one step of the restore of a tenant from the rows of a backup. Returns the tenant.
    pub async fn tenant_restore(&self, request: api::RestoreTenantRequest) -> Result<Tenant> {
        let call = Call::planned_write("tenant restore");
        tenant("tenant restore", self.change(call, request, tenant_methods::RESTORE).await?.tenant)
    }

    /// Swaps the keys and the configuration of two tenants in one step, for example after one of
    /// them was restored beside the other. Returns both. Clients of the tenants stay connected and
    /// see ordinary changes. Repeat it to undo it.
    pub async fn tenant_swap(&self, name: &str, other: &str) -> Result<(Tenant, Tenant)> {
        self.tenant_swap_part(name, other, TenantPart::default()).await
    }

    /// As [`Client::tenant_swap`], for a part of the tenants. An empty part is everything.
    pub async fn tenant_swap_part(
        &self,
        name: &str,
        other: &str,
        part: TenantPart,
    ) -> Result<(Tenant, Tenant)> {
        let swapped = self.tenant_swap_step(name, other, part, api::SwapStep::Unspecified).await?;
        Ok(swapped.tenants.into())
    }

    /// Sends one step of a swap that the member divides: `Begin`, then `Continue` as long as there
    /// is a next key, then `Acknowledge`. Until then, `Begin` continues the swap and never undoes it.
    pub async fn tenant_swap_step(
        &self,
        name: &str,
        other: &str,
        part: TenantPart,
        step: api::SwapStep,
    ) -> Result<SwapProgress> {
        let request = api::SwapTenantsRequest { step: step.into(), ..swap(name, other, part) };
        let answer = self.change(Call::planned_write(SWAP), request, tenant_methods::SWAP).await?;
        Ok(SwapProgress {
            tenants: [tenant(SWAP, answer.tenant)?, tenant(SWAP, answer.other)?],
            next_key: answer.next_key,
            has_position: answer.has_position,
            is_continued: answer.continued,
            descriptions: [answer.description, answer.other_description],
        })
    }

    /// Returns where to divide the keys of `part` so that other tenants hardly notice the swap: swap
    /// those before this key first. `None`: no division is necessary. Swaps nothing.
    pub async fn tenant_swap_division(
        &self,
        name: &str,
        other: &str,
        part: TenantPart,
    ) -> Result<Option<Bytes>> {
        let request = api::SwapTenantsRequest { only_compare: true, ..swap(name, other, part) };
        Ok(self.call(Call::planned_write(SWAP), request, tenant_methods::SWAP).await?.next_key)
    }
}

fn swap(name: &str, other: &str, part: TenantPart) -> api::SwapTenantsRequest {
    api::SwapTenantsRequest {
        name: name.to_owned(),
        other: other.to_owned(),
        configuration: part.configuration,
        key_prefix: part.key_prefix,
        key_start: part.key_start,
        key_end: part.key_end,
        ..api::SwapTenantsRequest::default()
    }
}

fn quota_to_wire(quota: Quota) -> api::Quota {
    api::Quota {
        bytes: quota.bytes,
        keys: quota.keys,
        watchers: quota.watchers,
        requests_per_second: quota.requests_per_second,
    }
}

fn retention_to_wire(retention: Retention) -> api::Retention {
    api::Retention { revisions: retention.revisions, seconds: retention.seconds }
}

pub(crate) fn shred(shred: api::Shred) -> Shred {
    let due = time(shred.due_unix_ms);
    Shred {
        author: shred.author,
        requested: time(shred.requested_unix_ms),
        wait: Duration::from_secs(shred.wait_seconds),
        confirmed: (!shred.confirmed_by.is_empty()).then_some((shred.confirmed_by, due)),
    }
}

fn with_sizes(
    operation: &'static str,
    message: Option<api::Tenant>,
) -> Result<(Tenant, TenantSizes)> {
    let usage = message.as_ref().and_then(|message| message.usage).unwrap_or_default();
    let sizes = TenantSizes { history_bytes: usage.history_bytes, audit_bytes: usage.audit_bytes };
    Ok((tenant(operation, message)?, sizes))
}

fn tenant(operation: &'static str, tenant: Option<api::Tenant>) -> Result<Tenant> {
    let Some(tenant) = tenant else {
        return Err(Error::of(Kind::Internal, operation, "the response contains no tenant"));
    };
    let quota = tenant.quota.unwrap_or_default();
    let retention = tenant.retention.unwrap_or_default();
    let usage = tenant.usage.unwrap_or_default();
    Ok(Tenant {
        id: tenant.id,
        name: tenant.name,
        quota: Quota {
            bytes: quota.bytes,
            keys: quota.keys,
            watchers: quota.watchers,
            requests_per_second: quota.requests_per_second,
        },
        retention: Retention { revisions: retention.revisions, seconds: retention.seconds },
        created: time(tenant.created_unix_ms),
        usage: Usage { bytes: usage.bytes, keys: usage.keys },
        revision: tenant.revision,
        compacted_revision: tenant.compacted_revision,
        shred: tenant.shred.map(shred),
        is_protected: tenant.protected,
        is_incomplete: tenant.incomplete,
        unfinished_swap: Some(tenant.unfinished_swap).filter(|name| !name.is_empty()),
    })
}

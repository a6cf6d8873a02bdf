//! The log record of a plan.

use bytes::Bytes;
use meridian_storage::store::{Store, Tenant};
use meridian_store::audit::record::Origin;
use meridian_store::command::Proposal;
use meridian_store::name::TenantId;
use meridian_store::plan::Plan;
use meridian_store::stamp::{RequestId, Stamp};
use meridian_store_proto::record::proposal;

/// The author and the time of a proposal.
#[derive(Clone, Debug)]
pub struct Author<'a> {
    /// The name in the record.
    pub actor: &'a str,
    /// The id under which the write is applied at most once.
    pub request_id: Option<RequestId>,
    /// The time of this member, in milliseconds since 1970-01-01T00:00:00Z.
    pub unix_ms: u64,
}

/// Encodes a plan. `origin` is called if an audit trail keeps the record; it gets the grant that allows the write.
pub fn record(
    store: &Store,
    tenant: &Tenant,
    plan: Plan,
    author: Author<'_>,
    origin: impl FnOnce(Box<str>) -> Origin,
) -> Bytes {
    let mut guards = plan.guards;
    let (tenant, is_audited) = if plan.command.concerns_the_cluster() {
        // The rules of the tenant `default` govern the cluster; other tenants' rules do not matter.
        if tenant.id() != TenantId::DEFAULT {
            guards.rules_revision = None;
        }
        let default = store.tenant(TenantId::DEFAULT);
        let is_audited = default.is_some_and(|default| default.is_audited());
        (TenantId::SYSTEM, is_audited)
    } else {
        (tenant.id(), tenant.is_audited())
    };
    let proposal = Proposal {
        tenant,
        request_id: author.request_id,
        actor: author.actor.into(),
        stamp: Stamp { unix_ms: author.unix_ms },
        guards,
        command: plan.command,
    };
    if !is_audited {
        return proposal::encode(&proposal);
    }
    // Only version 2 has an origin. A trail exists only after every member can read that version.
    let grant = plan.grant.map_or_else(Box::default, |grant| grant.to_string().into());
    proposal::encode_with_origin(&proposal, &origin(grant))
}

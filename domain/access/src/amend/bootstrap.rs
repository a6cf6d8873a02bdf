//! Plans the first administrator of a tenant and its break-glass shares.

use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::users::first_generation;
use super::{put, put_op};
use crate::document::{self, Location};
use crate::identity::{Binding, Subject};
use crate::role::{Assignment, ROOT};
use crate::shares::BreakGlassShares;
use crate::token::Token;
use crate::trust::Trust;
use crate::user::User;

/// Creates the first administrator of a tenant without rules and enables authentication. Changes nothing if the tenant
/// has rules.
pub(super) fn create_administrator(
    view: &dyn View,
    administrator: Option<&Subject>,
    token: Option<&Token>,
) -> Result<Txn, Rejection> {
    if view.rules_revision() != 0 {
        return Ok(Txn::default());
    }
    let roles = vec![Assignment::of(ROOT)];
    let mut txn = Txn::default();
    txn.success.extend(super::include_child_environments(view)?);
    match administrator {
        None => {}
        Some(Subject::User(name)) => {
            let user = User {
                name: name.clone(),
                generation: first_generation(view),
                roles,
                ..User::default()
            };
            txn.success.push(put_op(Location::user(name), &user));
        }
        Some(subject @ Subject::Certificate(name)) => {
            let location = Location::binding(subject).ok_or(Rejection::InvalidAuthManagement)?;
            txn.success.push(put_op(location, &Binding { roles }));
            // Other tenants accept no certificate names by default, so this one must be trusted explicitly.
            if view.tenant().id != TenantId::DEFAULT {
                let domain = name.strip_prefix("spiffe://");
                let trust = Trust {
                    domains: domain.into_iter().map(Box::from).collect(),
                    dns_names: domain.is_none(),
                    ..Trust::default()
                };
                trust.check()?;
                txn.success.push(put_op(Location::trust(), &trust));
            }
        }
        Some(Subject::Jwt(_) | Subject::Group(_) | Subject::Token(_)) => {
            return Err(Rejection::InvalidAuthManagement);
        }
    }
    if let Some(token) = token {
        txn.success.push(put_op(Location::token(&token.id), token));
    }
    if txn.success.is_empty() {
        return Err(Rejection::InvalidAuthManagement);
    }
    let mut auth_state = document::auth_state(view)?;
    auth_state.enabled = true;
    txn.success.push(put_op(Location::auth_state(), &auth_state));
    Ok(txn)
}

/// Stores the data that verifies the shares. Sessions that were opened with older shares end.
pub(super) fn set_shares(view: &dyn View, shares: &BreakGlassShares) -> Result<Txn, Rejection> {
    if !BreakGlassShares::is_valid(shares.threshold, shares.total) {
        return Err(Rejection::InvalidShares);
    }
    let before = document::shares(view)?.map_or(0, |shares| shares.generation);
    let shares = BreakGlassShares { generation: before + 1, ..shares.clone() };
    let mut txn = put(Location::shares(), &shares);
    txn.success.push(super::end_sessions(view)?);
    Ok(txn)
}

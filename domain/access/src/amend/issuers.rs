//! Plans changes of the trust, and checks that new bindings fit it.

use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::{delete_op, put, put_op};
use crate::document::{self, Location};
use crate::identity::Subject;
use crate::issuer_rules::RulesByIssuer;
use crate::rejection::AccessRejection;
use crate::trust::Trust;

pub(super) fn set_trust(
    view: &dyn View,
    trust: &Trust,
    given: &RulesByIssuer,
) -> Result<Txn, Rejection> {
    trust.check()?;
    let stored = document::issuer_rules(view)?;
    let rules = stored.clone().updated(trust, given);
    rules.check()?;
    let mut txn = put(Location::trust(), trust);
    if rules == stored {
        return Ok(txn);
    }
    view.cluster().require_level(level::ISSUER_RULES)?;
    txn.success.push(if rules.0.is_empty() {
        delete_op(Location::issuer_rules())
    } else {
        put_op(Location::issuer_rules(), &rules)
    });
    Ok(txn)
}

/// Rejects a new binding that no caller can match. Before the first issuer is trusted, all names of issuers are accepted: programs
/// may set up a tenant in this order.
pub(super) fn check_can_match(view: &dyn View, subject: &Subject) -> Result<(), Rejection> {
    let is_of_issuer = match subject {
        Subject::Jwt(name) | Subject::Group(name) if !name.is_empty() => true,
        Subject::Certificate(name) if name.starts_with("spiffe://") => false,
        _ => return Ok(()),
    };
    if document::binding(view, subject)?.is_some() {
        return Ok(());
    }
    let shown = || subject.to_string().chars().take(200).collect::<String>();
    if subject.name().contains('*') {
        return Err(AccessRejection::PatternInSubject { subject: shown() }.into());
    }
    let trust = document::trust(view)?;
    let is_known = if trust.issuers.is_empty() {
        subject.name().contains('|')
    } else {
        trust.issuer_of(subject.name()).is_some()
    };
    if is_of_issuer && !is_known {
        return Err(AccessRejection::UnknownIssuer { subject: shown() }.into());
    }
    Ok(())
}

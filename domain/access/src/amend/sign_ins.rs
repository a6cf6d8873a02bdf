//! Plans the early end of sign-ins, and the logins of the command line that they confirm.

use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;
use meridian_core::{level, limits};

use super::tokens::end_sessions;
use super::{delete_op, put, put_op};
use crate::document::{self, Location};
use crate::rejection::AccessRejection;
use crate::sign_in::{ConfirmedLogin, EndedSignIn, SignInId};

/// The maximum number of logins of the command line that have not ended, in a tenant.
const LOGINS_MAX: usize = 10_000;
/// The same for one holder.
const LOGINS_PER_HOLDER_MAX: usize = 100;

/// Plans the end of a sign-in. Also removes the records that are no longer needed.
pub(super) fn end(
    view: &dyn View,
    id: SignInId,
    holder: &str,
    now_ms: u64,
) -> Result<Txn, Rejection> {
    if id.until_ms <= now_ms || document::has_ended(view, id)? {
        return Ok(Txn::default());
    }
    check_capacity(view, holder, now_ms)?;
    let record = EndedSignIn { holder: holder.into() };
    let mut txn = put(Location::ended_sign_in(id), &record);
    for (location, login) in logins_ending_with(view, id)? {
        if login.id != id {
            txn.success.push(put_op(Location::ended_sign_in(login.id), &record));
        }
        txn.success.push(delete_op(location));
    }
    // Increments the rules revision, after which open streams are checked again.
    txn.success.push(end_sessions(view)?);
    let expired = Location::expired_sign_ins(now_ms);
    txn.success.push(Op::delete(expired.space, expired.range));
    Ok(txn)
}

/// Plans the confirmation of a login. Also removes records of logins that have expired.
pub(super) fn confirm_login(
    view: &dyn View,
    code: &str,
    login: &ConfirmedLogin,
) -> Result<Txn, Rejection> {
    view.cluster().require_level(level::COMMAND_LINE_LOGINS)?;
    if document::has_ended(view, login.confirmed_by)? {
        return Err(Rejection::InvalidToken);
    }
    if let Some(earlier) = document::find::<ConfirmedLogin>(view, &Location::login(code))? {
        if earlier.confirmed_by != login.confirmed_by {
            return Err(AccessRejection::LoginTaken.into());
        }
        return Ok(Txn::default());
    }
    let (valid, expired): (Vec<_>, Vec<_>) =
        logins(view)?.into_iter().partition(|(_, other)| other.id.until_ms > login.confirmed_ms);
    let own = valid.iter().filter(|(_, other)| other.holder == login.holder).count();
    for (count, limit) in [(valid.len(), LOGINS_MAX), (own, LOGINS_PER_HOLDER_MAX)] {
        if count >= limit {
            return Err(Rejection::AccessTooLarge { what: "logins of the command line", limit });
        }
    }
    let mut txn = put(Location::login(code), login);
    let expired = expired.into_iter().take(LOGINS_PER_HOLDER_MAX);
    txn.success.extend(expired.map(|(location, _)| delete_op(location)));
    // Increments the rules revision, so that a concurrent end of the sign-in is planned again and finds this login.
    txn.success.push(end_sessions(view)?);
    Ok(txn)
}

fn logins(view: &dyn View) -> Result<Vec<(Location, ConfirmedLogin)>, Rejection> {
    let range = Location::logins();
    let (space, mut found) = (range.space, vec![]);
    document::each(view, range, |key, login: ConfirmedLogin| {
        found.push((Location { space, key: key.clone() }, login));
        Ok(())
    })?;
    Ok(found)
}

/// The login that is this sign-in, and those that it has confirmed. Their sessions can have confirmed further ones.
fn logins_ending_with(
    view: &dyn View,
    id: SignInId,
) -> Result<Vec<(Location, ConfirmedLogin)>, Rejection> {
    let (mut ending, mut others): (Vec<_>, Vec<_>) =
        logins(view)?.into_iter().partition(|(_, login)| login.id == id);
    let mut parents = vec![id];
    while let Some(parent) = parents.pop() {
        for entry in others.extract_if(.., |(_, login)| login.confirmed_by == parent) {
            parents.push(entry.1.id);
            ending.push(entry);
        }
    }
    Ok(ending)
}

fn check_capacity(view: &dyn View, holder: &str, now_ms: u64) -> Result<(), Rejection> {
    let (mut all, mut own) = (0, 0);
    let needed = Location::ended_sign_ins(now_ms);
    document::each(view, needed, |_, ended: EndedSignIn| {
        all += 1;
        own += usize::from(*ended.holder == *holder);
        Ok(())
    })?;
    for (count, limit) in
        [(all, limits::ENDED_SIGN_INS_MAX), (own, limits::ENDED_SIGN_INS_PER_HOLDER_MAX)]
    {
        if count >= limit {
            let what = "ended sign-ins";
            return Err(Rejection::AccessTooLarge { what, limit });
        }
    }
    Ok(())
}

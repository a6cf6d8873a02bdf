//! Short-lived accounts at a target: each caller gets a credential of its own, which ends after a while.
//!
//! ```text
//!   row is committed --> account is created --> credential is returned       the credential is not stored
//!   it expires, or is revoked --> the leader removes the account --> the row is deleted
//! ```
//!
//! The row exists before the account, so the leader also removes an account whose creator has died. Callers need the
//! permission `reveal` on the path `secret/target/NAME`.

use bytes::Bytes;
use meridian_access::decide::is_allowed;
use meridian_access::description::Description;
use meridian_access::principal::{Caller, Principal};
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::paths::{any_key, path};
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::reserve;
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::rejection::RotationRejection;
use crate::rows::ROWS;
use crate::state::OPERATOR_FAILURES;
use crate::transition::pause_ms;

/// The possible lifetimes, in seconds: a minute to 30 days.
pub const TTL_SECONDS: std::ops::RangeInclusive<u32> = 60..=30 * 24 * 60 * 60;
/// The maximum number of accounts of a tenant.
const ACCOUNTS_MAX: usize = 10_000;

/// A short-lived account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// Its name at the target, unique in the cluster.
    pub name: Box<str>,
    /// The name of the target.
    pub target: Box<str>,
    pub expires_ms: u64,
    /// When the leader removes it: at its end, when it is revoked, or after a failure.
    pub remove_ms: u64,
    /// Failed removals in a row.
    pub failures: u32,
}

/// Creates the row of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateAccount {
    pub name: Box<str>,
    pub target: Box<str>,
    pub ttl_seconds: u32,
}

/// Ends an account before its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokeAccount {
    pub name: Box<str>,
}

/// Records that the leader has removed an account, or has failed to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettleAccount {
    pub name: Box<str>,
    pub is_removed: bool,
}

/// Lists the accounts at the targets that the caller may use, ordered by name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListAccounts;

impl Account {
    /// Whether removing it has failed so often that an operator must intervene.
    pub fn needs_operator(&self) -> bool {
        self.failures >= OPERATOR_FAILURES
    }

    fn of_row(key: &[u8], value: &[u8]) -> Option<Self> {
        let name = std::str::from_utf8(key.get(1..)?).ok()?.into();
        Some(Self { name, ..Self::decode(value)? })
    }
}

encoding! {
    struct Account { target, expires_ms, remove_ms, failures; name }
}

impl StoredRow for Account {}

fn key(name: &str) -> Bytes {
    [&[Space::ROTATION_ACCOUNTS], name.as_bytes()].concat().into()
}

fn all() -> KeyRange {
    KeyRange::prefix(Bytes::from_static(&[Space::ROTATION_ACCOUNTS]))
}

fn read(view: &dyn View, range: KeyRange) -> Result<Vec<(Account, Revision)>, Rejection> {
    let found = ROWS.rows(view, range)?;
    let decoded = found.iter().map(|row| {
        let account = Account::of_row(&row.key, &row.value).ok_or(RotationRejection::Unreadable)?;
        Ok((account, row.mod_revision))
    });
    decoded.collect()
}

fn existing(view: &dyn View, name: &str) -> Result<(Account, Revision), Rejection> {
    let found = read(view, KeyRange::single(key(name)))?.into_iter().next();
    let missing = || RotationRejection::NoSuchAccount { name: name.into() };
    Ok(found.ok_or_else(missing)?)
}

/// A permission on a target.
pub(crate) fn on_target(verb: Verb, target: &str) -> Requirement {
    path(verb, format!("secret/target/{target}"))
}

impl FeatureWrite for CreateAccount {
    fn describe(&self) -> Description {
        let Self { name, target, ttl_seconds, .. } = self;
        Description::new(format!("create the account {name} at {target} for {ttl_seconds} seconds"))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([on_target(Verb::Reveal, &self.target)]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(level::SECRETS)?;
        if !TTL_SECONDS.contains(&self.ttl_seconds) {
            let what = "an account must be valid for a minute to 30 days".into();
            return Err(RotationRejection::Invalid { what }.into());
        }
        if ROWS.count(call.view, all())? >= ACCOUNTS_MAX {
            return Err(RotationRejection::TooManyAccounts { limit: ACCOUNTS_MAX }.into());
        }
        let ttl_ms = u64::from(self.ttl_seconds) * 1_000;
        let expires_ms = call.now_ms.saturating_add(ttl_ms);
        let account = Account {
            name: self.name.clone(),
            target: self.target.clone(),
            expires_ms,
            remove_ms: expires_ms,
            failures: 0,
        };
        let key = key(&self.name);
        let guards = vec![ROWS.unchanged(key.clone(), 0)];
        Ok(Txn::guarded(guards, vec![ROWS.put(key, account.encode())]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Writes an account if it still has the revision that was read.
fn replace(account: &Account, revision: Revision) -> Txn {
    let key = key(&account.name);
    let guards = vec![ROWS.unchanged(key.clone(), revision)];
    Txn::guarded(guards, vec![ROWS.put(key, account.encode())])
}

impl FeatureWrite for RevokeAccount {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("revoke the account {name}"))
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        // Callers without any permission must not find out which accounts exist.
        let required = match existing(view, &self.name) {
            Ok((account, _)) => on_target(Verb::Reveal, &account.target),
            Err(_) => any_key(Verb::Reveal),
        };
        Ok(Requirements::from_iter([required]))
    }

    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        Some(reserve::STOP_BYTES)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    /// A member revokes an account that it could not create.
    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// Accounts end at their time, like leases.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (mut account, revision) = existing(call.view, &self.name)?;
        account.remove_ms = call.now_ms.min(account.remove_ms);
        Ok(replace(&account, revision))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl LeaderWrite for SettleAccount {
    const VERB: Verb = Verb::RotationRun;

    fn describe(&self) -> Description {
        let what = if self.is_removed { "the removal" } else { "a failed removal" };
        Description::new(format!("record {what} of the account {}", self.name))
    }

    /// Accounts end at their time, like leases.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (mut account, revision) = existing(call.view, &self.name)?;
        if self.is_removed {
            let key = key(&account.name);
            let guards = vec![ROWS.unchanged(key.clone(), revision)];
            return Ok(Txn::guarded(guards, vec![ROWS.delete(key)]));
        }
        account.failures = account.failures.saturating_add(1);
        account.remove_ms = call.now_ms.saturating_add(pause_ms(account.failures));
        Ok(replace(&account, revision))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl Read for ListAccounts {
    type Answer = Vec<Account>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::Reveal)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Account>, Rejection> {
        let is_visible = |account: &Account| match call.principal {
            Principal::Anonymous | Principal::System => true,
            Principal::Caller(caller) => {
                let required = [on_target(Verb::Reveal, &account.target)];
                is_allowed(&caller.rights, &required)
            }
        };
        let mut accounts: Vec<Account> =
            read(call.view, all())?.into_iter().map(|(a, _)| a).collect();
        accounts.retain(is_visible);
        Ok(accounts)
    }
}

/// The accounts that the leader must remove now, and the number of those that need an operator.
pub(crate) fn due(view: &dyn View, now_ms: u64) -> Result<(Vec<Account>, u64), Rejection> {
    let all = read(view, all())?.into_iter().map(|(account, _)| account);
    let all: Vec<Account> = all.collect();
    let stuck = all.iter().filter(|account| account.needs_operator()).count();
    let due = all.into_iter().filter(|account| account.remove_ms <= now_ms);
    Ok((due.collect(), stuck as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let account = Account {
            name: "meridian_1".into(),
            target: "db".into(),
            expires_ms: 300,
            remove_ms: 200,
            failures: 2,
        };
        let frozen = b"\x01\x02db\xac\x02\xc8\x01\x02";
        assert_eq!(account.encode(), &frozen[..]);
        assert_eq!(Account::of_row(b"ameridian_1", frozen), Some(account));
    }
}

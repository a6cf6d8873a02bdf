//! Rotators: they create credentials, and make systems outside the cluster accept them.
//!
//! ```text
//!   random        a value; nothing outside the cluster has to know it
//!   postgresql    the password of one role, or of two roles that alternate
//!   certificate   a key with a certificate of the operator's authority
//!   webhook       a value that an HTTP service of the operator accepts
//! ```
//!
//! `meridian_domain::rotation` decides which call comes next. Every call can be repeated, has a time limit, and says whether
//! its effect is known. Where systems are and how they are accessed are settings of the members: a tenant can only name
//! a target that its operator has configured for it.
//!
//! Deliberately absent: the state of rotations, the storage of values, and retries.

mod failure;
mod form;
mod random;

mod certificate;
mod postgresql;
mod webhook;

use std::time::{Duration, SystemTime};

use meridian_domain::rotation::{Cause, Rotator as Policy};
use meridian_notifier::targets::{Kind, Target};
use zeroize::Zeroizing;

use self::certificate::Certificate;
pub use self::failure::Failure;
use self::postgresql::PostgreSql;
use self::webhook::Webhook;

/// The time limit of a call. A leader that dies during a call delays the rotation by this time at most.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A value, which is overwritten in memory when it is dropped.
pub type Value = Zeroizing<Vec<u8>>;

/// A new credential that nobody accepts yet.
pub struct Prepared {
    pub value: Value,
    /// Whether the target accepts the present credential.
    pub is_current_valid: bool,
}

/// For which secret a call is, and the number of its value.
#[derive(Clone, Debug)]
pub struct Call {
    pub tenant: String,
    pub secret: String,
    /// A target refuses calls with a lower number than it has seen.
    pub fence: u64,
    /// Whether `set` and `retire` also end the connections of the password that they replace.
    pub ends_connections: bool,
    /// Whether roles may be changed that can log in, and that Meridian has never set.
    pub takes_over: bool,
}

/// What the leader is about to do at a target.
#[derive(Clone, Copy)]
pub enum Change<'a> {
    /// All that rotations will do.
    Any,
    /// [`Rotator::set`] with this value.
    Set(&'a [u8]),
    /// [`Rotator::retire`].
    Retire { current: &'a [u8] },
}

/// The current value of some secret of the tenant.
#[derive(Clone, Copy)]
pub struct OtherValue<'a> {
    pub value: &'a [u8],
    /// Whether it belongs to the rotated secret, in any environment.
    pub has_same_name: bool,
}

/// A rotator with its target.
pub struct Rotator(Variant);

enum Variant {
    Random(random::Random),
    PostgreSql(PostgreSql),
    Certificate(Certificate),
    Webhook(Webhook),
}

/// Short-lived accounts at a target.
pub struct Accounts(PostgreSql);

impl Accounts {
    /// The accounts of a target of a tenant, if its settings allow them.
    pub fn new(name: &str, tenant: &str, targets: &[Target]) -> Result<Self, Failure> {
        match find_target(targets, tenant, name).map(|target| &target.kind) {
            Some(Kind::Postgresql(settings)) if !settings.account_role.is_empty() => {
                Ok(Self(PostgreSql::new(settings.clone())))
            }
            _ => {
                let detail = format!("the target {name} of {tenant} has no `account-role`");
                Err(Failure::new(Cause::NoTarget, detail))
            }
        }
    }

    /// Creates an account, and returns its credential in the format of the target.
    pub async fn create(&self, name: &str, until: SystemTime) -> Result<Value, Failure> {
        within_limit(self.0.create_account(name, until)).await
    }

    /// Ends the sessions of an account and removes it. Does nothing if it does not exist.
    pub async fn remove(&self, name: &str) -> Result<(), Failure> {
        within_limit(self.0.remove_account(name)).await
    }
}

/// Finds the target of a tenant.
pub fn find_target<'t>(targets: &'t [Target], tenant: &str, name: &str) -> Option<&'t Target> {
    let mut own = targets.iter().filter(|target| target.tenant == tenant);
    own.find(|target| target.name == name)
}

impl Rotator {
    /// The rotator of a policy, with the settings of its target.
    pub fn new(policy: &Policy, tenant: &str, targets: &[Target]) -> Result<Self, Failure> {
        let kind = policy.target().map(|name| {
            let found = find_target(targets, tenant, name);
            let missing = || {
                Failure::new(
                    Cause::NoTarget,
                    format!("this member has no setting for the target {name} of {tenant}"),
                )
            };
            found.map(|target| &target.kind).ok_or_else(missing)
        });
        let variant = match (policy, kind.transpose()?) {
            (Policy::Random { length, alphabet }, _) => {
                Variant::Random(random::Random { length: *length, alphabet: *alphabet })
            }
            (Policy::PostgreSql { .. }, Some(Kind::Postgresql(settings))) => {
                Variant::PostgreSql(PostgreSql::new(settings.clone()))
            }
            (
                Policy::Certificate { names, valid_days, .. },
                Some(Kind::CertificateAuthority(settings)),
            ) => Variant::Certificate(Certificate::new(settings.clone(), names, *valid_days)),
            (Policy::Webhook { .. }, Some(Kind::Webhook(settings))) => {
                Variant::Webhook(Webhook::new(settings.clone()))
            }
            _ => {
                let detail = "on this member, the target is of another kind";
                return Err(Failure::new(Cause::NoTarget, detail));
            }
        };
        Ok(Self(variant))
    }

    /// Checks that a rotation would keep the form of a value. Connects to nothing.
    pub fn check(&self, value: &[u8]) -> Result<(), Failure> {
        match &self.0 {
            Variant::Random(random) if random.could_create(value) => Ok(()),
            Variant::Random(_) | Variant::Webhook(_) => form::check_plain(value),
            Variant::PostgreSql(target) => target.check(value),
            Variant::Certificate(_) => certificate::check_form(value),
        }
    }

    /// Whether a new value keeps parts of the current one.
    pub fn edits_value(&self) -> bool {
        matches!(self.0, Variant::PostgreSql(_))
    }

    /// Whether the target accepts the previous credential beside a new one, until it is retired.
    pub fn keeps_previous(&self) -> bool {
        match &self.0 {
            Variant::PostgreSql(target) => target.has_two_roles(),
            Variant::Webhook(_) => true,
            Variant::Random(_) | Variant::Certificate(_) => false,
        }
    }

    /// The role that a value names, if the target has roles.
    pub fn role<'a>(&'a self, value: &'a [u8]) -> Option<&'a str> {
        let Variant::PostgreSql(target) = &self.0 else { return None };
        target.role(value)
    }

    /// Whether a value names the server of the target, with whichever user.
    pub fn is_named_by(&self, value: &[u8]) -> bool {
        matches!(&self.0, Variant::PostgreSql(target) if target.is_named_by(value))
    }

    /// Whether a value can have a credential that rotations end. Connects to nothing.
    pub fn may_have_issued(&self, other: OtherValue<'_>) -> bool {
        match &self.0 {
            Variant::PostgreSql(target) => target.ended_login(Change::Any, &[], other).is_some(),
            Variant::Webhook(_) => other.has_same_name,
            Variant::Random(_) | Variant::Certificate(_) => false,
        }
    }

    /// Whether two values have the same credential, in whichever form.
    pub fn is_same_login(&self, one: &[u8], other: &[u8]) -> bool {
        match &self.0 {
            Variant::PostgreSql(target) => target.is_same_login(one, other),
            _ => one == other,
        }
    }

    /// Whether a change can make the target refuse any credential.
    pub fn can_end_logins(&self, change: Change<'_>) -> bool {
        match change {
            Change::Any | Change::Set(_) => matches!(self.0, Variant::PostgreSql(_)),
            Change::Retire { .. } => self.keeps_previous(),
        }
    }

    /// The credential in another value that a change would end, in a form for [`Self::test`]. `own`
    /// are values of the rotated secret. Connects to nothing.
    pub fn ended_login(
        &self,
        change: Change<'_>,
        own: &[&[u8]],
        other: OtherValue<'_>,
    ) -> Option<Value> {
        let login = match (&self.0, change) {
            (Variant::PostgreSql(target), _) => target.ended_login(change, own, other),
            (Variant::Webhook(_), Change::Retire { current }) => {
                Some(other.value).filter(|value| *value != current && own.contains(value))
            }
            _ => None,
        };
        login.map(|login| Zeroizing::new(login.to_vec()))
    }

    /// Checks that programs can do with a new value, which the target accepts, what they can do with the current one.
    pub async fn compare(&self, current: &[u8], new: &[u8]) -> Result<(), Failure> {
        match &self.0 {
            Variant::PostgreSql(target) => within_limit(target.compare(current, new)).await,
            Variant::Random(_) | Variant::Certificate(_) | Variant::Webhook(_) => Ok(()),
        }
    }

    /// Checks that the target can be changed, and creates a credential. Changes nothing.
    pub async fn prepare(&self, call: &Call, current: Option<&[u8]>) -> Result<Prepared, Failure> {
        // After a leak, it is enough that the target accepts the value. Its host may be an earlier name of that target.
        if let Some(value) = current
            && let Err(failure) = self.check(value)
            && !(call.ends_connections && self.test(call, value).await?)
        {
            return Err(failure);
        }

        within_limit(async {
            match &self.0 {
                Variant::Random(random) => {
                    Ok(Prepared { value: random.value()?, is_current_valid: current.is_some() })
                }
                Variant::PostgreSql(target) => target.prepare(call, current).await,
                Variant::Certificate(target) => target.prepare(current),
                Variant::Webhook(target) => target.prepare(call, current).await,
            }
        })
        .await
    }

    /// Whether the target accepts a credential.
    pub async fn test(&self, call: &Call, value: &[u8]) -> Result<bool, Failure> {
        within_limit(async {
            match &self.0 {
                Variant::Random(_) => Ok(true),
                Variant::PostgreSql(target) => target.test(value).await,
                Variant::Certificate(target) => Ok(target.test(value)),
                Variant::Webhook(target) => target.test(call, value).await,
            }
        })
        .await
    }

    /// Makes the target accept a credential.
    pub async fn set(&self, call: &Call, value: &[u8]) -> Result<(), Failure> {
        within_limit(async {
            match &self.0 {
                Variant::Random(_) | Variant::Certificate(_) => Ok(()),
                Variant::PostgreSql(target) => target.set(call, value).await,
                Variant::Webhook(target) => target.set(call, value).await,
            }
        })
        .await
    }

    /// Makes the target refuse all credentials of the rotation except `current`. `own` are the
    /// values of the run.
    pub async fn retire(&self, call: &Call, own: &[&[u8]], current: &[u8]) -> Result<(), Failure> {
        within_limit(async {
            match &self.0 {
                Variant::Random(_) | Variant::Certificate(_) => Ok(()),
                Variant::PostgreSql(target) => target.retire(call, own, current).await,
                Variant::Webhook(target) => {
                    for value in own.iter().filter(|value| **value != current) {
                        target.retire(call, value).await?;
                    }
                    Ok(())
                }
            }
        })
        .await
    }
}

async fn within_limit<T>(call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let finished = tokio::time::timeout(CALL_TIMEOUT, call).await;
    finished.unwrap_or_else(|_| {
        let seconds = CALL_TIMEOUT.as_secs();
        Err(Failure::unreachable(format!("no answer within {seconds} seconds")))
    })
}

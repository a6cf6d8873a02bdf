//! Restores: give keys the values that they had at a revision, in one new revision.
//!
//! A restore is an ordinary transaction of puts and deletions, so it needs their permissions,
//! obeys schemas and quotas, and reaches watchers. [`Preview`] is its plan without the proposal.
//!
//! Keys with a lease stand for a running program. So a restore neither revives the key of an
//! ended lease, nor takes a key from its present lease: that could give a lock to two holders.

use bytes::Bytes;
use meridian_access::authorize::authorize;
use meridian_access::description::Description;
use meridian_access::permissions::keys;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_configuration::validation::raw_keys;
use meridian_core::key::KeyRange;
use meridian_core::kv::{KeyValue, Put};
use meridian_core::limits::{KEYS_SEARCHED_MAX, PUT_OVERHEAD_BYTES, TENANT_SWAP_KEYS_MAX};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::tenant::{QuotaKind, TenantRecord, Usage};
use meridian_core::text::excerpt;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{Difference, SPACE, Selection, VersionsRejection, check_readable};
use crate::plan::check_alarms;

/// The maximum number of keys that one restore changes. Other tenants wait while members apply
/// them, as for a swap of tenants.
pub const RESTORED_KEYS_MAX: usize = TENANT_SWAP_KEYS_MAX;

/// Restores keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    pub keys: Selection,
    /// The revision whose values are restored.
    pub to: Revision,
    /// The revision that the caller has seen. No later write is overwritten.
    pub seen: Revision,
    /// The maximum size of the written keys and values: the member's limit for a request.
    pub bytes_max: usize,
}

/// Checks a restore, and returns what it would change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preview {
    pub restore: Restore,
    /// The revision of the state that it would change; `None` is the current one.
    pub at: Option<Revision>,
}

/// What a restore does, in the order of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effect {
    /// `before` is the present version, and `after` the restored one.
    pub changes: Vec<Difference>,
    pub skipped: Vec<(Bytes, SkipReason)>,
}

/// Why a restore leaves a key as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    EndedLease,
    HeldByLease,
    ReleasedLock,
}

impl SkipReason {
    pub const fn text(self) -> &'static str {
        match self {
            Self::EndedLease => "the restored version belongs to a lease that has ended",
            Self::HeldByLease => "it now belongs to a running lease that it did not have then",
            Self::ReleasedLock => "it is a lock or a candidacy that was given up",
        }
    }

    fn of(view: &dyn View, difference: &Difference) -> Option<Self> {
        match (&difference.before, &difference.after) {
            (_, Some(old)) if old.lease != 0 && view.lease(old.lease).is_none() => {
                Some(Self::EndedLease)
            }
            (Some(present), old)
                if present.lease != 0
                    && old.as_ref().is_none_or(|old| old.lease != present.lease) =>
            {
                Some(Self::HeldByLease)
            }
            // The session can outlive its lock, and would never release it a second time.
            (None, Some(old)) if is_contender(old) => Some(Self::ReleasedLock),
            _ => None,
        }
    }
}

/// Whether a key is in the queue of a lock or an election: it is named after its lease.
fn is_contender(kv: &KeyValue) -> bool {
    kv.lease != 0 && kv.key.ends_with(format!("/{:x}", kv.lease).as_bytes())
}

impl Restore {
    /// Plans the restore of the state at a revision, with all checks.
    fn planned(&self, call: Call<'_>, at: Revision) -> Result<(Effect, Txn), Rejection> {
        self.keys.check()?;
        check_readable(call.view, "to_revision", self.to)?;
        let effect = self.effect(call.view, at)?;

        // Apply checks the quota for each write, so those that make room come first.
        let mut changes: Vec<_> = effect.changes.iter().collect();
        changes.sort_by_key(|change| (change.after.is_some(), grows(change)));
        let (compares, ops): (Vec<_>, Vec<_>) = changes.into_iter().map(guarded_write).unzip();

        // Only now is it known which keys are deleted, and to which leases others return.
        let mut required = Requirements::new();
        for op in &ops {
            match op {
                Op::Put(put) => keys::put(put, &mut required),
                Op::Delete(delete) => keys::delete(delete, &mut required),
                Op::Range(_) | Op::Txn(_) => {}
            }
        }
        for requirement in &required {
            authorize(call.view, call.principal, requirement)?;
        }
        raw_keys::check_puts(call.view, &ops)?;

        let txn = if ops.is_empty() { Txn::default() } else { Txn::guarded(compares, ops) };
        Ok((effect, txn))
    }

    fn effect(&self, view: &dyn View, at: Revision) -> Result<Effect, Rejection> {
        let too_large = |key: &Bytes, keys| {
            VersionsRejection::TooLarge { bytes_max: self.bytes_max, key: shown(key), keys }.into()
        };
        let (mut effect, mut bytes) = (Effect::default(), 0);
        let range = self.keys.range();
        for (compared, (key, changed)) in view.changed_keys(SPACE, &range, self.to).enumerate() {
            if compared >= COMPARED_KEYS_MAX {
                return Err(too_large(&key, effect.changes.len()));
            }
            let (fitting, last_key) = (effect.changes.len(), key.clone());
            let Some(difference) = Difference::between(view, key, at, self.to)? else { continue };
            view.spend(difference.bytes())?;
            bytes += difference.key.len();

            if let Some(reason) = SkipReason::of(view, &difference) {
                effect.skipped.push((difference.key, reason));
            } else if changed > self.seen {
                let key = shown(&difference.key);
                return Err(VersionsRejection::Changed { key, changed, seen: self.seen }.into());
            } else {
                bytes += difference.after.as_ref().map_or(0, |kv| kv.value.len());
                effect.changes.push(difference);
            }
            if effect.changes.len() > RESTORED_KEYS_MAX || bytes > self.bytes_max {
                return Err(too_large(&last_key, fitting));
            }
        }
        Ok(effect)
    }
}

/// The maximum number of keys that were written since the restored revision. Many of them may be
/// equal again, such as locks that came and went.
const COMPARED_KEYS_MAX: usize = 10 * KEYS_SEARCHED_MAX;

/// What a version counts towards the quota of its tenant, in bytes.
fn cost(kv: Option<&KeyValue>) -> u64 {
    kv.map_or(0, |kv| (kv.key.len() + kv.value.len()) as u64 + PUT_OVERHEAD_BYTES)
}

fn grows(change: &Difference) -> bool {
    cost(change.after.as_ref()) > cost(change.before.as_ref())
}

/// Rejects changes that apply would reject for the quota of the tenant. A tenant above its quota may shrink.
fn check_quota(view: &dyn View, changes: &[Difference]) -> Result<(), Rejection> {
    let Usage { mut bytes, mut keys } = view.usage();
    for Difference { before, after, .. } in changes {
        bytes = (bytes + cost(after.as_ref())).saturating_sub(cost(before.as_ref()));
        keys = (keys + u64::from(after.is_some())).saturating_sub(before.is_some().into());
    }

    let TenantRecord { name, quota, .. } = view.tenant();
    let adds_keys = changes.iter().any(|change| change.before.is_none());
    for (kind, adds, used, limit) in [
        (QuotaKind::Bytes, changes.iter().any(grows), bytes, quota.bytes),
        (QuotaKind::Keys, adds_keys, keys, quota.keys),
    ] {
        if adds && limit > 0 && used > limit {
            return Err(Rejection::QuotaExceeded { tenant: name.clone(), kind, used, limit });
        }
    }
    Ok(())
}

/// The write that restores a key, and the condition that nobody has changed the key meanwhile.
fn guarded_write(Difference { key, before, after }: &Difference) -> (Compare, Op) {
    let single = || KeyRange::single(key.clone());
    let present = before.as_ref().map_or(0, |kv| kv.mod_revision);
    let op = match after {
        Some(old) => Op::Put(Put {
            space: SPACE,
            key: key.clone(),
            value: Some(old.value.clone()),
            lease: Some(old.lease),
            prev_kv: false,
        }),
        None => Op::delete(SPACE, single()),
    };
    (Compare::equal(SPACE, single(), Operand::Mod(present)), op)
}

/// The beginning of a key, for a message.
fn shown(key: &[u8]) -> String {
    excerpt(&key.escape_ascii().to_string()).into()
}

impl FeatureWrite for Restore {
    fn describe(&self) -> Description {
        // The record lists the keys, in the form in which auditors may see them.
        Description::new(format!("restore keys to revision {}", self.to))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(self.keys.required(&[Verb::Write, Verb::Read]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        Ok(self.planned(call, call.view.revision())?.1)
    }

    /// [`Restore::bytes_max`] counts neither the compares nor the encoding.
    fn growth(&self) -> usize {
        3
    }
}

impl Read for Preview {
    type Answer = Effect;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        self.restore.required_permissions(view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<Effect, Rejection> {
        let (effect, txn) = self.restore.planned(call, self.at.unwrap_or(call.view.revision()))?;
        if self.at.is_none() {
            check_alarms(call.view, txn.adds_data())?;
            check_quota(call.view, &effect.changes)?;
        }
        Ok(effect)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        self.restore.keys.is_prefix
    }
}

//! The reads of keys, leases and the state of the cluster, with their permissions and answers.
//!
//! The reads of access rules are in [`crate::access::query`]. Each feature has its own reads.

use bytes::Bytes;
use meridian_access::filter;
use meridian_access::permissions::keys;
use meridian_access::principal::{Caller, Principal};
pub use meridian_access::request::{Call, KeyRanges, LongRead, Read, ReadRequest, Required};
use meridian_core::command::{AlarmKind, MemberRecord};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{self, LeaseId, RangeReply};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target, system_only};
use meridian_core::tenant::{TenantRecord, Usage};
use meridian_core::txn::{self, Op, Operand, TxnReply, check};
use meridian_core::verb::Verb;
use meridian_core::view::{LeaseView, View};

/// Ranges with more keys are not read on the thread that serves the connection.
const LIGHT_KEYS_MAX: i64 = 512;

/// Reads a range of keys. Rejected if the caller may not read all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range(pub kv::Range);

/// Reads a range of keys and omits those that the caller may not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filtered(pub kv::Range);

/// Runs a transaction that only reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txn(pub txn::Txn);

/// Reads a lease, if it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    pub id: LeaseId,
    /// Whether to return the attached keys.
    pub keys: bool,
}

/// Lists the leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leases;

/// Lists the tenants with their usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenants;

/// Lists the active alarms: member and kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alarms;

/// Lists the records that members publish about themselves: name, URLs, location, version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Members;

/// Requires one permission.
fn only(verb: Verb, target: Target) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, target)])
}

impl Read for Range {
    type Answer = RangeReply;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let mut required = Requirements::new();
        keys::range(&self.0, &mut required);
        Ok(required)
    }

    fn answer(&self, call: Call<'_>) -> Result<RangeReply, Rejection> {
        check::range(&self.0)?;
        call.view.range(&self.0)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![(self.0.space, self.0.range.clone())])
    }

    fn is_light(&self) -> bool {
        self.0.range.is_single()
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        is_heavy_range(view, &self.0)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

impl Read for Filtered {
    type Answer = RangeReply;

    /// The answer omits keys without a grant, but the caller needs the verb on at least one key.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let space = self.0.space;
        if matches!(space, Space::ACCESS | Space::CREDENTIALS) {
            return Ok(system_only(Verb::Read));
        }
        let verbs = filter::required_verbs(&self.0).iter();
        let required = verbs.map(|verb| Requirement::new(*verb, Target::AnyKey { space }));
        Ok(required.collect())
    }

    fn answer(&self, call: Call<'_>) -> Result<RangeReply, Rejection> {
        check::range(&self.0)?;
        match call.principal {
            Principal::Anonymous | Principal::System => call.view.range(&self.0),
            Principal::Caller(caller) => filter::read(call.view, &caller.rights, &self.0),
        }
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![(self.0.space, self.0.range.clone())])
    }

    /// With grants on patterns, the permission is checked for each key.
    fn is_heavy(&self, _: &dyn View) -> bool {
        !self.0.range.is_single()
    }

    /// The permission is also checked for keys that are only counted.
    fn takes_turn(&self, view: &dyn View) -> bool {
        is_heavy_range(view, &kv::Range { count_only: false, ..self.0.clone() })
    }
}

impl Read for Txn {
    type Answer = TxnReply;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let mut required = Requirements::new();
        keys::txn(&self.0, &mut required);
        Ok(required)
    }

    fn answer(&self, call: Call<'_>) -> Result<TxnReply, Rejection> {
        check::txn(&self.0)?;
        meridian_core::read::txn(call.view, &self.0)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(keys_revealed_by_txn(&self.0))
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        let mut compares = self.0.compares.iter();
        let mut reads = self.0.success.iter().chain(&self.0.failure);
        compares.any(|compare| !compare.range.is_single())
            || reads.any(|op| matches!(op, Op::Range(range) if is_heavy_range(view, range)))
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

impl Read for Lease {
    /// The lease and its keys, if requested.
    type Answer = Option<(LeaseView, Vec<Bytes>)>;

    /// As in etcd, listing the keys of a lease requires permission to read each of them. Reading only the lease itself
    /// requires no grant.
    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let lease = self.id;
        if self.keys && !view.lease_keys(lease).is_empty() {
            return Ok(only(Verb::Read, Target::LeaseKeys { lease }));
        }
        Ok(only(Verb::List, Target::Authenticated))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok(call.view.lease(self.id).map(|lease| {
            let attached = if self.keys { call.view.lease_keys(self.id) } else { vec![] };
            (lease, attached)
        }))
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        self.keys
    }
}

impl Read for Leases {
    type Answer = Vec<LeaseId>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let space = Space::RAW;
        Ok(only(Verb::List, Target::AnyKey { space }))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<LeaseId>, Rejection> {
        Ok(call.view.leases())
    }
}

impl Read for Tenants {
    type Answer = Vec<(TenantRecord, Usage)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::ClusterTenants, Target::Cluster))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok(call.view.cluster().tenants())
    }
}

impl Read for Alarms {
    type Answer = Vec<(u64, AlarmKind)>;

    /// `etcdctl endpoint health` calls this, so every authenticated caller may do it.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::ClusterRead, Target::Authenticated))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok(call.view.cluster().alarms())
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl Read for Members {
    type Answer = Vec<MemberRecord>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::ClusterRead, Target::Cluster))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        Ok(call.view.cluster().members())
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

fn is_heavy_range(view: &dyn View, range: &kv::Range) -> bool {
    if range.revision > 0 && range.revision < view.revision() {
        let is_in_memory = || view.is_in_memory(range.space, &range.range.start, range.revision);
        return !(range.range.is_single() && is_in_memory());
    }
    if range.range.is_single() || range.count_only {
        return false;
    }
    let count = kv::Range { count_only: true, ..kv::Range::of(range.space, range.range.clone()) };
    view.range(&count).is_ok_and(|reply| reply.count > LIGHT_KEYS_MAX)
}

/// The keys whose values a transaction may reveal, in all branches: ranges, previous versions of puts and deletions, and
/// comparisons of values.
pub fn keys_revealed_by_txn(txn: &txn::Txn) -> KeyRanges {
    let mut ranges = vec![];
    let mut pending = vec![txn];
    while let Some(txn) = pending.pop() {
        let by_value =
            txn.compares.iter().filter(|compare| matches!(compare.operand, Operand::Value(_)));
        ranges.extend(by_value.map(|compare| (compare.space, compare.range.clone())));
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::Range(range) => ranges.push((range.space, range.range.clone())),
                Op::Put(put) if put.prev_kv => {
                    ranges.push((put.space, KeyRange::single(put.key.clone())));
                }
                Op::Delete(delete) if delete.prev_kv => {
                    ranges.push((delete.space, delete.range.clone()));
                }
                Op::Txn(inner) => pending.push(inner),
                Op::Put(_) | Op::Delete(_) => {}
            }
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use meridian_core::kv::{Delete, Put};
    use meridian_core::txn::{Compare, Relation};

    use super::*;

    const SPACE: Space = Space::RAW;

    fn range(key: &'static str) -> KeyRange {
        KeyRange::single(Bytes::from_static(key.as_bytes()))
    }

    #[test]
    fn reads_that_hide_in_a_transaction_are_found_in_every_branch() {
        let put = |key: &'static str, prev_kv| {
            Op::Put(Put {
                space: SPACE,
                key: key.into(),
                value: Some(Bytes::new()),
                lease: Some(0),
                prev_kv,
            })
        };
        let delete = |key, prev_kv| Op::Delete(Delete { space: SPACE, range: range(key), prev_kv });
        let compare = |key, operand| Compare {
            space: SPACE,
            range: range(key),
            relation: Relation::Equal,
            operand,
        };
        let inner = txn::Txn {
            compares: vec![compare("guessed", Operand::Value(Bytes::new()))],
            success: vec![],
            failure: vec![Op::Range(kv::Range::of(SPACE, range("within")))],
        };
        let txn = txn::Txn {
            compares: vec![compare("counted", Operand::Version(0))],
            success: vec![put("written", false), delete("gone", false)],
            failure: vec![put("replaced", true), delete("removed", true), Op::Txn(inner)],
        };
        let mut found: Vec<_> =
            keys_revealed_by_txn(&txn).into_iter().map(|(_, range)| range.start).collect();
        found.sort();
        assert_eq!(found, ["guessed", "removed", "replaced", "within"]);
    }
}

//! The access decision: allow grants must cover every requirement, and no deny grant may touch one.
//!
//! - Everything that no grant allows is denied.
//! - A range is allowed as a whole or not at all. Adjacent grants are joined; a gap denies the range.
//! - A deny grant on any part of a range denies the whole range.
//!
//! A decision takes one binary search per requirement. An allowed decision allocates nothing.

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::requirement::{Requirement, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::compile::{CompiledRights, GrantId, Table};
use crate::scope::{CLUSTER_WIDE, Interval, TENANT_WIDE};

/// The result of an access check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    Allowed {
        /// The grant that covers the first requirement, if anything is required.
        by: Option<&'a GrantId>,
    },
    Denied {
        /// The first requirement that is not met.
        required: Requirement,
        why: DenialReason<'a>,
    },
}

/// Why a requirement is not met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DenialReason<'a> {
    /// No grant covers the range from this key on.
    NotGranted {
        /// The first key that is not covered; empty if the requirement is not about keys.
        from: Bytes,
    },
    /// A deny grant applies.
    DenyGrant { by: &'a GrantId },
    /// Only the cluster itself may do this.
    SystemOnly,
}

impl Decision<'_> {
    pub fn is_allowed(&self) -> bool {
        matches!(self, Self::Allowed { .. })
    }
}

impl std::fmt::Display for Decision<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Allowed { by: Some(by) } => write!(f, "allowed by {by}"),
            Self::Allowed { by: None } => f.write_str("allowed: nothing is required"),
            Self::Denied { required, why } => match why {
                DenialReason::NotGranted { from } if from.is_empty() => {
                    write!(f, "denied: {required} is not granted")
                }
                DenialReason::NotGranted { from } => {
                    let (required, from) = (required.to_string(), from.escape_ascii().to_string());
                    write!(f, "denied: {required} is not granted")?;
                    // A range; otherwise the key was named before.
                    if required.ends_with(&format!(":{from}")) {
                        return Ok(());
                    }
                    write!(f, " from {from} on")
                }
                DenialReason::DenyGrant { by } => write!(f, "denied by {by}: {required}"),
                DenialReason::SystemOnly => {
                    f.write_str("denied: only the cluster itself may do this")
                }
            },
        }
    }
}

/// Whether every requirement is met; none of them is about the keys of a lease.
pub fn is_allowed(rights: &CompiledRights, required: &[Requirement]) -> bool {
    decide(rights, required, None).is_allowed()
}

/// Decides whether every requirement is met. Without `leases`, no lease has any keys.
pub fn decide<'a>(
    rights: &'a CompiledRights,
    required: &[Requirement],
    leases: Option<&dyn View>,
) -> Decision<'a> {
    let mut first_grant = None;
    for requirement in required {
        match check_requirement(rights, requirement, leases) {
            Ok(by) => first_grant = first_grant.or(by),
            Err(why) => {
                let required = requirement.clone();
                return Decision::Denied { required, why };
            }
        }
    }
    Decision::Allowed { by: first_grant.and_then(|index| rights.grant(index)) }
}

fn check_requirement<'a>(
    rights: &'a CompiledRights,
    required: &Requirement,
    leases: Option<&dyn View>,
) -> Result<Option<u32>, DenialReason<'a>> {
    let verb = required.verb;
    match &required.target {
        Target::Keys { space, range } => check_keys(rights, verb, *space, range),
        Target::Tenant => check_keys(rights, verb, TENANT_WIDE, &empty_key()),
        Target::Cluster => check_keys(rights, verb, CLUSTER_WIDE, &empty_key()),
        Target::Everything => check_everything(rights, verb),
        Target::AnyKey { space } => check_any_key(rights, verb, *space),
        Target::LeaseKeys { lease } => {
            // Every put with the lease comes here, so checking each key would take quadratic time.
            if let Some(range) = leases.and_then(|view| view.lease_range(*lease))
                && let Ok(by) = check_keys(rights, verb, Space::RAW, &range)
            {
                return Ok(by);
            }

            let attached_keys = leases.map_or(vec![], |view| view.lease_keys(*lease));
            if attached_keys.is_empty() {
                return check_any_key(rights, verb, Space::RAW);
            }
            let mut by = None;
            for key in attached_keys {
                by = by.or(check_keys(rights, verb, Space::RAW, &KeyRange::single(key))?);
            }
            Ok(by)
        }
        Target::Authenticated => Ok(None),
        Target::SystemOnly => Err(DenialReason::SystemOnly),
    }
}

fn empty_key() -> KeyRange {
    KeyRange::single(Bytes::new())
}

fn table(rights: &CompiledRights, verb: Verb) -> Result<&Table, DenialReason<'_>> {
    rights.table(verb).ok_or(DenialReason::NotGranted { from: Bytes::new() })
}

fn denial(rights: &CompiledRights, index: u32) -> DenialReason<'_> {
    rights.grant(index).map_or(DenialReason::SystemOnly, |by| DenialReason::DenyGrant { by })
}

fn check_keys<'a>(
    rights: &'a CompiledRights,
    verb: Verb,
    space: Space,
    range: &KeyRange,
) -> Result<Option<u32>, DenialReason<'a>> {
    // An empty range is checked by its start key, so that a caller cannot use it to avoid a check.
    let single;
    let range = if range.is_empty() {
        single = KeyRange::single(range.start.clone());
        &single
    } else {
        range
    };
    let table = table(rights, verb)?;
    if let Some(index) = table.deny.tenant_grant(space) {
        return Err(denial(rights, index));
    }
    if let Some(spans) = table.deny.spans(space)
        && let Some(index) = spans.first_overlap(range).and_then(|key| spans.grant_at(&key))
    {
        return Err(denial(rights, index));
    }
    if let Some(index) = table.allow.tenant_grant(space) {
        return Ok(Some(index));
    }
    let covered = match table.allow.spans(space) {
        Some(spans) => spans.cover(range),
        None => Err(range.start.clone()),
    };
    covered.or_else(|from| {
        let by_glob = if range.is_single() {
            table.glob_at(space, &range.start)
        } else if table.globs.is_empty() {
            None
        } else {
            table.glob_over(space, &Interval::of(range))
        };
        match by_glob {
            Some(index) => Ok(Some(index)),
            None => Err(DenialReason::NotGranted { from }),
        }
    })
}

/// Whether a grant allows everything of the tenant and nothing in it is denied.
fn check_everything(rights: &CompiledRights, verb: Verb) -> Result<Option<u32>, DenialReason<'_>> {
    let table = table(rights, verb)?;
    if let Some(index) = table.deny.tenant {
        return Err(denial(rights, index));
    }
    if let Some((_, spans)) = table.deny.first_space()
        && let Some(index) =
            spans.intervals().first().and_then(|interval| spans.grant_at(&interval.start))
    {
        return Err(denial(rights, index));
    }
    match table.allow.tenant {
        Some(index) => Ok(Some(index)),
        None => Err(DenialReason::NotGranted { from: Bytes::new() }),
    }
}

/// Whether at least one key of a space is allowed.
fn check_any_key(
    rights: &CompiledRights,
    verb: Verb,
    space: Space,
) -> Result<Option<u32>, DenialReason<'_>> {
    let table = table(rights, verb)?;
    if let Some(index) = table.deny.tenant_grant(space) {
        return Err(denial(rights, index));
    }
    let is_free = |interval: &Interval| {
        table.deny.spans(space).is_none_or(|denied| !denied.difference(interval).is_empty())
    };
    if let Some(index) = table.allow.tenant_grant(space)
        && is_free(&Interval::all())
    {
        return Ok(Some(index));
    }
    let spans = table.allow.spans(space);
    let free = spans.and_then(|spans| spans.intervals().iter().find(|span| is_free(span)));
    if let (Some(spans), Some(free)) = (spans, free) {
        return Ok(spans.grant_at(&free.start));
    }
    let mut globs = table.globs.iter();
    let glob = globs.find(|glob| glob.space == space && is_free(&glob.interval));
    match glob {
        Some(glob) => Ok(Some(glob.grant)),
        None => Err(DenialReason::NotGranted { from: Bytes::new() }),
    }
}

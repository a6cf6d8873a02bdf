//! What the audit trail of a tenant says about its callers.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::access::document::Location;
use meridian_domain::access::principal::Subject;
use meridian_domain::access::verb::Verb;
use meridian_domain::actor::Actor;
use meridian_domain::audit::record::{AuditAction, Outcome, Record};
use meridian_domain::compliance::Day;
use meridian_domain::compliance::facts::{Activity, Trail};
use meridian_proto::record::audit::decode;
use meridian_storage::audit;
use meridian_storage::fault::Fault;

/// The newest records that are read.
const RECORDS_MAX: u64 = 200_000;
/// The number of records in one read, and its maximum size.
const STEP_RECORDS: usize = 1_000;
const STEP_BYTES: usize = 4 << 20;
/// The maximum number of addresses that are counted for a caller.
const ADDRESSES_MAX: usize = 100;
/// The maximum number of callers whose activity is known.
const CALLERS_MAX: usize = 100_000;
/// The maximum number of records that a fact names.
const NAMED_MAX: usize = 100;

/// What administrators do.
const ADMINISTRATION: &[Verb] = &[
    Verb::PolicyWrite,
    Verb::AuthWrite,
    Verb::ClusterMember,
    Verb::ClusterMaintain,
    Verb::TenantCreate,
    Verb::TenantChange,
    Verb::AuditManage,
    Verb::KeysSlot,
    Verb::KeysShred,
];

/// Reads the newest of the first `size` records. Blocks.
pub(super) fn read(trail: &audit::Trail, size: u64, today: Day) -> Result<Trail, Fault> {
    let signed = trail.checkpoint();
    let first = size.saturating_sub(RECORDS_MAX).max(trail.oldest_body());
    let is_consistent = match &signed {
        Some(signed) => trail.root_at(signed.size)? == Some(signed.root),
        None => true,
    };
    let mut found = Trail {
        size,
        signed: signed.map_or(0, |signed| signed.size.min(size)),
        is_consistent,
        first,
        since: today,
        ..Trail::default()
    };
    let (mut next, mut addresses) = (first, BTreeMap::<Box<str>, BTreeSet<[u8; 16]>>::new());
    while next < size {
        let records = trail.records(next, STEP_RECORDS, STEP_BYTES)?;
        let Some((last, _)) = records.last() else { break };
        next = last + 1;
        for (number, bytes) in records.iter().filter(|(number, _)| *number < size) {
            let Ok(record) = decode(bytes) else {
                note(&mut found.incomplete, *number);
                continue;
            };
            if *number == first {
                found.since = Day::of(record.stamp.unix_ms);
            }
            let actor = Actor::parse(&record.actor);
            add(&mut found, *number, &record, &actor);
            if let Some(address) = record.origin.address
                && (addresses.len() < CALLERS_MAX || addresses.contains_key(&actor.credential))
            {
                let known = addresses.entry(actor.credential.clone()).or_default();
                if known.len() < ADDRESSES_MAX {
                    known.insert(address.0);
                }
            }
        }
    }
    for (caller, activity) in &mut found.activity {
        activity.addresses = addresses.get(caller).map_or(0, BTreeSet::len);
    }
    Ok(found)
}

fn note(records: &mut Vec<u64>, number: u64) {
    if records.len() < NAMED_MAX {
        records.push(number);
    }
}

fn add(found: &mut Trail, number: u64, record: &Record, actor: &Actor) {
    *found.kinds.entry(record.deed.name()).or_default() += 1;
    let has_origin = record.origin.member != 0 || record.log_id.is_some();
    if record.actor.is_empty() || !has_origin || record.stamp.unix_ms == 0 {
        note(&mut found.incomplete, number);
    }
    let day = Day::of(record.stamp.unix_ms);
    if found.activity.len() < CALLERS_MAX || found.activity.contains_key(&actor.credential) {
        let activity = found.activity.entry(actor.credential.clone()).or_default();
        *activity = Activity { last: activity.last.max(day), addresses: 0 };
    }
    if record.outcome != Outcome::Done || &*record.actor == "system" {
        return;
    }
    if record.verb.is_some_and(|verb| ADMINISTRATION.contains(&verb)) {
        let method = record.origin.proof.map_or("none", |method| method.name());
        *found.administration.entry(method).or_default() += 1;
    }
    if is_own_grant(record, actor) {
        note(&mut found.own_grants, number);
    }
}

/// Whether a caller has changed their own roles, or the grants in them. A new password needs no grant.
fn is_own_grant(record: &Record, actor: &Actor) -> bool {
    if record.deed != AuditAction::Access || record.origin.grant.is_empty() {
        return false;
    }
    let named =
        [&actor.credential, &actor.person].into_iter().filter_map(|one| Subject::parse(one));
    let groups = actor.groups.iter().flatten().cloned().map(Subject::Group);
    named.chain(groups).any(|subject| {
        let own = Location::of(&subject);
        record.rows.iter().any(|row| row.space == own.space && row.key == own.key)
    })
}

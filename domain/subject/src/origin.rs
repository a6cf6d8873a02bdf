//! The origins of a tenant's data, in [`Space::SUBJECT`]. They let a certificate find copies in
//! other tenants.
//!
//! ```text
//!   origins     the origins that restores and exchanges have added, each with its generation
//! ```
//!
//! A shredded tenant can be used again, so its data has *generations*. A generation has the number
//! of the certificate of the previous shred, or zero. An *origin* names one generation of one
//! tenant. Each generation has its own origin and those of all data that it has received. Two
//! tenants with a common origin can hold the same data, even if the original tenant is deleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::view::View;

use crate::record::{self, Erased, Erasure};
use crate::rejection::SubjectRejection;

const KEY: &str = "origins";

/// Each has the form `ID.CREATED/GENERATION`. A restore repeats that of its source with ` NAME`.
pub type Origins = BTreeSet<Box<str>>;

#[derive(Debug, Default)]
struct Received {
    origins: BTreeSet<(u64, Box<str>)>,
}

encoding! {
    struct Received { origins }
}

impl StoredRow for Received {}

fn read(view: &dyn View) -> Result<(Received, Revision), Rejection> {
    let found = view.range(&Range::of(Space::SUBJECT, KeyRange::single(KEY.into())))?;
    let Some(row) = found.kvs.first() else { return Ok((Received::default(), 0)) };
    Ok((Received::decode(&row.value).ok_or(SubjectRejection::Unreadable)?, row.mod_revision))
}

/// Names are reused, and a backup of another cluster has the same ids.
fn identity(view: &dyn View) -> String {
    format!("{}.{}", view.tenant().id.0, view.tenant().created.unix_ms)
}

/// All erasures of a tenant, oldest first.
fn erasures(view: &dyn View) -> Result<impl Iterator<Item = Erasure>, Rejection> {
    Ok(record::newest(view, 0)?.into_iter().rev().map(|stored| stored.erasure))
}

fn generation_before(view: &dyn View, number: u64) -> Result<u64, Rejection> {
    let shreds = erasures(view)?.filter(|it| it.what == Erased::Tenant && it.number < number);
    Ok(shreds.map(|shred| shred.number).max().unwrap_or_default())
}

fn of_generation(view: &dyn View, generation: u64) -> Result<Origins, Rejection> {
    let received = read(view)?.0.origins.into_iter().filter(|(of, _)| *of == generation);
    let own = format!("{}/{generation}", identity(view)).into_boxed_str();
    Ok(received.map(|(_, origin)| origin).chain([own]).collect())
}

/// The origins of the data that the erasure with this number has deleted.
pub fn of_erasure(view: &dyn View, number: u64) -> Result<Origins, Rejection> {
    of_generation(view, generation_before(view, number)?)
}

/// The origins of the present data.
pub fn present(view: &dyn View) -> Result<Origins, Rejection> {
    of_erasure(view, u64::MAX)
}

/// The origins of a restored copy. They include the name, which a later tenant can reuse.
pub fn of_copy(view: &dyn View) -> Result<Origins, Rejection> {
    let (mut origins, generation) = (present(view)?, generation_before(view, u64::MAX)?);
    origins.insert(format!("{}/{generation} {}", identity(view), view.tenant().name).into());
    Ok(origins)
}

/// Whether `source` has restored data of an earlier holder of the name of `receiver`.
pub fn has_predecessor(source: &dyn View, receiver: &dyn View) -> Result<bool, Rejection> {
    let (offered, own) = (present(source)?, present(receiver)?);
    let mut named = offered.iter().filter_map(|origin| origin.split_once(' '));
    Ok(named.any(|(origin, name)| name == receiver.tenant().name.as_str() && !own.contains(origin)))
}

/// The tenants in the origins of all generations, including this one. It reads only one row, so it
/// is a cheap way to exclude unrelated tenants.
pub fn tenants(view: &dyn View) -> Result<BTreeSet<String>, Rejection> {
    let received = read(view)?.0.origins;
    let others = received.iter().filter_map(|(_, origin)| origin.split_once('/'));
    Ok(others.map(|(tenant, _)| tenant.to_owned()).chain([identity(view)]).collect())
}

/// The erasures that have deleted data with one of these origins, oldest first.
pub fn erasures_of(view: &dyn View, origins: &Origins) -> Result<Vec<Erasure>, Rejection> {
    let (mut found, mut own) = (vec![], of_generation(view, 0)?);
    for erasure in erasures(view)? {
        let is_related = !own.is_disjoint(origins);
        if erasure.what == Erased::Tenant {
            own = of_generation(view, erasure.number)?;
        }
        found.extend(is_related.then_some(erasure));
    }
    Ok(found)
}

/// Records that the tenant receives data with these origins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddOrigins(pub Origins);

impl LeaderWrite for AddOrigins {
    fn describe(&self) -> Description {
        Description::new("record the origins of the tenant's data")
    }

    /// It completes the request of a user.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let generation = generation_before(call.view, u64::MAX)?;
        let known = of_generation(call.view, generation)?;
        if self.0.is_subset(&known) {
            return Ok(Txn::default());
        }

        let (mut row, revision) = read(call.view)?;
        row.origins.extend(self.0.difference(&known).map(|origin| (generation, origin.clone())));
        let guards = vec![
            Compare::equal(Space::SUBJECT, KeyRange::single(KEY.into()), Operand::Mod(revision)),
            record::unchanged(record::next_number(call.view)?, 0),
        ];
        Ok(Txn::guarded(guards, vec![Op::put(Space::SUBJECT, Bytes::from(KEY), row.encode())]))
    }
}

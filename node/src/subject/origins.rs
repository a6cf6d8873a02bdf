//! Copies of a tenant's data in other tenants; see [`meridian_domain::subject::origin`].

use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::destroyed_keys::are_subjects_restorable;
use meridian_domain::subject::origin::{self, AddOrigins, Origins};
use meridian_domain::subject::{Erased, Erasure, RemainingCopy, Until};
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

/// Records that a tenant receives data with these origins.
pub async fn add(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    origins: Origins,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.record().name.clone());
    pipeline.write(&ctx, Intent::feature(AddOrigins(origins))).await.map(drop)
}

/// The other tenants that may have a common origin with this one.
fn relatives(pipeline: &Pipeline, tenant: &Arc<Tenant>) -> Result<Vec<Arc<Tenant>>, Rejection> {
    let (own, mut found) = (origin::tenants(&tenant.view())?, vec![]);
    for other in pipeline.store.tenants() {
        if other.id() != tenant.id() && !origin::tenants(&other.view())?.is_disjoint(&own) {
            found.push(other);
        }
    }
    Ok(found)
}

/// The other tenants that can still serve the data of an erasure.
pub async fn copies(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    erasure: &Erasure,
) -> Result<Vec<RemainingCopy>, Rejection> {
    let mut copies = vec![];
    for other in relatives(pipeline, tenant)? {
        let erased = origin::of_erasure(&tenant.view(), erasure.number)?;
        if origin::present(&other.view())?.is_disjoint(&erased) {
            continue;
        }

        let until = if erasure.what == Erased::Tenant {
            "it is shredded, too"
        } else if may_have_subject(pipeline, &other, erasure.what).await {
            "the subject is erased there, too"
        } else {
            continue;
        };
        let place = format!("tenant {}, through a restore or a swap", other.record().name);
        copies.push(RemainingCopy { place: place.into(), until: Until::Event(until.into()) });
    }
    Ok(copies)
}

/// Also true if the names of the subjects cannot be decrypted at present.
async fn may_have_subject(pipeline: &Pipeline, tenant: &Arc<Tenant>, subject: Erased) -> bool {
    let ctx = pipeline.system_context(tenant.record().name.clone());
    let Ok(names) = Secrets::new(pipeline).subjects(&ctx).await else { return true };
    names.iter().any(|name| subject.is_subject(name))
        || are_subjects_restorable(&tenant.view()).unwrap_or(true)
}

/// Describes the erasures after `known_ms` whose data a restored tenant may contain again.
pub fn later_erasures(
    pipeline: &Pipeline,
    restored: &Arc<Tenant>,
    known_ms: u64,
) -> Result<Vec<String>, Rejection> {
    let (origins, mut found) = (origin::present(&restored.view())?, vec![]);
    for other in relatives(pipeline, restored)? {
        let mut erasures = origin::erasures_of(&other.view(), &origins)?;
        erasures.retain(|erasure| erasure.erased_ms > known_ms);
        let certificates = match erasures.as_slice() {
            [] => continue,
            [only] => format!("certificate {}", only.number),
            [first, .., last] => format!("certificates {} to {}", first.number, last.number),
        };
        let is_shredded = erasures.iter().any(|erasure| erasure.what == Erased::Tenant);
        let what = if is_shredded { "was shredded" } else { "has erased personal data" };
        found.push(format!("tenant {} {what} ({certificates})", other.record().name));
    }
    Ok(found)
}

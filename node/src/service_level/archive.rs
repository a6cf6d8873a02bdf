//! Copies the results of months to the tenant `default`, so that a deleted tenant stays in its month.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_domain::intent::Intent;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::service_level::Month;
use meridian_domain::service_level::request::{
    ArchiveResults, NamedResult, ReportArchive, ReportMonth,
};
use meridian_domain::time::HOUR_MS;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

const JOB: Job = Job::new(
    "service-level-archive",
    "the results of service levels are not archived",
    "check the quota of the tenant `default`",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(15));

const INTERVAL: Duration = Duration::from_mins(5);
/// Clients report failures up to a day later, also those of the last month.
const LATE_MS: u64 = 26 * HOUR_MS;
/// The maximum number of results in one write.
const RESULTS_MAX: usize = 100;

/// Begins the suffix under which the results of a deleted tenant stay when a new one has its name. No name of a tenant contains it.
const SUFFIX: char = '#';

#[derive(Default)]
pub struct Archive {
    updated: Option<Instant>,
    /// The tenants whose results were copied last.
    copied: HashMap<Box<str>, TenantId>,
}

impl Archive {
    /// Copies the results of these tenants, if it is time.
    pub async fn update(
        &mut self,
        pipeline: &Pipeline,
        tenants: impl Iterator<Item = &Arc<Tenant>>,
    ) {
        if self.updated.is_some_and(|updated| updated.elapsed() < INTERVAL) {
            return;
        }
        self.updated = Some(Instant::now());
        let tenants: Vec<(TenantName, TenantId)> =
            tenants.map(|tenant| (tenant.record().name.clone(), tenant.id())).collect();
        let copied = tenants.iter().map(|(name, id)| (name.as_str().into(), *id)).collect();
        let before = std::mem::replace(&mut self.copied, copied);
        let tenants = tenants.into_iter().map(|(name, _)| name).collect();
        pipeline.record_job(&JOB, "", &copy(pipeline, tenants, &before).await);
    }
}

/// An archived result with the name that its tenant had.
pub fn with_tenant_name(found: NamedResult) -> NamedResult {
    let tenant: Box<str> = found.tenant.split(SUFFIX).next().unwrap_or_default().into();
    NamedResult { tenant, ..found }
}

/// `before`: the tenants whose results were copied the last time.
async fn copy(
    pipeline: &Pipeline,
    tenants: Vec<TenantName>,
    before: &HashMap<Box<str>, TenantId>,
) -> Result<(), RequestError> {
    let Ok(default) = TenantName::new(TenantName::DEFAULT) else {
        return Ok(());
    };
    let ctx = pipeline.system_context(default);
    let now_ms = unix_ms();
    let months = HashSet::from([Month::of(now_ms), Month::of(now_ms.saturating_sub(LATE_MS))]);
    // The names that still belong to the same tenant.
    let mut existing: HashSet<Box<str>> = HashSet::new();
    for tenant in pipeline.store.tenants() {
        let name: Box<str> = tenant.record().name.as_str().into();
        if before.get(&name).is_none_or(|id| *id == tenant.id()) {
            existing.insert(name);
        }
    }
    for month in months {
        let read = ReportArchive(month);
        let archived = pipeline.read(&ctx, &read, Consistency::Serializable).await?.content;
        let mut present = vec![];
        for tenant in &tenants {
            let own = pipeline.system_context(tenant.clone());
            let read = ReportMonth(month);
            let results = pipeline.read(&own, &read, Consistency::Serializable).await?.content;
            for mut result in results {
                // Queries can be long, and they and their errors are a matter of the tenant.
                if let Some(origin) = &mut result.result.origin {
                    (origin.definition, origin.problem) = ("".into(), "".into());
                }
                present.push(NamedResult { tenant: tenant.as_str().into(), ..result });
            }
        }
        let changed = changes(archived, present, &existing, now_ms);
        for some in changed.chunks(RESULTS_MAX) {
            pipeline.write(&ctx, Intent::feature(ArchiveResults(some.to_vec()))).await?;
        }
    }
    Ok(())
}

/// The results to write into the archive, in this order.
fn changes(
    archived: Vec<NamedResult>,
    present: Vec<NamedResult>,
    existing: &HashSet<Box<str>>,
    now_ms: u64,
) -> Vec<NamedResult> {
    let key = |found: &NamedResult| (found.tenant.clone(), found.name.clone());
    let mut present: HashMap<_, NamedResult> =
        present.into_iter().map(|found| (key(&found), found)).collect();
    let mut changed = vec![];
    for mut found in archived {
        let place = key(&found);
        let is_newly_deleted = found.result.deleted_ms == 0 && !existing.contains(&found.tenant);
        if is_newly_deleted {
            found.result.deleted_ms = now_ms;
        }
        if found.result.deleted_ms > 0 && present.contains_key(&place) {
            // A new tenant has the name. The suffix stays the same if this write has to be repeated.
            found.tenant = format!("{}{SUFFIX}{}", found.tenant, found.result.last_ms).into();
            changed.push(found);
        } else if is_newly_deleted {
            changed.push(found);
        } else if present.get(&place) == Some(&found) {
            present.remove(&place);
        }
    }
    let mut new: Vec<NamedResult> = present.into_values().collect();
    new.sort_by(|a, b| (&a.tenant, &a.name).cmp(&(&b.tenant, &b.name)));
    changed.extend(new);
    changed
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::service_level::MonthResult;

    use super::*;

    fn result(tenant: &str, bad: u64, deleted_ms: u64) -> NamedResult {
        NamedResult {
            tenant: tenant.into(),
            name: "shop/pages".parse().unwrap(),
            month: Month(0),
            result: MonthResult { bad, last_ms: 3, deleted_ms, ..MonthResult::default() },
        }
    }

    #[test]
    fn a_deleted_tenant_stays_when_a_new_one_has_its_name() {
        let (same, none) = (HashSet::from([Box::<str>::from("a")]), HashSet::new());
        let (old, new) = (|| vec![result("a", 9, 0)], || vec![result("a", 1, 0)]);
        assert!(changes(old(), old(), &same, 7).is_empty());
        assert_eq!(changes(old(), new(), &same, 7), new());
        assert_eq!(changes(old(), vec![], &none, 7), [result("a", 9, 7)]);
        let both = [result("a#3", 9, 7), result("a", 1, 0)];
        assert_eq!(changes(vec![result("a", 9, 7)], new(), &same, 8), both);
        // It was deleted and created between two copies.
        assert_eq!(changes(old(), new(), &none, 7), both);
        assert!(changes(both.to_vec(), new(), &same, 9).is_empty());
        assert_eq!(with_tenant_name(result("a#3", 9, 7)), result("a", 9, 7));
    }
}

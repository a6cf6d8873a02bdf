//! The reports of all instances of the applications that a rollout affects.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_delivery::service::instances::collect::{self, ANSWER_TIMEOUT, Instance, PAGE_MAX};
use meridian_domain::config::name::Application;
use meridian_domain::name::TenantId;
use meridian_domain::rollout::observation::{ObserveRollout, RecentReport};
use meridian_domain::rollout::seats::fingerprint;
use meridian_domain::rollout::{DocumentPlace, StoredRollout};
use meridian_member::pipeline::Pipeline;
use meridian_proto::peer;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub struct Reports {
    pub instances: Vec<Instance>,
    /// The ids of instances whose programs have ended as planned.
    pub ended: Vec<u64>,
    /// The members that did not answer, so instances may be missing.
    pub unheard: Vec<String>,
    /// The longest time that was spent on waiting for them.
    pub waited: Duration,
}

impl Reports {
    /// The read that compares them with a rollout.
    pub fn observation(&self, stored: &StoredRollout) -> ObserveRollout<'_> {
        let reports = self.instances.iter().map(|instance| RecentReport {
            report: &instance.known.report,
            age_ms: instance.age_ms,
            sent_ms: instance.sent_ms,
            is_connected: instance.is_connected,
        });
        ObserveRollout { change: stored.change.clone(), reports: reports.collect() }
    }
}

/// Asks all members, one page after the other.
pub async fn collect(
    pipeline: &Pipeline,
    tenant: TenantId,
    documents: &BTreeSet<DocumentPlace>,
) -> Reports {
    let applications: BTreeSet<&Application> =
        documents.iter().map(|place| &place.application).collect();
    let mut reports = Reports::default();
    for application in applications {
        let mut question = peer::InstanceQuestion {
            tenant: tenant.0,
            prefix: format!("{application}/"),
            after: String::new(),
            limit: PAGE_MAX,
        };
        loop {
            let asked = Instant::now();
            let page = collect::page(pipeline, &question).await;
            if !page.unheard.is_empty() {
                reports.waited += ANSWER_TIMEOUT;
            }
            // The ages of reports are compared with the time after the last page.
            let waited_ms = asked.elapsed().as_millis() as u64;
            reports.instances.iter_mut().for_each(|earlier| earlier.age_ms += waited_ms);
            reports.instances.extend(page.instances);
            let ended = page.ended.iter().filter_map(|key| key.split('/').nth(1));
            reports.ended.extend(ended.map(|name| fingerprint(application.as_str(), name)));
            reports.unheard.extend(page.unheard);
            match page.next {
                Some(next) => question.after = next,
                None => break,
            }
        }
    }
    reports.unheard.sort();
    reports.unheard.dedup();
    reports
}

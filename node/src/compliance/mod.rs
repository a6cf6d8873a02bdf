//! Facts for the controls of compliance standards, and their continuous evaluation.
//!
//! ```text
//!   rows of the tenant     `meridian_domain::compliance::collect`
//!   members                [`members`]       keys, listeners, clocks: each member answers for itself
//!   audit trail            [`trail`]
//!   earlier versions       [`versions`]
//!   other features         [`outside`]       backups, alerts, incidents, erasures
//!        |
//!        v
//!   [`evaluation`]: the leader asks a member that does not lead to evaluate, and stores what has changed
//! ```
//!
//! The rows are those of one view. What members report is from the time of the evaluation.

pub mod evaluation;
pub mod members;
mod outside;
mod routes;
mod service;
mod trail;
pub mod turns;
mod versions;
mod wire;

use std::future::ready;
use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_domain::compliance::facts::Facts;
use meridian_domain::compliance::report::Selection;
use meridian_domain::compliance::{Day, collect};
use meridian_domain::view::View as _;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::compliance_service_server::ComplianceServiceServer;
use meridian_runtime::task;
use meridian_server::add_service;
use meridian_server::audit::trees::earlier_tree;
use meridian_server::backup::Backups;
use meridian_server::feature::Setup;
use meridian_storage::store::Tenant;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    let collector = Collector { pipeline: member.pipeline(), backups: Arc::clone(&member.backups) };
    add_service!(member, ComplianceServiceServer::new(service::Compliance::new(collector.clone())));
    member.spawn(evaluation::run(collector.clone()));

    let own = collector.clone();
    member.add_member_method(members::ASK_MEMBER_STATE, move |_, _| ready(Ok(own.member_state())));
    member.add_member_method(evaluation::ASK_CONTROLS, move |body, _| {
        let collector = collector.clone();
        async move { collector.answer(&body).await }
    });
}

/// What the collection of facts needs.
#[derive(Clone)]
pub struct Collector {
    pub pipeline: Arc<Pipeline>,
    pub backups: Arc<Backups>,
}

/// The facts about a tenant, with the head of its audit trail.
pub struct Collected {
    pub facts: Facts,
    /// The number of records and the root of their tree; none if there is no trail.
    pub trail: Option<(u64, [u8; 32])>,
}

impl Collector {
    /// Collects all facts about a tenant at the revision of its present view.
    pub async fn collect(
        &self,
        tenant: &Arc<Tenant>,
        today: Day,
        selection: Selection,
    ) -> Result<Collected, RequestError> {
        let members = members::ask(&self.pipeline).await;
        let subjects = outside::subjects(&self.pipeline, tenant).await;
        let (own, tenant) = (self.clone(), Arc::clone(tenant));
        let collected =
            task::spawn_blocking(move || at_low_priority(|| own.read(&tenant, today, &selection)));
        let mut collected = collected.await??;
        collected.facts.outside.members = members;
        collected.facts.outside.subjects = subjects;
        Ok(collected)
    }

    /// Reads the rows and the audit trail. Blocks.
    fn read(
        &self,
        tenant: &Arc<Tenant>,
        today: Day,
        selection: &Selection,
    ) -> Result<Collected, RequestError> {
        let view = tenant.view();
        let mut facts = collect::facts(&view, today, selection)?;
        // The trail can have later records than the view.
        let records = tenant.audit();
        let size = view.audit_size().min(records.size());
        let root = if size > 0 { records.root_at(size)? } else { None };
        outside::add(self, tenant, &view, &mut facts)?;
        if size > 0 {
            let mut trail = trail::read(&records, size, &mut facts)?;
            // The record of a restore is written later, and only by a leader that has its signing key.
            let earlier = earlier_tree(self.pipeline.ids.cluster, tenant.id(), &records);
            if earlier.is_some() && facts.period.contains(today) {
                trail.restores.push(size);
            }
            facts.outside.trail = Some(trail);
        }
        collect::relate_people(&view, &mut facts)?;
        versions::search(self.pipeline.store.history(), tenant, &view, &mut facts)?;
        match view.fault() {
            Some(fault) => Err(fault.clone().into()),
            None => Ok(Collected { facts, trail: root.map(|root| (size, root)) }),
        }
    }
}

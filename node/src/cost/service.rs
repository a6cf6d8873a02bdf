//! The cost service: reports and corrections.
//!
//! The usage of all tenants is in the tenant `default`. A caller without permissions on the cluster may see the costs of its own
//! tenant.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_domain::cost::rows::HOURS_MAX;
use meridian_domain::cost::{
    CostRejection, Month, ReadCountedUntil, Report, ReportCosts, ReportDays, ReportOwnCosts,
};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::text::first_chars;
use meridian_domain::time::HOUR_MS;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;
use meridian_proto::api::v1::cost_service_server::CostService;
use meridian_proto::api::v1::{
    CorrectCostRequest, CorrectCostResponse, CostReportRequest, CostReportResponse,
};
use meridian_proto::peer;
use meridian_raft::Unavailable;
use meridian_raft::unavailable::Delay;
use meridian_runtime::task;
use prost::Message as _;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::{Request, Response};

use super::file::{CostFile, CostFormat, costs};
use super::wire::{self, Selection};
use crate::cost::ASK_STORE;

/// How long the leader may take to store the newest usage. Without it, the report has what was stored before.
const STORE_TIMEOUT: Duration = Duration::from_secs(4);
/// How old a report for a tenant may be. Its users cannot make the whole cluster work more often: the costs of a tenant depend on
/// those of all others.
const TENANT_AGE: Duration = Duration::from_secs(10);

/// The maximum length of a wrong value in a rejection, in characters.
const GIVEN_CHARS_MAX: usize = 40;

pub struct Costs {
    pipeline: Arc<Pipeline>,
    /// The last reports for tenants. Requests that wait for a new one share it.
    shared: Arc<Mutex<BTreeMap<Month, SharedReport>>>,
}

struct SharedReport {
    created: Instant,
    report: Arc<Report>,
}

/// Whether the usage that was stored until `counted_ms` is enough for a report. The last minutes of a month are stored after its end.
fn is_collected(month: Month, counted_ms: u64, now_ms: u64, age_max: Duration) -> bool {
    let (_, end_ms) = month.span_ms();
    let is_recent = Duration::from_millis(now_ms.saturating_sub(counted_ms)) < age_max;
    // Before this time, the month may still wait for a member.
    let is_closed = end_ms + HOURS_MAX as u64 * HOUR_MS <= counted_ms;
    is_closed || (is_recent && (now_ms < end_ms || end_ms <= counted_ms))
}

impl Costs {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, shared: Arc::default() }
    }

    /// Checks the permission of the caller. Returns the context in which the report is read, and the tenants that it may show.
    async fn authorize<'t>(
        &self,
        mut ctx: RequestContext,
        tenant: &'t str,
    ) -> Result<(RequestContext, Selection<'t>), RequestError> {
        let default = TenantName::new(TenantName::DEFAULT)?;
        let is_own = tenant.is_empty() || tenant == ctx.tenant.as_str();
        if is_own && ctx.tenant != default {
            let own = self.pipeline.read(&ctx, &ReportOwnCosts, Consistency::Linearizable);
            own.await?;
            let id = self.pipeline.known_tenant(&ctx)?.id().0;
            let own = self.pipeline.system_context(default);
            return Ok((RequestContext { deadline: ctx.deadline, ..own }, Selection::Only(id)));
        }
        ctx.tenant = default;
        let selection = if tenant.is_empty() { Selection::All } else { Selection::Named(tenant) };
        Ok((ctx, selection))
    }

    /// Reads a report with the newest usage, or with usage of this age.
    async fn read(
        &self,
        ctx: &RequestContext,
        month: Month,
        age_max: Duration,
    ) -> Result<Report, RequestError> {
        let now_ms = unix_ms();
        // Also checks the permission before the leader has work.
        let counted = self.pipeline.read(ctx, &ReadCountedUntil, Consistency::Linearizable);
        let is_current = is_collected(month, counted.await?.content, now_ms, age_max);
        let note = if is_current { None } else { self.store_newest(ctx).await };
        let read = ReportCosts { month };
        let mut report = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?.content;
        report.notes.extend(note);
        Ok(report)
    }

    /// Reads a report that all tenants share for a short time.
    async fn read_shared(
        &self,
        ctx: &RequestContext,
        month: Month,
    ) -> Result<Arc<Report>, RequestError> {
        let shared = tokio::time::timeout_at(ctx.deadline, self.shared.lock()).await;
        let mut shared =
            shared.map_err(|_| ctx.unavailable(Unavailable::TimedOut(Delay::Plain)))?;
        let is_recent = |known: &&SharedReport| known.created.elapsed() < TENANT_AGE;
        if let Some(known) = shared.get(&month).filter(is_recent) {
            return Ok(Arc::clone(&known.report));
        }
        let report = Arc::new(self.read(ctx, month, TENANT_AGE).await?);
        let created = Instant::now();
        shared.insert(month, SharedReport { created, report: Arc::clone(&report) });
        let kept = Arc::clone(&self.shared);
        task::spawn(async move {
            tokio::time::sleep(TENANT_AGE).await;
            // With 10,000 tenants it is large.
            kept.lock().await.retain(|_, known| known.created != created);
        });
        Ok(report)
    }

    /// Asks the leader to store the newest usage. Returns a note if a part of it is missing.
    async fn store_newest(&self, ctx: &RequestContext) -> Option<String> {
        let deadline = ctx.deadline.min(Instant::now() + STORE_TIMEOUT);
        let replica = &self.pipeline.replica;
        let answer = replica.request_leader(ASK_STORE, Bytes::new(), deadline).await.ok();
        let answer = answer.and_then(|answer| peer::StoreUsageAnswer::decode(answer).ok());
        match answer {
            None => Some("the leader did not add the newest usage; the next report has it".into()),
            Some(answer) if answer.silent.is_empty() => None,
            Some(answer) => {
                let silent = answer.silent.join(", ");
                Some(format!(
                    "the newest usage of these members is added when they answer: {silent}"
                ))
            }
        }
    }
}

#[meridian_macros::async_service]
impl CostService for Costs {
    async fn get_report(&self, request: Request<CostReportRequest>) -> Answer<CostReportResponse> {
        let ctx = self.pipeline.context(&request)?;
        let CostReportRequest { month, tenant, format } = request.into_inner();
        let format = match format.as_str() {
            "" => None,
            name => Some(CostFormat::named(name).ok_or_else(|| {
                let given = first_chars(name, GIVEN_CHARS_MAX).into();
                RequestError::from(CostRejection::InvalidFormat { given })
            })?),
        };
        let (ctx, selection) = self.authorize(ctx, &tenant).await?;
        let month = wire::month(&month, unix_ms())?;
        let is_own = matches!(selection, Selection::Only(_));
        let report = if is_own {
            self.read_shared(&ctx, month).await?
        } else {
            Arc::new(self.read(&ctx, month, Duration::ZERO).await?)
        };
        let is_known = is_own
            || report.bill.tenants.iter().any(|billed| selection.includes(billed))
            || report.present.values().any(|name| **name == *tenant);
        if !tenant.is_empty() && !is_known {
            return Err(Rejection::TenantNotFound { name: tenant }.into());
        }
        let cluster = self.pipeline.ids.cluster;
        let mut response = wire::report(&report, selection, cluster);
        if !matches!(selection, Selection::All) {
            let tenants = response.tenants.iter().map(|tenant| tenant.number).collect();
            let read = ReportDays { month, tenants };
            let days = self.pipeline.read(&ctx, &read, Consistency::Serializable).await?.content;
            for tenant in &mut response.tenants {
                tenant.days = wire::days(&days, tenant.number);
            }
        }
        if let Some(format) = format {
            let month = &response.month;
            if format == CostFormat::Focus && response.currency.is_empty() {
                let rejection = CostRejection::NoCosts { month: month.clone() };
                return Err(rejection.into());
            }
            let tenants = report.bill.tenants.iter().filter(|tenant| selection.includes(tenant));
            let file = CostFile { report: &report, tenants: tenants.collect(), cluster };
            response.content = block_in_place(|| costs(&file, format));
            let about = if tenant.is_empty() { String::new() } else { format!("{tenant}-") };
            let kind = if format == CostFormat::Focus { "focus" } else { "costs" };
            response.file_name = format!("{kind}-{about}{month}.csv");
        }
        Ok(Response::new(response))
    }

    async fn correct(&self, request: Request<CorrectCostRequest>) -> Answer<CorrectCostResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        let correction = wire::correction(&request.into_inner(), unix_ms())?;
        let revision = self.pipeline.write(&ctx, Intent::feature(correction)).await?.revision;
        Ok(Response::new(CorrectCostResponse { revision }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_that_has_just_ended_needs_its_last_usage() {
        let month = Month::at(0);
        let (_, end_ms) = month.span_ms();
        assert!(is_collected(month, end_ms - 2_000, end_ms - 1_000, TENANT_AGE));
        assert!(!is_collected(month, end_ms - 2_000, end_ms - 1_000, Duration::ZERO));
        assert!(!is_collected(month, end_ms - 2_000, end_ms + 1_000, TENANT_AGE));
        assert!(!is_collected(month, end_ms + 1_000, end_ms + 60_000, Duration::ZERO));
        assert!(is_collected(month, end_ms + 48 * HOUR_MS, end_ms + 49 * HOUR_MS, Duration::ZERO));
    }
}

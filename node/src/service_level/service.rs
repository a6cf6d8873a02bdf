//! The service for service levels. [`crate::service_level`] measures them.

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_delivery::request_counts::RequestCounts;
use meridian_domain::config::name::Application;
use meridian_domain::name::TenantName;
use meridian_domain::service_level::request::{
    CheckCounting, ListLevels, NamedResult, ReportArchive, ReportGaps, ReportMonth, ShowLevel,
};
use meridian_domain::service_level::{Month, ObjectiveName, ServiceLevelRejection};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::api::v1::service_level_service_server::ServiceLevelService;
use meridian_proto::api::v1::{
    CountRequestsRequest, CountRequestsResponse, ListKeyFiguresRequest, ListKeyFiguresResponse,
    ListServiceLevelsRequest, ListServiceLevelsResponse, ServiceLevelReportRequest,
    ServiceLevelReportResponse, ShowServiceLevelRequest, ShowServiceLevelResponse,
};
use meridian_report::service_levels;
use tonic::{Request, Response, Status};

use super::wire;
use crate::service_level::archive::with_tenant_name;
use crate::service_level::figures::Figures;

/// When clients report again, in seconds.
const REPORT_INTERVAL_SECONDS: u32 = 60;
/// When they ask again whether anybody needs their counts, in seconds.
const UNWANTED_INTERVAL_SECONDS: u32 = 600;
/// The longest name of a client, in bytes.
const CLIENT_BYTES_MAX: usize = 32;

pub struct ServiceLevels {
    pipeline: Arc<Pipeline>,
    figures: Figures,
    counts: Arc<RequestCounts>,
}

fn invalid(what: &str) -> RequestError {
    ServiceLevelRejection::Invalid { what: what.into() }.into()
}

impl ServiceLevels {
    pub fn new(pipeline: Arc<Pipeline>, counts: Arc<RequestCounts>) -> Self {
        Self { figures: Figures::new(Arc::clone(&pipeline)), pipeline, counts }
    }
}

#[meridian_macros::async_service]
impl ServiceLevelService for ServiceLevels {
    async fn list(
        &self,
        request: Request<ListServiceLevelsRequest>,
    ) -> Answer<ListServiceLevelsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let application = match request.get_ref().application.as_str() {
            "" => None,
            name => Some(Application::new(name).map_err(Into::into)),
        };
        let application = application.transpose().map_err(|error: RequestError| error)?;
        let read = ListLevels { application };
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
        Ok(Response::new(ListServiceLevelsResponse {
            service_levels: found.levels.iter().map(wire::service_level).collect(),
            problems: found.problems,
        }))
    }

    async fn show(
        &self,
        request: Request<ShowServiceLevelRequest>,
    ) -> Answer<ShowServiceLevelResponse> {
        let ctx = self.pipeline.context(&request)?;
        let name: ObjectiveName = request.get_ref().name.parse()?;
        let read = ShowLevel { name };
        let level = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
        Ok(Response::new(ShowServiceLevelResponse {
            service_level: Some(wire::service_level(&level)),
            alerts: level.alerts.iter().map(wire::alert).collect(),
            days: wire::days(&level),
            source: Some(wire::source(&level)),
        }))
    }

    async fn get_report(
        &self,
        request: Request<ServiceLevelReportRequest>,
    ) -> Answer<ServiceLevelReportResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        let message = request.get_ref();
        let now_ms = unix_ms();
        let month = match message.month.as_str() {
            "" => Month::of(now_ms),
            text => {
                Month::parse(text).ok_or_else(|| invalid("the month must have the form 2026-11"))?
            }
        };
        let results: Vec<NamedResult> = if message.all_tenants {
            ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
            let read = ReportArchive(month);
            let all = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
            all.into_iter().map(with_tenant_name).collect()
        } else {
            let read = ReportMonth(month);
            let own = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
            let tenant = ctx.tenant.as_str();
            own.into_iter().map(|found| NamedResult { tenant: tenant.into(), ..found }).collect()
        };
        let gaps = if message.format == "html" && !message.all_tenants {
            let read = ReportGaps { month };
            self.pipeline.read(&ctx, &read, Consistency::Serializable).await?.content
        } else {
            vec![]
        };
        let complete = month.end_ms() <= now_ms;
        let content = match message.format.as_str() {
            "" => String::new(),
            "csv" => service_levels::csv(&results, now_ms),
            "html" => service_levels::html(month, now_ms, &results, &gaps).map_err(|error| {
                tracing::error!(%error, "a template is wrong");
                Status::internal(error.to_string())
            })?,
            _ => return Err(invalid("the format must be html or csv").into()),
        };
        let tenant = ctx.tenant.as_str();
        let file_name = match message.format.as_str() {
            "" => String::new(),
            format => format!("service-levels-{month}.{format}"),
        };
        Ok(Response::new(ServiceLevelReportResponse {
            file_name,
            month: month.to_string(),
            complete,
            results: results.iter().map(|found| wire::result(found, tenant, now_ms)).collect(),
            content,
        }))
    }

    async fn list_key_figures(
        &self,
        request: Request<ListKeyFiguresRequest>,
    ) -> Answer<ListKeyFiguresResponse> {
        let ctx = self.pipeline.context(&request)?;
        let application = match request.get_ref().application.as_str() {
            "" => None,
            name => Some(Application::new(name)?),
        };
        Ok(Response::new(self.figures.list(&ctx, application).await?))
    }

    async fn count_requests(
        &self,
        request: Request<CountRequestsRequest>,
    ) -> Answer<CountRequestsResponse> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.context(&request)?;
        pipeline.read(&ctx, &CheckCounting, Consistency::Serializable).await?;
        let tenant = pipeline.known_tenant(&ctx)?;
        let message = request.into_inner();
        if message.client.is_empty() || message.client.len() > CLIENT_BYTES_MAX {
            return Err(invalid("the name of a client has 1 to 32 characters").into());
        }
        let counts = wire::counts(&message, unix_ms());
        let wanted = self.counts.report(tenant.id(), &message.client, message.number, &counts);
        let interval_seconds =
            if wanted { REPORT_INTERVAL_SECONDS } else { UNWANTED_INTERVAL_SECONDS };
        Ok(Response::new(CountRequestsResponse { interval_seconds, wanted }))
    }
}

//! The forecast service. [`crate::forecast`] computes the plans.

use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::service::Answer;
use meridian_domain::config::name::Application;
use meridian_domain::forecast::capacity::outlook;
use meridian_domain::forecast::request::{ChangeGrant, ListForecasts, ShowForecast, ShownForecast};
use meridian_domain::forecast::{ForecastName, ForecastRejection};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;
use meridian_notifier::Client;
use meridian_proto::api::v1::forecast_service_server::ForecastService;
use meridian_proto::api::v1::{
    Forecast, GrantForecastRequest, GrantForecastResponse, ListForecastsRequest,
    ListForecastsResponse, RevokeForecastRequest, RevokeForecastResponse, ShowForecastRequest,
    ShowForecastResponse,
};
use tonic::{Request, Response};

use super::wire;
use crate::forecast::history;

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const DAYS_DEFAULT: usize = 7;
const DAYS_MAX: usize = 28;

pub struct Forecasts {
    pipeline: Arc<Pipeline>,
    client: Client,
}

fn name(text: &str) -> Result<ForecastName, RequestError> {
    Ok(text.parse::<ForecastName>()?)
}

fn shown(found: &ShownForecast, is_halted: bool, now_ms: u64) -> Forecast {
    let mut forecast = wire::forecast(found, now_ms);
    if is_halted && found.known.grant.is_some() && forecast.problem.is_empty() {
        forecast.problem = "automation is halted, so the value stays as it is".into();
    }
    forecast
}

impl Forecasts {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, client: Client::new(CALL_TIMEOUT) }
    }

    /// While automation is halted, no value follows its forecast.
    fn is_halted(&self, ctx: &RequestContext) -> Result<bool, RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        Ok(self.pipeline.is_halted(&tenant))
    }

    async fn change<T>(
        &self,
        request: &Request<T>,
        text: &str,
        bounds: Option<(i64, i64, bool)>,
    ) -> Result<i64, RequestError> {
        let change = ChangeGrant { name: name(text)?, bounds };
        self.pipeline.write_for(request, change).await
    }
}

#[meridian_macros::async_service]
impl ForecastService for Forecasts {
    async fn list(&self, request: Request<ListForecastsRequest>) -> Answer<ListForecastsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let application = match request.get_ref().application.as_str() {
            "" => None,
            name => Some(Application::new(name)?),
        };
        let read = ListForecasts(application);
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
        let (now_ms, is_halted) = (unix_ms(), self.is_halted(&ctx)?);
        let forecasts = found.forecasts.iter().map(|it| shown(it, is_halted, now_ms));
        Ok(Response::new(ListForecastsResponse {
            forecasts: forecasts.collect(),
            problems: found.problems,
        }))
    }

    async fn show(&self, request: Request<ShowForecastRequest>) -> Answer<ShowForecastResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.get_ref();
        let read = ShowForecast(name(&message.name)?);
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;
        let (scaling, now_ms) = (&found.known.scaling, unix_ms());
        let days = match message.days as usize {
            0 => DAYS_DEFAULT,
            days => days.min(DAYS_MAX),
        };
        let endpoints = &self.pipeline.settings.endpoints;
        let history = history(&self.client, endpoints, &ctx.tenant, scaling, now_ms);
        // It is read in pieces, each with its own timeout.
        let history = tokio::time::timeout(CALL_TIMEOUT, history).await;
        let history = history.unwrap_or_else(|_| Err("reading the history takes too long".into()));
        let mut forecast = shown(&found, self.is_halted(&ctx)?, now_ms);
        let points = match history {
            Ok(history) => {
                let outlook =
                    block_in_place(|| outlook(&history, scaling.history_days, scaling.confidence));
                wire::points(&history, &outlook, scaling.zone, days)
            }
            Err(why) => {
                let problems = [forecast.problem.as_str(), why.as_str()];
                let is_new = !forecast.problem.is_empty() && forecast.problem != why;
                forecast.problem = if is_new { problems.join("; ") } else { why };
                vec![]
            }
        };
        Ok(Response::new(ShowForecastResponse { forecast: Some(forecast), points }))
    }

    async fn grant(&self, request: Request<GrantForecastRequest>) -> Answer<GrantForecastResponse> {
        let message = request.get_ref();
        let bounds = Some((message.min, message.max, message.propose));
        if message.max <= 0 {
            let what = "the largest value must be positive".into();
            return Err(ForecastRejection::Invalid { what }.into());
        }
        let revision = self.change(&request, &message.name, bounds).await?;
        Ok(Response::new(GrantForecastResponse { revision }))
    }

    async fn revoke(
        &self,
        request: Request<RevokeForecastRequest>,
    ) -> Answer<RevokeForecastResponse> {
        let revision = self.change(&request, &request.get_ref().name, None).await?;
        Ok(Response::new(RevokeForecastResponse { revision }))
    }
}

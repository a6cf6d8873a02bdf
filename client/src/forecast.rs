//! Forecasts of load, and the parameters that follow them. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! let found = client.forecast("checkout@prod", 7).await?;
//! println!("{} replicas, {}", found.forecast.value, found.forecast.state);
//! client.forecast_grant("checkout@prod", 4, 60, false).await?;
//! # Ok(()) }
//! ```

use std::time::SystemTime;

use meridian_api::v1 as api;
use meridian_api::v1::forecast_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::time;

/// How good the forecasts of the last days were.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct ForecastAccuracy {
    /// The mean error in relation to that of the value a week earlier: below 1 is better.
    pub relative_error: f64,
    /// The share of values above the forecast with the confidence of the document.
    pub exceeded: f64,
    /// How much this forecast was too high on average.
    pub slack: f64,
}

/// What the cluster may change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForecastGrant {
    /// The document with the value, as app/document.
    pub document: String,
    /// The JSON pointer of the value.
    pub path: String,
    /// The smallest value.
    pub min: i64,
    /// The largest value.
    pub max: i64,
    /// Whether changes wait for a person.
    pub proposes: bool,
    /// Who has allowed it.
    pub author: String,
}

/// A forecast.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Forecast {
    /// The name, as app or app@environment.
    pub name: String,
    /// `ok`, `waiting`, `unanswered`, `fallback`, `disabled`, `suspended` or `blocked`.
    pub state: String,
    /// Why; empty if there is no problem.
    pub problem: String,
    /// `week`, `last-week`, `day` or `histogram`.
    pub method: String,
    /// None if there is too little history.
    pub accuracy: Option<ForecastAccuracy>,
    /// The value that follows from the forecast; zero if there is none.
    pub value: i64,
    /// The present value.
    pub present: Option<i64>,
    /// What the cluster may change; none: nothing.
    pub grant: Option<ForecastGrant>,
    /// The last change that was made or proposed; empty: none.
    pub change: String,
}

/// A value of a metric, or of its forecast.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct ForecastPoint {
    /// The beginning of the interval.
    pub start: SystemTime,
    /// None in the future and in gaps.
    pub measured: Option<f64>,
    /// The expected value.
    pub expected: Option<f64>,
    /// The value that is not exceeded with the confidence of the document.
    pub upper: Option<f64>,
}

/// The forecasts that the caller may see.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Forecasts {
    /// Sorted by name.
    pub forecasts: Vec<Forecast>,
    /// What is wrong with the documents.
    pub problems: Vec<String>,
}

/// A forecast with the history of its metric.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ForecastDetails {
    /// The forecast.
    pub forecast: Forecast,
    /// Oldest first.
    pub points: Vec<ForecastPoint>,
}

impl Client {
    /// Returns the forecasts of an application; empty: of all applications.
    pub async fn forecasts(&self, application: impl Into<String>) -> Result<Forecasts> {
        let request = api::ListForecastsRequest { application: application.into() };
        let call = Call::read("forecast list");
        let answer = self.call(call, request, forecast_methods::LIST).await?;
        Ok(Forecasts {
            forecasts: answer.forecasts.into_iter().map(read_forecast).collect(),
            problems: answer.problems,
        })
    }

    /// Returns a forecast with up to 28 days of history; zero: 7.
    pub async fn forecast(&self, name: impl Into<String>, days: u32) -> Result<ForecastDetails> {
        let request = api::ShowForecastRequest { name: name.into(), days };
        let call = Call::read("forecast show");
        let answer = self.call(call, request, forecast_methods::SHOW).await?;
        let points = answer.points.into_iter().map(|point| ForecastPoint {
            start: time(point.start_unix_ms),
            measured: point.measured,
            expected: point.expected,
            upper: point.upper,
        });
        Ok(ForecastDetails {
            forecast: read_forecast(answer.forecast.unwrap_or_default()),
            points: points.collect(),
        })
    }

    /// Allows the cluster to change the value that follows a forecast. `proposes`: each change waits for a person.
    /// To propose the range itself, use [`Client::with_guard`].
    pub async fn forecast_grant(
        &self,
        name: impl Into<String>,
        min: i64,
        max: i64,
        proposes: bool,
    ) -> Result<()> {
        let request = api::GrantForecastRequest { name: name.into(), min, max, propose: proposes };
        let call = Call::write("forecast grant");
        self.change(call, request, forecast_methods::GRANT).await.map(drop)
    }

    /// Ends this permission of the cluster. The value stays as it is.
    pub async fn forecast_revoke(&self, name: impl Into<String>) -> Result<()> {
        let request = api::RevokeForecastRequest { name: name.into() };
        let call = Call::write("forecast revoke");
        self.change(call, request, forecast_methods::REVOKE).await.map(drop)
    }
}

fn read_forecast(forecast: api::Forecast) -> Forecast {
    Forecast {
        name: forecast.name,
        state: forecast.state,
        problem: forecast.problem,
        method: forecast.method,
        accuracy: forecast.accuracy.map(|accuracy| ForecastAccuracy {
            relative_error: accuracy.relative_error,
            exceeded: accuracy.exceeded,
            slack: accuracy.slack,
        }),
        value: forecast.value,
        present: forecast.present,
        grant: forecast.grant.map(|grant| ForecastGrant {
            document: grant.document,
            path: grant.path,
            min: grant.min,
            max: grant.max,
            proposes: grant.propose,
            author: grant.author,
        }),
        change: forecast.change,
    }
}

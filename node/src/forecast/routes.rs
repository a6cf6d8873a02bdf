//! The REST routes of forecasts.

use meridian_rest::name_pattern;
use meridian_rest::route::{Body, Parameter, Route};

/// The name of a forecast: app or app@environment.
const NAME: &[Parameter] =
    &[("forecast", concat!("^", name_pattern!(), "(@", name_pattern!(), ")?$"))];

pub const ROUTES: &[Route] = &[
    Route::get("/v1/forecasts", ("ForecastService", "List"))
        .query(&[&[("application", "application")]]),
    Route::get("/v1/forecasts/{forecast}", ("ForecastService", "Show"))
        .path(&[("forecast", "name")])
        .patterns(NAME)
        .query(&[&[("days", "days")]]),
    Route::post("/v1/forecasts/{forecast}/grant", ("ForecastService", "Grant"))
        .path(&[("forecast", "name")])
        .patterns(NAME)
        .body(Body::Message("")),
    Route::post("/v1/forecasts/{forecast}/revoke", ("ForecastService", "Revoke"))
        .path(&[("forecast", "name")])
        .patterns(NAME),
];

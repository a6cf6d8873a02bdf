//! Why a request about forecasts is rejected.

use meridian_core::rejections;

rejections! {
    pub enum ForecastRejection {
        /// A part of the request is not valid.
        #[error("meridian: {what}")]
        Invalid { what: String } => Invalid "FORECAST_INVALID";
        /// No document defines this forecast.
        #[error("meridian: there is no forecast {name}")]
        NotFound { name: String } => NotFound "FORECAST_NOT_FOUND",
            "`meridian forecast list` shows the forecasts; they are defined in the documents `predictive-scaling`";
        /// The cluster may not change the value.
        #[error("meridian: the cluster may not follow the forecast {name}: {why}")]
        NotGranted { name: String, why: String } => Precondition "FORECAST_NOT_GRANTED",
            "allow it with `meridian forecast grant {name} --min 2 --max 20`";
        /// Only the leader gets this rejection.
        #[error("meridian: the forecast or its value has changed since the leader decided")]
        Outdated => Precondition "FORECAST_NOT_GRANTED";
        /// A former change was not decided yet.
        #[error("meridian: the change {change} waits for a person")]
        Waiting { change: String } => Precondition "FORECAST_CHANGE_WAITING",
            "`meridian change plan {change}` shows it";
    }
}

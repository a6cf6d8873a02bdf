//! Rules for service levels: an alert fires while errors use up the error budget too fast.
//!
//! ```text
//!   severity   budget that is used   within   and in the last   burn rate for a period of 30 days
//!   critical                   2 %     1 h               5 m                                 14.4
//!                              5 %     6 h              30 m                                    6
//!   others                    10 %     1 d               2 h                                    3
//!                             10 %     3 d               6 h                                    1
//! ```
//!
//! The first window shows that the errors matter, and the second one that they have not stopped (The Site Reliability Workbook,
//! chapter 5). With few requests, a single error would be a large share. Therefore the first window also needs a least number of
//! requests. The result is a PromQL expression, so that it is evaluated like every other rule.

use meridian_core::time::{DAY_MS, HOUR_MS};
use serde::Deserialize;

use crate::data::RECENT;
use crate::document::Milliseconds;
use crate::events::{WINDOW, counting};
use crate::label::CRITICAL;

/// The least number of requests, if the document has none.
const REQUESTS_DEFAULT: u64 = 100;

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ServiceLevelDocument {
    /// In percent.
    objective: f64,
    /// The number of failed requests in a window.
    errors: String,
    /// The number of all requests in a window.
    total: String,
    requests: Option<u64>,
    period: Option<Milliseconds>,
}

/// A part of the budget that must not be used within a time.
struct Burn {
    budget_percent: f64,
    long: (&'static str, u64),
    short: &'static str,
}

const fn burn(budget_percent: f64, long: &'static str, long_ms: u64, short: &'static str) -> Burn {
    Burn { budget_percent, long: (long, long_ms), short }
}

const URGENT: [Burn; 2] = [burn(2.0, "1h", HOUR_MS, "5m"), burn(5.0, "6h", 6 * HOUR_MS, "30m")];
const SLOW: [Burn; 2] = [burn(10.0, "1d", DAY_MS, "2h"), burn(10.0, "3d", 3 * DAY_MS, "6h")];

/// A rate would never reach the least number of requests. Other queries stay as they are, because a rejected rule calls nobody.
fn events(query: &str) -> String {
    counting(query).unwrap_or_else(|_| query.to_owned())
}

impl ServiceLevelDocument {
    /// The condition in PromQL.
    pub(crate) fn expression(&self, severity: &str) -> Result<String, String> {
        let (objective, errors, total) =
            (&self.objective, &events(&self.errors), &events(&self.total));
        if !(*objective > 0.0 && *objective < 100.0) {
            return Err(format!(
                "the objective {objective} must be more than 0 and less than 100 percent"
            ));
        }
        for (field, query) in [("errors", errors), ("total", total)] {
            if !query.contains(WINDOW) {
                return Err(format!(
                    "`{field}` needs a range with {WINDOW}, such as sum(increase(http_requests_total[{WINDOW}]))"
                ));
            }
        }
        let period_ms = self.period.as_ref().map_or(30 * DAY_MS, |period| period.0);
        let requests = self.requests.unwrap_or(REQUESTS_DEFAULT);
        let burns = if severity == CRITICAL { &URGENT } else { &SLOW };
        let conditions = burns.iter().map(|burn| {
            let (long, long_ms) = burn.long;
            let rate = burn.budget_percent / 100.0 * period_ms as f64 / long_ms as f64;
            // A share of errors cannot be more than all of them.
            let limit = (rate * (100.0 - objective) / 100.0).min(0.99);
            let share = |window: &str| {
                let [errors, total] = [errors, total].map(|query| query.replace(WINDOW, window));
                format!("(({errors}) / ({total}) > {limit:.9})")
            };
            let enough = format!("(({}) >= {requests})", total.replace(WINDOW, long));
            format!("({} and {} and {enough})", share(long), share(burn.short))
        });
        Ok(conditions.collect::<Vec<_>>().join(" or "))
    }

    /// Whether there are requests, as an expression of [`super::data::DataRule`].
    pub(crate) fn data(&self) -> String {
        let [recent, hour] =
            [RECENT, "1h"].map(|window| events(&self.total).replace(WINDOW, window));
        let requests = self.requests.unwrap_or(REQUESTS_DEFAULT).max(1);
        format!("count(({recent}) > 0) * 0 or sum({hour}) >= {requests}")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn service_level(change: &str) -> ServiceLevelDocument {
        let mut document = serde_json::json!({
            "objective": 99.9,
            "errors": "sum(increase(errors[$window]))",
            "total": "sum(increase(all[$window]))",
        });
        let change: serde_json::Map<_, _> = serde_json::from_str(change).unwrap();
        document.as_object_mut().unwrap().extend(change);
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn the_burn_rates_are_those_of_the_site_reliability_workbook() {
        let critical = service_level("{}").expression("critical").unwrap();
        let expected = "(((sum(increase(errors[1h]))) / (sum(increase(all[1h]))) > 0.014400000) \
            and ((sum(increase(errors[5m]))) / (sum(increase(all[5m]))) > 0.014400000) \
            and ((sum(increase(all[1h]))) >= 100)) or ";
        assert!(critical.starts_with(expected), "{critical}");
        for (change, severity, limits) in [
            ("{}", "critical", ["> 0.014400000", "> 0.006000000"]),
            ("{}", "warning", ["> 0.003000000", "> 0.001000000"]),
            (r#"{"period": "28d"}"#, "critical", ["> 0.013440000", "> 0.005600000"]),
            (r#"{"objective": 90, "requests": 7}"#, "critical", ["> 0.990000000", ">= 7"]),
        ] {
            let expression = service_level(change).expression(severity).unwrap();
            for limit in limits {
                assert!(expression.contains(limit), "{limit}: {expression}");
            }
        }
        let rates = service_level(r#"{"total": "sum(rate(all[$window]))"}"#);
        assert_eq!(rates.expression("critical").unwrap(), critical);
        let data = service_level(r#"{"requests": 0}"#).data();
        let expected =
            "count((sum(increase(all[5m]))) > 0) * 0 or sum(sum(increase(all[1h]))) >= 1";
        assert_eq!(data, expected);
        for wrong in [r#"{"objective": 100}"#, r#"{"objective": 0}"#, r#"{"errors": "x[5m]"}"#] {
            assert!(service_level(wrong).expression("critical").is_err(), "{wrong}");
        }
    }
}

//! Queries of Prometheus, and of databases with its HTTP API.
//!
//! A result is only an answer if it is complete. One with a warning (a store did not respond, for
//! example) is none. Nobody may take it for "everything is fine", nor for an alert.
//!
//! ```text
//!   query     any number of series, also none: each is an alert, whatever its value
//!   number    exactly one: the value of a condition. No series, or `NaN`, is no answer
//!   range     at most one, at several times: a history with gaps, read in pieces
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use http::{HeaderMap, HeaderValue, header};
use meridian_core::time::DAY_MS;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::{Client, Endpoint, Failure};

/// How long a start waits for Prometheus to find invalid queries.
pub const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest text of Prometheus in an error, in characters.
const TEXT_CHARS_MAX: usize = 300;
/// Shorter values of headers are no credentials, and would match parts of words.
const HIDDEN_BYTES_MIN: usize = 4;
/// The longest piece of a history. Services limit the range of a query, and a long one is slow.
const PIECE_MS_MAX: u64 = 7 * DAY_MS;
/// Prometheus accepts 11,000.
const PIECE_POINTS_MAX: u64 = 10_000;
/// How often the pieces of one history become shorter.
const SHRINKS_MAX: u32 = 4;
/// The beginning of a remark about a query, which says nothing about the completeness of its result.
const NOTICE: &str = "PromQL info:";
/// The beginning of a warning about series that a function has skipped. The other series are right,
/// and Prometheus raises their alerts.
const SKIPPED: &str = "PromQL warning:";

/// The value of a series.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub labels: BTreeMap<String, String>,
    /// Can be infinite or `NaN`. That of a native histogram is `NaN`.
    pub value: f64,
}

/// Why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    /// There is no response. The text is for tenants.
    #[error("{0}")]
    Failure(String),
    #[error("no response within {} seconds", .0.as_secs_f32())]
    Timeout(Duration),
    /// The query is invalid, takes too long, or Prometheus has a problem.
    #[error("Prometheus responded with status {status}: {text}")]
    Refused { status: u16, text: String },
    /// The response is not one of Prometheus.
    #[error("the response is not a result of Prometheus: {0}")]
    Unreadable(String),
    /// The result may be incomplete.
    #[error("the result has a warning: {0}")]
    Warning(String),
    #[error("the result is not a finite number, such as a share of no requests")]
    NotFinite,
    #[error("the result has no series")]
    Empty,
    #[error("the result has {0} series instead of one; aggregate them, for example with `sum`")]
    SeveralSeries(usize),
}

impl NoAnswer {
    /// The reason if Prometheus cannot parse the query. Other failures can end by themselves.
    pub fn invalid_query(&self) -> Option<&str> {
        match self {
            Self::Refused { status: 400, text } => Some(text),
            _ => None,
        }
    }
}

/// The length of the pieces in which a history is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pieces {
    shrinks: u32,
}

impl Pieces {
    /// The number of steps in a piece; at least one.
    pub fn steps(self, step_ms: u64) -> u64 {
        let steps = (PIECE_MS_MAX / step_ms.max(1)).min(PIECE_POINTS_MAX);
        (steps >> (2 * self.shrinks)).max(1)
    }

    /// Shortens the pieces to a quarter after a failure. Returns whether another attempt can succeed.
    pub fn shrink(&mut self, why: &NoAnswer) -> bool {
        // Services refuse a large query with 400, 413, 422 or 5xx. Their stores report a limit as a warning.
        let may_help = match why {
            NoAnswer::Refused { status, .. } => !matches!(status, 401 | 403 | 404 | 429),
            NoAnswer::Timeout(_) | NoAnswer::Unreadable(_) | NoAnswer::Warning(_) => true,
            _ => false,
        };
        let shrinks = may_help && self.shrinks < SHRINKS_MAX;
        self.shrinks += u32::from(shrinks);
        shrinks
    }
}

/// Evaluates an expression at a time. The result can be empty.
pub async fn query(
    client: &Client,
    endpoint: &Endpoint,
    expression: &str,
    time_ms: u64,
) -> Result<Vec<Sample>, NoAnswer> {
    let parameters = format!("time={}", seconds(time_ms));
    ask(client, endpoint, "/api/v1/query", &parameters, expression, parse).await
}

/// Evaluates an expression with at most one series at several times: from the first to the last one, in steps. Times without a finite
/// value are left out. Returns times in milliseconds since 1970 with their values. Asks in [`Pieces`], and returns all or nothing.
pub async fn range(
    client: &Client,
    endpoint: &Endpoint,
    expression: &str,
    mut first_ms: u64,
    last_ms: u64,
    step_ms: u64,
) -> Result<Vec<(u64, f64)>, NoAnswer> {
    let (mut pieces, mut found, step_ms) = (Pieces::default(), vec![], step_ms.max(1));
    while first_ms <= last_ms {
        let next_ms = first_ms.saturating_add(pieces.steps(step_ms) * step_ms);
        match piece(
            client,
            endpoint,
            expression,
            first_ms,
            next_ms.saturating_sub(step_ms).min(last_ms),
            step_ms,
        )
        .await
        {
            Ok(values) => found.extend(values),
            Err(why) if pieces.shrink(&why) => continue,
            Err(why) => return Err(why),
        }
        first_ms = next_ms;
    }
    Ok(found)
}

/// The same as [`range`] with one request, for callers that keep what they have read.
pub async fn piece(
    client: &Client,
    endpoint: &Endpoint,
    expression: &str,
    first_ms: u64,
    last_ms: u64,
    step_ms: u64,
) -> Result<Vec<(u64, f64)>, NoAnswer> {
    let (first, last) = (seconds(first_ms), seconds(last_ms));
    let parameters = format!("start={first}&end={last}&step={}", seconds(step_ms));
    ask(client, endpoint, "/api/v1/query_range", &parameters, expression, parse_range).await
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

async fn ask<T>(
    client: &Client,
    endpoint: &Endpoint,
    path: &str,
    parameters: &str,
    expression: &str,
    parse: fn(u16, &[u8]) -> Result<T, NoAnswer>,
) -> Result<T, NoAnswer> {
    let failed = |failure: Failure| {
        tracing::info!(endpoint = %endpoint.name, %failure, "a query could not be sent");
        match failure {
            Failure::Timeout(limit) => NoAnswer::Timeout(limit),
            failure => NoAnswer::Failure(failure.public()),
        }
    };
    let url = endpoint.http_url().map_err(failed)?.join(path);
    let own = endpoint.request_headers().map_err(failed)?;
    let mut headers = own.clone();
    let form = HeaderValue::from_static("application/x-www-form-urlencoded");
    headers.insert(header::CONTENT_TYPE, form);
    let body = format!("query={}&{parameters}", utf8_percent_encode(expression, NON_ALPHANUMERIC));
    let response = client.post(&url, &endpoint.ca_file, headers, body).await.map_err(failed)?;
    if response.is_truncated {
        return Err(NoAnswer::Unreadable("it is too large".into()));
    }
    parse(response.status.as_u16(), &response.body).map_err(|mut why| {
        if let NoAnswer::Refused { text, .. }
        | NoAnswer::Unreadable(text)
        | NoAnswer::Warning(text) = &mut why
        {
            *text = for_tenants(text, &own);
        }
        why
    })
}

/// The beginning of a text of the service as one line, without the values of the headers that it may repeat.
fn for_tenants(text: &str, headers: &HeaderMap) -> String {
    let values = headers.values().map(|value| String::from_utf8_lossy(value.as_bytes()));
    let mut text = text.to_owned();
    for value in values {
        // `Bearer TOKEN`, or the tenants `a|b` of Mimir.
        for part in value.split([' ', '|']).filter(|part| part.len() >= HIDDEN_BYTES_MIN) {
            text = text.replace(part, "***");
        }
    }
    let line = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c });
    line.take(TEXT_CHARS_MAX).collect()
}

/// Evaluates an expression that has one value, at a time. The value can be infinite.
pub async fn number(
    client: &Client,
    endpoint: &Endpoint,
    expression: &str,
    time_ms: u64,
) -> Result<f64, NoAnswer> {
    let parameters = format!("time={}", seconds(time_ms));
    ask(client, endpoint, "/api/v1/query", &parameters, expression, parse_number).await
}

fn parse_number(status: u16, body: &[u8]) -> Result<f64, NoAnswer> {
    match samples(data(status, body, &[NOTICE])?)?.as_slice() {
        [] => Err(NoAnswer::Empty),
        [sample] if sample.value.is_nan() => Err(NoAnswer::NotFinite),
        [sample] => Ok(sample.value),
        several => Err(NoAnswer::SeveralSeries(several.len())),
    }
}

#[derive(Deserialize)]
struct Body<D> {
    status: String,
    data: Option<D>,
    #[serde(default)]
    error: String,
    warnings: Option<Vec<String>>,
    /// Whether a part of the cluster did not respond. Only VictoriaMetrics has this member; others send a warning.
    #[serde(default, rename = "isPartial")]
    is_partial: bool,
}

/// Values are texts, because JSON has no `NaN`.
#[derive(Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Vector(Vec<Series>),
    Scalar((f64, String)),
}

/// The result of a query for several times.
#[derive(Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum RangeData {
    /// Some servers write `null` for no series.
    Matrix(Option<Vec<RangeSeries>>),
}

#[derive(Deserialize)]
struct RangeSeries {
    /// Missing for a histogram.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

#[derive(Deserialize)]
struct Series {
    #[serde(default)]
    metric: BTreeMap<String, String>,
    /// Missing for a histogram.
    value: Option<(f64, String)>,
}

/// The data of a complete response. `harmless` are the beginnings of warnings that do not count.
fn data<D: DeserializeOwned>(status: u16, body: &[u8], harmless: &[&str]) -> Result<D, NoAnswer> {
    let refused = |text: &str| NoAnswer::Refused { status, text: text.into() };
    let body = match serde_json::from_slice::<Body<D>>(body) {
        // Mimir responds in plain text, and proxies with pages of their own.
        Err(_) if status != 200 => {
            let text = std::str::from_utf8(body).unwrap_or_default().trim();
            let is_plain = !text.is_empty() && !text.starts_with('<');
            return Err(refused(if is_plain { text } else { "no explanation" }));
        }
        Err(error) => return Err(NoAnswer::Unreadable(error.to_string())),
        Ok(body) if status != 200 || body.status != "success" => return Err(refused(&body.error)),
        Ok(body) => body,
    };
    // Thanos has no member `infos`.
    let counts = |warning: &String| !harmless.iter().any(|start| warning.starts_with(start));
    if let Some(warning) = body.warnings.into_iter().flatten().find(counts) {
        return Err(NoAnswer::Warning(warning));
    }
    if body.is_partial {
        return Err(NoAnswer::Warning(
            "it is partial, because some storage did not respond".into(),
        ));
    }
    body.data.ok_or_else(|| NoAnswer::Unreadable("it has no data".into()))
}

fn parse_range(status: u16, body: &[u8]) -> Result<Vec<(u64, f64)>, NoAnswer> {
    let RangeData::Matrix(series) = data(status, body, &[NOTICE])?;
    let values = match series.as_deref().unwrap_or_default() {
        [] => return Ok(vec![]),
        [series] => &series.values,
        several => return Err(NoAnswer::SeveralSeries(several.len())),
    };
    let values = values.iter().filter_map(|(time, text)| {
        let value = text.parse().ok().filter(|value: &f64| value.is_finite())?;
        Some(((time * 1_000.0).round() as u64, value))
    });
    Ok(values.collect())
}

fn parse(status: u16, body: &[u8]) -> Result<Vec<Sample>, NoAnswer> {
    samples(data(status, body, &[NOTICE, SKIPPED])?)
}

fn samples(data: Data) -> Result<Vec<Sample>, NoAnswer> {
    let series = match data {
        Data::Vector(series) => series,
        Data::Scalar(value) => vec![Series { metric: BTreeMap::new(), value: Some(value) }],
    };
    let samples = series.into_iter().map(|Series { metric, value }| {
        let value = value.map_or(Ok(f64::NAN), |(_, text)| text.parse()).ok()?;
        Some(Sample { labels: metric, value })
    });
    let samples: Option<Vec<_>> = samples.collect();
    samples.ok_or_else(|| NoAnswer::Unreadable("a value is not a number".into()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn vector(result: &str, rest: &str) -> Result<Vec<Sample>, NoAnswer> {
        let body = format!(
            r#"{{"status":"success","data":{{"resultType":"vector","result":[{result}]}}{rest}}}"#
        );
        parse(200, body.as_bytes())
    }

    #[test]
    fn a_complete_result_is_an_answer() {
        let series = r#"{"metric":{"job":"api"},"value":[1790000000.123,"0.01"]}"#;
        let samples = vector(series, r#","infos":["metric might not be a counter"]"#).unwrap();
        let expected =
            Sample { labels: BTreeMap::from([("job".into(), "api".into())]), value: 0.01 };
        assert_eq!(samples, [expected]);
        assert_eq!(vector("", ""), Ok(vec![]));
        let scalar = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"-2e3"]}}"#;
        let expected = Sample { labels: BTreeMap::new(), value: -2e3 };
        assert_eq!(parse(200, scalar.as_bytes()), Ok(vec![expected]));
    }

    #[test]
    fn a_series_with_any_value_is_an_answer_but_not_a_number() {
        let series = r#"{"value":[1,"NaN"]},{"value":[1,"+Inf"]},{"histogram":[1,{"count":"2"}]}"#;
        assert_eq!(vector(series, r#","warnings":["PromQL warning: no le"]"#).unwrap().len(), 3);

        let number = |value: &str, warnings: &[&str]| {
            let data = serde_json::json!({"resultType": "scalar", "result": [1, value]});
            let body = serde_json::json!({"status": "success", "data": data, "warnings": warnings});
            parse_number(200, body.to_string().as_bytes())
        };
        assert_eq!(number("+Inf", &[]), Ok(f64::INFINITY));
        assert_eq!(number("NaN", &[]), Err(NoAnswer::NotFinite));
        assert!(matches!(number("1", &["PromQL warning: no le"]), Err(NoAnswer::Warning(_))));
    }

    #[test]
    fn an_incomplete_result_is_no_answer() {
        assert!(matches!(vector(r#"{"value":[1,"x"]}"#, ""), Err(NoAnswer::Unreadable(_))));
        assert_eq!(vector("", r#","warnings":["PromQL info: no counter"]"#), Ok(vec![]));
        let warned = vector("", r#","warnings":["PromQL info: no counter","a store is away"]"#);
        assert_eq!(warned, Err(NoAnswer::Warning("a store is away".into())));
        // VictoriaMetrics, while one of its storage nodes restarts.
        assert!(matches!(vector("", r#","isPartial":true"#), Err(NoAnswer::Warning(_))));
        assert_eq!(vector("", r#","isPartial":false,"stats":{"seriesFetched":"0"}"#), Ok(vec![]));
        for body in [
            "<html>",
            r#"{"status":"success"}"#,
            r#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#,
        ] {
            let parsed = parse(200, body.as_bytes());
            assert!(matches!(parsed, Err(NoAnswer::Unreadable(_))), "{body}");
        }
    }

    #[test]
    fn a_history_can_have_gaps_but_only_one_series() {
        let matrix = |series: &str| {
            let body = format!(
                r#"{{"status":"success","data":{{"resultType":"matrix","result":[{series}]}}}}"#
            );
            parse_range(200, body.as_bytes())
        };
        let series = r#"{"metric":{},"values":[[60,"1"],[120,"NaN"],[180.5,"2.5"]]}"#;
        assert_eq!(matrix(series), Ok(vec![(60_000, 1.0), (180_500, 2.5)]));
        assert_eq!(matrix(""), Ok(vec![]));
        assert_eq!(matrix(&format!("{series},{series}")), Err(NoAnswer::SeveralSeries(2)));
    }

    #[test]
    fn an_error_contains_the_text_of_prometheus() {
        let body = br#"{"status":"error","errorType":"bad_data","error":"parse error"}"#;
        for status in [400, 200] {
            let refused = NoAnswer::Refused { status, text: "parse error".into() };
            assert_eq!(parse(status, body), Err(refused));
        }
        let proxy = parse(502, b"Bad gateway");
        assert!(matches!(proxy, Err(NoAnswer::Refused { status: 502, .. })));
    }
}

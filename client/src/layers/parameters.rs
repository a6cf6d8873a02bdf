//! Parameters of the layers: documents that follow schemas of the catalogue, as Rust values.
//!
//! A document is validated against its schema, completed with the defaults of the schema, and then deserialized. So
//! rules and defaults are defined in one place, and the cluster validates documents with the same schema.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meridian_schema::{Resources, Schema, catalogue, format};
use serde::{Deserialize, Deserializer, de};

use crate::config::Document;
use crate::config::live::{InvalidDocument, LiveBuilder, from_json, from_value};

/// A duration, written as `250ms` or `1m30s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(reader: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(reader)?;
        let nanos = format::duration(&text);
        let nanos = nanos.ok_or_else(|| de::Error::custom("expected a duration such as 250ms"))?;
        Ok(Self(Duration::from_nanos(nanos)))
    }
}

/// A document type with a schema in the catalogue.
pub trait Catalogued: de::DeserializeOwned + Send + Sync + 'static {
    /// The name of the schema in the catalogue.
    const NOUN: &'static str;

    /// The compiled schema. It is compiled once.
    #[doc(hidden)]
    fn schema() -> Option<Arc<Schema>>;
}

/// Validates a document against its schema, adds the defaults and deserializes it.
pub(super) fn read<P: Catalogued>(body: &[u8]) -> Result<P, InvalidDocument> {
    let invalid = |path: &str, reason: String| InvalidDocument {
        path: path.to_owned(),
        pointer: path.to_owned(),
        reason,
    };
    let schema = P::schema()
        .ok_or_else(|| invalid("", "the catalogue does not contain this schema".into()))?;
    let value: serde_json::Value = from_json(body)?;
    let violations = schema.check(&value);
    if let Some(first) = violations.first() {
        let more = match violations.len() {
            1 => String::new(),
            all => format!(" (and {} more)", all - 1),
        };
        return Err(invalid(&first.path, format!("{}{more}", first.message)));
    }
    from_value(schema.with_defaults(&value))
}

/// Opens documents of the catalogue as live parameters.
pub trait Parameters {
    /// Prepares a live value of a document that is validated against the catalogue's schema of `P` and completed with
    /// its defaults.
    fn parameters<P: Catalogued>(self) -> LiveBuilder<P>;
}

impl Parameters for Document {
    fn parameters<P: Catalogued>(self) -> LiveBuilder<P> {
        LiveBuilder::new(self, read::<P>)
    }
}

/// Implements [`Catalogued`] for a type, and `Default` if an empty document is valid.
macro_rules! catalogued {
    ($name:ident = $noun:literal $(, $default:ident)?) => {
        impl Catalogued for $name {
            const NOUN: &'static str = $noun;

            fn schema() -> Option<Arc<Schema>> {
                static SCHEMA: OnceLock<Option<Arc<Schema>>> = OnceLock::new();
                let schema = SCHEMA.get_or_init(|| {
                    let entry = catalogue::entry($noun)?;
                    Schema::parse(entry.source.as_bytes(), &Resources::none()).ok().map(Arc::new)
                });
                schema.clone()
            }
        }

        $(impl $name {
            /// The defaults of the catalogue, which are the meaning of an empty document.
            pub fn $default() -> Self {
                read(b"{}").expect("the catalogue's defaults are valid")
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::$default()
            }
        })?
    };
}

/// Document `retry`: when a failed request is repeated.
#[expect(clippy::struct_field_names, reason = "the names are Envoy's")]
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Retry {
    /// Maximum number of retries after the first attempt.
    pub num_retries: u32,
    /// Time limit of an attempt.
    pub per_try_timeout: Span,
    /// Conditions for a retry, as defined in the catalogue.
    pub retry_on: Vec<String>,
    /// Status codes for the condition `retriable-status-codes`.
    #[serde(default)]
    pub retriable_status_codes: Vec<u16>,
    /// Pauses between attempts.
    pub retry_back_off: BackOff,
    /// Limit for retries, relative to all requests.
    pub retry_budget: RetryBudget,
    /// Whether only idempotent requests are repeated.
    pub idempotent_only: bool,
    /// Whether a `Retry-After` header of the response is respected.
    pub respect_retry_after: bool,
}

/// Pauses between attempts: exponential backoff with full jitter.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackOff {
    /// Upper limit of the first pause.
    pub base_interval: Span,
    /// Upper limit of all pauses.
    pub max_interval: Span,
    /// Factor between the limits of successive pauses.
    pub multiplier: f64,
}

/// Limit for retries, relative to all requests.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RetryBudget {
    /// Maximum percentage of requests in flight that may be retries.
    pub budget_percent: f64,
    /// Number of concurrent retries that are always allowed.
    pub min_retry_concurrency: u32,
}

/// Document `circuit-breaker`: when calls to a failing service are stopped.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CircuitBreaker {
    /// Percentage of failed calls at which the breaker opens.
    pub failure_rate_threshold: f64,
    /// Percentage of slow calls at which the breaker opens.
    pub slow_call_rate_threshold: f64,
    /// Duration from which a call counts as slow.
    pub slow_call_duration_threshold: Span,
    /// Whether the window covers a number of calls or a period.
    pub sliding_window_type: WindowType,
    /// Size of the window: number of calls, or seconds.
    pub sliding_window_size: u32,
    /// Minimum number of calls before the rates are evaluated.
    pub minimum_number_of_calls: u32,
    /// How long the breaker stays open.
    pub wait_duration_in_open_state: Span,
    /// Number of trial calls in the half-open state.
    pub permitted_number_of_calls_in_half_open_state: u32,
    /// Maximum duration of the half-open state. Zero means no limit.
    pub max_wait_duration_in_half_open_state: Span,
    /// Whether [`BreakerLayer::state`](crate::layers::BreakerLayer::state) also changes an open breaker to half-open
    /// when the time has passed, without waiting for a call.
    pub automatic_transition_from_open_to_half_open_enabled: bool,
    /// Status codes that count as failures.
    pub record_statuses: Vec<u16>,
    /// Status codes that are not counted.
    #[serde(default)]
    pub ignore_statuses: Vec<u16>,
}

/// Type of the sliding window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum WindowType {
    /// The last calls.
    CountBased,
    /// The calls of the last seconds.
    TimeBased,
}

/// Document `timeout`: time limits for the phases of a request.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Timeouts {
    /// Opening a connection. Not used by the layers, but available to the code that opens connections.
    pub connect_timeout: Span,
    /// TLS handshake.
    pub tls_handshake_timeout: Span,
    /// The complete request, including retries.
    pub request_timeout: Span,
    /// A single attempt.
    pub per_try_timeout: Option<Span>,
    /// A connection without requests.
    pub idle_timeout: Span,
    /// A stream without data.
    pub stream_idle_timeout: Span,
    /// A complete stream. Zero means no limit.
    pub max_stream_duration: Span,
    /// How long running requests may continue during shutdown.
    pub drain_timeout: Span,
    /// How long the shutdown of the process may take.
    pub shutdown_timeout: Span,
    /// Whether the remaining time is sent to the called service.
    pub propagate_deadline: bool,
}

/// Document `rate-limit`: how many requests are admitted.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RateLimit {
    /// The token bucket. Each request takes one token.
    pub token_bucket: TokenBucket,
    /// Percentage of requests that take a token.
    pub filter_enabled_percent: f64,
    /// Percentage of requests above the limit that are rejected.
    pub filter_enforced_percent: f64,
    /// HTTP status of a rejection.
    pub status: u16,
    /// Whether there is one bucket for all requests or one per client address, caller, tenant or header value.
    pub key: KeyedBy,
    /// Name of the header for [`KeyedBy::Header`].
    pub header: Option<String>,
    /// Maximum number of buckets.
    pub max_keys: usize,
    /// Separate buckets for some paths and methods.
    #[serde(default)]
    pub descriptors: Vec<Descriptor>,
}

/// Parameters of a token bucket.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenBucket {
    /// Size of the bucket, which is the largest burst.
    pub max_tokens: u64,
    /// Number of tokens added per interval.
    pub tokens_per_fill: u64,
    /// Interval at which tokens are added.
    pub fill_interval: Span,
}

/// Which requests share a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyedBy {
    /// All requests.
    None,
    /// Requests from the same client address.
    ClientAddress,
    /// Requests of the same caller.
    Principal,
    /// Requests of the same tenant.
    Tenant,
    /// Requests with the same value of a header.
    Header,
}

/// A separate bucket for requests with a path prefix.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    /// Prefix of the path.
    pub path: String,
    /// HTTP method. `None` matches all methods.
    pub method: Option<String>,
    /// Size of the bucket, which is the largest burst.
    pub max_tokens: u64,
    /// Number of tokens added per interval.
    pub tokens_per_fill: u64,
}

/// Document `concurrency-limit`: how many requests run at the same time.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConcurrencyLimit {
    /// Maximum number of running requests.
    pub max_concurrent_calls: usize,
    /// Maximum time that a request waits for a free slot.
    pub max_wait_duration: Span,
    /// Maximum number of waiting requests.
    pub max_queued: usize,
    /// Adaptive limit, based on the latency.
    pub adaptive: Adaptive,
}

/// Parameters of the adaptive limit, which depends on the latency.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Adaptive {
    /// Whether the limit is adaptive.
    pub enabled: bool,
    /// Lower bound of the limit.
    pub min_concurrency: usize,
    /// Upper bound of the limit.
    pub max_concurrency_limit: usize,
    /// Percentile of the latency samples that is used.
    pub sample_aggregate_percentile: f64,
    /// Interval between updates of the limit.
    pub concurrency_update_interval: Span,
    /// Interval between measurements of the latency without load.
    pub min_rtt_calc_interval: Span,
}

/// Document `load-balancing`: which instance receives a request.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancing {
    /// How an instance is selected.
    pub lb_policy: LbPolicy,
    /// Parameters of [`LbPolicy::LeastRequest`].
    pub least_request_lb_config: LeastRequest,
    /// Parameters of [`LbPolicy::RingHash`] and [`LbPolicy::Maglev`].
    pub consistent_hash: Option<ConsistentHash>,
    /// Gradual increase of the load of new instances.
    pub slow_start: SlowStart,
    /// Temporary exclusion of failing instances.
    pub outlier_detection: OutlierDetection,
    /// Preference for instances in the same region.
    pub locality_lb_setting: Locality,
    /// If the percentage of healthy instances is below this value, all instances are used.
    pub panic_threshold_percent: f64,
}

/// How an instance is selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum LbPolicy {
    /// Each instance in turn.
    RoundRobin,
    /// The least loaded of several random instances.
    LeastRequest,
    /// A random instance.
    Random,
    /// By a hash of the request, on a hash ring.
    RingHash,
    /// By a hash of the request, with Google's Maglev table.
    Maglev,
}

/// Parameters of [`LbPolicy::LeastRequest`].
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeastRequest {
    /// Number of random instances to compare.
    pub choice_count: usize,
    /// Influence of the number of running requests compared to the weight.
    pub active_request_bias: f64,
}

/// The part of a request that is hashed.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsistentHash {
    /// Value of this header.
    pub http_header_name: Option<String>,
    /// Value of this cookie.
    pub http_cookie: Option<String>,
    /// Address of the client.
    pub use_source_ip: bool,
    /// Minimum number of entries in the hash ring.
    pub minimum_ring_size: usize,
}

/// Gradual increase of the load of new instances.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SlowStart {
    /// Duration of the increase. Zero disables it.
    pub window: Span,
    /// Shape of the increase. 1 is linear.
    pub aggression: f64,
    /// Initial percentage of the load.
    pub min_weight_percent: f64,
}

/// Temporary exclusion of failing instances.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OutlierDetection {
    /// Number of consecutive failures that exclude an instance.
    #[serde(rename = "consecutive5xxErrors")]
    pub consecutive_5xx_errors: u32,
    /// Interval after which a working instance's count of exclusions decreases by one.
    pub interval: Span,
    /// Duration of the first exclusion. It is multiplied by the count of exclusions.
    pub base_ejection_time: Span,
    /// Maximum duration of an exclusion.
    pub max_ejection_time: Span,
    /// Maximum percentage of excluded instances. One instance may always be excluded, unless the value is zero.
    pub max_ejection_percent: f64,
    /// If the percentage of healthy instances is below this value, no instance is excluded.
    pub min_health_percent: f64,
}

/// Preference for instances in the same region.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Locality {
    /// Whether the region is considered.
    pub enabled: bool,
    /// Other regions to use if a region has no healthy instances.
    #[serde(default)]
    pub failover: Vec<Failover>,
}

/// A failover from one region to another.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Failover {
    /// The region without healthy instances.
    pub from: String,
    /// The region that receives its requests.
    pub to: String,
}

catalogued!(Retry = "retry", as_shipped);
catalogued!(CircuitBreaker = "circuit-breaker", as_shipped);
catalogued!(Timeouts = "timeout", as_shipped);
catalogued!(RateLimit = "rate-limit");
catalogued!(ConcurrencyLimit = "concurrency-limit", as_shipped);
catalogued!(LoadBalancing = "load-balancing", as_shipped);

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn reads<P: Catalogued + std::fmt::Debug>() {
        let entry = catalogue::entry(P::NOUN).unwrap();
        read::<P>(entry.valid.as_bytes()).unwrap();
        let invalid: Vec<serde_json::Value> = serde_json::from_str(entry.invalid).unwrap();
        assert!(!invalid.is_empty());
        for example in invalid {
            let body = serde_json::to_vec(&example["document"]).unwrap();
            let invalid = read::<P>(&body).unwrap_err();
            assert_eq!(invalid.path, example["path"].as_str().unwrap(), "{example}");
        }
    }

    #[test]
    fn the_examples_of_the_catalogue_are_accepted_or_rejected_as_documented() {
        reads::<Retry>();
        reads::<CircuitBreaker>();
        reads::<Timeouts>();
        reads::<RateLimit>();
        reads::<ConcurrencyLimit>();
        reads::<LoadBalancing>();
    }

    #[test]
    fn an_empty_document_means_the_catalogues_defaults() {
        let retry = Retry::default();
        assert_eq!((retry.num_retries, retry.per_try_timeout.0), (2, Duration::from_secs(1)));
        assert_eq!(retry.retry_back_off.base_interval.0, Duration::from_millis(25));
        assert_eq!(CircuitBreaker::default().sliding_window_size, 100);
        assert_eq!(Timeouts::default().request_timeout.0, Duration::from_secs(15));
        assert_eq!(ConcurrencyLimit::default().max_concurrent_calls, 25);
        assert_eq!(LoadBalancing::default().lb_policy, LbPolicy::LeastRequest);
    }
}

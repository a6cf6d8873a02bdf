//! Logging and tracing.
//!
//! By default, the log is written to standard error (`--log-outputs`), as text or as one JSON object per line. With
//! `--otlp-endpoint` every stage of the pipeline is a span, and a call with a W3C `traceparent` continues that trace.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use meridian_notifier::tls;
use meridian_outbound::Outbound;
use meridian_raft::trace::{self, Propagator};
use opentelemetry::global;
use opentelemetry::propagation::{Extractor, Injector};
use opentelemetry::trace::{TraceContextExt, TracerProvider as _};
use opentelemetry_otlp::WithTonicConfig;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tonic::transport::{ClientTlsConfig, Endpoint};
use tracing::{Level, Metadata, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::filter::{EnvFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

use crate::settings::Settings;

/// Timeout for connecting to the collector. Exporting a batch has its own timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why logging or tracing cannot start.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// The level is neither a plain level nor a valid filter.
    #[error("--log-level: {level:?}: {source}")]
    Level { level: String, source: tracing_subscriber::filter::ParseError },
    /// A log file cannot be opened.
    #[error("--log-outputs: {path}: {source}")]
    Output { path: String, source: io::Error },
    /// The collector cannot be used.
    #[error("--otlp-endpoint: {endpoint:?}: {what}")]
    Endpoint { endpoint: String, what: String },
    /// The proxy for the collector cannot be used. The member runs without traces.
    #[error("no traces are exported: {0}")]
    Proxy(String),
    /// A logger is installed already.
    #[error("logging is already initialized: {0}")]
    AlreadyInitialized(#[from] tracing_subscriber::util::TryInitError),
}

/// Exports traces until dropped. Dropping sends buffered spans.
#[derive(Default)]
pub struct Telemetry {
    provider: Option<SdkTracerProvider>,
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        if let Some(provider) = self.provider.take() {
            // The collector may be unreachable; that must not fail the shutdown.
            let _ = provider.shutdown();
        }
    }
}

/// Starts logging and tracing, once per process. With a collector it must run inside the tokio runtime.
pub fn start(settings: &Settings) -> Result<Telemetry, TelemetryError> {
    let level = &settings.log.level;
    let filter = EnvFilter::try_new(with_quiet_libraries(level))
        .map_err(|source| TelemetryError::Level { level: level.clone(), source })?;
    let outputs = Outputs::open(&settings.log.outputs)?;
    let is_coloured = outputs.is_terminal();
    let lines = tracing_subscriber::fmt::layer().with_writer(outputs).with_ansi(is_coloured);
    let lines: Box<dyn Layer<Registry> + Send + Sync> = if settings.log.format == "json" {
        lines.json().flatten_event(true).with_filter(filter).boxed()
    } else {
        lines.with_filter(filter).boxed()
    };

    let (provider, refusal) = match provider(settings) {
        Err(refusal @ TelemetryError::Proxy(_)) => (None, Some(refusal)),
        other => (other?, None),
    };
    let traces = provider.as_ref().map(|provider| {
        // The stages are spans of level debug, so they cost nothing without a collector.
        let crates = ["meridian", "meridian_node", "meridian_raft", "meridian_storage"];
        let targets = Targets::new().with_targets(crates.map(|name| (name, Level::DEBUG)));
        tracing_opentelemetry::layer().with_tracer(provider.tracer("meridian")).with_filter(targets)
    });

    tracing_subscriber::registry().with(lines).with(traces).try_init()?;
    if let Some(refusal) = refusal {
        tracing::error!("{refusal}");
    }
    Ok(Telemetry { provider })
}

/// The outputs of the log. Every line goes to all of them.
#[derive(Clone)]
struct Outputs {
    all: Arc<[Output]>,
    /// The level of the next line.
    level: Level,
}

enum Output {
    /// Standard error, if systemd reads it for its journal. Lines begin with their priority, see `sd-daemon(3)`.
    Journal,
    Stderr,
    Stdout,
    File(File),
}

impl Outputs {
    /// Opens the outputs of `--log-outputs`. Files are opened for appending, so that `copytruncate` can rotate them.
    fn open(names: &[String]) -> Result<Self, TelemetryError> {
        let names: BTreeSet<&str> = names
            .iter()
            .map(|name| match name.as_str() {
                // systemd sends standard error to its journal.
                "default" | "systemd/journal" => "stderr",
                other => other,
            })
            .collect();
        let mut all = vec![];
        for name in names {
            all.push(match name {
                "stderr" if is_journal(io::stderr()) => Output::Journal,
                "stderr" => Output::Stderr,
                "stdout" => Output::Stdout,
                "/dev/null" => continue,
                path => {
                    let opened = File::options().create(true).append(true).open(path);
                    Output::File(
                        opened.map_err(|source| TelemetryError::Output {
                            path: path.into(),
                            source,
                        })?,
                    )
                }
            });
        }
        Ok(Self { all: all.into(), level: Level::INFO })
    }

    fn is_terminal(&self) -> bool {
        self.all.iter().all(|output| match output {
            Output::Stderr => io::stderr().is_terminal(),
            Output::Stdout => io::stdout().is_terminal(),
            Output::Journal | Output::File(_) => false,
        })
    }
}

impl Write for Outputs {
    /// Errors are ignored: a failing output must not stop the others.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        for output in self.all.iter() {
            let _ = match output {
                Output::Journal => {
                    let line = [priority(self.level), line].concat();
                    io::stderr().write_all(&line)
                }
                Output::Stderr => io::stderr().write_all(line),
                Output::Stdout => io::stdout().write_all(line),
                Output::File(file) => (&*file).write_all(line),
            };
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Outputs {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        Self { all: self.all.clone(), level: *event.level() }
    }
}

/// Whether systemd's journal reads `output`: the variable `JOURNAL_STREAM` has the device and the inode of its socket.
fn is_journal(output: impl AsFd) -> bool {
    let (Ok(stream), Ok(file)) = (std::env::var("JOURNAL_STREAM"), rustix::fs::fstat(output))
    else {
        return false;
    };
    stream == format!("{}:{}", file.st_dev, file.st_ino)
}

fn priority(level: Level) -> &'static [u8] {
    match level {
        Level::ERROR => b"<3>",
        Level::WARN => b"<4>",
        Level::INFO => b"<6>",
        _ => b"<7>",
    }
}

/// Applies a plain level to Meridian only and limits libraries to warnings and errors. etcd's levels above `error`
/// become `error`. A filter is returned unchanged.
fn with_quiet_libraries(level: &str) -> String {
    let level = match level {
        "panic" | "dpanic" | "fatal" => "error",
        other => other,
    };
    let plain = level.chars().all(|letter| letter.is_ascii_alphabetic());
    if plain {
        // `openraft::raft` also returns its errors. It reports every request that was abandoned, for example while a disk is stalled.
        format!(
            "{level},h2=warn,hyper=warn,hyper_util=warn,tower=warn,rustls=warn,sled=warn,opentelemetry=warn,opentelemetry_sdk=warn,opentelemetry_otlp=warn,openraft=error,openraft::raft=off"
        )
    } else {
        level.to_owned()
    }
}

fn provider(settings: &Settings) -> Result<Option<SdkTracerProvider>, TelemetryError> {
    let endpoint = &settings.log.otlp_endpoint;
    if endpoint.is_empty() {
        return Ok(None);
    }
    let wrong = |what: String| TelemetryError::Endpoint { endpoint: endpoint.clone(), what };
    let address = collector(endpoint, &settings.log.otlp_ca_file).map_err(wrong)?;
    let proxies = &Outbound::current().map_err(wrong)?.proxies;
    let channel = match proxies.tunnel(address.uri()).map_err(TelemetryError::Proxy)? {
        Some(tunnel) => address.connect_with_connector_lazy(tunnel),
        None => address.connect_lazy(),
    };

    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_channel(channel)
        .build()
        .map_err(|error| wrong(error.to_string()))?;
    let resource = Resource::builder()
        .with_service_name("meridian")
        .with_attribute(opentelemetry::KeyValue::new("service.instance.id", settings.name.clone()))
        .build();
    global::set_text_map_propagator(TraceContextPropagator::new());
    trace::install(Propagator { traceparent: name, set_parent: follow });
    // The library queues spans with a bound, and drops and counts the rest.
    let provider =
        SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build();
    Ok(Some(provider))
}

/// The endpoint of an OTLP collector. An address without a scheme is plain text,
/// as with etcd's `--distributed-tracing-address`. The certificate of an `https://` collector is verified against
/// `ca_file`, or against the authorities of the system if that is empty.
fn collector(endpoint: &str, ca_file: &str) -> Result<Endpoint, String> {
    let url = match endpoint.split_once("://") {
        None => format!("http://{endpoint}"),
        Some(("http" | "https", _)) => endpoint.to_owned(),
        Some(_) => return Err("use http://HOST:PORT or https://HOST:PORT".into()),
    };
    let reason = |error: tonic::transport::Error| match std::error::Error::source(&error) {
        Some(source) => source.to_string(),
        None => error.to_string(),
    };
    let mut address = Endpoint::from_shared(url).map_err(reason)?.connect_timeout(CONNECT_TIMEOUT);
    if address.uri().scheme() == Some(&http::uri::Scheme::HTTPS) {
        let authorities = tls::authorities(ca_file).map_err(|error| error.to_string())?;
        let tls = ClientTlsConfig::new().trust_anchors(authorities.roots);
        address = address.tls_config(tls).map_err(reason)?;
    } else if !ca_file.is_empty() {
        return Err("--otlp-ca-file needs a collector with https://".into());
    }
    Ok(address)
}

/// Continues the trace of the caller if the headers have a `traceparent`.
pub fn continue_trace(span: &Span, headers: &http::HeaderMap) {
    if meridian_http::find_header(headers, "traceparent").is_some() {
        let parent =
            global::get_text_map_propagator(|propagator| propagator.extract(&Headers(headers)));
        // Without a collector there is no tracing layer, and this fails.
        let _ = span.set_parent(parent);
    }
}

/// The id of the current trace, 16 bytes; empty if it is not recorded.
pub fn trace() -> bytes::Bytes {
    let context = Span::current().context();
    let span = context.span();
    let span = span.span_context();
    if span.is_valid() {
        bytes::Bytes::copy_from_slice(&span.trace_id().to_bytes())
    } else {
        bytes::Bytes::new()
    }
}

/// The `traceparent` of a span, which is sent to other members; `None` if the span is not recorded.
fn name(span: &Span) -> Option<String> {
    let mut name = TraceParent(None);
    global::get_text_map_propagator(|wire| wire.inject_context(&span.context(), &mut name));
    name.0
}

/// Makes a span the child of another member's span, given as `traceparent`.
fn follow(span: &Span, name: &str) {
    let name = TraceParent(Some(name.to_owned()));
    let parent = global::get_text_map_propagator(|wire| wire.extract(&name));
    let _ = span.set_parent(parent);
}

/// The value of the `traceparent` header.
struct TraceParent(Option<String>);

impl TraceParent {
    const KEY: &str = "traceparent";
}

impl Injector for TraceParent {
    fn set(&mut self, key: &str, value: String) {
        if key == Self::KEY {
            self.0 = Some(value);
        }
    }
}

impl Extractor for TraceParent {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.as_deref().filter(|_| key == Self::KEY)
    }

    fn keys(&self) -> Vec<&str> {
        vec![Self::KEY]
    }
}

struct Headers<'a>(&'a http::HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).and_then(|value| value.to_str().ok())
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(http::HeaderName::as_str).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_url_of_a_collector_may_use_tls() {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        for endpoint in ["http://127.0.0.1:4317", "127.0.0.1:4317", "https://127.0.0.1:4317"] {
            assert!(collector(endpoint, "").is_ok(), "{endpoint}");
        }
        let missing = collector("https://127.0.0.1:4317", "/nowhere/ca.pem");
        assert!(missing.is_err_and(|why| why.contains("/nowhere/ca.pem")));
        assert!(collector("http://127.0.0.1:4317", "/nowhere/ca.pem").is_err());
        assert!(collector("grpc://127.0.0.1:4317", "").is_err());
    }

    #[test]
    fn a_level_silences_libraries_and_a_filter_is_unchanged() {
        assert!(with_quiet_libraries("info").starts_with("info,"));
        assert_eq!(with_quiet_libraries("meridian_raft=debug"), "meridian_raft=debug");
        assert!(EnvFilter::try_new(with_quiet_libraries("debug")).is_ok());
        assert!(with_quiet_libraries("fatal").starts_with("error,"));
    }

    #[test]
    fn the_log_goes_to_every_output_and_is_appended() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log").display().to_string();
        std::fs::write(&path, "before\n").unwrap();
        let mut outputs = Outputs::open(&[path.clone(), "/dev/null".into()]).unwrap();
        outputs.write_all(b"line\n").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "before\nline\n");
        assert!(!outputs.is_terminal());
        let missing = dir.path().join("none/log").display().to_string();
        assert!(Outputs::open(&[missing]).is_err());
    }
}

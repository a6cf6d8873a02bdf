//! The HTTP client for services outside of the cluster.
//!
//! Each request uses a new connection, so that a load balancer can select another receiver and no connection stays open to a
//! service that is rarely used. Redirects are responses like others: only the settings determine where requests go, and
//! through which proxy ([`meridian_outbound`]). Callers decide whether a request is repeated.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use chrono::DateTime;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use meridian_core::text::first_chars;
use meridian_outbound::Outbound;
use parking_lot::Mutex;
use rustls::RootCertStore;
use serde_json::Value as Json;

use crate::url::Url;
use crate::{Failure, tls};

/// The largest size of the headers of a response, in bytes. The HTTP library itself stops reading them at about 400 KiB.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// The part of the body of a response that is read, in bytes, unless a client has another limit.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The longest text of an error that a service reports, in characters.
const ERROR_CHARS_MAX: usize = 200;

/// How long certificate authorities are kept in memory. A changed file is used after this time.
const AUTHORITIES_MAX_AGE: Duration = Duration::from_secs(60);

/// A response.
#[derive(Clone, Debug)]
pub struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// At most as many bytes as the client accepts.
    pub body: Bytes,
    /// Whether the body was longer.
    pub is_truncated: bool,
}

impl Response {
    /// How long the client must pause, as requested by the service.
    pub fn retry_after(&self) -> Option<Duration> {
        let text = self.headers.get(header::RETRY_AFTER)?.to_str().ok()?;
        if let Ok(seconds) = text.trim().parse() {
            return Some(Duration::from_secs(seconds));
        }
        let until = DateTime::parse_from_rfc2822(text).ok()?;
        let until = UNIX_EPOCH + Duration::from_millis(until.timestamp_millis().try_into().ok()?);
        until.duration_since(SystemTime::now()).ok()
    }

    /// The error in a JSON body: `{"ok": false}`, `{"success": false}`, `{"status": "error"}` or a member `error`. Some services
    /// report errors with a status of success.
    pub fn reported_error(&self) -> Option<String> {
        let body: Json = serde_json::from_slice(&self.body).ok()?;
        let has = |name: &str, value: &Json| body.get(name) == Some(value);
        let error = body.get("error").filter(|error| match error {
            Json::Null | Json::Bool(false) => false,
            Json::String(text) => !text.is_empty(),
            _ => true,
        });
        let is_error = error.is_some()
            || has("ok", &Json::Bool(false))
            || has("success", &Json::Bool(false))
            || has("status", &"error".into());
        let text = error.map_or_else(|| body.to_string(), ToString::to_string);
        is_error.then(|| first_chars(&text, ERROR_CHARS_MAX).into())
    }
}

/// Sends requests. Can be shared; requests do not wait for each other.
pub struct Client {
    time_limit: Duration,
    body_bytes_max: usize,
    /// Certificate authorities in PEM that replace those of all requests.
    authorities: Option<String>,
    is_direct: bool,
    /// Clients by the path of the file with certificate authorities (`None`: without TLS), and when the file was read. There are at
    /// most as many as there are settings.
    clients: Mutex<BTreeMap<Option<String>, (Instant, reqwest::Client)>>,
}

impl Client {
    /// `time_limit` is for a whole request, from opening the connection to the end of the response.
    pub fn new(time_limit: Duration) -> Self {
        Self {
            time_limit,
            body_bytes_max: BODY_BYTES_MAX,
            authorities: None,
            is_direct: false,
            clients: Mutex::default(),
        }
    }

    /// Reads at most this part of the body of a response.
    #[must_use]
    pub fn with_body_limit(self, bytes: usize) -> Self {
        Self { body_bytes_max: bytes, ..self }
    }

    /// Trusts only these certificate authorities, in PEM, whatever file a request names.
    #[must_use]
    pub fn with_authorities(self, pem: &str) -> Self {
        Self { authorities: Some(pem.to_owned()), ..self }
    }

    /// Uses no proxy.
    #[must_use]
    pub fn direct(self) -> Self {
        Self { is_direct: true, ..self }
    }

    pub fn time_limit(&self) -> Duration {
        self.time_limit
    }

    /// Sends a `POST` request, see [`Self::request`].
    pub async fn post(
        &self,
        url: &Url,
        ca_file: &str,
        headers: HeaderMap,
        body: impl Into<Bytes>,
    ) -> Result<Response, Failure> {
        self.request(Method::POST, url, ca_file, headers, body).await
    }

    /// Sends a request. `ca_file` contains the certificate authorities of the service; empty: those of the system.
    /// Every status is a response.
    pub async fn request(
        &self,
        method: Method,
        url: &Url,
        ca_file: &str,
        mut headers: HeaderMap,
        body: impl Into<Bytes>,
    ) -> Result<Response, Failure> {
        let target = url.for_request();
        let target = target.ok_or_else(|| Failure::Setting(format!("{url}: not a valid path")))?;
        headers.remove(header::HOST);
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        headers.insert(header::USER_AGENT, HeaderValue::from_static("meridian"));

        let outbound = Outbound::current().map_err(Failure::Setting)?;
        // No proxy matches the empty URI.
        let route: Uri = if self.is_direct {
            Uri::default()
        } else {
            url.to_string().parse().unwrap_or_default()
        };
        let proxy = outbound.proxies.of(&route);
        let uses_tls = url.is_secure
            || proxy.as_ref().is_some_and(|proxy| proxy.scheme_str() == Some("https"));
        let client = self.client(outbound, uses_tls.then_some(ca_file))?;

        let request = client.request(method, target).headers(headers).body(body.into());
        let sent =
            tokio::time::timeout(self.time_limit, self.send(request)).await.map_err(|_| {
                let timeout = Failure::Timeout(self.time_limit);
                if proxy.is_some() {
                    url.address.unreachable(&outbound.explain(&route, &timeout))
                } else {
                    timeout
                }
            })?;
        let response = sent.map_err(|error| {
            url.address.unreachable(&outbound.explain(&route, &error.without_url()))
        })?;

        let sizes = response.headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        if sizes.sum::<usize>() > HEAD_BYTES_MAX {
            return Err(url.address.unreachable(&"the headers of the response are too large"));
        }
        Ok(response)
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> reqwest::Result<Response> {
        let mut response = request.send().await?;
        let mut body = BytesMut::new();
        let mut is_truncated = false;
        while !is_truncated && let Some(data) = response.chunk().await? {
            let room = self.body_bytes_max - body.len();
            body.extend_from_slice(data.get(..room).unwrap_or(&data));
            is_truncated = data.len() > room;
        }
        let headers = std::mem::take(response.headers_mut());
        Ok(Response { status: response.status(), headers, body: body.freeze(), is_truncated })
    }

    fn client(
        &self,
        outbound: &Outbound,
        ca_file: Option<&str>,
    ) -> Result<reqwest::Client, Failure> {
        let key = ca_file.map(str::to_owned);
        let mut clients = self.clients.lock();
        if let Some((at, client)) = clients.get(&key)
            && at.elapsed() < AUTHORITIES_MAX_AGE
        {
            return Ok(client.clone());
        }

        let builder = outbound.client(match (ca_file, &self.authorities) {
            (None, _) => RootCertStore::empty(),
            (Some(_), Some(pem)) => tls::authorities_of_text(pem)?,
            (Some(ca_file), None) => tls::authorities(ca_file)?,
        });
        let builder = if self.is_direct { builder.no_proxy() } else { builder };
        let builder = builder.retry(reqwest::retry::never()).pool_max_idle_per_host(0);
        let client = builder.build().map_err(|error| Failure::Setting(cause(error)))?;
        clients.insert(key, (Instant::now(), client.clone()));
        Ok(client)
    }
}

/// The base of the HTTP clients for servers nearby, such as members and Kubernetes. It uses no proxy, and follows no redirects.
pub fn builder() -> reqwest::ClientBuilder {
    reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).no_proxy()
}

/// A [`builder`] for plain HTTP. It loads no certificate authorities, so it also
/// works on a system that has none.
pub fn plain_builder() -> reqwest::ClientBuilder {
    builder().tls_certs_only([])
}

/// The innermost cause of an error, without the URL, whose path can contain credentials.
pub fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

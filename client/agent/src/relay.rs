//! Requests that the agent passes on: secrets by name, and reports of instances.
//!
//! ```text
//!   secrets    a member answers                      its answer, kept in memory and in the encrypted cache
//!              no member answers                     the last answer
//!              the agent's credential is rejected    an error; the kept answers are removed
//!   reports    no member answers                     accepted; the last report of each instance is sent later
//! ```

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode};
use meridian_client::Client;
use meridian_client::config::group::PrivateCache;
use meridian_domain::config::name::SecretName;
use meridian_http::Body;
use serde::Deserialize;
use serde_json::json;

use crate::answer::{Problem, json_response};
use crate::flags::is_unreachable;
use crate::refusal::Refusal;
use crate::settings::Settings;

/// Maximum number of secrets whose last value the agent keeps.
const SECRETS_MAX: usize = 1_024;
/// Maximum number of reports that wait for a member.
const REPORTS_MAX: usize = 4_096;
/// How often waiting reports are sent.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// What instances are told while no member answers.
const REPORT_SECONDS: u32 = 60;
const REPORT_SPREAD_MS: u32 = 5_000;

/// Passes requests on.
pub struct Relay {
    client: Client,
    cache: Option<PrivateCache>,
    secrets: Mutex<HashMap<String, Bytes>>,
    /// The last report of each instance, by the path of the request.
    reports: Mutex<BTreeMap<String, Bytes>>,
    pub failed_reports: AtomicU64,
    pub refusal: Refusal,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SecretRequest {
    name: String,
    #[serde(default)]
    version: Option<serde_json::Value>,
    #[serde(default)]
    label: Option<String>,
    #[serde(default)]
    masked: bool,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// `serve` applies to the name of a secret without its environment, as to that of a document.
fn check_served(settings: &Settings, name: &str) -> Result<(), Problem> {
    let name =
        name.parse::<SecretName>().map_err(|error| crate::query::invalid(error.to_string()))?;
    let name = format!("{}/{}", name.application, name.key);
    if settings.serves(&name) {
        return Ok(());
    }
    let text = format!("this agent does not serve the secret {name}");
    let problem = Problem::new(StatusCode::NOT_FOUND, "NOT_SERVED", text);
    Err(problem.hint("add it to `serve` in the section [http] of the agent's configuration"))
}

fn with_source(mut response: Response<Body>, source: &'static str) -> Response<Body> {
    response.headers_mut().insert("meridian-source", HeaderValue::from_static(source));
    response
}

impl Relay {
    pub fn new(client: Client, cache: Option<PathBuf>) -> Self {
        let cache = cache.map(|folder| client.private_cache(folder));
        Self {
            refusal: Refusal::new(client.clone()),
            client,
            cache,
            secrets: Mutex::default(),
            reports: Mutex::default(),
            failed_reports: AtomicU64::new(0),
        }
    }

    /// Serves `POST /v1/secrets/get`.
    pub async fn secret(
        &self,
        settings: &Settings,
        body: Bytes,
    ) -> Result<Response<Body>, Problem> {
        let (status, body, source) = self.read_secret(settings, body).await?;
        Ok(with_source(json_response(status, body), source))
    }

    /// The answer to `POST /v1/secrets/get`: its status, body and source.
    pub async fn read_secret(
        &self,
        settings: &Settings,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes, &'static str), Problem> {
        let request: SecretRequest = serde_json::from_slice(&body)
            .map_err(|error| crate::query::invalid(format!("invalid JSON: {error}")))?;
        check_served(settings, &request.name)?;
        // Only the current version can be used without a member.
        let is_current = request.version.is_none() && request.label.is_none() && !request.masked;
        let kept = format!("secret {}", request.name);
        let answered = self.client.http_request(Method::POST, "/v1/secrets/get", body).await;
        self.refusal.note(answered.as_ref().map(drop));
        if let Some(error) = self.refusal.current() {
            self.keep(kept, Bytes::new()).await;
            return Err(Problem::of_members(&error));
        }
        match answered {
            Ok(response) => {
                let status = response.status();
                let body = response.into_body();
                if is_current {
                    let value = if status == StatusCode::OK { body.clone() } else { Bytes::new() };
                    self.keep(kept, value).await;
                }
                Ok((status, body, "member"))
            }
            Err(error) if is_current && is_unreachable(error.kind()) => {
                let known = locked(&self.secrets).get(&kept).cloned();
                let (value, source) = match known {
                    Some(value) => (Some(value), "memory"),
                    None => (self.read(kept).await, "disk"),
                };
                match value.filter(|value| !value.is_empty()) {
                    Some(value) => Ok((StatusCode::OK, value, source)),
                    None => Err(Problem::of_members(&error)),
                }
            }
            Err(error) => Err(Problem::of_members(&error)),
        }
    }

    /// Removes the answers that were kept since the start, also from the cache.
    pub async fn forget_secrets(&self) {
        let names: Vec<String> = locked(&self.secrets).keys().cloned().collect();
        for name in names {
            self.keep(name, Bytes::new()).await;
        }
    }

    /// Keeps the last answer; an empty one removes it.
    async fn keep(&self, name: String, value: Bytes) {
        let is_known = locked(&self.secrets).contains_key(&name);
        if value.is_empty() && !is_known {
            // The cache can have a value from before the start of the agent.
            let cached = self.read(name.clone()).await;
            if cached.is_none_or(|cached| cached.is_empty()) {
                return;
            }
        }
        {
            let mut secrets = locked(&self.secrets);
            if secrets.get(&name) == Some(&value) {
                return;
            }
            if secrets.len() < SECRETS_MAX || secrets.contains_key(&name) {
                secrets.insert(name.clone(), value.clone());
            } else if !value.is_empty() {
                // The limit is also that of the cache.
                return;
            }
        }
        if let Some(cache) = self.cache.clone() {
            let write = move || cache.write(&name, value);
            if let Ok(Err(reason)) = tokio::task::spawn_blocking(write).await {
                tracing::warn!(%reason, "cannot write a secret to the encrypted cache");
            }
        }
    }

    async fn read(&self, name: String) -> Option<Bytes> {
        let cache = self.cache.clone()?;
        match tokio::task::spawn_blocking(move || cache.read(&name)).await.ok()? {
            Ok(found) => found,
            Err(reason) => {
                tracing::warn!(%reason, "a cached secret is not used");
                None
            }
        }
    }

    /// Serves `PUT /v1/applications/APPLICATION/instances/INSTANCE`.
    pub async fn report(&self, path: &str, body: Bytes) -> Result<Response<Body>, Problem> {
        let answered = self.client.http_request(Method::PUT, path, body.clone()).await;
        match answered {
            Ok(response) => {
                locked(&self.reports).remove(path);
                Ok(json_response(response.status(), response.into_body()))
            }
            Err(error) if is_unreachable(error.kind()) => {
                self.failed_reports.fetch_add(1, Ordering::Relaxed);
                let mut reports = locked(&self.reports);
                if reports.len() < REPORTS_MAX || reports.contains_key(path) {
                    reports.insert(path.to_owned(), body);
                }
                let answer =
                    json!({"interval_seconds": REPORT_SECONDS, "spread_ms": REPORT_SPREAD_MS});
                Ok(json_response(StatusCode::OK, answer.to_string()))
            }
            Err(error) => Err(Problem::of_members(&error)),
        }
    }

    /// Passes on a request that is lost if no member answers.
    pub async fn pass(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Body>, Problem> {
        let answered = self.client.http_request(method, path, body).await;
        let answered = answered.map_err(|error| Problem::of_members(&error))?;
        Ok(json_response(answered.status(), answered.into_body()))
    }

    /// Sends the reports that are waiting. Runs until the agent ends.
    pub async fn send_reports(&self) {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            loop {
                let next =
                    locked(&self.reports).first_key_value().map(|(k, v)| (k.clone(), v.clone()));
                let Some((path, body)) = next else {
                    break;
                };
                let sent = self.client.http_request(Method::PUT, &path, body.clone()).await;
                if sent.is_err_and(|error| is_unreachable(error.kind())) {
                    break;
                }
                let mut reports = locked(&self.reports);
                // A newer report may have replaced it.
                if reports.get(&path) == Some(&body) {
                    reports.remove(&path);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_client::Options;

    use super::*;

    #[tokio::test]
    async fn a_secret_that_was_deleted_after_a_restart_leaves_the_cache() {
        let folder = tempfile::tempdir().unwrap();
        // It never answers.
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = member.local_addr().unwrap().to_string();
        let client = Client::lazy([address], Options::default()).unwrap();
        let start = || Relay::new(client.clone(), Some(folder.path().join("cache")));
        let name = || "secret shop/db".to_owned();
        start().keep(name(), Bytes::from_static(b"{}")).await;
        assert_eq!(start().read(name()).await.unwrap(), "{}");
        start().keep(name(), Bytes::new()).await;
        assert!(start().read(name()).await.unwrap().is_empty());
    }
}

//! Secrets by name. Each request is passed on, so that members check and record it.
//!
//! ```text
//!   a member answers                      its answer, kept in memory and in the encrypted cache
//!   no member answers soon                the last answer; the request continues, and renews it
//!   the agent's credential is rejected    an error; the kept answers are removed
//! ```

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use meridian_client::config::group::PrivateCache;
use meridian_client::{Client, Error};
use meridian_domain::config::name::Application;
use meridian_domain::config::name::SecretName;
use meridian_runtime::task;
use serde::Deserialize;
use tokio::sync::Semaphore;

use crate::answer::{Problem, is_unreachable};
use crate::feeds::Feeds;
use crate::query::invalid;
use crate::refusal::Refusal;
use crate::settings::Settings;

/// Maximum number of secrets whose last value the agent keeps.
const SECRETS_MAX: usize = 1_024;
/// How long a program waits for a member if the agent has an answer of its own.
const MEMBER_WAIT: Duration = Duration::from_secs(1);
/// The same if the members were away. They may be back already.
const MEMBER_WAIT_IF_AWAY: Duration = Duration::from_millis(200);
/// Maximum number of requests that can continue after their program has its answer.
const CONTINUED_MAX: usize = 16;

/// Reads secrets for programs.
pub struct Secrets {
    client: Client,
    refusal: Arc<Refusal>,
    cache: Option<PrivateCache>,
    /// The last answers. An empty one stands for none.
    kept: Mutex<HashMap<String, Bytes>>,
    /// Whether a program has waited in vain since the last answer of a member.
    is_silent: AtomicBool,
    continued: Arc<Semaphore>,
}

/// The answer to `POST /v1/secrets/get`: its status, body and source.
pub type Answer = (StatusCode, Bytes, &'static str);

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
pub fn check_served(settings: &Settings, name: &str) -> Result<(), Problem> {
    check_enabled(settings)?;
    let name = name.parse::<SecretName>().map_err(invalid)?;
    let name = format!("{}/{}", name.application, name.key);
    if settings.serves(&name) {
        return Ok(());
    }
    Err(Problem::not_served(&format!("the secret {name}")))
}

/// Checks that programs can read all documents and secrets of an application.
pub fn check_all_served(settings: &Settings, application: &str) -> Result<(), Problem> {
    check_enabled(settings)?;
    let all = format!("{}/*", Application::new(application).map_err(invalid)?);
    if settings.serves(&all) {
        return Ok(());
    }
    Err(Problem::not_served(&all))
}

fn check_enabled(settings: &Settings) -> Result<(), Problem> {
    if settings.secrets {
        return Ok(());
    }
    let hint = "set `secrets = true` in the section [http] of the agent's configuration";
    Err(Problem::not_served("secrets").hint(hint))
}

impl Secrets {
    pub fn new(client: Client, refusal: Arc<Refusal>, cache: Option<PathBuf>) -> Self {
        Self {
            cache: cache.map(|folder| client.private_cache(folder)),
            client,
            refusal,
            kept: Mutex::default(),
            is_silent: AtomicBool::new(false),
            continued: Arc::new(Semaphore::new(CONTINUED_MAX)),
        }
    }

    /// Serves `POST /v1/secrets/get`.
    pub async fn get(
        self: &Arc<Self>,
        settings: &Settings,
        feeds: &Feeds,
        body: Bytes,
    ) -> Result<Answer, Problem> {
        let request: SecretRequest = serde_json::from_slice(&body)
            .map_err(|error| invalid(format!("invalid JSON: {error}")))?;
        check_served(settings, &request.name)?;
        let name = PrivateCache::name_of_secret(&request.name);
        // Only the current version can be used without a member.
        let is_current = request.version.is_none() && request.label.is_none() && !request.masked;
        let last =
            if is_current { self.last(&name, feeds.secret(&request.name)).await } else { None };
        let asking = Arc::clone(self).ask(body, is_current.then_some(request.name));
        let answered = if last.is_some() || self.refusal.current().is_some() {
            self.wait_briefly(asking, feeds.are_members_away()).await
        } else {
            Some(asking.await)
        };
        if let Some(error) = self.refusal.current() {
            self.keep(name, Bytes::new()).await;
            return Err(Problem::of_members(&error));
        }
        match answered {
            Some(Ok(answer)) => Ok(answer),
            Some(Err(error)) => {
                last.filter(|_| is_unreachable(&error)).ok_or_else(|| Problem::of_members(&error))
            }
            None => last.ok_or_else(|| {
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", "no member answers")
            }),
        }
    }

    /// The last answer. `followed` is that of a feed, which also has changes after the last request.
    async fn last(&self, name: &str, followed: Option<Bytes>) -> Option<Answer> {
        let known = followed.or_else(|| locked(&self.kept).get(name).cloned());
        let (value, source) = match known {
            Some(value) => (value, "memory"),
            None => (self.read_cache(name.to_owned()).await?, "disk"),
        };
        (!value.is_empty()).then_some((StatusCode::OK, value, source))
    }

    /// Asks a member, and keeps its answer as the current value of the secret `kept_as`.
    async fn ask(self: Arc<Self>, body: Bytes, kept_as: Option<String>) -> Result<Answer, Error> {
        let answered = self.client.http_request(Method::POST, "/v1/secrets/get", body).await;
        self.refusal.note(answered.as_ref().map(drop));
        let response = answered?;
        self.is_silent.store(false, Ordering::Relaxed);
        // A member that is cut off has the same mark as an agent without members.
        let is_stale = response.headers().get("meridian-source").is_some_and(|it| it != "member");
        let (status, body) = (response.status(), response.into_body());
        if let Some(secret) = kept_as {
            let value = if status == StatusCode::OK { body.clone() } else { Bytes::new() };
            self.keep(PrivateCache::name_of_secret(&secret), value).await;
            if status == StatusCode::NOT_FOUND && !is_stale {
                self.remove_cached(secret).await;
            }
        }
        Ok((status, body, if is_stale { "memory" } else { "member" }))
    }

    /// Waits for the answer of a member. `None` if that takes too long. The request then continues, or slow members would never
    /// replace the last answer.
    async fn wait_briefly(
        &self,
        asking: impl Future<Output = Result<Answer, Error>> + Send + 'static,
        are_members_away: bool,
    ) -> Option<Result<Answer, Error>> {
        let is_away = are_members_away || self.is_silent.load(Ordering::Relaxed);
        let wait = if is_away { MEMBER_WAIT_IF_AWAY } else { MEMBER_WAIT };
        let answered = match Arc::clone(&self.continued).try_acquire_owned() {
            Ok(permit) => {
                let task = tokio::spawn(async move {
                    let answered = asking.await;
                    drop(permit);
                    answered
                });
                tokio::time::timeout(wait, task).await.ok().and_then(Result::ok)
            }
            Err(_) => tokio::time::timeout(wait, asking).await.ok(),
        };
        if answered.is_none() {
            self.is_silent.store(true, Ordering::Relaxed);
        }
        answered
    }

    /// Removes the answers that were kept since the start, also from the cache.
    pub async fn forget(&self) {
        let names: Vec<String> = locked(&self.kept).keys().cloned().collect();
        for name in names {
            self.keep(name, Bytes::new()).await;
        }
    }

    /// Keeps the last answer; an empty one removes it.
    async fn keep(&self, name: String, value: Bytes) {
        let is_known = locked(&self.kept).contains_key(&name);
        if value.is_empty() && !is_known {
            // The cache can have a value from before the start of the agent.
            let cached = self.read_cache(name.clone()).await;
            if cached.is_none_or(|cached| cached.is_empty()) {
                return;
            }
        }
        {
            let mut secrets = locked(&self.kept);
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
            if let Ok(Err(reason)) = task::spawn_blocking(write).await {
                tracing::warn!(%reason, "cannot write a secret to the encrypted cache");
            }
        }
    }

    async fn remove_cached(&self, secret: String) {
        if let Some(cache) = self.cache.clone()
            && let Ok(Err(reason)) =
                task::spawn_blocking(move || cache.remove_secret(&secret)).await
        {
            tracing::warn!(%reason, "cannot remove a deleted secret from the cache");
        }
    }

    async fn read_cache(&self, name: String) -> Option<Bytes> {
        let cache = self.cache.clone()?;
        match task::spawn_blocking(move || cache.read(&name)).await.ok()? {
            Ok(found) => found,
            Err(reason) => {
                tracing::warn!(%reason, "a cached secret is not used");
                None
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
        let start = || {
            let refusal = Arc::new(Refusal::new(client.clone()));
            Secrets::new(client.clone(), refusal, Some(folder.path().join("cache")))
        };
        let name = || "secret shop/db".to_owned();
        start().keep(name(), Bytes::from_static(b"{}")).await;
        assert_eq!(start().read_cache(name()).await.unwrap(), "{}");
        start().keep(name(), Bytes::new()).await;
        assert!(start().read_cache(name()).await.unwrap().is_empty());
    }
}

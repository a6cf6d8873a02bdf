//! The JWT of a job in GitHub Actions, which the command line fetches itself, so that the job needs no stored secret.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::{HeaderMap, HeaderValue, Method, header};
use meridian_client::Client;
use meridian_domain::access::trust::is_fetchable;
use meridian_notifier::url::Url;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::failure::Failure;
use crate::password::Secret;

const URL_VARIABLE: &str = "ACTIONS_ID_TOKEN_REQUEST_URL";
const TOKEN_VARIABLE: &str = "ACTIONS_ID_TOKEN_REQUEST_TOKEN";
/// The time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How often a command fetches a new JWT. Each is valid for five minutes, so two attempts may fail.
const RENEWAL: Duration = Duration::from_secs(90);
/// The maximum size of the answer, in bytes.
const BODY_BYTES_MAX: usize = 64 << 10;

/// A job with the permission `id-token: write`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// With the audience.
    url: String,
    request_token: Secret,
    #[serde(skip)]
    first: OnceLock<Secret>,
}

impl Job {
    /// The job in which this process runs, if there is one.
    pub fn find(audience: &str) -> Option<Arc<Self>> {
        let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
        let (url, request_token) = (variable(URL_VARIABLE)?, variable(TOKEN_VARIABLE)?);
        let separator = if url.contains('?') { '&' } else { '?' };
        let audience = utf8_percent_encode(audience, NON_ALPHANUMERIC);
        let url = format!("{url}{separator}audience={audience}");
        Some(Arc::new(Self { url, request_token: request_token.into(), first: OnceLock::new() }))
    }

    /// The JWT with which the clients of the command begin. Blocks while it is fetched.
    pub fn token(&self) -> Result<String, Failure> {
        if let Some(known) = self.first.get() {
            return Ok(known.text().to_owned());
        }
        // Clients are created without waiting, on the only thread of the runtime.
        let fetch = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(|error| error.to_string())?.block_on(self.fetch())
        };
        let fetched = std::thread::scope(|scope| scope.spawn(fetch).join());
        let token =
            fetched.unwrap_or_else(|_| Err("the request has failed".into())).map_err(|why| {
                Failure::general(format!(
                    "cannot fetch the JWT of this job from GitHub Actions: {why}"
                ))
                .hint(format!("run the job again, give other credentials, or unset {URL_VARIABLE}"))
            })?;
        Ok(self.first.get_or_init(|| token.into()).text().to_owned())
    }

    /// Gives a client new JWTs until the process ends.
    pub async fn renew(self: Arc<Self>, client: Client) {
        loop {
            tokio::time::sleep(RENEWAL).await;
            match self.fetch().await {
                Ok(token) => client.replace_token(token).await,
                Err(why) => {
                    eprintln!("meridian: cannot fetch a new JWT from GitHub Actions: {why}");
                }
            }
        }
    }

    async fn fetch(&self) -> Result<String, String> {
        // Plain HTTP is only accepted on this host.
        let url = Url::parse(&self.url).filter(|_| is_fetchable(&self.url));
        let url = url.ok_or_else(|| format!("{URL_VARIABLE} is not an https:// URL"))?;
        let bearer = HeaderValue::try_from(format!("Bearer {}", self.request_token.text()));
        let bearer = bearer.map_err(|_| format!("{TOKEN_VARIABLE} is not valid"))?;

        let client = meridian_notifier::Client::new(TIMEOUT).with_body_limit(BODY_BYTES_MAX);
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, bearer)]);
        let response = client
            .request(Method::GET, &url, "", headers, "")
            .await
            .map_err(|error| error.to_string())?;
        if !response.status.is_success() {
            return Err(format!("status {}", response.status));
        }

        let answer: Json = serde_json::from_slice(&response.body).unwrap_or_default();
        let token = answer.get("value").and_then(Json::as_str);
        token.map(str::to_owned).ok_or_else(|| "the answer contains no JWT".into())
    }
}

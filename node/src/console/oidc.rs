//! Signing in with an identity provider: the authorization code flow of OpenID Connect, with PKCE (RFC 7636).
//!
//! ```text
//!   page      POST /ui/session/oidc       -> URL of the provider, with state, nonce and challenge; cookie with their seed
//!   provider  GET /ui/session/callback    code and state; this member exchanges the code for an ID token, and verifies it
//!   page      POST /ui/session/renew      the cookie is exchanged for a session
//! ```
//!
//! Everything that must be remembered is in the cookie, because another member may get the callback. State, nonce and verifier
//! are derived from a random seed and the key of the cluster, so the cookie reveals none of them.
//!
//! The ID token is verified like any JWT, by the rules of the tenant for its issuer. The provider's
//! UserInfo endpoint adds the claims that it lacks.

use std::time::Duration;

use axum::body::Body;
use axum::extract::{Query, Request, State};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::plain_http::{error_response, response};
use meridian_domain::access::key::{self, SecretKey};
use meridian_member::authn::browser::SignIns;
use meridian_member::authn::credentials::source;
use meridian_member::authn::issuers::fetch::{Fetch, FetchError, TIMEOUT};
use meridian_member::authn::jwt::{Jwt, UserInfo};
use meridian_member::authn::{signed, unix_ms};
use meridian_member::host::Origin;
use meridian_member::logins::Logins;
use meridian_member::logins::browser::FormCredentials;
use meridian_member::settings::console::IdentityProvider;
use meridian_member::settings::secret::{self, SecretFileError};
use meridian_member::status::problem::{HttpError, Problem};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;

use super::Console;
use super::cookie::Cookie;
use super::session::{answer, check_page, read_form};

/// How long a user may take at the identity provider.
const PENDING: Duration = Duration::from_mins(10);
/// Maximum number of concurrent requests to identity providers.
const REQUESTS_MAX: usize = 16;
/// The kind of the signed text of a pending sign-in.
const KIND: &str = "mro";
/// Characters that must be encoded in a query string or form.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The identity providers of the settings.
pub(super) struct Providers {
    all: Vec<IdentityProvider>,
    client: Fetch,
    requests: Semaphore,
}

/// A sign-in that waits for the identity provider.
#[derive(Serialize, Deserialize)]
struct Pending {
    provider: String,
    tenant: String,
    /// The URL to which the provider sends the browser back.
    redirect_url: String,
    seed: [u8; 32],
}

/// Secrets of a sign-in, derived from its seed.
struct Secrets {
    state: String,
    nonce: String,
    verifier: String,
}

/// Why a sign-in failed, for the page.
#[derive(Clone, Copy, Debug)]
enum Failure {
    /// The provider or the user refused.
    Denied,
    /// The cookie or the state is missing or old, or belongs to another sign-in.
    Expired,
    /// The provider did not respond as expected.
    Failed,
    /// The tenant does not accept the user.
    Rejected,
    /// The groups of the user do not fit into a cookie.
    TooLarge,
}

/// Why a code could not be exchanged. For the log only.
#[derive(Debug, thiserror::Error)]
enum ExchangeError {
    #[error(transparent)]
    Secret(#[from] SecretFileError),
    #[error("the client secret is not text")]
    SecretText,
    #[error(transparent)]
    Request(#[from] FetchError),
    #[error("the response contains no ID token")]
    NoIdToken,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Begin {
    provider: String,
    #[serde(default)]
    tenant: String,
    /// The path below which a proxy serves the member, without a last slash.
    #[serde(default)]
    prefix: String,
}

/// The parameters of the callback. Providers may send others.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Callback {
    code: String,
    state: String,
    iss: String,
    error: String,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: String,
    access_token: Option<String>,
}

/// The result of an exchange.
struct Issued {
    tokens: TokenResponse,
    user_info_url: Option<String>,
}

impl Providers {
    pub fn new(all: Vec<IdentityProvider>, client: Fetch) -> Self {
        Self { all, client, requests: Semaphore::new(REQUESTS_MAX) }
    }

    /// All providers, in the order of the settings.
    pub fn each(&self) -> impl Iterator<Item = &IdentityProvider> {
        self.all.iter()
    }

    /// Finds a provider by its name. Without a tenant the first one is used.
    fn find(&self, name: &str, tenant: &str) -> Option<&IdentityProvider> {
        self.each().find(|one| one.name == name && (tenant.is_empty() || one.tenant == tenant))
    }

    /// An endpoint from the discovery document.
    async fn endpoint(
        &self,
        provider: &IdentityProvider,
        name: &str,
    ) -> Result<String, FetchError> {
        let document = self.client.discovery_document(&provider.issuer).await?;
        let url = document.get(name).and_then(Value::as_str);
        url.map(str::to_owned).ok_or(FetchError::Discovery)
    }

    /// Exchanges a code for an ID token.
    async fn exchange(
        &self,
        provider: &IdentityProvider,
        pending: &Pending,
        code: &str,
        verifier: &str,
    ) -> Result<Issued, ExchangeError> {
        let secret = client_secret(provider)?;
        let exchanged = async {
            let _permit = self.requests.acquire().await;
            let document = self.client.discovery_document(&provider.issuer).await?;
            let url = document.get("token_endpoint").and_then(Value::as_str);
            let url = url.ok_or(FetchError::Discovery)?;
            let mut form = vec![
                ("grant_type", "authorization_code"),
                ("code", code),
                ("redirect_uri", &pending.redirect_url),
                ("code_verifier", verifier),
            ];
            let (authorization, fields) =
                credentials(&provider.client_id, secret.as_deref(), accepts_basic(&document))?;
            form.extend(fields);
            let body = self.client.post_form(url, authorization, query(&form)).await?;
            Ok((document, body))
        };
        let exchanged = tokio::time::timeout(TIMEOUT, exchanged).await;
        let (document, body) = exchanged.unwrap_or(Err(FetchError::Timeout))?;

        let tokens = serde_json::from_slice(&body).map_err(|_| ExchangeError::NoIdToken)?;
        let user_info_url = document.get("userinfo_endpoint").and_then(Value::as_str);
        Ok(Issued { tokens, user_info_url: user_info_url.map(str::to_owned) })
    }

    /// Asks for the further claims of the user. A failure does not end the sign-in, because most
    /// ID tokens are complete.
    async fn user_info(&self, provider: &IdentityProvider, issued: &Issued) -> UserInfo {
        let TokenResponse { id_token, access_token } = &issued.tokens;
        let jwt = Jwt::read(id_token.as_bytes());
        let subject = jwt.as_ref().and_then(|jwt| jwt.text_claim("sub"));
        let (Some(url), Some(access_token), Some(subject)) =
            (&issued.user_info_url, access_token, subject)
        else {
            return UserInfo::NotAsked;
        };

        let asked = async {
            let _permit = self.requests.acquire().await;
            self.client.user_info(url, access_token, subject).await
        };
        match tokio::time::timeout(TIMEOUT, asked).await.unwrap_or(Err(FetchError::Timeout)) {
            Ok(claims) => UserInfo::Claims(claims),
            // Entra ID and Google have it on another host, and no groups there.
            Err(FetchError::Url(url)) => {
                tracing::info!(
                    provider = provider.name,
                    url,
                    "UserInfo is not asked; if groups or names are missing, add its host to --jwt-key-hosts"
                );
                UserInfo::NotAsked
            }
            Err(error) => {
                tracing::warn!(provider = provider.name, %error, "cannot read the UserInfo of a sign-in");
                UserInfo::Unavailable
            }
        }
    }
}

/// The secret of this client, if it has one.
fn client_secret(provider: &IdentityProvider) -> Result<Option<String>, ExchangeError> {
    if provider.client_secret_file.is_empty() {
        return Ok(None);
    }
    let secret = secret::read(&provider.client_secret_file)?;
    String::from_utf8(secret).map(Some).map_err(|_| ExchangeError::SecretText)
}

/// Whether the provider accepts the secret in a header, which is the default (OpenID Connect Discovery 1.0, 3).
fn accepts_basic(document: &Map<String, Value>) -> bool {
    let methods = document.get("token_endpoint_auth_methods_supported").and_then(Value::as_array);
    let has = |name: &str| methods.is_some_and(|all| all.iter().any(|method| method == name));
    has("client_secret_basic") || !has("client_secret_post")
}

/// The header and the fields of a form that identify this client. They are never in both places: some providers refuse that
/// (RFC 6749, 2.3).
fn credentials<'c>(
    client_id: &'c str,
    secret: Option<&'c str>,
    accepts_basic: bool,
) -> Result<(Option<HeaderValue>, Vec<(&'static str, &'c str)>), FetchError> {
    match secret {
        Some(secret) if accepts_basic => Ok((Some(basic(client_id, secret)?), vec![])),
        Some(secret) => Ok((None, vec![("client_id", client_id), ("client_secret", secret)])),
        None => Ok((None, vec![("client_id", client_id)])),
    }
}

fn basic(client_id: &str, secret: &str) -> Result<HeaderValue, FetchError> {
    let pair = format!("{}:{}", encode(client_id), encode(secret));
    let value = format!("Basic {}", STANDARD.encode(pair));
    // Base64 is always a valid header.
    let mut value = HeaderValue::try_from(value).map_err(|_| FetchError::Discovery)?;
    value.set_sensitive(true);
    Ok(value)
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Encodes parameters for a URL or a form.
fn query(parameters: &[(&str, &str)]) -> String {
    let pairs = parameters.iter().map(|(name, value)| format!("{name}={}", encode(value)));
    pairs.collect::<Vec<_>>().join("&")
}

impl Secrets {
    fn of(key: &SecretKey, seed: &[u8; 32]) -> Self {
        Self {
            state: signed::derive(key, "oidc-state", seed),
            nonce: signed::derive(key, "oidc-nonce", seed),
            verifier: signed::derive(key, "oidc-verifier", seed),
        }
    }
}

impl Failure {
    /// The code in the address of the page, which has the text for it.
    fn code(self) -> &'static str {
        match self {
            Self::Denied => "OIDC_DENIED",
            Self::Expired => "OIDC_EXPIRED",
            Self::Failed => "OIDC_FAILED",
            Self::Rejected => "OIDC_REJECTED",
            Self::TooLarge => "SESSION_TOO_LARGE",
        }
    }
}

pub(super) async fn begin(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    match console.begin_oidc(&head, body).await {
        Ok(response) => response,
        Err(problem) => error_response(&problem),
    }
}

/// Ends with a page that opens the console. The browser does not send the cookie of the console with the redirect of another
/// site, but with this step. The target is fixed, so that no link can lead elsewhere: the page remembers which address was opened.
pub(super) async fn finish(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, _) = request.into_parts();
    let (target, value) = match console.finish_oidc(&head).await {
        Ok(sign_in) => ("../".to_owned(), sign_in),
        Err(failure) => (format!("../?error={}", failure.code()), String::new()),
    };
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Meridian</title>\
         <meta http-equiv=\"refresh\" content=\"0;url={target}\"><p><a href=\"{target}\">Continue</a></p></html>"
    );
    let mut response = response(StatusCode::OK, "text/html; charset=utf-8", Body::from(page));
    let headers = response.headers_mut();
    let never = HeaderValue::from_static("no-store");
    headers.insert(header::CACHE_CONTROL, never);
    let cookie = Cookie::oidc(console.pipeline.ids.cluster, &head.headers);
    if let Some(cookie) = cookie.set(&value, PENDING.as_secs()) {
        headers.append(header::SET_COOKIE, cookie);
    }
    response
}

impl Console {
    async fn begin_oidc(&self, head: &Parts, body: Body) -> Result<Response<Body>, Problem> {
        check_page(head)?;
        let Begin { provider, tenant, prefix } = read_form(head, body).await?;
        if !is_prefix(&prefix) {
            return Err(HttpError::Malformed("the prefix is not a plain path".into()).into());
        }
        let provider = self.providers.find(&provider, &tenant);
        let provider = provider.ok_or_else(unknown_provider)?;
        // The address of the page, also behind a proxy. The provider accepts registered addresses only.
        let origin = head.headers.get(header::ORIGIN);
        let origin = origin.and_then(|origin| origin.to_str().ok());
        let origin = origin.filter(|origin| Origin::parse(origin).is_some());
        let origin = origin.ok_or_else(|| HttpError::Malformed("the Origin is missing".into()))?;
        let endpoint = async {
            // Without a limit, this path would let anyone send any number of requests to the provider.
            let _permit = self.providers.requests.acquire().await;
            let endpoint = self.providers.endpoint(provider, "authorization_endpoint");
            endpoint.await
        };
        let endpoint = tokio::time::timeout(TIMEOUT, endpoint).await;
        let endpoint = endpoint.unwrap_or(Err(FetchError::Timeout));
        let endpoint = endpoint.map_err(|error| {
            tracing::warn!(provider = provider.name, %error, "cannot begin a sign-in to the console");
            unreachable_provider()
        })?;
        let pending = Pending {
            provider: provider.name.clone(),
            tenant: provider.tenant.clone(),
            redirect_url: format!("{origin}{prefix}/ui/session/callback"),
            seed: rand::random(),
        };
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let location = authorization_url(&endpoint, provider, &pending, &key);
        let mut response = answer(&json!({"location": location}));
        let value = signed::write(&key, KIND, unix_ms(), &pending);
        let cookie = Cookie::oidc(self.pipeline.ids.cluster, &head.headers);
        let cookie = value.and_then(|value| cookie.set(&value, PENDING.as_secs()));
        let cookie = cookie.ok_or_else(|| HttpError::Malformed("the Origin is too long".into()))?;
        response.headers_mut().append(header::SET_COOKIE, cookie);
        Ok(response)
    }

    /// Returns the signed sign-in for the cookie.
    async fn finish_oidc(&self, head: &Parts) -> Result<String, Failure> {
        let callback = Query::<Callback>::try_from_uri(&head.uri);
        let Query(callback) = callback.map_err(|_| Failure::Expired)?;
        let key = self.pipeline.cluster_key(key::SESSION).await;
        let key = key.map_err(|_| Failure::Failed)?;
        let cookie = Cookie::oidc(self.pipeline.ids.cluster, &head.headers).read(&head.headers);
        let pending = cookie.and_then(|text| signed::read::<Pending>(&key, KIND, &text));
        let (begun_ms, pending) = pending.ok_or(Failure::Expired)?;
        let age_ms = unix_ms().saturating_sub(begun_ms);
        let secrets = Secrets::of(&key, &pending.seed);
        let is_ours = secrets.state.as_bytes().ct_eq(callback.state.as_bytes());
        if !bool::from(is_ours) || u128::from(age_ms) > PENDING.as_millis() {
            return Err(Failure::Expired);
        }
        let provider = self.providers.find(&pending.provider, &pending.tenant);
        let provider = provider.ok_or(Failure::Expired)?;
        let is_other_issuer = !callback.iss.is_empty() && callback.iss != provider.issuer;
        if callback.code.is_empty() || !callback.error.is_empty() || is_other_issuer {
            // The text of the provider is not shown, because anyone can write such a link.
            tracing::info!(provider = provider.name, error = ?callback.error, "an identity provider denied a sign-in");
            return Err(Failure::Denied);
        }
        let exchanged =
            self.providers.exchange(provider, &pending, &callback.code, &secrets.verifier).await;
        let issued = exchanged.map_err(|error| {
            tracing::warn!(
                provider = provider.name,
                %error,
                "cannot finish a sign-in to the console"
            );
            Failure::Failed
        })?;
        self.sign_in_with(head, provider, issued, &secrets.nonce, &key).await
    }

    async fn sign_in_with(
        &self,
        head: &Parts,
        provider: &IdentityProvider,
        issued: Issued,
        nonce: &str,
        key: &SecretKey,
    ) -> Result<String, Failure> {
        if !is_for_this_sign_in(&issued.tokens.id_token, provider, nonce) {
            tracing::warn!(
                provider = provider.name,
                "an ID token belongs to another client or sign-in"
            );
            return Err(Failure::Rejected);
        }

        let user_info = self.providers.user_info(provider, &issued).await;
        let ctx = self.context(&provider.tenant, "");
        let ctx = ctx.map_err(|_| Failure::Failed)?;
        let credentials = FormCredentials::IdToken(issued.tokens.id_token, user_info);
        let from = source(&head.extensions);
        let sign_in = Logins::new(&self.pipeline).sign_in(&ctx, credentials, from).await;
        let sign_in = sign_in.map_err(|refusal| {
            tracing::warn!(
                provider = provider.name,
                tenant = provider.tenant,
                %refusal,
                "a tenant rejected a sign-in; it must trust the issuer, and accept the client ID as an audience"
            );
            Failure::Rejected
        })?;
        let mut sign_ins = SignIns::default();
        sign_ins.add(sign_in);
        sign_ins.write(key, unix_ms()).ok_or_else(|| {
            tracing::warn!(
                provider = provider.name,
                "a user is in more groups with roles than fit into a cookie"
            );
            Failure::TooLarge
        })
    }
}

/// Whether a text is empty or a path that cannot change the host of a URL.
fn is_prefix(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    text.is_empty() || (text.starts_with('/') && text.len() <= 200 && text.bytes().all(is_plain))
}

fn authorization_url(
    endpoint: &str,
    provider: &IdentityProvider,
    pending: &Pending,
    key: &SecretKey,
) -> String {
    let secrets = Secrets::of(key, &pending.seed);
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&secrets.verifier));
    let parameters = query(&[
        ("response_type", "code"),
        ("client_id", &provider.client_id),
        ("redirect_uri", &pending.redirect_url),
        ("scope", &provider.scopes.join(" ")),
        ("state", &secrets.state),
        ("nonce", &secrets.nonce),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ]);
    let separator = if endpoint.contains('?') { '&' } else { '?' };
    format!("{endpoint}{separator}{parameters}")
}

/// Whether the claims of an ID token match the sign-in. The signature is verified later.
fn is_for_this_sign_in(id_token: &str, provider: &IdentityProvider, nonce: &str) -> bool {
    let Some(jwt) = Jwt::read(id_token.as_bytes()) else {
        return false;
    };
    let client = provider.client_id.as_str();
    jwt.issuer() == Some(provider.issuer.as_str())
        && jwt.is_for(&[client.into()])
        && jwt.text_claim("azp").is_none_or(|party| party == client)
        && jwt.text_claim("nonce") == Some(nonce)
}

fn unknown_provider() -> Problem {
    Problem {
        status: StatusCode::NOT_FOUND,
        code: "NO_SUCH_PROVIDER".into(),
        message: "meridian: this member has no such identity provider".into(),
        missing: None,
        details: Box::default(),
        hint: Some("see console.providers in the settings of all members".into()),
    }
}

fn unreachable_provider() -> Problem {
    Problem {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "PROVIDER_UNREACHABLE".into(),
        message: "meridian: the identity provider does not answer as expected".into(),
        missing: None,
        details: Box::default(),
        hint: Some("try again, or see the log of this member".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_identifies_itself_in_one_place() {
        for (methods, secret, expected) in [
            (json!(null), Some("a b"), (true, vec![])),
            (json!(["client_secret_basic", "client_secret_post"]), Some("a b"), (true, vec![])),
            (json!(["private_key_jwt"]), Some("a b"), (true, vec![])),
            (
                json!(["client_secret_post"]),
                Some("a b"),
                (false, vec![("client_id", "me"), ("client_secret", "a b")]),
            ),
            (json!(null), None, (false, vec![("client_id", "me")])),
        ] {
            let document = json!({"token_endpoint_auth_methods_supported": methods});
            let accepts_basic = accepts_basic(document.as_object().unwrap());
            let (header, fields) = credentials("me", secret, accepts_basic).unwrap();
            assert_eq!((header.is_some(), fields), expected, "{methods}");
            let is_encoded = header.is_none_or(|value| value == "Basic bWU6YSUyMGI=");
            assert!(is_encoded, "{methods}");
        }
    }
}

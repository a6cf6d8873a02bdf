//! Fetches the keys of JWT issuers: one HTTP GET, or two with a discovery document. The web console also uses it to sign in
//! with an identity provider.
//!
//! All resources that the server controls are limited: [`TIMEOUT`] for the complete fetch, a body of
//! [`ISSUER_KEYS_BYTES_MAX`], and the limits of [`Client`]. There are no redirects, compression or cookies. Connections are
//! encrypted, except to the local host. TLS uses the certificate authorities of the settings, or by default those of the system,
//! unless the issuer has its own.
//!
//! Kubernetes gives its keys only to callers with a token. The member sends that of its service account to exactly one URL, which
//! follows from the settings: tenants choose neither a file, nor a recipient, nor its certificate authorities.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use meridian_notifier::client::Response;
use meridian_notifier::url::Url;
use meridian_notifier::{Client, Failure};
use meridian_store::access::trust::{TrustedIssuer, is_fetchable};
use meridian_store::limits::ISSUER_KEYS_BYTES_MAX;
use meridian_store::rejection::Rejection;
use meridian_store::text::first_chars;
use serde_json::{Map, Value};

use super::Source;
use crate::authn::jwt;
use crate::authn::jwt::keys::Keys;
use crate::settings::Settings;
use crate::tls::{self, TlsError};

/// Time limit for a fetch, including discovery.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// Path of the discovery document, appended to the issuer.
const DISCOVERY: &str = "/.well-known/openid-configuration";

/// Path of the keys of a Kubernetes API server.
const KUBERNETES_KEYS: &str = "/openid/v1/jwks";
/// Where Kubernetes puts the files `token` and `ca.crt` of a pod.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// In the list of hosts, allows all of them.
const ANY_HOST: &str = "*";

/// Parameters for fetching keys.
#[derive(Clone)]
pub struct Fetch {
    client: Arc<Client>,
    ca_file: Arc<str>,
    /// Allowed hosts, in lower case. [`ANY_HOST`] allows all.
    hosts: Arc<[String]>,
    kubernetes: Option<Arc<Kubernetes>>,
}

/// The API server of the cluster in which this member runs.
struct Kubernetes {
    keys_url: String,
    service_account_dir: PathBuf,
}

/// The result of a fetch.
pub struct Fetched {
    pub keys: Keys,
    /// How long the keys are fresh, according to the response.
    pub fresh: Option<Duration>,
}

/// Why keys could not be fetched. For the log and for administrators.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The URL is not allowed.
    #[error(
        "keys are not fetched from {0}: only https:// and the hosts in --jwt-key-hosts are allowed"
    )]
    Url(String),
    /// The time limit was exceeded.
    #[error("no answer within {} seconds", TIMEOUT.as_secs())]
    Timeout,
    /// There is no response.
    #[error("the HTTP request failed: {0}")]
    Request(#[from] Failure),
    /// The status is not 200. This includes redirects.
    #[error("unexpected status {0}{1}")]
    Status(StatusCode, &'static str),
    /// The body is too large.
    #[error("the response is larger than {ISSUER_KEYS_BYTES_MAX} bytes")]
    Body,
    /// The discovery document is invalid or belongs to another issuer.
    #[error("the discovery document belongs to another issuer or has no jwks_uri")]
    Discovery,
    /// The token for Kubernetes is missing.
    #[error("the member cannot read the token of its service account: {0}")]
    ServiceAccount(std::io::Error),
    /// The access token or the response of a UserInfo endpoint is invalid.
    #[error("the response is not plain JSON about the subject of the ID token")]
    UserInfo,
    /// The key set is invalid.
    #[error("the response is not a valid key set, or has too many keys")]
    Keys,
}

impl Fetch {
    /// Fetches keys with the rules of the settings: which authorities are trusted, and which hosts may be contacted.
    pub fn from_settings(settings: &Settings) -> Result<Self, TlsError> {
        let access = &settings.access;
        // A wrong file is an error at the start, and not at the first sign-in.
        if !access.jwt_ca_file.is_empty() {
            tls::authorities(access.jwt_ca_file.as_ref())?;
        }
        let mut hosts = access.jwt_key_hosts.clone();
        // Otherwise a tenant could make the member request any address that it can reach.
        if hosts.is_empty() && !settings.is_production() {
            hosts.push(ANY_HOST.into());
        }
        // The operator has chosen these as well.
        let providers = settings.console.providers.iter();
        hosts.extend(providers.filter_map(|each| Some(Url::parse(&each.issuer)?.address.host)));
        let kubernetes = (!access.jwt_kubernetes_url.is_empty()).then(|| {
            let server = access.jwt_kubernetes_url.trim_end_matches('/');
            let dir = match access.jwt_service_account_dir.as_str() {
                "" => SERVICE_ACCOUNT_DIR,
                dir => dir,
            };
            let keys_url = format!("{server}{KUBERNETES_KEYS}");
            Arc::new(Kubernetes { keys_url, service_account_dir: dir.into() })
        });
        Ok(Self { kubernetes, ..Self::new(&access.jwt_ca_file, &hosts) })
    }

    fn new(ca_file: &str, hosts: &[String]) -> Self {
        let hosts = hosts.iter().map(|host| host.to_ascii_lowercase()).collect();
        Self { client: Arc::new(client()), ca_file: ca_file.into(), hosts, kubernetes: None }
    }

    /// The API server of Kubernetes, if this is the source of its keys.
    fn kubernetes_of(&self, source: &Source) -> Option<&Kubernetes> {
        self.kubernetes.as_deref().filter(|server| source.url() == Some(server.keys_url.as_str()))
    }

    /// The URL, if requests to it are allowed.
    fn allowed(&self, url: &str) -> Option<Url> {
        let parsed = Url::parse(url).filter(|_| is_fetchable(url))?;
        let host = parsed.address.host.to_ascii_lowercase();
        self.hosts.iter().any(|listed| listed == ANY_HOST || *listed == host).then_some(parsed)
    }

    /// Rejects issuers whose keys would never be fetched. Those in `stored` may stay, so that others can always be removed.
    pub fn check_new_issuers(
        &self,
        stored: &[TrustedIssuer],
        new: &[TrustedIssuer],
    ) -> Result<(), Rejection> {
        let is_stored = |source: &Source| stored.iter().any(|old| Source::of(old) == *source);
        for source in new.iter().map(Source::of).filter(|source| !is_stored(source)) {
            // Other checks explain what is wrong with an invalid URL.
            if let Some(url) = source.url()
                && is_fetchable(url)
                && self.allowed(url).is_none()
                && self.kubernetes_of(&source).is_none()
            {
                let what = "the members may not fetch keys from the host of an issuer: give its `keys`, or ask an \
                            operator to add the host to --jwt-key-hosts, or for Kubernetes to set --jwt-kubernetes-url";
                return Err(Rejection::TrustInvalid { what });
            }
        }
        Ok(())
    }

    /// Fetches the keys of a source.
    pub async fn keys(&self, source: &Source) -> Result<Fetched, FetchError> {
        tokio::time::timeout(TIMEOUT, self.find(source)).await.map_err(|_| FetchError::Timeout)?
    }

    async fn find(&self, source: &Source) -> Result<Fetched, FetchError> {
        let (headers, body) = match (self.kubernetes_of(source), source) {
            (Some(server), _) => self.get_from_kubernetes(server).await?,
            (None, Source::WithAuthorities(source, authorities)) => {
                let client = Arc::new(client().with_authorities(authorities));
                Self { client, ..self.clone() }.get_keys(source).await?
            }
            (None, source) => self.get_keys(source).await?,
        };
        Ok(Fetched { keys: Keys::read(&body).ok_or(FetchError::Keys)?, fresh: max_age(&headers) })
    }

    async fn get_keys(&self, source: &Source) -> Result<(HeaderMap, Bytes), FetchError> {
        match source {
            Source::Inline(_) | Source::WithAuthorities(..) => Err(FetchError::Keys),
            Source::Url(url) => self.get(url).await,
            Source::Discovered(issuer) => self.get(&self.discover(issuer).await?).await,
        }
    }

    async fn get_from_kubernetes(
        &self,
        server: &Kubernetes,
    ) -> Result<(HeaderMap, Bytes), FetchError> {
        let dir = &server.service_account_dir;
        // Read each time, because Kubernetes replaces it.
        let token =
            std::fs::read_to_string(dir.join("token")).map_err(FetchError::ServiceAccount)?;
        let value = HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let mut value =
            value.map_err(|error| FetchError::ServiceAccount(std::io::Error::other(error)))?;
        value.set_sensitive(true);
        let own = Self {
            client: Arc::new(client().direct()),
            ca_file: dir.join("ca.crt").to_string_lossy().into(),
            hosts: [ANY_HOST.to_owned()].into(),
            ..self.clone()
        };
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, value)]);
        own.send(Method::GET, &server.keys_url, headers, Bytes::new()).await
    }

    async fn discover(&self, issuer: &str) -> Result<String, FetchError> {
        let document = self.discovery_document(issuer).await?;
        let url = document.get("jwks_uri").and_then(Value::as_str);
        Ok(url.ok_or(FetchError::Discovery)?.to_owned())
    }

    /// Fetches the discovery document of an issuer. The caller limits the time.
    pub async fn discovery_document(&self, issuer: &str) -> Result<Map<String, Value>, FetchError> {
        let url = format!("{}{DISCOVERY}", issuer.trim_end_matches('/'));
        let (_, body) = self.get(&url).await?;
        let document = jwt::object(&body).ok_or(FetchError::Discovery)?;
        // Otherwise an issuer could provide keys for another one.
        if document.get("issuer").and_then(Value::as_str) != Some(issuer) {
            return Err(FetchError::Discovery);
        }
        Ok(document)
    }

    async fn get(&self, url: &str) -> Result<(HeaderMap, Bytes), FetchError> {
        self.send(Method::GET, url, HeaderMap::new(), Bytes::new()).await
    }

    /// Asks a UserInfo endpoint for the claims of a subject. The caller limits the time.
    pub async fn user_info(
        &self,
        url: &str,
        access_token: &str,
        subject: &str,
    ) -> Result<Map<String, Value>, FetchError> {
        let value = HeaderValue::try_from(format!("Bearer {access_token}"));
        let mut value = value.map_err(|_| FetchError::UserInfo)?;
        value.set_sensitive(true);
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, value)]);
        let (_, body) = self.send(Method::GET, url, headers, Bytes::new()).await?;

        // The access token could be that of somebody else (OpenID Connect Core 1.0, 5.3.2).
        let claims = jwt::object(&body);
        let claims = claims.filter(|claims| claims.get("sub").is_some_and(|sub| sub == subject));
        claims.ok_or(FetchError::UserInfo)
    }

    /// Sends a form and returns the body of the response. The caller limits the time.
    pub async fn post_form(
        &self,
        url: &str,
        authorization: Option<HeaderValue>,
        form: String,
    ) -> Result<Bytes, FetchError> {
        let mut headers = HeaderMap::new();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
        headers.insert(header::CONTENT_TYPE, kind);
        headers.extend(authorization.map(|value| (header::AUTHORIZATION, value)));
        let (_, body) = self.send(Method::POST, url, headers, form.into()).await?;
        Ok(body)
    }

    /// Sends a request to a URL, which must be allowed.
    async fn send(
        &self,
        method: Method,
        url: &str,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<(HeaderMap, Bytes), FetchError> {
        let allowed = self.allowed(url);
        let url = allowed.ok_or_else(|| FetchError::Url(first_chars(url, 200).into()))?;
        headers.insert(header::ACCEPT, HeaderValue::from_static(ACCEPTED));
        let response = self.client.request(method, &url, &self.ca_file, headers, body).await?;
        if response.status != StatusCode::OK {
            return Err(FetchError::Status(response.status, advice(&response)));
        }
        if response.is_truncated {
            return Err(FetchError::Body);
        }
        Ok((response.headers, response.body))
    }
}

/// Explains a refusal with fixed texts, because its body may repeat the request (RFC 6749, 5.2).
fn advice(response: &Response) -> &'static str {
    let body = jwt::object(&response.body).unwrap_or_default();
    match body.get("error").and_then(Value::as_str) {
        // Keycloak sends the second code for a wrong secret.
        Some("invalid_client" | "unauthorized_client") => {
            "; the provider rejects the client: check `client-id`, and whether the secret in `client-secret-file` has expired"
        }
        Some("invalid_grant") => "; the code has expired, or was used before: sign in again",
        _ if response.status.is_redirection() => "; redirects are not followed",
        _ => "",
    }
}

fn client() -> Client {
    Client::new(TIMEOUT).with_body_limit(ISSUER_KEYS_BYTES_MAX)
}

/// Kubernetes serves the keys of its issuer only as a set of keys (RFC 7517), and everybody else as JSON.
const ACCEPTED: &str = "application/jwk-set+json, application/json";

/// Returns the `max-age` of `Cache-Control`, or zero for `no-store` and `no-cache`.
fn max_age(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get(header::CACHE_CONTROL)?.to_str().ok()?;
    let mut parts = value.split(',').map(|part| part.trim().to_ascii_lowercase());
    if value.contains("no-store") || value.contains("no-cache") {
        return Some(Duration::ZERO);
    }
    let seconds = parts.find_map(|part| part.strip_prefix("max-age=")?.parse().ok());
    seconds.map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    fn fetch(hosts: &[&str]) -> Fetch {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        Fetch::new("", &hosts)
    }

    #[test]
    fn production_mode_allows_only_listed_hosts_and_those_of_identity_providers() {
        let allowed = |mode: &str, listed: &[&str]| {
            let mut settings = Settings { mode: mode.into(), ..Settings::default() };
            settings.access.jwt_key_hosts = listed.iter().map(|host| (*host).to_owned()).collect();
            let provider = "name = 'a'\nissuer = 'https://login.example'\nclient-id = 'b'";
            settings.console.providers.push(toml::from_str(provider).unwrap());
            let fetch = Fetch::from_settings(&settings).unwrap();
            [
                "https://idp.example/keys",
                "http://127.0.0.1:1/internal",
                "https://login.example/keys",
            ]
            .map(|url| fetch.allowed(url).is_some())
        };
        assert_eq!(allowed("production", &[]), [false, false, true]);
        assert_eq!(allowed("production", &["IDP.example"]), [true, false, true]);
        assert_eq!(allowed("production", &["*"]), [true, true, true]);
        assert_eq!(allowed("development", &[]), [true, true, true]);
        assert_eq!(allowed("development", &["idp.example"]), [true, false, true]);
    }

    /// Starts a server that sends the result of `answer` for the first line of each request.
    async fn source(answer: impl Fn(&str) -> Vec<u8> + Send + 'static) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 4096];
                let read = stream.read(&mut request).await.unwrap();
                let text = String::from_utf8_lossy(request.split_at(read).0).into_owned();
                let first = text.lines().next().unwrap_or_default();
                let _ = stream.write_all(&answer(first)).await;
            }
        });
        format!("http://{address}")
    }

    fn ok(more: &str, body: &str) -> Vec<u8> {
        let length = body.len();
        format!("HTTP/1.1 200 OK\r\n{more}content-length: {length}\r\n\r\n{body}").into_bytes()
    }

    async fn from(url: &str) -> Result<Fetched, FetchError> {
        fetch(&[ANY_HOST]).keys(&Source::Url(url.into())).await
    }

    #[tokio::test]
    async fn the_lifetime_of_keys_is_read_from_the_response() {
        let url = source(|_| ok("cache-control: public, max-age=120\r\n", r#"{"keys":[]}"#)).await;
        let fetched = from(&url).await.unwrap();
        assert_eq!(fetched.fresh, Some(Duration::from_secs(120)));
        let elsewhere = fetch(&["idp.example"]).keys(&Source::Url(url.into())).await;
        assert!(matches!(elsewhere, Err(FetchError::Url(_))));
    }

    #[tokio::test]
    async fn invalid_responses_of_an_issuer_are_errors() {
        let redirect = b"HTTP/1.1 302 Found\r\nlocation: http://127.0.0.1/\r\n\r\n".to_vec();
        let large = ok("", &" ".repeat(ISSUER_KEYS_BYTES_MAX + 1));
        let endless = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n10000\r\n".to_vec();
        let endless = [endless, vec![b' '; 1 << 20]].concat();
        let head = [b"HTTP/1.1 200 OK\r\nx: ".to_vec(), vec![b'a'; 1 << 20]].concat();
        let cases = [
            redirect,
            large,
            endless,
            head,
            b"rubbish\r\n\r\n".to_vec(),
            ok("", r#"{"keys":{}}"#),
            ok("", r#"{"keys":[],"keys":[]}"#),
        ];
        for (number, answer) in cases.into_iter().enumerate() {
            let url = source(move |_| answer.clone()).await;
            assert!(from(&url).await.is_err(), "case {number}");
        }
        assert!(from("http://idp.example/keys").await.is_err());
        assert!(from("file:///etc/passwd").await.is_err());
    }

    #[tokio::test]
    async fn a_discovery_document_is_only_valid_for_its_own_issuer() {
        let keys = source(|_| ok("", r#"{"keys":[]}"#)).await;
        let name = std::sync::Arc::new(parking_lot::Mutex::new(String::new()));
        let (issuer_name, place) = (Arc::clone(&name), keys.clone());
        let issuer = source(move |first| {
            let found = first.starts_with("GET /.well-known/openid-configuration ");
            let requester = issuer_name.lock().clone();
            let document = format!(r#"{{"issuer":"{requester}","jwks_uri":"{place}/k"}}"#);
            ok("", if found { &document } else { "" })
        })
        .await;
        let ask =
            || async { fetch(&[ANY_HOST]).keys(&Source::Discovered(issuer.clone().into())).await };
        *name.lock() = "https://another".into();
        assert!(matches!(ask().await, Err(FetchError::Discovery)));
        name.lock().clone_from(&issuer);
        assert!(ask().await.is_ok());
    }
}

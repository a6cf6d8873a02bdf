//! Ports for flags: they serve only the protocols of feature flags, with defaults for clients that can set neither a path
//! nor credentials.
//!
//! ```text
//!   --flagd-application, --flagd-environment    the flags, unless the request selects others
//!   --flagd-tenant                              the tenant, unless the credentials or the request name it
//!   --flagd-token-file                          the credentials of requests without their own
//! ```
//!
//! The defaults are headers, so that nothing behind the port distinguishes its requests from others.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_member::authn::credentials::TOKEN_KEY;
use meridian_member::context::TENANT_KEY;
use meridian_member::settings::flags::Flags;
use meridian_member::threads::block_in_place;
use parking_lot::Mutex;

/// The flags of requests whose selector leaves something open. Ports for flags add it.
pub const DEFAULT_FLAGS: &str = "meridian-default-flags";

/// How long a token is used before its file is read again.
const TOKEN_USE: Duration = Duration::from_secs(10);

/// The beginnings of the paths that the ports serve.
const PATHS: [&str; 8] = [
    "/flagd.",
    "/flags/",
    "/ofrep/",
    "/grpc.health.v1.Health/",
    "/healthz",
    "/livez",
    "/readyz",
    "/version",
];

/// The paths and defaults of the ports for flags.
pub struct FlagsPort {
    flags: Option<HeaderValue>,
    tenant: Option<HeaderValue>,
    token: Option<TokenFile>,
}

impl FlagsPort {
    /// Fails if the file with the token cannot be used.
    pub fn new(settings: &Flags) -> Result<Self, String> {
        let Flags { application, environment, tenant, token_file, .. } = settings;
        let header = |text: &str| HeaderValue::from_str(text).ok();
        let token = (!token_file.is_empty()).then(|| TokenFile::open(token_file.into()));
        Ok(Self {
            flags: header(&format!("{application}/{environment}")),
            tenant: header(tenant).filter(|tenant| !tenant.is_empty()),
            token: token.transpose()?,
        })
    }

    /// The response to a request for anything else than flags.
    pub fn reject(path: &str, is_grpc: bool) -> Option<Response<Body>> {
        if PATHS.iter().any(|known| path.starts_with(known)) {
            return None;
        }
        if is_grpc {
            let message = "this port serves only feature flags";
            return Some(tonic::Status::unimplemented(message).into_http());
        }
        let mut response = Response::new(Body::from("this port serves only feature flags\n"));
        *response.status_mut() = StatusCode::NOT_FOUND;
        Some(response)
    }

    /// Adds the defaults to a request. With `has_identity`, it does not get the credentials of the port.
    pub fn add_defaults(&self, headers: &mut HeaderMap, has_identity: bool) {
        let has_credentials = has_identity
            || [TOKEN_KEY, header::AUTHORIZATION.as_str(), "x-api-key"]
                .iter()
                .any(|name| headers.contains_key(*name));
        if !has_credentials && let Some(token) = self.token.as_ref().map(TokenFile::header) {
            headers.insert(header::AUTHORIZATION, token);
        }
        for (name, value) in [(DEFAULT_FLAGS, &self.flags), (TENANT_KEY, &self.tenant)] {
            if let Some(value) = value {
                headers.entry(name).or_insert_with(|| value.clone());
            }
        }
    }
}

/// A token in a file, which can be replaced at any time.
struct TokenFile {
    path: PathBuf,
    current: Mutex<(HeaderValue, Instant)>,
}

impl TokenFile {
    fn open(path: PathBuf) -> Result<Self, String> {
        let header = read_token(&path)?;
        let current = Mutex::new((header, Instant::now()));
        Ok(Self { path, current })
    }

    fn header(&self) -> HeaderValue {
        let mut current = self.current.lock();
        if current.1.elapsed() >= TOKEN_USE {
            current.1 = Instant::now();
            match block_in_place(|| read_token(&self.path)) {
                Ok(header) => current.0 = header,
                Err(error) => {
                    tracing::warn!(error, "using the previous token of the port for flags");
                }
            }
        }
        current.0.clone()
    }
}

fn read_token(path: &Path) -> Result<HeaderValue, String> {
    let flag = "--flagd-token-file";
    let text = std::fs::read_to_string(path);
    let text = text.map_err(|error| format!("{flag}: {}: {error}", path.display()))?;
    let header = HeaderValue::from_str(&format!("Bearer {}", text.trim()));
    let mut header = header.map_err(|_| format!("{flag}: {} has no token", path.display()))?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn the_defaults_of_a_port_do_not_replace_those_of_the_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "mrd_t_1\n").unwrap();
        let port = FlagsPort::new(&Flags {
            application: "checkout".into(),
            token_file: file.path().display().to_string(),
            ..Flags::default()
        });
        let port = port.unwrap();
        let mut headers = HeaderMap::new();
        port.add_defaults(&mut headers, false);
        assert_eq!(headers["authorization"], "Bearer mrd_t_1");
        assert_eq!(headers[DEFAULT_FLAGS], "checkout/");
        assert!(!headers.contains_key(TENANT_KEY));

        let mut own = HeaderMap::new();
        own.insert("x-api-key", HeaderValue::from_static("mine"));
        port.add_defaults(&mut own, false);
        assert!(!own.contains_key("authorization"));
        let mut page = HeaderMap::new();
        port.add_defaults(&mut page, true);
        assert!(!page.contains_key("authorization"));
    }

    #[test]
    fn the_port_serves_only_flags() {
        for path in ["/flagd.sync.v1.FlagSyncService/SyncFlags", "/ofrep/v1/events", "/readyz"] {
            assert!(FlagsPort::reject(path, true).is_none(), "{path}");
        }
        for path in ["/etcdserverpb.KV/Range", "/v1/config", "/metrics", "/ui/"] {
            assert!(FlagsPort::reject(path, false).is_some(), "{path}");
        }
        let missing = Flags { token_file: "/missing".into(), ..Flags::default() };
        assert!(FlagsPort::new(&missing).is_err_and(|error| error.contains("--flagd-token-file")));
    }
}

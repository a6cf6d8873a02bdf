//! How a process reaches services outside of the cluster: through which [proxy](Proxies), and with which certificate authorities.
//!
//! Both are properties of the network around the process, and not of a feature. So there is one [`Outbound`] for the process, and no
//! HTTP client can be built without it by mistake. A member [installs](Settings::install) its settings; commands use the variables
//! of the same settings.
//!
//! This crate decides how a request travels, and never whether it may be sent. Connections between members do not use it.

mod authorities;
mod proxies;

use std::fmt;
use std::sync::{Arc, OnceLock};

use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};

pub use self::authorities::add_authorities;
pub use self::proxies::Proxies;

static CURRENT: OnceLock<Result<Outbound, String>> = OnceLock::new();

/// The section `[outbound]` of the settings of a member.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Settings {
    /// The URL of the proxy, which may contain a password; empty: those of `HTTPS_PROXY` and `HTTP_PROXY`.
    pub proxy: String,
    /// Domains, addresses and ranges that are reached directly; empty: those of `NO_PROXY`.
    pub no_proxy: Vec<String>,
    /// Certificate authorities in PEM that are trusted in addition to those of the system.
    pub ca_file: String,
}

impl Settings {
    /// Makes these the settings of the process, unless it has some already. The error names the flag.
    pub fn install(&self) -> Result<(), String> {
        let outbound = self.resolve()?;
        CURRENT.get_or_init(|| Ok(outbound));
        Ok(())
    }

    fn resolve(&self) -> Result<Outbound, String> {
        let proxies = Proxies::new(&self.proxy, &self.no_proxy, &variable)?;
        let outbound = Outbound { proxies, ca_file: self.ca_file.clone() };
        outbound.private_authorities()?;
        Ok(outbound)
    }

    fn from_variables() -> Self {
        Self {
            proxy: variable("MERIDIAN_OUTBOUND_PROXY").unwrap_or_default(),
            no_proxy: variable("MERIDIAN_OUTBOUND_NO_PROXY").into_iter().collect(),
            ca_file: variable("MERIDIAN_OUTBOUND_CA_FILE").unwrap_or_default(),
        }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("no_proxy", &self.no_proxy)
            .field("ca_file", &self.ca_file)
            .finish_non_exhaustive()
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The checked settings of this process.
pub struct Outbound {
    pub proxies: Proxies,
    ca_file: String,
}

impl Outbound {
    /// Fails if no settings were installed, and a variable is not valid.
    pub fn current() -> Result<&'static Self, String> {
        CURRENT.get_or_init(|| Settings::from_variables().resolve()).as_ref().map_err(Clone::clone)
    }

    /// Reads the authorities of the system and those of the settings. There may be none.
    pub fn authorities(&self) -> Result<RootCertStore, String> {
        let mut roots = self.private_authorities()?;
        // The store of a system may contain certificates that rustls does not support.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Ok(roots)
    }

    fn private_authorities(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        if !self.ca_file.is_empty() {
            add_authorities(&mut roots, self.ca_file.as_ref())
                .map_err(|what| format!("--outbound-ca-file: {what}"))?;
        }
        Ok(roots)
    }

    /// The base of an HTTP client that uses the proxies and trusts these authorities. It follows no redirects: only the settings
    /// determine where requests go.
    pub fn client(&self, authorities: RootCertStore) -> reqwest::ClientBuilder {
        let tls = tls_settings(authorities);
        let builder = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
        self.proxies
            .configure(builder.tls_backend_preconfigured(tls).user_agent("meridian").http1_only())
    }

    /// Says why a request to `target` got no response, and which setting may help. The text does not contain the URL, whose path or
    /// query can be a credential.
    pub fn explain(&self, target: &http::Uri, error: &dyn std::error::Error) -> String {
        if let Err(refusal) = self.proxies.check(target) {
            return refusal;
        }

        let mut cause = error;
        while let Some(source) = cause.source() {
            cause = source;
        }

        // The HTTP library does not export the types of these errors.
        let cause = match cause.to_string() {
            text if text.contains("UnknownIssuer") => {
                format!("{text}; a private authority belongs in --outbound-ca-file")
            }
            text if text.contains("proxy authorization required") => {
                "the proxy demands a valid user and password in its URL".into()
            }
            text if text.contains("tunnel error: unsuccessful") => {
                "the proxy refuses the password or the host, or cannot reach it".into()
            }
            text if text.contains("lookup address") && self.proxies.of(target).is_none() => {
                format!("{text}; behind a proxy, set MERIDIAN_OUTBOUND_PROXY")
            }
            text => text,
        };
        cause + &self.proxies.remark(target)
    }
}

/// The TLS settings of a client that trusts these authorities, and has no certificate.
#[expect(clippy::expect_used, reason = "the default provider supports the default versions")]
pub fn tls_settings(authorities: impl Into<Arc<RootCertStore>>) -> ClientConfig {
    ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the provider has cipher suites for TLS 1.2 and 1.3")
        .with_root_certificates(authorities.into())
        .with_no_client_auth()
}

//! A client from the environment variables `MERIDIAN_*`, which all SDKs and the command line share.
//!
//! An empty variable counts as absent.

use std::path::PathBuf;
use std::time::Duration;

use meridian_runtime::task;

use crate::connect::{Client, WeakClient};
use crate::error::{Error, Result};
use crate::locality::Locality;
use crate::options::{Options, Tls};

const OPERATION: &str = "connect";
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:2379";
/// How often the files with certificates are read.
const FILES_INTERVAL: Duration = Duration::from_secs(1);

/// The settings with which [`Client::config`] begins.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConfigDefaults {
    pub(crate) environment: String,
    pub(crate) region: String,
    pub(crate) cache: Option<PathBuf>,
}

#[derive(Clone)]
struct CertificateFiles {
    ca: Option<PathBuf>,
    /// The client's certificate and its key.
    identity: Option<(PathBuf, PathBuf)>,
}

impl CertificateFiles {
    /// `None` if no variable names a file.
    fn named(path: impl Fn(&str) -> Option<PathBuf>) -> Result<Option<Self>> {
        let (ca, cert, key) = (path("CACERT"), path("CERT"), path("KEY"));
        if cert.is_some() != key.is_some() {
            let text = "set both MERIDIAN_CERT and MERIDIAN_KEY, or neither";
            return Err(Error::misuse(OPERATION, text));
        }
        let identity = cert.zip(key);
        Ok((ca.is_some() || identity.is_some()).then_some(Self { ca, identity }))
    }

    /// Blocks.
    fn read(&self) -> Result<Tls> {
        let read = |variable: &str, file: &PathBuf| {
            std::fs::read(file).map_err(|error| {
                let text = format!("MERIDIAN_{variable}: cannot read {}: {error}", file.display());
                Error::misuse(OPERATION, text).with_source(error)
            })
        };
        let mut tls = Tls::default();
        if let Some(ca) = &self.ca {
            tls.ca = read("CACERT", ca)?;
        }
        if let Some((cert, key)) = &self.identity {
            tls.identity = Some((read("CERT", cert)?, read("KEY", key)?));
        }
        Ok(tls)
    }

    /// Uses new certificates soon after they are in the files.
    async fn follow(self, client: WeakClient, mut used: Tls) {
        loop {
            tokio::time::sleep(FILES_INTERVAL).await;
            let files = self.clone();
            let found = task::spawn_blocking(move || files.read()).await;
            let Some(client) = client.upgrade() else {
                return;
            };
            // Files that are being replaced are missing, or do not fit together yet.
            if let Ok(Ok(found)) = found
                && found != used
                && client.replace_tls(&found).is_ok()
            {
                used = found;
            }
        }
    }
}

impl Client {
    /// Creates a client from environment variables. Like [`Client::lazy`], it needs no member to start, and must be called within a
    /// tokio runtime.
    ///
    /// | variable | meaning |
    /// |---|---|
    /// | `MERIDIAN_ENDPOINTS` | members or an agent, separated by commas; by default `http://127.0.0.1:2379` |
    /// | `MERIDIAN_TOKEN_FILE`, `MERIDIAN_TOKEN` | the token |
    /// | `MERIDIAN_CACERT`, `MERIDIAN_CERT`, `MERIDIAN_KEY` | files with certificates |
    /// | `MERIDIAN_TENANT` | the tenant |
    /// | `MERIDIAN_REGION`, `MERIDIAN_ZONE` | where the program runs, for [`Client::near`] |
    /// | `MERIDIAN_ENVIRONMENT`, `MERIDIAN_REGION`, `MERIDIAN_CACHE` | defaults of [`Client::config`] and [`Client::flags`]; the cache also of [`Client::secret_live`] and [`Client::live_keys`] |
    ///
    /// Replaced files are used without a restart. When this client and its values are dropped, it sends
    /// the last usage of flags and, except in a panic, reports that the process has ended normally.
    pub fn from_env() -> Result<Self> {
        Self::from_env_with(Options::default())
    }

    /// Like [`Client::from_env`], with options. They take precedence over the variables.
    pub fn from_env_with(options: Options) -> Result<Self> {
        Self::from_variables(options, |name| std::env::var(format!("MERIDIAN_{name}")).ok())
    }

    /// `read` gets the name of a variable without `MERIDIAN_`.
    fn from_variables(mut options: Options, read: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let variable = |name: &str| read(name).filter(|value| !value.is_empty());
        let path = |name: &str| variable(name).map(PathBuf::from);
        let token_file = path("TOKEN_FILE").filter(|_| options.token.is_none());
        // A Secret of Kubernetes that was made from a file ends with a line feed.
        options.token = options.token.or_else(|| Some(variable("TOKEN")?.trim().to_owned()));
        options.tenant = options.tenant.or_else(|| variable("TENANT"));
        let files = if options.tls.is_none() { CertificateFiles::named(path)? } else { None };
        if let Some(files) = &files {
            options.tls = Some(files.read()?);
        }
        let followed = files.zip(options.tls.clone());
        let endpoints = variable("ENDPOINTS").unwrap_or_else(|| DEFAULT_ENDPOINT.into());
        let endpoints = endpoints.split(',').filter(|endpoint| !endpoint.trim().is_empty());
        let mut client = Self::lazy(endpoints, options)?;
        if let Some(region) = variable("REGION") {
            client =
                client.near(Locality::region(region).zone(variable("ZONE").unwrap_or_default()));
        }
        let _ = client.inner().config_defaults.set(ConfigDefaults {
            environment: variable("ENVIRONMENT").unwrap_or_default(),
            region: variable("REGION").unwrap_or_default(),
            cache: path("CACHE"),
        });
        if let Some((files, used)) = followed {
            task::spawn(files.follow(client.downgrade(), used));
        }
        match token_file {
            Some(file) => client.with_token_file(file),
            None => Ok(client),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// A client that sends nothing.
    fn client(options: Options, variables: &[(&str, &str)]) -> Result<Client> {
        Client::from_variables(Options { probe_interval: None, ..options }, |name| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[tokio::test]
    async fn options_take_precedence_over_variables() {
        let variables = [
            ("ENDPOINTS", "127.0.0.1:1, 127.0.0.1:2,"),
            ("TENANT", "acme"),
            ("TOKEN_FILE", "/no/such/token"),
            ("ENVIRONMENT", "prod"),
            ("CACHE", ""),
        ];
        let options = Options { token: Some("own".into()), ..Options::default() };
        let client = client(options, &variables).unwrap();
        assert_eq!(client.endpoints(), ["http://127.0.0.1:1", "http://127.0.0.1:2"]);
        let options = &client.inner().options;
        assert_eq!(options.tenant.as_deref(), Some("acme"));
        assert_eq!(options.token.as_deref(), Some("own"));
        let other = client.with_endpoints(["127.0.0.1:3"]).unwrap();
        let defaults = other.inner().config_defaults.get().unwrap();
        assert_eq!(defaults.environment, "prod");
        assert!(defaults.cache.is_none());
    }

    #[tokio::test]
    async fn errors_name_the_variable() {
        for (name, expected) in [("CACERT", "MERIDIAN_CACERT"), ("CERT", "MERIDIAN_KEY")] {
            let variables = [("ENDPOINTS", "127.0.0.1:1"), (name, "/no/such/file")];
            let error = client(Options::default(), &variables).unwrap_err();
            assert!(error.message().contains(expected), "{error}");
        }
    }
}

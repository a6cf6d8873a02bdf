//! Settings of ports that serve only feature flags, for clients of flagd and OpenFeature.

use meridian_store::name::{TenantName, is_name};
use serde::{Deserialize, Serialize};

use super::Settings;
use super::check::{ListenAddress, parse_listen_address};
use super::mode::is_loopback;

/// Ports that serve only feature flags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Flags {
    /// The URLs to listen on. flagd uses the ports 8013 for evaluation, 8015 for definitions and 8016 for OFREP.
    pub listen_urls: Vec<String>,
    /// The application of requests that select none.
    pub application: String,
    /// The environment of requests that select none; empty: the defaults of all environments.
    pub environment: String,
    /// The tenant of requests that neither name one nor have credentials; empty: `default`.
    pub tenant: String,
    /// A file with an API token for requests without credentials; empty: they have none.
    pub token_file: String,
}

impl Flags {
    /// Validates the settings.
    pub(super) fn check(&self, settings: &Settings) -> Result<(), String> {
        let names = [
            ("flagd-application", &self.application, is_name(&self.application)),
            ("flagd-environment", &self.environment, is_name(&self.environment)),
            ("flagd-tenant", &self.tenant, TenantName::new(&self.tenant).is_ok()),
        ];
        for (flag, name, is_valid) in names {
            if !name.is_empty() && !is_valid {
                return Err(format!("--{flag}: {name:?} is not a valid name"));
            }
        }
        let has_no_port = self.listen_urls.is_empty();
        if has_no_port && *self != Self::default() {
            return Err("the settings of flagd need --listen-flagd-urls".into());
        }
        for url in &self.listen_urls {
            let address = parse_listen_address(url).map_err(|error| error.to_string())?;
            let client = &settings.client;
            if address.is_secure() && !client.tls.is_on() && !client.uses_auto_tls() {
                return Err(format!("--listen-flagd-urls: {url} needs --cert-file and --key-file"));
            }
            let is_local = match &address {
                ListenAddress::Network(address) => is_loopback(&address.host),
                ListenAddress::Unix(..) => true,
            };
            if settings.is_production() && !address.is_secure() && !is_local {
                return Err(format!(
                    "--listen-flagd-urls: {url} must be https:// or a local address with --mode production"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_reported_with_their_flag() {
        let load = |given: &[(&'static str, &str)]| {
            let given = given.iter().map(|(flag, value)| (*flag, (*value).to_owned()));
            let given: Vec<_> = given.collect();
            Settings::load(None, &given).map_err(|error| error.to_string())
        };
        let url = ("listen-flagd-urls", "http://0.0.0.0:8013,http://0.0.0.0:8015");
        assert!(load(&[url, ("flagd-application", "checkout")]).is_ok());
        for (given, named) in [
            (vec![("flagd-application", "checkout")], "--listen-flagd-urls"),
            (vec![url, ("flagd-environment", "a/b")], "--flagd-environment"),
            (vec![url, ("flagd-tenant", "A B")], "--flagd-tenant"),
            (vec![("listen-flagd-urls", "https://localhost:1")], "--cert-file"),
            (vec![("listen-flagd-urls", "localhost:1")], "http://"),
        ] {
            let error = load(&given).err().unwrap_or_default();
            assert!(error.contains(named), "{error}");
        }
    }
}

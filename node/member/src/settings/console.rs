//! Settings of the web console: whether it is served, and the identity providers for signing in.
//!
//! Providers can only be set in the file. All members need the same ones, because another member may serve the second half
//! of a sign-in.

use std::collections::BTreeSet;

use meridian_store::access::trust::is_fetchable;
use meridian_store::name::TenantName;
use serde::{Deserialize, Serialize};

/// Maximum number of identity providers.
const PROVIDERS_MAX: usize = 32;

/// The web console.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Console {
    /// Whether this member serves the console at `/ui/`.
    pub enabled: bool,
    /// A directory with the built files of a console, for its development; empty: those in the program.
    pub dir: String,
    /// The URL under which people reach the members, without `/ui`; empty: the first advertised URL for clients.
    pub public_url: String,
    /// The identity providers for signing in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub providers: Vec<IdentityProvider>,
}

impl Default for Console {
    fn default() -> Self {
        Self { enabled: true, dir: String::new(), public_url: String::new(), providers: vec![] }
    }
}

/// An OpenID Connect provider. The tenant must trust its issuer, and accept the client ID as an audience.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct IdentityProvider {
    /// The name on the sign-in page.
    pub name: String,
    /// The tenant to which its users sign in.
    #[serde(default = "default_tenant")]
    pub tenant: String,
    /// The URL of the issuer; its discovery document has the other URLs.
    pub issuer: String,
    pub client_id: String,
    /// The file with the client secret; empty: a public client.
    #[serde(default)]
    pub client_secret_file: String,
    /// The requested scopes.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
}

fn default_tenant() -> String {
    TenantName::DEFAULT.into()
}

fn default_scopes() -> Vec<String> {
    vec!["openid".into(), "profile".into()]
}

impl Console {
    /// Validates the settings.
    pub fn check(&self) -> Result<(), String> {
        let url = &self.public_url;
        let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
        let is_plain =
            |text: &str| text.bytes().all(|b| b.is_ascii_graphic() && !b"?#<>|@\"".contains(&b));
        if !url.is_empty() && !host.is_some_and(|host| !host.is_empty() && is_plain(host)) {
            return Err("console.public-url must be a URL such as https://config.example.com, without a query".into());
        }
        if self.providers.len() > PROVIDERS_MAX {
            return Err(format!("console.providers: the maximum is {PROVIDERS_MAX} providers"));
        }
        let mut names = BTreeSet::new();
        for provider in &self.providers {
            let name = &provider.name;
            let wrong = |what: &str| Err(format!("console.providers {name:?}: {what}"));
            if name.trim().is_empty() || !names.insert((name, &provider.tenant)) {
                return wrong("the name must be unique and not empty");
            }
            if TenantName::new(&provider.tenant).is_err() {
                return wrong("tenant is not a tenant name");
            }
            if !is_fetchable(&provider.issuer) {
                return wrong("issuer must be an https:// URL, or http:// on this host");
            }
            if provider.client_id.is_empty() {
                return wrong("it needs a client-id");
            }
            if !provider.scopes.iter().any(|scope| scope == "openid") {
                return wrong("scopes must contain openid");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn read(text: &str) -> Result<Console, String> {
        let console: Console = toml::from_str(text).map_err(|error| error.to_string())?;
        console.check()?;
        Ok(console)
    }

    #[test]
    fn a_provider_needs_an_issuer_and_a_client() {
        let valid =
            "[[providers]]\nname = \"Okta\"\nissuer = \"https://idp.example\"\nclient-id = \"m\"\n";
        let console = read(valid).unwrap();
        let provider = console.providers.first().unwrap();
        assert_eq!(provider.tenant, "default");
        assert_eq!(provider.scopes, ["openid", "profile"]);
        for (from, to, named) in [
            ("\"Okta\"", "\"\"", "name"),
            ("https://idp.example", "http://idp.example", "issuer"),
            ("client-id = \"m\"", "client-id = \"\"", "client-id"),
            ("client-id", "scopes = []\nclient-id", "openid"),
            ("client-id", "tenant = \"A B\"\nclient-id", "tenant"),
            ("client-id", "client-secret = \"x\"\nclient-id", "client-secret"),
        ] {
            let error = read(&valid.replace(from, to)).unwrap_err();
            assert!(error.contains(named), "{error}");
        }
        assert!(read(&format!("{valid}{valid}")).is_err());
    }
}

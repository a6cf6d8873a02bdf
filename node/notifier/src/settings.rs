//! Settings of endpoints, `[[endpoints]]`.
//!
//! They can only be set in the file of a member. No flag, variable or API adds one, so that only operators decide where the
//! cluster sends requests. All members need the same endpoints, because the current leader sends the requests.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use meridian_core::name::TenantName;
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::url::Url;
use crate::{Failure, secret_file};

/// The maximum number of endpoints of a member.
const ENDPOINTS_MAX: usize = 10_000;
/// The longest name of an endpoint, in bytes.
const NAME_BYTES_MAX: usize = 63;
/// The maximum number of further headers of an endpoint.
const HEADERS_MAX: usize = 16;
/// In `tenants`: all of them.
const ALL: &str = "*";

/// A service outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Endpoint {
    /// The name by which documents refer to it, unique for each tenant.
    pub name: String,
    pub kind: Kind,
    /// Where the service is; for Alertmanager the URLs of all instances, separated by spaces. For Slack and Teams empty if the
    /// URL is in the secret file.
    #[serde(default)]
    pub url: String,
    /// The user for the secret; empty: the secret is a token.
    #[serde(default)]
    pub user: String,
    /// The file with the password, token, key or URL. Other users must not have access to it.
    #[serde(default)]
    pub secret_file: String,
    /// The file with the secret by which the service authenticates its own requests to the members, for acknowledgements that
    /// are made there; empty: it sends none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub events_secret_file: String,
    /// Certificate authorities of the service, PEM; empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
    /// Further headers of requests to Prometheus or Alertmanager, such as `X-Scope-OrgID` for Mimir.
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    pub headers: Headers,
    /// The tenants that can use it; `*`: all tenants.
    #[serde(default = "default_tenants")]
    pub tenants: Vec<String>,
    /// Whether members notify it if the cluster has no leader.
    #[serde(default)]
    pub emergency: bool,
    /// The sender of e-mail.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub from: String,
    /// The name with which members greet the mail server; empty: the host of their advertised URL, or their address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hello: String,
    /// The possible recipients of e-mail. `*@example.com`: everybody there whom a document names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
}

/// Headers by name. Their values can be credentials, so `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headers(BTreeMap<String, String>);

impl std::fmt::Debug for Headers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Headers {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn parse(&self) -> Result<HeaderMap, String> {
        const OWN: [&str; 7] = [
            "authorization",
            "connection",
            "content-length",
            "content-type",
            "host",
            "transfer-encoding",
            "user-agent",
        ];
        if self.0.len() > HEADERS_MAX {
            return Err(format!("the maximum is {HEADERS_MAX} `headers`"));
        }
        let mut headers = HeaderMap::new();
        for (text, value) in &self.0 {
            let parsed = HeaderName::try_from(text).ok().zip(HeaderValue::try_from(value).ok());
            let invalid = || format!("the name or the value of the header {text:?} is not valid");
            let (name, mut value) = parsed.ok_or_else(invalid)?;
            if OWN.contains(&name.as_str()) {
                return Err(format!(
                    "members set the header {name} themselves; a token belongs into the `secret-file`"
                ));
            }
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        Ok(headers)
    }
}

fn default_tenants() -> Vec<String> {
    vec![TenantName::DEFAULT.into()]
}

/// The interface of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The HTTP API of Prometheus, for queries.
    Prometheus,
    /// An HTTP service of the operator that receives signed requests.
    Webhook,
    Alertmanager,
    /// The Events API, version 2.
    Pagerduty,
    JiraServiceManagement,
    /// An incoming webhook.
    Slack,
    /// A workflow that receives webhook requests.
    Teams,
    /// A server for outgoing mail.
    Email,
}

impl Endpoint {
    /// Whether a tenant can use this endpoint.
    pub fn is_for(&self, tenant: &str) -> bool {
        let mut tenants = self.tenants.iter();
        tenants.any(|known| known == tenant || known == ALL)
    }

    /// The URL of an HTTP service.
    pub fn http_url(&self) -> Result<Url, Failure> {
        let invalid = |place: &str| {
            let name = &self.name;
            Failure::Setting(format!("endpoint {name}: {place} is not a valid URL"))
        };
        if self.url.is_empty() {
            let text = secret_file::read_text(&self.secret_file)?;
            return Url::parse(&text).ok_or_else(|| invalid(&self.secret_file));
        }
        Url::parse(&self.url).ok_or_else(|| invalid("`url`"))
    }

    /// The URLs of all instances of a service.
    pub fn http_urls(&self) -> Result<Vec<Url>, Failure> {
        let urls = self.url.split_whitespace().map(Url::parse);
        let urls: Option<Vec<Url>> = urls.collect();
        let urls = urls.filter(|urls| !urls.is_empty());
        let name = &self.name;
        urls.ok_or_else(|| Failure::Setting(format!("endpoint {name}: `url` is not valid")))
    }

    /// The recipients of a message that a document addresses to `to`; empty: to those of the settings.
    pub fn recipients(&self, to: &str) -> Vec<String> {
        if to.is_empty() {
            let fixed = self.to.iter().filter(|address| !address.starts_with('*'));
            return fixed.cloned().collect();
        }
        let domain = to.split_once('@').map(|(_, domain)| format!("*@{domain}"));
        let is_allowed = |allowed: &String| allowed == to || domain.as_ref() == Some(allowed);
        let is_address = is_mail_address(to) && !to.starts_with('*');
        let is_allowed = is_address && self.to.iter().any(is_allowed);
        is_allowed.then(|| to.to_owned()).into_iter().collect()
    }

    /// The headers of the settings, with the password or the token.
    pub fn request_headers(&self) -> Result<HeaderMap, Failure> {
        let mut headers = self.headers.parse().map_err(Failure::Setting)?;
        headers.extend(self.authorization()?.map(|value| (header::AUTHORIZATION, value)));
        Ok(headers)
    }

    /// The value of the header `authorization` for services with a password or a token; `None` without a secret file.
    pub fn authorization(&self) -> Result<Option<HeaderValue>, Failure> {
        if self.secret_file.is_empty() {
            return Ok(None);
        }
        let secret = secret_file::read_text(&self.secret_file)?;
        let value = if self.user.is_empty() {
            format!("Bearer {}", *secret)
        } else {
            let login = format!("{}:{}", self.user, *secret);
            format!("Basic {}", STANDARD.encode(login))
        };
        let value = HeaderValue::try_from(value).map_err(|_| Failure::Secret {
            path: self.secret_file.clone(),
            what: "the file contains characters that cannot be sent in a header".into(),
        });
        let mut value = value?;
        value.set_sensitive(true);
        Ok(Some(value))
    }

    fn check(&self) -> Result<(), String> {
        let needs_secret = match self.kind {
            Kind::Prometheus | Kind::Alertmanager | Kind::Email => !self.user.is_empty(),
            Kind::Slack | Kind::Teams => self.url.is_empty(),
            Kind::Webhook | Kind::Pagerduty | Kind::JiraServiceManagement => true,
        };
        if needs_secret && self.secret_file.is_empty() {
            return Err("it needs a secret-file".into());
        }
        let has_events = matches!(self.kind, Kind::Pagerduty | Kind::JiraServiceManagement);
        if !self.events_secret_file.is_empty() && !has_events {
            return Err(
                "only PagerDuty and Jira Service Management have an `events-secret-file`".into()
            );
        }
        let has_headers = matches!(self.kind, Kind::Prometheus | Kind::Alertmanager);
        if !self.headers.parse()?.is_empty() && !has_headers {
            return Err("only Prometheus and Alertmanager have `headers`".into());
        }
        if self.emergency && self.kind == Kind::Prometheus {
            return Err("Prometheus receives no notifications; remove `emergency`".into());
        }
        if self.kind == Kind::Email {
            return self.check_mail();
        }
        if !self.from.is_empty() || !self.to.is_empty() || !self.hello.is_empty() {
            return Err("only e-mail has `from`, `to` and `hello`".into());
        }
        let is_in_file = matches!(self.kind, Kind::Slack | Kind::Teams) && self.url.is_empty();
        let is_valid = match self.kind {
            Kind::Alertmanager => self.http_urls().is_ok(),
            _ => Url::parse(&self.url).is_some(),
        };
        if !is_in_file && !is_valid {
            return Err("`url` must be an http:// or https:// URL without a user".into());
        }
        Ok(())
    }

    fn check_mail(&self) -> Result<(), String> {
        if self.mail_server().is_none() {
            return Err(
                "`url` must be smtps://HOST:465, or smtp://HOST:587 for STARTTLS".to_owned()
            );
        }
        if !self.hello.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._:[]".contains(&b)) {
            return Err("`hello` must be a host name, or an address in brackets".into());
        }
        let mut addresses = self.to.iter().chain([&self.from]);
        if self.to.is_empty() || !addresses.all(|address| is_mail_address(address)) {
            return Err("it needs e-mail addresses in `from` and `to`".into());
        }
        Ok(())
    }

    /// The address of a mail server, and whether the connection starts with TLS.
    pub fn mail_server(&self) -> Option<(Address, bool)> {
        let (scheme, address) = self.url.split_once("://")?;
        let is_secure = match scheme {
            "smtps" => true,
            "smtp" => false,
            _ => return None,
        };
        Some((Address::parse(address)?, is_secure))
    }
}

/// Whether a text is an address that can stand in a command of SMTP. The server decides whether it exists.
fn is_mail_address(text: &str) -> bool {
    let is_plain = |b: u8| b.is_ascii_graphic() && !b"<>()[],;:\\\"".contains(&b);
    let parts = text.split_once('@');
    text.len() <= 254
        && text.bytes().all(is_plain)
        && parts
            .is_some_and(|(user, host)| !user.is_empty() && !host.is_empty() && !host.contains('@'))
}

/// Finds an endpoint that a tenant can use.
pub fn find<'e>(endpoints: &'e [Endpoint], tenant: &str, name: &str) -> Option<&'e Endpoint> {
    let mut own = endpoints.iter().filter(|endpoint| endpoint.is_for(tenant));
    own.find(|endpoint| endpoint.name == name)
}

/// Finds a Prometheus that a tenant can query.
pub fn find_prometheus<'e>(
    endpoints: &'e [Endpoint],
    tenant: &str,
    name: &str,
) -> Result<&'e Endpoint, Failure> {
    let found = find(endpoints, tenant, name).filter(|found| found.kind == Kind::Prometheus);
    found.ok_or_else(|| {
        Failure::Setting(format!(
            "the members have no endpoint {name} of the kind prometheus for this tenant"
        ))
    })
}

/// Validates the endpoints. An error names the endpoint and the reason.
pub fn check(endpoints: &[Endpoint]) -> Result<(), String> {
    if endpoints.len() > ENDPOINTS_MAX {
        return Err(format!("endpoints: the maximum is {ENDPOINTS_MAX}"));
    }
    let mut users: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for endpoint in endpoints {
        let name = endpoint.name.as_str();
        let is_valid = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_.".contains(&b);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_valid) {
            return Err(format!(
                "endpoints: {name:?} is not a name of 1 to {NAME_BYTES_MAX} characters a-z 0-9 - _ ."
            ));
        }
        let fail = |what: &str| Err(format!("endpoints {name}: {what}"));
        if endpoint.tenants.is_empty() {
            return fail("`tenants` is empty; use [\"*\"] for all tenants");
        }
        let known = users.entry(name).or_default();
        for tenant in &endpoint.tenants {
            if tenant != ALL && TenantName::new(tenant).is_err() {
                return fail(&format!("{tenant:?} is not a tenant name"));
            }
            let is_taken = |other: &&str| *other == tenant || *other == ALL || tenant == ALL;
            if known.iter().any(is_taken) {
                return fail(&format!("the tenant {tenant} would have two endpoints of this name"));
            }
        }
        known.extend(endpoint.tenants.iter().map(String::as_str));
        if let Err(what) = endpoint.check() {
            return fail(&what);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const HOOK: &str = r#"
        [[endpoints]]
        name = "gate"
        kind = "webhook"
        url = "https://gate.example.com/meridian?x=y"
        secret-file = "s"
    "#;

    #[derive(Deserialize)]
    struct File {
        endpoints: Vec<Endpoint>,
    }

    fn read(text: &str) -> Result<Vec<Endpoint>, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string())?;
        check(&file.endpoints)?;
        Ok(file.endpoints)
    }

    #[test]
    fn an_endpoint_belongs_to_the_default_tenant_unless_it_says_otherwise() {
        let shop = HOOK.replace("kind", "tenants = [\"shop\"]\nkind");
        let endpoints = read(&[HOOK, &shop].concat()).unwrap();
        let found = |tenant: &str| find(&endpoints, tenant, "gate").map(|found| &found.tenants);
        assert_eq!(found("default"), Some(&vec!["default".into()]));
        assert_eq!(found("shop"), Some(&vec!["shop".into()]));
        assert_eq!(found("store"), None);
        let wrong = find_prometheus(&endpoints, "shop", "gate").unwrap_err().to_string();
        assert!(wrong.contains("no endpoint gate of the kind prometheus"), "{wrong}");
    }

    #[test]
    fn a_wrong_setting_is_named() {
        let mail = HOOK
            .replace("webhook", "email")
            .replace("https://gate.example.com/meridian?x=y", "smtp://m:587");
        let addressed = format!("{mail}\nfrom = \"m@example.com\"\nto = [\"TO\"]");
        let cases = [
            (HOOK.replace("gate\"", "the gate\""), "the gate"),
            (HOOK.replace("webhook", "pigeon"), "pigeon"),
            (HOOK.replace("https", "ftp"), "url"),
            (HOOK.replace("//gate", "//u:p@gate"), "user"),
            (HOOK.replace("\"s\"", "\"\""), "secret-file"),
            (HOOK.replace("kind", "tenants = []\nkind"), "tenants"),
            (HOOK.replace("kind", "tenants = [\"a/b\"]\nkind"), "a/b"),
            (HOOK.replace("kind", "port = 1\nkind"), "port"),
            (HOOK.replace("kind", "events-secret-file = \"s\"\nkind"), "events-secret-file"),
            (HOOK.replace("kind", "from = \"a@b\"\nkind"), "e-mail"),
            ([HOOK, HOOK].concat(), "two endpoints"),
            ([HOOK, &HOOK.replace("kind", "tenants = [\"*\"]\nkind")].concat(), "two endpoints"),
            (format!("{HOOK}headers = {{ a = \"b\" }}"), "only Prometheus"),
            (format!("{HOOK}headers = {{ a = \"b\\n\" }}"), "header \"a\" is not valid"),
            (format!("{HOOK}headers = {{ Host = \"b\" }}"), "header host"),
            (mail, "from"),
            (addressed.replace("TO", "a@b>\\r\\nDATA"), "`to`"),
            (addressed.replace("smtp:", "http:"), "STARTTLS"),
            (addressed.replace("TO\"]", "a@b\"]\nhello = \"a\\r\\nMAIL\""), "`hello`"),
            (HOOK.replace("kind", "hello = \"a.b\"\nkind"), "e-mail"),
        ];
        for (text, named) in cases {
            let error = read(&text).unwrap_err();
            assert!(error.contains(named), "{named}: {error}");
        }
        let mail = read(&addressed.replace("TO", "*@example.com")).unwrap();
        let recipients = |to: &str| mail.first().unwrap().recipients(to).len();
        assert_eq!(recipients("ada@example.com"), 1);
        for other in ["", "ada@example.org", "a>,b@example.com", "*@example.com"] {
            assert_eq!(recipients(other), 0, "{other}");
        }
    }
}

//! Which requests go through a proxy. The variables and exceptions mean what they mean to etcd and Vault, except that ports in
//! exceptions are ignored.
//!
//! The variables are also meant for other programs, so a value such as `socks5://HOST` does not
//! prevent a start. It is replaced by a proxy without any address: its requests fail before they
//! leave the process, and the exceptions still apply.

use http::Uri;
use http::uri::{Authority, Scheme};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::{ClientBuilder, NoProxy, Proxy, Url};

/// This host and its link, where clouds offer the identity of a machine. A proxy would reach its own ones.
const ALWAYS_DIRECT: &str =
    "localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

/// The URL is not repeated, because it may contain a password.
const INVALID_URL: &str = "expected http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded";

const VARIABLES: [&str; 3] = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];

const ADVICE: &str =
    "name another proxy in MERIDIAN_OUTBOUND_PROXY, or list the host in MERIDIAN_OUTBOUND_NO_PROXY";

/// The proxies for HTTP and HTTPS, with their exceptions.
pub struct Proxies {
    matcher: Matcher,
    /// The same rules in the form of the HTTP library.
    rules: Vec<Proxy>,
}

impl Proxies {
    /// The usual variables apply in place of empty settings.
    pub(crate) fn new(
        proxy: &str,
        exceptions: &[String],
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let variable = |name: &str| variable(name).or_else(|| variable(&name.to_lowercase()));
        let usual = |name: &str| {
            let text = variable(name).filter(|text| !text.trim().is_empty())?;
            Some(parse(&text).unwrap_or_else(|| format!("http://{}/", placeholder(name))))
        };
        let [http, https] = if proxy.is_empty() {
            let [http, https, all] = VARIABLES.map(usual);
            [http.or_else(|| all.clone()), https.or(all)]
        } else {
            let url = parse(proxy).ok_or_else(|| format!("--outbound-proxy: {INVALID_URL}"))?;
            [Some(url.clone()), Some(url)]
        };

        let listed = Some(exceptions.join(",")).filter(|list| !list.is_empty());
        let listed = listed.or_else(|| variable("NO_PROXY")).unwrap_or_default();
        let direct: Vec<String> = listed.split([',', ' ']).map(exception).collect();
        let direct = format!("{ALWAYS_DIRECT},{}", direct.join(","));

        let rules = [http.as_ref().map(Proxy::http), https.as_ref().map(Proxy::https)];
        let rules = rules.into_iter().flatten().map(|rule| {
            let rule = rule.map_err(|_| format!("--outbound-proxy: {INVALID_URL}"))?;
            Ok(rule.no_proxy(NoProxy::from_string(&direct)))
        });
        let rules = rules.collect::<Result<_, String>>()?;
        let matcher =
            Matcher::builder().http(http.unwrap_or_default()).https(https.unwrap_or_default());
        Ok(Self { matcher: matcher.no(direct).build_lossy(), rules })
    }

    pub(crate) fn configure(&self, mut builder: ClientBuilder) -> ClientBuilder {
        for name in VARIABLES {
            builder = builder.resolve_to_addrs(&placeholder(name), &[]);
        }
        self.rules.iter().cloned().fold(builder.no_proxy(), ClientBuilder::proxy)
    }

    /// The proxy for a request, without its credentials; `None` if the request is sent directly.
    pub fn of(&self, target: &Uri) -> Option<Uri> {
        self.matcher.intercept(target).map(|proxy| proxy.uri().clone())
    }

    /// Fails if the variable that applies to a request has no usable proxy.
    pub(crate) fn check(&self, target: &Uri) -> Result<(), String> {
        let Some(proxy) = self.of(target) else { return Ok(()) };
        match VARIABLES.into_iter().find(|name| proxy.host() == Some(placeholder(name).as_str())) {
            Some(name) => Err(format!("{name} is not usable: {INVALID_URL}; {ADVICE}")),
            None => Ok(()),
        }
    }

    /// The end of an error message about a request. Empty if the request is sent directly.
    pub fn remark(&self, target: &Uri) -> String {
        let remark = |proxy| {
            format!(" (sent through the proxy {proxy}; --outbound-no-proxy lists the exceptions)")
        };
        self.of(target).map(remark).unwrap_or_default()
    }

    /// Opens connections for gRPC through the proxy; `None` if they are direct.
    pub fn tunnel(&self, target: &Uri) -> Result<Option<Tunnel<HttpConnector>>, String> {
        self.check(target)?;
        let Some(proxy) = self.matcher.intercept(target) else { return Ok(None) };
        if proxy.uri().scheme() != Some(&Scheme::HTTP) {
            return Err(format!("gRPC needs a proxy with http://, not {}; {ADVICE}", proxy.uri()));
        }

        let tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
        Ok(Some(match proxy.basic_auth() {
            Some(credentials) => tunnel.with_auth(credentials.clone()),
            None => tunnel,
        }))
    }
}

/// The host that stands for the unusable value of a variable.
fn placeholder(variable: &str) -> String {
    format!("{}.invalid", variable.to_lowercase())
}

/// The usual spelling of the URL of a proxy, whose scheme is optional.
fn parse(text: &str) -> Option<String> {
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{}", text.trim())).ok()?;
    // A `/`, `?` or `#` in a password would make the user the host.
    let ends_with_port = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
    let is_valid = matches!(url.scheme(), "http" | "https")
        && ends_with_port
        && url.as_str().parse::<Uri>().is_ok();
    is_valid.then(|| url.into())
}

/// Translates the spellings of an exception that the library would never match.
fn exception(text: &str) -> String {
    if text == "*" {
        return "*,0.0.0.0/0,::/0".into();
    }
    let text = text.trim_start_matches('*');
    match text.parse::<Authority>() {
        Ok(authority) => authority.host().trim_matches(['[', ']']).into(),
        Err(_) => text.into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn proxies(
        proxy: &str,
        exceptions: &str,
        variables: &[(&str, &str)],
    ) -> Result<Proxies, String> {
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        Proxies::new(proxy, &[exceptions.to_owned()], &variable)
    }

    fn way(proxies: &Proxies, target: &str) -> String {
        proxies.of(&target.parse().unwrap()).map_or("direct".into(), |proxy| proxy.to_string())
    }

    #[test]
    fn exceptions_have_the_usual_spellings() {
        for (exceptions, direct) in [
            ("corp.test", "https://a.corp.test"),
            (".corp.test", "https://corp.test"),
            ("a.test, *.corp.test", "http://a.b.CORP.test:9090"),
            ("corp.test:9090", "http://corp.test:9090"),
            ("10.0.0.0/8", "https://10.1.2.3"),
            ("fd00::1", "https://[fd00::1]:8443"),
            ("[fd00::1]:8443", "https://[fd00::1]:8443"),
            ("", "http://localhost:9090"),
            ("", "http://127.0.0.2"),
            ("", "http://[fd00:ec2::23]"),
        ] {
            let proxies = proxies("me:p%40ss@proxy:3128", exceptions, &[]).unwrap();
            assert_eq!(way(&proxies, direct), "direct", "{exceptions}");
            assert_eq!(way(&proxies, "https://notcorp.test"), "http://proxy:3128/", "{exceptions}");
        }
        let never = proxies("proxy:3128", "*", &[]).unwrap();
        assert_eq!(
            ["https://a.test", "http://10.0.0.1"].map(|target| way(&never, target)),
            ["direct"; 2]
        );
    }

    #[test]
    fn settings_replace_the_usual_variables() {
        let variables =
            [("https_proxy", "http://usual:1"), ("ALL_PROXY", "other:1"), ("NO_PROXY", "b.test")];
        let ways = |proxy, exceptions| {
            let proxies = proxies(proxy, exceptions, &variables).unwrap();
            ["https://a.test", "http://a.test", "https://b.test"]
                .map(|target| way(&proxies, target))
        };
        assert_eq!(ways("", ""), ["http://usual:1/", "http://other:1/", "direct"]);
        assert_eq!(ways("http://own:2", ""), ["http://own:2/", "http://own:2/", "direct"]);
        assert_eq!(ways("", "a.test"), ["direct", "direct", "http://usual:1/"]);
    }

    #[tokio::test]
    async fn an_unusable_variable_lets_only_exceptions_out() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let address = server.local_addr().unwrap();

        for (name, scheme) in VARIABLES.into_iter().zip(["http", "https", "https"]) {
            let proxies = proxies("", "b.test", &[(name, "socks5://me:hidden@proxy:1")]).unwrap();
            assert_eq!(way(&proxies, &format!("{scheme}://b.test")), "direct");

            let builder = ClientBuilder::new().tls_certs_only([]).resolve("a.test", address);
            let limit = std::time::Duration::from_secs(5);
            let client = proxies.configure(builder).connect_timeout(limit).build().unwrap();
            let url = format!("{scheme}://a.test:{}", address.port());
            let error = client.get(&url).timeout(limit).send().await.unwrap_err();
            assert!(server.accept().is_err(), "{name}");

            let outbound = crate::Outbound { proxies, ca_file: String::new() };
            let text = outbound.explain(&url.parse().unwrap(), &error);
            assert!(text.starts_with(name) && !text.contains("hidden"), "{text}");
        }
    }

    #[test]
    fn grpc_does_not_bypass_a_proxy_that_it_cannot_use() {
        for proxy in ["https://me:hidden@proxy:1", "socks5://me:hidden@proxy:1"] {
            let proxies = proxies("", "b.test", &[("HTTPS_PROXY", proxy)]).unwrap();
            let error = proxies.tunnel(&Uri::from_static("https://a.test")).err().unwrap();
            assert!(error.ends_with(ADVICE) && !error.contains("hidden"), "{error}");
            assert!(matches!(proxies.tunnel(&Uri::from_static("https://b.test")), Ok(None)));
        }
    }

    #[test]
    fn an_invalid_proxy_is_refused_without_its_password() {
        for proxy in [
            "socks5://me:hidden@proxy:1",
            "http://me:12/hidden@proxy:1",
            "http://me:hidden@",
            "me:1#hidden@proxy",
        ] {
            let error = proxies(proxy, "", &[]).err().unwrap();
            assert!(error.starts_with("--outbound-proxy") && !error.contains("hidden"), "{error}");
        }
    }
}

//! Connections through the HTTP proxy in `HTTPS_PROXY`, for endpoints with TLS outside of this host that `NO_PROXY` does not name.
//!
//! The proxy only passes bytes on (`CONNECT`): the client checks the certificate of the member itself.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;

/// Opens connections through a proxy.
pub(super) type ProxyConnector = Tunnel<HttpConnector>;

/// Whether an endpoint is on this host, which a proxy cannot reach.
fn is_local(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// The way to an endpoint through the proxy of the environment. `None` if the client connects directly.
pub(super) fn connector(endpoint: &Uri, tcp: HttpConnector) -> Option<ProxyConnector> {
    let exceptions = std::env::var("NO_PROXY").or_else(|_| std::env::var("no_proxy"));
    if exceptions.is_ok_and(|exceptions| is_exception(&exceptions, endpoint)) {
        return None;
    }
    through(&Matcher::from_env(), endpoint, tcp)
}

/// The exceptions that the library does not match: `*` for addresses, and `HOST:PORT`.
fn is_exception(exceptions: &str, endpoint: &Uri) -> bool {
    let port = format!(":{}", endpoint.port_u16().unwrap_or(443));
    let is_named = |host: &str| {
        let any_proxy = Matcher::builder().all("http://proxy");
        any_proxy.no(host.trim_matches(['[', ']'])).build_lossy().intercept(endpoint).is_none()
    };
    let mut each = exceptions.split(',').map(str::trim);
    each.any(|it| it == "*" || it.strip_suffix(&port).is_some_and(is_named))
}

fn through(proxies: &Matcher, endpoint: &Uri, tcp: HttpConnector) -> Option<ProxyConnector> {
    if endpoint.scheme_str() != Some("https") || endpoint.host().is_none_or(is_local) {
        return None;
    }
    let proxy = proxies.intercept(endpoint)?;
    if proxy.uri().scheme_str() != Some("http") {
        tracing::warn!(
            %endpoint,
            "only proxies with an address like http://HOST:PORT are used; connecting directly"
        );
        return None;
    }
    let tunnel = Tunnel::new(proxy.uri().clone(), tcp);
    Some(match proxy.basic_auth() {
        Some(credentials) => tunnel.with_auth(credentials.clone()),
        None => tunnel,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn exceptions_can_have_a_port_or_name_all_addresses() {
        for (exceptions, endpoint, expected) in [
            ("*", "https://10.1.2.3:2379", true),
            ("a.test, corp.test:2379", "https://m1.corp.test:2379", true),
            ("10.1.2.3:2379", "https://10.1.2.3:2379", true),
            ("[fd00::1]:443", "https://[fd00::1]", true),
            ("corp.test:2380", "https://corp.test:2379", false),
            ("corp.test:2379", "https://notcorp.test:2379", false),
            (":2379", "https://corp.test:2379", false),
        ] {
            assert_eq!(
                is_exception(exceptions, &endpoint.parse().unwrap()),
                expected,
                "{endpoint}"
            );
        }
    }

    #[test]
    fn a_proxy_is_used_for_other_hosts_with_tls() {
        let proxies = Matcher::builder().all("http://proxy:3128").no("inside.test").build_lossy();
        let is_used = |endpoint: &str| {
            through(&proxies, &endpoint.parse().unwrap(), HttpConnector::new()).is_some()
        };
        assert!(is_used("https://member.test:2379"));
        for direct in [
            "http://member.test:2379",
            "https://localhost:2379",
            "https://127.0.0.1:2379",
            "https://[::1]:2379",
            "https://m1.inside.test:2379",
        ] {
            assert!(!is_used(direct), "{direct}");
        }
        let other = Matcher::builder().all("socks5://proxy:1080").build_lossy();
        let endpoint = "https://member.test:2379".parse().unwrap();
        assert!(through(&other, &endpoint, HttpConnector::new()).is_none());
    }
}

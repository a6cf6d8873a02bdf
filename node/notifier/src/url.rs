//! URLs of HTTP services.

use http::uri::PathAndQuery;
use percent_encoding::percent_decode_str;

use crate::address::Address;

/// An `http://` or `https://` URL without a user. Its path and query can contain credentials, so it is shown without them.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    pub address: Address,
    pub is_secure: bool,
    path: String,
    /// Starts with `?`, or is empty.
    query: String,
}

impl Url {
    pub fn parse(text: &str) -> Option<Self> {
        let uri: http::Uri = text.parse().ok()?;
        let is_secure = match uri.scheme_str()? {
            "https" => true,
            "http" => false,
            _ => return None,
        };
        let authority = uri.authority()?;
        let port = authority.port_u16();
        let port = port.unwrap_or(if is_secure { 443 } else { 80 });
        let address = Address::parse(&format!("{}:{port}", authority.host()))?;
        let query = uri.query().map(|query| format!("?{query}"));
        (!authority.as_str().contains('@')).then_some(Self {
            address,
            is_secure,
            path: uri.path().to_owned(),
            query: query.unwrap_or_default(),
        })
    }

    /// The URL of a path below this one. `path` starts with `/`, is percent-encoded, and may have a query.
    #[must_use]
    pub fn join(&self, path: &str) -> Self {
        let mut joined = self.clone();
        if path.contains('?') {
            joined.query = joined.query.replacen('?', "&", 1);
        }
        joined.path = format!("{}{path}", self.path.trim_end_matches('/'));
        joined
    }

    /// The target in the first line of a request.
    pub(crate) fn path_and_query(&self) -> String {
        format!("{}{}", self.path, self.query)
    }

    /// The whole URL. `None` if it is invalid, or if its path has a segment `..`, with which a name could leave the path of an endpoint.
    pub(crate) fn for_request(&self) -> Option<reqwest::Url> {
        let target = self.path_and_query();
        let parsed: PathAndQuery = target.parse().ok()?;
        let is_parent = |segment: &str| percent_decode_str(segment).eq(*b"..");
        if !target.starts_with('/') || parsed.path().split(['/', '\\']).any(is_parent) {
            return None;
        }
        format!("{self}{target}").parse().ok()
    }

    /// The value of the header `host`, which has no default port: some proxies compare it as text.
    pub(crate) fn host(&self) -> String {
        let default = if self.is_secure { 443 } else { 80 };
        let address = self.address.to_string();
        if self.address.port == default {
            let port = format!(":{default}");
            let host = address.strip_suffix(&port);
            return host.unwrap_or(&address).to_owned();
        }
        address
    }
}

impl std::fmt::Display for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.host())
    }
}

impl std::fmt::Debug for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}/..")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_url_is_shown_without_its_path() {
        for (text, host, path) in [
            ("https://h.example.com/a/b?token=c", "h.example.com", "/a/b?token=c"),
            ("http://[::1]:9090", "[::1]:9090", "/"),
            ("https://h:443/", "h", "/"),
            ("http://h:443/x", "h:443", "/x"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!((url.host(), url.path_and_query()), (host.into(), path.into()));
            assert!(!format!("{url} {url:?}").contains("token"), "{url}");
        }
        for text in ["", "h", "/x", "ftp://h/x", "https://u:p@h/x", "https://"] {
            assert_eq!(Url::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_request_stays_below_the_path_of_its_endpoint() {
        let base = Url::parse("http://h:8/api").unwrap();
        let sent = |path| base.join(path).for_request().map(String::from);
        assert_eq!(sent("/a%2Fb..?q=../c").unwrap(), "http://h:8/api/a%2Fb..?q=../c");
        for path in ["/../x", "/a/%2e%2E/%2e./x", "/..\\x", "/a b", "/.\t./x"] {
            assert_eq!(sent(path), None, "{path}");
        }
    }

    #[test]
    fn a_path_is_added_before_the_query() {
        let base = Url::parse("http://h/prometheus/?tenant=1").unwrap();
        let joined = base.join("/api/v1/query");
        assert_eq!(joined.path_and_query(), "/prometheus/api/v1/query?tenant=1");
        let base = Url::parse("http://h").unwrap();
        assert_eq!(base.join("/x").path_and_query(), "/x");
    }
}

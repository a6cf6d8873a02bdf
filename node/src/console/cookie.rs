//! The cookies of the console.
//!
//! ```text
//!   __Host-meridian-<cluster>       the sign-ins; SameSite=Strict
//!   __Host-meridian-oidc-<cluster>  a sign-in that waits for the identity provider; SameSite=Lax, because the browser comes
//!                                   back from another site
//! ```
//!
//! Browsers send the cookies of a host to all its ports. The cluster in the name keeps local clusters apart.
//!
//! On `localhost`, where the console works without TLS, the names have no `__Host-` and the cookies no `Secure`: Safari and
//! older versions of Chrome would reject them.

use http::{HeaderMap, HeaderValue, header};
use meridian_member::host::Host;

/// A cookie of a cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cookie {
    kind: &'static str,
    same_site: &'static str,
    cluster: u64,
    is_loopback: bool,
}

impl Cookie {
    /// The cookie with the sign-ins, for a request with these headers.
    pub fn sign_ins(cluster: u64, headers: &HeaderMap) -> Self {
        Self { kind: "", same_site: "Strict", cluster, is_loopback: is_loopback(headers) }
    }

    /// The cookie of a sign-in that waits for the identity provider, for a request with these headers.
    pub fn oidc(cluster: u64, headers: &HeaderMap) -> Self {
        Self { kind: "oidc-", same_site: "Lax", cluster, is_loopback: is_loopback(headers) }
    }

    fn name(self) -> String {
        let prefix = if self.is_loopback { "" } else { "__Host-" };
        format!("{prefix}meridian-{}{:x}", self.kind, self.cluster)
    }

    /// The value in the headers of a request.
    pub fn read(self, headers: &HeaderMap) -> Option<String> {
        let name = self.name();
        let lists = headers.get_all(header::COOKIE).iter();
        let mut pairs = lists
            .filter_map(|list| list.to_str().ok())
            .flat_map(|list| list.split(';'))
            .filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(known, _)| *known == name).map(|(_, value)| value.to_owned())
    }

    /// The header that sets the cookie, or deletes it if the value is empty.
    pub fn set(self, value: &str, seconds_max: u64) -> Option<HeaderValue> {
        let name = self.name();
        let same_site = self.same_site;
        let seconds = if value.is_empty() { 0 } else { seconds_max };
        let secure = if self.is_loopback { "" } else { "Secure; " };
        let text = format!(
            "{name}={value}; Path=/; {secure}HttpOnly; SameSite={same_site}; Max-Age={seconds}"
        );
        HeaderValue::try_from(text).ok()
    }
}

/// Whether the browser runs on the machine of this member.
fn is_loopback(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok());
    host.and_then(Host::of_authority).is_some_and(|host| host.is_loopback())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_the_cookie_of_the_cluster_is_read() {
        let list =
            "a=b; __Host-meridian-2a=mine ;__Host-meridian-2b=other; __Host-meridian-oidc-2a=x";
        let headers = HeaderMap::from_iter([(header::COOKIE, HeaderValue::from_static(list))]);
        assert_eq!(Cookie::sign_ins(0x2a, &headers).read(&headers).unwrap(), "mine");
        assert_eq!(Cookie::oidc(0x2a, &headers).read(&headers).unwrap(), "x");
        assert_eq!(Cookie::sign_ins(1, &headers).read(&headers), None);
        let set = Cookie::sign_ins(0x2a, &headers).set("v", 60).unwrap();
        let expected =
            "__Host-meridian-2a=v; Path=/; Secure; HttpOnly; SameSite=Strict; Max-Age=60";
        assert_eq!(set, expected);
        let deleted = Cookie::oidc(1, &headers).set("", 60).unwrap();
        assert!(deleted.to_str().unwrap().ends_with("Max-Age=0"));
    }

    #[test]
    fn cookies_on_localhost_work_without_tls() {
        let host = HeaderValue::from_static("127.0.0.1:2379");
        let headers = HeaderMap::from_iter([(header::HOST, host)]);
        let set = Cookie::sign_ins(0x2a, &headers).set("v", 60).unwrap();
        let expected = "meridian-2a=v; Path=/; HttpOnly; SameSite=Strict; Max-Age=60";
        assert_eq!(set, expected);
    }
}

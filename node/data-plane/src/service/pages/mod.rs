//! Protection against requests of foreign web pages (CSRF and DNS rebinding).
//!
//! A browser lets any page send requests to any address that it can reach, including a member on `localhost`, and adds
//! its own credentials: client certificates and HTTP Basic passwords. Therefore credentials that the browser adds are
//! ignored for web pages, and a *foreign* page must authenticate with a token. If authentication is disabled it cannot
//! do so and is rejected ([`Rejection::ForeignPage`](meridian_store::rejection::Rejection::ForeignPage)).
//!
//! ```text
//!   no headers of a browser                               a program: no restrictions
//!   `Origin` in --cors                                    a known page
//!   another `Origin`, or `Sec-Fetch-Site: cross-site`     a foreign page
//!   no TLS, and `Host` is a name in public DNS            a foreign page: DNS rebinding can fake the same origin
//!   otherwise                                             a known page
//! ```
//!
//! Browsers send `Origin` with every request that has a body, and with every request whose response is read across
//! origins. A page that uses DNS rebinding can read without `Origin`, but cannot omit `Accept-Language`, which programs
//! do not send (`fetch` of Node.js does, together with a `Sec-Fetch-Mode` that browsers never send alone). The media
//! type of the body does not help: `curl -d` sends that of a form.
//!
//! If `--host-whitelist` has names, it also applies to programs, as in etcd: requests without TLS to other names get
//! status 421.

use std::sync::Arc;

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use meridian_member::authn::credentials::Peer;
use meridian_member::host::{Host, Origin};
use meridian_member::settings::web::values;
use meridian_member::settings::{Settings, check};

const FETCH_SITE: &str = "sec-fetch-site";
const FETCH_MODE: &str = "sec-fetch-mode";

const ALLOWED_METHODS: HeaderValue = HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE");
const ALLOWED_HEADERS: HeaderValue = HeaderValue::from_static(
    "accept, content-type, authorization, x-api-key, if-match, if-none-match, last-event-id, meridian-tenant, \
     meridian-request-id, meridian-reason, meridian-ticket, meridian-propose, meridian-break-glass, flagd-selector, \
     connect-protocol-version, connect-timeout-ms, meridian-region, meridian-labels",
);
/// Headers of responses that pages of other origins may read.
const EXPOSED_HEADERS: HeaderValue = HeaderValue::from_static("etag, retry-after");
/// How long a browser may remember a preflight of OFREP. Chromium accepts no more.
const PREFLIGHT_SECONDS: HeaderValue = HeaderValue::from_static("7200");

/// The kind of client that sent a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// A program, not a browser.
    Program,
    /// A web page of this member, or one that `--cors` allows.
    KnownPage,
    /// Any other web page.
    ForeignPage,
}

/// The rules for web pages.
pub struct PageRules {
    hosts: Hosts,
    /// `None` if `--cors` is not set.
    origins: Option<Origins>,
}

/// Allowed host names for requests without TLS.
enum Hosts {
    Any,
    /// Only these names, also for programs.
    Only(Vec<String>),
    /// For web pages: local names and these.
    Local(Vec<String>),
}

enum Origins {
    Any,
    Only(Vec<Origin>),
}

impl PageRules {
    /// Creates the rules from the settings.
    pub fn new(settings: &Settings) -> Self {
        let name = |host: Host| host.name;
        let listed: Vec<&str> = values(&settings.web.host_whitelist).collect();
        let hosts = if listed.contains(&"*") {
            Hosts::Any
        } else if listed.is_empty() {
            let urls = settings.client.listen_urls.iter();
            let urls = urls.chain(settings.advertised_client_urls());
            let own = urls.filter_map(|url| check::parse_address(url).ok());
            let own = own.filter_map(|own| Host::of_authority(&own.host));
            Hosts::Local(own.map(name).collect())
        } else {
            let listed = listed.into_iter().filter_map(Host::of_authority);
            Hosts::Only(listed.map(name).collect())
        };
        let listed: Vec<&str> = values(&settings.web.cors).collect();
        let origins = if listed.contains(&"*") {
            Some(Origins::Any)
        } else {
            let listed: Vec<_> = listed.into_iter().filter_map(Origin::parse).collect();
            (!listed.is_empty()).then_some(Origins::Only(listed))
        };
        Self { hosts, origins }
    }

    /// Determines the sender of a request.
    pub fn sender<B>(&self, request: &Request<B>, encrypted: bool) -> Sender {
        let headers = request.headers();
        let origin = headers.get(header::ORIGIN);
        let site = headers.get(FETCH_SITE).map(HeaderValue::as_bytes);
        let has_browser_headers =
            headers.contains_key(header::ACCEPT_LANGUAGE) && !headers.contains_key(FETCH_MODE);
        if origin.is_none() && site.is_none() && !has_browser_headers {
            return Sender::Program;
        }
        if self.allows(origin) {
            return Sender::KnownPage;
        }
        let host = host_of(request);
        let is_reached = host.as_ref().is_some_and(|host| match &self.hosts {
            Hosts::Any => true,
            Hosts::Only(names) => names.contains(&host.name),
            Hosts::Local(names) => host.is_local() || names.contains(&host.name),
        });
        let is_own = match origin {
            Some(origin) => {
                let origin = origin.to_str().ok().and_then(Origin::parse);
                origin.map(|origin| origin.host) == host && host.is_some()
            }
            // The user followed a link. The page with the link does not see the response.
            None if headers.get(FETCH_MODE).is_some_and(|mode| mode == "navigate") => {
                request.method().is_safe()
            }
            None => !matches!(site, Some(b"cross-site" | b"same-site")),
        };
        if is_own && (encrypted || is_reached) { Sender::KnownPage } else { Sender::ForeignPage }
    }

    /// The response to a request without TLS whose host name is not in `--host-whitelist`.
    pub fn reject_host<B>(&self, request: &Request<B>, encrypted: bool) -> Option<Response<Body>> {
        let Hosts::Only(names) = &self.hosts else {
            return None;
        };
        let host = host_of(request);
        if encrypted || host.is_some_and(|host| names.contains(&host.name)) {
            return None;
        }
        let text = "meridian: this member does not serve plain HTTP for this host name\n\
                    hint: use HTTPS, or add the name to --host-whitelist\n";
        let mut refused = Response::new(Body::from(text));
        *refused.status_mut() = StatusCode::MISDIRECTED_REQUEST;
        let kind = HeaderValue::from_static("text/plain; charset=utf-8");
        refused.headers_mut().insert(header::CONTENT_TYPE, kind);
        Some(refused)
    }

    /// The response to a CORS preflight request, if `--cors` is set or the request is one of OFREP.
    pub fn preflight<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let headers = request.headers();
        if request.method() != Method::OPTIONS
            || !headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
        {
            return None;
        }
        let mut response = Response::new(Body::empty());

        // A preflight has no token, so only the request after it can be checked against the origins of a public token. That request
        // changes nothing, and its page can read the response only if the token or `--cors` allows it.
        if let Some(origin) = headers.get(header::ORIGIN).filter(|_| is_ofrep(request.uri().path()))
        {
            let headers = response.headers_mut();
            allow_origin(origin.clone(), headers);
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, ALLOWED_HEADERS);
            headers.insert(
                header::ACCESS_CONTROL_ALLOW_METHODS,
                HeaderValue::from_static("POST, GET"),
            );
            headers.insert(header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_SECONDS);
            return Some(response);
        }
        self.origins.is_some().then_some(response)
    }

    /// Sets the CORS headers of a response, which tell the browser which origins may read it.
    ///
    /// Without `--cors` all origins may read responses of etcd's API, as in etcd. Foreign pages need a token for it
    /// anyway.
    pub fn set_cors_headers(
        &self,
        is_etcds: bool,
        origin: Option<HeaderValue>,
        headers: &mut HeaderMap,
    ) {
        let any = HeaderValue::from_static("*");
        let allowed = match &self.origins {
            None if is_etcds => any,
            Some(Origins::Any) => any,
            Some(Origins::Only(_)) => {
                headers.append(header::VARY, HeaderValue::from_static("origin"));
                match origin.filter(|origin| self.allows(Some(origin))) {
                    Some(origin) => origin,
                    None => return,
                }
            }
            None => return,
        };
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, ALLOWED_METHODS);
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, ALLOWED_HEADERS);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED_HEADERS);
    }

    /// Whether `--cors` allows an origin.
    fn allows(&self, origin: Option<&HeaderValue>) -> bool {
        match &self.origins {
            None => false,
            Some(Origins::Any) => origin.is_some(),
            Some(Origins::Only(listed)) => origin
                .and_then(|origin| Origin::parse(origin.to_str().ok()?))
                .is_some_and(|origin| listed.contains(&origin)),
        }
    }
}

/// Lets pages of one origin read a response.
pub fn allow_origin(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED_HEADERS);
    headers.append(header::VARY, HeaderValue::from_static("origin"));
}

/// Whether a path is one of OFREP. Other APIs have keys in their paths, which can contain the same words.
fn is_ofrep(path: &str) -> bool {
    path.starts_with("/ofrep/v1/") || (path.starts_with("/flags/") && path.contains("/ofrep/v1/"))
}

/// The host in a request.
fn host_of<B>(request: &Request<B>) -> Option<Host> {
    if let Some(authority) = request.uri().authority() {
        return Host::of_authority(authority.as_str());
    }
    let mut named = request.headers().get_all(header::HOST).iter();
    match (named.next(), named.next()) {
        (Some(host), None) => Host::of_authority(host.to_str().ok()?),
        _ => None,
    }
}

/// The peer whose credentials a request may use. For web pages the certificate of the browser is removed.
pub fn peer_for_sender(peer: &Arc<Peer>, sender: Sender, headers: &HeaderMap) -> Arc<Peer> {
    let is_foreign_page = sender == Sender::ForeignPage;
    let shows = peer.certificate.is_some() && headers.contains_key(header::ORIGIN);
    if !is_foreign_page && !shows {
        return Arc::clone(peer);
    }
    Arc::new(Peer { certificate: None, is_foreign_page, ..Peer::clone(peer) })
}

/// Removes HTTP Basic credentials from requests of web pages.
pub fn without_password(headers: &HeaderMap, metadata: &mut HeaderMap) {
    let is_basic = metadata.get(header::AUTHORIZATION).is_some_and(|value| {
        let scheme = value.as_bytes().split(|byte| *byte == b' ').next();
        scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"basic"))
    });
    if is_basic && headers.contains_key(header::ORIGIN) {
        metadata.remove(header::AUTHORIZATION);
    }
}

#[cfg(test)]
mod tests;

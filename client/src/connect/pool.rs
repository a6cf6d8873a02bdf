//! The pool of members and the selection of a member for a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use meridian_api::rpc::Channel;
use tokio::sync::Notify;
use tonic::transport::Endpoint;

use crate::connect::Member;
use crate::connect::burst::Burst;
use crate::connect::epoch::EpochCheck;
use crate::connect::heartbeat::Traffic;
use crate::connect::http1::{Http1Fallback, Origin};
use crate::connect::member::{Channels, Link};
use crate::connect::near::{self, Near};
use crate::connect::ranking::Ranking;
use crate::connect::socket::{Connector, Route};
use crate::error::{Error, Result, innermost};
use crate::options::{Options, Prefer, Tls};
use crate::tls;

/// The ping interval of connections with streams of Meridian, and the time limit for the answer. Their sum is the silence after which
/// a stream moves to another member, and must stay below five seconds. Pings are most of what idle programs cost the members.
const STREAM_PING_INTERVAL: Duration = Duration::from_secs(3);
const STREAM_PING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A heartbeat can be this late, and still prevent a ping.
const HEARTBEAT_LEAD: Duration = Duration::from_millis(250);

/// The server software at the endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerKind {
    /// Meridian: deduplicates writes by request id.
    Meridian,
    /// etcd or another implementation of its API.
    Etcd,
}

/// The members at the client's endpoints.
#[derive(Debug)]
pub(crate) struct Pool {
    members: Vec<Arc<Member>>,
    prefer: Prefer,
    burst: Burst,
    tls: ArcSwapOption<Tls>,
    /// 0: unknown, 1: Meridian, 2: etcd.
    server_kind: AtomicU8,
    /// Starts the next round of probes early.
    pub(crate) probe_now: Notify,
    pub(crate) epoch: EpochCheck,
    /// The preference for near members, if the client has one.
    pub(crate) near: Near,
    /// `None` with one member, or without probes.
    pub(super) ranking: Option<Ranking>,
}

impl Pool {
    pub(crate) fn new<E>(endpoints: E, options: &Options) -> Result<Self>
    where
        E: IntoIterator,
        E::Item: AsRef<str>,
    {
        let mut members: Vec<Arc<Member>> = vec![];
        let mut tls = Certificates::new(options.tls.as_ref());
        for endpoint in endpoints {
            let url = url_of("connect", endpoint.as_ref())?;
            if members.iter().all(|m| **m.url() != *url) {
                let channels = create_channels(&url, options, tls.of(&url)?)?;
                members.push(Arc::new(Member::new(url, channels)));
            }
        }
        if members.is_empty() {
            return Err(Error::misuse("connect", "no endpoint was given"));
        }
        Ok(Self {
            ranking: (members.len() > 1 && options.probe_interval.is_some()).then(Ranking::new),
            members,
            prefer: options.prefer,
            burst: Burst::default(),
            tls: ArcSwapOption::from_pointee(options.tls.clone()),
            server_kind: AtomicU8::new(0),
            probe_now: Notify::new(),
            epoch: EpochCheck::new(),
            near: Near::new(),
        })
    }

    /// Opens later connections with other certificates. Changes nothing if one of them cannot be used.
    pub(super) fn replace_tls(&self, options: &Options, tls: &Tls) -> Result<()> {
        let mut certificates = Certificates::new(Some(tls));
        let mut new = vec![];
        for member in self.members.iter().filter(|member| is_encrypted(member.url())) {
            let channels = create_channels(member.url(), options, certificates.of(member.url())?)?;
            new.push((member, channels));
        }
        for (member, channels) in new {
            member.replace_channels(channels);
        }
        self.tls.store(Some(Arc::new(tls.clone())));
        Ok(())
    }

    /// The certificates of new connections.
    pub(crate) fn tls(&self) -> Option<Tls> {
        self.tls.load().as_deref().cloned()
    }

    /// All members, in the order of the endpoints.
    pub(crate) fn members(&self) -> &[Arc<Member>] {
        &self.members
    }

    /// Whether an endpoint only speaks HTTP/1, or none has shown its protocol yet.
    pub(crate) fn may_use_http1(&self) -> bool {
        let mut members = self.members.iter();
        members.clone().any(|it| it.is_http1()) || !members.any(|it| it.has_answered())
    }

    /// The server software, if known.
    pub(crate) fn server_kind(&self) -> Option<ServerKind> {
        match self.server_kind.load(Ordering::Relaxed) {
            1 => Some(ServerKind::Meridian),
            2 => Some(ServerKind::Etcd),
            _ => None,
        }
    }

    pub(crate) fn set_server_kind(&self, kind: ServerKind) {
        let code = if kind == ServerKind::Meridian { 1 } else { 2 };
        self.server_kind.store(code, Ordering::Relaxed);
    }

    /// Records that a member does not answer: it is avoided for some time.
    pub(crate) fn mark_failed(&self, member: &Member) {
        member.mark_failed();
        member.mark_unreachable();
        self.near.note_failure(member, &self.members);
    }

    /// Selects the member for the next request: an untried one, that answers, has not failed
    /// recently, and is current. Then the preference decides. `needs_voter` excludes learners that
    /// forward no writes. A condition that no remaining member meets is skipped.
    pub(crate) fn pick(
        &self,
        prefer: Option<Prefer>,
        needs_voter: bool,
        tried_members: &[Arc<str>],
    ) -> Arc<Member> {
        let untried = |m: &&Arc<Member>| !tried_members.contains(m.url());
        let mut open: Vec<_> = self.members.iter().filter(untried).collect();
        if open.is_empty() {
            open = self.members.iter().collect();
        }

        // Without probes, a member that was silent once would never be asked again.
        if self.ranking.is_some() {
            narrow(&mut open, Member::is_reachable);
        }
        narrow(&mut open, |m| m.avoided_for().is_zero());
        narrow(&mut open, |m| !m.is_cut_off());
        // etcd's learners reject most requests; Meridian's learners serve reads.
        let needs_voter = needs_voter || self.server_kind() != Some(ServerKind::Meridian);
        if needs_voter {
            narrow(&mut open, |m| !m.is_learner() || m.is_described());
        }

        let own = self.near.locality();
        if own.is_some() {
            self.near.leave_failed_regions(&mut open);
        }
        let chosen = match (prefer, own) {
            (None, Some(own)) => near::nearest(&open, &own),
            (None, None) if self.prefer == Prefer::Balanced => {
                self.burst.member(&open, Instant::now(), || less_loaded(&open))
            }
            (prefer, _) => preferred(prefer.unwrap_or(self.prefer), &open),
        };
        #[expect(clippy::expect_used, reason = "a pool has at least one member")]
        chosen.expect("a member").clone()
    }
}

/// Keeps the members that meet a condition, if there are any.
fn narrow(open: &mut Vec<&Arc<Member>>, is_wanted: impl Fn(&Member) -> bool) {
    if open.iter().any(|member| is_wanted(member)) {
        open.retain(|member| is_wanted(member));
    }
}

/// The certificates for endpoints with TLS. Those of the system are read only if they are needed.
struct Certificates<'o> {
    given: Option<&'o Tls>,
    complete: Option<Tls>,
}

impl<'o> Certificates<'o> {
    fn new(given: Option<&'o Tls>) -> Self {
        Self { given, complete: None }
    }

    /// The certificates for an endpoint; `None` if it does not use TLS.
    fn of(&mut self, url: &str) -> Result<Option<&Tls>> {
        if !is_encrypted(url) {
            return Ok(None);
        }
        if self.complete.is_none() {
            let ca = tls::trusted(self.given)?;
            self.complete = Some(Tls { ca, ..self.given.cloned().unwrap_or_default() });
        }
        Ok(self.complete.as_ref())
    }
}

fn is_encrypted(url: &str) -> bool {
    url.starts_with("https://")
}

fn preferred<'a>(prefer: Prefer, open: &[&'a Arc<Member>]) -> Option<&'a Arc<Member>> {
    match prefer {
        Prefer::Leader => {
            open.iter().find(|m| m.is_leader()).copied().or_else(|| less_loaded(open))
        }
        Prefer::Nearest => open.iter().min_by_key(|m| (m.avoided_for(), m.latency())).copied(),
        Prefer::Balanced => less_loaded(open),
    }
}

/// The less loaded of two random members. This spreads the load without all clients choosing the same member.
pub(super) fn less_loaded<'a>(open: &[&'a Arc<Member>]) -> Option<&'a Arc<Member>> {
    let len = open.len();
    let first = rand::random_range(0..len.max(1));
    let second = (first + rand::random_range(1..len.max(2))) % len.max(1);
    let (a, b) = (open.get(first)?, open.get(second)?);
    Some(if a.load() <= b.load() { a } else { b })
}

/// Returns the endpoint as a URL with scheme and without a trailing slash.
pub(crate) fn url_of(operation: &'static str, endpoint: &str) -> Result<Arc<str>> {
    let text = endpoint.trim();
    if text.starts_with("unix:/") {
        return Ok(text.into());
    }
    let full = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let url = full.strip_suffix('/').filter(|url| !url.ends_with('/')).unwrap_or(&full);
    let uri = url.parse::<http::Uri>().map_err(|e| {
        Error::misuse(
            operation,
            format!("{endpoint:?} is not an endpoint such as http://host:2379"),
        )
        .with_source(e)
    })?;
    let known = matches!(uri.scheme_str(), Some("http" | "https"));
    let has_plain_path = uri.query().is_none() && !uri.path().contains("//");
    if !known || uri.host().is_none_or(str::is_empty) || !has_plain_path {
        return Err(Error::misuse(
            operation,
            format!(
                "{endpoint:?} is not an endpoint such as http://host:2379 or https://host:2379"
            ),
        ));
    }
    let authority = uri.authority().map_or("", http::uri::Authority::as_str);
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    // The colons of an IPv6 address are in brackets.
    if let Some((_, port)) = host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'))
        && port.parse::<u16>().is_err()
    {
        let text = format!("{endpoint:?} has an invalid port: it must be a number up to 65535");
        return Err(Error::misuse(operation, text));
    }
    Ok(url.into())
}

/// Creates the channels of an endpoint. Sends nothing. `tls` has the certificates if the endpoint uses TLS.
fn create_channels(url: &str, options: &Options, tls: Option<&Tls>) -> Result<Channels> {
    let misuse = |part: &str, error: tonic::transport::Error| {
        let cause = innermost(&error);
        let text = format!("{part} for {url} cannot be used: {cause}");
        Error::misuse("connect", text).with_source(error)
    };
    let agent = concat!("meridian-client/", env!("CARGO_PKG_VERSION"));
    let agent = match &options.user_agent {
        Some(program) => format!("{program} {agent}"),
        None => agent.to_owned(),
    };
    let mut endpoint = Endpoint::from_shared(url.to_owned())
        .map_err(|e| misuse("the endpoint", e))?
        .user_agent(&agent)
        .map_err(|e| misuse("the user agent", e))?
        // etcd closes connections that send pings without open requests.
        .keep_alive_while_idle(false)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(8 << 20);
    if let Some(tls) = tls {
        endpoint = tls::enable(endpoint, tls).map_err(|e| {
            misuse("the certificates", e)
                .with_connection_problem(crate::ConnectionProblem::UnusableCertificates)
        })?;
    }
    let route = Route::to(url, endpoint.uri(), options);
    if matches!(route, Route::Proxy(_)) {
        // The proxy can accept the connection and never answer.
        endpoint = endpoint.connect_timeout(options.connect_timeout);
    }

    let origin = Arc::new(Origin::new(endpoint.uri().clone(), agent, tls.cloned()));
    let is_http1 = Arc::default();
    let links = |interval: Duration, timeout: Duration| {
        let endpoint =
            endpoint.clone().http2_keep_alive_interval(interval).keep_alive_timeout(timeout);
        let link = |_| {
            let traffic = Traffic::new(interval.saturating_add(timeout));
            let connector = Connector {
                route: route.clone(),
                traffic: Arc::clone(&traffic),
                is_http1: Arc::clone(&is_http1),
                tls: None,
            };
            let fallback = Http1Fallback::new(Arc::clone(&origin), connector.clone());
            let channel = endpoint.connect_with_connector_lazy(connector);
            let channel = Channel::below(channel, endpoint.uri().path());
            Link { channel: channel.with_fallback(Arc::new(fallback)), traffic }
        };
        (0..options.connections.max(1)).map(link).collect::<Vec<_>>()
    };
    let calls = links(options.keepalive_interval, options.keepalive_timeout);
    let (interval, timeout) = stream_pings(options);
    Ok(Channels { calls, streams: links(interval, timeout), is_http1 })
}

/// The ping interval of connections with streams, and the time limit for the answer.
fn stream_pings(options: &Options) -> (Duration, Duration) {
    let (interval, timeout) = (options.keepalive_interval, options.keepalive_timeout);
    // A program that asks for fewer pings than usual may be behind a proxy that limits them.
    if interval > Options::default().keepalive_interval {
        return (interval, timeout);
    }
    (interval.min(STREAM_PING_INTERVAL), timeout.min(STREAM_PING_TIMEOUT))
}

impl super::Client {
    /// Asks for empty messages in a stream, each shortly before a ping would be due. They cost a member less than pings.
    pub(crate) fn request_heartbeats(&self, metadata: &mut tonic::metadata::MetadataMap) {
        let interval = stream_pings(&self.inner.options).0.saturating_sub(HEARTBEAT_LEAD);
        let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        metadata.insert("meridian-heartbeat-ms", interval_ms.into());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use super::*;

    fn pool(prefer: Prefer) -> Pool {
        Pool::new(["a:1", "http://b:2/", "c:3", "a:1"], &Options { prefer, ..Options::default() })
            .unwrap()
    }

    fn picked_urls(pool: &Pool, tried_members: &[Arc<str>]) -> std::collections::BTreeSet<String> {
        (0..200).map(|_| pool.pick(None, false, tried_members).url().to_string()).collect()
    }

    #[tokio::test]
    async fn endpoints_are_completed_and_named_once() {
        let pool = pool(Prefer::Balanced);
        let urls: Vec<_> = pool.members().iter().map(|m| m.url().to_string()).collect();
        assert_eq!(urls, ["http://a:1", "http://b:2", "http://c:3"]);
        for bad in
            ["", "ftp://a:1", "http://", "http://a:1/?b", "http://a:1//", "a b", "a:374000", "a:"]
        {
            assert!(url_of("connect", bad).is_err(), "{bad}");
        }
        for good in [
            "a",
            "[::1]",
            "https://[::1]:2379/",
            "a:65535",
            "https://a/team/meridian/",
            "unix:/run/agent.sock",
        ] {
            assert!(url_of("connect", good).is_ok(), "{good}");
        }
    }

    #[tokio::test]
    async fn certificates_that_cannot_be_used_replace_nothing() {
        let options = Options::default();
        let pool = Pool::new(["http://a:1"], &options).unwrap();
        let invalid = || Tls {
            ca: b"-----BEGIN CERTIFICATE-----\nx".to_vec(),
            identity: Some((b"no certificate".to_vec(), b"no key".to_vec())),
            server_name: None,
        };
        // They do not matter without TLS.
        pool.replace_tls(&options, &invalid()).unwrap();
        let options = Options { tls: Some(invalid()), ..options };
        let error = Pool::new(["https://a:1"], &options).unwrap_err();
        assert!(error.to_string().contains("the certificates for https://a:1"), "{error}");
    }

    #[tokio::test]
    async fn a_failed_member_is_avoided_until_all_have_failed() {
        let pool = pool(Prefer::Balanced);
        // After several failures, a member is avoided for seconds, which is longer than this test takes.
        let fail = |member: usize| (0..10).for_each(|_| pool.members()[member].mark_failed());
        fail(0);
        assert_eq!(picked_urls(&pool, &[]).len(), 2);
        assert!(!picked_urls(&pool, &[]).contains("http://a:1"));
        fail(1);
        fail(2);
        assert_eq!(picked_urls(&pool, &[]).len(), 3);
        pool.members()[0].mark_healthy();
        assert_eq!(picked_urls(&pool, &[]).len(), 1);
    }

    #[tokio::test]
    async fn a_member_is_avoided_after_a_stream_has_lost_its_connection() {
        let pool = pool(Prefer::Balanced);
        let member = &pool.members()[0];
        member.note_end_of_stream(&tonic::Status::unavailable("the member stops"));
        assert!(member.avoided_for().is_zero());
        member.note_end_of_stream(&crate::retry::timeout_status(Duration::ZERO));
        assert!(!member.avoided_for().is_zero());
    }

    #[tokio::test]
    async fn a_member_that_is_cut_off_comes_after_current_ones_and_before_silent_ones() {
        let pool = pool(Prefer::Balanced);
        pool.members()[0].mark_healthy();
        pool.note_cut_off(&pool.members()[0]);
        assert_eq!(Vec::from_iter(picked_urls(&pool, &[])), ["http://a:1"]);
        pool.members()[1].mark_healthy();
        assert_eq!(Vec::from_iter(picked_urls(&pool, &[])), ["http://b:2"]);
    }

    #[tokio::test]
    async fn members_already_tried_come_last() {
        let pool = pool(Prefer::Balanced);
        let tried_members = [pool.members()[0].url().clone(), pool.members()[2].url().clone()];
        assert_eq!(
            picked_urls(&pool, &tried_members).into_iter().collect::<Vec<_>>(),
            ["http://b:2"]
        );
    }

    #[tokio::test]
    async fn the_leader_and_the_nearest_are_found() {
        let pool_by_leader = pool(Prefer::Leader);
        pool_by_leader.members()[1].set_role(true, false);
        assert_eq!(picked_urls(&pool_by_leader, &[]).len(), 1);
        assert!(picked_urls(&pool_by_leader, &[]).contains("http://b:2"));

        let pool_by_latency = pool(Prefer::Nearest);
        for (member, millis) in pool_by_latency.members().iter().zip([9, 4, 7]) {
            member.record_answer(Duration::from_millis(millis));
        }
        let nearest = pool_by_latency.pick(None, false, &[]);
        assert_eq!(nearest.url().as_ref(), "http://b:2");
    }

    #[tokio::test]
    async fn learners_only_get_requests_that_they_can_serve() {
        let pool = pool(Prefer::Balanced);
        pool.members()[2].set_role(false, true);
        assert!(!picked_urls(&pool, &[]).contains("http://c:3"));
        pool.set_server_kind(ServerKind::Meridian);
        assert!(picked_urls(&pool, &[]).contains("http://c:3"));
    }

    #[tokio::test]
    async fn only_overlapping_or_unanswered_calls_use_another_connection() {
        let pool = pool(Prefer::Balanced);
        let member = &pool.members()[0];
        let connection = || Arc::as_ptr(&member.link(false).traffic);
        let first = connection();
        member.record_answer(Duration::from_millis(1));
        assert_eq!(connection(), first);
        let second = connection();
        assert_ne!(second, first, "the previous call was not answered");
        member.record_answer(Duration::from_millis(1));
        let _open = member.count_request();
        assert_eq!(connection(), second, "overlapping calls share a turn");
        assert!((0..32).any(|_| connection() != second));

        let third = connection();
        member.mark_failed();
        assert_ne!(connection(), third, "a retry leaves the connection that has failed");
    }
}

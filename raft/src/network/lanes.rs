//! The connections to each member: one per lane, so that large transfers never delay urgent messages.
//!
//! ```text
//! heartbeat   heartbeats, votes, leadership transfers, requests about a dead leader
//! entries     log entries
//! requests    forwarded writes, read indexes, requests to the leader
//! snapshot    snapshots
//! ```
//!
//! A lane is dialled when it is first used and kept open. After a failure it is dialled again after a pause that
//! doubles from [`PAUSE_MIN`] to [`PAUSE_MAX`], with jitter. During the pause callers get the last error at once. The pause ends
//! when the other member connects to this one.
//!
//! A member gets a new peer URL in two steps: first the membership contains it, later the member restarts with it. In
//! between the member still listens at the old URL. So working connections are kept when the URL changes, and new
//! connections try the URLs of the membership first and then the former ones ([`Addresses`]). A member that
//! answers at the URL of another one is dialled there, too, so members can exchange addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_record::peer::envelope::Body;
use meridian_record::peer::{self, HelloRefusal, Lane, RefusalCode};
use meridian_storage::mutant;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use crate::network::connection::{CallError, Connection, RoundTrip};
use crate::network::dial::{self, DialError, Dialled, OnPush};
use crate::network::route::Route;
use crate::network::tls::SharedTls;
use crate::network::{traffic, tunnel};
use crate::recency::Recency;
use crate::roster::{Identity, Roster};
use crate::runtime::{self, HashMap, watch};
use crate::seniority::Seniority;
use crate::settings::Settings;
use crate::status::Expelled;

/// The shortest pause before a lane is dialled again.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause before a lane is dialled again. All requests to the member wait for it when the network works again.
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// The timeout for dialling and the handshake.
pub(super) const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// How long one URL of a member is dialled before the next one is dialled beside it.
const NEXT_URL_DELAY: Duration = Duration::from_millis(500);

/// How long a new process of a member waits while its peer URL is asked for another one.
const COPY_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval for checking whether a silent connection has recovered before it is replaced.
const RENEWAL_CHECK: Duration = Duration::from_millis(10);

/// How long a probe that has passed outweighs hints that a link may be broken.
const VERIFIED_TIME: Duration = Duration::from_secs(5);

/// How many former URLs of a member are remembered.
const FORMER_MAX: usize = 4;

/// How long connections to a removed member stay open: one of them may still have to carry the response to the request
/// that removed it.
const CLOSE_DELAY: Duration = Duration::from_secs(2);

/// A member that hears no leader dials the others several times per second. The same rejection is logged at most once in
/// this time.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_mins(5);

/// So many attempts in a row take about two seconds.
const QUIET_FAILURES: u32 = 12;

/// The number of lanes.
const LANES: usize = 4;
/// From this round-trip time on, a member is distant.
const DISTANT: Duration = Duration::from_millis(10);

/// The connections to all other members.
pub struct Peers {
    roster: Roster,
    recency: Arc<Recency>,
    seniority: Seniority,
    /// The random number of this process.
    process: u64,
    tls: Option<SharedTls>,
    pushed: OnPush,
    /// Peer URLs of members from the operator's settings.
    known_urls: Vec<String>,
    expelled: watch::Sender<Option<Expelled>>,
    /// Notified when a leader says that this member was removed.
    removal_hint: Notify,
    /// The members that were reached, or reached this one, since the last call of [`Peers::reached`].
    reached: Mutex<BTreeSet<u64>>,
    /// Notified when a member is added to `reached`.
    has_reached: Notify,
    /// Notified when the route of a link is doubted.
    has_doubt: Notify,
    /// Members that reject this one because they know it with another data directory.
    rejected_by: Mutex<BTreeSet<u64>>,
    links: Mutex<HashMap<u64, Arc<Link>>>,
}

/// One other member: its addresses and lanes.
pub struct Link {
    pub id: u64,
    addresses: Mutex<Addresses>,
    lanes: [LaneState; LANES],
    round_trip: RoundTrip,
    /// The number of connections that the member has opened to this one.
    calls: AtomicU64,
    /// Notified after each of them.
    called: Notify,
    /// The random number of the process that is known to be this member; zero if there is none.
    process: AtomicU64,
    /// The last failure that was logged since the member was reached, and when.
    logged: Mutex<Option<(String, Instant)>>,
    route: Mutex<Route>,
    /// Notified when new connections take another way.
    rerouted: Notify,
    /// When a probe last passed directly.
    verified_at: Mutex<Option<Instant>>,
    /// Whether the route may be broken.
    is_doubted: AtomicBool,
    /// Whether the member runs in a region that must get no data.
    is_barred: AtomicBool,
}

/// The URLs at which a member may be reached.
#[derive(Debug, Default)]
struct Addresses {
    /// The URLs in the newest membership.
    listed: Vec<String>,
    /// Former URLs, most recent first. Removed once the member is reached at a listed URL.
    former: Vec<String>,
}

#[derive(Default)]
struct LaneState {
    /// Locked while dialling, so that only one task dials.
    retry: tokio::sync::Mutex<Retry>,
    open: Mutex<Option<Routed>>,
}

/// A connection, and the member that relays it.
struct Routed {
    connection: Arc<Connection>,
    via: Option<u64>,
}

#[derive(Default)]
struct Retry {
    failures: u32,
    not_before: Option<Instant>,
    /// [`Link::calls`] before the last attempt.
    calls: u64,
    /// Whether the member, or at least its machine, answered the last attempt.
    is_answered: bool,
    last_error: String,
}

impl Peers {
    /// Creates an empty set. `pushed` receives the messages that are not responses.
    pub fn new(
        roster: Roster,
        recency: Arc<Recency>,
        tls: Option<SharedTls>,
        pushed: OnPush,
        settings: &Settings,
    ) -> Self {
        let (expelled, _) = watch::channel(None);
        Self {
            seniority: Seniority::new(roster.clone(), settings),
            roster,
            recency,
            process: runtime::random_range(1..=u64::MAX),
            tls,
            pushed,
            known_urls: settings.known_urls.clone(),
            expelled,
            removal_hint: Notify::new(),
            reached: Mutex::default(),
            has_reached: Notify::new(),
            has_doubt: Notify::new(),
            rejected_by: Mutex::default(),
            links: Mutex::default(),
        }
    }

    /// The members of the cluster.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// How recent the disks of the members are.
    pub fn recency(&self) -> &Arc<Recency> {
        &self.recency
    }

    pub fn seniority(&self) -> &Seniority {
        &self.seniority
    }

    pub(super) fn tls(&self) -> Option<&SharedTls> {
        self.tls.as_ref()
    }

    /// The random number of this process.
    pub fn process(&self) -> u64 {
        self.process
    }

    /// Why the other members reject this member permanently, if they do.
    pub fn expelled(&self) -> watch::Receiver<Option<Expelled>> {
        self.expelled.subscribe()
    }

    /// Returns the link to a member, created or updated with these peer URLs.
    pub fn link(&self, id: u64, urls: &[String]) -> Arc<Link> {
        let mut links = self.links.lock();
        let link = links.entry(id).or_insert_with(|| Arc::new(Link::new(id, urls)));
        link.addresses.lock().set_listed(urls);
        link.clone()
    }

    /// The round-trip time to a member; zero if it is not known.
    pub fn round_trip_to(&self, id: u64) -> Duration {
        self.links.lock().get(&id).map_or(Duration::ZERO, |link| link.round_trip())
    }

    /// Whether the heartbeat connection to a member is open.
    pub fn is_connected(&self, id: u64) -> bool {
        let links = self.links.lock();
        let lane = links.get(&id).and_then(|link| link.lane(Lane::Heartbeat));
        lane.is_some_and(|lane| lane.alive().is_some())
    }

    /// The links that meet a condition, by the ids of their members.
    pub(crate) fn links_where(&self, condition: impl Fn(&Link) -> bool) -> Vec<Arc<Link>> {
        let mut links: Vec<_> =
            self.links.lock().values().filter(|link| condition(link)).cloned().collect();
        links.sort_unstable_by_key(|link| link.id);
        links
    }

    pub(crate) fn route_to(&self, id: u64) -> Route {
        self.links.lock().get(&id).map_or(Route::Direct, |link| link.route())
    }

    /// Returns the link to a member; `None` if it is not in the newest membership.
    pub fn link_of(&self, id: u64) -> Option<Arc<Link>> {
        let membership = self.roster.membership();
        let address = membership.membership().get_node(&id)?;
        Some(self.link(id, &address.peer_urls))
    }

    /// Removes links to removed members and updates the URLs of the others. Called for each new membership, so that a
    /// member's former URL is known even if it was never dialled.
    pub fn follow_membership(&self) {
        let membership = self.roster.membership();
        if membership.log_id().is_none() {
            return;
        }
        let mut links = self.links.lock();
        links.retain(|id, link| {
            if let Some(address) = membership.membership().get_node(id) {
                link.addresses.lock().set_listed(&address.peer_urls);
                return true;
            }
            let link = link.clone();
            runtime::spawn(async move {
                tokio::time::sleep(CLOSE_DELAY).await;
                link.end();
            });
            false
        });
        let own = self.roster.identity().member_id;
        for (id, address) in membership.membership().nodes().filter(|(id, _)| **id != own) {
            links.entry(*id).or_insert_with(|| Arc::new(Link::new(*id, &address.peer_urls)));
        }
    }

    /// Closes all connections.
    pub fn end(&self) {
        for (_, link) in self.links.lock().drain() {
            link.end();
        }
    }

    /// Sends a request to a member on a lane and waits for the response. Dials first if necessary.
    pub async fn call(
        self: &Arc<Self>,
        link: &Arc<Link>,
        lane: Lane,
        body: Body,
        deadline: Instant,
    ) -> Result<Body, CallError> {
        let result = match self.connection(link, lane, deadline).await {
            Ok(connection) => connection.call(body, deadline).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &result {
            traffic::failed(link.id);
            if matches!(error, CallError::Refused(refusal) if refusal.code() == RefusalCode::Removed)
            {
                self.removal_hint.notify_one();
            }
        }
        result
    }

    /// Returns when a leader says that this member was removed. The handshake of another connection confirms it.
    pub async fn removal_hint(&self) {
        self.removal_hint.notified().await;
    }

    /// Returns an open connection on a lane. Dialling continues in the background when the caller stops waiting.
    pub async fn connection(
        self: &Arc<Self>,
        link: &Arc<Link>,
        lane: Lane,
        deadline: Instant,
    ) -> Result<Arc<Connection>, CallError> {
        let Some(state) = link.lane(lane) else {
            return Err(CallError::NotSent("no such lane".into()));
        };
        if let Some(connection) = state.alive() {
            return Ok(connection);
        }
        let (peers, link) = (self.clone(), link.clone());
        let dialling = runtime::spawn(async move { peers.open(&link, lane).await });
        match timeout_at(deadline, dialling).await {
            Ok(Ok(result)) => result.map_err(CallError::NotSent),
            Ok(Err(_)) => Err(CallError::NotSent("this member is stopping".into())),
            Err(_) => Err(CallError::NotSent("dialling takes too long".into())),
        }
    }

    async fn open(&self, link: &Link, lane: Lane) -> Result<Arc<Connection>, String> {
        let Some(state) = link.lane(lane) else {
            return Err("no such lane".into());
        };
        let mut retry = state.retry.lock().await;
        if let Some(connection) = state.alive() {
            return Ok(connection);
        }
        let was_called = link.calls.load(Ordering::Relaxed) != retry.calls;
        if !was_called && retry.not_before.is_some_and(|at| Instant::now() < at) {
            return Err(retry.last_error.clone());
        }
        let new = self.attempt(link, lane, &mut retry).await?;
        let connection = new.connection.clone();
        *state.open.lock() = Some(new);
        Ok(connection)
    }

    /// Dials a member once, and remembers a failure.
    async fn attempt(&self, link: &Link, lane: Lane, retry: &mut Retry) -> Result<Routed, String> {
        retry.calls = link.calls.load(Ordering::Relaxed);
        match self.dial(link, lane).await {
            Ok(connection) => {
                self.rejected_by.lock().remove(&link.id);
                *retry = Retry::default();
                self.has_reached(link.id);
                if link.logged.lock().take().is_some() {
                    tracing::info!(member = self.roster.name_of(link.id), "reached a member");
                }
                Ok(connection)
            }
            Err(error) => {
                let text = error.to_string();
                let expelled = self.handle_rejection(link.id, &error);
                // Members that start together, and a member that was just added, are not known to all at once.
                let is_starting = retry.failures < QUIET_FAILURES
                    && matches!(
                        error,
                        DialError::Refused { refusal: HelloRefusal::UnknownMember, .. }
                    );
                if expelled || (!is_starting && link.is_log_due(text.clone())) {
                    self.report(link.id, &error);
                }
                if !error.is_answer() {
                    self.doubt(link);
                }
                retry.is_answered =
                    error.is_answer() || matches!(error, DialError::NotListening(_));
                retry.failures = retry.failures.saturating_add(1);
                retry.last_error.clone_from(&text);
                retry.not_before = Some(Instant::now() + pause(retry.failures));
                Err(text)
            }
        }
    }

    /// Dials a second connection beside one that has been silent since some time, and replaces it if it still is. Returns false if
    /// the network does not work yet.
    pub(super) async fn renew(
        &self,
        link: &Link,
        lane: Lane,
        silent: &Arc<Connection>,
        since: Instant,
    ) -> bool {
        let Some(state) = link.lane(lane) else {
            return true;
        };
        let mut retry = state.retry.lock().await;
        let is_current =
            || state.open.lock().as_ref().is_some_and(|open| Arc::ptr_eq(&open.connection, silent));
        if !is_current() {
            return true;
        }
        let Ok(new) = self.attempt(link, lane, &mut retry).await else {
            return retry.is_answered;
        };
        // The network works. A message on the silent connection may still be under way.
        while silent.is_alive() && since.elapsed() < silent.silence_max() {
            if silent.silent_since() != Some(since) {
                new.connection.end();
                return true;
            }
            tokio::time::sleep(RENEWAL_CHECK).await;
        }
        if new.via == link.route().via() {
            *state.open.lock() = Some(new);
        } else {
            new.connection.end();
        }
        silent.retire();
        true
    }

    /// The open connections for urgent messages, entries and requests. Snapshots are sent without an answer to each message.
    pub(super) fn open_connections(&self) -> Vec<(Arc<Link>, Lane, Arc<Connection>)> {
        let links = self.links.lock();
        let lanes = links.values().flat_map(|link| {
            [Lane::Heartbeat, Lane::Entries, Lane::Requests].map(|lane| (link, lane))
        });
        let open = lanes.filter_map(|(link, lane)| {
            let connection = link.lane(lane)?.alive()?;
            Some((link.clone(), lane, connection))
        });
        open.collect()
    }

    /// Waits for a pause, or until the member connects to this one.
    pub(super) async fn pause(link: &Link) {
        // If time runs out, the member is dialled as well.
        let _ = timeout(PAUSE_MAX, link.called.notified()).await;
    }

    /// Whether a link is in use: its member was not removed, and this member is not stopping.
    pub(super) fn has_link(&self, link: &Arc<Link>) -> bool {
        self.links.lock().get(&link.id).is_some_and(|known| Arc::ptr_eq(known, link))
    }

    /// A member has connected to this one, so the network between them works: lanes to it are dialled without a pause.
    pub fn was_called_by(&self, id: u64) {
        let link = self.links.lock().get(&id).cloned();
        if let Some(link) = link {
            self.dial_again(&link);
        }
    }

    /// Ends the pauses of all lanes to a member, because an attempt is now likely to succeed.
    pub(super) fn dial_again(&self, link: &Link) {
        link.calls.fetch_add(1, Ordering::Relaxed);
        link.called.notify_waiters();
        self.has_reached(link.id);
    }

    /// Has the route to a member checked.
    pub(super) fn doubt(&self, link: &Link) {
        link.is_doubted.store(true, Ordering::Relaxed);
        self.has_doubt.notify_one();
    }

    /// The same because of trouble on another link. A check can cause such hints on other members,
    /// so it is not repeated at once.
    pub(super) fn doubt_by_hint(&self, id: u64) {
        let Some(link) = self.link_of(id).filter(|link| link.route() == Route::Direct) else {
            return;
        };
        let is_verified = link.verified_at.lock().is_some_and(|at| at.elapsed() < VERIFIED_TIME);
        if !is_verified && id != self.roster.identity().member_id {
            self.doubt(&link);
        }
    }

    /// Has the direct routes checked that this member could need under another leader.
    pub(crate) fn doubt_all(&self) {
        let (own, membership) = (self.roster.identity().member_id, self.roster.membership());
        let is_needed = |link: &Link| membership.voter_ids().any(|id| id == own || id == link.id);
        for link in self.links_where(|link| link.id != own && link.route() == Route::Direct) {
            if is_needed(&link) {
                self.doubt(&link);
            }
        }
    }

    /// Waits for a call of [`Peers::doubt`].
    pub(super) async fn doubt_arose(&self) {
        self.has_doubt.notified().await;
    }

    fn has_reached(&self, id: u64) {
        self.reached.lock().insert(id);
        self.has_reached.notify_one();
    }

    /// Waits until a connection from or to any member is opened. Returns the ids of these members.
    pub async fn reached(&self) -> BTreeSet<u64> {
        self.has_reached.notified().await;
        std::mem::take(&mut *self.reached.lock())
    }

    pub(super) fn hello(&self, to: u64, lane: Lane) -> peer::Hello {
        let index = self.roster.index_for_handshake();
        let hello =
            self.roster.location().greet(dial::hello(&self.roster.identity(), to, lane, index));
        peer::Hello { process: self.process, known_index: self.recency.index_of(to), ..hello }
    }

    /// Whether a process that connects has a copy of the data directory of a member: another one answers at its peer URL. Both
    /// would acknowledge entries and vote with one id.
    pub async fn is_copy(&self, hello: &peer::Hello) -> bool {
        let link = self.link_of(hello.member_id).filter(|_| hello.process != 0);
        let Some(link) = link.filter(|link| link.process.load(Ordering::Relaxed) != hello.process)
        else {
            return false;
        };
        let (question, deadline) =
            (self.hello(link.id, Lane::Join), Instant::now() + COPY_CHECK_TIMEOUT);
        for url in link.listed_urls() {
            if let Ok(Dialled { reply, .. }) =
                dial::dial(&url, self.tls.as_ref(), &question, deadline).await
                && (reply.member_id, reply.instance) == (hello.member_id, hello.instance)
            {
                link.set_process(reply.process);
                if mutant::is_on("copy-of-member-admitted") {
                    return false;
                }
                return ![0, hello.process].contains(&reply.process);
            }
        }
        false
    }

    /// Checks the member that has accepted a connection.
    fn admit(
        &self,
        link: &Link,
        lane: Lane,
        reply: &peer::HelloReply,
    ) -> Result<(), (HelloRefusal, String)> {
        self.roster.admits_instance(link.id, reply.instance)?;
        self.roster.admits_version(&reply.version)?;
        self.roster.admits_location(link.id, &reply.region, &reply.zone)?;
        if matches!(lane, Lane::Entries | Lane::Snapshot) {
            let admitted = self.roster.admits_region(link.id, &reply.region);
            link.is_barred.store(admitted.is_err(), Ordering::Relaxed);
            admitted?;
        }
        self.recency.check_own(reply.known_index, link.id);
        link.set_process(reply.process);
        if reply.is_rolled_back && lane == Lane::Heartbeat {
            tracing::warn!(
                member = self.roster.name_of(link.id),
                "a member has returned with fewer entries than it had on its disk; it does not vote until it has them again"
            );
        }
        Ok(())
    }

    /// The URLs to dial for a member, in this order: those in the membership, its former ones, and URLs from the
    /// operator's settings that no other member has in the membership. The handshake checks that the right member answers.
    fn urls_of(&self, link: &Link) -> Vec<String> {
        if mutant::is_on("former-address-forgotten") {
            return link.addresses.lock().listed.clone();
        }
        let mut urls = link.urls();
        let membership = self.roster.membership();
        let own = self.roster.identity().member_id;
        let is_listed = |url: &String| {
            let mut nodes = membership.membership().nodes().filter(|(id, _)| **id != own);
            nodes.any(|(_, node)| node.peer_urls.contains(url))
        };
        for url in &self.known_urls {
            if !urls.contains(url) && !is_listed(url) {
                urls.push(url.clone());
            }
        }
        urls
    }

    /// Dials the URLs of a member in their order. Each has the whole time, because a distant member
    /// needs three round trips, but a silent one delays the next only briefly.
    async fn dial(&self, link: &Link, lane: Lane) -> Result<Routed, DialError> {
        let urls = self.urls_of(link);
        let mut untried = urls.iter();
        let mut attempts = FuturesUnordered::new();
        let mut failure: Option<(u8, DialError)> = None;
        loop {
            if let Some(url) = untried.next() {
                attempts.push(async move { (url, self.dial_url(link, url, lane).await) });
            }
            let Ok(ended) = timeout(NEXT_URL_DELAY, attempts.next()).await else {
                self.doubt(link);
                continue;
            };
            let Some((url, dialled)) = ended else { break };

            let admitted = dialled.and_then(|dialled| {
                self.admit(link, lane, &dialled.reply)
                    .map_err(|(refusal, reason)| DialError::WrongPeer { refusal, reason })?;
                Ok(dialled)
            });
            match admitted {
                Ok(dialled) => {
                    link.addresses.lock().reached(url);
                    return Ok(self.connected(link, dialled));
                }
                Err(error) => {
                    let rank = relevance(&error, self.roster.is_listed_at(link.id, url));
                    if failure.as_ref().is_none_or(|(known, _)| rank > *known) {
                        failure = Some((rank, error));
                    }
                }
            }
        }
        Err(failure.map_or_else(|| DialError::Url(String::new()), |(_, error)| error))
    }

    /// Dials a URL on the route of a link, and begins again if that changes.
    async fn dial_url(&self, link: &Link, url: &str, lane: Lane) -> Result<Dialled, DialError> {
        loop {
            let rerouted = link.rerouted.notified();
            let via = link.route().via().filter(|_| self.roster.is_listed_at(link.id, url));
            tokio::select! {
                biased;
                () = rerouted => {}
                result = self.dial_route(link, via, url, lane) => return result,
            }
        }
    }

    /// Dials a URL. If the member connects to this one meanwhile, the network works again: then a second attempt need not wait
    /// until lost packets of the first one are repeated.
    async fn dial_route(
        &self,
        link: &Link,
        via: Option<u64>,
        url: &str,
        lane: Lane,
    ) -> Result<Dialled, DialError> {
        let first = self.greet(link.id, via, url, lane);
        tokio::pin!(first);
        tokio::select! {
            biased;
            result = &mut first => return result,
            () = link.called.notified() => {}
        }
        let second = self.greet(link.id, via, url, lane);
        tokio::select! {
            biased;
            Ok(dialled) = &mut first => Ok(dialled),
            result = second => result,
        }
    }

    /// Makes a handshake at a URL, and learns from a rejection who is there instead of the member
    /// `to`. With zero, any member is expected.
    async fn greet(
        &self,
        to: u64,
        via: Option<u64>,
        url: &str,
        lane: Lane,
    ) -> Result<Dialled, DialError> {
        let mut hello = self.seniority.greet(self.hello(to, lane), url);
        // Other URLs are guesses, and may belong to the original of which this cluster is a copy.
        if self.roster.is_listed_at(to, url) {
            hello.peer_urls = self.own_urls();
        }
        let dialled = self.dial_via(via, url, &hello).await;
        if let Err(DialError::Refused { cluster, same_data: Some(proof), .. }) = &dialled
            && self.roster.gives_way(to, url, *cluster, proof)
        {
            self.expel(replaced_by(*cluster, proof));
        }
        if let Err(DialError::Refused {
            refusal,
            member,
            cluster,
            created_unix_ms,
            replacement: None,
            ..
        }) = &dialled
        {
            if *refusal == HelloRefusal::WrongCluster {
                self.seniority.note_stranger(to, url, *cluster, *created_unix_ms);
            } else if *refusal == HelloRefusal::WrongMember
                && let Some(link) = self.links.lock().get(member)
            {
                link.addresses.lock().remember(vec![url.to_owned()]);
            }
        }
        dialled
    }

    /// Tells a process with an empty data directory at this URL where its cluster is. The handshake
    /// names no cluster, so that a member of another one draws no conclusion from it.
    pub async fn invite(&self, url: &str) {
        let nobody = Identity { cluster_id: 0, member_id: 0, instance: 0 };
        let hello =
            peer::Hello { peer_urls: self.own_urls(), ..dial::hello(&nobody, 0, Lane::Join, 0) };
        if let Err(error) = self.dial_via(None, url, &hello).await {
            tracing::debug!(%error, "could not invite a vacant host");
        }
    }

    fn own_urls(&self) -> Vec<String> {
        let membership = self.roster.membership();
        let own = membership.membership().get_node(&self.roster.identity().member_id);
        own.map(|own| own.peer_urls.clone()).unwrap_or_default()
    }

    /// Makes a handshake at a URL, directly or through another member.
    pub(super) async fn dial_via(
        &self,
        via: Option<u64>,
        url: &str,
        hello: &peer::Hello,
    ) -> Result<Dialled, DialError> {
        let deadline = Instant::now() + DIAL_TIMEOUT;
        let Some(via) = via else {
            return dial::dial(url, self.tls(), hello, deadline).await;
        };

        let failed = || DialError::Detour { via: self.roster.name_of(via), url: url.to_owned() };
        // Boxed, because it would make the state of every attempt larger.
        let relayed = Box::pin(async {
            let stream = tunnel::open(self, via, hello.to_member_id, url).await;
            dial::dial_over(stream.ok_or_else(failed)?, url, self.tls(), hello).await
        });
        let dialled = timeout_at(deadline, relayed).await.map_err(|_| failed())??;
        Ok(Dialled { via: Some(via), ..dialled })
    }

    /// Whether a member answers at all of these URLs.
    pub async fn answers_at(&self, id: u64, urls: &[String]) -> bool {
        let answers = join_all(urls.iter().map(|url| self.greet(0, None, url, Lane::Join))).await;
        answers.into_iter().all(|answer| answer.is_ok_and(|found| found.reply.member_id == id))
    }

    fn connected(&self, link: &Link, dialled: Dialled) -> Routed {
        let Dialled { frames, writer, reply, via } = dialled;
        let (remote, round_trip) = (link.id, link.round_trip.clone());
        let connection = Connection::start(remote, round_trip, frames, writer, self.pushed.clone());
        connection.set_version(&reply.version);
        let local = self.roster.identity().member_id;
        traffic::opened(local, remote);
        let ended = connection.clone();
        runtime::spawn(async move {
            ended.ended().await;
            traffic::closed(local, remote);
        });
        Routed { connection, via }
    }

    /// Whether no process listens at any URL of a member: its process has ended.
    pub async fn is_gone(&self, link: &Link, deadline: Instant) -> bool {
        let hello = self.hello(link.id, Lane::Heartbeat);
        for url in self.urls_of(link) {
            let result = dial::dial(&url, self.tls.as_ref(), &hello, deadline).await;
            if !matches!(result, Err(DialError::NotListening(_))) {
                return false;
            }
        }
        true
    }

    /// Dials all known URLs at once, only to exchange handshakes: they say whether this member is
    /// rejected, and whether its cluster has been replaced or must stop.
    pub async fn greet_all(&self) {
        let mut expected: BTreeMap<String, u64> =
            self.known_urls.iter().map(|url| (url.clone(), 0)).collect();
        let own = self.roster.identity().member_id;
        for link in self.links.lock().values().filter(|link| link.id != own) {
            expected.extend(link.urls().into_iter().map(|url| (url, link.id)));
        }

        let greetings = expected.iter().map(|(url, id)| self.greet(*id, None, url, Lane::Requests));
        let mut answers: FuturesUnordered<_> = greetings.collect();
        while let Some(answer) = answers.next().await {
            let Err(error @ DialError::Refused { member, replacement, .. }) = &answer else {
                continue;
            };
            // The member list of any other host may be far behind.
            let is_voter = self.roster.membership().voter_ids().any(|id| id == *member);
            if !is_voter && replacement.is_none() {
                continue;
            }
            let is_due =
                self.link_of(*member).is_some_and(|link| link.is_log_due(error.to_string()));
            if self.handle_rejection(*member, error) || is_due {
                self.report(*member, error);
            }
        }
    }

    /// Handles the rejection of this member by another one. Returns true if this shows for the first time that the
    /// cluster rejects this member permanently.
    fn handle_rejection(&self, by: u64, error: &DialError) -> bool {
        let DialError::Refused { cluster, refusal, replacement, .. } = error else {
            return false;
        };
        let expelled = match (refusal, replacement) {
            (HelloRefusal::Removed, _) => Expelled::Removed,
            (HelloRefusal::Copy, _) => Expelled::Copy,
            (HelloRefusal::ReusedId, _) if self.is_rejected_by_quorum(by) => Expelled::ReusedId,
            (HelloRefusal::WrongCluster, Some(replacement))
                if self.roster.is_replaced_by(*cluster, replacement) =>
            {
                replaced_by(*cluster, replacement)
            }
            _ => return false,
        };
        self.expel(expelled)
    }

    /// Ends the service of this member. Returns whether that is new.
    pub fn expel(&self, reason: Expelled) -> bool {
        self.expelled.send_if_modified(|was| {
            let is_new = was.is_none();
            was.get_or_insert(reason);
            is_new
        })
    }

    /// Whether so many voters know this member with another data directory that they have a quorum without it. A single
    /// voter is not sufficient: it may belong to another cluster that was created with the same flags, and must not be
    /// able to stop members of this cluster.
    fn is_rejected_by_quorum(&self, by: u64) -> bool {
        let own = self.roster.identity().member_id;
        let voters: BTreeSet<u64> = self.roster.membership().voter_ids().collect();
        let others = voters.iter().filter(|id| **id != own).count();
        let mut disowned_by = self.rejected_by.lock();
        disowned_by.insert(by);
        let agree = disowned_by.intersection(&voters).count();
        agree > 0 && agree >= others.min(voters.len() / 2 + 1)
    }

    /// Logs why a member cannot be reached.
    fn report(&self, member: u64, error: &DialError) {
        let member = self.roster.name_of(member);
        let (DialError::Refused { refusal, .. } | DialError::WrongPeer { refusal, .. }) = error
        else {
            tracing::warn!(member, %error, "cannot reach a member");
            return;
        };
        if *refusal == HelloRefusal::WrongCluster {
            tracing::error!(
                member,
                %error,
                "the member at this peer URL belongs to another cluster and is ignored. After a recovery, this ends when the old \
                 members have joined the new cluster. After a restore, all members need the same backup and the same flags"
            );
        } else if *refusal == HelloRefusal::WrongLocation {
            tracing::error!(
                member,
                %error,
                "a member runs in another place than it was added for, and gets no data. Start it with the right --region \
                 and --zone, or remove it and add it again"
            );
        } else if *refusal == HelloRefusal::Residency {
            tracing::error!(member, %error, "data residency does not allow a member");
        } else if *refusal == HelloRefusal::Protocol {
            tracing::error!(member, %error, "the versions of two members do not fit");
        } else if matches!(error, DialError::WrongPeer { .. }) {
            tracing::error!(member, %error, "another member answers at this peer URL");
        } else if self.expelled.borrow().is_some() {
            tracing::error!(member, %error, "the cluster rejects this member permanently");
        } else {
            tracing::warn!(member, %error, "another member rejects this member");
        }
    }
}

fn replaced_by(cluster: u64, proof: &peer::Replacement) -> Expelled {
    let last_index = Some(proof.last_index).filter(|index| *index > 0);
    Expelled::Replaced { cluster, epoch: proof.epoch, last_index }
}

/// How much a failure says about a member. `is_listed`: the URL is its own in the membership. Any
/// other one may belong to a host that was retired long ago.
fn relevance(error: &DialError, is_listed: bool) -> u8 {
    match error {
        DialError::Refused { refusal: HelloRefusal::WrongMember, .. } if !is_listed => 0,
        DialError::Refused { refusal: HelloRefusal::WrongMember, .. } => 2,
        error if error.is_answer() => 3 + u8::from(is_listed),
        _ => u8::from(is_listed),
    }
}

impl Link {
    fn new(id: u64, urls: &[String]) -> Self {
        Self {
            id,
            addresses: Mutex::new(Addresses { listed: urls.to_vec(), former: vec![] }),
            lanes: std::array::from_fn(|_| LaneState::default()),
            round_trip: RoundTrip::default(),
            calls: AtomicU64::new(0),
            called: Notify::new(),
            process: AtomicU64::new(0),
            logged: Mutex::default(),
            route: Mutex::default(),
            rerouted: Notify::new(),
            verified_at: Mutex::default(),
            is_doubted: AtomicBool::new(false),
            is_barred: AtomicBool::new(false),
        }
    }

    /// Whether to log a failure now: it is a new one, or the last line is [`REJECTION_LOG_INTERVAL`] old.
    fn is_log_due(&self, rejection: String) -> bool {
        let mut logged = self.logged.lock();
        let is_known = logged
            .as_ref()
            .is_some_and(|(last, at)| *last == rejection && at.elapsed() < REJECTION_LOG_INTERVAL);
        if !is_known {
            *logged = Some((rejection, Instant::now()));
        }
        !is_known
    }

    /// Sets the measured round-trip time.
    pub fn set_round_trip(&self, time: Duration) {
        self.round_trip.set(time);
    }

    /// The measured round-trip time; zero if it is not known yet.
    pub fn round_trip(&self) -> Duration {
        self.round_trip.get()
    }

    /// Whether messages are under way for so long that the sender should not wait for each answer.
    pub fn is_distant(&self) -> bool {
        self.round_trip() >= DISTANT
    }

    /// Whether a lane has a connection that has not been silent for too long.
    pub(crate) fn works(&self, lane: Lane) -> bool {
        self.lane(lane).and_then(LaneState::alive).is_some_and(|connection| {
            connection.silent_since().is_none_or(|since| since.elapsed() < connection.silence_max())
        })
    }

    /// Whether forwarded writes probably do not arrive.
    pub(crate) fn loses_requests(&self) -> bool {
        let connection = self.lane(Lane::Requests).and_then(LaneState::alive);
        connection.is_none_or(|it| it.is_doubted()) || self.route().missed_at().is_some()
    }

    /// Whether a snapshot is on its way, or a part of a long frame has arrived within `time`.
    pub(crate) fn is_transferring(&self, time: Duration) -> bool {
        let open = |lane| self.lane(lane).and_then(LaneState::alive);
        open(Lane::Snapshot).is_some_and(|connection| connection.has_open_requests())
            || open(Lane::Entries).is_some_and(|connection| connection.has_moved_within(time))
    }

    /// Whether the member runs in a region that must get no data.
    pub(crate) fn is_barred(&self) -> bool {
        self.is_barred.load(Ordering::Relaxed)
    }

    pub(crate) fn route(&self) -> Route {
        *self.route.lock()
    }

    /// Sets the route. Returns whether it is another way than before; then all lanes move to it.
    pub(super) fn set_route(&self, route: Route) -> bool {
        *self.verified_at.lock() = (route == Route::Direct).then(Instant::now);
        let via = route.via();
        if std::mem::replace(&mut *self.route.lock(), route).via() == via {
            return false;
        }

        for lane in [Lane::Heartbeat, Lane::Entries, Lane::Requests, Lane::Snapshot] {
            let Some(state) = self.lane(lane) else { continue };
            // A snapshot may finish its detour.
            let is_spared = |open: &Routed| {
                lane == Lane::Snapshot && via.is_none() && open.connection.has_open_requests()
            };
            let former = state.open.lock().take_if(|open| !is_spared(open));
            if let Some(former) = former {
                former.connection.retire();
            }
        }
        self.rerouted.notify_waiters();
        true
    }

    /// Records the process that answers for the member. After a loss of power, the connections to
    /// the former one are dead without a reset, and a new leader would first wait for them.
    fn set_process(&self, process: u64) {
        let former = self.process.swap(process, Ordering::Relaxed);
        if former == 0 || former == process {
            return;
        }
        for lane in &self.lanes {
            let dead = lane.open.lock().take();
            if let Some(dead) = dead {
                dead.connection.retire();
            }
        }
    }

    pub(super) fn is_doubted(&self) -> bool {
        self.is_doubted.load(Ordering::Relaxed)
    }

    /// Returns whether there was a doubt.
    pub(super) fn forget_doubt(&self) -> bool {
        self.is_doubted.swap(false, Ordering::Relaxed)
    }

    /// The URLs in the newest membership.
    pub(super) fn listed_urls(&self) -> Vec<String> {
        self.addresses.lock().listed.clone()
    }

    fn lane(&self, lane: Lane) -> Option<&LaneState> {
        let at = match lane {
            Lane::Heartbeat => 0,
            Lane::Entries => 1,
            Lane::Snapshot => 2,
            Lane::Requests => 3,
            Lane::Unspecified | Lane::Join => return None,
        };
        self.lanes.get(at)
    }

    /// The URLs to dial, in this order.
    fn urls(&self) -> Vec<String> {
        let addresses = self.addresses.lock();
        addresses.listed.iter().chain(&addresses.former).cloned().collect()
    }

    fn end(&self) {
        for lane in &self.lanes {
            if let Some(open) = lane.open.lock().take() {
                open.connection.end();
            }
        }
    }
}

impl Addresses {
    /// Sets the URLs from the newest membership.
    fn set_listed(&mut self, urls: &[String]) {
        if self.listed != urls {
            let before = std::mem::replace(&mut self.listed, urls.to_vec());
            self.remember(before);
        }
    }

    /// Adds URLs to the former ones.
    fn remember(&mut self, urls: Vec<String>) {
        for url in urls {
            if !self.former.contains(&url) {
                self.former.insert(0, url);
            }
        }
        let listed = &self.listed;
        self.former.retain(|url| !listed.contains(url));
        self.former.truncate(FORMER_MAX);
    }

    /// Called when the member was reached at a URL.
    fn reached(&mut self, url: &str) {
        if self.listed.iter().any(|listed| listed == url) {
            self.former.clear();
        }
    }
}

impl LaneState {
    fn alive(&self) -> Option<Arc<Connection>> {
        let open = self.open.lock();
        open.as_ref().map(|open| open.connection.clone()).filter(|connection| connection.is_alive())
    }
}

/// The pause after a number of failures: doubles with each one, multiplied by a random factor between 0.5 and 1 so that
/// members do not dial at the same time.
fn pause(failures: u32) -> Duration {
    let full = PAUSE_MIN.saturating_mul(1 << failures.saturating_sub(1).min(10)).min(PAUSE_MAX);
    full.mul_f64(runtime::random_range(0.5..1.0))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::expect_used, reason = "tests")]

    use super::*;

    #[test]
    fn pauses_grow_up_to_the_maximum() {
        for failures in 1..40 {
            let pause = pause(failures);
            assert!(pause >= PAUSE_MIN / 2 && pause <= PAUSE_MAX);
        }
        assert!(pause(20) >= PAUSE_MAX / 2);
    }

    #[test]
    fn a_repeated_rejection_is_logged_once() {
        let link = Link::new(1, &[]);
        let logged = ["removed", "removed", "another cluster", "another cluster"]
            .map(|rejection| link.is_log_due(rejection.to_owned()));
        assert_eq!(logged, [true, false, true, false]);
    }

    #[test]
    fn former_urls_are_kept_until_the_member_is_reached_at_its_new_one() {
        let urls = |list: &[&str]| list.iter().map(ToString::to_string).collect::<Vec<_>>();
        let link = Link::new(1, &urls(&["http://a:1"]));
        let list = |url: &str| link.addresses.lock().set_listed(&urls(&[url]));
        list("http://typo:1");
        list("http://b:1");
        assert_eq!(link.urls(), urls(&["http://b:1", "http://typo:1", "http://a:1"]));
        link.addresses.lock().reached("http://a:1");
        assert_eq!(link.urls().len(), 3);
        link.addresses.lock().reached("http://b:1");
        assert_eq!(link.urls(), urls(&["http://b:1"]));
        for port in 0..20 {
            list(&format!("http://c:{port}"));
        }
        assert_eq!(link.urls().len(), 1 + FORMER_MAX);
    }

    #[tokio::test]
    async fn a_new_route_ends_all_connections_except_a_snapshot_that_is_on_its_detour() {
        use crate::network::frame::{FRAME_BYTES_MAX, FrameDecoder};

        let cases = [Lane::Heartbeat, Lane::Entries, Lane::Requests, Lane::Snapshot]
            .into_iter()
            .flat_map(|lane| [(lane, Route::Direct), (lane, Route::Via(3))])
            .flat_map(|(lane, route)| [(lane, route, false), (lane, route, true)]);
        for (lane, route, is_busy) in cases {
            let (near, _far) = tokio::io::duplex(1_000);
            let (reader, writer) = dial::split(near);
            let frames =
                tokio_util::codec::FramedRead::new(reader, FrameDecoder::new(FRAME_BYTES_MAX));
            let connection =
                Connection::start(1, RoundTrip::default(), frames, writer, Arc::new(|_, _| ()));
            let _request = is_busy.then(|| connection.open_request());

            let link = Link::new(1, &[]);
            link.set_route(Route::Via(2));
            let state = link.lane(lane).expect("the lane has a connection of its own");
            *state.open.lock() = Some(Routed { connection: connection.clone(), via: Some(2) });

            assert!(link.set_route(route));
            let is_spared = (lane, route, is_busy) == (Lane::Snapshot, Route::Direct, true);
            assert_eq!(connection.is_alive(), is_spared, "{lane:?} {route:?} {is_busy}");
        }
    }
}

//! Finds a way around a broken link between two members.
//!
//! ```text
//!   dialling fails, a connection is silent, or the leader may soon be replaced
//!     -> does a probe pass on a new connection?         yes: Direct
//!     -> does it pass through one of the voters?        yes: Via, until it passes directly again
//!     -> Missing: dial directly, and search again
//! ```
//!
//! All lanes follow the route ([`super::tunnel`]), so nothing above them knows of detours. Each
//! member decides for the connections that it dials. Links that cause no doubt cost nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_record::peer::Lane;
use meridian_storage::mutant;
use tokio::time::{Instant, sleep, timeout};

use crate::network::lanes::{Link, Peers};
use crate::network::probe;
use crate::network::tunnel::first_success;

/// The pause between two searches.
const PAUSE: Duration = Duration::from_millis(500);
/// The most that is added to it while they find nothing.
const BACKOFF_MAX: Duration = Duration::from_secs(4);
/// A search has two election timeouts, so that a busy member does not fail it, and at least this.
const SEARCH_TIME_MIN: Duration = Duration::from_secs(1);
/// How often the direct link is tried while a detour works.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How much earlier the direct link is tried than detours.
const HEAD_START: Duration = Duration::from_millis(200);
/// The round trips of a probe through a tunnel: TCP, TLS and the handshake twice, and a lost packet.
const SEARCH_ROUND_TRIPS: u32 = 16;
/// The interval for checking for new doubts about a detour.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How this member reaches another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    #[default]
    Direct,
    /// Through this voter.
    Via(u64),
    /// The search that began at this time found no way for large messages.
    Missing { searched_at: Instant },
}

impl Route {
    pub fn via(self) -> Option<u64> {
        match self {
            Self::Via(via) => Some(via),
            Self::Direct | Self::Missing { .. } => None,
        }
    }

    /// When the last search began, if it has found nothing.
    pub fn missed_at(self) -> Option<Instant> {
        match self {
            Self::Missing { searched_at } => Some(searched_at),
            Self::Direct | Self::Via(_) => None,
        }
    }
}

/// Keeps the routes of all doubted links. Never returns.
pub async fn watch(peers: Arc<Peers>, election_timeout: Duration) {
    let mut kept = BTreeSet::new();
    let mut keepers = FuturesUnordered::new();
    loop {
        for link in peers.links_where(Link::is_doubted) {
            if kept.insert(link.id) {
                keepers.push(keep(&peers, link, election_timeout));
            }
        }
        tokio::select! {
            biased;
            Some(id) = keepers.next() => {
                kept.remove(&id);
            }
            () = peers.doubt_arose() => {}
        }
    }
}

/// Chooses the route of a link until the direct one works. Returns the id of its member.
async fn keep(peers: &Peers, link: Arc<Link>, election_timeout: Duration) -> u64 {
    let (mut backoff, mut is_first) = (Duration::ZERO, true);
    while peers.has_link(&link) {
        // The backoff also extends the search, because the distance of a member may be unknown.
        let round_trips = longest_round_trip(peers, &link) * SEARCH_ROUND_TRIPS;
        let time = (election_timeout * 2).max(SEARCH_TIME_MIN).max(round_trips) + backoff;
        let route = match (link.route(), link.forget_doubt()) {
            (Route::Via(_), false) if passes_directly(peers, &link, time).await => Route::Direct,
            (detour @ Route::Via(_), false) => detour,
            _ => search(peers, &link, time).await,
        };

        let has_moved = link.set_route(route);
        if has_moved {
            log_route(peers, &link, route);
            peers.dial_again(&link);
        }
        if matches!(route, Route::Missing { .. }) {
            // The fault may be on this side, where open connections hide it.
            peers.roster().membership().voter_ids().for_each(|id| peers.doubt_by_hint(id));

            // The member may have been elected meanwhile, and only a later search counts against it.
            if std::mem::take(&mut is_first) {
                continue;
            }
        }
        sleep(PAUSE).await;
        if has_moved {
            link.forget_doubt();
        }

        match route {
            Route::Direct => break,
            Route::Via(_) => {
                backoff = Duration::ZERO;
                let recheck_at = Instant::now() + RECHECK_INTERVAL;
                while !link.is_doubted() && Instant::now() < recheck_at {
                    sleep(CHECK_INTERVAL).await;
                }
            }
            Route::Missing { .. } => {
                sleep(backoff).await;
                backoff = (backoff * 2).clamp(PAUSE, BACKOFF_MAX);
            }
        }
    }
    link.id
}

fn log_route(peers: &Peers, link: &Link, route: Route) {
    let member = peers.roster().name_of(link.id);
    match route {
        Route::Via(via) => tracing::warn!(
            member,
            via = peers.roster().name_of(via),
            "the link to a member is broken, so its messages take a detour; check the firewalls and the MTU on the way to its peer URL"
        ),
        Route::Direct => tracing::info!(member, "the link to a member works again"),
        Route::Missing { .. } => tracing::warn!(member, "no detour reaches a member any more"),
    }
}

async fn search(peers: &Peers, link: &Link, time: Duration) -> Route {
    let searched_at = Instant::now();
    let own = peers.roster().identity().member_id;
    let membership = peers.roster().membership();
    let mut detours: Vec<u64> =
        membership.voter_ids().filter(|id| ![own, link.id].contains(id)).collect();
    if mutant::is_on("no-detours") {
        detours.clear();
    }

    // A change of the route interrupts all lanes, so a detour in use goes before the others.
    let current = link.route().via();
    let routes = [None].into_iter().chain(detours.into_iter().map(Some));
    let attempts = routes.map(|via| async move {
        if via.is_some() {
            sleep(HEAD_START * if current.is_none() || current == via { 1 } else { 3 }).await;
        }
        passes(peers, link, via).await.then_some(via)
    });
    let found = timeout(time, first_success(attempts.collect())).await;

    match found.ok().flatten() {
        None => Route::Missing { searched_at },
        Some(None) => Route::Direct,
        // The member may have started, or the network may have returned, during the search.
        Some(Some(_)) if passes_directly(peers, link, searched_at.elapsed()).await => Route::Direct,
        Some(Some(via)) => Route::Via(via),
    }
}

async fn passes_directly(peers: &Peers, link: &Link, time: Duration) -> bool {
    timeout(time, passes(peers, link, None)).await.unwrap_or(false)
}

/// Whether a probe passes on a new connection. On the join lane, it replaces no other connection.
pub(crate) async fn passes(peers: &Peers, link: &Link, via: Option<u64>) -> bool {
    let (urls, hello) = (link.listed_urls(), &peers.hello(link.id, Lane::Join));
    let attempts = urls.iter().map(|url| async move {
        let dialled = peers.dial_via(via, url, hello).await.ok()?;
        let is_expected =
            (dialled.reply.cluster_id, dialled.reply.member_id) == (hello.cluster_id, link.id);
        probe::over(Some(dialled).filter(|_| is_expected)?).await.ok()
    });
    first_success(attempts.collect()).await.is_some()
}

fn longest_round_trip(peers: &Peers, link: &Link) -> Duration {
    let membership = peers.roster().membership();
    let voters = membership.voter_ids().map(|id| peers.round_trip_to(id));
    voters.fold(link.round_trip(), Duration::max)
}

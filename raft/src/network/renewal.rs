//! Replaces connections that are dead without a reset, for example after a region was cut off.
//!
//! ```text
//! silence    0              question_after          the question is not answered         silence_max
//!            | request      | a question that is    | a second connection is dialled,    | it replaces the first one
//!            | or write     | answered at once      | again and again                    |
//! ```
//!
//! TCP repeats lost packets after pauses that double: after an outage of 12 seconds, up to 12 further seconds pass until the
//! network is used again. Nothing in a connection shows this portably, but a second one that works does.
//!
//! Firewalls and load balancers forget connections without traffic, often after some minutes. The next write on such a connection
//! would be lost, so connections without traffic are asked as well.
//!
//! A slow disk delays answers, too. So a connection is judged by a question that needs no disk, and by any message that
//! arrives, and not by the answer to a certain request.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use meridian_record::peer::{self, Lane, envelope::Body};
use tokio::time::Instant;

use crate::network::connection::Connection;
use crate::network::lanes::{Link, Peers};
use crate::runtime;
use crate::tick::{TICK, next_tick};

/// The interval for checking all connections.
const INTERVAL: Duration = TICK;
/// The silence after which a connection is asked, in addition to two round trips.
const QUESTION_AFTER: Duration = Duration::from_millis(200);
/// The time for the answer, in addition to two round trips.
const ANSWER_TIME: Duration = Duration::from_millis(200);
/// The time without any message after which a connection is asked, although nobody waits for something.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// How long the question stays open. If it fails before, it could close a connection that recovers.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval for checking whether an answer has arrived.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Watches all connections. Never returns.
pub async fn watch(peers: Arc<Peers>) {
    let mut doubted: Vec<Arc<Connection>> = vec![];
    let mut renewals: FuturesUnordered<BoxFuture<'_, Arc<Connection>>> = FuturesUnordered::new();
    let mut next = Instant::now();
    loop {
        tokio::select! {
            biased;
            Some(done) = renewals.next() => doubted.retain(|connection| !Arc::ptr_eq(connection, &done)),
            () = tokio::time::sleep_until(next) => {
                next = next_tick(INTERVAL).deadline();
                for (link, lane, connection) in peers.open_connections() {
                    let Some(since) = connection.silent_since() else {
                        if connection.idle_time() >= IDLE_MAX {
                            // If there is no answer, the next checks find a silent connection.
                            ask(connection);
                        }
                        continue;
                    };
                    let is_known = doubted.iter().any(|known| Arc::ptr_eq(known, &connection));
                    if since.elapsed() >= QUESTION_AFTER + link.round_trip() * 2 && !is_known {
                        doubted.push(connection.clone());
                        renewals.push(Box::pin(renew(&peers, link, lane, connection, since)));
                    }
                }
            }
        }
    }
}

/// Sends a question that the other member can answer at once.
fn ask(connection: Arc<Connection>) {
    runtime::spawn(async move {
        // No digest has this index, so the response is empty.
        let question = Body::Digest(peer::Digest { from_index: u64::MAX });
        let _ = connection.call(question, Instant::now() + QUESTION_TIMEOUT).await;
    });
}

/// Asks on a connection that has been silent since some time, and replaces it unless a message arrives. Returns the connection.
async fn renew(
    peers: &Peers,
    link: Arc<Link>,
    lane: Lane,
    connection: Arc<Connection>,
    since: Instant,
) -> Arc<Connection> {
    ask(connection.clone());
    let is_silent = || connection.silent_since() == Some(since);
    let answer_due = Instant::now() + ANSWER_TIME + link.round_trip() * 2;
    while is_silent() && connection.is_alive() && Instant::now() < answer_due {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    // A connection that ended because it was silent is also renewed here, before somebody needs it.
    while (is_silent() || !connection.is_alive()) && peers.has_link(&link) {
        connection.set_doubted(true);
        peers.doubt(&link);
        if peers.renew(&link, lane, &connection, since).await {
            break;
        }
        Peers::pause(&link).await;
    }
    connection.set_doubted(false);
    connection
}

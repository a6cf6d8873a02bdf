//! Carries a connection between two members through a third one.
//!
//! ```text
//!   member --Hello { relay_to }--> voter --TCP--> other member
//!      '======= TLS, Hello and frames, as on a direct connection =======^
//! ```
//!
//! The voter only copies bytes. So the two members check each other as usual, every lane works, and
//! the other member may run an earlier version. The voter connects only to peer URLs in its
//! membership, and only for a member that it admits.
//!
//! Each half of the way may use a detour of its own ([`super::route`]), which may not.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_record::peer::{self, Lane};
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use crate::network::connection::{Reader, Writer};
use crate::network::dial;
use crate::network::lanes::{DIAL_TIMEOUT, Peers};
use crate::network::progress;

/// The most that is copied at once.
const CHUNK_BYTES: usize = 64 * 1024;
/// A tunnel ends after this time without traffic in one direction, in case that a member has
/// vanished. The installation of a large snapshot is silent for minutes.
const IDLE_MAX: Duration = Duration::from_mins(30);

/// Opens a stream of bytes to the member `to` at its peer URL, through the member `via`.
pub(super) async fn open(peers: &Peers, via: u64, to: u64, url: &str) -> Option<(Reader, Writer)> {
    let hello = peer::Hello { may_relay_again: true, ..request(peers, via, to, url) };
    let link = peers.link_of(via)?;
    let Some(outer) = link.route().via() else {
        return ask_directly(peers, &hello).await;
    };

    let (urls, hello) = (link.listed_urls(), &hello);
    let attempts = urls.iter().map(|url| async move {
        let stream = ask_directly(peers, &request(peers, outer, via, url)).await?;
        into_stream(dial::dial_over(stream, url, peers.tls(), hello).await.ok()?)
    });
    first_success(attempts.collect()).await
}

fn request(peers: &Peers, via: u64, to: u64, url: &str) -> peer::Hello {
    peer::Hello { relay_to: to, relay_url: url.to_owned(), ..peers.hello(via, Lane::Requests) }
}

async fn ask_directly(peers: &Peers, hello: &peer::Hello) -> Option<(Reader, Writer)> {
    let urls = peers.link_of(hello.to_member_id)?.listed_urls();
    let deadline = Instant::now() + DIAL_TIMEOUT;
    let attempts = urls.iter().map(|url| async move {
        into_stream(dial::dial(url, peers.tls(), hello, deadline).await.ok()?)
    });
    first_success(attempts.collect()).await
}

/// Nothing follows the handshake until this member writes, so the decoder has no bytes left.
fn into_stream(dialled: dial::Dialled) -> Option<(Reader, Writer)> {
    dialled.reply.is_relaying.then(|| (dialled.frames.into_inner(), dialled.writer))
}

/// Runs attempts at the same time, until one of them has a result.
pub(super) async fn first_success<T>(
    mut attempts: FuturesUnordered<impl Future<Output = Option<T>>>,
) -> Option<T> {
    loop {
        if let Some(result) = attempts.next().await? {
            return Some(result);
        }
    }
}

/// Whether this member relays the connection of a member that it has admitted.
pub fn is_granted(peers: &Peers, hello: &peer::Hello) -> bool {
    hello.lane() == Lane::Requests
        && hello.relay_to != peers.roster().identity().member_id
        && peers.roster().is_listed_at(hello.relay_to, &hello.relay_url)
}

/// Relays a connection that [`is_granted`], until either side ends it.
pub async fn serve(peers: &Peers, hello: &peer::Hello, near: (Reader, Writer)) -> io::Result<()> {
    let (to, url) = (hello.relay_to, &hello.relay_url);
    let detour = peers.route_to(to).via();
    // If the other member cannot reach it, the link from here may be broken as well.
    peers.doubt_by_hint(to);

    let connect = async {
        match detour.filter(|via| hello.may_relay_again && *via != hello.member_id) {
            Some(via) => ask_directly(peers, &request(peers, via, to, url)).await,
            None => dial::open(url).await.ok(),
        }
    };
    let far = timeout_at(Instant::now() + DIAL_TIMEOUT, connect).await?;
    let far = far.ok_or(io::ErrorKind::HostUnreachable)?;

    tokio::select! {
        biased;
        ended = copy(near.0, far.1) => ended,
        ended = copy(far.0, near.1) => ended,
    }
}

async fn copy(mut from: Reader, mut to: Writer) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    loop {
        buffer.reserve(CHUNK_BYTES);
        if timeout(IDLE_MAX, from.read_buf(&mut buffer)).await?? == 0 {
            return Ok(());
        }
        progress::write(&mut to, &mut buffer.split().freeze()).await?;
    }
}

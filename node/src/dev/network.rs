//! The network between the regions of `meridian dev --global`.
//!
//! ```text
//!   m1 --connects to the peer URL of m4--> relay of m4: delay, or cut --> m4's own port
//! ```
//!
//! The first frame of a connection names the region of the caller, so one relay for each member
//! knows both ends of every link. The delay is constant, and there is no loss or limit of
//! bandwidth: it is for learning. Measurements use the test bed in `chaos/src/bed`.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_proto::peer::Hello;
use meridian_raft::network::frame::{FrameDecoder, HELLO_BYTES_MAX};
use meridian_runtime::task;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::codec::Decoder as _;
use tokio_util::task::AbortOnDropHandle;

/// The regions of the voters, and last that of the learner.
pub const REGIONS: [Region; 4] = [
    Region { name: "eu-west", is_distant: false },
    Region { name: "eu-central", is_distant: false },
    Region { name: "eu-north", is_distant: false },
    Region { name: "us-east", is_distant: true },
];
pub const NEAR_ROUND_TRIP: Duration = Duration::from_millis(10);
pub const DISTANT_ROUND_TRIP: Duration = Duration::from_millis(100);

/// The data in transit in one direction of a connection; beyond it, the sender waits.
const CHUNK_BYTES: usize = 16 << 10;
const CHUNKS_MAX: usize = 64;
/// The connections of one relay; further ones wait.
const CONNECTIONS_MAX: usize = 128;
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Region {
    pub name: &'static str,
    /// Whether it is on another continent than the others.
    pub is_distant: bool,
}

impl Region {
    pub fn named(name: &str) -> Option<Self> {
        REGIONS.into_iter().find(|region| region.name == name)
    }

    fn delay_to(self, other: Self) -> Duration {
        if self.is_distant == other.is_distant {
            NEAR_ROUND_TRIP / 2
        } else {
            DISTANT_ROUND_TRIP / 2
        }
    }
}

/// The regions that are cut off from all others.
type Cuts = BTreeSet<Region>;

/// The state of all links.
#[derive(Default)]
pub struct Network {
    cuts: watch::Sender<Cuts>,
}

/// The relay of one member. On drop, it closes its connections and refuses new ones, as the host
/// of an ended process does. The other members then elect a leader without waiting for a timeout.
pub struct Relay {
    _task: AbortOnDropHandle<()>,
}

impl Network {
    pub fn is_cut(&self, region: Region) -> bool {
        self.cuts.borrow().contains(&region)
    }

    /// Returns false if the region was cut off already.
    pub fn cut(&self, region: Region) -> bool {
        self.cuts.send_if_modified(|cuts| cuts.insert(region))
    }

    /// Returns false if the region was not cut off.
    pub fn heal(&self, region: Region) -> bool {
        self.cuts.send_if_modified(|cuts| cuts.remove(&region))
    }

    /// Forwards the connections at `port` to a member in `region` that listens at `member_port`.
    pub async fn relay(&self, port: u16, member_port: u16, region: Region) -> io::Result<Relay> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let cuts = self.cuts.subscribe();
        let task = task::spawn(async move {
            let mut connections = FuturesUnordered::new();
            // Dropped before the connections, whose callers dial again at once.
            let listener = listener;
            loop {
                tokio::select! {
                    accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                        Ok((caller, _)) => connections.push(serve(caller, member_port, region, cuts.clone())),
                        Err(_) => sleep(ACCEPT_PAUSE).await,
                    },
                    // Members report the failures of their connections.
                    Some(_) = connections.next() => {}
                }
            }
        });
        Ok(Relay { _task: AbortOnDropHandle::new(task) })
    }
}

async fn serve(
    mut caller: TcpStream,
    member_port: u16,
    to: Region,
    mut cuts: watch::Receiver<Cuts>,
) -> io::Result<()> {
    // A process that asks for the member list or for admission names no region.
    let (hello, from) = timeout(HELLO_TIMEOUT, read_hello(&mut caller)).await??;
    let delay = from.map_or(Duration::ZERO, |from| from.delay_to(to));
    let is_cut = |cuts: &Cuts| cuts.contains(&to) || from.is_some_and(|from| cuts.contains(&from));

    // The member's side stays open during a cut, so that only silence reveals it.
    let mut member;
    if !is_cut(&cuts.borrow()) {
        member = TcpStream::connect((Ipv4Addr::LOCALHOST, member_port)).await?;
        tokio::select! {
            biased;
            _ = cuts.wait_for(is_cut) => {}
            ended = forward(&mut caller, &mut member, &hello, delay) => return ended,
        }
    }

    // Data is lost from here on, so the connection ends with the cut, and the caller dials again.
    let mut lost = tokio::io::sink();
    tokio::select! {
        _ = cuts.wait_for(|cuts| !is_cut(cuts)) => Ok(()),
        ended = tokio::io::copy(&mut caller, &mut lost) => ended.map(drop),
    }
}

/// Reads at least the first frame. Returns all bytes that were read, and the region of the caller.
async fn read_hello(caller: &mut TcpStream) -> io::Result<(BytesMut, Option<Region>)> {
    let mut received = BytesMut::with_capacity(CHUNK_BYTES);
    while caller.read_buf(&mut received).await? > 0 {
        if let Some(frame) = FrameDecoder::new(HELLO_BYTES_MAX).decode(&mut received.clone())? {
            let hello = Hello::decode(frame).map_err(io::Error::other)?;
            return Ok((received, Region::named(&hello.region)));
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

async fn forward(
    caller: &mut TcpStream,
    member: &mut TcpStream,
    hello: &[u8],
    delay: Duration,
) -> io::Result<()> {
    caller.set_nodelay(true)?;
    member.set_nodelay(true)?;
    sleep(delay).await;
    member.write_all(hello).await?;

    let ((from_caller, to_caller), (from_member, to_member)) = (caller.split(), member.split());
    tokio::try_join!(copy(from_caller, to_member, delay), copy(from_member, to_caller, delay))?;
    Ok(())
}

/// Copies one direction until it ends. Reading continues while earlier chunks are in transit.
async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) -> io::Result<()> {
    let mut in_transit: VecDeque<(Instant, Bytes)> = VecDeque::new();
    let mut buffer = BytesMut::with_capacity(CHUNK_BYTES);
    let mut is_open = true;
    loop {
        let arrival = in_transit.front().map(|(arrival, _)| *arrival);
        tokio::select! {
            biased;
            () = sleep_until(arrival.unwrap_or_else(Instant::now)), if arrival.is_some() => {
                // An empty chunk is the end of the stream.
                match in_transit.pop_front().filter(|(_, chunk)| !chunk.is_empty()) {
                    Some((_, chunk)) => to.write_all(&chunk).await?,
                    None => return to.shutdown().await,
                }
            }
            read = from.read_buf(&mut buffer), if is_open && in_transit.len() < CHUNKS_MAX => {
                is_open = read? > 0;
                in_transit.push_back((Instant::now() + delay, Bytes::copy_from_slice(&buffer)));
                buffer.clear();
            }
        }
    }
}

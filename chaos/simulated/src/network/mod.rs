//! The simulated network: connections between hosts, over links that can be cut, slow or lossy.
//!
//! ```text
//!   link    one direction between two hosts, with a quality: cut, latency, losses
//!   pipe    one direction of one connection; contains the chunks in transit with their arrival times
//!   chunk   the bytes of one write
//! ```
//!
//! There are two types of connections:
//!
//! - *Stream* connections behave like TCP. Chunks arrive in order, and lost chunks are sent again. While the link is
//!   cut, chunks are delayed. If it is cut for too long, the connection ends.
//! - *Datagram* connections treat each chunk as a datagram, which may be lost, duplicated, delayed or reordered. This
//!   is harder for the receiver than any real network, because production uses TCP.
//!
//! Connections are stream connections, unless the run declares that their chunks are independent messages
//! ([`Network::set_classifier`]).

mod pipe;
mod stream;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;

pub use self::stream::{OwnedReadHalf, OwnedWriteHalf, TcpListener, TcpStream};
use crate::random::SeededRng;

/// The maximum number of connections per listener that wait to be accepted.
const BACKLOG: usize = 64;

/// The quality of a link in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkQuality {
    /// Whether the link is cut, so that nothing is delivered.
    pub cut: bool,
    /// The minimum and maximum latency of a chunk, in microseconds.
    pub latency_us: (u64, u64),
    /// Lost chunks per million. On stream connections, they are delayed instead.
    pub lost: u64,
    /// Duplicated chunks per million, only on datagram connections.
    pub duplicated: u64,
    /// Intended: chunks per million that later ones may overtake. This has no effect: on datagram connections, a
    /// chunk can always be overtaken by a later one with a lower latency.
    pub reordered: u64,
    /// Larger chunks never arrive, and hold back the rest of their connection, as with a wrong MTU.
    pub chunk_bytes_max: Option<usize>,
    /// The sender can open no new connections, and those that it has opened for this purpose deliver nothing.
    pub blocked_purpose: Option<i32>,
}

impl Default for LinkQuality {
    fn default() -> Self {
        Self {
            cut: false,
            latency_us: (100, 400),
            lost: 0,
            duplicated: 0,
            reordered: 0,
            chunk_bytes_max: None,
            blocked_purpose: None,
        }
    }
}

/// What a connection is used for.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConnectionKind {
    /// A number that the run chooses, see [`LinkQuality::blocked_purpose`].
    pub purpose: i32,
    pub is_datagram: bool,
}

/// Finds the kind of a connection from its first chunk.
pub type Classifier = Box<dyn Fn(&[u8]) -> ConnectionKind + Send>;

/// All connections and links of a run.
pub struct Network {
    state: Mutex<State>,
}

struct State {
    rng: SeededRng,
    listeners: BTreeMap<String, ListenerState>,
    /// The quality of links that differ from `default_quality`, by sender and receiver.
    link_qualities: BTreeMap<(u64, u64), LinkQuality>,
    default_quality: LinkQuality,
    /// The number of regions, see [`Network::set_regions`].
    regions: u64,
    classifier: Classifier,
    sent: u64,
}

struct ListenerState {
    endpoint: Endpoint,
    /// A random number that distinguishes the listener from earlier and later ones at the same address.
    id: u64,
    /// Connections that wait to be accepted, with the number of the connecting host.
    incoming: mpsc::Sender<(TcpStream, u64)>,
}

/// The delivery of one chunk. Times are in nanoseconds.
struct Delivery {
    /// The arrival time; `None` if the chunk is lost.
    arrives_at: Option<u64>,
    /// The arrival time of the duplicate, if there is one.
    duplicate_at: Option<u64>,
    /// Whether later chunks may arrive earlier.
    can_be_overtaken: bool,
}

impl Network {
    pub(crate) fn new(rng: SeededRng) -> Self {
        Self {
            state: Mutex::new(State {
                rng,
                listeners: BTreeMap::new(),
                link_qualities: BTreeMap::new(),
                default_quality: LinkQuality::default(),
                regions: 1,
                classifier: Box::new(|_| ConnectionKind::default()),
                sent: 0,
            }),
        }
    }

    /// Sets the function that finds the kind of each connection.
    pub fn set_classifier(&self, classifier: Classifier) {
        self.state.lock().classifier = classifier;
    }

    /// Sets the quality of all links without a quality of their own.
    pub fn set_default_quality(&self, quality: LinkQuality) {
        self.state.lock().default_quality = quality;
    }

    /// Distributes the hosts over regions, see [`is_same_region`]. The latency of the default quality applies only between
    /// different regions.
    pub fn set_regions(&self, regions: u64) {
        self.state.lock().regions = regions;
    }

    /// Changes the quality of the link from one host to another.
    pub fn set_link(&self, from: u64, to: u64, change: impl FnOnce(&mut LinkQuality)) {
        let mut state = self.state.lock();
        let mut quality = state.quality(from, to);
        change(&mut quality);
        state.link_qualities.insert((from, to), quality);
    }

    /// Resets all links to the default quality, which is set by [`Self::set_default_quality`].
    pub fn heal(&self) {
        self.state.lock().link_qualities.clear();
    }

    /// Whether the link from one host to another is cut.
    pub fn is_cut(&self, from: u64, to: u64) -> bool {
        self.state.lock().quality(from, to).cut
    }

    /// The number of chunks sent so far.
    pub fn sent(&self) -> u64 {
        self.state.lock().sent
    }

    fn quality(&self, from: u64, to: u64) -> LinkQuality {
        self.state.lock().quality(from, to)
    }

    fn latency(&self, from: u64, to: u64) -> Duration {
        let mut state = self.state.lock();
        let (low, high) = state.quality(from, to).latency_us;
        Duration::from_micros(state.rng.between(low, high))
    }

    /// Draws the arrival time of a chunk, and on datagram connections also whether it is lost or duplicated.
    fn schedule_delivery(&self, from: u64, to: u64, now: u64, datagram: bool) -> Delivery {
        let mut state = self.state.lock();
        state.sent += 1;
        let quality = state.quality(from, to);
        let (low, high) = quality.latency_us;
        let arrival = |state: &mut State| now + state.rng.between(low, high) * 1_000;
        let arrives_at = arrival(&mut state);
        let is_lost = state.rng.chance_per_million(quality.lost);
        if !datagram {
            // A lost chunk is sent again and arrives 10 to 250 ms later.
            let delay = state.rng.between(10, 250) * 1_000_000;
            return Delivery {
                arrives_at: Some(if is_lost { arrives_at + delay } else { arrives_at }),
                duplicate_at: None,
                can_be_overtaken: false,
            };
        }
        let is_duplicated = state.rng.chance_per_million(quality.duplicated);
        let can_be_overtaken = state.rng.chance_per_million(quality.reordered);
        let duplicate_at = is_duplicated.then(|| {
            let later = state.rng.between(0, 500) * 1_000_000;
            arrival(&mut state) + later
        });
        Delivery {
            arrives_at: (!is_lost && !quality.cut).then_some(arrives_at),
            duplicate_at,
            can_be_overtaken,
        }
    }
}

impl State {
    fn quality(&self, from: u64, to: u64) -> LinkQuality {
        if let Some(quality) = self.link_qualities.get(&(from, to)) {
            return *quality;
        }
        let mut quality = self.default_quality;
        if self.regions > 1 && is_same_region(self.regions, from, to) {
            quality.latency_us = LinkQuality::default().latency_us;
        }
        quality
    }
}

/// Whether two hosts are in the same region: the regions take turns in the order of the hosts' numbers.
pub fn is_same_region(regions: u64, one: u64, other: u64) -> bool {
    one % regions.max(1) == other % regions.max(1)
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Network").finish_non_exhaustive()
    }
}

/// One end of a connection.
#[derive(Clone, Debug)]
struct Endpoint {
    number: u64,
    host: Option<Arc<crate::Host>>,
}

impl Endpoint {
    fn current() -> Self {
        let host = crate::host::current();
        Self { number: host.as_ref().map_or(0, |host| host.number), host }
    }

    fn is_silent(&self) -> bool {
        self.host.as_ref().is_some_and(|host| host.is_silent())
    }
}

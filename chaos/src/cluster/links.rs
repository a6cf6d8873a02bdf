//! The links between members: proxies in this process that can cut, delay and slow down each direction.
//!
//! ```text
//!   m0 --connects--> port of m1's link --> direction 0>1: cut? delay? bandwidth? --> m1's own port
//!                                      <-- direction 1>0 <--------------------------
//! ```
//!
//! Members know each other by the ports of their links. `/proc` shows which process has opened a connection, so one
//! port per member is sufficient, and all members can have the same list of URLs, which etcd requires.
//!
//! A cut direction holds back the data in transit and delivers it when it is repaired, as TCP does after a short
//! partition. With `breaks_connections`, existing connections are dead afterwards, as if a firewall had dropped their
//! state. The proxy never loses, reorders or adds bytes; such faults are only in the simulator.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest, Ready};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::ClusterError;
use super::sources::Sources;

/// The maximum size of one read, in bytes.
const CHUNK_BYTES_MAX: usize = 16 << 10;
/// The maximum number of chunks in transit per direction of a connection; beyond this, reading waits.
const CHUNKS_MAX: usize = 64;
/// A dead connection is closed after this time.
const DEAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a link in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkState {
    /// Whether nothing is delivered.
    pub cut: bool,
    /// The additional delay.
    pub delay: Duration,
    /// The maximum bandwidth of each connection, in bytes per second; zero means unlimited.
    pub bytes_per_second: u32,
}

#[derive(Clone, Debug, Default)]
struct LinkStates {
    /// The faulty directions, by sender and receiver.
    faulty: HashMap<(usize, usize), LinkState>,
    /// Connections of an earlier generation are dead.
    generation: u64,
}

impl LinkStates {
    fn state(&self, from: usize, to: usize) -> LinkState {
        self.faulty.get(&(from, to)).copied().unwrap_or_default()
    }
}

/// The proxies between the members. They stop on drop.
pub struct Links {
    states: watch::Sender<LinkStates>,
    ports: Vec<u16>,
    shared: Arc<Shared>,
    _proxies: JoinSet<()>,
}

struct Shared {
    /// The process id of each member; zero if it has no process.
    processes: Arc<[AtomicU32]>,
    sources: Sources,
    /// The number of chunks that were held back so far.
    held: AtomicU64,
}

impl Links {
    /// Starts a proxy for each of these ports.
    pub async fn start(members: &[u16]) -> Result<Self, ClusterError> {
        let failed = |e| ClusterError::Io("port of a link", e);
        let states = watch::Sender::new(LinkStates::default());
        let processes: Arc<[_]> = members.iter().map(|_| AtomicU32::new(0)).collect();
        let (sources, searching) = Sources::new(Arc::clone(&processes));
        let shared = Arc::new(Shared { processes, sources, held: AtomicU64::new(0) });
        let mut proxies = JoinSet::new();
        proxies.spawn(searching);
        let mut ports = vec![];
        for (to, port) in members.iter().enumerate() {
            let listener = TcpListener::bind("127.0.0.1:0").await.map_err(failed)?;
            ports.push(listener.local_addr().map_err(failed)?.port());
            let (states, shared) = (states.subscribe(), Arc::clone(&shared));
            proxies.spawn(accept(listener, *port, to, states, shared));
        }
        Ok(Self { states, ports, shared, _proxies: proxies })
    }

    /// The ports at which members reach each other.
    pub fn ports(&self) -> &[u16] {
        &self.ports
    }

    /// Sets the process id of a member.
    pub fn set_process(&self, member: usize, process: u32) {
        if let Some(id) = self.shared.processes.get(member) {
            id.store(process, Ordering::Relaxed);
        }
    }

    /// The number of chunks that were held back so far.
    pub fn held(&self) -> u64 {
        self.shared.held.load(Ordering::Relaxed)
    }

    /// Sets the state of some directions.
    pub fn set_states(
        &self,
        directions: impl IntoIterator<Item = (usize, usize)>,
        state: LinkState,
    ) {
        self.states.send_modify(|states| {
            states.faulty.extend(directions.into_iter().map(|pair| (pair, state)));
        });
    }

    /// Repairs all directions. With `break_connections`, existing connections are dead.
    pub fn repair(&self, break_connections: bool) {
        self.states.send_modify(|states| {
            states.faulty.clear();
            states.generation += u64::from(break_connections);
        });
    }
}

/// Accepts the connections to a member and forwards them.
async fn accept(
    listener: TcpListener,
    port: u16,
    to: usize,
    states: watch::Receiver<LinkStates>,
    shared: Arc<Shared>,
) {
    let own_port = listener.local_addr().map_or(0, |address| address.port());
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((source, address)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let (states, shared) = (states.clone(), Arc::clone(&shared));
        connections.spawn(async move {
            // If no process has the connection any more, it is closed.
            if let Some(from) = shared.sources.find((address.port(), own_port)).await {
                forward(source, port, from, to, states, shared).await;
            }
        });
    }
}

/// Forwards a connection in both directions, as the states of the links allow.
async fn forward(
    source: TcpStream,
    port: u16,
    from: usize,
    to: usize,
    mut states: watch::Receiver<LinkStates>,
    shared: Arc<Shared>,
) {
    let generation = states.borrow().generation;
    // TCP's handshake needs both directions.
    let open = |states: &LinkStates| !states.state(from, to).cut && !states.state(to, from).cut;
    let was_open = open(&states.borrow());
    if !wait_until(&mut states, open).await {
        return;
    }
    // A member gives up a connection that is not answered, and opens another one. With a real network, the abandoned ones
    // would never arrive. Here they would replace the new one at the other member.
    if !was_open && is_abandoned(&source).await {
        return;
    }
    let Ok(target) = TcpStream::connect(("127.0.0.1", port)).await else {
        return;
    };
    // If this fails, the connection is only slower.
    let _ = (source.set_nodelay(true), target.set_nodelay(true));
    let ((source_read, source_write), (target_read, target_write)) =
        (source.into_split(), target.into_split());
    let forward = copy(source_read, target_write, from, to, states.clone(), &shared);
    let backward = copy(target_read, source_write, to, from, states.clone(), &shared);
    let copying = async { tokio::try_join!(forward, backward) };
    tokio::pin!(copying);
    tokio::select! {
        _ = &mut copying => {}
        // The sockets stay open, but nothing is delivered any more.
        _ = wait_until(&mut states, |states| states.generation != generation) => {
            tokio::time::sleep(DEAD_TIMEOUT).await;
        }
    }
}

/// Whether the member that opened a connection has closed it. Members send the first message at once, so this does not
/// wait.
async fn is_abandoned(source: &TcpStream) -> bool {
    let ready = source.ready(Interest::READABLE).await;
    ready.is_ok_and(Ready::is_read_closed)
}

/// Waits until the links satisfy a condition. False if the proxies have stopped.
async fn wait_until(
    states: &mut watch::Receiver<LinkStates>,
    condition: impl FnMut(&LinkStates) -> bool,
) -> bool {
    states.wait_for(condition).await.is_ok()
}

/// Copies bytes in one direction until one side closes the connection.
async fn copy(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    sender: usize,
    receiver: usize,
    mut states: watch::Receiver<LinkStates>,
    shared: &Shared,
) -> io::Result<()> {
    let (send, mut chunks) = mpsc::channel::<(Instant, Bytes)>(CHUNKS_MAX);
    let reading = async move {
        loop {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES_MAX);
            match from.read_buf(&mut chunk).await {
                Ok(0) | Err(_) => return,
                Ok(_) if send.send((Instant::now(), chunk.freeze())).await.is_err() => return,
                Ok(_) => {}
            }
        }
    };
    let writing = async move {
        let mut free_at = Instant::now();
        while let Some((at, chunk)) = chunks.recv().await {
            if states.borrow().state(sender, receiver).cut {
                shared.held.fetch_add(1, Ordering::Relaxed);
                if !wait_until(&mut states, |states| !states.state(sender, receiver).cut).await {
                    return Ok(());
                }
                free_at = Instant::now();
            }
            let link = states.borrow().state(sender, receiver);
            let due = free_at.max(at + link.delay);
            tokio::time::sleep_until(due).await;
            to.write_all(&chunk).await?;
            if link.bytes_per_second > 0 {
                // Counted from the planned time: timers are late by a millisecond or more, and many chunks are small.
                let seconds = chunk.len() as f64 / f64::from(link.bytes_per_second);
                free_at = due + Duration::from_secs_f64(seconds);
            }
        }
        to.shutdown().await
    };
    tokio::join!(reading, writing).1
}

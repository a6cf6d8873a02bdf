//! Connections and listeners with the interface of tokio's.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::Sleep;

use super::pipe::Pipe;
use super::{BACKLOG, Endpoint, ListenerState};
use crate::world;

/// The interval between attempts to connect while the link is cut.
const CONNECT_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A listener for connections.
#[derive(Debug)]
pub struct TcpListener {
    incoming: tokio::sync::Mutex<mpsc::Receiver<(TcpStream, u64)>>,
    authority: String,
    id: u64,
}

impl TcpListener {
    /// Listens at `host:port`, on the current host.
    ///
    /// # Errors
    /// None; the interface is tokio's.
    pub fn bind(authority: &str) -> io::Result<Self> {
        let world = world::current();
        let (incoming, receiver) = mpsc::channel(BACKLOG);
        let id = world.rng.lock().any();
        world.network.state.lock().listeners.insert(
            authority.to_owned(),
            ListenerState { endpoint: Endpoint::current(), id, incoming },
        );
        Ok(Self {
            incoming: tokio::sync::Mutex::new(receiver),
            authority: authority.to_owned(),
            id,
        })
    }

    /// Waits for the next connection.
    ///
    /// # Errors
    /// If another listener has replaced this one.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let connection = self.incoming.lock().await.recv().await;
        let (stream, from) = connection.ok_or(io::ErrorKind::NotConnected)?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, from as u16));
        Ok((stream, address))
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let world = world::current();
        let mut state = world.network.state.lock();
        let own = state
            .listeners
            .get(&self.authority)
            .is_some_and(|listener| listener.id == self.id && !listener.endpoint.is_silent());
        if own {
            state.listeners.remove(&self.authority);
        }
    }
}

/// A connection.
#[derive(Debug)]
pub struct TcpStream {
    reader: OwnedReadHalf,
    writer: OwnedWriteHalf,
}

impl TcpStream {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// If no host listens there. While the link is cut, this waits.
    pub async fn connect(authority: &str) -> io::Result<Self> {
        let world = world::current();
        let local = Endpoint::current();
        loop {
            let found = {
                let state = world.network.state.lock();
                let listener = state.listeners.get(authority);
                listener.map(|listener| (listener.endpoint.clone(), listener.incoming.clone()))
            };
            let Some((remote, incoming)) = found else {
                tokio::time::sleep(Duration::from_micros(300)).await;
                return Err(io::ErrorKind::ConnectionRefused.into());
            };
            let (network, host) = (&world.network, remote.number);
            let cut = network.is_cut(local.number, host) || network.is_cut(host, local.number);
            let is_blocked = network.quality(local.number, host).blocked_purpose.is_some();
            if cut || is_blocked || remote.is_silent() {
                tokio::time::sleep(CONNECT_RETRY_INTERVAL).await;
                continue;
            }
            let round_trip =
                network.latency(local.number, host) + network.latency(host, local.number);
            tokio::time::sleep(round_trip).await;
            let (outbound, inbound) = (Pipe::new(&local, &remote), Pipe::new(&remote, &local));
            let stream = Self::from_pipes(&inbound, &outbound);
            let other = Self::from_pipes(&outbound, &inbound);
            incoming
                .try_send((other, local.number))
                .map_err(|_| io::ErrorKind::ConnectionRefused)?;
            return Ok(stream);
        }
    }

    fn from_pipes(reads: &Arc<Pipe>, writes: &Arc<Pipe>) -> Self {
        Self {
            reader: OwnedReadHalf { pipe: Arc::clone(reads), timer: Mutex::new(None) },
            writer: OwnedWriteHalf { pipe: Arc::clone(writes), opposite: Arc::clone(reads) },
        }
    }

    /// Does nothing: there is no Nagle's algorithm.
    ///
    /// # Errors
    /// None; the interface is tokio's.
    #[expect(clippy::unused_self, reason = "the interface is tokio's")]
    pub fn set_nodelay(&self, _: bool) -> io::Result<()> {
        Ok(())
    }

    /// Splits the connection into its two halves.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        (self.reader, self.writer)
    }
}

/// The reading half of a connection.
#[derive(Debug)]
pub struct OwnedReadHalf {
    pipe: Arc<Pipe>,
    timer: Mutex<Option<Pin<Box<Sleep>>>>,
}

/// The writing half of a connection.
#[derive(Debug)]
pub struct OwnedWriteHalf {
    pipe: Arc<Pipe>,
    opposite: Arc<Pipe>,
}

impl AsyncRead for OwnedReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.pipe.read(into, &mut self.timer.lock(), context)
    }
}

impl AsyncWrite for OwnedWriteHalf {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.pipe.write(bytes, &self.opposite, context)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pipe.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for OwnedReadHalf {
    fn drop(&mut self) {
        self.pipe.close_reader();
    }
}

impl Drop for OwnedWriteHalf {
    fn drop(&mut self) {
        self.pipe.close();
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(context, into)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writer).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_shutdown(context)
    }
}

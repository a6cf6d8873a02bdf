//! The process with the streams: `compare hold-streams PROTOCOL SOURCE COUNT ADDRESS..`.
//!
//! A process may only open a limited number of files, so the row starts several. Each has an address of its own (127.0.0.2 and so on),
//! because one address has about 28,000 ports for a member. It writes what happens to its standard output:
//!
//! ```text
//!   open LOST                     all streams are open; so many were lost before, or could not be opened
//!   change TIME MS                all streams have the change of this time, after so many milliseconds
//! ```
//!
//! A stream that is lost behaves as in the Rust client (`client/src/config/group.rs`): it connects to a random member after a random
//! pause that grows with each failure.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use clap::ValueEnum as _;
use meridian_runtime::clock::unix_time;
use tokio::io::{AsyncRead as _, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpSocket;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::protocol::{Frames, PING, Protocol, SETTINGS_ACK};
use crate::access::{self, Access};
use crate::error::BenchError;

/// The first argument of the process.
pub const COMMAND: &str = "hold-streams";
/// How many streams are opened at the same time at first.
const OPENING: usize = 64;
/// As the defaults of the Rust client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const START_TIMEOUT: Duration = Duration::from_millis(2_500);
const FIRST_START_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE_FIRST: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The documents of the row contain the time of the change in microseconds, as `@1766000000000000@`.
const MARK: u8 = b'@';
const MARK_DIGITS: usize = 16;

/// The present time, as in documents.
pub fn now_us() -> u64 {
    unix_time().as_micros() as u64
}

/// The text of a time in documents.
pub fn mark(time_us: u64) -> String {
    format!("@{time_us:0MARK_DIGITS$}@")
}

/// The last complete mark in these bytes.
fn last_mark(bytes: &[u8]) -> Option<u64> {
    let marks = bytes.windows(MARK_DIGITS + 2).rev();
    let mut marks = marks.filter(|window| window.first() == Some(&MARK));
    marks.find_map(|window| {
        let digits = window.strip_prefix(&[MARK])?.strip_suffix(&[MARK])?;
        std::str::from_utf8(digits).ok()?.parse().ok()
    })
}

/// Opens the streams and holds them until the standard input ends.
pub async fn run(words: Vec<String>) -> Result<(), BenchError> {
    let [protocol, source, count, members @ ..] = &*words else {
        return Err(BenchError::new("too few arguments"));
    };
    let invalid = |text: &str| BenchError::new(format!("{text} is invalid"));
    let protocol = Protocol::from_str(protocol, true).map_err(BenchError::new)?;
    let members = members.iter().map(|text| text.parse().map_err(|_| invalid(text)));
    let access = Access::from_variables();
    let streams = Rc::new(Streams {
        protocol,
        tls: access.tls(if protocol == Protocol::Events { "http/1.1" } else { "h2" })?,
        token: access.token,
        source: source.parse().map_err(|_| invalid(source))?,
        members: members.collect::<Result<_, _>>()?,
        opening: Semaphore::new(OPENING),
        received: RefCell::new(vec![0; 64 << 10]),
        tally: RefCell::new(Tally {
            count: count.parse().map_err(|_| invalid(count))?,
            ..Tally::default()
        }),
    });
    let count = streams.tally.borrow().count;
    let set = tokio::task::LocalSet::new();
    for n in 0..count {
        set.spawn_local(Rc::clone(&streams).follow(n));
    }
    let closed = tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink()));
    set.run_until(closed).await.map_err(|e| BenchError::new(e.to_string()))??;
    Ok(())
}

struct Streams {
    protocol: Protocol,
    tls: Option<Arc<rustls::ClientConfig>>,
    token: Option<String>,
    source: Ipv4Addr,
    members: Vec<SocketAddr>,
    opening: Semaphore,
    /// For the bytes of all streams, one after the other.
    received: RefCell<Vec<u8>>,
    tally: RefCell<Tally>,
}

#[derive(Default)]
struct Tally {
    count: usize,
    open: usize,
    lost: u64,
    /// How many streams have each change that others still lack, by its time.
    changes: BTreeMap<u64, usize>,
}

/// The state of a connection.
#[derive(Default)]
struct Connection {
    frames: Frames,
    /// The end of the last bytes, where a mark may begin.
    rest: Vec<u8>,
    /// Whether the first document has arrived.
    is_open: bool,
    /// The last change that the client has, also from earlier connections.
    latest: Option<u64>,
    is_acknowledged: bool,
}

impl Streams {
    async fn follow(self: Rc<Self>, n: usize) {
        let mut member = n % self.members.len().max(1);
        let (mut failures, mut latest) = (0, None);
        let mut slot = self.opening.acquire().await.ok();
        loop {
            let mut connection = Connection { latest, ..Connection::default() };
            let _ended = self.follow_once(member, &mut connection, &mut slot).await;
            (slot, latest) = (None, connection.latest);
            self.tally.borrow_mut().ended(connection.is_open);
            if connection.is_open {
                failures = 0;
            }
            let ceiling = PAUSE_MAX.min(PAUSE_FIRST * 2_u32.pow(failures.min(7)));
            tokio::time::sleep(ceiling.mul_f64(rand::random())).await;
            failures += 1;
            member = rand::random_range(0..self.members.len().max(1));
        }
    }

    /// Follows the document until the connection or the stream ends.
    async fn follow_once(
        &self,
        member: usize,
        connection: &mut Connection,
        slot: &mut Option<tokio::sync::SemaphorePermit<'_>>,
    ) -> io::Result<()> {
        let address = *self.members.get(member).ok_or(io::ErrorKind::NotFound)?;
        let socket = TcpSocket::new_v4()?;
        socket.bind((self.source, 0).into())?;
        let socket = timeout(CONNECT_TIMEOUT, socket.connect(address)).await??;
        let mut stream = access::transport(socket, self.tls.clone()).await?;
        let request = self.protocol.request(&address.to_string(), self.token.as_deref());
        stream.write_all(&request).await?;

        // Real programs do not start together, and pings that arrive together are cheaper.
        let mut silence = self.protocol.ping_interval().map(|time| time.mul_f64(rand::random()));
        loop {
            let is_open = connection.is_open;
            let limit = match slot {
                _ if is_open => silence.unwrap_or(Duration::MAX),
                // At first, a busy machine is not what is measured.
                Some(_) => FIRST_START_TIMEOUT,
                None => START_TIMEOUT,
            };
            let mut answer = vec![];
            let reception = std::future::poll_fn(|context| {
                let mut buffer = self.received.borrow_mut();
                let mut buffer = ReadBuf::new(&mut buffer);
                ready!(Pin::new(&mut stream).poll_read(context, &mut buffer))?;
                Poll::Ready(io::Result::Ok(self.receive(buffer.filled(), connection, &mut answer)))
            });
            match timeout(limit, reception).await {
                Ok(Ok(true)) => {}
                Ok(ended) => return ended.map(drop),
                Err(_) if !is_open => return Err(io::ErrorKind::TimedOut.into()),
                Err(_) => {
                    answer.extend(PING);
                    silence = self.protocol.ping_interval();
                }
            }

            stream.write_all(&answer).await?;
            if connection.is_open {
                *slot = None;
            }
        }
    }

    /// Handles what has arrived, and adds to `answer`. Returns whether the stream is still open.
    fn receive(&self, received: &[u8], connection: &mut Connection, answer: &mut Vec<u8>) -> bool {
        if received.is_empty() {
            return false;
        }

        let has_ended = match self.protocol {
            Protocol::Grpc | Protocol::Watch => connection.frames.end_with(received),
            Protocol::Events => received.ends_with(b"\r\n0\r\n\r\n"),
        };
        if self.protocol != Protocol::Events && !connection.is_acknowledged {
            connection.is_acknowledged = true;
            answer.extend(SETTINGS_ACK);
        }
        connection.rest.extend_from_slice(received);
        if let Some(time) = last_mark(&connection.rest) {
            let mut tally = self.tally.borrow_mut();
            if connection.latest.replace(time).is_some_and(|before| before < time) {
                tally.changed(time);
                if self.protocol == Protocol::Watch {
                    // grpc-go estimates the bandwidth with it.
                    answer.extend(PING);
                }
            }
            if !std::mem::replace(&mut connection.is_open, true) {
                tally.opened();
            }
        }
        let passed = connection.rest.len().saturating_sub(MARK_DIGITS + 1);
        connection.rest.drain(..passed);
        connection.rest.shrink_to(MARK_DIGITS + 1);
        !has_ended
    }
}

impl Tally {
    fn opened(&mut self) {
        self.open += 1;
        if self.open == self.count {
            println!("open {}", self.lost);
        }
    }

    fn ended(&mut self, was_open: bool) {
        self.lost += 1;
        self.open -= usize::from(was_open);
    }

    fn changed(&mut self, time_us: u64) {
        let arrivals = self.changes.entry(time_us).or_default();
        *arrivals += 1;
        if *arrivals == self.count {
            println!("change {time_us} {}", now_us().saturating_sub(time_us) / 1000);
            self.changes.retain(|time, _| *time > time_us);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_complete_mark_counts() {
        let text = format!("a{}b{}c@12", mark(7), mark(1_766_000_000_000_001));
        assert_eq!(last_mark(text.as_bytes()), Some(1_766_000_000_000_001));
        assert_eq!(last_mark(b"@17660000000x0000@"), None);
    }
}
